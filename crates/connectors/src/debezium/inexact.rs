//! Errors and warnings for values and changes that Debezium's records do not represent exactly.

use ottla_connect_api::DataError;

use super::names::TableId;
use crate::warnings;

pub(super) const EXCLUDE: &str = "alter the column's type, or add the column to column.exclude.list";
pub(super) const MICROSECONDS: &str = "set time.precision.mode=adaptive_time_microseconds";
pub(super) const UNKNOWN_TYPE: &str =
    "its type is not supported; set include.unknown.datatypes=true, or add the column to column.exclude.list";

/// The error for a column that records would omit or change. The task stays stopped after it.
pub(super) fn lossy_column(table: &TableId, column: &str, remedy: &str) -> DataError {
    DataError::invalid_record(format!("cannot capture column {table}.{column}: {remedy}"))
}

/// Reports that the deletes since an interrupted snapshot cannot be read.
pub(super) fn missed_deletes(cause: &str) {
    tracing::warn!(
        cause,
        "consumers may keep rows that were deleted after an earlier snapshot; empty the copies and take a new snapshot"
    );
    warnings::CHANGES_LOST.report("");
}
