//! Connects to the brokers and controllers with the TLS and SASL that the node would use under Ottla.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use ottla_broker::security::node_security::NodeSecurity;
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_controller::recovery::LocalMetadata;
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
    connect(controllers, security.controller.as_ref(), report).await;
    connect(brokers.map(|it| (it.host.clone(), it.port)).collect(), security.inter_broker.as_ref(), report).await;
}

async fn connect(addresses: BTreeSet<(String, u16)>, security: Option<&Arc<ClientSecurity>>, report: &mut Report) {
    let Some(security) = security else { return };
    let options = &ConnectionOptions {
        client_id: Some("ottla-migrate".to_owned()),
        setup_timeout: TIMEOUT,
        request_timeout: TIMEOUT,
        security: Some(Arc::clone(security)),
        ..ConnectionOptions::default()
    };
    let attempts = futures_util::stream::iter(addresses).map(|(host, port)| async move {
        let address = Address { host, port };
        (Connection::connect(&address, options).await.err(), address)
    });
    let mut unreachable = Vec::new();
    for (error, address) in attempts.buffered(AT_ONCE).collect::<Vec<_>>().await {
        match error {
            Some(error) if error.is_authentication_failure() => {
                report.add(
                    Effect::Blocks,
                    "peer",
                    format!("Ottla could not connect to a node of the cluster: {error}"),
                );
            }
            Some(_) => unreachable.push(address),
            None => {}
        }
    }
    if !unreachable.is_empty() {
        report.not_checked.push(format!("TLS and SASL with the nodes that do not respond: {}", listed(unreachable)));
    }
}
