//! What the expressions of a row may take: memory for the values that they make, and steps.
//!
//! Each function checks its result before it makes it. The sum over all functions, lambdas and columns of a row counts
//! as well, since a lambda can make a large value a million times.
//!
//! Values share their parts: an array may hold one string a million times. So the size as written has a limit of its
//! own.
//!
//! Many queries together could still take all memory of a node. So a row that becomes large reserves [`work_memory`].

use std::cell::Cell;

use ottla_streams::runtime::work_memory;

use super::FunctionError;
use crate::types::SqlType;
use crate::value::Value;

/// Bytes of all values that the expressions of a row make.
const MAX_BYTES: usize = 64 * 1024 * 1024;
/// Bytes of a whole row as it is written.
const MAX_WRITTEN: usize = 256 * 1024 * 1024;
/// Elements of an array.
const MAX_ELEMENTS: usize = 1_000_000;
/// Calls of functions and lambdas for a row.
const MAX_STEPS: usize = 3_000_000;
/// Bytes of an element of an array, or of a field of a struct.
const PLACE: usize = size_of::<Value>();

/// What a row has left.
#[derive(Clone, Copy)]
struct Left {
    bytes: usize,
    steps: usize,
    /// Bytes of its columns as they are written.
    written: usize,
}

const WHOLE: Left = Left { bytes: MAX_BYTES, steps: MAX_STEPS, written: MAX_BYTES };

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
    work_memory::scope(evaluate)
}

/// Stores what the row has left. The compiler does not inline `LocalKey::set`.
#[inline]
fn keep(left: Option<Left>) {
    LEFT.with(|kept| kept.set(left));
}

fn too_many_bytes() -> FunctionError {
    FunctionError(format!("The values of the row take more than {MAX_BYTES} bytes"))
}

/// Refuses a string of so many bytes, if that is too much.
pub(crate) fn bytes(length: usize) -> Result<(), FunctionError> {
    if length > MAX_BYTES {
        return Err(FunctionError(format!("The result has more than {MAX_BYTES} bytes")));
    }
    let left = LEFT.get().unwrap_or(WHOLE).bytes.checked_sub(length);
    left.map(|left| work_memory::reserve_for(MAX_BYTES - left)).ok_or_else(too_many_bytes)
}

/// Refuses an array of so many elements, if that is too much.
pub(super) fn elements(length: usize) -> Result<(), FunctionError> {
    let refusal = || FunctionError(format!("The result has more than {MAX_ELEMENTS} elements"));
    if length > MAX_ELEMENTS {
        return Err(refusal());
    }
    work_memory::reserve_for(length * PLACE);
    Ok(())
}

/// Refuses so many elements, if the row has no memory for their places.
pub(super) fn places(count: usize) -> Result<(), FunctionError> {
    bytes(count.saturating_mul(PLACE))
}

/// Counts bytes that were allocated for the row.
fn take(size: usize) -> Result<(), FunctionError> {
    let left = LEFT.get().unwrap_or(WHOLE);
    let bytes = left.bytes.checked_sub(size);
    keep(LEFT.get().map(|_| Left { bytes: bytes.unwrap_or(0), ..left }));
    bytes.map(|left| work_memory::reserve_for(MAX_BYTES - left)).ok_or_else(too_many_bytes)
}

/// Counts a value that was made for the row, without the elements, which were counted before.
#[inline]
pub(crate) fn made(value: Value) -> Result<Value, FunctionError> {
    let size = match &value {
        Value::String(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::Decimal(number) => (number.as_bigint_and_scale().0.bits() / 8) as usize,
        Value::Array(elements) | Value::Struct(elements) => std::mem::size_of_val(&**elements),
        Value::Map(entries) => std::mem::size_of_val(&**entries),
        _ => return Ok(value),
    };
    take(size).map(|()| value)
}

/// Counts a decimal. It is the only value whose copy does not share its memory, and a short text may give a long one.
pub(crate) fn if_decimal(value: Value) -> Result<Value, FunctionError> {
    if matches!(value, Value::Decimal(_)) { made(value) } else { Ok(value) }
}

/// Counts the fields of a struct that its data does not have. A record may have a million `{}` for a wide struct.
pub(crate) fn absent(fields: usize) -> Result<(), FunctionError> {
    if fields == 0 { Ok(()) } else { take(fields.saturating_mul(PLACE)) }
}

/// Copies a part of a text for an array or a map, and counts it.
pub(super) fn part(text: impl AsRef<str>) -> Result<Value, FunctionError> {
    take(text.as_ref().len()).map(|()| Value::string(text))
}

/// Collects elements whose number nobody knows before.
pub(super) fn collected<T>(elements: impl Iterator<Item = Result<T, FunctionError>>) -> Result<Vec<T>, FunctionError> {
    elements.zip(1..).map(|(element, count)| bytes(count * size_of::<T>()).and(element)).collect()
}

/// The array of elements whose number nobody knows before.
pub(super) fn parts(elements: impl Iterator<Item = Result<Value, FunctionError>>) -> Result<Value, FunctionError> {
    Ok(Value::Array(collected(elements)?.into()))
}

/// Refuses a value that is too large to be written as a text.
pub(crate) fn writable(value: &Value, sql_type: &SqlType) -> Result<(), FunctionError> {
    rest_after(value, sql_type, MAX_BYTES)
        .map(|left| work_memory::reserve_for(MAX_BYTES - left))
        .ok_or_else(too_many_bytes)
}

/// Refuses a row that is too large for a record or a response. Columns that only pass through have no other limit.
#[inline]
pub(crate) fn writable_row<'t>(row: &[Value], types: impl IntoIterator<Item = &'t SqlType>) -> Result<(), String> {
    let mut columns = row.iter().zip(types);
    let left = columns.try_fold(MAX_WRITTEN, |left, (value, sql_type)| match value {
        Value::String(text) => left.checked_sub(text.len()),
        Value::Bytes(_) | Value::Array(_) | Value::Map(_) | Value::Struct(_) => rest_after(value, sql_type, left),
        _ => Some(left),
    });
    left.map(|left| work_memory::reserve_for(MAX_WRITTEN - left))
        .ok_or_else(|| format!("The row would have more than {MAX_WRITTEN} bytes"))
}

/// Counts a column of the row as it is written.
pub(crate) fn column(value: &Value, sql_type: &SqlType) -> Result<(), FunctionError> {
    if !matches!(value, Value::String(_) | Value::Bytes(_) | Value::Array(_) | Value::Map(_) | Value::Struct(_)) {
        return Ok(());
    }
    let left = LEFT.get().unwrap_or(WHOLE);
    let written = rest_after(value, sql_type, left.written);
    keep(LEFT.get().map(|_| Left { written: written.unwrap_or(0), ..left }));
    written.map(drop).ok_or_else(too_many_bytes)
}

/// The bytes that remain when a value is written, with each shared part as often as it occurs. `None` if too few are
/// left. The walk ends there, so its time is bounded, too.
fn rest_after(value: &Value, sql_type: &SqlType, left: usize) -> Option<usize> {
    let placed = |left: usize, value, sql_type| rest_after(value, sql_type, left.checked_sub(PLACE)?);
    match (value, sql_type) {
        (Value::String(text), _) => left.checked_sub(text.len()),
        (Value::Bytes(bytes), _) => left.checked_sub(bytes.len()),
        (Value::Decimal(_), SqlType::Decimal { precision, .. }) => left.checked_sub(*precision as usize),
        (Value::Decimal(number), _) => {
            let (digits, scale) = number.as_bigint_and_scale();
            left.checked_sub((digits.bits() / 3).max(scale.unsigned_abs()) as usize)
        }
        (Value::Array(elements), SqlType::Array(of)) => {
            elements.iter().try_fold(left, |left, one| placed(left, one, of))
        }
        (Value::Map(entries), SqlType::Map(keys, values)) => {
            entries.iter().try_fold(left, |left, (key, value)| placed(placed(left, key, keys)?, value, values))
        }
        (Value::Struct(values), SqlType::Struct(fields)) => {
            let mut fields = values.iter().zip(&**fields);
            fields.try_fold(left, |left, (value, field)| {
                placed(left.checked_sub(field.name.len())?, value, &field.sql_type)
            })
        }
        _ => Some(left),
    }
}

/// Counts a call of a function or of a lambda.
#[inline]
pub(crate) fn step() -> Result<(), FunctionError> {
    steps(1)
}

/// Counts work that takes as long as so many calls.
pub(super) fn steps(count: usize) -> Result<(), FunctionError> {
    let Some(left) = LEFT.get() else { return Ok(()) };
    let steps = left.steps.checked_sub(count);
    keep(Some(Left { steps: steps.unwrap_or(0), ..left }));
    let refusal = || FunctionError(format!("The expressions of the row call functions more than {MAX_STEPS} times"));
    steps.map(drop).ok_or_else(refusal)
}

/// Refuses the pattern of `LIKE` or a JSON path, if its parsed form is too large for the row.
pub(crate) fn parsable(text: &str) -> Result<(), FunctionError> {
    places(text.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_without_an_end_are_not_collected() {
        let endless = std::iter::repeat_with(|| Ok(Value::Null));
        assert!(parts(endless).unwrap_err().0.contains("more than 67108864 bytes"));
    }
}
