//! Short scenarios that each depend on one directory sync, which the random runs of `run.rs` rarely need. Each runs as
//! it is here, and in `syncs.rs` without that sync.

use std::path::PathBuf;
use std::sync::Arc;

use ottla_env::sim::{DiskFaults, Sim, crash, die_at_dir_sync, host, kill};
use ottla_env::{fs, random, time};
use ottla_storage::{AppendOrigin, CleanupPolicy, Copied, Log, LogConfig, LogManager};

use crate::batches;
use crate::model::read_all;
use crate::stories::{NOW, TOPIC, aborted, begin_move, format, formatted, leave_space, process, process_of, record};

/// Records of a moving log, one in each batch, three batches in a segment.
const RECORDS: usize = 7;

#[test]
fn synced_names_survive() {
    let all: [fn(); 16] = [
        producers_are_forgotten,
        a_log_moves_that_was_never_flushed,
        a_directory_is_formatted,
        a_log_is_truncated,
        records_are_deleted,
        a_log_ends_below_its_start,
        a_move_is_cancelled,
        an_epoch_begins,
        retention_on_a_full_disk,
        all_is_replaced_on_a_full_disk,
        an_index_is_built_again,
        a_move_ends_early,
        a_log_moves_from_a_directory_that_fails,
        a_log_moves_where_a_directory_lies,
        one_of_two_future_logs_is_removed,
        a_future_log_beside_an_incomplete_log,
    ];
    for scenario in all {
        (1..=100).for_each(|seed| Sim::new(seed).run(async { scenario() }));
    }
}

/// The power fails right after formatting.
pub(crate) fn a_directory_is_formatted() {
    formatted();
    crash();
    process();
}

/// A compacted log, which may have gaps, is truncated within its first segment.
pub(crate) fn a_log_is_truncated() {
    formatted();
    let cleanup_policy = CleanupPolicy { compact: true, delete: false };
    let config = LogConfig { cleanup_policy, segment_bytes: 350, ..LogConfig::default() };
    let manager = process_of(&["/data"], config.clone());
    let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(config.clone())).expect("created");
    (0..RECORDS).for_each(|n| append(&log, n, 0));
    log.flush().expect("flushed");
    log.truncate_to(2).expect("cut");
    drop((log, manager));
    crash();
    let log = process_of(&["/data"], config).get(TOPIC.0, 0).expect("the log is there");
    assert_eq!((log.log_end_offset(), read_all(&log, 0).len()), (2, 2));
}

/// Deleted records stay deleted, also when the log begins with a segment and its start offset has no checkpoint entry
/// any more.
pub(crate) fn records_are_deleted() {
    formatted();
    let config = LogConfig { segment_bytes: 350, ..LogConfig::default() };
    let manager = process_of(&["/data"], config.clone());
    let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(config.clone())).expect("created");
    (0..RECORDS).for_each(|n| append(&log, n, 0));
    log.flush().expect("flushed");
    log.set_high_watermark(log.log_end_offset());
    log.delete_records_before(3).expect("deleted");
    assert_eq!(log.delete_old_segments(NOW).expect("removed"), 1, "it ends there");
    assert!(manager.visit_offset_checkpoints());
    drop((log, manager));
    crash();
    let log = process_of(&["/data"], config).get(TOPIC.0, 0).expect("the log is there");
    assert_eq!(log.log_start_offset(), 3);
}

/// A power failure removes all remaining records. A second one follows when the log begins with a segment, and its
/// start offset has no checkpoint entry any more.
pub(crate) fn a_log_ends_below_its_start() {
    formatted();
    let manager = process();
    let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::default()).expect("created");
    append(&log, 0, 0);
    log.flush().expect("flushed");
    (1..RECORDS).for_each(|n| append(&log, n, 0));
    log.set_high_watermark(log.log_end_offset());
    log.delete_records_before(log.log_end_offset()).expect("deleted");
    drop((log, manager));
    crash();
    let manager = process();
    assert!(manager.visit_offset_checkpoints());
    drop(manager);
    crash();
    let log = process().get(TOPIC.0, 0).expect("the log is there");
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (RECORDS as i64, RECORDS as i64));
}

/// A cancelled move leaves the log where it is.
pub(crate) fn a_move_is_cancelled() {
    let mut moving = Moving::begin(&["/data", "/other"]);
    moving.copy().flush().expect("flushed");
    moving.manager.take().expect("it runs").delete_future(TOPIC.0, 0).expect("called off");
    crash();
    let manager = moving.start();
    assert!(manager.future(TOPIC.0, 0).is_none(), "it moves");
    moving.check(&manager);
}

/// A single batch does not prove a new epoch, since no checksum covers it. The epoch must be in
/// leader-epoch-checkpoint.
pub(crate) fn an_epoch_begins() {
    formatted();
    // The last batch has an index entry, so recovery starts after it.
    let config = LogConfig { index_interval_bytes: 1, ..LogConfig::default() };
    let manager = process_of(&["/data"], config.clone());
    let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(config.clone())).expect("created");
    (0..3).for_each(|n| append(&log, n, 0));
    log.flush().expect("flushed");
    log.start_leader_epoch(1).expect("it leads again");
    append(&log, 3, 1);
    log.flush().expect("flushed");
    // Writing the manifest also syncs the directory, and the flush must not depend on that.
    if random::below(2) == 0 {
        manager.visit_checkpoints();
    }
    let epochs = log.path().join("leader-epoch-checkpoint");
    drop((log, manager));
    crash();
    assert_eq!(fs::read(epochs).expect("read"), b"0\n2\n0 0\n1 3\n");
    let log = process_of(&["/data"], config).get(TOPIC.0, 0).expect("the log is there");
    assert_eq!((log.epoch_at(2), log.epoch_at(3)), (Some(0), Some(1)));
}

/// All segments have expired, and the disk is too full to checkpoint the log start offset. Segments were once removed
/// all at once, and a power failure restored all but a middle one. The log then ended before it and assigned its
/// offsets again.
pub(crate) fn retention_on_a_full_disk() {
    let (config, manager, log) = full_disk();
    die_at_dir_sync(1 + random::below(4));
    let _dying = log.delete_old_segments(NOW + 1_000_000);
    drop((log, manager));
    crash();
    host("main").set_disk_capacity(1 << 40);
    let log = process_of(&["/data"], config).get(TOPIC.0, 0).expect("the log is there");
    assert_eq!((log.log_end_offset(), log.damaged()), (RECORDS as i64, Vec::new()));
}

/// A follower replaces all its records, on a full disk: no other write syncs the directory.
pub(crate) fn all_is_replaced_on_a_full_disk() {
    let (config, manager, log) = full_disk();
    log.truncate_fully_and_start_at(50).expect("replaced");
    drop((log, manager));
    crash();
    host("main").set_disk_capacity(1 << 40);
    let log = process_of(&["/data"], config).get(TOPIC.0, 0).expect("the log is there");
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (50, 50));
}

/// All segments were replaced by an empty one at the log end offset, and the process shut down cleanly. The producer
/// snapshot was removed after the last sync, a power failure restored it, and it was used (seed 11956).
pub(crate) fn producers_are_forgotten() {
    formatted();
    let manager = process();
    let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(LogConfig::default())).expect("created");
    let begin = |log: &Log| {
        let mut first = batches::batch_by(7, 0, 0, false);
        log.append_as_leader(&mut first, 0, AppendOrigin::Client, time::wall_clock_ms()).map(|info| info.duplicate)
    };
    begin(&log).expect("appended");
    manager.visit_checkpoints();
    log.truncate_fully_and_start_at(log.log_end_offset()).expect("replaced");
    manager.stop(1).expect("a clean stop");
    drop((log, manager));
    crash();
    let log = process().get(TOPIC.0, 0).expect("the log is there");
    assert!(!begin(&log).expect("nobody knows the producer"), "taken for known");
}

/// A log was copied and then truncated, but never flushed. A power failure removed it, and its flushed future log was
/// promoted with the truncated records (seed 21003).
pub(crate) fn a_log_moves_that_was_never_flushed() {
    ["/data", "/other"].into_iter().zip(1..).for_each(|(dir, id)| format(dir, id));
    let start = || process_of(&["/data", "/other"], LogConfig::default());
    let manager = start();
    let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(LogConfig::default())).expect("created");
    (0..RECORDS).for_each(|n| append(&log, n, 0));
    let future = begin_move(&manager, &log);
    while future.copy_from(&log, 150).expect("copied") != Copied::CaughtUp {}
    future.flush().expect("flushed");
    log.truncate_to(2).expect("cut");
    drop((log, future, manager));
    crash();
    let manager = start();
    let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(LogConfig::default())).expect("there, or made");
    assert!(log.log_end_offset() <= 2, "what was cut off is back");
}

/// A log with flushed and replicated records, on a full disk.
fn full_disk() -> (LogConfig, Arc<LogManager>, Arc<Log>) {
    formatted();
    let segment_bytes = if random::below(2) == 0 { 350 } else { 10_000 };
    let config = LogConfig { segment_bytes, retention_ms: 1_000, ..LogConfig::default() };
    let manager = process_of(&["/data"], config.clone());
    let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(config.clone())).expect("created");
    (0..RECORDS).for_each(|n| append(&log, n, 0));
    log.flush().expect("flushed");
    log.set_high_watermark(log.log_end_offset());
    leave_space(0);
    (config, manager, log)
}

/// Startup rebuilds a damaged transaction index below the recovery point, where no flush follows.
pub(crate) fn an_index_is_built_again() {
    formatted();
    let manager = process();
    let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(LogConfig::default())).expect("created");
    let append = |mut batch: Vec<u8>, origin| log.append_as_leader(&mut batch, 0, origin, time::wall_clock_ms());
    append(batches::batch_by(7, 0, 0, true), AppendOrigin::Client).expect("appended");
    append(batches::marker(7, 0, 0, false), AppendOrigin::Coordinator).expect("appended");
    let index = log.path().join("00000000000000000000.txnindex");
    manager.stop(1).expect("a clean stop");
    drop((log, manager));
    let damaged = fs::File::open_rw(index).expect("there");
    damaged.set_len(33).and_then(|()| damaged.sync_data()).expect("damaged");
    drop(damaged);
    drop(process());
    crash();
    assert_eq!(aborted(&process()).len(), 1);
}

/// The process dies at a directory sync during the promotion, and the power fails during the next one.
pub(crate) fn a_move_ends_early() {
    let mut moving = Moving::begin(&["/data", "/other"]);
    die_at_dir_sync(1 + random::below(10));
    moving.finish();
    kill();
    drop(moving.start());
    crash();
    moving.check(&moving.start());
}

/// The old log directory of a moved log is unusable after a power failure.
pub(crate) fn a_log_moves_from_a_directory_that_fails() {
    let mut moving = Moving::begin(&["/data", "/other"]);
    moving.finish();
    crash();
    let faults = DiskFaults { read_errors: 1_000_000, ..DiskFaults::default() };
    host("main").set_disk_faults_below(&moving.from, faults);
    moving.check(&moving.start());
}

/// A directory with the final name exists: a process died while it created the log there.
pub(crate) fn a_log_moves_where_a_directory_lies() {
    let mut moving = Moving::begin(&["/data", "/other"]);
    // Everything is checkpointed, and nothing else syncs that directory.
    moving.copy().flush().expect("flushed");
    moving.manager.iter().for_each(|manager| manager.visit_checkpoints());
    moving.manager.iter().for_each(|manager| assert!(manager.visit_offset_checkpoints()));
    fs::create_dir_durably(moving.to.join("orders-0")).expect("made");
    die_at_dir_sync(1 + random::below(6));
    moving.finish();
    crash();
    let manager = moving.start();
    manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(moving.config.clone())).expect("there, or made");
    moving.check(&manager);
}

/// The process died between the two renames of a move, and a third directory had an incomplete, empty log. Startup used
/// that one and removed the future log with all records (seed 331618).
pub(crate) fn a_future_log_beside_an_incomplete_log() {
    let mut moving = Moving::begin(&["/data", "/other", "/third"]);
    moving.copy().flush().expect("flushed");
    moving.manager.take().expect("it runs").visit_checkpoints();
    kill();
    fs::remove_dir_all(moving.from.join("orders-0")).expect("renamed away");
    let third = moving.dirs.iter().map(PathBuf::from).find(|dir| *dir != moving.from && *dir != moving.to);
    fs::create_dir_durably(third.expect("three").join("orders-0")).expect("made");
    let manager = moving.start();
    manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(moving.config.clone())).expect("there, or made");
    moving.check(&manager);
}

/// A future log was copied by hand, and one of the two is removed. If a power failure restores it, the log must not
/// move into the remaining files.
pub(crate) fn one_of_two_future_logs_is_removed() {
    let mut moving = Moving::begin(&["/data", "/other", "/third"]);
    let copy = moving.copy();
    copy.flush().expect("flushed");
    moving.manager.take().expect("it runs").visit_checkpoints();
    let path = copy.path();
    drop(copy);
    kill();
    let third = moving.dirs.iter().map(PathBuf::from).find(|dir| *dir != moving.from && *dir != moving.to);
    let third = third.expect("three");
    let twin = third.join(path.file_name().expect("a name"));
    fs::create_dir_durably(&twin).expect("made");
    for file in fs::read_dir(&path).expect("listed") {
        let content = fs::read(path.join(&file.name)).expect("read");
        fs::write_atomically(twin.join(&file.name), content).expect("copied");
    }
    let noted = fs::read(moving.to.join("recovery-point-offset-checkpoint")).expect("recorded");
    fs::write_atomically(third.join("recovery-point-offset-checkpoint"), noted).expect("copied");
    let manager = moving.start();
    manager.visit_idle(time::wall_clock_ms());
    moving.check(&finished(manager));
    crash();
    moving.check(&finished(moving.start()));
}

/// Promotes the future log, if there is one.
fn finished(manager: Arc<LogManager>) -> Arc<LogManager> {
    if let (Some(log), Some(future)) = (manager.get(TOPIC.0, 0), manager.future(TOPIC.0, 0)) {
        while future.copy_from(&log, 150).expect("copied") != Copied::CaughtUp {}
        drop((log, future));
        let replacement = manager.promotion(TOPIC.0, 0).expect("both are there");
        replacement.finish().expect("moved").expect("it has caught up");
    }
    manager
}

/// A compacted log whose future log has caught up.
struct Moving {
    dirs: Vec<&'static str>,
    config: LogConfig,
    from: PathBuf,
    to: PathBuf,
    /// None after the first process has ended.
    manager: Option<Arc<LogManager>>,
}

impl Moving {
    fn begin(dirs: &[&'static str]) -> Self {
        (1..).zip(dirs).for_each(|(id, dir)| format(dir, id));
        let cleanup_policy = CleanupPolicy { compact: true, delete: false };
        let config = LogConfig { cleanup_policy, segment_bytes: 350, flush_messages: 1, ..LogConfig::default() };
        let manager = process_of(dirs, config.clone());
        let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(config.clone())).expect("created");
        (0..RECORDS).for_each(|n| append(&log, n, 0));
        log.flush().expect("flushed");
        let from = log.dir().path().to_owned();
        let to = dirs.iter().map(PathBuf::from).find(|path| *path != from).expect("another");
        let future = manager.create_future(TOPIC.0, 0, manager.log_dir(&to).expect("known"));
        let future = future.expect("made").expect("it moves");
        while future.copy_from(&log, 150).expect("copied") != Copied::CaughtUp {}
        Self { dirs: dirs.to_vec(), config, from, to, manager: Some(manager) }
    }

    fn copy(&self) -> Arc<Log> {
        self.manager.as_ref().and_then(|manager| manager.future(TOPIC.0, 0)).expect("it moves")
    }

    /// Promotes the future log and ends the process, which may die meanwhile.
    fn finish(&mut self) {
        let manager = self.manager.take().expect("it runs");
        let _dying = manager.promotion(TOPIC.0, 0).expect("both are there").finish();
    }

    /// Starts another process.
    fn start(&self) -> Arc<LogManager> {
        process_of(&self.dirs, self.config.clone())
    }

    fn check(&self, manager: &LogManager) {
        let log = manager.get(TOPIC.0, 0).expect("the log is there");
        let found = (read_all(&log, 0).len(), log.log_end_offset());
        assert_eq!(found, (RECORDS, RECORDS as i64), "in {}", log.path().display());
    }
}

fn append(log: &Log, n: usize, epoch: i32) {
    let timestamp = NOW + i64::try_from(n).expect("small");
    log.append_as_leader(&mut record(timestamp, 30), epoch, AppendOrigin::Client, NOW).expect("appended");
}
