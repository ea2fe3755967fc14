//! Finds the batches of a slice of the log, by their headers.

use std::io;
use std::ops::{Range, RangeInclusive};

use ottla_protocol::record_batch::{BatchError, BatchHeader, HEADER_BYTES, LOG_OVERHEAD};
use ottla_storage::AbortedTransaction;

use super::partition::{Acquired, FetchedBatch};
use crate::context::RecordSlice;

/// Position of the attributes of a message in an old format.
const ATTRIBUTES_AT: usize = 17;
/// The bits of these attributes with the compression.
const COMPRESSION: u8 = 0b111;

/// Fills a buffer with the bytes of a slice from a position on.
type ReadAt<'s> = Box<dyn FnMut(u32, &mut [u8]) -> io::Result<()> + 's>;

/// Acquired records are scattered if their batches contain this many times as many offsets.
const SCATTERED: i64 = 4;

/// Batches that were read.
#[derive(Debug)]
pub(super) struct Fetched {
    pub(super) slice: RecordSlice,
    pub(super) batches: Vec<FetchedBatch>,
    /// Position of each batch in the slice, followed by the end of the last one.
    positions: Vec<u32>,
}

impl Fetched {
    /// Finds the batches with the `wanted` offsets in a slice that was read at the first of them.
    pub(super) fn new(
        slice: RecordSlice,
        wanted: RangeInclusive<i64>,
        aborted: &[AbortedTransaction],
    ) -> io::Result<Self> {
        let (batches, positions) = batches(&slice, wanted, aborted)?;
        Ok(Self { slice, batches, positions })
    }

    /// The part of the slice with these batches.
    pub(super) fn part(&self, batches: Range<usize>) -> RecordSlice {
        let position = |batch: usize| *self.positions.get(batch).expect("each batch has a position and an end");
        self.slice.part(position(batches.start)..position(batches.end))
    }

    /// The batches from the first acquired record to the last.
    pub(super) fn around(&self, acquired: &[Acquired]) -> Option<Range<usize>> {
        let (first, last) = (acquired.first()?.first_offset, acquired.last()?.last_offset);
        let begin = self.batches.iter().position(|batch| batch.last_offset >= first)?;
        Some(begin..self.batches.partition_point(|batch| batch.base_offset <= last))
    }

    /// Whether the acquired records include retries, and are a small part of the batches around them.
    pub(super) fn has_scattered_retries(&self, acquired: &[Acquired]) -> bool {
        let around = self.around(acquired).and_then(|around| self.batches.get(around)).unwrap_or_default();
        let offsets: i64 = around.iter().map(|batch| batch.last_offset - batch.base_offset + 1).sum();
        acquired.iter().any(|range| range.deliveries > 1) && offsets >= SCATTERED * Acquired::count(acquired)
    }
}

/// Returns the batches and their positions. Each header costs a read, so the search ends with the wanted offsets.
fn batches(
    slice: &RecordSlice,
    wanted: RangeInclusive<i64>,
    aborted: &[AbortedTransaction],
) -> io::Result<(Vec<FetchedBatch>, Vec<u32>)> {
    let mut read_at: ReadAt<'_> = match slice {
        RecordSlice::File(slice) => {
            let file = slice.file.open()?;
            Box::new(move |at: u32, head: &mut [u8]| {
                let read = file.read_exact_at(head, slice.position + u64::from(at));
                read.inspect_err(|_| slice.file.report_failed_read())
            })
        }
        RecordSlice::Memory(records) => Box::new(|at: u32, head: &mut [u8]| {
            let at = at as usize;
            head.copy_from_slice(records.get(at..at + head.len()).ok_or(io::ErrorKind::UnexpectedEof)?);
            Ok(())
        }),
    };
    let (fetch_offset, mut horizon) = wanted.into_inner();
    let (mut batches, mut positions, mut at, mut next_offset) = (Vec::new(), Vec::new(), 0, fetch_offset);
    let mut buffer = [0; HEADER_BYTES];
    while next_offset <= horizon {
        let left = slice.size_bytes().saturating_sub(at) as usize;
        // A message of an old format can be shorter than the header of a batch.
        let head = buffer.get_mut(..left.min(HEADER_BYTES)).unwrap_or_default();
        read_at(at, head)?;
        let (batch, size) = match BatchHeader::read(head) {
            Ok(header) => {
                let is_part = |t: &AbortedTransaction| {
                    t.producer_id == header.producer_id
                        && (t.first_offset..=t.last_offset).contains(&header.base_offset)
                };
                // librdkafka does not acknowledge a response without records, so the broker finishes such batches.
                let has_no_records = header.is_control() || header.record_count == 0;
                let is_skipped = has_no_records || header.is_transactional() && aborted.iter().any(is_part);
                let (base_offset, last_offset) = (header.base_offset, header.last_offset());
                (FetchedBatch { base_offset, last_offset, is_skipped }, header.size_bytes())
            }
            Err(BatchError::Magic(_)) => legacy_message(head, next_offset)?,
            Err(BatchError::Truncated { .. }) => break,
            Err(cause) => return Err(io::Error::new(io::ErrorKind::InvalidData, cause)),
        };
        if size > left {
            break;
        }
        if batches.is_empty() {
            // Compaction may have removed the first offsets.
            horizon = horizon.saturating_add((batch.base_offset - fetch_offset).max(0));
        }
        next_offset = batch.last_offset.saturating_add(1);
        batches.push(batch);
        positions.push(at);
        at = at.saturating_add(u32::try_from(size).unwrap_or(u32::MAX));
    }
    positions.push(at);
    Ok((batches, positions))
}

/// Reads offset and size of a message from before Kafka 0.11. A compressed one has the offset of its last inner
/// message: the others follow the batch before, which ends at `next_offset`.
fn legacy_message(head: &[u8], next_offset: i64) -> io::Result<(FetchedBatch, usize)> {
    let invalid = |cause: &str| io::Error::new(io::ErrorKind::InvalidData, cause.to_owned());
    let (offset, rest) = head.split_first_chunk().ok_or_else(|| invalid("no offset"))?;
    let length = rest.first_chunk().ok_or_else(|| invalid("no length"))?;
    let length = usize::try_from(i32::from_be_bytes(*length)).map_err(|_| invalid("a negative length"))?;
    let last_offset = i64::from_be_bytes(*offset);
    let is_compressed = head.get(ATTRIBUTES_AT).is_some_and(|attributes| attributes & COMPRESSION != 0);
    let base_offset = if is_compressed { next_offset.min(last_offset) } else { last_offset };
    Ok((FetchedBatch { base_offset, last_offset, is_skipped: false }, LOG_OVERHEAD + length))
}

#[cfg(test)]
mod tests {
    use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};

    use super::*;

    /// A message without a key.
    fn message(magic: u8, attributes: u8, offset: i64, value: &[u8]) -> Vec<u8> {
        let mut body = vec![0, 0, 0, 0, magic, attributes];
        body.extend(vec![0; if magic == 0 { 0 } else { 8 }]);
        body.extend((-1_i32).to_be_bytes());
        body.extend((value.len() as i32).to_be_bytes());
        body.extend(value);
        [&offset.to_be_bytes()[..], &(body.len() as i32).to_be_bytes(), &body].concat()
    }

    fn found(records: Vec<u8>, fetch_offset: i64) -> Vec<(i64, i64, u32)> {
        let (batches, positions) =
            batches(&RecordSlice::Memory(records.into()), fetch_offset..=i64::MAX, &[]).expect("sound");
        batches.iter().zip(positions).map(|(batch, at)| (batch.base_offset, batch.last_offset, at)).collect()
    }

    #[test]
    fn a_short_message_of_an_old_format_is_found_at_the_end_too() {
        for magic in [0, 1] {
            let (first, last) = (message(magic, 0, 5, b"a"), message(magic, 0, 6, b""));
            assert!(last.len() < HEADER_BYTES);
            let second_at = first.len() as u32;
            assert_eq!(found([first, last].concat(), 5), [(5, 5, 0), (6, 6, second_at)]);
        }
        assert!(found(Vec::new(), 5).is_empty());
    }

    #[test]
    fn the_search_ends_after_the_wanted_number_of_offsets() {
        let log: Vec<u8> = (5..20).flat_map(|offset| message(1, 0, offset, b"a")).collect();
        for wanted in [5..=7, 0..=2] {
            let fetched = Fetched::new(RecordSlice::Memory(log.clone().into()), wanted, &[]).unwrap();
            assert_eq!((fetched.batches.len(), fetched.part(0..3).size_bytes() as usize), (3, log.len() / 5));
        }
    }

    #[test]
    fn a_compressed_message_has_the_offsets_of_its_inner_ones() {
        let mut batch = BatchBuilder::new(BatchOptions { base_offset: 10, ..BatchOptions::default() });
        batch.append(1000, None, Some(b"a"), &[]);
        let wrappers = [message(1, 1, 6, &[7; 80]), message(1, 1, 9, &[7; 80])];
        let second_at = wrappers[0].len() as u32;
        let records = [wrappers.concat(), batch.build()].concat();
        assert_eq!(found(records, 4), [(4, 6, 0), (7, 9, second_at), (10, 10, 2 * second_at)]);
    }

    #[test]
    fn a_transaction_marker_is_skipped() {
        /// The low byte of a batch's attributes, and its value for a transactional record and for a marker.
        const ATTRIBUTES: (usize, [u8; 2]) = (22, [0x10, 0x30]);
        let skipped = ATTRIBUTES.1.map(|attributes| {
            let mut batch = BatchBuilder::new(BatchOptions::default());
            batch.append(1000, Some(&[0, 0, 0, 1]), Some(&[0; 6]), &[]);
            let mut bytes = batch.build();
            bytes[ATTRIBUTES.0] = attributes;
            Fetched::new(RecordSlice::Memory(bytes.into()), 0..=0, &[]).unwrap().batches[0].is_skipped
        });
        assert_eq!(skipped, [false, true]);
    }
}
