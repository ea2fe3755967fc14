//! OffsetDelete (47), version 0: deletes committed offsets of a group (KIP-496).
//!
//! * A topic that members subscribe to: GROUP_SUBSCRIBED_TO_TOPIC. A group with members that are not consumers:
//!   NON_EMPTY_GROUP. An unknown group: GROUP_ID_NOT_FOUND. An unknown topic or partition: UNKNOWN_TOPIC_OR_PARTITION.
//! * Deleting an offset that was never committed succeeds.

use ottla_coordinator::group::api::OffsetDeleteRequest as Delete;
use ottla_metadata::image::MetadataImage;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::offset_delete_request::{OffsetDeleteRequest, OffsetDeleteRequestTopic};
use ottla_protocol::messages::offset_delete_response::{
    OffsetDeleteResponse, OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};

use crate::context::{BrokerRequest, CloseReason, HandlerResult};
use crate::security::authorizer::{Operation, Resource};

/// Errors found before the coordinator runs, in request order. `None` for partitions that the coordinator decides.
type Verdicts = Vec<Vec<Option<ErrorCode>>>;

pub(crate) async fn handle(cx: &BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let request: OffsetDeleteRequest<'_> = cx.decode()?;
    if !cx.authorized(Operation::Delete, Resource::Group(request.group_id)) {
        return refuse(cx, ErrorCode::GroupAuthorizationFailed);
    }
    if request.group_id.is_empty() {
        return refuse(cx, ErrorCode::InvalidGroupId);
    }
    let mut verdicts = judge(cx, &cx.broker.image(), &request);
    let topics = for_the_group(&request, &verdicts);
    // An error of the group takes precedence, so the coordinator is asked even if no partition is left.
    match delete(cx, request.group_id, topics).await {
        Ok(codes) => {
            let open = verdicts.iter_mut().flatten().filter(|verdict| verdict.is_none());
            open.zip(codes).for_each(|(verdict, code)| *verdict = Some(code));
        }
        Err(code) => return refuse(cx, code),
    }
    answer(cx, &request, &verdicts)
}

fn refuse(cx: &BrokerRequest, code: ErrorCode) -> Result<HandlerResult, CloseReason> {
    cx.count_error(code);
    cx.answer(&OffsetDeleteResponse { error_code: code.code(), ..OffsetDeleteResponse::default() })
}

fn judge(cx: &BrokerRequest, image: &MetadataImage, request: &OffsetDeleteRequest<'_>) -> Verdicts {
    let of_topic = |topic: &OffsetDeleteRequestTopic<'_>| {
        let allowed = cx.authorized(Operation::Read, Resource::Topic(topic.name));
        let known = image.topics.by_name(topic.name);
        let of_partition = |index: i32| match known {
            _ if !allowed => Some(ErrorCode::TopicAuthorizationFailed),
            Some(known) if known.partitions.contains_key(&index) => None,
            Some(_) | None => Some(ErrorCode::UnknownTopicOrPartition),
        };
        topic.partitions.iter().map(|p| of_partition(p.partition_index)).collect()
    };
    request.topics.iter().map(of_topic).collect()
}

fn for_the_group(request: &OffsetDeleteRequest<'_>, verdicts: &Verdicts) -> Vec<(String, Vec<i32>)> {
    let open = |(topic, row): (&OffsetDeleteRequestTopic<'_>, &Vec<Option<ErrorCode>>)| {
        let open = topic.partitions.iter().zip(row).filter(|(_, verdict)| verdict.is_none());
        (topic.name.to_owned(), open.map(|(p, _)| p.partition_index).collect::<Vec<_>>())
    };
    request.topics.iter().zip(verdicts).map(open).filter(|(_, partitions)| !partitions.is_empty()).collect()
}

async fn delete(cx: &BrokerRequest, group: &str, topics: Vec<(String, Vec<i32>)>) -> Result<Vec<ErrorCode>, ErrorCode> {
    let response = cx.broker.groups.request(group, Delete { group_id: group.to_owned(), topics }).await?;
    match response.error {
        ErrorCode::None => Ok(response.topics.into_iter().flat_map(|t| t.partitions).map(|(_, code)| code).collect()),
        code => Err(code),
    }
}

fn answer(
    cx: &BrokerRequest,
    request: &OffsetDeleteRequest<'_>,
    verdicts: &Verdicts,
) -> Result<HandlerResult, CloseReason> {
    let mut topics = Vec::with_capacity(request.topics.len());
    for (topic, row) in request.topics.iter().zip(verdicts) {
        let mut partitions = Vec::with_capacity(row.len());
        for (partition, verdict) in topic.partitions.iter().zip(row) {
            let code = verdict.unwrap_or(ErrorCode::UnknownServerError);
            cx.count_error(code);
            partitions.push(OffsetDeleteResponsePartition {
                partition_index: partition.partition_index,
                error_code: code.code(),
                ..OffsetDeleteResponsePartition::default()
            });
        }
        topics.push(OffsetDeleteResponseTopic { name: topic.name, partitions, ..OffsetDeleteResponseTopic::default() });
    }
    cx.answer(&OffsetDeleteResponse { topics, ..OffsetDeleteResponse::default() })
}
