//! Reads of a consumer group: ConsumerGroupDescribe, ListGroups, and the checks of OffsetCommit and OffsetFetch.

use ottla_protocol::{ErrorCode, Uuid};

use super::ConsumerGroup;
use super::state::Member;
use crate::group::api::{DescribedConsumerGroup, DescribedConsumerMember, ListedGroup, OffsetCommitRequest};

impl ConsumerGroup {
    /// ConsumerGroupDescribe.
    pub(crate) fn describe(&self, supported_assignors: &[String]) -> DescribedConsumerGroup {
        let state = self.committed();
        let members = state.members.iter().map(|(id, member)| DescribedConsumerMember {
            member_id: id.to_string(),
            instance_id: member.metadata.instance_id.clone(),
            rack_id: member.metadata.rack_id.clone(),
            epoch: member.current.epoch,
            client_id: member.metadata.client_id.clone(),
            client_host: member.metadata.client_host.clone(),
            topics: member.metadata.topics.iter().cloned().collect(),
            regex: member.metadata.regex.clone(),
            assignment: member.current.held_partitions(),
            target: state.targets.get(id).map(|target| (**target).clone()).unwrap_or_default(),
            is_classic: member.metadata.classic.is_some(),
        });
        DescribedConsumerGroup {
            error: ErrorCode::None,
            error_message: None,
            state: state.group_state().name(),
            epoch: state.epoch,
            assignment_epoch: state.assignment_epoch,
            assignor: state.preferred_assignor(supported_assignors).to_owned(),
            members: members.collect(),
        }
    }

    /// ListGroups.
    pub(crate) fn list(&self) -> ListedGroup {
        ListedGroup {
            group_id: self.id().to_string(),
            protocol_type: "consumer".to_owned(),
            state: self.committed().group_state().name(),
            group_type: "consumer",
            members: self.committed().members.len(),
        }
    }

    /// Checks whether a client may commit offsets. An administrator may while the group is empty. A transactional
    /// producer need not name the member: versions before 3 cannot.
    pub(crate) fn validate_commit(
        &self,
        request: &OffsetCommitRequest,
        is_transactional: bool,
    ) -> Result<(), ErrorCode> {
        if request.generation_id < 0 && self.is_empty() || is_transactional && request.names_nobody() {
            return Ok(());
        }
        let member = self.latest().members.get(request.member_id.as_str()).ok_or(ErrorCode::UnknownMemberId)?;
        // The first version with STALE_MEMBER_EPOCH also introduced GROUP_ID_NOT_FOUND.
        if !is_transactional && member.metadata.classic.is_none() && !request.group_id_not_found_supported {
            return Err(ErrorCode::UnsupportedVersion);
        }
        let topics = request.topics.iter();
        let partitions = topics.flat_map(|topic| topic.partitions.iter().map(|p| (topic.topic_id, p.partition)));
        validate_epoch(member, request.generation_id, partitions)
    }

    /// Checks whether a client may fetch offsets. Only members name an id and an epoch.
    pub(crate) fn validate_fetch(&self, member_id: Option<&str>, member_epoch: i32) -> Result<(), ErrorCode> {
        if member_id.is_none() && member_epoch < 0 {
            return Ok(());
        }
        let member = self.committed().members.get(member_id.unwrap_or_default()).ok_or(ErrorCode::UnknownMemberId)?;
        validate_epoch(member, member_epoch, std::iter::once((Uuid::ZERO, -1)))
    }
}

/// Checks a member epoch. An older one is valid for partitions that the member has held since then (KIP-1251): its
/// commit may have been sent before the member heard of the new epoch.
fn validate_epoch(
    member: &Member,
    epoch: i32,
    mut partitions: impl Iterator<Item = (Uuid, i32)>,
) -> Result<(), ErrorCode> {
    let current = &member.current;
    if epoch == current.epoch {
        return Ok(());
    }
    let stale =
        if member.metadata.classic.is_some() { ErrorCode::IllegalGeneration } else { ErrorCode::StaleMemberEpoch };
    let has_held = |(topic, partition)| current.assignment_epoch(topic, partition).is_some_and(|since| epoch >= since);
    if epoch < current.epoch && partitions.all(has_held) { Ok(()) } else { Err(stale) }
}
