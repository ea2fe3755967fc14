//! Values in texts, as Java reads and writes them.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_connect_api::data::{DAY_MS, java};

use super::decimal;
use crate::time::{checked_timestamp, format_micros, iso_date, iso_micros, iso_timestamp, parse_time};
use crate::types::SqlType;
use crate::value::Value;

/// Reads the value of a column without parts. `None`: the text has another form.
pub(super) fn parse(sql_type: &SqlType, text: &str) -> Result<Option<Value>, String> {
    Ok(match sql_type {
        SqlType::Integer => text.parse().ok().map(Value::Integer),
        SqlType::Bigint => text.parse().ok().map(Value::Bigint),
        SqlType::Double => double(text).map(Value::Double),
        SqlType::Decimal { precision, scale } => Some(Value::Decimal(decimal::parse(text, *precision, *scale)?)),
        SqlType::Numeric => Some(Value::Decimal(decimal::numeric(text)?)),
        SqlType::TimestampMicros | SqlType::TimestampTz => match iso_micros(text) {
            Some((local, offset)) => {
                Some(checked_timestamp(Some(local - offset.unwrap_or(0))).map_err(|error| error.0)?)
            }
            None => decimal::scaled(text, 3).map(|(micros, _)| of_milliseconds(micros)).transpose()?,
        },
        SqlType::String => Some(Value::String(Arc::from(text))),
        SqlType::Bytes => match BASE64_STANDARD.decode(text) {
            Ok(bytes) => Some(Value::Bytes(bytes.into())),
            Err(_) => return Err("A BYTES value must be written in Base64".to_owned()),
        },
        SqlType::Time => text.parse().ok().map(time).transpose()?,
        SqlType::Date => text.parse().ok().map(date).transpose()?,
        SqlType::Timestamp => text.parse().ok().map(Value::Timestamp),
        SqlType::Boolean | SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_) => None,
    })
}

/// The timestamp of standard SQL for a number without a unit, which counts milliseconds. `micros` is 1,000 times that.
pub(super) fn of_milliseconds(micros: i128) -> Result<Value, String> {
    checked_timestamp(micros.try_into().ok()).map_err(|_| {
        format!(
            "A number in a TIMESTAMP column counts milliseconds, so {} is not in the years 1 to 9999. It looks like \
         microseconds or nanoseconds: declare the column as BIGINT, or use a format with schemas",
            micros / 1_000
        )
    })
}

/// Reads an ISO 8601 date or time, or a timestamp of ksqlDB, which is truncated to milliseconds.
pub(super) fn iso(sql_type: &SqlType, text: &str) -> Option<Value> {
    match sql_type {
        SqlType::Date => iso_date(text).map(Value::Date),
        SqlType::Time if text.contains(':') => {
            let is_exact = text.bytes().skip("00:00:00.000".len()).all(|digit| digit == b'0');
            parse_time(text).ok().filter(|_| is_exact).map(Value::Time)
        }
        SqlType::Timestamp => iso_timestamp(text).map(|(ms, _)| Value::Timestamp(ms)),
        _ => None,
    }
}

/// A time of day of milliseconds.
pub(super) fn time(ms: i64) -> Result<Value, String> {
    match i32::try_from(ms) {
        Ok(ms) if (0..=DAY_MS).contains(&ms.into()) => Ok(Value::Time(ms)),
        _ => Err(format!("A TIME counts milliseconds since midnight, so it cannot be negative or reach {DAY_MS}.")),
    }
}

/// A date of days since the Unix epoch.
pub(super) fn date(days: i64) -> Result<Value, String> {
    i32::try_from(days).map(Value::Date).map_err(|_| format!("{days} days is out of range for a date"))
}

/// Reads a `double`: blanks may surround it, and `d` or `f` may follow it.
pub(super) fn double(text: &str) -> Option<f64> {
    let text = text.trim_matches(|letter: char| letter <= ' ');
    match text.strip_prefix(['+', '-']).unwrap_or(text) {
        "NaN" => return Some(f64::NAN),
        "Infinity" => return Some(if text.starts_with('-') { f64::NEG_INFINITY } else { f64::INFINITY }),
        _ => {}
    }
    let digits = text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text);
    // Rust also parses words such as `inf` and `nan`, which Java refuses.
    let is_number = digits.bytes().all(|byte| !byte.is_ascii_alphabetic() || byte.eq_ignore_ascii_case(&b'e'));
    digits.parse().ok().filter(|_| is_number)
}

/// Writes a value without parts as `DELIMITED` has it. `None` for others, and for a null.
pub(super) fn write(sql_type: &SqlType, value: &Value) -> Option<String> {
    Some(match value {
        Value::Micros(micros) if *sql_type == SqlType::TimestampTz => format_micros(*micros) + "Z",
        Value::Boolean(value) => value.to_string(),
        Value::Integer(number) | Value::Time(number) | Value::Date(number) => number.to_string(),
        Value::Bigint(number) | Value::Timestamp(number) => number.to_string(),
        Value::Micros(micros) => format_micros(*micros),
        Value::Double(number) => java::double(*number),
        Value::Decimal(number) => number.to_plain_string(),
        Value::String(text) => text.as_ref().to_owned(),
        Value::Bytes(bytes) => BASE64_STANDARD.encode(bytes),
        Value::Null | Value::Array(_) | Value::Map(_) | Value::Struct(_) => return None,
    })
}

/// Whether a value has the type of its column. A null has every type.
pub(super) fn fits(sql_type: &SqlType, value: &Value) -> bool {
    matches!(
        (sql_type, value),
        (_, Value::Null)
            | (SqlType::Boolean, Value::Boolean(_))
            | (SqlType::Integer, Value::Integer(_))
            | (SqlType::Bigint, Value::Bigint(_))
            | (SqlType::Double, Value::Double(_))
            | (SqlType::Decimal { .. } | SqlType::Numeric, Value::Decimal(_))
            | (SqlType::TimestampMicros | SqlType::TimestampTz, Value::Micros(_))
            | (SqlType::String, Value::String(_))
            | (SqlType::Bytes, Value::Bytes(_))
            | (SqlType::Time, Value::Time(_))
            | (SqlType::Date, Value::Date(_))
            | (SqlType::Timestamp, Value::Timestamp(_))
            | (SqlType::Array(_), Value::Array(_))
            | (SqlType::Map(..), Value::Map(_))
            | (SqlType::Struct(_), Value::Struct(_))
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubles_are_those_of_java() {
        for (text, number) in [("1.5", 1.5), (" -2e3 ", -2_000.0), ("1d", 1.0), ("-Infinity", f64::NEG_INFINITY)] {
            assert_eq!(double(text), Some(number), "{text}");
        }
        assert!(double("NaN").unwrap().is_nan());
        for text in ["", "inf", "nan", "infinity", "1,5", "x"] {
            assert_eq!(double(text), None, "{text}");
        }
    }
}
