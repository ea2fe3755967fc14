//! [`SaslSession`]: where a connection stands in its authentication.
//!
//! ```text
//!   ApiVersions* ─> SaslHandshake ─> SaslAuthenticate … ─> authenticated ─> all requests
//!                        ^                                      │ connections.max.reauth.ms
//!                        └──────────────────────────────────────┘
//! ```
//!
//! After SaslHandshake version 0 the messages of the mechanism come without request headers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_protocol::api::ApiKey;
use ottla_security::sasl::{Mechanism, SaslServer};
use parking_lot::Mutex;

use super::{Authentication, Principal};
use crate::context::CloseReason;

/// Shortest time between two authentications of a connection.
const MIN_REAUTHENTICATION_MS: i64 = 1000;

/// Where a connection stands in its authentication.
#[derive(Debug, Default)]
pub struct SaslSession {
    is_authenticated: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    exchange: Option<Exchange>,
    identity: Option<Identity>,
    /// The groups in the last token; `None` for an empty list.
    groups: Option<Arc<[Principal]>>,
}

/// An authentication that is under way.
#[derive(Debug)]
pub(crate) struct Exchange {
    pub(crate) server: SaslServer,
    /// Whether messages come without request headers.
    pub(crate) is_raw: bool,
    /// The user that the client has named, if it exists. An unknown name may be a mistyped password.
    pub(crate) user: Option<String>,
}

/// The result of the last authentication. Times are monotonic.
#[derive(Debug, Clone)]
pub(crate) struct Identity {
    pub(crate) principal: Principal,
    pub(crate) authentication: Authentication,
    pub(crate) mechanism: Mechanism,
    pub(crate) since_ms: i64,
    pub(crate) until_ms: Option<i64>,
}

impl SaslSession {
    /// The session of a client with groups whose request a broker has forwarded.
    pub(crate) fn forwarded(groups: &[String]) -> Self {
        let session = Self { is_authenticated: AtomicBool::new(true), ..Self::default() };
        session.set_groups(groups);
        session
    }

    pub(crate) fn groups(&self) -> Option<Arc<[Principal]>> {
        self.state.lock().groups.clone()
    }

    pub(crate) fn set_groups(&self, names: &[String]) {
        let groups = (!names.is_empty()).then(|| names.iter().map(|name| Principal::group(name)).collect());
        self.state.lock().groups = groups;
    }

    /// Whether the client has authenticated at least once.
    #[must_use]
    pub fn is_authenticated(&self) -> bool {
        self.is_authenticated.load(Ordering::Acquire)
    }

    /// Whether a SaslHandshake has begun an authentication that has not ended.
    pub(crate) fn is_authenticating(&self) -> bool {
        self.state.lock().exchange.is_some()
    }

    /// Whether the next frame has no request header.
    pub(crate) fn expects_raw(&self) -> bool {
        !self.is_authenticated() && self.state.lock().exchange.as_ref().is_some_and(|exchange| exchange.is_raw)
    }

    /// Whether the next frame can have a Kerberos ticket, which is larger than a password.
    pub(crate) fn expects_ticket(&self) -> bool {
        let state = self.state.lock();
        state.exchange.as_ref().is_some_and(|exchange| exchange.server.mechanism() == Mechanism::Gssapi)
    }

    /// The authenticated client.
    pub(crate) fn identity(&self) -> Option<Identity> {
        self.state.lock().identity.clone()
    }

    /// Refuses requests that the state does not allow.
    pub(crate) fn admit(&self, api: ApiKey, now_ms: i64) -> Result<(), CloseReason> {
        let state = self.state.lock();
        match (&state.identity, &state.exchange, api) {
            (_, Some(_), ApiKey::SaslAuthenticate)
            | (None, None, ApiKey::SaslHandshake)
            // A client that ignores the refusal of its token (KafkaJS) goes on with Metadata, whose handler answers
            // with the error.
            | (None, Some(_), ApiKey::Metadata)
            | (None, _, ApiKey::ApiVersions) => Ok(()),
            (None, ..) | (Some(_), Some(_), _) => Err(CloseReason::NotAuthenticated),
            (Some(identity), None, api) => match identity.until_ms {
                Some(until_ms) if now_ms > until_ms && api != ApiKey::SaslHandshake => Err(CloseReason::SessionExpired),
                _ => Ok(()),
            },
        }
    }

    /// Whether a SaslHandshake may begin an authentication now.
    pub(crate) fn may_begin(&self, now_ms: i64) -> bool {
        let state = self.state.lock();
        let is_early = |identity: &Identity| now_ms - identity.since_ms < MIN_REAUTHENTICATION_MS;
        state.exchange.is_none() && !state.identity.as_ref().is_some_and(is_early)
    }

    /// Waits for the messages of a mechanism.
    pub(crate) fn begin(&self, exchange: Exchange) {
        self.state.lock().exchange = Some(exchange);
    }

    /// Takes the authentication that is under way.
    pub(crate) fn take_exchange(&self) -> Option<Exchange> {
        self.state.lock().exchange.take()
    }

    /// Ends an authentication successfully.
    pub(crate) fn complete(&self, identity: Identity) {
        let mut state = self.state.lock();
        (state.identity, state.exchange) = (Some(identity), None);
        self.is_authenticated.store(true, Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity(until_ms: Option<i64>) -> Identity {
        let mechanism = Mechanism::Plain;
        let (principal, authentication) = (Principal::user("alice"), Authentication::Credentials);
        Identity { principal, authentication, mechanism, since_ms: 0, until_ms }
    }

    fn exchange() -> Exchange {
        Exchange { server: SaslServer::new(Mechanism::Plain), is_raw: false, user: None }
    }

    #[test]
    fn other_requests_wait_for_the_authentication() {
        let session = SaslSession::default();
        let admits = |api| session.admit(api, 0).is_ok();
        assert!(admits(ApiKey::ApiVersions) && admits(ApiKey::SaslHandshake));
        assert!(!admits(ApiKey::Metadata) && !admits(ApiKey::SaslAuthenticate) && !admits(ApiKey::Produce));
        session.begin(exchange());
        assert!(admits(ApiKey::SaslAuthenticate) && !admits(ApiKey::SaslHandshake) && !admits(ApiKey::Produce));
        assert!(admits(ApiKey::Metadata) && !session.is_authenticated(), "answered with an error");
        session.complete(identity(None));
        assert!(admits(ApiKey::Metadata) && session.is_authenticated());
    }

    #[test]
    fn a_session_ends_unless_the_client_authenticates_again() {
        let session = SaslSession::default();
        session.complete(identity(Some(5000)));
        assert!(session.admit(ApiKey::Produce, 5000).is_ok());
        assert!(matches!(session.admit(ApiKey::Produce, 5001), Err(CloseReason::SessionExpired)));
        assert!(session.admit(ApiKey::SaslHandshake, 5001).is_ok());
        assert!(!session.may_begin(999) && session.may_begin(1000), "at most once a second");
        session.begin(exchange());
        assert!(session.admit(ApiKey::Produce, 1000).is_err(), "no other request meanwhile");
    }
}
