//! Connectors for MongoDB, with the properties, the records and the offsets of MongoDB's own Java connector.
//!
//! `source` reads change streams, and `sink` writes documents. `bson` has the data of MongoDB, and `client`
//! sends commands.

mod bson;
mod client;
mod properties;
mod sink;
mod source;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, Unserved};
use ottla_connect_api::connector::{Connector, Direction, OffsetReader, Plugin, SameTasks, SourceTask};
use ottla_connect_api::sink::Sink;
use ottla_connect_api::{DataError, Work};

use crate::login;
use crate::renamed::Stored;
use client::{Access, Client};

/// A connector for MongoDB.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mongo {
    /// `com.mongodb.kafka.connect.MongoSourceConnector`.
    Source,
    /// `com.mongodb.kafka.connect.MongoSinkConnector`.
    Sink,
}

/// What a server says to the user and the password. The Java connectors take a configuration whose servers are out of
/// reach.
async fn refused_login(config: &Config) -> Vec<InvalidConfig> {
    let Ok(access) = Access::new(config) else { return Vec::new() };
    // Only a task can check the hosts of SRV records against `connector.allowed.urls`.
    if access.address.is_srv {
        return Vec::new();
    }
    let mut client = Client::new(access);
    client.guard = Some(Arc::new(login::NamedOnly));
    let login = async {
        let answer = client.limits().await;
        answer.map_err(|error| error.cause.into())
    };
    login::refusals(config, (properties::URI, properties::URI), login).await
}

impl Plugin for Mongo {
    fn class(&self) -> &'static str {
        match self {
            Self::Source => "com.mongodb.kafka.connect.MongoSourceConnector",
            Self::Sink => "com.mongodb.kafka.connect.MongoSinkConnector",
        }
    }

    fn direction(&self) -> Direction {
        match self {
            Self::Source => Direction::Source,
            Self::Sink => Direction::Sink,
        }
    }

    fn properties(&self) -> &'static [ConfigKey] {
        match self {
            Self::Source => &source::properties::ALL,
            Self::Sink => &sink::properties::ALL,
        }
    }

    fn prefixes(&self) -> &'static [&'static str] {
        match self {
            Self::Source => &[],
            Self::Sink => &[sink::properties::OVERRIDE],
        }
    }

    fn unserved(&self) -> &'static [Unserved] {
        match self {
            Self::Source => source::properties::UNSERVED,
            Self::Sink => sink::properties::UNSERVED,
        }
    }

    fn check(&self, config: &Config) -> Vec<InvalidConfig> {
        match self {
            Self::Source => source::check(config),
            Self::Sink => sink::check(config),
        }
    }

    fn login<'a>(&'a self, config: &'a Config) -> Work<'a, Vec<InvalidConfig>> {
        Box::pin(refused_login(config))
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(Box::new(match self {
            // One stream has all changes in their order.
            Self::Source => SameTasks::one(config),
            Self::Sink => SameTasks::many(config),
        }))
    }

    fn check_offsets(&self, task: &Config, stored: &Stored) -> Result<(), DataError> {
        source::check_offsets(task, stored)
    }

    fn source_task(&self, config: Config, offsets: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
        match self {
            Self::Source => source::task(&config, offsets),
            Self::Sink => Err(DataError::new(format!("{} has no source tasks", self.class()))),
        }
    }

    fn sink(&self, config: Config) -> Result<Box<dyn Sink>, DataError> {
        match self {
            Self::Source => Err(DataError::new(format!("{} has no sink tasks", self.class()))),
            Self::Sink => Ok(Box::new(sink::MongoSinkTask::new(config)?)),
        }
    }

    fn files(&self, config: &Config) -> Vec<String> {
        crate::local_files::named(config, &[&properties::TRUST_STORE, &properties::KEY_STORE])
    }
}
