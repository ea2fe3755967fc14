//! The traits of the formats. They are sealed, because their signatures have a type that other crates cannot name.

use ottla_schemas::SchemaType;

use crate::Error;
use crate::schema::Parsed;

/// A schema format for the Rust type `T`.
pub trait Format<T> {
    #[doc(hidden)]
    const TYPE: SchemaType;

    /// The name in subjects, given the application's schema.
    #[doc(hidden)]
    fn record_name(schema: Option<&Parsed>) -> Option<String>;
}

/// A format that can write `T`.
pub trait Encode<T>: Format<T> {
    /// Appends what follows the schema ID.
    #[doc(hidden)]
    fn encode(schema: &Parsed, value: &T, validates: bool, out: &mut Vec<u8>) -> Result<(), Error>;
}

/// A format that can read `T`.
pub trait Decode<T>: Format<T> {
    /// Reads what follows the schema ID.
    #[doc(hidden)]
    fn decode(writer: &Parsed, reader: Option<&Parsed>, validates: bool, data: &[u8]) -> Result<T, Error>;
}
