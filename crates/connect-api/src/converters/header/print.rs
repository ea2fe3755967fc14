//! Values as the text of a header.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use crate::DataError;
use crate::data::{DAY_MS, Decimal, Logical, Moment, Schema, Type, Value, java_text};

/// How deeply values contain each other at most.
const MAX_DEPTH: usize = 300;

/// The text of a value. Strings in lists and maps have quotes around them.
pub(super) fn text(schema: Option<&Schema>, value: &Value) -> Result<String, DataError> {
    let mut out = String::new();
    write(&mut out, schema, value, 0)?;
    Ok(out)
}

fn write(out: &mut String, schema: Option<&Schema>, value: &Value, depth: usize) -> Result<(), DataError> {
    if depth >= MAX_DEPTH {
        return Err(DataError::new("the value is nested too deeply"));
    }
    match (value, schema.map(|schema| &schema.kind)) {
        (Value::Array(elements), kind) => {
            let items = if let Some(Type::Array(items)) = kind { Some(&**items) } else { None };
            out.push('[');
            for (i, element) in elements.iter().enumerate() {
                out.push_str(if i == 0 { "" } else { "," });
                write(out, items, element, depth + 1)?;
            }
            out.push(']');
        }
        (Value::Map(entries), kind) => {
            let (keys, values) =
                if let Some(Type::Map(keys, values)) = kind { (Some(&**keys), Some(&**values)) } else { (None, None) };
            out.push('{');
            for (i, (key, value)) in entries.iter().enumerate() {
                out.push_str(if i == 0 { "" } else { "," });
                write(out, keys, key, depth + 1)?;
                out.push(':');
                write(out, values, value, depth + 1)?;
            }
            out.push('}');
        }
        (Value::Struct(values), _) => {
            out.push('{');
            for (i, (field, value)) in schema.map_or(&[][..], Schema::fields).iter().zip(values).enumerate() {
                out.push_str(if i == 0 { "" } else { "," });
                quoted(out, &field.name);
                out.push(':');
                let value = field.schema.default_for_null(false).filter(|_| *value == Value::Null).unwrap_or(value);
                write(out, Some(&field.schema), value, depth + 1)?;
            }
            out.push('}');
        }
        (Value::String(text), _) if depth > 0 => quoted(out, text),
        (value, _) => scalar(out, schema, value, depth > 0),
    }
    Ok(())
}

fn quoted(out: &mut String, text: &str) {
    out.push('"');
    out.push_str(&text.replace('\\', "\\\\").replace('"', "\\\""));
    out.push('"');
}

fn scalar(out: &mut String, schema: Option<&Schema>, value: &Value, is_part: bool) {
    // Writing to a string does not fail.
    let _ = match (schema.and_then(Schema::logical), value) {
        (Some(Logical::Date), Value::Int32(days)) => write!(out, "{}", moment(i64::from(*days) * DAY_MS)),
        (Some(Logical::Time), Value::Int32(ms)) => write!(out, "{}", moment((*ms).into())),
        (Some(Logical::Timestamp), Value::Int64(ms)) => write!(out, "{}", moment(*ms)),
        (logical, Value::Bytes(bytes)) => {
            let scale = if let Some(Logical::Decimal { scale }) = logical { Some(scale) } else { None };
            match scale.and_then(|scale| Decimal::from_bytes(bytes, scale)) {
                Some(number) => write!(out, "{number}"),
                None if is_part => write!(out, "\"{}\"", BASE64_STANDARD.encode(bytes)),
                None => write!(out, "{}", BASE64_STANDARD.encode(bytes)),
            }
        }
        (_, value) => write!(out, "{}", java_text(None, value)),
    };
}

/// A time on the first day of the Unix epoch, a date at midnight, or both. As in Kafka, the form depends on the value
/// alone.
fn moment(ms: i64) -> String {
    let moment = Moment::from_ms(ms);
    match ms {
        0..DAY_MS => moment.time(),
        _ if moment.ms == 0 => moment.date(),
        _ => moment.to_string(),
    }
}
