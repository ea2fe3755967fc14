//! Records that a log has offsets below its first segment, which only remote storage has.
//!
//! The topic configuration cannot show that: cluster metadata from an older copy may lack `remote.storage.enable`.
//! Such a log keeps its log start offset until [`Log::forget_remote_part`] is called.

use std::io::ErrorKind;
use std::sync::atomic::Ordering;

use ottla_env::fs::{self, File};

use super::Log;
use super::remote::NOTHING_COPIED;
use crate::error::StorageError;
use crate::file_names::REMOTE_MARKER;

impl Log {
    /// Whether a startup would accept a log start offset below the first segment, so that it needs a checkpoint.
    pub(crate) fn may_start_before_segments(&self) -> bool {
        self.is_marked_remote.load(Ordering::Acquire) || self.is_remote()
    }

    /// Whether only remote storage has the first records.
    pub(super) fn has_remote_part(&self) -> bool {
        self.is_marked_remote.load(Ordering::Acquire) && self.log_start_offset() < self.first_segment_offset()
    }

    /// Whether the log has a remote part although its configuration does not enable remote storage. The cleanup
    /// policy of that configuration does not apply, because it may be equally outdated.
    #[doc(hidden)]
    #[must_use]
    pub fn lacks_remote_config(&self) -> bool {
        self.has_remote_part() && self.config.read().remote.is_none()
    }

    /// Creates the marker, which the next sync of the directory makes durable. On a full disk, the next call does.
    pub(super) fn mark_remote_part(&self) -> Result<(), StorageError> {
        self.is_marked_remote.store(true, Ordering::Release);
        let path = self.folder.file(REMOTE_MARKER);
        if matches!(fs::try_exists(&path), Ok(true)) {
            return Ok(());
        }
        let created = File::create_briefly(path).map_err(StorageError::Open);
        self.names_dirty.store(true, Ordering::Release);
        self.done_unless_full(created).map(drop)
    }

    /// Removes the marker. The caller holds `appender`.
    pub(super) fn unmark_remote_part(&self) -> Result<(), StorageError> {
        if !self.is_marked_remote.swap(false, Ordering::AcqRel) {
            return Ok(());
        }
        let removed = match fs::remove_file(self.folder.file(REMOTE_MARKER)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed,
        };
        self.names_dirty.store(true, Ordering::Release);
        self.done_unless_full(removed.map_err(StorageError::from)).map(drop)
    }

    /// Raises the log start offset to the first local record, because an operator has disabled remote storage with
    /// `remote.log.delete.on.disable=true`. Blocks for the disk.
    ///
    /// # Errors
    /// When the marker cannot be removed; the log directory is offline then.
    #[doc(hidden)]
    pub fn forget_remote_part(&self) -> Result<(), StorageError> {
        let _no_truncation = self.appender.lock();
        self.log_start_offset.fetch_max(self.first_segment_offset(), Ordering::AcqRel);
        self.notify_removal();
        self.highest_copied.store(NOTHING_COPIED, Ordering::Release);
        if self.epochs.write().truncate_from_start(self.log_start_offset()) {
            self.epochs_dirty.store(true, Ordering::Release);
        }
        self.unmark_remote_part()
    }
}
