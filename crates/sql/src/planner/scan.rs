//! [`ScanPlan`]: a pull query over the records of a topic, with its names, aliases and positions resolved.

use std::cell::Cell;
use std::collections::HashSet;
use std::sync::Arc;

use super::functions::{explode, first_aggregate, has_aggregate};
use super::projection::{Column, Item, Stars, expand};
use super::query::items;
use super::relations::Relations;
use super::spelling::Spelling;
use super::tools::Tools;
use super::walk::{column, columns, rewrite, visit};
use super::{Settings, magic_times, names, version_1};
use crate::ast::{Expression, PullClauses, Query, SelectItem, SortOrder};
use crate::catalog::schema::{is_pseudo_column, quoted};
use crate::catalog::{Schema, Source, StatementError};
use crate::functions::{Registry, WITHOUT_PARENTHESES, canonical};
use crate::parser::{LENGTH_MAX, spellings};
use crate::size;
use crate::time::format_timestamp;
use crate::types::{Field, SqlType};
use crate::value::Value;

/// The maximum number of `GROUP BY` expressions, of `ORDER BY` expressions, and of aggregates.
const MAX_EXPRESSIONS: usize = 1_000;
/// The number of columns that an error lists.
const LISTED_COLUMNS: usize = 50;
/// Ends the error of a scalar subquery with an unknown column. The server then plans it as a relational query.
pub(crate) const UNCORRELATED: &str = "The subquery may be correlated.";

type Result<T> = std::result::Result<T, StatementError>;

/// A pull query with its source.
#[derive(Debug)]
pub(crate) struct ScanQuery<'a> {
    pub(crate) text: &'a str,
    pub(crate) query: &'a Query,
    pub(crate) clauses: &'a PullClauses,
    pub(crate) source: &'a Arc<Source>,
    /// Whether the source is a topic without a stream or table. Its columns match in any case.
    pub(crate) is_topic: bool,
    /// Whether the source has no pseudo columns: it is the result of a subquery, or the query has no `FROM` clause.
    pub(crate) is_subquery: bool,
    /// Columns that `*` omits.
    pub(crate) hidden: &'a [&'static str],
    /// The current time, which is the same for all rows.
    pub(crate) now_ms: i64,
}

/// The clauses of a scan, in the order of evaluation.
#[derive(Debug, Default)]
pub(crate) struct ScanPlan {
    /// The row of a record.
    pub(crate) input: Vec<Field>,
    pub(crate) filter: Option<Expression>,
    /// Each appends a column to the row.
    pub(crate) table_functions: Vec<Expression>,
    /// Whether `having` and `outputs` see a row for each group: its keys, then its aggregates.
    pub(crate) is_grouped: bool,
    pub(crate) keys: Vec<Expression>,
    pub(crate) aggregates: Vec<Expression>,
    pub(crate) having: Option<Expression>,
    /// The columns of the result, followed by those that are needed only for sorting.
    pub(crate) outputs: Vec<Expression>,
    /// The names of the result's columns.
    pub(crate) names: Vec<String>,
    pub(crate) has_wildcard: bool,
    pub(crate) is_distinct: bool,
    /// Indexes into `outputs`.
    pub(crate) order: Vec<(usize, SortOrder)>,
    pub(crate) limit: Option<u64>,
    pub(crate) offset: u64,
}

/// Whether a pull query only filters and projects rows, as those of ksqlDB do.
pub(crate) fn is_plain(query: &Query, clauses: &PullClauses, functions: &Registry) -> bool {
    let mut is_plain = query.has_source() && query.group_by.is_empty() && query.having.is_none() && clauses.is_empty();
    for expression in query.select_and_filter() {
        visit(expression, &mut |part| {
            is_plain &= !matches!(part, Expression::Call { name, .. } if functions.is_aggregate(name));
            is_plain
        });
    }
    is_plain
}

/// Replaces the functions that read the clock by their values.
pub(crate) fn with_current_time(expression: &Expression, now_ms: i64) -> Expression {
    rewrite(expression, &mut |part| match part {
        Expression::Call { name, arguments } if arguments.is_empty() => {
            let now = format_timestamp(now_ms);
            let (date, time) = now.split_once('T')?;
            let (value, sql_type) = match canonical(name).as_str() {
                "UNIX_TIMESTAMP" => (Value::Bigint(now_ms), SqlType::Bigint),
                "UNIX_DATE" => (Value::Bigint(now_ms.div_euclid(86_400_000)), SqlType::Integer),
                "NOW" => (Value::string(&now), SqlType::Timestamp),
                "CURRENT_DATE" => (Value::string(date), SqlType::Date),
                "CURRENT_TIME" => (Value::string(time), SqlType::Time),
                _ => return None,
            };
            Some(Expression::Cast(Box::new(Expression::Literal(value)), sql_type))
        }
        _ => None,
    })
}

/// A condition with its times resolved as in a plan, for use before the columns of a topic are known.
pub(crate) fn with_resolved_times(filter: &Expression, now_ms: i64) -> Result<Expression> {
    let called = rewrite(filter, &mut |part| match part {
        Expression::Column { source: None, name } if WITHOUT_PARENTHESES.contains(&name.as_str()) => {
            Some(Expression::Call { name: name.clone(), arguments: Vec::new() })
        }
        _ => None,
    });
    magic_times::convert(&with_current_time(&called, now_ms))
}

/// Appends its position to a repeated column name, which clients would reject.
pub(crate) fn make_unique(names: &mut [String]) {
    let (mut taken, mut seen): (HashSet<String>, _) = (names.iter().cloned().collect(), HashSet::new());
    for (index, name) in names.iter_mut().enumerate() {
        if !seen.insert(name.clone()) {
            while !taken.insert(name.clone()) {
                *name = format!("{name}_{}", index + 1);
            }
        }
    }
}

impl ScanQuery<'_> {
    /// Plans a query that reads a subquery with these columns.
    pub(crate) fn plan_outer(
        &self,
        (query, clauses): &(Query, PullClauses),
        input: &[Field],
        functions: &Registry,
        settings: &Settings,
    ) -> Result<ScanPlan> {
        let source = &Arc::new(Source { schema: Schema::of(Vec::new(), input.to_vec()), ..Source::clone(self.source) });
        ScanQuery { query, clauses, source, is_topic: true, is_subquery: true, hidden: &[], ..*self }
            .plan(functions, settings)
    }

    pub(crate) fn plan(&self, functions: &Registry, settings: &Settings) -> Result<ScanPlan> {
        let (query, order_by) = (self.query, &self.clauses.order_by);
        let tools = Tools { functions, settings, topics: None };
        let row = self.source.schema.for_query(self.source.is_windowed());
        let input = Vec::from_iter(if self.is_subquery { &self.source.schema } else { &row }.value().cloned());
        let mut resolver = Resolver {
            tools,
            relations: Relations::single(query, self.source)?,
            spelling: self.is_topic.then(|| Spelling { columns: &input, typed: spellings(self.text) }),
            input: &input,
            selected: Vec::new(),
            copied: Cell::new(0),
            now_ms: self.now_ms,
            is_scalar: self.clauses.is_scalar,
        };
        let mut all = query.select_and_filter().chain(order_by.iter().map(|(by, _)| by));
        let mut plan = ScanPlan {
            input: input.clone(),
            is_grouped: !query.group_by.is_empty()
                || query.having.is_some()
                || all.any(|part| has_aggregate(&tools, part)),
            is_distinct: self.clauses.is_distinct,
            limit: query.limit,
            offset: self.clauses.offset.unwrap_or(0),
            ..ScanPlan::default()
        };
        resolver.selected = self.select(&resolver, &mut plan)?;
        (plan.names, plan.outputs) =
            resolver.selected.iter().map(|one| (one.name.clone(), one.expression.clone())).unzip();
        make_unique(&mut plan.names);
        if let Some(filter) = &query.filter {
            plan.filter = Some(resolver.without_aggregate("WHERE", resolver.over_input(filter)?)?);
        }
        let positions = || (1..).map(|position| Expression::Literal(Value::Integer(position))).zip(&resolver.selected);
        let group_by = match query.group_by.as_slice() {
            [Expression::Star] => positions()
                .filter(|(_, one)| !has_aggregate(&tools, &one.expression) && !columns(&one.expression).is_empty())
                .map(|(key, _)| key)
                .collect(),
            keys => keys.to_vec(),
        };
        let order_by = match order_by.as_slice() {
            [(Expression::Star, order)] => positions().map(|(key, _)| (key, *order)).collect(),
            keys => keys.to_vec(),
        };
        if group_by.len().max(order_by.len()) > MAX_EXPRESSIONS {
            return Err(StatementError(format!("GROUP BY and ORDER BY allow at most {MAX_EXPRESSIONS} expressions.")));
        }
        for key in &group_by {
            let key = resolver.key("GROUP BY", key, None)?;
            plan.keys.push(resolver.without_aggregate("GROUP BY", key)?);
        }
        let keys = plan.is_grouped.then_some(plan.keys.as_slice());
        plan.having = query.having.as_ref().map(|having| resolver.with_aliases(having, keys)).transpose()?;
        for (written, order) in &order_by {
            let alias =
                if let Expression::Column { source: None, name } = written { resolver.sort_alias(name)? } else { None };
            let by = alias.map_or_else(|| resolver.key("ORDER BY", written, keys), Ok)?;
            let index = plan.outputs.iter().position(|output| *output == by).unwrap_or(plan.outputs.len());
            if index == plan.outputs.len() {
                if plan.is_distinct {
                    return Err(StatementError(format!(
                        "With SELECT DISTINCT, ORDER BY {by} must be in the SELECT list."
                    )));
                }
                plan.outputs.push(by);
            }
            plan.order.push((index, *order));
        }
        self.check_columns(&plan)?;
        if plan.is_grouped {
            plan.group(functions)?;
        }
        Ok(plan)
    }

    /// Expands the `SELECT` list, and moves its table functions into the plan.
    fn select(&self, resolver: &Resolver<'_>, plan: &mut ScanPlan) -> Result<Vec<Column>> {
        let mut select = self.query.select.clone();
        for item in &mut select {
            match item {
                SelectItem::Single { expression, .. } | SelectItem::AllFields(expression) => {
                    *expression = resolver.over_input(expression)?
                }
                SelectItem::All { .. } => plan.has_wildcard = true,
            }
        }
        let relations = &resolver.relations;
        let mut explosion = explode(&resolver.tools, &items(&select, relations)?, plan.is_grouped)?;
        plan.table_functions = explosion.functions;
        if self.is_subquery {
            explosion.items = expand_wildcards(explosion.items, resolver.input)?;
        }
        let stars = Stars { relations, repartitioned: None, synthetic_key: None };
        let mut selected = expand(&explosion.items, &stars, &self.source.schema)?;
        // Named columns are qualified at this point, unlike those of a wildcard.
        selected.retain(|one| !self.hidden.iter().any(|name| one.expression == column(*name)));
        for one in &mut selected {
            one.expression = relations.unqualify(&one.expression);
        }
        Ok(selected)
    }

    fn check_columns(&self, plan: &ScanPlan) -> Result<()> {
        let exists = |name: &str| {
            plan.input.iter().any(|field| field.name == name)
                || (0..plan.table_functions.len()).any(|index| names::table_function(index) == name)
        };
        let all =
            plan.outputs.iter().chain(&plan.filter).chain(&plan.keys).chain(&plan.having).chain(&plan.table_functions);
        let Some((_, name)) = all.flat_map(columns).find(|(_, name)| !exists(name)) else { return Ok(()) };
        let known = plan.input.iter().filter(|field| !is_pseudo_column(&field.name)).take(LISTED_COLUMNS);
        let known = Vec::from_iter(known.map(|field| quoted(&field.name))).join(", ");
        let mut message = match self.query.has_source() {
            true => format!("Column {} does not exist. The columns include {known}.", quoted(&name)),
            false => format!("Column {} does not exist. The query has no FROM clause.", quoted(&name)),
        };
        if self.clauses.is_scalar {
            message = format!("{message} {UNCORRELATED}");
        }
        Err(StatementError(message))
    }
}

/// Unlike with a stream, `*` includes a `ROWTIME` that the subquery has selected.
fn expand_wildcards(items: Vec<Item>, input: &[Field]) -> Result<Vec<Item>> {
    let wildcards = items.iter().filter(|item| matches!(item, Item::All(_))).count();
    if wildcards * input.iter().map(|field| size::NODE + field.name.len()).sum::<usize>() > size::MAX_COLUMNS {
        return Err(StatementError::new("The wildcards in the query expand to too many columns."));
    }
    let single = |field: &Field| Item::Single(Column { name: field.name.clone(), expression: column(&field.name) });
    let expanded = |item| if matches!(item, Item::All(_)) { input.iter().map(single).collect() } else { vec![item] };
    Ok(items.into_iter().flat_map(expanded).collect())
}

impl ScanPlan {
    /// Rewrites the outputs and `HAVING` for the rows of groups, and collects their aggregates.
    fn group(&mut self, functions: &Registry) -> Result<()> {
        let (keys, aggregates) = (&self.keys, &mut self.aggregates);
        for expression in self.outputs.iter_mut().chain(&mut self.having) {
            *expression = rewrite(expression, &mut |part| match part {
                Expression::Literal(_) => None,
                Expression::Call { name, .. } if functions.is_aggregate(name) => {
                    let index = aggregates.iter().position(|known| known == part).unwrap_or(aggregates.len());
                    if index == aggregates.len() && index <= MAX_EXPRESSIONS {
                        aggregates.push(part.clone());
                    }
                    Some(column(names::aggregate(index)))
                }
                _ => keys.iter().position(|key| key == part).map(|index| column(names::argument(index))),
            });
            if let Some((_, name)) =
                columns(expression).iter().find(|(_, name)| self.input.iter().any(|field| field.name == *name))
            {
                return Err(StatementError(format!(
                    "Column {} must appear in GROUP BY or in an aggregate function.",
                    quoted(name)
                )));
            }
        }
        if aggregates.len() > MAX_EXPRESSIONS {
            return Err(StatementError(format!("A query allows at most {MAX_EXPRESSIONS} aggregates.")));
        }
        Ok(())
    }

    /// The expressions that see the rows of records.
    pub(crate) fn over_input(&self) -> Vec<&Expression> {
        let last = if self.is_grouped { &self.aggregates } else { &self.outputs };
        self.filter.iter().chain(&self.table_functions).chain(&self.keys).chain(last).collect()
    }
}

/// Resolves the names of columns and aliases.
struct Resolver<'a> {
    tools: Tools<'a>,
    relations: Relations,
    spelling: Option<Spelling<'a>>,
    input: &'a [Field],
    selected: Vec<Column>,
    /// The length of the expressions that have replaced aliases and positions.
    copied: Cell<usize>,
    now_ms: i64,
    /// Whether the query is part of a scalar subquery.
    is_scalar: bool,
}

impl Resolver<'_> {
    /// An expression whose columns have their exact names and no qualifier.
    fn over_input(&self, expression: &Expression) -> Result<Expression> {
        if self.is_scalar {
            let mut sources = columns(expression).into_iter().filter_map(|(source, _)| source);
            if let Some(source) = sources.find(|source| self.relations.by_alias(source).is_none()) {
                return Err(StatementError(format!("'{source}' is not the source of the subquery. {UNCORRELATED}")));
            }
        }
        let corrected = self.spelling.as_ref().map(|spelling| spelling.correct(expression)).transpose()?;
        let qualified = self.relations.qualify(corrected.as_ref().unwrap_or(expression))?;
        if self.spelling.is_some() {
            self.check_binary(&qualified)?;
        }
        let mut fixed = with_current_time(&qualified, self.now_ms);
        if self.tools.settings.rules().is_version_1() {
            fixed = version_1::convert(&fixed);
        }
        self.tools.magic_times(&self.relations.unqualify(&fixed))
    }

    /// Refuses strings in an `IN` list of an inferred binary column. They would be read as Base64, and match nothing.
    fn check_binary(&self, expression: &Expression) -> Result<()> {
        let mut result: Result<()> = Ok(());
        visit(expression, &mut |part| {
            if let Expression::In { value, list } = part
                && let Expression::Column { name, .. } = &**value
                && self.input.iter().any(|field| field.name == *name && field.sql_type == SqlType::Bytes)
                && list.iter().any(|one| matches!(one, Expression::Literal(Value::String(_))))
            {
                result = Err(StatementError(format!(
                    "{name} has type BYTES. Use TO_BYTES, or declare its type with CREATE STREAM."
                )));
            }
            result.is_ok()
        });
        result
    }

    fn without_aggregate(&self, clause: &str, expression: Expression) -> Result<Expression> {
        match first_aggregate(&self.tools, &expression) {
            Some(name) => Err(StatementError(format!("Aggregate function {name} is not allowed in {clause}."))),
            None => Ok(expression),
        }
    }

    fn copy(&self, selected: &Column) -> Result<Expression> {
        self.copied.set(self.copied.get() + selected.expression.to_string().len());
        match self.copied.get() > LENGTH_MAX {
            true => Err(StatementError::new("The query is too large after its aliases are replaced.")),
            false => Ok(selected.expression.clone()),
        }
    }

    /// The expression of the result's column with this name.
    fn alias(&self, name: &str) -> Result<Option<Expression>> {
        let is_exact = self.selected.iter().any(|one| one.name == name);
        let mut named = self
            .selected
            .iter()
            .filter(|one| if is_exact { one.name == name } else { one.name.eq_ignore_ascii_case(name) });
        let Some(first) = named.next() else { return Ok(None) };
        if named.any(|other| other.expression != first.expression) {
            return Err(StatementError(format!(
                "{} is ambiguous: several result columns have this name.",
                quoted(name)
            )));
        }
        self.copy(first).map(Some)
    }

    /// In `ORDER BY`, an alias takes precedence over a column. A column without an alias is resolved by its spelling.
    fn sort_alias(&self, name: &str) -> Result<Option<Expression>> {
        Ok(self.alias(name)?.filter(
            |expression| !matches!(expression, Expression::Column { name: own, .. } if own.eq_ignore_ascii_case(name)),
        ))
    }

    /// An element of `GROUP BY` or `ORDER BY`, which may be a position in the `SELECT` list.
    fn key(&self, clause: &str, expression: &Expression, keys: Option<&[Expression]>) -> Result<Expression> {
        if matches!(expression, Expression::Literal(value) if !matches!(value, Value::Integer(_))) {
            return Err(StatementError(format!(
                "{clause} {expression} is a constant. Write a name without single quotes."
            )));
        }
        let Expression::Literal(Value::Integer(position)) = expression else {
            return self.with_aliases(expression, keys);
        };
        let selected = usize::try_from(*position).ok().and_then(|position| self.selected.get(position.checked_sub(1)?));
        self.copy(
            selected
                .ok_or_else(|| StatementError(format!("{clause} position {position} is not in the SELECT list.")))?,
        )
    }

    /// Replaces aliases. Visible columns take precedence: the `keys` of a group, or else all columns.
    fn with_aliases(&self, expression: &Expression, keys: Option<&[Expression]>) -> Result<Expression> {
        // An alias such as CURRENT_DATE hides the function.
        let expression = &rewrite(expression, &mut |part| match part {
            Expression::Column { source: None, name }
                if WITHOUT_PARENTHESES.contains(&name.as_str())
                    && self.selected.iter().any(|one| one.name == *name) =>
            {
                Some(Expression::Column {
                    source: Some(self.relations.all().first()?.alias.clone()),
                    name: name.clone(),
                })
            }
            _ => None,
        });
        let mut problem = None;
        let replaced = rewrite(&self.over_input(expression)?, &mut |part| match part {
            _ if problem.is_some() || keys.is_some_and(|keys| keys.contains(part)) => Some(part.clone()),
            Expression::Call { name, .. } if self.tools.functions.is_aggregate(name) => Some(part.clone()),
            Expression::Lambda { .. } => Some(part.clone()),
            Expression::Column { name, .. } if keys.is_some() || self.input.iter().all(|field| field.name != *name) => {
                self.alias(name).unwrap_or_else(|error| {
                    problem = Some(error);
                    None
                })
            }
            _ => None,
        });
        problem.map_or(Ok(replaced), Err)
    }
}
