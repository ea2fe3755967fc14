//! Decimal numbers that have the digits of their column.

use bigdecimal::num_bigint::Sign;
use bigdecimal::{BigDecimal, RoundingMode, ToPrimitive};

use crate::expression::decimal;

/// Reads a number such as `-1.50` or `2E+3` for a column.
pub(super) fn parse(text: &str, precision: u32, scale: u32) -> Result<BigDecimal, String> {
    if let Some(digits) = unscaled(text, precision, scale) {
        return Ok(BigDecimal::new(digits.into(), scale.into()));
    }
    fit(&read(text)?, precision, scale)
}

fn read(text: &str) -> Result<BigDecimal, String> {
    decimal::parse(text).map_err(|_| "The string is not a decimal number".to_owned())
}

/// Reads a value of `NUMERIC`, which keeps the scale that it is written with.
pub(super) fn numeric(text: &str) -> Result<BigDecimal, String> {
    let scale = text.bytes().rev().position(|byte| byte == b'.').unwrap_or(0) as u32;
    match unscaled(text, u32::MAX, scale) {
        Some(digits) => Ok(BigDecimal::new(digits.into(), scale.into())),
        None => decimal::numeric(read(text)?).map_err(|error| error.0),
    }
}

/// A number times a power of ten, rounded down to an integer, and whether that is exact.
pub(super) fn scaled(text: &str, exponent: u32) -> Option<(i128, bool)> {
    let number = numeric(text).ok()?;
    let rounded = number.with_scale_round(exponent.into(), RoundingMode::Floor);
    Some((rounded.as_bigint_and_scale().0.to_i128()?, rounded == number))
}

/// The unscaled value of a short number without an exponent, if it fits the column.
fn unscaled(text: &str, precision: u32, scale: u32) -> Option<i64> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    if !(1..=18).contains(&digits.len()) {
        return None;
    }
    let (mut value, mut fraction) = (0_i64, None);
    for (index, byte) in digits.bytes().enumerate() {
        match byte {
            b'0'..=b'9' => value = value * 10 + i64::from(byte - b'0'),
            b'.' if index > 0 && fraction.is_none() => fraction = Some((digits.len() - index - 1) as u32),
            _ => return None,
        }
    }
    let value = value.checked_mul(10_i64.checked_pow(scale.checked_sub(fraction.unwrap_or(0))?)?)?;
    (precision > 18 || value < 10_i64.pow(precision)).then_some(if digits.len() < text.len() { -value } else { value })
}

/// The same number with the scale of a column, rounded to it as in school.
pub(crate) fn rounded(number: &BigDecimal, precision: u32, scale: u32) -> Result<BigDecimal, String> {
    let (_, own_scale) = number.as_bigint_and_exponent();
    let count = i64::try_from(number.digits()).unwrap_or(i64::MAX);
    let surplus = own_scale.saturating_sub(i64::from(scale));
    if surplus <= 0 {
        return fit(number, precision, scale);
    }
    // Nothing is left of the digits, and a power of ten for them could be huge.
    if surplus > count {
        return fit(&BigDecimal::from(0), precision, scale);
    }
    fit(&number.with_scale_round(i64::from(scale), RoundingMode::HalfUp), precision, scale)
}

/// The same number with the scale of a column. It refuses a number that would have to be rounded.
pub(super) fn fit(number: &BigDecimal, precision: u32, scale: u32) -> Result<BigDecimal, String> {
    let (digits, own_scale) = number.as_bigint_and_exponent();
    let scale = i64::from(scale);
    if digits.sign() == Sign::NoSign {
        return Ok(BigDecimal::new(digits, scale));
    }
    let count = i64::try_from(number.digits()).unwrap_or(i64::MAX);
    let whole = i64::from(precision) - scale;
    if count.saturating_sub(own_scale) > whole {
        return Err(format!(
            "{number:e} overflows DECIMAL({precision}, {scale}), which holds {whole} digits before the decimal point"
        ));
    }
    let rounding = || {
        let wider = whole.saturating_add(own_scale);
        format!("{number} would lose digits in DECIMAL({precision}, {scale}). It needs DECIMAL({wider}, {own_scale})")
    };
    // Nothing is left of the digits, and a power of ten for them could be huge.
    if own_scale.saturating_sub(scale) >= count {
        return Err(rounding());
    }
    let fitting = number.with_scale(scale);
    if fitting == *number { Ok(fitting) } else { Err(rounding()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_rounded_to_its_column() {
        let round = |text: &str| rounded(&text.parse().unwrap(), 4, 2).map(|number| number.to_plain_string());
        assert_eq!(
            ["9.999", "0.005", "-1.5", "1e-999999999"].map(|text| round(text).unwrap()),
            ["10.00", "0.01", "-1.50", "0.00"]
        );
        assert!(round("99.999").is_err() && round("1e999999999").is_err());
    }

    #[test]
    fn a_number_fits_if_no_digit_is_lost() {
        let read = |text: &str| parse(text, 6, 2).map(|number| number.to_plain_string());
        assert_eq!(read("1.5").as_deref(), Ok("1.50"));
        assert_eq!(read("-9999.990").as_deref(), Ok("-9999.99"));
        assert_eq!(read(".12").as_deref(), Ok("0.12"));
        assert_eq!(read("1e3").as_deref(), Ok("1000.00"));
        assert_eq!(read("0e-999999999").as_deref(), Ok("0.00"));
        assert!(read("1.005").unwrap_err().contains("would lose digits in DECIMAL(6, 2)"));
        assert!(read("1e-999999999").unwrap_err().contains("would lose digits in DECIMAL(6, 2)"));
        assert!(read("0.0125").unwrap_err().ends_with("It needs DECIMAL(8, 4)"));
        assert!(read("10000").unwrap_err().contains("overflows DECIMAL(6, 2)"));
        assert!(read("1e999999999").unwrap_err().contains("overflows DECIMAL(6, 2)"));
        for text in ["", "x", "1_000", "NaN", "1e99999999999999999999"] {
            assert!(read(text).is_err(), "{text}");
        }
    }
}
