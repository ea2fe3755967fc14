//! Nodes with the lines of the container image, the variables of compose files for Apache Kafka's, and files that are
//! mounted. `serve/compose_tests.rs` has every such file; here one of each kind runs.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::path::Path;

use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_testkit::process::{Program, Server};

use crate::support::{binary, eventually, ottla};

/// Key stores with certificates for `localhost`.
const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../security/tests/data");
const CLUSTER_ID: (&str, &str) = ("CLUSTER_ID", "4L6g3nShT-eMCtK--X86sw");

/// The lines of the image, with free ports for the HTTP servers.
fn image() -> String {
    let lines = include_str!("../../../packaging/image.sh").lines();
    let is_property =
        |line: &&str| line.split_once('=').is_some_and(|(key, _)| key.contains('.') && !key.contains(' '));
    let own = lines.filter(is_property).map(|line| match line.split_once("=0.0.0.0:") {
        Some((key, _)) => format!("{key}=127.0.0.1:0\n"),
        None => format!("{line}\n"),
    });
    own.collect()
}

/// A node on two free ports, with a mounted file.
async fn mounted(file: &str) -> Server {
    let server = Server::new(Program::Ottla(binary()), &[]).await.unwrap();
    fs::write_atomically(server.properties_file(), file).unwrap();
    server
}

/// Gives a node the lines of the image and these variables. In their values `{port}` and `{controller_port}` stand for
/// the ports of the node, and `{dir}` for a directory.
fn contained(dir: &Path, server: Server, variables: &[(&str, &str)]) -> Server {
    let defaults = dir.join("image.properties").display().to_string();
    fs::write_atomically(&defaults, image()).unwrap();
    let [port, controller_port] = [server.address(), server.controller_address()].map(|at| at.port().to_string());
    let filled = |value: &str| {
        let value = value.replace("{port}", &port).replace("{controller_port}", &controller_port);
        value.replace("{dir}", &dir.display().to_string())
    };
    let (_, default_id) = include_str!("../../../Dockerfile").split_once(" CLUSTER_ID=").unwrap();
    let own = [
        ("OTTLA_DEFAULTS", defaults),
        ("CLUSTER_ID", default_id.lines().next().unwrap().to_owned()),
        ("OTTLA_AUTO_FORMAT_ENABLE", String::new()),
        ("KAFKA_LOG_DIRS", server.data().display().to_string()),
    ];
    let given = variables.iter().map(|(name, value)| (*name, filled(value)));
    let all: Vec<(&str, String)> = own.into_iter().chain(given).collect();
    let all: Vec<(&str, &str)> = all.iter().map(|(name, value)| (*name, value.as_str())).collect();
    server.with_environment(&all)
}

/// Creates a topic as a client with these properties.
async fn serves(server: &Server, client: &[&str]) {
    let address = server.address().to_string();
    let properties = client.iter().flat_map(|property| ["-X", property]);
    let words: Vec<&str> = ["topic", "create", "t", "-b", &address].into_iter().chain(properties).collect();
    eventually("a topic is created", async || ottla(&words).code == Some(0)).await;
}

#[test]
fn both_image_files_have_the_same_metadata() {
    let files = [include_str!("../../../Dockerfile"), include_str!("../../../packaging/Containerfile")];
    let [from_source, from_binary] = files.map(|file| file.split_once("sh /usr/share/ottla-image.sh\n\n").unwrap().1);
    assert_eq!(from_source, from_binary);
    assert!(from_source.contains("\nUSER 1000\n"), "runAsNonRoot in Kubernetes requires a numeric user");
}

#[test]
fn a_node_that_is_told_nothing_serves_this_machine() {
    let dir = tempfile::tempdir().unwrap();
    Runtime::new(2).unwrap().block_on(async {
        let own = [
            ("KAFKA_LISTENERS", "PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}"),
            ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://127.0.0.1:{port}"),
        ];
        let mut node = contained(dir.path(), mounted("# Mount a file here.\n").await, &own);
        node.start().await.unwrap();
        serves(&node, &[]).await;
        eventually("the HTTP servers of the image", async || {
            let log = node.log();
            ["ready: ", "schema registry http", "REST proxy http"].iter().all(|part| log.contains(part))
        })
        .await;
        assert!(!node.log().contains("SQL http"), "SQL has a container of its own: {}", node.log());
        assert!(!node.log().contains("WARN ignoring"), "{}", node.log());
    });
}

#[test]
fn a_file_is_mounted_and_variables_override_it() {
    let dir = tempfile::tempdir().unwrap();
    Runtime::new(2).unwrap().block_on(async {
        let file = "process.roles=broker\ncontroller.listener.names=CONTROLLER\ninter.broker.listener.name=PLAINTEXT\n\
            offsets.topic.replication.factor=1\nlistener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT\n";
        let own = [
            CLUSTER_ID,
            ("KAFKA_NODE_ID", "1"),
            ("KAFKA_PROCESS_ROLES", "broker,controller"),
            ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@127.0.0.1:{controller_port}"),
            ("KAFKA_LISTENERS", "PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}"),
        ];
        let mut node = contained(dir.path(), mounted(file).await, &own);
        node.start().await.unwrap();
        serves(&node, &[]).await;
        assert!(!node.log().contains("http://"), "the mounted file has no HTTP server: {}", node.log());
    });
}

/// Every listener for clients wants a certificate, and each node has the files that the variables name.
#[test]
fn key_stores_are_found_by_their_file_names() {
    let dir = tempfile::tempdir().unwrap();
    fs::write_atomically(dir.path().join("creds"), "store-secret\n").unwrap();
    let store = |name: &str| format!("{STORES}/{name}");
    let (jks, trust) = (store("keytool.jks"), store("trust.jks"));
    Runtime::new(2).unwrap().block_on(async {
        let own = [
            CLUSTER_ID,
            ("KAFKA_NODE_ID", "1"),
            ("KAFKA_PROCESS_ROLES", "broker,controller"),
            ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
            ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@127.0.0.1:{controller_port}"),
            ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "SSL:SSL,CONTROLLER:PLAINTEXT"),
            ("KAFKA_LISTENERS", "SSL://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}"),
            ("KAFKA_ADVERTISED_LISTENERS", "SSL://127.0.0.1:{port}"),
            ("KAFKA_INTER_BROKER_LISTENER_NAME", "SSL"),
            ("KAFKA_SSL_KEYSTORE_FILENAME", &*jks),
            ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "{dir}/creds"),
            ("KAFKA_SSL_KEY_CREDENTIALS", "{dir}/creds"),
            ("KAFKA_SSL_TRUSTSTORE_FILENAME", &*trust),
            ("KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "{dir}/creds"),
            ("KAFKA_SSL_CLIENT_AUTH", "required"),
            ("KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM", ""),
        ];
        let mut node = contained(dir.path(), mounted("").await, &own);
        node.start().await.unwrap();
        let [ca, key, chain] = [("ca", "ca.pem"), ("key", "key.pem"), ("certificate", "broker.pem")]
            .map(|(what, file)| format!("ssl.{what}.location={}", store(file)));
        serves(&node, &["security.protocol=SSL", &ca, &key, &chain]).await;
        let log = node.log();
        assert!(!log.contains("store-secret"), "{log}");
    });
}

/// What the image would serve to everybody is not served where everybody has to log in.
#[test]
fn a_node_whose_listeners_all_want_a_login_starts() {
    let dir = tempfile::tempdir().unwrap();
    let login = "KafkaServer {\n org.apache.kafka.common.security.plain.PlainLoginModule required username=\"admin\" password=\"admin-secret\"\n \
        user_admin=\"admin-secret\" user_alice=\"alice-secret\";\n};\n";
    fs::write_atomically(dir.path().join("jaas.conf"), login).unwrap();
    Runtime::new(2).unwrap().block_on(async {
        let own = [
            CLUSTER_ID,
            ("KAFKA_NODE_ID", "1"),
            ("KAFKA_PROCESS_ROLES", "broker,controller"),
            ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
            ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@127.0.0.1:{controller_port}"),
            ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
            ("KAFKA_LISTENERS", "SASL_PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}"),
            ("KAFKA_ADVERTISED_LISTENERS", "SASL_PLAINTEXT://127.0.0.1:{port}"),
            ("KAFKA_INTER_BROKER_LISTENER_NAME", "SASL_PLAINTEXT"),
            ("KAFKA_SASL_ENABLED_MECHANISMS", "PLAIN"),
            ("KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL", "PLAIN"),
            ("KAFKA_OPTS", "-Djava.security.auth.login.config={dir}/jaas.conf"),
        ];
        let mut node = contained(dir.path(), mounted("").await, &own);
        node.start().await.unwrap();
        let alice = [
            "security.protocol=SASL_PLAINTEXT",
            "sasl.mechanism=PLAIN",
            "sasl.username=alice",
            "sasl.password=alice-secret",
        ];
        serves(&node, &alice).await;
        eventually("the node is ready", async || node.log().contains("ready: ")).await;
        let log = node.log();
        let ready = log.lines().find(|line| line.contains("ready: ")).unwrap();
        assert!(!["SQL", "REST proxy"].iter().any(|server| ready.contains(server)), "{ready}");
        assert!(log.contains("requests are rejected with 401"), "the schema registry is closed: {log}");
    });
}

/// Directory ids of the first voters.
const DIRECTORY_IDS: [&str; 3] = ["1kAEUiavFNA51a9ULJXkYg", "PXGwIzzud543yD-NPVRZhw", "llIB5TSJAXI8pYOaBw1QHw"];

/// Variables of node 1 to 4: three controllers, and a broker. They find each other by `quorum`.
fn isolated(id: usize, quorum: &[(&'static str, String)]) -> Vec<(&'static str, String)> {
    let (role, listener) = if id == 4 { ("broker", "PLAINTEXT") } else { ("controller", "CONTROLLER") };
    let mut variables = vec![
        ("CLUSTER_ID", CLUSTER_ID.1.to_owned()),
        ("KAFKA_NODE_ID", id.to_string()),
        ("KAFKA_PROCESS_ROLES", role.to_owned()),
        ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER".to_owned()),
        ("KAFKA_LISTENERS", format!("{listener}://127.0.0.1:{{port}}")),
        ("KAFKA_ADVERTISED_LISTENERS", format!("{listener}://127.0.0.1:{{port}}")),
    ];
    variables.extend(quorum.iter().filter(|(name, _)| role == "controller" || *name != "STORAGE_FORMAT_ARGS").cloned());
    variables
}

/// The voters are in the configuration, or in the flags that format the directories.
#[test]
fn three_controllers_vote_and_a_broker_follows() {
    let dir = tempfile::tempdir().unwrap();
    Runtime::new(2).unwrap().block_on(async {
        for is_dynamic in [false, true] {
            let mut nodes = Vec::new();
            for _ in 0..4 {
                nodes.push(mounted("").await);
            }
            let ports: Vec<u16> = nodes.iter().map(|node| node.address().port()).collect();
            let of_voters = |part: fn((usize, u16, &str)) -> String| {
                let voters = (1..).zip(&ports).zip(DIRECTORY_IDS).map(|((id, port), directory)| part((id, *port, directory)));
                voters.collect::<Vec<_>>().join(",")
            };
            let first = of_voters(|(id, port, directory)| format!("{id}@127.0.0.1:{port}:{directory}"));
            let quorum = match is_dynamic {
                true => vec![
                    ("KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS", of_voters(|(_, port, _)| format!("127.0.0.1:{port}"))),
                    ("STORAGE_FORMAT_ARGS", format!("--initial-controllers {first}")),
                ],
                false => vec![("KAFKA_CONTROLLER_QUORUM_VOTERS", of_voters(|(id, port, _)| format!("{id}@127.0.0.1:{port}")))],
            };
            let mut running = Vec::new();
            for (id, node) in (1..).zip(nodes) {
                let variables = isolated(id, &quorum);
                let variables: Vec<(&str, &str)> = variables.iter().map(|(name, value)| (*name, value.as_str())).collect();
                let mut node = contained(dir.path(), node, &variables);
                node.start().await.unwrap();
                running.push(node);
            }
            let address = format!("127.0.0.1:{}", ports[3]);
            eventually("three voters", async || {
                let described = ottla(["cluster", "describe", "-b", &address]).stdout;
                let votes = |id: &str| {
                    let mut of_quorum = described.lines().skip_while(|line| !line.starts_with("NODE"));
                    of_quorum.any(|line| matches!(line.split_whitespace().take(2).collect::<Vec<_>>()[..], [node, "voter" | "leader"] if node == id))
                };
                ["1", "2", "3"].into_iter().all(votes)
            })
            .await;
        }
    });
}
