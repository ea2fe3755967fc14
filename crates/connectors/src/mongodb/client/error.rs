//! [`MongoError`]: a server refuses a command, or cannot be reached.

use std::fmt::Display;
use std::io;

use mongodb::error::{Error, ErrorKind};
use ottla_connect_api::DataError;

use crate::database::server_error;
use crate::mongodb::bson::{Bson, BsonError, Document};

/// A server refuses a command, or cannot be reached.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("{cause}")]
pub(in crate::mongodb) struct MongoError {
    pub(in crate::mongodb) cause: DataError,
    /// MongoDB's number of the error; 0 if the server has sent none.
    pub(in crate::mongodb) code: i64,
    /// The time of the answer in the server's log.
    pub(in crate::mongodb) at: Option<Bson>,
}

/// Errors after which the same command may succeed: a host out of reach, a time that is over, a shutdown, an election,
/// a cursor that is gone, a part of a sharded cluster that has moved.
const RETRIABLE: [i64; 21] = [
    6, 7, 43, 63, 64, 89, 91, 133, 134, 150, 189, 234, 262, 9_001, 10_058, 10_107, 11_600, 11_602, 13_388, 13_435,
    13_436,
];

impl MongoError {
    pub(in crate::mongodb) fn retriable(cause: impl Display) -> Self {
        DataError::retriable(cause).into()
    }

    pub(in crate::mongodb) fn needs_operator(cause: impl Display) -> Self {
        DataError::needs_operator(cause).into()
    }

    pub(in crate::mongodb) fn is_retriable(&self) -> bool {
        self.cause.is_retriable()
    }

    /// Classifies an error of the driver. `causes` has the connection errors that the driver does not see.
    pub(super) fn of_driver(error: &Error, causes: &str) -> Self {
        let answer = error.server_response().and_then(|answer| Document::from_bytes(answer.as_bytes()).ok());
        // An error itself prints the whole reply, which may have documents. Its kind does not.
        match (&*error.kind, answer) {
            (ErrorKind::Command(_), Some(answer)) => Self::told(&answer),
            (ErrorKind::Command(error), None) => {
                Self::told(&Document::default().with("errmsg", error.message.as_str()).with("code", error.code))
            }
            (
                ErrorKind::Io(_)
                | ErrorKind::ProxyConnect { .. }
                | ErrorKind::ConnectionPoolCleared { .. }
                | ErrorKind::ServerSelection { .. }
                | ErrorKind::DnsResolve { .. },
                _,
            ) => Self::retriable(format!("{causes}{}", error.kind)),
            (kind, _) => {
                // A login fails, too, while the server shuts down.
                let source = std::error::Error::source(error).and_then(|source| source.downcast_ref::<Box<Error>>());
                let is_retriable = source.is_some_and(|source| Self::of_driver(source, "").is_retriable());
                server_error(is_retriable, kind).into()
            }
        }
    }

    /// The failure that an answer or a part of it tells.
    pub(in crate::mongodb) fn told(answer: &Document) -> Self {
        let text = answer.get("errmsg").and_then(Bson::as_str).unwrap_or("the server gave no reason");
        let code = answer.get("code").and_then(Bson::as_i64).unwrap_or_default();
        let labels = answer.get("errorLabels").and_then(Bson::as_array).unwrap_or_default();
        let is_labelled = |name: &str| labels.iter().any(|label| label.as_str() == Some(name));
        let is_retriable = RETRIABLE.contains(&code)
            || is_labelled("RetryableWriteError")
            || is_labelled("ResumableChangeStreamError");
        let cause = server_error(is_retriable, format!("{text} (MongoDB error {code})"));
        Self { cause, code, at: answer.get("operationTime").cloned() }
    }
}

impl From<DataError> for MongoError {
    fn from(cause: DataError) -> Self {
        Self { cause, code: 0, at: None }
    }
}

impl From<io::Error> for MongoError {
    fn from(error: io::Error) -> Self {
        DataError::from(error).into()
    }
}

impl From<Error> for MongoError {
    fn from(error: Error) -> Self {
        Self::of_driver(&error, "")
    }
}

impl From<BsonError> for MongoError {
    fn from(error: BsonError) -> Self {
        Self::needs_operator(error.to_string())
    }
}

/// A task restarts after a refused command, so it continues when a privilege, a password or a collection is restored.
impl From<MongoError> for DataError {
    fn from(error: MongoError) -> Self {
        if error.is_retriable() { error.cause } else { Self::new(error.cause.message) }
    }
}
