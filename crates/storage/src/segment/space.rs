//! Disk space reserved for later appends: as file length for Kafka's `preallocate`, or as blocks beyond the file's
//! length. Both are released when the segment takes no more appends.

use std::io;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use super::Segment;
use crate::config::Reserve;
use crate::error::StorageError;

/// Fewer allocated bytes than this after the end of a file are the file system's rounding.
const LEFT_OVER_MIN: u64 = 64 << 10;

/// Space reserved for a segment beyond its batches.
#[derive(Debug, Default)]
pub(super) struct Held {
    /// Length of a preallocated file; 0 if it is not preallocated.
    length: AtomicU64,
    /// End position of the reserved blocks; 0 if there are none.
    blocks: AtomicU64,
    /// Time of the last reservation.
    reserved_ms: AtomicI64,
}

impl Segment {
    /// Extends the new, empty file to `bytes`. The batches are followed by zeros then, which recovery truncates. On a
    /// full disk the file stays empty: a log that has just removed all its segments needs this one.
    pub(crate) fn preallocate(&self, bytes: u64) -> Result<(), StorageError> {
        match self.file()?.set_len(bytes).map_err(StorageError::from) {
            Ok(()) => self.held.length.store(bytes, Ordering::Relaxed),
            Err(error) if error.may_pass() => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Whether the file is longer than its batches.
    pub(crate) fn is_preallocated(&self) -> bool {
        self.held.length.load(Ordering::Relaxed) > self.size()
    }

    /// Keeps at least half of the reserve after the next `incoming` bytes. Ignores a failed reservation: the remaining
    /// reserve lasts for a while, and then a write reports the full disk.
    pub(crate) fn keep_reserve(&self, incoming: u64, reserve: u64) {
        let end = self.size() + incoming;
        if end + reserve / 2 > self.held.blocks.load(Ordering::Relaxed) {
            self.reserve(end, reserve);
        }
    }

    /// Reserves `bytes` after the end if less than half of that is reserved, and the disk has enough free space.
    pub(crate) fn reserve_for_a_while(&self, bytes: u64, now_ms: i64) {
        let end = self.size();
        if end + bytes / 2 > self.held.blocks.load(Ordering::Relaxed) && self.folder.dir.has_room_for(bytes) {
            self.reserve(end, bytes);
        }
        self.held.reserved_ms.store(now_ms, Ordering::Relaxed);
    }

    /// Reserves `bytes` after `end`; on a full disk as much of them as there is.
    fn reserve(&self, end: u64, bytes: u64) {
        let Ok(file) = self.file() else { return };
        let (mut reserved, mut step) = (0, bytes);
        while reserved < bytes && step >= LEFT_OVER_MIN.min(bytes) {
            match file.reserve(end + reserved, step) {
                Ok(()) => reserved += step,
                Err(error) if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) => {
                    step /= 2
                }
                Err(_) => break,
            }
        }
        if reserved > 0 || step < bytes {
            // A failed call may have reserved a part, which a release must free.
            self.held.blocks.store(end + reserved.max(1), Ordering::Relaxed);
        }
    }

    /// Whether blocks are reserved that were not renewed for `idle_ms`.
    pub(crate) fn holds_idle_space(&self, now_ms: i64, idle_ms: i64) -> bool {
        self.held.blocks.load(Ordering::Relaxed) > self.size()
            && now_ms - self.held.reserved_ms.load(Ordering::Relaxed) >= idle_ms
    }

    /// Releases the space reserved after the batches. The caller must prevent appends.
    pub(crate) fn release_reserve(&self) -> Result<(), StorageError> {
        let size = self.size();
        let is_longer = self.held.length.load(Ordering::Relaxed) > size;
        // Clear it before truncating the file: a concurrent reservation by the flusher then stays recorded and is
        // released later.
        if self.held.blocks.swap(0, Ordering::Relaxed) > size || is_longer {
            let file = self.file()?;
            // This also frees the blocks beyond the end if the length does not change.
            file.set_len(size)?;
            if is_longer {
                self.log_file.sync(&file)?;
            }
        }
        self.held.length.store(0, Ordering::Relaxed);
        Ok(())
    }

    /// As [`Self::release_reserve`], for a roll. Leaves the reserve of a busy log to the flusher, which runs soon,
    /// because freeing blocks may wait for the disk.
    pub(crate) fn release_at_roll(&self, reserve: Reserve) -> Result<(), StorageError> {
        let is_longer = self.held.length.load(Ordering::Relaxed) > self.size();
        if is_longer || !matches!(reserve, Reserve::WhileBusy(_)) { self.release_reserve() } else { Ok(()) }
    }

    /// Forgets the reserved blocks, because truncating the file frees them.
    pub(super) fn forget_reserve(&self) {
        self.held.blocks.store(0, Ordering::Relaxed);
    }

    /// Frees blocks that a killed process had reserved after the end. Leaves the file alone if there are none: a
    /// truncation would renew its modification time, and retention would keep it longer.
    pub(crate) fn release_leftover(&self) -> Result<(), StorageError> {
        let file = self.file()?;
        let len = file.len()?;
        if file.allocated()? > len + LEFT_OVER_MIN {
            file.set_len(len)?;
        }
        Ok(())
    }
}
