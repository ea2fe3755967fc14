//! Finds the end of every node's metadata log, and decides whether a recovery may proceed.
//!
//! A broker that is ahead of the recovered metadata would lose its newer topics, and could follow a replica that has
//! left the ISR. The end of every log must therefore be known, unless the operator declares that log lost.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::ConnectionError;
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_env::task;
use ottla_metadata::MetadataImage;
use ottla_metadata::image::Endpoint;
use ottla_security::ClientSecurity;
use serde::Serialize;

use super::log_copy::LogCopy;
use super::{LogEnd, QuorumReport, Recovery, RecoveryError, describe, refuse};

/// Timeout of a connection, and of its request.
const TIMEOUT: Duration = Duration::from_secs(5);

/// What is known about the metadata log of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum NodeState {
    /// The log or a copy of it was read.
    Read(LogEnd),
    /// The running node has reported its end.
    Running(LogEnd),
    /// The operator has declared it lost.
    Lost,
    /// Nothing is known.
    Unknown {
        /// Why the node has not reported it.
        cause: String,
    },
}

/// Why a node has sent no report.
enum NoReport {
    /// Nothing responds at its address.
    Absent(String),
    /// A process responds, but TLS, SASL or the authorization fails.
    Rejected(String),
}

/// Asks all voters, registered controllers and registered brokers. Fails if the quorum has a leader.
pub(super) async fn survey(
    recovery: &Recovery<'_>,
    voters: &BTreeMap<i32, Option<Address>>,
    image: &MetadataImage,
    copies: &BTreeMap<i32, LogCopy>,
) -> Result<BTreeMap<i32, NodeState>, RecoveryError> {
    let address = |listeners: &[Endpoint], name: &str| {
        let endpoint = listeners.iter().find(|listener| listener.name == name).or(listeners.first())?;
        Some(Address { host: endpoint.host.clone(), port: endpoint.port })
    };
    let (mut targets, Recovery { config, endpoint, lost, .. }) = (BTreeMap::new(), recovery);
    for (id, broker) in image.cluster.brokers.iter() {
        targets
            .insert(*id, (address(&broker.listeners, &config.inter_broker_listener_name), &recovery.broker_security));
    }
    // Prefer the controller listener of a combined node. After a restart without a quorum, only that one is open.
    let controllers = image.cluster.controllers.values().map(|c| (c.id, address(&c.listeners, &endpoint.listener)));
    targets
        .extend(controllers.chain(voters.clone()).map(|(id, address)| (id, (address, &recovery.controller_security))));
    if let Some(id) = lost.iter().find(|id| !targets.contains_key(id)) {
        return refuse(format!("--lost includes {id}, but the nodes of the cluster are {}", list(targets.keys())));
    }
    let asking =
        targets.into_iter().map(|(id, (at, security))| (id, task::spawn("recovery", ask(at, security.clone()))));
    let mut reports = BTreeMap::new();
    for (id, asked) in asking.collect::<Vec<_>>() {
        reports.insert(id, asked.await.unwrap_or_else(|error| Err(NoReport::Rejected(error.to_string()))));
    }
    if let Some(leader) = reports.values().flatten().find_map(|report| report.leader) {
        return refuse(format!("the quorum needs no recovery: node {leader} is its leader"));
    }
    let with_state = |(id, report)| Ok((id, state(id, report, copies.get(&id), lost, voters.contains_key(&id))?));
    reports.into_iter().map(with_state).collect()
}

fn state(
    id: i32,
    report: Result<QuorumReport, NoReport>,
    copy: Option<&LogCopy>,
    lost: &BTreeSet<i32>,
    is_voter: bool,
) -> Result<NodeState, RecoveryError> {
    let reported = match report {
        Err(NoReport::Rejected(cause)) if is_voter => {
            return refuse(format!(
                "cannot check whether voter {id} leads the quorum: {cause}. Correct the security settings, or stop \
                 the process at that address"
            ));
        }
        Err(NoReport::Absent(cause) | NoReport::Rejected(cause)) => Err(cause),
        Ok(QuorumReport { log: Some((node, end)), .. }) if node == id => Ok(end),
        Ok(_) => Err("it does not report the end of its log".to_owned()),
    };
    Ok(match (reported, copy) {
        (Ok(end), _) if lost.contains(&id) && end.offset > 0 => {
            return refuse(format!("--lost includes node {id}, but it is running and has a metadata log"));
        }
        _ if lost.contains(&id) => NodeState::Lost,
        (Ok(end), _) if is_voter && end.offset == 0 => NodeState::Unknown { cause: "its log is empty".to_owned() },
        (Ok(end), _) => NodeState::Running(end),
        (Err(_), Some(copy)) => NodeState::Read(copy.end),
        (Err(cause), None) => NodeState::Unknown { cause },
    })
}

async fn ask(address: Option<Address>, security: Option<Arc<ClientSecurity>>) -> Result<QuorumReport, NoReport> {
    let address = address.ok_or_else(|| NoReport::Absent("its address is unknown".to_owned()))?;
    let options =
        ConnectionOptions { setup_timeout: TIMEOUT, request_timeout: TIMEOUT, security, ..Default::default() };
    let report = async { describe(&Connection::connect(&address, &options).await?).await };
    match report.await {
        Ok(report) if report.is_denied => Err(NoReport::Rejected(format!("{address} denies Describe on the cluster"))),
        Ok(report) => Ok(report),
        Err(error) if is_absent(&error) => Err(NoReport::Absent(error.to_string())),
        Err(error) => Err(NoReport::Rejected(error.to_string())),
    }
}

fn is_absent(error: &ConnectionError) -> bool {
    use ErrorKind::{AddrNotAvailable, ConnectionRefused, HostUnreachable, NetworkUnreachable, TimedOut};
    match error {
        ConnectionError::Connect { source, .. } => {
            matches!(
                source.kind(),
                AddrNotAvailable | ConnectionRefused | HostUnreachable | NetworkUnreachable | TimedOut
            )
        }
        ConnectionError::Resolve { .. } | ConnectionError::ConnectTimeout { .. } => true,
        _ => false,
    }
}

/// Decides whether node `own` may recover the quorum from a copy that ends at `newest`. `voters` are in ascending
/// order.
pub(super) fn check(
    own: i32,
    voters: &[i32],
    nodes: &BTreeMap<i32, NodeState>,
    newest: LogEnd,
) -> Result<(), RecoveryError> {
    let survivors: Vec<i32> = voters.iter().copied().filter(|id| nodes.get(id) != Some(&NodeState::Lost)).collect();
    if survivors.len() > voters.len() / 2 {
        let survivors = list(&survivors);
        return refuse(format!(
            "the quorum needs no recovery: start the remaining voters ({survivors}), which are a majority"
        ));
    }
    // Recoveries on two nodes would create two quorums.
    if let Some(first) = survivors.first().or(voters.first()).filter(|first| **first != own) {
        return refuse(format!("only one voter may recover the quorum: run this command on node {first}"));
    }
    let unknown = nodes.iter().filter_map(|(id, state)| match state {
        NodeState::Unknown { cause } => Some(format!("\n  node {id}: {cause}")),
        _ => None,
    });
    let unknown: String = unknown.collect();
    if !unknown.is_empty() {
        return refuse(format!(
            "these nodes may have newer metadata. For each, specify a copy of its metadata log with --from, or add it \
             to --lost if that log is permanently lost:{unknown}"
        ));
    }
    let running = nodes
        .iter()
        .filter_map(|(id, state)| if let NodeState::Running(end) = state { Some((*end, id)) } else { None });
    match running.max().filter(|(end, _)| *end > newest) {
        Some((LogEnd { epoch, offset }, id)) => refuse(format!(
            "node {id} has newer metadata, up to offset {offset} in epoch {epoch}: copy its meta.properties and \
             __cluster_metadata-0 to a directory on this machine, and specify that with --from"
        )),
        None => Ok(()),
    }
}

fn list<'a>(ids: impl IntoIterator<Item = &'a i32>) -> String {
    ids.into_iter().map(i32::to_string).collect::<Vec<_>>().join(",")
}
