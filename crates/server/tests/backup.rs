//! `ottla backup` and `ottla restore`: what a restored cluster contains.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod faults;

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::time::Duration;

use ottla_client::admin::acl::{AclBinding, Operation, PatternType, PermissionType, ResourceType};
use ottla_client::admin::{ConfigResource, OffsetSpec};
use ottla_client::{OffsetAndMetadata, ProducerRecord, RangeReader, TopicPartition};
use ottla_testkit::process::Program;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::config_effects::schema_registry;
use crate::kafka;
use crate::support::http::{get, post};
use crate::support::{Node, Ran, eventually, ottla, with_node};

const PROPERTIES: &[(&str, &str)] = &[
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("allow.everyone.if.no.acl.found", "true"),
    ("ottla.schema.registry.listener", "127.0.0.1:0"),
    ("offsets.topic.num.partitions", "1"),
    ("transaction.state.log.num.partitions", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("log.cleaner.backoff.ms", "50"),
];

/// With an authorizer, the schema registry requires a login.
const WITHOUT_AUTHORIZER: &[(&str, &str)] = PROPERTIES.split_at(2).1;

/// A backup directory, and the commands that use it.
struct Directory(TempDir);

impl Directory {
    fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    fn pack(&self, number: u64) -> PathBuf {
        self.0.path().join(format!("data/000000000/{number:012}"))
    }

    fn arguments(&self, node: Option<&Node>, words: &str) -> Vec<String> {
        let server = node.map(|node| format!("--bootstrap-server={}", node.server.address()));
        let own = [self.0.path().display().to_string(), "--output=json".to_owned()];
        words.split(' ').map(str::to_owned).chain(own).chain(server).collect()
    }

    #[track_caller]
    fn exits(&self, status: i32, node: Option<&Node>, words: &str, message: &str) -> Ran {
        let ran = ottla(self.arguments(node, words));
        assert!(ran.code == Some(status) && ran.stderr.contains(message), "{words}: {:?}\n{}", ran.code, ran.stderr);
        ran
    }

    #[track_caller]
    fn run(&self, node: &Node, words: &str) -> Value {
        self.exits(0, Some(node), words, "").stdout.parse().unwrap()
    }

    #[track_caller]
    fn offline(&self, words: &str) -> Value {
        self.exits(0, None, words, "").stdout.parse().unwrap()
    }
}

fn first(topic: &str) -> TopicPartition {
    TopicPartition::new(topic, 0)
}

/// The log start offset, and the offset, timestamp and value of each committed record.
async fn read(node: &Node, topic: &str) -> (i64, Vec<(i64, i64, String)>) {
    let reader = RangeReader::committed(node.admin().await.cluster());
    let (start, mut end) =
        (node.offset(topic, OffsetSpec::Earliest).await, node.offset(topic, OffsetSpec::Latest).await);
    let (mut next, mut records) = (start, Vec::new());
    while next < end {
        let piece = reader.read(&first(topic), next..end, 1 << 20, |_| true).await.unwrap();
        for record in piece.records {
            let value = String::from_utf8_lossy(&record.value.unwrap()).into_owned();
            records.push((record.offset, record.timestamp_ms, value));
        }
        (next, end) = (piece.next_offset, end.min(piece.end));
    }
    (start, records)
}

async fn property(node: &Node, topic: &str, name: &str) -> String {
    let entries = node.admin().await.describe_configs(&ConfigResource::Topic(topic.to_owned())).await.unwrap();
    entries.into_iter().find(|entry| entry.name == name).and_then(|entry| entry.value).unwrap_or_default()
}

async fn delete_records(node: &Node, topic: &str, before: i64) {
    let outcomes = node.admin().await.delete_records(&[(first(topic), before)].into()).await.unwrap();
    assert!(outcomes.values().all(Result::is_ok), "{outcomes:?}");
}

async fn delete_topic(node: &Node, topic: &str) {
    node.admin().await.delete_topics(&[topic.to_owned()]).await.unwrap().remove(topic).unwrap().unwrap();
}

fn offsets(topic: &str, offset: i64) -> BTreeMap<TopicPartition, OffsetAndMetadata> {
    [(first(topic), OffsetAndMetadata { metadata: "state".to_owned(), ..OffsetAndMetadata::new(offset) })].into()
}

async fn add_acl(node: &Node, permission: PermissionType, operation: Operation, topic: &str) {
    let acl = AclBinding {
        principal: "User:*".to_owned(),
        host: "*".to_owned(),
        permission_type: permission.code(),
        operation: operation.code(),
        resource_name: topic.to_owned(),
        resource_type: ResourceType::Topic.code(),
        pattern_type: PatternType::Literal.code(),
    };
    node.admin().await.create_acls(&[acl]).await.unwrap().remove(0).unwrap();
}

async fn registry(node: &Node) -> std::net::SocketAddr {
    eventually("the registry listens", async || schema_registry::address(node).is_some()).await;
    schema_registry::address(node).unwrap()
}

async fn register(node: &Node, subject: &str, kind: &str) -> Value {
    let schema = json!({"schema": json!(kind).to_string()});
    post(registry(node).await, &format!("/subjects/{subject}/versions"), &schema).await.json()["id"].take()
}

/// Restores a cluster with transactions, deleted records, a group and an ACL.
async fn round_trip(source: &Node, target: &Node) -> Directory {
    let backup = Directory::new();
    source.try_create("orders", Some(2), &[("retention.ms", "3600000"), ("segment.ms", "777777")]).await.unwrap();
    source.create("emptied", &[]).await;
    source.fill("emptied", 5, 1).await;
    delete_records(source, "emptied", 5).await;
    add_acl(source, PermissionType::Allow, Operation::All, "orders").await;
    let producer =
        source.producer(&[("transactional.id", "till"), ("compression.type", "lz4"), ("linger.ms", "5000")]).await;
    producer.init_transactions().await.unwrap();
    let write = async |value: &str| {
        producer.begin_transaction().unwrap();
        for _ in 0..3 {
            drop(producer.send(ProducerRecord::new("orders", value.as_bytes()).with_partition(0)).await.unwrap());
        }
        producer.flush().await;
    };
    write("committed").await;
    producer.commit_transaction().await.unwrap();
    write("aborted").await;
    delete_records(source, "orders", 1).await;
    backup.run(source, "backup run");
    producer.abort_transaction().await.unwrap();
    write("open").await;
    source.admin().await.alter_group_offsets("billing", &offsets("orders", 2)).await.unwrap();
    let (time, saved) = (backup.run(source, "backup run")["time_ms"].take(), read(source, "orders").await);
    assert_eq!(backup.run(source, "backup run")["added_bytes"], 0);
    producer.commit_transaction().await.unwrap();
    backup.run(source, "backup run");
    assert_eq!(backup.offline("backup verify")["points"], 4);

    assert_eq!(backup.run(target, "restore --dry-run")["point"], 4);
    assert!(target.admin().await.list_topics().await.unwrap().is_empty());
    let report = backup.run(target, &format!("restore --at {time}"));
    assert_eq!((&report["point"], &report["acls"]), (&json!(2), &json!(1)));
    assert_eq!(report["aborted_transactions"], json!(["orders-0 at offset 8"]));
    assert_eq!((saved.0, saved.1.len()), (1, 2));
    assert_eq!(read(target, "orders").await, saved);
    assert_eq!(read(target, "emptied").await, (5, Vec::new()));
    assert_eq!(target.produce(ProducerRecord::new("emptied", b"new")).await.unwrap().offset, 5);
    assert_eq!(target.admin().await.group_offsets("billing").await.unwrap(), offsets("orders", 2));
    assert_eq!(property(target, "orders", "segment.ms").await, "777777");
    backup.exits(1, Some(target), "restore --apply-retention", "add -y");
    backup.run(target, "restore --apply-retention -y -c retention.ms=-1");
    assert_eq!(property(target, "orders", "retention.ms").await, "-1");
    backup.run(target, "restore --apply-retention -y");
    assert_eq!(property(target, "orders", "retention.ms").await, "3600000");
    backup
}

#[test]
fn a_topic_restored_into_its_cluster_inherits_as_before() {
    with_node(WITHOUT_AUTHORIZER, |node| async move {
        let backup = Directory::new();
        node.create("orders", &[("segment.ms", "777777")]).await;
        node.create("users", &[("cleanup.policy", "compact")]).await;
        node.create("archive", &[("retention.ms", "-1")]).await;
        node.fill("orders", 5, 1).await;
        let own = async || {
            let (admin, mut all) = (node.admin().await, Vec::new());
            for topic in ["archive", "orders", "users"] {
                let entries = admin.describe_configs(&ConfigResource::Topic(topic.to_owned())).await.unwrap();
                let own = entries.into_iter().filter(|it| it.source == ottla_client::admin::ConfigSource::Topic);
                all.extend(own.map(|it| (topic, it.name, it.value)));
            }
            all
        };
        let suspended = || {
            let ran = ottla(["doctor", "-o", "json", "-b", &node.server.address().to_string()]);
            let report: Value = ran.stdout.parse().unwrap();
            let found = report["findings"].as_array().unwrap().iter().find(|it| it["check"] == "suspended-retention");
            found.map(|finding| finding["on"].clone())
        };
        let before = own().await;
        backup.run(&node, "backup run");
        for topic in ["archive", "orders", "users"] {
            delete_topic(&node, topic).await;
        }
        backup.run(&node, "restore --topic archive --topic orders --topic users");
        assert_eq!(suspended(), Some(json!(["orders", "users"])));
        backup.run(&node, "restore --topic archive --topic orders --topic users --apply-retention -y");
        eventually("the topics have only their own properties", async || own().await == before).await;
        assert_eq!(suspended(), None);
    });
}

#[test]
fn a_cluster_is_restored_as_it_was_at_a_time() {
    with_node(PROPERTIES, |source| async move {
        let target = Node::start(PROPERTIES).await;
        let backup = round_trip(&source, &target).await;
        assert_eq!(backup.pack(1).metadata().unwrap().permissions().mode() & 0o077, 0);
        backup.exits(1, Some(&target), "restore", "never overwrites");
        backup.exits(1, Some(&target), "backup run", "contains the backup of cluster");
        backup.exits(1, Some(&source), "backup run --topics orders", "--change-selection");
        add_acl(&source, PermissionType::Allow, Operation::All, "*").await;
        backup.run(&source, "backup run");
        delete_topic(&target, "emptied").await;
        backup.exits(0, Some(&target), "restore --exclude orders", "is limited to the copied topics");
        backup.offline("backup status --max-age 1h");
        backup.exits(1, None, "backup status --max-age 1ms", "");
    });
}

#[test]
#[ignore = "deep: starts a JVM"]
fn apache_kafka_is_a_source_but_no_target() {
    let Some(home) = kafka::server("a backup of Apache Kafka") else { return };
    with_node(PROPERTIES, |target| async move {
        let source = Node::start_program(Program::Kafka(home), &[kafka::ONE_NODE, PROPERTIES].concat()).await;
        let backup = round_trip(&source, &target).await;
        backup.exits(1, Some(&source), "restore --topic orders=copy", "Apache Kafka cannot");
    });
}

#[test]
fn schemas_keep_their_ids_or_nothing_is_written() {
    with_node(WITHOUT_AUTHORIZER, |source| async move {
        let (backup, target) = (Directory::new(), Node::start(WITHOUT_AUTHORIZER).await);
        for (subject, kind) in [("carts-value", "int"), ("orders-key", "long"), ("shop.Order", "string")] {
            register(&source, subject, kind).await;
        }
        register(&target, "other-value", "float").await;
        source.create("carts", &[]).await;
        source.create("orders", &[]).await;
        source.produce(ProducerRecord::new("orders", &[0, 0, 0, 0, 3, 0])).await.unwrap();
        backup.run(&source, "backup run --topics carts|orders");

        backup.exits(1, Some(&target), "restore --topic carts", "ID 1 (version 1 of carts-value) belongs to another");
        assert_eq!(backup.run(&target, "restore --topic carts --no-schemas")["resumed"], false);
        assert_eq!(backup.run(&target, "restore --topic orders=old")["schemas"], 2);
        assert_eq!(get(registry(&target).await, "/schemas/ids/3").await.json()["schema"], "\"string\"");
        assert_eq!(get(registry(&target).await, "/subjects/old-key/versions/1").await.json()["id"], 2);
        assert_eq!(register(&target, "next-value", "double").await, 4);

        let empty = Node::start(WITHOUT_AUTHORIZER).await;
        assert_eq!(get(registry(&empty).await, "/subjects").await.json(), json!([]));
        backup.run(&empty, "restore");
        assert_eq!(register(&empty, "next-value", "double").await, 4);
        assert_eq!(register(&empty, "orders-key", "long").await, 2);
    });
}

#[test]
fn the_schemas_topic_is_merged_into_an_existing_one() {
    with_node(WITHOUT_AUTHORIZER, |source| async move {
        let (backup, target) = (Directory::new(), Node::start(WITHOUT_AUTHORIZER).await);
        register(&source, "carts-value", "int").await;
        register(&source, "orders-value", "long").await;
        register(&target, "other-value", "int").await;
        backup.run(&source, "backup run");

        let refused = backup.exits(1, Some(&target), "restore --topic _schemas --no-schemas", "adds the saved schemas");
        assert!(!refused.stderr.contains("delete"), "{}", refused.stderr);
        let report = backup.run(&target, "restore --topic _schemas");
        assert_eq!((&report["schemas"], &report["topics"]), (&json!(2), &json!([])));
        let (address, all) = (registry(&target).await, json!(["carts-value", "orders-value", "other-value"]));
        eventually("the registry has all subjects", async || get(address, "/subjects").await.json() == all).await;
    });
}

#[test]
fn a_deleted_topic_returns_to_its_cluster_with_its_group() {
    with_node(PROPERTIES, |node| async move {
        let (backup, admin) = (Directory::new(), node.admin().await);
        node.create("other", &[]).await;
        node.create("orders", &[]).await;
        node.fill("orders", 4, 1).await;
        admin.alter_group_offsets("billing", &offsets("orders", 3)).await.unwrap();
        let saved = read(&node, "orders").await;
        backup.run(&node, "backup run");
        delete_topic(&node, "orders").await;
        eventually("the offsets are deleted", async || admin.group_offsets("billing").await.unwrap().is_empty()).await;
        backup.exits(0, Some(&node), "backup run", "topic orders was deleted after restore point 1");
        backup.exits(1, Some(&node), "restore --topic orders", "--point 1 selects");

        let mut member = node.consumer("billing", &[("enable.auto.commit", "false")]).await;
        member.subscribe(["other"]).unwrap();
        eventually("the consumer joins", async || {
            member.poll(Duration::from_millis(20)).await.unwrap();
            !member.assignment().is_empty()
        })
        .await;
        backup.exits(1, Some(&node), "restore --topic orders --point 1", "stop the consumers of:\n  billing");
        let ran = backup.exits(0, Some(&node), "restore --topic orders=copy --point 1", "group billing: is omitted");
        let (_, after_start) = ran.stderr.split_once("starting the restore").unwrap();
        assert!(!after_start.contains("group billing: is omitted"), "{}", ran.stderr);
        member.close().await.unwrap();
        backup.run(&node, "restore --topic orders --point 1");
        assert_eq!(read(&node, "orders").await, saved);
        assert_eq!(admin.group_offsets("billing").await.unwrap(), offsets("orders", 3));
    });
}

#[test]
fn the_backup_of_a_compacted_topic_does_not_grow_with_its_updates() {
    with_node(PROPERTIES, |node| async move {
        let backup = Directory::new();
        node.create("state", &[("cleanup.policy", "compact"), ("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0")])
            .await;
        let update = async |key: &[u8], value: &[u8]| {
            node.produce(ProducerRecord::new("state", value).with_key(key)).await.unwrap()
        };
        update(b"constant", b"c").await;
        backup.run(&node, "backup run");
        // These keys are unique: compaction of a record that was not copied yet would cause an earlier new copy.
        let mut rolls = 0_u32;
        for _ in 0..3 {
            update(b"large", &vec![b'x'; 400_000]).await;
            eventually("the previous value is compacted away", async || {
                rolls += 1;
                update(&rolls.to_be_bytes(), b"r").await;
                read(&node, "state").await.1.iter().filter(|(_, _, value)| value.len() > 1).count() == 1
            })
            .await;
            backup.run(&node, "backup run --keep 0s");
        }
        let bytes = backup.run(&node, "restore --topic state=copy")["bytes"].as_u64().unwrap();
        assert!((400_000..500_000).contains(&bytes), "{bytes}");
        assert!(!backup.pack(2).exists());
        let values =
            async |topic| Vec::from_iter(read(&node, topic).await.1.into_iter().filter(|record| record.2 != "r"));
        assert!(values("copy").await == values("state").await);
    });
}
