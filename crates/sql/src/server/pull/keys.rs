//! [`keys`]: the keys that a `WHERE` clause names.

use std::collections::BTreeSet;

use crate::ast::{Expression, Operator};
use crate::catalog::Schema;
use crate::expression::{Scope, compile};
use crate::functions::{Registry, Rules, limit};
use crate::planner;
use crate::topology::Key;
use crate::types::{Field, SqlType};
use crate::value::Value;

/// A row without columns.
struct Nothing;

impl Scope for Nothing {
    fn column(&self, _: Option<&str>, _: &str) -> Option<(usize, SqlType)> {
        None
    }
}

/// The value of an expression without columns, unless it fails.
pub(in crate::server) fn constant(expression: &Expression, functions: &Registry) -> Option<Value> {
    match expression {
        Expression::Literal(value) => Some(value.clone()),
        _ => compile(expression, &Nothing, functions.with_rules(Rules::Standard)).ok()?.evaluate(&[]).ok(),
    }
}

/// Whether a query is a range scan: the key is one STRING or BYTES column, and the only condition on it compares it
/// with a constant.
pub(super) fn has_range(filter: &Expression, schema: &Schema) -> bool {
    let types: Vec<&SqlType> = schema.key().map(|column| &column.sql_type).collect();
    let (mut conditions, mut on_key) = (vec![filter], Vec::new());
    while let Some(condition) = conditions.pop() {
        match condition {
            Expression::Binary { operator: Operator::And, left, right } => conditions.extend([&**left, &**right]),
            _ if planner::columns(condition).iter().any(|(_, name)| schema.is_key(name)) => on_key.push(condition),
            _ => {}
        }
    }
    let [Expression::Binary { operator, left, right }] = on_key.as_slice() else { return false };
    let is_bound = |key: &Expression, bound: &Expression| {
        matches!(key, Expression::Column { .. }) && planner::columns(bound).is_empty()
    };
    matches!(types.as_slice(), [SqlType::String | SqlType::Bytes])
        && matches!(operator, Operator::Less | Operator::LessOrEqual | Operator::Greater | Operator::GreaterOrEqual)
        && (is_bound(left, right) || is_bound(right, left))
}

/// The keys that a condition allows, if it names them: `K = 1 AND …`, `K IN (1, 2)`.
pub(super) fn keys(filter: &Expression, schema: &Schema, functions: &Registry) -> Option<Vec<Key>> {
    // All keys together have the budget of one row.
    limit::of_row(|| named_keys(filter, &Vec::from_iter(schema.key()), false, functions))
}

/// The values of some columns that a condition allows, for an index in which equal numbers have equal bytes.
pub(super) fn indexed_values(filter: &Expression, columns: &[&Field], functions: &Registry) -> Option<Vec<Key>> {
    limit::of_row(|| named_keys(filter, columns, true, functions))
}

fn named_keys(filter: &Expression, columns: &[&Field], is_canonical: bool, functions: &Registry) -> Option<Vec<Key>> {
    let value = |expression: &Expression, column: &Field| {
        let (functions, to) = (functions.with_rules(Rules::Standard), &column.sql_type);
        // A comparison that converts the key instead of the constant can match several keys.
        let is_exact = match compile(expression, &Nothing, functions).ok()?.sql_type()? {
            SqlType::Double => *to == SqlType::Double,
            own => own == to || *to != SqlType::String && (is_canonical || *to != SqlType::Numeric),
        };
        let cast = Expression::Cast(Box::new(expression.clone()), to.clone());
        let value = constant(&cast, functions)?;
        (is_exact
            && !value.is_null()
            && (is_canonical || value != Value::Double(0.0))
            && !planner::is_volatile(expression))
        .then_some(value)
    };
    let mut conditions = vec![filter];
    let mut found = vec![None; columns.len()];
    while let Some(condition) = conditions.pop() {
        match condition {
            Expression::Binary { operator: Operator::And, left, right } => conditions.extend([&**left, &**right]),
            Expression::Binary { operator: Operator::Equal, left, right } => {
                let place = |side: &Expression| match side {
                    Expression::Column { name, .. } => columns.iter().position(|column| column.name == *name),
                    _ => None,
                };
                let key = place(left).map(|place| (place, right)).or_else(|| Some((place(right)?, left)));
                // A condition on another column does not widen the keys.
                if let Some((place, other)) = key {
                    found[place] = value(other, columns.get(place)?);
                }
            }
            Expression::Binary { operator: Operator::Or, left, right } => {
                if let Some((left, right)) = named_keys(left, columns, is_canonical, functions).zip(named_keys(
                    right,
                    columns,
                    is_canonical,
                    functions,
                )) {
                    return Some(BTreeSet::from_iter(left.into_iter().chain(right)).into_iter().collect());
                }
            }
            Expression::In { value: column, list } if columns.len() == 1 => {
                let only = columns.first()?;
                if matches!(&**column, Expression::Column { name, .. } if *name == only.name) {
                    let keys: Option<BTreeSet<Key>> =
                        list.iter().map(|element| Some(vec![value(element, only)?])).collect();
                    return keys.map(|keys| keys.into_iter().collect());
                }
            }
            _ => {}
        }
    }
    found.into_iter().collect::<Option<Key>>().filter(|key| !key.is_empty()).map(|key| vec![key])
}
