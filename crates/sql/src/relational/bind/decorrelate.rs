//! Turns a subquery that uses the columns of another input into a plain input of a join.
//!
//! Where possible, the conditions on these columns are *lifted* out of the subquery, and become those of the join.
//! Otherwise the subquery is computed for the *domain*: all distinct values of these columns. The domain keeps their
//! IDs, so no expression changes.

use std::collections::BTreeSet;

use super::{Binder, Node, binary, call, literal, wider};
use crate::ast::{Expression, Operator};
use crate::planner::{column, columns};
use crate::relational::plan::{Aggregate, Call, Column, Function, Join, JoinKind, Kind, Sql};
use crate::relational::{Result, refuse};
use crate::types::SqlType;

type Ids = BTreeSet<String>;

impl Node {
    /// The columns that its own expressions use, although its inputs lack them.
    fn own_outer_ids(&self) -> impl Iterator<Item = String> {
        let used = self.kind.expressions().into_iter().flat_map(|sql| columns(&sql.0)).map(|(_, id)| id);
        used.filter(|id| !self.inputs.iter().any(|input| input.has(id)))
    }

    fn outer_ids(&self) -> Ids {
        self.inputs.iter().flat_map(Self::outer_ids).chain(self.own_outer_ids()).collect()
    }

    /// Whether it, or a node below it, uses a column of another input.
    pub(super) fn depends_on(&self, other: &Self) -> bool {
        self.any(&|node| node.own_outer_ids().any(|id| other.has(&id)))
    }

    fn size(&self) -> usize {
        1 + self.inputs.iter().map(Self::size).sum::<usize>()
    }

    /// Whether it computes its rows from the single row of a query without `FROM`, and keeps no state.
    fn is_function(&self) -> bool {
        match &self.kind {
            Kind::Project(_) | Kind::Filter(_) | Kind::Unnest { .. } => self.inputs[0].is_function(),
            _ => self.is_one_row(),
        }
    }

    fn is_one_row(&self) -> bool {
        self.is_single_row() && self.columns.is_empty() && self.inputs[0].kind == Kind::Empty
    }

    /// The columns that it appends to those of its inputs.
    fn added(&self) -> Vec<Column> {
        match &self.kind {
            Kind::Join(join) if join.kind != JoinKind::Mark => Vec::new(),
            _ => self
                .columns
                .get(self.inputs.first().map_or(0, |input| input.columns.len())..)
                .unwrap_or_default()
                .to_vec(),
        }
    }

    /// A node that has the columns of its inputs and then `added`. A projection passes on `passed` too.
    fn rebuilt(mut self, added: Vec<Column>, passed: impl IntoIterator<Item = Column>) -> Self {
        let sides = match &mut self.kind {
            Kind::Project(computed) => {
                for own in passed {
                    if !self.columns.contains(&own) {
                        computed.push(Sql(column(&own.0)));
                        self.columns.push(own);
                    }
                }
                return self;
            }
            Kind::Join(join) if join.kind != JoinKind::Mark => 2,
            _ => 1,
        };
        self.columns = self.inputs.iter().take(sides).flat_map(|input| input.columns.clone()).chain(added).collect();
        self
    }

    /// The input of an aggregation, its keys, and its calls with their columns.
    fn into_aggregation(mut self, aggregate: Aggregate) -> (Self, Vec<String>, Vec<(Call, Column)>) {
        let results = self.columns.split_off(aggregate.keys.len());
        (self.inputs.remove(0), aggregate.keys, aggregate.calls.into_iter().zip(results).collect())
    }
}

fn uses(expression: &Expression, outer: &Node) -> bool {
    columns(expression).iter().any(|(_, id)| outer.has(id))
}

impl Binder<'_> {
    /// A join whose right input can use the columns of the left one.
    pub(super) fn lateral_join(
        &mut self,
        kind: JoinKind,
        left: Node,
        right: Node,
        mut conditions: Vec<Expression>,
    ) -> Result<Node> {
        if right.depends_on(&left) && kind.preserves(1) {
            return refuse("The right side of a RIGHT or FULL JOIN cannot use the columns of its left side.");
        }
        if kind == JoinKind::Inner && right.is_function() && right.depends_on(&left) {
            return Ok(conditions.into_iter().fold(self.for_domain(right, &left)?, Node::filter));
        }
        let (right, mut correlation) = self.decorrelate(&left, right)?;
        conditions.append(&mut correlation);
        self.checked_join(kind, left, right, conditions)
    }

    pub(super) fn checked_join(&self, kind: JoinKind, left: Node, right: Node, on: Vec<Expression>) -> Result<Node> {
        on.iter().try_for_each(|condition| self.symbols.check_condition("ON", condition))?;
        let joined = Node::join(kind, left, right, on);
        let outer = joined.own_outer_ids().chain(joined.inputs[1].outer_ids()).collect::<Ids>();
        outer.iter().try_for_each(|id| self.symbols.check_outer(id)).map(|()| joined)
    }

    /// A subquery that does not use the columns of `outer`, and the conditions on which it must be joined with that.
    pub(super) fn decorrelate(&mut self, outer: &Node, mut inner: Node) -> Result<(Node, Vec<Expression>)> {
        if self.can_lift(&inner, outer, false) {
            return self.lift(&mut inner, outer).map(|conditions| (inner, conditions));
        }
        if outer.is_volatile() {
            return refuse("A correlated subquery cannot follow RANDOM or UUID in its query.");
        }
        // Ties are broken by the columns that remain, so both copies must keep the same ones.
        if outer.breaks_ties() {
            self.pinned.extend(outer.columns.iter().map(|own| own.0.clone()));
        }
        let ids = Vec::from_iter(inner.outer_ids().into_iter().filter(|id| outer.has(id)));
        let domain = self.symbols.distinct(outer.clone(), ids.clone())?;
        let columns = Vec::from_iter(ids.iter().map(|id| self.symbols.get(id)));
        let domain = Node::new(Kind::Project(ids.iter().map(|id| Sql(column(id))).collect()), domain, columns);
        let inner = self.for_domain(inner, &domain)?;
        self.symbols.renamed(inner, &ids)
    }

    /// Appends the columns of an aggregation without keys to each row.
    pub(super) fn join_single_row(&mut self, outer: Node, inner: Node) -> Result<Node> {
        let is_liftable = |aggregate: &Aggregate| {
            aggregate.calls.iter().all(|call| !matches!(call.function, Function::Registered(_)))
                && self.can_lift(&inner.inputs[0], &outer, true)
        };
        let aggregate = match &inner.kind {
            Kind::Aggregate(aggregate) if inner.depends_on(&outer) && is_liftable(aggregate) => aggregate.clone(),
            _ => return self.lateral_join(JoinKind::Inner, outer, inner, Vec::new()),
        };
        let is_count = |(call, _): &&(Call, Column)| call.function == Function::Count;
        let (mut input, _, calls) = inner.into_aggregation(aggregate);
        let counts = Vec::from_iter(calls.iter().filter(is_count).map(|(_, count)| count.clone()));
        let mut conditions = self.lift(&mut input, &outer)?;
        let (input, keys) = self.equality_keys(input, &mut conditions)?;
        let inner = self.symbols.aggregate(input, keys, calls)?;
        let joined = self.checked_join(JoinKind::Left, outer, inner, conditions)?;
        // A row without a match has no group, and counts no rows.
        let zero = Expression::Cast(Box::new(literal(0)), SqlType::Bigint);
        let value = |own: &Column| match counts.contains(own) {
            true => Sql(call("COALESCE", [column(&own.0), zero.clone()])),
            false => Sql(column(&own.0)),
        };
        let (computed, columns) = (joined.columns.iter().map(value).collect(), joined.columns.clone());
        Ok(Node::new(Kind::Project(computed), joined, columns))
    }

    /// The side of an equality that has only columns of the inputs, and the one that has none, with a common type.
    fn sides(&self, condition: &Expression, inputs: &[Node]) -> Option<[Expression; 2]> {
        let Expression::Binary { operator: Operator::Equal, left, right } = condition else { return None };
        let is_inner = |(_, id): &(_, String)| inputs.iter().any(|input| input.has(id));
        let fits = |[inner, outer]: &[&Expression; 2]| {
            columns(inner).iter().all(is_inner) && !columns(outer).iter().any(is_inner)
        };
        let [inner, outer] = [[&**left, &**right], [&**right, &**left]].into_iter().find(fits)?;
        let common = wider(&self.symbols.type_of(inner).ok()??, &self.symbols.type_of(outer).ok()??)?;
        Some([self.symbols.cast(inner.clone(), &common).ok()?, outer.clone()])
    }

    /// Only equalities can pass a grouping, whose keys their columns become.
    fn can_lift(&self, node: &Node, outer: &Node, needs_equalities: bool) -> bool {
        if !node.depends_on(outer) {
            return true;
        }
        let mut own = node.kind.expressions().into_iter().filter(|sql| uses(&sql.0, outer)).peekable();
        let inputs = |needs_equalities| node.inputs.iter().all(|input| self.can_lift(input, outer, needs_equalities));
        match &node.kind {
            Kind::Filter(_) | Kind::Join(Join { kind: JoinKind::Inner, .. }) => {
                inputs(needs_equalities)
                    && (!needs_equalities || own.all(|sql| self.sides(&sql.0, &node.inputs).is_some()))
            }
            _ if own.peek().is_some() => false,
            Kind::Project(_) | Kind::Unnest { .. } | Kind::Hop { .. } => inputs(needs_equalities),
            Kind::Join(join) => {
                !join.kind.preserves(1) && !node.inputs[1].depends_on(outer) && inputs(needs_equalities)
            }
            Kind::Aggregate(_) | Kind::Over(_) => !node.is_single_row() && inputs(true),
            _ => false,
        }
    }

    /// Removes the conditions on the columns of `outer`, and keeps the other columns that they use.
    fn lift(&mut self, node: &mut Node, outer: &Node) -> Result<Vec<Expression>> {
        if !node.depends_on(outer) {
            return Ok(Vec::new());
        }
        let (added, mut conditions) = (node.added(), Vec::new());
        for input in &mut node.inputs {
            conditions.extend(self.lift(input, outer)?);
        }
        self.lift_own(node, added, outer, &mut conditions).map(|()| conditions)
    }

    /// The part of [`Self::lift`] that follows the recursion, whose stack frames must be small.
    #[inline(never)]
    fn lift_own(
        &mut self,
        place: &mut Node,
        added: Vec<Column>,
        outer: &Node,
        conditions: &mut Vec<Expression>,
    ) -> Result<()> {
        let mut node = place.take();
        match std::mem::replace(&mut node.kind, Kind::Empty) {
            Kind::Filter(Sql(condition)) if uses(&condition, outer) => {
                conditions.push(condition);
                *place = node.inputs.remove(0);
                return Ok(());
            }
            Kind::Aggregate(aggregate) => {
                let (input, keys, calls) = node.into_aggregation(aggregate);
                let (input, more) = self.equality_keys(input, conditions)?;
                return self.regroup(input, keys, more, calls).map(|regrouped| *place = regrouped);
            }
            Kind::Over(mut over) => {
                let (input, ids) = self.equality_keys(node.inputs.remove(0), conditions)?;
                let (input, mut keys) = self.symbols.keys(input, ids.iter().map(column).collect())?;
                over.partition.append(&mut keys);
                (node.kind, node.inputs) = (Kind::Over(over), vec![input]);
            }
            Kind::Join(mut join) => {
                conditions.extend(join.conditions.extract_if(.., |sql| uses(&sql.0, outer)).map(|sql| sql.0));
                node.kind = Kind::Join(join);
            }
            other => node.kind = other,
        }
        let used = conditions.iter().flat_map(columns).map(|(_, id)| self.symbols.get(&id));
        let passed = Vec::from_iter(used.filter(|own| node.inputs[0].has(&own.0)));
        *place = node.rebuilt(added, passed);
        Ok(())
    }

    /// Computes the inner side of each equality, so that the rows can be grouped by it.
    fn equality_keys(&mut self, node: Node, conditions: &mut [Expression]) -> Result<(Node, Vec<String>)> {
        self.count_nodes(2)?;
        let sides = conditions.iter().map(|condition| self.sides(condition, std::slice::from_ref(&node)));
        let Some(sides) = sides.collect::<Option<Vec<_>>>() else {
            return refuse("The subquery is correlated in a way that is not supported. Use a join.");
        };
        let (inner, outer): (Vec<_>, Vec<_>) = sides.into_iter().map(|[inner, outer]| (inner, outer)).unzip();
        let (node, ids) = self.symbols.computed(node, "KEY", inner)?;
        for ((condition, outer), id) in conditions.iter_mut().zip(outer).zip(&ids) {
            *condition = binary(Operator::Equal, outer, column(id));
        }
        Ok((node, ids))
    }

    /// An aggregation with more keys. Those that it had have been converted already.
    fn regroup(
        &mut self,
        input: Node,
        keys: Vec<String>,
        mut more: Vec<String>,
        calls: Vec<(Call, Column)>,
    ) -> Result<Node> {
        more.retain(|id| !keys.contains(id) && calls.iter().all(|(_, result)| result.0 != *id));
        let mut node = self.symbols.aggregate(input, more, calls)?;
        node.columns.splice(..0, keys.iter().map(|id| self.symbols.get(id)));
        if let Kind::Aggregate(aggregate) = &mut node.kind {
            aggregate.keys.splice(..0, keys);
        }
        Ok(node)
    }

    fn copy(&mut self, domain: &Node) -> Result<Node> {
        self.count_nodes(domain.size() / 2).map(|()| domain.clone())
    }

    /// The rows of a node for each row of the domain, with the columns of both.
    fn for_domain(&mut self, mut node: Node, domain: &Node) -> Result<Node> {
        // A query can have hundreds of filters, which must not need a recursion.
        let mut conditions = Vec::new();
        while let Kind::Filter(Sql(condition)) = node.kind {
            conditions.push(condition);
            node = node.inputs.remove(0);
        }
        Ok(conditions.into_iter().rfold(self.unfiltered_for_domain(node, domain)?, Node::filter))
    }

    fn unfiltered_for_domain(&mut self, mut node: Node, domain: &Node) -> Result<Node> {
        if node.is_one_row() {
            return self.copy(domain);
        }
        if !node.depends_on(domain) {
            return Ok(Node::join(JoinKind::Inner, self.copy(domain)?, node, Vec::new()));
        }
        let (added, ids) = (node.added(), Vec::from_iter(domain.columns.iter().map(|own| own.0.clone())));
        match std::mem::replace(&mut node.kind, Kind::Empty) {
            Kind::Aggregate(aggregate) => {
                let (input, keys, mut calls) = node.into_aggregation(aggregate);
                let mut input = self.for_domain(input, domain)?;
                if keys.is_empty() {
                    let seeds = self.copy(domain)?;
                    input = self.symbols.seeded(input, seeds, &mut calls)?;
                }
                return self.regroup(input, keys, ids, calls);
            }
            Kind::Union => {
                for projection in &mut node.inputs {
                    projection.inputs[0] = self.for_domain(projection.inputs[0].take(), domain)?;
                    *projection = projection.take().rebuilt(Vec::new(), domain.columns.clone());
                }
                node.kind = Kind::Union;
                return Ok(node.rebuilt(Vec::new(), []));
            }
            Kind::Join(join) => return self.join_for_domain(node, join, domain, added),
            Kind::Over(mut over) => {
                let input = self.for_domain(node.inputs.remove(0), domain)?;
                let (input, mut more) = self.symbols.keys(input, ids.iter().map(column).collect())?;
                over.partition.append(&mut more);
                (node.kind, node.inputs) = (Kind::Over(over), vec![input]);
            }
            Kind::Session { .. } => {
                return refuse("The input of SESSION cannot use the columns of an enclosing query.");
            }
            other => (node.kind, node.inputs[0]) = (other, self.for_domain(node.inputs[0].take(), domain)?),
        }
        Ok(node.rebuilt(added, domain.columns.clone()))
    }

    fn join_for_domain(&mut self, mut node: Node, mut join: Join, domain: &Node, added: Vec<Column>) -> Result<Node> {
        // One input suffices if the other one does not depend on the domain, and has no rows of its own in the result.
        let suffices = |side: &usize| !node.inputs[1 - side].depends_on(domain) && !join.kind.preserves(1 - side);
        let only = (0..2).find(suffices);
        for side in (0..2).filter(|side| only.is_none_or(|only| only == *side)) {
            node.inputs[side] = self.for_domain(node.inputs[side].take(), domain)?;
        }
        let mut equalities = Vec::new();
        if only.is_none() {
            let ids = Vec::from_iter(domain.columns.iter().map(|own| own.0.clone()));
            (node.inputs[1], equalities) = self.symbols.renamed(node.inputs[1].take(), &ids)?;
            join.conditions.extend(equalities.iter().cloned().map(Sql));
        }
        let pads_left = only.is_none() && join.kind.preserves(1);
        node.kind = Kind::Join(join);
        let node = node.rebuilt(added, []);
        if !pads_left {
            return Ok(node);
        }
        let value = |own: &Column| {
            let either = equalities.iter().find_map(|equality| match equality {
                Expression::Binary { left, right, .. } if **left == column(&own.0) => {
                    Some(call("COALESCE", [(**left).clone(), (**right).clone()]))
                }
                _ => None,
            });
            Sql(either.unwrap_or_else(|| column(&own.0)))
        };
        let (computed, columns) = (node.columns.iter().map(value).collect(), node.columns.clone());
        Ok(Node::new(Kind::Project(computed), node, columns))
    }
}
