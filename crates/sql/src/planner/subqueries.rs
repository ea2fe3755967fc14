//! Replaces the scalar subqueries of a query by their values.

use super::walk::rewrite;
use crate::ast::{Expression, PullClauses, Query, SelectItem};

/// A query and those around it, with `values` in place of the first subqueries of their statement.
pub(crate) fn with_values(query: &Query, clauses: &PullClauses, values: &[Expression]) -> (Query, PullClauses) {
    let (mut query, mut clauses) = (query.clone(), clauses.clone());
    replace(&mut query, &mut clauses, values);
    (query, clauses)
}

fn replace(query: &mut Query, clauses: &mut PullClauses, values: &[Expression]) {
    let selected = query.select.iter_mut().filter_map(|item| match item {
        SelectItem::Single { expression, .. } | SelectItem::AllFields(expression) => Some(expression),
        SelectItem::All { .. } => None,
    });
    let others = query.filter.iter_mut().chain(&mut query.group_by).chain(&mut query.having);
    for expression in selected.chain(others).chain(clauses.order_by.iter_mut().map(|(by, _)| by)) {
        *expression = rewrite(expression, &mut |part| values.get(part.subquery_index()?).cloned());
    }
    for (query, clauses) in &mut clauses.outer {
        replace(query, clauses, values);
    }
}
