//! Properties of one listener or SASL mechanism, by their prefix.
//!
//! ```text
//!   listener.name.external.scram-sha-512.sasl.jaas.config     this listener and mechanism
//!   listener.name.external.ssl.keystore.location              this listener
//!   ssl.keystore.location                                     all listeners
//!   ottla.sql.listener.ssl.keystore.location                  an HTTP server of the node
//! ```

use crate::config::broker;
use crate::config::http_checks;
use crate::config::row::Row;
use crate::config::settings::Settings;

const LISTENER: &str = "listener.name.";
/// The mechanisms that can be a prefix.
const MECHANISMS: [&str; 5] = ["plain.", "scram-sha-256.", "scram-sha-512.", "oauthbearer.", "gssapi."];

/// The properties of one listener.
#[derive(Debug, Clone)]
pub struct OfListener<'s> {
    settings: &'s Settings,
    prefix: String,
}

impl Settings {
    /// The properties of a listener.
    #[must_use]
    pub fn of_listener(&self, name: &str) -> OfListener<'_> {
        OfListener { settings: self, prefix: format!("{LISTENER}{}.", name.to_ascii_lowercase()) }
    }
}

impl<'s> OfListener<'s> {
    /// The value for this listener, else that for all listeners; `None` if neither is set.
    #[must_use]
    pub fn get(&self, property: &str) -> Option<&'s str> {
        let own = self.settings.get(&format!("{}{property}", self.prefix));
        own.or_else(|| self.settings.get(property)).map(|setting| setting.value.as_str())
    }

    /// As [`Self::get`], else the default of the property.
    #[must_use]
    pub fn or_default(&self, property: &str) -> Option<&'s str> {
        self.get(property).or_else(|| broker::row(property)?.default)
    }

    /// All settings but those of other listeners, without the prefix of this one.
    #[doc(hidden)]
    pub fn iter(&self) -> impl Iterator<Item = (&'s str, &'s str)> {
        self.settings.iter().filter_map(|(key, setting)| {
            let key = if key.starts_with(LISTENER) { key.strip_prefix(&self.prefix)? } else { key };
            Some((key, setting.value.as_str()))
        })
    }

    /// The value for a mechanism on this listener, else that for the mechanism on all listeners. As in Kafka, a value
    /// without the name of a mechanism does not count.
    #[must_use]
    pub fn of_mechanism(&self, mechanism: &str, property: &str) -> Option<&'s str> {
        self.get(&format!("{}.{property}", mechanism.to_ascii_lowercase()))
    }
}

/// What follows `listener.name.<listener>.` in a key.
pub(super) fn without_listener(key: &str) -> Option<&str> {
    Some(key.strip_prefix(LISTENER)?.split_once('.')?.1)
}

/// A key of `property`, followed by the less specific keys that a listener reads if it is not set.
pub(super) fn with_fallbacks(key: &str, property: &str) -> [String; 4] {
    let inner = without_listener(key).unwrap_or(key);
    let listener = key.strip_suffix(inner).unwrap_or_default();
    let without_mechanism = format!("{listener}{property}");
    let for_all_listeners = if inner == property { key } else { inner };
    [key.to_owned(), for_all_listeners.to_owned(), without_mechanism, property.to_owned()]
}

/// The row of a property with a prefix that a listener reads: those of TLS and SASL, and those of the HTTP servers.
#[doc(hidden)]
#[must_use]
pub fn row(key: &str) -> Option<&'static Row> {
    if let Some(property) =
        http_checks::LISTENERS.iter().find_map(|(listener, _)| key.strip_prefix(listener)?.strip_prefix('.'))
    {
        return broker::HTTP_LISTENERS.iter().find(|row| row.name == property);
    }
    let after_listener = without_listener(key);
    let inner = after_listener.unwrap_or(key);
    let after_mechanism = MECHANISMS.into_iter().find_map(|mechanism| inner.strip_prefix(mechanism));
    let is_prefixed = after_listener.is_some() || after_mechanism.is_some();
    let property = after_mechanism.unwrap_or(inner);
    (is_prefixed && is_secure(property)).then(|| broker::row(property)).flatten()
}

/// Whether a property without a prefix belongs to TLS or SASL.
pub(super) fn is_secure(property: &str) -> bool {
    ["ssl.", "sasl.", "ottla.oauthbearer."].iter().any(|prefix| property.starts_with(prefix))
        || matches!(property, "connections.max.reauth.ms" | "principal.builder.class")
}

/// The listener in the prefix of a key, in lower case.
pub(super) fn listener_of(key: &str) -> Option<&str> {
    Some(key.strip_prefix(LISTENER)?.split_once('.')?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_prefix_counts() {
        let mut settings = Settings::empty();
        let file = "ssl.client.auth=none\nlistener.name.external.ssl.client.auth=required\n\
                    listener.name.external.plain.sasl.jaas.config=a\nplain.sasl.jaas.config=b\nsasl.jaas.config=c\n";
        settings.add_file("f", file.as_bytes()).unwrap();
        let (external, other) = (settings.of_listener("EXTERNAL"), settings.of_listener("OTHER"));
        assert_eq!((external.get("ssl.client.auth"), other.get("ssl.client.auth")), (Some("required"), Some("none")));
        assert_eq!(external.or_default("ssl.principal.mapping.rules"), Some("DEFAULT"));
        let jaas = "sasl.jaas.config";
        assert_eq!((external.of_mechanism("PLAIN", jaas), other.of_mechanism("PLAIN", jaas)), (Some("a"), Some("b")));
        assert_eq!(other.of_mechanism("SCRAM-SHA-256", jaas), None);
    }

    #[test]
    fn rows_are_found_behind_prefixes() {
        let name = |key| row(key).map(|row| row.name);
        assert_eq!(name("listener.name.x.ssl.keystore.location"), Some("ssl.keystore.location"));
        assert_eq!(name("listener.name.x.scram-sha-256.sasl.jaas.config"), Some("sasl.jaas.config"));
        assert_eq!(name("plain.sasl.jaas.config"), Some("sasl.jaas.config"));
        assert_eq!(name("ottla.sql.listener.authentication.method"), Some("authentication.method"));
        for other in [
            "ssl.keystore.location",
            "ottla.sql.listener",
            "ottla.sql.listener.listeners",
            "listener.name.x.max.connections",
            "listener.name.x.ssl.keystore",
            "x",
        ] {
            assert_eq!(name(other), None, "{other}");
        }
    }
}
