//! `ottla group explain` for groups of every kind.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::time::Duration;

use ottla_client::{Consumer, ConsumerConfig, ProducerRecord, ShareConsumer};
use ottla_env::task::Runtime;
use ottla_env::time;
use ottla_testkit::process::Program;
use serde_json::Value;

use crate::kafka;
use crate::support::{Node, binary, eventually, ottla};

/// Share groups and transactions need their internal topics on a single node.
const PROPERTIES: &[(&str, &str)] = &[
    ("offsets.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
];
/// Age of the records.
const AGE_MS: i64 = 90_000;

fn explain(node: &Node, group: &str, format: &str) -> String {
    let ran = ottla(["group", "explain", group, "-o", format, "-b", &node.server.address().to_string()]);
    assert_eq!(ran.code, Some(0), "{}", ran.stderr);
    ran.stdout
}

/// A node with a topic of three old records, of which `readers` has read one.
async fn prepared(program: Program, properties: &[(&str, &str)]) -> Node {
    let node = Node::start_program(program, &[PROPERTIES, properties].concat()).await;
    node.create("t", &[]).await;
    for value in ["a", "b", "c"] {
        let record = ProducerRecord::new("t", value.as_bytes()).with_timestamp_ms(time::wall_clock_ms() - AGE_MS);
        node.produce(record).await.unwrap();
    }
    node
}

#[test]
fn the_members_the_lag_and_the_last_rebalance_of_a_group_are_told() {
    Runtime::new(2).unwrap().block_on(async {
        let node = prepared(Program::Ottla(binary()), &[]).await;
        for protocol in ["classic", "consumer"] {
            let properties =
                [("group.protocol", protocol), ("auto.offset.reset", "earliest"), ("max.poll.records", "1")];
            let mut consumer = node.consumer(protocol, &properties).await;
            consumer.subscribe(["t"]).unwrap();
            assert_eq!(consumer.recv().await.unwrap().offset, 0);
            consumer.commit().await.unwrap();
            let text = explain(&node, protocol, "table");
            let head = format!("{protocol} group {protocol}, Stable, 1 member, assignor ");
            assert!(text.starts_with(&head) && text.contains("2 records behind"), "{text}");
            assert!(text.contains("the group last rebalanced") && text.contains("joined"), "{text}");
            let json: Value = serde_json::from_str(&explain(&node, protocol, "json")).unwrap();
            let member = &json["members"][0];
            assert_eq!((&member["partitions"][0]["topic"], &member["lag"]), (&"t".into(), &2.into()), "{json}");
            assert!(member["lag_ms"].as_i64().unwrap() >= AGE_MS, "{json}");
            assert!(json["last_rebalance"]["duration_ms"].as_i64().is_some(), "{json}");
            assert!(text.contains("t-0 is furthest behind"), "{text}");
            consumer.close().await.unwrap();
            let json: Value = serde_json::from_str(&explain(&node, protocol, "json")).unwrap();
            let reasons = Vec::from_iter(json["rebalances"].as_array().unwrap().iter().map(|one| &one["reason"]));
            assert!(reasons.len() >= 2 && reasons[0].as_str().unwrap().contains("joined"), "{json}");
            let left = explain(&node, protocol, "table");
            assert!(
                left.contains("no member is consuming t-0: the group has no members") && left.contains(" left"),
                "{left}"
            );
        }
        let config = ConsumerConfig { client: node.client(), group_id: Some("queue".to_owned()), ..Default::default() };
        let mut consumer = ShareConsumer::connect(config, ["t"]).await.unwrap();
        eventually("the member has a partition", async || {
            consumer.poll(Duration::from_millis(50)).await.unwrap();
            explain(&node, "queue", "table").contains("t-0")
        })
        .await;
        let text = explain(&node, "queue", "table");
        assert!(text.starts_with("share group queue") && text.contains("does not rebalance"), "{text}");
    });
}

/// The command needs the permission to describe the group and its topics, and nothing else.
#[test]
fn a_login_of_the_command_shows_the_last_rebalance() {
    let users = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"admin\" \
                 password=\"admin-secret\" user_admin=\"admin-secret\" user_alice=\"alice-secret\";";
    let properties = [
        PROPERTIES,
        &[
            ("listeners", "CLIENTS://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}"),
            ("advertised.listeners", "CLIENTS://127.0.0.1:{port}"),
            ("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
            ("inter.broker.listener.name", "CLIENTS"),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            ("listener.name.clients.plain.sasl.jaas.config", users),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("super.users", "User:admin;User:ANONYMOUS"),
        ],
    ]
    .concat();
    Runtime::new(2).unwrap().block_on(async {
        let node = Node::start(&properties).await;
        let login = |user: &str| {
            ["security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN"]
                .map(str::to_owned)
                .into_iter()
                .chain([format!("sasl.username={user}"), format!("sasl.password={user}-secret")])
                .flat_map(|property| ["-X".to_owned(), property])
                .collect::<Vec<_>>()
        };
        let address = node.server.address().to_string();
        let run = |user: &str, words: &str| {
            let words = words.split(' ').map(str::to_owned);
            let ran = ottla(words.chain(["-b".to_owned(), address.clone()]).chain(login(user)));
            assert_eq!(ran.code, Some(0), "{}", ran.stderr);
            ran.stdout
        };
        run("admin", "topic create t");
        run("admin", "acl add alice read t");
        run("admin", "acl add alice read group:g");
        let mut config = ConsumerConfig { client: node.client(), group_id: Some("g".to_owned()), ..Default::default() };
        for property in login("alice").iter().filter_map(|word| word.split_once('=')) {
            config.client.set(property.0, property.1).unwrap();
        }
        let mut consumer = Consumer::connect(config).await.unwrap();
        consumer.subscribe(["t"]).unwrap();
        eventually("the command shows the last rebalance", async || {
            let _ = consumer.poll(Duration::from_millis(100)).await;
            // The command fails until the group exists.
            !consumer.assignment().is_empty() && run("alice", "group explain g").contains("the group last rebalanced")
        })
        .await;
        consumer.close().await.unwrap();
    });
}

#[test]
#[ignore = "deep: starts a JVM"]
fn what_apache_kafka_does_not_tell_is_named() {
    let Some(home) = kafka::server("ottla group explain against Kafka") else { return };
    Runtime::new(2).unwrap().block_on(async {
        let node = prepared(Program::Kafka(home), &[]).await;
        let properties = [("group.protocol", "consumer"), ("auto.offset.reset", "earliest"), ("max.poll.records", "1")];
        let mut consumer = node.consumer("g", &properties).await;
        consumer.subscribe(["t"]).unwrap();
        consumer.recv().await.unwrap();
        consumer.commit().await.unwrap();
        let text = explain(&node, "g", "table");
        assert!(text.starts_with("consumer group g, Stable, 1 member") && text.contains("2 records behind"), "{text}");
        assert!(text.contains("the coordinator does not report it"), "{text}");
    });
}
