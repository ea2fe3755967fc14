//! PostgreSQL's `CAST`, and the order of its values.

use bigdecimal::{BigDecimal, ToPrimitive};

use super::text::{self, standard_text};
use crate::expression::cast::{self, Conversion};
use crate::expression::decimal;
use crate::functions::{FunctionError, limit};
use crate::time::{DAY_MICROS, Interval, Span, TimeError, checked_timestamp, exact_time, microseconds};
use crate::types::SqlType;
use crate::value::Value;

pub(super) fn is_instant(sql_type: &SqlType) -> bool {
    *sql_type == SqlType::Date || sql_type.is_timestamp()
}

/// Whether a conversion changes only the type.
pub(super) fn keeps_values(from: &SqlType, to: &SqlType) -> bool {
    use SqlType::{Decimal, Numeric, TimestampMicros, TimestampTz};
    match (from, to) {
        (Decimal { .. }, Numeric) | (TimestampMicros | TimestampTz, TimestampMicros | TimestampTz) => true,
        (Decimal { precision, scale }, Decimal { precision: wider, scale: same }) => {
            scale == same && precision <= wider
        }
        _ => from == to,
    }
}

/// Applies a conversion to values that are not null.
fn unless_null(convert: impl Fn(&Value) -> Result<Value, FunctionError> + Send + Sync + 'static) -> Conversion {
    Box::new(move |value| if value.is_null() { Ok(Value::Null) } else { limit::made(convert(value)?) })
}

/// The conversion from one type to another, if PostgreSQL's `CAST` has it.
pub(crate) fn standard_conversion(from: &SqlType, to: &SqlType) -> Option<Conversion> {
    use SqlType::{
        Array, Bigint, Boolean, Date, Decimal, Double, Integer, Map, Numeric, String, Struct, Time, Timestamp,
    };
    let micros = |value: &Value| microseconds(value).ok_or_else(TimeError::out_of_range);
    let (own, target) = (from.clone(), to.clone());
    Some(match (from, to) {
        _ if keeps_values(from, to) => Box::new(|value| Ok(value.clone())),
        (Boolean, String) => unless_null(|value| Ok(Value::string((*value == Value::Boolean(true)).to_string()))),
        (_, String) => {
            unless_null(move |value| limit::writable(value, &own).map(|()| Value::string(standard_text(value, &own))))
        }
        (String, _) => {
            let parse = text::parser(to)?;
            unless_null(
                move |value| if let Value::String(text) = value { parse(text, &target) } else { Ok(Value::Null) },
            )
        }
        (Boolean, Integer) => unless_null(|value| Ok(Value::Integer((*value == Value::Boolean(true)).into()))),
        (Boolean, Bigint) => unless_null(|value| Ok(Value::Bigint((*value == Value::Boolean(true)).into()))),
        (Integer | Bigint, Boolean) => {
            unless_null(|value| Ok(Value::Boolean(!matches!(value, Value::Integer(0) | Value::Bigint(0)))))
        }
        (_, Integer | Bigint) if from.is_number() => cast::integer(own, target, true),
        (Integer | Bigint, Double) => cast::conversion(from, to)?,
        (Decimal { .. } | Numeric, Double) => unless_null(|value| to_double(&to_numeric(value)?)),
        (_, Numeric) if from.is_number() => unless_null(|value| to_numeric(value).map(Value::Decimal)),
        (_, &Decimal { precision, scale }) if from.is_number() => {
            unless_null(move |value| decimal::round(&to_numeric(value)?, precision, scale).map(Value::Decimal))
        }
        (_, Date) if from.is_timestamp() => {
            unless_null(move |value| Ok(Value::Date(micros(value)?.div_euclid(DAY_MICROS) as i32)))
        }
        (_, Time) if from.is_timestamp() => unless_null(move |value| Ok(exact_time(micros(value)?)?)),
        (_, Timestamp) if is_instant(from) => {
            unless_null(move |value| Ok(Value::Timestamp(micros(value)?.div_euclid(1_000))))
        }
        _ if is_instant(from) && to.is_timestamp() => unless_null(|value| Ok(checked_timestamp(microseconds(value))?)),
        _ if Interval::is_type(from) && *to == Span::sql_type() => {
            unless_null(|value| Ok(Span::of(value).map_or(Value::Null, Span::to_value)))
        }
        (Array(_), Array(_)) | (Map(..), Map(..)) | (Struct(_), Struct(_)) => {
            unless_null(cast::of_parts(from, to, standard_conversion)?)
        }
        _ => return None,
    })
}

fn to_numeric(value: &Value) -> Result<BigDecimal, FunctionError> {
    match value {
        Value::Integer(number) => Ok((*number).into()),
        Value::Bigint(number) => Ok((*number).into()),
        Value::Decimal(number) => Ok(number.clone()),
        // A double has only 15 reliable digits.
        Value::Double(number) => decimal::numeric(decimal::parse(&format!("{number:.14e}"))?.normalized()),
        _ => Err(FunctionError::new("The value is not a number")),
    }
}

/// The nearest double. The library's conversion can be off by one bit.
fn to_double(number: &BigDecimal) -> Result<Value, FunctionError> {
    let (digits, scale) = number.as_bigint_and_scale();
    match digits.to_i64().filter(|digits| digits.unsigned_abs() < 1 << 53) {
        // Both operands are exact, so the quotient is rounded once.
        Some(digits) if (0..=18).contains(&scale) => Ok(Value::Double(digits as f64 / 10_i64.pow(scale as u32) as f64)),
        _ => text::double(&format!("{digits}e{}", -scale), &SqlType::Double),
    }
}

/// Converts values to ones that [`Value`] orders, compares and hashes as PostgreSQL does the originals. `None` if that
/// already holds for the type.
pub(crate) fn comparison_key(sql_type: &SqlType) -> Option<Conversion> {
    Some(match sql_type {
        SqlType::Double => unless_null(|value| match value {
            Value::Double(number) => Ok(Value::Double(if number.is_nan() { f64::NAN.abs() } else { number + 0.0 })),
            other => Ok(other.clone()),
        }),
        _ if Interval::is_type(sql_type) => {
            unless_null(|value| Ok(Span::of(value).map_or(Value::Null, |span| Value::Decimal(span.length().into()))))
        }
        SqlType::Array(element) => {
            let key = comparison_key(element).unwrap_or_else(|| Box::new(|value| Ok(value.clone())));
            // A null element is greater than all others.
            let element = move |value: &Value| Ok(Value::Struct([Value::Boolean(value.is_null()), key(value)?].into()));
            unless_null(cast::array(Box::new(element)))
        }
        _ => return None,
    })
}
