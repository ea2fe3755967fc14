//! Closes connections that are idle, stalled, or send a frame too slowly.
//!
//! A connection stores its state in atomics. One task per broker checks all connections every few seconds, so requests
//! arm no timers, and 10,000 idle connections cost one short loop.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU8, Ordering};
use std::task::{Poll, Waker};
use std::time::Duration;

use ottla_env::collections::HashMap;
use ottla_env::memory::Pool;
use ottla_env::time;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::connection_counts::Peers;
use super::listener_traffic::{ListenerCounts, ListenerTraffic, Software};
use super::memory_waits::MemoryWaits;
use super::old_clients::OldClients;
use super::read_buffer::ParkedBuffer;
use crate::client_traffic::{Client, ClientTraffic, Meter};
use crate::context::ConnectionInfo;
use crate::quota::NAME_BYTES_MAX;
use crate::topic_clients::{MAX_SOFTWARE_BYTES, truncated};
use ottla_env::log_limit::LogLimit;

/// Interval between two checks of all connections.
const PERIOD: Duration = Duration::from_secs(5);
/// Longest time without progress while a response is sent and memory is scarce. Also the time that a frame gets on top
/// of `MIN_RATE`.
pub const STALL_MS: i64 = 30_000;
/// Time for the first request of a connection, if others wait for its place.
const SILENT_MS: i64 = 1_000;
/// Time for the next request of a connection, if others wait for its place. Consumers and members of groups ask more
/// often.
const UNUSED_MS: i64 = 5_000;
/// Time after which an idle connection loses its read buffer.
const KEEP_BUFFER_MS: i64 = 3_000;
/// Lowest rate at which a frame must arrive, in bytes per millisecond.
const MIN_RATE: i64 = 16;

/// Activity of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Phase {
    /// Waiting for the first byte of a frame.
    Idle = 0,
    /// Reading a frame. [`ConnectionState::frame_awaited`] sets the deadline.
    Reading = 1,
    /// Waiting for the client to read a response.
    Writing = 2,
    /// Waiting for a handler, without a time limit.
    Working = 3,
    /// Waiting for a handler, and reading nothing: the client may have gone.
    Full = 4,
    /// The connection has only fetches that wait for records. If it closes, the client repeats them without a loss.
    Fetching = 5,
    /// Closed by `ConnectionState::close_if_idle`. The connection handles no request that arrives later.
    Closed = 6,
}

/// Whether nothing happens on a connection in this phase.
fn is_unused(phase: u8) -> bool {
    phase == Phase::Idle as u8 || phase == Phase::Full as u8
}

/// Time limits of connections, in milliseconds; negative for none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimeLimits {
    /// Longest time without a request.
    pub idle_ms: i64,
    /// Longest time in which a client reads nothing of a response.
    pub stall_ms: i64,
}

impl TimeLimits {
    /// `connections.max.idle.ms` applies to responses too, as in Kafka: consumers read at the speed of their
    /// application. While memory is scarce, a client that reads nothing has [`STALL_MS`].
    #[must_use]
    pub fn new(max_idle_ms: i64, is_memory_scarce: bool) -> Self {
        Self { idle_ms: max_idle_ms, stall_ms: if is_memory_scarce { STALL_MS } else { max_idle_ms } }
    }
}

/// State of a connection that the reaper and the connection share.
#[derive(Debug)]
pub struct ConnectionState {
    opened_ms: i64,
    phase: AtomicU8,
    /// Monotonic time of the last byte, or of the start of the phase.
    since_ms: AtomicI64,
    /// Monotonic time by which the current frame must be complete.
    frame_due_ms: AtomicI64,
    /// Monotonic time by which the client must have authenticated.
    authentication_due_ms: AtomicI64,
    /// Whether the client has sent a whole request.
    has_asked: AtomicBool,
    /// The limit toward which the connection counts.
    peers: Mutex<Peers>,
    /// Whether it is a client that waits in the reserve.
    is_queued: AtomicBool,
    /// Whether a broker or a controller has sent requests on it.
    serves_node: AtomicBool,
    /// Whether it is served without a broker, as on a controller listener.
    is_of_controller: AtomicBool,
    closed: AtomicBool,
    close: Notify,
    /// Read buffer of an idle connection. The reaper frees it.
    pub(super) parked: ParkedBuffer,
    /// For metrics; `None` during the TLS handshake.
    software: Mutex<Option<Arc<Software>>>,
    pub(super) meter: Arc<Meter>,
}

impl ConnectionState {
    fn new() -> Self {
        Self {
            opened_ms: time::monotonic_ms(),
            phase: AtomicU8::new(Phase::Idle as u8),
            since_ms: AtomicI64::new(time::monotonic_ms()),
            frame_due_ms: AtomicI64::new(i64::MAX),
            authentication_due_ms: AtomicI64::new(i64::MAX),
            has_asked: AtomicBool::new(false),
            peers: Mutex::new(Peers::Clients),
            is_queued: AtomicBool::new(false),
            serves_node: AtomicBool::new(false),
            is_of_controller: AtomicBool::new(false),
            closed: AtomicBool::new(false),
            close: Notify::new(),
            parked: ParkedBuffer::default(),
            software: Mutex::default(),
            meter: Arc::default(),
        }
    }

    /// Enters `phase` and restarts its clock.
    pub fn enter(&self, phase: Phase) {
        self.phase.store(phase as u8, Ordering::Relaxed);
        self.since_ms.store(time::monotonic_ms(), Ordering::Relaxed);
    }

    /// Restarts the clock of the phase, because the client read or sent bytes.
    pub fn progress(&self) {
        self.since_ms.store(time::monotonic_ms(), Ordering::Relaxed);
    }

    /// Sets the deadline for the missing `size` bytes of a frame.
    pub fn frame_awaited(&self, size: usize) {
        let size = i64::try_from(size).unwrap_or(i64::MAX);
        self.frame_due_ms.store(time::monotonic_ms().saturating_add(STALL_MS + size / MIN_RATE), Ordering::Relaxed);
    }

    /// Clears the deadline, because the frame is complete.
    pub fn frame_not_awaited(&self) {
        self.frame_due_ms.store(i64::MAX, Ordering::Relaxed);
    }

    /// Notes that a whole request has arrived.
    pub fn asked(&self) {
        self.has_asked.store(true, Ordering::Relaxed);
    }

    /// Notes whose place the connection has.
    pub(super) fn admitted(&self, peers: Peers) {
        *self.peers.lock() = peers;
        self.is_queued.store(false, Ordering::Relaxed);
    }

    pub(super) fn peers(&self) -> Peers {
        *self.peers.lock()
    }

    /// Notes that a connection in the reserve belongs to a client, and may be closed for a new one.
    pub(super) fn queued(&self) {
        self.is_queued.store(true, Ordering::Relaxed);
    }

    /// Notes that the connection may outlive the broker of this node.
    pub(super) fn of_controller(&self) {
        self.is_of_controller.store(true, Ordering::Relaxed);
    }

    /// Notes the client, as far as it is known.
    #[cold]
    pub(super) fn identified(&self, info: &ConnectionInfo, client_id: &[u8]) {
        *self.software.lock() = Some(Arc::new(Software::of(info)));
        if info.listener.is_controller {
            return;
        }
        let text = |text: &str, max| String::from_utf8_lossy(truncated(text.as_bytes(), max)).into_owned();
        let [library, version] = <[&str; 2]>::from(info.software()).map(|part| text(part, MAX_SOFTWARE_BYTES));
        let client = Client {
            user: Some(text(&info.principal.to_string(), NAME_BYTES_MAX)),
            host: Some(info.peer.ip().to_canonical()),
            id: Some(String::from_utf8_lossy(client_id).into_owned()),
            software: (!library.is_empty()).then(|| format!("{library} {version}")),
        };
        self.meter.identify(client, info.is_authenticated());
    }

    /// Notes that a node sends requests on the connection.
    pub(super) fn of_node(&self) {
        self.serves_node.store(true, Ordering::Relaxed);
    }

    /// Sets the deadline of the authentication, or clears it.
    pub fn authentication_awaited(&self, timeout: Option<Duration>) {
        let due_ms = timeout.and_then(|timeout| i64::try_from(timeout.as_millis()).ok());
        let due_ms = due_ms.map_or(i64::MAX, |timeout_ms| time::monotonic_ms().saturating_add(timeout_ms));
        self.authentication_due_ms.store(due_ms, Ordering::Relaxed);
    }

    /// Pauses the deadline until the returned value is dropped, because the broker does not read from the connection.
    pub(super) fn pause_frame_deadline(&self) -> PausedDeadline<'_> {
        let due_ms = self.frame_due_ms.swap(i64::MAX, Ordering::Relaxed);
        PausedDeadline { state: self, left_ms: due_ms.saturating_sub(time::monotonic_ms()) }
    }

    /// Resolves once [`Self::close`] was called.
    pub async fn closing(&self) {
        let mut notified = pin!(self.close.notified());
        let mut registered: Option<Waker> = None;
        // A connection polls this at every wake-up, and polling `notified` takes a mutex.
        poll_fn(|cx| {
            if self.closed.load(Ordering::SeqCst) {
                return Poll::Ready(());
            }
            if registered.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
                return Poll::Pending;
            }
            registered = Some(cx.waker().clone());
            notified.as_mut().poll(cx)
        })
        .await;
    }

    /// Makes the connection close.
    pub fn close(&self) {
        self.closed.store(true, Ordering::SeqCst);
        self.close.notify_waiters();
    }

    /// Closes the connection if its client has authenticated and loses no request. Returns whether it closes.
    pub(crate) fn close_if_idle(&self) -> bool {
        let is_open =
            self.has_asked.load(Ordering::Relaxed) && self.authentication_due_ms.load(Ordering::Relaxed) == i64::MAX;
        let ends = |phase: Phase| {
            let (closed, order) = (Phase::Closed as u8, Ordering::Relaxed);
            self.phase.compare_exchange(phase as u8, closed, Ordering::AcqRel, order).is_ok()
        };
        if is_open && (ends(Phase::Idle) || ends(Phase::Fetching)) {
            self.close();
        }
        self.closed.load(Ordering::Relaxed)
    }

    /// Ends the wait for a request, before it is handled. Returns false if [`Self::close_if_idle`] was first.
    pub(super) fn resume(&self) -> bool {
        self.phase.swap(Phase::Working as u8, Ordering::AcqRel) != Phase::Closed as u8
    }

    /// The reason to close the connection at `now_ms`, if there is one.
    fn overdue(&self, now_ms: i64, limits: TimeLimits) -> Option<&'static str> {
        let exceeds = |ms: i64, limit_ms: i64| limit_ms >= 0 && ms > limit_ms;
        let still_ms = now_ms.saturating_sub(self.since_ms.load(Ordering::Relaxed));
        let phase = self.phase.load(Ordering::Relaxed);
        if is_unused(phase) && exceeds(still_ms, limits.idle_ms) {
            return Some("no request for connections.max.idle.ms");
        }
        // Checked in every phase: a partial frame expires even while a fetch of the connection waits.
        if now_ms > self.frame_due_ms.load(Ordering::Relaxed) {
            return Some("the client sent a request too slowly");
        }
        if now_ms > self.authentication_due_ms.load(Ordering::Relaxed) {
            return Some("the client did not authenticate in time");
        }
        (phase == Phase::Writing as u8 && exceeds(still_ms, limits.stall_ms))
            .then_some("the client is not reading its responses")
    }
}

/// The deadline of a frame while it does not run. Continues with the time left when dropped.
pub(super) struct PausedDeadline<'a> {
    state: &'a ConnectionState,
    left_ms: i64,
}

impl Drop for PausedDeadline<'_> {
    fn drop(&mut self) {
        self.state.frame_due_ms.store(time::monotonic_ms().saturating_add(self.left_ms), Ordering::Relaxed);
    }
}

/// All open connections.
#[derive(Debug, Default)]
pub struct Connections {
    /// Log lines about invalid requests.
    pub(super) invalid_requests: LogLimit,
    pub(super) old_clients: OldClients,
    pub(crate) memory_waits: MemoryWaits,
    /// Oversized frames that wait for their turn. Only closing another such frame can help them.
    pub(super) oversized_waits: MemoryWaits,
    open: Mutex<HashMap<u64, Arc<ConnectionState>>>,
    listeners: Mutex<BTreeMap<String, Arc<ListenerTraffic>>>,
    traffic: Mutex<ClientTraffic>,
}

impl Connections {
    /// Registers a connection.
    pub fn add(&self, id: u64) -> Arc<ConnectionState> {
        let state = Arc::new(ConnectionState::new());
        self.open.lock().insert(id, Arc::clone(&state));
        state
    }

    /// Removes a connection.
    pub fn remove(&self, id: u64) {
        let state = self.open.lock().remove(&id);
        state.inspect(|state| self.collect(&state.meter));
    }

    /// Adds the counts of a connection to those of its client.
    pub(super) fn collect(&self, meter: &Meter) {
        self.traffic.lock().collect(meter, time::monotonic_ms());
    }

    fn meters(&self) -> Vec<Arc<Meter>> {
        self.open.lock().values().map(|state| Arc::clone(&state.meter)).collect()
    }

    fn collect_all(&self, now_ms: i64) {
        let meters = self.meters();
        let mut traffic = self.traffic.lock();
        meters.iter().filter(|meter| meter.is_authenticated()).for_each(|meter| traffic.collect(meter, now_ms));
        traffic.expire(now_ms);
    }

    /// The traffic of the last minute, as a JSON object for each client.
    pub(crate) fn client_traffic(&self, now_ms: i64) -> Vec<String> {
        let meters = self.meters();
        self.traffic.lock().describe(&meters, now_ms)
    }

    /// Number of open connections.
    #[must_use]
    pub fn len(&self) -> usize {
        self.open.lock().len()
    }

    /// Whether no connection is open.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The counters of a listener.
    pub(super) fn of_listener(&self, name: &str) -> Arc<ListenerTraffic> {
        Arc::clone(self.listeners.lock().entry(name.to_owned()).or_default())
    }

    /// The counts of each listener.
    pub(crate) fn listener_counts(&self) -> Vec<(String, ListenerCounts)> {
        self.listeners.lock().iter().map(|(name, traffic)| (name.clone(), traffic.counts())).collect()
    }

    /// The client library of each open connection.
    pub(crate) fn software(&self) -> Vec<Arc<Software>> {
        self.open.lock().values().filter_map(|state| state.software.lock().clone()).collect()
    }

    /// Closes all connections.
    pub fn close_all(&self) {
        for state in self.open.lock().values() {
            state.close();
        }
    }

    /// Closes the connections of the broker, but not those of the controller. Returns how many have not ended yet.
    pub(crate) fn close_those_of_broker(&self) -> usize {
        let open = self.open.lock();
        let of_broker = open.values().filter(|state| !state.is_of_controller.load(Ordering::Relaxed));
        of_broker.inspect(|state| state.close()).count()
    }

    /// Closes the connections of clients that wait for no response. Returns whether other clients do.
    pub(crate) fn close_idle_clients(&self) -> bool {
        let mut others_wait = false;
        for state in self.of_clients() {
            others_wait |= state.has_asked.load(Ordering::Relaxed) && !state.close_if_idle();
        }
        others_wait
    }

    /// The connections of clients.
    pub(crate) fn of_clients(&self) -> Vec<Arc<ConnectionState>> {
        let is_of_node =
            |state: &ConnectionState| state.peers() == Peers::Nodes || state.serves_node.load(Ordering::Relaxed);
        self.open.lock().values().filter(|state| !is_of_node(state)).map(Arc::clone).collect()
    }

    /// Closes a connection for a new one of `peers` that waits for a place: the one that has been open longest without
    /// any request. If the process is full, it may also be the one that has been idle longest: its client connects
    /// again when it needs to. `max.connections` alone closes no client, as in Apache Kafka.
    pub(super) fn make_room(&self, now_ms: i64, peers: Peers, is_process_full: bool) {
        let open = self.open.lock();
        // A connection that has sent nothing can be closed soon, which is better than closing one of a broker.
        let has_silent = open.values().any(|s| s.peers() == peers && !s.has_asked.load(Ordering::Relaxed));
        let rank = |state: &Arc<ConnectionState>| {
            let still_ms = now_ms.saturating_sub(state.since_ms.load(Ordering::Relaxed));
            let is_silent = !state.has_asked.load(Ordering::Relaxed);
            let is_idle = is_unused(state.phase.load(Ordering::Relaxed));
            let may_go = is_silent && still_ms > SILENT_MS || is_process_full && is_idle && still_ms > UNUSED_MS;
            // Any client can use the client ID of a broker, but cannot fetch as a follower.
            let is_unproven =
                !is_silent && !state.serves_node.load(Ordering::Relaxed) && now_ms - state.opened_ms > UNUSED_MS;
            let may_go = may_go
                || state.is_queued.load(Ordering::Relaxed)
                || peers == Peers::Reserve && is_unproven && !has_silent;
            let has_place = state.peers() == peers;
            (may_go && has_place && !state.closed.load(Ordering::Relaxed)).then_some((is_silent, still_ms))
        };
        let unused = open.values().filter_map(|state| Some((rank(state)?, state))).max_by_key(|(rank, _)| *rank);
        if let Some((_, unused)) = unused {
            tracing::debug!("closing an idle connection: the connection limit has been reached");
            unused.close();
        }
    }

    /// Closes the connections that exceeded a limit, and frees the read buffers of idle ones.
    pub fn reap(&self, now_ms: i64, limits: TimeLimits) {
        for state in self.open.lock().values() {
            if let Some(cause) = state.overdue(now_ms, limits) {
                tracing::debug!(cause, "closing a connection");
                state.close();
            } else if now_ms.saturating_sub(state.since_ms.load(Ordering::Relaxed)) > KEEP_BUFFER_MS {
                // The connection allocates a new one with its next request.
                state.parked.free();
            }
        }
    }
}

/// Checks all connections every `PERIOD`.
pub async fn run(connections: Arc<Connections>, memory: Pool, max_idle_ms: i64) {
    let mut was_exhausted = false;
    loop {
        time::sleep(PERIOD).await;
        let is_exhausted = connections.memory_waits.is_exhausted(time::monotonic_ms());
        if is_exhausted && !was_exhausted {
            tracing::warn!(
                event = "request_memory_exhausted",
                used = memory.used(),
                limit = memory.limit(),
                "requests are waiting for memory: queued.max.request.bytes has been reached"
            );
        }
        was_exhausted = is_exhausted;
        connections.reap(time::monotonic_ms(), TimeLimits::new(max_idle_ms, memory.is_scarce()));
        connections.collect_all(time::monotonic_ms());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A crowd of connections that send nothing, or one request each, kept clients out.
    #[test]
    fn a_connection_that_is_not_used_gives_way() {
        let connections = Connections::default();
        let open = [1, 2, 3, 4, 5, 6].map(|id| connections.add(id));
        let [used, idle, working, oldest, newer, newest] = &open;
        [used, idle, working].into_iter().for_each(|state| state.asked());
        working.enter(Phase::Working);
        let now_ms = time::monotonic_ms();
        let ages_ms = [4_000, 9_000, 9_000, 5_000, 3_000, 0];
        for (state, age_ms) in open.iter().zip(ages_ms) {
            state.since_ms.store(now_ms - age_ms, Ordering::Relaxed);
        }
        let node = connections.add(7);
        node.admitted(Peers::Nodes);
        node.since_ms.store(now_ms - 10_000, Ordering::Relaxed);
        let mut closed = Vec::new();
        for is_process_full in [false, false, false, true, true] {
            connections.make_room(now_ms, Peers::Clients, is_process_full);
            closed.push([oldest, newer, idle, used, newest, working].map(|state| state.closed.load(Ordering::Relaxed)));
        }
        assert_eq!(closed[0], [true, false, false, false, false, false], "the oldest without any request");
        assert_eq!(closed[2], [true, true, false, false, false, false], "max.connections closes no client");
        assert_eq!(closed[4], [true, true, true, false, false, false], "others are in use, or have just been opened");
        working.phase.store(Phase::Full as u8, Ordering::Relaxed);
        connections.make_room(now_ms, Peers::Clients, true);
        assert!(working.closed.load(Ordering::Relaxed), "its client may have gone");
        assert!(!node.closed.load(Ordering::Relaxed), "its place would help no client");
        connections.make_room(now_ms, Peers::Nodes, false);
        assert!(node.closed.load(Ordering::Relaxed));
    }

    /// If the connection closed between the append and the response, the producer sent the records twice.
    #[test]
    fn a_connection_closes_between_two_requests_alone() {
        let state = ConnectionState::new();
        state.enter(Phase::Idle);
        assert!(!state.close_if_idle(), "the client has just connected");
        state.asked();
        state.authentication_awaited(Some(Duration::from_secs(10)));
        assert!(!state.close_if_idle(), "it authenticates");
        state.authentication_awaited(None);
        assert!(state.resume());
        assert!(!state.close_if_idle(), "a request is handled");
        state.enter(Phase::Fetching);
        assert!(state.close_if_idle());
        assert!(!state.resume(), "the next request is not handled");
    }

    #[test]
    fn each_phase_has_its_own_time_limit() {
        let state = ConnectionState::new();
        let limits = TimeLimits::new(600_000, false);
        state.enter(Phase::Idle);
        let t = state.since_ms.load(Ordering::Relaxed);
        assert!(state.overdue(t + 600_000, limits).is_none());
        assert!(state.overdue(t + 600_001, limits).is_some());
        assert!(state.overdue(t + i64::MAX / 2, TimeLimits::new(-1, false)).is_none(), "-1 disables the limit");
        state.enter(Phase::Working);
        assert!(state.overdue(t + 10_000_000, limits).is_none());
        state.frame_awaited(160_000);
        let due = state.frame_due_ms.load(Ordering::Relaxed);
        assert!(state.overdue(due, limits).is_none());
        assert!(state.overdue(due + 1, limits).is_some(), "a partial frame after a request that waits");
        let paused = state.pause_frame_deadline();
        assert!(state.overdue(due + 1, limits).is_none(), "the broker waits for memory");
        drop(paused);
        assert!((due..due + 10_000).contains(&state.frame_due_ms.load(Ordering::Relaxed)));
        state.frame_not_awaited();
        state.authentication_awaited(Some(Duration::from_secs(10)));
        let now_ms = time::monotonic_ms();
        assert!(state.overdue(now_ms, limits).is_none() && state.overdue(now_ms + 10_001, limits).is_some());
        state.authentication_awaited(None);
        state.enter(Phase::Writing);
        let t = state.since_ms.load(Ordering::Relaxed);
        assert!(state.overdue(t + 600_000, limits).is_none(), "a slow application");
        assert!(state.overdue(t + 600_001, limits).is_some(), "a response that the client does not read");
        let limits = TimeLimits::new(600_000, true);
        assert!(state.overdue(t + STALL_MS, limits).is_none());
        assert!(state.overdue(t + STALL_MS + 1, limits).is_some(), "memory is scarce");
    }
}
