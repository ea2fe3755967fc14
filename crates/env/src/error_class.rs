//! [`ErrorClass`]: whether an error allows a reader to skip a record.
//!
//! The code that receives an error from a server, a disk or a parser classifies it. Connect, SQL, Streams and the
//! serdes then decide by the class, never by the message.

use std::fmt::Display;
use std::io;
use std::time::Duration;

/// What must happen after an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorClass {
    /// This record is invalid, and others can succeed. No other class may be skipped or become a dead letter.
    InvalidRecord,
    /// The same attempt can succeed later: a server is unreachable or overloaded, or a permission may be restored.
    Retriable,
    /// An operator must act, for example to correct a property or a table.
    NeedsOperator,
    /// The cause is not known. The attempt is not repeated in place, but a task that has failed with it restarts.
    Unclassified,
}

/// An error with its [`ErrorClass`]. No conversion from another type results in [`ErrorClass::InvalidRecord`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct DataError {
    pub class: ErrorClass,
    pub message: String,
    /// The minimum time until the next attempt, if the server has specified one.
    pub retry_after: Option<Duration>,
}

impl DataError {
    /// An [unclassified](ErrorClass::Unclassified) error, with its cause in a sentence.
    #[must_use]
    pub fn new(cause: impl Into<String>) -> Self {
        Self { class: ErrorClass::Unclassified, message: cause.into(), retry_after: None }
    }

    pub fn with_class(class: ErrorClass, cause: impl Display) -> Self {
        Self { class, message: cause.to_string(), retry_after: None }
    }

    /// An error that is evidence about one record.
    pub fn invalid_record(cause: impl Display) -> Self {
        Self::with_class(ErrorClass::InvalidRecord, cause)
    }

    pub fn retriable(cause: impl Display) -> Self {
        Self::with_class(ErrorClass::Retriable, cause)
    }

    pub fn needs_operator(cause: impl Display) -> Self {
        Self::with_class(ErrorClass::NeedsOperator, cause)
    }

    #[must_use]
    pub fn with_retry_after(self, retry_after: Option<Duration>) -> Self {
        Self { retry_after, ..self }
    }

    /// Gives an [unclassified](ErrorClass::Unclassified) error the class that the caller knows from its context.
    #[must_use]
    pub fn or_class(self, class: ErrorClass) -> Self {
        if self.class == ErrorClass::Unclassified { Self { class, ..self } } else { self }
    }

    /// Prefixes the message with `context` and a colon.
    #[must_use]
    pub fn context(self, context: impl Display) -> Self {
        Self { message: format!("{context}: {}", self.message), ..self }
    }

    #[must_use]
    pub fn is_invalid_record(&self) -> bool {
        self.class == ErrorClass::InvalidRecord
    }

    #[must_use]
    pub fn is_retriable(&self) -> bool {
        self.class == ErrorClass::Retriable
    }

    /// Whether a task that has failed with this error can succeed after a restart.
    #[must_use]
    pub fn allows_restart(&self) -> bool {
        matches!(self.class, ErrorClass::Retriable | ErrorClass::Unclassified)
    }

    /// The time until the next attempt: the caller's backoff, or longer if the server has requested that.
    #[must_use]
    pub fn delay(&self, backoff: Duration) -> Duration {
        backoff.max(self.retry_after.unwrap_or_default())
    }
}

/// Invalid arguments and failed TLS verification need an operator. Other I/O errors are retriable.
impl From<io::Error> for DataError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::InvalidInput | io::ErrorKind::InvalidData => Self::needs_operator(error),
            _ => Self::retriable(error),
        }
    }
}
