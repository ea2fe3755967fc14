//! Resolves the names in expressions to the IDs of columns.

use super::aggregates::normalized;
use super::group::GROUPING;
use super::symbols::has_part;
use super::{Binder, MAX_TERMS, Purpose};
use crate::ast::relational::{AggregateCall, Window};
use crate::ast::{Expression, Operator, SortOrder};
use crate::catalog::StatementError;
use crate::catalog::schema::quoted;
use crate::functions::{WITHOUT_PARENTHESES, canonical};
use crate::parser::parameter_index;
use crate::planner::{column, convert_magic_times, is_volatile, rewrite, try_rewrite, visit};
use crate::relational::clock::current_time;
use crate::relational::{Result, refuse};
use crate::time::Interval;
use crate::types::SqlType;
use crate::value::Value;

/// The number of columns that an error lists.
const LISTED_COLUMNS: usize = 50;
const MAX_SORT_KEYS: usize = 1_000;

/// The columns that a `FROM` clause provides.
#[derive(Debug, Clone, Default)]
pub(super) struct Names {
    pub(super) columns: Vec<Name>,
    /// The order of a sorted subquery, which a query that only reads it keeps.
    pub(super) order: Vec<(Expression, SortOrder)>,
}

#[derive(Debug, Clone)]
pub(super) struct Name {
    pub(super) table: Option<String>,
    pub(super) name: String,
    pub(super) id: String,
    /// Whether `*` omits it.
    pub(super) is_hidden: bool,
    /// Whether `USING` has merged it with another column, so that it is visible only with its table.
    pub(super) is_merged: bool,
}

/// What the names in an expression can refer to.
#[derive(Clone, Copy)]
pub(super) struct Context<'c> {
    pub(super) names: &'c Names,
    /// The result's columns, whose names apply if there is no such column.
    pub(super) aliases: &'c [(String, Expression)],
    pub(super) windows: &'c [(String, Window)],
    /// The parameters of the enclosing lambdas, each with its ID.
    pub(super) parameters: &'c [(String, String)],
}

impl<'c> Context<'c> {
    pub(super) fn new(names: &'c Names) -> Self {
        Self { names, aliases: &[], windows: &[], parameters: &[] }
    }
}

impl Names {
    pub(super) fn of(columns: Vec<(String, String)>) -> Self {
        let name = |(name, id)| Name { table: None, name, id, is_hidden: false, is_merged: false };
        Self { columns: columns.into_iter().map(name).collect(), order: Vec::new() }
    }

    pub(super) fn has(&self, id: &str) -> bool {
        self.columns.iter().any(|one| one.id == id)
    }

    /// The columns of a table, or those that need no table name.
    pub(super) fn in_table<'n>(&'n self, table: Option<&'n str>) -> impl Iterator<Item = &'n Name> + Clone {
        self.columns.iter().filter(move |one| match table {
            Some(table) => one.table.as_ref().is_some_and(|own| own.eq_ignore_ascii_case(table)),
            None => !one.is_merged,
        })
    }

    fn missing(&self, table: Option<&str>, name: &str) -> StatementError {
        let known = self.in_table(table).filter(|one| !one.is_hidden).take(LISTED_COLUMNS);
        let known = Vec::from_iter(known.map(|one| quoted(&one.name))).join(", ");
        StatementError(match table {
            Some(table) if known.is_empty() => format!("{table} is not a table of this query's FROM clause."),
            _ if known.is_empty() => format!("Column {} does not exist.", quoted(name)),
            _ => format!("Column {} does not exist. The columns include {known}.", quoted(name)),
        })
    }
}

/// Whether a function is one of Flink's older window functions, such as `TUMBLE` in `GROUP BY` or `TUMBLE_START`.
fn is_group_window(name: &str) -> bool {
    matches!(name.split('_').next(), Some("TUMBLE" | "HOP" | "SESSION"))
}

impl Binder<'_> {
    /// The only candidate that is spelled as in the statement, or else has exactly this name, or else has it in another
    /// case.
    fn only<'t, T>(
        &self,
        candidates: impl Iterator<Item = &'t T>,
        name: &str,
        name_of: impl Fn(&T) -> &str,
        is_same: impl Fn(&T, &T) -> bool,
    ) -> Result<Option<&'t T>> {
        let is_alike =
            |own: &str| own.chars().flat_map(char::to_uppercase).eq(name.chars().flat_map(char::to_uppercase));
        let mut matching = Vec::from_iter(candidates.filter(|one| is_alike(name_of(one))));
        let preferred = match self.spellings.get(name) {
            Some(typed) => typed.as_deref(),
            None => Some(name),
        };
        if matching.iter().any(|one| Some(name_of(one)) == preferred) {
            matching.retain(|one| Some(name_of(one)) == preferred);
        }
        let Some((first, others)) = matching.split_first() else { return Ok(None) };
        match others.iter().find(|other| !is_same(first, other)).map(|other| (name_of(first), name_of(other))) {
            None => Ok(Some(first)),
            Some((first, second)) if first != second => {
                refuse(format!("{name} is ambiguous. Write `{first}` or `{second}`, with the backticks."))
            }
            Some(_) => {
                refuse(format!("Column {} is ambiguous. Qualify it with its table, or give it an alias.", quoted(name)))
            }
        }
    }

    pub(super) fn find<'n>(&self, names: &'n Names, table: Option<&'n str>, name: &str) -> Result<Option<&'n Name>> {
        self.only(names.in_table(table), name, |one| &one.name, |a, b| a.id == b.id)
    }

    pub(super) fn require<'n>(&self, names: &'n Names, table: Option<&'n str>, name: &str) -> Result<&'n Name> {
        self.find(names, table, name)?.ok_or_else(|| names.missing(table, name))
    }

    /// The expression of the result's column with this name.
    pub(super) fn alias<'o>(&self, outputs: &'o [(String, Expression)], name: &str) -> Result<Option<&'o Expression>> {
        Ok(self.only(outputs.iter(), name, |one| &one.0, |a, b| a.1 == b.1)?.map(|(_, expression)| expression))
    }

    /// Replaces names by IDs.
    pub(super) fn resolve(&mut self, expression: &Expression, context: Context<'_>) -> Result<Expression> {
        self.refuse_ambiguous_series(expression)?;
        self.resolve_unchecked(expression, context)
    }

    /// As [`Self::resolve`], where `GENERATE_SERIES` means rows.
    pub(super) fn resolve_unchecked(&mut self, expression: &Expression, context: Context<'_>) -> Result<Expression> {
        let resolved = self.resolve_part(&convert_magic_times(expression)?, context)?;
        Ok(rewrite(&resolved, &mut |part| self.field_path(part).map(|(path, _)| path)))
    }

    /// A path such as `a[1]->b` with the exact names of its fields, and its type. Like columns, fields match in any
    /// case.
    fn field_path(&self, expression: &Expression) -> Option<(Expression, &SqlType)> {
        match expression {
            Expression::Column { name, .. } => Some((expression.clone(), self.symbols.types.get(name)?)),
            Expression::Field(base, name) => {
                let (base, SqlType::Struct(fields)) = self.field_path(base)? else { return None };
                let field = self.only(fields.iter(), name, |one| &one.name, |_, _| false).ok()??;
                Some((Expression::Field(Box::new(base), field.name.clone()), &field.sql_type))
            }
            Expression::Subscript(base, index) if matches!(**index, Expression::Literal(_)) => {
                let (base, SqlType::Array(element)) = self.field_path(base)? else { return None };
                Some((Expression::Subscript(Box::new(base), index.clone()), &**element))
            }
            _ => None,
        }
    }

    pub(super) fn resolve_part(&mut self, expression: &Expression, context: Context<'_>) -> Result<Expression> {
        self.count_terms(expression)?;
        if self.infers_parameters {
            self.infer_parameters(expression, context);
        }
        try_rewrite(expression, &mut |part| match part {
            _ if let Some(index) = parameter_index(part) => Ok(Some(self.placeholder(index))),
            Expression::Column { source, name } => self.column(source.as_deref(), name, context).map(Some),
            Expression::Lambda { parameters, body } => self.lambda(parameters, body, context).map(Some),
            Expression::Cast(value, SqlType::String)
                if matches!(self.purpose, Purpose::Pull { has_json: true, .. }) =>
            {
                self.text_cast(value, context).map(Some)
            }
            Expression::Over(over) => self.window_call(over, context).map(Some),
            Expression::Aggregate(call) => self.aggregate(call, context).map(Some),
            Expression::Call { name, arguments } if name == GROUPING || self.symbols.functions.is_aggregate(name) => {
                let call =
                    AggregateCall { name: name.clone(), arguments: arguments.clone(), ..AggregateCall::default() };
                self.aggregate(&call, context).map(Some)
            }
            Expression::Call { name, .. } if is_group_window(name) => refuse(format!(
                "{name} is not supported in expressions. Write FROM TUMBLE(source, ts, INTERVAL '1' HOUR), or HOP or \
                 SESSION, and group by window_start and window_end."
            )),
            Expression::Call { name, arguments } if arguments.is_empty() => self.volatile(name),
            // Only IN converts the values within a constructor to the types of the other side.
            Expression::Binary { operator: Operator::Equal, left, right }
                if is_constructor(left) != is_constructor(right) =>
            {
                let (value, constructor) = if is_constructor(right) { (left, right) } else { (right, left) };
                let converted = Expression::In { value: value.clone(), list: vec![(**constructor).clone()] };
                self.resolve_part(&converted, context).map(Some)
            }
            _ => Ok(None),
        })
    }

    /// The text of a struct or a map is not its JSON, and that of a list in `pg_index` has spaces and no braces.
    fn text_cast(&mut self, value: &Expression, context: Context<'_>) -> Result<Expression> {
        let is_vector = matches!(value, Expression::Column { name, .. } if ["INDKEY", "INDOPTION"].contains(&name.as_str()))
            && self.inputs.iter().any(|input| input.source.name == "pg_catalog.pg_index");
        let value = self.resolve_part(value, context)?;
        if is_vector {
            return Ok(super::call("ARRAY_TO_STRING", [value, Expression::Literal(Value::string(" "))]));
        }
        let is_json =
            |part: &SqlType| matches!(part, SqlType::Struct(_) | SqlType::Map(..)) && !Interval::is_type(part);
        match self.symbols.type_of(&value) {
            Ok(Some(own)) if has_part(&own, &is_json) => {
                refuse("A cast of a struct or a map to text is not supported. Use TO_JSON_STRING.")
            }
            _ => Ok(Expression::Cast(Box::new(value), SqlType::String)),
        }
    }

    pub(super) fn count_terms(&mut self, expression: &Expression) -> Result<()> {
        visit(expression, &mut |part| {
            self.terms += 1 + if let Expression::Literal(value) = part { value.weight() / 100 } else { 0 };
            true
        });
        if self.terms > MAX_TERMS { refuse("The query is too large after its aliases are replaced.") } else { Ok(()) }
    }

    fn column(&mut self, table: Option<&str>, name: &str, context: Context<'_>) -> Result<Expression> {
        if let Some((_, id)) = context.parameters.iter().rev().find(|(own, _)| table.is_none() && own == name) {
            return Ok(column(id));
        }
        let found = self.find(context.names, table, name);
        if let Ok(Some(found)) = found {
            return Ok(column(&found.id));
        }
        for outer in self.symbols.outer.iter().rev().filter(|_| found.is_ok()) {
            if let Some(found) = self.find(outer, table, name)? {
                return Ok(column(&found.id));
            }
        }
        if let Some(aliased) = self.alias(context.aliases, name)?.filter(|_| table.is_none()) {
            return self.count_terms(aliased).map(|()| aliased.clone());
        }
        found?;
        let call = (table.is_none() && WITHOUT_PARENTHESES.contains(&name)).then(|| self.volatile(name));
        call.transpose()?.flatten().ok_or_else(|| context.names.missing(table, name))
    }

    /// The parameters get IDs too, so that they cannot hide a column.
    fn lambda(&mut self, parameters: &[String], body: &Expression, context: Context<'_>) -> Result<Expression> {
        let mut all = context.parameters.to_vec();
        for name in parameters {
            all.push((name.clone(), self.symbols.define(name, SqlType::String)?.0));
        }
        let body = Box::new(self.resolve_part(body, Context { parameters: &all, ..context })?);
        Ok(Expression::Lambda { parameters: all.drain(context.parameters.len()..).map(|(_, id)| id).collect(), body })
    }

    /// A view computes a row again to retract it, so its functions cannot depend on when they are called.
    fn volatile(&self, name: &str) -> Result<Option<Expression>> {
        match (self.purpose, current_time(name, 0).is_some()) {
            (Purpose::Pull { now_ms, .. }, _) => Ok(current_time(name, now_ms).inspect(|_| self.reads_clock.set(true))),
            (Purpose::View, true) => refuse(format!(
                "{name} is not supported in a materialized view, which changes only with its input. Group by TUMBLE or \
                 HOP, and use {name} in the queries that read the view."
            )),
            (Purpose::View, false) if is_volatile(&super::call(name, [])) => refuse(format!(
                "{name} is not supported in a materialized view. Compute it in CREATE STREAM … AS SELECT first."
            )),
            (Purpose::View, false) => Ok(None),
        }
    }

    /// Resolves the operands of a call, and gives it its normal form.
    pub(super) fn resolve_call(&mut self, call: &AggregateCall, context: Context<'_>) -> Result<AggregateCall> {
        let resolved =
            call.operands().map(|operand| self.resolve_part(operand, context)).collect::<Result<Vec<_>>>()?;
        let mut resolved = resolved.into_iter();
        Ok(normalized(call.map(&mut |operand| resolved.next().unwrap_or_else(|| operand.clone()))))
    }

    fn aggregate(&mut self, call: &AggregateCall, context: Context<'_>) -> Result<Expression> {
        if call.name != GROUPING && !self.symbols.functions.is_aggregate(&call.name) {
            return refuse(format!(
                "{} is not an aggregate function, so it has no DISTINCT, ORDER BY or FILTER.",
                canonical(&call.name)
            ));
        }
        Ok(Expression::Aggregate(Box::new(self.resolve_call(call, context)?)))
    }

    /// An element of `GROUP BY` or `ORDER BY`, which may be a position in the `SELECT` list.
    pub(super) fn key(&mut self, clause: &str, key: &Expression, context: Context<'_>) -> Result<Expression> {
        let Expression::Literal(constant) = key else { return self.resolve(key, context) };
        let Value::Integer(position) = constant else {
            return refuse(format!("{clause} {key} is a constant. Write a name without single quotes."));
        };
        let index = usize::try_from(*position).ok().and_then(|position| position.checked_sub(1));
        let Some((_, selected)) = index.and_then(|index| context.aliases.get(index)) else {
            return refuse(format!("{clause} position {position} is not in the SELECT list."));
        };
        self.count_terms(selected).map(|()| selected.clone())
    }

    /// As [`Self::key`], but the name of a result column takes precedence over a column of the input.
    pub(super) fn sort_key(&mut self, clause: &str, key: &Expression, context: Context<'_>) -> Result<Expression> {
        match key {
            Expression::Column { source: None, name } if let Some(selected) = self.alias(context.aliases, name)? => {
                self.count_terms(selected).map(|()| selected.clone())
            }
            key => self.key(clause, key, context),
        }
    }

    pub(super) fn order_by(
        &mut self,
        keys: &[(Expression, SortOrder)],
        context: Context<'_>,
    ) -> Result<Vec<(Expression, SortOrder)>> {
        let mut resolved = Vec::new();
        for (key, order) in keys {
            if *key == Expression::Star {
                context.aliases.iter().try_for_each(|(_, selected)| self.count_terms(selected))?;
                resolved.extend(context.aliases.iter().map(|(_, selected)| (selected.clone(), *order)));
            } else {
                resolved.push((self.sort_key("ORDER BY", key, context)?, *order));
            }
            if resolved.len() > MAX_SORT_KEYS {
                return refuse(format!("ORDER BY allows at most {MAX_SORT_KEYS} expressions."));
            }
        }
        Ok(resolved)
    }
}

fn is_constructor(expression: &Expression) -> bool {
    matches!(expression, Expression::Struct(_) | Expression::Array(_))
}
