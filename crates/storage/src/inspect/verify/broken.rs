//! Finds the next valid batch after damaged bytes, and explains the damage.

use std::io;
use std::path::Path;

use ottla_protocol::record_batch::HEADER_BYTES;

use crate::batch_scan::may_begin_with;
use crate::inspect::batch_file::{BatchFile, Step};
use crate::inspect::directory::Ended;
use crate::inspect::finding::{Finding, Severity};

/// Number of candidates whose checksum is computed before the search ends.
const CANDIDATES_MAX: usize = 1000;
/// Size of a read.
const PIECE_BYTES: usize = 1 << 20;

/// A range of a file without a valid batch.
pub(super) struct Broken<'a> {
    pub(super) log: &'a Path,
    pub(super) start: u64,
    /// End of the range.
    pub(super) end: u64,
    /// Description of the fault at its start.
    pub(super) seen: String,
    /// Offset expected there.
    pub(super) offset: i64,
    /// Base offset of the next valid batch in this file.
    pub(super) next: Option<i64>,
    /// Whether the range is an incomplete batch at the end of the file.
    pub(super) cut: bool,
    /// Whether all bytes are zero.
    pub(super) zeros: bool,
}

/// Returns position and base offset of the next valid batch from `from` on. Its checksum must match, and its base
/// offset must be within `offsets`.
pub(in crate::inspect) fn next_sound(
    file: &mut BatchFile,
    from: u64,
    offsets: std::ops::Range<i64>,
) -> io::Result<Option<(u64, i64)>> {
    let mut candidates = 0;
    let mut piece_at = from;
    let file_end = file.len();
    while piece_at + HEADER_BYTES as u64 <= file.len() {
        let piece = file.raw(piece_at, PIECE_BYTES)?;
        let (mut found, scanned) = (Vec::new(), piece.len().saturating_sub(HEADER_BYTES - 1));
        for skip in 0..scanned {
            let left = file_end - piece_at - skip as u64;
            if piece.get(skip..).is_some_and(|head| may_begin_with(head, &offsets, left)) {
                found.push(piece_at + skip as u64);
            }
        }
        if scanned == 0 {
            return Ok(None);
        }
        for position in found {
            candidates += 1;
            if candidates > CANDIDATES_MAX {
                return Ok(None);
            }
            if let Some(offset) = sound_at(file, position)? {
                return Ok(Some((position, offset)));
            }
        }
        piece_at += scanned as u64;
    }
    Ok(None)
}

/// Returns the base offset of the valid batch at `position`, if there is one.
pub(super) fn sound_at(file: &mut BatchFile, position: u64) -> io::Result<Option<i64>> {
    file.seek(position);
    match file.next_step()? {
        Step::Batch(at) if file.crc_fits(&at)? => Ok(Some(at.header.base_offset)),
        Step::Batch(_) | Step::End | Step::Cut { .. } | Step::Broken { .. } => Ok(None),
    }
}

impl Broken<'_> {
    /// Creates the finding, depending on how the last process ended and on the recovery point.
    pub(super) fn finding(&self, ended: Ended, recovery_point: i64, last_segment: bool) -> Finding {
        let bytes = self.end - self.start;
        let at_end = self.next.is_none() && last_segment;
        let (severity, problem, remedy) = match ended {
            Ended::Running(_) if at_end && (self.cut || self.zeros) => {
                let what = if self.zeros { "zeros, possibly preallocated" } else { "a batch that is being written" };
                (Severity::Note, format!("the last {bytes} bytes are {what}"), String::new())
            }
            Ended::Otherwise if self.offset >= recovery_point => {
                let problem = format!("{bytes} bytes contain no valid batch: {}", self.seen);
                (Severity::Repairable, problem, self.will_be_cut(recovery_point))
            }
            Ended::Running(_) | Ended::Cleanly | Ended::Otherwise => {
                let problem = format!(
                    "{bytes} bytes contain no valid batch, although they were synced as valid data: {}",
                    self.seen
                );
                (Severity::Damage, problem, self.lost())
            }
        };
        Finding::new(severity, self.log, problem).at(self.start).offset(self.offset).remedy(remedy)
    }

    fn will_be_cut(&self, recovery_point: i64) -> String {
        let after = if self.next.is_some() { ", including the valid batches that follow" } else { "" };
        format!(
            "the last shutdown was unclean, and this is above the recovery point {recovery_point}: the next startup truncates the log here{after}"
        )
    }

    fn lost(&self) -> String {
        let range = match self.next {
            Some(next) if next > self.offset + 1 => format!("offsets {} to {}", self.offset, next - 1),
            Some(_) => format!("offset {}", self.offset),
            None => format!("offsets {} and later", self.offset),
        };
        format!(
            "{range} cannot be read here; if another replica has the partition and passes this check, replicate it again: stop the broker, move the partition directory elsewhere and restart; otherwise consumers must skip them"
        )
    }
}
