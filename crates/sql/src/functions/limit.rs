//! What the expressions of a row may take: memory for the values that they make, and steps.
//!
//! Each function checks its result before it makes it. The sum over all functions, lambdas and columns of a row counts
//! as well, since a lambda can make a large value a million times.

use std::cell::Cell;

use super::FunctionError;
use crate::value::Value;

/// Bytes of all values that the expressions of a row make.
const MAX_BYTES: usize = 64 * 1024 * 1024;
/// Elements of an array.
const MAX_ELEMENTS: usize = 1_000_000;
/// Calls of functions and lambdas for a row.
const MAX_STEPS: usize = 3_000_000;

/// What a row has left.
#[derive(Clone, Copy)]
struct Left {
    bytes: usize,
    steps: usize,
}

const WHOLE: Left = Left { bytes: MAX_BYTES, steps: MAX_STEPS };

thread_local! {
    /// What the row that this thread works on has left.
    static LEFT: Cell<Option<Left>> = const { Cell::new(None) };
}

/// Evaluates the expressions of a row. All of them together have one budget.
pub(crate) fn of_row<T>(evaluate: impl FnOnce() -> T) -> T {
    /// Ends the budget even if an expression panics.
    struct End;
    impl Drop for End {
        fn drop(&mut self) {
            keep(None);
        }
    }
    let _end = LEFT.get().is_none().then(|| {
        keep(Some(WHOLE));
        End
    });
    evaluate()
}

/// Stores what the row has left. The compiler does not inline `LocalKey::set`.
#[inline]
fn keep(left: Option<Left>) {
    LEFT.with(|kept| kept.set(left));
}

fn too_many_bytes() -> FunctionError {
    FunctionError(format!("The values of the row have more than {MAX_BYTES} bytes"))
}

/// Refuses a string of so many bytes, if that is too much.
pub(crate) fn bytes(length: usize) -> Result<(), FunctionError> {
    match length {
        _ if length > MAX_BYTES => Err(FunctionError(format!("The result has more than {MAX_BYTES} bytes"))),
        _ if length > LEFT.get().unwrap_or(WHOLE).bytes => Err(too_many_bytes()),
        _ => Ok(()),
    }
}

/// Refuses an array of so many elements, if that is too much.
pub(super) fn elements(length: usize) -> Result<(), FunctionError> {
    let refusal = || FunctionError(format!("The result has more than {MAX_ELEMENTS} elements"));
    if length <= MAX_ELEMENTS { Ok(()) } else { Err(refusal()) }
}

/// Counts a value that was made for the row, without the elements, which were counted before.
pub(crate) fn made(value: Value) -> Result<Value, FunctionError> {
    let left = LEFT.get().unwrap_or(WHOLE);
    let size = match &value {
        Value::String(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::Array(elements) | Value::Struct(elements) => std::mem::size_of_val(&**elements),
        Value::Map(entries) => std::mem::size_of_val(&**entries),
        _ => 0,
    };
    let bytes = left.bytes.checked_sub(size).ok_or_else(too_many_bytes);
    keep(LEFT.get().map(|_| Left { bytes: *bytes.as_ref().unwrap_or(&0), ..left }));
    bytes.map(|_| value)
}

/// Counts a call of a function or of a lambda.
pub(crate) fn step() -> Result<(), FunctionError> {
    let Some(left) = LEFT.get() else { return Ok(()) };
    let steps = left.steps.checked_sub(1);
    keep(Some(Left { steps: steps.unwrap_or(0), ..left }));
    let refusal = || FunctionError(format!("The expressions of the row call functions more than {MAX_STEPS} times"));
    steps.map(drop).ok_or_else(refusal)
}
