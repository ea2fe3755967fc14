//! PostgreSQL's arithmetic with dates, times and intervals.

use super::arithmetic::strict;
use super::is_instant;
use crate::ast::{Expression, Operator};
use crate::expression::compiler::Typed;
use crate::expression::error::TypeError;
use crate::expression::node::Node;
use crate::time::{DAY_MICROS, Interval, Span, TimeError, checked_timestamp, exact_time, microseconds};
use crate::types::SqlType;
use crate::value::Value;

/// `None` if the result is out of range.
type Compute = fn(&Value, Operator, &Value) -> Option<Result<Value, TimeError>>;

/// The right operand of `+`, or the negated one of `-`.
fn signed(operator: Operator, interval: &Value) -> Option<Span> {
    let span = Span::of(interval)?;
    if operator == Operator::Subtract { span.negated() } else { Some(span) }
}

fn difference(left: &Value, right: &Value) -> Option<i64> {
    microseconds(left)?.checked_sub(microseconds(right)?)
}

fn add_days(date: &Value, operator: Operator, days: &Value) -> Option<Result<Value, TimeError>> {
    let (Value::Date(date), Value::Integer(days)) = (date, days) else { return None };
    let date = Value::Date(if operator == Operator::Add { date.checked_add(*days) } else { date.checked_sub(*days) }?);
    Some(checked_timestamp(microseconds(&date)).map(|_| date))
}

fn scale(interval: &Value, operator: Operator, factor: &Value) -> Option<Result<Value, TimeError>> {
    let Value::Double(factor) = factor else { return None };
    let scale = |field: f64| if operator == Operator::Divide { field / factor } else { field * factor };
    Some(Ok(Span::of(interval)?.scaled(scale)?.to_value()))
}

/// The type to which the right operand is converted, the type of the result, and the computation.
fn operation(left: &SqlType, operator: Operator, right: &SqlType) -> Option<(SqlType, SqlType, Compute)> {
    use Operator::{Add, Divide, Multiply, Subtract};
    use SqlType::{Bigint, Date, Double, Integer, Time, TimestampMicros, TimestampTz};
    let span = Span::sql_type;
    Some(match (left, operator, right) {
        (_, Add | Subtract, _) if is_instant(left) && Interval::is_type(right) => {
            (span(), if *left == TimestampTz { TimestampTz } else { TimestampMicros }, |time, operator, interval| {
                Some(checked_timestamp(signed(operator, interval)?.after(microseconds(time)?)))
            })
        }
        (Time, Add | Subtract, _) if Interval::is_type(right) => (span(), Time, |time, operator, interval| {
            Some(exact_time(microseconds(time)? + signed(operator, interval)?.micros % DAY_MICROS))
        }),
        (Date, Add | Subtract, Integer | Bigint) => (Integer, Date, add_days),
        (Date, Add, Time) => (Time, TimestampMicros, |date, _, time| {
            Some(checked_timestamp(microseconds(date)?.checked_add(microseconds(time)?)))
        }),
        (Date, Subtract, Date) => {
            (Date, Integer, |left, _, right| Some(Ok(Value::Integer((difference(left, right)? / DAY_MICROS) as i32))))
        }
        (_, Subtract, _) if is_instant(left) && is_instant(right) || (left, right) == (&Time, &Time) => {
            (right.clone(), span(), |left, _, right| Some(Ok(Span::of_elapsed(difference(left, right)?).to_value())))
        }
        (_, Add | Subtract, _) if Interval::is_type(left) && Interval::is_type(right) => {
            (span(), span(), |left, operator, right| {
                Some(Ok(Span::of(left)?.plus(signed(operator, right)?)?.to_value()))
            })
        }
        (_, Multiply | Divide, _) if Interval::is_type(left) && right.is_number() => (Double, span(), scale),
        _ => return None,
    })
}

/// The operation for two operands. An operand without a type gets the first one that has the operator.
fn resolve(left: &Typed<'_>, operator: Operator, right: &Typed<'_>) -> Option<(SqlType, (SqlType, SqlType, Compute))> {
    let candidates = |own: &Typed<'_>, other: &Typed<'_>| match own.known_type() {
        Some(known) => vec![known.clone()],
        None => other.known_type().cloned().into_iter().chain([Span::sql_type(), SqlType::Double]).collect(),
    };
    let rights = candidates(right, left);
    candidates(left, right).into_iter().find_map(|left| {
        let found = rights.iter().find_map(|right| operation(&left, operator, right))?;
        Some((left, found))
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
    let [mut left, mut right] = [left, right].map(Typed::timed);
    if matches!(operator, Operator::Add | Operator::Multiply) && resolve(&left, operator, &right).is_none() {
        std::mem::swap(&mut left, &mut right);
    }
    let unsupported = || TypeError::Arithmetic { expression: expression.to_string(), left: names.0, right: names.1 };
    let (left_type, (right_type, result, compute)) = resolve(&left, operator, &right).ok_or_else(unsupported)?;
    let node = strict(left.cast_to(&left_type)?.node, right.cast_to(&right_type)?.node, move |left, right| {
        Ok(compute(&left, operator, &right).ok_or_else(TimeError::out_of_range)??)
    });
    Ok(Typed::new(expression, result, node))
}

pub(super) fn negated<'e>(expression: &'e Expression, interval: Typed<'e>) -> Typed<'e> {
    let node = interval.node;
    let node: Node = Box::new(move |context| match node(context)? {
        Value::Null => Ok(Value::Null),
        value => Ok(signed(Operator::Subtract, &value).ok_or_else(TimeError::out_of_range)?.to_value()),
    });
    Typed::new(expression, Span::sql_type(), node)
}
