//! The TLS configurations of a listener, and of this node's connections to other nodes.

use std::sync::Arc;

use ottla_metadata::config::Settings;
use ottla_metadata::config::of_listener::OfListener;
use ottla_security::ssl::expiry::Expiries;
use ottla_security::ssl::renewal::{LoadedStores, Verifiers};
use ottla_security::ssl::served::ServedCertificate;
use ottla_security::ssl::{CertificateNames, ClientAuth, PrincipalMapper, SslConfig};
use ottla_security::{TlsClientConfig, TlsServerConfig};

use super::node_security::Cause;
use super::reloading::Built;

/// The properties of TLS, and a digest of their files.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TlsInputs {
    config: SslConfig,
    fingerprint: [u8; 32],
}

impl TlsInputs {
    pub(super) fn read(settings: &Settings, listener: &str) -> Self {
        let config = ssl_config(settings, listener);
        Self { fingerprint: config.fingerprint(), config }
    }
}

/// The TLS properties of a listener.
#[doc(hidden)]
#[must_use]
pub fn ssl_config(settings: &Settings, listener: &str) -> SslConfig {
    let of_listener = settings.of_listener(listener);
    SslConfig::read(|name| of_listener.or_default(name).map(str::to_owned))
}

/// A TLS configuration with the properties that it was built from.
#[derive(Debug)]
pub(super) struct Tls<C> {
    pub(super) side: C,
    pub(super) config: SslConfig,
    /// The content of the stores in `config`, whose files may have changed since.
    pub(super) stores: LoadedStores,
    pub(super) expiries: Arc<Expiries>,
    names: Option<CertificateNames>,
    /// Whether the keystore of the properties file has replaced an unusable one.
    has_file_keystore: bool,
}

const IN_STEPS: &str = "Change the truststores of all nodes and their keystores in separate steps";

/// What a listener needs to accept TLS connections.
#[derive(Debug)]
pub(super) struct Accepting {
    pub(super) server: Arc<TlsServerConfig>,
    pub(super) mapper: PrincipalMapper,
    pub(super) certificate: Option<ServedCertificate>,
}

pub(super) type ServerTls = Tls<Accepting>;
pub(super) type ClientTls = Tls<Arc<TlsClientConfig>>;

impl<C> Tls<C> {
    /// Builds one side of a connection. Unless a working configuration is in use, the keystore of the file replaces an
    /// unusable one: it identifies this node, but does not decide whom the node trusts.
    fn build(
        listener: &str,
        verifiers: &Verifiers,
        inputs: &TlsInputs,
        file: &Settings,
        in_use: Option<&Self>,
        build: impl Fn(&SslConfig) -> Result<C, Cause>,
    ) -> Result<Built<Self>, String> {
        let SslConfig { key_store, key, key_password, .. } = ssl_config(file, listener);
        let of_file = SslConfig { key_store, key, key_password, ..inputs.config.clone() };
        let complete = |config: &SslConfig, has_file_keystore| {
            let stores = LoadedStores::read(config).map_err(|cause| cause.to_string())?;
            let side = build(stores.config()).map_err(|cause| cause.to_string())?;
            let at_startup = || LoadedStores::read(Some(&of_file).filter(|of_file| *of_file != config)?).ok();
            if let Some(current) = in_use.map(|tls| tls.stores.clone()).or_else(at_startup) {
                stores.check_replaces(&current, verifiers)?;
            }
            if let Some(current) = in_use.filter(|tls| tls.config == *config) {
                // The files have changed. Those of the other nodes may still be the old ones.
                stores.check_accepts(&current.stores, verifiers).map_err(|cause| format!("{cause}. {IN_STEPS}"))?;
            }
            let names = stores.config().certificate_names().map_err(|cause| cause.to_string())?;
            let old = in_use.filter(|old| !old.has_file_keystore).and_then(|old| old.names.as_ref());
            if let Some((old, new)) = old.zip(names.as_ref()) {
                check_names(old, new, &file.of_listener(listener))?;
            }
            let expiries = Expiries::register(listener, stores.config().expiries().0);
            Ok(Self { side, config: config.clone(), stores, expiries, names, has_file_keystore })
        };
        let cause: String = match complete(&inputs.config, false) {
            Ok(tls) => return Ok((tls, None)),
            Err(cause) if in_use.is_some_and(|tls| !tls.has_file_keystore) => return Err(cause),
            Err(cause) => cause,
        };
        Ok((complete(&of_file, true)?, Some(cause)))
    }

    /// Why other nodes could not work with this one after its properties have changed from those of `old`. Properties
    /// change on one node at a time, so the others are assumed to have the old stores.
    pub(super) fn conflict_with(&self, old: &Self, verifiers: &Verifiers) -> Option<String> {
        let is_changed = self.config != old.config && !old.has_file_keystore;
        let cause = is_changed.then(|| self.stores.check_coexists(&old.stores, verifiers).err())??;
        Some(format!("{cause}. {IN_STEPS}"))
    }
}

impl ClientTls {
    pub(super) fn connecting(
        listener: &str,
        verifiers: &Verifiers,
        inputs: &TlsInputs,
        file: &Settings,
        in_use: Option<&Self>,
    ) -> Result<Built<Self>, String> {
        Self::build(listener, verifiers, inputs, file, in_use, |config| Ok(config.client()?))
    }
}

impl ServerTls {
    pub(super) fn accepting(
        listener: &str,
        verifiers: &Verifiers,
        inputs: &TlsInputs,
        file: &Settings,
        in_use: Option<&Self>,
    ) -> Result<Built<Self>, String> {
        let rules = file.of_listener(listener).get("ssl.principal.mapping.rules").unwrap_or_default();
        Self::build(listener, verifiers, inputs, file, in_use, |config| {
            let certificate = ServedCertificate::of(listener, config);
            Ok(Accepting { mapper: PrincipalMapper::parse(rules)?, server: config.server()?, certificate })
        })
    }

    pub(super) fn requires_certificates(&self) -> bool {
        self.config.client_auth == ClientAuth::Required
    }
}

/// A running listener must not change to a certificate that its clients may reject.
///
/// # Errors
/// If the names differ, and the properties of the listener do not allow that.
#[doc(hidden)]
pub fn check_names(old: &CertificateNames, new: &CertificateNames, listener: &OfListener<'_>) -> Result<(), String> {
    let allows = |name: &str| listener.get(name).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
    if old.distinguished_name != new.distinguished_name && !allows("ssl.allow.dn.changes") {
        let (old, new) = (&old.distinguished_name, &new.distinguished_name);
        return Err(format!(
            "the new certificate belongs to {new}, not to {old}; set `ssl.allow.dn.changes` to allow this"
        ));
    }
    if !new.alternative_names.is_superset(&old.alternative_names) && !allows("ssl.allow.san.changes") {
        return Err(
            "the new certificate is missing a subject alternative name of the old one; set `ssl.allow.san.changes` to allow this"
                .into(),
        );
    }
    Ok(())
}

/// Logs the TLS properties of a listener that have another effect than in Kafka.
pub(super) fn warn_of_differences(settings: &Settings, listener: &str, has_sasl: bool) {
    let config = ssl_config(settings, listener);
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
}
