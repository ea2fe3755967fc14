//! Records into Redis, and entries of its streams into topics, with the properties of Redis's own connectors.
//!
//! ```text
//!   record ──write──> commands ──sink──> server
//!   stream ──entries──> topic ──settled──> acknowledged
//! ```
//! `connection` wraps the driver, `nodes` routes commands, and `access` says where and as whom.

mod abandoned;
mod access;
mod connection;
mod keys;
mod nodes;
mod properties;
mod sentinels;
mod session;
mod settings;
mod sink;
mod stream;
#[cfg(test)]
mod tests;
mod text;
mod trimming;
mod uri;
mod value;
mod write;

use std::sync::Arc;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, Unserved};
use ottla_connect_api::connector::{
    Connector, Direction, NumberedTasks, OffsetReader, Plugin, SameTasks, SourceKey, SourceTask,
};
use ottla_connect_api::sink::Sink;
use ottla_connect_api::{DataError, Work};

use crate::capture_task::CaptureTask;
use crate::login;
use crate::renamed::{self, Renamed, Stored};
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
    // Only a task can check the primary that Sentinel names against `connector.allowed.urls`.
    let (Some(server), None) = (access.servers.first(), &access.master) else { return Vec::new() };
    login::refusals(config, (properties::URI, properties::PASSWORD), Connection::open(&access, server)).await
}

impl Plugin for RedisSink {
    describe!(
        "com.redis.kafka.connect.RedisSinkConnector",
        Sink,
        properties::SINK,
        properties::UNSERVED,
        SinkSettings,
        refused_login
    );

    fn servers(&self) -> &'static [(&'static str, &'static str)] {
        properties::SERVERS
    }

    fn sink(&self, config: Config) -> Result<Box<dyn Sink>, DataError> {
        Ok(Box::new(RedisSinkTask::new(SinkSettings::new(&config)?)?))
    }

    fn files(&self, config: &Config) -> Vec<String> {
        crate::local_files::named(config, &[&properties::CA, &properties::KEY, &properties::KEY_CERT])
    }
}

impl Plugin for RedisStreamSource {
    describe!(
        "com.redis.kafka.connect.RedisStreamSourceConnector",
        Source,
        properties::STREAM_SOURCE,
        properties::UNSERVED,
        StreamSettings,
        refused_login
    );

    fn servers(&self) -> &'static [(&'static str, &'static str)] {
        properties::SERVERS
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(Box::new(NumberedTasks::new(config, settings::TASK)))
    }

    fn check_offsets(&self, task: &Config, stored: &Stored) -> Result<(), DataError> {
        let advice = Renamed {
            resume: "restore redis.stream.name",
            reset: "a new consumer group starts at redis.stream.offset, and unread entries of the old stream are skipped",
        };
        let settings = StreamSettings::new(task)?;
        advice.check(&settings.stream, renamed::names(stored, stream::NAME))?;
        let advice = Renamed { resume: "restore the database number", ..advice };
        advice.check(&settings.access.database.to_string(), renamed::names(stored, stream::DATABASE))
    }

    fn source_task(&self, config: Config, offsets: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
        let settings = StreamSettings::new(&config)?;
        let batch = settings.batch_size;
        let task = CaptureTask::new(SourceKey::new(), batch, |output| Box::pin(stream::run(settings, offsets, output)));
        Ok(Box::new(task))
    }

    fn files(&self, config: &Config) -> Vec<String> {
        crate::local_files::named(config, &[&properties::CA, &properties::KEY, &properties::KEY_CERT])
    }
}

impl Plugin for RedisKeysSource {
    describe!(
        "com.redis.kafka.connect.RedisKeysSourceConnector",
        Source,
        properties::KEYS_SOURCE,
        properties::UNSERVED,
        KeysSettings,
        refused_login
    );

    fn servers(&self) -> &'static [(&'static str, &'static str)] {
        properties::SERVERS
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

    fn files(&self, config: &Config) -> Vec<String> {
        crate::local_files::named(config, &[&properties::CA, &properties::KEY, &properties::KEY_CERT])
    }
}
