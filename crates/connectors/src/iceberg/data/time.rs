//! Dates, times of day and moments from texts.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;

/// Days since the Unix epoch, of a text such as `2026-12-22`.
pub(super) fn date(text: &str) -> Option<i32> {
    let date: Date = text.trim().parse().ok()?;
    i32::try_from(us(date.to_datetime(Time::midnight()))?.div_euclid(86_400_000_000)).ok()
}

/// Microseconds since midnight, of a text such as `10:11:12.5`.
pub(super) fn time(text: &str) -> Option<i64> {
    // The parser would ignore a date and an offset.
    let time: Time = Some(text.trim()).filter(|text| !text.contains(['-', '+', '[']))?.parse().ok()?;
    let seconds = (i64::from(time.hour()) * 60 + i64::from(time.minute())) * 60 + i64::from(time.second());
    Some(seconds * 1_000_000 + i64::from(time.subsec_nanosecond()) / 1_000)
}

/// Microseconds since the Unix epoch of a local time in UTC.
fn us(local: DateTime) -> Option<i64> {
    Some(local.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp().as_microsecond())
}

/// Microseconds since the Unix epoch, of a text such as `2026-12-22T10:11:12+01:00`. A text without an offset is in
/// UTC.
pub(super) fn moment(text: &str) -> Option<i64> {
    let moment = text.trim().parse::<Timestamp>().ok().map(Timestamp::as_microsecond);
    moment.or_else(|| us(text.trim().parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_read_as_in_java() {
        assert_eq!([date("1970-01-02"), date("1969-12-31"), date("x")], [Some(1), Some(-1), None]);
        assert_eq!([time("00:00:01.5"), time("10:11"), time("25:00")], [Some(1_500_000), Some(36_660_000_000), None]);
        assert_eq!([time("10:11+02:00"), time("2026-12-22T10:11")], [None; 2]);
        let cases = [
            ("1970-01-01T01:00:00.000001+01:00", Some(1)),
            ("1970-01-01 00:00:01Z", Some(1_000_000)),
            ("1970-01-01T00:00:01+0000", Some(1_000_000)),
            ("1970-01-01T00:00:01", Some(1_000_000)),
            ("yesterday", None),
        ];
        for (text, expected) in cases {
            assert_eq!(moment(text), expected, "{text}");
        }
    }
}
