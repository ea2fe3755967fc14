//! Decimals, UUIDs, dates and times as text.

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::{BigInt, Sign};
use jiff::SignedDuration;
use jiff::civil::{DateTime, Time};
use jiff::fmt::temporal::Pieces;
use ottla_protocol::varint;
use ottla_schemas::avro::{LogicalType, Unit};

use super::{Invalid, Value};

/// The limit for the digits and the scale of a decimal, whose conversion takes quadratic time.
const MAX_DIGITS: usize = 2_000;
const SECOND: i128 = 1_000_000_000;
const DAY: i128 = 86_400 * SECOND;
/// Times are computed from this, because `jiff::Timestamp` lacks the first and the last day of the calendar.
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
/// The number of hexadecimal digits in each group of a UUID.
const UUID_GROUPS: [usize; 5] = [8, 4, 4, 4, 12];

impl Value<'_> {
    /// Interprets an integer or bytes.
    pub(crate) fn with_logical_type(self, logical: Option<LogicalType>) -> Result<Self, Invalid> {
        Ok(match (self, logical) {
            (Self::Bytes(bytes), Some(LogicalType::Decimal { scale, .. })) => {
                Self::Decimal(decimal_text(&bytes, scale.into())?)
            }
            (Self::Bytes(bytes), Some(LogicalType::BigDecimal)) => Self::Decimal(big_decimal_text(&bytes)?),
            (Self::Bytes(bytes), Some(logical @ (LogicalType::Uuid | LogicalType::Duration))) => {
                Self::Fixed(bytes, logical)
            }
            (Self::Integer(number), Some(logical)) if nanos_per_unit(logical).is_some() => {
                Self::Time(i64::try_from(number).map_err(Invalid::new)?, logical)
            }
            (value, _) => value,
        })
    }
}

fn too_long() -> Invalid {
    Invalid::new(format!("a decimal has more than {MAX_DIGITS} digits"))
}

fn decimal_text(bytes: &[u8], scale: i64) -> Result<String, Invalid> {
    if bytes.len() > MAX_DIGITS || scale.unsigned_abs() > MAX_DIGITS as u64 {
        return Err(too_long());
    }
    let mut number = BigInt::from_signed_bytes_be(bytes);
    if scale < 0 {
        number *= BigInt::from(10_u8).pow(scale.unsigned_abs() as u32);
    }
    let scale = scale.max(0) as usize;
    let mut text = format!("{:0>width$}", number.magnitude().to_string(), width = scale + 1);
    if scale > 0 {
        text.insert(text.len() - scale, '.');
    }
    if number.sign() == Sign::Minus {
        text.insert(0, '-');
    }
    Ok(text)
}

/// A `big-decimal` consists of the unscaled value as Avro's `bytes`, and the scale as an `int`.
fn big_decimal_text(mut bytes: &[u8]) -> Result<String, Invalid> {
    let malformed = || Invalid::new("a big-decimal is malformed");
    let length = varint::take_signed(&mut bytes).and_then(|length| usize::try_from(length).ok());
    let (unscaled, mut rest) = length.and_then(|length| bytes.split_at_checked(length)).ok_or_else(malformed)?;
    let scale = varint::take_signed(&mut rest).ok_or_else(malformed)?;
    if rest.is_empty() { decimal_text(unscaled, scale) } else { Err(malformed()) }
}

/// The inverse of [`big_decimal_text`]. The scale is that of the text.
pub(crate) fn big_decimal_bytes(text: &str) -> Result<Vec<u8>, Invalid> {
    let (unscaled, scale) = parse_decimal(text)?.into_bigint_and_exponent();
    let unscaled = unscaled.to_signed_bytes_be();
    let mut bytes = Vec::new();
    varint::write(&mut bytes, unscaled.len() as i64);
    bytes.extend_from_slice(&unscaled);
    varint::write(&mut bytes, scale);
    Ok(bytes)
}

/// A decimal without the zeros at the end of its fraction.
pub(super) fn without_zeros(digits: &str) -> &str {
    if digits.contains('.') { digits.trim_end_matches('0').trim_end_matches('.') } else { digits }
}

fn parse_decimal(text: &str) -> Result<BigDecimal, Invalid> {
    if text.len() > MAX_DIGITS {
        return Err(too_long());
    }
    let number: BigDecimal = text.parse().map_err(|_| Invalid::new("the value is not a decimal number"))?;
    if number.fractional_digit_count().unsigned_abs() > MAX_DIGITS as u64 { Err(too_long()) } else { Ok(number) }
}

/// The unscaled value of a decimal in two's complement. It is never rounded.
pub(crate) fn decimal_bytes(text: &str, precision: u32, scale: u32) -> Result<Vec<u8>, Invalid> {
    if scale as usize > MAX_DIGITS {
        return Err(too_long());
    }
    let number = parse_decimal(text)?;
    let scaled = number.with_scale(i64::from(scale));
    if scaled != number || scaled.digits() > u64::from(precision) {
        return Err(Invalid::new(format!("the number does not fit a decimal({precision}, {scale})")));
    }
    Ok(scaled.into_bigint_and_exponent().0.to_signed_bytes_be())
}

/// The text of a UUID. A duration has none.
pub(super) fn fixed_text(bytes: &[u8], logical: LogicalType) -> Result<String, Invalid> {
    let (LogicalType::Uuid, Ok(bytes)) = (logical, <[u8; 16]>::try_from(bytes)) else {
        return Err(Invalid::new("a duration can only be read as 12 bytes"));
    };
    let mut text = format!("{:032x}", u128::from_be_bytes(bytes));
    for place in [20, 16, 12, 8] {
        text.insert(place, '-');
    }
    Ok(text)
}

/// The inverse of [`fixed_text`].
pub(crate) fn uuid_bytes(text: &str) -> Result<[u8; 16], Invalid> {
    let has_form = text.split('-').map(str::len).eq(UUID_GROUPS);
    let mut digits = text.chars().filter(|character| *character != '-');
    let number = digits.try_fold(0_u128, |number, digit| Some((number << 4) | u128::from(digit.to_digit(16)?)));
    number.filter(|_| has_form).map(u128::to_be_bytes).ok_or_else(|| Invalid::new("the value is not a UUID"))
}

fn nanos_per_unit(logical: LogicalType) -> Option<i128> {
    match logical {
        LogicalType::Date => Some(DAY),
        LogicalType::Time(unit) | LogicalType::Timestamp(unit) | LogicalType::LocalTimestamp(unit) => {
            Some(match unit {
                Unit::Millis => 1_000_000,
                Unit::Micros => 1_000,
                Unit::Nanos => 1,
            })
        }
        _ => None,
    }
}

fn to_nanos(number: i64, logical: LogicalType) -> Result<i128, Invalid> {
    let nanos = nanos_per_unit(logical).and_then(|unit| unit.checked_mul(i128::from(number)));
    nanos.ok_or_else(|| Invalid::new("the value is not a date or time"))
}

fn from_nanos(nanos: i128, logical: LogicalType) -> Result<i64, Invalid> {
    let unit = nanos_per_unit(logical).filter(|unit| nanos % unit == 0);
    let number = unit.and_then(|unit| i64::try_from(nanos / unit).ok());
    number.ok_or_else(|| Invalid::new(format!("the time does not fit the logical type {logical:?} exactly")))
}

/// Converts between two units of the same logical type.
pub(crate) fn convert_time(number: i64, from: LogicalType, to: LogicalType) -> Result<i64, Invalid> {
    if std::mem::discriminant(&from) != std::mem::discriminant(&to) {
        return Err(Invalid::new(format!("the logical type {from:?} cannot be read as {to:?}")));
    }
    from_nanos(to_nanos(number, from)?, to)
}

/// A date, time or timestamp in ISO 8601.
pub(super) fn time_text(number: i64, logical: LogicalType) -> Result<String, Invalid> {
    let nanos = to_nanos(number, logical)?;
    let seconds = i64::try_from(nanos / SECOND).map_err(Invalid::new)?;
    let civil = EPOCH.checked_add(SignedDuration::new(seconds, (nanos % SECOND) as i32)).map_err(Invalid::new)?;
    match logical {
        LogicalType::Date => Ok(civil.date().to_string()),
        LogicalType::Time(_) if (0..DAY).contains(&nanos) => Ok(civil.time().to_string()),
        LogicalType::Time(_) => Err(Invalid::new("the time of day is out of range")),
        LogicalType::LocalTimestamp(_) => Ok(civil.to_string()),
        _ => Ok(format!("{civil}Z")),
    }
}

/// The inverse of [`time_text`]. It truncates a time to the unit of the type.
pub(crate) fn parse_time(text: &str, logical: LogicalType) -> Result<i64, Invalid> {
    let nanos = match logical {
        LogicalType::Timestamp(_) => {
            let pieces = Pieces::parse(text).map_err(Invalid::new)?;
            let (Some(time), Some(offset)) = (pieces.time(), pieces.to_numeric_offset()) else {
                return Err(Invalid::new("a timestamp needs a time of day and an offset such as Z"));
            };
            let civil = DateTime::from_parts(pieces.date(), time);
            civil.duration_since(EPOCH).as_nanos() - i128::from(offset.seconds()) * SECOND
        }
        LogicalType::Time(_) => text.parse::<Time>().map_err(Invalid::new)?.duration_since(Time::midnight()).as_nanos(),
        _ => text.parse::<DateTime>().map_err(Invalid::new)?.duration_since(EPOCH).as_nanos(),
    };
    // The current time is more precise than most schemas. Avro's Java library truncates it too.
    let unit = nanos_per_unit(logical).filter(|_| logical != LogicalType::Date).unwrap_or(1);
    from_nanos(nanos - nanos.rem_euclid(unit), logical)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_written_time_is_truncated_toward_the_past() {
        let millis = LogicalType::Timestamp(Unit::Millis);
        assert_eq!(parse_time("1970-01-01T00:00:00.001999999Z", millis).unwrap(), 1);
        assert_eq!(parse_time("1969-12-31T23:59:59.9999Z", millis).unwrap(), -1);
        assert!(parse_time("1970-01-02T12:00:00", LogicalType::Date).is_err());
    }
}
