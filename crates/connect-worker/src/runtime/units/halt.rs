//! [`Halt`]: why a connector or task has failed, and whether it can go on later.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt as _;
use ottla_client::{Error, ErrorCode};
use ottla_connect_api::DataError;
use ottla_connect_api::config::InvalidConfig;
use ottla_connect_api::sink::SinkError;

use crate::runtime::lease::Expired;

const EXPIRED: &str = "the task stopped writing because its group session expired, or a write exceeded \
                       max.poll.interval.ms; another task may have taken over";

/// Why a connector or task has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{cause}")]
pub(super) struct Halt {
    pub(super) cause: DataError,
    pub(super) kind: HaltKind,
}

/// Determines whether and when the worker restarts a unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HaltKind {
    Permanent,
    /// Another run may succeed with the same configuration.
    Retriable,
    LeaseExpired,
}

/// Turns a panic of a connector into a retriable failure.
pub(super) fn catch_panic(work: impl Future<Output = Result<(), Halt>>) -> impl Future<Output = Result<(), Halt>> {
    AssertUnwindSafe(work).catch_unwind().map(|outcome| {
        outcome.unwrap_or_else(|panic| {
            Err(DataError::new(format!("the connector panicked: {}", ottla_env::task::panic_message(&*panic))).into())
        })
    })
}

impl From<Expired> for Halt {
    fn from(_: Expired) -> Self {
        Self { cause: DataError::new(EXPIRED), kind: HaltKind::LeaseExpired }
    }
}

impl Halt {
    pub(super) fn new(cause: DataError, is_retriable: bool) -> Self {
        Self { cause, kind: if is_retriable { HaltKind::Retriable } else { HaltKind::Permanent } }
    }

    pub(super) fn is_lease_expiry(&self) -> bool {
        self.kind == HaltKind::LeaseExpired
    }

    /// Only a user can help.
    pub(super) fn lasting(cause: impl std::fmt::Display) -> Self {
        Self { cause: DataError::new(cause.to_string()), kind: HaltKind::Permanent }
    }
}

/// The systems at both ends may come back.
impl From<DataError> for Halt {
    fn from(cause: DataError) -> Self {
        Self { cause, kind: HaltKind::Retriable }
    }
}

impl From<SinkError> for Halt {
    fn from(error: SinkError) -> Self {
        Self::new(error.cause().clone(), error.is_retriable())
    }
}

impl From<InvalidConfig> for Halt {
    fn from(invalid: InvalidConfig) -> Self {
        Self::lasting(invalid)
    }
}

impl From<Error> for Halt {
    fn from(error: Error) -> Self {
        let may_pass = !is_of_record(&error) && !matches!(error, Error::Config(_));
        Self::new(DataError::new(error.to_string()), may_pass)
    }
}

/// Whether brokers or the producer refuse the record itself.
pub(super) fn is_of_record(error: &Error) -> bool {
    let codes = [ErrorCode::MessageTooLarge, ErrorCode::RecordListTooLarge, ErrorCode::InvalidRecord];
    matches!(error, Error::RecordTooLarge { .. }) || error.code().is_some_and(|c| codes.contains(&c))
}
