//! Finds expressions whose value does not depend on the row.

use std::cell::Cell;

use super::walk::{columns, visit};
use crate::ast::{Expression, Operator};
use crate::expression::{Scope, compile};
use crate::functions::{Registry, canonical};
use crate::value::Value;

/// The functions that are volatile when they have no arguments.
const VOLATILE: [&str; 7] = ["CURRENT_DATE", "CURRENT_TIME", "NOW", "RANDOM", "UNIX_DATE", "UNIX_TIMESTAMP", "UUID"];

/// Whether two evaluations for the same row can differ.
pub(crate) fn is_volatile(expression: &Expression) -> bool {
    let mut found = false;
    visit(expression, &mut |part| {
        if let Expression::Call { name, arguments } = part {
            found |= arguments.is_empty() && VOLATILE.contains(&canonical(name).as_str());
        }
        !found
    });
    found
}

/// Whether a condition is false or null for every row, as `1 = 0` is. A constant that fails to evaluate does not count.
pub(crate) fn is_never_true(condition: &Expression, scope: &dyn Scope, functions: &Registry) -> bool {
    let is_never = |part: &Expression| is_never_true(part, scope, functions);
    match condition {
        Expression::Binary { operator: Operator::And, left, right } => is_never(left) || is_never(right),
        Expression::Binary { operator: Operator::Or, left, right } => is_never(left) && is_never(right),
        _ if !columns(condition).is_empty() || is_volatile(condition) => false,
        _ => compile(condition, scope, functions).is_ok_and(|compiled| {
            let has_failed = Cell::new(false);
            let value = compiled.evaluate_reporting(&[], &|_| has_failed.set(true));
            matches!(value, Ok(Value::Boolean(false) | Value::Null)) && !has_failed.get()
        }),
    }
}
