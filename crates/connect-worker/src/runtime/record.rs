//! [`Record`]: what a worker writes down. The JSON is that of Kafka's topics `connect-configs` and `connect-status`.

use std::collections::BTreeMap;

use ottla_connect_api::config::Config;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::state::{Status, Target, Unit};

/// Most tasks of a connector. A larger number in a topic is no worker's.
pub(crate) const MAX_TASKS: usize = 10_000;

/// What a worker writes down.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Record {
    /// The configuration of a connector, or its deletion.
    Connector { name: String, config: Option<Config> },
    /// What a user wants of a connector.
    Target { name: String, target: Option<Target> },
    /// The configuration of a task, not yet in force.
    Task { name: String, task: usize, config: Config },
    /// Puts the configurations of so many tasks into force.
    Commit { name: String, tasks: usize },
    /// The tasks of all earlier generations are fenced: the connector has so many whose transactions may be open.
    Fenced { name: String, tasks: usize },
    /// Restarts a connector, its tasks, or what has failed of them; or only the task with a number, which Kafka's
    /// workers do not read.
    Restart { name: String, include_tasks: bool, only_failed: bool, task: Option<usize> },
    /// The status of a connector or a task, or its removal.
    Status { unit: Unit, status: Option<Status> },
    /// A topic that a connector uses, with the task that used it first, or its removal.
    Topic { connector: String, topic: String, task: Option<TopicUse> },
    /// An internal topic that a worker has created with too few replicas, or its removal. Kafka's workers skip it.
    Reduced { topic: String, placement: Option<Placement> },
}

/// The state in which the workers have left a topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Placement {
    pub(crate) topic_id: String,
    /// The broker IDs of each partition.
    pub(crate) replicas: Vec<Vec<i32>>,
}

/// The first use of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TopicUse {
    pub(crate) task: usize,
    pub(crate) at_ms: i64,
}

#[derive(Deserialize)]
struct Properties {
    properties: BTreeMap<String, Option<String>>,
}

#[derive(Deserialize)]
struct Tasks {
    tasks: usize,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct TaskCount {
    task_count: usize,
}

#[derive(Deserialize)]
struct TargetState {
    state: String,
    /// Newer than `state`, which has no word for a stopped connector.
    #[serde(rename = "state.v2")]
    state_v2: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Restart {
    include_tasks: bool,
    only_failed: bool,
    #[serde(default)]
    task: Option<usize>,
}

#[derive(Deserialize)]
struct TopicValue {
    topic: TopicDetails,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TopicDetails {
    task: usize,
    discover_timestamp: i64,
}

impl Record {
    /// Reads a record of one of the topics. `None` is one that has no meaning here, such as the key with which Java
    /// workers sign requests.
    ///
    /// # Errors
    /// When the JSON is not that of its kind.
    pub(crate) fn decode(key: &[u8], value: Option<&[u8]>) -> serde_json::Result<Option<Self>> {
        let Ok(key) = std::str::from_utf8(key) else { return Ok(None) };
        if let Some(key) = key.strip_prefix("status-") {
            return decode_status(key, value);
        }
        let named = |prefix| key.strip_prefix(prefix).map(str::to_owned);
        if let Some(topic) = named("ottla-reduced-topic-") {
            return Ok(Some(Self::Reduced { topic, placement: value.map(serde_json::from_slice).transpose()? }));
        }
        if let Some(name) = named("connector-") {
            return Ok(Some(Self::Connector { name, config: value.map(properties).transpose()? }));
        }
        if let Some(name) = named("target-state-") {
            let value: Option<TargetState> = value.map(serde_json::from_slice).transpose()?;
            return Ok(Some(Self::Target { name, target: value.and_then(|value| target(&value)) }));
        }
        let Some(value) = value else { return Ok(None) };
        if let Some((name, task)) = key.strip_prefix("task-").and_then(numbered) {
            return Ok(Some(Self::Task { name: name.to_owned(), task, config: properties(value)? }));
        }
        if let Some(name) = named("commit-") {
            let Tasks { tasks } = serde_json::from_slice(value)?;
            return Ok((tasks <= MAX_TASKS).then_some(Self::Commit { name, tasks }));
        }
        if let Some(name) = named("tasks-fencing-") {
            let TaskCount { task_count: tasks } = serde_json::from_slice(value)?;
            return Ok((tasks <= MAX_TASKS).then_some(Self::Fenced { name, tasks }));
        }
        if let Some(name) = named("restart-connector-") {
            let Restart { include_tasks, only_failed, task } = serde_json::from_slice(value)?;
            return Ok(Some(Self::Restart { name, include_tasks, only_failed, task }));
        }
        Ok(None)
    }

    /// Key and value.
    pub(crate) fn encode(&self) -> (String, Option<Value>) {
        match self {
            Self::Connector { name, config } => {
                (format!("connector-{name}"), config.as_ref().map(|config| json!({ "properties": config.0 })))
            }
            Self::Target { name, target } => {
                let value = target.map(|target| {
                    let (old, new) = words(target);
                    json!({ "state": old, "state.v2": new })
                });
                (format!("target-state-{name}"), value)
            }
            Self::Task { name, task, config } => {
                (format!("task-{name}-{task}"), Some(json!({ "properties": config.0 })))
            }
            Self::Commit { name, tasks } => (format!("commit-{name}"), Some(json!({ "tasks": tasks }))),
            Self::Fenced { name, tasks } => (format!("tasks-fencing-{name}"), Some(json!({ "task-count": tasks }))),
            Self::Restart { name, include_tasks, only_failed, task } => {
                let mut value = json!({ "include-tasks": include_tasks, "only-failed": only_failed });
                if let (Some(task), Some(members)) = (task, value.as_object_mut()) {
                    members.insert("task".to_owned(), json!(task));
                }
                (format!("restart-connector-{name}"), Some(value))
            }
            Self::Status { unit, status } => {
                let kind = if unit.task.is_some() { "task" } else { "connector" };
                (format!("status-{kind}-{unit}"), status.as_ref().map(|status| json!(status)))
            }
            Self::Topic { connector, topic, task } => {
                let value = task.map(|TopicUse { task, at_ms }| {
                    let details =
                        json!({ "name": topic, "connector": connector, "task": task, "discoverTimestamp": at_ms });
                    json!({ "topic": details })
                });
                (format!("status-topic-{topic}:connector-{connector}"), value)
            }
            Self::Reduced { topic, placement } => {
                (format!("ottla-reduced-topic-{topic}"), placement.as_ref().map(|placement| json!(placement)))
            }
        }
    }
}

fn decode_status(key: &str, value: Option<&[u8]>) -> serde_json::Result<Option<Record>> {
    if let Some((topic, connector)) = key.strip_prefix("topic-").and_then(|rest| rest.split_once(":connector-")) {
        let value: Option<TopicValue> = value.map(serde_json::from_slice).transpose()?;
        let task = value.map(|value| TopicUse { task: value.topic.task, at_ms: value.topic.discover_timestamp });
        return Ok(Some(Record::Topic { connector: connector.to_owned(), topic: topic.to_owned(), task }));
    }
    let unit = match (key.strip_prefix("connector-"), key.strip_prefix("task-").and_then(numbered)) {
        (Some(name), _) => Unit::connector(name),
        (_, Some((name, task))) => Unit::task(name, task),
        _ => return Ok(None),
    };
    Ok(Some(Record::Status { unit, status: value.map(Status::decode).transpose()? }))
}

fn properties(value: &[u8]) -> serde_json::Result<Config> {
    let Properties { properties } = serde_json::from_slice(value)?;
    Ok(Config(properties.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()))
}

/// Name and number of a task.
fn numbered(text: &str) -> Option<(&str, usize)> {
    let (name, number) = text.rsplit_once('-')?;
    Some((name, number.parse().ok().filter(|number| *number < MAX_TASKS)?))
}

fn target(value: &TargetState) -> Option<Target> {
    match value.state_v2.as_deref().unwrap_or(&value.state) {
        "STARTED" => Some(Target::Started),
        "PAUSED" => Some(Target::Paused),
        "STOPPED" => Some(Target::Stopped),
        _ => None,
    }
}

/// A target state for older and for newer workers.
fn words(target: Target) -> (&'static str, &'static str) {
    match target {
        Target::Started => ("STARTED", "STARTED"),
        Target::Paused => ("PAUSED", "PAUSED"),
        Target::Stopped => ("PAUSED", "STOPPED"),
    }
}

#[cfg(test)]
mod tests;
