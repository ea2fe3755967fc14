//! [`Evaluator`]: an expression of a step, whose errors go to the processing log.

use std::sync::Arc;

use super::Build;
use super::log::Logger;
use crate::catalog::Schema;
use crate::expression::{Compiled, Scope, ValueChecks};
use crate::functions::{FunctionError, limit};
use crate::planner::RowScope;
use crate::types::SqlType;
use crate::value::Value;

/// The row of a step, with the checks of its query.
pub(super) struct StepScope<'a> {
    row: RowScope<'a>,
    checks: Option<Arc<ValueChecks>>,
}

impl Scope for StepScope<'_> {
    fn column(&self, source: Option<&str>, name: &str) -> Option<(usize, SqlType)> {
        self.row.column(source, name)
    }

    fn value_checks(&self) -> Option<Arc<ValueChecks>> {
        self.checks.clone()
    }
}

impl Build<'_> {
    pub(super) fn row_scope<'s>(&self, schema: &'s Schema) -> StepScope<'s> {
        StepScope { row: RowScope(schema), checks: self.environment.log.value_checks() }
    }
}

/// An expression of a step, whose errors go to the processing log.
#[derive(Debug)]
pub(super) struct Evaluator {
    pub(super) compiled: Compiled,
    pub(super) logger: Logger,
    /// What the log says if the expression fails.
    pub(super) message: String,
}

/// The values of expressions, which have one budget together.
#[inline]
pub(super) fn evaluate_all(expressions: &[Evaluator], row: &[Value]) -> Vec<Value> {
    limit::of_row(|| expressions.iter().map(|expression| expression.evaluate(row)).collect())
}

impl Evaluator {
    /// The value of a row; none if the expression fails.
    pub(super) fn try_evaluate(&self, row: &[Value]) -> Option<Value> {
        let report = |error: &FunctionError| self.logger.record(row, self.message.clone(), Some(error.to_string()));
        match self.compiled.evaluate_reporting(row, &report) {
            Ok(value) => Some(value),
            Err(error) => {
                report(&error);
                None
            }
        }
    }

    /// The value of a row; null if the expression fails.
    #[inline]
    pub(super) fn evaluate(&self, row: &[Value]) -> Value {
        match self.compiled.column() {
            Some(place) => row.get(place).cloned(),
            None => self.try_evaluate(row),
        }
        .unwrap_or(Value::Null)
    }

    /// Whether a condition is true.
    pub(super) fn is_true(&self, row: &[Value]) -> bool {
        matches!(self.evaluate(row), Value::Boolean(true))
    }
}
