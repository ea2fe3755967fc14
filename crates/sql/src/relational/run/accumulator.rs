//! [`Accumulator`]: the state of an aggregate function, for groups and for window frames.
//!
//! A function that [needs all its values](Function::needs_values) only counts them here: see [`super::fold`].

use std::sync::Arc;

use bigdecimal::{BigDecimal, ToPrimitive as _};

use super::Result;
use super::encoding::{Reader, SortKey, canonical_double, corrupt, put_int, put_row, put_sort_keys, put_value};
use super::exact::ExactSum;
use super::moments::Moments;
use crate::ast::SortOrder;
use crate::expression::ValueChecks;
use crate::expression::decimal::numeric_quotient;
use crate::functions::average::DecimalAverage;
use crate::functions::{self, Accumulator as _};
use crate::relational::plan::Function;
use crate::types::SqlType;
use crate::value::Value;

/// What `COUNT(*)` counts.
static ANY_ROW: Value = Value::Boolean(true);
static NULL: Value = Value::Null;

/// An aggregate function with the positions of its operands.
#[derive(Debug)]
pub(super) struct Aggregator {
    pub(super) function: Function,
    pub(super) arguments: Vec<usize>,
    pub(super) filter: Option<usize>,
    pub(super) order: Vec<SortKey>,
    pub(super) is_distinct: bool,
    pub(super) constants: Vec<Value>,
    /// That of the first argument.
    pub(super) input_type: SqlType,
    pub(super) result_type: SqlType,
    pub(super) registered: Option<Box<dyn functions::Accumulator>>,
    /// Whether a sum of doubles can become infinite, as in plan version 1.
    pub(super) allows_overflow: bool,
    /// Set for `MIN` and `MAX` of text.
    pub(super) checks: Option<Arc<ValueChecks>>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Accumulator {
    /// The number of non-null values.
    pub(super) count: i64,
    state: State,
}

#[derive(Debug, Clone, Default)]
enum State {
    #[default]
    Empty,
    Sum(ExactSum),
    /// The minimum or maximum. Whoever retracts this value must find the next one.
    Extreme(Value),
    Moments(Box<Moments>),
    /// A sum of `NUMERIC` values at their greatest scale. Only [`Aggregator::append_row`] creates it.
    Scaled {
        digits: i128,
        scale: u32,
    },
}

/// The sum of a number and another one with these digits and scale, unless it is too large.
#[inline]
fn scaled_sum(number: &BigDecimal, digits: i128, scale: u32) -> Option<State> {
    let (own, own_scale) = number.as_bigint_and_scale();
    let (own, own_scale) = (own.to_i128()?, u32::try_from(own_scale).ok()?);
    let raised =
        |digits: i128, by: u32| if by == 0 { Some(digits) } else { digits.checked_mul(10_i128.checked_pow(by)?) };
    let greatest = scale.max(own_scale);
    let digits = raised(digits, greatest - scale)?.checked_add(raised(own, greatest - own_scale)?)?;
    Some(State::Scaled { digits, scale: greatest })
}

impl Accumulator {
    pub(super) fn extreme(&self) -> &Value {
        if let State::Extreme(value) = &self.state { value } else { &NULL }
    }

    pub(super) fn set_extreme(&mut self, value: Value) {
        self.state = State::Extreme(value);
    }

    pub(super) fn take_extreme(&mut self) -> Value {
        if let State::Extreme(value) = std::mem::take(&mut self.state) { value } else { Value::Null }
    }

    pub(super) fn heap_bytes(&self) -> usize {
        match &self.state {
            State::Extreme(value) => value.weight() - size_of::<Value>(),
            State::Moments(moments) => moments.bytes(),
            State::Empty | State::Sum(_) | State::Scaled { .. } => 0,
        }
    }
}

impl Aggregator {
    /// The first argument, or null if the filter rejects the row.
    #[inline]
    pub(super) fn argument<'r>(&self, row: &'r [Value]) -> &'r Value {
        if self.accepts(row) { self.arguments.first().map_or(&ANY_ROW, |index| &row[*index]) } else { &NULL }
    }

    fn accepts(&self, row: &[Value]) -> bool {
        self.filter.is_none_or(|index| matches!(row[index], Value::Boolean(true)))
    }

    /// Whether a row counts. Most functions ignore a null.
    pub(super) fn takes(&self, row: &[Value]) -> bool {
        match self.function {
            Function::ArrayAgg | Function::Registered(_) => self.accepts(row),
            _ => !self.argument(row).is_null(),
        }
    }

    /// How many of a row's first columns [`Self::argument`] needs.
    pub(super) fn width(&self) -> usize {
        self.arguments.iter().chain(&self.filter).max().map_or(0, |last| last + 1)
    }

    pub(super) fn is_better(&self, value: &Value, than: &Value) -> bool {
        if self.function == Function::Max { value > than } else { value < than }
    }

    /// The state without any value.
    fn initial(&self) -> State {
        match (&self.function, &self.input_type) {
            (Function::Variance { .. }, _) | (Function::Sum | Function::Avg, SqlType::Numeric) => {
                State::Moments(Box::default())
            }
            (Function::Sum | Function::Avg, _) => State::Sum(ExactSum::default()),
            (function, _) if function.is_extreme() => State::Extreme(Value::Null),
            _ => State::Empty,
        }
    }

    #[inline]
    pub(super) fn add_row(&self, state: &mut Accumulator, row: &[Value], weight: i64) {
        self.add(state, self.argument(row), weight);
    }

    /// As [`Self::add_row`], for a state that is never retracted from, merged or written.
    #[inline]
    pub(super) fn append_row(&self, state: &mut Accumulator, row: &[Value], weight: i64) {
        let value = self.argument(row);
        let so_far = match state.state {
            State::Scaled { digits, scale } => Some((digits, scale)),
            State::Empty if matches!(self.function, Function::Sum | Function::Avg) => {
                (self.input_type == SqlType::Numeric).then_some((0, 0))
            }
            _ => None,
        };
        if let (Some((digits, scale)), Value::Decimal(number)) = (so_far, value) {
            if let Some(sum) = scaled_sum(number, digits, scale).filter(|_| weight == 1) {
                return *state = Accumulator { count: state.count + 1, state: sum };
            }
            let mut moments = Moments::default();
            moments.add(&Value::Decimal(BigDecimal::new(digits.into(), scale.into())), 1, false);
            state.state = State::Moments(Box::new(moments));
        }
        self.add(state, value, weight);
    }

    /// Adds a value, or retracts it if the weight is negative.
    #[inline]
    pub(super) fn add(&self, Accumulator { count, state }: &mut Accumulator, value: &Value, weight: i64) {
        if value.is_null() {
            return;
        }
        *count = count.saturating_add(weight);
        if matches!(state, State::Empty) {
            *state = self.initial();
        }
        match (state, value) {
            (State::Sum(sum), Value::Integer(number)) => sum.add((*number).into(), 0, weight),
            (State::Sum(sum), Value::Bigint(number)) => sum.add((*number).into(), 0, weight),
            (State::Sum(sum), Value::Double(number)) => sum.add_double(*number, weight),
            (State::Sum(sum), Value::Decimal(number)) => sum.add_integer(&number.as_bigint_and_scale().0, weight),
            (State::Moments(moments), _) => {
                moments.add(value, weight, matches!(self.function, Function::Variance { .. }))
            }
            (State::Extreme(extreme), _) if weight > 0 => self.offer(extreme, value),
            _ => {}
        }
    }

    fn offer(&self, extreme: &mut Value, value: &Value) {
        if let Some(checks) = &self.checks {
            checks.ordered(extreme, value);
        }
        if !value.is_null() && (extreme.is_null() || self.is_better(value, extreme)) {
            *extreme = value.clone();
        }
    }

    pub(super) fn merge(&self, state: &mut Accumulator, other: &Accumulator) {
        state.count = state.count.saturating_add(other.count);
        match (&mut state.state, &other.state) {
            (State::Sum(sum), State::Sum(more)) => sum.merge(more),
            (State::Moments(moments), State::Moments(more)) => moments.merge(more),
            (State::Extreme(extreme), State::Extreme(value)) => self.offer(extreme, value),
            (own @ State::Empty, other) => *own = other.clone(),
            _ => {}
        }
    }

    /// The result for a group with a number of rows.
    pub(super) fn result(&self, Accumulator { count, state }: &Accumulator, rows: i64) -> Result<Value, String> {
        let exact = match (&self.function, state) {
            (Function::Count, _) => return Ok(Value::Bigint(*count)),
            // A filter rejects the row that makes a group exist without rows of the subquery.
            (Function::Only, _) if self.filter.map_or(rows, |_| *count) > 1 => return Ok(Value::Null),
            (_, State::Empty) => return Ok(Value::Null),
            _ if *count <= 0 => return Ok(Value::Null),
            (_, State::Extreme(value)) => return Ok(value.clone()),
            (Function::Variance { is_sample, is_root }, State::Moments(moments)) => {
                return moments.variance(*count, (*is_sample, *is_root), self.input_type == SqlType::Double);
            }
            (_, State::Moments(moments)) => moments.sum(),
            (_, State::Scaled { digits, scale }) => BigDecimal::new((*digits).into(), (*scale).into()),
            (_, State::Sum(sum)) => match (&self.result_type, &self.input_type) {
                (SqlType::Double, _) => {
                    let total = sum.to_f64() / if self.function == Function::Avg { *count as f64 } else { 1.0 };
                    let is_valid = total.is_finite() || sum.has_specials() || self.allows_overflow;
                    return is_valid
                        .then_some(Value::Double(canonical_double(total)))
                        .ok_or_else(|| OVERFLOW.to_owned());
                }
                (SqlType::Bigint, _) => {
                    let overflow = || "SUM exceeds the range of BIGINT. Cast its argument to DECIMAL(38, 0)".to_owned();
                    return sum.to_i64().map(Value::Bigint).ok_or_else(overflow);
                }
                (_, SqlType::Decimal { scale, .. }) => BigDecimal::new(sum.digits(), (*scale).into()),
                _ => BigDecimal::from(sum.digits()),
            },
        };
        match (&self.function, &self.result_type, &self.input_type) {
            (Function::Sum, ..) => Ok(Value::Decimal(exact)),
            // In plan version 1, an average has a fixed scale.
            (_, SqlType::Decimal { .. }, &SqlType::Decimal { precision, scale }) => DecimalAverage { precision, scale }
                .result(&Value::Struct([Value::Decimal(exact), Value::Bigint(*count)].into())),
            _ => numeric_quotient(&exact, &BigDecimal::from(*count)).map(Value::Decimal),
        }
        .map_err(|error| error.0)
    }

    pub(super) fn write(&self, Accumulator { count, state }: &Accumulator, out: &mut Vec<u8>) {
        put_int(out, *count);
        let initial = matches!(state, State::Empty).then(|| self.initial());
        match initial.as_ref().unwrap_or(state) {
            State::Empty | State::Scaled { .. } => {}
            State::Sum(sum) => sum.write(out),
            State::Extreme(value) => put_value(out, value),
            State::Moments(moments) => moments.write(out),
        }
    }

    pub(super) fn read(&self, reader: &mut Reader<'_>) -> Result<Accumulator> {
        let count = reader.int()?;
        let state = match self.initial() {
            State::Empty | State::Scaled { .. } => State::Empty,
            State::Sum(_) => State::Sum(ExactSum::read(reader)?),
            State::Extreme(_) => State::Extreme(reader.value()?),
            State::Moments(_) => State::Moments(Box::new(Moments::read(reader)?)),
        };
        Ok(Accumulator { count, state })
    }

    /// Whether an entry is only the sort key of its value, which can then be read.
    pub(super) fn has_plain_entries(&self) -> bool {
        !self.function.needs_values() && self.input_type != SqlType::Numeric
    }

    /// Writes the *entry* of a row that it [takes](Self::takes): bytes that sort in the order in which the function
    /// needs its rows. The extreme comes first. An entry that is not plain ends with the arguments and their length.
    pub(super) fn put_entry(&self, out: &mut Vec<u8>, row: &[Value]) {
        if !self.function.needs_values() {
            let order = SortOrder { is_descending: self.function == Function::Max, nulls_first: false };
            SortKey::new(0, order, &self.input_type).put(out, self.argument(row));
        }
        if !self.has_plain_entries() {
            put_sort_keys(out, &self.order, row);
            let start = out.len();
            put_row(out, self.arguments.iter().map(|index| &row[*index]));
            out.extend(((out.len() - start) as u32).to_be_bytes());
        }
    }

    /// The bytes of the arguments in an entry that is not plain.
    pub(super) fn arguments_of<'e>(&self, entry: &'e [u8]) -> Result<Reader<'e>> {
        let (rest, length) = entry.split_last_chunk().ok_or_else(corrupt)?;
        Ok(Reader(&rest[rest.len().checked_sub(u32::from_be_bytes(*length) as usize).ok_or_else(corrupt)?..]))
    }

    /// The first argument in an entry. A function that needs its values only counts it.
    pub(super) fn first_of(&self, entry: &[u8]) -> Result<Value> {
        match self.function {
            _ if self.function.needs_values() => Ok(ANY_ROW.clone()),
            _ if !self.has_plain_entries() => self.arguments_of(entry)?.value(),
            Function::Max => Reader(&Vec::from_iter(entry.iter().map(|byte| !byte))).value(),
            _ => Reader(entry).value(),
        }
    }
}

pub(super) const OVERFLOW: &str = "The result of an aggregate overflows DOUBLE";
