//! [`ReloadingSsl`]: the TLS configuration of one listener, which follows its properties and files.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use ottla_metadata::config::Settings;
use ottla_security::ssl::expiry::Expiries;
use ottla_security::ssl::reloadable::ClientStores;
use ottla_security::ssl::{CertificateNames, ClientAuth, SslConfig, SslError};
use ottla_security::{ClientSecurity, LoginSource, TlsClientConfig, TlsServerConfig};
use parking_lot::Mutex;

/// The TLS configuration of one listener, which follows its properties and files.
#[derive(Debug)]
pub(super) struct ReloadingSsl {
    listener: String,
    state: Mutex<State>,
    /// Connections of this node to others. `None` for the configuration of a server.
    client: Option<Arc<ClientSecurity>>,
    /// Whether clients are identified by SASL, not by their certificate.
    has_sasl: bool,
}

#[derive(Debug)]
struct State {
    config: SslConfig,
    fingerprint: [u8; 32],
    server: Option<Arc<TlsServerConfig>>,
    /// For the console, which connects to this listener.
    within: Option<Arc<TlsClientConfig>>,
    /// Shared by all values of `within`, because the clients of HTTP users keep theirs through a reload.
    stores: ClientStores,
    names: Option<CertificateNames>,
    expiries: Arc<Expiries>,
}

impl ReloadingSsl {
    /// For a listener of this node.
    pub(super) fn server(listener: &str, settings: &Settings, has_sasl: bool) -> Result<Arc<Self>, SslError> {
        let config = read(settings, listener);
        let unsupported = config.unsupported().join(", ");
        if !unsupported.is_empty() {
            tracing::warn!(listener, unsupported, "ignoring unsupported TLS versions and cipher suites");
        }
        let property = format!("listener.name.{}.ssl.client.auth", listener.to_ascii_lowercase());
        if has_sasl && config.client_auth != ClientAuth::None && settings.get(&property).is_none() {
            tracing::warn!(
                listener,
                property,
                "ssl.client.auth applies to this SASL_SSL listener, whereas Apache Kafka \
                ignores it without the listener prefix; set the prefixed property to required, requested or none"
            );
        }
        let stores = ClientStores::default();
        let state = State {
            expiries: Expiries::register(listener, config.expiries().0),
            fingerprint: config.fingerprint(),
            server: Some(config.server()?),
            within: within(&config, has_sasl, &stores)?,
            stores,
            names: config.certificate_names()?,
            config,
        };
        Ok(Arc::new(Self { listener: listener.to_owned(), state: Mutex::new(state), client: None, has_sasl }))
    }

    /// For connections of this node to others on a listener.
    pub(super) fn client(
        listener: &str,
        settings: &Settings,
        login: Option<LoginSource>,
    ) -> Result<(Arc<Self>, Arc<ClientSecurity>), SslError> {
        let config = read(settings, listener);
        let client = Arc::new(ClientSecurity::new(Some(config.client()?), login));
        let expiries = Expiries::register(listener, config.expiries().0);
        let state = State {
            expiries,
            fingerprint: config.fingerprint(),
            server: None,
            within: None,
            stores: ClientStores::default(),
            names: None,
            config,
        };
        let ssl = Self {
            listener: listener.to_owned(),
            state: Mutex::new(state),
            client: Some(Arc::clone(&client)),
            has_sasl: false,
        };
        Ok((Arc::new(ssl), client))
    }

    /// The configuration for the next connection.
    pub(super) fn server_config(&self) -> io::Result<Arc<TlsServerConfig>> {
        self.state.lock().server.clone().ok_or_else(|| io::Error::other("the listener has no TLS configuration"))
    }

    /// The configuration of a client in this node; `None` if the listener wants a certificate as the identity of its
    /// clients.
    pub(super) fn client_within(&self) -> Option<Arc<TlsClientConfig>> {
        self.state.lock().within.clone()
    }

    /// Whether new connections need a client certificate.
    pub(super) fn requires_certificates(&self) -> bool {
        self.state.lock().config.client_auth == ClientAuth::Required
    }

    /// Reads properties and files again, and replaces the configuration if they changed. A failure keeps the old one.
    pub(super) fn reload(&self, settings: &Settings) {
        let config = read(settings, &self.listener);
        let fingerprint = config.fingerprint();
        let mut state = self.state.lock();
        if state.config == config && state.fingerprint == fingerprint {
            return;
        }
        // A file that cannot be used is reported once, not at every look.
        state.fingerprint = fingerprint;
        let replaced = match &self.client {
            Some(client) => config.client().map(|ssl| client.replace_ssl(ssl)).map_err(|error| error.to_string()),
            None => replace(&mut state, &config, settings, &self.listener, self.has_sasl),
        };
        match replaced {
            Ok(()) => {
                state.config = config.clone();
                drop(state);
                let expiries = Expiries::register(&self.listener, config.expiries().0);
                self.state.lock().expiries = expiries;
                tracing::info!(
                    event = "certificates_reloaded",
                    listener = self.listener,
                    "new connections use the updated TLS configuration"
                );
            }
            Err(cause) => tracing::error!(event = "certificates_refused", listener = self.listener, %cause,
                "the updated TLS configuration cannot be used; new connections use the previous one"),
        }
    }

    /// Logs the certificates that expire soon. The server and the client of a listener share theirs.
    pub(super) fn warn_of_expiries(all: &[Arc<Self>]) {
        let mut listeners = BTreeSet::new();
        for ssl in all.iter().filter(|ssl| listeners.insert(ssl.listener.clone())) {
            ssl.state.lock().expiries.warn();
        }
    }

    /// Whether changed settings can be used.
    pub(super) fn check(&self, settings: &Settings) -> Result<(), String> {
        let config = read(settings, &self.listener);
        let state = self.state.lock();
        if state.config == config && state.fingerprint == config.fingerprint() {
            return Ok(());
        }
        let checked = match &self.client {
            Some(_) => config.client().map(drop).map_err(|error| error.to_string()),
            None => usable(&state, &config, settings, &self.listener).map(drop),
        };
        checked.map_err(|cause| format!("listener {}: {cause}", self.listener))
    }
}

fn read(settings: &Settings, listener: &str) -> SslConfig {
    let of_listener = settings.of_listener(listener);
    SslConfig::read(|name| of_listener.or_default(name).map(str::to_owned))
}

fn replace(
    state: &mut State,
    config: &SslConfig,
    settings: &Settings,
    listener: &str,
    has_sasl: bool,
) -> Result<(), String> {
    let (server, names) = usable(state, config, settings, listener)?;
    let within = within(config, has_sasl, &state.stores).map_err(|error| error.to_string())?;
    (state.server, state.within, state.names) = (Some(server), within, names);
    Ok(())
}

/// See [`ReloadingSsl::client_within`].
fn within(config: &SslConfig, has_sasl: bool, stores: &ClientStores) -> Result<Option<Arc<TlsClientConfig>>, SslError> {
    match has_sasl || config.client_auth != ClientAuth::Required {
        true => config.reload_client_within(has_sasl, stores).map(Some),
        false => Ok(None),
    }
}

/// Builds the configuration. A certificate with other names could let clients connect to a host that they do not mean,
/// so it needs `ssl.allow.dn.changes` or `ssl.allow.san.changes`.
fn usable(
    state: &State,
    config: &SslConfig,
    settings: &Settings,
    listener: &str,
) -> Result<(Arc<TlsServerConfig>, Option<CertificateNames>), String> {
    let server = config.server().map_err(|error| error.to_string())?;
    let names = config.certificate_names().map_err(|error| error.to_string())?;
    let may = |property: &str| {
        settings.of_listener(listener).get(property).is_some_and(|v| v.trim().eq_ignore_ascii_case("true"))
    };
    if let (Some(old), Some(new)) = (&state.names, &names) {
        if old.distinguished_name != new.distinguished_name && !may("ssl.allow.dn.changes") {
            let (old, new) = (&old.distinguished_name, &new.distinguished_name);
            return Err(format!(
                "the new certificate belongs to {new}, not to {old}; set `ssl.allow.dn.changes` to allow this"
            ));
        }
        if !new.alternative_names.is_superset(&old.alternative_names) && !may("ssl.allow.san.changes") {
            return Err(
                "the new certificate is missing a subject alternative name of the old one; set `ssl.allow.san.changes` to allow this"
                    .into(),
            );
        }
    }
    Ok((server, names))
}
