//! [`Leading`]: a tiered partition that this broker leads, for its copies and its expiration.

use std::sync::Arc;
use std::time::Duration;

use ottla_env::{time, watch};
use ottla_remote_log::{IndexType, TopicIdPartition};
use ottla_storage::Log;
use ottla_storage::removal::remote::LogStartReason;

use super::lineage::{Lineage, finished, last_record};
use super::problems::{Problem, SLOW};
use super::{RemoteLogError, RemoteLogManager, removal};
use crate::broker_context::BrokerContext;
use crate::replica::partition::Partition;

/// A tiered partition that this broker leads.
#[derive(Debug, Clone)]
pub(super) struct Leading {
    pub(super) context: Arc<BrokerContext>,
    pub(super) manager: Arc<RemoteLogManager>,
    pub(super) partition: Arc<Partition>,
    pub(super) id: TopicIdPartition,
    pub(super) leader_epoch: i32,
    /// Set when the role ends. A copy that has begun is finished.
    pub(super) stopped: watch::Receiver<bool>,
    /// The log that [`Self::log`] has prepared.
    pub(super) known: Option<Arc<Log>>,
}

impl Leading {
    /// Whether this broker still leads in the same epoch.
    pub(super) fn is_current(&self) -> bool {
        !*self.stopped.borrow() && self.partition.epoch_as_leader() == Some(self.leader_epoch)
    }

    /// `remote.log.manager.copier.thread.pool.size`.
    pub(super) fn copiers(&self) -> usize {
        self.context.dynamic_config.load().remote_log_manager_copier_thread_pool_size
    }

    /// Waits until the metadata of the partition is known. Returns false if the role ends before.
    pub(super) async fn is_ready(&mut self) -> bool {
        let (problems, id) = (&self.manager.problems, &self.id);
        tokio::select! {
            biased;
            _ = self.stopped.wait_for(|stop| *stop) => false,
            () = problems.watch(id, Problem::Metadata, SLOW, self.manager.metadata.ready(id)) => {
                problems.set(id, Problem::Metadata, None);
                true
            }
        }
    }

    /// Waits for `pause`. Returns whether the role ended meanwhile.
    pub(super) async fn ends_within(&mut self, pause: Duration) -> bool {
        time::timeout(pause, self.stopped.wait_for(|stop| *stop)).await.is_ok()
    }

    /// The log of the partition, prepared for this leader. A move to another log directory replaces the log.
    pub(super) async fn log(&mut self) -> Result<Arc<Log>, RemoteLogError> {
        let log = self.partition.log();
        if self.known.as_ref().is_none_or(|known| !Arc::ptr_eq(known, &log)) {
            self.take_over(&log).await?;
            self.known = Some(Arc::clone(&log));
        }
        Ok(log)
    }

    /// Prepares a log for this leader: restores lost leader epochs and a lost log start offset, and finds how far
    /// earlier leaders copied.
    async fn take_over(&self, log: &Arc<Log>) -> Result<(), RemoteLogError> {
        let segments = self.manager.metadata.list_remote_log_segments(&self.id)?;
        let known_from = log.epochs().first().map_or(i64::MAX, |first| first.start_offset);
        if log.log_start_offset() < known_from
            && let Some(before) =
                finished(&segments).filter(|s| s.start_offset < known_from).max_by_key(|s| last_record(s))
        {
            let epochs = self.manager.storage.fetch_index(before, IndexType::LeaderEpoch).await?;
            let log = Arc::clone(log);
            self.partition.maintain("restore leader epochs", move || log.restore_leader_epochs(&epochs)).await?;
        }
        self.restore_log_start(log).await?;
        self.manager.follow_copies(&self.id, log)?;
        tracing::info!(topic = %self.id.topic, partition = self.id.partition, leader_epoch = self.leader_epoch,
            log_start_offset = log.log_start_offset(), local_log_start_offset = log.local_log_start_offset(),
            highest_offset_in_remote_storage = log.highest_offset_in_remote_storage(), "took over the remote log");
        self.manager.taken_over.notify_waiters();
        Ok(())
    }

    /// Raises the log start offset to a value that it had before: an earlier leader may have deleted segments without
    /// telling this replica, or the checkpoint may lack the log.
    pub(super) async fn restore_log_start(&self, log: &Log) -> Result<(), RemoteLogError> {
        let (metadata, lineage, start) = (&self.manager.metadata, Lineage::of(log), log.log_start_offset());
        let local_start = log.local_log_start_offset();
        let deleted = metadata.deleted_offsets(&self.id)?.into_iter().filter(|(epoch, end)| lineage.has(*epoch, *end));
        let history_start = log.epochs().first().map(|first| first.start_offset);
        let recorded = deleted.map(|(_, end)| end + 1).chain(history_start).fold(start, i64::max);
        if recorded == start {
            return Ok(());
        }
        let segments = metadata.list_remote_log_segments(&self.id)?;
        let stored = finished(&segments).filter(|segment| segment.end_offset >= start);
        let first_stored = stored.map(|segment| segment.start_offset).fold(local_start, i64::min);
        removal::raise_log_start(&self.partition, LogStartReason::RaisedBefore { recorded, first_stored }).await
    }
}

/// How often a read looks again whether this broker still leads.
const RECHECK: Duration = Duration::from_secs(1);

impl RemoteLogManager {
    /// Waits until the remote segments of a partition can be found: their metadata and, on the leader, the leader
    /// epochs of their records are known. Other replicas do not restore lost epochs, and consumers go back to the
    /// leader.
    pub(super) async fn knows_remote_log(&self, partition: &Partition) {
        self.metadata.ready(&super::metadata::id_of(partition)).await;
        loop {
            let taken_over = self.taken_over.notified();
            let log = partition.log();
            let (start, local_start) = (log.log_start_offset(), log.local_log_start_offset());
            let has_epochs = log.epochs().first().is_some_and(|first| first.start_offset <= start);
            if start == local_start || has_epochs || partition.check_leader(-1).is_err() {
                return;
            }
            // After the timeout, check all of it again.
            let _ = time::timeout(RECHECK, taken_over).await;
        }
    }

    /// Tells a log how far remote storage has its records (Kafka: `findHighestRemoteOffset`). Local retention may
    /// delete their segments then, so only segments count that remote storage still has: the topic may have left it,
    /// and come back.
    pub(super) fn follow_copies(&self, id: &TopicIdPartition, log: &Log) -> Result<(), RemoteLogError> {
        let segments = self.metadata.list_remote_log_segments(id)?;
        let copied_to = Lineage::of(log).copied_to(&segments, log.local_log_start_offset());
        let highest = if copied_to > log.log_start_offset() { copied_to - 1 } else { -1 };
        log.set_highest_offset_in_remote_storage(highest);
        Ok(())
    }
}
