//! [`FormatError`]: why a format refuses properties, columns or data.

use ottla_connect_api::DataError;

/// Why a format refuses properties, columns or data.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// The format is unknown, or does not have a property.
    #[error("{0}")]
    Properties(String),
    /// The format does not support the columns.
    #[error("{0}")]
    Columns(String),
    /// A row cannot be written.
    #[error("{0}")]
    Serialize(String),
    /// Bytes are no row.
    #[error("{0}")]
    Deserialize(String),
    /// The schema registry has no such schema, or did not answer.
    #[error("{0}")]
    Registry(String),
}

impl FormatError {
    /// Whether a conversion failed because of the schema registry. The record may be valid, and must not be skipped.
    pub(crate) fn is_registry_failure(&self) -> bool {
        matches!(self, Self::Registry(_))
    }
}

/// Converters name the cause only. Their callers say what was converted.
impl From<DataError> for FormatError {
    fn from(DataError { message: cause, .. }: DataError) -> Self {
        Self::Registry(cause)
    }
}
