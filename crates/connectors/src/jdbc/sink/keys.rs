//! [`KeyCheck`]: prevents a MySQL statement from changing a row whose key differs from the record's.
//!
//! `ON DUPLICATE KEY UPDATE` changes the row that conflicts in any unique index, and the default collations ignore
//! case. Where the table makes this possible, the statement compares the keys and fails if they differ.

use ottla_connect_api::DataError;

use super::super::dialect::{Dialect, MYSQL_FAIL, MYSQL_OVERWRITES, Sql};
use super::catalog::{Column, Definition};
use super::settings::Settings;
use crate::database::conversions::Loss;
use crate::warnings;

/// The key columns of a statement, and their table.
#[derive(Debug)]
pub(super) struct KeyCheck<'k> {
    pub(super) settings: &'k Settings,
    pub(super) sql: Sql,
    pub(super) table: &'k str,
    pub(super) definition: &'k Definition,
    pub(super) keys: &'k [&'k str],
}

impl KeyCheck<'_> {
    fn compares_bytes(&self, column: &Column) -> bool {
        let conversions = &self.settings.conversions;
        if column.merges_strings && conversions.allows(Loss::Key) {
            conversions.column(self.table, &column.name).warn(warnings::KEY_COLLATION);
        }
        column.merges_strings && !conversions.allows(Loss::Key)
    }

    /// The condition that the conflicting row of an upsert must meet, unless the table's indexes guarantee it.
    pub(super) fn of_upsert(&self) -> Result<Option<String>, DataError> {
        if self.sql.dialect != Dialect::Mysql {
            return Ok(None);
        }
        self.require_unique_key()?;
        let indexes = &self.definition.unique_keys;
        let is_key = |(name, is_prefix): &(String, bool)| {
            !*is_prefix && self.keys.iter().any(|key| key.eq_ignore_ascii_case(name))
        };
        let is_exact = |index: &[(String, bool)]| index.len() == self.keys.len() && index.iter().all(is_key);
        let allows_loss = self.settings.conversions.allows(Loss::Key);
        let allows_secondary = allows_loss && indexes.len() > 1 && indexes.iter().any(|index| is_exact(index));
        for index in indexes.iter().filter(|index| allows_secondary && !is_exact(index)) {
            let columns: Vec<&str> = index.iter().map(|(name, _)| name.as_str()).collect();
            self.settings.conversions.column(self.table, &columns.join(", ")).warn(warnings::SECONDARY_INDEX);
        }
        let mut same_key = Vec::new();
        for key in self.keys {
            let Some(column) = self.definition.column(self.sql, key) else { continue };
            let (name, whole) = (self.sql.name(key), (column.name.clone(), false));
            // A view has no indexes in the catalog.
            let is_in_every_index = !indexes.is_empty() && indexes.iter().all(|index| index.contains(&whole));
            if self.compares_bytes(column) || !(is_in_every_index || allows_secondary) {
                if allows_loss {
                    self.settings.conversions.column(self.table, key).warn(warnings::KEY_UNCHECKED);
                } else if !column.is_readable {
                    self.settings.conversions.column(self.table, key).warn(warnings::KEY_UNREADABLE);
                }
            }
            if column.is_readable && column.merges_strings {
                same_key.push(format!("CAST({name} AS BINARY)<=>CAST(VALUES({name}) AS BINARY)"));
            } else if column.is_readable && !is_in_every_index {
                same_key.push(format!("{name}<=>VALUES({name})"));
            }
        }
        let same_key = (!same_key.is_empty()).then(|| same_key.join(" AND "));
        Ok(same_key.map(|same_key| match allows_loss {
            // This term is always true, and counts the overwritten rows.
            true => format!("IF({same_key},1,{MYSQL_OVERWRITES}:={MYSQL_OVERWRITES}+1)"),
            false => format!("({same_key})"),
        }))
    }

    /// Without a unique index on the key, an upsert can add a second row for it.
    fn require_unique_key(&self) -> Result<(), DataError> {
        let is_key = |(name, _): &(String, bool)| self.keys.iter().any(|key| key.eq_ignore_ascii_case(name));
        let indexes = &self.definition.unique_keys;
        if indexes.iter().any(|index| index.iter().all(is_key)) {
            return Ok(());
        }
        let (table, keys) = (self.table, self.keys.join(", "));
        // A table that the sink created had the records' key. Others may have a longer key on purpose: that of a
        // partitioned table must include the partitioning columns.
        let may_be_own = self.settings.creates && !self.definition.is_partitioned;
        if may_be_own && !self.settings.conversions.allows(Loss::Key) && !indexes.is_empty() {
            return Err(DataError::needs_operator(format!(
                "table {table} has no unique index on the key columns ({keys}), so an upsert can duplicate a row: \
                 change its primary key with ALTER TABLE, or set auto.create=false if the key differs on purpose"
            )));
        }
        let columns = self.settings.conversions.column(table, &keys);
        columns.warn(warnings::KEY_NOT_UNIQUE);
        Ok(())
    }

    /// A suffix for the WHERE clause of an UPDATE or DELETE.
    pub(super) fn of_where(&self, deletes: bool) -> String {
        let differs = |(key, number): (&&str, usize)| {
            let column = self.definition.column(self.sql, key).filter(|column| self.compares_bytes(column))?;
            let (name, value) = (self.sql.name(key), self.sql.place(number));
            let value = if column.kind.is_padded() { format!("RTRIM({value})") } else { value };
            Some(format!("CAST(CONVERT({name} USING utf8mb4) AS BINARY)<>CAST({value} AS BINARY)"))
        };
        let differences: Vec<String> = self.keys.iter().zip(1..).filter_map(differs).collect();
        if differences.is_empty() {
            return String::new();
        }
        // After a key changes from bob to Bob, the delete for bob can arrive last, or be read again.
        if deletes {
            self.settings.conversions.column(self.table, &self.keys.join(", ")).warn(warnings::EXACT_DELETES);
            return format!(" AND NOT ({})", differences.join(" OR "));
        }
        // The key comparison is repeated, because the server can evaluate the terms of a WHERE clause in any order.
        format!(" AND IF({} AND ({}),{MYSQL_FAIL},1)", self.sql.pairs(self.keys, 1, " AND "), differences.join(" OR "))
    }
}
