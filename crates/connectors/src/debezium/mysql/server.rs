//! [`Server`]: the database server, its binary log and its tables.

use std::collections::BTreeMap;

use futures_util::StreamExt as _;
use mysql_async::binlog::EventType;
use mysql_async::binlog::events::QueryEvent;
use mysql_async::prelude::Queryable as _;
use mysql_async::{BinlogStream, BinlogStreamRequest, Conn, Row};

use super::super::names::TableId;
use super::catalog::{self, text};
use super::charset::Charsets;
use super::ddl::{Ddl, Dialect};
use super::error::CaptureError;
use super::gtids::Gtids;
use super::position::{FileId, Position};
use super::settings::Settings;
use super::tables::{Layout, Tables};
use super::{rotation, statement};

/// The longest event of the log.
const MAX_EVENT: usize = 1 << 30;
/// What makes the number of a second reader of the log.
const SECOND: u32 = 1 << 30;

/// The database server, its binary log and its tables.
#[derive(Debug)]
pub(super) struct Server {
    login: crate::database::mysql::Login,
    host: String,
    port: u16,
    server_id: u32,
    initial_statements: Option<String>,
    pub(super) is_mariadb: bool,
    pub(super) dialect: Dialect,
    /// The character set of new databases.
    pub(super) charset: String,
    /// Whether the server names its transactions, so that another one knows them too.
    pub(super) has_gtids: bool,
    keep_alive_ns: u128,
}

impl Server {
    /// Connects, and checks that the server logs what is needed.
    pub(super) async fn new(settings: &Settings) -> Result<Self, CaptureError> {
        let mut server = Self {
            login: settings.login.clone(),
            host: settings.host.clone(),
            port: settings.port,
            server_id: settings.server_id,
            initial_statements: settings.initial_statements.clone(),
            is_mariadb: false,
            dialect: Dialect::default(),
            charset: String::new(),
            has_gtids: false,
            // The server tells that it is there twice as often as it has to.
            keep_alive_ns: settings.keep_alive.as_nanos() / 2,
        };
        let mut connection = server.connect().await?;
        let names = "'version', 'log_bin', 'binlog_format', 'binlog_row_image', 'gtid_mode', 'character_set_server', \
                     'lower_case_table_names'";
        let rows: Vec<Row> =
            connection.query(format!("SHOW GLOBAL VARIABLES WHERE variable_name IN ({names})")).await?;
        let variables: BTreeMap<String, String> =
            rows.iter().filter_map(|row| Some((text(row, 0)?.to_ascii_lowercase(), text(row, 1)?))).collect();
        if let Some(cause) = lacks(&variables) {
            return Err(CaptureError::data(cause));
        }
        server.is_mariadb =
            variables.get("version").is_some_and(|version| version.to_ascii_lowercase().contains("mariadb"));
        let has_lower_names = variables.get("lower_case_table_names").is_some_and(|value| value != "0");
        server.dialect = Dialect { is_mariadb: server.is_mariadb, has_lower_names, ..Dialect::default() };
        server.charset = variables.get("character_set_server").cloned().unwrap_or_default();
        let mode = variables.get("gtid_mode").map(|mode| mode.to_ascii_uppercase());
        server.has_gtids = server.is_mariadb || mode.is_some_and(|mode| mode == "ON");
        if settings.common.signals.is_read_only && !server.has_gtids {
            return Err(CaptureError::data("read.only=true requires gtid_mode=ON on the server"));
        }
        Ok(server)
    }

    /// A connection for queries.
    pub(super) async fn connect(&self) -> Result<Conn, CaptureError> {
        let mut connection = self.login.connect(&self.host, self.port).await?;
        if let Some(statements) = &self.initial_statements {
            connection.query_drop(statements).await?;
        }
        Ok(connection)
    }

    /// Runs a statement.
    pub(super) async fn execute(&self, sql: &str) -> Result<(), CaptureError> {
        Ok(self.connect().await?.query_drop(sql).await?)
    }

    /// A table as it is now. Without columns, it is missing.
    pub(super) async fn layout(&self, id: &TableId) -> Result<Layout, CaptureError> {
        Ok(catalog::layout(&mut self.connect().await?, id, self.dialect).await?.unwrap_or_default())
    }

    /// The tables that are now as they were at a position.
    pub(super) async fn unchanged_tables(&self, position: &Position) -> Result<Tables, CaptureError> {
        let mut tables = catalog::read(&mut self.connect().await?, self.dialect).await?;
        let later = self.statements(position).await?;
        tables.retain(|id| !later.iter().any(|ddl| ddl.touches(id)));
        Ok(tables)
    }

    /// What the log says about tables from a position to its end.
    pub(super) async fn statements(&self, position: &Position) -> Result<Vec<Ddl>, CaptureError> {
        let (mut log, mut found) = (self.read(position, true, true).await?, Vec::new());
        let mut charsets = Charsets::default();
        while let Some(event) = log.next().await {
            let event = event?;
            if event.header().event_type() == Ok(EventType::QUERY_EVENT) {
                let query: QueryEvent<'_> = event.read_event()?;
                let (sql, dialect) =
                    statement::decode(query.query_raw(), query.status_vars(), &mut charsets, self).await?;
                let ddl = Ddl::read(&sql, &query.schema(), dialect);
                found.extend(Some(ddl).filter(|ddl| *ddl != Ddl::Other));
            }
        }
        Ok(found)
    }

    /// The file in which the server starts to read for a position.
    pub(super) async fn first_file(&self, position: &Position) -> Result<FileId, CaptureError> {
        let (mut log, mut name) = (self.read(position, true, true).await?, String::new());
        while let Some(event) = log.next().await.transpose()? {
            let header = event.header();
            match header.event_type() {
                Ok(EventType::ROTATE_EVENT) => name = rotation::file(&event),
                Ok(EventType::FORMAT_DESCRIPTION_EVENT) => {
                    log.close().await?;
                    return Ok(FileId { server_id: header.server_id(), created: header.timestamp(), name });
                }
                _ => {}
            }
        }
        Err(CaptureError::Server(std::io::Error::from(std::io::ErrorKind::UnexpectedEof).into()))
    }

    /// The binary log from a position on.
    pub(super) async fn log(&self, position: &Position) -> Result<BinlogStream, CaptureError> {
        self.read(position, false, false).await
    }

    /// The binary log from a position on, maybe up to its present end alone. A second stream can run beside the first.
    pub(super) async fn read(
        &self,
        position: &Position,
        ends: bool,
        is_second: bool,
    ) -> Result<BinlogStream, CaptureError> {
        let login = crate::database::mysql::Login { max_packet: Some(MAX_EVENT), ..self.login.clone() };
        let mut connection = login.connect(&self.host, self.port).await?;
        connection
            .query_drop(format!(
                "SET @master_heartbeat_period = {0}, @source_heartbeat_period = {0}",
                self.keep_alive_ns
            ))
            .await?;
        let gtids = position.gtids.as_deref().filter(|_| self.has_gtids);
        let gtids = gtids.map(|gtids| {
            Gtids::parse(gtids, self.is_mariadb)
                .ok_or_else(|| CaptureError::data(format!("{gtids} is not a valid GTID set for this server")))
        });
        let gtids = gtids.transpose()?;
        if self.is_mariadb {
            // The server sends GTIDs only to replicas that know them.
            connection
                .query_drop(
                    "SET @mariadb_slave_capability = 4, @slave_gtid_strict_mode = 0, @slave_gtid_ignore_duplicates = 0",
                )
                .await?;
            if let Some(gtids) = &gtids {
                connection.query_drop(format!("SET @slave_connect_state = '{gtids}'")).await?;
            }
        }
        let purpose = if ends { "scanning the binary log" } else { "reading the binary log" };
        // The server ends an earlier stream with the same number.
        let request = BinlogStreamRequest::new(if is_second { self.server_id ^ SECOND } else { self.server_id });
        let request = if ends { request.with_non_blocking() } else { request };
        let request = match gtids {
            Some(gtids) if self.is_mariadb => {
                tracing::info!(%gtids, "{purpose}");
                request.with_pos(4)
            }
            Some(gtids) => {
                tracing::info!(%gtids, "{purpose}");
                let sids =
                    gtids.sids().ok_or_else(|| CaptureError::data(format!("{gtids} is not a valid GTID set")))?;
                request.with_gtid().with_gtid_set(sids).with_pos(4)
            }
            None => {
                tracing::info!(file = position.file, at = position.at, "{purpose}");
                request.with_filename(position.file.as_bytes()).with_pos(position.at.max(4))
            }
        };
        Ok(connection.get_binlog_stream(request).await?)
    }
}

/// What is missing in the configuration of a server.
fn lacks(variables: &BTreeMap<String, String>) -> Option<String> {
    let is = |name: &str, expected: &str| variables.get(name).is_none_or(|value| value.eq_ignore_ascii_case(expected));
    if !is("log_bin", "ON") {
        return Some("binary logging is disabled: start the server with log_bin".to_owned());
    }
    let needed = [("binlog_format", "ROW"), ("binlog_row_image", "FULL")];
    let missing = needed.iter().find(|(name, expected)| !is(name, expected))?;
    let (name, expected) = missing;
    let value = variables.get(*name).map_or("", String::as_str);
    Some(format!("the binary log does not contain the changed rows: {name} is {value}, but must be {expected}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_without_the_rows_in_its_log_is_refused() {
        let variables = |format: &str| {
            let all = [("log_bin", "ON"), ("binlog_format", format)];
            all.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
        };
        assert_eq!(lacks(&variables("ROW")), None);
        assert!(lacks(&variables("MIXED")).unwrap().contains("binlog_format is MIXED"));
        assert!(lacks(&[("log_bin".to_owned(), "OFF".to_owned())].into()).unwrap().contains("log_bin"));
    }
}
