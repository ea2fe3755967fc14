//! [`SslConfig`]: the `ssl.*` properties, which brokers and clients share, and the rustls configurations made from
//! them.

use std::collections::BTreeSet;
use std::sync::Arc;

use aws_lc_rs::digest;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_env::fs;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::{CryptoProvider, aws_lc_rs as provider};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ServerConfig, SupportedProtocolVersion};

use super::expiry::{Expiry, KEYSTORE, TRUSTSTORE};
use super::path::Trust;
use super::reloadable::ClientStores;
use super::trust::{AnyServer, ClientVerifier, ServerVerifier};
use crate::certificate::{Certificate, distinguished_name};
use crate::sasl::jaas::JaasConfig;
use crate::secret::Secret;
use crate::store::{self, Entries, KeyEntry, StoreError};

/// Where Linux distributions keep the certificates that all programs trust. A client without a trust store uses the
/// first that exists.
const SYSTEM_CERTIFICATES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The `ssl.*` properties do not give a TLS configuration.
#[derive(Debug, Clone, thiserror::Error)]
pub enum SslError {
    /// A file cannot be read.
    #[error("`{property}`: cannot read {path}: {cause}")]
    File {
        /// The property that names it.
        property: &'static str,
        /// Its path.
        path: String,
        /// The cause.
        cause: String,
    },
    /// The content of a store is refused.
    #[error("`{property}`: {cause}")]
    Store {
        /// The property with the store, or its path.
        property: &'static str,
        /// The cause.
        cause: StoreError,
    },
    /// The store has no private key, or no certificate.
    #[error("`{property}`: no {missing} found")]
    Lacks {
        /// The property with the store, or its path.
        property: &'static str,
        /// What is missing.
        missing: &'static str,
    },
    /// A listener needs a private key with its certificate.
    #[error("`ssl.keystore.location` is not set, and a TLS listener requires a private key with its certificate")]
    NoKeyStore,
    /// No TLS version, or no cipher suite, is left.
    #[error("`{property}`: none of {names} is supported")]
    NothingLeft {
        /// The property with the list.
        property: &'static str,
        /// The list.
        names: String,
    },
    /// The key does not fit.
    #[error("`{property}`: {cause}")]
    Invalid {
        /// The property with the store, or its path.
        property: &'static str,
        /// The cause.
        cause: String,
    },
}

/// `ssl.client.auth`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ClientAuth {
    /// Client certificates are not asked for.
    #[default]
    None,
    /// A client may have none.
    Requested,
    /// A client without one is refused.
    Required,
}

impl ClientAuth {
    /// Reads a value of the property.
    #[must_use]
    pub fn of(value: &str) -> Self {
        match value.trim() {
            "required" => Self::Required,
            "requested" => Self::Requested,
            _ => Self::None,
        }
    }
}

/// A key store or trust store: its file, or its content as PEM.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoreConfig {
    /// `ssl.keystore.location` or `ssl.truststore.location`.
    pub location: Option<String>,
    /// `ssl.keystore.password` or `ssl.truststore.password`.
    pub password: Option<Secret>,
    /// `ssl.keystore.certificate.chain` or `ssl.truststore.certificates`.
    pub certificates: Option<Secret>,
}

/// The names in a certificate, by which its owner is known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateNames {
    /// The distinguished name of the subject.
    pub distinguished_name: String,
    /// The subject alternative names: kind and encoded value.
    pub alternative_names: BTreeSet<(u8, Vec<u8>)>,
}

/// The `ssl.*` properties.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SslConfig {
    /// The store with the private key.
    pub key_store: StoreConfig,
    /// `ssl.keystore.key`: a private key as PEM.
    pub key: Option<Secret>,
    /// `ssl.key.password`.
    pub key_password: Option<Secret>,
    /// The store with trusted certificates.
    pub trust_store: StoreConfig,
    /// `ssl.enabled.protocols`; empty for all that are supported.
    pub enabled_protocols: Vec<String>,
    /// `ssl.cipher.suites`; empty for the default.
    pub cipher_suites: Vec<String>,
    /// `ssl.client.auth`.
    pub client_auth: ClientAuth,
    /// Whether clients check that a certificate belongs to the host: `ssl.endpoint.identification.algorithm`.
    pub checks_host: bool,
}

impl Default for SslConfig {
    fn default() -> Self {
        Self::read(|_| None)
    }
}

impl SslConfig {
    /// Reads the properties with a function that returns the value of one.
    #[must_use]
    pub fn read(get: impl Fn(&str) -> Option<String>) -> Self {
        let text = |name: &str| get(name).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty());
        let secret = |name: &str| get(name).filter(|value| !value.is_empty()).map(Secret::from);
        let list = |name: &str| {
            let items = get(name).unwrap_or_default();
            items.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
        };
        Self {
            key_store: StoreConfig {
                location: text("ssl.keystore.location"),
                password: secret("ssl.keystore.password"),
                certificates: secret("ssl.keystore.certificate.chain"),
            },
            key: secret("ssl.keystore.key"),
            key_password: secret("ssl.key.password"),
            trust_store: StoreConfig {
                location: text("ssl.truststore.location"),
                password: secret("ssl.truststore.password"),
                certificates: secret("ssl.truststore.certificates"),
            },
            enabled_protocols: list("ssl.enabled.protocols"),
            cipher_suites: list("ssl.cipher.suites"),
            client_auth: ClientAuth::of(&text("ssl.client.auth").unwrap_or_default()),
            checks_host: get("ssl.endpoint.identification.algorithm").is_none_or(|value| !value.trim().is_empty()),
        }
    }

    /// The configuration of a TLS listener. Reads the stores.
    ///
    /// # Errors
    /// [`SslError`].
    pub fn server(&self) -> Result<Arc<ServerConfig>, SslError> {
        let key = self.certified_key()?.ok_or(SslError::NoKeyStore)?;
        let provider = Arc::new(self.provider()?);
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&self.protocol_versions()?)
            .map_err(|error| invalid("ssl.cipher.suites", error))?;
        let builder = match self.client_auth {
            ClientAuth::None => builder.with_no_client_auth(),
            ClientAuth::Requested | ClientAuth::Required => {
                builder.with_client_cert_verifier(Arc::new(self.client_verifier(&provider)?))
            }
        };
        Ok(Arc::new(builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(key)))))
    }

    /// The configuration of a client. Reads the stores.
    ///
    /// # Errors
    /// [`SslError`].
    pub fn client(&self) -> Result<Arc<ClientConfig>, SslError> {
        let trust = self.trust(&self.provider()?)?;
        let verifier = ServerVerifier { trust, system: None, checks_host: self.checks_host, own: None };
        self.client_with(verifier, self.certified_key()?)
    }

    /// The configuration of a client that trusts no server, so that every handshake fails.
    ///
    /// # Errors
    /// [`SslError`].
    #[doc(hidden)]
    pub fn client_of_no_server() -> Result<Arc<ClientConfig>, SslError> {
        Self::default().client_with(ClientStores::default(), None)
    }

    /// The configuration with which a listener connects to its identity provider. As in Kafka, the `ssl.*` options of
    /// the login module apply if it has any. Otherwise, both the listener's and the system's authorities are trusted.
    ///
    /// # Errors
    /// [`SslError`].
    #[doc(hidden)]
    pub fn client_of_provider(&self, module: Option<&JaasConfig>) -> Result<Arc<ClientConfig>, SslError> {
        self.client_of_provider_with(module, &Self::default())
    }

    fn client_of_provider_with(
        &self,
        module: Option<&JaasConfig>,
        system: &Self,
    ) -> Result<Arc<ClientConfig>, SslError> {
        if let Some(module) = module.filter(|module| module.options().any(|(name, _)| name.starts_with("ssl."))) {
            let own = Self::read(|name| Some(module.option(name)?.reveal().to_owned()));
            return Self { checks_host: true, ..own }.client();
        }
        if !self.has_trust_store() {
            return Self { checks_host: true, ..self.clone() }.client();
        }
        let provider = self.provider()?;
        let (trust, system) = (self.trust(&provider)?, system.trust(&provider).ok());
        self.client_with(
            ServerVerifier { trust, system, checks_host: self.checks_host, own: None },
            self.certified_key()?,
        )
    }

    /// The configuration of a client that encrypts its connections, and does not verify the server. For protocols whose
    /// users expect that.
    ///
    /// # Errors
    /// [`SslError`].
    pub fn client_of_any_server(&self) -> Result<Arc<ClientConfig>, SslError> {
        let algorithms = self.provider()?.signature_verification_algorithms;
        self.client_with(AnyServer { algorithms }, self.certified_key()?)
    }

    /// The configuration of a client within the server of this configuration, which connects to that server and to
    /// others like it. It also trusts the server's own certificate, and that one alone if there is no usable trust
    /// store. It shows that certificate only if `shows_certificate`: where certificates are identities, it would be the
    /// server otherwise.
    ///
    /// # Errors
    /// [`SslError`].
    pub fn client_within(&self, shows_certificate: bool) -> Result<Arc<ClientConfig>, SslError> {
        self.reload_client_within(shows_certificate, &ClientStores::default())
    }

    /// As [`Self::client_within`]. It also updates the certificates of all earlier configurations with these `stores`.
    ///
    /// # Errors
    /// [`SslError`]. Nothing is updated in that case.
    #[doc(hidden)]
    pub fn reload_client_within(
        &self,
        shows_certificate: bool,
        stores: &ClientStores,
    ) -> Result<Arc<ClientConfig>, SslError> {
        let provider = self.provider()?;
        let key = self.certified_key()?.ok_or(SslError::NoKeyStore)?;
        // A server that checks no certificates needs no trust store.
        let trust =
            self.trust(&provider).unwrap_or_else(|_| Trust::new([], provider.signature_verification_algorithms));
        let verifier =
            ServerVerifier { trust, system: None, checks_host: self.checks_host, own: key.cert.first().cloned() };
        let mut config = self.client_with(stores.clone(), None)?;
        Arc::make_mut(&mut config).client_auth_cert_resolver = Arc::new(stores.clone());
        stores.replace(verifier, shows_certificate.then_some(key));
        Ok(config)
    }

    fn client_with(
        &self,
        verifier: impl ServerCertVerifier + 'static,
        key: Option<CertifiedKey>,
    ) -> Result<Arc<ClientConfig>, SslError> {
        let builder = ClientConfig::builder_with_provider(Arc::new(self.provider()?))
            .with_protocol_versions(&self.protocol_versions()?)
            .map_err(|error| invalid("ssl.cipher.suites", error))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        Ok(Arc::new(match key {
            Some(key) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))),
            None => builder.with_no_client_auth(),
        }))
    }

    /// The names in the own certificate; `None` without a key store.
    ///
    /// # Errors
    /// [`SslError`].
    pub fn certificate_names(&self) -> Result<Option<CertificateNames>, SslError> {
        let Some(key) = self.certified_key()? else { return Ok(None) };
        let certificate = key.cert.first().and_then(|own| Certificate::parse(own));
        Ok(certificate.map(|certificate| CertificateNames {
            distinguished_name: distinguished_name(&certificate.subject),
            alternative_names: certificate.encoded_alternative_names().collect(),
        }))
    }

    /// When the certificates of the configured stores expire, and the errors of stores that cannot be read.
    #[doc(hidden)]
    #[must_use]
    pub fn expiries(&self) -> (Vec<Expiry>, Vec<SslError>) {
        let (mut found, mut errors) = (Vec::new(), Vec::new());
        match self.key_entry() {
            Ok(entry) => {
                let chain = entry.iter().flat_map(|(entry, _)| &entry.chain);
                found = Expiry::of(KEYSTORE, chain.filter_map(|encoded| Certificate::parse(encoded)));
            }
            Err(error) => errors.push(error),
        }
        if self.has_trust_store() {
            match self.trust(&provider::default_provider()) {
                Ok(trust) => found.extend(Expiry::of(TRUSTSTORE, trust.certificates())),
                Err(error) => errors.push(error),
            }
        }
        (found, errors)
    }

    /// A digest of all files that the configuration names, to notice that one was renewed. A missing file counts as
    /// empty.
    #[must_use]
    pub fn fingerprint(&self) -> [u8; 32] {
        let mut context = digest::Context::new(&digest::SHA256);
        for path in [&self.key_store.location, &self.trust_store.location].into_iter().flatten() {
            let bytes = fs::read(path).unwrap_or_default();
            context.update(&(bytes.len() as u64).to_be_bytes());
            context.update(&bytes);
        }
        let mut out = [0; 32];
        out.copy_from_slice(context.finish().as_ref());
        out
    }

    /// The names in `ssl.enabled.protocols` and `ssl.cipher.suites` that are not supported.
    #[must_use]
    pub fn unsupported(&self) -> Vec<&str> {
        let protocols = self.enabled_protocols.iter().filter(|name| version(name).is_none());
        let suites = self.cipher_suites.iter().filter(|name| !is_supported_suite(name));
        protocols.chain(suites).map(String::as_str).collect()
    }

    fn protocol_versions(&self) -> Result<Vec<&'static SupportedProtocolVersion>, SslError> {
        if self.enabled_protocols.is_empty() {
            return Ok(vec![&TLS13, &TLS12]);
        }
        let versions: Vec<_> = self.enabled_protocols.iter().filter_map(|name| version(name)).collect();
        if versions.is_empty() {
            let names = self.enabled_protocols.join(", ");
            return Err(SslError::NothingLeft { property: "ssl.enabled.protocols", names });
        }
        Ok(versions)
    }

    pub(super) fn provider(&self) -> Result<CryptoProvider, SslError> {
        let mut provider = provider::default_provider();
        if !self.cipher_suites.is_empty() {
            provider.cipher_suites.retain(|suite| {
                let name = java_name(*suite);
                self.cipher_suites.contains(&name)
            });
            if provider.cipher_suites.is_empty() {
                let names = self.cipher_suites.join(", ");
                return Err(SslError::NothingLeft { property: "ssl.cipher.suites", names });
            }
        }
        Ok(provider)
    }

    /// The contents of the configured stores as PEM properties, for a client on a machine that lacks the files.
    ///
    /// # Errors
    /// [`SslError`].
    #[doc(hidden)]
    pub fn pem_properties(&self) -> Result<Vec<(&'static str, Secret)>, SslError> {
        let mut properties = Vec::new();
        properties.extend(self.trusted_as_pem()?.map(|trusted| ("ssl.truststore.certificates", trusted)));
        if let Some((entry, _)) = self.key_entry()? {
            // The reader detects the encoding of a key from its content, not from the label.
            properties.push(("ssl.keystore.key", pem("PRIVATE KEY", &[entry.key])));
            properties.push(("ssl.keystore.certificate.chain", pem("CERTIFICATE", &entry.chain)));
        }
        Ok(properties)
    }

    /// The same configuration with the current content of its stores. An unreadable truststore keeps its location.
    pub(super) fn with_store_contents(&self) -> Result<Self, SslError> {
        let inline = |pem| StoreConfig { certificates: Some(pem), ..StoreConfig::default() };
        let mut loaded = self.clone();
        if let Ok(Some(trusted)) = self.trusted_as_pem() {
            loaded.trust_store = inline(trusted);
        }
        if let Some((entry, property)) = self.key_entry()? {
            certify(entry.clone(), property)?;
            loaded.key_store = inline(pem("CERTIFICATE", &entry.chain));
            (loaded.key, loaded.key_password) = (Some(pem("PRIVATE KEY", &[entry.key])), None);
        }
        Ok(loaded)
    }

    /// `None` if no truststore is set.
    fn trusted_as_pem(&self) -> Result<Option<Secret>, SslError> {
        let trust = self.has_trust_store().then(|| self.trust(&self.provider()?)).transpose()?;
        Ok(trust.map(|trust| pem("CERTIFICATE", &Vec::from_iter(trust.certificates().map(|entry| entry.as_raw())))))
    }

    /// The first entry of the keystore, and the property that provides it; `None` if no keystore is set.
    pub(super) fn key_entry(&self) -> Result<Option<(KeyEntry, &'static str)>, SslError> {
        let key_password = self.key_password.as_ref().map(Secret::reveal);
        let (entries, property) = match (&self.key, &self.key_store.location) {
            (Some(key), _) => {
                let certificates = self.key_store.certificates.as_ref().map_or("", Secret::reveal);
                let pem = format!("{}\n{certificates}", key.reveal());
                let property = "ssl.keystore.key";
                (
                    store::read(pem.as_bytes(), None, key_password)
                        .map_err(|cause| SslError::Store { property, cause })?,
                    property,
                )
            }
            (None, Some(_)) => (self.key_store.read("ssl.keystore.location", key_password)?, "ssl.keystore.location"),
            (None, None) => return Ok(None),
        };
        let entry = entries.keys.into_iter().next().ok_or(SslError::Lacks { property, missing: "private key" })?;
        if entry.chain.is_empty() {
            return Err(SslError::Lacks { property, missing: "certificate" });
        }
        Ok(Some((entry, property)))
    }

    /// The private key with its chain; `None` if no key store is set.
    pub(super) fn certified_key(&self) -> Result<Option<CertifiedKey>, SslError> {
        self.key_entry()?.map(|(entry, property)| certify(entry, property)).transpose()
    }

    pub(super) fn trust(&self, provider: &CryptoProvider) -> Result<Trust, SslError> {
        let property = if self.trust_store.certificates.is_some() {
            "ssl.truststore.certificates"
        } else {
            "ssl.truststore.location"
        };
        let entries = self.trust_store.read_trusted(property)?;
        // As in Java, the certificate of a key counts too.
        let of_keys = entries.keys.into_iter().filter_map(|entry| entry.chain.into_iter().next());
        let all = entries.certificates.into_iter().chain(of_keys);
        let trust = Trust::new(all, provider.signature_verification_algorithms);
        if trust.certificates().next().is_none() {
            return Err(SslError::Lacks { property, missing: "trusted certificate" });
        }
        Ok(trust)
    }

    fn has_trust_store(&self) -> bool {
        self.trust_store.location.is_some() || self.trust_store.certificates.is_some()
    }

    fn client_verifier(&self, provider: &CryptoProvider) -> Result<ClientVerifier, SslError> {
        let trust = self.trust(provider)?;
        let subjects = trust.certificates().map(|entry| entry.subject.as_raw().to_vec().into()).collect();
        Ok(ClientVerifier { trust, is_required: self.client_auth == ClientAuth::Required, subjects })
    }
}

impl StoreConfig {
    fn read(&self, property: &'static str, key_password: Option<&str>) -> Result<Entries, SslError> {
        let path = self.location.clone().unwrap_or_default();
        let bytes = fs::read(&path).map_err(|error| SslError::File { property, path, cause: error.to_string() })?;
        let password = self.password.as_ref().map(Secret::reveal);
        store::read(ottla_config::text::without_mark(&bytes), password, key_password)
            .map_err(|cause| SslError::Store { property, cause })
    }

    /// Reads a trust store; without one, the certificates that the system trusts.
    fn read_trusted(&self, property: &'static str) -> Result<Entries, SslError> {
        if let Some(pem) = &self.certificates {
            return store::read(pem.reveal().as_bytes(), None, None)
                .map_err(|cause| SslError::Store { property, cause });
        }
        if self.location.is_some() {
            return self.read(property, None);
        }
        let Some(of_system) = SYSTEM_CERTIFICATES.into_iter().find(|path| fs::exists(path)) else {
            let cause = "not set, and the system has no CA certificates: install the ca-certificates package, \
                         or configure a truststore";
            return Err(invalid(property, cause));
        };
        Self { location: Some(of_system.to_owned()), ..Self::default() }.read(property, None)
    }
}

fn certify(entry: KeyEntry, property: &'static str) -> Result<CertifiedKey, SslError> {
    let key = PrivateKeyDer::try_from(entry.key).map_err(|error| invalid(property, error))?;
    let key = provider::sign::any_supported_type(&key).map_err(|error| invalid(property, error))?;
    let chain: Vec<CertificateDer<'static>> = entry.chain.into_iter().map(CertificateDer::from).collect();
    let of_certificate = chain.first().and_then(|own| Certificate::parse(own)).map(|own| own.subject_pki.raw.to_vec());
    if let Some(of_key) = key.public_key()
        && of_certificate.as_deref() != Some(of_key.as_ref())
    {
        return Err(invalid(property, "the first certificate does not match the private key"));
    }
    Ok(CertifiedKey::new(chain, key))
}

fn pem(label: &str, blocks: &[impl AsRef<[u8]>]) -> Secret {
    let block = |der| format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der));
    Secret::from(blocks.iter().map(block).collect::<String>())
}

fn invalid(property: &'static str, cause: impl ToString) -> SslError {
    SslError::Invalid { property, cause: cause.to_string() }
}

fn version(name: &str) -> Option<&'static SupportedProtocolVersion> {
    match name {
        "TLSv1.3" => Some(&TLS13),
        "TLSv1.2" => Some(&TLS12),
        _ => None,
    }
}

/// The name of a cipher suite in Java and in the standard. rustls writes `TLS13_` for the suites of TLS 1.3.
fn java_name(suite: rustls::SupportedCipherSuite) -> String {
    let name = format!("{:?}", suite.suite());
    name.strip_prefix("TLS13_").map_or(name.clone(), |rest| format!("TLS_{rest}"))
}

fn is_supported_suite(name: &str) -> bool {
    provider::ALL_CIPHER_SUITES.iter().any(|suite| java_name(*suite) == name)
}

#[cfg(test)]
#[path = "config_tests.rs"]
mod tests;
