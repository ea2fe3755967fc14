//! [`Chunks`]: the tables of MySQL and MariaDB, as incremental snapshots read them.

use std::sync::Arc;

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Row, Value as Raw};
use ottla_connect_api::data::{Decimal, Schema};
use ottla_protocol::hex;

use super::super::names::TableId;
use super::super::shape::Shape;
use super::super::signals::{ChunkRow, Described, Dialect, KeyColumn, Part, Tables};
use super::catalog::{quoted, quoted_table};
use super::charset::Charsets;
use super::declaration::Declaration;
use super::error::CaptureError;
use super::kind::Kind;
use super::server::Server;
use super::settings::Settings;
use super::snapshot::captured;
use super::table::Table;
use super::tables::Tables as Layouts;
use super::tracker::Tracker;
use super::watermark;
use super::xa::Xa;
use crate::database::mysql::{self, InUse};

/// What the next chunk needs, too.
#[derive(Debug)]
pub(super) struct Last {
    connection: InUse,
    charsets: Charsets,
    /// The table that was read last, with its columns at that time.
    table: Option<(Declaration, Arc<Table>)>,
    pub(super) xa: Xa,
}

impl Default for Last {
    fn default() -> Self {
        Self { connection: InUse(None), charsets: Charsets::default(), table: None, xa: Xa::default() }
    }
}

/// The tables of MySQL and MariaDB, as incremental snapshots read them.
#[derive(Debug)]
pub(super) struct Chunks<'c> {
    pub(super) server: &'c Server,
    pub(super) settings: &'c Settings,
    pub(super) source: &'c Arc<Schema>,
    pub(super) tracker: &'c Tracker,
    pub(super) known: &'c Layouts,
    pub(super) last: &'c mut Last,
}

impl Chunks<'_> {
    pub(super) async fn connection(&mut self) -> Result<&mut Conn, CaptureError> {
        if self.last.connection.0.is_none() {
            self.last.connection = InUse(Some(self.server.connect().await?));
        }
        self.last.connection.0.as_mut().ok_or(CaptureError::Closed)
    }
}

impl Dialect for Chunks<'_> {
    const NULLS_LAST: bool = false;
    const SAME: &'static str = "<=>";
    const COMPARES_ROWS: bool = false;

    fn literal(part: &Part) -> String {
        match part {
            Part::Null => "NULL".to_owned(),
            Part::Boolean(value) => u8::from(*value).to_string(),
            Part::Int(value) => value.to_string(),
            Part::Long(value) => value.to_string(),
            Part::Float(value) => value.to_string(),
            Part::Number(value) => value.to_string(),
            // Digits need no escapes, whatever the server's mode is.
            Part::Text(text) => format!("_utf8mb4 x'{}'", hex::encode(text.as_bytes())),
            Part::Uuid(uuid) => format!("'{uuid}'"),
            Part::Bytes(bytes) => format!("x'{}'", hex::encode(bytes)),
        }
    }
}

impl Tables for Chunks<'_> {
    type Table = Table;
    type Error = CaptureError;

    async fn captured(&mut self) -> Result<Vec<TableId>, CaptureError> {
        let settings = self.settings;
        captured(self.connection().await?, settings).await
    }

    async fn lock(&mut self, id: &TableId) -> Result<bool, CaptureError> {
        const LOCK_WAIT_TIMEOUT: u16 = 1_205;
        let connection = self.connection().await?;
        for sql in ["SET SESSION lock_wait_timeout = 1", "START TRANSACTION"] {
            connection.query_drop(sql).await?;
        }
        match connection.query_drop(format!("SELECT 1 FROM {} LIMIT 0", quoted_table(id))).await {
            Err(mysql_async::Error::Server(error)) if error.code == LOCK_WAIT_TIMEOUT => Ok(false),
            outcome => Ok(outcome.map(|()| true)?),
        }
    }

    async fn describe(
        &mut self,
        id: &TableId,
        surrogate: Option<&str>,
    ) -> Result<Option<Described<Table>>, CaptureError> {
        let mut charsets = std::mem::take(&mut self.last.charsets);
        let (server, known) = (self.server, self.known.get(id));
        let declaration = Declaration::read(self.connection().await?, id, known, &mut charsets, server).await?;
        self.last.charsets = charsets;
        if declaration.columns.is_empty() {
            return Ok(None);
        }
        let known = self.last.table.as_ref();
        let table = match known.filter(|(last, table)| table.id == *id && *last == declaration) {
            Some((_, table)) => Arc::clone(table),
            None => Arc::new(Table::new(id.clone(), &declaration, self.source, self.settings)?),
        };
        let columns = declaration.columns.iter().map(|column| {
            // Options are compared as texts, but ordered by their numbers.
            let expression = match column.kind {
                Kind::Enum(_) | Kind::Set(_) => format!("CONCAT({})", quoted(&column.name)),
                _ => quoted(&column.name),
            };
            KeyColumn { name: column.name.clone(), expression, is_optional: !column.is_required }
        });
        let columns: Vec<KeyColumn> = columns.collect();
        let described = Described::new::<Self>(id, Arc::clone(&table), &columns, &declaration.key, surrogate, quoted);
        self.last.table = Some((declaration, table));
        Ok(Some(described))
    }

    async fn sees_stream(&mut self) -> Result<bool, CaptureError> {
        let (server, tracker) = (self.server, self.tracker);
        Ok(watermark::sees_stream(self.connection().await?, server, tracker).await?)
    }

    async fn rows(&mut self, table: &Described<Table>, sql: &str) -> Result<Vec<ChunkRow>, CaptureError> {
        self.last.xa.snapshots += 1;
        let rows: Vec<Row> = self.connection().await?.exec(sql, ()).await?;
        let Some((declaration, _)) = &self.last.table else { return Ok(Vec::new()) };
        let place = |column: &KeyColumn| {
            let place = declaration.columns.iter().position(|declared| declared.name == column.name)?;
            Some((place, &declaration.columns.get(place)?.kind))
        };
        let key: Vec<(usize, &Kind)> = table.key.iter().filter_map(place).collect();
        let row = |row: Row| {
            let values = row.unwrap();
            let key = key.iter().map(|(place, kind)| part(kind, values.get(*place))).collect();
            let bytes = values.iter().map(|value| if let Raw::Bytes(bytes) = value { bytes.len() } else { 8 }).sum();
            Ok(ChunkRow { key, row: table.table.row(values, false, self.settings)?, bytes })
        };
        rows.into_iter().map(row).collect()
    }

    async fn execute(&mut self, sql: &str) -> Result<(), CaptureError> {
        Ok(self.connection().await?.query_drop(sql).await?)
    }

    fn quoted(id: &TableId) -> String {
        quoted_table(id)
    }

    fn shape(table: &Table) -> &Shape {
        &table.shape
    }

    fn refusal(error: &CaptureError) -> Option<String> {
        match error {
            CaptureError::Server(error) if !mysql::is_retriable(error) => Some(mysql::cause(error)),
            _ => None,
        }
    }
}

/// A value of a key in the class that Java has for its type.
fn part(kind: &Kind, value: Option<&Raw>) -> Part {
    let text = |value: &Raw| Part::Text(value.as_sql(true).trim_matches('\'').to_owned());
    match value {
        None | Some(Raw::NULL) => Part::Null,
        Some(Raw::Int(number)) => whole(kind, *number),
        Some(Raw::UInt(number)) => match i64::try_from(*number) {
            Ok(number) => whole(kind, number),
            Err(_) => Decimal::parse(&number.to_string()).map_or(Part::Null, Part::Number),
        },
        Some(Raw::Float(number)) => Part::Float((*number).into()),
        Some(Raw::Double(number)) => Part::Float(*number),
        Some(Raw::Bytes(bytes)) => match kind {
            Kind::Bytes { .. } | Kind::Geometry | Kind::Point | Kind::Other => Part::Bytes(bytes.clone()),
            Kind::Bits(_) => Part::Long(bytes.iter().fold(0, |number, byte| number << 8 | i64::from(*byte))),
            _ => {
                let text = String::from_utf8_lossy(bytes).into_owned();
                let number = if matches!(kind, Kind::Decimal { .. }) { Decimal::parse(&text) } else { None };
                number.map_or(Part::Text(text), Part::Number)
            }
        },
        Some(value @ (Raw::Date(..) | Raw::Time(..))) => text(value),
    }
}

/// Java has 32 bits for numbers that fit into them with their sign.
fn whole(kind: &Kind, number: i64) -> Part {
    match (kind, i32::try_from(number)) {
        (Kind::Whole { bits, is_unsigned }, Ok(number)) if *bits < 32 || (*bits == 32 && !is_unsigned) => {
            Part::Int(number)
        }
        _ => Part::Long(number),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_keys_come_back_as_sql() {
        let cases = [
            ("int(11)", Raw::Int(-7), Part::Int(-7), "-7"),
            ("int(10) unsigned", Raw::Int(7), Part::Long(7), "7"),
            ("varchar(9)", Raw::Bytes(b"it's".to_vec()), Part::Text("it's".to_owned()), "_utf8mb4 x'69742773'"),
            ("decimal(9,2)", Raw::Bytes(b"1.50".to_vec()), Part::Number(Decimal::parse("1.50").unwrap()), "1.50"),
            ("binary(2)", Raw::Bytes(vec![0, 255]), Part::Bytes(vec![0, 255]), "x'00ff'"),
            ("bit(9)", Raw::Bytes(vec![1, 2]), Part::Long(258), "258"),
        ];
        for (kind, value, expected, sql) in cases {
            let part = part(&Kind::parse(kind).0, Some(&value));
            assert_eq!((Chunks::literal(&part).as_str(), part), (sql, expected));
        }
        let moment = Raw::Date(2026, 12, 22, 10, 11, 12, 0);
        let Part::Text(text) = part(&Kind::parse("datetime").0, Some(&moment)) else { panic!("it is a text") };
        assert!(text.starts_with("2026-12-22 10:11:12"), "{text}");
        let greatest = part(&Kind::parse("bigint(20) unsigned").0, Some(&Raw::UInt(u64::MAX)));
        assert_eq!(Chunks::literal(&greatest), u64::MAX.to_string());
    }
}
