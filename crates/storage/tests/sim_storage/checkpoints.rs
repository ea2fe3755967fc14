//! Checkpoints keep recovery short.

use std::sync::Arc;

use ottla_env::sim::Sim;
use ottla_env::{fs, time};
use ottla_storage::{AppendOrigin, LogConfig, LogManager, LogManagerOptions};

use crate::stories::{NOW, TOPIC, formatted, options_of, process, record, settings};

/// With `flush.messages=1` the flusher has nothing to sync, and must checkpoint all the same.
#[test]
fn busy_logs_are_checkpointed_by_time_and_by_size() {
    const BEHIND: usize = 64 << 10;
    for flush_messages in [i64::MAX, 1] {
        Sim::new(1).run(async {
            formatted();
            let config = LogConfig { flush_messages, ..LogConfig::default() };
            let options =
                LogManagerOptions { flush_behind_bytes: BEHIND as u64, ..options_of(&["/data"], config.clone()) };
            let manager = LogManager::open(options).expect("opened");
            let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(config)).expect("created");
            for (end, (pause_s, checkpointed)) in (1..).zip([(0, 0), (0, 0), (0, 0), (0, 4), (1, 4), (5, 6)]) {
                time::sleep(std::time::Duration::from_secs(pause_s)).await;
                log.append_as_leader(&mut record(NOW, BEHIND), 0, AppendOrigin::Client, NOW).expect("appended");
                if log.is_flush_due() {
                    log.flush().expect("flushed");
                }
                manager.visit_flushers();
                let recovery_point = log.dir().checkpointed_recovery_point(TOPIC.0, 0).expect("readable");
                assert_eq!((log.flushed_offset(), recovery_point.unwrap_or(0)), (end, checkpointed));
                assert_eq!(fs::exists(log.path().join(format!("{end:020}.snapshot"))), end == checkpointed);
            }
        });
    }
}

#[test]
fn a_log_with_many_small_batches_is_checkpointed_with_the_busy_ones() {
    Sim::new(1).run(async {
        formatted();
        let options = LogManagerOptions { flush_behind_bytes: 8 << 20, ..options_of(&["/data"], LogConfig::default()) };
        let manager = LogManager::open(options).expect("opened");
        let logs = [(0, 9, 1_000_000), (1, 1_000, 1), (2, 999, 1)].map(|(partition, batches, bytes)| {
            let log = manager.create(TOPIC.0, partition, TOPIC.1, Arc::default()).expect("created");
            for _ in 0..batches {
                log.append_as_leader(&mut record(NOW, bytes), 0, AppendOrigin::Client, NOW).expect("appended");
            }
            log
        });
        time::sleep(std::time::Duration::from_secs(5)).await;
        manager.visit_flushers();
        assert_eq!(logs.map(|log| log.flushed_offset()), [9, 1_000, 0]);
    });
}

#[test]
fn a_roll_keeps_the_producer_snapshot_that_recovery_needs() {
    Sim::new(1).run(async {
        formatted();
        let manager = process();
        let log = manager.create(TOPIC.0, 0, TOPIC.1, settings()).expect("created");
        let append = || log.append_as_leader(&mut record(NOW, 30), 0, AppendOrigin::Client, NOW).expect("appended");
        let has_snapshot = |offset: i64| fs::exists(log.path().join(format!("{offset:020}.snapshot")));
        append();
        manager.visit_checkpoints();
        while log.segment_count() == 1 {
            append();
        }
        manager.visit_flushers();
        assert!(has_snapshot(1) && has_snapshot(log.log_end_offset() - 1));
        manager.visit_checkpoints();
        append();
        manager.visit_checkpoints();
        assert!(!has_snapshot(1));
    });
}
