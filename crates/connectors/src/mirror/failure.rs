//! Classifies the errors of periodic jobs.

use ottla_client::Error;
use ottla_connect_api::{DataError, ErrorClass};

use super::settings::{Side, failed};

pub(super) fn class_of(error: &Error) -> ErrorClass {
    if error.is_retriable() { ErrorClass::Retriable } else { ErrorClass::NeedsOperator }
}

pub(super) fn classify(side: Side, error: &Error) -> DataError {
    DataError::with_class(class_of(error), failed(side, error))
}

/// Replaces a retriable error with an empty result, because the job runs again.
pub(super) fn ignore_retriable<T: Default>(outcome: Result<T, DataError>) -> Result<T, DataError> {
    outcome.or_else(|error| if error.is_retriable() { Ok(T::default()) } else { Err(error) })
}
