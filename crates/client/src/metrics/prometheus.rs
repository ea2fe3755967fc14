//! [`Prometheus`]: the metrics of one or more clients as text.

use std::collections::BTreeMap;

use ottla_metrics::{Exposition, Kind, Labels};

use super::{ConsumerMetrics, NetworkMetrics, ProducerMetrics, ShareConsumerMetrics, Timing};

/// Collects snapshots for one scrape, in version 0.0.4 of Prometheus's text format.
///
/// The name of a metric is that of its field, after `kafka_producer_`, `kafka_consumer_`, `kafka_share_consumer_` or
/// `kafka_admin_client_`. The names of [`BrokerMetrics`](super::BrokerMetrics) continue with `node_`. A [`Timing`]
/// becomes a summary whose name ends in `_seconds`, with a count and a sum.
///
/// Every series has the label `client_id`, and some have `api`, `broker`, or `topic` and `partition`. If clients of one
/// type have the same `client.id`, those after the first also get the label `duplicate`, which numbers them.
#[derive(Debug, Default)]
#[must_use]
pub struct Prometheus {
    families: BTreeMap<&'static str, Family>,
    /// The number of clients by type and `client.id`.
    clients: BTreeMap<(&'static str, String), usize>,
}

/// The samples of one metric, which must be adjacent in the text.
#[derive(Debug)]
struct Family {
    kind: Kind,
    help: &'static str,
    /// The suffix of the name, the labels and the value.
    samples: Vec<(&'static str, Labels, f64)>,
}

/// Adds fields of a snapshot, each under its own name after a prefix.
macro_rules! fields {
    ($to:ident, $prefix:expr, $labels:expr, $from:expr; $($kind:ident $field:ident $help:literal,)+) => {
        $($to.number(concat!($prefix, stringify!($field)), Kind::$kind, $help, $labels, $from.$field);)+
    };
}

/// Adds the [`NetworkMetrics`] of a client, and returns its labels. It is a macro because names must be constants.
macro_rules! network {
    ($to:ident, $prefix:literal, $network:expr) => {{
        let network: &NetworkMetrics = $network;
        let labels = $to.labels($prefix, &network.client_id);
        fields! { $to, $prefix, &labels, network;
            Gauge connection_count "Open connections.",
            Counter connection_creation_total "Connections that were established.",
            Counter connection_close_total "Connections that were closed.",
            Counter connection_error_total "Attempts to connect that have failed.",
            Counter request_total "Requests.",
            Counter response_total "Responses.",
            Gauge requests_in_flight "Requests that wait for their response.",
            Counter outgoing_byte_total "Bytes of requests.",
            Counter incoming_byte_total "Bytes of responses.",
        }
        let help = "Time from queueing a request to its response.";
        for (api, latency) in &network.request_latency {
            $to.timing(concat!($prefix, "request_latency_seconds"), help, &labels.and("api", api), *latency);
        }
        for (address, broker) in &network.brokers {
            let labels = labels.and("broker", address);
            fields! { $to, concat!($prefix, "node_"), &labels, broker;
                Gauge connection_count "Open connections to a broker.",
                Counter request_total "Requests to a broker.",
                Counter outgoing_byte_total "Bytes of requests to a broker.",
                Counter incoming_byte_total "Bytes of responses from a broker.",
            }
            $to.timing(concat!($prefix, "node_request_latency_seconds"), help, &labels, broker.request_latency);
        }
        labels
    }};
}

const THROTTLE_TIME: &str = "Throttle time in responses.";

impl Prometheus {
    /// Adds the metrics of a producer.
    pub fn producer(mut self, metrics: &ProducerMetrics) -> Self {
        let labels = network!(self, "kafka_producer_", &metrics.network);
        fields! { self, "kafka_producer_", &labels, metrics;
            Counter record_send_total "Records in Produce requests, including retries.",
            Counter record_retry_total "Records that were queued again after a retriable error.",
            Counter record_error_total "Records that have failed.",
            Counter byte_total "Bytes of batches in Produce requests, after compression.",
            Counter batch_total "Batches in Produce requests.",
            Counter batch_split_total "Batches that were split because they were too large.",
            Gauge buffer_total_bytes "The value of buffer.memory.",
            Gauge buffer_available_bytes "The part of buffer.memory that no record holds.",
            Counter buffer_exhausted_total "Records that have failed because buffer.memory was in use.",
        }
        let help = "Time from the creation of a batch to its request.";
        self.timing("kafka_producer_record_queue_time_seconds", help, &labels, metrics.record_queue_time);
        let name = "kafka_producer_produce_throttle_time_seconds";
        self.timing(name, THROTTLE_TIME, &labels, metrics.produce_throttle_time);
        self
    }

    /// Adds the metrics of a consumer. A partition whose lag is unknown has no series.
    pub fn consumer(mut self, metrics: &ConsumerMetrics) -> Self {
        let labels = network!(self, "kafka_consumer_", &metrics.network);
        fields! { self, "kafka_consumer_", &labels, metrics;
            Counter records_consumed_total "Records that were returned to the application.",
            Counter bytes_consumed_total "Bytes of consumed records, without compression.",
            Counter fetch_total "Fetch responses.",
            Counter fetch_error_total "Failed Fetch requests, and partitions with an error.",
            Counter offsets_skipped_total "Offsets that were skipped because the position had been deleted.",
            Counter commit_total "OffsetCommit responses.",
            Counter rebalance_total "Completed rebalances.",
            Counter partitions_lost_total "Partitions that were lost because the group removed the consumer.",
            Gauge assigned_partitions "Assigned partitions.",
        }
        self.timing("kafka_consumer_fetch_throttle_time_seconds", THROTTLE_TIME, &labels, metrics.fetch_throttle_time);
        for (tp, lag) in &metrics.records_lag {
            let Some(lag) = *lag else { continue };
            let labels = labels.and("topic", &tp.topic).and("partition", &tp.partition);
            let help = "Offsets between the position and the end of a partition.";
            self.number("kafka_consumer_records_lag", Kind::Gauge, help, &labels, lag);
        }
        self
    }

    /// Adds the metrics of a share consumer.
    pub fn share_consumer(mut self, metrics: &ShareConsumerMetrics) -> Self {
        let labels = network!(self, "kafka_share_consumer_", &metrics.network);
        fields! { self, "kafka_share_consumer_", &labels, metrics;
            Counter records_consumed_total "Records that were returned to the application.",
            Counter bytes_consumed_total "Bytes of fetched records, without compression.",
            Counter fetch_total "ShareFetch responses.",
            Counter fetch_error_total "ShareFetch requests that have failed, completely or for a partition.",
            Counter acknowledgements_send_total "Records whose acknowledgements were sent.",
            Counter acknowledgement_failure_total "Requests whose acknowledgements may not be stored.",
            Counter rebalance_total "Changes of the assignment.",
            Gauge assigned_partitions "Assigned partitions.",
        }
        let name = "kafka_share_consumer_fetch_throttle_time_seconds";
        self.timing(name, THROTTLE_TIME, &labels, metrics.fetch_throttle_time);
        self
    }

    /// Adds the metrics of an admin client.
    pub fn admin(mut self, metrics: &NetworkMetrics) -> Self {
        let _labels = network!(self, "kafka_admin_client_", metrics);
        self
    }

    /// Returns the text, sorted by the names of the metrics.
    #[must_use]
    pub fn into_text(self) -> String {
        let mut exposition = Exposition::default();
        for (name, family) in self.families {
            let mut metric = exposition.metric(name, family.kind, family.help);
            for (suffix, labels, value) in family.samples {
                metric.part(suffix, &labels, value);
            }
        }
        exposition.into_text()
    }

    /// The labels of another client.
    fn labels(&mut self, prefix: &'static str, client_id: &str) -> Labels {
        let labels = Labels::default().and("client_id", &client_id);
        let count = self.clients.entry((prefix, client_id.to_owned())).or_default();
        let earlier = *count;
        *count += 1;
        if earlier == 0 { labels } else { labels.and("duplicate", &earlier) }
    }

    fn family(&mut self, name: &'static str, kind: Kind, help: &'static str) -> &mut Family {
        self.families.entry(name).or_insert_with(|| Family { kind, help, samples: Vec::new() })
    }

    fn number(&mut self, name: &'static str, kind: Kind, help: &'static str, labels: &Labels, value: u64) {
        self.family(name, kind, help).samples.push(("", labels.clone(), value as f64));
    }

    fn timing(&mut self, name: &'static str, help: &'static str, labels: &Labels, timing: Timing) {
        let samples = &mut self.family(name, Kind::Summary, help).samples;
        samples.push(("_count", labels.clone(), timing.count as f64));
        samples.push(("_sum", labels.clone(), timing.total.as_secs_f64()));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::BrokerMetrics;
    use super::*;
    use crate::TopicPartition;

    fn network() -> NetworkMetrics {
        let mut latency = Timing::default();
        latency.record_ms(250);
        NetworkMetrics {
            client_id: "c".to_owned(),
            request_latency: [("Metadata", latency)].into(),
            brokers: [("a:1".into(), BrokerMetrics { request_total: 4, ..BrokerMetrics::default() })].into(),
            ..NetworkMetrics::default()
        }
    }

    #[test]
    fn series_have_the_names_of_the_fields_and_their_labels() {
        let records_lag = [(TopicPartition::new("t", 0), Some(7)), (TopicPartition::new("t", 1), None)].into();
        let consumer = ConsumerMetrics { records_lag, commit_total: 2, network: network(), ..Default::default() };
        let text = Prometheus::default().consumer(&consumer).into_text();
        for line in [
            "# TYPE kafka_consumer_commit_total counter",
            r#"kafka_consumer_commit_total{client_id="c"} 2"#,
            r#"kafka_consumer_records_lag{client_id="c",topic="t",partition="0"} 7"#,
            r#"kafka_consumer_node_request_total{client_id="c",broker="a:1"} 4"#,
            r#"kafka_consumer_request_latency_seconds_count{client_id="c",api="Metadata"} 1"#,
            r#"kafka_consumer_request_latency_seconds_sum{client_id="c",api="Metadata"} 0.25"#,
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is not in:\n{text}");
        }
        assert!(!text.contains(r#"partition="1""#));
    }

    #[test]
    fn clients_with_the_same_id_repeat_no_line() {
        let mut all = Prometheus::default();
        for _ in 0..3 {
            all = all.producer(&ProducerMetrics { network: network(), ..Default::default() });
            all = all.consumer(&ConsumerMetrics { network: network(), ..Default::default() });
            all = all.share_consumer(&ShareConsumerMetrics { network: network(), ..Default::default() });
            all = all.admin(&network());
        }
        let text = all.into_text();
        assert_eq!(text.lines().collect::<BTreeSet<_>>().len(), text.lines().count());
        assert!(text.contains(r#"kafka_admin_client_request_total{client_id="c",duplicate="2"} 0"#));
    }
}
