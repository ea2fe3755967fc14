//! The properties and JAAS options of OAUTHBEARER and AWS_MSK_IAM.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_security::aws::{self, MskLogin};
use ottla_security::sasl::Mechanism;
use ottla_security::sasl::jaas::JaasConfig;
use ottla_security::sasl::token_source::{Grant, TokenOptions, TokenSource};
#[cfg(feature = "tls")]
use ottla_security::ssl::SslConfig;
use ottla_security::{Secret, TlsClientConfig};

use super::{ConfigError, SecurityConfig};

const URL: &str = "sasl.oauthbearer.token.endpoint.url";
const ASSERTION_FILE: &str = "sasl.oauthbearer.assertion.file";
const METADATA_TYPE: &str = "sasl.oauthbearer.metadata.authentication.type";
const METADATA_QUERY: &str = "sasl.oauthbearer.config";
const RETRIEVER: &str = "sasl.oauthbearer.jwt.retriever.class";
const LOGIN_HANDLER: &str = "sasl.login.callback.handler.class";
const CLIENT_HANDLER: &str = "sasl.client.callback.handler.class";
const IAM_MODULE: &str = "IAMLoginModule";
const IAM_BEARER_HANDLER: &str = "IAMOAuthBearerLoginCallbackHandler";
const AZURE_METADATA_URL: &str = "http://169.254.169.254/metadata/identity/oauth2/token";

fn conflict<T>(cause: String) -> Result<T, ConfigError> {
    Err(ConfigError::Conflict(cause))
}

impl SecurityConfig {
    /// Whether a property, with any prefix, selects an AWS or Azure identity of the machine. `is_inherited` says that
    /// the client has such an identity already: any OAUTHBEARER setting can then change the token that it obtains.
    #[doc(hidden)]
    #[must_use]
    pub fn selects_cloud_identity(name: &str, value: &str, is_inherited: bool) -> bool {
        if name.ends_with("sasl.jaas.config") {
            return JaasConfig::parse(value).map_or(is_inherited, |jaas| match jaas.simple_module() {
                IAM_MODULE => true,
                "OAuthBearerLoginModule" => is_inherited,
                _ => false,
            });
        }
        let has = |part: &str| value.to_ascii_lowercase().contains(&part.to_ascii_lowercase());
        name.contains("sasl.mechanism") && has(aws::MECHANISM)
            || name.ends_with(LOGIN_HANDLER) && has(IAM_BEARER_HANDLER)
            || name.ends_with(METADATA_TYPE) && has("azure_imds")
            || name.ends_with(METADATA_QUERY)
            || is_inherited && name.contains("sasl.oauthbearer.")
    }

    /// Whether a property, with any prefix, gives a client an identity of the machine. An assertion file counts,
    /// because Azure workload identity uses one.
    #[doc(hidden)]
    #[must_use]
    pub fn gives_cloud_identity(name: &str, value: &str) -> bool {
        Self::selects_cloud_identity(name, value, false) || name.ends_with(ASSERTION_FILE) && !value.is_empty()
    }

    /// The files that a property, with any prefix, names for requests to the token endpoint.
    #[doc(hidden)]
    #[must_use]
    pub fn token_endpoint_files(name: &str, value: &str) -> Vec<String> {
        let value = value.trim();
        let mut files = Vec::new();
        if name.ends_with(ASSERTION_FILE) || name.ends_with("https.ca.location") && value != "probe" {
            files.push(value.to_owned());
        } else if name.ends_with("sasl.jaas.config")
            && let Ok(jaas) = JaasConfig::parse(value)
        {
            let stores = jaas.options().filter(|(name, _)| name.ends_with(".location"));
            files.extend(stores.map(|(_, path)| path.reveal().trim().to_owned()));
        }
        files.retain(|path| !path.is_empty());
        files
    }

    /// The class in a property, without its package.
    fn class(&self, property: &str) -> Option<&str> {
        self.get(property)?.rsplit('.').next()
    }

    fn check_class(&self, property: &str, supported: &[&str]) -> Result<(), ConfigError> {
        match self.class(property).filter(|class| !supported.contains(class)) {
            Some(class) => conflict(format!(
                "`{property}`: the Java class {class} cannot be loaded; this login supports {}",
                supported.join(", ")
            )),
            None => Ok(()),
        }
    }

    /// Reports callback handlers for a mechanism that takes its credentials from the properties alone.
    pub(super) fn warn_of_handlers(&self) {
        for property in [LOGIN_HANDLER, CLIENT_HANDLER].into_iter().filter(|name| self.get(name).is_some()) {
            tracing::warn!(property, reason = "Java classes cannot be loaded", "a property has no effect");
        }
    }

    /// The login to Amazon MSK, if the properties select one.
    pub(super) fn msk_login(&self) -> Result<Option<MskLogin>, ConfigError> {
        let (is_bearer, module) = match self.mechanism() {
            Some(aws::MECHANISM) => (false, IAM_MODULE),
            Some("OAUTHBEARER") if self.class(LOGIN_HANDLER) == Some(IAM_BEARER_HANDLER) => {
                (true, Mechanism::OAuthBearer.login_module())
            }
            _ => return Ok(None),
        };
        for property in [LOGIN_HANDLER, CLIENT_HANDLER] {
            self.check_class(property, &["IAMClientCallbackHandler", IAM_BEARER_HANDLER])?;
        }
        let jaas = self.login_module(module)?;
        if jaas.as_ref().is_none_or(|jaas| jaas.simple_module() != module) {
            return conflict(format!("`sasl.jaas.config`: this mechanism requires {module}"));
        }
        MskLogin::new(jaas.as_ref(), is_bearer)
            .map(Some)
            .or_else(|cause| conflict(format!("`sasl.jaas.config`: {cause}")))
    }

    pub(super) fn token_source(&self) -> Result<TokenSource, ConfigError> {
        let retrievers =
            ["DefaultJwtRetriever", "ClientCredentialsJwtRetriever", "JwtBearerJwtRetriever", "FileJwtRetriever"];
        for (property, supported) in [
            (LOGIN_HANDLER, &["OAuthBearerLoginCallbackHandler", IAM_BEARER_HANDLER][..]),
            (CLIENT_HANDLER, &["OAuthBearerSaslClientCallbackHandler"]),
            (RETRIEVER, &retrievers),
        ] {
            match self.check_class(property, supported) {
                // With a token endpoint, the client can log in without the class.
                Err(reason) if self.get(URL).is_some() => tracing::warn!(property, %reason, "a property has no effect"),
                checked => checked?,
            }
        }
        let module = Mechanism::OAuthBearer.login_module();
        // A client of a connector may inherit the worker's module for another mechanism.
        let jaas = self.login_module(module)?.filter(|jaas| jaas.simple_module() == module);
        let options: BTreeMap<_, _> =
            jaas.iter().flat_map(JaasConfig::options).map(|(name, value)| (name, value.reveal())).collect();
        for option in options.keys().filter(|name| !is_supported(name)) {
            tracing::warn!(option, "a login module option has no effect");
        }
        // As in Kafka, a property takes precedence over the JAAS option.
        let setting = |properties: &[&str], option: &str| {
            let property = properties.iter().find_map(|name| self.get(&format!("sasl.oauthbearer.{name}")));
            property.or(options.get(option).copied()).map(|value| value.trim().to_owned())
        };
        let id = setting(&["client.credentials.client.id", "client.id"], "clientId").unwrap_or_default();
        let secret =
            setting(&["client.credentials.client.secret", "client.secret"], "clientSecret").unwrap_or_default();
        let grant = self.grant()?;
        let callback = self.token_callback.clone();
        let url = if callback.is_some() { String::new() } else { self.token_url(&grant)? };
        let tls = url.starts_with("https:").then(|| self.provider_tls(&options)).transpose()?;
        let source = TokenSource::new(url, id, secret.into(), setting(&["scope"], "scope"), tls);
        Ok(source.with_options(TokenOptions {
            grant,
            callback,
            extensions: self.extensions(&options)?,
            ..self.timing()
        }))
    }

    fn grant(&self) -> Result<Grant, ConfigError> {
        let is_jwt_bearer = self.class(RETRIEVER) == Some("JwtBearerJwtRetriever")
            || self.get("sasl.oauthbearer.grant.type").is_some_and(|grant| grant.ends_with("jwt-bearer"));
        match self.get(ASSERTION_FILE) {
            _ if self.get(METADATA_TYPE) == Some("azure_imds") => Ok(Grant::AzureMetadata),
            Some(file) if is_jwt_bearer => Ok(Grant::JwtBearer(file.to_owned())),
            Some(file) => Ok(Grant::ClientAssertion(file.to_owned())),
            None if is_jwt_bearer => conflict(format!("the JWT bearer grant requires `{ASSERTION_FILE}`")),
            None => {
                Ok(Grant::ClientSecret { is_encoded: self.get("sasl.oauthbearer.header.urlencode") == Some("true") })
            }
        }
    }

    fn token_url(&self, grant: &Grant) -> Result<String, ConfigError> {
        match (self.get(URL), self.get(METADATA_QUERY).map(|config| config.strip_prefix("query="))) {
            (url, Some(Some(query))) if *grant == Grant::AzureMetadata => {
                Ok(format!("{}?{query}", url.and_then(|url| url.split('?').next()).unwrap_or(AZURE_METADATA_URL)))
            }
            (Some(url), Some(_)) if *grant != Grant::AzureMetadata => {
                tracing::warn!(
                    property = METADATA_QUERY,
                    reason = "it applies only to azure_imds",
                    "a property has no effect"
                );
                Ok(url.to_owned())
            }
            (_, Some(_)) => {
                conflict(format!("`{METADATA_QUERY}` supports only `query=…`, with `{METADATA_TYPE}=azure_imds`"))
            }
            (Some(url), None) => Ok(url.to_owned()),
            (None, None) => conflict(format!("OAUTHBEARER requires `{URL}`")),
        }
    }

    fn timing(&self) -> TokenOptions {
        let defaults = TokenOptions::default();
        let number = |name: &str| self.get(name)?.parse::<i64>().ok();
        let timeout = |name: &str| {
            number(name).filter(|ms| *ms > 0).map_or(defaults.timeout, |ms| Duration::from_millis(ms.unsigned_abs()))
        };
        TokenOptions {
            timeout: timeout("sasl.login.connect.timeout.ms") + timeout("sasl.login.read.timeout.ms"),
            backoff_ms: number("sasl.login.retry.backoff.ms").unwrap_or(defaults.backoff_ms),
            max_backoff_ms: number("sasl.login.retry.backoff.max.ms").unwrap_or(defaults.max_backoff_ms),
            ..defaults
        }
    }

    /// The SASL extensions, in the syntax of RFC 7628, 3.1.
    fn extensions(&self, options: &BTreeMap<&str, &str>) -> Result<BTreeMap<String, Secret>, ConfigError> {
        let of_java = options.iter().filter_map(|(name, value)| Some((name.strip_prefix("extension_")?, *value)));
        let list = self.get("sasl.oauthbearer.extensions").unwrap_or_default().replace("\\,", "\0");
        let pairs: Vec<_> =
            list.split(',').map(|pair| pair.trim().replace('\0', ",")).filter(|pair| !pair.is_empty()).collect();
        let mut extensions = BTreeMap::new();
        for (name, value) in of_java.chain(pairs.iter().map(|pair| pair.split_once('=').unwrap_or((pair, "")))) {
            let is_name = !name.is_empty() && name != "auth" && name.bytes().all(|byte| byte.is_ascii_alphabetic());
            let is_value =
                !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_graphic() || b" \t\r\n".contains(&byte));
            if !is_name {
                tracing::warn!(
                    extension = name,
                    "ignoring a SASL extension: it must have an alphabetic name other than `auth`"
                );
                continue;
            }
            // An extension can select the principal, so a login without it could get other permissions.
            if !is_value {
                return conflict(format!("the SASL extension `{name}` must have a printable ASCII value"));
            }
            extensions.insert(name.to_owned(), value.into());
        }
        Ok(extensions)
    }

    #[cfg(not(feature = "tls"))]
    fn provider_tls(&self, _: &BTreeMap<&str, &str>) -> Result<Arc<TlsClientConfig>, ConfigError> {
        self.client_tls()
    }

    /// TLS for the token endpoint. Without settings of its own, it uses the stores for brokers, on which existing
    /// configurations rely to restrict who receives their secret. The host name is then always verified.
    #[cfg(feature = "tls")]
    fn provider_tls(&self, options: &BTreeMap<&str, &str>) -> Result<Arc<TlsClientConfig>, ConfigError> {
        let mut own = SslConfig::read(|name| options.get(name).map(|value| (*value).to_owned()));
        let location = self.get("https.ca.location");
        own.trust_store.location =
            location.filter(|path| *path != "probe").map(str::to_owned).or(own.trust_store.location);
        own.trust_store.certificates = self.get("https.ca.pem").map(Secret::from).or(own.trust_store.certificates);
        // An ignored option may be a misspelled truststore, which the system's authorities must not replace.
        let may_lack_store = own.trust_store.location.is_none()
            && own.trust_store.certificates.is_none()
            && options.keys().any(|name| name.starts_with("ssl.") && !is_supported(name));
        let tls = if (own == SslConfig::default() || may_lack_store) && location.is_none() {
            SslConfig { checks_host: true, ..self.ssl()? }.client()
        } else {
            own.client()
        };
        tls.or_else(|error| conflict(format!("TLS for the token endpoint: {error}")))
    }
}

/// Whether OAuthBearerLoginModule takes this option without a warning. Kafka ignores those of unsecured tokens too,
/// once there is a token endpoint.
fn is_supported(option: &str) -> bool {
    const NAMES: [&str; 8] = [
        "clientId",
        "clientSecret",
        "scope",
        "ssl.key.password",
        "ssl.protocol",
        "ssl.enabled.protocols",
        "ssl.cipher.suites",
        "ssl.endpoint.identification.algorithm",
    ];
    NAMES.contains(&option)
        || option.starts_with("extension_")
        || option.starts_with("unsecuredLogin")
        || option.contains("store.") && SecurityConfig::names().contains(&option)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsupported_settings_are_ignored_if_there_is_a_token_endpoint() {
        for (name, value, error) in [
            ("sasl.jaas.config", "OAuthBearerLoginModule required audience=x;", URL),
            (LOGIN_HANDLER, "com.example.Custom", "Custom"),
            (CLIENT_HANDLER, "com.example.Custom", "Custom"),
            (RETRIEVER, "com.example.Custom", "Custom"),
            (METADATA_QUERY, "principal=a", METADATA_QUERY),
        ] {
            let mut config = SecurityConfig::default();
            config.set(name, value).expect("a property");
            let refused = config.token_source().map(drop).expect_err("no endpoint").to_string();
            assert!(refused.contains(error), "{refused}");
            config.set(URL, "http://127.0.0.1:1/token").expect("a property");
            assert!(config.token_source().is_ok(), "{name}");
        }
    }

    #[test]
    fn a_callback_replaces_the_token_endpoint_and_is_called_again_after_a_failure() {
        let (mut config, calls) = (SecurityConfig::default(), Arc::new(std::sync::atomic::AtomicUsize::new(0)));
        let counted = Arc::clone(&calls);
        config.set_token_callback(move || {
            let is_first = counted.fetch_add(1, std::sync::atomic::Ordering::Relaxed) == 0;
            std::future::ready(if is_first { Err("no vault") } else { Ok("opaque".to_owned()) })
        });
        let source = config.token_source().expect("a callback");
        ottla_env::task::Runtime::new(1).expect("a runtime").block_on(async {
            assert!(source.token().await.expect_err("the first call fails").to_string().contains("no vault"));
            ottla_env::polling::eventually("a token", async || source.token().await.is_ok()).await;
            assert_eq!(source.token().await.expect("the cached token").reveal(), "opaque");
        });
        assert_eq!(calls.load(std::sync::atomic::Ordering::Relaxed), 2);
    }

    #[test]
    fn an_invalid_extension_is_not_sent() {
        let options = BTreeMap::from([("extension_auth", "x"), ("extension_pool", "p")]);
        assert_eq!(
            Vec::from_iter(SecurityConfig::default().extensions(&options).expect("valid").into_keys()),
            ["pool"]
        );
        assert!(SecurityConfig::default().extensions(&BTreeMap::from([("extension_pool", "")])).is_err());
    }

    #[cfg(feature = "tls")]
    #[test]
    fn a_misspelled_truststore_option_selects_the_truststore_for_brokers() {
        let mut config = SecurityConfig::default();
        config.set("ssl.truststore.location", "missing-brokers.pem").expect("a property");
        let options = BTreeMap::from([("ssl.truststore.locaton", "a"), ("ssl.truststore.password", "b")]);
        let error = config.provider_tls(&options).map(drop).expect_err("no such file").to_string();
        assert!(error.contains("missing-brokers.pem"), "{error}");
    }
}
