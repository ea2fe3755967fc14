//! Which remote segments belong to a log. After an unclean election remote storage may have records that the log does
//! not have: their leader epochs differ from those of the log. Pure. Kafka:
//! `RemoteLogManager.isRemoteSegmentWithinLeaderEpochs`.
//!
//! ```text
//!   log        epoch 0 ├──────────┤ epoch 2 ├─────────────────┤ epoch 3 ├──>
//!   remote     epoch 0 ├──────────┤ epoch 2 ├───────┤                          belongs to the log
//!              epoch 0 ├──────────────┤ epoch 1 ├──────┤                       does not
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_protocol::record_batch::BatchHeader;
use ottla_remote_log::{RemoteLogSegmentMetadata, RemoteLogSegmentState};
use ottla_storage::{EpochStart, Log};

/// Leader epochs of a log, each with its first offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Lineage {
    epochs: BTreeMap<i32, i64>,
    log_end_offset: i64,
}

impl Lineage {
    pub(super) fn of(log: &Log) -> Self {
        Self::new(&log.epochs(), log.log_end_offset())
    }

    fn new(epochs: &[EpochStart], log_end_offset: i64) -> Self {
        // The latest epoch may have no record yet.
        let written = epochs.iter().filter(|entry| entry.start_offset < log_end_offset);
        Self { epochs: written.map(|entry| (entry.epoch, entry.start_offset)).collect(), log_end_offset }
    }

    /// The first known epoch and its first offset.
    pub(super) fn first(&self) -> Option<(i32, i64)> {
        self.epochs.first_key_value().map(|(epoch, start)| (*epoch, *start))
    }

    /// Epochs that have records at or above `offset`, with the first of them, ascending.
    pub(super) fn from(&self, offset: i64) -> Vec<(i32, i64)> {
        cut(&self.epochs, offset, self.log_end_offset).into_iter().collect()
    }

    /// Whether a record of this epoch is in the log at this offset.
    pub(super) fn has(&self, leader_epoch: i32, offset: i64) -> bool {
        offset < self.log_end_offset
            && self.epochs.get(&leader_epoch).is_some_and(|start| *start <= offset)
            && self.epochs.range(leader_epoch + 1..).next().is_none_or(|(_, next)| offset < *next)
    }

    /// Whether the log has the records of a batch, as far as they are above the first epoch: DeleteRecords may have
    /// deleted others.
    pub(super) fn has_batch(&self, header: &BatchHeader) -> bool {
        let Some((_, start)) = self.first() else { return false };
        header.last_offset() >= start && self.has(header.partition_leader_epoch, header.base_offset.max(start))
    }

    /// The offset up to which a segment has the records of the log, from `from` on; `from` if it does not have that
    /// one.
    pub(super) fn end_in(&self, segment: &RemoteLogSegmentMetadata, from: i64) -> i64 {
        let to = segment.end_offset.saturating_add(1).min(self.log_end_offset);
        if from < segment.start_offset || from >= to {
            return from;
        }
        let (log, copied) = (cut(&self.epochs, from, to), cut(&segment.segment_leader_epochs, from, to));
        let same = log.iter().zip(&copied).take_while(|(log, copied)| log == copied).count();
        // The first epoch that only one of them has.
        [&log, &copied]
            .into_iter()
            .filter_map(|epochs| epochs.values().nth(same))
            .fold(to, |end, start| end.min(*start))
    }

    /// The offset with which a reader goes on after a segment that it read from `from` on.
    pub(super) fn end_after(&self, segment: &RemoteLogSegmentMetadata, from: i64) -> i64 {
        let from = from.max(segment.start_offset);
        let end = self.end_in(segment, from);
        if end > from { end } else { segment.end_offset.max(from).saturating_add(1) }
    }

    /// The offset up to which remote storage has the records of the log without a gap, from `from` on. Segments that
    /// are being deleted do not count. `segments` are ordered by start offset.
    pub(super) fn copied_to(&self, segments: &[Arc<RemoteLogSegmentMetadata>], from: i64) -> i64 {
        finished(segments).fold(from, |end, segment| self.end_in(segment, end))
    }

    /// Whether the log has the first record of a segment, or the first one that it did not delete.
    pub(super) fn has_begin_of(&self, segment: &RemoteLogSegmentMetadata) -> bool {
        let Some((_, start)) = self.first() else { return false };
        let from = segment.start_offset.max(start);
        let first = cut(&segment.segment_leader_epochs, from, segment.end_offset + 1).into_iter().next();
        from <= segment.end_offset && first.is_some_and(|(leader_epoch, offset)| self.has(leader_epoch, offset))
    }

    /// Whether the log has the records of a segment, as far as they are above its first epoch.
    pub(super) fn contains(&self, segment: &RemoteLogSegmentMetadata) -> bool {
        let Some((_, start)) = self.first() else { return false };
        let (from, to) = (segment.start_offset.max(start), segment.end_offset + 1);
        from < to
            && to <= self.log_end_offset
            && cut(&self.epochs, from, to) == cut(&segment.segment_leader_epochs, from, to)
    }
}

/// The segments whose copy is finished, and whose deletion has not begun.
pub(super) fn finished(
    segments: &[Arc<RemoteLogSegmentMetadata>],
) -> impl Iterator<Item = &Arc<RemoteLogSegmentMetadata>> {
    segments.iter().filter(|segment| segment.state == RemoteLogSegmentState::CopySegmentFinished)
}

/// The leader epoch and the offset of a segment's last record. The largest pair belongs to the most recent history.
pub(super) fn last_record(segment: &RemoteLogSegmentMetadata) -> (Option<i32>, i64) {
    (segment.segment_leader_epochs.keys().next_back().copied(), segment.end_offset)
}

/// The epochs of the records in `from..to`.
fn cut(epochs: &BTreeMap<i32, i64>, from: i64, to: i64) -> BTreeMap<i32, i64> {
    let ends = epochs.values().skip(1).copied().chain([i64::MAX]);
    let within = epochs.iter().zip(ends).filter(|((_, start), end)| **start < to && *end > from && **start < *end);
    within.map(|((epoch, start), _)| (*epoch, (*start).max(from))).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use ottla_protocol::Uuid;
    use ottla_remote_log::{RemoteLogSegmentId, TopicIdPartition};

    use super::*;

    pub(in crate::remote_log) fn lineage(epochs: &[(i32, i64)], end: i64) -> Lineage {
        let entry = |(epoch, start_offset): &(i32, i64)| EpochStart { epoch: *epoch, start_offset: *start_offset };
        Lineage::new(&epochs.iter().map(entry).collect::<Vec<_>>(), end)
    }

    /// A copied segment of 100 bytes whose records have its end offset as timestamp.
    pub(in crate::remote_log) fn segment(start: i64, end: i64, epochs: &[(i32, i64)]) -> RemoteLogSegmentMetadata {
        let partition = TopicIdPartition { topic_id: Uuid([1; 16]), topic: Arc::from("t"), partition: 0 };
        let mut id = [0; 16];
        id[..8].copy_from_slice(&start.to_be_bytes());
        id[8..].copy_from_slice(&end.to_be_bytes());
        RemoteLogSegmentMetadata {
            id: RemoteLogSegmentId { partition, id: Uuid(id) },
            start_offset: start,
            end_offset: end,
            broker_id: 1,
            max_timestamp_ms: end,
            event_timestamp_ms: 0,
            segment_size_in_bytes: 100,
            segment_leader_epochs: epochs.iter().copied().collect(),
            custom_metadata: None,
            state: RemoteLogSegmentState::CopySegmentFinished,
            is_txn_index_empty: true,
        }
    }

    #[test]
    fn a_segment_belongs_to_a_log_with_the_same_epochs() {
        let log = lineage(&[(0, 0), (2, 20), (3, 50), (4, 90)], 90);
        assert!(log.contains(&segment(0, 19, &[(0, 0)])));
        assert!(log.contains(&segment(10, 60, &[(0, 10), (2, 20), (3, 50)])));
        let longer = segment(10, 25, &[(0, 10)]);
        assert!(!log.contains(&longer) && log.has_begin_of(&longer), "the log has epoch 2 from 20 on");
        assert!(!log.contains(&segment(10, 25, &[(0, 10), (1, 20)])), "another leader wrote these records");
        assert!(!log.contains(&segment(50, 90, &[(3, 50)])), "beyond the log end");
        assert!(log.contains(&segment(10, 25, &[(0, 10), (1, 20), (2, 20)])), "epoch 1 has no record");
    }

    #[test]
    fn records_below_the_log_start_offset_do_not_matter() {
        let log = lineage(&[(2, 30), (3, 50)], 90);
        assert!(log.contains(&segment(10, 40, &[(0, 10), (1, 15), (2, 20)])));
        let gone = segment(10, 29, &[(0, 10), (2, 20)]);
        assert!(!log.contains(&gone) && !log.has_begin_of(&gone), "nothing of it is left");
        assert!(!lineage(&[], 0).contains(&segment(0, 9, &[(0, 0)])));
    }

    #[test]
    fn only_a_gapless_run_of_live_segments_counts_as_copied() {
        let log = lineage(&[(0, 0), (2, 20), (3, 50)], 90);
        let copied_to = |segments: &[RemoteLogSegmentMetadata], from| {
            log.copied_to(&segments.iter().cloned().map(Arc::new).collect::<Vec<_>>(), from)
        };
        let (first, second) = (segment(0, 29, &[(0, 0), (2, 20)]), segment(30, 59, &[(2, 30), (3, 50)]));
        assert_eq!(copied_to(&[first.clone(), second.clone()], 0), 60);
        assert_eq!(copied_to(std::slice::from_ref(&second), 0), 0, "the first segment is deleted");
        let deleted = RemoteLogSegmentMetadata { state: RemoteLogSegmentState::DeleteSegmentStarted, ..first };
        assert_eq!(copied_to(&[deleted, second], 5), 5);
        let deposed = segment(10, 39, &[(0, 10)]);
        assert_eq!(copied_to(std::slice::from_ref(&deposed), 15), 20, "the log has epoch 2 from 20 on");
        assert_eq!(copied_to(&[deposed.clone(), segment(15, 95, &[(0, 15), (2, 20), (3, 50)])], 15), 90, "the log end");
        assert_eq!((log.end_after(&deposed, 12), log.end_after(&deposed, 30)), (20, 40));
    }

    #[test]
    fn an_epoch_has_its_offsets() {
        let log = lineage(&[(0, 0), (2, 20), (3, 50)], 90);
        assert_eq!(
            [(0, 19), (0, 20), (2, 49), (1, 20), (3, 89), (3, 90)].map(|(e, o)| log.has(e, o)),
            [true, false, true, false, true, false]
        );
        assert_eq!(log.from(30), [(2, 30), (3, 50)]);
    }
}
