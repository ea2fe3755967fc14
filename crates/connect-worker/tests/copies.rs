//! A task neither loses nor repeats records when it fails, skips a record or is reconfigured.

use std::net::SocketAddr;
use std::sync::Arc;

use ottla_client::admin::{ConfigResource, NewTopic};
use ottla_connect_api::config::{Config, ConfigKey};
use ottla_connect_api::connector::{Direction, OffsetReader, Plugin, SourceKey, SourceRecord, SourceTask};
use ottla_connect_api::data::{Data, Record, Value};
use ottla_connect_api::{DataError, Work};
use ottla_connect_worker::runtime::{Mode, Plugins, Worker};
use ottla_env::fs;
use serde_json::json;

use crate::support::{Node, eventually, get, is_in_state, send, with_configured_node, with_node};

/// Emits the rows 0 to 49 in one poll. The row with the number in `keyless` has no key.
#[derive(Debug)]
struct Rows;

#[derive(Debug)]
struct RowsTask(Option<Config>);

impl Plugin for Rows {
    fn class(&self) -> &'static str {
        "Rows"
    }

    fn direction(&self) -> Direction {
        Direction::Source
    }

    fn properties(&self) -> &'static [ConfigKey] {
        &[]
    }

    fn row_changes(&self, config: &Config) -> Option<fn(&Record) -> bool> {
        config.0.contains_key("captures").then_some(|_| true)
    }

    fn source_task(&self, config: Config, _: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
        Ok(Box::new(RowsTask(Some(config))))
    }
}

impl SourceTask for RowsTask {
    fn poll(&mut self) -> Work<'_, Result<Vec<SourceRecord>, DataError>> {
        let Some(Config(config)) = self.0.take() else { return Box::pin(std::future::pending()) };
        let row = |number: i32| {
            let value = Data { schema: None, value: Value::String(number.to_string()) };
            let key = if config.get("keyless") == Some(&number.to_string()) { Data::NULL } else { value.clone() };
            let topic = config["topic"].clone();
            let record = Record { topic, partition: None, key, value, timestamp_ms: None, headers: Vec::new() };
            SourceRecord { source_partition: SourceKey::new(), source_offset: SourceKey::new(), record }
        };
        Box::pin(std::future::ready(Ok((0..50).map(row).collect())))
    }
}

async fn standalone(node: &Node, plugins: Plugins) -> Worker {
    let offsets = node.path("offsets");
    node.worker_with(plugins, Mode::Standalone(Vec::new()), &[("offset.storage.file.filename", &offsets)]).await
}

async fn put(rest: SocketAddr, name: &str, config: &serde_json::Value) {
    let answer = send(rest, &format!("PUT /connectors/{name}/config"), config).await;
    assert!([200, 201].contains(&answer.status), "{}", answer.text);
}

async fn fails_with(rest: SocketAddr, name: &str, cause: &str) {
    eventually(cause, async || {
        let task = get(rest, &format!("/connectors/{name}/tasks/0/status")).await.body;
        task["state"] == "FAILED" && task["trace"].as_str().is_some_and(|trace| trace.contains(cause))
    })
    .await;
}

async fn has_text(file: &str, text: &str) {
    eventually(text, async || fs::read_to_string(file).is_ok_and(|found| found == text)).await;
}

#[test]
fn a_record_that_the_broker_rejects_takes_no_other_with_it() {
    with_node(|node| async move {
        let configs = [("cleanup.policy".to_owned(), "compact".to_owned())].into();
        node.create_topic(NewTopic { name: "rows".to_owned(), configs, ..NewTopic::default() }).await;
        let worker = standalone(&node, Plugins(&[&Rows])).await;
        let config = json!({
            "connector.class": "Rows", "topic": "rows", "keyless": "25", "errors.tolerance": "all",
            "producer.override.linger.ms": "100",
        });
        put(worker.address(), "a", &config).await;
        let others: Vec<String> = (0..50).filter(|row| *row != 25).map(|row| row.to_string()).collect();
        eventually("the other rows are written in order", async || node.values("rows").await == others).await;
        worker.stop().await;
    });
}

#[test]
fn the_topic_of_a_captured_table_is_compacted_and_skips_no_row_without_a_key() {
    with_configured_node(&[("log.retention.hours", "720")], |node| async move {
        let worker = standalone(&node, Plugins(&[&Rows])).await;
        let (rest, admin) = (worker.address(), node.admin().await);
        let connector = |topic: &str, keyless: &str| {
            json!({
                "connector.class": "Rows", "captures": "", "topic": topic, "keyless": keyless, "errors.tolerance": "all",
            })
        };
        for (topic, keyless, expected) in [("keyed", "", ["compact", "2592000000"]), ("keyless", "0", ["delete", "0"])]
        {
            put(rest, topic, &connector(topic, keyless)).await;
            eventually("the rows are written", async || node.end(topic).await == 50).await;
            let entries = admin.describe_configs(&ConfigResource::Topic(topic.to_owned())).await.unwrap();
            let value = |name: &str| entries.iter().find(|entry| entry.name == name).unwrap().value.clone().unwrap();
            assert_eq!([value("cleanup.policy"), value("min.compaction.lag.ms")], expected);
        }
        put(rest, "later", &connector("keyed", "7")).await;
        fails_with(rest, "later", "set cleanup.policy=delete").await;
        worker.stop().await;
    });
}

#[test]
fn a_sink_that_fails_on_a_record_has_committed_those_before_it() {
    with_node(|node| async move {
        node.produce("numbers", &["1", "2", "{", "4"]).await;
        let worker = standalone(&node, Plugins::default()).await;
        let (rest, file) = (worker.address(), node.path("out"));
        let mut config = json!({
            "connector.class": "FileStreamSink", "topics": "numbers", "file": file,
            "value.converter": "JsonConverter", "value.converter.schemas.enable": "false",
        });
        put(rest, "a", &config).await;
        fails_with(rest, "a", "numbers-0 at offset 2").await;
        assert_eq!(get(rest, "/connectors/a/offsets").await.body["offsets"][0]["offset"]["kafka_offset"], 2);
        assert_eq!(fs::read_to_string(&file).unwrap(), "1\n2\n");
        config["errors.tolerance"] = "all".into();
        put(rest, "a", &config).await;
        has_text(&file, "1\n2\n4\n").await;
        worker.stop().await;
    });
}

#[test]
fn a_connector_that_is_edited_while_paused_resumes_with_the_new_configuration() {
    with_node(|node| async move {
        node.produce("lines", &["before"]).await;
        let worker = standalone(&node, Plugins::default()).await;
        let rest = worker.address();
        let connector = |file: &str| json!({ "connector.class": "FileStreamSink", "topics": "lines", "file": file });
        let (old, new) = (node.path("old"), node.path("new"));
        put(rest, "a", &connector(&old)).await;
        has_text(&old, "before\n").await;
        send(rest, "PUT /connectors/a/pause", &json!({})).await;
        is_in_state(rest, "a", "PAUSED", 1).await;
        node.produce("lines", &["after"; 20]).await;
        put(rest, "a", &connector(&new)).await;
        send(rest, "PUT /connectors/a/resume", &json!({})).await;
        has_text(&new, &"after\n".repeat(20)).await;
        assert_eq!(fs::read_to_string(&old).unwrap(), "before\n");
        worker.stop().await;
    });
}

#[test]
fn a_file_source_names_a_missing_file_and_a_line_that_is_not_text() {
    with_node(|node| async move {
        let worker = standalone(&node, Plugins::default()).await;
        let (rest, file) = (worker.address(), node.path("in"));
        let mut config = json!({
            "connector.class": "FileStreamSource", "topic": "lines", "file": file, "ottla.task.stall.timeout.ms": "100",
        });
        put(rest, "a", &config).await;
        fails_with(rest, "a", &format!("waiting for the file {file}")).await;
        fs::write_atomically(&file, b"a\nM\xfcller\nb\n").unwrap();
        fails_with(rest, "a", "the line at byte 2 is not valid UTF-8").await;
        assert_eq!(node.values("lines").await, ["a"]);
        config["errors.tolerance"] = "all".into();
        put(rest, "a", &config).await;
        eventually("the line is skipped", async || node.values("lines").await == ["a", "b"]).await;
        worker.stop().await;
    });
}
