//! [`Herder`]: starts and stops units, so that those run which the state wants of this worker.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_env::diagnostic::Diagnostics;
use ottla_env::{task, time, watch};

use super::context::Context;
use super::plan::{self, Assignment, Spec};
use super::state::{State, Target, Unit, UnitState};
use super::statuses;
use super::units::{self, Wish};

/// A unit that was started. It may have failed.
#[derive(Debug)]
struct Running {
    spec: Spec,
    wish: watch::Sender<Wish>,
    task: task::JoinHandle<()>,
}

/// Starts and stops units, so that those run which the state wants of this worker.
#[derive(Debug)]
pub(crate) struct Herder {
    context: Arc<Context>,
    running: BTreeMap<Unit, Running>,
    /// The units that run here, also those that end.
    units: watch::Sender<BTreeSet<Unit>>,
}

impl Herder {
    pub(crate) fn new(context: Arc<Context>, units: watch::Sender<BTreeSet<Unit>>) -> Self {
        Self { context, running: BTreeMap::new(), units }
    }

    /// Follows the state and the assignment until `stop` is true. Then no unit runs any more.
    pub(crate) async fn run(mut self, mut assignment: watch::Receiver<Assignment>, mut stop: watch::Receiver<bool>) {
        let context = Arc::clone(&self.context);
        let reconciler = task::spawn("connect-statuses", async move { statuses::reconcile(&context).await });
        let _reconciler = reconciler.abort_on_drop();
        let mut state = self.context.journal.subscribe();
        loop {
            let (newest, own) = (Arc::clone(&state.borrow_and_update()), assignment.borrow_and_update().clone());
            self.follow(&newest, &own).await;
            drop(newest);
            tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop) => break,
                Ok(()) = state.changed() => {}
                Ok(()) = assignment.changed() => {}
                else => break,
            }
        }
        let all = std::mem::take(&mut self.running);
        self.end(all.into_iter().collect(), true).await;
        self.units.send_replace(BTreeSet::new());
    }

    async fn follow(&mut self, state: &State, assignment: &Assignment) {
        let mut wanted = plan::own(state, assignment, self.context.config.is_exactly_once);
        let is_wanted =
            |unit: &Unit, running: &Running| wanted.get(unit).is_some_and(|(spec, _)| *spec == running.spec);
        let (kept, gone): (BTreeMap<_, _>, BTreeMap<_, _>) =
            std::mem::take(&mut self.running).into_iter().partition(|(unit, running)| is_wanted(unit, running));
        self.running = kept;
        self.end(gone.into_iter().collect(), false).await;
        self.units.send_replace(wanted.keys().cloned().collect());
        self.context.counters.retain(|unit| wanted.contains_key(unit));
        self.context.failures.retain(|unit| wanted.contains_key(unit));
        for (unit, running) in &self.running {
            let Some((spec, target)) = wanted.remove(unit) else { continue };
            // A task that runs goes on until the connector has replaced it.
            if target != Target::Started || !spec.is_outdated(state, unit) {
                running.wish.send_if_modified(|wish| std::mem::replace(wish, target.into()) != target.into());
            }
        }
        for (unit, (spec, target)) in wanted {
            let target = if spec.is_outdated(state, &unit) { Target::Paused } else { target };
            self.start(unit, spec, target);
        }
        self.forget_removed(state).await;
    }

    fn start(&mut self, unit: Unit, spec: Spec, target: Target) {
        let (wish, wishes) = watch::channel(target.into());
        let name = unit.clone();
        let diagnostics = Diagnostics::on_first(move |first| ottla_env::log_diagnostic!(first, unit = %name));
        let run = diagnostics.scope(units::run(Arc::clone(&self.context), unit.clone(), spec.clone(), wishes));
        self.running.insert(unit, Running { spec, wish, task: task::spawn("connect-unit", run) });
    }

    /// Ends units together. One that does not end in time is aborted.
    async fn end(&self, units: Vec<(Unit, Running)>, is_last: bool) {
        let deadline = time::Instant::now() + self.context.config.shutdown_timeout;
        for (_, running) in &units {
            running.wish.send_replace(Wish::End);
        }
        let ended = units.into_iter().map(|(unit, mut running)| async move {
            let left = deadline.saturating_duration_since(time::Instant::now());
            if time::timeout(left, &mut running.task).await.is_err() {
                tracing::warn!(%unit, "a connector or task did not stop in time and was aborted");
                running.task.abort();
            }
            self.context.journal.set_own_status(&unit, None);
            unit
        });
        let ended = join_all(ended).await;
        let unassigned: Vec<Unit> = {
            let state = self.context.journal.state();
            let known = plan::units(&state);
            // Another worker may run the unit already, and have told its status.
            let is_own =
                |unit: &Unit| state.status(unit).is_none_or(|status| status.worker_id == self.context.worker_id);
            ended.into_iter().filter(|unit| (is_last || known.contains_key(unit)) && is_own(unit)).collect()
        };
        for unit in unassigned {
            self.context.report(&unit, UnitState::Unassigned, None).await;
        }
    }

    /// Removes this worker's statuses of units that exist no more.
    async fn forget_removed(&self, state: &State) {
        let units = plan::units(state);
        let own = |worker: &str| worker == self.context.worker_id;
        let removed = state.statuses().filter(|(unit, status)| own(&status.worker_id) && !units.contains_key(unit));
        self.context.forget(removed.map(|(unit, _)| unit.clone()).collect()).await;
    }
}
