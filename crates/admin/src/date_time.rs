//! Times and durations as people and Kafka's tools write them.

use ottla_protocol::calendar::DAY_MS;
use ottla_protocol::iso8601;
pub use ottla_protocol::iso8601::Utc;

/// Parses a time in milliseconds since 1970, or a date such as `2026-01-01` or `2026-01-01T12:30:00+01:00`. Dates are
/// UTC unless they have an offset.
///
/// # Errors
/// A sentence that says what is expected.
pub fn timestamp(text: &str) -> Result<i64, String> {
    let expected = || {
        format!("`{text}` is not a time: expected Unix time in milliseconds, or a UTC date such as 2026-01-31T12:30")
    };
    text.parse().ok().or_else(|| iso8601::parse(text)).ok_or_else(expected)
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
