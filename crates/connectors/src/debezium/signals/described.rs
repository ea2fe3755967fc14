//! [`Described`]: the columns that an incremental snapshot selects from a table, and orders its rows by.

use std::sync::Arc;

use super::super::names::TableId;
use super::incremental::Tables;
use super::query::KeyColumn;

/// A table that chunks are read from.
#[derive(Debug)]
pub(crate) struct Described<T> {
    pub(crate) table: Arc<T>,
    /// Its columns and its name in SQL: `a, b FROM t`.
    pub(super) from: String,
    /// The columns by which its rows are ordered. A table without any cannot be read in chunks.
    pub(crate) key: Vec<KeyColumn>,
    /// Whether the database guarantees that no two rows have the same key.
    pub(super) is_unique: bool,
    /// The names of the columns that tell rows apart.
    pub(super) identity: Vec<String>,
}

impl<T> Described<T> {
    /// Orders rows by the surrogate key, or else by the primary key, or else by `message.key.columns`. `columns` are
    /// all those of the table, and `quote` quotes the name of one.
    pub(crate) fn new<D: Tables<Table = T>>(
        id: &TableId,
        table: Arc<T>,
        columns: &[KeyColumn],
        primary_key: &[String],
        surrogate: Option<&str>,
        quote: fn(&str) -> String,
    ) -> Self {
        let shape = D::shape(&table);
        let find = |name: &str| {
            let exact = columns.iter().find(|column| column.name == name);
            exact.or_else(|| columns.iter().find(|column| column.name.eq_ignore_ascii_case(name))).cloned()
        };
        let key: Vec<KeyColumn> = match surrogate {
            Some(name) => find(name).into_iter().collect(),
            None if primary_key.is_empty() => shape.key_columns().filter_map(find).collect(),
            None => primary_key.iter().filter_map(|name| find(name)).collect(),
        };
        let is_unique = surrogate.is_none() && !primary_key.is_empty() && !key.iter().any(|column| column.is_optional);
        let is_selected =
            |column: &KeyColumn| shape.uses(&column.name) || primary_key.contains(&column.name) || key.contains(column);
        let identity = if primary_key.is_empty() {
            columns.iter().filter(|column| is_selected(column)).map(|column| column.name.clone()).collect()
        } else {
            primary_key.to_vec()
        };
        // The user may lack the privilege for an excluded column. NULL keeps the other columns at their indexes.
        let select = |column: &KeyColumn| if is_selected(column) { quote(&column.name) } else { "NULL".to_owned() };
        let from = format!("{} FROM {}", columns.iter().map(select).collect::<Vec<_>>().join(", "), D::quoted(id));
        Self { table, from, key, is_unique, identity }
    }
}
