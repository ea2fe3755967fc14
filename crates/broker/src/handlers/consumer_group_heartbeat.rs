//! ConsumerGroupHeartbeat (68), versions 0-1: a consumer with `group.protocol=consumer` joins its group, renews its
//! session, gets its partitions, and leaves (KIP-848).
//!
//! * Without the consumer protocol (`group.version` 0, or `group.coordinator.rebalance.protocols` without `consumer`):
//!   UNSUPPORTED_VERSION, on which librdkafka reports a fatal error.
//! * FENCED_MEMBER_EPOCH and UNKNOWN_MEMBER_ID make a member rejoin without partitions. UNRELEASED_INSTANCE_ID: another
//!   member holds the instance id.
//! * Since version 1 the member generates its id (KIP-1082), and can subscribe to a regular expression. In version 0
//!   the response has the id.
//! * Describe on each topic that the member names: else TOPIC_AUTHORIZATION_FAILED. A regular expression matches only
//!   topics with it.

use std::sync::Arc;

use ottla_coordinator::group::api::{
    ConsumerHeartbeatRequest as Beat, ConsumerHeartbeatResponse as Answer, JOIN_EPOCH, Partitions, TopicFilter,
};
use ottla_env::random;
use ottla_protocol::messages::consumer_group_heartbeat_request::ConsumerGroupHeartbeatRequest;
use ottla_protocol::messages::consumer_group_heartbeat_response::{
    Assignment, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use ottla_protocol::{ErrorCode, Uuid};

use super::join_group::java_address;
use crate::context::{BrokerRequest, CloseReason, HandlerResult};
use crate::groups;
use crate::security::authorizer::{Operation, Resource};

pub(crate) async fn handle(cx: &BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let request: ConsumerGroupHeartbeatRequest<'_> = cx.decode()?;
    let response = heartbeat(cx, &request).await.unwrap_or_else(|code| Answer::error(code, None));
    cx.count_error(response.error);
    let topic = |(topic_id, partitions): (&Uuid, &std::collections::BTreeSet<i32>)| TopicPartitions {
        topic_id: *topic_id,
        partitions: partitions.iter().copied().collect(),
        ..TopicPartitions::default()
    };
    let assignment = response.assignment.as_ref().map(|assignment| Assignment {
        topic_partitions: assignment.iter().map(topic).collect(),
        ..Assignment::default()
    });
    cx.answer(&ConsumerGroupHeartbeatResponse {
        error_code: response.error.code(),
        error_message: response.error_message.as_deref(),
        member_id: response.member_id.as_deref(),
        member_epoch: response.member_epoch,
        heartbeat_interval_ms: response.heartbeat_interval_ms,
        assignment,
        ..ConsumerGroupHeartbeatResponse::default()
    })
}

async fn heartbeat(cx: &BrokerRequest, request: &ConsumerGroupHeartbeatRequest<'_>) -> Result<Answer, ErrorCode> {
    if !cx.authorized(Operation::Read, Resource::Group(request.group_id)) {
        return Err(ErrorCode::GroupAuthorizationFailed);
    }
    if !groups::serves_consumer_protocol(&cx.broker.config, &cx.broker.image()) {
        return Err(ErrorCode::UnsupportedVersion);
    }
    let mut topics = request.subscribed_topic_names.iter().flatten();
    if !topics.all(|topic| cx.authorized(Operation::Describe, Resource::Topic(topic))) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    if request.group_id.trim().is_empty() {
        return Ok(Answer::error(ErrorCode::InvalidRequest, Some("GroupId can't be empty.".to_owned())));
    }
    groups::arrived(cx, (request.group_id, request.member_id));
    let response = cx.broker.groups.request(request.group_id, beat(cx, request)).await?;
    let member_id = response.member_id.as_deref().unwrap_or(request.member_id);
    groups::heard_in_epoch(
        cx,
        (request.group_id, member_id, request.instance_id),
        request.member_epoch,
        response.error,
    );
    Ok(response)
}

fn beat(cx: &BrokerRequest, request: &ConsumerGroupHeartbeatRequest<'_>) -> Beat {
    let owned = |text: Option<&str>| text.map(str::to_owned);
    let (names, patterns) = (request.subscribed_topic_names.as_ref(), cx.broker.patterns.clone());
    Beat {
        group_id: request.group_id.to_owned(),
        member_id: if cx.version == 0 && request.member_id.is_empty() && request.member_epoch == JOIN_EPOCH {
            Uuid::from_random_bytes(random::bytes16()).to_string()
        } else {
            request.member_id.to_owned()
        },
        member_epoch: request.member_epoch,
        instance_id: owned(request.instance_id),
        rack_id: owned(request.rack_id),
        rebalance_timeout_ms: (request.rebalance_timeout_ms != -1).then_some(request.rebalance_timeout_ms),
        client_id: cx.client_id().unwrap_or_default().to_owned(),
        client_host: java_address(cx.connection.peer),
        topics: names.map(|names| names.iter().map(|name| (*name).to_owned()).collect()),
        regex: owned(request.subscribed_topic_regex),
        visible_topics: visible_topics(cx).with_background(move |search| patterns.detach(search)),
        assignor: owned(request.server_assignor),
        owned: request.topic_partitions.as_ref().map(|topics| {
            let mut owned = Partitions::new();
            for topic in topics {
                owned.entry(topic.topic_id).or_default().extend(&topic.partitions);
            }
            owned
        }),
    }
}

/// The topics on which the principal has Describe.
fn visible_topics(cx: &BrokerRequest) -> TopicFilter {
    if cx.server.config.authorizer_class_name.is_empty() {
        return TopicFilter::default();
    }
    let (server, connection) = (Arc::clone(&cx.server), Arc::clone(&cx.connection));
    TopicFilter::new(move |topic| {
        connection.with_groups(|groups| {
            server.authorizer.allows_member(connection.requester(), groups, Operation::Describe, Resource::Topic(topic))
        })
    })
}
