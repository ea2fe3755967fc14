//! The records of each key are numbered from 1. A table has their count and their highest number.

use crate::laws::Law;

pub(super) const KEYS: usize = 12;

/// A number for each key.
pub(super) type Numbers = [u64; KEYS];
/// The key, the count and the highest number.
pub(super) type Row = (String, u64, u64);

#[derive(Debug, Default)]
pub(super) struct Input {
    pub(super) acknowledged: Numbers,
    /// A number is sent again after an error, so the topic can have it more than once.
    attempts: Numbers,
}

impl Input {
    /// The number of the next record of a key.
    pub(super) fn begin(&mut self, key: usize) -> u64 {
        self.attempts[key] += 1;
        self.acknowledged[key] + 1
    }

    /// Checks what holds for every result, however old. Returns the highest number of each key, or 0 without a row.
    pub(super) fn check(&self, rows: &[Row], is_exactly_once: bool, origin: &str) -> Numbers {
        let mut numbers = Numbers::default();
        for (name, count, highest) in rows {
            let violated =
                |subject| Law::Safety.violated(subject, format_args!("key {name} in {origin}: {rows:?}, {self:?}"));
            let key: usize = name.parse().expect("a key of the input");
            if std::mem::replace(&mut numbers[key], *highest) > 0 {
                violated("a pull query repeats a row");
            } else if *highest > self.attempts[key] {
                violated("a query invents a record");
            } else if count < highest {
                violated("a query loses a record");
            } else if is_exactly_once && count - highest > self.attempts[key] - self.acknowledged[key] {
                violated("a query counts a record twice");
            }
        }
        numbers
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Table {
    /// The ID of its query, if the table certainly exists.
    pub(super) query: Option<String>,
    /// How often it was dropped.
    pub(super) generation: u32,
    pub(super) group_by: &'static str,
    pub(super) is_paused: bool,
    /// Whether a statement about it is in progress.
    pub(super) is_changing: bool,
    /// Whether its query has committed a row for every key.
    pub(super) is_filled: bool,
}
