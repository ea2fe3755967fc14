//! A node over several disks, of which one after the other fails.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use ottla_client::{OffsetAndMetadata, ProducerRecord, TopicPartition};
use ottla_env::fs;
use ottla_env::task::Runtime;
use support::service::rest_group_status;
use support::{Node, eventually, ottla};

const PARTITIONS: i32 = 4;

async fn leaderless(node: &Node) -> Vec<i32> {
    let topics = node.admin().await.describe_topics(&["t".to_owned()]).await.unwrap();
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    partitions.filter(|p| p.leader < 0).map(|p| p.partition).collect()
}

/// Produces to a partition that is served, however slow the machine is.
async fn produce(node: &Node, partition: i32) -> i64 {
    node.produce(ProducerRecord::new("t", b"x").with_partition(partition)).await.unwrap().offset
}

/// Produces to a partition that may not be served.
async fn try_produce(node: &Node, partition: i32) -> Result<i64, ottla_client::Error> {
    let patience = [("linger.ms", "0"), ("delivery.timeout.ms", "2000"), ("request.timeout.ms", "1000")];
    let producer = node.producer(&patience).await;
    let sent = producer.send(ProducerRecord::new("t", b"x").with_partition(partition)).await?;
    Ok(sent.wait().await?.offset)
}

fn run(node: &Node, words: &str) -> (Option<i32>, String) {
    let ran = ottla(format!("{words} -b {}", node.server.address()).split(' '));
    (ran.code, ran.stdout + &ran.stderr)
}

/// An offline partition must not look like an empty one.
async fn check_reports(node: &Node, online: i32) {
    for (words, expected_code, expected) in [
        ("consume t --timeout 0.2", 1, "no leader for t-"),
        ("group explain g -X default.api.timeout.ms=3000", 0, "the lag is incomplete"),
        ("group describe g -X default.api.timeout.ms=3000", 0, "(2 partitions unavailable)"),
    ] {
        let (code, text) = run(node, words);
        assert!(code == Some(expected_code) && text.contains(expected), "{words}: {text}");
    }
    assert_eq!(run(node, &format!("consume t -p {online} --timeout 0.2")).0, Some(0));
    let (_, described) = run(node, "group describe g -ojson -X default.api.timeout.ms=3000");
    assert!(described.replace(' ', "").contains(r#""is_lag_partial":true"#), "{described}");
    if cfg!(feature = "rest-proxy") {
        assert_eq!(rest_group_status(node, "g/lag-summary").await, 503);
        assert_eq!(rest_group_status(node, &format!("g/lags/t/partitions/{online}")).await, 200);
    }
    let admin = node.admin().await;
    let topic = ottla_admin::report::topics(&admin).await.unwrap().into_iter().find(|t| t.name == "t").unwrap();
    assert_eq!((topic.records, topic.size_bytes), (None, None));
}

#[test]
fn a_failed_disk_goes_alone_and_the_last_one_stops_the_node() {
    let disks = tempfile::tempdir().unwrap();
    let [a, b, gone] = ["a", "b", "gone"].map(|name| disks.path().join(name));
    let dirs = format!("{},{}", a.display(), b.display());
    // High watermarks are written often, so that the disks are looked at.
    let properties = [("log.dirs", &*dirs), ("replica.high.watermark.checkpoint.interval.ms", "50")];
    Runtime::new(2).unwrap().block_on(async {
        let mut node = Node::start(&properties).await;
        node.try_create("t", Some(PARTITIONS), &[]).await.unwrap();
        let (in_b, in_a): (Vec<i32>, Vec<i32>) =
            (0..PARTITIONS).partition(|index| fs::exists(b.join(format!("t-{index}"))));
        assert_eq!((in_a.len(), in_b.len()), (2, 2));
        for partition in 0..PARTITIONS {
            assert_eq!(produce(&node, partition).await, 0);
        }

        fs::rename(&b, &gone).unwrap();
        eventually("its partitions have no leader", async || leaderless(&node).await == in_b).await;
        for partition in &in_b {
            assert!(try_produce(&node, *partition).await.is_err());
        }
        for partition in &in_a {
            assert_eq!(produce(&node, *partition).await, 1, "the other disk serves on");
        }

        // The offsets topic is created now, on the remaining disk.
        let offsets = (0..PARTITIONS).map(|p| (TopicPartition::new("t", p), OffsetAndMetadata::new(0))).collect();
        node.admin().await.alter_group_offsets("g", &offsets).await.unwrap();
        check_reports(&node, in_a[0]).await;

        // Back after a restart, and nothing was lost.
        assert!(node.server.stop().await.unwrap().success());
        fs::rename(&gone, &b).unwrap();
        node.server.start().await.unwrap();
        eventually("everything is led again", async || leaderless(&node).await.is_empty()).await;
        assert_eq!(produce(&node, in_b[1]).await, 1);

        // A disk that cannot be used at the start: a file stands in its place.
        node.server.stop().await.unwrap();
        fs::rename(&b, &gone).unwrap();
        fs::write_atomically(&b, b"no directory").unwrap();
        node.server.start().await.unwrap();
        assert_eq!(produce(&node, in_a[0]).await, 2);
        eventually("its partitions have no leader", async || leaderless(&node).await == in_b).await;

        let producer = node.producer(&[("linger.ms", "0")]).await;
        fs::rename(&a, disks.path().join("gone too")).unwrap();
        let sent = producer.send(ProducerRecord::new("t", b"x").with_partition(in_a[1])).await;
        let status = node.server.ended().await.unwrap();
        assert_eq!(status.code(), Some(3), "{}", node.server.log_tail());
        let log = node.server.log();
        assert!(log.contains("because of a fatal error"), "{log}");
        drop(sent);
    });
}
