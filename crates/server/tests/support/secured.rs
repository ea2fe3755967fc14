//! Clusters whose nodes reach each other through TLS and SASL only.
#![allow(dead_code, unreachable_pub, clippy::unwrap_used, reason = "each scenario uses a part of it")]

use std::path::Path;

use ottla_client::ClientConfig;
use ottla_testkit::fixture::{self, VOTERS, start_all};
use ottla_testkit::process::{Program, Server};

use crate::support::{binary, ottla};

/// The login module of the controllers.
pub const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"node\" \
                         password=\"node-secret\" user_node=\"node-secret\";";
/// The login module of the brokers. The user is written into each log directory when it is formatted.
pub const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"broker\" \
                         password=\"broker-secret\";";

/// Makes a certificate authority, and a certificate of a node for `host`: `ca.pem` and `node.pem`.
pub fn certificates(dir: &Path, host: &str) -> [(&'static str, String); 2] {
    let made = ottla(["security".as_ref(), "init".as_ref(), dir.as_os_str(), "--host".as_ref(), host.as_ref()]);
    assert_eq!(made.code, Some(0), "{}", made.stderr);
    let path = |name: &str| dir.join(name).display().to_string();
    [("ssl.keystore.location", path("node.pem")), ("ssl.truststore.location", path("ca.pem"))]
}

/// Three nodes that are broker and controller. They are not started.
pub async fn three_nodes(more: impl Fn(usize) -> Vec<(&'static str, String)>) -> Vec<Server> {
    let mut nodes = Vec::new();
    for id in 1..=3 {
        let (own, more) = (id.to_string(), more(id));
        let mut properties = vec![
            ("node.id", &*own),
            ("listeners", "SASL_SSL://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}"),
            ("advertised.listeners", "SASL_SSL://127.0.0.1:{port}"),
            ("listener.security.protocol.map", "SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL"),
            ("security.inter.broker.protocol", "SASL_SSL"),
            VOTERS,
            ("offsets.topic.replication.factor", "3"),
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"),
            ("sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-512"),
            ("sasl.mechanism.controller.protocol", "PLAIN"),
            ("plain.sasl.jaas.config", PLAIN),
            ("listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config", SCRAM),
        ];
        properties.extend(more.iter().map(|(name, value)| (*name, &**value)));
        nodes.push(Server::new(Program::Ottla(binary()), &properties).await.unwrap());
    }
    nodes
}

/// A controller, and a broker whose listener is named `CLIENTS`. They are not started.
pub async fn controller_and_broker(properties: &[(&str, &str)]) -> [Server; 2] {
    let listener = "CLIENTS://127.0.0.1:{port}";
    let of_broker = [&[("listeners", listener), ("advertised.listeners", listener)], properties].concat();
    let controller = Server::member(Program::Ottla(binary()), 1, "controller", properties).await;
    [controller, Server::member(Program::Ottla(binary()), 2, "broker", &of_broker).await]
}

/// Formats the nodes and starts them.
pub async fn start(nodes: &mut [Server]) {
    format_all(nodes);
    start_all(nodes).await;
}

/// Formats the nodes as one cluster, with the user of [`SCRAM`].
pub fn format_all(nodes: &[Server]) {
    fixture::format_all(nodes, &["--add-scram", "SCRAM-SHA-512=[name=broker,password=broker-secret]"]);
}

/// A client that begins with one node, and authenticates by SCRAM.
pub fn client(node: &Server, trusted: &str, mechanism: &str, jaas: &str) -> ClientConfig {
    let mut client = ClientConfig::default();
    for (name, value) in [
        ("bootstrap.servers", &*node.address().to_string()),
        ("security.protocol", "SASL_SSL"),
        ("ssl.truststore.location", trusted),
        ("sasl.mechanism", mechanism),
        ("sasl.jaas.config", jaas),
    ] {
        client.set(name, value).unwrap();
    }
    client
}
