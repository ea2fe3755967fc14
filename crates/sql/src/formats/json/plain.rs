//! Reads the objects that most programs write, and the states of aggregates, without `serde_json`: each member is the
//! next field and has a plain value.
//!
//! Every function returns `None` for any other text. [`super::read`] then reads all of it, or tells the error.

use super::shape::{Fields, Kind, Shape, matches};
use crate::types::SqlType;
use crate::value::Value;

/// Integers of so many digits fit 64 bits.
const SAFE_DIGITS: usize = 18;

/// The values of a text that is one object.
pub(super) fn row(fields: &Fields, text: &str) -> Option<Vec<Value>> {
    object(fields, text).filter(|(_, rest)| rest.is_empty()).map(|(values, _)| values)
}

/// A value, and the text after it.
type Read<'t, T> = Option<(T, &'t str)>;

fn object<'t>(fields: &Fields, text: &'t str) -> Read<'t, Vec<Value>> {
    if fields.has_twins {
        return None;
    }
    let (mut rest, mut values) = (text.strip_prefix('{')?, Vec::with_capacity(fields.names.len()));
    for (place, shape) in fields.shapes.iter().enumerate() {
        if place > 0 {
            rest = without_space(rest.strip_prefix(',')?);
        }
        let (value, after) = value(shape, without_space(after_name(fields, place, rest)?))?;
        values.push(value);
        rest = after;
    }
    Some((values, rest.strip_prefix('}')?))
}

/// Some programs write a space after each colon and comma.
fn without_space(text: &str) -> &str {
    text.strip_prefix(' ').unwrap_or(text)
}

/// The text after the name of a field and the colon.
fn after_name<'t>(fields: &Fields, place: usize, text: &'t str) -> Option<&'t str> {
    let (name, member) = (fields.names.get(place)?, fields.members.get(place)?);
    if text.as_bytes().starts_with(member) {
        return text.get(member.len()..);
    }
    // A member has two quotes and a colon more than the name, unless the name has escapes.
    let has_escapes = member.len() != name.len() + 3;
    let rest = text.strip_prefix('"')?;
    let found = rest.get(..name.len()).filter(|found| !has_escapes && matches(name, found).is_some())?;
    rest.get(found.len()..)?.strip_prefix("\":")
}

fn value<'t>(shape: &Shape, text: &'t str) -> Read<'t, Value> {
    if let Some(rest) = text.strip_prefix("null") {
        return Some((Value::Null, rest));
    }
    match (&shape.kind, &shape.sql_type) {
        (Kind::Struct(fields), _) => object(fields, text).map(|(values, rest)| (Value::Struct(values.into()), rest)),
        (Kind::Scalar, SqlType::String) => string(text),
        (Kind::Scalar, SqlType::Integer) => {
            integer(text).and_then(|(number, rest)| Some((Value::Integer(number.try_into().ok()?), rest)))
        }
        (Kind::Scalar, SqlType::Bigint) => integer(text).map(|(number, rest)| (Value::Bigint(number), rest)),
        (Kind::Scalar, SqlType::Timestamp) => integer(text).map(|(number, rest)| (Value::Timestamp(number), rest)),
        (Kind::Scalar, SqlType::Double) => double(text),
        (Kind::Scalar, SqlType::Boolean) => {
            let is_true = text.strip_prefix("true").map(|rest| (Value::Boolean(true), rest));
            is_true.or_else(|| Some((Value::Boolean(false), text.strip_prefix("false")?)))
        }
        _ => None,
    }
}

/// A string without escapes.
fn string(text: &str) -> Read<'_, Value> {
    let inner = text.strip_prefix('"')?;
    let end = inner.bytes().position(|byte| byte == b'"' || byte == b'\\' || byte < b' ')?;
    let rest = inner.get(end..)?.strip_prefix('"')?;
    Some((Value::string(inner.get(..end)?), rest))
}

/// An integer without an exponent. What follows it is no digit, so a fraction ends the reading at its point.
fn integer(text: &str) -> Read<'_, i64> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let count = digits.bytes().take_while(u8::is_ascii_digit).count();
    if count == 0 || count > SAFE_DIGITS || count > 1 && digits.starts_with('0') {
        return None;
    }
    let (digits, rest) = digits.split_at_checked(count)?;
    let magnitude = digits.bytes().fold(0, |number, digit| number * 10 + i64::from(digit - b'0'));
    Some((if text.starts_with('-') { -magnitude } else { magnitude }, rest))
}

/// A number as Java writes a `double`: digits, a point, digits, and an exponent if it is very large or small.
fn double(text: &str) -> Read<'_, Value> {
    let (_, rest) = integer(text)?;
    let rest = match rest.strip_prefix('.') {
        None => rest,
        Some(fraction) => after_digits(fraction)?,
    };
    let rest = match rest.strip_prefix(['e', 'E']) {
        None => rest,
        Some(exponent) => after_digits(exponent.strip_prefix(['+', '-']).unwrap_or(exponent))?,
    };
    let number = text.get(..text.len() - rest.len())?.parse().ok().filter(|number: &f64| number.is_finite())?;
    Some((Value::Double(number), rest))
}

/// The text after one digit or more.
fn after_digits(text: &str) -> Option<&str> {
    let rest = text.trim_start_matches(|letter: char| letter.is_ascii_digit());
    (rest.len() < text.len()).then_some(rest)
}
