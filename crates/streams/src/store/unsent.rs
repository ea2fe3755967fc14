//! [`Unsent`]: the bytes that a task has written since its thread last took them.
//!
//! The thread takes them between two records. One record may make any number of others, by a flat map, a join or
//! overlapping windows, so these count in the memory of the [`StateBudget`](super::StateBudget).

use super::{StateFull, Taken};
use crate::OutputRecord;

/// Bytes at which a task ends its turn, so that the thread takes them.
const TURN: u64 = 4 << 20;
/// Bytes that do not count in the budget.
const FREE: u64 = 16 << 20;
/// Bytes of the records for a changelog and a sink, for each byte of a cache with small rows.
const RECORDS_PER_CACHED: u64 = 8;

/// The bytes in the outbox and the caches of a task since its thread last took them.
#[derive(Debug, Default)]
pub(crate) struct Unsent {
    bytes: u64,
    /// Bytes that do not count beside [`FREE`], because a cache has counted them.
    known: u64,
    /// `None` for a task without a runtime, which has no limit.
    taken: Option<Taken>,
}

impl Unsent {
    pub(crate) fn within(taken: Taken) -> Self {
        Self { bytes: 0, known: 0, taken: Some(taken) }
    }

    /// Counts further bytes.
    ///
    /// # Errors
    /// When the budget has no memory for them.
    #[inline]
    pub(crate) fn add(&mut self, bytes: usize) -> Result<(), StateFull> {
        self.bytes += bytes as u64;
        match &mut self.taken {
            Some(taken) if self.bytes > FREE + self.known => taken.resize(self.bytes - FREE - self.known),
            _ => Ok(()),
        }
    }

    /// Counts a record, and appends it to an outbox. Fails as [`Self::add`] does.
    #[inline]
    pub(crate) fn push(&mut self, outbox: &mut Vec<OutputRecord>, record: OutputRecord) -> Result<(), StateFull> {
        let length = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, bytes::Bytes::len);
        self.add(
            size_of::<OutputRecord>() + size_of_val(&*record.headers) + length(&record.key) + length(&record.value),
        )?;
        outbox.push(record);
        Ok(())
    }

    /// Takes note that a cache of so many bytes is flushed. The limit of the caches bounds its records.
    pub(crate) fn flushes(&mut self, cached: usize) {
        self.known += cached as u64 * RECORDS_PER_CACHED;
    }

    /// Whether the task has written enough for one turn.
    pub(crate) fn ends_turn(&self) -> bool {
        self.bytes >= TURN
    }

    /// Takes note that the thread has the records.
    pub(crate) fn clear(&mut self) {
        if let Some(taken) = self.taken.as_mut().filter(|_| self.bytes > FREE) {
            taken.set(0);
        }
        (self.bytes, self.known) = (0, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TargetPartition;
    use crate::store::{StateBudget, StateLimit};

    fn unsent() -> Unsent {
        let limit = StateLimit { bytes: 1 << 20, property: String::new() };
        Unsent::within(StateBudget::new(limit.clone(), limit, 0).in_memory())
    }

    #[test]
    fn the_records_of_a_flushed_cache_do_not_count_until_the_thread_has_them() {
        let mut unsent = unsent();
        unsent.flushes(64 << 20);
        assert_eq!(unsent.add(400 << 20), Ok(()));
        unsent.clear();
        assert!(unsent.add(18 << 20).is_err());
    }

    #[test]
    fn headers_count_even_if_they_are_empty() {
        let (topic, headers) = ("t".into(), vec![Default::default(); 300_000]);
        let record = OutputRecord {
            topic,
            partition: TargetPartition::Key,
            key: None,
            value: None,
            timestamp_ms: None,
            headers,
        };
        assert!(unsent().push(&mut Vec::new(), record).is_err());
    }
}
