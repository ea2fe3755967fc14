//! Dates and times in the extended format of ISO 8601, such as `2026-01-31T12:30:00Z`.

use std::fmt;

use crate::calendar::{DAY_MS, Day, days_of_month};

/// Parses a date with an optional time and offset, in milliseconds since the Unix epoch. The default offset is UTC.
#[must_use]
pub fn parse(text: &str) -> Option<i64> {
    let (text, offset_ms) = split_offset(text)?;
    let (date, time) = text.split_once(['T', 't', ' ']).unwrap_or((text, "00:00"));
    // A shorter year is a typing error, or a date in another order.
    let [year, month, day] = numbers(date, '-').filter(|_| date.find('-') == Some(4))?;
    let (time, fraction) = time.split_once('.').unwrap_or((time, ""));
    // Only seconds can have a fraction: `12:30.5` can mean 12:30:30 or be a typing error.
    let without_seconds = || numbers(&format!("{time}:00"), ':').filter(|_| fraction.is_empty());
    let [hour, minute, second] = numbers(time, ':').or_else(without_seconds)?;
    let is_time = (0..24).contains(&hour) && (0..60).contains(&minute) && (0..60).contains(&second);
    if !is_time || fraction.len() > 9 || !fraction.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let ms: i64 = format!("{fraction:0<3}").get(..3)?.parse().ok()?;
    let since_midnight = ((hour * 60 + minute) * 60 + second) * 1000 + ms;
    Some(day_of(year, month, day)? * DAY_MS + since_midnight - offset_ms)
}

/// Splits a time from its offset: `Z`, `+01:00`, `-0230`, or none for UTC.
fn split_offset(text: &str) -> Option<(&str, i64)> {
    let time_at = text.find(['T', 't', ' ']).unwrap_or(text.len());
    let Some(at) = text[time_at..].find(['+', '-']).map(|at| time_at + at) else {
        return Some((text.strip_suffix(['Z', 'z']).unwrap_or(text), 0));
    };
    let (time, offset) = text.split_at(at);
    let digits = offset.get(1..)?;
    let [hours, minutes] = match digits.len() {
        _ if digits.split_once(':').is_some_and(|(_, minutes)| minutes.len() == 2) => numbers(digits, ':')?,
        2 => numbers(&format!("{digits}:00"), ':')?,
        4 => numbers(digits, ':').map(|[both]| [both / 100, both % 100])?,
        _ => return None,
    };
    let minute_ms = if offset.starts_with('-') { -60_000 } else { 60_000 };
    (hours < 24 && minutes < 60).then(|| (time, (hours * 60 + minutes) * minute_ms))
}

fn numbers<const N: usize>(text: &str, separator: char) -> Option<[i64; N]> {
    let parts: Option<Vec<i64>> = text
        .split(separator)
        .map(|part| part.parse().ok().filter(|_| part.bytes().all(|b| b.is_ascii_digit())))
        .collect();
    parts?.try_into().ok()
}

/// Counts the days from 1970-01-01 to a date, in the proleptic Gregorian calendar. `None` for a date that does not
/// exist.
fn day_of(year: i64, month: i64, day: i64) -> Option<i64> {
    let exists = matches!((year, month), (1..=9999, 1..=12)) && (1..=days_of_month(year, month)).contains(&day);
    exists.then(|| Day { year, month, day }.to_epoch())
}

/// Milliseconds since the Unix epoch, shown as UTC.
#[derive(Debug, Clone, Copy)]
pub struct Utc(pub i64);

impl fmt::Display for Utc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Day { year, month, day } = Day::from_epoch(self.0.div_euclid(DAY_MS));
        let ms = self.0.rem_euclid(DAY_MS);
        let (hour, minute, second) = (ms / 3_600_000, ms / 60_000 % 60, ms / 1000 % 60);
        write!(f, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:03}Z", ms % 1000)
    }
}

/// Formats seconds since the Unix epoch, such as `2026-01-31T12:30:00Z`. Times before 1970 or after 9999 are clamped.
#[must_use]
pub fn format_seconds(seconds: i64) -> String {
    const END_OF_9999_S: i64 = 253_402_300_799;
    Utc(seconds.clamp(0, END_OF_9999_S) * 1000).to_string().replace(".000", "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_has_one_date() {
        for day in (-200_000..200_000).step_by(61) {
            let Day { year, month, day: day_of_month } = Day::from_epoch(day);
            assert_eq!(day_of(year, month, day_of_month), Some(day));
        }
    }

    #[test]
    fn each_offset_is_applied_exactly_or_rejected() {
        for (sign, factor) in [('+', -60_000), ('-', 60_000)] {
            for (hours, minutes) in (0..100).flat_map(|hours| (0..100).map(move |minutes| (hours, minutes))) {
                let expected = (hours < 24 && minutes < 60).then_some((hours * 60 + minutes) * factor);
                let with = |offset: String| parse(&format!("1970-01-01T00:00{sign}{offset}"));
                assert_eq!(with(format!("{hours:02}:{minutes:02}")), expected);
                assert_eq!(with(format!("{hours:02}{minutes:02}")), expected);
                assert_eq!(with(format!("{hours:02}")), (hours < 24).then_some(hours * 60 * factor));
                assert_eq!(with(format!("{hours}:{minutes:02}")), expected);
            }
        }
        for offset in [
            "+",
            "+530",
            "+05:3",
            "+5:3",
            "+5:",
            "+-1",
            "+9223372036854775807:00",
            "+01:-1",
            "+01:00:00",
            "+01:00Z",
            "+1é",
            "+é",
        ] {
            assert_eq!(parse(&format!("1970-01-01T00:00{offset}")), None, "{offset}");
        }
    }

    #[test]
    fn only_seconds_have_a_fraction() {
        assert_eq!(["1970-01-01T00:00:01.5", "1970-01-01T12:30.5"].map(parse), [Some(1500), None]);
    }

    #[test]
    fn a_year_has_four_digits() {
        assert_eq!(["27-01-05", "202-01-05", "5-01-27"].map(parse), [None; 3]);
        assert_eq!(parse("0001-01-01"), Some(-62_135_596_800_000));
    }

    #[test]
    fn seconds_have_no_fraction_and_a_year_of_four_digits() {
        assert_eq!(format_seconds(951_827_696), "2000-02-29T12:34:56Z");
        assert_eq!(format_seconds(i64::MIN), "1970-01-01T00:00:00Z");
        assert_eq!(format_seconds(i64::MAX), "9999-12-31T23:59:59Z");
    }
}
