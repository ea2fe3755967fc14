//! [`Zone`]: a time zone by its name in Java, which is an id of the time zone database, or an offset.

use jiff::tz::{AmbiguousOffset, Offset, TimeZone};

use super::TimeError;
use super::calendar::{DAY_MS, Day};
use super::names;

/// The greatest offset from UTC, in seconds.
const MAX_OFFSET: i32 = 18 * 3_600;

/// A time zone.
#[derive(Debug, Clone)]
pub struct Zone {
    id: String,
    rules: TimeZone,
}

impl Zone {
    /// Coordinated universal time.
    #[must_use]
    pub fn utc() -> Self {
        Self { id: "Z".to_owned(), rules: TimeZone::UTC }
    }

    /// A fixed offset from UTC in seconds.
    pub(crate) fn fixed(seconds: i32) -> Result<Self, TimeError> {
        let offset = Offset::from_seconds(seconds).ok().filter(|_| seconds.abs() <= MAX_OFFSET);
        let offset = offset.ok_or_else(|| TimeError::new("A zone offset must not exceed 18 hours"))?;
        Ok(Self { id: offset_text(seconds, ":", "Z"), rules: TimeZone::fixed(offset) })
    }

    /// The zone with an id such as `Europe/London`, `UTC`, `+0200`, `Z` or `GMT+2`.
    pub fn parse(id: &str) -> Result<Self, TimeError> {
        if id.eq_ignore_ascii_case("z") {
            return Ok(Self::utc());
        }
        if id.starts_with(['+', '-']) {
            return Self::fixed(parse_offset(id)?);
        }
        for prefix in ["UTC", "GMT", "UT"] {
            let Some(offset) = id.strip_prefix(prefix) else { continue };
            if offset.is_empty() {
                return Ok(Self { id: prefix.to_owned(), rules: TimeZone::UTC });
            }
            if offset.starts_with(['+', '-']) {
                let zone = Self::fixed(parse_offset(offset)?)?;
                return Ok(Self { id: format!("{prefix}{}", zone.id.trim_end_matches('Z')), ..zone });
            }
        }
        Self::region(id)
            .or_else(|| Self::region(names::region_of(id)?))
            .ok_or_else(|| TimeError::new(format!("There is no time zone named {id}")))
    }

    /// A zone that PostgreSQL and Java understand alike. They disagree on the sign of `+02`, and on whether `CET` has
    /// daylight saving time.
    pub(crate) fn named(id: &str) -> Result<Self, TimeError> {
        let is_utc = ["UTC", "GMT", "Z"].iter().any(|utc| utc.eq_ignore_ascii_case(id));
        is_utc.then(Self::utc).or_else(|| Self::region(id).filter(|_| id.contains('/'))).ok_or_else(|| {
            TimeError(format!("'{id:.100}' is not a time zone. Write UTC, a name such as Europe/Oslo, or an INTERVAL"))
        })
    }

    /// A zone of the time zone database.
    pub(crate) fn region(id: &str) -> Option<Self> {
        Some(Self { id: id.to_owned(), rules: TimeZone::get(id).ok()? })
    }

    /// Its id as Java prints it, such as `Europe/London` or `+02:00`.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The offset from UTC at a timestamp, in milliseconds.
    #[must_use]
    pub fn offset_ms(&self, timestamp: i64) -> i64 {
        i64::from(self.rules.to_offset(instant(timestamp)).seconds()) * 1_000
    }

    /// The name of the zone at a timestamp, such as `PDT`, or `Pacific Daylight Time` in full.
    pub(super) fn name(&self, timestamp: i64, is_full: bool) -> String {
        if matches!(self.rules.iana_name(), None | Some("UTC")) {
            let full = names::full_zone_name(&self.id, 0).filter(|_| is_full);
            return full.unwrap_or(&self.id).to_owned();
        }
        let info = self.rules.to_offset_info(instant(timestamp));
        let full = names::full_zone_name(info.abbreviation(), i64::from(info.offset().seconds()));
        full.filter(|_| is_full).unwrap_or(info.abbreviation()).to_owned()
    }

    /// The timestamp of a local time, given as milliseconds from the local epoch. As in Java, a time that the clocks
    /// skip moves forward, and of a time that comes twice the first is taken.
    pub(crate) fn timestamp(&self, local_ms: i64) -> Option<i64> {
        self.offset_of_local(local_ms, false).and_then(|offset| local_ms.checked_sub(offset))
    }

    /// As [`Self::timestamp`], in microseconds. As in PostgreSQL, of a time that comes twice the second is taken.
    pub(crate) fn instant_of(&self, local: i64) -> Option<i64> {
        local.checked_sub(self.offset_of_local(local.div_euclid(1_000), true)? * 1_000)
    }

    fn offset_of_local(&self, local_ms: i64, prefers_later: bool) -> Option<i64> {
        let day = Day::from_epoch(local_ms.div_euclid(DAY_MS));
        // Far years have the offsets of the last year that the library knows.
        let year = i16::try_from(day.year.clamp(-9_998, 9_998)).ok()?;
        let (month, day) = (i8::try_from(day.month).ok()?, i8::try_from(day.day).ok()?);
        let date = jiff::civil::Date::new(year, month, day.min(28)).ok()?;
        let date = jiff::civil::Date::new(year, month, day).unwrap_or(date);
        let seconds = local_ms.rem_euclid(DAY_MS) / 1_000;
        let part = |value: i64| i8::try_from(value).ok();
        let local = date.at(part(seconds / 3_600)?, part(seconds / 60 % 60)?, part(seconds % 60)?, 0);
        let offset = match self.rules.to_ambiguous_timestamp(local).offset() {
            AmbiguousOffset::Unambiguous { offset } => offset,
            AmbiguousOffset::Fold { after, .. } if prefers_later => after,
            AmbiguousOffset::Gap { before, .. } | AmbiguousOffset::Fold { before, .. } => before,
        };
        Some(i64::from(offset.seconds()) * 1_000)
    }
}

/// The timestamp for the library, which knows ten thousand years in both directions.
fn instant(timestamp: i64) -> jiff::Timestamp {
    let (least, greatest) = (jiff::Timestamp::MIN, jiff::Timestamp::MAX);
    let known = timestamp.clamp(least.as_millisecond(), greatest.as_millisecond());
    jiff::Timestamp::from_millisecond(known).unwrap_or(jiff::Timestamp::UNIX_EPOCH)
}

/// An offset such as `+2`, `+02`, `+0200`, `+02:00` or `+02:00:00`, in seconds.
fn parse_offset(text: &str) -> Result<i32, TimeError> {
    let invalid = || TimeError::new(format!("Cannot read {text} as a zone offset"));
    let (sign, digits) = match text.split_at_checked(1) {
        Some(("+", digits)) => (1, digits),
        Some(("-", digits)) => (-1, digits),
        _ => return Err(invalid()),
    };
    let parts: Vec<&str> = if digits.contains(':') {
        digits.split(':').collect()
    } else {
        match digits.len() {
            1 | 2 => vec![digits],
            4 => vec![digits.get(..2).unwrap_or(""), digits.get(2..).unwrap_or("")],
            6 => digits.get(..2).into_iter().chain(digits.get(2..4)).chain(digits.get(4..)).collect(),
            _ => return Err(invalid()),
        }
    };
    let is_well_formed = parts.len() <= 3
        && parts.iter().all(|part| part.bytes().all(|digit| digit.is_ascii_digit()))
        && (parts.len() == 1 || parts.iter().all(|part| part.len() == 2));
    let mut seconds = 0;
    for (index, part) in parts.iter().enumerate() {
        let value: i32 = part.parse().ok().filter(|_| is_well_formed).ok_or_else(invalid)?;
        if index > 0 && value > 59 {
            return Err(invalid());
        }
        seconds += value * [3_600, 60, 1].get(index).copied().unwrap_or(0);
    }
    Ok(sign * seconds)
}

/// An offset as `+02:00`, with seconds if it has some, or `zero` for no offset.
pub(crate) fn offset_text(seconds: i32, colon: &str, zero: &str) -> String {
    if seconds == 0 {
        return zero.to_owned();
    }
    let (sign, rest) = (if seconds < 0 { '-' } else { '+' }, seconds.abs());
    let mut text = format!("{sign}{:02}{colon}{:02}", rest / 3_600, rest / 60 % 60);
    if rest % 60 != 0 {
        text.push_str(&format!("{colon}{:02}", rest % 60));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zones_have_their_offsets() {
        let may = 1_747_699_200_000;
        for (id, hours, printed) in [
            ("UTC", 0, "UTC"),
            ("z", 0, "Z"),
            ("+0200", 2, "+02:00"),
            ("-7", -7, "-07:00"),
            ("GMT+3", 3, "GMT+03:00"),
            ("America/Los_Angeles", -7, "America/Los_Angeles"),
            ("PST", -7, "America/Los_Angeles"),
            ("Europe/London", 1, "Europe/London"),
        ] {
            let zone = Zone::parse(id).unwrap();
            assert_eq!((zone.offset_ms(may), zone.id()), (hours * 3_600_000, printed), "{id}");
        }
    }

    #[test]
    fn unknown_zones_are_refused() {
        for id in ["Mars", "", "+", "+1:2", "+19:00", "+02:60", "+foo", "GMT+x", "+é1"] {
            assert!(Zone::parse(id).is_err(), "{id}");
        }
    }

    #[test]
    fn skipped_times_move_forward_and_doubled_ones_are_the_first() {
        let berlin = Zone::parse("Europe/Berlin").unwrap();
        let local = |day: i64, minutes: i64| day * DAY_MS + minutes * 60_000;
        let march = Day { year: 2021, month: 3, day: 28 }.to_epoch();
        assert_eq!(berlin.timestamp(local(march, 150)), Some(local(march, 90)));
        let october = Day { year: 2021, month: 10, day: 31 }.to_epoch();
        assert_eq!(berlin.timestamp(local(october, 150)), Some(local(october, 30)));
    }

    #[test]
    fn far_times_have_an_offset() {
        let berlin = Zone::parse("Europe/Berlin").unwrap();
        assert!(berlin.timestamp(i64::MAX).is_some());
        assert_eq!(berlin.timestamp(i64::MIN), None);
        assert!(berlin.offset_ms(i64::MAX) > 0);
    }
}
