//! A node with more partitions than descriptors.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]
#![cfg(target_os = "linux")]

use crate::support;

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ottla_client::ProducerRecord;
use ottla_env::fs;
use ottla_env::net::TcpStream;
use ottla_env::task::Runtime;
use ottla_env::time::Instant;
use ottla_testkit::process::{Program, Server};
use support::{Node, binary, eventually, http};

const TOPICS: usize = 3;
/// Of each topic: more in all than there are descriptors. By hand it was five topics of 2,000.
const PARTITIONS: i32 = 500;
const ROUNDS: usize = 2;
/// What is bounded on most systems unless somebody changed it.
const DESCRIPTORS: usize = 1_024;

/// Longest scrape of 10,000 partitions.
const SCRAPE_MAX: Duration = Duration::from_millis(50);
/// On a slow machine a scrape may take this share of the time of [`format_lines`].
const SCRAPE_MAX_SHARE: f64 = 2.0 / 3.0;
const SCRAPE_LINES: usize = 160_000;
/// The fastest of so many scrapes counts, because others use the machine meanwhile.
const SCRAPES: usize = 30;
/// Each partition has more than 100 bytes of metrics.
const SCRAPE_BYTES_MIN: usize = 1_000_000;

/// The node's program, with a lower limit of descriptors.
fn limited(dir: &Path) -> PathBuf {
    let script = dir.join("limited");
    let lines = format!("#!/bin/sh\nulimit -n {DESCRIPTORS}\nexec {} \"$@\"\n", binary().display());
    fs::write_atomically(&script, lines).unwrap();
    let made = std::process::Command::new("chmod").arg("+x").arg(&script).status().unwrap();
    assert!(made.success());
    script
}

fn open_descriptors(node: &Node) -> usize {
    fs::read_dir(format!("/proc/{}/fd", node.server.id().unwrap())).unwrap().len()
}

#[test]
fn segments_borrow_the_descriptors_of_clients_and_return_them() {
    Runtime::new(2).unwrap().block_on(async {
        // Of 512 descriptors, segments have 176, and may borrow 120 of the 160 for clients.
        let server = Server::new(Program::Ottla(binary()), &[]).await.unwrap().with_limits(&[("-n", 512)]);
        let mut node = Node { server };
        node.server.start().await.unwrap();
        node.try_create("t", Some(220), &[]).await.unwrap();
        let producer = node.producer(&[]).await;
        let append_to_all = async |offset| {
            let mut deliveries = Vec::new();
            for partition in 0..220 {
                deliveries.push(producer.send(ProducerRecord::new("t", b"x").with_partition(partition)).await.unwrap());
            }
            for delivery in deliveries {
                assert_eq!(delivery.wait().await.unwrap().offset, offset);
            }
        };
        let open_segments = || {
            let listed = std::process::Command::new("ls")
                .args(["-l", &format!("/proc/{}/fd", node.server.id().unwrap())])
                .output();
            let listed = String::from_utf8(listed.unwrap().stdout).unwrap();
            listed.lines().filter(|line| line.contains("/t-") && line.ends_with(".log")).count()
        };
        append_to_all(0).await;
        assert_eq!(open_segments(), 220);

        let mut clients = Vec::new();
        for _ in 0..140 {
            clients.push(crate::multiplied::connect(&node).await);
        }
        eventually("segments return the descriptors", async || open_segments() <= 176).await;
        append_to_all(1).await;
    });
}

#[test]
#[ignore = "deep: more than a thousand partitions"]
fn more_partitions_than_descriptors_are_written_in_turn() {
    let dir = tempfile::tempdir().unwrap();
    let program = Program::Ottla(limited(dir.path()));
    Runtime::new(2).unwrap().block_on(async {
        let mut node = Node::start_program(program, &[]).await;
        let begun = Instant::now();
        for topic in 0..TOPICS {
            node.try_create(&format!("t{topic}"), Some(PARTITIONS), &[]).await.unwrap();
        }
        println!("created within {} ms", begun.elapsed().as_millis());
        let begun = Instant::now();
        let producer = node.producer(&[("linger.ms", "20"), ("delivery.timeout.ms", "120000")]).await;
        for round in 0..ROUNDS {
            let mut deliveries = Vec::new();
            for partition in 0..PARTITIONS {
                for topic in 0..TOPICS {
                    let topic = format!("t{topic}");
                    let record = ProducerRecord::new(&topic, b"x").with_partition(partition);
                    deliveries.push(producer.send(record).await.unwrap());
                }
            }
            for delivery in deliveries {
                assert_eq!(delivery.wait().await.unwrap().offset, round as i64);
            }
            assert!(open_descriptors(&node) < DESCRIPTORS, "{}", open_descriptors(&node));
        }
        println!("written within {} ms", begun.elapsed().as_millis());
        // There is room for others.
        assert_eq!(node.admin().await.describe_cluster().await.unwrap().brokers.len(), 1);
        let begun = Instant::now();
        assert!(node.server.stop().await.unwrap().success());
        println!("stopped within {} ms", begun.elapsed().as_millis());
        let begun = Instant::now();
        node.server.start().await.unwrap();
        let record = ProducerRecord::new("t0", b"x").with_partition(7);
        assert_eq!(node.produce(record).await.unwrap().offset, ROUNDS as i64);
        println!("started, and wrote, within {} ms", begun.elapsed().as_millis());
    });
}

/// The time in which this machine formats as many lines as a scrape has.
fn format_lines() -> Duration {
    let (begun, mut text) = (Instant::now(), String::new());
    for line in 0..SCRAPE_LINES {
        let (topic, partition) = (line % 10, line % 1_000);
        writeln!(text, r#"kafka_log_log_size{{topic="t{topic}",partition="{partition}"}} {line}"#).unwrap();
    }
    begun.elapsed()
}

/// The time from the request for the metrics to their last byte. The bytes are dropped: copies would count as well.
async fn scrape(address: SocketAddr) -> Duration {
    let (stream, mut piece, mut bytes) = (TcpStream::connect(address).await.unwrap(), vec![0; 1 << 16], 0);
    let request = format!("GET /metrics HTTP/1.1\r\nConnection: close\r\nHost: {address}\r\n\r\n");
    let begun = Instant::now();
    stream.write_all(request.as_bytes()).await.unwrap();
    while let count @ 1.. = stream.read(&mut piece).await.unwrap() {
        bytes += count;
    }
    assert!(bytes > SCRAPE_BYTES_MIN, "{bytes} bytes are not the metrics of all partitions");
    begun.elapsed()
}

#[test]
#[ignore = "deep: ten thousand partitions"]
fn a_scrape_of_ten_thousand_partitions_is_fast() {
    let Some(release) = std::env::var_os("OTTLA_BIN").filter(|path| !path.to_string_lossy().contains("debug")) else {
        println!("NOT RUN: a scrape of ten thousand partitions (no release build in OTTLA_BIN)");
        return;
    };
    Runtime::new(2).unwrap().block_on(async {
        let properties = [("ottla.http.listener", "127.0.0.1:0")];
        let node = Node::start_program(Program::Ottla(release.into()), &properties).await;
        for topic in 0..10 {
            node.try_create(&format!("t{topic}"), Some(1_000), &[]).await.unwrap();
        }
        let address = http::address(&node).unwrap();
        let last = r#"kafka_topic_partition_current_offset{topic="t9",partition="999"}"#;
        eventually("all partitions have metrics", async || http::get(address, "/metrics").await.body.contains(last))
            .await;
        let (mut fastest, mut formatting) = (Duration::MAX, Duration::MAX);
        for _ in 0..SCRAPES {
            fastest = fastest.min(scrape(address).await);
            formatting = formatting.min(format_lines());
        }
        println!("the fastest scrape took {} ms, formatting {} ms", fastest.as_millis(), formatting.as_millis());
        assert!(fastest <= SCRAPE_MAX.max(formatting.mul_f64(SCRAPE_MAX_SHARE)), "{fastest:?}");
    });
}
