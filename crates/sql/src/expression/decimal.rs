//! The arithmetic of `DECIMAL`: the digits of results, and numbers that fit them.

use bigdecimal::num_bigint::{BigInt, Sign};
use bigdecimal::{BigDecimal, RoundingMode, ToPrimitive};

use crate::ast::Operator;
use crate::functions::{FunctionError, decimal_of};
use crate::types::SqlType;

/// A quotient has at least so many digits after the point.
const LEAST_QUOTIENT_SCALE: u32 = 6;
/// The maximum precision of a `DECIMAL`, and the maximum scale of a quotient.
pub(crate) const MAX_PRECISION: u32 = 1_000;
/// The maximum number of digits of a `NUMERIC`, and its maximum scale. Its text is shorter than [`MAX_TEXT`].
const MAX_DIGITS: u64 = 4_000;
/// How long the text of a number is at most.
const MAX_TEXT: usize = 10_000;

/// The type of a literal. There is always a digit before the point.
pub(crate) fn type_of(value: &BigDecimal) -> SqlType {
    let scale = u32::try_from(value.fractional_digit_count()).unwrap_or(0);
    let digits = u32::try_from(value.digits()).unwrap_or(u32::MAX);
    let whole = i64::from(digits).saturating_sub(value.fractional_digit_count()).max(1);
    SqlType::Decimal { precision: u32::try_from(whole).unwrap_or(u32::MAX).saturating_add(scale), scale }
}

/// The type of a result for two decimals, each as precision and scale.
pub(crate) fn result(operator: Operator, left: (u32, u32), right: (u32, u32)) -> SqlType {
    let ((left_precision, left_scale), (right_precision, right_scale)) = (left, right);
    let (left_whole, right_whole) =
        (left_precision.saturating_sub(left_scale), right_precision.saturating_sub(right_scale));
    let scale = left_scale.max(right_scale);
    let (whole, scale) = match operator {
        Operator::Multiply => {
            (left_whole.saturating_add(right_whole).saturating_add(1), left_scale.saturating_add(right_scale))
        }
        Operator::Divide => {
            let scale = left_scale.saturating_add(right_precision).saturating_add(1).max(LEAST_QUOTIENT_SCALE);
            (left_whole.saturating_add(right_scale), scale)
        }
        Operator::Modulo => (left_whole.min(right_whole), scale),
        _ => (left_whole.max(right_whole).saturating_add(1), scale),
    };
    SqlType::Decimal { precision: whole.saturating_add(scale).max(1), scale }
}

/// A decimal that holds every number of two types, unless one of them is no decimal and no integer.
pub(crate) fn widened(left: &SqlType, right: &SqlType) -> Option<SqlType> {
    let (
        SqlType::Decimal { precision: left_precision, scale: left_scale },
        SqlType::Decimal { precision: right_precision, scale: right_scale },
    ) = (decimal_of(left)?, decimal_of(right)?)
    else {
        return None;
    };
    let whole = left_precision.saturating_sub(left_scale).max(right_precision.saturating_sub(right_scale));
    let scale = left_scale.max(right_scale);
    Some(SqlType::Decimal { precision: whole.saturating_add(scale), scale })
}

/// Rounds a number to the digits of a type. One that is too large is an error.
pub(crate) fn round(value: &BigDecimal, precision: u32, scale: u32) -> Result<BigDecimal, FunctionError> {
    let whole = i64::from(precision) - i64::from(scale);
    let overflow = || {
        FunctionError(format!(
            "{value:e} overflows DECIMAL({precision}, {scale}), which holds {whole} digits before the decimal point"
        ))
    };
    let whole_digits = |value: &BigDecimal| {
        let digits = i64::try_from(value.digits()).unwrap_or(i64::MAX);
        digits.saturating_sub(value.fractional_digit_count())
    };
    if value.sign() == Sign::NoSign {
        return Ok(BigDecimal::new(BigInt::ZERO, scale.into()));
    }
    if whole_digits(value) > whole {
        return Err(overflow());
    }
    // Rounding would make a power of ten for digits of which nothing is left.
    if whole_digits(value) < -i64::from(scale) {
        return Ok(BigDecimal::new(BigInt::ZERO, scale.into()));
    }
    let rounded = value.with_scale_round(scale.into(), RoundingMode::HalfUp);
    if rounded.sign() != Sign::NoSign && whole_digits(&rounded) > whole { Err(overflow()) } else { Ok(rounded) }
}

/// A quotient, rounded to a scale.
pub(crate) fn divide(left: &BigDecimal, right: &BigDecimal, scale: u32) -> Result<BigDecimal, FunctionError> {
    let ((dividend, left_scale), (divisor, right_scale)) =
        (left.as_bigint_and_exponent(), right.as_bigint_and_exponent());
    if divisor.sign() == Sign::NoSign {
        return Err(FunctionError::new("Division by zero"));
    }
    // The digit after the last one decides about rounding.
    let shift = i64::from(scale) + 1 + right_scale - left_scale;
    let power = |exponent: i64| BigInt::from(10).pow(u32::try_from(exponent).unwrap_or(0));
    let (dividend, divisor) = (dividend * power(shift), divisor * power(-shift));
    Ok(BigDecimal::new(dividend / divisor, i64::from(scale) + 1).with_scale_round(scale.into(), RoundingMode::HalfUp))
}

/// A number as a value of `NUMERIC`, whose scale is never negative. One with too many digits is an error.
pub(crate) fn numeric(number: BigDecimal) -> Result<BigDecimal, FunctionError> {
    let (digits, scale) = number.as_bigint_and_scale();
    // A decimal digit holds more than three bits. Counting the digits takes much longer.
    let is_long =
        || (scale < 0 || digits.bits() > 3 * MAX_DIGITS) && number.digits() + scale.min(0).unsigned_abs() > MAX_DIGITS;
    if scale.unsigned_abs() > MAX_DIGITS || is_long() {
        return Err(FunctionError(format!("A NUMERIC has at most {MAX_DIGITS} digits")));
    }
    Ok(if scale < 0 { number.with_scale(0) } else { number })
}

/// The exponent and the value of a number's first digit in base 10,000, from which PostgreSQL derives scales.
pub(crate) fn leading_group(number: &BigDecimal) -> (i64, u32) {
    let (digits, scale) = number.as_bigint_and_scale();
    if digits.sign() == Sign::NoSign {
        return (0, 0);
    }
    let weight = (number.digits() as i64 - scale - 1).div_euclid(4);
    let group = BigDecimal::new(digits.magnitude().clone().into(), scale + 4 * weight).with_scale(0);
    (weight, group.to_u32().unwrap_or(0))
}

/// A quotient with PostgreSQL's scale: at least 16 significant digits, and at least the scales of the operands.
pub(crate) fn numeric_quotient(left: &BigDecimal, right: &BigDecimal) -> Result<BigDecimal, FunctionError> {
    let ((left_weight, left_group), (right_weight, right_group)) = (leading_group(left), leading_group(right));
    let weight = left_weight - right_weight - i64::from(left_group <= right_group);
    let scale = (16 - 4 * weight).max(left.fractional_digit_count()).max(right.fractional_digit_count());
    numeric(divide(left, right, scale.clamp(0, MAX_PRECISION.into()) as u32)?)
}

/// The number with the fewest digits that a double stands for.
pub(crate) fn of_double(value: f64) -> Result<BigDecimal, FunctionError> {
    parse(&format!("{value:e}"))
}

/// Reads a number such as `1.50` or `2e3`.
pub(crate) fn parse(text: &str) -> Result<BigDecimal, FunctionError> {
    let is_of_number = |byte: u8| byte.is_ascii_digit() || matches!(byte, b'.' | b'e' | b'E' | b'+' | b'-');
    let number = Some(text).filter(|text| text.len() <= MAX_TEXT && text.bytes().all(is_of_number));
    let number = number.and_then(|text| text.parse().ok());
    number.ok_or_else(|| FunctionError(format!("\"{text}\" is not a decimal number")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decimal(text: &str) -> BigDecimal {
        text.parse().unwrap()
    }

    #[test]
    fn results_have_the_digits_of_ksqldb() {
        let name = |operator| result(operator, (4, 2), (5, 3)).to_string();
        assert_eq!(name(Operator::Add), "DECIMAL(6, 3)");
        assert_eq!(name(Operator::Subtract), "DECIMAL(6, 3)");
        assert_eq!(name(Operator::Multiply), "DECIMAL(10, 5)");
        assert_eq!(name(Operator::Divide), "DECIMAL(13, 8)");
        assert_eq!(name(Operator::Modulo), "DECIMAL(5, 3)");
    }

    #[test]
    fn a_literal_has_a_digit_before_the_point() {
        for (text, expected) in [("2.345", (4, 3)), ("0.005", (4, 3)), (".8", (2, 1)), ("100", (3, 0)), ("0", (1, 0))] {
            let (precision, scale) = expected;
            assert_eq!(type_of(&decimal(text)), SqlType::Decimal { precision, scale }, "{text}");
        }
    }

    #[test]
    fn numbers_are_rounded_away_from_zero() {
        let rounded = |text: &str| round(&decimal(text), 4, 2).map(|value| value.to_plain_string());
        assert_eq!(rounded("1.005").as_deref(), Ok("1.01"));
        assert_eq!(rounded("-1.005").as_deref(), Ok("-1.01"));
        assert_eq!(rounded("0.004").as_deref(), Ok("0.00"));
        assert_eq!(rounded("0.005").as_deref(), Ok("0.01"));
        assert_eq!(rounded("1e-999999999").as_deref(), Ok("0.00"));
        for text in ["100", "99.995", "1e999999999"] {
            assert!(rounded(text).unwrap_err().to_string().contains("overflows DECIMAL("), "{text}");
        }
    }

    #[test]
    fn quotients_are_rounded() {
        let quotient = |left: &str, right: &str| divide(&decimal(left), &decimal(right), 3).unwrap().to_plain_string();
        assert_eq!(quotient("10.1", "2"), "5.050");
        assert_eq!(quotient("2", "3"), "0.667");
        assert_eq!(quotient("-2", "0.03"), "-66.667");
        assert_eq!(quotient("1", "2e5"), "0.000");
        assert!(divide(&decimal("1"), &decimal("0.0"), 3).is_err());
    }
}
