//! [`Silence`]: decides whether a source partition is idle.
//!
//! A partition that receives only aborted, unreadable or ignored records has no time of its own, so it must become idle
//! too. Whether records are of that kind is known only once its reader has passed them.

use super::Position;

/// What a poll has found.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    pub(super) end_offset: i64,
    pub(super) monotonic_ms: i64,
    /// The highest time of any partition.
    pub(super) highest_ms: i64,
}

/// A period in which the reader of a partition has processed no record with a usable timestamp.
#[derive(Debug, Clone, Copy)]
pub(super) struct Silence {
    start: Position,
    since_ms: i64,
    committed: i64,
    /// The oldest sample whose end offset the reader had not reached.
    pending: Sample,
    adopted_ms: Option<i64>,
}

impl Silence {
    pub(super) fn new(start: Position, now: Sample) -> Self {
        Self { start, since_ms: now.monotonic_ms, committed: start.offset, pending: now, adopted_ms: None }
    }

    fn lasts(&self, position: Position) -> bool {
        let last_timed = |position: Position| (position.timed_offset.unwrap_or(position.offset), position.partition_ms);
        position.offset == self.start.offset || last_timed(position) == last_timed(self.start)
    }

    pub(super) fn update(&mut self, committed: Position, now: Sample, idle_ms: i64) {
        if !self.lasts(committed) {
            *self = Self::new(committed, now);
        }
        let passed = [now, self.pending].into_iter().find(|sample| committed.offset >= sample.end_offset);
        let idle = passed.filter(|passed| passed.monotonic_ms - self.since_ms >= idle_ms);
        // Unread records are assumed to be usable, unless the reader has just skipped others.
        let keeps_up = committed.offset >= now.end_offset || committed.offset > self.committed;
        self.adopted_ms = idle.filter(|_| keeps_up).map(|idle| idle.highest_ms);
        self.committed = committed.offset;
        if passed.is_some() {
            self.pending = now;
        }
    }

    pub(super) fn restart(&mut self, monotonic_ms: i64) {
        (self.since_ms, self.adopted_ms) = (monotonic_ms, None);
    }

    /// The time that the partition has adopted, if it is idle.
    pub(super) fn adopted_ms(&self, position: Position) -> Option<i64> {
        self.adopted_ms.filter(|_| position.offset >= self.start.offset && self.lasts(position))
    }
}
