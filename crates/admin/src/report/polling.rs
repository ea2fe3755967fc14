//! Requests for reports that a page repeats every few seconds, also while brokers do not respond.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::acl::Operation;
use ottla_client::cluster::{Lane, Topics};
use ottla_client::connection::Connection;
use ottla_client::{Admin, Error};
use ottla_env::time;
use ottla_protocol::messages::describe_cluster_request::DescribeClusterRequest;
use ottla_protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};

use crate::configs;

/// How long a report waits for one broker.
pub(super) const PATIENCE: Duration = Duration::from_secs(2);
/// Brokers that are asked at a time.
pub(super) const BROKERS_AT_ONCE: usize = 128;

/// Runs a request with a timeout. `what` names it in the error.
pub(super) async fn within<T>(
    after: Duration,
    what: &str,
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let outcome = time::timeout(after, Box::pin(request)).await;
    outcome.unwrap_or_else(|_| Err(Error::Timeout { what: what.to_owned(), after, last: None }))
}

/// Sends a request that any broker can answer, and repeats it on another connection if the response is slow.
pub(super) async fn from_any_broker<T, F>(admin: &Admin, request: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    if let Ok(outcome) = time::timeout(PATIENCE, Box::pin(request())).await {
        return outcome;
    }
    // This opens a second connection if the slow one is the only one. Requests prefer idle connections.
    admin.cluster().describe(&[]).await?;
    Box::pin(request()).await
}

/// The IDs of the brokers that are not fenced.
pub(crate) async fn brokers(admin: &Admin) -> Result<Vec<i32>, Error> {
    let view = from_any_broker(admin, || admin.cluster().refresh(Topics::Used, false)).await?;
    Ok(view.brokers.keys().copied().collect())
}

/// Sends a request to each broker concurrently. Returns the responses, and the brokers that failed or took too long.
pub(crate) async fn ask_each<T, F: Future<Output = Result<T, Error>>>(
    admin: &Admin,
    brokers: &[i32],
    request: impl Fn(i32) -> F,
) -> (BTreeMap<i32, T>, BTreeSet<i32>) {
    Box::pin(learn_addresses(admin, brokers)).await;
    let (mut responses, mut silent) = (BTreeMap::new(), BTreeSet::new());
    for some in brokers.chunks(BROKERS_AT_ONCE) {
        let mut requests = Vec::new();
        for broker in some {
            requests.push(within(PATIENCE, "asking a broker", request(*broker)));
        }
        for (broker, outcome) in some.iter().zip(join_all(requests).await) {
            match outcome {
                Ok(response) => responses.extend([(*broker, response)]),
                Err(_) => silent.extend([*broker]),
            }
        }
    }
    (responses, silent)
}

/// A connection to a broker for a quick request. A broker answers each connection in order, and the general one may
/// be waiting for a request that the broker has forwarded to an unavailable controller.
pub(super) async fn quick_connection(admin: &Admin, broker: i32) -> Result<Connection, Error> {
    let is_busy = admin.cluster().ready(Lane::General, broker).is_some_and(|open| open.in_flight() > 0);
    admin.cluster().broker(if is_busy { Lane::Group } else { Lane::General }, broker).await
}

/// Refreshes the addresses of brokers if one is missing or they may be outdated. A failure keeps the known ones.
pub(super) async fn learn_addresses(admin: &Admin, brokers: &[i32]) {
    let cluster = admin.cluster();
    let known = cluster.view();
    let has_new_broker = brokers.iter().any(|id| !known.brokers.contains_key(id));
    if has_new_broker || cluster.needs_refresh() {
        let _ = within(PATIENCE, "fetching metadata", cluster.refresh(Topics::Used, false)).await;
    }
}

/// Whether the broker says that the user lacks Describe on the cluster. Unlike a denied request, this question leaves
/// no entry in Ottla's audit log. Apache Kafka's authorizer logs it as a denial.
pub(super) async fn lacks_describe(connection: &Connection) -> bool {
    let request = DescribeClusterRequest { include_cluster_authorized_operations: true, ..Default::default() };
    let Ok(response) = connection.send(&request).await else { return false };
    let Ok(decoded) = response.decode() else { return false };
    // A negative value means that the broker does not report the operations.
    let allowed = decoded.cluster_authorized_operations;
    allowed >= 0 && allowed & (1 << Operation::Describe.code()) == 0
}

/// Some properties of the topics on which the user has DescribeConfigs. Asking for the permissions first keeps repeated
/// denials out of the audit log.
pub(super) async fn describe_permitted(
    admin: &Admin,
    topics: &[&str],
    keys: &[&str],
) -> Result<Vec<configs::Described>, Error> {
    let connection = admin.cluster().any_broker().await?;
    let request = MetadataRequest {
        topics: Some(
            topics.iter().map(|name| MetadataRequestTopic { name: Some(name), ..Default::default() }).collect(),
        ),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..Default::default()
    };
    let response = connection.send(&request).await?;
    let decoded = response.decode()?;
    // A negative value means that the broker does not report the operations.
    let is_permitted = |allowed: i32| allowed < 0 || allowed & (1 << Operation::DescribeConfigs.code()) != 0;
    let permitted = decoded.topics.iter().filter(|topic| is_permitted(topic.topic_authorized_operations));
    let names: Vec<&str> = permitted.filter_map(|topic| topic.name).collect();
    if names.is_empty() {
        return Ok(Vec::new());
    }
    configs::describe(&connection, configs::TOPIC, &names, Some(keys)).await
}
