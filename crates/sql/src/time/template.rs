//! [`Template`]: the formats of PostgreSQL's `TO_CHAR` and of DuckDB's `STRFTIME`, translated for `jiff`.

mod lenient;

use jiff::fmt::strtime::{self, BrokenDownTime};
use jiff::{Timestamp, tz};

use super::TimeError;
use super::names::starts_with_ignoring_case;
use lenient::Token;

/// The maximum length of a format, which is translated for each row.
const MAX_BYTES: usize = 1_000;

/// PostgreSQL's patterns, each before its prefixes. An empty specifier is not supported.
#[rustfmt::skip]
const PATTERNS: [(&str, &str); 25] = [
    ("YYYY", "Y"), ("YYY", ""), ("YY", "y"), ("IYYY", "G"), ("IW", "V"), ("IDDD", ""), ("ID", "u"), ("Q", "q"),
    ("MONTH", "B"), ("MON", "b"), ("MM", "m"), ("DAY", "A"), ("DY", "a"), ("DDD", "j"), ("DD", "d"),
    ("HH24", "H"), ("HH12", "I"), ("HH", "I"), ("MI", "M"), ("SSSS", ""), ("SS", "S"), ("MS", "3f"), ("US", "6f"),
    ("AM", "p"), ("PM", "p"),
];
/// The specifiers that mean the same in DuckDB and in `jiff`.
const SPECIFIERS: &str = "aAbBdGHIjmMpSTuUVwWyY%";

#[derive(Debug)]
struct Piece {
    format: String,
    /// PostgreSQL pads the names of months and days with spaces.
    width: usize,
    is_lowercase: bool,
    token: Token,
}

/// A format for timestamps in UTC.
#[derive(Debug, Default)]
pub(crate) struct Template(Vec<Piece>);

fn bounded(text: &str) -> Result<&str, TimeError> {
    if text.len() > MAX_BYTES { Err(TimeError(format!("A format is limited to {MAX_BYTES} bytes."))) } else { Ok(text) }
}

impl Template {
    fn push(&mut self, format: String, token: Token) {
        self.0.push(Piece { format, width: 0, is_lowercase: false, token });
    }

    /// Reads a format such as `YYYY-MM-DD HH24:MI`.
    pub(crate) fn postgresql(text: &str) -> Result<Self, TimeError> {
        let (mut template, mut rest) = (Self::default(), bounded(text)?);
        while let Some(first) = rest.chars().next() {
            if !first.is_ascii_alphabetic() {
                let literal;
                (literal, rest) = match rest.strip_prefix('"') {
                    Some(quoted) => quoted.split_once('"').unwrap_or((quoted, "")),
                    None => rest.split_at(first.len_utf8()),
                };
                let is_separator = first != '"' && (first.is_ascii_punctuation() || first.is_ascii_whitespace());
                let token = if is_separator { Token::Separator } else { Token::Text(literal.chars().count()) };
                template.push(literal.replace('%', "%%"), token);
                continue;
            }
            let is_padded = !starts_with_ignoring_case(rest, "FM");
            rest = if is_padded { rest } else { &rest[2..] };
            let found = PATTERNS.iter().find(|(pattern, _)| starts_with_ignoring_case(rest, pattern));
            let Some((pattern, specifier)) = found.filter(|(_, specifier)| !specifier.is_empty()) else {
                let known = PATTERNS.iter().filter(|(_, specifier)| !specifier.is_empty()).map(|(pattern, _)| *pattern);
                return Err(TimeError(format!(
                    "The format has an unsupported pattern at '{rest}'. Use {}, and put text in double quotes.",
                    Vec::from_iter(known).join(", ")
                )));
            };
            let written;
            (written, rest) = rest.split_at(pattern.len());
            let flag = match *specifier {
                "B" | "b" | "A" | "a" | "p" if written == *pattern => "^",
                "B" | "b" | "A" | "a" | "p" | "3f" | "6f" => "",
                _ if is_padded => "",
                _ => "-",
            };
            let width = if is_padded && matches!(*specifier, "B" | "A") { "September".len() } else { 0 };
            let is_lowercase = written.starts_with(char::is_lowercase);
            let token = Token::Pattern { name: pattern, is_padded };
            template.0.push(Piece { format: format!("%{flag}{specifier}"), width, is_lowercase, token });
        }
        Ok(template)
    }

    /// Reads a format such as `%Y-%m-%d %H:%M`.
    pub(crate) fn strftime(text: &str) -> Result<Self, TimeError> {
        let (mut format, mut characters) = (String::new(), bounded(text)?.chars().peekable());
        while let Some(character) = characters.next() {
            format.push(character);
            if character != '%' {
                continue;
            }
            format.extend(characters.next_if_eq(&'-'));
            match characters.next().unwrap_or(' ') {
                'g' => format.push_str("3f"),
                'f' => format.push_str("6f"),
                'z' => format.push_str(":::z"),
                'x' => format.push('F'),
                'X' => format.push('T'),
                'c' => format.push_str("F %T"),
                same if SPECIFIERS.contains(same) => format.push(same),
                other => return Err(TimeError(format!("The format '{text}' has the unsupported specifier %{other}."))),
            }
        }
        Ok(Self(vec![Piece { format, width: 0, is_lowercase: false, token: Token::Text(0) }]))
    }

    /// Prints a timestamp of microseconds.
    pub(crate) fn print(&self, timestamp: i64) -> Result<String, TimeError> {
        let time = BrokenDownTime::from(Timestamp::from_microsecond(timestamp).map_err(|_| TimeError::out_of_range())?);
        let piece = |Piece { format, width, is_lowercase, .. }: &Piece| {
            let text = time.to_string(format).map_err(|error| TimeError(error.to_string()))?;
            Ok(format!("{:width$}", if *is_lowercase { text.to_lowercase() } else { text }))
        };
        self.0.iter().map(piece).collect()
    }

    /// Returns microseconds. The text needs a year. The other fields default to their first value.
    pub(crate) fn parse(&self, text: &str) -> Result<i64, TimeError> {
        let format: String = self.0.iter().map(|piece| piece.format.as_str()).collect();
        let read = || {
            // An offset can have a colon or not.
            let mut time = strtime::parse(&format, text.trim())
                .or_else(|_| strtime::parse(format.replace("%:::z", "%z"), text.trim()))?;
            if time.day_of_year().is_none()
                && time.sunday_based_week().or(time.monday_based_week()).or(time.iso_week()).is_none()
            {
                time.set_month(time.month().or(Some(1)))?;
                time.set_day(time.day().or(Some(1)))?;
            }
            time.offset().unwrap_or(tz::Offset::UTC).to_timestamp(time.to_datetime()?)
        };
        let timestamp =
            read().map_err(|error| TimeError(format!("Cannot read '{text:.100}' with its format: {error}")))?;
        Ok(timestamp.as_nanosecond().div_euclid(1_000) as i64)
    }
}
