//! The timestamps of standard SQL: microseconds since the Unix epoch, in the years 1 to 9999.

use std::ops::Range;

use super::iso::iso_micros;
use super::{DAY_MS, TimeError, Zone, format_date, format_timestamp};
use crate::value::Value;

pub(crate) const DAY_MICROS: i64 = DAY_MS * 1_000;
/// ISO 8601 has four digits for a year, so only these timestamps can be written to every format.
const RANGE: Range<i64> = -719_162 * DAY_MICROS..2_932_897 * DAY_MICROS;

/// The value of a timestamp, if its year is between 1 and 9999.
pub(crate) fn checked_timestamp(micros: Option<i64>) -> Result<Value, TimeError> {
    let micros = micros.filter(|micros| RANGE.contains(micros));
    micros.map(Value::Micros).ok_or_else(|| TimeError::new("A date or timestamp must lie in the years 1 to 9999"))
}

/// The microseconds of a time since the Unix epoch or since midnight. A `BIGINT` has milliseconds, like `ROWTIME`.
pub(crate) fn microseconds(value: &Value) -> Option<i64> {
    match value {
        Value::Micros(micros) => Some(*micros),
        Value::Timestamp(ms) | Value::Bigint(ms) => ms.checked_mul(1_000),
        Value::Date(days) => i64::from(*days).checked_mul(DAY_MICROS),
        Value::Time(ms) => Some(i64::from(*ms) * 1_000),
        _ => None,
    }
}

/// The time of day of a timestamp. `TIME` has only milliseconds.
pub(crate) fn exact_time(micros: i64) -> Result<Value, TimeError> {
    if micros % 1_000 != 0 {
        let remedy = "Round a timestamp first, as in DATE_TRUNC('millisecond', t)";
        return Err(TimeError(format!("A TIME has milliseconds, but the value has microseconds. {remedy}")));
    }
    Ok(Value::Time((micros.rem_euclid(DAY_MICROS) / 1_000) as i32))
}

/// Reads a text such as `2026-3-14 9:26:53.589793 Europe/Oslo`. Returns the local time and its offset from UTC.
pub(crate) fn parse_local(text: &str) -> Option<(i64, i64)> {
    if let Some((local, offset)) = iso_micros(text) {
        return Some((local, offset.unwrap_or(0)));
    }
    let (date, rest) = text.split_once([' ', 'T']).unwrap_or((text, ""));
    let rest = rest.trim_start();
    let (clock, zone) = rest.split_at(rest.find(|c: char| !matches!(c, '0'..='9' | ':' | '.')).unwrap_or(rest.len()));
    let date = match Vec::from_iter(date.splitn(4, ['-', '/']))[..] {
        [year, month, day] => format!("{year}-{month:0>2}-{day:0>2}"),
        [all] if all.len() == 8 => format!("{}-{}-{}", all.get(..4)?, all.get(4..6)?, all.get(6..)?),
        _ => return None,
    };
    let clock = match clock.find(':') {
        None if clock.is_empty() => "00:00".to_owned(),
        Some(1) => format!("0{clock}"),
        _ => clock.to_owned(),
    };
    let zone = zone.trim_start();
    if zone.starts_with(char::is_alphabetic) {
        let (local, _) = iso_micros(&format!("{date}T{clock}"))?;
        return Some((local, local - Zone::named(zone).ok()?.instant_of(local)?));
    }
    iso_micros(&format!("{date}T{clock}{zone}")).map(|(local, offset)| (local, offset.unwrap_or(0)))
}

/// A timestamp as ksqlDB writes it, with three more digits if it needs them.
pub(crate) fn format_micros(micros: i64) -> String {
    let text = format_timestamp(micros.div_euclid(1_000));
    match micros.rem_euclid(1_000) {
        0 => text,
        rest => format!("{text}{rest:03}"),
    }
}

/// A duration or a time of day as PostgreSQL writes it, such as `09:26:53.5`.
pub(crate) fn postgres_clock(micros: u64) -> String {
    let (seconds, fraction) = (micros / 1_000_000, format!(".{:06}", micros % 1_000_000));
    let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
    format!("{:02}:{:02}:{:02}{fraction}", seconds / 3_600, seconds / 60 % 60, seconds % 60)
}

/// A timestamp as PostgreSQL writes it, without an offset.
pub(crate) fn postgres_timestamp(micros: i64) -> String {
    let date = format_date(micros.div_euclid(DAY_MICROS) as i32);
    format!("{date} {}", postgres_clock(micros.rem_euclid(DAY_MICROS).unsigned_abs()))
}
