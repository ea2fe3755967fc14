//! What a topic may contain, given the responses that its clients have received.
//!
//! Records are numbered in the order in which they were sent. The number determines the key and the value. A unit is a
//! transaction, or one record outside of transactions: all its records have the same outcome.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use anyhow::{Context, bail, ensure};

/// The numbers of records, by offset.
pub(super) type Records = BTreeMap<i64, usize>;

/// Some keys are overwritten all the time, and the others are used for a while and then never again.
pub(super) fn key(number: usize) -> u64 {
    (if number.is_multiple_of(2) { number % 6 } else { 6 + number / 48 }) as u64
}

pub(super) fn is_tombstone(number: usize) -> bool {
    number % 5 < 2
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The producer has not asked to commit the transaction, or is fenced.
    Open,
    /// The producer has no response, or an error.
    Unknown,
    Committed,
    Aborted,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Sent {
    pub(super) partition: usize,
    pub(super) unit: usize,
    pub(super) timestamp_ms: i64,
    pub(super) bytes: usize,
    /// The wall clock time before which a delayed record must not appear.
    pub(super) due_ms: i64,
    /// The producer instance, if it has learned that the record is stored. Only such records have an order, because
    /// one that failed can still be written later.
    pub(super) acknowledged_to: Option<u64>,
    /// The known end of the partition when the record was sent.
    pub(super) after: i64,
    pub(super) offset: Option<i64>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Partition {
    /// Records that a client has seen below the high watermark, with any outcome.
    pub(super) placed: Records,
    /// The highest high watermark that a client has learned.
    pub(super) end: i64,
    /// The highest end that a leader has reported, by its epoch.
    pub(super) ends: BTreeMap<i32, i64>,
    /// The highest offset of a DeleteRecords request, and the start time and offset of each acknowledged one.
    pub(super) deletable: i64,
    pub(super) deleted: Vec<(ottla_env::time::Instant, i64)>,
    /// The offset of each DeleteRecords request, and the known end at that time.
    pub(super) deletions: Vec<(i64, i64)>,
}

#[derive(Debug, Default)]
pub(super) struct Model {
    pub(super) sent: Vec<Sent>,
    outcomes: Vec<Outcome>,
    pub(super) partitions: Vec<Partition>,
}

impl Model {
    pub(super) fn new(partitions: usize) -> Self {
        Self { partitions: vec![Partition::default(); partitions], ..Self::default() }
    }

    pub(super) fn begin_unit(&mut self, outcome: Outcome) -> usize {
        self.outcomes.push(outcome);
        self.outcomes.len() - 1
    }

    /// Returns the number of the record.
    pub(super) fn send(&mut self, sent: Sent) -> usize {
        self.sent.push(Sent { after: self.partitions[sent.partition].end, ..sent });
        self.sent.len() - 1
    }

    /// A client has learned the outcome of a unit, or with `Unknown`, has asked to commit it.
    pub(super) fn decide(&mut self, unit: usize, outcome: Outcome) -> anyhow::Result<()> {
        use Outcome::{Aborted, Committed, Open, Unknown};
        match (self.outcomes[unit], outcome) {
            (Committed | Aborted, Unknown) => {}
            (known @ (Open | Aborted), Committed) | (known @ Committed, Aborted) => {
                let numbers = self.sent.iter().enumerate().filter(|(_, sent)| sent.unit == unit);
                let places: Vec<_> = numbers.map(|(number, sent)| (number, sent.partition, sent.offset)).collect();
                bail!("the transaction of {places:?} was {known:?}, and is now {outcome:?}")
            }
            _ => self.outcomes[unit] = outcome,
        }
        Ok(())
    }

    /// A client has learned the offset of a replicated record.
    pub(super) fn place(&mut self, index: usize, offset: i64, number: usize) -> anyhow::Result<()> {
        let sent = self.sent.get_mut(number).filter(|sent| sent.partition == index);
        let sent = sent.with_context(|| format!("record {number} at offset {offset} was never sent"))?;
        let partition = &mut self.partitions[index];
        let (other, elsewhere) =
            (*partition.placed.entry(offset).or_insert(number), *sent.offset.get_or_insert(offset));
        ensure!(other == number, "offset {offset} had record {other}, and now has {number}");
        // A replica that has never had the first copy does not know the producer, and accepts a retry.
        let (first, last) = (elsewhere.min(offset), *sent.offset.insert(elsewhere.max(offset)));
        let is_deleted = partition.deletions.iter().any(|(below, end)| first < *below && last >= *end);
        ensure!(elsewhere == offset || is_deleted, "record {number} is at the offsets {elsewhere} and {offset}");
        ensure!(offset >= sent.after, "record {number} is at offset {offset}, but was sent after {}", sent.after);
        partition.end = partition.end.max(offset + 1);
        Ok(())
    }

    /// The committed records with known offsets in a range.
    pub(super) fn committed(&self, index: usize, range: Range<i64>) -> impl Iterator<Item = (i64, usize)> {
        let placed = self.partitions[index].placed.range(range.start..range.end.max(range.start));
        placed.map(|(offset, number)| (*offset, *number)).filter(|(_, number)| self.is_committed(&self.sent[*number]))
    }

    fn is_committed(&self, sent: &Sent) -> bool {
        self.outcomes[sent.unit] == Outcome::Committed
    }

    pub(super) fn check_order(&self, index: usize) -> anyhow::Result<()> {
        let mut latest = BTreeMap::new();
        let is_last_copy = |(offset, number): &(&i64, &usize)| self.sent[**number].offset == Some(**offset);
        for (offset, number) in self.partitions[index].placed.iter().filter(is_last_copy) {
            let earlier = self.sent[*number].acknowledged_to.and_then(|producer| latest.insert(producer, *number));
            ensure!(earlier < Some(*number), "record {number} at offset {offset} follows record {earlier:?}");
        }
        Ok(())
    }

    /// Succeeds if a read from the log start offset has returned every committed record.
    pub(super) fn check_complete(&self, index: usize, start: i64, read: &Records) -> anyhow::Result<()> {
        let read: BTreeSet<_> = read.values().collect();
        let is_due = |sent: &Sent| {
            sent.partition == index && self.is_committed(sent) && sent.offset.unwrap_or(sent.after) >= start
        };
        let missing: Vec<_> =
            self.sent.iter().enumerate().filter(|(number, sent)| is_due(sent) && !read.contains(number)).collect();
        ensure!(missing.is_empty(), "{} records are missing; the first: {:?}", missing.len(), missing[0]);
        Ok(())
    }

    /// Succeeds if each record below the log start offset was deleted by a request, or is older than `expired_ms`.
    pub(super) fn check_start(&self, index: usize, start: i64, expired_ms: i64) -> anyhow::Result<()> {
        let mut removed = self.committed(index, self.partitions[index].deletable..start);
        match removed.find(|(_, number)| self.sent[*number].timestamp_ms > expired_ms) {
            Some((offset, _)) => bail!("the log starts at {start}, but offset {offset} has not expired"),
            None => Ok(()),
        }
    }

    /// A compacted partition must have the latest value of each key, and no deleted key.
    pub(super) fn check_latest(&self, index: usize, read: &Records) -> anyhow::Result<()> {
        let found: BTreeMap<_, _> = read.values().map(|number| (key(*number), *number)).collect();
        let latest: BTreeMap<_, _> = self.committed(index, 0..i64::MAX).map(|(_, n)| (key(n), n)).collect();
        for (own, expected) in latest {
            // A tombstone can have been committed and removed without any client learning that.
            let may_delete = |(number, sent): (usize, &Sent)| {
                let is_unseen =
                    self.outcomes[sent.unit] == Outcome::Unknown || self.is_committed(sent) && sent.offset.is_none();
                sent.partition == index && key(number) == own && is_tombstone(number) && is_unseen
            };
            match found.get(&own) {
                Some(found) if *found == expected || is_tombstone(*found) && is_tombstone(expected) => {}
                None if is_tombstone(expected) || self.sent.iter().enumerate().any(may_delete) => {}
                found => bail!("key {own} has record {found:?} instead of {expected}"),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Eleven records of one producer, some of which are committed at offsets.
    fn model(known: &[(i64, usize)]) -> Model {
        let mut model = Model::new(1);
        for _ in 0..=10 {
            let unit = model.begin_unit(Outcome::Open);
            model.send(Sent { unit, acknowledged_to: Some(1), timestamp_ms: 7, ..Sent::default() });
        }
        for (offset, number) in known {
            model.outcomes[*number] = Outcome::Committed;
            model.place(0, *offset, *number).unwrap();
        }
        model
    }

    #[test]
    fn each_anomaly_is_rejected() {
        let known = [(0, 2), (1, 4), (2, 8), (3, 10)];
        for (offset, number) in [(4, 99), (4, 2), (0, 4)] {
            assert!(model(&known).place(0, offset, number).is_err(), "{offset} {number}");
        }
        assert!(model(&[(0, 4), (1, 2)]).check_order(0).is_err());
        let mut model = model(&known);
        assert!(model.decide(9, Outcome::Committed).is_err() && model.decide(8, Outcome::Aborted).is_err());
        model.check_complete(0, 1, &[(1, 4), (2, 8), (3, 10)].into()).unwrap();
        assert!(model.check_complete(0, 1, &[(0, 2), (2, 8), (3, 10)].into()).is_err());
        assert!(model.check_start(0, 1, 7).is_ok() && model.check_start(0, 1, 6).is_err());
        // Record 8 replaces record 2, and record 10 deletes record 4.
        model.check_latest(0, &[(2, 8)].into()).unwrap();
        for wrong in [vec![], vec![(0, 2)], vec![(1, 4), (2, 8)]] {
            assert!(model.check_latest(0, &wrong.into_iter().collect()).is_err());
        }
    }
}
