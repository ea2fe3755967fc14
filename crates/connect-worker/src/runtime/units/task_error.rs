//! [`TaskError`]: why a connector or task has failed, and whether the worker restarts it.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt as _;
use ottla_client::{Error, ErrorCode};
use ottla_connect_api::config::InvalidConfig;
use ottla_connect_api::sink::SinkError;
use ottla_connect_api::{DataError, ErrorClass};

use crate::runtime::lease::Expired;

const EXPIRED: &str = "the task stopped writing because its group session expired, or a write exceeded \
                       max.poll.interval.ms; another task may have taken over";

/// Why a connector or task has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum TaskError {
    /// The worker restarts the unit only if the error [allows it](DataError::allows_restart).
    #[error(transparent)]
    Failed(#[from] DataError),
    #[error("{EXPIRED}")]
    LeaseExpired,
}

/// Turns a panic of a connector into a failure that allows a restart.
pub(super) fn catch_panic(
    work: impl Future<Output = Result<(), TaskError>>,
) -> impl Future<Output = Result<(), TaskError>> {
    AssertUnwindSafe(work).catch_unwind().map(|outcome| {
        outcome.unwrap_or_else(|panic| {
            Err(DataError::new(format!("the connector panicked: {}", ottla_env::task::panic_message(&*panic))).into())
        })
    })
}

impl From<Expired> for TaskError {
    fn from(_: Expired) -> Self {
        Self::LeaseExpired
    }
}

impl TaskError {
    pub(super) fn new(cause: DataError, is_retriable: bool) -> Self {
        if is_retriable { DataError::retriable(cause).into() } else { Self::needs_operator(cause) }
    }

    pub(super) fn is_lease_expiry(&self) -> bool {
        *self == Self::LeaseExpired
    }

    pub(super) fn needs_operator(cause: impl std::fmt::Display) -> Self {
        DataError::needs_operator(cause).into()
    }
}

impl From<SinkError> for TaskError {
    fn from(error: SinkError) -> Self {
        Self::new(error.cause().clone(), error.is_retriable())
    }
}

impl From<InvalidConfig> for TaskError {
    fn from(invalid: InvalidConfig) -> Self {
        Self::needs_operator(invalid)
    }
}

impl From<Error> for TaskError {
    fn from(error: Error) -> Self {
        DataError::with_class(class_of(&error), error).into()
    }
}

/// The class of a client's error. A denied permission, for example, is no evidence about a record.
pub(super) fn class_of(error: &Error) -> ErrorClass {
    use ErrorCode::{InvalidRecord, InvalidTimestamp, InvalidTopicException, MessageTooLarge, RecordListTooLarge};
    match (error, error.code()) {
        (Error::RecordTooLarge { .. }, _)
        | (_, Some(MessageTooLarge | RecordListTooLarge | InvalidRecord | InvalidTimestamp)) => {
            ErrorClass::InvalidRecord
        }
        (Error::Config(_), _) | (_, Some(InvalidTopicException)) => ErrorClass::NeedsOperator,
        _ => ErrorClass::Retriable,
    }
}
