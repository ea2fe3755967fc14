//! Connects to the brokers, the controllers and the node's future listeners with the TLS and SASL that the node would
//! use under Ottla.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use ottla_broker::security::node_security::NodeSecurity;
use ottla_client::ConnectionError;
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_controller::recovery::LocalMetadata;
use ottla_env::net::{TcpListener, TcpStream};
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::config::broker_config::QuorumKind;
use ottla_security::ClientSecurity;

use super::report::{Effect, Report, listed};

const TIMEOUT: Duration = Duration::from_secs(5);
const AT_ONCE: usize = 16;

/// The node's own listeners are among the peers, which shows whether other Ottla nodes accept its certificate.
pub(super) async fn check(
    config: &BrokerConfig,
    security: &NodeSecurity,
    metadata: &LocalMetadata,
    report: &mut Report,
) {
    let cluster = &metadata.image.cluster;
    let mut controllers: BTreeSet<(String, u16)> = match &config.quorum {
        QuorumKind::Static { voters } => voters.iter().map(|(_, it)| (it.host.clone(), it.port)).collect(),
        QuorumKind::Dynamic { bootstrap_servers } => {
            bootstrap_servers.iter().map(|it| (it.host.clone(), it.port)).collect()
        }
    };
    if matches!(config.quorum, QuorumKind::Dynamic { .. }) {
        let voters = cluster.controllers.values().filter(|node| metadata.voters.contains(&node.id));
        let endpoints = voters.flat_map(|node| &node.listeners);
        let endpoints = endpoints.filter(|it| config.controller_listener_names.first() == Some(&it.name));
        controllers.extend(endpoints.filter(|it| !it.host.is_empty()).map(|it| (it.host.clone(), it.port)));
    }
    let brokers = cluster.brokers.values().filter(|broker| !broker.fenced);
    let brokers = brokers.filter_map(|broker| broker.listener(&config.inter_broker_listener_name));
    let brokers = brokers.map(|it| (it.host.clone(), it.port)).collect();
    let to_controllers = config.controller_listener_names.first().map_or("", String::as_str);
    for (listener, addresses, client) in [
        (to_controllers, controllers, security.controller.as_ref()),
        (&config.inter_broker_listener_name, brokers, security.inter_broker.as_ref()),
    ] {
        connect(listener, addresses, client, report).await;
        if let Some((client, host)) = client.zip(own_host(config, metadata, listener)) {
            connect_to_itself(security, listener, client, host, report).await;
        }
    }
}

/// The name by which other nodes reach a listener of this node, if it has that listener.
fn own_host<'a>(config: &'a BrokerConfig, metadata: &'a LocalMetadata, listener: &str) -> Option<&'a str> {
    let own = config.listeners.iter().find(|it| it.name == listener)?;
    let host = match &config.quorum {
        _ if !own.is_controller => &own.advertised.host,
        QuorumKind::Static { voters } => &voters.iter().find(|(id, _)| *id == config.node_id)?.1.host,
        QuorumKind::Dynamic { .. } => {
            let registered = metadata.image.cluster.controllers.get(&config.node_id)?;
            &registered.listeners.iter().find(|it| it.name == listener)?.host
        }
    };
    Some(host.as_str()).filter(|host| !host.is_empty())
}

/// The running node may have read other files than Ottla would, so the future listener is tested too.
async fn connect_to_itself(
    security: &NodeSecurity,
    listener: &str,
    client: &ClientSecurity,
    host: &str,
    report: &mut Report,
) {
    let ends = async {
        let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0).into()).await?;
        let connected = TcpStream::connect(socket.local_addr()?).await?;
        io::Result::Ok([connected, socket.accept().await?.0])
    };
    match ends.await {
        Ok(ends) => {
            if let Err(cause) = security.check_own_client(listener, client, host, ends).await {
                let seen = format!("listener {listener} would reject nodes that connect as this one does: {cause}");
                report.add(Effect::Blocks, "own-listener", seen).remedy(remedy(listener), "");
            }
        }
        Err(error) => report.not_checked.push(format!("whether listener {listener} accepts other nodes: {error}")),
    }
}

fn remedy(listener: &str) -> String {
    format!("correct the keystore, truststore or login module of listener {listener} in the properties or JAAS file")
}

async fn connect(
    listener: &str,
    addresses: BTreeSet<(String, u16)>,
    security: Option<&Arc<ClientSecurity>>,
    report: &mut Report,
) {
    let options = &ConnectionOptions {
        client_id: Some("ottla-migrate".to_owned()),
        setup_timeout: TIMEOUT,
        request_timeout: TIMEOUT,
        security: security.cloned(),
        ..ConnectionOptions::default()
    };
    let attempts = futures_util::stream::iter(addresses)
        .map(|(host, port)| async move { Connection::connect(&Address { host, port }, options).await.err() });
    let mut unreachable = Vec::new();
    for error in attempts.buffered(AT_ONCE).collect::<Vec<_>>().await {
        match error {
            Some(error) if is_rejection(&error) => {
                report
                    .add(Effect::Blocks, "peer", format!("Ottla could not connect to a node of the cluster: {error}"))
                    .remedy(remedy(listener), "");
            }
            Some(error) => unreachable.push(error),
            None => {}
        }
    }
    if !unreachable.is_empty() {
        report.not_checked.push(format!("the connections to nodes that do not respond: {}", listed(unreachable)));
    }
}

/// Whether a peer responded, but did not accept the connection. With TLS 1.3, a server rejects a client certificate
/// only after the client has finished its handshake, so the client sees a lost connection.
fn is_rejection(error: &ConnectionError) -> bool {
    match error {
        ConnectionError::Connect { source, .. } => {
            let closed = [ErrorKind::ConnectionReset, ErrorKind::UnexpectedEof, ErrorKind::BrokenPipe];
            error.is_authentication_failure() || closed.contains(&source.kind())
        }
        ConnectionError::Resolve { .. } | ConnectionError::ConnectTimeout { .. } | ConnectionError::Timeout { .. } => {
            false
        }
        _ => true,
    }
}
