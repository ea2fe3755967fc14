//! Carries the Raft core's requests to other replicas, in tasks of their own.
//!
//! ```text
//!   RaftDriver ──send──> queue of a lane ──> lane task ──> connection ──> controller listener of the other replica
//!        ^                                      │
//!        └────────── Event::Response ───────────┘
//! ```
//!
//! Each address has two lanes, because responses of one connection come in order: a Fetch response may wait for
//! records, and a vote must not wait for it. Every request gets exactly one [`Event::Response`], without a response
//! after an error or a timeout.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::ConnectionError;
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_client::metrics::Traffic;
use ottla_env::log_limit::LogLimit;
use ottla_env::{supervisor, time};
use ottla_security::ClientSecurity;
use tokio::sync::mpsc;

use crate::contacts::Stranger;
use crate::error::ControllerError;
use crate::quorum_client::{self, Answer, SendError};
use crate::raft::{Endpoint, Event, Request, RequestId};
use crate::raft_driver::Report;

/// Requests in the queue of a lane. The core sends few requests at a time.
const LANE_REQUESTS_MAX: usize = 16;

/// A lane without requests ends after this time, and closes its connection.
const LANE_IDLE: Duration = Duration::from_secs(60);

/// Maximum size of a response. It has at most one batch more than the requested bytes.
const RESPONSE_BYTES_MAX: usize = 32 << 20;

/// A request on its way.
#[derive(Debug)]
struct Outgoing {
    id: RequestId,
    to: i32,
    request: Request,
}

/// Host, port, whether the lane carries fetches, and the id of the replica.
type LaneKey = (String, u16, bool, i32);

/// The lanes to all replicas.
#[derive(Debug)]
pub(crate) struct QuorumTransport {
    /// `controller.quorum.request.timeout.ms`.
    request_timeout: Duration,
    client_id: String,
    security: Option<Arc<ClientSecurity>>,
    lanes: BTreeMap<LaneKey, mpsc::Sender<Outgoing>>,
    reports: mpsc::Sender<Report>,
    traffic: Arc<Traffic>,
}

impl QuorumTransport {
    /// Creates a transport that reports responses to `reports`.
    pub(crate) fn new(
        node_id: i32,
        security: Option<Arc<ClientSecurity>>,
        request_timeout: Duration,
        reports: mpsc::Sender<Report>,
        traffic: Arc<Traffic>,
    ) -> Self {
        let client_id = format!("raft-client-{node_id}");
        Self { request_timeout, client_id, security, lanes: BTreeMap::new(), reports, traffic }
    }

    /// Queues a request. Returns false if it cannot be sent; then no response is reported.
    pub(crate) fn send(&mut self, endpoint: &Endpoint, id: RequestId, to: i32, request: Request) -> bool {
        let is_fetch = matches!(request, Request::Fetch(_) | Request::FetchSnapshot(_));
        let key = (endpoint.host.clone(), endpoint.port, is_fetch, to);
        self.lanes.retain(|_, lane| !lane.is_closed());
        let lane = self.lanes.get(&key).cloned().unwrap_or_else(|| self.open_lane(key));
        lane.try_send(Outgoing { id, to, request }).is_ok()
    }

    fn open_lane(&mut self, key: LaneKey) -> mpsc::Sender<Outgoing> {
        let (sender, queue) = mpsc::channel(LANE_REQUESTS_MAX);
        let lane = Lane {
            replica: key.3,
            address: Address { host: key.0.clone(), port: key.1 },
            options: ConnectionOptions {
                client_id: Some(self.client_id.clone()),
                setup_timeout: self.request_timeout,
                request_timeout: self.request_timeout,
                max_response_bytes: RESPONSE_BYTES_MAX,
                security: self.security.clone(),
                ..ConnectionOptions::default()
            },
            connection: None,
            traffic: Arc::clone(&self.traffic),
            failure: None,
            failures: LogLimit::new(),
        };
        supervisor::spawn("quorum-transport", lane.run(queue, self.reports.clone()));
        self.lanes.insert(key, sender.clone());
        sender
    }
}

/// Whether no process listens at the address.
fn is_refusal(error: &SendError) -> bool {
    matches!(error, SendError::Connection(error) if error.has_no_process())
}

/// A task that sends the requests of one lane, one after the other.
struct Lane {
    /// Negative for a bootstrap server, whose id is unknown.
    replica: i32,
    address: Address,
    options: ConnectionOptions,
    connection: Option<Connection>,
    traffic: Arc<Traffic>,
    /// Why the last request was not answered. Only changes are logged.
    failure: Option<String>,
    /// Bounds the log lines of a replica whose failures alternate.
    failures: LogLimit,
}

impl Lane {
    async fn run(mut self, mut queue: mpsc::Receiver<Outgoing>, reports: mpsc::Sender<Report>) {
        loop {
            let next = match time::timeout(LANE_IDLE, queue.recv()).await {
                Ok(next) => next,
                Err(_) => {
                    // Requests that were queued before the close still get a response.
                    queue.close();
                    queue.recv().await
                }
            };
            let Some(Outgoing { id, to, request }) = next else { return };
            let answer = self.send(&request).await;
            let is_new = self.log_change(answer.as_ref().err());
            if is_new && answer.as_ref().is_err_and(SendError::is_other_cluster) {
                let stranger =
                    Stranger { id: to, address: self.address.to_string(), cluster_id: self.cluster_id().await };
                let report = ControllerError::OtherCluster { own: String::new(), strangers: vec![stranger] };
                if reports.send(Err(report)).await.is_err() {
                    return;
                }
            }
            if answer.as_ref().is_err_and(is_refusal) && reports.send(Ok(Event::Refused { by: to })).await.is_err() {
                return;
            }
            let (response, leader) =
                answer.map_or((None, None), |Answer { response, leader }| (Some(response), leader));
            let event = Event::Response { request: id, from: to, response, leader };
            if reports.send(Ok(event)).await.is_err() {
                // The event loop has ended.
                return;
            }
        }
    }

    async fn send(&mut self, request: &Request) -> Result<Answer, SendError> {
        let connection = self.connect().await?;
        quorum_client::send(&connection, request, self.options.request_timeout).await
    }

    async fn connect(&mut self) -> Result<Connection, ConnectionError> {
        if let Some(connection) = self.connection.as_ref().filter(|connection| connection.is_open()) {
            return Ok(connection.clone());
        }
        let connection = Connection::connect_to_node(self.replica, &self.address, &self.options).await?;
        connection.count_in(Arc::clone(&self.traffic));
        self.connection = Some(connection.clone());
        Ok(connection)
    }

    /// The cluster of a replica that refuses requests of this one.
    async fn cluster_id(&self) -> Option<String> {
        let connection = self.connection.as_ref()?;
        quorum_client::cluster_id(connection, self.options.request_timeout).await
    }

    /// Logs why requests fail, and their next success. Returns whether the cause is new.
    fn log_change(&mut self, error: Option<&SendError>) -> bool {
        let failure = error.map(ToString::to_string);
        if failure == self.failure {
            return false;
        }
        let address = &self.address;
        match &failure {
            Some(cause) if self.failure.is_none() || self.failures.allow("replica_unreachable").is_some() => {
                let what = if matches!(error, Some(SendError::Refused(_))) {
                    "is rejecting requests"
                } else {
                    "is not responding"
                };
                tracing::info!(event = "replica_unreachable", %address, "a quorum replica {what}: {cause}");
            }
            // The next failure is compared with the last one that was logged.
            Some(_) => return false,
            None => {
                tracing::info!(event = "replica_reachable", %address, "a quorum replica is responding again");
            }
        }
        self.failure = failure;
        true
    }
}
