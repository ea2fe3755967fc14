//! The task with schemas in the box and others.

use std::sync::Arc;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Plugin as _, SourceKey, SourceRecord};
use ottla_connect_api::data::{Type, Value};
use ottla_env::task::Runtime;
use ottla_schemas::json::Json;

use super::Datagen;
use super::properties::NAMES;
use super::source::ITERATION;
use crate::testing::{self, Stored};

fn config(properties: &[(&str, &str)]) -> Config {
    let all = [("kafka.topic", "t"), ("max.interval", "0"), ("iterations", "20"), ("random.seed", "1")];
    testing::config(&[&all, properties].concat())
}

fn records(properties: &[(&str, &str)], stored: Option<i64>) -> Vec<SourceRecord> {
    let config = config(properties);
    assert_eq!(Datagen.check(&config), []);
    let stored = stored.map(|count| SourceKey::from([(ITERATION.to_owned(), Json::Number(count.into()))]));
    let mut task = Datagen.source_task(config, Arc::new(Stored(stored))).unwrap();
    Runtime::new(1).unwrap().block_on(async { task.poll().await.unwrap() })
}

#[test]
fn every_schema_in_the_box_gives_records_with_keys_and_a_seed_repeats_them() {
    for name in NAMES {
        let made = records(&[("quickstart", name)], None);
        assert_eq!(made.len(), 20);
        assert!(made.iter().all(|record| record.record.key.value != Value::Null), "{name}");
        let again = records(&[("quickstart", name)], None);
        assert!(made.iter().zip(&again).all(|(one, other)| one.record.value == other.record.value), "{name}");
    }
}

#[test]
fn numbers_go_on_after_the_stored_offset() {
    let made = records(&[("quickstart", "orders")], Some(15));
    let keys: Vec<_> = made.iter().map(|record| record.record.key.value.clone()).collect();
    assert_eq!(keys, (15..20).map(Value::Int32).collect::<Vec<_>>());
}

#[test]
fn a_schema_narrows_its_values() {
    let schema = r#"{"type": "record", "name": "r", "fields": [
        {"name": "a", "type": {"type": "array", "items": {"type": "int", "arg.properties": {"range": {"min": 3, "max": 5}}},
                               "arg.properties": {"length": 2}}},
        {"name": "b", "type": ["null", {"type": "enum", "name": "e", "symbols": ["X"]}]},
        {"name": "c", "type": {"type": "long", "arg.properties": {"iteration": {"start": 5, "step": 2, "restart": 9}}}},
        {"name": "d", "type": {"type": "double", "arg.properties": {"options": [0.5]}}}
    ]}"#;
    let made = records(&[("schema.string", schema), ("schema.keyfield", "c")], None);
    assert!(matches!(made[0].record.value.schema.as_ref().unwrap().kind, Type::Struct(_)));
    for (number, record) in made.iter().enumerate() {
        let Value::Struct(values) = &record.record.value.value else { panic!("{record:?}") };
        let Value::Array(numbers) = &values[0] else { panic!("{record:?}") };
        assert!(numbers.len() == 2 && numbers.iter().all(|n| matches!(n, Value::Int32(3 | 4))));
        assert!(values[1] == Value::Null || values[1] == Value::String("X".to_owned()));
        assert_eq!(values[2..], [Value::Int64(if number % 2 == 0 { 5 } else { 7 }), Value::Float64(0.5)]);
        assert_eq!(record.record.key.value, values[2]);
    }
}

#[test]
fn configurations_without_a_usable_schema_are_refused() {
    let nested = "[".repeat(50) + &"]".repeat(50);
    let endless = format!(r#"{}"int"{}"#, r#"{"type": "array", "items": "#.repeat(40), "}".repeat(40));
    let layer = r#"{"type": "array", "arg.properties": {"length": 999}, "items": "#;
    let large = format!(r#"{}"int"{}"#, layer.repeat(9), "}".repeat(9));
    for properties in [
        &[][..],
        &[("quickstart", "users"), ("schema.string", "{}")],
        &[("schema.string", "{")],
        &[("schema.string", r#"{"type": "fixed"}"#)],
        &[("schema.string", &nested)],
        &[("schema.string", &endless)],
        &[("schema.string", &large)],
        &[("quickstart", "users"), ("schema.keyfield", "none")],
    ] {
        assert_eq!(Datagen.check(&config(properties)).len(), 1, "{properties:?}");
    }
}
