//! The sizes of types and plans. Types share their parts and names are copied, so a short statement can stand for
//! gigabytes.

use crate::types::{Field, SqlType};

/// Most bytes of a type, or of the columns of a step.
pub(crate) const MAX_COLUMNS: usize = 16 << 20;
/// Most bytes of the names and columns that all steps of a plan copy.
pub(crate) const MAX_PLAN: usize = 64 << 20;
/// Bytes of a type without its parts, or of a column without its name.
pub(crate) const NODE: usize = 64;
/// Most levels of a type. Every function of types and values is a recursion.
const MAX_DEPTH: usize = 250;

/// The bytes of a type with all its parts written out. `None` if it is too large or too deep.
pub(crate) fn of_type(sql_type: &SqlType) -> Option<usize> {
    rest(sql_type, MAX_COLUMNS, 0).map(|left| MAX_COLUMNS - left)
}

/// The same for the columns of a step.
pub(crate) fn of_columns<'f>(columns: impl IntoIterator<Item = &'f Field>) -> Option<usize> {
    rest_of_fields(columns, MAX_COLUMNS, 0).map(|left| MAX_COLUMNS - left)
}

/// The bytes that remain after a type. The walk ends when none do, so its time is bounded, too.
fn rest(sql_type: &SqlType, left: usize, depth: usize) -> Option<usize> {
    let left = left.checked_sub(NODE).filter(|_| depth < MAX_DEPTH)?;
    match sql_type {
        SqlType::Array(element) => rest(element, left, depth + 1),
        SqlType::Map(key, value) => rest(value, rest(key, left, depth + 1)?, depth + 1),
        SqlType::Struct(fields) => rest_of_fields(&**fields, left, depth + 1),
        _ => Some(left),
    }
}

fn rest_of_fields<'f>(fields: impl IntoIterator<Item = &'f Field>, left: usize, depth: usize) -> Option<usize> {
    fields.into_iter().try_fold(left, |left, field| rest(&field.sql_type, left.checked_sub(field.name.len())?, depth))
}
