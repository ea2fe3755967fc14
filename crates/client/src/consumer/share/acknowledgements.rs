//! What became of the records of a share consumer: those of the last poll, and those that a broker must hear of.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Error, ErrorCode, TopicPartition};

/// What became of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i8)]
pub enum AcknowledgeType {
    /// Processed.
    Accept = 1,
    /// Deliver it again, to any member.
    Release = 2,
    /// It cannot be processed. Do not deliver it again.
    Reject = 3,
}

/// Number of an offset without a record.
const GAP: i8 = 0;

/// Acknowledgement types by offset.
pub(super) type Offsets = BTreeMap<i64, i8>;

/// A range of acquired offsets, and those of them that have a record.
#[derive(Debug)]
pub(super) struct Acquired {
    pub(super) first_offset: i64,
    pub(super) last_offset: i64,
    pub(super) records: BTreeSet<i64>,
}

/// The acknowledgements that a share consumer has to send.
#[derive(Debug, Default)]
pub(super) struct Acknowledgements {
    open: BTreeMap<TopicPartition, Offsets>,
    decided: BTreeMap<TopicPartition, Offsets>,
    /// A partition whose broker has rejected acknowledgements, or may not have received them.
    pub(super) failed: Option<TopicPartition>,
    /// The records that [`Self::take`] has returned since the metrics were updated.
    pub(super) taken: u64,
}

impl Acknowledgements {
    /// Notes acquired records, which are accepted unless [`Self::decide`] says otherwise. Offsets without a record are
    /// gaps.
    pub(super) fn acquired(&mut self, partition: TopicPartition, ranges: Vec<Acquired>) {
        let offsets = self.open.entry(partition).or_default();
        for range in ranges {
            let kind = |offset| if range.records.contains(&offset) { AcknowledgeType::Accept as i8 } else { GAP };
            offsets.extend((range.first_offset..=range.last_offset).map(|offset| (offset, kind(offset))));
        }
    }

    /// Decides about a record of the last poll.
    pub(super) fn decide(&mut self, partition: &TopicPartition, offset: i64, kind: AcknowledgeType) {
        if let Some(decided) = self.open.get_mut(partition).and_then(|offsets| offsets.get_mut(&offset)) {
            *decided = kind as i8;
        }
    }

    /// Ends the decisions about the last poll.
    pub(super) fn complete(&mut self) {
        for (partition, offsets) in std::mem::take(&mut self.open) {
            self.decided.entry(partition).or_default().extend(offsets);
        }
    }

    /// Drops acknowledgements of records that are no longer acquired.
    pub(super) fn forget(&mut self, partition: &TopicPartition) {
        self.open.remove(partition);
        if self.decided.remove(partition).is_some() {
            self.failed = Some(partition.clone());
        }
    }

    /// Fails if an acknowledgement was not stored. Call this after all that could be sent have been sent.
    pub(super) fn check_stored(&mut self) -> Result<(), Error> {
        let unsent = std::mem::take(&mut self.decided).into_keys().next();
        let Some(partition) = self.failed.take().or(unsent) else { return Ok(()) };
        Err(Error::Broker {
            context: format!("acknowledgements of {partition}"),
            code: ErrorCode::ShareSessionNotFound,
            message: Some("they may not be stored, so the records can be delivered again".to_owned()),
        })
    }

    /// Takes the acknowledgements of a partition as ranges with one type.
    pub(super) fn take(&mut self, partition: &TopicPartition) -> Vec<(i64, i64, i8)> {
        let mut ranges: Vec<(i64, i64, i8)> = Vec::new();
        for (offset, kind) in self.decided.remove(partition).into_iter().flatten() {
            self.taken += u64::from(kind != GAP);
            match ranges.last_mut() {
                Some((_, last, same)) if *last + 1 == offset && *same == kind => *last = offset,
                _ => ranges.push((offset, offset, kind)),
            }
        }
        ranges
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_accepted_unless_decided_otherwise_and_gaps_are_reported() {
        let (partition, mut acknowledgements) = (TopicPartition::new("t", 0), Acknowledgements::default());
        let range = Acquired { first_offset: 0, last_offset: 5, records: BTreeSet::from([0, 1, 2, 4]) };
        acknowledgements.acquired(partition.clone(), vec![range]);
        acknowledgements.decide(&partition, 1, AcknowledgeType::Release);
        acknowledgements.decide(&partition, 9, AcknowledgeType::Reject);
        assert!(acknowledgements.take(&partition).is_empty(), "the application may still decide");
        acknowledgements.complete();
        assert_eq!(
            acknowledgements.take(&partition),
            [(0, 0, 1), (1, 1, 2), (2, 2, 1), (3, 3, 0), (4, 4, 1), (5, 5, 0)]
        );
    }
}
