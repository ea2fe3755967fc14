//! ISO 8601 dates and timestamps in data. Unlike SQL literals, they need a complete, existing date.

use super::calendar::{DAY_MS, Day, days_of_month};

/// Two digits, if their value is below `limit`.
fn pair(tens: u8, ones: u8, limit: i64) -> Option<i64> {
    let value = i64::from(char::from(tens).to_digit(10)? * 10 + char::from(ones).to_digit(10)?);
    (value < limit).then_some(value)
}

/// Reads `2026-12-01` as days since the Unix epoch.
pub(crate) fn iso_date(text: &str) -> Option<i32> {
    let &[y0, y1, y2, y3, b'-', m0, m1, b'-', d0, d1] = text.as_bytes() else { return None };
    let (year, month, day) = (pair(y0, y1, 100)? * 100 + pair(y2, y3, 100)?, pair(m0, m1, 13)?, pair(d0, d1, 32)?);
    if year == 0 || month == 0 || day == 0 || day > days_of_month(year, month) {
        return None;
    }
    i32::try_from(Day { year, month, day }.to_epoch()).ok()
}

/// Reads a date with an optional time and offset, such as `2026-12-01 10:00:00.5+02:00`. The default offset is UTC.
/// Returns milliseconds since the Unix epoch, and whether they are exact rather than truncated.
pub(crate) fn iso_timestamp(text: &str) -> Option<(i64, bool)> {
    let (ms, fraction, offset_ms) = read(text)?;
    Some((ms + scaled(fraction, 3) - offset_ms.unwrap_or(0), fraction.iter().skip(3).all(|digit| *digit == b'0')))
}

/// As [`iso_timestamp`]. Returns the local time and the offset, if there is one, in microseconds. Further digits are
/// rounded as in PostgreSQL.
pub(crate) fn iso_micros(text: &str) -> Option<(i64, Option<i64>)> {
    let (ms, fraction, offset_ms) = read(text)?;
    let micros = match fraction.len() {
        ..=6 => scaled(fraction, 6),
        _ => (scaled(fraction, 15) as f64 / 1e15 * 1e6).round_ties_even() as i64,
    };
    Some((ms * 1_000 + micros, offset_ms.map(|ms| ms * 1_000)))
}

/// The first digits of a fraction as an integer.
fn scaled(fraction: &[u8], digits: usize) -> i64 {
    (0..digits).fold(0, |number, at| number * 10 + fraction.get(at).map_or(0, |digit| i64::from(digit - b'0')))
}

/// The local time without its fraction of a second, the digits of that fraction, and the offset.
fn read(text: &str) -> Option<(i64, &[u8], Option<i64>)> {
    let (date, time) = text.split_at_checked(10)?;
    let (mut ms, mut digits) = (i64::from(iso_date(date)?) * DAY_MS, &[][..]);
    let mut rest = match time.as_bytes() {
        [] => return Some((ms, digits, None)),
        [b'T' | b't' | b' ', h0, h1, b':', m0, m1, rest @ ..] => {
            ms += (pair(*h0, *h1, 24)? * 60 + pair(*m0, *m1, 60)?) * 60_000;
            rest
        }
        _ => return None,
    };
    if let [b':', s0, s1, after @ ..] = rest {
        ms += pair(*s0, *s1, 60)? * 1_000;
        rest = after;
        if let [b'.' | b',', fraction @ ..] = after {
            (digits, rest) = fraction.split_at(fraction.iter().take_while(|byte| byte.is_ascii_digit()).count());
        }
    }
    // Java's ZonedDateTime appends the name of the zone to the offset.
    if rest.ends_with(b"]") {
        rest = &rest[..rest.iter().position(|byte| *byte == b'[').filter(|at| *at > 0)?];
    }
    let minutes = match *rest {
        [] | [b'Z' | b'z'] => 0,
        [b'+' | b'-', h0, h1] => pair(h0, h1, 24)? * 60,
        [b'+' | b'-', h0, h1, m0, m1] | [b'+' | b'-', h0, h1, b':', m0, m1] => {
            pair(h0, h1, 24)? * 60 + pair(m0, m1, 60)?
        }
        _ => return None,
    };
    Some((ms, digits, (!rest.is_empty()).then_some(minutes * if rest.starts_with(b"-") { -60_000 } else { 60_000 })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_and_existing_times_are_read() {
        for text in [
            "1970-01-02",
            "1970-01-02t00:00:00,0z",
            "1970-01-02T01:00+01:00[Europe/Paris]",
            "1970-01-02 00:00",
            "1970-01-02T05:30:00.0000+05:30",
            "1970-01-01T23:00:00-01",
        ] {
            assert_eq!(iso_timestamp(text), Some((DAY_MS, true)), "{text}");
        }
        assert_eq!(iso_timestamp("1970-01-01T00:00:01.2345Z"), Some((1_234, false)));
        for text in [
            "2026",
            "2026-01-01T10:00[Europe/Paris]",
            "2026-02-30",
            "2026-00-01",
            "2026-01-01T25:00",
            "2026-01-01 10:00 PM",
            "2026-01-0é",
        ] {
            assert_eq!(iso_timestamp(text), None, "{text}");
        }
    }
}
