//! Explains why a node with empty log directories does not start, and how to format them.

use std::path::{Path, PathBuf};

use ottla_metadata::config::BrokerConfig;
use ottla_metadata::config::broker_config::QuorumKind;

use super::configuration::{AUTO_FORMAT, Configuration};
use super::founding::CLUSTER_ID_VARIABLE;
use crate::neighbours::{self, Neighbour};
use crate::{config_providers, formatting, properties_file};

/// All directories of the only voter are empty. `cluster_id` is for a new cluster.
pub(super) fn founder(configuration: &Configuration, empty: &[PathBuf], cluster_id: &str) -> String {
    let step = step(configuration, cluster_id, quorum_flag(&configuration.broker, " --standalone"));
    format!("{}. To create a new, empty cluster, {step}{}", observed(empty), users(&configuration.broker))
}

/// All directories of a node that needs other controllers are empty.
pub(super) fn member(
    configuration: &Configuration,
    empty: &[PathBuf],
    given_id: Option<&str>,
    neighbours: &[Neighbour],
) -> String {
    let config = &configuration.broker;
    let answered = neighbours.first().map(|neighbour| neighbour.cluster_id.as_str());
    let is_known = neighbours.iter().any(|neighbour| neighbour.knows_node);
    let exists = is_known || neighbours.iter().any(|neighbour| neighbour.is_active);
    let flag = if exists { " --no-initial-controllers" } else { " --initial-controllers CONTROLLERS" };
    let step = step(configuration, given_id.or(answered).unwrap_or("ID"), quorum_flag(config, flag));
    let observed = neighbours::warning(config, empty, neighbours).unwrap_or_else(|| observed(empty));
    match is_known {
        true => format!(
            "{observed}. If most voters have lost their disks, use `ottla storage recover`. If only this disk is lost, \
             and all other controllers are running, {step}"
        ),
        false => format!(
            "{observed}. If the disk is lost, see \"Lost disk\" in the manual. All nodes of a cluster need the same \
             cluster ID. For a new node, {step}"
        ),
    }
}

/// Some directories are empty, and the others belong to this cluster.
pub(super) fn some(configuration: &Configuration, empty: &[PathBuf], cluster_id: &str) -> String {
    let flags = format!(" --ignore-formatted{}", quorum_flag(&configuration.broker, " --no-initial-controllers"));
    format!("{}. For a new disk, {}", observed(empty), step(configuration, cluster_id, &flags))
}

/// A new cluster has no SCRAM users, so not even its nodes could log in.
fn users(config: &BrokerConfig) -> &'static str {
    let has_scram = config
        .settings
        .iter()
        .any(|(name, setting)| name.ends_with("sasl.enabled.mechanisms") && setting.value.contains("SCRAM"));
    match has_scram {
        true => ". It has no users, so format it with --add-scram for the nodes' user and for an administrator",
        false => "",
    }
}

fn observed(empty: &[PathBuf]) -> String {
    let dirs = Vec::from_iter(empty.iter().map(|dir| dir.display().to_string())).join(", ");
    let subject = if empty.len() == 1 { format!("directory {dirs} is") } else { format!("directories {dirs} are") };
    format!("log {subject} not formatted. If data was stored there, mount its disk or correct log.dirs")
}

/// `storage format` takes a flag for the quorum only from the controller of a dynamic one.
fn quorum_flag(config: &BrokerConfig, flag: &'static str) -> &'static str {
    if config.roles.controller && matches!(config.quorum, QuorumKind::Dynamic { .. }) { flag } else { "" }
}

/// What formats the directories. `ottla storage format` reads only the file, so it is wrong for a node whose
/// directories or identity come from flags or the environment.
fn step(configuration: &Configuration, cluster_id: &str, flags: &str) -> String {
    let file = configuration.file.as_deref().filter(|file| describes(file, &configuration.broker));
    match file {
        Some(file) => {
            let file = file.display().to_string();
            let is_plain = file.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
            let file = if is_plain { file } else { format!("'{}'", file.replace('\'', r"'\''")) };
            format!("run `ottla storage format --config {file} --cluster-id={cluster_id}{flags}`")
        }
        None => format!(
            "start the node once with `--set {AUTO_FORMAT}=true` and the environment variable \
             {CLUSTER_ID_VARIABLE}={cluster_id}"
        ),
    }
}

/// Whether the file alone has everything that formatting writes, with the values of the running node.
fn describes(file: &Path, config: &BrokerConfig) -> bool {
    let written = |config: &BrokerConfig| {
        let endpoint = config.controller_listeners().next().map(|listener| listener.advertised.clone());
        let is_dynamic = matches!(config.quorum, QuorumKind::Dynamic { .. });
        let directories = (formatting::directories(config), config.metadata_log_dir.clone());
        (directories, config.node_id, config.roles.controller, is_dynamic.then_some(endpoint))
    };
    let alone = properties_file::read(file).ok().and_then(|settings| config_providers::broker_config(settings).ok());
    alone.is_some_and(|(alone, _)| written(&alone) == written(config))
}
