//! [`State`]: the connectors with their tasks and statuses, as the records of the workers say. Only replay changes it.

mod connector;
mod generation;
mod unit;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_connect_api::config::Config;

pub(crate) use connector::{Connector, Target, Task};
pub(crate) use generation::Generation;
pub(crate) use unit::{Failed, Reported, Status, Unit, UnitState};

use super::record::{Placement, Record};

/// The connectors with their tasks and statuses, as the records of the workers say. A snapshot is cheap: changes
/// copy what a snapshot holds.
#[derive(Debug, Clone, Default)]
pub(crate) struct State {
    connectors: BTreeMap<Arc<str>, Arc<Connector>>,
    statuses: BTreeMap<Unit, Status>,
    /// Topics that connectors have used, with the task that used them first.
    topics: BTreeMap<Arc<str>, BTreeSet<String>>,
    generations: BTreeMap<Arc<str>, Generation>,
    /// Restarts that were asked for since this worker runs.
    restarts: BTreeMap<Unit, u64>,
    /// Internal topics that a worker has created with too few replicas.
    reduced: BTreeMap<String, Placement>,
}

impl State {
    /// Applies a record.
    pub(crate) fn replay(&mut self, record: Record) {
        match record {
            Record::Connector { name, config: Some(config) } => self.connector_mut(&name).configure(config),
            Record::Connector { name, config: None } => self.delete(&name),
            Record::Target { name, target: Some(target) } => self.connector_mut(&name).target = target,
            Record::Target { name, target: None } => {
                if self.connectors.contains_key(name.as_str()) {
                    self.connector_mut(&name).target = Target::default();
                }
            }
            Record::Task { name, task, config } => self.connector_mut(&name).add_task(task, config),
            Record::Commit { name, tasks } => {
                // Compaction may have left the tasks of a deleted connector.
                if self.connector(&name).is_some() {
                    self.connector_mut(&name).commit(tasks);
                    self.generations.entry(name.into()).or_default().begin();
                }
            }
            Record::Fenced { name, tasks } => self.generations.entry(name.into()).or_default().fence(tasks),
            Record::Restart { name, task: Some(task), .. } => {
                if self.connector(&name).is_some_and(|(connector, _)| task < connector.tasks.len()) {
                    self.restart(Unit::task(name, task));
                }
            }
            Record::Restart { name, include_tasks, only_failed, task: None } => {
                for unit in self.restarted(&name, include_tasks, only_failed) {
                    self.restart(unit);
                }
            }
            Record::Status { unit, status: Some(status) } => {
                if !self.status(&unit).is_some_and(|current| current.supersedes(&status)) {
                    self.statuses.insert(unit, status);
                }
            }
            Record::Status { unit, status: None } => drop(self.statuses.remove(&unit)),
            Record::Topic { connector, topic, task: Some(_) } => {
                self.topics.entry(connector.into()).or_default().insert(topic);
            }
            Record::Topic { connector, topic, task: None } => {
                if let Some(topics) = self.topics.get_mut(connector.as_str()) {
                    topics.remove(&topic);
                    if topics.is_empty() {
                        self.topics.remove(connector.as_str());
                    }
                }
            }
            Record::Reduced { topic, placement: Some(placement) } => drop(self.reduced.insert(topic, placement)),
            Record::Reduced { topic, placement: None } => drop(self.reduced.remove(&topic)),
        }
    }

    /// The placement of an internal topic whose missing replicas the workers have yet to add.
    pub(crate) fn reduced(&self, topic: &str) -> Option<&Placement> {
        self.reduced.get(topic)
    }

    fn connector_mut(&mut self, name: &str) -> &mut Connector {
        Arc::make_mut(self.connectors.entry(name.into()).or_default())
    }

    /// Leaves the records of the status topic alone. The topics are read in no particular order, so these may already
    /// belong to a new connector with the same name.
    fn delete(&mut self, name: &str) {
        self.connectors.remove(name);
        self.restarts.retain(|unit, _| &*unit.connector != name);
        if self.generations.get(name).is_some_and(|generation| generation.fenced.is_none()) {
            self.generations.remove(name);
        }
    }

    /// Asks for another run of a unit.
    fn restart(&mut self, unit: Unit) {
        *self.restarts.entry(unit).or_default() += 1;
    }

    /// The connectors that have a configuration.
    pub(crate) fn connectors(&self) -> impl Iterator<Item = (&Arc<str>, &Connector)> {
        self.connectors.iter().filter(|(_, connector)| connector.config.is_some()).map(|(name, c)| (name, &**c))
    }

    /// A connector with its configuration.
    pub(crate) fn connector(&self, name: &str) -> Option<(&Connector, &Arc<Config>)> {
        let connector = self.connectors.get(name)?;
        Some((&**connector, connector.config.as_ref()?))
    }

    /// The tasks of a connector that may have open transactions.
    pub(crate) fn generation(&self, name: &str) -> Generation {
        self.generations.get(name).cloned().unwrap_or_default()
    }

    pub(crate) fn status(&self, unit: &Unit) -> Option<&Status> {
        self.statuses.get(unit)
    }

    pub(crate) fn statuses(&self) -> impl Iterator<Item = (&Unit, &Status)> {
        self.statuses.iter()
    }

    /// The statuses of a connector's tasks by number.
    pub(crate) fn task_statuses(&self, name: &str) -> impl Iterator<Item = (usize, &Status)> {
        let first = Unit::task(name, 0);
        let tasks = self.statuses.range(first..).take_while(move |(unit, _)| &*unit.connector == name);
        tasks.filter_map(|(unit, status)| Some((unit.task?, status)))
    }

    pub(crate) fn topics(&self, name: &str) -> impl Iterator<Item = &String> {
        self.topics.get(name).into_iter().flatten()
    }

    /// Tombstones for the statuses and active topics of deleted connectors.
    pub(crate) fn deleted_statuses(&self) -> Vec<Record> {
        let units = self.statuses.keys().filter(|unit| self.connector(&unit.connector).is_none());
        let mut tombstones: Vec<_> = units.map(|unit| Record::Status { unit: unit.clone(), status: None }).collect();
        for (name, topics) in self.topics.iter().filter(|(name, _)| self.connector(name).is_none()) {
            let tombstone = |topic| Record::Topic { connector: name.to_string(), topic, task: None };
            tombstones.extend(topics.iter().cloned().map(tombstone));
        }
        tombstones
    }

    /// [`Self::deleted_statuses`], and tombstones for the tasks of stopped connectors.
    pub(crate) fn orphans(&self) -> Vec<Record> {
        let mut tombstones = self.deleted_statuses();
        for (name, _) in self.connectors().filter(|(_, connector)| connector.target == Target::Stopped) {
            let units = self.task_statuses(name).map(|(task, _)| Unit::task(Arc::clone(name), task));
            tombstones.extend(units.map(|unit| Record::Status { unit, status: None }));
        }
        tombstones
    }

    pub(crate) fn restarts(&self, unit: &Unit) -> u64 {
        self.restarts.get(unit).copied().unwrap_or_default()
    }

    /// The units that a restart concerns.
    pub(crate) fn restarted(&self, name: &str, include_tasks: bool, only_failed: bool) -> Vec<Unit> {
        let Some((connector, _)) = self.connector(name) else { return Vec::new() };
        let tasks = if include_tasks { connector.tasks.len() } else { 0 };
        let units = std::iter::once(Unit::connector(name)).chain((0..tasks).map(|task| Unit::task(name, task)));
        let is_failed = |unit: &Unit| self.status(unit).is_some_and(|status| status.state == UnitState::Failed);
        units.filter(|unit| !only_failed || is_failed(unit)).collect()
    }
}

#[cfg(test)]
mod tests;
