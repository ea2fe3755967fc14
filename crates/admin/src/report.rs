//! Reports that the command line prints and the console serves: the same JSON from the same requests.

mod balance;
mod brokers;
mod cluster;
pub(crate) mod dead_letters;
mod ends;
mod events;
mod group;
mod groups;
mod incomplete;
mod lag;
mod majority;
mod map;
mod min_isr;
mod partition;
mod polling;
mod positions;
mod retries;
mod silent;
mod topic;
mod topics;

pub use balance::{Balance, BalancedBroker, PartitionMove, balance};
pub use cluster::{Broker, Cluster, Replica, UnhealthyPartition, cluster, cluster_with_quorum_error};
pub use events::{ClusterEvent, LastEvents, events};
pub use group::{
    Group, GroupPartition, LagDoubts, described_group, described_group_within, group, membership, streams_membership,
    subscription_lag,
};
pub use groups::{GroupPage, GroupRow, ListedGroup, Reader, assigned_partitions, group_listing, groups, readers};
pub use incomplete::IncompleteReplicas;
pub use majority::{LostMajority, MissingVoter, quorum};
pub use map::{ClusterMap, cluster_map};
pub use partition::{PartitionLog, partition_log};
pub use positions::{Positions, positions};
pub use retries::{Retries, retries};
pub use silent::SilentBrokers;
pub use topic::{Topic, TopicPartition, offsets, topic, view, visible_topic};
pub use topics::{ListedTopic, TopicOrder, TopicPage, TopicRow, sizes, sizes_without, topic_rows, topics};
