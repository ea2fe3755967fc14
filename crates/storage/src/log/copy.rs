//! Moving a log to another log directory (KIP-113). The future log copies the current log until it has caught up, and
//! is then promoted to replace it. Kafka: `ReplicaAlterLogDirsThread`,
//! `Partition.maybeReplaceCurrentWithFutureReplica`.
//!
//! ```text
//!   current   ├──────────────────────────────────────────┤   appends, reads and truncation continue; compaction and retention pause
//!   future    ├───────── whole batches, unchanged ──>        leader epochs, producers and aborted transactions follow from the batches
//! ```
//! The future log begins at the local log start offset of the current log, and takes over its remote part at the end.
//! Before it copies the next batch it truncates whatever the current log does not have. Leader epochs show where the
//! two diverge (KIP-101), and so does each truncation of the current log in this process (`truncated_at`).

use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use ottla_env::{fs, time};
use ottla_protocol::record_batch::BatchHeader;

use super::Log;
use crate::batch_scan::BatchAt;
use crate::error::{CopyError, ReadError, StorageError};
use crate::file_names::partition_dir;
use crate::producer_snapshot;
use crate::producer_state::ProducerState;
use crate::removal::{Doubt, Reason};
use crate::segment::DamagedRange;

/// Value of `truncated_at` without a truncation since the last copy.
const NOT_TRUNCATED: i64 = i64::MAX;

/// Result of one copy step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Copied {
    /// Number of bytes copied.
    Bytes(u64),
    /// The future log has every batch of the current log.
    CaughtUp,
}

/// State of a log that moves between log directories.
#[derive(Debug)]
pub(crate) struct Moving {
    /// This is the future log.
    is_future: AtomicBool,
    /// This is the current log, and a future log copies it.
    is_source: AtomicBool,
    /// Lowest offset at which this log was truncated since the future log last checked.
    truncated_at: AtomicI64,
}

impl Moving {
    pub(super) fn new(is_future: bool) -> Self {
        Self {
            is_future: AtomicBool::new(is_future),
            is_source: AtomicBool::new(false),
            truncated_at: AtomicI64::new(NOT_TRUNCATED),
        }
    }
}

impl Log {
    /// Whether this is the future log of a move.
    #[must_use]
    pub fn is_future(&self) -> bool {
        self.moving.is_future.load(Ordering::Acquire)
    }

    /// Whether this log is moving, as current or future log. Compaction and retention skip it meanwhile.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        self.is_future() || self.moving.is_source.load(Ordering::Acquire)
    }

    /// Makes the log's directory durable before the copy begins. Otherwise a power failure could lose the log and keep
    /// its future log, which would then be used although later truncations are missing from it.
    ///
    /// # Errors
    /// When the directory cannot be synced; its log directory is offline then.
    pub(crate) fn sync_names_before_move(&self) -> Result<(), StorageError> {
        let _no_roll = self.appender.lock();
        self.check_usable()?;
        self.or_offline(self.folder.sync_new_names()).map(|_| ())
    }

    /// Stops compaction of this log while it is copied. A running pass ends without a result. Kafka:
    /// `abortAndPauseCleaning`.
    pub(crate) fn pause_for_move(&self) {
        let _no_exchange = self.flushing.lock();
        self.interrupt_cleaning();
        self.moving.is_source.store(true, Ordering::Release);
    }

    /// Allows compaction again after a move was cancelled.
    pub(crate) fn resume_after_move(&self) {
        self.moving.is_source.store(false, Ordering::Release);
    }

    /// Records a truncation for the future log, which must truncate too. The caller holds `appender`.
    pub(super) fn record_truncation(&self, offset: i64) {
        self.moving.truncated_at.fetch_min(offset, Ordering::AcqRel);
    }

    /// Copies the next batches of `source`: at most `max_bytes`, but at least one batch. First truncates what `source`
    /// no longer has. Blocks for the disk.
    ///
    /// # Errors
    /// When either log cannot be used, or the next range of `source` is damaged and not known to be lost.
    pub fn copy_from(&self, source: &Self, max_bytes: u32) -> Result<Copied, CopyError> {
        let (start, copied) = loop {
            let start = source.local_log_start_offset();
            self.truncate_to_match(source)?;
            match self.copy_next(source, max_bytes) {
                // `source` was truncated during the read. That is no damage; copy again.
                Err(CopyError::Read(_) | CopyError::Append(_)) if source.was_truncated_since(start) => {}
                copied => break (start, copied?),
            }
        };
        self.set_high_watermark(source.high_watermark());
        self.advance_log_start_offset(start.min(self.log_end_offset()))?;
        Ok(copied)
    }

    fn copy_next(&self, source: &Self, max_bytes: u32) -> Result<Copied, CopyError> {
        let found = match source.read_verified(self.log_end_offset(), max_bytes, i64::MAX, true) {
            Err(ReadError::Damaged { .. }) if self.copy_loss(source)? => return Ok(Copied::Bytes(0)),
            found => found.map_err(CopyError::Read)?,
        };
        let Some(slice) = found.slice else {
            self.end_at(found.log_end_offset)?;
            return Ok(Copied::CaughtUp);
        };
        let batches = slice.read().map_err(StorageError::from);
        let batches = source.or_offline_if_broken(batches).map_err(CopyError::Read)?;
        self.truncate_for(&batches, source)?;
        self.append_as_follower(&batches)?;
        Ok(Copied::Bytes(u64::from(slice.len)))
    }

    /// Continues after the next damaged offsets of `source`, as a follower does; they count as damaged here too.
    /// Returns false unless every replica was found to lack them.
    fn copy_loss(&self, source: &Self) -> Result<bool, StorageError> {
        let own_end = self.log_end_offset();
        let next = source.damaged_offsets().into_iter().find(|range| own_end < range.end);
        let Some(start) = next.filter(|range| source.is_lost(range)).map(|range| range.start.max(own_end)) else {
            return Ok(false);
        };
        let Some(end) = source.end_of_damage(start) else { return Ok(false) };
        self.keep_corrupt_segment(source, start)?;
        if own_end < start {
            // Compaction has left a gap before the lost offsets.
            let mut appender = self.appender.lock();
            self.check_usable()?;
            let active = self.segments.read().active().cloned().ok_or_else(|| self.no_segment())?;
            let rolled = self.begin_segment(&mut appender, &active, start, &self.config(), time::wall_clock_ms());
            self.or_offline_unless_full(rolled)?;
            self.log_end_offset.store(start, Ordering::Release);
        }
        self.append_damage(end, &source.uncommitted_at_damage(start)?)?;
        Ok(true)
    }

    /// Copies the segment of `source` to a `-stray` directory if its first corrupt bytes are at `offset`. An operator
    /// may still recover records from them, and the move deletes the segment.
    fn keep_corrupt_segment(&self, source: &Self, offset: i64) -> Result<(), StorageError> {
        let Some(segment) = source.segments.read().floor(offset).cloned() else { return Ok(()) };
        let start = source.log_start_offset();
        let is_corrupt = |range: &DamagedRange| {
            range.position < range.end_position && range.first_offset.max(start) < range.end_offset
        };
        if segment.damaged().into_iter().find(is_corrupt).is_some_and(|range| range.first_offset.max(start) == offset) {
            let whole = (segment.base_offset(), 0);
            let path = self.set_aside(&[(segment, whole)], Doubt::Corrupt)?;
            tracing::warn!(event = "corrupt_segment_set_aside", path = %path.display(),
                "kept a copy of a segment with corrupt records that no replica has supplied");
        }
        Ok(())
    }

    /// The start of the first damaged range of this future log in which `source` has records, as after a repair.
    fn first_repaired(&self, source: &Self) -> Option<i64> {
        let (start, theirs) = (source.log_start_offset(), source.damaged_offsets());
        let is_shared = |own: &Range<i64>| {
            own.end <= start || theirs.iter().any(|range| range.start <= own.start.max(start) && own.end <= range.end)
        };
        self.damaged_offsets().into_iter().find(|own| !is_shared(own)).map(|own| own.start)
    }

    /// Whether the log was truncated, or its log start offset moved from `start`, since the future log last matched
    /// it.
    fn was_truncated_since(&self, start: i64) -> bool {
        let _no_cut_under_way = self.appender.lock();
        self.moving.truncated_at.load(Ordering::Acquire) != NOT_TRUNCATED || self.local_log_start_offset() != start
    }

    /// Rolls an empty segment at `offset`, the log end offset of the source, when no batch is left to copy. In a
    /// compacted topic a power failure may have lost the end of a segment and kept the next one. Offsets of the gap
    /// must not be assigned again.
    fn end_at(&self, offset: i64) -> Result<(), StorageError> {
        let mut appender = self.appender.lock();
        self.check_usable()?;
        if offset <= self.log_end_offset() {
            return Ok(());
        }
        let active = self.segments.read().active().cloned().ok_or_else(|| self.no_segment())?;
        let rolled = self.roll_at(&mut appender, &active, offset, &self.config(), time::wall_clock_ms());
        self.or_offline_unless_full(rolled)?;
        self.log_end_offset.store(offset, Ordering::Release);
        Ok(())
    }

    /// Truncates for a first batch that begins below the log end offset: the log start offset of `source` may be
    /// inside that batch.
    fn truncate_for(&self, batches: &[u8], source: &Self) -> Result<(), CopyError> {
        // The append refuses bytes that are not a batch.
        if let Ok(first) = BatchHeader::read(batches)
            && first.base_offset < self.log_end_offset()
        {
            self.truncate_for_reason(first.base_offset, Reason::future_log(self))?;
            self.set_cleaned_to(source.cleaned_to())?;
        }
        Ok(())
    }

    /// Truncates this future log to where it matches `source`.
    pub(crate) fn truncate_to_match(&self, source: &Self) -> Result<(), StorageError> {
        let cut = source.moving.truncated_at.swap(NOT_TRUNCATED, Ordering::AcqRel);
        let agreed = self.common_end(source, cut).and_then(|common| self.truncate_to_common(source, common));
        // The truncation failed, so the next copy step must repeat it.
        agreed.inspect_err(|_| source.record_truncation(cut))
    }

    /// As [`Self::truncate_to_match`], at a start, when the last process may have died before this log followed a
    /// truncation. Batches where `source` has a gap were truncated there; leader epochs do not show that, because
    /// compaction on the leader left the gap.
    pub(crate) fn truncate_to_match_at_start(&self, source: &Self) -> Result<(), StorageError> {
        self.truncate_to_match(source)?;
        // An empty segment may stand for lost offsets. In a compacted log, a crash can leave no evidence of that.
        let empty = self.all_segments().into_iter().find(|segment| segment.size() == 0);
        let mut common = empty.map_or(self.log_end_offset(), |empty| empty.base_offset());
        while let Some(last) = self.last_below(common)?
            && source.has_gap_at(last.header.base_offset)?
        {
            common = last.header.base_offset;
        }
        self.truncate_to_common(source, common)
    }

    /// Truncates to `common`, or restarts at the log start offset of `source` if nothing matches.
    fn truncate_to_common(&self, source: &Self, common: i64) -> Result<(), StorageError> {
        let start = source.local_log_start_offset();
        if common < self.log_end_offset() && common > self.log_start_offset() {
            tracing::info!(event = "future_log_truncated", topic = %self.topic(), partition = self.partition(), offset = common,
                "truncated the future log to where it matches the current log");
            self.truncate_for_reason(common, Reason::future_log(self))?;
        }
        let has_nothing = common <= self.log_start_offset() && common < self.log_end_offset();
        // An unclean start may have lowered the log start offset of `source`.
        if has_nothing || start > self.log_end_offset() || start < self.log_start_offset() {
            self.restart_for_reason(start, Reason::future_log(self))?;
        }
        if self.log_end_offset() == start && self.cleaned_to().is_none() {
            // The copied batches have the gaps of compaction, whatever the topic's cleanup policy is now.
            self.set_cleaned_to(source.cleaned_to())?;
        }
        Ok(())
    }

    /// The offset up to which both logs have the same batches. `cut` is the lowest truncation of `source`.
    fn common_end(&self, source: &Self, cut: i64) -> Result<i64, StorageError> {
        let common = self.common_by_epochs(source, cut).min(self.first_repaired(source).unwrap_or(i64::MAX));
        // A batch that crosses `common` does not come from the source: its batches end there.
        let there = if common < self.log_end_offset() { self.head_at(common)? } else { None };
        Ok(there.map_or(common, |at| common.min(at.header.base_offset)))
    }

    /// Whether the log has batches after `offset` but none that holds it. A damaged range is not a gap.
    fn has_gap_at(&self, offset: i64) -> Result<bool, StorageError> {
        if !(self.first_segment_offset()..self.log_end_offset()).contains(&offset) {
            return Ok(false);
        }
        self.or_offline_unless_short(self.verify_around(offset))?;
        let is_damaged = self.segments.read().floor(offset).is_some_and(|segment| segment.damage_at(offset).is_some());
        Ok(!is_damaged && self.head_at(offset)?.is_none_or(|at| at.header.base_offset > offset))
    }

    /// The last batch that begins below `offset`. In a segment with a damaged range, only the batches before that
    /// range count.
    fn last_below(&self, offset: i64) -> Result<Option<BatchAt>, StorageError> {
        let segments: Vec<_> = self.segments.read().iter().cloned().collect();
        for segment in segments.iter().rev().filter(|segment| segment.base_offset() < offset) {
            if let Some(last) = self.or_offline_unless_short(segment.last_below(offset))? {
                return Ok(Some(last));
            }
        }
        Ok(None)
    }

    /// The first batch of its segment that ends at or above `offset`. None also if damage hides it.
    fn head_at(&self, offset: i64) -> Result<Option<BatchAt>, StorageError> {
        let segment = self.segments.read().floor(offset).cloned();
        let there = segment.map(|segment| segment.head_at(offset));
        Ok(self.or_offline_unless_short(there.transpose())?.flatten())
    }

    fn common_by_epochs(&self, source: &Self, cut: i64) -> i64 {
        let end = self.log_end_offset().min(source.log_end_offset()).min(cut);
        let mut own_end = self.log_end_offset();
        let epochs = self.epochs();
        for own in epochs.iter().rev() {
            let theirs = source.end_offset_for_epoch(own.epoch);
            if theirs.epoch == own.epoch {
                return end.min(own_end).min(theirs.end_offset);
            }
            own_end = own.start_offset;
        }
        // Either the batches are older than leader epochs, or the source never had any of these epochs.
        if epochs.is_empty() { end } else { end.min(own_end) }
    }

    /// Promotes this future log: it replaces `source`, the current log. Returns None, and changes nothing, if it has
    /// not caught up. Otherwise returns the old log's new path.
    ///
    /// The caller must prevent appends to both logs meanwhile.
    ///
    /// ```text
    ///                                             log directory of source       log directory of the future log
    ///   every file is synced                      topic-0                       topic-0.<hex>-future
    ///   source renamed, log directory synced      topic-0.<hex>-delete          topic-0.<hex>-future     a start promotes the future log
    ///   future renamed, log directory synced      topic-0.<hex>-delete          topic-0
    /// ```
    /// # Errors
    /// When files cannot be changed. One of the log directories is offline then, and the next start completes or
    /// reverts the promotion.
    pub(crate) fn promote(&self, source: &Self) -> Result<Option<PathBuf>, StorageError> {
        self.or_offline_unless_full(self.rename_blocking_dir())?;
        let _no_flush = source.flushing.lock();
        let appender = source.appender.lock();
        source.check_usable()?;
        self.check_usable()?;
        if !self.has_caught_up_with(source) {
            return Ok(None);
        }
        self.copy_state_of(source, &appender.producers)?;
        self.flush()?;
        // Without a recovery point the next start would truncate at the first damaged batch, and ignore the producer
        // snapshot.
        let points = &self.folder.dir.recovery_points;
        let checkpointed = points.set(self.topic(), self.partition(), Some(self.flushed_offset()));
        self.or_offline_unless_full(checkpointed)?;
        if self.is_damaged() {
            self.confirm_loss(&Vec::from_iter(self.damaged_offsets().into_iter().filter(|own| source.is_lost(own))));
            // Without the manifest, the next process could take the lost offsets for compacted ones.
            self.update_manifest()?;
        }
        let away = source.rename_replaced(Reason::moved(source, self))?;
        self.become_current()?;
        Ok(Some(away))
    }

    /// Whether this future log has exactly the batches of `source`. False if a truncation of `source` is still to be
    /// followed.
    pub(crate) fn has_caught_up_with(&self, source: &Self) -> bool {
        let cut = source.moving.truncated_at.load(Ordering::Acquire);
        let end = self.log_end_offset();
        let start = source.local_log_start_offset();
        if cut < end || start > end || start < self.log_start_offset() || end > source.log_end_offset() {
            return false;
        }
        if self.first_repaired(source).is_some() {
            return false;
        }
        // The source need not know an epoch that has no batch.
        let is_same_epoch = self.epochs().iter().rfind(|own| own.start_offset < end).is_none_or(|latest| {
            let theirs = source.end_offset_for_epoch(latest.epoch);
            theirs.epoch == latest.epoch && theirs.end_offset >= end
        });
        // The source may have a gap after its last batch, but no further batch.
        is_same_epoch && source.read(end, 1, i64::MAX, true).is_ok_and(|found| found.slice.is_none())
    }

    /// Copies what the batches do not contain: producers without a batch, epochs without a batch, log start offset,
    /// high watermark, and the cleaner checkpoint.
    fn copy_state_of(&self, source: &Self, producers: &ProducerState) -> Result<(), StorageError> {
        self.set_config_keeping_start(source.config());
        let start = source.log_start_offset();
        if start > self.first_segment_offset() {
            // Checkpoint it here before the other directory drops its checkpoint.
            let raised = self.folder.dir.log_starts.raise(self.topic(), self.partition(), start);
            self.or_offline_unless_full(raised)?;
            self.advance_log_start_offset(start)?;
            // Checkpoint it again: the log manager may have rewritten the file in between.
            let raised = self.folder.dir.log_starts.raise(self.topic(), self.partition(), start);
            self.or_offline_unless_full(raised)?;
        }
        if source.is_remote() {
            self.copy_remote_part_of(source)?;
        }
        // If the source has no records, this log starts at its own first segment, as the next start would find.
        if !source.is_remote() {
            self.advance_log_start_offset(self.first_segment_offset())?;
        }
        self.set_cleaned_to(source.cleaned_to())?;
        self.set_tombstones_removed(source.tombstones_removed())?;
        // Take a lower value too: an unclean start may have lowered that of the source only.
        let high_watermark = source.high_watermark().min(self.log_end_offset()).max(self.log_start_offset());
        self.high_watermark.store(high_watermark, Ordering::Release);
        // Checkpoint it now: a follower learns its high watermark only with its next fetch.
        let checkpointed =
            self.folder.dir.high_watermarks.set(self.topic(), self.partition(), Some(self.high_watermark()));
        self.or_offline_unless_full(checkpointed)?;
        let end = self.log_end_offset();
        let mut appender = self.appender.lock();
        appender.producers.clone_from(producers);
        self.update_first_unstable(&appender);
        drop(appender);
        if end > start {
            let snapshot = producer_snapshot::encode(producers);
            // Only the snapshot knows producers whose batches are all gone.
            let written = self.snapshots.write_synced(end, &snapshot, |offset| self.is_base(offset));
            self.or_offline_unless_full(written)?;
        }
        self.epochs.write().clone_from(&source.epochs.read());
        self.epochs_dirty.store(true, Ordering::Release);
        // The next flush must sync the names, even if every batch is synced already.
        self.names_dirty.store(true, Ordering::Release);
        Ok(())
    }

    /// Renames a directory that has the name this log needs to `-stray`. It belongs to a log whose creation a crash
    /// interrupted.
    fn rename_blocking_dir(&self) -> Result<(), StorageError> {
        let dir = &self.folder.dir;
        let path = dir.path().join(partition_dir(self.topic(), self.partition()));
        if fs::try_exists(&path)? {
            let to = dir.rename(&path, &Doubt::NotInMetadata.dir_name(self.topic(), self.partition()))?;
            tracing::warn!(event = "stray_renamed", from = %path.display(), to = %to.display(),
                "renamed a stray partition directory that blocked a future log; delete it if you do not need it");
        }
        Ok(())
    }

    /// Renames the directory durably, from `-future` to that of the partition's current log.
    ///
    /// # Errors
    /// When the directory cannot be renamed; its log directory is offline then.
    pub(crate) fn become_current(&self) -> Result<(), StorageError> {
        let name = partition_dir(self.topic(), self.partition());
        let renamed = self.folder.rename(&name).and_then(|_| self.folder.dir.sync_names());
        self.or_offline(renamed)?;
        self.moving.is_future.store(false, Ordering::Release);
        Ok(())
    }
}
