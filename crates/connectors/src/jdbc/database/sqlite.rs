//! [`Sqlite`]: an SQLite file. Its library blocks, so it works on threads of its own.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::poll_fn;
use ottla_connect_api::DataError;
use ottla_connect_api::data::{DAY_MS, Decimal};
use ottla_env::task;
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, ErrorCode, Row, Statement, params_from_iter};
use tokio::sync::{mpsc, oneshot};

use super::super::value::{Cell, DAY_US, parse_time, parse_timestamp, timestamp_ms, timestamp_us};
use super::rejection::of_sqlite as write_error;
use super::{Column, Effect, Kind, Probes, Selected, Subject, Violation, Write, WriteError};
use crate::database::server_error;

/// How long a statement waits for the transaction of another process.
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);
/// Rows on their way from the thread of a query, and rows that it reads ahead to find the types of expressions.
const MAX_ROWS: usize = if cfg!(test) { 2 } else { 256 };

type Rows = mpsc::Sender<Result<Vec<Cell>, DataError>>;

/// An SQLite file.
#[derive(Debug)]
pub(crate) struct Sqlite {
    path: PathBuf,
    /// `None` while a thread has it.
    connection: Option<Connection>,
}

/// Classifies an error that is not about one record.
pub(super) fn classify(error: rusqlite::Error) -> DataError {
    let code = error.sqlite_error_code();
    let is_retriable = matches!(
        code,
        Some(
            ErrorCode::DatabaseBusy
                | ErrorCode::DatabaseLocked
                | ErrorCode::SystemIoFailure
                | ErrorCode::DiskFull
                | ErrorCode::CannotOpen
        )
    );
    server_error(is_retriable, error)
}

fn open(path: &Path) -> rusqlite::Result<Connection> {
    let connection = Connection::open(path)?;
    connection.busy_timeout(BUSY_TIMEOUT)?;
    // On macOS, fsync(2) does not flush the drive's cache, so a power failure could lose committed rows.
    #[cfg(target_os = "macos")]
    connection.pragma_update(None, "fullfsync", true)?;
    Ok(connection)
}

impl Sqlite {
    /// Opens the file, or creates it.
    pub(super) async fn open(path: &str) -> Result<Self, DataError> {
        let path = PathBuf::from(path);
        let file = path.clone();
        let connection = task::blocking("sqlite-open", move || open(&file)).await.map_err(classify)?;
        Ok(Self { path, connection: Some(connection) })
    }

    /// Runs some of the statements in one transaction.
    pub(super) async fn write(
        &mut self,
        writes: Arc<[Write]>,
        range: Range<usize>,
        probes: Probes,
    ) -> Result<Vec<Effect>, WriteError> {
        let (path, connection) = (self.path.clone(), self.connection.take());
        // Blocking work outlives a canceled future, and would keep the database locked until the end of the batch.
        let (caller, _waiting) = oneshot::channel::<()>();
        let writing = task::blocking("sqlite-write", move || {
            let mut connection = connection.map_or_else(|| open(&path), Ok).map_err(write_error)?;
            let outcome = write(&mut connection, &writes, range, &probes, || caller.is_closed());
            Ok::<_, WriteError>((connection, outcome))
        });
        let (connection, outcome) = writing.await?;
        self.connection = Some(connection);
        outcome
    }

    /// Runs COMMIT or ROLLBACK. An error closes the connection, which rolls back.
    pub(super) async fn end(&mut self, sql: &'static str) -> Result<(), WriteError> {
        let connection = self.connection.take().ok_or_else(|| DataError::retriable("the connection is closed"))?;
        let ending = task::blocking("sqlite-end", move || connection.execute_batch(sql).map(|()| connection));
        self.connection = Some(ending.await.map_err(write_error)?);
        Ok(())
    }

    /// Runs a query for strings on the open connection. A new connection would parse the schema of every table.
    pub(super) async fn catalog(&mut self, sql: &str, parameters: &[Cell]) -> Result<Vec<Vec<String>>, DataError> {
        let values = parameters.iter().map(stored).collect::<Result<Vec<Value>, _>>()?;
        let (path, sql, connection) = (self.path.clone(), sql.to_owned(), self.connection.take());
        let reading = task::blocking("sqlite-catalog", move || {
            let connection = connection.map_or_else(|| open(&path), Ok)?;
            let texts =
                |row: &Row<'_>| (0..row.as_ref().column_count()).map(|index| row.get::<_, String>(index)).collect();
            let rows: rusqlite::Result<Vec<Vec<String>>> =
                connection.prepare(&sql)?.query_map(params_from_iter(values), texts)?.collect();
            rows.map(|rows| (connection, rows))
        });
        let (connection, rows) = reading.await.map_err(classify)?;
        self.connection = Some(connection);
        Ok(rows)
    }

    /// Runs a query on a thread and a connection of its own. The thread ends with the rows.
    pub(super) async fn select(&mut self, sql: &str, parameters: Vec<Cell>) -> Result<Selected, DataError> {
        let (described, columns) = oneshot::channel();
        let (sender, mut receiver) = mpsc::channel(MAX_ROWS);
        let (path, sql) = (self.path.clone(), sql.to_owned());
        let body = move || {
            let failed = sender.clone();
            if let Err(error) = select(&path, &sql, &parameters, described, &sender) {
                // A task that has gone needs no error.
                let _ = failed.blocking_send(Err(error));
            }
        };
        task::thread("sqlite-select", body).map_err(DataError::retriable)?;
        match columns.await {
            Ok(columns) => {
                Ok(Selected { columns, rows: Box::pin(poll_fn(move |context| receiver.poll_recv(context))) })
            }
            Err(_) => Err(match receiver.recv().await {
                Some(Err(error)) => error,
                _ => DataError::needs_operator("the query ended without a result"),
            }),
        }
    }
}

fn write(
    connection: &mut Connection,
    writes: &[Write],
    range: Range<usize>,
    probes: &Probes,
    is_canceled: impl Fn() -> bool,
) -> Result<Vec<Effect>, WriteError> {
    let mut effects = Vec::new();
    // A later lock could fail while another process waits for ours.
    let mut transaction =
        connection.transaction_with_behavior(rusqlite::TransactionBehavior::Immediate).map_err(write_error)?;
    let mut last: Option<(&Arc<str>, Statement<'_>)> = None;
    let mut last_probe: Option<(&Arc<str>, Statement<'_>)> = None;
    for (place, write) in writes.iter().enumerate().take(range.end).skip(range.start) {
        if is_canceled() {
            return Err(DataError::retriable("the write was canceled").into());
        }
        let failed = |error: WriteError| WriteError { place: Some(place), ..error };
        let mut statement = match last.take() {
            Some((sql, statement)) if *sql == write.sql => statement,
            _ => transaction.prepare(&aborting(&write.sql)).map_err(|error| failed(write_error(error)))?,
        };
        let values = write.cells.iter().enumerate().map(|(index, cell)| {
            stored(cell).map_err(|cause| WriteError {
                parameter: Some(index),
                ..failed(DataError::invalid_record(cause).into())
            })
        });
        let values = values.collect::<Result<Vec<Value>, _>>()?;
        // The total includes the changes by the trigger of a view.
        let changes = transaction.total_changes();
        match statement.execute(params_from_iter(&values)) {
            Ok(_) if transaction.total_changes() == changes => effects.push(Effect::NoRow(place)),
            Ok(_) => {}
            Err(conflict) if is_conflict(&conflict) && !transaction.is_autocommit() => {
                transaction
                    .execute(&write.sql, params_from_iter(&values))
                    .map_err(|error| failed(write_error(error)))?;
                if is_in_target(&conflict, &write.sql) {
                    effects.push(Effect::Conflict(
                        place,
                        Violation::of_sqlite(&conflict),
                        Subject::of_sqlite(&conflict),
                    ));
                } else if transaction.total_changes() == changes {
                    effects.push(Effect::NoRow(place));
                }
            }
            Err(error) => return Err(failed(write_error(error))),
        }
        if let Some(probe) = probes.get(&place) {
            let mut query = match last_probe.take() {
                Some((sql, query)) if *sql == probe.sql => query,
                _ => transaction.prepare(&probe.sql).map_err(|error| failed(write_error(error)))?,
            };
            let key = params_from_iter(values.iter().take(probe.parameters));
            if query.exists(key).map_err(|error| failed(write_error(error)))? {
                return Err(probe.error(place));
            }
            last_probe = Some((&probe.sql, query));
        }
        last = Some((&write.sql, statement));
    }
    drop((last, last_probe));
    transaction.set_drop_behavior(rusqlite::DropBehavior::Ignore);
    Ok(effects)
}

/// The statement with OR ABORT, which overrides the ON CONFLICT clauses of a table. SQLite does not report that they
/// have deleted or discarded a row, so a write runs in this form first, and unchanged after a conflict.
fn aborting(sql: &str) -> String {
    match sql.split_once(' ') {
        Some((verb @ ("INSERT" | "UPDATE"), rest)) if !rest.starts_with("OR ") => format!("{verb} OR ABORT {rest}"),
        _ => sql.to_owned(),
    }
}

/// Whether an ON CONFLICT clause could have prevented an error.
fn is_conflict(error: &rusqlite::Error) -> bool {
    error.sqlite_error().is_some_and(|error| {
        error.code == ErrorCode::ConstraintViolation
            && error.extended_code.get() != rusqlite::ffi::SQLITE_CONSTRAINT_TRIGGER
    })
}

/// Whether a message such as `UNIQUE constraint failed: t.v` names the statement's table, and not a trigger's.
fn is_in_target(conflict: &rusqlite::Error, sql: &str) -> bool {
    let (message, sql) = (conflict.to_string().to_ascii_lowercase(), sql.to_ascii_lowercase());
    let Some((table, _)) = message.split_once(": ").and_then(|(_, columns)| columns.split_once('.')) else {
        return false;
    };
    let head = if sql.starts_with("update") { sql.split(" set ").next() } else { sql.split('(').next() };
    let before = head.and_then(|head| head.trim_end_matches([' ', '"', '`']).strip_suffix(table));
    before.is_some_and(|before| before.ends_with([' ', '.', '"', '`']))
}

/// A value as SQLite stores it: moments are milliseconds, as in Java's driver.
fn stored(cell: &Cell) -> Result<Value, DataError> {
    Ok(match cell {
        Cell::Null => Value::Null,
        Cell::Boolean(value) => Value::Integer(i64::from(*value)),
        Cell::Whole(value) => Value::Integer(*value),
        Cell::Single(value) => Value::Real(f64::from(*value)),
        Cell::Double(value) => Value::Real(*value),
        Cell::Decimal(value) => Value::Text(value.to_string()),
        Cell::Text(value) => Value::Text(value.clone()),
        Cell::Bytes(value) => Value::Blob(value.to_vec()),
        Cell::Date(days) => Value::Integer(i64::from(*days) * DAY_MS),
        Cell::Time(us) | Cell::Timestamp(us) => Value::Integer(timestamp_ms(*us)),
        Cell::Array(_) => return Err(DataError::needs_operator("SQLite does not support arrays")),
    })
}

fn select(
    path: &Path,
    sql: &str,
    parameters: &[Cell],
    described: oneshot::Sender<Vec<Column>>,
    sender: &Rows,
) -> Result<(), DataError> {
    let connection = open(path).map_err(classify)?;
    let mut statement = connection.prepare(sql).map_err(classify)?;
    // ATTACH and VACUUM INTO would open files outside `connector.allowed.paths`.
    if statement.column_count() == 0 {
        return Err(DataError::needs_operator("the query does not return any columns"));
    }
    let mut columns = (0..statement.column_count())
        .map(|place| column(&statement, place))
        .collect::<Result<Vec<_>, _>>()
        .map_err(classify)?;
    let values = parameters.iter().map(stored).collect::<Result<Vec<Value>, _>>()?;
    let mut rows = statement.query(params_from_iter(values)).map_err(classify)?;
    let mut row = rows.next().map_err(classify)?;
    // An expression has no declared type, so it gets that of its first value other than null, or else text.
    let is_untyped = |column: &Column| matches!(column.kind, Kind::Other(_));
    let mut held: Vec<Vec<Value>> = Vec::new();
    while let Some(found) = row {
        for (place, column) in columns.iter_mut().enumerate().filter(|(_, column)| is_untyped(column)) {
            match found.get_ref(place).map_err(classify)? {
                ValueRef::Null => {}
                value => column.kind = kind_of(value),
            }
        }
        if held.len() == MAX_ROWS || !columns.iter().any(is_untyped) {
            break;
        }
        // Text that is not UTF-8 cannot be held.
        let Ok(values) = (0..columns.len()).map(|place| found.get(place)).collect() else { break };
        held.push(values);
        row = rows.next().map_err(classify)?;
    }
    columns.iter_mut().filter(|column| is_untyped(column)).for_each(|column| column.kind = Kind::Text);
    let names: Vec<(String, Kind)> = columns.iter().map(|c| (c.name.clone(), c.kind.clone())).collect();
    if described.send(columns).is_err() {
        return Ok(());
    }
    for values in held {
        if sender.blocking_send(cells(values.iter().map(|value| Ok(value.into())), &names)).is_err() {
            return Ok(());
        }
    }
    while let Some(found) = row {
        if sender.blocking_send(cells((0..names.len()).map(|place| found.get_ref(place)), &names)).is_err() {
            return Ok(());
        }
        row = rows.next().map_err(classify)?;
    }
    Ok(())
}

/// A column of a result. That of an expression has no declared type, nor has that of a pragma.
fn column(statement: &Statement<'_>, place: usize) -> rusqlite::Result<Column> {
    let name = statement.column_name(place)?.to_owned();
    let Some((_, _, _, declared, _, is_required, is_key, _)) = statement.column_metadata(place).ok().flatten() else {
        return Ok(Column {
            name,
            kind: Kind::Other(String::new()),
            is_optional: true,
            is_numbered: false,
            is_key: false,
            is_local: false,
        });
    };
    let declared = declared.map(|declared| declared.to_string_lossy().into_owned()).unwrap_or_default();
    let is_numbered = is_key && declared.eq_ignore_ascii_case("INTEGER");
    Ok(Column {
        name,
        kind: kind(&declared),
        is_optional: !is_required && !is_numbered,
        is_numbered,
        is_key: false,
        is_local: false,
    })
}

/// The type of a declared one, by SQLite's rules and the names that other databases have.
fn kind(declared: &str) -> Kind {
    let name = declared.to_ascii_uppercase();
    let has = |parts: &[&str]| parts.iter().any(|part| name.contains(part));
    match name.split('(').next().unwrap_or_default().trim() {
        "" => Kind::Other(String::new()),
        "DATE" => Kind::Date,
        "TIME" => Kind::Time,
        "DATETIME" | "TIMESTAMP" => Kind::Timestamp,
        _ if has(&["BOOL"]) => Kind::Boolean,
        _ if has(&["INT"]) => Kind::Int64,
        _ if has(&["CHAR", "CLOB", "TEXT"]) => Kind::Text,
        _ if has(&["BLOB"]) => Kind::Bytes,
        _ if has(&["REAL", "FLOA", "DOUB"]) => Kind::Float64,
        _ => numeric(&name),
    }
}

/// `NUMERIC(10, 2)`, or without the numbers.
fn numeric(name: &str) -> Kind {
    let numbers = name.split_once('(').map_or("", |(_, rest)| rest.trim_end_matches(')'));
    let mut numbers = numbers.split(',').map(|number| number.trim().parse::<i32>().ok());
    match (numbers.next().flatten(), numbers.next().flatten()) {
        (Some(precision), scale) => Kind::Numeric { precision, scale: Some(scale.unwrap_or(0)) },
        (None, _) => Kind::Numeric { precision: 0, scale: None },
    }
}

fn kind_of(value: ValueRef<'_>) -> Kind {
    match value {
        ValueRef::Integer(_) => Kind::Int64,
        ValueRef::Real(_) => Kind::Float64,
        ValueRef::Blob(_) => Kind::Bytes,
        ValueRef::Text(_) | ValueRef::Null => Kind::Text,
    }
}

fn cells<'v>(
    values: impl Iterator<Item = rusqlite::Result<ValueRef<'v>>>,
    columns: &[(String, Kind)],
) -> Result<Vec<Cell>, DataError> {
    let cell = |(value, (name, kind)): (rusqlite::Result<ValueRef<'v>>, &(String, Kind))| {
        let value = value.map_err(classify)?;
        cell(kind, value).ok_or_else(|| {
            let stored = value.data_type();
            DataError::needs_operator(format!(
                "column {name} has a value of type {stored} that cannot be converted exactly to {kind:?}; \
                 cast the column to text in query"
            ))
        })
    };
    values.zip(columns).map(cell).collect()
}

/// A stored value as the column's type. SQLite stores any value in any column.
fn cell(kind: &Kind, value: ValueRef<'_>) -> Option<Cell> {
    let text = || value.as_str().ok();
    let whole = || value.as_i64().ok();
    let printed = || match value {
        ValueRef::Integer(value) => Some(value.to_string()),
        ValueRef::Real(value) => Some(value.to_string()),
        _ => text().map(str::to_owned),
    };
    // Digits beyond microseconds would be dropped.
    let is_exact =
        |text: &&str| text.split_once('.').is_none_or(|(_, end)| end.trim_end_matches(['Z', ' ', '0']).len() <= 6);
    let time = || text().filter(is_exact);
    if value == ValueRef::Null {
        return Some(Cell::Null);
    }
    Some(match kind {
        Kind::Boolean => Cell::Boolean(whole().filter(|number| matches!(number, 0 | 1))? == 1),
        Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64 => Cell::Whole(whole().or_else(|| text()?.parse().ok())?),
        Kind::Float32 | Kind::Float64 => Cell::Double(printed()?.parse().ok()?),
        Kind::Numeric { .. } | Kind::Decimal { .. } => Cell::Decimal(Decimal::parse(&printed()?)?),
        Kind::Text | Kind::Other(_) => Cell::Text(printed()?),
        Kind::Bytes => Cell::Bytes(value.as_bytes().ok()?.to_vec().into()),
        Kind::Date => {
            let us = whole().map_or_else(|| parse_timestamp(time()?), |ms| ms.checked_mul(1_000))?;
            Cell::Date(i32::try_from(us / DAY_US).ok().filter(|_| us % DAY_US == 0)?)
        }
        Kind::Time => Cell::Time(match whole() {
            Some(ms) => (0..=DAY_MS).contains(&ms).then(|| ms * 1_000)?,
            None => parse_time(time()?)?,
        }),
        Kind::Timestamp => Cell::Timestamp(match whole() {
            Some(ms) => timestamp_us(ms)?,
            None => parse_timestamp(time()?)?,
        }),
    })
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use ottla_env::polling::eventually;

    use super::*;

    #[test]
    fn a_canceled_write_runs_no_further_statement_and_releases_its_lock() {
        task::Runtime::new(1).unwrap().block_on(async {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("a.db");
            let (mut database, other) = (Sqlite::open(path.to_str().unwrap()).await.unwrap(), open(&path).unwrap());
            let rows = || other.query_row("SELECT COUNT(*) FROM t", [], |row| row.get::<_, i64>(0)).unwrap();
            // COMMIT reveals statements that a rollback would hide.
            let writes = ["INSERT INTO t VALUES (1)", "COMMIT"].map(|sql| Write::new(sql, Vec::new()));
            let writes: Arc<[Write]> = writes.into();
            // The lock delays the write until it has been canceled.
            other.execute_batch("CREATE TABLE t (n); BEGIN IMMEDIATE").unwrap();
            drop(database.write(Arc::clone(&writes), 0..2, Probes::new()).now_or_never());
            other.execute_batch("ROLLBACK").unwrap();
            eventually("the write has ended", async || Arc::strong_count(&writes) == 1).await;
            assert_eq!(rows(), 0);
            database.write(writes, 0..2, Probes::new()).await.unwrap();
            assert_eq!(rows(), 1);
        });
    }

    #[test]
    fn declared_types_have_the_meaning_of_other_databases() {
        let cases = [
            ("INTEGER", Kind::Int64),
            ("varchar(20)", Kind::Text),
            ("DOUBLE PRECISION", Kind::Float64),
            ("DECIMAL(10, 2)", Kind::Numeric { precision: 10, scale: Some(2) }),
            ("NUMERIC", Kind::Numeric { precision: 0, scale: None }),
            ("datetime", Kind::Timestamp),
            ("boolean", Kind::Boolean),
        ];
        for (declared, expected) in cases {
            assert_eq!(kind(declared), expected, "{declared}");
        }
    }

    #[test]
    fn an_expression_has_the_type_of_its_first_value_within_the_rows_read_ahead() {
        let directory = tempfile::tempdir().unwrap();
        for (nulls, last) in [(MAX_ROWS, Cell::Whole(7)), (MAX_ROWS + 1, Cell::Text("7".to_owned()))] {
            let sql = format!("VALUES {}(3 + 4)", "(NULL), ".repeat(nulls));
            let ((described, _columns), (sender, mut receiver)) = (oneshot::channel(), mpsc::channel(nulls + 1));
            select(&directory.path().join("a.db"), &sql, &[], described, &sender).unwrap();
            let found: Vec<Cell> = std::iter::from_fn(|| receiver.try_recv().ok()).flat_map(Result::unwrap).collect();
            assert_eq!(found, [vec![Cell::Null; nulls], vec![last]].concat());
        }
    }

    #[test]
    fn a_query_cannot_create_another_file() {
        let directory = tempfile::tempdir().unwrap();
        let (database, other) = (directory.path().join("a.db"), directory.path().join("b.db"));
        for sql in [format!("VACUUM INTO '{}'", other.display()), format!("ATTACH '{}' AS b", other.display())] {
            assert!(select(&database, &sql, &[], oneshot::channel().0, &mpsc::channel(1).0).is_err(), "{sql}");
            assert!(!ottla_env::fs::exists(&other), "{sql}");
        }
    }

    #[test]
    fn a_value_of_another_type_is_converted_or_refused() {
        let day = Some(Cell::Date(1));
        assert_eq!(cell(&Kind::Date, ValueRef::Text(b"1970-01-02")), day);
        assert_eq!(cell(&Kind::Date, ValueRef::Integer(DAY_MS)), day);
        assert_eq!(cell(&Kind::Date, ValueRef::Integer(DAY_MS + 5)), None);
        assert_eq!(cell(&Kind::Int64, ValueRef::Text(b"7")), Some(Cell::Whole(7)));
        assert_eq!(cell(&Kind::Int64, ValueRef::Text(b"seven")), None);
        assert_eq!(cell(&Kind::Text, ValueRef::Real(0.5)), Some(Cell::Text("0.5".to_owned())));
    }
}
