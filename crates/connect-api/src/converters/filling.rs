//! [`Filling`]: the values that a converter makes for fields that its data does not have.

use std::cell::Cell;

use super::memory;
use crate::DataError;
use crate::data::Value;

/// Most bytes of nulls and defaults in one value. A record of a million `{}` fills a million structs of any width.
const MAX_BYTES: usize = 128 << 20;

/// Counts the nulls and defaults of one value.
#[derive(Debug, Default)]
pub(super) struct Filling(Cell<usize>);

impl Filling {
    /// A null for an absent field. `None` if there are too many.
    pub(super) fn null(&self) -> Option<Value> {
        self.copy(&Value::Null)
    }

    /// A copy of a default. `None` if there are too many.
    pub(super) fn copy(&self, default: &Value) -> Option<Value> {
        if !self.is_exceeded() {
            self.0.set(self.0.get() + weight(default));
            memory::reserve_for(self.0.get());
        }
        (!self.is_exceeded()).then(|| default.clone())
    }

    pub(super) fn is_exceeded(&self) -> bool {
        self.0.get() > MAX_BYTES
    }

    /// The error for data that a reader has refused.
    pub(super) fn refusal(&self) -> DataError {
        if self.is_exceeded() {
            return DataError::new(format!("filling in the missing fields would take more than {MAX_BYTES} bytes"));
        }
        DataError::new("the data does not match its schema")
    }
}

/// Bytes that a value takes in memory, about.
pub(super) fn weight(value: &Value) -> usize {
    let parts = match value {
        Value::String(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::Array(elements) | Value::Struct(elements) => elements.iter().map(weight).sum(),
        Value::Map(entries) => entries.iter().map(|(key, value)| weight(key) + weight(value)).sum(),
        _ => 0,
    };
    size_of::<Value>() + parts
}
