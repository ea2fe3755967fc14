//! `TO_JSON_STRING`: a value as JSON.

use base64::Engine;
use ottla_connect_api::data::java;

use super::{Call, FunctionError, limit};
use crate::time::{format_date, format_time, format_timestamp};
use crate::types::SqlType;
use crate::value::Value;

pub(super) fn to_json_string(call: &Call<'_>) -> Result<Value, FunctionError> {
    match (call.arguments, call.types) {
        ([value], [sql_type]) => limit::writable(value, sql_type).map(|()| Value::string(json_text(value, sql_type))),
        _ => Err(call.mismatch()),
    }
}

/// A value of a type as JSON.
pub(crate) fn json_text(value: &Value, sql_type: &SqlType) -> String {
    let mut text = String::new();
    write(value, sql_type, &mut text);
    text
}

fn write(value: &Value, sql_type: &SqlType, text: &mut String) {
    match value {
        Value::Null => text.push_str("null"),
        Value::Boolean(value) => text.push_str(if *value { "true" } else { "false" }),
        Value::Integer(value) => text.push_str(&value.to_string()),
        Value::Bigint(value) => text.push_str(&value.to_string()),
        Value::Double(value) if value.is_finite() => text.push_str(&java::double(*value)),
        Value::Double(value) => quote(&java::double(*value), text),
        Value::Decimal(value) => text.push_str(&value.to_plain_string()),
        Value::String(value) => quote(value, text),
        Value::Bytes(value) => quote(&base64::engine::general_purpose::STANDARD.encode(value), text),
        Value::Time(value) => quote(&format_time(*value), text),
        Value::Date(value) => quote(&format_date(*value), text),
        Value::Timestamp(value) => quote(&format_timestamp(*value), text),
        Value::Array(values) => {
            let element = if let SqlType::Array(element) = sql_type { element } else { sql_type };
            join(values.iter(), ['[', ']'], text, |value, text| write(value, element, text));
        }
        Value::Map(entries) => {
            let value_type = if let SqlType::Map(_, value) = sql_type { value } else { sql_type };
            join(entries.iter(), ['{', '}'], text, |(key, value), text| {
                write_name(key, sql_type, text);
                write(value, value_type, text);
            });
        }
        Value::Struct(values) => {
            let types: &[_] = if let SqlType::Struct(fields) = sql_type { fields } else { &[] };
            // As in ksqlDB, the fields stand in the order of their names.
            let mut fields: Vec<_> = types.iter().zip(values.iter()).collect();
            fields.sort_by_key(|(field, _)| &field.name);
            join(fields.into_iter(), ['{', '}'], text, |(field, value), text| {
                quote(&field.name, text);
                text.push(':');
                write(value, &field.sql_type, text);
            });
        }
    }
}

/// The key of a map, which is a string in JSON whatever its type.
fn write_name(key: &Value, sql_type: &SqlType, text: &mut String) {
    let mut name = String::new();
    write(key, sql_type, &mut name);
    if name.starts_with('"') {
        text.push_str(&name);
    } else {
        quote(&name, text);
    }
    text.push(':');
}

fn join<T>(
    items: impl Iterator<Item = T>,
    [open, close]: [char; 2],
    text: &mut String,
    mut write: impl FnMut(T, &mut String),
) {
    text.push(open);
    for (index, item) in items.enumerate() {
        if index > 0 {
            text.push(',');
        }
        write(item, text);
    }
    text.push(close);
}

fn quote(value: &str, text: &mut String) {
    text.push_str(&serde_json::Value::from(value).to_string());
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::super::{json, testing};
    use super::*;

    #[test]
    fn every_type_has_its_json() {
        for (value, expected) in [
            (Value::Null, "null"),
            (Value::Integer(1), "1"),
            (Value::Double(15.3), "15.3"),
            (Value::Double(f64::NAN), r#""NaN""#),
            (Value::Decimal("123.450".parse().unwrap()), "123.450"),
            (Value::string("a\"b"), r#""a\"b""#),
            (Value::Bytes(Bytes::from_static(b"!")), r#""IQ==""#),
            (Value::Time(60_220_000), r#""16:43:40""#),
            (Value::Date(1_000), r#""1972-09-27""#),
            (Value::Timestamp(60_220_000_000), r#""1971-11-28T23:46:40.000""#),
            (Value::Array([Value::Integer(1), Value::Null].into()), "[1,null]"),
            (Value::map([(Value::string("id"), Value::Boolean(true))]), r#"{"id":true}"#),
            (Value::map([(Value::Integer(7), Value::string("x"))]), r#"{"7":"x"}"#),
            (
                Value::Struct([Value::Integer(1), Value::Struct([Value::Null].into())].into()),
                r#"{"A":1,"B":{"A":null}}"#,
            ),
        ] {
            assert_eq!(testing::call(json::SCALARS, "TO_JSON_STRING", &[value]), Ok(Value::string(expected)));
        }
    }
}
