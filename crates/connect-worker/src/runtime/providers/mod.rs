//! [`Providers`]: values of a connector's configuration that are elsewhere, such as
//! `${file:/run/secrets.properties:password}`.
//!
//! They are looked up when a connector or task starts. Records and responses have the references.

use ottla_client::config::{ConfigError, providers};
use ottla_config::secrets::Secrets;
use ottla_connect_api::DataError;
use ottla_connect_api::config::Config;
use ottla_env::task;

/// The config providers of a worker.
#[derive(Debug, Clone, Default)]
pub(crate) struct Providers(providers::Providers);

impl Providers {
    /// Reads `config.providers` from the properties of a worker.
    ///
    /// # Errors
    /// When a regular expression is invalid.
    pub(crate) fn new(worker: &Config) -> Result<Self, DataError> {
        let properties = worker.0.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        providers::Providers::new(properties).map(Self).map_err(|error| DataError::new(error.to_string()))
    }

    /// A configuration with the values that it refers to. References to unknown providers stay as they are.
    ///
    /// # Errors
    /// When a value cannot be found.
    pub(crate) async fn resolve(&self, config: &Config) -> Result<Config, DataError> {
        if !config.0.values().any(|value| self.0.is_used_by(value)) {
            return Ok(config.clone());
        }
        let (providers, mut config) = (self.0.clone(), config.clone());
        let resolve = move || {
            for value in config.0.values_mut() {
                *value = providers.resolve(value, &mut Secrets::default())?;
            }
            Ok::<_, ConfigError>(config)
        };
        task::blocking("connect-config", resolve).await.map_err(|error| DataError::new(error.to_string()))
    }
}

/// The properties of a worker with the values that they refer to, which its own `config.providers` look up.
///
/// # Errors
/// When a provider cannot be used, or a value cannot be found.
pub async fn with_values(worker: &Config) -> Result<Config, DataError> {
    Providers::new(worker)?.resolve(worker).await
}

/// A task's configuration with the references of its connector in place of the values behind them.
pub(crate) fn with_references(task: &mut Config, connector: &Config, resolved: &Config) {
    for (name, value) in &mut task.0 {
        if let Some(reference) = connector.0.get(name).filter(|_| resolved.0.get(name) == Some(value)) {
            value.clone_from(reference);
        }
    }
}

#[cfg(test)]
mod tests;
