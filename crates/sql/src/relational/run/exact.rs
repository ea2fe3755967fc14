//! [`ExactSum`]: a sum that does not depend on the order of its terms, and from which they can be subtracted again.

use bigdecimal::num_bigint::BigInt;
use bigdecimal::{ToPrimitive as _, Zero as _};

use super::Result;
use super::encoding::{Reader, put_big, put_int};

/// The sum is `(small + big) * 2^exponent`. Only sums of doubles have an exponent.
#[derive(Debug, Clone, Default)]
pub(super) struct ExactSum {
    small: i128,
    exponent: i32,
    rare: Option<Box<Rare>>,
}

#[derive(Debug, Clone, Default)]
struct Rare {
    big: BigInt,
    /// The numbers of terms that are positive infinity, negative infinity and NaN.
    specials: [i64; 3],
}

/// The digits of a finite double, and the power of two by which they are multiplied.
pub(super) fn binary_parts(value: f64) -> (i128, i32) {
    let (fraction, biased) = (value.to_bits() & ((1 << 52) - 1), (value.to_bits() >> 52 & 0x7ff) as i32);
    let (digits, exponent) = if biased == 0 { (fraction, -1074) } else { (fraction | 1 << 52, biased - 1075) };
    let Some(shifted) = digits.checked_shr(digits.trailing_zeros()) else { return (0, 0) };
    (i128::from(shifted) * if value < 0.0 { -1 } else { 1 }, exponent + digits.trailing_zeros() as i32)
}

impl ExactSum {
    fn big(&self) -> Option<&BigInt> {
        self.rare.as_ref().map(|rare| &rare.big).filter(|big| !big.is_zero())
    }

    fn specials(&self) -> [i64; 3] {
        self.rare.as_ref().map_or([0; 3], |rare| rare.specials)
    }

    /// Adds `digits * 2^exponent`, `weight` times.
    pub(super) fn add(&mut self, digits: i128, exponent: i32, weight: i64) {
        if (exponent, weight) == (self.exponent, 1)
            && let Some(sum) = self.small.checked_add(digits)
        {
            return self.small = sum;
        }
        if self.small == 0 && self.big().is_none() {
            self.exponent = exponent;
        }
        let shift = u32::try_from(exponent - self.exponent).ok().filter(|shift| *shift < 127);
        let sum = || digits.checked_mul(weight.into())?.checked_mul(1 << shift?)?.checked_add(self.small);
        match sum() {
            Some(sum) => self.small = sum,
            None => self.add_big(BigInt::from(digits) * weight, exponent),
        }
    }

    pub(super) fn add_big(&mut self, digits: BigInt, exponent: i32) {
        let lowest = exponent.min(self.exponent);
        let sum = (self.digits() << (self.exponent - lowest)) + (digits << (exponent - lowest));
        let (small, big) = sum.to_i128().map_or((0, sum), |small| (small, BigInt::ZERO));
        if self.rare.is_some() || !big.is_zero() {
            self.rare.get_or_insert_default().big = big;
        }
        (self.small, self.exponent) = (small, lowest);
    }

    pub(super) fn add_integer(&mut self, digits: &BigInt, weight: i64) {
        match digits.to_i128() {
            Some(digits) => self.add(digits, 0, weight),
            None => self.add_big(digits * weight, 0),
        }
    }

    pub(super) fn add_double(&mut self, value: f64, weight: i64) {
        if !value.is_finite() {
            self.rare.get_or_insert_default().specials[if value.is_nan() { 2 } else { usize::from(value < 0.0) }] +=
                weight;
        } else if value != 0.0 {
            let (digits, exponent) = binary_parts(value);
            self.add(digits, exponent, weight);
        }
    }

    pub(super) fn merge(&mut self, other: &Self) {
        if other.small != 0 {
            self.add(other.small, other.exponent, 1);
        }
        if let Some(big) = other.big() {
            self.add_big(big.clone(), other.exponent);
        }
        if other.has_specials() {
            let own = &mut self.rare.get_or_insert_default().specials;
            own.iter_mut().zip(other.specials()).for_each(|(own, other)| *own += other);
        }
    }

    /// Whether a term is infinite or NaN.
    pub(super) fn has_specials(&self) -> bool {
        self.specials() != [0; 3]
    }

    /// The sum without its power of two.
    pub(super) fn digits(&self) -> BigInt {
        self.big().map_or_else(|| self.small.into(), |big| big + self.small)
    }

    pub(super) fn exponent(&self) -> i32 {
        self.exponent
    }

    /// The sum of integers, if it fits.
    pub(super) fn to_i64(&self) -> Option<i64> {
        if self.big().is_none() { self.small.try_into().ok() } else { self.digits().to_i64() }
    }

    /// The nearest double.
    pub(super) fn to_f64(&self) -> f64 {
        match self.specials().map(|count| count > 0) {
            [_, _, true] | [true, true, _] => return f64::NAN,
            [true, ..] => return f64::INFINITY,
            [_, true, _] => return f64::NEG_INFINITY,
            _ => {}
        }
        let (mut leading, mut exponent) = (self.small, self.exponent);
        if self.big().is_some() {
            // The lowest bit stands for all that are dropped, so that the conversion rounds correctly.
            let (sign, magnitude) = self.digits().into_parts();
            let dropped = magnitude.bits().saturating_sub(100);
            let is_inexact = magnitude.trailing_zeros().is_some_and(|zeros| zeros < dropped);
            leading = (magnitude >> dropped).to_i128().unwrap_or(0) | i128::from(is_inexact);
            leading *= if sign == bigdecimal::num_bigint::Sign::Minus { -1 } else { 1 };
            exponent += dropped as i32;
        }
        // Two factors, because the whole power of two need not be a double.
        if leading == 0 { 0.0 } else { leading as f64 * 2f64.powi(exponent / 2) * 2f64.powi(exponent - exponent / 2) }
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        put_int(out, self.exponent.into());
        match self.to_i64().filter(|_| !self.has_specials()) {
            Some(small) => [0, small].into_iter().for_each(|number| put_int(out, number)),
            None => {
                std::iter::once(1).chain(self.specials()).for_each(|number| put_int(out, number));
                put_big(out, &self.digits());
            }
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let exponent = reader.number::<i16>()?.into();
        if reader.int()? == 0 {
            return Ok(Self { small: reader.int()?.into(), exponent, ..Self::default() });
        }
        let rare = Rare { specials: [reader.int()?, reader.int()?, reader.int()?], big: BigInt::ZERO };
        let mut sum = Self { exponent, small: 0, rare: Some(Box::new(rare)) };
        sum.add_big(reader.big()?, exponent);
        Ok(sum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sum(terms: &[(f64, i64)]) -> f64 {
        let mut sum = ExactSum::default();
        for (value, weight) in terms {
            let (mut one, mut bytes) = (ExactSum::default(), Vec::new());
            one.add_double(*value, *weight);
            sum.merge(&one);
            sum.write(&mut bytes);
            sum = ExactSum::read(&mut Reader(&bytes)).unwrap();
        }
        sum.to_f64()
    }

    #[test]
    fn subtracting_a_double_leaves_no_trace() {
        for large in [1e17, -1e300, f64::MAX, 5e-324, f64::INFINITY, f64::NAN] {
            assert_eq!(sum(&[(0.1, 1), (large, 3), (0.2, 1), (large, -3)]), 0.1 + 0.2, "{large}");
        }
        assert_eq!(sum(&[(5e-324, 3)]), 1.5e-323);
        assert_eq!(sum(&[(f64::MAX, 2)]), f64::INFINITY);
        assert!(sum(&[(f64::INFINITY, 1), (f64::NEG_INFINITY, 1)]).is_nan());
    }

    #[test]
    fn the_result_is_rounded_once() {
        let (odd, tiny) = (2f64.powi(-53), 1e-200);
        assert_eq!([sum(&[(1.0, 1), (odd, 1)]), sum(&[(1.0, 1), (odd, 1), (tiny, 1)])], [1.0, 1.0 + 2.0 * odd]);
        assert_eq!(sum(&[(0.1, 10)]), 1.0);
    }
}
