//! Walks through expressions: [`rewrite`] replaces parts, [`columns`] finds references to columns.

use crate::ast::Expression;
use crate::ast::relational::{Subquery, Usage, WindowCall};

/// The same expression with other children.
fn with_children(expression: &Expression, change: &mut dyn FnMut(&Expression) -> Expression) -> Expression {
    use Expression as E;
    let mut boxed = |child: &Expression| Box::new(change(child));
    match expression {
        E::Literal(_) | E::Column { .. } | E::Star | E::Unit(_) => expression.clone(),
        E::Field(base, name) => E::Field(boxed(base), name.clone()),
        E::Subscript(base, index) => E::Subscript(boxed(base), boxed(index)),
        E::Not(value) => E::Not(boxed(value)),
        E::Sign { is_minus, value } => E::Sign { is_minus: *is_minus, value: boxed(value) },
        E::Binary { operator, left, right } => {
            E::Binary { operator: *operator, left: boxed(left), right: boxed(right) }
        }
        E::Between { value, low, high } => E::Between { value: boxed(value), low: boxed(low), high: boxed(high) },
        E::In { value, list } => {
            let value = boxed(value);
            E::In { value, list: list.iter().map(change).collect() }
        }
        E::Like { value, pattern, escape } => E::Like { value: boxed(value), pattern: boxed(pattern), escape: *escape },
        E::IsNull { value, is_negated } => E::IsNull { value: boxed(value), is_negated: *is_negated },
        E::Case { operand, branches, otherwise } => {
            let operand = operand.as_ref().map(|operand| boxed(operand));
            let branches = branches.iter().map(|(when, then)| (*boxed(when), *boxed(then))).collect();
            E::Case { operand, branches, otherwise: otherwise.as_ref().map(|otherwise| boxed(otherwise)) }
        }
        E::Cast(value, sql_type) => E::Cast(boxed(value), sql_type.clone()),
        E::Call { name, arguments } => {
            E::Call { name: name.clone(), arguments: arguments.iter().map(change).collect() }
        }
        E::Aggregate(call) => E::Aggregate(Box::new(call.map(change))),
        E::Over(over) => E::Over(Box::new(WindowCall { call: over.call.map(change), window: over.window.map(change) })),
        E::Subquery(subquery) => match &subquery.usage {
            Usage::Any(value, operator) => {
                let usage = Usage::Any(change(value), *operator);
                E::Subquery(Box::new(Subquery { usage, query: subquery.query.clone() }))
            }
            Usage::Scalar | Usage::Exists => expression.clone(),
        },
        E::Lambda { parameters, body } => E::Lambda { parameters: parameters.clone(), body: boxed(body) },
        E::Array(elements) => E::Array(elements.iter().map(change).collect()),
        E::Map(entries) => E::Map(entries.iter().map(|(key, value)| (*boxed(key), *boxed(value))).collect()),
        E::Struct(fields) => E::Struct(fields.iter().map(|(name, value)| (name.clone(), *boxed(value))).collect()),
    }
}

/// Replaces the parts for which `replace` has something else, from the outside in.
pub(crate) fn rewrite(
    expression: &Expression,
    replace: &mut dyn FnMut(&Expression) -> Option<Expression>,
) -> Expression {
    match replace(expression) {
        Some(replaced) => replaced,
        None => with_children(expression, &mut |child| rewrite(child, replace)),
    }
}

/// As [`rewrite`], but the first error ends it.
pub(crate) fn try_rewrite<E>(
    expression: &Expression,
    replace: &mut dyn FnMut(&Expression) -> Result<Option<Expression>, E>,
) -> Result<Expression, E> {
    let mut problem = None;
    let rewritten = rewrite(expression, &mut |part| match problem {
        Some(_) => Some(Expression::Star),
        None => replace(part).unwrap_or_else(|error| {
            problem = Some(error);
            Some(Expression::Star)
        }),
    });
    problem.map_or(Ok(rewritten), Err)
}

/// The direct parts of an expression in their order. Those within a subquery are left out.
pub(super) fn children(expression: &Expression) -> Vec<&Expression> {
    use Expression as E;
    match expression {
        E::Literal(_) | E::Column { .. } | E::Star | E::Unit(_) => Vec::new(),
        E::Field(only, _) | E::Not(only) | E::Cast(only, _) => vec![only],
        E::Sign { value: only, .. } | E::IsNull { value: only, .. } | E::Lambda { body: only, .. } => vec![only],
        E::Subscript(left, right) | E::Binary { left, right, .. } => vec![left, right],
        E::Like { value, pattern, .. } => vec![value, pattern],
        E::Between { value, low, high } => vec![value, low, high],
        E::In { value, list } => std::iter::once(&**value).chain(list).collect(),
        E::Case { operand, branches, otherwise } => {
            let branches = branches.iter().flat_map(|(when, then)| [when, then]);
            operand.as_deref().into_iter().chain(branches).chain(otherwise.as_deref()).collect()
        }
        E::Call { arguments: all, .. } | E::Array(all) => all.iter().collect(),
        E::Aggregate(call) => call.operands().collect(),
        E::Over(over) => over.call.operands().chain(over.window.operands()).collect(),
        E::Subquery(subquery) => {
            if let Usage::Any(value, _) = &subquery.usage {
                vec![value]
            } else {
                Vec::new()
            }
        }
        E::Map(entries) => entries.iter().flat_map(|(key, value)| [key, value]).collect(),
        E::Struct(fields) => fields.iter().map(|(_, value)| value).collect(),
    }
}

/// Calls `look` for an expression and its parts. Parts are left out where it returns `false`.
pub(crate) fn visit(expression: &Expression, look: &mut dyn FnMut(&Expression) -> bool) {
    if look(expression) {
        children(expression).into_iter().for_each(|child| visit(child, look));
    }
}

/// The references to columns in their order. Parameters of lambdas are none.
pub(crate) fn columns(expression: &Expression) -> Vec<(Option<String>, String)> {
    fn collect(expression: &Expression, hidden: &mut Vec<String>, found: &mut Vec<(Option<String>, String)>) {
        visit(expression, &mut |part| match part {
            Expression::Column { source, name } => {
                if source.is_some() || !hidden.contains(name) {
                    found.push((source.clone(), name.clone()));
                }
                false
            }
            Expression::Lambda { parameters, body } => {
                let before = hidden.len();
                hidden.extend(parameters.iter().cloned());
                collect(body, hidden, found);
                hidden.truncate(before);
                false
            }
            _ => true,
        });
    }
    let mut found = Vec::new();
    collect(expression, &mut Vec::new(), &mut found);
    found
}

/// A column without a source, as steps refer to it.
pub(crate) fn column(name: impl Into<String>) -> Expression {
    Expression::Column { source: None, name: name.into() }
}

/// The name of a column, if the expression is one.
pub(super) fn column_name(expression: &Expression) -> Option<&str> {
    match expression {
        Expression::Column { name, .. } => Some(name),
        _ => None,
    }
}
