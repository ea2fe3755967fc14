//! The metrics of producers, consumers and admin clients: typed snapshots, and their text for Prometheus.
//!
//! ```no_run
//! use ottla_client::metrics::Prometheus;
//!
//! # fn f(producer: &ottla_client::Producer, consumer: &ottla_client::Consumer) {
//! println!("{} records have failed", producer.metrics().record_error_total);
//!
//! // Any task can read the handle, also while a stream borrows the consumer.
//! let handle = consumer.metrics_handle();
//! let text = Prometheus::default().producer(&producer.metrics()).consumer(&handle.get()).into_text();
//! # }
//! ```
//!
//! The fields of [`ProducerMetrics`], [`ConsumerMetrics`], [`ShareConsumerMetrics`] and [`NetworkMetrics`] list all
//! metrics. A field has the name and meaning of the Java client's metric unless its description says otherwise. Totals
//! start at zero when the client is created. There are no rates or time windows: subtract two snapshots instead.

mod network;
mod prometheus;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

pub(crate) use network::ConnectionMeter;
#[doc(hidden)]
pub use network::Traffic;
pub use network::{BrokerMetrics, NetworkMetrics};
pub use prometheus::Prometheus;

use crate::TopicPartition;

/// A summary of durations. It replaces the Java client's pairs of `-avg` and `-max` metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Timing {
    /// The number of durations.
    pub count: u64,
    /// Their sum.
    pub total: Duration,
    /// The longest since the client was created.
    pub max: Duration,
}

impl Timing {
    /// The average duration; `None` if there is none yet.
    #[must_use]
    pub fn average(&self) -> Option<Duration> {
        let nanos = self.total.as_nanos().checked_div(u128::from(self.count))?;
        Some(Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX)))
    }

    pub(crate) fn record(&mut self, duration: Duration) {
        self.count += 1;
        self.total = self.total.saturating_add(duration);
        self.max = self.max.max(duration);
    }

    /// Records the throttle time of a response. A negative one counts as zero.
    pub(crate) fn record_ms(&mut self, ms: i32) {
        self.record(Duration::from_millis(u64::try_from(ms).unwrap_or(0)));
    }
}

/// The metrics of a [`Producer`](crate::Producer).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProducerMetrics {
    /// Records in Produce requests. A record counts again with each retry.
    pub record_send_total: u64,
    /// Records that were queued again after a retriable error.
    pub record_retry_total: u64,
    /// Records for which `send` or the delivery has failed. A record counts once.
    pub record_error_total: u64,
    /// Bytes of the batches in Produce requests, after compression, over all topics.
    pub byte_total: u64,
    /// Batches in Produce requests. Java has only averages, such as `batch-size-avg`.
    pub batch_total: u64,
    /// Batches that were split because they were too large for their topic.
    pub batch_split_total: u64,
    /// The time from the creation of a batch to each of its requests, in whole milliseconds.
    pub record_queue_time: Timing,
    /// The throttle time of each Produce response, including those without throttling.
    pub produce_throttle_time: Timing,
    /// The value of `buffer.memory`.
    pub buffer_total_bytes: u64,
    /// The part of `buffer.memory` that no record holds.
    pub buffer_available_bytes: u64,
    /// Records that have failed because `buffer.memory` was still in use after `max.block.ms`.
    pub buffer_exhausted_total: u64,
    /// Connections and requests.
    pub network: NetworkMetrics,
}

/// The metrics of a [`Consumer`](crate::Consumer).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConsumerMetrics {
    /// Records that were returned to the application.
    pub records_consumed_total: u64,
    /// Encoded bytes of consumed records, without compression. A whole batch counts with its first returned record.
    pub bytes_consumed_total: u64,
    /// Fetch responses.
    pub fetch_total: u64,
    /// Failed Fetch requests, and partitions with an error other than `OFFSET_OUT_OF_RANGE`. Not in Java.
    pub fetch_error_total: u64,
    /// Offsets that `auto.offset.reset` has skipped because the consumer's position had been deleted. Not in Java.
    pub offsets_skipped_total: u64,
    /// The throttle time of each Fetch response, including those without throttling.
    pub fetch_throttle_time: Timing,
    /// OffsetCommit responses, including those with an error.
    pub commit_total: u64,
    /// Completed rebalances.
    pub rebalance_total: u64,
    /// Partitions that the consumer has lost because the group removed it. Not in Java.
    pub partitions_lost_total: u64,
    /// The number of assigned partitions.
    pub assigned_partitions: u64,
    /// For each assigned partition, the offsets between the position and the
    /// [end of the partition](crate::Consumer::high_watermark) as of its last fetch; `None` until both are known.
    pub records_lag: BTreeMap<TopicPartition, Option<u64>>,
    /// Connections and requests.
    pub network: NetworkMetrics,
}

impl ConsumerMetrics {
    /// The largest current value of [`Self::records_lag`].
    #[must_use]
    pub fn records_lag_max(&self) -> Option<u64> {
        self.records_lag.values().flatten().copied().max()
    }
}

/// The metrics of a [`ShareConsumer`](crate::ShareConsumer).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShareConsumerMetrics {
    /// Records that were returned to the application. Each delivery counts.
    pub records_consumed_total: u64,
    /// Encoded bytes of the records in fetched batches, without compression.
    pub bytes_consumed_total: u64,
    /// ShareFetch responses.
    pub fetch_total: u64,
    /// ShareFetch requests that have failed, completely or for a partition. Not in Java.
    pub fetch_error_total: u64,
    /// The throttle time of each ShareFetch response, including those without throttling.
    pub fetch_throttle_time: Timing,
    /// Records whose acknowledgements were sent.
    pub acknowledgements_send_total: u64,
    /// Requests whose acknowledgements may not be stored. Java's `acknowledgements-error-total` counts records instead.
    pub acknowledgement_failure_total: u64,
    /// Changes of the assignment that polls have seen.
    pub rebalance_total: u64,
    /// The number of assigned partitions.
    pub assigned_partitions: u64,
    /// Connections and requests.
    pub network: NetworkMetrics,
}

/// Reads the metrics of a consumer from any task. Cheap to clone.
///
/// The consumer updates its values with each `poll`; a single returned record may count only with the next one. `recv`
/// and `stream` update them before they wait, and every 50 milliseconds while they return buffered records. The
/// network metrics are always current.
///
/// A handle does not keep the consumer alive. Afterwards it returns the last totals, and no partitions.
#[derive(Debug, Clone)]
pub struct MetricsHandle<T> {
    published: Arc<Mutex<T>>,
    traffic: Arc<Traffic>,
}

impl<T> MetricsHandle<T> {
    pub(crate) fn new(published: &Arc<Mutex<T>>, traffic: &Arc<Traffic>) -> Self {
        Self { published: Arc::clone(published), traffic: Arc::clone(traffic) }
    }
}

impl MetricsHandle<ConsumerMetrics> {
    /// Returns a snapshot.
    #[must_use]
    pub fn get(&self) -> ConsumerMetrics {
        let (network, published) = (self.traffic.snapshot(), self.published.lock().clone());
        let (fetch_total, commit_total) = (network.responses_to("Fetch"), network.responses_to("OffsetCommit"));
        ConsumerMetrics { fetch_total, commit_total, network, ..published }
    }
}

impl MetricsHandle<ShareConsumerMetrics> {
    /// Returns a snapshot.
    #[must_use]
    pub fn get(&self) -> ShareConsumerMetrics {
        let (network, published) = (self.traffic.snapshot(), self.published.lock().clone());
        ShareConsumerMetrics { fetch_total: network.responses_to("ShareFetch"), network, ..published }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timing_has_the_average_and_the_maximum() {
        let mut timing = Timing::default();
        assert_eq!(timing.average(), None);
        for ms in [50, 10, -1] {
            timing.record_ms(ms);
        }
        assert_eq!(timing.count, 3);
        assert_eq!(timing.average(), Some(Duration::from_millis(20)));
        assert_eq!(timing.max, Duration::from_millis(50));
    }
}
