//! TLS and SASL of this node: on its listeners, and on its connections to other nodes.
//!
//! ```text
//!   file + stored properties ──> EffectiveConfig ──> State ─┬─> ListenerSecurity ── accept ──> Transport, principal
//!                                                           └─> ClientSecurity   ── connect to brokers, to controllers
//! ```
//!
//! The state follows the stored properties and the files of the stores. Open connections keep their identity.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use ottla_env::log_limit::LogLimit;
use ottla_env::{random, task, time};
use ottla_metadata::config::effective::{EffectiveConfig, IGNORING};
use ottla_metadata::config::listeners::SecurityProtocol;
use ottla_metadata::config::{BrokerConfig, Settings};
use ottla_security::sasl::jaas::JaasError;
use ottla_security::sasl::kerberos::InvalidLogin;
use ottla_security::sasl::token_verifier::TokenVerifier;
use ottla_security::ssl::principal::InvalidRule;
use ottla_security::ssl::reloadable::ClientStores;
use ottla_security::ssl::renewal::Verifiers;
use ottla_security::ssl::{ClientAuth, SslConfig, SslError};
use ottla_security::{ClientSecurity, TlsClientConfig};
use parking_lot::Mutex;

pub(crate) use super::listener_security::HANDSHAKE_TIMEOUT;
use super::listener_security::ListenerSecurity;
use super::reloading::{Phase, Reloading};
use super::state::{Incoming, Outgoing, State};
use super::tls::{self, TlsInputs};
use super::token_credentials::TokenCredentials;
#[doc(hidden)]
pub use super::{logins::file_modules, tls::check_names, tls::ssl_config};
use crate::counters::Counters;

/// Interval at which files of certificates are compared with those in use, and failures are retried.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);

/// The security of a listener cannot be set up.
#[derive(Debug, thiserror::Error)]
#[error("listener {listener}: {cause}")]
pub struct SecurityError {
    listener: String,
    cause: String,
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

/// TLS of the clients in this node that connect to one of its listeners.
#[derive(Debug, Default)]
struct Within {
    config: Option<Arc<TlsClientConfig>>,
    /// Shared by all values of `config`, because the clients of HTTP users keep theirs through a reload.
    stores: ClientStores,
}

/// TLS and SASL of the node, on its listeners and on its connections to other nodes.
#[derive(Debug)]
pub struct NodeSecurity {
    state: ArcSwap<State>,
    /// Held while the next state is built and put into use.
    updating: Mutex<()>,
    within: BTreeMap<String, Mutex<Within>>,
    /// One for each of `State::clients`.
    clients: Vec<Arc<ClientSecurity>>,
    fetches_keys: AtomicBool,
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
}

impl Default for NodeSecurity {
    /// A node whose listeners are all PLAINTEXT.
    fn default() -> Self {
        let mut server_secret = [0; 32];
        random::fill(&mut server_secret);
        Self {
            state: ArcSwap::default(),
            updating: Mutex::default(),
            within: BTreeMap::new(),
            clients: Vec::new(),
            fetches_keys: AtomicBool::new(false),
            inter_broker: None,
            controller: None,
            tokens: TokenCredentials::default(),
            server_secret,
            failures: LogLimit::default(),
        }
    }
}

impl NodeSecurity {
    /// Reads the stores and login modules that the properties file names for all listeners.
    ///
    /// # Errors
    /// [`SecurityError`] with a sentence for the operator.
    pub fn new(config: &BrokerConfig) -> Result<Arc<Self>, SecurityError> {
        let mut security = Self { tokens: TokenCredentials::read(&config.settings), ..Self::default() };
        let mut empty = State::default();
        for listener in &config.listeners {
            empty
                .listeners
                .insert(listener.name.clone(), Incoming::new(listener.protocol, verifiers(config, &listener.name)));
            if has_ssl(listener.protocol) {
                security.within.insert(listener.name.clone(), Mutex::default());
                tls::warn_of_differences(&config.settings, &listener.name, has_sasl(listener.protocol));
            }
        }
        let mut connect = |listener: &str, protocol, mechanism| {
            (protocol != SecurityProtocol::Plaintext).then(|| {
                empty.clients.push(Outgoing::new(listener, protocol, verifiers(config, listener), mechanism));
                Arc::new(ClientSecurity::default())
            })
        };
        let between_brokers = config.broker_listeners().find(|own| own.name == config.inter_broker_listener_name);
        security.inter_broker =
            between_brokers.and_then(|own| connect(&own.name, own.protocol, "sasl.mechanism.inter.broker.protocol"));
        let to_controllers = config.controller_listener_names.first();
        security.controller = to_controllers
            .and_then(|name| connect(name, config.controller_protocol, "sasl.mechanism.controller.protocol"));
        security.clients = security.inter_broker.iter().chain(&security.controller).cloned().collect();
        let state = empty.next(EffectiveConfig::of_file(config), Phase::Startup);
        if let Some((listener, cause)) = state.failures().next() {
            return Err(SecurityError { listener: listener.to_owned(), cause: cause.to_owned() });
        }
        security.activate(state, &empty);
        for listener in config.listeners.iter().map(|listener| &listener.name).filter(|_| security.reads_groups()) {
            if security.token_verifier(listener).is_some_and(|tokens| tokens.groups_claim.is_none()) {
                tracing::warn!(
                    event = "group_acls_ignored",
                    listener,
                    property = super::groups::CLAIM,
                    "this listener ignores ACLs for groups, because the property is set only for others"
                );
            }
        }
        Ok(Arc::new(security))
    }

    /// Uses the configuration of a starting node. A listener that cannot use it is closed until a retry succeeds.
    #[doc(hidden)]
    pub fn start_with(&self, config: EffectiveConfig) {
        self.update(Phase::Startup, |_| config);
    }

    /// What [`Self::start_with`] could not use: the listener and the cause.
    #[doc(hidden)]
    #[must_use]
    pub fn failures_with(&self, config: EffectiveConfig) -> BTreeMap<String, String> {
        let next = self.state.load().next(config, Phase::Startup);
        let failures = Vec::from_iter(next.failures());
        failures.into_iter().rev().map(|(listener, cause)| (listener.to_owned(), cause.to_owned())).collect()
    }

    /// Uses a changed configuration for later connections. What cannot be used keeps its previous value.
    #[doc(hidden)]
    pub fn follow(&self, config: EffectiveConfig) {
        self.update(Phase::Running, |_| config);
    }

    /// Reads the properties and stores of all listeners again, and uses what changed for later connections.
    pub fn reload(&self, settings: &Settings) {
        self.update(Phase::Running, |config| config.clone().with_settings(settings.clone()));
    }

    /// Whether the changed settings of this node are usable: the stores can be read, the certificates have the same
    /// names and would be accepted, and the login modules have users.
    ///
    /// # Errors
    /// A sentence for the operator.
    pub fn check(&self, settings: &Settings) -> Result<(), String> {
        self.check_change(self.state.load().config.clone().with_settings(settings.clone()))
    }

    /// Whether [`Self::follow`] would apply everything that has changed.
    pub(crate) fn check_change(&self, config: EffectiveConfig) -> Result<(), String> {
        let before = self.state.load_full();
        before.next(config, Phase::Running).refusal(&before).map_or(Ok(()), Err)
    }

    fn update(&self, phase: Phase, config: impl FnOnce(&EffectiveConfig) -> EffectiveConfig) {
        let _updating = self.updating.lock();
        let before = self.state.load_full();
        let next = before.next(config(&before.config), phase);
        log_changes(&next, &before);
        self.activate(next, &before);
    }

    /// Puts a state into use.
    fn activate(&self, state: State, before: &State) {
        for (client, (new, old)) in self.clients.iter().zip(state.clients.iter().zip(&before.clients)) {
            let is_closed = new.tls.value.is_none() && old.tls.value.is_some();
            let trusting_nobody =
                || is_closed.then(SslConfig::client_of_no_server).map(|tls| tls.expect("no file is read"));
            if let Some(tls) = new.tls.replacement(&old.tls).map(|tls| Arc::clone(&tls.side)).or_else(trusting_nobody) {
                client.replace_ssl(tls);
            }
            if new.login.replacement(&old.login).is_some()
                && new.read_login(&state.config).is_ok_and(|login| client.replace_login(login))
                && old.login.value.is_some()
            {
                tracing::info!(
                    event = "login_changed",
                    listener = new.listener,
                    "new connections to other nodes use the updated login module"
                );
            }
        }
        for ((name, new), old) in state.listeners.iter().zip(before.listeners.values()) {
            if let Some((tls, within)) = new.tls.replacement(&old.tls).zip(self.within.get(name)) {
                let (has_sasl, stores) = (has_sasl(new.protocol), within.lock().stores.clone());
                let is_usable = has_sasl || !tls.requires_certificates();
                if let Ok(config) =
                    is_usable.then(|| tls.stores.config().reload_client_within(has_sasl, &stores)).transpose()
                {
                    within.lock().config = config;
                }
            }
        }
        self.state.store(Arc::new(state));
        if self.fetches_keys.load(Ordering::SeqCst) {
            self.fetch_keys();
        }
    }

    /// TLS and SASL for a new connection; `None` while the listener is closed.
    pub(crate) fn listener(&self, name: &str) -> Option<ListenerSecurity> {
        self.state.load().listeners.get(name).map_or(Some(ListenerSecurity::default()), |listener| listener.open().ok())
    }

    /// The listeners that accept no connections, because they cannot use their dynamic properties.
    #[doc(hidden)]
    #[must_use]
    pub fn closed_listeners(&self) -> Vec<String> {
        let state = self.state.load();
        state.listeners.iter().filter(|(_, listener)| listener.open().is_err()).map(|(name, _)| name.clone()).collect()
    }

    /// Whether a listener currently admits clients without a login and without a certificate.
    #[doc(hidden)]
    #[must_use]
    pub fn admits_anonymous(&self, listener: &str) -> bool {
        self.listener(listener)
            .is_some_and(|open| open.sasl.is_none() && open.tls.is_none_or(|tls| !tls.requires_certificates()))
    }

    /// Names of the SASL mechanisms of a listener.
    #[must_use]
    pub fn mechanisms(&self, listener: &str) -> Vec<&'static str> {
        let sasl = self.listener(listener).and_then(|listener| listener.sasl);
        sasl.map_or_else(Vec::new, |sasl| sasl.mechanisms.iter().map(|mechanism| mechanism.name()).collect())
    }

    /// The verifier of an open listener with OAUTHBEARER.
    #[doc(hidden)]
    #[must_use]
    pub fn token_verifier(&self, listener: &str) -> Option<Arc<TokenVerifier>> {
        Some(Arc::clone(&self.listener(listener)?.sasl?.bearer.as_ref()?.verifier))
    }

    fn any_verifier(&self, matches: impl Fn(&TokenVerifier) -> bool) -> bool {
        self.state.load().listeners.keys().filter_map(|name| self.token_verifier(name)).any(|tokens| matches(&tokens))
    }

    /// Whether a listener rejects all tokens, because it has no keys of its identity provider.
    pub(crate) fn lacks_provider_keys(&self) -> bool {
        self.any_verifier(|tokens| tokens.keys.current().is_empty())
    }

    /// Whether any listener reads the groups of tokens.
    pub(crate) fn reads_groups(&self) -> bool {
        self.any_verifier(|tokens| tokens.groups_claim.is_some())
    }

    /// TLS of a client in this node that connects to one of its listeners; `None` if the listener has no TLS, or wants
    /// a certificate as the identity of its clients.
    #[must_use]
    pub fn client_within(&self, listener: &str) -> Option<Arc<TlsClientConfig>> {
        self.listener(listener)?;
        self.within.get(listener)?.lock().config.clone()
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

    /// Starts the tasks that fetch the keys of identity providers, also for later configurations.
    pub(crate) fn fetch_keys(&self) {
        self.fetches_keys.store(true, Ordering::SeqCst);
        for (name, listener) in &self.state.load().listeners {
            if let Some(bearer) = listener.sasl.value.as_ref().and_then(|sasl| sasl.bearer.as_ref()) {
                bearer.start(name);
            }
        }
    }

    /// Uses renewed certificates when their files change, and retries what could not be used. Returns at once for a
    /// node without TLS and SASL.
    pub async fn watch_files(self: Arc<Self>) {
        let is_secured = |listener: &Incoming| listener.protocol != SecurityProtocol::Plaintext;
        while !self.clients.is_empty() || self.state.load().listeners.values().any(is_secured) {
            warn_of_expiries(&self.state.load());
            time::sleep(RENEWAL_INTERVAL).await;
            let security = Arc::clone(&self);
            task::blocking("certificates", move || security.update(Phase::Running, EffectiveConfig::clone)).await;
        }
    }
}

/// Who verifies the certificate of a listener, and that of the connections through it.
fn verifiers(config: &BrokerConfig, listener: &str) -> Verifiers {
    let mut of_nodes = config.controller_listener_names.first().into_iter().chain([&config.inter_broker_listener_name]);
    let asks_for_certificates = || ssl_config(&config.settings, listener).client_auth != ClientAuth::None;
    match config.listeners.iter().find(|own| own.name == listener) {
        Some(own) if of_nodes.any(|name| name == listener) => Verifiers::Nodes { host: own.advertised.host.clone() },
        Some(_) => Verifiers::Clients,
        None if has_sasl(config.controller_protocol) && !asks_for_certificates() => Verifiers::Clients,
        None => Verifiers::Controllers,
    }
}

/// Logs the certificates that expire soon. A listener and the connections through it share theirs.
fn warn_of_expiries(state: &State) {
    let outgoing = state.clients.iter().filter_map(|it| Some((&it.listener, &it.tls.value.as_ref()?.expiries)));
    let incoming = state.listeners.iter().filter_map(|(name, it)| Some((name, &it.tls.value.as_ref()?.expiries)));
    outgoing.chain(incoming).collect::<BTreeMap<_, _>>().values().for_each(|expiries| expiries.warn());
}

fn log_changes(state: &State, before: &State) {
    for ((listener, new), old) in state.listeners.iter().zip(before.listeners.values()) {
        log_tls(listener, &new.tls, &old.tls);
        if let Some(cause) = new.sasl.new_failure(&old.sasl).filter(|_| new.sasl.is_outdated()) {
            tracing::error!(
                listener,
                cause,
                "the updated login module cannot be used; the previous one stays in effect"
            );
        }
        match (new.open(), old.open()) {
            (Err(cause), old) if old.as_ref().err() != Some(&cause) => tracing::error!(
                event = "listener_closed",
                listener,
                cause,
                "the listener accepts no connections until it can use its dynamic properties; correct or delete \
                 them, or restart with the listener in {IGNORING}"
            ),
            (Ok(_), Err(_)) => tracing::info!(event = "listener_opened", listener, "the listener accepts connections"),
            _ => {}
        }
    }
    for (new, old) in state.clients.iter().zip(&before.clients) {
        let listener = &new.listener;
        log_tls(listener, &new.tls, &old.tls);
        if let Some(cause) = new.login.new_failure(&old.login) {
            tracing::error!(listener, cause, "the updated login module cannot be used; this node keeps its login");
        }
    }
}

fn log_tls<T>(listener: &str, new: &Reloading<TlsInputs, T>, old: &Reloading<TlsInputs, T>) {
    if let Some(cause) = new.new_failure(old) {
        let effect = match new.value {
            None => "no connections can be made",
            Some(_) if new.is_outdated() => "new connections use the previous one",
            Some(_) => "new connections use the keystore of the properties file",
        };
        tracing::error!(
            event = "certificates_refused",
            listener,
            cause,
            "the updated TLS configuration cannot be used; {effect}"
        );
    } else if new.replacement(old).is_some() {
        tracing::info!(event = "certificates_reloaded", listener, "new connections use the updated TLS configuration");
    }
}

#[doc(hidden)]
#[must_use]
pub fn has_ssl(protocol: SecurityProtocol) -> bool {
    matches!(protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl)
}

#[doc(hidden)]
#[must_use]
pub fn has_sasl(protocol: SecurityProtocol) -> bool {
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
