//! What the writers and the readers of Debezium's change events agree on.

use std::sync::Arc;

use crate::data::{Field, Schema, Type, Value};

/// The header of an event in JSON without a schema. It has the schema of the members `after` and `op`.
pub const SCHEMA_HEADER: &str = "__ottla.schema";
/// The name of a string that has the digits of a decimal number.
pub const NUMERIC: &str = "ottla.Numeric";

/// The default of `unavailable.value.placeholder`.
pub const PLACEHOLDER: &str = "__debezium_unavailable_value";
/// [`PLACEHOLDER`] as the text of a binary column, in each `binary.handling.mode` and in JSON without a schema.
const ENCODED: [&str; 2] =
    ["X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==", "5f5f646562657a69756d5f756e617661696c61626c655f76616c7565"];
/// The element of a UUID array: the name-based UUID of [`PLACEHOLDER`].
const UUID: &str = "b68a35a7-17ad-35b3-af2a-ae46edb4545a";
/// An `hstore` value as JSON.
const HSTORE: &str = r#"{"__debezium_unavailable_value":"__debezium_unavailable_value"}"#;

/// The header of an event whose placeholders do not matter, because a later event deletes or replaces its row.
pub const SUPERSEDED_HEADER: &str = "__ottla.superseded";

/// Whether the value of a column is the default placeholder, in the form of any column type.
#[must_use]
pub fn is_placeholder(value: &Value) -> bool {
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

/// The value of an integer of any size.
#[must_use]
pub fn integer(value: &Value) -> Option<i64> {
    match *value {
        Value::Int8(number) => Some(number.into()),
        Value::Int16(number) => Some(number.into()),
        Value::Int32(number) => Some(number.into()),
        Value::Int64(number) => Some(number),
        _ => None,
    }
}

/// The field of a struct with a name.
#[must_use]
pub fn field<'s>(schema: &'s Schema, name: &str) -> Option<&'s Field> {
    schema.fields().iter().find(|field| field.name == name)
}

/// The schema of the rows in a change event. `None` for the schema of any other value.
#[must_use]
pub fn row_schema(event: &Schema) -> Option<&Arc<Schema>> {
    field(event, "before").and(field(event, "op")).and(field(&field(event, "source")?.schema, "connector"))?;
    Some(&field(event, "after")?.schema).filter(|row| matches!(row.kind, Type::Struct(_)))
}
