//! [`Fault`] is the error of a failed request.

mod explanation;

use std::fmt;

use hyper::StatusCode;
use hyper::header::{self, HeaderValue};
use ottla_admin::AdminError;
use ottla_admin::offsets::NoPlan;
use ottla_client::{Error, ErrorCode};
use ottla_http::{ApiError, BadRequest, Reply, reply};
use serde_json::{Value, json};

use crate::catalog::Action;

/// Why a call has no result.
#[derive(Debug)]
pub struct Fault {
    status: StatusCode,
    /// Kafka's name of the error.
    code: Option<&'static str>,
    message: String,
    /// The parameter or field of the request that is wrong, such as `value.customer.city`.
    field: Option<String>,
    /// The error of the client, if it is the cause.
    cause: Option<Box<Error>>,
}

impl Fault {
    #[doc(hidden)]
    pub fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, code: None, message: message.into(), field: None, cause: None }
    }

    /// The request is not valid.
    #[doc(hidden)]
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    /// The browser has to ask for user and password.
    #[doc(hidden)]
    pub fn login(message: impl Into<String>) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, message)
    }

    /// The same error for a parameter or a field of the request.
    #[doc(hidden)]
    pub fn at(self, field: impl Into<String>) -> Self {
        Self { field: Some(field.into()), ..self }
    }

    /// The same error, with a sentence before it.
    pub(crate) fn after(self, sentence: &str) -> Self {
        Self { message: format!("{sentence}: {}", self.message), ..self }
    }

    /// The same error of an action, with its cause and remedy in place of Kafka's error code.
    #[doc(hidden)]
    #[must_use]
    pub fn explained(self, action: &Action) -> Self {
        let explained = self.cause.as_deref().and_then(|cause| explanation::of(&self.message, cause, action.needs));
        Self { message: explained.unwrap_or(self.message), ..self }
    }

    /// Whether the request names something that does not exist.
    pub(crate) fn is_missing(&self) -> bool {
        self.status == StatusCode::NOT_FOUND
    }

    /// Whether the request is wrong, and not the server.
    pub(crate) fn is_of_client(&self) -> bool {
        self.status.is_client_error()
    }

    /// Kafka's name of the error, if a broker returned one.
    #[must_use]
    pub fn code(&self) -> Option<&'static str> {
        self.code
    }
}

impl ApiError for Fault {
    fn error_code(&self) -> u32 {
        self.status.as_u16().into()
    }

    fn message(&self) -> &str {
        &self.message
    }

    fn to_json(&self) -> Value {
        let mut shown = json!({ "error": self.message, "code": self.code });
        if let Some(field) = &self.field {
            shown["field"] = json!(field);
        }
        shown
    }

    fn reply(&self, content_type: &'static str) -> Reply {
        let mut reply = reply(self.status, content_type, self.to_json().to_string());
        if self.status == StatusCode::UNAUTHORIZED {
            let challenge = HeaderValue::from_static("Basic realm=\"Kafka user\", charset=\"UTF-8\"");
            reply.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
        }
        reply
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Fault {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.cause.as_deref().map(|cause| cause as _)
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        let status = match error.code() {
            None if error.is_authentication_failure() => StatusCode::UNAUTHORIZED,
            None => StatusCode::BAD_GATEWAY,
            Some(
                ErrorCode::TopicAuthorizationFailed
                | ErrorCode::GroupAuthorizationFailed
                | ErrorCode::ClusterAuthorizationFailed
                | ErrorCode::TransactionalIdAuthorizationFailed,
            ) => StatusCode::FORBIDDEN,
            Some(
                ErrorCode::UnknownTopicOrPartition
                | ErrorCode::UnknownTopicId
                | ErrorCode::GroupIdNotFound
                | ErrorCode::TransactionalIdNotFound,
            ) => StatusCode::NOT_FOUND,
            Some(code) if code.is_retriable() => StatusCode::SERVICE_UNAVAILABLE,
            Some(_) => StatusCode::BAD_REQUEST,
        };
        let (code, message) = (error.code().map(ErrorCode::name), error.to_string());
        Self { status, code, message, field: None, cause: Some(Box::new(error)) }
    }
}

impl From<ottla_records::Error> for Fault {
    fn from(error: ottla_records::Error) -> Self {
        match error {
            ottla_records::Error::Client(error) => error.into(),
            ottla_records::Error::Unavailable(reason) => Self::new(StatusCode::SERVICE_UNAVAILABLE, reason),
            ottla_records::Error::Invalid(reason) => Self::invalid(reason),
            ottla_records::Error::Misfit { side, misfit } => {
                let dot = if misfit.path.is_empty() { "" } else { "." };
                Self::invalid(misfit.cause).at(format!("{}{dot}{}", side.name(), misfit.path))
            }
        }
    }
}

impl From<NoPlan> for Fault {
    fn from(error: NoPlan) -> Self {
        match error {
            NoPlan::NoOffsets(_) => Self::invalid(error.to_string()),
            NoPlan::Refused(error) => error.into(),
        }
    }
}

impl From<AdminError> for Fault {
    fn from(error: AdminError) -> Self {
        match error {
            AdminError::Client(error) => error.into(),
            AdminError::Invalid(reason) => Self::invalid(reason),
            AdminError::NotFound(reason) => Self::new(StatusCode::NOT_FOUND, reason),
            AdminError::Timeout(reason) => Self::new(StatusCode::GATEWAY_TIMEOUT, reason),
            AdminError::Partial(progress, error) => Self::from(*error).after(&progress),
            other => Self::new(StatusCode::BAD_GATEWAY, other.to_string()),
        }
    }
}

impl From<BadRequest> for Fault {
    fn from(BadRequest { status, reason }: BadRequest) -> Self {
        Self::new(status, reason)
    }
}
