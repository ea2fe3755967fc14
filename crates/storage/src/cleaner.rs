//! Log compaction: keeps the last record of each key. Kafka classes: `LogCleaner`, `Cleaner`, `LogCleanerManager`.
//!
//! ```text
//!   policy (which log, which part) ──> pass ──┬── offset_map: last offset of each key of the dirty part      first read
//!      ▲ facts                                ├── groups: which segments to merge
//!   worker (threads, throttle)                ├── filter, transactions: which records to keep            second read
//!                                             ├── rewrite, output: writes .cleaned segments              one write
//!                                             └── log/replace.rs: swaps them for the old segments
//! ```
//! Policy, groups, filter and transactions are pure decisions, tested without files. Only the pass does I/O. Offsets
//! and the order of records never change. A batch that keeps all its records is copied byte by byte.
//! `docs/develop/design/compaction.md` describes the guarantees.
//!
//! Compaction holds no lock while it reads or writes files. Its memory stays within the configured bounds, however many
//! keys, records or segments there are.

mod facts;
mod filter;
mod groups;
mod map_build;
mod offset_map;
mod output;
mod pass;
mod policy;
mod records;
mod report;
mod rewrite;
mod source_reader;
mod transactions;
mod worker;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_env::backoff::doubled_ms;
use ottla_env::task::StopSignal;
use ottla_env::throttle::RateLimit;
use ottla_env::time;
use parking_lot::{Mutex, RwLock};

use crate::checkpoint::PartitionKey;
use crate::error::StorageError;
use crate::log::Log;
use offset_map::Slots;
use pass::Pass;
use report::Totals;

pub(crate) use source_reader::SourceReader;
pub(crate) use worker::CleanerThreads;

pub use report::{CleanReport, Cleaned, CleanerStats};

/// Settings of the log cleaner: `log.cleaner.*`.
#[derive(Debug, Clone, PartialEq)]
pub struct CleanerConfig {
    /// `log.cleaner.enable`
    pub enable: bool,
    /// `log.cleaner.threads`
    pub threads: usize,
    /// `log.cleaner.backoff.ms`: pause of a thread that found no log to compact
    pub backoff_ms: i64,
    /// `log.cleaner.dedupe.buffer.size`: memory of the offset maps of all threads
    pub dedupe_buffer_bytes: u64,
    /// `log.cleaner.io.buffer.load.factor`: largest share of used slots in an offset map
    pub load_factor: f64,
    /// `log.cleaner.io.buffer.size`: read and write buffers of all threads, in bytes
    pub io_buffer_bytes: usize,
    /// `log.cleaner.io.max.bytes.per.second`: bytes that all threads may read and write a second
    pub io_max_bytes_per_second: f64,
}

impl Default for CleanerConfig {
    fn default() -> Self {
        Self {
            enable: true,
            threads: 1,
            backoff_ms: 15_000,
            dedupe_buffer_bytes: 128 << 20,
            load_factor: 0.9,
            io_buffer_bytes: 512 << 10,
            io_max_bytes_per_second: f64::MAX,
        }
    }
}

/// Why a compaction ended early.
#[derive(Debug)]
enum CleanError {
    /// The process stops, or the log was truncated, deleted or reconfigured. This is no error.
    Interrupted,
    /// A file cannot be used, or is damaged.
    Storage(StorageError),
}

impl From<StorageError> for CleanError {
    fn from(error: StorageError) -> Self {
        Self::Storage(error)
    }
}

fn key_of(log: &Log) -> PartitionKey {
    (Arc::clone(log.topic()), log.partition())
}

/// Chooses and compacts logs, for all cleaner threads.
#[derive(Debug)]
pub(crate) struct Cleaner {
    config: RwLock<Arc<CleanerConfig>>,
    throttle: RateLimit,
    totals: Totals,
    /// Serializes the choice of a log, so that two threads do not take the same one.
    choosing: Mutex<()>,
    /// Memory of finished offset maps, reused by the next passes. An allocator keeps freed memory resident for a while,
    /// so a thread would otherwise hold twice `log.cleaner.dedupe.buffer.size`.
    spare: Mutex<Vec<Slots>>,
    /// Logs whose compaction lacked disk space or descriptors.
    paused: Mutex<BTreeMap<PartitionKey, Pause>>,
}

/// First and longest pause before such a log is compacted again.
const PAUSE_MS: (i64, i64) = (15_000, 600_000);

/// When a log may be compacted again, by the monotonic clock, and after which pause.
#[derive(Debug, Clone, Copy)]
struct Pause {
    until_ms: i64,
    pause_ms: i64,
}

impl Cleaner {
    pub(crate) fn new(config: CleanerConfig) -> Self {
        let throttle = RateLimit::new(config.io_max_bytes_per_second);
        Self {
            config: RwLock::new(Arc::new(config)),
            throttle,
            totals: Totals::default(),
            choosing: Mutex::new(()),
            spare: Mutex::default(),
            paused: Mutex::default(),
        }
    }

    pub(crate) fn config(&self) -> Arc<CleanerConfig> {
        Arc::clone(&self.config.read())
    }

    /// Applies new settings to later passes, and a new I/O rate to running ones at once.
    pub(crate) fn set_config(&self, config: CleanerConfig) {
        self.throttle.set_rate(config.io_max_bytes_per_second);
        // Drop spare maps: they may exceed the new memory bound.
        self.spare.lock().clear();
        *self.config.write() = Arc::new(config);
    }

    /// Compacts the dirtiest of these logs that needs it. Blocks until that is done.
    pub(crate) fn clean_once(&self, logs: &[Arc<Log>], now_ms: i64, stop: &StopSignal) -> CleanReport {
        let began = time::monotonic_ms();
        let is_paused =
            |log: &Arc<Log>| self.paused.lock().get(&key_of(log)).is_some_and(|pause| began < pause.until_ms);
        // One log without space must not keep the others from their turn.
        let logs: Vec<Arc<Log>> = logs.iter().filter(|log| !is_paused(log)).cloned().collect();
        let chosen = {
            let _one_at_a_time = self.choosing.lock();
            facts::choose(&logs, now_ms, |log, error| self.exclude(log, error))
        };
        let Some(chosen) = chosen else {
            self.spare.lock().clear();
            return CleanReport::default();
        };
        let log = chosen.log;
        let result = Pass::new(self, &chosen, stop, now_ms).and_then(Pass::run);
        let interrupted = || stop.is_stopped() || !log.may_clean(chosen.ticket);
        match result {
            Ok(cleaned) => {
                self.paused.lock().remove(&key_of(log));
                let cleaned = Cleaned { took_ms: time::monotonic_ms() - began, ..cleaned };
                self.totals.add(&cleaned);
                report::log_result(&cleaned);
                CleanReport { cleaned: Some(cleaned) }
            }
            Err(CleanError::Interrupted) => CleanReport::default(),
            // A file that was truncated or renamed during the pass looks damaged.
            Err(CleanError::Storage(_)) if interrupted() => CleanReport::default(),
            Err(CleanError::Storage(error)) => {
                self.exclude(log, &error);
                CleanReport::default()
            }
        }
    }

    /// Excludes a log from compaction until a repair or the next start, with one error in the log. A disk failure takes
    /// the log directory offline. A full disk or an unreadable segment only delays compaction.
    fn exclude(&self, log: &Log, error: &StorageError) {
        let (topic, partition) = (log.topic(), log.partition());
        match error {
            StorageError::Offline { .. } | StorageError::Deleted { .. } => {}
            error if error.is_missing_file() => {
                self.pause(log);
                log.suspect_files_after(error);
            }
            error if error.may_pass() => {
                self.pause(log);
                tracing::warn!(%topic, partition, %error, "compaction paused for lack of disk space or file descriptors");
            }
            error if log.record_failed_read(error) => self.pause(log),
            StorageError::Io(io) => log.dir().set_offline(&io.to_string()),
            error => {
                log.set_uncleanable(true);
                tracing::error!(%topic, partition, %error,
                    "could not compact a log; it stays uncompacted until it is repaired or the broker restarts");
                log.find_damage();
            }
        }
    }

    /// Leaves a log alone for a while, each time for twice as long.
    fn pause(&self, log: &Log) {
        let now_ms = time::monotonic_ms();
        let mut paused = self.paused.lock();
        // Logs that were deleted meanwhile.
        paused.retain(|_, pause| now_ms < pause.until_ms + PAUSE_MS.1);
        let pause_ms = paused.get(&key_of(log)).map_or(PAUSE_MS.0, |pause| doubled_ms(pause.pause_ms, 1, PAUSE_MS.1));
        paused.insert(key_of(log), Pause { until_ms: now_ms + pause_ms, pause_ms });
    }

    /// Returns the totals since the start, and how many of these logs are excluded from compaction.
    pub(crate) fn stats(&self, logs: &[Arc<Log>]) -> CleanerStats {
        let aside = logs.iter().filter(|log| log.is_uncleanable());
        let (partitions, bytes) = aside.fold((0, 0), |(n, bytes), log| (n + 1, bytes + log.size_bytes()));
        self.totals.stats(partitions, bytes)
    }
}
