//! [`Span`]: the interval of standard SQL. As in PostgreSQL, hours never become days, nor days months.

use std::fmt;

use super::micros::{DAY_MICROS, postgres_clock};
use super::{Interval, Part, TimeError};
use crate::types::SqlType;
use crate::value::Value;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) months: i32,
    pub(crate) days: i32,
    pub(crate) micros: i64,
}

/// Whether a date part is the microsecond, which [`Part`] lacks.
pub(crate) fn is_microsecond(part: &str) -> bool {
    ["microsecond", "microseconds", "us", "usec", "usecs"].iter().any(|name| name.eq_ignore_ascii_case(part))
}

/// The integer part of a number, if `T` holds it.
fn whole<T: TryFrom<i128>>(number: f64) -> Option<T> {
    T::try_from(number as i128).ok().filter(|_| number.is_finite())
}

impl Span {
    /// The fields of an [`Interval`], and the microseconds that remain.
    pub(crate) fn sql_type() -> SqlType {
        let fields = ["DAYS", "MILLISECONDS", "MICROSECONDS"].map(|name| (name, SqlType::Bigint));
        SqlType::structure([("MONTHS", SqlType::Integer)].into_iter().chain(fields))
    }

    pub(crate) fn to_value(self) -> Value {
        let [days, ms, micros] = [self.days.into(), self.micros / 1_000, self.micros % 1_000].map(Value::Bigint);
        Value::Struct([Value::Integer(self.months), days, ms, micros].into())
    }

    /// Also reads the value of an [`Interval`].
    pub(crate) fn of(value: &Value) -> Option<Self> {
        let Value::Struct(fields) = value else { return None };
        let (months, days, ms, micros) = match **fields {
            [Value::Integer(months), Value::Bigint(days), Value::Bigint(ms)] => (months, days, ms, 0),
            [Value::Integer(months), Value::Bigint(days), Value::Bigint(ms), Value::Bigint(micros)] => {
                (months, days, ms, micros)
            }
            _ => return None,
        };
        Some(Self { months, days: days.try_into().ok()?, micros: ms.checked_mul(1_000)?.checked_add(micros)? })
    }

    /// The difference of two timestamps, with days of 24 hours.
    pub(crate) fn of_elapsed(micros: i64) -> Self {
        Self { months: 0, days: (micros / DAY_MICROS) as i32, micros: micros % DAY_MICROS }
    }

    /// Reads a text such as `1 year 2 months`, `1.5h` or `3 days 04:05:06 ago`.
    pub(crate) fn parse(text: &str) -> Result<Self, TimeError> {
        let (mut sum, mut words) = (None::<Self>, text.split_whitespace().peekable());
        let invalid = || TimeError(format!("Cannot read '{text:.100}' as an interval. Write it like '1 day 2 hours'."));
        while let Some(word) = words.next() {
            let (count, unit) = word.split_at(word.find(char::is_alphabetic).unwrap_or(word.len()));
            let term = match (unit, words.peek()) {
                ("ago", None) if count.is_empty() => return sum.and_then(Self::negated).ok_or_else(invalid),
                _ if word.contains(':') => Self::of_clock(word),
                ("", None) => Self::of_term(count, "second"),
                ("", Some(next)) if next.contains(':') => Self::of_term(count, "day"),
                ("", Some(_)) => words.next().and_then(|unit| Self::of_term(count, unit)),
                _ => Self::of_term(count, unit),
            };
            sum = Some(term.and_then(|term| sum.unwrap_or_default().plus(term)).ok_or_else(invalid)?);
        }
        sum.ok_or_else(invalid)
    }

    /// `INTERVAL count unit`, in which only seconds and smaller units can have a fraction.
    pub(crate) fn of_units(count: f64, unit: &str) -> Result<Self, TimeError> {
        let has_fraction = is_microsecond(unit) || matches!(Part::parse(unit)?, Part::Second | Part::Millisecond);
        let count = if has_fraction { count } else { count.trunc() };
        Self::of_term(&count.to_string(), unit).ok_or_else(TimeError::out_of_range)
    }

    /// A fraction of a unit becomes smaller units, but that of a year only whole months.
    fn of_term(count: &str, unit: &str) -> Option<Self> {
        let (integer, digits) = count.split_once('.').unwrap_or((count, ""));
        let sign = if integer.starts_with('-') { "-" } else { "" };
        let fraction: f64 = format!("{sign}0.{digits}").parse().ok()?;
        let is_bare = matches!(integer, "" | "-" | "+") && !digits.is_empty();
        let integer: i64 = if is_bare { 0 } else { integer.parse().ok()? };
        // PostgreSQL rounds half a microsecond toward zero here.
        let micros = |exact: f64| exact as i64 + if exact.fract().abs() > 0.5 { exact.signum() as i64 } else { 0 };
        let of_days =
            |days: f64| Self { months: 0, days: days as i32, micros: micros(days.fract() * DAY_MICROS as f64) };
        let of_micros = |length: i64| {
            let micros = integer.checked_mul(length)?.checked_add(micros(fraction * length as f64))?;
            Some(Self { micros, ..Self::default() })
        };
        if is_microsecond(unit) {
            return of_micros(1);
        }
        let unit = Part::parse(unit).ok()?.length().ok()?;
        let times = |length: i32| i32::try_from(integer).ok()?.checked_mul(length);
        match (unit.months, (unit.micros() / DAY_MICROS) as i32) {
            (0, 0) => of_micros(unit.micros()),
            (0, days) => Self { days: times(days)?, ..Self::default() }.plus(of_days(fraction * f64::from(days))),
            (1, _) => Self { months: times(1)?, ..Self::default() }.plus(of_days(fraction * 30.0)),
            (months, _) => {
                let months = times(months)?.checked_add((fraction * f64::from(months)).round_ties_even() as i32)?;
                Some(Self { months, ..Self::default() })
            }
        }
    }

    /// Reads `4:05` or `-104:05:06.7`.
    pub(crate) fn of_clock(text: &str) -> Option<Self> {
        let (hours, rest) = text.strip_prefix(['-', '+']).unwrap_or(text).split_once(':')?;
        let (minutes, seconds) = rest.split_once(':').unwrap_or((rest, "0"));
        let seconds = Some(seconds).filter(|text| text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.')))?;
        let seconds = seconds.parse::<f64>().ok().filter(|seconds| *seconds < 60.0)?;
        let minutes = minutes.parse::<u8>().ok().filter(|minutes| *minutes < 60)?;
        let minutes = i64::from(hours.parse::<u32>().ok()?) * 60 + i64::from(minutes);
        let micros = minutes.checked_mul(60_000_000)?.checked_add((seconds * 1e6).round_ties_even() as i64)?;
        Some(Self { micros: if text.starts_with('-') { -micros } else { micros }, ..Self::default() })
    }

    pub(crate) fn plus(self, other: Self) -> Option<Self> {
        let (months, days) = (self.months.checked_add(other.months)?, self.days.checked_add(other.days)?);
        Some(Self { months, days, micros: self.micros.checked_add(other.micros)? })
    }

    pub(crate) fn negated(self) -> Option<Self> {
        let (months, days) = (self.months.checked_neg()?, self.days.checked_neg()?);
        Some(Self { months, days, micros: self.micros.checked_neg()? })
    }

    /// Multiplies or divides each field. A fraction of a month becomes days, and one of a day microseconds.
    pub(crate) fn scaled(self, scale: impl Fn(f64) -> f64) -> Option<Self> {
        let rounded = |number: f64| (number * 1e6).round_ties_even() / 1e6;
        let (months, days) = (scale(self.months.into()), scale(self.days.into()));
        let more_days = rounded(months.fract() * 30.0);
        let seconds = rounded((days.fract() + more_days.fract()) * 86_400.0);
        Some(Self {
            months: whole(months)?,
            days: whole(days.trunc() + more_days.trunc() + (seconds / 86_400.0).trunc())?,
            micros: whole((scale(self.micros as f64) + seconds % 86_400.0 * 1e6).round_ties_even())?,
        })
    }

    /// The microseconds by which intervals are compared. A month has 30 days.
    pub(crate) fn length(self) -> i128 {
        (i128::from(self.months) * 30 + i128::from(self.days)) * i128::from(DAY_MICROS) + i128::from(self.micros)
    }

    /// Adds the interval to a timestamp.
    pub(crate) fn after(self, timestamp: i64) -> Option<i64> {
        let ms = Interval { months: self.months, ms: 0 }.after(timestamp.div_euclid(1_000))?;
        let start = ms.checked_mul(1_000)?.checked_add(timestamp.rem_euclid(1_000))?;
        start.checked_add(i64::from(self.days).checked_mul(DAY_MICROS)?)?.checked_add(self.micros)
    }
}

/// As PostgreSQL writes it, such as `1 year -2 days +03:00:00`.
impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut parts, mut follows_minus) = (Vec::new(), false);
        let sign = |is_minus: bool, follows_minus: bool| match (is_minus, follows_minus) {
            (true, _) => "-",
            (false, true) => "+",
            (false, false) => "",
        };
        for (count, unit) in [(self.months / 12, "year"), (self.months % 12, "mon"), (self.days, "day")] {
            if count != 0 {
                let plural = if count == 1 { "" } else { "s" };
                parts.push(format!("{}{} {unit}{plural}", sign(count < 0, follows_minus), count.unsigned_abs()));
                follows_minus = count < 0;
            }
        }
        if self.micros != 0 || parts.is_empty() {
            let clock = postgres_clock(self.micros.unsigned_abs());
            parts.push(format!("{}{clock}", sign(self.micros < 0, follows_minus)));
        }
        f.write_str(&parts.join(" "))
    }
}
