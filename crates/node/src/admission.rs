//! Who may use the HTTP servers of a node.
//!
//! Schema registry, REST proxy and SQL server are clients of the cluster with the rights of the node. What a user may
//! do, the authorizer says. Without users of its own, such a server is therefore open only at the addresses of a Kafka
//! listener without a login, and only while no authorizer protects the cluster. Otherwise it answers 401, and names the
//! way out.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use ottla_console::Admission;
use ottla_http::Sockets;
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::config::listeners::{HttpListener, Listener, SecurityProtocol};
use ottla_security::ssl::ClientAuth;

use crate::http::KEY as CONSOLE;
use crate::http_config::is_default;
use crate::reach::Reach;

/// The property with which a node makes tokens for users without knowing their passwords.
const TOKEN_KEY: &str = "delegation.token.secret.key";

/// Lets only clients in this process use a server that nobody may reach without a login. `needs_tokens` says that it
/// does not know the passwords of its users, and connects to the cluster as them.
pub(crate) fn guarded(
    sockets: Sockets,
    reach: &Arc<Reach>,
    key: &'static str,
    listener: &HttpListener,
    needs_tokens: bool,
) -> Sockets {
    let config = &*reach.config;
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
        false => return following_listeners(sockets, reach, key, listener),
    };
    warn_of_closed(key, listener, &way_out);
    sockets.for_nobody(&way_out)
}

/// Keeps a server without users closed wherever the Kafka listeners admit no such client.
fn following_listeners(sockets: Sockets, reach: &Arc<Reach>, key: &'static str, listener: &HttpListener) -> Sockets {
    let (reach, remedy) = (Arc::clone(reach), users(&reach.config, key));
    let is_plaintext = |listener: &Listener| listener.protocol == SecurityProtocol::Plaintext;
    // Only a listener with TLS or SASL can change whom it admits.
    let is_always_open = match listener.bind.is_loopback() {
        true => reach.config.broker_listeners().any(is_plaintext),
        false => {
            reach.config.broker_listeners().all(is_plaintext)
                && refusal(&reach, key, Ipv6Addr::UNSPECIFIED.into()).is_none()
        }
    };
    let way_out = move |local| refusal(&reach, key, local).map(|cause| format!("{cause}: {remedy}"));
    match way_out(Ipv4Addr::LOCALHOST.into()).inspect(|way_out| warn_of_closed(key, listener, way_out)) {
        None if is_always_open => sockets,
        _ => sockets.closed_while(way_out),
    }
}

fn warn_of_closed(key: &str, listener: &HttpListener, way_out: &str) {
    tracing::warn!(event = "http_server_closed", listener = key, address = %listener.bind, "requests are rejected with 401 because {way_out}");
}

/// Whom the console and the metrics admit at an address, beside the users of their listener.
pub(crate) fn of_console(reach: &Reach, local: IpAddr) -> Admission {
    // With host names, the operator has opened the console to other machines.
    let is_opened = !reach.config.ottla_console_hosts.is_empty();
    Admission {
        anonymous: reach.admits_anonymous(local) || is_opened && reach.is_unsecured(),
        passwords: reach.accepts_passwords(local) || is_opened,
    }
}

/// Whether the operator has configured the metrics for everybody who reaches the listener, like those of an exporter.
pub(crate) fn has_public_metrics(config: &BrokerConfig) -> bool {
    let own = |name: &str| config.settings.get(&format!("{CONSOLE}.{name}")).map(|setting| setting.value.trim());
    let has_users = own("authentication.method").is_some_and(|method| !["", "NONE"].contains(&&*method.to_uppercase()))
        || config.ottla_http_listener.as_ref().is_some_and(|listener| wants_certificates(config, CONSOLE, listener));
    match own("authentication.skip.paths") {
        Some(paths) => paths == "/metrics",
        None => !has_users && !is_default(config, CONSOLE),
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
fn refusal(reach: &Reach, key: &str, local: IpAddr) -> Option<&'static str> {
    if !reach.config.authorizer_class_name.is_empty() {
        return Some("authorizer.class.name is set, but this server does not authenticate users");
    }
    // If other machines reach an unsecured node at all, the operator may give them a server on another interface.
    let is_chosen =
        || !is_default(&reach.config, key) && reach.is_unsecured() && reach.addresses().any(|ip| !ip.is_loopback());
    (!reach.admits_anonymous(local) && !is_chosen())
        .then_some("no Kafka listener accepts unauthenticated clients at this address")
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
