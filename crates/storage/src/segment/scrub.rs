//! Verifies a part of a segment for the [scrubber](crate::scrubber), by the same rules as a read, but on the device.

use std::sync::Arc;

use ottla_env::fs::File;

use super::integrity::{DamagedRange, Findings};
use super::walk::Walk;
use super::{Around, Bounds, Segment, Until};
use crate::access::Access;
use crate::batch_scan::BatchAt;
use crate::error::StorageError;

/// A segment as it was at one moment. It can be read without a lock, but the result may be outdated afterward.
#[derive(Debug)]
pub(crate) struct SegmentScrub {
    pub(crate) segment: Arc<Segment>,
    pub(crate) size: u64,
    bounds: Bounds,
    log_start_offset: i64,
    cuts: u64,
}

/// The position up to which a segment was read, and the damaged ranges before it.
pub(crate) type Scrubbed = Result<(u64, Vec<DamagedRange>), StorageError>;

impl SegmentScrub {
    /// The caller must prevent changes of the log.
    pub(crate) fn new(segment: Arc<Segment>, bounds: Bounds, log_start_offset: i64) -> Self {
        Self { size: segment.size(), cuts: segment.integrity.cuts(), segment, bounds, log_start_offset }
    }

    /// Whether the segment has only grown since. `bounds` are the current ones.
    pub(crate) fn is_current(&self, bounds: &Bounds) -> bool {
        let rules = |bounds: &Bounds| (bounds.next_segment, bounds.may_have_gap, bounds.compacted);
        self.segment.integrity.cuts() == self.cuts && rules(bounds) == rules(&self.bounds)
    }

    /// Reads about `bytes` from `position` on, which need not be the start of a batch.
    pub(crate) fn read(&self, position: u64, bytes: u64) -> Scrubbed {
        // Opening the file by its name also detects a deletion that an open descriptor hides.
        let file = self.segment.on_device()?;
        let position = position.max(self.start_position());
        let anchor = self.anchor(&file, position);
        // Without a usable index, each step begins at the start of the file. Doubling keeps the total linear.
        let end = position + bytes.max(position - anchor.map_or(0, |at| at.position));
        let walk = |anchor| Walk::new(&self.segment, &file, self.size, &self.bounds, anchor).run(&Until::position(end));
        match walk(anchor)? {
            Some(scrubbed) => Ok(scrubbed),
            // The anchor is damaged. A walk without one always has a result.
            None => Ok(walk(None)?.unwrap_or((self.size, Vec::new()))),
        }
    }

    /// Where a read of the log start offset would begin. An operator may have deleted records because of a bad sector.
    pub(crate) fn start_position(&self) -> u64 {
        if self.log_start_offset <= self.segment.base_offset() {
            return 0;
        }
        let entry = self.segment.offsets.floor(self.log_start_offset, Access::MayWait).ok().flatten();
        entry.map(|entry| entry.position).filter(|position| *position < self.size).unwrap_or(0)
    }

    /// A batch at or before `position`, and after all known damage before it. `None` stands for the first batch.
    fn anchor(&self, file: &Arc<File>, position: u64) -> Option<BatchAt> {
        if position == 0 {
            return None;
        }
        let ends = self.segment.damaged().into_iter().map(|range| range.end_position);
        let damage_end = ends.filter(|end| *end <= position).max();
        let indexed = self.segment.anchor(file, Around::Position(position), self.size).ok().flatten();
        indexed
            .filter(|at| Some(at.position) >= damage_end)
            .or_else(|| self.segment.scanner(file, damage_end?, self.size).next().ok()?)
            .filter(|at| at.position <= position)
    }

    /// Records and logs a damaged range, unless it is known. The intact bytes do not count as verified for reads,
    /// because those use the page cache.
    pub(crate) fn report(&self, range: DamagedRange) {
        let findings = Findings { cuts: self.cuts, from: range.position, to: range.end_position, damaged: vec![range] };
        self.segment.integrity.record(findings).iter().flatten().for_each(|range| self.segment.tell(range));
    }
}
