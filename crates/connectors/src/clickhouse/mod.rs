//! Records as rows of ClickHouse, with the properties of ClickHouse's own connector.
//!
//! ```text
//!   record ──row──> JSON ──insert──> table
//!                      └──> offsets ──state──> table of ClickHouse Keeper, with exactlyOnce
//! ```

mod catalog;
mod client;
mod column;
mod expressions;
mod properties;
mod rejections;
mod row;
mod settings;
mod sink;
mod state;
mod views;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, Unserved};
use ottla_connect_api::connector::{Direction, Plugin};
use ottla_connect_api::sink::Sink;
use ottla_connect_api::{DataError, Work};
use ottla_env::time;

use crate::database::conversions::removed_values;
use crate::login;
use client::Client;
use settings::Settings;
use sink::ClickHouseTask;

/// `com.clickhouse.kafka.connect.ClickHouseSinkConnector`.
#[derive(Debug)]
pub struct ClickHouseSink;

impl Plugin for ClickHouseSink {
    fn class(&self) -> &'static str {
        "com.clickhouse.kafka.connect.ClickHouseSinkConnector"
    }

    fn direction(&self) -> Direction {
        Direction::Sink
    }

    fn properties(&self) -> &'static [ConfigKey] {
        properties::ALL
    }

    fn unserved(&self) -> &'static [Unserved] {
        properties::UNSERVED
    }

    fn servers(&self) -> &'static [(&'static str, &'static str)] {
        properties::SERVERS
    }

    fn check(&self, config: &Config) -> Vec<InvalidConfig> {
        [removed_values(config), config.check_together(properties::ALL, Settings::new)].concat()
    }

    fn login<'a>(&'a self, config: &'a Config) -> Work<'a, Vec<InvalidConfig>> {
        Box::pin(async {
            let Ok(settings) = Settings::new(config) else { return Vec::new() };
            match time::timeout(login::PATIENCE, Client::new(settings).log_in()).await {
                Ok(Err(error)) if error.is_authentication => {
                    vec![login::refused(config, &properties::PASSWORD, error.cause)]
                }
                Ok(Err(error)) if !error.cause.is_retriable() => {
                    vec![config.invalid(&properties::HOST, error.cause.message)]
                }
                _ => Vec::new(),
            }
        })
    }

    fn sink(&self, config: Config) -> Result<Box<dyn Sink>, DataError> {
        Ok(Box::new(ClickHouseTask::new(Settings::new(&config)?)))
    }
}
