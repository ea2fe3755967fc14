//! Lists the local files in a connector's properties, for `Plugin::files`.

use ottla_connect_api::config::{Config, ConfigKey};

/// The values of those properties that are set.
pub(crate) fn named(config: &Config, keys: &[&ConfigKey]) -> Vec<String> {
    keys.iter()
        .filter_map(|key| config.get(key))
        .map(trimmed)
        .filter(|path| !path.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Removes everything that Java or Rust trims from a value.
pub(crate) fn trimmed(value: &str) -> &str {
    value.trim_matches(|c: char| c.is_whitespace() || c.is_control())
}
