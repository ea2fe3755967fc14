//! Warnings and remedies for values that Debezium's record format does not represent exactly.

use super::names::TableId;
use crate::warnings;

pub(super) const EXCLUDE: &str = warnings::NOT_CONVERTED.remedy;
pub(super) const MICROSECONDS: &str = warnings::CAPTURE_MICROSECONDS.remedy;

/// Reports a truncation that produces no record.
pub(super) fn skipped_truncate(table: &TableId) {
    warnings::TRUNCATE_SKIPPED.report_and_log(&table.to_string());
}

/// Reports a new column that the database fills in existing rows without logging them.
pub(super) fn filled_column(table: &TableId, column: &str) {
    warnings::COLUMN_FILLED.report_and_log(&format!("{table}.{column}"));
}

/// Reports that the deletes since an interrupted snapshot cannot be read.
pub(super) fn missed_deletes(cause: &str) {
    tracing::warn!(
        cause,
        "consumers may keep rows that were deleted after an earlier snapshot; empty the copies and take a new snapshot"
    );
    warnings::CHANGES_LOST.report("");
}
