//! What one partition may contain, given the responses that its producer and consumers have received.
//!
//! Records are numbered in the order in which they were sent. The number determines the key and the value.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{bail, ensure};

/// The numbers of records, by offset.
pub(super) type Records = BTreeMap<i64, u64>;

/// Some keys are overwritten all the time, and the others are used for a while and then never again.
pub(super) fn key(number: u64) -> u64 {
    if number.is_multiple_of(2) { number % 6 } else { 6 + number / 24 }
}

pub(super) fn is_tombstone(number: u64) -> bool {
    number % 5 < 2
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The producer has no response, or an error.
    Unknown,
    Acknowledged,
    /// Its transaction was not asked to commit.
    Uncommitted,
}

#[derive(Debug, Default)]
pub(super) struct Partition {
    pub(super) sent: BTreeMap<u64, Outcome>,
    /// Records whose offset a client has learned.
    known: Records,
    offsets: BTreeMap<u64, i64>,
}

impl Partition {
    /// A client has learned that a record is committed at an offset.
    pub(super) fn observe(&mut self, offset: i64, number: u64) -> anyhow::Result<()> {
        match self.sent.get(&number) {
            None => bail!("record {number} at offset {offset} was never sent"),
            Some(Outcome::Uncommitted) => bail!("record {number} at offset {offset} is not committed"),
            Some(_) => {}
        }
        let (other, elsewhere) =
            (*self.known.entry(offset).or_insert(number), *self.offsets.entry(number).or_insert(offset));
        ensure!(other == number, "offset {offset} had record {other}, and now has {number}");
        ensure!(elsewhere == offset, "record {number} is at the offsets {elsewhere} and {offset}");
        Ok(())
    }

    /// The records that were acknowledged or read.
    pub(super) fn committed(&self) -> BTreeSet<u64> {
        let acknowledged = self.sent.iter().filter(|(_, outcome)| **outcome == Outcome::Acknowledged);
        acknowledged.map(|(number, _)| number).chain(self.offsets.keys()).copied().collect()
    }

    /// A record that failed can still be written later, so only acknowledged records have an order.
    pub(super) fn check_order(&self) -> anyhow::Result<()> {
        let acknowledged: Vec<_> = self.known.iter().filter(|(_, n)| self.sent[*n] == Outcome::Acknowledged).collect();
        match acknowledged.windows(2).find(|pair| pair[0].1 > pair[1].1) {
            Some(pair) => bail!("offsets and records are out of order: {pair:?}"),
            None => Ok(()),
        }
    }

    pub(super) fn check_complete(&self, read: &Records) -> anyhow::Result<()> {
        let missing = &self.committed() - &read.values().copied().collect();
        let first = missing.first().map(|number| (number, self.offsets.get(number)));
        ensure!(missing.is_empty(), "{} records are missing; the first, with its offset: {first:?}", missing.len());
        Ok(())
    }

    /// A compacted partition must have the latest value of each key, and no deleted key.
    pub(super) fn check_latest(&self, read: &Records) -> anyhow::Result<()> {
        let latest = |records: &Records| -> BTreeMap<u64, u64> { records.values().map(|n| (key(*n), *n)).collect() };
        let found = latest(read);
        for (own, expected) in latest(&self.known) {
            // A tombstone can have been written and removed without any client learning its offset.
            let may_be_deleted = |(n, outcome): (&u64, &Outcome)| {
                key(*n) == own && is_tombstone(*n) && *outcome != Outcome::Uncommitted && !self.offsets.contains_key(n)
            };
            match found.get(&own) {
                Some(found) if *found == expected || is_tombstone(*found) && is_tombstone(expected) => {}
                None if is_tombstone(expected) || self.sent.iter().any(may_be_deleted) => {}
                found => bail!("key {own} has record {found:?} instead of {expected}"),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(known: &[(i64, u64)]) -> Partition {
        let sent = known.iter().map(|(_, number)| (*number, Outcome::Acknowledged));
        let mut partition = Partition { sent: sent.chain([(9, Outcome::Uncommitted)]).collect(), ..Default::default() };
        known.iter().for_each(|(offset, number)| partition.observe(*offset, *number).unwrap());
        partition
    }

    #[test]
    fn each_anomaly_is_rejected() {
        let known = [(0, 2), (1, 4), (2, 8), (3, 10)];
        for (offset, number) in [(4, 99), (4, 9), (4, 2), (0, 4)] {
            assert!(partition(&known).observe(offset, number).is_err(), "{offset} {number}");
        }
        assert!(partition(&[(0, 4), (1, 2)]).check_order().is_err());
        let partition = partition(&known);
        partition.check_complete(&known.into()).unwrap();
        assert!(partition.check_complete(&[(0, 2), (2, 8), (3, 10)].into()).is_err());
        // Record 8 replaces record 2, and record 10 deletes record 4.
        partition.check_latest(&[(2, 8)].into()).unwrap();
        for wrong in [vec![], vec![(0, 2)], vec![(1, 4), (2, 8)]] {
            assert!(partition.check_latest(&wrong.into_iter().collect()).is_err());
        }
    }
}
