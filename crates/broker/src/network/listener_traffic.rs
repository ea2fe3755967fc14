//! [`ListenerTraffic`]: counts the connections of a listener, and the time in which it accepts none.

use std::future::poll_fn;
use std::pin::pin;

use ottla_env::time::{self, Instant};
use ottla_metrics::Recent;
use parking_lot::Mutex;

use crate::context::ConnectionInfo;

/// Longest name or version of a client library. A library with a longer one counts as unknown.
const SOFTWARE_BYTES_MAX: usize = 100;

/// The client library of a connection, and its listener.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Software {
    pub(crate) name: String,
    pub(crate) version: String,
    pub(crate) listener: String,
}

impl Software {
    pub(super) fn of(client: &ConnectionInfo) -> Self {
        let (name, version) = client.software();
        let is_known = !name.is_empty() && name.len().max(version.len()) <= SOFTWARE_BYTES_MAX;
        let (name, version) = if is_known { (name, version) } else { ("unknown", "unknown") };
        Self { name: name.to_owned(), version: version.to_owned(), listener: client.listener.name.clone() }
    }
}

/// A number of events, and their recent rate.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Events {
    pub(crate) total: u64,
    pub(crate) recent: Recent,
}

impl Events {
    fn count(&mut self) {
        self.total += 1;
        self.recent.record(1.0, time::monotonic_ms());
    }
}

/// The counts of one listener.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct ListenerCounts {
    pub(crate) opened: Events,
    pub(crate) closed: Events,
    /// Time in which the acceptor waited for a connection limit.
    pub(crate) blocked_ns: u64,
}

/// Counts the connections of one listener.
#[derive(Debug, Default)]
pub(crate) struct ListenerTraffic(Mutex<ListenerCounts>);

impl ListenerTraffic {
    pub(crate) fn counts(&self) -> ListenerCounts {
        *self.0.lock()
    }

    pub(super) fn opened(&self) {
        self.0.lock().opened.count();
    }

    pub(super) fn closed(&self) {
        self.0.lock().closed.count();
    }

    /// Waits for a connection limit, and counts the time unless the limit admits the connection at once.
    pub(super) async fn blocked_by<F: Future>(&self, limit: F) -> F::Output {
        let (mut limit, mut waits_since) = (pin!(limit), None);
        poll_fn(|cx| {
            if let Some(since) = waits_since {
                self.0.lock().blocked_ns += Instant::now().nanos_since(since);
            }
            waits_since = Some(Instant::now());
            limit.as_mut().poll(cx)
        })
        .await
    }
}
