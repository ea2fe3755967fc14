//! [`Interval`]: a number of months and a duration.
//!
//! ksqlDB's clients and formats have no interval type, so its SQL type is a `STRUCT`.

use super::calendar::{DAY_MS, Day, days_of_month};
use super::part::Part;
use super::{Span, TimeError, parse_time};
use crate::types::SqlType;
use crate::value::Value;

/// The length of a month where an interval is compared or divided, as in PostgreSQL.
const MONTH_MS: i64 = 30 * DAY_MS;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Interval {
    pub(crate) months: i32,
    pub(crate) ms: i64,
}

impl Interval {
    pub(crate) fn sql_type() -> SqlType {
        SqlType::structure([("MONTHS", SqlType::Integer), ("DAYS", SqlType::Bigint), ("MILLISECONDS", SqlType::Bigint)])
    }

    pub(crate) fn to_value(self) -> Value {
        Value::Struct(
            [Value::Integer(self.months), Value::Bigint(self.ms / DAY_MS), Value::Bigint(self.ms % DAY_MS)].into(),
        )
    }

    /// Whether a type is that of intervals, in ksqlDB's statements or in standard SQL.
    pub(crate) fn is_type(sql_type: &SqlType) -> bool {
        matches!(sql_type, SqlType::Struct(_)) && (*sql_type == Self::sql_type() || *sql_type == Span::sql_type())
    }

    /// Also reads a [`Span`], unless that has a fraction of a millisecond.
    pub(crate) fn of(value: &Value) -> Option<Self> {
        let Value::Struct(fields) = value else { return None };
        let [Value::Integer(months), Value::Bigint(days), Value::Bigint(ms), ref micros @ ..] = **fields else {
            return None;
        };
        let ms = days.checked_mul(DAY_MS)?.checked_add(ms)?;
        matches!(micros, [] | [Value::Bigint(0)]).then_some(Self { months, ms })
    }

    /// The length without the months.
    pub(crate) fn micros(self) -> i64 {
        self.ms.saturating_mul(1_000)
    }

    /// Reads a text such as `1 year 2 months`, `1.5h` or `3 days 04:05:06`.
    pub(crate) fn parse(text: &str) -> Result<Self, TimeError> {
        Self::parse_with(text, f64::round_ties_even)
    }

    /// `INTERVAL count unit`, in which only seconds and milliseconds can have a fraction.
    pub(crate) fn of_units(count: f64, unit: Part) -> Result<Self, TimeError> {
        let count = if matches!(unit, Part::Second | Part::Millisecond) { count } else { count.trunc() };
        unit.length()?.times(count).ok_or_else(TimeError::out_of_range)
    }

    /// As [`Self::parse`]. `round` converts a fraction of a quarter, year or decade to whole months.
    pub(crate) fn parse_with(text: &str, round: fn(f64) -> f64) -> Result<Self, TimeError> {
        let invalid = || TimeError(format!("Cannot read '{text:.100}' as an interval. Write it like '1 day 2 hours'."));
        let (mut sum, mut words) = (None::<Self>, text.split_whitespace());
        while let Some(word) = words.next() {
            let term = if word.contains(':') {
                Self::of_clock(word)
            } else {
                let (count, unit) = word.split_at(word.find(char::is_alphabetic).unwrap_or(word.len()));
                let unit = if unit.is_empty() { words.next().unwrap_or_default() } else { unit };
                Part::parse(unit).and_then(Part::length).ok().and_then(|one| {
                    let count: f64 = count.parse().ok()?;
                    match one.months {
                        ..=1 => one.times(count),
                        months => Self { months: 1, ms: 0 }.times(round(count * f64::from(months))),
                    }
                })
            };
            sum = Some(term.and_then(|term| sum.unwrap_or_default().plus(term)).ok_or_else(invalid)?);
        }
        sum.ok_or_else(invalid)
    }

    /// Unlike in a time of day, the hours have a sign and no limit.
    fn of_clock(text: &str) -> Option<Self> {
        let (hours, rest) = text.split_once(':')?;
        let ms = i64::from(hours.parse::<i32>().ok()?).abs() * 3_600_000
            + i64::from(parse_time(&format!("00:{rest}")).ok()?);
        Some(Self { months: 0, ms: if hours.starts_with('-') { -ms } else { ms } })
    }

    pub(crate) fn plus(self, other: Self) -> Option<Self> {
        Some(Self { months: self.months.checked_add(other.months)?, ms: self.ms.checked_add(other.ms)? })
    }

    /// `None` if a double cannot hold the milliseconds exactly.
    pub(crate) fn times(self, factor: f64) -> Option<Self> {
        let months = f64::from(self.months) * factor;
        let ms = (self.ms as f64 * factor + months.fract() * MONTH_MS as f64).round();
        (months.abs() <= f64::from(i32::MAX) && ms.abs() < 2_f64.powi(53))
            .then_some(Self { months: months as i32, ms: ms as i64 })
    }

    /// The milliseconds by which intervals are compared.
    pub(crate) fn nominal_ms(self) -> i64 {
        (i64::from(self.months) * MONTH_MS).saturating_add(self.ms)
    }

    /// Adds the months first. A day beyond the end of the resulting month becomes its last day.
    pub(crate) fn after(self, timestamp: i64) -> Option<i64> {
        let start = Day::from_epoch(timestamp.div_euclid(DAY_MS));
        let months = start.year * 12 + start.month - 1 + i64::from(self.months);
        let (year, month) = (months.div_euclid(12), months.rem_euclid(12) + 1);
        let day = Day { year, month, day: start.day.min(days_of_month(year, month)) };
        day.to_epoch().checked_mul(DAY_MS)?.checked_add(timestamp.rem_euclid(DAY_MS))?.checked_add(self.ms)
    }
}
