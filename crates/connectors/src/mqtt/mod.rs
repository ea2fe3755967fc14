//! Messages of MQTT brokers as records, and records as messages, with the properties of Confluent's connectors.
//!
//! ```text
//!   broker ──PUBLISH──> record ──> topic ──settled──> acknowledged
//!   record ──message──> PUBLISH ──acknowledged──> offset committed
//! ```
//! `packet` has the bytes of the protocol, and `connection` speaks it.

mod connection;
mod packet;
mod properties;
mod settings;
mod sink;
mod source;
mod v5;

use std::sync::Arc;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, Unserved};
use ottla_connect_api::connector::{Connector, Direction, OffsetReader, Plugin, SameTasks, SourceKey, SourceTask};
use ottla_connect_api::sink::Sink;
use ottla_connect_api::{DataError, Work};

use crate::capture_task::CaptureTask;
use crate::login;
use connection::Connection;
use settings::{Access, SinkSettings, SourceSettings};
use sink::MqttSinkTask;

/// Records that the worker gets at a time.
const MAX_BATCH: usize = 2_000;

/// `io.confluent.connect.mqtt.MqttSourceConnector`: reads topics of a broker.
#[derive(Debug)]
pub struct MqttSource;

/// `io.confluent.connect.mqtt.MqttSinkConnector`: publishes records under the name of their topic.
#[derive(Debug)]
pub struct MqttSink;

/// What a broker says to the user and the password. One that is out of reach may come back.
async fn refused_login(config: &Config) -> Vec<InvalidConfig> {
    let Ok(access) = Access::new(config) else { return Vec::new() };
    let name = settings::temporary_name("ottla");
    login::refusals(config, (properties::SERVERS, properties::PASSWORD), Connection::open(&access, &name, true)).await
}

impl Plugin for MqttSource {
    describe!(
        "io.confluent.connect.mqtt.MqttSourceConnector",
        Source,
        properties::SOURCE,
        properties::UNSERVED_SOURCE,
        SourceSettings,
        refused_login
    );

    /// One task reads all topics: the broker keeps messages for a client by its name, which must not change.
    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(Box::new(SameTasks::one(config)))
    }

    fn source_task(&self, config: Config, offsets: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
        let settings = SourceSettings::new(&config)?;
        let task =
            CaptureTask::new(SourceKey::new(), MAX_BATCH, |output| Box::pin(source::run(settings, offsets, output)));
        Ok(Box::new(task))
    }

    fn files(&self, config: &Config) -> Vec<String> {
        crate::local_files::named(config, &[&properties::TRUST_STORE, &properties::KEY_STORE])
    }
}

impl Plugin for MqttSink {
    describe!(
        "io.confluent.connect.mqtt.MqttSinkConnector",
        Sink,
        properties::SINK,
        properties::UNSERVED_SINK,
        SinkSettings,
        refused_login
    );

    fn sink(&self, config: Config) -> Result<Box<dyn Sink>, DataError> {
        Ok(Box::new(MqttSinkTask::new(SinkSettings::new(&config)?)))
    }

    fn files(&self, config: &Config) -> Vec<String> {
        crate::local_files::named(config, &[&properties::TRUST_STORE, &properties::KEY_STORE])
    }
}
