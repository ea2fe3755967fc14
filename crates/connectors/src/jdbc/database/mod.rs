//! [`Database`]: a connection to one of the databases.

mod multi_row;
mod mysql;
mod numeric;
mod postgres;
mod rejection;
mod sqlite;
mod violation;

use std::collections::BTreeMap;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt as _};
use ottla_connect_api::DataError;
use ottla_env::time;

use self::mysql::Mysql;
use self::postgres::Postgres;
use self::sqlite::Sqlite;
pub(super) use self::violation::{Subject, Violation};
use super::clock::Clock;
use super::dialect::Dialect;
use super::url::DatabaseUrl;
use super::value::Cell;

/// After so many milliseconds without a statement, a connection is tested before the next one: a firewall may have
/// forgotten it.
pub(super) const PAUSE_MS: i64 = 30_000;
/// Longest wait for the answer to such a test.
const TEST_TIMEOUT: Duration = Duration::from_secs(5);

/// A statement that changes a row, with its values.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Write {
    /// SQL with a place for each value.
    pub(super) sql: Arc<str>,
    /// The values.
    pub(super) cells: Vec<Cell>,
    /// Set if the row may be part of a multi-row INSERT. In PostgreSQL, the rows of such a statement must differ in
    /// this many of their first values, unless it is 0.
    pub(super) multi_row_key: Option<usize>,
}

impl Write {
    fn new(sql: &str, cells: Vec<Cell>) -> Self {
        Self { sql: sql.into(), cells, multi_row_key: None }
    }
}

/// By the places of their writes.
pub(super) type Probes = BTreeMap<usize, Arc<Probe>>;

/// A query that returns a row if a write has not stored its record in the one row with exactly its key.
///
/// It runs after the write, whose lock makes the rows of concurrent transactions visible to it.
#[derive(Debug)]
pub(super) struct Probe {
    pub(super) sql: Arc<str>,
    /// The query takes this many of the write's first values.
    pub(super) parameters: usize,
    /// The error for such a write.
    pub(super) rejection: DataError,
}

impl Probe {
    fn error(&self, place: usize) -> WriteError {
        WriteError { place: Some(place), violation: Some(Violation::OtherKey), ..self.rejection.clone().into() }
    }
}

/// A successful write, by its place, that may not have stored its record as intended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Effect {
    /// The statement has matched no row.
    NoRow(usize),
    /// The ON CONFLICT clause of a SQLite table has resolved a violation.
    Conflict(usize, Option<Violation>, Option<Subject>),
}

impl Effect {
    pub(super) fn place(&self) -> usize {
        let (Self::NoRow(place) | Self::Conflict(place, ..)) = self;
        *place
    }
}

/// Nothing of a transaction is written: one of its statements has failed, or the transaction itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct WriteError {
    /// The place of the statement, if it is one.
    pub(super) place: Option<usize>,
    /// The index of the rejected value in the statement, if it is known.
    pub(super) parameter: Option<usize>,
    pub(super) violation: Option<Violation>,
    pub(super) subject: Option<Box<Subject>>,
    pub(super) cause: DataError,
}

impl From<DataError> for WriteError {
    fn from(cause: DataError) -> Self {
        Self { place: None, parameter: None, violation: None, subject: None, cause }
    }
}

/// The type of a column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Kind {
    Boolean,
    Int8,
    Int16,
    Int32,
    Int64,
    Float32,
    Float64,
    /// Decimal numbers; those of a column without a fixed scale may have any.
    Numeric {
        precision: i32,
        scale: Option<i32>,
    },
    /// Decimal numbers that `numeric.mapping` leaves as they are.
    Decimal {
        precision: i32,
        scale: i32,
    },
    Text,
    Bytes,
    Date,
    Time,
    Timestamp,
    /// A type without an equivalent in Connect, by its name. Its values are text.
    Other(String),
}

/// A column of a result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) kind: Kind,
    /// Whether it may be null.
    pub(super) is_optional: bool,
    /// Whether the database numbers its rows.
    pub(super) is_numbered: bool,
    /// MySQL only: whether it is part of a primary key.
    pub(super) is_key: bool,
    /// Whether it has the time of the server's clock, in the time zone of the server.
    pub(super) is_local: bool,
}

/// The rows of a query, as they arrive.
pub(super) struct Selected {
    pub(super) columns: Vec<Column>,
    pub(super) rows: Pin<Box<dyn Stream<Item = Result<Vec<Cell>, DataError>> + Send>>,
}

impl std::fmt::Debug for Selected {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Selected").field("columns", &self.columns).finish_non_exhaustive()
    }
}

/// What a connection needs beside its URL.
#[derive(Clone, Default)]
pub(super) struct Credentials {
    pub(super) user: Option<String>,
    pub(super) password: Option<String>,
    /// The time zone of columns.
    pub(super) clock: Clock,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credentials").field("user", &self.user).finish_non_exhaustive()
    }
}

/// A connection to one of the databases. Dropping it closes the connection.
#[derive(Debug)]
pub(super) enum Database {
    Postgres(Postgres),
    Mysql(Mysql),
    Sqlite(Sqlite),
}

impl Database {
    /// Connects.
    pub(super) async fn connect(url: &DatabaseUrl, credentials: &Credentials) -> Result<Self, DataError> {
        match url {
            DatabaseUrl::Postgres(url) => Postgres::connect(url, credentials).await.map(Self::Postgres),
            DatabaseUrl::Mysql(url) => Mysql::connect(url, credentials, false).await.map(Self::Mysql),
            DatabaseUrl::MariaDb(url) => Mysql::connect(url, credentials, true).await.map(Self::Mysql),
            DatabaseUrl::Sqlite(path) => Sqlite::open(path).await.map(Self::Sqlite),
        }
    }

    /// Whether the driver serves a parameter of a connection.
    pub(super) fn takes(url: &DatabaseUrl, name: &str, value: &str) -> bool {
        match url {
            DatabaseUrl::Postgres(_) => postgres::takes(name),
            DatabaseUrl::Mysql(_) | DatabaseUrl::MariaDb(_) => mysql::takes(name, value),
            DatabaseUrl::Sqlite(_) => false,
        }
    }

    pub(super) fn dialect(&self) -> Dialect {
        match self {
            Self::Postgres(_) => Dialect::Postgres,
            Self::Mysql(_) => Dialect::Mysql,
            Self::Sqlite(_) => Dialect::Sqlite,
        }
    }

    /// Runs some of the statements in a new transaction. If one fails, it is rolled back; otherwise the caller must
    /// [`Self::end`] it.
    pub(super) async fn write(
        &mut self,
        writes: &Arc<[Write]>,
        range: Range<usize>,
        probes: Probes,
    ) -> Result<Vec<Effect>, WriteError> {
        match self {
            Self::Postgres(database) => {
                database.write(writes.get(range.clone()).unwrap_or_default(), range.start, &probes).await
            }
            Self::Mysql(database) => {
                database.write(writes.get(range.clone()).unwrap_or_default(), range.start, &probes).await
            }
            Self::Sqlite(database) => database.write(Arc::clone(writes), range, probes).await,
        }
    }

    /// Commits or rolls back the transaction of [`Self::write`]. It also ends if the commit fails.
    pub(super) async fn end(&mut self, commits: bool) -> Result<(), WriteError> {
        let sql = if commits { "COMMIT" } else { "ROLLBACK" };
        match self {
            Self::Sqlite(database) => database.end(sql).await,
            Self::Postgres(database) => database.end(sql).await,
            // MySQL has no deferred constraints.
            Self::Mysql(database) => Ok(database.execute(sql).await?),
        }
    }

    /// Whether the server answers on this connection. A file always does.
    pub(super) async fn answers(&mut self) -> bool {
        if self.dialect() == Dialect::Sqlite {
            return true;
        }
        let answers = matches!(time::timeout(TEST_TIMEOUT, self.execute("SELECT 1")).await, Ok(Ok(())));
        if !answers {
            tracing::info!("idle database connection is unresponsive; reconnecting");
        }
        answers
    }

    /// Runs a statement without a result, such as CREATE TABLE.
    pub(super) async fn execute(&mut self, sql: &str) -> Result<(), DataError> {
        match self {
            Self::Postgres(database) => database.execute(sql).await,
            Self::Mysql(database) => database.execute(sql).await,
            Self::Sqlite(database) => {
                let write = Arc::new([Write::new(sql, Vec::new())]);
                database.write(write, 0..1, Probes::new()).await.map_err(|error| error.cause)?;
                self.end(true).await.map_err(|error| error.cause)
            }
        }
    }

    /// Like [`Self::execute`], for a statement that is made for a record, which can therefore be at fault.
    pub(super) async fn execute_for_record(&mut self, sql: &str) -> Result<(), WriteError> {
        match self {
            Self::Postgres(database) => database.execute_for_record(sql).await,
            Self::Mysql(database) => database.execute_for_record(sql).await,
            Self::Sqlite(_) => Ok(self.execute(sql).await?),
        }
    }

    /// Runs a query.
    pub(super) async fn select(&mut self, sql: &str, parameters: Vec<Cell>) -> Result<Selected, DataError> {
        match self {
            Self::Postgres(database) => database.select(sql, &parameters).await,
            Self::Mysql(database) => database.select(sql, &parameters).await,
            Self::Sqlite(database) => database.select(sql, parameters).await,
        }
    }

    /// Discards the prepared statements for a table. Servers convert parameters to the types that they inferred
    /// earlier.
    pub(super) fn invalidate(&mut self, quoted_table: &str) {
        match self {
            Self::Postgres(database) => database.invalidate(quoted_table),
            Self::Mysql(database) => database.invalidate(),
            Self::Sqlite(_) => {}
        }
    }

    /// Like [`Self::texts`], but cheaper for a repeated query. In PostgreSQL and SQLite, all columns must be strings.
    pub(super) async fn catalog(&mut self, sql: &str, parameters: Vec<Cell>) -> Result<Vec<Vec<String>>, DataError> {
        match self {
            Self::Postgres(database) => {
                database.catalog(sql, &parameters).await.map_err(crate::database::postgres::classify)
            }
            Self::Sqlite(database) => database.catalog(sql, &parameters).await,
            Self::Mysql(_) => self.texts(sql, parameters).await,
        }
    }

    /// Like [`Self::catalog`], but returns `None` after a permanent error, such as a missing privilege.
    pub(super) async fn optional_catalog(
        &mut self,
        sql: &str,
        parameters: Vec<Cell>,
    ) -> Result<Option<Vec<Vec<String>>>, DataError> {
        // In PostgreSQL, an error aborts the transaction, and COMMIT then rolls it back without an error.
        let needs_savepoint = matches!(self, Self::Postgres(database) if database.is_in_transaction());
        if needs_savepoint {
            self.execute("SAVEPOINT optional_catalog").await?;
        }
        match self.catalog(sql, parameters).await {
            Ok(rows) => Ok(Some(rows)),
            Err(error) if error.is_retriable() => Err(error),
            Err(_) if needs_savepoint => self.execute("ROLLBACK TO optional_catalog").await.map(|()| None),
            Err(_) => Ok(None),
        }
    }

    /// Runs a query with a small result, and returns the texts of its rows.
    pub(super) async fn texts(&mut self, sql: &str, parameters: Vec<Cell>) -> Result<Vec<Vec<String>>, DataError> {
        let mut rows = self.select(sql, parameters).await?.rows;
        let mut texts = Vec::new();
        while let Some(row) = rows.next().await {
            texts.push(row?.iter().map(Cell::text).collect());
        }
        Ok(texts)
    }
}
