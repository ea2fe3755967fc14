//! The checks of `ottla doctor`: pure functions from facts to findings.

mod acls;
mod addresses;
mod certificates;
mod clocks;
mod configuration;
mod connectors;
mod damage;
mod disks;
mod machine;
mod mismatches;
mod moves;
mod queues;
mod quorum;
mod remote_storage;
mod replication;
mod security;
mod services;
mod stalls;
mod start;
mod topics;
mod transactions;

#[cfg(test)]
use super::facts::Config;
use super::facts::{Facts, Node, Source};
use super::finding::{Finding, merged};
use crate::units::count;

/// Shows the log of a node. A migrated node runs in Kafka's unit, so this selects by the identifier.
const NODE_LOG: &str = "journalctl -t ottla -n 50";

/// All checks, by subject.
const CHECKS: &[fn(&Facts) -> Vec<Finding>] = &[
    quorum::majority,
    start::check,
    addresses::check,
    mismatches::check,
    mismatches::ignored_properties,
    replication::check,
    replication::lagging_brokers,
    moves::check,
    quorum::check,
    quorum::single_address,
    quorum::second_cluster,
    damage::check,
    disks::check,
    stalls::check,
    remote_storage::check,
    machine::check,
    clocks::check,
    security::check,
    acls::check,
    certificates::check,
    topics::check,
    transactions::check,
    queues::check,
    connectors::check,
    services::check,
    configuration::check,
];

/// Runs all checks. The most serious findings come first.
pub fn run(facts: &Facts) -> Vec<Finding> {
    merged(CHECKS.iter().flat_map(|check| check(facts)).collect())
}

/// Completes a finding about a property that may change while brokers run.
fn set_for_all(finding: Finding, node: &Node, property: &str) -> Finding {
    match node.source {
        Source::File(_) => finding.set(property),
        Source::Broker(_) => finding
            .run(format!("ottla kafka-configs --alter --entity-type brokers --entity-default --add-config {property}")),
    }
}

/// The command that raises the replication of existing and future topics in a cluster of this size.
fn replicate_all(brokers: usize) -> String {
    format!("ottla cluster replicate --replication-factor {} --execute", brokers.min(3))
}

/// A node with a configuration of these properties.
#[cfg(test)]
fn node(source: Source, properties: &[(&str, &str)]) -> Node {
    let values = properties.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    Node { source, config: Config(values.collect()) }
}

/// Severity and name of each finding.
#[cfg(test)]
fn told(findings: &[Finding]) -> Vec<String> {
    findings.iter().map(|f| format!("{} {} on {}", f.severity.name(), f.check, f.on.join(","))).collect()
}
