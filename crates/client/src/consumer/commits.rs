//! Commits of positions: by the application, and automatic ones if `enable.auto.commit` is set.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_env::time::Instant;
use ottla_protocol::ErrorCode;

use super::Consumer;
use super::flush::Offsets;
use super::group::Membership;
use super::record::{ConsumerGroupMetadata, OffsetAndMetadata};
use super::requests::Event;
use super::subscription::Group;
use super::tracking::Tracking;
use crate::TopicPartition;
use crate::coordinator::Coordinator;
use crate::error::Error;
use crate::offsets::{self, Committer};

impl Consumer {
    /// The position of each partition: the offset after the last record that poll returned.
    pub(super) fn positions(&self) -> Offsets {
        let mut positions = self.assignment.positions();
        positions.retain(|tp, _| !self.seems_recreated(tp));
        positions
    }

    /// The positions to commit before partitions are given up. Tracked records are committed by their own task.
    pub(super) fn positions_to_auto_commit(&self) -> Offsets {
        if self.config.enable_auto_commit && self.tracking.is_none() { self.positions() } else { Offsets::new() }
    }

    /// The identity for commits. A subscriber commits only as a member: the coordinator of an empty group accepts
    /// commits without a member id, which would overwrite newer offsets.
    fn committer(&self) -> Result<Committer, Error> {
        let Some(group) = &self.group else { return Ok(Committer::outsider()) };
        // An eager join has revoked all partitions, and may have ended while the application did not poll. The new
        // generation must not commit offsets of partitions that others read.
        if let Membership::Classic(membership) = &group.membership
            && group.is_joining()
            && !membership.is_cooperative()
        {
            return Err(membership.rebalancing());
        }
        group.membership.committer()
    }

    /// Commits the positions of all partitions: the offsets after the records that were polled so far. In a consumer
    /// that tracks its records, this is [`CommitHandle::commit`](super::CommitHandle::commit).
    ///
    /// # Errors
    /// When there is no `group.id`, or the coordinator refuses. `REBALANCE_IN_PROGRESS`: poll, then commit again.
    /// `UNKNOWN_MEMBER_ID`, `ILLEGAL_GENERATION`: the group has removed this consumer, and other members read its
    /// partitions.
    pub async fn commit(&mut self) -> Result<(), Error> {
        if let Some(handle) = self.tracking.as_ref().map(Tracking::handle) {
            return handle.commit().await;
        }
        self.commit_offsets(self.positions()).await
    }

    /// Commits these offsets. An offset is that of the next record to read.
    ///
    /// # Errors
    /// As [`Self::commit`], and when the consumer [tracks its records](Self::commit_handle).
    pub async fn commit_offsets(&mut self, offsets: BTreeMap<TopicPartition, OffsetAndMetadata>) -> Result<(), Error> {
        self.check_untracked("commit_offsets", "commit")?;
        let coordinator = self.group_coordinator()?;
        if offsets.is_empty() {
            return Ok(());
        }
        let committer = self.committer()?;
        self.committed_at = Instant::now();
        match self.group.as_ref().map(|group| group.membership.clone()) {
            Some(membership) => membership.commit(&offsets).await,
            None => offsets::commit_retrying(&coordinator, &committer, &offsets).await,
        }
    }

    /// The membership of this consumer, to commit its offsets in a transaction of a producer.
    ///
    /// # Errors
    /// When there is no `group.id`, or the group has removed this consumer.
    pub fn group_metadata(&self) -> Result<ConsumerGroupMetadata, Error> {
        let coordinator = self.group_coordinator()?;
        coordinator.commits_by_name.store(true, Ordering::Relaxed);
        let group_id = coordinator.group().to_owned();
        let Committer { generation, member_id, instance_id } = self.committer()?;
        Ok(ConsumerGroupMetadata { group_id, generation, member_id, instance_id })
    }

    /// The committed offsets of partitions. Partitions without a committed offset are absent.
    ///
    /// # Errors
    /// When there is no `group.id` or the coordinator refuses.
    pub async fn committed(
        &mut self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, OffsetAndMetadata>, Error> {
        let coordinator = self.group_coordinator()?;
        // A consumer that is joining or has left the group sends no heartbeat for which the request could wait.
        let membership = self.group.as_ref().filter(|group| !group.is_joining()).map(|group| group.membership.clone());
        let is_member = || membership.as_ref().is_some_and(|membership| membership.committer().is_ok());
        let fetch = || offsets::fetch_stable(&coordinator, partitions, is_member());
        coordinator.retrying("fetching committed offsets", fetch).await
    }

    pub(super) fn group_coordinator(&self) -> Result<Arc<Coordinator>, Error> {
        self.coordinator.clone().ok_or_else(|| Error::IllegalState("committed offsets require a group.id".to_owned()))
    }

    pub(super) fn start_auto_commit(&mut self) {
        if self.tracking.is_some() {
            return;
        }
        // A join commits positions itself.
        let joining = self.group.as_ref().is_some_and(Group::is_joining);
        let interval = self.config.auto_commit_interval;
        let due = self.config.enable_auto_commit && !joining && self.committed_at.elapsed() >= interval;
        let Some(coordinator) = self.coordinator.clone().filter(|_| due && !self.committing) else { return };
        let offsets = self.positions();
        let Ok(committer) = self.committer() else { return };
        self.committed_at = Instant::now();
        if offsets.is_empty() {
            return;
        }
        self.committing = true;
        self.requests.start(async move { Event::Committed(offsets::commit(&coordinator, &committer, &offsets).await) });
    }

    pub(super) fn auto_committed(&mut self, outcome: Result<(), Error>) {
        self.committing = false;
        match outcome {
            Ok(()) => {}
            // The join that follows commits the positions, or a heartbeat has just raised the member epoch.
            Err(e)
                if e.is_retriable()
                    || matches!(e.code(), Some(ErrorCode::RebalanceInProgress | ErrorCode::StaleMemberEpoch)) =>
            {
                tracing::debug!(error = %e, "automatic offset commit failed; retrying at the next interval");
            }
            Err(e) => tracing::warn!(error = %e, "automatic offset commit failed; retrying at the next interval"),
        }
    }
}
