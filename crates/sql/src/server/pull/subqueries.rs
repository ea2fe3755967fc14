//! Scalar subqueries. Each runs as a scan of its own before the query that contains it, which gets it as a constant.

use std::sync::Arc;

use ottla_env::diagnostic::Diagnostic;
use serde_json::Value as Json;
use tokio::sync::mpsc;

use super::Asked;
use crate::ast::{Expression, Query};
use crate::parser::LENGTH_MAX;
use crate::planner::with_values;
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::rest::{Item, Rows};
use crate::server::warnings::prefixed;
use crate::value::Value;

/// The maximum total size of the values, which become part of the statement.
const MAX_BYTES: usize = LENGTH_MAX;

impl Engine {
    /// Runs the scalar subqueries of a statement, and then starts its query.
    pub(super) async fn pull_with_subqueries(self: &Arc<Self>, asked: Asked<'_>, query: &Query) -> Result<Rows, Fault> {
        let (mut values, mut warnings, mut bytes) = (Vec::new(), Vec::new(), 0);
        for (inner, clauses) in &asked.clauses.scalars {
            let (inner, clauses) = with_values(inner, clauses, &values);
            let mut rows = Box::pin(self.pull_resolved(Asked { clauses: &clauses, ..asked }, &inner)).await?;
            let sql_type = match rows.columns.as_slice() {
                [only] => only.field.sql_type.clone(),
                all => {
                    let message = format!("A subquery in an expression must return one column, not {}", all.len());
                    return Err(Fault::statement(message));
                }
            };
            let value = only_value(&mut rows, asked.progress).await?;
            bytes += value.weight();
            if bytes > MAX_BYTES {
                return Err(Fault::statement(format!("The values of the subqueries exceed {MAX_BYTES} bytes")));
            }
            // The cast gives a type to a null, an array, a map or a struct.
            values.push(Expression::Cast(Box::new(Expression::Literal(value)), sql_type));
            warnings.append(&mut rows.warnings);
        }
        let (query, clauses) = with_values(query, asked.clauses, &values);
        let mut rows = Box::pin(self.pull_resolved(Asked { clauses: &clauses, ..asked }, &query)).await?;
        add_warnings(&mut rows.warnings, warnings);
        Ok(rows)
    }
}

/// Adds those warnings of subqueries that are new.
fn add_warnings(all: &mut Vec<Diagnostic>, of_subqueries: Vec<Diagnostic>) {
    for warning in of_subqueries {
        let located = prefixed("In a subquery", warning.clone());
        if !all.contains(&warning) && !all.contains(&located) {
            all.push(located);
        }
    }
}

/// The value of a result with one column, or null if it has no row. Later warnings are added to those of `rows`.
async fn only_value(rows: &mut Rows, progress: Option<&mpsc::Sender<Item>>) -> Result<Value, Fault> {
    let mut found = None;
    while let Some(item) = rows.items.recv().await {
        match item {
            Item::Row(mut row) if found.is_none() => found = row.pop(),
            Item::Row(_) => {
                return Err(Fault::statement(
                    "A subquery in an expression returned more than one row. Use an aggregate function, or ORDER BY \
                     with LIMIT 1",
                ));
            }
            Item::Warning(warning) => rows.warnings.push(*warning),
            Item::Status(status) => {
                if let Some((reports, report)) = progress.zip(as_preparation(&status)) {
                    // A slow client misses reports.
                    let _ = reports.try_send(report);
                }
            }
            Item::End(_) => return Ok(found.unwrap_or(Value::Null)),
            Item::Error(message) => return Err(Fault::server(message)),
            // A scan sends neither.
            Item::Text(_) | Item::Tombstone(_) => break,
        }
    }
    Err(Fault::server("The query failed with an internal error"))
}

/// The progress of a subquery as that of the statement, whose columns are not known yet. `None` for a summary.
fn as_preparation(status: &str) -> Option<Item> {
    let status: Json = serde_json::from_str(status).ok()?;
    let progress = &status["progress"];
    Some(Item::preparation("subquery", progress["recordsRead"].as_u64()?, progress["recordsTotal"].as_u64()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::causes::Causes;

    #[test]
    fn the_progress_of_a_subquery_has_a_phase() {
        let converted = |item| if let Item::Status(status) = item { as_preparation(&status) } else { None };
        assert_eq!(converted(Item::progress(3, 8, 0)), Some(Item::preparation("subquery", 3, 8)));
        assert_eq!(converted(Item::summary(8, &Causes::default())), None);
    }
}
