//! Brokers that are running, but whose requests or metadata make no progress.

use super::super::facts::Facts;
use super::super::finding::Finding;

pub(super) fn check(facts: &Facts) -> Vec<Finding> {
    let memory = facts.flagged("ottla_request_memory_exhausted").map(|on| {
        Finding::serious("request-memory", on, "the memory for requests is exhausted")
            .because("New requests wait while slow uploads or unread responses fill queued.max.request.bytes.")
            .remedy("raise that property, or list the connections on the broker to find the slow clients", "ss -tni")
    });
    let metadata = facts.flagged("ottla_metadata_stalled").map(|on| {
        Finding::serious(
            "metadata-stalled",
            on,
            "metadata is not being written or applied, probably because a disk hangs",
        )
        .because("The node keeps using outdated leaders, configurations and ACLs.")
        .remedy("on the node, check for disk errors", "dmesg --level err,warn | tail -n 30")
    });
    let listeners = facts.unusable_listeners.iter().map(|(node, seen)| {
        Finding::serious("unusable-listener", [node.clone()], seen)
            .because("A listener that starts with unusable dynamic properties accepts no connections, or uses an old keystore.")
            .remedy(
                "correct their files or values; see the node's log and",
                "ottla kafka-configs --describe --entity-type brokers",
            )
    });
    let replicas = facts.unopened_replicas.iter().map(|(node, replica)| {
        Finding::serious("unopened-log", [replica.clone()], format!("{node} cannot open the log"))
            .because("The partition is unavailable unless another replica can lead it.")
            .remedy(
                "find the cause in the broker's log, such as the permissions of a file",
                "journalctl -t ottla --grep ERROR -n 50",
            )
    });
    let directories = facts.unusable_directories.iter().map(|(node, seen)| {
        Finding::serious("unusable-directory", [node.clone()], seen)
            .because("The node exits, or starts without the replicas in that directory.")
            .remedy("correct the path, its owner or its permissions; then run", format!("ottla doctor {node}"))
    });
    memory.chain(metadata).chain(listeners).chain(replicas).chain(directories).collect()
}

#[cfg(test)]
mod tests {
    use super::super::told;
    use super::*;

    #[test]
    fn each_stall_is_reported_with_its_broker() {
        let flags = [(1, "ottla_request_memory_exhausted"), (2, "ottla_metadata_stalled"), (3, "another_metric")];
        let facts = Facts { flags: flags.map(|(id, name)| (id, [name.to_owned()].into())).into(), ..Facts::default() };
        assert_eq!(
            told(&check(&facts)),
            ["serious request-memory on broker 1", "serious metadata-stalled on broker 2"]
        );
    }
}
