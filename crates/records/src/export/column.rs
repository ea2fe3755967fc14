//! [`Column`]: finds the type that holds all values of an exported column exactly.

use ottla_connect_api::data::Decimal;

use crate::clock::{self, Scale};
use crate::tree::Tree;

/// The precision of decimal columns, which is the most that common Parquet readers support.
pub(super) const PRECISION: u32 = 38;
/// Numbers with more decimal places are treated as floating-point numbers, if that changes no digit.
const MAX_INFERRED_SCALE: u32 = 9;
/// A double keeps any number with this many digits.
const DOUBLE_DIGITS: usize = f64::DIGITS as usize;
const MICROSECONDS: Scale = Scale { nanos: 1_000 };

/// The type of a Parquet column. Dates and times are given as ISO 8601 text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ColumnType {
    Boolean,
    Integer,
    Decimal { scale: u32 },
    Double,
    Text,
    Date,
    Time,
    Timestamp { is_utc: bool },
}

impl ColumnType {
    /// The stored value, for a type that is stored as an integer.
    pub(super) fn integer(self, text: &str) -> Option<i64> {
        match self {
            Self::Integer => text.parse().ok(),
            Self::Date => clock::read_date(text),
            Self::Time => clock::read_time_of_day(text, MICROSECONDS),
            Self::Timestamp { .. } => clock::read_date_time(text, MICROSECONDS),
            _ => None,
        }
    }
}

/// The precision and the scale of a number.
fn digits(number: &str) -> Option<(usize, i32)> {
    let unsigned = number.strip_prefix('-').unwrap_or(number);
    if unsigned.len() > DOUBLE_DIGITS || !unsigned.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        return Decimal::parse(number).map(|number| (number.precision(), number.scale()));
    }
    let significant = unsigned.bytes().filter(u8::is_ascii_digit).skip_while(|digit| *digit == b'0').count();
    let scale = unsigned.bytes().rev().position(|byte| byte == b'.').unwrap_or(0);
    Some((significant.max(1), scale as i32))
}

/// Whether a number is a double as programs print it: with the fewest digits that identify it, or with a fixed number.
fn is_double(text: &str, (precision, scale): (usize, i32)) -> bool {
    if precision <= DOUBLE_DIGITS && scale.unsigned_abs() <= PRECISION {
        return true;
    }
    let (Ok(double), Some(number)) = (text.parse::<f64>(), Decimal::parse(text)) else { return false };
    let is_same = |text: String| Decimal::parse(&text).and_then(|d| d.with_scale(scale)).as_ref() == Some(&number);
    is_same(format!("{double:e}")) || is_same(format!("{double:.*e}", precision.min(17) - 1))
}

#[derive(Debug)]
pub(super) struct Column {
    pub(super) name: String,
    declared: Option<ColumnType>,
    /// The types that hold all values so far, the preferred one first. Text holds any value and is not listed.
    candidates: Vec<ColumnType>,
    /// Most digits before the decimal point.
    whole_digits: i64,
    has_values: bool,
    /// Whether a value was a number or a boolean, or the first one was a date or a timestamp.
    has_typed_values: bool,
}

impl Column {
    pub(super) fn new(name: String, declared: Option<ColumnType>) -> Self {
        use ColumnType::{Boolean, Date, Double, Integer, Text, Timestamp};
        let decimal = ColumnType::Decimal { scale: 0 };
        let candidates = match declared {
            Some(Text) => Vec::new(),
            Some(ColumnType::Decimal { scale }) if scale > PRECISION => Vec::new(),
            Some(Integer) => vec![Integer, decimal],
            Some(declared) => vec![declared],
            None => {
                vec![Boolean, Integer, decimal, Double, Date, Timestamp { is_utc: true }, Timestamp { is_utc: false }]
            }
        };
        Self { name, declared, candidates, whole_digits: 0, has_values: false, has_typed_values: false }
    }

    /// Takes a scalar that is not null into account.
    pub(super) fn observe(&mut self, value: &Tree) {
        let (text, is_declared) = (value.scalar().unwrap_or_default(), self.declared.is_some());
        let number = if let Tree::Number(text) = value { digits(text) } else { None };
        self.candidates.retain_mut(|candidate| match (*candidate, number) {
            (ColumnType::Boolean, _) => matches!(value, Tree::Bool(_)),
            (ColumnType::Integer, _) => number.is_some() && candidate.integer(text).is_some(),
            (ColumnType::Decimal { scale }, Some((precision, own_scale))) => {
                let scale = scale.max(own_scale.max(0).unsigned_abs());
                *candidate = ColumnType::Decimal { scale };
                self.whole_digits = self.whole_digits.max(precision as i64 - i64::from(own_scale));
                self.whole_digits + i64::from(scale) <= i64::from(PRECISION)
            }
            (ColumnType::Double, Some(digits)) => is_double(text, digits),
            (ColumnType::Double, None) => matches!(text, "NaN" | "Infinity" | "-Infinity"),
            _ if !matches!(value, Tree::Text(_)) => false,
            (ColumnType::Timestamp { is_utc }, _) if !is_declared => {
                let has_zone = text.get(10..).is_some_and(|time| time.contains(['Z', 'z', '+', '-']));
                has_zone == is_utc && candidate.integer(text).is_some()
            }
            _ => candidate.integer(text).is_some(),
        });
        self.has_values = true;
        self.has_typed_values |= !matches!(value, Tree::Text(_)) || !self.candidates.is_empty();
    }

    pub(super) fn column_type(&self) -> ColumnType {
        match self.candidates.as_slice() {
            [ColumnType::Decimal { scale }, ColumnType::Double, ..] if *scale > MAX_INFERRED_SCALE => {
                ColumnType::Double
            }
            [first, ..] if self.has_values || self.declared.is_some() => *first,
            _ => ColumnType::Text,
        }
    }

    /// Whether the column is text only because no other type holds all of its values.
    pub(super) fn is_widened_to_text(&self) -> bool {
        self.candidates.is_empty() && self.declared.map_or(self.has_typed_values, |kind| kind != ColumnType::Text)
    }
}
