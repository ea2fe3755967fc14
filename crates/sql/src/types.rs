//! [`SqlType`]: the types of columns and expressions.

use std::fmt;
use std::sync::Arc;

/// The type of a column or an expression.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum SqlType {
    /// `true` or `false`.
    Boolean,
    /// 32 bits.
    Integer,
    /// 64 bits.
    Bigint,
    /// 64 bits, floating point.
    Double,
    /// A decimal number with a fixed number of digits.
    Decimal {
        /// All digits.
        precision: u32,
        /// The digits after the point.
        scale: u32,
    },
    /// A decimal number of standard SQL whose values each have their own scale.
    Numeric,
    /// Text.
    String,
    /// Bytes.
    Bytes,
    /// Time of day in milliseconds.
    Time,
    /// A day.
    Date,
    /// Milliseconds since the Unix epoch.
    Timestamp,
    /// `TIMESTAMP` in standard SQL: a date and time with microseconds, without a time zone.
    TimestampMicros,
    /// `TIMESTAMPTZ`: an instant with microseconds.
    TimestampTz,
    /// Elements of one type.
    Array(Arc<SqlType>),
    /// Keys of one type, values of another.
    Map(Arc<SqlType>, Arc<SqlType>),
    /// Named fields.
    Struct(Arc<[Field]>),
}

/// A field of a struct.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Field {
    /// Name, in the case in which it is compared.
    pub name: String,
    /// Type.
    pub sql_type: SqlType,
}

impl SqlType {
    /// An array of a type.
    #[must_use]
    pub fn array(element: Self) -> Self {
        Self::Array(Arc::new(element))
    }

    /// A map.
    #[must_use]
    pub fn map(key: Self, value: Self) -> Self {
        Self::Map(Arc::new(key), Arc::new(value))
    }

    /// A struct.
    #[must_use]
    pub fn structure<N: Into<String>>(fields: impl IntoIterator<Item = (N, Self)>) -> Self {
        Self::Struct(fields.into_iter().map(|(name, sql_type)| Field { name: name.into(), sql_type }).collect())
    }

    /// The name without digits and parts, such as `DECIMAL` and `ARRAY`.
    #[must_use]
    pub fn base_name(&self) -> &'static str {
        match self {
            Self::Boolean => "BOOLEAN",
            Self::Integer => "INTEGER",
            Self::Bigint => "BIGINT",
            Self::Double => "DOUBLE",
            Self::Decimal { .. } => "DECIMAL",
            Self::Numeric => "NUMERIC",
            Self::String => "STRING",
            Self::Bytes => "BYTES",
            Self::Time => "TIME",
            Self::Date => "DATE",
            Self::Timestamp | Self::TimestampMicros => "TIMESTAMP",
            Self::TimestampTz => "TIMESTAMPTZ",
            Self::Array(_) => "ARRAY",
            Self::Map(..) => "MAP",
            Self::Struct(_) => "STRUCT",
        }
    }

    /// Its name in `pg_type`. An array has that of its elements.
    pub(crate) fn name_in_postgres(&self) -> &'static str {
        match self {
            Self::Boolean => "bool",
            Self::Integer => "int4",
            Self::Bigint => "int8",
            Self::Double => "float8",
            Self::Decimal { .. } | Self::Numeric => "numeric",
            Self::String => "text",
            Self::Bytes => "bytea",
            Self::Time => "time",
            Self::Date => "date",
            Self::Timestamp | Self::TimestampMicros => "timestamp",
            Self::TimestampTz => "timestamptz",
            Self::Array(element) => element.name_in_postgres(),
            Self::Map(..) | Self::Struct(_) => "json",
        }
    }

    /// Whether it is a number.
    #[must_use]
    pub fn is_number(&self) -> bool {
        matches!(self, Self::Integer | Self::Bigint | Self::Double | Self::Decimal { .. } | Self::Numeric)
    }

    /// Whether it is `INTEGER` or `BIGINT`.
    pub(crate) fn is_integer(&self) -> bool {
        matches!(self, Self::Integer | Self::Bigint)
    }

    /// Whether it is `DECIMAL` or `NUMERIC`.
    pub(crate) fn is_decimal(&self) -> bool {
        matches!(self, Self::Decimal { .. } | Self::Numeric)
    }

    /// Whether it is one of the three types of timestamps.
    pub(crate) fn is_timestamp(&self) -> bool {
        matches!(self, Self::Timestamp | Self::TimestampMicros | Self::TimestampTz)
    }

    /// Whether ksqlDB has the type and all its parts.
    pub(crate) fn is_of_ksqldb(&self) -> bool {
        match self {
            Self::Numeric | Self::TimestampMicros | Self::TimestampTz => false,
            Self::Array(element) => element.is_of_ksqldb(),
            Self::Map(key, value) => key.is_of_ksqldb() && value.is_of_ksqldb(),
            Self::Struct(fields) => fields.iter().all(|field| field.sql_type.is_of_ksqldb()),
            _ => true,
        }
    }

    /// The type in standard SQL, where timestamps have microseconds.
    #[must_use]
    pub fn in_standard_sql(&self) -> Self {
        self.replacing(&|plain| if *plain == Self::Timestamp { Self::TimestampMicros } else { plain.clone() })
    }

    /// The nearest type that ksqlDB has.
    #[must_use]
    pub fn in_ksqldb(&self) -> Self {
        self.replacing(&|plain| match plain {
            Self::TimestampMicros | Self::TimestampTz => Self::Timestamp,
            Self::Numeric => Self::Decimal { precision: 38, scale: 12 },
            other => other.clone(),
        })
    }

    /// The same type with other names for the fields of its structs.
    pub(crate) fn with_field_names(&self, rename: &dyn Fn(&str) -> String) -> Self {
        match self {
            Self::Array(element) => Self::array(element.with_field_names(rename)),
            Self::Map(key, value) => Self::map(key.with_field_names(rename), value.with_field_names(rename)),
            Self::Struct(fields) => Self::structure(
                fields.iter().map(|field| (rename(&field.name), field.sql_type.with_field_names(rename))),
            ),
            plain => plain.clone(),
        }
    }

    /// Replaces the types without parts, also within arrays, maps and structs.
    fn replacing(&self, replace: &dyn Fn(&Self) -> Self) -> Self {
        match self {
            Self::Array(element) => Self::array(element.replacing(replace)),
            Self::Map(key, value) => Self::map(key.replacing(replace), value.replacing(replace)),
            Self::Struct(fields) => {
                Self::structure(fields.iter().map(|field| (field.name.clone(), field.sql_type.replacing(replace))))
            }
            plain => replace(plain),
        }
    }
}

/// As in a `CREATE` statement; names of fields stand in backticks.
impl fmt::Display for SqlType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decimal { precision, scale } => write!(f, "DECIMAL({precision}, {scale})"),
            Self::Array(element) => write!(f, "ARRAY<{element}>"),
            Self::Map(key, value) => write!(f, "MAP<{key}, {value}>"),
            Self::Struct(fields) => {
                f.write_str("STRUCT<")?;
                for (index, field) in fields.iter().enumerate() {
                    let comma = if index == 0 { "" } else { ", " };
                    write!(f, "{comma}`{}` {}", field.name.replace('`', "``"), field.sql_type)?;
                }
                f.write_str(">")
            }
            plain => f.write_str(plain.base_name()),
        }
    }
}
