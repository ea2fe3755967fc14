//! `io.debezium.connector.postgresql.PostgresConnector`: the changes of tables in PostgreSQL.
//!
//! ```text
//!   catalog ──types, columns──────────────┐
//!   tables ──snapshot, one query each─────┤
//!   slot ──frames──> feed ──decode──> changes ──table──> records ──output──> worker
//! ```
//! * `capture` is the work from the start on: `publication`, `slot`, `snapshot`, then `changes`.
//! * `session` is an ordinary `connection`. `replication` is one that streams, with the messages of `frames`,
//!   which `feed` reads ahead.
//! * `decode` reads the plugin's messages. `table` makes rows of them: `types` are the database's, `kind` says
//!   how records have them, and `value` reads their text.
//! * `toast` reads the values that the log omits from an update.
//! * `position` is what the worker stores, in Debezium's form.
//! * `chunks` reads tables for incremental snapshots.

mod address;
mod altered;
mod capture;
mod changes;
mod chunks;
mod connection;
mod decode;
mod defaults;
mod deferrable;
mod error;
mod feed;
mod frames;
mod geometry;
mod interval;
mod inventory;
mod key;
mod kind;
mod lists;
mod lsn;
mod messages;
mod moment;
mod partitions;
mod place;
mod position;
mod properties;
mod publication;
mod reader;
mod replication;
mod restore;
mod session;
mod settings;
mod slot;
mod snapshot;
mod table;
mod toast;
mod types;
mod value;
mod watermark;

use std::sync::Arc;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, Unserved};
use ottla_connect_api::connector::{Connector, Direction, OffsetReader, Plugin, SameTasks, SourceTask};
use ottla_connect_api::data::Record;
use ottla_connect_api::{DataError, Work};

use self::session::Session;
use self::settings::Settings;
use super::properties::{PREFIXES, SERVERS};
use super::signals::files;
use super::task::CaptureTask;
use crate::login;
use crate::renamed::Stored;

/// The class of connectors that capture the changes of tables in PostgreSQL.
#[derive(Debug)]
pub struct PostgresSource;

impl Plugin for PostgresSource {
    fn class(&self) -> &'static str {
        "io.debezium.connector.postgresql.PostgresConnector"
    }

    fn direction(&self) -> Direction {
        Direction::Source
    }

    fn properties(&self) -> &'static [ConfigKey] {
        &properties::ALL
    }

    fn prefixes(&self) -> &'static [&'static str] {
        PREFIXES
    }

    fn unserved(&self) -> &'static [Unserved] {
        &properties::UNSERVED
    }

    fn files(&self, config: &Config) -> Vec<String> {
        let certificates = crate::local_files::named(
            config,
            &[&properties::SSL_ROOT_CERT, &properties::SSL_CERT, &properties::SSL_KEY],
        );
        [certificates, files(config)].concat()
    }

    fn servers(&self) -> &'static [(&'static str, &'static str)] {
        SERVERS
    }

    fn check(&self, config: &Config) -> Vec<InvalidConfig> {
        config.check_together(self.properties(), Settings::new)
    }

    fn row_changes(&self, config: &Config) -> Option<fn(&Record) -> bool> {
        super::shape::row_changes(config)
    }

    fn exactly_once(&self, _: &Config) -> Option<bool> {
        Some(true)
    }

    /// Debezium refuses a database that it cannot reach, too.
    fn login<'a>(&'a self, config: &'a Config) -> Work<'a, Vec<InvalidConfig>> {
        Box::pin(async {
            let Ok(settings) = Settings::new(config) else { return Vec::new() };
            let failed = login::tried(Session::connect(&settings.address)).await;
            failed.map(|error| config.invalid(&properties::HOST, error.message)).into_iter().collect()
        })
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(Box::new(SameTasks::one(config)))
    }

    fn check_offsets(&self, task: &Config, stored: &Stored) -> Result<(), DataError> {
        super::offsets::check(task, stored)
    }

    fn source_task(&self, config: Config, offsets: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
        let settings = Settings::new(&config)?;
        let (partition, max_batch) = (capture::partition(&settings), settings.common.max_batch);
        let task = CaptureTask::new(partition, max_batch, |output| Box::pin(capture::run(settings, offsets, output)));
        Ok(Box::new(task))
    }
}
