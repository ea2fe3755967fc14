//! Reads the columns of a table, and finds those by which its engine merges rows.

use ottla_connect_api::DataError;
use serde_json::Value as Json;

use super::client::{Client, literal};
use super::column::{Column, Columns, split};
use super::expressions::{exact_routes, generates, key_columns, key_parts};
use super::settings::TableName;

/// The longest chain of tables that is followed, such as `Buffer`, `Distributed` and `ReplacingMergeTree`.
const MAX_TABLES: usize = 4;
/// Parts of the names of engines that combine the values of merged rows.
const AGGREGATING: [&str; 3] = ["Summing", "Aggregating", "Graphite"];

/// What a table engine does with rows that have equal keys.
#[derive(Debug, PartialEq, Eq)]
enum Engine {
    Keeps,
    /// With the expressions of the key, separated by commas.
    Merges(String),
    /// Another table stores the rows.
    Forwards(TableName),
}

impl Engine {
    /// Parses a row of `system.tables`.
    fn parse(database: &str, [name, full, sorting_key, primary_key]: [&str; 4]) -> Self {
        let call = split(full, ' ').next().and_then(|call| call.strip_suffix(')')?.split_once('('));
        let arguments: Vec<&str> = split(call.unwrap_or_default().1, ',').collect();
        let unquoted = |text: &str| text.trim_matches(['\'', '`']).to_owned();
        match (name, arguments.as_slice()) {
            ("MergeTree" | "ReplicatedMergeTree" | "SharedMergeTree", _) => Self::Keeps,
            _ if name.ends_with("MergeTree") => Self::Merges(sorting_key.to_owned()),
            ("EmbeddedRocksDB" | "KeeperMap" | "Redis", _) => Self::Merges(primary_key.to_owned()),
            ("Join", [strictness, _, key @ ..]) if strictness.eq_ignore_ascii_case("any") => {
                Self::Merges(key.join(","))
            }
            ("Distributed", [_, other, table, ..]) | ("Buffer", [other, table, ..]) => {
                let database = if *other == "''" { database.to_owned() } else { unquoted(other) };
                Self::Forwards(TableName { database, table: unquoted(table) })
            }
            _ => Self::Keeps,
        }
    }
}

pub(super) fn texts(row: &[Json]) -> [&str; 4] {
    std::array::from_fn(|index| row.get(index).and_then(Json::as_str).unwrap_or_default())
}

/// The table to which a `Buffer` or `Distributed` table passes its rows.
pub(super) fn underlying(table: &TableName, engine: &str, full: &str) -> Option<TableName> {
    match Engine::parse(&table.database, [engine, full, "", ""]) {
        Engine::Forwards(next) => Some(next),
        _ => None,
    }
}

/// The name, type, default kind and default expression of each column, and the server's time zone.
pub(super) async fn describe(client: &Client, table: &TableName) -> Result<Vec<Vec<Json>>, DataError> {
    let (database, name) = (literal(&table.database), literal(&table.table));
    let query = format!(
        "SELECT name, type, default_kind, default_expression, timezone() FROM system.columns \
         WHERE database = {database} AND table = {name}"
    );
    client.rows(&query).await
}

/// The columns that an insert can set. A table that is missing, or not visible to the user, has none.
pub(super) async fn columns(client: &Client, table: &TableName) -> Result<Columns, DataError> {
    let rows = describe(client, table).await?;
    let (key, identity) = merging_key(client, table.clone()).await?;
    let zone = rows.first().and_then(|row| row.get(4)?.as_str()).unwrap_or_default();
    let rows: Vec<[&str; 4]> = rows.iter().map(|row| texts(row)).collect();
    let (keys, mut identity) = (key_columns(&key, &rows), key_parts(&identity, &rows));
    let mut routes = exact_routes(&key, &rows);
    let is_computed = |kind: &str| ["MATERIALIZED", "ALIAS"].contains(&kind);
    // Such a key is known only to the server.
    if rows
        .iter()
        .any(|&[name, _, kind, default]| identity.contains_key(name) && is_computed(kind) && generates(default))
    {
        identity.clear();
    }
    let stored = rows.iter().filter(|[_, _, kind, _]| !is_computed(kind));
    let columns = stored.map(|&[name, kind, _, default]| {
        let (is_key, identity) = (keys.contains(name), identity.remove(name).unwrap_or_default());
        let zone = kind.split('\'').nth(1).unwrap_or(zone).to_owned();
        let (routes, is_generated) = (routes.remove(name).unwrap_or_default(), generates(default));
        (name.to_owned(), Column { is_key, routes, identity, zone, is_generated, ..Column::new(kind) })
    });
    Ok(columns.collect())
}

/// The key by which rows are merged, and the expressions that are equal if one row replaces another. Both may be empty.
pub(super) async fn merging_key(client: &Client, mut table: TableName) -> Result<(String, String), DataError> {
    for _ in 0..MAX_TABLES {
        let (database, name) = (literal(&table.database), literal(&table.table));
        // The server grants access to system.tables together with system.columns.
        let query = format!(
            "SELECT engine, engine_full, sorting_key, primary_key, partition_key FROM system.tables \
             WHERE database = {database} AND name = {name}"
        );
        let rows = client.rows(&query).await?;
        let text = |index: usize| rows.first().and_then(|row| row.get(index)?.as_str()).unwrap_or_default();
        match rows.first().map_or(Engine::Keeps, |row| Engine::parse(&table.database, texts(row))) {
            Engine::Keeps => break,
            Engine::Merges(key) if AGGREGATING.iter().any(|name| text(0).contains(name)) => {
                return Ok((key, String::new()));
            }
            Engine::Merges(key) => return Ok((key.clone(), format!("{key},{}", text(4)))),
            Engine::Forwards(next) => table = next,
        }
    }
    Ok((String::new(), String::new()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_some_engines_merge_rows() {
        let forwards = |database: &str| Engine::Forwards(TableName { database: database.into(), table: "t".into() });
        for (full, expected) in [
            ("ReplicatedMergeTree('/t', 'r') ORDER BY (a, b)", Engine::Keeps),
            ("SharedReplacingMergeTree('/t', 'r') ORDER BY (a, b)", Engine::Merges("a, b".into())),
            ("KeeperMap('/t') PRIMARY KEY a", Engine::Merges("a".into())),
            ("Join(ANY, LEFT, c, d)", Engine::Merges("c,d".into())),
            ("Join(ALL, LEFT, c)", Engine::Keeps),
            ("Memory", Engine::Keeps),
            ("Distributed('all', 'other', 't', rand()) SETTINGS fsync_after_insert = 1", forwards("other")),
            ("Distributed(all, '', t)", forwards("own")),
        ] {
            assert_eq!(Engine::parse("own", [full.split('(').next().unwrap(), full, "a, b", "a"]), expected, "{full}");
        }
    }
}
