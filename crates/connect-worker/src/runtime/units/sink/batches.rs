//! [`Batches`]: limits the records that a sink task receives between two flushes, after a write was canceled. Pure.
//!
//! A limit per poll would not help a task that buffers its records and writes them when it is flushed.

use std::time::Duration;

/// The records since the last flush, and their limit.
#[derive(Debug)]
pub(super) struct Batches {
    max_poll_interval: Duration,
    limit: usize,
    records: usize,
    /// The time spent on converting and writing these records.
    spent: Duration,
    /// The time of the last batch with half the limit.
    previous: Option<Duration>,
}

impl Batches {
    /// A canceled write does not reveal the speed of the target, and each further attempt can take a whole poll
    /// interval. The limit therefore starts at one record.
    pub(super) fn new(max_poll_interval: Duration, is_limited: bool) -> Self {
        Self {
            max_poll_interval,
            limit: if is_limited { 1 } else { usize::MAX },
            records: 0,
            spent: Duration::ZERO,
            previous: None,
        }
    }

    /// How many more records the task may receive before a flush.
    pub(super) fn room(&self) -> usize {
        self.limit.saturating_sub(self.records)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.records == 0
    }

    pub(super) fn add(&mut self, records: usize) {
        self.records = self.records.saturating_add(records);
    }

    pub(super) fn spend(&mut self, time: Duration) {
        self.spent += time;
    }

    /// Ends a batch. Doubles the limit if twice the records would take less than two thirds of the poll interval.
    pub(super) fn finish(&mut self) {
        let fits = match self.previous {
            Some(previous) => self.spent + self.spent.saturating_sub(previous) * 2 < self.max_poll_interval * 2 / 3,
            // Only a second size separates the time per request from that per record, so it may take longer.
            None => self.spent * 2 < self.max_poll_interval * 9 / 10,
        };
        if self.room() == 0 && fits {
            self.previous = Some(self.spent);
            self.limit = self.limit.saturating_mul(2);
        }
        (self.records, self.spent) = (0, Duration::ZERO);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fixed_time_per_request_does_not_keep_batches_small() {
        let mut batches = Batches::new(Duration::from_secs(30), true);
        for _ in 0..10 {
            batches.spend(Duration::from_secs(11));
            batches.add(batches.room());
            batches.finish();
        }
        assert_eq!(batches.room(), 1_024);
    }

    #[test]
    fn batches_grow_beyond_a_third_of_the_poll_interval_and_stay_within_it() {
        for per_record_ms in (1..20_000).step_by(37) {
            let mut batches = Batches::new(Duration::from_secs(30), true);
            for _ in 0..20 {
                // An idle period says nothing about the target.
                batches.finish();
                batches.spend(Duration::from_millis(per_record_ms * batches.room() as u64));
                batches.add(batches.room());
                batches.finish();
            }
            assert!((10_000..27_000).contains(&(per_record_ms * batches.room() as u64)), "{per_record_ms}");
        }
    }
}
