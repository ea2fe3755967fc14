//! Short scenarios of a log whose first records are only in remote storage. No local record shows where that part
//! begins, its leader epochs and its producers, so a power failure must not take the files that have them.

use std::sync::Arc;

use ottla_env::sim::{Sim, crash, die_at_dir_sync, host};
use ottla_env::{fs, random};
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};
use ottla_storage::{AppendOrigin, Log, LogConfig, LogManager, ReadError, RemoteConfig, RemoteState, SegmentData};

use crate::stories::{NOW, TOPIC, formatted, leave_space, process_of, record};

/// Records of a log, one in each batch, three batches in a segment.
const RECORDS: i64 = 7;
/// First offset of the second leader epoch.
const SECOND_EPOCH: i64 = 3;

#[test]
fn remote_parts_survive() {
    let all: [fn(); 3] =
        [a_replica_starts_after_remote_segments, a_log_ends_in_remote_storage, copied_segments_are_deleted];
    for scenario in all {
        (1..=100).for_each(|seed| Sim::new(seed).run(async { scenario() }));
    }
}

/// A replica replaces its log by an empty one after the remote segments of its leader.
pub(crate) fn a_replica_starts_after_remote_segments() {
    let (manager, leader, replica) = leader_and_empty_replica();
    let (next_offset, copied) = copy(&leader);
    let producer_snapshot = fs::read(&copied.producer_snapshot).expect("there");
    let state = RemoteState {
        next_offset,
        log_start_offset: 1,
        leader_epochs: copied.leader_epochs.as_bytes(),
        producer_snapshot: &producer_snapshot,
    };
    replica.append_as_leader(&mut record(NOW, 30), 0, AppendOrigin::Client, NOW).expect("appended");
    replica.flush().expect("flushed");
    die_at_dir_sync(1 + random::below(5));
    let started = replica.start_after_remote_segment(&state);
    drop((leader, replica, manager));
    crash();
    let replica = process().get(TOPIC.0, 0).expect("the log is there");
    if started.is_err() && replica.log_end_offset() != next_offset {
        replica.start_after_remote_segment(&state).expect("it starts again");
    }
    check(&replica, 1, next_offset);
    check_producer(&replica);
}

/// The only replica has lost its records, and crashes while it continues after its remote segments.
#[test]
fn a_crash_does_not_make_a_leader_reuse_lost_offsets() {
    let interrupted = (1..=200).filter(|seed| Sim::new(*seed).run(async { leading_is_interrupted() }));
    assert!((20..180).contains(&interrupted.count()), "the crashes cover all steps");
}

pub(crate) fn a_leader_continues_after_lost_offsets() {
    leading_is_interrupted();
}

fn leading_is_interrupted() -> bool {
    const END: i64 = 2 * RECORDS;
    let (manager, leader, replica) = leader_and_empty_replica();
    let (next_offset, copied) = copy(&leader);
    let producer_snapshot = fs::read(&copied.producer_snapshot).expect("there");
    let leader_epochs = copied.leader_epochs.as_bytes();
    let state = RemoteState { next_offset, log_start_offset: 0, leader_epochs, producer_snapshot: &producer_snapshot };
    for _ in 0..END {
        replica.append_as_leader(&mut record(NOW, 30), 0, AppendOrigin::Client, NOW).expect("appended");
    }
    replica.flush().expect("flushed");
    replica.checkpoint_recovery_point().expect("written");
    let folder = replica.path();
    drop((leader, replica, manager));
    crash();
    fs::read_dir(&folder).expect("listed").iter().filter(|file| file.name.ends_with(".log")).for_each(|file| {
        fs::remove_file(folder.join(&file.name)).expect("removed");
    });
    fs::sync_dir(&folder).expect("synced");

    let manager = process();
    die_at_dir_sync(1 + random::below(14));
    let started = manager.get(TOPIC.0, 0).expect("the log is there").lead_after_remote_segment(&state);
    drop(manager);
    crash();
    let replica = process().get(TOPIC.0, 0).expect("the log is there");
    assert_eq!(replica.log_end_offset(), END);
    if fs::exists(folder.join(format!("{next_offset:020}.log"))) {
        assert_eq!(replica.local_log_start_offset(), next_offset, "an old segment precedes the new one");
    }
    for lost in replica.local_log_start_offset().min(next_offset)..END {
        let read = replica.read(lost, 1_000, END, true);
        assert!(matches!(read, Err(ReadError::Damaged { .. })), "offset {lost}: {read:?}");
    }
    if started.is_err() {
        replica.lead_after_remote_segment(&state).expect("it starts again");
    }
    assert_eq!(
        (replica.log_start_offset(), replica.readable_end(END), replica.log_end_offset()),
        (0, next_offset, END)
    );
    started.is_err()
}

/// The disk has space for none or some of the files that a start after remote segments writes. The replica then keeps
/// its record and its leader epoch, also after a power failure, and starts when there is space.
#[test]
fn a_start_after_remote_segments_waits_for_space() {
    let refusals = (0..400).step_by(10).filter(|space| Sim::new(1).run(async { start_is_refused_with(*space) }));
    assert!((2..40).contains(&refusals.count()), "the amounts of space reach from too little to enough");
}

fn start_is_refused_with(space: u64) -> bool {
    const OWN_EPOCH: i32 = 5;
    let (manager, leader, replica) = leader_and_empty_replica();
    let (next_offset, copied) = copy(&leader);
    let producer_snapshot = fs::read(&copied.producer_snapshot).expect("there");
    let leader_epochs = copied.leader_epochs.as_bytes();
    let state = RemoteState { next_offset, log_start_offset: 0, leader_epochs, producer_snapshot: &producer_snapshot };
    replica.append_as_leader(&mut record(NOW, 30), OWN_EPOCH, AppendOrigin::Client, NOW).expect("appended");
    replica.flush().expect("flushed");
    manager.visit_checkpoints();
    leave_space(space);
    let started = replica.start_after_remote_segment(&state);
    replica.dir().check_online().expect("a full disk is not a broken one");
    drop((leader, replica, manager));
    crash();
    host("main").set_disk_capacity(1 << 40);
    let replica = process().get(TOPIC.0, 0).expect("the log is there");
    if let Err(error) = &started {
        assert!(error.may_pass(), "{error}");
        let kept = (replica.log_start_offset(), replica.log_end_offset(), replica.epoch_at(0));
        assert_eq!(kept, (0, 1, Some(OWN_EPOCH)), "with {space} bytes");
        replica.start_after_remote_segment(&state).expect("there is space");
    }
    check(&replica, 0, next_offset);
    check_producer(&replica);
    started.is_err()
}

/// A follower truncates its log below its first local segment.
fn a_log_ends_in_remote_storage() {
    const END: i64 = 4;
    let (manager, log) = copied();
    assert!(log.delete_old_segments(NOW + 1_000_000).expect("deleted") > 0);
    assert!(log.local_log_start_offset() > END);
    die_at_dir_sync(1 + random::below(4));
    let truncated = log.truncate_to(END);
    drop((log, manager));
    crash();
    let log = process().get(TOPIC.0, 0).expect("the log is there");
    if truncated.is_ok() || log.log_end_offset() == END {
        check(&log, 0, END);
    }
}

/// Local retention deletes copied segments, and no recovery point was checkpointed since they were written. A batch in
/// them was once accepted again after that.
pub(crate) fn copied_segments_are_deleted() {
    let (manager, log) = copied();
    die_at_dir_sync(1 + random::below(5));
    let _dying = log.delete_old_segments(NOW + 1_000_000);
    drop((log, manager));
    crash();
    let log = process().get(TOPIC.0, 0).expect("the log is there");
    check(&log, 0, RECORDS);
    check_producer(&log);
}

#[test]
fn a_log_is_compacted_only_after_it_has_left_remote_storage() {
    Sim::new(1).run(async {
        let (manager, log) = copied();
        assert!(log.delete_old_segments(NOW + 1_000_000).expect("deleted") > 0);
        for _ in 0..RECORDS {
            log.append_as_leader(&mut record(NOW, 30), 1, AppendOrigin::Client, NOW).expect("appended");
        }
        log.set_high_watermark(log.log_end_offset());
        log.flush().expect("flushed");
        let (local_start, bytes) = (log.local_log_start_offset(), log.only_local_bytes());
        let mut compacted = LogConfig { remote: None, ..config() };
        compacted.cleanup_policy.compact = true;
        log.set_config_keeping_start(Arc::new(compacted.clone()));
        manager.clean_once(NOW + 1_000_000);
        assert_eq!((log.log_start_offset(), log.only_local_bytes()), (0, bytes));
        log.set_config(Arc::new(compacted));
        assert_eq!(log.log_start_offset(), local_start);
        manager.clean_once(NOW + 1_000_000);
        assert!(log.only_local_bytes() < bytes);
    });
}

/// Settings of a log that deletes its segments once they are copied to remote storage.
pub(crate) fn config() -> LogConfig {
    let remote = RemoteConfig {
        copy_disable: false,
        local_retention_ms: 1_000,
        local_retention_bytes: -1,
        copy_lag_ms: 0,
        copy_lag_bytes: -1,
    };
    LogConfig { segment_bytes: 350, remote: Some(remote), ..LogConfig::default() }
}

fn process() -> Arc<LogManager> {
    process_of(&["/data"], config())
}

fn leader_and_empty_replica() -> (Arc<LogManager>, Arc<Log>, Arc<Log>) {
    formatted();
    let manager = process();
    let (leader, replica) = (create(&manager, 1), create(&manager, 0));
    append_all(&leader);
    (manager, leader, replica)
}

fn create(manager: &LogManager, partition: i32) -> Arc<Log> {
    manager.create(TOPIC.0, partition, TOPIC.1, Arc::new(config())).expect("created")
}

/// Creates a log whose closed segments are copied.
fn copied() -> (Arc<LogManager>, Arc<Log>) {
    formatted();
    let manager = process();
    let log = create(&manager, 0);
    append_all(&log);
    copy(&log);
    (manager, log)
}

/// The only batch of an idempotent producer, and the first of its log.
fn first_batch() -> Vec<u8> {
    let producer = BatchOptions { producer_id: 7, producer_epoch: 0, base_sequence: 0, ..BatchOptions::default() };
    let mut builder = BatchBuilder::new(producer);
    builder.append(NOW, Some(b"key"), Some(&[b'v'; 30]), &[]);
    builder.build()
}

fn append_all(log: &Log) {
    for offset in 0..RECORDS {
        let mut batch = if offset == 0 { first_batch() } else { record(NOW + offset, 30) };
        let leader_epoch = i32::from(offset >= SECOND_EPOCH);
        log.append_as_leader(&mut batch, leader_epoch, AppendOrigin::Client, NOW).expect("appended");
    }
}

/// Prepares all closed segments for a copy, and reports them as copied. Returns the end and the files of the last one.
fn copy(log: &Log) -> (i64, SegmentData) {
    log.set_high_watermark(log.log_end_offset());
    let mut last = None;
    for segment in log.closed_segments(0).expect("listed") {
        let files = log.segment_data(&segment, false).expect("sound");
        log.update_highest_offset_in_remote_storage(segment.next_offset - 1);
        last = Some((segment.next_offset, files));
    }
    last.expect("the log has rolled")
}

fn check(log: &Log, start: i64, end: i64) {
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (start, end));
    assert_eq!(log.leader_epochs_in(start, end), [(0, start), (1, SECOND_EPOCH)].into());
}

/// Checks that the log recognizes a batch that only remote storage has.
fn check_producer(log: &Log) {
    let again = log.append_as_leader(&mut first_batch(), 1, AppendOrigin::Client, NOW).expect("answered");
    assert!(again.duplicate, "the producer is forgotten, and its batch written twice");
}
