//! The converters that a connector names, or the worker for it.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::config::{Config, InvalidConfig};
use ottla_connect_api::connector::Plugin;
use ottla_connect_api::converters::{ConverterClass, Role, find};
use ottla_connect_api::warnings::Warning;
use ottla_connect_api::{Converter, DataError, SchemaStore};
use ottla_registry_client::{Registry, Retry};

use super::config::WorkerConfig;
use super::definitions::{HEADER_CONVERTER, KEY_CONVERTER, RETRY_DELAY_MAX, RETRY_TIMEOUT, VALUE_CONVERTER};

/// The converters of a record.
pub(crate) const ROLES: [Role; 3] = [Role::Key, Role::Value, Role::Header];

const CONNECTOR_PROPERTY: Warning = Warning {
    code: "property_ignored",
    message: "ignored because the connector does not set the converter's class",
    remedy: "remove the property, or set the class on the connector, which can change the record format",
};
const WORKER_PROPERTY: Warning = Warning {
    message: "ignored because the worker does not set the converter's class",
    remedy: "remove the property, or set the class on the worker, which can change the record format",
    ..CONNECTOR_PROPERTY
};

/// The property that names the class.
fn property(role: Role) -> &'static str {
    match role {
        Role::Key => KEY_CONVERTER.name,
        Role::Value => VALUE_CONVERTER.name,
        Role::Header => HEADER_CONVERTER.name,
    }
}

/// The class if neither connector nor worker names one.
fn default_class(role: Role) -> &'static str {
    match role {
        Role::Key | Role::Value => "org.apache.kafka.connect.json.JsonConverter",
        Role::Header => "org.apache.kafka.connect.storage.SimpleHeaderConverter",
    }
}

/// The configuration of a connector, with the converter of its plugin wherever it names none.
pub(crate) fn with_default_of(plugin: &dyn Plugin, connector: &Config) -> Config {
    let mut connector = connector.clone();
    for (role, default) in ROLES.into_iter().filter_map(|role| Some((role, plugin.default_converter()?))) {
        let class = connector.0.entry(property(role).to_owned()).or_default();
        if class.trim().is_empty() {
            default.clone_into(class);
        }
    }
    connector
}

/// The class of a converter and its properties: those of the connector if it names the class, else those of the worker.
/// Calls `skipped` with the properties of each preceding configuration that names no class.
fn choice(
    worker: &WorkerConfig,
    connector: &Config,
    role: Role,
    mut skipped: impl FnMut(Config, Warning),
) -> (String, Config) {
    let property = property(role);
    for (config, warning) in [(connector, CONNECTOR_PROPERTY), (&worker.converters, WORKER_PROPERTY)] {
        let properties = config.below(&format!("{property}."));
        match config.0.get(property).filter(|class| !class.trim().is_empty()) {
            Some(class) => return (class.trim().to_owned(), properties),
            None => skipped(properties, warning),
        }
    }
    (default_class(role).to_owned(), Config::default())
}

fn class(role: Role, name: &str) -> Result<&'static ConverterClass, InvalidConfig> {
    let unknown = || InvalidConfig {
        name: property(role).to_owned(),
        value: Some(name.to_owned()),
        cause: "unknown converter".to_owned(),
    };
    find(name).ok_or_else(unknown)
}

/// For how long requests to a schema registry are repeated (`errors.retry.*`).
fn retry(connector: &Config) -> Result<Retry, InvalidConfig> {
    let delay_max = u64::try_from(connector.long(&RETRY_DELAY_MAX)?).unwrap_or(1);
    Ok(Retry {
        timeout: u64::try_from(connector.long(&RETRY_TIMEOUT)?).ok().map(Duration::from_millis),
        delay_max: Duration::from_millis(delay_max),
    })
}

/// A converter of a connector.
#[derive(Debug)]
pub(crate) struct Made {
    pub(crate) class: &'static ConverterClass,
    pub(crate) converter: Arc<dyn Converter>,
}

/// Makes a converter of a connector.
pub(crate) fn make(worker: &WorkerConfig, connector: &Config, role: Role) -> Result<Made, DataError> {
    let mut skipped = Vec::new();
    let (name, config) = choice(worker, connector, role, |properties, warning| skipped.push((properties, warning)));
    let class = class(role, &name)?;
    // Applying these properties would change the record format of existing connectors.
    for (properties, warning) in skipped {
        for (name, value) in &properties.0 {
            let default = class.properties.iter().find(|key| key.name == name.as_str()).and_then(|key| key.default);
            if config.0.get(name).map(String::as_str).or(default) != Some(value.trim()) {
                warning.report(&format!("{}.{name}", property(role)));
            }
        }
    }
    let registry = if class.uses_registry { Some(Arc::new(Registry::new(&config, retry(connector)?)?)) } else { None };
    let store = registry.map(|registry| registry as Arc<dyn SchemaStore>);
    Ok(Made { class, converter: class.make(&config, role, store)? })
}

/// What is wrong with the converters of a connector. Those of the worker count if the connector names none.
pub(crate) fn errors(worker: &WorkerConfig, connector: &Config) -> Vec<InvalidConfig> {
    let errors = |role: Role| {
        let (name, config) = choice(worker, connector, role, |_, _| {});
        let prefixed =
            |error: InvalidConfig| InvalidConfig { name: format!("{}.{}", property(role), error.name), ..error };
        match class(role, &name) {
            Ok(class) => class.check(&config).into_iter().map(prefixed).collect(),
            Err(error) => vec![error],
        }
    };
    ROLES.into_iter().flat_map(errors).collect()
}

#[cfg(test)]
mod tests {
    use ottla_env::diagnostic::Diagnostics;

    use super::*;

    #[test]
    fn properties_without_a_class_are_reported_and_do_not_change_the_format() {
        for role in ROLES {
            let name = format!("{}.schemas.enable", property(role));
            let (json, off, on) = ((property(role), "JsonConverter"), (&*name, "false"), (&*name, "true"));
            let config = |pairs: Vec<(&str, &str)>| {
                Config(pairs.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
            };
            for (of_worker, of_connector, is_off, warning) in [
                (vec![off], vec![], false, Some(WORKER_PROPERTY)),
                (vec![json], vec![off], false, Some(CONNECTOR_PROPERTY)),
                (vec![json, off], vec![on], true, Some(CONNECTOR_PROPERTY)),
                (vec![json, off], vec![off], true, None),
                (vec![json], vec![on], false, None),
                (vec![off], vec![json], false, None),
                (vec![], vec![json, off], true, None),
            ] {
                let (mut worker, connector, task) =
                    (WorkerConfig::default(), config(of_connector), Diagnostics::default());
                worker.converters = config(of_worker);
                task.sync_scope(|| make(&worker, &connector, role)).unwrap();
                let reported = Vec::from_iter(task.list().into_iter().map(|found| found.message));
                assert_eq!(reported, Vec::from_iter(warning.map(|warning| format!("{name}: {}", warning.message))));
                let (_, used) = choice(&worker, &connector, role, |_, _| {});
                assert_eq!(used.0.get("schemas.enable").is_some_and(|value| value == "false"), is_off);
            }
        }
    }
}
