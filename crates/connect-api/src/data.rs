//! Kafka Connect's data: a [`Value`] with or without a [`Schema`], and the [`Record`] that has two of them.

mod decimal;
pub mod java;
mod logical;
mod names;
mod print;
mod time;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
pub use decimal::{Decimal, MAX_DIGITS};
pub use logical::{DATE, DECIMAL, Logical, SCALE, TIME, TIMESTAMP};
#[doc(hidden)]
pub use print::append_java_text;
pub use print::{base64, from_base64, java_text};
pub use time::{DAY_MS, Moment};

/// The type of a schema.
#[derive(Debug, Clone, PartialEq)]
pub enum Type {
    /// 8 bits.
    Int8,
    /// 16 bits.
    Int16,
    /// 32 bits. Logical types: `org.apache.kafka.connect.data.Date`, days since the Unix epoch, and `…Time`,
    /// milliseconds of the day.
    Int32,
    /// 64 bits. Logical type: `org.apache.kafka.connect.data.Timestamp`, milliseconds since the Unix epoch.
    Int64,
    /// 32 bits.
    Float32,
    /// 64 bits.
    Float64,
    /// `true` or `false`.
    Boolean,
    /// Text.
    String,
    /// Bytes. Logical type: `org.apache.kafka.connect.data.Decimal`, the unscaled number in two's complement; the
    /// parameter `scale` has the digits after the point.
    Bytes,
    /// Elements of one schema.
    Array(Arc<Schema>),
    /// Keys of one schema, values of another.
    Map(Arc<Schema>, Arc<Schema>),
    /// Named fields.
    Struct(Vec<Field>),
}

/// A field of a struct.
#[derive(Debug, Clone, PartialEq)]
pub struct Field {
    /// Name.
    pub name: String,
    /// Schema.
    pub schema: Arc<Schema>,
}

/// A type with what is known of it.
#[derive(Debug, Clone, PartialEq)]
pub struct Schema {
    /// Type.
    pub kind: Type,
    /// Whether the value may be null.
    pub is_optional: bool,
    /// The value where none is given.
    pub default: Option<Value>,
    /// Name: that of a logical type, or of a record.
    pub name: Option<String>,
    /// Version.
    pub version: Option<i32>,
    /// Description.
    pub doc: Option<String>,
    /// Parameters of a logical type, and what converters note.
    pub parameters: BTreeMap<String, String>,
}

impl Schema {
    /// A required schema of a type, with nothing else.
    #[must_use]
    pub fn new(kind: Type) -> Self {
        Self {
            kind,
            is_optional: false,
            default: None,
            name: None,
            version: None,
            doc: None,
            parameters: BTreeMap::new(),
        }
    }

    /// The same, but null is a value.
    #[must_use]
    pub fn optional(mut self) -> Self {
        self.is_optional = true;
        self
    }

    /// The same with a name.
    #[must_use]
    pub fn named(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }

    /// The fields of a struct; none for another type.
    #[must_use]
    pub fn fields(&self) -> &[Field] {
        if let Type::Struct(fields) = &self.kind { fields } else { &[] }
    }

    /// The default that replaces a null: always if the schema is required, and otherwise only if `replaces_null`.
    #[must_use]
    pub fn default_for_null(&self, replaces_null: bool) -> Option<&Value> {
        self.default.as_ref().filter(|default| (replaces_null || !self.is_optional) && **default != Value::Null)
    }
}

/// A value. Those of logical types have the form of their underlying type.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// None.
    Null,
    /// 8 bits.
    Int8(i8),
    /// 16 bits.
    Int16(i16),
    /// 32 bits.
    Int32(i32),
    /// 64 bits.
    Int64(i64),
    /// 32 bits.
    Float32(f32),
    /// 64 bits.
    Float64(f64),
    /// `true` or `false`.
    Boolean(bool),
    /// Text.
    String(String),
    /// Bytes.
    Bytes(Bytes),
    /// Elements.
    Array(Vec<Value>),
    /// Entries in order. Without a schema, an object is a map with strings as keys.
    Map(Vec<(Value, Value)>),
    /// A value for each field of the schema, in its order.
    Struct(Vec<Value>),
}

/// A value with its schema, if it has one.
#[derive(Debug, Clone, PartialEq)]
pub struct Data {
    /// Schema.
    pub schema: Option<Arc<Schema>>,
    /// Value.
    pub value: Value,
}

impl Data {
    /// Nothing: no schema, no value.
    pub const NULL: Self = Self { schema: None, value: Value::Null };
}

/// The name and the value of a header.
pub type Header = (String, Data);

/// A record on its way between a system and a topic.
#[derive(Debug, Clone, PartialEq)]
pub struct Record {
    /// Topic.
    pub topic: String,
    /// Partition. The producer chooses the partition of a record without one.
    pub partition: Option<i32>,
    /// Key.
    pub key: Data,
    /// Value.
    pub value: Data,
    /// Milliseconds since the Unix epoch.
    pub timestamp_ms: Option<i64>,
    /// Headers in order; a name may occur twice.
    pub headers: Vec<Header>,
}
