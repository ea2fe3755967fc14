//! StreamsGroupHeartbeat: a member joins, reports its tasks and stores, and gets its next assignment.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_metadata::image::MetadataImage;
use ottla_protocol::ErrorCode;

use super::assignor::{self, AssignorMember, Spec};
use super::reconcile::Reconciliation;
use super::records::Change;
use super::state::{GroupMetadata, MemberMetadata, MemberState, NO_TOPOLOGY, Task};
use super::topics::{self, TopologyTopics};
use super::{Offsets, StreamsGroup};
use crate::group::api::{
    JOIN_EPOCH, StatusCode, StreamsHeartbeatRequest, StreamsHeartbeatResponse, TaskAssignment, TaskOffset, Tasks,
    Topology,
};
use crate::group::consumer::Refusal;
use crate::group::consumer::records::TargetMetadata;
use crate::group::consumer::topics::metadata_hash;
use crate::group::context::{Context, Timer};

/// Conditions of the group for a response.
type Status = Vec<(StatusCode, String)>;

/// What a heartbeat changes, once it is known to be valid.
struct Plan {
    replaced: Option<Arc<str>>,
    topology: Arc<Topology>,
    topics: Arc<TopologyTopics>,
}

impl StreamsGroup {
    /// Handles a heartbeat that is not a departure. Records of the decision go to `changes`.
    ///
    /// # Errors
    /// The error for the member. Nothing has changed then.
    pub(crate) fn heartbeat(
        &mut self,
        request: &StreamsHeartbeatRequest,
        image: &MetadataImage,
        changes: &mut Vec<Change>,
        cx: &mut Context<'_>,
    ) -> Result<StreamsHeartbeatResponse, Refusal> {
        let Plan { replaced, topology, topics } = self.check(request, image, cx.config.streams.max_size)?;
        let id: Arc<str> = request.member_id.as_str().into();
        let was_empty = self.is_empty();
        self.heard(request, image, cx);
        let is_new = !self.state.latest().members.contains_key(&id);
        if let Some(old_id) = &replaced {
            self.replace_member(old_id, &id, changes, cx);
        }
        let before = self.state.latest().members.get(&id).cloned().unwrap_or_default();
        let member_changed = self.update_member(&id, request, changes);
        if !self.has_topology(&topology) {
            self.state.change(Change::Topology(Some(Arc::clone(&topology))), changes);
        }
        self.store_offsets(&id, request, &topics);
        if self.update_epoch(member_changed, &topology, &topics, image, changes, cx) {
            let reason = match (is_new, member_changed) {
                (true, _) => format!("member {id} joined"),
                (false, true) => format!("member {id} changed its metadata"),
                (false, false) => "the topics or the configuration changed".to_owned(),
            };
            self.rebalances.start(&reason, cx.now);
        }
        self.topics = Some((image.offset, Arc::clone(&topics)));
        if was_empty {
            self.delay_first_rebalance(image, cx);
        }
        let mut status = self.stale_topology(&id);
        status.extend(self.update_target(&topics, image, changes, cx));
        self.reconcile(&id, request, changes, cx);
        self.end_rebalance_if_done(cx.now);
        cx.schedule(Timer::Member(self.id.clone(), id.clone()), cx.config.streams.session_timeout_ms(image, &self.id));
        if request.shutdown_application {
            self.shut_down(&id);
        }
        status.extend(topics.problem.clone());
        status.extend(self.shutdown_status());
        status.extend(self.missing_tags(&id, request, image, cx));
        let missing_topics = topics.missing.clone();
        Ok(StreamsHeartbeatResponse { status, missing_topics, ..self.response(&id, &before, request, image, cx) })
    }

    fn has_topology(&self, topology: &Arc<Topology>) -> bool {
        self.state.latest().topology.as_ref().is_some_and(|known| Arc::ptr_eq(known, topology))
    }

    /// Checks the member, its topology and the tasks that it owns.
    fn check(&self, request: &StreamsHeartbeatRequest, image: &MetadataImage, max: usize) -> Result<Plan, Refusal> {
        let replaced = self.check_member(request, max)?;
        let topology = match (&self.state.latest().topology, &request.topology) {
            (None, Some(new)) => Arc::clone(new),
            (Some(known), Some(new)) if known.epoch <= new.epoch && !known.is_same(new) => {
                // Apache Kafka refuses these two differences as well. They move no task and no record.
                if new.keeps_partitions_of(known, image) {
                    Arc::clone(new)
                } else if known.keeps_partitions_of(new, image) {
                    Arc::clone(known)
                } else {
                    return Err(Refusal::new(ErrorCode::InvalidRequest, "Topology updates are not supported yet."));
                }
            }
            (Some(known), _) => Arc::clone(known),
            (None, None) => {
                // Compaction or a failed write has lost the topology. A member that joins brings it again.
                let message = format!("Member {} is not a member of group {}.", request.member_id, self.id);
                return Err(Refusal::new(ErrorCode::UnknownMemberId, message));
            }
        };
        let topics = match &self.topics {
            Some((offset, topics)) if *offset == image.offset && self.has_topology(&topology) => Arc::clone(topics),
            _ => Arc::new(topics::resolve(&topology, image)?),
        };
        if topics.are_ready() {
            for tasks in [&request.active, &request.standby, &request.warmup].into_iter().flatten() {
                check_tasks(tasks, &topics)?;
            }
        }
        for offsets in [&request.task_offsets, &request.task_end_offsets].into_iter().flatten() {
            check_offsets(offsets)?;
        }
        Ok(Plan { replaced, topology, topics })
    }

    /// Stores the metadata of a member. Returns whether the group needs a new assignment. A static member that returns
    /// with another address needs none.
    fn update_member(&mut self, id: &Arc<str>, request: &StreamsHeartbeatRequest, changes: &mut Vec<Change>) -> bool {
        let member = self.state.latest().members.get(id);
        let is_new = member.is_none();
        let before = member.map(|member| member.metadata.clone()).unwrap_or_default();
        let metadata = updated(&before, request);
        if !is_new && metadata == *before {
            return false;
        }
        self.endpoint_epoch += i32::from(metadata.user_endpoint != before.user_endpoint);
        let is_relevant = metadata.topology_epoch != before.topology_epoch
            || metadata.rack_id != before.rack_id
            || metadata.client_tags != before.client_tags
            || metadata.process_id != before.process_id;
        let is_static = metadata.instance_id.is_some();
        self.state.change(Change::Member(id.clone(), Some(Arc::new(metadata))), changes);
        is_new || !is_static || is_relevant
    }

    /// Stores what a member reported about its stores. Only tasks of the topology count.
    fn store_offsets(&mut self, id: &Arc<str>, request: &StreamsHeartbeatRequest, topics: &TopologyTopics) {
        let known = |reported: &Vec<TaskOffset>| -> Offsets {
            let exists = |task: &&TaskOffset| is_task(topics, &task.subtopology, task.partition);
            let tasks = reported.iter().filter(exists);
            tasks.map(|task| ((task.subtopology.clone(), task.partition), task.offset)).collect()
        };
        let (positions, ends) =
            (request.task_offsets.as_ref().map(known), request.task_end_offsets.as_ref().map(known));
        if positions.is_some() || ends.is_some() {
            let offsets = self.offsets.entry(id.clone()).or_default();
            offsets.positions = positions.unwrap_or_else(|| std::mem::take(&mut offsets.positions));
            offsets.ends = ends.unwrap_or_else(|| std::mem::take(&mut offsets.ends));
        }
    }

    /// Starts a new group epoch if asked to, or if the topics or the configuration changed. Returns whether it did.
    fn update_epoch(
        &mut self,
        bump: bool,
        topology: &Topology,
        topics: &TopologyTopics,
        image: &MetadataImage,
        changes: &mut Vec<Change>,
        cx: &Context<'_>,
    ) -> bool {
        let before = &self.state.latest().group;
        let is_checked = self.topics.as_ref().is_some_and(|(offset, _)| *offset == image.offset);
        let next = GroupMetadata {
            epoch: before.epoch.saturating_add(1),
            metadata_hash: if is_checked {
                before.metadata_hash
            } else {
                metadata_hash(topology.required_topics(), image)
            },
            validated_topology_epoch: if topics.are_ready() { topology.epoch } else { NO_TOPOLOGY },
            assignment_configs: cx.config.streams.assignment_configs(image, &self.id),
            description_epochs: before.description_epochs,
        };
        let is_due = bump || next != (GroupMetadata { epoch: next.epoch, ..before.clone() });
        if is_due {
            tracing::debug!(group = %self.id, epoch = next.epoch, "new group epoch");
            self.state.change(Change::Group(Some(next)), changes);
        }
        is_due
    }

    /// Delays the first rebalance of an empty group, so that members that start together share it.
    fn delay_first_rebalance(&mut self, image: &MetadataImage, cx: &mut Context<'_>) {
        let delay_ms = cx.config.streams.initial_rebalance_delay_ms(image, &self.id);
        self.is_delayed = delay_ms > 0;
        if self.is_delayed {
            cx.schedule(Timer::FirstStreamsRebalance(self.id.clone()), delay_ms);
        }
    }

    /// Ends the delay of the first rebalance.
    pub(crate) fn end_delay(&mut self, image: &MetadataImage, changes: &mut Vec<Change>, cx: &Context<'_>) {
        self.is_delayed = false;
        if let Some((_, topics)) = self.topics.clone().filter(|_| !self.is_empty()) {
            self.update_target(&topics, image, changes, cx);
        }
    }

    /// Computes a target assignment for the current group epoch. Returns why that must wait.
    fn update_target(
        &mut self,
        topics: &TopologyTopics,
        image: &MetadataImage,
        changes: &mut Vec<Change>,
        cx: &Context<'_>,
    ) -> Option<(StatusCode, String)> {
        let delayed =
            |by: &str| Some((StatusCode::AssignmentDelayed, format!("Assignment delayed due to the configured {by}.")));
        if self.is_delayed {
            return delayed("initial rebalance delay");
        }
        let state = self.state.latest();
        if state.group.epoch <= state.assignment_epoch {
            return None;
        }
        let age_ms = cx.now.wall_ms.saturating_sub(state.assigned_at_ms);
        // A negative age comes from a clock that was set back.
        if (0..cx.config.streams.assignment_interval_ms(image, &self.id)).contains(&age_ms) {
            return delayed("assignment interval");
        }
        let (epoch, timestamp_ms) = (state.group.epoch, cx.now.wall_ms);
        let assignment = self.compute_target(topics, image, cx);
        for (id, tasks) in assignment {
            if self.state.latest().targets.get(&id).is_none_or(|before| **before != tasks) {
                self.state.change(Change::TargetMember(id, Some(Arc::new(tasks))), changes);
            }
        }
        tracing::debug!(group = %self.id, epoch, "new target assignment");
        self.state.change(Change::Target(Some(TargetMetadata { epoch, timestamp_ms })), changes);
        None
    }

    /// Runs the assignor. No member gets tasks before all topics exist.
    fn compute_target(
        &self,
        topics: &TopologyTopics,
        image: &MetadataImage,
        cx: &Context<'_>,
    ) -> BTreeMap<Arc<str>, TaskAssignment> {
        let (state, nothing) = (self.state.latest(), BTreeMap::new());
        let members = state.members.iter().map(|(id, member)| AssignorMember {
            id,
            process_id: &member.metadata.process_id,
            tags: &member.metadata.client_tags,
            previous: state.targets.get(id).map(|target| &**target),
            offsets: self.offsets.get(id),
        });
        assignor::assign(&Spec {
            members: members.collect(),
            subtopologies: if topics.are_ready() { &topics.tasks } else { &nothing },
            standby_replicas: cx.config.streams.standby_replicas(image, &self.id),
            rack_tags: &cx.config.streams.rack_tags(image, &self.id),
        })
    }

    /// Moves a member towards its target assignment.
    fn reconcile(
        &mut self,
        id: &Arc<str>,
        request: &StreamsHeartbeatRequest,
        changes: &mut Vec<Change>,
        cx: &mut Context<'_>,
    ) {
        let state = self.state.latest();
        let Some(member) = state.members.get(id).filter(|member| !state.is_reconciled(member)) else { return };
        let target = state.targets.get(id).filter(|_| !self.is_delayed).cloned().unwrap_or_default();
        let owned = owned(request);
        let next = Reconciliation {
            target: &target,
            target_epoch: state.assignment_epoch,
            owned: owned.as_ref(),
            process_id: &member.metadata.process_id,
            holders: &|task: &Task| state.other_holders(task, id).collect(),
        }
        .next(&member.current);
        if next == *member.current {
            return;
        }
        let timer = Timer::Rebalance(self.id.clone(), id.clone());
        if next.state == MemberState::UnrevokedTasks {
            cx.schedule(timer, i64::from(member.metadata.rebalance_timeout_ms));
        } else {
            cx.cancel(&timer);
        }
        self.state.change(Change::Current(id.clone(), Some(Arc::new(next))), changes);
    }

    /// The epochs, intervals, tasks and endpoints of a response.
    fn response(
        &mut self,
        id: &Arc<str>,
        before: &super::state::Member,
        request: &StreamsHeartbeatRequest,
        image: &MetadataImage,
        cx: &Context<'_>,
    ) -> StreamsHeartbeatResponse {
        let member = self.state.latest().members.get(id).cloned().unwrap_or_default();
        let tasks = member.current.assigned.tasks();
        let tasks_changed = tasks != before.current.assigned.tasks();
        self.endpoint_epoch += i32::from(tasks_changed && member.metadata.user_endpoint.is_some());
        let config = &cx.config.streams;
        let as_i32 = |ms: i64| i32::try_from(ms).unwrap_or(i32::MAX);
        let knows_endpoints = self.endpoint_epoch == request.endpoint_epoch;
        // The response that gave the member its tasks can have been lost.
        let knows_tasks = !tasks_changed && owned(request).is_none_or(|owned| owned == tasks);
        StreamsHeartbeatResponse {
            member_id: id.to_string(),
            member_epoch: member.current.epoch,
            heartbeat_interval_ms: as_i32(config.heartbeat_interval_ms(image, &self.id)),
            task_offset_interval_ms: as_i32(config.task_offset_interval_ms(image, &self.id)),
            acceptable_recovery_lag: config.acceptable_recovery_lag(image, &self.id),
            tasks: (request.member_epoch == JOIN_EPOCH || !knows_tasks).then_some(tasks),
            endpoint_epoch: self.endpoint_epoch,
            endpoints: (!knows_endpoints).then(|| self.endpoints(id, image)),
            ..StreamsHeartbeatResponse::error(ErrorCode::None, None)
        }
    }

    fn stale_topology(&self, id: &str) -> Status {
        let state = self.state.latest();
        let own = state.members.get(id).map_or(0, |member| member.metadata.topology_epoch);
        let current = state.topology.as_ref().map_or(0, |topology| topology.epoch);
        let detail = format!("The member's topology epoch {own} is behind the group's topology epoch {current}.");
        if own < current { vec![(StatusCode::StaleTopology, detail)] } else { Vec::new() }
    }

    /// Names the rack tags that the member lacks. Older clients do not know the status.
    fn missing_tags(
        &self,
        id: &str,
        request: &StreamsHeartbeatRequest,
        image: &MetadataImage,
        cx: &Context<'_>,
    ) -> Option<(StatusCode, String)> {
        let member = self.state.latest().members.get(id).filter(|_| request.missing_tags_supported)?;
        let mut tags = cx.config.streams.rack_tags(image, &self.id);
        tags.retain(|tag| !member.metadata.client_tags.contains_key(tag));
        let detail = format!(
            "Missing required client tags for rack-aware standby assignment: [{}]. Configure them via 'client.tag.<tagKey>' in your \
             Streams config.",
            tags.join(", ")
        );
        (!tags.is_empty()).then_some((StatusCode::MissingClientTags, detail))
    }
}

/// The metadata of a member with the changes of a request.
fn updated(before: &MemberMetadata, request: &StreamsHeartbeatRequest) -> MemberMetadata {
    let or = |new: &Option<String>, old: &Option<String>| new.clone().or_else(|| old.clone());
    let is_joining = request.member_epoch == JOIN_EPOCH;
    let endpoint_before = before.user_endpoint.clone().filter(|_| !is_joining);
    MemberMetadata {
        instance_id: or(&request.instance_id, &before.instance_id),
        rack_id: or(&request.rack_id, &before.rack_id),
        client_id: request.client_id.clone(),
        client_host: request.client_host.clone(),
        rebalance_timeout_ms: request.rebalance_timeout_ms.unwrap_or(before.rebalance_timeout_ms),
        topology_epoch: request.topology.as_ref().map_or(before.topology_epoch, |topology| topology.epoch),
        process_id: request.process_id.as_deref().map_or_else(|| before.process_id.clone(), Arc::from),
        user_endpoint: request.user_endpoint.clone().or(endpoint_before),
        client_tags: request.client_tags.clone().unwrap_or_else(|| before.client_tags.clone()),
    }
}

/// The tasks that a member owns, if it said so for every role.
fn owned(request: &StreamsHeartbeatRequest) -> Option<TaskAssignment> {
    let (active, standby, warmup) = (request.active.clone()?, request.standby.clone()?, request.warmup.clone()?);
    Some(TaskAssignment { active, standby, warmup })
}

fn is_task(topics: &TopologyTopics, subtopology: &str, partition: i32) -> bool {
    topics.tasks.get(subtopology).is_some_and(|tasks| (0..tasks.count).contains(&partition))
}

fn check_tasks(tasks: &Tasks, topics: &TopologyTopics) -> Result<(), Refusal> {
    for (subtopology, partitions) in tasks {
        let Some(known) = topics.tasks.get(subtopology) else {
            let message = format!("Subtopology {subtopology} does not exist in the topology.");
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        };
        if let Some(partition) = partitions.iter().find(|partition| !(0..known.count).contains(*partition)) {
            let message = format!(
                "Task {partition} for subtopology {subtopology} is invalid. Number of tasks for this subtopology: {}",
                known.count
            );
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
    }
    Ok(())
}

fn check_offsets(offsets: &[TaskOffset]) -> Result<(), Refusal> {
    let mut seen = std::collections::BTreeSet::new();
    match offsets.iter().find(|task| !seen.insert((&task.subtopology, task.partition))) {
        None => Ok(()),
        Some(TaskOffset { subtopology, partition, .. }) => {
            let message = format!(
                "Task offsets contain a duplicate entry for subtopology {subtopology} and partition {partition}."
            );
            Err(Refusal::new(ErrorCode::InvalidRequest, message))
        }
    }
}
