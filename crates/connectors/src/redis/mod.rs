//! Records into Redis, and entries of its streams into topics, with the properties of Redis's own connectors.
//!
//! ```text
//!   record ──write──> commands ──sink──> server
//!   stream ──entries──> topic ──settled──> acknowledged
//! ```
//! `resp` is the protocol, `connection` speaks it, and `access` says where and as whom.

mod abandoned;
mod access;
mod cluster;
mod connection;
mod keys;
mod properties;
mod resp;
mod session;
mod settings;
mod sink;
mod stream;
#[cfg(test)]
mod tests;
mod uri;
mod value;
mod write;

use std::sync::Arc;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, Unserved};
use ottla_connect_api::connector::{
    Connector, Direction, NumberedTasks, OffsetReader, Plugin, SameTasks, SinkTask, SourceKey, SourceTask,
};
use ottla_connect_api::{DataError, Work};

use crate::capture_task::CaptureTask;
use crate::login;
use access::Access;
use connection::Connection;
use settings::{KeysSettings, SinkSettings, StreamSettings};
use sink::RedisSinkTask;

/// `com.redis.kafka.connect.RedisSinkConnector`: writes records as texts, hashes, documents or elements of collections.
#[derive(Debug)]
pub struct RedisSink;

/// `com.redis.kafka.connect.RedisStreamSourceConnector`: reads a stream in a consumer group.
#[derive(Debug)]
pub struct RedisStreamSource;

/// `com.redis.kafka.connect.RedisKeysSourceConnector`: reads keys with their values, and those that change.
#[derive(Debug)]
pub struct RedisKeysSource;

/// What a server says to the user and the password. One that is out of reach may come back.
async fn refused_login(config: &Config) -> Vec<InvalidConfig> {
    let Ok(access) = Access::new(config) else { return Vec::new() };
    login::refusals(config, &properties::PASSWORD, Connection::open(&access)).await
}

impl Plugin for RedisSink {
    fn class(&self) -> &'static str {
        "com.redis.kafka.connect.RedisSinkConnector"
    }

    fn direction(&self) -> Direction {
        Direction::Sink
    }

    fn properties(&self) -> &'static [ConfigKey] {
        properties::SINK
    }

    fn unserved(&self) -> &'static [Unserved] {
        properties::UNSERVED
    }

    fn servers(&self) -> &'static [(&'static str, &'static str)] {
        properties::SERVERS
    }

    fn check(&self, config: &Config) -> Vec<InvalidConfig> {
        config.check_together(properties::SINK, SinkSettings::new)
    }

    fn login<'a>(&'a self, config: &'a Config) -> Work<'a, Vec<InvalidConfig>> {
        Box::pin(refused_login(config))
    }

    fn sink_task(&self, config: Config) -> Result<Box<dyn SinkTask>, DataError> {
        Ok(Box::new(RedisSinkTask::new(SinkSettings::new(&config)?)?))
    }
}

impl Plugin for RedisStreamSource {
    fn class(&self) -> &'static str {
        "com.redis.kafka.connect.RedisStreamSourceConnector"
    }

    fn direction(&self) -> Direction {
        Direction::Source
    }

    fn properties(&self) -> &'static [ConfigKey] {
        properties::STREAM_SOURCE
    }

    fn unserved(&self) -> &'static [Unserved] {
        properties::UNSERVED
    }

    fn servers(&self) -> &'static [(&'static str, &'static str)] {
        properties::SERVERS
    }

    fn check(&self, config: &Config) -> Vec<InvalidConfig> {
        config.check_together(properties::STREAM_SOURCE, StreamSettings::new)
    }

    fn login<'a>(&'a self, config: &'a Config) -> Work<'a, Vec<InvalidConfig>> {
        Box::pin(refused_login(config))
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(Box::new(NumberedTasks::new(config, settings::TASK)))
    }

    fn source_task(&self, config: Config, offsets: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
        let settings = StreamSettings::new(&config)?;
        let batch = settings.batch_size;
        let task = CaptureTask::new(SourceKey::new(), batch, |output| Box::pin(stream::run(settings, offsets, output)));
        Ok(Box::new(task))
    }
}

impl Plugin for RedisKeysSource {
    fn class(&self) -> &'static str {
        "com.redis.kafka.connect.RedisKeysSourceConnector"
    }

    fn direction(&self) -> Direction {
        Direction::Source
    }

    fn properties(&self) -> &'static [ConfigKey] {
        properties::KEYS_SOURCE
    }

    fn unserved(&self) -> &'static [Unserved] {
        properties::UNSERVED
    }

    fn servers(&self) -> &'static [(&'static str, &'static str)] {
        properties::SERVERS
    }

    fn check(&self, config: &Config) -> Vec<InvalidConfig> {
        config.check_together(properties::KEYS_SOURCE, KeysSettings::new)
    }

    fn login<'a>(&'a self, config: &'a Config) -> Work<'a, Vec<InvalidConfig>> {
        Box::pin(refused_login(config))
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(Box::new(SameTasks::one(config)))
    }

    fn source_task(&self, config: Config, _: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
        let settings = KeysSettings::new(&config)?;
        let batch = settings.batch_size;
        let task = CaptureTask::new(SourceKey::new(), batch, |output| Box::pin(keys::run(settings, output)));
        Ok(Box::new(task))
    }
}
