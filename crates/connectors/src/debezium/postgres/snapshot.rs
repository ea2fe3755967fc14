//! The snapshot: all rows of the captured tables as they were at one position of the log.

use ottla_connect_api::DataError;
use postgres_protocol::escape::{escape_identifier, escape_literal};

use super::super::names::TableId;
use super::super::records::Records;
use super::super::signals::Request;
use super::super::snapshot::{Marked, Rows, reads, select};
use super::altered::Catalog;
use super::decode::{Cell, RelationColumn, Tuple};
use super::error::CaptureError;
use super::inventory;
use super::lsn::Lsn;
use super::moment::moment;
use super::partitions::check_snapshot;
use super::place::Place;
use super::position::{LastCommit, Phase, Position};
use super::publication::{captured, quoted};
use super::restore;
use super::session::{Session, text};
use super::settings::Settings;
use super::slot::Exported;
use super::table::{Declaration, Table};
use super::types::Types;
use crate::selection::try_filter;

/// Reads the tables. Returns the position after them.
pub(super) async fn take(
    session: &mut Session,
    exported: Option<&Exported>,
    records: &mut Records,
    settings: &Settings,
) -> Result<Position, CaptureError> {
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ").await?;
    if let Some(exported) = exported {
        session.execute(&format!("SET TRANSACTION SNAPSHOT {}", escape_literal(&exported.snapshot))).await?;
    }
    let mut position = start(session, exported).await?;
    if let Some(exported) = exported {
        position.last_commit = Some(LastCommit { lsn: exported.start, ..restore::origin(session, settings).await? });
        let tables = inventory::update(session, settings, &mut position).await?;
        Catalog::read(session, settings, tables).await?.store(&mut position.definitions);
    }
    let ids = captured(session, settings).await?;
    let ids = try_filter(ids, |id| reads(&settings.common, id))?;
    if settings.locks_tables && !ids.is_empty() {
        let tables: Vec<String> = ids.iter().map(quoted).collect();
        session.execute(&format!("LOCK TABLE {} IN ACCESS SHARE MODE", tables.join(", "))).await?;
    }
    read(session, &ids, records, &mut position, settings, |id, names| {
        select(&settings.common, id, names, escape_identifier)
    })
    .await?;
    session.execute("COMMIT").await?;
    records.flush(&position).await?;
    records.output.request_commit().await?;
    Ok(position)
}

/// Reads tables while the stream waits, as a signal wants it. The position stays as it is.
pub(super) async fn read_alone(
    session: &mut Session,
    ids: &[TableId],
    request: &Request,
    records: &mut Records,
    position: &Position,
    settings: &Settings,
) -> Result<(), CaptureError> {
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ").await?;
    let mut position = position.clone();
    let query = |id: &TableId, names: &[&str]| {
        request.query(id).unwrap_or_else(|| select(&settings.common, id, names, escape_identifier))
    };
    read(session, ids, records, &mut position, settings, query).await?;
    Ok(session.execute("COMMIT").await?)
}

/// Reads tables, each with its query.
async fn read(
    session: &mut Session,
    ids: &[TableId],
    records: &mut Records,
    position: &mut Position,
    settings: &Settings,
    query: impl Fn(&TableId, &[&str]) -> String,
) -> Result<(), CaptureError> {
    let (mut types, mut tables, mut read) = (Types::default(), Vec::new(), Rows::new());
    for id in ids {
        check_snapshot(session, settings, id).await?;
    }
    for id in ids {
        tracing::info!(table = %id, "taking a snapshot of a table");
        let declaration = Declaration::read(session, id).await?;
        let columns: Vec<RelationColumn> = declaration.columns.iter().map(|declared| declared.column.clone()).collect();
        types.learn(session, &columns.iter().map(|column| column.type_id).collect::<Vec<_>>()).await?;
        let table = Table::new(id.clone(), &columns, &declaration, &types, &records.source, settings)?;
        let names: Vec<&str> = columns.iter().map(|column| column.name.as_str()).collect();
        let used: Vec<&str> = names.iter().copied().filter(|name| table.shape.uses(name)).collect();
        tables.push(table);
        let mut rows = session.stream(&query(id, &used)).await?;
        let mut places = None;
        while let Some(mut row) = rows.next().await? {
            // The query of a configuration may lack a column.
            let place = |name: &&str| rows.columns.iter().position(|column| column == name);
            let places: &Vec<_> = places.get_or_insert_with(|| names.iter().map(place).collect());
            let cell = |place: &Option<usize>| Cell::from(place.and_then(|place| row.get_mut(place)?.take()));
            let cells = places.iter().map(cell).collect();
            emit(read.push(tables.len() - 1, cells), &tables, position, records, settings).await?;
        }
    }
    if position.phase == Phase::Snapshot {
        position.phase = Phase::SnapshotEnd;
    }
    emit(read.end(), &tables, position, records, settings).await
}

/// The position of all rows.
async fn start(session: &mut Session, exported: Option<&Exported>) -> Result<Position, DataError> {
    let sql = "SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_receive_lsn() ELSE pg_current_wal_lsn() END, \
               CASE WHEN pg_is_in_recovery() THEN NULL ELSE txid_current() END, now()";
    let rows = session.rows(sql).await?;
    let field = |place| rows.first().and_then(|row| text(row, place));
    let lsn = exported.map(|exported| exported.start).or_else(|| field(0)?.parse().ok());
    Ok(Position {
        lsn: lsn.unwrap_or(Lsn(0)),
        xid: field(1).and_then(|xid| xid.parse().ok()),
        time_us: field(2).and_then(|now| moment(now, true)),
        phase: Phase::Snapshot,
        ..Position::default()
    })
}

/// Passes on a row.
async fn emit(
    row: Option<Marked<Tuple>>,
    tables: &[Table],
    position: &Position,
    records: &mut Records,
    settings: &Settings,
) -> Result<(), CaptureError> {
    let Some((number, cells, marker)) = row else { return Ok(()) };
    let Some(table) = tables.get(number) else { return Ok(()) };
    let bytes = cells.iter().map(|cell| if let Cell::Text(text) = cell { text.len() } else { 0 }).sum();
    let row = table.row(&cells, settings)?;
    let source = Place { settings, marker: Some(marker), origin: None }.source(position, Some(&table.id));
    Ok(records.read(&settings.common, &table.shape, row, source, position, bytes).await?)
}
