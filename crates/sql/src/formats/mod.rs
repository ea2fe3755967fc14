//! Rows to bytes and back, for the keys and the values of a topic's records.
//!
//! ```text
//! WITH (…) ── Format::of_key, Format::of_value ── Format ──┐
//! Format::infer ──────────────── columns, wrapping ── Layout ── RowSerde: serialize, deserialize
//! ```
//!
//! * [`Format`] is a format with its properties. [`FormatName`] knows what it supports.
//! * [`Layout`] adds the columns. It makes a [`RowSerde`], and registers the schema of the columns.
//! * `KAFKA`, `DELIMITED` and `JSON` read and write bytes here. The formats of the schema registry use the converters
//!   of Kafka Connect.

mod connect;
mod decimal;
mod delimited;
mod delimiter;
mod error;
mod format;
mod infer;
mod json;
mod kafka;
mod layout;
mod register;
mod row;
mod text;
mod windowed;
mod with;

pub(crate) use connect::{CAPTURED_TABLES, Captured, Event, EventReader, MessageId, ReaderSchema};
pub(crate) use decimal::rounded;
pub use error::FormatError;
pub use format::{Format, FormatName};
pub use infer::InferredSchema;
pub(crate) use json::{FieldSpellings, InferredObject, JsonColumns, ReadError, typed_value};
pub use layout::{Layout, Part, Wrapping};
pub use row::RowSerde;
pub(crate) use row::STANDARD_TEXT;
pub use windowed::WindowedKey;

#[cfg(test)]
mod tests;
