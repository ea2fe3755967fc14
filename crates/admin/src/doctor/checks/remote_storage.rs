//! Tiered storage: a store that fails or hangs, and logs that disagree with the segment metadata.

use std::collections::BTreeMap;

use super::super::facts::{self, Facts, RemoteProblem};
use super::super::finding::Finding;

const CHECK_STORE: &str =
    "check the store and the credentials in rsm.config.*; the broker retries, and logs the errors";
const LOG: &str = super::NODE_LOG;
const METADATA_TOPIC: &str = "ottla topic describe __remote_log_metadata";

pub(super) fn check(facts: &Facts) -> Vec<Finding> {
    let mut by_kind: BTreeMap<&str, Vec<&RemoteProblem>> = BTreeMap::new();
    for problem in &facts.remote_problems {
        by_kind.entry(&problem.kind).or_default().push(problem);
    }
    by_kind.values().filter_map(|problems| finding(problems)).collect()
}

/// One finding for all problems of a kind. Their causes contain object names, so it shows only the first.
fn finding(problems: &[&RemoteProblem]) -> Option<Finding> {
    let RemoteProblem { kind, partition, cause, .. } = problems.first()?;
    let on = problems.iter().map(|problem| format!("{} on {}", problem.partition, facts::broker(problem.broker)));
    let seen = |what: &str| match problems.len() {
        1 => format!("{what}: {cause}"),
        _ => format!("{what}; for {partition}: {cause}"),
    };
    Some(match kind.as_str() {
        "copy" => Finding::serious("remote-copy", on, seen("segments cannot be copied to remote storage"))
            .because("Local segments are kept until they are copied, so the disks fill up.")
            .remedy(CHECK_STORE, LOG),
        "read" => Finding::serious("remote-read", on, seen("a remote read failed in the last two minutes"))
            .because("Consumers do not advance until the store responds, or a missing object is restored.")
            .remedy(CHECK_STORE, LOG),
        "corrupt" => Finding::serious("remote-corrupt", on, seen("a consumer has reached lost or corrupt remote records"))
            .because("Consumers get CORRUPT_MESSAGE there. The only replica was damaged before the copy, or the object has changed.")
            .remedy(
                "restore a changed object, move the consumers past these offsets, or give up these and all earlier records",
                "ottla topic delete-records TOPIC --partition N --offset N",
            ),
        "delete" => Finding::warning("remote-delete", on, seen("remote segments cannot be deleted"))
            .because("Expired and deleted records stay in the store.")
            .remedy(CHECK_STORE, LOG),
        "metadata" => Finding::serious("remote-metadata", on, seen("the metadata of remote segments cannot be loaded"))
            .because("No segment is copied, read or deleted, so consumers stall and the disks fill up.")
            .remedy("check the broker's log, and that each partition of this topic has a leader", METADATA_TOPIC),
        "election" => Finding::serious("remote-election", on, seen("the new leader is waiting for remote storage"))
            .because("Its log may be incomplete, so the partition is unavailable until it can continue after the last remote segment.")
            .remedy("check the store, and that each partition of this topic has a leader", METADATA_TOPIC),
        "missing-segments" => Finding::serious("remote-segments-missing", on, seen("records have no segment metadata"))
            .because("Consumers stall there. The objects may still exist, but __remote_log_metadata has lost their locations.")
            .remedy(
                "restore that topic, or give up these and all earlier records by specifying the next offset",
                "ottla topic delete-records TOPIC --partition N --offset N",
            ),
        "unknown-segments" => Finding::warning("remote-segments-unknown", on, seen("remote segments are not part of the log"))
            .because("A leader that lacked their records has reused their offsets. They may be the only copy, and stay until retention expires them.")
            .remedy("if you need the records, copy the partition's objects before then; to see the retention, run", "ottla topic explain TOPIC"),
        "not-enabled" => Finding::serious("remote-not-enabled", on, seen("a topic that is not tiered has remote records"))
            .because("The cluster metadata may be older than the log. Retention is suspended, and new replicas cannot catch up.")
            .remedy(
                "check the topic's retention settings, then enable remote storage again",
                "ottla topic alter TOPIC --set remote.storage.enable=true",
            ),
        "leftover-segments" => Finding::warning("remote-segments-leftover", on, seen("remote segments remain after remote storage was disabled"))
            .because("No broker recorded their deletion. They are kept because the cluster metadata may be older than they are.")
            .remedy(
                "if you do not need their records, run",
                "ottla topic alter TOPIC --set remote.storage.enable=true\nottla topic alter TOPIC --set remote.storage.enable=false",
            ),
        _ => return None,
    })
}
