//! Replacement of all segments of a log, in an order that is safe if the process crashes.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_env::{fs, time};

use super::Log;
use super::remote::Kept;
use crate::error::StorageError;
use crate::file_names::TEMPORARY;
use crate::loader::create_segment;
use crate::log_folder::is_missing;
use crate::removal::Reason;
use crate::{leader_epoch_cache, producer_snapshot};

impl Log {
    /// Replaces all segments by an empty one at `offset`.
    pub(super) fn restart_at(&self, offset: i64, kept: Kept, reason: Reason) -> Result<(), StorageError> {
        let _no_flush = self.flushing.lock();
        let mut appender = self.appender.lock();
        self.check_usable()?;
        reason.check(&self.path(), self.local_log_start_offset()..self.log_end_offset())?;
        self.restore_folder()?;
        self.remove_manifest()?;
        self.interrupt_cleaning();
        self.record_truncation(i64::MIN);
        if let Err(error) = self.before_removal(|| self.checkpoint_restart(offset, &kept)) {
            // The log keeps its records, so the files of the empty log must not stay.
            self.epochs_dirty.store(true, Ordering::Release);
            self.names_dirty.store(true, Ordering::Release);
            if error.may_pass() {
                self.or_offline(self.snapshots.remove_after(self.log_end_offset()))?;
            }
            return Err(error);
        }
        if let Err(error) = self.replace_segments(offset, &kept, reason) {
            // The log may have no segment now, so it cannot continue after any error.
            self.folder.dir.set_offline(&error.to_string());
            return Err(error);
        }
        *self.epochs.write() = kept.epochs;
        self.epochs_dirty.store(true, Ordering::Release);
        self.write_epochs_now()?;
        appender.pending_snapshots.clear();
        appender.producers = kept.producers.unwrap_or_default();
        self.update_first_unstable(&appender);
        self.log_start_offset.store(kept.log_start_offset, Ordering::Release);
        if let Some(end) = kept.lost_end {
            let snapshot = appender.snapshot();
            appender.pending_snapshots.push((end, snapshot));
            self.names_dirty.store(true, Ordering::Release);
        }
        self.high_watermark.store(offset, Ordering::Release);
        for at in [&self.flushed_offset, &self.log_end_offset] {
            at.store(kept.lost_end.unwrap_or(offset), Ordering::Release);
        }
        self.highest_copied.fetch_min(offset - 1, Ordering::AcqRel);
        self.record_truncation(i64::MIN);
        self.keys.restart_at(offset);
        self.update_losses();
        self.notify_removal();
        Ok(())
    }

    /// Writes the checkpoints of an empty log at `offset`. Lowers the recovery point first: if a crash leaves only some
    /// segments, the missing ones must not count as synced. With lost offsets, it preserves their end instead.
    fn checkpoint_restart(&self, offset: i64, kept: &Kept) -> Result<(), StorageError> {
        self.check_inodes()?;
        self.flushed_offset.store(kept.lost_end.unwrap_or(0), Ordering::Release);
        match kept.lost_end {
            Some(end) => self.folder.dir.recovery_points.set(&self.topic, self.partition, Some(end))?,
            None => self.folder.dir.recovery_points.lower(&self.topic, self.partition, 0)?,
        }
        if let Some(producers) = &kept.producers {
            self.snapshots.write_synced(offset, &producer_snapshot::encode(producers), |_| true)?;
        }
        if kept.log_start_offset < offset {
            self.mark_remote_part()?;
            // The new segment does not show where the remote part begins, nor its epochs and producers. So all three
            // are durable before it exists: the sync of the epochs' name also covers that of the producer snapshot.
            self.folder.dir.log_starts.set(&self.topic, self.partition, Some(kept.log_start_offset))?;
            fs::write_atomically(self.folder.file(leader_epoch_cache::FILE_NAME), kept.epochs.to_text())?;
        } else {
            self.folder.dir.log_starts.lower(&self.topic, self.partition, offset)?;
        }
        // The next records are not compacted, whatever their offsets.
        self.folder.dir.cleaned.set(&self.topic, self.partition, None)
    }

    /// Fails unless two segments, a snapshot and a marker can be created. The new segments are created after the old
    /// ones are gone, when a lack of inodes takes the directory offline.
    fn check_inodes(&self) -> Result<(), StorageError> {
        let paths = [0, 1, 2, 3, 4, 5, 6, 7].map(|n| self.folder.file(&format!("probe-{n}{TEMPORARY}")));
        let created = paths.iter().try_for_each(|path| fs::File::create_briefly(path).map(drop));
        paths.iter().filter(|path| !is_missing(path)).try_for_each(fs::remove_file)?;
        Ok(created?)
    }

    /// Syncs the names at the end, because a flush of the empty log would not, and everything below `offset` counts as
    /// synced from then on.
    fn replace_segments(&self, offset: i64, kept: &Kept, reason: Reason) -> Result<(), StorageError> {
        let mut segments = self.segments.write();
        let removed = segments.split_off(i64::MIN);
        // The files are removed later, but the new segment needs their reserved space now.
        removed.iter().try_for_each(|segment| segment.release_at_roll(self.config().reserve))?;
        if kept.lost_end.is_some() {
            // Newest first, so that startup after a crash finds a log that ends below its recovery point.
            removed
                .rchunks(1)
                .try_for_each(|one| self.delete_segments(one, reason).and_then(|()| self.sync_names()))?;
        } else {
            self.delete_segments(&removed, reason)?;
        }
        // Remove an old snapshot at `offset` too: if a crash brought it back, the loader would use it.
        self.snapshots.remove_others(kept.producers.as_ref().map(|_| offset))?;
        let create = |base| create_segment(&self.folder, base, &self.config(), time::wall_clock_ms()).map(Arc::new);
        let first = create(offset)?;
        segments.insert(Arc::clone(&first));
        if let Some(end) = kept.lost_end {
            self.sync_names()?;
            first.close_for_appends()?;
            first.record_lost_range(offset, end, "the records were lost before their copy to remote storage".into());
            segments.insert(create(end)?);
        }
        drop(segments);
        self.sync_names()
    }
}
