//! Points in time and durations as text.

use ottla_protocol::calendar::Day;

const SECONDS_PER_DAY: i64 = 86_400;
/// 0001-01-01T00:00:00Z.
const FIRST_SECOND: i64 = -62_135_596_800;
/// 9999-12-31T23:59:59Z.
const LAST_SECOND: i64 = 253_402_300_799;
/// About 10 000 years.
const MAX_DURATION: i64 = 315_576_000_000;
const NANOS: std::ops::Range<i64> = 0..1_000_000_000;

/// A fraction of 0, 3, 6 or 9 digits.
fn fraction(nanos: i64) -> String {
    match nanos {
        0 => String::new(),
        _ if nanos % 1_000_000 == 0 => format!(".{:03}", nanos / 1_000_000),
        _ if nanos % 1_000 == 0 => format!(".{:06}", nanos / 1_000),
        _ => format!(".{nanos:09}"),
    }
}

fn read_fraction(digits: &str) -> Option<i64> {
    let is_fraction = (1..=9).contains(&digits.len()) && digits.bytes().all(|digit| digit.is_ascii_digit());
    is_fraction.then(|| format!("{digits:0<9}").parse().ok())?
}

/// Writes `1.500s`.
pub(super) fn duration(seconds: i64, nanos: i64) -> Option<String> {
    let is_one_sign = seconds == 0 || nanos == 0 || (seconds < 0) == (nanos < 0);
    if !is_one_sign || seconds.abs_diff(0) > MAX_DURATION.unsigned_abs() || !NANOS.contains(&nanos.checked_abs()?) {
        return None;
    }
    let sign = if seconds < 0 || nanos < 0 { "-" } else { "" };
    Some(format!("{sign}{}{}s", seconds.abs(), fraction(nanos.abs())))
}

/// Reads `1.5s` as seconds and nanoseconds.
pub(super) fn read_duration(text: &str) -> Option<(i64, i64)> {
    let text = text.strip_suffix('s')?;
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |text| (-1, text));
    let (seconds, nanos) = match text.split_once('.') {
        Some((seconds, digits)) => (seconds, read_fraction(digits)?),
        None => (text, 0),
    };
    let seconds = seconds.parse::<u64>().ok().and_then(|seconds| i64::try_from(seconds).ok())?;
    (seconds <= MAX_DURATION).then_some((sign * seconds, sign * nanos))
}

/// Writes `2024-01-31T12:00:00Z`.
pub(super) fn timestamp(seconds: i64, nanos: i64) -> Option<String> {
    if !(FIRST_SECOND..=LAST_SECOND).contains(&seconds) || !NANOS.contains(&nanos) {
        return None;
    }
    let Day { year, month, day } = Day::from_epoch(seconds.div_euclid(SECONDS_PER_DAY));
    let second = seconds.rem_euclid(SECONDS_PER_DAY);
    let (hour, minute, second) = (second / 3600, second / 60 % 60, second % 60);
    Some(format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}{}Z", fraction(nanos)))
}

/// Reads `2024-01-31T12:00:00.5+01:00` as seconds and nanoseconds since 1970.
pub(super) fn read_timestamp(text: &str) -> Option<(i64, i64)> {
    let (start, rest) = text.split_at_checked(19)?;
    let is_pattern = start.bytes().zip(b"0000-00-00T00:00:00".iter()).all(|(found, pattern)| match pattern {
        b'0' => found.is_ascii_digit(),
        _ => found == *pattern,
    });
    let number = |from: usize, to: usize| start.get(from..to)?.parse::<i64>().ok();
    is_pattern.then_some(())?;
    let date = Day { year: number(0, 4)?, month: number(5, 7)?, day: number(8, 10)? };
    let (hour, minute, second) = (number(11, 13)?, number(14, 16)?, number(17, 19)?);
    let (nanos, zone) = match rest.strip_prefix('.') {
        Some(rest) => {
            let (digits, zone) = rest.split_at(rest.find(|next: char| !next.is_ascii_digit())?);
            (read_fraction(digits)?, zone)
        }
        None => (0, rest),
    };
    let days = date.to_epoch();
    if Day::from_epoch(days) != date || hour > 23 || minute > 59 || second > 59 {
        return None;
    }
    let seconds = days * SECONDS_PER_DAY + hour * 3600 + minute * 60 + second - offset(zone)?;
    (FIRST_SECOND..=LAST_SECOND).contains(&seconds).then_some((seconds, nanos))
}

/// The seconds by which a zone is ahead.
fn offset(zone: &str) -> Option<i64> {
    if zone == "Z" {
        return Some(0);
    }
    let (sign, zone) = match zone.split_at_checked(1)? {
        ("+", zone) => (1, zone),
        ("-", zone) => (-1, zone),
        _ => return None,
    };
    let part = |text: &str| (text.len() == 2).then(|| text.parse::<u8>().ok())?.map(i64::from);
    let (hours, minutes) = zone.split_once(':')?;
    Some(sign * (part(hours)? * 3600 + part(minutes)? * 60))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_reach_from_the_year_1_to_the_year_9999() {
        assert_eq!(timestamp(FIRST_SECOND, 0).as_deref(), Some("0001-01-01T00:00:00Z"));
        assert_eq!(read_timestamp("9999-12-31T23:59:59Z"), Some((LAST_SECOND, 0)));
        for date in ["0000-12-31", "2026-00-10", "2026-13-01", "2026-99-99", "2026-02-29"] {
            assert_eq!(read_timestamp(&format!("{date}T00:00:00Z")), None, "{date}");
        }
    }
}
