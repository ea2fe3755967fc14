//! A browser walks through the pages of the console, and a large cluster does not slow them down.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use ottla_client::admin::NewTopic;
use ottla_client::{OffsetAndMetadata, ProducerRecord, TopicPartition};
use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_env::time::Instant;
use ottla_testkit::process::{Program, free_port};

use crate::command_line::Running;
use crate::support::http::{address, get};
use crate::support::{Node, commit, eventually};

const WALK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../compat/console/walk.js");
/// The packages of the browser's driver, which `cargo xtask prepare` installs.
const MODULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../target/compat/console/node_modules");
/// Time for the first view of a page.
const FIRST_VIEW: Duration = Duration::from_millis(200);

/// A node with everything that the console has pages for. Anonymous users may do everything, and others log in.
async fn node(worker: &str) -> Node {
    let users = format!("PLAINTEXT://127.0.0.1:{{port}},SASL_PLAINTEXT://127.0.0.1:{}", free_port().await.unwrap());
    let listeners = format!("{users},CONTROLLER://127.0.0.1:{{controller_port}}");
    let properties = [
        ("listeners", listeners.as_str()),
        ("advertised.listeners", &users),
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-512"),
        (
            "listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config",
            "org.apache.kafka.common.security.scram.ScramLoginModule required;",
        ),
        ("ottla.http.listener", "127.0.0.1:0"),
        ("ottla.schema.registry.listener", "127.0.0.1:0"),
        ("ottla.sql.listener", "127.0.0.1:0"),
        ("ottla.console.connect", worker),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
    ];
    let node = Node::start(&properties).await;
    eventually("the node is ready", async || node.server.log().contains("ready: ")).await;
    node.create("orders", &[]).await;
    node.create("dlq.orders", &[]).await;
    node.create("_hidden", &[]).await;
    for _ in 0..5 {
        node.produce(ProducerRecord::new("orders", br#"{"item":"tea"}"#)).await.unwrap();
    }
    commit(&node.admin().await, "walkers", "orders", 1).await;
    let header = |name, value: &'static str| (name, Some(value.as_bytes()));
    let headers = [
        header("__connect.errors.topic", "orders"),
        header("__connect.errors.partition", "0"),
        header("__connect.errors.offset", "3"),
        header("__connect.errors.exception.message", "no such column"),
    ];
    node.produce(ProducerRecord::new("dlq.orders", br#"{"item":"ink"}"#).with_headers(&headers)).await.unwrap();
    node
}

/// A Connect worker beside the node. Its connectors may read the files of `dir`.
pub(crate) async fn worker(node: &Node, port: u16, dir: &Path) -> Running {
    let properties = [
        ("bootstrap.servers", node.server.address().to_string()),
        ("offset.storage.file.filename", dir.join("connect.offsets").display().to_string()),
        ("listeners", format!("http://127.0.0.1:{port}")),
        ("connector.allowed.paths", dir.display().to_string()),
        ("key.converter", "org.apache.kafka.connect.storage.StringConverter".to_owned()),
        ("value.converter", "org.apache.kafka.connect.storage.StringConverter".to_owned()),
    ];
    let lines: Vec<String> = properties.iter().map(|(name, value)| format!("{name}={value}\n")).collect();
    let file = dir.join("worker.properties");
    fs::write_atomically(&file, lines.concat()).unwrap();
    let worker = Running::start(&["connect", "standalone", &file.display().to_string()]);
    worker.says("ready: listening on ").await;
    worker
}

#[test]
#[ignore = "deep: starts Chromium"]
fn a_browser_uses_every_page_and_every_action() {
    let has_browser = Command::new("chromium").arg("--version").output().is_ok_and(|ran| ran.status.success());
    if !has_browser || !Path::new(MODULES).exists() {
        println!(
            "NOT RUN: the pages of the console in a browser (cargo xtask prepare installs Chromium and its driver)"
        );
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    Runtime::new(2).unwrap().block_on(async {
        let port = free_port().await.unwrap();
        let node = node(&format!("http://127.0.0.1:{port}")).await;
        let _worker = worker(&node, port, dir.path()).await;
        let lines = dir.path().join("lines.txt");
        fs::write_atomically(&lines, "one\ntwo\n").unwrap();
        let mut walk = Command::new("node");
        walk.arg(WALK).env("NODE_PATH", MODULES).env("OTTLA_FILE", &lines);
        walk.env("OTTLA_CONSOLE", format!("http://{}", address(&node).unwrap()));
        let walked = walk.output().unwrap();
        let said = String::from_utf8_lossy(&walked.stdout);
        assert!(walked.status.success(), "{said}{}", String::from_utf8_lossy(&walked.stderr));
        println!("{said}");
    });
}

#[test]
#[ignore = "deep: ten thousand partitions"]
fn the_first_view_of_a_large_cluster_is_fast() {
    let Some(release) = std::env::var_os("OTTLA_BIN").filter(|path| !path.to_string_lossy().contains("debug")) else {
        println!("NOT RUN: the console of a large cluster (no release build in OTTLA_BIN)");
        return;
    };
    Runtime::new(2).unwrap().block_on(async {
        let properties = [("ottla.http.listener", "127.0.0.1:0")];
        let node = Node::start_program(Program::Ottla(release.into()), &properties).await;
        let admin = node.admin().await;
        for first in (0..5_000).step_by(500) {
            let topic = |i| NewTopic { name: format!("topic-{i:04}"), partitions: Some(2), ..NewTopic::default() };
            let topics: Vec<NewTopic> = (first..first + 500).map(topic).collect();
            let created = admin.create_topics(&topics, false).await.unwrap();
            created.into_values().collect::<Result<Vec<_>, _>>().unwrap();
        }
        for i in 0..2_000 {
            let partition = TopicPartition::new(format!("topic-{i:04}").as_str(), 0);
            let offsets = BTreeMap::from([(partition, OffsetAndMetadata::new(0))]);
            admin.alter_group_offsets(&format!("group-{i:04}"), &offsets).await.unwrap();
        }
        let http = address(&node).unwrap();
        for path in [
            "/api/cluster",
            "/api/cluster?map=1",
            "/api/topics?limit=100",
            "/api/groups?limit=100",
            "/api/topics/topic-4999",
        ] {
            let mut fastest = Duration::MAX;
            for _ in 0..5 {
                let begun = Instant::now();
                let answer = get(http, path).await;
                assert_eq!(answer.status, 200, "{path}: {answer:?}");
                fastest = fastest.min(begun.elapsed());
            }
            println!("{path}: {} ms", fastest.as_millis());
            assert!(fastest <= FIRST_VIEW, "{path}: {fastest:?}");
        }
    });
}
