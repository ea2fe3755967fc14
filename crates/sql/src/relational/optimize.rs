//! Rewrites the tree of a query: orders its joins, moves conditions toward the sources, finds join keys and removes
//! unused columns.

use std::collections::BTreeSet;

use super::Result;
use super::bind::{Bound, Node, Purpose, Symbols, wider};
use super::join_order::order_joins;
use super::plan::{Call, Column, Join, JoinKind, Kind, Over, Sql, VERSION_FIELDS, WindowFunction};
use crate::ast::{Expression, Operator};
use crate::functions::Registry;
use crate::planner::{column, columns, is_never_true, is_volatile, rewrite, visit};
use crate::types::SqlType;
use crate::value::Value;

type Ids = BTreeSet<String>;

/// The limits of the conditions that are copied into each input of a union.
const MAX_COPIED_CONDITIONS: usize = 8;
const MAX_COPIED_TERMS: usize = 200;

pub(super) fn optimize(bound: &mut Bound<'_>, purpose: Purpose, functions: &Registry) -> Result<()> {
    // The tasks of a view need a source.
    if purpose != Purpose::View {
        remove_empty(&mut bound.root, &|condition| is_never_true(condition, &bound.symbols, functions));
    }
    let mut root = push_down(order_joins(bound.root.take()), Vec::new(), &bound.symbols);
    find_keys(&mut root, &mut bound.symbols)?;
    let needed = bound.result.iter().map(|(_, id)| id).chain(bound.order.iter().map(|(id, _)| id));
    bound.root = narrow(root, &needed.cloned().collect(), &bound.pinned);
    Ok(())
}

fn ids_of(expression: &Expression) -> impl Iterator<Item = String> + use<> {
    columns(expression).into_iter().map(|(_, id)| id)
}

/// Replaces the parts that cannot have a row, so that their sources are not read.
fn remove_empty(node: &mut Node, is_never_true: &dyn Fn(&Expression) -> bool) {
    node.inputs.iter_mut().for_each(|input| remove_empty(input, is_never_true));
    let is_empty = |side: usize| node.inputs[side].kind == Kind::Empty;
    let has_no_rows = match &node.kind {
        Kind::Filter(condition) => is_empty(0) || is_never_true(&condition.0),
        Kind::Project(_) => is_empty(0),
        Kind::Join(join) => (0..2).any(|side| is_empty(side) && !join.kind.preserves(1 - side)),
        _ => false,
    };
    if has_no_rows {
        (node.kind, node.inputs) = (Kind::Empty, Vec::new());
    }
}

/// Applies conditions to a node, each as far down as possible.
fn push_down(mut node: Node, mut conditions: Vec<Expression>, symbols: &Symbols<'_>) -> Node {
    while let Kind::Filter(Sql(condition)) = node.kind {
        conditions.insert(0, condition);
        node = node.inputs.remove(0);
    }
    let mut below = vec![Vec::new(); node.inputs.len()];
    // A random condition must be evaluated once for each row that it was written for.
    let random = Vec::from_iter(conditions.extract_if(.., |condition| is_volatile(condition)));
    let above = [distribute(&mut node, conditions, &mut below, symbols), random].concat();
    let inputs = std::mem::take(&mut node.inputs).into_iter().zip(below);
    for (input, conditions) in inputs {
        node.inputs.push(push_down(input, conditions, symbols));
    }
    above.into_iter().fold(node, Node::filter)
}

/// Moves conditions to the inputs of a node, or into the node. Returns those that must stay above it.
fn distribute(
    node: &mut Node,
    mut conditions: Vec<Expression>,
    below: &mut [Vec<Expression>],
    symbols: &Symbols<'_>,
) -> Vec<Expression> {
    let Node { kind, inputs, columns: own } = node;
    let only = |keys: &[String], condition: &Expression| ids_of(condition).all(|id| keys.contains(&id));
    if let Kind::Join(join) = kind {
        for side in 0..2 {
            // A condition above the join must not see rows that are padded with nulls, and one in ON must not remove
            // them.
            let is_padded = join.kind.preserves(1 - side);
            below[side].extend(conditions.extract_if(.., |one| !is_padded && inputs[side].covers(one)));
            let own = join.conditions.extract_if(.., |one| !join.kind.preserves(side) && inputs[side].covers(&one.0));
            below[side].extend(own.map(|one| one.0));
        }
        if join.kind == JoinKind::Inner {
            join.conditions.extend(conditions.drain(..).map(Sql));
        }
        return conditions;
    }
    if let Kind::Over(over) = kind {
        limit_rank(over, &own[inputs[0].columns.len()..], &conditions, symbols);
    }
    let passes = |condition: &mut Expression| match &*kind {
        Kind::Project(computed) => {
            // The columns below a union have its IDs, but other values.
            let is_copy = |id: String| own.iter().zip(computed).any(|(own, sql)| own.0 == id && sql.0 == column(&id));
            ids_of(condition).all(is_copy)
        }
        Kind::Union => {
            let mut terms = 0;
            visit(condition, &mut |part| {
                terms += 1 + if let Expression::Literal(value) = part { value.weight() / 100 } else { 0 };
                true
            });
            terms <= MAX_COPIED_TERMS
        }
        Kind::Hop { .. } | Kind::Unnest { .. } => inputs[0].covers(condition),
        Kind::Aggregate(aggregate) => !aggregate.keys.is_empty() && only(&aggregate.keys, condition),
        Kind::Over(Over { partition, .. }) | Kind::Session { partition, .. } => only(partition, condition),
        _ => false,
    };
    let most = if below.len() > 1 { MAX_COPIED_CONDITIONS } else { usize::MAX };
    let passed = Vec::from_iter(conditions.extract_if(.., passes).take(most));
    below.iter_mut().for_each(|conditions| conditions.clone_from(&passed));
    conditions
}

/// Notes that rows beyond a rank are not needed, if a condition says so.
fn limit_rank(over: &mut Over, results: &[Column], conditions: &[Expression], symbols: &Symbols<'_>) {
    use Operator::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual};
    let limit = |condition: &Expression| {
        let Expression::Binary { operator, left, right } = condition else { return None };
        let position = |operand: &Expression| results.iter().position(|result| column(&result.0) == *operand);
        let (index, bound, is_strict) = match operator {
            Less | LessOrEqual | Equal if let Some(index) = position(left) => (index, right, *operator == Less),
            Greater | GreaterOrEqual | Equal => (position(right)?, left, *operator == Greater),
            _ => return None,
        };
        let bound = match symbols.constant(bound)? {
            Value::Integer(bound) => i64::from(bound),
            Value::Bigint(bound) => bound,
            _ => return None,
        };
        Some((index, bound.saturating_sub(is_strict.into())))
    };
    if over.functions.iter().all(WindowFunction::is_ranking) {
        over.limit = conditions.iter().filter_map(limit).min_by_key(|(_, bound)| *bound);
    }
}

/// Turns the equalities between the two inputs of each join into its keys.
fn find_keys(node: &mut Node, symbols: &mut Symbols<'_>) -> Result<()> {
    for input in &mut node.inputs {
        find_keys(input, symbols)?;
    }
    let Kind::Join(join) = &mut node.kind else { return Ok(()) };
    let mut sides = [Vec::new(), Vec::new()];
    for condition in std::mem::take(&mut join.conditions) {
        match key_pair(&condition.0, &node.inputs, symbols)? {
            Some(pair) => sides.iter_mut().zip(pair).for_each(|(side, key)| side.push(key)),
            None => join.conditions.push(condition),
        }
    }
    let mut ids = Vec::new();
    for (input, keys) in node.inputs.iter_mut().zip(sides) {
        let computed;
        (*input, computed) = symbols.computed(input.take(), "JOIN_KEY", keys)?;
        ids.push(computed);
    }
    join.keys = ids[0].iter().zip(&ids[1]).map(|(left, right)| [left.clone(), right.clone()]).collect();
    Ok(())
}

/// The left and the right key of an equality, converted so that equal values have equal bytes.
fn key_pair(condition: &Expression, inputs: &[Node], symbols: &Symbols<'_>) -> Result<Option<[Expression; 2]>> {
    let Expression::Binary { operator: operator @ (Operator::Equal | Operator::NotDistinct), left, right } = condition
    else {
        return Ok(None);
    };
    let fits = |pair: &[&Expression; 2]| pair.iter().zip(inputs).all(|(key, input)| input.covers(key));
    let Some([left, right]) = [[&**left, &**right], [&**right, &**left]].into_iter().find(fits) else {
        return Ok(None);
    };
    let types = symbols.type_of(left)?.zip(symbols.type_of(right)?);
    // Nested values can contain nulls, and are compared by their own rules.
    let is_plain = |one: &SqlType| !matches!(one, SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_));
    let Some(common) = types.and_then(|(left, right)| wider(&left, &right)).filter(is_plain) else { return Ok(None) };
    let key = |side: &Expression| {
        let key = symbols.key(symbols.cast(side.clone(), &common)?)?;
        // A null key matches nothing, but an array that contains a null matches its like.
        Ok::<_, crate::catalog::StatementError>(if *operator == Operator::Equal {
            key
        } else {
            Expression::Array(vec![key])
        })
    };
    Ok(Some([key(left)?, key(right)?]))
}

/// As [`prune`], but the result has no other columns.
fn narrow(node: Node, needed: &Ids, pinned: &Ids) -> Node {
    let node = prune(node, needed, pinned);
    let kept = Vec::from_iter(node.columns.iter().filter(|column| needed.contains(&column.0)).cloned());
    project(kept.iter().map(|kept| Sql(column(&kept.0))).collect(), node, kept)
}

/// A projection, unless it would change nothing. One that only selects columns is merged with its input.
fn project(mut computed: Vec<Sql>, mut input: Node, columns: Vec<Column>) -> Node {
    if let Kind::Project(inner) = &input.kind {
        let inlined = |id: &str| input.columns.iter().zip(inner).find(|(own, _)| own.0 == id).map(|(_, sql)| &sql.0);
        let is_column = |expression: &Expression| matches!(expression, Expression::Column { .. });
        let is_cheap = |sql: &Sql| is_column(&sql.0) || ids_of(&sql.0).all(|id| inlined(&id).is_some_and(is_column));
        if computed.iter().all(is_cheap) && !input.kind.is_volatile() {
            for Sql(expression) in &mut computed {
                *expression = rewrite(expression, &mut |part| match part {
                    Expression::Column { name, .. } => inlined(name).cloned(),
                    _ => None,
                });
            }
            input = input.inputs.remove(0);
        }
    }
    let is_identity =
        columns == input.columns && computed.iter().zip(&columns).all(|(sql, own)| sql.0 == column(&own.0));
    if is_identity { input } else { Node::new(Kind::Project(computed), input, columns) }
}

/// Keeps the elements that belong to the needed columns, and these columns.
fn retain<T>(elements: &mut Vec<T>, columns: &mut Vec<Column>, needed: &Ids) {
    let mut keeps = columns.iter().map(|column| needed.contains(&column.0));
    elements.retain(|_| keeps.next() == Some(true));
    columns.retain(|column| needed.contains(&column.0));
}

/// Removes what does not contribute to the needed columns. The inputs of operators with state get no other columns.
fn prune(mut node: Node, needed: &Ids, pinned: &Ids) -> Node {
    let needed = &needed.iter().chain(pinned.iter().filter(|id| node.has(id))).cloned().collect();
    let (wanted, added) = requirements(&mut node, needed);
    let has_state = !matches!(node.kind, Kind::Filter(_) | Kind::AtMostOne(_) | Kind::Project(_) | Kind::Aggregate(_));
    for input in std::mem::take(&mut node.inputs) {
        node.inputs.push(if has_state { narrow(input, &wanted, pinned) } else { prune(input, &wanted, pinned) });
    }
    finish(node, needed, added)
}

/// Removes the unused results of a node. Returns the IDs that it needs, and the columns that it appends to its input.
fn requirements(node: &mut Node, needed: &Ids) -> (Ids, Vec<Column>) {
    let mut wanted = needed.clone();
    let first_added = node.inputs.first().map_or(0, |input| input.columns.len());
    let mut added = Vec::new();
    match &mut node.kind {
        Kind::Scan { fields, .. } => retain(fields, &mut node.columns, needed),
        Kind::Empty => node.columns.retain(|column| needed.contains(&column.0)),
        Kind::Latest { keys } => {
            let version = node.inputs[0].columns.iter().rev().take(VERSION_FIELDS.len());
            wanted.extend(version.map(|column| column.0.clone()).chain(keys.iter().cloned()));
        }
        Kind::Filter(condition) => wanted.extend(ids_of(&condition.0)),
        Kind::AtMostOne(count) => _ = wanted.insert(count.clone()),
        Kind::Project(computed) => {
            retain(computed, &mut node.columns, needed);
            wanted = computed.iter().flat_map(|sql| ids_of(&sql.0)).collect();
        }
        Kind::Hop { time, .. } => {
            wanted.insert(time.clone());
            added = node.columns.split_off(first_added);
        }
        kind @ Kind::Unnest { .. } => {
            wanted.extend(kind.expressions().into_iter().flat_map(|sql| ids_of(&sql.0)));
            added = node.columns.split_off(first_added);
        }
        Kind::Session { time, partition, .. } => {
            wanted.extend(partition.iter().chain([&*time]).cloned());
            added = node.columns.split_off(first_added);
        }
        Kind::Join(Join { kind, keys, conditions, .. }) => {
            wanted.extend(keys.iter().flatten().cloned().chain(conditions.iter().flat_map(|sql| ids_of(&sql.0))));
            added.extend(node.columns.pop().filter(|_| *kind == JoinKind::Mark));
        }
        Kind::Aggregate(aggregate) => {
            let mut results = node.columns.split_off(aggregate.keys.len());
            retain(&mut aggregate.calls, &mut results, needed);
            node.columns.append(&mut results);
            wanted = aggregate.calls.iter().flat_map(Call::ids).chain(&aggregate.keys).cloned().collect();
        }
        Kind::Over(over) => {
            added = node.columns.split_off(first_added);
            wanted.extend(over.partition.iter().chain(over.order.iter().map(|(id, _)| id)).cloned());
            for function in &over.functions {
                match function {
                    WindowFunction::Offset { column, default, .. } => {
                        wanted.extend(default.iter().chain([column]).cloned())
                    }
                    WindowFunction::Aggregate(call, _) => wanted.extend(call.ids().cloned()),
                    WindowFunction::Value { column, .. } => _ = wanted.insert(column.clone()),
                    _ => {}
                }
            }
        }
        _ => {}
    }
    (wanted, added)
}

/// Derives the columns of a node from those of its pruned inputs.
fn finish(mut node: Node, needed: &Ids, added: Vec<Column>) -> Node {
    let mut columns = node.inputs.first().map(|input| input.columns.clone()).unwrap_or_default();
    match &mut node.kind {
        Kind::Project(computed) => return project(std::mem::take(computed), node.inputs.remove(0), node.columns),
        Kind::Scan { .. } | Kind::Empty | Kind::Aggregate(_) => return node,
        Kind::Latest { .. } => columns.truncate(columns.len() - VERSION_FIELDS.len()),
        // Without its time, equal rows of a session are stored once. An element needs no copy of its array.
        Kind::Session { .. } | Kind::Unnest { .. } => columns.retain(|column| needed.contains(&column.0)),
        Kind::Join(join) if join.kind != JoinKind::Mark => columns.extend(node.inputs[1].columns.iter().cloned()),
        _ => {}
    }
    columns.extend(added);
    Node { columns, ..node }
}
