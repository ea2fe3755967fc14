//! [`Halt`]: why a connector or task has failed, and whether it can go on later.

use ottla_client::{Error, ErrorCode};
use ottla_connect_api::DataError;
use ottla_connect_api::config::InvalidConfig;

use crate::runtime::lease::Expired;

const EXPIRED: &str = "the task stopped writing because its group session expired, or a write exceeded \
                       max.poll.interval.ms; another task may have taken over";

/// Why a connector or task has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{cause}")]
pub(super) struct Halt {
    pub(super) cause: DataError,
    /// Whether another run may succeed although nobody has changed the configuration.
    pub(super) may_pass: bool,
}

impl From<Expired> for Halt {
    fn from(_: Expired) -> Self {
        DataError::new(EXPIRED).into()
    }
}

impl Halt {
    pub(super) fn is_lease_expiry(&self) -> bool {
        self.cause.0 == EXPIRED
    }

    /// Only a user can help.
    pub(super) fn lasting(cause: impl std::fmt::Display) -> Self {
        Self { cause: DataError::new(cause.to_string()), may_pass: false }
    }
}

/// The systems at both ends may come back.
impl From<DataError> for Halt {
    fn from(cause: DataError) -> Self {
        Self { cause, may_pass: true }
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
        Self { cause: DataError::new(error.to_string()), may_pass }
    }
}

/// Whether brokers or the producer refuse the record itself.
pub(super) fn is_of_record(error: &Error) -> bool {
    let codes = [ErrorCode::MessageTooLarge, ErrorCode::RecordListTooLarge, ErrorCode::InvalidRecord];
    matches!(error, Error::RecordTooLarge { .. }) || error.code().is_some_and(|c| codes.contains(&c))
}
