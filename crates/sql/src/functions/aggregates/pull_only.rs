//! Lists the aggregates that only standard SQL has. `relational/bind/aggregates.rs` gives them their types.

use crate::functions::{Accumulator, Aggregate, AggregateCall, AggregateOverload, FunctionError};

macro_rules! standard {
    ($($name:literal, $signature:literal, $description:literal;)*) => {
        &[$(Aggregate {
            name: $name,
            description: concat!($description, " Standard SQL only."),
            overloads: &[AggregateOverload { signature: $signature, constants: 0, make: refuse }],
        }),*]
    };
}

pub(super) const AGGREGATES: &[Aggregate] = standard! {
    "ARRAY_AGG", "T -> ARRAY<T>", "All values, including nulls, as in ARRAY_AGG(x ORDER BY y).";
    "BIT_AND", "T -> T", "The bits that all integers have.";
    "BIT_OR", "T -> T", "The bits that any integer has.";
    "BIT_XOR", "T -> T", "The bits that an odd number of integers have.";
    "BOOL_AND", "BOOLEAN -> BOOLEAN", "Whether all values are true.";
    "BOOL_OR", "BOOLEAN -> BOOLEAN", "Whether any value is true.";
    "EVERY", "BOOLEAN -> BOOLEAN", "The same as BOOL_AND.";
    "MEDIAN", "T -> DOUBLE", "The interpolated middle value of numbers; of dates or timestamps, a TIMESTAMP.";
    "MODE", "T -> T", "The most frequent value, as in MODE() WITHIN GROUP (ORDER BY x).";
    "PERCENTILE_CONT", "T, F -> DOUBLE", "The interpolated percentile, as in PERCENTILE_CONT(0.9) WITHIN GROUP (ORDER BY x).";
    "PERCENTILE_DISC", "T, F -> T", "The first value at or beyond a percentile, written like PERCENTILE_CONT.";
    "STRING_AGG", "T, STRING -> STRING", "Concatenates values with a separator, as in STRING_AGG(x, ',' ORDER BY y).";
};

fn refuse(_: &AggregateCall<'_>) -> Result<Box<dyn Accumulator>, FunctionError> {
    Err(FunctionError::new("This aggregate requires a pull query (a SELECT without EMIT) or CREATE MATERIALIZED VIEW."))
}
