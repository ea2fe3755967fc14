//! `AVG`, variances, standard deviations and `CORRELATION`: their states are some sums and a count.

mod correlation;

use ottla_env::diagnostic::Diagnostic;

use super::{average, unfit, zero_for_nulls};
use crate::functions::{Accumulator, Aggregate, AggregateCall, AggregateOverload, FunctionError, Rules, Undo};
use crate::types::SqlType;
use crate::value::Value;

/// The overloads of a function that converts its argument to a double.
macro_rules! of_numbers {
    ($sums:expr, $min_rows:expr) => {{
        const MAKE: Make = |call| Ok(Box::new(Sums { min_rows: min_rows(call, $min_rows), ..$sums }));
        &[overload("INTEGER -> DOUBLE", MAKE), overload("BIGINT -> DOUBLE", MAKE), overload("DOUBLE -> DOUBLE", MAKE)]
    }};
}

const fn of_pairs(make: Make) -> [AggregateOverload; 3] {
    [
        overload("INTEGER, INTEGER -> DOUBLE", make),
        overload("BIGINT, BIGINT -> DOUBLE", make),
        overload("DOUBLE, DOUBLE -> DOUBLE", make),
    ]
}

/// The number of rows below which a standard aggregate is null. In version 1, it is never null.
fn min_rows(call: &AggregateCall<'_>, standard: u64) -> u64 {
    if Rules::of(call.properties) == Rules::Version1 { 0 } else { standard }
}

pub(super) const AGGREGATES: &[Aggregate] = &[
    Aggregate {
        name: "AVG",
        description: "The average of the values. Without any, it is NULL in a pull query, and otherwise 0.",
        overloads: &[
            overload("INTEGER -> DOUBLE", |_| Ok(Box::new(AVERAGE))),
            overload("BIGINT -> DOUBLE", |_| Ok(Box::new(AVERAGE))),
            overload("DECIMAL -> DECIMAL", average::make),
            overload("DOUBLE -> DOUBLE", |_| Ok(Box::new(AVERAGE))),
        ],
    },
    Aggregate {
        name: "CORRELATION",
        description: "Pearson's correlation coefficient of two columns.",
        overloads: &of_pairs(|_| Ok(Box::new(correlation::Correlation { min_rows: 0 }))),
    },
    Aggregate {
        name: "CORR",
        description: "Like CORRELATION, but NULL for fewer than two rows.",
        overloads: &of_pairs(|call| Ok(Box::new(correlation::Correlation { min_rows: min_rows(call, 2) }))),
    },
    Aggregate {
        name: "STDDEV",
        description: "The sample standard deviation, or NULL for fewer than two values.",
        overloads: of_numbers!(DEVIATION, 2),
    },
    Aggregate {
        name: "STDDEV_SAMP",
        description: "The sample standard deviation.",
        overloads: of_numbers!(DEVIATION, 0),
    },
    Aggregate {
        name: "STDDEV_SAMPLE",
        description: "The sample standard deviation.",
        overloads: of_numbers!(DEVIATION, 0),
    },
    Aggregate {
        name: "STDDEV_POP",
        description: "The population standard deviation.",
        overloads: of_numbers!(POPULATION_DEVIATION, 1),
    },
    Aggregate { name: "VAR_SAMP", description: "The sample variance.", overloads: of_numbers!(VARIANCE, 2) },
    Aggregate {
        name: "VAR_POP",
        description: "The population variance.",
        overloads: of_numbers!(POPULATION_VARIANCE, 1),
    },
];

type Make = fn(&AggregateCall<'_>) -> Result<Box<dyn Accumulator>, FunctionError>;

const fn overload(signature: &'static str, make: Make) -> AggregateOverload {
    AggregateOverload { signature, constants: 0, make }
}

/// Sums with the number of their rows.
type Counted<'a, const N: usize> = (&'a [f64; N], f64);

/// An aggregate whose state is some sums and the number of rows. A row with a null does not count.
#[derive(Debug)]
struct Sums<const N: usize> {
    /// The names of the sums in the state.
    names: [&'static str; N],
    /// What a row adds to the sums, which have `count` rows and do not include it.
    share: fn(sums: &[f64; N], count: f64, row: &[f64]) -> [f64; N],
    /// What two states have in their sums beyond those of both.
    surplus: fn(left: Counted<'_, N>, right: Counted<'_, N>) -> [f64; N],
    result: fn(sums: &[f64; N], count: f64) -> f64,
    /// With fewer rows, the result is null.
    min_rows: u64,
}

const AVERAGE: Sums<1> = Sums {
    min_rows: 0,
    names: ["SUM"],
    share: |_, _, row| [argument(row, 0)],
    surplus: |_, _| [0.0],
    result: |[sum], count| if count == 0.0 { 0.0 } else { sum / count },
};

/// The sum, and the sum of the squared distances from the mean, as Youngs and Cramer compute it.
const VARIANCE: Sums<2> = Sums {
    min_rows: 0,
    names: ["SUM", "M2"],
    share: |[sum, _], count, row| {
        let value = argument(row, 0);
        let distance = value * (count + 1.0) - (sum + value);
        [value, if count <= 0.0 { 0.0 } else { distance * distance / ((count + 1.0) * count) }]
    },
    surplus: |([left, _], left_count), ([right, _], right_count)| {
        if left_count == 0.0 || right_count == 0.0 {
            return [0.0, 0.0];
        }
        let distance = left / left_count - right / right_count;
        [0.0, left_count * right_count * distance * distance / (left_count + right_count)]
    },
    result: |[_, squares], count| if count < 2.0 { 0.0 } else { squares / (count - 1.0) },
};

const POPULATION_VARIANCE: Sums<2> =
    Sums { result: |[_, squares], count| if count < 2.0 { 0.0 } else { squares / count }, ..VARIANCE };

const POPULATION_DEVIATION: Sums<2> =
    Sums { result: |sums, count| (POPULATION_VARIANCE.result)(sums, count).sqrt(), ..VARIANCE };

const DEVIATION: Sums<2> = Sums { result: |sums, count| (VARIANCE.result)(sums, count).sqrt(), ..VARIANCE };

/// The state of [`correlation::Correlation`] while sums of squares are accurate.
const CORRELATION: Sums<5> = Sums {
    min_rows: 0,
    names: ["X_SUM", "Y_SUM", "X_SQUARED_SUM", "Y_SQUARED_SUM", "XY_SUM"],
    share: |_, _, row| {
        let (x, y) = (argument(row, 0), argument(row, 1));
        [x, y, x * x, y * y, x * y]
    },
    surplus: |_, _| [0.0; 5],
    result: |[x, y, x_squares, y_squares, products], count| {
        let spread = (count * x_squares - x * x) * (count * y_squares - y * y);
        (count * products - x * y) / spread.sqrt()
    },
};

fn argument(row: &[f64], index: usize) -> f64 {
    row.get(index).copied().unwrap_or(f64::NAN)
}

/// The numbers of a row, unless one is null.
fn numbers(arguments: &[Value]) -> Result<Option<Vec<f64>>, FunctionError> {
    let number = |value: &Value| match value {
        Value::Integer(value) => Ok(Some(f64::from(*value))),
        Value::Bigint(value) => Ok(Some(*value as f64)),
        Value::Double(value) => Ok(Some(*value)),
        Value::Null => Ok(None),
        _ => Err(unfit(value)),
    };
    arguments.iter().map(number).collect()
}

impl<const N: usize> Sums<N> {
    fn read(&self, state: &Value) -> Result<([f64; N], i64), FunctionError> {
        let Value::Struct(fields) = state else { return Err(unfit(state)) };
        let [sums @ .., Value::Bigint(count)] = &**fields else { return Err(unfit(state)) };
        let sums = numbers(sums)?.and_then(|sums| sums.try_into().ok());
        sums.map(|sums| (sums, *count)).ok_or_else(|| unfit(state))
    }

    fn write(sums: [f64; N], count: i64) -> Value {
        Value::Struct(sums.into_iter().map(Value::Double).chain([Value::Bigint(count)]).collect())
    }
}

/// Adds sums, or subtracts them with a factor of -1.
fn plus<const N: usize>(mut left: [f64; N], right: [f64; N], factor: f64) -> [f64; N] {
    left.iter_mut().zip(right).for_each(|(left, right)| *left += factor * right);
    left
}

impl<const N: usize> Accumulator for Sums<N> {
    fn state_type(&self) -> SqlType {
        let sums = self.names.iter().map(|name| (*name, SqlType::Double));
        SqlType::structure(sums.chain([("COUNT", SqlType::Bigint)]))
    }

    fn result_type(&self) -> SqlType {
        SqlType::Double
    }

    fn initial(&self) -> Value {
        Self::write([0.0; N], 0)
    }

    fn add(&self, state: Value, arguments: &[Value]) -> Result<Value, FunctionError> {
        let Some(row) = numbers(arguments)? else { return Ok(state) };
        let (sums, count) = self.read(&state)?;
        Ok(Self::write(plus(sums, (self.share)(&sums, count as f64, &row), 1.0), count + 1))
    }

    fn add_warning(&self, state: &Value, arguments: &[Value]) -> Option<Diagnostic> {
        let is_null_average = matches!(arguments, [Value::Null]) && self.names[..] == AVERAGE.names;
        (is_null_average && self.read(state).ok()?.1 == 0).then(|| zero_for_nulls("AVG"))
    }

    fn undo(&self) -> Option<&dyn Undo> {
        Some(self)
    }

    fn merge(&self, left: Value, right: Value) -> Result<Value, FunctionError> {
        let ((left, left_count), (right, right_count)) = (self.read(&left)?, self.read(&right)?);
        let surplus = (self.surplus)((&left, left_count as f64), (&right, right_count as f64));
        Ok(Self::write(plus(plus(left, right, 1.0), surplus, 1.0), left_count + right_count))
    }

    fn result(&self, state: &Value) -> Result<Value, FunctionError> {
        let (sums, count) = self.read(state)?;
        if count.unsigned_abs() < self.min_rows {
            return Ok(Value::Null);
        }
        Ok(Value::Double((self.result)(&sums, count as f64)))
    }
}

impl<const N: usize> Undo for Sums<N> {
    fn undo(&self, state: Value, arguments: &[Value]) -> Result<Value, FunctionError> {
        let Some(row) = numbers(arguments)? else { return Ok(state) };
        let (sums, count) = self.read(&state)?;
        // The first sum without the row is enough to know what the row added.
        let mut before = sums;
        if let Some(first) = before.first_mut() {
            *first -= argument(&row, 0);
        }
        Ok(Self::write(plus(sums, (self.share)(&before, (count - 1) as f64, &row), -1.0), count - 1))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{accumulator, integers, merged, results, undone};
    use super::*;

    fn make(name: &str, number: SqlType) -> Box<dyn Accumulator> {
        accumulator(AGGREGATES, name, &[number], &[], &[]).unwrap()
    }

    fn correlation() -> Box<dyn Accumulator> {
        accumulator(AGGREGATES, "CORRELATION", &[SqlType::Double, SqlType::Double], &[], &[]).unwrap()
    }

    #[test]
    fn averages_follow_the_values() {
        let average = make("AVG", SqlType::Integer);
        let values = [Value::Integer(1), Value::Integer(2), Value::Integer(2), Value::Null];
        let expected = [1.0, 1.5, 5.0 / 3.0, 5.0 / 3.0].map(Value::Double);
        assert_eq!(results(&*average, &values), expected);
        assert_eq!(merged(&*average, &values[..1], &values[1..]), expected[3]);
        assert_eq!(undone(&*average, &values, Value::Integer(2)), expected[1]);
        assert_eq!(average.result(&average.initial()), Ok(Value::Double(0.0)));
        assert_eq!(average.state_type().to_string(), "STRUCT<`SUM` DOUBLE, `COUNT` BIGINT>");
    }

    #[test]
    fn deviations_are_those_of_a_sample() {
        let deviation = make("STDDEV_SAMPLE", SqlType::Integer);
        let values = integers([3, 11, 4, 18]);
        let expected = [0.0, 5.656_854_249_492_381, 4.358_898_943_540_674, 6.976_149_845_485_45].map(Value::Double);
        assert_eq!(results(&*deviation, &values), expected);
        let close = |found: Value, expected: &Value| match (found, expected) {
            (Value::Double(found), Value::Double(expected)) => assert!((found - expected).abs() < 1e-9, "{found}"),
            _ => panic!("no numbers"),
        };
        close(merged(&*deviation, &values[..2], &values[2..]), &expected[3]);
        close(merged(&*deviation, &values, &[]), &expected[3]);
        close(undone(&*deviation, &values, Value::Integer(18)), &expected[2]);
        assert_eq!(
            results(&*make("STDDEV_SAMP", SqlType::Integer), &values[..2]),
            [0.0, 32_f64.sqrt()].map(Value::Double)
        );
    }

    #[test]
    fn correlations_are_pearson_coefficients() {
        let correlation = correlation();
        let row = |x: f64, y: f64| [Value::Double(x), Value::Double(y)];
        let add = |state, row: [Value; 2]| correlation.add(state, &row).unwrap();
        let result = |state: &Value| match correlation.result(state) {
            Ok(Value::Double(result)) => result,
            other => panic!("{other:?}"),
        };
        let one = add(correlation.initial(), row(2.5, 7.0));
        assert!(result(&one).is_nan());
        let two = add(add(one.clone(), row(-0.5, 1.0)), [Value::Null, Value::Double(9.0)]);
        assert_eq!(result(&two), 1.0);
        let three = add(two.clone(), row(4.0, 4.0));
        assert_eq!(result(&three), 0.654_653_670_707_977_1);
        assert_eq!(correlation.undo().unwrap().undo(three, &row(4.0, 4.0)), Ok(two.clone()));
        assert_eq!(correlation.merge(one, add(correlation.initial(), row(-0.5, 1.0))), Ok(two));
    }

    #[test]
    fn another_state_is_an_error() {
        let average = make("AVG", SqlType::Double);
        for state in [Value::Null, correlation().initial()] {
            assert!(average.result(&state).is_err());
        }
        assert!(average.add(average.initial(), &[Value::string("1")]).is_err());
    }
}
