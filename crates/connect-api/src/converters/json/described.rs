//! The schema in the header of a change event whose JSON has none.

use std::sync::Arc;

use crate::capture::NUMERIC;
use crate::data::{Field, Logical, Schema, Type, Value, java_text};

/// Precedes the JSON of the schema, so that the header converter of a sink leaves it a string.
pub(super) const PREFIX: &str = "schema=";

/// The members of an event from which its row can be read.
pub(super) fn event(schema: &Schema, string_decimals: bool) -> Schema {
    let needed = schema.fields().iter().filter(|field| matches!(field.name.as_str(), "after" | "op"));
    written(&Schema::new(Type::Struct(needed.cloned().collect())), string_decimals)
}

/// A schema of the JSON as it is written, without what a reader does not need.
fn written(schema: &Schema, string_decimals: bool) -> Schema {
    let inner = |schema: &Schema| Arc::new(written(schema, string_decimals));
    let mut short = Schema { version: None, doc: None, ..schema.clone() };
    match (&schema.kind, schema.logical()) {
        (_, Some(Logical::Decimal { .. })) if !string_decimals => return short,
        (_, Some(Logical::Decimal { .. })) => {
            (short.kind, short.name) = (Type::String, Some(NUMERIC.to_owned()));
            short.default = schema.default.as_ref().map(|default| Value::String(java_text(Some(schema), default)));
        }
        (Type::Array(items), _) => short.kind = Type::Array(inner(items)),
        (Type::Map(keys, values), _) => short.kind = Type::Map(inner(keys), inner(values)),
        (Type::Struct(fields), _) => {
            let field = |field: &Field| Field { name: field.name.clone(), schema: inner(&field.schema) };
            short.kind = Type::Struct(fields.iter().map(field).collect());
        }
        _ => {}
    }
    short.parameters.clear();
    short
}
