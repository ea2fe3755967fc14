//! Startup uses the inventory of the last clean shutdown for logs that have not changed since.
//!
//! The tests damage files without changing their sizes or names. A start that reads such a file fails to open the log.

use crate::support;

use std::path::Path;
use std::sync::Arc;

use ottla_env::fs::{self, File};
use ottla_storage::{LogConfig, LogManager};
use support::*;

const LOGS: i32 = 3;
const EPOCH: i64 = 42;
const INVENTORY: &str = ".ottla-inventory";

/// A log directory after a clean shutdown, with two segments in each log.
fn stopped() -> tempfile::TempDir {
    let temp = tempfile::tempdir().expect("a directory");
    format(temp.path());
    let manager = LogManager::open(options(&[temp.path()])).expect("opened");
    for partition in 0..LOGS {
        let config = LogConfig { segment_bytes: 300, index_interval_bytes: 64, ..LogConfig::default() };
        let log = manager.create(TOPIC, partition, topic_id(), Arc::new(config)).expect("created");
        log.start_leader_epoch(3).expect("elected");
        for n in 0..4 {
            append(&log, batch(3, &format!("{n}")));
        }
        assert!(log.segment_count() > 1);
    }
    manager.stop(EPOCH).expect("stopped");
    temp
}

/// Damages both copies of the topic ID, so that a start that reads them cannot open the log.
fn spoil(dir: &Path, partition: i32) {
    for name in ["partition.metadata", ".ottla-manifest.deleted"] {
        let path = dir.join(format!("{TOPIC}-{partition}/{name}"));
        File::open_rw(path).expect("opened").write_all_at(b"version: 7", 0).expect("written");
    }
}

fn found(dir: &Path) -> Vec<i32> {
    let manager = LogManager::open(options(&[dir])).expect("opened");
    for log in manager.logs() {
        assert_eq!((log.log_end_offset(), log.high_watermark(), log.topic_id()), (12, 12, topic_id()));
        assert_eq!(read_all(&log, 0, || 1 << 20).len() as u64, log.size_bytes());
        assert_eq!(log.epochs().iter().map(|epoch| epoch.epoch).collect::<Vec<_>>(), [3], "that of its leader");
        let info = append(&log, batch(2, "more"));
        assert_eq!((info.first_offset, log.offset_of_max_timestamp().expect("found").expect("one").offset), (12, 2));
    }
    manager.logs().iter().map(|log| log.partition()).collect()
}

#[test]
fn unchanged_logs_are_not_read() {
    let temp = stopped();
    (0..LOGS).for_each(|partition| spoil(temp.path(), partition));
    assert_eq!(found(temp.path()), [0, 1, 2]);
    // That process was not shut down cleanly.
    assert_eq!(LogManager::open(options(&[temp.path()])).expect("opened").logs().len(), 0, "every log is read");
}

#[test]
fn changed_logs_are_read() {
    let temp = stopped();
    (0..LOGS).for_each(|partition| spoil(temp.path(), partition));
    let of = |partition: i32, name: &str| temp.path().join(format!("{TOPIC}-{partition}/{name}"));
    // Add a file to one log, and enlarge a file of another.
    File::create(of(0, "00000000000000000000.log.deleted")).expect("made");
    let log = of(1, "00000000000000000000.log");
    let len = fs::file_len(&log).expect("there");
    File::open_rw(log).expect("opened").write_all_at(b"x", len).expect("written");
    assert_eq!(found(temp.path()), [2]);
}

#[test]
fn the_inventory_of_another_shutdown_is_ignored() {
    let temp = stopped();
    (0..LOGS).for_each(|partition| spoil(temp.path(), partition));
    let noted = fs::read(temp.path().join(INVENTORY)).expect("there");
    assert!(noted.starts_with(b"2\n"), "its version comes first");
    let mark = format!("{{\"version\":0,\"brokerEpoch\":{}}}", EPOCH + 1);
    fs::write_atomically(temp.path().join(".kafka_cleanshutdown"), mark).expect("written");
    assert_eq!(found(temp.path()), [0i32; 0]);
}

/// Its next start would recover from offset 0, and serve deleted records again.
#[test]
fn a_log_that_cannot_be_opened_keeps_its_checkpoints() {
    let temp = stopped();
    fs::remove_file(temp.path().join(INVENTORY)).expect("there");
    spoil(temp.path(), 1);
    let manager = LogManager::open(options(&[temp.path()])).expect("opened");
    assert_eq!(manager.logs().iter().map(|log| log.partition()).collect::<Vec<_>>(), [0, 2]);
    manager.stop(EPOCH).expect("stopped");
    for name in ["recovery-point-offset-checkpoint", "replication-offset-checkpoint"] {
        let text = fs::read_to_string(temp.path().join(name)).expect("there");
        (0..LOGS).for_each(|n| assert!(text.contains(&format!("{TOPIC} {n} 12\n")), "{name}: {text}"));
    }
}
