//! Decides for which cluster a first start formats the directories of a node. A node that founds a cluster can choose
//! the id; one that joins a cluster must be given it.

use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::{Context as _, bail};
use ottla_controller::format::{FormatOptions, QuorumKind};
use ottla_controller::raft::Endpoint;
use ottla_env::net::{self, TcpListener};
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::config::broker_config::QuorumKind as Configured;
use ottla_metadata::config::listeners::Address;
use ottla_security::Secret;

use super::configuration::Configuration;
use super::unformatted;
use crate::cli::format_flags::FormatFlags;
use crate::formatting;
use crate::neighbours::{self, Neighbour};

/// Names the cluster id at the first start, as in Kafka's container image.
pub(super) const CLUSTER_ID_VARIABLE: &str = "CLUSTER_ID";

/// Flags of `ottla storage format` for the first start, as in Kafka's container image.
const FLAGS_VARIABLE: &str = "STORAGE_FORMAT_ARGS";

fn given(variable: &str) -> Option<String> {
    std::env::var(variable).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

/// The value of `CLUSTER_ID`.
pub(super) fn given_id() -> Option<String> {
    given(CLUSTER_ID_VARIABLE)
}

/// The cluster that a first start formats for.
#[derive(Debug, Clone)]
pub(crate) struct Founding {
    /// `CLUSTER_ID`, if it is set.
    given_id: Option<String>,
    /// `STORAGE_FORMAT_ARGS`, if it is set: it may have passwords.
    flags: Option<Secret>,
    /// Whether this node is the only voter of its quorum.
    is_founder: bool,
    /// Where other nodes reach its controller.
    endpoint: Option<Endpoint>,
    /// Controllers of other nodes that answer.
    neighbours: Vec<Neighbour>,
}

impl Founding {
    /// Reads the environment, and resolves the host names of the quorum.
    pub(super) async fn of(config: &BrokerConfig) -> Self {
        let is_founder = Self::is_founder(config).await;
        let endpoint = formatting::controller_endpoint(config).await;
        let neighbours = if is_founder { Vec::new() } else { neighbours::ask_after_election(config).await };
        Self { given_id: given_id(), flags: given(FLAGS_VARIABLE).map(Secret::from), is_founder, endpoint, neighbours }
    }

    /// Whether a node is the only voter of its quorum.
    pub(crate) async fn is_founder(config: &BrokerConfig) -> bool {
        config.roles.controller
            && match &config.quorum {
                Configured::Static { voters } => matches!(voters.as_slice(), [(id, _)] if *id == config.node_id),
                Configured::Dynamic { bootstrap_servers } => match bootstrap_servers.as_slice() {
                    [server] => is_this_node(config, server).await,
                    _ => false,
                },
            }
    }

    /// Returns the id for directories that are all empty, or refuses to format them.
    pub(super) fn cluster_id(&self, configuration: &Configuration, empty: &[PathBuf]) -> anyhow::Result<String> {
        if let Some(id) = &self.given_id
            && let Some(other) = neighbours::other_cluster(&self.neighbours, id)
        {
            bail!(
                "{CLUSTER_ID_VARIABLE} is {id}, but the controller at {} belongs to cluster {}: all nodes of a \
                 cluster must have the same cluster ID",
                other.address,
                other.cluster_id
            );
        }
        match self.given_id.clone().or_else(|| self.is_founder.then(|| formatting::random_id().to_string())) {
            Some(id) if configuration.may_format() => Ok(id),
            Some(id) if self.is_founder => bail!(unformatted::founder(configuration, empty, &id)),
            id => bail!(unformatted::member(configuration, empty, id.as_deref(), &self.neighbours)),
        }
    }

    /// Says that the disk of this node is missing, if its cluster knows it.
    pub(super) fn loss(&self, config: &BrokerConfig, empty: &[PathBuf]) -> Option<String> {
        let is_known = self.neighbours.iter().any(|neighbour| neighbour.knows_node);
        is_known.then(|| neighbours::warning(config, empty, &self.neighbours)).flatten()
    }

    /// Returns the options for directories that are all empty.
    pub(super) fn options(&self, config: &BrokerConfig, cluster_id: &str) -> anyhow::Result<FormatOptions> {
        let Some(flags) = &self.flags else {
            let options = formatting::options(config, cluster_id, self.quorum(config)?);
            let checked = neighbours::check_format(&options, &self.neighbours);
            return checked.map(|()| options).map_err(|error| anyhow::anyhow!("{error} in {FLAGS_VARIABLE}"));
        };
        let options = || {
            let flags = FormatFlags::parse(flags.reveal())?;
            let quorum = flags.quorum(config, self.endpoint.as_ref())?.map_or_else(|| self.quorum(config), Ok)?;
            let options = flags.add_to(formatting::options(config, cluster_id, quorum))?;
            if !flags.force {
                neighbours::check_format(&options, &self.neighbours)?;
            }
            anyhow::Ok(options)
        };
        options().with_context(|| format!("environment variable {FLAGS_VARIABLE}"))
    }

    /// Returns how the voters of the quorum are found.
    fn quorum(&self, config: &BrokerConfig) -> anyhow::Result<QuorumKind> {
        Ok(match (&config.quorum, &self.endpoint) {
            (Configured::Static { .. }, _) => QuorumKind::Static,
            (Configured::Dynamic { .. }, _) if !config.roles.controller => QuorumKind::NoInitialControllers,
            (Configured::Dynamic { .. }, Some(endpoint)) if self.is_founder => {
                QuorumKind::Standalone { endpoint: endpoint.clone() }
            }
            (Configured::Dynamic { .. }, _) => bail!(
                "the metadata log directory is not formatted, and controller.quorum.bootstrap.servers lists other \
                 controllers: run `ottla storage format` with --initial-controllers to bootstrap a quorum with \
                 them, or with --no-initial-controllers to join it, or set the environment variable \
                 {FLAGS_VARIABLE} to one of these flags"
            ),
        })
    }
}

/// Whether an address is a controller listener of this node.
async fn is_this_node(config: &BrokerConfig, server: &Address) -> bool {
    let mut listeners = config.controller_listeners();
    if !listeners.any(|l| [l.bind.port, l.advertised.port].contains(&server.port)) {
        return false;
    }
    if server.is_wildcard() || server.host.eq_ignore_ascii_case(&net::host_name().await) {
        return true;
    }
    let addresses = net::resolve(&server.host, 0).await.unwrap_or_default();
    for address in addresses {
        // The system binds a socket only to its own addresses.
        if TcpListener::bind(SocketAddr::new(address.ip(), 0)).await.is_ok() {
            return true;
        }
    }
    false
}
