//! Converts a classic group into a consumer group while its members are running: the first consumer with
//! `group.protocol=consumer` triggers it.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_metadata::image::MetadataImage;
use ottla_protocol::{ErrorCode, Uuid};

use super::records::{Change, GroupMetadata, TargetMetadata};
use super::state::{Assigned, ClassicMember, CurrentAssignment, MemberMetadata, MemberState, Partitions};
use super::{ConsumerGroup, Refusal, embedded, topics};
use crate::group::classic::{self, ClassicGroup};
use crate::group::config::ConsumerGroupConfig;

impl ConsumerGroup {
    /// Creates the consumer group of a classic one. The members keep their partitions, in an epoch equal to the
    /// generation.
    ///
    /// # Errors
    /// GROUP_ID_NOT_FOUND with the reason why the group stays classic.
    pub(crate) fn from_classic(
        classic: &ClassicGroup,
        id: &Arc<str>,
        image: &MetadataImage,
        changes: &mut Vec<Change>,
        config: &ConsumerGroupConfig,
    ) -> Result<Self, Refusal> {
        let refusal = |reason: &str| {
            let message = format!("Cannot upgrade classic group {id} to consumer group because {reason}.");
            Refusal::new(ErrorCode::GroupIdNotFound, message)
        };
        check_upgrade(classic, config).map_err(refusal)?;
        let mut held = BTreeSet::new();
        let members: Option<Vec<_>> = classic.members().map(|m| convert(m, classic, image, &mut held)).collect();
        let mut group = Self::new(id.clone());
        let epoch = classic.generation_id();
        let members = members.ok_or_else(|| refusal("a subscription or an assignment cannot be decoded"))?;
        for (id, metadata, _) in &members {
            group.state.change(Change::Member(id.clone(), Some(Arc::new(metadata.clone()))), changes);
        }
        let metadata_hash = topics::metadata_hash(group.latest().all_subscribed_topics(), image);
        group.state.change(Change::Group(Some(GroupMetadata { epoch, metadata_hash })), changes);
        for (id, _, partitions) in &members {
            group.state.change(Change::TargetMember(id.clone(), Some(Arc::new(partitions.clone()))), changes);
        }
        group.state.change(Change::Target(Some(TargetMetadata { epoch, timestamp_ms: 0 })), changes);
        for (id, _, partitions) in members {
            let since_epoch = |partitions: BTreeSet<i32>| partitions.into_iter().map(|p| (p, epoch)).collect();
            let assigned: Assigned = partitions.into_iter().map(|(topic, of)| (topic, since_epoch(of))).collect();
            let current = CurrentAssignment {
                epoch,
                previous_epoch: epoch,
                state: MemberState::Stable,
                assigned,
                pending_revocation: Assigned::new(),
            };
            group.state.change(Change::Current(id, Some(Arc::new(current))), changes);
        }
        Ok(group)
    }
}

/// Checks that a classic group with members may become a consumer group.
fn check_upgrade(group: &ClassicGroup, config: &ConsumerGroupConfig) -> Result<(), &'static str> {
    if !config.is_upgrade_enabled {
        Err("group.consumer.migration.policy does not allow it")
    } else if !group.is_consumer_group() {
        Err("its members are not consumers")
    } else if group.members().len() > config.max_size {
        Err("it has more members than group.consumer.max.size")
    } else if group.members().any(|member| embedded::has_user_data(&member.assignment)) {
        // The assignments of the coordinator would lack the data. Clients get the same message from Kafka.
        Err("an unsupported custom assignor is in use. Please refer to the documentation or switch to a default \
             assignor before re-attempting the upgrade")
    } else {
        Ok(())
    }
}

/// The metadata and the partitions of a classic member. While the group rebalances, a cooperative member still uses the
/// partitions that it reported with JoinGroup.
fn convert(
    member: &classic::Member,
    group: &ClassicGroup,
    image: &MetadataImage,
    held: &mut BTreeSet<(Uuid, i32)>,
) -> Option<(Arc<str>, MemberMetadata, Partitions)> {
    let bytes = match group.protocol_name() {
        Some(protocol) => member.metadata(protocol),
        None => member.protocols.first()?.metadata.clone(),
    };
    let subscription = embedded::subscription(&bytes, image)?;
    let mut partitions = embedded::assigned(&member.assignment, image)?;
    if partitions.is_empty() {
        partitions = subscription.owned;
    }
    for (topic, of_topic) in &mut partitions {
        of_topic.retain(|partition| held.insert((*topic, *partition)));
    }
    partitions.retain(|_, of_topic| !of_topic.is_empty());
    let metadata = MemberMetadata {
        instance_id: member.group_instance_id.clone(),
        rack_id: subscription.rack_id,
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        topics: subscription.topics,
        regex: String::new(),
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        assignor: None,
        classic: Some(ClassicMember {
            session_timeout_ms: member.session_timeout_ms,
            protocols: member.protocols.clone(),
        }),
    };
    Some((member.id.clone(), metadata, partitions))
}
