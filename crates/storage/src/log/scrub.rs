//! One step of the [scrubber](crate::scrubber) in a log.
//!
//! The step reads without a lock, so a truncation, a swap or a deletion can make an intact segment look damaged.
//! It therefore reports damage only if the log still has the same segment, with the same bytes and neighbors.

use std::io::ErrorKind;
use std::sync::Arc;

use ottla_env::fs;

use super::Log;
use crate::error::StorageError;
use crate::segment::{Scrubbed, Segment, SegmentScrub};

/// The least progress of a step whose read has failed.
const SKIPPED_BYTES_MIN: u64 = 1 << 20;

/// A byte of a log. It stays usable after any change of the log, because replaced bytes are new and need no check.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ScrubPosition {
    /// Base offset of the segment.
    pub(crate) segment: i64,
    pub(crate) position: u64,
}

impl ScrubPosition {
    fn end_of(segment: &Segment) -> Self {
        Self { segment: segment.base_offset(), position: segment.size() }
    }

    /// The number of a segment's bytes that precede this position.
    fn within(self, segment: &Segment) -> u64 {
        if segment.base_offset() == self.segment { self.position.min(segment.size()) } else { 0 }
    }
}

/// The outcome of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ScrubStep {
    Advanced {
        to: ScrubPosition,
        bytes: u64,
    },
    /// The log has changed, or the system has refused a call.
    Retry,
    /// Nothing is left, or the log is no longer in use.
    Finished,
}

impl Log {
    /// The position after the last batch.
    pub(crate) fn scrub_end(&self) -> ScrubPosition {
        self.segments.read().active().map(|active| ScrubPosition::end_of(active)).unwrap_or_default()
    }

    /// The number of bytes from a position on.
    pub(crate) fn bytes_to_scrub(&self, from: ScrubPosition) -> u64 {
        let segments = self.segments.read();
        let rest = segments.iter().filter(|segment| segment.base_offset() >= from.segment);
        rest.map(|segment| segment.size().saturating_sub(from.within(segment))).sum()
    }

    /// Verifies about `bytes` of one segment on the device, and reports damage as a read does. Blocks.
    pub(crate) fn scrub(&self, from: ScrubPosition, bytes: u64) -> ScrubStep {
        let Some((scrub, position)) = self.begin_scrub(from) else { return ScrubStep::Finished };
        self.finish_scrub(&scrub, position, scrub.read(position, bytes))
    }

    /// The next segment to read, and the position in it.
    pub(crate) fn begin_scrub(&self, from: ScrubPosition) -> Option<(SegmentScrub, u64)> {
        let _no_change = (self.flushing.lock(), self.appender.lock());
        self.check_usable().ok()?;
        let has_more = |segment: &&Arc<Segment>| segment.size() > 0 && ScrubPosition::end_of(segment) > from;
        let segment = self.segments.read().from(from.segment.max(self.log_start_offset())).find(has_more).cloned()?;
        let (position, bounds) = (from.within(&segment), self.bounds(&segment));
        Some((SegmentScrub::new(segment, bounds, self.log_start_offset()), position))
    }

    /// Reports what a read from `position` has found, unless a change of the log may explain it.
    pub(crate) fn finish_scrub(&self, scrub: &SegmentScrub, position: u64, read: Scrubbed) -> ScrubStep {
        let segment = &scrub.segment;
        let first = || position.max(scrub.start_position());
        let end = match &read {
            Ok((end, _)) => *end,
            // The failure may precede `position`, because a step begins with an earlier batch.
            Err(error) => error
                .failed_read()
                .map_or(scrub.size, |(_, failed)| failed.end.max(first() + SKIPPED_BYTES_MIN).min(scrub.size)),
        };
        let to = ScrubPosition { segment: segment.base_offset(), position: end };
        let advanced = ScrubStep::Advanced { to, bytes: end.saturating_sub(position) };
        if read.as_ref().is_ok_and(|(_, damaged)| damaged.is_empty()) && segment.unreadable().is_none() {
            return advanced;
        }
        let _no_removal = self.flushing.lock();
        let is_held = self.segments.read().holds(segment);
        if !is_held || self.check_usable().is_err() || !scrub.is_current(&self.bounds(segment)) {
            return ScrubStep::Retry;
        }
        match read {
            Ok((_, mut damaged)) => {
                damaged.retain(|range| range.end_offset > self.log_start_offset());
                damaged.into_iter().for_each(|range| scrub.report(range));
                segment.record_readable(position..end);
            }
            Err(error) => match &error {
                StorageError::Io(io) | StorageError::Open(io) if fs::is_refusal(io) => return ScrubStep::Retry,
                _ if error.is_missing_file() => self.suspect_files_after(&error),
                StorageError::Io(io) | StorageError::Open(io) if io.kind() != ErrorKind::PermissionDenied => {
                    segment.record_unreadable(first()..end, io, self.log_start_offset());
                }
                _ => {
                    tracing::warn!(event = "scrub_segment_skipped", path = %segment.log_path().display(), %error,
                    "cannot scrub a segment; retrying in the next pass")
                }
            },
        }
        advanced
    }
}
