//! The functions that have another meaning in PostgreSQL than in ksqlDB. Under [`Rules::Standard`](super::Rules), they
//! replace those with the same name. Of several signatures that accept a call, the first is chosen.

mod math;
mod string;
mod time;

pub(super) use time::timezone;

use super::{Call, Function, FunctionError, Overload, limit};
use crate::types::SqlType;
use crate::value::Value;

pub(super) const SCALARS: &[&[Function]] = &[math::SCALARS, string::SCALARS, time::SCALARS];

pub(super) const TABLES: &[&[Function]] = &[&[
    variant(
        "GENERATE_SERIES",
        &[
            Overload::new("INTEGER, INTEGER -> INTEGER", series),
            Overload::new("INTEGER, INTEGER, INTEGER -> INTEGER", series),
            Overload::new("BIGINT, BIGINT -> BIGINT", series),
            Overload::new("BIGINT, BIGINT, BIGINT -> BIGINT", series),
        ],
    ),
    variant("GENERATE_SUBSCRIPTS", &[Overload::new("ARRAY<T>, INTEGER -> INTEGER", subscripts)]),
]];

const fn variant(name: &'static str, overloads: &'static [Overload]) -> Function {
    Function { name, category: "", description: "", overloads }
}

fn series(call: &Call<'_>) -> Result<Value, FunctionError> {
    let number = |index: usize| match call.arguments.get(index) {
        Some(Value::Integer(number)) => i128::from(*number),
        Some(Value::Bigint(number)) => i128::from(*number),
        _ => 1,
    };
    let (first, last, step) = (number(0), number(1), number(2));
    if step == 0 {
        return Err(FunctionError::new("GENERATE_SERIES requires a nonzero step"));
    }
    let count = ((last - first + step) / step).max(0);
    limit::elements(usize::try_from(count).unwrap_or(usize::MAX))?;
    let value = |number: i128| match call.returns {
        SqlType::Integer => Value::Integer(number as i32),
        _ => Value::Bigint(number as i64),
    };
    Ok(Value::Array((0..count).map(|index| value(first + index * step)).collect()))
}

/// An array has one dimension, even if its elements are arrays.
fn subscripts(call: &Call<'_>) -> Result<Value, FunctionError> {
    match call.arguments {
        [Value::Array(elements), Value::Integer(1)] => {
            Ok(Value::Array((1..).take(elements.len()).map(Value::Integer).collect()))
        }
        _ => Ok(Value::Array(std::iter::empty().collect())),
    }
}
