//! [`Running`]: a persistent query on this server.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_env::error_class::DataError;
use ottla_env::share::Share;
use ottla_env::time::Instant;
use ottla_streams::runtime::{KafkaStreams, RuntimeError, State};
use ottla_streams::store::StateFull;
use ottla_streams::{Flow, StreamsError};
use parking_lot::Mutex;

use super::disk_guard::QueryDisk;
use super::metastore::PersistentQuery;
use super::recreated::StateSources;
use super::standby::StandbySetting;
use crate::formats::FormatError;
use crate::registry::QueryRegistry;
use crate::topology::View;

/// After this time without a successful heartbeat, the tasks of this server may be running on another one.
pub(super) const MAX_UNCONFIRMED: Duration = Duration::from_secs(3);
/// How long the scans of a view can delay its replacement.
const SCAN_TIMEOUT: Duration = Duration::from_secs(30);

/// A persistent query on this server.
pub(crate) struct Running {
    pub(crate) query: Arc<PersistentQuery>,
    /// The place in the command topic of the last command that started it.
    pub(super) since: AtomicU64,
    /// The error, if it cannot start or may not.
    pub(crate) streams: Result<KafkaStreams, String>,
    /// Its threads beyond the first.
    pub(super) additional_threads: usize,
    /// Whether it waits for a `RESUME`, because the queries have ended the process.
    pub(super) is_stopped: bool,
    /// The rows of its table.
    pub(crate) view: Option<View>,
    /// The topics whose partitions divide the table.
    pub(crate) sources: Vec<String>,
    /// The repartition topics of the query, if its topology could be built.
    pub(super) repartitions: Option<Vec<String>>,
    /// The changelog topics of the query.
    pub(super) changelogs: Vec<String>,
    /// Whether it had just been created when it started here, and no pull query has seen it catch up yet.
    pub(super) is_new: AtomicBool,
    /// Whether it is a view that may not have processed the records that existed at its creation.
    pub(super) reads_history: AtomicBool,
    /// The paths of its rows from topic to topic, if its topology could be built.
    pub(super) flows: Option<Vec<Flow>>,
    pub(super) registry: Option<Arc<QueryRegistry>>,
    pub(super) standby: StandbySetting,
    /// `None` if the query has not started.
    pub(super) disk: Option<Arc<QueryDisk>>,
    /// A partition of [`Self::topics`] that has had no leader for several seconds.
    pub(super) offline: Mutex<Option<TopicPartition>>,
    pub(super) state_sources: Mutex<StateSources>,
    /// Why the rows of a materialized view are wrong, and must not be read.
    pub(super) invalid: OnceLock<String>,
    /// Why the switch of a view to this query has failed last.
    pub(super) switch_error: Mutex<Option<String>>,
    /// Each scan of its view has a clone, with the time when a replacement has begun to wait for the scans.
    pub(super) scans: Arc<OnceLock<Instant>>,
}

impl Running {
    /// A query that runs, or the reason why it does not.
    pub(super) fn new(query: &Arc<PersistentQuery>, since: u64, streams: Result<KafkaStreams, String>) -> Self {
        let staging = query.is_staged().then(|| query.staging_topic());
        Self {
            query: Arc::clone(query),
            since: AtomicU64::new(since),
            streams,
            additional_threads: 0,
            is_stopped: false,
            view: None,
            sources: Vec::new(),
            repartitions: None,
            changelogs: Vec::new(),
            is_new: super::begin::is_recent(&query.settings).into(),
            reads_history: query.plan.is_view().into(),
            flows: None,
            registry: None,
            standby: StandbySetting::default(),
            disk: None,
            offline: Mutex::default(),
            state_sources: StateSources::of(&query.plan, Some(&query.settings)).with(staging).into(),
            invalid: OnceLock::new(),
            switch_error: Mutex::default(),
            scans: Arc::default(),
        }
    }

    /// A query that may not start.
    pub(super) fn stopped(query: &Arc<PersistentQuery>, since: u64) -> Self {
        let id = &query.plan.id;
        let why = format!(
            "The query is stopped because the process crashed repeatedly soon after starting its queries. Run RESUME {id}; to restart it, or TERMINATE {id}; to terminate it"
        );
        Self { is_stopped: true, ..Self::new(query, since, Err(why)) }
    }

    /// Whether the query needs no new start after the command at `since`. `is_held` tells whether it may not start.
    pub(super) fn stays(&self, since: u64, is_held: impl FnOnce() -> bool) -> bool {
        match &self.streams {
            Ok(streams) if streams.state().has_ended() => self.since.load(Ordering::Relaxed) == since,
            Ok(_) => {
                self.since.store(since, Ordering::Relaxed);
                true
            }
            Err(_) => self.query.is_switching() || self.is_stopped && is_held(),
        }
    }

    /// Whether a replaced query should stay in its group, which keeps the new rows out of the topic that scans read.
    pub(super) fn waits_for_scans(&self) -> bool {
        Arc::strong_count(&self.scans) > 1 && self.scans.get_or_init(Instant::now).elapsed() < SCAN_TIMEOUT
    }

    /// Whether the query has started and not ended.
    pub(super) fn is_live(&self) -> bool {
        self.streams.as_ref().is_ok_and(|streams| !streams.state().has_ended())
    }

    /// Its use of the brokers' disks, unless it is paused or has ended.
    pub(super) fn writing_disk(&self) -> Option<&Arc<QueryDisk>> {
        let writes = self.is_live() && self.streams.as_ref().is_ok_and(|streams| !streams.is_paused());
        self.disk.as_ref().filter(|_| writes)
    }

    /// The topics to which it sends rows.
    pub(super) fn sinks(&self) -> impl Iterator<Item = &String> {
        self.flows.iter().flatten().map(|flow| &flow.output).chain(self.query.plan.view_topic())
    }

    /// The topics that it reads or writes: sources, repartition topics, sinks and changelogs.
    pub(super) fn topics(&self) -> impl Iterator<Item = String> {
        let others = self.repartitions.iter().flatten().chain(self.sinks()).chain(&self.changelogs);
        self.query.plan.topics().into_iter().chain(others.cloned())
    }

    /// Why the query waits. An offline partition does not hide an error.
    fn waiting(&self, streams: &KafkaStreams) -> Option<String> {
        let offline = self.offline.lock().as_ref().map(|partition| format!("the partition {partition} is offline"));
        let for_space = self.writing_disk().and_then(|disk| disk.waiting());
        let cause = for_space.or_else(|| streams.blocked()).or_else(|| self.waiting_for_registry(streams));
        match (cause.or_else(|| waiting_for_connections(streams)), offline) {
            (Some(cause), Some(offline)) => Some(format!("{offline}, and {cause}")),
            (Some(cause), None) => Some(cause),
            (None, offline) => offline.filter(|_| {
                !matches!(streams.state(), State::PendingError | State::Error) && streams.failure().is_none()
            }),
        }
    }

    /// Why the query waits for the schema registry. After an outage, it does so until the failed task has recovered.
    fn waiting_for_registry(&self, streams: &KafkaStreams) -> Option<String> {
        let registry = self.registry.as_ref()?;
        let is_outage = |error: &RuntimeError| {
            let RuntimeError::Task(error) = error else { return false };
            registry.had_outage()
                && matches!(&**error, StreamsError::Processing(error) if is_registry_failure(&error.cause))
        };
        streams
            .failure()
            .filter(is_outage)
            .map(|error| error.to_string())
            .or_else(|| registry.is_overdue().then(|| "the schema registry is not available".to_owned()))
    }

    /// The error of a view that has stopped at a record which it cannot read.
    pub(super) fn unreadable_record(&self) -> Option<String> {
        let streams = self.streams.as_ref().ok().filter(|_| self.query.plan.is_view())?;
        let has_ended = matches!(streams.state(), State::PendingError | State::Error);
        let RuntimeError::Task(error) = if has_ended { streams.error() } else { streams.failure() }? else {
            return None;
        };
        let StreamsError::Deserialization { cause, .. } = &*error else { return None };
        cause.downcast_ref::<DataError>().filter(|cause| !cause.is_retriable()).map(|cause| cause.message.clone())
    }

    /// Whether its error comes from processing a record, so that it can quote that record.
    pub(super) fn has_task_error(&self) -> bool {
        let mut errors = self.streams.iter().flat_map(|streams| [streams.error(), streams.failure()]).flatten();
        errors.any(|error| matches!(error, RuntimeError::Task(_) | RuntimeError::Panicked(_)))
    }

    /// Why the query does not run.
    pub(crate) fn error(&self) -> Option<String> {
        let current = |streams: &KafkaStreams| match streams.state() {
            State::PendingError | State::Error => streams.error(),
            _ => streams.failure(),
        };
        match &self.streams {
            Err(error) if let Some(cause) = &*self.switch_error.lock() => {
                Some(format!("{error}, which has failed: {cause}"))
            }
            Err(error) => Some(error.clone()),
            Ok(streams) if self.waiting(streams).is_some() => self.waiting(streams),
            Ok(streams) => current(streams).map(|error| match error {
                RuntimeError::StateFull(StateFull::Disk(_)) => {
                    format!("{error}. Free disk space, then RESUME {};", self.query.plan.id)
                }
                RuntimeError::StateFull(StateFull::Topics(_)) => {
                    let id = &self.query.plan.id;
                    format!("{error}. Drop the query to delete them, or raise the limit and RESUME {id};")
                }
                RuntimeError::StateFull(_) => {
                    let id = &self.query.plan.id;
                    format!("{error}. TERMINATE queries or raise the limit, then RESUME {id};")
                }
                error => error.to_string(),
            }),
        }
    }

    /// The state in words of `SHOW QUERIES`.
    pub(crate) fn status(&self) -> &'static str {
        match &self.streams {
            Err(_) if self.is_stopped => "STOPPED",
            Err(_) if self.query.is_switching() => "WAITING",
            Err(_) => "ERROR",
            Ok(streams) => match streams.state() {
                State::PendingError | State::Error => "ERROR",
                _ if streams.is_paused() => "PAUSED",
                _ if self.waiting(streams).is_some() => "WAITING",
                _ if streams.failure().is_some() => "ERROR",
                _ => "RUNNING",
            },
        }
    }
}

/// Why a query has no tasks yet, if its server cannot open another connection.
fn waiting_for_connections(streams: &KafkaStreams) -> Option<String> {
    let share = Share::current().filter(|_| matches!(streams.state(), State::Created | State::Rebalancing))?;
    let limit = share.limits().connections;
    (share.in_use().connections >= limit).then(|| format!("the SQL server has all its {limit} connections in use"))
}

pub(super) fn is_registry_failure(cause: &ottla_streams::BoxError) -> bool {
    cause.downcast_ref::<FormatError>().is_some_and(FormatError::is_registry_failure)
}
