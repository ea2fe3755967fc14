//! Records of topics into tables of Apache Iceberg, with the properties of the Java connector
//! `org.apache.iceberg.connect.IcebergSinkConnector`.
//!
//! ```text
//!   record ──Routes──> TableSink ──data──> Parquet files ──commit──> Catalog
//!                        └ skips records that the table has: Ledger     └ rest, hadoop
//! ```
//! A snapshot has the offsets of the records that it adds. A task that starts again reads them there, so each record is
//! once in its table. Tasks do not speak with each other: a commit finds out from the offsets whether another task was
//! faster.

mod catalog;
mod commit;
mod data;
mod error;
mod files;
mod format;
mod offsets;
mod open;
mod properties;
mod routes;
mod settings;
mod sink;
mod table_sink;
#[cfg(test)]
mod tests;

use ottla_client::config::SecurityConfig;
use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, ConfigKey, ConfigType, InvalidConfig, Unserved};
use ottla_connect_api::connector::{Connector, Direction, NumberedTasks, Plugin};
use ottla_connect_api::sink::Sink;

use crate::database::conversions::removed_values;
use settings::{Settings, TASK};
use sink::IcebergTask;

/// `org.apache.iceberg.connect.IcebergSinkConnector`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IcebergSink;

impl Plugin for IcebergSink {
    fn class(&self) -> &'static str {
        "org.apache.iceberg.connect.IcebergSinkConnector"
    }

    fn direction(&self) -> Direction {
        Direction::Sink
    }

    fn properties(&self) -> &'static [ConfigKey] {
        properties::ALL
    }

    fn files(&self, config: &Config) -> Vec<String> {
        // A secret key of AWS can begin with a slash, too.
        let is_secret =
            |name: &str| properties::ALL.iter().any(|key| key.name == name && key.kind == ConfigType::Password);
        // The worker finds the files of clients itself, and they are not locations of tables.
        let is_of_client = |name: &str, value: &str| !SecurityConfig::files(name, value).is_empty();
        let locations = config
            .0
            .iter()
            .filter(|(name, value)| !is_secret(name) && !is_of_client(name, value))
            .map(|(_, value)| ottla_config::text::trimmed(value));
        let local = locations.filter(|value| value.starts_with("file:") || value.starts_with('/'));
        local.map(|location| format!("/{}", location.trim_start_matches("file:").trim_start_matches('/'))).collect()
    }

    fn prefixes(&self) -> &'static [&'static str] {
        settings::PREFIXES
    }

    fn unserved(&self) -> &'static [Unserved] {
        properties::UNSERVED
    }

    fn check(&self, config: &Config) -> Vec<InvalidConfig> {
        // Single values that are wrong are reported already.
        let is_complete = config.check(self.properties()).is_empty();
        Settings::new(config).err().filter(|_| is_complete).into_iter().chain(removed_values(config)).collect()
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(Box::new(NumberedTasks::new(config, TASK)))
    }

    fn sink(&self, config: Config) -> Result<Box<dyn Sink>, DataError> {
        Ok(Box::new(IcebergTask::new(Settings::new(&config)?)))
    }
}
