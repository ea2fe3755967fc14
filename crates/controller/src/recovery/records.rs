//! Computes the metadata of a recovered quorum from the newest surviving image.
//!
//! The lost brokers leave the ISRs here. Otherwise a surviving broker would leave them first, when it restarts, and
//! only lost replicas would remain eligible. Epochs and producer IDs skip the values that the lost records may have
//! used.

use std::collections::BTreeSet;

use ottla_metadata::MetadataImage;
use ottla_metadata::image::NO_LEADER;
use ottla_metadata::records::{MetadataRecord, PartitionRecord, ProducerIdsRecord};
use serde::Serialize;

use super::EPOCH_GAP;
use crate::configs::elr_enabled;

/// The lost part of the log is assumed to have allocated fewer producer IDs than this.
const PRODUCER_ID_GAP: i64 = 1_000_000_000;

/// The partitions by what remains of them.
#[derive(Debug, Default, Serialize)]
pub struct Partitions {
    /// Number of partitions with a surviving replica that was in sync.
    pub in_sync: usize,
    /// Partitions whose surviving replicas may lack committed records.
    pub out_of_sync: Vec<String>,
    /// Partitions whose replicas were all on lost nodes.
    pub without_replica: Vec<String>,
}

/// Returns the records of the snapshot.
pub(super) fn recover(image: &MetadataImage, lost: &BTreeSet<i32>) -> (Vec<MetadataRecord>, Partitions) {
    let (mut records, mut partitions) = (image.to_records(), Partitions::default());
    records.retain(|record| !matches!(record, MetadataRecord::ProducerIds(_)));
    for record in &mut records {
        match record {
            MetadataRecord::RegisterBroker(broker) if lost.contains(&broker.broker_id) => broker.fenced = true,
            MetadataRecord::Partition(partition) => {
                partition.leader_epoch = partition.leader_epoch.saturating_add(EPOCH_GAP);
                partition.partition_epoch = partition.partition_epoch.saturating_add(EPOCH_GAP);
                if keep_survivors(image, lost, partition) {
                    partitions.in_sync += 1;
                    continue;
                }
                take_offline(image, lost, partition);
                let topic = image.topics.by_id(partition.topic_id).map_or("", |topic| &topic.name);
                let is_lost = partition.replicas.iter().all(|id| lost.contains(id));
                let names = if is_lost { &mut partitions.without_replica } else { &mut partitions.out_of_sync };
                names.push(format!("{topic}-{}", partition.partition_id));
            }
            _ => {}
        }
    }
    let next_producer_id = image.producer_ids.next_producer_id.saturating_add(PRODUCER_ID_GAP);
    records.push(ProducerIdsRecord { broker_id: -1, broker_epoch: -1, next_producer_id }.into());
    (records, partitions)
}

/// Removes the lost replicas from the ISR and ELR, and replaces a lost leader. Returns false, without a change, if no
/// surviving replica is eligible.
fn keep_survivors(image: &MetadataImage, lost: &BTreeSet<i32>, partition: &mut PartitionRecord) -> bool {
    let surviving = |ids: &[i32]| ids.iter().copied().filter(|id| !lost.contains(id)).collect::<Vec<_>>();
    let old_elr = partition.eligible_leader_replicas.as_deref().unwrap_or_default();
    let (mut isr, mut elr) = (surviving(&partition.isr), surviving(old_elr));
    let last_known = surviving(partition.last_known_elr.as_deref().unwrap_or_default());
    if isr.is_empty() && elr.is_empty() {
        // The last known leader is elected when it returns.
        return partition.isr.is_empty() && old_elr.is_empty() && !last_known.is_empty();
    }
    if lost.contains(&partition.leader) {
        let may_lead = |id: &i32| {
            let dir = partition.replicas.iter().zip(&partition.directories).find(|(replica, _)| *replica == id);
            image
                .cluster
                .broker(*id)
                .is_some_and(|b| b.is_active() && dir.is_none_or(|(_, dir)| b.has_online_dir(*dir)))
        };
        let leader = if isr.is_empty() { &elr } else { &isr }.iter().copied().find(may_lead);
        if isr.is_empty() {
            isr.extend(leader);
            elr.retain(|id| Some(*id) != leader);
        }
        partition.leader = leader.unwrap_or(NO_LEADER);
    }
    partition.last_known_elr = last_known.first().or(elr.first()).filter(|_| isr.is_empty()).map(|id| vec![*id]);
    (partition.isr, partition.eligible_leader_replicas) = (isr, Some(elr).filter(|elr| !elr.is_empty()));
    true
}

/// Leaves a partition without a leader. Its replicas on lost nodes remain eligible, because their data disks may be
/// intact. They move to the end of the replica list, so that an unclean election prefers a survivor to an empty disk.
fn take_offline(image: &MetadataImage, lost: &BTreeSet<i32>, partition: &mut PartitionRecord) {
    let leader = std::mem::replace(&mut partition.leader, NO_LEADER);
    if elr_enabled(image) && leader != NO_LEADER {
        partition.eligible_leader_replicas.get_or_insert_default().append(&mut partition.isr);
        partition.last_known_elr = Some(vec![leader]);
    }
    let mut replicas: Vec<_> = partition.replicas.iter().copied().zip(partition.directories.iter().copied()).collect();
    replicas.sort_by_key(|(id, _)| lost.contains(id));
    partition.directories = replicas.into_iter().map(|(_, dir)| dir).collect();
    partition.replicas.sort_by_key(|id| lost.contains(id));
}
