//! What a function is: a name with [`Overload`]s, each a signature in words and the Rust function behind it.
//!
//! ```text
//! "STRING, STRING... -> STRING"           the last parameter may repeat
//! "ARRAY<T>, T -> BOOLEAN"                single capital letters stand for any type, the same at each place
//! "ARRAY<T>, (T) => R -> ARRAY<R>"        a lambda
//! "DECIMAL -> DECIMAL"                    a decimal without digits takes any; the result has those of the first argument
//! "INTERVALUNIT, INTEGER, DATE -> DATE"   a unit of time, which arrives as a text such as `DAYS`
//! "T, ANY..., INTEGER -> ARRAY<T>"        of an aggregate, the last parameter before the constants may repeat; `ANY` is any type
//! ```

mod aggregates;
mod array;
mod bytes;
mod choice;
mod datetime;
#[cfg(test)]
mod document_tests;
mod json;
mod json_path;
mod json_text;
mod lambda;
pub(crate) mod limit;
mod map;
mod mask;
mod math;
mod names;
mod other;
mod postgres;
mod regex;
mod registry;
mod rules;
mod signature;
mod standard_other;
mod standard_string;
mod standard_time;
mod string;
mod table;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod url;

use std::collections::BTreeMap;
use std::fmt::Debug;

pub use aggregates::AGGREGATES;
pub(crate) use aggregates::average;
pub(crate) use names::{canonical, unknown};
pub use registry::{CallError, Described, Match, Registry};
pub(crate) use rules::{EXPRESSION_VERSION, FIRST_VERSION, LATEST_VERSION, Rules};
pub(crate) use signature::decimal_of;
pub use signature::{Argument, Pattern, Signature, SignatureError, Variables};
pub(crate) use standard_string::fold_case;
pub(crate) use standard_time::{WITHOUT_PARENTHESES, check_constants, milliseconds, time_of_type, version_1_body};

use ottla_env::diagnostic::Diagnostic;

use crate::types::SqlType;
use crate::value::Value;

/// The scalar functions in the box, a list for each file.
pub const SCALARS: &[&[Function]] = &[
    array::SCALARS,
    bytes::SCALARS,
    choice::SCALARS,
    datetime::SCALARS,
    json::SCALARS,
    lambda::SCALARS,
    map::SCALARS,
    mask::SCALARS,
    math::SCALARS,
    other::SCALARS,
    regex::SCALARS,
    standard_other::SCALARS,
    standard_string::SCALARS,
    standard_time::SCALARS,
    string::SCALARS,
    url::SCALARS,
];

/// The table functions in the box, a list for each file.
pub const TABLES: &[&[Function]] = &[table::TABLES];

/// Why a function has no result. A query writes it to the processing log, and the expression is null.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FunctionError(pub String);

impl FunctionError {
    /// An error with its cause in a sentence.
    #[must_use]
    pub fn new(cause: impl Into<String>) -> Self {
        Self(cause.into())
    }
}

impl From<crate::time::TimeError> for FunctionError {
    fn from(error: crate::time::TimeError) -> Self {
        Self(error.0)
    }
}

/// What a function gets.
#[derive(Debug, Clone, Copy)]
pub struct Call<'a> {
    /// The arguments without lambdas, converted to the types of the signature.
    pub arguments: &'a [Value],
    /// Their types.
    pub types: &'a [SqlType],
    /// The lambdas in their order.
    pub lambdas: &'a [&'a dyn Lambda],
    /// The type of the result.
    pub returns: &'a SqlType,
}

impl Call<'_> {
    /// The error for arguments that the signature does not have.
    #[must_use]
    pub fn mismatch(&self) -> FunctionError {
        let types: Vec<String> = self.types.iter().map(ToString::to_string).collect();
        FunctionError(format!("The function has no signature for ({})", types.join(", ")))
    }
}

/// A lambda of a call, with the row that it refers to.
pub trait Lambda: Debug {
    /// Its result.
    fn call(&self, arguments: &[Value]) -> Result<Value, FunctionError>;
}

/// The Rust function behind a signature.
pub type Body = fn(&Call<'_>) -> Result<Value, FunctionError>;

/// The type of a result for the types of the arguments.
pub type ReturnType = fn(&[SqlType]) -> Result<SqlType, FunctionError>;

/// One signature of a function.
#[derive(Debug, Clone, Copy)]
pub struct Overload {
    /// Names and types of the arguments and of the result, in words.
    pub signature: &'static str,
    /// Computes the result. A table function returns an array, whose elements become rows.
    pub body: Body,
    /// The type of the result, where the signature cannot say it.
    pub returns: Option<ReturnType>,
    /// Whether the function sees null. Otherwise its result is null if an argument is.
    pub takes_null: bool,
}

impl Overload {
    /// A signature whose result is null if an argument is.
    #[must_use]
    pub const fn new(signature: &'static str, body: Body) -> Self {
        Self { signature, body, returns: None, takes_null: false }
    }

    /// The same, but the function sees null.
    #[must_use]
    pub const fn with_null(signature: &'static str, body: Body) -> Self {
        Self { signature, body, returns: None, takes_null: true }
    }

    /// The same with a type that depends on those of the arguments.
    #[must_use]
    pub const fn returning(mut self, returns: ReturnType) -> Self {
        self.returns = Some(returns);
        self
    }
}

/// A scalar function or a table function.
#[derive(Debug, Clone, Copy)]
pub struct Function {
    /// Name in upper case.
    pub name: &'static str,
    /// Category that `SHOW FUNCTIONS` prints, such as `STRING`.
    pub category: &'static str,
    /// What it does, in a sentence.
    pub description: &'static str,
    /// Signatures. A call means the most precise one that accepts it.
    pub overloads: &'static [Overload],
}

/// An aggregate function.
#[derive(Debug, Clone, Copy)]
pub struct Aggregate {
    /// Name in upper case.
    pub name: &'static str,
    /// What it does, in a sentence.
    pub description: &'static str,
    /// Signatures. A call means the most precise one that accepts it.
    pub overloads: &'static [AggregateOverload],
}

/// One signature of an aggregate function.
#[derive(Debug, Clone, Copy)]
pub struct AggregateOverload {
    /// Names and types of the arguments and of the result, in words.
    pub signature: &'static str,
    /// How many of the last parameters are constants, such as the 2 of `TOPK(x, 2)`.
    pub constants: usize,
    /// Makes the accumulator. Its types of state and result hold, where they differ from the signature.
    pub make: MakeAccumulator,
}

/// See [`AggregateOverload::make`].
pub type MakeAccumulator = fn(&AggregateCall<'_>) -> Result<Box<dyn Accumulator>, FunctionError>;

/// The property of a statement that a server of ksqlDB wrote: the state of its query has the form of that server.
pub(crate) const OF_KSQLDB: &str = "ksql.ottla.of.ksqldb";

/// How a query calls an aggregate function.
#[derive(Debug, Clone, Copy)]
pub struct AggregateCall<'a> {
    /// The types of the arguments before the constants.
    pub types: &'a [SqlType],
    /// The constants.
    pub constants: &'a [Value],
    /// Properties of the query, such as `ksql.functions.collect_list.limit`.
    pub properties: &'a BTreeMap<String, String>,
}

/// Computes an aggregate. The state lies in a store between two rows.
pub trait Accumulator: Debug + Send + Sync {
    /// The type of the state.
    fn state_type(&self) -> SqlType;
    /// The type of the result.
    fn result_type(&self) -> SqlType;
    /// The state before the first row.
    fn initial(&self) -> Value;
    /// Adds the arguments of a row without the constants. Some may be null.
    fn add(&self, state: Value, arguments: &[Value]) -> Result<Value, FunctionError>;
    /// Takes the arguments of a row away, which a table has replaced. `None`: the function cannot aggregate a table.
    fn undo(&self) -> Option<&dyn Undo>;
    /// Joins the states of two sessions.
    fn merge(&self, left: Value, right: Value) -> Result<Value, FunctionError>;
    /// The result of a state.
    fn result(&self, state: &Value) -> Result<Value, FunctionError>;
    /// A warning if [`Self::add`] would omit a value because the state is at its size limit, or advice if it would
    /// leave a result of 0 where standard SQL has null.
    #[doc(hidden)]
    fn add_warning(&self, _state: &Value, _arguments: &[Value]) -> Option<Diagnostic> {
        None
    }
    /// The same for [`Self::merge`].
    #[doc(hidden)]
    fn merge_warning(&self, _left: &Value, _right: &Value) -> Option<Diagnostic> {
        None
    }
    /// A warning if [`Undo::undo`] would leave an inaccurate state.
    #[doc(hidden)]
    fn undo_warning(&self, _state: &Value, _arguments: &[Value]) -> Option<Diagnostic> {
        None
    }
}

/// See [`Accumulator::undo`].
pub trait Undo: Debug + Send + Sync {
    /// Takes the arguments of a row away.
    fn undo(&self, state: Value, arguments: &[Value]) -> Result<Value, FunctionError>;
}

/// The codes of an [`Accumulator`]'s warnings, which contain no data of a row.
pub(crate) const COLLECTION_FULL: &str = "collection_full";
pub(crate) const INACCURATE_AGGREGATE: &str = "inaccurate_aggregate";
/// The code of the warning about an expression that probably does not do what was intended.
pub(crate) const LIKELY_MISTAKE: &str = "likely_mistake";
