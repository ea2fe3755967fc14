//! Workers that share their connectors.

use std::collections::BTreeSet;

use ottla_client::admin::NewTopic;
use ottla_client::{ProducerRecord, TopicPartition};
use ottla_connect_worker::runtime::{Mode, Worker};
use ottla_env::{fs, time};
use serde_json::json;

use crate::support::{Node, config, eventually, get, is_in_state, send, with_configured_node, with_node};

async fn worker(node: &Node) -> Worker {
    worker_with_topic(node, "connect-configs").await
}

async fn worker_with_topic(node: &Node, config_topic: &str) -> Worker {
    let properties = [
        ("group.id", "workers"),
        ("config.storage.topic", config_topic),
        ("offset.storage.topic", "connect-offsets"),
        ("status.storage.topic", "connect-status"),
        ("heartbeat.interval.ms", "100"),
    ];
    node.worker(Mode::Distributed, &properties).await
}

/// The workers that run a connector and its tasks.
async fn workers_of(worker: &Worker, name: &str) -> BTreeSet<String> {
    let status = get(worker.address(), &format!("/connectors/{name}/status")).await.body;
    let tasks = status["tasks"].as_array().cloned().unwrap_or_default();
    let units = tasks.into_iter().chain([status["connector"].clone()]);
    units.map(|unit| unit["worker_id"].as_str().unwrap_or_default().to_owned()).collect()
}

#[test]
fn workers_divide_connectors_and_take_over_those_of_a_worker_that_has_gone() {
    with_node(|node| async move {
        let (input, output) = (node.path("in.txt"), node.path("out.txt"));
        fs::write_atomically(&input, "a\n").unwrap();
        let first = worker(&node).await;
        let source = config(&[("connector.class", "FileStreamSource"), ("file", &input), ("topic", "lines")]);
        let created = send(first.address(), "POST /connectors", &json!({ "name": "source", "config": source })).await;
        assert_eq!(created.status, 201, "{created:?}");
        is_in_state(first.address(), "source", "RUNNING", 1).await;
        let second = worker(&node).await;
        // Every worker takes changes.
        let sink = config(&[("connector.class", "FileStreamSink"), ("file", &output), ("topics", "lines")]);
        let created = send(second.address(), "POST /connectors", &json!({ "name": "sink", "config": sink })).await;
        assert_eq!(created.status, 201, "{created:?}");
        for worker in [&first, &second] {
            is_in_state(worker.address(), "sink", "RUNNING", 1).await;
        }
        eventually("both workers have something to do", async || {
            let mut workers = workers_of(&first, "source").await;
            workers.extend(workers_of(&first, "sink").await);
            workers.len() == 2
        })
        .await;
        let written = async || fs::read_to_string(&output).unwrap_or_default();
        eventually("the first line is written", async || written().await == "a\n").await;
        eventually("the position is stored", async || {
            get(second.address(), "/connectors/source/offsets").await.body["offsets"][0]["offset"]["position"] == 2
        })
        .await;

        first.stop().await;
        // The second worker may have the file open, so the file is not replaced.
        fs::File::open_rw(&input).unwrap().write_all_at(b"b\n", 2).unwrap();
        eventually("the second line is written", async || written().await == "a\nb\n").await;
        is_in_state(second.address(), "source", "RUNNING", 1).await;
        assert_eq!(workers_of(&second, "source").await, [second.address().to_string()].into());
        second.stop().await;
        assert_eq!(node.values("lines").await, ["a", "b"]);
    });
}

/// Waits until a worker is unhealthy with a message that contains all these texts.
async fn is_unhealthy(worker: &Worker, texts: &[&str]) {
    eventually("the worker is unhealthy", async || {
        let health = get(worker.address(), "/health").await;
        health.status == 500 && texts.iter().all(|text| health.text.contains(text))
    })
    .await;
}

#[test]
fn a_worker_with_different_or_deleted_topics_is_unhealthy_and_rejects_changes() {
    with_node(|node| async move {
        let sink =
            json!({ "connector.class": "FileStreamSink", "file": node.path("out"), "topics": "t", "tasks.max": "2" });
        let first = worker(&node).await;
        assert_eq!(send(first.address(), "PUT /connectors/a/config", &sink).await.status, 201);
        is_in_state(first.address(), "a", "RUNNING", 2).await;

        let other = worker_with_topic(&node, "other-configs").await;
        is_unhealthy(&other, &["connect-configs", "other-configs"]).await;
        assert_eq!(send(other.address(), "PUT /connectors/b/config", &sink).await.status, 500);
        is_in_state(first.address(), "a", "RUNNING", 2).await;
        assert_eq!(get(first.address(), "/health").await.status, 200);
        other.stop().await;

        let (admin, topics) = (node.admin().await, ["connect-configs", "connect-offsets", "connect-status"]);
        admin.delete_topics(&topics.map(str::to_owned)).await.unwrap();
        is_unhealthy(&first, &topics).await;
        let refused = send(first.address(), "PUT /connectors/b/config", &sink).await;
        assert!(refused.text.contains("were deleted: connect-configs"), "{refused:?}");
        first.stop().await;
        let view = admin.cluster().refresh(ottla_client::cluster::Topics::All, false).await.unwrap();
        assert!(topics.iter().all(|name| view.topic(name).is_none_or(|topic| topic.partitions.is_empty())));
    });
}

#[test]
fn tasks_move_while_the_status_topic_cannot_be_read_to_its_end() {
    with_node(|node| async move {
        node.create("t", 1).await;
        let (first, second) = (worker(&node).await, worker(&node).await);
        for name in ["a", "b"] {
            let sink = json!({ "connector.class": "FileStreamSink", "file": node.path(name), "topics": "t" });
            assert_eq!(send(first.address(), &format!("PUT /connectors/{name}/config"), &sink).await.status, 201);
            is_in_state(first.address(), name, "RUNNING", 1).await;
        }
        let owner = async |name| {
            get(first.address(), &format!("/connectors/{name}/status")).await.body["tasks"][0]["worker_id"].clone()
        };
        eventually("each worker has a task", async || owner("a").await != owner("b").await).await;

        // An open transaction blocks the readers of its partition.
        let producer = node.producer(&[("transactional.id", "open"), ("transaction.timeout.ms", "600000")]).await;
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        let record = ProducerRecord { topic: "connect-status", key: Some(b"open"), ..ProducerRecord::default() };
        producer.send(record).await.unwrap().wait().await.unwrap();

        second.stop().await;
        node.produce("t", &["x"]).await;
        let is_written = |name| fs::read_to_string(node.path(name)).unwrap_or_default() == "x\n";
        eventually("both tasks run", async || is_written("a") && is_written("b")).await;
        producer.abort_transaction().await.unwrap();
        first.stop().await;
    });
}

#[test]
fn a_worker_keeps_its_lease_in_a_rebalance_while_the_config_topic_is_offline() {
    let disks = tempfile::tempdir().unwrap();
    let dirs = ["a", "b"].map(|name| disks.path().join(name));
    let list = dirs.each_ref().map(|dir| dir.display().to_string()).join(",");
    let properties = [
        ("log.dirs", list.as_str()),
        ("replica.high.watermark.checkpoint.interval.ms", "50"),
        ("offsets.topic.num.partitions", "1"),
    ];
    with_configured_node(&properties, |node| async move {
        let admin = node.admin().await;
        admin.group_offsets("workers").await.unwrap();
        // As the second partition, it is placed in the second directory.
        let configs = config(&[("cleanup.policy", "compact")]);
        let topic = NewTopic { name: "configs".into(), partitions: Some(1), configs, ..NewTopic::default() };
        admin.create_topic_if_missing(topic, false).await.unwrap();
        eventually("the config topic is placed", async || fs::exists(dirs[1].join("configs-0"))).await;
        let properties = [
            ("group.id", "workers"),
            ("config.storage.topic", "configs"),
            ("offset.storage.topic", "offsets"),
            ("status.storage.topic", "statuses"),
            ("heartbeat.interval.ms", "500"),
            ("rebalance.timeout.ms", "6000"),
        ];
        let first = node.worker(Mode::Distributed, &properties).await;
        let second = node.worker(Mode::Distributed, &properties).await;
        assert!(fs::exists(dirs[0].join("__consumer_offsets-0")) && fs::exists(dirs[1].join("configs-0")));
        let source = json!({ "connector.class": "FileStreamSource", "file": node.path("in"), "topic": "t" });
        assert_eq!(send(first.address(), "PUT /connectors/a/config", &source).await.status, 201);
        is_in_state(first.address(), "a", "RUNNING", 1).await;
        fs::rename(&dirs[1], dirs[1].with_extension("gone")).unwrap();
        let is_offline =
            async || admin.describe_topics(&["configs".to_owned()]).await.unwrap()[0].partitions[0].leader < 0;
        eventually("the config topic is offline", is_offline).await;

        second.stop().await;
        let began = time::Instant::now();
        while began.elapsed().as_secs() < 10 {
            let health = get(first.address(), "/health").await;
            assert_eq!(health.status, 200, "{health:?}");
            time::sleep(std::time::Duration::from_millis(100)).await;
        }
    });
}

#[test]
fn a_restarted_worker_adds_replicas_only_to_topics_that_a_worker_has_reduced() {
    with_configured_node(&[("offsets.topic.num.partitions", "1")], |node| async move {
        let admin = node.admin().await;
        let configs = config(&[("cleanup.policy", "compact")]);
        let foreign = NewTopic { name: "offsets".into(), partitions: Some(1), configs, ..NewTopic::default() };
        admin.create_topic_if_missing(foreign, false).await.unwrap();
        let properties = [
            ("group.id", "workers"),
            ("config.storage.topic", "configs"),
            ("config.storage.replication.factor", "2"),
            ("offset.storage.topic", "offsets"),
            ("offset.storage.replication.factor", "2"),
            ("status.storage.topic", "statuses"),
            ("status.storage.replication.factor", "2"),
            ("status.storage.partitions", "1"),
        ];
        node.worker(Mode::Distributed, &properties).await.stop().await;
        let has_replicas = async |topic: &str, expected: &[i32]| {
            eventually(&format!("{topic} is on {expected:?}"), async || {
                let described = admin.describe_topics(&[topic.to_owned()]).await.unwrap();
                described[0].partitions.first().is_some_and(|partition| partition.replicas == expected)
            })
            .await;
        };
        has_replicas("configs", &[1]).await;

        let _second = node.server.add_broker(2, &[]).await;
        let at = TopicPartition::new("statuses", 0);
        let moved = admin.alter_partition_reassignments(&[(at.clone(), Some(vec![2]))].into()).await.unwrap();
        assert!(moved[&at].is_ok(), "{moved:?}");
        has_replicas("statuses", &[2]).await;

        let worker = node.worker(Mode::Distributed, &properties).await;
        // The status topic is checked last, and a tombstone follows each decision.
        eventually("the worker has checked its topics", async || {
            let records = node.records("statuses").await;
            records.iter().filter(|record| record.value.is_none()).count() >= 2
        })
        .await;
        let records = node.records("statuses").await;
        let keys = BTreeSet::from_iter(records.iter().filter_map(|record| record.key.as_deref()));
        assert_eq!(keys, [&b"ottla-reduced-topic-configs"[..], &b"ottla-reduced-topic-statuses"[..]].into());
        has_replicas("configs", &[1, 2]).await;
        has_replicas("offsets", &[1]).await;
        has_replicas("statuses", &[2]).await;
        worker.stop().await;
    });
}

/// A worker of Apache Kafka 4.4 also gives up, with exit status 2.
#[test]
fn a_worker_does_not_start_without_a_broker() {
    let runtime = ottla_env::task::Runtime::new(2).unwrap();
    let silent = runtime.block_on(ottla_env::net::TcpListener::bind(([127, 0, 0, 1], 0).into())).unwrap();
    let address = silent.local_addr().unwrap().to_string();
    let properties = [
        ("bootstrap.servers", &*address),
        ("group.id", "g"),
        ("config.storage.topic", "c"),
        ("offset.storage.topic", "o"),
        ("status.storage.topic", "s"),
        ("request.timeout.ms", "200"),
        ("default.api.timeout.ms", "400"),
        ("socket.connection.setup.timeout.ms", "200"),
    ];
    let start = ottla_connect_worker::runtime::start(crate::support::options(Mode::Distributed, &properties));
    let error = runtime.block_on(Box::pin(start)).map(drop).unwrap_err();
    assert!(error.to_string().contains(&address), "{error}");
}
