//! [`Groups`]: hash aggregation with the accumulators of persistent queries, and the results of standard SQL.

use std::sync::Arc;

use bigdecimal::{BigDecimal, ToPrimitive};
use ottla_env::diagnostic::Severity;

use super::blocks::Blocks;
use super::collected::Collected;
use super::evaluate::{Columns, Evaluator, type_of};
use super::key_set::KeySet;
use super::memory::{Memory, value_weight};
use crate::ast::{DISTINCT, Expression, split_filter};
use crate::catalog::{Schema, StatementError};
use crate::expression::{Compiled, ValueChecks};
use crate::functions::average::DecimalAverage;
use crate::functions::{Accumulator, FunctionError, canonical};
use crate::planner::{ScanPlan, Settings, accumulator, aggregate_column, argument_column, columns};
use crate::time::Interval;
use crate::types::{Field, SqlType};
use crate::value::Value;

/// Holds any sum of integers.
const INTEGER_SUM: SqlType = SqlType::Decimal { precision: 38, scale: 0 };

/// How the result follows from that of the accumulator.
enum Finish {
    Same,
    DoubleAverage,
    DecimalAverage(DecimalAverage),
    /// The accumulator only counts the values.
    Collected(Collected),
}

/// The inputs that bypass the accumulator, which moves its state and adds decimals with arbitrary precision.
#[derive(Clone, Copy)]
enum FastPath {
    None,
    /// All, because the result is the number of inputs.
    Count,
    /// Exact numbers of this scale, while their sum fits in [`State::subtotal`].
    Sum {
        scale: i64,
    },
}

/// The state of an aggregate for one group.
struct State {
    accumulated: Value,
    /// The number of non-null inputs.
    inputs: i64,
    /// The unscaled sum of the inputs that took [`FastPath::Sum`].
    subtotal: i64,
}

struct Aggregate {
    accumulator: Box<dyn Accumulator>,
    /// The arguments without the constants.
    arguments: Vec<Compiled>,
    filter: Option<Compiled>,
    /// The numeric type to which the arguments are converted.
    widened: Option<SqlType>,
    /// With fewer non-null inputs, the result is null.
    min_inputs: i64,
    finish: Finish,
    /// The arguments that each group has seen, for `DISTINCT`.
    seen: Option<KeySet>,
    /// Whether the size of a state can change.
    grows: bool,
    fast_path: FastPath,
    /// Set for `MIN` and `MAX` of strings, whose state is the result so far.
    checks: Option<Arc<ValueChecks>>,
}

impl Aggregate {
    fn new(call: &Expression, input: &Columns<'_>, settings: &Settings) -> Result<Self, StatementError> {
        let Expression::Call { name, arguments } = call else {
            return Err(StatementError(format!("{call} is not a function call")));
        };
        let (arguments, filter) = split_filter(arguments);
        let filter = input.condition("FILTER", filter)?;
        let (name, mut written, mut seen) = (canonical(name), arguments.to_vec(), None);
        match arguments {
            [Expression::Call { name, arguments }, rest @ ..] if name == DISTINCT => {
                (written, seen) = ([arguments.as_slice(), rest].concat(), Some(KeySet::default()));
            }
            [] | [Expression::Star] if name == "COUNT" => written.clear(),
            [] => return Err(StatementError(format!("{name} requires an argument."))),
            _ => {}
        }
        let mut arguments = input.compile(&written)?;
        let first = arguments.first().map(type_of).filter(|_| arguments.iter().all(|one| type_of(one).is_number()));
        let input_type = arguments.first().map_or(SqlType::Bigint, type_of);
        if input_type == Interval::sql_type()
            && matches!(name.as_str(), "SUM" | "AVG" | "MIN" | "MAX" | "MEDIAN" | "PERCENTILE_CONT")
        {
            return Err(StatementError(format!(
                "{name} does not support intervals. Aggregate their seconds, as in EPOCH(b - a), or use DATE_DIFF."
            )));
        }
        let collected = Collected::new(&name, input_type, written.get(1..).unwrap_or_default())?;
        // An average is computed from a sum, whose state needs no allocation.
        let (name, widened, min_inputs, finish) = match (name.as_str(), first) {
            _ if let Some(collected) = collected => {
                written.truncate(1);
                arguments.truncate(1);
                ("COUNT", None, 1, Finish::Collected(collected))
            }
            ("SUM" | "AVG", Some(SqlType::Decimal { precision, scale })) => {
                let average = DecimalAverage { precision, scale };
                (
                    "SUM",
                    Some(average.sum_type()),
                    1,
                    if name == "AVG" { Finish::DecimalAverage(average) } else { Finish::Same },
                )
            }
            ("SUM", Some(SqlType::Integer)) => ("SUM", Some(SqlType::Bigint), 1, Finish::Same),
            ("AVG", Some(SqlType::Double)) => ("SUM", None, 1, Finish::DoubleAverage),
            ("AVG", Some(_)) => ("SUM", Some(INTEGER_SUM), 1, Finish::DoubleAverage),
            ("COUNT_DISTINCT", _) => {
                seen = Some(KeySet::default());
                ("COUNT", None, 0, Finish::Same)
            }
            // ksqlDB's STDDEV_SAMP returns the variance.
            ("STDDEV_SAMP", Some(_)) => ("STDDEV_SAMPLE", Some(SqlType::Double), 2, Finish::Same),
            (name @ ("CORR" | "CORRELATION" | "STDDEV" | "STDDEV_SAMPLE" | "VAR_SAMP"), Some(_)) => {
                (name, Some(SqlType::Double), 2, Finish::Same)
            }
            (name @ ("STDDEV_POP" | "VAR_POP"), Some(_)) => (name, Some(SqlType::Double), 1, Finish::Same),
            (name, _) => (name, None, i64::from(matches!(name, "SUM" | "SUM_LIST")), Finish::Same),
        };
        // The accumulator sees a column of the right type for each argument that is not a constant.
        let mut fields = Vec::new();
        for (index, (expression, compiled)) in written.iter_mut().zip(&arguments).enumerate() {
            if index == 0 || widened.is_some() || !columns(expression).is_empty() {
                fields.push(Field {
                    name: argument_column(index),
                    sql_type: widened.clone().unwrap_or_else(|| type_of(compiled)),
                });
                *expression = Expression::Column { source: None, name: argument_column(index) };
            }
        }
        let (call, schema) =
            (Expression::Call { name: name.to_owned(), arguments: written }, Schema::of(Vec::new(), fields));
        let constants = crate::planner::aggregate_overload(&call, &schema, input.functions)?.constants;
        arguments.truncate(arguments.len().saturating_sub(constants));
        let accumulator = accumulator(&call, &schema, input.functions, settings)?;
        let grows = !matches!(
            accumulator.state_type(),
            SqlType::Integer | SqlType::Bigint | SqlType::Double | SqlType::Decimal { precision: ..64, .. }
        );
        let fast_path = match (name, accumulator.state_type()) {
            _ if seen.is_some() || matches!(finish, Finish::Collected(_)) => FastPath::None,
            ("COUNT", _) => FastPath::Count,
            ("SUM", SqlType::Bigint) => FastPath::Sum { scale: 0 },
            ("SUM", SqlType::Decimal { scale, .. }) => FastPath::Sum { scale: scale.into() },
            _ => FastPath::None,
        };
        let orders_text = matches!(name, "MIN" | "MAX") && accumulator.state_type() == SqlType::String;
        let checks = input.checks.clone().filter(|_| orders_text);
        Ok(Self { accumulator, arguments, filter, widened, min_inputs, finish, seen, grows, fast_path, checks })
    }

    fn result_type(&self) -> SqlType {
        match &self.finish {
            Finish::Same => self.accumulator.result_type(),
            Finish::DoubleAverage => SqlType::Double,
            Finish::DecimalAverage(average) => average.result_type(),
            Finish::Collected(collected) => collected.result_type(),
        }
    }

    /// Adds an input without the accumulator, if possible.
    fn try_fast_path(&self, state: &mut State, arguments: &[Value]) -> Option<()> {
        match (self.fast_path, arguments) {
            (FastPath::Count | FastPath::Sum { .. }, [Value::Null]) => return Some(()),
            (FastPath::Count, _) => {}
            (FastPath::Sum { scale }, [value]) => {
                state.subtotal = state.subtotal.checked_add(unscaled(value, scale)?)?
            }
            _ => return None,
        }
        state.inputs += 1;
        Some(())
    }

    fn add(
        &mut self,
        group: usize,
        state: &mut State,
        arguments: &mut Vec<Value>,
        evaluator: &mut Evaluator,
        memory: &mut Memory,
    ) -> Result<(), String> {
        if let Some(seen) = &mut self.seen {
            arguments.push(Value::Bigint(group as i64));
            if !seen.insert(arguments, memory, "distinct values")?.1 {
                return Ok(());
            }
            arguments.pop();
        }
        if let (Finish::Collected(collected), [value]) = (&mut self.finish, arguments.as_slice())
            && !value.is_null()
        {
            collected.add(group, value, memory)?;
        }
        if let Some(to) = &self.widened {
            arguments.iter_mut().for_each(|value| widen(value, to));
        }
        let State { accumulated: state, inputs, .. } = state;
        *inputs += i64::from(!arguments.iter().any(Value::is_null));
        if let (Some(checks), [value]) = (&self.checks, arguments.as_slice()) {
            checks.ordered(state, value);
        }
        if self.grows {
            memory.shrink(value_weight(state));
            // Advice concerns ksqlDB's result for only nulls, which `min_inputs` replaces.
            let warning = self.accumulator.add_warning(state, arguments);
            if let Some(warning) = warning.filter(|warning| warning.severity != Severity::Advice) {
                evaluator.errors.add(&warning.message, evaluator.position);
            }
        }
        *state = self.accumulator.add(std::mem::replace(state, Value::Null), arguments).map_err(|error| error.0)?;
        if self.grows { memory.grow(value_weight(state), "groups") } else { Ok(()) }
    }

    fn result(
        &mut self,
        group: usize,
        State { accumulated, inputs, subtotal }: &State,
    ) -> Result<Value, FunctionError> {
        let state = &match (self.fast_path, accumulated.clone()) {
            (FastPath::None, state) => state,
            (FastPath::Count, _) => Value::Bigint(*inputs),
            (FastPath::Sum { scale }, sum @ Value::Decimal(_)) => {
                self.accumulator.add(sum, &[Value::Decimal(BigDecimal::new((*subtotal).into(), scale))])?
            }
            (FastPath::Sum { .. }, sum) => self.accumulator.add(sum, &[Value::Bigint(*subtotal)])?,
        };
        match &mut self.finish {
            _ if *inputs < self.min_inputs => Ok(Value::Null),
            Finish::Collected(collected) => Ok(collected.result(group)),
            Finish::Same => self.accumulator.result(state),
            Finish::DoubleAverage => Ok(double(state).map_or(Value::Null, |sum| Value::Double(sum / *inputs as f64))),
            Finish::DecimalAverage(average) => {
                average.result(&Value::Struct([state.clone(), Value::Bigint(*inputs)].into()))
            }
        }
    }
}

/// The digits of a small exact number, if it has this scale.
fn unscaled(value: &Value, scale: i64) -> Option<i64> {
    match value {
        Value::Integer(number) if scale == 0 => Some(i64::from(*number)),
        Value::Bigint(number) if scale == 0 => Some(*number),
        Value::Decimal(number) if number.fractional_digit_count() == scale => number.as_bigint_and_scale().0.to_i64(),
        _ => None,
    }
}

pub(super) fn double(value: &Value) -> Option<f64> {
    match value {
        Value::Integer(number) => Some(f64::from(*number)),
        Value::Bigint(number) => Some(*number as f64),
        Value::Double(number) => Some(*number),
        Value::Decimal(number) => number.to_f64(),
        _ => None,
    }
}

/// Converts a number to a type that holds it, without the range checks of `CAST`.
fn widen(value: &mut Value, to: &SqlType) {
    *value = match (&*value, to) {
        (_, SqlType::Double) => double(value).map_or(Value::Null, Value::Double),
        (Value::Integer(number), SqlType::Bigint) => Value::Bigint(i64::from(*number)),
        (Value::Integer(number), _) => Value::Decimal(BigDecimal::from(*number)),
        (Value::Bigint(number), _) => Value::Decimal(BigDecimal::from(*number)),
        _ => return,
    };
}

pub(super) struct Groups {
    by: Vec<Compiled>,
    keys: KeySet,
    aggregates: Vec<Aggregate>,
    states: Blocks<State>,
    scratch: Vec<Value>,
    arguments: Vec<Value>,
    /// The number of groups that [`Self::next_row`] has returned.
    returned: usize,
}

impl Groups {
    pub(super) fn new(plan: &ScanPlan, input: &Columns<'_>, settings: &Settings) -> Result<Self, StatementError> {
        let aggregates =
            plan.aggregates.iter().map(|call| Aggregate::new(call, input, settings)).collect::<Result<_, _>>()?;
        Ok(Self {
            by: input.compile(&plan.keys)?,
            keys: KeySet::default(),
            aggregates,
            states: Blocks::default(),
            scratch: Vec::new(),
            arguments: Vec::new(),
            returned: 0,
        })
    }

    /// The columns of a group's row.
    pub(super) fn fields(&self) -> Vec<Field> {
        let keys = self.by.iter().enumerate().map(|(index, by)| (argument_column(index), type_of(by)));
        let results =
            self.aggregates.iter().enumerate().map(|(index, one)| (aggregate_column(index), one.result_type()));
        keys.chain(results).map(|(name, sql_type)| Field { name, sql_type }).collect()
    }

    fn add_group(&mut self, group: usize, memory: &mut Memory) -> Result<(), String> {
        let initial = |one: &Aggregate| State { accumulated: one.accumulator.initial(), inputs: 0, subtotal: 0 };
        self.states.push(self.aggregates.iter().map(initial));
        let weight = |state: &State| size_of::<State>() - size_of::<Value>() + value_weight(&state.accumulated);
        memory.grow(self.states.get(group).iter().map(weight).sum(), "groups")
    }

    pub(super) fn add(&mut self, row: &[Value], evaluator: &mut Evaluator, memory: &mut Memory) -> Result<(), String> {
        let key = evaluator.borrowed(&self.by, row, &mut self.scratch)?;
        let (group, is_new) = self.keys.insert(key, memory, "groups")?;
        if is_new {
            self.add_group(group, memory)?;
        }
        for (aggregate, state) in self.aggregates.iter_mut().zip(self.states.get_mut(group)) {
            if aggregate.filter.is_some() && !evaluator.holds(aggregate.filter.as_ref(), row)? {
                continue;
            }
            let arguments = evaluator.borrowed(&aggregate.arguments, row, &mut self.scratch)?;
            if aggregate.try_fast_path(state, arguments).is_none() {
                arguments.clone_into(&mut self.arguments);
                aggregate.add(group, state, &mut self.arguments, evaluator, memory)?;
            }
        }
        Ok(())
    }

    /// The row of the next group. Without `GROUP BY`, even an empty input has a group.
    pub(super) fn next_row(&mut self, memory: &mut Memory) -> Result<Option<Vec<Value>>, String> {
        if self.by.is_empty() && self.keys.count() == 0 {
            self.keys.insert(&[], memory, "groups")?;
            self.add_group(0, memory)?;
        }
        if self.returned == self.keys.count() {
            return Ok(None);
        }
        let mut row = self.keys.get(self.returned);
        for (aggregate, state) in self.aggregates.iter_mut().zip(self.states.get(self.returned)) {
            row.push(aggregate.result(self.returned, state).map_err(|error| error.0)?);
        }
        self.returned += 1;
        Ok(Some(row))
    }
}
