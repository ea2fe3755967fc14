//! Binds `GROUP BY`. With several grouping sets, each row is copied for each set, with null for the keys that it lacks.

use super::names::{Context, Names};
use super::select::{Clauses, has_aggregate, has_window_function};
use super::{Binder, Node, call, find_all, is_same, literal, when};
use crate::ast::Expression;
use crate::ast::relational::{AggregateCall, Select};
use crate::planner::{column, columns, rewrite};
use crate::relational::{Result, refuse};

/// The maximum number of aggregates, and of `GROUP BY` expressions.
const MAX_EXPRESSIONS: usize = 1_000;
pub(super) const GROUPING: &str = "GROUPING";

/// The distinct keys, and the positions of those in each set.
struct Grouping {
    keys: Vec<Expression>,
    sets: Vec<Vec<usize>>,
}

impl Grouping {
    fn new(sets: &[Vec<Expression>]) -> Self {
        let mut keys = Vec::<Expression>::new();
        let mut position = |key: &Expression| {
            keys.iter().position(|known| is_same(known, key)).unwrap_or_else(|| {
                keys.push(key.clone());
                keys.len() - 1
            })
        };
        let sets = sets.iter().map(|set| set.iter().map(&mut position).collect()).collect();
        Self { keys, sets }
    }

    /// The numbers of the sets that match.
    fn numbers(&self, matches: impl Fn(&[usize]) -> bool) -> Vec<Expression> {
        (0..).zip(&self.sets).filter(|(_, set)| matches(set)).map(|(number, _)| literal(number)).collect()
    }

    /// The value of `GROUPING`, which has a bit for each argument that the set lacks. `set` is the number of a row's
    /// set.
    fn mask(&self, arguments: &[Expression], set: Option<&String>) -> Result<Expression> {
        let positions = arguments.iter().map(|argument| self.keys.iter().position(|key| is_same(key, argument)));
        let Some(positions) = positions.collect::<Option<Vec<_>>>().filter(|all| (1..32).contains(&all.len())) else {
            return refuse("GROUPING requires 1 to 31 expressions of GROUP BY.");
        };
        let Some(set) = set else { return Ok(literal(0)) };
        let mask = |own: &[usize]| positions.iter().fold(0, |mask, key| mask << 1 | i64::from(!own.contains(key)));
        let branches = (0..).zip(&self.sets).map(|(number, own)| (literal(number), literal(mask(own)))).collect();
        Ok(Expression::Case { operand: Some(Box::new(column(set))), branches, otherwise: None })
    }
}

impl Binder<'_> {
    pub(super) fn grouping_sets(&mut self, select: &Select, context: Context<'_>) -> Result<Vec<Vec<Expression>>> {
        let mut sets = Vec::new();
        for set in &select.group_by {
            if set.len() > MAX_EXPRESSIONS {
                return refuse(format!("GROUP BY allows at most {MAX_EXPRESSIONS} expressions."));
            }
            sets.push(match set.as_slice() {
                [Expression::Star] => {
                    let is_key = |one: &&Expression| !has_aggregate(one) && !has_window_function(one);
                    let selected = context.aliases.iter().map(|(_, one)| one);
                    selected.filter(is_key).filter(|one| !columns(one).is_empty()).cloned().collect()
                }
                keys => keys.iter().map(|key| self.key("GROUP BY", key, context)).collect::<Result<Vec<_>>>()?,
            });
        }
        sets.iter().flatten().try_for_each(|key| self.refuse_aggregates("GROUP BY", key))?;
        Ok(sets)
    }

    /// Aggregates the rows, and rewrites the clauses for the groups.
    pub(super) fn group(
        &mut self,
        mut node: Node,
        sets: &[Vec<Expression>],
        clauses: &mut Clauses,
        names: &Names,
    ) -> Result<Node> {
        let is_aggregate = |part: &Expression| matches!(part, Expression::Aggregate(_));
        let written = find_all(clauses.all().map(|one| &*one), is_aggregate, MAX_EXPRESSIONS);
        if written.len() > MAX_EXPRESSIONS {
            return refuse(format!("A query allows at most {MAX_EXPRESSIONS} aggregates."));
        }
        let (grouping, mut replacements) = (Grouping::new(sets), Vec::new());
        let mut keys = grouping.keys.clone();
        for key in &mut keys {
            node = self.attach_subqueries(node, key, names)?;
        }
        let (mut own_calls, mut masks) = (Vec::new(), Vec::new());
        for expression in written {
            let Expression::Aggregate(written) = &expression else { continue };
            if written.name == GROUPING {
                masks.push((written.arguments.clone(), expression));
                continue;
            }
            written.operands().try_for_each(|operand| self.refuse_aggregates("another aggregate", operand))?;
            let mut attached = expression.clone();
            node = self.attach_subqueries(node, &mut attached, names)?;
            if let Expression::Aggregate(attached) = attached {
                own_calls.push((expression, AggregateCall::clone(&attached)));
            }
        }
        let (expressions, own_calls): (Vec<_>, Vec<_>) = own_calls.into_iter().unzip();
        let (node, typed) = self.aggregate_calls(node, own_calls, &names.order)?;
        let mut calls = Vec::new();
        for (expression, (call, name, sql_type)) in expressions.into_iter().zip(typed) {
            let defined = self.symbols.define(&name, sql_type)?;
            replacements.push((expression, column(&defined.0)));
            calls.push((call, defined));
        }
        let ((mut node, mut ids), mut set) = (self.symbols.computed(node, "GROUP_KEY", keys)?, None);
        if sets.len() > 1 {
            let number;
            (node, number) = self.copy_for_sets(node, &grouping, &mut ids)?;
            // An empty set has a group even without rows.
            if let empty @ [_, ..] = grouping.numbers(<[usize]>::is_empty).as_slice() {
                let (mut seeds, _) = self.unnest(Node::one_row(), &[elements(empty.to_vec())], false)?;
                seeds.columns.last_mut().into_iter().for_each(|last| last.0.clone_from(&number));
                node = self.symbols.seeded(node, seeds, &mut calls)?;
            }
            set = Some(number);
        }
        for (arguments, expression) in masks {
            replacements.push((expression, grouping.mask(&arguments, set.as_ref())?));
        }
        let keys = grouping.keys.into_iter().zip(ids.iter().map(column));
        // A constant has its value in each group, unless a set lacks it.
        replacements.extend(keys.filter(|(key, _)| set.is_some() || !matches!(key, Expression::Literal(_))));
        for expression in clauses.all() {
            let replace =
                &mut |part: &_| replacements.iter().find(|(known, _)| is_same(known, part)).map(|to| to.1.clone());
            *expression = rewrite(expression, replace);
        }
        let node = self.symbols.aggregate(node, ids.into_iter().chain(set).collect(), calls)?;
        self.replace_ungrouped(&node, clauses, names).map(|()| node)
    }

    /// Copies each row for each set, and replaces the IDs of the keys. Also returns the ID of the set's number.
    fn copy_for_sets(&mut self, node: Node, grouping: &Grouping, ids: &mut Vec<String>) -> Result<(Node, String)> {
        self.count_nodes(4)?;
        let (mut node, mut number) = self.unnest(node, &[elements(grouping.numbers(|_| true))], false)?;
        let key = |(index, id): (usize, &String)| {
            let list = grouping.numbers(|set| set.contains(&index));
            when(Expression::In { value: Box::new(column(&number[0])), list }, column(id))
        };
        (node, *ids) = self.symbols.computed(node, "GROUP_KEY", ids.iter().enumerate().map(key).collect())?;
        Ok((node, number.remove(0)))
    }

    /// In `HAVING` and `ORDER BY`, a column that the grouping has removed stands for the result column with its name.
    fn replace_ungrouped(&mut self, node: &Node, clauses: &mut Clauses, names: &Names) -> Result<()> {
        let outputs = clauses.outputs.clone();
        for expression in clauses.all().skip(outputs.len()) {
            *expression = crate::planner::try_rewrite(expression, &mut |part| {
                let Expression::Column { name: id, .. } = part else { return Ok(None) };
                let removed = names.columns.iter().find(|one| one.id == *id && !node.has(id));
                let Some(removed) = removed else { return Ok(None) };
                let selected = self.alias(&outputs, &removed.name)?;
                selected.map(|selected| self.count_terms(selected).map(|()| selected.clone())).transpose()
            })?;
        }
        Ok(())
    }
}

fn elements(all: Vec<Expression>) -> Expression {
    call("UNNEST", [Expression::Array(all)])
}
