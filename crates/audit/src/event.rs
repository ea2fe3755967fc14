//! [`Event`]: one line of the audit log.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Maximum size of a name in an event, in bytes.
const MAX_TEXT: usize = 1 << 10;
/// Maximum size of the details of an event as JSON, in bytes.
const MAX_DETAILS: usize = 16 << 10;

/// The name that stands for all resources or users beyond a limit.
pub const OTHERS: &str = "(others)";

/// The category of an event.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// An administrative operation, with any outcome.
    #[default]
    Change,
    /// An authentication.
    Login,
    /// An authorization that was denied.
    Denial,
    /// A read or write that was allowed.
    Access,
    /// Events that could not be recorded.
    Gap,
}

/// The result of an operation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// It succeeded.
    Success,
    /// It succeeded for some partitions.
    Partial,
    /// The principal was not authenticated or not authorized.
    Denied,
    /// It was rejected for another reason.
    Failed,
    /// It may have taken effect: it timed out or was interrupted.
    #[default]
    Unknown,
}

/// An operation on a resource.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Action {
    /// The operation, such as `DeleteTopics`.
    pub operation: String,
    /// The type of the resource, such as `Topic`.
    pub resource_type: String,
    /// The name of the resource.
    pub resource: String,
    /// The parameters of the operation. The caller removes secrets.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub details: Value,
}

impl Action {
    /// An action without details.
    #[must_use]
    pub fn new(operation: &str, resource_type: &str, resource: &str) -> Self {
        let [operation, resource_type, resource] = [operation, resource_type, resource].map(str::to_owned);
        Self { operation, resource_type, resource, details: Value::Null }
    }

    /// Sets the details.
    #[must_use]
    pub fn with(self, details: Value) -> Self {
        Self { details, ..self }
    }
}

/// One line of the audit log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Unix time of the last occurrence, in milliseconds.
    pub time_ms: i64,
    /// The category.
    pub kind: Kind,
    /// The principal, such as `User:alice`; empty if a login failed for an unknown user.
    pub principal: String,
    /// The address of the client.
    pub address: Option<IpAddr>,
    /// The operation and its resource.
    #[serde(flatten)]
    pub action: Action,
    /// The result.
    pub outcome: Outcome,
    /// An error code. Error messages are not recorded, because they can quote secrets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The number of occurrences that this line stands for.
    pub count: u64,
    /// Unix time of the first of several occurrences, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_time_ms: Option<i64>,
    /// The server that handled the request, such as `broker` or `schema registry`.
    pub server: String,
    /// The node that stores the event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<i32>,
    /// The `client.id` of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    /// The principal of the standalone server that sent the event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reported_by: Option<String>,
    /// Whether a controller received the request from a broker, which usually records it too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub forwarded: bool,
}

impl Event {
    /// One occurrence with an unknown outcome. The log sets its time.
    #[must_use]
    pub fn new(kind: Kind, server: &str, principal: String, address: IpAddr, action: Action) -> Self {
        let (server, address) = (server.to_owned(), Some(address.to_canonical()));
        Self { kind, server, principal, address, action, count: 1, ..Self::default() }
    }

    /// Sets the outcome.
    #[must_use]
    pub fn with(self, outcome: Outcome, error: Option<String>) -> Self {
        Self { outcome, error, ..self }
    }

    /// Truncates the fields whose size a client chooses.
    pub(crate) fn bounded(mut self) -> Self {
        let Action { operation, resource_type, resource, details } = &mut self.action;
        let texts = [operation, resource_type, resource, &mut self.principal, &mut self.server];
        let optional = [&mut self.error, &mut self.client_id, &mut self.reported_by];
        texts.into_iter().chain(optional.into_iter().flatten()).for_each(|text| truncate(text, MAX_TEXT));
        let mut json = details.to_string();
        if json.len() > MAX_DETAILS {
            // Escaping can double the size.
            truncate(&mut json, MAX_DETAILS / 2 - 2);
            *details = json.into();
        }
        self
    }

    /// The event as JSON, with a line break.
    pub(crate) fn line(&self) -> String {
        serde_json::to_string(self).expect("an event has only string keys") + "\n"
    }
}

fn truncate(text: &mut String, max: usize) {
    if text.len() > max {
        text.truncate(text.floor_char_boundary(max - '…'.len_utf8()));
        text.push('…');
    }
}

/// A series of files with its own size limit, so that frequent events cannot displace changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Series {
    /// Changes that took effect.
    Changes,
    /// Changes with an unknown outcome. Their client may not have been authorized.
    Unconfirmed,
    /// Changes that standalone servers have sent.
    Services,
    /// Logins, denials and rejected changes.
    Attempts,
    /// Reads and writes, and changes that applications make routinely.
    Access,
}

impl Series {
    pub(crate) const ALL: [Self; 5] = [Self::Changes, Self::Unconfirmed, Self::Services, Self::Attempts, Self::Access];

    pub(crate) fn of(event: &Event) -> Self {
        match (event.kind, event.outcome) {
            (Kind::Access, _) => Self::Access,
            (Kind::Login | Kind::Denial, _) | (Kind::Change, Outcome::Denied | Outcome::Failed) => Self::Attempts,
            (Kind::Change, Outcome::Unknown) => Self::Unconfirmed,
            (Kind::Change, _) if event.reported_by.is_none() => Self::Changes,
            (Kind::Change | Kind::Gap, _) => Self::Services,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Changes => "changes",
            Self::Unconfirmed => "unconfirmed",
            Self::Services => "services",
            Self::Attempts => "attempts",
            Self::Access => "access",
        }
    }

    /// The contents, for messages.
    pub(crate) fn description(self) -> &'static str {
        match self {
            Self::Changes => "changes",
            Self::Unconfirmed => "changes with an unknown outcome",
            Self::Services => "changes of standalone servers",
            Self::Attempts => "logins, denials and rejected changes",
            Self::Access => "reads, writes and offset commits",
        }
    }

    /// Whether the series can contain events of this kind.
    pub(crate) fn has(self, kind: Kind) -> bool {
        match kind {
            Kind::Change | Kind::Gap => true,
            Kind::Login | Kind::Denial => self == Self::Attempts,
            Kind::Access => self == Self::Access,
        }
    }
}
