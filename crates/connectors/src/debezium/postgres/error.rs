//! [`CaptureError`]: why change capture ends or restarts.

use ottla_connect_api::{DataError, ErrorClass};

use super::super::task::Closed;
use super::reader::Malformed;

/// Why change capture ends or restarts.
#[derive(Debug)]
pub(super) enum CaptureError {
    /// The worker wants no more records.
    Closed,
    Database(DataError),
    /// The server has not responded to status updates on the replication stream.
    Unresponsive,
    /// A record cannot be made.
    Data(DataError),
}

impl CaptureError {
    /// `None` if the worker has stopped the task.
    pub(super) fn classify(self) -> Option<DataError> {
        match self {
            Self::Closed => None,
            Self::Database(error) => Some(error),
            Self::Unresponsive => Some(DataError::retriable("the server is unresponsive")),
            Self::Data(error) => Some(error.or_class(ErrorClass::NeedsOperator)),
        }
    }
}

impl From<std::io::Error> for CaptureError {
    fn from(error: std::io::Error) -> Self {
        Self::Database(error.into())
    }
}

impl From<Closed> for CaptureError {
    fn from(_: Closed) -> Self {
        Self::Closed
    }
}

/// The errors of a server are always classified.
impl From<DataError> for CaptureError {
    fn from(error: DataError) -> Self {
        if matches!(error.class, ErrorClass::Unclassified | ErrorClass::InvalidRecord) {
            Self::Data(error)
        } else {
            Self::Database(error)
        }
    }
}

impl From<Malformed> for CaptureError {
    fn from(malformed: Malformed) -> Self {
        Self::Database(malformed.into())
    }
}
