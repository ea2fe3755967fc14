//! Filters over tables that `CREATE OR REPLACE` changes, or that are volatile.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_sql::catalog::{Catalog, StatementError};
use ottla_sql::functions::Registry;
use ottla_sql::planner::{Planner, Settings, TopicDescription, Topics};
use ottla_sql::topology::{Environment, ProcessingError, ProcessingLog, build};
use ottla_streams::{InputRecord, OutputRecord, Task, TaskConfig, TaskId};
use serde_json::{Value, json};

#[derive(Debug)]
struct NoErrors;

impl ProcessingLog for NoErrors {
    fn error(&self, error: ProcessingError) {
        panic!("{error:?}");
    }
}

/// The query of the table `T` over the tables `a` and `b`. A replacement restores the changelogs of its predecessor.
#[derive(Default)]
struct Query {
    catalog: Catalog,
    is_replay: bool,
    has_caches: bool,
    tasks: Vec<Task>,
    changelogs: Vec<InputRecord>,
    /// The column `V` of the result, by key.
    rows: BTreeMap<i64, i64>,
    tombstones: usize,
}

impl Query {
    fn new(has_caches: bool) -> Self {
        let mut query = Self { has_caches, ..Self::default() };
        for name in ["a", "b"] {
            let columns = "k INT PRIMARY KEY, g INT, v INT";
            query
                .execute(&format!("CREATE TABLE {name} ({columns}) WITH (KAFKA_TOPIC='{name}', FORMAT='JSON');"))
                .unwrap();
        }
        query
    }

    fn define(&mut self, select: &str) -> Result<(), StatementError> {
        self.execute(&format!("CREATE OR REPLACE TABLE t AS {select};"))
    }

    fn execute(&mut self, text: &str) -> Result<(), StatementError> {
        let (functions, settings) = (&Registry::standard().unwrap(), &Settings::default());
        let topics =
            Topics::from(["a", "b"].map(|name| (name.into(), TopicDescription { partitions: 1, replicas: 1 })));
        let parsed = ottla_sql::parser::parse(text, &BTreeMap::new(), &BTreeMap::new()).unwrap();
        let topics = (!self.is_replay).then_some(&topics);
        let plan = Planner { catalog: &self.catalog, functions, settings, topics }.plan(&parsed[0], 0)?;
        plan.apply(&mut self.catalog)?;
        let Some(query) = plan.query else { return Ok(()) };
        let topology = build(&query, &Environment { functions, settings, schemas: None, log: Arc::new(NoErrors) })?;
        let config = Arc::new(TaskConfig { caches_records: self.has_caches, ..TaskConfig::new("app") });
        self.tasks.clear();
        for subtopology in topology.subtopologies("app") {
            let id = TaskId { subtopology: subtopology.id, partition: 0 };
            let mut task = Task::new(&topology, id, config.clone(), Arc::default(), 0).unwrap();
            for record in &self.changelogs {
                let store = task.stores().iter().find(|store| store.changelog() == Some(&record.topic));
                if let Some(name) = store.map(|store| store.name().to_owned()) {
                    task.restore(&name, record).unwrap();
                }
            }
            task.start(0).unwrap();
            self.tasks.push(task);
        }
        Ok(())
    }

    /// Writes or deletes a row of group 1 in some tables, and then commits.
    fn write(&mut self, topics: &[&str], key: i64, value: Option<i64>) {
        for topic in topics {
            let value = value.map(|value| json!({"g": 1, "v": value}).to_string().into());
            self.deliver((*topic).into(), Some(key.to_string().into()), value);
        }
        loop {
            self.tasks.iter_mut().for_each(|task| task.commit().unwrap());
            let written: Vec<OutputRecord> = self.tasks.iter_mut().flat_map(Task::take_outbox).collect();
            if written.is_empty() {
                return;
            }
            written.into_iter().for_each(|record| self.deliver(record.topic, record.key, record.value));
        }
    }

    fn deliver(&mut self, topic: Arc<str>, key: Option<bytes::Bytes>, value: Option<bytes::Bytes>) {
        let record = InputRecord { topic, partition: 0, offset: 0, timestamp_ms: 1, key, value, headers: Vec::new() };
        if let Some(task) = self.tasks.iter_mut().find(|task| task.reads(&record.topic)) {
            task.process(&record, 0).unwrap();
        } else if record.topic.ends_with("-changelog") {
            self.changelogs.push(record);
        } else if &*record.topic == "T" {
            let key = serde_json::from_slice(&record.key.unwrap()).unwrap();
            self.tombstones += usize::from(record.value.is_none());
            match record.value.map(|row| serde_json::from_slice::<Value>(&row).unwrap()) {
                Some(row) => self.rows.insert(key, row["V"].as_i64().unwrap()),
                None => self.rows.remove(&key),
            };
        }
    }
}

#[test]
fn a_changed_row_has_the_result_of_the_current_filter() {
    let selects = [("SELECT k, v FROM a", "WHERE v"), ("SELECT k, SUM(v) AS v FROM a GROUP BY k", "HAVING SUM(v)")];
    for seed in 0..16_u64 {
        let mut state = seed;
        let mut below = |limit: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            ((state >> 33) % limit) as i64
        };
        let (select, clause) = selects[seed as usize % 2];
        let mut query = Query { is_replay: seed & 2 != 0, ..Query::new(seed & 4 != 0) };
        for _ in 0..2 * seed {
            let low = 1 + below(12);
            let has_filter = clause != "WHERE v" || below(8) > 0;
            let filter = if has_filter { format!("{clause} BETWEEN {low} AND {low} + 3") } else { String::new() };
            query.define(&format!("{select} {filter}")).unwrap();
            for _ in 0..below(6) {
                let (key, value) = (below(8), (below(4) > 0).then(|| below(16)));
                query.write(&["a"], key, value);
                let expected = value.filter(|value| !has_filter || (low..=low + 3).contains(value));
                assert_eq!(query.rows.get(&key).copied(), expected, "seed {seed}");
            }
        }
    }
}

#[test]
fn a_row_that_no_filter_has_accepted_gets_no_tombstone() {
    let mut query = Query::new(false);
    for limit in [0, 0, 5] {
        query.define(&format!("SELECT k, v FROM a WHERE v > {limit}")).unwrap();
        [Some(-1), Some(-2), None].into_iter().for_each(|value| query.write(&["a"], 1, value));
    }
    assert_eq!(query.tombstones, 0);
}

#[test]
fn errors_of_a_replaced_filter_are_not_logged() {
    let mut query = Query::new(false);
    query.define("SELECT k, v FROM a WHERE 10 / v > 1").unwrap();
    query.define("SELECT k, v FROM a WHERE v > 1").unwrap();
    [Some(0), None].into_iter().for_each(|value| query.write(&["a"], 1, value));
    assert!(query.rows.is_empty());
}

#[test]
fn deleted_rows_leave_the_result_of_a_volatile_filter() {
    let selects = [
        "SELECT k, v FROM a WHERE RANDOM() < 0.5",
        "SELECT a.k, a.v AS v FROM a JOIN b ON a.k = b.k WHERE RANDOM() < 0.5",
        "SELECT a.k, a.v AS v FROM a JOIN b ON a.v = b.k WHERE RANDOM() < 0.5",
        "SELECT a.g, SUM(b.v) AS v FROM a JOIN b ON a.k = b.k WHERE RANDOM() < 0.5 GROUP BY a.g HAVING SUM(b.v) <> 0",
        "SELECT k, SUM(v) AS v FROM a GROUP BY k HAVING SUM(v) > 0 AND RANDOM() < 0.5",
    ];
    for (select, has_caches) in selects.into_iter().flat_map(|select| [(select, false), (select, true)]) {
        let mut query = Query::new(has_caches);
        query.define(select).unwrap();
        (1..50).for_each(|key| query.write(&["a", "b"], key, Some(key)));
        assert!(!query.rows.is_empty(), "{select}");
        (1..50).for_each(|key| query.write(&["a", "b"], key, None));
        assert_eq!(query.rows, BTreeMap::new(), "{select}");
    }
}

#[test]
fn an_aggregation_of_a_table_keeps_its_filter_and_arguments() {
    let sum = |argument: &str, filter: &str| format!("SELECT g, SUM({argument}) AS v FROM a {filter} GROUP BY g");
    let mut query = Query::new(true);
    query.define(&sum("v * 1", "WHERE v > 0 AND v < 9")).unwrap();
    [-5, -6, 7].into_iter().for_each(|value| query.write(&["a"], value, Some(value)));
    let refused = [sum("v * 1", "WHERE v > -100"), sum("v * 1", ""), sum("v * 2", "WHERE v > 0 AND v < 9")];
    for select in &refused {
        let error = query.define(select).unwrap_err().to_string();
        assert!(error.contains("subtracted incorrectly"), "{error}");
    }
    query.define(&(sum("v * 1", "WHERE v < 9 AND v > 0") + " HAVING g > 0")).unwrap();
    [-5, -6].into_iter().for_each(|key| query.write(&["a"], key, None));
    assert_eq!(query.rows, BTreeMap::from([(1, 7)]));
    query.is_replay = true;
    refused.iter().for_each(|select| query.define(select).unwrap());
}

#[test]
fn a_volatile_aggregation_of_a_table_subtracts_what_it_has_added() {
    let selects = [
        "SELECT g, SUM(v) AS v FROM a WHERE RANDOM() < 0.5 GROUP BY g",
        "SELECT g, SUM(UNIX_TIMESTAMP() + CAST(RANDOM() * v AS INT)) AS v FROM a GROUP BY g",
        "SELECT CAST(RANDOM() * a.v AS INT), COUNT(*) AS v FROM a JOIN b ON a.k = b.k GROUP BY CAST(RANDOM() * a.v AS INT)",
    ];
    for (select, has_caches) in selects.into_iter().flat_map(|select| [(select, false), (select, true)]) {
        let mut query = Query::new(has_caches);
        query.define(select).unwrap();
        (1..100).for_each(|value| query.write(&["a", "b"], value % 50, Some(value)));
        assert!(query.rows.values().any(|sum| *sum > 0), "{select}");
        (0..50).for_each(|key| query.write(&["a", "b"], key, None));
        assert!(query.rows.values().all(|sum| *sum == 0), "{select}: {:?}", query.rows);
    }
}
