//! Which units a worker runs, and how: from the state. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_connect_api::config::Config;

use super::state::{State, Target, Task, Unit};

/// The units of this worker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Assignment {
    /// Those of all connectors: it is the only worker.
    All,
    /// Those that the leader of the group has given to it.
    Some(BTreeSet<Unit>),
}

impl Assignment {
    fn has(&self, unit: &Unit) -> bool {
        match self {
            Self::All => true,
            Self::Some(units) => units.contains(unit),
        }
    }
}

/// The configuration of a connector or task that runs. The herder restarts the unit when it changes.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Spec {
    pub(crate) connector: Arc<Config>,
    /// None for a connector.
    pub(crate) task: Option<Arc<Config>>,
    /// The generation of a task whose transactions end with it; else 0.
    pub(crate) generation: u64,
    restarts: u64,
}

impl Spec {
    /// Whether this is a task of a connector whose configuration has changed since. Such a task must not start or
    /// resume, because it would process its backlog with the old configuration.
    pub(crate) fn is_outdated(&self, state: &State, unit: &Unit) -> bool {
        state.connector(&unit.connector).is_some_and(|(_, config)| *config != self.connector)
    }
}

/// All units of the cluster. A stopped connector is one too: a worker tells that it is stopped.
pub(crate) fn units(state: &State) -> BTreeMap<Unit, (Spec, Target)> {
    let mut units = BTreeMap::new();
    for (name, connector) in state.connectors() {
        let Some(config) = &connector.config else { continue };
        let unit = Unit::connector(Arc::clone(name));
        let restarts = state.restarts(&unit);
        let spec = Spec { connector: Arc::clone(config), task: None, generation: 0, restarts };
        units.insert(unit, (spec, connector.target));
        if connector.target == Target::Stopped {
            continue;
        }
        for (number, Task { connector: made_with, config: task }) in connector.tasks.iter().enumerate() {
            let unit = Unit::task(Arc::clone(name), number);
            let spec = Spec {
                connector: Arc::clone(made_with.as_ref().unwrap_or(config)),
                task: Some(Arc::clone(task)),
                generation: state.generation(name).number,
                restarts: state.restarts(&unit),
            };
            units.insert(unit, (spec, connector.target));
        }
    }
    units
}

/// The units that this worker runs. With transactions, all tasks of a connector begin again when it has made new ones.
pub(crate) fn own(state: &State, assignment: &Assignment, is_exactly_once: bool) -> BTreeMap<Unit, (Spec, Target)> {
    let mut units = units(state);
    units.retain(|unit, (spec, _)| {
        if !is_exactly_once {
            spec.generation = 0;
        }
        assignment.has(unit)
    });
    units
}
