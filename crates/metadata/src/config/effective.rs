//! [`EffectiveConfig`]: the settings that decide whom each listener admits, from the file and the stored properties.
//!
//! A stored value that Ottla cannot apply leaves its listeners without settings. The value of the file is no
//! substitute, because it could admit clients that the stored one rejects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::config::broker_config::BrokerConfig;
use crate::config::dynamic::{LISTENER_LISTS, StoredValue, in_effect, stored_values};
use crate::config::listeners::{Address, Listener, SecurityProtocol, parse_listeners, parse_protocol_map};
use crate::config::reader::Reader;
use crate::config::{Layers, Settings, of_listener};

/// The property with the listeners that ignore stored values.
pub const IGNORING: &str = "ottla.ignore.dynamic.config.listeners";

/// The prefix of the connection limits that can block an address.
pub(super) const PER_ADDRESS: &str = "max.connections.per.ip";

/// The settings of a node's listeners, and of its connections to other nodes.
#[derive(Debug, Clone, Default)]
pub struct EffectiveConfig {
    file: Arc<Settings>,
    combined: Arc<Settings>,
    ignoring: BTreeSet<String>,
    /// Why a listener has no settings.
    unusable: BTreeMap<String, String>,
    /// Why this node cannot tell which servers to trust on a listener.
    untrusted: BTreeMap<String, String>,
}

impl EffectiveConfig {
    /// Combines the file with the stored values.
    #[must_use]
    pub fn new(config: &BrokerConfig, layers: &Layers<'_>) -> Self {
        let mut effective = Self::of_file(config).with_settings(in_effect(config, layers));
        for value in controlling_access(config, layers) {
            let Some(reason) = value.ignored_because.filter(|_| !is_keystore(value.row.name)) else { continue };
            let cause = || format!("the dynamic `{}` cannot be applied: {reason}", value.name);
            for listener in used_listeners(config) {
                if value.concerns(&listener, &effective.combined) && !value.agrees_on(&listener, config) {
                    if value.row.name.starts_with("ssl.truststore.") {
                        effective.untrusted.entry(listener.name.clone()).or_insert_with(cause);
                    }
                    effective.unusable.entry(listener.name).or_insert_with(cause);
                }
            }
        }
        effective
    }

    /// The configuration without stored values.
    #[must_use]
    pub fn of_file(config: &BrokerConfig) -> Self {
        let ignoring = Reader::quiet(&config.settings).list(IGNORING);
        Self {
            file: Arc::clone(&config.settings),
            combined: Arc::clone(&config.settings),
            ignoring: ignoring.iter().map(|name| name.to_ascii_uppercase()).collect(),
            ..Self::default()
        }
    }

    /// Replaces the combination of the file and the stored values.
    #[must_use]
    pub fn with_settings(self, settings: Settings) -> Self {
        Self { combined: Arc::new(settings), ..self }
    }

    /// The settings without stored values.
    #[must_use]
    pub fn file(&self) -> &Settings {
        &self.file
    }

    /// Whether [`IGNORING`] names a listener.
    #[must_use]
    pub fn ignores_stored(&self, listener: &str) -> bool {
        self.ignoring.contains(listener)
    }

    /// The settings of a listener.
    ///
    /// # Errors
    /// Why it has none.
    pub fn of_listener(&self, listener: &str) -> Result<&Settings, &str> {
        self.settings(listener, &self.unusable)
    }

    /// The settings of this node's connections to a listener of other nodes. They depend on fewer stored values, so
    /// that a node with a closed listener can still receive the correction.
    ///
    /// # Errors
    /// Why they have none.
    pub fn of_connections(&self, listener: &str) -> Result<&Settings, &str> {
        self.settings(listener, &self.untrusted)
    }

    fn settings<'s>(&'s self, listener: &str, errors: &'s BTreeMap<String, String>) -> Result<&'s Settings, &'s str> {
        match errors.get(listener) {
            _ if self.ignores_stored(listener) => Ok(&self.file),
            Some(cause) => Err(cause),
            None => Ok(&self.combined),
        }
    }
}

/// The node's listeners, and that of the controllers, whose properties a broker reads to connect to them.
pub(super) fn used_listeners(config: &BrokerConfig) -> impl Iterator<Item = Listener> {
    let remote = config.controller_listener_names.first().filter(|_| !config.roles.controller).map(|name| {
        let (protocol, bind) = (config.controller_protocol, Address { host: String::new(), port: 0 });
        Listener { name: name.clone(), protocol, advertised: bind.clone(), bind, is_controller: true }
    });
    config.listeners.iter().cloned().chain(remote)
}

/// Whether a property describes the node's own certificate, which does not decide who is admitted.
pub(super) fn is_keystore(property: &str) -> bool {
    property.starts_with("ssl.keystore.") || property == "ssl.key.password"
}

/// The stored values in force that can affect who connects to the node. A value for this node hides a cluster-wide one.
pub(super) fn controlling_access<'a>(config: &BrokerConfig, layers: &Layers<'a>) -> Vec<StoredValue<'a>> {
    let controls_access = |value: &StoredValue<'_>| {
        let is_of_http_server = value.name.starts_with("ottla.") && value.name != value.row.name;
        (of_listener::is_secure(value.row.name) && !is_of_http_server)
            || LISTENER_LISTS.contains(&value.name)
            || value.name.starts_with(PER_ADDRESS)
    };
    let strongest: BTreeMap<_, _> =
        stored_values(config, layers).filter(controls_access).map(|value| (value.name, value)).collect();
    strongest.into_values().collect()
}

impl StoredValue<'_> {
    /// Whether a listener reads this property.
    pub(super) fn concerns(&self, listener: &Listener, settings: &Settings) -> bool {
        use SecurityProtocol::{SaslPlaintext, SaslSsl, Ssl};
        let own = listener.name.to_ascii_lowercase();
        let is_for_listener = match of_listener::listener_of(self.name) {
            Some(name) => name == own,
            None if self.name.starts_with(PER_ADDRESS) => true,
            None => settings.get(&format!("listener.name.{own}.{}", self.name)).is_none(),
        };
        is_for_listener
            && match self.row.name {
                name if LISTENER_LISTS.contains(&name) => !listener.is_controller,
                name if name == "principal.builder.class" || name.starts_with(PER_ADDRESS) => true,
                name if name.starts_with("ssl.") => matches!(listener.protocol, Ssl | SaslSsl),
                _ => matches!(listener.protocol, SaslPlaintext | SaslSsl),
            }
    }

    /// The value that the file has for this property, or else its default.
    pub(super) fn in_file<'c>(&self, config: &'c BrokerConfig) -> &'c str {
        let keys = of_listener::with_fallbacks(self.name, self.row.name);
        let setting = keys.iter().find_map(|key| config.settings.get(key));
        setting.map(|setting| setting.value.as_str()).or(self.row.default).unwrap_or_default()
    }

    /// Whether the file has the same value.
    pub(super) fn is_in_file(&self, config: &BrokerConfig) -> bool {
        let items = |list| str::split(list, ',').map(str::trim).collect::<BTreeSet<_>>();
        match self.row.name {
            "listeners" | "listener.security.protocol.map" | "sasl.enabled.mechanisms" => {
                items(self.in_file(config)) == items(self.text)
            }
            _ => self.in_file(config).trim() == self.text.trim(),
        }
    }

    /// Whether a listener admits nobody with the file's value whom this one would reject.
    fn agrees_on(&self, listener: &Listener, config: &BrokerConfig) -> bool {
        match self.name {
            "listeners" => {
                let items: Vec<String> = self.text.split(',').map(|item| item.trim().to_owned()).collect();
                parse_listeners(&items).unwrap_or_default().iter().any(|(name, address)| {
                    *name == listener.name && (address.is_wildcard() || address.host == listener.bind.host)
                })
            }
            "listener.security.protocol.map" => {
                parse_protocol_map(self.text).is_ok_and(|map| map.get(&listener.name) == Some(&listener.protocol))
            }
            _ => self.is_in_file(config),
        }
    }
}

#[cfg(test)]
#[path = "effective_tests.rs"]
pub(super) mod tests;
