//! [`ConnectionInfo`]: who sends the requests of a connection.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Poll;

use ottla_audit::{Action, Event, Kind};
use ottla_metadata::config::listeners::Listener;

use crate::client_traffic::Meter;
use crate::security::authorizer::Requester;
use crate::security::sasl_session::SaslSession;
use crate::security::{Authentication, Principal};

/// A connection without its socket.
#[derive(Debug)]
pub struct ConnectionInfo {
    /// Address of the client.
    pub peer: SocketAddr,
    /// The listener that accepted it.
    pub listener: Arc<Listener>,
    /// The authenticated principal.
    pub principal: Principal,
    /// How the client has proven that it is this principal.
    pub authentication: Authentication,
    /// Name and version of the client's library, from its ApiVersions request.
    pub software: OnceLock<(String, String)>,
    /// The state of the authentication, on a listener with SASL.
    pub sasl: Option<Arc<SaslSession>>,
    /// Whether the client has closed its side of the connection. It sends no further requests, and may have gone.
    pub stream_ended: Arc<AtomicBool>,
    /// Counts the traffic.
    pub(crate) meter: Arc<Meter>,
}

impl ConnectionInfo {
    /// The port of a client whose request came in an Envelope, which has only the address.
    pub(crate) const FORWARDED_PORT: u16 = 0;

    /// Whether a broker has forwarded the request of this client.
    pub(crate) fn is_forwarded(&self) -> bool {
        self.peer.port() == Self::FORWARDED_PORT
    }

    /// Whether the client may send other requests than those of an authentication.
    #[must_use]
    pub fn is_authenticated(&self) -> bool {
        self.sasl.as_ref().is_none_or(|session| session.is_authenticated())
    }

    /// Notes that the client has closed its side. Fetches that wait for records end when the connection polls them
    /// next.
    pub(crate) fn end_stream(&self) {
        self.stream_ended.store(true, Ordering::Relaxed);
    }

    /// Whether the client has closed its side.
    pub(crate) fn has_stream_ended(&self) -> bool {
        self.stream_ended.load(Ordering::Relaxed)
    }

    /// Waits for `future` while the client can send. Returns `None` once the client has closed its side.
    pub(crate) async fn until_stream_ends<F: Future>(&self, future: F) -> Option<F::Output> {
        let mut future = pin!(future);
        poll_fn(|cx| match self.has_stream_ended() {
            true => Poll::Ready(None),
            false => future.as_mut().poll(cx).map(Some),
        })
        .await
    }

    /// Name and version of the client's library; empty if unknown.
    #[must_use]
    pub fn software(&self) -> (&str, &str) {
        self.software.get().map_or(("", ""), |(name, version)| (name, version))
    }

    /// Whether the client is librdkafka, or one of its bindings.
    pub(crate) fn is_librdkafka(&self) -> bool {
        let (name, _) = self.software();
        name.contains("rdkafka") || name.starts_with("confluent-kafka")
    }

    /// Calls `read` with the groups in the client's token.
    #[inline]
    pub(crate) fn with_groups<T>(&self, read: impl FnOnce(&[Principal]) -> T) -> T {
        read(self.sasl.as_ref().and_then(|session| session.groups()).as_deref().unwrap_or_default())
    }

    /// An audit event of this client.
    pub(crate) fn event(&self, kind: Kind, action: Action) -> Event {
        let event = Event::new(kind, server_name(&self.listener), self.principal.to_string(), self.peer.ip(), action);
        Event { forwarded: self.is_forwarded(), ..event }
    }

    /// The client, for the authorizer.
    #[must_use]
    pub fn requester(&self) -> Requester<'_> {
        Requester { principal: &self.principal, address: self.peer.ip().to_canonical() }
    }
}

/// The name of a listener's server in the audit log.
pub(crate) fn server_name(listener: &Listener) -> &'static str {
    if listener.is_controller { "controller" } else { "broker" }
}
