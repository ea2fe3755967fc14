//! The processing log: why rows were skipped, or columns are null.

use std::fmt::{self, Debug};
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use crate::expression::ValueChecks;
use crate::value::Value;

/// Most bytes of a row in an error.
const MAX_SHOWN: usize = 1 << 20;

/// An error while a query processes a record. It goes on with the next one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProcessingError {
    /// Id of the query.
    pub query: Arc<str>,
    /// The step that failed, such as `KsqlTopic.Source`.
    pub step: Arc<str>,
    /// What went wrong.
    pub kind: ProcessingErrorKind,
    /// A sentence.
    pub message: String,
    /// The cause, if the message has none.
    pub cause: Option<String>,
}

/// What went wrong in a [`ProcessingError`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProcessingErrorKind {
    /// Bytes of a topic are no row.
    Deserialization {
        /// Topic.
        topic: String,
        /// The bytes in Base64.
        record: String,
    },
    /// A row cannot be written to a topic.
    Serialization {
        /// Topic.
        topic: String,
        /// The row.
        record: String,
    },
    /// An expression or a function failed.
    Record {
        /// The row.
        record: String,
    },
}

/// What became of the record of a [`ProcessingError`].
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The query skipped an input record.
    Skipped,
    /// Any other failure, such as an expression that became null.
    Failed,
    /// The query's diagnostics already count it.
    Reported,
}

/// Takes the errors of queries. It must not wait.
pub trait ProcessingLog: Debug + Send + Sync {
    /// Writes an error.
    fn error(&self, error: ProcessingError);

    /// As [`Self::error`], with what became of the record.
    #[doc(hidden)]
    fn error_with(&self, error: ProcessingError, _outcome: Outcome) {
        self.error(error);
    }

    /// Whether the log reads the `record` of an error. If not, it is empty, because a large row is slow to format.
    #[doc(hidden)]
    fn needs_records(&self) -> bool {
        true
    }

    /// The checks of the query, if this is the log of one pull or push query.
    #[doc(hidden)]
    fn value_checks(&self) -> Option<Arc<ValueChecks>> {
        None
    }
}

/// The log of a step.
#[derive(Debug, Clone)]
pub(crate) struct Logger {
    pub(crate) log: Arc<dyn ProcessingLog>,
    pub(crate) query: Arc<str>,
    pub(crate) step: Arc<str>,
}

impl Logger {
    fn error(&self, outcome: Outcome, kind: ProcessingErrorKind, message: impl Into<String>, cause: Option<String>) {
        let (query, step) = (Arc::clone(&self.query), Arc::clone(&self.step));
        self.log.error_with(ProcessingError { query, step, kind, message: message.into(), cause }, outcome);
    }

    fn text(&self, format: impl FnOnce() -> String) -> String {
        if self.log.needs_records() { format() } else { String::new() }
    }

    /// An expression failed, or has no result where it needs one.
    pub(super) fn record(&self, row: &[Value], message: impl Into<String>, cause: Option<String>) {
        self.record_as(Outcome::Failed, row, message, cause);
    }

    pub(crate) fn record_as(&self, outcome: Outcome, row: &[Value], message: impl Into<String>, cause: Option<String>) {
        self.error(outcome, ProcessingErrorKind::Record { record: self.text(|| shown(row)) }, message, cause);
    }

    /// Bytes of a topic are no row.
    pub(crate) fn deserialization(&self, outcome: Outcome, topic: &str, bytes: &[u8], cause: &str) {
        let record = self.text(|| BASE64_STANDARD.encode(bytes));
        let kind = ProcessingErrorKind::Deserialization { topic: topic.to_owned(), record };
        self.error(outcome, kind, cause, None);
    }

    /// A row cannot be written.
    pub(super) fn serialization(&self, topic: &str, row: &[Value], cause: &str) {
        let kind = ProcessingErrorKind::Serialization { topic: topic.to_owned(), record: self.text(|| shown(row)) };
        self.error(Outcome::Failed, kind, cause, None);
    }
}

/// The beginning of a row as a text. Its columns may share one large value thousands of times.
fn shown(row: &[Value]) -> String {
    struct Beginning(String);
    impl fmt::Write for Beginning {
        fn write_str(&mut self, more: &str) -> fmt::Result {
            let fitting = more.floor_char_boundary(MAX_SHOWN - self.0.len());
            self.0.push_str(more.get(..fitting).unwrap_or_default());
            if fitting == more.len() { Ok(()) } else { Err(fmt::Error) }
        }
    }
    let mut text = Beginning(String::new());
    // An error only says that the rest is left out.
    let _ = fmt::write(&mut text, format_args!("{row:?}"));
    text.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_not_formatted_for_a_log_that_omits_them() {
        #[derive(Debug)]
        struct Brief;
        impl ProcessingLog for Brief {
            fn error(&self, error: ProcessingError) {
                assert_eq!(error.kind, ProcessingErrorKind::Record { record: String::new() });
            }

            fn needs_records(&self) -> bool {
                false
            }
        }
        Logger { log: Arc::new(Brief), query: "q".into(), step: "s".into() }.record(&[Value::Integer(1)], "", None);
    }

    #[test]
    fn an_error_has_the_beginning_of_a_large_row() {
        assert_eq!(shown(&[Value::Integer(1)]), "[Integer(1)]");
        assert_eq!(shown(&vec![Value::string("x".repeat(100_000)); 100_000]).len(), MAX_SHOWN);
    }
}
