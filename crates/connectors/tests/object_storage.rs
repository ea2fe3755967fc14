//! The S3 sink and source against SeaweedFS, each with the least privileges.

use std::collections::BTreeSet;
use std::ops::Range;

use ottla_connect_api::config::Config;
use ottla_connectors::object_storage::ObjectSink;
use ottla_env::task::Runtime;
use ottla_object_store::{ObjectStoreExt as _, open};

use crate::redis_failover::records;
use crate::support::{Node, config, eventually, with_node};
use crate::systems::object_stores::{BUCKET, SECRET, Store};
use crate::systems::sinks::{RestWorker, SHORT_SESSION, delete, produce_all};
use crate::systems::worker::KilledWorker;
use crate::testing::{self, batch_with_topic_id};

const RECORDS: usize = 600;
const SINK: [(&str, &str); 7] = [
    ("name", "sink"),
    ("connector.class", "io.confluent.connect.s3.S3SinkConnector"),
    ("aws.access.key.id", "sink"),
    ("topics", "orders"),
    ("flush.size", "100"),
    ("s3.part.size", "5242880"),
    SHORT_SESSION,
];
const SOURCE: [(&str, &str); 8] = [
    ("name", "source"),
    ("connector.class", "io.confluent.connect.s3.source.S3SourceConnector"),
    ("aws.access.key.id", "source"),
    ("record.batch.max.size", "10"),
    ("transforms", "rename"),
    ("transforms.rename.type", "org.apache.kafka.connect.transforms.RegexRouter"),
    ("transforms.rename.regex", "orders"),
    ("transforms.rename.replacement", "restored"),
];

/// The third file is large enough for a multipart upload.
fn value(number: usize) -> String {
    format!(r#"{{"n":"{number}{}"}}"#, " ".repeat(if number / 100 == 2 { 60_000 } else { 0 }))
}

async fn produce(node: &Node, numbers: Range<usize>) {
    produce_all(&node.bootstrap(), "orders", numbers.map(|number| (String::new(), value(number)))).await;
}

async fn has_each_record_once(store: &Store, directory: &str) {
    eventually("all files exist", async || store.list(directory).await.len() >= RECORDS / 100).await;
    let (bucket, mut lines) = (open(&store.config(BUCKET)).unwrap(), Vec::new());
    for file in store.list(directory).await {
        lines.extend_from_slice(&bucket.get(&file).await.unwrap().bytes().await.unwrap());
    }
    assert!(String::from_utf8(lines).unwrap().lines().eq((0..RECORDS).map(value)), "{directory}");
}

#[test]
#[ignore = "deep: starts SeaweedFS"]
fn records_reach_s3_and_come_back_despite_crashes() {
    with_node(|node| async move {
        let Some(mut store) = Store::seaweedfs().await else { return };
        let url = store.url.clone();
        let shared = [
            ("store.url", url.as_str()),
            ("s3.bucket.name", BUCKET),
            ("aws.secret.access.key", SECRET),
            ("format.class", "io.confluent.connect.s3.format.json.JsonFormat"),
        ];
        // This user may only write, so the sink cannot recognize its own files after a crash.
        let overwrite = [("overwrite.unknown.files", "true")];
        let (sink, source) = ([&shared[..], &SINK, &overwrite].concat(), [&shared[..], &SOURCE].concat());
        produce(&node, 0..295).await;
        let killed = KilledWorker::start(&node, &sink);
        eventually("two files exist", async || store.list("topics").await.len() == 2).await;
        store.process.kill();
        produce(&node, 295..450).await;
        store.process.restart().await;
        eventually("four files exist", async || store.list("topics").await.len() == 4).await;
        drop(killed);
        produce(&node, 450..RECORDS).await;
        let worker = RestWorker::start(&node).await;
        worker.put("sink", &sink, &[]).await;
        worker.put("second", &sink, &[("topics.dir", "copy")]).await;
        has_each_record_once(&store, "topics").await;
        has_each_record_once(&store, "copy").await;

        let read_only = [("aws.access.key.id", "source"), ("retry.backoff.ms", "10"), ("topics.dir", "denied")];
        worker.put("reader", &sink, &read_only).await;
        let failure = worker.failure("reader").await;
        assert!(failure.contains("AccessDenied"), "{failure}");
        for connector in [&sink, &source] {
            let provider =
                ("s3.credentials.provider.class", "io.confluent.connect.s3.auth.AwsAssumeRoleCredentialsProvider");
            let answer = worker.try_put("role", connector, &[provider]).await;
            assert!(answer.status == 400 && answer.text.contains(provider.0), "{}", answer.text);
        }
        worker.stop().await;

        node.create("restored", 1).await;
        let killed = KilledWorker::start(&node, &source);
        eventually("some are restored", async || node.end("restored").await > 0).await;
        drop(killed);
        let _worker = KilledWorker::start(&node, &source);
        let all: BTreeSet<String> = (0..RECORDS).map(value).collect();
        eventually("all are restored", async || BTreeSet::from_iter(node.values("restored").await) == all).await;
    });
}

#[test]
#[ignore = "deep: starts SeaweedFS"]
fn only_a_replay_overwrites_files() {
    with_node(|node| async move {
        let Some(store) = Store::seaweedfs().await else { return };
        let own = [
            ("store.url", store.url.as_str()),
            ("s3.bucket.name", BUCKET),
            ("aws.access.key.id", "broker"),
            ("aws.secret.access.key", SECRET),
            ("format.class", "io.confluent.connect.s3.format.json.JsonFormat"),
        ];
        let (sink, worker) = ([&SINK[..], &own].concat(), RestWorker::start(&node).await);
        produce(&node, 0..RECORDS).await;
        worker.put("first", &sink, &[]).await;
        worker.commits("first", 600).await;
        worker.seek("first", "orders", 0).await;
        worker.commits("first", 600).await;

        worker.put("second", &sink, &[("flush.size", "7")]).await;
        assert!(worker.failure("second").await.contains("connector=first"));
        // This connector has an open file when the topic is deleted.
        worker.put("open", &sink, &[("topics.dir", "open"), ("flush.size", "400")]).await;
        worker.commits("open", 400).await;
        delete(&node, "orders").await;
        produce(&node, 1_000..1_100).await;
        assert!(worker.failure("first").await.contains("refusing to overwrite"));
        eventually("the open file is finished", async || store.list("open").await.len() == 2).await;
        has_each_record_once(&store, "topics").await;
        worker.stop().await;
    });
}

#[test]
#[ignore = "deep: starts SeaweedFS"]
fn a_recreated_topic_with_an_equal_first_record_overwrites_nothing() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(store) = Store::seaweedfs().await else { return };
        let own = [
            ("store.url", store.url.as_str()),
            ("s3.bucket.name", BUCKET),
            ("aws.access.key.id", "broker"),
            ("aws.secret.access.key", SECRET),
            ("format.class", "JsonFormat"),
            ("flush.size", "2"),
        ];
        let write = async |id: &str, offsets: Range<i64>| {
            let mut task = testing::open(&ObjectSink::S3, Config(config(&own)));
            let batch = batch_with_topic_id(records(&["t"], offsets), Some(id));
            task.put(batch).await.map(|_| task.offsets().unwrap().into_values().sum::<i64>())
        };
        assert_eq!(write("old", 0..4).await, Ok(4));
        assert_eq!(write("old", 0..4).await, Ok(4), "a replay");
        assert!(write("new", 0..4).await.unwrap_err().cause().message.contains("refusing to overwrite"));
        assert_eq!(write("copy", 2..6).await, Ok(6), "a failover");

        let write_only = Config(config(&[&own[..], &[("aws.access.key.id", "sink")]].concat()));
        let mut task = testing::open(&ObjectSink::S3, write_only);
        task.put(batch_with_topic_id(records(&["t"], 6..8), None)).await.unwrap();
        let error = task.put(batch_with_topic_id(records(&["t"], 0..2), None)).await.unwrap_err();
        assert!(error.cause().message.contains("t+0+0000000000.json, which may exist"), "{error}");
    });
}
