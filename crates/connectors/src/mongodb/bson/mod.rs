//! BSON, the form of data in MongoDB: a [`Document`] has fields in order, each with a [`Bson`].
//!
//! | file | has |
//! |---|---|
//! | `binary` | the bytes, through the `bson` crate |
//! | `write` | Extended JSON, as MongoDB's drivers write it |
//! | `read` | Extended JSON, and what MongoDB's shell reads |

mod binary;
mod parser;
mod read;
#[cfg(test)]
mod tests;
mod write;

use mongodb::bson::Decimal128;
pub(super) use write::Style;

/// How deeply documents and arrays contain each other at most. Servers store fewer levels.
const MAX_DEPTH: usize = 200;

/// Bytes or a text are no BSON, or a document has no form in bytes.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(super) struct BsonError(String);

impl BsonError {
    fn new(cause: impl Into<String>) -> Self {
        Self(cause.into())
    }
}

impl From<BsonError> for ottla_connect_api::DataError {
    fn from(error: BsonError) -> Self {
        Self::new(error.0)
    }
}

/// Parses a number such as `-1.50`, `2E+3` or `NaN`. Returns `None` if it would lose digits.
pub(super) fn decimal(text: &str) -> Option<Decimal128> {
    // The library reads a text without digits as 0, and accepts a second sign.
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text).split(['e', 'E']).next()?;
    if digits.eq_ignore_ascii_case("nan") && text.ends_with(digits) {
        return digits.parse().ok();
    }
    text.parse().ok().filter(|_| !matches!(digits, "" | ".") && !digits.contains('+'))
}

/// A value.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Bson {
    Double(f64),
    String(String),
    Document(Document),
    Array(Vec<Bson>),
    Binary(Binary),
    Undefined,
    ObjectId([u8; 12]),
    Boolean(bool),
    /// Milliseconds since the Unix epoch.
    DateTime(i64),
    Null,
    Regex {
        pattern: String,
        options: String,
    },
    DbPointer {
        namespace: String,
        id: [u8; 12],
    },
    Code(String),
    Symbol(String),
    CodeWithScope(String, Document),
    Int32(i32),
    Timestamp(Timestamp),
    Int64(i64),
    Decimal128(Decimal128),
    MinKey,
    MaxKey,
}

/// Bytes with the number of their kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Binary {
    pub(super) subtype: u8,
    pub(super) bytes: Vec<u8>,
}

impl Binary {
    /// The kind of bytes without a meaning of their own.
    pub(super) const GENERIC: u8 = 0;
    /// The kind of UUIDs.
    pub(super) const UUID: u8 = 4;

    pub(super) fn generic(bytes: Vec<u8>) -> Self {
        Self { subtype: Self::GENERIC, bytes }
    }
}

/// A place in the log of a replica set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Timestamp {
    /// Seconds since the Unix epoch.
    pub(super) seconds: u32,
    /// Tells apart the entries of a second.
    pub(super) increment: u32,
}

impl Bson {
    /// The name of the type, as in messages of MongoDB.
    pub(super) fn type_name(&self) -> &'static str {
        match self {
            Self::Double(_) => "double",
            Self::String(_) => "string",
            Self::Document(_) => "document",
            Self::Array(_) => "array",
            Self::Binary(_) => "binary",
            Self::Undefined => "undefined",
            Self::ObjectId(_) => "objectId",
            Self::Boolean(_) => "bool",
            Self::DateTime(_) => "date",
            Self::Null => "null",
            Self::Regex { .. } => "regex",
            Self::DbPointer { .. } => "dbPointer",
            Self::Code(_) => "javascript",
            Self::Symbol(_) => "symbol",
            Self::CodeWithScope(..) => "javascriptWithScope",
            Self::Int32(_) => "int",
            Self::Timestamp(_) => "timestamp",
            Self::Int64(_) => "long",
            Self::Decimal128(_) => "decimal",
            Self::MinKey => "minKey",
            Self::MaxKey => "maxKey",
        }
    }

    pub(super) fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self { Some(text) } else { None }
    }

    pub(super) fn as_document(&self) -> Option<&Document> {
        if let Self::Document(document) = self { Some(document) } else { None }
    }

    pub(super) fn as_array(&self) -> Option<&[Bson]> {
        if let Self::Array(elements) = self { Some(elements) } else { None }
    }

    /// A whole number, also if a server has sent it as a double.
    pub(super) fn as_i64(&self) -> Option<i64> {
        match self {
            Self::Int32(number) => Some((*number).into()),
            Self::Int64(number) => Some(*number),
            // Beyond 2^53, doubles are not exact.
            Self::Double(number) if number.fract() == 0.0 && number.abs() <= 9_007_199_254_740_992.0 => {
                Some(*number as i64)
            }
            _ => None,
        }
    }
}

impl From<&str> for Bson {
    fn from(text: &str) -> Self {
        Self::String(text.to_owned())
    }
}

impl From<String> for Bson {
    fn from(text: String) -> Self {
        Self::String(text)
    }
}

impl From<i32> for Bson {
    fn from(number: i32) -> Self {
        Self::Int32(number)
    }
}

impl From<i64> for Bson {
    fn from(number: i64) -> Self {
        Self::Int64(number)
    }
}

impl From<bool> for Bson {
    fn from(value: bool) -> Self {
        Self::Boolean(value)
    }
}

impl From<Document> for Bson {
    fn from(document: Document) -> Self {
        Self::Document(document)
    }
}

impl From<Vec<Bson>> for Bson {
    fn from(elements: Vec<Bson>) -> Self {
        Self::Array(elements)
    }
}

/// Fields in order.
#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct Document(pub(super) Vec<(String, Bson)>);

impl Document {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn get(&self, name: &str) -> Option<&Bson> {
        self.0.iter().find(|(known, _)| known == name).map(|(_, value)| value)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// The same with one more field.
    #[must_use]
    pub(super) fn with(mut self, name: &str, value: impl Into<Bson>) -> Self {
        self.set(name, value);
        self
    }

    /// Changes a field, or adds one at the end.
    pub(super) fn set(&mut self, name: &str, value: impl Into<Bson>) {
        let value = value.into();
        match self.0.iter_mut().find(|(known, _)| known == name) {
            Some((_, old)) => *old = value,
            None => self.0.push((name.to_owned(), value)),
        }
    }

    pub(super) fn remove(&mut self, name: &str) -> Option<Bson> {
        let place = self.0.iter().position(|(known, _)| known == name)?;
        Some(self.0.remove(place).1)
    }

    /// The value of a field, or of one within documents: `ns.db`.
    pub(super) fn look_up(&self, path: &str) -> Option<&Bson> {
        if let Some(value) = self.get(path) {
            return Some(value);
        }
        let (first, rest) = path.split_once('.').filter(|(_, rest)| !rest.is_empty())?;
        self.get(first)?.as_document()?.look_up(rest)
    }
}
