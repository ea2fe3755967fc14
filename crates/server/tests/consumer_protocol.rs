//! Consumers of the client crate with `group.protocol=consumer` (KIP-848) against a running broker: of Ottla, and of
//! Apache Kafka.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_client::{Consumer, ErrorCode, ProducerRecord};
use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::task::{self, Runtime};
use ottla_env::time;
use ottla_testkit::process::Program;

use crate::kafka;
use crate::support::{Node, binary, eventually};

const PARTITIONS: i32 = 6;
const WAIT: Duration = Duration::from_millis(20);
/// Quick heartbeats and assignments.
const PROPERTIES: &[(&str, &str)] = &[
    ("offsets.topic.replication.factor", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.consumer.heartbeat.interval.ms", "200"),
    ("group.consumer.min.heartbeat.interval.ms", "200"),
    ("group.consumer.session.timeout.ms", "6000"),
    ("group.consumer.min.session.timeout.ms", "6000"),
    ("group.consumer.migration.policy", "bidirectional"),
];

/// The consumer protocol, from the start of each partition.
const NEW: &[(&str, &str)] = &[("group.protocol", "consumer"), ("auto.offset.reset", "earliest")];
/// The classic protocol.
const OLD: &[(&str, &str)] = &[
    ("partition.assignment.strategy", "cooperative-sticky"),
    ("heartbeat.interval.ms", "200"),
    ("auto.offset.reset", "earliest"),
];

async fn member(node: &Node, group: &str, properties: &[(&str, &str)]) -> Consumer {
    let mut consumer = node.consumer(group, properties).await;
    consumer.subscribe(["t"]).unwrap();
    consumer
}

/// Polls all consumers until they share the partitions, each with `share` of them. Returns the values that they read.
async fn share_evenly(consumers: &mut [&mut Consumer], share: usize) -> Vec<String> {
    let mut values = Vec::new();
    eventually("the members share the partitions", async || {
        for consumer in consumers.iter_mut() {
            let records = consumer.poll(WAIT).await.unwrap();
            values.extend(records.into_iter().map(|r| String::from_utf8(r.value.unwrap().to_vec()).unwrap()));
        }
        let all: BTreeSet<_> = consumers.iter().flat_map(|consumer| consumer.assignment()).collect();
        all.len() == PARTITIONS as usize && consumers.iter().all(|consumer| consumer.assignment().len() == share)
    })
    .await;
    values
}

async fn write(node: &Node, values: std::ops::Range<i32>) {
    let producer = node.producer(&[]).await;
    for n in values {
        let text = n.to_string();
        let record = ProducerRecord::new("t", text.as_bytes()).with_partition(n % PARTITIONS);
        producer.send(record).await.unwrap().wait().await.unwrap();
    }
}

/// Polls until the consumers have read so many values.
async fn read(consumers: &mut [&mut Consumer], values: &mut Vec<String>, count: usize) {
    eventually("the records arrive", async || {
        for consumer in consumers.iter_mut() {
            let records = consumer.poll(WAIT).await.unwrap();
            values.extend(records.into_iter().map(|r| String::from_utf8(r.value.unwrap().to_vec()).unwrap()));
        }
        values.len() >= count
    })
    .await;
}

/// No record is lost or read twice while members come, leave and change their protocol.
async fn members_come_and_go(node: &Node) {
    let group = "moving";
    let mut first = member(node, group, OLD).await;
    write(node, 0..60).await;
    let mut values = share_evenly(&mut [&mut first], 6).await;
    let mut second = member(node, group, NEW).await;
    values.extend(share_evenly(&mut [&mut first, &mut second], 3).await);
    write(node, 60..120).await;
    read(&mut [&mut first, &mut second], &mut values, 120).await;
    let mut third = member(node, group, NEW).await;
    values.extend(share_evenly(&mut [&mut first, &mut second, &mut third], 2).await);
    first.close().await.unwrap();
    values.extend(share_evenly(&mut [&mut second, &mut third], 3).await);
    write(node, 120..180).await;
    read(&mut [&mut second, &mut third], &mut values, 180).await;
    second.close().await.unwrap();
    values.extend(share_evenly(&mut [&mut third], 6).await);
    third.close().await.unwrap();
    let mut numbers: Vec<i32> = values.iter().map(|value| value.parse().unwrap()).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, (0..180).collect::<Vec<_>>());
}

async fn a_static_member_keeps_its_partitions(node: &Node) {
    let named = |name: &'static str| [NEW, &[("group.instance.id", name)]].concat();
    let (mut a, mut b) = (member(node, "static", &named("a")).await, member(node, "static", &named("b")).await);
    share_evenly(&mut [&mut a, &mut b], 3).await;
    let before = a.assignment();
    let mut usurper = member(node, "static", &named("a")).await;
    let refused = usurper.poll(TEST_TIMEOUT).await.unwrap_err();
    assert_eq!(refused.code(), Some(ErrorCode::UnreleasedInstanceId), "{refused}");
    drop(usurper);
    a.close().await.unwrap();
    let mut again = member(node, "static", &named("a")).await;
    eventually("the member is back", async || {
        b.poll(WAIT).await.unwrap();
        again.poll(WAIT).await.unwrap();
        again.assignment() == before
    })
    .await;
    assert_eq!(b.assignment().len(), 3);
}

async fn the_broker_evaluates_regular_expressions(node: &Node) {
    node.create("log-a", &[]).await;
    node.create("blog-a", &[]).await;
    let mut consumer = node.consumer("regex", NEW).await;
    consumer.subscribe_regex("log-.*").unwrap();
    eventually("the topic is found", async || {
        consumer.poll(WAIT).await.unwrap();
        consumer.assignment().iter().map(|tp| &*tp.topic).eq(["log-a"])
    })
    .await;
    node.produce(ProducerRecord::new("log-a", b"line")).await.unwrap();
    assert_eq!(consumer.recv().await.unwrap().value.unwrap(), "line");
    consumer.subscribe_regex("log-(").unwrap();
    let refused = loop {
        if let Err(error) = consumer.poll(WAIT).await {
            break error;
        }
    };
    assert_eq!(refused.code(), Some(ErrorCode::InvalidRegularExpression), "{refused}");
}

/// A stopped member is replaced after its session. Its partitions are read from the last commit on.
async fn a_member_that_vanishes_is_replaced(node: &Node) {
    let (mut gone, mut stays) = (member(node, "crash", NEW).await, member(node, "crash", NEW).await);
    share_evenly(&mut [&mut gone, &mut stays], 3).await;
    gone.commit().await.unwrap();
    drop(gone);
    share_evenly(&mut [&mut stays], 6).await;
    stays.commit().await.unwrap();
    let committed = stays.group_metadata().unwrap();
    assert!(committed.generation > 0 && !committed.member_id.is_empty(), "{committed:?}");
    let offsets = node.admin().await.group_offsets("crash").await.unwrap();
    assert_eq!(offsets.len(), PARTITIONS as usize);
}

async fn scenarios(program: Program) {
    let node = Node::start_program(program, PROPERTIES).await;
    node.try_create("t", Some(PARTITIONS), &[]).await.unwrap();
    members_come_and_go(&node).await;
    a_static_member_keeps_its_partitions(&node).await;
    the_broker_evaluates_regular_expressions(&node).await;
    a_member_that_vanishes_is_replaced(&node).await;
}

#[test]
fn consumers_of_both_protocols_share_a_topic() {
    Runtime::new(2).unwrap().block_on(scenarios(Program::Ottla(binary())));
}

/// Kafka's own consumer joins ours, reads, and leaves.
#[test]
#[ignore = "deep: starts a JVM"]
fn consumers_of_java_and_rust_share_a_group() {
    let Some(tools) = kafka::Tools::found("a group with consumers of Java and Rust") else { return };
    Runtime::new(2).unwrap().block_on(async {
        let node = Node::start(PROPERTIES).await;
        node.try_create("t", Some(PARTITIONS), &[]).await.unwrap();
        let mut ours = member(&node, "mixed", NEW).await;
        share_evenly(&mut [&mut ours], 6).await;
        let address = node.server.address().to_string();
        let java = task::thread("java", move || {
            let args = "--topic t --group mixed --max-messages 3 --consumer-property group.protocol=consumer";
            let args: Vec<&str> = args.split(' ').chain(["--bootstrap-server", &address]).collect();
            tools.run("org.apache.kafka.tools.consumer.ConsoleConsumer", &args);
        });
        let mut has = async |count: usize| {
            let shared = async {
                while ours.assignment().len() != count {
                    ours.poll(WAIT).await.unwrap();
                }
            };
            time::timeout(TEST_TIMEOUT, shared).await.expect("the partitions are shared");
        };
        has(3).await;
        write(&node, 0..12).await;
        // The other consumer has read three records, and leaves.
        has(6).await;
        java.unwrap().join().unwrap();
    });
}

#[test]
#[ignore = "deep: starts a JVM"]
fn consumers_of_both_protocols_share_a_topic_of_apache_kafka() {
    if let Some(home) = kafka::server("the consumer protocol against Kafka's coordinator") {
        Runtime::new(2).unwrap().block_on(scenarios(Program::Kafka(home)));
    }
}
