//! How stores of windows follow a watermark. Rows do not expire until it has passed them, so a store can span any
//! number of segments, and no read may visit them all.

use std::ops::{Bound, Range};

use twox_hash::XxHash3_64;

use super::segments::{LongSessions, segment_of};
use super::{StateStore, StoreKind};
use crate::serde::split_session_key;
use crate::{BoxError, Window};

/// The number of segments that a read visits without checking which ones have rows.
const FEW_SEGMENTS: u64 = 6;

/// Segment numbers in ascending order: a range, which needs no allocation, and then a list.
pub(super) struct SegmentList(Range<u64>, Vec<u64>);

impl SegmentList {
    pub(super) fn numbers(self) -> impl DoubleEndedIterator<Item = u64> {
        self.0.chain(self.1)
    }
}

impl StoreKind {
    pub(crate) fn has_windows(self) -> bool {
        matches!(self, Self::Window { .. } | Self::Session { .. })
    }

    /// Whether the store has windows that are emitted when they close.
    pub(crate) fn has_final_results(self) -> bool {
        matches!(self, Self::Window { time_ordered: true, .. } | Self::Session { emits_on_close: true, .. })
    }

    pub(crate) fn follows_watermark(self) -> bool {
        self.has_windows()
            || matches!(self, Self::JoinBuffer | Self::TimeOrdered | Self::Batch { needs_watermark: true })
    }

    /// Whether the store's processor can emit records for times that its input has already passed.
    pub(crate) fn delays_output(self) -> bool {
        matches!(self, Self::JoinBuffer | Self::Batch { needs_watermark: true })
    }
}

impl StateStore {
    /// Sets the watermark without I/O. Expired rows are removed by the next write.
    pub(crate) fn reset_watermark(&mut self, watermark_ms: i64) {
        (self.segments.watermark_ms, self.long_sessions) = (watermark_ms, None);
    }

    pub(crate) fn raise_watermark(&mut self, watermark_ms: i64) -> Result<(), BoxError> {
        let before = self.segments.segment(self.segments.watermark_ms);
        self.segments.watermark_ms = watermark_ms;
        let (segments, current) = (self.segments, self.segments.segment(watermark_ms));
        if let Some(expired) = self.segments.observe(-1) {
            self.bytes.remove_below(&expired)?;
        }
        match &mut self.long_sessions {
            Some(long) if current > before => long.retain(|(_, end_ms, _)| segments.segment(*end_ms) > current + 1),
            None if matches!(self.spec.kind, StoreKind::Session { .. }) => {
                let mut long = LongSessions::new();
                for row in self.bytes.range(Bound::Included(&(current + 2).to_be_bytes()), Bound::Unbounded) {
                    let (row_key, _) = row?;
                    let session = row_key.get(8..).and_then(split_session_key);
                    long.extend(session.and_then(|(key, window)| self.long_session(key, window)));
                }
                self.long_sessions = Some(long);
            }
            _ => {}
        }
        Ok(())
    }

    /// The last segment that is searched directly for sessions that start at a time or earlier.
    fn last_near_segment(&self, start_ms: i64) -> u64 {
        self.segments.segment(start_ms.max(self.segments.watermark_ms)) + 1
    }

    fn long_session(&self, key: &[u8], window: Window) -> Option<(u64, i64, i64)> {
        let is_long = window.end_ms.saturating_sub(window.start_ms) > self.segments.interval_ms
            && self.segments.segment(window.end_ms) > self.last_near_segment(window.start_ms);
        is_long.then(|| (XxHash3_64::oneshot(key), window.end_ms, window.start_ms))
    }

    /// To be called when a session is written or removed.
    pub(super) fn index_session(&mut self, key: &[u8], window: Window, exists: bool) {
        let (Some(entry), Some(long)) = (self.long_session(key, window), &mut self.long_sessions) else { return };
        if exists {
            long.insert(entry);
        } else {
            long.remove(&entry);
        }
    }

    /// The segments that may have sessions of a key with an earliest end and a latest start.
    pub(super) fn session_segments(&self, key: &[u8], end_ms: i64, start_ms: i64) -> Result<SegmentList, BoxError> {
        let first = self.segments.segment(end_ms);
        let Some(long) = &self.long_sessions else { return self.segments_between(first, u64::MAX) };
        let near = self.last_near_segment(start_ms);
        let mut segments = self.segments_between(first, near)?;
        if !long.is_empty() && near < self.segments.segment(self.segments.observed_ms) {
            let key = XxHash3_64::oneshot(key);
            let later = long.range((key, end_ms, 0)..=(key, i64::MAX, i64::MAX));
            let overlapping = later.filter(|session| session.2 <= start_ms);
            segments.1.extend(overlapping.map(|session| self.segments.segment(session.1)).filter(|last| *last > near));
            segments.1.dedup();
        }
        Ok(segments)
    }

    /// The segments of a range that may have rows.
    pub(super) fn segments_between(&self, mut first: u64, last: u64) -> Result<SegmentList, BoxError> {
        let last = last.min(self.segments.segment(self.segments.observed_ms));
        if last.saturating_sub(first) < FEW_SEGMENTS {
            return Ok(SegmentList(first..last + 1, Vec::new()));
        }
        let (mut found, end) = (Vec::new(), (last + 1).to_be_bytes());
        while let Some(row) = self.bytes.range(Bound::Included(&first.to_be_bytes()), Bound::Excluded(&end)).next() {
            let segment = segment_of(&row?.0)?;
            found.push(segment);
            if segment == last {
                break;
            }
            first = segment + 1;
        }
        Ok(SegmentList(0..0, found))
    }
}
