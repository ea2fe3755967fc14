//! [`ViewKey`]: rejects a rounded value that materialized views write to the key of another table.

use std::collections::BTreeSet;

use ottla_connect_api::data::Data;
use ottla_connect_api::{DataError, Work};
use serde_json::Value as Json;

use super::catalog::{self, texts};
use super::client::{Client, literal};
use super::column::{Form, split};
use super::expressions::key_columns;
use super::row::{Table, field};
use super::settings::TableName;
use crate::database::conversions::Loss;
use crate::database::precision::Precision;

/// The maximum number of views and underlying tables that are followed from one table.
const MAX_VIEWS: usize = 32;

/// A column from which views compute a key.
#[derive(Debug)]
pub(super) struct ViewKey {
    column: String,
    /// The key's table and column. `None` if a view could not be analyzed.
    target: Option<String>,
    /// Those of the columns to which the views copy the value.
    precisions: Vec<Precision>,
}

impl ViewKey {
    pub(super) fn check(&self, table: &Table<'_>, row: &Data) -> Result<(), DataError> {
        let Some(column) = table.columns.get(&self.column) else { return Ok(()) };
        let Some((schema, value)) = field(row, &self.column) else { return Ok(()) };
        if column.form.precision().iter().chain(&self.precisions).all(|precision| precision.keeps(schema, value)) {
            return Ok(());
        }
        if table.conversions.allows(Loss::Key) {
            return Ok(());
        }
        let key = self.target.as_ref().map_or_else(
            || "may use the rounded value as a key: grant SHOW on the views and their targets".to_owned(),
            |target| format!("writes the rounded value to the key {target}: change the types of the columns"),
        );
        Err(DataError::new(format!(
            "table {}, column {}: a materialized view {key}, or set allow.lossy.keys=true to accept the loss",
            table.name, self.column
        )))
    }
}

/// The columns of a table that determine keys in the targets of its views.
pub(super) async fn keys(client: &Client, table: &TableName) -> Result<Vec<ViewKey>, DataError> {
    let mut search = Search { client, remaining: MAX_VIEWS, failure: None };
    let keys = search.keys(table).await;
    search.failure.map_or_else(|| Ok(keys.unwrap_or_default()), Err)
}

struct Search<'c> {
    client: &'c Client,
    remaining: usize,
    /// A transient error that has outlasted the client's retries.
    failure: Option<DataError>,
}

impl Search<'_> {
    fn observe<T>(&mut self, result: Result<T, DataError>) -> Option<T> {
        result.map_err(|error| self.failure = self.failure.take().or(error.is_retriable().then_some(error))).ok()
    }

    async fn row(&mut self, columns: &str, table: &TableName) -> Option<Vec<Json>> {
        let (database, name) = (literal(&table.database), literal(&table.table));
        let query = format!("SELECT {columns} FROM system.tables WHERE database = {database} AND name = {name}");
        self.observe(self.client.rows(&query).await)?.pop()
    }

    fn keys<'s>(&'s mut self, table: &'s TableName) -> Work<'s, Option<Vec<ViewKey>>> {
        Box::pin(async move {
            let row = self.row("engine, engine_full, dependencies_database, dependencies_table", table).await?;
            let ([engine, full, ..], mut keys) = (texts(&row), Vec::new());
            let mut is_complete = true;
            if let Some(next) = catalog::underlying(table, engine, full) {
                self.remaining = self.remaining.checked_sub(1)?;
                match self.keys(&next).await {
                    Some(found) => keys = found,
                    None => is_complete = false,
                }
            }
            let (databases, names) = (row.get(2)?.as_array()?, row.get(3)?.as_array()?);
            if names.is_empty() && is_complete {
                return Some(keys);
            }
            let columns = self.observe(catalog::describe(self.client, table).await)?;
            let columns: Vec<[&str; 4]> = columns.iter().map(|row| texts(row)).collect();
            for (database, name) in databases.iter().zip(names) {
                let view = TableName { database: database.as_str()?.to_owned(), table: name.as_str()?.to_owned() };
                match self.through(&view, &columns).await {
                    Some(found) => keys.extend(found),
                    None => is_complete = false,
                }
            }
            if !is_complete {
                keys.extend(columns.iter().map(|&[name, ..]| ViewKey {
                    column: name.to_owned(),
                    target: None,
                    precisions: Vec::new(),
                }));
            }
            Some(keys)
        })
    }

    /// The keys that one view computes from the columns of its source.
    async fn through(&mut self, view: &TableName, source: &[[&str; 4]]) -> Option<Vec<ViewKey>> {
        self.remaining = self.remaining.checked_sub(1)?;
        let row = self.row("create_table_query, as_select, toString(uuid)", view).await?;
        let [statement, query, uuid, _] = texts(&row);
        let target = target(view, statement, uuid)?;
        let mut keys = self.keys(&target).await?;
        let key = self.observe(catalog::merging_key(self.client, target.clone()).await)?;
        if key.is_empty() && keys.is_empty() {
            return Some(keys);
        }
        let columns = self.observe(catalog::describe(self.client, &target).await).filter(|rows| !rows.is_empty())?;
        let columns: Vec<[&str; 4]> = columns.iter().map(|row| texts(row)).collect();
        keys.extend(key_columns(&key, &columns).into_iter().map(|name| ViewKey {
            column: name.to_owned(),
            target: Some(format!("{}.{}.{name}", target.database, target.table)),
            precisions: Vec::new(),
        }));
        for key in &mut keys {
            let column = columns.iter().find(|[name, ..]| *name == key.column);
            key.precisions.extend(column.and_then(|[_, kind, ..]| Form::of(kind).precision()));
        }
        trace(&keys, query, source)
    }
}

/// The table that stores the rows of a view.
fn target(view: &TableName, statement: &str, uuid: &str) -> Option<TableName> {
    if let ["CREATE", "MATERIALIZED", "VIEW", _, "TO", name, ..] = split(statement, ' ').collect::<Vec<_>>()[..] {
        let mut parts = split(name, '.').map(|part| part.trim_matches('`').to_owned());
        return Some(TableName { database: parts.next()?, table: parts.next()? });
    }
    let has_uuid = !uuid.trim_matches(['0', '-']).is_empty();
    let table = if has_uuid { format!(".inner_id.{uuid}") } else { format!(".inner.{}", view.table) };
    Some(TableName { database: view.database.clone(), table })
}

/// Replaces the result columns of a query with the source columns that they depend on.
fn trace(keys: &[ViewKey], query: &str, source: &[[&str; 4]]) -> Option<Vec<ViewKey>> {
    let words: Vec<&str> = split(query.strip_prefix("SELECT ")?, ' ').collect();
    let from = words.iter().position(|word| *word == "FROM")?;
    let is_unsupported = |word: &&str| ["ARRAY", "UNION", "REPLACE", "APPLY"].contains(word);
    if words.get(from + 1)?.starts_with('(') || words.iter().any(is_unsupported) {
        return None;
    }
    let list = words.get(..from)?.join(" ");
    let aliases = split(&list, ',').filter_map(|item| item.rsplit_once(" AS "));
    let aliases: Vec<[&str; 4]> =
        aliases.map(|(expression, name)| [name.trim_matches('`'), "", "", expression]).collect();
    let columns = [source, aliases.as_slice()].concat();
    let (mut traced, mut seen) = (Vec::new(), BTreeSet::new());
    for key in keys {
        let alias = aliases.iter().find(|[name, ..]| *name == key.column);
        let expression = alias.map_or(key.column.as_str(), |&[.., expression]| expression);
        for column in key_columns(expression, &columns) {
            let is_copy = split(expression, '.').last().is_some_and(|name| name.trim_matches('`') == column);
            if is_copy || seen.insert((column, &key.target)) {
                let precisions = if is_copy { key.precisions.clone() } else { Vec::new() };
                traced.push(ViewKey { column: column.to_owned(), target: key.target.clone(), precisions });
            }
        }
    }
    Some(traced)
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;
    use std::sync::Arc;

    use ottla_connect_api::config::Config;
    use ottla_env::task::Runtime;
    use ottla_http::{Handler, Incoming, Reply, Request, StatusCode, text};
    use parking_lot::Mutex;

    use super::super::settings::Settings;
    use super::*;
    use crate::testing::serve;

    /// Returns these error codes, and then a table without views.
    #[derive(Debug)]
    struct Mock(Mutex<Vec<u32>>);

    impl Handler for Mock {
        async fn handle(&self, _: IpAddr, _: Request<Incoming>) -> Reply {
            match self.0.lock().pop() {
                Some(code) => text(StatusCode::INTERNAL_SERVER_ERROR, format!("Code: {code}.")),
                None => text(StatusCode::OK, serde_json::json!({ "data": [["Null", "", [], []]] }).to_string()),
            }
        }
    }

    #[test]
    fn a_failed_lookup_is_retried_unless_it_is_forbidden() {
        Runtime::new(1).unwrap().block_on(async {
            for (errors, expected) in [(vec![202], true), (vec![202; 2], false), (vec![497], true)] {
                let http = serve(Arc::new(Mock(Mutex::new(errors)))).await;
                let port = http.address().port().to_string();
                let properties = [("hostname", "127.0.0.1"), ("port", port.as_str()), ("retryCount", "1")];
                let config = Config::from(properties);
                let settings = Settings::new(&config).unwrap();
                assert_eq!(keys(&Client::new(settings.clone()), &settings.table("t")).await.is_ok(), expected);
            }
        });
    }
}
