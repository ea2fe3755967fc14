//! Retry backoff and expiration with other clients, and with Apache Kafka's broker.

use std::path::Path;
use std::process::Command;

use ottla_env::task::Runtime;
use ottla_testkit::process::{Program, Server};

use super::*;
use crate::kafka;
use crate::support::binary;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// Runs a worker from `compat/` with the arguments `BOOTSTRAP DELIVERIES`. It releases every 100th record twice, and
/// prints offset, value, delivery count and monotonic milliseconds of each delivery.
fn retries_and_skips_expired_records(worker: &[&str]) {
    if worker[0].starts_with("target/") && !Path::new(ROOT).join(worker[0]).is_file() {
        return println!("NOT RUN: {} is missing; `cargo xtask prepare` installs it", worker[0]);
    }
    with_talkative_node(BROKER, |node| async move {
        prepare(&node, &[("ottla.retry.backoff.ms", "1000"), ("ottla.record.expiry.header.enable", "true")]).await;
        produce(&node, 10_000, |offset| offset % 50 == 7).await;
        let deliveries =
            |offset: i64| (1..=if offset % 100 == 0 { 3 } else { 1 }).map(move |count| [offset, offset, count]);
        let expected: Vec<[i64; 3]> = (0..10_000).filter(|offset| offset % 50 != 7).flat_map(deliveries).collect();
        let arguments = [node.server.address().to_string(), expected.len().to_string()];
        let ran = Command::new("timeout").arg("180").args(worker).args(arguments).current_dir(ROOT).output().unwrap();
        assert!(ran.status.success(), "{}: {}", ran.status, String::from_utf8_lossy(&ran.stderr));
        let numbers = |line: &str| line.split(' ').map(|word| word.parse().ok()).collect::<Option<Vec<i64>>>();
        let mut seen: Vec<_> = String::from_utf8_lossy(&ran.stdout).lines().filter_map(numbers).collect();
        seen.sort();
        assert_eq!(seen.len(), expected.len());
        assert_eq!(seen.iter().zip(&expected).find(|(seen, expected)| seen[..3] != expected[..]), None);
        for pair in seen.windows(2).filter(|pair| pair[0][0] == pair[1][0]) {
            assert!(pair[1][3] - pair[0][3] >= 500 << pair[0][2], "an early retry: {pair:?}");
        }
        has_lag(&node, 0).await;
        assert!(
            letters(&node, 200).await.iter().all(|letter| letter[CAUSE] == "Record expired." && letter["trace"] == "7")
        );
    });
    receives_delayed_records(worker);
}

/// Each delivery ends with a transaction marker. One that stayed in the window would stall the group for 150 s.
fn receives_delayed_records(worker: &[&str]) {
    with_talkative_node(BROKER, |node| async move {
        prepare(&node, &[]).await;
        command(&node, "delay create t");
        let producer = node.producer(&[]).await;
        for n in 0..4_000 {
            let delay_ms = (5_000 + n * 4).to_string();
            let headers = [("ottla-deliver-after", Some(delay_ms.as_bytes()))];
            drop(producer.send(ProducerRecord::new("t.later", b"0").with_headers(&headers)).await.unwrap());
        }
        producer.flush().await;
        let arguments = [&node.server.address().to_string(), "4000"];
        let ran = Command::new("timeout").arg("100").args(worker).args(arguments).current_dir(ROOT).output().unwrap();
        assert!(ran.status.success(), "{}: {}", ran.status, String::from_utf8_lossy(&ran.stderr));
        assert_eq!(node.offset("dlq.t", OffsetSpec::Latest).await, 0);
    });
}

#[test]
#[ignore = "deep: starts a JVM"]
fn a_java_worker_retries() {
    let Some(home) = kafka::server("retries with the Java share consumer") else { return };
    let jars = format!("{}/server/*", home.display());
    let options = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];
    retries_and_skips_expired_records(&[&options[..], &["-cp", &jars, "compat/java/share/RetryWorker.java"]].concat());
}

#[test]
#[ignore = "deep: requires the Python clients"]
fn a_librdkafka_worker_retries() {
    retries_and_skips_expired_records(&[
        "target/compat/python-requirements/bin/python",
        "compat/python/retry_worker.py",
    ]);
}

#[test]
#[ignore = "deep: requires the franz-go driver"]
fn a_franz_go_worker_retries() {
    retries_and_skips_expired_records(&["target/compat/franz-go/franz", "retry-worker"]);
}

async fn start(program: Program, properties: &[(&str, &str)]) -> Node {
    Node::start_program(program, &[BROKER, kafka::ONE_NODE, properties].concat()).await
}

#[test]
#[ignore = "deep: starts Apache Kafka"]
fn kafka_takes_over_a_directory_with_waiting_and_expired_records() {
    let Some(home) = kafka::server("share state of Ottla in Apache Kafka") else { return };
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data").display().to_string();
    let properties = [("log.dirs", &*data), ("share.coordinator.snapshot.update.records.per.snapshot", "200")];
    Runtime::new(2).unwrap().block_on(async {
        let mut node = start(Program::Ottla(binary()), &properties).await;
        prepare(&node, &[("ottla.retry.backoff.ms", "3600000"), ("ottla.record.expiry.header.enable", "true")]).await;
        produce(&node, 100_000, |offset| offset % 1_000 == 7).await;
        work(&node, 99_900, release_one_percent).await;
        has_lag(&node, 1_000).await;
        produce(&node, 1, |_| false).await;
        node.server.stop().await.unwrap();

        // The unfinished records span 50 times Kafka's window.
        let node = start(Program::Kafka(home), &properties).await;
        has_lag(&node, 1_001).await;
        let decide = |offset| if offset == 500 { AcknowledgeType::Reject } else { AcknowledgeType::Accept };
        let expected: Vec<_> = (0..1_000).map(|n| (n * 100, 2)).chain([(100_000, 1)]).collect();
        assert_eq!(work(&node, 1_001, decide).await, expected);
        has_lag(&node, 0).await;
        let found = letters(&node, 101).await;
        assert_eq!((found.len(), &*found[100]["value"], found[100].get("trace")), (101, "500", None));
        configure(&node, &[("share.delivery.count.limit", "4")]).await.unwrap();
        assert!(!command(&node, "group explain g").contains("retry"));
    });
}

#[test]
#[ignore = "deep: starts Apache Kafka"]
fn the_properties_are_rejected_while_a_broker_runs_kafka() {
    let Some(home) = kafka::server("group properties in a mixed cluster") else { return };
    with_talkative_node(BROKER, |node| async move {
        let voters = format!("1@{}", node.server.controller_address());
        let mut broker = Server::new(Program::Kafka(home), &[]).await.unwrap();
        let own = format!(
            "\nprocess.roles=broker\nnode.id=2\ncontroller.quorum.voters={voters}\nlisteners=PLAINTEXT://{}\n",
            broker.address()
        );
        let file = broker.properties_file();
        ottla_env::fs::write_atomically(&file, [ottla_env::fs::read(&file).unwrap(), own.into_bytes()].concat())
            .unwrap();
        let cluster_id = node.admin().await.cluster().view().cluster_id.clone().unwrap();
        let formatted =
            ottla(["storage", "format", "--config", file.to_str().unwrap(), &format!("--cluster-id={cluster_id}")]);
        assert_eq!(formatted.code, Some(0), "{}", formatted.stderr);
        broker.start().await.unwrap();
        let properties = [
            ("ottla.retry.backoff.ms", "1000"),
            ("ottla.retry.backoff.max.ms", "2000"),
            ("ottla.record.max.age.ms", "1000"),
            ("ottla.record.expiry.header.enable", "true"),
            ("ottla.deadletterqueue.copy.headers.enable", "true"),
        ];
        for property in properties {
            let error = configure(&node, &[property]).await.unwrap_err().to_string();
            assert!(error.contains(property.0) && error.contains("broker 2 runs Apache Kafka"), "{error}");
        }
        broker.stop().await.unwrap();
        command(&node, "kafka-cluster unregister --id 2");
        configure(&node, &properties).await.unwrap();
    });
}
