//! [`ZonedText`]: the zone of a date or time string, and the instant that it denotes.

use super::super::value::{Cell, DAY_US, SECOND_US, parse_time, parse_timestamp};

#[derive(Debug, PartialEq, Eq)]
enum Zone {
    /// Seconds east of UTC.
    Offset(i64),
    /// Such as `CEST`, whose meaning depends on the server's settings.
    Name,
}

const UTC: Zone = Zone::Offset(0);

/// A date or time string, split before its zone.
#[derive(Debug)]
pub(super) struct ZonedText<'t> {
    local: &'t str,
    zone: Option<Zone>,
    /// Whether `AM`, `PM` or `BC` follows the local time.
    has_marker: bool,
}

impl<'t> ZonedText<'t> {
    pub(super) fn parse(text: &'t str) -> Self {
        let text = text.trim();
        // The zone follows the date, which can itself contain hyphens and letters.
        let after_date = match text.as_bytes() {
            [_, _, _, _, b'-', _, _, b'-', _, _, b'T' | b't', ..] => 11,
            [_, _, _, _, b'-', _, _, b'-', _, _, ..] => 10,
            [b'0'..=b'9', _, _, _, _, _, _, b'0'..=b'9', b'T', ..] => 9,
            bytes => bytes.iter().skip(1).position(|byte| b":+".contains(byte)).map_or(text.len(), |index| index + 1),
        };
        let time = text.get(after_date..).unwrap_or_default();
        let suffix = time.trim_start_matches(|letter| matches!(letter, '0'..='9' | ':' | '.' | ' '));
        let is_zone = |word: &&str| {
            word.parse::<u16>().is_err() && !["AM", "PM", "AD", "BC"].contains(word) || word.starts_with('+')
        };
        let name: String = suffix.to_ascii_uppercase().split(' ').filter(is_zone).collect();
        let zone = match name.as_str() {
            "" => None,
            "Z" | "UTC" | "GMT" => Some(UTC),
            _ => Some(offset_seconds(&name).map_or(Zone::Name, Zone::Offset)),
        };
        let has_marker =
            ["AM", "PM", "BC"].iter().any(|marker| suffix.split(' ').any(|word| word.eq_ignore_ascii_case(marker)));
        Self { local: text.strip_suffix(suffix).unwrap_or(text).trim_end(), zone, has_marker }
    }

    pub(super) fn has_zone(&self) -> bool {
        self.zone.is_some()
    }

    pub(super) fn is_utc(&self) -> bool {
        self.zone == Some(UTC)
    }

    /// The timestamp, or else the time of day, in UTC. `None` unless the string is in ISO 8601 and has an offset.
    pub(super) fn instant(&self) -> Option<Cell> {
        let (Some(Zone::Offset(seconds)), false) = (&self.zone, self.has_marker) else { return None };
        let offset = seconds * SECOND_US;
        if let Some(us) = parse_time(self.local) {
            return Some(Cell::Time((us - offset).rem_euclid(DAY_US)));
        }
        let local = extended(self.local).unwrap_or_else(|| self.local.replace('t', "T"));
        let us = parse_timestamp(&local)?;
        // Otherwise February 30 would become a day in March.
        Cell::Timestamp(us).text().get(..10).filter(|date| local.starts_with(date))?;
        Some(Cell::Timestamp(us - offset))
    }
}

/// Adds the separators to a timestamp in the basic format of ISO 8601, such as `20261025T021000`.
fn extended(text: &str) -> Option<String> {
    let (date, time) = text.split_once('T').filter(|(date, time)| date.len() == 8 && !time.contains(':'))?;
    let (year, month, day) = (date.get(..4)?, date.get(4..6)?, date.get(6..)?);
    Some(format!("{year}-{month}-{day}T{}:{}:{:0<2}", time.get(..2)?, time.get(2..4)?, time.get(4..)?))
}

/// Parses `+9`, `+0900`, `+09:00` and `+09:00:00`.
fn offset_seconds(text: &str) -> Option<i64> {
    let digits = text.strip_prefix(['+', '-'])?.replace(':', "");
    let number = i64::from(digits.parse::<u32>().ok()?);
    let hhmmss = match digits.len() {
        1 | 2 => number * 10_000,
        3 | 4 => number * 100,
        _ => number,
    };
    if hhmmss >= 240_000 {
        return None;
    }
    let seconds = hhmmss / 10_000 * 3_600 + hhmmss / 100 % 100 * 60 + hhmmss % 100;
    Some(if text.starts_with('-') { -seconds } else { seconds })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_is_converted_only_if_the_instant_is_certain() {
        let instant = |text| ZonedText::parse(text).instant().map(|cell| cell.text());
        for text in ["2026-01-01T10:00:00+09:00", "2026-01-01 10:00 +9", "20260101T100000+0900", "2026-01-01T01:00Z"] {
            assert_eq!(instant(text).as_deref(), Some("2026-01-01 01:00:00.000000"), "{text}");
        }
        assert_eq!(instant("01:00:00.5+02").as_deref(), Some("23:00:00.500000"));
        for text in ["2026-10-25 02:30 CET", "2026-02-30T10:00+01", "2026-01-01 02:30 PM +01", "10:00+4294967295"] {
            assert_eq!((ZonedText::parse(text).has_zone(), instant(text)), (true, None), "{text}");
        }
        for text in ["2026-10-25 02:30", "0044-03-15 BC", "-infinity", "-15:30:00", "é", ""] {
            assert!(!ZonedText::parse(text).has_zone(), "{text}");
        }
    }
}
