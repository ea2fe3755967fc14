//! Decides which offset of each partition may be committed while records are processed out of order. Pure.
//!
//! That offset is the first unfinished record, or the consumer's position if there is none. Only unfinished records are
//! stored, so gaps between offsets need no handling, and finished records after a stuck one take no memory.
//!
//! A record belongs to the version that its partition had in the [assignment](crate::consumer::assignment). Versions
//! are never reused, so a completion from before a seek, a reset or a new assignment matches nothing.

use std::collections::BTreeMap;

use crate::TopicPartition;
use crate::consumer::OffsetAndMetadata;
use crate::consumer::flush::Offsets;

/// An offset with the leader epoch that a commit of it carries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) offset: i64,
    pub(super) leader_epoch: i32,
}

/// An unfinished record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Pending {
    pub(super) at: Position,
    pub(super) returned_ms: i64,
    pub(super) is_dropped: bool,
}

#[derive(Debug)]
struct Partition {
    version: u64,
    /// Every returned record is before it.
    position: Position,
    /// The records whose completion the application holds, by offset.
    in_progress: BTreeMap<i64, Pending>,
    /// The dropped record with the lowest offset. No commit can reach the others.
    dropped: Option<Pending>,
    is_drop_reported: bool,
    /// Whether the partition is no longer read, but can still be committed.
    is_revoked: bool,
    /// Whether a commit would apply to a new topic with the same name.
    seems_recreated: bool,
}

impl Partition {
    fn new(version: u64, position: Position) -> Self {
        Self {
            version,
            position,
            in_progress: BTreeMap::new(),
            dropped: None,
            is_drop_reported: false,
            is_revoked: false,
            seems_recreated: false,
        }
    }

    fn first_unfinished(&self) -> Option<Pending> {
        self.in_progress.values().next().copied().into_iter().chain(self.dropped).min_by_key(|record| record.at.offset)
    }
}

/// The partitions that have a position, and their unfinished records.
#[derive(Debug, Default)]
pub(super) struct Tracker {
    partitions: BTreeMap<TopicPartition, Partition>,
}

impl Tracker {
    /// Sets the position of a partition. A new version discards the records of the previous one.
    pub(super) fn set_position(&mut self, tp: &TopicPartition, version: u64, position: Position) {
        match self.partitions.get_mut(tp).filter(|partition| partition.version == version) {
            Some(partition) => partition.position = position,
            None => drop(self.partitions.insert(tp.clone(), Partition::new(version, position))),
        }
    }

    /// The unfinished record that a new version would skip if it began at `offset`.
    pub(super) fn skipped_by(&self, tp: &TopicPartition, offset: i64) -> Option<i64> {
        Some(self.partitions.get(tp)?.first_unfinished()?.at.offset).filter(|first| *first < offset)
    }

    pub(super) fn version(&self, tp: &TopicPartition) -> Option<u64> {
        Some(self.partitions.get(tp)?.version)
    }

    pub(super) fn set_seems_recreated(&mut self, tp: &TopicPartition, seems_recreated: bool) {
        if let Some(partition) = self.partitions.get_mut(tp) {
            partition.seems_recreated = seems_recreated;
        }
    }

    /// Adds a record that the application receives. `next` is the position after it.
    pub(super) fn begin(&mut self, tp: &TopicPartition, version: u64, at: Position, next: Position, now_ms: i64) {
        self.set_position(tp, version, next);
        if let Some(partition) = self.partitions.get_mut(tp) {
            partition.in_progress.insert(at.offset, Pending { at, returned_ms: now_ms, is_dropped: false });
        }
    }

    /// Ends the processing of a record. Returns whether it was the last one in progress of a revoked partition.
    pub(super) fn end(&mut self, tp: &TopicPartition, version: u64, offset: i64, is_finished: bool) -> bool {
        let Some(partition) = self.partitions.get_mut(tp).filter(|p| p.version == version) else { return false };
        let Some(record) = partition.in_progress.remove(&offset) else { return false };
        if !is_finished && partition.dropped.is_none_or(|first| offset < first.at.offset) {
            partition.dropped = Some(Pending { is_dropped: true, ..record });
        }
        partition.is_revoked && partition.in_progress.is_empty()
    }

    /// The offsets that may be committed. For one version of a partition, they never decrease.
    pub(super) fn offsets(&self) -> Offsets {
        let offset = |partition: &Partition| {
            let Position { offset, leader_epoch } = partition.first_unfinished().map_or(partition.position, |r| r.at);
            OffsetAndMetadata { offset, leader_epoch, metadata: String::new() }
        };
        let valid = self.partitions.iter().filter(|(_, partition)| !partition.seems_recreated);
        valid.map(|(tp, partition)| (tp.clone(), offset(partition))).collect()
    }

    /// The first unfinished record of each partition that has one.
    pub(super) fn unfinished(&self) -> impl Iterator<Item = (&TopicPartition, Pending)> {
        self.partitions.iter().filter_map(|(tp, partition)| Some((tp, partition.first_unfinished()?)))
    }

    /// Returns a dropped record of a partition that is still read, once for each version.
    pub(super) fn take_dropped(&mut self) -> Option<(TopicPartition, i64)> {
        self.partitions.iter_mut().find_map(|(tp, partition)| {
            let record = partition.dropped.filter(|_| !partition.is_drop_reported && !partition.is_revoked)?;
            partition.is_drop_reported = true;
            Some((tp.clone(), record.at.offset))
        })
    }

    /// Marks a partition as revoked. Its records can be finished and committed until [`Self::release`].
    pub(super) fn revoke(&mut self, tp: &TopicPartition) {
        if let Some(partition) = self.partitions.get_mut(tp) {
            partition.is_revoked = true;
        }
    }

    /// The versions of the revoked partitions.
    pub(super) fn revoked(&self) -> Vec<u64> {
        self.partitions.values().filter(|partition| partition.is_revoked).map(|partition| partition.version).collect()
    }

    /// Whether a revoked partition has a record in progress.
    pub(super) fn is_draining(&self) -> bool {
        self.partitions.values().any(|partition| partition.is_revoked && !partition.in_progress.is_empty())
    }

    /// Removes the partitions with these versions.
    pub(super) fn release(&mut self, versions: &[u64]) {
        self.partitions.retain(|_, partition| !versions.contains(&partition.version));
    }

    /// Keeps the partitions for which `keep` is true. Its second argument is whether the partition is revoked.
    pub(super) fn retain(&mut self, keep: impl Fn(&TopicPartition, bool) -> bool) {
        self.partitions.retain(|tp, partition| keep(tp, partition.is_revoked));
    }
}

#[cfg(test)]
mod tests;
