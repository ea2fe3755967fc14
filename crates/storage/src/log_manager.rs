//! All logs of a broker, over its log directories. Kafka class: `LogManager`.
//!
//! ```text
//!  <log dir>/.lock  meta.properties  .kafka_cleanshutdown        locked, read, removed at startup
//!            .ottla-inventory                                    sizes and offsets of all logs at the last clean shutdown
//!            *-offset-checkpoint                                 read at startup, written in the background
//!            <topic>-<partition>/                                one Log each
//!            <topic>-<partition>.<hex>-future/                   the future log of a partition that moves here, a Log too
//!            <topic>-<partition>.<hex>-delete/                   deleted log, removed after `file.delete.delay.ms`
//!            <topic>-<partition>.<hex>-stray/                    log that is unknown to the metadata, or was set aside
//!            __cluster_metadata-0                                skipped: the controller opens its log itself
//! ```

mod create;
mod duplicate_logs;
mod failure;
mod flusher;
mod found_log;
mod intact_copies;
mod key_indexer;
mod letter_case;
mod maintenance;
mod moves;
mod old_log;
mod open;
mod rebuild;
mod reconfigure;
mod remove;
mod scrub;
mod stop;
mod strays;
#[cfg(debug_assertions)]
mod test_hooks;
mod timestamp_scan;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicI64;
use std::sync::{Arc, Weak};

use ottla_env::fs;
use ottla_env::sync::{Mutex, RwLock};
use ottla_env::task::{StopSignal, Thread};
use ottla_protocol::Uuid;

use crate::checkpoint::PartitionKey;
use crate::cleaner::{CleanReport, Cleaner, CleanerConfig, CleanerStats, CleanerThreads};
use crate::config::LogConfig;
use crate::error::OpenError;
use crate::log::Log;
use crate::log_dir::{FLUSH_BEHIND_BYTES, LogDir};
use crate::registration_file;
use crate::slow_disk::Adaptable;
use moves::Preferred;

pub use create::{Placement, WantedLog};
pub use found_log::FoundLog;
pub use moves::Promotion;

/// Directory of the metadata log, which the controller opens.
const CLUSTER_METADATA: &str = "__cluster_metadata";

/// Returns the log configuration of a topic by its name.
pub type ConfigOf = Box<dyn Fn(&str) -> Arc<LogConfig> + Send + Sync>;

/// Returns the assignment of a partition; None while the metadata does not know the topic.
pub type AssignmentOf = Box<dyn Fn(&str, i32) -> Option<ReplicaAssignment> + Send + Sync>;

/// Metadata of a partition's local replica when the log directories are opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaAssignment {
    /// Id of the topic that has the name now.
    pub topic_id: Uuid,
    /// Id of the log directory that the metadata assigns to the replica, or a reserved id if it assigns none.
    pub directory: Uuid,
}

/// Settings and callbacks of the log manager.
pub struct LogManagerOptions {
    /// `log.dirs`, formatted. Directories in `opened` may be left out.
    pub dirs: Vec<PathBuf>,
    /// Log directories that the controller has opened already.
    pub opened: Vec<Arc<LogDir>>,
    /// Returns the log configuration of each topic found on disk.
    pub config_of: ConfigOf,
    /// Returns the assignment of a partition that has two logs, to choose between them.
    pub assignment_of: AssignmentOf,
    /// `log.retention.check.interval.ms`
    pub retention_check_interval_ms: i64,
    /// `log.flush.offset.checkpoint.interval.ms`. Each checkpoint also flushes the logs, so that recovery has little to
    /// read.
    pub flush_checkpoint_interval_ms: i64,
    /// Unflushed bytes of a log directory above which the flusher syncs and checkpoints recovery points. Recovery after
    /// a crash reads about this many bytes.
    pub flush_behind_bytes: u64,
    /// `log.flush.start.offset.checkpoint.interval.ms`
    pub log_start_checkpoint_interval_ms: i64,
    /// `replica.high.watermark.checkpoint.interval.ms`
    pub high_watermark_checkpoint_interval_ms: i64,
    /// `producer.id.expiration.ms`
    pub producer_id_expiration_ms: i64,
    /// `num.recovery.threads.per.data.dir`: threads for each directory, at startup and at shutdown.
    pub recovery_threads: usize,
    /// `log.cleaner.*`
    pub cleaner: CleanerConfig,
}

impl Default for LogManagerOptions {
    fn default() -> Self {
        let config = Arc::new(LogConfig::default());
        Self {
            dirs: Vec::new(),
            opened: Vec::new(),
            config_of: Box::new(move |_| Arc::clone(&config)),
            assignment_of: Box::new(|_, _| None),
            retention_check_interval_ms: 300_000,
            flush_checkpoint_interval_ms: 60_000,
            flush_behind_bytes: FLUSH_BEHIND_BYTES,
            log_start_checkpoint_interval_ms: 60_000,
            high_watermark_checkpoint_interval_ms: 5_000,
            producer_id_expiration_ms: crate::producer_state::DEFAULT_EXPIRATION_MS,
            recovery_threads: 2,
            cleaner: CleanerConfig::default(),
        }
    }
}

impl std::fmt::Debug for LogManagerOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogManagerOptions").field("dirs", &self.dirs).finish_non_exhaustive()
    }
}

/// Status of a log directory, for administrators.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DirStatus {
    /// Path of the directory.
    pub path: PathBuf,
    /// `directory.id` in meta.properties.
    pub directory_id: Uuid,
    /// Whether the directory accepts no new logs.
    pub is_cordoned: bool,
    /// Why the directory is offline; None if it is online.
    pub error: Option<String>,
    /// Size of its file system in bytes; -1 if unknown.
    pub total_bytes: i64,
    /// Free bytes of its file system; -1 if unknown.
    pub usable_bytes: i64,
}

type Logs = BTreeMap<Arc<str>, BTreeMap<i32, Arc<Log>>>;

/// Opens, creates, moves, deletes and maintains the logs of a broker.
#[derive(Debug)]
pub struct LogManager {
    /// For the threads of a shutdown.
    shared: Weak<LogManager>,
    dirs: Vec<Arc<LogDir>>,
    options: LogManagerOptions,
    logs: RwLock<Logs>,
    /// Future logs: copies of logs that move to another directory.
    futures: RwLock<Logs>,
    /// Log directories that AlterReplicaLogDirs chose for partitions that do not exist here yet.
    preferred: Mutex<Preferred>,
    /// Replaced logs that are kept until their new copies have caught up.
    old_logs: Mutex<BTreeMap<PartitionKey, Arc<old_log::OldLog>>>,
    /// Partitions whose records were missing or unidentified at startup, until logs are requested.
    missing: Mutex<BTreeSet<PartitionKey>>,
    /// The requested ones among them, until they get a new log. On a full disk that takes several attempts.
    lost: Mutex<BTreeSet<(ottla_protocol::Uuid, i32)>>,
    /// The failed directory with the only log of a partition, by topic ID and partition. Around the end of a move, the
    /// metadata can assign the other directory, in which no empty log must be created.
    offline_logs: Mutex<BTreeMap<(Uuid, i32), Arc<LogDir>>>,
    /// Serializes creation, deletion and moves of logs.
    changing: Mutex<()>,
    previous_broker_epoch: Option<i64>,
    cleaner: Cleaner,
    /// Threads of the log cleaner; None before the start and after the stop.
    cleaner_threads: Mutex<Option<CleanerThreads>>,
    /// Current value of `producer.id.expiration.ms`.
    producer_id_expiration_ms: AtomicI64,
    adaptable: Mutex<Adaptable>,
    scrubbing: scrub::Scrubbing,
    stop: StopSignal,
    threads: Mutex<Vec<Thread>>,
}

impl LogManager {
    /// Locks the log directories and opens every log in them. Recovers logs after an unclean shutdown, and blocks for
    /// as long as that takes.
    ///
    /// # Errors
    /// When a directory is in use, not formatted or a copy of another one, or when no directory is usable. A log that
    /// cannot be opened is skipped with an error in the log.
    pub fn open(options: LogManagerOptions) -> Result<Arc<Self>, OpenError> {
        open::open(options)
    }

    /// Returns the log of a partition.
    #[must_use]
    pub fn get(&self, topic: &str, partition: i32) -> Option<Arc<Log>> {
        self.logs.read().get(topic)?.get(&partition).cloned()
    }

    /// Returns all current logs.
    #[must_use]
    pub fn logs(&self) -> Vec<Arc<Log>> {
        self.logs.read().values().flat_map(BTreeMap::values).cloned().collect()
    }

    fn insert(&self, log: &Arc<Log>) {
        self.logs.write().entry(Arc::clone(log.topic())).or_default().insert(log.partition(), Arc::clone(log));
    }

    fn forget(&self, topic: &str, partition: i32) {
        if let Some(log) = take(&mut self.logs.write(), topic, partition) {
            log.dir().count_log(-1);
        }
    }

    /// Returns all log directories.
    #[must_use]
    pub fn log_dirs(&self) -> &[Arc<LogDir>] {
        &self.dirs
    }

    /// Lets segment files use this many file descriptors in addition to their own part.
    #[doc(hidden)]
    pub fn set_borrowed_descriptors(&self, borrowed: u64) {
        let max = crate::open_files::affordable(self.log_dirs().len(), borrowed);
        self.log_dirs().iter().for_each(|dir| dir.set_open_files_max(max));
    }

    /// Sets which options a slow disk may relax; initially none. Call this before [`Self::start`].
    #[doc(hidden)]
    pub fn set_adaptable(&self, adaptable: Adaptable) {
        *self.adaptable.lock() = adaptable;
    }

    /// Syncs and closes the segment files beyond the limit.
    #[doc(hidden)]
    pub fn close_excess_files(&self) {
        self.log_dirs().iter().for_each(|dir| dir.open_files.close_excess());
    }

    /// Returns the log directory at `path`.
    #[must_use]
    pub fn log_dir(&self, path: &Path) -> Option<&Arc<LogDir>> {
        // Clients know a relative entry of `log.dirs` by its absolute path.
        self.dirs.iter().find(|dir| dir.path() == path || std::path::absolute(dir.path()).is_ok_and(|own| own == path))
    }

    /// Compacts the dirtiest log that needs it, and blocks until that is done. The cleaner threads call this too.
    /// Compaction lags and delete horizons count from `now_ms`.
    pub fn clean_once(&self, now_ms: i64) -> CleanReport {
        self.clean_until(now_ms, &self.stop)
    }

    pub(crate) fn clean_until(&self, now_ms: i64, stop: &StopSignal) -> CleanReport {
        self.cleaner.clean_once(&self.logs(), now_ms, stop)
    }

    /// Returns the statistics of the log cleaner since the start.
    #[must_use]
    pub fn cleaner_stats(&self) -> CleanerStats {
        self.cleaner.stats(&self.logs())
    }

    pub(crate) fn cleaner(&self) -> &Cleaner {
        &self.cleaner
    }

    /// Returns the status of each log directory.
    #[must_use]
    pub fn dirs(&self) -> Vec<DirStatus> {
        let status = |dir: &Arc<LogDir>| {
            let space = fs::space(dir.path()).ok();
            let bytes = |n: Option<u64>| n.and_then(|n| i64::try_from(n).ok()).unwrap_or(-1);
            DirStatus {
                path: dir.path().to_owned(),
                directory_id: dir.directory_id(),
                is_cordoned: dir.is_cordoned(),
                error: dir.offline_reason().map(|reason| reason.to_string()),
                total_bytes: bytes(space.map(|s| s.total)),
                usable_bytes: bytes(space.map(|s| s.available)),
            }
        };
        self.dirs.iter().map(status).collect()
    }

    /// Broker epoch of the last process if nothing that it wrote is lost, for the next registration: it was shut down
    /// cleanly, or the machine has not rebooted since. None if that is not certain of every directory, or if their
    /// epochs differ; -1 if the clean shutdown files have no epoch.
    #[must_use]
    pub fn previous_broker_epoch(&self) -> Option<i64> {
        self.previous_broker_epoch
    }

    /// Records the registration of this process, for the next one ([`Self::previous_broker_epoch`]). Takes a directory
    /// offline whose device fails.
    pub fn record_registration(&self, broker_epoch: i64) {
        for dir in self.dirs.iter().filter(|dir| dir.check_online().is_ok()) {
            if let Err(error) = registration_file::write(dir.path(), broker_epoch) {
                tracing::warn!(dir = %dir.path().display(), %error, "cannot record the broker epoch");
                if !error.may_pass() {
                    dir.set_offline(&error.to_string());
                }
            }
        }
    }

    /// Removes the record of the registration from all directories, because one of them has failed: the next process
    /// must not claim that nothing is lost.
    pub fn forget_registration(&self) {
        self.dirs.iter().for_each(|dir| registration_file::remove(dir.path()));
    }

    /// Returns the current and future logs of a directory.
    fn logs_in(&self, dir: &Arc<LogDir>) -> Vec<Arc<Log>> {
        self.logs_where(dir, &|_| true)
    }

    /// As [`Self::logs_in`], for those that match. `matches` runs under the lock of the map, and must not block.
    fn logs_where(&self, dir: &Arc<LogDir>, matches: &dyn Fn(&Log) -> bool) -> Vec<Arc<Log>> {
        let (logs, futures) = (self.logs.read(), self.futures.read());
        let all = logs.values().chain(futures.values()).flat_map(BTreeMap::values);
        let is_only_dir = self.dirs.iter().all(|own| Arc::ptr_eq(own, dir));
        all.filter(|log| matches(log) && (is_only_dir || Arc::ptr_eq(log.dir(), dir))).cloned().collect()
    }
}

/// Removes a log from the map and returns it.
fn take(logs: &mut Logs, topic: &str, partition: i32) -> Option<Arc<Log>> {
    let partitions = logs.get_mut(topic)?;
    let log = partitions.remove(&partition);
    if partitions.is_empty() {
        logs.remove(topic);
    }
    log
}
