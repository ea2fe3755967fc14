//! The cluster as this node's metadata has it. Kafka's controllers report the same figures.

use ottla_env::time;
use ottla_metadata::config::listeners::Address;
use ottla_metadata::image::{MetadataImage, NO_LEADER};
use ottla_metrics::{Exposition, Kind, Labels};

use super::{MAX_TOPICS, Omitted};
use crate::server_context::ServerContext;

pub(super) fn write(server: &ServerContext, omitted: &mut Omitted, out: &mut Exposition) {
    let (image, config) = (server.image(), &server.config);
    let labels = Labels::new(&[("version", &env!("CARGO_PKG_VERSION")), ("cluster_id", &server.cluster_id)]);
    let labels = labels.and("node_id", &config.node_id);
    out.metric("ottla_info", Kind::Gauge, "Version, cluster and ID of this node.").with(&labels, true);
    // The difference to the time of the scrape shows a clock that is wrong.
    let now_seconds = time::wall_clock_ms() as f64 / 1_000.0;
    out.metric("ottla_time_seconds", Kind::Gauge, "Current Unix time on this node.").plain(now_seconds);
    let own = image.cluster.broker(config.node_id).filter(|broker| config.roles.broker && !broker.fenced);
    if let Some(endpoint) = own.and_then(|broker| broker.listeners.first()) {
        let address = Address { host: endpoint.host.clone(), port: endpoint.port };
        out.metric(
            "kafka_broker_info",
            Kind::Gauge,
            "ID and first advertised address of this broker while it is active.",
        )
        .with(&Labels::new(&[("id", &config.node_id), ("address", &address)]), true);
    }
    if !config.roles.controller {
        return;
    }
    let is_active = server.controller.is_active();
    out.metric("kafka_controller_kafkacontroller_activecontrollercount", Kind::Gauge, "1 on the active controller.")
        .plain(is_active);
    let (fenced, active): (Vec<_>, Vec<_>) = image.cluster.brokers.values().partition(|broker| broker.fenced);
    let partitions = Partitions::of(&image);
    for (name, help, value) in [
        ("kafka_controller_kafkacontroller_activebrokercount", "Active brokers.", active.len()),
        ("kafka_controller_kafkacontroller_fencedbrokercount", "Registered brokers that are fenced.", fenced.len()),
        ("kafka_controller_kafkacontroller_globaltopiccount", "Topics in the cluster.", image.topics.len()),
        ("kafka_controller_kafkacontroller_globalpartitioncount", "Partitions in the cluster.", partitions.all),
        ("kafka_controller_kafkacontroller_offlinepartitionscount", "Partitions without a leader.", partitions.offline),
        (
            "kafka_controller_kafkacontroller_preferredreplicaimbalancecount",
            "Partitions that their preferred replica does not lead.",
            partitions.imbalanced,
        ),
    ] {
        out.metric(name, Kind::Gauge, help).plain(value);
    }
    // kafka_exporter runs once for a cluster, so only the active controller has its metrics.
    if is_active {
        out.metric("kafka_brokers", Kind::Gauge, "Active brokers.").plain(active.len());
        let mut counts = out.metric("kafka_topic_partitions", Kind::Gauge, "Partitions of the topic.");
        for topic in image.topics.iter().take(MAX_TOPICS) {
            counts.with(&Labels::new(&[("topic", &topic.name)]), topic.partitions.len());
        }
        omitted.topics = image.topics.len().saturating_sub(MAX_TOPICS);
    }
}

/// Numbers of partitions.
#[derive(Debug, Default, PartialEq, Eq)]
struct Partitions {
    all: usize,
    offline: usize,
    imbalanced: usize,
}

impl Partitions {
    fn of(image: &MetadataImage) -> Self {
        let mut counts = Self::default();
        for partition in image.topics.iter().flat_map(|topic| topic.partitions.values()) {
            counts.all += 1;
            counts.offline += usize::from(partition.leader == NO_LEADER);
            counts.imbalanced += usize::from(partition.replicas.first() != Some(&partition.leader));
        }
        counts
    }
}
