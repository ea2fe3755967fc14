//! TLS and SASL of this node: on its listeners, and on its connections to other nodes.
//!
//! ```text
//!   settings ── listener.name.<name>.ssl.*   ──> ListenerSecurity ── accept ──> Transport, principal
//!            └─ listener.name.<name>.sasl.*  ──> ClientSecurity   ── connect to brokers, to controllers
//! ```
//!
//! Certificates are read again when a dynamic configuration changes, and when their files do; users and passwords when
//! a dynamic configuration changes. Open connections keep theirs.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::log_limit::LogLimit;
use ottla_env::net::TcpStream;
use ottla_env::{random, task, time};
use ottla_metadata::config::listeners::{Listener, SecurityProtocol};
use ottla_metadata::config::{BrokerConfig, Settings};
use ottla_security::sasl::Mechanism;
use ottla_security::sasl::jaas::JaasError;
use ottla_security::sasl::kerberos::{InvalidLogin, KerberosService};
use ottla_security::sasl::token_verifier::TokenVerifier;
use ottla_security::ssl::principal::InvalidRule;
use ottla_security::ssl::{PrincipalMapper, SslError};
use ottla_security::{ClientSecurity, Secret, TlsClientConfig, Transport};
use parking_lot::{Mutex, RwLock};

use super::bearer::BearerTokens;
use super::logins::{kerberos, login, mechanism, plain_module, plain_users};
use super::reloading::ReloadingSsl;
use super::token_credentials::TokenCredentials;
use super::{Authentication, Principal};
use crate::counters::Counters;

/// Longest TLS handshake, and longest time until a client has authenticated with SASL.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval at which files of certificates are compared with those in use.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);

/// The security of a listener cannot be set up.
#[derive(Debug, thiserror::Error)]
#[error("listener {listener}: {cause}")]
pub struct SecurityError {
    listener: String,
    cause: Cause,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Cause {
    #[error(transparent)]
    Ssl(#[from] SslError),
    #[error("`ssl.principal.mapping.rules`: {0}")]
    Rule(#[from] InvalidRule),
    #[error("`{property}`: {error}")]
    Jaas { property: String, error: JaasError },
    #[error(transparent)]
    Kerberos(#[from] InvalidLogin),
    #[error("{0}")]
    Sasl(String),
}

/// TLS and SASL of one listener.
#[derive(Debug)]
pub(crate) struct ListenerSecurity {
    ssl: Option<(Arc<ReloadingSsl>, PrincipalMapper)>,
    pub(crate) sasl: Option<ListenerSasl>,
}

/// SASL of one listener.
#[derive(Debug)]
pub(crate) struct ListenerSasl {
    pub(crate) mechanisms: Vec<Mechanism>,
    /// Users of PLAIN with their passwords.
    pub(crate) users: RwLock<BTreeMap<String, Secret>>,
    /// `connections.max.reauth.ms` by mechanism; 0 for no limit.
    pub(crate) max_reauth_ms: BTreeMap<Mechanism, i64>,
    /// Verifies the tokens of OAUTHBEARER.
    pub(crate) bearer: Option<BearerTokens>,
    /// Accepts the tickets of GSSAPI.
    pub(crate) kerberos: RwLock<Option<Arc<KerberosService>>>,
}

/// How this node authenticates to others on a listener.
#[derive(Debug)]
struct OwnLogin {
    client: Arc<ClientSecurity>,
    listener: String,
    /// The property that names the mechanism.
    mechanism: &'static str,
}

/// TLS and SASL of the node, on its listeners and on its connections to other nodes.
#[derive(Debug)]
pub struct NodeSecurity {
    listeners: BTreeMap<String, ListenerSecurity>,
    reloading: Vec<Arc<ReloadingSsl>>,
    logins: Vec<OwnLogin>,
    /// For connections to other brokers; `None` for PLAINTEXT.
    pub inter_broker: Option<Arc<ClientSecurity>>,
    /// For connections to controllers; `None` for PLAINTEXT.
    pub controller: Option<Arc<ClientSecurity>>,
    /// Credentials of delegation tokens.
    pub(crate) tokens: TokenCredentials,
    /// Makes the salts of unknown SCRAM users.
    pub(crate) server_secret: [u8; 32],
    /// Log lines about failed authentications.
    pub(crate) failures: LogLimit,
    /// The settings in effect, to read the files again.
    settings: Mutex<Option<Settings>>,
}

impl Default for NodeSecurity {
    /// A node whose listeners are all PLAINTEXT.
    fn default() -> Self {
        let mut server_secret = [0; 32];
        random::fill(&mut server_secret);
        Self {
            listeners: BTreeMap::new(),
            reloading: Vec::new(),
            logins: Vec::new(),
            inter_broker: None,
            controller: None,
            tokens: TokenCredentials::default(),
            server_secret,
            failures: LogLimit::default(),
            settings: Mutex::new(None),
        }
    }
}

impl NodeSecurity {
    /// Names of the SASL mechanisms of a listener.
    #[must_use]
    pub fn mechanisms(&self, listener: &str) -> Vec<&'static str> {
        let sasl = self.listeners.get(listener).and_then(|listener| listener.sasl.as_ref());
        sasl.map_or_else(Vec::new, |sasl| sasl.mechanisms.iter().map(|mechanism| mechanism.name()).collect())
    }

    /// The verifier of a listener with OAUTHBEARER.
    #[doc(hidden)]
    #[must_use]
    pub fn token_verifier(&self, listener: &str) -> Option<&TokenVerifier> {
        Some(&self.listeners.get(listener)?.sasl.as_ref()?.bearer.as_ref()?.0)
    }

    /// Whether a listener rejects all tokens, because it has no keys of its identity provider.
    pub(crate) fn lacks_provider_keys(&self) -> bool {
        self.listeners
            .keys()
            .filter_map(|name| self.token_verifier(name))
            .any(|tokens| tokens.keys.current().is_empty())
    }

    /// Whether any listener reads the groups of tokens.
    pub(crate) fn reads_groups(&self) -> bool {
        self.listeners.keys().filter_map(|name| self.token_verifier(name)).any(|tokens| tokens.groups_claim.is_some())
    }

    /// TLS of a client in this node that connects to one of its listeners; `None` if the listener has no TLS, or wants
    /// a certificate as the identity of its clients.
    #[must_use]
    pub fn client_within(&self, listener: &str) -> Option<Arc<TlsClientConfig>> {
        self.listeners.get(listener)?.ssl.as_ref()?.0.client_within()
    }

    /// Whether a listener currently requires client certificates; `None` if it has no TLS.
    #[doc(hidden)]
    #[must_use]
    pub fn requires_certificates(&self, listener: &str) -> Option<bool> {
        Some(self.listeners.get(listener)?.ssl.as_ref()?.0.requires_certificates())
    }

    /// Reads the stores and login modules of all listeners.
    ///
    /// # Errors
    /// [`SecurityError`] with a sentence for the operator.
    pub fn new(config: &BrokerConfig) -> Result<Arc<Self>, SecurityError> {
        let settings = &config.settings;
        let mut security = Self {
            tokens: TokenCredentials::read(settings),
            settings: Mutex::new(Some(Settings::clone(settings))),
            ..Self::default()
        };
        for listener in &config.listeners {
            let named = |cause| SecurityError { listener: listener.name.clone(), cause };
            let ssl = match has_ssl(listener.protocol) {
                true => Some(security.serve_ssl(settings, listener).map_err(named)?),
                false => None,
            };
            let sasl = match has_sasl(listener.protocol) {
                true => Some(ListenerSasl::read(settings, &listener.name).map_err(named)?),
                false => None,
            };
            security.listeners.insert(listener.name.clone(), ListenerSecurity { ssl, sasl });
        }
        if config.roles.broker {
            let name = &config.inter_broker_listener_name;
            let protocol = config.listeners.iter().find(|listener| listener.name == *name).map(|l| l.protocol);
            let protocol = protocol.unwrap_or(SecurityProtocol::Plaintext);
            let mechanism = "sasl.mechanism.inter.broker.protocol";
            let client = security.connect(settings, name, protocol, mechanism);
            security.inter_broker = client.map_err(|cause| SecurityError { listener: name.clone(), cause })?;
        }
        if let Some(name) = config.controller_listener_names.first() {
            let mechanism = "sasl.mechanism.controller.protocol";
            let client = security.connect(settings, name, config.controller_protocol, mechanism);
            security.controller = client.map_err(|cause| SecurityError { listener: name.clone(), cause })?;
        }
        let ignores_groups =
            |name: &&String| security.token_verifier(name).is_some_and(|tokens| tokens.groups_claim.is_none());
        for listener in security.listeners.keys().filter(|_| security.reads_groups()).filter(ignores_groups) {
            tracing::warn!(
                event = "group_acls_ignored",
                listener,
                property = super::groups::CLAIM,
                "this listener ignores ACLs for groups, because the property is set only for others"
            );
        }
        Ok(Arc::new(security))
    }

    fn serve_ssl(
        &mut self,
        settings: &Settings,
        listener: &Listener,
    ) -> Result<(Arc<ReloadingSsl>, PrincipalMapper), Cause> {
        let rules = settings.of_listener(&listener.name).get("ssl.principal.mapping.rules").unwrap_or_default();
        let mapper = PrincipalMapper::parse(rules)?;
        let ssl = ReloadingSsl::server(&listener.name, settings, has_sasl(listener.protocol))?;
        self.reloading.push(Arc::clone(&ssl));
        Ok((ssl, mapper))
    }

    /// How this node connects to others on a listener; `None` for PLAINTEXT. As in Kafka, it uses the stores and the
    /// login module of the listener itself.
    fn connect(
        &mut self,
        settings: &Settings,
        listener: &str,
        protocol: SecurityProtocol,
        mechanism: &'static str,
    ) -> Result<Option<Arc<ClientSecurity>>, Cause> {
        if protocol == SecurityProtocol::Plaintext {
            return Ok(None);
        }
        let login = match has_sasl(protocol) {
            true => Some(login(settings, listener, mechanism)?),
            false => None,
        };
        let client = match has_ssl(protocol) {
            true => {
                let (ssl, client) = ReloadingSsl::client(listener, settings, login)?;
                self.reloading.push(ssl);
                client
            }
            false => Arc::new(ClientSecurity::new(None, login)),
        };
        if has_sasl(protocol) {
            self.logins.push(OwnLogin { client: Arc::clone(&client), listener: listener.to_owned(), mechanism });
        }
        Ok(Some(client))
    }

    pub(crate) fn listener(&self, name: &str) -> Option<&ListenerSecurity> {
        self.listeners.get(name)
    }

    /// Reads the properties and stores of all listeners again, and uses what changed for later connections.
    pub fn reload(&self, settings: &Settings) {
        self.reloading.iter().for_each(|ssl| ssl.reload(settings));
        for (listener, security) in &self.listeners {
            let Some(sasl) = &security.sasl else { continue };
            let users = plain_users(settings, listener, &sasl.mechanisms).map(|users| *sasl.users.write() = users);
            let service =
                kerberos(settings, listener, &sasl.mechanisms).map(|service| *sasl.kerberos.write() = service);
            for cause in [users, service].into_iter().filter_map(Result::err) {
                tracing::error!(listener, %cause, "the updated login module cannot be used; the previous one stays in effect");
            }
        }
        for OwnLogin { client, listener, mechanism } in &self.logins {
            if let Ok(login) = login(settings, listener, mechanism)
                && client.replace_login(login)
            {
                tracing::info!(
                    event = "login_changed",
                    listener,
                    "new connections to other nodes use the updated login module"
                );
            }
        }
        *self.settings.lock() = Some(settings.clone());
    }

    /// Counts a failed authentication and logs it, a few each second. `cause` has no secrets.
    pub(crate) fn report_failure(
        &self,
        counters: &Counters,
        peer: SocketAddr,
        listener: &str,
        mechanism: &'static str,
        cause: &dyn std::fmt::Display,
    ) {
        counters.failed_authentications.add(1);
        if let Some(suppressed) = self.failures.allow(mechanism) {
            tracing::warn!(event = "authentication_failed", %peer, listener, mechanism, %cause, suppressed, "a client failed to authenticate");
        }
    }

    /// Whether the changed settings of this node are usable: the stores can be read, the certificates have the same
    /// names, and the login modules have users.
    ///
    /// # Errors
    /// A sentence for the operator.
    pub fn check(&self, settings: &Settings) -> Result<(), String> {
        self.reloading.iter().try_for_each(|ssl| ssl.check(settings))?;
        let current = self.settings.lock().clone();
        for (listener, security) in &self.listeners {
            let mechanisms = security.sasl.as_ref().map_or(&[][..], |sasl| &sasl.mechanisms);
            let named = |cause| format!("listener {listener}: {cause}");
            kerberos(settings, listener, mechanisms).map_err(named)?;
            // A malformed module that is already stored must not block the changes of other properties.
            if current
                .as_ref()
                .is_none_or(|current| plain_module(current, listener) != plain_module(settings, listener))
            {
                plain_users(settings, listener, mechanisms).map_err(named)?;
            }
        }
        self.logins.iter().try_for_each(|OwnLogin { listener, mechanism, .. }| {
            login(settings, listener, mechanism).map(drop).map_err(|cause| format!("listener {listener}: {cause}"))
        })
    }

    /// Starts the tasks that fetch the keys of identity providers.
    pub(crate) fn fetch_keys(&self) {
        for (listener, security) in &self.listeners {
            if let Some(bearer) = security.sasl.as_ref().and_then(|sasl| sasl.bearer.as_ref()) {
                bearer.start(listener);
            }
        }
    }

    /// Uses renewed certificates when their files change. Returns at once for a node without TLS.
    pub async fn watch_files(self: Arc<Self>) {
        while !self.reloading.is_empty() {
            ReloadingSsl::warn_of_expiries(&self.reloading);
            time::sleep(RENEWAL_INTERVAL).await;
            let security = Arc::clone(&self);
            task::blocking("certificates", move || {
                let settings = security.settings.lock().clone();
                if let Some(settings) = settings {
                    security.reloading.iter().for_each(|ssl| ssl.reload(&settings));
                }
            })
            .await;
        }
    }
}

impl ListenerSecurity {
    /// Does the TLS handshake, if the listener has TLS. Returns the principal of the client's certificate.
    ///
    /// # Errors
    /// Errors of the connection and of the handshake.
    pub(crate) async fn accept(&self, stream: TcpStream) -> io::Result<(Transport, Principal, Authentication)> {
        let anonymous = |transport| (transport, Principal::anonymous(), Authentication::None);
        let Some((ssl, mapper)) = &self.ssl else { return Ok(anonymous(stream.into())) };
        // A client that sends nothing is no failed handshake.
        let began = time::timeout(HANDSHAKE_TIMEOUT, stream.readable()).await;
        began.map_err(|_| io::Error::from(io::ErrorKind::ConnectionAborted))??;
        let accepting = Transport::accept(stream, ssl.server_config()?);
        let transport = time::timeout(HANDSHAKE_TIMEOUT, accepting).await;
        let transport =
            transport.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "the TLS handshake timed out"))??;
        match transport.peer_certificate() {
            // With SASL, the certificate is not the identity.
            Some(certificate) if self.sasl.is_none() => {
                let name = mapper.name_of(&certificate);
                let name = name.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
                Ok((transport, Principal::user(&name), Authentication::Credentials))
            }
            _ => Ok(anonymous(transport)),
        }
    }
}

impl ListenerSasl {
    fn read(settings: &Settings, listener: &str) -> Result<Self, Cause> {
        let of_listener = settings.of_listener(listener);
        let names = of_listener.or_default("sasl.enabled.mechanisms").unwrap_or_default();
        let names = names.split(',').map(str::trim).filter(|name| !name.is_empty());
        let mechanisms = names.map(mechanism).collect::<Result<Vec<_>, _>>()?;
        let max_reauth_ms = |mechanism: &Mechanism| {
            let name = "connections.max.reauth.ms";
            let text = of_listener.of_mechanism(mechanism.name(), name).or_else(|| of_listener.get(name));
            (*mechanism, text.and_then(|text| text.trim().parse().ok()).unwrap_or(0))
        };
        let bearer = match mechanisms.contains(&Mechanism::OAuthBearer) {
            true => Some(BearerTokens::read(settings, listener)?),
            false => None,
        };
        Ok(Self {
            bearer,
            max_reauth_ms: mechanisms.iter().map(max_reauth_ms).collect(),
            users: RwLock::new(plain_users(settings, listener, &mechanisms)?),
            kerberos: RwLock::new(kerberos(settings, listener, &mechanisms)?),
            mechanisms,
        })
    }
}

pub(crate) fn has_ssl(protocol: SecurityProtocol) -> bool {
    matches!(protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl)
}

fn has_sasl(protocol: SecurityProtocol) -> bool {
    matches!(protocol, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The reason why a node with these properties of a SASL listener does not start.
    fn refused(properties: &str) -> String {
        let file = format!(
            "process.roles=broker,controller\nnode.id=1\nlisteners=SASL_PLAINTEXT://h:1,CONTROLLER://h:2\n\
             listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.bootstrap.servers=h:2\nsecurity.inter.broker.protocol=SASL_PLAINTEXT\n{properties}"
        );
        let mut settings = Settings::empty();
        settings.add_file("f", file.as_bytes()).expect("a file");
        let (config, _) = BrokerConfig::from_settings(&settings).expect("a configuration");
        NodeSecurity::new(&config).expect_err("refused").to_string()
    }

    #[test]
    fn a_listener_without_usable_mechanisms_is_refused_with_a_remedy() {
        let missing = "`listener.name.sasl_plaintext.gssapi.sasl.jaas.config` is not set (GSSAPI is the default of `sasl.enabled.mechanisms`)";
        assert!(refused("").contains(missing));
        let plain = "sasl.enabled.mechanisms=PLAIN\n";
        let missing = "`listener.name.sasl_plaintext.plain.sasl.jaas.config` is not set";
        assert!(refused(plain).contains(missing));
        let broken = refused(&format!("{plain}plain.sasl.jaas.config=M required password=\"secret\""));
        assert!(broken.contains("the terminating semicolon is missing") && !broken.contains("secret"), "{broken}");
        let nameless = format!("{plain}sasl.mechanism.inter.broker.protocol=PLAIN\nplain.sasl.jaas.config=M required;");
        assert!(refused(&nameless).contains("requires `username` and `password`"));
        assert!(refused("sasl.enabled.mechanisms=OAUTHBEARER").contains("`sasl.oauthbearer.jwks.endpoint.url`"));
    }
}
