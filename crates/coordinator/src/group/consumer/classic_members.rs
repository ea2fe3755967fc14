//! Members of the classic protocol in a consumer group, so that consumers can change their protocol one by one
//! (KIP-848).
//!
//! ```text
//!   JoinGroup ──> the same steps as a heartbeat ──> generation = member epoch
//!   SyncGroup ──> the current assignment
//!   Heartbeat ──> REBALANCE_IN_PROGRESS if the member has to revoke partitions or can get more: it joins again
//! ```

use std::sync::Arc;

use ottla_metadata::image::MetadataImage;
use ottla_protocol::ErrorCode;

use super::heartbeat::partitions;
use super::records::Change;
use super::state::{ClassicMember, GroupState, Member, MemberMetadata, MemberState};
use super::{ConsumerGroup, embedded};
use crate::group::api::{
    HeartbeatRequest, JoinRequest, JoinResponse, LEAVE_STATIC_EPOCH, Opaque, Protocol, SyncRequest, SyncResponse,
};
use crate::group::classic::CONSUMER_PROTOCOL_TYPE;
use crate::group::context::{Context, Timer};
use crate::group::records::{StoredGroup, StoredMember};

impl ConsumerGroup {
    /// Handles JoinGroup. `id` is the member id, generated for a new member.
    pub(crate) fn classic_join(
        &mut self,
        id: &Arc<str>,
        request: JoinRequest,
        image: &MetadataImage,
        changes: &mut Vec<Change>,
        cx: &mut Context<'_>,
    ) -> Result<JoinResponse, ErrorCode> {
        // A member that joined before migration was disabled may stay: the error is fatal for a consumer.
        let is_admitted = self.latest().members.get(id).is_some_and(|member| member.metadata.classic.is_some());
        if !is_admitted && !cx.config.consumer.is_upgrade_enabled && !cx.config.consumer.is_downgrade_enabled {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        let is_new = request.member_id.is_empty();
        let holder = request.group_instance_id.as_ref().and_then(|i| self.latest().static_members.get(i)).cloned();
        let is_known = holder.is_some() || self.latest().members.contains_key(id);
        if !is_known && self.latest().members.len() >= cx.config.consumer.max_size {
            return Err(ErrorCode::GroupMaxSizeReached);
        }
        if !is_new && request.group_instance_id.is_some() {
            self.check_classic_instance(holder.as_ref(), id)?;
        }
        let protocol = self.common_protocol(id, holder.as_ref(), &request)?;
        if is_new && request.known_member_id_required && request.group_instance_id.is_none() {
            return Ok(JoinResponse::error(id, ErrorCode::MemberIdRequired));
        }
        let subscription = request.protocols.first().and_then(|p| embedded::subscription(&p.metadata, image));
        let subscription = subscription.ok_or(ErrorCode::InconsistentGroupProtocol)?;
        if is_new && let Some(holder) = holder {
            self.replace_member(&holder, id, changes, cx);
        }
        let is_new = !self.latest().members.contains_key(id);
        let (session_ms, rebalance_ms) = (request.session_timeout_ms, request.rebalance_timeout_ms);
        let metadata = MemberMetadata {
            instance_id: request.group_instance_id,
            rack_id: subscription.rack_id,
            client_id: request.client_id,
            client_host: request.client_host,
            topics: subscription.topics,
            regex: String::new(),
            rebalance_timeout_ms: rebalance_ms,
            assignor: None,
            classic: Some(ClassicMember { session_timeout_ms: session_ms, protocols: request.protocols }),
        };
        let subscription_changed = self.update_member(id, metadata, is_new, image, changes, cx);
        self.update_target(image, changes, cx);
        self.reconcile(id, Some(&subscription.owned), subscription_changed, image, changes, cx);
        let timer = |kind: fn(Arc<str>, Arc<str>) -> Timer| kind(self.id.clone(), id.clone());
        cx.cancel(&timer(Timer::ClassicJoin));
        cx.schedule(timer(Timer::Member), i64::from(session_ms));
        cx.schedule(timer(Timer::ClassicSync), i64::from(rebalance_ms));
        let epoch = self.latest().members.get(id).map_or(-1, |member| member.current.epoch);
        Ok(JoinResponse {
            error: ErrorCode::None,
            generation_id: epoch,
            protocol_type: Some(CONSUMER_PROTOCOL_TYPE.to_owned()),
            protocol_name: Some(protocol),
            ..JoinResponse::error(id, ErrorCode::None)
        })
    }

    fn check_classic_instance(&self, holder: Option<&Arc<str>>, id: &str) -> Result<(), ErrorCode> {
        match holder {
            None => Err(ErrorCode::UnknownMemberId),
            Some(holder) if **holder != *id => Err(ErrorCode::FencedInstanceId),
            Some(_) => Ok(()),
        }
    }

    /// The member's first protocol, if it has one that all other classic members support, too.
    fn common_protocol(
        &self,
        id: &Arc<str>,
        replaced: Option<&Arc<str>>,
        request: &JoinRequest,
    ) -> Result<String, ErrorCode> {
        let others = self.latest().members.iter().filter(|(other, _)| *other != id && Some(*other) != replaced);
        let others: Vec<_> = others.filter_map(|(_, member)| member.metadata.classic.as_ref()).collect();
        let is_common = |p: &&Protocol| others.iter().all(|c| c.protocols.iter().any(|other| other.name == p.name));
        if request.protocol_type != CONSUMER_PROTOCOL_TYPE || !request.protocols.iter().any(|p| is_common(&p)) {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        request.protocols.first().map(|p| p.name.clone()).ok_or(ErrorCode::InconsistentGroupProtocol)
    }

    /// The classic member of a request, in its generation.
    fn classic_member(
        &self,
        id: &str,
        instance: Option<&str>,
        generation: i32,
    ) -> Result<(&Arc<str>, &Member, &ClassicMember), ErrorCode> {
        if let Some(instance) = instance {
            self.check_classic_instance(self.latest().static_members.get(instance), id)?;
        }
        let (id, member) = self.latest().members.get_key_value(id).ok_or(ErrorCode::UnknownMemberId)?;
        let classic = member.metadata.classic.as_ref().ok_or(ErrorCode::UnknownMemberId)?;
        if member.current.epoch != generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        Ok((id, member, classic))
    }

    /// Handles SyncGroup: returns the assignment that the coordinator has computed.
    pub(crate) fn classic_sync(
        &self,
        request: &SyncRequest,
        image: &MetadataImage,
        cx: &mut Context<'_>,
    ) -> Result<SyncResponse, ErrorCode> {
        let instance = request.group_instance_id.as_deref();
        let (id, member, classic) = self.classic_member(&request.member_id, instance, request.generation_id)?;
        let name = classic.protocols.first().map(|protocol| protocol.name.as_str());
        let differs = |asked: &Option<String>, is: Option<&str>| asked.is_some() && asked.as_deref() != is;
        if differs(&request.protocol_type, Some(CONSUMER_PROTOCOL_TYPE)) || differs(&request.protocol_name, name) {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        // A member that has to revoke partitions has joined already. It joins again after the revocation.
        let is_behind = self.latest().assignment_epoch > member.current.epoch;
        if is_behind && member.current.state != MemberState::UnrevokedPartitions {
            self.await_classic_join(id, member, cx);
            return Err(ErrorCode::RebalanceInProgress);
        }
        cx.cancel(&Timer::ClassicSync(self.id.clone(), id.clone()));
        cx.schedule(Timer::Member(self.id.clone(), id.clone()), i64::from(classic.session_timeout_ms));
        let metadata = classic.protocols.first().map(|protocol| protocol.metadata.clone()).unwrap_or_default();
        let version = embedded::subscription(&metadata, image).map_or(0, |subscription| subscription.version);
        Ok(SyncResponse {
            error: ErrorCode::None,
            protocol_type: request.protocol_type.clone(),
            protocol_name: request.protocol_name.clone(),
            assignment: embedded::encode_assignment(&partitions(&member.current), version, image).into(),
        })
    }

    /// Handles Heartbeat of a classic member.
    pub(crate) fn classic_heartbeat(&self, request: &HeartbeatRequest, cx: &mut Context<'_>) -> ErrorCode {
        let instance = request.group_instance_id.as_deref();
        let found = self.classic_member(&request.member_id, instance, request.generation_id);
        let (id, member, classic) = match found {
            Ok(found) => found,
            Err(error) => return error,
        };
        cx.schedule(Timer::Member(self.id.clone(), id.clone()), i64::from(classic.session_timeout_ms));
        let must_join = match member.current.state {
            MemberState::UnrevokedPartitions | MemberState::Unknown => true,
            MemberState::UnreleasedPartitions => self.can_get_more(id, member),
            MemberState::Stable => false,
        };
        if must_join || member.current.epoch < self.latest().epoch {
            self.await_classic_join(id, member, cx);
            return ErrorCode::RebalanceInProgress;
        }
        ErrorCode::None
    }

    /// Whether all partitions that the member lacks are free.
    fn can_get_more(&self, id: &Arc<str>, member: &Member) -> bool {
        let target = self.latest().targets.get(id);
        let target = target.iter().flat_map(|target| target.iter());
        let mut wanted = target.flat_map(|(topic, partitions)| partitions.iter().map(|partition| (*topic, *partition)));
        wanted.all(|(topic, partition)| {
            let is_assigned = member.current.assigned.get(&topic).is_some_and(|of| of.contains_key(&partition));
            is_assigned || !self.latest().is_held(topic, partition)
        })
    }

    fn await_classic_join(&self, id: &Arc<str>, member: &Member, cx: &mut Context<'_>) {
        let timeout_ms = i64::from(member.metadata.rebalance_timeout_ms);
        cx.schedule_if_absent(Timer::ClassicJoin(self.id.clone(), id.clone()), timeout_ms);
    }

    /// Whether every member has its part of an assignment for the current group epoch.
    pub(crate) fn is_stable(&self) -> bool {
        matches!(self.latest().group_state(), GroupState::Stable)
    }

    /// Whether only classic members remain without `leaving`.
    pub(crate) fn is_classic_without(&self, leaving: &[Arc<str>]) -> bool {
        let mut remaining = self.latest().members.iter().filter(|(id, _)| !leaving.contains(id)).peekable();
        let is_away = |member: &Member| member.current.epoch == LEAVE_STATIC_EPOCH;
        remaining.peek().is_some() && remaining.all(|(_, member)| member.metadata.classic.is_some() && !is_away(member))
    }

    /// The members without `leaving`, as a classic group stores them, and the protocol that they share.
    pub(crate) fn to_classic(&self, leaving: &[Arc<str>], image: &MetadataImage) -> Option<StoredGroup> {
        let remaining = self.latest().members.iter().filter(|(id, _)| !leaving.contains(id));
        let members: Vec<_> = remaining.filter_map(|(id, m)| Some((id, m, m.metadata.classic.as_ref()?))).collect();
        let metadata_of = |classic: &ClassicMember, name: &str| -> Option<Opaque> {
            classic.protocols.iter().find(|protocol| protocol.name == name).map(|protocol| protocol.metadata.clone())
        };
        let mut names = members.first()?.2.protocols.iter().map(|protocol| protocol.name.as_str());
        let protocol = names.find(|name| members.iter().all(|(_, _, classic)| metadata_of(classic, name).is_some()))?;
        let stored = |(id, member, classic): &(&Arc<str>, &Member, &ClassicMember)| {
            let subscription = metadata_of(classic, protocol).unwrap_or_default();
            let version = embedded::subscription(&subscription, image).map_or(0, |subscription| subscription.version);
            StoredMember {
                member_id: id.to_string(),
                group_instance_id: member.metadata.instance_id.clone(),
                client_id: member.metadata.client_id.clone(),
                client_host: member.metadata.client_host.clone(),
                rebalance_timeout_ms: member.metadata.rebalance_timeout_ms,
                session_timeout_ms: classic.session_timeout_ms,
                subscription,
                assignment: embedded::encode_assignment(&partitions(&member.current), version, image).into(),
            }
        };
        Some(StoredGroup {
            protocol_type: CONSUMER_PROTOCOL_TYPE.to_owned(),
            generation: self.latest().epoch,
            protocol: Some(protocol.to_owned()),
            leader: members.first().map(|(id, ..)| id.to_string()),
            state_since_ms: None,
            members: members.iter().map(stored).collect(),
        })
    }
}
