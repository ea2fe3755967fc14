//! Properties that the configurations of hosted services contain, and that this client does not implement.

use ottla_config::effect::{name_in_use, no_effect, refused};
use ottla_config::{ConfigError, Unserved};

use super::ClientConfig;

/// Settings that describe what the client always does.
const ALWAYS: [(&str, &str); 4] = [
    ("api.version.request", "true"),
    ("client.dns.lookup", "use_all_dns_ips"),
    ("enable.ssl.certificate.verification", "true"),
    ("socket.keepalive.enable", "true"),
];

impl ClientConfig {
    /// Properties that have no effect, or are refused.
    #[doc(hidden)]
    pub const UNSERVED: &'static [Unserved] = &[
        no_effect("client.dns.lookup", "the client tries all addresses that a host name resolves to"),
        no_effect("metadata.max.idle.ms", "metadata.max.age.ms limits the age of metadata"),
        no_effect("reconnect.backoff.", "retry.backoff.ms and retry.backoff.max.ms also apply to connections"),
        no_effect("sasl.login.refresh.", "a token is renewed at the first login within five minutes of its expiration"),
        no_effect("socket.keepalive.enable", "TCP keepalive is always enabled"),
        refused(
            "sasl.oauthbearer.assertion.",
            &[],
            "the client does not sign assertions. Set only sasl.oauthbearer.assertion.file",
        ),
    ];
}

/// Handles a property that is not among the `known` ones.
pub(super) fn set(name: &str, value: &str, known: Vec<&'static str>) -> Result<(), ConfigError> {
    if ALWAYS.contains(&(name, value.trim())) || name_in_use(&[ClientConfig::UNSERVED], name, value)?.is_none() {
        return Ok(());
    }
    Err(ConfigError::unknown(name, known))
}
