//! The metrics of a share consumer.

use std::sync::Arc;

use ottla_protocol::Uuid;
use parking_lot::Mutex;

use super::ShareConsumer;
use super::fetch::Fetched;
use crate::metrics::{MetricsHandle, ShareConsumerMetrics};

/// The counters of a share consumer.
#[derive(Default)]
pub(super) struct Meter {
    published: Arc<Mutex<ShareConsumerMetrics>>,
    /// The last assignment that was counted.
    assignment: Vec<(Uuid, i32)>,
}

impl Meter {
    pub(super) fn assigned(&mut self, partitions: &[(Uuid, i32)]) {
        if self.assignment != partitions {
            self.assignment = partitions.to_vec();
            let mut published = self.published.lock();
            published.rebalance_total += 1;
            published.assigned_partitions = partitions.len() as u64;
        }
    }

    pub(super) fn fetched(&self, fetched: &Fetched) {
        let mut published = self.published.lock();
        published.bytes_consumed_total += fetched.bytes as u64;
        published.fetch_error_total += u64::from(fetched.has_moved);
        published.acknowledgement_failure_total += u64::from(fetched.unacknowledged.is_some());
        if let Some(ms) = fetched.throttle_time_ms {
            published.fetch_throttle_time.record_ms(ms);
        }
    }

    pub(super) fn returned(&self, records: usize) {
        self.published.lock().records_consumed_total += records as u64;
    }

    /// Counts the acknowledgements of a request.
    pub(super) fn acknowledged(&self, records: u64, has_failed: bool) {
        let mut published = self.published.lock();
        published.acknowledgements_send_total += records;
        published.acknowledgement_failure_total += u64::from(has_failed && records > 0);
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        self.published.lock().assigned_partitions = 0;
    }
}

impl ShareConsumer {
    /// Returns a snapshot of the metrics.
    #[must_use]
    pub fn metrics(&self) -> ShareConsumerMetrics {
        self.metrics_handle().get()
    }

    /// Returns a handle with which other tasks read the metrics.
    #[must_use]
    pub fn metrics_handle(&self) -> MetricsHandle<ShareConsumerMetrics> {
        MetricsHandle::new(&self.meter.published, self.cluster.traffic())
    }
}
