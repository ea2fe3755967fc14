//! [`GroupShard`]: the groups and offsets of one partition of `__consumer_offsets`.
//!
//! OffsetFetch returns committed offsets. The same functions change the state for loaded and for new records; only a
//! classic group is itself the state, and its records are snapshots of it (see [`classic`](crate::group)).

mod consumer;
mod delete;
mod read;
mod replay;
mod share;
mod streams;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ottla_protocol::{ErrorCode, Uuid};

use crate::group::Group;
use crate::group::api::{GroupAction, GroupRequest, GroupResponse, JoinRequest, JoinResponse, SyncResponse};
use crate::group::classic::ClassicGroup;
use crate::group::config::{GroupConfig, MAX_STRING_BYTES};
use crate::group::context::{Context, GroupWrite, OnCommit, Timer};
use crate::group::offsets::{DeletedTopics, Offsets};
use crate::group::records::{Record, StoredGroup};
use crate::record::RecordError;
use crate::runtime::{Coordinator, Effects, Now, Token, WriteId};
use crate::shard::{CoordinatorShard, write_error};

/// The groups and offsets of one partition of `__consumer_offsets`.
#[derive(Debug, Default)]
pub struct GroupShard {
    pub(super) groups: BTreeMap<Arc<str>, Group>,
    pub(super) offsets: Offsets,
    /// Timestamp of the record that is replayed; `None` if it has none.
    replayed_at_ms: Option<i64>,
    /// The next group of an offset expiry that is in progress.
    pub(super) expire_from: Option<Arc<str>>,
    /// Deleted topics whose offsets are not all deleted yet.
    pub(super) deleted_topics: VecDeque<DeletedTopics>,
}

impl CoordinatorShard for GroupShard {
    type Config = GroupConfig;
    type Request = GroupRequest;
    type Response = GroupResponse;
    type Action = GroupAction;
    type Timer = Timer;
    type Write = GroupWrite;

    const TOPIC: &'static str = "__consumer_offsets";

    fn commit_timeout_ms(config: &GroupConfig) -> i64 {
        config.offsets_commit_timeout_ms
    }

    fn is_after_timers(request: &GroupRequest) -> bool {
        match request {
            GroupRequest::Delete(_) | GroupRequest::OffsetDelete(_) => true,
            GroupRequest::Join(_)
            | GroupRequest::Sync(_)
            | GroupRequest::Heartbeat(_)
            | GroupRequest::Leave(_)
            | GroupRequest::OffsetCommit(_)
            | GroupRequest::TxnOffsetCommit(_)
            | GroupRequest::ConsumerHeartbeat(_)
            | GroupRequest::ShareHeartbeat(_)
            | GroupRequest::ShareState(_)
            | GroupRequest::StreamsHeartbeat(_) => false,
        }
    }

    fn replay(
        &mut self,
        producer_id: Option<i64>,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
    ) -> Result<(), RecordError> {
        self.replay_record(producer_id, Record::decode(key, value)?);
        Ok(())
    }

    fn replay_timestamp(&mut self, timestamp_ms: i64) {
        self.replayed_at_ms = Some(timestamp_ms).filter(|ms| *ms >= 0);
    }

    fn replay_marker(&mut self, producer_id: i64, commit: bool) {
        for key in self.offsets.end_transaction(producer_id, commit) {
            self.ensure_group(&key.group, None);
        }
    }

    fn loaded(&mut self, cx: &mut Context<'_>) {
        cx.schedule(Timer::ExpireOffsets, cx.config.offsets_retention_check_interval_ms);
        let image = cx.config.metadata.current();
        for group in self.groups.values_mut() {
            match group {
                Group::Classic(group) => group.loaded(cx),
                Group::Consumer(group) => group.start_timers(&image, cx),
                Group::Share(group) => group.start_timers(&image, cx),
                Group::Streams(group) => group.loaded(&image, cx),
            }
        }
    }

    fn decide(&mut self, request: GroupRequest, token: Token, cx: &mut Context<'_>) {
        match request {
            GroupRequest::Join(request) => self.join(request, token, cx),
            GroupRequest::Sync(request) => match self.groups.get_mut(request.group_id.as_str()) {
                Some(Group::Classic(group)) => group.sync(request, token, cx),
                Some(Group::Consumer(group)) => {
                    let response = group.classic_sync(&request, &cx.config.metadata.current(), cx);
                    cx.reply(token, GroupResponse::Sync(response.unwrap_or_else(SyncResponse::error)));
                }
                Some(Group::Share(_) | Group::Streams(_)) | None => {
                    cx.reply(token, GroupResponse::Sync(SyncResponse::error(ErrorCode::UnknownMemberId)));
                }
            },
            GroupRequest::Heartbeat(request) => {
                let error = match self.groups.get_mut(request.group_id.as_str()) {
                    Some(Group::Classic(group)) => group.heartbeat(&request, cx),
                    Some(Group::Consumer(group)) => group.classic_heartbeat(&request, cx),
                    Some(Group::Share(_) | Group::Streams(_)) | None => ErrorCode::UnknownMemberId,
                };
                cx.reply(token, GroupResponse::Heartbeat(error));
            }
            GroupRequest::Leave(request) => {
                let response = match self.groups.get_mut(request.group_id.as_str()) {
                    Some(Group::Classic(group)) => group.leave(&request, cx),
                    Some(Group::Consumer(_)) => self.leave_consumer_group(&request, cx),
                    Some(Group::Share(_) | Group::Streams(_)) | None => request.unknown_members(),
                };
                cx.reply(token, GroupResponse::Leave(response));
            }
            GroupRequest::OffsetCommit(request) => self.commit_offsets(&request, None, token, cx),
            GroupRequest::TxnOffsetCommit(request) => {
                self.commit_offsets(&request.offsets, Some(request.producer), token, cx);
            }
            GroupRequest::OffsetDelete(request) => self.delete_offsets(&request, token, cx),
            GroupRequest::Delete(request) => self.delete_groups(&request.groups, token, cx),
            GroupRequest::ConsumerHeartbeat(request) => self.consumer_heartbeat(&request, token, cx),
            GroupRequest::ShareHeartbeat(request) => self.share_heartbeat(&request, token, cx),
            GroupRequest::ShareState(request) => self.share_state(&request, token, cx),
            GroupRequest::StreamsHeartbeat(request) => self.streams_heartbeat(&request, token, cx),
        }
    }

    fn time_out(&mut self, timer: Timer, cx: &mut Context<'_>) {
        match timer {
            Timer::ExpireOffsets => self.expire(cx),
            Timer::DeletedTopics => self.continue_deletion(cx),
            Timer::Join(id) => self.with_group(&id, cx, ClassicGroup::join_deadline),
            Timer::Sync(id) => self.with_group(&id, cx, ClassicGroup::sync_deadline),
            Timer::Member(id, member_id) => {
                self.with_group(&id, cx, |group, cx| group.session_ended(&member_id, cx));
                self.fence_consumer_member(&id, &member_id, cx);
                self.fence_share_member(&id, &member_id, cx);
                self.fence_streams_member(&id, &member_id, cx);
            }
            Timer::Rebalance(id, member_id) => {
                self.fence_consumer_member(&id, &member_id, cx);
                self.fence_streams_member(&id, &member_id, cx);
            }
            Timer::ClassicJoin(id, member_id) | Timer::ClassicSync(id, member_id) => {
                self.fence_consumer_member(&id, &member_id, cx);
            }
            Timer::FirstStreamsRebalance(id) => self.rebalance_streams_group(&id, cx),
        }
    }

    fn delete_topics(&mut self, topics: &[(&str, Uuid)], cx: &mut Context<'_>) {
        self.delete_offsets_of_topics(topics, cx);
        let ids: Vec<Uuid> = topics.iter().map(|(_, id)| *id).filter(|id| !id.is_zero()).collect();
        self.forget_share_topics(&ids, cx);
    }

    fn commit(&mut self, id: WriteId, write: GroupWrite, _: i64, cx: &mut Context<'_>) {
        for key in &write.offsets {
            self.offsets.commit(id, key);
        }
        for created in &write.created {
            if let Some(Group::Classic(group)) = self.groups.get_mut(created)
                && group.created_by() == Some(id)
            {
                group.set_created_by(None);
            }
        }
        match write.changed_group.as_ref().and_then(|id| self.groups.get_mut(id)) {
            Some(Group::Consumer(group)) => group.commit(id),
            Some(Group::Share(group)) => group.commit(id),
            Some(Group::Streams(group)) => group.commit(id),
            Some(Group::Classic(_)) | None => {}
        }
        match write.on_commit {
            OnCommit::Nothing
            | OnCommit::MemberId { .. }
            | OnCommit::Deleted(_)
            | OnCommit::TransactionalOffsets { .. } => {}
            OnCommit::Assignment { group: id, generation, assignment } => {
                self.with_group(&id, cx, |group, cx| group.assignment_written(generation, assignment, cx));
            }
            OnCommit::StaticMember(replaced) => {
                let id = replaced.group.clone();
                self.with_group(&id, cx, |group, cx| group.static_member_written(&replaced, cx));
            }
        }
    }

    fn undo(&mut self, id: WriteId, write: GroupWrite, error: ErrorCode, cx: &mut Context<'_>) {
        self.undo_records(id, &write, error, cx);
        match write.on_commit {
            OnCommit::Nothing => {}
            OnCommit::Assignment { group: id, generation, .. } => {
                self.with_group(&id, cx, |group, cx| group.assignment_not_written(generation, error, cx));
            }
            OnCommit::StaticMember(replaced) => {
                let id = replaced.group.clone();
                self.with_group(&id, cx, |group, cx| group.static_member_not_written(*replaced, error, cx));
            }
            OnCommit::MemberId { group: id, member_id } => {
                self.with_group(&id, cx, |group, cx| group.member_id_not_written(&member_id, error, cx));
            }
            OnCommit::Deleted(deleted) => self.restore_groups(deleted, cx),
            OnCommit::TransactionalOffsets { producer_id, before } => self.offsets.release(producer_id, before),
        }
    }

    fn late(&mut self, id: WriteId, cx: &mut Context<'_>) {
        let error = ErrorCode::RequestTimedOut;
        let Some(write) = cx.write_mut(id) else { return };
        match std::mem::replace(&mut write.on_commit, OnCommit::Nothing) {
            OnCommit::Nothing
            | OnCommit::MemberId { .. }
            | OnCommit::Deleted(_)
            | OnCommit::TransactionalOffsets { .. } => {}
            // Members rebalance. If the assignment is committed later, it belongs to an old generation.
            OnCommit::Assignment { group: id, generation, .. } => {
                self.with_group(&id, cx, |group, cx| group.assignment_not_written(generation, error, cx));
            }
            OnCommit::StaticMember(replaced) => {
                let id = replaced.group.clone();
                self.with_group(&id, cx, |group, cx| group.static_member_late(&replaced, error, cx));
            }
        }
    }

    fn resign(&mut self, error: ErrorCode, cx: &mut Context<'_>) {
        for group in self.groups.values_mut() {
            if let Group::Classic(group) = group {
                group.dismiss(error, cx);
            }
        }
    }

    fn failed(response: GroupResponse, error: ErrorCode) -> GroupResponse {
        response.failed(write_error(error))
    }
}

impl GroupShard {
    /// Handles JoinGroup. A member without id creates an unknown group, and replaces an empty consumer or streams
    /// group.
    fn join(&mut self, request: JoinRequest, token: Token, cx: &mut Context<'_>) {
        if let Err(error) = check_join(&request, cx.config) {
            return cx.reply_now(token, GroupResponse::Join(JoinResponse::error(&request.member_id, error)));
        }
        let id: Arc<str> = request.group_id.as_str().into();
        if request.member_id.is_empty() {
            // Write the group first, so that the response waits for its commit.
            let new = || Record::Group(id.clone(), Some(StoredGroup::new(cx.now.wall_ms)));
            let records = match self.groups.get(&id) {
                None => vec![new()],
                Some(Group::Consumer(group)) if group.is_empty() => {
                    group.deletion_records().chain(std::iter::once_with(new)).collect()
                }
                Some(Group::Streams(group)) if group.is_empty() => {
                    group.deletion_records().chain(std::iter::once_with(new)).collect()
                }
                Some(_) => Vec::new(),
            };
            if !records.is_empty() {
                self.write(&records, OnCommit::Nothing, cx);
            }
        }
        let (member_id, error) = match self.groups.get_mut(&id) {
            Some(Group::Classic(group)) => return group.join(request, token, cx),
            Some(Group::Consumer(group)) if group.is_empty() => ("", ErrorCode::UnknownMemberId),
            Some(Group::Consumer(_)) => return self.join_consumer_group(request, token, cx),
            Some(Group::Share(_) | Group::Streams(_)) => ("", ErrorCode::InconsistentGroupProtocol),
            None => (request.member_id.as_str(), ErrorCode::UnknownMemberId),
        };
        cx.reply(token, GroupResponse::Join(JoinResponse::error(member_id, error)));
    }

    /// Calls `act` with a classic group, if the group exists.
    fn with_group(&mut self, id: &str, cx: &mut Context<'_>, act: impl FnOnce(&mut ClassicGroup, &mut Context<'_>)) {
        if let Some(Group::Classic(group)) = self.groups.get_mut(id) {
            act(group, cx);
        }
    }
}

impl Coordinator<GroupShard> {
    /// The client of a member may have gone: the session of the member ends in `after_ms` unless it sends a heartbeat.
    pub fn expect_heartbeat(
        &mut self,
        group_id: &str,
        member_id: &str,
        after_ms: i64,
        now: Now,
    ) -> Effects<GroupShard> {
        self.act(now, |_, cx| cx.bring_forward(&Timer::Member(group_id.into(), member_id.into()), after_ms))
    }

    /// Handles the end of a member's connection, `due_ms` before its next heartbeat. This shortens the session only if
    /// `ottla.group.reconnect.ms` applies to the member.
    #[doc(hidden)]
    pub fn on_disconnect(&mut self, group_id: &str, member_id: &str, due_ms: i64, now: Now) -> Effects<GroupShard> {
        self.act(now, |shard, cx| {
            let tags = match shard.groups.get(group_id) {
                Some(Group::Streams(group)) => group.client_tags(member_id),
                Some(_) | None => None,
            };
            if let Some(late_ms) = cx.config.streams.reconnect_ms(&cx.config.metadata.current(), group_id, tags) {
                // A stream thread of Ottla keeps writing for up to 2 s after a heartbeat, whatever the interval.
                let after_ms = (due_ms + late_ms).max(if tags.is_some() { 2_000 } else { 0 });
                cx.bring_forward(&Timer::Member(group_id.into(), member_id.into()), after_ms);
            }
        })
    }
}

/// Checks the group id, the session timeout, and that all names fit into records (see [`MAX_STRING_BYTES`]).
fn check_join(request: &JoinRequest, config: &GroupConfig) -> Result<(), ErrorCode> {
    let session = config.min_session_timeout_ms..=config.max_session_timeout_ms;
    let instance = request.group_instance_id.as_deref().unwrap_or_default();
    let names = [&request.group_id, &request.client_id, &request.member_id, &request.protocol_type, instance];
    let protocols = request.protocols.iter().map(|protocol| protocol.name.as_str());
    if request.group_id.is_empty() {
        Err(ErrorCode::InvalidGroupId)
    } else if !session.contains(&request.session_timeout_ms) {
        Err(ErrorCode::InvalidSessionTimeout)
    } else if names.into_iter().chain(protocols).any(|name| name.len() > MAX_STRING_BYTES) {
        Err(ErrorCode::InvalidRequest)
    } else {
        Ok(())
    }
}
