//! [`PgError`]: an error with its SQLSTATE.

use std::io;

use crate::parser::{Cause, ParseError};
use crate::server::access::DENIED;
use crate::server::fault::Fault;
use crate::server::readers::NO_PLACE;

pub(super) type Result<T, E = PgError> = std::result::Result<T, E>;

pub(super) const PROTOCOL_VIOLATION: &str = "08P01";
pub(super) const NOT_SUPPORTED: &str = "0A000";
pub(super) const INVALID_VALUE: &str = "22023";
pub(super) const LIMIT_EXCEEDED: &str = "54000";
pub(super) const CANCELED: &str = "57014";
const CONNECTION_FAILURE: &str = "08006";
const DATA_EXCEPTION: &str = "22000";
const SYSTEM_ERROR: &str = "58000";

/// The message for a prepared statement whose columns have changed.
pub(super) const CHANGED_COLUMNS: &str = "cached plan must not change result type";

/// The engine's errors have no codes. These phrases refine the class of an error to the codes that programs test for.
const PHRASES: [(&str, &str); 20] = [
    ("query was canceled", CANCELED),
    ("needs more memory", "53200"),
    ("is not a valid DATE", "22007"),
    ("is not a valid TIME", "22007"),
    ("is not a valid", "22P02"),
    ("is not a decimal number", "22P02"),
    ("by zero", "22012"),
    ("overflow", "22003"),
    ("out of range", "22003"),
    ("No index has the name", "42704"),
    ("other objects depend on it", "2BP01"),
    ("` does not exist", "42703"),
    ("' is not defined", "42883"),
    ("does not exist.", "42P01"),
    ("is not a table of this query", "42P01"),
    ("is ambiguous", "42702"),
    ("must appear in GROUP BY", "42803"),
    ("name is taken", "42P07"),
    ("already exists", "42P07"),
    ("is not supported", NOT_SUPPORTED),
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PgError {
    pub(super) state: &'static str,
    pub(super) message: String,
    /// The character of the statement, from 1.
    pub(super) position: Option<usize>,
    /// Whether it ends the connection.
    pub(super) is_fatal: bool,
}

impl PgError {
    pub(super) fn new(state: &'static str, message: impl Into<String>) -> Self {
        Self { state, message: message.into(), position: None, is_fatal: false }
    }

    pub(super) fn fatal(self) -> Self {
        Self { is_fatal: true, ..self }
    }

    pub(super) fn unsupported(what: &str) -> Self {
        Self::new(NOT_SUPPORTED, format!("{what} is not supported"))
    }

    fn in_class(class: &'static str, message: String) -> Self {
        Self::new(
            PHRASES.iter().find(|(phrase, _)| message.contains(phrase)).map_or(class, |(_, state)| state),
            message,
        )
    }

    /// The failure of a query that had started.
    pub(super) fn of_query(message: String) -> Self {
        Self::in_class(DATA_EXCEPTION, message)
    }

    pub(super) fn of_syntax(error: &ParseError, text: &str) -> Self {
        let before: usize = text.split_inclusive('\n').take(error.line - 1).map(|line| line.chars().count()).sum();
        let error_at = (before + error.column).min(text.chars().count() + 1);
        let found = match &error.cause {
            Cause::Invalid(cause) => Self::in_class("42601", cause.clone()),
            cause => Self::new("42601", cause.to_string()),
        };
        Self { position: Some(error_at), ..found }
    }
}

impl From<Fault> for PgError {
    fn from(Fault { code, message, .. }: Fault) -> Self {
        match code {
            DENIED => Self::new("42501", message),
            NO_PLACE => Self::new("53000", message),
            50_300.. => Self::new("57P03", message),
            50_000.. => Self::in_class(SYSTEM_ERROR, message),
            _ => Self::in_class("42000", message),
        }
    }
}

impl From<io::Error> for PgError {
    fn from(error: io::Error) -> Self {
        Self::new(CONNECTION_FAILURE, error.to_string()).fatal()
    }
}

impl From<pgwire::error::PgWireError> for PgError {
    fn from(error: pgwire::error::PgWireError) -> Self {
        Self::new(PROTOCOL_VIOLATION, error.to_string()).fatal()
    }
}
