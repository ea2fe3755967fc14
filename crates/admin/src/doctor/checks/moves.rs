//! Reassignments that cannot complete, throttles that have outlasted them, and replicas that should have moved.

use std::collections::BTreeSet;

use super::super::facts::{Facts, broker};
use super::super::finding::Finding;

const CHECK: &str = "reassignment";

pub(super) fn check(facts: &Facts) -> Vec<Finding> {
    let stuck = |(problem, partitions): (&str, Vec<String>)| {
        Finding::warning(CHECK, partitions, format!("the reassignment cannot complete: {problem}"))
            .because("The partition keeps its old replicas, and the incomplete copies take up space and bandwidth.")
            .remedy("remove the cause, or add --throttle SIZE or --cancel to this command", "ottla cluster moves")
    };
    let mut findings = Vec::from_iter(facts.moves.problems().into_iter().map(stuck));
    if !facts.moves.throttled_topics.is_empty() {
        let seen = "replication is throttled, but no reassignment is in progress";
        findings.push(
            Finding::warning(CHECK, facts.moves.throttled_topics.iter().cloned(), seen)
                .because("A replica that falls behind catches up slowly, or never.")
                .run("ottla cluster moves --no-throttle"),
        );
    }
    let partitions = facts.topics.iter().flat_map(|topic| &topic.partitions);
    let mut unregistered = BTreeSet::from_iter(partitions.flat_map(|partition| partition.replicas.iter().copied()));
    unregistered.retain(|id| facts.quorum.is_some() && facts.brokers.iter().all(|known| known.id != *id));
    findings.extend(unregistered.into_iter().map(|id| {
        Finding::serious("fenced-broker", [broker(id)], "it has replicas, but is not registered")
            .because("Its replicas are unavailable: one more failure may take partitions offline.")
            .remedy("start it, or move its replicas", format!("ottla cluster remove {id} --execute"))
    }));
    findings
}
