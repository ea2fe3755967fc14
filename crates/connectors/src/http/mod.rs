//! `HttpSinkConnector`: sends the values of records to an HTTP address. It has the properties of Aiven's connector of
//! this name.

mod authorization;
mod properties;
mod sink;
#[cfg(test)]
mod tests;

use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, Unserved};
use ottla_connect_api::connector::{Direction, Plugin};
use ottla_connect_api::sink::Sink;

use sink::HttpTask;

/// `io.aiven.kafka.connect.http.HttpSinkConnector`.
#[derive(Debug)]
pub struct HttpSink;

impl Plugin for HttpSink {
    fn class(&self) -> &'static str {
        "io.aiven.kafka.connect.http.HttpSinkConnector"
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

    fn check(&self, config: &Config) -> Vec<InvalidConfig> {
        config.check_together(properties::ALL, HttpTask::new)
    }

    fn sink(&self, config: Config) -> Result<Box<dyn Sink>, DataError> {
        Ok(Box::new(HttpTask::new(&config)?))
    }
}
