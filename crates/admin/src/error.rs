//! The error of an administrative operation.

/// Why an operation failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AdminError {
    /// A request to the cluster failed.
    // Not transparent: callers look for the client's error in the chain of sources.
    #[error("{0}")]
    Client(#[from] ottla_client::Error),
    /// The arguments are invalid, or the state of the cluster does not allow the operation.
    #[error("{0}")]
    Invalid(String),
    /// The operation names something that does not exist.
    #[error("{0}")]
    NotFound(String),
    /// A response is missing, incomplete or malformed.
    #[error("{0}")]
    Response(String),
    /// The operation made no progress.
    #[error("{0}")]
    Timeout(String),
    /// The operation failed after the progress that the text describes.
    #[error("{0}: {1}")]
    Partial(String, #[source] Box<AdminError>),
}

/// For the steps of `ottla_balance`, in which every error but the client's is a failed check.
impl From<anyhow::Error> for AdminError {
    fn from(error: anyhow::Error) -> Self {
        error.downcast().map_or_else(|error| Self::Invalid(format!("{error:#}")), Self::Client)
    }
}
