//! [`SecurityConfig`]: `security.protocol` and the `ssl.*` and `sasl.*` properties, with the names of Kafka's Java
//! client and of librdkafka.
//!
//! | Java | librdkafka | |
//! |---|---|---|
//! | `ssl.truststore.location`, `ssl.truststore.certificates` | `ssl.ca.location`, `ssl.ca.pem` | trusted certificates |
//! | `ssl.keystore.location`, `ssl.keystore.key` | `ssl.key.location`, `ssl.key.pem` | private key |
//! | `ssl.keystore.certificate.chain` | `ssl.certificate.location`, `ssl.certificate.pem` | its certificate |
//! | `sasl.mechanism` | `sasl.mechanisms` | |
//! | `sasl.jaas.config` | `sasl.username`, `sasl.password` | |
//! | `sasl.jaas.config` | `sasl.kerberos.principal`, `sasl.kerberos.keytab` | with GSSAPI; without any, the tickets of `kinit` |

mod local_files;
mod tokens;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_config::{Row, rows};
use ottla_security::sasl::jaas::JaasConfig;
use ottla_security::sasl::kerberos::{KerberosLogin, TicketSettings, Tickets};
use ottla_security::sasl::token_source::TokenCallback;
use ottla_security::sasl::{Login, Mechanism, login_file};
#[cfg(feature = "tls")]
use ottla_security::ssl::SslConfig;
use ottla_security::{ClientSecurity, LoginSource, Secret, TlsClientConfig};

use super::ConfigError;

const MECHANISMS: &[&str] = &["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER", "GSSAPI", "AWS_MSK_IAM"];
const STORES: &[&str] = &["JKS", "PKCS12", "PEM"];

/// The names, values and defaults of the properties.
const ROWS: &[Row] = rows! {
    "security.protocol": String = "PLAINTEXT" where OneOf(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]), Medium, "Protocol used to communicate with brokers.";
    "ssl.truststore.location": String = none, High, "Path to the truststore.";
    "ssl.truststore.password": Password = none, High, "Password for the truststore.";
    "ssl.truststore.type": String = "JKS" where OneOf(STORES), Medium, "Truststore format. Ottla detects it from the file contents.";
    "ssl.truststore.certificates": Password = none, High, "Trusted certificates, in PEM format.";
    "ssl.keystore.location": String = none, High, "Path to the keystore, for brokers that request a client certificate.";
    "ssl.keystore.password": Password = none, High, "Password for the keystore.";
    "ssl.keystore.type": String = "JKS" where OneOf(STORES), Medium, "Keystore format. Ottla detects it from the file contents.";
    "ssl.keystore.key": Password = none, High, "Private key, in PEM format.";
    "ssl.keystore.certificate.chain": Password = none, High, "Certificate chain for the key, in PEM format.";
    "ssl.key.password": Password = none, High, "Password for the private key.";
    "ssl.enabled.protocols": List = "TLSv1.2,TLSv1.3", Medium, "Enabled TLS versions.";
    "ssl.cipher.suites": List = "", Low, "Enabled cipher suites; empty for the library's default.";
    "ssl.endpoint.identification.algorithm": String = "https" where OneOf(&["https", "none", ""]), Low, "Host name verification of broker certificates; an empty value disables it.";
    "ssl.ca.location": String = none, Low, "librdkafka: path to a file with trusted certificates.";
    "ssl.ca.pem": String = none, Low, "librdkafka: trusted certificates, in PEM format.";
    "ssl.certificate.location": String = none, Low, "librdkafka: path to a file with the client's certificates.";
    "ssl.certificate.pem": String = none, Low, "librdkafka: the client's certificates, in PEM format.";
    "ssl.key.location": String = none, Low, "librdkafka: path to a file with the private key.";
    "ssl.key.pem": Password = none, Low, "librdkafka: the private key, in PEM format.";
    "sasl.mechanism": String = none where OneOf(MECHANISMS), Medium, "SASL mechanism. Required with SASL; Kafka assumes GSSAPI.";
    "sasl.mechanisms": String = none where OneOf(MECHANISMS), Low, "librdkafka: alias for `sasl.mechanism`.";
    "sasl.oauthbearer.token.endpoint.url": String = none, Medium, "URL of the token endpoint.";
    "sasl.oauthbearer.client.credentials.client.id": String = none, Medium, "Client ID at the identity provider.";
    "sasl.oauthbearer.client.credentials.client.secret": Password = none, Medium, "Client secret at the identity provider.";
    "sasl.oauthbearer.scope": String = none, Medium, "Requested scope.";
    "sasl.oauthbearer.header.urlencode": Boolean = "false", Low, "Whether the client ID and secret are form-encoded in the `Authorization` header.";
    "sasl.oauthbearer.assertion.file": String = none, Medium, "Path to a signed JWT that replaces the client secret. It is read for each token request.";
    "sasl.oauthbearer.jwt.retriever.class": String = none, Low, "One of Kafka's classes. `JwtBearerJwtRetriever` selects the JWT bearer grant.";
    "sasl.oauthbearer.method": String = none where OneOf(&["default", "oidc"]), Low, "librdkafka: with either value, tokens come from the token endpoint.";
    "sasl.oauthbearer.client.id": String = none, Low, "librdkafka: client ID at the identity provider.";
    "sasl.oauthbearer.client.secret": Password = none, Low, "librdkafka: client secret at the identity provider.";
    "sasl.oauthbearer.extensions": String = none, Low, "librdkafka: SASL extensions, as `name=value,name=value`.";
    "sasl.oauthbearer.grant.type": String = "client_credentials" where OneOf(&["client_credentials", "urn:ietf:params:oauth:grant-type:jwt-bearer"]), Low, "librdkafka: OAuth grant type.";
    "sasl.oauthbearer.metadata.authentication.type": String = "none" where OneOf(&["none", "azure_imds"]), Low, "librdkafka: `azure_imds` gets tokens for the managed identity of an Azure virtual machine.";
    "sasl.oauthbearer.config": String = none, Low, "librdkafka: `query=` and the query string for `azure_imds`.";
    "https.ca.location": String = none, Low, "librdkafka: path to a file with trusted certificates for the token endpoint.";
    "https.ca.pem": String = none, Low, "librdkafka: trusted certificates for the token endpoint, in PEM format.";
    "sasl.login.callback.handler.class": String = none, Medium, "Kafka's `OAuthBearerLoginCallbackHandler`, or Amazon's `IAMOAuthBearerLoginCallbackHandler`.";
    "sasl.client.callback.handler.class": String = none, Medium, "Amazon's `IAMClientCallbackHandler` or `IAMOAuthBearerLoginCallbackHandler`.";
    "sasl.login.connect.timeout.ms": Int = "10000", Low, "The timeout of a token request is the sum of this and `sasl.login.read.timeout.ms`.";
    "sasl.login.read.timeout.ms": Int = "10000", Low, "The timeout of a token request is the sum of this and `sasl.login.connect.timeout.ms`.";
    "sasl.login.retry.backoff.ms": Long = "100" where AtLeast(0), Low, "Minimum wait after a failed token request. It doubles with each failure.";
    "sasl.login.retry.backoff.max.ms": Long = "10000" where AtLeast(0), Low, "Upper limit for the doubling of `sasl.login.retry.backoff.ms`.";
    "sasl.jaas.config": Password = none, Medium, "JAAS login module and its options.";
    "sasl.username": String = none, Low, "librdkafka: username for PLAIN and SCRAM.";
    "sasl.password": Password = none, Low, "librdkafka: password for PLAIN and SCRAM.";
    "sasl.kerberos.service.name": String = none, Medium, "First component of the Kerberos principals of all brokers, such as `kafka`.";
    "sasl.kerberos.principal": String = none, Low, "librdkafka: the client's Kerberos principal.";
    "sasl.kerberos.keytab": String = none, Low, "librdkafka: path to the keytab.";
    "sasl.kerberos.kinit.cmd": String = "/usr/bin/kinit", Low, "Path to `kinit`, which renews the tickets in a cache.";
    "sasl.kerberos.min.time.before.relogin": Long = "60000", Low, "Minimum time before Kerberos tickets are renewed, in milliseconds, unless they expire sooner.";
    "sasl.kerberos.ticket.renew.jitter": Double = "0.05", Low, "Random jitter for `sasl.kerberos.ticket.renew.window.factor`.";
    "sasl.kerberos.ticket.renew.window.factor": Double = "0.8", Low, "Fraction of the lifetime of Kerberos tickets after which they are renewed.";
};

/// A TLS configuration in place of the `ssl.*` properties, for a program that has one already. It equals its clones
/// only.
#[derive(Debug, Clone)]
pub struct TlsConfig(Arc<TlsClientConfig>);

impl From<Arc<TlsClientConfig>> for TlsConfig {
    fn from(config: Arc<TlsClientConfig>) -> Self {
        Self(config)
    }
}

impl PartialEq for TlsConfig {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for TlsConfig {}

/// How to secure connections in place of all properties, for a program that knows it already. It equals its clones
/// only.
#[derive(Debug, Clone)]
struct Ready(Option<Arc<ClientSecurity>>);

impl PartialEq for Ready {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Some(own), Some(other)) => Arc::ptr_eq(own, other),
            (own, other) => own.is_none() && other.is_none(),
        }
    }
}

impl Eq for Ready {}

/// The values that were set. `Debug` hides them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SecurityConfig {
    values: BTreeMap<&'static str, Secret>,
    tls: Option<TlsConfig>,
    ready: Option<Ready>,
    token_callback: Option<TokenCallback>,
}

impl SecurityConfig {
    /// The declarations of all properties.
    pub const ROWS: &'static [Row] = ROWS;

    /// The names of all properties.
    #[must_use]
    pub fn names() -> Vec<&'static str> {
        ROWS.iter().map(|row| row.name).collect()
    }

    /// Sets a property.
    ///
    /// # Errors
    /// When the property is unknown, or its value is invalid.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
        let row = ROWS.iter().find(|row| row.name == name);
        let row = row.ok_or_else(|| ConfigError::unknown(name, Self::names()))?;
        // librdkafka's password counts with the space around it. Kafka drops that of its own properties.
        let value = if row.name == "sasl.password" { value.to_owned() } else { row.canonical(value)? };
        self.values.insert(row.name, Secret::from(value));
        Ok(())
    }

    /// Whether clients log in with a user and a password.
    #[must_use]
    pub fn has_password(&self) -> bool {
        let mechanism = self.mechanism().unwrap_or_default();
        let has_sasl = self.get("security.protocol").is_some_and(|protocol| protocol.starts_with("SASL_"));
        has_sasl && (mechanism == "PLAIN" || mechanism.starts_with("SCRAM-"))
    }

    /// Whether clients prove an identity, with SASL or with a certificate.
    #[must_use]
    pub fn has_credentials(&self) -> bool {
        let keys = ["ssl.keystore.location", "ssl.keystore.key", "ssl.key.location", "ssl.key.pem"];
        match self.get("security.protocol").unwrap_or("PLAINTEXT") {
            "PLAINTEXT" => false,
            "SSL" => keys.iter().any(|name| self.get(name).is_some()),
            _ => true,
        }
    }

    /// The user and the password, if clients log in with them.
    #[doc(hidden)]
    #[must_use]
    pub fn password(&self) -> Option<(String, Secret)> {
        match self.has_password().then(|| self.login()) {
            Some(Ok(LoginSource::Fixed(login))) if !login.is_token => Some((login.user, login.password)),
            _ => None,
        }
    }

    /// Uses a TLS configuration in place of the `ssl.*` properties. `security.protocol` says whether there is TLS.
    pub fn set_tls(&mut self, tls: TlsConfig) {
        self.tls = Some(tls);
    }

    /// Gets the tokens for `sasl.mechanism=OAUTHBEARER` from a function instead of a token endpoint.
    ///
    /// A JWT is renewed before its `exp` claim, and any other token after 30 seconds. After a failure, the previous
    /// token is used while it is valid, and the function is called again with backoff.
    pub fn set_token_callback<F, E>(&mut self, callback: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = Result<String, E>> + Send + 'static,
        E: std::fmt::Display,
    {
        self.token_callback = Some(TokenCallback(Arc::new(move || {
            let pending = callback();
            Box::pin(async move { pending.await.map_err(|error| error.to_string()) })
        })));
    }

    /// Secures connections like this, whatever the properties say. `None` is PLAINTEXT.
    pub fn set_security(&mut self, security: Option<Arc<ClientSecurity>>) {
        self.ready = Some(Ready(security));
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(Secret::reveal).filter(|value| !value.is_empty())
    }

    fn mechanism(&self) -> Option<&str> {
        self.get("sasl.mechanism").or(self.get("sasl.mechanisms"))
    }

    /// Reads the stores, and returns how to secure connections; `None` for PLAINTEXT.
    ///
    /// # Errors
    /// When the properties contradict each other, or a store cannot be read.
    pub fn resolve(&self) -> Result<Option<Arc<ClientSecurity>>, ConfigError> {
        if let Some(Ready(security)) = &self.ready {
            return Ok(security.clone());
        }
        let (has_ssl, has_sasl) = match self.get("security.protocol").unwrap_or("PLAINTEXT") {
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => return Ok(None),
        };
        let ssl = match &self.tls {
            _ if !has_ssl => None,
            Some(TlsConfig(config)) => Some(Arc::clone(config)),
            None => Some(self.client_tls()?),
        };
        if has_sasl && let Some(login) = self.msk_login()? {
            return Ok(Some(Arc::new(ClientSecurity::for_msk(ssl, login))));
        }
        let login = if has_sasl { Some(self.login()?) } else { None };
        Ok(Some(Arc::new(ClientSecurity::new(ssl, login))))
    }

    #[cfg(not(feature = "tls"))]
    fn client_tls(&self) -> Result<Arc<TlsClientConfig>, ConfigError> {
        Err(ConfigError::Conflict("TLS requires the feature `tls` of `ottla-client`".to_owned()))
    }

    /// The TLS configuration of the `ssl.*` properties.
    #[cfg(feature = "tls")]
    fn client_tls(&self) -> Result<Arc<TlsClientConfig>, ConfigError> {
        self.ssl()?.client().map_err(|error| ConfigError::Conflict(error.to_string()))
    }

    /// The contents of the configured keystore and truststore, as PEM properties.
    ///
    /// # Errors
    /// When a store cannot be read.
    #[cfg(feature = "tls")]
    #[doc(hidden)]
    pub fn pem_properties(&self) -> Result<Vec<(&'static str, Secret)>, ConfigError> {
        self.ssl()?.pem_properties().map_err(|error| ConfigError::Conflict(error.to_string()))
    }

    #[cfg(feature = "tls")]
    fn ssl(&self) -> Result<SslConfig, ConfigError> {
        let mut ssl = SslConfig::read(|name| self.values.get(name).map(|value| value.reveal().to_owned()));
        let owned = |name: &str| self.get(name).map(str::to_owned);
        let pem = |text: &str, file: &str| match (self.get(text), self.get(file)) {
            (Some(pem), _) => Ok(Some(Secret::from(pem))),
            (None, Some(path)) => match ottla_config::text::read(path, ottla_env::fs::read) {
                Ok(pem) => Ok(Some(Secret::from(pem))),
                Err(error) => Err(ConfigError::Conflict(format!("`{file}`: cannot read {path}: {error}"))),
            },
            (None, None) => Ok(None),
        };
        ssl.trust_store.location = owned("ssl.ca.location").filter(|path| path != "probe").or(ssl.trust_store.location);
        ssl.trust_store.certificates = self.get("ssl.ca.pem").map(Secret::from).or(ssl.trust_store.certificates);
        ssl.key = pem("ssl.key.pem", "ssl.key.location")?.or(ssl.key);
        ssl.key_store.certificates =
            pem("ssl.certificate.pem", "ssl.certificate.location")?.or(ssl.key_store.certificates);
        ssl.checks_host &= self.get("ssl.endpoint.identification.algorithm") != Some("none");
        Ok(ssl)
    }

    fn login(&self) -> Result<LoginSource, ConfigError> {
        let conflict = |cause: &str| ConfigError::Conflict(cause.to_owned());
        let mechanism = self.mechanism().and_then(Mechanism::from_name);
        let mechanism = mechanism.ok_or_else(|| {
            conflict("`sasl.mechanism` is not set: choose one that the listener offers, such as SCRAM-SHA-512")
        })?;
        if mechanism == Mechanism::OAuthBearer {
            return self.token_source().map(LoginSource::Token);
        }
        self.warn_of_handlers();
        if mechanism == Mechanism::Gssapi {
            return self.tickets().map(LoginSource::Tickets);
        }
        if let (Some(user), Some(password)) = (self.get("sasl.username"), self.get("sasl.password")) {
            let login = Login { mechanism, user: user.to_owned(), password: password.into(), is_token: false };
            return Ok(LoginSource::Fixed(login));
        }
        let jaas = self.login_module(mechanism.login_module())?;
        let jaas = jaas.ok_or_else(|| conflict("set `sasl.jaas.config`, or `sasl.username` and `sasl.password`"))?;
        let missing = || conflict("`sasl.jaas.config`: the login module requires `username` and `password`");
        Login::from_jaas(mechanism, &jaas).map(LoginSource::Fixed).ok_or_else(missing)
    }

    /// The value of the property, else the module in the login configuration of the process.
    fn login_module(&self, class: &str) -> Result<Option<JaasConfig>, ConfigError> {
        let module = match self.get("sasl.jaas.config") {
            Some(jaas) => JaasConfig::parse(jaas).map(Some).map_err(|error| format!("`sasl.jaas.config`: {error}")),
            None => login_file::module_of_class(&["KafkaClient"], class),
        };
        module.map_err(ConfigError::Conflict)
    }

    fn tickets(&self) -> Result<Arc<Tickets>, ConfigError> {
        let owned = |name: &str| self.get(name).map(str::to_owned);
        let is_named = ["sasl.kerberos.keytab", "sasl.kerberos.principal"].iter().any(|name| self.get(name).is_some());
        let module = match is_named && self.get("sasl.jaas.config").is_none() {
            // They come before the login configuration of the process.
            true => None,
            false => self.login_module(Mechanism::Gssapi.login_module())?,
        };
        let mut login = match (module, owned("sasl.kerberos.keytab")) {
            (Some(jaas), _) => KerberosLogin::from_jaas(&jaas),
            (None, Some(_)) if self.get("sasl.kerberos.principal").is_none() => {
                return Err(ConfigError::Conflict(
                    "`sasl.kerberos.keytab` requires `sasl.kerberos.principal`".to_owned(),
                ));
            }
            (None, keytab) => Ok(KerberosLogin {
                principal: owned("sasl.kerberos.principal"),
                uses_cache: keytab.is_none(),
                keytab,
                is_initiator: true,
                ..KerberosLogin::default()
            }),
        };
        if let Ok(login) = &mut login
            && self.get("sasl.kerberos.service.name").is_none()
        {
            // The default of librdkafka. Java has none.
            login.service_name.get_or_insert_with(|| "kafka".to_owned());
        }
        let settings = login.and_then(|login| TicketSettings::read(login, |name| self.get(name)));
        settings.and_then(Tickets::shared).map_err(|error| ConfigError::Conflict(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::task::Runtime;

    use super::*;

    fn config(properties: &[(&str, &str)]) -> SecurityConfig {
        let mut config = SecurityConfig::default();
        properties.iter().for_each(|(name, value)| config.set(name, value).expect("a property"));
        config
    }

    #[test]
    fn both_ways_to_name_a_user_are_understood() {
        let java = [
            ("security.protocol", "sasl_plaintext"),
            ("sasl.mechanism", "SCRAM-SHA-256"),
            ("sasl.jaas.config", "o.a.k.ScramLoginModule required username=\"a\" password=\"secret\";"),
        ];
        let librdkafka = [
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanisms", "SCRAM-SHA-256"),
            ("sasl.username", "a"),
            ("sasl.password", "secret"),
        ];
        for properties in [&java[..], &librdkafka] {
            let config = config(properties);
            let security = config.resolve().expect("valid").expect("not plaintext");
            let (mechanism, first) = Runtime::new(1).expect("a runtime").block_on(async {
                let mut client = security.begin("h").await.expect("no token is needed").expect("a login");
                (client.mechanism().name(), client.first().await.expect("a message"))
            });
            assert!(mechanism == "SCRAM-SHA-256" && first.starts_with(b"n,,n=a,"), "{mechanism}");
            assert!(!format!("{config:?} {security:?}").contains("secret"));
        }
    }

    #[test]
    fn a_password_counts_with_the_space_around_it() {
        let config = config(&[("sasl.password", " secret "), ("ssl.key.password", "secret ")]);
        assert_eq!((config.get("sasl.password"), config.get("ssl.key.password")), (Some(" secret "), Some("secret")));
    }

    #[test]
    fn what_is_missing_is_told() {
        assert!(config(&[]).resolve().expect("valid").is_none());
        let without = config(&[("security.protocol", "SASL_PLAINTEXT")]).resolve().expect_err("no mechanism");
        assert!(without.to_string().contains("sasl.mechanism"), "{without}");
        let mut refusing = SecurityConfig::default();
        assert!(
            refusing.set("security.protocol", "TLS").is_err() && refusing.set("ssl.truststor.location", "x").is_err()
        );
    }
}
