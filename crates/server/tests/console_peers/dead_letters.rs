//! The console finds, counts and writes back the dead letters that workers and share groups have written.

use std::path::Path;
use std::time::Duration;

use ottla_client::admin::{ConfigChange, ConfigResource};
use ottla_client::{AcknowledgeType, ConsumerConfig, ProducerRecord, ShareConsumer};
use ottla_env::fs;
use ottla_testkit::process::free_port;
use serde_json::json;

use super::Console;
use crate::kafka::Tools;
use crate::support::http::{get, post};
use crate::support::{Node, eventually, with_node};

const SINK: &str = "/connectors/copy";

/// Creates a sink that fails on a record, diverts the record, writes it back, and deletes the sink.
async fn repair_a_sink(node: &Node, worker_port: u16, directory: &Path) {
    let console = Console::start(node, &format!("--connect http://127.0.0.1:{worker_port}")).await;
    console.shows("/connectors", "", json!([])).await;
    assert!(console.get("/connector-classes").await.to_string().contains("FileStreamSinkConnector"));
    node.create("orders", &[]).await;
    node.produce(ProducerRecord::new("orders", b"1")).await.unwrap();
    let file = directory.join("lines");
    let has_lines = async |lines: &str| {
        eventually(lines, async || fs::read_to_string(&file).is_ok_and(|found| found == lines)).await;
    };
    let mut config = json!({
        "connector.class": "FileStreamSink", "topics": "orders", "file": file, "tasks.max": "x",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "false",
    });
    let checked = console.post("/connector-classes/FileStreamSinkConnector/check", json!({ "config": config })).await;
    let invalid = checked["properties"].as_array().unwrap().iter().filter(|property| property["errors"] != json!([]));
    assert_eq!(Vec::from_iter(invalid.map(|property| &property["name"])), ["tasks.max"]);
    let refused = post(console.address, &format!("/api{SINK}"), &json!({ "config": config })).await;
    assert!(refused.status == 400 && refused.body.contains("tasks.max"), "{refused:?}");
    config["tasks.max"] = json!("1");
    console.post(SINK, json!({ "config": config })).await;
    // A Java worker writes no record of a batch that has an invalid one.
    console.shows(SINK, "/offsets/0/offset/kafka_offset", json!(1)).await;
    for value in [b"{", b"3"] {
        node.produce(ProducerRecord::new("orders", value)).await.unwrap();
    }
    console.shows("/connectors", "/0/failed_tasks", json!(1)).await;
    console.shows(SINK, "/lag", json!(2)).await;
    assert!(console.get(SINK).await["tasks"][0]["trace"].as_str().is_some_and(|trace| !trace.is_empty()));

    for (name, value) in [
        ("tolerance", "all"),
        ("deadletterqueue.topic.name", "rejects"),
        ("deadletterqueue.topic.replication.factor", "1"),
        ("deadletterqueue.context.headers.enable", "true"),
    ] {
        config[format!("errors.{name}")] = json!(value);
    }
    console.post(SINK, json!({ "config": config })).await;
    has_lines("1\n3\n").await;
    console.shows(SINK, "/lag", json!(0)).await;
    console.shows("/dead-letters/rejects", "/letters", json!(1)).await;
    let listed = console.get("/dead-letters").await;
    assert_eq!((&listed[0]["topic"], &listed[0]["connectors"]), (&json!("rejects"), &json!(["copy"])), "{listed}");

    console.post(&format!("{SINK}/pause"), json!({})).await;
    console.shows(SINK, "/tasks/0/state", json!("PAUSED")).await;
    console.post(&format!("{SINK}/stop"), json!({})).await;
    console.shows(SINK, "/tasks", json!([])).await;
    config["value.converter"] = json!("org.apache.kafka.connect.storage.StringConverter");
    console.post(SINK, json!({ "config": config })).await;
    let preview = console.confirm("/dead-letters/rejects", json!({})).await;
    assert_eq!((&preview["letters"], &preview["causes"][0]["origin"]), (&json!(1), &json!("orders")), "{preview}");
    console.post(&format!("{SINK}/start"), json!({})).await;
    has_lines("1\n3\n{\n").await;
    assert_eq!(console.get("/dead-letters/rejects").await["letters"], 0);

    console.confirm(&format!("{SINK}/delete"), json!({})).await;
    assert_eq!(get(console.address, &format!("/api{SINK}")).await.status, 404);
}

#[test]
fn a_sink_is_repaired_and_gets_its_dead_letter_again() {
    with_node(&[], |node| async move {
        let (directory, port) = (tempfile::tempdir().unwrap(), free_port().await.unwrap());
        let _worker = crate::console_pages::worker(&node, port, directory.path()).await;
        repair_a_sink(&node, port, directory.path()).await;
    });
}

#[test]
#[ignore = "deep: starts a worker of Apache Kafka"]
fn a_sink_of_a_java_worker_is_repaired_and_gets_its_dead_letter_again() {
    let Some(tools) = Tools::found("the console's API with a Java worker") else { return };
    with_node(&[], |node| async move {
        let (directory, port) = (tempfile::tempdir().unwrap(), free_port().await.unwrap());
        let (file, strings) = (directory.path().join("worker"), "org.apache.kafka.connect.storage.StringConverter");
        let properties = format!(
            "bootstrap.servers={}\nlisteners=http://127.0.0.1:{port}\nkey.converter={strings}\n\
             value.converter={strings}\noffset.storage.file.filename={}.offsets\noffset.flush.interval.ms=200\n\
             plugin.discovery=service_load\n",
            node.server.address(),
            file.display()
        );
        fs::write_atomically(&file, properties).unwrap();
        let _worker = tools.connect_worker(&file);
        repair_a_sink(&node, port, directory.path()).await;
    });
}

#[test]
fn a_record_that_a_share_group_has_rejected_is_delivered_again() {
    let properties = [
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
        ("errors.deadletterqueue.auto.create.topics.enable", "true"),
    ];
    with_node(&properties, |node| async move {
        node.create("orders", &[]).await;
        for value in ["tea", "milk"] {
            node.produce(ProducerRecord::new("orders", value.as_bytes())).await.unwrap();
        }
        let changes = [("errors.deadletterqueue.topic.name", "dlq.kitchen"), ("share.auto.offset.reset", "earliest")];
        let changes = changes.map(|(name, value)| (name.to_owned(), ConfigChange::Set(value.to_owned())));
        node.admin().await.alter_configs(&ConfigResource::Group("kitchen".to_owned()), &changes, false).await.unwrap();
        let config =
            ConsumerConfig { client: node.client(), group_id: Some("kitchen".to_owned()), ..Default::default() };
        let consume = async |count: usize, rejected_offset: i64| {
            let (mut consumer, mut values) =
                (ShareConsumer::connect(config.clone(), ["orders"]).await.unwrap(), Vec::new());
            eventually("the records are delivered", async || {
                for shared in consumer.poll(Duration::from_millis(100)).await.unwrap() {
                    let is_rejected = shared.record.offset == rejected_offset;
                    let outcome = if is_rejected { AcknowledgeType::Reject } else { AcknowledgeType::Accept };
                    consumer.acknowledge(&shared.record, outcome);
                    values.push(String::from_utf8(shared.record.value.as_ref().unwrap().to_vec()).unwrap());
                }
                values.len() >= count
            })
            .await;
            consumer.close().await.unwrap();
            values
        };
        assert_eq!(consume(2, 1).await, ["tea", "milk"]);

        let console = Console::start(&node, "").await;
        console.shows("/dead-letters", "/0/topic", json!("dlq.kitchen")).await;
        console.shows("/dead-letters/dlq.kitchen", "/letters", json!(1)).await;
        let preview = console.confirm("/dead-letters/dlq.kitchen", json!({})).await;
        assert_eq!(
            preview["causes"],
            json!([{ "origin": "orders", "cause": "Offset rejected by client.", "letters": 1 }])
        );
        // The letter only names the record, so its value comes from the source topic.
        assert_eq!(console.values("orders").await, json!(["tea", "milk", "milk"]));
        assert_eq!(consume(1, 1).await, ["milk"]);
        assert_eq!(console.get("/dead-letters/dlq.kitchen").await["letters"], 0);
    });
}
