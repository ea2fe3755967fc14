//! [`KeyCheck`]: the SQL that prevents a statement from changing a row whose key differs from the record's.
//!
//! A table can treat different strings as equal, by its collation or its type. In MySQL, `ON DUPLICATE KEY UPDATE` also
//! changes the row that conflicts in any unique index. The database compares the keys, so the result does not depend on
//! the worker's memory.

use ottla_connect_api::DataError;
use ottla_connect_api::data::Type;

use super::super::dialect::{Dialect, MYSQL_FAIL, Sql};
use super::catalog::{Column, Definition};
use super::layout::Target;
use super::settings::Settings;
use crate::database::conversions::Loss;

/// The conditions that a key selects a row, and that the row's own key differs, if a row can meet both.
#[derive(Debug)]
pub(super) struct Selection {
    pub(super) equal: String,
    pub(super) different: Option<String>,
}

impl Selection {
    /// The condition for the row with exactly this key.
    pub(super) fn exact(&self) -> String {
        match &self.different {
            Some(different) => format!("{} AND NOT ({different})", self.equal),
            None => self.equal.clone(),
        }
    }
}

/// The key columns of a statement, and their table.
#[derive(Debug)]
pub(super) struct KeyCheck<'k> {
    pub(super) settings: &'k Settings,
    pub(super) sql: Sql,
    pub(super) table: &'k str,
    pub(super) definition: &'k Definition,
    pub(super) keys: &'k [Target],
}

impl KeyCheck<'_> {
    fn allows_loss(&self) -> bool {
        self.settings.conversions.allows(Loss::Key)
    }

    fn columns(&self) -> impl Iterator<Item = (&Target, &Column)> {
        self.keys.iter().filter_map(|key| Some((key, self.definition.column(self.sql, &key.name)?)))
    }

    pub(super) fn names(&self) -> String {
        self.keys.iter().map(|key| key.name.as_str()).collect::<Vec<_>>().join(", ")
    }

    /// The error if the user lacks a privilege for the comparison.
    pub(super) fn unreadable(&self, grant: &str) -> DataError {
        DataError::needs_operator(format!(
            "table {}: cannot verify that the key columns ({}) select only the record's row: grant {grant}, or set \
             allow.lossy.keys=true",
            self.table,
            self.names()
        ))
    }

    /// How the table compares a key with its rows. An upsert compares it as its index does.
    pub(super) fn selection(&self, upserts: bool) -> Result<Selection, DataError> {
        let (sql, is_checked) = (Sql { quotes: true, ..self.sql }, !self.allows_loss());
        let is_string = |key: &Target| key.schema.kind == Type::String;
        if is_checked && self.definition.collations.are_unknown && self.keys.iter().any(is_string) {
            return Err(self.unreadable("SELECT on pg_proc, pg_index and pg_collation"));
        }
        let (mut keys, mut different) = (Vec::new(), Vec::new());
        for ((key, column), number) in self.columns().zip(1..) {
            let (name, mut value) = (sql.name(&column.name), sql.place(number));
            if is_checked && sql.dialect == Dialect::Postgres && is_string(key) && column.kind.normalizes() {
                different.push(format!("concat({name}) COLLATE \"C\"<>{value}::text"));
                value = format!("CAST({value}::text AS {})", column.kind.declared);
            } else if is_checked && column.merges_strings {
                let value = if column.kind.is_padded() { format!("RTRIM({value})") } else { value.clone() };
                different.push(format!("CAST(CONVERT({name} USING utf8mb4) AS BINARY)<>CAST({value} AS BINARY)"));
            }
            keys.push((column.name.as_str(), value));
        }
        let collated = self.definition.collations.conditions(sql, &keys, upserts).filter(|_| is_checked);
        let (equal, by_collation) = collated.unwrap_or_else(|| {
            (keys.iter().map(|(name, value)| format!("{}={value}", sql.name(name))).collect(), Vec::new())
        });
        different.extend(by_collation);
        Ok(Selection { equal: equal.join(" AND "), different: (!different.is_empty()).then(|| different.join(" OR ")) })
    }

    /// MySQL only: the condition that the conflicting row of an upsert must meet, unless the indexes guarantee it.
    pub(super) fn of_upsert(&self) -> Result<Option<String>, DataError> {
        if self.sql.dialect != Dialect::Mysql || self.allows_loss() {
            return Ok(None);
        }
        let (indexes, mut same_key) = (&self.definition.unique_keys, Vec::new());
        for (key, column) in self.columns() {
            let (name, whole) = (self.sql.name(&key.name), (column.name.clone(), false));
            if column.merges_strings {
                same_key.push(format!("CAST({name} AS BINARY)<=>CAST(VALUES({name}) AS BINARY)"));
            } else if indexes.is_empty() || !indexes.iter().all(|index| index.contains(&whole)) {
                same_key.push(format!("{name}<=>VALUES({name})"));
            } else {
                continue;
            }
            if !column.is_readable {
                return Err(self.unreadable(&format!("SELECT on column {}", column.name)));
            }
        }
        Ok((!same_key.is_empty()).then(|| format!("({})", same_key.join(" AND "))))
    }

    /// MySQL only: a suffix for the WHERE clause of an UPDATE, which fails if the row's key differs.
    pub(super) fn of_update(&self) -> Result<String, DataError> {
        Ok(match self.selection(false)? {
            // The comparison is repeated, because the server can evaluate the terms of a WHERE clause in any order.
            Selection { equal, different: Some(different) } if self.sql.dialect == Dialect::Mysql => {
                format!(" AND IF({equal} AND ({different}),{MYSQL_FAIL},1)")
            }
            _ => String::new(),
        })
    }

    /// MySQL only: the error for an upsert that adds a second row for its key, if no unique index prevents that.
    ///
    /// # Errors
    /// When such a row is to be expected, or could not be rolled back.
    pub(super) fn duplication(&self) -> Result<Option<DataError>, DataError> {
        let is_key = |(name, _): &(String, bool)| self.keys.iter().any(|key| key.name.eq_ignore_ascii_case(name));
        let (definition, indexes) = (self.definition, &self.definition.unique_keys);
        if self.sql.dialect != Dialect::Mysql
            || self.allows_loss()
            || indexes.iter().any(|index| index.iter().all(is_key))
        {
            return Ok(None);
        }
        let error = DataError::needs_operator(format!(
            "table {} has no unique index on the key columns ({}), so an upsert would duplicate a row: add one with \
             ALTER TABLE, or change pk.fields",
            self.table,
            self.names()
        ));
        // A table that the sink created had the records' key. Others may have a longer key on purpose: that of a
        // partitioned table must include the partitioning columns.
        let may_be_own = self.settings.creates && !definition.is_partitioned;
        match definition.is_table && (indexes.is_empty() || may_be_own || definition.lacks_rollback) {
            true => Err(error),
            false => Ok(Some(error)),
        }
    }
}
