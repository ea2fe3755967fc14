//! Records into MongoDB, and its changes into a topic, while the server and the worker are killed.

use std::collections::BTreeSet;

use ottla_connect_api::config::Config;
use ottla_connect_worker::runtime::Mode;
use serde_json::Value;

use crate::support::{Node, config, eventually, with_node};
use crate::systems::mongodb::MongoDb;
use crate::systems::worker::KilledWorker;

/// The numbers of the orders in a topic.
async fn numbers(node: &Node, topic: &str) -> BTreeSet<i64> {
    let number = |value: &String| {
        // The connector writes documents as texts, which the converter quotes.
        let text: String = serde_json::from_str(value).unwrap();
        serde_json::from_str::<Value>(&text).unwrap()["n"].as_i64().unwrap()
    };
    node.values(topic).await.iter().map(number).collect()
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn records_come_back_though_server_and_worker_are_killed() {
    with_node(|node| async move {
        let Some(mut mongodb) = MongoDb::start().await else { return };
        let access = mongodb.access("", "replicaSet=rs&serverSelectionTimeoutMS=300000");
        let with_access = |own: &[(&'static str, &'static str)]| -> Vec<(&str, &str)> {
            own.iter().copied().chain(access.iter().map(|(name, value)| (*name, value.as_str()))).collect()
        };
        let sink = with_access(&[
            ("name", "sink"),
            ("connector.class", "com.mongodb.kafka.connect.MongoSinkConnector"),
            ("topics", "orders"),
            ("database", "shop"),
            ("document.id.strategy", "com.mongodb.kafka.connect.sink.processor.id.strategy.KafkaMetaDataStrategy"),
        ]);
        let source = with_access(&[
            ("name", "source"),
            ("connector.class", "com.mongodb.kafka.connect.MongoSourceConnector"),
            ("database", "shop"),
            ("collection", "orders"),
            ("publish.full.document.only", "true"),
            ("startup.mode", "copy_existing"),
            ("topic.prefix", "back"),
            ("poll.await.time.ms", "200"),
        ]);
        let produce = async |numbers: std::ops::Range<i64>| {
            let orders: Vec<String> = numbers.map(|n| format!(r#"{{"n":{n}}}"#)).collect();
            node.produce("orders", &orders.iter().map(String::as_str).collect::<Vec<_>>()).await;
        };
        let has = async |count: i64| {
            let all: BTreeSet<i64> = (0..count).collect();
            eventually(&format!("{count} orders are back"), async || numbers(&node, "back.shop.orders").await == all)
                .await;
        };
        produce(0..200).await;
        let offsets = node.path("sink.offsets");
        let mode = Mode::Standalone(vec![Config(config(&sink))]);
        let writer = node.worker(mode, &[("offset.storage.file.filename", &offsets)]).await;
        let reader = KilledWorker::start(&node, &source);
        has(200).await;
        mongodb.kill();
        produce(200..400).await;
        mongodb.run_again().await;
        has(400).await;
        drop(reader);
        produce(400..600).await;
        let _reader = KilledWorker::start(&node, &source);
        has(600).await;
        writer.stop().await;
    });
}
