//! [`Value`]: the form of data between serde and Avro.

mod de;
mod logical;
mod name;
mod ser;

use std::borrow::Cow;
use std::fmt;

pub(crate) use logical::{big_decimal_bytes, convert_time, decimal_bytes, parse_time, uuid_bytes};
pub(crate) use name::{Name, closest};
use ottla_schemas::avro::LogicalType;
pub(crate) use ser::to_value;

/// Data that borrows its strings from a record or a schema.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Value<'a> {
    Null,
    Bool(bool),
    /// A Rust integer whose type fits Avro's `int`.
    Int(i32),
    Integer(i128),
    Float(f32),
    Double(f64),
    Bytes(Cow<'a, [u8]>),
    /// A string, or the symbol of an enum.
    String(Cow<'a, str>),
    /// A variant of a Rust enum without data.
    UnitVariant(&'a str),
    /// The digits of a decimal number, such as `-12.50`.
    Decimal(String),
    /// A date, a time or a timestamp.
    Time(i64, LogicalType),
    /// The bytes of a UUID or a duration, which are not text.
    Fixed(Cow<'a, [u8]>, LogicalType),
    Array(Vec<Value<'a>>),
    /// A map or a record.
    Map(Vec<(Value<'a>, Value<'a>)>),
    /// The fields of a Rust struct. serde presents a struct with a flattened field as a map instead.
    Struct(Vec<(Value<'a>, Value<'a>)>),
    /// A named branch of a union, or a variant of a Rust enum.
    Branch(Name<'a>, Box<Value<'a>>),
    /// A value with the name of its type, which need not be used: a Rust type, or a union's only branch beside `null`.
    Named(Name<'a>, Box<Value<'a>>),
}

impl<'a> Value<'a> {
    pub(crate) fn text(text: &'a str) -> Self {
        Self::String(Cow::Borrowed(text))
    }

    /// The value without the names of its type.
    pub(crate) fn unnamed(&self) -> &Self {
        if let Self::Named(_, value) = self { value.unnamed() } else { self }
    }

    /// The value outside a union, where the Rust type of an integer or a string does not matter.
    pub(crate) fn plain(&self) -> Cow<'_, Self> {
        match self.unnamed() {
            Self::Int(number) => Cow::Owned(Self::Integer(i128::from(*number))),
            Self::UnitVariant(variant) => Cow::Owned(Self::text(variant)),
            value => Cow::Borrowed(value),
        }
    }

    /// Turns the names of all types into names of branches.
    pub(crate) fn with_branches(self) -> Self {
        match self {
            Self::Array(items) => Self::Array(items.into_iter().map(Self::with_branches).collect()),
            Self::Map(entries) => {
                Self::Map(entries.into_iter().map(|(key, value)| (key, value.with_branches())).collect())
            }
            Self::Branch(name, value) | Self::Named(name, value) => Self::Branch(name, Box::new(value.with_branches())),
            value => value,
        }
    }

    /// Whether it contains neither NaN nor infinity.
    pub(crate) fn is_finite(&self) -> bool {
        match self {
            Self::Float(number) => number.is_finite(),
            Self::Double(number) => number.is_finite(),
            Self::Array(items) => items.iter().all(Self::is_finite),
            Self::Map(entries) | Self::Struct(entries) => entries.iter().all(|(_, value)| value.is_finite()),
            Self::Branch(_, value) | Self::Named(_, value) => value.is_finite(),
            _ => true,
        }
    }

    /// The number as a double, unless that would change it.
    pub(crate) fn to_double(&self) -> Result<f64, Invalid> {
        let exact = match self {
            Self::Float(number) => Some(f64::from(*number)),
            Self::Double(number) => Some(*number),
            // The cast back saturates.
            Self::Integer(number) => {
                Some(*number as f64).filter(|cast| *cast as i128 == *number && *number != i128::MAX)
            }
            Self::Decimal(digits) => {
                digits.parse::<f64>().ok().filter(|number| number.to_string() == logical::without_zeros(digits))
            }
            _ => return Err(self.unexpected("a number")),
        };
        exact.ok_or_else(|| Invalid::new("the number has too many digits for a floating-point type"))
    }

    /// The number as a float, unless that would change it.
    pub(crate) fn to_float(&self) -> Result<f32, Invalid> {
        let double = self.to_double()?;
        let float = double as f32;
        let is_exact = f64::from(float) == double || double.is_nan();
        if is_exact { Ok(float) } else { Err(Invalid::new("the number does not fit a 32-bit float exactly")) }
    }

    pub(crate) fn unexpected(&self, expected: &str) -> Invalid {
        let found = match self {
            Self::Null => "null",
            Self::Bool(_) => "a boolean",
            Self::Int(_) | Self::Integer(_) => "an integer",
            Self::Float(_) | Self::Double(_) => "a floating-point number",
            Self::Bytes(_) | Self::Fixed(..) => "bytes",
            Self::String(_) => "a string",
            Self::UnitVariant(_) => "an enum variant without data",
            Self::Decimal(_) => "a decimal",
            Self::Time(..) => "a date or time",
            Self::Array(_) => "a sequence",
            Self::Map(_) | Self::Struct(_) => "a struct or map",
            Self::Branch(..) => "an enum variant with data",
            Self::Named(_, value) => return value.unexpected(expected),
        };
        Invalid::new(format!("expected {expected}, found {found}"))
    }
}

/// Data that does not fit a schema or a Rust type.
#[derive(Debug)]
pub(crate) struct Invalid {
    cause: String,
    /// Such as `/orders/3/price`.
    path: String,
}

impl Invalid {
    pub(crate) fn new(cause: impl fmt::Display) -> Self {
        Self { cause: cause.to_string(), path: String::new() }
    }

    /// The error as seen from the value around it.
    pub(crate) fn within(self, name: impl fmt::Display) -> Self {
        Self { path: format!("/{name:.100}{}", self.path), ..self }
    }
}

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.cause)?;
        if self.path.is_empty() { Ok(()) } else { write!(f, " (path '{}')", self.path) }
    }
}

impl std::error::Error for Invalid {}

impl serde::de::Error for Invalid {
    fn custom<T: fmt::Display>(cause: T) -> Self {
        Self::new(cause)
    }
}

impl serde::ser::Error for Invalid {
    fn custom<T: fmt::Display>(cause: T) -> Self {
        Self::new(cause)
    }
}
