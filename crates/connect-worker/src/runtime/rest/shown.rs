//! Connectors and statuses as the REST interface shows them.

use ottla_connect_api::data::Moment;
use ottla_env::diagnostic::Severity;
use serde_json::{Value, json};

use crate::runtime::context::Context;
use crate::runtime::fault::Fault;
use crate::runtime::plugins::direction_name;
use crate::runtime::state::{Failed, Reported, State, Status, Unit, UnitState};

/// Configuration and tasks of a connector.
pub(super) fn info(context: &Context, state: &State, name: &str) -> Result<Value, Fault> {
    let (connector, config) = state.connector(name).ok_or_else(|| Fault::no_connector(name))?;
    let tasks: Vec<Value> = (0..connector.tasks.len()).map(|task| json!({ "connector": name, "task": task })).collect();
    Ok(json!({ "name": name, "config": config.0, "tasks": tasks, "type": direction(context, state, name) }))
}

/// `source` or `sink`; `unknown` if the class is not in the box.
fn direction(context: &Context, state: &State, name: &str) -> &'static str {
    let plugin = state.connector(name).and_then(|(_, config)| context.plugins.of(config).ok());
    plugin.map_or("unknown", |plugin| direction_name(plugin.direction()))
}

/// The statuses of a connector and its tasks. Those in `restarting` are shown as what they will be.
pub(super) fn status(context: &Context, state: &State, name: &str, restarting: &[Unit]) -> Result<Value, Fault> {
    let unit = Unit::connector(name);
    let unknown = || Fault::new(404, format!("No status found for connector {name}"));
    let shown = |unit: &Unit, status: &Status| {
        let state = if restarting.contains(unit) { UnitState::Restarting } else { status.state };
        one(context, Status { state, ..status.clone() })
    };
    let (connector, _) = state.connector(name).ok_or_else(unknown)?;
    let count = connector.tasks.len();
    let connector = shown(&unit, state.status(&unit).ok_or_else(unknown)?);
    let tasks: Vec<Value> = state
        .task_statuses(name)
        .filter(|(task, _)| *task < count)
        .map(|(task, status)| numbered(task, shown(&Unit::task(name, task), status)))
        .collect();
    let direction = direction(context, state, name);
    Ok(json!({ "name": name, "connector": connector, "tasks": tasks, "type": direction }))
}

/// The status of a task.
pub(super) fn task_status(context: &Context, state: &State, name: &str, task: usize) -> Result<Value, Fault> {
    let unit = Unit::task(name, task);
    let exists = state.connector(name).is_some_and(|(connector, _)| task < connector.tasks.len());
    let status = state.status(&unit).filter(|_| exists);
    let status = status.ok_or_else(|| Fault::new(404, format!("No status found for task {unit}")))?;
    Ok(numbered(task, one(context, status.clone())))
}

fn one(context: &Context, mut status: Status) -> Value {
    status.diagnostics.extend(context.problem().map(|problem| Reported {
        code: "status_outdated".to_owned(),
        severity: Severity::Warning.name().to_owned(),
        subject: context.worker_id.clone(),
        count: 1,
        message: format!("the statuses that worker {} shows may be outdated: {problem}", context.worker_id),
        remedy: Some("check this worker and the brokers, or ask another worker".to_owned()),
    }));
    let mut shown = json!({ "state": status.state, "worker_id": status.worker_id, "version": status.version });
    if let (Some(trace), Some(members)) = (&status.trace, shown.as_object_mut()) {
        members.insert("trace".to_owned(), json!(trace));
    }
    if let (Some(failed), Some(members)) = (&status.failures, shown.as_object_mut()) {
        members.insert("failures".to_owned(), failures(failed));
    }
    if let (false, Some(members)) = (status.diagnostics.is_empty(), shown.as_object_mut()) {
        members.insert("diagnostics".to_owned(), json!(status.diagnostics));
    }
    shown
}

/// The failures in a row: since when, how often, why, and when the worker tries again.
fn failures(failed: &Failed) -> Value {
    let moment = |ms| Moment::from_ms(ms).to_string();
    let (since, next) = (moment(failed.since_ms), failed.next_ms.map(moment));
    json!({ "count": failed.count, "since": since, "reason": failed.reason, "next_restart": next })
}

fn numbered(task: usize, mut status: Value) -> Value {
    if let Some(members) = status.as_object_mut() {
        members.insert("id".to_owned(), json!(task));
    }
    status
}
