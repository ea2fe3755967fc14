//! Maintains the ISR of the partitions that this broker leads.
//!
//! ```text
//!   fetch of a follower ──> caught up: propose to add it ──────┐
//!   every half replica.lag.time.max.ms ──> propose to remove ──┴──> AlterPartition ──> controller commits the ISR
//! ```
//! One request with all proposals is in flight at a time. Until the controller responds, the high watermark counts the
//! maximal ISR. Kafka classes: `Partition`, `AlterPartitionManager`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use ottla_env::time;
use ottla_metadata::controller_channel::{LOG_TOO_SHORT, RESIGN_TAG};
use ottla_protocol::api::ApiKey;
use ottla_protocol::messages::alter_partition_request::{AlterPartitionRequest, BrokerState, PartitionData, TopicData};
use ottla_protocol::messages::alter_partition_response::{self as response, AlterPartitionResponse};
use ottla_protocol::{ErrorCode, Uuid};
use ottla_storage::DiskSpace;
use parking_lot::Mutex;

use super::idle_fetches::IdleFollower;
use super::partition::{Partition, check_leader};
use super::read::{Read, Reader, diverging_epoch};
use super::repair_state::RepairQueue;
use super::role::{Leadership, Role};
use crate::broker_context::BrokerContext;
use crate::forward;
use crate::purgatory::Waiter;

const VERSION: i16 = 3;
/// Pause before a failed AlterPartition request is repeated.
const RETRY: Duration = Duration::from_millis(50);
/// Pause before leaders resign again, after a controller that does not support it has refused.
const RESIGN_RETRY_MS: i64 = 60_000;

/// Topic id and partition.
type PartitionId = (Uuid, i32);

/// Partitions whose proposed ISR the controller does not know yet.
#[derive(Debug, Default)]
pub struct IsrUpdates {
    pending: Mutex<BTreeMap<PartitionId, Arc<Partition>>>,
    waiter: Waiter,
    /// No leader resigns before this time of the monotonic clock.
    resign_after_ms: AtomicI64,
    /// A replica was suspended or has unexplained gaps, and needs periodic reviews.
    pub(super) has_suspended: AtomicBool,
    pub(super) repairs: RepairQueue,
}

impl IsrUpdates {
    /// Whether the controller may accept the resignation of a leader.
    pub(super) fn may_resign(&self) -> bool {
        time::monotonic_ms() >= self.resign_after_ms.load(Ordering::Relaxed)
    }

    /// Pauses resignations, which the active controller does not support.
    pub(super) fn resignation_rejected(&self, topic: &str, partition: i32) {
        tracing::warn!(event = "resignation_rejected", %topic, partition,
            "the active controller cannot move leadership off a full disk or a damaged replica; stop this broker to move it");
        self.resign_after_ms.store(time::monotonic_ms() + RESIGN_RETRY_MS, Ordering::Relaxed);
    }

    fn add(&self, partition: &Arc<Partition>) {
        self.pending.lock().insert(partition.id(), Arc::clone(partition));
        self.waiter.wake();
    }

    /// Sends proposals to the controller. Never returns.
    pub(super) async fn send_all(&self, context: &BrokerContext) {
        loop {
            let partitions = std::mem::take(&mut *self.pending.lock());
            if partitions.is_empty() {
                self.waiter.woken().await;
                continue;
            }
            if let Err(cause) = send(context, &partitions).await {
                tracing::warn!(%cause, partitions = partitions.len(), "AlterPartition failed; retrying");
                self.pending.lock().extend(partitions);
                time::sleep(RETRY).await;
            }
        }
    }
}

impl Partition {
    /// Records the fetch offset of a follower: it has all records below. Call this once for each fetch request, before
    /// the first read. Ignores a fetch that [`Self::read`] refuses.
    pub fn record_fetch(self: &Arc<Self>, read: &Read, log_start_offset: i64) {
        let Reader::Follower { id, broker_epoch } = read.reader else { return };
        let log = self.log();
        let mut role = self.role.write();
        if check_leader(&role, read.current_leader_epoch).is_err() {
            return;
        }
        let Role::Leader(leader) = &mut *role else { return };
        if diverging_epoch(&log, read).is_some()
            || !(log.log_start_offset()..=log.log_end_offset()).contains(&read.offset)
        {
            self.record_divergence(
                leader,
                (id, broker_epoch),
                log_start_offset,
                (read.last_fetched_epoch, read.offset),
            );
            drop(role);
            self.review_health();
            return;
        }
        let Some(follower) = leader.followers.get_mut(&id) else { return };
        // A power failure may have removed the last records of all replicas. The follower has what is left then.
        let offset = log.end_of_hole(read.offset).unwrap_or(read.offset);
        let is_set_back = offset < follower.log_end_offset
            || log_start_offset < follower.log_start_offset
            || broker_epoch != follower.broker_epoch;
        if offset < follower.log_end_offset && offset < log.high_watermark() {
            // It has begun a rebuild, so it is no longer about to join the ISR.
            follower.left_isr();
        }
        follower.fetched(offset, log.log_end_offset(), broker_epoch, time::monotonic_ms());
        follower.log_start_offset = log_start_offset;
        if !leader.isr.contains(&id) {
            self.retain_tombstones(leader);
        } else if offset < log.high_watermark() && leader.proposed_isr.is_none() {
            // It is being rebuilt. Producers must not wait for it.
            self.remove_from_isr(leader, id, "a follower lacks committed records");
        }
        // A follower with a full disk would soon block writes again, and one that lacks its last records could not
        // lead. Both join only if writes need them.
        let expanded = leader.expanded_isr(id, log.high_watermark()).filter(|_| {
            leader.followers.get(&id).is_some_and(|f| f.disk_space() != DiskSpace::Full) && !self.follower_lacks_end(id)
                || leader.isr.len() < leader.effective_min_isr(log.config().min_insync_replicas)
        });
        if let Some(isr) = expanded.filter(|_| self.context.is_isr_eligible(id, broker_epoch) && !self.may_lack_end()) {
            tracing::info!(topic = %self.topic, partition = self.index, from = ?leader.isr, to = ?isr, "expanding the ISR");
            self.context.counters.isr_expands.add(1);
            ottla_env::probe("a leader expands the ISR");
            self.propose(leader, isr);
        }
        drop(role);
        if self.check_not_suspended().is_err() || self.is_yielding() {
            self.review_health();
        }
        if is_set_back {
            // This may be a late request. The follower's current session must then report its state again.
            self.appended.wake_all();
        }
        self.advance_high_watermark();
        if !self.deleted.is_empty()
            && let Ok(low_watermark) = self.low_watermark()
        {
            self.deleted.reached(low_watermark);
        }
    }

    /// Whether [`Self::record_fetch`] would only note the time: the follower is in the ISR and has reported the same
    /// before, and all records are committed.
    pub(crate) fn is_fetch_redundant(&self, read: &Read, log_start_offset: i64) -> bool {
        let Reader::Follower { id, broker_epoch } = read.reader else { return true };
        let role = self.role.read();
        let Role::Leader(leader) = &*role else { return false };
        let Some(follower) = leader.followers.get(&id) else { return false };
        leader.isr.contains(&id)
            && (follower.log_end_offset, follower.broker_epoch) == (read.offset, broker_epoch)
            && follower.log_start_offset >= log_start_offset
            && follower.disk_space() == DiskSpace::Enough
            && self.log.load().high_watermark() == read.offset
    }

    /// Counts a follower as caught up at `fetched_ms`, the time of the last request of its session. Returns `None` if
    /// DeleteRecords is waiting, because only [`Self::record_fetch`] completes it.
    pub(crate) fn add_idle_follower(&self, id: i32, fetched_ms: Arc<AtomicI64>) -> Option<IdleFollower> {
        self.deleted.is_empty().then(|| self.idle_fetches.add_follower(id, fetched_ms))
    }

    /// Proposes to remove followers that lag behind.
    pub(super) fn shrink_isr(self: &Arc<Self>) {
        let log_end_offset = self.log().log_end_offset();
        let mut role = self.role.write();
        let Role::Leader(leader) = &mut *role else { return };
        self.idle_fetches.update(leader);
        self.retain_tombstones(leader);
        let shrunk = leader.shrunk_isr(log_end_offset, time::monotonic_ms(), self.context.lag_time_max_ms);
        if let Some(isr) = shrunk {
            tracing::info!(topic = %self.topic, partition = self.index, from = ?leader.isr, to = ?isr, log_end_offset,
                "shrinking the ISR");
            ottla_env::probe("a leader shrinks the ISR");
            self.context.counters.isr_shrinks.add(1);
            self.propose(leader, isr);
        }
    }

    /// Proposes the ISR without one follower.
    #[cold]
    pub(super) fn remove_from_isr(self: &Arc<Self>, leader: &mut Leadership, id: i32, cause: &str) {
        tracing::info!(topic = %self.topic, partition = self.index, follower = id, "shrinking the ISR: {cause}");
        self.context.counters.isr_shrinks.add(1);
        let isr = leader.isr.iter().copied().filter(|member| *member != id).collect();
        self.propose(leader, isr);
    }

    pub(super) fn propose(self: &Arc<Self>, leader: &mut Leadership, isr: Vec<i32>) {
        assert!(leader.proposed_isr.is_none(), "the high watermark counts on the pending proposal: {leader:?}");
        let committed = self.log().high_watermark().max(leader.start_offset);
        let has_all = |id: &i32| leader.followers.get(id).is_some_and(|follower| follower.log_end_offset >= committed);
        assert!(
            isr.iter().all(|id| leader.isr.contains(id) || has_all(id))
                || self.may_lack_end() && !isr.contains(&self.context.node_id),
            "a replica joins the ISR only with all records below {committed}: {isr:?}, {leader:?}"
        );
        leader.proposed_epochs = leader.followers.iter().map(|(id, f)| (*id, f.broker_epoch)).collect();
        leader.proposed_isr = Some(isr);
        self.context.isr_updates.add(self);
    }

    /// The proposal of this partition, if it is still pending.
    fn proposal(&self) -> Option<PartitionData<'static>> {
        let role = self.role.read();
        let Role::Leader(leader) = &*role else { return None };
        let epoch_of = |id: &i32| leader.proposed_epochs.get(id).copied().unwrap_or(-1);
        let member = |id: &i32| BrokerState { broker_id: *id, broker_epoch: epoch_of(id), ..BrokerState::default() };
        let mut proposal = PartitionData {
            partition_index: self.index,
            leader_epoch: leader.leader_epoch,
            new_isr_with_epochs: leader.proposed_isr.as_ref()?.iter().map(member).collect(),
            partition_epoch: leader.partition_epoch,
            ..PartitionData::default()
        };
        if self.is_resigning(leader) {
            // The only unknown field cannot be out of order.
            let _ =
                proposal.unknown_tagged_fields.push(RESIGN_TAG, if self.may_lack_end() { LOG_TOO_SHORT } else { &[] });
        }
        Some(proposal)
    }

    pub(super) fn is_resigning(&self, leader: &Leadership) -> bool {
        leader.proposed_isr.as_ref().is_some_and(|isr| !isr.contains(&self.context.node_id))
    }

    /// Applies the controller's response to the proposal.
    ///
    /// # Errors
    /// When the proposal must be sent again.
    fn proposal_answered(self: &Arc<Self>, answer: &response::PartitionData<'_>) -> Result<(), ErrorCode> {
        let mut role = self.role.write();
        let Role::Leader(leader) = &mut *role else { return Ok(()) };
        let error = ErrorCode::from_code(answer.error_code).unwrap_or(ErrorCode::UnknownServerError);
        if !matches!(error, ErrorCode::None | ErrorCode::NewLeaderElected) {
            self.context.counters.failed_isr_updates.add(1);
        }
        match error {
            ErrorCode::None if answer.leader_epoch == leader.leader_epoch => {
                self.idle_fetches.update(leader);
                leader.isr_committed(answer.isr.clone(), answer.partition_epoch);
                self.retain_tombstones(leader);
            }
            ErrorCode::OperationNotAttempted | ErrorCode::IneligibleReplica => leader.proposed_isr = None,
            ErrorCode::InvalidRequest if self.is_resigning(leader) => {
                leader.proposed_isr = None;
                self.context.isr_updates.resignation_rejected(&self.topic, self.index);
            }
            // The metadata has a newer registration, or will have: it replaces the proposal.
            ErrorCode::None
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownTopicId
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::InvalidUpdateVersion
            | ErrorCode::InvalidRequest
            | ErrorCode::NewLeaderElected => {}
            _ => return Err(error),
        }
        // A follower may have begun a rebuild meanwhile, and a throttle can delay its next fetch.
        let committed = 0..self.log().high_watermark();
        let is_behind = |id: &&i32| leader.followers.get(id).is_some_and(|f| committed.contains(&f.log_end_offset));
        if let Some(&id) =
            leader.isr.iter().find(is_behind).filter(|_| error == ErrorCode::None && leader.proposed_isr.is_none())
        {
            self.remove_from_isr(leader, id, "a follower lacks committed records");
        }
        drop(role);
        if !matches!(error, ErrorCode::None | ErrorCode::NewLeaderElected) {
            tracing::info!(topic = %self.topic, partition = self.index, ?error, "the controller rejected the proposed ISR");
            ottla_env::probe("an ISR is rejected");
        }
        self.advance_high_watermark();
        self.idle_fetches.activate();
        Ok(())
    }
}

/// Sends the proposals of these partitions in one request.
async fn send(context: &BrokerContext, partitions: &BTreeMap<PartitionId, Arc<Partition>>) -> Result<(), String> {
    let proposals = partitions.values().filter_map(|partition| Some((partition.topic_id, partition.proposal()?)));
    let apply = |id, answer: &response::PartitionData<'_>| partitions.get(&id)?.proposal_answered(answer).err();
    alter_partitions(context, proposals.collect(), apply).await
}

/// Sends proposals with their topic IDs, and calls `apply` with each result. Fails if that returns an error.
pub(super) async fn alter_partitions(
    context: &BrokerContext,
    proposals: Vec<(Uuid, PartitionData<'static>)>,
    apply: impl Fn(PartitionId, &response::PartitionData<'_>) -> Option<ErrorCode>,
) -> Result<(), String> {
    let mut topics: Vec<TopicData<'static>> = Vec::new();
    for (topic_id, proposal) in proposals {
        match topics.last_mut().filter(|topic| topic.topic_id == topic_id) {
            Some(topic) => topic.partitions.push(proposal),
            None => topics.push(TopicData { topic_id, partitions: vec![proposal], ..TopicData::default() }),
        }
    }
    if topics.is_empty() {
        return Ok(());
    }
    let request = AlterPartitionRequest {
        broker_id: context.config.node_id,
        broker_epoch: context.epoch(),
        topics,
        ..AlterPartitionRequest::default()
    };
    let body = context.ask_controller(context.request_origin(), ApiKey::AlterPartition, VERSION, &request).await;
    let body = body.map_err(|error| error.to_string())?;
    let response: AlterPartitionResponse<'_> = forward::decode(&body, VERSION).map_err(|error| error.to_string())?;
    if response.error_code != ErrorCode::None.code() {
        return Err(format!("error {}", response.error_code));
    }
    let answers =
        response.topics.iter().flat_map(|t| t.partitions.iter().map(|p| ((t.topic_id, p.partition_index), p)));
    // Apply every answer before reporting the first error.
    let errors: Vec<ErrorCode> = answers.filter_map(|(id, answer)| apply(id, answer)).collect();
    errors.first().map_or(Ok(()), |error| Err(format!("{error}")))
}
