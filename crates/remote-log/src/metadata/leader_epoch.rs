//! The copied segments of one leader epoch. Kafka class: `RemoteLogLeaderEpochState`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_protocol::Uuid;

use crate::RemoteLogSegmentMetadata;

/// A copied segment that fetches can read.
#[derive(Debug)]
struct Readable {
    /// Last offset that the epoch has in the segment.
    end: i64,
    metadata: Arc<RemoteLogSegmentMetadata>,
}

/// The copied segments of one leader epoch.
#[derive(Debug, Default)]
pub(super) struct LeaderEpochState {
    /// Segments by the first offset that the epoch has in them. Their ends grow with their starts: if any segment has
    /// an offset, it is the last one that starts at or before the offset.
    readable: BTreeMap<i64, Readable>,
    /// Segments that lie within a readable one, by their first offset and ID.
    hidden: BTreeMap<(i64, Uuid), Readable>,
    highest_offset: Option<i64>,
}

impl LeaderEpochState {
    /// The segment that has `offset`.
    pub(super) fn find(&self, offset: i64) -> Option<&Arc<RemoteLogSegmentMetadata>> {
        let (_, last) = self.readable.range(..=offset).next_back()?;
        (offset <= last.end).then_some(&last.metadata)
    }

    /// The highest offset that was ever copied, also if its segment is deleted by now.
    pub(super) fn highest_offset(&self) -> Option<i64> {
        self.highest_offset
    }

    /// Makes a copied segment readable, which has the offsets `start` to `end` of the epoch.
    ///
    /// After a change of leaders several segments can have the same offsets. The newest one replaces those that lie
    /// within it. A segment within a longer one is not read: it would hide the rest of the longer one.
    pub(super) fn copied(&mut self, start: i64, end: i64, metadata: &Arc<RemoteLogSegmentMetadata>) {
        self.highest_offset = self.highest_offset.max(Some(end));
        if start <= end {
            self.insert(start, Readable { end, metadata: Arc::clone(metadata) });
        }
    }

    fn insert(&mut self, start: i64, segment: Readable) {
        if self.readable.range(..=start).next_back().is_some_and(|(_, other)| other.end > segment.end) {
            self.hidden.insert((start, segment.metadata.id.id), segment);
            return;
        }
        let within = self.readable.range(start..).take_while(|(_, other)| other.end <= segment.end);
        for start in within.map(|(start, _)| *start).collect::<Vec<_>>() {
            self.hidden.extend(self.readable.remove(&start).map(|other| ((start, other.metadata.id.id), other)));
        }
        self.hidden.remove(&(start, segment.metadata.id.id));
        self.readable.insert(start, segment);
    }

    /// Makes a segment unreadable, and those that it has hidden readable again. A leader deletes the redundant copy of
    /// a former leader, which may have finished in the meantime.
    pub(super) fn delete(&mut self, start: i64, id: Uuid) {
        self.hidden.remove(&(start, id));
        let Some(end) = self.readable.get(&start).filter(|s| s.metadata.id.id == id).map(|s| s.end) else { return };
        self.readable.remove(&start);
        let within = self.hidden.range((start, Uuid([0; 16]))..).take_while(|((first, _), _)| *first <= end);
        for key in within.map(|(key, _)| *key).collect::<Vec<_>>() {
            if let Some(segment) = self.hidden.remove(&key) {
                self.insert(key.0, segment);
            }
        }
    }
}
