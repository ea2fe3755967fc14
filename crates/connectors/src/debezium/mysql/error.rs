//! [`CaptureError`]: why change capture ends or restarts.

use mysql_async::Error;
use ottla_connect_api::{DataError, ErrorClass};

use super::super::task::Closed;
use crate::database::mysql;

/// Why change capture ends or restarts.
#[derive(Debug)]
pub(super) enum CaptureError {
    /// The worker wants no more records.
    Closed,
    /// The connection has failed, or the server refuses a request.
    Server(Error),
    /// An event cannot be read or converted to a record.
    Data(DataError),
}

impl CaptureError {
    pub(super) fn data(cause: impl Into<String>) -> Self {
        Self::Data(DataError::new(cause))
    }

    /// `None` if the worker has stopped the task.
    pub(super) fn classify(self) -> Option<DataError> {
        match self {
            Self::Closed => None,
            Self::Server(error) => Some(mysql::classify(error)),
            Self::Data(error) => Some(error.or_class(ErrorClass::NeedsOperator)),
        }
    }
}

impl From<Closed> for CaptureError {
    fn from(_: Closed) -> Self {
        Self::Closed
    }
}

impl From<Error> for CaptureError {
    fn from(error: Error) -> Self {
        Self::Server(error)
    }
}

impl From<DataError> for CaptureError {
    fn from(error: DataError) -> Self {
        Self::Data(error)
    }
}

/// The driver reports events that it cannot read this way.
impl From<std::io::Error> for CaptureError {
    fn from(error: std::io::Error) -> Self {
        Self::data(format!("cannot read a binary log event: {error}"))
    }
}
