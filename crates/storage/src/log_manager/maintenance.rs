//! Background work. Each log directory has a maintenance thread and a flusher (`flusher.rs`), so that a slow disk
//! delays no other. The log cleaner has threads of its own ([`crate::cleaner`]), and so have the index by key
//! (`key_indexer.rs`), scrubbing (`scrub.rs`) and the search for unlisted timestamps (`timestamp_scan.rs`).
//!
//! | task of the maintenance thread | when |
//! |---|---|
//! | log start offsets | `log_start_checkpoint_interval_ms`, if one changed |
//! | high watermarks, if one changed; check that the directory is there | `high_watermark_checkpoint_interval_ms` |
//! | retention, expiration of producer ids | `retention_check_interval_ms`, first after [`RETENTION_DELAY_MS`] |
//! | removal of deleted files; closing of unused descriptors | every [`TICK_MS`]; every [`IDLE_INTERVAL_MS`] |
//! | release of preallocated space | [`IDLE_INTERVAL_MS`] after a log was last busy; at once if a log needs space |

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_env::{supervisor, time};

use super::remove::key_of;
use super::{CLUSTER_METADATA, LogManager};
use crate::checkpoint::{CheckpointFile, Offsets, PartitionKey};
use crate::cleaner::CleanerThreads;
use crate::disk_full::Chore;
use crate::error::StorageError;
use crate::file_names::partition_dir;
use crate::log::Log;
use crate::log_dir::LogDir;
use crate::log_folder::is_missing;

const TICK_MS: i64 = 1_000;
/// Shortest interval of the maintenance thread, however short the configured intervals are.
const TICK_MIN_MS: i64 = 10;
const RETENTION_DELAY_MS: i64 = 30_000;
const IDLE_INTERVAL_MS: i64 = 60_000;
/// How long reads trust bytes that this process has written or verified.
const VERIFIED_MS: i64 = 600_000;

/// When each maintenance task is due next, in ms of the monotonic clock.
struct Schedule {
    high_watermarks: i64,
    log_starts: i64,
    retention: i64,
    idle: i64,
    verification: i64,
}

impl LogManager {
    /// Starts the flusher, maintenance and cleaner threads.
    ///
    /// # Errors
    /// When the system cannot start a thread.
    pub fn start(self: &Arc<Self>) -> Result<(), StorageError> {
        self.online().for_each(|dir| dir.measure_space());
        let mut threads = self.threads.lock();
        for (place, dir) in self.dirs.iter().enumerate() {
            let (manager, own) = (Arc::clone(self), Arc::clone(dir));
            threads.push(supervisor::thread("log-flusher", move || manager.flush_in(&own))?);
            let (manager, own) = (Arc::clone(self), Arc::clone(dir));
            threads.push(supervisor::thread("log-maintenance", move || manager.maintain(place, &own))?);
            if self.needs_timestamp_scan(dir) {
                let (manager, own) = (Arc::clone(self), Arc::clone(dir));
                threads.push(supervisor::thread("log-timestamps", move || manager.scan_timestamps(&own))?);
            }
        }
        let manager = Arc::clone(self);
        threads.push(supervisor::thread("key-indexer", move || manager.index_keys())?);
        drop(threads);
        // A change of the configuration waits for the lock, and then sees the threads that it has to replace.
        let mut cleaner_threads = self.cleaner_threads.lock();
        *cleaner_threads = Some(CleanerThreads::start(self)?);
        Ok(())
    }

    /// `place` is the index of `dir` among the log directories.
    fn maintain(self: &Arc<Self>, place: usize, dir: &Arc<LogDir>) {
        let now = time::monotonic_ms();
        let mut due = Schedule {
            high_watermarks: now + self.options.high_watermark_checkpoint_interval_ms,
            log_starts: now + self.options.log_start_checkpoint_interval_ms,
            retention: now + RETENTION_DELAY_MS.min(self.options.retention_check_interval_ms),
            idle: now + IDLE_INTERVAL_MS,
            verification: now + VERIFIED_MS,
        };
        let checkpoints_ms =
            self.options.high_watermark_checkpoint_interval_ms.min(self.options.log_start_checkpoint_interval_ms);
        while !self.stop.wait_ms(checkpoints_ms.clamp(TICK_MIN_MS, TICK_MS)) {
            self.tick(dir, time::monotonic_ms(), &mut due);
            self.start_scrubber(place, dir, time::monotonic_ms() - now);
        }
    }

    fn tick(&self, dir: &Arc<LogDir>, now: i64, due: &mut Schedule) {
        let is_due = |at: &mut i64, interval_ms: i64| {
            let due = *at <= now;
            if due {
                *at = now + interval_ms;
            }
            due
        };
        let is_online = || dir.check_online().is_ok();
        self.finish_rebuilds(dir);
        dir.remove_due(time::wall_clock_ms());
        if dir.take_space_request() {
            release_idle_space(&self.logs_in(dir), 0);
        }
        if is_online() {
            dir.measure_space();
        }
        if is_due(&mut due.high_watermarks, self.options.high_watermark_checkpoint_interval_ms) && is_online() {
            or_offline(dir, Chore::HighWatermarks, self.write_high_watermarks(dir));
        }
        let are_log_starts_due = is_due(&mut due.log_starts, self.options.log_start_checkpoint_interval_ms);
        if is_online() && (dir.has_new_log_start.swap(false, Ordering::AcqRel) || are_log_starts_due) {
            or_offline(dir, Chore::LogStarts, self.write_log_starts(dir));
        }
        if is_due(&mut due.retention, self.options.retention_check_interval_ms) {
            self.apply_retention(dir, time::wall_clock_ms());
        }
        if is_due(&mut due.verification, VERIFIED_MS) {
            self.expire_verification(dir);
        }
        if is_due(&mut due.idle, IDLE_INTERVAL_MS) {
            self.close_idle_files(dir);
            release_idle_space(&self.logs_in(dir), IDLE_INTERVAL_MS);
        }
    }

    pub(super) fn expire_verification(&self, dir: &Arc<LogDir>) {
        let logs = self.logs_where(dir, &|log| !log.is_future());
        logs.iter().flat_map(|log| log.all_segments()).for_each(|segment| segment.expire_verification());
    }

    pub(super) fn close_idle_files(&self, dir: &Arc<LogDir>) {
        self.logs_in(dir).iter().for_each(|log| log.close_idle_files());
    }

    /// Applies the retention settings of every log.
    pub fn delete_old_segments(&self, now_ms: i64) {
        self.dirs.iter().for_each(|dir| self.apply_retention(dir, now_ms));
    }

    fn apply_retention(&self, dir: &Arc<LogDir>, now_ms: i64) {
        let expiration_ms = self.producer_id_expiration_ms.load(Ordering::Relaxed);
        let mut expired = Vec::new();
        // Skip moving logs: Kafka pauses both compaction and retention for them.
        for log in self.logs_in(dir).into_iter().filter(|log| !log.is_moving()) {
            log.expire_producers(now_ms, expiration_ms);
            match log.expired_start(now_ms) {
                Ok(start) => expired.extend(start.map(|start| (log, start))),
                Err(error) => log_failure(&log, "retention", &error),
            }
        }
        self.checkpoint_log_starts(&expired);
        for (log, _) in expired.into_iter().filter(|(log, _)| !log.is_moving()) {
            if let Err(error) = log.delete_old_segments(now_ms) {
                log_failure(&log, "retention", &error);
            }
        }
    }

    /// Checkpoints new log start offsets of many logs in one write for each log directory. Call this before changing
    /// the logs one by one, which would write the checkpoint for each. On a full disk each log decides for itself.
    pub fn checkpoint_log_starts(&self, starts: &[(Arc<Log>, i64)]) {
        for dir in self.online() {
            let in_dir = starts.iter().filter(|(log, _)| Arc::ptr_eq(log.dir(), dir) && !log.is_deleted());
            let offsets: Offsets = in_dir.map(|(log, start)| (key_of(log), *start)).collect();
            if !offsets.is_empty() {
                or_offline(dir, Chore::LogStarts, dir.log_starts.raise_all(&offsets));
            }
        }
    }

    pub(super) fn write_recovery_points(&self, dir: &Arc<LogDir>) -> Result<(), StorageError> {
        let logs = self.logs_in(dir);
        // Keep the entry of the metadata log: the controller opens that log and checkpoints its recovery point.
        let stays = |key: &PartitionKey| &*key.0 == CLUSTER_METADATA || is_unopened(dir, &logs, key);
        write_offsets(&dir.recovery_points, &stays, &logs, Log::flushed_offset)
    }

    pub(super) fn write_log_starts(&self, dir: &Arc<LogDir>) -> Result<(), StorageError> {
        let logs = self.logs_in(dir);
        // The log start offset of a log with remote storage may be below its first segment.
        let moved = |log: &Log| Some(log.log_start_offset()).filter(|start| *start > log.first_segment_offset());
        dir.log_starts.replace_beside(
            |key| is_unopened(dir, &logs, key),
            || {
                offsets(
                    &logs,
                    |log| if log.may_start_before_segments() { Some(log.log_start_offset()) } else { moved(log) },
                )
            },
        )
    }

    pub(super) fn write_high_watermarks(&self, dir: &Arc<LogDir>) -> Result<(), StorageError> {
        let logs = self.logs_in(dir);
        let stays = |key: &PartitionKey| is_unopened(dir, &logs, key);
        write_offsets(&dir.high_watermarks, &stays, &logs, Log::high_watermark)?;
        // An idle directory has nothing to write, and must still go offline when its disk is gone.
        dir.check_reachable()
    }
}

/// Whether a partition is in the directory, and could not be opened. It needs its checkpoints when the cause is gone.
fn is_unopened(dir: &LogDir, logs: &[Arc<Log>], key: &PartitionKey) -> bool {
    let (topic, partition) = key;
    let is_open = || logs.iter().any(|log| log.partition() == *partition && log.topic() == topic);
    // Thousands of deleted partitions must not cost a search each.
    !is_missing(&dir.path().join(partition_dir(topic, *partition))) && !is_open()
}

/// Checkpoints an offset of each log. Usually the logs are the same as the last time, and few have changed.
fn write_offsets(
    file: &CheckpointFile,
    stays: &dyn Fn(&PartitionKey) -> bool,
    logs: &[Arc<Log>],
    offset: fn(&Log) -> i64,
) -> Result<(), StorageError> {
    let entries = logs.iter().filter(|log| !log.is_deleted()).map(|log| (log.topic(), log.partition(), offset(log)));
    if file.update_in_place(stays, entries)? {
        return Ok(());
    }
    file.replace_beside(stays, || offsets(logs, |log| Some(offset(log))))
}

fn offsets(logs: &[Arc<Log>], offset: impl Fn(&Log) -> Option<i64>) -> Offsets {
    // A new log of the same name may have reset the entry of a deleted one.
    logs.iter()
        .filter(|log| !log.is_deleted())
        .filter_map(|log| Some(((Arc::clone(log.topic()), log.partition()), offset(log)?)))
        .collect()
}

/// Takes the directory offline if a task failed, unless the device is only full.
pub(super) fn or_offline(dir: &LogDir, chore: Chore, done: Result<(), StorageError>) {
    let path = dir.path().display();
    match done {
        Ok(()) if dir.disk_full.ends(chore) => {
            tracing::info!(event = "checkpoints_resumed", dir = %path, "checkpoints resumed: disk space or file descriptors are available again");
        }
        Ok(()) => {}
        Err(error) if error.may_pass() => {
            if dir.disk_full.begins(chore) {
                tracing::warn!(event = "checkpoints_paused", dir = %path, %error,
                    "checkpoints paused for lack of disk space or file descriptors; a crash now means a longer recovery");
            }
        }
        Err(error) => dir.set_offline(&error.to_string()),
    }
}

/// Logs a failure, unless the log was deleted meanwhile or its directory is already offline.
pub(super) fn log_failure(log: &Log, what: &str, error: &StorageError) {
    if !matches!(error, StorageError::Deleted { .. } | StorageError::Offline { .. }) {
        tracing::error!(topic = %log.topic(), partition = log.partition(), %error, "{what} failed");
    }
}

/// Releases the preallocated space of logs that were not written to for `idle_ms`.
fn release_idle_space(logs: &[Arc<Log>], idle_ms: i64) {
    for log in logs {
        if let Err(error) = log.release_idle_space(idle_ms) {
            log_failure(log, "releasing reserved disk space", &error);
        }
    }
}
