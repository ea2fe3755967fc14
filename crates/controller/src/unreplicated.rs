//! [`UnreplicatedPartitions`]: the partitions that were created with one in-sync replica, and have never had another.
//!
//! A high watermark does not advance below min.insync.replicas. If that has always been above 1, such a partition has
//! no committed records, and need not wait for a replica that has lost its log.
//!
//! The metadata log does not store this, because its records are Apache Kafka's. A controller that becomes active knows
//! only the partitions whose state still shows it. The others wait, as if they had committed records.

use std::collections::BTreeSet;

use ottla_metadata::features::ELIGIBLE_LEADER_REPLICAS_VERSION;
use ottla_metadata::image::{MetadataImage, PartitionRegistration};
use ottla_metadata::records::{MetadataRecord, PartitionChangeRecord};
use ottla_protocol::ids::Uuid;

/// Topic ID and index of those partitions in the decided state, unless their min.insync.replicas has risen from 1.
#[derive(Debug, Default)]
pub(crate) struct UnreplicatedPartitions(BTreeSet<(Uuid, i32)>);

impl UnreplicatedPartitions {
    pub(crate) fn of(image: &MetadataImage) -> Self {
        let all = image.topics.iter().flat_map(|topic| topic.partitions.iter().map(|(index, p)| (topic.id, *index, p)));
        Self(all.filter(|(.., partition)| is_evident(partition)).map(|(id, index, _)| (id, index)).collect())
    }

    /// Follows records that were decided.
    pub(crate) fn replay(&mut self, records: &[MetadataRecord]) {
        for record in records {
            match record {
                MetadataRecord::Partition(new) if new.isr.len() == 1 && new.replicas.len() > 1 => {
                    self.0.insert((new.topic_id, new.partition_id));
                }
                MetadataRecord::PartitionChange(change) if may_have_commits(change) => {
                    self.0.remove(&(change.topic_id, change.partition_id));
                }
                MetadataRecord::RemoveTopic(removed) => {
                    let id = removed.topic_id;
                    self.0.extract_if((id, 0)..=(id, i32::MAX), |_| true).for_each(drop);
                }
                // Without ELR, each broker may have its own min.insync.replicas.
                MetadataRecord::FeatureLevel(feature) if feature.name == ELIGIBLE_LEADER_REPLICAS_VERSION => {
                    self.0.clear();
                }
                _ => {}
            }
        }
    }

    pub(crate) fn contains(&self, topic_id: Uuid, index: i32) -> bool {
        self.0.contains(&(topic_id, index))
    }
}

/// The record for a partition whose min.insync.replicas rises from 1, so that it may have committed records. It only
/// raises the partition epoch, so that no later controller takes the partition for an unchanged one.
pub(crate) fn exclusion(topic_id: Uuid, partition_id: i32) -> PartitionChangeRecord {
    PartitionChangeRecord { topic_id, partition_id, ..Default::default() }
}

/// Whether a partition may have committed records after a change. An only replica commits them with any minimum.
fn may_have_commits(change: &PartitionChangeRecord) -> bool {
    change.isr.as_ref().is_some_and(|isr| isr.len() > 1)
        || change.replicas.as_ref().is_some_and(|replicas| replicas.len() == 1)
        || *change == exclusion(change.topic_id, change.partition_id)
}

/// Whether the state of a partition shows that it has never had two in-sync replicas: it is unchanged since its
/// creation, or has only lost its leader. A change that empties a larger ISR leaves several replicas in the ELR.
fn is_evident(partition: &PartitionRegistration) -> bool {
    let PartitionRegistration { partition_epoch, replicas, isr, elr, .. } = partition;
    replicas.len() > 1 && matches!((partition_epoch, isr.len(), elr.len()), (0, 1, 0) | (1, 0, 0 | 1))
}
