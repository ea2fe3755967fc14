//! Standard SQL: pull queries and materialized views.
//!
//! ```text
//! Query ── bind ── tree of nodes ── optimize ── lower ── Plan ── run ──┬── topology: the tasks of a view
//!                                                                      └── Batch: a pull query, in memory
//! ```
//!
//! Operators exchange *changes*: a row with a weight, which is positive if copies of the row are added, and negative if
//! they are retracted. `docs/develop/design/materialized-views.md` explains the design.

mod bind;
mod clock;
mod definition;
mod explain;
mod join_order;
mod lower;
mod optimize;
mod plan;
mod reading;
mod run;
#[cfg(test)]
mod tests;
mod time_bounds;
mod topology;

pub(crate) use bind::{Input, Purpose, Reference, chain, operands, references};
pub(crate) use clock::with_resolved_times;
pub(crate) use definition::{Definition, PLAN_VERSION, TopicColumns, ViewInput};
pub(crate) use explain::{Described, explain};
pub(crate) use plan::Plan;
pub(crate) use reading::{Reading, ValueSource};
pub(crate) use run::{Batch, Program, encoding};
pub(crate) use topology::{STAGING_TOPIC, build};

use crate::ast::StandardQuery;
use crate::catalog::{Catalog, StatementError};
use crate::functions::{Registry, Rules};
use crate::size;
use crate::types::SqlType;
use plan::{Kind, Operator};

type Result<T, E = StatementError> = std::result::Result<T, E>;

/// The hidden key column of a view.
pub(crate) const VIEW_KEY: &str = "ROWKEY";
/// The largest record of a view's topics. A row of a join can be larger than any record of its sources.
pub(crate) const MAX_RECORD_BYTES: &str = "8388608";
const LARGE_TYPES: &str = "The combined size of the column types is too large.";

/// Plans a query. `inputs` has an entry for each of its [`references`].
pub(crate) fn plan(
    query: &StandardQuery,
    inputs: &[Input],
    catalog: &Catalog,
    purpose: Purpose,
    functions: &Registry,
) -> Result<Plan> {
    if inputs.len() > Reference::MAX {
        return refuse(format!("A query can read at most {} sources.", Reference::MAX));
    }
    let functions = functions.with_rules(Rules::Standard);
    let mut bound = bind::bind(query, inputs, catalog, purpose, functions)?;
    optimize::optimize(&mut bound, purpose, functions)?;
    let parameters = std::mem::take(&mut bound.parameters);
    let plan = Plan { parameters, ..lower::lower(bound, inputs, purpose) };
    let (mut bytes, mut all) = (0, plan.operators.iter().flat_map(|operator| &operator.columns));
    all.try_for_each(|column| add_size(&mut bytes, &column.1))?;
    if size::of_columns(&plan.fields()).is_none() {
        return refuse(LARGE_TYPES);
    }
    let gets_retractions =
        |operator: &&Operator| operator.inputs.iter().any(|input| !plan.operators[*input].is_append_only);
    for Operator { kind, .. } in plan.operators.iter().filter(gets_retractions) {
        if matches!(kind, Kind::Session { .. }) {
            return refuse(
                "SESSION requires rows that are never updated or deleted. Apply it to a stream, before any aggregation or outer join.",
            );
        }
        if kind.is_volatile() {
            return refuse("RANDOM and UUID cannot follow an outer join, a subquery in an expression, or LIMIT.");
        }
    }
    Ok(plan)
}

/// Adds the size of a column's type to that of a plan.
fn add_size(bytes: &mut usize, sql_type: &SqlType) -> Result<()> {
    *bytes += size::of_type(sql_type).unwrap_or(size::MAX_PLAN);
    if *bytes < size::MAX_PLAN { Ok(()) } else { refuse(LARGE_TYPES) }
}

fn refuse<T>(message: impl Into<String>) -> Result<T> {
    Err(StatementError::new(message))
}
