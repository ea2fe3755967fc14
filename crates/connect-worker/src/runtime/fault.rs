//! [`Fault`]: the error of a request.

use ottla_connect_api::DataError;
use ottla_http::{ApiError, BadRequest};

/// The error of a request. The status is also the `error_code` of the response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Fault {
    pub(crate) status: u16,
    pub(crate) message: String,
}

impl Fault {
    pub(crate) fn new(status: u16, message: impl Into<String>) -> Self {
        Self { status, message: message.into() }
    }

    pub(crate) fn no_address() -> Self {
        Self::new(404, "HTTP 404 Not Found")
    }

    pub(crate) fn no_method() -> Self {
        Self::new(405, "HTTP 405 Method Not Allowed")
    }

    pub(crate) fn no_connector(name: &str) -> Self {
        Self::new(404, format!("Connector {name} not found"))
    }

    pub(crate) fn stops() -> Self {
        Self::new(503, "The worker is shutting down")
    }

    /// A configuration that cannot be used, with a sentence for each reason.
    pub(crate) fn invalid<'e>(errors: impl Iterator<Item = &'e String>) -> Self {
        let errors: Vec<&str> = errors.map(String::as_str).collect();
        let head = format!("Connector configuration is invalid and contains the following {} error(s):", errors.len());
        Self::new(400, format!("{head}\n{}", errors.join("\n")))
    }
}

impl ApiError for Fault {
    fn error_code(&self) -> u32 {
        self.status.into()
    }

    fn message(&self) -> &str {
        &self.message
    }
}

impl From<BadRequest> for Fault {
    fn from(BadRequest { status, reason }: BadRequest) -> Self {
        Self::new(status.as_u16(), reason)
    }
}

impl From<ottla_client::Error> for Fault {
    fn from(error: ottla_client::Error) -> Self {
        Self::new(500, error.to_string())
    }
}

impl From<DataError> for Fault {
    fn from(error: DataError) -> Self {
        Self::new(500, error.to_string())
    }
}
