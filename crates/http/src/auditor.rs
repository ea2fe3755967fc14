//! [`Auditor`]: records the changes of a request in the audit log. The server adds it to each request.

use std::net::{IpAddr, Ipv6Addr};

use hyper::{Request, StatusCode};
use ottla_audit::{Action, AuditLog, Event, Kind, Outcome, Pending};
use serde_json::json;

use crate::api::ApiError;

/// Records the changes of a request in the audit log.
#[derive(Debug, Clone)]
pub struct Auditor {
    /// The log that receives the events.
    pub log: AuditLog,
    /// The name of the server.
    pub server: &'static str,
    /// The authenticated user.
    pub user: Option<String>,
    /// The address of the client.
    pub address: IpAddr,
}

impl Auditor {
    /// The auditor of a request.
    #[must_use]
    pub fn of<B>(request: &Request<B>) -> Self {
        let disabled =
            || Self { log: AuditLog::default(), server: "", user: None, address: Ipv6Addr::UNSPECIFIED.into() };
        request.extensions().get().cloned().unwrap_or_else(disabled)
    }

    /// An event of this user.
    #[must_use]
    pub fn event(&self, kind: Kind, action: Action) -> Event {
        let principal = match (&self.user, kind) {
            (None, Kind::Login) => String::new(),
            (user, _) => format!("User:{}", user.as_deref().unwrap_or("ANONYMOUS")),
        };
        Event::new(kind, self.server, principal, self.address, action)
    }

    /// Counts a login.
    pub fn login(&self, mechanism: &str, outcome: Outcome) {
        let action = Action::new("Login", "Listener", self.server).with(json!({ "mechanism": mechanism }));
        self.log.record(self.event(Kind::Login, action).with(outcome, None));
    }

    /// Counts a rejected handshake or certificate, but not a closed connection.
    pub(crate) fn tls_failed(&self, error: &std::io::Error) {
        if error.kind() == std::io::ErrorKind::InvalidData {
            self.login("TLS", Outcome::Denied);
        }
    }

    /// Saves the actions of a request before they start. Returns `None` if `actions` is empty.
    pub async fn begin(&self, actions: impl IntoIterator<Item = Action>) -> Option<Pending> {
        let events: Vec<Event> = actions.into_iter().map(|action| self.event(Kind::Change, action)).collect();
        if events.is_empty() { None } else { Some(self.log.begin(events).await) }
    }

    /// Records the outcome of the actions. The future completes when it is written.
    pub fn finish<'a, T, E: ApiError>(
        &'a self,
        pending: Option<Pending>,
        result: &Result<T, E>,
    ) -> impl Future<Output = ()> + use<'a, T, E> {
        let finished = pending.map(|pending| match result {
            Ok(_) => pending.finish(Outcome::Success, None),
            Err(error) => pending.finish(outcome_of(error.status()), Some(&error.error_code().to_string())),
        });
        async move {
            if finished.is_some() {
                self.log.written().await;
            }
        }
    }
}

fn outcome_of(status: StatusCode) -> Outcome {
    match status.as_u16() {
        401 | 403 => Outcome::Denied,
        408 | 500.. => Outcome::Unknown,
        _ => Outcome::Failed,
    }
}
