//! Values as PostgreSQL writes and reads them.

use std::fmt::Write as _;

use bigdecimal::BigDecimal;

use crate::expression::{cast, decimal, to_text};
use crate::functions::FunctionError;
use crate::time::{
    DAY_MICROS, Interval, Span, checked_timestamp, exact_time, iso_date, microseconds, parse_local, postgres_clock,
    postgres_timestamp,
};
use crate::types::SqlType;
use crate::value::Value;

/// The text of a value that is not null. Maps and structs, which PostgreSQL lacks, have ksqlDB's.
pub(crate) fn standard_text(value: &Value, sql_type: &SqlType) -> String {
    match (value, sql_type) {
        (Value::Boolean(value), _) => if *value { "t" } else { "f" }.to_owned(),
        (Value::Double(number), _) if number.is_finite() => double_text(*number),
        (Value::Bytes(bytes), _) => bytes.iter().fold("\\x".to_owned(), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        }),
        (Value::Time(ms), _) => postgres_clock(u64::from(ms.unsigned_abs()) * 1_000),
        (_, SqlType::TimestampTz) if let Some(micros) = microseconds(value) => postgres_timestamp(micros) + "+00",
        (Value::Timestamp(_) | Value::Micros(_), _) if let Some(micros) = microseconds(value) => {
            postgres_timestamp(micros)
        }
        (Value::Array(elements), SqlType::Array(of)) => {
            format!("{{{}}}", Vec::from_iter(elements.iter().map(|one| element(one, of))).join(","))
        }
        (Value::Struct(_), _)
            if Interval::is_type(sql_type)
                && let Some(span) = Span::of(value) =>
        {
            span.to_string()
        }
        _ => to_text(value, sql_type),
    }
}

/// The nearest of the shortest numbers that are nearer to this double than to any other.
fn double_text(number: f64) -> String {
    let is_halfway = |text: &str| {
        let exact = |number: f64| BigDecimal::try_from(number).unwrap_or_default();
        let twice = text.parse::<BigDecimal>().unwrap_or_default().double();
        [number.next_down(), number.next_up()].into_iter().any(|other| exact(number) + exact(other) == twice)
    };
    let shortest = format!("{number:e}");
    let least = shortest.bytes().take_while(|byte| *byte != b'e').filter(u8::is_ascii_digit).count();
    let mut texts = (least - 1..17).map(|places| format!("{number:.places$e}"));
    let text = texts.find(|text| text.parse() == Ok(number) && (number.abs() < 1e15 || !is_halfway(text)));
    let text = text.unwrap_or(shortest);
    match text.split_once('e').map(|(digits, exponent)| (digits, exponent.parse::<i32>())) {
        Some((digits, Ok(exponent @ (..-4 | 15..)))) => format!("{digits}e{exponent:+03}"),
        _ if number == 0.0 => number.to_string(),
        _ => text.parse::<BigDecimal>().map_or(text, |digits| digits.to_plain_string()),
    }
}

fn element(value: &Value, sql_type: &SqlType) -> String {
    if value.is_null() {
        return "NULL".to_owned();
    }
    let text = standard_text(value, sql_type);
    let is_special = |c: char| matches!(c, '{' | '}' | ',' | '"' | '\\' | ' ' | '\t'..='\r');
    let needs_quotes = text.is_empty() || text.eq_ignore_ascii_case("null") || text.contains(is_special);
    if needs_quotes && !matches!(value, Value::Array(_)) {
        return format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    }
    text
}

/// Reads a text as a value of a type.
type Parse = fn(&str, &SqlType) -> Result<Value, FunctionError>;

fn invalid(text: &str, sql_type: &SqlType) -> FunctionError {
    FunctionError(format!("\"{text:.100}\" is not a valid {}", sql_type.base_name()))
}

pub(super) fn parser(to: &SqlType) -> Option<Parse> {
    Some(match to {
        SqlType::Boolean => boolean,
        SqlType::Integer => |text, to| text.trim_ascii().parse().map(Value::Integer).map_err(|_| invalid(text, to)),
        SqlType::Bigint => |text, to| text.trim_ascii().parse().map(Value::Bigint).map_err(|_| invalid(text, to)),
        SqlType::Double => double,
        SqlType::Decimal { .. } | SqlType::Numeric => |text, to| {
            let number = decimal::parse(text.trim_ascii())?;
            Ok(Value::Decimal(match *to {
                SqlType::Decimal { precision, scale } => decimal::round(&number, precision, scale)?,
                _ => decimal::numeric(number)?,
            }))
        },
        SqlType::Bytes => |text, to| bytes(text).map(|all| Value::Bytes(all.into())).ok_or_else(|| invalid(text, to)),
        SqlType::Time => |text, to| {
            let clock = Span::of_clock(text.trim_ascii()).filter(|clock| (0..DAY_MICROS).contains(&clock.micros));
            Ok(exact_time(clock.ok_or_else(|| invalid(text, to))?.micros)?)
        },
        SqlType::Date | SqlType::Timestamp | SqlType::TimestampMicros | SqlType::TimestampTz => instant,
        _ if *to == Span::sql_type() => |text, _| Ok(Span::parse(text)?.to_value()),
        SqlType::Array(element)
            if **element == SqlType::String || !matches!(**element, SqlType::Array(_)) && parser(element).is_some() =>
        {
            array
        }
        _ => return None,
    })
}

/// Reads an array with one dimension, such as `{1,NULL,"a b"}`.
fn array(text: &str, to: &SqlType) -> Result<Value, FunctionError> {
    let inner = text.trim_ascii().strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
    let (SqlType::Array(of), Some(inner)) = (to, inner) else { return Err(invalid(text, to)) };
    let (mut characters, mut elements) = (inner.trim_ascii().chars(), Vec::new());
    let mut has_more = !characters.as_str().is_empty();
    while has_more {
        // Quoted and escaped characters are kept, whereas other white space around an element is not.
        let (mut element, mut kept, mut is_quoted) = (String::new(), None, false);
        has_more = loop {
            match characters.next() {
                None if !is_quoted => break false,
                Some(',') if !is_quoted => break true,
                Some('"') => (is_quoted, kept) = (!is_quoted, Some(element.len())),
                Some('\\') => {
                    element.push(characters.next().ok_or_else(|| invalid(text, to))?);
                    kept = Some(element.len());
                }
                Some(other) if is_quoted || !matches!(other, '{' | '}') => {
                    element.extend((is_quoted || !element.is_empty() || !other.is_ascii_whitespace()).then_some(other));
                }
                _ => return Err(invalid(text, to)),
            }
        };
        element.truncate(element.trim_ascii_end().len().max(kept.unwrap_or(0)));
        elements.push(match (kept, parser(of)) {
            (None, _) if element.is_empty() => return Err(invalid(text, to)),
            (None, _) if element.eq_ignore_ascii_case("null") => Value::Null,
            (_, Some(parse)) => parse(&element, of)?,
            (_, None) => Value::string(element),
        });
    }
    Ok(Value::Array(elements.into()))
}

fn boolean(text: &str, to: &SqlType) -> Result<Value, FunctionError> {
    match text.trim_ascii().to_ascii_lowercase().as_str() {
        "1" | "on" => Ok(Value::Boolean(true)),
        "0" | "of" | "off" => Ok(Value::Boolean(false)),
        word => [true, false]
            .into_iter()
            .find(|truth| cast::is_short_for(word, *truth))
            .map(Value::Boolean)
            .ok_or_else(|| invalid(text, to)),
    }
}

pub(super) fn double(text: &str, to: &SqlType) -> Result<Value, FunctionError> {
    let number: f64 = text.trim_ascii().parse().map_err(|_| invalid(text, to))?;
    let has_digits = || text.split(['e', 'E']).next().is_some_and(|digits| digits.contains(|c| matches!(c, '1'..='9')));
    if (number.is_infinite() || number == 0.0) && has_digits() {
        return Err(FunctionError(format!("\"{text:.100}\" is out of range for DOUBLE")));
    }
    Ok(Value::Double(number))
}

/// Reads `\x4869`, or characters with the escapes `\\` and `\110`.
fn bytes(text: &str) -> Option<Vec<u8>> {
    let byte = |digits: &[u8], radix| {
        let digits = str::from_utf8(digits).ok().filter(|digits| digits.chars().all(|c| c.is_digit(radix)))?;
        u8::from_str_radix(digits, radix).ok()
    };
    if let Some(hex) = text.strip_prefix("\\x") {
        return hex.as_bytes().chunks(2).map(|pair| byte(pair, 16).filter(|_| pair.len() == 2)).collect();
    }
    let (mut bytes, mut rest) = (Vec::with_capacity(text.len()), text.as_bytes());
    loop {
        let (next, length) = match rest {
            [] => return Some(bytes),
            [b'\\', b'\\', ..] => (b'\\', 2),
            [b'\\', after @ ..] => (byte(after.get(..3)?, 8)?, 4),
            [plain, ..] => (*plain, 1),
        };
        bytes.push(next);
        rest = &rest[length..];
    }
}

fn instant(text: &str, to: &SqlType) -> Result<Value, FunctionError> {
    let (local, offset) = parse_local(text.trim_ascii()).ok_or_else(|| {
        FunctionError(format!("{}. Write it like '2026-03-14' or '2026-03-14 09:26:53.589'", invalid(text, to)))
    })?;
    match to {
        // Rounding the fraction must not change the day.
        SqlType::Date => Ok(Value::Date(
            text.trim_ascii().get(..10).and_then(iso_date).unwrap_or(local.div_euclid(DAY_MICROS) as i32),
        )),
        SqlType::Timestamp => Ok(Value::Timestamp((local - offset).div_euclid(1_000))),
        // PostgreSQL ignores the offset, and ksqlDB applies it.
        SqlType::TimestampMicros if offset != 0 => Err(FunctionError(format!(
            "\"{text:.100}\" has an offset, but TIMESTAMP has no time zone. Cast it to TIMESTAMPTZ, or remove the offset"
        ))),
        _ => Ok(checked_timestamp(Some(local - offset))?),
    }
}
