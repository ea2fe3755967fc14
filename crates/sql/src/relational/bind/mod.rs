//! Resolves the names and types of a query, and turns it into a tree of [`Node`]s.

mod from;
mod names;
mod select;
mod sources;
mod subquery;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) use sources::source_names;

use super::plan::{Aggregate, Column, Kind, Over, Sql, WindowFunction};
use super::{Result, add_size, refuse};
use crate::ast::relational::{Alias, Body, Parts, Query, Syntax};
use crate::ast::{Expression, Operator, SortOrder};
use crate::catalog::Source;
use crate::expression::{Compiled, Scope, compile, decimal};
use crate::functions::Registry;
use crate::planner::{column, columns};
use crate::types::SqlType;
use crate::value::Value;
use names::{Context, Names};

/// The limits of a query after its `WITH` queries and aliases have been expanded.
const MAX_NODES: usize = 500;
const MAX_NESTING: usize = 32;
const MAX_COLUMNS: usize = 20_000;
const MAX_TERMS: usize = 200_000;
/// Each node can list all columns.
const MAX_NODE_COLUMNS: usize = 1_000_000;

/// A stream, a table, a view or a topic that a query reads.
#[derive(Debug, Clone)]
pub(crate) struct Input {
    /// Its name is the one in the query.
    pub(crate) source: Arc<Source>,
    /// Whether it is a topic without a stream or table.
    pub(crate) is_topic: bool,
    /// The columns that `*` omits.
    pub(crate) hidden: Vec<&'static str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    View,
    /// A pull query, with the value of `NOW()`.
    Pull {
        now_ms: i64,
    },
}

/// An operator with the tree below it.
#[derive(Debug, Clone)]
pub(super) struct Node {
    pub(super) kind: Kind,
    pub(super) inputs: Vec<Node>,
    pub(super) columns: Vec<Column>,
}

/// A whole query.
pub(super) struct Bound<'a> {
    pub(super) root: Node,
    /// The name and the ID of each column of the result.
    pub(super) result: Vec<(String, String)>,
    pub(super) order: Vec<(String, SortOrder)>,
    pub(super) page: (u64, Option<u64>),
    pub(super) labels: Vec<String>,
    /// The IDs of the columns that must not be removed even if they are unused.
    pub(super) pinned: BTreeSet<String>,
    pub(super) symbols: Symbols<'a>,
}

/// The types of all columns of a query, by ID.
pub(super) struct Symbols<'a> {
    types: BTreeMap<String, SqlType>,
    /// The last number that was appended to each name.
    suffixes: BTreeMap<String, usize>,
    /// The size of the types with all their parts written out.
    bytes: usize,
    functions: &'a Registry,
}

/// A query whose result has not been computed from the columns of its node yet.
struct Relation {
    node: Node,
    outputs: Vec<(String, Expression)>,
    order: Vec<(Expression, SortOrder)>,
    /// The conditions that use columns of the enclosing query, which is joined on them.
    correlation: Vec<Expression>,
    /// For an aggregation without `GROUP BY` and `HAVING`: the IDs of its counts, which are 0 without input.
    single_row: Option<Vec<String>>,
    labels: Vec<String>,
}

/// The `WITH` queries in scope. Each can use those before it.
type CommonTables<'a> = Vec<&'a (Alias, Query)>;

struct Binder<'a> {
    parts: &'a Parts,
    inputs: &'a [Input],
    purpose: Purpose,
    symbols: Symbols<'a>,
    common_tables: CommonTables<'a>,
    /// Each use of a `WITH` query that breaks ties, with the IDs of its columns.
    tie_breakers: Vec<(&'a Query, Vec<String>)>,
    /// The distinct window functions that expressions refer to.
    windows: Vec<window::Signature>,
    nesting: usize,
    nodes: usize,
    terms: usize,
}

pub(super) fn bind<'a>(
    syntax: &'a Syntax,
    inputs: &'a [Input],
    purpose: Purpose,
    functions: &'a Registry,
) -> Result<Bound<'a>> {
    let mut binder = Binder {
        parts: &syntax.parts,
        inputs,
        purpose,
        symbols: Symbols { types: BTreeMap::new(), suffixes: BTreeMap::new(), bytes: 0, functions },
        common_tables: Vec::new(),
        tie_breakers: Vec::new(),
        windows: Vec::new(),
        nesting: 0,
        nodes: 0,
        terms: 0,
    };
    let query = &syntax.query;
    let mut relation = binder.unlimited(query, None)?;
    // A pull query without an order can stop at its limit.
    let is_paged = purpose != Purpose::View && (query.order_by.is_empty() || query.limit.is_none());
    if !is_paged {
        relation = binder.limit(relation, query)?;
    }
    let order = if purpose == Purpose::View { Vec::new() } else { std::mem::take(&mut relation.order) };
    let (node, order) = binder.sort_keys(relation.node, order)?;
    let (root, result) = binder.symbols.named(node, relation.outputs)?;
    let page = if is_paged { (query.offset, query.limit) } else { (0, None) };
    // Ties are broken by the columns that remain, so all uses of a query must keep the same ones.
    let uses = |query: &Query| binder.tie_breakers.iter().filter(|(other, _)| std::ptr::eq(*other, query)).count();
    let pinned =
        binder.tie_breakers.iter().filter(|(query, _)| uses(query) > 1).flat_map(|(_, ids)| ids.clone()).collect();
    Ok(Bound { root, result, order, page, labels: relation.labels, pinned, symbols: binder.symbols })
}

impl Node {
    pub(super) fn new(kind: Kind, input: Self, columns: Vec<Column>) -> Self {
        Self { kind, inputs: vec![input], columns }
    }

    pub(super) fn empty() -> Self {
        Self { kind: Kind::Empty, inputs: Vec::new(), columns: Vec::new() }
    }

    pub(super) fn filter(self, condition: Expression) -> Self {
        let columns = self.columns.clone();
        Self::new(Kind::Filter(Sql(condition)), self, columns)
    }

    pub(super) fn has(&self, id: &str) -> bool {
        self.columns.iter().any(|column| column.0 == id)
    }

    /// Whether it has all columns of an expression.
    pub(super) fn covers(&self, expression: &Expression) -> bool {
        columns(expression).iter().all(|(_, id)| self.has(id))
    }
}

impl Scope for Symbols<'_> {
    fn column(&self, _: Option<&str>, name: &str) -> Option<(usize, SqlType)> {
        Some((0, self.types.get(name)?.clone()))
    }

    fn is_analytic(&self) -> bool {
        true
    }
}

impl Symbols<'_> {
    /// Defines a column. Its ID resembles its name, because errors and `EXPLAIN` show it.
    pub(super) fn define(&mut self, name: &str, sql_type: SqlType) -> Result<Column> {
        if self.types.len() >= MAX_COLUMNS {
            return refuse(format!("The query is too large: it has more than {MAX_COLUMNS} columns in all its parts."));
        }
        add_size(&mut self.bytes, &sql_type)?;
        let (name, mut id) = (format!("{name:.200}"), format!("{name:.200}"));
        while self.types.contains_key(&id) {
            let suffix = self.suffixes.entry(name.clone()).or_insert(1);
            *suffix += 1;
            id = format!("{name}_{suffix}");
        }
        self.types.insert(id.clone(), sql_type.clone());
        Ok(Column(id, sql_type))
    }

    fn get(&self, id: &str) -> Column {
        Column(id.to_owned(), self.types.get(id).cloned().unwrap_or(SqlType::String))
    }

    fn compile(&self, expression: &Expression) -> Result<Compiled> {
        Ok(compile(expression, self, self.functions)?)
    }

    /// `None` for a null without a type.
    pub(super) fn type_of(&self, expression: &Expression) -> Result<Option<SqlType>> {
        Ok(self.compile(expression)?.sql_type().cloned())
    }

    /// The value of an expression without columns.
    pub(super) fn constant(&self, expression: &Expression) -> Option<Value> {
        columns(expression).is_empty().then(|| self.compile(expression).ok()?.evaluate(&[]).ok())?
    }

    fn check_condition(&self, clause: &str, condition: &Expression) -> Result<()> {
        match self.type_of(condition)? {
            None | Some(SqlType::Boolean) => Ok(()),
            Some(other) => refuse(format!("{clause} requires a BOOLEAN, not {other}.")),
        }
    }

    /// The expression with a type, which it may have already.
    pub(super) fn cast(&self, expression: Expression, to: &SqlType) -> Result<Expression> {
        let has_type = self.type_of(&expression)?.as_ref() == Some(to);
        Ok(if has_type { expression } else { Expression::Cast(Box::new(expression), to.clone()) })
    }

    /// Appends a column for each expression that is not a column already. Returns the names with their IDs.
    pub(super) fn named(
        &mut self,
        node: Node,
        expressions: Vec<(String, Expression)>,
    ) -> Result<(Node, Vec<(String, String)>)> {
        let mut all = node.columns.clone();
        let mut computed = Vec::from_iter(all.iter().map(|known| Sql(column(&known.0))));
        let mut ids = Vec::new();
        for (name, expression) in expressions {
            check_visible(&node, &expression)?;
            let expression = Sql(expression);
            let index = computed.iter().position(|known| is_same(&known.0, &expression.0)).unwrap_or(computed.len());
            if index == computed.len() {
                let sql_type = self.type_of(&expression.0)?.unwrap_or(SqlType::String);
                all.push(self.define(&name, sql_type)?);
                computed.push(expression);
            }
            ids.push((name, all[index].0.clone()));
        }
        Ok((if all.len() == node.columns.len() { node } else { Node::new(Kind::Project(computed), node, all) }, ids))
    }

    /// As [`Self::named`], with one name for all new columns.
    pub(super) fn computed(&mut self, node: Node, name: &str, all: Vec<Expression>) -> Result<(Node, Vec<String>)> {
        let (node, named) = self.named(node, all.into_iter().map(|one| (name.to_owned(), one)).collect())?;
        Ok((node, named.into_iter().map(|(_, id)| id).collect()))
    }

    /// Removes duplicate rows, and all other columns.
    fn distinct(&self, node: Node, ids: impl IntoIterator<Item = String>) -> Node {
        let keys = unique(ids);
        let columns = keys.iter().map(|id| self.get(id)).collect();
        Node::new(Kind::Aggregate(Aggregate { keys, ..Aggregate::default() }), node, columns)
    }
}

impl<'a> Binder<'a> {
    /// Counts nodes, so that the depth of the tree is bounded.
    fn count_nodes(&mut self, count: usize) -> Result<()> {
        self.nodes += count;
        match self.nodes > MAX_NODES || self.nodes * self.symbols.types.len() > MAX_NODE_COLUMNS {
            true => {
                refuse("The query is too large. Each use of a WITH query counts: move a part into a view of its own.")
            }
            false => Ok(()),
        }
    }

    fn query(&mut self, query: &'a Query, outer: Option<&Names>) -> Result<Relation> {
        let relation = self.unlimited(query, outer)?;
        self.limit(relation, query)
    }

    /// A query without its `LIMIT` and `OFFSET`.
    fn unlimited(&mut self, query: &'a Query, outer: Option<&Names>) -> Result<Relation> {
        if self.nesting == MAX_NESTING {
            return refuse(format!(
                "The query is too large: its subqueries and WITH queries are nested {MAX_NESTING} deep."
            ));
        }
        self.count_nodes(4)?;
        let known = self.common_tables.len();
        for table in &query.with {
            if self.common_tables[known..].iter().any(|other| other.0.name.eq_ignore_ascii_case(&table.0.name)) {
                return refuse(format!("WITH defines {} more than once.", table.0.name));
            }
            self.common_tables.push(table);
        }
        self.nesting += 1;
        let relation = match &query.body {
            Body::Select(select) => self.select(select, &query.order_by, outer),
            Body::Union { parts, distinct } => self.union(parts, *distinct, &query.order_by, outer),
        };
        self.nesting -= 1;
        self.common_tables.truncate(known);
        relation
    }

    fn union(
        &mut self,
        parts: &'a [Query],
        distinct: usize,
        order: &[(Expression, SortOrder)],
        outer: Option<&Names>,
    ) -> Result<Relation> {
        // A single part is a query in parentheses.
        let outer = outer.filter(|_| parts.len() == 1);
        let mut parts = parts.iter().map(|part| self.query(part, outer)).collect::<Result<Vec<_>>>()?;
        if distinct > 0 {
            let rest = parts.split_off(distinct);
            let mut first = self.concatenate(parts)?;
            let ids = Vec::from_iter(first.node.columns.iter().map(|column| column.0.clone()));
            first.node = self.symbols.distinct(first.node, ids);
            parts = std::iter::once(first).chain(rest).collect();
        }
        let mut all = if parts.len() == 1 { parts.remove(0) } else { self.concatenate(parts)? };
        if !order.is_empty() {
            all.order = self.order_by(order, Context { aliases: &all.outputs, ..Context::new(&Names::default()) })?;
        }
        Ok(all)
    }

    /// `UNION ALL`.
    fn concatenate(&mut self, mut parts: Vec<Relation>) -> Result<Relation> {
        let (mut columns, mut outputs) = (Vec::new(), Vec::new());
        if parts.iter().any(|part| part.outputs.len() != parts[0].outputs.len()) {
            return refuse("The queries of a UNION must have the same number of columns.");
        }
        for (index, (name, _)) in parts[0].outputs.iter().enumerate() {
            let all = parts.iter().map(|part| &part.outputs[index].1);
            let sql_type = self.common_type(all, &format!("Column {name} of the UNION"))?;
            let defined = self.symbols.define(name, sql_type)?;
            outputs.push((name.clone(), column(&defined.0)));
            columns.push(defined);
        }
        let (labels, mut inputs) = (std::mem::take(&mut parts[0].labels), Vec::new());
        for part in parts {
            let mut computed = Vec::new();
            for ((_, expression), column) in part.outputs.into_iter().zip(&columns) {
                check_visible(&part.node, &expression)?;
                computed.push(Sql(self.symbols.cast(expression, &column.1)?));
            }
            inputs.push(Node::new(Kind::Project(computed), part.node, columns.clone()));
        }
        let node = Node { kind: Kind::Union, inputs, columns };
        Ok(Relation { node, outputs, order: Vec::new(), correlation: Vec::new(), single_row: None, labels })
    }

    /// The type that holds the values of all expressions.
    fn common_type<'e>(&self, all: impl IntoIterator<Item = &'e Expression>, what: &str) -> Result<SqlType> {
        let mut common: Option<SqlType> = None;
        for expression in all {
            let Some(own) = self.symbols.type_of(expression)? else { continue };
            let known = common.unwrap_or_else(|| own.clone());
            common = wider(&known, &own);
            if common.is_none() {
                return refuse(format!("{what} has the types {known} and {own}. Use CAST."));
            }
        }
        Ok(common.unwrap_or(SqlType::String))
    }

    /// Applies `LIMIT` and `OFFSET`, as a condition on the row number.
    fn limit(&mut self, mut relation: Relation, query: &Query) -> Result<Relation> {
        if query.limit.is_none() && query.offset == 0 {
            return Ok(relation);
        }
        if !relation.correlation.is_empty() {
            return refuse(
                "A correlated subquery cannot have LIMIT or OFFSET. Join a subquery with ROW_NUMBER() OVER (PARTITION BY …) \
                 instead.",
            );
        }
        let (node, order) = self.sort_keys(relation.node, std::mem::take(&mut relation.order))?;
        relation.order = order.iter().map(|(id, order)| (column(id), *order)).collect();
        let number = self.symbols.define("ROW_NUMBER", SqlType::Bigint)?;
        let compared = |operator, bound: u64| {
            let bound = i64::try_from(bound).unwrap_or(i64::MAX);
            binary(operator, column(&number.0), literal(bound))
        };
        let last = query.limit.map(|limit| compared(Operator::LessOrEqual, limit.saturating_add(query.offset)));
        let first = (query.offset > 0).then(|| compared(Operator::Greater, query.offset));
        let over = Over { order, functions: vec![WindowFunction::RowNumber], ..Over::default() };
        let columns = node.columns.iter().cloned().chain([number]).collect();
        let node = last.into_iter().chain(first).fold(Node::new(Kind::Over(over), node, columns), Node::filter);
        Ok(Relation { node, single_row: None, ..relation })
    }

    /// Computes the values by which rows are sorted.
    fn sort_keys(
        &mut self,
        node: Node,
        keys: Vec<(Expression, SortOrder)>,
    ) -> Result<(Node, Vec<(String, SortOrder)>)> {
        let (expressions, orders): (Vec<_>, Vec<_>) = keys.into_iter().unzip();
        expressions.iter().try_for_each(|expression| self.check_sortable("ORDER BY", expression))?;
        let (node, ids) = self.symbols.computed(node, "SORT_KEY", expressions)?;
        Ok((node, ids.into_iter().zip(orders).collect()))
    }

    fn check_sortable(&self, what: &str, expression: &Expression) -> Result<()> {
        match self.symbols.type_of(expression)? {
            Some(nested @ (SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_))) => refuse(format!(
                "{what} does not support the type {} of {expression}. Use its fields, or EPOCH for an interval.",
                nested.base_name()
            )),
            _ => Ok(()),
        }
    }
}

/// Refuses the columns that a grouping has removed.
fn check_visible(node: &Node, expression: &Expression) -> Result<()> {
    match columns(expression).into_iter().find(|(_, id)| !node.has(id)) {
        Some((_, id)) => refuse(format!("Column {id} must appear in GROUP BY or in an aggregate function.")),
        None => Ok(()),
    }
}

/// The type to which values of both types are converted when they are compared or united.
pub(super) fn wider(left: &SqlType, right: &SqlType) -> Option<SqlType> {
    use SqlType::{Bigint, Date, Double, Integer, Timestamp};
    match (left, right) {
        _ if left == right => Some(left.clone()),
        (Integer, Bigint) | (Bigint, Integer) => Some(Bigint),
        (Date, Timestamp) | (Timestamp, Date) => Some(Timestamp),
        (Double, other) | (other, Double) => other.is_number().then_some(Double),
        _ => decimal::widened(left, right),
    }
}

pub(super) fn binary(operator: Operator, left: Expression, right: Expression) -> Expression {
    Expression::Binary { operator, left: Box::new(left), right: Box::new(right) }
}

/// Whether two expressions have the same values and type. The literals `1.0` and `1.00` are equal, but not the same.
fn is_same(left: &Expression, right: &Expression) -> bool {
    left == right && left.to_string() == right.to_string()
}

/// The literal that the parser makes of a number.
fn literal(number: i64) -> Expression {
    Expression::Literal(i32::try_from(number).map_or(Value::Bigint(number), Value::Integer))
}

/// The operands of `AND`. `BETWEEN` counts as two comparisons.
pub(super) fn conjuncts(condition: Expression) -> Vec<Expression> {
    let (mut all, mut pending) = (Vec::new(), vec![condition]);
    while let Some(next) = pending.pop() {
        match next {
            Expression::Binary { operator: Operator::And, left, right } => pending.extend([*right, *left]),
            Expression::Between { value, low, high } if matches!(*value, Expression::Column { .. }) => {
                all.push(binary(Operator::GreaterOrEqual, (*value).clone(), *low));
                all.push(binary(Operator::LessOrEqual, *value, *high));
            }
            other => all.push(other),
        }
    }
    all
}

/// Keeps the first occurrence of each element.
pub(super) fn unique<T: PartialEq>(all: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut kept = Vec::new();
    for one in all {
        if !kept.contains(&one) {
            kept.push(one);
        }
    }
    kept
}
