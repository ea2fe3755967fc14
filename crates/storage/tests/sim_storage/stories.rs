//! Regression tests for faults that random runs have found.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_env::sim::{DiskFaults, Sim, crash, die_at_effect, host, kill, meanwhile};
use ottla_env::{fs, random, time};
use ottla_protocol::Uuid;
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};
use ottla_storage::meta_properties::MetaProperties;
use ottla_storage::{
    AbortedTransaction, AppendOrigin, CleanupPolicy, KeyIndexing, Log, LogConfig, LogDir, LogManager, LogManagerOptions,
};

use crate::batches;
use crate::model::read_all;

/// Time of the records.
pub(crate) const NOW: i64 = 1_700_000_000_000;
/// Topic and topic id of the only log.
pub(crate) const TOPIC: (&str, Uuid) = ("orders", Uuid(*b"0123456789abcdef"));

pub(crate) fn formatted() {
    format("/data", 1);
}

pub(crate) fn format(path: &str, id: u8) {
    fs::create_dir_durably(path).expect("made");
    let directory_id = Some(Uuid([id; 16]));
    let meta = MetaProperties { version: 1, cluster_id: "c".to_owned(), node_id: 1, directory_id };
    meta.write(Path::new(path)).expect("formatted");
}

pub(crate) fn process() -> Arc<LogManager> {
    process_of(&["/data"], LogConfig::default())
}

pub(crate) fn process_of(dirs: &[&str], config: LogConfig) -> Arc<LogManager> {
    LogManager::open(options_of(dirs, config)).expect("opened")
}

pub(crate) fn options_of(dirs: &[&str], config: LogConfig) -> LogManagerOptions {
    let (dirs, config) = (dirs.iter().map(PathBuf::from).collect(), Arc::new(config));
    let config_of = Box::new(move |_: &str| Arc::clone(&config));
    LogManagerOptions { dirs, config_of, ..LogManagerOptions::default() }
}

/// Returns a log directory other than the log's.
pub(crate) fn other_dir(manager: &LogManager, log: &Log) -> Arc<LogDir> {
    manager.log_dirs().iter().find(|dir| !Arc::ptr_eq(dir, log.dir())).cloned().expect("another")
}

/// Creates the future log of a move to another directory.
pub(crate) fn begin_move(manager: &LogManager, log: &Log) -> Arc<Log> {
    manager.create_future(TOPIC.0, 0, &other_dir(manager, log)).expect("made").expect("it moves")
}

/// Creates a batch of one record with this timestamp.
pub(crate) fn record(timestamp: i64, value_bytes: usize) -> Vec<u8> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(timestamp, Some(b"key"), Some(&vec![b'v'; value_bytes]), &[]);
    builder.build()
}

pub(crate) fn settings() -> Arc<LogConfig> {
    Arc::new(LogConfig { segment_bytes: 550, index_interval_bytes: 150, ..LogConfig::default() })
}

fn kill_or_crash() {
    if random::below(2) == 0 { kill() } else { crash() }
}

/// Fills the disk up to this many bytes.
pub(crate) fn leave_space(bytes: u64) {
    // Only a disk with a capacity counts its usage.
    host("main").set_disk_capacity(4_096);
    let space = fs::space("/").expect("known");
    host("main").set_disk_capacity(space.total - space.available + bytes);
}

/// To undo the append needed the file that could not be opened, and so the log directory went offline.
#[test]
fn an_append_without_a_file_descriptor_fails_alone() {
    const REFUSED: u64 = 10;
    Sim::new(1).run(async {
        formatted();
        let manager = process();
        let log = manager.create(TOPIC.0, 0, TOPIC.1, settings()).expect("created");
        log.append_as_leader(&mut record(NOW, 30), 0, AppendOrigin::Client, NOW).expect("appended");
        log.flush().expect("flushed");
        // The first call forgets that the file was used, and the second one closes it.
        (0..2).for_each(|_| log.close_idle_files());
        host("main").refuse_files(REFUSED);
        let append = |_| log.append_as_leader(&mut record(NOW, 30), 0, AppendOrigin::Client, NOW);
        let outcomes: Vec<bool> = (0..=REFUSED).map(append).map(|appended| appended.is_ok()).collect();
        assert!(outcomes.first() == Some(&false) && outcomes.last() == Some(&true), "{outcomes:?}");
        log.dir().check_online().expect("the device is sound");
        let appended = outcomes.iter().filter(|is_appended| **is_appended).count();
        assert_eq!(log.log_end_offset(), 1 + i64::try_from(appended).expect("a few"));
    });
}

/// The key indexer took the last free bytes, and appends failed until it gave up.
#[test]
fn the_key_indexer_leaves_free_space_to_appends() {
    Sim::new(1).run(async {
        formatted();
        let config = LogConfig { key_index: KeyIndexing::Always, ..LogConfig::default() };
        let manager = process_of(&["/data"], config.clone());
        let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(config)).expect("created");
        log.append_as_leader(&mut record(NOW, 30), 0, AppendOrigin::Client, NOW).expect("appended");
        log.set_high_watermark(log.log_end_offset());
        let list = || fs::read_dir(log.path()).expect("listed").into_iter();
        let files = || list().filter(|file| file.name.ends_with(".keys")).count();
        // A file with one record has 4,174 bytes.
        leave_space(10_000);
        manager.visit_key_index(0);
        assert_eq!((files(), log.key_index_trouble().as_deref()), (0, Some("no storage space")));
        leave_space(20_000);
        manager.visit_key_index(0);
        assert_eq!((files(), log.key_index_trouble()), (1, None));
    });
}

/// A process removed the clean shutdown file and was killed before the sync. The next one found no file, skipped the
/// sync and appended. A power failure restored the file, so the next start did not recover the torn log (seed 1481).
#[test]
fn a_removed_clean_shutdown_file_does_not_return() {
    (1..=40).for_each(|seed| Sim::new(seed).run(async { remove_the_shutdown_file_twice() }));
}

pub(crate) fn remove_the_shutdown_file_twice() {
    formatted();
    process().stop(1).expect("a clean stop");
    // The removal is the first disk effect of a start, its sync the second.
    die_at_effect(2);
    LogManager::open(options_of(&["/data"], LogConfig::default())).expect_err("it dies");
    kill();
    let manager = process();
    assert_eq!(manager.previous_broker_epoch(), None);
    drop(manager);
    crash();
    assert_eq!(process().previous_broker_epoch(), None, "nobody has stopped since");
}

/// A disk failed during a search by time. The caller got an error, but nothing recorded it (seed 592).
#[test]
fn a_search_by_time_that_cannot_read_marks_the_range() {
    Sim::new(1).run(async {
        formatted();
        let manager = process();
        let log = manager.create(TOPIC.0, 0, TOPIC.1, settings()).expect("created");
        log.append_as_leader(&mut record(NOW, 30), 0, AppendOrigin::Client, NOW).expect("appended");
        host("main").set_disk_faults(DiskFaults { read_errors: 1_000_000, ..DiskFaults::default() });
        log.offset_for_timestamp(NOW).expect_err("it cannot be read");
        assert!(log.unreadable_offsets().iter().any(|range| range.contains(&0)) && log.dir().check_online().is_ok());
    });
}

/// A disk failed during retention. The log got an error, but the directory stayed online (seed 16668).
#[test]
fn retention_that_cannot_read_takes_the_directory_offline() {
    Sim::new(1).run(async {
        formatted();
        let manager = process();
        let log = manager.create(TOPIC.0, 0, TOPIC.1, settings()).expect("created");
        for n in 0..8 {
            log.append_as_leader(&mut record(NOW + n, 30), 0, AppendOrigin::Client, NOW).expect("appended");
        }
        assert!(log.segment_count() > 1);
        manager.stop(1).expect("a clean stop");
        drop((log, manager));
        let log = process().get(TOPIC.0, 0).expect("open");
        log.set_high_watermark(log.log_end_offset());
        host("main").set_disk_faults(DiskFaults { read_errors: 1_000_000, ..DiskFaults::default() });
        log.delete_old_segments(NOW).expect_err("it cannot be read");
        log.dir().check_online().expect_err("and everybody knows");
    });
}

/// Creates a batch as a follower gets it from its leader.
pub(crate) fn replicated(base_offset: i64) -> Vec<u8> {
    let mut builder = BatchBuilder::new(BatchOptions { base_offset, leader_epoch: 0, ..BatchOptions::default() });
    builder.append(NOW + base_offset, Some(b"key"), Some(b"value"), &[]);
    builder.build()
}

/// A follower had synced a batch after a gap of its leader's compaction. A power failure tore the base offset of the
/// next batch, which no checksum covers. That seemed to disprove the gap, and the synced batch was truncated (seed
/// 168146).
#[test]
fn a_synced_gap_survives_a_torn_batch_after_it() {
    Sim::new(1).run(async {
        formatted();
        let manager = process();
        let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(LogConfig::default())).expect("created");
        for base_offset in [0, 1, 2, 4] {
            log.append_as_follower(&replicated(base_offset)).expect("appended");
        }
        log.flush().expect("flushed");
        let file = log.path().join("00000000000000000000.log");
        let synced = fs::file_len(&file).expect("there");
        log.append_as_follower(&replicated(5)).expect("appended");
        drop((log, manager));
        kill();
        let torn = fs::File::open_rw(&file).expect("there");
        torn.write_all_at(&[0; 8], synced).expect("what the power took");
        drop(torn);
        let log = process().get(TOPIC.0, 0).expect("open");
        assert_eq!((log.log_end_offset(), read_all(&log, 0).len()), (5, 4));
    });
}

/// A log was truncated at its last batch, which followed a gap of the leader's compaction. The next process found that
/// the log ended before the gap, and reported damage although no record was lost (seed 2843207).
#[test]
fn truncation_after_a_gap_leaves_no_damage() {
    (1..=200).for_each(|seed| Sim::new(seed).run(async { truncate_after_a_gap() }));
}

pub(crate) fn truncate_after_a_gap() {
    formatted();
    let bases = if random::below(2) == 0 { vec![4] } else { vec![0, 1, 4] };
    let manager = process();
    let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(LogConfig::default())).expect("created");
    for base in &bases {
        log.append_as_follower(&replicated(*base)).expect("appended");
    }
    log.flush().expect("flushed");
    manager.visit_checkpoints();
    log.truncate_to(4).expect("cut");
    drop((log, manager));
    kill_or_crash();
    let log = process().get(TOPIC.0, 0).expect("open");
    assert_eq!(log.damaged(), []);
    let left = read_all(&log, log.log_start_offset());
    assert_eq!((log.log_end_offset(), left.len()), (4, bases.len() - 1));
}

/// The last batch of a log followed a gap of the leader's compaction, and the indexes and recovery points were lost.
/// Rebuilding the indexes reported the batch as damaged, because no file proved that its offsets were assigned (seed
/// 242866).
#[test]
fn a_gap_before_the_last_batch_is_no_damage() {
    Sim::new(1).run(async {
        formatted();
        let manager = process();
        let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(LogConfig::default())).expect("created");
        for base_offset in [0, 1, 4] {
            log.append_as_follower(&replicated(base_offset)).expect("appended");
        }
        log.flush().expect("flushed");
        let index = log.path().join("00000000000000000000.index");
        manager.stop(1).expect("a clean stop");
        drop((log, manager));
        fs::remove_file(index).expect("lost");
        fs::remove_file("/data/recovery-point-offset-checkpoint").expect("lost, too");
        let log = process().get(TOPIC.0, 0).expect("open");
        assert_eq!(log.damaged(), []);
        assert_eq!((log.log_end_offset(), read_all(&log, 0).len()), (5, 3));
    });
}

/// A power failure removed an ABORT marker and kept its entry in the transaction index. Recovery dropped the entry and
/// left an empty index, which is not synced. After a clean shutdown and another power failure the entry was back, and a
/// committed transaction looked aborted (seeds 198711 and 252383).
#[test]
fn a_dropped_aborted_transaction_does_not_return() {
    for seed in 1..=20 {
        Sim::new(seed).run(async {
            formatted();
            let manager = process();
            let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(LogConfig::default())).expect("created");
            let mut batch = batches::batch_by(7, 0, 0, true);
            log.append_as_leader(&mut batch, 0, AppendOrigin::Client, time::wall_clock_ms()).expect("appended");
            let (file, end) = (log.path().join("00000000000000000000.log"), log.log_end_offset());
            let before = fs::file_len(&file).expect("there");
            let mut marker = batches::marker(7, 0, 0, false);
            log.append_as_leader(&mut marker, 0, AppendOrigin::Coordinator, time::wall_clock_ms()).expect("appended");
            log.flush().expect("flushed");
            drop((log, manager));
            kill();
            let cut = fs::File::open_rw(&file).expect("there");
            cut.set_len(before).and_then(|()| cut.sync_data()).expect("what the power took");
            drop(cut);
            let manager = process();
            assert_eq!(manager.get(TOPIC.0, 0).expect("open").log_end_offset(), end);
            manager.stop(1).expect("a clean stop");
            drop(manager);
            crash();
            let log = process().get(TOPIC.0, 0).expect("open");
            let index = log.path().join("00000000000000000000.txnindex");
            assert!(!fs::exists(&index) || fs::file_len(&index).expect("there") == 0, "seed {seed}");
        });
    }
}

/// Recovery renamed a segment after a torn one, and the process died before the sync. The next process removed the
/// renamed file. A power failure restored the segment under its old name (seed 213664).
#[test]
fn a_truncated_segment_does_not_return() {
    (1..=200).for_each(|seed| Sim::new(seed).run(async { truncate_a_segment_twice() }));
}

pub(crate) fn truncate_a_segment_twice() {
    formatted();
    let cleanup_policy = CleanupPolicy { compact: true, delete: false };
    let config = LogConfig { cleanup_policy, segment_bytes: 250, ..LogConfig::default() };
    let start = || LogManager::open(options_of(&["/data"], config.clone()));
    let manager = start().expect("opened");
    let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(config.clone())).expect("created");
    for n in 0..6 {
        log.append_as_leader(&mut record(NOW + n, 30), 0, AppendOrigin::Client, NOW).expect("appended");
    }
    log.flush().expect("flushed");
    let first = log.path().join("00000000000000000000.log");
    drop((log, manager));
    kill();
    let torn = fs::File::open_rw(&first).expect("there");
    torn.set_len(5).and_then(|()| torn.sync_data()).expect("what the power took");
    drop(torn);
    die_at_effect(1 + random::below(20));
    drop(start());
    kill();
    let manager = start().expect("opened");
    assert_eq!(manager.get(TOPIC.0, 0).expect("open").log_end_offset(), 0);
    drop(manager);
    crash();
    let manager = start().expect("opened");
    assert_eq!(manager.get(TOPIC.0, 0).expect("open").log_end_offset(), 0);
}

/// Startup truncated a torn log to nothing and died before the sync. The next process found an empty log, had nothing
/// to sync and shut down cleanly. A power failure restored the torn bytes beside the clean shutdown file (seed 3149).
#[test]
fn a_log_truncated_to_nothing_stays_empty() {
    (1..=200).for_each(|seed| Sim::new(seed).run(async { truncate_to_nothing_twice() }));
}

fn truncate_to_nothing_twice() {
    formatted();
    let manager = process();
    let log = manager.create(TOPIC.0, 0, TOPIC.1, settings()).expect("created");
    log.append_as_leader(&mut record(NOW, 30), 0, AppendOrigin::Client, NOW).expect("appended");
    log.flush().expect("flushed");
    let file = log.path().join("00000000000000000000.log");
    drop((log, manager));
    kill();
    let torn = fs::File::open_rw(&file).expect("there");
    torn.set_len(70).and_then(|()| torn.sync_data()).expect("what the power took");
    drop(torn);
    die_at_effect(1 + random::below(20));
    drop(LogManager::open(options_of(&["/data"], LogConfig::default())));
    kill();
    let manager = process();
    assert_eq!(manager.get(TOPIC.0, 0).expect("open").log_end_offset(), 0);
    manager.stop(1).expect("a clean stop");
    drop(manager);
    crash();
    let log = process().get(TOPIC.0, 0).expect("open");
    assert_eq!((log.log_end_offset(), log.damaged()), (0, Vec::new()));
}

/// An ABORT marker was appended during a flush. The flush cleared the flag for new file names after it had skipped the
/// transaction index. The next flush created that file without syncing its name. A power failure removed it, and
/// consumers got aborted records.
#[test]
fn a_transaction_index_created_during_a_flush_is_synced() {
    for seed in 1..=20 {
        Sim::new(seed).run(async {
            formatted();
            let manager = process();
            let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(LogConfig::default())).expect("created");
            let append = |mut batch: Vec<u8>, origin| {
                log.append_as_leader(&mut batch, log.latest_epoch().unwrap_or(0), origin, time::wall_clock_ms())
            };
            append(batches::batch_by(7, 0, 0, true), AppendOrigin::Client).expect("appended");
            log.flush().expect("flushed");
            log.start_leader_epoch(1).expect("it leads again");
            append(record(time::wall_clock_ms(), 30), AppendOrigin::Client).expect("appended");
            // The first sync is that of the segment, the second that of the leader epochs.
            let (other, mut marker) = (Arc::clone(&log), batches::marker(7, 0, 0, false));
            meanwhile(2, move || {
                let now_ms = time::wall_clock_ms();
                other.append_as_leader(&mut marker, 1, AppendOrigin::Coordinator, now_ms).expect("appended");
            });
            log.flush().expect("flushed");
            assert!(log.flushed_offset() < log.log_end_offset(), "the marker came later");
            log.flush().expect("flushed");
            log.set_high_watermark(log.log_end_offset());
            assert_eq!(log.flushed_offset(), log.log_end_offset());
            manager.visit_checkpoints();
            drop((log, manager));
            crash();
            assert_eq!(aborted(&process()).len(), 1, "seed {seed}");
        });
    }
}

/// Returns the aborted transactions that a read_committed consumer gets.
pub(crate) fn aborted(manager: &LogManager) -> Vec<AbortedTransaction> {
    let log = manager.get(TOPIC.0, 0).expect("open");
    log.set_high_watermark(log.log_end_offset());
    log.read_committed(0, 1 << 20, true).expect("read").aborted_transactions
}

/// The log start offset was raised above the records of an open transaction, so the next process did not know the
/// transaction, and did not index its ABORT marker. A power failure lowered the log start offset, and the aborted
/// records were served as committed (seed 534726).
#[test]
fn a_transaction_from_below_the_log_start_is_aborted() {
    Sim::new(1).run(async {
        formatted();
        let manager = process();
        let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(LogConfig::default())).expect("created");
        let append = |log: &Log, mut batch: Vec<u8>, origin| {
            log.append_as_leader(&mut batch, 0, origin, time::wall_clock_ms()).expect("appended");
        };
        append(&log, batches::batch_by(7, 0, 0, true), AppendOrigin::Client);
        append(&log, record(time::wall_clock_ms(), 30), AppendOrigin::Client);
        log.advance_log_start_offset(log.log_end_offset() - 1).expect("raised");
        assert!(manager.visit_offset_checkpoints());
        drop((log, manager));
        kill();
        let manager = process();
        let log = manager.get(TOPIC.0, 0).expect("open");
        assert!(log.log_start_offset() > 0);
        append(&log, batches::marker(7, 0, 0, false), AppendOrigin::Coordinator);
        // Startup does not read below the recovery point again.
        log.flush().expect("flushed");
        manager.visit_checkpoints();
        drop((log, manager));
        kill();
        fs::remove_file("/data/log-start-offset-checkpoint").expect("lost");
        fs::remove_file(format!("/data/{}-0/.ottla-manifest.deleted", TOPIC.0)).expect("lost");
        assert_eq!(aborted(&process()).len(), 1);
    });
}

/// In a compacted topic, a power failure removed the end of a segment, with a transaction marker below the log start
/// offset, and kept the next segment. The transaction stayed open for ever, and read_committed consumers got stuck
/// (seed 2134687).
#[test]
fn a_transaction_with_a_lost_marker_below_the_log_start_has_ended() {
    (1..=200).for_each(|seed| Sim::new(seed).run(async { lose_a_marker_below_the_log_start() }));
}

pub(crate) fn lose_a_marker_below_the_log_start() {
    formatted();
    let cleanup_policy = CleanupPolicy { compact: true, delete: false };
    let config =
        LogConfig { cleanup_policy, segment_bytes: 1_000, preallocate: random::below(2) == 0, ..LogConfig::default() };
    let start = || LogManager::open(options_of(&["/data"], config.clone()));
    let manager = start().expect("opened");
    let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(config.clone())).expect("created");
    let append = |mut batch: Vec<u8>, origin| {
        log.append_as_leader(&mut batch, 0, origin, time::wall_clock_ms()).expect("appended");
    };
    append(batches::batch_by(7, 0, 0, true), AppendOrigin::Client);
    let first = log.path().join("00000000000000000000.log");
    let without_marker = log.size_bytes();
    append(batches::marker(7, 0, 0, true), AppendOrigin::Coordinator);
    // Tear the segment after the marker, or before it.
    let log_start = log.log_end_offset() - i64::try_from(random::below(2)).expect("small");
    while log.segment_count() < 2 {
        append(record(time::wall_clock_ms(), 30), AppendOrigin::Client);
    }
    log.flush().expect("flushed");
    let end = log.log_end_offset();
    log.advance_log_start_offset(log_start).expect("raised");
    assert!(manager.visit_offset_checkpoints());
    drop((log, manager));
    kill();
    let cut = fs::File::open_rw(&first).expect("there");
    cut.set_len(without_marker).and_then(|()| cut.sync_data()).expect("what the power took");
    drop(cut);
    die_at_effect(1 + random::below(30));
    drop(start());
    crash();
    for _ in 0..2 {
        let manager = start().expect("opened");
        let log = manager.get(TOPIC.0, 0).expect("open");
        log.set_high_watermark(end);
        assert_eq!((log.log_start_offset(), log.last_stable_offset(), log.log_end_offset()), (log_start, end, end));
        assert!(manager.visit_offset_checkpoints());
        drop((log, manager));
        kill_or_crash();
    }
}

/// Many logs with few unflushed records each are synced together. A power failure takes only records since that sync.
#[test]
fn many_small_logs_are_synced_together() {
    const LOGS: i32 = 100;
    const BEHIND: u64 = 64 << 10;
    Sim::new(1).run(async {
        formatted();
        let options = LogManagerOptions { flush_behind_bytes: BEHIND, ..options_of(&["/data"], LogConfig::default()) };
        let manager = LogManager::open(options).expect("opened");
        let logs: Vec<_> = (0..LOGS)
            .map(|partition| {
                manager.create(TOPIC.0, partition, TOPIC.1, Arc::new(LogConfig::default())).expect("created")
            })
            .collect();
        let append =
            |log: &Log| log.append_as_leader(&mut record(NOW, 700), 0, AppendOrigin::Client, NOW).expect("appended");
        for log in &logs {
            append(log);
        }
        assert!(logs.iter().map(|log| log.unflushed_bytes()).sum::<u64>() > BEHIND);
        manager.visit_flushers();
        assert!(logs.iter().all(|log| log.flushed_offset() == 0), "none was flushed by itself");
        append(logs.first().expect("the first"));
        drop((logs, manager));
        crash();
        let manager = process();
        for partition in 0..LOGS {
            let log = manager.get(TOPIC.0, partition).expect("open");
            assert!(log.log_end_offset() >= 1, "partition {partition} has lost what was synced");
        }
    });
}

#[test]
fn a_clock_that_goes_back_does_not_postpone_flush_ms() {
    Sim::new(1).run(async {
        formatted();
        let manager = process();
        let config = Arc::new(LogConfig { flush_ms: 1_000, ..LogConfig::default() });
        let log = manager.create(TOPIC.0, 0, TOPIC.1, config).expect("created");
        log.append_as_leader(&mut record(NOW, 30), 0, AppendOrigin::Client, NOW).expect("appended");
        host("main").step_clock(-3_600_000);
        for flushed_offset in [0, 1] {
            time::sleep(std::time::Duration::from_millis(600)).await;
            manager.visit_flushers();
            assert_eq!(log.flushed_offset(), flushed_offset);
        }
    });
}

/// A power failure kept a later segment and lost the end of the one before, which recovery took for compaction.
#[test]
fn a_power_failure_leaves_no_gap_in_a_compacted_log() {
    for seed in 1..=30 {
        Sim::new(seed).run(async { roll_twice_before_a_flush() });
    }
}

pub(crate) fn roll_twice_before_a_flush() {
    formatted();
    let cleanup_policy = CleanupPolicy { delete: false, compact: true };
    let config = LogConfig { cleanup_policy, segment_bytes: 250, ..LogConfig::default() };
    let manager = process_of(&["/data"], config.clone());
    let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(config.clone())).expect("created");
    for _ in 0..5 {
        log.append_as_leader(&mut record(NOW, 30), 0, AppendOrigin::Client, NOW).expect("appended");
    }
    assert_eq!(log.segment_count(), 3);
    drop((log, manager));
    crash();
    let log = process_of(&["/data"], config).get(TOPIC.0, 0).expect("open");
    assert_eq!(log.size_bytes(), log.log_end_offset().cast_unsigned() * record(NOW, 30).len() as u64);
}

/// A topic that is no longer compacted still has batches that lack records, and recovery takes them for compaction.
#[test]
fn a_power_failure_leaves_no_gap_after_copies_of_compacted_batches() {
    for seed in 1..=30 {
        Sim::new(seed).run(async {
            formatted();
            let config = LogConfig { segment_bytes: 250, ..LogConfig::default() };
            let manager = process_of(&["/data"], config.clone());
            let log = manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(config.clone())).expect("created");
            let mut batch = record(NOW, 30);
            // Set the last offset delta to 1, and the checksum to match.
            batch[26] = 1;
            let crc = crc_fast::crc32_iscsi(&batch[21..]);
            batch[17..21].copy_from_slice(&crc.to_be_bytes());
            for n in 0..5 {
                ottla_protocol::record_batch::set_base_offset(&mut batch, 2 * n);
                log.append_as_follower(&batch).expect("appended");
            }
            drop((log, manager));
            crash();
            let log = process_of(&["/data"], config).get(TOPIC.0, 0).expect("open");
            assert_eq!(log.size_bytes(), log.log_end_offset().cast_unsigned() / 2 * batch.len() as u64);
        });
    }
}
