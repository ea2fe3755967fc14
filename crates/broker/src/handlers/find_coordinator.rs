//! FindCoordinator (10), versions 0-6: the broker that coordinates a group or a transactional id.
//!
//! * The coordinator of a group leads its partition of `__consumer_offsets`, that of a transactional id its partition
//!   of `__transaction_state`. The first request creates the topic. While the partition has no leader:
//!   COORDINATOR_NOT_AVAILABLE, which clients retry.
//! * If the coordinator has just disconnected, the response waits briefly for the next one ([`crate::failover`]).
//! * Since version 4 a request has many keys (KIP-699).
//! * The coordinator of a share partition leads its partition of `__share_group_state` (KIP-932). Its key is
//!   `group:topicId:partition`, and needs ClusterAction on the cluster. Another key, or an unknown key type:
//!   INVALID_REQUEST.

use std::collections::BTreeSet;

use ottla_metadata::controller_channel::RequestOrigin;
use ottla_metadata::image::MetadataImage;
use ottla_protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use ottla_protocol::messages::find_coordinator_response::{Coordinator, FindCoordinatorResponse};
use ottla_protocol::{ErrorCode, Uuid};

use super::node_endpoints;
use crate::context::{BrokerRequest, CloseReason, HandlerResult};
use crate::coordinator_driver::coordinator_of;
use crate::internal_topics::{OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_TOPIC};
use crate::security::authorizer::{Operation, Resource};

const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;

/// The coordinator of a key, or an error.
struct Found {
    node_id: i32,
    host: String,
    port: i32,
    code: ErrorCode,
    message: Option<&'static str>,
}

pub(crate) async fn handle(cx: &BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let request: FindCoordinatorRequest<'_> = cx.decode()?;
    let keys = if cx.version < 4 { vec![request.key] } else { request.coordinator_keys };
    let topic = match request.key_type {
        GROUP => Some(OFFSETS_TOPIC),
        TRANSACTION => Some(TRANSACTION_TOPIC),
        SHARE if keys.iter().any(|key| is_share_partition(key)) => Some(SHARE_STATE_TOPIC),
        _ => None,
    };
    let may_describe = |key: &&str| match request.key_type {
        TRANSACTION => cx.authorized(Operation::Describe, Resource::TransactionalId(key)),
        _ => cx.authorized(Operation::Describe, Resource::Group(key)),
    };
    if let Some(missing) = topic.filter(|topic| cx.server.image().topics.by_name(topic).is_none())
        && keys.iter().any(may_describe)
    {
        // The broker itself creates its topics: the client need not have the permission.
        let origin = RequestOrigin::of_this_node(&cx.connection.listener.name);
        cx.broker.topic_creation.create(origin, [missing]).await;
    }
    let coordinators = |image: &MetadataImage| {
        let of = |key: &&str| coordinator_of(image, topic?, key);
        keys.iter().filter_map(of).collect::<BTreeSet<i32>>()
    };
    cx.broker.failover.await_elections(coordinators).await;
    let image = cx.server.image();
    let found: Vec<Found> = keys.iter().map(|key| find(cx, &image, request.key_type, key)).collect();
    found.iter().for_each(|coordinator| cx.count_error(coordinator.code));
    let response = match found.first() {
        Some(only) if cx.version < 4 => FindCoordinatorResponse {
            error_code: only.code.code(),
            error_message: only.message,
            node_id: only.node_id,
            host: &only.host,
            port: only.port,
            ..FindCoordinatorResponse::default()
        },
        _ => FindCoordinatorResponse {
            coordinators: keys.iter().zip(&found).map(|(key, found)| coordinator(key, found)).collect(),
            ..FindCoordinatorResponse::default()
        },
    };
    cx.answer(&response)
}

fn coordinator<'a>(key: &'a str, found: &'a Found) -> Coordinator<'a> {
    Coordinator {
        key,
        node_id: found.node_id,
        host: &found.host,
        port: found.port,
        error_code: found.code.code(),
        error_message: found.message,
        ..Coordinator::default()
    }
}

fn find(cx: &BrokerRequest, image: &MetadataImage, key_type: i8, key: &str) -> Found {
    let coordinator = |topic| coordinator_of(image, topic, key);
    match key_type {
        GROUP if !cx.authorized(Operation::Describe, Resource::Group(key)) => {
            failed(ErrorCode::GroupAuthorizationFailed, None)
        }
        GROUP => node(cx, image, coordinator(OFFSETS_TOPIC)),
        TRANSACTION if !cx.authorized(Operation::Describe, Resource::TransactionalId(key)) => {
            failed(ErrorCode::TransactionalIdAuthorizationFailed, None)
        }
        TRANSACTION => node(cx, image, coordinator(TRANSACTION_TOPIC)),
        SHARE if !cx.authorized(Operation::ClusterAction, Resource::Cluster) => {
            failed(ErrorCode::ClusterAuthorizationFailed, None)
        }
        SHARE if !is_share_partition(key) => failed(ErrorCode::InvalidRequest, Some("")),
        SHARE => node(cx, image, coordinator(SHARE_STATE_TOPIC)),
        _ => failed(ErrorCode::InvalidRequest, Some("Unknown coordinator type.")),
    }
}

/// Whether a key is `group:topicId:partition`.
fn is_share_partition(key: &str) -> bool {
    let mut parts = key.rsplitn(3, ':');
    let is_partition = parts.next().is_some_and(|partition| partition.parse::<i32>().is_ok());
    let is_topic = parts.next().is_some_and(|topic| topic.parse::<Uuid>().is_ok());
    is_partition && is_topic && parts.next().is_some_and(|group| !group.is_empty())
}

/// The coordinator on a live broker, else COORDINATOR_NOT_AVAILABLE.
fn node(cx: &BrokerRequest, image: &MetadataImage, id: Option<i32>) -> Found {
    match node_endpoints::addresses(cx, image, &id.into_iter().collect()).first() {
        Some(node) => Found {
            node_id: node.id,
            host: node.host.to_owned(),
            port: node.port,
            code: ErrorCode::None,
            // The messages of Kafka for no error.
            message: Some(if cx.version < 4 { "NONE" } else { "" }),
        },
        None => failed(ErrorCode::CoordinatorNotAvailable, None),
    }
}

fn failed(code: ErrorCode, message: Option<&'static str>) -> Found {
    Found { node_id: -1, host: String::new(), port: -1, code, message }
}
