//! The `range` assignor. Static members come first, so that their ranges stay when other members change.

use super::{Assignment, AssignorMember, Subscriptions};

pub(super) fn assign(subscriptions: &Subscriptions<'_>) -> Assignment {
    let mut members: Vec<&AssignorMember<'_>> = subscriptions.members.iter().collect();
    members.sort_by_key(|member| (member.instance_id.is_none(), member.instance_id, member.id));
    let mut assignment: Assignment = members.iter().map(|member| (member.id.clone(), Default::default())).collect();
    for (topic, partitions) in &subscriptions.partitions {
        let subscribers: Vec<_> = members.iter().filter(|member| member.topics.contains(topic)).collect();
        for (member, range) in subscribers.iter().zip(ranges(*partitions, subscribers.len())) {
            if let Some(assigned) = assignment.get_mut(member.id).filter(|_| !range.is_empty()) {
                assigned.insert(*topic, range.collect());
            }
        }
    }
    assignment
}

/// Splits partitions into ranges. The first ones are longer by one if they cannot be equal.
fn ranges(partitions: i32, count: usize) -> impl Iterator<Item = std::ops::Range<i32>> {
    let count = i32::try_from(count).unwrap_or(i32::MAX).max(1);
    let (length, longer) = (partitions / count, partitions % count);
    (0..count).map(move |i| {
        let start = i * length + i.min(longer);
        start..start + length + i32::from(i < longer)
    })
}
