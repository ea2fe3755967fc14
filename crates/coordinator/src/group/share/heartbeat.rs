//! ShareGroupHeartbeat: a member joins or changes its subscription, and gets its part of the target assignment.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_metadata::image::MetadataImage;
use ottla_protocol::{ErrorCode, Uuid};

use super::ShareGroup;
use super::assignor::{self, AssignorMember};
use super::records::Change;
use super::state::{CurrentAssignment, MemberMetadata, State};
use crate::group::api::{ConsumerHeartbeatResponse, JOIN_EPOCH, Partitions, ShareHeartbeatRequest, ShareTopics};
use crate::group::consumer::records::{GroupMetadata, TargetMetadata};
use crate::group::consumer::{Refusal, topics};
use crate::group::context::{Context, Timer};

impl ShareGroup {
    /// Handles a heartbeat that is not a departure. Records of the decision go to `changes`. Returns the partitions
    /// whose state must be initialized, too.
    ///
    /// # Errors
    /// The error for the member. Nothing has changed then.
    pub(crate) fn heartbeat(
        &mut self,
        request: &ShareHeartbeatRequest,
        image: &MetadataImage,
        changes: &mut Vec<Change>,
        cx: &mut Context<'_>,
    ) -> Result<(ConsumerHeartbeatResponse, ShareTopics), Refusal> {
        self.check_member(request, cx.config.share.max_size)?;
        let id: Arc<str> = request.member_id.as_str().into();
        let before = self.state.latest().members.get(&id).cloned().unwrap_or_default();
        let subscription_changed = self.update_member(&id, request, changes);
        self.update_epoch(subscription_changed || self.has_new_partitions(image), image, changes);
        self.update_target(image, changes, cx);
        self.assign(&id, subscription_changed, image, changes);
        let missing = self.missing_partitions(image, changes, cx);
        let share = &cx.config.share;
        let session_ms = share.session_timeout_ms(image, &self.id);
        let interval_ms = share.heartbeat_interval_ms(image, &self.id);
        cx.schedule(Timer::Member(self.id.clone(), id.clone()), session_ms);
        let current = self.state.latest().members.get(&id).map(|member| member.current.clone()).unwrap_or_default();
        let is_full = request.member_epoch == JOIN_EPOCH || request.topics.is_some();
        let assignment = (is_full || current.assigned != before.current.assigned).then(|| current.assigned.clone());
        let response = ConsumerHeartbeatResponse {
            error: ErrorCode::None,
            error_message: None,
            member_id: Some(request.member_id.clone()),
            member_epoch: current.epoch,
            heartbeat_interval_ms: i32::try_from(interval_ms).unwrap_or(i32::MAX),
            assignment,
        };
        Ok((response, missing))
    }

    /// Checks that the member may join, or is known in its epoch.
    fn check_member(&self, request: &ShareHeartbeatRequest, max: usize) -> Result<(), Refusal> {
        let members = &self.state.latest().members;
        if request.member_epoch != JOIN_EPOCH {
            return self.check_epoch(request);
        }
        if !members.contains_key(request.member_id.as_str()) && members.len() >= max {
            let message = format!("The share group has reached its maximum capacity of {max} members.");
            return Err(Refusal::new(ErrorCode::GroupMaxSizeReached, message));
        }
        Ok(())
    }

    /// Checks the member epoch. The previous one is valid, since the member can have missed the last response.
    fn check_epoch(&self, request: &ShareHeartbeatRequest) -> Result<(), Refusal> {
        let current = &self.known_member(&request.member_id)?.current;
        let (received, known, previous) = (request.member_epoch, current.epoch, current.previous_epoch);
        let than = "than the one known by the group coordinator";
        let rejoin = "The member must abandon all its partitions and rejoin.";
        let message = match received.cmp(&known) {
            Ordering::Greater => {
                format!("The share group member has a greater member epoch ({received}) {than} ({known}). {rejoin}")
            }
            Ordering::Less if received != previous => format!(
                "The share group member has a smaller member epoch ({received}) {than} ({known}), and it does not match the \
                 previous member epoch ({previous}). {rejoin}"
            ),
            Ordering::Less | Ordering::Equal => return Ok(()),
        };
        Err(Refusal::new(ErrorCode::FencedMemberEpoch, message))
    }

    /// The member of an id.
    pub(crate) fn known_member(&self, id: &str) -> Result<&super::state::Member, Refusal> {
        self.state.latest().members.get(id).ok_or_else(|| {
            let message = format!("Member {id} is not a member of group {}.", self.id);
            Refusal::new(ErrorCode::UnknownMemberId, message)
        })
    }

    /// Stores the metadata of a member. Returns whether its subscription changed.
    fn update_member(&mut self, id: &Arc<str>, request: &ShareHeartbeatRequest, changes: &mut Vec<Change>) -> bool {
        let member = self.state.latest().members.get(id);
        let is_new = member.is_none();
        let before = member.map(|member| member.metadata.clone()).unwrap_or_default();
        let metadata = MemberMetadata {
            rack_id: request.rack_id.clone().or_else(|| before.rack_id.clone()),
            client_id: request.client_id.clone(),
            client_host: request.client_host.clone(),
            topics: request
                .topics
                .as_ref()
                .map_or_else(|| before.topics.clone(), |topics| topics.iter().cloned().collect()),
        };
        let subscription_changed = metadata.topics != before.topics;
        if is_new || metadata != *before {
            self.state.change(Change::Member(id.clone(), Some(Arc::new(metadata))), changes);
        }
        subscription_changed
    }

    /// Whether a subscribed topic has initialized partitions that no target assignment will have without a new epoch.
    fn has_new_partitions(&self, image: &MetadataImage) -> bool {
        let state = self.state.latest();
        if state.epoch > state.assignment_epoch {
            return false;
        }
        let subscribed = state.subscribed_topics();
        let mut assigned = Partitions::new();
        for (topic, partitions) in state.targets.values().flat_map(|target| target.iter()) {
            assigned.entry(*topic).or_default().extend(partitions);
        }
        let mut initialized = state.partitions.initialized.iter().filter(|(id, _)| image.topics.by_id(**id).is_some());
        initialized
            .any(|(id, topic)| subscribed.contains(topic.name.as_str()) && assigned.get(id) != Some(&topic.partitions))
    }

    /// Starts a new group epoch if asked to, or if the subscribed topics changed.
    fn update_epoch(&mut self, bump: bool, image: &MetadataImage, changes: &mut Vec<Change>) {
        if !bump && self.topics_checked_at == Some(image.offset) {
            return;
        }
        let state = self.state.latest();
        let metadata_hash = topics::metadata_hash(state.subscribed_topics(), image);
        if bump || metadata_hash != state.metadata_hash {
            let epoch = state.epoch.saturating_add(1);
            self.state.change(Change::Group(Some(GroupMetadata { epoch, metadata_hash })), changes);
            tracing::debug!(group = %self.id, epoch, "new group epoch");
        }
        self.topics_checked_at = Some(image.offset);
    }

    /// Computes a target assignment for the current group epoch, unless the last one is too recent.
    fn update_target(&mut self, image: &MetadataImage, changes: &mut Vec<Change>, cx: &Context<'_>) {
        let state = self.state.latest();
        let age_ms = cx.now.wall_ms.saturating_sub(state.assigned_at_ms);
        // A negative age comes from a clock that was set back.
        let is_recent = (0..cx.config.share.assignment_interval_ms(image, &self.id)).contains(&age_ms);
        if state.epoch <= state.assignment_epoch || is_recent {
            return;
        }
        let members: Vec<AssignorMember<'_>> = state
            .members
            .iter()
            .map(|(id, member)| AssignorMember {
                id,
                topics: topic_ids(&member.metadata, image),
                previous: state.targets.get(id).map(|target| &**target),
            })
            .collect();
        let assignment = assignor::assign(&members, &assignable(state, image));
        let is_new = |(id, partitions): &(Arc<str>, Partitions)| {
            state.targets.get(id).is_none_or(|before| **before != *partitions)
        };
        let new: Vec<_> = assignment.into_iter().filter(is_new).collect();
        let (epoch, timestamp_ms) = (state.epoch, cx.now.wall_ms);
        for (id, partitions) in new {
            self.state.change(Change::TargetMember(id, Some(Arc::new(partitions))), changes);
        }
        self.state.change(Change::Target(Some(TargetMetadata { epoch, timestamp_ms })), changes);
    }

    /// Gives a member its part of the target assignment.
    fn assign(&mut self, id: &Arc<str>, subscription_changed: bool, image: &MetadataImage, changes: &mut Vec<Change>) {
        let state = self.state.latest();
        let Some(member) = state.members.get(id) else { return };
        let epoch = state.assignment_epoch;
        // A deleted topic leaves the assignment at once, even if the next target assignment is delayed.
        let has_deleted = member.current.assigned.keys().any(|topic| image.topics.by_id(*topic).is_none());
        if member.current.epoch == epoch && !has_deleted && !subscription_changed {
            return;
        }
        let subscribed = topic_ids(&member.metadata, image);
        let target = state.targets.get(id).map(|target| (**target).clone()).unwrap_or_default();
        let assigned: Partitions = target.into_iter().filter(|(topic, _)| subscribed.contains(topic)).collect();
        let previous_epoch =
            if member.current.epoch == epoch { member.current.previous_epoch } else { member.current.epoch };
        let next = CurrentAssignment { epoch, previous_epoch, assigned };
        if next != *member.current {
            self.state.change(Change::Current(id.clone(), Some(Arc::new(next))), changes);
        }
    }

    /// Removes a member, and starts a new group epoch without it.
    pub(crate) fn remove_member(
        &mut self,
        id: &Arc<str>,
        image: &MetadataImage,
        changes: &mut Vec<Change>,
        cx: &mut Context<'_>,
    ) {
        cx.cancel(&Timer::Member(self.id.clone(), id.clone()));
        for change in [
            Change::Current(id.clone(), None),
            Change::TargetMember(id.clone(), None),
            Change::Member(id.clone(), None),
        ] {
            self.state.change(change, changes);
        }
        let metadata_hash = topics::metadata_hash(self.state.latest().subscribed_topics(), image);
        let epoch = self.state.latest().epoch.saturating_add(1);
        self.state.change(Change::Group(Some(GroupMetadata { epoch, metadata_hash })), changes);
        if self.is_empty() {
            self.state.change(Change::Target(Some(TargetMetadata { epoch, timestamp_ms: 0 })), changes);
        }
    }

    /// Starts the session timers that members lack: after a load, or after an undone write.
    pub(crate) fn start_timers(&self, image: &MetadataImage, cx: &mut Context<'_>) {
        let session_ms = cx.config.share.session_timeout_ms(image, &self.id);
        for id in self.state.latest().members.keys() {
            cx.schedule_if_absent(Timer::Member(self.id.clone(), id.clone()), session_ms);
        }
    }
}

/// Ids of the existing topics that a member subscribes to.
fn topic_ids(member: &MemberMetadata, image: &MetadataImage) -> BTreeSet<Uuid> {
    member.topics.iter().filter_map(|name| image.topics.by_name(name)).map(|topic| topic.id).collect()
}

/// Partitions that have state at the share coordinators, of topics that exist.
fn assignable(state: &State, image: &MetadataImage) -> Partitions {
    let initialized = state.partitions.initialized.iter().filter(|(id, _)| image.topics.by_id(**id).is_some());
    initialized.map(|(id, topic)| (*id, topic.partitions.clone())).collect()
}
