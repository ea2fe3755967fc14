//! What lies where: the replicas of all partitions with their sizes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client::admin::LogDirDescription;
use ottla_client::{Admin, TopicPartition};
use serde::Serialize;

use crate::hidden_topics;
use crate::placement::{Move, Planner, Target};

/// Sizes of replicas by broker and partition.
pub type Sizes = BTreeMap<i32, BTreeMap<TopicPartition, u64>>;

/// The replicas of all partitions with their sizes, broker by broker.
#[derive(Debug)]
pub struct Layout {
    /// Replicas of each partition. Those that a reassignment removes do not count any more.
    pub replicas: BTreeMap<TopicPartition, Vec<i32>>,
    /// Bytes of the largest replica of each partition.
    sizes: BTreeMap<TopicPartition, u64>,
    /// Topics that are missing in `replicas` because the user may not describe them.
    pub hidden: Vec<String>,
}

/// What a broker has before and after a plan.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct BrokerChange {
    pub broker: i32,
    pub replicas: usize,
    pub new_replicas: usize,
    pub bytes: u64,
    pub new_bytes: u64,
    /// Bytes that it copies from others.
    pub bytes_to_copy: u64,
}

impl Layout {
    /// Asks the cluster, and these brokers for the sizes of their replicas.
    pub async fn of(admin: &Admin, brokers: impl IntoIterator<Item = i32>) -> anyhow::Result<Self> {
        let under_way = admin.list_partition_reassignments().await?;
        let mut replicas = BTreeMap::new();
        for topic in admin.list_topics().await? {
            for p in &topic.partitions {
                let name = TopicPartition { topic: Arc::clone(&topic.name), partition: p.partition };
                let removing = under_way.get(&name).map_or(&[][..], |reassignment| &reassignment.removing);
                let kept = p.replicas.iter().copied().filter(|id| !removing.contains(id));
                replicas.insert(name, kept.collect());
            }
        }
        let mut largest: BTreeMap<TopicPartition, u64> = BTreeMap::new();
        for (partition, bytes) in sizes(admin, brokers.into_iter().collect()).await.into_values().flatten() {
            let known = largest.entry(partition).or_default();
            *known = bytes.max(*known);
        }
        let unlisted = largest.keys().filter(|partition| !replicas.contains_key(*partition)).cloned().collect();
        Ok(Self { replicas, sizes: largest, hidden: hidden_topics::among(admin, unlisted).await? })
    }

    /// A planner that may put replicas on these brokers.
    pub fn planner(&self, targets: Vec<Target>) -> Planner {
        Planner::of_cluster(targets, self.replicas.iter(), self.sizes.clone())
    }

    /// Bytes of a replica of a partition; 0 if no broker told.
    pub fn size(&self, partition: &TopicPartition) -> u64 {
        self.sizes.get(partition).copied().unwrap_or(0)
    }

    /// Bytes that the new replicas of a move copy.
    pub fn bytes_to_copy(&self, planned: &Move) -> u64 {
        self.size(&planned.partition).saturating_mul(planned.added().count() as u64)
    }

    /// What these moves change for each broker, also for those that they leave alone.
    pub fn changes(&self, moves: &[Move]) -> Vec<BrokerChange> {
        let mut brokers: BTreeMap<i32, BrokerChange> = BTreeMap::new();
        let mut change = |broker: i32, apply: &dyn Fn(&mut BrokerChange)| {
            let none = BrokerChange { broker, replicas: 0, new_replicas: 0, bytes: 0, new_bytes: 0, bytes_to_copy: 0 };
            apply(brokers.entry(broker).or_insert(none));
        };
        for (partition, replicas) in &self.replicas {
            let size = self.size(partition);
            for id in replicas {
                change(*id, &|b| (b.replicas, b.bytes) = (b.replicas + 1, b.bytes + size));
                change(*id, &|b| (b.new_replicas, b.new_bytes) = (b.new_replicas + 1, b.new_bytes + size));
            }
        }
        for planned in moves {
            let size = self.size(&planned.partition);
            for id in planned.added() {
                change(id, &|b| (b.new_replicas, b.new_bytes) = (b.new_replicas + 1, b.new_bytes + size));
                change(id, &|b| b.bytes_to_copy += size);
            }
            for id in planned.removed() {
                change(id, &|b| (b.new_replicas, b.new_bytes) = (b.new_replicas - 1, b.new_bytes - size));
            }
        }
        brokers.into_values().collect()
    }
}

/// Sizes of the replicas of these brokers. Brokers that do not answer have none.
pub async fn sizes(admin: &Admin, brokers: BTreeSet<i32>) -> Sizes {
    let mut sizes = Sizes::new();
    for broker in brokers {
        sizes.insert(broker, sizes_in(admin.describe_log_dirs(broker).await.unwrap_or_default()));
    }
    sizes
}

/// Sizes of the replicas in the log directories of a broker.
pub fn sizes_in(dirs: Vec<LogDirDescription>) -> BTreeMap<TopicPartition, u64> {
    let replicas = dirs.into_iter().flat_map(|dir| dir.replicas).filter(|(_, replica)| !replica.is_future);
    replicas.map(|(partition, replica)| (partition, u64::try_from(replica.size_bytes).unwrap_or(0))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_tells_what_each_broker_has_and_copies() {
        let name = |partition| TopicPartition::new("t", partition);
        let layout = Layout {
            replicas: BTreeMap::from([(name(0), vec![1, 2]), (name(1), vec![2])]),
            sizes: BTreeMap::from([(name(0), 100), (name(1), 7)]),
            hidden: Vec::new(),
        };
        let moves = [Move { partition: name(0), from: vec![1, 2], to: vec![1, 3] }];
        let told = layout.changes(&moves).into_iter();
        let told = told.map(|b| (b.broker, b.replicas, b.new_replicas, b.bytes, b.new_bytes, b.bytes_to_copy));
        assert_eq!(told.collect::<Vec<_>>(), [(1, 1, 1, 100, 100, 0), (2, 2, 1, 107, 7, 0), (3, 0, 1, 0, 100, 100)]);
    }
}
