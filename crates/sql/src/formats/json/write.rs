//! Values as JSON.

use std::io::Write as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bigdecimal::BigDecimal;
use ottla_connect_api::data::{Decimal, java};

use super::shape::{Fields, Kind, Shape};
use crate::formats::text;
use crate::types::SqlType;
use crate::value::Value;

/// From this exponent on, Java writes a decimal number with `E`.
const MIN_PLAIN_EXPONENT: i64 = -6;

/// Appends a value.
pub(super) fn value(out: &mut Vec<u8>, shape: &Shape, value: &Value) -> Result<(), String> {
    match (&shape.kind, value) {
        (_, Value::Null) => out.extend(b"null"),
        (Kind::Array(element), Value::Array(elements)) => {
            out.push(b'[');
            for (place, item) in elements.iter().enumerate() {
                separate(out, place);
                self::value(out, element, item)?;
            }
            out.push(b']');
        }
        (Kind::Map(values), Value::Map(entries)) => {
            out.push(b'{');
            for (place, (key, item)) in entries.iter().enumerate() {
                separate(out, place);
                match key {
                    Value::String(key) => string(out, key),
                    // A null is a key of a map in Java, whose text is this.
                    Value::Null => string(out, "null"),
                    _ => return Err("a map key is not a string".to_owned()),
                }
                out.push(b':');
                self::value(out, values, item)?;
            }
            out.push(b'}');
        }
        (Kind::Struct(fields), Value::Struct(values)) => object(out, fields, values)?,
        (Kind::Scalar, value) if text::fits(&shape.sql_type, value) => scalar(out, &shape.sql_type, value),
        _ => return Err(format!("a value is not of type {}", shape.sql_type)),
    }
    Ok(())
}

/// Appends an object with a member for each field.
pub(super) fn object(out: &mut Vec<u8>, fields: &Fields, values: &[Value]) -> Result<(), String> {
    if values.len() != fields.names.len() {
        return Err("a struct has the wrong number of fields".to_owned());
    }
    out.push(b'{');
    for (place, ((member, shape), item)) in fields.members.iter().zip(&fields.shapes).zip(values).enumerate() {
        separate(out, place);
        out.extend(member);
        let name = fields.names.get(place).map_or("", String::as_str);
        value(out, shape, item).map_err(|cause| format!("{cause}, path: {name}"))?;
    }
    out.push(b'}');
    Ok(())
}

fn separate(out: &mut Vec<u8>, place: usize) {
    if place > 0 {
        out.push(b',');
    }
}

fn scalar(out: &mut Vec<u8>, sql_type: &SqlType, value: &Value) {
    // Writing to a vector does not fail.
    let _ = match value {
        Value::Boolean(value) => write!(out, "{value}"),
        Value::Integer(number) | Value::Time(number) | Value::Date(number) => {
            integer(out, i64::from(*number));
            Ok(())
        }
        Value::Bigint(number) | Value::Timestamp(number) => {
            integer(out, *number);
            Ok(())
        }
        Value::Double(number) if number.is_finite() => write!(out, "{}", java::double(*number)),
        Value::Double(number) => write!(out, "\"{}\"", java::double(*number)),
        // A number would count milliseconds.
        Value::Micros(_) => write!(out, "\"{}\"", text::write(sql_type, value).unwrap_or_default()),
        Value::Decimal(number) => write!(out, "{}", decimal(number)),
        Value::Bytes(bytes) => write!(out, "\"{}\"", BASE64_STANDARD.encode(bytes)),
        Value::String(text) => {
            string(out, text);
            Ok(())
        }
        Value::Null | Value::Array(_) | Value::Map(_) | Value::Struct(_) => Ok(()),
    };
}

fn integer(out: &mut Vec<u8>, number: i64) {
    // `serde_json` writes digits faster than `fmt`.
    let _ = serde_json::to_writer(out, &number);
}

fn string(out: &mut Vec<u8>, text: &str) {
    // A string is always JSON, and writing to a vector does not fail.
    let _ = serde_json::to_writer(out, text);
}

/// A decimal number as Java prints it.
fn decimal(number: &BigDecimal) -> String {
    let scale = number.fractional_digit_count();
    let digits = i64::try_from(number.digits()).unwrap_or(i64::MAX);
    if scale >= 0 && digits - 1 - scale >= MIN_PLAIN_EXPONENT {
        return number.to_plain_string();
    }
    let (digits, scale) = number.as_bigint_and_exponent();
    let text = format!("{digits}E{}", -scale);
    Decimal::parse(&text).map_or(text, |number| number.to_string())
}
