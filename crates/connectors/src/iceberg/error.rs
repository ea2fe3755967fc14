//! [`TableError`]: why a record is not in its table.

use ottla_connect_api::{ClassifiedError, DataError};

use super::catalog::{CatalogError, TableName};
use super::data::file::FileError;

/// Why a record is not in its table.
#[derive(Debug)]
pub(super) enum TableError {
    Failed(ClassifiedError),
    /// Another task has written records of the same partitions, or the table has been replaced.
    Overtaken(String),
    /// A retriable error has discarded the rows of a file, so the worker must read their records again.
    RowsLost(ClassifiedError),
}

impl From<ClassifiedError> for TableError {
    fn from(error: ClassifiedError) -> Self {
        Self::Failed(error)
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
            CatalogError::Exists | CatalogError::Conflict(_) => ClassifiedError::retriable(error),
            CatalogError::Missing => ClassifiedError::needs_operator(error),
        })
    }
}

impl From<DataError> for TableError {
    fn from(error: DataError) -> Self {
        Self::Failed(error.into())
    }
}

impl TableError {
    pub(super) fn invalid_record(cause: DataError) -> Self {
        ClassifiedError::invalid_record(cause).into()
    }

    /// Names the table.
    pub(super) fn of(self, table: &TableName) -> Self {
        match self {
            Self::Failed(error) => Self::Failed(error.context(table)),
            Self::Overtaken(cause) => Self::Overtaken(format!("{table}: {cause}")),
            Self::RowsLost(error) => Self::RowsLost(error.context(table)),
        }
    }
}
