//! [`Precision`]: whether a column stores a number or a time without rounding it.

use std::fmt::LowerExp;

use ottla_connect_api::data::{Decimal, Logical, Schema, Value};

/// Nanoseconds in a day.
pub(crate) const DAY_NS: i128 = 86_400_000_000_000;

/// The smallest difference between values that a column stores.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Precision {
    /// Decimal digits after the point; 0 for integers.
    Scale(i32),
    Float32,
    Float64,
    Day,
    /// Fractional digits of a second.
    Second(u32),
}

impl Precision {
    /// Whether a record's value is stored unchanged. Values that the column cannot parse are left to the database.
    pub(crate) fn keeps(self, schema: Option<&Schema>, value: &Value) -> bool {
        let integer = |number: i64| match self {
            Self::Day | Self::Second(_) => {
                schema.and_then(time_unit).is_none_or(|unit| self.keeps_time(i128::from(number) * unit))
            }
            _ => self.keeps_integer(number),
        };
        match value {
            Value::Int32(number) => integer((*number).into()),
            Value::Int64(number) => integer(*number),
            Value::Float32(number) => self.keeps_float(*number),
            Value::Float64(number) => self.keeps_double(*number),
            Value::String(text) => self.keeps_text(text),
            Value::Bytes(bytes) => match schema.and_then(Schema::logical) {
                Some(Logical::Decimal { scale }) if self != Self::Scale(scale) => {
                    Decimal::from_bytes(bytes, scale).is_none_or(|number| self.keeps_decimal(&number))
                }
                _ => true,
            },
            _ => true,
        }
    }

    /// Whether a string is the only notation of its number that is accepted in a key.
    pub(crate) fn is_key_text(self, text: &str) -> bool {
        match self {
            Self::Day | Self::Second(_) => true,
            _ if ["NaN", "Infinity", "-Infinity"].contains(&text) => true,
            Self::Scale(scale) => plain_scale(text) == Some(usize::try_from(scale).unwrap_or_default()),
            _ if plain_scale(text).is_none() => false,
            Self::Float32 => text.parse().is_ok_and(|number: f32| number.to_string() == text),
            Self::Float64 => text.parse().is_ok_and(|number: f64| number.to_string() == text),
        }
    }

    /// Whether no other double that the column keeps selects the same row.
    pub(crate) fn is_key_double(self, number: f64) -> bool {
        let is_rounded = self == Self::Float32 && f64::from(number as f32) != number && !number.is_nan();
        !is_rounded && number.to_bits() != (-0.0_f64).to_bits()
    }

    /// Whether no other integer that the column keeps selects the same row.
    pub(crate) fn is_key_integer(self, number: i64) -> bool {
        match self {
            Self::Float32 => number as f32 as i128 == i128::from(number),
            Self::Float64 => number as f64 as i128 == i128::from(number),
            _ => true,
        }
    }

    /// Whether no other decimal that the column keeps selects the same row.
    pub(crate) fn is_key_decimal(self, number: &Decimal) -> bool {
        match self {
            Self::Float32 => number.to_string().parse().is_ok_and(|stored: f32| equals(&format!("{stored:e}"), number)),
            Self::Float64 => number.to_string().parse().is_ok_and(|stored: f64| equals(&format!("{stored:e}"), number)),
            _ => true,
        }
    }

    pub(crate) fn keeps_integer(self, number: i64) -> bool {
        match self {
            Self::Float32 => number as f32 as i128 == i128::from(number) || self.keeps_text(&number.to_string()),
            Self::Float64 => number as f64 as i128 == i128::from(number) || self.keeps_text(&number.to_string()),
            Self::Scale(..0) => self.keeps_text(&number.to_string()),
            _ => true,
        }
    }

    pub(crate) fn keeps_float(self, number: f32) -> bool {
        !matches!(self, Self::Scale(_)) || self.keeps_text(&format!("{number:e}"))
    }

    /// A floating-point number counts as its shortest decimal form: 19.99 fits both `real` and `numeric(9,2)`.
    pub(crate) fn keeps_double(self, number: f64) -> bool {
        let is_exact = match self {
            Self::Float32 => f64::from(number as f32) == number,
            Self::Scale(scale @ 0..=15) => (number * 10_f64.powi(scale)).round() / 10_f64.powi(scale) == number,
            Self::Scale(_) => false,
            _ => true,
        };
        is_exact || self.keeps_text(&format!("{number:e}"))
    }

    pub(crate) fn keeps_decimal(self, number: &Decimal) -> bool {
        match self {
            Self::Scale(scale) => number.scale() <= scale || number.with_scale(scale).is_some(),
            Self::Float32 if number.precision() <= f32::DIGITS as usize && (0..30).contains(&number.scale()) => true,
            Self::Float64 if number.precision() <= f64::DIGITS as usize && (0..300).contains(&number.scale()) => true,
            Self::Float32 => number.to_string().parse().is_ok_and(|stored: f32| prints_as(stored, number)),
            Self::Float64 => number.to_string().parse().is_ok_and(|stored: f64| prints_as(stored, number)),
            Self::Day | Self::Second(_) => true,
        }
    }

    /// For nanoseconds since midnight or since the Unix epoch.
    pub(crate) fn keeps_time(self, nanos: i128) -> bool {
        match self {
            Self::Day => nanos % DAY_NS == 0,
            Self::Second(digits) => nanos % 10_i128.pow(9_u32.saturating_sub(digits)) == 0,
            _ => true,
        }
    }

    /// For a string that the column parses as a number or a time.
    pub(crate) fn keeps_text(self, text: &str) -> bool {
        match self {
            Self::Day => time_of_day(text).bytes().all(|byte| b"0:.".contains(&byte)),
            Self::Second(digits) => {
                let fraction = time_of_day(text).split_once('.').map_or("", |(_, fraction)| fraction);
                fraction.trim_end_matches('0').len() <= digits as usize
            }
            _ => Decimal::parse(text.trim()).is_none_or(|number| !is_decorated(text) && self.keeps_decimal(&number)),
        }
    }
}

/// Whether a floating-point number equals a decimal when printed in its shortest form, or with the decimal's digits.
fn prints_as(stored: impl LowerExp, number: &Decimal) -> bool {
    equals(&format!("{stored:e}"), number) || equals(&format!("{stored:.*e}", number.precision() - 1), number)
}

fn equals(text: &str, number: &Decimal) -> bool {
    Decimal::parse(text).and_then(|printed| printed.with_scale(number.scale())).as_ref() == Some(number)
}

/// Whether a number has characters that no numeric column returns, and that are significant in an identifier such as
/// the postal code 00501 or the telephone number +4930123.
pub(crate) fn is_decorated(number: &str) -> bool {
    number.trim().len() != number.len()
        || matches!(number.trim_start_matches('-').as_bytes(), [b'+', ..] | [b'0', b'0'..=b'9', ..])
}

/// The number of fractional digits, if a string is a number as a decimal column prints it.
fn plain_scale(text: &str) -> Option<usize> {
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = unsigned.split_once('.').map_or((unsigned, None), |(whole, rest)| (whole, Some(rest)));
    let is_negative_zero = text.starts_with('-') && unsigned.bytes().all(|byte| b"0.".contains(&byte));
    let is_plain = is_digits(whole) && fraction.is_none_or(is_digits) && !is_decorated(text) && !is_negative_zero;
    is_plain.then(|| fraction.map_or(0, str::len))
}

/// Whether a string is a UUID as databases print it.
pub(crate) fn is_canonical_uuid(text: &str) -> bool {
    let is_expected = |(index, byte): (usize, u8)| match index {
        8 | 13 | 18 | 23 => byte == b'-',
        _ => matches!(byte, b'0'..=b'9' | b'a'..=b'f'),
    };
    text.len() == 36 && text.bytes().enumerate().all(is_expected)
}

/// The part of a string that has the form `10:11:12.5`, or the empty string. A UTC offset is not a time of day.
fn time_of_day(text: &str) -> &str {
    let Some((before, _)) = text.split_once(':') else { return basic_time_of_day(text) };
    let date = before.trim_end_matches(|letter: char| letter.is_ascii_digit());
    if date.len() > 1 && date.ends_with(['+', '-']) {
        return basic_time_of_day(date);
    }
    let rest = text.get(date.len()..).unwrap_or_default();
    rest.split(|letter| !matches!(letter, '0'..='9' | ':' | '.')).next().unwrap_or_default()
}

/// Like [`time_of_day`], for a string without colons, such as `20261025T021000.5Z`, `20261025021000` or `021000.5`.
fn basic_time_of_day(text: &str) -> &str {
    let time = match text.trim().split_once(['T', 't', ' ']) {
        Some((date, time)) if date.len() >= 8 && date.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'-')) => time,
        _ => match text.bytes().take_while(u8::is_ascii_digit).count() {
            8.. => text.get(8..).unwrap_or_default(),
            6 if text.contains('.') => text,
            _ => "",
        },
    };
    time.split(|letter| !matches!(letter, '0'..='9' | '.')).next().unwrap_or_default()
}

/// Nanoseconds per unit of an integer with a Connect or Debezium schema for dates, times or durations.
pub(crate) fn time_unit(schema: &Schema) -> Option<i128> {
    let name = schema.name.as_deref()?;
    match name.strip_prefix("io.debezium.time.").or_else(|| name.strip_prefix("org.apache.kafka.connect.data."))? {
        "Date" => Some(DAY_NS),
        "Time" | "Timestamp" => Some(1_000_000),
        "MicroTime" | "MicroTimestamp" | "MicroDuration" => Some(1_000),
        "NanoTime" | "NanoTimestamp" | "NanoDuration" => Some(1),
        _ => None,
    }
}

/// A number in units of `10^-scale`, rounded half away from zero. `None` if it exceeds 128 bits.
pub(crate) fn rounded(number: &Decimal, scale: i32) -> Option<i128> {
    let unscaled = Decimal::from_bytes(&number.with_scale(scale.max(number.scale()))?.to_bytes(), 0)?.to_string();
    let digits = unscaled.trim_start_matches('-');
    let dropped = usize::try_from(number.scale().saturating_sub(scale)).unwrap_or_default();
    let Some(kept) = digits.len().checked_sub(dropped) else { return Some(0) };
    let (kept, rest) = digits.split_at(kept);
    let units = format!("0{kept}").parse::<i128>().ok()?.checked_add((rest >= "5").into())?;
    Some(if unscaled.starts_with('-') { -units } else { units })
}

#[cfg(test)]
mod tests {
    use super::Precision::{Day, Float32, Float64, Scale, Second};
    use super::*;

    #[test]
    fn only_values_that_change_are_lossy() {
        for (precision, kept, lost) in [
            (Scale(2), "1.2300", "1.2345"),
            (Scale(0), "0", "00501"),
            (Scale(2), "-0.5", "+4930"),
            (Float64, "1.0E10", " 1"),
            (Day, "20261025T000000+02:00", "20261025T021000+02:00"),
            (Day, "20261025", "20261025021000"),
            (Second(0), "2026.10.25", "20261025T021000.5Z"),
            (Scale(-2), "1200", "1250"),
            (Float32, "19.990000000000", "1234567.89"),
            (Float32, "NaN", "1e-60"),
            (Float64, "1152921504606846976", "9007199254740993"),
            (Float64, "0.30000000000000004", "1e400"),
            (Day, "2026-03-04T00:00:00.000+01:00", "2026-03-04 10:00"),
            (Day, "2026-03-04+01:00", "2026-03-04 00:00:00.1"),
            (Second(3), "2026-03-04T15:30:00.123000Z", "-15:30:00.1234"),
        ] {
            assert!(precision.keeps_text(kept) && !precision.keeps_text(lost), "{precision:?} {kept} {lost}");
        }
        assert!(Scale(2).keeps_double(19.99) && Scale(2).keeps_float(19.99) && Float32.keeps_double(19.99));
        assert!(Float32.keeps_double(0.1_f32.into()) && !Scale(2).keeps_double(0.1 + 0.2));
        assert!(Float64.keeps_integer(i64::MIN) && !Float64.keeps_integer(i64::MAX));
    }

    #[test]
    fn a_number_has_one_notation_as_a_key() {
        let notations =
            ["1", "1.0", "1.00", "1.", "01", "+1", " 1", "1e0", "10e-1", "0", "-0", "0.00", "-0.00", "x", ""];
        for (precision, expected) in [(Scale(0), ["1", "0"]), (Scale(2), ["1.00", "0.00"]), (Float32, ["1", "0"])] {
            assert_eq!(Vec::from_iter(notations.into_iter().filter(|text| precision.is_key_text(text))), expected);
        }
        assert!(Float32.is_key_double(0.1_f32.into()) && !Float32.is_key_double(0.1) && !Float64.is_key_double(-0.0));
    }

    #[test]
    fn halves_are_rounded_away_from_zero() {
        let round = |text| rounded(&Decimal::parse(text).unwrap(), 1);
        assert_eq!(["1.25", "-1.249", "0.05", "0.009", "2e2"].map(round), [13, -12, 1, 0, 2_000].map(Some));
        assert_eq!(round("1e40"), None);
    }
}
