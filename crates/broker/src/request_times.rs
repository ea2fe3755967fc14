//! [`RequestTimes`]: how long requests take, for each API and stage. The stages are those of Kafka's `RequestMetrics`.
//!
//! ```text
//!   frame complete ─ queue ─> handler ─ local ─ remote ─> response ready ─ response queue ─> first byte ─ send ─> last byte
//!                             └── on the thread ┘ └ waiting for followers, records, members                 └ throttle ─> next
//! ```
//!
//! The service time leaves the waiting out: a fetch that waits for records is not slow.
//!
//! Recording takes no lock. Memory for an API is allocated by its first request.

use std::sync::OnceLock;
use std::task::Poll;

use ottla_env::time::Instant;
use ottla_metrics::{Distribution, Histogram, Window};
use ottla_protocol::api::ApiKey;
use parking_lot::Mutex;

/// APIs that have counters and times: those with a lower key.
pub(crate) const API_SLOTS: usize = 128;
/// The slot for the fetches of other nodes, after those of the APIs. The slot of Fetch has only those of consumers.
const FOLLOWER_SLOT: usize = API_SLOTS;
/// Number of stages.
const STAGES: usize = 8;

/// A stage of a request, with the name of its metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// The frame is complete, and waits for the connection's task.
    RequestQueue,
    /// A thread works on the request.
    Local,
    /// The request waits: for followers, for records, for members of its group.
    Remote,
    /// A quota mutes the connection after the response.
    Throttle,
    /// The response waits for those of earlier requests.
    ResponseQueue,
    /// The response is sent.
    ResponseSend,
    /// From the complete frame to the last byte of the response.
    Total,
    /// The total time without [`Self::Remote`]. Kafka has no metric for it.
    Service,
}

impl Stage {
    /// All stages.
    pub const ALL: [Self; STAGES] = [
        Self::RequestQueue,
        Self::Local,
        Self::Remote,
        Self::Throttle,
        Self::ResponseQueue,
        Self::ResponseSend,
        Self::Total,
        Self::Service,
    ];

    /// Name of the metric, in milliseconds.
    #[must_use]
    pub fn metric(self) -> &'static str {
        match self {
            Self::RequestQueue => "kafka_network_requestmetrics_requestqueuetimems",
            Self::Local => "kafka_network_requestmetrics_localtimems",
            Self::Remote => "kafka_network_requestmetrics_remotetimems",
            Self::Throttle => "kafka_network_requestmetrics_throttletimems",
            Self::ResponseQueue => "kafka_network_requestmetrics_responsequeuetimems",
            Self::ResponseSend => "kafka_network_requestmetrics_responsesendtimems",
            Self::Total => "kafka_network_requestmetrics_totaltimems",
            Self::Service => "ottla_requestmetrics_servicetimems",
        }
    }
}

/// The place of an API in a table with [`API_SLOTS`].
pub(crate) fn api_slot(api: ApiKey) -> Option<usize> {
    usize::try_from(api as i16).ok().filter(|slot| *slot < API_SLOTS)
}

/// The times of one API, in microseconds.
#[derive(Debug, Default)]
struct ApiTimes {
    stages: [Histogram; STAGES],
    /// Used by readers only.
    windows: Mutex<[Window; STAGES]>,
}

/// How long requests take, for each API and stage.
#[derive(Debug)]
pub struct RequestTimes(Box<[OnceLock<Box<ApiTimes>>]>);

impl Default for RequestTimes {
    fn default() -> Self {
        Self((0..=FOLLOWER_SLOT).map(|_| OnceLock::new()).collect())
    }
}

/// Distributions of one stage of an API, in microseconds.
#[derive(Debug, Clone, Default)]
pub struct StageTimes {
    /// All requests since the start.
    pub all: Distribution,
    /// Those of the last one or two minutes.
    pub recent: Distribution,
}

impl RequestTimes {
    fn record(&self, slot: Option<usize>, times_ns: [u64; STAGES]) {
        let Some(slot) = slot.and_then(|i| self.0.get(i)) else { return };
        let recorded = slot.get_or_init(Box::default);
        for (histogram, time_ns) in recorded.stages.iter().zip(times_ns) {
            histogram.record(time_ns / 1000);
        }
    }

    /// The times of a stage; `None` before the first request.
    #[must_use]
    pub fn of(&self, api: ApiKey, stage: Stage, now_ms: i64) -> Option<StageTimes> {
        if api != ApiKey::Fetch {
            return self.of_slot(api_slot(api)?, stage, now_ms);
        }
        let both = [false, true].into_iter().filter_map(|is_follower| self.of_fetches(is_follower, stage, now_ms));
        both.reduce(|a, b| StageTimes { all: a.all.plus(&b.all), recent: a.recent.plus(&b.recent) })
    }

    /// As [`Self::of`], for the fetches of either followers or consumers.
    pub(crate) fn of_fetches(&self, is_follower: bool, stage: Stage, now_ms: i64) -> Option<StageTimes> {
        self.of_slot(if is_follower { FOLLOWER_SLOT } else { api_slot(ApiKey::Fetch)? }, stage, now_ms)
    }

    fn of_slot(&self, slot: usize, stage: Stage, now_ms: i64) -> Option<StageTimes> {
        let recorded = self.0.get(slot)?.get()?;
        let all = recorded.stages.get(stage as usize)?.distribution();
        let recent = recorded.windows.lock().get_mut(stage as usize)?.recent(&all, now_ms);
        Some(StageTimes { all, recent })
    }
}

/// Measures one request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stopwatch {
    api: ApiKey,
    /// Whether another node sent the request.
    is_of_node: bool,
    /// When the frame was complete.
    received: Instant,
    /// When the handler was called.
    began: Instant,
    local_ns: u64,
    /// When the response was ready.
    ready: Instant,
}

impl Stopwatch {
    /// Starts before the handler is called.
    pub(crate) fn start(api: ApiKey, received: Instant) -> Self {
        let now = Instant::now();
        Self { api, is_of_node: false, received, began: now, local_ns: 0, ready: now }
    }

    /// Measures work of the handler.
    pub(crate) fn working<T>(&mut self, from: Instant, work: impl FnOnce() -> T) -> T {
        let done = work();
        self.ready = Instant::now();
        self.local_ns += self.ready.nanos_since(from);
        done
    }

    /// Measures the first part of the handler, from [`Self::start`] on.
    pub(crate) fn first<T>(&mut self, work: impl FnOnce() -> T) -> T {
        self.working(self.began, work)
    }

    /// Measures a poll of a handler that waits.
    pub(crate) fn poll<T>(&mut self, poll: impl FnOnce() -> Poll<T>) -> Poll<T> {
        self.working(Instant::now(), poll)
    }

    /// Notes whether the handler found that another node sent the request.
    pub(crate) fn answered(self, is_of_node: bool) -> Self {
        Self { is_of_node, ..self }
    }

    /// Records the request after its response was sent.
    pub(crate) fn record(&self, times: &RequestTimes, (sending, sent): (Instant, Instant), throttle_ms: i32) {
        let between = |from: Instant, to: Instant| to.nanos_since(from);
        let (remote, total) =
            (between(self.began, self.ready).saturating_sub(self.local_ns), between(self.received, sent));
        times.record(
            if self.is_of_node && self.api == ApiKey::Fetch { Some(FOLLOWER_SLOT) } else { api_slot(self.api) },
            [
                between(self.received, self.began),
                self.local_ns,
                remote,
                u64::try_from(throttle_ms).unwrap_or(0) * 1_000_000,
                between(self.ready, sending),
                between(sending, sent),
                total,
                total.saturating_sub(remote),
            ],
        );
    }
}
