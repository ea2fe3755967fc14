//! SyncGroup: writes the leader's assignment and sends it to the members.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_protocol::ErrorCode;

use super::{ClassicGroup, State};
use crate::group::api::{GroupResponse, Opaque, SyncRequest, SyncResponse};
use crate::group::context::{Context, OnCommit, Timer};
use crate::runtime::Token;
use crate::shard::write_error;

impl ClassicGroup {
    /// Handles SyncGroup. Without an assignment for this generation the response waits until the leader's one is
    /// committed.
    pub(crate) fn sync(&mut self, request: SyncRequest, token: Token, cx: &mut Context<'_>) {
        if let Err(error) = self.validate_sync(&request) {
            return cx.reply(token, GroupResponse::Sync(SyncResponse::error(error)));
        }
        match self.state {
            State::Empty => cx.reply(token, GroupResponse::Sync(SyncResponse::error(ErrorCode::UnknownMemberId))),
            State::PreparingRebalance => {
                cx.reply(token, GroupResponse::Sync(SyncResponse::error(ErrorCode::RebalanceInProgress)));
            }
            State::CompletingRebalance => {
                self.await_sync(&request.member_id, token, cx);
                if self.is_leader(&request.member_id) && !self.writing_assignment {
                    self.write_assignment(request.assignments, cx);
                }
            }
            State::Stable => {
                self.mark_synced(&request.member_id, cx);
                cx.reply(token, GroupResponse::Sync(self.sync_response(&request.member_id)));
                self.rebalance_if_synced(cx);
            }
        }
    }

    fn validate_sync(&self, request: &SyncRequest) -> Result<(), ErrorCode> {
        self.validate_member(&request.member_id, request.group_instance_id.as_deref())?;
        if request.generation_id != self.generation_id {
            return Err(ErrorCode::IllegalGeneration);
        }
        let differ = |asked: &Option<String>, is: &Option<String>| asked.is_some() && is.is_some() && asked != is;
        if differ(&request.protocol_type, &self.protocol_type) || differ(&request.protocol_name, &self.protocol_name) {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        Ok(())
    }

    /// Parks a member's SyncGroup. An earlier one that still waits gets REBALANCE_IN_PROGRESS: its client has sent a
    /// new one.
    fn await_sync(&mut self, member_id: &str, token: Token, cx: &mut Context<'_>) {
        let Some(member) = self.members.get_mut(member_id) else { return };
        if let Some(before) = member.sync.replace(token) {
            cx.reply(before, GroupResponse::Sync(SyncResponse::error(ErrorCode::RebalanceInProgress)));
        }
        self.mark_synced(member_id, cx);
    }

    fn mark_synced(&mut self, member_id: &str, cx: &mut Context<'_>) {
        self.pending_sync.remove(member_id);
        if self.pending_sync.is_empty() {
            cx.cancel(&Timer::Sync(self.id.clone()));
        }
    }

    /// Writes the group with its assignment. A member without an assignment gets an empty one; unknown members are
    /// ignored.
    fn write_assignment(&mut self, assignments: Vec<(String, Opaque)>, cx: &mut Context<'_>) {
        ottla_env::probe("a classic group stores its assignment");
        let mut assignment: BTreeMap<Arc<str>, Opaque> =
            self.members.keys().map(|id| (id.clone(), Opaque::default())).collect();
        for (member_id, bytes) in assignments {
            if let Some(place) = assignment.get_mut(member_id.as_str()) {
                *place = bytes;
            }
        }
        let snapshot = self.next_record(Some(&assignment));
        let on_commit = OnCommit::Assignment { group: self.id.clone(), generation: self.generation_id, assignment };
        self.writing_assignment = true;
        cx.write(None, &[snapshot], on_commit);
    }

    /// Makes a committed assignment the current one, unless the group is in another generation.
    pub(crate) fn assignment_written(
        &mut self,
        generation: i32,
        mut assignment: BTreeMap<Arc<str>, Opaque>,
        cx: &mut Context<'_>,
    ) {
        if self.state != State::CompletingRebalance || self.generation_id != generation {
            return;
        }
        self.writing_assignment = false;
        for member in self.members.values_mut() {
            member.assignment = assignment.remove(&member.id).unwrap_or_default();
        }
        self.answer_syncs(None, cx);
        self.transition_to(State::Stable, cx.now);
        tracing::debug!(group = %self.id, generation, members = self.members.len(), "stable");
    }

    /// Answers pending SyncGroups with an error after a failed write, and rebalances.
    pub(crate) fn assignment_not_written(&mut self, generation: i32, error: ErrorCode, cx: &mut Context<'_>) {
        if self.state == State::CompletingRebalance && self.generation_id == generation {
            self.clear_assignment(write_error(error), cx);
            self.rebalance_or_complete_join(cx);
        }
    }

    /// Drops the assignment, and answers pending SyncGroups with an error.
    pub(super) fn clear_assignment(&mut self, error: ErrorCode, cx: &mut Context<'_>) {
        self.writing_assignment = false;
        for member in self.members.values_mut() {
            member.assignment = Opaque::default();
        }
        self.answer_syncs(Some(error), cx);
    }

    /// Answers every pending SyncGroup, and restarts the sessions: a session timeout is ignored while a request is
    /// pending.
    fn answer_syncs(&mut self, error: Option<ErrorCode>, cx: &mut Context<'_>) {
        let is_waiting = |m: &&super::Member| m.sync.is_some();
        let waiting: Vec<Arc<str>> = self.members.values().filter(is_waiting).map(|m| m.id.clone()).collect();
        for member_id in waiting {
            let response = error.map_or_else(|| self.sync_response(&member_id), SyncResponse::error);
            if let Some(token) = self.members.get_mut(&member_id).and_then(|m| m.sync.take()) {
                cx.reply_now(token, GroupResponse::Sync(response));
            }
            self.restart_session(&member_id, cx);
        }
    }

    fn sync_response(&self, member_id: &str) -> SyncResponse {
        SyncResponse {
            error: ErrorCode::None,
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol_name.clone(),
            assignment: self.members.get(member_id).map(|m| m.assignment.clone()).unwrap_or_default(),
        }
    }
}
