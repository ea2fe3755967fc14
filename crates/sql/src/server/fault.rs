//! [`Fault`]: the error of a request, with the code that clients of ksqlDB know.

use ottla_http::{ApiError, BadRequest};
use ottla_journal::JournalError;
use serde_json::{Value as Json, json};

use crate::catalog::StatementError;
use crate::catalog::schema::quoted;
use crate::parser::unknown_column_hint;

/// The code of a query in which an expression has failed for a row. A retry would fail too.
pub(super) const FAILED_EXPRESSION: u32 = 40004;

/// The error of a request, with the code that clients of ksqlDB know.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Fault {
    pub(crate) code: u32,
    pub(crate) message: String,
    /// The statement that failed, with the answers to those before it.
    pub(crate) statement: Option<(String, Vec<Json>)>,
}

impl Fault {
    pub(crate) fn new(code: u32, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), statement: None }
    }

    /// A statement that is refused.
    pub(crate) fn statement(message: impl Into<String>) -> Self {
        Self::new(40001, message)
    }

    /// A request that is refused as a whole.
    pub(crate) fn request(message: impl Into<String>) -> Self {
        Self::new(40000, message)
    }

    /// A statement for the other addresses, or the other way round.
    pub(crate) fn other_endpoint(message: impl Into<String>) -> Self {
        Self::new(40002, message)
    }

    pub(crate) fn server(cause: impl std::fmt::Display) -> Self {
        Self::new(50000, cause.to_string())
    }

    /// Adds a hint to the error about an unknown column. Only `text`, as the user wrote it, has its quotes and periods.
    pub(crate) fn with_column_hint(mut self, text: &str) -> Self {
        let is_unknown = |name: &str| {
            self.message.starts_with(&format!("Column {} does not exist", quoted(name)))
                || self.message.contains(&format!("column '{name}', which does not exist"))
        };
        if self.message.contains("does not exist")
            && let Some(hint) = unknown_column_hint(text, is_unknown)
        {
            self.message = format!("{} {hint}", self.message);
        }
        self
    }
}

impl ApiError for Fault {
    fn error_code(&self) -> u32 {
        self.code
    }

    fn message(&self) -> &str {
        &self.message
    }

    fn to_json(&self) -> Json {
        match &self.statement {
            None => json!({ "@type": "generic_error", "error_code": self.code, "message": self.message }),
            Some((text, entities)) => json!({
                "@type": "statement_error", "error_code": self.code, "message": self.message, "statementText": text, "entities": entities,
            }),
        }
    }
}

impl From<StatementError> for Fault {
    fn from(error: StatementError) -> Self {
        Self::statement(error.0)
    }
}

impl From<BadRequest> for Fault {
    fn from(BadRequest { status, reason }: BadRequest) -> Self {
        Self::new(u32::from(status.as_u16()) * 100, reason)
    }
}

impl From<ottla_client::Error> for Fault {
    fn from(error: ottla_client::Error) -> Self {
        Self::server(error)
    }
}

impl From<JournalError> for Fault {
    fn from(error: JournalError) -> Self {
        match error {
            JournalError::Stopped => Self::new(50303, "The SQL server is stopping"),
            JournalError::NotReady => Self::new(50302, "The SQL server is still starting. Try again shortly"),
            error => Self::server(format!("The command topic cannot be used: {error}")),
        }
    }
}
