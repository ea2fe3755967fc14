//! Metrics for Prometheus, under the names that Kafka's dashboards and alerts use: those of the JMX exporter with
//! Strimzi's rules for a broker's own figures, and those of kafka_exporter for topics and groups.
//!
//! Every node writes the topics whose partitions it leads and the groups that it coordinates, so a sum over all nodes
//! counts each of them once. The number of series is bounded; `ottla_metrics_omitted` counts what was left out.

mod cluster;
mod connections;
mod disks;
mod fetches;
mod groups;
pub mod lag;
mod partitions;
pub(crate) mod queues;
mod quotas;
mod remote_log;
mod requests;
mod scrubbing;
mod shares;
mod topics;
mod transactions;

use ottla_env::time;
use ottla_metrics::{Exposition, Kind, Labels};

use crate::broker::Broker;
use crate::server_context::ServerContext;

/// Most partitions with series of their own.
const MAX_PARTITIONS: usize = 20_000;
/// Most topics with series of their own.
const MAX_TOPICS: usize = 5_000;

/// What was left out of a scrape.
#[derive(Debug, Default)]
struct Omitted {
    partitions: usize,
    topics: usize,
    group_partitions: usize,
    clients: usize,
    software: usize,
}

/// Writes all metrics of a node. `broker` is `None` on a node that is only a controller.
pub fn write(server: &ServerContext, broker: Option<&Broker>, out: &mut Exposition) {
    let now_ms = time::monotonic_ms();
    let mut omitted = Omitted::default();
    requests::write(&server.counters, server.config.has_confluent_metric_names(), now_ms, out);
    queues::write(&server.counters, now_ms, out);
    connections::write(server, now_ms, &mut omitted, out);
    quotas::write(&*server.quota, &mut omitted, out);
    cluster::write(server, &mut omitted, out);
    out.metric("ottla_oauthbearer_keys_missing", Kind::Gauge, "1 if a listener has no keys of its identity provider.")
        .plain(server.security.lacks_provider_keys());
    out.metric(
        "ottla_connection_limit_reached",
        Kind::Gauge,
        "1 if new client connections must wait for others to close.",
    )
    .plain(server.connection_counts.is_full());
    out.metric(
        "ottla_request_memory_exhausted",
        Kind::Gauge,
        "1 if requests have been waiting for memory for 5 seconds.",
    )
    .plain(server.connections.memory_waits.is_exhausted(now_ms));
    if let Some(broker) = broker {
        let mut online = broker.replicas.online();
        omitted.partitions = disks::write(broker, &mut online, now_ms, out);
        scrubbing::write(broker.replicas.logs(), out);
        online.sort_by(|a, b| (&a.topic, a.index).cmp(&(&b.topic, b.index)));
        topics::write(broker, &online, &mut omitted, out);
        partitions::write(broker, &online, &mut omitted, out);
        fetches::write(broker, &online, now_ms, out);
        transactions::write(broker, now_ms, out);
        groups::write(&broker.group_lags, &mut omitted, out);
        shares::write(broker, &mut omitted, out);
        if let Some(manager) = broker.remote_log.get() {
            remote_log::write(manager, &online, out);
        }
    }
    let mut left_out =
        out.metric("ottla_metrics_omitted", Kind::Gauge, "Objects that are not reported as separate time series.");
    for (kind, count) in [
        ("partition", omitted.partitions),
        ("topic", omitted.topics),
        ("group partition", omitted.group_partitions),
        ("client", omitted.clients),
        ("client software", omitted.software),
    ] {
        left_out.with(&Labels::new(&[("kind", &kind)]), count);
    }
}
