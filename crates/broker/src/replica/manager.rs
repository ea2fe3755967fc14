//! The partitions that this broker hosts. Kafka class: `ReplicaManager`.
//!
//! A lookup takes no lock: a change of topics or replicas replaces the whole map. Changes of leader or ISR leave it as
//! it is.
//!
//! * `metadata.rs` creates, updates and deletes replicas when the metadata changes.
//! * `directories.rs` moves replicas between log directories and takes those of a failed directory offline.
//! * `health.rs` looks for replicas that are damaged or cannot append.
//! * `isr.rs` maintains the ISR of led partitions.
//! * `retry.rs` opens partitions again that found no space or file descriptors.

mod deferred;
mod directories;
mod health;
mod isr;
mod metadata;
mod remote_part;
mod retry;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use ottla_env::collections::HashMap;
use ottla_env::sync::Mutex;
use ottla_env::task::BlockingPool;
use ottla_metadata::MetadataView;
use ottla_metadata::config::BrokerConfig;
use ottla_protocol::Uuid;
use ottla_storage::LogManager;

use super::assignments::DirectoryAssignments;
use super::fetcher::ReplicaFetchers;
use super::group_commit::PendingSyncs;
use super::isr::IsrUpdates;
use super::moves::ReplicaMoves;
use super::partition::{Partition, PartitionContext};
use super::traffic::ReplicaCounters;
use super::unopened::UnopenedReplicas;
use crate::purgatory::Waiter;
pub use directories::MoveRefused;

/// Why a partition is not found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Missing {
    /// No such topic.
    UnknownTopic,
    /// The topic has no such partition.
    UnknownPartition,
    /// Only other brokers have replicas.
    NotReplica,
    /// This broker has a replica, but its log cannot be used.
    Offline,
}

/// One partition of a topic as this broker hosts it. Kafka class: `HostedPartition`.
#[derive(Debug, Clone)]
enum HostedPartition {
    Online(Arc<Partition>),
    /// The log could not be opened.
    Offline,
    /// The log could not be created or opened for lack of space or file descriptors. The broker retries.
    Retrying {
        /// Whether the partition was new at the first attempt.
        is_new: bool,
        cause: Arc<str>,
    },
}

impl HostedPartition {
    fn is_retrying(&self) -> bool {
        matches!(self, Self::Retrying { .. })
    }

    fn online(&self) -> Option<&Arc<Partition>> {
        if let Self::Online(partition) = self { Some(partition) } else { None }
    }
}

#[derive(Debug, Default, Clone)]
struct Topic {
    name: Arc<str>,
    /// The number of partitions on all brokers.
    partition_count: usize,
    /// The partitions with a replica on this broker.
    partitions: BTreeMap<i32, HostedPartition>,
}

impl Topic {
    /// The number of partitions that are retried, and the cause of the first.
    fn retrying(&self) -> Option<(usize, Arc<str>)> {
        let mut causes = self.partitions.values().filter_map(|hosted| match hosted {
            HostedPartition::Retrying { cause, .. } => Some(cause),
            HostedPartition::Online(_) | HostedPartition::Offline => None,
        });
        let first = Arc::clone(causes.next()?);
        Some((1 + causes.count(), first))
    }
}

#[derive(Debug, Default, Clone)]
struct Topics {
    by_name: HashMap<Arc<str>, Arc<Topic>>,
    by_id: HashMap<Uuid, Arc<Topic>>,
}

impl Topics {
    fn insert(&mut self, id: Uuid, topic: Topic) {
        let topic = Arc::new(topic);
        self.by_name.insert(Arc::clone(&topic.name), Arc::clone(&topic));
        self.by_id.insert(id, topic);
    }
}

/// The partitions that this broker hosts.
#[derive(Debug)]
pub struct ReplicaManager {
    config: Arc<BrokerConfig>,
    context: Arc<PartitionContext>,
    logs: Arc<LogManager>,
    topics: ArcSwap<Topics>,
    /// Set by the first metadata image, after stray logs were renamed.
    has_image: AtomicBool,
    /// Woken when a partition starts to wait for space or file descriptors.
    retry_needed: Waiter,
    pub(crate) unopened: UnopenedReplicas,
    syncs: PendingSyncs,
    /// Serializes changes of `topics`: by the metadata, a failed log directory or a retry.
    changing: Mutex<()>,
    assignments: Arc<DirectoryAssignments>,
    moves: Arc<ReplicaMoves>,
    fetchers: Arc<ReplicaFetchers>,
    /// Runs work that uses several log directories. A slow one would otherwise let it fill the common pool.
    pub(crate) across_dirs: BlockingPool,
}

impl ReplicaManager {
    /// A manager without partitions. The first metadata image adds them.
    #[must_use]
    pub fn new(config: Arc<BrokerConfig>, logs: Arc<LogManager>, metadata: MetadataView) -> Self {
        let assignments = Arc::new(DirectoryAssignments::new(metadata.clone()));
        let context = PartitionContext {
            node_id: config.node_id,
            lag_time_max_ms: config.replica_lag_time_max_ms,
            is_rack_aware: is_rack_aware(config.replica_selector_class.as_deref()),
            metadata,
            isr_updates: IsrUpdates::default(),
            hands_over: AtomicBool::new(false),
            counters: ReplicaCounters::default(),
        };
        let threads = config.num_replica_alter_log_dirs_threads;
        let moves = ReplicaMoves::new(Arc::clone(&logs), Arc::clone(&assignments), threads);

        Self {
            config,
            context: Arc::new(context),
            logs,
            topics: ArcSwap::default(),
            has_image: AtomicBool::new(false),
            retry_needed: Waiter::default(),
            unopened: UnopenedReplicas::default(),
            syncs: PendingSyncs::default(),
            changing: Mutex::new(()),
            assignments,
            moves: Arc::new(moves),
            fetchers: Arc::default(),
            across_dirs: BlockingPool::default(),
        }
    }

    pub(super) fn partition_context(&self) -> &PartitionContext {
        &self.context
    }

    /// Counters of all replicas.
    #[must_use]
    pub fn counters(&self) -> &ReplicaCounters {
        &self.context.counters
    }

    /// The number of partitions whose log cannot be used.
    #[must_use]
    pub fn offline_count(&self) -> usize {
        let topics = self.topics.load();
        let hosted = topics.by_name.values().flat_map(|topic| topic.partitions.values());
        hosted.filter(|hosted| matches!(hosted, HostedPartition::Offline | HostedPartition::Retrying { .. })).count()
    }

    /// Ends or resumes appends of clients to partitions that have other replicas in sync.
    pub(crate) fn set_hands_over(&self, hands_over: bool) {
        self.context.hands_over.store(hands_over, Ordering::Relaxed);
    }

    /// Replicas that move between log directories.
    #[must_use]
    pub fn moves(&self) -> &Arc<ReplicaMoves> {
        &self.moves
    }

    /// Fetchers of partitions that other brokers lead.
    #[must_use]
    pub fn fetchers(&self) -> &Arc<ReplicaFetchers> {
        &self.fetchers
    }

    /// Applies `num.replica.fetchers`.
    pub fn resize_fetchers(&self, fetchers_per_leader: usize) {
        if self.fetchers.resize(fetchers_per_leader) {
            self.fetchers.follow(&self.online());
        }
    }

    /// The logs.
    #[must_use]
    pub fn logs(&self) -> &Arc<LogManager> {
        &self.logs
    }

    /// Directory assignments that the controller does not know yet.
    #[must_use]
    pub fn assignments(&self) -> &Arc<DirectoryAssignments> {
        &self.assignments
    }

    /// Finds a partition.
    ///
    /// # Errors
    /// Why it is not here.
    pub fn find(&self, topic: &str, index: i32) -> Result<Arc<Partition>, Missing> {
        let topics = self.topics.load();
        let topic = topics.by_name.get(topic).ok_or(Missing::UnknownTopic)?;
        match topic.partitions.get(&index) {
            Some(HostedPartition::Online(partition)) => Ok(Arc::clone(partition)),
            Some(HostedPartition::Offline | HostedPartition::Retrying { .. }) => Err(Missing::Offline),
            None if usize::try_from(index).is_ok_and(|index| index < topic.partition_count) => Err(Missing::NotReplica),
            None => Err(Missing::UnknownPartition),
        }
    }

    /// Calls `read` with the name of a topic id. Unlike [`Self::topic_name`], it writes to no reference count that all
    /// partitions of the topic share.
    pub(crate) fn with_topic_name<T>(&self, id: Uuid, read: impl FnOnce(&str) -> T) -> Option<T> {
        self.topics.load().by_id.get(&id).map(|topic| read(&topic.name))
    }

    /// The number of partitions of a topic, on all brokers.
    pub(crate) fn partition_count(&self, topic: &str) -> usize {
        self.topics.load().by_name.get(topic).map_or(0, |topic| topic.partition_count)
    }

    /// The name of a topic id.
    #[must_use]
    pub fn topic_name(&self, id: Uuid) -> Option<Arc<str>> {
        self.topics.load().by_id.get(&id).map(|topic| Arc::clone(&topic.name))
    }

    /// All partitions that are online.
    #[must_use]
    pub fn online(&self) -> Vec<Arc<Partition>> {
        self.online_where(|_| true)
    }

    /// The online partitions that match. For the others, it writes to no reference count.
    pub(crate) fn online_where(&self, matches: impl Fn(&Partition) -> bool) -> Vec<Arc<Partition>> {
        let topics = self.topics.load();
        let hosted = topics.by_name.values().flat_map(|topic| topic.partitions.values());
        hosted.filter_map(HostedPartition::online).filter(|partition| matches(partition)).cloned().collect()
    }
}

/// Kafka's selector that reads from a replica in the consumer's rack. Its leader selector is the default.
const RACK_AWARE_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
const LEADER_SELECTOR: &str = "org.apache.kafka.common.replica.LeaderSelector";

fn is_rack_aware(selector_class: Option<&str>) -> bool {
    match selector_class {
        Some(RACK_AWARE_SELECTOR) => true,
        None | Some(LEADER_SELECTOR | "") => false,
        Some(class) => {
            tracing::warn!(class, "unknown replica.selector.class; consumers read from leaders");
            false
        }
    }
}
