//! A source whose offsets are stored only under another name fails, and the advice in its error works.

use std::collections::BTreeSet;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Direction, Plugin};
use ottla_connect_worker::runtime::{Mode, Worker};
use ottla_connectors::ALL;
use ottla_env::fs;
use serde_json::json;

use crate::support::{Node, config, eventually, get, is_in_state, send, with_node};
use crate::systems::mongodb::MongoDb;
use crate::systems::with_access;

const JDBC: &str =
    "connection.url=jdbc:postgresql://localhost/shop mode=incrementing incrementing.column.name=id topic.prefix=a";
const SERVER: &str = r#"[{"server":"a"},{}]"#;
const TABLE: &str = r#"[{"protocol":"1","table":"public.a"},{}]"#;

/// Class, common properties, stored partition and offset, properties that start, and properties that fail.
const CASES: &[[&str; 5]] = &[
    ["Postgres", "", SERVER, "topic.prefix=a", "topic.prefix=b"],
    ["MySql", "", SERVER, "topic.prefix=a", "topic.prefix=b"],
    ["MariaDb", "", SERVER, "topic.prefix=a", "topic.prefix=b"],
    [
        "MongoSource",
        "connection.uri=mongodb://localhost:1",
        r#"[{"ns":"mongodb://localhost:1/a"},{}]"#,
        "database=a",
        "database=b",
    ],
    ["JdbcSource", JDBC, TABLE, "tables=public.a,public.added", "tables=other.a"],
    ["JdbcSource", JDBC, TABLE, "tables=other.a mode=bulk", "query=q"],
    ["JdbcSource", JDBC, r#"[{"query":"query"},{}]"#, "query=q", "tables=public.a"],
    ["JdbcSource", JDBC, r#"[{"protocol":"1","table":"shop.public.a"},{}]"#, "tables=public.a", "tables=other.a"],
    ["MirrorSource", "", r#"[{"cluster":"a"},{}]"#, "source.cluster.alias=a", "source.cluster.alias=b"],
    [
        "RedisStreamSource",
        "redis.host=localhost",
        r#"[{},{"stream":"a"}]"#,
        "redis.stream.name=a",
        "redis.stream.name=b",
    ],
    [
        "RedisStreamSource",
        "redis.stream.name=a",
        r#"[{},{"stream":"a","database":"0"}]"#,
        "redis.uri=redis://localhost/0",
        "redis.uri=redis://localhost/1",
    ],
    ["S3Source", "s3.bucket.name=a format.class=JsonFormat", r#"[{},{"location":"a/topics"}]"#, "", "topics.dir=b"],
    ["FileStreamSource", "topic=a", r#"[{"filename":"Cargo.toml"},{}]"#, "file=src/lib.rs", "file=./Cargo.toml"],
];
/// Sources whose offsets are not positions in another system.
const WITHOUT_POSITION: [&str; 5] = ["Datagen", "MirrorCheckpoint", "MirrorHeartbeat", "MqttSource", "RedisKeysSource"];

fn short_name(plugin: &dyn Plugin) -> &'static str {
    plugin.class().rsplit('.').next().unwrap().trim_end_matches("Connector")
}

#[test]
fn every_source_with_a_position_detects_a_new_name() {
    for [class, common, stored, starts, fails] in CASES {
        let plugin = ALL.iter().find(|plugin| short_name(**plugin) == *class).unwrap();
        let task = |own: &str| {
            let properties = common.split(' ').chain(own.split(' ')).filter_map(|property| property.split_once('='));
            Config(config(&properties.collect::<Vec<_>>()))
        };
        let stored = [serde_json::from_str(stored).unwrap()];
        assert_eq!(plugin.check_offsets(&task(starts), &stored), Ok(()), "{class} {starts}");
        assert_eq!(plugin.check_offsets(&task(fails), &[]), Ok(()), "{class} {fails}");
        let refused = plugin.check_offsets(&task(fails), &stored);
        assert!(refused.is_err_and(|error| error.message.contains("has a stored offset for")), "{class} {fails}");
    }
    let sources = ALL.iter().filter(|plugin| plugin.direction() == Direction::Source).map(|plugin| short_name(*plugin));
    let covered: BTreeSet<&str> = CASES.iter().map(|case| case[0]).chain(WITHOUT_POSITION).collect();
    assert_eq!(sources.collect::<BTreeSet<_>>(), covered);
}

async fn start(node: &Node, connectors: &[&[(&str, &str)]]) -> Worker {
    let connectors = connectors.iter().map(|properties| Config(config(properties))).collect();
    node.worker(Mode::Standalone(connectors), &[("offset.storage.file.filename", &node.path("offsets"))]).await
}

/// Waits for the task to fail, and returns the stored name in its error.
async fn stored_name(worker: &Worker) -> String {
    let task = async || get(worker.address(), "/connectors/source/status").await.body["tasks"][0].clone();
    eventually("the task fails", async || task().await["state"] == "FAILED").await;
    let task = task().await;
    assert!(task["failures"]["next_restart"].is_null(), "{task}");
    task["trace"].as_str().unwrap().split('\'').nth(1).unwrap().to_owned()
}

#[test]
fn an_offset_can_be_stored_under_the_new_name() {
    with_node(|node| async move {
        let (old, new) = (node.path("lines"), node.path("./lines"));
        let source =
            |file| [("name", "source"), ("connector.class", "FileStreamSource"), ("topic", "lines"), ("file", file)];
        fs::write_atomically(&old, "a\n").unwrap();
        let worker = start(&node, &[&source(old.as_str())]).await;
        eventually("the first line is read", async || node.values("lines").await == ["a"]).await;
        worker.stop().await;
        fs::write_atomically(&old, "a\nb\n").unwrap();
        let worker = start(&node, &[&source(new.as_str())]).await;
        assert_eq!(stored_name(&worker).await, old);

        let address = worker.address();
        send(address, "PUT /connectors/source/stop", &json!({})).await;
        is_in_state(address, "source", "STOPPED", 0).await;
        let mut offsets = get(address, "/connectors/source/offsets").await.body;
        offsets["offsets"][0]["partition"]["filename"] = json!(new);
        assert_eq!(send(address, "PATCH /connectors/source/offsets", &offsets).await.status, 200);
        send(address, "PUT /connectors/source/resume", &json!({})).await;
        eventually("each line is read once", async || node.values("lines").await == ["a", "b"]).await;
        worker.stop().await;
    });
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn a_changed_list_of_mongodb_hosts_loses_no_change() {
    with_node(|node| async move {
        let Some(mongodb) = MongoDb::start().await else { return };
        let access = mongodb.access("", "replicaSet=rs&serverSelectionTimeoutMS=300000");
        let connector = |name, class, own| {
            with_access(&[("name", name), ("connector.class", class), ("database", "shop"), own], &access)
        };
        let sink = connector("sink", "com.mongodb.kafka.connect.MongoSinkConnector", ("topics", "orders"));
        let source = connector("source", "com.mongodb.kafka.connect.MongoSourceConnector", ("collection", "orders"));
        let has_offset = async |worker: &Worker, name: &str| {
            let path = format!("/connectors/{name}/offsets");
            eventually(&path, async || get(worker.address(), &path).await.body["offsets"][0].is_object()).await;
        };
        let worker = start(&node, &[&source]).await;
        has_offset(&worker, "source").await;
        worker.stop().await;

        node.produce("orders", &[r#"{"n":1}"#]).await;
        let uri = config(&source)["connection.uri"].replace("//", &format!("//127.0.0.1:{},", mongodb.port(0)));
        let moved = [&source[..], &[("connection.uri", &*uri)]].concat();
        let worker = start(&node, &[&moved, &sink]).await;
        let name = stored_name(&worker).await;
        has_offset(&worker, "sink").await;
        worker.stop().await;

        let worker = start(&node, &[&[&moved[..], &[("offset.partition.name", &*name)]].concat()]).await;
        eventually("the change in between arrives", async || node.values("shop.orders").await.len() == 1).await;
        worker.stop().await;
    });
}
