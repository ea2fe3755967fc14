//! Orders the inputs of inner joins so that each has a condition with those before it. It needs no statistics, and
//! keeps the written order wherever that has no cross product.

use std::collections::{BTreeMap, BTreeSet};

use super::bind::Node;
use super::plan::{Join, JoinKind, Kind, Sql};
use crate::ast::{Expression, Operator};
use crate::planner::{columns, is_volatile};

pub(super) fn order_joins(mut node: Node) -> Node {
    if !is_inner_join(&node) {
        node.inputs = std::mem::take(&mut node.inputs).into_iter().map(order_joins).collect();
        return node;
    }
    let (mut inputs, mut conditions) = (Vec::new(), Vec::new());
    flatten(node, &mut inputs, &mut conditions);
    let order = connected_order(&inputs, &conditions);
    let ordered = order.into_iter().map(|index| inputs[index].take());
    let joined = ordered.reduce(|left, right| Node::join(JoinKind::Inner, left, right, Vec::new()));
    conditions.into_iter().fold(joined.unwrap_or_else(Node::empty), Node::filter)
}

/// Whether it is an inner join, possibly below some filters.
fn is_inner_join(node: &Node) -> bool {
    match &node.kind {
        Kind::Filter(condition) => !is_volatile(&condition.0) && is_inner_join(&node.inputs[0]),
        kind => matches!(kind, Kind::Join(Join { kind: JoinKind::Inner, .. })),
    }
}

fn flatten(node: Node, inputs: &mut Vec<Node>, conditions: &mut Vec<Expression>) {
    if !is_inner_join(&node) {
        return inputs.push(order_joins(node));
    }
    node.inputs.into_iter().for_each(|input| flatten(input, inputs, conditions));
    match node.kind {
        Kind::Filter(Sql(condition)) => conditions.push(condition),
        Kind::Join(join) => conditions.extend(join.conditions.into_iter().map(|sql| sql.0)),
        _ => {}
    }
}

fn connected_order(inputs: &[Node], conditions: &[Expression]) -> Vec<usize> {
    let owned =
        inputs.iter().enumerate().flat_map(|(index, input)| input.columns.iter().map(move |own| (&own.0, index)));
    let owners = BTreeMap::from_iter(owned);
    // For each condition, whether it can be a key, and the inputs that it uses.
    let links = Vec::from_iter(conditions.iter().map(|condition| {
        let is_key = matches!(condition, Expression::Binary { operator: Operator::Equal | Operator::NotDistinct, .. });
        (is_key, BTreeSet::from_iter(columns(condition).iter().filter_map(|(_, id)| owners.get(id).copied())))
    }));
    let (mut order, mut rest) = (vec![0], BTreeSet::from_iter(1..inputs.len()));
    while let Some(first) = rest.first().copied() {
        // A condition connects the only one of its inputs that has not been joined yet.
        let connected = links.iter().filter(|(_, used)| used.len() > 1).filter_map(|(is_key, used)| {
            let mut missing = used.intersection(&rest);
            missing.next().filter(|_| missing.next().is_none()).map(|index| (!is_key, *index))
        });
        let next = connected.min().map_or(first, |(_, index)| index);
        rest.remove(&next);
        order.push(next);
    }
    order
}
