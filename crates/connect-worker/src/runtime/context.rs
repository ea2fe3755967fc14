//! [`Context`]: what the parts of a worker share.

use std::sync::Arc;

use ottla_connect_api::config::Config;
use ottla_env::{time, watch};

use super::config::WorkerConfig;
use super::counters::Counters;
use super::failures::Failures;
use super::group::Role;
use super::journal::Journal;
use super::lease::WorkerLease;
use super::offsets::Offsets;
use super::plugins::Plugins;
use super::providers::Providers;
use super::record::{Record, TopicUse};
use super::state::{Status, Unit, UnitState};

/// The release of Kafka Connect whose REST interface the worker has. Tools choose their requests by it.
pub(crate) const VERSION: &str = "4.4.0";

/// What the parts of a worker share.
#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) config: Arc<WorkerConfig>,
    pub(crate) plugins: Plugins,
    pub(crate) providers: Providers,
    /// The connectors that the command line of the worker names.
    pub(crate) own_connectors: Vec<Config>,
    /// `host:port` of the REST interface, as other workers reach it.
    pub(crate) worker_id: String,
    pub(crate) journal: Journal,
    pub(crate) offsets: Arc<Offsets>,
    pub(crate) counters: Counters,
    pub(crate) failures: Failures,
    /// What this worker is in its group.
    pub(crate) role: watch::Receiver<Role>,
    pub(crate) lease: WorkerLease,
}

impl Context {
    /// Why this worker cannot run connectors.
    pub(crate) fn problem(&self) -> Option<String> {
        let failure = self.journal.failure.borrow().as_ref().map(|fault| fault.message.clone());
        let expired = || format!("The worker has no session in the group {}", self.config.group_id);
        self.role.borrow().refusal.clone().or(failure).or_else(|| (!self.lease.is_valid()).then(expired))
    }

    /// Notes the status of a unit that this worker runs.
    pub(crate) async fn report(&self, unit: &Unit, state: UnitState, trace: Option<String>) {
        self.set_status(unit, state, trace, false).await;
    }

    /// Reports a task as failed although it keeps trying.
    pub(crate) async fn report_stall(&self, unit: &Unit, cause: &str) {
        let trace = format!("{}, and keeps trying: {cause}", Status::STALLED);
        self.set_status(unit, UnitState::Failed, Some(trace), true).await;
    }

    async fn set_status(&self, unit: &Unit, state: UnitState, trace: Option<String>, is_stalled: bool) {
        let status = Status {
            state,
            trace,
            worker_id: self.worker_id.clone(),
            generation: self.role.borrow().generation,
            version: (state != UnitState::Unassigned).then(|| VERSION.to_owned()),
            failures: self.failures.last(unit),
            diagnostics: self.journal.own_diagnostics(unit),
            stalled: (state == UnitState::Failed).then_some(is_stalled),
        };
        if state != UnitState::Unassigned {
            self.journal.set_own_status(unit, Some(status.clone()));
            if !self.lease.is_valid() {
                // Another worker may run the unit by now, so the status must not be stored.
                return self.journal.update_locally(unit, status);
            }
        }
        self.journal.write(vec![Record::Status { unit: unit.clone(), status: Some(status) }]).await;
    }

    /// Removes the statuses of units that exist no more.
    pub(crate) async fn forget(&self, units: Vec<Unit>) {
        if !units.is_empty() {
            let records = units.into_iter().map(|unit| Record::Status { unit, status: None });
            self.journal.write(records.collect()).await;
        }
    }

    /// Notes that a task uses a topic.
    pub(crate) async fn uses(&self, unit: &Unit, topic: &str) {
        if self.journal.state().topics(&unit.connector).any(|known| known == topic) {
            return;
        }
        let task = Some(TopicUse { task: unit.task.unwrap_or_default(), at_ms: time::wall_clock_ms() });
        let (connector, topic) = (unit.connector.to_string(), topic.to_owned());
        self.journal.write(vec![Record::Topic { connector, topic, task }]).await;
    }
}
