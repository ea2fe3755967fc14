//! Turns the subqueries in expressions into joins.

use super::names::Names;
use super::{Binder, Node, Relation, binary, contains};
use crate::ast::relational::{Query, Subquery, Usage};
use crate::ast::{Expression, Operator};
use crate::planner::{column, columns, try_rewrite};
use crate::relational::plan::{Call, Function, JoinKind, Kind};
use crate::relational::{Result, refuse};
use crate::types::SqlType;
use crate::value::Value;

pub(super) fn has_subquery(expression: &Expression) -> bool {
    contains(expression, |part| matches!(part, Expression::Subquery(_)))
}

fn is_null(value: Expression) -> Expression {
    Expression::IsNull { value: Box::new(value), is_negated: false }
}

fn truth(value: bool) -> Expression {
    Expression::Literal(Value::Boolean(value))
}

impl Node {
    /// Whether it is an aggregation without keys.
    pub(super) fn is_single_row(&self) -> bool {
        matches!(&self.kind, Kind::Aggregate(aggregate) if aggregate.keys.is_empty())
    }
}

impl Binder<'_> {
    /// As [`Self::attach_subqueries`], for a condition in which null counts as false.
    pub(super) fn attach_to_condition(
        &mut self,
        mut node: Node,
        condition: &mut Expression,
        names: &Names,
    ) -> Result<Node> {
        if let Expression::Subquery(subquery) = condition
            && let Subquery { usage: Usage::Any(value, operator), query } = &mut **subquery
        {
            node = self.attach_subqueries(node, value, names)?;
            *condition = self.has_match(&mut node, query, (value, *operator), names)?;
            return Ok(node);
        }
        self.attach_subqueries(node, condition, names)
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
        *expression = try_rewrite(expression, &mut |part| {
            let Expression::Subquery(subquery) = part else { return Ok(None) };
            match &subquery.usage {
                Usage::Scalar => self.scalar(&mut node, &subquery.query, names),
                Usage::Exists => self.exists(&mut node, &subquery.query, names),
                Usage::Any(value, operator) => {
                    let mut value = value.clone();
                    node = self.attach_subqueries(node.take(), &mut value, names)?;
                    self.any(&mut node, &subquery.query, (&value, *operator), names)
                }
            }
            .map(Some)
        })?;
        Ok(node)
    }

    /// Binds something that can use the columns of an enclosing query.
    pub(super) fn within<T>(&mut self, outer: &[Names], bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let known = self.symbols.outer.len();
        self.symbols.outer.extend_from_slice(outer);
        bind(self).inspect(|_| self.symbols.outer.truncate(known))
    }

    fn exists(&mut self, node: &mut Node, query: &Query, names: &Names) -> Result<Expression> {
        let (ignores_limit, had_wildcard) = (query.offset == 0 && query.limit != Some(0), self.has_wildcard);
        let bind = |binder: &mut Self| if ignores_limit { binder.unlimited(query) } else { binder.query(query) };
        let inner = self.within(std::slice::from_ref(names), bind)?;
        self.has_wildcard = had_wildcard;
        if inner.node.is_single_row() { Ok(truth(true)) } else { self.mark(node, inner.node, Vec::new()) }
    }

    /// A subquery with one column, and the expression of that column. It is a column unless the subquery has a single
    /// row, whose expression can be evaluated after the join.
    fn one_column(&mut self, query: &Query, names: &Names) -> Result<(Node, Expression)> {
        self.within(std::slice::from_ref(names), |binder| {
            let Relation { node, mut outputs, .. } = binder.query(query)?;
            match (outputs.pop(), outputs.len()) {
                (Some((_, only)), 0) if node.is_single_row() && only != Expression::Literal(Value::Null) => {
                    Ok((node, only))
                }
                (Some((_, only)), 0) => {
                    binder.symbols.computed(node, "VALUE", vec![only]).map(|(node, ids)| (node, column(&ids[0])))
                }
                (_, more) => refuse(format!("A subquery in an expression must return one column, not {}.", more + 1)),
            }
        })
    }

    /// Whether a comparison is true for a row of the subquery. For a single row, it is that comparison.
    fn has_match(
        &mut self,
        node: &mut Node,
        query: &Query,
        (value, operator): (&Expression, Operator),
        names: &Names,
    ) -> Result<Expression> {
        self.refuse_aggregates("the operand of IN, ANY or ALL", value)?;
        let (inner, found) = self.one_column(query, names)?;
        if inner.is_single_row() {
            *node = self.join_single_row(node.take(), inner)?;
            return Ok(binary(operator, value.clone(), found));
        }
        self.mark(node, inner, vec![binary(operator, value.clone(), found)])
    }

    /// `ANY` is null instead of false if the subquery has a row for which the comparison is null.
    fn any(
        &mut self,
        node: &mut Node,
        query: &Query,
        comparison: (&Expression, Operator),
        names: &Names,
    ) -> Result<Expression> {
        let is_found = self.has_match(node, query, comparison, names)?;
        if !matches!(is_found, Expression::Column { .. }) {
            return Ok(is_found);
        }
        let (inner, found) = self.one_column(query, names)?;
        let (inner, ids) = self.symbols.computed(inner, "IS_NULL", vec![is_null(found)])?;
        let has_null = binary(Operator::Or, is_null(comparison.0.clone()), column(&ids[0]));
        let is_unknown = self.mark(node, inner, vec![has_null])?;
        let unknown = Expression::Cast(Box::new(Expression::Literal(Value::Null)), SqlType::Boolean);
        let branches = vec![(is_found, truth(true)), (is_unknown, unknown)];
        Ok(Expression::Case { operand: None, branches, otherwise: Some(Box::new(truth(false))) })
    }

    /// Appends a column that says whether a row of `right` meets the conditions.
    fn mark(&mut self, node: &mut Node, right: Node, mut conditions: Vec<Expression>) -> Result<Expression> {
        self.count_nodes(2)?;
        let (mut right, mut correlation) = self.decorrelate(node, right)?;
        conditions.append(&mut correlation);
        // Duplicates would only cause further scans of the left rows.
        let mut used = Vec::from_iter(conditions.iter().flat_map(columns).map(|(_, id)| id).filter(|id| right.has(id)));
        if used.is_empty() {
            // Without a key, the aggregation would have a row even for an empty input.
            (right, used) = self.symbols.computed(right, "EXISTS", vec![truth(true)])?;
        }
        let (right, mark) = (self.symbols.distinct(right, used)?, self.symbols.define("MATCHED", SqlType::Boolean)?);
        let columns = node.columns.iter().chain([&mark]).cloned().collect();
        *node = Node { columns, ..self.checked_join(JoinKind::Mark, node.take(), right, conditions)? };
        Ok(column(mark.0))
    }

    fn scalar(&mut self, node: &mut Node, query: &Query, names: &Names) -> Result<Expression> {
        self.count_nodes(3)?;
        let (inner, value) = self.one_column(query, names)?;
        let (Expression::Column { name: id, .. }, false) = (&value, inner.is_single_row()) else {
            *node = self.join_single_row(node.take(), inner)?;
            return Ok(value);
        };
        let argument = self.symbols.get(id);
        let only = self.symbols.define("SUBQUERY", argument.1.clone())?;
        let (value, count) = (column(&only.0), self.symbols.define("ROWS", SqlType::Bigint)?);
        // Several rows are an error only for a row of the enclosing query that uses them.
        let check = Kind::AtMostOne(count.0.clone());
        let calls = vec![(Call::new(Function::Only, Some(argument)), only), (Call::new(Function::Count, None), count)];
        let inner = self.symbols.aggregate(inner, Vec::new(), calls)?;
        *node = self.join_single_row(node.take(), inner)?.append(check, []);
        Ok(value)
    }
}
