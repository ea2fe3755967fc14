//! Binds one `SELECT`, clause by clause in the order of evaluation.

use super::names::{Context, Names};
use super::subquery::has_subquery;
use super::{Binder, Node, Relation, binary, check_visible, conjuncts, is_same, unique};
use crate::ast::relational::{Marker, Select};
use crate::ast::{DISTINCT, Expression, Operator, SelectItem, SortOrder};
use crate::functions::average::DecimalAverage;
use crate::planner::{GENERATED, column, columns, rewrite, visit};
use crate::relational::plan::{Aggregate, Call, Function, Kind};
use crate::relational::{Result, refuse};
use crate::types::SqlType;

/// The maximum number of aggregates, and of `GROUP BY` expressions.
const MAX_EXPRESSIONS: usize = 1_000;

/// The expressions that are evaluated after `GROUP BY`.
struct Clauses {
    outputs: Vec<(String, Expression)>,
    having: Option<Expression>,
    qualify: Option<Expression>,
    order: Vec<(Expression, SortOrder)>,
}

impl Clauses {
    fn all(&mut self) -> impl Iterator<Item = &mut Expression> {
        let selected = self.outputs.iter_mut().map(|(_, one)| one);
        selected.chain(&mut self.having).chain(&mut self.qualify).chain(self.order.iter_mut().map(|(by, _)| by))
    }
}

/// Whether any part of an expression matches.
pub(super) fn contains(expression: &Expression, matches: impl Fn(&Expression) -> bool) -> bool {
    let mut found = false;
    visit(expression, &mut |part| {
        found |= matches(part);
        !found
    });
    found
}

fn is_window_function(expression: &Expression) -> bool {
    matches!(Marker::of(expression), Some((Marker::Over, ..)))
}

impl<'a> Binder<'a> {
    pub(super) fn select(
        &mut self,
        select: &'a Select,
        order: &[(Expression, SortOrder)],
        outer: Option<&Names>,
    ) -> Result<Relation> {
        let (node, names) = select.from.as_ref().map_or_else(|| Ok(Self::one_row()), |table| self.table(table))?;
        self.clauses(select, order, node, Context { outer, windows: &select.windows, ..Context::new(&names) })
    }

    /// Everything after `FROM`. Its large stack frame is not in use while nested tables are bound.
    fn clauses(
        &mut self,
        select: &Select,
        order: &[(Expression, SortOrder)],
        node: Node,
        context: Context<'_>,
    ) -> Result<Relation> {
        let outputs = self.outputs(select, context)?;
        let filter =
            select.filter.as_ref().map(|filter| self.resolve(filter, Context { is_correlated: true, ..context }));
        let all = filter.transpose()?.into_iter().flat_map(conjuncts);
        let (own, mut correlation): (Vec<_>, Vec<_>) = all.partition(|condition| node.covers(condition));
        for condition in &correlation {
            self.refuse_aggregates("WHERE", condition)?;
            if has_subquery(condition) {
                return refuse("A condition cannot both use the enclosing query and contain a subquery. Use a join.");
            }
            self.symbols.check_condition("WHERE", condition)?;
        }
        let mut node = self.filter("WHERE", node, own, context.names)?;

        let context = Context { aliases: &outputs, ..context };
        let keys = self.group_keys(select, context)?;
        let is_grouped = !select.group_by.is_empty() || select.having.is_some();
        let is_grouped = is_grouped || outputs.iter().any(|(_, one)| self.has_aggregate(one));
        let context = Context { group_keys: is_grouped.then_some(&keys), ..context };
        let mut clauses = Clauses {
            having: select.having.as_ref().map(|having| self.resolve(having, context)).transpose()?,
            qualify: select.qualify.as_ref().map(|qualify| self.resolve(qualify, context)).transpose()?,
            order: self.order_by(order, context)?,
            outputs: outputs.clone(),
        };
        let mut single_row = None;
        if is_grouped || clauses.all().any(|one| self.has_aggregate(one)) {
            let is_single = keys.is_empty();
            if is_single && select.having.is_some() && !correlation.is_empty() {
                return refuse(
                    "A correlated subquery cannot have HAVING without GROUP BY. Compare its result instead.",
                );
            }
            let counts;
            (node, counts) = self.group(node, keys.clone(), &mut correlation, &mut clauses, context.names)?;
            single_row = (is_single && select.having.is_none() && select.qualify.is_none()).then_some(counts);
        }
        let having = clauses.having.take().into_iter().flat_map(conjuncts).collect();
        node = self.filter("HAVING", node, having, context.names)?;
        for expression in clauses.all() {
            if !correlation.is_empty() && contains(expression, |part| Marker::of(part).is_some()) {
                return refuse("A correlated subquery cannot select window functions or subqueries. Use a join.");
            }
            node = self.attach_subqueries(node, expression, context.names)?;
        }
        node = self.window_functions(node, clauses.all().collect())?;
        let qualify = clauses.qualify.take().into_iter().flat_map(conjuncts).collect();
        node = self.filter("QUALIFY", node, qualify, context.names)?;
        clauses.all().try_for_each(|one| check_visible(&node, one))?;
        let Clauses { outputs, order, .. } = clauses;
        let relation = Relation { node, outputs, order, correlation, single_row, labels: select.labels.clone() };
        if select.is_distinct && relation.single_row.is_none() { self.select_distinct(relation) } else { Ok(relation) }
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
                    let name = alias.clone().unwrap_or_else(|| match expression {
                        Expression::Column { name, .. } | Expression::Field(_, name) => name.clone(),
                        _ => format!("{GENERATED}_{}", generated.next().unwrap_or(0)),
                    });
                    outputs.push((name, self.resolve(expression, context)?));
                }
            }
            if outputs.len() > 2 * MAX_EXPRESSIONS {
                return refuse(format!("A SELECT list allows at most {} columns.", 2 * MAX_EXPRESSIONS));
            }
        }
        Ok(outputs)
    }

    fn group_keys(&mut self, select: &Select, context: Context<'_>) -> Result<Vec<Expression>> {
        if select.group_by.len() > MAX_EXPRESSIONS {
            return refuse(format!("GROUP BY allows at most {MAX_EXPRESSIONS} expressions."));
        }
        let keys = match select.group_by.as_slice() {
            [Expression::Star] => {
                let is_key = |one: &&Expression| !self.has_aggregate(one) && !contains(one, is_window_function);
                let selected = context.aliases.iter().map(|(_, one)| one);
                selected.filter(is_key).filter(|one| !columns(one).is_empty()).cloned().collect()
            }
            keys => keys.iter().map(|key| self.key("GROUP BY", key, context)).collect::<Result<Vec<_>>>()?,
        };
        keys.iter().try_for_each(|key| self.refuse_aggregates("GROUP BY", key))?;
        Ok(keys)
    }

    fn is_aggregate(&self, expression: &Expression) -> bool {
        matches!(expression, Expression::Call { name, .. } if self.symbols.functions.is_aggregate(name))
    }

    fn has_aggregate(&self, expression: &Expression) -> bool {
        contains(expression, |part| self.is_aggregate(part))
    }

    pub(super) fn refuse_aggregates(&self, clause: &str, expression: &Expression) -> Result<()> {
        if contains(expression, is_window_function) {
            return refuse(format!("A window function is not allowed in {clause}. Use QUALIFY, or a subquery."));
        }
        match self.has_aggregate(expression) {
            true => refuse(format!("An aggregate function is not allowed in {clause}.")),
            false => Ok(()),
        }
    }

    /// Applies conditions. Those without subqueries come first, so that fewer rows are joined.
    pub(super) fn filter(
        &mut self,
        clause: &str,
        mut node: Node,
        mut all: Vec<Expression>,
        names: &Names,
    ) -> Result<Node> {
        all.sort_by_key(has_subquery);
        for mut condition in all {
            self.count_nodes(1)?;
            self.refuse_aggregates(clause, &condition)?;
            node = self.attach_to_condition(node, &mut condition, names)?;
            check_visible(&node, &condition)?;
            self.symbols.check_condition(clause, &condition)?;
            node = node.filter(condition);
        }
        Ok(node)
    }

    /// Aggregates the rows, and rewrites the clauses for the groups. Also returns the IDs of the counts.
    fn group(
        &mut self,
        mut node: Node,
        keys: Vec<Expression>,
        correlation: &mut [Expression],
        clauses: &mut Clauses,
        names: &Names,
    ) -> Result<(Node, Vec<String>)> {
        let mut written = Vec::new();
        for expression in clauses.all() {
            visit(expression, &mut |part| {
                let is_aggregate = self.is_aggregate(part);
                if is_aggregate && written.len() <= MAX_EXPRESSIONS && !written.iter().any(|known| is_same(known, part))
                {
                    written.push(part.clone());
                }
                !is_aggregate
            });
        }
        if written.len() > MAX_EXPRESSIONS {
            return refuse(format!("A query allows at most {MAX_EXPRESSIONS} aggregates."));
        }
        let (mut computed, mut arguments) = (keys.clone(), Vec::new());
        for call in &written {
            let argument = split_call(call).2.cloned();
            argument.iter().try_for_each(|argument| self.refuse_aggregates("another aggregate", argument))?;
            arguments.push(argument);
        }
        for expression in computed.iter_mut().chain(arguments.iter_mut().flatten()) {
            node = self.attach_subqueries(node, expression, names)?;
        }
        let (node, mut key_ids) = self.symbols.computed(node, "GROUP_KEY", computed)?;
        let (node, correlated_ids) = self.correlation_keys(node, correlation)?;
        let (node, argument_ids) =
            self.symbols.computed(node, "ARGUMENT", arguments.iter().flatten().cloned().collect())?;
        let mut replacements = Vec::from_iter(keys.into_iter().zip(key_ids.clone()));
        key_ids = unique(key_ids.into_iter().chain(correlated_ids));

        let (mut columns, mut calls) = (Vec::from_iter(key_ids.iter().map(|id| self.symbols.get(id))), Vec::new());
        let (mut argument_ids, mut counts) = (argument_ids.into_iter(), Vec::new());
        for expression in written {
            let (name, is_distinct, argument) = split_call(&expression);
            let (call, sql_type) = self.call(name, is_distinct, argument.and_then(|_| argument_ids.next()))?;
            let defined = self.symbols.define(name, sql_type)?;
            counts.extend((call.function == Function::Count).then(|| defined.0.clone()));
            replacements.push((expression.clone(), defined.0.clone()));
            columns.push(defined);
            calls.push(call);
        }
        for expression in clauses.all() {
            *expression = rewrite(expression, &mut |part| {
                let found = replacements.iter().find(|(known, _)| is_same(known, part));
                found.filter(|_| !matches!(part, Expression::Literal(_))).map(|(_, id)| column(id))
            });
        }
        Ok((
            Node::new(Kind::Aggregate(Aggregate { keys: key_ids, calls, ..Aggregate::default() }), node, columns),
            counts,
        ))
    }

    /// Computes the subquery's side of each correlated equality, so that it can be grouped by them.
    pub(super) fn correlation_keys(&mut self, mut node: Node, all: &mut [Expression]) -> Result<(Node, Vec<String>)> {
        let mut keys = Vec::new();
        for condition in all {
            let is_outer = |one: &Expression| columns(one).iter().all(|(_, id)| !node.has(id));
            let (inner, outer) = match &*condition {
                _ if is_outer(condition) => continue,
                Expression::Binary { operator: Operator::Equal, left, right } => match node.covers(left) {
                    true if is_outer(right) => (left, right),
                    false if is_outer(left) && node.covers(right) => (right, left),
                    _ => return refuse(NOT_AN_EQUALITY),
                },
                _ => return refuse(NOT_AN_EQUALITY),
            };
            self.count_nodes(1)?;
            let ids;
            (node, ids) = self.symbols.computed(node, "KEY", vec![(**inner).clone()])?;
            *condition = binary(Operator::Equal, (**outer).clone(), column(&ids[0]));
            keys.extend(ids);
        }
        Ok((node, keys))
    }

    /// An aggregate function with the type of its result, which is that of a scan.
    pub(super) fn call(&self, name: &str, is_distinct: bool, argument: Option<String>) -> Result<(Call, SqlType)> {
        let argument = argument.map(|id| self.symbols.get(&id));
        let input = argument.as_ref().map_or(SqlType::Bigint, |argument| argument.1.clone());
        let (function, sql_type) = match (name, input) {
            ("COUNT", _) => (Function::Count, SqlType::Bigint),
            ("SUM", SqlType::Integer | SqlType::Bigint) => (Function::Sum, SqlType::Bigint),
            ("SUM", SqlType::Double) => (Function::Sum, SqlType::Double),
            ("SUM", SqlType::Decimal { precision, scale }) => {
                (Function::Sum, DecimalAverage { precision, scale }.sum_type())
            }
            ("AVG", SqlType::Decimal { precision, scale }) => {
                (Function::Avg, crate::functions::Accumulator::result_type(&DecimalAverage { precision, scale }))
            }
            ("AVG", input) if input.is_number() => (Function::Avg, SqlType::Double),
            ("MIN" | "MAX", input) => {
                argument.iter().try_for_each(|argument| self.check_sortable(name, &column(&argument.0)))?;
                (if name == "MIN" { Function::Min } else { Function::Max }, input)
            }
            (_, input) => return refuse(format!("{name} requires a number, not {}.", input.base_name())),
        };
        let is_distinct = is_distinct && !matches!(function, Function::Min | Function::Max);
        Ok((Call { function, argument, is_distinct }, sql_type))
    }

    fn select_distinct(&mut self, mut relation: Relation) -> Result<Relation> {
        let mut order = Vec::new();
        for (by, direction) in &relation.order {
            let Some(index) = relation.outputs.iter().position(|(_, selected)| selected == by) else {
                return refuse(format!("With SELECT DISTINCT, ORDER BY {by} must be in the SELECT list."));
            };
            order.push((index, *direction));
        }
        // Rows must be distinct for each value that the enclosing query can ask for.
        let mut equalities = relation.correlation.clone();
        if !equalities.is_empty()
            && let Ok((keyed, _)) = self.correlation_keys(relation.node.clone(), &mut equalities)
        {
            (relation.node, relation.correlation) = (keyed, equalities);
        }
        let (node, named) = self.symbols.named(relation.node, relation.outputs)?;
        let correlated = relation.correlation.iter().flat_map(columns).map(|(_, id)| id).filter(|id| node.has(id));
        let ids = Vec::from_iter(named.iter().map(|(_, id)| id.clone()).chain(correlated));
        relation.node = self.symbols.distinct(node, ids);
        relation.order = order.into_iter().map(|(index, direction)| (column(&named[index].1), direction)).collect();
        relation.outputs = named.into_iter().map(|(name, id)| (name, column(id))).collect();
        Ok(relation)
    }
}

const NOT_AN_EQUALITY: &str = "A subquery that aggregates or returns one value can be correlated only by equalities, such \
    as inner.id = outer.id. Use EXISTS, or a join with GROUP BY.";

/// The name of a resolved aggregate call, whether it has `DISTINCT`, and its argument.
pub(super) fn split_call(call: &Expression) -> (&str, bool, Option<&Expression>) {
    let Expression::Call { name, arguments } = call else { return ("", false, None) };
    match arguments.first() {
        Some(Expression::Call { name: inner, arguments }) if inner == DISTINCT => (name, true, arguments.first()),
        argument => (name, false, argument),
    }
}
