//! [`KafkaStreams`]: runs a topology as an instance of an application.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::streams_group::EndpointPartitions;
use ottla_client::{Cluster, Error, Uuid};
use ottla_env::log_limit::LogLimit;
use ottla_env::{random, time, watch};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::application::{Application, Metrics, Orders, TaskStatus, Totals};
use super::backlog::Backlogs;
use super::config::StreamsConfig;
use super::error::RuntimeError;
use super::handlers::{Handlers, UncaughtExceptionResponse};
use super::state::{State, StateKeeper};
use super::supervisor::{self, Supervised};
use super::watermark::Watermarks;
use super::watermark::poll::EventTimeStatus;
use super::window_changelogs::WindowChangelogs;
use super::{group, partitions};
use crate::store::DiskStores;
use crate::{Flow, GlobalTask, HandlerResponse, RecordCounts, TaskConfig, TaskId, Topology};

/// An instance of an application. Instances with the same `application.id` share the tasks of the topology.
///
/// ```no_run
/// use std::time::Duration;
///
/// use ottla_streams::runtime::{KafkaStreams, StreamsConfig};
/// # async fn run(topology: ottla_streams::Topology) -> Result<(), Box<dyn std::error::Error>> {
/// let mut config = StreamsConfig::new("word-count");
/// config.set("bootstrap.servers", "localhost:9092")?;
/// config.set("processing.guarantee", "exactly_once_v2")?;
/// let streams = KafkaStreams::new(topology, config)?;
/// streams.start()?;
/// // ...
/// streams.close(Duration::from_secs(30)).await?;
/// # Ok(())
/// # }
/// ```
///
/// Dropping it stops the threads, and does not wait for them.
pub struct KafkaStreams {
    pub(crate) supervised: Arc<Supervised>,
    /// Taken by [`Self::start`].
    global: Mutex<Option<GlobalTask>>,
}

impl std::fmt::Debug for KafkaStreams {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let application = &self.supervised.application;
        let id = &application.config.application_id;
        f.debug_struct("KafkaStreams").field("application_id", id).field("state", &self.state()).finish_non_exhaustive()
    }
}

impl Drop for KafkaStreams {
    fn drop(&mut self) {
        self.supervised.application.stop();
    }
}

impl KafkaStreams {
    /// An instance that stops when a thread fails. Nothing is sent before [`Self::start`].
    ///
    /// # Errors
    /// When a property is invalid, or the topology cannot run in a group.
    pub fn new(topology: Topology, config: StreamsConfig) -> Result<Self, RuntimeError> {
        Self::with_handlers(topology, config, Handlers::default())
    }

    /// As [`Self::new`], with functions that decide about errors.
    ///
    /// # Errors
    /// As [`Self::new`].
    pub fn with_handlers(
        topology: Topology,
        mut config: StreamsConfig,
        handlers: Handlers,
    ) -> Result<Self, RuntimeError> {
        config.validate()?;
        let subtopologies = topology.subtopologies(&config.application_id);
        let group_topology = Arc::new(group::topology(&subtopologies, &config)?);
        let unusable = |error| RuntimeError::StateDirectory(Arc::new(error));
        let directory = config.state_dir.as_ref().map(|state| Path::new(state).join(&config.application_id));
        let disk = directory.map(|directory| DiskStores::open_within(directory, &config.state_budget)).transpose();
        let specs = topology.stores.iter().map(|store| &store.spec);
        let unlogged = specs.filter(|spec| topology.changelog(spec, "").is_none()).map(|spec| spec.name.clone());
        let disk = disk.map_err(unusable)?.map(|disk| disk.with_unlogged(unlogged.collect()));
        // With the same id, the coordinators know after a crash that the members and the transactions of the process
        // before are over.
        let random_id = || Uuid::from_random_bytes(random::bytes16()).to_string();
        let process_id = disk.as_ref().map_or_else(|| Ok(random_id()), |disk| disk.process_id(random_id));
        let process_id = process_id.map_err(unusable)?;
        if config.client.client_id.is_empty() {
            config.client.client_id = format!("{}-{process_id}", config.application_id);
        }
        let cluster = Cluster::lazy(&config.client)?;
        let mut task_config = task_config(&config, &handlers, &cluster);
        if let Some(disk) = &disk {
            task_config.stores = Arc::new(disk.clone());
        }
        let task_config = Arc::new(task_config);
        let global = GlobalTask::new(&topology, Arc::clone(&task_config))?;
        let state = Arc::new(StateKeeper::new(&config.application_id));
        if let Some(listener) = handlers.state {
            state.listen(listener);
        }
        let watermarks = Watermarks::new(&topology, &config);
        let application = Arc::new(Application {
            has_windows: watermarks.has_windows(),
            watermarks: watermarks.into(),
            event_time: Mutex::default(),
            complete_topics: Mutex::default(),
            window_changelogs: Arc::new(WindowChangelogs::new(&topology, &config.application_id).into()),
            backlogs: Backlogs::new(&subtopologies, config.commit_interval()).into(),
            wants_backlogs: Notify::new(),
            start_offsets: Mutex::default(),
            failure: Mutex::default(),
            log_limit: LogLimit::new(),
            subtopologies: subtopologies.into_iter().map(|found| (found.id, found)).collect(),
            topology,
            group_topology,
            task_config,
            globals: Arc::clone(global.stores()),
            disk,
            cluster,
            process_id,
            on_production_exception: handlers.production,
            on_restore: handlers.restore,
            before_restart: handlers.before_restart,
            after_join: handlers.after_join,
            state,
            orders: watch::Sender::new(Orders::default()),
            threads: Mutex::default(),
            metrics: Metrics::default(),
            config,
        });
        let on_exception = handlers.uncaught.unwrap_or(Arc::new(|_| UncaughtExceptionResponse::ShutdownClient));
        let supervised = Arc::new(Supervised::new(application, on_exception));
        Ok(Self { supervised, global: Mutex::new(Some(global)) })
    }

    /// Starts the threads. They connect and join the group in the background: see [`Self::wait_for`].
    ///
    /// # Errors
    /// When it was started or closed before.
    pub fn start(&self) -> Result<(), RuntimeError> {
        let application = &self.supervised.application;
        let global = self.global.lock().take().filter(|_| application.state.become_state(State::Rebalancing));
        let Some(global) = global else {
            let cause = format!("the application is {} and cannot be started", self.state());
            return Err(Error::IllegalState(cause).into());
        };
        supervisor::spawn_in_scope("streams-application", supervisor::run(Arc::clone(&self.supervised), global));
        Ok(())
    }

    /// Commits, gives the tasks to other instances and stops.
    ///
    /// # Errors
    /// When the threads have not ended within `timeout`. They go on to stop.
    pub async fn close(&self, timeout: Duration) -> Result<(), RuntimeError> {
        let application = &self.supervised.application;
        let was_started = application.state.get() != State::Created;
        application.stop();
        if application.state.become_state(State::PendingShutdown) && !was_started {
            application.state.become_state(State::NotRunning);
        }
        let mut states = application.state.subscribe();
        match time::timeout(timeout, states.wait_for(|state| state.has_ended())).await {
            Ok(_) => Ok(()),
            Err(_) => {
                Err(Error::Timeout { what: "closing the application".to_owned(), after: timeout, last: None }.into())
            }
        }
    }

    /// Commits, and ends in [`State::Error`] with this cause.
    #[doc(hidden)]
    pub fn stop_with(&self, cause: RuntimeError) {
        self.supervised.fail(cause);
    }

    /// Stops the processing of records. The instance keeps its tasks, and its standby tasks go on.
    pub fn pause(&self) {
        self.supervised.application.orders.send_modify(|orders| orders.is_paused = true);
    }

    /// Processes records again.
    pub fn resume(&self) {
        self.supervised.application.orders.send_modify(|orders| orders.is_paused = false);
    }

    /// Whether [`Self::pause`] holds.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        self.supervised.application.orders().is_paused
    }

    /// The state.
    #[must_use]
    pub fn state(&self) -> State {
        self.supervised.application.state.get()
    }

    /// Waits until the instance is in a state, or has ended.
    pub async fn wait_for(&self, wanted: State) -> State {
        let mut states = self.supervised.application.state.subscribe();
        let reached = states.wait_for(|state| *state == wanted || state.has_ended()).await;
        reached.map_or(State::NotRunning, |state| *state)
    }

    /// The error that ended the last thread that failed.
    #[must_use]
    pub fn error(&self) -> Option<RuntimeError> {
        self.supervised.error.lock().clone()
    }

    /// The error after which tasks are restarting, until they have passed the records at which it occurred.
    #[doc(hidden)]
    #[must_use]
    pub fn failure(&self) -> Option<RuntimeError> {
        self.supervised.application.failure.lock().error.clone()
    }

    /// Why a task waits at a record (see [`Topology::retry_deserialization`]), or a thread waits for a write.
    #[doc(hidden)]
    #[must_use]
    pub fn blocked(&self) -> Option<String> {
        self.supervised.application.threads.lock().values().find_map(|thread| thread.blocked.clone())
    }

    /// Makes the watermark follow the applications that write the source topics. `flows` is only called if there are
    /// windows.
    #[doc(hidden)]
    pub fn set_upstream(&self, flows: impl FnOnce() -> Vec<Flow>) {
        if let Some(flows) = self.supervised.application.has_windows.then(flows) {
            self.supervised.application.watermarks.lock().set_upstream(&flows);
        }
    }

    /// Names the source topics that should still have all their records. A task that starts at the beginning of one
    /// reports deleted records, like a task whose committed offset was deleted.
    #[doc(hidden)]
    pub fn expect_complete(&self, topics: BTreeSet<String>) {
        *self.supervised.application.complete_topics.lock() = topics;
    }

    /// `None` if the topology has no windows.
    #[doc(hidden)]
    #[must_use]
    pub fn event_time(&self) -> Option<EventTimeStatus> {
        let application = &self.supervised.application;
        application.has_windows.then(|| application.event_time.lock().clone())
    }

    /// The counts that all instances had committed at the last poll.
    #[doc(hidden)]
    #[must_use]
    pub fn committed_counts(&self) -> Option<RecordCounts> {
        self.supervised.application.event_time.lock().counts
    }

    /// The late and future records that this instance has committed since its start.
    #[doc(hidden)]
    #[must_use]
    pub fn record_counts(&self) -> RecordCounts {
        let metrics = &self.supervised.application.metrics;
        RecordCounts { late: metrics.late.get(), future: metrics.future.get(), ..RecordCounts::default() }
    }

    /// Describes the changelogs of windows whose retention the application cannot manage.
    #[doc(hidden)]
    #[must_use]
    pub fn changelog_warnings(&self) -> Vec<String> {
        self.supervised.application.window_changelogs.lock().warnings()
    }

    /// The tasks of this instance, with their lags.
    #[must_use]
    pub fn tasks(&self) -> Vec<TaskStatus> {
        let threads = self.supervised.application.threads.lock();
        threads.values().flat_map(|thread| thread.tasks.clone()).collect()
    }

    /// For each restoring task, the number of changelog offsets that it has read, and the number that it has to read.
    #[doc(hidden)]
    #[must_use]
    pub fn restorations(&self) -> BTreeMap<TaskId, (i64, i64)> {
        self.supervised.application.restorations()
    }

    /// Number of records that the active tasks of this instance have not processed; `None` while one of them has not
    /// fetched yet.
    #[must_use]
    pub fn lag(&self) -> Option<i64> {
        self.tasks()
            .iter()
            .filter(|task| task.phase != super::TaskPhase::Standby)
            .flat_map(|task| task.lags.values())
            .copied()
            .sum()
    }

    /// The instances with an `application.server`, and the source partitions whose tasks they have.
    #[must_use]
    pub fn endpoints(&self) -> Arc<Vec<EndpointPartitions>> {
        let threads = self.supervised.application.threads.lock();
        threads.values().next().map(|thread| Arc::clone(&thread.endpoints)).unwrap_or_default()
    }

    /// What the instance has done since its start.
    #[must_use]
    pub fn totals(&self) -> Totals {
        let metrics = &self.supervised.application.metrics;
        Totals { processed: metrics.processed.get(), failed_threads: metrics.failed_threads.get() }
    }

    /// Totals since the start, in the text format of Prometheus.
    #[must_use]
    pub fn metrics(&self) -> String {
        self.supervised.application.metrics_text()
    }
}

/// What the tasks of an application know.
pub(super) fn task_config(config: &StreamsConfig, handlers: &Handlers, cluster: &Cluster) -> TaskConfig {
    let response = |skips| move || if skips { HandlerResponse::resume() } else { HandlerResponse::fail() };
    let (unreadable, failing) = (response(config.skips_unreadable_records), response(config.skips_failing_records));
    let mut tasks = TaskConfig::new(config.application_id.as_str());
    tasks.deserialization_exception_handler =
        handlers.deserialization.clone().unwrap_or_else(|| Arc::new(move |_, _| unreadable()));
    tasks.processing_exception_handler = handlers.processing.clone().unwrap_or_else(|| Arc::new(move |_, _| failing()));
    tasks.dead_letter_queue.clone_from(&config.dead_letter_queue);
    tasks.caches_records = config.statestore_cache_max_bytes > 0;
    tasks.partitions_of = partitions::counter(cluster.clone());
    tasks
}
