//! [`RowFilter`]: applies the condition of a scan to rows that are decoded already.

use std::cell::RefCell;
use std::sync::Arc;

use crate::catalog::StatementError;
use crate::expression::{Compiled, Scope, ValueChecks, compile};
use crate::functions::{FunctionError, Registry, Rules, limit};
use crate::relational::Reading;
use crate::topology::Row;
use crate::types::{Field, SqlType};
use crate::value::Value;

/// The columns of a record, with the checks of its query.
pub(super) struct Columns<'a>(pub(super) &'a [Field], pub(super) Option<&'a Arc<ValueChecks>>);

impl Scope for Columns<'_> {
    fn column(&self, _: Option<&str>, name: &str) -> Option<(usize, SqlType)> {
        let (index, field) = self.0.iter().enumerate().find(|(_, field)| field.name == name)?;
        Some((index, field.sql_type.clone()))
    }

    fn is_analytic(&self) -> bool {
        true
    }

    fn value_checks(&self) -> Option<Arc<ValueChecks>> {
        self.1.cloned()
    }
}

/// Whether a condition holds for a row. An error in any part of it is an error.
#[inline]
pub(super) fn accepts(filter: &Compiled, row: &[Value]) -> Result<bool, String> {
    let failure = RefCell::new(None);
    let report = |error: &FunctionError| _ = failure.borrow_mut().get_or_insert_with(|| error.0.clone());
    let verdict = filter.evaluate_reporting(row, &report).inspect_err(report);
    failure.into_inner().map_or(Ok(matches!(verdict, Ok(Value::Boolean(true)))), Err)
}

pub(crate) struct RowFilter {
    filter: Option<Compiled>,
    /// The positions of the [fields](Reading::fields).
    fields: Vec<usize>,
}

impl RowFilter {
    pub(crate) fn new(
        reading: &Reading,
        columns: &[Field],
        functions: &Registry,
        checks: &Arc<ValueChecks>,
    ) -> Result<Self, StatementError> {
        let (scope, functions) = (Columns(columns, Some(checks)), functions.with_rules(Rules::Standard));
        let position = |name: &String| {
            let found = columns.iter().position(|column| column.name == *name);
            found.ok_or_else(|| StatementError(format!("The rows have no column {name}.")))
        };
        Ok(Self {
            filter: reading.filter.as_ref().map(|filter| compile(filter, &scope, functions)).transpose()?,
            fields: reading.fields.iter().map(position).collect::<Result<_, _>>()?,
        })
    }

    /// The fields of a row, if it meets the condition.
    pub(crate) fn apply(&self, mut row: Row) -> Result<Option<Row>, String> {
        let is_match = self.filter.as_ref().map_or(Ok(true), |filter| limit::of_row(|| accepts(filter, &row)))?;
        Ok(is_match.then(|| self.fields.iter().map(|at| std::mem::replace(&mut row[*at], Value::Null)).collect()))
    }
}
