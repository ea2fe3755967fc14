//! Tries the login of a connector before its configuration is taken, so that a wrong password is refused at once.

use std::time::Duration;

use ottla_connect_api::config::{Config, InvalidConfig};
use ottla_env::time;

use super::context::Context;
use super::definitions::describe;
use super::fault::Fault;
use super::secrets;

/// The longest wait for a connector's answer. Each has a shorter one for its system.
const PATIENCE: Duration = Duration::from_secs(30);

/// What the connector's system refuses. The configuration must be [allowed](super::access::check): this connects.
pub(crate) async fn errors(context: &Context, config: &Config) -> Result<Vec<InvalidConfig>, Fault> {
    let plugin = context.plugins.of(config)?;
    let resolved = context.providers.resolve(config).await.map_err(|error| Fault::new(400, error.to_string()))?;
    let secrets = secrets::register(secrets::of(context.plugins, config, &resolved));
    let mut errors = time::timeout(PATIENCE, plugin.login(&resolved)).await.unwrap_or_default();
    for text in errors.iter_mut().flat_map(|error| error.value.iter_mut().chain([&mut error.cause])) {
        *text = secrets.redact(text);
    }
    Ok(errors)
}

/// Refuses a configuration with which the connector cannot log in.
pub(crate) async fn check(context: &Context, config: &Config) -> Result<(), Fault> {
    let errors: Vec<String> = errors(context, config).await?.iter().map(describe).collect();
    if errors.is_empty() { Ok(()) } else { Err(Fault::invalid(errors.iter())) }
}
