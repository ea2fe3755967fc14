//! Lookups in the indexes of remote segments. Index files come back as they were copied; Kafka's and ours are the same.

use crate::transaction_index::AbortedTransaction;
use crate::{offset_index, time_index, transaction_index};

/// The last entry of an index for which `is_before` is true.
fn last_before<const N: usize>(index: &[u8], is_before: impl Fn(&[u8; N]) -> bool) -> Option<&[u8; N]> {
    let (entries, _) = index.as_chunks::<N>();
    entries.partition_point(is_before).checked_sub(1).and_then(|last| entries.get(last))
}

/// Position in the segment from which to search for the batch that holds `offset`.
#[must_use]
pub fn position_of_offset(offset_index: &[u8], base_offset: i64, offset: i64) -> u64 {
    // An entry has the last offset of its batch, so the batch of an equal entry holds the offset.
    let found = last_before(offset_index, |entry| offset_index::decode(base_offset, entry).offset <= offset);
    found.map_or(0, |entry| offset_index::decode(base_offset, entry).position)
}

/// The position of the last indexed batch that begins at or before `position`, or 0.
#[doc(hidden)]
#[must_use]
pub fn batch_start_before(offset_index: &[u8], position: u64) -> u64 {
    let found = last_before(offset_index, |entry| offset_index::decode(0, entry).position <= position);
    found.map_or(0, |entry| offset_index::decode(0, entry).position)
}

/// An offset up to which every record is older than `timestamp`; the base offset if the index does not know.
#[must_use]
pub fn offset_before_timestamp(time_index: &[u8], base_offset: i64, timestamp: i64) -> i64 {
    let found = last_before(time_index, |entry| time_index::decode(base_offset, entry).timestamp < timestamp);
    found.map_or(base_offset, |entry| time_index::decode(base_offset, entry).offset)
}

/// Adds the aborted transactions of a transaction index that overlap `from..to` to `found`. Returns whether no later
/// segment can have more of them. Ignores transactions that end at or above `end`: after an unclean election the log
/// does not have these records of the segment. Kafka: `TransactionIndex.collectAbortedTxns`.
pub fn aborted_within(
    transaction_index: &[u8],
    from: i64,
    to: i64,
    end: i64,
    found: &mut Vec<AbortedTransaction>,
) -> bool {
    let (entries, _) = transaction_index.as_chunks::<{ transaction_index::ENTRY_BYTES }>();
    for entry in entries.iter().map(transaction_index::decode).take_while(|entry| entry.last_offset < end) {
        if entry.last_offset >= from && entry.first_offset < to {
            found.push(entry);
        }
        if entry.last_stable_offset >= to {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactions_that_end_outside_of_the_log_are_ignored() {
        let aborted = |producer_id: i64, first_offset: i64, last_offset: i64| {
            let numbers = [producer_id, first_offset, last_offset, last_offset + 1].map(i64::to_be_bytes);
            [&[0; 2], numbers.as_flattened()].concat()
        };
        let index = [aborted(1, 2, 10), aborted(2, 4, 22)].concat();
        let within = |end| {
            let mut found = Vec::new();
            let is_complete = aborted_within(&index, 5, 20, end, &mut found);
            (is_complete, found.iter().map(|aborted| aborted.producer_id).collect::<Vec<_>>())
        };
        assert_eq!(within(30), (true, vec![1, 2]));
        assert_eq!(within(20), (false, vec![1]), "the log has another end of the second transaction");
    }

    #[test]
    fn a_search_begins_before_what_it_looks_for() {
        let entry = |offset: i32, position: i32| [offset.to_be_bytes(), position.to_be_bytes()].concat();
        let index = [entry(9, 4200), entry(21, 8500)].concat();
        let position = |offset| position_of_offset(&index, 1000, offset);
        assert_eq!([1000, 1008, 1009, 1020, 1021, 9999].map(position), [0, 0, 4200, 4200, 8500, 8500]);
        let entry = |timestamp: i64, offset: i32| [&timestamp.to_be_bytes()[..], &offset.to_be_bytes()].concat();
        let index = [entry(50, 4), entry(60, 20)].concat();
        let offset = |timestamp| offset_before_timestamp(&index, 1000, timestamp);
        assert_eq!([50, 51, 60, 61].map(offset), [1000, 1004, 1004, 1020]);
        assert_eq!(
            (position_of_offset(&[1, 2, 3], 0, 7), offset_before_timestamp(&[], 5, 7)),
            (0, 5),
            "damaged or empty"
        );
    }
}
