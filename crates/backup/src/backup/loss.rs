//! Recognizes a cluster that has lost its data. It normally returns with the same address and cluster ID.
//!
//! Later restore points are incomplete until the operator accepts the loss, so they neither become the default of a
//! restore nor cause the earlier ones to be pruned.

use std::collections::BTreeMap;

use ottla_client::TopicPartition;
use ottla_link::catalog::{Note, NoteKind};

use crate::point::Point;

/// Limit of [`Point::known_topic_ids`].
const MAX_KNOWN_IDS: usize = 16;

/// The IDs of topics by name. Kafka before 2.8 has none.
pub(super) type Listing = BTreeMap<String, Option<String>>;

/// What the cluster had at the previous restore point.
pub(super) struct Before {
    number: u64,
    topics: Listing,
    /// The end offsets of the partitions that had records.
    ends: BTreeMap<TopicPartition, i64>,
}

impl Before {
    pub(super) fn new(point: &Point) -> Self {
        let mut ends = BTreeMap::new();
        for (name, topic) in &point.topics {
            let used = (0..).zip(&topic.partitions).filter(|(_, saved)| saved.log.end() > 0);
            ends.extend(used.map(|(index, saved)| (TopicPartition::new(name.as_str(), index), saved.log.end())));
        }
        let topics = evidence(point).map(|(name, id)| (name.clone(), id.clone())).collect();
        Self { number: point.number, topics, ends }
    }

    /// Compares it with the new restore point. `listed` has all topics of the cluster, and was read after its other
    /// metadata. `ends` has the lowest end offsets that the round has seen.
    pub(super) fn compare(&self, point: &mut Point, listed: &Listing, ends: &BTreeMap<TopicPartition, i64>) {
        let remains = |name: &str| {
            self.topics.get(name).zip(listed.get(name)).is_some_and(|(old, new)| old.is_none() || old == new)
        };
        // Brokers can lose their disks while separate controllers keep the topics.
        let kept = self.ends.iter().filter(|(at, _)| remains(&at.topic));
        let above_half: i128 =
            kept.filter_map(|(at, end)| Some(2 * i128::from(*ends.get(at)?) - i128::from(*end))).sum();
        if above_half < 0 {
            point.lost_after.get_or_insert(self.number);
            point.known_topic_ids.clear();
        } else if listed.values().flatten().any(|id| point.known_topic_ids.contains(id)) {
            point.lost_after = None;
        } else if !self.topics.is_empty() && !self.topics.keys().any(|name| remains(name)) {
            point.lost_after.get_or_insert(self.number);
        }
        let Some(last) = point.lost_after else {
            point.known_topic_ids = evidence(point).filter_map(|(_, id)| id.clone()).take(MAX_KNOWN_IDS).collect();
            return;
        };
        let text = format!(
            "it has lost its topics or their records after restore point {last}; if that was intended, run \
                 `ottla backup run` once with --accept-data-loss"
        );
        point.notes.insert(0, Note { kind: NoteKind::Failed, subject: "cluster".to_owned(), text });
    }
}

/// The saved topics with their IDs. Those of servers count only if there are no others, because a tool that deletes all
/// topics often spares them.
fn evidence(point: &Point) -> impl Iterator<Item = (&String, &Option<String>)> {
    let is_own = |name: &String| !name.starts_with('_') && *name != point.schemas_topic;
    let has_own = point.topics.keys().any(is_own);
    point
        .topics
        .iter()
        .filter(move |(name, _)| !has_own || is_own(name))
        .map(|(name, topic)| (name, &topic.definition.id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::sample_point;

    #[test]
    fn a_loss_lasts_until_a_known_topic_returns() {
        let mut point = sample_point();
        let id = point.topics["orders"].definition.id.clone().unwrap();
        let mut observe = |topics: &[(&str, &str)], end| {
            let listed = topics.iter().map(|(name, id)| ((*name).to_owned(), Some((*id).to_owned()))).collect();
            Before::new(&point).compare(&mut point, &listed, &[(TopicPartition::new("orders", 0), end)].into());
            point.lost_after
        };
        assert_eq!(observe(&[("orders", &id), ("unselected", "U")], 12), None);
        assert_eq!(observe(&[("orders", "new"), ("unselected", "U")], 0), Some(7));
        assert_eq!(observe(&[], 0), Some(7));
        assert_eq!(observe(&[("orders", "newer")], 50), Some(7));
        assert_eq!(observe(&[("orders", &id)], 13), None);
        assert_eq!(observe(&[("orders", &id), ("unselected", "U")], 1), Some(7), "only the disks were lost");
        assert_eq!(observe(&[("orders", &id), ("unselected", "U")], 50), Some(7));
    }
}
