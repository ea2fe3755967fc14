//! [`Date`]: days since the Unix epoch as year, month and day. As in Java, the calendar is Julian before 15
//! October 1582.

use ottla_protocol::calendar::{self, Day};

/// Days from the Unix epoch to the first day of the Gregorian calendar.
const FIRST_GREGORIAN_DAY: i64 = -141_427;

/// Days from the Unix epoch to 1 January 1970 of the Julian calendar.
const JULIAN_1970: i64 = 13;

/// Days of the four years after which the Julian calendar repeats. Their months have the same lengths as those of the
/// Gregorian years 1970 to 1973.
const JULIAN_CYCLE_DAYS: i64 = 1_461;

/// Days since the Unix epoch as year, month and day. The year 0 is 1 BC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Date {
    pub year: i64,
    /// From 1.
    pub month: i64,
    /// From 1.
    pub day: i64,
}

impl Date {
    /// The date of a day since the Unix epoch.
    pub(super) fn of_days(days: i64) -> Self {
        let (cycles, days) = if days >= FIRST_GREGORIAN_DAY {
            (0, days)
        } else {
            let days = days - JULIAN_1970;
            (days.div_euclid(JULIAN_CYCLE_DAYS), days.rem_euclid(JULIAN_CYCLE_DAYS))
        };
        let Day { year, month, day } = Day::from_epoch(days);
        Self { year: year + 4 * cycles, month, day }
    }

    /// Days since the Unix epoch. The day may lie outside the month.
    pub(super) fn to_days(self) -> i64 {
        let Self { year, month, day } = self;
        let gregorian = Day { year, month, day }.to_epoch();
        if gregorian >= FIRST_GREGORIAN_DAY {
            return gregorian;
        }
        let cycles = (year - 1970).div_euclid(4);
        JULIAN_1970 + cycles * JULIAN_CYCLE_DAYS + Day { year: year - 4 * cycles, month, day }.to_epoch()
    }
}

/// The day of the week: 0 is Sunday.
pub(super) fn day_of_week(days: i64) -> i64 {
    calendar::day_of_week(days) % 7
}

/// The year that a day's week belongs to, and the number of the week. Weeks begin on Sunday, and 1 January lies in the
/// first.
pub(super) fn week(days: i64) -> (i64, i64) {
    let first_week = |year| {
        let new_year = Date { year, month: 1, day: 1 }.to_days();
        new_year - day_of_week(new_year)
    };
    let year = Date::of_days(days).year;
    if days >= first_week(year + 1) { (year + 1, 1) } else { (year, (days - first_week(year)) / 7 + 1) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_before_15_october_1582_are_julian() {
        for (days, (year, month, day)) in [
            (-141_427, (1582, 10, 15)),
            (-141_428, (1582, 10, 4)),
            (-171_596, (1500, 2, 29)),
            (-719_164, (1, 1, 1)),
            (-2_440_588, (-4712, 1, 1)),
        ] {
            let date = Date { year, month, day };
            assert_eq!((Date::of_days(days), date.to_days()), (date, days));
        }
    }
}
