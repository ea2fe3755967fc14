//! Interrupts the truncation of several segments. Recovery keeps a gap between the segments of a compacted log, so a
//! truncation must never leave one.

use std::sync::Arc;

use ottla_env::random;
use ottla_env::sim::{Sim, crash, die_at_effect};
use ottla_storage::{AppendOrigin, CleanupPolicy, LogConfig, LogManager};

use crate::model::read_past;
use crate::stories::{NOW, TOPIC, formatted, options_of, record};

#[test]
fn an_interrupted_truncation_of_a_compacted_log_leaves_no_gap() {
    (1..=200).for_each(|seed| Sim::new(seed).run(async { truncate_several_segments() }));
}

fn truncate_several_segments() {
    formatted();
    let cleanup_policy = CleanupPolicy { compact: true, delete: false };
    let config = LogConfig { cleanup_policy, segment_bytes: 250, ..LogConfig::default() };
    let start = || LogManager::open(options_of(&["/data"], config.clone())).expect("opened");
    let manager = start();
    let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(config.clone())).expect("created");
    for n in 0..10 {
        log.append_as_leader(&mut record(NOW + n, 30), 0, AppendOrigin::Client, NOW).expect("appended");
    }
    log.flush().expect("flushed");
    die_at_effect(1 + random::below(20));
    drop(log.truncate_to(1));
    drop((log, manager));
    crash();
    let manager = start();
    let log = manager.get(TOPIC.0, 0).expect("open");
    let batches = read_past(&log, 0, |range| panic!("{range:?} is damaged"));
    assert_eq!(batches.len() as i64, log.log_end_offset());
}
