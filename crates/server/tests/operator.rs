//! Commands that tell an operator how a cluster is: `doctor`, `topic explain`, `top`.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use ottla_client::{ProducerRecord, TopicPartition};
use ottla_env::fs;
use ottla_testkit::process::{Program, Server, free_port};
use serde_json::Value;

use crate::support::{Node, Ran, ottla, with_node};

fn on(node: &Node, args: &[&str]) -> Ran {
    let address = node.server.address().to_string();
    ottla(args.iter().copied().chain(["-b", &address]))
}

/// Names of the checks that have found something.
fn checks(ran: &Ran) -> Vec<String> {
    let report: Value =
        serde_json::from_str(&ran.stdout).unwrap_or_else(|e| panic!("{e}: {}{}", ran.stdout, ran.stderr));
    let findings = report["findings"].as_array().unwrap();
    findings.iter().map(|finding| finding["check"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn doctor_looks_at_a_node_as_a_client() {
    with_node(&[("offsets.topic.replication.factor", "3")], |node| async move {
        let text = on(&node, &["doctor"]);
        assert_eq!(text.code, Some(8), "{}{}", text.stdout, text.stderr);
        assert!(
            text.stdout.contains("serious: broker 1: offsets.topic.replication.factor=3 with 1 broker"),
            "{}",
            text.stdout
        );
        let skipped: Vec<_> = text.stdout.lines().filter(|line| line.contains("not checked")).collect();
        let needs_metrics = |line: &str| line.contains("no ottla.http.listener") && !line.contains("damage");
        assert!(matches!(skipped[..], [only] if needs_metrics(only)), "{}", text.stdout);
        let found = checks(&on(&node, &["doctor", "-o", "json"]));
        assert!(found.contains(&"internal-factor".to_owned()), "{found:?}");
        assert!(!found.contains(&"advertised-address".to_owned()), "{found:?}");
    });
}

#[test]
fn doctor_finds_an_advertised_address_that_nobody_serves() {
    ottla_env::task::Runtime::new(2).unwrap().block_on(async {
        let free = free_port().await.unwrap();
        let program = Program::Ottla(crate::support::binary());
        let advertised = format!("PLAINTEXT://127.0.0.1:{free}");
        let server = Server::running(program, &[("advertised.listeners", &advertised)]).await;
        let ran = ottla(["doctor", "-o", "json", "-b", &server.address().to_string()]);
        assert_eq!((checks(&ran).first().map(String::as_str), ran.code), (Some("advertised-address"), Some(8)));
    });
}

#[test]
fn doctor_judges_a_properties_file_without_a_node() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("server.properties");
    fs::write_atomically(&file, "node.id=1\nprocess.roles=broker\nlog.dirs=/tmp/kafka-logs\nnum.partition=3\n")
        .unwrap();
    let ran = ottla(["doctor".as_ref(), file.as_os_str(), "-o".as_ref(), "json".as_ref()]);
    let found = checks(&ran);
    for check in ["refused-configuration", "temporary-directory", "automatic-topics"] {
        assert!(found.contains(&check.to_owned()), "{check}: {found:?}");
    }
    assert_eq!(ran.code, Some(8));
}

#[test]
fn a_topic_is_explained() {
    with_node(&[("log.retention.hours", "24")], |node| async move {
        node.create("t", &[("min.insync.replicas", "1")]).await;
        let said = on(&node, &["topic", "explain", "t"]).stdout;
        assert!(said.contains("It has no records."), "{said}");
        node.produce(ProducerRecord::new("t", b"v")).await.unwrap();
        let producer = node.producer(&[("transactional.id", "x")]).await;
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        producer.send(ProducerRecord::new("t", b"v")).await.unwrap().wait().await.unwrap();
        let said = on(&node, &["topic", "explain", "t"]).stdout;
        for part in [
            "Broker 1 leads partition 0.",
            "At most 2 records",
            "older than 24 h (retention.ms)",
            "retention.ms=86400000, from the broker's log.retention.ms or",
            "min.insync.replicas=1, set on the topic",
            "Blocked at offset 1 of partition 0: transaction x has been open",
        ] {
            assert!(said.contains(part), "{part}: {said}");
        }
        let unknown = on(&node, &["topic", "explain", "u"]);
        assert!(unknown.code == Some(1) && unknown.stderr.contains("topic u"), "{}", unknown.stderr);
    });
}

#[test]
fn top_prints_once_without_a_terminal() {
    with_node(&[("ottla.http.listener", "127.0.0.1:0")], |node| async move {
        node.create("orders", &[]).await;
        node.fill("orders", 3, 10).await;
        let offsets = [(TopicPartition::new("orders", 0), ottla_client::OffsetAndMetadata::new(1))].into();
        node.admin().await.alter_group_offsets("billing", &offsets).await.unwrap();
        let text = on(&node, &["top", "-i", "1"]);
        assert_eq!(text.code, Some(0), "{}", text.stderr);
        assert!(text.stdout.contains("orders") && text.stdout.contains("billing"), "{}", text.stdout);
        let report: Value = serde_json::from_str(&on(&node, &["top", "-i", "1", "-o", "json"]).stdout).unwrap();
        assert_eq!((&report["groups"][0]["lag"], &report["nodes"][0]["node"]), (&2.into(), &1.into()), "{report}");
    });
}
