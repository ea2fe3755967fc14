//! The aggregate functions.
//!
//! A state has a SQL type, since the changelog of its store keeps it in the format of the query.

pub(crate) mod average;
mod collect;
mod count;
mod offset;
mod pull_only;
mod rank;
mod statistics;
mod sum;
#[cfg(test)]
mod testing;

use ottla_env::diagnostic::{Diagnostic, Severity};

use super::{Aggregate, FunctionError};
use crate::value::Value;

/// The aggregate functions in the box, a list for each file.
pub const AGGREGATES: &[&[Aggregate]] = &[
    collect::AGGREGATES,
    count::AGGREGATES,
    offset::AGGREGATES,
    pull_only::AGGREGATES,
    rank::AGGREGATES,
    statistics::AGGREGATES,
    sum::AGGREGATES,
];

/// Elements of a state. A record of the default `max.message.bytes` holds no more.
const MAX_ELEMENTS: usize = 1_000_000;

/// The error for a state or an argument of another type.
fn unfit(value: &Value) -> FunctionError {
    FunctionError(format!("An aggregate function cannot use {value:?}"))
}

/// The elements of a state that is an array.
fn elements(state: &Value) -> Result<Vec<Value>, FunctionError> {
    match state {
        Value::Array(elements) => Ok(elements.to_vec()),
        _ => Err(unfit(state)),
    }
}

/// A constant that says how many values a function keeps.
fn size(constant: Option<&Value>, function: &str) -> Result<usize, FunctionError> {
    let size = match constant {
        Some(Value::Integer(size)) => usize::try_from(*size).ok(),
        _ => None,
    };
    size.filter(|size| *size > 0)
        .ok_or_else(|| FunctionError(format!("The number of values of {function} must be 1 or greater")))
}

/// Advice for an aggregate that is 0 because its group has only nulls.
fn zero_for_nulls(name: &str) -> Diagnostic {
    let message = format!(
        "As in ksqlDB, {name} is 0 while a group has only nulls. For null, write CASE WHEN COUNT(x) > 0 THEN {name}(x) END"
    );
    Diagnostic::warning(super::LIKELY_MISTAKE, name, message).with_severity(Severity::Advice)
}
