//! [`Failure`]: the error of a periodic job, and whether a retry can succeed.

use ottla_client::Error;
use ottla_connect_api::DataError;

use super::settings::{Side, failed};

/// The error of a periodic job.
#[derive(Debug)]
pub(super) struct Failure {
    pub(super) cause: DataError,
    /// Whether a retry can succeed without a change of the configuration or of permissions.
    pub(super) is_transient: bool,
}

impl Failure {
    pub(super) fn of(side: Side, error: &Error) -> Self {
        Self { cause: failed(side, error), is_transient: error.is_retriable() }
    }
}

impl<E: Into<DataError>> From<E> for Failure {
    fn from(cause: E) -> Self {
        Self { cause: cause.into(), is_transient: false }
    }
}

/// Replaces a transient failure with an empty result, because the job runs again.
pub(super) fn ignore_transient<T: Default>(outcome: Result<T, Failure>) -> Result<T, DataError> {
    outcome.or_else(|failure| if failure.is_transient { Ok(T::default()) } else { Err(failure.cause) })
}
