//! The fetchers of this broker with the lag of its follower replicas, and the fetch sessions that it serves.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_metrics::{Exposition, Kind, Labels};

use super::MAX_PARTITIONS;
use crate::broker::Broker;
use crate::replica::partition::Partition;

pub(super) fn write(broker: &Broker, online: &[Arc<Partition>], now_ms: i64, out: &mut Exposition) {
    // Confluent's rules use the same metric names, but write the names of labels in lower case.
    let client_label = if broker.config.has_confluent_metric_names() { "clientid" } else { "clientId" };
    let (mut fetchers, mut max_lag) = (BTreeMap::new(), 0);
    let help = "Records by which a follower replica was behind the leader's high watermark at its last fetch.";
    let mut lags = out.metric("kafka_server_fetcherlagmetrics_consumerlag", Kind::Gauge, help);
    for (position, partition) in online.iter().enumerate() {
        let Some((id @ (leader, number), lag)) = partition.fetcher_and_lag() else { continue };
        let name = || Labels::new(&[(client_label, &format_args!("ReplicaFetcherThread-{number}-{leader}"))]);
        let labels = fetchers.entry(id).or_insert_with(name);
        let Some(lag) = lag else { continue };
        max_lag = max_lag.max(lag);
        if position < MAX_PARTITIONS {
            lags.with(&labels.and("topic", &partition.topic).and("partition", &partition.index), lag);
        }
    }
    let labels = Labels::new(&[(client_label, &"Replica")]);
    out.metric(
        "kafka_server_replicafetchermanager_maxlag",
        Kind::Gauge,
        "Largest lag of a follower replica, in records.",
    )
    .with(&labels, max_lag);
    let rates = fetchers.keys().map(|id| broker.replicas.fetchers().fetch_rate(*id, now_ms));
    out.metric(
        "kafka_server_replicafetchermanager_minfetchrate",
        Kind::Gauge,
        "Fetches per second of the slowest fetcher.",
    )
    .with(&labels, rates.reduce(f64::min).unwrap_or(0.0));
    let (partitions, evictions) = broker.fetch_sessions.partitions_and_evictions();
    out.metric("kafka_server_fetchsessioncache_numincrementalfetchsessions", Kind::Gauge, "Fetch sessions.")
        .plain(broker.fetch_sessions.len());
    let help = "Partitions in all fetch sessions.";
    out.metric("kafka_server_fetchsessioncache_numincrementalfetchpartitionscached", Kind::Gauge, help)
        .plain(partitions);
    let help = "Fetch sessions that were evicted for new ones.";
    out.metric("kafka_server_fetchsessioncache_incrementalfetchsessionevictions_total", Kind::Counter, help)
        .plain(evictions);
}
