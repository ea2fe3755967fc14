//! Each transformation and predicate does to a table of records what Kafka's class does.

use std::collections::BTreeMap;

use ottla_connect_api::config::Config;
use ottla_connect_api::data::{Data, Record, Value};
use ottla_connect_api::transforms::{PREDICATES, TRANSFORMATIONS, find};
use ottla_schemas::json::Json;

use crate::transforms::notation;

/// What a class does with a configuration and a record.
#[derive(Debug, PartialEq)]
enum Answer {
    /// The configuration is refused.
    Invalid,
    /// It is accepted; there is no record.
    Fine,
    /// The record cannot be changed.
    Error,
    Dropped,
    Changed(Record),
    Holds(bool),
}

#[test]
fn casts_like_kafka() {
    check(include_str!("answers/cast.json"));
}

#[test]
fn extracts_fields_like_kafka() {
    check(include_str!("answers/extract_field.json"));
}

#[test]
fn hoists_fields_and_sets_keys_and_metadata_like_kafka() {
    check(include_str!("answers/fields.json"));
}

#[test]
fn flattens_like_kafka() {
    check(include_str!("answers/flatten.json"));
}

#[test]
fn changes_headers_like_kafka() {
    check(include_str!("answers/headers.json"));
}

#[test]
fn inserts_fields_like_kafka() {
    check(include_str!("answers/insert_field.json"));
}

#[test]
fn masks_fields_like_kafka() {
    check(include_str!("answers/mask_field.json"));
}

#[test]
fn replaces_fields_like_kafka() {
    check(include_str!("answers/replace_field.json"));
}

#[test]
fn routes_like_kafka() {
    check(include_str!("answers/routers.json"));
}

#[test]
fn converts_timestamps_like_kafka() {
    check(include_str!("answers/timestamp_converter.json"));
}

#[test]
fn tests_predicates_like_kafka() {
    check(include_str!("answers/predicates.json"));
}

fn check(file: &str) {
    let mut wrong = Vec::new();
    for case in Json::parse(file).unwrap().as_array().unwrap() {
        let (expected, found) = (expected(case), found(case));
        if expected != found {
            wrong.push(format!("{case}\n  expected {expected:?}\n  found    {found:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn expected(case: &Json) -> Answer {
    match case.get("out").unwrap() {
        Json::Bool(holds) => Answer::Holds(*holds),
        Json::String(text) => match text.as_str() {
            "invalid" => Answer::Invalid,
            "fine" => Answer::Fine,
            "error" => Answer::Error,
            "dropped" => Answer::Dropped,
            other => panic!("unknown answer {other}"),
        },
        record => Answer::Changed(in_order(notation::record(record).0)),
    }
}

fn found(case: &Json) -> Answer {
    let name = format!("org.apache.kafka.connect.transforms.{}", case.get("type").unwrap().as_str().unwrap());
    let mut config = config(case.get("config").unwrap());
    // The answers were recorded with Kafka's default.
    config.0.entry("replace.null.with.default".to_owned()).or_insert_with(|| "true".to_owned());
    let record = case.get("in").map(notation::record);
    if let Some(class) = find(PREDICATES, &name) {
        return match (class.make(&config), record) {
            (Err(_), _) => Answer::Invalid,
            (Ok(_), None) => Answer::Fine,
            (Ok(predicate), Some((record, _))) => Answer::Holds(predicate.test(&record)),
        };
    }
    match (find(TRANSFORMATIONS, &name).unwrap().make(&config), record) {
        (Err(_), _) => Answer::Invalid,
        (Ok(_), None) => Answer::Fine,
        (Ok(mut transformation), Some((record, offset))) => match transformation.apply(record, offset) {
            Err(_) => Answer::Error,
            Ok(None) => Answer::Dropped,
            Ok(Some(record)) => Answer::Changed(in_order(record)),
        },
    }
}

fn config(json: &Json) -> Config {
    let properties = json.as_object().unwrap().iter();
    Config(properties.map(|(name, value)| (name.clone(), value.as_str().unwrap().to_owned())).collect())
}

/// The record with the entries of its maps in the order of their keys, since Kafka's maps have none.
fn in_order(mut record: Record) -> Record {
    let headers = record.headers.iter_mut().map(|(_, data)| data);
    for Data { value, .. } in headers.chain([&mut record.key, &mut record.value]) {
        sort(value);
    }
    record
}

fn sort(value: &mut Value) {
    match value {
        Value::Map(entries) => {
            let sorted: BTreeMap<_, _> =
                std::mem::take(entries).into_iter().map(|entry| (format!("{:?}", entry.0), entry)).collect();
            entries.extend(sorted.into_values());
            entries.iter_mut().for_each(|(_, value)| sort(value));
        }
        Value::Array(values) | Value::Struct(values) => values.iter_mut().for_each(sort),
        _ => {}
    }
}
