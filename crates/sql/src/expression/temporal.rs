//! Arithmetic with dates, times and intervals. A null operand gives null.

use super::compiler::Typed;
use super::error::TypeError;
use super::node::Node;
use super::standard::Conversions;
use crate::ast::{Expression, Operator};
use crate::catalog::schema::is_time_column;
use crate::functions::{milliseconds, time_of_type};
use crate::time::{DAY_MS, Interval, TimeError};
use crate::types::SqlType;
use crate::value::Value;

/// `None` if the result is out of range.
type Compute = fn(&Value, &Value, Operator) -> Option<Value>;

fn is_time(sql_type: &SqlType) -> bool {
    matches!(sql_type, SqlType::Date | SqlType::Time) || sql_type.is_timestamp()
}

impl Typed<'_> {
    pub(super) fn is_interval(&self) -> bool {
        self.sql_type().is_some_and(Interval::is_type)
    }

    pub(super) fn is_temporal(&self) -> bool {
        self.sql_type().is_some_and(is_time) || self.is_interval()
    }

    /// The name of the type in an error of arithmetic.
    pub(super) fn temporal_name(&self) -> &'static str {
        if self.is_interval() { "INTERVAL" } else { self.sql_type().map_or("NULL", SqlType::base_name) }
    }

    /// Whether it is `ROWTIME` or a window bound, which are timestamps with the type `BIGINT`.
    pub(super) fn is_time_column(&self) -> bool {
        self.sql_type() == Some(&SqlType::Bigint)
            && matches!(self.shape.expression, Expression::Column { name, .. } if is_time_column(name))
    }

    /// Lets a time column be cast like a timestamp.
    pub(super) fn before_cast(self, to: &SqlType) -> Self {
        if is_time(to) && self.is_time_column() { self.into_time(SqlType::Timestamp) } else { self }
    }

    /// Converts a date, a timestamp or a time column to `TIMESTAMP`, or to `BIGINT` milliseconds.
    pub(super) fn into_time(self, to: SqlType) -> Self {
        let (node, wrap): (_, fn(i64) -> Value) =
            (self.node, if to == SqlType::Bigint { Value::Bigint } else { Value::Timestamp });
        let node: Node = Box::new(move |context| Ok(milliseconds(&node(context)?).map_or(Value::Null, wrap)));
        Self::new(self.shape.expression, to, node)
    }
}

/// The right operand of `+`, or the negated one of `-`.
fn signed(interval: &Value, operator: Operator) -> Option<Interval> {
    Interval::of(interval)?.times(if operator == Operator::Subtract { -1.0 } else { 1.0 })
}

fn shift(time: &Value, interval: &Value, operator: Operator) -> Option<Value> {
    let to = if matches!(time, Value::Time(_)) { SqlType::Time } else { SqlType::Timestamp };
    time_of_type(signed(interval, operator)?.after(milliseconds(time)?)?, &to)
}

fn add_days(date: &Value, days: &Value, operator: Operator) -> Option<Value> {
    let (Value::Date(date), Value::Bigint(days)) = (date, days) else { return None };
    let days = i32::try_from(*days).ok()?;
    if operator == Operator::Add { date.checked_add(days) } else { date.checked_sub(days) }.map(Value::Date)
}

fn scale(interval: &Value, factor: &Value, operator: Operator) -> Option<Value> {
    let Value::Double(factor) = factor else { return None };
    Interval::of(interval)?
        .times(if operator == Operator::Divide { factor.recip() } else { *factor })
        .map(Interval::to_value)
}

fn difference(left: &Value, right: &Value) -> Option<i64> {
    milliseconds(left)?.checked_sub(milliseconds(right)?)
}

/// The type to which the right operand is converted, the type of the result, and the computation.
fn operation(left: &Typed<'_>, operator: Operator, right: &Typed<'_>) -> Option<(SqlType, SqlType, Compute)> {
    use Operator::{Add, Divide, Multiply, Subtract};
    use SqlType::{Bigint, Date, Double, Integer, String, Time, Timestamp};
    let interval = Interval::sql_type;
    let elapsed: Compute = |left, right, _| Some(Interval { months: 0, ms: difference(left, right)? }.to_value());
    Some(match (left.sql_type()?, operator, right.sql_type()?) {
        (Date | Timestamp, Add | Subtract, _) if right.is_interval() => (interval(), Timestamp, shift),
        (Time, Add | Subtract, _) if right.is_interval() => (interval(), Time, shift),
        (Date, Add | Subtract, Integer | Bigint) => (Bigint, Date, add_days),
        (Date, Add, Time) => {
            (Time, Timestamp, |date, time, _| Some(Value::Timestamp(milliseconds(date)? + milliseconds(time)?)))
        }
        (_, _, String) if right.literal().is_none() => return None,
        (Date, Subtract, Date | String) => {
            (Date, Bigint, |left, right, _| Some(Value::Bigint(difference(left, right)? / DAY_MS)))
        }
        (Date | Timestamp, Subtract, Date | Timestamp | String) => (Timestamp, interval(), elapsed),
        (Time, Subtract, Time | String) => (Time, interval(), elapsed),
        (_, Add | Subtract, _) if left.is_interval() && right.is_interval() => {
            (interval(), interval(), |left, right, operator| {
                Interval::of(left)?.plus(signed(right, operator)?).map(Interval::to_value)
            })
        }
        (_, Multiply | Divide, factor) if left.is_interval() && factor.is_number() => (Double, interval(), scale),
        _ => return None,
    })
}

/// An operator with at least one temporal operand.
pub(super) fn arithmetic<'e>(
    expression: &'e Expression,
    operator: Operator,
    left: Typed<'e>,
    right: Typed<'e>,
) -> Result<Typed<'e>, TypeError> {
    let names = (left.temporal_name(), right.temporal_name());
    let [mut left, mut right] =
        [left, right].map(|typed| if typed.is_time_column() { typed.into_time(SqlType::Timestamp) } else { typed });
    if matches!(operator, Operator::Add | Operator::Multiply) && operation(&left, operator, &right).is_none() {
        std::mem::swap(&mut left, &mut right);
    }
    let unsupported = || TypeError::Arithmetic { expression: expression.to_string(), left: names.0, right: names.1 };
    let (operand, result, compute) = operation(&left, operator, &right).ok_or_else(unsupported)?;
    let (left, right) = (left.node, right.converted_by(&operand, Conversions::CHECKED)?);
    let node: Node = Box::new(move |context| match (left(context)?, right(context)?) {
        (Value::Null, _) | (_, Value::Null) => Ok(Value::Null),
        (left, right) => Ok(compute(&left, &right, operator).ok_or_else(TimeError::out_of_range)?),
    });
    Ok(Typed::new(expression, result, node))
}
