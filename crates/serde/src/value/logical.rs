//! Decimals, dates and times as text.

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::{BigInt, Sign};
use jiff::Timestamp;
use jiff::civil::{DateTime, Time};
use jiff::tz::Offset;
use ottla_schemas::avro::{LogicalType, Unit};

use super::{Invalid, Value};

/// The limit for the digits and the scale of a decimal, whose conversion takes quadratic time.
const MAX_DIGITS: usize = 2_000;
const SECOND: i128 = 1_000_000_000;
const DAY: i128 = 86_400 * SECOND;

impl Value<'_> {
    /// Interprets an integer or bytes.
    pub(crate) fn with_logical_type(self, logical: Option<LogicalType>) -> Result<Self, Invalid> {
        Ok(match (self, logical) {
            (Self::Bytes(bytes), Some(LogicalType::Decimal { scale, .. })) => {
                Self::Decimal(decimal_text(&bytes, scale)?)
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

fn decimal_text(bytes: &[u8], scale: u32) -> Result<String, Invalid> {
    let scale = scale as usize;
    if bytes.len() > MAX_DIGITS || scale > MAX_DIGITS {
        return Err(too_long());
    }
    let number = BigInt::from_signed_bytes_be(bytes);
    let mut text = format!("{:0>width$}", number.magnitude().to_string(), width = scale + 1);
    if scale > 0 {
        text.insert(text.len() - scale, '.');
    }
    if number.sign() == Sign::Minus {
        text.insert(0, '-');
    }
    Ok(text)
}

/// A decimal without the zeros at the end of its fraction.
pub(super) fn without_zeros(digits: &str) -> &str {
    if digits.contains('.') { digits.trim_end_matches('0').trim_end_matches('.') } else { digits }
}

/// The unscaled value of a decimal in two's complement. It is never rounded.
pub(crate) fn decimal_bytes(text: &str, precision: u32, scale: u32) -> Result<Vec<u8>, Invalid> {
    if text.len() > MAX_DIGITS || scale as usize > MAX_DIGITS {
        return Err(too_long());
    }
    let number: BigDecimal = text.parse().map_err(|_| Invalid::new("the value is not a decimal number"))?;
    if number.fractional_digit_count().unsigned_abs() > MAX_DIGITS as u64 {
        return Err(too_long());
    }
    let scaled = number.with_scale(i64::from(scale));
    if scaled != number || scaled.digits() > u64::from(precision) {
        return Err(Invalid::new(format!("the number does not fit a decimal({precision}, {scale})")));
    }
    Ok(scaled.into_bigint_and_exponent().0.to_signed_bytes_be())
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
    let timestamp = Timestamp::new(seconds, (nanos % SECOND) as i32).map_err(Invalid::new)?;
    let civil = Offset::UTC.to_datetime(timestamp);
    match logical {
        LogicalType::Date => Ok(civil.date().to_string()),
        LogicalType::Time(_) if (0..DAY).contains(&nanos) => Ok(civil.time().to_string()),
        LogicalType::Time(_) => Err(Invalid::new("the time of day is out of range")),
        LogicalType::LocalTimestamp(_) => Ok(civil.to_string()),
        _ => Ok(timestamp.to_string()),
    }
}

/// The inverse of [`time_text`].
pub(crate) fn parse_time(text: &str, logical: LogicalType) -> Result<i64, Invalid> {
    let nanos = match logical {
        LogicalType::Timestamp(_) => text.parse::<Timestamp>().map(Timestamp::as_nanosecond),
        LogicalType::Time(_) => text.parse::<Time>().map(|time| time.duration_since(Time::midnight()).as_nanos()),
        _ => text.parse::<DateTime>().and_then(|civil| Offset::UTC.to_timestamp(civil)).map(Timestamp::as_nanosecond),
    };
    from_nanos(nanos.map_err(Invalid::new)?, logical)
}
