//! The state machine of a classic group.
//!
//! ```text
//!             join                    all joined, or timeout                leader's assignment committed
//!   Empty ──────────> PreparingRebalance ──────────> CompletingRebalance ──────────> Stable
//!     ^                 │   ^      ^                        │                          │
//!     └─────────────────┘   │      └────────────────────────┘                          │
//!      no members left      └── changed join, leave, session timeout ─────────────────┘
//! ```
//!
//! The fifth state, Dead, stands for a group that does not exist. The coordinator treats eager and cooperative
//! rebalancing (KIP-429) alike: they differ in what members do between two generations.
//!
//! | file | what happens |
//! |---|---|
//! | `member.rs` | a member, its protocols, its pending requests |
//! | `join.rs` | JoinGroup |
//! | `static_member.rs` | a static member rejoins under a new member id |
//! | `rebalance.rs` | rebalance phases and their timeouts |
//! | `sync.rs` | SyncGroup |
//! | `liveness.rs` | Heartbeat, sessions, LeaveGroup |
//! | `describe.rs` | DescribeGroups, ListGroups, and conversion to and from records |
//!
//! Requests change a classic group directly. Its record is a snapshot for the next coordinator, written when a
//! generation is complete (Kafka's `ClassicGroup` and `GroupMetadataManager` do the same).

mod describe;
mod join;
mod liveness;
mod member;
mod rebalance;
mod static_member;
mod sync;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_protocol::ErrorCode;

pub(crate) use join::new_member_id;
pub(crate) use member::Member;

use super::api::{GroupResponse, JoinResponse, Protocol, SyncResponse};
use super::rebalances::Rebalances;
use super::records::StoredGroup;
use crate::group::context::{Context, Timer};
use crate::runtime::{Now, Token, WriteId};

/// Protocol type whose metadata is a `ConsumerProtocolSubscription`.
pub(crate) const CONSUMER_PROTOCOL_TYPE: &str = "consumer";

/// State of a group that exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    /// No members; the group may have offsets.
    Empty,
    /// Members must rejoin; JoinGroup requests wait.
    PreparingRebalance,
    /// All members have joined; SyncGroup requests wait for the leader's assignment.
    CompletingRebalance,
    /// The assignment is committed.
    Stable,
}

impl State {
    /// Kafka's name of the state.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Stable => "Stable",
        }
    }
}

/// Delay of the first rebalance of an empty group, and how much longer it can be extended.
#[derive(Debug, Clone, Copy)]
struct InitialDelay {
    delay_ms: i64,
    remaining_ms: i64,
}

/// A group of the classic protocol.
#[derive(Debug)]
pub(crate) struct ClassicGroup {
    id: Arc<str>,
    state: State,
    previous_state: State,
    /// Wall-clock time of the last state change; `None` if an old record has none.
    state_since_ms: Option<i64>,
    generation_id: i32,
    /// `None` for a simple group.
    protocol_type: Option<String>,
    protocol_name: Option<String>,
    leader: Option<Arc<str>>,
    members: BTreeMap<Arc<str>, Member>,
    /// Member id by instance id.
    static_members: BTreeMap<String, Arc<str>>,
    /// Member ids sent with MEMBER_ID_REQUIRED that have not joined yet (KIP-394).
    pending_members: BTreeSet<Arc<str>>,
    /// Members of this generation that have not sent SyncGroup.
    pending_sync: BTreeSet<Arc<str>>,
    /// A member has joined the stable group again, and others have not sent SyncGroup yet. The rebalance waits for
    /// them.
    awaiting_syncs: bool,
    /// The leader's assignment is being written. A second assignment for the same generation is ignored.
    writing_assignment: bool,
    /// Number of members that support each protocol.
    supported: BTreeMap<String, usize>,
    /// Number of members with a pending JoinGroup.
    awaiting_join: usize,
    /// Topics of all subscriptions; `None` if the subscriptions cannot be decoded.
    pub(super) subscribed_topics: Option<BTreeSet<String>>,
    initial_delay: Option<InitialDelay>,
    /// A member joined since the initial delay was last extended.
    new_member_added: bool,
    /// The write that creates the group, until it is committed. DescribeGroups and ListGroups hide the group until
    /// then.
    created_by: Option<WriteId>,
    /// The last record of the group, if it has static members. A rebalance does not change it.
    last_record: Option<StoredGroup>,
    pub(crate) rebalances: Rebalances,
}

impl ClassicGroup {
    /// Creates a simple group: no members and no group record.
    pub(crate) fn simple(id: Arc<str>, created_by: Option<WriteId>) -> Self {
        Self {
            id,
            state: State::Empty,
            previous_state: State::Empty,
            state_since_ms: None,
            generation_id: 0,
            protocol_type: None,
            protocol_name: None,
            leader: None,
            members: BTreeMap::new(),
            static_members: BTreeMap::new(),
            pending_members: BTreeSet::new(),
            pending_sync: BTreeSet::new(),
            awaiting_syncs: false,
            writing_assignment: false,
            supported: BTreeMap::new(),
            awaiting_join: 0,
            subscribed_topics: None,
            initial_delay: None,
            new_member_added: false,
            created_by,
            last_record: None,
            rebalances: Rebalances::default(),
        }
    }

    pub(crate) fn state(&self) -> State {
        self.state
    }

    pub(crate) fn generation_id(&self) -> i32 {
        self.generation_id
    }

    pub(crate) fn protocol_name(&self) -> Option<&str> {
        self.protocol_name.as_deref()
    }

    /// Members, ascending by id.
    pub(crate) fn members(&self) -> impl ExactSizeIterator<Item = &Member> {
        self.members.values()
    }

    pub(crate) fn created_by(&self) -> Option<WriteId> {
        self.created_by
    }

    /// Sets the write that creates the group; `None` once it is committed.
    pub(crate) fn set_created_by(&mut self, write: Option<WriteId>) {
        self.created_by = write;
    }

    fn transition_to(&mut self, state: State, now: Now) {
        self.previous_state = self.state;
        self.state = state;
        self.state_since_ms = Some(now.wall_ms);
        match state {
            State::Empty | State::Stable => self.rebalances.end(now),
            State::PreparingRebalance if !self.rebalances.is_running() => {
                self.rebalances.start("the coordinator asked all members to join", now);
            }
            State::PreparingRebalance | State::CompletingRebalance => {}
        }
    }

    fn is_leader(&self, member_id: &str) -> bool {
        self.leader.as_deref() == Some(member_id)
    }

    fn has_all_members_joined(&self) -> bool {
        self.members.len() == self.awaiting_join && self.pending_members.is_empty()
    }

    /// Longest rebalance timeout of all members.
    fn rebalance_timeout_ms(&self) -> i64 {
        self.members.values().map(|m| i64::from(m.rebalance_timeout_ms)).max().unwrap_or(0)
    }

    /// Whether a member with these protocols can join. An empty protocol type or list is refused (KIP-559).
    fn supports(&self, protocol_type: &str, protocols: &[Protocol]) -> bool {
        if self.state == State::Empty {
            return !protocol_type.is_empty() && !protocols.is_empty();
        }
        self.protocol_type.as_deref() == Some(protocol_type) && protocols.iter().any(|p| self.is_candidate(&p.name))
    }

    /// Whether all members support a protocol.
    fn is_candidate(&self, protocol: &str) -> bool {
        self.supported.get(protocol).copied().unwrap_or(0) == self.members.len()
    }

    /// Checks that the member exists and holds its instance id.
    fn validate_member(&self, member_id: &str, group_instance_id: Option<&str>) -> Result<(), ErrorCode> {
        if let Some(instance) = group_instance_id {
            match self.static_members.get(instance) {
                None => return Err(ErrorCode::UnknownMemberId),
                Some(holder) if **holder != *member_id => return Err(ErrorCode::FencedInstanceId),
                Some(_) => {}
            }
        }
        if self.members.contains_key(member_id) { Ok(()) } else { Err(ErrorCode::UnknownMemberId) }
    }

    /// Replaces the protocols that a member supports.
    pub(crate) fn set_protocols(&mut self, member_id: &str, protocols: Vec<Protocol>) {
        let Some(mut member) = self.members.remove(member_id) else { return };
        self.discount_protocols(&member);
        member.protocols = protocols;
        self.count_protocols(&member);
        self.members.insert(member.id.clone(), member);
    }

    fn count_protocols(&mut self, member: &Member) {
        for name in member.protocol_names() {
            *self.supported.entry(name.to_owned()).or_default() += 1;
        }
    }

    fn discount_protocols(&mut self, member: &Member) {
        for name in member.protocol_names() {
            if let Some(count) = self.supported.get_mut(name) {
                *count -= 1;
                if *count == 0 {
                    self.supported.remove(name);
                }
            }
        }
    }

    /// Adds a member. The first member becomes the leader and sets the protocol type.
    fn insert_member(&mut self, member: Member) {
        if self.members.is_empty() {
            self.protocol_type = Some(member.protocol_type.clone());
        }
        if let Some(instance) = &member.group_instance_id {
            self.static_members.insert(instance.clone(), member.id.clone());
        }
        if self.leader.is_none() {
            self.leader = Some(member.id.clone());
        }
        self.count_protocols(&member);
        self.awaiting_join += usize::from(member.join.is_some());
        self.pending_members.remove(&member.id);
        self.members.insert(member.id.clone(), member);
    }

    /// Removes a member without answering its pending requests. If it was the leader, elects another one.
    fn take_member(&mut self, member_id: &str) -> Option<Member> {
        let member = self.members.remove(member_id)?;
        self.discount_protocols(&member);
        self.awaiting_join -= usize::from(member.join.is_some());
        if let Some(instance) = &member.group_instance_id {
            self.static_members.remove(instance);
        }
        if self.is_leader(member_id) {
            self.leader = self.members.keys().next().cloned();
        }
        self.pending_sync.remove(member_id);
        Some(member)
    }

    /// Removes a member or a pending member id, and its session timer. Answers its pending requests with
    /// UNKNOWN_MEMBER_ID, so that a live client rejoins.
    fn remove_member(&mut self, member_id: &str, cx: &mut Context<'_>) {
        self.pending_members.remove(member_id);
        cx.cancel(&Timer::Member(self.id.clone(), member_id.into()));
        let Some(member) = self.take_member(member_id) else { return };
        if let Some(token) = member.join {
            cx.reply(token, GroupResponse::Join(JoinResponse::error("", ErrorCode::UnknownMemberId)));
        }
        if let Some(token) = member.sync {
            cx.reply(token, GroupResponse::Sync(SyncResponse::error(ErrorCode::UnknownMemberId)));
        }
    }

    /// Parks a member's JoinGroup. An earlier one that still waits gets REBALANCE_IN_PROGRESS: its client has sent a
    /// new one.
    fn await_join(&mut self, member_id: &str, token: Token, cx: &mut Context<'_>) {
        let Some(member) = self.members.get_mut(member_id) else { return };
        match member.join.replace(token) {
            Some(before) => {
                let answer = JoinResponse::error(member_id, ErrorCode::RebalanceInProgress);
                cx.reply(before, GroupResponse::Join(answer));
            }
            None => self.awaiting_join += 1,
        }
    }

    /// Takes the pending JoinGroup of a member, to answer it.
    fn take_join(&mut self, member_id: &str) -> Option<Token> {
        let token = self.members.get_mut(member_id)?.join.take()?;
        self.awaiting_join -= 1;
        Some(token)
    }

    /// Answers the pending JoinGroup of a member.
    fn answer_join(&mut self, member_id: &str, response: JoinResponse, cx: &mut Context<'_>) {
        if let Some(token) = self.take_join(member_id) {
            cx.reply(token, GroupResponse::Join(response));
        }
    }

    /// Restarts the session timeout of a member.
    fn restart_session(&self, member_id: &str, cx: &mut Context<'_>) {
        if let Some(member) = self.members.get(member_id) {
            cx.schedule(Timer::Member(self.id.clone(), member.id.clone()), i64::from(member.session_timeout_ms));
        }
    }

    /// Answers all pending requests with one error: the group moved to another coordinator, or its creation failed.
    pub(crate) fn dismiss(&mut self, error: ErrorCode, cx: &mut Context<'_>) {
        for member in self.members.values_mut() {
            if let Some(token) = member.join.take() {
                cx.reply_now(token, GroupResponse::Join(JoinResponse::error(&member.id, error)));
            }
            if let Some(token) = member.sync.take() {
                cx.reply_now(token, GroupResponse::Sync(SyncResponse::error(error)));
            }
        }
        self.awaiting_join = 0;
    }
}
