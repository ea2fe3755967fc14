//! [`HttpConfig`]: how clients reach a server, by the property names of Kafka Connect, Confluent's schema registry and
//! ksqlDB: `listeners`, `ssl.*` and `authentication.*`.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use ottla_audit::AuditLog;
use ottla_config::effect::{self, Effect};
use ottla_config::{Row, Unserved};
use ottla_security::Secret;
use ottla_security::ssl::renewal::Verifiers;
use ottla_security::ssl::{ClientAuth, PrincipalMapper, SslConfig, SslError};

use crate::admission::{Gate, Users};
use crate::budget::Budget;
use crate::hosts::{Hosts, host_of, is_loopback};
use crate::listener::Listener;
use crate::listening::Bound;
use crate::logins::ValidLogins;
use crate::properties;
use crate::tls::Tls;
use crate::users::Authentication;
use crate::{HttpClient, InvalidServer};

/// Confluent's older name, which is true or false there, and Kafka Connect's.
const CLIENT_AUTH: &str = "ssl.client.auth";
const CLIENT_AUTHENTICATION: &str = "ssl.client.authentication";
/// The name of the user that a client's certificate stands for, as with Kafka's listeners.
const PRINCIPAL_RULES: &str = "ssl.principal.mapping.rules";
/// Further names of a server on a loopback address, as a proxy on the same machine passes them on.
const HOSTS: &str = "ottla.hosts";

type Properties = BTreeMap<String, Secret>;

/// How clients reach a server, by the property names of Kafka Connect, Confluent's schema registry and ksqlDB. It
/// dereferences to the first listener, whose address others know.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpConfig {
    first: Listener,
    others: Vec<Listener>,
    /// Whether `listeners` is set. It precedes `port`.
    is_listed: bool,
    /// For other servers. It may be one of `listeners`.
    internal: Option<Listener>,
    /// Who may send requests.
    pub authentication: Authentication,
    /// The audit log of the server.
    #[doc(hidden)]
    pub audit: AuditLog,
    /// Whether the keystore is that of a node. A new certificate must then be trusted by the truststore.
    #[doc(hidden)]
    pub has_node_keystore: bool,
    ssl: Properties,
    /// The `ssl.*` properties of the whole process.
    shared_ssl: Properties,
    hosts: Hosts,
}

impl Deref for HttpConfig {
    type Target = Listener;

    fn deref(&self) -> &Listener {
        &self.first
    }
}

impl DerefMut for HttpConfig {
    fn deref_mut(&mut self) -> &mut Listener {
        &mut self.first
    }
}

/// What a server listens on, with its certificate and its users.
#[derive(Debug, Clone)]
pub struct Sockets {
    /// The addresses of each listener, and whether it has TLS. The first that the system has counts.
    pub(crate) listeners: Vec<(Vec<SocketAddr>, bool)>,
    /// The listener for another protocol.
    pub(crate) other: Option<OtherListener>,
    pub(crate) tls: Option<Arc<Tls>>,
    pub(crate) users: Option<Arc<Users>>,
    pub(crate) gate: Option<Gate>,
    /// Whether clients in this process need a listener of their own.
    pub(crate) has_own: bool,
    pub(crate) hosts: Hosts,
    pub(crate) budget: Arc<Budget>,
    pub(crate) audit: AuditLog,
}

#[derive(Debug, Clone)]
pub(crate) struct OtherListener {
    pub(crate) addresses: Vec<SocketAddr>,
    /// The property that sets it.
    pub(crate) key: &'static str,
    /// Whether the server starts without it if its port is in use.
    pub(crate) is_optional: bool,
}

impl Sockets {
    /// Adds a listener whose connections go to [`Handler::connect`](crate::Handler::connect). It has TLS if any other
    /// listener has. `key` is its property.
    #[doc(hidden)]
    #[must_use]
    pub fn with_other_protocol(self, key: &'static str, addresses: Vec<SocketAddr>, is_optional: bool) -> Self {
        Self { other: Some(OtherListener { addresses, key, is_optional }), ..self }
    }

    /// Lets requests for these paths pass without a login.
    #[must_use]
    pub fn with_open_paths(mut self, paths: &[&str]) -> Self {
        if let Some(users) = &mut self.users {
            Arc::make_mut(users).open(paths);
        }
        if let Some(gate) = &mut self.gate {
            gate.open_paths.extend(paths.iter().map(|path| (*path).to_owned()));
        }
        self
    }

    /// The same on addresses that were bound before.
    pub(crate) fn bound_to(self, bound: &[Bound]) -> Self {
        let listeners = bound.iter().map(|bound| (vec![bound.address], bound.is_secure)).collect();
        Self { listeners, ..self }
    }

    /// Whether only users may send requests.
    #[must_use]
    pub fn has_users(&self) -> bool {
        self.users.is_some()
    }

    /// The users that have a password, with `authentication.method=BASIC`.
    #[must_use]
    pub fn logins(&self) -> Option<&Arc<ValidLogins>> {
        self.users.as_ref()?.logins()
    }

    /// Whether all listeners have TLS.
    #[must_use]
    pub fn is_secure(&self) -> bool {
        self.listeners.iter().all(|(_, is_secure)| *is_secure)
    }

    /// Refuses all requests but those of clients in this process, and those for open paths. `reason` says how to change
    /// that.
    #[must_use]
    pub fn for_nobody(self, reason: &str) -> Self {
        Self { users: Some(Arc::new(Users::nobody(reason))), ..self }
    }

    /// As [`Self::for_nobody`], but only while the function returns a reason. It is called for each request, with the
    /// [local address](crate::LocalAddress).
    #[doc(hidden)]
    #[must_use]
    pub fn closed_while(self, reason: impl Fn(IpAddr) -> Option<String> + Send + Sync + 'static) -> Self {
        Self { gate: Some(Gate { reason: Arc::new(reason), open_paths: Vec::new() }), ..self }
    }

    /// What the server may use.
    #[must_use]
    pub fn budget(&self) -> &Arc<Budget> {
        &self.budget
    }

    /// Gives the server a share of the process.
    #[must_use]
    pub fn with_budget(self, budget: Arc<Budget>) -> Self {
        Self { budget, ..self }
    }

    /// Lets clients in this process reach the server: [`HttpServer::own_url`](crate::HttpServer::own_url). If the
    /// server has TLS or users, they get a listener of their own, since they have neither the certificates nor a
    /// password.
    #[must_use]
    pub fn with_own_clients(self) -> Self {
        let has_own = self.tls.is_some() || self.users.is_some() || self.gate.is_some();
        Self { has_own, ..self }
    }
}

impl From<Vec<SocketAddr>> for Sockets {
    /// One listener without TLS, for everybody.
    fn from(addresses: Vec<SocketAddr>) -> Self {
        Self {
            listeners: vec![(addresses, false)],
            other: None,
            tls: None,
            users: None,
            audit: AuditLog::default(),
            gate: None,
            has_own: false,
            hosts: Hosts::default(),
            budget: Budget::whole_process(),
        }
    }
}

impl From<&[SocketAddr]> for Sockets {
    fn from(addresses: &[SocketAddr]) -> Self {
        addresses.to_vec().into()
    }
}

impl From<&Self> for Sockets {
    fn from(sockets: &Self) -> Self {
        sockets.clone()
    }
}

/// `ssl.client.auth` as the Kafka listeners have it.
fn client_auth(value: &str) -> Option<&'static str> {
    match value.trim().to_ascii_lowercase().as_str() {
        "required" | "true" => Some("required"),
        "requested" => Some("requested"),
        "none" | "false" | "" => Some("none"),
        _ => None,
    }
}

impl HttpConfig {
    /// The properties of a server.
    pub const ROWS: &'static [Row] = properties::ROWS;
    /// Properties of Confluent's servers that have no effect, or are refused.
    pub const UNSERVED: &'static [Unserved] = properties::UNSERVED;

    /// A server for everybody on a port of all addresses, without TLS.
    #[must_use]
    pub fn new(port: u16) -> Self {
        Self {
            first: Listener::everywhere(port),
            others: Vec::new(),
            is_listed: false,
            internal: None,
            authentication: Authentication::default(),
            audit: AuditLog::default(),
            has_node_keystore: false,
            ssl: Properties::new(),
            shared_ssl: Properties::new(),
            hosts: Hosts::default(),
        }
    }

    /// Sets a property. Returns false if servers have none of this name.
    ///
    /// # Errors
    /// When the value is invalid, with what was expected.
    pub fn set(&mut self, name: &str, value: &str) -> Result<bool, &'static str> {
        match name {
            "listeners" => {
                (self.first, self.others) = Listener::parse_all(value).ok_or(Listener::EXPECTED)?;
                self.is_listed = true;
            }
            "port" => {
                let port = value.parse().map_err(|_| "a port")?;
                if !self.is_listed {
                    self.first.port = port;
                }
            }
            HOSTS => self.hosts = Hosts::parse(value),
            _ => return Ok(set_ssl(&mut self.ssl, name, value)? || self.authentication.set(name, value)?),
        }
        Ok(true)
    }

    /// Sets an `ssl.*` property of the whole process. A server without `ssl.*` properties of its own uses them. Returns
    /// false for an unknown name.
    ///
    /// # Errors
    /// As [`Self::set`].
    pub fn share(&mut self, name: &str, value: &str) -> Result<bool, &'static str> {
        set_ssl(&mut self.shared_ssl, name, value)
    }

    /// Sets the listener for other servers. It is added to `listeners` unless it is there.
    ///
    /// # Errors
    /// When it is not one address, with what was expected.
    pub fn set_internal_listener(&mut self, url: &str) -> Result<(), &'static str> {
        match Listener::parse_all(url) {
            Some((listener, others)) if others.is_empty() => self.internal = Some(listener),
            _ => return Err("http://HOST:PORT or https://HOST:PORT"),
        }
        Ok(())
    }

    /// Unless `listeners` is set, keeps the server from giving other machines more than Kafka gives them. Beside
    /// brokers on loopback, it listens on loopback. `advertised` is a host under which it announces itself to other
    /// servers.
    ///
    /// # Errors
    /// If the operator must choose: other machines may need the server, and would gain access through it.
    pub fn follow_brokers(
        &mut self,
        brokers: &[String],
        has_credentials: bool,
        advertised: Option<&str>,
    ) -> io::Result<()> {
        let has_users = self.authentication.is_basic || self.authentication.is_bearer;
        let is_local = |address: &str| is_loopback(host_of(address.rsplit("://").next().unwrap_or_default()));
        let reason = match brokers.iter().all(|broker| is_local(broker)) {
            _ if self.is_listed || !self.first.is_everywhere() => return Ok(()),
            true if advertised.is_none_or(is_local) => {
                tracing::info!("listening on loopback like the brokers; to change that, set listeners={}", self.first);
                self.first.host = Ipv4Addr::LOCALHOST.to_string();
                return Ok(());
            }
            true => "the brokers are on loopback, but the server advertises another address",
            false if has_credentials && !has_users => {
                "every client of the server would get the permissions of its Kafka user, because authentication.method \
                 is not set"
            }
            false => return Ok(()),
        };
        let port = self.first.port;
        let remedy =
            format!("set listeners=http://127.0.0.1:{port} for this machine, or listeners={} for all", self.first);
        Err(io::Error::new(io::ErrorKind::InvalidInput, format!("{reason}: {remedy}")))
    }

    /// The place among [`Self::listeners`] of the listener for other servers: the first if none was set.
    #[must_use]
    pub fn internal_place(&self) -> usize {
        let internal = self.internal.as_ref();
        internal.and_then(|internal| self.listeners().position(|listener| listener == internal)).unwrap_or_default()
    }

    /// A property that begins with `ssl.`, as the server uses it.
    #[must_use]
    pub fn ssl_property(&self, name: &str) -> Option<&str> {
        let given = if self.ssl.is_empty() { &self.shared_ssl } else { &self.ssl };
        given.get(name).map(Secret::reveal)
    }

    /// `listeners`, and that for other servers.
    pub fn listeners(&self) -> impl Iterator<Item = &Listener> {
        let listed = || std::iter::once(&self.first).chain(&self.others);
        let internal = self.internal.as_ref().filter(|internal| listed().all(|listener| listener != *internal));
        listed().chain(internal)
    }

    /// Looks up the hosts, and reads the key store and the users.
    ///
    /// # Errors
    /// When a host is unknown, a file cannot be read, or properties are missing.
    pub async fn addresses(&self) -> io::Result<Sockets> {
        let mut listeners = Vec::new();
        for listener in self.listeners() {
            let named = |error: io::Error| io::Error::new(error.kind(), format!("{listener}: {error}"));
            listeners.push((listener.resolve().await.map_err(named)?, listener.is_secure));
        }
        self.sockets(listeners)
    }

    /// As [`Self::addresses`], with known addresses of the first listener in place of all listeners.
    ///
    /// # Errors
    /// When a file cannot be read, or properties are missing.
    pub fn at(&self, addresses: Vec<SocketAddr>) -> io::Result<Sockets> {
        self.sockets(vec![(addresses, self.is_secure)])
    }

    fn sockets(&self, listeners: Vec<(Vec<SocketAddr>, bool)>) -> io::Result<Sockets> {
        let tls = match listeners.iter().any(|(_, is_secure)| *is_secure) {
            true => {
                let rules = PrincipalMapper::parse(self.ssl_property(PRINCIPAL_RULES).unwrap_or_default());
                let rules = rules.map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
                let verifiers = if self.has_node_keystore { Verifiers::TrustingClients } else { Verifiers::Clients };
                Some(Arc::new(Tls::new(self.ssl(), rules, verifiers).map_err(io::Error::other)?))
            }
            false => None,
        };
        Ok(Sockets {
            listeners,
            other: None,
            tls,
            users: self.authentication.users()?.map(Arc::new),
            audit: self.audit.clone(),
            gate: None,
            has_own: false,
            hosts: self.hosts.with(self.listeners().map(|listener| listener.host.clone())),
            budget: Budget::whole_process(),
        })
    }

    /// A client of other servers with the same properties. It trusts the certificates in `ssl.truststore.*`, and that
    /// of this server. It shows the latter if the servers ask for certificates of clients.
    ///
    /// # Errors
    /// [`InvalidServer`].
    pub fn client(&self, url: &str) -> Result<HttpClient, InvalidServer> {
        let ssl = self.ssl();
        HttpClient::with_tls(url, None, || match ssl.client_within(ssl.client_auth != ClientAuth::None) {
            // A proxy ends TLS in front of the servers.
            Err(SslError::NoKeyStore) => ssl.client(),
            outcome => outcome,
        })
    }

    fn ssl(&self) -> SslConfig {
        let get = |name: &str| self.ssl_property(name);
        SslConfig::read(|name| match name {
            CLIENT_AUTH => {
                get(CLIENT_AUTHENTICATION).or_else(|| get(CLIENT_AUTH)).and_then(client_auth).map(str::to_owned)
            }
            _ => get(name).map(str::to_owned),
        })
    }
}

fn set_ssl(ssl: &mut Properties, name: &str, value: &str) -> Result<bool, &'static str> {
    if [CLIENT_AUTH, CLIENT_AUTHENTICATION].contains(&name) && client_auth(value).is_none() {
        return Err("none, requested or required");
    }
    let is_known = name.starts_with("ssl.") && properties::ROWS.iter().any(|row| row.name == name);
    if is_known {
        ssl.insert(name.to_owned(), Secret::from(value));
    }
    let unserved = effect::find(properties::UNSERVED, name).map(|unserved| unserved.effect);
    Ok(is_known || matches!(unserved, Some(Effect::NoEffect(_))))
}

#[cfg(test)]
mod tests {
    use ottla_security::ssl::ClientAuth;

    use super::*;

    #[test]
    fn the_listener_for_other_servers_is_one_of_the_list_or_one_more() {
        for (internal, place, count) in [("http://a:1", 0, 2), ("https://b:2/", 1, 2), ("http://b:2", 2, 3)] {
            let (mut before, mut after) = (HttpConfig::new(8088), HttpConfig::new(8088));
            before.set_internal_listener(internal).unwrap();
            before.set("listeners", "http://a:1,https://b:2").unwrap();
            after.set("listeners", "http://a:1,https://b:2").unwrap();
            after.set_internal_listener(internal).unwrap();
            assert_eq!(before, after, "the order of the properties does not count");
            assert_eq!((after.internal_place(), after.listeners().count()), (place, count), "{internal}");
        }
        assert!(HttpConfig::new(1).set_internal_listener("http://a:1,http://b:2").is_err());
    }

    #[test]
    fn without_listeners_a_server_is_no_more_open_than_its_brokers() {
        for (brokers, has_credentials, (name, value), host) in [
            ("localhost:9092", false, ("port", "1"), "127.0.0.1"),
            ("PLAINTEXT://127.0.0.2:1,[::1]:2", false, ("authentication.method", "BASIC"), "127.0.0.1"),
            ("localhost:9092", true, ("listeners", "http://:1"), "0.0.0.0"),
            ("localhost:9092,kafka:9092", false, ("port", "1"), "0.0.0.0"),
            ("kafka:9092", true, ("port", "1"), "refused"),
            ("kafka:9092", true, ("authentication.method", "BEARER"), "0.0.0.0"),
        ] {
            let mut config = HttpConfig::new(8081);
            assert_eq!(config.set(name, value), Ok(true));
            let outcome =
                config.follow_brokers(&Vec::from_iter(brokers.split(',').map(str::to_owned)), has_credentials, None);
            assert_eq!(outcome.map_or("refused", |()| &config.host), host, "{brokers} {has_credentials} {name}");
        }
        let advertising = |host| HttpConfig::new(1).follow_brokers(&["localhost:9092".to_owned()], false, Some(host));
        assert!(advertising("http://localhost:1").is_ok() && advertising("worker-1").is_err());
    }

    #[test]
    fn a_server_has_its_own_properties_or_those_of_the_process() {
        let mut config = HttpConfig::new(1);
        assert_eq!(config.share("ssl.keystore.location", "shared.jks"), Ok(true));
        assert_eq!(config.ssl().key_store.location.as_deref(), Some("shared.jks"));
        for (name, value, expected) in [
            ("ssl.client.auth", "true", ClientAuth::Required),
            ("ssl.client.authentication", "REQUESTED", ClientAuth::Requested),
            ("ssl.client.authentication", "NONE", ClientAuth::None),
        ] {
            assert_eq!(config.set(name, value), Ok(true));
            assert_eq!(config.ssl().client_auth, expected, "{name}={value}");
        }
        assert_eq!(config.ssl().key_store.location, None);
        assert!(config.set("ssl.client.auth", "yes").is_err() && config.set("listeners", "host").is_err());
        assert_eq!(config.set("ssl.keystore.locaton", "x"), Ok(false));
        assert_eq!(config.set("ssl.keystore.type", "JKS"), Ok(true));
    }
}
