//! Properties of topics that lose records or violate a policy.

use super::super::facts::{Facts, Topic};
use super::super::finding::Finding;

const OFFSETS: &str = "__consumer_offsets";

pub(super) fn check(facts: &Facts) -> Vec<Finding> {
    let findings =
        [unclean_elections(facts), offsets_not_compacted(facts), suspended_retention(facts), idle_groups(facts)];
    findings.into_iter().flatten().chain(policy_violations(facts)).collect()
}

fn policy_violations(facts: &Facts) -> impl Iterator<Item = Finding> {
    facts.policy_violations.iter().map(|(violation, topics)| {
        Finding::warning("topic-policy", topics.iter().cloned(), violation)
            .because("A policy refuses new violations, but does not change existing topics.")
            .remedy(
                "change the topics or the policy, which is listed by",
                "ottla kafka-configs --describe --entity-type brokers --entity-default",
            )
    })
}

/// Topics with unclean elections, unless all brokers have them by default.
fn unclean_elections(facts: &Facts) -> Option<Finding> {
    const KEY: &str = "unclean.leader.election.enable";
    if facts.nodes.iter().any(|node| node.config.is(KEY, "true")) {
        return None;
    }
    let is_unclean = |t: &&Topic| t.config.is(KEY, "true") && t.replication_factor() > 1;
    let topics: Vec<String> = facts.topics.iter().filter(is_unclean).map(|t| t.name.clone()).collect();
    let command = format!("ottla topic alter {} --set {KEY}=false", topics.first()?);
    let finding = Finding::warning("unclean-election", topics, format!("{KEY}=true")).because(
        "If the in-sync replicas fail, a lagging replica becomes the leader and acknowledged records are lost.",
    );
    Some(finding.remedy("run for each of them", command))
}

fn offsets_not_compacted(facts: &Facts) -> Option<Finding> {
    let topic = facts.topics.iter().find(|t| t.name == OFFSETS)?;
    let policy = topic.config.get("cleanup.policy").filter(|policy| *policy != "compact")?;
    let finding = Finding::serious("offsets-not-compacted", [OFFSETS.to_owned()], format!("cleanup.policy={policy}"))
        .because("Retention deletes the committed offsets of groups, which then fall back to auto.offset.reset.");
    Some(finding.run(format!("ottla topic alter {OFFSETS} --set cleanup.policy=compact")))
}

/// `ottla restore` sets these limits to their highest values.
fn suspended_retention(facts: &Facts) -> Option<Finding> {
    let is_suspended = |t: &&Topic| {
        let has_highest = |policy: &str, key: &str| {
            t.config.list("cleanup.policy").contains(&policy) && t.config.number(key) == Some(i64::MAX)
        };
        has_highest("delete", "retention.bytes") && t.config.number("retention.ms") == Some(-1)
            || has_highest("compact", "min.compaction.lag.ms")
    };
    let topics: Vec<String> = facts.topics.iter().filter(is_suspended).map(|t| t.name.clone()).collect();
    let seen = "retention or compaction is suspended, as after a restore";
    let finding = (!topics.is_empty()).then(|| Finding::warning("suspended-retention", topics, seen))?;
    Some(finding.because("The topics grow until the disks are full.").remedy(
        "when the consumers have caught up, repeat the restore command with",
        "--point NUMBER --apply-retention",
    ))
}

/// Groups that stand still lose their offsets before the records that they have not read.
fn idle_groups(facts: &Facts) -> Option<Finding> {
    const KEY: &str = "offsets.retention.minutes";
    let node = facts.nodes.iter().find(|node| node.config.number(KEY).is_some())?;
    let offsets_ms = node.config.number(KEY)?.saturating_mul(60_000);
    let outlives = |t: &&Topic| {
        let is_deleted = t.config.get("cleanup.policy").is_some_and(|policy| policy.contains("delete"));
        let retention_ms = t.config.number("retention.ms");
        let has_consumers = !t.is_internal && ottla_delay::Names::of_waiting(&t.name).is_none();
        has_consumers && is_deleted && retention_ms.is_some_and(|ms| ms < 0 || ms > offsets_ms)
    };
    let topics: Vec<String> = facts.topics.iter().filter(outlives).map(|t| t.name.clone()).collect();
    let seen = format!("records are retained longer than offsets, which expire after {} days", offsets_ms / 86_400_000);
    let finding = (!topics.is_empty()).then(|| Finding::advice("short-offsets", topics, seen))?;
    let why = "A group that is empty for that long loses its offsets and falls back to auto.offset.reset, so it reprocesses or skips records.";
    // The advice is 30 days, or twice the longest current value, so that it never shortens the retention.
    let longest = facts.nodes.iter().filter_map(|node| node.config.number(KEY)).max()?;
    let minutes = longest.saturating_mul(2).clamp(43_200, i32::MAX.into());
    (minutes > longest).then(|| finding.because(why).set(format!("{KEY}={minutes}")))
}

#[cfg(test)]
mod tests {
    use super::super::super::facts::{Config, Partition, Source};
    use super::super::{node, told};
    use super::*;

    fn facts(name: &str, key: &str, value: &str) -> Facts {
        let partition = Partition { replicas: vec![1, 2], ..Partition::default() };
        let config = Config([(key.to_owned(), value.to_owned()), ("retention.ms".into(), "-1".into())].into());
        let topic = Topic { name: name.into(), is_internal: name == OFFSETS, partitions: vec![partition], config };
        Facts { topics: vec![topic], ..Facts::default() }
    }

    #[test]
    fn unclean_elections_of_a_topic_are_found_once() {
        let mut facts = facts("t", "unclean.leader.election.enable", "true");
        assert_eq!(told(&check(&facts)), ["warning unclean-election on t"]);
        facts.nodes = vec![node(Source::Broker(1), &[("unclean.leader.election.enable", "true")])];
        assert!(check(&facts).is_empty(), "the check of brokers tells it");
    }

    #[test]
    fn committed_offsets_must_be_compacted() {
        assert!(check(&facts(OFFSETS, "cleanup.policy", "compact")).is_empty());
        let found = told(&check(&facts(OFFSETS, "cleanup.policy", "delete")));
        assert_eq!(found, ["serious offsets-not-compacted on __consumer_offsets"]);
    }

    #[test]
    fn offsets_should_live_as_long_as_records() {
        let mut facts = facts("t", "cleanup.policy", "delete");
        facts.nodes = vec![node(Source::Broker(1), &[("offsets.retention.minutes", "10080")])];
        assert_eq!(told(&check(&facts)), ["advice short-offsets on t"]);
        facts.topics[0].config.0.insert("retention.ms".into(), "604800000".into());
        assert!(check(&facts).is_empty());
    }

    #[test]
    fn the_advised_retention_of_offsets_is_longer_than_the_current_one() {
        let mut facts = facts("t", "cleanup.policy", "delete");
        facts.nodes = vec![node(Source::Broker(1), &[("offsets.retention.minutes", "100000")])];
        assert_eq!(check(&facts)[0].remedy.text, "offsets.retention.minutes=200000");
    }
}
