//! Limits the number of open segment files to what the process can afford.
//!
//! ```text
//!            hand ──> [ used ] [ - ] [ used ] [ - ] ...        second chance: the hand skips a file that was used since its
//!                       stays    └ closed, the next one        last turn, and closes the first one that was not
//!                                  takes its place
//! ```
//! The first use opens a file. Using an open file takes only its own lock; opening one also locks the list. A
//! [`LogFile`] outlives its descriptor, so a fetch response that waits to be sent holds no descriptor.

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use ottla_env::fs::{self, File};
use ottla_env::process;
use ottla_env::sync::Mutex;

use crate::error::StorageError;
use crate::file_names::{LOG, offset_file};
use crate::log_folder::{LogFolder, is_missing};

/// Minimum number of open files, whatever the limit: enough to append to one partition while another is read. A
/// directory with the metadata log alone has this many.
pub(crate) const OPEN_MIN: usize = 16;
/// Maximum number of open files; more gain nothing.
const OPEN_MAX: usize = 1 << 16;
/// Most unsynced files that the hand skips in search of a synced one. If all have unsynced bytes, each opening would
/// otherwise walk the whole list.
const SEARCH_MAX: usize = 256;
/// Most files that one opening closes, so that an append does not sync all files beyond a lowered limit.
const CLOSED_MAX: usize = 8;

/// Maximum number of open segment files per log directory. All directories together get 3/8 of the process's
/// descriptors, and the `borrowed` ones. `docs/develop/design/threads.md` has the other parts.
pub(crate) fn affordable(directories: usize, borrowed: u64) -> usize {
    share_of(process::descriptor_limit(), borrowed, directories)
}

fn share_of(descriptors: u64, borrowed: u64, directories: usize) -> usize {
    let all = usize::try_from(descriptors / 8 * 3 + borrowed).unwrap_or(OPEN_MAX).min(OPEN_MAX);
    // The metadata log may have a directory of its own.
    (all.saturating_sub(OPEN_MIN) / directories.max(1)).max(OPEN_MIN)
}

/// The open segment files of a log directory.
#[derive(Debug)]
pub(crate) struct OpenFiles {
    max: AtomicUsize,
    /// Every open file, and some that were closed or dropped since. Weak, because each file refers to the directory
    /// that holds this list.
    listed: Mutex<VecDeque<Weak<LogFile>>>,
    has_exceeded_limit: AtomicBool,
}

impl OpenFiles {
    pub(crate) fn new(max: usize) -> Self {
        Self { max: AtomicUsize::new(max), listed: Mutex::default(), has_exceeded_limit: AtomicBool::new(false) }
    }

    /// Changes the limit, from the next opening on.
    pub(crate) fn set_max(&self, max: usize) {
        self.max.store(max, Ordering::Relaxed);
    }

    /// Adds a file that was just opened, and closes others if there are too many.
    fn opened(&self, file: &Arc<LogFile>) {
        self.list(file);
        let victims = self.victims(&mut self.listed.lock(), CLOSED_MAX);
        if victims.iter().any(|victim| victim.is_unsynced()) && !self.has_exceeded_limit.swap(true, Ordering::Relaxed) {
            tracing::warn!(event = "segment_files_exceed_limit", dir = %file.folder.dir.path().display(),
                max_open = self.max.load(Ordering::Relaxed), descriptor_limit = process::descriptor_limit(),
                "too many segments are open, so appends wait while segments are synced and closed; raise the file descriptor limit");
        }
        self.close(&victims);
    }

    /// Closes the files beyond a limit that was lowered.
    pub(crate) fn close_excess(&self) {
        let victims = self.victims(&mut self.listed.lock(), usize::MAX);
        self.close(&victims);
    }

    /// The caller must not hold the list's lock: a file's own lock may be held while it is opened.
    fn close(&self, victims: &[Arc<LogFile>]) {
        victims.iter().filter(|victim| !victim.close()).for_each(|in_use| self.list(in_use));
    }

    /// Adds an open file to the list, unless it is there.
    fn list(&self, file: &Arc<LogFile>) {
        let mut listed = self.listed.lock();
        if !file.is_listed.swap(true, Ordering::AcqRel) {
            listed.push_back(Arc::downgrade(file));
        }
    }

    fn victims(&self, listed: &mut VecDeque<Weak<LogFile>>, most: usize) -> Vec<Arc<LogFile>> {
        let max = self.max.load(Ordering::Relaxed);
        let mut victims = Vec::new();
        // One round clears the marks of use, the next one searches a synced file, and the third takes any.
        let mut search = listed.len().min(SEARCH_MAX);
        let mut looks = listed.len() * 3;
        while listed.len() > max && looks > 0 && victims.len() < most {
            looks -= 1;
            let Some(oldest) = listed.pop_front() else { break };
            let Some(oldest) = oldest.upgrade() else { continue };
            let is_needed = oldest.used.swap(false, Ordering::Relaxed) || oldest.is_pinned.load(Ordering::Acquire);
            let is_spared = !is_needed && search > 0 && oldest.is_unsynced();
            search -= usize::from(is_spared);
            if is_needed || is_spared {
                listed.push_back(Arc::downgrade(&oldest));
            } else {
                oldest.is_listed.store(false, Ordering::Release);
                victims.push(oldest);
            }
        }
        victims
    }

    /// Closes every file that can be closed, because the system has no descriptor left.
    fn close_all(&self) {
        let listed = std::mem::take(&mut *self.listed.lock());
        for file in listed.iter().filter_map(Weak::upgrade) {
            file.is_listed.store(false, Ordering::Release);
            if !file.close() {
                self.list(&file);
            }
        }
    }
}

/// The `.log` file of a segment, open or closed. It follows renames of its partition's directory and its own, so that
/// readers can continue until the file is removed.
#[derive(Debug)]
pub struct LogFile {
    folder: Arc<LogFolder>,
    base_offset: i64,
    handle: Mutex<Handle>,
    /// Used since the hand's last turn.
    used: AtomicBool,
    is_listed: AtomicBool,
    /// The file stays open, because a reader needs it and its name will be removed.
    is_pinned: AtomicBool,
    /// The file has bytes that no sync has covered.
    is_unsynced: AtomicBool,
    /// A write is in progress. A sync that runs meanwhile may not cover its bytes.
    is_written: AtomicBool,
    /// Whether a sync has failed. Locked during a sync.
    sync_failed: Mutex<bool>,
    /// Whether this is output of the cleaner that has not replaced a segment yet.
    is_disposable: AtomicBool,
    /// The position at which the last reader that needed the disk will continue; `u64::MAX` if there is none.
    cold_position: AtomicU64,
    /// See [`Self::take_failed_read`].
    has_failed_read: AtomicBool,
}

#[derive(Debug, Default)]
struct Handle {
    file: Option<Arc<File>>,
    /// Suffix after Kafka's file name: `.cleaned`, `.swap` or `.deleted`; otherwise empty.
    suffix: String,
}

impl LogFile {
    pub(crate) fn new(folder: Arc<LogFolder>, base_offset: i64) -> Arc<Self> {
        Arc::new(Self {
            folder,
            base_offset,
            handle: Mutex::default(),
            used: AtomicBool::new(false),
            is_listed: AtomicBool::new(false),
            is_pinned: AtomicBool::new(false),
            is_unsynced: AtomicBool::new(false),
            is_written: AtomicBool::new(false),
            sync_failed: Mutex::new(false),
            is_disposable: AtomicBool::new(false),
            cold_position: AtomicU64::new(u64::MAX),
            has_failed_read: AtomicBool::new(false),
        })
    }

    /// The log directory of the file.
    #[doc(hidden)]
    #[must_use]
    pub fn dir(&self) -> &crate::LogDir {
        &self.folder.dir
    }

    /// Returns the file, and opens it if necessary. Callers drop it after use.
    ///
    /// # Errors
    /// Those of opening the file.
    pub fn open(self: &Arc<Self>) -> io::Result<Arc<File>> {
        self.used.store(true, Ordering::Relaxed);
        let mut handle = self.handle.lock();
        if let Some(file) = &handle.file {
            return Ok(Arc::clone(file));
        }
        let file = match self.open_by_name(&handle) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                // The system may have no descriptor left. Close the files of this directory and try again.
                drop(handle);
                self.folder.dir.open_files.close_all();
                handle = self.handle.lock();
                self.open_by_name(&handle)?
            }
            // The partition's directory was renamed in between.
            Err(_) => self.open_by_name(&handle).inspect_err(|_| self.folder.request_check())?,
            Ok(file) => file,
        };
        let file = Arc::new(file);
        handle.file = Some(Arc::clone(&file));
        drop(handle);
        self.folder.dir.open_files.opened(self);
        Ok(file)
    }

    /// Whether [`Self::open`] would find the file open.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.handle.lock().file.is_some()
    }

    /// Whether a read at `position` continues one that needed the disk. Probes of the page cache are unreliable then,
    /// because read-ahead has loaded only a part of the range.
    #[doc(hidden)]
    #[must_use]
    pub fn continues_cold_read(&self, position: u64) -> bool {
        self.cold_position.load(Ordering::Relaxed) == position
    }

    /// Waits until a range is in the page cache. Starts to load the next range, unless the file ends within it.
    ///
    /// # Errors
    /// Those of opening and reading the file.
    #[doc(hidden)]
    pub fn load(self: &Arc<Self>, position: u64, len: u64) -> io::Result<()> {
        let (file, end) = (self.open()?, position + len);
        file.load(position, len).inspect_err(|_| self.report_failed_read())?;
        let is_behind = end + len <= file.len()?;
        self.cold_position.store(if is_behind { end } else { u64::MAX }, Ordering::Relaxed);
        if is_behind {
            file.will_need(end, len);
        }
        Ok(())
    }

    /// Makes the next read of the segment verify its batches, which finds and records an unreadable range.
    #[doc(hidden)]
    pub fn report_failed_read(&self) {
        self.has_failed_read.store(true, Ordering::Relaxed);
    }

    /// Whether a failed read was reported since the last call.
    #[inline]
    pub(crate) fn take_failed_read(&self) -> bool {
        self.has_failed_read.load(Ordering::Relaxed) && self.has_failed_read.swap(false, Ordering::Relaxed)
    }

    /// Starts to load the page at `position` if the file is open. This does not count as a use.
    pub(crate) fn prefetch(&self, position: u64) {
        let file = self.handle.lock().file.clone();
        if let Some(file) = file {
            file.will_need(position, 1);
        }
    }

    /// The file's current path.
    #[must_use]
    pub fn path(&self) -> PathBuf {
        self.path_by(&self.handle.lock())
    }

    fn open_by_name(&self, handle: &Handle) -> io::Result<File> {
        File::open_rw(self.path_by(handle))
    }

    fn path_by(&self, handle: &Handle) -> PathBuf {
        self.folder.file(&(offset_file(self.base_offset, LOG) + &handle.suffix))
    }

    /// Sets a temporary suffix before the file exists. Until it is renamed, a failed sync leaves the directory online.
    pub(crate) fn set_suffix(&self, suffix: &str) {
        self.is_disposable.store(true, Ordering::Release);
        suffix.clone_into(&mut self.handle.lock().suffix);
    }

    /// Renames the file to another suffix. Returns the new path; None if the file does not exist.
    pub(crate) fn rename(&self, suffix: &str) -> io::Result<Option<PathBuf>> {
        let mut handle = self.handle.lock();
        let from = self.path_by(&handle);
        if !fs::try_exists(&from)? {
            return Ok(None);
        }
        let to = self.folder.file(&(offset_file(self.base_offset, LOG) + suffix));
        self.is_disposable.store(false, Ordering::Release);
        fs::rename(&from, &to)?;
        // Change it under the lock: a file created under the old name later is another one.
        suffix.clone_into(&mut handle.suffix);
        Ok(Some(to))
    }

    /// Writes bytes at a position. The file then stays open until they are synced. The log's appender lock allows one
    /// writer at a time.
    pub(crate) fn write_all_at(self: &Arc<Self>, bytes: &[u8], position: u64) -> Result<(), StorageError> {
        self.is_written.store(true, Ordering::Release);
        let written = self.open().map_err(StorageError::Open).and_then(|file| Ok(file.write_all_at(bytes, position)?));
        self.is_unsynced.store(true, Ordering::Release);
        self.is_written.store(false, Ordering::Release);
        written
    }

    /// Syncs `file`, the descriptor of this file. The kernel reports a failed write only once, so all syncs use this
    /// function: a failure takes the log directory offline, and fails concurrent and later syncs too.
    pub(crate) fn sync(&self, file: &File) -> io::Result<()> {
        let mut failed = self.sync_failed.lock();
        if *failed {
            return Err(io::Error::other(format!("an earlier sync of {} failed", file.path().display())));
        }
        file.sync_data().inspect_err(|error| {
            *failed = true;
            if !self.is_disposable.load(Ordering::Acquire) {
                self.folder.dir.set_offline(&error.to_string());
            }
        })
    }

    /// Records a sync that is about to begin. A concurrent write marks the file again when it ends.
    pub(crate) fn mark_synced(&self) {
        self.is_unsynced.store(false, Ordering::Release);
    }

    /// Whether a write is in progress, or has bytes that no sync has covered.
    pub(crate) fn is_unsynced(&self) -> bool {
        // A write sets the second mark before it clears the first.
        self.is_written.load(Ordering::Acquire) || self.is_unsynced.load(Ordering::Acquire)
    }

    /// Closes the file if nothing used it since the last call, and its bytes are synced. A file that has lost its name
    /// stays open until its log has written it again.
    pub(crate) fn close_if_idle(&self) {
        if self.used.swap(false, Ordering::Relaxed) || self.is_unsynced() || !self.is_open() {
            return;
        }
        if is_missing(&self.path()) {
            self.folder.request_check();
        } else {
            self.close();
        }
    }

    /// Closes the descriptor of a deleted file, so that the next use opens the synced file that now has its name.
    pub(crate) fn reopen(&self) {
        self.mark_synced();
        self.handle.lock().file = None;
    }

    /// Closes the file. The next use opens it again. Returns whether the file is closed, or may stay open.
    ///
    /// Syncs unsynced bytes first. The kernel reports a failed write to the descriptors that are open at that time.
    /// After a close it may forget the failure, and a sync through a new descriptor would succeed although records are
    /// lost.
    pub(crate) fn close(&self) -> bool {
        if self.is_pinned.load(Ordering::Acquire) {
            return true;
        }
        let mut handle = self.handle.lock();
        if let Some(file) = handle.file.as_ref().filter(|_| self.is_unsynced()) {
            if Arc::strong_count(file) > 1 {
                // Another thread may be writing. The file is closed once it is idle.
                return false;
            }
            self.mark_synced();
            let _offline_if_failed = self.sync(file);
        }
        handle.file = None;
        true
    }

    /// Renames the file to a unique suffix before its removal, and returns the new path. If a reader still needs the
    /// file, it stays open, since its name may be removed first.
    pub(crate) fn rename_deleted(self: &Arc<Self>, suffix: &str) -> io::Result<Option<PathBuf>> {
        let in_use = Arc::strong_count(self) > 1;
        // If opening fails, the reader has until the file is removed.
        if in_use && self.open().is_ok() {
            self.is_pinned.store(true, Ordering::Release);
        }
        self.rename(suffix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry_file::tests::folder;

    #[test]
    fn a_synced_file_is_closed_before_an_unsynced_one_and_none_without_a_sync() {
        let temp = tempfile::tempdir().expect("a directory");
        let folder = folder(temp.path());
        folder.dir.set_open_files_max(2);
        let file = |offset| {
            fs::write_atomically(folder.file(&offset_file(offset, LOG)), "").expect("created");
            LogFile::new(Arc::clone(&folder), offset)
        };
        let [unsynced, synced, next, last] = [0, 1, 2, 3].map(file);
        unsynced.write_all_at(b"records", 0).expect("written");
        synced.open().expect("opened");
        next.write_all_at(b"records", 0).expect("written");
        assert_eq!([&unsynced, &synced, &next].map(|file| file.is_open()), [true, false, true]);

        (0..2).for_each(|_| unsynced.close_if_idle());
        assert!(unsynced.is_open(), "an idle file waits for its sync");

        last.write_all_at(b"records", 0).expect("written");
        let unsynced_files = [&unsynced, &next, &last].map(|file| (file.is_open(), file.is_unsynced()));
        assert_eq!(
            unsynced_files,
            [(false, false), (true, true), (true, true)],
            "the first one is synced, then closed"
        );
    }

    #[test]
    fn a_sync_that_failed_at_a_close_fails_those_of_later_descriptors() {
        let temp = tempfile::tempdir().expect("a directory");
        let file = LogFile::new(folder(temp.path()), 0);
        fs::write_atomically(file.path(), "").expect("created");
        // This device accepts writes, but cannot be synced.
        file.handle.lock().file = Some(Arc::new(File::open_rw("/dev/null").expect("opened")));
        file.write_all_at(b"records", 0).expect("written");
        assert!(file.close() && file.dir().check_online().is_err());
        let error = file.sync(&file.open().expect("opened")).expect_err("the records may be lost");
        assert!(error.to_string().contains("an earlier sync"), "{error}");
    }

    #[test]
    fn a_failed_sync_of_cleaner_output_leaves_the_directory_online() {
        for is_renamed in [false, true] {
            let temp = tempfile::tempdir().expect("a directory");
            let file = LogFile::new(folder(temp.path()), 0);
            file.set_suffix(".cleaned");
            fs::write_atomically(file.path(), "").expect("created");
            if is_renamed {
                file.rename("").expect("renamed");
            }
            file.sync(&File::open_rw("/dev/null").expect("opened")).expect_err("this device cannot be synced");
            assert_eq!(file.dir().check_online().is_err(), is_renamed);
        }
    }

    #[test]
    fn prefetching_neither_opens_a_file_nor_keeps_it_open() {
        let temp = tempfile::tempdir().expect("a directory");
        let file = LogFile::new(folder(temp.path()), 0);
        fs::write_atomically(file.path(), "records").expect("created");
        file.prefetch(6);
        assert!(!file.is_open());

        file.open().expect("opened");
        file.close_if_idle();
        file.prefetch(6);
        file.close_if_idle();
        assert!(!file.is_open());
    }

    #[test]
    fn the_search_for_a_synced_file_does_not_walk_a_long_list() {
        let temp = tempfile::tempdir().expect("a directory");
        let folder = folder(temp.path());
        let files: Vec<_> = (0..1_000).map(|offset| LogFile::new(Arc::clone(&folder), offset)).collect();
        files.iter().for_each(|file| file.is_unsynced.store(true, Ordering::Release));
        let mut listed = files.iter().map(Arc::downgrade).collect();
        let victims = OpenFiles::new(999).victims(&mut listed, CLOSED_MAX);
        assert_eq!(victims.iter().map(|file| file.base_offset).collect::<Vec<_>>(), [SEARCH_MAX as i64]);
    }

    #[test]
    fn log_directories_share_three_eighths_of_the_descriptors_with_the_metadata_log() {
        assert_eq!([1, 2].map(|directories| share_of(20_000, 0, directories)), [7_484, 3_742]);
        assert_eq!([1, 1_024, u64::MAX].map(|descriptors| share_of(descriptors, 0, 1)), [16, 368, 65_520]);
        assert_eq!(share_of(20_000, 1_000, 2), 4_242);
    }

    #[test]
    fn a_file_stays_open_and_listed_while_a_write_is_in_progress() {
        let temp = tempfile::tempdir().expect("a directory");
        let folder = folder(temp.path());
        fs::write_atomically(folder.file(&offset_file(0, LOG)), "").expect("created");
        let file = LogFile::new(Arc::clone(&folder), 0);
        file.write_all_at(b"records", 0).expect("written");

        // A sync begins and ends during the next write.
        file.is_written.store(true, Ordering::Release);
        let writer = file.open().expect("open");
        file.mark_synced();
        folder.dir.open_files.close_all();
        assert!(file.is_open(), "a sync through another descriptor may miss that this write failed");

        drop(writer);
        file.is_written.store(false, Ordering::Release);
        folder.dir.open_files.close_all();
        assert!(!file.is_open(), "the file is still listed");
    }
}
