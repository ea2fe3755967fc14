//! Delayed delivery in a node and in standalone servers, through the command line.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[path = "delay/clients.rs"]
mod clients;
#[path = "delay/problems.rs"]
mod problems;

use std::process::{Child, Command};

use ottla_client::admin::{ConfigChange, ConfigResource, OffsetSpec};
use ottla_client::{ErrorCode, OffsetAndMetadata, Producer, ProducerRecord, TopicPartition};
use ottla_env::{random, time};
use serde_json::Value;

use crate::support::{Node, Ran, binary, eventually, http, ottla, with_node};

/// Each internal partition costs a directory and a coordinator.
const SMALL: [(&str, &str); 2] = [("offsets.topic.num.partitions", "1"), ("transaction.state.log.num.partitions", "1")];

fn with_small_node<F: Future<Output = ()>>(properties: &[(&str, &str)], scenario: impl FnOnce(Node) -> F) {
    with_node(&[&SMALL, properties].concat(), scenario);
}

fn attempt(node: &Node, words: &str) -> Ran {
    ottla(words.split(' ').chain(["-b", &node.server.address().to_string()]))
}

fn run(node: &Node, words: &str) -> String {
    let ran = attempt(node, words);
    assert_eq!(ran.code, Some(0), "{words}\n{}", ran.stderr);
    ran.stdout + &ran.stderr
}

fn fails(node: &Node, words: &str, reason: &str) {
    let ran = attempt(node, words);
    assert!(ran.code == Some(1) && ran.stderr.contains(reason), "{words}\n{}", ran.stderr);
}

/// Waits until the status of `orders` meets a condition.
async fn until(node: &Node, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
    let (admin, mut status) = (node.admin().await, Value::Null);
    eventually(what, async || {
        let next = serde_json::json!(ottla_delay::status::describe(&admin, "orders").await.ok());
        if next != status {
            println!("{next}");
        }
        status = next;
        holds(&status)
    })
    .await;
    status
}

/// Waits until `orders` has this many committed records, and returns their values.
async fn delivered(node: &Node, count: usize) -> Vec<String> {
    until(node, "the delivery", |status| status["delivered"].as_u64() >= Some(count as u64)).await;
    let values = run(node, &format!("consume orders --from-beginning -n {count} --timeout 120"));
    values.lines().take(count).map(str::to_owned).collect()
}

/// Sends a record to `orders.later`. `headers` omits their common prefix: `after=1s id=a`.
async fn send(producer: &Producer, key: Option<&str>, value: &str, headers: &str) {
    let pairs = headers.split(' ').filter_map(|header| header.split_once('='));
    let pairs: Vec<_> = pairs.map(|(name, value)| (format!("ottla-deliver-{name}"), value)).collect();
    let headers: Vec<_> = pairs.iter().map(|(name, value)| (name.as_str(), Some(value.as_bytes()))).collect();
    // Delays must not depend on the producer's clock.
    let record = ProducerRecord::new("orders.later", value.as_bytes()).with_timestamp_ms(1);
    drop(producer.send(ProducerRecord { key: key.map(str::as_bytes), headers: &headers, ..record }).await.unwrap());
}

/// A standalone server, which is killed when it is dropped.
struct Standalone(Child);

impl Standalone {
    fn start(node: &Node, topics: &str) -> Self {
        let words =
            format!("delay server --topic {topics} --set listeners=http://127.0.0.1:0 -b {}", node.server.address());
        Self(Command::new(binary()).args(words.split(' ')).args(["--log-level", "error"]).spawn().unwrap())
    }
}

impl Drop for Standalone {
    fn drop(&mut self) {
        // It has already exited if this fails.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[test]
fn records_are_delivered_canceled_and_replaced() {
    with_small_node(&[("ottla.http.listener", "127.0.0.1:0")], |node| async move {
        node.create("orders", &[]).await;
        run(&node, "delay create orders --default-delay 400ms");
        fails(&node, "delay create orders --default-delay 1s", "cannot be changed");
        let (producer, began) = (node.producer(&[("linger.ms", "20000")]).await, time::wall_clock_ms());
        for (key, value, headers) in [
            ("a", "default", ""),
            ("b", "replaced", "after=1h id=x"),
            ("c", "canceled", "after=0 id=x"),
            ("d", "waits", "after=1h id=x"),
            ("b", "replacement", "after=300 id=x"),
            ("c", "", "cancel=x"),
        ] {
            send(&producer, Some(key), value, headers).await;
        }
        producer.flush().await;
        assert_eq!(delivered(&node, 2).await, ["replacement", "default"]);
        assert_eq!(node.offset("orders", OffsetSpec::Timestamp(began + 300)).await, 0, "no record is early");
        let first = run(&node, "consume orders --from-beginning -n 1 --print-key --print-headers");
        assert!(first.contains("ottla-deliver-id") && first.contains("b\t"), "{first}");
        assert!(run(&node, "topic explain orders").contains("Waiting: 1, the next one until"));
        let console = http::address(&node).unwrap();
        assert_eq!(http::get(console, "/api/delays").await.json()[0]["canceled"], 2);
        let metric = "ottla_delay_waiting_records{topic=\"orders\",partition=\"0\"} 1";
        eventually("the metric", async || http::get(console, "/metrics").await.body.contains(metric)).await;

        let totals = ["orders", "orders.later"].map(|topic| (topic.to_owned(), 2));
        node.admin().await.create_partitions(&totals.into()).await.unwrap();
        run(&node, "produce orders.later added --partition 1");
        assert!(run(&node, "consume orders -p 1 --from-beginning -n 1 --timeout 120").starts_with("added"));

        assert!(run(&node, "group explain ottla-delay-orders").contains("stores the checkpoints"));
        let change = [("ottla.delay.topics".to_owned(), ConfigChange::Set("other".to_owned()))];
        let refusal = node.admin().await.alter_configs(&ConfigResource::Broker(Some(1)), &change, false).await;
        assert!(refusal.unwrap_err().to_string().contains("single broker"));
        run(&node, "delay pause orders --yes");
        until(&node, "the pause", |status| status["paused"] == true).await;
        run(&node, "delay create orders");
        assert!(run(&node, "delay describe orders").contains("delivery is paused"));
        run(&node, "delay resume orders");
        until(&node, "the end of the pause", |status| status["paused"] == false).await;

        fails(&node, "delay delete orders --yes", "--force");
        run(&node, "delay delete orders --yes --force");
        fails(&node, "delay pause orders --yes", "is not in the cluster's ottla.delay.topics");
    });
}

/// Requires the compacted topic `orders` with a size limit of 2000 bytes, and its waiting topic.
async fn reject_records(node: &Node) {
    run(node, "topic alter orders.later --set max.message.bytes=100000");
    let producer = node.producer(&[("linger.ms", "20000"), ("batch.size", "90000")]).await;
    let noise = |words| (0..words).map(|_| random::next_u64().to_string()).collect::<String>();
    let (large, too_large_for_dead_letters, compressible) = (noise(400), noise(2000), "3".repeat(9000));
    for (key, value, headers) in [
        (Some("a"), "1", "after=0"),
        (Some("b"), "bad header", "after=soon"),
        (None, "no key", "after=0"),
        (Some("c"), "2", "after=0"),
        (Some("d"), &large, "after=0 id=x"),
        (Some("e"), &too_large_for_dead_letters, "after=0"),
        (Some("f"), &compressible, "after=0"),
    ] {
        send(&producer, key, value, headers).await;
    }
    producer.flush().await;
    assert_eq!(delivered(node, 3).await, ["1", "2", &compressible]);
    let causes = run(node, "redrive orders.later.dlq");
    for expected in ["`soon`", "INVALID_RECORD", "MESSAGE_TOO_LARGE", "4 records would be written"] {
        assert!(causes.contains(expected), "{causes}");
    }
    run(node, "topic alter orders --set max.message.bytes=100000");
    run(node, "produce orders.later newer -k d -H ottla-deliver-after=1h -H ottla-deliver-id=x");
    run(node, "redrive orders.later.dlq --cause MESSAGE_TOO_LARGE --execute");
    assert_eq!(delivered(node, 5).await[3..], [large, too_large_for_dead_letters]);
    until(node, "the newer record still waits", |status| status["waiting"] == 1 && status["canceled"] == 0).await;
}

const STRICT: [(&str, &str); 2] = [("cleanup.policy", "compact"), ("max.message.bytes", "2000")];

#[test]
fn invalid_and_rejected_records_block_nothing() {
    with_small_node(&[], |node| async move {
        node.create("orders", &STRICT).await;
        run(&node, "delay create orders");
        reject_records(&node).await;
        run(&node, "topic alter orders.later.dlq --set cleanup.policy=compact");
        run(&node, "produce orders.later accepted-nowhere");
        until(&node, "the loss is reported", |status| status["lost"] == 1).await;
        run(&node, "topic delete orders.later.dlq --yes");
        run(&node, "produce orders.later no-header");
        until(&node, "the dead-letter topic is created again", |status| status["dead_letters"] == 5).await;
    });
}

/// Properties of a producer that writes a single batch of up to 99 MB when it is flushed.
const ONE_BATCH: [(&str, &str); 5] = [
    ("compression.type", "zstd"),
    ("batch.size", "99000000"),
    ("linger.ms", "20000"),
    ("max.request.size", "99000000"),
    ("buffer.memory", "199000000"),
];

#[test]
fn a_waiting_topic_rejects_a_batch_that_delivery_cannot_read() {
    with_small_node(&[], |node| async move {
        node.create("orders", &[]).await;
        node.create("other.later", &[]).await;
        run(&node, "delay create orders --default-delay 0");
        let (producer, large) = (node.producer(&ONE_BATCH).await, vec![b'x'; 65 << 20]);
        for (topic, code) in [("orders.later", Some(ErrorCode::MessageTooLarge)), ("other.later", None)] {
            let sent = producer.send(ProducerRecord::new(topic, &large)).await.unwrap();
            producer.flush().await;
            assert_eq!(sent.await.err().and_then(|error| error.code()), code, "{topic}");
        }
        assert_eq!(node.offset("orders.later", OffsetSpec::Latest).await, 0);
    });
}

#[test]
fn the_records_of_a_stored_batch_that_delivery_cannot_read_become_dead_letters() {
    with_small_node(&[], |node| async move {
        node.create("orders", &[("compression.type", "zstd"), ("max.message.bytes", "50000000")]).await;
        run(&node, "delay create orders --default-delay 0");
        // Without the append time, the broker accepts the batch as Apache Kafka does.
        run(&node, "topic alter orders.later --set message.timestamp.type=CreateTime");
        let (producer, large) = (node.producer(&ONE_BATCH).await, "x".repeat(33 << 20));
        for batch in [&["before"][..], &[&large, "small", &large], &["after"]] {
            for value in batch {
                send(&producer, None, value, "").await;
            }
            producer.flush().await;
        }
        assert_eq!(delivered(&node, 2).await, ["before", "after"]);
        until(&node, "each record is a dead letter", |status| status["dead_letters"] == 3 && status["lost"] == 0).await;
        let planned = run(&node, "redrive orders.later.dlq -X max.request.size=99000000");
        assert!(planned.contains("3 records would be written"), "{planned}");
    });
}

#[test]
fn records_beyond_the_memory_limit_survive_kills() {
    with_small_node(&[("ottla.delay.memory.max.bytes", "4096")], |mut node| async move {
        node.create("orders", &[]).await;
        run(&node, "delay create orders");
        let producer =
            node.producer(&[("linger.ms", "20000"), ("batch.size", "90000"), ("compression.type", "lz4")]).await;
        for n in (0..400).rev() {
            let (key, delay_ms) = (n.to_string(), if n < 300 { n * 5 } else { 3_600_000 });
            send(&producer, Some(&key), &key, &format!("after={delay_ms} id=x")).await;
        }
        for n in (0..300).step_by(3) {
            send(&producer, Some(&n.to_string()), "", "cancel=x").await;
        }
        producer.flush().await;
        for count in [1, 80] {
            until(&node, "some deliveries", |status| status["delivered"].as_u64() >= Some(count)).await;
            node.server.kill_and_restart().await;
        }
        let expected: Vec<_> = (0..300).filter(|n| n % 3 != 0).map(|n| n.to_string()).collect();
        assert_eq!(delivered(&node, 200).await, expected);
        let status = until(&node, "the rest waits", |status| status["waiting"] == 100).await;
        assert!(status["overflow"].as_u64() > Some(50) && status["delivered"] == 200, "{status}");
    });
}

#[test]
fn only_an_administrator_connects_a_waiting_topic() {
    let authorizer = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    with_small_node(&authorizer, |node| async move {
        node.create("orders", &[]).await;
        node.create("payments", &[]).await;
        run(&node, "delay create orders --default-delay 0");
        run(&node, "acl add * all orders");
        run(&node, "acl add * write orders --deny");
        run(&node, "produce orders.later denied");
        let status =
            until(&node, "the problem", |status| status["problems"].to_string().contains("AUTHORIZATION")).await;
        assert!(status["dead_letters"] == 0 && status["waiting"] == 1, "{status}");
        run(&node, "acl remove * write orders --deny");

        node.create("audit.later", &[]).await;
        run(&node, "acl add * read audit.later");
        run(&node, "acl add * all cluster");
        run(&node, "acl add * alter cluster --deny");
        fails(&node, "delay create payments", "CLUSTER_AUTHORIZATION_FAILED");
        run(&node, "delay create payments --standalone --default-delay 0");
        fails(&node, "delay resume payments", "CLUSTER_AUTHORIZATION_FAILED");
        run(&node, "produce payments.later unlisted");
        run(&node, "produce orders.later listed -H ottla-deliver-after=500");
        assert_eq!(delivered(&node, 2).await, ["denied", "listed"]);
        assert_eq!(node.offset("payments", OffsetSpec::Latest).await, 0);

        let (admin, offsets) =
            (node.admin().await, [(TopicPartition::new("audit.later", 0), OffsetAndMetadata::new(1))].into());
        admin.alter_group_offsets("reader", &offsets).await.unwrap();
        let denied = admin.alter_group_offsets("ottla-delay-audit", &offsets).await.unwrap_err();
        assert_eq!(denied.code(), Some(ErrorCode::TopicAuthorizationFailed));
    });
}

#[test]
fn deleted_records_and_checkpoints_are_reported() {
    with_small_node(&[], |node| async move {
        node.create("orders", &[]).await;
        node.create("early", &[]).await;
        node.create("early.later", &[]).await;
        run(&node, "produce early.later forwarded -H ottla-deliver-after=1h");
        fails(&node, "delay create early", "their producers' timestamps");

        run(&node, "delay create orders --standalone");
        run(&node, "produce orders.later old -H ottla-deliver-after=0");
        let admin = node.admin().await;
        admin.delete_group("ottla-delay-orders").await.unwrap();
        fails(&node, "delay resume orders", "the checkpoint is missing");
        fails(&node, "delay create orders", "--due-since");
        let create = format!("delay create orders --standalone --due-since {}", time::wall_clock_ms());
        fails(&node, &create, "the original --default-delay");
        run(&node, &format!("{create} --default-delay none --max-delay 31d"));
        run(&node, "produce orders.later new -H ottla-deliver-after=0");
        let server = Standalone::start(&node, "orders");
        assert_eq!(delivered(&node, 1).await, ["new"]);
        drop(server);

        run(&node, "produce orders.later deleted kept -H ottla-deliver-after=0");
        admin.delete_records(&[(TopicPartition::new("orders.later", 0), 3)].into()).await.unwrap();
        run(&node, "topic alter orders.later --set retention.ms=1d");
        run(&node, "delay resume orders");
        assert_eq!(delivered(&node, 2).await, ["new", "kept"]);
        let described = run(&node, "delay describe orders");
        assert!(described.contains("Lost: up to") && described.contains("has retention.ms=86400000"), "{described}");
    });
}
