//! [`Codec`]: data of a schema's messages as JSON, and back.
//!
//! The JSON is that of Protobuf: names in camel case, 64-bit numbers and bytes as strings, and a form of its own for
//! messages such as `google.protobuf.Timestamp`. Fields that have a value at all times are always written.

mod decode;
mod encode;
mod equivalents;
mod fields;
mod known;
mod time;
mod types;
mod walk;
mod warnings;

use std::collections::BTreeSet;

pub use fields::{FieldCount, FieldShape, ValueShape};
use known::Known;
use types::Types;

use super::Schema;
use crate::json::Json;

/// How deeply messages contain each other at most.
const MAX_DEPTH: usize = 100;

/// Reads and writes the data of a schema's messages as JSON. It keeps what it needs of the schema.
#[derive(Debug, Clone)]
pub struct Codec {
    types: Types,
}

impl Codec {
    /// A codec for all messages of a schema and its imports.
    #[must_use]
    pub fn new(schema: &Schema) -> Self {
        Self { types: Types::new(&schema.names()) }
    }

    /// The same, but JSON has the fields of all messages beside `google.protobuf.Timestamp`:
    /// `{"seconds":"5","nanos":0}` for a duration, and not `"5s"`.
    #[must_use]
    pub fn of_fields(schema: &Schema) -> Self {
        let mut types = Types::new(&schema.names());
        for message in &mut types.messages {
            message.known = message.known.filter(|known| *known == Known::Timestamp);
        }
        Self { types }
    }

    /// Makes the decoder skip the fields of a message for whose numbers `keep` is false. Members of a oneof are always
    /// decoded, because they replace each other.
    #[doc(hidden)]
    pub fn retain_fields(&mut self, message: &str, keep: impl Fn(i32) -> bool) {
        let Some(message) = self.types.find(message).ok().and_then(|index| self.types.messages.get_mut(index)) else {
            return;
        };
        let fields = &message.fields;
        let keep = |index: usize| fields.get(index).is_some_and(|field| field.oneof.is_some() || keep(field.number));
        message.by_number.retain(|_, index| keep(*index));
        message.always.retain(|index| keep(*index));
    }

    /// Reads data of the message of a full name.
    ///
    /// # Errors
    /// When there is no such message, or the data is malformed, or has too many or too deeply nested values.
    pub fn decode(&self, message: &str, data: &[u8]) -> Result<Json, InvalidData> {
        decode::decode(&self.types, self.types.find(message)?, data)
    }

    /// Writes data of the message of a full name.
    ///
    /// # Errors
    /// When there is no such message, or the value does not fit it.
    pub fn encode(&self, message: &str, value: &Json) -> Result<Vec<u8>, InvalidData> {
        encode::encode(&self.types, self.types.find(message)?, value)
    }

    /// The encodings that serializers can produce for the same value as `data`, and whether these are all of them.
    #[doc(hidden)]
    #[must_use]
    pub fn equivalents(&self, message: &str, data: &[u8]) -> (BTreeSet<Vec<u8>>, bool) {
        self.types.find(message).map(|message| equivalents::equivalents(&self.types, message, data)).unwrap_or_default()
    }
}

/// Data that does not fit its message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{fault} (path '{path}')")]
pub struct InvalidData {
    /// What is wrong.
    pub fault: Fault,
    /// Where, by the names of fields: `/orders/price`.
    pub path: String,
}

/// What is wrong with data.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The schema lacks the message.
    #[error("there is no message '{0}'")]
    UnknownMessage(String),
    /// The message lacks a field of JSON.
    #[error("there is no field '{0}'")]
    UnknownField(String),
    /// The enum lacks the constant.
    #[error("there is no constant '{0}'")]
    UnknownConstant(String),
    /// A required field has no value.
    #[error("the field '{0}' is missing")]
    MissingField(String),
    /// Two fields of a oneof, or two names of one field, have a value.
    #[error("the field '{0}' conflicts with another field that is set")]
    Excluded(String),
    /// JSON has a value of another type.
    #[error("expected {0}")]
    Expected(&'static str),
    /// Bytes are missing or follow no known encoding.
    #[error("the data is malformed")]
    Malformed,
    /// Values are nested too deeply.
    #[error("values are nested too deeply")]
    TooDeep,
    /// There are many more values than bytes.
    #[error("the data has too many values")]
    TooManyValues,
}

impl From<Fault> for InvalidData {
    fn from(fault: Fault) -> Self {
        Self { fault, path: String::new() }
    }
}

impl InvalidData {
    /// The error as seen from the message around it.
    fn within(mut self, name: &str) -> Self {
        self.path.insert_str(0, name);
        self.path.insert(0, '/');
        self
    }
}
