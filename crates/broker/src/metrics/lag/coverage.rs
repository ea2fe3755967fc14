//! [`Coverage`]: finds the groups whose lag is only a lower bound.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client::TopicPartition;

use super::group_lags::GroupLag;

/// Limits the partitions without a commit that are checked, over all groups. Further ones are assumed to have records.
const MAX_UNCOMMITTED: usize = 20_000;

#[derive(Debug, Default)]
pub(super) struct Coverage {
    uncommitted: Vec<(Arc<str>, TopicPartition)>,
    /// The groups with partitions that are not checked.
    pub(super) unchecked: BTreeSet<Arc<str>>,
    /// The groups with committed offsets that are not watched.
    pub(super) truncated: BTreeSet<Arc<str>>,
    /// Pairs of a group with members, and a topic with committed offsets to which none subscribes.
    pub(super) unsubscribed: BTreeSet<(Arc<str>, Arc<str>)>,
}

impl Coverage {
    /// Records the subscribed partitions in which a group has no committed offset.
    pub(super) fn add(&mut self, group: &GroupLag, subscribed: impl Iterator<Item = TopicPartition>) {
        let committed = BTreeSet::from_iter(group.partitions.iter().map(|p| p.position().0));
        for partition in subscribed.filter(|partition| !committed.contains(partition)) {
            if self.uncommitted.len() == MAX_UNCOMMITTED {
                self.unchecked.insert(Arc::clone(&group.group));
                break;
            }
            self.uncommitted.push((Arc::clone(&group.group), partition));
        }
    }

    /// Records the topics that a group has left. Groups whose subscriptions are not known have none.
    pub(super) fn add_unsubscribed(&mut self, group: &GroupLag, subscribed: &[String]) {
        let subscribed = BTreeSet::from_iter(subscribed.iter().map(String::as_str));
        let others = group.partitions.iter().filter(|p| !subscribed.is_empty() && !subscribed.contains(&*p.topic));
        self.unsubscribed.extend(others.map(|p| (Arc::clone(&group.group), Arc::clone(&p.topic))));
    }

    /// The partitions whose high watermarks [`Self::partial_groups`] needs.
    pub(super) fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.uncommitted.iter().map(|(_, partition)| partition)
    }

    /// Forgets the partitions without a commit whose records have all been deleted.
    pub(super) fn omit_emptied(
        &mut self,
        starts: &BTreeMap<TopicPartition, i64>,
        ends: &BTreeMap<TopicPartition, i64>,
    ) {
        self.uncommitted.retain(|(_, tp)| starts.get(tp).zip(ends.get(tp)).is_none_or(|(start, end)| start < end));
    }

    pub(super) fn partial_groups(
        &self,
        groups: &[GroupLag],
        ends: &BTreeMap<TopicPartition, i64>,
    ) -> BTreeSet<Arc<str>> {
        let by_topic = self.partial_topics(groups, ends).into_iter().map(|(group, _)| group);
        by_topic.chain(&self.unchecked).chain(&self.truncated).cloned().collect()
    }

    /// Pairs of a group and a topic with a partition that is unavailable, or has records and no committed offset.
    pub(super) fn partial_topics<'a>(
        &'a self,
        groups: &'a [GroupLag],
        ends: &BTreeMap<TopicPartition, i64>,
    ) -> BTreeSet<(&'a Arc<str>, &'a str)> {
        let unavailable = groups
            .iter()
            .flat_map(|group| group.partitions.iter().filter(|p| p.lag.is_none()).map(|p| (&group.group, &*p.topic)));
        let uncommitted = self.uncommitted.iter().filter(|(_, partition)| ends.get(partition) != Some(&0));
        uncommitted.map(|(group, partition)| (group, &*partition.topic)).chain(unavailable).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_partitions_make_the_lag_partial_only_if_there_are_too_many_to_check() {
        for excess in [0, 1] {
            let mut coverage = Coverage::default();
            let subscribed = (0..).map(|number| TopicPartition::new("t", number)).take(MAX_UNCOMMITTED + excess);
            coverage.add(&GroupLag::default(), subscribed);
            let ends = BTreeMap::from_iter(coverage.partitions().map(|partition| (partition.clone(), 0)));
            assert_eq!((ends.len(), coverage.partial_groups(&[], &ends).len()), (MAX_UNCOMMITTED, excess));
        }
    }
}
