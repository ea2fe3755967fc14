//! [`Chunks`]: the tables of PostgreSQL, as incremental snapshots read them.

use std::sync::Arc;

use bytes::Bytes;
use ottla_connect_api::data::{Decimal, Schema};
use ottla_protocol::hex;
use postgres_protocol::escape::{escape_identifier, escape_literal};
use uuid::Uuid;

use super::super::names::TableId;
use super::super::shape::Shape;
use super::super::signals::{ChunkRow, Described, Dialect, KeyColumn, Part, Tables};
use super::decode::{Cell, RelationColumn};
use super::error::CaptureError;
use super::partitions::check_snapshot;
use super::publication::{captured, quoted};
use super::session::{Row, Session, text};
use super::settings::Settings;
use super::table::{Declaration, Declared, Table};
use super::types::{Make, Types};
use super::watermark::Streamed;

/// The table that was read last, with its columns at that time.
#[derive(Debug, Default)]
pub(super) struct Last {
    /// The transactions that the next chunk has to see.
    pub(super) streamed: Streamed,
    types: Types,
    table: Option<(Declaration, Arc<Table>)>,
}

/// The tables of PostgreSQL, as incremental snapshots read them.
#[derive(Debug)]
pub(super) struct Chunks<'c> {
    pub(super) session: &'c mut Session,
    pub(super) settings: &'c Settings,
    pub(super) source: &'c Arc<Schema>,
    pub(super) last: &'c mut Last,
}

impl Dialect for Chunks<'_> {
    const NULLS_LAST: bool = true;
    const SAME: &'static str = "IS NOT DISTINCT FROM";
    const COMPARES_ROWS: bool = true;

    fn literal(part: &Part) -> String {
        let text = match part {
            Part::Null => return "NULL".to_owned(),
            Part::Boolean(value) => value.to_string(),
            Part::Int(value) => value.to_string(),
            Part::Long(value) => value.to_string(),
            Part::Float(value) => value.to_string(),
            Part::Number(value) => value.to_string(),
            Part::Text(text) => text.clone(),
            Part::Uuid(uuid) => uuid.to_string(),
            Part::Bytes(bytes) => format!("\\x{}", hex::encode(bytes)),
        };
        // The server gives a text in quotes the type of the column.
        escape_literal(&text).trim().to_owned()
    }
}

impl Tables for Chunks<'_> {
    type Table = Table;
    type Error = CaptureError;

    async fn captured(&mut self) -> Result<Vec<TableId>, CaptureError> {
        Ok(captured(self.session, self.settings).await?)
    }

    async fn lock(&mut self, id: &TableId) -> Result<bool, CaptureError> {
        // Unlike LOCK TABLE, a query needs only the privilege on one column.
        let sql = format!("BEGIN; SET LOCAL lock_timeout = 100; SELECT FROM {} LIMIT 0", quoted(id));
        match self.session.part_classified(&sql).await {
            Err(error) if !error.is_locked => Err(error.error.into()),
            outcome => Ok(outcome.is_ok()),
        }
    }

    async fn describe(
        &mut self,
        id: &TableId,
        surrogate: Option<&str>,
    ) -> Result<Option<Described<Table>>, CaptureError> {
        let declaration = Declaration::read(self.session, id).await?;
        if declaration.columns.is_empty() {
            return Ok(None);
        }
        check_snapshot(self.session, self.settings, id).await?;
        // An enum can change while the columns stay the same.
        let (columns, before) = (columns(&declaration), self.last.types.clone());
        self.last.types.forget_changeable();
        let types: Vec<u32> = columns.iter().map(|column| column.type_id).collect();
        self.last.types.learn(self.session, &types).await?;
        let known = self.last.table.as_ref().filter(|_| before == self.last.types);
        let known = known.filter(|(last, table)| table.id == *id && *last == declaration);
        let table = match known {
            Some((_, table)) => Arc::clone(table),
            None => {
                let types = &self.last.types;
                let table = Table::new(id.clone(), &columns, &declaration, types, self.source, self.settings)?;
                let table = Arc::new(table);
                self.last.table = Some((declaration.clone(), Arc::clone(&table)));
                table
            }
        };
        let column = |declared: &Declared| {
            let name = &declared.column.name;
            KeyColumn { name: name.clone(), expression: escape_identifier(name), is_optional: !declared.is_required }
        };
        let columns: Vec<KeyColumn> = declaration.columns.iter().map(column).collect();
        Ok(Some(Described::new::<Self>(id, table, &columns, &declaration.key, surrogate, escape_identifier)))
    }

    async fn sees_stream(&mut self) -> Result<bool, CaptureError> {
        Ok(self.last.streamed.are_visible(self.session).await?)
    }

    async fn rows(&mut self, table: &Described<Table>, sql: &str) -> Result<Vec<ChunkRow>, CaptureError> {
        let Some((declaration, _)) = &self.last.table else { return Ok(Vec::new()) };
        let place = |column: &KeyColumn| {
            let place = declaration.columns.iter().position(|declared| declared.column.name == column.name)?;
            Some((place, declaration.columns.get(place)?.column.type_id))
        };
        let key: Vec<(usize, u32)> = table.key.iter().filter_map(place).collect();
        let row = |row: &Row| {
            let key = key.iter().map(|(place, kind)| part(&self.last.types, *kind, text(row, *place))).collect();
            let cell =
                |place| text(row, place).map_or(Cell::Null, |text| Cell::Text(Bytes::copy_from_slice(text.as_bytes())));
            let cells: Vec<Cell> = (0..row.len()).map(cell).collect();
            let bytes = (0..row.len()).filter_map(|place| text(row, place)).map(str::len).sum();
            Ok(ChunkRow { key, row: table.table.row(&cells, self.settings)?, bytes })
        };
        self.session.part(sql).await?.iter().map(row).collect()
    }

    async fn execute(&mut self, sql: &str) -> Result<(), CaptureError> {
        Ok(self.session.execute(sql).await?)
    }

    fn quoted(id: &TableId) -> String {
        quoted(id)
    }

    fn shape(table: &Table) -> &Shape {
        &table.shape
    }

    fn refusal(error: &CaptureError) -> Option<String> {
        match error {
            CaptureError::Database(error) if !error.is_retriable() => Some(error.message.clone()),
            _ => None,
        }
    }
}

fn columns(declaration: &Declaration) -> Vec<RelationColumn> {
    declaration.columns.iter().map(|declared| declared.column.clone()).collect()
}

/// A value of a key in the class that Java has for its type.
fn part(types: &Types, kind: u32, value: Option<&str>) -> Part {
    let Some(value) = value else { return Part::Null };
    let known = types.get(kind);
    let part = match known.map(|known| (known.name.as_str(), &known.make)) {
        // A type is made of older ones.
        Some((_, Make::Domain(base, _))) if *base < kind => return part(types, *base, Some(value)),
        Some(("int2" | "int4", _)) => value.parse().ok().map(Part::Int),
        Some(("int8" | "oid", _)) => value.parse().ok().map(Part::Long),
        Some(("bool", _)) => Some(Part::Boolean(value == "t")),
        Some(("float4" | "float8", _)) => value.parse().ok().map(Part::Float),
        Some(("numeric", _)) => Decimal::parse(value).map(Part::Number),
        Some(("uuid", _)) => Uuid::parse_str(value).ok().map(Part::Uuid),
        Some(("bytea", _)) => value.strip_prefix("\\x").and_then(hex::decode).map(Part::Bytes),
        _ => None,
    };
    part.unwrap_or_else(|| Part::Text(value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_keys_come_back_as_sql() {
        let mut types = Types::default();
        for (id, name) in [(23, "int4"), (1_700, "numeric"), (2_950, "uuid"), (17, "bytea"), (25, "text")] {
            types.add(id, name, Make::Base);
        }
        types.add(20_000, "id", Make::Domain(23, -1));
        let cases = [
            (23, "-7", Part::Int(-7)),
            (20_000, "7", Part::Int(7)),
            (1_700, "12.50", Part::Number(Decimal::parse("12.50").unwrap())),
            (1_700, "NaN", Part::Text("NaN".to_owned())),
            (25, "it's", Part::Text("it's".to_owned())),
        ];
        for (kind, value, expected) in cases {
            let part = part(&types, kind, Some(value));
            assert_eq!(part, expected);
            assert_eq!(Chunks::literal(&part), format!("'{}'", value.replace('\'', "''")));
        }
        assert_eq!(Chunks::literal(&part(&types, 17, Some("\\x00ff"))), r"E'\\x00ff'");
        assert_eq!(Chunks::literal(&part(&types, 25, None)), "NULL");
    }
}
