//! Delayed delivery with forwarded records, open transactions, rejections and few file descriptors.

use ottla_client::{ConsumerRecord, RangeReader};
use ottla_env::task::Runtime;
use ottla_testkit::process::{Program, Server};

use super::*;

/// All records of `orders`, including those of aborted transactions.
async fn uncommitted(node: &Node) -> Vec<ConsumerRecord> {
    let (reader, partition) = (RangeReader::new(node.admin().await.cluster()), TopicPartition::new("orders", 0));
    reader.read(&partition, 0..i64::MAX, 32 << 20, |_| true).await.unwrap().records
}

fn doctor_reports(node: &Node, check: &str) {
    let report = attempt(node, "doctor -o json").stdout;
    assert!(report.contains(check), "{report}");
}

#[test]
fn a_forwarded_record_waits_and_replaces_nothing() {
    with_small_node(&[], |node| async move {
        node.create("orders", &[]).await;
        run(&node, "delay create orders");
        let producer = node.producer(&[]).await;
        send(&producer, Some("u"), "first", &format!("at={} id=x", time::wall_clock_ms())).await;
        delivered(&node, 1).await;
        send(&producer, Some("u"), "second", "after=1h id=x").await;
        send(&producer, Some("other"), "", "cancel=x").await;
        producer.flush().await;
        let admin = node.admin().await;
        let checkpoint = async || admin.group_offsets("ottla-delay-orders").await.unwrap().pop_first().unwrap().1;
        assert!(checkpoint().await.metadata.contains(r#""version":1"#));
        let first = uncommitted(&node).await.remove(0);
        let own = first.headers.iter().map(|(name, value)| (str::from_utf8(name).unwrap(), value.as_deref()));
        let mut headers: Vec<_> = own.chain([("ottla-deliver-after", Some(&b"10m"[..]))]).collect();
        headers.sort();
        node.produce(ProducerRecord::new("orders.later", b"first").with_key(b"u").with_headers(&headers))
            .await
            .unwrap();
        let status = until(&node, "all records are read", |status| status["unread"] == 0).await;
        let counts = ["waiting", "delivered", "canceled", "unmatched_cancellations"].map(|name| status[name].as_u64());
        assert_eq!(counts, [2, 1, 0, 1].map(Some));
        assert!(checkpoint().await.metadata.contains(r#""version":2"#));
        doctor_reports(&node, "delay-unmatched-cancellations");
        assert!(run(&node, "topic alter orders.later -p 2").contains("keys now map to other partitions"));
    });
}

#[test]
fn rejected_records_do_not_repeat_their_neighbors() {
    with_small_node(&[], |node| async move {
        node.create("orders", &STRICT).await;
        run(&node, "delay create orders --standalone --default-delay 0");
        run(&node, "topic alter orders.later --set max.message.bytes=100000");
        let producer = node.producer(&[]).await;
        let large: String = (0..250).map(|_| random::next_u64().to_string()).collect();
        for (key, value) in [(None, "no key"), (Some("k"), &large), (Some("k"), "last")] {
            for _ in 0..10 {
                send(&producer, Some("k"), &"v".repeat(1000), "").await;
            }
            send(&producer, key, value, "").await;
        }
        producer.flush().await;
        run(&node, "delay resume orders");
        let status = until(&node, "the deliveries", |status| status["delivered"] == 31).await;
        let records = uncommitted(&node).await;
        assert_eq!((records.len(), status["dead_letters"].as_u64()), (31, Some(2)));
        assert!(Some(records[30].timestamp_ms) >= status["latest"]["dead_letter_ms"].as_i64());
        doctor_reports(&node, "delay-dead-letters");
    });
}

#[test]
#[ignore = "deep: waits until a record is 10 s late"]
fn an_open_transaction_is_reported() {
    with_small_node(&[], |node| async move {
        node.create("orders", &[]).await;
        run(&node, "delay create orders --default-delay 0");
        let open = node.producer(&[("transactional.id", "open")]).await;
        open.init_transactions().await.and_then(|()| open.begin_transaction()).unwrap();
        send(&open, None, "aborted", "").await;
        open.flush().await;
        run(&node, "produce orders.later hidden");
        until(&node, "the lag", |status| status["late_ms"].as_i64() > Some(12_000)).await;
        doctor_reports(&node, "open transaction in orders.later-0 at offset 0");
        open.abort_transaction().await.unwrap();
        until(&node, "the recovery", |status| status["late_deliveries"] == 1 && status["problems"][0].is_null()).await;
        doctor_reports(&node, "delay-late");
    });
}

#[test]
#[ignore = "deep: runs 120 waiting partitions"]
fn partitions_beyond_the_connection_limit_are_delivered() {
    Runtime::new(2).unwrap().block_on(async {
        let server = Server::new(Program::Ottla(binary()), &SMALL).await.unwrap();
        let mut node = Node { server: server.with_limits(&[("-n", 1024)]) };
        node.server.start().await.unwrap();
        run(&node, "topic create orders -p 120");
        run(&node, "delay create orders --default-delay 0");
        let producer = node.producer(&[]).await;
        for partition in 0..120 {
            drop(producer.send(ProducerRecord::new("orders.later", b"v").with_partition(partition)).await.unwrap());
        }
        until(&node, "the deliveries", |status| status["delivered"] == 120).await;
        assert!(node.server.log().contains("delay_connections_shared"));
    });
}
