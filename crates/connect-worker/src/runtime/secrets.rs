//! Removes the secrets of connectors from error messages and log lines.

use std::sync::{Arc, Weak};

use ottla_config::secrets::{self, Secrets, plugin_classes};
use ottla_connect_api::config::{Config, ConfigType};
use parking_lot::Mutex;

use super::definitions;
use super::plugins::Plugins;

/// The secrets of the connectors that run in this process, which has one log.
static IN_USE: Mutex<Vec<Weak<Secrets>>> = Mutex::new(Vec::new());

/// The secrets of a connector, including the values from config providers in `resolved`.
pub(crate) fn of(plugins: Plugins, config: &Config, resolved: &Config) -> Secrets {
    let passwords = plugin_classes(&resolved.0).into_iter().filter_map(|class| {
        let keys = plugins.find(class).map(|plugin| plugin.properties()).or_else(|| definitions::keys_of(class))?;
        let names = keys.iter().filter(|key| key.kind == ConfigType::Password).map(|key| key.name.to_owned());
        Some((class.to_owned(), names.collect()))
    });
    let mut secrets = Secrets::of_connector(&resolved.0, &passwords.collect());
    for (name, value) in resolved.0.iter().filter(|(name, value)| config.0.get(*name) != Some(*value)) {
        secrets.add(name, value);
    }
    secrets
}

/// Makes [`redact`] remove these secrets until the result is dropped.
pub(crate) fn register(secrets: Secrets) -> Arc<Secrets> {
    let (secrets, mut in_use) = (Arc::new(secrets), IN_USE.lock());
    in_use.retain(|secrets| secrets.strong_count() > 0);
    in_use.push(Arc::downgrade(&secrets));
    secrets
}

/// A text without the secrets of the running connectors.
#[doc(hidden)]
#[must_use]
pub fn redact(text: &str) -> String {
    let in_use: Vec<_> = IN_USE.lock().iter().filter_map(Weak::upgrade).collect();
    secrets::redact(in_use.iter().map(|secrets| &**secrets), text)
}
