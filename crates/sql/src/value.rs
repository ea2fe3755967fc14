//! [`Value`]: what a column holds.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use bigdecimal::BigDecimal;
use bytes::Bytes;

/// A value of some [`SqlType`](crate::types::SqlType), or null. Clones are cheap.
///
/// Its order is total: it serves `GROUP BY`, sets and the keys of maps. Comparisons in SQL, which convert numbers and
/// know null, belong to expressions.
#[derive(Debug, Clone)]
pub enum Value {
    /// No value.
    Null,
    /// `true` or `false`.
    Boolean(bool),
    /// 32 bits.
    Integer(i32),
    /// 64 bits.
    Bigint(i64),
    /// Floating point.
    Double(f64),
    /// A decimal number, with the scale of its type unless that is `NUMERIC`.
    Decimal(BigDecimal),
    /// Text.
    String(Arc<str>),
    /// Bytes.
    Bytes(Bytes),
    /// Milliseconds of the day.
    Time(i32),
    /// Days since the Unix epoch.
    Date(i32),
    /// Milliseconds since the Unix epoch.
    Timestamp(i64),
    /// Microseconds since the Unix epoch, for the timestamps of standard SQL.
    Micros(i64),
    /// Elements.
    Array(Arc<[Value]>),
    /// Entries in the order of their keys, each key once: [`Value::map`] makes it so.
    Map(Arc<[(Value, Value)]>),
    /// A value for each field of the type, in its order.
    Struct(Arc<[Value]>),
}

impl Value {
    /// A text.
    #[must_use]
    pub fn string(text: impl AsRef<str>) -> Self {
        Self::String(Arc::from(text.as_ref()))
    }

    /// A map. Of two entries with one key, the later stays.
    #[must_use]
    pub fn map(entries: impl IntoIterator<Item = (Self, Self)>) -> Self {
        let sorted: std::collections::BTreeMap<Self, Self> = entries.into_iter().collect();
        Self::Map(sorted.into_iter().collect())
    }

    /// Bytes that it takes in memory, about.
    #[must_use]
    pub fn weight(&self) -> usize {
        let inner = match self {
            Self::String(text) => text.len(),
            Self::Bytes(bytes) => bytes.len(),
            Self::Array(elements) | Self::Struct(elements) => elements.iter().map(Self::weight).sum(),
            Self::Map(entries) => entries.iter().map(|(key, value)| key.weight() + value.weight()).sum(),
            _ => 0,
        };
        size_of::<Self>() + inner
    }

    /// Whether it is null.
    #[must_use]
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// The place of the variant in the order.
    fn rank(&self) -> u8 {
        match self {
            Self::Null => 0,
            Self::Boolean(_) => 1,
            Self::Integer(_) => 2,
            Self::Bigint(_) => 3,
            Self::Double(_) => 4,
            Self::Decimal(_) => 5,
            Self::String(_) => 6,
            Self::Bytes(_) => 7,
            Self::Time(_) => 8,
            Self::Date(_) => 9,
            Self::Timestamp(_) => 10,
            Self::Array(_) => 11,
            Self::Map(_) => 12,
            Self::Struct(_) => 13,
            Self::Micros(_) => 14,
        }
    }
}

impl Ord for Value {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Boolean(left), Self::Boolean(right)) => left.cmp(right),
            (Self::Integer(left), Self::Integer(right))
            | (Self::Time(left), Self::Time(right))
            | (Self::Date(left), Self::Date(right)) => left.cmp(right),
            (Self::Bigint(left), Self::Bigint(right))
            | (Self::Timestamp(left), Self::Timestamp(right))
            | (Self::Micros(left), Self::Micros(right)) => left.cmp(right),
            (Self::Double(left), Self::Double(right)) => left.total_cmp(right),
            (Self::Decimal(left), Self::Decimal(right)) => left.cmp(right),
            (Self::String(left), Self::String(right)) => left.cmp(right),
            (Self::Bytes(left), Self::Bytes(right)) => left.cmp(right),
            (Self::Array(left), Self::Array(right)) | (Self::Struct(left), Self::Struct(right)) => left.cmp(right),
            (Self::Map(left), Self::Map(right)) => left.cmp(right),
            _ => self.rank().cmp(&other.rank()),
        }
    }
}

impl PartialOrd for Value {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Value {}

impl Hash for Value {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.rank().hash(state);
        match self {
            Self::Null => {}
            Self::Boolean(value) => value.hash(state),
            Self::Integer(value) | Self::Time(value) | Self::Date(value) => value.hash(state),
            Self::Bigint(value) | Self::Timestamp(value) | Self::Micros(value) => value.hash(state),
            Self::Double(value) => value.to_bits().hash(state),
            Self::Decimal(value) => value.hash(state),
            Self::String(value) => value.hash(state),
            Self::Bytes(value) => value.hash(state),
            Self::Array(values) | Self::Struct(values) => values.hash(state),
            Self::Map(entries) => entries.hash(state),
        }
    }
}
