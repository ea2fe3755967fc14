//! Tracks transactions during a compaction: which records were aborted, and which markers are no longer needed. Kafka
//! class: `CleanedTransactionMetadata`.
//!
//! ```text
//!   t1 data ── t2 data ── t1 abort ── t2 commit ── ...        known from the transaction index: t1 is aborted
//!   removed     kept        kept, as data was read; goes into the new transaction index
//!                                     kept, as data was read
//!   (next pass)             no data is left: removed after its delete horizon
//! ```

use std::collections::VecDeque;

use ottla_env::collections::{HashMap, HashSet};
use ottla_protocol::record_batch::BatchHeader;

use crate::producer_state::Marker;
use crate::transaction_index::AbortedTransaction;

/// Whether compaction keeps a control batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MarkerNeed {
    /// The transaction has no data left: remove the marker after its delete horizon.
    Done,
    /// Keep it.
    Needed,
    /// Keep it, and its entry in the transaction index.
    NeededByIndex(AbortedTransaction),
}

/// An aborted transaction.
#[derive(Debug)]
struct Aborted {
    transaction: AbortedTransaction,
    /// Whether the pass has read any of its data.
    seen: bool,
}

/// Transactions that a pass has met so far.
#[derive(Debug)]
pub(super) struct CleanedTransactions {
    /// Aborted transactions that the pass has not reached yet, by first offset.
    ahead: VecDeque<AbortedTransaction>,
    /// Aborted transactions that the pass has reached, by producer id.
    aborted: HashMap<i64, Aborted>,
    /// Producers with data in open transactions that were not aborted.
    committed: HashSet<i64>,
    /// Producers whose marker the pass has met; None if the pass reads the log from its start. Otherwise the first
    /// transaction of each producer may have begun before.
    begun_before: Option<HashSet<i64>>,
}

impl CleanedTransactions {
    /// Creates the state with all aborted transactions that the pass can meet. `is_whole`: the pass reads the log from
    /// its first segment.
    pub(super) fn new(mut aborted: Vec<AbortedTransaction>, is_whole: bool) -> Self {
        aborted.sort_by_key(|t| t.first_offset);
        Self {
            ahead: aborted.into(),
            aborted: HashMap::default(),
            committed: HashSet::default(),
            begun_before: (!is_whole).then(HashSet::default),
        }
    }

    /// Ends the aborted transactions whose markers were in missing segments below `offset`. They would otherwise
    /// include the next transaction of their producer.
    pub(super) fn continue_at(&mut self, offset: i64) {
        self.ahead.retain(|transaction| transaction.last_offset >= offset);
        self.aborted.retain(|_, aborted| aborted.transaction.last_offset >= offset);
    }

    fn advance_to(&mut self, offset: i64) {
        while let Some(transaction) = self.ahead.pop_front_if(|t| t.first_offset <= offset) {
            self.end_before(transaction.producer_id, transaction.first_offset);
            self.aborted.entry(transaction.producer_id).or_insert(Aborted { transaction, seen: false });
        }
    }

    /// Ends the aborted transaction of a producer if its marker should have preceded `offset`.
    fn end_before(&mut self, producer_id: i64, offset: i64) {
        if self.aborted.get(&producer_id).is_some_and(|aborted| aborted.transaction.last_offset < offset) {
            self.aborted.remove(&producer_id);
        }
    }

    /// Handles a data batch. Returns whether it was aborted.
    pub(super) fn on_data(&mut self, header: &BatchHeader) -> bool {
        self.advance_to(header.last_offset());
        if !header.is_transactional() {
            return false;
        }
        self.end_before(header.producer_id, header.base_offset);
        if let Some(aborted) = self.aborted.get_mut(&header.producer_id) {
            aborted.seen = true;
            return true;
        }
        self.committed.insert(header.producer_id);
        false
    }

    /// Handles a control batch. `marker` is None if it does not end a transaction.
    pub(super) fn on_control(&mut self, header: &BatchHeader, marker: Option<Marker>) -> MarkerNeed {
        self.advance_to(header.last_offset());
        if header.record_count == 0 {
            // An earlier pass emptied the batch.
            return MarkerNeed::Done;
        }
        let has_data_before = self.begun_before.as_mut().is_some_and(|met| met.insert(header.producer_id));
        match marker {
            None => MarkerNeed::Needed,
            Some(marker) if has_data_before => {
                self.committed.remove(&header.producer_id);
                let aborted = if marker.commit { None } else { self.aborted.remove(&header.producer_id) };
                aborted.map_or(MarkerNeed::Needed, |aborted| MarkerNeed::NeededByIndex(aborted.transaction))
            }
            Some(Marker { commit: true, .. }) if self.committed.remove(&header.producer_id) => MarkerNeed::Needed,
            Some(Marker { commit: true, .. }) => MarkerNeed::Done,
            Some(Marker { commit: false, .. }) => match self.aborted.remove(&header.producer_id) {
                Some(Aborted { transaction, seen: true }) => MarkerNeed::NeededByIndex(transaction),
                Some(Aborted { seen: false, .. }) | None => MarkerNeed::Done,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};

    use super::*;

    fn batch(producer_id: i64, base_offset: i64, control: bool) -> BatchHeader {
        let options = BatchOptions {
            producer_id,
            producer_epoch: 0,
            base_offset,
            control,
            transactional: true,
            ..BatchOptions::default()
        };
        let mut builder = BatchBuilder::new(options);
        builder.append(0, Some(b"k"), Some(b"v"), &[]);
        BatchHeader::read(&builder.build()).unwrap()
    }

    fn marker(commit: bool) -> Option<Marker> {
        Some(Marker { commit, coordinator_epoch: 0 })
    }

    fn aborted(producer_id: i64, first_offset: i64, last_offset: i64) -> AbortedTransaction {
        AbortedTransaction { producer_id, first_offset, last_offset, last_stable_offset: 0 }
    }

    #[test]
    fn aborted_data_goes_and_its_marker_stays_for_this_pass() {
        let mut pass = CleanedTransactions::new(vec![aborted(8, 40, 50), aborted(7, 10, 30)], true);
        assert!(!pass.on_data(&batch(7, 5, false)), "an earlier transaction of the same producer");
        assert_eq!(pass.on_control(&batch(7, 6, true), marker(true)), MarkerNeed::Needed);
        assert!(pass.on_data(&batch(7, 10, false)));
        assert!(!pass.on_data(&batch(9, 12, false)));
        assert_eq!(pass.on_control(&batch(7, 30, true), marker(false)), MarkerNeed::NeededByIndex(aborted(7, 10, 30)));
        assert!(!pass.on_data(&batch(7, 31, false)), "a later transaction of the same producer");
        assert_eq!(pass.on_control(&batch(9, 32, true), marker(true)), MarkerNeed::Needed);
        assert_eq!(pass.on_control(&batch(8, 50, true), marker(false)), MarkerNeed::Done, "its data went before");
    }

    #[test]
    fn an_entry_without_its_marker_does_not_abort_later_transactions() {
        let mut pass = CleanedTransactions::new(vec![aborted(7, 1, 3), aborted(8, 2, 4), aborted(8, 6, 9)], true);
        assert!(!pass.on_data(&batch(7, 5, false)));
        assert!(pass.on_data(&batch(8, 6, false)));
    }

    #[test]
    fn a_marker_without_data_is_done() {
        let mut pass = CleanedTransactions::new(Vec::new(), true);
        assert_eq!(pass.on_control(&batch(7, 6, true), marker(true)), MarkerNeed::Done);
        assert_eq!(pass.on_control(&batch(7, 7, true), marker(false)), MarkerNeed::Done);
        assert_eq!(pass.on_control(&batch(7, 8, true), None), MarkerNeed::Needed, "a leader change");
        let emptied = BatchHeader { record_count: 0, ..batch(7, 9, true) };
        assert_eq!(pass.on_control(&emptied, None), MarkerNeed::Done);
    }

    #[test]
    fn a_transaction_that_began_before_the_pass_keeps_its_marker() {
        let mut pass = CleanedTransactions::new(vec![aborted(8, 1, 50)], false);
        assert_eq!(pass.on_control(&batch(7, 6, true), marker(true)), MarkerNeed::Needed);
        assert_eq!(pass.on_control(&batch(8, 50, true), marker(false)), MarkerNeed::NeededByIndex(aborted(8, 1, 50)));
        assert_eq!(pass.on_control(&batch(7, 60, true), marker(true)), MarkerNeed::Done, "its second one");
    }

    #[test]
    fn only_transactional_batches_take_part() {
        let mut pass = CleanedTransactions::new(vec![aborted(7, 0, 30)], true);
        let plain = BatchHeader { attributes: 0, ..batch(7, 5, false) };
        assert!(!pass.on_data(&plain));
        assert_eq!(pass.on_control(&batch(7, 30, true), marker(false)), MarkerNeed::Done);
    }
}
