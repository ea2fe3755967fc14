//! [`Interval`]: a length of time in the text of PostgreSQL, such as `1 year 2 mons -3 days +04:05:06.7`.

use super::super::temporal::DAY_US;
use super::moment::time;

/// The days of a month that the length in microseconds counts with.
const DAYS_OF_MONTH: f64 = 365.25 / 12.0;

/// A length of time in the text of PostgreSQL, such as `1 year 2 mons -3 days +04:05:06.7`. The parts may have
/// different signs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Interval {
    years: i32,
    months: i32,
    days: i32,
    /// Hours, minutes and seconds.
    us: i64,
}

impl Interval {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut interval = Self::default();
        let mut words = text.split_whitespace();
        while let Some(word) = words.next() {
            if word.contains(':') {
                let us = long_time(word)?;
                interval.us = if word.starts_with('-') { -us } else { us };
                continue;
            }
            let number = word.parse().ok()?;
            match words.next()? {
                "year" | "years" => interval.years = number,
                "mon" | "mons" => interval.months = number,
                "day" | "days" => interval.days = number,
                _ => return None,
            }
        }
        Some(interval)
    }

    /// The length in microseconds, with days of 24 hours. `None` if it has months, whose length varies.
    pub(super) fn exact_us(self) -> Option<i64> {
        let days = (self.years == 0 && self.months == 0).then_some(i64::from(self.days))?;
        days.checked_mul(DAY_US)?.checked_add(self.us)
    }

    /// The length in microseconds, with months of average length. The sum is in floating-point numbers, as Debezium has
    /// it.
    #[allow(clippy::cast_precision_loss, clippy::cast_possible_truncation)]
    pub(super) fn us(self) -> i64 {
        let months = f64::from(self.years) * 12.0 + f64::from(self.months);
        let days = months * DAYS_OF_MONTH + f64::from(self.days);
        let (hours, minutes, seconds) = self.clock();
        let minutes = (days * 24.0 + hours as f64) * 60.0 + minutes as f64;
        ((minutes * 60.0 + seconds as f64 / 1e6) * 1e6) as i64
    }

    /// Hours, minutes, and the microseconds of the rest.
    fn clock(self) -> (i64, i64, i64) {
        let minute = 60_000_000;
        (self.us / minute / 60, self.us / minute % 60, self.us % minute)
    }

    /// The text of ISO 8601, with all parts.
    pub(super) fn iso(self) -> String {
        let (hours, minutes, us) = self.clock();
        let sign = if us < 0 { "-" } else { "" };
        let (seconds, fraction) = (us.abs() / 1_000_000, format!(".{:06}", us.abs() % 1_000_000));
        let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
        let Self { years, months, days, .. } = self;
        format!("P{years}Y{months}M{days}DT{hours}H{minutes}M{sign}{seconds}{fraction}S")
    }
}

/// The microseconds of a time with any number of hours.
fn long_time(word: &str) -> Option<i64> {
    let (hours, rest) = word.trim_start_matches(['+', '-']).split_once(':')?;
    let hours: i64 = hours.parse().ok().filter(|hours| *hours >= 0)?;
    hours.checked_mul(3_600_000_000)?.checked_add(time(&format!("0:{rest}"))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_have_all_their_parts() {
        let interval = Interval::parse("1 year 2 mons -3 days -04:05:06.7").unwrap();
        assert_eq!(interval.iso(), "P1Y2M-3DT-4H-5M-6.7S");
        assert_eq!(Interval::parse("00:00:00").unwrap().iso(), "P0Y0M0DT0H0M0S");
        assert_eq!(Interval::parse("1 day 100:00:00").unwrap().us(), 124 * 3_600_000_000);
        assert_eq!(Interval::parse("1 mon").unwrap().us(), 2_629_800_000_000);
        let exact = |text| Interval::parse(text).unwrap().exact_us();
        assert_eq!(["1 mon", "200000 days 00:00:00.000001"].map(exact), [None, Some(200_000 * DAY_US + 1)]);
        assert!(["1", "1 week", "x:1", "1:2", "1 day 1:2:é"].iter().all(|text| Interval::parse(text).is_none()));
    }
}
