//! Replaces the log of a follower that has missed tombstones or transaction markers.
//!
//! The old log is renamed to `-stray` and kept until the new one has caught up, in case the other replicas are lost
//! meanwhile: an unclean election of this replica restores it. If the broker restarts before that, it remains until an
//! operator deletes it.

use std::sync::Arc;

use ottla_env::fs;

use super::LogManager;
use super::remove::{key_of, remove_at_once, sync_names};
use crate::disk_space::DiskSpace;
use crate::error::StorageError;
use crate::file_names::{STRAY_DIR, partition_dir};
use crate::log::{Log, OpenOptions};
use crate::log_dir::LogDir;

/// The directory of a replaced log.
#[derive(Debug)]
pub(super) struct OutdatedLog {
    /// The closed log, for its path and offsets.
    log: Arc<Log>,
    cleaned_to: Option<i64>,
    /// The end of the new log at the last check.
    copied: i64,
    /// The directory is deleted when the new log has been synced up to this offset.
    needed_until: i64,
}

impl LogManager {
    /// Replaces a log by an empty one. `exclude` returns a guard that prevents all use of the log, or `None` to cancel.
    /// The result contains that guard. The old log is kept until the new one reaches `needed_until`.
    ///
    /// # Errors
    /// When files cannot be changed. The old log may be unusable then, and the caller must retry.
    #[doc(hidden)]
    pub fn replace_outdated<G>(
        &self,
        old: &Arc<Log>,
        needed_until: i64,
        exclude: impl FnOnce() -> Option<G>,
    ) -> Result<Option<(Arc<Log>, G)>, StorageError> {
        let _one_at_a_time = self.changing.lock();
        let Some(guard) = exclude() else { return Ok(None) };
        let (dir, topic, partition) = (old.dir(), old.topic(), old.partition());
        if !old.is_deleted() {
            // The next startup would promote a future log that has no current log.
            self.remove_future(topic, partition)?;
            let is_partial_copy = self.outdated.lock().contains_key(&key_of(old));
            let path = if is_partial_copy { old.rename_for_removal()? } else { old.rename_to_stray()? };
            self.forget(topic, partition);
            // The old log must not return after a power failure, once its checkpoints have been reset.
            sync_names(dir)?;
            tracing::warn!(event = "replica_outdated", %topic, partition, old_log = %path.display(),
                log_end_offset = old.log_end_offset(),
                "this replica has missed tombstones or transaction markers; copying the partition again");
            if is_partial_copy {
                dir.remove_later(path, true, 0);
            } else {
                let kept = OutdatedLog { log: Arc::clone(old), cleaned_to: old.cleaned_to(), copied: 0, needed_until };
                self.outdated.lock().insert(key_of(old), kept);
            }
        }
        let options = OpenOptions { clean_shutdown: true, ..OpenOptions::default() };
        let new = Log::open(dir, topic, partition, old.topic_id(), old.config(), options)?;
        dir.count_log(1);
        self.insert(&new);
        Ok(Some((new, guard)))
    }

    /// Reverts [`Self::replace_outdated`] for a replica that becomes the leader, if the old log is longer than `copy`.
    ///
    /// # Errors
    /// When files cannot be changed. `copy` may be unusable then; the old log is never deleted.
    #[doc(hidden)]
    pub fn restore_outdated<G>(
        &self,
        copy: &Log,
        exclude: impl FnOnce() -> G,
    ) -> Result<Option<(Arc<Log>, G)>, StorageError> {
        let _one_at_a_time = self.changing.lock();
        let is_longer = |_: &_, old: &mut OutdatedLog| {
            old.log.topic_id() == copy.topic_id()
                && (copy.is_deleted() || old.log.log_end_offset() > copy.log_end_offset())
        };
        let kept = self.outdated.lock().extract_if(key_of(copy)..=key_of(copy), is_longer).next();
        let Some(((topic, partition), OutdatedLog { log: old, cleaned_to, .. })) = kept else { return Ok(None) };
        let (guard, dir) = (exclude(), old.dir());
        tracing::error!(event = "outdated_log_restored", %topic, partition,
    "unclean election during a new copy; restoring the old log, which may contain deleted or aborted records");
        self.remove_future(&topic, partition)?;
        if !copy.is_deleted() {
            remove_at_once(copy)?;
            self.forget(&topic, partition);
        }
        dir.rename(&old.path(), &partition_dir(&topic, partition))?;
        sync_names(dir)?;
        dir.cleaned.set(&topic, partition, cleaned_to)?;
        dir.tombstones.set(&topic, partition, Some(old.tombstones_removed()))?;
        let options = OpenOptions {
            recovery_point: old.flushed_offset(),
            log_start_offset: old.log_start_offset(),
            high_watermark: old.high_watermark(),
            clean_shutdown: false,
            is_written: true,
        };
        let restored = Log::open(dir, &topic, partition, old.topic_id(), copy.config(), options)?;
        dir.count_log(1);
        self.insert(&restored);
        Ok(Some((restored, guard)))
    }

    /// Deletes the replaced logs that are no longer needed, or whose space the new copies need.
    pub(super) fn remove_outdated(&self) {
        let Some(_no_replacement) = self.changing.try_lock() else { return };
        self.outdated.lock().retain(|(topic, partition), old| {
            let new = self.get(topic, *partition).filter(|new| new.topic_id() == old.log.topic_id());
            let copying = new.filter(|new| new.flushed_offset() < old.needed_until).map(|new| new.log_end_offset());
            // A copy that does not grow may have lost its leader.
            let grows = copying.is_some_and(|end| end > std::mem::replace(&mut old.copied, end));
            let space = old.log.dir().disk_space();
            let stays = copying.is_some() && (space == DiskSpace::Enough || space == DiskSpace::Low && !grows);
            if !stays {
                tracing::info!(event = "outdated_log_deleted", path = %old.log.path().display(),
                    lacks_space = copying.is_some(), "deleting a replaced log");
                old.log.dir().remove_later(old.log.path(), true, 0);
            }
            stays
        });
    }

    /// The number of `-stray` directories in `dir` that the broker will never delete.
    #[doc(hidden)]
    #[must_use]
    pub fn count_strays(&self, dir: &Arc<LogDir>) -> usize {
        let entries = fs::read_dir(dir.path()).unwrap_or_default();
        let strays = entries.iter().filter(|entry| entry.is_dir && entry.name.ends_with(STRAY_DIR)).count();
        strays.saturating_sub(self.outdated.lock().values().filter(|old| Arc::ptr_eq(old.log.dir(), dir)).count())
    }
}
