//! Parses times and durations in the forms that common languages print them.

use jiff::{Span, SpanRelativeTo, Timestamp};
use ottla_protocol::header_value::{number, text, unix_time_ms};

/// Parses milliseconds or seconds since the epoch, or an RFC 3339 time. Fractions of a millisecond round up.
#[must_use]
pub fn time_ms(value: &[u8]) -> Option<i64> {
    unix_time_ms(value).or_else(|| round_up(text(value)?.parse::<Timestamp>().ok()?.as_nanosecond()))
}

/// Parses milliseconds, a duration with units such as `1h30m`, or an ISO 8601 duration such as `PT30M`.
#[must_use]
pub fn duration_ms(value: &[u8]) -> Option<i64> {
    if let Some(ms) = number(value) {
        return Some(ms.ceil() as i64);
    }
    span_ms(text(value)?)
}

/// As [`duration_ms`], with a unit. Months and years have no fixed length, and are rejected.
#[must_use]
pub fn span_ms(text: &str) -> Option<i64> {
    let span: Span = text.parse().ok().filter(|_| units_after_group(text, ',').next().is_none())?;
    round_up(span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.as_nanos())
}

/// The rest of a duration after each number such as `8,760`, whose separator may or may not start a fraction. ISO 8601
/// has no thousands separator.
pub fn units_after_group(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let is_iso_8601 = text.trim_start_matches(['+', '-']).starts_with(['P', 'p']);
    text.match_indices(separator).filter(move |_| !is_iso_8601).filter_map(|(at, _)| {
        let (after, is_digit) = (&text[at + 1..], |c: char| c.is_ascii_digit());
        let unit = after.trim_start_matches(is_digit);
        (text[..at].ends_with(is_digit) && after.len() - unit.len() == 3).then(|| unit.trim_start())
    })
}

fn round_up(nanoseconds: i128) -> Option<i64> {
    i64::try_from((nanoseconds + 999_999).div_euclid(1_000_000)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_accepted_as_languages_print_them() {
        let ms = 1_767_225_600_000_i64;
        for text in [
            "1767225600000",
            "1767225600000.0",
            "1.7672256E12",
            "1767225600",
            "1767225600000\0",
            " \"2026-01-01T00:00:00Z\"\n",
            "2026-01-01 01:00:00+01:00",
            "2026-01-01T01:00+01:00[Europe/Berlin]",
            "2025-12-31T23:59:59.999000001Z",
        ] {
            assert_eq!(time_ms(text.as_bytes()), Some(ms), "{text}");
        }
        assert_eq!(time_ms(&ms.to_be_bytes()), Some(ms));
        assert_eq!(time_ms(b"1767225600.25"), Some(ms + 250));
    }

    #[test]
    fn durations_are_accepted_as_languages_print_them() {
        for text in ["5400000", "90m", "90 min", "1h30m0s", "1.5h", "PT1H30M", "\"PT90M\""] {
            assert_eq!(duration_ms(text.as_bytes()), Some(5_400_000), "{text}");
        }
        assert_eq!([duration_ms(b"1,000s"), duration_ms(b"PT1,500S")], [None, Some(1_500)]);
        assert_eq!(duration_ms(b"86400000"), duration_ms(b"1d"));
        assert_eq!(duration_ms(&250_i64.to_be_bytes()), Some(250));
        assert_eq!(duration_ms(b"-5"), Some(-5));
    }

    #[test]
    fn ambiguous_values_are_rejected_because_a_guess_could_be_early() {
        for text in ["", "30000", "20260101", "2026-01-01", "2026-01-01T00:00:00", "NaN", "inf", "30m"] {
            assert_eq!(time_ms(text.as_bytes()), None, "{text}");
        }
        for value in [&b"P1M"[..], b"soon", b"", &48_i64.to_le_bytes(), &60_000_i32.to_le_bytes()] {
            assert_eq!(duration_ms(value), None, "{value:?}");
        }
    }
}
