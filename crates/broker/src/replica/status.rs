//! The state of a partition for metrics.

use super::fetcher_link::FetcherId;
use super::partition::Partition;
use super::role::Role;

/// State of a partition for metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionStatus {
    /// This broker.
    pub node_id: i32,
    /// Log start offset.
    pub log_start_offset: i64,
    /// High watermark.
    pub high_watermark: i64,
    /// Log end offset.
    pub log_end_offset: i64,
    /// Bytes of the log.
    pub size_bytes: i64,
    /// Segments of the log.
    pub segments: i64,
    /// What only the leader knows.
    pub leader: Option<LeaderStatus>,
}

/// State of a partition that this broker leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderStatus {
    /// Number of replicas, without those that a reassignment is adding.
    pub replicas: usize,
    /// Number of replicas in sync.
    pub isr: usize,
    /// Smallest ISR with which records count as committed.
    pub min_isr: usize,
    /// Whether this broker is the preferred replica.
    pub is_preferred: bool,
}

impl PartitionStatus {
    /// A number that only the leader knows.
    pub(crate) fn led(&self, value: impl FnOnce(&LeaderStatus) -> usize) -> Option<i64> {
        self.leader.as_ref().map(|leader| i64::try_from(value(leader)).unwrap_or(i64::MAX))
    }
}

impl LeaderStatus {
    /// Whether fewer replicas are in sync than the replication factor. As in Kafka, a reassignment does not raise it.
    #[must_use]
    pub fn is_under_replicated(&self) -> bool {
        self.isr < self.replicas
    }
}

impl Partition {
    /// The fetcher that copies this replica from its leader, and the lag in offsets once it is known.
    pub(crate) fn fetcher_and_lag(&self) -> Option<(FetcherId, Option<i64>)> {
        let Role::Follower { leader, .. } = *self.role.read() else { return None };
        self.fetcher.id().filter(|id| id.0 == leader).map(|id| (id, self.fetcher.lag()))
    }

    /// The state for metrics.
    #[must_use]
    pub fn status(&self) -> PartitionStatus {
        let (log, image) = (self.log(), self.context.metadata.current());
        let registration = image.topics.partition(&self.topic, self.index);
        let replication_factor = registration.map(|it| it.replicas.len().saturating_sub(it.adding_replicas.len()));
        let leader = match &*self.role.read() {
            Role::Leader(leader) => Some(LeaderStatus {
                replicas: replication_factor.unwrap_or(leader.replicas.len()),
                isr: leader.isr.len(),
                min_isr: leader.effective_min_isr(log.config().min_insync_replicas),
                is_preferred: leader.replicas.first() == Some(&self.context.node_id),
            }),
            Role::Follower { .. } => None,
        };
        PartitionStatus {
            node_id: self.context.node_id,
            log_start_offset: log.log_start_offset(),
            high_watermark: log.high_watermark(),
            log_end_offset: log.log_end_offset(),
            size_bytes: i64::try_from(log.size_bytes()).unwrap_or(i64::MAX),
            segments: i64::try_from(log.segment_count()).unwrap_or(i64::MAX),
            leader,
        }
    }
}
