//! [`PartitionTracker`]: the recent progress of a group in one partition.

use super::trackers::{RATE_PERIOD_MS, Sample, Totals};

#[derive(Debug, Clone, Copy)]
pub(super) struct PartitionTracker {
    pub(super) index: i32,
    pub(super) committed: i64,
    pub(super) end: i64,
    pub(super) sampled_ms: i64,
    /// The first and the last sample with unread or held back records and this committed offset.
    waiting: Option<(i64, i64)>,
    /// An offset up to which there were unread records, and the time of that sample.
    target: Option<(i64, i64)>,
    /// How long the committed offset was seen to stay below the previous target, and below the current one.
    target_waits_ms: [i64; 2],
    /// Whether it has had unread records and the same committed offset since the first sample.
    waits_since_start: bool,
    /// The offsets at two commits that are at least [`RATE_PERIOD_MS`] apart, or at the first sample.
    pub(super) marks: [Totals; 2],
}

impl PartitionTracker {
    pub(super) fn new(sample: &Sample, now_ms: i64) -> Self {
        Self {
            index: sample.partition.partition,
            committed: sample.committed,
            end: sample.end,
            sampled_ms: now_ms,
            waiting: sample.is_waiting().then_some((now_ms, now_ms)),
            target: (sample.lag > 0).then_some((sample.committed + sample.lag, now_ms)),
            target_waits_ms: [0; 2],
            waits_since_start: sample.lag > 0,
            marks: [Totals { at_ms: now_ms, read: sample.committed, written: sample.end, has_lag: false }; 2],
        }
    }

    pub(super) fn add(&mut self, sample: &Sample, now_ms: i64) {
        let (was, mut now) = (*self, Self::new(sample, now_ms));
        let has_committed = now.committed != was.committed;
        now.waits_since_start &= was.waits_since_start && !has_committed;
        if let (Some((first_ms, _)), Some(_), false) = (was.waiting, now.waiting, has_committed) {
            now.waiting = Some((first_ms, now_ms));
        }
        match was.target.filter(|_| sample.lag > 0) {
            Some((offset, since_ms)) if now.committed < offset => {
                (now.target, now.target_waits_ms) = (was.target, [was.target_waits_ms[0], now_ms - since_ms]);
            }
            Some(_) => now.target_waits_ms = [was.target_waits_ms[1], 0],
            None => {}
        }
        let is_due = has_committed && now_ms - was.marks[1].at_ms >= RATE_PERIOD_MS;
        now.marks = if is_due { [was.marks[1], now.marks[1]] } else { was.marks };
        *self = now;
    }

    /// How long records have waited for the next commit.
    pub(super) fn waited_ms(&self) -> i64 {
        self.waiting.map_or(0, |(first_ms, last_ms)| last_ms - first_ms)
    }

    /// Whether the unread records of a sample have waited for longer than `allowed_ms`. New records can have old
    /// timestamps, so these decide only while no commit has been observed.
    pub(super) fn has_backlog(&self, sample: &Sample, allowed_ms: i64) -> bool {
        let is_delayed = self.target_waits_ms[0].max(self.target_waits_ms[1]) > allowed_ms;
        let has_not_moved = self.waits_since_start && sample.committed == self.committed;
        sample.lag > 0 && sample.lag_ms.map_or(is_delayed, |ms| ms > allowed_ms && (is_delayed || has_not_moved))
    }
}
