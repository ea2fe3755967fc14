//! Membership in a classic consumer group: join, sync, heartbeats, leave.
//!
//! ```text
//!   Out ──join──> Joining ──JoinGroup──> Syncing ──SyncGroup──> Member ──FENCED_INSTANCE_ID──> Fenced
//!    ^                                                            │ heartbeat: rebalance in progress -> wants_join
//!    └───────────────── member or generation unknown ─────────────┘
//! ```
//!
//! The client-side assignors are in [`crate::consumer::assignor`].

mod heartbeat;
pub(crate) mod protocol;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_env::time::Instant;
use ottla_env::{random, time};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::join_group_request::{JoinGroupRequest, JoinGroupRequestProtocol};
use ottla_protocol::messages::join_group_response::JoinGroupResponse;
use ottla_protocol::messages::leave_group_request::{LeaveGroupRequest, MemberIdentity};
use ottla_protocol::messages::sync_group_request::{SyncGroupRequest, SyncGroupRequestAssignment};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{finish, millis, warn_uncommitted};
use crate::TopicPartition;
use crate::cluster::{AutoCreate, Topics};
use crate::config::ConsumerConfig;
use crate::consumer::assignor::{Assignments, Assignor, GroupMember};
use crate::consumer::flush::{Flush, Offsets};
use crate::coordinator::Coordinator;
use crate::error::Error;
use crate::offsets::{self, Committer};
use protocol::Subscription;

/// The protocol type of consumers.
const PROTOCOL_TYPE: &str = "consumer";
/// Added to the rebalance timeout, for the response to a join to arrive.
const JOIN_GRACE: Duration = Duration::from_secs(5);
/// The first version of LeaveGroup that names several members.
const FIRST_LEAVE_WITH_MEMBERS: i16 = 3;

/// The state of a membership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Out,
    /// Waits for the response to JoinGroup.
    Joining,
    /// Has a generation and waits for its assignment.
    Syncing,
    Member,
    /// Another consumer has taken over the `group.instance.id` (KIP-345). Final.
    Fenced,
}

#[derive(Debug)]
struct State {
    phase: Phase,
    member_id: String,
    generation: i32,
    /// The assignor of that generation.
    protocol_name: Option<String>,
    /// The group rebalances, or the subscription changed.
    wants_join: bool,
    /// The group has removed this member: its partitions belong to others.
    lost: bool,
    polled_at: Instant,
    /// Whether a heartbeat that finds no rebalance counts as a poll.
    stays_while_stable: bool,
    /// When the last request was sent that renewed the session.
    renewed_at: Option<Instant>,
}

/// One consumer's membership in its group.
#[derive(Debug)]
pub(in crate::consumer) struct Membership {
    coordinator: Arc<Coordinator>,
    config: Arc<ConsumerConfig>,
    state: Mutex<State>,
    /// Wakes poll when a heartbeat response changes the state.
    pub(in crate::consumer) news: Notify,
}

/// The outcome of a join.
#[derive(Debug)]
pub(in crate::consumer) struct Joined {
    pub(in crate::consumer) generation: i32,
    pub(in crate::consumer) assigned: BTreeSet<TopicPartition>,
    /// Of the leader: the number of partitions of each topic in this generation.
    pub(in crate::consumer) led: Option<BTreeMap<String, i32>>,
}

impl Membership {
    pub(in crate::consumer) fn new(coordinator: Arc<Coordinator>, config: Arc<ConsumerConfig>) -> Arc<Self> {
        let state = State {
            phase: Phase::Out,
            member_id: String::new(),
            generation: -1,
            protocol_name: None,
            wants_join: true,
            lost: false,
            polled_at: Instant::now(),
            stays_while_stable: false,
            renewed_at: None,
        };
        Arc::new(Self { coordinator, config, state: Mutex::new(state), news: Notify::new() })
    }

    /// Whether members keep their partitions during a rebalance: only if every configured assignor is cooperative.
    pub(in crate::consumer) fn is_cooperative(&self) -> bool {
        self.config.assignors.iter().all(|a| a.is_cooperative())
    }

    /// Records the time of the last poll, for `max.poll.interval.ms`.
    pub(in crate::consumer) fn touch(&self) {
        self.state.lock().polled_at = Instant::now();
    }

    pub(super) fn stay_while_stable(&self) {
        self.state.lock().stays_while_stable = true;
    }

    pub(super) fn lease_expiry(&self) -> Option<Instant> {
        let state = self.state.lock();
        let renewed_at = state.renewed_at.filter(|_| !state.lost && state.phase != Phase::Out)?;
        // A rebalance removes a member that does not join within the poll interval, even if its session is longer.
        let rebalanced_at = renewed_at.min(state.polled_at) + self.config.max_poll_interval;
        Some(rebalanced_at.min(renewed_at + self.config.session_timeout))
    }

    fn renew(&self, sent_at: Instant) {
        let mut state = self.state.lock();
        state.renewed_at = state.renewed_at.max(Some(sent_at));
    }

    /// Whether a join is due.
    pub(in crate::consumer) fn wants_join(&self) -> bool {
        self.state.lock().wants_join
    }

    /// Makes the next poll join.
    pub(in crate::consumer) fn want_join(&self) {
        self.state.lock().wants_join = true;
    }

    /// Does not join before [`Self::want_join`].
    pub(in crate::consumer) fn postpone_join(&self) {
        self.state.lock().wants_join = false;
    }

    /// Returns whether the group has removed this member, and resets that.
    pub(in crate::consumer) fn take_lost(&self) -> bool {
        std::mem::take(&mut self.state.lock().lost)
    }

    /// The error for every poll once another consumer has taken over the `group.instance.id`.
    pub(in crate::consumer) fn fenced(&self) -> Option<Error> {
        (self.state.lock().phase == Phase::Fenced)
            .then(|| self.refusal(ErrorCode::FencedInstanceId, "another consumer uses this group.instance.id"))
    }

    /// Whether it is a member in this generation.
    pub(in crate::consumer) fn is_member_of(&self, generation: i32) -> bool {
        let state = self.state.lock();
        state.phase == Phase::Member && state.generation == generation
    }

    /// The identity for commits.
    ///
    /// # Errors
    /// When it is no member: its partitions may belong to others.
    pub(in crate::consumer) fn committer(&self) -> Result<Committer, Error> {
        if let Some(e) = self.fenced() {
            return Err(e);
        }
        let state = self.state.lock();
        // A join can make it a member again before the consumer has dropped the positions of its lost partitions.
        match if state.lost { Phase::Out } else { state.phase } {
            // The old generation counts until the coordinator has answered the join.
            Phase::Joining | Phase::Member if state.generation >= 0 && !state.member_id.is_empty() => Ok(Committer {
                generation: state.generation,
                member_id: state.member_id.clone(),
                instance_id: self.config.group_instance_id.clone(),
            }),
            Phase::Joining | Phase::Syncing => Err(self.rebalancing()),
            Phase::Out | Phase::Member | Phase::Fenced => {
                Err(self.refusal(ErrorCode::UnknownMemberId, "this consumer is not a member of the group"))
            }
        }
    }

    /// The error of a commit during a rebalance.
    pub(in crate::consumer) fn rebalancing(&self) -> Error {
        self.refusal(ErrorCode::RebalanceInProgress, "poll until the rebalance completes, then commit again")
    }

    fn refusal(&self, code: ErrorCode, why: &str) -> Error {
        Error::broker(format!("group {}", self.coordinator.group()), code.code(), Some(why))
    }

    /// Commits offsets as this member; retries for `default.api.timeout.ms`.
    pub(in crate::consumer) async fn commit(&self, offsets: &Offsets) -> Result<(), Error> {
        offsets::commit_retrying(&self.coordinator, &self.committer()?, offsets).await
    }

    /// Closes the connection that joins use.
    pub(in crate::consumer) fn close_join_connection(&self) {
        self.coordinator.close_join_connection();
    }

    /// Commits before a join, while the old generation counts.
    async fn commit_before_join(&self, to_commit: Offsets, flushes: Vec<Flush>) {
        let to_commit = finish(flushes, to_commit, self.config.max_poll_interval).await;
        if to_commit.is_empty() {
            return;
        }
        let committed = match self.committer() {
            Ok(committer) => offsets::commit(&self.coordinator, &committer, &to_commit).await,
            Err(e) => Err(e),
        };
        if let Err(e) = committed {
            warn_uncommitted(&e);
        }
    }

    /// Joins the group with this subscription. First waits for `flushes` and commits their offsets and `to_commit`.
    /// Retries until it succeeds or fails with an error that is not retriable.
    pub(in crate::consumer) async fn join(
        self: Arc<Self>,
        topics: BTreeSet<String>,
        mut owned: BTreeSet<TopicPartition>,
        to_commit: Offsets,
        flushes: Vec<Flush>,
    ) -> Result<Joined, Error> {
        self.commit_before_join(to_commit, flushes).await;
        let mut backoff = self.coordinator.backoff();
        let generation = self.state.lock().generation;
        loop {
            {
                let mut state = self.state.lock();
                (state.phase, state.wants_join) = (Phase::Joining, false);
                // The group has removed this member, so no later attempt may claim its partitions either.
                if state.generation < 0 {
                    owned.clear();
                }
            }
            let began = Instant::now();
            match self.join_once(&topics, &owned).await {
                Ok(joined) => {
                    // A rebalance renews all sessions. JoinGroup and SyncGroup in a stable group do not.
                    if joined.generation != generation {
                        self.renew(began);
                    }
                    return Ok(joined);
                }
                Err(e) if self.may_try_again(&e) => {
                    tracing::debug!(error = %e, "rejoining the group");
                    if e.code() != Some(ErrorCode::MemberIdRequired) {
                        time::sleep(backoff.next(random::next_u64())).await;
                    }
                }
                Err(e) => {
                    let is_fenced = e.code() == Some(ErrorCode::FencedInstanceId);
                    let mut state = self.state.lock();
                    state.phase = if is_fenced { Phase::Fenced } else { Phase::Out };
                    state.wants_join = !is_fenced;
                    return Err(e);
                }
            }
        }
    }

    /// Resets the member id or generation that the coordinator refused. Returns whether another attempt may succeed.
    fn may_try_again(&self, e: &Error) -> bool {
        let mut state = self.state.lock();
        match e.code() {
            Some(ErrorCode::UnknownMemberId) => {
                state.member_id.clear();
                (state.lost, state.generation) = (true, -1);
                true
            }
            Some(ErrorCode::IllegalGeneration) => {
                (state.lost, state.generation) = (true, -1);
                true
            }
            Some(ErrorCode::MemberIdRequired | ErrorCode::RebalanceInProgress) => true,
            _ => e.is_retriable(),
        }
    }

    async fn join_once(&self, topics: &BTreeSet<String>, owned: &BTreeSet<TopicPartition>) -> Result<Joined, Error> {
        let connection = self.coordinator.join_connection().await?;
        let (member_id, generation) = {
            let state = self.state.lock();
            (state.member_id.clone(), state.generation)
        };
        let subscription = Subscription { topics: topics.clone(), owned: owned.clone(), generation };
        let metadata = subscription.encode(&self.config.client.client_rack).map_err(crate::ConnectionError::from)?;
        let protocol =
            |a: &Assignor| JoinGroupRequestProtocol { name: a.name(), metadata: &metadata, ..Default::default() };
        let request = JoinGroupRequest {
            group_id: self.coordinator.group(),
            session_timeout_ms: millis(self.config.session_timeout),
            rebalance_timeout_ms: millis(self.config.max_poll_interval),
            member_id: &member_id,
            group_instance_id: self.config.group_instance_id.as_deref(),
            protocol_type: PROTOCOL_TYPE,
            protocols: self.config.assignors.iter().map(protocol).collect(),
            ..Default::default()
        };
        let version = connection.version::<JoinGroupRequest<'_>>()?;
        let timeout = (self.config.max_poll_interval + JOIN_GRACE).max(self.coordinator.request_timeout());
        let response = connection.send_at(version, &request, timeout).await;
        let response = response.map_err(|e| self.coordinator.lost(e))?;
        let joined = response.decode()?;
        if !joined.member_id.is_empty() {
            self.state.lock().member_id = joined.member_id.to_owned();
        }
        self.coordinator.check(joined.error_code)?;
        {
            // Heartbeats begin now: the leader may take long to assign partitions.
            let mut state = self.state.lock();
            (state.phase, state.generation) = (Phase::Syncing, joined.generation_id);
            state.protocol_name = joined.protocol_name.map(str::to_owned);
        }
        let leads = joined.leader == joined.member_id;
        let (shares, led) = if leads { self.assign(&joined).await? } else { (Assignments::new(), None) };
        let assigned = self.sync(&joined, shares).await?;
        self.state.lock().phase = Phase::Member;
        Ok(Joined { generation: joined.generation_id, assigned, led })
    }

    /// As the leader: assigns the partitions of all topics that members subscribe to. A static leader that comes back
    /// keeps the old assignment, and still watches the topics (KIP-814).
    async fn assign(
        &self,
        joined: &JoinGroupResponse<'_>,
    ) -> Result<(Assignments, Option<BTreeMap<String, i32>>), Error> {
        let mut members = Vec::new();
        for member in &joined.members {
            let subscription = Subscription::decode(member.metadata).map_err(|e| {
                Error::IllegalState(format!("invalid subscription of member {}: {e}", member.member_id))
            })?;
            members.push(GroupMember {
                id: member.member_id.to_owned(),
                instance_id: member.group_instance_id.map(str::to_owned),
                topics: subscription.topics,
                owned: subscription.owned,
                generation: subscription.generation,
            });
        }
        let partitions = self.partitions_of(members.iter().flat_map(|m| &m.topics)).await?;
        if joined.skip_assignment {
            return Ok((Assignments::new(), Some(partitions)));
        }
        let name = joined.protocol_name.unwrap_or_default();
        let assignor = Assignor::from_name(name).ok_or_else(|| {
            Error::IllegalState(format!("the group chose an assignor that is not configured: {name}"))
        })?;
        Ok((assignor.assign(&members, &partitions), Some(partitions)))
    }

    async fn partitions_of<'t>(
        &self,
        topics: impl Iterator<Item = &'t String>,
    ) -> Result<BTreeMap<String, i32>, Error> {
        let cluster = self.coordinator.cluster();
        let topics: BTreeSet<&String> = topics.collect();
        topics.iter().for_each(|t| cluster.use_topic(t));
        let view = match topics.iter().all(|t| cluster.view().topic(t).is_some()) {
            true => cluster.view(),
            false => {
                let auto_create = AutoCreate::only(self.config.allow_auto_create_topics, topics.iter());
                cluster.refresh_creating(Topics::Used, auto_create, cluster.config().default_api_timeout).await?
            }
        };
        Ok(topics.into_iter().filter_map(|t| Some((t.clone(), view.topic(t)?.partitions.len() as i32))).collect())
    }

    async fn sync(
        &self,
        joined: &JoinGroupResponse<'_>,
        shares: Assignments,
    ) -> Result<BTreeSet<TopicPartition>, Error> {
        let connection = self.coordinator.join_connection().await?;
        let version = connection.version::<SyncGroupRequest<'_>>()?;
        let mut encoded = Vec::new();
        for (id, share) in &shares {
            encoded.push((id, protocol::encode_assignment(share).map_err(crate::ConnectionError::from)?));
        }
        let request = SyncGroupRequest {
            assignments: encoded
                .iter()
                .map(|(member_id, assignment)| SyncGroupRequestAssignment {
                    member_id,
                    assignment,
                    ..Default::default()
                })
                .collect(),
            ..self.sync_request(joined.generation_id, joined.member_id, joined.protocol_name)
        };
        let timeout = (self.config.max_poll_interval + JOIN_GRACE).max(self.coordinator.request_timeout());
        let response = connection.send_at(version, &request, timeout).await;
        let response = response.map_err(|e| self.coordinator.lost(e))?;
        let synced = response.decode()?;
        self.coordinator.check(synced.error_code)?;
        self.coordinator.note_accepted(&connection);
        protocol::decode_assignment(synced.assignment)
            .map_err(|e| Error::IllegalState(format!("invalid assignment from the group's leader: {e}")))
    }

    /// A SyncGroup request without assignments.
    fn sync_request<'a>(
        &'a self,
        generation_id: i32,
        member_id: &'a str,
        protocol_name: Option<&'a str>,
    ) -> SyncGroupRequest<'a> {
        SyncGroupRequest {
            group_id: self.coordinator.group(),
            generation_id,
            member_id,
            group_instance_id: self.config.group_instance_id.as_deref(),
            protocol_type: Some(PROTOCOL_TYPE),
            protocol_name,
            ..Default::default()
        }
    }

    /// Leaves the group. A static member only stops: it keeps its partitions until the session times out (KIP-345).
    pub(in crate::consumer) async fn leave(&self, reason: &str) -> Result<(), Error> {
        let member_id = {
            let mut state = self.state.lock();
            (state.phase, state.generation) = (Phase::Out, -1);
            std::mem::take(&mut state.member_id)
        };
        if self.config.group_instance_id.is_some() || member_id.is_empty() {
            return Ok(());
        }
        self.coordinator.leaving(|| self.send_leave(&member_id, reason)).await
    }

    async fn send_leave(&self, member_id: &str, reason: &str) -> Result<(), Error> {
        let connection = self.coordinator.connection().await?;
        let version = connection.version::<LeaveGroupRequest<'_>>()?;
        let group_id = self.coordinator.group();
        let request = if version >= FIRST_LEAVE_WITH_MEMBERS {
            let member = MemberIdentity { member_id, reason: Some(reason), ..Default::default() };
            LeaveGroupRequest { group_id, members: vec![member], ..Default::default() }
        } else {
            LeaveGroupRequest { group_id, member_id, ..Default::default() }
        };
        let response = connection.send_at(version, &request, self.coordinator.request_timeout()).await;
        let response = response.map_err(|e| self.coordinator.lost(e))?;
        self.coordinator.check(response.decode()?.error_code)
    }
}
