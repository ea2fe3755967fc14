//! Clears the eligible leader replicas (ELR) that a change of min.insync.replicas makes outdated.
//!
//! A high watermark does not advance while its partition has no leader, or fewer in-sync replicas than the minimum.
//! The ELR of such a partition still has all committed records, so it is kept. Apache Kafka clears it.

use std::collections::BTreeMap;

use ottla_metadata::records::{ClearElrRecord, MetadataRecord, PartitionChangeRecord};

use crate::configs::{BROKER, MIN_INSYNC_REPLICAS, TOPIC, elr_enabled, min_insync_replicas};
use crate::decision::View;
use crate::partition_change::NO_LEADER;
use crate::unreplicated::exclusion;

/// The name of the cluster default in a ConfigRecord, and of all topics in a ClearElrRecord.
const ALL: &str = "";

/// Returns the records that must follow all ConfigRecords of a request.
pub(crate) fn clear<'r>(view: &View<'_>, records: impl Iterator<Item = &'r MetadataRecord>) -> Vec<MetadataRecord> {
    let changed: BTreeMap<&str, Option<&String>> = records.filter_map(min_isr_change).collect();
    if changed.is_empty() || !elr_enabled(view.image) {
        return Vec::new();
    }
    let configs = &view.image.configs;
    let after = |name: &str| {
        let before = || if name == ALL { configs.broker(None) } else { configs.topic(name) }?.get(MIN_INSYNC_REPLICAS);
        changed.get(name).copied().unwrap_or_else(before)?.trim().parse::<usize>().ok()
    };
    let (mut kept, mut cleared) = (Vec::new(), Vec::new());
    for topic in view.image.topics.iter().filter(|t| changed.contains_key(ALL) || changed.contains_key(&*t.name)) {
        let min_isr = after(&topic.name).or_else(|| after(ALL)).unwrap_or(1);
        let rises_from_one = min_isr > 1 && min_insync_replicas(view, &topic.name) == 1;
        for (id, partition) in topic.partitions.iter() {
            if rises_from_one && view.unreplicated.contains(topic.id, *id) {
                [&mut kept, &mut cleared].into_iter().for_each(|list| list.push(exclusion(topic.id, *id).into()));
            }
            if partition.elr.is_empty() && partition.last_known_elr.is_empty() {
                continue;
            }
            let set = |elr: &[i32], last_known: &[i32]| {
                MetadataRecord::from(PartitionChangeRecord {
                    partition_id: *id,
                    topic_id: topic.id,
                    eligible_leader_replicas: Some(elr.to_vec()),
                    last_known_elr: Some(last_known.to_vec()),
                    ..Default::default()
                })
            };
            if partition.leader == NO_LEADER || partition.isr.len() < min_isr.min(partition.replicas.len()) {
                kept.push(set(&partition.elr, &partition.last_known_elr));
            } else {
                cleared.push(set(&[], &[]));
            }
        }
    }
    // The records of a request are limited, so the smaller set of partitions is listed.
    if cleared.len() < kept.len() {
        return cleared;
    }
    changed.keys().map(|name| ClearElrRecord { topic_name: (*name).to_owned() }.into()).chain(kept).collect()
}

/// The topic, or [`ALL`], and its new value.
fn min_isr_change(record: &MetadataRecord) -> Option<(&str, Option<&String>)> {
    let MetadataRecord::Config(config) = record else { return None };
    let applies = config.resource_type == TOPIC || config.resource_type == BROKER && config.resource_name == ALL;
    (applies && config.name == MIN_INSYNC_REPLICAS).then_some((&config.resource_name, config.value.as_ref()))
}
