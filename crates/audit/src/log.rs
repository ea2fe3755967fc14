//! [`AuditLog`]: accepts events without blocking, and writes them in a background task.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use ottla_env::time::{self, Instant};
use ottla_env::{backoff, task, watch};
use ottla_metrics::{Exposition, Kind as MetricKind};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};

use crate::event::{Action, Event, Kind, Outcome, Series};
use crate::files::{Files, mark_incomplete};
use crate::queue::{Queue, log_lines};
use crate::search::{self, Query, Report, Warning};
use crate::traffic::Traffic;

/// Interval at which the counts of repeated events are written.
const COUNT_INTERVAL: Duration = Duration::from_secs(600);
/// The same for a standalone server, whose counts a search cannot request.
const FORWARDED_COUNT_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum time from a write to its sync, and the first delay after a failure.
const SYNC_DELAY: Duration = Duration::from_secs(1);
/// The delay after a failure doubles up to this limit.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);
/// Maximum time that a change waits for the log. A failing disk must not prevent deleting a topic.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum time that a shutdown waits for the log.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The size of the events that a standalone server sends in one request, in bytes.
const BATCH_BYTES: usize = 128 << 10;

/// A handle to an audit log. The default is a disabled log, which ignores events. A handle equals its clones.
#[derive(Clone, Default)]
pub struct AuditLog(Option<Arc<Shared>>);

struct Shared {
    /// The node ID and the files; `None` in a standalone server. This lock is taken before that of `queue`.
    node: Option<(i32, Mutex<Files>)>,
    queue: Mutex<Queue>,
    traffic: Traffic,
    wake: Notify,
    progress: watch::Sender<Progress>,
    /// Searches run one at a time.
    searching: Arc<Semaphore>,
}

#[derive(Debug, Default)]
struct Progress {
    /// The version of the queue that the writer has last tried to write.
    version: u64,
    /// Why that attempt failed.
    error: Option<String>,
    is_closing: bool,
    is_closed: bool,
}

impl fmt::Debug for AuditLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AuditLog").field("is_enabled", &self.is_enabled()).finish()
    }
}

impl PartialEq for AuditLog {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_ref().map(Arc::as_ptr) == other.0.as_ref().map(Arc::as_ptr)
    }
}

impl Eq for AuditLog {}

impl AuditLog {
    /// Opens the log of a node, and starts its writer.
    ///
    /// # Errors
    /// If the directory cannot be created or read.
    pub fn open(node: i32, dir: &Path, max_bytes: u64) -> io::Result<Self> {
        let (mut files, interrupted) = task::blocking_here(|| Files::open(dir, max_bytes))?;
        let was_incomplete = files.is_incomplete;
        // The writer retries, and reports a failure.
        let _ = task::blocking_here(|| files.set_incomplete(true));
        let shared = Shared::new(Some((node, Mutex::new(files))));
        if was_incomplete {
            let cause = "the node crashed, or its audit log was disabled or could not be written".to_owned();
            let action = Action::new("DropEvents", "AuditLog", "");
            let gap = shared.stamp(Event { kind: Kind::Gap, action, error: Some(cause), count: 1, ..Event::default() });
            for series in [Series::Changes, Series::Attempts, Series::Access] {
                shared.update(|queue| queue.push(series, &gap));
            }
        }
        for event in &interrupted {
            shared.update(|queue| queue.push(Series::Unconfirmed, event));
        }
        let write = |shared: Arc<Shared>, syncs| task::blocking("audit log", move || shared.write(syncs));
        task::spawn("audit log", Arc::clone(&shared).run(write));
        Ok(Self(Some(shared)))
    }

    /// A disabled log. If it is enabled again in this directory, searches report the gap.
    #[must_use]
    pub fn disabled(dir: &Path) -> Self {
        if let Err(error) = task::blocking_here(|| mark_incomplete(dir)) {
            tracing::warn!(%error, "cannot record that the audit log is disabled");
        }
        Self::default()
    }

    /// Starts the log of a standalone server. Events go to the server log, and as JSON lines to `send`, which is
    /// retried until it succeeds.
    pub fn forwarding<S, F>(send: S) -> Self
    where
        S: Fn(String) -> F + Clone + Send + 'static,
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        let shared = Shared::new(None);
        shared.queue.lock().is_logged = true;
        let write = move |shared: Arc<Shared>, _| {
            let send = send.clone();
            async move {
                for series in Series::ALL {
                    if let Some(lines) = shared.next_lines(series, BATCH_BYTES) {
                        let bytes = lines.len();
                        send(lines).await?;
                        shared.queue.lock().consume(series, bytes);
                    }
                }
                Ok(())
            }
        };
        task::spawn("audit log", Arc::clone(&shared).run(write));
        Self(Some(shared))
    }

    /// Whether events are recorded.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.0.is_some()
    }

    /// Records an event. Each change that took effect has its own line; repetitions of other events are counted.
    pub fn record(&self, event: Event) {
        let Some(shared) = &self.0 else { return };
        let event = shared.stamp(event);
        shared.update(|queue| match (event.kind, event.outcome) {
            (Kind::Change, Outcome::Success | Outcome::Partial) => queue.push(Series::Changes, &event),
            // Searches for logins do not read the series with the changes.
            (Kind::Gap, _) => {
                [Series::Services, Series::Attempts].into_iter().for_each(|series| queue.count(series, event.clone()))
            }
            _ => queue.count(Series::of(&event), event),
        });
    }

    /// Counts a change that applications also make routinely, such as an offset commit.
    pub fn count(&self, event: Event) {
        if let Some(shared) = &self.0 {
            shared.count(event);
        }
    }

    /// Counts a read or write of a topic.
    #[inline]
    pub fn count_access(&self, user: &str, peer: SocketAddr, is_write: bool, topic: &str) {
        if let Some(shared) = &self.0
            && let Some(first) = shared.traffic.add(user, peer, is_write, topic)
        {
            shared.count(*first);
        }
    }

    /// Stores an event that a standalone server has sent as the principal `sender`.
    pub fn append(&self, sender: &str, event: Event) {
        let Some(shared) = &self.0 else { return };
        let sent_ms = event.time_ms;
        let mut event = shared.stamp(Event { reported_by: Some(sender.to_owned()), forwarded: false, ..event });
        // An event from the future would stay among the newest results.
        event.time_ms = sent_ms.clamp(0, event.time_ms.max(0));
        shared.update(|queue| queue.push(Series::of(&event), &event));
    }

    /// Saves changes before they start, so that they are recorded even if the process crashes.
    pub async fn begin(&self, changes: Vec<Event>) -> Pending {
        let mut pending = Pending { log: self.clone(), id: 0, changes: Vec::new() };
        let Some(shared) = &self.0 else { return pending };
        let interrupted = |event: Event| shared.stamp(event.with(Outcome::Unknown, Some("INTERRUPTED".to_owned())));
        let changes: Vec<Event> = changes.into_iter().map(interrupted).collect();
        if shared.node.is_some() {
            let lines = changes.iter().map(Event::line).collect();
            pending.id = shared.update(|queue| queue.start(lines));
            self.written().await;
        }
        // A request that was canceled before this point has changed nothing.
        pending.changes = changes;
        pending
    }

    /// Waits until the events recorded so far are written, unless the log is failing or slow.
    pub async fn written(&self) {
        let Some(shared) = &self.0 else { return };
        let (version, mut progress) = (shared.queue.lock().version, shared.progress.subscribe());
        let is_done = |now: &Progress| now.version >= version || now.error.is_some() || now.is_closed;
        let _ = time::timeout(WRITE_TIMEOUT, async { progress.wait_for(is_done).await.is_ok() }).await;
    }

    /// Searches the log of this node. Returns `None` if the log is disabled.
    pub async fn search(&self, query: &Query) -> Option<Report> {
        let (shared, query) = (self.0.clone()?, query.clone());
        let permit = Arc::clone(&shared.searching).acquire_owned().await;
        task::blocking("audit search", move || {
            let _permit = permit;
            shared.search(&query)
        })
        .await
    }

    /// Writes the remaining events, and stops the writer.
    pub async fn close(&self) {
        let Some(shared) = &self.0 else { return };
        shared.push_counts();
        shared.progress.send_modify(|progress| progress.is_closing = true);
        shared.wake.notify_one();
        let mut progress = shared.progress.subscribe();
        let _ = time::timeout(CLOSE_TIMEOUT, async { progress.wait_for(|now| now.is_closed).await.is_ok() }).await;
        if shared.has_unwritten() {
            shared.log_unwritten(true);
            tracing::warn!(event = "audit_events_unwritten", "the last audit events could not be stored");
        }
    }

    /// Writes the metrics of the log.
    pub fn metrics(&self, out: &mut Exposition) {
        let Some(shared) = &self.0 else { return };
        let (total, dropped) = shared.update(|queue| (queue.total, queue.total_dropped));
        out.metric("ottla_audit_events_total", MetricKind::Counter, "Audit events.").plain(total);
        out.metric("ottla_audit_dropped_events_total", MetricKind::Counter, "Audit events that were not recorded.")
            .plain(dropped);
        out.metric("ottla_audit_log_failing", MetricKind::Gauge, "1 if the audit log cannot be written.")
            .plain(shared.progress.borrow().error.is_some());
    }
}

/// Changes that are running. If it is dropped, they are recorded with an unknown outcome.
#[derive(Debug)]
#[must_use]
pub struct Pending {
    log: AuditLog,
    id: u64,
    changes: Vec<Event>,
}

impl Pending {
    /// Records the same outcome for all changes.
    pub fn finish(mut self, outcome: Outcome, error: Option<&str>) {
        for change in &mut self.changes {
            (change.outcome, change.error) = (outcome, error.map(str::to_owned));
        }
    }

    /// Sets the details that only the result provides.
    #[doc(hidden)]
    pub fn set_details(&mut self, details: &serde_json::Value) {
        self.changes.iter_mut().for_each(|change| change.action.details.clone_from(details));
    }

    /// Records nothing, because nothing has changed or the caller has recorded the outcomes.
    pub fn discard(mut self) {
        self.changes.clear();
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.changes.drain(..).for_each(|change| self.log.record(change));
        if let Some(shared) = &self.log.0 {
            shared.update(|queue| queue.finish(self.id));
        }
    }
}

impl Shared {
    fn new(node: Option<(i32, Mutex<Files>)>) -> Arc<Self> {
        Arc::new(Self {
            node,
            queue: Mutex::default(),
            traffic: Traffic::default(),
            wake: Notify::new(),
            progress: watch::Sender::default(),
            searching: Arc::new(Semaphore::new(1)),
        })
    }

    fn stamp(&self, event: Event) -> Event {
        Event { time_ms: time::wall_clock_ms(), node: self.node.as_ref().map(|(id, _)| *id), ..event }.bounded()
    }

    /// Changes the queue, and wakes the writer if there is something new.
    fn update<T>(&self, change: impl FnOnce(&mut Queue) -> T) -> T {
        let mut queue = self.queue.lock();
        let version = queue.version;
        let result = change(&mut queue);
        if queue.version != version {
            self.wake.notify_one();
        }
        result
    }

    fn count(&self, event: Event) {
        let event = self.stamp(event);
        self.update(|queue| queue.count(Series::Access, event));
    }

    fn push_counts(&self) {
        self.traffic.drain().for_each(|event| self.count(event));
        self.update(Queue::push_counts);
    }

    fn has_unwritten(&self) -> bool {
        let queue = self.queue.lock();
        Series::ALL.into_iter().any(|series| !queue.unwritten(series).is_empty())
    }

    /// The oldest unwritten lines: at least one, and otherwise at most `max_bytes`.
    fn next_lines(&self, series: Series, max_bytes: usize) -> Option<String> {
        let queue = self.queue.lock();
        let lines = queue.unwritten(series);
        let end = lines[..lines.floor_char_boundary(max_bytes)].rfind('\n').or_else(|| lines.find('\n'))?;
        Some(lines[..=end].to_owned())
    }

    /// The writer. It calls `write` whenever there is something new, and tells it whether to sync.
    async fn run<F: Future<Output = io::Result<()>>>(self: Arc<Self>, write: impl Fn(Arc<Self>, bool) -> F) {
        let interval = if self.node.is_some() { COUNT_INTERVAL } else { FORWARDED_COUNT_INTERVAL };
        let (mut count_at, mut sync_at) = (Instant::now() + interval, None::<Instant>);
        let mut retry_delay = SYNC_DELAY;
        loop {
            let wait = sync_at.unwrap_or(count_at).saturating_duration_since(Instant::now());
            let _ = time::timeout(wait, self.wake.notified()).await;
            let now = Instant::now();
            if now >= count_at {
                count_at = now + interval;
                self.push_counts();
            }
            let is_closing = self.progress.borrow().is_closing;
            let version = self.queue.lock().version;
            let syncs = is_closing || sync_at.is_some_and(|at| now >= at);
            sync_at = if syncs { None } else { sync_at.or(Some(now + SYNC_DELAY)) };
            let error = write(Arc::clone(&self), syncs).await.err().map(|error| error.to_string());
            let (has_failed, has_more) = (error.is_some(), self.has_unwritten());
            let is_closed = is_closing && (has_failed || !has_more);
            self.report(version, error, is_closed);
            if is_closed {
                return;
            }
            if has_failed {
                let mut progress = self.progress.subscribe();
                let _ =
                    time::timeout(retry_delay, async { progress.wait_for(|now| now.is_closing).await.is_ok() }).await;
            }
            retry_delay = if has_failed { backoff::doubled(retry_delay, 1, MAX_RETRY_DELAY) } else { SYNC_DELAY };
            if has_failed || has_more {
                self.wake.notify_one();
            }
        }
    }

    /// Publishes the result of a write. While the files of a node cannot be written, events go to the server log.
    fn report(&self, version: u64, error: Option<String>, is_closed: bool) {
        let was_failing = self.progress.borrow().error.is_some();
        if was_failing != error.is_some() {
            match &error {
                Some(error) => {
                    tracing::warn!(event = "audit_log_failing", error, "cannot write the audit log; retrying")
                }
                None => tracing::info!(event = "audit_log_recovered", "the audit log is being written again"),
            }
            self.log_unwritten(error.is_some() || self.node.is_none());
        }
        self.progress.send_modify(|now| (now.version, now.error, now.is_closed) = (version, error, is_closed));
    }

    /// Copies the waiting events to the server log, and sets whether later ones go there too.
    fn log_unwritten(&self, logs_later: bool) {
        let mut queue = self.queue.lock();
        if !std::mem::replace(&mut queue.is_logged, logs_later) {
            Series::ALL.into_iter().for_each(|series| log_lines(queue.unwritten(series)));
        }
    }

    fn write(&self, syncs: bool) -> io::Result<()> {
        let Some((_, files)) = &self.node else { return Ok(()) };
        let mut files = files.lock();
        let marked = files.set_incomplete(true);
        self.write_to(&mut files, syncs)?;
        let is_closing = self.progress.borrow().is_closing;
        if is_closing && !self.has_unwritten() { files.set_incomplete(false) } else { marked }
    }

    fn write_to(&self, files: &mut Files, syncs: bool) -> io::Result<()> {
        let max_bytes = usize::try_from(files.max_file_bytes()).unwrap_or(usize::MAX);
        // A change that is no longer running at this point is among the lines that are appended first.
        let running = self.queue.lock().running();
        for series in Series::ALL {
            let mut remaining = self.queue.lock().unwritten(series).len();
            while remaining > 0
                && let Some(lines) = self.next_lines(series, max_bytes)
            {
                files.append(series, &lines)?;
                self.queue.lock().consume(series, lines.len());
                remaining = remaining.saturating_sub(lines.len());
            }
        }
        files.set_running(&running)?;
        if syncs { files.sync() } else { Ok(()) }
    }

    fn search(&self, query: &Query) -> Option<Report> {
        let (node, files) = self.node.as_ref()?;
        self.push_counts();
        let mut report = Report::default();
        for series in Series::ALL.into_iter().filter(|series| query.kind.is_none_or(|kind| series.has(kind))) {
            let (segments, unwritten) = {
                let (files, queue) = (files.lock(), self.queue.lock());
                let gap = queue.gap(series).map(|gap| gap.line()).unwrap_or_default();
                (files.segments(series), [queue.unwritten(series), &gap].concat())
            };
            report.merge(search::scan(query, *node, series, &segments, &unwritten), query);
        }
        if let Some(error) = &self.progress.borrow().error {
            let message = format!("the audit log cannot be written, so a restart will lose recent events: {error}");
            report.warnings.push(Warning { node: *node, code: "log_unwritable".to_owned(), message, until_ms: None });
        }
        Some(report)
    }
}
