//! Diagnoses a cluster: [`collect`] reads [`facts`] as a client, and the pure [`checks`] turn them into findings.
//!
//! Facts about the local machine are added by the command line, so a remote user of the console never gets them.

pub mod checks;
pub mod collect;
pub mod facts;
pub mod finding;

use ottla_security::ssl::served::ServedCertificate;
use serde::Serialize;

use crate::units::count;
use facts::Facts;
use finding::{Finding, Severity};

/// What a run found.
#[derive(Debug, Serialize)]
pub struct Report {
    /// The most serious come first.
    pub findings: Vec<Finding>,
    /// Questions without an answer.
    pub not_checked: Vec<String>,
    /// What the listeners of the brokers present.
    pub certificates: Vec<NodeCertificate>,
}

/// The certificate of one listener of a node.
#[derive(Debug, Serialize)]
pub struct NodeCertificate {
    pub node: String,
    #[serde(flatten)]
    pub certificate: ServedCertificate,
}

impl Report {
    /// Runs all checks.
    #[must_use]
    pub fn of(facts: &Facts, not_checked: Vec<String>) -> Self {
        let certificates = facts.certificates.iter().flat_map(|of_node| {
            let served = of_node.served.iter().cloned();
            served.map(|certificate| NodeCertificate { node: of_node.node.clone(), certificate })
        });
        Self { findings: checks::run(facts), not_checked, certificates: certificates.collect() }
    }
}

/// One line with what was checked, and the numbers of findings and of checks that could not run.
pub fn summary(facts: &Facts, findings: &[Finding], not_checked: &[String]) -> String {
    let looked_at = match &facts.start {
        Some(start) if facts.nodes.is_empty() => start.file.clone(),
        Some(start) => format!("{} and this machine", start.file),
        None => {
            let partitions: usize = facts.topics.iter().map(|topic| topic.partitions.len()).sum();
            let (brokers, topics) = (count(facts.brokers.len(), "broker"), count(facts.topics.len(), "topic"));
            format!("{brokers} and {topics} with {}", count(partitions, "partition"))
        }
    };
    let of = |severity| findings.iter().filter(|finding| finding.severity == severity).count();
    let (serious, warnings, advice) = (of(Severity::Serious), of(Severity::Warning), of(Severity::Advice));
    let skipped = match not_checked.len() {
        0 => String::new(),
        n => format!("; {} could not run", count(n, "check")),
    };
    match findings.len() {
        0 => format!("checked {looked_at}: no problems found{skipped}"),
        _ => format!(
            "checked {looked_at}: {serious} serious, {}, {}{skipped}",
            count(warnings, "warning"),
            count(advice, "suggestion")
        ),
    }
}
