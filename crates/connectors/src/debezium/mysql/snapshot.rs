//! The snapshot: all rows of the captured tables as they were at one position of the binary log.

use futures_util::StreamExt as _;
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Error, Row, Value as Raw};
use ottla_env::time;

use super::super::names::TableId;
use super::super::records::Records;
use super::super::settings::SnapshotMode;
use super::super::signals::Request;
use super::super::snapshot::{Marked, Rows, reads, select};
use super::catalog::{self, quoted, text};
use super::charset::Charsets;
use super::declaration::Declaration;
use super::error::CaptureError;
use super::known::Known;
use super::place::Place;
use super::position::Position;
use super::schema_topic::SchemaTopic;
use super::server::Server;
use super::settings::{Locking, Settings};
use super::table::Table;
use super::tables::Tables;
use crate::database::mysql::InUse;
use crate::selection::try_filter;

/// A statement is not known to the server.
const NOT_KNOWN: u16 = 1064;

/// The longest wait for a lock. Writers wait behind it.
const LOCK_SECONDS: u32 = 10;
/// How often a snapshot begins again because tables have changed meanwhile.
const MAX_BEGINNINGS: usize = 20;

/// The open transaction of a snapshot, with the table definitions at its position.
pub(super) struct Begun {
    owned: InUse,
    pub(super) position: Position,
    before: Tables,
}

pub(super) async fn start(server: &Server, settings: &Settings) -> Result<Begun, CaptureError> {
    time::sleep(settings.common.snapshot_delay).await;
    let mut owned = InUse(Some(server.connect().await?));
    let Some(connection) = &mut owned.0 else { return Err(CaptureError::Closed) };
    let (position, before) = begin_with_tables(connection, server, settings).await?;
    Ok(Begun { owned, position, before })
}

/// Reads the tables. Returns the position after them.
pub(super) async fn take(
    begun: Begun,
    server: &Server,
    records: &mut Records,
    known: &mut Known,
    settings: &Settings,
) -> Result<Position, CaptureError> {
    let Begun { mut owned, mut position, before } = begun;
    let Some(connection) = &mut owned.0 else { return Err(CaptureError::Closed) };
    if settings.has_schema_changes {
        let now = match settings.snapshot {
            SnapshotMode::InitialOnly => Some(catalog::read(connection, server.dialect).await?),
            _ => None,
        };
        let topic = SchemaTopic::new(settings, &records.source);
        topic.describe(connection, (settings, now.as_ref().unwrap_or(&before)), records, &position).await?;
    }
    let ids = captured(connection, settings).await?;
    let ids = try_filter(ids, |id| reads(&settings.common, id))?;
    let query = |id: &TableId, names: &[&str]| select(&settings.common, id, names, quoted);
    // The last record has the position from which changes are read, so the history has to have the tables before.
    known.learn(before, &position).await?;
    read(connection, (server, known.tables()), &ids, records, &mut position, settings, query).await?;
    connection.query_drop("COMMIT").await?;
    connection.query_drop("UNLOCK TABLES").await?;
    records.flush(&position).await?;
    records.output.request_commit().await?;
    Ok(position)
}

/// Reads tables while the stream waits, as a signal wants it. The position stays as it is.
pub(super) async fn read_alone(
    server: &Server,
    known: &Tables,
    ids: &[TableId],
    request: &Request,
    records: &mut Records,
    mut position: Position,
    settings: &Settings,
) -> Result<(), CaptureError> {
    let mut owned = InUse(Some(server.connect().await?));
    let Some(connection) = &mut owned.0 else { return Err(CaptureError::Closed) };
    connection.query_drop("START TRANSACTION WITH CONSISTENT SNAPSHOT").await?;
    let query =
        |id: &TableId, names: &[&str]| request.query(id).unwrap_or_else(|| select(&settings.common, id, names, quoted));
    read(connection, (server, known), ids, records, &mut position, settings, query).await?;
    Ok(connection.query_drop("COMMIT").await?)
}

/// Begins the transaction, with the tables as they are at its position.
async fn begin_with_tables(
    connection: &mut Conn,
    server: &Server,
    settings: &Settings,
) -> Result<(Position, Tables), CaptureError> {
    for _ in 0..MAX_BEGINNINGS {
        let mut position = begin(connection, server, settings).await?;
        if settings.snapshot == SnapshotMode::InitialOnly {
            return Ok((position, Tables::default()));
        }
        // The transaction keeps rows as they are, and not the columns.
        let mut tables = catalog::read(connection, server.dialect).await?;
        for (id, layout) in try_filter(tables.iter_mut(), |(id, _)| settings.captures(id))? {
            catalog::read_options(connection, id, layout).await?;
        }
        let start = Position { file: position.file.clone(), ..Position::default() };
        position.file_id = Some(server.first_file(&start).await?.into());
        let later = server.statements(&position).await?;
        let has_changed = |id: &TableId| later.iter().any(|ddl| ddl.touches(id));
        if try_filter(tables.iter().filter(|(id, _)| has_changed(id)), |(id, _)| settings.captures(id))?.is_empty() {
            tables.retain(|id| !has_changed(id));
            return Ok((position, tables));
        }
        connection.query_drop("ROLLBACK").await?;
        connection.query_drop("UNLOCK TABLES").await?;
    }
    let cause = "cannot start a snapshot because table definitions keep changing";
    Err(CaptureError::Server(std::io::Error::new(std::io::ErrorKind::ResourceBusy, cause).into()))
}

/// Reads tables, each with its query.
async fn read(
    connection: &mut Conn,
    (server, known): (&Server, &Tables),
    ids: &[TableId],
    records: &mut Records,
    position: &mut Position,
    settings: &Settings,
    query: impl Fn(&TableId, &[&str]) -> String,
) -> Result<(), CaptureError> {
    let (mut charsets, mut tables, mut read) = (Charsets::default(), Vec::new(), Rows::new());
    for id in ids {
        tracing::info!(table = %id, "taking a snapshot of a table");
        let declaration = Declaration::read(connection, id, known.get(id), &mut charsets, server).await?;
        let names: Vec<&str> = declaration.columns.iter().map(|column| column.name.as_str()).collect();
        let table = Table::new(id.clone(), &declaration, &records.source, settings)?;
        let used: Vec<&str> = names.iter().copied().filter(|name| table.shape.uses(name)).collect();
        tables.push(table);
        let mut result = connection.exec_iter(query(id, &used), ()).await?;
        if let Some(mut rows) = result.stream::<Row>().await? {
            while let Some(row) = rows.next().await {
                let before = read.push(tables.len() - 1, ordered(row?, &names));
                emit(before, &tables, position, records, settings).await?;
            }
        }
    }
    position.is_snapshot = false;
    emit(read.end(), &tables, position, records, settings).await
}

/// The position at which the log ends now.
pub(super) async fn end_of_log(server: &Server) -> Result<Position, CaptureError> {
    Ok(current(&mut server.connect().await?, server).await?)
}

/// Begins the transaction that sees all tables as they are at one position, and returns the position.
async fn begin(connection: &mut Conn, server: &Server, settings: &Settings) -> Result<Position, CaptureError> {
    let needs_lock = match settings.locking {
        Locking::None => false,
        // MariaDB tells the position of a transaction.
        Locking::Minimal => !server.is_mariadb,
        Locking::Extended => true,
    };
    connection.query_drop(format!("SET SESSION lock_wait_timeout = {LOCK_SECONDS}")).await?;
    let is_locked = needs_lock
        && match connection.query_drop("FLUSH TABLES WITH READ LOCK").await {
            Ok(()) => true,
            Err(Error::Server(error)) if settings.locking != Locking::Extended => {
                tracing::warn!(
                    cause = error.message,
                    "taking a snapshot without a lock; changes made while it starts may be read twice"
                );
                false
            }
            Err(error) => return Err(error.into()),
        };
    // Without a lock, changes after this position are read again.
    let mut position = current(connection, server).await?;
    connection.query_drop("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ").await?;
    connection.query_drop("START TRANSACTION WITH CONSISTENT SNAPSHOT").await?;
    if server.is_mariadb
        && let Some(visible) = visible_in_mariadb(connection).await?
    {
        position = Position { gtids: gtids(connection, &visible).await?, ..visible };
    }
    if is_locked && settings.locking == Locking::Minimal {
        connection.query_drop("UNLOCK TABLES").await?;
    }
    let now: Option<i64> = connection.query_first("SELECT UNIX_TIMESTAMP()").await?;
    Ok(Position { time: now, is_snapshot: true, ..position })
}

/// The position up to which a connection to MariaDB sees transactions.
pub(super) async fn visible_in_mariadb(connection: &mut Conn) -> Result<Option<Position>, Error> {
    let rows: Vec<Row> = connection.query("SHOW STATUS LIKE 'binlog_snapshot_%'").await?;
    let of = |name: &str| {
        let row = rows.iter().find(|row| text(row, 0).is_some_and(|known| known.eq_ignore_ascii_case(name)));
        row.and_then(|row| text(row, 1)).filter(|value| !value.is_empty())
    };
    let at = of("binlog_snapshot_position").and_then(|at| at.parse().ok());
    Ok(of("binlog_snapshot_file").zip(at).map(|(file, at)| Position { file, at, ..Position::default() }))
}

/// The position at which the server writes.
async fn current(connection: &mut Conn, server: &Server) -> Result<Position, Error> {
    let mut position = log_status(connection, server).await?;
    if server.is_mariadb {
        position.gtids = gtids(connection, &position).await?;
    }
    Ok(position)
}

/// The end of the log, without the GTIDs of MariaDB, for which the server scans a file of the log.
pub(super) async fn log_status(connection: &mut Conn, server: &Server) -> Result<Position, Error> {
    let status = match connection.query_first::<Row, _>("SHOW MASTER STATUS").await {
        // MySQL 8.4 has another name for it.
        Err(Error::Server(error)) if error.code == NOT_KNOWN => {
            connection.query_first("SHOW BINARY LOG STATUS").await?
        }
        status => status?,
    };
    let field = |place| status.as_ref().and_then(|row| text(row, place)).filter(|text| !text.is_empty());
    Ok(Position {
        file: field(0).unwrap_or_default(),
        at: field(1).and_then(|at| at.parse().ok()).unwrap_or(4),
        // An empty set is known too.
        gtids: server.has_gtids.then(|| field(4).unwrap_or_default().replace(['\n', '\r'], "")),
        ..Position::default()
    })
}

/// The transactions before a position of MariaDB.
async fn gtids(connection: &mut Conn, position: &Position) -> Result<Option<String>, Error> {
    let gtids: Option<Option<String>> =
        connection.exec_first("SELECT BINLOG_GTID_POS(?, ?)", (&position.file, position.at)).await?;
    Ok(gtids.flatten())
}

/// The captured tables, in the order of a snapshot.
pub(super) async fn captured(connection: &mut Conn, settings: &Settings) -> Result<Vec<TableId>, CaptureError> {
    let sql = "SELECT table_schema, table_name FROM information_schema.tables \
               WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') ORDER BY 1, 2";
    let rows: Vec<Row> = connection.query(sql).await?;
    let ids = rows.iter().filter_map(|row| Some(TableId { schema: text(row, 0)?, table: text(row, 1)? }));
    let mut placed = Vec::new();
    for id in try_filter(ids, |id| settings.captures(id))? {
        placed.push((settings.place(&id)?, id));
    }
    // Servers put names in different orders.
    placed.sort();
    Ok(placed.into_iter().map(|(_, id)| id).collect())
}

/// The values of the columns with these names. The query of a configuration may have others.
fn ordered(row: Row, names: &[&str]) -> Vec<Raw> {
    let columns = row.columns();
    let mut values = row.unwrap();
    let value = |(place, name): (usize, &&str)| {
        let is_there = columns.get(place).is_some_and(|column| column.name_ref() == name.as_bytes());
        let place =
            if is_there { Some(place) } else { columns.iter().position(|column| column.name_ref() == name.as_bytes()) };
        place.and_then(|place| values.get_mut(place)).map_or(Raw::NULL, |value| std::mem::replace(value, Raw::NULL))
    };
    names.iter().enumerate().map(value).collect()
}

/// Passes on a row.
async fn emit(
    row: Option<Marked<Vec<Raw>>>,
    tables: &[Table],
    position: &Position,
    records: &mut Records,
    settings: &Settings,
) -> Result<(), CaptureError> {
    let Some((number, values, marker)) = row else { return Ok(()) };
    let Some(table) = tables.get(number) else { return Ok(()) };
    let place = Place {
        marker: Some(marker),
        at: position.at,
        time_us: position.time.unwrap_or_default() * 1_000_000,
        ..Place::default()
    };
    let bytes = values.iter().map(|value| if let Raw::Bytes(bytes) = value { bytes.len() } else { 8 }).sum();
    let row = table.row(values, false, settings)?;
    let source = place.source(settings, &table.id, position);
    Ok(records.read(&settings.common, &table.shape, row, source, position, bytes).await?)
}
