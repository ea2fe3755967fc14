use super::*;

fn config(properties: &[(&str, &str)]) -> Config {
    Config(properties.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect())
}

fn state(records: impl IntoIterator<Item = Record>) -> State {
    let mut state = State::default();
    records.into_iter().for_each(|record| state.replay(record));
    state
}

fn connector(version: &str) -> Record {
    Record::Connector { name: "a".to_owned(), config: Some(config(&[("v", version)])) }
}

fn task(task: usize, version: &str) -> Record {
    Record::Task { name: "a".to_owned(), task, config: config(&[("t", version)]) }
}

fn commit(tasks: usize) -> Record {
    Record::Commit { name: "a".to_owned(), tasks }
}

#[test]
fn tasks_change_when_they_are_committed() {
    let mut state = state([connector("1"), task(0, "1"), task(1, "1"), commit(2), connector("2"), task(0, "2")]);
    let old = [config(&[("t", "1")]), config(&[("t", "1")])];
    let (known, _) = state.connector("a").unwrap();
    assert_eq!(known.tasks.len(), 2);
    assert_eq!(known.tasks[0].connector.as_deref(), Some(&config(&[("v", "1")])), "they run as they were made");
    assert!(!known.has_tasks(&old), "the connector has another configuration since");
    state.replay(commit(1));
    let (known, _) = state.connector("a").unwrap();
    assert!(known.has_tasks(&[config(&[("t", "2")])]));
}

#[test]
fn tasks_that_compaction_has_cut_do_not_run() {
    let state = state([task(1, "1"), connector("1"), commit(2)]);
    assert!(state.connector("a").unwrap().0.tasks.is_empty());
}

#[test]
fn tasks_of_a_deleted_connector_do_not_run_in_a_new_one() {
    let state = state([task(0, "1"), commit(1), connector("2")]);
    assert!(state.connector("a").unwrap().0.tasks.is_empty());
}

#[test]
fn a_single_task_is_restarted_if_it_exists() {
    let restart =
        |task| Record::Restart { name: "a".to_owned(), include_tasks: false, only_failed: false, task: Some(task) };
    let state = state([connector("1"), task(0, "1"), task(1, "1"), commit(2), restart(1), restart(2)]);
    let units = [Unit::connector("a"), Unit::task("a", 0), Unit::task("a", 1), Unit::task("a", 2)];
    assert_eq!(units.map(|unit| state.restarts(&unit)), [0, 0, 1, 0]);
}

#[test]
fn a_target_state_may_come_before_its_connector() {
    let target = Record::Target { name: "a".to_owned(), target: Some(Target::Paused) };
    let mut state = state([target]);
    assert!(state.connector("a").is_none() && state.connectors().next().is_none());
    state.replay(connector("1"));
    assert_eq!(state.connector("a").unwrap().0.target, Target::Paused);
    state.replay(Record::Connector { name: "a".to_owned(), config: None });
    state.replay(connector("1"));
    assert_eq!(state.connector("a").unwrap().0.target, Target::Started);
}

#[test]
fn a_restart_concerns_what_it_names() {
    let failed = |unit| Record::Status {
        unit,
        status: Some(Status {
            state: UnitState::Failed,
            trace: None,
            worker_id: String::new(),
            generation: 0,
            version: None,
            failures: None,
            diagnostics: Vec::new(),
            stalled: None,
        }),
    };
    let state = state([connector("1"), task(0, "1"), task(1, "1"), commit(2), failed(Unit::task("a", 1))]);
    let all = [Unit::connector("a"), Unit::task("a", 0), Unit::task("a", 1)];
    assert_eq!(state.restarted("a", true, false), all);
    assert_eq!(state.restarted("a", false, false), all[..1]);
    assert_eq!(state.restarted("a", true, true), all[2..]);
    assert_eq!(state.restarted("a", false, true), []);
    assert_eq!(state.task_statuses("a").map(|(task, _)| task).collect::<Vec<_>>(), [1]);
}

#[test]
fn tasks_are_outdated_after_a_configuration_is_changed_back() {
    let state = state([connector("1"), task(0, "1"), commit(1), connector("2"), connector("1")]);
    assert!(!state.connector("a").unwrap().0.has_tasks(&[config(&[("t", "1")])]));
}

fn status(state: UnitState, worker: &str, generation: i32) -> Record {
    let status = Status {
        state,
        trace: None,
        worker_id: worker.to_owned(),
        generation,
        version: None,
        failures: None,
        diagnostics: Vec::new(),
        stalled: None,
    };
    Record::Status { unit: Unit::task("a", 0), status: Some(status) }
}

#[test]
fn a_previous_owner_cannot_unassign_a_task() {
    use UnitState::{Paused, Running, Unassigned};
    let after = |next| state([status(Running, "new", 13), next]).status(&Unit::task("a", 0)).unwrap().state;
    assert_eq!(after(status(Unassigned, "old", 12)), Running);
    assert_eq!(after(status(Unassigned, "new", 13)), Unassigned);
    assert_eq!(after(status(Paused, "old", 1)), Paused, "the generations have started again");
}

#[test]
fn a_status_is_an_orphan_only_while_its_connector_is_deleted_or_stopped() {
    let deletion = Record::Connector { name: "a".to_owned(), config: None };
    let mut state = state([status(UnitState::Running, "w", 1), connector("1"), deletion]);
    let tombstone = [Record::Status { unit: Unit::task("a", 0), status: None }];
    assert_eq!(state.orphans(), tombstone);
    state.replay(connector("2"));
    assert_eq!(state.orphans(), []);
    state.replay(Record::Target { name: "a".to_owned(), target: Some(Target::Stopped) });
    assert_eq!(state.orphans(), tombstone);
}
