//! [`Statement`]: the SQL and the column types for the records of one schema and one table.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_connect_api::DataError;
use ottla_connect_api::connector::SinkRecord;
use ottla_connect_api::data::{Type, Value};
use ottla_connect_api::warnings::Warning;

use super::super::database::{Database, Effect, Probe, Violation, Write, WriteError};
use super::super::dialect::{Dialect, MYSQL_FAIL, Sql};
use super::super::value::Cell;
use super::column::ColumnType;
use super::keys::KeyCheck;
use super::layout::{Layout, Target};
use super::notations;
use super::settings::{InsertMode, Settings};
use super::tables::Table;
use crate::database::collisions::StoredKey;
use crate::database::conversions::Loss;
use crate::warnings::{EXACT_DELETES, KEY_UNCHECKED, ROW_OVERWRITTEN, UPDATE_UNMATCHED};

const KEY_MERGED: Warning = Warning {
    code: "key_merged",
    message: "a record selected the row of a different key, because the column's type or collation treats them as equal",
    remedy: "use a variable-length text type with a binary collation, or set allow.lossy.keys=false",
};
const CONFLICT_RESOLVED: Warning = Warning {
    message: "the table's ON CONFLICT clause replaced an existing row, or discarded the record",
    remedy: "remove ON CONFLICT REPLACE or IGNORE from the table to reject such records",
    ..ROW_OVERWRITTEN
};
const ROW_DISCARDED: Warning = Warning {
    code: "row_discarded",
    message: "a trigger or rule discarded a record, or stored it in another table",
    remedy: "if that is not intended, change the table's triggers or rules, and copy the rows again",
};
const NOT_COMPARED: Warning = Warning {
    remedy: "grant SELECT on the table, and USAGE on the schemas of its key's types and collations",
    ..KEY_UNCHECKED
};
const UNKNOWN_COLLATIONS: Warning =
    Warning { remedy: "grant SELECT on pg_proc, pg_index and pg_collation", ..KEY_UNCHECKED };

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
    /// See [`Write::multi_row_key`].
    multi_row_key: Option<usize>,
    pub(super) probe: Option<Arc<Probe>>,
    /// What to report if the statement changes no row. `None` if that is normal.
    no_row: Option<Warning>,
}

impl Statement {
    pub(super) fn new(
        settings: &Settings,
        sql: Sql,
        table: Arc<Table>,
        layout: Layout,
        deletes: bool,
    ) -> Result<Self, DataError> {
        let (name, (keys, others)) = (table.name.to_string(), layout.names());
        let kind = |column: &&str| match table.definition.column(sql, column) {
            Some(column) => Ok(column.kind.clone()),
            None => Err(DataError::invalid_record(format!(
                "table {name} has no column {column}: add or rename it with ALTER TABLE"
            ))),
        };
        let types = keys.iter().chain(&others).map(kind).collect::<Result<_, _>>()?;
        let check = KeyCheck { settings, sql, table: &name, definition: &table.definition, keys: &keys };
        let text = match settings.insert_mode {
            _ if deletes => sql.delete(&table.name, &keys) + &check.of_where(deletes),
            InsertMode::Insert => sql.insert(&table.name, &keys, &others),
            // A mismatch of keys affects every record, so it fails the task regardless of errors.tolerance.
            InsertMode::Upsert => sql.upsert(&table.name, &keys, &others, check.of_upsert()?.as_deref()),
            InsertMode::Update => sql.update(&table.name, &keys, &others) + &check.of_where(deletes),
        };
        let definition = &table.definition;
        let may_combine = if sql.dialect == Dialect::Mysql { !definition.lacks_rollback } else { definition.is_plain };
        let multi_row_key = match settings.insert_mode {
            _ if deletes || !may_combine => None,
            InsertMode::Insert => Some(0),
            InsertMode::Upsert => Some(keys.len()),
            InsertMode::Update => None,
        };
        let no_row = match settings.insert_mode {
            _ if deletes => None,
            InsertMode::Update => Some(UPDATE_UNMATCHED),
            // An upsert of only key columns leaves an existing row unchanged. MySQL's triggers cannot discard a row.
            InsertMode::Upsert if others.is_empty() => None,
            InsertMode::Insert | InsertMode::Upsert => (sql.dialect != Dialect::Mysql).then_some(ROW_DISCARDED),
        };
        Ok(Self { table, name, layout, types, sql: text.into(), multi_row_key, probe: None, no_row })
    }

    /// Adds a probe if the table can treat different strings in the key as equal.
    pub(super) async fn add_probe(
        &mut self,
        database: &mut Database,
        settings: &Settings,
        sql: Sql,
        deletes: bool,
    ) -> Result<(), DataError> {
        if !deletes && settings.insert_mode == InsertMode::Insert {
            return Ok(());
        }
        let (definition, upserts) = (&self.table.definition, !deletes && settings.insert_mode == InsertMode::Upsert);
        if definition.collations.are_unknown
            && self.layout.keys.iter().any(|key| matches!(key.schema.kind, Type::String))
        {
            UNKNOWN_COLLATIONS.report(&self.key_name());
        }
        let keys: Vec<&str> =
            self.layout.keys.iter().filter_map(|key| Some(definition.column(sql, &key.name)?.name.as_str())).collect();
        let Some((equal, different)) = definition.collations.conditions(sql, &keys, upserts) else { return Ok(()) };
        let query = format!("SELECT 1 FROM {} WHERE {equal} AND ({different})", sql.table(&self.table.name));
        let cause = format!(
            "the record would change a row with different values in the key columns ({}): \
             use a text type with a binary collation, or set allow.lossy.keys=true to change that row; \
             records that are read again after a crash can also conflict with newer rows",
            keys.join(", ")
        );
        let rejection = (!settings.conversions.allows(Loss::Key)).then(|| DataError::invalid_record(cause));
        // The user may lack a privilege that only the probe needs.
        match database.catalog(&query, vec![Cell::Null; keys.len()]).await {
            // After a key changes from bob to Bob, the delete for bob can arrive last, or be read again.
            Ok(_) if deletes && rejection.is_some() => {
                EXACT_DELETES.report(&self.key_name());
                self.sql = format!("{} AND NOT ({different})", self.sql).into();
            }
            Ok(_) => {
                // Each probe must see the preceding rows.
                self.multi_row_key = None;
                self.probe =
                    Some(Arc::new(Probe { sql: query.into(), parameters: keys.len(), rejection, matches: 0.into() }))
            }
            Err(error) if error.is_retriable() => return Err(error),
            Err(_) => NOT_COMPARED.report(&self.key_name()),
        }
        Ok(())
    }

    /// Reports the keys that a transaction has merged, unless it was rolled back.
    pub(super) fn end_transaction(&self, may_be_committed: bool) {
        let count = self.probe.as_ref().map_or(0, |probe| probe.matches.swap(0, Ordering::Relaxed));
        if count > 0 && may_be_committed {
            KEY_MERGED.report_many(&self.key_name(), count);
        }
    }

    /// Reports a committed write that has not stored its record under its key.
    pub(super) fn report(&self, effect: Effect) {
        match effect {
            Effect::NoRow(_) => {
                if let Some(warning) = &self.no_row {
                    warning.report(&self.name);
                }
            }
            Effect::OtherRows(_, count) => ROW_OVERWRITTEN.report_many(&self.name, count),
            Effect::Conflict(_) => CONFLICT_RESOLVED.report(&self.name),
        }
    }

    fn key_name(&self) -> String {
        format!("{}.{}", self.name, self.layout.names().0.join(", "))
    }

    fn columns(&self) -> impl Iterator<Item = (&Target, &ColumnType)> {
        self.layout.keys.iter().chain(&self.layout.others).zip(&self.types)
    }

    /// The statement with a record's values. Fails if a column would change one.
    pub(super) fn bind(&self, settings: &Settings, record: &SinkRecord) -> Result<Write, DataError> {
        let mut cells = Vec::with_capacity(self.types.len());
        let selects_rows = settings.insert_mode != InsertMode::Insert || settings.deletes;
        let (clock, mut originals) = (&settings.access.credentials.clock, Vec::new());
        for (index, (target, kind)) in self.columns().enumerate() {
            let named = |cause| DataError::new(format!("table {}, column {}: {cause}", self.name, target.name));
            let mut to = settings.conversions.column(&self.name, &target.name);
            to.is_key = selects_rows && index < self.layout.keys.len();
            let mut cell = target.cell(record, to).map_err(named)?;
            if to.is_key && settings.conversions.checks_collisions() && kind.can_merge(&cell, &target.schema, clock) {
                originals.push((index, cell.clone()));
            }
            kind.convert(&mut cell, &target.schema, clock, to).map_err(named)?;
            cells.push(cell);
        }
        if !originals.is_empty() {
            self.check_collision(settings, &originals, &cells)?;
        }
        if selects_rows {
            self.check_notation(settings, &cells, record.record.value.value == Value::Null)?;
        }
        Ok(Write { sql: Arc::clone(&self.sql), cells, multi_row_key: self.multi_row_key })
    }

    fn empty_key(&self, settings: &Settings) -> StoredKey {
        StoredKey::new((settings.database_id, &self.table.definition.resolved_name))
    }

    /// Reports or rejects a key whose strings differ from those of an earlier key with the same values.
    fn check_notation(&self, settings: &Settings, cells: &[Cell], deletes: bool) -> Result<(), DataError> {
        let columns = || self.types.iter().zip(cells).take(self.layout.keys.len());
        if columns().all(|(kind, cell)| kind.normalize(cell).is_none()) {
            return Ok(());
        }
        let mut key = self.empty_key(settings);
        for (kind, cell) in columns() {
            match kind.normalize(cell) {
                Some(value) => key.push(value, cell.text()),
                None => key.push(cell.text(), ()),
            }
        }
        if notations::collides(&key) && (deletes || settings.insert_mode != InsertMode::Insert) {
            // This is no proof of a second row: a source that changes the scale of its key also changes the notation.
            if !settings.conversions.allows(Loss::KeyDetail) {
                return Err(DataError::new(format!(
                    "table {}, column {}: the key differs from an earlier key only in its notation, so their rows \
                     would merge: use a variable-length text type, or set allow.lossy.keys=true to accept the loss",
                    self.name,
                    self.layout.names().0.join(", ")
                )));
            }
            KEY_MERGED.report(&self.key_name());
        }
        if deletes {
            notations::forget(&key);
        }
        Ok(())
    }

    /// Fails if the key collides with an earlier one. `originals` are its values that can merge, with their positions.
    fn check_collision(
        &self,
        settings: &Settings,
        originals: &[(usize, Cell)],
        cells: &[Cell],
    ) -> Result<(), DataError> {
        let (mut key, mut names) = (self.empty_key(settings), Vec::new());
        for (index, ((target, kind), cell)) in self.layout.keys.iter().zip(&self.types).zip(cells).enumerate() {
            if let Some((_, original)) = originals.iter().find(|(position, _)| *position == index) {
                kind.push_key(&mut key, original, cell, &settings.access.credentials.clock);
                names.push(target.name.as_str());
            } else {
                key.push(cell.text(), ());
            }
        }
        key.check(&self.name, &names)
    }

    /// The error for the operator if a write has failed on a value that AUTO_INCREMENT generated, not on the record.
    pub(super) fn auto_increment_error(&self, write: &Write, error: &WriteError) -> Option<DataError> {
        let (column, indexes) = self.table.definition.auto_increment.as_ref()?;
        let object = error.object.as_deref()?;
        let is_of_column = match error.violation? {
            // MySQL 8 qualifies the index with its table.
            Violation::Duplicate => indexes.iter().any(|index| object.rsplit('.').next() == Some(index)),
            _ => object.eq_ignore_ascii_case(column),
        };
        let mut values = self.columns().zip(&write.cells);
        let is_given =
            values.any(|((target, _), cell)| target.name.eq_ignore_ascii_case(column) && *cell != Cell::Null);
        (is_of_column && !is_given).then(|| {
            DataError::needs_operator(format!(
                "table {}: AUTO_INCREMENT has run out of values for column {column}: widen it with ALTER TABLE: {}",
                self.name, error.cause
            ))
        })
    }

    /// Adds the table to the error for a write, and the column and the remedy if they are known.
    pub(super) fn explain(
        &self,
        write: &Write,
        parameter: Option<usize>,
        violation: Option<Violation>,
        error: &DataError,
    ) -> DataError {
        let (table, keys) = (&self.name, self.layout.names().0.join(", "));
        let overflow = || self.types.iter().zip(&write.cells).position(|(kind, cell)| kind.overflows(cell));
        let unique = self.table.definition.unique_keys.iter().flatten().map(|(name, _)| name.as_str());
        let unique = unique.collect::<Vec<_>>().join(", ");
        let remedy = "change the column with ALTER TABLE, or the field with a transformation";
        DataError::new(match (violation, parameter.or_else(overflow).and_then(|index| self.columns().nth(index))) {
            (Some(Violation::NoUniqueKey), _) => format!(
                "table {table} has no unique index on the key columns ({keys}): change its primary key, or pk.fields: {error}"
            ),
            (Some(Violation::Cardinality), _) if write.sql.contains(MYSQL_FAIL) => format!(
                "table {table}: the record would change a row with different values in the key columns ({keys}), \
                 because of a unique index on one of ({unique}): \
                 use ALTER TABLE to make the key columns the only unique key, with a binary collation for strings, \
                 or set allow.lossy.keys=true to overwrite that row; \
                 records that are read again after a crash can also conflict with newer rows"
            ),
            (Some(Violation::ForeignKey), _) => format!(
                "table {table}: {error}: records of different topics arrive in any order; drop the foreign key, \
                 or write each table with its own connector and raise max.retries"
            ),
            (Some(Violation::Duplicate), _) => format!(
                "table {table}: {error}: records that are read again after a crash can conflict with newer rows; \
                 the table needs insert.mode=upsert, and no unique index other than the key"
            ),
            (_, Some((column, _))) => format!("table {table}, column {}: {error}: {remedy}", column.name),
            (Some(Violation::Value), None) => format!("table {table}: {error}: {remedy}"),
            _ => format!("table {table}: {error}"),
        })
    }
}
