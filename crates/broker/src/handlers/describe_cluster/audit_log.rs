//! Searches the audit logs of all nodes, and stores the events of standalone servers.
//!
//! * A search requires Alter on the cluster. The receiving node asks the others with its own ClusterAction permission.
//! * An append requires Write on the topic name [`APPEND_TOPIC`].

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use ottla_audit::{APPEND_TOPIC, Action, Event, Kind, Outcome, Query, Report, Request, Warning};
use ottla_client::admin::audit;
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_env::time::{self, Instant};
use ottla_protocol::ErrorCode;
use ottla_protocol::api::ApiKey;
use ottla_protocol::message::Message as _;
use ottla_protocol::messages::describe_cluster_request::DescribeClusterRequest;
use ottla_protocol::messages::describe_cluster_response::DescribeClusterResponse;
use ottla_protocol::messages::describe_quorum_request::{DescribeQuorumRequest, PartitionData, TopicData};
use ottla_protocol::messages::describe_quorum_response::DescribeQuorumResponse;
use ottla_protocol::writer::Writer;

use super::refuse;
use crate::context::{CloseReason, HandlerResult, RequestContext};
use crate::forward;
use crate::security::authorizer::{Operation, Resource};
use crate::server_context::ServerContext;

/// Maximum size of a request, in bytes.
const MAX_REQUEST: usize = 1 << 20;
/// Nodes that are searched at the same time.
const CONCURRENT_NODES: usize = 8;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Nodes that have not responded after this time are reported as unavailable.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(25);
const DISABLED: &str = "the audit log is disabled (ottla.audit.log.enable)";

pub(super) async fn handle(cx: &RequestContext) -> Result<HandlerResult, CloseReason> {
    let field = cx.decode::<DescribeClusterRequest<'_>>()?.unknown_tagged_fields.get(audit::TAG);
    let request = field.filter(|json| json.len() <= MAX_REQUEST).and_then(|json| serde_json::from_slice(json).ok());
    let may = |operation| cx.authorized(operation, Resource::Cluster);
    let report = match request {
        None => return refuse(cx, ErrorCode::InvalidRequest, Some("invalid or unsupported audit log request")),
        Some(Request::Append(lines)) => return append(cx, &lines).await,
        Some(Request::SearchCluster(query)) if may(Operation::Alter) => search_cluster(cx, &query).await,
        Some(Request::SearchNode(query)) if may(Operation::ClusterAction) => search_own(&cx.server, &query).await,
        Some(_) => {
            let message = "a search requires the Alter permission on the cluster, and nodes need ClusterAction";
            return refuse(cx, ErrorCode::ClusterAuthorizationFailed, Some(message));
        }
    };
    respond(cx, &serde_json::to_vec(&report).expect("a report has only string keys"))
}

fn respond(cx: &RequestContext, json: &[u8]) -> Result<HandlerResult, CloseReason> {
    let mut response = DescribeClusterResponse { endpoint_type: audit::ENDPOINT_TYPE, ..Default::default() };
    let _ = response.unknown_tagged_fields.push(audit::TAG, json);
    cx.answer(&response)
}

async fn append(cx: &RequestContext, lines: &str) -> Result<HandlerResult, CloseReason> {
    let (log, sender) = (&cx.server.audit, cx.connection.principal.to_string());
    let gap = |cause: &str| {
        let event = cx.connection.event(Kind::Gap, Action::new("AppendEvents", "AuditLog", "services"));
        log.record(event.with(Outcome::Failed, Some(cause.to_owned())));
    };
    if !cx.authorized(Operation::Write, Resource::Topic(APPEND_TOPIC)) {
        let cause = format!(
            "{sender} sent events without the Write permission on the topic {APPEND_TOPIC}, which only trusted servers should have"
        );
        gap(&cause);
        return refuse(cx, ErrorCode::TopicAuthorizationFailed, Some(&cause));
    }
    for line in lines.lines() {
        let Ok(event) = serde_json::from_str::<Event>(line) else {
            gap(&format!("the standalone server {sender} sent an invalid event"));
            break;
        };
        log.append(&sender, event);
    }
    log.written().await;
    respond(cx, b"{}")
}

async fn search_cluster(cx: &RequestContext, query: &Query) -> Report {
    let (server, deadline) = (&cx.server, Instant::now() + SEARCH_TIMEOUT);
    let image = server.image();
    let brokers = image.cluster.brokers.values().map(|broker| broker.id);
    let controllers = image.cluster.controllers.values().map(|controller| controller.id);
    let nodes: BTreeSet<i32> = brokers.chain(controllers).chain([server.config.node_id]).collect();
    let search = |node: i32| async move {
        let found = time::timeout(deadline.saturating_duration_since(Instant::now()), search_node(server, node, query));
        let found = found.await.unwrap_or_else(|_| Err("the search timed out".to_owned()));
        found.unwrap_or_else(|cause| Report::unavailable(node, cause))
    };
    let mut reports = stream::iter(nodes).map(search).buffer_unordered(CONCURRENT_NODES);
    let mut merged = Report::default();
    while let Some(report) = reports.next().await {
        merged.merge(report, query);
    }
    // A controller stays registered after its removal from the quorum. That must not fail every later search.
    let is_controller = |warning: &Warning| image.cluster.broker(warning.node).is_none();
    if merged.unavailable.iter().any(is_controller)
        && let Ok(Some(voters)) = time::timeout(CONNECT_TIMEOUT, voters(cx)).await
    {
        let removed = merged.unavailable.extract_if(.., |w| is_controller(w) && !voters.contains(&w.node));
        merged.warnings.extend(removed.map(|warning| Warning {
            message: format!("this controller is not a voter, and was not searched: {}", warning.message),
            ..warning
        }));
    }
    merged.finish(query);
    merged
}

/// The voters of the metadata quorum, according to the active controller.
async fn voters(cx: &RequestContext) -> Option<Vec<i32>> {
    let partitions = vec![PartitionData::default()];
    let topics = vec![TopicData { topic_name: "__cluster_metadata", partitions, ..TopicData::default() }];
    let mut body = Writer::new();
    DescribeQuorumRequest { topics, ..Default::default() }.encode(&mut body, 0).ok()?;
    let response = cx.forward(ApiKey::DescribeQuorum.code(), 0, body.into_bytes()).await.ok()?;
    let response: DescribeQuorumResponse<'_> = forward::decode(&response, 0).ok()?;
    let quorum = response.topics.first()?.partitions.first().filter(|quorum| quorum.error_code == 0)?;
    Some(quorum.current_voters.iter().map(|voter| voter.replica_id).collect())
}

async fn search_own(server: &ServerContext, query: &Query) -> Report {
    let found = server.audit.search(query).await;
    found.unwrap_or_else(|| Report::unavailable(server.config.node_id, DISABLED.to_owned()))
}

async fn search_node(server: &ServerContext, node: i32, query: &Query) -> Result<Report, String> {
    if node == server.config.node_id {
        return Ok(search_own(server, query).await);
    }
    let (address, options) =
        route(server, node).ok_or("no listener is reachable from this node; search through a broker")?;
    let connection = Connection::connect_to_node(node, &address, &options).await.map_err(|error| error.to_string())?;
    let request = serde_json::to_vec(&Request::SearchNode(query.clone())).map_err(|error| error.to_string())?;
    let response = audit::send(&connection, &request, SEARCH_TIMEOUT).await.map_err(|error| error.to_string())?;
    let response = response.ok_or("the node runs Apache Kafka or an Ottla release without an audit log")?;
    serde_json::from_slice(&response).map_err(|error| format!("invalid response: {error}"))
}

/// The inter-broker listener of a node, or else its controller listener.
fn route(server: &ServerContext, node: i32) -> Option<(Address, ConnectionOptions)> {
    let (image, config) = (server.image(), &server.config);
    let (endpoint, security) = match image.cluster.broker(node).filter(|_| config.roles.broker) {
        Some(broker) => (broker.listener(&config.inter_broker_listener_name)?, &server.security.inter_broker),
        None => {
            let (controller, name) = (image.cluster.controllers.get(&node)?, config.controller_listener_names.first()?);
            (controller.listeners.iter().find(|listener| listener.name == *name)?, &server.security.controller)
        }
    };
    let options = ConnectionOptions {
        client_id: Some(format!("audit-search-{}", config.node_id)),
        setup_timeout: CONNECT_TIMEOUT,
        security: security.clone(),
        ..ConnectionOptions::default()
    };
    Some((Address { host: endpoint.host.clone(), port: endpoint.port }, options))
}
