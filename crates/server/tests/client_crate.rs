//! The client crate as an application uses it: its examples, on an ordinary tokio runtime.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::time::Duration;

use ottla_client::{Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord, TopicPartition};
use ottla_env::polling::TEST_TIMEOUT;
use ottla_testkit::process::Program;

use crate::kafka;
use crate::support::{Node, binary, eventually, with_node};

#[allow(dead_code, unreachable_pub, reason = "`main` and its arguments are for `cargo run --example`")]
#[path = "../../client/examples/consume_group.rs"]
mod consume_group;
#[allow(dead_code, unreachable_pub, reason = "`main` and its arguments are for `cargo run --example`")]
#[path = "../../client/examples/produce.rs"]
mod produce;
#[allow(dead_code, unreachable_pub, reason = "`main` and its arguments are for `cargo run --example`")]
#[path = "../../client/examples/share_consumer.rs"]
mod share_consumer;
#[allow(dead_code, unreachable_pub, reason = "`main` and its arguments are for `cargo run --example`")]
#[path = "../../client/examples/transaction.rs"]
mod transaction;

const SILENCE: Duration = Duration::from_secs(5);

/// Share groups and transactions need their internal topics on a single node.
const PROPERTIES: &[(&str, &str)] = &[
    ("offsets.topic.replication.factor", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
];

async fn examples(program: Program) {
    let mut node = Node::start_program(program, PROPERTIES).await;
    node.server.ready().await;
    let server = node.server.address().to_string();
    for topic in ["orders", "invoices", "queue"] {
        node.create(topic, &[]).await;
    }
    produce::run(&server, "orders").await.unwrap();
    let mut count = 0;
    eventually("the coordinator has loaded the group", async || {
        count += consume_group::run(&server, "orders", "readers", SILENCE).await.unwrap();
        count > 0
    })
    .await;
    assert_eq!(count, 10);
    assert_eq!(
        consume_group::run(&server, "orders", "readers", SILENCE).await.unwrap(),
        0,
        "the offsets are committed"
    );

    transaction::run(&server, "orders", "invoices", SILENCE).await.unwrap();
    transaction::run(&server, "orders", "invoices", SILENCE).await.unwrap();
    assert_eq!(
        consume_group::run(&server, "invoices", "clerks", SILENCE).await.unwrap(),
        10,
        "each order has one invoice"
    );

    share_group(&node, &server).await;
    node.server.stop().await.unwrap();
}

async fn share_group(node: &Node, server: &str) {
    produce::run(server, "queue").await.unwrap();
    node.produce(ProducerRecord::new("queue", b"\xff")).await.unwrap();
    // The first member creates the group, which begins at the end.
    assert_eq!(share_consumer::run(server, "queue", "workers", SILENCE).await.unwrap(), 0);
    let (admin, partition) = (node.admin().await, TopicPartition::new("queue", 0));
    admin.alter_share_group_offsets("workers", &[(partition, 0)].into()).await.unwrap();
    let mut count = 0;
    eventually("all records are delivered", async || {
        count += share_consumer::run(server, "queue", "workers", SILENCE).await.unwrap();
        count >= 11
    })
    .await;
    assert_eq!(count, 11, "each record is delivered once");
}

fn on_tokio(work: impl Future<Output = ()>) {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work);
}

#[test]
fn the_examples_run_on_an_ordinary_tokio_runtime() {
    on_tokio(examples(Program::Ottla(binary())));
}

#[test]
#[ignore = "deep: starts a JVM"]
fn the_examples_run_against_apache_kafka() {
    if let Some(home) = kafka::server("the examples of the client crate") {
        on_tokio(examples(Program::Kafka(home)));
    }
}

#[test]
fn clients_of_one_handle_create_only_their_own_topics() {
    with_node(&[("auto.create.topics.enable", "true")], |node| async move {
        let admin = node.admin().await;
        let exists = async |name: &str| admin.list_topics().await.unwrap().iter().any(|topic| *topic.name == *name);
        let producer = Producer::with_cluster(ProducerConfig::default(), admin.cluster().clone()).unwrap();
        let write = async |topic| producer.send(ProducerRecord::new(topic, b"v")).await.unwrap().wait().await.unwrap();
        write("deleted").await;
        admin.delete_topics(&["deleted".to_owned()]).await.unwrap();
        eventually("the deletion", async || !exists("deleted").await).await;
        write("written").await;
        let config = ConsumerConfig { allow_auto_create_topics: true, ..ConsumerConfig::default() };
        let mut consumer = Consumer::with_cluster(config, admin.cluster().clone());
        consumer.assign([TopicPartition::new("read", 0)]);
        eventually("the consumer's topic", async || {
            consumer.poll(Duration::from_millis(50)).await.unwrap();
            exists("read").await
        })
        .await;
        assert!(!exists("deleted").await);
    });
}

#[test]
fn a_consumer_learns_the_end_of_an_idle_partition_that_it_gets_back() {
    with_node(&[], |node| async move {
        node.create("t", &[]).await;
        let (mut consumer, partition) =
            (node.consumer("", &[("fetch.max.wait.ms", "20")]).await, TopicPartition::new("t", 0));
        for _ in 0..3 {
            let identity = consumer.topic_identity(&partition).map(|(cluster, topic)| (cluster.to_owned(), topic));
            consumer.assign([]);
            consumer.assign([partition.clone()]);
            consumer.seek(&partition, 0).unwrap();
            if let Some((cluster, topic)) = identity {
                consumer.expect_topic(&partition, &cluster, topic);
            }
            eventually("the end offset", async || {
                consumer.poll(Duration::from_millis(100)).await.unwrap();
                consumer.high_watermark(&partition) == Some(0)
            })
            .await;
        }
    });
}

#[test]
fn a_member_starts_at_its_own_offsets_and_leaves_when_it_is_dropped() {
    let properties = [("group.initial.rebalance.delay.ms", "0"), ("offsets.topic.num.partitions", "1")];
    with_node(&properties, |node| async move {
        node.create("t", &[]).await;
        node.fill("t", 5, 1).await;
        for (protocol, further) in [("classic", ("session.timeout.ms", "600000")), ("consumer", ("client.id", "a"))] {
            let properties = [("group.protocol", protocol), ("auto.offset.reset", "earliest"), further];
            let (mut consumer, mut calls) = (node.consumer(protocol, &properties).await, 0);
            consumer.on_assign(move |partitions| {
                calls += 1;
                let offsets =
                    partitions.into_iter().map(|partition| (partition, if calls == 2 { -1 } else { 3 })).collect();
                std::future::ready(if calls == 1 { Err("no database") } else { Ok(offsets) })
            });
            consumer.subscribe(["t"]).unwrap();
            assert!(consumer.recv().await.unwrap_err().to_string().contains("no database"));
            assert!(consumer.recv().await.unwrap_err().to_string().contains("-1 is not an offset"));
            assert_eq!(consumer.recv().await.unwrap().offset, 3);
            drop(consumer);
            let mut successor = node.consumer(protocol, &properties).await;
            successor.subscribe(["t"]).unwrap();
            let has_record = async || !successor.poll(Duration::from_millis(50)).await.unwrap().is_empty();
            crate::support::BEFORE_DEFAULTS.until("the successor reads", has_record).await;
        }
    });
}

#[test]
fn closing_with_a_timeout_commits_the_finished_records() {
    with_node(&[("group.initial.rebalance.delay.ms", "0"), ("offsets.topic.num.partitions", "1")], |node| async move {
        node.create("t", &[]).await;
        node.fill("t", 2, 1).await;
        let properties = [("auto.offset.reset", "earliest"), ("auto.commit.interval.ms", "3600000")];
        let mut consumer = node.consumer("g", &properties).await;
        consumer.subscribe(["t"]).unwrap();
        consumer.recv_tracked().await.unwrap().1.finish();
        let _in_progress = consumer.recv_tracked().await.unwrap();
        consumer.close_within(Duration::from_secs(8)).await.unwrap();
        let mut successor = node.consumer("g", &properties).await;
        successor.subscribe(["t"]).unwrap();
        assert_eq!(successor.recv().await.unwrap().offset, 1);
    });
}

#[test]
fn closing_without_a_broker_ends_at_the_timeout() {
    with_node(&[("group.initial.rebalance.delay.ms", "0")], |mut node| async move {
        node.create("t", &[]).await;
        node.fill("t", 1, 1).await;
        let mut consumer = node.consumer("g", &[("auto.offset.reset", "earliest")]).await;
        consumer.subscribe(["t"]).unwrap();
        consumer.recv().await.unwrap();
        node.server.kill().unwrap();
        let error = consumer.close_within(Duration::from_millis(100)).await.unwrap_err();
        assert!(error.to_string().contains("closing the consumer"), "{error}");
    });
}

#[test]
fn a_running_member_reads_an_added_partition_from_its_beginning() {
    with_node(&[("group.initial.rebalance.delay.ms", "0"), ("offsets.topic.num.partitions", "1")], |node| async move {
        node.create("t", &[]).await;
        node.fill("t", 1, 1).await;
        let mut consumer = node.consumer("g", &[("auto.offset.reset", "latest"), ("metadata.max.age.ms", "100")]).await;
        consumer.subscribe(["t"]).unwrap();
        eventually("the start at the end", async || {
            assert!(consumer.poll(Duration::from_millis(50)).await.unwrap().is_empty());
            consumer.position(&TopicPartition::new("t", 0)) == Some(1)
        })
        .await;
        let altered =
            crate::support::ottla(["topic", "alter", "t", "-p", "2", "-b", &node.server.address().to_string()]);
        assert_eq!(altered.code, Some(0), "{}", altered.stderr);
        node.produce(ProducerRecord { partition: Some(1), ..ProducerRecord::new("t", b"added") }).await.unwrap();
        let record = ottla_env::time::timeout(crate::support::PATIENCE, consumer.recv()).await.unwrap().unwrap();
        assert_eq!((record.partition, record.offset), (1, 0));
    });
}

#[test]
fn a_consumer_skips_no_record_of_a_recreated_topic() {
    with_node(&[], |node| async move {
        for reset in ["earliest", "latest", "none"] {
            node.create(reset, &[]).await;
            node.fill(reset, 2, 1).await;
            let properties = [("auto.offset.reset", reset), ("allow.auto.create.topics", "false")];
            let (mut consumer, partition) = (node.consumer("", &properties).await, TopicPartition::new(reset, 0));
            consumer.assign([partition.clone()]);
            consumer.seek(&partition, 1).unwrap();
            assert_eq!(consumer.recv().await.unwrap().offset, 1);
            consumer.seek_to_beginning(&partition).unwrap();
            // After this seek, the responses of the fetch session omit the idle partition.
            consumer.seek(&partition, 2).unwrap();
            eventually("the topic ID is confirmed", async || {
                consumer.poll(Duration::from_millis(50)).await.unwrap();
                consumer.topic_identity(&partition).is_some()
            })
            .await;
            node.admin().await.delete_topics(&[reset.to_owned()]).await.unwrap();
            node.create(reset, &[]).await;
            node.fill(reset, 5, 1).await;
            if reset == "none" {
                assert!(matches!(consumer.recv().await, Err(ottla_client::Error::NoOffset { offset: 2, .. })));
                consumer.seek_to_beginning(&partition).unwrap();
            }
            assert_eq!(consumer.recv().await.unwrap().offset, 0, "{reset}");
        }
    });
}

#[test]
fn a_subscriber_that_starts_at_the_end_skips_no_record_of_a_recreated_topic() {
    with_node(PROPERTIES, |node| async move {
        node.create("t", &[]).await;
        let properties =
            [("group.protocol", "consumer"), ("auto.offset.reset", "latest"), ("allow.auto.create.topics", "false")];
        let (mut consumer, partition) = (node.consumer("g", &properties).await, TopicPartition::new("t", 0));
        consumer.subscribe(["t"]).unwrap();
        eventually("the first fetch", async || {
            consumer.poll(Duration::from_millis(50)).await.unwrap();
            consumer.high_watermark(&partition).is_some()
        })
        .await;
        node.admin().await.delete_topics(&["t".to_owned()]).await.unwrap();
        eventually("the revocation", async || {
            consumer.poll(Duration::from_millis(50)).await.unwrap();
            consumer.assignment().is_empty()
        })
        .await;
        node.create("t", &[]).await;
        node.fill("t", 5, 1).await;
        let first = consumer.poll(TEST_TIMEOUT).await.unwrap();
        assert_eq!(first.first().map(|record| record.offset), Some(0));
    });
}

#[test]
fn a_commit_does_not_apply_to_a_recreated_topic() {
    commit_after_recreation(false);
    commit_after_recreation(true);
}

fn commit_after_recreation(is_reassigned: bool) {
    with_node(PROPERTIES, move |node| async move {
        node.create("t", &[]).await;
        node.fill("t", 2, 1).await;
        let properties = [("auto.offset.reset", "earliest"), ("allow.auto.create.topics", "false")];
        let (mut consumer, partition) = (node.consumer("g", &properties).await, [TopicPartition::new("t", 0)]);
        consumer.assign(partition.clone());
        consumer.recv().await.unwrap();
        if is_reassigned {
            // The topic ID also applies after a rebalance has taken the partition away and returned it.
            consumer.assign([]);
            consumer.assign(partition.clone());
            consumer.seek(&partition[0], 1).unwrap();
            consumer.recall_topic(&partition[0]);
        }
        consumer.commit().await.unwrap();
        assert_eq!(consumer.committed(&partition).await.unwrap()[&partition[0]].offset, 1);
        node.admin().await.delete_topics(&["t".to_owned()]).await.unwrap();
        node.create("t", &[]).await;
        eventually("the offset is deleted", async || consumer.committed(&partition).await.unwrap().is_empty()).await;
        consumer.commit().await.unwrap();
        let producer = crate::transactions::transactional(&node, "x").await;
        producer.begin_transaction().unwrap();
        let offsets = [(partition[0].clone(), ottla_client::OffsetAndMetadata::new(1))].into();
        let group = consumer.group_metadata().unwrap();
        producer.send_offsets_by_topic_id(&offsets, &group, consumer.topic_ids()).await.unwrap_err();
        producer.abort_transaction().await.unwrap();
        assert!(consumer.committed(&partition).await.unwrap().is_empty());
    });
}

#[test]
fn a_rewind_skips_no_record_of_a_recreated_topic() {
    with_node(&[], |node| async move {
        node.create("t", &[]).await;
        node.fill("t", 3, 1).await;
        let properties = [("auto.offset.reset", "earliest"), ("allow.auto.create.topics", "false")];
        let (mut consumer, partition) = (node.consumer("", &properties).await, TopicPartition::new("t", 0));
        consumer.assign([partition.clone()]);
        while consumer.recv().await.unwrap().offset < 2 {}
        node.admin().await.delete_topics(&["t".to_owned()]).await.unwrap();
        node.create("t", &[]).await;
        node.fill("t", 5, 1).await;
        consumer.seek(&partition, 2).unwrap();
        consumer.cluster().refresh(ottla_client::cluster::Topics::Used, false).await.unwrap();
        consumer.seek(&partition, 2).unwrap();
        assert_eq!(consumer.recv().await.unwrap().offset, 0);
    });
}
