//! Traffic of the broker and of each topic: Kafka's `BrokerTopicMetrics`.

use std::sync::Arc;

use ottla_metrics::{Counter, Exposition, Kind, Labels};

use super::{MAX_TOPICS, Omitted};
use crate::broker::Broker;
use crate::replica::partition::Partition;

/// Name and help of a metric, the broker's total, and the value for a partition's topic; `None` leaves the topic out.
type OfTopics = (&'static str, &'static str, u64, fn(&Partition) -> Option<u64>);

/// As in Kafka, the series of a topic begins with its first event.
fn once_counted(counter: &Counter) -> Option<u64> {
    Some(counter.get()).filter(|count| *count > 0)
}

/// `online` is ordered by topic.
pub(super) fn write(broker: &Broker, online: &[Arc<Partition>], omitted: &mut Omitted, out: &mut Exposition) {
    let topics: Vec<&Arc<Partition>> =
        online.chunk_by(|a, b| a.topic == b.topic).filter_map(<[Arc<Partition>]>::first).collect();
    omitted.topics = omitted.topics.max(topics.len().saturating_sub(MAX_TOPICS));
    let labelled: Vec<(Labels, &Partition)> = topics
        .iter()
        .take(MAX_TOPICS)
        .map(|partition| (Labels::new(&[("topic", &partition.topic)]), &***partition))
        .collect();
    let (counters, replicas) = (&broker.server.counters, broker.replicas.counters());
    let all = &replicas.all_accesses;
    // The sample without a topic is the broker's total, as in Kafka.
    let with_topics: [OfTopics; 7] = [
        (
            "kafka_server_brokertopicmetrics_messagesin_total",
            "Records written by producers and coordinators.",
            counters.messages_in.get() + all.internal_messages.get(),
            |p| Some(p.traffic.messages_in.get() + p.accesses.internal_messages.get()),
        ),
        (
            "kafka_server_brokertopicmetrics_bytesin_total",
            "Bytes written by producers and coordinators.",
            counters.bytes_in.get() + all.internal_bytes.get(),
            |p| Some(p.traffic.bytes_in.get() + p.accesses.internal_bytes.get()),
        ),
        (
            "kafka_server_brokertopicmetrics_bytesout_total",
            "Bytes fetched by consumers.",
            counters.bytes_out.get(),
            |p| Some(p.traffic.bytes_out.get()),
        ),
        (
            "kafka_server_brokertopicmetrics_totalproducerequests_total",
            "Attempts to append to a partition.",
            all.appends.get(),
            |p| once_counted(&p.accesses.appends),
        ),
        (
            "kafka_server_brokertopicmetrics_failedproducerequests_total",
            "Produce requests with an error; for a topic, the appends that were refused.",
            counters.failed_produce_requests.get(),
            |p| Some(p.traffic.failed_produce_requests.get()),
        ),
        (
            "kafka_server_brokertopicmetrics_totalfetchrequests_total",
            "Reads of a partition for fetch requests.",
            all.reads.get(),
            |p| once_counted(&p.accesses.reads),
        ),
        (
            "kafka_server_brokertopicmetrics_failedfetchrequests_total",
            "Fetch requests that were refused as a whole, and reads that found damaged records.",
            counters.failed_fetch_requests.get(),
            |p| once_counted(&p.accesses.failed_reads),
        ),
    ];
    for (name, help, total, of_topic) in with_topics {
        let mut metric = out.metric(name, Kind::Counter, help);
        metric.plain(total);
        for (labels, partition) in &labelled {
            if let Some(value) = of_topic(partition) {
                metric.with(labels, value);
            }
        }
    }
    for (name, help, value) in [
        (
            "kafka_server_brokertopicmetrics_replicationbytesin_total",
            "Bytes fetched from leaders.",
            replicas.replication_bytes_in.get(),
        ),
        (
            "kafka_server_brokertopicmetrics_replicationbytesout_total",
            "Bytes fetched by followers.",
            counters.replication_bytes_out.get(),
        ),
        (
            "kafka_server_replicamanager_isrshrinks_total",
            "Removals of followers from ISRs.",
            replicas.isr_shrinks.get(),
        ),
        ("kafka_server_replicamanager_isrexpands_total", "Additions of followers to ISRs.", replicas.isr_expands.get()),
        (
            "kafka_server_replicamanager_failedisrupdates_total",
            "Changes of ISRs that the controller rejected.",
            replicas.failed_isr_updates.get(),
        ),
    ] {
        out.metric(name, Kind::Counter, help).plain(value);
    }
}
