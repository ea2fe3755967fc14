//! [`Moments`]: the exact sum of numbers and of their squares, for variances and for numbers with different scales.

use bigdecimal::num_bigint::{BigInt, Sign};
use bigdecimal::{BigDecimal, RoundingMode};

use super::Result;
use super::accumulator::OVERFLOW;
use super::encoding::{Reader, put_int};
use super::exact::{ExactSum, binary_parts};
use crate::expression::decimal::numeric_quotient;
use crate::value::Value;

/// It has a part for each scale, so that a result has the greatest scale among the numbers that remain.
#[derive(Debug, Clone, Default)]
pub(super) struct Moments(Vec<Part>);

#[derive(Debug, Clone, Default)]
struct Part {
    scale: i64,
    count: i64,
    sum: ExactSum,
    squares: ExactSum,
}

impl Moments {
    pub(super) fn bytes(&self) -> usize {
        size_of::<Self>() + self.0.capacity() * size_of::<Part>()
    }

    fn part(&mut self, scale: i64) -> &mut Part {
        let index = self.0.binary_search_by_key(&scale, |part| part.scale).unwrap_or_else(|index| {
            self.0.reserve_exact(1);
            self.0.insert(index, Part { scale, ..Part::default() });
            index
        });
        &mut self.0[index]
    }

    pub(super) fn add(&mut self, value: &Value, weight: i64, has_squares: bool) {
        let part = self.part(if let Value::Decimal(number) = value { number.fractional_digit_count() } else { 0 });
        part.count += weight;
        let (digits, exponent) = match value {
            Value::Integer(number) => ((*number).into(), 0),
            Value::Bigint(number) => ((*number).into(), 0),
            Value::Double(number) if number.is_finite() => binary_parts(*number),
            Value::Double(number) => return part.sum.add_double(*number, weight),
            Value::Decimal(number) => {
                let (digits, _) = number.as_bigint_and_scale();
                part.sum.add_integer(&digits, weight);
                if has_squares {
                    part.squares.add_integer(&(&*digits * &*digits), weight);
                }
                return;
            }
            _ => return,
        };
        part.sum.add(digits, exponent, weight);
        part.squares.add(digits * digits, 2 * exponent, weight);
    }

    pub(super) fn merge(&mut self, other: &Self) {
        for more in &other.0 {
            let part = self.part(more.scale);
            part.count += more.count;
            part.sum.merge(&more.sum);
            part.squares.merge(&more.squares);
        }
    }

    /// The sum of the exact numbers, or of their squares.
    fn total(&self, power: i64, of: impl Fn(&Part) -> &ExactSum) -> BigDecimal {
        let scale = power * self.0.iter().filter(|part| part.count != 0).map(|part| part.scale).max().unwrap_or(0);
        let all = self.0.iter().map(|part| BigDecimal::new(of(part).digits(), power * part.scale));
        all.sum::<BigDecimal>().with_scale(scale)
    }

    pub(super) fn sum(&self) -> BigDecimal {
        self.total(1, |part| &part.sum)
    }

    /// The variance or the standard deviation of a positive number of values.
    pub(super) fn variance(
        &self,
        count: i64,
        (is_sample, is_root): (bool, bool),
        is_double: bool,
    ) -> Result<Value, String> {
        let divisor = i128::from(count) * i128::from(count - i64::from(is_sample));
        match self.0.first() {
            _ if divisor == 0 => Ok(Value::Null),
            Some(part) if is_double => {
                let variance = part.double_spread(count) / divisor as f64;
                let result = Value::Double(if is_root { variance.sqrt() } else { variance });
                if variance.is_infinite() { Err(OVERFLOW.to_owned()) } else { Ok(result) }
            }
            _ => {
                let (sum, squares) = (self.sum(), self.total(2, |part| &part.squares));
                let scale = squares.fractional_digit_count();
                let spread = (squares * BigDecimal::from(count) - &sum * &sum).with_scale(scale);
                if spread.sign() != Sign::Plus {
                    return Ok(Value::Decimal(0.into()));
                }
                let variance = numeric_quotient(&spread, &BigInt::from(divisor).into()).map_err(|error| error.0)?;
                Ok(Value::Decimal(if is_root { root(&variance) } else { variance }))
            }
        }
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        let is_used = |part: &&Part| {
            part.count != 0
                || part.sum.to_i64() != Some(0)
                || part.squares.to_i64() != Some(0)
                || part.sum.has_specials()
        };
        put_int(out, self.0.iter().filter(is_used).count() as i64);
        for part in self.0.iter().filter(is_used) {
            [part.scale, part.count].into_iter().for_each(|number| put_int(out, number));
            [&part.sum, &part.squares].into_iter().for_each(|sum| sum.write(out));
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let part = |reader: &mut Reader<'_>| {
            let (scale, count) = (reader.number::<i16>()?.into(), reader.int()?);
            Ok(Part { scale, count, sum: ExactSum::read(reader)?, squares: ExactSum::read(reader)? })
        };
        (0..reader.int()?).map(|_| part(reader)).collect::<Result<_>>().map(Self)
    }
}

impl Part {
    /// The sum of the squares times the count, minus the square of the sum.
    fn double_spread(&self, count: i64) -> f64 {
        let mut spread = ExactSum::default();
        spread.add_big(self.squares.digits() * count, self.squares.exponent());
        spread.add_big(-self.sum.digits().pow(2), 2 * self.sum.exponent());
        if self.sum.has_specials() { f64::NAN } else { spread.to_f64() }
    }
}

/// The square root, rounded to the scale of the number.
fn root(number: &BigDecimal) -> BigDecimal {
    let scale = number.fractional_digit_count();
    let digits = number.with_scale(2 * scale + 2).into_bigint_and_scale().0.sqrt();
    BigDecimal::new(digits, scale + 1).with_scale_round(scale, RoundingMode::HalfUp)
}
