//! Resolves the names and types of a query, and turns it into a tree of [`Node`]s.

mod aggregates;
mod decorrelate;
mod from;
mod group;
mod names;
mod parameters;
mod select;
mod sets;
mod sources;
mod subquery;
mod symbols;
mod unnest;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) use sources::{Reference, references};
pub(super) use symbols::{Symbols, wider};

use super::plan::{Aggregate, Column, Join, JoinKind, Kind, Over, Sql, WindowFunction};
use super::{Result, refuse};
use crate::ast::relational::{Alias, Body, Query};
use crate::ast::{Expression, Operator, SortOrder, StandardQuery};
use crate::catalog::{Catalog, Source};
use crate::functions::Registry;
use crate::parser::spellings;
use crate::planner::{column, columns, visit};
use crate::time::Interval;
use crate::types::SqlType;
use crate::value::Value;
use names::{Context, Names};

/// The limits of a query after its `WITH` queries, views and aliases have been expanded.
const MAX_NODES: usize = 500;
const MAX_NESTING: usize = 32;
const MAX_TERMS: usize = 200_000;
/// Each node can list all columns.
const MAX_NODE_COLUMNS: usize = 1_000_000;

/// A stream, a table, a materialized view or a topic that a query reads.
#[derive(Debug, Clone)]
pub(crate) struct Input {
    /// It has the types of standard SQL, and the name that it has in the query.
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
        /// Whether its client sees structs and maps as JSON.
        has_json: bool,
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
    pub(super) has_wildcard: bool,
    pub(super) reads_clock: bool,
    pub(super) parameters: BTreeMap<usize, SqlType>,
    /// The IDs of the columns that must not be removed even if they are unused.
    pub(super) pinned: BTreeSet<String>,
    pub(super) symbols: Symbols<'a>,
}

/// A query whose result has not been computed from the columns of its node yet.
struct Relation {
    node: Node,
    outputs: Vec<(String, Expression)>,
    order: Vec<(Expression, SortOrder)>,
    labels: Vec<String>,
}

/// A `WITH` query, with the number of enclosing queries whose columns it can use.
type CommonTable = (Alias, Arc<Query>, usize);

struct Binder<'a> {
    inputs: &'a [Input],
    catalog: &'a Catalog,
    purpose: Purpose,
    symbols: Symbols<'a>,
    /// How the names of the statement were typed, if it reads a topic, whose fields can differ only in case.
    spellings: BTreeMap<String, Option<String>>,
    /// The `WITH` queries in scope. Each can use those before it.
    common_tables: Vec<CommonTable>,
    /// The columns of the tables that precede the current one in its `FROM` clause.
    preceding: Vec<Names>,
    /// Each use of a `WITH` query whose rows are not determined, with the IDs of its columns.
    undetermined: Vec<(Arc<Query>, Vec<String>)>,
    pinned: BTreeSet<String>,
    /// The types of the parameters that have no value, by their index.
    parameters: BTreeMap<usize, SqlType>,
    infers_parameters: bool,
    has_wildcard: bool,
    reads_clock: std::cell::Cell<bool>,
    nesting: usize,
    nodes: usize,
    terms: usize,
}

pub(super) fn bind<'a>(
    StandardQuery { query, text, has_type_length }: &StandardQuery,
    inputs: &'a [Input],
    catalog: &'a Catalog,
    purpose: Purpose,
    functions: &'a Registry,
) -> Result<Bound<'a>> {
    if *has_type_length {
        return refuse("A cast cannot have a length, or a precision of time. Use LEFT or DATE_TRUNC.");
    }
    let mut binder = Binder {
        inputs,
        catalog,
        purpose,
        symbols: Symbols::new(functions),
        spellings: if inputs.iter().any(|input| input.is_topic) { spellings(text) } else { BTreeMap::new() },
        common_tables: Vec::new(),
        preceding: Vec::new(),
        undetermined: Vec::new(),
        pinned: BTreeSet::new(),
        parameters: BTreeMap::new(),
        infers_parameters: text.contains('$'),
        has_wildcard: false,
        reads_clock: false.into(),
        nesting: 0,
        nodes: 0,
        terms: 0,
    };
    // A pull query sorts and pages its result after the last operator.
    let (relation, page) = match purpose {
        Purpose::View => (Relation { order: Vec::new(), ..binder.query(query)? }, (0, None)),
        Purpose::Pull { .. } => (binder.unlimited(query)?, (query.offset, query.limit)),
    };
    let (node, order) = binder.sort_keys(relation.node, relation.order)?;
    let (root, result) = binder.symbols.named(node, relation.outputs)?;
    let reads_clock = binder.reads_clock.get();
    let Binder { pinned, has_wildcard, parameters, symbols, .. } = binder;
    Ok(Bound {
        root,
        result,
        order,
        page,
        labels: relation.labels,
        has_wildcard,
        reads_clock,
        parameters,
        pinned,
        symbols,
    })
}

impl Node {
    pub(super) fn new(kind: Kind, input: Self, columns: Vec<Column>) -> Self {
        Self { kind, inputs: vec![input], columns }
    }

    pub(super) fn empty() -> Self {
        Self { kind: Kind::Empty, inputs: Vec::new(), columns: Vec::new() }
    }

    /// The source of a query without `FROM`.
    fn one_row() -> Self {
        Self::new(Kind::Aggregate(Aggregate::default()), Self::empty(), Vec::new())
    }

    pub(super) fn join(kind: JoinKind, left: Self, right: Self, conditions: Vec<Expression>) -> Self {
        let columns = left.columns.iter().chain(&right.columns).cloned().collect();
        let join = Join { kind, keys: Vec::new(), conditions: conditions.into_iter().map(Sql).collect(), time: None };
        Self { kind: Kind::Join(join), inputs: vec![left, right], columns }
    }

    /// Adds an operator that has these columns after those of its input.
    fn append(self, kind: Kind, added: impl IntoIterator<Item = Column>) -> Self {
        let columns = self.columns.iter().cloned().chain(added).collect();
        Self::new(kind, self, columns)
    }

    pub(super) fn filter(self, condition: Expression) -> Self {
        self.append(Kind::Filter(Sql(condition)), [])
    }

    pub(super) fn take(&mut self) -> Self {
        std::mem::replace(self, Self::empty())
    }

    pub(super) fn has(&self, id: &str) -> bool {
        self.columns.iter().any(|column| column.0 == id)
    }

    /// Whether it has all columns of an expression.
    pub(super) fn covers(&self, expression: &Expression) -> bool {
        columns(expression).iter().all(|(_, id)| self.has(id))
    }

    /// Whether it, or a node below it, matches.
    fn any(&self, matches: &dyn Fn(&Self) -> bool) -> bool {
        matches(self) || self.inputs.iter().any(|input| input.any(matches))
    }

    /// Whether its result can depend on the order of rows with equal sort keys.
    fn breaks_ties(&self) -> bool {
        self.any(
            &|node| matches!(&node.kind, Kind::Over(over) if over.functions.iter().any(WindowFunction::counts_rows)),
        )
    }

    fn is_volatile(&self) -> bool {
        self.any(&|node| node.kind.is_volatile())
    }
}

impl Binder<'_> {
    /// Counts nodes, so that the depth of the tree is bounded.
    fn count_nodes(&mut self, count: usize) -> Result<()> {
        self.nodes += count;
        match self.nodes > MAX_NODES || self.nodes * self.symbols.types.len() > MAX_NODE_COLUMNS {
            true => refuse(
                "The query is too large. Each subquery, each part of a UNION and each use of a WITH query or view counts: \
                 move a part into a materialized view.",
            ),
            false => Ok(()),
        }
    }

    fn query(&mut self, query: &Query) -> Result<Relation> {
        let relation = self.unlimited(query)?;
        self.limit(relation, query)
    }

    /// A query without its `LIMIT` and `OFFSET`.
    fn unlimited(&mut self, query: &Query) -> Result<Relation> {
        if self.nesting == MAX_NESTING {
            return refuse(format!(
                "The query is too large: its subqueries, views and WITH queries are nested {MAX_NESTING} deep."
            ));
        }
        self.count_nodes(4)?;
        let known = self.common_tables.len();
        for (alias, inner) in &query.with {
            if self.common_tables[known..].iter().any(|other| other.0.name.eq_ignore_ascii_case(&alias.name)) {
                return refuse(format!("WITH defines {} more than once.", alias.name));
            }
            self.common_tables.push((alias.clone(), Arc::clone(inner), self.symbols.outer.len()));
        }
        let preceding = std::mem::take(&mut self.preceding);
        self.nesting += 1;
        let relation = self.body(&query.body, &query.order_by);
        self.nesting -= 1;
        self.preceding = preceding;
        self.common_tables.truncate(known);
        relation
    }

    fn body(&mut self, body: &Body, order: &[(Expression, SortOrder)]) -> Result<Relation> {
        let mut all = match body {
            Body::Select(select) => return self.select(select, order),
            Body::Parenthesized(query) => self.query(query),
            Body::Values(rows) => self.values(rows),
            Body::Set { operation, keeps_duplicates, parts } => {
                self.set_operation(*operation, *keeps_duplicates, parts)
            }
        }?;
        if !order.is_empty() {
            all.order = self.order_by(order, Context { aliases: &all.outputs, ..Context::new(&Names::default()) })?;
        }
        Ok(all)
    }

    /// Applies `LIMIT` and `OFFSET`, as a condition on the row number.
    fn limit(&mut self, mut relation: Relation, query: &Query) -> Result<Relation> {
        if query.limit.is_none() && query.offset == 0 {
            return Ok(relation);
        }
        let (node, order) = self.sort_keys(relation.node, std::mem::take(&mut relation.order))?;
        relation.order = order.iter().map(|(id, order)| (column(id), *order)).collect();
        let last = query.limit.map(|limit| limit.saturating_add(query.offset));
        Ok(Relation { node: self.numbered(node, Vec::new(), order, (query.offset, last))?, ..relation })
    }

    /// Keeps the rows of each partition whose number is greater than the first bound, and at most the second.
    fn numbered(
        &mut self,
        node: Node,
        partition: Vec<String>,
        order: Vec<(String, SortOrder)>,
        (skipped, last): (u64, Option<u64>),
    ) -> Result<Node> {
        let number = self.symbols.define("ROW_NUMBER", SqlType::Bigint)?;
        let compared = |operator, bound: u64| {
            binary(operator, column(&number.0), literal(i64::try_from(bound).unwrap_or(i64::MAX)))
        };
        let last = last.map(|last| compared(Operator::LessOrEqual, last));
        let first = (skipped > 0).then(|| compared(Operator::Greater, skipped));
        let over = Over { partition, order, functions: vec![WindowFunction::RowNumber], ..Over::default() };
        Ok(last.into_iter().chain(first).fold(node.append(Kind::Over(over), [number]), Node::filter))
    }

    /// Computes the values by which rows are sorted.
    fn sort_keys(
        &mut self,
        node: Node,
        keys: Vec<(Expression, SortOrder)>,
    ) -> Result<(Node, Vec<(String, SortOrder)>)> {
        let (mut expressions, orders): (Vec<_>, Vec<_>) = keys.into_iter().unzip();
        for expression in &mut expressions {
            // Intervals are sorted by their length, not by their fields.
            if self.symbols.type_of(expression)?.is_some_and(|own| Interval::is_type(&own)) {
                *expression = call("EPOCH", [expression.clone()]);
            }
            self.check_sortable("ORDER BY", expression)?;
        }
        let (node, ids) = self.symbols.computed(node, "SORT_KEY", expressions)?;
        Ok((node, ids.into_iter().zip(orders).collect()))
    }

    /// Refuses the nested types whose bytes do not sort like their values.
    fn check_sortable(&self, what: &str, expression: &Expression) -> Result<()> {
        use SqlType::{Array, Map, Numeric, Struct, TimestampMicros, TimestampTz};
        let is_unordered = |part: &SqlType| {
            matches!(part, Map(..) | Numeric | TimestampMicros | TimestampTz) || Interval::is_type(part)
        };
        match self.symbols.type_of(expression)? {
            Some(nested @ (Array(_) | Map(..) | Struct(_))) if symbols::has_part(&nested, &is_unordered) => {
                refuse(format!(
                    "{what} does not support the type {} of {expression}. Use its fields, or EPOCH for an interval.",
                    nested.base_name()
                ))
            }
            _ => Ok(()),
        }
    }
}

pub(super) fn binary(operator: Operator, left: Expression, right: Expression) -> Expression {
    Expression::Binary { operator, left: Box::new(left), right: Box::new(right) }
}

fn call<const N: usize>(name: &str, arguments: [Expression; N]) -> Expression {
    Expression::Call { name: name.to_owned(), arguments: arguments.into() }
}

/// The value where the condition holds, and otherwise null.
fn when(condition: Expression, value: Expression) -> Expression {
    Expression::Case { operand: None, branches: vec![(condition, value)], otherwise: None }
}

/// Whether any part of an expression matches.
fn contains(expression: &Expression, matches: impl Fn(&Expression) -> bool) -> bool {
    let mut found = false;
    visit(expression, &mut |part| {
        found |= matches(part);
        !found
    });
    found
}

/// The distinct parts of some expressions that match, without those within such a part.
fn find_all<'e>(
    expressions: impl IntoIterator<Item = &'e Expression>,
    matches: impl Fn(&Expression) -> bool,
    most: usize,
) -> Vec<Expression> {
    let mut found = Vec::<Expression>::new();
    for expression in expressions {
        visit(expression, &mut |part| {
            let is_match = matches(part);
            if is_match && found.len() <= most && !found.iter().any(|known| is_same(known, part)) {
                found.push(part.clone());
            }
            !is_match
        });
    }
    found
}

/// Whether two expressions have the same values and type. The literals `1.0` and `1.00` are equal, but not the same.
fn is_same(left: &Expression, right: &Expression) -> bool {
    left == right && left.to_string() == right.to_string()
}

/// The literal that the parser makes of a number.
fn literal(number: i64) -> Expression {
    Expression::Literal(i32::try_from(number).map_or(Value::Bigint(number), Value::Integer))
}

/// The operands of a chain of `AND` or of `OR`.
pub(crate) fn operands(condition: Expression, of: Operator) -> Vec<Expression> {
    let (mut all, mut pending) = (Vec::new(), vec![condition]);
    while let Some(next) = pending.pop() {
        match next {
            Expression::Binary { operator, left, right } if operator == of => pending.extend([*right, *left]),
            other => all.push(other),
        }
    }
    all
}

/// Conditions that hold together exactly if this one does. `BETWEEN` counts as two comparisons, and what all operands
/// of `OR` require is moved out of it, so that it can become the key of a join.
fn conjuncts(condition: Expression) -> Vec<Expression> {
    let mut all = Vec::new();
    for one in operands(condition, Operator::And) {
        match one {
            Expression::Between { value, low, high } if matches!(*value, Expression::Column { .. }) => {
                all.push(binary(Operator::GreaterOrEqual, (*value).clone(), *low));
                all.push(binary(Operator::LessOrEqual, *value, *high));
            }
            Expression::Binary { operator: Operator::Or, .. } => all.append(&mut factored(one)),
            other => all.push(other),
        }
    }
    all
}

fn factored(disjunction: Expression) -> Vec<Expression> {
    let branches = operands(disjunction.clone(), Operator::Or).into_iter().map(|one| operands(one, Operator::And));
    let branches = Vec::from_iter(branches);
    let is_in = |all: &[Expression], one: &Expression| all.iter().any(|other| is_same(one, other));
    let mut common = branches[0].clone();
    common.retain(|one| !crate::planner::is_volatile(one) && branches.iter().all(|branch| is_in(branch, one)));
    if common.is_empty() {
        return vec![disjunction];
    }
    let rest = |branch: Vec<Expression>| chain(Operator::And, branch.into_iter().filter(|one| !is_in(&common, one)));
    // A branch with no other condition makes the rest true.
    let rests = branches.into_iter().map(rest).collect::<Option<Vec<_>>>();
    common.extend(rests.and_then(|rests| chain(Operator::Or, rests)));
    common
}

/// The expressions with an operator between them; `None` if there are none.
pub(crate) fn chain(operator: Operator, all: impl IntoIterator<Item = Expression>) -> Option<Expression> {
    all.into_iter().reduce(|left, right| binary(operator, left, right))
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
