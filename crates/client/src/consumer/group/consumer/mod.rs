//! Membership in a consumer group whose coordinator assigns the partitions (KIP-848).
//!
//! ```text
//!   Out ──poll──> Joining ──heartbeat, epoch 0──> Member ──FENCED_INSTANCE_ID──> Fenced
//!    ^                                              │ FENCED_MEMBER_EPOCH, UNKNOWN_MEMBER_ID: its partitions are lost
//!    └──────────────────────────────────────────────┘
//! ```
//!
//! A heartbeat response brings a new assignment. Poll moves to it (see [`crate::consumer::reconcile`]) and acknowledges
//! it, and the next heartbeat reports the partitions that the member owns.

mod heartbeat;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_env::random;
use ottla_env::time::Instant;
use ottla_protocol::{ErrorCode, Uuid};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{finish, warn_uncommitted};
use crate::cluster::Attempts;
use crate::config::ConsumerConfig;
use crate::consumer::flush::{Flush, Offsets};
use crate::coordinator::Coordinator;
use crate::error::Error;
use crate::offsets::{self, Committer};

/// Partitions by topic id.
pub(in crate::consumer) type Partitions = BTreeMap<Uuid, Vec<i32>>;

/// The topics that a member wants.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::consumer) struct Subscription {
    pub(in crate::consumer) topics: BTreeSet<String>,
    /// A regular expression that the coordinator evaluates; an empty one removes an earlier one.
    pub(in crate::consumer) regex: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Out,
    /// The coordinator has not accepted the member yet.
    Joining,
    Member,
    /// Another consumer has taken over the `group.instance.id`. Final.
    Fenced,
}

#[derive(Debug)]
struct State {
    phase: Phase,
    epoch: i32,
    /// `None` before the first subscription: there is nothing to join with.
    subscription: Option<Subscription>,
    /// The partitions that poll has acknowledged.
    owned: Arc<Partitions>,
    /// Number of acknowledgements. Each is reported, also one of the same partitions.
    acknowledgements: u64,
    /// An assignment that poll has not seen.
    assigned: Option<Partitions>,
    /// The latest assignment.
    target: Partitions,
    /// The group has removed this member: its partitions belong to others.
    lost: bool,
    /// The error of the next poll.
    failure: Option<Error>,
    polled_at: Instant,
    /// Whether a heartbeat that finds no rebalance counts as a poll.
    stays_while_stable: bool,
    /// Until when the last accepted heartbeat keeps the session alive.
    alive_until: Option<Instant>,
}

/// One consumer's membership in its group.
#[derive(Debug)]
pub(in crate::consumer) struct Membership {
    coordinator: Arc<Coordinator>,
    config: Arc<ConsumerConfig>,
    /// Chosen by the member, for the life of the membership.
    member_id: String,
    state: Mutex<State>,
    /// Wakes poll when a heartbeat response changes the state.
    pub(in crate::consumer) news: Notify,
    /// Makes the next heartbeat due.
    due: Notify,
}

impl Membership {
    pub(in crate::consumer) fn new(coordinator: Arc<Coordinator>, config: Arc<ConsumerConfig>) -> Arc<Self> {
        let state = State {
            phase: Phase::Out,
            epoch: 0,
            subscription: None,
            owned: Arc::default(),
            acknowledgements: 0,
            assigned: None,
            target: Partitions::new(),
            lost: false,
            failure: None,
            polled_at: Instant::now(),
            stays_while_stable: false,
            alive_until: None,
        };
        Arc::new(Self {
            coordinator,
            config,
            member_id: Uuid::from_random_bytes(random::bytes16()).to_string(),
            state: Mutex::new(state),
            news: Notify::new(),
            due: Notify::new(),
        })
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
        let alive_until = state.alive_until.filter(|_| !state.lost && state.phase == Phase::Member)?;
        Some(alive_until.min(state.polled_at + self.config.max_poll_interval))
    }

    /// Changes the subscription, and tells the coordinator.
    pub(in crate::consumer) fn subscribe(&self, topics: BTreeSet<String>, regex: Option<String>) {
        let mut state = self.state.lock();
        let had_regex = state.subscription.as_ref().is_some_and(|before| before.regex.is_some());
        let regex = regex.or_else(|| had_regex.then(String::new));
        state.subscription = Some(Subscription { topics, regex });
        self.due.notify_one();
    }

    /// Joins the group unless it is a member.
    pub(in crate::consumer) fn join(&self) {
        let mut state = self.state.lock();
        if state.phase == Phase::Out && state.subscription.is_some() {
            (state.phase, state.epoch, state.owned, state.assigned) = (Phase::Joining, 0, Arc::default(), None);
            self.due.notify_one();
        }
    }

    /// Returns a new assignment.
    pub(in crate::consumer) fn take_assignment(&self) -> Option<Partitions> {
        self.state.lock().assigned.take()
    }

    /// Reports these partitions with the next heartbeat, which is due at once.
    pub(in crate::consumer) fn acknowledge(&self, owned: Partitions) {
        let mut state = self.state.lock();
        if state.phase == Phase::Member {
            state.owned = Arc::new(owned);
            state.acknowledgements += 1;
            self.due.notify_one();
        }
    }

    /// Returns whether the group has removed this member, and resets that.
    pub(in crate::consumer) fn take_lost(&self) -> bool {
        std::mem::take(&mut self.state.lock().lost)
    }

    /// The error for the next poll. Every poll fails once another consumer has taken over the `group.instance.id`.
    pub(in crate::consumer) fn take_failure(&self) -> Option<Error> {
        let mut state = self.state.lock();
        match state.phase {
            Phase::Fenced => state.failure.clone(),
            Phase::Out | Phase::Joining | Phase::Member => state.failure.take(),
        }
    }

    /// The identity for commits.
    ///
    /// # Errors
    /// When it is no member: its partitions may belong to others.
    pub(in crate::consumer) fn committer(&self) -> Result<Committer, Error> {
        let state = self.state.lock();
        // It can be a member again before the consumer has dropped the positions of its lost partitions.
        let phase = if state.lost && state.phase == Phase::Member { Phase::Out } else { state.phase };
        let (code, why) = match phase {
            Phase::Member => {
                return Ok(Committer {
                    generation: state.epoch,
                    member_id: self.member_id.clone(),
                    instance_id: self.config.group_instance_id.clone(),
                });
            }
            Phase::Joining => (ErrorCode::RebalanceInProgress, "poll until the group has assigned partitions"),
            Phase::Out => (ErrorCode::UnknownMemberId, "this consumer is not a member of the group"),
            Phase::Fenced => (ErrorCode::FencedInstanceId, "another consumer uses this group.instance.id"),
        };
        Err(Error::broker(format!("group {}", self.coordinator.group()), code.code(), Some(why)))
    }

    /// Commits offsets as this member; retries for `default.api.timeout.ms`. A heartbeat can raise the member epoch
    /// meanwhile.
    pub(in crate::consumer) async fn commit(&self, offsets: &Offsets) -> Result<(), Error> {
        let mut attempts = Attempts::new(self.coordinator.cluster(), "committing offsets");
        loop {
            match attempts.run(offsets::commit(&self.coordinator, &self.committer()?, offsets)).await {
                Ok(()) => return Ok(()),
                Err(e) if e.code() == Some(ErrorCode::StaleMemberEpoch) => attempts.wait_anyway(e).await?,
                Err(e) => attempts.wait_after(e).await?,
            }
        }
    }

    /// Commits the positions of revoked partitions, while the coordinator gives them to no other member.
    pub(in crate::consumer) async fn commit_revoked(&self, to_commit: Offsets, flushes: Vec<Flush>) {
        let to_commit = finish(flushes, to_commit, self.config.max_poll_interval).await;
        if !to_commit.is_empty()
            && let Err(e) = self.commit(&to_commit).await
        {
            warn_uncommitted(&e);
        }
    }
}
