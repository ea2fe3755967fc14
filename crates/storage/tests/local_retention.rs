//! Local retention deletes segments of a tiered log while they are read. Their records still exist in remote storage.

use crate::support;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_env::polling::Polling;
use ottla_env::task;
use ottla_protocol::control_record::ControlRecordType;
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};
use ottla_storage::{AppendOrigin, Log, LogConfig, LogDir, OpenOptions, RemoteConfig};
use support::*;

/// Each batch gets a segment of its own.
fn tiered() -> Arc<LogConfig> {
    let remote = RemoteConfig {
        copy_disable: false,
        local_retention_ms: -1,
        local_retention_bytes: 0,
        copy_lag_ms: 0,
        copy_lag_bytes: -1,
    };
    Arc::new(LogConfig { segment_bytes: 100, remote: Some(remote), ..LogConfig::default() })
}

/// Deletes the local segments below `offset`.
fn delete_copied(log: &Log, offset: i64) {
    log.update_highest_offset_in_remote_storage(offset - 1);
    log.delete_old_segments(NOW).expect("deleted");
    assert_eq!(log.local_log_start_offset(), offset);
}

#[test]
fn the_deleted_successor_of_a_segment_is_no_damage() {
    let temp = tempfile::tempdir().expect("a directory");
    format(temp.path());
    let dir = LogDir::open(temp.path()).expect("locked");
    let log = open(&dir, &tiered(), OpenOptions::default());
    for _ in 0..4 {
        append(&log, batch(1, "x"));
    }
    log.close().expect("closed");
    drop(log);
    let options = OpenOptions { recovery_point: 4, high_watermark: 4, clean_shutdown: true, ..OpenOptions::default() };
    let log = open(&dir, &tiered(), options);
    let mut read = log.read(0, 1 << 20, 4, true).expect("read");
    assert!(!read.is_verified());
    delete_copied(&log, 2);
    let verified = log.verify(&mut read);
    assert_eq!(dir.damage_found(), 0);
    verified.expect("sound");
}

/// Appends a record of a transaction, and its abort marker.
fn append_aborted(log: &Log, producer_id: i64) {
    let options = BatchOptions { producer_id, producer_epoch: 0, transactional: true, ..BatchOptions::default() };
    append(log, batch_by(BatchOptions { base_sequence: 0, ..options }, 1, "x"));
    let mut marker = BatchBuilder::new(BatchOptions { control: true, ..options });
    marker.append(NOW, Some(&ControlRecordType::Abort.key()), Some(&[0; 6]), &[]);
    log.append_as_leader(&mut marker.build(), 0, AppendOrigin::Coordinator, NOW).expect("appended");
}

#[derive(Default)]
struct Reader {
    has_begun: AtomicBool,
    saw_committed: AtomicBool,
}

#[test]
fn a_record_stays_aborted_while_the_segment_of_its_marker_is_deleted() {
    let temp = tempfile::tempdir().expect("a directory");
    format(temp.path());
    let log = open(&LogDir::open(temp.path()).expect("locked"), &tiered(), OpenOptions::default());
    for producer_id in 0..20 {
        let offset = log.log_end_offset();
        append_aborted(&log, producer_id);
        append(&log, batch(1, "x"));
        let (read_log, state) = (Arc::clone(&log), Arc::<Reader>::default());
        let shared = Arc::clone(&state);
        let reader = task::thread("reader", move || {
            while let Ok(read) = read_log.read_committed(offset, 1 << 20, true) {
                shared.has_begun.store(true, Ordering::Release);
                let is_committed = read.slice.is_some() && read.aborted_transactions.is_empty();
                shared.saw_committed.fetch_or(is_committed, Ordering::AcqRel);
            }
        });
        Polling::DEFAULT.until_blocking("the reader has begun", || state.has_begun.load(Ordering::Acquire));
        delete_copied(&log, offset + 2);
        reader.expect("started").join().expect("no panic");
        assert!(!state.saw_committed.load(Ordering::Acquire), "offset {offset} counts as committed");
    }
}
