//! [`Recovery`]: the status of a sink task after a canceled write, and the time that its next attempt gets.
//!
//! A task that provides its own offsets decides what each write contains. Exactly-once delivery can require the same
//! file or block again, so smaller batches may not help, and a flush does not prove that anything was written.
//!
//! Such a task gets a longer poll interval, which is also its rebalance timeout. Staying in a stable group would not
//! suffice: each restart causes a rebalance, which would cancel the slow write of another task.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_client::{OffsetAndMetadata, TopicPartition};
use ottla_connect_api::warnings::Warning;
use ottla_env::time::Instant;

use crate::runtime::context::Context;
use crate::runtime::state::Unit;
use crate::runtime::units::stall::Stalls;

/// A restarted task that receives no records for this long, as a member of its group, has nothing to write.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
const INTERVAL_RAISED: Warning = Warning {
    code: "poll_interval_raised",
    message: "doubled the task's max.poll.interval.ms after a canceled write",
    remedy: "raise consumer.override.max.poll.interval.ms, or configure smaller files or batches",
};

/// Tracks whether a task has made progress since its last canceled write.
pub(super) struct Recovery<'c> {
    context: &'c Context,
    unit: &'c Unit,
    stalls: &'c Stalls,
    /// When the task last had records, or no lease.
    busy_at: Instant,
    /// When the last poll returned.
    pub(super) polled_at: Instant,
    /// For a task with its own offsets: the first offset that it has received of each open partition.
    first_offsets: BTreeMap<TopicPartition, i64>,
}

impl<'c> Recovery<'c> {
    pub(super) fn new(context: &'c Context, unit: &'c Unit, stalls: &'c Stalls) -> Self {
        let now = Instant::now();
        Self { context, unit, stalls, busy_at: now, polled_at: now, first_offsets: BTreeMap::new() }
    }

    /// Reports the status of a task that starts or resumes.
    pub(super) async fn start(&mut self) {
        self.busy_at = Instant::now();
        self.stalls.reset();
        self.report(self.context.failures.is_write_canceled(self.unit)).await;
    }

    /// Reports `RUNNING` once the task has written records, or while it has none to write.
    pub(super) async fn update(&mut self, is_busy: bool) {
        let was_stalled = self.stalls.is_recovering.load(Ordering::Relaxed);
        if is_busy {
            self.busy_at = Instant::now();
        }
        let has_work = !self.first_offsets.is_empty() || (was_stalled && self.busy_at.elapsed() < IDLE_TIMEOUT);
        let is_stalled = has_work && self.context.failures.is_write_canceled(self.unit);
        if is_stalled != was_stalled {
            self.report(is_stalled).await;
        }
    }

    async fn report(&self, is_stalled: bool) {
        self.stalls.is_recovering.store(is_stalled, Ordering::Relaxed);
        self.stalls.report(self.context, self.unit).await;
    }

    pub(super) fn received(&mut self, partition: TopicPartition, offset: i64) {
        self.first_offsets.entry(partition).or_insert(offset);
    }

    pub(super) fn closed(&mut self, partition: &TopicPartition) {
        if self.first_offsets.remove(partition).is_some() {
            self.busy_at = Instant::now();
        }
    }

    /// Ends the recovery if one of the task's own offsets has advanced.
    pub(super) fn committed(&mut self, offsets: &BTreeMap<TopicPartition, OffsetAndMetadata>) {
        if self.first_offsets.iter().any(|(tp, first)| offsets.get(tp).is_some_and(|at| at.offset > *first)) {
            self.first_offsets.clear();
            self.context.failures.set_write_canceled(self.unit, false);
        }
    }

    /// Prepares the next attempt of a task with its own offsets whose lease has expired.
    pub(super) fn expired(&self, configured_interval: Duration) {
        let failures = &self.context.failures;
        // An early expiry is a lost session. It must not fail the task until its next file, which can be hours away.
        if self.polled_at.elapsed() >= failures.poll_interval(self.unit, configured_interval) / 2 {
            failures.set_write_canceled(self.unit, true);
            if failures.raise_poll_interval(self.unit, configured_interval) {
                INTERVAL_RAISED.report("");
            }
        }
    }
}
