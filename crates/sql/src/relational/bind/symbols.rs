//! [`Symbols`]: the columns of a query with their types, and the nodes that define new ones.

use std::collections::BTreeMap;

use super::names::Names;
use super::{Node, binary, call, is_same, unique};
use crate::ast::{Expression, Operator};
use crate::expression::{Compiled, Scope, compile, decimal};
use crate::functions::Registry;
use crate::planner::{column, columns, is_volatile};
use crate::relational::plan::{Aggregate, Call, Column, Function, Kind, Sql};
use crate::relational::{Result, add_size, refuse};
use crate::types::SqlType;
use crate::value::Value;

const MAX_COLUMNS: usize = 20_000;

pub(in crate::relational) struct Symbols<'a> {
    /// By ID.
    pub(super) types: BTreeMap<String, SqlType>,
    /// The last number that was appended to each name.
    suffixes: BTreeMap<String, usize>,
    /// The size of the types with all their parts written out.
    bytes: usize,
    /// The columns of the queries around the current one, from the outermost.
    pub(super) outer: Vec<Names>,
    pub(super) functions: &'a Registry,
}

impl Scope for Symbols<'_> {
    fn column(&self, _: Option<&str>, name: &str) -> Option<(usize, SqlType)> {
        Some((0, self.types.get(name)?.clone()))
    }

    fn is_analytic(&self) -> bool {
        true
    }
}

impl<'a> Symbols<'a> {
    pub(super) fn new(functions: &'a Registry) -> Self {
        Self { types: BTreeMap::new(), suffixes: BTreeMap::new(), bytes: 0, outer: Vec::new(), functions }
    }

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

    pub(super) fn get(&self, id: &str) -> Column {
        Column(id.to_owned(), self.types.get(id).cloned().unwrap_or(SqlType::String))
    }

    fn compile(&self, expression: &Expression) -> Result<Compiled> {
        Ok(compile(expression, self, self.functions)?)
    }

    /// `None` for a null without a type.
    pub(in crate::relational) fn type_of(&self, expression: &Expression) -> Result<Option<SqlType>> {
        Ok(self.compile(expression)?.sql_type().cloned())
    }

    /// The value of an expression that is the same for all rows.
    pub(in crate::relational) fn constant(&self, expression: &Expression) -> Option<Value> {
        let is_constant = columns(expression).is_empty() && !is_volatile(expression);
        is_constant.then(|| self.compile(expression).ok()?.evaluate(&[]).ok())?
    }

    pub(super) fn check_condition(&self, clause: &str, condition: &Expression) -> Result<()> {
        match self.type_of(condition)? {
            None | Some(SqlType::Boolean) => Ok(()),
            Some(other) => refuse(format!("{clause} requires a BOOLEAN, not {other}.")),
        }
    }

    /// Refuses the columns that a grouping has removed.
    pub(super) fn check_visible(&self, node: &Node, expression: &Expression) -> Result<()> {
        columns(expression).iter().filter(|(_, id)| !node.has(id)).try_for_each(|(_, id)| self.check_outer(id))
    }

    pub(super) fn check_outer(&self, id: &str) -> Result<()> {
        match self.outer.iter().any(|names| names.has(id)) {
            true => Ok(()),
            false => refuse(format!("Column {id} must appear in GROUP BY or in an aggregate function.")),
        }
    }

    /// The expression with a type, which it may have already.
    pub(in crate::relational) fn cast(&self, expression: Expression, to: &SqlType) -> Result<Expression> {
        let has_type = self.type_of(&expression)?.as_ref() == Some(to);
        Ok(if has_type { expression } else { Expression::Cast(Box::new(expression), to.clone()) })
    }

    /// The type that holds the values of all expressions. A string literal takes the type of the others.
    pub(super) fn common_type<'e>(&self, all: impl IntoIterator<Item = &'e Expression>, what: &str) -> Result<SqlType> {
        let mut common: Option<SqlType> = None;
        for expression in all.into_iter().filter(|one| !matches!(one, Expression::Literal(Value::String(_)))) {
            let Some(own) = self.type_of(expression)? else { continue };
            let known = common.unwrap_or_else(|| own.clone());
            // Each value keeps its scale, as in PostgreSQL.
            let scale = |one: &SqlType| if let SqlType::Decimal { scale, .. } = one { *scale } else { 0 };
            common = wider(&known, &own).map(|both| match both {
                SqlType::Decimal { .. } if scale(&known) != scale(&own) => SqlType::Numeric,
                both => both,
            });
            if common.is_none() {
                return refuse(format!("{what} has the types {known} and {own}. Use CAST."));
            }
        }
        Ok(common.unwrap_or(SqlType::String))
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
            self.check_visible(&node, &expression)?;
            let known = computed.iter().position(|known| is_same(&known.0, &expression) && !is_volatile(&expression));
            let index = known.unwrap_or(computed.len());
            if known.is_none() {
                let sql_type = self.type_of(&expression)?.unwrap_or(SqlType::String);
                all.push(self.define(&name, sql_type)?);
                computed.push(Sql(expression));
            }
            ids.push((name, all[index].0.clone()));
        }
        Ok((if all.len() == node.columns.len() { node } else { Node::new(Kind::Project(computed), node, all) }, ids))
    }

    /// As [`Self::named`], with one name for all new columns.
    pub(in crate::relational) fn computed(
        &mut self,
        node: Node,
        name: &str,
        all: Vec<Expression>,
    ) -> Result<(Node, Vec<String>)> {
        let (node, named) = self.named(node, all.into_iter().map(|one| (name.to_owned(), one)).collect())?;
        Ok((node, named.into_iter().map(|(_, id)| id).collect()))
    }

    /// Converts an expression so that equal values have equal bytes, which 1.0 and 1.00 have not.
    pub(in crate::relational) fn key(&self, expression: Expression) -> Result<Expression> {
        match self.type_of(&expression)? {
            Some(SqlType::Numeric) => Ok(call("TRIM_SCALE", [expression])),
            Some(nested) if has_part(&nested, &|part| *part == SqlType::Numeric) => refuse(format!(
                "Values of the type {nested} cannot be grouped. Use their fields, or CAST their numbers to DECIMAL(p, s)."
            )),
            _ => Ok(expression),
        }
    }

    /// Computes the [`Self::key`] of each expression.
    pub(super) fn keys(&mut self, node: Node, all: Vec<Expression>) -> Result<(Node, Vec<String>)> {
        let keys = all.into_iter().map(|one| self.key(one)).collect::<Result<_>>()?;
        self.computed(node, "KEY", keys)
    }

    /// Groups the rows by some of their columns. The result has these, and a column for each call.
    pub(super) fn aggregate(&mut self, node: Node, by: Vec<String>, mut calls: Vec<(Call, Column)>) -> Result<Node> {
        let by = unique(by);
        let (node, keys) = self.keys(node, by.iter().map(column).collect())?;
        // A group shows one of its values, not the converted key.
        for (id, _) in by.iter().zip(&keys).filter(|(id, key)| id != key) {
            calls.push((Call::new(Function::Min, Some(self.get(id))), self.get(id)));
        }
        let (calls, results): (Vec<_>, Vec<_>) = calls.into_iter().unzip();
        let columns = keys.iter().map(|id| self.get(id)).chain(results).collect();
        Ok(Node::new(Kind::Aggregate(Aggregate { keys, calls, ..Aggregate::default() }), node, columns))
    }

    /// Removes duplicate rows, and all other columns.
    pub(super) fn distinct(&mut self, node: Node, ids: impl IntoIterator<Item = String>) -> Result<Node> {
        self.aggregate(node, ids.into_iter().collect(), Vec::new())
    }

    /// Adds the rows of `seeds` to the input of some calls, which ignore them. A group then exists even without rows.
    /// The columns that `seeds` lacks are null.
    pub(super) fn seeded(&mut self, node: Node, seeds: Node, calls: &mut [(Call, Column)]) -> Result<Node> {
        let (node, ids) = self.computed(node, "IS_ROW", vec![Expression::Literal(Value::Boolean(true))])?;
        calls.iter_mut().for_each(|(call, _)| _ = call.filter.get_or_insert_with(|| ids[0].clone()));
        let (columns, null) = (node.columns.clone(), Expression::Literal(Value::Null));
        let mut inputs = Vec::new();
        for input in [node, seeds] {
            let value = |own: &Column| self.cast(if input.has(&own.0) { column(&own.0) } else { null.clone() }, &own.1);
            let computed = columns.iter().map(|own| value(own).map(Sql)).collect::<Result<_>>()?;
            inputs.push(Node::new(Kind::Project(computed), input, columns.clone()));
        }
        Ok(Node { kind: Kind::Union, inputs, columns })
    }

    /// Gives some columns new IDs. Returns the conditions under which a row with the old IDs has the same values.
    pub(super) fn renamed(&mut self, node: Node, ids: &[String]) -> Result<(Node, Vec<Expression>)> {
        let (mut columns, mut conditions) = (node.columns.clone(), Vec::new());
        let computed = columns.iter().map(|own| Sql(column(&own.0))).collect();
        for own in columns.iter_mut().filter(|own| ids.contains(&own.0)) {
            let old = std::mem::replace(own, self.define(&own.0, own.1.clone())?);
            conditions.push(binary(Operator::NotDistinct, column(old.0), column(&own.0)));
        }
        Ok((Node::new(Kind::Project(computed), node, columns), conditions))
    }
}

/// Whether a type, or one within it, matches.
pub(super) fn has_part(sql_type: &SqlType, matches: &dyn Fn(&SqlType) -> bool) -> bool {
    matches(sql_type)
        || match sql_type {
            SqlType::Array(element) => has_part(element, matches),
            SqlType::Map(key, value) => has_part(key, matches) || has_part(value, matches),
            SqlType::Struct(fields) => fields.iter().any(|field| has_part(&field.sql_type, matches)),
            _ => false,
        }
}

/// The type to which values of both types are converted when they are compared.
pub(in crate::relational) fn wider(left: &SqlType, right: &SqlType) -> Option<SqlType> {
    use SqlType::{Array, Bigint, Date, Double, Integer, Numeric, TimestampMicros, TimestampTz};
    match (left, right) {
        _ if left == right => Some(left.clone()),
        (Integer, Bigint) | (Bigint, Integer) => Some(Bigint),
        (Date, TimestampMicros) | (TimestampMicros, Date) => Some(TimestampMicros),
        (Date | TimestampMicros, TimestampTz) | (TimestampTz, Date | TimestampMicros) => Some(TimestampTz),
        (Double, other) | (other, Double) => other.is_number().then_some(Double),
        (Numeric, other) | (other, Numeric) => other.is_number().then_some(Numeric),
        (Array(left), Array(right)) => wider(left, right).map(SqlType::array),
        _ => decimal::widened(left, right),
    }
}
