//! [`to_text`]: values as `CAST(… AS STRING)` prints them.

use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_connect_api::data::java;

use crate::time::{format_date, format_micros, format_time, format_timestamp};
use crate::types::SqlType;
use crate::value::Value;

/// The text of a value: `[1, 3]`, `{key=value}`, `Struct{FIELD=1}`. Fields that are null are left out.
#[must_use]
pub fn to_text(value: &Value, sql_type: &SqlType) -> String {
    let mut out = String::new();
    write(&mut out, value, sql_type);
    out
}

fn write(out: &mut String, value: &Value, sql_type: &SqlType) {
    match (value, sql_type) {
        (Value::Array(elements), SqlType::Array(element_type)) => {
            out.push('[');
            for (index, element) in elements.iter().enumerate() {
                out.push_str(if index == 0 { "" } else { ", " });
                write(out, element, element_type);
            }
            out.push(']');
        }
        (Value::Map(entries), SqlType::Map(key_type, value_type)) => {
            out.push('{');
            for (index, (key, value)) in entries.iter().enumerate() {
                out.push_str(if index == 0 { "" } else { ", " });
                write(out, key, key_type);
                out.push('=');
                write(out, value, value_type);
            }
            out.push('}');
        }
        (Value::Struct(values), SqlType::Struct(fields)) => {
            out.push_str("Struct{");
            let present = fields.iter().zip(values.iter()).filter(|(_, value)| !value.is_null());
            for (index, (field, value)) in present.enumerate() {
                out.push_str(if index == 0 { "" } else { "," });
                out.push_str(&field.name);
                out.push('=');
                write(out, value, &field.sql_type);
            }
            out.push('}');
        }
        _ => simple(out, value),
    }
}

fn simple(out: &mut String, value: &Value) {
    let written = match value {
        Value::Boolean(value) => write!(out, "{value}"),
        Value::Integer(value) => write!(out, "{value}"),
        Value::Bigint(value) => write!(out, "{value}"),
        Value::Double(value) => out.write_str(&java::double(*value)),
        Value::Decimal(value) => out.write_str(&value.to_plain_string()),
        Value::String(value) => out.write_str(value),
        Value::Bytes(value) => out.write_str(&STANDARD.encode(value)),
        Value::Time(value) => out.write_str(&format_time(*value)),
        Value::Date(value) => out.write_str(&format_date(*value)),
        Value::Timestamp(value) => out.write_str(&format_timestamp(*value)),
        Value::Micros(value) => out.write_str(&format_micros(*value)),
        Value::Null | Value::Array(_) | Value::Map(_) | Value::Struct(_) => out.write_str("null"),
    };
    debug_assert!(written.is_ok(), "a string takes everything");
}
