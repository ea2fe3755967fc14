//! [`JdbcTables`]: divides the tables of a database among tasks, again when there are others.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::Connector;
use ottla_connect_api::{DataError, Work};
use ottla_env::time;

use super::super::dialect::Dialect;
use super::super::properties::{Access, CATALOG_PATTERN, SCHEMA_PATTERN, TABLE_POLL_INTERVAL, TABLE_TYPES, duration};
use super::super::table::TableName;
use super::super::value::Cell;
use super::choice::Choice;
use super::restartable;
use super::settings::query;
use crate::selection::try_filter;

/// The property with the tables of a task.
pub(super) const TABLES: &str = "tables";

/// Divides the tables of a database among tasks, again when there are others.
#[derive(Debug)]
pub(in super::super) struct JdbcTables {
    config: Config,
    access: Access,
    interval: Duration,
    /// Tables that the tasks read.
    known: Vec<TableName>,
}

impl JdbcTables {
    pub(in super::super) fn new(config: Config) -> Result<Self, DataError> {
        let (access, interval) = (Access::new(&config)?, duration(&config, &TABLE_POLL_INTERVAL)?);
        Ok(Self { config, access, interval, known: Vec::new() })
    }

    fn has_query(&self) -> Result<bool, DataError> {
        Ok(query(&self.config)?.is_some())
    }

    /// The tables to read.
    async fn tables(&self) -> Result<Vec<TableName>, DataError> {
        let choice = Choice::new(&self.config)?;
        let types: Vec<String> = self.config.list(&TABLE_TYPES)?.iter().map(|kind| kind.to_ascii_uppercase()).collect();
        let mut tables = self.all(&self.config.string(&SCHEMA_PATTERN)?, &types).await.map_err(restartable)?;
        tables = try_filter(tables, |table| choice.has(table))?;
        let mut topics: BTreeMap<&str, &TableName> = BTreeMap::new();
        for table in &tables {
            if let Some(other) = topics.insert(&table.name, table) {
                let cause = format!(
                    "the tables {other} and {table} would share a topic: choose one with table.include.list or schema.pattern"
                );
                return Err(DataError::new(cause));
            }
        }
        Ok(tables)
    }

    async fn all(&self, schemas: &str, types: &[String]) -> Result<Vec<TableName>, DataError> {
        let mut database = self.access.connect().await?;
        let kinds = |names: &[(&str, &str)]| {
            let wanted = names.iter().filter(|(name, _)| types.iter().any(|kind| kind == name));
            wanted.map(|(_, kind)| format!("'{kind}'")).collect::<Vec<_>>().join(",")
        };
        let (sql, parameters) = match database.dialect() {
            Dialect::Postgres => (
                format!(
                    "SELECT nspname, relname FROM pg_catalog.pg_class JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace \
                     WHERE relkind::text IN ({}) AND nspname LIKE $1 AND nspname !~ '^pg_' AND nspname <> 'information_schema' \
                     ORDER BY 1, 2",
                    kinds(&[("TABLE", "r"), ("PARTITIONED TABLE", "p"), ("VIEW", "v")])
                ),
                vec![Cell::Text(schemas.to_owned())],
            ),
            Dialect::Mysql => {
                let kinds = kinds(&[("TABLE", "BASE TABLE"), ("TABLE", "SYSTEM VERSIONED"), ("VIEW", "VIEW")]);
                let pattern = Some(self.config.string(&CATALOG_PATTERN).unwrap_or_default());
                let pattern = pattern.filter(|pattern| !pattern.is_empty()).map_or(Cell::Null, Cell::Text);
                let sql = format!(
                    "SELECT table_schema, table_name FROM information_schema.tables WHERE table_type IN ({kinds}) \
                     AND table_schema NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys') \
                     AND CASE WHEN ?1 IS NULL THEN table_schema = COALESCE(DATABASE(), table_schema) ELSE table_schema LIKE ?1 END \
                     ORDER BY 1, 2"
                );
                (sql, vec![pattern])
            }
            Dialect::Sqlite => {
                let kinds = kinds(&[("TABLE", "table"), ("VIEW", "view")]);
                let sql = "SELECT name FROM sqlite_schema WHERE name NOT LIKE 'sqlite\\_%' ESCAPE '\\' AND type IN";
                (format!("{sql} ({kinds}) ORDER BY 1"), Vec::new())
            }
        };
        let rows = database.texts(&sql, parameters).await?;
        let table = |mut row: Vec<String>| row.pop().map(|name| TableName { schema: row.pop(), name });
        Ok(rows.into_iter().filter_map(table).collect())
    }
}

impl Connector for JdbcTables {
    fn task_configs(&mut self, max: usize) -> Work<'_, Result<Vec<Config>, DataError>> {
        Box::pin(async move {
            if self.has_query()? {
                return Ok(vec![self.config.clone()]);
            }
            self.known = self.tables().await?;
            if self.known.is_empty() {
                tracing::warn!("found no tables to read; will check again later");
                return Ok(Vec::new());
            }
            let size = self.known.len().div_ceil(max.max(1));
            let tasks = self.known.chunks(size).map(|tables| {
                let mut task = self.config.clone();
                let names: Vec<String> = tables.iter().map(quoted).collect();
                task.0.insert(TABLES.to_owned(), names.join(","));
                task
            });
            Ok(tasks.collect())
        })
    }

    fn changed(&mut self) -> Work<'_, ()> {
        Box::pin(async move {
            if self.has_query().unwrap_or(true) {
                return std::future::pending().await;
            }
            loop {
                time::sleep(self.interval).await;
                match self.tables().await {
                    Ok(tables) if tables != self.known => return,
                    Ok(_) => {}
                    Err(error) => tracing::warn!(%error, "failed to check for new tables"),
                }
            }
        })
    }
}

/// A table as [`TableName::parse`] reads it.
fn quoted(table: &TableName) -> String {
    let schema = table.schema.as_ref().map(|schema| format!("\"{schema}\".")).unwrap_or_default();
    format!("{schema}\"{}\"", table.name)
}
