//! MirrorMaker 2 as connectors: topics, offsets of groups and heartbeats from one Kafka cluster to another.
//!
//! | connector | writes into the target |
//! |---|---|
//! | `MirrorSourceConnector` | the records of topics, as `<source>.<topic>`, with properties and ACLs |
//! | `MirrorCheckpointConnector` | `<source>.checkpoints.internal`: where consumer groups can go on |
//! | `MirrorHeartbeatConnector` | `heartbeats` |
//!
//! The source task writes down which offsets belong to the same record, in `mm2-offset-syncs.<target>.internal` of the
//! source.

mod checkpoints;
mod failure;
mod filter;
mod groups;
mod heartbeat;
mod policy;
mod properties;
mod records;
mod settings;
mod source;
mod source_connector;
mod syncs;
mod tail;
mod topics;

use std::sync::Arc;

use bytes::Bytes;
use ottla_client::config::IsolationLevel;
use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig};
use ottla_connect_api::connector::{Connector, Direction, OffsetReader, Plugin, SourceKey, SourceTask};
use ottla_connect_api::data::{Data, Schema, Type, Value};
use ottla_connect_api::{DataError, Work};
use ottla_schemas::json::Json;

use self::settings::{Settings, Side};
use crate::renamed::{self, Renamed, Stored};

/// A connector of MirrorMaker 2.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mirror {
    /// `org.apache.kafka.connect.mirror.MirrorSourceConnector`.
    Source,
    /// `org.apache.kafka.connect.mirror.MirrorCheckpointConnector`.
    Checkpoint,
    /// `org.apache.kafka.connect.mirror.MirrorHeartbeatConnector`.
    Heartbeat,
}

impl Plugin for Mirror {
    fn class(&self) -> &'static str {
        match self {
            Self::Source => "org.apache.kafka.connect.mirror.MirrorSourceConnector",
            Self::Checkpoint => "org.apache.kafka.connect.mirror.MirrorCheckpointConnector",
            Self::Heartbeat => "org.apache.kafka.connect.mirror.MirrorHeartbeatConnector",
        }
    }

    fn direction(&self) -> Direction {
        Direction::Source
    }

    fn properties(&self) -> &'static [ConfigKey] {
        match self {
            Self::Source => properties::SOURCE,
            Self::Checkpoint => properties::CHECKPOINT,
            Self::Heartbeat => properties::HEARTBEAT,
        }
    }

    fn prefixes(&self) -> &'static [&'static str] {
        &["source.", "target.", "consumer.", "producer.", "admin."]
    }

    fn default_converter(&self) -> Option<&'static str> {
        Some("org.apache.kafka.connect.converters.ByteArrayConverter")
    }

    fn check(&self, config: &Config) -> Vec<InvalidConfig> {
        let needed = [&properties::EMIT_CHECKPOINTS, &properties::EMIT_SYNCS];
        let needed = needed.into_iter().filter(|_| *self == Self::Checkpoint);
        let missing = needed.filter(|key| config.boolean(key) == Ok(false));
        missing.map(|key| config.invalid(key, "required by MirrorCheckpointConnector")).collect()
    }

    /// Records of open and aborted transactions must not be copied.
    fn exactly_once(&self, config: &Config) -> Option<bool> {
        if *self != Self::Source {
            return None;
        }
        let consumer = Settings::new(config.clone()).and_then(|settings| settings.consumer(Side::Source, "login"));
        Some(consumer.is_ok_and(|consumer| consumer.isolation_level == IsolationLevel::ReadCommitted))
    }

    fn login<'a>(&'a self, config: &'a Config) -> Work<'a, Vec<InvalidConfig>> {
        Box::pin(async {
            let Ok(settings) = Settings::new(config.clone()) else { return Vec::new() };
            let refused = settings.refused_login(Side::Source).await;
            let (name, value) = ("source.cluster.bootstrap.servers", Some("[hidden]"));
            let refused = refused.map(|cause| InvalidConfig { name: name.into(), value: value.map(Into::into), cause });
            refused.into_iter().collect()
        })
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(match self {
            Self::Source => Box::new(source_connector::SourceConnector::new(config)?),
            Self::Checkpoint => Box::new(groups::CheckpointConnector::new(config)?),
            Self::Heartbeat => Box::new(heartbeat::HeartbeatConnector::new(config)?),
        })
    }

    fn check_offsets(&self, task: &Config, stored: &Stored) -> Result<(), DataError> {
        // Checkpoint and heartbeat tasks do not resume from their offsets.
        if *self != Self::Source {
            return Ok(());
        }
        let advice = Renamed {
            resume: "restore source.cluster.alias",
            reset: "all records are copied again, or with auto.offset.reset=latest the backlog is lost",
        };
        advice.check(&task.string(&properties::SOURCE_ALIAS)?, renamed::names(stored, "cluster"))
    }

    fn source_task(&self, config: Config, offsets: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
        Ok(match self {
            Self::Source => Box::new(source::SourceTask::new(config, offsets)?),
            Self::Checkpoint => Box::new(checkpoints::CheckpointTask::new(config)?),
            Self::Heartbeat => Box::new(heartbeat::HeartbeatTask::new(config)?),
        })
    }
}

/// The bytes of a key, a value or a header.
fn data(bytes: Option<Bytes>) -> Data {
    Data { schema: Some(Arc::new(Schema::new(Type::Bytes).optional())), value: bytes.map_or(Value::Null, Value::Bytes) }
}

/// A text in an offset or in a partition of the source.
fn text<'k>(key: &'k SourceKey, name: &str) -> Option<&'k str> {
    key.get(name)?.as_str()
}

/// A number in an offset or in a partition of the source.
fn number(key: &SourceKey, name: &str) -> Option<i64> {
    if let Json::Number(number) = key.get(name)? { number.as_i64() } else { None }
}
