//! The reasons whose evidence is the state of a log. Without that evidence, a reason covers no offset.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use ottla_protocol::{Uuid, record_batch};

use super::Reason;
use crate::error::StorageError;
use crate::log::Log;
use crate::segment::{DamagedRange, Segment};

const ALL: Range<i64> = i64::MIN..i64::MAX;

impl Reason {
    fn provided(is_verified: bool, name: &'static str, offsets: Range<i64>) -> Self {
        Self::new(name, if is_verified { offsets } else { 0..0 })
    }

    /// No record from `offset` on is committed.
    #[must_use]
    pub fn uncommitted(log: &Log, offset: i64) -> Option<Self> {
        let high_watermark = log.high_watermark();
        (offset.max(log.log_start_offset()) >= high_watermark)
            .then_some(Self::new("uncommitted", high_watermark..i64::MAX))
    }

    /// The offsets between the last record and the log end offset.
    #[must_use]
    pub fn after_last_record(log: &Log) -> Self {
        let last = log.all_segments().into_iter().rfind(|segment| segment.size() > 0);
        Self::new("no records", last.map_or(i64::MIN, |last| last.next_offset())..i64::MAX)
    }

    /// The last batch was not synced, and follows a [gap](Log::gap_before_end).
    #[must_use]
    pub fn after_unsynced_gap(log: &Log) -> Self {
        log.gap_before_end().map_or(Self::EMPTY, Self::unsynced)
    }

    /// The leader has sent the records again, in the first of these batches.
    #[must_use]
    pub fn fetched_again(batches: &[u8]) -> Self {
        let Some(Ok((header, batch))) = record_batch::batches(batches).next() else { return Self::EMPTY };
        Self::provided(record_batch::check_crc(batch), "fetched again", header.base_offset..header.next_offset())
    }

    /// Copies the records from `offset` on into a `-stray` directory, and also returns its path.
    ///
    /// # Errors
    /// As [`Log::set_aside_from`].
    pub fn set_aside(log: &Log, offset: i64) -> Result<(Self, PathBuf), StorageError> {
        let offsets = offset..log.log_end_offset();
        Ok((Self::new("set aside", offsets), log.set_aside_from(offset)?))
    }

    /// The metadata no longer assigns the log to this broker. `assigned` is the topic ID of the replica that it assigns
    /// under that name.
    #[must_use]
    pub fn replica_removed(log: &Log, assigned: Option<Uuid>) -> Self {
        Self::provided(assigned != Some(log.topic_id()), "replica removed", ALL)
    }

    /// Remote storage has all records below `end`, and the log has no readable record after them.
    pub(crate) fn remote_or_lost(log: &Log, end: i64) -> Self {
        let readable = log.local_log_start_offset()..log.readable_end(log.log_end_offset());
        Self::provided(Self::in_remote_storage(end).covers(&readable), "in remote storage or lost", ALL)
    }

    /// Synced segments from a compaction or a repair begin where the `old` ones did.
    pub(crate) fn replaced(old: &[Arc<Segment>], new: &[Arc<Segment>]) -> Self {
        let (Some(first), Some(last)) = (old.first(), old.last()) else { return Self::EMPTY };
        let is_replaced = new.first().is_some_and(|new| new.base_offset() == first.base_offset())
            && new.iter().all(|new| !new.log_file().is_unsynced());
        Self::provided(is_replaced, "replaced", first.base_offset()..last.offsets().end)
    }

    /// The bytes of a damaged range are missing, or were read again just now and have no batch with a valid checksum.
    /// A failed read is no evidence.
    pub(crate) fn corrupt(segment: &Segment, range: &DamagedRange) -> Self {
        let is_proven = range.position == range.end_position || matches!(segment.has_valid_batch(range), Ok(false));
        Self::provided(is_proven, "corrupt", range.first_offset..range.end_offset)
    }

    /// A future log has only copies of the records of the current log.
    pub(crate) fn future_log(log: &Log) -> Self {
        Self::provided(log.is_future(), "future log", ALL)
    }

    /// A future log has all records of `source`, and is synced.
    pub(crate) fn moved(source: &Log, future: &Log) -> Self {
        let is_synced = future.flushed_offset() >= future.log_end_offset();
        Self::provided(is_synced && future.has_caught_up_with(source), "moved", ALL)
    }

    /// The offsets that the new log of a rebuild has synced, up to its first damage and the end of the old log's
    /// `last_epoch`. A gap that compaction does not explain may be a loss on the leader, and voids the evidence.
    pub(crate) fn rebuilt(copy: &Log, last_epoch: i32, was_compacted: bool) -> Self {
        let has_gaps = copy.cleaned_to().is_some() && !was_compacted && !copy.config().cleanup_policy.compact;
        let damage = copy.damaged_offsets().first().map(|range| range.start);
        let divergence = Some(copy.end_offset_for_epoch(last_epoch).end_offset).filter(|offset| *offset >= 0);
        let end = damage.into_iter().chain(divergence).fold(copy.flushed_offset(), i64::min);
        Self::provided(!has_gaps && !copy.is_deleted(), "rebuilt", i64::MIN..end)
    }

    /// The old log of a rebuild still has its segments for these offsets, so the new log is redundant there.
    pub(crate) fn in_old_log(offsets: Range<i64>) -> Self {
        Self::new("in the old log", offsets)
    }
}
