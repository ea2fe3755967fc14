//! The producers that a log remembers, for DescribeProducers (KIP-664).

use super::Log;
use crate::producer_state::ProducerEntry;

/// An idempotent or transactional producer with state on a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ActiveProducer {
    /// Producer id.
    pub producer_id: i64,
    /// Producer epoch.
    pub epoch: i16,
    /// Sequence number of the last record; -1 without one.
    pub last_sequence: i32,
    /// Timestamp of the last batch or transaction marker.
    pub last_timestamp: i64,
    /// Epoch of the transaction coordinator; -1 without a transaction marker.
    pub coordinator_epoch: i32,
    /// First offset of the open transaction.
    pub transaction_start: Option<i64>,
}

impl Log {
    /// All producers with state on the partition, in no order.
    #[must_use]
    pub fn active_producers(&self) -> Vec<ActiveProducer> {
        self.appender.lock().producers.entries().map(|(id, entry)| active_producer(id, entry)).collect()
    }

    /// The producers with an open transaction, by its first offset.
    #[doc(hidden)]
    #[must_use]
    pub fn open_transactions(&self) -> Vec<ActiveProducer> {
        self.appender.lock().producers.in_transaction().map(|(id, entry)| active_producer(id, entry)).collect()
    }

    /// Whether a producer has an open transaction in this epoch. After a start or an election, a transaction counts
    /// once this leader has appended more of its records.
    #[must_use]
    pub fn has_open_transaction(&self, producer_id: i64, epoch: i16) -> bool {
        self.appender.lock().producers.has_open_transaction(producer_id, epoch)
    }
}

fn active_producer(producer_id: i64, entry: &ProducerEntry) -> ActiveProducer {
    ActiveProducer {
        producer_id,
        epoch: entry.epoch,
        last_sequence: entry.last().map_or(-1, |batch| batch.last_sequence),
        last_timestamp: entry.timestamp,
        coordinator_epoch: entry.coordinator_epoch,
        transaction_start: entry.transaction_start,
    }
}
