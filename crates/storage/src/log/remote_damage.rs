//! Rewrites a damaged segment for its copy to remote storage.
//!
//! ```text
//!   local   ├─ batch ─┼▓▓▓▓▓▓▓┼─ batch ─┤ lost offsets
//!   copy    ├─ batch ─┼─ header ▓▓▓▓▓▓▓┼─ batch ─┼─ header ─┤
//! ```
//! A reader of a remote segment must skip missing offsets, because compaction may have removed them before the topic
//! was tiered. So each damaged range becomes a placeholder: a batch with its offsets, its remaining bytes, no records,
//! and an invalid checksum. Reads of these offsets fail, and the later batches can be found.

use std::io;
use std::ops::Range;
use std::path::PathBuf;

use ottla_env::fs::{self, File};
use ottla_env::random;
use ottla_protocol::Uuid;
use ottla_protocol::record_batch::{self, BatchHeader, HEADER_BYTES, LOG_OVERHEAD, NO_TIMESTAMP};

use super::Log;
use super::remote::ClosedSegment;
use crate::batch_scan::{BatchScanner, read_batch};
use crate::error::StorageError;
use crate::file_names::{INDEX, LOG, TEMPORARY};
use crate::segment::{Around, Until};

/// Most damaged bytes in one placeholder. A reader loads whole batches.
const PLACEHOLDER_BYTES: u64 = 1 << 20;
const INDEX_INTERVAL_BYTES: u64 = 4096;
/// Positions in a batch header.
const LENGTH: Range<usize> = 8..12;
const CHECKSUM: Range<usize> = 17..21;

/// Temporary files to copy instead of those of a damaged segment. Dropping this value removes them.
#[doc(hidden)]
#[derive(Debug)]
pub struct RewrittenSegment {
    pub log: PathBuf,
    pub offset_index: PathBuf,
    pub size_bytes: u64,
}

impl Drop for RewrittenSegment {
    fn drop(&mut self) {
        // The next startup removes what remains.
        let _ = fs::remove_file(&self.log);
        let _ = fs::remove_file(&self.offset_index);
    }
}

impl Log {
    /// Verifies a closed segment, and rewrites it with placeholders if it is damaged.
    ///
    /// # Errors
    /// When the disk lacks the space, or files cannot be used.
    #[doc(hidden)]
    pub fn rewrite_if_damaged(&self, closed: &ClosedSegment) -> Result<Option<RewrittenSegment>, StorageError> {
        let segment = &closed.segment;
        self.or_offline_unless_short(segment.verify(Around::Position(0), Until::END, &self.bounds(segment)))?;
        if !segment.is_damaged() {
            return Ok(None);
        }
        if segment.damaged().iter().any(|range| self.is_intact_now(segment, range)) {
            let reason = "its records are intact, and await a repair".to_owned();
            return Err(StorageError::Corrupt { path: segment.log_path(), reason });
        }
        if !self.has_room_for_copy(segment.size()) {
            return Err(io::Error::from(io::ErrorKind::StorageFull).into());
        }
        let id = Uuid::from_random_bytes(random::bytes16());
        let path = |suffix| self.folder.file(&format!("copy-{id}{suffix}{TEMPORARY}"));
        let mut rewritten = RewrittenSegment { log: path(LOG), offset_index: path(INDEX), size_bytes: 0 };
        let (source, target) = (segment.file()?, File::create_briefly(&rewritten.log)?);
        let base_offset = segment.base_offset();
        let mut writer = Writer { source: &source, target, base_offset, size: 0, indexed: 0, index: Vec::new() };
        let mut position = 0;
        for range in segment.damaged() {
            writer.copy_batches(position..range.position)?;
            let mut bytes = position.max(range.position)..range.end_position;
            // Readers ignore a batch unless the log has its leader epoch at its offset.
            let epochs = self.leader_epochs_in(range.first_offset, range.end_offset);
            let ends = epochs.values().skip(1).copied().chain([range.end_offset]);
            for ((epoch, start), end) in epochs.iter().zip(ends).filter(|((_, start), end)| *start < end) {
                writer.write_placeholders(*epoch, *start..end, std::mem::take(&mut bytes))?;
            }
            position = position.max(range.end_position);
        }
        writer.copy_batches(position..segment.size())?;
        File::create_briefly(&rewritten.offset_index)?.write_all_at(&writer.index, 0)?;
        rewritten.size_bytes = writer.size;
        Ok(Some(rewritten))
    }
}

struct Writer<'a> {
    source: &'a File,
    target: File,
    base_offset: i64,
    size: u64,
    /// The position in the last entry of `index`.
    indexed: u64,
    index: Vec<u8>,
}

impl Writer<'_> {
    fn copy_batches(&mut self, bytes: Range<u64>) -> Result<(), StorageError> {
        let mut scanner = BatchScanner::new(self.source, bytes.start, bytes.end.max(bytes.start));
        while let Some(at) = scanner.next()? {
            if self.size - self.indexed >= INDEX_INTERVAL_BYTES {
                self.index.extend(int32(at.header.last_offset() - self.base_offset)?.to_be_bytes());
                self.index.extend(int32(self.size)?.to_be_bytes());
                self.indexed = self.size;
            }
            self.append(&read_batch(self.source, &at)?)?;
        }
        Ok(())
    }

    fn write_placeholders(&mut self, epoch: i32, offsets: Range<i64>, bytes: Range<u64>) -> io::Result<()> {
        for from in (bytes.start..bytes.end.max(bytes.start + 1)).step_by(PLACEHOLDER_BYTES as usize) {
            let mut content = vec![0; bytes.end.saturating_sub(from).min(PLACEHOLDER_BYTES) as usize];
            self.source.read_exact_at(&mut content, from)?;
            self.append(&placeholder(epoch, &offsets, &content)?)?;
        }
        Ok(())
    }

    fn append(&mut self, batch: &[u8]) -> io::Result<()> {
        self.target.write_all_at(batch, self.size)?;
        self.size += batch.len() as u64;
        int32(self.size).map(drop)
    }
}

fn placeholder(epoch: i32, offsets: &Range<i64>, content: &[u8]) -> io::Result<Vec<u8>> {
    let header = BatchHeader {
        base_offset: offsets.start,
        batch_length: int32(HEADER_BYTES - LOG_OVERHEAD + content.len())?,
        partition_leader_epoch: epoch,
        magic: record_batch::MAGIC,
        crc: 0,
        attributes: 0,
        last_offset_delta: int32(offsets.end - 1 - offsets.start)?,
        base_timestamp: NO_TIMESTAMP,
        max_timestamp: NO_TIMESTAMP,
        producer_id: record_batch::NO_PRODUCER_ID,
        producer_epoch: record_batch::NO_PRODUCER_EPOCH,
        base_sequence: record_batch::NO_SEQUENCE,
        record_count: 0,
    };
    let mut batch = Vec::new();
    record_batch::write_emptied(&header, &mut batch);
    batch.splice(LENGTH, header.batch_length.to_be_bytes());
    batch.extend_from_slice(content);
    if record_batch::check_crc(&batch) {
        batch.get_mut(CHECKSUM).into_iter().flatten().for_each(|byte| *byte = !*byte);
    }
    Ok(batch)
}

/// Positions and relative offsets in a segment have 31 bits.
fn int32(number: impl TryInto<i32>) -> io::Result<i32> {
    number.try_into().ok().ok_or_else(|| io::ErrorKind::FileTooLarge.into())
}
