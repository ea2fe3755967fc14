//! [`Evaluator`]: compiles and evaluates the expressions of a scan.

use std::cell::RefCell;
use std::sync::Arc;

use crate::ast::Expression;
use crate::catalog::StatementError;
use crate::causes::Causes;
use crate::expression::{Compiled, Scope, ValueChecks, compile};
use crate::functions::{FunctionError, Registry};
use crate::types::{Field, SqlType};
use crate::value::Value;

/// The columns of a row.
pub(super) struct Columns<'a> {
    pub(super) fields: Vec<Field>,
    pub(super) functions: &'a Registry,
    pub(super) is_analytic: bool,
    pub(super) checks: Option<Arc<ValueChecks>>,
}

impl Scope for Columns<'_> {
    fn column(&self, _: Option<&str>, name: &str) -> Option<(usize, SqlType)> {
        let (index, field) = self.fields.iter().enumerate().find(|(_, field)| field.name == name)?;
        Some((index, field.sql_type.clone()))
    }

    fn is_analytic(&self) -> bool {
        self.is_analytic
    }

    fn value_checks(&self) -> Option<Arc<ValueChecks>> {
        self.checks.clone()
    }
}

impl Columns<'_> {
    pub(super) fn compile(&self, expressions: &[Expression]) -> Result<Vec<Compiled>, StatementError> {
        let (mut all, mut is_named) = (Vec::new(), vec![false; self.fields.len()]);
        for expression in expressions {
            let mut compiled = compile(expression, self, self.functions)?;
            if compiled.column().is_some_and(|index| std::mem::replace(&mut is_named[index], true)) {
                compiled.count_as_copy();
            }
            all.push(compiled);
        }
        Ok(all)
    }

    pub(super) fn condition(
        &self,
        clause: &str,
        condition: Option<&Expression>,
    ) -> Result<Option<Compiled>, StatementError> {
        let Some(condition) = condition else { return Ok(None) };
        let compiled = compile(condition, self, self.functions)?;
        match compiled.sql_type() {
            None | Some(SqlType::Boolean) => Ok(Some(compiled)),
            Some(other) => Err(StatementError(format!("{clause} requires a BOOLEAN, not {other}."))),
        }
    }
}

/// The type of an expression. An untyped null is a string.
pub(super) fn type_of(compiled: &Compiled) -> SqlType {
    compiled.sql_type().cloned().unwrap_or(SqlType::String)
}

pub(super) struct Evaluator {
    /// Whether an error fails the query. Otherwise the value is null, as in ksqlDB.
    pub(super) is_analytic: bool,
    /// The partition and offset of the current record.
    pub(super) position: Option<(i32, i64)>,
    pub(super) errors: Causes,
}

impl Evaluator {
    fn value(&mut self, expression: &Compiled, row: &[Value]) -> Result<Value, String> {
        if let Some(index) = expression.column() {
            return Ok(row[index].clone());
        }
        let failure = RefCell::new(None::<String>);
        let report = |error: &FunctionError| {
            failure.borrow_mut().get_or_insert_with(|| error.0.clone());
        };
        let value = expression.evaluate_reporting(row, &report).inspect_err(report).unwrap_or(Value::Null);
        match failure.into_inner() {
            None => {}
            Some(cause) if self.is_analytic => return Err(self.located(&cause)),
            Some(cause) => self.errors.add(&cause, self.position),
        }
        Ok(value)
    }

    /// Replaces the contents of `values`.
    pub(super) fn values(
        &mut self,
        expressions: &[Compiled],
        row: &[Value],
        values: &mut Vec<Value>,
    ) -> Result<(), String> {
        values.clear();
        for expression in expressions {
            values.push(match self.value(expression, row)? {
                // The addition turns -0.0 into 0.0, so that both are one group.
                Value::Double(number) if self.is_analytic => Value::Double(number + 0.0),
                other => other,
            });
        }
        Ok(())
    }

    /// As [`Self::values`], but borrows a single column from the row.
    #[inline]
    pub(super) fn borrowed<'v>(
        &mut self,
        expressions: &[Compiled],
        row: &'v [Value],
        scratch: &'v mut Vec<Value>,
    ) -> Result<&'v [Value], String> {
        if expressions.is_empty() {
            return Ok(&[]);
        }
        if let [only] = expressions
            && let Some(value) = only.column().map(|index| &row[index])
            && !matches!(value, Value::Double(0.0))
        {
            return Ok(std::slice::from_ref(value));
        }
        self.values(expressions, row, scratch)?;
        Ok(scratch)
    }

    pub(super) fn holds(&mut self, condition: Option<&Compiled>, row: &[Value]) -> Result<bool, String> {
        condition.map_or(Ok(true), |condition| Ok(matches!(self.value(condition, row)?, Value::Boolean(true))))
    }

    /// Adds the position of the current record to a message.
    pub(super) fn located(&self, message: &str) -> String {
        match self.position {
            Some((partition, offset)) => format!("{message:.1000} (at partition {partition}, offset {offset})"),
            None => format!("{message:.1000}"),
        }
    }
}
