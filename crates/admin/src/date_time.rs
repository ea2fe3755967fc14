//! Times and durations as people and Kafka's tools write them.

use std::fmt;

use ottla_protocol::calendar::{DAY_MS, Day, days_of_month};

/// Parses a time in milliseconds since 1970, or a date such as `2026-01-01` or `2026-01-01T12:30:00+01:00`. Dates are
/// UTC unless they have an offset.
///
/// # Errors
/// A sentence that says what is expected.
pub fn timestamp(text: &str) -> Result<i64, String> {
    let expected = || {
        format!("`{text}` is not a time: expected Unix time in milliseconds, or a UTC date such as 2026-01-31T12:30")
    };
    text.parse().ok().or_else(|| date_time(text)).ok_or_else(expected)
}

fn date_time(text: &str) -> Option<i64> {
    let (text, offset_ms) = split_offset(text)?;
    let (date, time) = text.split_once(['T', 't', ' ']).unwrap_or((text, "00:00"));
    let [year, month, day] = numbers(date, '-')?;
    let (time, fraction) = time.split_once('.').unwrap_or((time, ""));
    let [hour, minute, second] = numbers(time, ':').or_else(|| numbers(&format!("{time}:00"), ':'))?;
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
    let digits: String = offset[1..].chars().filter(|c| *c != ':').collect();
    let [hours, minutes] = [digits.get(..2)?, digits.get(2..4).unwrap_or("00")].map(|part| part.parse::<i64>().ok());
    let ms = (hours? * 60 + minutes?) * 60_000;
    (digits.len() <= 4).then_some((time, if offset.starts_with('-') { -ms } else { ms }))
}

/// Parses an ISO 8601 duration of days, hours, minutes and seconds, such as `P1DT12H` or `PT30M`, in milliseconds.
///
/// # Errors
/// A sentence that says what is expected.
pub fn duration_ms(text: &str) -> Result<i64, String> {
    iso_duration(text).ok_or_else(|| format!("`{text}` is not a duration such as P1DT12H or PT30M"))
}

fn iso_duration(text: &str) -> Option<i64> {
    let (days, time) = text.strip_prefix('P')?.split_once('T').unwrap_or((text.strip_prefix('P')?, ""));
    let mut ms = 0_i64;
    for (part, units) in [(days, &[('D', DAY_MS)][..]), (time, &[('H', 3_600_000), ('M', 60_000), ('S', 1000)])] {
        let mut rest = part;
        while let Some(at) = rest.find(|c: char| c.is_ascii_alphabetic()) {
            let (number, unit) = (rest[..at].parse::<i64>().ok()?, rest[at..].chars().next()?);
            let (_, factor) = units.iter().find(|(name, _)| *name == unit)?;
            ms = ms.checked_add(number.checked_mul(*factor)?)?;
            rest = &rest[at + 1..];
        }
        if !rest.is_empty() {
            return None;
        }
    }
    (text.len() > 1).then_some(ms)
}

fn numbers(text: &str, separator: char) -> Option<[i64; 3]> {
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

/// A time in milliseconds since 1970 as Kafka's tools print it, such as `2026-01-31T12:30`, in UTC.
#[doc(hidden)]
pub fn minute(ms: i64) -> String {
    let text = Utc(ms).to_string();
    text.strip_suffix('Z').and_then(|text| text.rsplit_once(':')).map_or_else(String::new, |(text, _)| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_may_have_an_offset() {
        assert_eq!(timestamp("2026-01-01T01:00:00+01:00"), timestamp("2026-01-01"));
        assert_eq!(timestamp("2025-12-31T21:30:00.000-0230"), timestamp("2026-01-01T00:00Z"));
        assert!(timestamp("2026-01-01T01:00+1").is_err());
    }

    #[test]
    fn a_day_has_one_date() {
        for day in (-200_000..200_000).step_by(61) {
            let Day { year, month, day: day_of_month } = Day::from_epoch(day);
            assert_eq!(day_of(year, month, day_of_month), Some(day));
        }
    }

    #[test]
    fn durations_are_iso_8601() {
        assert_eq!(duration_ms("P1DT2H"), Ok(93_600_000));
        assert_eq!(duration_ms("PT1M30S"), Ok(90_000));
        assert!(["", "P", "1D", "PT5", "P5H", "P1Y"].into_iter().all(|text| duration_ms(text).is_err()));
    }

    #[test]
    fn time_is_shown_as_utc() {
        assert_eq!(Utc(0).to_string(), "1970-01-01T00:00:00.000Z");
        assert_eq!(Utc(951_827_696_789).to_string(), "2000-02-29T12:34:56.789Z");
        assert_eq!(Utc(1_798_761_599_999).to_string(), "2026-12-31T23:59:59.999Z");
        assert_eq!(minute(951_827_696_789), "2000-02-29T12:34");
        assert_eq!(Utc(-1).to_string(), "1969-12-31T23:59:59.999Z");
    }
}
