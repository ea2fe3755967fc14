//! Reads the times and durations of all commands and forms. A text that can have two meanings is refused.

use std::ops::Range;
use std::time::Duration;

use ottla_delay::times::{span_ms, units_after_group};
use ottla_protocol::iso8601;
pub use ottla_protocol::iso8601::Utc;

/// September 2001 to 2099. In these years, the number of digits of a Unix time shows its unit.
const UNIX_SECONDS: Range<i64> = 1_000_000_000..4_102_444_800;

/// Reads a date such as `2026-01-01` or `2026-01-01T12:30:00+01:00`, which is UTC unless it has an offset, or Unix time
/// in seconds, milliseconds, microseconds or nanoseconds. Returns milliseconds since 1970.
///
/// # Errors
/// A sentence that says what is expected.
pub fn timestamp(text: &str) -> Result<i64, String> {
    unix_time(text.trim()).or_else(|| iso8601::parse(&without_zone_space(text))).ok_or_else(|| {
        format!(
            "`{text}` is not a time: write a UTC date such as 2026-01-31 or 2026-01-31T12:30, or the Unix time of a date \
             from 2002 to 2099"
        )
    })
}

/// As [`timestamp`], but does not assume UTC, for a command in which the wrong hour loses data.
///
/// # Errors
/// A sentence that says what is expected.
pub fn zoned_timestamp(text: &str) -> Result<i64, String> {
    let date = without_zone_space(text);
    let has_zone = date.get("2026-01-31".len()..).is_some_and(|time| time.contains(['Z', 'z', '+', '-']));
    unix_time(text.trim()).or_else(|| iso8601::parse(&date).filter(|_| has_zone)).ok_or_else(|| {
        format!("`{text}` is not a time with its zone, such as 2026-01-31T12:30Z or 2026-01-31T13:30+01:00")
    })
}

fn without_zone_space(text: &str) -> String {
    text.trim().replace(" UTC", "Z").replace(" +", "+").replace(" -", "-")
}

fn unix_time(text: &str) -> Option<i64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits = [whole, fraction].concat();
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) || ![10, 13, 16, 19].contains(&whole.len()) {
        return (text == "0").then_some(0);
    }
    // `2027010212` is as likely to be noon on 2 January 2027 as a second of 2034.
    let as_hour = || iso8601::parse(&format!("{}-{}-{}T{}:00", &whole[..4], &whole[4..6], &whole[6..8], &whole[8..]));
    let is_hour = whole.len() == 10 && ("1970".."2100").contains(&&whole[..4]) && as_hour().is_some();
    let ms: i64 = format!("{digits:0<13.13}").parse().ok()?;
    (UNIX_SECONDS.contains(&(ms / 1000)) && !is_hour).then_some(ms)
}

/// Reads a duration with its units, such as `30d`, `7 days`, `1h30m` or `PT30M`, in milliseconds.
///
/// # Errors
/// A sentence that says what is expected.
pub fn period(text: &str) -> Result<i64, String> {
    let lower = text.trim().to_ascii_lowercase();
    let is_iso_8601 = lower.starts_with('p');
    if !is_iso_8601 && text.split(|c: char| !c.is_ascii_alphabetic()).any(|unit| unit == "M") {
        let minutes = text.trim().replace('M', "m");
        return Err(format!("`M` could mean minutes or months: use {minutes} for minutes, or days such as 30d"));
    }
    // In seconds, three decimals are milliseconds.
    let has_point = units_after_group(&lower, '.').any(|unit| !unit.starts_with('s'));
    if has_point || units_after_group(&lower, ',').next().is_some() {
        return Err(format!("`{text}` could have a thousands separator or a fraction: write it without either"));
    }
    let ms = if lower == "0" { Some(0) } else { span_ms(&lower) };
    // The sign of `-0.1ms` is lost by rounding.
    ms.filter(|ms| *ms >= 0 && !lower.starts_with('-') && !lower.ends_with("ago"))
        .ok_or_else(|| format!("`{text}` is not a duration such as 90s, 10min, 12h or 30d"))
}

/// As [`period`]. A whole number without a unit is milliseconds.
///
/// # Errors
/// A sentence that says what is expected.
pub fn millis(text: &str) -> Result<i64, String> {
    text.trim().parse().or_else(|_| period(text))
}

/// As [`period`]. A number without a unit is seconds.
///
/// # Errors
/// A sentence that says what is expected.
pub fn seconds(text: &str) -> Result<Duration, String> {
    let plain = text.trim().parse::<f64>().ok().and_then(|seconds| period(&format!("{seconds:.3}s")).ok());
    plain.map_or_else(|| period(text), Ok).map(|ms| Duration::from_millis(ms.unsigned_abs()))
}

/// As [`period`], with the signs that Kafka's tools accept in ISO 8601: `-PT1H` and `P1DT-2H`.
///
/// # Errors
/// A sentence that says what is expected.
pub fn duration_ms(text: &str) -> Result<i64, String> {
    fn split_sign(text: &str) -> (i64, &str) {
        text.strip_prefix('-').map_or_else(|| (1, text.trim_start_matches('+')), |rest| (-1, rest))
    }
    let ((sign, rest), expected) =
        (split_sign(text), || format!("`{text}` is not a duration such as P1DT12H or PT30M"));
    let Some(rest) = rest.strip_prefix(['P', 'p']).filter(|rest| !rest.is_empty()) else { return period(text) };
    let (days, time) = rest.split_once(['T', 't']).unwrap_or((rest, ""));
    let mut ms = 0_i64;
    for (prefix, part) in [("P", days), ("PT", time)] {
        for (sign, unsigned) in part.split_inclusive(char::is_alphabetic).map(split_sign) {
            let more = period(&format!("{prefix}{unsigned}")).map_err(|_| expected())?;
            ms = ms.checked_add(sign * more).ok_or_else(expected)?;
        }
    }
    ms.checked_mul(sign).ok_or_else(expected)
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
    fn a_thousands_separator_is_not_taken_for_a_fraction() {
        for text in ["8,760h", "8.760h", "1,440 min", "604,800s", "86,400,000ms", "1d 1.000ms"] {
            assert!(period(text).unwrap_err().contains("thousands separator"), "{text}");
        }
        assert_eq!(
            ["1.5h", "1,5h", "1.500s", "1h, 100min"].map(period),
            [5_400_000, 5_400_000, 1_500, 9_600_000].map(Ok)
        );
    }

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
        assert_eq!(
            ["P1DT-23H", "-PT-1H", "pt0.5s", "1D"].map(duration_ms),
            [3_600_000, 3_600_000, 500, 86_400_000].map(Ok)
        );
        assert!(["", "P", "6M", "P6M", "PT5", "P5H", "P1Y"].into_iter().all(|text| duration_ms(text).is_err()));
    }

    /// Numbers that are spread over a range.
    fn spread(range: Range<i64>) -> impl Iterator<Item = i64> {
        let step = ((range.end - range.start) / 5003) | 1;
        range.step_by(step as usize)
    }

    #[test]
    fn every_notation_of_a_time_means_that_time_or_is_refused() {
        // 1971 to 2200.
        for ms in spread(31_536_000_000..7_258_118_400_000) {
            let (date, down_to) = (Utc(ms).to_string(), |unit: i64| ms - ms % unit);
            assert_eq!((timestamp(&date), zoned_timestamp(&date)), (Ok(ms), Ok(ms)));
            assert_eq!(timestamp(&crate::units::moment(ms)), Ok(down_to(60_000)));
            assert!(zoned_timestamp(&date[..16]).is_err() && zoned_timestamp(&date[..10]).is_err(), "{date}");

            let is_modern = UNIX_SECONDS.contains(&(ms / 1000));
            let (micros, nanos) = (format!("{ms}123"), format!("{ms}.123456").replace('.', ""));
            for text in [ms.to_string(), micros, nanos].into_iter().filter(|_| ms >= 10_000_000_000) {
                assert_eq!(timestamp(&text).ok(), is_modern.then_some(ms), "{text}");
            }
            let compact = date.replace(|c: char| !c.is_ascii_digit(), "");
            let (seconds, with_fraction) = ((ms / 1000).to_string(), format!("{}.{:03}", ms / 1000, ms % 1000));
            for (text, meant) in [(seconds, down_to(1000)), (with_fraction, ms)] {
                assert!(
                    timestamp(&text).map_or(!is_modern || ("1970".."2100").contains(&&*text), |read| read == meant),
                    "{text}"
                );
            }
            for digits in [4, 6, 8, 10, 12, 14, 17].into_iter().filter(|_| is_modern) {
                assert!(timestamp(&compact[..digits]).is_err(), "{}", &compact[..digits]);
            }
        }
        assert_eq!(timestamp("0"), Ok(0));
        for text in ["-1", "2500", "9999999999999", "2027-01-02T12:30.5", "1e12", "１７９９４３９４０１", "123456789é"]
        {
            assert!(timestamp(text).is_err(), "{text}");
        }
    }

    #[test]
    fn every_notation_of_a_duration_means_that_duration() {
        for minutes in spread(1..1_000_000) {
            let (ms, hours, rest) = (minutes * 60_000, minutes / 60, minutes % 60);
            for text in [
                format!("{minutes}m"),
                format!(" {minutes} Minutes "),
                format!("{hours}h{rest}min"),
                format!("PT{hours}H{rest}M"),
                format!("{ms}MS"),
                crate::units::exact_duration(ms),
            ] {
                assert_eq!([period(&text), millis(&text), duration_ms(&text)], [Ok(ms), Ok(ms), Ok(ms)], "{text}");
                assert_eq!(seconds(&text), Ok(Duration::from_millis(ms.unsigned_abs())), "{text}");
            }
            for unit in ["M", " M", "M 2d", "mo", " months", "y", " min ago", ",5"] {
                let text = format!("{minutes}{unit}");
                assert!(period(&text).is_err() && millis(&text).is_err() && seconds(&text).is_err(), "{text}");
            }
        }
        assert_eq!((millis("30"), seconds("0.2"), period("0")), (Ok(30), Ok(Duration::from_millis(200)), Ok(0)));
        assert!(["30", "-1h", "", "1:30"].into_iter().all(|text| period(text).is_err()));
        assert!(["-1", "inf", "NaN", "1e30"].into_iter().all(|text| seconds(text).is_err()));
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
