//! [`Mysql`]: a connection to MySQL or MariaDB.

mod login;
mod places;
mod values;

use futures_util::StreamExt as _;
use futures_util::stream::poll_fn;
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Params, Row};
use ottla_connect_api::DataError;
use ottla_env::task::{self, AbortOnDrop};
use tokio::sync::{mpsc, oneshot};

pub(super) use self::login::takes;
use self::places::{positional, repeated};
use self::values::{Reading, column, stored};
use super::super::clock::Clock;
use super::super::url::ServerUrl;
use super::super::value::Cell;
use super::{Column, Credentials, Effect, Probes, Selected, Write, WriteError, rejection};
use crate::database::mysql::{self, InUse, classify};
use crate::database::server_error;

/// Rows on their way from a query.
const MAX_ROWS: usize = 256;
/// Values of one statement. The server takes 65,535.
const MAX_VALUES: usize = 60_000;
/// Rows of one INSERT.
const MAX_INSERTED: usize = 512;
/// Bytes of one INSERT, unless a single row has more. The server's `max_allowed_packet` is at least 16 times as large.
const MAX_INSERTED_BYTES: usize = 1 << 20;

/// A connection to MySQL or MariaDB.
#[derive(Debug)]
pub(crate) struct Mysql {
    /// `None` while a query has it, and after one whose rows were not all taken.
    connection: Option<Conn>,
    /// The query that has the connection.
    query: Option<AbortOnDrop<Option<Conn>>>,
    reading: Reading,
    /// A comment at the end of each write. The driver caches prepared statements by their text.
    generation: u64,
    /// The server's `max_allowed_packet`. It closes the connection after a larger value.
    max_value_bytes: usize,
}

impl Mysql {
    /// Connects to the first host that answers.
    pub(super) async fn connect(
        url: &ServerUrl,
        credentials: &Credentials,
        is_mariadb: bool,
    ) -> Result<Self, DataError> {
        let (login, reading) = login::read(url, credentials, is_mariadb)?;
        let mut causes = Vec::new();
        let mut is_retriable = true;
        for (host, port) in &url.hosts {
            match login.connect(host, *port).await {
                Ok(mut connection) => {
                    if !reading.clock.is_utc() {
                        // That of the server, as with the drivers of Java.
                        connection.query_drop("SET time_zone = DEFAULT").await.map_err(classify)?;
                    }
                    let limit: Option<Row> =
                        connection.query_first("SELECT @@max_allowed_packet").await.map_err(classify)?;
                    let max_value_bytes = limit.and_then(|row| row.get_opt(0)?.ok()).unwrap_or(usize::MAX);
                    return Ok(Self {
                        connection: Some(connection),
                        query: None,
                        reading,
                        generation: 0,
                        max_value_bytes,
                    });
                }
                Err(error) => {
                    is_retriable &= mysql::is_retriable(&error);
                    causes.push(format!("{host}:{port}: {}", mysql::cause(&error)));
                }
            }
        }
        Err(server_error(is_retriable, format!("cannot connect to MySQL at {}", causes.join("; "))))
    }

    /// The connection, once the last query has returned it.
    async fn connection(&mut self) -> Result<&mut Conn, DataError> {
        if let Some(query) = self.query.take() {
            self.connection = query.await.ok().flatten();
        }
        self.connection.as_mut().ok_or_else(|| DataError::retriable("the connection is closed"))
    }

    /// Makes the next writes prepare their statements again.
    pub(super) fn invalidate(&mut self) {
        self.generation += 1;
    }

    /// Runs a statement without values.
    pub(super) async fn execute(&mut self, sql: &str) -> Result<(), DataError> {
        self.connection().await?.query_drop(sql).await.map_err(classify)
    }

    pub(super) async fn execute_for_record(&mut self, sql: &str) -> Result<(), WriteError> {
        self.connection().await?.query_drop(sql).await.map_err(rejection::of_mysql)
    }

    /// Runs statements in one transaction. `first` is the place of the first one.
    pub(super) async fn write(
        &mut self,
        writes: &[Write],
        first: usize,
        probes: &Probes,
    ) -> Result<Vec<Effect>, WriteError> {
        let limit = self.max_value_bytes;
        for (write, place) in writes.iter().zip(first..) {
            if let Some(index) = write.cells.iter().position(|cell| cell.size() > limit) {
                return Err(invalid_value(
                    place,
                    index,
                    format!("the value exceeds max_allowed_packet ({limit} bytes)"),
                ));
            }
        }
        self.execute("START TRANSACTION").await?;
        let (clock, generation) = (self.reading.clock.clone(), self.generation);
        let connection = self.connection().await?;
        let outcome = write_all(connection, &clock, generation, writes, first, probes).await;
        if outcome.is_err() {
            // The error of the write is the cause.
            let _ = self.execute("ROLLBACK").await;
        }
        outcome
    }

    /// The result of SHOW CREATE TABLE for each of the quoted names, in one round trip.
    pub(crate) async fn show_create(&mut self, tables: &[String]) -> Result<Vec<String>, DataError> {
        let sql = tables.iter().map(|table| format!("SHOW CREATE TABLE {table}")).collect::<Vec<_>>().join(";");
        let mut results = self.connection().await?.query_iter(sql).await.map_err(classify)?;
        let mut statements = Vec::with_capacity(tables.len());
        for _ in tables {
            let rows: Vec<Row> = results.collect().await.map_err(classify)?;
            statements.push(match rows.first().and_then(|row| row.as_ref(1)) {
                Some(mysql_async::Value::Bytes(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
                _ => String::new(),
            });
        }
        results.drop_result().await.map_err(classify)?;
        Ok(statements)
    }

    /// Runs a query. Its rows arrive as they are taken.
    pub(super) async fn select(&mut self, sql: &str, parameters: &[Cell]) -> Result<Selected, DataError> {
        let (sql, places) = positional(sql);
        let parameters = self.reading.clock.write(parameters, false);
        let values = places.iter().map(|place| match parameters.get(place.wrapping_sub(1)) {
            Some(cell) => stored(cell),
            None => Err(DataError::needs_operator("the query has a ? without a value")),
        });
        let values = params(values.collect::<Result<_, _>>()?);
        self.connection().await?;
        let connection = InUse(self.connection.take());
        let (described, columns) = oneshot::channel();
        let (sender, mut receiver) = mpsc::channel(MAX_ROWS);
        let reading = self.reading.clone();
        let query = async move {
            let sending = Sending { described, sender };
            read(connection, &sql, values, reading, sending).await
        };
        self.query = Some(task::spawn("mysql-query", query).abort_on_drop());
        let columns = columns.await.unwrap_or_else(|_| Err(DataError::retriable("the connection is closed")))?;
        Ok(Selected { columns, rows: Box::pin(poll_fn(move |context| receiver.poll_recv(context))) })
    }
}

/// Where the result of a query goes.
struct Sending {
    described: oneshot::Sender<Result<Vec<Column>, DataError>>,
    sender: mpsc::Sender<Result<Vec<Cell>, DataError>>,
}

/// Sends the rows of a query, and returns the connection if it can be used again.
async fn read(mut connection: InUse, sql: &str, values: Params, reading: Reading, to: Sending) -> Option<Conn> {
    {
        let running = connection.0.as_mut()?;
        let mut result = match running.exec_iter(sql, values).await {
            Ok(result) => result,
            Err(error) => {
                let is_broken = error.is_fatal();
                // A task that has gone needs no error.
                let _ = to.described.send(Err(classify(error)));
                return if is_broken { None } else { connection.0.take() };
            }
        };
        let columns: Vec<Column> = result.columns_ref().iter().map(column).collect();
        let names: Vec<_> = columns.iter().map(|column| (column.name.clone(), column.kind.clone())).collect();
        to.described.send(Ok(columns)).ok()?;
        let rows = match result.stream::<Row>().await {
            Ok(rows) => rows,
            Err(error) => {
                let _ = to.sender.send(Err(classify(error))).await;
                return None;
            }
        };
        let mut rows = rows?;
        while let Some(row) = rows.next().await {
            let cells = row.map_err(classify).and_then(|row| reading.cells(row.unwrap(), &names));
            let has_failed = cells.is_err();
            if to.sender.send(cells).await.is_err() || has_failed {
                return None;
            }
        }
    }
    connection.0.take()
}

/// Runs statements in order. Rows for the same table go together.
async fn write_all(
    connection: &mut Conn,
    clock: &Clock,
    generation: u64,
    writes: &[Write],
    first: usize,
    probes: &Probes,
) -> Result<Vec<Effect>, WriteError> {
    let (mut place, mut effects) = (first, Vec::new());
    for same in writes.chunk_by(|one, next| one.sql == next.sql) {
        let Some(sql) = same.first().map(|write| &write.sql) else { continue };
        let (sql, places) = positional(&format!("{sql} /* {generation} */"));
        let mut rest = same;
        while !rest.is_empty() {
            let may_combine = rest.first().is_some_and(|write| write.multi_row_key.is_some());
            let size = if may_combine && repeated(&sql, places.len(), 2).is_some() { group(rest) } else { 1 };
            let (chunk, later) = rest.split_at(size);
            write_chunk(connection, clock, (&sql, &places), chunk, place).await?;
            if connection.affected_rows() == 0 {
                effects.push(Effect::NoRow(place));
            }
            if let (Some(probe), [write]) = (probes.get(&place), chunk) {
                let (query, places) = positional(&format!("{} /* {generation} */", probe.sql));
                let key = params(values(write, clock, &places, place)?);
                if connection.exec_first::<Row, _, _>(query, key).await.map_err(classify)?.is_some() {
                    return Err(probe.error(place));
                }
            }
            (rest, place) = (later, place + size);
        }
    }
    Ok(effects)
}

/// How many rows go into one INSERT: a power of two, so that few statements are prepared.
fn group(writes: &[Write]) -> usize {
    let mut bytes = 0;
    let most = MAX_VALUES / writes.first().map_or(1, |write| write.cells.len().max(1));
    let fitting = writes.iter().take(most.min(MAX_INSERTED)).take_while(|write| {
        bytes += write.cells.iter().map(Cell::size).sum::<usize>();
        bytes <= MAX_INSERTED_BYTES
    });
    1 << fitting.count().max(1).ilog2()
}

/// Runs the same statement with each row of values. If the server refuses them together, one after the other shows
/// which row it is.
async fn write_chunk(
    connection: &mut Conn,
    clock: &Clock,
    (sql, places): (&str, &[usize]),
    chunk: &[Write],
    first: usize,
) -> Result<(), WriteError> {
    let mut all = Vec::with_capacity(chunk.len());
    for (write, place) in chunk.iter().zip(first..) {
        all.push(values(write, clock, places, place)?);
    }
    if let Some(several) = repeated(sql, places.len(), chunk.len()).filter(|_| chunk.len() > 1) {
        let together = all.iter().flatten().cloned().collect();
        match connection.exec_drop(several, params(together)).await {
            Ok(()) => return Ok(()),
            Err(error) if mysql::is_retriable(&error) || error.is_fatal() => {
                return Err(classify(error).into());
            }
            Err(_) => {}
        }
    }
    for (values, place) in all.into_iter().zip(first..) {
        let written = connection.exec_drop(sql, params(values)).await;
        written.map_err(|error| WriteError { place: Some(place), ..rejection::of_mysql(error) })?;
    }
    Ok(())
}

/// The values of a write for the numbered places of a statement.
fn values(write: &Write, clock: &Clock, places: &[usize], place: usize) -> Result<Vec<mysql_async::Value>, WriteError> {
    let cells = clock.write(&write.cells, false);
    let values = places.iter().map(|number| {
        let index = number.wrapping_sub(1);
        let value =
            cells.get(index).ok_or_else(|| DataError::needs_operator("the statement has a ? without a value"))?;
        stored(value).map_err(|cause| invalid_value(place, index, cause))
    });
    values.collect()
}

fn invalid_value(place: usize, parameter: usize, cause: impl std::fmt::Display) -> WriteError {
    WriteError { place: Some(place), parameter: Some(parameter), ..DataError::invalid_record(cause).into() }
}

fn params(values: Vec<mysql_async::Value>) -> Params {
    if values.is_empty() { Params::Empty } else { Params::Positional(values) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_go_together_by_powers_of_two() {
        let writes = |count: usize, cell: Cell| vec![Write::new("", vec![cell]); count];
        assert_eq!(group(&writes(1_000, Cell::Null)), MAX_INSERTED);
        assert_eq!(group(&vec![Write::new("", vec![Cell::Null; 200]); 512]), 256);
        assert_eq!(group(&writes(7, Cell::Null)), 4);
        assert_eq!(group(&writes(9, Cell::Text("x".repeat(400_000)))), 2);
        assert_eq!(group(&writes(9, Cell::Text("x".repeat(4_000_000)))), 1);
    }
}
