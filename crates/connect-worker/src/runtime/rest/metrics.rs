//! The metrics of the connectors on this worker, by the names of Kafka's JMX exporter.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_metrics::{Counter, Exposition, Kind, Labels};

use crate::runtime::context::Context;
use crate::runtime::counters::TaskCounters;
use crate::runtime::state::{Unit, UnitState};

/// Most connectors and tasks with metrics of their own.
const MAX_UNITS: usize = 5_000;

/// Writes the status of each connector and task, and the records of each task.
pub(super) fn write(context: &Context, out: &mut Exposition) {
    let state = context.journal.state();
    let own = state.statuses().filter(|(_, status)| status.worker_id == context.worker_id);
    let own: Vec<_> = own.take(MAX_UNITS).collect();
    let help = "1 for the current status of a connector or task.";
    let mut statuses = out.metric("kafka_connect_connector_status", Kind::Gauge, help);
    for (unit, status) in &own {
        statuses.with(&labels(unit).and("status", &name(status.state)), true);
    }
    let help = "Manual and automatic restarts of a task since the worker started.";
    let mut restarts = out.metric("ottla_connect_task_restarts_total", Kind::Counter, help);
    for (unit, _) in own.iter().filter(|(unit, _)| unit.task.is_some()) {
        restarts.with(&labels(unit), state.restarts(unit) + context.failures.restarts(unit));
    }
    let help = "Occurrences of a diagnostic, such as a changed value, since the task was started.";
    let mut diagnostics = out.metric("ottla_connect_task_diagnostics_total", Kind::Counter, help);
    for (unit, status) in &own {
        let mut totals = BTreeMap::<&str, u64>::new();
        for entry in &status.diagnostics {
            let total = totals.entry(&entry.code).or_default();
            *total = total.saturating_add(entry.count);
        }
        for (code, total) in totals {
            diagnostics.with(&labels(unit).and("code", &code), total);
        }
    }
    let tasks = context.counters.all().into_iter().take(MAX_UNITS).map(|(unit, counters)| (labels(&unit), counters));
    let (sources, sinks): (Vec<_>, Vec<_>) = tasks.partition(|(_, counters)| counters.is_source);
    let help = "Records read by a source task.";
    total("kafka_connect_source_task_source_record_poll_total", help, &sources, |task| &task.read, out);
    let help = "Records from a source task that the brokers have acknowledged.";
    total("kafka_connect_source_task_source_record_write_total", help, &sources, |task| &task.written, out);
    let help = "Records read from topics by a sink task.";
    total("kafka_connect_sink_task_sink_record_read_total", help, &sinks, |task| &task.read, out);
    let help = "Records delivered to a sink task.";
    total("kafka_connect_sink_task_sink_record_send_total", help, &sinks, |task| &task.written, out);
    let all = [sources, sinks].concat();
    let help = "Records that a task failed to process.";
    total("kafka_connect_task_error_total_record_errors", help, &all, |task| &task.errors, out);
    let help = "Records that a task skipped because of errors.";
    total("kafka_connect_task_error_total_records_skipped", help, &all, |task| &task.skipped, out);
}

fn total(
    metric: &'static str,
    help: &str,
    tasks: &[(Labels, Arc<TaskCounters>)],
    counter: fn(&TaskCounters) -> &Counter,
    out: &mut Exposition,
) {
    let mut metric = out.metric(metric, Kind::Counter, help);
    for (labels, counters) in tasks {
        metric.with(labels, counter(counters).get());
    }
}

fn labels(unit: &Unit) -> Labels {
    let connector = Labels::new(&[("connector", &unit.connector)]);
    match unit.task {
        Some(task) => connector.and("task", &task),
        None => connector,
    }
}

/// The status in the words of Kafka's metrics.
fn name(state: UnitState) -> &'static str {
    match state {
        UnitState::Unassigned => "unassigned",
        UnitState::Running => "running",
        UnitState::Paused => "paused",
        UnitState::Stopped => "stopped",
        UnitState::Failed => "failed",
        UnitState::Restarting => "restarting",
        UnitState::Destroyed => "destroyed",
    }
}
