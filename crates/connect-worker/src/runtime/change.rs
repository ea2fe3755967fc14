//! Decides changes of connectors: from a state to records. Pure.

use std::collections::BTreeMap;

use ottla_connect_api::config::Config;

use super::fault::Fault;
use super::journal::Decided;
use super::record::Record;
use super::state::{State, Target, Unit};

/// A connector that does not exist yet.
pub(crate) fn create(state: &State, name: &str, config: &Config, target: Option<Target>) -> Decided<()> {
    if state.connector(name).is_some() {
        return Err(Fault::new(409, format!("Connector {name} already exists")));
    }
    // Before the configuration, so that the connector never starts against the user's wish.
    let target = target.map(|target| Record::Target { name: name.to_owned(), target: Some(target) });
    let config = Record::Connector { name: name.to_owned(), config: Some(config.clone()) };
    Ok((target.into_iter().chain([config]).collect(), ()))
}

/// The configuration of a connector. One that it has already restarts what has failed. Returns whether the connector is
/// new.
pub(crate) fn configure(state: &State, name: &str, config: &Config) -> Decided<bool> {
    let known = state.connector(name).map(|(_, known)| known);
    let records = match known {
        Some(known) if **known == *config && state.restarted(name, true, true).is_empty() => Vec::new(),
        Some(known) if **known == *config => {
            vec![Record::Restart { name: name.to_owned(), include_tasks: true, only_failed: true, task: None }]
        }
        _ => vec![Record::Connector { name: name.to_owned(), config: Some(config.clone()) }],
    };
    Ok((records, known.is_none()))
}

/// The present configuration with some properties changed, or removed.
pub(crate) fn patched(state: &State, name: &str, patch: &BTreeMap<String, Option<String>>) -> Result<Config, Fault> {
    let (_, config) = state.connector(name).ok_or_else(|| Fault::no_connector(name))?;
    let mut config = Config::clone(config);
    for (property, value) in patch {
        match value {
            Some(value) => drop(config.0.insert(property.clone(), value.clone())),
            None => drop(config.0.remove(property)),
        }
    }
    Ok(config)
}

pub(crate) fn delete(state: &State, name: &str) -> Decided<()> {
    state.connector(name).ok_or_else(|| Fault::no_connector(name))?;
    let name = name.to_owned();
    let connector = Record::Connector { name: name.clone(), config: None };
    Ok((vec![connector, Record::Target { name, target: None }], ()))
}

/// Starts, pauses or stops a connector. A stopped one has no tasks.
pub(crate) fn aim(state: &State, name: &str, target: Target) -> Decided<()> {
    let unknown = || Fault::new(404, format!("Unknown connector {name}"));
    let (connector, _) = state.connector(name).ok_or_else(unknown)?;
    let mut records = Vec::new();
    if target == Target::Stopped && !connector.tasks.is_empty() {
        records.push(Record::Commit { name: name.to_owned(), tasks: 0 });
    }
    if target != connector.target {
        records.push(Record::Target { name: name.to_owned(), target: Some(target) });
    }
    Ok((records, ()))
}

/// The tasks that a connector has made with a configuration. They are dropped if the connector has another
/// configuration or target since.
pub(crate) fn tasks(state: &State, name: &str, made_with: &Config, tasks: &[Config]) -> Decided<()> {
    let Some((connector, config)) = state.connector(name) else { return Ok((Vec::new(), ())) };
    if **config != *made_with || connector.target != Target::Started || connector.has_tasks(tasks) {
        return Ok((Vec::new(), ()));
    }
    let task = |(task, config): (usize, &Config)| Record::Task { name: name.to_owned(), task, config: config.clone() };
    let mut records: Vec<Record> = tasks.iter().enumerate().map(task).collect();
    records.push(Record::Commit { name: name.to_owned(), tasks: tasks.len() });
    Ok((records, ()))
}

/// The earlier tasks of a connector are fenced. Returns false if the connector has made tasks since the generation with
/// this number.
pub(crate) fn fenced(state: &State, name: &str, generation: u64) -> Decided<bool> {
    let (known, connector) = (state.generation(name), state.connector(name));
    let tasks = connector.map_or(0, |(connector, _)| connector.tasks.len());
    let is_current = known.number == generation;
    let record = (is_current && known.is_pending).then(|| Record::Fenced { name: name.to_owned(), tasks });
    Ok((record.into_iter().collect(), is_current))
}

pub(crate) fn restart(state: &State, name: &str, include_tasks: bool, only_failed: bool) -> Decided<()> {
    state.connector(name).ok_or_else(|| Fault::new(404, format!("Unknown connector: {name}")))?;
    Ok((vec![Record::Restart { name: name.to_owned(), include_tasks, only_failed, task: None }], ()))
}

/// Restarts one task, on whichever worker it runs.
pub(crate) fn restart_task(state: &State, name: &str, task: usize) -> Decided<()> {
    let (connector, _) = state.connector(name).ok_or_else(|| Fault::new(404, format!("Unknown connector: {name}")))?;
    if task >= connector.tasks.len() {
        return Err(Fault::new(404, format!("Unknown task: {}", Unit::task(name, task))));
    }
    let (name, task) = (name.to_owned(), Some(task));
    Ok((vec![Record::Restart { name, include_tasks: false, only_failed: false, task }], ()))
}

#[cfg(test)]
mod tests {
    use super::super::state::{Status, UnitState};
    use super::*;

    fn config(value: &str) -> Config {
        Config([("v".to_owned(), value.to_owned())].into())
    }

    fn apply<T>(state: &mut State, change: impl Fn(&State) -> Decided<T>) -> Result<(usize, T), Fault> {
        let (records, result) = change(state)?;
        let count = records.len();
        records.into_iter().for_each(|record| state.replay(record));
        Ok((count, result))
    }

    #[test]
    fn a_connector_is_created_once_and_changed_when_its_configuration_changes() {
        let mut state = State::default();
        apply(&mut state, |state| create(state, "a", &config("1"), Some(Target::Paused))).unwrap();
        assert_eq!(state.connector("a").unwrap().0.target, Target::Paused);
        assert_eq!(create(&state, "a", &config("1"), None).unwrap_err().status, 409);
        assert_eq!(apply(&mut state, |state| configure(state, "a", &config("1"))).unwrap(), (0, false));
        assert_eq!(apply(&mut state, |state| configure(state, "a", &config("2"))).unwrap(), (1, false));
        assert_eq!(apply(&mut state, |state| configure(state, "b", &config("2"))).unwrap(), (1, true));
        let patch = [("v".to_owned(), None), ("w".to_owned(), Some("3".to_owned()))].into();
        assert_eq!(patched(&state, "a", &patch).unwrap(), Config([("w".to_owned(), "3".to_owned())].into()));
        apply(&mut state, |state| delete(state, "a")).unwrap();
        assert_eq!(delete(&state, "a").unwrap_err().status, 404);
    }

    #[test]
    fn the_same_configuration_restarts_what_has_failed() {
        let mut state = State::default();
        apply(&mut state, |state| create(state, "a", &config("1"), None)).unwrap();
        apply(&mut state, |state| tasks(state, "a", &config("1"), &[config("t"), config("u")])).unwrap();
        let status = Status {
            state: UnitState::Failed,
            trace: None,
            worker_id: String::new(),
            generation: 0,
            version: None,
            failures: None,
            diagnostics: Vec::new(),
            stalled: None,
        };
        state.replay(Record::Status { unit: Unit::task("a", 1), status: Some(status) });
        assert_eq!(apply(&mut state, |state| configure(state, "a", &config("1"))).unwrap(), (1, false));
        assert_eq!([0, 1].map(|task| state.restarts(&Unit::task("a", task))), [0, 1]);
    }

    #[test]
    fn earlier_tasks_are_fenced_once_for_each_generation() {
        let mut state = State::default();
        apply(&mut state, |state| create(state, "a", &config("1"), None)).unwrap();
        apply(&mut state, |state| tasks(state, "a", &config("1"), &[config("t"), config("u")])).unwrap();
        let first = state.generation("a");
        assert!(first.is_pending && first.fenced.is_none());
        assert_eq!(apply(&mut state, |state| fenced(state, "a", first.number)).unwrap(), (1, true));
        assert_eq!(apply(&mut state, |state| fenced(state, "a", first.number)).unwrap(), (0, true));
        apply(&mut state, |state| tasks(state, "a", &config("1"), &[config("t")])).unwrap();
        assert_eq!(apply(&mut state, |state| fenced(state, "a", first.number)).unwrap(), (0, false), "it has others");
        // A later connector with the name has the same transactional ids.
        apply(&mut state, |state| delete(state, "a")).unwrap();
        let second = state.generation("a");
        assert_eq!((second.is_pending, second.fenced), (true, Some(2)));
    }

    #[test]
    fn tasks_are_written_when_they_differ() {
        let mut state = State::default();
        apply(&mut state, |state| create(state, "a", &config("1"), None)).unwrap();
        let made = [config("t"), config("u")];
        assert_eq!(apply(&mut state, |state| tasks(state, "a", &config("1"), &made)).unwrap().0, 3);
        assert_eq!(apply(&mut state, |state| tasks(state, "a", &config("1"), &made)).unwrap().0, 0);
        apply(&mut state, |state| configure(state, "a", &config("2"))).unwrap();
        assert_eq!(apply(&mut state, |state| tasks(state, "a", &config("1"), &made)).unwrap().0, 0, "made too early");
        assert_eq!(apply(&mut state, |state| tasks(state, "a", &config("2"), &made)).unwrap().0, 3);
        assert_eq!(apply(&mut state, |state| aim(state, "a", Target::Stopped)).unwrap().0, 2);
        assert!(state.connector("a").unwrap().0.tasks.is_empty());
        assert_eq!(apply(&mut state, |state| tasks(state, "a", &config("2"), &made)).unwrap().0, 0, "stopped");
    }
}
