//! Heartbeat, session timeout, LeaveGroup, and the check of a committing member.

use ottla_protocol::ErrorCode;

use super::{ClassicGroup, State};
use crate::group::api::{HeartbeatRequest, LeaveRequest, LeaveResponse, LeavingMember};
use crate::group::context::Context;

impl ClassicGroup {
    /// Handles Heartbeat. REBALANCE_IN_PROGRESS makes the member rejoin.
    pub(crate) fn heartbeat(&mut self, request: &HeartbeatRequest, cx: &mut Context<'_>) -> ErrorCode {
        if let Err(error) = self.validate_member(&request.member_id, request.group_instance_id.as_deref()) {
            return error;
        }
        if request.generation_id != self.generation_id {
            return ErrorCode::IllegalGeneration;
        }
        match self.state {
            State::Empty => ErrorCode::UnknownMemberId,
            State::PreparingRebalance => {
                self.restart_session(&request.member_id, cx);
                ErrorCode::RebalanceInProgress
            }
            // A member can send heartbeats between JoinGroup and SyncGroup.
            State::CompletingRebalance | State::Stable => {
                self.restart_session(&request.member_id, cx);
                ErrorCode::None
            }
        }
    }

    /// Handles a session timeout of a member, or of a member id that was never used.
    pub(crate) fn session_ended(&mut self, member_id: &str, cx: &mut Context<'_>) {
        ottla_env::probe("a session of a classic member ends");
        if self.pending_members.remove(member_id) {
            self.maybe_complete_join_without(cx);
            return;
        }
        // A member with a pending request is alive. A new one can wait for a limited time only, since its client may be
        // gone.
        let is_gone = self.members.get(member_id).is_some_and(|m| m.is_new || !m.is_waiting());
        if is_gone {
            tracing::debug!(group = %self.id, member = member_id, "session timed out");
            self.remove_member(member_id, cx);
            self.after_departure(&format!("the session of member {member_id} timed out"), cx);
        }
    }

    /// Handles LeaveGroup.
    pub(crate) fn leave(&mut self, request: &LeaveRequest, cx: &mut Context<'_>) -> LeaveResponse {
        let members: Vec<(LeavingMember, ErrorCode)> =
            request.members.iter().map(|m| (m.clone(), self.leave_one(m, cx))).collect();
        let gone = members.iter().filter(|(_, error)| error.is_none());
        let gone: Vec<&str> = gone
            .map(|(m, _)| m.group_instance_id.as_deref().filter(|_| m.member_id.is_empty()).unwrap_or(&m.member_id))
            .collect();
        if !gone.is_empty() {
            self.after_departure(&format!("member {} {}", gone.join(", "), request.departure()), cx);
        }
        LeaveResponse { error: ErrorCode::None, members }
    }

    fn leave_one(&mut self, leaving: &LeavingMember, cx: &mut Context<'_>) -> ErrorCode {
        let instance = leaving.group_instance_id.as_deref();
        if leaving.member_id.is_empty() {
            // An administrator removes a static member by its instance id (KIP-345).
            let Some(member_id) = instance.and_then(|i| self.static_members.get(i)).cloned() else {
                return ErrorCode::UnknownMemberId;
            };
            self.remove_member(&member_id, cx);
            return ErrorCode::None;
        }
        if !self.pending_members.contains(leaving.member_id.as_str())
            && let Err(error) = self.validate_member(&leaving.member_id, instance)
        {
            return error;
        }
        self.remove_member(&leaving.member_id, cx);
        ErrorCode::None
    }

    /// Rebalances after members have left. During the join phase, checks whether the rest has joined.
    fn after_departure(&mut self, reason: &str, cx: &mut Context<'_>) {
        if self.state != State::Empty {
            self.rebalances.start(reason, cx.now);
        }
        match self.state {
            State::Empty => {}
            State::Stable | State::CompletingRebalance => self.rebalance_or_complete_join(cx),
            State::PreparingRebalance => self.maybe_complete_join(cx),
        }
    }

    /// Completes the join phase if it waited for a pending member id only; ends the initial delay, too.
    fn maybe_complete_join_without(&mut self, cx: &mut Context<'_>) {
        if self.state == State::PreparingRebalance && self.has_all_members_joined() {
            self.complete_join(cx);
        }
    }

    /// Checks whether a client may commit offsets to the group. Older transactional producers do not name their member.
    pub(crate) fn validate_commit(
        &self,
        member_id: &str,
        group_instance_id: Option<&str>,
        generation_id: i32,
        is_transactional: bool,
    ) -> Result<(), ErrorCode> {
        if generation_id < 0 && self.state == State::Empty {
            // An administrator, or a consumer with manual assignment.
            return Ok(());
        }
        if generation_id < 0 && member_id.is_empty() && group_instance_id.is_none() {
            return if is_transactional { Ok(()) } else { Err(ErrorCode::UnknownMemberId) };
        }
        self.validate_member(member_id, group_instance_id)?;
        if generation_id != self.generation_id {
            return Err(ErrorCode::IllegalGeneration);
        }
        if self.state == State::CompletingRebalance && !is_transactional {
            // The member knows the new generation but not its assignment, so it owns no partition.
            return Err(ErrorCode::RebalanceInProgress);
        }
        Ok(())
    }

    /// Restarts the session of a member that commits: a commit counts as a heartbeat.
    pub(crate) fn mark_committed(&self, member_id: &str, cx: &mut Context<'_>) {
        if matches!(self.state, State::Stable | State::PreparingRebalance) {
            self.restart_session(member_id, cx);
        }
    }
}
