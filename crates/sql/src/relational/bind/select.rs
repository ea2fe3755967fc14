//! Binds one `SELECT`, clause by clause in the order of evaluation.

use super::names::{Context, Names};
use super::subquery::has_subquery;
use super::{Binder, Node, Purpose, Relation, conjuncts, contains, is_same};
use crate::ast::relational::Select;
use crate::ast::{Expression, SelectItem, SortOrder};
use crate::planner::{GENERATED, column};
use crate::relational::{Result, refuse};
use crate::types::SqlType;

const MAX_OUTPUTS: usize = 2_000;

/// The expressions that are evaluated after `GROUP BY`.
pub(super) struct Clauses {
    pub(super) outputs: Vec<(String, Expression)>,
    having: Option<Expression>,
    qualify: Option<Expression>,
    distinct_on: Vec<Expression>,
    order: Vec<(Expression, SortOrder)>,
}

impl Clauses {
    pub(super) fn all(&mut self) -> impl Iterator<Item = &mut Expression> {
        let (selected, order) = (self.outputs.iter_mut().map(|(_, one)| one), self.order.iter_mut().map(|(by, _)| by));
        selected.chain(&mut self.having).chain(&mut self.qualify).chain(&mut self.distinct_on).chain(order)
    }
}

pub(super) fn has_aggregate(expression: &Expression) -> bool {
    contains(expression, |part| matches!(part, Expression::Aggregate(_)))
}

pub(super) fn has_window_function(expression: &Expression) -> bool {
    contains(expression, |part| matches!(part, Expression::Over(_)))
}

impl Binder<'_> {
    pub(super) fn select(&mut self, select: &Select, order: &[(Expression, SortOrder)]) -> Result<Relation> {
        let (node, names) = match &select.from {
            Some(table) => self.table(table)?,
            None => (Node::one_row(), Names::default()),
        };
        self.clauses(select, order, node, Context { windows: &select.windows, ..Context::new(&names) })
    }

    /// Everything after `FROM`. Its large stack frame is not in use while nested tables are bound.
    fn clauses(
        &mut self,
        select: &Select,
        order: &[(Expression, SortOrder)],
        node: Node,
        context: Context<'_>,
    ) -> Result<Relation> {
        let (outputs, names) = (self.outputs(select, context)?, context.names);
        let filter = select.filter.as_ref().map(|filter| self.resolve(filter, context)).transpose()?;
        let mut node = self.filter("WHERE", node, filter, names)?;

        let context = Context { aliases: &outputs, ..context };
        let (sets, mut distinct_on) = (self.grouping_sets(select, context)?, Vec::new());
        for key in &select.distinct_on {
            distinct_on.push(self.sort_key("DISTINCT ON", key, context)?);
        }
        let mut clauses = Clauses {
            having: select.having.as_ref().map(|having| self.resolve(having, context)).transpose()?,
            qualify: select.qualify.as_ref().map(|qualify| self.resolve(qualify, context)).transpose()?,
            order: self.order_by(order, context)?,
            outputs: outputs.clone(),
            distinct_on,
        };
        if !sets.is_empty() || select.having.is_some() || clauses.all().any(|one| has_aggregate(one)) {
            node = self.group(node, &sets, &mut clauses, names)?;
        } else if order.is_empty() && !select.is_distinct && select.distinct_on.is_empty() {
            clauses.order.clone_from(&names.order);
        }
        node = self.filter("HAVING", node, clauses.having.take(), names)?;
        for expression in clauses.all() {
            node = self.attach_subqueries(node, expression, names)?;
        }
        node = self.window_functions(node, clauses.all().collect())?;
        node = self.filter("QUALIFY", node, clauses.qualify.take(), names)?;
        node = self.table_functions(node, clauses.all().collect())?;
        clauses.all().try_for_each(|one| self.symbols.check_visible(&node, one))?;
        let Clauses { outputs, order, distinct_on, .. } = clauses;
        let relation = Relation { node, outputs, order, labels: select.labels.clone() };
        match (select.is_distinct, distinct_on.is_empty()) {
            (true, _) => self.select_distinct(relation),
            (false, false) => self.distinct_on(relation, distinct_on),
            (false, true) => Ok(relation),
        }
    }

    /// The `SELECT` list with its wildcards expanded.
    fn outputs(&mut self, select: &Select, context: Context<'_>) -> Result<Vec<(String, Expression)>> {
        let (mut outputs, mut generated) = (Vec::new(), 0..);
        for item in &select.items {
            match item {
                SelectItem::All { source } => {
                    let (before, all) = (outputs.len(), context.names.in_table(source.as_deref()));
                    outputs.extend(all.filter(|one| !one.is_hidden).map(|one| (one.name.clone(), column(&one.id))));
                    if outputs.len() == before {
                        return refuse(format!("{item} does not match any column."));
                    }
                    self.has_wildcard = true;
                }
                SelectItem::AllFields(base) => {
                    let base = self.resolve(base, context)?;
                    let Some(SqlType::Struct(fields)) = self.symbols.type_of(&base)? else {
                        return refuse(format!("{item} requires a STRUCT."));
                    };
                    fields.iter().try_for_each(|_| self.count_terms(&base))?;
                    let field = |name: &String| (name.clone(), Expression::Field(Box::new(base.clone()), name.clone()));
                    outputs.extend(fields.iter().map(|one| field(&one.name)));
                }
                SelectItem::Single { expression, alias } => {
                    let resolved = self.resolve(expression, context)?;
                    let name = alias.clone().or_else(|| self.own_name(expression, &resolved, context.names));
                    let name = name.unwrap_or_else(|| {
                        let number = generated.next().unwrap_or(0);
                        let of_cast = self.own_name(expression.uncast(), resolved.uncast(), context.names);
                        of_cast.unwrap_or_else(|| format!("{GENERATED}_{number}"))
                    });
                    outputs.push((name, resolved));
                }
            }
            if outputs.len() > MAX_OUTPUTS {
                return refuse(format!("A SELECT list allows at most {MAX_OUTPUTS} columns."));
            }
        }
        Ok(outputs)
    }

    /// The name of a selected column or field. In a view, it has the case that ksqlDB's statements need to refer to it.
    fn own_name(&self, written: &Expression, resolved: &Expression, names: &Names) -> Option<String> {
        match (written, resolved) {
            (Expression::Field(..), Expression::Field(_, name)) if self.purpose != Purpose::View => Some(name.clone()),
            (Expression::Column { source, name }, _) if self.purpose != Purpose::View => {
                let found = self.find(names, source.as_deref(), name).ok().flatten();
                Some(found.map_or(name, |found| &found.name).clone())
            }
            (Expression::Column { name, .. } | Expression::Field(_, name), _) => Some(name.clone()),
            _ => None,
        }
    }

    pub(super) fn refuse_aggregates(&self, clause: &str, expression: &Expression) -> Result<()> {
        if has_window_function(expression) {
            return refuse(format!("A window function is not allowed in {clause}. Use QUALIFY, or a subquery."));
        }
        match has_aggregate(expression) {
            true => refuse(format!("An aggregate function is not allowed in {clause}.")),
            false => Ok(()),
        }
    }

    /// Applies conditions. Those without subqueries come first, so that fewer rows are joined.
    pub(super) fn filter(
        &mut self,
        clause: &str,
        mut node: Node,
        conditions: impl IntoIterator<Item = Expression>,
        names: &Names,
    ) -> Result<Node> {
        let mut all = Vec::from_iter(conditions.into_iter().flat_map(conjuncts));
        all.sort_by_key(has_subquery);
        for mut condition in all {
            self.count_nodes(1)?;
            self.refuse_aggregates(clause, &condition)?;
            node = self.attach_to_condition(node, &mut condition, names)?;
            self.symbols.check_visible(&node, &condition)?;
            self.symbols.check_condition(clause, &condition)?;
            node = node.filter(condition);
        }
        Ok(node)
    }

    fn select_distinct(&mut self, mut relation: Relation) -> Result<Relation> {
        let mut order = Vec::new();
        for (by, direction) in &relation.order {
            let Some(index) = relation.outputs.iter().position(|(_, selected)| selected == by) else {
                return refuse(format!("With SELECT DISTINCT, ORDER BY {by} must be in the SELECT list."));
            };
            order.push((index, *direction));
        }
        let (node, named) = self.symbols.named(relation.node, relation.outputs)?;
        relation.node = self.symbols.distinct(node, named.iter().map(|(_, id)| id.clone()))?;
        relation.order = order.into_iter().map(|(index, direction)| (column(&named[index].1), direction)).collect();
        relation.outputs = named.into_iter().map(|(name, id)| (name, column(id))).collect();
        Ok(relation)
    }

    /// Keeps the first row of each set with equal keys.
    fn distinct_on(&mut self, relation: Relation, keys: Vec<Expression>) -> Result<Relation> {
        let is_key = |by: &Expression| keys.iter().any(|key| is_same(key, by));
        let (leading, rest) = relation.order.split_at(relation.order.iter().take_while(|(by, _)| is_key(by)).count());
        if !rest.is_empty() && !keys.iter().all(|key| leading.iter().any(|(by, _)| is_same(key, by))) {
            return refuse("ORDER BY must begin with the expressions of DISTINCT ON.");
        }
        let (node, order) = self.sort_keys(relation.node, rest.to_vec())?;
        let (node, partition) = self.symbols.keys(node, keys)?;
        Ok(Relation { node: self.numbered(node, partition, order, (0, Some(1)))?, ..relation })
    }
}
