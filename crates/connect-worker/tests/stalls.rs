//! Tasks that wait without an error, and how the status and `ottla doctor` show them.

use std::net::SocketAddr;
use std::process::Command;

use ottla_connect_worker::runtime::{Mode, Plugins};
use ottla_env::fs;
use ottla_testkit::process::free_port;
use serde_json::json;

use crate::numbers::Numbers;
use crate::support::{binary, eventually, get, is_in_state, send, with_configured_node, with_node};

async fn create_sink(rest: SocketAddr, file: &str, brokers: &str) {
    let config = json!({
        "connector.class": "FileStreamSink", "topics": "t", "file": file, "ottla.task.stall.timeout.ms": "200",
        "consumer.override.bootstrap.servers": brokers, "consumer.override.default.api.timeout.ms": "3000",
    });
    assert_eq!(send(rest, "PUT /connectors/sink/config", &config).await.status, 201);
}

async fn is_stalled(rest: SocketAddr, cause: &str) {
    eventually(cause, async || {
        let task = get(rest, "/connectors/sink/tasks/0/status").await.body;
        let trace = task["trace"].as_str().unwrap_or_default();
        task["state"] == "FAILED" && trace.contains("making no progress") && trace.contains(cause)
    })
    .await;
}

#[test]
fn a_sink_reports_an_offline_partition_and_reads_the_others() {
    let disks = tempfile::tempdir().unwrap();
    let dirs = ["a", "b"].map(|name| disks.path().join(name));
    let list = dirs.each_ref().map(|dir| dir.display().to_string()).join(",");
    let properties = [
        ("log.dirs", list.as_str()),
        ("replica.high.watermark.checkpoint.interval.ms", "50"),
        ("offsets.topic.num.partitions", "1"),
    ];
    with_configured_node(&properties, |node| async move {
        let (file, offsets) = (node.path("lines.txt"), node.path("connect.offsets"));
        let has = |line: &str| fs::read_to_string(&file).unwrap_or_default().contains(line);
        node.create("t", 2).await;
        node.produce("t", &["before"]).await;
        let worker = node.worker(Mode::Standalone(Vec::new()), &[("offset.storage.file.filename", &offsets)]).await;
        let rest = worker.address();
        create_sink(rest, &file, &node.bootstrap()).await;
        eventually("the sink runs", async || has("before")).await;

        assert!(fs::exists(dirs[0].join("__consumer_offsets-0")));
        let lost = (0..2).find(|partition| fs::exists(dirs[1].join(format!("t-{partition}")))).unwrap();
        fs::rename(&dirs[1], dirs[1].with_extension("gone")).unwrap();
        let cause = format!("partition t-{lost} is offline");
        is_stalled(rest, &cause).await;
        node.produce_to("t", Some(1 - lost), &["after"]).await;
        eventually("the other partition is read", async || has("after")).await;

        let arguments = ["doctor", "-b", &node.bootstrap(), "--connect", &format!("http://{rest}")];
        let report =
            String::from_utf8(Command::new(binary().unwrap()).args(arguments).output().unwrap().stdout).unwrap();
        let finding = report.lines().find(|line| line.starts_with("serious: task 0 of connector sink"));
        assert!(finding.is_some_and(|line| line.ends_with(&cause)), "{report}");

        node.admin().await.delete_topics(&["t".to_owned()]).await.unwrap();
        is_in_state(rest, "sink", "RUNNING", 1).await;
        worker.stop().await;
    });
}

#[test]
#[ignore = "deep: waits for timeouts"]
fn a_sink_reports_brokers_that_cannot_be_reached() {
    with_node(|node| async move {
        let offsets = node.path("connect.offsets");
        let worker = node.worker(Mode::Standalone(Vec::new()), &[("offset.storage.file.filename", &offsets)]).await;
        let closed = format!("127.0.0.1:{}", free_port().await.unwrap());
        create_sink(worker.address(), &node.path("lines.txt"), &closed).await;
        is_stalled(worker.address(), &closed).await;
        worker.stop().await;
    });
}

#[test]
fn a_source_that_is_too_far_ahead_of_its_acknowledgments_loses_nothing() {
    with_node(|node| async move {
        let offsets = node.path("connect.offsets");
        let properties = [
            ("offset.storage.file.filename", offsets.as_str()),
            ("offset.flush.interval.ms", "60000"),
            ("producer.linger.ms", "1000"),
        ];
        let worker = node.worker_with(Plugins(&[&Numbers]), Mode::Standalone(Vec::new()), &properties).await;
        node.create("t", 1).await;
        // These are 80 polls, and the worker allows 64 without an acknowledgment.
        let config = json!({ "connector.class": "Numbers", "topic": "t", "first": "70000", "last": "70399" });
        assert_eq!(send(worker.address(), "PUT /connectors/a/config", &config).await.status, 201);
        eventually("all numbers are written", async || node.end("t").await >= 400).await;
        assert_eq!(node.values("t").await, Vec::from_iter((70_000..70_400).map(|number| number.to_string())));
        worker.stop().await;
    });
}
