//! Recognizes a cluster that has lost its data. It normally returns with the same address and cluster ID.
//!
//! Later restore points are incomplete until the operator accepts the loss, so they neither become the default of a
//! restore nor cause the earlier ones to be pruned.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::TopicPartition;
use ottla_link::catalog::{Note, NoteKind};

use crate::point::Point;

/// Limit of [`Point::known_topic_ids`].
const MAX_KNOWN_IDS: usize = 16;

/// The IDs of topics by name. Kafka before 2.8 has none.
pub(super) type Listing = BTreeMap<String, Option<String>>;

/// What the cluster had at the previous restore point.
pub(super) struct Before {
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
        Self {
            topics: point.topics.iter().map(|(name, topic)| (name.clone(), topic.definition.id.clone())).collect(),
            ends,
        }
    }

    /// Compares it with all topics of the cluster, which were listed after everything else was read. `point` still has
    /// the number of the previous restore point.
    pub(super) fn compare(&self, point: &mut Point, listed: &Listing, ends: &BTreeMap<TopicPartition, i64>) {
        let is_recognized = listed.values().flatten().any(|id| point.known_topic_ids.contains(id));
        let remains = |name: &str| {
            self.topics.get(name).zip(listed.get(name)).is_some_and(|(old, new)| old.is_none() || old == new)
        };
        // Brokers can lose their disks while separate controllers keep the topics.
        let kept = self.ends.iter().filter(|(at, _)| remains(&at.topic));
        let shrunk: BTreeSet<bool> =
            kept.filter_map(|(at, end)| Some(ends.get(at)?.saturating_mul(2) < *end)).collect();
        if shrunk == [true].into() {
            point.lost_after.get_or_insert(point.number);
            point.known_topic_ids.clear();
        } else if is_recognized {
            point.lost_after = None;
        } else if !self.topics.is_empty() && !self.topics.keys().any(|name| remains(name)) {
            point.lost_after.get_or_insert(point.number);
        }
        let Some(last) = point.lost_after else {
            // Internal topics are the least likely to be deleted.
            let (internal, others): (Vec<_>, Vec<_>) = listed.iter().partition(|(name, _)| name.starts_with("__"));
            point.known_topic_ids =
                internal.iter().chain(&others).filter_map(|(_, id)| (*id).clone()).take(MAX_KNOWN_IDS).collect();
            return;
        };
        let text = format!(
            "it has lost its topics or their records after restore point {last}; if that was intended, run \
                 `ottla backup run` once with --accept-data-loss"
        );
        point.notes.insert(0, Note { kind: NoteKind::Failed, subject: "cluster".to_owned(), text });
    }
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
        assert_eq!(observe(&[("orders", "new"), ("unselected", "U")], 0), None);
        assert_eq!(observe(&[], 0), Some(7));
        assert_eq!(observe(&[("orders", "newer")], 50), Some(7));
        assert_eq!(observe(&[("unselected", "U")], 0), None);
        assert_eq!(observe(&[("orders", &id), ("unselected", "U")], 1), Some(7), "only the disks were lost");
        assert_eq!(observe(&[("orders", &id), ("unselected", "U")], 50), Some(7));
    }
}
