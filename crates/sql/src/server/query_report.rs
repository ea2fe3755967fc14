//! [`QueryReport`]: the state and the tasks of a query, as servers report them to each other.

use ottla_streams::runtime::{KafkaStreams, TaskPhase, TaskStatus};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::running::Running;

const HIDDEN: &str = "a record cannot be processed; the cause requires Read on the sources of the query";

/// A query on one server.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct QueryReport {
    /// `ERROR` for a waiting query, because servers of earlier releases do not know `WAITING`.
    pub(super) state: String,
    #[serde(default)]
    is_waiting: bool,
    pub(super) error: Option<String>,
    /// Why the number of standby replicas is not in effect.
    pub(super) standby_error: Option<String>,
    #[serde(default)]
    pub(super) changelog_warnings: Vec<String>,
    /// What its aggregates and converters have reported, as [`lists`](super::warnings::lists).
    #[serde(default, skip_serializing_if = "Json::is_null")]
    pub(super) warnings: Json,
    pub(super) tasks: Vec<TaskReport>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct TaskReport {
    pub(super) id: String,
    pub(super) state: TaskState,
    /// The partition of the query's table that the task stores.
    pub(super) partition: Option<i32>,
    /// The changelog offsets that a restoring task has read, and those that it has to read.
    pub(super) restoration: Option<(i64, i64)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(super) enum TaskState {
    Created,
    Restoring,
    Running,
    Standby,
}

impl QueryReport {
    /// The state in words of `SHOW QUERIES`.
    pub(super) fn status(&self) -> &str {
        if self.is_waiting { "WAITING" } else { &self.state }
    }

    pub(super) fn of(running: &Running, may_read_sources: bool) -> Self {
        let restorations = running.streams.as_ref().map(KafkaStreams::restorations).unwrap_or_default();
        let task = |task: TaskStatus| {
            let has_table = task.lags.keys().any(|input| running.sources.iter().any(|topic| **topic == *input.topic));
            let state = match task.phase {
                TaskPhase::Created => TaskState::Created,
                TaskPhase::Restoring => TaskState::Restoring,
                TaskPhase::Running => TaskState::Running,
                TaskPhase::Standby => TaskState::Standby,
            };
            TaskReport {
                id: task.id.to_string(),
                state,
                partition: has_table.then_some(task.id.partition),
                restoration: restorations.get(&task.id).copied(),
            }
        };
        let tasks = running.streams.iter().flat_map(KafkaStreams::tasks).map(task).collect();
        let status = running.status();
        let is_waiting = status == "WAITING";
        Self {
            state: if is_waiting { "ERROR" } else { status }.to_owned(),
            is_waiting,
            error: running
                .error()
                .map(|error| if may_read_sources || !running.has_task_error() { error } else { HIDDEN.to_owned() }),
            standby_error: running.standby.error(),
            changelog_warnings: running.streams.iter().flat_map(KafkaStreams::changelog_warnings).collect(),
            warnings: Json::Null,
            tasks,
        }
    }
}

/// How much of their changelogs the restoring tasks have read; `None` if nothing is left.
pub(super) fn restored_percent<'t>(tasks: impl IntoIterator<Item = &'t TaskReport>) -> Option<i64> {
    let progress = tasks.into_iter().filter_map(|task| task.restoration);
    let (read, total) = progress.fold((0.0, 0.0), |sum, (read, total)| (sum.0 + read as f64, sum.1 + total as f64));
    (read < total).then(|| (100.0 * read / total) as i64)
}
