//! The metrics and spans of a consumer. It counts in plain fields, and copies them only while a handle exists.

use std::sync::Arc;

use parking_lot::Mutex;

use super::assignment::{PartitionState, Place};
use super::{Consumer, Rebalance};
use crate::metrics::{ConsumerMetrics, MetricsHandle, Timing};
use crate::trace::{ConsumerTracer, Propagator};

/// The counters of a consumer.
#[derive(Default)]
pub(super) struct Meter {
    pub(super) records: u64,
    pub(super) bytes: u64,
    pub(super) fetch_errors: u64,
    pub(super) offsets_skipped: u64,
    pub(super) throttle_time: Timing,
    rebalances: u64,
    partitions_lost: u64,
    published: Arc<Mutex<ConsumerMetrics>>,
}

impl Meter {
    /// Counts a change of the assignment. Every rebalance ends with [`Rebalance::Assigned`], which may be empty.
    pub(super) fn rebalanced(&mut self, change: &Rebalance) {
        match change {
            Rebalance::Assigned(_) => self.rebalances += 1,
            Rebalance::Lost(partitions) => self.partitions_lost += partitions.len() as u64,
            Rebalance::Revoked(_) => {}
        }
    }

    fn copy_totals(&self, to: &mut ConsumerMetrics) {
        to.records_consumed_total = self.records;
        to.bytes_consumed_total = self.bytes;
        to.fetch_error_total = self.fetch_errors;
        to.offsets_skipped_total = self.offsets_skipped;
        to.fetch_throttle_time = self.throttle_time;
        to.rebalance_total = self.rebalances;
        to.partitions_lost_total = self.partitions_lost;
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        let mut published = self.published.lock();
        self.copy_totals(&mut published);
        published.assigned_partitions = 0;
        published.records_lag.clear();
    }
}

impl Consumer {
    /// Returns a snapshot of the metrics.
    #[must_use]
    pub fn metrics(&self) -> ConsumerMetrics {
        self.metrics_handle().get()
    }

    /// Returns a handle with which other tasks read the metrics, also while [`Self::stream`] borrows the consumer.
    #[must_use]
    pub fn metrics_handle(&self) -> MetricsHandle<ConsumerMetrics> {
        let handle = MetricsHandle::new(&self.meter.published, self.cluster.traffic());
        self.publish_metrics();
        handle
    }

    /// Returns a value that creates a [`process` span](crate::trace) for each record that the application passes to it.
    #[must_use]
    pub fn tracer(&self, propagator: impl Propagator) -> ConsumerTracer {
        ConsumerTracer::new(&self.config, propagator)
    }

    /// Updates the values that handles return. It allocates only after the assignment has changed.
    pub(super) fn publish_metrics(&self) {
        if Arc::strong_count(&self.meter.published) == 1 {
            return;
        }
        let mut published = self.meter.published.lock();
        self.meter.copy_totals(&mut published);
        if !published.records_lag.keys().eq(self.assignment.iter().map(|(tp, _)| tp)) {
            published.records_lag = self.assignment.iter().map(|(tp, _)| (tp.clone(), None)).collect();
        }
        published.assigned_partitions = published.records_lag.len() as u64;
        for (lag, (_, state)) in published.records_lag.values_mut().zip(self.assignment.iter()) {
            *lag = lag_of(state);
        }
    }
}

fn lag_of(state: &PartitionState) -> Option<u64> {
    let Place::At { position, .. } = state.place else { return None };
    // After a seek, the position can be beyond the last known end.
    Some(u64::try_from(state.high_watermark?.saturating_sub(position)).unwrap_or(0))
}
