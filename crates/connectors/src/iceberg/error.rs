//! [`TableError`]: why a record is not in its table.

use ottla_connect_api::{DataError, ErrorClass};

use super::catalog::{CatalogError, TableName};
use super::data::file::FileError;

/// Why a record is not in its table.
#[derive(Debug)]
pub(super) enum TableError {
    Failed(DataError),
    /// The task must not restart by itself. The error names the table.
    Permanent(DataError),
    /// Another task has written records of the same partitions, or the table has been replaced.
    Overtaken(String),
    /// A retriable error has discarded the rows of a file, so the worker must read their records again.
    RowsLost(DataError),
}

impl From<DataError> for TableError {
    fn from(error: DataError) -> Self {
        Self::Failed(error.or_class(ErrorClass::NeedsOperator))
    }
}

impl From<FileError> for TableError {
    fn from(error: FileError) -> Self {
        match error {
            FileError::Rows(cause) => cause.into(),
            FileError::Store(error) => CatalogError::from(error).into(),
        }
    }
}

impl From<CatalogError> for TableError {
    fn from(error: CatalogError) -> Self {
        Self::Failed(match error {
            CatalogError::Failed(error) => error,
            CatalogError::Exists | CatalogError::Conflict(_) => DataError::retriable(error),
            CatalogError::Missing => DataError::needs_operator(error),
        })
    }
}

impl TableError {
    pub(super) fn invalid_record(cause: DataError) -> Self {
        DataError::invalid_record(cause).into()
    }

    /// Names the table.
    pub(super) fn of(self, table: &TableName) -> Self {
        match self {
            Self::Failed(error) => Self::Failed(error.context(table)),
            Self::Permanent(_) => self,
            Self::Overtaken(cause) => Self::Overtaken(format!("{table}: {cause}")),
            Self::RowsLost(error) => Self::RowsLost(error.context(table)),
        }
    }
}
