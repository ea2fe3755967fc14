//! DescribeCluster (60), versions 0-2: the cluster id and the nodes. A broker listener returns the brokers. A
//! controller listener forwards the request to the controller, which returns the controllers (KIP-919); the broker adds
//! the authorized operations.
//!
//! * The endpoint type of the other kind of listener: MISMATCHED_ENDPOINT_TYPE. An unknown one:
//!   UNSUPPORTED_ENDPOINT_TYPE. Version 0 always means brokers.
//! * The response omits brokers without the listener of the request, and fenced brokers unless requested (since version
//!   2).
//! * The endpoint type [`TIMELINE`], which Apache Kafka does not have, returns the events of the nodes: an event in
//!   place of each broker, as JSON in place of its host. It needs Describe on the cluster: else
//!   CLUSTER_AUTHORIZATION_FAILED.
//! * The endpoint type [`BALANCE`] returns the report of this broker's automatic balance, in the same form. The
//!   response has no brokers if the balance is off.
//! * The endpoint type [`LINKS`] returns this broker's report on cluster links, split over several hosts. It requires
//!   DescribeConfigs on the cluster, as the definitions of the links do.
//! * The endpoint types [`CLIENTS`] and [`CERTIFICATES`] return the recent traffic of this broker's clients, and the
//!   certificates that its listeners present. Both require DescribeConfigs on the cluster, as quotas and keystores do.
//! * The endpoint type [`audit::ENDPOINT_TYPE`] searches the audit log, or appends to it.
//! * On broker listeners the controller id is that of this broker, which forwards requests to the controller, or of
//!   another live one while this broker is fenced.

mod audit_log;

use ottla_client::admin::{BALANCE, CERTIFICATES, CLIENTS, LINKS, TIMELINE, audit};
use ottla_metadata::image::MetadataImage;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_cluster_request::DescribeClusterRequest;
use ottla_protocol::messages::describe_cluster_response::{DescribeClusterBroker, DescribeClusterResponse};

use super::authorized_operations;
use super::controller_errors::{ask, sentence};
use crate::context::{CloseReason, HandlerResult, RequestContext};
use crate::forward;
use crate::security::authorizer::{Operation, Resource};

/// Endpoint types of the wire (`EndpointType`).
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

pub(crate) fn handle(cx: RequestContext) -> Result<HandlerResult, CloseReason> {
    match cx.decode::<DescribeClusterRequest<'_>>()?.endpoint_type {
        TIMELINE | BALANCE if !cx.authorized(Operation::Describe, Resource::Cluster) => {
            return refuse(&cx, ErrorCode::ClusterAuthorizationFailed, None);
        }
        TIMELINE => return Ok(HandlerResult::Later(Box::pin(async move { timeline(&cx).await }))),
        BALANCE => return tell(&cx, BALANCE, cx.server.balance_report().as_slice()),
        LINKS | CLIENTS | CERTIFICATES if !cx.authorized(Operation::DescribeConfigs, Resource::Cluster) => {
            return refuse(&cx, ErrorCode::ClusterAuthorizationFailed, None);
        }
        LINKS => return tell(&cx, LINKS, &cx.server.link_report.get().map(|report| report()).unwrap_or_default()),
        CLIENTS => return tell(&cx, CLIENTS, &cx.server.connections.client_traffic(ottla_env::time::monotonic_ms())),
        CERTIFICATES => return tell(&cx, CERTIFICATES, &certificates(&cx)),
        audit::ENDPOINT_TYPE => return Ok(HandlerResult::Later(Box::pin(async move { audit_log::handle(&cx).await }))),
        _ => {}
    }
    if cx.connection.listener.is_controller {
        return Ok(HandlerResult::Later(Box::pin(async move { controllers(&cx).await })));
    }
    let cx = &cx;
    let request: DescribeClusterRequest<'_> = cx.decode()?;
    match request.endpoint_type {
        BROKERS => {}
        CONTROLLERS => {
            let message = "this is a broker listener; send the request to a controller listener";
            return refuse(cx, ErrorCode::MismatchedEndpointType, Some(message));
        }
        _ => return refuse(cx, ErrorCode::UnsupportedEndpointType, Some("unknown endpoint type")),
    }
    let image = cx.server.image();
    let brokers = brokers(cx, &image, request.include_fenced_brokers);
    let own_id = cx.server.config.node_id;
    let forwarder = brokers.iter().filter(|broker| !broker.is_fenced).max_by_key(|broker| broker.broker_id == own_id);
    cx.answer(&DescribeClusterResponse {
        cluster_id: &cx.server.cluster_id,
        controller_id: forwarder.map_or(-1, |broker| broker.broker_id),
        brokers,
        cluster_authorized_operations: authorized_operations(cx, &request),
        ..DescribeClusterResponse::default()
    })
}

fn authorized_operations(cx: &RequestContext, request: &DescribeClusterRequest<'_>) -> i32 {
    match request.include_cluster_authorized_operations {
        true => authorized_operations::on_cluster(cx),
        false => authorized_operations::NOT_REQUESTED,
    }
}

fn certificates(cx: &RequestContext) -> Vec<String> {
    let served = |name: &str| Some(serde_json::json!(cx.server.security.listener(name)?.certificate()?).to_string());
    cx.server.config.listeners.iter().filter_map(|listener| served(&listener.name)).collect()
}

/// Returns the timeline of the cluster.
async fn timeline(cx: &RequestContext) -> Result<HandlerResult, CloseReason> {
    let Some(events) = cx.server.controller.timeline().await else {
        return refuse(cx, ErrorCode::UnsupportedEndpointType, Some("this node has no timeline"));
    };
    tell(cx, TIMELINE, &events)
}

/// Returns texts in place of hosts.
fn tell(cx: &RequestContext, endpoint_type: i8, texts: &[String]) -> Result<HandlerResult, CloseReason> {
    cx.answer(&DescribeClusterResponse {
        brokers: texts.iter().map(|host| DescribeClusterBroker { host, ..Default::default() }).collect(),
        endpoint_type,
        cluster_id: &cx.server.cluster_id,
        ..DescribeClusterResponse::default()
    })
}

async fn controllers(cx: &RequestContext) -> Result<HandlerResult, CloseReason> {
    let request: DescribeClusterRequest<'_> = cx.decode()?;
    let body = match ask(cx, &request).await {
        Ok(body) => body,
        Err(code) => return refuse(cx, code, sentence(code)),
    };
    let mut response: DescribeClusterResponse<'_> =
        forward::decode(&body, cx.version).map_err(CloseReason::Malformed)?;
    match ErrorCode::from_code(response.error_code) {
        Some(ErrorCode::None) => response.cluster_authorized_operations = authorized_operations(cx, &request),
        refused => cx.count_error(refused.unwrap_or(ErrorCode::UnknownServerError)),
    }
    cx.answer(&response)
}

fn brokers<'a>(cx: &RequestContext, image: &'a MetadataImage, fenced_too: bool) -> Vec<DescribeClusterBroker<'a>> {
    let shown = image.cluster.brokers.values().filter(|broker| fenced_too || !broker.fenced);
    let described = shown.filter_map(|broker| {
        let endpoint = broker.listener(&cx.connection.listener.name)?;
        Some(DescribeClusterBroker {
            broker_id: broker.id,
            host: &endpoint.host,
            port: i32::from(endpoint.port),
            rack: broker.rack.as_deref(),
            is_fenced: broker.fenced,
            ..DescribeClusterBroker::default()
        })
    });
    described.collect()
}

fn refuse(cx: &RequestContext, code: ErrorCode, message: Option<&str>) -> Result<HandlerResult, CloseReason> {
    cx.count_error(code);
    cx.answer(&DescribeClusterResponse {
        error_code: code.code(),
        error_message: message,
        ..DescribeClusterResponse::default()
    })
}
