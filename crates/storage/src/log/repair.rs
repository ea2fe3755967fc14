//! Replaces damaged records by the same bytes of another replica. Followers append batches as their leader wrote them,
//! so the files of all replicas are equal there, unless compaction has rewritten one of them.

use super::Log;
use crate::batch_scan::{check_crc, read_head};
use crate::error::StorageError;
use crate::segment::{Around, DamagedRange, Until};
use ottla_protocol::record_batch::entry_size;

impl Log {
    /// Writes `batches` over a damaged range and syncs them. Returns false if they do not fill the range exactly, or if
    /// the range has gone.
    ///
    /// # Errors
    /// When the file cannot be written. The log directory is then offline.
    pub fn repair(&self, range: &DamagedRange, batches: &[u8]) -> Result<bool, StorageError> {
        if !fits(range, batches) {
            return Ok(false);
        }
        // No truncation and no replacement of segments meanwhile.
        let _no_append = self.appender.lock();
        let segment = self.segments.read().floor(range.segment).cloned();
        let Some(segment) = segment.filter(|segment| segment.damaged().contains(range)) else { return Ok(false) };
        self.or_offline(segment.repair(range, batches))?;
        self.set_uncleanable(false);
        Ok(true)
    }

    /// Verifies the closed segments up to the first one with new damage, which [`Self::damaged`] then reports for a
    /// repair. Includes bytes that this process wrote, which reads do not verify.
    pub(crate) fn find_damage(&self) {
        let mut closed = self.all_segments();
        closed.pop();
        for segment in closed {
            if !matches!(segment.verify(Around::Position(0), Until::END, &self.bounds(&segment)), Ok(false)) {
                return;
            }
        }
    }
}

/// Whether the batches are sound and fill the range, in bytes and in offsets.
fn fits(range: &DamagedRange, batches: &[u8]) -> bool {
    let (mut next_offset, mut rest) = (range.first_offset, batches);
    while !rest.is_empty() {
        let Ok(Some(size)) = entry_size(rest) else { return false };
        let Some((batch, behind)) = rest.split_at_checked(size) else { return false };
        match read_head(batch) {
            Ok(header) if header.base_offset == next_offset && check_crc(batch) => next_offset = header.next_offset(),
            Ok(_) | Err(_) => return false,
        }
        rest = behind;
    }
    next_offset == range.end_offset && batches.len() as u64 == range.end_position - range.position
}
