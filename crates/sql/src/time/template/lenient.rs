//! Parses text like PostgreSQL's `TO_TIMESTAMP`: any separator matches, and text or format may end early.

use std::ops::RangeInclusive;

use super::Template;
use crate::time::calendar::{Day, day_of_week, days_of_month, is_leap_year};
use crate::time::fields::Field;
use crate::time::pattern::Style;
use crate::time::{DAY_MICROS, TimeError, names};

/// What a part of a format matches.
#[derive(Debug, Clone, Copy)]
pub(super) enum Token {
    /// One optional character that is neither a letter nor a digit.
    Separator,
    /// This number of arbitrary characters.
    Text(usize),
    /// A pattern such as `YYYY`. With the prefix `FM`, it is not padded.
    Pattern { name: &'static str, is_padded: bool },
}

/// The number of digits of a numeric pattern.
fn width(pattern: &str) -> Option<usize> {
    match pattern {
        "YYYY" | "IYYY" => Some(4),
        "US" => Some(6),
        "DDD" | "MS" => Some(3),
        "ID" | "Q" => Some(1),
        "MONTH" | "MON" | "DAY" | "DY" | "AM" | "PM" => None,
        _ => Some(2),
    }
}

/// The value of a pattern at the start of a text, and its length in bytes.
fn value(pattern: &str, text: &str, has_fixed_width: bool) -> Option<(i64, usize)> {
    let Some(width) = width(pattern) else {
        let (field, style) = match pattern {
            "MONTH" => (Field::Month, Style::Full),
            "MON" => (Field::Month, Style::Short),
            "DAY" => (Field::DayOfWeek, Style::Full),
            "DY" => (Field::DayOfWeek, Style::Short),
            _ => (Field::HalfOfDay, Style::Short),
        };
        return names::value(field, style, text);
    };
    let digits = &text[..text.bytes().take_while(u8::is_ascii_digit).count()];
    let digits = if has_fixed_width { digits.get(..width)? } else { digits };
    let number = i64::from(digits.parse::<i32>().ok()?);
    let number = match (pattern, digits.len(), number) {
        // An abbreviated year is the one nearest to 2020.
        ("YY", ..4, ..70 | 100..520) => number + 2000,
        ("YY", ..4, 70..100) => number + 1900,
        ("YY", ..4, _) => number + 1000,
        // PostgreSQL rejects `MS` with more than three digits, but earlier releases accepted them.
        ("MS" | "US", ..) => format!("{digits:0<6.6}").parse().ok()?,
        _ => number,
    };
    Some((number, digits.len()))
}

/// The values that were read, each with its pattern.
struct Values(Vec<(&'static str, i64)>);

impl Values {
    fn has(&self, patterns: &[&str]) -> bool {
        self.0.iter().any(|(pattern, _)| patterns.contains(pattern))
    }

    /// The common value of equivalent patterns. The default is the start of the range.
    fn get(&self, patterns: &[&str], range: RangeInclusive<i64>) -> Result<i64, String> {
        let mut found = self.0.iter().filter(|(pattern, _)| patterns.contains(pattern));
        let Some((pattern, value)) = found.next() else { return Ok(*range.start()) };
        if found.any(|(_, other)| other != value) {
            return Err(format!("{pattern} has conflicting values"));
        }
        if range.contains(value) { Ok(*value) } else { Err(format!("{value} is out of range for {pattern}")) }
    }

    fn epoch_day(&self) -> Result<i64, String> {
        const YEAR: &[&str] = &["YYYY", "YY", "IYYY"];
        const MONTH: &[&str] = &["MM", "MON", "MONTH"];
        if !self.has(YEAR) {
            return Err("the year is missing".to_owned());
        }
        if self.has(&["IYYY", "IW"]) && (self.has(MONTH) || self.has(&["YYYY", "YY", "DD", "DDD"])) {
            return Err("ISO week patterns cannot be combined with calendar patterns".to_owned());
        }
        let year = self.get(YEAR, 1..=9_999)?;
        let first = Day { year, month: 1, day: 1 }.to_epoch();
        if self.has(&["IW"]) {
            // January 4 is always in the first week.
            let sunday_before = first + 3 - day_of_week(first + 3);
            return Ok(sunday_before + (self.get(&["IW"], 1..=53)? - 1) * 7 + self.get(&["ID", "DY", "DAY"], 1..=7)?);
        }
        if self.has(&["DDD"]) {
            return Ok(first + self.get(&["DDD"], 1..=365 + i64::from(is_leap_year(year)))? - 1);
        }
        let month = self.get(MONTH, 1..=12)?;
        Ok(Day { year, month, day: self.get(&["DD"], 1..=days_of_month(year, month))? }.to_epoch())
    }

    fn micros_of_day(&self) -> Result<i64, String> {
        const HOUR: &[&str] = &["HH24", "HH12", "HH"];
        let hour = if self.has(HOUR) && self.has(&["HH12", "HH", "AM", "PM"]) {
            self.get(HOUR, 1..=12)? % 12 + 12 * self.get(&["AM", "PM"], 0..=1)?
        } else {
            self.get(HOUR, 0..=23)?
        };
        let seconds = (hour * 60 + self.get(&["MI"], 0..=59)?) * 60 + self.get(&["SS"], 0..=59)?;
        Ok(seconds * 1_000_000 + self.get(&["MS", "US"], 0..=999_999)?)
    }
}

impl Template {
    /// Parses a text with a format of [`Self::postgresql`]. Returns microseconds. The text needs a year.
    pub(crate) fn parse_leniently(&self, text: &str) -> Result<i64, TimeError> {
        let timestamp =
            self.values(text).and_then(|values| Ok(values.epoch_day()? * DAY_MICROS + values.micros_of_day()?));
        timestamp.map_err(|cause| TimeError(format!("Cannot read '{text:.100}' with its format: {cause}")))
    }

    fn values(&self, text: &str) -> Result<Values, String> {
        let (mut values, mut rest) = (Vec::new(), text.trim());
        let mut tokens = self.0.iter().map(|piece| piece.token).peekable();
        while let Some(token) = tokens.next().filter(|_| !rest.is_empty()) {
            rest = match token {
                Token::Separator if rest.starts_with(' ') && matches!(tokens.peek(), Some(Token::Text(_))) => {
                    rest.trim_start()
                }
                Token::Separator => {
                    let trimmed = rest.trim_start();
                    trimmed.strip_prefix(|c: char| c.is_ascii_punctuation()).unwrap_or(trimmed)
                }
                Token::Text(count) => rest.char_indices().nth(count).map_or("", |(at, _)| &rest[at..]),
                Token::Pattern { name, is_padded } => {
                    let precedes_number =
                        matches!(tokens.peek(), Some(Token::Pattern { name, .. }) if width(name).is_some());
                    let start = rest.trim_start();
                    let (value, length) = value(name, start, is_padded && precedes_number)
                        .ok_or_else(|| format!("'{start:.20}' does not match {name}"))?;
                    values.push((name, value));
                    &start[length..]
                }
            };
        }
        Ok(Values(values))
    }
}
