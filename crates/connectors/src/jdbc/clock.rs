//! [`Clock`]: the time zone of times in columns that have none.
//!
//! ```text
//!   db.timezone=Europe/Berlin      a column shows 12:00  <──>  the moment 11:00 in UTC
//! ```
//! As with Java's drivers, it counts for MySQL's `TIMESTAMP`, too: the server shows these in its own time zone.

use std::borrow::Cow;

use jiff::Timestamp;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};

use super::unserved::UTC_NAMES;
use super::value::{Cell, DAY_US};

/// The time zone of times in columns that have none. It is UTC by default.
#[derive(Debug, Clone, Default)]
pub(super) struct Clock(Option<TimeZone>);

impl Clock {
    /// Reads the name of a time zone, such as `Europe/Berlin`.
    pub(super) fn parse(name: &str) -> Option<Self> {
        if UTC_NAMES.iter().any(|utc| utc.eq_ignore_ascii_case(name)) {
            return Some(Self::default());
        }
        TimeZone::get(name).ok().map(|zone| Self(Some(zone)))
    }

    pub(super) fn is_utc(&self) -> bool {
        self.0.is_none()
    }

    /// The moment at which the clock shows a time. Both are microseconds since 1970. Of two moments it is the later
    /// one.
    pub(super) fn moment(&self, shown: i64) -> i64 {
        let moment = |zone: &TimeZone| {
            let shown = Offset::UTC.to_datetime(Timestamp::from_microsecond(shown).ok()?);
            Some(zone.to_ambiguous_timestamp(shown).later().ok()?.as_microsecond())
        };
        self.0.as_ref().and_then(moment).unwrap_or(shown)
    }

    /// What the clock shows at a moment.
    pub(super) fn shown(&self, moment: i64) -> i64 {
        let offset = |zone: &TimeZone| {
            Some(i64::from(zone.to_offset(Timestamp::from_microsecond(moment).ok()?).seconds()) * 1_000_000)
        };
        moment + self.0.as_ref().and_then(offset).unwrap_or_default()
    }

    /// Whether a later moment has the same local time, as in the hour before daylight saving time ends.
    pub(super) fn repeats(&self, moment: i64) -> bool {
        let (Some(zone), Ok(moment)) = (&self.0, Timestamp::from_microsecond(moment)) else { return false };
        let offset = zone.to_offset(moment);
        let local = zone.to_ambiguous_timestamp(offset.to_datetime(moment));
        matches!(local.offset(), AmbiguousOffset::Fold { before, .. } if before == offset)
    }

    /// The value of a column without a time zone, in a record.
    pub(super) fn read(&self, cell: Cell) -> Cell {
        match cell {
            Cell::Timestamp(us) => Cell::Timestamp(self.moment(us)),
            // The day is that of 1970.
            Cell::Time(us @ 0..DAY_US) if !self.is_utc() => Cell::Time(self.moment(us).rem_euclid(DAY_US)),
            cell => cell,
        }
    }

    /// Values of records as such columns have them. With `has_offset`, moments are texts that columns with a time zone
    /// understand, too.
    pub(super) fn write<'c>(&self, cells: &'c [Cell], has_offset: bool) -> Cow<'c, [Cell]> {
        if self.is_utc() {
            return Cow::Borrowed(cells);
        }
        let write = |cell: &Cell| match cell {
            Cell::Timestamp(i64::MAX | i64::MIN) => cell.clone(),
            Cell::Timestamp(us) if has_offset => {
                let (shown, seconds) = (self.shown(*us), (self.shown(*us) - us) / 1_000_000);
                let sign = if seconds < 0 { '-' } else { '+' };
                let minutes = seconds.abs() / 60;
                let text = Cell::Timestamp(shown).text();
                let (time, era) = text.strip_suffix(" BC").map_or((text.as_str(), ""), |time| (time, " BC"));
                // Offsets from before the introduction of standard time have seconds.
                let seconds = if seconds % 60 == 0 { String::new() } else { format!(":{:02}", seconds.abs() % 60) };
                Cell::Text(format!("{time}{sign}{:02}:{:02}{seconds}{era}", minutes / 60, minutes % 60))
            }
            Cell::Timestamp(us) => Cell::Timestamp(self.shown(*us)),
            Cell::Time(us @ 0..DAY_US) => Cell::Time(self.shown(*us).rem_euclid(DAY_US)),
            cell => cell.clone(),
        };
        Cow::Owned(cells.iter().map(write).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jdbc::value::parse_timestamp;

    #[test]
    fn clocks_show_moments_in_their_zone() {
        let berlin = Clock::parse("Europe/Berlin").unwrap();
        for (shown, moment) in [
            ("2026-12-22 12:00:00.000001", "2026-12-22 11:00:00.000001"),
            ("2026-07-01 12:00", "2026-07-01 10:00"),
            // An hour that is twice there, and one that is not.
            ("2026-10-25 02:30", "2026-10-25 01:30"),
            ("2026-03-29 02:30", "2026-03-29 01:30"),
        ] {
            let (shown, moment) = (parse_timestamp(shown).unwrap(), parse_timestamp(moment).unwrap());
            assert_eq!(berlin.read(Cell::Timestamp(shown)), Cell::Timestamp(moment));
        }
        let moment =
            [Cell::Timestamp(parse_timestamp("2026-07-01 10:00").unwrap()), Cell::Time(DAY_US - 1), Cell::Null];
        let text = |has_offset| berlin.write(&moment, has_offset).iter().map(Cell::text).collect::<Vec<_>>().join(" ");
        assert_eq!(text(false), "2026-07-01 12:00:00.000000 00:59:59.999999 ");
        assert_eq!(text(true), "2026-07-01 12:00:00.000000+02:00 00:59:59.999999 ");
    }

    #[test]
    fn a_moment_repeats_exactly_if_a_later_one_has_its_local_time() {
        let start = parse_timestamp("2026-01-01").unwrap();
        for name in ["Europe/Berlin", "America/Havana", "Australia/Lord_Howe", "Asia/Tokyo", "UTC"] {
            let (clock, mut later) = (Clock::parse(name).unwrap(), std::collections::BTreeSet::new());
            for moment in (0..365 * 48).rev().map(|step| start + step * DAY_US / 48) {
                assert_eq!(clock.repeats(moment), !later.insert(clock.shown(moment)), "{name} {moment}");
            }
            assert!(!clock.repeats(i64::MAX) && !clock.repeats(i64::MIN));
        }
    }

    #[test]
    fn utc_has_many_names() {
        assert!(Clock::parse("Etc/UTC").unwrap().is_utc() && Clock::parse("zulu").unwrap().is_utc());
        assert!(!Clock::parse("Asia/Tokyo").unwrap().is_utc());
        assert!(Clock::parse("Nowhere/City").is_none());
    }
}
