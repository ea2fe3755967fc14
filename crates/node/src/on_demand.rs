//! HTTP servers that are clients of the node's own broker, and start with their first use: the SQL server and the REST
//! proxy.

use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::Context as _;
use ottla_broker::Broker;
use ottla_http::{HttpConfig, OnDemand, Service};
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::config::listeners::HttpListener;

use crate::admission::guarded;
use crate::budgets::Budgets;
use crate::http_config::{addresses, http_config, is_default, served, sockets};
use crate::reach::Reach;
use crate::users::ClusterUsers;

/// What the configuration and the command line have of a server.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place<'b> {
    /// The property with its listener,
    pub(crate) key: &'static str,
    /// and the value.
    pub(crate) listener: Option<&'b HttpListener>,
    /// Whether the server connects to the cluster as its users. Without their passwords it needs delegation tokens for
    /// that.
    pub(crate) needs_tokens: bool,
    /// Whether the console sends requests to this server in the name of its users.
    pub(crate) serves_console: bool,
    /// The property and the value of its listener for another protocol than HTTP.
    pub(crate) other: Option<(&'static str, &'b HttpListener)>,
}

/// Binds the listener. The server starts with the first connection, or when `wanted` ends. `config` makes its
/// properties of those of its listener; `None` while the node is not in the metadata.
pub(crate) async fn start<S: Service>(
    broker: &Arc<Broker>,
    budgets: &Budgets,
    users: &Arc<ClusterUsers>,
    place: Place<'_>,
    config: impl Fn(&Arc<Broker>, &HttpConfig) -> Option<S::Config> + Send + Sync + 'static,
    wanted: impl Future<Output = ()> + Send + 'static,
) -> anyhow::Result<Option<OnDemand>> {
    let Place { key, listener: Some(listener), needs_tokens, serves_console, other } = place else { return Ok(None) };
    if !may_serve(&broker.config, &users.status.reach, key) {
        return Ok(None);
    }
    let http = http_config(&broker.config, key, listener)?;
    let is_bearer_only = http.authentication.is_bearer && !http.authentication.is_basic;
    let needs_tokens = needs_tokens && !http.authentication.needs_logins() && !is_bearer_only;
    let mut listen = sockets(&http, key, listener, users).await?;
    if let Some((key, other)) = other {
        let addresses = addresses(&other.bind).await.with_context(|| format!("{key}: {}", other.bind))?;
        listen = listen.with_other_protocol(key, addresses, is_default(&broker.config, key));
    }
    // The guard must hold for the listener that more clients can reach.
    let mut widest = listener.clone();
    other.iter().filter(|(_, other)| !other.bind.is_loopback()).for_each(|(_, other)| widest.bind = other.bind.clone());
    let listen = guarded(listen, &users.status.reach, key, &widest, needs_tokens);
    let listen = listen.with_budget(budgets.of(key));
    let listen = if serves_console { listen.with_own_clients() } else { listen };
    let config = {
        let broker = Arc::clone(broker);
        move || config(&broker, &http)
    };
    let outcome = OnDemand::listen::<S>(listen, config, wanted).await;
    served(outcome, &broker.config, key, listener, S::NAME)
}

/// Whether the server is there at all. One that the operator has not chosen is for first tries, and not for a cluster
/// that is protected.
fn may_serve(config: &BrokerConfig, reach: &Reach, key: &str) -> bool {
    !is_default(config, key)
        || config.authorizer_class_name.is_empty() && reach.admits_anonymous(Ipv4Addr::LOCALHOST.into())
}
