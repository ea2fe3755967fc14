//! [`Collations`]: the columns of a PostgreSQL or SQLite table in which different strings can be equal.
//!
//! The database compares each such key with the stored one, so the result does not depend on the worker's memory.

use ottla_connect_api::DataError;

use super::super::database::Database;
use super::super::dialect::{Dialect, Sql};
use super::super::table::TableName;
use super::super::value::Cell;

/// Returns the fields of [`Comparison`]. A domain has the output function of its base type.
/// `collisdeterministic` is read from JSON because it is missing before PostgreSQL 12.
const POSTGRES: &str = "SELECT parts.id, attname::text, \
      CASE WHEN proname = 'citextout' THEN format('OPERATOR(%s.=)', pronamespace::regnamespace) ELSE '=' END, \
      CASE WHEN row_to_json(c)->>'collisdeterministic' = 'false' \
        THEN format('COLLATE %s.%I', collnamespace::regnamespace, collname) ELSE '' END \
    FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_type t ON t.oid = atttypid \
    JOIN pg_catalog.pg_proc p ON p.oid = typoutput \
    CROSS JOIN LATERAL (SELECT ''::text, attcollation UNION ALL \
      SELECT indexrelid::text, indcollation[n] FROM pg_catalog.pg_index, generate_subscripts(indcollation, 1) n \
      WHERE indrelid = attrelid AND indisunique AND indpred IS NULL AND indkey[n] = attnum) parts(id, collation_id) \
    LEFT JOIN pg_catalog.pg_collation c ON c.oid = collation_id \
    WHERE attrelid = to_regclass($1) AND attnum > 0 ORDER BY 1, 2";
/// The catalog omits the collations of columns, so all columns are candidates if the table declares any.
const SQLITE: &str = "SELECT list.name, coalesce(part.name, ''), '=', \
      iif(upper(coll) IN ('NOCASE', 'RTRIM'), 'COLLATE ' || coll, '') \
    FROM pragma_index_list(?1) list, pragma_index_xinfo(list.name) part WHERE [unique] AND NOT partial AND key \
    UNION ALL SELECT '', info.name, '=', 'COLLATE NOCASE' FROM sqlite_master master, pragma_table_info(?1) info \
    WHERE master.name = ?1 COLLATE NOCASE AND sql LIKE '%collate%' ORDER BY 1, 2";

/// How a unique index compares a column.
#[derive(Debug, PartialEq, Eq)]
struct Comparison {
    /// Empty for the column's own comparison.
    index: String,
    column: String,
    operator: String,
    /// A COLLATE clause, unless the collation distinguishes all strings.
    collation: String,
}

impl Comparison {
    fn merges(&self) -> bool {
        self.operator != "=" || !self.collation.is_empty()
    }
}

/// The comparisons of a table.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Collations {
    /// Sorted by index. Empty if all of them are exact.
    comparisons: Vec<Comparison>,
    /// Whether the user cannot read them from the catalog.
    pub(super) are_unknown: bool,
}

impl Collations {
    pub(super) async fn read(database: &mut Database, sql: Sql, table: &TableName) -> Result<Self, DataError> {
        let rows = match sql.dialect {
            Dialect::Postgres => database.optional_catalog(POSTGRES, vec![Cell::Text(sql.table(table))]).await?,
            Dialect::Sqlite => database.optional_catalog(SQLITE, vec![Cell::Text(table.name.clone())]).await?,
            Dialect::Mysql => Some(Vec::new()),
        };
        let Some(rows) = rows else { return Ok(Self { comparisons: Vec::new(), are_unknown: true }) };
        let rows = rows.into_iter().filter_map(|row| <[String; 4]>::try_from(row).ok());
        let all: Vec<_> = rows
            .map(|[index, column, operator, collation]| Comparison { index, column, operator, collation })
            .collect();
        Ok(if all.iter().any(Comparison::merges) {
            Self { comparisons: all, are_unknown: false }
        } else {
            Self::default()
        })
    }

    /// The conditions that a key selects a row, and that the row's own key differs, if a row can meet both.
    /// `keys` are the columns, each with the expression for its value.
    pub(super) fn conditions(
        &self,
        sql: Sql,
        keys: &[(&str, String)],
        upserts: bool,
    ) -> Option<(Vec<String>, Vec<String>)> {
        // An upsert compares keys as its index does. A view has no indexes in the catalog.
        let uses_index = upserts && self.comparisons.iter().any(|part| !part.index.is_empty());
        let groups = self.comparisons.chunk_by(|one, next| one.index == next.index);
        groups.filter(|parts| !uses_index || parts.len() == keys.len()).find_map(|parts| {
            let (mut equal, mut different) = (Vec::new(), Vec::new());
            for (key, value) in keys {
                let part = parts.iter().find(|part| part.column == *key && part.index.is_empty() != uses_index)?;
                let name = Sql { quotes: true, ..sql }.name(key);
                equal.push(match upserts {
                    true => format!("{name} {} {} {value}", part.collation, part.operator),
                    false => format!("{name}={value}"),
                });
                if part.merges() {
                    different.push(match sql.dialect {
                        Dialect::Postgres => format!("{name}::text COLLATE \"C\"<>{value}::text"),
                        _ => format!("{name} COLLATE BINARY<>{value}"),
                    });
                }
            }
            (!different.is_empty()).then_some((equal, different))
        })
    }
}
