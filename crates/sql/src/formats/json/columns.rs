//! [`JsonColumns`]: reads selected columns of JSON objects into a reused row.

use ottla_streams::runtime::work_memory;
use serde::de::IgnoredAny;

use super::inferred::{InferredObject, MAX_FIELDS, MAX_NAME_BYTES};
use super::locate::{Locator, Target};
use super::read;
use super::shape::{Fields, Found, Kind, Shape};
use crate::formats::{FormatName, Layout};
use crate::types::{Field, SqlType};
use crate::value::Value;

/// Why a record has no row.
#[derive(Debug)]
pub(crate) enum ReadError {
    /// The record cannot be deserialized.
    Invalid(String),
    /// The request for the record's schema failed.
    Registry(String),
    /// The record's `TIMESTAMP` column is not a time.
    RowTime(String),
    /// The record is valid, but contradicts the columns that were inferred from a sample.
    Mismatch(String),
}

impl std::fmt::Display for ReadError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (Self::Invalid(cause) | Self::Registry(cause) | Self::RowTime(cause) | Self::Mismatch(cause)) = self;
        f.write_str(cause)
    }
}

#[derive(Debug)]
enum Types {
    Declared(Fields),
    Inferred(InferredObject),
}

#[derive(Debug)]
pub(crate) struct JsonColumns {
    types: Types,
    locator: Locator,
}

impl JsonColumns {
    /// `None` unless the records are JSON objects in which each member belongs to at most one column.
    pub(crate) fn declared(layout: &Layout) -> Option<Self> {
        if layout.format.name() != FormatName::Json || layout.is_unwrapped() {
            return None;
        }
        let mut shape = Shape::new(&SqlType::Struct(layout.columns.as_slice().into())).ok()?;
        shape.accept_iso();
        match shape.kind {
            Kind::Struct(fields) if !fields.has_twins => {
                Some(Self { locator: Locator::new(fields.names.len()), types: Types::Declared(fields) })
            }
            _ => None,
        }
    }

    pub(crate) fn inferred(object: InferredObject) -> Self {
        Self { locator: Locator::new(object.fields().len()), types: Types::Inferred(object) }
    }

    /// Whether a value is the JSON text `null`, which deletes a row of a table.
    pub(crate) fn is_null(bytes: &[u8]) -> bool {
        bytes.trim_ascii() == b"null"
    }

    /// Validates a record and locates its columns. Returns the text for [`Self::read`].
    pub(crate) fn open<'t>(&mut self, bytes: &'t [u8]) -> Result<&'t str, ReadError> {
        work_memory::reserve_for(bytes.len().saturating_mul(size_of::<Value>() / 2));
        let text =
            std::str::from_utf8(bytes).map_err(|_| ReadError::Invalid("The value is not valid UTF-8".to_owned()))?;
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let types = &self.types;
        let resolve = |name: &str| match types {
            Types::Inferred(object) => object.target(name),
            Types::Declared(fields) => {
                let mut target = Target::Unused;
                fields.find(name, 0, |index, how| target = Target::Column { index, is_exact: how == Found::Exactly });
                target
            }
        };
        if self.locator.locate(text, &resolve).is_none() {
            return Err(ReadError::Invalid(match read::parts::<IgnoredAny>(text) {
                Ok(_) => "The value is not a JSON object".to_owned(),
                Err(fault) => fault.to_string(),
            }));
        }
        match self.locator.unexpected.clone().and_then(|name| text.get(name)) {
            Some(name) => Err(ReadError::Mismatch(format!(
                "The field {name:.100} has no column (a topic has at most {MAX_FIELDS} columns, with names of up to {MAX_NAME_BYTES} bytes)"
            ))),
            None => Ok(text),
        }
    }

    /// Reads columns of the record that was opened last.
    pub(crate) fn read(&self, text: &str, columns: &[usize], row: &mut [Value]) -> Result<(), ReadError> {
        for &index in columns {
            let json = &text[self.locator.spans[index].range.clone()];
            row[index] = match &self.types {
                _ if json.is_empty() => Value::Null,
                Types::Inferred(object) => object.read(index, json).ok_or_else(|| mismatch(object, index, json))?,
                Types::Declared(fields) => read::value(&fields.shapes[index], json).map_err(|fault| {
                    ReadError::Invalid(fault.within(format_args!("$.{}", fields.names[index])).to_string())
                })?,
            };
        }
        Ok(())
    }
}

#[cold]
fn mismatch(object: &InferredObject, index: usize, json: &str) -> ReadError {
    // The locator accepts escapes that are not valid Unicode.
    if json.starts_with('"')
        && let Err(cause) = read::unquoted(json)
    {
        return ReadError::Invalid(cause);
    }
    let Field { name, sql_type } = object.fields().swap_remove(index);
    if object.refuses(index) {
        return ReadError::Mismatch(format!(
            "The field `{name}` has both numbers, such as {json:.100}, and other values. To read it as text, write \
             VALUE->>'field', or declare it as STRING"
        ));
    }
    ReadError::Mismatch(format!("The value {json:.100} does not fit the column `{name}` {sql_type}"))
}
