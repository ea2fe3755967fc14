//! Scrubbing on a simulated disk and in simulated time, and its use of the real page cache.

use std::path::Path;

use ottla_env::fs::{self, File};
use ottla_env::sim::{Sim, host};
use ottla_protocol::Uuid;
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};

use super::*;
use crate::meta_properties::MetaProperties;
use crate::{AppendOrigin, CleanupPolicy, Log, LogConfig, LogManagerOptions, SegmentRepair};

const DAY_MS: i64 = 86_400_000;
const WEEKLY: Pacing = Pacing { interval_ms: 7 * DAY_MS };
/// Size of a batch with a value of 30 bytes. A segment has ten.
const BATCH: u64 = 99;

fn open(path: &Path) -> Arc<LogManager> {
    fs::create_dir_durably(path).expect("created");
    let directory_id = Some(Uuid([7; 16]));
    MetaProperties { version: 1, cluster_id: "c".to_owned(), node_id: 1, directory_id }.write(path).expect("written");
    LogManager::open(LogManagerOptions { dirs: vec![path.to_owned()], ..LogManagerOptions::default() }).expect("opened")
}

fn create(manager: &LogManager, partition: i32) -> Arc<Log> {
    let config = LogConfig { segment_bytes: 1_000, index_interval_bytes: 1, ..LogConfig::default() };
    let log = manager.create("t", partition, Uuid([8; 16]), Arc::new(config)).expect("created");
    append(&log, 35, 30);
    log
}

fn append(log: &Log, count: usize, value_bytes: usize) {
    for _ in 0..count {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(time::wall_clock_ms(), Some(b"k"), Some(&vec![7; value_bytes]), &[]);
        log.append_as_leader(&mut batch.build(), 0, AppendOrigin::Client, time::wall_clock_ms()).expect("appended");
    }
    log.flush().expect("flushed");
}

fn with_log(test: impl AsyncFnOnce(&Arc<LogManager>, &Log)) {
    Sim::new(1).untraced().run(async {
        let manager = open(Path::new("/data"));
        test(&manager, &create(&manager, 0)).await;
    });
}

fn corrupt(log: &Log, offset: u64, byte: u64) {
    let path = log.all_segments()[offset as usize / 10].log_path();
    host("main").rot_file(path, offset % 10 * BATCH + byte, &[0x55]).expect("the file exists");
}

/// Scrubs a whole log, and returns the damaged offsets.
fn scrub(log: &Log, step_bytes: u64) -> Vec<(i64, i64)> {
    let mut from = ScrubPosition::default();
    while let ScrubStep::Advanced { to, .. } = log.scrub(from, step_bytes) {
        assert!(to > from);
        from = to;
    }
    log.damaged().iter().map(|range| (range.first_offset, range.end_offset)).collect()
}

#[test]
fn a_corrupt_batch_is_found_wherever_the_steps_end() {
    for offset in 18..35 {
        // The length, the magic byte and the value.
        for byte in [10, 16, 90] {
            with_log(async |_, log| {
                assert_eq!(scrub(log, 250), []);
                corrupt(log, offset, byte);
                for step_bytes in [250, 1, STEP_BYTES] {
                    assert_eq!(scrub(log, step_bytes), [(offset as i64, offset as i64 + 1)], "byte {byte}");
                }
                assert_eq!(log.dir().damage_found(), 1);
            });
        }
    }
}

#[test]
fn a_deleted_or_truncated_segment_is_found_although_it_is_open() {
    for len in [None, Some(0), Some(3 * BATCH)] {
        with_log(async |manager, log| {
            let path = log.all_segments()[1].log_path();
            let intact = fs::read(&path).expect("read");
            len.map_or_else(|| fs::remove_file(&path), |len| File::open_rw(&path)?.set_len(len)).expect("damaged");
            scrub(log, 250);
            manager.visit_flushers();
            let is_restored = fs::read(&path).is_ok_and(|found| found == intact);
            assert!((log.is_damaged() || is_restored) && log.dir().check_online().is_ok(), "{len:?}");
        });
    }
}

#[test]
fn a_read_error_is_no_damage_and_ends_when_the_bytes_can_be_read() {
    with_log(async |_, log| {
        host("main").refuse_files(1);
        assert_eq!(log.scrub(ScrubPosition::default(), 250), ScrubStep::Retry);
        let path = log.all_segments()[1].log_path();
        host("main").set_bad_sector(&path, Some(5)).expect("the file exists");
        assert_eq!(scrub(log, 250), []);
        assert!(log.is_damaged() && !log.is_loss_confirmed() && log.dir().check_online().is_ok());
        let mut retries = Vec::new();
        for second in 0..100 {
            retries.extend(log.retry_unreadable().iter().map(|offsets| (second, offsets.start, offsets.end)));
            time::sleep(Duration::from_millis(1_001)).await;
        }
        assert_eq!(retries, [0, 1, 2, 4, 8, 16, 32, 62, 92].map(|second| (second, 10, 20)));
        host("main").set_bad_sector(&path, None).expect("the file exists");
        assert_eq!(scrub(log, 250), []);
        assert!(!log.is_damaged());
    });
}

#[test]
fn a_repair_cannot_omit_unreadable_records() {
    with_log(async |manager, _| {
        let log = manager.get("t", 0).expect("created");
        host("main").set_bad_sector(log.all_segments()[1].log_path(), Some(5)).expect("the file exists");
        scrub(&log, 250);
        let mut repair = SegmentRepair::begin(&log, 20).expect("begun");
        assert_eq!(repair.next_wanted().expect("copied"), Some(10..20));
        repair.skip_to(20);
        let error = repair.finish().expect_err("no evidence").to_string();
        assert!(error.contains("10..20, whose records may be intact"), "{error}");
        assert_eq!(log.size_bytes(), 35 * BATCH);
    });
}

#[test]
fn a_concurrent_change_of_the_log_is_no_damage() {
    let changes: [fn(&LogManager, &Log); 6] = [
        |_, log| log.truncate_to(15).expect("truncated"),
        |_, log| {
            log.truncate_to(12).expect("truncated");
            // The new batches have other boundaries, and end after the old ones.
            append(log, 1, 730);
        },
        |_, log| log.truncate_fully_and_start_at(10).expect("truncated"),
        |manager, log| {
            log.set_high_watermark(35);
            manager.delete_old_segments(time::wall_clock_ms() + 30 * DAY_MS);
        },
        |manager, log| {
            let cleanup_policy = CleanupPolicy { delete: false, compact: true };
            log.set_config(Arc::new(LogConfig { cleanup_policy, ..LogConfig::clone(&log.config()) }));
            log.set_high_watermark(35);
            manager.clean_once(time::wall_clock_ms()).cleaned.expect("compacted");
        },
        |_, log| fs::remove_dir_all(log.rename_to_stray().expect("renamed")).expect("removed"),
    ];
    for (number, change) in changes.into_iter().enumerate() {
        with_log(async |manager, log| {
            let (begun, position) = log.begin_scrub(ScrubPosition { segment: 10, position: 0 }).expect("a segment");
            change(manager, log);
            log.dir().remove_due(time::wall_clock_ms() + DAY_MS);
            let step = log.finish_scrub(&begun, position, begun.read(position, STEP_BYTES));
            assert_eq!((step, scrub(log, 250)), (ScrubStep::Retry, Vec::new()), "change {number}");
            manager.visit_flushers();
            assert_eq!(log.dir().damage_found(), 0, "change {number}");
        });
    }
}

#[test]
fn a_pass_continues_after_each_restart_and_its_duration_includes_the_downtime() {
    with_log(async |manager, log| {
        let last = create(manager, 1);
        corrupt(&last, 34, 90);
        manager.set_scrub_interval_ms(Some(WEEKLY.interval_ms));
        let (stopped, stats, mut bytes) = (StopSignal::new(), Arc::<Mutex<ScrubStats>>::default(), 0);
        stopped.stop();
        // Each run has time for one of the eight segments, and the ninth completes the pass.
        for day in 0..9 {
            assert_eq!(last.is_damaged(), day == 8);
            let (manager, stopped, published) = (Arc::clone(manager), stopped.clone(), Arc::clone(&stats));
            let run = move || Scrubber::new(&manager, &manager.log_dirs()[0]).run(&stopped, &published);
            let _thread = ottla_env::task::thread("scrubber", run).expect("started");
            time::sleep(Duration::from_secs(86_400)).await;
            let stats = *stats.lock();
            bytes += stats.bytes;
            assert_eq!(bytes + stats.remaining_bytes, 2 * log.size_bytes());
            assert_eq!((stats.pass_ms(time::wall_clock_ms()) + 1_000) / DAY_MS, (day + 1).min(8));
        }
        assert!(stats.lock().completed_ms > 0);
    });
}

/// Steps until no pass is running. Returns the bytes that were read.
fn finish_pass(scrubber: &mut Scrubber<'_>, mut between_steps: impl FnMut(&mut Scrubber<'_>)) -> u64 {
    let before = scrubber.stats.bytes;
    for _ in 0..20 {
        scrubber.step(WEEKLY);
        if scrubber.progress.next.is_none() {
            scrubber.save();
            return scrubber.stats.bytes - before;
        }
        between_steps(scrubber);
    }
    panic!("the pass does not end");
}

#[test]
fn the_next_pass_waits_for_its_time_unless_the_checkpoint_is_invalid() {
    with_log(async |manager, log| {
        let pass = || finish_pass(&mut Scrubber::new(manager, log.dir()), |_| ());
        for (days, bytes) in [(0, 35 * BATCH), (3, 0), (1, 35 * BATCH), (-100, 0), (4, 35 * BATCH)] {
            host("main").step_clock(days * DAY_MS);
            assert_eq!(pass(), bytes, "after {days} days");
        }
        host("main").rot_file(log.dir().path().join(progress::FILE_NAME), 12, b"x").expect("the file exists");
        assert_eq!(pass(), 35 * BATCH);
    });
}

#[test]
fn a_pass_ends_although_a_log_grows_faster_than_it_is_read() {
    with_log(async |manager, log| {
        let grow_and_restart = |scrubber: &mut Scrubber<'_>| {
            append(log, 20, 30);
            scrubber.save();
            *scrubber = Scrubber { stats: scrubber.stats, ..Scrubber::new(scrubber.manager, scrubber.dir) };
        };
        assert_eq!(finish_pass(&mut Scrubber::new(manager, log.dir()), grow_and_restart), 40 * BATCH);
    });
}

#[test]
fn a_pass_neither_adds_nor_evicts_cached_pages() {
    let temp = tempfile::tempdir().expect("a directory");
    let manager = open(temp.path());
    let [cached, evicted, control] = [0, 1, 2].map(|partition| {
        let log = manager.create("t", partition, Uuid([8; 16]), Arc::default()).expect("created");
        append(&log, 5, 600_000);
        let file = log.all_segments()[0].file().expect("open");
        (log, file)
    });
    [&evicted, &control].iter().for_each(|(_, file)| file.evict().expect("evicted"));
    // A probe loads its page, so it cannot check the same file before and after.
    if control.1.is_cached(0, 3_000_000) {
        println!("NOT RUN: the file system of the temporary directory does not show which pages are cached");
        return;
    }
    for ((log, file), is_cached) in [(cached, true), (evicted, false)] {
        assert_eq!(scrub(&log, 1 << 20), []);
        assert_eq!(file.is_cached(0, 3_000_000), is_cached);
    }
}
