//! [`Zone`]: the time zone of directories and of scheduled rotations.

use jiff::tz::{Offset, TimeZone};
use jiff::{Timestamp, ZonedDateTime};

/// The time zone of directories and of scheduled rotations.
#[derive(Debug, Clone)]
pub(super) struct Zone(TimeZone);

impl Zone {
    /// Reads `Europe/Paris`, `UTC` or `+02:00`.
    pub(super) fn parse(id: &str) -> Option<Self> {
        let signed =
            [('+', 1), ('-', -1)].into_iter().find_map(|(sign, factor)| Some((id.strip_prefix(sign)?, factor)));
        let Some((digits, factor)) = signed else { return TimeZone::get(id).ok().map(Self) };
        let (hours, minutes) = digits.split_once(':')?;
        let number = |text: &str, most: i32| text.parse::<i32>().ok().filter(|n| text.len() == 2 && *n <= most);
        let seconds = factor * (number(hours, 23)? * 3_600 + number(minutes, 59)? * 60);
        Offset::from_seconds(seconds).ok().map(|offset| Self(TimeZone::fixed(offset)))
    }

    /// The milliseconds from the Unix epoch to the local time of a moment.
    pub(super) fn local_ms(&self, ms: i64) -> i64 {
        ms.saturating_add(i64::from(self.0.to_offset(moment(ms)).seconds()) * 1_000)
    }

    /// The next of the times that lie a multiple of `interval_ms` after midnight; midnight is always one.
    pub(super) fn next_rotation(&self, now_ms: i64, interval_ms: i64) -> i64 {
        let now = moment(now_ms).to_zoned_datetime(self.0.clone());
        let midnight = |day: &ZonedDateTime| Some(day.start_of_day().ok()?.timestamp().as_millisecond());
        let Some((today, tomorrow)) = midnight(&now).zip(now.tomorrow().ok().as_ref().and_then(midnight)) else {
            return now_ms.saturating_add(interval_ms);
        };
        let next = ((now_ms - today) / interval_ms + 1).saturating_mul(interval_ms);
        today.saturating_add(next).min(tomorrow)
    }
}

/// The moment for the library, which knows ten thousand years in both directions.
fn moment(ms: i64) -> Timestamp {
    let known = ms.clamp(Timestamp::MIN.as_millisecond(), Timestamp::MAX.as_millisecond());
    Timestamp::from_millisecond(known).unwrap_or(Timestamp::UNIX_EPOCH)
}

/// Reads a date with or without a time and an offset, in ISO 8601. Without an offset it is in UTC.
pub(super) fn parse_ms(text: &str) -> Option<i64> {
    let moment = text.parse::<Timestamp>().ok().or_else(|| {
        let local = text.parse::<jiff::civil::DateTime>().ok()?;
        Some(local.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp())
    });
    moment.map(Timestamp::as_millisecond)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000;

    #[test]
    fn local_times_follow_the_zone() {
        // 2024-07-01T00:00:00Z and 2024-01-01T00:00:00Z.
        let (summer, winter) = (1_719_792_000_000, 1_704_067_200_000);
        for (id, hours) in [("UTC", [0, 0]), ("Europe/Paris", [2, 1]), ("+05:30", [5, 5]), ("-03:00", [-3, -3])] {
            let zone = Zone::parse(id).unwrap();
            let offsets = [summer, winter].map(|ms| (zone.local_ms(ms) - ms) / HOUR);
            assert_eq!(offsets, hours, "{id}");
        }
        for id in ["", "Nowhere", "+5", "+5:30", "+99:00"] {
            assert!(Zone::parse(id).is_none(), "{id}");
        }
    }

    #[test]
    fn rotations_are_counted_from_midnight() {
        let zone = Zone::parse("Europe/Paris").unwrap();
        let midnight = 1_719_784_800_000; // 2024-07-01 in Paris
        for (now, interval, next) in
            [(0, HOUR, HOUR), (HOUR, HOUR, 2 * HOUR), (20 * HOUR, 5 * HOUR, 24 * HOUR), (1, 48 * HOUR, 24 * HOUR)]
        {
            assert_eq!(zone.next_rotation(midnight + now, interval), midnight + next, "{now} {interval}");
        }
    }

    #[test]
    fn texts_are_moments() {
        for (text, ms) in [
            ("1970-01-01T00:00:01Z", 1_000),
            ("1970-01-01T01:00:00.5+01:00", 500),
            ("1970-01-02", 86_400_000),
            ("1970-01-01T00:00:01", 1_000),
        ] {
            assert_eq!(parse_ms(text), Some(ms), "{text}");
        }
        assert_eq!(parse_ms("yesterday"), None);
    }
}
