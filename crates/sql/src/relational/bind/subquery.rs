//! Turns the subqueries in expressions into joins.

use super::from::join;
use super::names::Names;
use super::select::contains;
use super::{Binder, Node, Relation, binary, check_visible, literal, unique};
use crate::ast::relational::{Marker, Query};
use crate::ast::{Expression, Operator};
use crate::planner::{column, columns, rewrite, try_rewrite};
use crate::relational::plan::{Aggregate, Call, Function, JoinKind, Kind};
use crate::relational::{Result, refuse};
use crate::types::SqlType;
use crate::value::Value;

pub(super) fn has_subquery(expression: &Expression) -> bool {
    contains(expression, |part| Marker::of(part).is_some_and(|(marker, ..)| marker != Marker::Over))
}

fn is_null(value: Expression) -> Expression {
    Expression::IsNull { value: Box::new(value), is_negated: false }
}

fn truth(value: bool) -> Expression {
    Expression::Literal(Value::Boolean(value))
}

impl<'a> Binder<'a> {
    /// As [`Self::attach_subqueries`], for a condition in which null counts as false.
    pub(super) fn attach_to_condition(
        &mut self,
        mut node: Node,
        condition: &mut Expression,
        names: &Names,
    ) -> Result<Node> {
        let Some((Marker::In, index, [value])) = Marker::of(condition) else {
            return self.attach_subqueries(node, condition, names);
        };
        let mut value = value.clone();
        node = self.attach_subqueries(node, &mut value, names)?;
        *condition = self.is_in(&mut node, index, &value, names)?;
        Ok(node)
    }

    /// Joins the subqueries of an expression to the rows, and replaces them by their columns.
    pub(super) fn attach_subqueries(
        &mut self,
        mut node: Node,
        expression: &mut Expression,
        names: &Names,
    ) -> Result<Node> {
        if !has_subquery(expression) {
            return Ok(node);
        }
        *expression = try_rewrite(expression, &mut |part| match Marker::of(part) {
            Some((Marker::Scalar, index, _)) => self.scalar(&mut node, index, names).map(Some),
            Some((Marker::Exists, index, _)) => self.exists(&mut node, index, names).map(Some),
            Some((Marker::In, index, [value])) => {
                let mut value = value.clone();
                node = self.attach_subqueries(std::mem::replace(&mut node, Node::empty()), &mut value, names)?;
                self.three_valued_in(&mut node, index, &value, names).map(Some)
            }
            _ => Ok(None),
        })?;
        Ok(node)
    }

    fn subquery(&self, index: usize) -> &'a Query {
        &self.parts.subqueries[index]
    }

    fn exists(&mut self, node: &mut Node, index: usize, names: &Names) -> Result<Expression> {
        let query = self.subquery(index);
        let ignores_limit = query.offset == 0 && query.limit != Some(0);
        let inner = if ignores_limit { self.unlimited(query, Some(names)) } else { self.query(query, Some(names)) }?;
        if inner.single_row.is_some() {
            return Ok(truth(true));
        }
        self.mark(node, inner.node, inner.correlation)
    }

    /// A subquery with one column, and the expression of that column.
    fn one_column(&mut self, index: usize, names: &Names) -> Result<(Relation, Expression)> {
        let mut inner = self.query(self.subquery(index), Some(names))?;
        match (inner.outputs.pop(), inner.outputs.len()) {
            (Some((_, only)), 0) => Ok((inner, only)),
            (_, others) => refuse(format!("A subquery in an expression must return one column, not {}.", others + 1)),
        }
    }

    /// Whether the subquery has a row that equals the value.
    fn is_in(&mut self, node: &mut Node, index: usize, value: &Expression, names: &Names) -> Result<Expression> {
        self.refuse_aggregates("the operand of IN (SELECT …)", value)?;
        let (mut inner, found) = self.one_column(index, names)?;
        if inner.single_row.is_some() {
            return Ok(binary(Operator::Equal, value.clone(), self.join_scalar(node, inner, found)?));
        }
        let (right, ids) = self.symbols.computed(inner.node, "VALUE", vec![found])?;
        inner.correlation.push(binary(Operator::Equal, value.clone(), column(&ids[0])));
        self.mark(node, right, inner.correlation)
    }

    /// `IN` is null instead of false if the subquery has a row for which the comparison is null.
    fn three_valued_in(
        &mut self,
        node: &mut Node,
        index: usize,
        value: &Expression,
        names: &Names,
    ) -> Result<Expression> {
        let is_found = self.is_in(node, index, value, names)?;
        if !matches!(is_found, Expression::Column { .. }) {
            return Ok(is_found);
        }
        let (mut inner, found) = self.one_column(index, names)?;
        let (right, ids) = self.symbols.computed(inner.node, "IS_NULL", vec![is_null(found)])?;
        inner.correlation.push(binary(Operator::Or, is_null(value.clone()), column(&ids[0])));
        let is_unknown = self.mark(node, right, inner.correlation)?;
        let unknown = Expression::Cast(Box::new(Expression::Literal(Value::Null)), SqlType::Boolean);
        let branches = vec![(is_found, truth(true)), (is_unknown, unknown)];
        Ok(Expression::Case { operand: None, branches, otherwise: Some(Box::new(truth(false))) })
    }

    /// Appends a column that says whether a row of `right` meets the conditions.
    fn mark(&mut self, node: &mut Node, mut right: Node, conditions: Vec<Expression>) -> Result<Expression> {
        self.count_nodes(2)?;
        // Duplicates would only cause further scans of the left rows.
        let mut used = Vec::from_iter(conditions.iter().flat_map(columns).map(|(_, id)| id).filter(|id| right.has(id)));
        if used.is_empty() {
            // Without a key, the aggregation would have a row even for an empty input.
            (right, used) = self.symbols.computed(right, "EXISTS", vec![truth(true)])?;
        }
        let (left, mark) = (std::mem::replace(node, Node::empty()), self.symbols.define("MATCHED", SqlType::Boolean)?);
        let columns = left.columns.iter().chain([&mark]).cloned().collect();
        let joined = self.checked_join(JoinKind::Mark, left, self.symbols.distinct(right, used), conditions)?;
        *node = Node { columns, ..joined };
        Ok(column(mark.0))
    }

    fn checked_join(&self, kind: JoinKind, left: Node, right: Node, conditions: Vec<Expression>) -> Result<Node> {
        let joined = join(kind, left, right, conditions.clone());
        for condition in &conditions {
            check_visible(&joined, condition)?;
            self.symbols.check_condition("A subquery", condition)?;
        }
        Ok(joined)
    }

    fn scalar(&mut self, node: &mut Node, index: usize, names: &Names) -> Result<Expression> {
        let (inner, value) = self.one_column(index, names)?;
        self.join_scalar(node, inner, value)
    }

    fn join_scalar(&mut self, node: &mut Node, inner: Relation, mut value: Expression) -> Result<Expression> {
        self.count_nodes(3)?;
        let Relation { node: mut right, mut correlation, single_row, .. } = inner;
        let mut rows = None;
        if let Some(counts) = single_row {
            // A correlated aggregation has no group for the rows without a match.
            value = rewrite(&value, &mut |part| {
                let is_count = matches!(part, Expression::Column { name, .. } if counts.contains(name));
                let arguments = || vec![part.clone(), Expression::Cast(Box::new(literal(0)), SqlType::Bigint)];
                is_count.then(|| Expression::Call { name: "COALESCE".to_owned(), arguments: arguments() })
            });
        } else {
            let (keyed, keys) = self.correlation_keys(right, &mut correlation)?;
            let (input, ids) = self.symbols.computed(keyed, "VALUE", vec![value])?;
            let (keys, argument) = (unique(keys), self.symbols.get(&ids[0]));
            let only = self.symbols.define("SUBQUERY", argument.1.clone())?;
            value = column(&only.0);
            let count = rows.insert(self.symbols.define("ROWS", SqlType::Bigint)?).clone();
            let columns = keys.iter().map(|id| self.symbols.get(id)).chain([only, count]).collect();
            let calls = [(Function::Only, Some(argument)), (Function::Count, None)];
            let calls = calls.map(|(function, argument)| Call { function, argument, is_distinct: false }).into();
            right = Node::new(Kind::Aggregate(Aggregate { keys, calls, ..Aggregate::default() }), input, columns);
        }
        // An uncorrelated subquery has exactly one row by now.
        let kind = if correlation.is_empty() { JoinKind::Inner } else { JoinKind::Left };
        *node = self.checked_join(kind, std::mem::replace(node, Node::empty()), right, correlation)?;
        // Several rows are an error only for a row of the enclosing query that uses them.
        if let Some(count) = rows {
            let columns = node.columns.clone();
            *node = Node::new(Kind::AtMostOne(count.0), std::mem::replace(node, Node::empty()), columns);
        }
        Ok(value)
    }
}
