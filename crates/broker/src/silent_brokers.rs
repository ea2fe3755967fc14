//! Closes idle connections of clients when another broker is paused or unreachable, so that clients refresh their
//! metadata.
//!
//! ```text
//!   broker silent ──> controller fences it ──> no answer to this broker either ──> close each connection of a client
//!   client: its connection to the silent broker is open, and its requests wait      while it is idle
//!           a connection to this broker closes ──> refreshes its metadata ──> connects to the new leaders
//! ```
//! If a broker's process has ended, its host resets the connections, so this module does nothing. Clients open a closed
//! connection again at once, and lose no request, because none is in flight.
//!
//! librdkafka needs two metadata responses after the election:
//!
//! 1. One that still lists the silent broker. If it is missing, librdkafka ends its handle of this broker while it
//!    moves the partitions to the next leaders, and often forgets these leaders again.
//! 2. One without the silent broker, after `LISTED_MS`. librdkafka then sends the requests again that still wait.
//!
//! librdkafka asks any broker to which it is connected, also the silent one, and asks again only when another
//! connection closes. So the brokers close connections in several rounds.

use std::collections::BTreeMap;
use std::fmt;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::ConnectionError;
use ottla_env::{task, time};
use ottla_metadata::image::MetadataImage;
use ottla_metadata::{MetadataDelta, MetadataPublisher};
use parking_lot::Mutex;

use crate::broker::Broker;
use crate::broker_context::BrokerContext;
use crate::network::closing::close_idle;
use crate::network::reaper::Connections;
use crate::peers::PeerError;

/// Longest wait for an answer of the fenced broker.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(50);
/// Time for which metadata responses list a lost broker after its partitions have moved, in milliseconds.
const LISTED_MS: i64 = 300;
/// Brokers close connections in turns, because a client needs an open connection to refresh its metadata at once. The
/// brokers after the first ones begin together.
const STAGGER: Duration = Duration::from_millis(150);
const STAGGERED_MAX: usize = 3;
/// Start of each round of a broker, in milliseconds. With two live brokers, every second client asks the silent one in
/// each of them. Later rounds leave librdkafka time to connect again: its pauses double.
const ROUNDS_MS: &[u64] = &[0, 300, 600];
/// The same with more live brokers than these. Clients seldom ask the silent one then.
const FEW_BROKERS: usize = 3;
const ROUNDS_OF_MANY_MS: &[u64] = &[0, 600];
/// One more round, also if the broker is back by then. A transaction of librdkafka that waits for the silent broker
/// looks for its group's coordinator only when a connection changes, and not within the first second.
const LAST_ROUND_MS: u64 = 1_500;
/// Connections that are busy for this time stay open in this round.
const BUSY: Duration = Duration::from_millis(100);

/// Brokers that ended or fell silent, and the monotonic time until which metadata responses list them. Otherwise
/// librdkafka could lose the next leaders of their partitions for half a second.
#[derive(Debug, Default)]
pub(crate) struct Silences(Mutex<BTreeMap<i32, i64>>);

impl Silences {
    /// Whether metadata responses list this fenced broker.
    pub(crate) fn lists(&self, id: i32) -> bool {
        let silences = self.0.lock();
        silences.get(&id).is_some_and(|until_ms| time::monotonic_ms() < *until_ms)
    }

    /// Returns the time until which the broker is listed.
    pub(crate) fn begin(&self, id: i32) -> i64 {
        let until_ms = time::monotonic_ms() + LISTED_MS;
        self.0.lock().insert(id, until_ms);
        until_ms
    }
}

/// Closes idle connections of clients after another broker fell silent.
pub struct SilentBrokers {
    context: Arc<BrokerContext>,
    silences: Arc<Silences>,
    connections: Arc<Connections>,
}

impl fmt::Debug for SilentBrokers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SilentBrokers").field("context", &self.context).finish_non_exhaustive()
    }
}

impl SilentBrokers {
    /// For the clients of a broker.
    #[must_use]
    pub fn new(broker: &Broker) -> Self {
        Self {
            context: Arc::clone(&broker.context),
            silences: Arc::clone(&broker.silences),
            connections: Arc::clone(&broker.server.connections),
        }
    }
}

impl MetadataPublisher for SilentBrokers {
    fn name(&self) -> &str {
        "silent brokers"
    }

    fn publish(&self, delta: &MetadataDelta, image: &Arc<MetadataImage>) {
        for id in delta.brokers() {
            let Some(broker) = delta.base().cluster.broker(*id).filter(|broker| !broker.fenced) else { continue };
            let now = image.cluster.broker(*id);
            if *id == self.context.config.node_id || now.is_some_and(|now| !now.fenced) {
                continue;
            }
            self.connections.lost_broker(time::monotonic_ms());
            if !broker.in_controlled_shutdown && now.is_some() {
                self.silences.begin(*id);
                let (context, silences) = (Arc::clone(&self.context), Arc::clone(&self.silences));
                let closing = close_connections(context, silences, Arc::clone(&self.connections), *id);
                task::spawn("clients of a silent broker", closing);
            }
        }
    }
}

async fn close_connections(
    context: Arc<BrokerContext>,
    silences: Arc<Silences>,
    connections: Arc<Connections>,
    silent: i32,
) {
    let client_id = format!("broker-{}", context.config.node_id);
    let answer = context.peers.connect(silent, client_id, ANSWER_TIMEOUT).await;
    // If the broker answers, or its host refuses connections, clients detect it without help.
    if !answer.is_err_and(|error| is_silence(&error)) {
        return;
    }
    let listed_until_ms = silences.begin(silent);
    let image = context.image();
    let active: Vec<i32> = image.cluster.brokers.values().filter(|b| b.is_active()).map(|b| b.id).collect();
    let before = active.iter().filter(|id| **id < context.config.node_id).count();
    let rounds_ms = if active.len() > FEW_BROKERS { ROUNDS_OF_MANY_MS } else { ROUNDS_MS };
    tracing::info!(
        event = "clients_told",
        broker = silent,
        "a fenced broker does not answer; closing idle connections so that clients refresh their metadata"
    );
    let first = time::Instant::now() + STAGGER * before.min(STAGGERED_MAX) as u32;
    for round_ms in rounds_ms.iter().chain([&LAST_ROUND_MS]) {
        let start = first + Duration::from_millis(*round_ms);
        time::sleep(start.saturating_duration_since(time::Instant::now())).await;
        let is_silent = context.image().cluster.broker(silent).is_some_and(|broker| broker.fenced);
        if is_silent || *round_ms == LAST_ROUND_MS {
            close_idle(connections.without_metadata_since(listed_until_ms), BUSY).await;
        }
    }
}

/// Whether neither a process nor its host answers.
fn is_silence(error: &PeerError) -> bool {
    let PeerError::Connection(error) = error else { return false };
    let unreachable = [ErrorKind::HostUnreachable, ErrorKind::NetworkUnreachable, ErrorKind::TimedOut];
    match error {
        ConnectionError::ConnectTimeout { .. } | ConnectionError::Timeout { .. } => true,
        ConnectionError::Connect { source, .. } => unreachable.contains(&source.kind()),
        _ => false,
    }
}
