//! Creates many logs without a sync each, then cuts the power. Flushed logs keep their records and topic ids. Other
//! directories may be lost, and are created again.
//!
//! ```text
//!   cargo xtask sim create 7
//! ```
#![cfg(debug_assertions)]

use std::path::Path;
use std::sync::Arc;

use crate::support::*;
use ottla_env::sim::{DiskOperation, Sim, crash, host, kill, seeds};
use ottla_env::{fs, random};
use ottla_storage::{LogManager, Placement, WantedLog};

/// Number of logs: so many that a clean shutdown syncs the whole file system once.
const PARTITIONS: i32 = 48;

/// Last operation on a log before the power failure.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fate {
    Idle,
    Appended,
    Rolled,
    Flushed,
}

fn manager() -> Arc<LogManager> {
    LogManager::open(options(&[Path::new("/data")])).expect("a directory can always be opened")
}

fn wanted() -> Vec<WantedLog> {
    let wanted = |partition| WantedLog {
        topic: Arc::from(TOPIC),
        partition,
        topic_id: topic_id(),
        config: small(300),
        placement: Placement::Anywhere,
    };
    (0..PARTITIONS).map(wanted).collect()
}

fn scenario() {
    fs::create_dir_all("/data").expect("made");
    format(Path::new("/data"));
    fs::sync_dir("/").expect("synced");
    let before = manager();
    let logs = before.create_all(wanted());
    let mut fates = Vec::new();
    for log in logs.iter().flatten() {
        let fate = [Fate::Idle, Fate::Appended, Fate::Rolled, Fate::Flushed][random::below(4) as usize];
        for _ in 0..if fate == Fate::Rolled { 9 } else { usize::from(fate != Fate::Idle) } {
            append(log, batch(1, "a record of some length"));
        }
        if fate == Fate::Flushed {
            log.flush().expect("flushed");
        }
        fates.push(fate);
    }
    let ends: Vec<i64> = logs.iter().flatten().map(|log| log.log_end_offset()).collect();
    let is_clean = random::below(2) == 0;
    if is_clean {
        before.stop(7).expect("stopped");
    }
    drop((logs, before));
    crash();
    let after = manager();
    assert_eq!(after.previous_broker_epoch(), is_clean.then_some(7));
    if is_clean {
        for (log, end) in after.create_all(wanted()).into_iter().zip(&ends) {
            assert_eq!(log.expect("there").log_end_offset(), *end, "a clean shutdown loses nothing");
        }
    }
    for (log, fate) in after.create_all(wanted()).into_iter().zip(fates) {
        let log = log.expect("it is there, or made again");
        assert_eq!(log.topic_id(), topic_id());
        match fate {
            Fate::Idle => assert_eq!(log.log_end_offset(), 0),
            Fate::Appended => assert!(log.log_end_offset() <= 1),
            // Some of the last records may be lost. A log that begins with later records would be wrong.
            Fate::Rolled => assert_eq!(log.log_start_offset(), 0),
            Fate::Flushed => assert_eq!(log.log_end_offset(), 1, "flushed records are kept"),
        }
    }
    after.stop(-1).expect("stopped");
}

#[test]
fn flushed_records_survive_a_power_failure() {
    for seed in seeds(60) {
        Sim::new(seed).run(async { scenario() });
    }
}

#[test]
fn the_first_flush_of_a_busy_log_syncs_its_names_before_its_records() {
    Sim::new(1).run(async {
        fs::create_dir_all("/data").expect("made");
        format(Path::new("/data"));
        let manager = manager();
        let log = manager.create(TOPIC, 0, topic_id(), Arc::default()).expect("created");
        for _ in 0..2 {
            append(&log, batch(1, &"x".repeat(600_000)));
        }
        host("main").fail_disk_at(DiskOperation::Sync, 1);
        let error = log.flush().expect_err("the first sync fails");
        assert!(error.to_string().contains("partition.metadata"), "{error}");
    });
}

/// syncfs can succeed although a write has failed, also one of a killed process.
#[test]
fn a_shutdown_is_not_clean_if_only_the_sync_of_a_segment_fails() {
    for is_killed in [false, true] {
        Sim::new(1).run(async {
            fs::create_dir_all("/data").expect("made");
            format(Path::new("/data"));
            let mut before = manager();
            for log in before.create_all(wanted()).iter().flatten() {
                append(log, batch(1, "a record"));
            }
            if is_killed {
                drop(before);
                kill();
                before = manager();
            }
            host("main").fail_disk_at(DiskOperation::Sync, 2);
            let error = before.stop(7).expect_err("records may be lost");
            assert!(error.to_string().contains("00.log"), "{error}");
            drop(before);
            kill();
            assert_eq!(manager().previous_broker_epoch(), None);
        });
    }
}

/// After a failed sync, the page cache has records that the device lacks, until the next reboot.
#[test]
fn a_restart_after_a_failed_sync_loses_no_record_that_is_flushed_later() {
    for seed in seeds(20) {
        Sim::new(seed).run(async {
            fs::create_dir_all("/data").expect("made");
            format(Path::new("/data"));
            fs::sync_dir("/").expect("synced");
            let first = manager();
            let log = first.create(TOPIC, 0, topic_id(), Arc::default()).expect("created");
            append(&log, batch(1, "flushed"));
            log.flush().expect("flushed");
            for _ in 0..3 {
                append(&log, batch(1, "perhaps lost"));
            }
            host("main").fail_disk_at(DiskOperation::Sync, 1);
            log.flush().expect_err("the sync fails");
            drop((log, first));
            kill();

            let second = manager();
            let log = second.get(TOPIC, 0).expect("recovered");
            append(&log, batch(1, "flushed after the restart"));
            log.flush().expect("flushed");
            let flushed = read_all(&log, 0, || u32::MAX);
            drop((log, second));
            crash();

            let log = manager().get(TOPIC, 0).expect("recovered");
            log.set_high_watermark(log.log_end_offset());
            assert!(read_all(&log, 0, || u32::MAX) == flushed, "seed {seed}");
        });
    }
}
