//! [`Statement`]: the SQL and the column types for the records of one schema and one table.

use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::connector::SinkRecord;

use super::super::database::{DatabaseError, Write};
use super::super::dialect::{MYSQL_FAIL, Sql};
use super::column::ColumnType;
use super::keys::KeyCheck;
use super::layout::{Layout, Target};
use super::settings::{InsertMode, Settings};
use super::tables::{Obstacle, Table};

/// Parts of the errors of PostgreSQL and SQLite for an upsert whose key has no unique index.
const NO_UNIQUE_KEY: [&str; 2] = ["SQLSTATE 42P10", "ON CONFLICT clause does not match"];
/// Part of the error of a failed [`KeyCheck`].
const OTHER_KEY: &str = "(error 1242,";
/// Parts of errors that a value causes: data exceptions, MySQL's truncation, and missing values.
const OF_VALUES: [&str; 6] =
    ["SQLSTATE 22", "SQLSTATE 23502", "(error 1265,", "(error 1048,", "(error 136", "NOT NULL constraint"];
/// Parts of the errors for a violated foreign key.
const FOREIGN_KEY: [&str; 6] =
    ["SQLSTATE 23503", "(error 1216,", "(error 1217,", "(error 1451,", "(error 1452,", "FOREIGN KEY constraint failed"];
/// Parts of the errors for a violated unique index.
const DUPLICATE: [&str; 3] = ["SQLSTATE 23505", "(error 1062,", "UNIQUE constraint failed"];

/// Whether the write can succeed after another task has changed the other table of a foreign key.
pub(super) fn violates_foreign_key(error: &DatabaseError) -> bool {
    FOREIGN_KEY.iter().any(|part| error.message.contains(part))
}

/// The SQL and the column types for the records of one schema and one table.
#[derive(Debug)]
pub(super) struct Statement {
    pub(super) table: Arc<Table>,
    /// The table's name in messages.
    name: String,
    layout: Layout,
    /// In the order of the statement's parameters.
    types: Vec<ColumnType>,
    sql: Arc<str>,
}

impl Statement {
    pub(super) fn new(
        settings: &Settings,
        sql: Sql,
        table: Arc<Table>,
        layout: Layout,
        deletes: bool,
    ) -> Result<Self, Obstacle> {
        let (name, (keys, others)) = (table.name.to_string(), layout.names());
        let kind = |column: &&str| match table.definition.column(sql, column) {
            Some(column) => Ok(column.kind.clone()),
            None => Err(DataError(format!("table {name} has no column {column}: add or rename it with ALTER TABLE"))),
        };
        let types = keys.iter().chain(&others).map(kind).collect::<Result<_, _>>()?;
        let check = KeyCheck { settings, sql, table: &name, definition: &table.definition, keys: &keys };
        let text = match settings.insert_mode {
            _ if deletes => sql.delete(&table.name, &keys) + &check.of_where(deletes),
            InsertMode::Insert => sql.insert(&table.name, &keys, &others),
            // A mismatch of keys affects every record, so it fails the task regardless of errors.tolerance.
            InsertMode::Upsert => {
                sql.upsert(&table.name, &keys, &others, check.of_upsert().map_err(Obstacle::Database)?.as_deref())
            }
            InsertMode::Update => sql.update(&table.name, &keys, &others) + &check.of_where(deletes),
        };
        Ok(Self { table, name, layout, types, sql: text.into() })
    }

    fn columns(&self) -> impl Iterator<Item = (&Target, &ColumnType)> {
        self.layout.keys.iter().chain(&self.layout.others).zip(&self.types)
    }

    /// The statement with a record's values. Fails if a column would change one.
    pub(super) fn bind(&self, settings: &Settings, record: &SinkRecord) -> Result<Write, DataError> {
        let mut cells = Vec::with_capacity(self.types.len());
        let selects_rows = settings.insert_mode != InsertMode::Insert || settings.deletes;
        for (index, (target, kind)) in self.columns().enumerate() {
            let named = |cause| DataError(format!("table {}, column {}: {cause}", self.name, target.name));
            let mut to = settings.conversions.column(&self.name, &target.name);
            to.is_key = selects_rows && index < self.layout.keys.len();
            let mut cell = target.cell(record, to).map_err(named)?;
            kind.convert(&mut cell, &target.schema, &settings.access.credentials.clock, to).map_err(named)?;
            cells.push(cell);
        }
        Ok(Write { sql: Arc::clone(&self.sql), cells })
    }

    /// Adds the table to the error for a write, and the column and the remedy if they are known.
    pub(super) fn explain(&self, write: &Write, parameter: Option<usize>, error: &DatabaseError) -> DataError {
        let (table, keys) = (&self.name, self.layout.names().0.join(", "));
        let has = |parts: &[&str]| parts.iter().any(|part| error.message.contains(part));
        let overflow = || self.types.iter().zip(&write.cells).position(|(kind, cell)| kind.overflows(cell));
        let unique = self.table.definition.unique_keys.iter().flatten().map(|(name, _)| name.as_str());
        let unique = unique.collect::<Vec<_>>().join(", ");
        let remedy = "change the column with ALTER TABLE, or the field with a transformation";
        DataError(match parameter.or_else(overflow).and_then(|index| self.columns().nth(index)) {
            _ if has(&NO_UNIQUE_KEY) => format!(
                "table {table} has no unique index on the key columns ({keys}): change its primary key, or pk.fields: {error}"
            ),
            _ if has(&[OTHER_KEY]) && write.sql.contains(MYSQL_FAIL) => format!(
                "table {table}: the record would change a row with different values in the key columns ({keys}), \
                 because of a unique index on one of ({unique}): \
                 use ALTER TABLE to make the key columns the only unique key, with a binary collation for strings, \
                 or set allow.lossy.conversions=true to overwrite that row"
            ),
            _ if has(&FOREIGN_KEY) => format!(
                "table {table}: {error}: records of different topics arrive in any order; drop the foreign key, \
                 or write each table with its own connector and raise max.retries"
            ),
            _ if has(&DUPLICATE) => format!(
                "table {table}: {error}: records that are read again after a crash can conflict with newer rows; \
                 use insert.mode=upsert, and drop unique indexes other than the key"
            ),
            Some((column, _)) => format!("table {table}, column {}: {error}: {remedy}", column.name),
            None if has(&OF_VALUES) => format!("table {table}: {error}: {remedy}"),
            None => format!("table {table}: {error}"),
        })
    }
}
