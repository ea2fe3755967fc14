//! The services of the nodes. A listener with port 0 gets a reserved port on each node.

use std::io;
use std::net::SocketAddr;

use anyhow::{Context as _, ensure};
use ottla_admin::endpoints::{CONNECT, SCHEMA_REGISTRY, SQL};
use ottla_env::net::ReservedPort;

use crate::cli::new_node::split_listener;

/// One of the services that a node can run.
pub(super) struct Kind {
    /// Its name in events.
    pub(super) name: &'static str,
    /// Its name for users.
    pub(super) title: &'static str,
    /// The node property with its listener.
    key: &'static str,
    /// The port that `ottla server` gives it.
    pub(super) default_port: u16,
    /// The prefix of its URL in a connection profile.
    pub(super) prefix: Option<&'static str>,
    is_built: bool,
}

impl Kind {
    /// The URL of the service at an address, without TLS.
    pub(super) fn url(&self, address: SocketAddr) -> String {
        format!("{}://{address}", if self.key.contains("postgres") { "postgresql" } else { "http" })
    }
}

static KINDS: [Kind; 6] = [
    Kind {
        name: "console",
        title: "console",
        key: "ottla.http.listener",
        default_port: 8080,
        prefix: None,
        is_built: true,
    },
    Kind {
        name: "schema_registry",
        title: "schema registry",
        key: "ottla.schema.registry.listener",
        default_port: 8081,
        prefix: Some(SCHEMA_REGISTRY),
        is_built: true,
    },
    Kind {
        name: "rest_proxy",
        title: "REST proxy",
        key: "ottla.rest.listener",
        default_port: 8082,
        prefix: None,
        is_built: cfg!(feature = "rest-proxy"),
    },
    Kind {
        name: "connect",
        title: "Connect",
        key: "ottla.connect.listener",
        default_port: 8083,
        prefix: Some(CONNECT),
        is_built: cfg!(feature = "connect"),
    },
    Kind {
        name: "sql",
        title: "SQL",
        key: "ottla.sql.listener",
        default_port: 8088,
        prefix: Some(SQL),
        is_built: cfg!(feature = "sql"),
    },
    Kind {
        name: "postgresql",
        title: "PostgreSQL",
        key: "ottla.sql.postgres.listener",
        default_port: 5488,
        prefix: None,
        is_built: cfg!(feature = "sql"),
    },
];

/// A service of one node.
pub(super) struct Service {
    pub(super) kind: &'static Kind,
    pub(super) url: String,
    pub(super) address: SocketAddr,
    _reservation: Option<ReservedPort>,
}

/// The properties that enable all services of this build.
pub(super) fn all_listeners() -> Vec<String> {
    KINDS.iter().filter(|kind| kind.is_built).map(|kind| format!("{}=127.0.0.1:0", kind.key)).collect()
}

/// Returns the services that `overrides` enable on 127.0.0.1 for one of `nodes` nodes, and replaces their port 0.
pub(super) fn assign(overrides: &mut [String], nodes: u16) -> anyhow::Result<Vec<Service>> {
    let mut services = Vec::new();
    for kind in &KINDS {
        let key = kind.key;
        let is_listener = |property: &str| property.split_once('=').is_some_and(|(found, _)| found.trim() == key);
        let Some(property) = overrides.iter_mut().rfind(|property| is_listener(property)) else { continue };
        let Some((scheme, mut bound)) = property.split_once('=').and_then(|(_, value)| split_listener(value)) else {
            continue;
        };
        ensure!(bound.port == 0 || nodes == 1, "{nodes} nodes cannot share the port of {key}: use 127.0.0.1:0");
        if !["", "0.0.0.0", "127.0.0.1", "localhost"].contains(&bound.host.as_str()) {
            continue;
        }
        let reservation: io::Result<_> = (bound.port == 0).then(ReservedPort::any).transpose();
        let reservation = reservation.context("cannot reserve ports")?;
        bound.port = reservation.as_ref().map_or(bound.port, |port| port.address().port());
        if bound.is_loopback() {
            "127.0.0.1".clone_into(&mut bound.host);
        }
        let address = SocketAddr::from(([127, 0, 0, 1], bound.port));
        let url = if scheme.is_empty() { kind.url(address) } else { format!("{scheme}{address}") };
        *property = format!("{key}={scheme}{bound}");
        services.push(Service { kind, url, address, _reservation: reservation });
    }
    Ok(services)
}
