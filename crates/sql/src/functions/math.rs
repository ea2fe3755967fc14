//! Functions of numbers.

use bigdecimal::num_bigint::Sign;
use bigdecimal::{BigDecimal, RoundingMode, ToPrimitive};

use super::{Call, Function, FunctionError, Overload};
use crate::expression::{decimal, overflow};
use crate::types::SqlType;
use crate::value::Value;

const fn function(name: &'static str, description: &'static str, overloads: &'static [Overload]) -> Function {
    Function { name, category: "MATHEMATICAL", description, overloads }
}

pub(crate) const SCALARS: &[Function] = &[
    function(
        "ABS",
        "The absolute value of a number.",
        &[
            Overload::new("INTEGER -> INTEGER", abs),
            Overload::new("BIGINT -> BIGINT", abs),
            Overload::new("DECIMAL -> DECIMAL", abs),
            Overload::new("DOUBLE -> DOUBLE", abs),
        ],
    ),
    function("ACOS", "The arc cosine in radians.", &[Overload::new(DOUBLE, |call| double(call, f64::acos))]),
    function("ASIN", "The arc sine in radians.", &[Overload::new(DOUBLE, |call| double(call, f64::asin))]),
    function("ATAN", "The arc tangent in radians.", &[Overload::new(DOUBLE, |call| double(call, f64::atan))]),
    function(
        "ATAN2",
        "The angle in radians of the point with the given y and x coordinates.",
        &[Overload::new(DOUBLES, |call| doubles(call, f64::atan2))],
    ),
    function("CBRT", "The cube root.", &[Overload::new(DOUBLE, |call| double(call, f64::cbrt))]),
    function(
        "CEIL",
        "The smallest integer that is not less than a number.",
        &[
            Overload::new("INTEGER -> INTEGER", |call| whole(call, f64::ceil, RoundingMode::Ceiling)),
            Overload::new("BIGINT -> BIGINT", |call| whole(call, f64::ceil, RoundingMode::Ceiling)),
            Overload::new("DECIMAL -> DECIMAL", |call| whole(call, f64::ceil, RoundingMode::Ceiling)),
            Overload::new("DOUBLE -> DOUBLE", |call| whole(call, f64::ceil, RoundingMode::Ceiling)),
        ],
    ),
    function("COS", "The cosine of an angle in radians.", &[Overload::new(DOUBLE, |call| double(call, f64::cos))]),
    function("COSH", "The hyperbolic cosine.", &[Overload::new(DOUBLE, |call| double(call, f64::cosh))]),
    function(
        "COT",
        "The cotangent of an angle in radians.",
        &[Overload::new(DOUBLE, |call| double(call, |angle| angle.tan().recip()))],
    ),
    function("DEGREES", "Converts radians to degrees.", &[Overload::new(DOUBLE, |call| double(call, f64::to_degrees))]),
    function("EXP", "The number e raised to a power.", &[Overload::new(DOUBLE, |call| double(call, f64::exp))]),
    function(
        "FLOOR",
        "The largest integer that is not greater than a number.",
        &[
            Overload::new("INTEGER -> INTEGER", |call| whole(call, f64::floor, RoundingMode::Floor)),
            Overload::new("BIGINT -> BIGINT", |call| whole(call, f64::floor, RoundingMode::Floor)),
            Overload::new("DECIMAL -> DECIMAL", |call| whole(call, f64::floor, RoundingMode::Floor)),
            Overload::new("DOUBLE -> DOUBLE", |call| whole(call, f64::floor, RoundingMode::Floor)),
        ],
    ),
    function("LN", "The natural logarithm.", &[Overload::new(DOUBLE, |call| double(call, f64::ln))]),
    function(
        "LOG",
        "The natural logarithm, or the logarithm to the base given as the first argument.",
        &[Overload::new(DOUBLE, |call| double(call, f64::ln)), Overload::new(DOUBLES, |call| doubles(call, logarithm))],
    ),
    function("LOG10", "The logarithm to base 10.", &[Overload::new(DOUBLE, |call| double(call, f64::log10))]),
    function("LOG2", "The logarithm to base 2.", &[Overload::new(DOUBLE, |call| double(call, f64::log2))]),
    function("PI", "The number π.", &[Overload::new("-> DOUBLE", |_| Ok(Value::Double(std::f64::consts::PI)))]),
    function("POWER", "A number raised to a power.", &[Overload::new(DOUBLES, |call| doubles(call, f64::powf))]),
    function("RADIANS", "Converts degrees to radians.", &[Overload::new(DOUBLE, |call| double(call, f64::to_radians))]),
    function(
        "ROUND",
        "Rounds a number, optionally to a given number of decimal places. In push and persistent queries, halves are rounded up, so -2.5 becomes -2.",
        &[
            Overload::new("INTEGER -> BIGINT", |call| rounded(call, true)),
            Overload::new("BIGINT -> BIGINT", |call| rounded(call, true)),
            Overload::new("INTEGER, INTEGER -> BIGINT", |call| rounded(call, true)),
            Overload::new("BIGINT, INTEGER -> BIGINT", |call| rounded(call, true)),
            Overload::new("DOUBLE -> BIGINT", |call| rounded(call, true)),
            Overload::new("DOUBLE, INTEGER -> DOUBLE", |call| rounded(call, true)),
            Overload::new("DECIMAL -> DECIMAL", |call| rounded(call, true)).returning(whole_type),
            Overload::new("DECIMAL, INTEGER -> DECIMAL", |call| rounded(call, true)),
        ],
    ),
    function(
        "SIGN",
        "The sign of a number: -1, 0 or 1.",
        &[
            Overload::new("INTEGER -> INTEGER", sign),
            Overload::new("BIGINT -> INTEGER", sign),
            Overload::new("DOUBLE -> INTEGER", sign),
        ],
    ),
    function("SIN", "The sine of an angle in radians.", &[Overload::new(DOUBLE, |call| double(call, f64::sin))]),
    function("SINH", "The hyperbolic sine.", &[Overload::new(DOUBLE, |call| double(call, f64::sinh))]),
    function("SQRT", "The square root.", &[Overload::new(DOUBLE, |call| double(call, f64::sqrt))]),
    function("TAN", "The tangent of an angle in radians.", &[Overload::new(DOUBLE, |call| double(call, f64::tan))]),
    function("TANH", "The hyperbolic tangent.", &[Overload::new(DOUBLE, |call| double(call, f64::tanh))]),
    function(
        "TRUNC",
        "Truncates a number, optionally to a given number of decimal places.",
        &[
            Overload::new("INTEGER -> BIGINT", |call| rounded(call, false)),
            Overload::new("BIGINT -> BIGINT", |call| rounded(call, false)),
            Overload::new("INTEGER, INTEGER -> BIGINT", |call| rounded(call, false)),
            Overload::new("BIGINT, INTEGER -> BIGINT", |call| rounded(call, false)),
            Overload::new("DOUBLE -> BIGINT", |call| rounded(call, false)),
            Overload::new("DOUBLE, INTEGER -> DOUBLE", |call| rounded(call, false)),
            Overload::new("DECIMAL -> DECIMAL", |call| rounded(call, false)).returning(whole_type),
            Overload::new("DECIMAL, INTEGER -> DECIMAL", |call| rounded(call, false)),
        ],
    ),
];

pub(super) const DOUBLE: &str = "DOUBLE -> DOUBLE";
pub(super) const DOUBLES: &str = "DOUBLE, DOUBLE -> DOUBLE";

fn double(call: &Call<'_>, compute: fn(f64) -> f64) -> Result<Value, FunctionError> {
    match call.arguments {
        [Value::Double(value)] => Ok(Value::Double(compute(*value))),
        _ => Err(call.mismatch()),
    }
}

fn doubles(call: &Call<'_>, compute: fn(f64, f64) -> f64) -> Result<Value, FunctionError> {
    match call.arguments {
        [Value::Double(first), Value::Double(second)] => Ok(Value::Double(compute(*first, *second))),
        _ => Err(call.mismatch()),
    }
}

fn logarithm(base: f64, value: f64) -> f64 {
    if base <= 0.0 || base == 1.0 { f64::NAN } else { value.ln() / base.ln() }
}

pub(super) fn abs(call: &Call<'_>) -> Result<Value, FunctionError> {
    Ok(match call.arguments {
        [Value::Integer(value)] => Value::Integer(value.checked_abs().ok_or_else(overflow)?),
        [Value::Bigint(value)] => Value::Bigint(value.checked_abs().ok_or_else(overflow)?),
        [Value::Decimal(value)] => Value::Decimal(value.abs()),
        [Value::Double(value)] => Value::Double(value.abs()),
        _ => return Err(call.mismatch()),
    })
}

fn sign(call: &Call<'_>) -> Result<Value, FunctionError> {
    Ok(Value::Integer(match call.arguments {
        [Value::Integer(value)] => value.signum(),
        [Value::Bigint(value)] => value.signum() as i32,
        [Value::Double(value)] => i32::from(*value > 0.0) - i32::from(*value < 0.0),
        _ => return Err(call.mismatch()),
    }))
}

/// A whole number of the same type. A decimal keeps its scale.
fn whole(call: &Call<'_>, round: fn(f64) -> f64, mode: RoundingMode) -> Result<Value, FunctionError> {
    Ok(match call.arguments {
        [value @ (Value::Integer(_) | Value::Bigint(_))] => value.clone(),
        [Value::Decimal(value)] => {
            Value::Decimal(value.with_scale_round(0, mode).with_scale(value.fractional_digit_count()))
        }
        [Value::Double(value)] => Value::Double(round(*value)),
        _ => return Err(call.mismatch()),
    })
}

/// The type of a decimal without its digits after the point.
fn whole_type(types: &[SqlType]) -> Result<SqlType, FunctionError> {
    match types {
        [SqlType::Decimal { precision, scale }] => {
            Ok(SqlType::Decimal { precision: precision.saturating_sub(*scale).max(1), scale: 0 })
        }
        _ => Err(FunctionError::new("The argument is not a DECIMAL")),
    }
}

/// `ROUND`, or else `TRUNC`. As in ksqlDB, halves are rounded toward positive infinity.
pub(super) fn rounded(call: &Call<'_>, is_round: bool) -> Result<Value, FunctionError> {
    round_with(call, if is_round { RoundingMode::HalfDown } else { RoundingMode::Down })
}

/// `ROUND` in standard SQL.
pub(crate) fn round_away_from_zero(call: &Call<'_>) -> Result<Value, FunctionError> {
    round_with(call, RoundingMode::HalfUp)
}

/// `mode` is that of negative numbers.
fn round_with(call: &Call<'_>, mode: RoundingMode) -> Result<Value, FunctionError> {
    let integer = |value: i64, digits: i32| {
        let rounded = to_digits(&value.into(), digits.into(), mode).to_i64();
        rounded.map(Value::Bigint).ok_or_else(|| FunctionError::new("The rounded number overflows BIGINT"))
    };
    Ok(match call.arguments {
        [Value::Integer(value), Value::Integer(digits)] => integer((*value).into(), *digits)?,
        [Value::Bigint(value), Value::Integer(digits)] => integer(*value, *digits)?,
        [Value::Integer(value)] => Value::Bigint((*value).into()),
        [Value::Bigint(value)] => Value::Bigint(*value),
        [Value::Double(value)] if mode == RoundingMode::HalfDown => {
            let below = value.floor();
            Value::Bigint(if value - below >= 0.5 { below + 1.0 } else { below } as i64)
        }
        [Value::Double(value)] if mode == RoundingMode::HalfUp => Value::Bigint(value.round() as i64),
        [Value::Double(value)] => Value::Bigint(*value as i64),
        [Value::Double(value), Value::Integer(_)] if !value.is_finite() => Value::Double(*value),
        [Value::Double(value), Value::Integer(digits)] => {
            let number = to_digits(&decimal::of_double(*value)?, (*digits).into(), mode);
            Value::Double(number.to_f64().unwrap_or(f64::NAN))
        }
        [Value::Decimal(value)] => Value::Decimal(to_digits(value, 0, mode).with_scale(0)),
        [Value::Decimal(value), Value::Integer(digits)] => {
            Value::Decimal(to_digits(value, (*digits).into(), mode).with_scale(value.fractional_digit_count()))
        }
        _ => return Err(call.mismatch()),
    })
}

/// A number with at most so many digits after the point.
pub(super) fn to_digits(value: &BigDecimal, digits: i64, mode: RoundingMode) -> BigDecimal {
    if digits >= value.fractional_digit_count() {
        return value.clone();
    }
    // Further to the left there is nothing to round, and the power of ten would be huge.
    let before_point = i64::try_from(value.digits()).unwrap_or(i64::MAX) - value.fractional_digit_count();
    let mode = if mode == RoundingMode::Down || value.sign() == Sign::Minus { mode } else { RoundingMode::HalfUp };
    value.with_scale_round(digits.max(-before_point.max(0) - 1), mode)
}
