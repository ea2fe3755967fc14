//! [`Counters`]: counts the records of the tasks on this worker.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_metrics::Counter;
use parking_lot::Mutex;

use super::state::Unit;

/// Counts the records of the tasks on this worker.
#[derive(Debug, Default)]
pub(crate) struct Counters(Mutex<BTreeMap<Unit, Arc<TaskCounters>>>);

/// The records of a task, also those before it was restarted.
#[derive(Debug, Default)]
pub(crate) struct TaskCounters {
    pub(crate) is_source: bool,
    /// Records that a source has returned, or that were read from topics.
    pub(crate) read: Counter,
    /// Records of a source that the brokers have acknowledged, or that a sink has taken.
    pub(crate) written: Counter,
    /// Records that could not be handled.
    pub(crate) errors: Counter,
    /// Those that were skipped.
    pub(crate) skipped: Counter,
}

impl Counters {
    /// The counters of a task.
    pub(crate) fn of(&self, unit: &Unit, is_source: bool) -> Arc<TaskCounters> {
        let mut tasks = self.0.lock();
        if let Some(known) = tasks.get(unit).filter(|known| known.is_source == is_source) {
            return Arc::clone(known);
        }
        let counters = Arc::new(TaskCounters { is_source, ..TaskCounters::default() });
        tasks.insert(unit.clone(), Arc::clone(&counters));
        counters
    }

    /// Forgets tasks that this worker has no more.
    pub(crate) fn retain(&self, is_own: impl Fn(&Unit) -> bool) {
        self.0.lock().retain(|unit, _| is_own(unit));
    }

    /// All tasks with their counters.
    pub(crate) fn all(&self) -> Vec<(Unit, Arc<TaskCounters>)> {
        self.0.lock().iter().map(|(unit, counters)| (unit.clone(), Arc::clone(counters))).collect()
    }
}
