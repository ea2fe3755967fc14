//! Requests and timers of consumer groups (KIP-848): finds or creates the group, and writes its changes.

use std::sync::Arc;

use ottla_metadata::image::MetadataImage;
use ottla_protocol::ErrorCode;

use super::GroupShard;
use crate::group::Group;
use crate::group::api::{
    ConsumerHeartbeatRequest, ConsumerHeartbeatResponse, GroupResponse, JOIN_EPOCH, JoinRequest, JoinResponse,
    LEAVE_EPOCH, LEAVE_STATIC_EPOCH, LeaveRequest, LeaveResponse,
};
use crate::group::classic::{ClassicGroup, State, new_member_id};
use crate::group::config::{ConsumerGroupConfig, MAX_STRING_BYTES};
use crate::group::consumer::records::{Change, ConsumerRecord};
use crate::group::consumer::{ConsumerGroup, Refusal, topics};
use crate::group::context::{Context, GroupWrite, OnCommit};
use crate::group::records::Record;
use crate::runtime::{Token, WriteId};

impl GroupShard {
    /// Handles ConsumerGroupHeartbeat.
    pub(super) fn consumer_heartbeat(
        &mut self,
        request: &ConsumerHeartbeatRequest,
        token: Token,
        cx: &mut Context<'_>,
    ) {
        let image = cx.config.metadata.current();
        let outcome = check(request, &cx.config.consumer).and_then(|()| match request.member_epoch {
            JOIN_EPOCH if !matches!(self.groups.get(request.group_id.as_str()), Some(Group::Consumer(_))) => {
                self.create_consumer_group(request, &image, cx)
            }
            _ => self.heartbeat_to_group(request, &image, cx),
        });
        let response =
            outcome.unwrap_or_else(|refusal| ConsumerHeartbeatResponse::error(refusal.error, Some(refusal.message)));
        cx.reply(token, GroupResponse::ConsumerHeartbeat(response));
    }

    fn heartbeat_to_group(
        &mut self,
        request: &ConsumerHeartbeatRequest,
        image: &MetadataImage,
        cx: &mut Context<'_>,
    ) -> Result<ConsumerHeartbeatResponse, Refusal> {
        let group_id = request.group_id.as_str();
        let is_leaving = request.member_epoch < JOIN_EPOCH;
        let Some(Group::Consumer(group)) = self.groups.get_mut(group_id) else {
            let message = match self.groups.get(group_id) {
                Some(_) => format!("Group {group_id} is not a consumer group."),
                None if is_leaving => format!("Group {group_id} not found."),
                None => format!("Consumer group {group_id} not found."),
            };
            return Err(Refusal::new(ErrorCode::GroupIdNotFound, message));
        };
        let mut changes = Vec::new();
        if is_leaving {
            let leaving = group.leave(request, &mut changes, cx)?;
            write(group, Vec::new(), changes, OnCommit::Nothing, cx);
            if let Some(id) = leaving {
                self.remove_consumer_members(group_id, &[id], "left", image, cx);
            }
            return Ok(ConsumerHeartbeatResponse {
                member_id: Some(request.member_id.clone()),
                member_epoch: request.member_epoch,
                ..ConsumerHeartbeatResponse::error(ErrorCode::None, None)
            });
        }
        let response = group.heartbeat(request, image, &mut changes, cx)?;
        write(group, Vec::new(), changes, OnCommit::Nothing, cx);
        Ok(response)
    }

    /// Creates a consumer group with its first member. It replaces a classic group, and takes over the members.
    fn create_consumer_group(
        &mut self,
        request: &ConsumerHeartbeatRequest,
        image: &MetadataImage,
        cx: &mut Context<'_>,
    ) -> Result<ConsumerHeartbeatResponse, Refusal> {
        let id: Arc<str> = request.group_id.as_str().into();
        let mut changes = Vec::new();
        let (before, group) = match self.groups.get(&id) {
            None => (Vec::new(), ConsumerGroup::new(id.clone())),
            Some(Group::Classic(classic)) => {
                let group = match classic.state() {
                    State::Empty => ConsumerGroup::new(id.clone()),
                    _ => ConsumerGroup::from_classic(classic, &id, image, &mut changes, &cx.config.consumer)?,
                };
                (vec![Record::Group(id.clone(), None)], group)
            }
            Some(_) => {
                return Err(Refusal::new(ErrorCode::GroupIdNotFound, format!("Group {id} is not a consumer group.")));
            }
        };
        let mut group = Box::new(group);
        let response = group.heartbeat(request, image, &mut changes, cx)?;
        if let Some(Group::Classic(classic)) = self.groups.get_mut(&id) {
            // Its members join again, now the consumer group.
            classic.dismiss(ErrorCode::RebalanceInProgress, cx);
        }
        group.start_timers(image, cx);
        let replaced = OnCommit::Deleted(self.groups.remove_entry(&id).into_iter().collect());
        group.created_by = write(&mut group, before, changes, replaced, cx);
        self.groups.insert(id, Group::Consumer(group));
        Ok(response)
    }

    /// Handles LeaveGroup for a consumer group: an administrator or a classic member removes members.
    pub(super) fn leave_consumer_group(&mut self, request: &LeaveRequest, cx: &mut Context<'_>) -> LeaveResponse {
        let image = cx.config.metadata.current();
        let Some(Group::Consumer(group)) = self.groups.get_mut(request.group_id.as_str()) else {
            return request.unknown_members();
        };
        let mut leaving = Vec::new();
        let mut members = Vec::with_capacity(request.members.len());
        for member in &request.members {
            let found = group.leaving_member(member).filter(|id| !leaving.contains(id));
            let code = found.as_ref().map_or(ErrorCode::UnknownMemberId, |_| ErrorCode::None);
            leaving.extend(found);
            members.push((member.clone(), code));
        }
        if !leaving.is_empty() {
            self.remove_consumer_members(&request.group_id, &leaving, &request.departure(), &image, cx);
        }
        LeaveResponse { error: ErrorCode::None, members }
    }

    /// Removes a member whose time is over.
    pub(super) fn fence_consumer_member(&mut self, id: &str, member_id: &Arc<str>, cx: &mut Context<'_>) {
        let Some(Group::Consumer(group)) = self.groups.get_mut(id) else { return };
        if !group.latest().members.contains_key(member_id) {
            return;
        }
        tracing::debug!(group = id, member = %member_id, "fenced after a timeout");
        let image = cx.config.metadata.current();
        self.remove_consumer_members(id, std::slice::from_ref(member_id), "timed out", &image, cx);
    }

    /// Removes members. If only classic members remain, the group becomes a classic group, and they rebalance.
    fn remove_consumer_members(
        &mut self,
        id: &str,
        leaving: &[Arc<str>],
        why: &str,
        image: &MetadataImage,
        cx: &mut Context<'_>,
    ) {
        if let Some(group) = self.downgrade(id, leaving, image, cx) {
            let reason =
                format!("member {} {why}, and only members of the classic protocol remain", leaving.join(", "));
            group.rebalances.start(&reason, cx.now);
            group.prepare_rebalance(cx);
        } else if let Some(Group::Consumer(group)) = self.groups.get_mut(id) {
            let mut changes = Vec::new();
            group.remove_members(leaving, why, image, &mut changes, cx);
            write(group, Vec::new(), changes, OnCommit::Nothing, cx);
        }
    }

    /// Converts a consumer group into a stable classic group, if it has only classic members without `leaving`.
    fn downgrade(
        &mut self,
        id: &str,
        leaving: &[Arc<str>],
        image: &MetadataImage,
        cx: &mut Context<'_>,
    ) -> Option<&mut ClassicGroup> {
        let Some(Group::Consumer(group)) = self.groups.get_mut(id) else { return None };
        let remaining = group.latest().members.len() - leaving.len();
        if !cx.config.consumer.is_downgrade_enabled
            || remaining > cx.config.max_size
            || !group.is_classic_without(leaving)
        {
            return None;
        }
        let mut classic = group.to_classic(leaving, image)?;
        classic.state_since_ms = Some(cx.now.wall_ms);
        tracing::debug!(group = id, "only classic members remain; converting to a classic group");
        let members = group.latest().members.iter();
        let protocols: Vec<_> = members
            .filter_map(|(id, member)| Some((id.clone(), member.metadata.classic.as_ref()?.protocols.clone())))
            .collect();
        group.cancel_timers(cx);
        // The classic group has the changes of this request. The tombstones, and the group that a failed write
        // restores, must match the log.
        group.discard_unwritten();
        let group_id = group.id().clone();
        let records: Vec<Record> =
            group.deletion_records().chain([Record::Group(group_id.clone(), Some(classic))]).collect();
        self.write(&records, OnCommit::Nothing, cx);
        let Some(Group::Classic(group)) = self.groups.get_mut(&group_id) else { return None };
        // The record has only the selected protocol, and a new member may support only one of the others.
        for (member_id, protocols) in protocols {
            group.set_protocols(&member_id, protocols);
        }
        group.loaded(cx);
        Some(&mut **group)
    }

    /// Handles JoinGroup of a classic member to a consumer group with members.
    pub(super) fn join_consumer_group(&mut self, request: JoinRequest, token: Token, cx: &mut Context<'_>) {
        let Some(Group::Consumer(group)) = self.groups.get_mut(request.group_id.as_str()) else { return };
        let (is_new, is_static) = (request.member_id.is_empty(), request.group_instance_id.is_some());
        let id: Arc<str> = if is_new { new_member_id(&request) } else { request.member_id.clone() }.into();
        let (image, mut changes) = (cx.config.metadata.current(), Vec::new());
        let epoch = group.latest().epoch;
        let response = group.classic_join(&id, request, &image, &mut changes, cx);
        let mut response = response.unwrap_or_else(|error| JoinResponse::error("", error));
        // A static member may have replaced the last member of the consumer protocol.
        let (group_id, is_stable) = (group.id().clone(), group.is_stable() && group.latest().epoch == epoch);
        if is_static
            && response.error.is_none()
            && let Some(group) = self.downgrade(&group_id, &[], &image, cx)
        {
            response.protocol_name = group.protocol_name().map(str::to_owned);
            if !is_stable {
                group
                    .rebalances
                    .start(&format!("member {id} joined, and all members use the classic protocol"), cx.now);
                group.prepare_rebalance(cx);
            }
        } else if let Some(Group::Consumer(group)) = self.groups.get_mut(&group_id) {
            write(group, Vec::new(), changes, OnCommit::Nothing, cx);
        }
        cx.reply(token, GroupResponse::Join(response));
    }

    /// Restores groups whose deletion was not written.
    pub(super) fn restore_groups(&mut self, deleted: Vec<(Arc<str>, Group)>, cx: &mut Context<'_>) {
        let image = cx.config.metadata.current();
        for (id, group) in deleted {
            if let Group::Consumer(group) = &group {
                group.start_timers(&image, cx);
            }
            self.groups.insert(id, group);
        }
    }

    /// Undoes a failed write of a consumer group.
    pub(super) fn undo_consumer_group(&mut self, id: WriteId, write: &GroupWrite, cx: &mut Context<'_>) {
        let Some(group_id) = &write.changed_group else { return };
        let Some(Group::Consumer(group)) = self.groups.get_mut(group_id) else { return };
        if group.created_by == Some(id) {
            self.groups.remove(group_id);
            return;
        }
        group.undo(id);
        let image = cx.config.metadata.current();
        group.start_timers(&image, cx);
    }
}

/// Appends the changes of a group, which are applied already, after the records in `before`.
fn write(
    group: &mut ConsumerGroup,
    before: Vec<Record>,
    changes: Vec<Change>,
    on_commit: OnCommit,
    cx: &mut Context<'_>,
) -> Option<WriteId> {
    if changes.is_empty() {
        return None;
    }
    let record =
        |change: &Change| Record::Consumer(ConsumerRecord { group: group.id().clone(), change: change.clone() });
    let records: Vec<Record> = before.into_iter().chain(changes.iter().map(record)).collect();
    let id = cx.write(None, &records, on_commit);
    if let Some(write) = cx.write_mut(id) {
        write.changed_group = Some(group.id().clone());
    }
    group.written(id, changes, cx.now);
    Some(id)
}

/// Checks the fields of a heartbeat.
fn check(request: &ConsumerHeartbeatRequest, config: &ConsumerGroupConfig) -> Result<(), Refusal> {
    let invalid = |message: &str| Err(Refusal::new(ErrorCode::InvalidRequest, message));
    let is_blank = |text: &str| text.trim().is_empty();
    if is_blank(&request.group_id) {
        return invalid("GroupId can't be empty.");
    }
    if is_blank(&request.member_id) {
        return invalid("MemberId can't be empty.");
    }
    if request.instance_id.as_deref().is_some_and(is_blank) {
        return invalid("InstanceId can't be empty.");
    }
    if request.rack_id.as_deref().is_some_and(is_blank) {
        return invalid("RackId can't be empty.");
    }
    let has_only_subscription = request.rebalance_timeout_ms.is_none()
        && request.owned.is_none()
        && (request.topics.is_some() || request.regex.is_some());
    match request.member_epoch {
        // librdkafka sends this heartbeat if it subscribes right after the response to its leave. INVALID_REQUEST ends
        // its consumer, and FENCED_MEMBER_EPOCH makes it join with all fields.
        JOIN_EPOCH if has_only_subscription => {
            return Err(Refusal::new(ErrorCode::FencedMemberEpoch, "The member must rejoin with all fields."));
        }
        JOIN_EPOCH if request.rebalance_timeout_ms.is_none() => {
            return invalid("RebalanceTimeoutMs must be provided in first request.");
        }
        JOIN_EPOCH if request.owned.as_ref().is_none_or(|owned| !owned.is_empty()) => {
            return invalid("TopicPartitions must be empty when (re-)joining.");
        }
        JOIN_EPOCH if request.topics.is_none() && request.regex.is_none() => {
            return invalid("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.");
        }
        LEAVE_STATIC_EPOCH if request.instance_id.is_none() => return invalid("InstanceId can't be null."),
        ..LEAVE_STATIC_EPOCH => return invalid("MemberEpoch is invalid."),
        LEAVE_STATIC_EPOCH | LEAVE_EPOCH | JOIN_EPOCH.. => {}
    }
    check_assignor(request, config)?;
    check_regex(request)?;
    check_lengths(request)
}

fn check_assignor(request: &ConsumerHeartbeatRequest, config: &ConsumerGroupConfig) -> Result<(), Refusal> {
    let unsupported = request.assignor.as_ref().filter(|assignor| !config.assignors.contains(assignor));
    unsupported.map_or(Ok(()), |assignor| {
        let supported = config.assignors.join(", ");
        let message = format!("ServerAssignor {assignor} is not supported. Supported assignors: {supported}.");
        Err(Refusal::new(ErrorCode::UnsupportedAssignor, message))
    })
}

fn check_regex(request: &ConsumerHeartbeatRequest) -> Result<(), Refusal> {
    let Some(regex) = request.regex.as_deref().filter(|regex| !regex.is_empty()) else { return Ok(()) };
    topics::compile(regex).map(drop).map_err(|cause| {
        let message = format!("SubscribedTopicRegex `{regex}` is not a valid regular expression: {cause}.");
        Refusal::new(ErrorCode::InvalidRegularExpression, message)
    })
}

/// Checks that all strings fit into records (see [`MAX_STRING_BYTES`]).
fn check_lengths(request: &ConsumerHeartbeatRequest) -> Result<(), Refusal> {
    let optional = [&request.instance_id, &request.rack_id].into_iter().flatten();
    let mut names = [&request.group_id, &request.member_id, &request.client_id].into_iter().chain(optional);
    if names.any(|name| name.len() > MAX_STRING_BYTES) {
        return Err(Refusal::new(
            ErrorCode::InvalidRequest,
            format!("A name is longer than {MAX_STRING_BYTES} bytes."),
        ));
    }
    Ok(())
}
