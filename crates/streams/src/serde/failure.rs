//! [`SerdeFailure`]: an error of a serde that is not the fault of the record.

use crate::BoxError;

/// An error of a serde that is not the fault of the record, such as an unavailable schema registry.
/// Exception handlers do not see it, so they cannot skip the record.
#[derive(Debug, thiserror::Error)]
#[error("{cause}")]
pub struct SerdeFailure {
    cause: BoxError,
    is_transient: bool,
}

impl SerdeFailure {
    /// A failure after which a task reads its source record again.
    #[must_use]
    pub fn transient(cause: BoxError) -> Self {
        Self { cause, is_transient: true }
    }

    /// A failure that ends the thread.
    #[must_use]
    pub fn permanent(cause: BoxError) -> Self {
        Self { cause, is_transient: false }
    }

    pub(crate) fn is_transient(error: &BoxError) -> bool {
        error.downcast_ref::<Self>().is_some_and(|failure| failure.is_transient)
    }
}
