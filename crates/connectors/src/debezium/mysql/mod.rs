//! `io.debezium.connector.mysql.MySqlConnector` and `…mariadb.MariaDbConnector`: the changes of tables in MySQL and
//! MariaDB.
//!
//! ```text
//!   information_schema, statements ──tables──> table ┐
//!   tables ──snapshot, one query each───────────────┤
//!   binary log ──events──> changes ──tracker────────┴──> records ──output──> worker
//! ```
//! * `capture` is the work from the start on: `server`, `snapshot`, then `changes`.
//! * `known` has the `tables` at the place that is read: `catalog` reads them from the server, statements of the
//!   log change them, which `ddl` understands, and `history` keeps them in a topic. `declaration` compares one
//!   with what the log tells of it. `table` makes rows of them: `kind` says how records have a type, `value`
//!   reads its values, `charset` its text, `json` its documents, and `defaults` its defaults.
//! * `lookahead` finds rolled-back rows, `unlogged` changes that were logged as statements, and `restore` a server that
//!   was restored from a backup.
//! * `schema_topic` writes records about statements that change tables.
//! * `tracker` follows the `position`, which the worker stores in Debezium's form, with the transactions of
//!   `gtids`.
//! * `chunks` reads tables for incremental snapshots, which `obedience` starts as signals say.

mod altered;
mod capture;
mod cascades;
mod catalog;
mod changes;
mod charset;
mod chunks;
mod column_json;
mod ddl;
mod declaration;
mod defaults;
mod error;
mod gtids;
mod history;
mod json;
mod kind;
mod known;
mod lookahead;
mod obedience;
mod place;
mod position;
mod properties;
mod restore;
mod rotation;
mod schema_topic;
mod server;
mod settings;
mod snapshot;
mod statement;
mod table;
mod tables;
mod times;
mod tracker;
mod unlogged;
mod value;
mod watermark;
mod xa;
mod zone;

use std::sync::Arc;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, Unserved};
use ottla_connect_api::connector::{Connector, Direction, OffsetReader, Plugin, SameTasks, SourceTask};
use ottla_connect_api::data::Record;
use ottla_connect_api::{DataError, Work};

use self::settings::Settings;
use super::properties::SERVERS;
use super::signals::files;
use super::task::CaptureTask;
use crate::login;
use crate::renamed::Stored;

/// The connector for MySQL or for MariaDB. Both read either server; records name the connector.
#[derive(Debug)]
pub struct MysqlSource {
    class: &'static str,
    name: &'static str,
}

/// `io.debezium.connector.mysql.MySqlConnector`.
pub const MYSQL: MysqlSource = MysqlSource { class: "io.debezium.connector.mysql.MySqlConnector", name: "mysql" };
/// `io.debezium.connector.mariadb.MariaDbConnector`.
pub const MARIADB: MysqlSource =
    MysqlSource { class: "io.debezium.connector.mariadb.MariaDbConnector", name: "mariadb" };

impl Plugin for MysqlSource {
    fn class(&self) -> &'static str {
        self.class
    }

    fn direction(&self) -> Direction {
        Direction::Source
    }

    fn properties(&self) -> &'static [ConfigKey] {
        &properties::ALL
    }

    fn prefixes(&self) -> &'static [&'static str] {
        &properties::PREFIXES
    }

    fn unserved(&self) -> &'static [Unserved] {
        &properties::UNSERVED
    }

    fn files(&self, config: &Config) -> Vec<String> {
        let stores = crate::local_files::named(config, &[&properties::TRUST_STORE, &properties::KEY_STORE]);
        stores.iter().map(|store| crate::database::mysql::store_path(store).to_owned()).chain(files(config)).collect()
    }

    fn servers(&self) -> &'static [(&'static str, &'static str)] {
        SERVERS
    }

    fn check(&self, config: &Config) -> Vec<InvalidConfig> {
        let together = config.check_together(self.properties(), |config| Settings::new(config, self.name));
        properties::check_query(config, self.name).into_iter().chain(together).collect()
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
            let Ok(settings) = Settings::new(config, self.name) else { return Vec::new() };
            let connecting = async {
                settings.login.connect(&settings.host, settings.port).await.map_err(crate::database::mysql::classify)
            };
            let failed = login::tried(connecting).await;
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
        let settings = Settings::new(&config, self.name)?;
        let (prefix, max_batch) = (settings.common.names.prefix.clone(), settings.common.max_batch);
        let partition = position::partition(&prefix);
        let task = CaptureTask::new(partition, max_batch, |output| Box::pin(capture::run(settings, offsets, output)));
        Ok(Box::new(task))
    }
}
