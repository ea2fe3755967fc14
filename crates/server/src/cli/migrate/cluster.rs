//! The checks of the cluster's metadata, which comes from a node's own log or from the brokers.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_controller::recovery::LocalMetadata;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::migration::Conflict;
use ottla_metadata::config::{BrokerConfig, Layers, TopicConfig, stored};
use ottla_metadata::features::{METADATA_VERSION, METADATA_VERSION_MIN};
use ottla_metadata::image::{ConfigResource, ConfigResourceType};

use super::Target;
use super::report::{Effect, Report, listed, quoted};

/// The first `metadata.version` of Apache Kafka 4.0.
const KAFKA_4: i16 = 22;

/// The program that a node runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Program {
    Kafka3,
    Kafka,
    Ottla,
}

impl Program {
    /// `newest` is the highest `metadata.version` that the node supports.
    pub(super) fn of(is_ottla: bool, newest: Option<i16>) -> Self {
        match newest {
            _ if is_ottla => Self::Ottla,
            Some(KAFKA_4..) => Self::Kafka,
            _ => Self::Kafka3,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Cluster {
    /// Only its configurations are used.
    pub(super) image: Arc<MetadataImage>,
    pub(super) programs: BTreeMap<i32, Program>,
    pub(super) voters: Vec<i32>,
    pub(super) leader_id: Option<i32>,
}

impl Cluster {
    pub(super) fn of_log(metadata: &LocalMetadata) -> Self {
        let cluster = &metadata.image.cluster;
        let controllers = cluster.controllers.values().filter(|node| metadata.voters.contains(&node.id));
        let controllers = controllers.map(|node| (node.id, node.incarnation_id, &node.features));
        let brokers = cluster.brokers.values().map(|node| (node.id, node.incarnation_id, &node.features));
        let programs = controllers.chain(brokers).map(|(id, incarnation, features)| {
            (id, Program::of(incarnation.is_custom(), features.get(METADATA_VERSION).map(|range| range.max)))
        });
        let (image, voters) = (Arc::clone(&metadata.image), metadata.voters.clone());
        Self { image, programs: programs.collect(), voters, leader_id: metadata.leader_id }
    }

    /// Lists the nodes that do not run `target`: brokers, then voters, and the active controller last, so that the
    /// controller changes only once.
    pub(super) fn add_next_nodes(&self, target: Target, report: &mut Report) {
        let remaining = self.programs.iter().filter(|(_, it)| (**it == Program::Ottla) != (target == Target::Ottla));
        report.next_nodes = remaining.map(|(id, _)| *id).collect();
        report.next_nodes.sort_by_key(|id| (self.leader_id == Some(*id), self.voters.contains(id), *id));
        let unknown: Vec<&i32> = self.voters.iter().filter(|id| !self.programs.contains_key(id)).collect();
        if !unknown.is_empty() {
            let active = self.leader_id.map(|id| format!(", and the active one ({id}) last")).unwrap_or_default();
            let subject =
                format!("which program controllers {} run; change them after the brokers{active}", listed(unknown));
            report.not_checked.push(subject);
        }
    }

    /// Checks the dynamic properties of a node that do not control access, and its release.
    pub(super) fn check(&self, config: &BrokerConfig, report: &mut Report) {
        let (id, configs) = (config.node_id, &self.image.configs);
        let is_reported = |report: &Report, name: &str| {
            report.findings.iter().any(|finding| finding.check == "dynamic-property" && finding.seen.contains(name))
        };
        for resource in [None, Some(id)].map(ConfigResource::broker) {
            for (name, reason) in stored::ignored(configs, &resource) {
                let value = configs.of(&resource).and_then(|values| values.get(name)).map(|value| value.trim());
                if !is_reported(report, name) && config.settings.get(name).map(|it| it.value.trim()) != value {
                    let seen = format!("node {id} ignores the dynamic `{name}`: {reason}");
                    let command =
                        format!("{} --delete-config {}", alter(config, resource.name.is_empty()), quoted(name));
                    report.add(Effect::Changes, "ignored-property", seen).remedy("once it is unneeded, run", command);
                }
            }
        }
        if !config.roles.broker || self.programs.get(&id) != Some(&Program::Kafka3) {
            return;
        }
        let seen = format!("node {id} runs Kafka 3; like Kafka 4, Ottla rejects clients that are older than Kafka 2.1");
        report.add(Effect::Changes, "kafka-3", seen).remedy("check Kafka's metric DeprecatedRequestsPerSec", "");
        let layers = Layers::of_broker(config, configs);
        let value = |name: &str| layers.broker_value(&format!("log.message.timestamp.{name}.max.ms"));
        let unset = |limit: &str| {
            let names = ["before", "after"].into_iter().filter(|name| value(name).is_none());
            names.map(|name| format!("log.message.timestamp.{name}.max.ms={}", limit.trim())).collect::<Vec<_>>()
        };
        if let Some(lines) = value("difference").map(unset).filter(|lines| !lines.is_empty()) {
            let seen = format!("node {id} would ignore `log.message.timestamp.difference.max.ms`, like Kafka 4");
            report.add(Effect::Changes, "kafka-3", seen).set(lines.join("\n"));
        } else if value("after").is_none() {
            let seen = format!("node {id} would reject records with a timestamp more than an hour ahead, like Kafka 4");
            report
                .add(Effect::Changes, "kafka-3", seen)
                .set(format!("log.message.timestamp.after.max.ms={}", i64::MAX));
        }
        let has_key = |name: &str| config.settings.get(&format!("delegation.token.{name}.key")).is_some();
        if has_key("master") && !has_key("secret") {
            let seen = format!("node {id} would reject all delegation tokens, because their key has its former name");
            report.add(Effect::Blocks, "kafka-3", seen).set("delegation.token.secret.key=VALUE");
        }
    }
}

/// The command that alters the dynamic properties of a node.
pub(super) fn alter_node(config: &BrokerConfig) -> String {
    alter(config, false)
}

fn alter(config: &BrokerConfig, is_cluster_wide: bool) -> String {
    let entity =
        if is_cluster_wide { "--entity-default".to_owned() } else { format!("--entity-name {}", config.node_id) };
    let controller = if config.roles.broker { "" } else { " --bootstrap-controller HOST:PORT" };
    format!("ottla kafka-configs{controller} --alter --entity-type brokers {entity}")
}

/// `unsupported` describes the levels among `features` that Ottla lacks.
pub(super) fn report_features<'f>(
    unsupported: &[String],
    mut features: impl Iterator<Item = &'f (String, i16)>,
    report: &mut Report,
) {
    let is_too_old = features.any(|(name, level)| name == METADATA_VERSION && *level < METADATA_VERSION_MIN);
    for seen in unsupported {
        let finding = report.add(Effect::Blocks, "feature", seen);
        match is_too_old {
            true => finding.remedy(
                "with Kafka's tools, run",
                "kafka-features.sh --bootstrap-server HOST:PORT upgrade --metadata 3.3",
            ),
            false => finding.remedy(
                "lower the level with Kafka's kafka-features.sh, or copy the cluster; see",
                "ottla link --help",
            ),
        }
    }
}

pub(super) fn report_conflicts(conflicts: &[Conflict], config: &BrokerConfig, report: &mut Report) {
    // Kafka applies these at once, so they must stay.
    let is_needed = |conflict: &Conflict| {
        let is_store = conflict.name.contains("store.") || conflict.name.ends_with("ssl.key.password");
        (is_store && conflict.name.starts_with("listener.name.")) || conflict.name.starts_with("max.connections")
    };
    for conflict in conflicts {
        let command = alter(config, conflict.is_cluster_wide);
        let finding =
            report.add(Effect::Blocks, "dynamic-property", format!("node {}: {}", config.node_id, conflict.describe()));
        if is_needed(conflict) {
            let command = format!("{command} --add-config {}", quoted(&format!("{}=[VALUE]", conflict.name)));
            finding.remedy("store the value itself", command);
        } else {
            // Kafka can reject a change of a listener while another of these values remains.
            let all = conflicts.iter().filter(|other| !is_needed(other)).map(|other| other.name.as_str());
            let command = format!("{command} --delete-config {}", quoted(&all.collect::<Vec<_>>().join(",")));
            finding.remedy(
                "copy the values that should apply to the properties file, and check again; delete only the others",
                command,
            );
        }
    }
}

/// Checks the stored properties of topics.
pub(super) fn check_topics(image: &MetadataImage, report: &mut Report) {
    let mut ignored: BTreeMap<(&str, String), Vec<(&str, &str)>> = BTreeMap::new();
    for (topic, values) in image.configs.iter().filter(|(resource, _)| resource.kind == ConfigResourceType::Topic) {
        for (name, reason) in stored::ignored(&image.configs, topic) {
            let value = values.get(name).map_or("", String::as_str);
            ignored.entry((name, reason)).or_default().push((&topic.name, value));
        }
    }
    for ((name, reason), topics) in ignored {
        let seen = format!("Ottla ignores `{name}` of {}: {reason}", listed(topics.iter().map(|(topic, _)| topic)));
        let command = |(topic, value): &(&str, &str)| {
            let change = match name {
                "message.timestamp.difference.max.ms" => {
                    let limits =
                        format!("message.timestamp.before.max.ms={value},message.timestamp.after.max.ms={value}");
                    format!("--add-config {} --delete-config {name}", quoted(&limits))
                }
                _ if ottla_metadata::config::topic::row(name).is_some() => format!("--add-config {name}=VALUE"),
                _ => format!("--delete-config {}", quoted(name)),
            };
            format!("ottla kafka-configs --alter --entity-type topics --entity-name {} {change}", quoted(topic))
        };
        let commands: Vec<String> = topics.iter().map(command).collect();
        report.add(Effect::Changes, "topic-property", seen).run(commands.join("\n"));
    }
}

/// Checks what happens to the partitions and the quorum while a node is down.
pub(super) fn check_stop(metadata: &LocalMetadata, config: &BrokerConfig, report: &mut Report) {
    let (image, id) = (&metadata.image, config.node_id);
    let (mut lagging, mut unavailable) = (Vec::new(), Vec::new());
    for topic in image.topics.iter() {
        let min_isr = TopicConfig::resolve(config, &image.configs, &topic.name).min_insync_replicas;
        for (index, partition) in topic.partitions.iter().filter(|(_, partition)| partition.isr.contains(&id)) {
            let needed = min_isr.min(partition.replicas.len());
            if partition.isr.len() < partition.replicas.len() {
                lagging.push(format!("{}-{index}", topic.name));
            } else if partition.isr.len() <= needed {
                unavailable.push(format!("{}-{index}", topic.name));
            }
        }
    }
    if !lagging.is_empty() {
        let seen = format!("node {id} must not stop while other replicas are out of sync: {}", listed(lagging));
        report.add(Effect::Blocks, "health", seen).run("ottla migrate wait");
    }
    if !unavailable.is_empty() {
        let seen = format!(
            "while node {id} is down, these partitions accept no writes with acks=all: {}",
            listed(unavailable)
        );
        report.add(Effect::Changes, "downtime", seen);
    }
    if metadata.voters.contains(&id) && metadata.voters.len() < 3 {
        report.add(
            Effect::Changes,
            "downtime",
            format!("while node {id} is down, the cluster has no active controller"),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_active_controller_changes_last() {
        let programs = [(1, Program::Kafka), (2, Program::Kafka3), (3, Program::Ottla), (7, Program::Kafka)].into();
        let cluster = Cluster { programs, voters: vec![1, 2, 3, 9], leader_id: Some(1), ..Cluster::default() };
        for (target, expected) in [(Target::Ottla, &[7, 2, 1][..]), (Target::Kafka, &[3])] {
            let mut report = Report::default();
            cluster.add_next_nodes(target, &mut report);
            assert_eq!(report.next_nodes, expected);
            assert!(report.not_checked[0].contains("controllers 9 run"));
        }
    }
}
