//! Who may use the HTTP servers of a node.
//!
//! Schema registry, REST proxy and SQL server are clients of the cluster with the rights of the node. What a user may
//! do, the authorizer says. Without users of its own, such a server may therefore be open only as far as a Kafka
//! listener without a login, and only while no authorizer protects the cluster. Otherwise it answers 401, and names the
//! way out.

use std::sync::Arc;

use ottla_broker::ServerContext;
use ottla_broker::security::node_security::NodeSecurity;
use ottla_console::{Access, Options};
use ottla_http::Sockets;
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::config::listeners::{Address, HttpListener, Listener, SecurityProtocol};
use ottla_security::ssl::ClientAuth;

/// The property with which a node makes tokens for users without knowing their passwords.
const TOKEN_KEY: &str = "delegation.token.secret.key";

/// Lets only clients in this process use a server that nobody may reach without a login. `needs_tokens` says that it
/// does not know the passwords of its users, and connects to the cluster as them.
pub(crate) fn guarded(
    sockets: Sockets,
    server: &ServerContext,
    key: &str,
    listener: &HttpListener,
    needs_tokens: bool,
) -> Sockets {
    let config = &*server.config;
    let way_out = match sockets.has_users() || wants_certificates(config, key, listener) {
        true if needs_tokens && lacks_tokens(config) => format!(
            "this server requires delegation tokens to act on behalf of users whose passwords it does not have: set \
             {TOKEN_KEY} on all nodes, or set {key}.authentication.method=BASIC without a user file"
        ),
        true if needs_tokens && lacks_logins(config) => format!(
            "this server requires delegation tokens to act on behalf of users whose passwords it does not have, and \
             nodes must authenticate to obtain them: set inter.broker.listener.name to a listener with SASL or \
             required client certificates, or set {key}.authentication.method=BASIC without a user file"
        ),
        true => return sockets,
        false => return following_listeners(sockets, server, key, listener),
    };
    warn_of_closed(key, listener, &way_out);
    sockets.for_nobody(&way_out)
}

/// Keeps a server without users closed whenever the Kafka listeners admit no such client.
fn following_listeners(sockets: Sockets, server: &ServerContext, key: &str, listener: &HttpListener) -> Sockets {
    let (config, security, address) = (Arc::clone(&server.config), Arc::clone(&server.security), listener.bind.clone());
    let remedy = users(&config, key);
    let way_out = move || refusal(&config, &security, &address).map(|cause| format!("{cause}: {remedy}"));
    // A running listener changes whom it admits only through `ssl.client.auth`, or by opening.
    let can_change = server.config.authorizer_class_name.is_empty()
        && (server.config.broker_listeners().any(|listener| listener.protocol == SecurityProtocol::Ssl)
            || !server.security.closed_listeners().is_empty());
    match way_out().inspect(|way_out| warn_of_closed(key, listener, way_out)) {
        _ if can_change => sockets.closed_while(way_out),
        Some(way_out) => sockets.for_nobody(&way_out),
        None => sockets,
    }
}

fn warn_of_closed(key: &str, listener: &HttpListener, way_out: &str) {
    tracing::warn!(event = "http_server_closed", listener = key, address = %listener.bind, "requests are rejected with 401 because {way_out}");
}

/// Warns if remote browsers can use the permissions that `User:ANONYMOUS` has on a private listener.
pub(crate) fn warn_of_anonymous_console(
    options: &Options,
    config: &BrokerConfig,
    security: &NodeSecurity,
    key: &str,
    listener: &HttpListener,
) {
    let has_users = options.listen.has_users() || wants_certificates(config, key, listener);
    let is_remote = options.access != Access::None && !options.console_hosts.is_empty();
    if is_remote && !has_users && !config.authorizer_class_name.is_empty() && admits_strangers(config, security) {
        tracing::warn!(
            event = "console_anonymous",
            remedy = users(config, key),
            "the console does not authenticate its users, who have the permissions of User:ANONYMOUS"
        );
    }
}

/// Whether a server lets in only clients with a certificate that it trusts.
fn wants_certificates(config: &BrokerConfig, key: &str, listener: &HttpListener) -> bool {
    let names = ["ssl.client.authentication", "ssl.client.auth"];
    let chosen = names.iter().find_map(|name| config.settings.get(&format!("{key}.{name}")));
    listener.is_secure && chosen.is_some_and(|setting| setting.value.trim().eq_ignore_ascii_case("required"))
}

/// Whether users need delegation tokens that the cluster does not have.
pub(crate) fn lacks_tokens(config: &BrokerConfig) -> bool {
    let has_key = config.settings.get(TOKEN_KEY).is_some_and(|setting| !setting.value.trim().is_empty());
    !config.authorizer_class_name.is_empty() && !has_key
}

/// Whether the nodes connect to each other without a login, so that the cluster gives them no delegation tokens.
pub(crate) fn lacks_logins(config: &BrokerConfig) -> bool {
    let mut between_nodes =
        config.broker_listeners().filter(|listener| listener.name == config.inter_broker_listener_name);
    // A node shows its certificate to a listener that only requests one.
    !config.authorizer_class_name.is_empty()
        && between_nodes.any(|listener| authentication(config, listener) == ClientAuth::None)
}

/// How a server gets users.
fn users(config: &BrokerConfig, key: &str) -> String {
    let has_passwords =
        |listener: &Listener| matches!(listener.protocol, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl);
    match config.broker_listeners().any(has_passwords) {
        true => format!("set {key}.authentication.method=BASIC"),
        false => format!("set {key}.authentication.method=BASIC with a user file"),
    }
}

/// Why strangers may not use a server at this address.
fn refusal(config: &BrokerConfig, security: &NodeSecurity, address: &Address) -> Option<&'static str> {
    if !config.authorizer_class_name.is_empty() {
        return Some("authorizer.class.name is set, but this server does not authenticate users");
    }
    let mut open = config.broker_listeners().filter(|listener| security.admits_anonymous(&listener.name));
    let reaches_as_far = open.any(|listener| address.is_loopback() || !listener.bind.is_loopback());
    (!reaches_as_far).then_some("no Kafka listener accepts unauthenticated clients from that network")
}

/// Whether a client without a login and without a certificate reaches the node by Kafka's protocol.
pub(crate) fn admits_strangers(config: &BrokerConfig, security: &NodeSecurity) -> bool {
    config.broker_listeners().any(|listener| security.admits_anonymous(&listener.name))
}

/// Whether the clients of a Kafka listener prove who they are, by a login or by a certificate.
fn authentication(config: &BrokerConfig, listener: &Listener) -> ClientAuth {
    match listener.protocol {
        SecurityProtocol::Plaintext => ClientAuth::None,
        SecurityProtocol::Ssl => {
            let client_auth = config.settings.of_listener(&listener.name).get("ssl.client.auth");
            ClientAuth::of(client_auth.unwrap_or_default())
        }
        SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl => ClientAuth::Required,
    }
}
