//! Checks of the properties for transactions of source connectors (KIP-618).

use ottla_connect_api::config::{Config, ConfigKey};
use ottla_connect_api::connector::Plugin;

use super::{BOUNDARY, EXACTLY_ONCE};
use crate::runtime::config::WorkerConfig;

/// What a source connector cannot do although its configuration asks for it: names of properties, with a sentence each.
pub(super) fn transactions(plugin: &dyn Plugin, config: &Config, worker: &WorkerConfig) -> Vec<(String, String)> {
    let is =
        |key: &ConfigKey, value: &str| config.get(key).is_some_and(|given| given.trim().eq_ignore_ascii_case(value));
    let mut errors = Vec::new();
    if is(&EXACTLY_ONCE, "required") {
        if !worker.is_exactly_once {
            errors.push((
                &EXACTLY_ONCE,
                "The value required is valid only if the worker has exactly.once.source.support=enabled",
            ));
        }
        match plugin.exactly_once(config) {
            Some(true) => {}
            Some(false) => errors.push((&EXACTLY_ONCE, "With this configuration, the connector can produce duplicate records")),
            None => errors.push((
                &EXACTLY_ONCE,
                "The connector does not declare exactly-once support. If its documentation confirms support, use requested",
            )),
        }
    }
    if is(&BOUNDARY, "connector") && !plugin.defines_transactions(config) {
        errors.push((&BOUNDARY, "The connector does not define transaction boundaries: use poll or interval"));
    }
    errors.into_iter().map(|(key, error)| (key.name.to_owned(), error.to_owned())).collect()
}

#[cfg(test)]
#[cfg(feature = "connectors")]
mod tests {
    use ottla_connectors::file::FileStreamSource;

    use super::*;

    #[test]
    fn a_connector_has_to_do_what_is_required() {
        let errors = |worker: &WorkerConfig, properties: &[(&str, &str)]| {
            let own = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
            let config = Config(properties.iter().map(own).collect());
            transactions(&FileStreamSource, &config, worker).into_iter().map(|(name, _)| name).collect::<Vec<_>>()
        };
        let (mut worker, required) = (WorkerConfig::default(), ("exactly.once.support", "REQUIRED"));
        assert_eq!(errors(&worker, &[required, ("file", "/a")]), ["exactly.once.support"]);
        worker.set("exactly.once.source.support", "enabled").unwrap();
        assert!(errors(&worker, &[required, ("file", "/a")]).is_empty());
        assert_eq!(errors(&worker, &[required]), ["exactly.once.support"], "standard input has no positions");
        assert_eq!(errors(&worker, &[("transaction.boundary", "connector")]), ["transaction.boundary"]);
    }
}
