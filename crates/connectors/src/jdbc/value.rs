//! [`Cell`]: a value of a column, between Connect's data and the drivers.

use std::fmt::{self, Write};

use bytes::Bytes;
use ottla_connect_api::DataError;
use ottla_connect_api::data::{DAY_MS, Decimal, Logical, Moment, Schema, Type, Value};

/// Microseconds of a second.
pub(super) const SECOND_US: i64 = 1_000_000;
pub(super) const DAY_US: i64 = DAY_MS * 1_000;
/// PostgreSQL's timestamps `infinity` and `-infinity` in records: the milliseconds that its Java driver uses.
const INFINITY_MS: i64 = 9_223_372_036_825_200_000;
const MINUS_INFINITY_MS: i64 = -9_223_372_036_832_400_000;
/// The dates `infinity` and `-infinity` in change events. The JDBC source writes `i32::MAX` for the former.
const INFINITY_DAYS: i32 = 2_146_033_979;
const MINUS_INFINITY_DAYS: i32 = -2_147_472_691;

/// A value of a column, between Connect's data and the drivers.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Cell {
    /// No value.
    Null,
    /// `true` or `false`.
    Boolean(bool),
    /// A whole number of at most 64 bits.
    Whole(i64),
    /// 32 bits.
    Single(f32),
    /// 64 bits.
    Double(f64),
    /// A decimal number of any length.
    Decimal(Decimal),
    /// Text.
    Text(String),
    /// Bytes.
    Bytes(Bytes),
    /// Days since the Unix epoch.
    Date(i32),
    /// Microseconds of the day.
    Time(i64),
    /// Microseconds since the Unix epoch. `i64::MAX` and `i64::MIN` are `infinity` and `-infinity`.
    Timestamp(i64),
    /// Elements.
    Array(Vec<Cell>),
}

/// Whether a schema is that of change data capture for a `numeric` column without a scale.
pub(super) fn is_variable_decimal(schema: &Schema) -> bool {
    schema.name.as_deref() == Some("io.debezium.data.VariableScaleDecimal")
}

impl Cell {
    /// The value of a field.
    ///
    /// # Errors
    /// When no column takes it.
    pub(super) fn of(schema: &Schema, value: &Value) -> Result<Self, DataError> {
        if *value == Value::Null {
            return Ok(Self::Null);
        }
        if let Some(logical) = schema.logical() {
            return Self::of_logical(logical, value);
        }
        Ok(match value {
            Value::Boolean(value) => Self::Boolean(*value),
            Value::Int8(value) => Self::Whole(i64::from(*value)),
            Value::Int16(value) => Self::Whole(i64::from(*value)),
            Value::Int32(value) => Self::Whole(i64::from(*value)),
            Value::Int64(value) => Self::Whole(*value),
            Value::Float32(value) => Self::Single(*value),
            Value::Float64(value) => Self::Double(*value),
            Value::String(value) => Self::Text(value.clone()),
            Value::Bytes(value) => Self::Bytes(value.clone()),
            Value::Array(elements) => match &schema.kind {
                Type::Array(element) => {
                    Self::Array(elements.iter().map(|value| Self::of(element, value)).collect::<Result<_, _>>()?)
                }
                _ => return Err(DataError::new("the value is an array, but its schema is not")),
            },
            Value::Struct(parts) if is_variable_decimal(schema) => match &parts[..] {
                [Value::Int32(scale), Value::Bytes(bytes)] => {
                    return Self::of_logical(Logical::Decimal { scale: *scale }, &Value::Bytes(bytes.clone()));
                }
                _ => return Err(DataError::new("the value does not match its type VariableScaleDecimal")),
            },
            Value::Null | Value::Map(_) | Value::Struct(_) => {
                return Err(DataError::new(
                    "a map or struct cannot be stored in a column; expand a struct into columns of its own with the \
                     Flatten transformation, or exclude the field with ReplaceField",
                ));
            }
        })
    }

    fn of_logical(logical: Logical, value: &Value) -> Result<Self, DataError> {
        let cell = match (logical, value) {
            (Logical::Decimal { scale }, Value::Bytes(bytes)) => Decimal::from_bytes(bytes, scale).map(Self::Decimal),
            (Logical::Date, Value::Int32(days)) => Some(Self::Date(*days)),
            (Logical::Time, Value::Int32(ms)) => Some(Self::Time(i64::from(*ms) * 1_000)),
            (Logical::Timestamp, Value::Int64(ms)) => timestamp_us(*ms).map(Self::Timestamp),
            _ => None,
        };
        cell.ok_or_else(|| DataError::new(format!("the value does not match its type {logical:?}")))
    }

    /// The approximate number of bytes.
    pub(super) fn size(&self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            Self::Bytes(bytes) => bytes.len(),
            Self::Array(elements) => elements.iter().map(Self::size).sum(),
            _ => size_of::<u64>(),
        }
    }

    /// Writes the text from which PostgreSQL reads the value, whatever the type of its column. Null has none.
    pub(super) fn write_text(&self, out: &mut impl Write) -> fmt::Result {
        match self {
            Self::Null => Ok(()),
            Self::Boolean(value) => write!(out, "{value}"),
            Self::Whole(value) => write!(out, "{value}"),
            Self::Single(value) => write_float(out, f64::from(*value), value),
            Self::Double(value) => write_float(out, *value, value),
            Self::Decimal(value) => write_decimal(out, value),
            Self::Text(value) => out.write_str(value),
            Self::Bytes(bytes) => {
                out.write_str("\\x")?;
                bytes.iter().try_for_each(|byte| write!(out, "{byte:02x}"))
            }
            Self::Date(INFINITY_DAYS | i32::MAX) | Self::Timestamp(i64::MAX) => out.write_str("infinity"),
            Self::Date(MINUS_INFINITY_DAYS) | Self::Timestamp(i64::MIN) => out.write_str("-infinity"),
            Self::Date(days) => write_date(out, (*days).into(), None),
            Self::Time(us) => write_time(out, *us),
            Self::Timestamp(us) => write_date(out, us.div_euclid(DAY_US), Some(us.rem_euclid(DAY_US))),
            Self::Array(elements) => {
                for (place, element) in elements.iter().enumerate() {
                    out.write_char(if place == 0 { '{' } else { ',' })?;
                    element.write_element(out)?;
                }
                out.write_str(if elements.is_empty() { "{}" } else { "}" })
            }
        }
    }

    fn write_element(&self, out: &mut impl Write) -> fmt::Result {
        match self {
            Self::Null => out.write_str("NULL"),
            Self::Array(_) => out.write_str(&self.text()),
            _ => write!(out, "\"{}\"", self.text().replace('\\', "\\\\").replace('"', "\\\"")),
        }
    }

    /// The text of [`Self::write_text`].
    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        // Writing to a string does not fail.
        let _ = self.write_text(&mut text);
        text
    }
}

/// Converts the milliseconds of a record to the microseconds of [`Cell::Timestamp`].
pub(super) fn timestamp_us(ms: i64) -> Option<i64> {
    match ms {
        INFINITY_MS => Some(i64::MAX),
        MINUS_INFINITY_MS => Some(i64::MIN),
        _ => ms.checked_mul(1_000),
    }
}

/// The inverse of [`timestamp_us`].
pub(super) fn timestamp_ms(us: i64) -> i64 {
    match us {
        i64::MAX => INFINITY_MS,
        i64::MIN => MINUS_INFINITY_MS,
        _ => us.div_euclid(1_000),
    }
}

fn write_date(out: &mut impl Write, days: i64, time: Option<i64>) -> fmt::Result {
    let Moment { year, month, day, .. } = Moment::from_ms(days * DAY_MS);
    write!(out, "{:04}-{month:02}-{day:02}", if year > 0 { year } else { 1 - year })?;
    if let Some(us) = time {
        out.write_char(' ')?;
        write_time(out, us)?;
    }
    out.write_str(if year > 0 { "" } else { " BC" })
}

/// Writes 0.00000001 rather than 1E-8, because a text column stores these characters.
fn write_decimal(out: &mut impl Write, value: &Decimal) -> fmt::Result {
    // PostgreSQL's maximum scale bounds the number of zeros.
    match usize::try_from(value.scale()) {
        Ok(scale @ ..=16_383) if scale > value.precision() => {
            let unscaled = Decimal::from_bytes(&value.to_bytes(), 0).ok_or(fmt::Error)?.to_string();
            let sign = if unscaled.starts_with('-') { "-" } else { "" };
            write!(out, "{sign}0.{:0>scale$}", unscaled.trim_start_matches('-'))
        }
        Ok(_) => write!(out, "{value}"),
        Err(_) => write!(out, "{}", value.with_scale(0).as_ref().unwrap_or(value)),
    }
}

/// Writes a number as PostgreSQL prints a double, because a text column stores these characters.
fn write_float(out: &mut impl Write, value: f64, digits: impl fmt::Display + fmt::LowerExp) -> fmt::Result {
    match value {
        _ if value.is_nan() => out.write_str("NaN"),
        f64::INFINITY => out.write_str("Infinity"),
        f64::NEG_INFINITY => out.write_str("-Infinity"),
        _ if value == 0.0 || (1e-4..1e15).contains(&value.abs()) => write!(out, "{digits}"),
        _ => {
            let text = format!("{digits:e}");
            let (mantissa, exponent) = text.split_once('e').ok_or(fmt::Error)?;
            write!(out, "{mantissa}e{:+03}", exponent.parse::<i32>().map_err(|_| fmt::Error)?)
        }
    }
}

fn write_time(out: &mut impl Write, us: i64) -> fmt::Result {
    out.write_str(if us < 0 { "-" } else { "" })?;
    let us = us.saturating_abs();
    let seconds = us / SECOND_US;
    write!(out, "{:02}:{:02}:{:02}.{:06}", seconds / 3_600, seconds / 60 % 60, seconds % 60, us % SECOND_US)
}

/// Reads `2026-12-22`, with a time of day such as `10:11:12.5` after a blank or a `T`, as microseconds since the Unix
/// epoch in UTC.
pub(super) fn parse_timestamp(text: &str) -> Option<i64> {
    let text = text.trim().trim_end_matches('Z');
    let (date, time) = text.split_once([' ', 'T']).unwrap_or((text, ""));
    let mut parts = date.splitn(3, '-');
    let (year, month, day) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    let is_date = (0..=9_999).contains(&year) && (1..=12).contains(&month) && (1..=31).contains(&day);
    let us = if time.is_empty() { 0 } else { parse_time(time)? };
    is_date.then(|| Moment { year, month, day, ms: 0 }.to_ms() * 1_000 + us)
}

/// Reads `10:11`, `10:11:12` or `10:11:12.013` as microseconds of the day.
pub(super) fn parse_time(text: &str) -> Option<i64> {
    let mut parts = text.splitn(3, ':');
    let (hours, minutes): (i64, i64) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    let (seconds, fraction) = parts.next().map_or(("0", ""), |part| part.split_once('.').unwrap_or((part, "")));
    let seconds: i64 = seconds.parse().ok()?;
    let is_time = (0..24).contains(&hours) && (0..60).contains(&minutes) && (0..60).contains(&seconds);
    let is_fraction = fraction.bytes().all(|digit| digit.is_ascii_digit());
    let us: i64 = format!("{fraction:0<6}").get(..6)?.parse().ok().filter(|_| is_fraction)?;
    is_time.then_some((hours * 3_600 + minutes * 60 + seconds) * SECOND_US + us)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn values_have_the_text_that_postgresql_reads() {
        let cases = [
            (Cell::Boolean(true), "true"),
            (Cell::Whole(-7), "-7"),
            (Cell::Double(1e300), "1e+300"),
            (Cell::Single(0.1), "0.1"),
            (Cell::Double(f64::NEG_INFINITY), "-Infinity"),
            (Cell::Decimal(Decimal::parse("-12.50").unwrap()), "-12.50"),
            (Cell::Bytes(vec![0, 255].into()), "\\x00ff"),
            (Cell::Date(-1), "1969-12-31"),
            (Cell::Time(3_723_000_004), "01:02:03.000004"),
            (Cell::Timestamp(-1), "1969-12-31 23:59:59.999999"),
            (Cell::Array(vec![Cell::Whole(1), Cell::Null, Cell::Text("a\"b\\".to_owned())]), r#"{"1",NULL,"a\"b\\"}"#),
            (Cell::Array(Vec::new()), "{}"),
        ];
        for (cell, text) in cases {
            assert_eq!(cell.text(), text);
        }
    }

    #[test]
    fn logical_types_keep_their_meaning_and_structs_are_refused() {
        let decimal = Logical::Decimal { scale: 2 }.schema();
        let number = Cell::of(&decimal, &Value::Bytes(vec![4, 226].into()));
        assert_eq!(number.unwrap().text(), "12.50");
        assert_eq!(Cell::of(&Logical::Time.schema(), &Value::Int32(5)), Ok(Cell::Time(5_000)));
        assert!(Cell::of(&Logical::Timestamp.schema(), &Value::Int64(i64::MAX)).is_err());
        let nested = Schema::new(Type::Map(Arc::new(Schema::new(Type::String)), Arc::new(Schema::new(Type::String))));
        assert!(Cell::of(&nested, &Value::Map(Vec::new())).unwrap_err().to_string().contains("Flatten"));
    }

    #[test]
    fn timestamps_are_read_as_they_are_written() {
        for us in [0, -1, 1_782_000_000_123_456, -3_000_000_000_000_000] {
            assert_eq!(parse_timestamp(&Cell::Timestamp(us).text()), Some(us));
        }
        assert_eq!(parse_timestamp("1970-01-02"), Some(DAY_US));
        assert_eq!(parse_timestamp("1970-01-01T00:01Z"), Some(60 * SECOND_US));
        for text in ["", "x", "1970-13-01", "1970-01-01 25:00", "1970-01-01 00:00:00.x", "1970-01", "99999-01-01"] {
            assert_eq!(parse_timestamp(text), None, "{text}");
        }
    }
}
