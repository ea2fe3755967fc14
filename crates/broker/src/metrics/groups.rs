//! Groups that this broker coordinates: members, committed offsets and lag.

use std::collections::BTreeMap;

use ottla_metrics::{Exposition, Kind, Labels};

use super::Omitted;
use super::lag::{GroupLag, LagWatch, PartitionLag};

pub(super) fn write(watch: &LagWatch, omitted: &mut Omitted, out: &mut Exposition) {
    let measurement = watch.measurement();
    let lags = &measurement.lags;
    omitted.group_partitions = lags.omitted;
    let groups: Vec<(Labels, &GroupLag)> =
        lags.groups.iter().map(|group| (Labels::new(&[("consumergroup", &group.group)]), group)).collect();
    let mut counts: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    for group in &lags.groups {
        *counts.entry((group.protocol, group.state)).or_default() += 1;
    }
    let mut count = out.metric("kafka_server_group_coordinator_metrics_group_count", Kind::Gauge, "Groups by state.");
    for ((protocol, state), groups) in &counts {
        count.with(&Labels::new(&[("protocol", protocol), ("state", state)]), *groups);
    }
    classic_groups(&counts, out);
    let mut members = out.metric("kafka_consumergroup_members", Kind::Gauge, "Members of the group.");
    for (labels, group) in &groups {
        members.with(labels, group.members);
    }
    of_partitions(&groups, out, "kafka_consumergroup_current_offset", "Committed offset.", |p| Some(p.committed));
    of_partitions(&groups, out, "kafka_consumergroup_lag", "Records that the group has yet to consume.", |p| p.lag);
    of_topics(&groups, out, "kafka_consumergroup_current_offset_sum", "Sum of the committed offsets.", |p| {
        Some(p.committed)
    });
    of_topics(&groups, out, "kafka_consumergroup_lag_sum", "Records that the group has yet to consume.", |p| p.lag);
    let mut partial = out.metric(
        "ottla_consumergroup_lag_partial",
        Kind::Gauge,
        "1 if the group's lag excludes a partition that may have unread records.",
    );
    for (labels, group) in &groups {
        partial.with(labels, usize::from(measurement.partial.contains(&group.group)));
    }
    let mut seconds = out.metric(
        "kafka_consumergroup_group_lag_seconds",
        Kind::Gauge,
        "Age of the first record that the group has not read.",
    );
    for group in &lags.groups {
        for p in &group.partitions {
            let Some(lag_ms) = p.lag_ms else { continue };
            let labels = Labels::new(&[("group", &group.group), ("topic", &p.topic), ("partition", &p.partition)]);
            seconds.with(&labels, lag_ms as f64 / 1_000.0);
        }
    }
    let mut longest = out.metric(
        "kafka_consumergroup_group_max_lag_seconds",
        Kind::Gauge,
        "Age of the group's oldest unread record across all partitions.",
    );
    for group in &lags.groups {
        if let Some(lag_ms) = group.partitions.iter().filter_map(|p| p.lag_ms).max() {
            longest.with(&Labels::new(&[("group", &group.group)]), lag_ms as f64 / 1_000.0);
        }
    }
}

/// `counts` has the number of groups by protocol and state. Strimzi's rules omit these metrics, so the names are those
/// of Confluent's rules.
fn classic_groups(counts: &BTreeMap<(&str, &str), usize>, out: &mut Exposition) {
    let classic = || counts.iter().filter(|((protocol, _), _)| *protocol == "classic");
    out.metric("kafka_coordinator_group_groupmetadatamanager_numgroups", Kind::Gauge, "Classic groups.")
        .plain(classic().map(|(_, count)| count).sum::<usize>());
    for (name, state) in [
        ("kafka_coordinator_group_groupmetadatamanager_numgroupsempty", "Empty"),
        ("kafka_coordinator_group_groupmetadatamanager_numgroupspreparingrebalance", "PreparingRebalance"),
        ("kafka_coordinator_group_groupmetadatamanager_numgroupscompletingrebalance", "CompletingRebalance"),
        ("kafka_coordinator_group_groupmetadatamanager_numgroupsstable", "Stable"),
        ("kafka_coordinator_group_groupmetadatamanager_numgroupsdead", "Dead"),
    ] {
        let count = classic().find(|((_, other), _)| *other == state).map_or(0, |(_, count)| *count);
        out.metric(name, Kind::Gauge, &format!("Classic groups in the state {state}.")).plain(count);
    }
}

fn of_partitions(
    groups: &[(Labels, &GroupLag)],
    out: &mut Exposition,
    name: &'static str,
    help: &str,
    value: fn(&PartitionLag) -> Option<i64>,
) {
    let mut metric = out.metric(name, Kind::Gauge, help);
    for (labels, group) in groups {
        for p in &group.partitions {
            if let Some(value) = value(p) {
                metric.with(&labels.and("topic", &p.topic).and("partition", &p.partition), value);
            }
        }
    }
}

fn of_topics(
    groups: &[(Labels, &GroupLag)],
    out: &mut Exposition,
    name: &'static str,
    help: &str,
    value: fn(&PartitionLag) -> Option<i64>,
) {
    let mut metric = out.metric(name, Kind::Gauge, help);
    for (labels, group) in groups {
        let mut topics: BTreeMap<&str, i64> = BTreeMap::new();
        for p in &group.partitions {
            *topics.entry(&p.topic).or_default() += value(p).unwrap_or(0);
        }
        for (topic, sum) in topics {
            metric.with(&labels.and("topic", &topic), sum);
        }
    }
}
