//! Functions of numbers. An integer argument becomes a `DOUBLE`, and an argument outside the domain is an error.

use std::f64::consts::PI;

use bigdecimal::num_bigint::Sign;
use bigdecimal::{BigDecimal, RoundingMode, Signed};

use super::variant;
use crate::expression::decimal::{self, MAX_PRECISION};
use crate::functions::math::{DOUBLE, DOUBLES, abs, round_away_from_zero, to_digits};
use crate::functions::{Call, Function, FunctionError, Overload};
use crate::value::Value;

const NUMERIC: &str = "DECIMAL -> NUMERIC";
const PLACES: &str = "DECIMAL, INTEGER -> NUMERIC";

macro_rules! of_double {
    ($name:literal, $compute:expr) => {
        variant($name, &[Overload::new(DOUBLE, |call| unary(call, $compute))])
    };
}

pub(super) const SCALARS: &[Function] = &[
    variant(
        "ABS",
        &[
            Overload::new(DOUBLE, abs),
            Overload::new("INTEGER -> INTEGER", abs),
            Overload::new("BIGINT -> BIGINT", abs),
            Overload::new("DECIMAL -> DECIMAL", abs),
        ],
    ),
    variant(
        "CEIL",
        &[
            Overload::new(DOUBLE, |call| unary(call, f64::ceil)),
            Overload::new(NUMERIC, |call| rounded(call, RoundingMode::Ceiling)),
        ],
    ),
    variant(
        "FLOOR",
        &[
            Overload::new(DOUBLE, |call| unary(call, f64::floor)),
            Overload::new(NUMERIC, |call| rounded(call, RoundingMode::Floor)),
        ],
    ),
    variant(
        "ROUND",
        &[
            Overload::new(DOUBLE, |call| unary(call, f64::round_ties_even)),
            Overload::new(NUMERIC, |call| rounded(call, RoundingMode::HalfUp)),
            Overload::new(PLACES, |call| rounded(call, RoundingMode::HalfUp)),
            Overload::new("DOUBLE, INTEGER -> DOUBLE", round_away_from_zero),
        ],
    ),
    variant(
        "TRUNC",
        &[
            Overload::new(DOUBLE, |call| unary(call, f64::trunc)),
            Overload::new(NUMERIC, |call| rounded(call, RoundingMode::Down)),
            Overload::new(PLACES, |call| rounded(call, RoundingMode::Down)),
            Overload::new("DOUBLE, INTEGER -> DOUBLE", |call| crate::functions::math::rounded(call, false)),
        ],
    ),
    variant(
        "SIGN",
        &[
            Overload::new(DOUBLE, |call| unary(call, |x| f64::from(i8::from(x > 0.0) - i8::from(x < 0.0)))),
            Overload::new(NUMERIC, |call| Ok(Value::Decimal(number(call)?.signum()))),
        ],
    ),
    variant("SQRT", &[Overload::new(DOUBLE, |call| unary(call, f64::sqrt)), Overload::new(NUMERIC, square_root)]),
    of_double!("ACOS", f64::acos),
    of_double!("ASIN", f64::asin),
    of_double!("COS", f64::cos),
    of_double!("SIN", f64::sin),
    of_double!("TAN", f64::tan),
    of_double!("DEGREES", |x| x / (PI / 180.0)),
    of_double!("EXP", |x| unless_underflow(x.exp(), x.is_finite())),
    of_double!("LN", f64::ln),
    of_double!("LOG10", f64::log10),
    of_double!("LOG2", f64::log2),
    variant("LOG", &[Overload::new(DOUBLES, |call| binary(call, logarithm))]),
    variant("POWER", &[Overload::new(DOUBLES, double_power), Overload::new(PLACES, power)]),
];

fn unless_underflow(result: f64, is_never_zero: bool) -> f64 {
    if result == 0.0 && is_never_zero { f64::NAN } else { result }
}

/// A whole power of the base has a whole logarithm, which the quotient can miss.
fn logarithm(base: f64, x: f64) -> f64 {
    let result = if base > 0.0 { x.ln() / base.ln() } else { f64::NAN };
    if result.is_finite() && base.powf(result.round()) == x { result.round() } else { result }
}

fn checked(result: f64, arguments: &[f64]) -> Result<Value, FunctionError> {
    if result.is_nan() && !arguments.iter().any(|x| x.is_nan())
        || result.is_infinite() && arguments.iter().all(|x| x.is_finite())
    {
        return Err(FunctionError(format!("The function is undefined or out of range for {arguments:?}")));
    }
    Ok(Value::Double(result))
}

fn unary(call: &Call<'_>, compute: fn(f64) -> f64) -> Result<Value, FunctionError> {
    let [Value::Double(x)] = *call.arguments else { return Err(call.mismatch()) };
    checked(compute(x), &[x])
}

fn binary(call: &Call<'_>, compute: fn(f64, f64) -> f64) -> Result<Value, FunctionError> {
    let [Value::Double(x), Value::Double(y)] = *call.arguments else { return Err(call.mismatch()) };
    checked(compute(x, y), &[x, y])
}

fn number<'a>(call: &Call<'a>) -> Result<&'a BigDecimal, FunctionError> {
    if let [Value::Decimal(number), ..] = call.arguments { Ok(number) } else { Err(call.mismatch()) }
}

/// The result has exactly the requested places.
fn rounded(call: &Call<'_>, mode: RoundingMode) -> Result<Value, FunctionError> {
    let rounded = match call.arguments {
        [_, Value::Integer(places)] if i64::from(*places) > i64::from(MAX_PRECISION) => {
            return Err(FunctionError(format!("A number can be rounded to at most {MAX_PRECISION} places")));
        }
        [_, Value::Integer(places)] => {
            to_digits(number(call)?, (*places).into(), mode).with_scale((*places).max(0).into())
        }
        _ => number(call)?.with_scale_round(0, mode),
    };
    Ok(Value::Decimal(rounded))
}

fn double_power(call: &Call<'_>) -> Result<Value, FunctionError> {
    binary(call, |x, y| unless_underflow(x.powf(y), x != 0.0 && x.is_finite() && y.is_finite()))
}

/// The power has at least 16 significant digits, and at least the scale of the base.
fn power(call: &Call<'_>) -> Result<Value, FunctionError> {
    let [Value::Decimal(base), Value::Integer(exponent)] = call.arguments else { return Err(call.mismatch()) };
    let (count, (digits, own_scale)) = (exponent.unsigned_abs(), base.as_bigint_and_scale());
    if u64::from(count) * base.digits().max(own_scale.unsigned_abs()) > 100 * u64::from(MAX_PRECISION) {
        return Err(FunctionError::new("The exact power has too many digits. Cast the base to DOUBLE"));
    }
    let exact = BigDecimal::new(digits.pow(count), own_scale * i64::from(count));
    // The logarithm is truncated toward zero.
    let is_fractional =
        exact.order_of_magnitude() < 0 && exact.normalized().into_bigint_and_scale().0.magnitude().bits() > 1;
    let magnitude = i64::from(exponent.signum()) * (exact.order_of_magnitude() + i64::from(is_fractional));
    let scale = (16 - magnitude).max(own_scale).clamp(0, MAX_PRECISION.into());
    let result = match *exponent < 0 {
        true => decimal::divide(&BigDecimal::from(1), &exact, scale as u32)?,
        false => exact.with_scale_round(scale, RoundingMode::HalfUp),
    };
    decimal::numeric(result).map(Value::Decimal)
}

/// The root has about 16 significant digits, and at least the scale of the argument.
fn square_root(call: &Call<'_>) -> Result<Value, FunctionError> {
    let number = number(call)?;
    if number.sign() == Sign::Minus {
        return Err(FunctionError::new("A negative number has no square root"));
    }
    let scale = (15 - 2 * decimal::leading_group(number).0).max(number.fractional_digit_count());
    let scale = scale.clamp(0, MAX_PRECISION.into());
    let root = number.with_scale(2 * (scale + 1)).into_bigint_and_scale().0.sqrt();
    Ok(Value::Decimal(BigDecimal::new(root, scale + 1).with_scale_round(scale, RoundingMode::HalfUp)))
}
