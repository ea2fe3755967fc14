//! Decodes the record batches of a fetch: checksums, decompression, control batches, aborted transactions.
//!
//! Decodes one batch at a time, so that a large fetch is not decompressed at once.

mod sift;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use ottla_env::share::{Room, Share, Taken};
use ottla_protocol::compression::{Compression, CompressionError};
use ottla_protocol::control_record::ControlRecordType;
use ottla_protocol::legacy_records;
use ottla_protocol::record_batch::{self, BatchError, BatchHeader};

use super::record::{ConsumerRecord, size};
use crate::TopicPartition;
use crate::config::ConsumerConfig;
use crate::error::Error;

pub use sift::RecordView;

/// Position of the magic byte, in every format.
const MAGIC_AT: usize = 16;

/// Bytes of a record, about: a list of records begins with room for as many as a batch can have.
const USUAL_RECORD_BYTES: usize = 32;

/// Decompressed bytes that a consumer has without taking [`Room`] for them.
pub(super) const FREE_BYTES: usize = 1 << 20;

/// How to read batches.
#[derive(Debug, Clone)]
pub(crate) struct DecodeOptions {
    check_crcs: bool,
    /// The largest decompressed batch.
    max_batch_bytes: usize,
    /// The property with that limit.
    property: &'static str,
    /// Memory for decompressed batches, which the servers inside a node share.
    room: Option<Room>,
    /// Whether a poll ends after [`FREE_BYTES`] of decompressed records even without `room`.
    pub(super) limits_polls: bool,
}

impl DecodeOptions {
    /// The options of a consumer, within the [`Share`] of the calling code.
    pub(crate) fn of(config: &ConsumerConfig) -> Self {
        let room = Share::current().and_then(|share| share.room().cloned());
        let own = (config.max_decompressed_batch_bytes, "max.decompressed.batch.bytes");
        let of_room = room.as_ref().map(|room| (room.largest(), room.source()));
        let (max_batch_bytes, property) = of_room.filter(|(largest, _)| *largest < own.0).unwrap_or(own);
        Self { check_crcs: config.check_crcs, max_batch_bytes, property, room, limits_polls: false }
    }

    /// The same for a reader that copies the records at once, and cannot wait until others free memory.
    pub(crate) fn without_room(self) -> Self {
        Self { room: None, ..self }
    }
}

/// What the records of one or more decompressed batches take.
#[derive(Debug, Default)]
pub(super) struct Unpacked {
    /// Bytes; 0 where nothing limits their sum.
    pub(super) bytes: usize,
    /// Held until the application asks for further records.
    taken: Vec<Taken>,
}

impl Unpacked {
    pub(super) fn add(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.taken.extend(other.taken);
    }
}

/// The offset after the last complete batch, and the leader epoch of that batch (-1 when unknown); `None` without a
/// complete batch.
pub(super) fn end_of(bytes: &[u8]) -> Option<(i64, i32)> {
    if matches!(bytes.get(MAGIC_AT), Some(0 | 1)) {
        return legacy_records::entries(bytes).map_while(Result::ok).last().map(|e| (e.offset.saturating_add(1), -1));
    }
    match record_batch::batches(bytes).next()? {
        // Decoding the batch returns the error.
        Err(_) => Some((0, -1)),
        Ok(_) => record_batch::batches(bytes)
            .map_while(Result::ok)
            .last()
            .map(|(header, _)| (header.next_offset(), header.partition_leader_epoch)),
    }
}

/// The records of one partition in one response that poll has not returned yet.
#[derive(Debug)]
pub(crate) struct FetchedRecords {
    tp: TopicPartition,
    /// Batches not yet decoded.
    bytes: Bytes,
    /// Remaining records of the batch that was decoded last.
    open: VecDeque<ConsumerRecord>,
    /// The offset after that batch. Compaction may have removed its last records.
    open_end: i64,
    /// The leader epoch of that batch; `None` before the first one.
    last_epoch: Option<i32>,
    /// Producers whose transactions were aborted, by the first offset of each transaction, ascending.
    aborted: VecDeque<(i64, i64)>,
    /// Producers in an aborted transaction at this point of the log.
    in_aborted: BTreeSet<i64>,
    next_offset: i64,
    /// The offset of the record that was returned last.
    returned: Option<i64>,
    /// What the batch that was decoded last takes.
    unpacked: Unpacked,
    /// The uncompressed bytes of the records that were decoded since [`Self::take_decoded_bytes`].
    decoded_bytes: usize,
    /// The bytes for which there was no room.
    missing: Option<usize>,
    /// Whether [`Self::sift`] has stopped at a data batch of format 2 that is too large to decompress.
    pub(crate) is_oversized: bool,
    options: DecodeOptions,
}

impl FetchedRecords {
    /// `aborted` are pairs of producer id and first offset.
    pub(crate) fn new(
        tp: TopicPartition,
        bytes: Bytes,
        from_offset: i64,
        aborted: impl IntoIterator<Item = (i64, i64)>,
        options: DecodeOptions,
    ) -> Self {
        let mut aborted: Vec<(i64, i64)> = aborted.into_iter().map(|(producer, first)| (first, producer)).collect();
        aborted.sort_unstable();
        let (open, in_aborted) = (VecDeque::new(), BTreeSet::new());
        Self {
            tp,
            bytes,
            open,
            open_end: 0,
            last_epoch: None,
            aborted: aborted.into(),
            in_aborted,
            next_offset: from_offset,
            returned: None,
            unpacked: Unpacked::default(),
            decoded_bytes: 0,
            missing: None,
            is_oversized: false,
            options,
        }
    }

    pub(super) fn topic_partition(&self) -> &TopicPartition {
        &self.tp
    }

    /// The position after the records returned so far.
    pub(crate) fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// Leader epoch of the batch before [`Self::next_offset`], control batches included; `None` if it is older than
    /// this response.
    pub(super) fn last_epoch(&self) -> Option<i32> {
        self.last_epoch
    }

    /// Whether [`Self::next`] has failed because others use the memory for decompressed batches. It succeeds later.
    pub(super) fn lacks_room(&self) -> bool {
        self.missing.is_some()
    }

    /// Whether decompressed records take memory from the other readers of a server.
    pub(super) fn takes_room(&self) -> bool {
        let is_large = || self.open.iter().map(size).sum::<usize>() > FREE_BYTES;
        !self.unpacked.taken.is_empty() || self.options.room.is_some() && is_large()
    }

    /// What the batches take whose records have all been returned.
    pub(super) fn returned_batches(&mut self) -> Unpacked {
        if self.open.is_empty() { std::mem::take(&mut self.unpacked) } else { Unpacked::default() }
    }

    /// Returns the uncompressed bytes of the records that were decoded since the previous call.
    pub(super) fn take_decoded_bytes(&mut self) -> usize {
        std::mem::take(&mut self.decoded_bytes)
    }

    /// Bytes not yet decoded.
    pub(crate) fn bytes_left(&self) -> usize {
        self.bytes.len()
    }

    /// The next record; `None` at the end. [`Self::next_offset`] also passes records that are not returned.
    ///
    /// # Errors
    /// [`Error::CorruptRecords`] when a batch cannot be read.
    pub(crate) fn next(&mut self) -> Result<Option<ConsumerRecord>, Error> {
        loop {
            if let Some(record) = self.open.pop_front() {
                self.next_offset = if self.open.is_empty() { self.open_end } else { record.offset + 1 };
                self.returned = Some(record.offset);
                return Ok(Some(record));
            }
            if !self.open_next()? {
                return Ok(None);
            }
        }
    }

    /// Moves up to `most` records of the batch that is open to the end of a list.
    pub(super) fn take_open(&mut self, most: usize, records: &mut Vec<ConsumerRecord>) {
        let count = most.min(self.open.len());
        records.extend(self.open.drain(..count));
        if let Some(last) = records.last().filter(|_| count > 0) {
            self.next_offset = if self.open.is_empty() { self.open_end } else { last.offset + 1 };
            self.returned = Some(last.offset);
        }
    }

    /// Passes the records that are left of a batch, and returns their number; `None` at the end. Decodes only a batch
    /// that begins before [`Self::next_offset`], or has an old format.
    ///
    /// # Errors
    /// As [`Self::next`].
    pub(crate) fn count_batch(&mut self) -> Result<Option<i64>, Error> {
        if self.open.is_empty() {
            let header = BatchHeader::read(&self.bytes);
            if header.is_ok_and(|header| header.base_offset >= self.next_offset) {
                return self.pass_batch();
            }
            if !self.open_next()? {
                return Ok(None);
            }
        }
        let count = self.open.len() as i64;
        self.open.clear();
        self.next_offset = self.open_end;
        Ok(Some(count))
    }

    /// Makes the record that was returned last the next one again. Returns false for any other record.
    pub(super) fn put_back(&mut self, record: ConsumerRecord) -> bool {
        let is_last = self.returned.take_if(|returned| *returned == record.offset).is_some();
        if is_last {
            self.next_offset = record.offset;
            self.open.push_front(record);
        }
        is_last
    }

    fn unreadable(&self, cause: &BatchError) -> Error {
        match cause {
            BatchError::Compression(CompressionError::TooLarge { .. }) => {
                self.corrupt(format!("{cause}, the limit of {}", self.options.property))
            }
            _ => self.corrupt(cause),
        }
    }

    fn corrupt(&self, cause: impl ToString) -> Error {
        Error::CorruptRecords {
            topic: self.tp.topic.to_string(),
            partition: self.tp.partition,
            offset: self.next_offset,
            cause: cause.to_string(),
        }
    }

    /// Takes room for decompressed bytes.
    fn take(&mut self, bytes: usize) -> Result<(), Error> {
        self.unpacked = Unpacked::default();
        let Some(room) = &self.options.room else {
            self.unpacked.bytes = if self.options.limits_polls { bytes } else { 0 };
            return Ok(());
        };
        if bytes > FREE_BYTES {
            let Some(taken) = room.take(bytes) else {
                self.missing = Some(bytes);
                let source = room.source();
                return Err(self
                    .corrupt(format!("the memory for decompressed batches is in use by other readers: see {source}")));
            };
            self.unpacked.taken.push(taken);
        }
        self.unpacked.bytes = bytes;
        self.missing = None;
        Ok(())
    }

    /// Decodes the next batch; `false` at the end, where a batch may be incomplete.
    fn open_next(&mut self) -> Result<bool, Error> {
        // The batch was decompressed before: try again only when there is room.
        if let Some(missing) = self.missing {
            self.take(missing)?;
        }
        match self.bytes.get(MAGIC_AT) {
            None => Ok(false),
            Some(0 | 1) => self.open_legacy(),
            Some(_) => self.open_batch(),
        }
    }

    fn open_batch(&mut self) -> Result<bool, Error> {
        let Some((header, batch)) = self.next_batch()? else { return Ok(false) };
        if self.is_visible(&header, &batch)? {
            self.read_records(&header, &batch)?;
        }
        self.opened(header.next_offset(), header.partition_leader_epoch);
        let _ = self.bytes.split_to(batch.len());
        Ok(true)
    }

    fn pass_batch(&mut self) -> Result<Option<i64>, Error> {
        let Some((header, batch)) = self.next_batch()? else { return Ok(None) };
        let count = if self.is_visible(&header, &batch)? { i64::from(header.record_count) } else { 0 };
        self.opened(header.next_offset(), header.partition_leader_epoch);
        let _ = self.bytes.split_to(batch.len());
        Ok(Some(count))
    }

    /// The next batch with its header; `None` at the end, where a batch may be incomplete.
    fn next_batch(&self) -> Result<Option<(BatchHeader, Bytes)>, Error> {
        let Some(next) = record_batch::batches(&self.bytes).next() else { return Ok(None) };
        let (header, batch) = next.map_err(|e| self.corrupt(e))?;
        if self.options.check_crcs && !record_batch::check_crc(batch) {
            return Err(self.corrupt(format!("checksum mismatch in the batch at offset {}", header.base_offset)));
        }
        Ok(Some((header, self.bytes.slice_ref(batch))))
    }

    /// Ends the decoding of a batch that ends before the offset `end`.
    fn opened(&mut self, end: i64, leader_epoch: i32) {
        self.last_epoch = Some(leader_epoch);
        self.open_end = self.next_offset.max(end);
        if self.open.is_empty() {
            self.next_offset = self.open_end;
        }
    }

    /// Tracks transactions. Returns whether the application sees the records of the batch.
    fn is_visible(&mut self, header: &BatchHeader, batch: &Bytes) -> Result<bool, Error> {
        while let Some((first, producer)) = self.aborted.front().copied() {
            if first > header.last_offset() {
                break;
            }
            self.in_aborted.insert(producer);
            self.aborted.pop_front();
        }
        if header.is_control() {
            let mut scratch = Vec::new();
            let mut records = record_batch::records(batch, &mut scratch, self.options.max_batch_bytes)
                .map_err(|e| self.unreadable(&e))?;
            let kind = records.next().and_then(Result::ok).and_then(|r| ControlRecordType::from_key(r.key?));
            if kind == Some(ControlRecordType::Abort) {
                self.in_aborted.remove(&header.producer_id);
            }
            return Ok(false);
        }
        Ok(!(header.is_transactional() && self.in_aborted.contains(&header.producer_id)))
    }

    fn read_records(&mut self, header: &BatchHeader, batch: &Bytes) -> Result<(), Error> {
        let mut scratch = Vec::new();
        let records = record_batch::records(batch, &mut scratch, self.options.max_batch_bytes);
        let records = records.map_err(|e| self.unreadable(&e))?;
        let compressed = !matches!(header.compression(), Ok(Compression::None));
        // Records of an uncompressed batch share the memory of the response. Decompressed ones are copied from the
        // scratch.
        let own = |part: &[u8]| if compressed { Bytes::copy_from_slice(part) } else { batch.slice_ref(part) };
        let expected = usize::try_from(header.record_count).unwrap_or(0).min(batch.len() / USUAL_RECORD_BYTES);
        let mut open = VecDeque::with_capacity(expected);
        for record in records {
            let record = record.map_err(|e| self.corrupt(e))?;
            let offset = header.offset_of(&record);
            // Brokers send complete batches, also when the fetch offset is within one.
            if offset < self.next_offset {
                continue;
            }
            open.push_back(ConsumerRecord {
                topic: Arc::clone(&self.tp.topic),
                partition: self.tp.partition,
                offset,
                leader_epoch: header.partition_leader_epoch,
                timestamp_ms: header.timestamp_of(&record),
                timestamp_type: header.timestamp_type(),
                key: record.key.map(own),
                value: record.value.map(own),
                headers: record.headers.map(|(key, value)| (own(key), value.map(own))).collect(),
            });
        }
        if compressed {
            self.take(open.iter().map(size).sum())?;
        }
        self.decoded_bytes +=
            if compressed { scratch.len() } else { batch.len().saturating_sub(record_batch::HEADER_BYTES) };
        self.open = open;
        Ok(())
    }

    /// Decodes a message set: brokers send those of segments older than Kafka 0.11 unchanged.
    fn open_legacy(&mut self) -> Result<bool, Error> {
        let Some(next) = legacy_records::entries(&self.bytes).next() else { return Ok(false) };
        let entry = next.map_err(|e| self.corrupt(e))?;
        if self.options.check_crcs && !entry.check_crc() {
            return Err(self.corrupt(format!("checksum mismatch in the message at offset {}", entry.offset)));
        }
        let mut scratch = Vec::new();
        let messages = legacy_records::messages(&entry, &mut scratch, self.options.max_batch_bytes);
        let mut open = VecDeque::new();
        for message in messages.map_err(|e| self.unreadable(&e))? {
            let message = message.map_err(|e| self.corrupt(e))?;
            if message.offset < self.next_offset {
                continue;
            }
            open.push_back(ConsumerRecord {
                topic: Arc::clone(&self.tp.topic),
                partition: self.tp.partition,
                offset: message.offset,
                leader_epoch: -1,
                timestamp_ms: message.timestamp,
                timestamp_type: entry.timestamp_type(),
                key: message.key.map(Bytes::copy_from_slice),
                value: message.value.map(Bytes::copy_from_slice),
                headers: Vec::new(),
            });
        }
        let (len, next_offset) = (entry.bytes.len(), entry.offset.saturating_add(1));
        let bytes: usize = open.iter().map(size).sum();
        self.take(bytes)?;
        self.decoded_bytes += bytes;
        self.open = open;
        self.opened(next_offset, -1);
        let _ = self.bytes.split_to(len);
        Ok(true)
    }
}

#[cfg(test)]
mod tests;
