//! [`conversion`]: what `CAST` does between two types.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bigdecimal::{BigDecimal, RoundingMode, ToPrimitive};

use super::{decimal, standard_conversion, to_text};
use crate::functions::{FunctionError, limit};
use crate::time::{parse_date, parse_time, parse_timestamp};
use crate::types::{Field, SqlType};
use crate::value::Value;

/// Milliseconds of a day.
const DAY_MS: i64 = 86_400_000;

/// Converts values of one type to another. Null stays null.
pub type Conversion = Box<dyn Fn(&Value) -> Result<Value, FunctionError> + Send + Sync>;

/// The conversion from one type to another, if `CAST` has it.
#[must_use]
pub fn conversion(from: &SqlType, to: &SqlType) -> Option<Conversion> {
    if from == to {
        return Some(Box::new(|value| Ok(value.clone())));
    }
    if !from.is_of_ksqldb() || !to.is_of_ksqldb() {
        return standard_conversion(from, to);
    }
    let convert: Conversion = match (from, to) {
        (_, SqlType::Integer | SqlType::Bigint) if from.is_number() => integer(from.clone(), to.clone(), false),
        (SqlType::Integer | SqlType::Bigint | SqlType::Double | SqlType::Decimal { .. }, _) if to.is_number() => {
            number(to)?
        }
        (SqlType::String, _) => parsing(to)?,
        (SqlType::Bytes, _) => return None,
        (_, SqlType::String) => {
            let from = from.clone();
            Box::new(move |value| limit::writable(value, &from).map(|()| Value::string(to_text(value, &from))))
        }
        (SqlType::Timestamp, SqlType::Time) => Box::new(|value| match value {
            Value::Timestamp(ms) => Ok(i32::try_from(ms.rem_euclid(DAY_MS)).map_or(Value::Null, Value::Time)),
            _ => Err(unfit(value)),
        }),
        (SqlType::Timestamp, SqlType::Date) => Box::new(|value| match value {
            Value::Timestamp(ms) => {
                let day = i32::try_from(ms.div_euclid(DAY_MS));
                day.map(Value::Date).map_err(|_| FunctionError::new("The timestamp is beyond the maximum date"))
            }
            _ => Err(unfit(value)),
        }),
        (SqlType::Date, SqlType::Timestamp) => Box::new(|value| match value {
            Value::Date(day) => Ok(Value::Timestamp(i64::from(*day) * DAY_MS)),
            _ => Err(unfit(value)),
        }),
        _ => of_parts(from, to, conversion)?,
    };
    Some(Box::new(move |value| if value.is_null() { Ok(Value::Null) } else { limit::made(convert(value)?) }))
}

fn unfit(value: &Value) -> FunctionError {
    FunctionError(format!("The value {value:?} does not match the type of its column"))
}

/// Finds the conversion between two types.
type Find = fn(&SqlType, &SqlType) -> Option<Conversion>;

/// Converts the parts of an array, a map or a struct that is not null.
pub(super) fn of_parts(from: &SqlType, to: &SqlType, find: Find) -> Option<Conversion> {
    match (from, to) {
        (SqlType::Array(from), SqlType::Array(to)) => Some(array(find(from, to)?)),
        (SqlType::Map(from_key, from_value), SqlType::Map(to_key, to_value)) => {
            Some(map(find(from_key, to_key)?, find(from_value, to_value)?))
        }
        (SqlType::Struct(from), SqlType::Struct(to)) => structure(from, to, find),
        _ => None,
    }
}

/// From a number to an integer type, which must hold it. A fraction is rounded or truncated.
pub(super) fn integer(from: SqlType, to: SqlType, rounds: bool) -> Conversion {
    Box::new(move |value| {
        let whole = match value {
            Value::Integer(number) => Some((*number).into()),
            Value::Bigint(number) => Some(*number),
            Value::Double(number) if rounds => number.round_ties_even().to_i64(),
            Value::Double(number) => number.to_i64(),
            Value::Decimal(number) if rounds => number.with_scale_round(0, RoundingMode::HalfUp).to_i64(),
            Value::Decimal(number) => number.to_i64(),
            _ => return Ok(Value::Null),
        };
        let converted = match to {
            SqlType::Integer => whole.and_then(|whole| whole.to_i32()).map(Value::Integer),
            _ => whole.map(Value::Bigint),
        };
        converted.ok_or_else(|| FunctionError(format!("{} overflows {to}", to_text(value, &from))))
    })
}

/// From a number to a `DOUBLE` or a `DECIMAL`.
fn number(to: &SqlType) -> Option<Conversion> {
    Some(match *to {
        SqlType::Double => Box::new(|value| match value {
            Value::Integer(value) => Ok(Value::Double((*value).into())),
            Value::Bigint(value) => Ok(Value::Double(*value as f64)),
            Value::Decimal(value) => Ok(Value::Double(value.to_f64().unwrap_or(f64::NAN))),
            _ => Err(unfit(value)),
        }),
        SqlType::Decimal { precision, scale } => Box::new(move |value| {
            let number = match value {
                Value::Integer(value) => BigDecimal::from(*value),
                Value::Bigint(value) => BigDecimal::from(*value),
                Value::Decimal(value) => return decimal::round(value, precision, scale).map(Value::Decimal),
                Value::Double(value) => exact(*value, precision)?,
                _ => return Err(unfit(value)),
            };
            decimal::round(&number, precision, scale).map(Value::Decimal)
        }),
        _ => return None,
    })
}

/// A double with so many digits.
fn exact(value: f64, precision: u32) -> Result<BigDecimal, FunctionError> {
    let number = BigDecimal::try_from(value);
    let number = number.map_err(|_| FunctionError(format!("{value} is not a decimal number")))?;
    let precision = std::num::NonZeroU64::new(precision.into()).unwrap_or(std::num::NonZeroU64::MIN);
    Ok(number.with_precision_round(precision, RoundingMode::HalfUp))
}

/// Reads a value from a text.
type Parse = Box<dyn Fn(&str) -> Result<Value, FunctionError> + Send + Sync>;

/// From strings, without the white space around them.
fn parsing(to: &SqlType) -> Option<Conversion> {
    let parse: Parse = match *to {
        SqlType::Boolean => Box::new(|text| Ok(Value::Boolean(is_short_for(text, true)))),
        SqlType::Integer => Box::new(|text| text.parse().map(Value::Integer).map_err(|_| no_number(text, "INTEGER"))),
        SqlType::Bigint => Box::new(|text| text.parse().map(Value::Bigint).map_err(|_| no_number(text, "BIGINT"))),
        SqlType::Double => Box::new(|text| {
            let number = text.parse().ok().filter(|number: &f64| number.is_finite());
            number.map(Value::Double).ok_or_else(|| no_number(text, "DOUBLE"))
        }),
        SqlType::Decimal { precision, scale } => {
            Box::new(move |text| decimal::round(&decimal::parse(text)?, precision, scale).map(Value::Decimal))
        }
        SqlType::Timestamp => Box::new(|text| Ok(Value::Timestamp(parse_timestamp(text)?))),
        SqlType::Time => Box::new(|text| Ok(Value::Time(parse_time(text)?))),
        SqlType::Date => Box::new(|text| Ok(Value::Date(parse_date(text)?))),
        SqlType::Bytes => Box::new(|text| {
            let bytes = STANDARD.decode(text);
            bytes
                .map(|bytes| Value::Bytes(bytes.into()))
                .map_err(|error| FunctionError(format!("Invalid BASE64: {error}")))
        }),
        _ => return None,
    };
    Some(Box::new(move |value| match value {
        Value::String(text) => parse(trimmed(text)),
        _ => Err(unfit(value)),
    }))
}

fn no_number(text: &str, sql_type: &str) -> FunctionError {
    FunctionError(format!("\"{text}\" is not a valid {sql_type}"))
}

/// Without control characters and spaces at both ends.
pub(super) fn trimmed(text: &str) -> &str {
    text.trim_matches(|character| character <= ' ')
}

/// Whether a text is the beginning of `true` or `yes`, or else of `false` or `no`, in any case.
pub(super) fn is_short_for(text: &str, wanted: bool) -> bool {
    let words = if wanted { ["true", "yes"] } else { ["false", "no"] };
    let begins = |word: &str| word.get(..text.len()).is_some_and(|start| start.eq_ignore_ascii_case(text));
    !text.is_empty() && words.into_iter().any(begins)
}

pub(super) fn array(element: Conversion) -> Conversion {
    Box::new(move |value| match value {
        Value::Array(elements) => Ok(Value::Array(elements.iter().map(&element).collect::<Result<_, _>>()?)),
        _ => Err(unfit(value)),
    })
}

fn map(key: Conversion, value: Conversion) -> Conversion {
    Box::new(move |map| match map {
        Value::Map(entries) => {
            let entries: Result<Vec<_>, FunctionError> =
                entries.iter().map(|(old_key, old_value)| Ok((key(old_key)?, value(old_value)?))).collect();
            Ok(Value::map(entries?))
        }
        _ => Err(unfit(map)),
    })
}

/// Fields with a common name are converted. Fields that the old struct does not have are null.
fn structure(from: &[Field], to: &[Field], find: Find) -> Option<Conversion> {
    let mut fields = Vec::with_capacity(to.len());
    for field in to {
        let source = from.iter().position(|source| source.name == field.name);
        let source = source.and_then(|index| Some((index, from.get(index)?)));
        fields.push(match source {
            Some((index, source)) => Some((index, find(&source.sql_type, &field.sql_type)?)),
            None => None,
        });
    }
    Some(Box::new(move |value| {
        let Value::Struct(values) = value else { return Err(unfit(value)) };
        let convert = |field: &Option<(usize, Conversion)>| match field {
            Some((index, convert)) => convert(values.get(*index).unwrap_or(&Value::Null)),
            None => Ok(Value::Null),
        };
        Ok(Value::Struct(fields.iter().map(convert).collect::<Result<_, _>>()?))
    }))
}
