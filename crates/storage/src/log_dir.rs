//! A log directory, one entry of `log.dirs`: its lock, its id, whether it is online, its checkpoints, and its deleted
//! files until their removal.

mod space;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};

use ottla_env::fs::{self, FileLock};
use ottla_env::sync::Mutex;
use ottla_env::task::BlockingPool;
use ottla_env::time::{self, ClockLimit};
use ottla_metrics::{Counter, Histogram};
use ottla_protocol::Uuid;

use crate::checkpoint::{CLEANER, CheckpointFile, HIGH_WATERMARK, LOG_START, RECOVERY_POINT, TOMBSTONES};
use crate::disk_full::DiskFull;
use crate::disk_pool::DiskPool;
use crate::disk_space::{SpaceState, UNLIMITED};
use crate::error::{OpenError, StorageError};
use crate::meta_properties::{self, MetaProperties};
use crate::open_files::{OPEN_MIN, OpenFiles};
use crate::registration_file;

const LOCK_FILE: &str = ".lock";

/// Unsynced bytes per log directory beyond which the flusher syncs while appends continue.
pub(crate) const FLUSH_BEHIND_BYTES: u64 = 32 << 20;

/// Busy logs are checkpointed after this time, or after this multiple of `flush_behind_bytes` if that comes first.
const BUSY_CHECKPOINT_MS: i64 = 5_000;
const BUSY_CHECKPOINT_FLUSHES: u64 = 4;
/// Busy logs are also checkpointed after this many batches. Recovery takes about 0.4 µs for each, however small it is.
const BUSY_CHECKPOINT_BATCHES: u64 = 500_000;

/// Minimum time between two syncs of the whole file system. With the flusher's interval and its prefetching, the next
/// one begins within ten seconds.
const TOGETHER_MS: i64 = 9_500;
/// Pause before a removal that the system has refused is tried again.
const REMOVE_AGAIN_MS: i64 = 10_000;

/// A log directory that this process owns.
///
/// The first failed sync takes the directory offline for the rest of the process, and so does the first failed write
/// that could not be undone. After a failed fsync the content of the device is unknown, and a later success would
/// prove nothing.
#[derive(Debug)]
pub struct LogDir {
    path: PathBuf,
    directory_id: Uuid,
    offline: AtomicBool,
    fate: Mutex<Fate>,
    pending_removals: Mutex<Vec<PendingRemoval>>,
    pub(crate) recovery_points: CheckpointFile,
    pub(crate) log_starts: CheckpointFile,
    /// Requests an early checkpoint of `log_starts`. A follower cannot wait for one without delaying replication.
    pub(crate) has_new_log_start: AtomicBool,
    pub(crate) high_watermarks: CheckpointFile,
    pub(crate) cleaned: CheckpointFile,
    pub(crate) tombstones: CheckpointFile,
    /// Runs the reads that requests wait for.
    #[doc(hidden)]
    pub reads: DiskPool,
    /// Runs the syncs that requests wait for, and measures the writes that metadata changes wait for.
    #[doc(hidden)]
    pub writes: DiskPool,
    /// Runs the retention and the checkpoints of background tasks. They may take long, which is not a stall.
    #[doc(hidden)]
    pub maintenance: BlockingPool,
    /// Background work that waits for disk space.
    pub(crate) disk_full: DiskFull,
    /// A log in this directory found the disk full.
    space_wanted: AtomicBool,
    space: Mutex<SpaceState>,
    /// Bytes that may be appended before the free space is measured again. Unlimited until the first measurement.
    allowance: AtomicU64,
    /// The metadata log has released its reserved space for a moment. Appends of other logs must not take it.
    pub(crate) is_reserve_released: AtomicBool,
    /// A log in this directory asks for a flush.
    flush_wanted: AtomicBool,
    /// Bytes that were appended to the logs of this directory and not synced by their own flushes.
    unflushed_bytes: Counter,
    /// How many of them a sync of the whole file system has covered. The logs do not know of it.
    synced_together: AtomicU64,
    /// When the next such sync may happen, by the monotonic clock.
    together_due_ms: AtomicI64,
    /// Whether such a sync has failed. The next one does not report the same failure again.
    together_failed: AtomicBool,
    /// The flusher syncs when more unflushed bytes than this are not covered.
    flush_behind_bytes: AtomicU64,
    /// Bytes that were flushed since the last checkpoint of busy logs, and its time by the monotonic clock.
    flushed_bytes: AtomicU64,
    busy_checkpoint_ms: AtomicI64,
    pub(crate) batches_since_checkpoint: Counter,
    /// Number of damaged ranges found in the logs of this directory.
    damage_found: AtomicU64,
    /// How long flushes of single logs took, in microseconds.
    pub flush_times: Histogram,
    /// The open segment files of this directory.
    pub(crate) open_files: OpenFiles,
    /// Number of logs in this directory, by which new logs are distributed.
    log_count: AtomicUsize,
    /// Whether the directory is cordoned: it takes no new logs (KIP-1066).
    cordoned: AtomicBool,
    clock_limit: ClockLimit,
    /// Whether partition directories were created or renamed since the last sync of their names.
    names_dirty: Mutex<bool>,
    /// Held for the life of the process. Closing any descriptor of the file releases a process's fcntl locks, so there
    /// is only one `LogDir` per path. None if the directory could not be used at the start.
    lock: Option<FileLock>,
}

/// Why the directory is offline, and the tasks that wait for that.
#[derive(Debug, Default)]
struct Fate {
    reason: Option<Arc<str>>,
    waiting: Vec<Waker>,
}

/// A deleted file or directory, already renamed. It is removed later, because readers may still hold it.
#[derive(Debug)]
struct PendingRemoval {
    path: PathBuf,
    is_dir: bool,
    due_ms: i64,
}

impl LogDir {
    /// Opens a formatted directory, and locks it against other processes, including Kafka brokers.
    ///
    /// # Errors
    /// [`OpenError::NotFormatted`], [`OpenError::Locked`], or an invalid `meta.properties`.
    pub fn open(path: &Path) -> Result<Arc<Self>, OpenError> {
        let meta = MetaProperties::read(path)?.ok_or_else(|| OpenError::NotFormatted(path.to_owned()))?;
        let lock_path = path.join(LOCK_FILE);
        let lock =
            fs::lock(&lock_path).map_err(StorageError::from)?.ok_or_else(|| OpenError::Locked(path.to_owned()))?;
        Ok(Arc::new(Self::new(path, meta.directory_id.unwrap_or_default(), Some(lock))))
    }

    /// A directory that could not be used at the start. It is offline, and its id is unknown.
    pub(crate) fn unusable(path: &Path, reason: &str) -> Arc<Self> {
        let dir = Self::new(path, Uuid::ZERO, None);
        dir.set_offline(reason);
        Arc::new(dir)
    }

    /// Whether the directory was usable at the start, and is offline now.
    pub(crate) fn has_failed(&self) -> bool {
        self.lock.is_some() && self.check_online().is_err()
    }

    fn new(path: &Path, directory_id: Uuid, lock: Option<FileLock>) -> Self {
        Self {
            path: path.to_owned(),
            directory_id,
            offline: AtomicBool::new(false),
            fate: Mutex::default(),
            pending_removals: Mutex::new(Vec::new()),
            recovery_points: CheckpointFile::new(path.join(RECOVERY_POINT)),
            log_starts: CheckpointFile::new(path.join(LOG_START)),
            has_new_log_start: AtomicBool::new(false),
            high_watermarks: CheckpointFile::new(path.join(HIGH_WATERMARK)),
            cleaned: CheckpointFile::new(path.join(CLEANER)),
            tombstones: CheckpointFile::new(path.join(TOMBSTONES)),
            reads: DiskPool::default(),
            writes: DiskPool::for_syncs(),
            maintenance: BlockingPool::default(),
            disk_full: DiskFull::default(),
            space_wanted: AtomicBool::new(false),
            space: Mutex::default(),
            allowance: AtomicU64::new(UNLIMITED),
            is_reserve_released: AtomicBool::new(false),
            flush_wanted: AtomicBool::new(false),
            unflushed_bytes: Counter::default(),
            synced_together: AtomicU64::new(0),
            together_due_ms: AtomicI64::new(0),
            together_failed: AtomicBool::new(false),
            flush_behind_bytes: AtomicU64::new(FLUSH_BEHIND_BYTES),
            flushed_bytes: AtomicU64::new(0),
            busy_checkpoint_ms: AtomicI64::new(time::monotonic_ms()),
            batches_since_checkpoint: Counter::default(),
            damage_found: AtomicU64::new(0),
            flush_times: Histogram::default(),
            open_files: OpenFiles::new(OPEN_MIN),
            log_count: AtomicUsize::new(0),
            cordoned: AtomicBool::new(false),
            clock_limit: ClockLimit::default(),
            names_dirty: Mutex::new(false),
            lock,
        }
    }

    /// Path of the directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The directory id from `meta.properties`; zero if it has none.
    #[must_use]
    pub fn directory_id(&self) -> Uuid {
        self.directory_id
    }

    /// Why the directory is offline; None while it is online.
    #[must_use]
    pub fn offline_reason(&self) -> Option<Arc<str>> {
        self.fate.lock().reason.clone()
    }

    /// Ready with the reason once the directory is offline. Wakes the task when that happens.
    pub fn poll_offline(&self, cx: &mut Context<'_>) -> Poll<Arc<str>> {
        let mut fate = self.fate.lock();
        if let Some(reason) = &fate.reason {
            return Poll::Ready(Arc::clone(reason));
        }
        if !fate.waiting.iter().any(|waker| waker.will_wake(cx.waker())) {
            fate.waiting.push(cx.waker().clone());
        }
        Poll::Pending
    }

    /// Fails if the directory is offline.
    ///
    /// # Errors
    /// [`StorageError::Offline`].
    pub fn check_online(&self) -> Result<(), StorageError> {
        if !self.offline.load(Ordering::Acquire) {
            return Ok(());
        }
        let reason = self.offline_reason().unwrap_or_else(|| Arc::from("unknown"));
        Err(StorageError::Offline { dir: self.path.clone(), reason })
    }

    /// Fails if the directory is gone: its disk was unmounted, or somebody renamed it.
    pub(crate) fn check_reachable(&self) -> Result<(), StorageError> {
        fs::file_len(self.path.join(meta_properties::FILE_NAME))?;
        Ok(())
    }

    /// Takes the directory offline. The first reason is kept.
    pub fn set_offline(&self, reason: &str) {
        let mut fate = self.fate.lock();
        if fate.reason.is_none() {
            tracing::error!(event = "log_directory_offline", dir = %self.path.display(), reason,
                "log directory is offline; its partitions are unavailable");
            fate.reason = Some(Arc::from(reason));
        }
        self.offline.store(true, Ordering::Release);
        let waiting = std::mem::take(&mut fate.waiting);
        drop(fate);
        registration_file::remove(&self.path);
        waiting.into_iter().for_each(Waker::wake);
    }

    /// Sets the maximum number of open segment files. Until then it suits a single log.
    pub fn set_open_files_max(&self, max: usize) {
        self.open_files.set_max(max);
    }

    /// Whether the directory is cordoned: it takes no new logs (KIP-1066), and serves those it has.
    #[must_use]
    pub fn is_cordoned(&self) -> bool {
        self.cordoned.load(Ordering::Acquire)
    }

    /// Cordons or uncordons the directory.
    pub fn set_cordoned(&self, cordoned: bool) {
        self.cordoned.store(cordoned, Ordering::Release);
    }

    /// Sets the latest time that it can be now, according to other nodes. The limit advances with the monotonic clock.
    #[doc(hidden)]
    pub fn set_clock_limit(&self, latest_ms: Option<i64>) {
        self.clock_limit.set(latest_ms);
    }

    /// The time by which records expire: `now_ms`, unless it is beyond the [limit](Self::set_clock_limit).
    #[doc(hidden)]
    #[must_use]
    pub fn expiration_time(&self, now_ms: i64) -> i64 {
        self.clock_limit.apply(now_ms)
    }

    /// Reads the recovery point of a log from the checkpoint file; None if it has none. For a log without a
    /// [`crate::LogManager`], see [`crate::Log::checkpoint_recovery_point`].
    ///
    /// # Errors
    /// When a checkpoint file cannot be read. An invalid one counts as empty.
    pub fn checkpointed_recovery_point(&self, topic: &str, partition: i32) -> Result<Option<i64>, StorageError> {
        // Load all files: a later write of one must keep the entries of other logs.
        for notes in self.checkpoints() {
            notes.load()?;
        }
        Ok(self.recovery_points.get(topic, partition))
    }

    /// Path of the recovery point checkpoint.
    #[must_use]
    pub fn recovery_points_path(&self) -> PathBuf {
        self.path.join(RECOVERY_POINT)
    }

    /// Number of times that a checkpoint file was written since the start.
    #[must_use]
    pub fn checkpoint_writes(&self) -> u64 {
        self.checkpoints().iter().map(|checkpoint| checkpoint.writes()).sum()
    }

    /// The checkpoint files of this directory.
    pub(crate) fn checkpoints(&self) -> [&CheckpointFile; 5] {
        [&self.recovery_points, &self.log_starts, &self.high_watermarks, &self.cleaned, &self.tombstones]
    }

    /// Number of logs that the log manager has in this directory.
    pub(crate) fn log_count(&self) -> usize {
        self.log_count.load(Ordering::Relaxed)
    }

    /// Counts an added log (+1) or a removed one (-1).
    pub(crate) fn count_log(&self, change: isize) {
        self.log_count.fetch_add(change.cast_unsigned(), Ordering::Relaxed);
    }

    /// Records that a partition directory was created or renamed.
    pub(crate) fn mark_names_dirty(&self) {
        *self.names_dirty.lock() = true;
    }

    /// Makes the names of the partition directories durable. One sync covers all names since the last.
    #[cfg_attr(debug_assertions, track_caller)]
    pub(crate) fn sync_names(&self) -> Result<(), StorageError> {
        // Hold the lock during the sync, so that a concurrent caller waits for it.
        let mut dirty = self.names_dirty.lock();
        if *dirty {
            fs::sync_dir(&self.path)?;
            *dirty = false;
        }
        Ok(())
    }

    /// Renames a partition directory that no log has open, and returns its new path. The next [`Self::sync_names`]
    /// makes the name durable.
    pub(crate) fn rename(&self, from: &Path, name: &str) -> Result<PathBuf, StorageError> {
        let to = self.path.join(name);
        fs::rename(from, &to)?;
        self.mark_names_dirty();
        Ok(to)
    }

    /// Asks the flusher to check the logs in this directory.
    pub(crate) fn request_flush(&self) {
        // Unlike a store, a swap also passes on to the flusher what earlier callers have written.
        self.flush_wanted.swap(true, Ordering::AcqRel);
    }

    /// Whether a flush was requested since the last call.
    pub(crate) fn take_flush_request(&self) -> bool {
        self.flush_wanted.swap(false, Ordering::AcqRel)
    }

    /// Sets the number of unflushed bytes at which the flusher syncs.
    pub(crate) fn set_flush_behind_bytes(&self, bytes: u64) {
        self.flush_behind_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Counts appended bytes. The flusher checks their sum in each of its runs.
    pub(crate) fn add_unflushed(&self, bytes: u64) {
        self.unflushed_bytes.add(bytes);
    }

    /// Subtracts bytes that were synced or truncated.
    pub(crate) fn sub_unflushed(&self, bytes: u64) {
        self.unflushed_bytes.sub(bytes);
        self.flushed_bytes.fetch_add(bytes, Ordering::Relaxed);
        // These bytes may not be among the covered ones. Then the flusher only runs earlier than necessary.
        let rest = |together: u64| Some(together.saturating_sub(bytes));
        let _always = self.synced_together.try_update(Ordering::Relaxed, Ordering::Relaxed, rest);
    }

    /// Unflushed bytes of the logs in this directory, and whether they are too many.
    pub(crate) fn unflushed(&self) -> (u64, bool) {
        let bytes = self.unflushed_bytes.get();
        (bytes, self.are_too_many(bytes))
    }

    fn are_too_many(&self, unflushed: u64) -> bool {
        let behind = self.flush_behind_bytes.load(Ordering::Relaxed);
        unflushed >= self.synced_together.load(Ordering::Relaxed) + behind
    }

    /// Whether the flusher should checkpoint the busy logs now. If so, the next interval begins.
    pub(crate) fn take_busy_checkpoint(&self, now_ms: i64) -> bool {
        let limit = self.flush_behind_bytes.load(Ordering::Relaxed);
        let is_old = now_ms - self.busy_checkpoint_ms.load(Ordering::Relaxed) >= BUSY_CHECKPOINT_MS;
        let needed = if is_old { limit / 2 } else { limit.saturating_mul(BUSY_CHECKPOINT_FLUSHES) };
        let batches = self.batches_since_checkpoint.get();
        let is_needed = self.flushed_bytes.load(Ordering::Relaxed) >= needed || batches >= BUSY_CHECKPOINT_BATCHES;
        let is_due = is_needed && self.recovery_points.is_due(now_ms);
        if is_due {
            self.batches_since_checkpoint.sub(batches);
            self.flushed_bytes.store(0, Ordering::Relaxed);
            self.busy_checkpoint_ms.store(now_ms, Ordering::Relaxed);
        }
        is_due
    }

    /// Whether the last sync of the whole file system is long enough ago for another one.
    pub(crate) fn may_sync_file_system(&self, now_ms: i64) -> bool {
        now_ms >= self.together_due_ms.load(Ordering::Relaxed)
    }

    /// Syncs the whole file system: one wait for many logs. Their recovery points stay, so a start after a crash scans
    /// them anyway. Without support from the system, the logs wait for their checkpoints.
    ///
    /// # Errors
    /// When the sync failed. The caller must then flush each log, because the error may concern a file of another
    /// program: only a log's own sync tells whether this directory failed.
    pub(crate) fn sync_file_system(&self, now_ms: i64) -> Result<(), StorageError> {
        // Read the count before the sync: a log's own flush during the sync subtracts from it.
        let before = self.synced_together.swap(self.unflushed_bytes.get(), Ordering::Relaxed);
        let synced = self.sync_all_files();
        self.together_due_ms.store(now_ms + TOGETHER_MS, Ordering::Relaxed);
        let Err(error) = synced else { return Ok(()) };
        self.synced_together.store(before, Ordering::Relaxed);
        if error.kind() == std::io::ErrorKind::Unsupported || fs::is_refusal(&error) {
            return Ok(());
        }
        self.together_failed.store(true, Ordering::Release);
        tracing::warn!(event = "file_system_sync_failed", dir = %self.path.display(), %error,
            "could not sync the file system; flushing each log instead");
        Err(error.into())
    }

    /// Whether [`Self::sync_file_system`] has failed since the directory was opened.
    pub(crate) fn has_file_system_sync_failed(&self) -> bool {
        self.together_failed.load(Ordering::Acquire)
    }

    /// Syncs the file system through the lock file, which was opened before any write.
    pub(crate) fn sync_all_files(&self) -> std::io::Result<()> {
        self.lock.as_ref().ok_or(std::io::ErrorKind::Unsupported)?.sync_file_system()
    }

    /// Counts a damaged range.
    pub(crate) fn count_damage(&self) {
        self.damage_found.fetch_add(1, Ordering::Relaxed);
    }

    /// Number of damaged ranges found in this directory since the process started.
    #[must_use]
    pub fn damage_found(&self) -> u64 {
        self.damage_found.load(Ordering::Relaxed)
    }

    /// Schedules the removal of `path` for `due_ms` by the wall clock. A later change of the clock does not delay it.
    pub(crate) fn remove_later(&self, path: PathBuf, is_dir: bool, due_ms: i64) {
        let due_ms = time::monotonic_ms() + (due_ms - time::wall_clock_ms()).max(0);
        self.pending_removals.lock().push(PendingRemoval { path, is_dir, due_ms });
    }

    /// Removes files and directories that are due at `now_ms` by the wall clock.
    pub(crate) fn remove_due(&self, now_ms: i64) {
        let now_ms = time::monotonic_ms() + (now_ms - time::wall_clock_ms());
        let mut due = Vec::new();
        self.pending_removals.lock().retain_mut(|pending_removals| {
            let wait = pending_removals.due_ms > now_ms;
            if !wait {
                due.push((std::mem::take(&mut pending_removals.path), pending_removals.is_dir));
            }
            wait
        });
        for (path, is_dir) in due {
            let removed = if is_dir { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
            match removed {
                Err(error) if fs::is_refusal(&error) => {
                    let due_ms = now_ms + REMOVE_AGAIN_MS;
                    self.pending_removals.lock().push(PendingRemoval { path, is_dir, due_ms });
                }
                Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                    tracing::warn!(event = "file_removal_failed", path = %path.display(), %error,
                        "cannot remove a deleted file or directory; retrying at the next startup");
                }
                Ok(()) | Err(_) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Wake;

    use super::*;

    #[derive(Default)]
    struct Bell(AtomicUsize);

    impl Wake for Bell {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn many_small_batches_cause_one_checkpoint() {
        let dir = LogDir::new(Path::new("/nowhere"), Uuid::ZERO, None);
        for (batches, is_due) in [(BUSY_CHECKPOINT_BATCHES - 1, false), (1, true), (1, false)] {
            dir.batches_since_checkpoint.add(batches);
            assert_eq!(dir.take_busy_checkpoint(time::monotonic_ms()), is_due);
        }
    }

    #[test]
    fn whoever_waits_for_a_failure_is_woken_once_and_told_why() {
        let dir = LogDir::new(Path::new("/nowhere"), Uuid::ZERO, None);
        let bells = [Arc::<Bell>::default(), Arc::default()];
        for bell in [&bells[0], &bells[0], &bells[1]] {
            let waker = Waker::from(Arc::clone(bell));
            assert!(dir.poll_offline(&mut Context::from_waker(&waker)).is_pending());
        }
        dir.set_offline("first");
        dir.set_offline("second");
        assert_eq!(bells.map(|bell| bell.0.load(Ordering::Relaxed)), [1, 1]);
        assert_eq!(dir.poll_offline(&mut Context::from_waker(Waker::noop())), Poll::Ready(Arc::from("first")));
    }
}
