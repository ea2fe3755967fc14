//! Decides whether applications can move to the copy without missing or repeating a record. Performs no I/O.

use std::collections::BTreeMap;

use ottla_client::TopicPartition;

use crate::catalog::Group;
use crate::status::{PartitionStatus, State, Status};

/// The reasons not to promote a link. `groups` must have been read after `status` and before `source_ends`: equal end
/// offsets then show that no group offset was beyond the copy.
pub(super) fn obstacles(
    status: &Status,
    source_ends: &BTreeMap<TopicPartition, i64>,
    groups: &[(Group, i64)],
    quiet_ms: i64,
) -> Vec<String> {
    let mut by_topic = BTreeMap::new();
    for topic in status.mirrors() {
        let reason = topic.reason.as_deref().unwrap_or_default();
        let first = TopicPartition::new(topic.name.as_str(), 0);
        let obstacle = match topic.state {
            State::Stopped => format!("is stopped: {reason}"),
            State::Failing => format!("is failing: {reason}"),
            _ if !source_ends.contains_key(&first) => "is not being copied".to_owned(),
            _ => continue,
        };
        by_topic.insert(topic.name.as_str(), obstacle);
    }
    for (at, source_end) in source_ends {
        let partition = status.topic(&at.topic).and_then(|topic| topic.partitions.get(at.partition as usize));
        if let Some(obstacle) = of_partition(partition, *source_end, quiet_ms) {
            by_topic.entry(&at.topic).or_insert(obstacle);
        }
    }
    let mut obstacles: Vec<_> = by_topic.iter().map(|(name, obstacle)| format!("topic {name} {obstacle}")).collect();
    for (group, unchanged_ms) in groups {
        let mut consumed = group.offsets.iter().map(|at| TopicPartition::new(at.topic.as_str(), at.partition));
        if !consumed.any(|at| source_ends.contains_key(&at)) {
            continue;
        }
        // Consumers with manually assigned partitions are not members, but their commits reveal them.
        if group.has_members || *unchanged_ms < quiet_ms {
            obstacles.push(format!("group {} has active consumers or recent commits in the source", group.id));
        } else if group.is_pending {
            obstacles.push(format!("group {} has offsets in an open transaction in the source", group.id));
        }
    }
    obstacles.extend(status.pending_brokers.iter().map(|id| format!("broker {id} has not confirmed the request")));
    obstacles
}

fn of_partition(partition: Option<&PartitionStatus>, source_end: i64, required_ms: i64) -> Option<String> {
    let Some((partition, quiet_ms)) = partition.and_then(|partition| Some((partition, partition.quiet_ms?))) else {
        return Some("has not been compared with the source yet".to_owned());
    };
    if partition.lag() != Some(0) {
        Some("has records that are not copied yet".to_owned())
    } else if partition.copied != Some(source_end) {
        Some("is still being written to in the source".to_owned())
    } else if partition.needs_comparison && partition.open_transaction.is_none() {
        Some("was compacted before it was copied, and is being compared with the source".to_owned())
    } else if quiet_ms < required_ms {
        Some("was written to in the source, or not observed there, within the quiet period".to_owned())
    } else {
        let (index, offset) = (partition.partition, partition.open_transaction?);
        Some(format!("has an open transaction in the source, from offset {offset} of partition {index}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::GroupOffset;
    use crate::definition::{Definition, Link};
    use crate::status::{Pass, TopicStatus};

    struct Facts {
        partition: PartitionStatus,
        ends: Vec<i64>,
        group: Group,
        unchanged_ms: i64,
        pending_brokers: Vec<i32>,
    }

    /// The obstacles of a complete and idle copy after one change.
    fn after(change: fn(&mut Facts)) -> String {
        let partition =
            PartitionStatus { copied: Some(9), source_end: Some(9), quiet_ms: Some(1000), ..Default::default() };
        let offsets = vec![GroupOffset { topic: "t".into(), ..GroupOffset::default() }];
        let group = Group { id: "g".into(), offsets, ..Group::default() };
        let mut facts = Facts { partition, ends: vec![9], group, unchanged_ms: 1000, pending_brokers: Vec::new() };
        change(&mut facts);
        let status = Status {
            link: Link { name: "l".into(), revision: 1, definition: Definition::default() },
            state: State::Draining,
            time_ms: 0,
            lag: None,
            pending_brokers: facts.pending_brokers,
            pass: Pass::default(),
            copied_acls: Default::default(),
            topics: vec![TopicStatus::new("t".into(), vec![facts.partition], true)],
        };
        let ends = (0..).map(|index| TopicPartition::new("t", index)).zip(facts.ends).collect();
        obstacles(&status, &ends, &[(facts.group, facts.unchanged_ms)], 1000).join("; ")
    }

    #[test]
    fn only_a_complete_copy_of_an_idle_source_is_promoted() {
        assert_eq!(after(|_| {}), "");
        assert_eq!(after(|f| (f.group.has_members, f.group.offsets[0].topic) = (true, "other".into())), "");
        for (found, expected) in [
            (after(|f| f.partition.copied = Some(8)), "not copied yet"),
            (after(|f| f.ends = vec![10]), "still being written to"),
            (after(|f| f.partition.quiet_ms = Some(999)), "within the quiet period"),
            (after(|f| f.partition.quiet_ms = None), "has not been compared"),
            (after(|f| f.ends = vec![9, 0]), "has not been compared"),
            (after(|f| f.partition.needs_comparison = true), "is being compared"),
            (after(|f| f.ends.clear()), "is not being copied"),
            (after(|f| f.partition.open_transaction = Some(4)), "open transaction in the source, from offset 4"),
            (after(|f| f.partition.stopped = Some("truncated".into())), "is stopped: partition 0: truncated"),
            (after(|f| f.partition.error = Some("timeout".into())), "is failing: partition 0: timeout"),
            (after(|f| f.group.has_members = true), "group g has active consumers"),
            (after(|f| f.unchanged_ms = 999), "group g has active consumers"),
            (after(|f| f.group.is_pending = true), "group g has offsets in an open transaction"),
            (after(|f| f.pending_brokers = vec![2]), "broker 2"),
        ] {
            assert!(found.contains(expected), "{found:?} lacks {expected:?}");
        }
    }
}
