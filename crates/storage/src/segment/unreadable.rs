//! The part of a segment for which the system has returned an error.
//!
//! An error proves nothing about the bytes. An [`Unreadable`] therefore never becomes a
//! [`DamagedRange`](super::DamagedRange), and no [reason](crate::removal::Reason) accepts it. It does not block reads.
//! It ends when its bytes have been read, or when the segment is replaced.

use std::io;
use std::ops::Range;

use ottla_env::{fs, time};

use super::Segment;
use crate::access::Access;
use crate::error::StorageError;

/// Limits of the pause before a retry, which is as long as the failure has lasted.
const PAUSE_MS: Range<i64> = 500..30_000;
/// How long an error that does not concern the data, such as a timeout, must last before a repair begins. The new
/// segment would be written to the same device.
const WAIT_FOR_DEVICE_MS: i64 = 60_000;

/// Covers all failed reads of one segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Unreadable {
    pub(crate) positions: Range<u64>,
    /// From the index, so the first one is approximate. Reads from the end on do not touch the positions.
    pub(crate) offsets: Range<i64>,
    /// See [`fs::is_device_failure`].
    is_device_failure: bool,
    /// The times of the first failure and of the next retry, by the monotonic clock.
    since_ms: i64,
    retry_ms: i64,
}

impl Unreadable {
    pub(crate) fn is_due(&self, now_ms: i64) -> bool {
        now_ms >= self.retry_ms
    }

    /// Whether a retry has failed too.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.retry_ms > self.since_ms
    }

    pub(crate) fn is_lasting(&self, now_ms: i64) -> bool {
        now_ms - self.since_ms >= WAIT_FOR_DEVICE_MS
    }

    /// Whether the records should be copied from another replica if a retry fails.
    pub(crate) fn needs_repair(&self, now_ms: i64) -> bool {
        self.is_device_failure || self.is_lasting(now_ms)
    }

    /// What remains after a truncation to `position` and `offset`.
    pub(super) fn before(self, position: u64, offset: i64) -> Option<Self> {
        let positions = self.positions.start..self.positions.end.min(position);
        let offsets = self.offsets.start.min(offset - 1)..self.offsets.end.min(offset);
        (!positions.is_empty()).then_some(Self { positions, offsets, ..self })
    }
}

impl Segment {
    pub(crate) fn unreadable(&self) -> Option<Unreadable> {
        self.integrity.unreadable()
    }

    /// Records that a read of `positions` has failed, unless they are below the log start offset.
    pub(crate) fn record_unreadable(&self, positions: Range<u64>, error: &io::Error, log_start_offset: i64) {
        let (size, now_ms) = (self.size(), time::monotonic_ms());
        let Some(last) = size.checked_sub(1) else { return };
        let positions = positions.start.min(last)..positions.end.min(size);
        let is_needed = |known: &Unreadable| known.offsets.end > log_start_offset;
        let is_known =
            |known: &Unreadable| known.positions.start <= positions.start && positions.end <= known.positions.end;
        if self.unreadable().as_ref().is_some_and(is_known) {
            return;
        }
        let (offsets, is_device_failure) = (self.offsets_at(&positions), fs::is_device_failure(error));
        let new = Unreadable { positions, offsets, is_device_failure, since_ms: now_ms, retry_ms: now_ms };
        if !is_needed(&new) {
            return;
        }
        let is_first = self.integrity.update_unreadable(|state| {
            let known = state.take().filter(is_needed);
            *state = Some(known.clone().map_or(new.clone(), |known| Unreadable {
                positions: hull(&known.positions, &new.positions),
                offsets: hull(&known.offsets, &new.offsets),
                is_device_failure: known.is_device_failure || is_device_failure,
                ..known
            }));
            known.is_none()
        });
        // A verification returns an error to the client, whereas a failed sendfile would close its connection.
        self.verify_at_reads();
        if is_first {
            self.folder.dir.count_damage();
            tracing::error!(event = "records_unreadable", path = %self.log_path().display(), %error,
                first_offset = new.offsets.start, end_offset = new.offsets.end,
                "cannot read a part of a segment; retrying, and copying the records from another replica if that fails");
        }
    }

    /// Records that `positions` have been read.
    pub(crate) fn record_readable(&self, positions: Range<u64>) {
        let is_reached = |known: &Unreadable| positions.contains(&known.positions.start);
        let Some(known) = self.unreadable().filter(is_reached) else { return };
        let rest = positions.end..known.positions.end;
        let rest = (!rest.is_empty()).then(|| Unreadable {
            offsets: self.offsets_at(&rest).start.max(known.offsets.start)..known.offsets.end,
            positions: rest,
            ..known.clone()
        });
        let has_ended = self.integrity.update_unreadable(|state| {
            // Another read may have failed meanwhile.
            if state.as_ref().is_some_and(|current| current.positions == known.positions) {
                *state = rest;
            }
            state.is_none()
        });
        if has_ended {
            tracing::info!(event = "records_readable", path = %self.log_path().display(),
                duration_ms = time::monotonic_ms() - known.since_ms, "the segment can be read again");
        }
    }

    /// Schedules the next retry after one has failed.
    pub(crate) fn postpone_retry(&self, now_ms: i64) {
        self.integrity.update_unreadable(|state| {
            if let Some(known) = state {
                known.retry_ms = now_ms + (now_ms - known.since_ms).clamp(PAUSE_MS.start, PAUSE_MS.end);
            }
        });
    }

    /// The offsets around these positions; those of the whole segment if the index is unreadable too.
    fn offsets_at(&self, positions: &Range<u64>) -> Range<i64> {
        let before = self.offsets.floor_position(positions.start, Access::MayWait).ok().flatten();
        let first = before.map_or(self.base_offset, |entry| entry.offset);
        // A verification begins two entries before its offset.
        let after = self.offsets.behind(positions.end).unwrap_or_default().into_iter().nth(1);
        first..after.map_or(self.next_offset(), |entry| entry.offset + 1).max(first + 1)
    }

    /// The position and the base offset of the first indexed batch within `positions` that can be read.
    pub(crate) fn first_readable(&self, mut positions: Range<u64>) -> Result<Option<(u64, i64)>, StorageError> {
        let (file, size) = (self.file()?, self.size());
        for entry in self.offsets.behind(positions.start)? {
            if !positions.contains(&entry.position) {
                continue;
            }
            match self.batch_at(&file, &entry, size, Access::MayWait) {
                Ok(Some(at)) => return Ok(Some((at.position, at.header.base_offset))),
                Ok(None) => {}
                Err(error) => match error.failed_read() {
                    Some((_, failed)) => positions.start = failed.end,
                    None => return Err(error),
                },
            }
        }
        Ok(None)
    }
}

fn hull<T: Ord + Copy>(a: &Range<T>, b: &Range<T>) -> Range<T> {
    a.start.min(b.start)..a.end.max(b.end)
}
