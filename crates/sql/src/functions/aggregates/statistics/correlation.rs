//! `CORRELATION` without the cancellation error of large, nearly equal numbers.
//!
//! A state starts with ksqlDB's sums, so stored states remain valid. When the sums would lose the variance, the same
//! fields hold [`Moments`] instead, which is indicated by a negative count.

use ottla_env::diagnostic::Diagnostic;

use super::{CORRELATION as SUMS, Sums};
use crate::functions::{Accumulator, FunctionError, INACCURATE_AGGREGATE, Undo};
use crate::types::SqlType;
use crate::value::Value;

/// A variance that is a smaller fraction of the mean square has lost more than six digits.
const MIN_RELATIVE_VARIANCE: f64 = 1e-6;
/// Arithmetic on integers is exact below this value.
const MAX_EXACT: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;

/// The means of both columns, then the sums of the squares and products of the deviations from them, and the count.
#[derive(Debug, Clone, Copy)]
struct Moments([f64; 5], i64);

impl Moments {
    fn of((sums @ [x, y, xx, yy, xy], count): ([f64; 5], i64)) -> Self {
        let n = count as f64;
        match count {
            ..0 => Self(sums, count.saturating_neg()),
            0 => Self([0.0; 5], 0),
            _ => Self([x / n, y / n, (n * xx - x * x) / n, (n * yy - y * y) / n, (n * xy - x * y) / n], count),
        }
    }

    /// The pairwise update of Chan, Golub and LeVeque. A single row with the count -1 is removed.
    fn plus(self, Self([x2, y2, xx2, yy2, xy2], added): Self) -> Self {
        let Self([x, y, xx, yy, xy], before) = self;
        let (count, dx, dy) = (before.saturating_add(added), x2 - x, y2 - y);
        let part = added as f64 / count as f64;
        let (x, y, weight) = (x + dx * part, y + dy * part, before as f64 * part);
        match count {
            ..=0 => Self([0.0; 5], 0),
            1 => Self([x, y, 0.0, 0.0, 0.0], 1),
            _ => Self(
                [x, y, xx + xx2 + dx * dx * weight, yy + yy2 + dy * dy * weight, xy + xy2 + dx * dy * weight],
                count,
            ),
        }
    }

    fn state(self) -> Value {
        Sums::write(self.0, -self.1)
    }
}

fn is_exact(sum: f64, squares: f64, count: i64) -> bool {
    count >= 0 && count as f64 * squares < MAX_EXACT && sum.fract() == 0.0 && squares.fract() == 0.0
}

fn is_accurate(([x, y, xx, yy, _], count): ([f64; 5], i64)) -> bool {
    let keeps_variance = |sum: f64, squares: f64| {
        let scaled = count as f64 * squares;
        is_exact(sum, squares, count) || scaled - sum * sum >= scaled * MIN_RELATIVE_VARIANCE
    };
    count < 2 || keeps_variance(x, xx) && keeps_variance(y, yy)
}

#[derive(Debug)]
pub(super) struct Correlation {
    /// With fewer rows, the result is null.
    pub(super) min_rows: u64,
}

impl Accumulator for Correlation {
    fn state_type(&self) -> SqlType {
        SUMS.state_type()
    }

    fn result_type(&self) -> SqlType {
        SqlType::Double
    }

    fn initial(&self) -> Value {
        SUMS.initial()
    }

    fn add(&self, state: Value, arguments: &[Value]) -> Result<Value, FunctionError> {
        self.merge(state, SUMS.add(self.initial(), arguments)?)
    }

    fn undo(&self) -> Option<&dyn Undo> {
        Some(self)
    }

    fn undo_warning(&self, state: &Value, arguments: &[Value]) -> Option<Diagnostic> {
        let before = SUMS.read(state).ok()?;
        let Moments([_, _, xx, yy, _], _) = Moments::of(before);
        let Moments([_, _, xx_left, yy_left, _], count) =
            Moments::of(SUMS.read(&Undo::undo(self, state.clone(), arguments).ok()?).ok()?);
        let ([x, y, x_squares, y_squares, _], stored_count) = before;
        let is_lost = |sum, squares, old: f64, new: f64| {
            new < old * MIN_RELATIVE_VARIANCE && !is_exact(sum, squares, stored_count)
        };
        (count > 1 && (is_lost(x, x_squares, xx, xx_left) || is_lost(y, y_squares, yy, yy_left))).then(|| {
            let message = "CORRELATION may be inaccurate, because a removed row had almost all of the variance.";
            Diagnostic::warning(INACCURATE_AGGREGATE, "CORRELATION", message)
        })
    }

    fn merge(&self, left: Value, right: Value) -> Result<Value, FunctionError> {
        let (first, second) = (SUMS.read(&left)?, SUMS.read(&right)?);
        if first.1 >= 0 && second.1 >= 0 {
            let merged = SUMS.merge(left, right)?;
            if is_accurate(SUMS.read(&merged)?) {
                return Ok(merged);
            }
        }
        Ok(Moments::of(first).plus(Moments::of(second)).state())
    }

    fn result(&self, state: &Value) -> Result<Value, FunctionError> {
        if SUMS.read(state)?.1.unsigned_abs() < self.min_rows {
            return Ok(Value::Null);
        }
        match SUMS.read(state)? {
            (_, 0..) => SUMS.result(state),
            ([_, _, xx, yy, xy], _) if xx > 0.0 && yy > 0.0 => {
                Ok(Value::Double((xy / (xx * yy).sqrt()).clamp(-1.0, 1.0)))
            }
            // The correlation with a constant is undefined.
            _ => Ok(Value::Double(f64::NAN)),
        }
    }
}

impl Undo for Correlation {
    fn undo(&self, state: Value, arguments: &[Value]) -> Result<Value, FunctionError> {
        let stored = SUMS.read(&state)?;
        if stored.1 > 1 {
            return Undo::undo(&SUMS, state, arguments);
        }
        let Moments(row, count) = Moments::of(SUMS.read(&SUMS.add(self.initial(), arguments)?)?);
        Ok(if count == 0 { state } else { Moments::of(stored).plus(Moments(row, -count)).state() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: Correlation = Correlation { min_rows: 0 };

    #[test]
    fn a_large_offset_does_not_change_the_result() {
        for offset in [0.0, 0.5, 1e6, 4e7, 1e9, 1.8e12] {
            let rows = [(1.0, 2.0), (2.0, 1.0), (3.0, 4.0), (4.0, 3.0), (5.0, 5.0)];
            let rows = rows.map(|(x, y)| [Value::Double(x + offset), Value::Double(y)]);
            let state =
                |rows: &[[Value; 2]]| rows.iter().fold(PLAIN.initial(), |state, row| PLAIN.add(state, row).unwrap());
            for (state, expected) in [
                (state(&rows), 0.8),
                (PLAIN.merge(state(&rows[..2]), state(&rows[2..])).unwrap(), 0.8),
                (Undo::undo(&PLAIN, state(&rows), &rows[4]).unwrap(), 0.6),
            ] {
                let found = PLAIN.result(&state).unwrap();
                assert!(matches!(found, Value::Double(r) if (r - expected).abs() < 1e-9), "{offset}: {found:?}");
            }
        }
    }

    #[test]
    fn the_removal_of_an_outlier_is_reported() {
        let rows = [0.0, 1e9 + 1.0, 1e9 + 2.0, 1e9 + 3.0].map(|x| [Value::Double(x), Value::Double(x)]);
        let state = rows.iter().fold(PLAIN.initial(), |state, row| PLAIN.add(state, row).unwrap());
        assert_eq!(rows.map(|row| PLAIN.undo_warning(&state, &row).is_some()), [true, false, false, false]);
    }
}
