//! Properties of a connector that nobody reads. Those that would protect or choose something are refused, the others
//! are named in the log.

use ottla_config::nearest;
use ottla_connect_api::config::effect::{self, Effect};
use ottla_connect_api::config::{Config, InvalidConfig, Unserved, no_effect};
use ottla_connect_api::connector::Plugin;

use super::common;

/// Properties of Kafka's connectors that the worker does not serve.
const UNSERVED: &[Unserved] = &[no_effect("connector.plugin.version", "connectors are built in")];

/// Properties of Kafka's connectors that are refused, or have no effect.
#[must_use]
pub fn unserved_of_all() -> &'static [Unserved] {
    UNSERVED
}

/// Begin the properties of parts: their owners check them.
const PARTS: [&str; 9] = [
    "admin.override.",
    "consumer.override.",
    "header.converter.",
    "key.converter.",
    "predicates.",
    "producer.override.",
    "topic.creation.",
    "transforms.",
    "value.converter.",
];

/// The properties of a new configuration that the worker or the connector refuses.
pub(super) fn refused_properties(plugin: &dyn Plugin, config: &Config) -> Vec<InvalidConfig> {
    let of_worker = config.0.iter().filter(|(name, _)| !plugin.has(name)).filter_map(|(name, value)| {
        let cause = effect::find(UNSERVED, name)?.advice(value)?.to_owned();
        Some(InvalidConfig { name: name.clone(), value: Some(value.clone()), cause })
    });
    of_worker.chain(plugin.refused(config)).collect()
}

/// Names the properties of a connector that have no effect, and those that are unknown.
pub(crate) fn warn_unserved(plugin: &dyn Plugin, config: &Config) {
    let known = || common(plugin.direction()).map(|common| common.key.name);
    let is_read = |name: &str| {
        plugin.has(name) || known().any(|key| key == name) || PARTS.iter().any(|prefix| name.starts_with(prefix))
    };
    for name in config.0.keys().filter(|name| !is_read(name)) {
        match [UNSERVED, plugin.unserved()].into_iter().find_map(|list| effect::find(list, name)).map(|e| e.effect) {
            Some(Effect::NoEffect(reason)) => {
                tracing::warn!(property = name, reason, "connector property has no effect");
            }
            Some(_) => {}
            None => {
                let nearest = nearest(name, plugin.properties().iter().map(|key| key.name).chain(known()));
                tracing::warn!(property = name, nearest, "unknown connector property");
            }
        }
    }
}
