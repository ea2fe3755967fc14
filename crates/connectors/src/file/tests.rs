//! Both tasks on real files.

use std::path::Path;
use std::sync::Arc;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Plugin as _, SinkRecord, SourceKey, SourceRecord, SourceTask};
use ottla_connect_api::data::{Data, Field, Record, Schema, Type, Value};
use ottla_env::fs::{self, File};
use ottla_env::task::Runtime;
use ottla_schemas::json::Json;

use super::{FileStreamSink, FileStreamSource};
use crate::testing::{self, Stored, batch, open};

fn config(path: &Path, others: &[(&str, &str)]) -> Config {
    let path = [("file", path.to_str().unwrap())];
    testing::config(&[&path, others].concat())
}

fn source(path: &Path, stored: Option<SourceKey>) -> Box<dyn SourceTask> {
    let config = config(path, &[("topic", "lines"), ("batch.size", "2")]);
    FileStreamSource.source_task(config, Arc::new(Stored(stored))).unwrap()
}

fn append(path: &Path, text: &str) {
    let file = File::create(path).unwrap();
    file.write_all_at(text.as_bytes(), file.len().unwrap()).unwrap();
}

fn lines(records: &[SourceRecord]) -> Vec<&str> {
    let text = |record: &SourceRecord| matches!(record.record.value.value, Value::String(_));
    assert!(records.iter().all(text));
    let values = records.iter().map(|record| &record.record.value.value);
    values.map(|value| if let Value::String(text) = value { text.as_str() } else { "" }).collect()
}

#[test]
fn the_source_waits_for_the_file_and_for_the_ends_of_its_lines() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    Runtime::new(1).unwrap().block_on(async {
        let mut task = source(&path, None);
        assert!(task.poll().await.unwrap().is_empty());
        append(&path, "one\ntwo\nthree\nfo");
        assert_eq!(lines(&task.poll().await.unwrap()), ["one", "two"]);
        let third = task.poll().await.unwrap();
        assert_eq!(lines(&third), ["three"]);
        assert!(task.poll().await.unwrap().is_empty());
        append(&path, "ur\n");
        assert_eq!(lines(&task.poll().await.unwrap()), ["four"]);

        let name = Json::String(path.to_str().unwrap().to_owned());
        assert_eq!(third[0].source_partition, SourceKey::from([("filename".to_owned(), name)]));
        assert_eq!(third[0].source_offset, SourceKey::from([("position".to_owned(), Json::Number(14.into()))]));
        let mut next = source(&path, Some(third[0].source_offset.clone()));
        assert_eq!(lines(&next.poll().await.unwrap()), ["four"]);
    });
}

#[test]
fn a_stored_position_that_is_no_number_fails_the_task() {
    let dir = tempfile::tempdir().unwrap();
    append(&dir.path().join("log"), "one\n");
    let stored = SourceKey::from([("position".to_owned(), Json::String("start".to_owned()))]);
    Runtime::new(1).unwrap().block_on(async {
        assert!(source(&dir.path().join("log"), Some(stored)).poll().await.is_err());
    });
}

fn sink_record(value: Data) -> SinkRecord {
    let record = Record { partition: Some(0), ..testing::record("orders", Data::NULL, value) };
    SinkRecord { record, partition: 0, offset: 0 }
}

#[test]
fn tasks_that_share_a_file_keep_the_lines_of_each_other() {
    const LINES: usize = 100;
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("out");
    let write = async |text: &str| {
        let mut task = open(&FileStreamSink, config(&path, &[]));
        for _ in 0..LINES {
            let value = Data { schema: None, value: Value::String(text.to_owned()) };
            task.put(batch([sink_record(value)])).await.unwrap();
        }
    };
    Runtime::new(2).unwrap().block_on(async { tokio::join!(write("left"), write("right")) });
    let written = fs::read_to_string(&path).unwrap();
    for text in ["left", "right"] {
        assert_eq!(written.lines().filter(|line| *line == text).count(), LINES, "{text}");
    }
}

#[test]
fn the_sink_appends_a_line_for_each_value() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("out");
    append(&path, "before\n");
    let field = |name: &str, kind| Field { name: name.to_owned(), schema: Arc::new(Schema::new(kind).optional()) };
    let schema =
        Schema::new(Type::Struct(vec![field("id", Type::Int32), field("at", Type::Float64), field("x", Type::Int8)]));
    let order = Value::Struct(vec![Value::Int32(7), Value::Float64(1.0), Value::Null]);
    let map =
        Value::Map(vec![(Value::String("a".to_owned()), Value::Array(vec![Value::Int64(1), Value::Boolean(true)]))]);
    let data = [
        (None, Value::String("text".to_owned())),
        (Some(Arc::new(schema)), order),
        (None, map),
        (None, Value::Null),
        (None, Value::Bytes("raw".into())),
    ];
    let records = data.into_iter().map(|(schema, value)| sink_record(Data { schema, value }));
    Runtime::new(1).unwrap().block_on(async {
        let mut task = open(&FileStreamSink, config(&path, &[]));
        task.put(batch(records)).await.unwrap();
        task.flush().await.unwrap();
    });
    let written = fs::read_to_string(&path).unwrap();
    assert_eq!(written, "before\ntext\nStruct{id=7,at=1.0}\n{a=[1, true]}\nnull\nraw\n");
}

#[test]
fn a_replaced_or_truncated_file_and_invalid_text_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    let (path, reported) = (dir.path().join("log"), ottla_env::diagnostic::Diagnostics::default());
    fs::write_atomically(&path, b"cafe\n").unwrap();
    Runtime::new(1).unwrap().block_on(reported.scope(async {
        let mut task = source(&path, None);
        let offset = task.poll().await.unwrap().remove(0).source_offset;
        task.poll().await.unwrap();
        assert_eq!(reported.count("source_replaced"), 0);
        fs::write_atomically(&path, "a longer file\n").unwrap();
        for _ in 0..2 {
            task.poll().await.unwrap();
            assert_eq!(reported.count("source_replaced"), 1);
        }
        fs::write_atomically(&path, "a\n").unwrap();
        source(&path, Some(offset)).poll().await.unwrap();
        assert_eq!(reported.count("source_replaced"), 2);
    }));
}
