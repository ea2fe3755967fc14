//! [`Program`]: a plan whose expressions are compiled and whose columns are positions. All tasks of a view share it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::Row;
use super::accumulator::Aggregator;
use super::aggregate::Aggregate;
use super::encoding::{SortKey, canonicalize};
use super::fold::registered_aggregate;
use super::hop::Hop;
use super::join::Join;
use super::latest::{First, Latest};
use super::operator::{Operator, TimeColumn};
use super::output::Output;
use super::over::{self, Over};
use super::session::Session;
use super::sort_sample::SortColumns;
use super::unnest::{Elements, Unnest};
use crate::ast::SortOrder;
use crate::catalog::StatementError;
use crate::expression::{Compiled, Scope, ValueChecks, compile, compile_table_function};
use crate::functions::{FunctionError, Registry, Rules, limit};
use crate::relational::Result;
use crate::relational::plan::{
    self, Call, Closing, Column, Columns, Function, Kind, OutputKey, Plan, Set, Sql, WindowFunction,
};
use crate::types::SqlType;
use crate::value::Value;

pub(crate) struct Program {
    pub(super) steps: Vec<Step>,
    /// For each input, the steps after which its rows enter, with the position of each of their columns in
    /// [`Plan::fields_of`].
    pub(super) scans: Vec<Vec<(usize, Vec<usize>)>>,
    /// Warns if numbers, times or dates are ordered as text.
    pub(crate) checks: Arc<ValueChecks>,
    /// Whether a step takes only a number of rows.
    pub(super) has_limits: bool,
    /// The sort keys of a pull query's result.
    pub(super) order: Vec<SortKey>,
}

/// What the operators of a plan are compiled with.
struct Compiler<'c> {
    plan: &'c Plan,
    functions: &'c Registry,
    properties: &'c BTreeMap<String, String>,
    checks: Arc<ValueChecks>,
}

pub(super) struct Step {
    pub(super) action: Action,
    pub(super) inputs: Vec<usize>,
    /// The step that gets its rows, and as which of its inputs.
    pub(super) consumer: Option<(usize, usize)>,
    pub(super) width: usize,
    /// The stage whose tasks run it, if it is behind exactly one.
    pub(super) stage: Option<usize>,
    /// Whether it releases state by the watermark.
    pub(super) closes: bool,
    /// Set if it sorts by text.
    pub(super) sort_columns: Option<SortColumns>,
}

pub(super) enum Action {
    /// Reads an input. An operator without rows has none.
    Scan(Option<usize>),
    Union,
    Filter(Compiled),
    AtMostOne(usize),
    /// Each expression, with the scale of its column if that is a decimal.
    Project(Vec<(Compiled, Option<i64>)>),
    /// A row has at most one such window, so it needs no queue.
    Tumble(Hop),
    Combine(Arc<Aggregate>),
    Group(Arc<Aggregate>),
    Number(Option<i64>),
    Consolidate,
    Exchange {
        keys: Vec<usize>,
        stage: usize,
    },
    Operator(Arc<dyn Operator>),
    /// The result of a view whose rows are numbered.
    Append(Vec<usize>),
    /// The result of a pull query.
    Return(Vec<usize>),
}

/// The value of an expression. An error makes it, or a part of it, null.
pub(super) fn evaluate(expression: &Compiled, row: &[Value], weight: i64, errors: &mut Vec<(String, i64)>) -> Value {
    if let Some(index) = expression.column() {
        return row[index].clone();
    }
    let failure = RefCell::new(None);
    let report = |error: &FunctionError| _ = failure.borrow_mut().get_or_insert_with(|| format!("{:.1000}", error.0));
    let value = expression.evaluate_reporting(row, &report).inspect_err(report).unwrap_or(Value::Null);
    errors.extend(failure.into_inner().map(|message| (message, weight)));
    value
}

/// The row of a projection.
pub(super) fn project(
    computed: &[(Compiled, Option<i64>)],
    row: &[Value],
    weight: i64,
    errors: &mut Vec<(String, i64)>,
) -> Row {
    let value = |(expression, scale): &(_, Option<i64>)| match (evaluate(expression, row, weight, errors), scale) {
        // Equal decimals have equal bytes only if they have the same scale.
        (Value::Decimal(number), Some(scale)) if number.fractional_digit_count() != *scale => {
            Value::Decimal(number.with_scale_round(*scale, bigdecimal::RoundingMode::HalfUp))
        }
        (mut value, _) => {
            canonicalize(&mut value);
            value
        }
    };
    // Most operators append a column or two.
    let mut projected = Row::with_capacity(computed.len() + 2);
    limit::of_row(|| projected.extend(computed.iter().map(value)));
    projected
}

pub(super) fn holds(condition: &Compiled, row: &[Value], weight: i64, errors: &mut Vec<(String, i64)>) -> bool {
    matches!(evaluate(condition, row, weight, errors), Value::Boolean(true))
}

fn invalid() -> StatementError {
    StatementError::new("The plan of the query is not valid.")
}

fn position(columns: &[Column], id: &str) -> Result<usize> {
    columns.iter().position(|column| column.0 == id).ok_or_else(invalid)
}

fn positions(columns: &[Column], ids: &[String]) -> Result<Vec<usize>> {
    ids.iter().map(|id| position(columns, id)).collect()
}

fn time_column(columns: &[Column], closing: &Closing) -> Result<TimeColumn> {
    Ok(TimeColumn { index: position(columns, &closing.column)?, lag_ms: closing.lag_ms })
}

fn optional_time(columns: &[Column], closing: Option<&Closing>) -> Result<Option<TimeColumn>> {
    closing.map(|closing| time_column(columns, closing)).transpose()
}

/// The columns of an operator's input, with the checks of its query.
struct Checked<'a>(Columns<'a>, &'a Arc<ValueChecks>);

impl Scope for Checked<'_> {
    fn column(&self, source: Option<&str>, name: &str) -> Option<(usize, SqlType)> {
        self.0.column(source, name)
    }

    fn is_analytic(&self) -> bool {
        self.0.is_analytic()
    }

    fn value_checks(&self) -> Option<Arc<ValueChecks>> {
        Some(Arc::clone(self.1))
    }
}

/// The columns by which an operator sorts its input, if one of them is text.
fn sort_columns(plan: &Plan, operator: &plan::Operator) -> Option<SortColumns> {
    let input = &plan.operators.get(*operator.inputs.first()?)?.columns;
    let (partition, order) = match &operator.kind {
        Kind::Over(over) | Kind::First(over) => {
            (&over.partition[..], Vec::from_iter(over.order.iter().map(|by| &by.0)))
        }
        Kind::Output { columns, .. } => (&[][..], plan.order.iter().filter_map(|by| columns.get(by.0)).collect()),
        _ => return None,
    };
    let order = order.into_iter().map(|id| position(input, id).ok()).collect::<Option<Vec<_>>>()?;
    let has_text = order.iter().any(|index| input[*index].1 == SqlType::String);
    has_text.then_some(SortColumns { partition: positions(input, partition).ok()?, order })
}

fn sort_keys(columns: &[Column], order: &[(String, SortOrder)]) -> Result<Vec<SortKey>> {
    let key =
        |(id, order): &(String, SortOrder)| position(columns, id).map(|at| SortKey::new(at, *order, &columns[at].1));
    order.iter().map(key).collect()
}

impl Program {
    /// `properties` are those of the statement, which limit some of ksqlDB's aggregates.
    pub(crate) fn new(
        plan: &Plan,
        inputs: usize,
        functions: &Registry,
        properties: &BTreeMap<String, String>,
    ) -> Result<Self> {
        let (functions, mut steps) = (functions.with_rules(plan.rules()), Vec::<Step>::new());
        let (mut scans, fields) =
            (vec![Vec::new(); inputs], Vec::from_iter((0..inputs).map(|input| plan.fields_of(input))));
        let compiler = Compiler { plan, functions, properties, checks: Arc::new(ValueChecks::of_text_order()) };
        if plan.operators.len() >= u16::MAX.into() {
            return Err(invalid());
        }
        for (index, (operator, consumer)) in plan.operators.iter().zip(plan.consumers()).enumerate() {
            if operator.inputs.iter().any(|input| *input >= index) {
                return Err(invalid());
            }
            if let Kind::Scan { input, fields: own } = &operator.kind {
                let all = fields.get(*input).ok_or_else(invalid)?;
                scans[*input].push((
                    index,
                    own.iter().filter_map(|name| all.iter().position(|one| one.name == *name)).collect(),
                ));
            }
            let stage = match (&operator.kind, operator.inputs.first()) {
                (Kind::Exchange { stage, .. }, _) => Some(*stage),
                (Kind::Union, _) | (_, None) => None,
                (_, Some(input)) => steps[*input].stage,
            };
            let (inputs, width, closes) = (operator.inputs.clone(), operator.columns.len(), operator.kind.closes());
            let (action, sort_columns) = (compiler.action(operator)?, sort_columns(plan, operator));
            steps.push(Step { action, inputs, consumer, width, stage, closes, sort_columns });
        }
        // The rows of a pull query enter after the filters that their scan applies.
        for (input, scans) in scans.iter_mut().enumerate().filter(|_| plan.is_batch()) {
            plan.applied_filters(input).last().into_iter().for_each(|last| scans[0].0 = *last);
        }
        let has_limits = steps.iter().any(|step| matches!(step.action, Action::Number(Some(_))));
        let result = &plan.operators.last().ok_or_else(invalid)?.columns;
        let order = plan.order.iter().map(|(index, order)| SortKey::new(*index, *order, &result[*index].1)).collect();
        Ok(Self { steps, scans, checks: compiler.checks, has_limits, order })
    }

    /// The result of a plan that [is row-wise](Plan::is_row_wise) for one row, if it has one.
    pub(crate) fn apply(&self, mut row: Row) -> Result<Option<Row>, String> {
        let mut errors = Vec::new();
        for step in &self.steps {
            match &step.action {
                Action::Filter(condition) if !holds(condition, &row, 1, &mut errors) => break,
                Action::Project(computed) => row = project(computed, &row, 1, &mut errors),
                Action::Return(columns) if errors.is_empty() => {
                    return Ok(Some(columns.iter().map(|at| row[*at].clone()).collect()));
                }
                _ => {}
            }
        }
        errors.into_iter().next().map_or(Ok(None), |(message, _)| Err(message))
    }

    /// Whether any operator of a stage releases its state by the watermark.
    pub(crate) fn closes_in(&self, stage: usize) -> bool {
        self.steps.iter().any(|step| step.closes && step.stage == Some(stage))
    }
}

impl Compiler<'_> {
    fn action(&self, operator: &plan::Operator) -> Result<Action> {
        let Self { plan, functions, checks, .. } = self;
        let of_input = |side: usize| operator.inputs.get(side).map(|input| &plan.operators[*input]);
        let input = of_input(0).map_or(&[][..], |input| &input.columns);
        let compiled = |sql: &Sql, columns: &[Column]| compile(&sql.0, &Checked(Columns(columns), checks), functions);
        let shared = |operator: Arc<dyn Operator>| Action::Operator(operator);
        Ok(match &operator.kind {
            Kind::Scan { input, .. } => Action::Scan(Some(*input)),
            Kind::Empty => Action::Scan(None),
            Kind::Union => Action::Union,
            Kind::Consolidate => Action::Consolidate,
            Kind::Filter(condition) => Action::Filter(compiled(condition, input)?),
            Kind::AtMostOne(count) => Action::AtMostOne(position(input, count)?),
            Kind::Project(computed) => {
                let scale = |column: &Column| {
                    if let SqlType::Decimal { scale, .. } = column.1 { Some(scale.into()) } else { None }
                };
                let (mut all, mut is_named) = (Vec::new(), vec![false; input.len()]);
                for (sql, column) in computed.iter().zip(&operator.columns) {
                    let mut expression = compiled(sql, input)?;
                    // A copy counts toward the size of its row.
                    if expression.column().is_some_and(|at| std::mem::replace(&mut is_named[at], true))
                        && !plan.is_version_1
                    {
                        expression.count_as_copy();
                    }
                    all.push((expression, scale(column)));
                }
                Action::Project(all)
            }
            Kind::Hop { time, size_ms, slide_ms } => {
                let hop = Hop { time: position(input, time)?, size_ms: *size_ms, slide_ms: *slide_ms };
                if size_ms == slide_ms { Action::Tumble(hop) } else { shared(Arc::new(hop)) }
            }
            Kind::Exchange { keys, stage, .. } => Action::Exchange { keys: positions(input, keys)?, stage: *stage },
            Kind::Latest { keys } => shared(Arc::new(Latest { keys: positions(input, keys)? })),
            Kind::Combine(aggregate) => Action::Combine(Arc::new(self.grouping(aggregate, input, &[])?)),
            Kind::Group(aggregate) => Action::Group(Arc::new(self.grouping(aggregate, input, &operator.columns)?)),
            Kind::Number(limit) => Action::Number(*limit),
            Kind::Unnest { sets, has_ordinality } => {
                let elements = |set: &Set| {
                    Ok(match set {
                        Set::Function(call) => {
                            Elements::Array(compile_table_function(&call.0, &Columns(input), functions)?)
                        }
                        Set::Series(all) => {
                            Elements::Series(all.iter().map(|sql| compiled(sql, input)).collect::<Result<_, _>>()?)
                        }
                    })
                };
                let kept = operator.columns.iter().filter_map(|column| position(input, &column.0).ok()).collect();
                shared(Arc::new(Unnest {
                    kept,
                    sets: sets.iter().map(elements).collect::<Result<_>>()?,
                    has_ordinality: *has_ordinality,
                }))
            }
            Kind::Aggregate(aggregate) => {
                let below = std::iter::successors(of_input(0), |one| Some(&plan.operators[*one.inputs.first()?]));
                let rows = below.skip_while(|one| !matches!(one.kind, Kind::Combine(_))).nth(1).ok_or_else(invalid)?;
                let time = optional_time(input, aggregate.closing.as_ref())?;
                shared(Arc::new(Aggregate { time, ..self.grouping(aggregate, &rows.columns, &operator.columns)? }))
            }
            Kind::Session { time, partition, gap_ms, closing } => {
                let (kept, bounds) = operator.columns.split_last_chunk::<2>().ok_or_else(invalid)?;
                shared(Arc::new(Session {
                    partition: positions(input, partition)?,
                    time: position(input, time)?,
                    gap_ms: *gap_ms,
                    kept: kept.iter().map(|column| position(input, &column.0)).collect::<Result<_>>()?,
                    model: match bounds[0].1 {
                        SqlType::Bigint => Value::Bigint(0),
                        SqlType::Timestamp => Value::Timestamp(0),
                        _ => Value::Micros(0),
                    },
                    closing: optional_time(input, closing.as_ref())?,
                }))
            }
            Kind::Join(join) => {
                let sides = [input, &of_input(1).ok_or_else(invalid)?.columns];
                let keys = |side: usize| {
                    join.keys.iter().map(|pair| position(sides[side], &pair[side])).collect::<Result<_>>()
                };
                let time = join.time.as_ref().map(|range| {
                    Ok::<_, StatementError>((
                        [time_column(sides[0], &range.columns[0])?, time_column(sides[1], &range.columns[1])?],
                        range.clone(),
                    ))
                });
                shared(Arc::new(Join {
                    kind: join.kind,
                    keys: [keys(0)?, keys(1)?],
                    widths: sides.map(<[Column]>::len),
                    conditions: join
                        .conditions
                        .iter()
                        .map(|sql| compiled(sql, &sides.concat()))
                        .collect::<Result<_, _>>()?,
                    time: time.transpose()?,
                }))
            }
            Kind::Over(over) => shared(Arc::new(self.window(
                over,
                input,
                &operator.columns,
                of_input(0).is_some_and(|input| input.is_append_only),
            )?)),
            Kind::First(over) => {
                let Over { partition, order, time, .. } = self.window(over, input, &operator.columns, true)?;
                shared(Arc::new(First { partition, order, time }))
            }
            Kind::Output { columns, key } => {
                let columns = positions(input, columns)?;
                let (key, is_ordered) = match key {
                    OutputKey::None => return Ok(Action::Return(columns)),
                    OutputKey::Sequence => return Ok(Action::Append(columns)),
                    OutputKey::Ordered(key) => (Some(positions(input, key)?), true),
                    OutputKey::Unique(key) => (Some(positions(input, key)?), false),
                    OutputKey::Hash => (None, false),
                };
                shared(Arc::new(Output { columns, key, is_ordered }))
            }
        })
    }

    /// `output` has the columns of the results at its end, unless the operator computes none.
    fn grouping(&self, aggregate: &plan::Aggregate, input: &[Column], output: &[Column]) -> Result<Aggregate> {
        let (mut calls, has_retractions) = (Vec::new(), aggregate.has_retractions);
        for (index, call) in aggregate.calls.iter().enumerate() {
            let has_values =
                call.is_distinct || call.function.needs_values() || has_retractions && call.function.is_extreme();
            calls.push((self.aggregator(call, input, output.get(aggregate.keys.len() + index))?, has_values));
        }
        let (keys, key_positions) = (positions(input, &aggregate.keys)?, (0..aggregate.keys.len()).collect());
        Ok(Aggregate { keys, key_positions, calls, has_retractions, time: None })
    }

    fn aggregator(&self, call: &Call, input: &[Column], result: Option<&Column>) -> Result<Aggregator> {
        let ids = call.argument.iter().map(|argument| &argument.0).chain(&call.others);
        let arguments = ids.map(|id| position(input, id)).collect::<Result<Vec<_>>>()?;
        let (mut types, mut constants) = (Vec::from_iter(arguments.iter().map(|at| input[*at].1.clone())), Vec::new());
        for Sql(constant) in &call.constants {
            let compiled = compile(constant, &Columns(&[]), self.functions)?;
            types.push(compiled.sql_type().cloned().unwrap_or(SqlType::String));
            constants.push(compiled.evaluate(&[])?);
        }
        let registered = match &call.function {
            Function::Registered(name) => {
                Some(registered_aggregate(name, &types, &constants, self.functions, self.properties)?)
            }
            _ => None,
        };
        let input_type = types.into_iter().next().unwrap_or(SqlType::Bigint);
        let orders_text = matches!(call.function, Function::Min | Function::Max) && input_type == SqlType::String;
        Ok(Aggregator {
            function: call.function.clone(),
            filter: call.filter.as_ref().map(|id| position(input, id)).transpose()?,
            order: sort_keys(input, &call.order)?,
            is_distinct: call.is_distinct,
            result_type: result.map_or(SqlType::Bigint, |result| result.1.clone()),
            allows_overflow: self.functions.rules() != Rules::Standard,
            checks: orders_text.then(|| Arc::clone(&self.checks)),
            arguments,
            input_type,
            constants,
            registered,
        })
    }

    fn window(&self, over: &plan::Over, input: &[Column], output: &[Column], is_append_only: bool) -> Result<Over> {
        let function = |(index, function): (usize, &WindowFunction)| {
            Ok(match function {
                WindowFunction::RowNumber => over::Function::RowNumber,
                WindowFunction::Rank => over::Function::Rank,
                WindowFunction::DenseRank => over::Function::DenseRank,
                WindowFunction::PercentRank => over::Function::PercentRank,
                WindowFunction::CumeDist => over::Function::CumeDist,
                WindowFunction::Ntile(buckets) => over::Function::Ntile(*buckets),
                WindowFunction::Offset { column, offset, default } => over::Function::Offset {
                    column: position(input, column)?,
                    offset: *offset,
                    default: default.as_ref().map(|id| position(input, id)).transpose()?,
                },
                WindowFunction::Value { column, position: at, frame } => {
                    over::Function::Value { column: position(input, column)?, position: *at, frame: *frame }
                }
                WindowFunction::Aggregate(call, frame) => {
                    over::Function::Aggregate(self.aggregator(call, input, output.get(input.len() + index))?, *frame)
                }
            })
        };
        Ok(Over {
            partition: positions(input, &over.partition)?,
            order: sort_keys(input, &over.order)?,
            functions: over.functions.iter().enumerate().map(function).collect::<Result<_>>()?,
            width: input.len(),
            limit: over.limit,
            is_append_only,
            time: optional_time(input, over.closing.as_ref())?,
            reads_partitions: over.reads_partitions(),
        })
    }
}
