//! Values as people write them: `7d` and `1GiB` for properties, dates for timestamps.

use crate::date_time::Utc;
pub use crate::date_time::{period, timestamp};

/// A number with its noun: `1 topic`, `2 topics`.
pub fn count(n: usize, noun: &str) -> String {
    format!("{n} {noun}{}", if n == 1 { "" } else { "s" })
}

const SECOND_MS: i64 = 1000;
const MINUTE_MS: i64 = 60 * SECOND_MS;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const DAY_MS: i64 = 24 * HOUR_MS;

const DURATIONS: &[(&str, i64)] =
    &[("ms", 1), ("s", SECOND_MS), ("min", MINUTE_MS), ("h", HOUR_MS), ("d", DAY_MS), ("w", 7 * DAY_MS)];
const SIZES: &[(&str, i64)] = &[
    ("B", 1),
    ("KB", 1000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("TB", 1_000_000_000_000),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
    ("TiB", 1 << 40),
];

/// Reads `key=value` of a property, and converts its unit.
pub fn property(text: &str) -> Result<(String, String), String> {
    let (key, value) = key_value(text)?;
    property_value(&key, &value).map(|value| (key, value))
}

/// Converts the value of a property or a quota that is a duration or a size, such as `7d` or `1.5GiB`, to a plain
/// number. The broker validates all values without a unit.
pub fn property_value(key: &str, value: &str) -> Result<String, String> {
    let (key, text) = (key.trim(), value.trim());
    let has_unit = text.starts_with(|c: char| c.is_ascii_digit() || c == 'P') && text.ends_with(char::is_alphabetic);
    let number = match key.rsplit(['.', '_']).collect::<Vec<_>>()[..] {
        ["ms", _, ..] if has_unit => period(text),
        ["bytes", _, ..] | ["rate", "byte" | "throttled", ..] | ["second", "per", "bytes", ..] if has_unit => {
            bytes(text)
        }
        _ => return Ok(value.to_owned()),
    };
    number.map(|number| number.to_string())
}

/// As [`property_value`]. A value that it rejects stays unchanged, and the broker rejects it.
pub fn without_unit((key, value): (String, String)) -> (String, String) {
    (key.trim().to_owned(), property_value(&key, &value).unwrap_or(value))
}

/// Reads a size of at least 1, such as `20MB`, `1.5GiB` or a plain number of bytes.
pub fn size(text: &str) -> Result<i64, String> {
    Some(bytes(text)?).filter(|bytes| *bytes > 0).ok_or_else(|| format!("`{text}` is less than one byte"))
}

/// A fraction of a byte is dropped.
fn bytes(text: &str) -> Result<i64, String> {
    let read = |text: &str| {
        let number = text.trim_end_matches(char::is_alphabetic);
        let unit = Some(&text[number.len()..]).filter(|unit| !unit.is_empty()).unwrap_or("B");
        let (_, factor) = SIZES.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit))?;
        let (whole, fraction) = number.trim_end().split_once('.').unwrap_or((number.trim_end(), ""));
        // `1.024` bytes has a thousands separator.
        let digits = (*factor > 1 || fraction.is_empty()).then_some([whole, fraction].concat())?;
        let scaled = i128::from(digits.parse::<u64>().ok()?) * i128::from(*factor);
        i64::try_from(scaled / 10_i128.checked_pow(fraction.len().try_into().ok()?)?).ok()
    };
    read(text.trim()).ok_or_else(|| format!("`{text}` is not a size such as 20MB or 1.5GiB"))
}

/// A rough duration, such as `3 min`.
pub fn duration(ms: i64) -> String {
    match ms / 1000 {
        seconds @ ..120 => format!("{} s", seconds.max(0)),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds @ 7200..172_800 => format!("{} h", (seconds + 1800) / 3600),
        seconds => format!("{} d", (seconds + 43_200) / 86_400),
    }
}

/// A duration in the largest unit that divides it, such as `90min`.
pub fn exact_duration(ms: i64) -> String {
    let (unit, factor) = DURATIONS.iter().rfind(|(_, factor)| ms >= *factor && ms % factor == 0).unwrap_or(&("ms", 1));
    format!("{}{unit}", ms / factor)
}

/// A time to the minute, such as `2026-12-31 23:59 UTC`.
pub fn moment(ms: i64) -> String {
    let text = Utc(ms).to_string();
    format!("{} UTC", text.get(..16).unwrap_or(&text).replace('T', " "))
}

/// Formats a size, such as `12.30 MiB`.
pub fn bytes_of(bytes: u64) -> String {
    match bytes.max(1).ilog2() as usize / 10 {
        0 => format!("{bytes} B"),
        power => format!("{:.2} {}iB", bytes as f64 / (1_u64 << (10 * power)) as f64, &"KMGTPE"[power - 1..power]),
    }
}

/// Text for a terminal, with tabs and line ends. Other control characters could move its cursor, or change its title:
/// their symbols take their place, such as `␛`.
pub fn visible(text: &str) -> String {
    let symbol = |c: char| match u32::from(c) {
        9 | 10 => c,
        code @ 0..=31 => char::from_u32(0x2400 + code).unwrap_or(char::REPLACEMENT_CHARACTER),
        127 => '␡',
        128..=159 => char::REPLACEMENT_CHARACTER,
        _ => c,
    };
    text.chars().map(symbol).collect()
}

/// Reads `key=value`.
pub fn key_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => Ok((key.trim().to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE".to_owned()),
    }
}

/// The name of Kafka's Java constant, such as `PREPARING_REBALANCE` for `PreparingRebalance`.
pub fn upper_snake(name: &str) -> String {
    let mut upper = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !upper.is_empty() {
            upper.push('_');
        }
        upper.push(letter.to_ascii_uppercase());
    }
    upper
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constants_are_in_upper_snake_case() {
        assert_eq!(["Stable", "PreparingRebalance"].map(upper_snake), ["STABLE", "PREPARING_REBALANCE"]);
    }

    #[test]
    fn durations_are_rough() {
        let told = [-5, 1500, 119_000, 120_000, 7_200_000, 172_800_000].map(duration);
        assert_eq!(told, ["0 s", "1 s", "119 s", "2 min", "2 h", "2 d"]);
        assert_eq!(moment(1_798_761_599_999), "2026-12-31 23:59 UTC");
    }

    #[test]
    fn sizes_have_binary_units() {
        let sizes = [0, 1023, 1024, 3 << 19, u64::MAX].map(bytes_of);
        assert_eq!(sizes, ["0 B", "1023 B", "1.00 KiB", "1.50 MiB", "16.00 EiB"]);
    }

    #[test]
    fn properties_take_units() {
        let value = |text: &str| property(text).unwrap().1;
        assert_eq!(value("retention.ms=7d"), "604800000");
        assert_eq!(value("retention.ms=-1"), "-1");
        assert_eq!(value("segment.bytes=100MiB"), "104857600");
        assert_eq!(value("segment.bytes=1gb"), "1000000000");
        assert_eq!(value("retention.ms=7 days"), "604800000");
        assert_eq!(value("producer_byte_rate=1.5MiB"), "1572864");
        assert_eq!(value("cleanup.policy=delete"), "delete");
        assert_eq!(value("log.retention.ms=${env:MS}"), "${env:MS}");
        for wrong in ["retention.ms=7 years", "retention.ms=9223372036854775807d", "retention.bytes=1G"] {
            assert!(property(wrong).is_err(), "{wrong}");
        }
        for key in ["retention.ms", "segment.ms", "min.compaction.lag.ms"] {
            assert!(property(&format!("{key}=6M")).unwrap_err().contains("6m for minutes"), "{key}");
            assert_eq!(without_unit((key.to_owned(), "6M".to_owned())).1, "6M");
        }
        assert!(property("retention.ms").is_err());
    }

    #[test]
    fn a_size_is_exact_in_every_unit() {
        for ((unit, factor), quarters) in SIZES.iter().skip(1).flat_map(|unit| (1..400_i64).map(move |n| (unit, n * n)))
        {
            let number = quarters as f64 / 4.0;
            for text in [format!("{number}{unit}"), format!(" {number:.2} {} ", unit.to_lowercase())] {
                assert_eq!(size(&text), Ok(quarters * factor / 4), "{text}");
            }
        }
        assert_eq!(["1024", "1024B"].map(size), [Ok(1024), Ok(1024)]);
        for wrong in ["", "0", "-1", "1.024", "1,5GB", "6M", "MB", "1.2.3MB", "9999999TiB", "1é", "0.0001KB"] {
            assert!(size(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn timestamps_are_numbers_or_dates() {
        assert_eq!(timestamp("1799439401000"), Ok(1_799_439_401_000));
        for text in ["2026-01-01T00:00:00.000Z", "2000-02-29T12:34:56.789Z", "1969-12-31T23:59:59.999Z"] {
            assert_eq!(Utc(timestamp(text).unwrap()).to_string(), text);
        }
        assert_eq!(timestamp("2026-01-01"), timestamp("2026-01-01 00:00"));
        for wrong in ["", "soon", "2026-13-01", "2026-02-29", "2026-01-01T25:00", "2026-1", "+1-01-01"] {
            assert!(timestamp(wrong).is_err(), "{wrong}");
        }
    }
}
