//! The phases of a rebalance, and their timeouts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_protocol::ErrorCode;
use ottla_protocol::message::Message;
use ottla_protocol::messages::consumer_protocol_subscription::ConsumerProtocolSubscription;
use ottla_protocol::reader::Reader;

use super::{CONSUMER_PROTOCOL_TYPE, ClassicGroup, InitialDelay, State};
use crate::group::context::{Context, OnCommit, Timer};

/// How long a member that joins again waits for the SyncGroup of others. Live members send it as soon as they have
/// joined.
const LATE_SYNC_MS: i64 = 500;

impl ClassicGroup {
    /// Starts a rebalance for a member that has joined again. In a stable group, members that have not sent SyncGroup
    /// get their assignment first: a rebalance would take the generation from them.
    pub(super) fn rebalance_after_syncs(&mut self, cx: &mut Context<'_>) {
        if self.state != State::Stable || !self.lacks_syncs() {
            self.rebalance_or_complete_join(cx);
        } else if !self.awaiting_syncs {
            self.awaiting_syncs = true;
            cx.schedule(Timer::Join(self.id.clone()), LATE_SYNC_MS);
        }
    }

    /// Starts the rebalance that waited for the last SyncGroup.
    pub(super) fn rebalance_if_synced(&mut self, cx: &mut Context<'_>) {
        if self.awaiting_syncs && !self.lacks_syncs() {
            self.prepare_rebalance(cx);
        }
    }

    /// Whether a member has neither sent SyncGroup nor joined again.
    fn lacks_syncs(&self) -> bool {
        self.pending_sync.iter().any(|id| self.members.get(id).is_some_and(|m| m.join.is_none()))
    }

    /// Starts a rebalance, or completes the running one if all members have joined.
    pub(super) fn rebalance_or_complete_join(&mut self, cx: &mut Context<'_>) {
        match self.state {
            State::Empty | State::CompletingRebalance | State::Stable => self.prepare_rebalance(cx),
            State::PreparingRebalance => self.maybe_complete_join(cx),
        }
    }

    /// Starts the join phase. For an empty group only the initial delay ends it, even if all known members have joined.
    pub(crate) fn prepare_rebalance(&mut self, cx: &mut Context<'_>) {
        if self.state == State::CompletingRebalance {
            self.clear_assignment(ErrorCode::RebalanceInProgress, cx);
        }
        cx.cancel(&Timer::Sync(self.id.clone()));
        if std::mem::take(&mut self.awaiting_syncs) {
            cx.cancel(&Timer::Join(self.id.clone()));
        }
        let is_initial = self.state == State::Empty;
        self.transition_to(State::PreparingRebalance, cx.now);
        tracing::debug!(group = %self.id, generation = self.generation_id, initial = is_initial, "preparing to rebalance");
        if is_initial {
            let delay_ms = cx.config.initial_delay_ms();
            let remaining_ms = (self.rebalance_timeout_ms() - delay_ms).max(0);
            self.initial_delay = Some(InitialDelay { delay_ms, remaining_ms });
            self.new_member_added = false;
            cx.schedule(Timer::Join(self.id.clone()), delay_ms);
        } else if self.has_all_members_joined() {
            self.complete_join(cx);
        } else {
            cx.schedule_if_absent(Timer::Join(self.id.clone()), self.rebalance_timeout_ms());
        }
    }

    /// Completes the join phase if all members have joined.
    pub(super) fn maybe_complete_join(&mut self, cx: &mut Context<'_>) {
        let is_join_phase = self.state == State::PreparingRebalance && self.previous_state != State::Empty;
        if is_join_phase && self.has_all_members_joined() {
            self.complete_join(cx);
        }
    }

    /// Handles the join timeout. Extends the initial delay while new members arrive, up to the rebalance timeout. In a
    /// stable group, stops waiting for SyncGroups.
    pub(crate) fn join_deadline(&mut self, cx: &mut Context<'_>) {
        if self.awaiting_syncs {
            return self.prepare_rebalance(cx);
        }
        match self.initial_delay {
            Some(InitialDelay { delay_ms, remaining_ms }) if self.new_member_added && remaining_ms != 0 => {
                self.new_member_added = false;
                let next_ms = cx.config.initial_delay_ms().min(remaining_ms);
                let remaining_ms = (remaining_ms - delay_ms).max(0);
                self.initial_delay = Some(InitialDelay { delay_ms: next_ms, remaining_ms });
                cx.schedule(Timer::Join(self.id.clone()), next_ms);
            }
            _ => self.complete_join(cx),
        }
    }

    /// Ends the join phase: removes dynamic members that have not joined, and starts the next generation.
    pub(super) fn complete_join(&mut self, cx: &mut Context<'_>) {
        if self.state != State::PreparingRebalance {
            return;
        }
        cx.cancel(&Timer::Join(self.id.clone()));
        let is_absent = |m: &&super::Member| m.join.is_none() && m.group_instance_id.is_none();
        let absent: Vec<Arc<str>> = self.members.values().filter(is_absent).map(|m| m.id.clone()).collect();
        for member_id in &absent {
            self.remove_member(member_id, cx);
        }
        if !self.elect_leader_who_joined() && !self.members.is_empty() {
            // Only static members are left, and none has joined: wait for them or for their session timeouts.
            cx.schedule(Timer::Join(self.id.clone()), self.rebalance_timeout_ms().max(1));
            return;
        }
        self.initial_delay = None;
        self.start_generation(cx);
    }

    /// Elects a member that has joined if the leader has not. Returns false if no member has joined.
    fn elect_leader_who_joined(&mut self) -> bool {
        let has_joined = |id: &Arc<str>| self.members.get(id).is_some_and(|m| m.join.is_some());
        if self.leader.as_ref().is_some_and(has_joined) {
            return true;
        }
        match self.members.values().find(|m| m.join.is_some()) {
            Some(member) => {
                self.leader = Some(member.id.clone());
                true
            }
            None => false,
        }
    }

    fn start_generation(&mut self, cx: &mut Context<'_>) {
        // The generation starts again at 1 after `i32::MAX`.
        self.generation_id = self.generation_id.checked_add(1).unwrap_or(1);
        self.pending_sync.clear();
        if self.members.is_empty() {
            self.protocol_name = None;
            self.subscribed_topics = self.compute_subscribed_topics();
            self.transition_to(State::Empty, cx.now);
            cx.write(None, &[self.next_record(None)], OnCommit::Nothing);
            return;
        }
        self.protocol_name = self.select_protocol();
        self.subscribed_topics = self.compute_subscribed_topics();
        self.transition_to(State::CompletingRebalance, cx.now);
        tracing::debug!(group = %self.id, generation = self.generation_id, members = self.members.len(), "joined");
        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        for member_id in ids {
            let response = self.join_response(&member_id);
            self.answer_join(&member_id, response, cx);
            self.restart_session(&member_id, cx);
            if let Some(member) = self.members.get_mut(&member_id) {
                member.is_new = false;
            }
            self.pending_sync.insert(member_id);
        }
        cx.schedule(Timer::Sync(self.id.clone()), self.rebalance_timeout_ms());
    }

    /// Each member votes for its first protocol that all support. The most votes win; a tie goes to the first name.
    pub(super) fn select_protocol(&self) -> Option<String> {
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for member in self.members.values() {
            if let Some(choice) = member.protocols.iter().find(|p| self.is_candidate(&p.name)) {
                *votes.entry(&choice.name).or_default() += 1;
            }
        }
        let most = votes.values().copied().max()?;
        votes.into_iter().find(|(_, count)| *count == most).map(|(name, _)| name.to_owned())
    }

    /// Collects the topics of all subscriptions; `None` if they cannot be decoded. Offsets of these topics do not
    /// expire.
    pub(super) fn compute_subscribed_topics(&self) -> Option<BTreeSet<String>> {
        if self.protocol_type.as_deref() != Some(CONSUMER_PROTOCOL_TYPE) {
            return None;
        }
        if self.members.is_empty() {
            return Some(BTreeSet::new());
        }
        let protocol = self.protocol_name.as_deref()?;
        let mut topics = BTreeSet::new();
        for member in self.members.values() {
            topics.extend(subscription_topics(&member.metadata(protocol))?);
        }
        Some(topics)
    }

    /// Handles the SyncGroup timeout: removes members that have not synced, and rebalances.
    pub(crate) fn sync_deadline(&mut self, cx: &mut Context<'_>) {
        if matches!(self.state, State::CompletingRebalance | State::Stable) && !self.pending_sync.is_empty() {
            for member_id in std::mem::take(&mut self.pending_sync) {
                self.rebalances.start(&format!("member {member_id} did not send SyncGroup in time"), cx.now);
                self.remove_member(&member_id, cx);
            }
            self.prepare_rebalance(cx);
        }
    }
}

/// Decodes the topics of a `ConsumerProtocolSubscription`: a version, then the message. Like Kafka, it reads only the
/// fields of version 0, because kafka-go and other clients omit later fields of the version that they declare.
fn subscription_topics(metadata: &[u8]) -> Option<Vec<String>> {
    let mut reader = Reader::new(metadata);
    reader.i16().ok()?;
    let subscription = ConsumerProtocolSubscription::decode(&mut reader, 0).ok()?;
    Some(subscription.topics.into_iter().map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subscription_needs_only_the_fields_of_version_0() {
        for version in [0, 1, 3, 99] {
            let metadata = [&[0, version], &b"\0\0\0\x01\0\x03now\xff\xff\xff\xff"[..]].concat();
            assert_eq!(subscription_topics(&metadata), Some(vec!["now".to_owned()]));
            assert_eq!(subscription_topics(&metadata[..9]), None);
        }
    }
}
