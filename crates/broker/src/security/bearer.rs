//! OAUTHBEARER on a listener: which tokens of an identity provider are accepted (KIP-768).

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_env::supervisor;
use ottla_env::task::AbortOnDrop;
use ottla_metadata::config::Settings;
use ottla_security::sasl::Mechanism;
use ottla_security::sasl::jaas::JaasConfig;
use ottla_security::sasl::jwt::TokenPolicy;
use ottla_security::sasl::provider_keys::ProviderKeys;
use ottla_security::sasl::token_source::TokenSource;
use ottla_security::sasl::token_verifier::TokenVerifier;
use ottla_security::{Secret, TlsClientConfig};

use super::logins::optional_jaas;
use super::node_security::Cause;
use super::tls::ssl_config;

const KEYS: &str = "sasl.oauthbearer.jwks.endpoint.url";
const TOKENS: &str = "sasl.oauthbearer.token.endpoint.url";

/// Checks the OAUTHBEARER tokens that clients of a listener send.
#[derive(Debug)]
pub(crate) struct BearerTokens {
    pub(crate) verifier: Arc<TokenVerifier>,
    fetching: OnceLock<AbortOnDrop>,
}

/// The value of a property for OAUTHBEARER on a listener, with the prefix of the mechanism or without it.
fn value<'s>(settings: &'s Settings, listener: &str, name: &str) -> Option<&'s str> {
    let of_listener = settings.of_listener(listener);
    let value = of_listener.of_mechanism("OAUTHBEARER", name).or_else(|| of_listener.or_default(name));
    value.map(str::trim).filter(|value| !value.is_empty())
}

/// TLS for a URL that needs it.
fn ssl(settings: &Settings, listener: &str, url: &str) -> Result<Option<Arc<TlsClientConfig>>, Cause> {
    if !url.starts_with("https:") {
        return Ok(None);
    }
    let ssl = ssl_config(settings, listener);
    Ok(Some(ssl.client_of_provider(optional_jaas(settings, listener, Mechanism::OAuthBearer)?.as_ref())?))
}

impl BearerTokens {
    pub(super) fn read(settings: &Settings, listener: &str) -> Result<Self, Cause> {
        let text = |name: &str| value(settings, listener, name);
        let url = text(KEYS).ok_or_else(|| {
            Cause::Sasl(format!("OAUTHBEARER requires `{KEYS}`: tokens without a signature are not accepted"))
        })?;
        let number = |name: &str| text(name).and_then(|text| text.parse::<u64>().ok()).unwrap_or(0);
        let millis = |name: &str| Duration::from_millis(number(name).max(1));
        // As in Kafka 4.4, a missing check is an explicit decision.
        let expected = |name: &str, waiver: &str| match text(name) {
            Some(value) => Ok(Some(value)),
            None if text(waiver).is_some_and(|value| value.eq_ignore_ascii_case("true")) => Ok(None),
            None => Err(Cause::Sasl(format!("`{name}` is not set, and `{waiver}` is not true"))),
        };
        let audiences = expected("sasl.oauthbearer.expected.audience", "sasl.oauthbearer.allow.unverified.audience")?;
        let issuer = expected("sasl.oauthbearer.expected.issuer", "sasl.oauthbearer.allow.unverified.issuer")?;
        let retry =
            ("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms");
        let verifier = Arc::new(TokenVerifier {
            groups_claim: text(super::groups::CLAIM).map(str::to_owned),
            policy: TokenPolicy {
                audiences: audiences
                    .into_iter()
                    .flat_map(|all| all.split(','))
                    .map(|one| one.trim().to_owned())
                    .collect(),
                issuer: issuer.map(str::to_owned),
                subject_claim: text("sasl.oauthbearer.sub.claim.name").unwrap_or("sub").to_owned(),
                scope_claim: text("sasl.oauthbearer.scope.claim.name").unwrap_or("scope").to_owned(),
                clock_skew_s: i64::try_from(number("sasl.oauthbearer.clock.skew.seconds")).unwrap_or(0),
            },
            keys: Arc::new(ProviderKeys::new(
                url.to_owned(),
                ssl(settings, listener, url)?,
                millis("sasl.oauthbearer.jwks.endpoint.refresh.ms"),
                (millis(retry.0), millis(retry.1)),
            )),
        });
        Ok(Self { verifier, fetching: OnceLock::new() })
    }

    /// Fetches the keys, and renews them until this is dropped.
    pub(super) fn start(&self, listener: &str) {
        let fetch = || supervisor::spawn("jwks", self.verifier.fetch_keys(listener.to_owned())).abort_on_drop();
        self.fetching.get_or_init(fetch);
    }
}

/// Where this node gets its own tokens for other nodes.
pub(super) fn token_source(
    settings: &Settings,
    listener: &str,
    jaas: Option<&JaasConfig>,
) -> Result<TokenSource, Cause> {
    let text = |name: &str| value(settings, listener, name);
    let url = text(TOKENS).ok_or_else(|| Cause::Sasl(format!("OAUTHBEARER between nodes requires `{TOKENS}`")))?;
    let option = |name: &str| Some(jaas?.option(name)?.reveal());
    let id =
        text("sasl.oauthbearer.client.credentials.client.id").or(option("clientId")).unwrap_or_default().to_owned();
    let secret = Secret::from(
        text("sasl.oauthbearer.client.credentials.client.secret").or(option("clientSecret")).unwrap_or_default(),
    );
    let scope = text("sasl.oauthbearer.scope").or(option("scope")).map(str::to_owned);
    Ok(TokenSource::new(url.to_owned(), id, secret, scope, ssl(settings, listener, url)?))
}
