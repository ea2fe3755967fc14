//! Delays responses with metadata until the next leader is elected, if the process of a leader has ended.
//!
//! ```text
//!   leader ends ──> clients lose their connections ──> Metadata to another broker ──┐  some ms before the election
//!   does each leader of the response answer? ── yes ──> response                    │
//!                                          <────────────────────────────────────────┘
//!                                            └─ no ──> wait for newer metadata ──> response
//! ```
//! Without this wait, clients get the old leader again, and many refresh their metadata only after a second or later.
//!
//! A broker checks a leader only when a client requests metadata, and all requests within ten milliseconds share the
//! result. A leader that does not answer in time delays responses by [`ANSWER_TIMEOUT`]: the leader may be far away or
//! busy, and only the controller fences it. If the leader has just closed a connection, responses wait for the result
//! of the check: a process that ends may leave new connections unanswered for a while.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::ConnectionError;
use ottla_client::connection::Connection;
use ottla_env::collections::HashMap;
use ottla_env::{task, time};
use ottla_metadata::image::MetadataImage;
use ottla_protocol::messages::api_versions_request::ApiVersionsRequest;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::broker_context::BrokerContext;
use crate::peers::{PeerError, Peers};
use crate::silent_brokers::Silences;

/// Longest wait of a client's request for the answer of a leader.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(20);
/// Timeout of the connection to a leader and of its answer. Other requests share this check.
const LOOK_TIMEOUT: Duration = Duration::from_secs(2);
/// Attempts to connect to a broker that closes new connections at once, and the pause between them.
const ATTEMPTS: u32 = 8;
const ATTEMPT_PAUSE: Duration = Duration::from_millis(2);
/// Time for which the result of a check is valid.
const FRESH_MS: i64 = 10;
/// Longest wait for an election. It also delays the later responses of the connection, because responses are sent in
/// order.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(500);
/// First and longest pause between two checks of the metadata.
const PAUSE: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(8));
/// Longest time for which a broker counts as ended. By then the controller would have fenced it, so only this broker
/// cannot reach it.
const LOST_MS: i64 = 3_000;

/// Finds out which leaders have ended.
#[derive(Debug)]
pub(crate) struct LostLeaders {
    context: Arc<BrokerContext>,
    silences: Arc<Silences>,
    /// Separate connections, so that a check does not wait for responses to other requests.
    peers: Peers,
    looks: Mutex<HashMap<i32, Look>>,
}

/// The last check of a broker.
#[derive(Debug, Default)]
struct Look {
    began_ms: i64,
    process: Option<watch::Receiver<Process>>,
    connection: Option<Connection>,
    /// Broker epoch and time of the first refused connection.
    refused: Option<(i64, i64)>,
}

/// What a check has found out about a broker's process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Process {
    /// No answer yet.
    Unknown,
    /// No answer yet, and it has closed a connection.
    Closing,
    /// It runs, or may run.
    Running,
    /// Its host refuses connections.
    Ended,
}

impl Process {
    fn is_known(&self) -> bool {
        matches!(self, Self::Running | Self::Ended)
    }
}

impl LostLeaders {
    pub(crate) fn new(context: &Arc<BrokerContext>, silences: &Arc<Silences>) -> Arc<Self> {
        let (context, silences, peers) = (Arc::clone(context), Arc::clone(silences), context.peers.further());
        Arc::new(Self { context, silences, peers, looks: Mutex::default() })
    }

    /// Waits until none of the leaders has ended, at most for [`ELECTION_TIMEOUT`]. `leaders` finds them in an image.
    /// Returns those that still lead then: a client must not connect to them.
    pub(crate) async fn replaced(
        self: &Arc<Self>,
        leaders: impl Fn(&MetadataImage) -> BTreeSet<i32> + Send + Sync,
    ) -> BTreeSet<i32> {
        let lead = || {
            let image = self.context.image();
            let is_other = |id: &i32| *id != self.context.config.node_id;
            let epoch = |id: i32| image.cluster.broker(id).filter(|broker| !broker.fenced).map(|b| (id, b.epoch));
            leaders(&image).into_iter().filter(is_other).filter_map(epoch).collect::<BTreeSet<_>>()
        };
        let looks: Vec<_> = lead().into_iter().map(|leader| (leader, self.look(leader.0))).collect();
        let mut ending = BTreeMap::new();
        let until = time::Instant::now() + ANSWER_TIMEOUT;
        for (leader, mut process) in looks {
            let left = until.saturating_duration_since(time::Instant::now());
            let _is_known = time::timeout(left, async { process.wait_for(Process::is_known).await.is_ok() }).await;
            if matches!(*process.borrow(), Process::Closing | Process::Ended) {
                ending.insert(leader, process);
            }
        }
        if ending.is_empty() {
            return BTreeSet::new();
        }
        let ended = || {
            let ended = ending.iter().filter(|(_, process)| *process.borrow() != Process::Running);
            ended.map(|(leader, _)| *leader).collect::<BTreeSet<_>>()
        };
        let still_lead = || lead().intersection(&ended()).map(|(id, _)| *id).collect::<BTreeSet<i32>>();
        let elected = async {
            let ((mut pause, longest), mut seen) = (PAUSE, None);
            loop {
                // Many clients can wait for thousands of partitions, so the leaders are checked only after a change of
                // the metadata or of a check.
                let now = (self.context.image().offset, ended().len());
                if seen.replace(now) != Some(now) && still_lead().is_empty() {
                    return;
                }
                time::sleep(pause).await;
                pause = (pause * 2).min(longest);
            }
        };
        if time::timeout(ELECTION_TIMEOUT, elected).await.is_err() {
            tracing::debug!(leaders = ?still_lead(), "leaders have stopped, and the controller has not elected new ones yet");
        }
        for (id, _) in ended() {
            self.silences.begin(id);
        }
        still_lead()
    }

    /// Checks a broker, unless a recent result is valid.
    fn look(self: &Arc<Self>, id: i32) -> watch::Receiver<Process> {
        let now_ms = time::monotonic_ms();
        let mut looks = self.looks.lock();
        let look = looks.entry(id).or_default();
        if let Some(process) = &look.process
            && (is_pending(process) || now_ms < look.began_ms + FRESH_MS)
        {
            return process.clone();
        }
        let (answer, process) = watch::channel(Process::Unknown);
        (look.began_ms, look.process) = (now_ms, Some(process.clone()));
        let this = Arc::clone(self);
        task::spawn("lost leaders", async move {
            let has_ended = this.has_ended(id, &answer).await;
            answer.send_replace(if has_ended { Process::Ended } else { Process::Running });
        });
        process
    }

    /// Whether a broker has ended: its host refuses connections.
    async fn has_ended(&self, id: i32, answer: &watch::Sender<Process>) -> bool {
        let known = self.looks.lock().get_mut(&id).and_then(|look| look.connection.take());
        if let Some(connection) = known {
            // Version 0 has no fields.
            match connection.send_at(0, &ApiVersionsRequest::default(), LOOK_TIMEOUT).await {
                Ok(_) => return self.found(id, connection),
                Err(ConnectionError::Timeout { .. }) => return false,
                Err(_) => drop(answer.send_replace(Process::Closing)),
            }
        }
        let client_id = format!("broker-{}", self.context.config.node_id);
        for _ in 0..ATTEMPTS {
            match self.peers.connect(id, client_id.clone(), LOOK_TIMEOUT).await {
                Ok(connection) => return self.found(id, connection),
                Err(PeerError::Connection(error)) if error.has_no_process() => return self.refused(id),
                // A process that ends closes its connections some milliseconds before its listeners.
                Err(PeerError::Connection(error)) if is_reset(&error) => {
                    answer.send_replace(Process::Closing);
                    time::sleep(ATTEMPT_PAUSE).await;
                }
                Err(_) => return false,
            }
        }
        false
    }

    fn found(&self, id: i32, connection: Connection) -> bool {
        if let Some(look) = self.looks.lock().get_mut(&id) {
            (look.refused, look.connection) = (None, Some(connection));
        }
        false
    }

    fn refused(&self, id: i32) -> bool {
        let (now_ms, epoch) =
            (time::monotonic_ms(), self.context.image().cluster.broker(id).map(|broker| broker.epoch));
        let mut looks = self.looks.lock();
        let (Some(look), Some(epoch)) = (looks.get_mut(&id), epoch) else { return false };
        // The refused connection may belong to an earlier process of the broker.
        let (_, since_ms) = look.refused.filter(|(of, _)| *of == epoch).unwrap_or((epoch, now_ms));
        look.refused = Some((epoch, since_ms));
        now_ms < since_ms + LOST_MS
    }
}

/// Whether a task still waits for the answer.
fn is_pending(process: &watch::Receiver<Process>) -> bool {
    !process.borrow().is_known() && process.has_changed().is_ok()
}

/// Whether the host accepted a connection and ended it at once.
fn is_reset(error: &ConnectionError) -> bool {
    match error {
        ConnectionError::Lost { .. } => true,
        ConnectionError::Connect { source, .. } => source.kind() == ErrorKind::ConnectionReset,
        _ => false,
    }
}
