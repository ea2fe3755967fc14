//! [`Day`]: a day of the proleptic Gregorian calendar, for every year that a timestamp can reach.
//!
//! The year 0 is 1 BC. Conversions do not overflow within 2^62 days of the Unix epoch, which includes every `i64` of
//! seconds or milliseconds. A caller that reads a year from input must limit it.

/// Milliseconds of a day.
pub const DAY_MS: i64 = 86_400_000;
/// Days of the 400 years after which the calendar repeats.
const ERA_DAYS: i64 = 146_097;
/// Days from 1 March of the year 0 to the Unix epoch.
const EPOCH_DAYS: i64 = 719_468;

/// A year, a month from 1, and a day of the month from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Day {
    /// The year.
    pub year: i64,
    /// The month, from 1 to 12.
    pub month: i64,
    /// The day of the month, from 1.
    pub day: i64,
}

impl Day {
    /// The day with a number of days since the Unix epoch.
    #[inline]
    #[must_use]
    pub fn from_epoch(days: i64) -> Self {
        // Years start in March here, so that the leap day is the last one.
        let days = days + EPOCH_DAYS;
        let day_of_era = days.rem_euclid(ERA_DAYS);
        let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
        let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
        let month_from_march = (5 * day_of_year + 2) / 153;
        let month = if month_from_march < 10 { month_from_march + 3 } else { month_from_march - 9 };
        let year = year_of_era + days.div_euclid(ERA_DAYS) * 400 + i64::from(month <= 2);
        Self { year, month, day: day_of_year - (153 * month_from_march + 2) / 5 + 1 }
    }

    /// Days since the Unix epoch. A day outside the month counts on into the adjacent months.
    #[inline]
    #[must_use]
    pub fn to_epoch(self) -> i64 {
        let year = if self.month <= 2 { self.year - 1 } else { self.year };
        let month_from_march = if self.month > 2 { self.month - 3 } else { self.month + 9 };
        let year_of_era = year.rem_euclid(400);
        let day_of_year = (153 * month_from_march + 2) / 5 + self.day - 1;
        let day_of_era = year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year;
        year.div_euclid(400) * ERA_DAYS + day_of_era - EPOCH_DAYS
    }

    /// The day of the year, from 1.
    #[inline]
    #[must_use]
    pub fn day_of_year(self) -> i64 {
        self.to_epoch() - Self { month: 1, day: 1, ..self }.to_epoch() + 1
    }
}

/// Whether a year has a leap day.
#[inline]
#[must_use]
pub fn is_leap_year(year: i64) -> bool {
    year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)
}

/// The days of a month.
#[inline]
#[must_use]
pub fn days_of_month(year: i64, month: i64) -> i64 {
    match month {
        2 => 28 + i64::from(is_leap_year(year)),
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

/// The day of the week of a number of days since the Unix epoch: Monday is 1, Sunday is 7.
#[inline]
#[must_use]
pub fn day_of_week(epoch_day: i64) -> i64 {
    (epoch_day + 3).rem_euclid(7) + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_dates_have_their_number_and_day_of_the_week() {
        for (days, (year, month, day), weekday) in [
            (0, (1970, 1, 1), 4),
            (-1, (1969, 12, 31), 3),
            (11_016, (2000, 2, 29), 2),
            (-141_427, (1582, 10, 15), 5),
            (2_932_896, (9999, 12, 31), 5),
            (-719_162, (1, 1, 1), 1),
            (-719_469, (0, 2, 29), 2),
            (-719_529, (-1, 12, 31), 5),
            (-2_440_588, (-4713, 11, 24), 1),
            (i64::MAX / DAY_MS, (292_278_994, 8, 17), 7),
            (i64::MIN.div_euclid(DAY_MS), (-292_275_055, 5, 16), 7),
        ] {
            let date = Day { year, month, day };
            assert_eq!((Day::from_epoch(days), date.to_epoch(), day_of_week(days)), (date, days, weekday));
        }
    }

    #[test]
    fn each_day_has_the_date_that_follows_the_day_before() {
        let mut expected = Day { year: -400, month: 1, day: 1 };
        for days in -865_625..=2_932_896 {
            assert_eq!(Day::from_epoch(days), expected);
            assert_eq!(expected.to_epoch(), days);
            let Day { year, month, day } = expected;
            expected = match (month, day) {
                (12, 31) => Day { year: year + 1, month: 1, day: 1 },
                _ if day == days_of_month(year, month) => Day { year, month: month + 1, day: 1 },
                _ => Day { year, month, day: day + 1 },
            };
        }
        assert_eq!(expected, Day { year: 10_000, month: 1, day: 1 });
    }

    #[test]
    fn extreme_days_do_not_overflow() {
        for days in [i64::MIN / DAY_MS, i64::MAX / DAY_MS, -(1 << 62), 1 << 62] {
            assert_eq!(Day::from_epoch(days).to_epoch(), days);
        }
    }
}
