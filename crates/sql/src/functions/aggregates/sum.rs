//! `SUM` and `SUM_LIST`.

use bigdecimal::{BigDecimal, Zero};
use ottla_env::diagnostic::Diagnostic;

use super::{unfit, zero_for_nulls};
use crate::functions::{Accumulator, Aggregate, AggregateCall, AggregateOverload, FunctionError, Undo};
use crate::types::SqlType;
use crate::value::Value;

const fn overload(signature: &'static str) -> AggregateOverload {
    AggregateOverload { signature, constants: 0, make }
}

pub(super) const AGGREGATES: &[Aggregate] = &[
    Aggregate {
        name: "SUM",
        description: "The sum of the values. The query fails if the sum overflows its type.",
        overloads: &[
            overload("INTEGER -> INTEGER"),
            overload("BIGINT -> BIGINT"),
            overload("DECIMAL -> DECIMAL"),
            overload("DOUBLE -> DOUBLE"),
        ],
    },
    Aggregate {
        name: "SUM_LIST",
        description: "The sum of the elements of all arrays.",
        overloads: &[
            overload("ARRAY<INTEGER> -> INTEGER"),
            overload("ARRAY<BIGINT> -> BIGINT"),
            overload("ARRAY<DOUBLE> -> DOUBLE"),
        ],
    },
];

fn make(call: &AggregateCall<'_>) -> Result<Box<dyn Accumulator>, FunctionError> {
    let number = match call.types {
        [SqlType::Array(element)] => (**element).clone(),
        [number] => number.clone(),
        _ => return Err(FunctionError::new("SUM requires one argument")),
    };

    if number.is_number() {
        Ok(Box::new(Sum { number }))
    } else {
        Err(FunctionError(format!("{number} cannot be summed")))
    }
}

#[derive(Debug)]
struct Sum {
    number: SqlType,
}

impl Sum {
    /// Adds a number or the elements of an array, or subtracts them.
    fn combine(&self, state: Value, value: &Value, is_minus: bool) -> Result<Value, FunctionError> {
        match (&state, value) {
            (_, Value::Null) => Ok(state),
            (_, Value::Array(elements)) => {
                elements.iter().try_fold(state, |state, element| self.combine(state, element, is_minus))
            }
            (Value::Integer(sum), Value::Integer(value)) => {
                let sum = if is_minus { sum.overflowing_sub(*value) } else { sum.overflowing_add(*value) };
                self.checked(sum).map(Value::Integer)
            }
            (Value::Bigint(sum), Value::Bigint(value)) => {
                let sum = if is_minus { sum.overflowing_sub(*value) } else { sum.overflowing_add(*value) };
                self.checked(sum).map(Value::Bigint)
            }
            (Value::Double(sum), Value::Double(value)) => {
                Ok(Value::Double(if is_minus { sum - value } else { sum + value }))
            }
            (Value::Decimal(sum), Value::Decimal(value)) => {
                self.in_range(if is_minus { sum - value } else { sum + value }).map(Value::Decimal)
            }
            _ => Err(unfit(value)),
        }
    }

    fn checked<T>(&self, (sum, overflowed): (T, bool)) -> Result<T, FunctionError> {
        if overflowed { Err(self.overflow()) } else { Ok(sum) }
    }

    fn overflow(&self) -> FunctionError {
        FunctionError(format!("The sum overflows {}. CAST the argument to a wider type", self.number))
    }

    /// A decimal that its type can hold.
    fn in_range(&self, sum: BigDecimal) -> Result<BigDecimal, FunctionError> {
        let SqlType::Decimal { precision, scale } = self.number else { return Ok(sum) };
        // A decimal digit holds more than three bits. Counting the digits takes much longer than the addition.
        if sum.fractional_digit_count() == i64::from(scale)
            && sum.as_bigint_and_scale().0.bits() <= 3 * u64::from(precision)
        {
            return Ok(sum);
        }
        let sum = sum.with_scale(i64::from(scale));
        if sum.digits() <= u64::from(precision) {
            return Ok(sum);
        }
        Err(self.overflow())
    }
}

impl Accumulator for Sum {
    fn state_type(&self) -> SqlType {
        self.number.clone()
    }

    fn result_type(&self) -> SqlType {
        self.number.clone()
    }

    fn initial(&self) -> Value {
        match self.number {
            SqlType::Integer => Value::Integer(0),
            SqlType::Bigint => Value::Bigint(0),
            SqlType::Decimal { scale, .. } => Value::Decimal(BigDecimal::zero().with_scale(i64::from(scale))),
            SqlType::Numeric => Value::Decimal(BigDecimal::zero()),
            _ => Value::Double(0.0),
        }
    }

    fn add(&self, state: Value, arguments: &[Value]) -> Result<Value, FunctionError> {
        arguments.iter().try_fold(state, |state, value| self.combine(state, value, false))
    }

    /// The state has no count, so values that add up to 0 look like no values.
    fn add_warning(&self, state: &Value, arguments: &[Value]) -> Option<Diagnostic> {
        (matches!(arguments, [Value::Null]) && *state == self.initial()).then(|| zero_for_nulls("SUM"))
    }

    fn undo(&self) -> Option<&dyn Undo> {
        Some(self)
    }

    fn merge(&self, left: Value, right: Value) -> Result<Value, FunctionError> {
        self.combine(left, &right, false)
    }

    fn result(&self, state: &Value) -> Result<Value, FunctionError> {
        Ok(state.clone())
    }
}

impl Undo for Sum {
    fn undo(&self, state: Value, arguments: &[Value]) -> Result<Value, FunctionError> {
        arguments.iter().try_fold(state, |state, value| self.combine(state, value, true))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{accumulator, array, integers, merged, results, undone};
    use super::*;

    #[test]
    fn numbers_are_summed_without_nulls() {
        let sum = accumulator(AGGREGATES, "SUM", &[SqlType::Integer], &[], &[]).unwrap();
        let values = [Value::Integer(1), Value::Null, Value::Integer(2)];
        assert_eq!(results(&*sum, &values), integers([1, 1, 3]));
        assert_eq!(merged(&*sum, &values[..1], &values[1..]), Value::Integer(3));
        assert_eq!(undone(&*sum, &values, Value::Integer(1)), Value::Integer(2));
        assert!(sum.add(Value::Integer(i32::MAX), &[Value::Integer(1)]).is_err());
    }

    #[test]
    fn decimals_keep_their_digits() {
        let decimal = |text: &str| Value::Decimal(text.parse().unwrap());
        let sum = accumulator(AGGREGATES, "SUM", &[SqlType::Decimal { precision: 4, scale: 1 }], &[], &[]).unwrap();
        assert_eq!(results(&*sum, &[decimal("612.5"), decimal("247.6")]), [decimal("612.5"), decimal("860.1")]);
        let error = sum.add(decimal("860.1"), &[decimal("139.9")]).unwrap_err().0;
        assert!(error.contains("overflows DECIMAL(4, 1)"), "{error}");
        let Value::Decimal(zero) = sum.initial() else { panic!("no decimal") };
        assert_eq!(zero.to_plain_string(), "0.0");
    }

    #[test]
    fn elements_are_summed() {
        let sum = accumulator(AGGREGATES, "SUM_LIST", &[SqlType::array(SqlType::Double)], &[], &[]).unwrap();
        let lists = [array([1.0, 2.0].map(Value::Double)), array([Value::Double(3.0), Value::Null]), Value::Null];
        assert_eq!(results(&*sum, &lists), [3.0, 6.0, 6.0].map(Value::Double));
        assert_eq!(undone(&*sum, &lists, lists[0].clone()), Value::Double(3.0));
    }
}
