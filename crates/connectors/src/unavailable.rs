//! The placeholder that change data capture emits for a TOASTed value that the source could not read.
//!
//! A sink that updates single columns leaves such a column unchanged. A sink that writes whole rows calls [`check`].

use ottla_connect_api::DataError;
use ottla_connect_api::data::{Record, Value};

/// The default of `unavailable.value.placeholder`.
pub(crate) const PLACEHOLDER: &str = "__debezium_unavailable_value";
/// [`PLACEHOLDER`] as the text of a binary column, in each `binary.handling.mode` and in JSON without a schema.
const ENCODED: [&str; 2] =
    ["X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==", "5f5f646562657a69756d5f756e617661696c61626c655f76616c7565"];
/// The element of a UUID array: the name-based UUID of [`PLACEHOLDER`].
const UUID: &str = "b68a35a7-17ad-35b3-af2a-ae46edb4545a";
/// An `hstore` value as JSON.
const HSTORE: &str = r#"{"__debezium_unavailable_value":"__debezium_unavailable_value"}"#;

/// The header of an event whose placeholders do not matter, because a later event deletes or replaces its row.
pub(crate) const SUPERSEDED_HEADER: &str = "__ottla.superseded";

/// Whether the value of a column is the default placeholder, in the form of any column type.
pub(crate) fn is_placeholder(value: &Value) -> bool {
    match value {
        Value::String(text) => [PLACEHOLDER, ENCODED[0], ENCODED[1], UUID, HSTORE].contains(&text.as_str()),
        Value::Bytes(bytes) => bytes == PLACEHOLDER.as_bytes(),
        Value::Map(entries) => matches!(&entries[..], [(key, value)] if is_placeholder(key) && is_placeholder(value)),
        Value::Array(elements) => match &elements[..] {
            [element] => is_placeholder(element),
            _ => elements.iter().map(integer).eq(PLACEHOLDER.bytes().map(|byte| Some(i64::from(byte)))),
        },
        _ => false,
    }
}

fn integer(value: &Value) -> Option<i64> {
    match *value {
        Value::Int8(number) => Some(number.into()),
        Value::Int16(number) => Some(number.into()),
        Value::Int32(number) => Some(number.into()),
        Value::Int64(number) => Some(number),
        _ => None,
    }
}

/// Rejects a row with a placeholder, unless a later event supersedes it.
pub(crate) fn check(record: &Record) -> Result<(), DataError> {
    let column = match (&record.value.value, &record.value.schema) {
        (Value::Struct(values), Some(schema)) => {
            schema.fields().iter().zip(values).find(|(_, value)| is_placeholder(value)).map(|(field, _)| &field.name)
        }
        (Value::Map(entries), _) => entries.iter().find_map(|entry| match entry {
            (Value::String(name), value) if is_placeholder(value) => Some(name),
            _ => None,
        }),
        _ => None,
    };
    match column {
        Some(column) if !record.headers.iter().any(|(name, _)| name == SUPERSEDED_HEADER) => {
            Err(DataError::invalid_record(format!(
                "the source could not read the value of column {column}, and this sink cannot leave a column unchanged; \
                 set REPLICA IDENTITY FULL on the source table, and take a new snapshot"
            )))
        }
        _ => Ok(()),
    }
}
