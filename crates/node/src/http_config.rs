//! What the HTTP servers of the node listen on, with their certificates and users.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use anyhow::{Context as _, anyhow};
use ottla_broker::security::node_security::has_sasl;
use ottla_env::net;
use ottla_http::{HttpConfig, Listening, Sockets};
use ottla_metadata::config::listeners::{Address, HttpListener};
use ottla_metadata::config::settings::Setting;
use ottla_metadata::config::{BrokerConfig, Settings, broker};

use crate::budgets::MEMORY;
use crate::users::ClusterUsers;

/// Kafka's clients may need certificates that browsers do not have.
const CLIENT_AUTH: &str = "ssl.client.auth";

/// The properties of a server: those behind the name of its listener, such as
/// `ottla.sql.listener.ssl.keystore.location`, else the node's `ssl.*`.
pub(crate) fn http_config(config: &BrokerConfig, key: &str, listener: &HttpListener) -> anyhow::Result<HttpConfig> {
    let names = || broker::HTTP_LISTENERS.iter().map(|row| row.name).filter(|name| *name != MEMORY);
    let own = names().filter_map(|name| Some((name, config.settings.get(&format!("{key}.{name}"))?)));
    let own: Vec<(&str, &Setting)> = own.collect();
    let is_inherited = |name: &&str| {
        broker::row(name).is_some() && *name != CLIENT_AUTH && own.iter().all(|(other, _)| group(other) != group(name))
    };
    let of_node = names().filter(is_inherited).filter_map(|name| Some((name, config.settings.get(name)?)));
    let mut http = HttpConfig::new(listener.bind.port);
    http.has_node_keystore = own.iter().all(|(name, _)| group(name) != "ssl.keystore");
    for (name, setting) in of_node.chain(own.iter().copied()) {
        let refused = |expected| anyhow!("{}: `{key}.{name}`: expected {expected}", setting.origin);
        http.set(name, setting.value.trim()).map_err(refused)?;
    }
    let scheme = if listener.is_secure { "https" } else { "http" };
    http.set("listeners", &format!("{scheme}://{}", listener.bind)).map_err(|expected| anyhow!("{key}: {expected}"))?;
    http.set("ottla.hosts", &config.ottla_console_hosts.join(",")).map_err(|expected| anyhow!("{key}: {expected}"))?;
    Ok(http)
}

/// Properties that describe one store together. A listener with one of them inherits none of them.
fn group(name: &str) -> &str {
    match name {
        "ssl.key.password" => "ssl.keystore",
        _ if name.starts_with("ssl.keystore.") => "ssl.keystore",
        _ if name.starts_with("ssl.truststore.") => "ssl.truststore",
        _ => name,
    }
}

/// Looks up the address, and reads the key store and the users. Without a file of users, those of the cluster may log
/// in.
pub(crate) async fn sockets(
    http: &HttpConfig,
    key: &str,
    listener: &HttpListener,
    users: &Arc<ClusterUsers>,
) -> anyhow::Result<Sockets> {
    let addresses = addresses(&listener.bind).await.with_context(|| format!("{key}: {}", listener.bind))?;
    let mut http = http.clone();
    check_bearer(&http, key, users.status.may_verify_tokens())?;
    http.audit = users.status.audit.clone();
    http.authentication.set_logins(Arc::clone(users) as _);
    http.at(addresses).with_context(|| key.to_owned())
}

fn check_bearer(http: &HttpConfig, key: &str, has_bearer: bool) -> anyhow::Result<()> {
    anyhow::ensure!(
        !http.authentication.is_bearer || has_bearer,
        "{key}.authentication.method: BEARER requires a broker listener with OAUTHBEARER"
    );
    Ok(())
}

/// Whether these settings enable OAUTHBEARER on a broker listener.
pub(crate) fn offers_bearer(config: &BrokerConfig, settings: &Settings) -> bool {
    config.broker_listeners().filter(|listener| has_sasl(listener.protocol)).any(|listener| {
        let mechanisms = settings.of_listener(&listener.name).get("sasl.enabled.mechanisms").unwrap_or_default();
        mechanisms.split(',').any(|name| name.trim() == "OAUTHBEARER")
    })
}

/// The HTTP listeners that the operator has configured, with their properties.
pub(crate) fn chosen(config: &BrokerConfig) -> impl Iterator<Item = (&'static str, &HttpListener)> {
    let all = [
        ("ottla.http.listener", config.ottla_http_listener.as_ref()),
        (
            "ottla.schema.registry.listener",
            config.ottla_schema_registry_listener.as_ref().filter(|_| config.roles.broker),
        ),
        ("ottla.rest.listener", config.ottla_rest_listener.as_ref().filter(|_| config.roles.broker)),
        ("ottla.sql.listener", config.ottla_sql_listener.as_ref().filter(|_| config.roles.broker)),
    ];
    all.into_iter().filter_map(|(key, listener)| Some((key, listener.filter(|_| !is_default(config, key))?)))
}

/// Reads the files of a server and binds its address, without serving it.
pub(crate) async fn check(
    config: &BrokerConfig,
    key: &str,
    listener: &HttpListener,
    has_bearer: bool,
) -> anyhow::Result<()> {
    let mut http = http_config(config, key, listener)?;
    check_bearer(&http, key, has_bearer)?;
    // Only a running node can check the users of the cluster.
    if http.authentication.needs_logins() || http.authentication.is_bearer {
        http.authentication = HttpConfig::new(listener.bind.port).authentication;
    }
    let addresses = addresses(&listener.bind).await.with_context(|| format!("{key}: {}", listener.bind))?;
    let sockets = http.at(addresses).with_context(|| key.to_owned())?;
    Listening::bind(sockets).await.map(drop).with_context(|| format!("cannot start {key}"))
}

/// A server whose listener was bound. A node without a properties file starts also if the port is taken, without the
/// server.
pub(crate) fn served<S>(
    outcome: io::Result<S>,
    config: &BrokerConfig,
    key: &str,
    listener: &HttpListener,
    name: &str,
) -> anyhow::Result<Option<S>> {
    match outcome {
        Ok(server) => Ok(Some(server)),
        Err(error) if error.kind() == ErrorKind::AddrInUse && is_default(config, key) => {
            let address = &listener.bind;
            tracing::warn!(
                "{name} disabled: {address} is already in use; choose another port with --set {key}=127.0.0.1:PORT"
            );
            Ok(None)
        }
        Err(error) => Err(error).context(format!("cannot start {key}")),
    }
}

/// Whether an address is not the operator's choice.
pub(crate) fn is_default(config: &BrokerConfig, key: &str) -> bool {
    config.settings.is_default(key)
}

/// The addresses to try. A wildcard is for IPv6 and IPv4, or for IPv4 alone.
pub(crate) async fn addresses(address: &Address) -> io::Result<Vec<SocketAddr>> {
    if address.is_wildcard() {
        let all = [IpAddr::V6(Ipv6Addr::UNSPECIFIED), IpAddr::V4(Ipv4Addr::UNSPECIFIED)];
        return Ok(all.map(|ip| SocketAddr::new(ip, address.port)).to_vec());
    }
    let mut found = net::resolve(&address.host, address.port).await?;
    // `localhost` may have addresses of both kinds; most people type the one of IPv4.
    found.sort_by_key(|address| !address.is_ipv4());
    found.truncate(1);
    Ok(found)
}
