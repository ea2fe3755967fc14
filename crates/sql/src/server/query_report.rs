//! [`QueryReport`]: the state and the tasks of a query, as servers report them to each other.

use ottla_streams::runtime::{KafkaStreams, TaskPhase, TaskStatus};
use serde::{Deserialize, Serialize};

use super::running::Running;

/// A query on one server.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct QueryReport {
    pub(super) state: String,
    pub(super) error: Option<String>,
    pub(super) tasks: Vec<TaskReport>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct TaskReport {
    pub(super) id: String,
    pub(super) state: TaskState,
    /// The partition of the query's table that the task stores.
    pub(super) partition: Option<i32>,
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
    pub(super) fn of(running: &Running) -> Self {
        let task = |task: TaskStatus| {
            let has_table = task.lags.keys().any(|input| running.sources.iter().any(|topic| **topic == *input.topic));
            let state = match task.phase {
                TaskPhase::Created => TaskState::Created,
                TaskPhase::Restoring => TaskState::Restoring,
                TaskPhase::Running => TaskState::Running,
                TaskPhase::Standby => TaskState::Standby,
            };
            TaskReport { id: task.id.to_string(), state, partition: has_table.then_some(task.id.partition) }
        };
        let tasks = running.streams.iter().flat_map(KafkaStreams::tasks).map(task).collect();
        Self { state: running.status().to_owned(), error: running.error(), tasks }
    }
}
