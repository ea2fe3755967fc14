//! Notices that the process of a broker has ended or stands still, long before its session expires.
//!
//! ```text
//!   image ──unfenced brokers──> one task for each ──connection──> listener of the broker
//!   event loop <──BrokerProcess── closed, and then refused ──┘ │
//!              <──BrokerProcess── no answer ──── answer_times ─┘
//! ```
//! Every controller holds a connection to each unfenced broker, also while another controller is active: after an
//! election the new one knows which brokers ended with the old one. A connection that closes proves nothing, since
//! brokers close idle ones. A host that refuses the next connections has no process that listens. Only a broker that
//! accepted one before counts, because a firewall may refuse all.
//!
//! A broker of Ottla also answers an ApiVersions request ten times a second. One that stops answering on an open
//! connection while others answer, and sends no heartbeats either, counts as ended until it answers again
//! ([`AnswerTimes`] has the limits). A new connection does not prove that the broker runs, until its first response:
//! the broker accepts it only after others have closed. Apache Kafka's brokers may stand still for their garbage
//! collection: there the session has to expire. The same holds for listeners with TLS if this node is only a
//! controller, because it has no certificates for them.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::error::has_no_process;
use ottla_env::net::{self, TcpStream};
use ottla_env::{task, time};
use ottla_metadata::MetadataLoader;
use ottla_metadata::image::{BrokerRegistration, Endpoint};
use ottla_security::{ClientSecurity, Transport};
use tokio::sync::{mpsc, watch};

use crate::answer_times::AnswerTimes;
use crate::commands::Command;
use crate::event_loop::ActiveController;
use crate::load_task::Loaded;
use crate::sessions::Process;

/// Pause between two refused connections before the process counts as ended. A broker that stops in order keeps its
/// connections during its controlled shutdown.
const CONFIRM: Duration = Duration::from_millis(10);

/// Pause between attempts to connect to a broker that cannot be reached.
const RETRY: Duration = Duration::from_secs(1);

/// First pause after a connection that closed at once. The pause doubles up to [`RETRY`].
const SHORT_PAUSE: Duration = Duration::from_millis(2);

/// Longest wait for a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Attempts to connect after a connection has closed, with [`QUICK_TIMEOUT`] and without [`RETRY`] between them. A
/// listener that is closing resets a new connection, or drops its first packet, which TCP repeats after a second.
const QUICK_ATTEMPTS: u32 = 3;
const QUICK_TIMEOUT: Duration = Duration::from_millis(30);

/// Interval of the active controller's requests to a broker of Ottla.
const PING: Duration = Duration::from_millis(100);

/// Interval of the requests of other controllers. They need to know silent brokers when they become active.
const PASSIVE_PING: Duration = Duration::from_millis(300);

/// Each watched broker adds this much to the intervals, so that a large cluster does not keep its controllers busy.
const PING_OF_EACH: Duration = Duration::from_millis(1);

/// ApiVersions version 0 without a client id, which needs no authentication.
const API_VERSIONS: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 0, 0xff, 0xff];

/// Bytes of a response that are read at a time.
const RESPONSE_MAX: usize = 4096;

/// Security protocols on which a request needs no TLS: PLAINTEXT and SASL_PLAINTEXT.
const WITHOUT_TLS: [i16; 2] = [0, 2];

/// A registration that is watched: broker id and broker epoch.
type Watched = (i32, i64);

/// How this node reaches brokers.
#[derive(Debug, Clone)]
pub(crate) struct BrokerAccess {
    pub(crate) node_id: i32,
    /// `inter.broker.listener.name`. A load balancer may stand before other listeners.
    pub(crate) listener: String,
    /// TLS of that listener; `None` if it has none, or if this node is no broker.
    pub(crate) security: Option<Arc<ClientSecurity>>,
}

impl BrokerAccess {
    fn endpoint<'a>(&self, broker: &'a BrokerRegistration) -> Option<&'a Endpoint> {
        broker.listeners.iter().find(|e| e.name == self.listener).or_else(|| broker.listeners.first())
    }

    /// Whether a broker answers requests of this node.
    fn is_answered(&self, broker: &BrokerRegistration, endpoint: &Endpoint) -> bool {
        let can_connect = WITHOUT_TLS.contains(&endpoint.security_protocol)
            || self.security.is_some() && endpoint.name == self.listener;
        broker.incarnation_id.is_custom() && can_connect
    }
}

/// Watches the brokers of the loaded image until the controller has ended.
pub(crate) async fn run(
    access: BrokerAccess,
    loader: Arc<MetadataLoader>,
    mut loaded: watch::Receiver<Loaded>,
    active: watch::Receiver<ActiveController>,
    commands: mpsc::WeakSender<Command>,
) {
    let mut watches: BTreeMap<Watched, watch::Sender<()>> = BTreeMap::new();
    let times = Arc::new(AnswerTimes::default());
    loop {
        let image = loader.current();
        let brokers = image.cluster.brokers.values().filter(|b| !b.fenced && b.id != access.node_id);
        let alive: BTreeMap<Watched, (&Endpoint, bool)> = brokers
            .filter_map(|b| {
                let endpoint = access.endpoint(b)?;
                Some(((b.id, b.epoch), (endpoint, access.is_answered(b, endpoint))))
            })
            .collect();
        // Dropping the sender ends the task.
        watches.retain(|watched, _| alive.contains_key(watched));
        for (watched, (endpoint, answers)) in alive {
            watches.entry(watched).or_insert_with(|| {
                let (running, ended) = watch::channel(());
                let security = access.security.clone().filter(|_| !WITHOUT_TLS.contains(&endpoint.security_protocol));
                let (endpoint, times) = (endpoint.clone(), Arc::clone(&times));
                let (active, commands) = (active.clone(), commands.clone());
                let watch = Watch { watched, endpoint, answers, security, times, active, commands };
                task::spawn("broker-watch", watch.run(ended));
                running
            });
        }
        if loaded.changed().await.is_err() {
            return;
        }
    }
}

/// The task of one broker.
struct Watch {
    watched: Watched,
    endpoint: Endpoint,
    /// Whether the broker answers requests on the connection.
    answers: bool,
    /// TLS of the listener, if the broker answers.
    security: Option<Arc<ClientSecurity>>,
    times: Arc<AnswerTimes>,
    active: watch::Receiver<ActiveController>,
    commands: mpsc::WeakSender<Command>,
}

impl Watch {
    async fn run(self, mut ended: watch::Receiver<()>) {
        tokio::select! {
            _ = ended.changed() => {}
            () = self.follow() => {}
        }
        self.times.forget(self.watched.0);
    }

    /// Returns when the controller has ended.
    async fn follow(&self) {
        let (mut was_reachable, mut refusals, mut short, mut quick) = (false, 0, 0_u32, 0);
        loop {
            match time::timeout(if quick > 0 { QUICK_TIMEOUT } else { CONNECT_TIMEOUT }, self.connect()).await {
                Ok(Ok(connection)) => {
                    let is_known = was_reachable || self.answers;
                    if (refusals > 1 || !is_known) && !self.report(Process::Running).await {
                        return;
                    }
                    (was_reachable, refusals, quick) = (true, 0, QUICK_ATTEMPTS);
                    let connected_ms = time::monotonic_ms();
                    if self.answers {
                        self.question(connection).await;
                        self.times.forget(self.watched.0);
                    } else {
                        until_closed(&connection).await;
                    }
                    // A process that ends closes its connections some milliseconds before its listeners. At
                    // max.connections.per.ip a broker accepts each connection and closes it at once.
                    let is_short = left(connected_ms + RETRY.as_millis() as i64).is_some();
                    short = if is_short { short + 1 } else { 0 };
                    if is_short {
                        time::sleep((SHORT_PAUSE * (1 << short.min(9))).min(RETRY)).await;
                    }
                    continue;
                }
                Ok(Err(e)) if has_no_process(&e) && was_reachable => refusals += 1,
                Ok(Err(_)) | Err(_) if quick > 0 => {
                    quick -= 1;
                    continue;
                }
                Ok(Err(_)) | Err(_) => refusals = 0,
            }
            if refusals == 2 && !self.report(Process::Ended).await {
                return;
            }
            time::sleep(if refusals == 1 { CONFIRM } else { RETRY }).await;
        }
    }

    async fn connect(&self) -> std::io::Result<TcpStream> {
        net::connect(&self.endpoint.host, self.endpoint.port).await
    }

    /// Sends requests until the connection closes, and reports when the broker is silent and when it answers again.
    async fn question(&self, connection: TcpStream) {
        let securing = async {
            match &self.security {
                Some(security) => security.secure(connection, &self.endpoint.host).await,
                None => Ok(Transport::from(connection)),
            }
        };
        let Ok(Ok(connection)) = time::timeout(CONNECT_TIMEOUT, securing).await else { return };
        let ((broker, _), mut has_answered) = (self.watched, false);
        let mut buffer = Vec::with_capacity(RESPONSE_MAX);
        loop {
            let asked_ms = time::monotonic_ms();
            if connection.write_all(&API_VERSIONS).await.is_err() {
                return;
            }
            if has_answered {
                self.times.asked(broker, asked_ms);
            }
            let Some(was_silent) = self.answer(&connection, &mut buffer).await else { return };
            self.times.answered(broker, time::monotonic_ms());
            // An earlier task may have reported a silence, before the broker was fenced. This controller would fence it
            // once more when it becomes active.
            if (was_silent || !has_answered) && !self.report(Process::Running).await {
                return;
            }
            has_answered = true;
            // A connection that closes ends the pause.
            while let Some(left) = left(asked_ms + self.interval().as_millis() as i64) {
                buffer.clear();
                if let Ok(Ok(0) | Err(_)) = time::timeout(left, read(&connection, &mut buffer)).await {
                    return;
                }
            }
        }
    }

    /// Waits for the answer to a request, and reports silence meanwhile. Returns whether the broker was silent; `None`
    /// when the connection has closed.
    async fn answer(&self, connection: &Transport, buffer: &mut Vec<u8>) -> Option<bool> {
        let ((broker, epoch), mut is_silent) = (self.watched, false);
        loop {
            let began_ms = time::monotonic_ms();
            buffer.clear();
            match time::timeout(PING, read(connection, buffer)).await {
                Ok(Ok(0) | Err(_)) => return None,
                Ok(Ok(_)) => return Some(is_silent),
                Err(_) => {}
            }
            let now_ms = time::monotonic_ms();
            self.times.woke_late(broker, now_ms - began_ms - PING.as_millis() as i64, now_ms);
            if let Some(since_ms) = self.times.silent_since(broker, epoch, now_ms) {
                is_silent = true;
                if !self.report(Process::Silent { since_ms }).await {
                    return None;
                }
            }
        }
    }

    fn interval(&self) -> Duration {
        let interval = if *self.active.borrow() == ActiveController::Local { PING } else { PASSIVE_PING };
        interval + PING_OF_EACH * self.times.watched()
    }

    /// Returns false when the controller has ended.
    async fn report(&self, process: Process) -> bool {
        let (broker, epoch) = self.watched;
        let Some(commands) = self.commands.upgrade() else { return false };
        commands.send(Command::BrokerProcess { broker, epoch, process }).await.is_ok()
    }
}

/// Time until then, if it has not come.
fn left(until_ms: i64) -> Option<Duration> {
    let left = until_ms - time::monotonic_ms();
    (left > 0).then(|| Duration::from_millis(left.unsigned_abs()))
}

/// Reads available bytes; 0 at the end of the stream.
async fn read(connection: &Transport, buffer: &mut Vec<u8>) -> std::io::Result<usize> {
    loop {
        connection.readable().await?;
        match connection.try_read_vec(buffer, RESPONSE_MAX) {
            Err(e) if e.kind() == ErrorKind::WouldBlock => {}
            read => return read,
        }
    }
}

/// Waits until the peer closes the connection. A broker sends nothing without a request.
async fn until_closed(connection: &TcpStream) {
    let mut buffer = [0; 64];
    while matches!(connection.read(&mut buffer).await, Ok(1..)) {}
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Cluster;

    /// The restart of a load balancer fenced all brokers behind it.
    #[test]
    fn brokers_are_watched_on_their_own_listener() {
        let cluster = Cluster::new(1);
        let mut broker = BrokerRegistration::clone(cluster.image.cluster.broker(1).expect("registered"));
        let own = broker.listeners[0].clone();
        broker
            .listeners
            .insert(0, Endpoint { name: "EXTERNAL".to_owned(), host: "balancer".to_owned(), ..own.clone() });
        let access = |listener: &str| BrokerAccess { node_id: 9, listener: listener.to_owned(), security: None };
        assert_eq!(access(&own.name).endpoint(&broker), Some(&own));
        assert_eq!(access("UNKNOWN").endpoint(&broker).map(|e| e.host.as_str()), Some("balancer"));
    }
}
