//! Expressions: their types, and closures that compute them from a row.
//!
//! ```text
//! ast::Expression ── compile, with a Scope and a Registry ── Compiled ── evaluate(row) ── Value
//! ```
//!
//! Names and types are settled by [`compile`]. By default:
//!
//! * A comparison with null is false, and so is `IN`.
//! * Arithmetic, `AND`, `OR`, `NOT`, `LIKE` and the conditions of `CASE` treat null as an unknown value.
//! * An error makes the expression null. It ends earlier at a `CAST`, at an element of a constructor, and at an
//!   argument that is a call or a field: that part is null.
//!
//! The [`Registry`] carries the rules of the statement, which differ for older stored queries. Under the rules of
//! standard SQL, `postgres` replaces most operators and conversions, and every error fails the whole expression.

mod arithmetic;
mod call;
mod cast;
mod checks;
mod coercion;
mod comparison;
mod compiler;
mod constructor;
pub(crate) mod decimal;
mod error;
mod like;
mod mode;
mod node;
mod postgres;
mod predicate;
mod standard;
mod temporal;
#[cfg(test)]
pub(crate) mod tests;
mod text;
mod text_order;

use std::fmt;
use std::sync::Arc;

pub(crate) use arithmetic::overflow;
pub use cast::{Conversion, conversion};
pub(crate) use checks::COMPARED_AS_TEXT;
#[doc(hidden)]
pub use checks::ValueChecks;
pub use error::TypeError;
pub(crate) use postgres::{comparison_key, standard_conversion, standard_text};
pub use text::to_text;

use crate::ast::Expression;
use crate::functions::{FunctionError, Registry, limit};
use crate::types::SqlType;
use crate::value::Value;

use compiler::Compiler;
use node::{Context, Node};

/// The columns that an expression may name.
pub trait Scope {
    /// The place of a column in the row, and its type. `source` is the name or alias before the point.
    fn column(&self, source: Option<&str>, name: &str) -> Option<(usize, SqlType)>;

    /// Whether operands of mixed types are converted instead of refused.
    #[doc(hidden)]
    fn is_analytic(&self) -> bool {
        false
    }

    /// The checks of the query, if it is a pull or push query.
    #[doc(hidden)]
    fn value_checks(&self) -> Option<Arc<ValueChecks>> {
        None
    }
}

/// An expression that is ready for rows.
pub struct Compiled {
    sql_type: Option<SqlType>,
    /// The type of the value. That of a table function is an array of its rows.
    written: Option<SqlType>,
    node: Node,
    /// The place of the column, if the expression is only its name.
    column: Option<usize>,
}

impl fmt::Debug for Compiled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Compiled").field("sql_type", &self.sql_type).finish_non_exhaustive()
    }
}

/// Settles the names and types of an expression. Aggregate functions and table functions are computed elsewhere, and
/// are errors here.
pub fn compile(expression: &Expression, scope: &dyn Scope, registry: &Registry) -> Result<Compiled, TypeError> {
    let checks = scope.value_checks();
    let typed = Compiler::new(scope, registry, checks.as_ref()).compile(expression)?;
    let column = match expression {
        Expression::Column { source, name } => scope.column(source.as_deref(), name).map(|(place, _)| place),
        _ => None,
    };
    let sql_type = typed.sql_type().cloned();
    Ok(Compiled { written: sql_type.clone(), sql_type, node: typed.node, column })
}

/// Settles a call of a table function. Its type is that of a row, its value an array of them.
pub fn compile_table_function(
    expression: &Expression,
    scope: &dyn Scope,
    registry: &Registry,
) -> Result<Compiled, TypeError> {
    let checks = scope.value_checks();
    let (sql_type, node) = Compiler::new(scope, registry, checks.as_ref()).table_function(expression)?;
    Ok(Compiled { written: Some(SqlType::array(sql_type.clone())), sql_type: Some(sql_type), node, column: None })
}

impl Compiled {
    /// The type; none for `NULL`.
    #[must_use]
    pub fn sql_type(&self) -> Option<&SqlType> {
        self.sql_type.as_ref()
    }

    /// The place of the column, if the expression is only its name.
    pub(crate) fn column(&self) -> Option<usize> {
        self.column
    }

    /// Makes the name of a column an expression like others, whose value counts in the budget of the row.
    pub(crate) fn count_as_copy(&mut self) {
        self.column = None;
    }

    /// Computes the value for a row.
    pub fn evaluate(&self, row: &[Value]) -> Result<Value, FunctionError> {
        self.evaluate_reporting(row, &|_| {})
    }

    /// The same. `report` gets the errors that make only a part of the value null.
    pub fn evaluate_reporting(&self, row: &[Value], report: &dyn Fn(&FunctionError)) -> Result<Value, FunctionError> {
        limit::of_row(|| {
            let value = (self.node)(&Context { row, frame: None, report })?;
            self.written.as_ref().map_or(Ok(()), |sql_type| limit::column(&value, sql_type)).map(|()| value)
        })
    }
}
