//! The open connections of a client: at most one for each broker address and lane, opened on first use.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use ottla_env::{random, task, time};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::backoff::Backoff;
use crate::connection::{Address, Connection, ConnectionOptions, Identity, OnLost};
use crate::error::ConnectionError;
use crate::metrics::Traffic;

/// The purpose of a connection. Brokers answer a connection in order, so a request that a broker delays (a fetch, a
/// join) must not precede one that must be quick (a heartbeat).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// Metadata, produce, admin.
    General,
    /// Fetches of consumers.
    Fetch,
    /// Join, sync, heartbeat, commit.
    Group,
}

/// All connections of a client.
pub(super) struct Links {
    options: ConnectionOptions,
    backoff: Backoff,
    on_lost: OnLost,
    pub(super) traffic: Arc<Traffic>,
    links: Mutex<BTreeMap<(Lane, Address), Arc<Link>>>,
    /// One permit: its holder refreshes metadata over these connections.
    pub(super) refreshing: Semaphore,
}

impl fmt::Debug for Links {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Links").field("links", &self.links).finish_non_exhaustive()
    }
}

impl Links {
    /// `on_lost` runs when a connection ends for another reason than idleness or [`Self::close`].
    pub(super) fn new(options: ConnectionOptions, backoff: Backoff, on_lost: OnLost) -> Self {
        let traffic = Arc::new(Traffic::new(options.client_id.as_deref().unwrap_or_default()));
        Self { options, backoff, on_lost, traffic, links: Mutex::default(), refreshing: Semaphore::new(1) }
    }

    /// Connections of the same client to the same brokers, none open yet.
    pub(super) fn separate(&self) -> Self {
        Self::new(self.options.clone(), self.backoff.clone(), Arc::clone(&self.on_lost))
    }

    /// As [`Self::separate`], but these connections count in the same metrics.
    pub(super) fn additional(&self) -> Self {
        Self { traffic: Arc::clone(&self.traffic), ..self.separate() }
    }

    /// Returns the connection if it is open now.
    pub(super) fn ready(&self, lane: Lane, address: &Address) -> Option<Connection> {
        self.links.lock().get(&(lane, address.clone()))?.ready()
    }

    /// Returns the connection if it is open now, and known to lead to the broker that advertises the address.
    pub(super) fn verified(&self, lane: Lane, address: &Address) -> Option<Connection> {
        self.links.lock().get(&(lane, address.clone()))?.verified()
    }

    /// Returns the connection; connects first if it is not open.
    pub(super) async fn get(
        &self,
        lane: Lane,
        address: &Address,
        expected: Option<Identity>,
    ) -> Result<Connection, ConnectionError> {
        let link = Arc::clone(
            self.links
                .lock()
                .entry((lane, address.clone()))
                .or_insert_with(|| Arc::new(Link::new(self.backoff.clone(), Arc::clone(&self.traffic)))),
        );
        link.get(address, expected, &self.options, &self.on_lost).await
    }

    /// Closes all connections. Later requests connect again.
    pub(super) fn close(&self) {
        for link in self.links.lock().values() {
            if let Some(connection) = link.state.lock().connection.take() {
                connection.close();
            }
        }
    }
}

#[derive(Debug)]
struct Link {
    /// One permit: its holder connects, the others wait for the outcome.
    turn: Semaphore,
    state: Mutex<LinkState>,
    traffic: Arc<Traffic>,
}

#[derive(Debug)]
struct LinkState {
    connection: Option<Connection>,
    is_verified: bool,
    backoff: Backoff,
    not_before: Option<time::Instant>,
}

impl Link {
    fn new(backoff: Backoff, traffic: Arc<Traffic>) -> Self {
        let state = LinkState { connection: None, is_verified: false, backoff, not_before: None };
        Self { turn: Semaphore::new(1), state: Mutex::new(state), traffic }
    }

    fn ready(&self) -> Option<Connection> {
        self.state.lock().connection.as_ref().filter(|c| c.is_open()).cloned()
    }

    fn verified(&self) -> Option<Connection> {
        let state = self.state.lock();
        state.connection.as_ref().filter(|c| state.is_verified && c.is_open()).cloned()
    }

    fn usable(&self, expected: Option<&Identity>) -> Option<Connection> {
        if expected.is_some() { self.verified() } else { self.ready() }
    }

    /// Connects on a task of its own, so that a caller that is not polled for a while does not block the others.
    async fn get(
        self: Arc<Self>,
        address: &Address,
        expected: Option<Identity>,
        options: &ConnectionOptions,
        on_lost: &OnLost,
    ) -> Result<Connection, ConnectionError> {
        if let Some(connection) = self.usable(expected.as_ref()) {
            return Ok(connection);
        }
        let lost =
            |e: task::JoinError| ConnectionError::Lost { address: address.to_string(), cause: e.to_string().into() };
        let connecting = self.start(address.clone(), expected, options.clone(), Arc::clone(on_lost));
        connecting.await.unwrap_or_else(|e| Err(lost(e)))
    }

    /// Starts the task that connects. Not an `async fn`: the crates that wait for it would compile the task again.
    fn start(
        self: Arc<Self>,
        address: Address,
        expected: Option<Identity>,
        options: ConnectionOptions,
        on_lost: OnLost,
    ) -> task::JoinHandle<Result<Connection, ConnectionError>> {
        task::spawn("client-connect", async move { self.connect(&address, expected, &options, on_lost).await })
    }

    async fn connect(
        &self,
        address: &Address,
        expected: Option<Identity>,
        options: &ConnectionOptions,
        on_lost: OnLost,
    ) -> Result<Connection, ConnectionError> {
        // The semaphore is never closed. Without a permit two callers would only connect twice.
        let _turn = self.turn.acquire().await.ok();
        if let Some(connection) = self.usable(expected.as_ref()) {
            return Ok(connection);
        }
        let not_before = self.state.lock().not_before;
        if let Some(at) = not_before {
            time::sleep_until(at).await;
        }
        let mut outcome = match self.ready() {
            Some(connection) => Ok(connection),
            None => Connection::connect_watched(address, options, on_lost, Arc::clone(&self.traffic)).await,
        };
        if let (Ok(connection), Some(expected)) = (&outcome, &expected)
            && let Err(error) = connection.verify(expected).await
        {
            outcome = Err(error);
        }
        let mut state = self.state.lock();
        match &outcome {
            Ok(connection) => {
                state.connection = Some(connection.clone());
                state.is_verified = expected.is_some() || !connection.can_verify();
                state.backoff.reset();
                state.not_before = None;
            }
            Err(_) => {
                let wait = state.backoff.next(random::next_u64());
                state.not_before = Some(time::Instant::now() + wait);
            }
        }
        outcome
    }
}
