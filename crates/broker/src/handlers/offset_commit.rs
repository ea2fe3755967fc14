//! OffsetCommit (8), versions 2-10: commits offsets of a group.
//!
//! * Unknown topics and partitions: UNKNOWN_TOPIC_OR_PARTITION; the others are committed. Since version 10 the request
//!   has topic ids, and an unknown one is UNKNOWN_TOPIC_ID (KIP-848).
//! * The committed record has the topic id also if the request has the name, as in Kafka 4.4.
//! * Versions 2 to 4 have a retention time; -1 means `offsets.retention.minutes`.
//! * Since version 7: static members (KIP-345). Since version 9 an unknown group is GROUP_ID_NOT_FOUND, before that
//!   ILLEGAL_GENERATION.
//! * An error of the group applies to every partition.

use ottla_audit::{Action, Kind, Outcome};
use ottla_coordinator::group::api::{CommitPartition, CommitTopic, OffsetCommitRequest as Commit, TopicResult};
use ottla_metadata::config::link;
use ottla_metadata::image::{MetadataImage, TopicImage};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_protocol::messages::offset_commit_response::{
    OffsetCommitResponse, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use serde_json::Value;

use crate::context::{BrokerRequest, CloseReason, HandlerResult};
use crate::security::authorizer::{Operation, Resource};

/// Errors found before the coordinator runs, in request order. `None` for partitions that the coordinator decides.
pub(super) type Verdicts = Vec<Vec<Option<ErrorCode>>>;

/// First version with topic ids.
const TOPIC_IDS: i16 = 10;

pub(crate) async fn handle(cx: &BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let request: OffsetCommitRequest<'_> = cx.decode()?;
    let (mut verdicts, topics) = judge(cx, &cx.broker.image(), &request, cx.version >= TOPIC_IDS);
    if !topics.is_empty() {
        let commit = commit_of(cx, &request, topics);
        fill(&mut verdicts, cx.broker.groups.request(request.group_id, commit).await);
    }
    if request.generation_id_or_member_epoch < 0 && cx.server.audit.is_enabled() {
        audit(cx, &request, &verdicts);
    }
    answer(cx, &request, &verdicts)
}

/// An offset reset is the same request as a commit of a consumer that has not joined its group. The offsets are
/// recorded only for the client IDs of administrative tools, so that the commits of a consumer share one event.
fn audit(cx: &BrokerRequest, request: &OffsetCommitRequest<'_>, verdicts: &Verdicts) {
    const TOOLS: [&str; 3] = ["ottla-cli", "ottla-tools", "ottla-console"];
    let is_tool = cx.client_id().is_some_and(|id| id.starts_with("adminclient-") || TOOLS.contains(&id));
    let (image, mut details) = (cx.server.image(), Value::Null);
    for (topic, row) in request.topics.iter().zip(verdicts) {
        let name = image.topics.by_id(topic.topic_id).map_or(topic.name, |known| &known.name);
        for (partition, _) in topic.partitions.iter().zip(row).filter(|(_, code)| **code == Some(ErrorCode::None)) {
            match is_tool {
                true => details[format!("{name}-{}", partition.partition_index)] = partition.committed_offset.into(),
                false => details[name] = "committed".into(),
            }
        }
    }
    if !details.is_null() {
        let action = Action::new(cx.api.name(), "Group", request.group_id).with(details);
        cx.server.audit.count(cx.connection.event(Kind::Change, action).with(Outcome::Success, None));
    }
}

/// Separates unknown and unauthorized partitions from those to commit.
pub(super) fn judge(
    cx: &BrokerRequest,
    image: &MetadataImage,
    request: &OffsetCommitRequest<'_>,
    has_topic_ids: bool,
) -> (Verdicts, Vec<CommitTopic>) {
    let allowed = cx.authorized(Operation::Read, Resource::Group(request.group_id))
        && !link::is_outdated(&image.configs, cx.client_id());
    let mut verdicts = Vec::with_capacity(request.topics.len());
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in &request.topics {
        let known =
            if allowed { find(cx, image, topic, has_topic_ids) } else { Err(ErrorCode::GroupAuthorizationFailed) };
        let known = known.and_then(|known| check_checkpoint(cx, request.group_id, &known.name).map(|()| known));
        let verdict = |p: &OffsetCommitRequestPartition<'_>| match known {
            Err(code) => Some(code),
            Ok(t) if !t.partitions.contains_key(&p.partition_index) => Some(ErrorCode::UnknownTopicOrPartition),
            Ok(_) => None,
        };
        let row: Vec<_> = topic.partitions.iter().map(verdict).collect();
        let for_the_group = topic.partitions.iter().zip(&row).filter(|(_, verdict)| verdict.is_none());
        let partitions: Vec<_> = for_the_group.map(|(p, _)| commit_partition(p)).collect();
        if let (Ok(known), false) = (known, partitions.is_empty()) {
            topics.push(CommitTopic { name: known.name.to_string(), topic_id: known.id, partitions });
        }
        verdicts.push(row);
    }
    (verdicts, topics)
}

/// A checkpoint of delayed delivery decides which records the brokers deliver and delete, so Read is not sufficient.
fn check_checkpoint(cx: &BrokerRequest, group: &str, topic: &str) -> Result<(), ErrorCode> {
    let target = group.strip_prefix("ottla-delay-");
    let is_checkpoint = target.is_some() && target == topic.strip_suffix(".later");
    if is_checkpoint && !cx.authorized(Operation::Delete, Resource::Topic(topic)) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    Ok(())
}

fn find<'a>(
    cx: &BrokerRequest,
    image: &'a MetadataImage,
    topic: &OffsetCommitRequestTopic<'_>,
    has_topic_ids: bool,
) -> Result<&'a TopicImage, ErrorCode> {
    if has_topic_ids {
        let known = image.topics.by_id(topic.topic_id).ok_or(ErrorCode::UnknownTopicId)?;
        let allowed = cx.authorized(Operation::Read, Resource::Topic(&known.name));
        return if allowed { Ok(known) } else { Err(ErrorCode::TopicAuthorizationFailed) };
    }
    if !cx.authorized(Operation::Read, Resource::Topic(topic.name)) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    image.topics.by_name(topic.name).map(|t| &**t).ok_or(ErrorCode::UnknownTopicOrPartition)
}

fn commit_partition(p: &OffsetCommitRequestPartition<'_>) -> CommitPartition {
    CommitPartition {
        partition: p.partition_index,
        offset: p.committed_offset,
        leader_epoch: p.committed_leader_epoch,
        metadata: p.committed_metadata.unwrap_or_default().to_owned(),
    }
}

/// The request to the coordinator.
pub(super) fn commit_of(cx: &BrokerRequest, request: &OffsetCommitRequest<'_>, topics: Vec<CommitTopic>) -> Commit {
    Commit {
        group_id: request.group_id.to_owned(),
        generation_id: request.generation_id_or_member_epoch,
        member_id: request.member_id.to_owned(),
        group_instance_id: request.group_instance_id.map(str::to_owned),
        retention_time_ms: (request.retention_time_ms != -1).then_some(request.retention_time_ms),
        group_id_not_found_supported: cx.version >= 9,
        topics,
    }
}

/// Fills in the results of the coordinator, or its error for all.
pub(super) fn fill(verdicts: &mut Verdicts, results: Result<Vec<TopicResult>, ErrorCode>) {
    let open = verdicts.iter_mut().flatten().filter(|verdict| verdict.is_none());
    match results {
        Ok(results) => {
            let codes = results.iter().flat_map(|topic| &topic.partitions).map(|(_, code)| *code);
            open.zip(codes).for_each(|(verdict, code)| *verdict = Some(code));
        }
        Err(code) => open.for_each(|verdict| *verdict = Some(code)),
    }
}

fn answer(
    cx: &BrokerRequest,
    request: &OffsetCommitRequest<'_>,
    verdicts: &Verdicts,
) -> Result<HandlerResult, CloseReason> {
    let mut topics = Vec::with_capacity(request.topics.len());
    for (topic, row) in request.topics.iter().zip(verdicts) {
        let mut partitions = Vec::with_capacity(row.len());
        for (partition, verdict) in topic.partitions.iter().zip(row) {
            let code = verdict.unwrap_or(ErrorCode::UnknownServerError);
            cx.count_error(code);
            partitions.push(OffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code: code.code(),
                ..OffsetCommitResponsePartition::default()
            });
        }
        topics.push(OffsetCommitResponseTopic {
            name: topic.name,
            topic_id: topic.topic_id,
            partitions,
            ..OffsetCommitResponseTopic::default()
        });
    }
    cx.answer(&OffsetCommitResponse { topics, ..OffsetCommitResponse::default() })
}
