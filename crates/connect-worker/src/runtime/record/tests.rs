use proptest::prelude::*;

use super::super::given::Given;
use super::super::state::UnitState;
use super::*;
use crate::edited::{cases, edited_text, in_time};

fn config(properties: &[(&str, &str)]) -> Config {
    Config(properties.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect())
}

#[test]
fn records_are_those_of_kafkas_worker() {
    let name = || "s-1".to_owned();
    let status = |state, version: Option<&str>| Status {
        state,
        trace: None,
        worker_id: "127.0.0.1:8083".to_owned(),
        generation: 3,
        version: version.map(str::to_owned),
        failures: None,
        diagnostics: Vec::new(),
        stalled: None,
    };
    let properties = || config(&[("connector.class", "FileStreamSource"), ("name", "s-1")]);
    let cases = [
        (
            Record::Connector { name: name(), config: Some(properties()) },
            "connector-s-1",
            r#"{"properties":{"connector.class":"FileStreamSource","name":"s-1"}}"#,
        ),
        (
            Record::Task { name: name(), task: 0, config: config(&[("a", "b")]) },
            "task-s-1-0",
            r#"{"properties":{"a":"b"}}"#,
        ),
        (Record::Commit { name: name(), tasks: 1 }, "commit-s-1", r#"{"tasks":1}"#),
        (Record::Fenced { name: name(), tasks: 2 }, "tasks-fencing-s-1", r#"{"task-count":2}"#),
        (
            Record::Target { name: name(), target: Some(Target::Stopped) },
            "target-state-s-1",
            r#"{"state":"PAUSED","state.v2":"STOPPED"}"#,
        ),
        (
            Record::Restart { name: name(), include_tasks: true, only_failed: false, task: None },
            "restart-connector-s-1",
            r#"{"include-tasks":true,"only-failed":false}"#,
        ),
        (
            Record::Restart { name: name(), include_tasks: false, only_failed: false, task: Some(1) },
            "restart-connector-s-1",
            r#"{"include-tasks":false,"only-failed":false,"task":1}"#,
        ),
        (
            Record::Status { unit: Unit::connector("s-1"), status: Some(status(UnitState::Unassigned, None)) },
            "status-connector-s-1",
            r#"{"state":"UNASSIGNED","trace":null,"worker_id":"127.0.0.1:8083","generation":3,"version":null}"#,
        ),
        (
            Record::Status { unit: Unit::task("s-1", 0), status: Some(status(UnitState::Running, Some("4.3.1"))) },
            "status-task-s-1-0",
            r#"{"state":"RUNNING","trace":null,"worker_id":"127.0.0.1:8083","generation":3,"version":"4.3.1"}"#,
        ),
        (
            Record::Topic {
                connector: name(),
                topic: "lines".to_owned(),
                task: Some(TopicUse { task: 0, at_ms: 1_797_899_244_279 }),
            },
            "status-topic-lines:connector-s-1",
            r#"{"topic":{"name":"lines","connector":"s-1","task":0,"discoverTimestamp":1797899244279}}"#,
        ),
    ];
    for (record, key, value) in cases {
        let (encoded_key, encoded) = record.encode();
        assert_eq!(encoded_key, key);
        assert_eq!(encoded.unwrap(), serde_json::from_str::<Value>(value).unwrap(), "{key}");
        assert_eq!(Record::decode(key.as_bytes(), Some(value.as_bytes())).unwrap(), Some(record));
    }
}

#[test]
fn deletions_and_strange_records_are_read() {
    let decode = |key: &str, value: Option<&str>| Record::decode(key.as_bytes(), value.map(str::as_bytes));
    assert_eq!(decode("connector-a", None).unwrap(), Some(Record::Connector { name: "a".to_owned(), config: None }));
    let older = decode("target-state-a", Some(r#"{"state":"PAUSED"}"#)).unwrap();
    assert_eq!(older, Some(Record::Target { name: "a".to_owned(), target: Some(Target::Paused) }));
    for (key, value) in [
        ("session-key", Some(r#"{"key":"k","algorithm":"HmacSHA256","creation-timestamp":1}"#)),
        ("logger-cluster-org.apache.kafka", Some(r#"{"level":"INFO"}"#)),
        ("commit-a", Some(r#"{"tasks":99999999}"#)),
        ("task-a", Some("{}")),
        ("commit-a", None),
    ] {
        assert_eq!(decode(key, value).unwrap(), None, "{key}");
    }
    assert!(decode("connector-a", Some("{}")).is_err());
}

const KEYS: &[&str] = &[
    "connector-a",
    "task-a-0",
    "commit-a",
    "tasks-fencing-a",
    "target-state-a",
    "restart-connector-a",
    "status-task-a-1",
    "status-topic-t:connector-a",
];
const VALUES: &[&str] = &[
    r#"{"properties":{"connector.class":"FileStreamSource","file":null},"tasks":1,"task-count":1,"state":"PAUSED","state.v2":"STOPPED"}"#,
    r#"{"include-tasks":true,"only-failed":false,"task":1,"topic":{"name":"t","connector":"a","task":0,"discoverTimestamp":1797899244279}}"#,
    r#"{"state":"RUNNING","trace":"a\nb","worker_id":"127.0.0.1:8083","generation":3,"version":null}"#,
];

proptest! {
    #![proptest_config(cases(800))]

    #[test]
    fn any_record_is_read_or_refused(key in edited_text(KEYS), value in proptest::option::of(edited_text(VALUES))) {
        let value = value.as_deref().map(str::as_bytes);
        if let Ok(Some(record)) = in_time(&key, || Record::decode(key.as_bytes(), value)) {
            let (key, value) = record.encode();
            let value = value.map(|value| value.to_string());
            let again = Record::decode(key.as_bytes(), value.as_deref().map(str::as_bytes)).unwrap();
            prop_assert_eq!(again, Some(record), "{}", key);
        }
    }

    #[test]
    fn any_properties_of_a_request_are_read_or_refused(json in edited_text(&[r#"{"name":"a","tasks.max":1,"a":true,"b":null,"c":"\u00e9"}"#])) {
        if let Ok(given) = serde_json::from_str::<Given>(&json) {
            let config = given.into_config();
            let again: Given = serde_json::from_value(json!(config.0)).unwrap();
            prop_assert_eq!(again.into_config(), config);
        }
    }
}

#[test]
fn the_trace_identifies_a_stalled_task_only_in_a_status_of_an_earlier_release() {
    let is_active = |trace: &str, more: &str| {
        let stored = format!(r#"{{"state":"FAILED","worker_id":"a:8083","trace":"{trace}"{more}}}"#);
        Status::decode(stored.as_bytes()).unwrap().is_active()
    };
    let released = "the task is making no progress, and keeps trying: timeout";
    assert!(is_active(released, "") && is_active("timeout", r#","stalled":true"#));
    assert!(!is_active("timeout", "") && !is_active(released, r#","stalled":false"#));
}
