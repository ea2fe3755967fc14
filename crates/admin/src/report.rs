//! Reports that the command line prints and the console serves: the same JSON from the same requests.

mod attention;
mod balance;
mod brokers;
mod client_traffic;
mod clients;
mod cluster;
pub(crate) mod dead_letters;
mod ends;
mod events;
mod group;
mod group_list;
mod group_offsets;
mod groups;
mod incomplete;
mod lag;
mod majority;
mod map;
mod min_isr;
mod offsets;
mod partition;
pub(crate) mod polling;
mod positions;
mod readers;
mod retention;
mod retries;
mod silent;
mod topic;
mod topics;
mod traffic;
mod verdict;

pub use attention::{Alert, Attention};
pub use balance::{Balance, BalancedBroker, PartitionMove, balance};
pub use client_traffic::{ClientRow, ClientTraffic, client_traffic};
pub use clients::{Clients, ClientsOfTopic, TopicClient};
pub use cluster::{Broker, Cluster, Replica, UnhealthyPartition, cluster, cluster_with_quorum_error};
pub use ends::emptied;
pub use events::{ClusterEvent, LastEvents, events};
pub use group::{
    Group, GroupPartition, LagDoubts, described_group, described_group_within, group, membership, streams_membership,
    subscription_lag,
};
pub use group_list::{GroupHistory, GroupList, Overview};
pub use group_offsets::assigned_partitions;
pub use groups::{GroupPage, GroupRow, ListedGroup, group_listing, group_status, groups};
pub use incomplete::IncompleteReplicas;
pub use majority::{LostMajority, MissingVoter, quorum};
pub use map::{ClusterMap, cluster_map};
pub use partition::{PartitionLog, partition_log};
pub use positions::{Positions, positions};
pub use readers::{Reader, ReaderRow, members_by_topic};
pub use retries::{Retries, retries};
pub use silent::SilentBrokers;
pub use topic::{Topic, TopicPartition, offsets, responsive_view, topic, view, visible_topic};
pub use topics::{ListedTopic, TopicOrder, TopicPage, TopicRow, sizes, sizes_without, topic_rows, topic_views, topics};
pub use traffic::{BusyTopic, Period, Point, Rate, Traffic, newest_record_ms, rates, traffic};
pub use verdict::{GroupStatus, Status, TopicStatus, Verdict, rate};
