//! Literals: numbers, strings, booleans, null.

use std::str::FromStr as _;
use std::time::Duration;

use bigdecimal::BigDecimal;

use super::error::ParseError;
use super::lexer::Kind;
use super::variables::Replacement;
use super::{Parser, Result};
use crate::value::Value;

/// Maximum number of digits in a number.
const DIGITS_MAX: usize = 1000;

/// Units of time with their milliseconds. ksqlDB has no longer ones in windows.
const UNITS: [(&str, u64); 10] = [
    ("MILLISECONDS", 1),
    ("MILLISECOND", 1),
    ("SECONDS", 1000),
    ("SECOND", 1000),
    ("MINUTES", 60_000),
    ("MINUTE", 60_000),
    ("HOURS", 3_600_000),
    ("HOUR", 3_600_000),
    ("DAYS", 86_400_000),
    ("DAY", 86_400_000),
];

/// The value of a number, or why it has none.
pub(super) fn number(kind: Kind, text: &str) -> Result<Value, String> {
    let invalid = || format!("Cannot read {text} as a number");
    if text.len() > DIGITS_MAX {
        return Err(format!("a number has more than {DIGITS_MAX} digits"));
    }
    match kind {
        Kind::Float => match text.parse::<f64>() {
            Ok(value) if value.is_finite() => Ok(Value::Double(value)),
            Ok(_) => Err(format!("{text} is too large for type DOUBLE")),
            Err(_) => Err(invalid()),
        },
        Kind::Decimal => {
            let text = text.strip_suffix('.').unwrap_or(text);
            BigDecimal::from_str(text).map(Value::Decimal).map_err(|_| invalid())
        }
        _ => {
            let value: i64 = text.parse().map_err(|_| invalid())?;
            Ok(i32::try_from(value).map_or(Value::Bigint(value), Value::Integer))
        }
    }
}

/// A text or a name without its quotes.
pub(super) fn unquoted(text: &str) -> String {
    let mut inner = text.chars();
    let quote = inner.next().unwrap_or_default();
    inner.next_back();
    inner.as_str().replace(&format!("{quote}{quote}"), &quote.to_string())
}

/// The value of `E'…'`. `None` if an escape is invalid.
pub(super) fn unescaped(text: &str) -> Option<String> {
    let (mut rest, mut bytes) = (text.get(2..text.len() - 1)?, Vec::new());
    while let Some(at) = rest.find(['\\', '\'']) {
        bytes.extend(rest[..at].bytes());
        let mut after = rest[at + 1..].chars();
        let (first, tail) = (after.next()?, after.as_str());
        let digits = |text: &str, radix, most| {
            text.bytes().take(most).take_while(|byte| char::from(*byte).is_digit(radix)).count()
        };
        let (digits, radix, count) = match first {
            '0'..='7' => (&rest[at + 1..], 8, digits(&rest[at + 1..], 8, 3)),
            'x' => (tail, 16, digits(tail, 16, 2)),
            'u' => (tail, 16, 4),
            'U' => (tail, 16, 8),
            _ => (tail, 16, 0),
        };
        let number = || u32::from_str_radix(digits.get(..count)?, radix).ok();
        match first {
            'u' | 'U' => bytes.extend(char::from_u32(number()?)?.to_string().bytes()),
            _ if count > 0 => bytes.push(number()? as u8),
            _ if let Some(index) = "btnfr".find(first) => bytes.push([8, 9, 10, 12, 13][index]),
            _ => bytes.extend(first.to_string().bytes()),
        }
        rest = &digits[count..];
    }
    bytes.extend(rest.bytes());
    String::from_utf8(bytes).ok()
}

impl Parser<'_> {
    /// Whether a number comes next, with a minus or without.
    pub(super) fn is_number(&self) -> bool {
        let token = self.peek(usize::from(self.is(0, "-")));
        matches!(token.kind, Kind::Integer | Kind::Decimal | Kind::Float)
    }

    /// A number with its minus.
    pub(super) fn number(&mut self) -> Result<Value> {
        if !self.is_number() {
            return Err(self.expecting("a number"));
        }
        let sign = if self.is(0, "-") { "-" } else { "" };
        let token = self.peek(sign.len());
        let value = number(token.kind, &format!("{sign}{}", self.text_of(token))).map_err(|cause| self.invalid(cause));
        self.skip(sign.len() + 1);
        value
    }

    /// An integer that is not negative; the clause is for the error.
    pub(super) fn count<T: TryFrom<i64>>(&mut self, clause: &str) -> Result<T> {
        let start = self.current().start;
        let value = match self.number()? {
            Value::Integer(value) => Some(i64::from(value)),
            Value::Bigint(value) => Some(value),
            _ => None,
        };
        value
            .and_then(|value| T::try_from(value).ok())
            .ok_or_else(|| ParseError::invalid(self.text, start, format!("{clause} requires an integer")))
    }

    /// `10 SECONDS`.
    pub(super) fn duration(&mut self) -> Result<Duration> {
        let at_number = self.position;
        let count: u64 = self.count("a duration")?;
        let Some((_, unit)) = UNITS.iter().find(|(name, _)| self.is(0, name)) else {
            self.expected.extend(UNITS.iter().map(|(name, _)| *name).step_by(2));
            return Err(self.unexpected());
        };
        // Kafka counts milliseconds in 64 bits with a sign.
        let Some(milliseconds) = count.checked_mul(*unit).filter(|total| i64::try_from(*total).is_ok()) else {
            self.position = at_number;
            return Err(self.invalid("the duration is too long"));
        };
        self.advance();
        Ok(Duration::from_millis(milliseconds))
    }

    /// A literal.
    pub(super) fn literal(&mut self) -> Result<Value> {
        match self.literal_if()? {
            Some(value) => Ok(value),
            None if self.current().kind == Kind::Variable => match self.variable()? {
                Replacement::Literal(value) => Ok(value),
                Replacement::Name(_) => Err(self.not_replaceable("a literal")),
            },
            None => Err(self.expecting("a literal")),
        }
    }

    /// A literal, if one comes next.
    pub(super) fn literal_if(&mut self) -> Result<Option<Value>> {
        if self.current().kind == Kind::Text {
            return self.string().map(|text| Some(Value::string(text)));
        }
        if self.is_number() {
            return self.number().map(Some);
        }
        let words = [("NULL", Value::Null), ("TRUE", Value::Boolean(true)), ("FALSE", Value::Boolean(false))];
        let value = words.into_iter().find(|(word, _)| self.is(0, word)).map(|(_, value)| value);
        if value.is_some() {
            self.advance();
        }
        Ok(value)
    }
}
