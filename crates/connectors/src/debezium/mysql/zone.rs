//! Converts the `TIMESTAMP` defaults in a statement from the time zone of its session to UTC, which snapshots use.

use mysql_async::Row;
use mysql_async::binlog::events::{StatusVarVal, StatusVars};
use mysql_async::prelude::Queryable as _;

use super::catalog::text;
use super::ddl::{Alteration, Ddl};
use super::defaults::DefaultValue;
use super::error::CaptureError;
use super::server::Server;
use super::tables::{Column, Layout, Tables};

pub(super) async fn convert_defaults(
    ddl: &mut Ddl,
    session: &StatusVars<'_>,
    tables: &Tables,
    server: &Server,
) -> Result<(), CaptureError> {
    let defaults: Vec<&mut DefaultValue> = match ddl {
        Ddl::Create { layout, .. } => layout.columns.iter_mut().filter_map(of_column).collect(),
        Ddl::Alter { id, alterations } => {
            alterations.iter_mut().filter_map(|alteration| of_alteration(alteration, tables.get(id))).collect()
        }
        _ => return Ok(()),
    };
    for default in defaults {
        let (literal, false) = default.parts() else { continue };
        let zone = session.iter().find_map(|variable| match variable.get_value() {
            Ok(StatusVarVal::TimeZone(zone)) => Some(zone.as_str().into_owned()),
            _ => None,
        });
        let has_offset = literal.split_once(':').is_some_and(|(_, time)| time.contains(['+', '-']));
        let zone = if has_offset { Some("+00:00".to_owned()) } else { zone };
        let sql = "SELECT CAST(CONVERT_TZ(?, ?, '+00:00') AS CHAR)";
        let row: Option<Row> = server.connect().await?.exec_first(sql, (literal, zone)).await?;
        // The result is null for a zero date.
        if let Some(utc) = row.and_then(|row| text(&row, 0)) {
            *default = DefaultValue::literal(utc.trim_end_matches(".000000"));
        }
    }
    Ok(())
}

fn of_column(column: &mut Column) -> Option<&mut DefaultValue> {
    column.default.as_mut().filter(|_| column.kind.starts_with("timestamp"))
}

fn of_alteration<'a>(alteration: &'a mut Alteration, layout: Option<&Layout>) -> Option<&'a mut DefaultValue> {
    match alteration {
        Alteration::Add { definition, .. } | Alteration::Change(_, definition) => of_column(&mut definition.column),
        Alteration::IfExists(_, alteration) => of_alteration(alteration, layout),
        Alteration::Default(name, default) => {
            let column = layout?.columns.iter().find(|column| column.is_named(name))?;
            default.as_mut().filter(|_| column.kind.starts_with("timestamp"))
        }
        _ => None,
    }
}
