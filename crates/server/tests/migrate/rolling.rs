//! The steps of the migration guide on three nodes with TLS and SASL.

use std::path::Path;

use ottla_client::Admin;
use ottla_client::admin::NewTopic;
use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_testkit::fixture::start_all;
use ottla_testkit::process::{Program, Server};

use super::{Report, append, repair};
use crate::kafka;
use crate::secured::{self, SCRAM};
use crate::support::{Ran, binary, ottla};

/// Starts three nodes with a replicated topic. Returns them, and the flags of a client.
async fn cluster(dir: &Path, program: Program) -> (Vec<Server>, [String; 4]) {
    let stores = secured::certificates(dir, "127.0.0.1");
    let for_kafka = [
        ("ssl.keystore.type", "PEM"),
        ("ssl.truststore.type", "PEM"),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-512"),
        ("listener.name.controller.sasl.enabled.mechanisms", "PLAIN"),
        ("listener.name.controller.plain.sasl.jaas.config", secured::PLAIN),
        ("listener.name.sasl_ssl.plain.sasl.jaas.config", secured::PLAIN),
    ];
    let more = |_| stores.iter().cloned().chain(for_kafka.map(|(name, value)| (name, value.to_owned()))).collect();
    let mut nodes = secured::three_nodes(more).await;
    secured::format_all(&nodes);
    nodes.iter_mut().for_each(|node| node.set_program(program.clone()));
    start_all(&mut nodes).await;
    let (file, trusted) = (dir.join("client.properties"), &stores[1].1);
    let client = format!(
        "security.protocol=SASL_SSL\nssl.truststore.location={trusted}\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={SCRAM}"
    );
    fs::write_atomically(&file, client).unwrap();
    let brokers = Vec::from_iter(nodes.iter().map(|node| node.address().to_string())).join(",");
    let flags = ["-b".to_owned(), brokers, "--command-config".to_owned(), file.display().to_string()];
    assert_eq!(wait(&flags, "2m").code, Some(0));
    let admin = Admin::connect(&secured::client(&nodes[0], trusted, "SCRAM-SHA-512", SCRAM)).await.unwrap();
    let topic =
        NewTopic { name: "orders".into(), partitions: Some(3), replication_factor: Some(3), ..NewTopic::default() };
    admin.create_topic_if_missing(topic, false).await.unwrap();
    (nodes, flags)
}

fn wait(flags: &[String], timeout: &str) -> Ran {
    ottla(["migrate", "wait", "--timeout", timeout].into_iter().chain(flags.iter().map(String::as_str)))
}

#[test]
fn no_node_may_stop_while_another_is_down() {
    let dir = tempfile::tempdir().unwrap();
    Runtime::new(2).unwrap().block_on(async {
        let (mut nodes, flags) = cluster(dir.path(), Program::Ottla(binary())).await;
        let file = nodes[0].properties_file();
        let valid = fs::read(&file).unwrap();
        append(
            &nodes[0],
            &format!(
                "listener.name.controller.plain.sasl.jaas.config={}",
                secured::PLAIN.replacen("node-secret", "x", 1)
            ),
        );
        assert_eq!(
            Report::of(&nodes[0], &[]).find("peer", &nodes[1].controller_address().to_string())["effect"],
            "blocks"
        );
        // The peers accept this node, but it would not accept them.
        let [(_, other), _] = secured::certificates(&dir.path().join("other"), "127.0.0.1");
        let users = secured::PLAIN.replace("user_", "user_x");
        for (line, cause) in [
            (format!("listener.name.controller.plain.sasl.jaas.config={users}"), "PLAIN users"),
            (format!("listener.name.sasl_ssl.ssl.keystore.location={other}"), "TLS handshake"),
        ] {
            fs::write_atomically(&file, &valid).unwrap();
            append(&nodes[0], &line);
            assert_eq!(Report::of(&nodes[0], &[]).find("own-listener", cause)["effect"], "blocks");
        }
        fs::write_atomically(&file, valid).unwrap();

        nodes[2].kill().unwrap();
        let waited = wait(&flags, "1s");
        assert!(waited.code == Some(1) && waited.stderr.contains("no node may stop yet"), "{}", waited.stderr);
        let report = Report::of(&nodes[0], &flags.each_ref().map(String::as_str));
        assert_eq!(report.find("health", "")["effect"], "blocks");
        nodes[2].start().await.unwrap();
        repair(&nodes[0], report.find("health", ""), &[]);
        Report::of(&nodes[0], &flags.each_ref().map(String::as_str)).assert_passes();
    });
}

#[test]
#[ignore = "deep: starts JVMs"]
fn a_secured_cluster_moves_to_ottla_and_one_node_returns() {
    let Some(home) = kafka::server("a rolling migration with `ottla migrate`") else { return };
    let dir = tempfile::tempdir().unwrap();
    Runtime::new(2).unwrap().block_on(async {
        let (mut nodes, flags) = cluster(dir.path(), Program::Kafka(home.clone())).await;
        let connection = flags.each_ref().map(String::as_str);
        let replace = async |node: &mut Server, program, to| {
            Report::of(node, &[&connection[..], &["--to", to]].concat()).assert_passes();
            node.stop().await.unwrap();
            assert_eq!(wait(&flags, "1s").code, Some(1));
            node.set_program(program);
            node.start().await.unwrap();
            let waited = wait(&flags, "2m");
            assert_eq!(waited.code, Some(0), "{}\n{}", waited.stderr, node.log_tail());
            waited.stdout
        };
        for remaining in [3, 2, 1] {
            let of_cluster = Report::run(&connection);
            of_cluster.assert_passes();
            let next = of_cluster.0["next_nodes"].as_array().unwrap();
            assert_eq!(next.len(), remaining);
            let node = &mut nodes[usize::try_from(next[0].as_u64().unwrap()).unwrap() - 1];
            assert_eq!(Report::of(node, &[]).0["next_nodes"].as_array(), Some(next));
            replace(node, Program::Ottla(binary()), "ottla").await;
        }
        let printed = replace(&mut nodes[0], Program::Kafka(home), "kafka").await;
        assert!(printed.contains("Brokers with Ottla: 2, 3. With Apache Kafka: 1."), "{printed}");
        assert_eq!(Report::run(&connection).0["next_nodes"], serde_json::json!([1]));
    });
}
