//! Reads the bytes of a damaged range again, from the page cache and from the device. An earlier read may have been
//! wrong, and either of the two may still have what the other has lost.

use std::sync::Arc;

use ottla_env::fs::File;

use super::resync::{self, Resync};
use super::walk::Walk;
use super::{Around, Bounds, DamagedRange, Segment, Until};
use crate::batch_reader::{BatchReader, Step};
use crate::error::StorageError;

impl Segment {
    /// Whether a read of the range now returns valid batches for all of its offsets. Evicts the file from the page
    /// cache if only the device has them.
    pub(crate) fn is_intact_now(&self, range: &DamagedRange, bounds: &Bounds) -> Result<bool, StorageError> {
        let cached = self.file()?;
        if self.is_intact_in(&cached, range, bounds)? {
            return Ok(true);
        }
        if !self.is_intact_in(&self.on_device()?, range, bounds)? {
            return Ok(false);
        }
        let is_only_cached = |other| self.is_intact_in(&cached, other, bounds).unwrap_or(true);
        if self.unreadable().is_some() || self.damaged().iter().any(is_only_cached) {
            // The page cache may have the last copy of another range.
            return Ok(false);
        }
        // An eviction syncs the file. Linux reports a failed write once per descriptor, and the writer must see it.
        File::open(self.log_path()).map_err(StorageError::Open)?.evict()?;
        self.is_intact_in(&cached, range, bounds)
    }

    /// Whether the range has a batch with a valid checksum, such as one whose offset or leader epoch is corrupt.
    pub(crate) fn has_valid_batch(&self, range: &DamagedRange) -> Result<bool, StorageError> {
        Ok(self.has_valid_batch_in(&self.file()?, range)? || self.has_valid_batch_in(&self.on_device()?, range)?)
    }

    /// Opens the file for reads that bypass the page cache.
    pub(super) fn on_device(&self) -> Result<Arc<File>, StorageError> {
        Ok(Arc::new(File::open_direct(self.log_path()).map_err(StorageError::Open)?))
    }

    fn is_intact_in(&self, file: &Arc<File>, range: &DamagedRange, bounds: &Bounds) -> Result<bool, StorageError> {
        let size = self.size();
        let (mut reader, mut end_offset) = (BatchReader::new(file, range.position, range.end_position), None);
        loop {
            match reader.next()? {
                Step::Batch(at) => end_offset = Some(at.header.next_offset()),
                Step::Broken => return Ok(false),
                Step::End => break,
            }
        }
        // Only a later batch proves that missing offsets are a result of compaction.
        if end_offset.is_none_or(|end| end != range.end_offset && range.end_position >= size) {
            return Ok(false);
        }
        let anchor = self.anchor(file, Around::Position(range.position), size)?;
        let walked = Walk::new(self, file, size, bounds, anchor).run(&Until::position(range.end_position))?;
        let overlaps =
            |found: &DamagedRange| found.position <= range.end_position && range.position <= found.end_position;
        Ok(walked.is_some_and(|(_, found)| !found.iter().any(overlaps)))
    }

    fn has_valid_batch_in(&self, file: &Arc<File>, range: &DamagedRange) -> Result<bool, StorageError> {
        let (position, size) = (range.position, range.end_position);
        match BatchReader::new(file, position, size).next()? {
            Step::Batch(_) => Ok(true),
            Step::End => Ok(false),
            Step::Broken => {
                let (index, offsets) = (&self.offsets, range.first_offset..range.end_offset);
                Ok(resync::find(&Resync { file, index, position, size, offsets, durable: i64::MAX })? < size)
            }
        }
    }
}
