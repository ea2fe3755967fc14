//! The remote segments of one partition. Kafka class: `RemoteLogMetadataCache`. Pure.
//!
//! ```text
//!   add ──> CopySegmentStarted ──> CopySegmentFinished ──> DeleteSegmentStarted ──> DeleteSegmentFinished
//!                    └──────────────────────────────────────────┘                      (forgotten)
//! ```
//!
//! Fetches see segments in state `CopySegmentFinished`, lists also those whose copy or deletion has begun. A repeated
//! record changes nothing, so writers may repeat records whose outcome they do not know.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_protocol::Uuid;

use super::leader_epoch::LeaderEpochState;
use crate::RemoteLogSegmentState::{
    CopySegmentFinished, CopySegmentStarted, DeleteSegmentFinished, DeleteSegmentStarted,
};
use crate::{RemoteLogSegmentMetadata, RemoteLogSegmentMetadataUpdate, RemoteLogSegmentState};

/// Why a record changes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refusal {
    /// The segment was never added, or is deleted.
    #[error("No remote log segment metadata found")]
    Unknown,
    /// The segment cannot take this state.
    #[error("Current state: {} can not be transitioned to target state: {to}", .from.map_or("null".to_owned(), |from| from.to_string()))]
    Transition {
        /// State of the segment; `None` for a new one.
        from: Option<RemoteLogSegmentState>,
        to: RemoteLogSegmentState,
    },
}

/// The remote segments of one partition.
#[derive(Debug, Default)]
pub(super) struct RemoteLogMetadataCache {
    segments: BTreeMap<Uuid, Arc<RemoteLogSegmentMetadata>>,
    /// Epochs stay when their segments are deleted: the highest offset tells the leader what was copied.
    epochs: BTreeMap<i32, LeaderEpochState>,
    /// The highest end offset of the finished segments that were deleted, by their last leader epoch.
    pub(super) deleted: BTreeMap<i32, i64>,
}

impl RemoteLogMetadataCache {
    /// Adds a segment whose copy begins.
    pub(super) fn add(&mut self, metadata: RemoteLogSegmentMetadata) -> Result<(), Refusal> {
        let from = self.segments.get(&metadata.id.id).map(|known| known.state);
        if metadata.state != CopySegmentStarted || !matches!(from, None | Some(CopySegmentStarted)) {
            return Err(Refusal::Transition { from, to: metadata.state });
        }
        self.segments.insert(metadata.id.id, Arc::new(metadata));
        Ok(())
    }

    /// Changes the state of a segment.
    pub(super) fn update(&mut self, update: RemoteLogSegmentMetadataUpdate) -> Result<(), Refusal> {
        let known = self.segments.get(&update.id.id).ok_or(Refusal::Unknown)?;
        if !can_become(known.state, update.state) {
            return Err(Refusal::Transition { from: Some(known.state), to: update.state });
        }
        if (known.state, update.state) == (CopySegmentFinished, DeleteSegmentStarted)
            && let Some((epoch, _)) = known.segment_leader_epochs.last_key_value()
        {
            let highest = self.deleted.entry(*epoch).or_default();
            *highest = known.end_offset.max(*highest);
        }
        let metadata = Arc::new(updated(known, update));
        let (id, state) = (metadata.id.id, metadata.state);
        for (epoch, start, end) in epochs(&metadata) {
            let epoch = self.epochs.entry(epoch).or_default();
            if state == CopySegmentFinished {
                epoch.copied(start, end, &metadata);
            } else {
                epoch.delete(start, id);
            }
        }
        if state == DeleteSegmentFinished {
            self.segments.remove(&id);
        } else {
            self.segments.insert(id, metadata);
        }
        Ok(())
    }

    /// A segment by its id.
    pub(super) fn segment(&self, id: Uuid) -> Option<&Arc<RemoteLogSegmentMetadata>> {
        self.segments.get(&id)
    }

    /// The copied segment with the record at `offset` that was written in `leader_epoch`.
    pub(super) fn find(&self, leader_epoch: i32, offset: i64) -> Option<&Arc<RemoteLogSegmentMetadata>> {
        self.epochs.get(&leader_epoch)?.find(offset)
    }

    /// The first copied segment with a transaction index, of those that follow each other without a gap from `offset`
    /// on.
    pub(super) fn next_with_txn_index(&self, epoch: i32, offset: i64) -> Option<&Arc<RemoteLogSegmentMetadata>> {
        let mut segment = self.find(epoch, offset)?;
        while segment.is_txn_index_empty {
            segment = self.find(epoch, segment.end_offset.checked_add(1)?)?;
        }
        Some(segment)
    }

    /// The highest offset of `leader_epoch` that was copied.
    pub(super) fn highest_offset(&self, leader_epoch: i32) -> Option<i64> {
        self.epochs.get(&leader_epoch)?.highest_offset()
    }

    /// All segments, by start offset.
    pub(super) fn list(&self) -> Vec<Arc<RemoteLogSegmentMetadata>> {
        sorted(self.segments.values())
    }

    /// The segments with records of `leader_epoch`, by start offset.
    pub(super) fn list_epoch(&self, leader_epoch: i32) -> Vec<Arc<RemoteLogSegmentMetadata>> {
        sorted(self.segments_of(leader_epoch))
    }

    /// Bytes of the segments with records of `leader_epoch`.
    pub(super) fn size(&self, leader_epoch: i32) -> u64 {
        self.segments_of(leader_epoch).map(|s| u64::try_from(s.segment_size_in_bytes).unwrap_or(0)).sum()
    }

    fn segments_of(&self, leader_epoch: i32) -> impl Iterator<Item = &Arc<RemoteLogSegmentMetadata>> {
        self.segments.values().filter(move |s| s.segment_leader_epochs.contains_key(&leader_epoch))
    }
}

fn sorted<'a>(segments: impl Iterator<Item = &'a Arc<RemoteLogSegmentMetadata>>) -> Vec<Arc<RemoteLogSegmentMetadata>> {
    let mut segments: Vec<_> = segments.cloned().collect();
    segments.sort_by_key(|segment| segment.start_offset);
    segments
}

/// Whether an update may change a segment's state like this.
fn can_become(from: RemoteLogSegmentState, to: RemoteLogSegmentState) -> bool {
    match to {
        CopySegmentStarted => false,
        CopySegmentFinished => matches!(from, CopySegmentStarted | CopySegmentFinished),
        DeleteSegmentStarted => matches!(from, CopySegmentStarted | CopySegmentFinished | DeleteSegmentStarted),
        DeleteSegmentFinished => from == DeleteSegmentStarted,
    }
}

fn updated(known: &RemoteLogSegmentMetadata, update: RemoteLogSegmentMetadataUpdate) -> RemoteLogSegmentMetadata {
    RemoteLogSegmentMetadata {
        broker_id: update.broker_id,
        event_timestamp_ms: update.event_timestamp_ms,
        custom_metadata: update.custom_metadata.or_else(|| known.custom_metadata.clone()),
        state: update.state,
        ..known.clone()
    }
}

/// The leader epochs of a segment, each with its first and last offset there. No epoch ends after the segment, whatever
/// a record says: a search that goes from segment to segment moves forward.
fn epochs(metadata: &RemoteLogSegmentMetadata) -> impl Iterator<Item = (i32, i64, i64)> {
    let starts = metadata.segment_leader_epochs.iter();
    let ends = starts
        .clone()
        .skip(1)
        .map(|(_, next)| next.saturating_sub(1).min(metadata.end_offset))
        .chain([metadata.end_offset]);
    starts.zip(ends).map(|((epoch, start), end)| (*epoch, *start, end))
}

#[cfg(test)]
mod tests;
