//! [`Application`]: what the threads of an application share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use ottla_client::streams_group::{EndpointPartitions, Member, TaskOffsets, Topology as GroupTopology};
use ottla_client::{Cluster, TopicPartition};
use ottla_env::log_limit::LogLimit;
use ottla_env::{time, watch};
use ottla_metrics::{Counter, Exposition, Kind, Labels};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::backlog::Backlogs;
use super::changelogs::RestoreListener;
use super::collector::ProductionExceptionHandler;
use super::config::StreamsConfig;
use super::failure::Failure;
use super::group::group_task;
use super::handlers::{AfterJoin, BeforeRestart};
use super::start_offsets::StartOffsets;
use super::state::{State, StateKeeper};
use super::tasks::TaskPhase;
use super::watermark::Watermarks;
use super::watermark::poll::EventTimeStatus;
use super::window_changelogs::WindowChangelogs;
use crate::global::GlobalStores;
use crate::store::DiskStores;
use crate::window::millis;
use crate::{Subtopology, TaskConfig, TaskId, Topology};

/// What the threads of an application share.
pub(crate) struct Application {
    pub(crate) config: StreamsConfig,
    pub(crate) topology: Topology,
    pub(crate) subtopologies: BTreeMap<i32, Subtopology>,
    pub(crate) group_topology: Arc<GroupTopology>,
    pub(crate) task_config: Arc<TaskConfig>,
    pub(crate) globals: Arc<GlobalStores>,
    /// `None` if stores are in memory.
    pub(crate) disk: Option<DiskStores>,
    pub(crate) cluster: Cluster,
    /// Names this instance in its group.
    pub(crate) process_id: String,
    pub(crate) on_production_exception: Option<ProductionExceptionHandler>,
    pub(crate) on_restore: Option<RestoreListener>,
    pub(crate) before_restart: Option<BeforeRestart>,
    pub(crate) after_join: Option<AfterJoin>,
    pub(crate) state: Arc<StateKeeper>,
    /// What the application was told to do.
    pub(crate) orders: watch::Sender<Orders>,
    /// What each thread does.
    pub(crate) threads: Mutex<BTreeMap<usize, ThreadReport>>,
    pub(crate) metrics: Metrics,
    pub(crate) has_windows: bool,
    pub(crate) watermarks: Mutex<Watermarks>,
    pub(crate) event_time: Mutex<EventTimeStatus>,
    pub(crate) window_changelogs: Arc<Mutex<WindowChangelogs>>,
    /// See [`KafkaStreams::expect_complete`](super::KafkaStreams::expect_complete).
    pub(crate) complete_topics: Mutex<BTreeSet<String>>,
    pub(crate) backlogs: Mutex<Backlogs>,
    /// Asks for a measurement of `backlogs`.
    pub(crate) wants_backlogs: Notify,
    pub(crate) start_offsets: Mutex<StartOffsets>,
    pub(crate) failure: Mutex<Failure>,
    pub(crate) log_limit: LogLimit,
}

/// What the threads have to do.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Orders {
    pub(crate) stops: bool,
    /// Whether active tasks process no records.
    pub(crate) is_paused: bool,
}

/// Totals of all threads.
#[derive(Debug, Default)]
pub(crate) struct Metrics {
    pub(crate) processed: Counter,
    pub(crate) written: Counter,
    pub(crate) dropped: Counter,
    pub(crate) late: Counter,
    pub(crate) future: Counter,
    pub(crate) restored: Counter,
    pub(crate) commits: Counter,
    pub(crate) retries: Counter,
    pub(crate) failed_threads: Counter,
}

/// What an instance has done since its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Totals {
    /// Records that tasks have processed.
    pub processed: u64,
    /// Threads that an error has ended.
    pub failed_threads: u64,
}

/// What a thread does.
#[derive(Debug, Clone, Default)]
pub(crate) struct ThreadReport {
    /// Whether it has its tasks, and all of them run.
    pub(crate) is_running: bool,
    pub(crate) tasks: Vec<TaskStatus>,
    /// The changelog offsets that each restoring task has read, and those that it has to read.
    pub(crate) restorations: BTreeMap<TaskId, (i64, i64)>,
    pub(crate) endpoints: Arc<Vec<EndpointPartitions>>,
    /// Its membership of the group, if it has running tasks.
    pub(crate) owner: Option<Weak<Member>>,
    /// Whether a running task may have missed tombstones during its restoration.
    pub(crate) may_have_deleted_rows: bool,
    /// The committed offsets of the source partitions that may have further records.
    pub(crate) unfinished: BTreeMap<TopicPartition, i64>,
    /// Why a task waits at a record, or the thread waits for a write.
    pub(crate) blocked: Option<String>,
}

/// A task of this instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskStatus {
    /// Number.
    pub id: TaskId,
    /// What it does.
    pub phase: TaskPhase,
    /// Source partitions, each with the number of records that it has not processed; `None` before the first fetch.
    pub lags: BTreeMap<TopicPartition, Option<i64>>,
}

impl Application {
    /// Notes what a thread does. The application runs when all its threads do.
    pub(crate) fn report(&self, thread: usize, report: ThreadReport) {
        let all_run = {
            let mut threads = self.threads.lock();
            threads.insert(thread, report);
            let all_run =
                threads.len() == self.config.num_stream_threads && threads.values().all(|thread| thread.is_running);
            if all_run {
                let committed = |tp: &_| threads.values().find_map(|thread| thread.unfinished.get(tp).copied());
                self.failure.lock().check(time::monotonic_ms(), millis(self.config.commit_interval()), committed);
            }
            all_run
        };
        let wanted = if all_run { State::Running } else { State::Rebalancing };
        if self.state.get() != wanted {
            self.state.become_state(wanted);
        }
    }

    /// How far the stores are that are on disk without a task: the coordinator can give the tasks back to this
    /// instance.
    pub(crate) fn dormant_offsets(&self) -> TaskOffsets {
        let dormant = self.disk.as_ref().map(DiskStores::dormant).unwrap_or_default();
        let known = dormant.into_iter().filter(|(id, _)| self.subtopologies.contains_key(&id.subtopology));
        TaskOffsets { positions: known.map(|(id, offset)| (group_task(id), offset)).collect(), ends: BTreeMap::new() }
    }

    pub(crate) fn restorations(&self) -> BTreeMap<TaskId, (i64, i64)> {
        self.threads.lock().values().flat_map(|thread| thread.restorations.clone()).collect()
    }

    /// Tells all threads to stop.
    pub(crate) fn stop(&self) {
        self.orders.send_modify(|orders| orders.stops = true);
    }

    pub(crate) fn orders(&self) -> Orders {
        *self.orders.borrow()
    }

    /// The metrics in the text format of Prometheus.
    pub(crate) fn metrics_text(&self) -> String {
        let id = &self.config.application_id;
        let labels = Labels::new(&[("application_id", id)]);
        let Metrics { processed, written, dropped, late, future, restored, commits, retries, failed_threads } =
            &self.metrics;
        let totals = [
            ("ottla_streams_processed_records_total", "Records that tasks have processed.", processed),
            ("ottla_streams_written_records_total", "Records sent to topics and changelogs.", written),
            ("ottla_streams_dropped_records_total", "Records dropped by production.exception.handler.", dropped),
            ("ottla_streams_late_records_total", "Records that arrived after one of their windows had closed.", late),
            ("ottla_streams_future_records_total", "Records more than watermark.future.ms in the future.", future),
            ("ottla_streams_restored_records_total", "Changelog records applied to stores.", restored),
            ("ottla_streams_commits_total", "Commits.", commits),
            ("ottla_streams_retries_total", "Task rollbacks to the last commit.", retries),
            ("ottla_streams_failed_threads_total", "Threads that have failed.", failed_threads),
        ];
        let mut text = Exposition::default();
        for (name, help, counter) in totals {
            text.metric(name, Kind::Counter, help).with(&labels, counter.get());
        }
        let remaining: i64 = self.restorations().values().map(|(read, total)| total - read).sum();
        let help = "Changelog offsets that restoring tasks have yet to read.";
        text.metric("ottla_streams_restore_remaining_records", Kind::Gauge, help).with(&labels, remaining);
        let mut lag = text.metric(
            "ottla_streams_lag_records",
            Kind::Gauge,
            "Records in a source partition that have not been processed yet.",
        );
        for task in self.threads.lock().values().flat_map(|thread| &thread.tasks) {
            for (tp, records) in task.lags.iter().filter_map(|(tp, lag)| Some((tp, (*lag)?))) {
                lag.with(
                    &labels.and("task", &task.id).and("topic", &tp.topic).and("partition", &tp.partition),
                    records,
                );
            }
        }
        text.into_text()
    }
}
