//! Replicas: partitions without a leader or with too few replicas in sync, single copies, racks, and leaders that are
//! not spread.

use std::collections::{BTreeMap, BTreeSet};

use super::super::facts::{Facts, Partition, Topic, broker};
use super::super::finding::{Finding, named};
use super::{count, replicate_all};

/// Share of a broker's preferred partitions that others may lead (`leader.imbalance.per.broker.percentage`).
const IMBALANCE_PERCENT: usize = 10;
/// Topics that a command of a remedy names.
const TOPICS_MAX: usize = 20;

pub(super) fn check(facts: &Facts) -> Vec<Finding> {
    let findings = [health(facts), single_copies(facts), min_isr(facts)].into_iter().flatten();
    findings.chain(one_rack(facts)).chain(not_preferred(facts)).collect()
}

/// Names the partitions of all topics for which a condition holds.
fn partitions(facts: &Facts, holds: impl Fn(&Topic, &Partition) -> bool) -> Vec<String> {
    let of = |topic: &Topic| {
        let found = topic.partitions.iter().filter(|p| holds(topic, p));
        found.map(|p| format!("{}-{}", topic.name, p.number)).collect::<Vec<_>>()
    };
    facts.topics.iter().flat_map(of).collect()
}

fn min_isr_of(topic: &Topic) -> usize {
    topic.config.number("min.insync.replicas").and_then(|n| usize::try_from(n).ok()).unwrap_or(1)
}

fn health(facts: &Facts) -> Vec<Finding> {
    let is_complete = |p: &Partition| !p.awaits_repair && p.replicas.iter().all(|id| p.in_sync.contains(id));
    // The broker takes the number of replicas if min.insync.replicas is higher.
    let lacks = |t: &Topic, p: &Partition| p.in_sync.len() < min_isr_of(t).min(p.replicas.len());
    let offline = partitions(facts, |_, p| p.leader < 0);
    let below = partitions(facts, |t, p| p.leader >= 0 && lacks(t, p));
    let behind = partitions(facts, |t, p| p.leader >= 0 && !lacks(t, p) && !is_complete(p));
    let describe = "ottla cluster describe";
    let mut findings = Vec::new();
    if !offline.is_empty() {
        let seen = format!("{} without a leader", count(offline.len(), "partition"));
        findings.push(
            Finding::serious("offline", offline, seen)
                .because("They cannot be read or written until an in-sync replica is available again. If the disks of all in-sync replicas are lost or were restored from an older copy, only an unclean election helps. It chooses the first running replica, so first move the most complete one to the front of the replica list.")
                .remedy("start the brokers listed by this command", describe),
        );
    }
    if let Some(outage) = &facts.group_outage {
        findings.push(
            Finding::serious("offline", vec!["groups".to_owned()], "a group coordinator is unavailable".to_owned())
                .because(format!("Its groups cannot rebalance or commit offsets, and {outage}."))
                .remedy("start the brokers listed by this command", describe),
        );
    }
    if !below.is_empty() {
        let seen = format!("{} below min.insync.replicas", count(below.len(), "partition"));
        findings.push(
            Finding::serious("under-min-isr", below, seen)
                .because("Writes with acks=all fail with NOT_ENOUGH_REPLICAS.")
                .remedy("restore the replicas listed by this command", describe),
        );
    }
    if !behind.is_empty() {
        let seen = format!("{} under-replicated", count(behind.len(), "partition"));
        findings.push(
            Finding::warning("under-replicated", behind, seen)
                .because("A replica is down, lagging or damaged: one more failure may block writes.")
                .remedy("look for a broker that appears repeatedly in the output of this command", describe),
        );
    }
    findings
}

/// Running brokers whose replicas are not in sync, with the leaders that they should follow.
pub(super) fn lagging_brokers(facts: &Facts) -> Vec<Finding> {
    facts
        .brokers
        .iter()
        .filter(|b| !b.is_fenced && facts.lost_majority.is_none())
        .filter_map(|follower| {
            let lags = |p: &&Partition| {
                p.leader >= 0 && p.replicas.contains(&follower.id) && !p.in_sync.contains(&follower.id)
            };
            let leaders: BTreeSet<i32> =
                facts.topics.iter().flat_map(|t| &t.partitions).filter(lags).map(|p| p.leader).collect();
            let leaders: Vec<String> = leaders.into_iter().map(broker).collect();
            (!leaders.is_empty()).then(|| {
                Finding::warning(
                    "lagging-broker",
                    [broker(follower.id)],
                    format!("its replicas are behind {}", named(&leaders)),
                )
                .because("It is still catching up, cannot connect to the leader, or has a full or slow disk.")
                .remedy("if this persists, check its log", super::NODE_LOG)
            })
        })
        .collect()
}

/// The command that gives topics more replicas.
fn replicate(topics: &[String], factor: usize) -> String {
    let names = topics.iter().take(TOPICS_MAX).map(String::as_str).collect::<Vec<_>>().join(" ");
    format!("ottla cluster reassign {names} --replication-factor {factor} --execute")
}

fn single_copies(facts: &Facts) -> Vec<Finding> {
    if facts.brokers.len() < 2 {
        return Vec::new();
    }
    let factor = facts.brokers.len().min(3);
    let single = |t: &&Topic| t.replication_factor() == 1;
    let named = |is_internal| {
        let found = facts.topics.iter().filter(single).filter(|t| t.is_internal == is_internal);
        found.map(|t| t.name.clone()).collect::<Vec<_>>()
    };
    let (internal, others) = (named(true), named(false));
    let mut findings = Vec::new();
    if !internal.is_empty() {
        let remedy = replicate_all(factor);
        findings.push(
            Finding::serious("internal-single-copy", internal, "replication factor 1")
                .because("If a broker fails, the groups and transactions that it coordinates become unavailable. If its disk is lost, so are all their offsets.")
                .run(remedy),
        );
    }
    if !others.is_empty() {
        let (remedy, seen) = (replicate(&others, factor), "replication factor 1");
        findings.push(
            Finding::warning("single-copy", others, seen)
                .because(
                    "If a broker fails, its partitions of these topics go offline. If its disk is lost, so are their records.",
                )
                .run(remedy),
        );
    }
    findings
}

fn min_isr(facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for topic in facts.topics.iter().filter(|t| !t.partitions.is_empty()) {
        let (factor, min) = (topic.replication_factor(), min_isr_of(topic));
        let seen = format!("min.insync.replicas={min} with {}", count(factor, "replica"));
        let on = [topic.name.clone()];
        let better = factor.saturating_sub(1).max(1);
        let lower = format!("ottla topic alter {} --set min.insync.replicas={better}", topic.name);
        let stops = "Every broker restart blocks writes with acks=all.";
        let finding = match (min > factor, min == factor, factor) {
            (true, _, 1) => Finding::advice("min-isr-above-replicas", on, seen).because(
                "The value is capped at the replication factor: a record is acknowledged once a single broker has it.",
            ),
            (true, _, _) => Finding::warning("min-isr-above-replicas", on, seen)
                .because(format!("The value is capped at the replication factor. {stops}")),
            (_, true, 2..) => Finding::warning("min-isr-equals-replicas", on, seen).because(stops),
            _ => continue,
        };
        findings.push(finding.run(lower));
    }
    findings.extend(one_acknowledges(facts));
    findings
}

/// Topics that are replicated, and acknowledge what one broker alone has.
fn one_acknowledges(facts: &Facts) -> Option<Finding> {
    let is_at_risk =
        |t: &&Topic| !t.is_internal && t.replication_factor() >= 3 && t.config.number("min.insync.replicas") == Some(1);
    let topics: Vec<String> = facts.topics.iter().filter(is_at_risk).map(|t| t.name.clone()).collect();
    let command = format!("ottla topic alter {} --set min.insync.replicas=2", topics.first()?);
    let finding = Finding::advice("min-isr-one", topics, "min.insync.replicas=1 with three or more replicas")
        .because("While followers lag, a record can be acknowledged when only the leader has it. If the leader then fails, the record is lost.");
    Some(finding.remedy("run for each of them", command))
}

fn one_rack(facts: &Facts) -> Option<Finding> {
    let racks: BTreeMap<i32, &str> = facts.brokers.iter().filter_map(|b| Some((b.id, b.rack.as_deref()?))).collect();
    if racks.values().collect::<BTreeSet<_>>().len() < 2 {
        return None;
    }
    let is_in_one = |_: &Topic, p: &Partition| {
        let of_replicas: BTreeSet<_> = p.replicas.iter().map(|id| racks.get(id)).collect();
        p.replicas.len() > 1 && of_replicas.len() == 1
    };
    let partitions = partitions(facts, is_in_one);
    let seen = format!("{} with all replicas in one rack", count(partitions.len(), "partition"));
    let finding = (!partitions.is_empty()).then(|| Finding::warning("one-rack", partitions, seen))?;
    Some(
        finding
            .because("They go offline if that rack fails, even though other racks have brokers.")
            .run("ottla cluster reassign --execute"),
    )
}

/// Brokers that lead less than nine of ten partitions that prefer them.
fn not_preferred(facts: &Facts) -> Option<Finding> {
    // Preferred partitions, and how many of them others lead.
    let mut by_broker: BTreeMap<i32, (usize, usize)> = BTreeMap::new();
    for p in facts.topics.iter().flat_map(|topic| &topic.partitions) {
        let Some(preferred) = p.replicas.first().filter(|id| p.in_sync.contains(id)) else { continue };
        let counts = by_broker.entry(*preferred).or_default();
        counts.0 += 1;
        counts.1 += usize::from(p.leader >= 0 && p.leader != *preferred);
    }
    by_broker.retain(|_, (preferred, elsewhere)| *elsewhere * 100 > *preferred * IMBALANCE_PERCENT);
    let elsewhere: usize = by_broker.values().map(|(_, elsewhere)| elsewhere).sum();
    if by_broker.is_empty() {
        return None;
    }
    let on = by_broker.keys().map(|id| broker(*id));
    let seen = format!("{} not led by the preferred leader", count(elsewhere, "partition"));
    let finding = Finding::warning("unbalanced-leaders", on, seen).because(
        "Leaders handle all client traffic. After a restart, some brokers carry the entire load while others are idle.",
    );
    Some(finding.run("ottla cluster elect-leaders --execute"))
}

#[cfg(test)]
mod tests {
    use super::super::super::facts::{Broker, Config};
    use super::super::told;
    use super::*;

    fn partition(leader: i32, replicas: &[i32], in_sync: &[i32]) -> Partition {
        Partition { number: 0, leader, replicas: replicas.to_vec(), in_sync: in_sync.to_vec(), awaits_repair: false }
    }

    /// Topic `t` in a cluster of three brokers.
    fn topic(min_isr: &str, partition: Partition) -> Facts {
        let config = Config([("min.insync.replicas".to_owned(), min_isr.to_owned())].into());
        let topic = Topic { name: "t".into(), is_internal: false, partitions: vec![partition], config };
        let brokers = (1..=3).map(|id| Broker { id, ..Broker::default() }).collect();
        Facts { topics: vec![topic], brokers, ..Facts::default() }
    }

    fn found(min_isr: &str, partition: Partition) -> Vec<String> {
        told(&check(&topic(min_isr, partition)))
    }

    #[test]
    fn a_healthy_partition_is_fine() {
        assert!(found("2", partition(1, &[1, 2, 3], &[3, 2, 1])).is_empty());
    }

    #[test]
    fn missing_replicas_count_by_what_they_stop() {
        assert_eq!(found("2", partition(-1, &[1, 2, 3], &[3])), ["serious offline on t-0"]);
        assert_eq!(found("2", partition(1, &[1, 2, 3], &[1])), ["serious under-min-isr on t-0"]);
        assert_eq!(found("2", partition(1, &[1, 2, 3], &[1, 2])), ["warning under-replicated on t-0"]);
    }

    #[test]
    fn single_copies_matter_in_a_cluster_and_most_for_internal_topics() {
        let mut facts = topic("1", partition(1, &[1], &[1]));
        assert_eq!(told(&check(&facts)), ["warning single-copy on t"]);
        facts.topics[0].is_internal = true;
        let findings = check(&facts);
        assert_eq!(told(&findings), ["serious internal-single-copy on t"]);
        assert_eq!(findings[0].remedy.text, "ottla cluster replicate --replication-factor 3 --execute");
        facts.brokers.truncate(1);
        assert!(check(&facts).is_empty(), "one broker cannot have two copies");
    }

    #[test]
    fn min_insync_replicas_is_compared_with_the_replicas() {
        let all = || partition(1, &[1, 2, 3], &[1, 2, 3]);
        assert_eq!(found("4", all()), ["warning min-isr-above-replicas on t"]);
        assert_eq!(found("3", all()), ["warning min-isr-equals-replicas on t"]);
        assert_eq!(found("1", all()), ["advice min-isr-one on t"]);
        assert_eq!(
            found("2", partition(1, &[1], &[1])),
            ["warning single-copy on t", "advice min-isr-above-replicas on t"],
            "writes with acks=all succeed, as with Apache Kafka"
        );
    }

    #[test]
    fn replicas_in_one_rack_are_found_if_there_are_others() {
        let mut facts = topic("1", partition(1, &[1, 2], &[1, 2]));
        for (broker, rack) in facts.brokers.iter_mut().zip(["a", "a", "b"]) {
            broker.rack = Some(rack.to_owned());
        }
        assert_eq!(told(&check(&facts)), ["warning one-rack on t-0"]);
        facts.topics[0].partitions[0].replicas = vec![1, 3];
        facts.topics[0].partitions[0].in_sync = vec![1, 3];
        assert!(check(&facts).is_empty());
    }

    #[test]
    fn leaders_that_are_not_preferred_are_found() {
        assert_eq!(found("2", partition(2, &[1, 2, 3], &[1, 2, 3])), ["warning unbalanced-leaders on broker 1"]);
    }
}
