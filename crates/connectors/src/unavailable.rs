//! The placeholder that change data capture emits for a TOASTed value that the source could not read.
//!
//! A sink that updates single columns leaves such a column unchanged. A sink that writes whole rows calls [`check`].

use ottla_connect_api::DataError;
pub(crate) use ottla_connect_api::capture::{PLACEHOLDER, SUPERSEDED_HEADER, is_placeholder};
use ottla_connect_api::data::{Record, Value};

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
