//! `ottla redrive`: dead letters go back to their topics, each once.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::time::Duration;

use ottla_client::{Producer, ProducerRecord, TopicPartition};
use ottla_env::time::Instant;

use crate::support::{Node, eventually, ottla, with_node};

fn redrive(node: &Node, words: &str) -> String {
    let server = ["redrive".to_owned(), "--bootstrap-server".to_owned(), node.server.address().to_string()];
    let ran = ottla([&server[..], &words.split(' ').map(str::to_owned).collect::<Vec<_>>()].concat());
    assert_eq!(ran.code, Some(0), "{words}\n{}", ran.stderr);
    ran.stdout + &ran.stderr
}

/// Values of `orders` with the names of their headers.
async fn orders(node: &Node, count: usize) -> Vec<(String, Vec<String>)> {
    let mut consumer = node.consumer("", &[("isolation.level", "read_committed")]).await;
    let partition = TopicPartition::new("orders", 0);
    consumer.assign([partition.clone()]);
    consumer.seek(&partition, 0).unwrap();
    let mut found = Vec::new();
    eventually("all records", async || {
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        found.extend(consumer.poll(Duration::from_millis(50)).await.unwrap().iter().map(|record| {
            let headers = record.headers.iter().map(|(name, _)| text(name)).collect();
            (record.value.as_deref().map(text).unwrap_or_default(), headers)
        }));
        found.len() >= count
    })
    .await;
    found
}

#[test]
fn dead_letters_return_to_their_topic_once() {
    with_node(&[], |node| async move {
        node.create("orders", &[]).await;
        node.create("dlq.orders", &[]).await;
        node.produce(ProducerRecord::new("orders", b"first")).await.unwrap();
        let header = |name, value: &'static str| (name, Some(value.as_bytes()));
        let of_connector = [
            header("own", "x"),
            header("__connect.errors.topic", "orders"),
            header("__connect.errors.partition", "0"),
            header("__connect.errors.offset", "7"),
            header("__connect.errors.exception.message", "no such column"),
        ];
        // A share group names the record and does not copy it.
        let of_share_group = [
            header("__dlq.errors.topic", "orders"),
            header("__dlq.errors.partition", "0"),
            header("__dlq.errors.offset", "0"),
            header("__dlq.errors.message", "Offset rejected by client."),
        ];
        node.produce(ProducerRecord::new("dlq.orders", b"second").with_headers(&of_connector)).await.unwrap();
        let reference = ProducerRecord { value: None, ..ProducerRecord::new("dlq.orders", b"") };
        node.produce(reference.with_headers(&of_share_group)).await.unwrap();

        let counted = redrive(&node, "dlq.orders");
        assert!(counted.contains("no such column") && counted.contains("2 records would be written"), "{counted}");
        assert!(redrive(&node, "dlq.orders --cause column").contains("1 record would be written"));
        assert!(redrive(&node, "dlq.orders --execute").contains("2 records written"));
        assert!(redrive(&node, "dlq.orders --execute").contains("0 records written"));
        let found = orders(&node, 3).await;
        let named =
            |value: &str, headers: &[&str]| (value.to_owned(), headers.iter().map(|h| (*h).to_owned()).collect());
        assert_eq!(found, [named("first", &[]), named("second", &["own"]), named("first", &[])]);
        assert!(redrive(&node, "dlq.orders --from-beginning --origin payments").contains("0 records would be written"));
    });
}

#[test]
fn headers_do_not_choose_topics_in_a_cluster_with_acls() {
    let properties = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
    ];
    with_node(&properties, |node| async move {
        node.create("orders", &[]).await;
        node.create("copies", &[]).await;
        node.produce(ProducerRecord::new("orders", b"first")).await.unwrap();
        for (topic, source) in [("dlq.sink", "connect"), ("dlq.shared", "dlq"), ("dlq.orders", "connect")] {
            create_with_letter(&node, topic, source).await;
        }
        for words in ["dlq.sink", "dlq.shared", "dlq.shared --to copies"] {
            let ran = ottla(format!("redrive {words} --execute -b {}", node.server.address()).split(' '));
            assert!(ran.code == Some(1) && ran.stderr.contains("the option `origin`"), "{words}: {}", ran.stderr);
        }
        for words in
            ["dlq.sink --origin orders", "dlq.sink --to copies --from-beginning", "dlq.shared --origin *", "dlq.orders"]
        {
            assert!(redrive(&node, &format!("{words} --execute")).contains("1 record written"), "{words}");
        }
        let values: Vec<_> = orders(&node, 4).await.into_iter().map(|(value, _)| value).collect();
        assert_eq!(values, ["first", "dlq.sink", "dlq.shared", "dlq.orders"]);
    });
}

#[test]
fn headers_are_trusted_in_a_cluster_without_acls() {
    with_node(&[], |node| async move {
        node.create("orders", &[]).await;
        create_with_letter(&node, "failures", "connect").await;
        assert!(redrive(&node, "failures --execute").contains("1 record written"));
    });
}

#[test]
fn letters_without_a_destination_are_not_counted_and_a_missing_topic_is_named() {
    with_node(&[], |node| async move {
        create_with_letter(&node, "failures", "connect").await;
        node.produce(ProducerRecord::new("failures", b"no headers")).await.unwrap();
        let counted = redrive(&node, "failures");
        assert!(counted.contains("1 record would be written"), "{counted}");
        let written = redrive(&node, "failures --origin orders --execute");
        assert!(written.contains("warning: topic orders does not exist"), "{written}");
    });
}

/// Creates a topic with a dead letter that names the first record of `orders`. Its value is the name of the topic.
async fn create_with_letter(node: &Node, topic: &str, source: &str) {
    node.create(topic, &[]).await;
    let names = ["topic", "partition", "offset"].map(|name| format!("__{source}.errors.{name}"));
    let values = ["orders", "0", "0"].map(|value| Some(value.as_bytes()));
    let headers: Vec<_> = names.iter().map(String::as_str).zip(values).collect();
    node.produce(ProducerRecord::new(topic, topic.as_bytes()).with_headers(&headers)).await.unwrap();
}

/// Sends a letter for an offset of `orders`, with the headers of Apache Kafka's share groups (`dlq`) or of `connect`.
async fn send_letter(producer: &Producer, letter: ProducerRecord<'_>, source: &str, offset: i64) {
    let (names, offset) =
        (["topic", "partition", "offset"].map(|name| format!("__{source}.errors.{name}")), offset.to_string());
    let values = ["orders", "0", &offset].map(|value| Some(value.as_bytes()));
    let headers: Vec<_> = names.iter().map(String::as_str).zip(values).collect();
    drop(producer.send(letter.with_headers(&headers)).await.unwrap());
}

#[test]
fn letters_without_a_topic_id_send_neither_markers_nor_other_records() {
    with_node(&[], |node| async move {
        node.create("orders", &[]).await;
        node.create("dlq.orders", &[("retention.ms", "-1")]).await;
        let large = "x".repeat(1_600_000);
        let properties = [("transactional.id", "p"), ("compression.type", "gzip"), ("max.request.size", "2000000")];
        let producer = node.producer(&properties).await;
        producer.init_transactions().await.and_then(|()| producer.begin_transaction()).unwrap();
        drop(producer.send(ProducerRecord::new("orders", large.as_bytes())).await.unwrap());
        let reference = || ProducerRecord { value: None, ..ProducerRecord::new("dlq.orders", b"") };
        for (letter, offset) in [
            (reference(), 0),
            (ProducerRecord::new("dlq.orders", &[0; 6]).with_key(&[0, 0, 0, 1]), 1),
            (reference().with_timestamp_ms(1), 0),
            (ProducerRecord::new("dlq.orders", b"refund"), 0),
        ] {
            send_letter(&producer, letter, "dlq", offset).await;
        }
        producer.commit_transaction().await.unwrap();
        let words = "redrive dlq.orders --execute -X linger.ms=1 -X max.poll.records=9";
        let ran = ottla(format!("{words} -b {}", node.server.address()).split(' '));
        for expected in
            ["matched only by offset", "it is a transaction marker", "newer than the dead letter", "2 records written"]
        {
            assert!(ran.code == Some(1) && ran.stderr.contains(expected), "{}", ran.stderr);
        }
        assert!(orders(&node, 3).await.iter().map(|(value, _)| value).eq([&large, &large, "refund"]));
    });
}

#[test]
#[ignore = "deep: a benchmark"]
fn rates_of_share_group_and_connect_letters() {
    [1, 10].into_iter().for_each(measure_rates);
}

/// Prints the rates if one in `step` source records has a letter.
fn measure_rates(step: i64) {
    const LETTERS: i64 = 10_000;
    with_node(&[], |node| async move {
        node.create("orders", &[]).await;
        let (producer, value) = (node.producer(&[]).await, [b'v'; 100]);
        for _ in 0..LETTERS * step {
            drop(producer.send(ProducerRecord::new("orders", &value)).await.unwrap());
        }
        let mut rates = Vec::new();
        for source in ["connect", "dlq"] {
            node.create(source, &[]).await;
            // The first run creates the internal topics.
            redrive(&node, &format!("{source} --execute"));
            for n in 0..LETTERS {
                send_letter(&producer, ProducerRecord::new(source, &value), source, n * step).await;
            }
            producer.flush().await;
            let began = Instant::now();
            let told = redrive(&node, &format!("{source} --execute"));
            rates.push(LETTERS as f64 / began.elapsed().as_secs_f64());
            assert!(told.contains(&LETTERS.to_string()) && !told.contains("because"), "{told}");
        }
        println!(
            "1 in {step}, letters/s: Connect {:.0}, share group {:.0}, ratio {:.2}",
            rates[0],
            rates[1],
            rates[1] / rates[0]
        );
    });
}
