//! [`BrokerPartitions`]: finds the partitions of a broker without a scan of all partitions (Kafka: `BrokersToIsrs`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_metadata::image::{MetadataImage, PartitionRegistration, TopicImage};
use ottla_metadata::records::MetadataRecord;

/// Topic name and partition.
type Key = (Arc<str>, i32);

/// The partitions of each broker in the decided state. After a ClearElrRecord it may list too many, never too few.
#[derive(Debug, Default)]
pub(crate) struct BrokerPartitions(BTreeMap<i32, BTreeSet<Key>>);

impl BrokerPartitions {
    pub(crate) fn of(image: &MetadataImage) -> Self {
        // A set is built fastest from sorted keys, and a controller failover waits for this.
        let mut sorted: BTreeMap<i32, Vec<Key>> = BTreeMap::new();
        for topic in image.topics.iter() {
            for (index, partition) in &topic.partitions {
                for broker in brokers(partition) {
                    sorted.entry(broker).or_default().push((Arc::clone(&topic.name), *index));
                }
            }
        }
        Self(sorted.into_iter().map(|(broker, keys)| (broker, keys.into_iter().collect())).collect())
    }

    /// Follows the records that lead from one image to the next.
    pub(crate) fn replay(&mut self, before: &MetadataImage, after: &MetadataImage, records: &[MetadataRecord]) {
        for record in records {
            let (id, index) = match record {
                MetadataRecord::Partition(r) => (r.topic_id, r.partition_id),
                MetadataRecord::PartitionChange(r) => (r.topic_id, r.partition_id),
                MetadataRecord::RemoveTopic(r) => {
                    if let Some(topic) = before.topics.by_id(r.topic_id) {
                        topic.partitions.iter().for_each(|(index, old)| self.update(topic, *index, Some(old), None));
                    }
                    continue;
                }
                _ => continue,
            };
            if let Some(topic) = after.topics.by_id(id) {
                let old = before.topics.by_id(id).and_then(|topic| topic.partitions.get(&index));
                self.update(topic, index, old, topic.partitions.get(&index));
            }
        }
    }

    fn update(
        &mut self,
        topic: &TopicImage,
        index: i32,
        old: Option<&PartitionRegistration>,
        new: Option<&PartitionRegistration>,
    ) {
        let (old, new) = (old.into_iter().flat_map(brokers), new.into_iter().flat_map(brokers));
        if old.clone().eq(new.clone()) {
            return;
        }
        let key = (Arc::clone(&topic.name), index);
        for broker in old {
            self.0.entry(broker).or_default().remove(&key);
        }
        for broker in new {
            self.0.entry(broker).or_default().insert(key.clone());
        }
    }

    /// The partitions that name a broker, ordered by topic name and index.
    pub(crate) fn get<'a>(
        &'a self,
        image: &'a MetadataImage,
        broker: i32,
    ) -> impl Iterator<Item = (&'a TopicImage, i32, &'a PartitionRegistration)> {
        self.0.get(&broker).into_iter().flatten().filter_map(|(name, index)| {
            let topic = image.topics.by_name(name)?;
            Some((&**topic, *index, topic.partitions.get(index)?))
        })
    }
}

/// Every broker that a partition names. Replay does not require that those of the other lists are replicas.
fn brokers(partition: &PartitionRegistration) -> impl Iterator<Item = i32> + Clone {
    let PartitionRegistration { replicas, isr, elr, last_known_elr, leader, .. } = partition;
    let others = isr.iter().chain(elr).chain(last_known_elr).chain([leader]);
    replicas.iter().chain(others.filter(|id| **id >= 0 && !replicas.contains(id))).copied()
}

#[cfg(test)]
mod tests {
    use ottla_metadata::records::{PartitionChangeRecord, PartitionRecord, RemoveTopicRecord, TopicRecord};
    use ottla_protocol::ids::Uuid;

    use super::*;
    use crate::testing::Cluster;

    #[test]
    fn the_index_follows_reassignments_and_recreated_topics() {
        let mut cluster = Cluster::new(3);
        let mut brokers_after = |records: &[MetadataRecord]| -> Vec<i32> {
            cluster.apply(records);
            let [replayed, built] = [&cluster.broker_partitions, &BrokerPartitions::of(&cluster.image)]
                .map(|index| (1..=3).filter(|id| index.get(&cluster.image, *id).count() == 1).collect());
            assert_eq!(replayed, built);
            replayed
        };
        let topic = |topic_id| TopicRecord { name: "t".to_owned(), topic_id }.into();
        let partition = |topic_id, replicas| {
            PartitionRecord { partition_id: 0, topic_id, replicas, leader: -1, ..Default::default() }.into()
        };
        let [topic_id, next_id] = [1, 2].map(|byte| Uuid::custom_from_random_bytes([byte; 16]));
        assert_eq!(brokers_after(&[topic(topic_id), partition(topic_id, vec![1, 2])]), [1, 2]);
        let moved =
            PartitionChangeRecord { partition_id: 0, topic_id, replicas: Some(vec![2, 3]), ..Default::default() };
        assert_eq!(brokers_after(&[moved.into()]), [2, 3]);
        let eligible = PartitionChangeRecord {
            partition_id: 0,
            topic_id,
            eligible_leader_replicas: Some(vec![1]),
            ..Default::default()
        };
        assert_eq!(brokers_after(&[eligible.into()]), [1, 2, 3]);
        assert_eq!(
            brokers_after(&[RemoveTopicRecord { topic_id }.into(), topic(next_id), partition(next_id, vec![3])]),
            [3]
        );
    }
}
