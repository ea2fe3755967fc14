//! [`Error`]: why a record cannot be read or written.

use std::fmt;
use std::sync::Arc;

use ottla_client::ConsumerRecord;
use ottla_connect_api::{StoreError, StoreErrorKind};

/// The cause of an [`Error`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The record is malformed, has an unknown schema ID or another format, or does not fit the Rust type.
    /// This is the only kind after which a consumer should skip a record.
    /// [`Error::invalid_record_cause`] tells whether the record or the reader is at fault.
    InvalidRecord,
    /// The value to write does not fit the schema.
    InvalidValue,
    /// The registry cannot be reached. The same call may succeed later.
    Unavailable,
    /// The registry has denied access, rejected the schema, or returned a schema that cannot be used.
    Registry,
    /// A property or the application's schema is invalid or missing.
    Config,
}

/// Why an error has the kind [`ErrorKind::InvalidRecord`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum InvalidRecordCause {
    /// The record has no schema ID, or its data cannot be decoded with its own schema.
    Malformed,
    /// The registry does not have the record's schema. With the wrong registry, this applies to every record.
    UnknownSchema,
    /// Another reader may accept the record. It does not fit this one's format, schema, Rust type or validation.
    ReaderMismatch,
}

/// Why a record cannot be read or written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    kind: ErrorKind,
    record_cause: Option<InvalidRecordCause>,
    message: String,
    topic: Option<Arc<str>>,
    position: Option<(i32, i64)>,
}

impl Error {
    pub(crate) fn new(kind: ErrorKind, message: impl fmt::Display) -> Self {
        Self { kind, record_cause: None, message: message.to_string(), topic: None, position: None }
    }

    pub(crate) fn config(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Config, message)
    }

    pub(crate) fn record(cause: InvalidRecordCause, message: impl fmt::Display) -> Self {
        Self { record_cause: Some(cause), ..Self::new(ErrorKind::InvalidRecord, message) }
    }

    pub(crate) fn malformed(message: impl fmt::Display) -> Self {
        Self::record(InvalidRecordCause::Malformed, message)
    }

    pub(crate) fn mismatch(message: impl fmt::Display) -> Self {
        Self::record(InvalidRecordCause::ReaderMismatch, message)
    }

    pub(crate) fn value(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::InvalidValue, message)
    }

    pub(crate) fn request(failure: StoreError) -> Self {
        let is_outage = failure.kind == StoreErrorKind::Unavailable;
        Self::new(if is_outage { ErrorKind::Unavailable } else { ErrorKind::Registry }, failure.error)
    }

    pub(crate) fn in_topic(self, topic: &str) -> Self {
        Self { topic: Some(topic.into()), ..self }
    }

    pub(crate) fn at(self, record: &ConsumerRecord) -> Self {
        Self { topic: Some(Arc::clone(&record.topic)), position: Some((record.partition, record.offset)), ..self }
    }

    /// The cause.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// The finer cause, if the kind is [`ErrorKind::InvalidRecord`].
    #[must_use]
    pub fn invalid_record_cause(&self) -> Option<InvalidRecordCause> {
        self.record_cause
    }

    /// Whether the record itself is at fault, so that skipping it loses nothing that another reader could decode.
    #[must_use]
    pub fn is_malformed(&self) -> bool {
        self.record_cause == Some(InvalidRecordCause::Malformed)
    }

    /// Whether the same call may succeed later.
    #[must_use]
    pub fn is_retriable(&self) -> bool {
        self.kind == ErrorKind::Unavailable
    }

    /// The topic of the record.
    #[must_use]
    pub fn topic(&self) -> Option<&str> {
        self.topic.as_deref()
    }

    /// The partition of the consumed record.
    #[must_use]
    pub fn partition(&self) -> Option<i32> {
        self.position.map(|(partition, _)| partition)
    }

    /// The offset of the consumed record.
    #[must_use]
    pub fn offset(&self) -> Option<i64> {
        self.position.map(|(_, offset)| offset)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.topic, self.position) {
            (Some(topic), Some((partition, offset))) => {
                write!(f, "cannot read the record at offset {offset} of {topic}-{partition}: {}", self.message)
            }
            (Some(topic), None) => write!(f, "cannot write a record for {topic}: {}", self.message),
            (None, _) => f.write_str(&self.message),
        }
    }
}

impl std::error::Error for Error {}
