//! Source connectors whose records and offsets are written in transactions.

use std::process::{Child, Command, Stdio};

use ottla_connect_worker::runtime::{Mode, Plugins, Worker};
use ottla_env::fs;
use serde_json::{Value, json};

use crate::numbers::Numbers;
use crate::support::{Node, binary, eventually, get, is_in_state, send, with_configured_node, with_node};

/// The properties of a worker that writes in transactions.
const PROPERTIES: [(&str, &str); 6] = [
    ("group.id", "workers"),
    ("config.storage.topic", "connect-configs"),
    ("offset.storage.topic", "connect-offsets"),
    ("status.storage.topic", "connect-status"),
    ("exactly.once.source.support", "enabled"),
    ("heartbeat.interval.ms", "100"),
];

async fn worker(node: &Node) -> Worker {
    node.worker_with(Plugins(&[&Numbers]), Mode::Distributed, &PROPERTIES).await
}

/// Texts of the numbers from the first to the second, both included.
fn numbers(first: i64, last: i64) -> Vec<String> {
    (first..=last).map(|number| number.to_string()).collect()
}

/// The last record of the workers' topic with a key.
async fn kept(node: &Node, key: &str) -> Option<Value> {
    let records = node.records("connect-configs").await;
    let found = records.iter().rev().find(|record| record.key.as_deref() == Some(key.as_bytes()))?;
    serde_json::from_slice(found.value.as_deref()?).ok()
}

#[test]
fn records_and_offsets_are_committed_together() {
    with_node(|node| async move {
        let first = worker(&node).await;
        let rest = first.address();
        let mut config = json!({
            "connector.class": "Numbers",
            "topic": "numbers",
            "last": "49",
            "dropped": "12",
            "exactly.once.support": "required",
            "transaction.boundary": "connector",
            "offsets.storage.topic": "own-offsets",
        });
        let created = send(rest, "PUT /connectors/a/config", &config).await;
        assert_eq!(created.status, 201, "{created:?}");
        // The transaction with 12 began with 10.
        let expected = [numbers(0, 9), numbers(15, 49)].concat();
        eventually("the numbers are committed", async || node.committed("numbers").await == expected).await;
        let position = |next: i64| json!([{ "partition": { "task": 0 }, "offset": { "next": next } }]);
        eventually("the offset is stored", async || {
            get(rest, "/connectors/a/offsets").await.body["offsets"] == position(50)
        })
        .await;
        assert_eq!(kept(&node, "tasks-fencing-a").await, Some(json!({ "task-count": 1 })));
        first.stop().await;

        // Another worker goes on, with other tasks and boundaries.
        let second = worker(&node).await;
        let rest = second.address();
        config["last"] = json!("99");
        config["transaction.boundary"] = json!("interval");
        config["transaction.boundary.interval.ms"] = json!("30");
        assert_eq!(send(rest, "PUT /connectors/a/config", &config).await.status, 200);
        let expected = [expected, numbers(50, 99)].concat();
        eventually("the next numbers are committed", async || node.committed("numbers").await == expected).await;
        config["tasks.max"] = json!("3");
        config["last"] = json!("4");
        config["topic"] = json!("more");
        assert_eq!(send(rest, "PUT /connectors/a/config", &config).await.status, 200);
        is_in_state(rest, "a", "RUNNING", 3).await;
        eventually("the new tasks write", async || node.committed("more").await.len() == 10).await;
        assert_eq!(kept(&node, "tasks-fencing-a").await, Some(json!({ "task-count": 3 })));

        assert_eq!(send(rest, "PUT /connectors/a/stop", &Value::Null).await.status, 204);
        is_in_state(rest, "a", "STOPPED", 0).await;
        eventually("the offsets are reset", async || {
            send(rest, "DELETE /connectors/a/offsets", &Value::Null).await.status == 200
        })
        .await;
        assert_eq!(get(rest, "/connectors/a/offsets").await.body["offsets"], json!([]));
        second.stop().await;
    });
}

#[test]
fn a_change_succeeds_after_the_transactional_id_has_expired() {
    let properties = [
        ("transactional.id.expiration.ms", "2000"),
        ("transaction.remove.expired.transaction.cleanup.interval.ms", "100"),
    ];
    with_configured_node(&properties, |node| async move {
        let (worker, admin) = (worker(&node).await, node.admin().await);
        for name in ["a", "b"] {
            eventually("the ID has expired", async || admin.list_transactions().await.unwrap().is_empty()).await;
            let config = json!({ "connector.class": "Numbers", "topic": "numbers", "last": "1" });
            let connector = json!({ "name": name, "config": config, "initial_state": "STOPPED" });
            let created = send(worker.address(), "POST /connectors", &connector).await;
            assert_eq!(created.status, 201, "{created:?}");
        }
        worker.stop().await;
    });
}

/// A worker as a process, which is killed when it is dropped.
struct Killed(Child);

impl Drop for Killed {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Killed {
    fn start(node: &Node) -> Self {
        let bootstrap = node.bootstrap();
        let own = [
            ("bootstrap.servers", bootstrap.as_str()),
            ("listeners", "http://127.0.0.1:0"),
            ("key.converter", "org.apache.kafka.connect.storage.StringConverter"),
            ("value.converter", "org.apache.kafka.connect.storage.StringConverter"),
        ];
        let lines: Vec<String> =
            own.iter().chain(&PROPERTIES).map(|(name, value)| format!("{name}={value}\n")).collect();
        let file = node.path("worker.properties");
        fs::write_atomically(&file, lines.concat()).unwrap();
        let child = Command::new(binary().unwrap())
            .args(["connect", "distributed", &file])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        Self(child.unwrap())
    }
}

/// Three connectors, so that some task is within a transaction whenever the worker ends.
#[test]
#[ignore = "deep: kills workers, whose group takes seconds to notice it"]
fn every_line_is_there_once_after_workers_were_killed() {
    const LINES: i64 = 6_000;
    const CONNECTORS: [(&str, &str); 3] = [("a", "poll"), ("b", "interval"), ("c", "interval")];
    with_node(|node| async move {
        let input = node.path("in.txt");
        fs::write_atomically(&input, numbers(1, LINES).join("\n") + "\n").unwrap();
        let creator = node.worker(Mode::Distributed, &PROPERTIES).await;
        for (name, boundary) in CONNECTORS {
            let config = json!({
                "connector.class": "FileStreamSource",
                "file": input,
                "topic": format!("lines-{name}"),
                "batch.size": "40",
                "exactly.once.support": "required",
                "transaction.boundary": boundary,
                "transaction.boundary.interval.ms": "70",
            });
            let created = send(creator.address(), &format!("PUT /connectors/{name}/config"), &config).await;
            assert_eq!(created.status, 201, "{created:?}");
        }
        creator.stop().await;
        let written = async |name: &str| node.end(&format!("lines-{name}")).await;
        for round in 0..5 {
            let before = written("a").await;
            let _worker = Killed::start(&node);
            eventually(&format!("round {round} writes"), async || written("a").await > before + 300).await;
        }
        let _last = Killed::start(&node);
        let expected = numbers(1, LINES);
        for (name, _) in CONNECTORS {
            let topic = format!("lines-{name}");
            eventually(&format!("{topic} has the last line"), async || {
                node.committed(&topic).await.last() == expected.last()
            })
            .await;
            assert!(node.committed(&topic).await == expected, "{topic} has each line once, in order");
        }
    });
}
