//! [`keys`]: the keys that a `WHERE` clause names.

use std::borrow::Cow;
use std::collections::BTreeSet;

use crate::ast::{Expression, Operator, Parsed, Query, Statement};
use crate::catalog::Schema;
use crate::expression::{Scope, compile};
use crate::functions::{Registry, limit};
use crate::planner;
use crate::scan::KEY;
use crate::topology::Key;
use crate::types::{Field, SqlType};

/// A row without columns.
struct Nothing;

impl Scope for Nothing {
    fn column(&self, _: Option<&str>, _: &str) -> Option<(usize, SqlType)> {
        None
    }
}

/// Whether a condition requires the column `KEY` to equal one of some constants.
pub(super) fn names_key(filter: &Expression) -> bool {
    let is_key = |side: &Expression| matches!(side, Expression::Column { name, .. } if name.eq_ignore_ascii_case(KEY));
    let is_constant = |side: &Expression| planner::columns(side).is_empty();
    match filter {
        Expression::Binary { operator: Operator::And, left, right } => names_key(left) || names_key(right),
        Expression::Binary { operator: Operator::Or, left, right } => names_key(left) && names_key(right),
        Expression::Binary { operator: Operator::Equal, left, right } => {
            (is_key(left) && is_constant(right)) || (is_key(right) && is_constant(left))
        }
        Expression::In { value, list } => is_key(value) && list.iter().all(is_constant),
        _ => false,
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

fn nested_keys(schema: &Schema) -> impl Iterator<Item = &Field> {
    schema.key().filter(|key| matches!(key.sql_type, SqlType::Struct(_) | SqlType::Array(_)))
}

/// A statement after [`coerce`].
pub(super) fn coerced<'p>(parsed: &'p Parsed, schema: &Schema) -> Cow<'p, Parsed> {
    let mut parsed = Cow::Borrowed(parsed);
    if nested_keys(schema).next().is_some()
        && let Statement::Query(query) = &mut parsed.to_mut().statement
    {
        coerce(query, schema);
    }
    parsed
}

/// Replaces `K = x` by `K IN (x)` for STRUCT and ARRAY keys, because only `IN` coerces the values within them.
pub(super) fn coerce(query: &mut Query, schema: &Schema) {
    let is_nested = |name: &String| nested_keys(schema).any(|key| key.name == *name);
    let is_key = |side: &Expression| matches!(side, Expression::Column { name, .. } if is_nested(name));
    let mut conditions: Vec<&mut Expression> = query.filter.iter_mut().collect();
    while let Some(condition) = conditions.pop() {
        if let Expression::Binary { operator: Operator::Equal, left, right } = &*condition
            && (is_key(left) || is_key(right))
        {
            let (key, other) = if is_key(left) { (left, right) } else { (right, left) };
            *condition = Expression::In { value: key.clone(), list: vec![(**other).clone()] };
        } else if let Expression::Binary { operator: Operator::And | Operator::Or, left, right } = condition {
            conditions.extend([&mut **left, &mut **right]);
        }
    }
}

/// The type of a STRUCT key, if a condition `K = STRUCT(…)` has other field names.
pub(super) fn mismatched_struct<'s>(filter: &Expression, schema: &'s Schema) -> Option<&'s SqlType> {
    let (key, mut conditions) = (schema.key().next()?, vec![filter]);
    let SqlType::Struct(fields) = &key.sql_type else { return None };
    let names: BTreeSet<&String> = fields.iter().map(|field| &field.name).collect();
    while let Some(condition) = conditions.pop() {
        let Expression::Binary { operator, left, right } = condition else { continue };
        match (operator, &**left, &**right) {
            (Operator::And, left, right) => conditions.extend([left, right]),
            (Operator::Equal, Expression::Column { name, .. }, Expression::Struct(given))
            | (Operator::Equal, Expression::Struct(given), Expression::Column { name, .. })
                if *name == key.name && given.iter().map(|(name, _)| name).collect::<BTreeSet<_>>() != names =>
            {
                return Some(&key.sql_type);
            }
            _ => {}
        }
    }
    None
}

/// The keys that a condition allows, if it names them: `K = 1 AND …`, `K IN (1, 2)`.
pub(super) fn keys(filter: &Expression, schema: &Schema, functions: &Registry) -> Option<Vec<Key>> {
    // All keys together have the budget of one row.
    limit::of_row(|| named_keys(filter, schema, functions))
}

fn named_keys(filter: &Expression, schema: &Schema, functions: &Registry) -> Option<Vec<Key>> {
    let columns: Vec<&Field> = schema.key().collect();
    let value = |expression: &Expression, column: &Field| {
        let cast = Expression::Cast(Box::new(expression.clone()), column.sql_type.clone());
        compile(&cast, &Nothing, functions).ok()?.evaluate(&[]).ok().filter(|value| !value.is_null())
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
