//! Standard SQL over several sources: materialized views, and pull queries with joins, unions or window functions.
//!
//! ```text
//! Syntax ── bind ── tree of nodes ── optimize ── lower ── Plan ── run ──┬── topology: the tasks of a view
//!                                                                       └── a pull query, in memory
//! ```
//!
//! Operators exchange *changes*: a row with a weight, which is positive if copies of the row are added, and negative if
//! they are retracted. `docs/develop/design/materialized-views.md` explains the design.

mod bind;
mod definition;
mod explain;
mod lower;
mod optimize;
mod plan;
mod run;
#[cfg(test)]
mod tests;
mod time_bounds;
mod topology;

pub(crate) use bind::{Input, Purpose, source_names};
pub(crate) use definition::{Definition, PLAN_VERSION, TopicColumns, ViewInput};
pub(crate) use explain::{Described, explain};
pub(crate) use plan::Plan;
pub(crate) use run::{Dataflow, Effect, NoStore, Program, sort_key};
pub(crate) use topology::build;

use crate::ast::relational::Syntax;
use crate::catalog::StatementError;
use crate::functions::{Registry, Rules};

type Result<T, E = StatementError> = std::result::Result<T, E>;

/// The hidden key column of a view.
pub(crate) const VIEW_KEY: &str = "ROWKEY";

/// Plans a query. `inputs` has an entry for each of its [`source_names`].
pub(crate) fn plan(syntax: &Syntax, inputs: &[Input], purpose: Purpose, functions: &Registry) -> Result<Plan> {
    // As in a scan, only a query that reads no stream or table has the standard rules for casts and decimals.
    let is_standard = inputs.iter().all(|input| input.is_topic);
    let functions = functions.with_rules(rules(is_standard));
    let mut bound = bind::bind(syntax, inputs, purpose, functions)?;
    optimize::optimize(&mut bound)?;
    let plan = Plan { is_standard, ..lower::lower(bound, inputs, purpose) };
    let mut sessions = plan.operators.iter().filter(|operator| matches!(operator.kind, plan::Kind::Session { .. }));
    if sessions.any(|session| !plan.operators[session.inputs[0]].is_append_only) {
        return refuse(
            "SESSION requires rows that are never updated or deleted. Apply it to a stream, before any aggregation or outer join.",
        );
    }
    Ok(plan)
}

fn rules(is_standard: bool) -> Rules {
    Rules::Latest.for_analytic_pull(is_standard)
}

fn refuse<T>(message: impl Into<String>) -> Result<T> {
    Err(StatementError::new(message))
}
