//! Lookups by timestamp (ListOffsets) and by leader epoch (OffsetForLeaderEpoch).

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_env::fs::File;
use ottla_protocol::legacy_records::{self, LegacyEntry};
use ottla_protocol::record_batch::{self, BatchError, BatchHeader, NO_TIMESTAMP, TimestampType};

use super::Log;
use crate::access::Access;
use crate::batch_scan::{BatchAt, MESSAGE_SET_BYTES_MAX, is_message_set, read_batch};
use crate::error::{ReadError, StorageError};
use crate::leader_epoch_cache::{EpochEnd, EpochStart};
use crate::segment::{Around, Segment, Until};

/// A record found by its timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimestampAndOffset {
    /// The record's timestamp, in ms.
    pub timestamp: i64,
    /// The record's offset.
    pub offset: i64,
    /// Leader epoch of the record's batch; -1 in batches older than leader epochs.
    pub leader_epoch: i32,
}

impl Log {
    /// The first record whose timestamp is at least `timestamp`, if any. Reads from disk.
    ///
    /// # Errors
    /// When files cannot be read.
    pub fn offset_for_timestamp(&self, timestamp: i64) -> Result<Option<TimestampAndOffset>, ReadError> {
        self.check_usable()?;
        self.or_offline_if_broken(self.search_by_time(timestamp))
    }

    fn search_by_time(&self, timestamp: i64) -> Result<Option<TimestampAndOffset>, StorageError> {
        let start = self.log_start_offset();
        let segments: Vec<_> = self.segments.read().from(start).cloned().collect();
        for segment in segments {
            if self.largest_of(&segment)?.is_some_and(|largest| largest >= timestamp)
                && let Some(found) = self.search_segment(&segment, timestamp, start)?
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The largest timestamp of a segment, which may be that of a deleted or damaged record. None if it is empty.
    fn largest_of(&self, segment: &Segment) -> Result<Option<i64>, StorageError> {
        if segment.size() == 0 {
            return Ok(None);
        }
        Ok(Some(segment.with_verification(|| self.bounds(segment), || segment.largest())?.timestamp))
    }

    /// The first record of a segment at or above `start` whose timestamp is at least `timestamp`.
    fn search_segment(
        &self,
        segment: &Segment,
        timestamp: i64,
        start: i64,
    ) -> Result<Option<TimestampAndOffset>, StorageError> {
        let (bounds, mut from) = (|| self.bounds(segment), start);
        while let Some((file, at)) = segment.with_verification(bounds, || segment.find_timestamp(timestamp, from))? {
            // Verify the batch first: damage may have changed its offset or timestamps.
            if !segment.is_sound(&at, at.end(), at.header.base_offset)
                && segment.verify(Around::Position(at.position), Until::position(at.end()), &bounds())?
            {
                continue;
            }
            if let Some(found) = self.record_at(&file, &at, timestamp, start)? {
                return Ok(Some(found));
            }
            // The log start offset is inside this batch, and only records below it match.
            from = at.header.next_offset();
        }
        Ok(None)
    }

    /// The first record with the largest timestamp of the log. None if no record has a timestamp. Reads from disk.
    ///
    /// # Errors
    /// When files cannot be read.
    pub fn offset_of_max_timestamp(&self) -> Result<Option<TimestampAndOffset>, ReadError> {
        self.check_usable()?;
        self.or_offline_if_broken(self.search_max_timestamp())
    }

    fn search_max_timestamp(&self) -> Result<Option<TimestampAndOffset>, StorageError> {
        let start = self.log_start_offset();
        let segments: Vec<_> = self.segments.read().from(start).cloned().collect();
        // Each segment under the largest timestamp that it may have. Of equal ones, the earliest segment comes last.
        let mut candidates = BTreeMap::new();
        for segment in &segments {
            let key = |largest| ((largest, Reverse(segment.base_offset())), segment);
            candidates.extend(self.largest_of(segment)?.map(key));
        }
        while let Some(((timestamp @ 0.., order), segment)) = candidates.pop_last() {
            if let Some(found) = self.search_segment(segment, timestamp, start)? {
                return Ok(Some(found));
            }
            // The record is below the log start offset, or damaged.
            let rest = segment.with_verification(|| self.bounds(segment), || self.scan_largest_from(segment, start))?;
            candidates.extend((rest < timestamp).then_some(((rest, order), segment)));
        }
        Ok(None)
    }

    /// The largest timestamp of the readable records of a segment from `start` on. Reads all their batch headers.
    fn scan_largest_from(&self, segment: &Segment, start: i64) -> Result<i64, StorageError> {
        let (file, size) = (segment.file()?, segment.size());
        let Some(first) = segment.find(&file, start, size, Access::MayWait)? else { return Ok(NO_TIMESTAMP) };
        let limit = self.config().max_decompressed_batch_bytes();
        let of_first = find_max_timestamp(&first.header, &read_batch(&file, &first)?, start, limit);
        let mut largest = of_first.map_or(NO_TIMESTAMP, |found| found.timestamp);
        let mut scanner = segment.scanner(&file, first.end(), size);
        while let Some(at) = scanner.next()? {
            if at.header.record_count > 0 {
                largest = largest.max(at.header.max_timestamp);
            }
        }
        Ok(largest)
    }

    /// The first segment that begins at or above `offset`, and whose largest timestamp only a scan can find.
    pub(crate) fn segment_to_scan(&self, offset: i64) -> Option<Arc<Segment>> {
        let segments = self.segments.read();
        segments.from(offset).find(|s| s.base_offset() >= offset && s.known_largest().is_none()).cloned()
    }

    /// The first record of the batch at or above `start` whose timestamp matches. Returns the batch's own offset and
    /// timestamp if its records cannot be read.
    fn record_at(
        &self,
        file: &Arc<File>,
        at: &BatchAt,
        timestamp: i64,
        start: i64,
    ) -> Result<Option<TimestampAndOffset>, StorageError> {
        let header = &at.header;
        let whole = TimestampAndOffset {
            timestamp: header.max_timestamp,
            offset: header.base_offset.max(start),
            leader_epoch: header.partition_leader_epoch,
        };
        if is_message_set(header) {
            return Ok(message_at(&read_batch(file, at)?, timestamp, start).unwrap_or(Some(whole)));
        }
        let of_append = header.timestamp_type() == TimestampType::LogAppendTime;
        // With LogAppendTime the first record matches, unless compaction removed it.
        let is_whole = i64::from(header.record_count) == i64::from(header.last_offset_delta) + 1;
        if (of_append && is_whole) || header.magic != record_batch::MAGIC {
            return Ok(Some(whole));
        }
        let limit = self.config().max_decompressed_batch_bytes();
        Ok(find_timestamp(header, &read_batch(file, at)?, timestamp, start, limit))
    }

    /// Records that this replica leads with `epoch` from the log end offset on. The next flush writes the file; until
    /// then the batches carry the epoch.
    ///
    /// # Errors
    /// When the log cannot be used any more.
    pub fn start_leader_epoch(&self, epoch: i32) -> Result<(), StorageError> {
        self.check_usable()?;
        // A lower epoch replaces epochs that the manifest lists.
        let no_manifest = (self.latest_epoch() > Some(epoch)).then(|| self.flushing.lock());
        no_manifest.as_ref().map_or(Ok(()), |_| self.remove_manifest())?;
        let mut appender = self.appender.lock();
        // The previous leader may have run a release that omitted markers.
        appender.producers.doubt_open_transactions();
        // An unclean election can choose a new copy that has not caught up.
        self.lower_tombstones_removed(self.log_end_offset())?;
        // Mark the file as changed at the first record of the epoch. Each restart elects all leaders, and idle logs
        // would rewrite their files each time.
        let before = {
            let mut epochs = self.epochs.write();
            let before = epochs.latest().map_or(-1, |latest| latest.epoch);
            epochs.assign(epoch, self.log_end_offset());
            before
        };
        if epoch >= before {
            return Ok(());
        }
        tracing::warn!(event = "leader_epoch_fell", topic = %self.topic(), partition = self.partition(), epoch, before,
            "the leader epoch is lower than that of earlier records: the cluster metadata was restored from an older copy");
        // Without the checkpoint, recovery would truncate the records of this epoch: they look like truncated records
        // that a crash has restored.
        self.epochs_dirty.store(true, Ordering::Release);
        self.write_epochs_now()
    }

    pub(super) fn assign_epoch(&self, epoch: i32, start_offset: i64) {
        if self.epochs.write().assign(epoch, start_offset) {
            self.epochs_dirty.store(true, Ordering::Release);
        }
    }

    /// The latest leader epoch.
    #[must_use]
    pub fn latest_epoch(&self) -> Option<i32> {
        self.epochs.read().latest().map(|latest| latest.epoch)
    }

    /// All leader epochs with their start offsets.
    #[must_use]
    pub fn epochs(&self) -> Vec<EpochStart> {
        self.epochs.read().entries().to_vec()
    }

    /// End offset of the largest epoch that is not above `epoch`.
    #[must_use]
    pub fn end_offset_for_epoch(&self, epoch: i32) -> EpochEnd {
        self.epochs.read().end_offset_for(epoch, self.log_end_offset())
    }

    /// Leader epoch of the record at `offset`.
    #[must_use]
    pub fn epoch_at(&self, offset: i64) -> Option<i32> {
        self.epochs.read().epoch_at(offset)
    }
}

/// The first record of a batch at or above `start` whose timestamp is at least `timestamp`. Returns the batch's own
/// offset and timestamp if its records cannot be read. `limit` bounds the decompressed size.
#[must_use]
pub fn find_timestamp(
    header: &BatchHeader,
    batch: &[u8],
    timestamp: i64,
    start: i64,
    limit: usize,
) -> Option<TimestampAndOffset> {
    let leader_epoch = header.partition_leader_epoch;
    let of_append = header.timestamp_type() == TimestampType::LogAppendTime;
    let found = record_batch::walk(batch, &mut Vec::new(), limit, |record| {
        let created = header.base_timestamp.saturating_add(record.timestamp_delta);
        let found = TimestampAndOffset {
            timestamp: if of_append { header.max_timestamp } else { created },
            offset: header.base_offset + i64::from(record.offset_delta),
            leader_epoch,
        };
        let is_it = found.timestamp >= timestamp && found.offset >= start;
        if is_it { ControlFlow::Break(found) } else { ControlFlow::Continue(()) }
    });
    let whole =
        TimestampAndOffset { timestamp: header.max_timestamp, offset: header.base_offset.max(start), leader_epoch };
    found.map_or(Some(whole), ControlFlow::break_value)
}

/// The first record of a batch at or above `start` with the largest timestamp of those records. `limit` bounds the
/// decompressed size.
#[doc(hidden)]
#[must_use]
pub fn find_max_timestamp(header: &BatchHeader, batch: &[u8], start: i64, limit: usize) -> Option<TimestampAndOffset> {
    let find = |timestamp| {
        if is_message_set(header) {
            message_at(batch, timestamp, start).ok().flatten()
        } else {
            find_timestamp(header, batch, timestamp, start, limit)
        }
    };
    // A binary search. The first attempt succeeds unless the largest timestamp of the batch is below `start`.
    let (mut low, mut high, mut largest) = (0, header.max_timestamp, None);
    let mut attempt = high;
    while low <= high {
        match find(attempt) {
            Some(found) if found.timestamp >= high => return Some(found),
            Some(found) => (low, largest) = (found.timestamp.max(attempt) + 1, Some(found)),
            None => high = attempt - 1,
        }
        attempt = low.midpoint(high);
    }
    largest
}

/// Returns the first message of a compressed set of magic 0 or 1 with these minimum values.
fn message_at(set: &[u8], timestamp: i64, start: i64) -> Result<Option<TimestampAndOffset>, BatchError> {
    let mut scratch = Vec::new();
    for message in legacy_records::messages(&LegacyEntry::read(set)?, &mut scratch, MESSAGE_SET_BYTES_MAX)? {
        let message = message?;
        if message.timestamp >= timestamp && message.offset >= start {
            let found = TimestampAndOffset { timestamp: message.timestamp, offset: message.offset, leader_epoch: -1 };
            return Ok(Some(found));
        }
    }
    Ok(None)
}
