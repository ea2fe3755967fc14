//! Offsets by timestamp, of records that only remote storage has. Kafka class: `RemoteLogOffsetReader`.
//!
//! Callers search the local log first, and remote storage afterward. In the other order, neither search would see a
//! segment that local retention deletes in between.

use std::cmp::Reverse;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use ottla_protocol::record_batch::{self, BatchHeader};
use ottla_remote_log::{IndexType, RemoteLogSegmentMetadata, RemoteLogSegmentState};
use ottla_storage::{Log, TimestampAndOffset, find_max_timestamp, find_timestamp, remote_indexes};

use super::lineage::Lineage;
use super::read_ahead::Sequence;
use super::segment::{Batches, Limits};
use super::{RemoteLogError, RemoteLogManager};
use crate::broker_context::BrokerContext;
use crate::replica::partition::Partition;

/// Bytes of one read that looks for a record. Larger than the distance between two entries of a time index by default.
const READ_BYTES: usize = 256 << 10;

/// Whether a batch stands for offsets that were lost before the segment was copied.
fn is_placeholder(header: &BatchHeader) -> bool {
    header.record_count == 0 && header.max_timestamp == record_batch::NO_TIMESTAMP
}

impl RemoteLogManager {
    /// As [`Self::offset_for_timestamp`], but returns the start of the lost remote records that directly precede the
    /// match. Their timestamps are unknown, so a consumer must not skip them without an error. `local` is the match in
    /// the local log.
    pub(crate) async fn first_possible_offset(
        &self,
        context: &BrokerContext,
        partition: &Partition,
        timestamp: i64,
        local: Option<TimestampAndOffset>,
    ) -> Result<Option<TimestampAndOffset>, RemoteLogError> {
        let log = partition.log();
        let remote = self.offset_for_timestamp(context, partition, timestamp).await?;
        let found = remote.or(local.filter(|local| local.offset <= log.local_log_start_offset()));
        let Some(mut found) = found else { return Ok(None) };
        let (start, segments) = (log.log_start_offset(), self.only_remote(partition, &log).await?);
        for segment in segments.iter().rev() {
            while (segment.start_offset.max(start)..=segment.end_offset).contains(&(found.offset - 1))
                && let Some(lost) = self.start_of_lost(context, &log, segment, found.offset - 1).await?
            {
                let offset = lost.max(start);
                found = TimestampAndOffset { timestamp, offset, leader_epoch: log.epoch_at(offset).unwrap_or(-1) };
            }
        }
        Ok(Some(found))
    }

    /// The base offset of the placeholder that contains `offset`, if there is one.
    async fn start_of_lost(
        &self,
        context: &BrokerContext,
        log: &Log,
        segment: &RemoteLogSegmentMetadata,
        offset: i64,
    ) -> Result<Option<i64>, RemoteLogError> {
        let offsets = self.index(context, segment, IndexType::Offset).await?;
        let position = remote_indexes::position_of_offset(&offsets, segment.start_offset, offset);
        let (lineage, start) = (Lineage::of(log), AtomicI64::new(i64::MAX));
        let is_wanted = |header: &BatchHeader| {
            let is_reached = header.last_offset() >= offset;
            if is_reached && is_placeholder(header) && lineage.has_batch(header) {
                start.store(header.base_offset, Ordering::Relaxed);
            }
            is_reached
        };
        // With these limits, the read ends at the header of the first wanted batch.
        self.read_batches(
            &mut Sequence::default(),
            (segment, &offsets),
            position.into(),
            Limits { max_bytes: 0, at_least_one_batch: false },
            is_wanted,
        )
        .await?;
        Ok(Some(start.into_inner()).filter(|start| *start <= offset))
    }

    /// The first remote record whose timestamp is at least `timestamp`. None if the local log may have it.
    pub(crate) async fn offset_for_timestamp(
        &self,
        context: &BrokerContext,
        partition: &Partition,
        timestamp: i64,
    ) -> Result<Option<TimestampAndOffset>, RemoteLogError> {
        let log = partition.log();
        let limit = log.config().max_decompressed_batch_bytes();
        let find = |header: &BatchHeader, batch: &[u8], start| {
            (header.max_timestamp >= timestamp).then(|| find_timestamp(header, batch, timestamp, start, limit))?
        };
        for segment in self.only_remote(partition, &log).await? {
            if segment.max_timestamp_ms >= timestamp
                && let Some(found) = self.search(context, &log, &segment, timestamp, find).await?
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The first remote record with the largest timestamp, if that is larger than `above`.
    pub(crate) async fn offset_of_max_timestamp(
        &self,
        context: &BrokerContext,
        partition: &Partition,
        mut above: i64,
    ) -> Result<Option<TimestampAndOffset>, RemoteLogError> {
        let log = partition.log();
        let (mut segments, mut largest) = (self.only_remote(partition, &log).await?, None);
        segments.sort_by_key(|segment| Reverse(segment.max_timestamp_ms));
        let limit = log.config().max_decompressed_batch_bytes();
        for segment in segments {
            if segment.max_timestamp_ms <= above {
                break;
            }
            let raise = |header: &BatchHeader, batch: &[u8], start| {
                let found = (header.max_timestamp > above).then(|| find_max_timestamp(header, batch, start, limit))?;
                let found = found.filter(|found| found.timestamp > above)?;
                (above, largest) = (found.timestamp, Some(found));
                largest.filter(|_| above >= segment.max_timestamp_ms)
            };
            self.search(context, &log, &segment, segment.max_timestamp_ms, raise).await?;
            // The largest timestamp of a segment includes its records below the log start offset.
            if segment.start_offset >= log.log_start_offset() {
                break;
            }
        }
        Ok(largest)
    }

    /// Segments with records below the local log start, ascending. Waits until they can be found.
    async fn only_remote(
        &self,
        partition: &Partition,
        log: &Log,
    ) -> Result<Vec<Arc<RemoteLogSegmentMetadata>>, RemoteLogError> {
        if log.log_start_offset() == log.local_log_start_offset() {
            return Ok(Vec::new());
        }
        self.knows_remote_log(partition).await;
        let (start, local_start, lineage) = (log.log_start_offset(), log.local_log_start_offset(), Lineage::of(log));
        let mut segments = self.metadata.list_remote_log_segments(&super::metadata::id_of(partition))?;
        segments.retain(|segment| {
            segment.state == RemoteLogSegmentState::CopySegmentFinished
                && segment.end_offset >= start
                && segment.start_offset < local_start
                && lineage.has_begin_of(segment)
        });
        Ok(segments)
    }

    /// Passes batches with records to `find`, together with the log start offset, until it returns a record. Begins
    /// where the time index allows for `timestamp`.
    async fn search(
        &self,
        context: &BrokerContext,
        log: &Log,
        segment: &RemoteLogSegmentMetadata,
        timestamp: i64,
        mut find: impl FnMut(&BatchHeader, &[u8], i64) -> Option<TimestampAndOffset>,
    ) -> Result<Option<TimestampAndOffset>, RemoteLogError> {
        let times = self.index(context, segment, IndexType::Timestamp).await?;
        let offsets = self.index(context, segment, IndexType::Offset).await?;
        let start = log.log_start_offset();
        let before = remote_indexes::offset_before_timestamp(&times, segment.start_offset, timestamp);
        let mut offset = before.max(start);
        let lineage = Lineage::of(log);
        let limits = Limits { max_bytes: READ_BYTES, at_least_one_batch: true };
        while offset <= segment.end_offset {
            let position = remote_indexes::position_of_offset(&offsets, segment.start_offset, offset);
            let is_wanted = |header: &BatchHeader| {
                header.last_offset() >= offset && lineage.has_batch(header) && !is_placeholder(header)
            };
            let Some(Batches { bytes, next_offset, .. }) = self
                .read_batches(&mut Sequence::default(), (segment, &offsets), position.into(), limits, is_wanted)
                .await?
            else {
                break;
            };
            for (header, batch) in record_batch::batches(&bytes).flatten() {
                if header.record_count > 0
                    && let Some(found) = find(&header, batch, start)
                {
                    return Ok(Some(found));
                }
            }
            offset = next_offset;
        }
        Ok(None)
    }
}
