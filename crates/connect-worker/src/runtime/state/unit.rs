//! [`Unit`]: what runs, with its [`Status`].

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// A connector, or one of its tasks. A connector comes before its tasks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Unit {
    pub(crate) connector: Arc<str>,
    pub(crate) task: Option<usize>,
}

impl Unit {
    pub(crate) fn connector(name: impl Into<Arc<str>>) -> Self {
        Self { connector: name.into(), task: None }
    }

    pub(crate) fn task(name: impl Into<Arc<str>>, task: usize) -> Self {
        Self { connector: name.into(), task: Some(task) }
    }
}

impl fmt::Display for Unit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.task {
            Some(task) => write!(f, "{}-{task}", self.connector),
            None => f.write_str(&self.connector),
        }
    }
}

/// Kafka's states.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum UnitState {
    Unassigned,
    Running,
    Paused,
    Stopped,
    Failed,
    Restarting,
    Destroyed,
}

/// What a worker says of a unit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Status {
    pub(crate) state: UnitState,
    /// Why it has failed.
    pub(crate) trace: Option<String>,
    /// `host:port` of the worker.
    pub(crate) worker_id: String,
    /// Generation of the group of workers.
    #[serde(default)]
    pub(crate) generation: i32,
    /// Version of the connector.
    #[serde(default)]
    pub(crate) version: Option<String>,
    /// The failures before it. Kafka's workers do not read them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) failures: Option<Failed>,
    /// What the task has reported since it was started. Kafka's workers and earlier releases ignore it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) diagnostics: Vec<Reported>,
    /// Whether a failed task keeps trying. Other states, Kafka's workers and releases up to 0.3.0 omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stalled: Option<bool>,
}

impl Status {
    /// The start of the trace of a task that is reported as failed, but keeps trying. Workers of 0.3.0 depend on it.
    pub(crate) const STALLED: &str = "the task is making no progress";

    /// Reads a stored status. In those of 0.3.0, only the trace identifies a stalled task.
    pub(crate) fn decode(json: &[u8]) -> serde_json::Result<Self> {
        let mut status: Self = serde_json::from_slice(json)?;
        if status.trace.as_ref().is_some_and(|trace| trace.starts_with(Self::STALLED)) {
            status.stalled.get_or_insert(true);
        }
        Ok(status)
    }

    /// Whether `next` only reports that a previous owner has stopped the unit. As in Kafka, other states apply
    /// regardless of their generation, which starts again when an empty group expires.
    pub(super) fn supersedes(&self, next: &Self) -> bool {
        next.state == UnitState::Unassigned && next.worker_id != self.worker_id && next.generation <= self.generation
    }

    /// Whether the unit can still write records or offsets.
    pub(crate) fn is_active(&self) -> bool {
        matches!(self.state, UnitState::Running | UnitState::Paused) || self.stalled == Some(true)
    }
}

/// The JSON form of a diagnostic, in the status topic and the REST API.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Reported {
    pub(crate) code: String,
    pub(crate) severity: String,
    pub(crate) subject: String,
    pub(crate) count: u64,
    pub(crate) message: String,
    pub(crate) remedy: Option<String>,
}

/// The failures in a row of a connector or task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Failed {
    /// How many there were.
    pub(crate) count: u32,
    /// When the first of them was, in milliseconds since the Unix epoch.
    #[serde(rename = "since")]
    pub(crate) since_ms: i64,
    /// The cause of the last one.
    pub(crate) reason: String,
    /// When the worker runs it again.
    #[serde(rename = "next_restart")]
    pub(crate) next_ms: Option<i64>,
}
