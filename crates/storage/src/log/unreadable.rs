//! Failed reads of segments. They leave the log directory online, and are retried until they succeed or until a
//! [repair](super::SegmentRepair) has replaced the segment. Only an operator gives up the records.

use std::ops::Range;
use std::sync::Arc;

use ottla_env::time;
use ottla_protocol::Uuid;

use super::{Log, ScrubPosition};
use crate::error::StorageError;
use crate::file_names::{LOG, parse_offset_file};
use crate::segment::{Segment, Unreadable};

/// Bytes of one step of a retry. The unreadable range shrinks with each step that succeeds.
const STEP_BYTES: u64 = 1 << 20;

#[doc(hidden)]
impl Log {
    /// The offsets above the log start offset whose last read has failed, ascending. Their bytes may be intact.
    #[must_use]
    pub fn unreadable_offsets(&self) -> Vec<Range<i64>> {
        self.unreadable_segments().iter().map(|(_, known)| self.above_start(&known.offsets)).collect()
    }

    /// Reads the unreadable ranges whose backoff has ended from the device. Returns those that have failed again and
    /// should be copied from another replica. Blocks.
    #[must_use]
    pub fn retry_unreadable(&self) -> Vec<Range<i64>> {
        let mut failed = Vec::new();
        for (segment, mut known) in self.unreadable_segments() {
            if !known.is_due(time::monotonic_ms()) {
                continue;
            }
            loop {
                let position = known.positions.start;
                self.scrub(ScrubPosition { segment: segment.base_offset(), position }, STEP_BYTES);
                let Some(rest) = segment.unreadable() else { break };
                known = rest;
                if known.positions.start <= position {
                    let now_ms = time::monotonic_ms();
                    segment.postpone_retry(now_ms);
                    failed.extend(known.needs_repair(now_ms).then(|| self.above_start(&known.offsets)));
                    break;
                }
            }
        }
        failed
    }

    /// Whether a range has been unreadable for a minute.
    #[must_use]
    pub fn has_lasting_read_error(&self) -> bool {
        self.unreadable_segments().iter().any(|(_, known)| known.is_lasting(time::monotonic_ms()))
    }

    /// Whether the page cache still has one of the [unreadable ranges](Self::unreadable_offsets), and its segment has
    /// no other damage that would make a repair fail. Blocks.
    #[must_use]
    pub fn is_in_page_cache(&self, unreadable: &Range<i64>) -> bool {
        let found = self.unreadable_segments().into_iter().find(|(_, known)| known.offsets.end == unreadable.end);
        let Some((segment, known)) = found.filter(|(segment, _)| !segment.is_damaged()) else { return false };
        let (position, len) = (known.positions.start, known.positions.end - known.positions.start);
        segment.file().is_ok_and(|file| file.is_cached(position, len) && file.load(position, len).is_ok())
    }

    pub(super) fn has_failed_retry(&self) -> bool {
        self.unreadable_segments().iter().any(|(_, known)| known.is_confirmed())
    }

    /// Returns whether `error` is a failed read of a segment, and records that range as unreadable. The metadata log
    /// is excluded, because nothing retries or repairs it.
    pub(crate) fn record_failed_read(&self, error: &StorageError) -> bool {
        let (StorageError::Io(io), Some((path, positions))) = (error, error.failed_read()) else { return false };
        // An open file keeps the name that it had during a compaction.
        let name = path.file_name().and_then(|name| parse_offset_file(name.to_str()?));
        let Some((base_offset, _)) = name.filter(|(_, suffix)| suffix.starts_with(LOG)) else { return false };
        if self.topic_id == Uuid::METADATA_TOPIC {
            return false;
        }
        let segment =
            self.segments.read().floor(base_offset).filter(|found| found.base_offset() == base_offset).cloned();
        segment.inspect(|segment| segment.record_unreadable(positions, io, self.log_start_offset()));
        true
    }

    fn unreadable_segments(&self) -> Vec<(Arc<Segment>, Unreadable)> {
        if self.dir().damage_found() == 0 {
            return Vec::new();
        }
        let (segments, start) = (self.segments.read(), self.log_start_offset());
        let unreadable = segments.iter().filter_map(|segment| segment.unreadable().map(|known| (segment, known)));
        unreadable.filter(|(_, known)| known.offsets.end > start).map(|(s, known)| (Arc::clone(s), known)).collect()
    }

    fn above_start(&self, offsets: &Range<i64>) -> Range<i64> {
        offsets.start.max(self.log_start_offset())..offsets.end
    }
}
