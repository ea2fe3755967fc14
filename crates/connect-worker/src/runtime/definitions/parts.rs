//! The properties of transformations and predicates, whose names begin with an alias.

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig};
use ottla_connect_api::converters::ALL;
use ottla_connect_api::transforms::{self, Chain, PREDICATES, PluginKeys, TRANSFORMATIONS, plugin_keys};

use super::Shown;
use super::validate::Checked;
use crate::runtime::config::WorkerConfig;
use crate::runtime::converters;

/// Checks the transformations and predicates that a configuration names.
pub(super) fn parts(config: &Config) -> Vec<Checked> {
    let mut all = Vec::new();
    for PluginKeys { group, prefix, keys } in plugin_keys(config) {
        let own = config.below(&prefix);
        for (order, key) in (0..).zip(&keys) {
            all.push(Checked::unchecked(Shown::of(key).below(&prefix, &group, order), key, &own));
        }
    }
    all
}

/// What is wrong with them, and with the converters.
pub(super) fn errors(config: &Config, worker: &WorkerConfig) -> Vec<InvalidConfig> {
    let mut errors = Chain::new(config).err().unwrap_or_default();
    errors.extend(converters::errors(worker, config));
    errors
}

/// A class beside those of connectors: its name, its kind and its properties.
pub(crate) type Other = (&'static str, &'static str, &'static [ConfigKey]);

/// The properties of a converter, transformation or predicate, by its class or an alias.
pub(crate) fn keys_of(class: &str) -> Option<&'static [ConfigKey]> {
    let converter = ottla_connect_api::converters::find(class).map(|class| class.properties);
    converter
        .or_else(|| transforms::find(TRANSFORMATIONS, class).map(|class| class.properties))
        .or_else(|| transforms::find(PREDICATES, class).map(|class| class.properties))
}

/// All classes beside those of connectors.
pub(crate) fn others() -> impl Iterator<Item = Other> {
    let transformations = TRANSFORMATIONS.iter().map(|class| (class.name, "transformation", class.properties));
    let predicates = PREDICATES.iter().map(|class| (class.name, "predicate", class.properties));
    let converters = ALL.iter().map(|class| {
        let kind = if class.name.contains("HeaderConverter") { "header_converter" } else { "converter" };
        (class.name, kind, class.properties)
    });
    transformations.chain(predicates).chain(converters)
}
