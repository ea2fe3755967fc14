//! Dates and times as text, in UTC.

use std::fmt;

use ottla_protocol::calendar::{self, Day};

/// The milliseconds of a day.
pub const DAY_MS: i64 = calendar::DAY_MS;

/// A moment as a date and a time of day. It prints as `2026-12-22T10:11:12.013Z`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    /// Year.
    pub year: i64,
    /// Month from 1.
    pub month: u32,
    /// Day of the month from 1.
    pub day: u32,
    /// Milliseconds of the day.
    pub ms: i64,
}

impl Moment {
    /// The moment that lies milliseconds after the Unix epoch.
    #[must_use]
    pub fn from_ms(ms: i64) -> Self {
        let Day { year, month, day } = Day::from_epoch(ms.div_euclid(DAY_MS));
        Self {
            year,
            month: u32::try_from(month).unwrap_or_default(),
            day: u32::try_from(day).unwrap_or_default(),
            ms: ms.rem_euclid(DAY_MS),
        }
    }

    /// The milliseconds since the Unix epoch. A day or a month beyond the last one counts on into the next.
    #[must_use]
    pub fn to_ms(self) -> i64 {
        let months = i64::from(self.month) - 1;
        let (year, month) = (self.year + months.div_euclid(12), months.rem_euclid(12) + 1);
        Day { year, month, day: i64::from(self.day) }.to_epoch() * DAY_MS + self.ms
    }

    /// The date, such as `2026-12-22`.
    #[must_use]
    pub fn date(self) -> String {
        format!("{:04}-{:02}-{:02}", self.year, self.month, self.day)
    }

    /// The time of day, such as `10:11:12.013Z`.
    #[must_use]
    pub fn time(self) -> String {
        let (seconds, ms) = (self.ms / 1_000, self.ms % 1_000);
        format!("{:02}:{:02}:{:02}.{ms:03}Z", seconds / 3_600, seconds / 60 % 60, seconds % 60)
    }

    /// The text of Java's `Date`, such as `Tue Dec 22 10:11:12 UTC 2026`.
    #[must_use]
    pub fn java_text(self) -> String {
        let name = |names: &'static str, place: usize| names.get(place * 3..place * 3 + 3).unwrap_or_default();
        let weekday = usize::try_from(calendar::day_of_week(self.to_ms().div_euclid(DAY_MS)) % 7).unwrap_or_default();
        let month = name("JanFebMarAprMayJunJulAugSepOctNovDec", (self.month as usize).saturating_sub(1));
        let seconds = self.ms / 1_000;
        format!(
            "{} {month} {:02} {:02}:{:02}:{:02} UTC {}",
            name("SunMonTueWedThuFriSat", weekday),
            self.day,
            seconds / 3_600,
            seconds / 60 % 60,
            seconds % 60,
            self.year
        )
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}T{}", self.date(), self.time())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn milliseconds_lead_to_dates_and_back() {
        let cases = [
            (0, "1970-01-01T00:00:00.000Z"),
            (-1, "1969-12-31T23:59:59.999Z"),
            (951_782_400_000, "2000-02-29T00:00:00.000Z"),
            (1_700_000_000_123, "2023-11-14T22:13:20.123Z"),
            (-62_135_596_800_000, "0001-01-01T00:00:00.000Z"),
        ];
        for (ms, text) in cases {
            assert_eq!(Moment::from_ms(ms).to_string(), text);
            assert_eq!(Moment::from_ms(ms).to_ms(), ms);
        }
        assert_eq!(Moment::from_ms(1_700_000_000_123).java_text(), "Tue Nov 14 22:13:20 UTC 2023");
        assert_eq!(Moment { year: 2026, month: 2, day: 30, ms: 0 }.to_string(), "2026-02-30T00:00:00.000Z");
        assert_eq!(Moment::from_ms(Moment { year: 2026, month: 13, day: 32, ms: 0 }.to_ms()).date(), "2027-02-01");
    }
}
