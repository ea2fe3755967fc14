//! A batch of the producer: collects records while it is open, is encoded when it is sent, and completes all its
//! records with one outcome.

use std::sync::Arc;

use ottla_env::watch;
use ottla_metrics::Counter;
use ottla_protocol::compression::Compression;
use ottla_protocol::record_batch::{self, BatchBuilder, BatchHeader, BatchOptions};
use tokio::sync::OwnedSemaphorePermit;

use super::record::ProducerRecord;
use crate::error::Error;

/// The broker's response for a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Acknowledged {
    /// Offset of the first record; -1 when unknown (acks=0, or a duplicate that the broker no longer remembers).
    pub(super) base_offset: i64,
    /// The broker's time, if the topic uses LogAppendTime, else -1.
    pub(super) log_append_time_ms: i64,
}

pub(super) type Outcome = Result<Acknowledged, Error>;

/// The end of a batch.
#[derive(Debug, Clone)]
pub(super) enum End {
    /// All its records have this outcome.
    Outcome(Outcome),
    /// The broker rejected it as a whole: its first `at` records went into the first part, the others into the second.
    Split { at: i32, parts: [OutcomeReceiver; 2] },
}

pub(super) type OutcomeReceiver = watch::Receiver<Option<End>>;

/// Ascends in the order of sending. The second number orders the parts of a batch that was split.
pub(super) type BatchId = (u64, u32);

/// Completes the records of a batch, once.
#[derive(Debug, Clone)]
pub(super) struct Completion {
    end: watch::Sender<Option<End>>,
    /// The number that a failure adds to `failed`.
    records: i32,
    /// The producer's count of failed records.
    failed: Arc<Counter>,
}

impl Completion {
    fn new(records: i32, failed: Arc<Counter>) -> Self {
        Self { end: watch::Sender::new(None), records, failed }
    }

    /// The completion of a part of the batch. The records of a batch that has expired are counted already.
    fn part(&self, records: i32) -> Self {
        Self::new(if self.is_complete() { 0 } else { records }, Arc::clone(&self.failed))
    }

    pub(super) fn subscribe(&self) -> OutcomeReceiver {
        self.end.subscribe()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.end.borrow().is_some()
    }

    /// Completes the records. The first end counts: a batch may have expired while its request was in flight.
    pub(super) fn complete(&self, end: End) {
        self.end.send_if_modified(|current| {
            let is_first = current.is_none();
            if is_first {
                if matches!(end, End::Outcome(Err(_))) {
                    self.failed.add(self.records as u64);
                }
                *current = Some(end);
            }
            is_first
        });
    }
}

/// Producer id, epoch and first sequence of a batch. Retries keep them, so that the broker detects duplicates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) producer_id: i64,
    pub(super) epoch: i16,
    pub(super) base_sequence: i32,
}

/// A batch that accepts records.
pub(super) struct OpenBatch {
    id: u64,
    builder: BatchBuilder,
    records: i32,
    created_ms: i64,
    is_due: bool,
    completion: Completion,
    memory: OwnedSemaphorePermit,
    /// The last call that has added many records, and the place of their delivery among those of the call.
    pub(super) delivery: Option<(u64, usize)>,
}

impl OpenBatch {
    pub(super) fn new(
        id: u64,
        compression: Compression,
        transactional: bool,
        memory: OwnedSemaphorePermit,
        now_ms: i64,
        failed: Arc<Counter>,
    ) -> Self {
        let options = BatchOptions { compression, transactional, ..BatchOptions::default() };
        Self {
            id,
            builder: BatchBuilder::new(options),
            records: 0,
            created_ms: now_ms,
            is_due: false,
            completion: Completion::new(0, failed),
            memory,
            delivery: None,
        }
    }

    /// Adds a record. Returns its number within the batch. A batch with several records gets room for `batch_size`
    /// bytes.
    pub(super) fn append(&mut self, record: &ProducerRecord<'_>, timestamp_ms: i64, batch_size: usize) -> i32 {
        if self.records == 1 {
            self.builder.reserve(batch_size);
        }
        self.builder.append(timestamp_ms, record.key, record.value, record.headers);
        let index = self.records;
        self.records += 1;
        self.completion.records = self.records;
        index
    }

    /// Returns true once, for the first `created_by_ms` that is not before the creation of this batch.
    pub(super) fn becomes_due(&mut self, created_by_ms: i64) -> bool {
        self.created_ms <= created_by_ms && !std::mem::replace(&mut self.is_due, true)
    }

    pub(super) fn hold(&mut self, memory: OwnedSemaphorePermit) {
        self.memory.merge(memory);
    }

    pub(super) fn completion(&self) -> &Completion {
        &self.completion
    }

    pub(super) fn len_bytes(&self) -> usize {
        self.builder.len_bytes()
    }

    pub(super) fn created_ms(&self) -> i64 {
        self.created_ms
    }

    /// Closes the batch for further records. [`Batch::encode`] compresses it later, outside of the accumulator's lock.
    pub(super) fn seal(self) -> Batch {
        Batch {
            id: (self.id, 0),
            id_span: u32::MAX,
            content: Content::Records(self.builder),
            records: self.records,
            created_ms: self.created_ms,
            attempts: 0,
            identity: None,
            in_doubt: false,
            refused: false,
            completion: self.completion,
            memory: self.memory,
        }
    }
}

enum Content {
    /// Not compressed yet.
    Records(BatchBuilder),
    /// As sent.
    Encoded(Vec<u8>),
}

/// A batch that is sent, and sent again after retriable errors.
pub(super) struct Batch {
    pub(super) id: BatchId,
    /// Ids from `id` on that belong to this batch, for its parts.
    id_span: u32,
    content: Content,
    pub(super) records: i32,
    pub(super) created_ms: i64,
    pub(super) attempts: u32,
    pub(super) identity: Option<Identity>,
    /// It was sent with its identity, and the broker may have written it.
    pub(super) in_doubt: bool,
    /// The broker returned OUT_OF_ORDER_SEQUENCE_NUMBER, and no earlier batch was sent since.
    pub(super) refused: bool,
    completion: Completion,
    /// Part of `buffer.memory`. Released with the batch.
    memory: OwnedSemaphorePermit,
}

impl Batch {
    /// Encodes the records on the first call, and writes the identity into the bytes.
    pub(super) fn encode(&mut self) {
        match &mut self.content {
            Content::Records(builder) => {
                let mut builder = std::mem::replace(builder, BatchBuilder::new(BatchOptions::default()));
                if let Some(Identity { producer_id, epoch, base_sequence }) = self.identity {
                    builder.set_producer(producer_id, epoch, base_sequence);
                }
                self.content = Content::Encoded(builder.build());
            }
            Content::Encoded(bytes) => {
                if let Some(Identity { producer_id, epoch, base_sequence }) = self.identity {
                    record_batch::set_producer(bytes, producer_id, epoch, base_sequence);
                }
            }
        }
    }

    /// The encoded batch; empty before [`Self::encode`].
    pub(super) fn bytes(&self) -> &[u8] {
        match &self.content {
            Content::Records(_) => &[],
            Content::Encoded(bytes) => bytes,
        }
    }

    /// Size in a request; before [`Self::encode`] without compression.
    pub(super) fn len_bytes(&self) -> usize {
        match &self.content {
            Content::Records(builder) => builder.len_bytes(),
            Content::Encoded(bytes) => bytes.len(),
        }
    }

    /// Completes all its records.
    pub(super) fn complete(self, outcome: Outcome) {
        self.completion.complete(End::Outcome(outcome));
    }

    pub(super) fn completion(&self) -> &Completion {
        &self.completion
    }

    /// Splits the records into two batches of half the size.
    ///
    /// # Errors
    /// The batch itself when it has only one record.
    pub(super) fn split(mut self) -> Result<[Self; 2], Box<Self>> {
        let at = self.records / 2;
        let Some([first, second]) = halves(self.bytes(), at).filter(|_| at > 0 && self.id_span > 1) else {
            return Err(Box::new(self));
        };
        let Some(memory) = self.memory.split(self.memory.num_permits() / 2) else { return Err(Box::new(self)) };
        let id_span = self.id_span / 2;
        let second_identity = self.identity.map(|i| Identity { base_sequence: i.sequence_after(at), ..i });
        let part = |id, records, content, identity, memory| Self {
            id,
            id_span,
            content: Content::Records(content),
            records,
            created_ms: self.created_ms,
            attempts: self.attempts,
            identity,
            in_doubt: false,
            refused: false,
            completion: self.completion.part(records),
            memory,
        };
        let parts = [
            part(self.id, at, first, self.identity, self.memory),
            part((self.id.0, self.id.1 + id_span), self.records - at, second, second_identity, memory),
        ];
        let ends = [parts[0].completion.subscribe(), parts[1].completion.subscribe()];
        self.completion.complete(End::Split { at, parts: ends });
        Ok(parts)
    }
}

impl Identity {
    /// The sequence of the record after `records` others. Sequences wrap from `i32::MAX` to 0.
    pub(super) fn sequence_after(self, records: i32) -> i32 {
        self.base_sequence.wrapping_add(records) & i32::MAX
    }
}

/// The records of a batch before and from record `at` on.
fn halves(batch: &[u8], at: i32) -> Option<[BatchBuilder; 2]> {
    let header = BatchHeader::read(batch).ok()?;
    let (compression, transactional) = (header.compression().ok()?, header.is_transactional());
    let options = BatchOptions { compression, transactional, ..BatchOptions::default() };
    let mut halves = [BatchBuilder::new(options), BatchBuilder::new(options)];
    let mut scratch = Vec::new();
    for (index, record) in record_batch::records(batch, &mut scratch, usize::MAX).ok()?.enumerate() {
        let record = record.ok()?;
        let index = i64::try_from(index).ok()?;
        let (half, offset) = if index < i64::from(at) { (0, index) } else { (1, index - i64::from(at)) };
        let timestamp = header.timestamp_of(&record);
        halves.get_mut(half)?.append_at(offset, timestamp, record.key, record.value, record.headers);
    }
    Some(halves)
}

#[cfg(test)]
mod tests {
    use tokio::sync::Semaphore;

    use super::*;

    #[test]
    fn a_batch_splits_into_halves_that_keep_records_sequences_and_memory() {
        let memory = Arc::new(Semaphore::new(10));
        let permit = Arc::clone(&memory).try_acquire_many_owned(10).expect("memory is left");
        let mut open = OpenBatch::new(7, Compression::Zstd, false, permit, 0, Arc::default());
        for value in [b"a", b"b", b"c"] {
            open.append(&ProducerRecord::new("t", value).with_headers(&[("h", None)]), 1000, 0);
        }
        let mut batch = open.seal();
        batch.identity = Some(Identity { producer_id: 1, epoch: 0, base_sequence: i32::MAX });
        batch.encode();
        let outcome = batch.completion().subscribe();
        let Ok([mut first, mut second]) = batch.split() else { panic!("three records") };
        assert!(matches!(&*outcome.borrow(), Some(End::Split { at: 1, .. })));
        second.encode();
        let header = BatchHeader::read(second.bytes()).expect("a batch");
        assert_eq!((header.record_count, header.base_sequence, header.max_timestamp), (2, 0, 1000));
        assert!(first.id < second.id && second.id < (8, 0));
        first.encode();
        assert!(first.split().is_err(), "one record");
        assert_eq!(memory.available_permits(), 5);
        drop(second);
        assert_eq!(memory.available_permits(), 10);
    }
}
