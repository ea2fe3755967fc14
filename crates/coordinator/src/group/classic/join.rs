//! JoinGroup.

use ottla_protocol::hex;
use ottla_protocol::{ErrorCode, Uuid};

use super::{ClassicGroup, Member, State};
use crate::group::api::{GroupResponse, JoinRequest, JoinResponse};
use crate::group::config::NEW_MEMBER_JOIN_TIMEOUT_MS;
use crate::group::context::{Context, Timer};
use crate::runtime::Token;

impl ClassicGroup {
    /// Handles JoinGroup. The response waits for the end of the join phase, unless it is an error or repeats a
    /// generation.
    pub(crate) fn join(&mut self, request: JoinRequest, token: Token, cx: &mut Context<'_>) {
        if !self.accepts(&request.member_id, cx.config.max_size) {
            self.remove_member(&request.member_id, cx);
            refuse(token, "", ErrorCode::GroupMaxSizeReached, cx);
            // The join phase may have waited for this member only.
            self.maybe_complete_join(cx);
        } else if !self.supports(&request.protocol_type, &request.protocols) {
            refuse(token, &request.member_id, ErrorCode::InconsistentGroupProtocol, cx);
        } else if request.member_id.is_empty() {
            self.join_new(request, token, cx);
        } else {
            self.join_again(request, token, cx);
        }
    }

    /// Whether the size limit allows the member. During a rebalance only members with a pending JoinGroup count: the
    /// limit may have been lowered, and the last members to rejoin are then left out.
    fn accepts(&self, member_id: &str, max_size: usize) -> bool {
        match self.state {
            State::Empty => true,
            State::PreparingRebalance => {
                self.members.get(member_id).is_some_and(|m| m.join.is_some()) || self.awaiting_join < max_size
            }
            State::CompletingRebalance | State::Stable => {
                self.members.contains_key(member_id) || self.members.len() < max_size
            }
        }
    }

    /// Handles a JoinGroup without member id. The member joins now, or from version 4 on with its next request
    /// (KIP-394).
    fn join_new(&mut self, request: JoinRequest, token: Token, cx: &mut Context<'_>) {
        let instance = request.group_instance_id.as_deref();
        let member_id = new_member_id(&request);
        if let Some(holder) = instance.and_then(|instance| self.static_members.get(instance)).cloned() {
            self.replace_static_member(&holder, member_id.into(), request, token, cx);
        } else if instance.is_none() && request.known_member_id_required {
            let session = Timer::Member(self.id.clone(), member_id.as_str().into());
            cx.schedule(session, i64::from(request.session_timeout_ms));
            self.pending_members.insert(member_id.as_str().into());
            refuse(token, &member_id, ErrorCode::MemberIdRequired, cx);
        } else {
            self.add_member(&member_id, request, token, cx);
        }
    }

    fn add_member(&mut self, member_id: &str, request: JoinRequest, token: Token, cx: &mut Context<'_>) {
        if self.state == State::PreparingRebalance && self.previous_state == State::Empty {
            self.new_member_added = true;
        }
        self.insert_member(Member::new(member_id.into(), request, token));
        self.store_member_id(member_id, cx);
        self.rebalances.start(&format!("member {member_id} joined"), cx.now);
        cx.schedule(Timer::Member(self.id.clone(), member_id.into()), NEW_MEMBER_JOIN_TIMEOUT_MS);
        self.rebalance_or_complete_join(cx);
    }

    /// Handles a JoinGroup with a member id: the first of a pending member, or a rejoin.
    fn join_again(&mut self, request: JoinRequest, token: Token, cx: &mut Context<'_>) {
        if self.pending_members.contains(request.member_id.as_str()) {
            if request.group_instance_id.is_some() {
                // Only dynamic members get an id in advance, so a static member cannot hold this one.
                return refuse(token, &request.member_id, ErrorCode::UnknownMemberId, cx);
            }
            let member_id = request.member_id.clone();
            return self.add_member(&member_id, request, token, cx);
        }
        if let Err(error) = self.validate_member(&request.member_id, request.group_instance_id.as_deref()) {
            return refuse(token, &request.member_id, error, cx);
        }
        let repeats = |m: &Member| m.join.is_none() && m.protocols == request.protocols;
        let same = self.members.get(request.member_id.as_str()).is_some_and(repeats);
        match self.state {
            // The response may have been lost, so repeat it.
            State::CompletingRebalance if same => self.repeat_generation(&request.member_id, token, cx),
            // A rejoin of the leader always starts a rebalance: the data that it assigns by may have changed.
            State::Stable if same && !self.is_leader(&request.member_id) && !self.awaiting_syncs => {
                self.repeat_generation(&request.member_id, token, cx);
            }
            State::PreparingRebalance | State::CompletingRebalance | State::Stable => {
                if self.state != State::PreparingRebalance {
                    let what = if same { "rejoined as the leader" } else { "changed its subscription" };
                    self.rebalances.start(&format!("member {} {what}", request.member_id), cx.now);
                }
                self.update_member(request, token, cx);
                self.rebalance_after_syncs(cx);
            }
            State::Empty => refuse(token, &request.member_id, ErrorCode::UnknownMemberId, cx),
        }
    }

    /// Repeats the JoinGroup response of the current generation.
    fn repeat_generation(&self, member_id: &str, token: Token, cx: &mut Context<'_>) {
        cx.reply(token, GroupResponse::Join(self.join_response(member_id)));
    }

    /// Replaces the protocols and timeouts of a member, and parks its JoinGroup.
    pub(super) fn update_member(&mut self, request: JoinRequest, token: Token, cx: &mut Context<'_>) {
        let member_id = request.member_id;
        self.set_protocols(&member_id, request.protocols);
        if let Some(member) = self.members.get_mut(member_id.as_str()) {
            member.session_timeout_ms = request.session_timeout_ms;
            member.rebalance_timeout_ms = request.rebalance_timeout_ms;
            self.await_join(&member_id, token, cx);
        }
    }

    /// The JoinGroup response of the current generation. The leader also gets the list of members.
    pub(super) fn join_response(&self, member_id: &str) -> JoinResponse {
        let members = if self.is_leader(member_id) { self.joined_members() } else { Vec::new() };
        JoinResponse {
            error: ErrorCode::None,
            generation_id: self.generation_id,
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol_name.clone(),
            leader: self.leader.as_deref().unwrap_or_default().to_owned(),
            skip_assignment: false,
            member_id: member_id.to_owned(),
            members,
        }
    }
}

fn refuse(token: Token, member_id: &str, error: ErrorCode, cx: &mut Context<'_>) {
    cx.reply(token, GroupResponse::Join(JoinResponse::error(member_id, error)));
}

/// Generates a member id.
pub(crate) fn new_member_id(request: &JoinRequest) -> String {
    let name = request.group_instance_id.as_deref().unwrap_or(&request.client_id);
    format!("{name}-{}", hyphenated(request.random))
}

/// Formats a version 4 UUID as Java's `UUID.toString` does.
fn hyphenated(random: Uuid) -> String {
    let hex = hex::encode(&Uuid::from_random_bytes(random.0).0);
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_id_ends_in_a_version_4_uuid() {
        assert_eq!(hyphenated(Uuid([0xff; 16])), "ffffffff-ffff-4fff-bfff-ffffffffffff");
    }
}
