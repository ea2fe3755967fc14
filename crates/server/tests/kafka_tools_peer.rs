//! Apache Kafka's command-line tools and ours on the same node: the same words print the same lines and end with the
//! same code.
//!
//! Needs Java, and the jars of Kafka's tools in `OTTLA_KAFKA_TOOLS` or `target/kafka/tools`.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::cell::RefCell;

use ottla_client::ProducerRecord;
use ottla_client::admin::ScramMechanism::{Sha256, Sha512};

use crate::kafka::{Session, Tools};
use crate::kafka_groups_peer::on_both;
use crate::kafka_tools::ONE_NODE;
use crate::support::{Node, Ran, eventually, ottla, with_node};

/// Runs both tools on one node.
pub(crate) struct Peers {
    kafka: RefCell<Session>,
    /// Set for tools that print something when their JVM ends: each then has a JVM of its own.
    alone: Option<Tools>,
    server: String,
}

impl Peers {
    pub(crate) fn found(node: &Node) -> Option<Self> {
        Self::at(node.server.address().to_string())
    }

    /// As [`Self::found`], with the addresses of a cluster.
    pub(crate) fn at(server: String) -> Option<Self> {
        let kafka = RefCell::new(Tools::found("the comparison with Kafka's tools")?.session());
        Some(Self { kafka, alone: None, server })
    }

    /// Gives each of Kafka's tools a JVM of its own: some print when their JVM ends, or end it.
    pub(crate) fn alone(mut self) -> Self {
        self.alone = Tools::found("the comparison with Kafka's tools");
        self
    }

    /// Compares exit codes and lines, in any order. A `%` is `k` for Kafka's tool and `o` for ours, so that both can
    /// change a thing of their own.
    pub(crate) fn compare(&self, class: &str, tool: &str, words: &str) {
        self.compare_masked(class, tool, words, str::to_owned);
    }

    /// As [`Self::compare`], after `mask` has replaced what differs between two runs.
    pub(crate) fn compare_masked(&self, class: &str, tool: &str, words: &str, mask: fn(&str) -> String) {
        let own = |peer: &str| words.replace('%', peer);
        let words_of = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        let server = ["--bootstrap-server".to_owned(), self.server.clone()];
        let args = [&server[..], &words_of(&own("k"))].concat();
        let class = format!("org.apache.kafka.{class}");
        let kafka = match &self.alone {
            Some(tools) => tools.start(&class, &args),
            None => self.kafka.borrow_mut().run(&class, &args),
        };
        let ottla = ottla([&[tool.to_owned()], &server[..], &words_of(&own("o"))].concat());
        let lines = |ran: &Ran| {
            let text = ran.stdout.replace("teamk", "team").replace("teamo", "team");
            // Kafka's tools print stack traces of some errors.
            let is_trace = |line: &&str| line.starts_with("\tat ") || line.starts_with("org.apache.kafka.");
            let mut lines: Vec<String> = text.lines().filter(|line| !is_trace(line)).map(mask).collect();
            if kafka.stdout.contains("\n\tat ") {
                lines.retain(|line| !line.is_empty());
            }
            lines.sort();
            lines
        };
        let (expected, found) = (lines(&kafka), lines(&ottla));
        assert_eq!(found, expected, "{tool} {words}\n{}\n{}", ottla.stderr, kafka.stderr);
        assert_eq!(ottla.code, kafka.code, "{tool} {words}\n{}\n{}", ottla.stderr, kafka.stderr);
    }
}

/// Replaces each number by `#`, and the gaps whose widths depend on it.
pub(crate) fn without_numbers(line: &str) -> String {
    let mut masked = String::new();
    for letter in line.chars() {
        match letter {
            '0'..='9' if masked.ends_with('#') => {}
            '.' if masked.ends_with('#') => {}
            '0'..='9' => masked.push('#'),
            letter => masked.push(letter),
        }
    }
    masked
}

async fn write(node: &Node, topic: &str, count: usize) {
    node.create(topic, &[]).await;
    for _ in 0..count {
        node.produce(ProducerRecord::new(topic, b"value")).await.unwrap();
    }
}

#[test]
#[ignore = "deep: starts JVMs"]
fn share_groups() {
    with_node(&ONE_NODE, |node| async move {
        let Some(peers) = Peers::found(&node) else { return };
        write(&node, "orders", 5).await;
        let server = peers.server.as_str();
        for group in ["teamk", "teamo"] {
            let earliest = ["--alter", "--group", group, "--add-config", "share.auto.offset.reset=earliest"];
            assert_eq!(ottla([&["kafka-configs", "--bootstrap-server", server], &earliest[..]].concat()).code, Some(0));
            let read = ["--topic", "orders", "--group", group, "--max-messages", "3", "--timeout-ms", "20000"];
            let read = ottla([&["kafka-console-share-consumer", "--bootstrap-server", server], &read[..]].concat());
            assert_eq!(read.stdout, "value\nvalue\nvalue\n", "{}", read.stderr);
        }
        let (class, tool) = ("tools.consumer.group.ShareGroupCommand", "kafka-share-groups");
        for words in [
            "--list",
            "--list --state",
            "--list --state stable",
            "--describe --group team%",
            "--describe --group team% --verbose",
            "--describe --group team% --members",
            "--describe --group team% --state",
            "--describe --group team% --state --verbose",
            "--describe --all-groups --state",
            "--reset-offsets --group team% --topic orders --to-latest --dry-run",
            "--reset-offsets --group team% --all-topics --to-earliest --execute",
            "--reset-offsets --group team% --to-earliest --execute",
            "--reset-offsets --group team% --all-topics --to-earliest",
            "--reset-offsets --group team% --all-topics --to-datetime 2030-01-01T00:00:00.000 --execute",
            "--describe --group team%",
            "--delete-offsets --group team% --topic orders",
            "--describe --group team%",
            "--delete --group team%",
            "--list",
            "--describe",
        ] {
            peers.compare(class, tool, words);
        }
    });
}

#[test]
#[ignore = "deep: starts JVMs"]
fn performance_tests() {
    with_node(&[], |node| async move {
        let Some(peers) = Peers::found(&node).map(Peers::alone) else { return };
        node.create("orders", &[]).await;
        let compare = |class: &str, tool: &str, words: &str| peers.compare_masked(class, tool, words, without_numbers);
        let (class, tool) = ("tools.ProducerPerformance", "kafka-producer-perf-test");
        // On a slow machine a run would have reports at its intervals.
        let writes = "--topic orders --num-records 1000 --record-size 100 --throughput -1 --reporting-interval 600000";
        compare(class, tool, writes);
        compare(class, tool, &format!("{writes} --warmup-records 500"));
        compare(class, tool, "--topic orders --num-records 1000 --throughput 100");
        let (class, tool) = ("tools.ConsumerPerformance", "kafka-consumer-perf-test");
        compare(class, tool, "--topic orders --num-records 1000");
        compare(class, tool, "--topic orders --num-records 1000000 --timeout 2000 --hide-header");
        compare(class, tool, "--topic orders");
        let (class, tool) = ("tools.EndToEndLatency", "kafka-e2e-latency");
        // The first run of each tool creates its topic.
        compare(class, tool, "--topic team% --num-records 5 --producer-acks all --record-size 10");
        compare(class, tool, "--topic team% --num-records 5 --producer-acks 0 --record-size 10");
        let (class, tool) = ("tools.VerifiableProducer", "kafka-verifiable-producer");
        compare(class, tool, "--topic checked --max-messages 3 --repeating-keys 2 --value-prefix 7");
        let (class, tool) = ("tools.VerifiableConsumer", "kafka-verifiable-consumer");
        compare(class, tool, "--topic checked --group-id team% --max-messages 3 --verbose");
    });
}

#[test]
#[ignore = "deep: starts JVMs"]
fn client_metrics() {
    with_node(&[], |node| async move {
        let Some(peers) = Peers::found(&node) else { return };
        let (class, tool) = ("tools.ClientMetricsCommand", "kafka-client-metrics");
        for words in [
            "--list",
            "--alter --name team% --interval 5000 --match client_id=a.* --metrics org.apache.kafka.producer.",
            "--list",
            "--describe",
            "--describe --name team%",
            "--alter",
            "--delete --name team%",
            "--describe --name team%",
        ] {
            peers.compare(class, tool, words);
        }
    });
}

/// Apache Kafka rejects a request that changes two credentials of one user.
#[test]
#[ignore = "deep: starts Apache Kafka"]
fn both_credentials_of_a_user_are_set_and_removed() {
    on_both("SCRAM credentials", |node| async move {
        let admin = node.admin().await;
        let credentials = async || admin.scram_users().await.unwrap().get("ann").map_or(0, Vec::len);
        admin.set_password("ann", &"secret".into(), &[Sha256, Sha512], 4096).await.unwrap();
        eventually("both credentials exist", async || credentials().await == 2).await;
        ottla_admin::security::remove_user(&admin, "ann").await.unwrap();
        eventually("both credentials are removed", async || credentials().await == 0).await;
    });
}
