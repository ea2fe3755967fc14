//! Values as JSON, the way ksqlDB's responses and `TO_JSON_STRING` have them. Records have a [format](crate::formats).

mod text;

use ottla_connect_api::data::java;
pub(crate) use text::{Text, append};

use crate::time::{format_date, format_micros, format_time, format_timestamp};
use crate::types::{Field, SqlType};
use crate::value::Value;

/// The order of the fields of a struct.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Order {
    /// That of its type.
    Declared,
    /// That of their names.
    Alphabetic,
}

/// Writes a value. Decimal numbers keep all digits.
pub(crate) fn write(value: &Value, sql_type: &SqlType, order: Order, text: &mut Text<'_>) {
    match value {
        Value::Null => text.push("null"),
        Value::Boolean(value) => text.show(value),
        Value::Integer(value) => text.show(value),
        Value::Bigint(value) => text.show(value),
        Value::Double(value) if value.is_finite() => text.push(&java::double(*value)),
        Value::Double(value) => text.string(&java::double(*value)),
        Value::Decimal(value) => text.push(&value.to_plain_string()),
        Value::String(value) => text.string(value),
        Value::Bytes(value) => text.base64(value),
        Value::Time(value) => text.string(&format_time(*value)),
        Value::Date(value) => text.string(&format_date(*value)),
        Value::Timestamp(value) => text.string(&format_timestamp(*value)),
        Value::Micros(value) => text.string(&format_micros(*value)),
        Value::Array(elements) => {
            let of = if let SqlType::Array(of) = sql_type { of } else { sql_type };
            text.list(["[", "]"], elements.iter(), |element, text| write(element, of, order, text));
        }
        Value::Map(entries) => map(entries, sql_type, order, text),
        Value::Struct(values) => structure(values, sql_type, order, text),
    }
}

/// Writes a map. A key is a string in JSON, whatever its type.
fn map(entries: &[(Value, Value)], sql_type: &SqlType, order: Order, text: &mut Text<'_>) {
    let (keys, values) =
        if let SqlType::Map(keys, values) = sql_type { (&**keys, &**values) } else { (sql_type, sql_type) };
    text.list(["{", "}"], entries, |(key, value), text| {
        match is_string(key) {
            true => write(key, keys, order, text),
            false => text.quoted(|text| write(key, keys, order, text)),
        }
        text.push(":");
        write(value, values, order, text);
    });
}

fn structure(values: &[Value], sql_type: &SqlType, order: Order, text: &mut Text<'_>) {
    let types: &[Field] = if let SqlType::Struct(fields) = sql_type { fields } else { &[] };
    let mut fields: Vec<(&Field, &Value)> = types.iter().zip(values).collect();
    if order == Order::Alphabetic {
        fields.sort_by_key(|(field, _)| &field.name);
    }
    text.list(["{", "}"], fields, |(field, value), text| {
        text.string(&field.name);
        text.push(":");
        write(value, &field.sql_type, order, text);
    });
}

/// Whether JSON has a string for a value.
fn is_string(value: &Value) -> bool {
    match value {
        Value::Double(value) => !value.is_finite(),
        Value::String(_)
        | Value::Bytes(_)
        | Value::Time(_)
        | Value::Date(_)
        | Value::Timestamp(_)
        | Value::Micros(_) => true,
        _ => false,
    }
}
