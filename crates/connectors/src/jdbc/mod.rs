//! Rows of tables into topics, and records of topics into tables, with the properties of Confluent's JDBC connectors.
//!
//! ```text
//!   JdbcSourceConnector ──tables──> tasks ──query──> rows ──schema──> records
//!   records ──layout──> keys and columns ──INSERT, UPDATE, DELETE──> one transaction a batch ──> table
//! ```
//! The drivers are `database`'s. Everything above them knows a `Cell`, and SQL in one of two
//! `dialect`s.

pub(crate) mod clock;
mod database;
mod dialect;
mod parameters;
mod properties;
mod sink;
mod source;
mod table;
mod unserved;
mod url;
mod value;

use std::sync::Arc;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, Unserved};
use ottla_connect_api::connector::{Connector, Direction, OffsetReader, Plugin, SourceTask};
use ottla_connect_api::sink::Sink;
use ottla_connect_api::{DataError, Work};

use crate::login;
use crate::renamed::Stored;
use database::Database;
use properties::{Access, SINK, SOURCE, URL};
use url::DatabaseUrl;

/// `io.confluent.connect.jdbc.JdbcSinkConnector`: writes records into tables.
#[derive(Debug)]
pub struct JdbcSink;

/// `io.confluent.connect.jdbc.JdbcSourceConnector`: reads rows of tables or of a query.
#[derive(Debug)]
pub struct JdbcSource;

/// What is wrong with `connection.url`, with the parameters beside it, and with the time zone of columns.
fn check_connection(config: &Config) -> Vec<InvalidConfig> {
    let Ok(url) = config.string(&URL) else { return Vec::new() };
    match url.parse::<DatabaseUrl>() {
        Ok(url) => parameters::refused(config, &url).into_iter().chain(properties::clock(config, &url).err()).collect(),
        // The URL may have a password.
        Err(cause) => vec![InvalidConfig { name: URL.name.to_owned(), value: Some("[hidden]".to_owned()), cause }],
    }
}

/// What the database says to the user and the password. Confluent's connectors take a configuration whose database is
/// out of reach.
async fn refused_login(config: &Config) -> Vec<InvalidConfig> {
    let Ok(access) = Access::new(config) else { return Vec::new() };
    if matches!(access.url, DatabaseUrl::Sqlite(_)) {
        return Vec::new();
    }
    let failed = login::tried(Database::connect(&access.url, &access.credentials)).await;
    let refused = failed.filter(|error| !error.is_retriable());
    refused.map(|error| login::refused(config, &URL, error.message)).into_iter().collect()
}

/// The SQLite database, or the certificates and keys, that `connection.url` names.
fn url_files(config: &Config) -> Vec<String> {
    let url = config.string(&URL).ok().and_then(|url| url.parse::<DatabaseUrl>().ok());
    url.map(|url| url.files()).unwrap_or_default()
}

/// Those of [`url_files`] that verify the server.
pub(crate) fn truststores(config: &Config) -> Vec<String> {
    let url = config.string(&URL).ok().and_then(|url| url.parse::<DatabaseUrl>().ok());
    url.map(|url| url.truststores()).unwrap_or_default()
}

impl Plugin for JdbcSink {
    fn class(&self) -> &'static str {
        "io.confluent.connect.jdbc.JdbcSinkConnector"
    }

    fn direction(&self) -> Direction {
        Direction::Sink
    }

    fn properties(&self) -> &'static [ConfigKey] {
        SINK
    }

    fn prefixes(&self) -> &'static [&'static str] {
        &[parameters::PREFIX]
    }

    fn files(&self, config: &Config) -> Vec<String> {
        url_files(config)
    }

    fn unserved(&self) -> &'static [Unserved] {
        unserved::SINK
    }

    fn check(&self, config: &Config) -> Vec<InvalidConfig> {
        check_connection(config).into_iter().chain(sink::settings::check(config)).collect()
    }

    fn login<'a>(&'a self, config: &'a Config) -> Work<'a, Vec<InvalidConfig>> {
        Box::pin(refused_login(config))
    }

    fn sink(&self, config: Config) -> Result<Box<dyn Sink>, DataError> {
        Ok(Box::new(sink::JdbcSinkTask::new(&config)?))
    }
}

impl Plugin for JdbcSource {
    fn class(&self) -> &'static str {
        "io.confluent.connect.jdbc.JdbcSourceConnector"
    }

    fn direction(&self) -> Direction {
        Direction::Source
    }

    fn properties(&self) -> &'static [ConfigKey] {
        SOURCE
    }

    fn prefixes(&self) -> &'static [&'static str] {
        &[parameters::PREFIX]
    }

    fn files(&self, config: &Config) -> Vec<String> {
        url_files(config)
    }

    fn unserved(&self) -> &'static [Unserved] {
        unserved::SOURCE
    }

    fn check(&self, config: &Config) -> Vec<InvalidConfig> {
        check_connection(config).into_iter().chain(source::settings::check(config)).collect()
    }

    fn login<'a>(&'a self, config: &'a Config) -> Work<'a, Vec<InvalidConfig>> {
        Box::pin(refused_login(config))
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(Box::new(source::connector::JdbcTables::new(config)?))
    }

    fn check_offsets(&self, task: &Config, stored: &Stored) -> Result<(), DataError> {
        source::check_offsets(task, stored)
    }

    fn source_task(&self, config: Config, offsets: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
        Ok(Box::new(source::JdbcSourceTask::new(&config, offsets)?))
    }
}

/// Those of a database without users.
#[cfg(test)]
fn credentials() -> database::Credentials {
    database::Credentials::default()
}
