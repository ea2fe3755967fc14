//! Connections by listener and by client library, and authentications.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ottla_metrics::{Exposition, Kind, Labels};

use super::Omitted;
use crate::network::listener_traffic::{ListenerCounts, Software};
use crate::server_context::ServerContext;

/// Most combinations of listener, library and version with a series of their own.
const MAX_SOFTWARE: usize = 100;

/// Name, type, help and value of a metric with a sample for each listener. The value may depend on the time.
type OfListener = (&'static str, Kind, &'static str, fn(&ListenerCounts, i64) -> f64);

const OF_LISTENERS: [OfListener; 5] = [
    ("kafka_server_socket_server_metrics_connection_creation_total", Kind::Counter, "New connections.", |counts, _| {
        counts.opened.total as f64
    }),
    ("kafka_server_socket_server_metrics_connection_close_total", Kind::Counter, "Closed connections.", |counts, _| {
        counts.closed.total as f64
    }),
    (
        "kafka_server_socket_server_metrics_connection_creation_rate",
        Kind::Gauge,
        "New connections per second.",
        |counts, now_ms| counts.opened.recent.rate(now_ms),
    ),
    (
        "kafka_server_socket_server_metrics_connection_close_rate",
        Kind::Gauge,
        "Closed connections per second.",
        |counts, now_ms| counts.closed.recent.rate(now_ms),
    ),
    (
        "kafka_network_acceptor_acceptorblockedpercent_count_total",
        Kind::Counter,
        "Nanoseconds in which a connection limit kept the listener from accepting connections.",
        |counts, _| counts.blocked_ns as f64,
    ),
];

pub(super) fn write(server: &ServerContext, now_ms: i64, omitted: &mut Omitted, out: &mut Exposition) {
    let listeners = server.connections.listener_counts();
    for (name, kind, help, value) in OF_LISTENERS {
        let mut metric = out.metric(name, kind, help);
        for (listener, counts) in &listeners {
            metric.with(&Labels::new(&[("listener", listener)]), value(counts, now_ms));
        }
    }
    let mut metric =
        out.metric("kafka_server_socket_server_metrics_connection_count", Kind::Gauge, "Open connections.");
    let open = listeners.iter().map(|(listener, counts)| (listener, counts.opened.total - counts.closed.total));
    // Queries for earlier releases expect one series for each node.
    if server.config.has_confluent_metric_names() {
        for (listener, count) in open {
            metric.with(&Labels::new(&[("listener", listener)]), count);
        }
    } else {
        metric.plain(server.counters.connections.get());
    }
    software(server, omitted, out);
    let counters = &server.counters;
    for (name, help, counter) in [
        ("ottla_refused_requests_total", "Connections closed after an invalid request.", &counters.refused_requests),
        (
            "kafka_server_socket_server_metrics_successful_authentication_total",
            "SASL authentications that succeeded.",
            &counters.successful_authentications,
        ),
        (
            "kafka_server_socket_server_metrics_failed_authentication_total",
            "TLS handshakes and SASL authentications that failed.",
            &counters.failed_authentications,
        ),
    ] {
        out.metric(name, Kind::Counter, help).plain(counter.get());
    }
}

/// Clients choose these labels, so only the most frequent ones are written.
fn software(server: &ServerContext, omitted: &mut Omitted, out: &mut Exposition) {
    let mut counts = BTreeMap::new();
    for software in server.connections.software() {
        *counts.entry(software).or_insert(0_usize) += 1;
    }
    let mut shown: Vec<_> = counts.iter().collect();
    shown.sort_by_key(|(_, count)| Reverse(**count));
    shown.truncate(MAX_SOFTWARE);
    omitted.software = counts.len() - shown.len();
    let strimzi =
        ("kafka_server_socket_server_metrics_connections_software", "clientSoftwareName", "clientSoftwareVersion");
    let confluent = ("kafka_server_socketservermetrics_connections", "client_software_name", "client_software_version");
    let styles = [Some(strimzi), server.config.has_confluent_metric_names().then_some(confluent)];
    for (metric_name, name_label, version_label) in styles.into_iter().flatten() {
        let mut metric = out.metric(metric_name, Kind::Gauge, "Open connections by client library.");
        for (software, count) in &shown {
            let Software { name, version, listener } = &***software;
            metric.with(&Labels::new(&[(name_label, name), (version_label, version), ("listener", listener)]), **count);
        }
    }
}
