//! Mirror topics on a running node: permissions, the schema registry, compaction, and Apache Kafka on their files.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[path = "../../storage/tests/support/source_log.rs"]
mod source_log;

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use ottla_client::admin::{ConfigChange, ConfigResource, OffsetSpec};
use ottla_client::{Cluster, Error, ErrorCode, ProducerRecord, TopicPartition};
use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_link::target::{Append, Appended, OWNER, Target};
use ottla_protocol::acl::{AclBinding, CLUSTER_NAME, Operation, PatternType, PermissionType, ResourceType};
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use ottla_protocol::record_batch::{BatchBuilder, BatchHeader, BatchOptions};
use ottla_testkit::process::{Program, free_port};
use serde_json::json;
use source_log::{SourceLog, of_producer};

use crate::command_line::Running;
use crate::kafka;
use crate::support::{Node, eventually, http, ottla, with_node};

const LINK: (&str, &str) = (OWNER, "link:east");
const FAST_CLEANER: (&str, &str) = ("log.cleaner.backoff.ms", "50");

async fn target(node: &Node) -> Target {
    Target::new(Cluster::connect(&node.client()).await.unwrap(), LINK.1)
}

async fn append(target: &Target, topic: &str, at: i64, batches: &[u8]) -> Result<Appended, Error> {
    let partitions = target.partitions(&[topic.to_owned()]).await?;
    target.append(&[Append::new(&partitions[0], at, batches)]).await.remove(0)
}

fn acl(permission: PermissionType, operation: Operation, kind: ResourceType, name: &str) -> AclBinding {
    AclBinding {
        resource_type: kind.code(),
        resource_name: name.into(),
        pattern_type: PatternType::Literal.code(),
        principal: "User:ANONYMOUS".into(),
        host: "*".into(),
        operation: operation.code(),
        permission_type: permission.code(),
    }
}

#[test]
fn topic_permissions_are_not_enough() {
    let properties = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    with_node(&properties, |node| async move {
        let (admin, target, denied) = (node.admin().await, target(&node).await, ErrorCode::ClusterAuthorizationFailed);
        for (topic, configs) in [("mirror", &[LINK][..]), ("secret", &[LINK]), ("plain", &[])] {
            node.create(topic, configs).await;
        }
        let cluster = |permission, operation| acl(permission, operation, ResourceType::Cluster, CLUSTER_NAME);
        let acls = [
            cluster(PermissionType::Allow, Operation::All),
            cluster(PermissionType::Deny, Operation::AlterConfigs),
            acl(PermissionType::Allow, Operation::Read, ResourceType::Topic, "secret"),
        ];
        admin.create_acls(&acls).await.unwrap();
        let code = async |topic| append(&target, topic, 0, &[]).await.err().and_then(|error| error.code());
        eventually("Write is required", async || code("secret").await == Some(ErrorCode::TopicAuthorizationFailed))
            .await;

        assert_eq!(node.try_create("new", None, &[LINK]).await.unwrap_err().code(), Some(denied));
        assert_eq!(target.adopt(&["plain".to_owned()]).await.unwrap_err().code(), Some(denied));
        assert_eq!(target.finish(&["mirror".to_owned()]).await.unwrap_err().code(), Some(denied));
        let written_back = [LINK, ("retention.ms", "5")].map(|(name, v)| (name.into(), ConfigChange::Set(v.into())));
        admin.alter_configs(&ConfigResource::Topic("mirror".into()), &written_back, false).await.unwrap();

        assert_eq!(code("mirror").await, None);
        let acls = [Operation::Alter, Operation::ClusterAction].map(|denied| cluster(PermissionType::Deny, denied));
        admin.create_acls(&acls).await.unwrap();
        eventually("a cluster permission is required", async || code("mirror").await == Some(denied)).await;
    });
}

#[test]
fn a_connect_worker_does_not_start_on_mirror_topics() {
    with_node(&[], |node| async move {
        node.create("configs", &[LINK, ("cleanup.policy", "compact")]).await;
        let (dir, converter) = (tempfile::tempdir().unwrap(), "org.apache.kafka.connect.storage.StringConverter");
        let file = dir.path().join("worker.properties");
        let properties = format!(
            "bootstrap.servers={}\nlisteners=http://127.0.0.1:0\ngroup.id=connect\nconfig.storage.topic=configs\n\
             offset.storage.topic=offsets\nstatus.storage.topic=status\n\
             key.converter={converter}\nvalue.converter={converter}\n",
            node.server.address()
        );
        fs::write_atomically(&file, properties).unwrap();
        let worker = Running::start(&["connect", "distributed", &file.display().to_string()]);
        worker.says("configs is a read-only mirror topic").await;
    });
}

/// A registry record with the schema ID `offset + 1`.
fn schema(offset: i64, subject: &str, options: BatchOptions) -> Vec<u8> {
    let key = json!({"keytype": "SCHEMA", "subject": subject, "version": 1, "magic": 1}).to_string();
    let schema = json!(subject).to_string();
    let value = json!({"subject": subject, "version": 1, "id": offset + 1, "schema": schema, "deleted": false});
    let mut batch = BatchBuilder::new(BatchOptions { base_offset: offset, ..options });
    batch.append(1000, Some(key.as_bytes()), Some(value.to_string().as_bytes()), &[]);
    batch.build()
}

#[test]
fn the_registry_follows_mirrored_schemas_and_writes_after_the_promotion() {
    let registry = SocketAddr::from((Ipv4Addr::LOCALHOST, Runtime::new(1).unwrap().block_on(free_port()).unwrap()));
    with_node(&[("ottla.schema.registry.listener", &registry.to_string())], |node| async move {
        let register = async |kind: &str| {
            let body = json!({"schema": json!(kind).to_string()});
            http::post(registry, &format!("/subjects/{kind}/versions"), &body).await.json()
        };
        let assert_read_only = async |kind| {
            let refusal = register(kind).await;
            assert!(refusal["error_code"] == 42205 && refusal.to_string().contains(LINK.1), "{refusal}");
        };
        let subjects = async || http::get(registry, "/subjects").await.json();
        eventually("the registry listens", async || node.server.log().contains(&format!("http://{registry}"))).await;
        eventually("the registry is ready", async || subjects().await == json!([])).await;

        // Reads have not created the topic.
        node.create("_schemas", &[LINK, ("cleanup.policy", "compact")]).await;
        let (target, topics) = (target(&node).await, ["_schemas".to_owned()]);
        append(&target, "_schemas", 0, &schema(5, "int", BatchOptions::default())).await.unwrap();
        assert_eq!(register("int").await, json!({"id": 6}));
        append(&target, "_schemas", 6, &schema(6, "long", BatchOptions::default())).await.unwrap();
        eventually("the registry follows", async || subjects().await == json!(["int", "long"])).await;
        let open = BatchOptions { transactional: true, ..of_producer(0, 0) };
        append(&target, "_schemas", 7, &schema(7, "float", open)).await.unwrap();
        assert_read_only("string").await;

        target.finish(&topics).await.unwrap();
        assert_eq!(register("string").await["id"], 8);
        target.adopt(&topics).await.unwrap();
        assert_read_only("bytes").await;
        target.finish(&topics).await.unwrap();
        assert_eq!(register("bytes").await["id"], 9);
    });
}

/// Creates a mirror topic with the batches of a source.
async fn fill(node: &Node, topic: &str, policy: &str, source: &SourceLog) {
    let configs = [LINK, ("cleanup.policy", policy), ("retention.ms", "-1"), ("min.cleanable.dirty.ratio", "0")];
    node.create(topic, &configs).await;
    let (target, batches) = (target(node).await, source.fetch(0, usize::MAX));
    let partitions = target.partitions(&[topic.to_owned()]).await.unwrap();
    let all = Append { log_start: source.start, end: source.end, ..Append::new(&partitions[0], 0, &batches) };
    target.append(&[all]).await.remove(0).unwrap();
}

/// Waits until the cleaner has passed the widest gap of the source.
async fn await_compaction(node: &Node, topic: &str, source: &SourceLog) {
    eventually("the log is compacted", async || {
        let text = fs::read_to_string(node.server.data().join("cleaner-offset-checkpoint")).unwrap_or_default();
        let offset = text.lines().find_map(|line| line.strip_prefix(&format!("{topic} 0 "))?.parse::<i64>().ok());
        offset > Some(source.start + 4_000_000_000)
    })
    .await;
}

/// Checks the records of a promoted topic, and that a producer continues after the abort marker.
async fn check_promoted(node: &Node, topic: &str, source: &SourceLog) {
    let written = node.produce(ProducerRecord::new(topic, b"new").with_key(b"new")).await.unwrap().offset;
    assert_eq!(written, source.end + 1);
    let properties = [("isolation.level", "read_committed"), ("enable.auto.commit", "false")];
    let (mut consumer, partition) = (node.consumer("g", &properties).await, TopicPartition::new(topic, 0));
    consumer.assign([partition.clone()]);
    consumer.seek_to_beginning(&partition).unwrap();
    let mut offsets = Vec::new();
    eventually("the topic is read", async || {
        offsets.extend(consumer.poll(Duration::from_millis(100)).await.unwrap().iter().map(|record| record.offset));
        offsets.last() == Some(&written)
    })
    .await;
    assert_eq!(offsets, [&source.committed[..], &[written]].concat());
}

#[test]
fn a_mirror_topic_is_compacted_and_indexed_across_its_gaps() {
    with_node(&[FAST_CLEANER], |mut node| async move {
        let source = SourceLog::new(5_000_000_000, 6);
        fill(&node, "t", "compact", &source).await;
        await_compaction(&node, "t", &source).await;
        node.server.kill_and_restart().await;
        target(&node).await.finish(&["t".to_owned()]).await.unwrap();
        check_promoted(&node, "t", &source).await;
        for key in [source.committed.first(), source.committed.last()].map(|offset| offset.unwrap().to_string()) {
            let found = ottla(["get", "t", &key, "-b", &node.server.address().to_string()]);
            assert!(found.code == Some(0) && found.stdout.contains(&key), "{}", found.stderr);
        }
        stop_and_verify(&mut node).await;
    });
}

async fn stop_and_verify(node: &mut Node) {
    node.server.stop().await.unwrap();
    let verified = ottla(["log", "verify", &node.server.data().display().to_string()]);
    assert_eq!(verified.code, Some(0), "{}", verified.stdout);
}

#[test]
fn a_fetch_skips_the_padding_of_a_wide_gap_and_the_log_verifies() {
    with_node(&[("log.cleaner.enable", "false")], |mut node| async move {
        let far = 5_000_000_000;
        let mut batch = BatchBuilder::new(BatchOptions { base_offset: far, ..BatchOptions::default() });
        batch.append(1000, Some(b"key"), Some(b"value"), &[]);
        let batch = batch.build();
        for (topic, policy) in [("t", "compact"), ("formerly-compacted", "delete")] {
            node.create(topic, &[LINK, ("cleanup.policy", policy)]).await;
            append(&target(&node).await, topic, 0, &batch).await.unwrap();
        }

        let partitions = vec![FetchPartition { partition_max_bytes: 1000, ..FetchPartition::default() }];
        let topics = vec![FetchTopic { topic: "t", partitions, ..FetchTopic::default() }];
        let (request, admin) = (FetchRequest { topics, ..FetchRequest::default() }, node.admin().await);
        let connection = admin.cluster().any_broker().await.unwrap();
        let response = connection.send_at(12, &request, Duration::from_secs(60)).await.unwrap();
        let records = response.decode().unwrap().responses[0].partitions[0].records.bytes();
        assert_eq!(BatchHeader::read(records).unwrap().base_offset, far);
        stop_and_verify(&mut node).await;
    });
}

#[test]
#[ignore = "deep: starts a JVM"]
fn apache_kafka_recovers_and_compacts_promoted_topics() {
    let Some(home) = kafka::server("Apache Kafka on the files of promoted topics") else { return };
    with_node(&[("log.cleaner.enable", "false")], |mut node| async move {
        let (source, topics) = (SourceLog::new(5_000_000_000, 12), ["compact", "delete"].map(String::from));
        for topic in &topics {
            fill(&node, topic, topic, &source).await;
        }
        target(&node).await.finish(&topics).await.unwrap();
        node.server.stop().await.unwrap();
        // Without these files, Kafka validates every batch and rebuilds the producers and the aborted transactions.
        let data = node.server.data();
        for file in [".kafka_cleanshutdown", "recovery-point-offset-checkpoint"] {
            fs::remove_file(data.join(file)).unwrap();
        }
        let directory = data.display().to_string();
        let properties = [kafka::ONE_NODE, &[("log.dirs", directory.as_str()), FAST_CLEANER]].concat();
        let kafka = Node::start_program(Program::Kafka(home), &properties).await;

        let ignored = append(&target(&kafka).await, "delete", source.end + 1, &source.fetch(0, 1)).await;
        assert_eq!(ignored.unwrap_err().code(), Some(ErrorCode::UnsupportedVersion));
        await_compaction(&kafka, "compact", &source).await;
        for topic in &topics {
            check_promoted(&kafka, topic, &source).await;
        }
    });
}

#[test]
fn an_append_above_the_request_limit_is_split() {
    with_node(&[("socket.request.max.bytes", "9000000")], |node| async move {
        let (topics, mut batches) = (Vec::from_iter((0..12).map(|number| format!("t{number:02}"))), Vec::new());
        for (base_offset, topic) in (0..).zip(&topics) {
            node.create(topic, &[LINK, ("retention.ms", "-1")]).await;
            let mut batch = BatchBuilder::new(BatchOptions { base_offset, ..BatchOptions::default() });
            batch.append(1000, None, Some(&vec![0; 900_000]), &[]);
            batches.push(batch.build());
        }
        let target = target(&node).await;
        let partitions = target.partitions(&topics).await.unwrap();
        let appends = Vec::from_iter(partitions.iter().zip(&batches).map(|(at, batch)| Append::new(at, 0, batch)));
        assert_eq!(target.append(&appends).await.iter().flatten().count(), 12);
        for (end, topic) in (1..).zip(&topics) {
            assert_eq!(node.offset(topic, OffsetSpec::Latest).await, end);
        }
    });
}
