//! PostgreSQL's functions of bits, arrays, JSON paths and time zones that ksqlDB lacks.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::json_text::json_text;
use super::{Body, Call, Function, FunctionError, Overload, limit, postgres, string};
use crate::expression::{decimal, standard_text};
use crate::types::SqlType;
use crate::value::Value;

const fn function(
    name: &'static str,
    category: &'static str,
    description: &'static str,
    overloads: &'static [Overload],
) -> Function {
    Function { name, category, description, overloads }
}

const fn of_integers(body: Body) -> [Overload; 2] {
    [Overload::new("INTEGER, INTEGER -> INTEGER", body), Overload::new("BIGINT, BIGINT -> BIGINT", body)]
}

pub(super) const SCALARS: &[Function] = &[
    function("BITAND", "MATHEMATICAL", "Bitwise AND.", &of_integers(|call| bits(call, |a, b| a & b))),
    function("BITOR", "MATHEMATICAL", "Bitwise OR.", &of_integers(|call| bits(call, |a, b| a | b))),
    function("BITXOR", "MATHEMATICAL", "Bitwise exclusive OR.", &of_integers(|call| bits(call, |a, b| a ^ b))),
    function(
        "TRIM_SCALE",
        "MATHEMATICAL",
        "Removes trailing zeros.",
        &[Overload::new("DECIMAL -> NUMERIC", |call| match call.arguments {
            [Value::Decimal(number)] => decimal::numeric(number.normalized()).map(Value::Decimal),
            _ => Err(call.mismatch()),
        })],
    ),
    function(
        "CARDINALITY",
        "ARRAY",
        "The number of innermost elements.",
        &[Overload::new("ARRAY<T> -> INTEGER", |call| Ok(string::count(innermost(call)?.0.len())))],
    ),
    function(
        "ARRAY_TO_STRING",
        "ARRAY",
        "Joins the elements. A third argument replaces nulls, which are otherwise omitted.",
        &[
            Overload::new("ARRAY<T>, STRING -> STRING", join),
            Overload::with_null("ARRAY<T>, STRING, STRING -> STRING", join),
        ],
    ),
    function(
        "STRING_TO_ARRAY",
        "STRING",
        "Splits a string at a delimiter, or into characters if that is NULL.",
        &[Overload::with_null("STRING, STRING -> ARRAY<STRING>", |call| match call.arguments {
            [Value::String(text), _] if text.is_empty() => Ok(Value::Array([].into())),
            [Value::String(text), Value::Null] => limit::parts(text.split_inclusive(|_| true).map(limit::part)),
            [whole @ Value::String(_), Value::String(at)] if at.is_empty() => Ok(Value::Array([whole.clone()].into())),
            [Value::String(text), Value::String(at)] => limit::parts(text.split(&**at).map(limit::part)),
            _ => Ok(Value::Null),
        })],
    ),
    function(
        "JSON_EXTRACT_PATH_TEXT",
        "JSON",
        "The text at a path of keys and 0-based indexes, in JSON text or a nested value.",
        &[Overload::new("ANY, ANY... -> STRING", path_text)],
    ),
    function(
        "TIMEZONE",
        "DATE / TIME",
        "The local time of a TIMESTAMPTZ in a zone, or the TIMESTAMPTZ of a local time.",
        &[
            Overload::new("STRING, TIMESTAMP -> TIMESTAMP", postgres::timezone).returning(other_timestamp),
            Overload::new("STRING, DATE -> TIMESTAMP", postgres::timezone).returning(other_timestamp),
            Overload::new("INTERVAL, TIMESTAMP -> TIMESTAMP", postgres::timezone).returning(other_timestamp),
            Overload::new("INTERVAL, DATE -> TIMESTAMP", postgres::timezone).returning(other_timestamp),
        ],
    ),
];

/// As in PostgreSQL, a date is an instant here.
fn other_timestamp(types: &[SqlType]) -> Result<SqlType, FunctionError> {
    let is_instant = matches!(types, [_, SqlType::TimestampTz | SqlType::Date]);
    Ok(if is_instant { SqlType::TimestampMicros } else { SqlType::TimestampTz })
}

fn bits(call: &Call<'_>, combine: fn(i64, i64) -> i64) -> Result<Value, FunctionError> {
    match *call.arguments {
        [Value::Integer(left), Value::Integer(right)] => Ok(Value::Integer(combine(left.into(), right.into()) as i32)),
        [Value::Bigint(left), Value::Bigint(right)] => Ok(Value::Bigint(combine(left, right))),
        _ => Err(call.mismatch()),
    }
}

/// The elements of nested arrays, and their type.
fn innermost<'a>(call: &Call<'a>) -> Result<(Vec<&'a Value>, &'a SqlType), FunctionError> {
    let ([array, ..], [sql_type, ..]) = (call.arguments, call.types) else { return Err(call.mismatch()) };
    limit::writable(array, sql_type)?;
    let (mut values, mut sql_type) = (vec![array], sql_type);
    while let SqlType::Array(element) = sql_type {
        let elements = |value: &'a Value| if let Value::Array(elements) = value { &**elements } else { &[] };
        (values, sql_type) = (values.into_iter().flat_map(elements).collect(), element);
    }
    Ok((values, sql_type))
}

fn join(call: &Call<'_>) -> Result<Value, FunctionError> {
    let [Value::Array(_), Value::String(delimiter), null @ ..] = call.arguments else { return Ok(Value::Null) };
    let ((values, sql_type), mut joined) = (innermost(call)?, String::new());
    let values = values.into_iter().filter_map(|value| [value].into_iter().chain(null).find(|value| !value.is_null()));
    for (index, value) in values.enumerate() {
        joined.push_str(if index == 0 { "" } else { delimiter });
        joined.push_str(&standard_text(value, sql_type));
        limit::bytes(joined.len())?;
    }
    Ok(Value::string(joined))
}

/// The element for a key. A negative index counts from the end.
fn position(key: &Value, length: usize, call: &Call<'_>) -> Result<Option<usize>, FunctionError> {
    let index = match key {
        Value::Integer(index) => i64::from(*index),
        Value::Bigint(index) => *index,
        Value::String(text) => match text.parse() {
            // PostgreSQL's `->>` returns null here, but its function returns the element.
            Ok(_) if call.arguments.len() == 2 => {
                return Err(FunctionError(format!("Write the index '{text}' of an array without quotes")));
            }
            Ok(index) => index,
            Err(_) => return Ok(None),
        },
        _ => return Err(call.mismatch()),
    };
    Ok(usize::try_from(if index < 0 { index + length as i64 } else { index }).ok())
}

fn path_text(call: &Call<'_>) -> Result<Value, FunctionError> {
    let ([value, keys @ ..], [sql_type, ..]) = (call.arguments, call.types) else { return Err(call.mismatch()) };
    let (mut value, mut sql_type) = (value, sql_type);
    for (depth, key) in keys.iter().enumerate() {
        let found = match (value, sql_type, key) {
            (Value::String(json), ..) if depth == 0 => return text_in(json, keys, call),
            (Value::Array(elements), SqlType::Array(of), _) => {
                position(key, elements.len(), call)?.and_then(|index| Some((elements.get(index)?, &**of)))
            }
            (Value::Map(entries), SqlType::Map(_, of), _) => {
                entries.iter().find(|(own, _)| own == key).map(|(_, value)| (value, &**of))
            }
            (Value::Struct(values), SqlType::Struct(fields), Value::String(name)) => {
                let find = |name: &str| fields.iter().zip(&**values).find(|(field, _)| field.name == name);
                find(name).or_else(|| find(&name.to_uppercase())).map(|(field, value)| (value, &field.sql_type))
            }
            _ => None,
        };
        let Some(found) = found else { return Ok(Value::Null) };
        (value, sql_type) = found;
    }
    text_in(&String::from_utf8_lossy(&json_text(value, sql_type)?), &[], call)
}

/// Follows a path in JSON text. An object or array is returned as it is written.
fn text_in(json: &str, keys: &[Value], call: &Call<'_>) -> Result<Value, FunctionError> {
    let invalid = |error: serde_json::Error| FunctionError(format!("Invalid JSON: {error}"));
    limit::places(json.len() / 2)?;
    let mut json = serde_json::from_str::<&RawValue>(json).map_err(invalid)?.get();
    for key in keys {
        limit::steps(json.len() / 64)?;
        let found = match key {
            Value::String(name) if json.starts_with('{') => {
                serde_json::from_str::<BTreeMap<Cow<'_, str>, &RawValue>>(json).map_err(invalid)?.remove(&**name)
            }
            _ if json.starts_with('[') => {
                let elements: Vec<&RawValue> = serde_json::from_str(json).map_err(invalid)?;
                position(key, elements.len(), call)?.and_then(|index| elements.get(index).copied())
            }
            _ => None,
        };
        json = found.map_or("null", RawValue::get);
    }
    Ok(match json {
        "null" => Value::Null,
        _ if json.starts_with('"') => Value::string(serde_json::from_str::<String>(json).map_err(invalid)?),
        _ => Value::string(json),
    })
}
