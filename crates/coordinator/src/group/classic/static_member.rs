//! A static member rejoins without its member id (KIP-345): it gets a new id and keeps its assignment. A stable group
//! does not rebalance.

use std::sync::Arc;

use ottla_protocol::ErrorCode;

use super::{ClassicGroup, State};
use crate::group::api::{GroupResponse, JoinRequest, JoinResponse, SyncResponse};
use crate::group::context::{Context, OnCommit, ReplacedMember, Timer};
use crate::group::records::{Record, StoredGroup};
use crate::runtime::Token;
use crate::shard::write_error;

impl ClassicGroup {
    /// Replaces the member id of a static member. Pending requests of the old id are fenced: two processes use the same
    /// instance id, and the later one wins.
    pub(super) fn replace_static_member(
        &mut self,
        old_id: &str,
        new_id: Arc<str>,
        mut request: JoinRequest,
        token: Token,
        cx: &mut Context<'_>,
    ) {
        ottla_env::probe("a static member is replaced");
        let leader_before = self.leader.clone();
        self.fence(old_id, cx);
        let Some(before) = self.rename_member(old_id, new_id.clone(), cx) else { return };
        self.restart_session(&new_id, cx);
        let skip_assignment_supported = request.skip_assignment_supported;
        request.member_id = new_id.to_string();
        self.update_member(request, token, cx);
        let keeps_generation = self.state == State::Stable && self.select_protocol() == self.protocol_name;
        if !keeps_generation {
            self.store_member_id(&new_id, cx);
        }
        match self.state {
            State::Stable if keeps_generation => {
                let replaced = ReplacedMember {
                    group: self.id.clone(),
                    before,
                    new_id,
                    token,
                    leader_before,
                    skip_assignment_supported,
                };
                let snapshot = self.next_record(None);
                cx.write(None, &[snapshot], OnCommit::StaticMember(Box::new(replaced)));
            }
            // The next generation would select another protocol.
            State::Stable => self.rebalance_or_complete_join(cx),
            // The leader may be assigning partitions to the old id.
            State::CompletingRebalance => self.prepare_rebalance(cx),
            State::PreparingRebalance | State::Empty => self.maybe_complete_join(cx),
        }
    }

    /// Writes the last record again if it has an earlier id of a static member. A JoinGroup response waits for this
    /// write. Otherwise the next coordinator would fence the member if the rebalance did not complete.
    pub(super) fn store_member_id(&mut self, member_id: &str, cx: &mut Context<'_>) {
        if let Some(stored) = self.rename_in_last_record(member_id).cloned() {
            let on_commit = OnCommit::MemberId { group: self.id.clone(), member_id: member_id.into() };
            cx.write(None, &[Record::Group(self.id.clone(), Some(stored))], on_commit);
        }
    }

    /// Answers the pending JoinGroup of a static member with an error and without its id, so that it joins again.
    pub(crate) fn member_id_not_written(&mut self, member_id: &str, error: ErrorCode, cx: &mut Context<'_>) {
        if let Some(token) = self.take_join(member_id) {
            cx.reply_now(token, GroupResponse::Join(JoinResponse::error("", write_error(error))));
            self.restart_session(member_id, cx);
        }
    }

    fn rename_in_last_record(&mut self, member_id: &str) -> Option<&StoredGroup> {
        let instance = self.members.get(member_id)?.group_instance_id.as_ref()?;
        let stored = self.last_record.as_mut()?;
        let member = stored.members.iter_mut().find(|m| m.group_instance_id.as_ref() == Some(instance))?;
        if stored.leader.as_ref() == Some(&member.member_id) {
            stored.leader = Some(member_id.to_owned());
        }
        member_id.clone_into(&mut member.member_id);
        Some(stored)
    }

    /// Answers the JoinGroup of a replaced member once its record is committed. From version 9 on the leader is told to
    /// keep the assignment; an older one gets the former leader id, so that it does not assign.
    pub(crate) fn static_member_written(&mut self, replaced: &ReplacedMember, cx: &mut Context<'_>) {
        if !self.waits_for(&replaced.new_id, replaced.token) {
            return;
        }
        let mut response = self.join_response(&replaced.new_id);
        if replaced.skip_assignment_supported {
            response.skip_assignment = self.is_leader(&replaced.new_id);
        } else {
            response.members.clear();
            response.leader = replaced.leader_before.as_deref().unwrap_or_default().to_owned();
        }
        self.answer_return(replaced, response, cx);
    }

    /// Answers a replaced member with an error if its record is not committed in time. The member keeps its new id: the
    /// record is in the log and may be committed later.
    pub(crate) fn static_member_late(&mut self, replaced: &ReplacedMember, error: ErrorCode, cx: &mut Context<'_>) {
        if self.waits_for(&replaced.new_id, replaced.token) {
            self.answer_return(replaced, JoinResponse::error("", write_error(error)), cx);
        }
    }

    /// Restores the old member id after a failed write, and answers the member with an error.
    pub(crate) fn static_member_not_written(
        &mut self,
        replaced: ReplacedMember,
        error: ErrorCode,
        cx: &mut Context<'_>,
    ) {
        if !self.waits_for(&replaced.new_id, replaced.token) {
            return;
        }
        self.answer_return(&replaced, JoinResponse::error("", write_error(error)), cx);
        let was_leader = self.is_leader(&replaced.new_id);
        cx.cancel(&Timer::Member(self.id.clone(), replaced.new_id.clone()));
        self.take_member(&replaced.new_id);
        let old_id = replaced.before.id.clone();
        self.insert_member(replaced.before);
        self.rename_in_last_record(&old_id);
        if was_leader {
            self.leader = Some(old_id.clone());
        }
        self.restart_session(&old_id, cx);
    }

    /// Answers a replaced member at once: the result of its record is known, so later writes do not matter.
    fn answer_return(&mut self, replaced: &ReplacedMember, response: JoinResponse, cx: &mut Context<'_>) {
        self.take_join(&replaced.new_id);
        cx.reply_now(replaced.token, GroupResponse::Join(response));
    }

    fn waits_for(&self, member_id: &str, token: Token) -> bool {
        self.members.get(member_id).is_some_and(|m| m.join == Some(token))
    }

    fn fence(&mut self, member_id: &str, cx: &mut Context<'_>) {
        self.answer_join(member_id, JoinResponse::error(member_id, ErrorCode::FencedInstanceId), cx);
        if let Some(token) = self.members.get_mut(member_id).and_then(|m| m.sync.take()) {
            cx.reply(token, GroupResponse::Sync(SyncResponse::error(ErrorCode::FencedInstanceId)));
        }
    }

    /// Changes the id of a member. Returns the member as it was.
    fn rename_member(&mut self, old_id: &str, new_id: Arc<str>, cx: &mut Context<'_>) -> Option<super::Member> {
        let was_leader = self.is_leader(old_id);
        let owed_sync = self.pending_sync.contains(old_id);
        cx.cancel(&Timer::Member(self.id.clone(), old_id.into()));
        let before = self.take_member(old_id)?;
        let mut member = before.clone();
        member.id = new_id.clone();
        self.insert_member(member);
        if was_leader {
            self.leader = Some(new_id.clone());
        }
        if owed_sync {
            self.pending_sync.insert(new_id);
        }
        Some(before)
    }
}
