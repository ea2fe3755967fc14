//! Restores the syntax tree that a statement had in version 1 of expressions.
//!
//! Keys and repartitioning depend on which expressions are equal, and in that version `x::INT` equals `CAST(x AS INT)`.

use std::borrow::Cow;

use super::Settings;
use super::walk::rewrite;
use crate::ast::{Expression, SelectItem, Statement};
use crate::functions::Rules;

pub(super) fn convert(expression: &Expression) -> Expression {
    rewrite(expression, &mut |part| part.in_version_1().map(|old| convert(&old)))
}

/// The statement in the version that its properties name.
pub(super) fn statement<'s>(statement: &'s Statement, settings: &Settings) -> Cow<'s, Statement> {
    if settings.rules() != Rules::Version1 {
        return Cow::Borrowed(statement);
    }
    let mut converted = statement.clone();
    let query = match &mut converted {
        Statement::CreateAs(create) => &mut create.query,
        Statement::Query(query) | Statement::InsertInto { query, .. } => query,
        _ => return Cow::Borrowed(statement),
    };
    let selected = query.select.iter_mut().filter_map(|item| match item {
        SelectItem::Single { expression, .. } | SelectItem::AllFields(expression) => Some(expression),
        SelectItem::All { .. } => None,
    });
    let conditions = query.joins.iter_mut().map(|join| &mut join.on).chain(&mut query.filter).chain(&mut query.having);
    for expression in selected.chain(conditions).chain(&mut query.group_by).chain(&mut query.partition_by) {
        *expression = convert(expression);
    }
    Cow::Owned(converted)
}
