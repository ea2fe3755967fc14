//! The lag of groups, in every place that shows it: records that a group can still get, and their age.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use ottla_client::{OffsetAndMetadata, Producer, ProducerRecord, TopicPartition};
use ottla_env::task::{self, Runtime};
use ottla_testkit::process::Program;
use serde_json::Value;

use crate::kafka;
use crate::support::http::{address, get};
use crate::support::{Node, eventually, ottla, with_node};

/// Topics, the offset that a group of the same name has committed there, and the records that it can still get.
const LAGS: [(&str, i64, i64); 7] = [
    // A record and the marker of its transaction.
    ("committed", 1, 0),
    ("aborted", 1, 0),
    // Three records in transactions of their own: their markers do not count.
    ("unread", 0, 3),
    ("half", 2, 2),
    ("open", 1, 0),
    ("deleted", 0, 0),
    ("plain", 1, 2),
];

async fn transaction(producer: &Producer, topic: &str, commits: bool) {
    producer.begin_transaction().unwrap();
    write(producer, topic).await;
    let ended = if commits { producer.commit_transaction().await } else { producer.abort_transaction().await };
    ended.unwrap();
}

async fn write(producer: &Producer, topic: &str) {
    producer.send(ProducerRecord::new(topic, b"v")).await.unwrap().wait().await.unwrap();
}

/// Writes the topics and commits the offsets. The transaction in `open` ends with the producer.
async fn prepare(node: &Node) -> Producer {
    let admin = node.admin().await;
    let producer = node.producer(&[("transactional.id", "x")]).await;
    producer.init_transactions().await.unwrap();
    for (topic, ..) in LAGS {
        node.create(topic, &[]).await;
    }
    for topic in ["committed", "aborted", "unread", "unread", "unread", "half", "half", "half", "open"] {
        transaction(&producer, topic, true).await;
    }
    for _ in 0..3 {
        transaction(&producer, "aborted", false).await;
        for topic in ["deleted", "plain"] {
            node.produce(ProducerRecord::new(topic, b"v")).await.unwrap();
        }
    }
    producer.begin_transaction().unwrap();
    write(&producer, "open").await;
    admin.delete_records(&[(TopicPartition::new("deleted", 0), -1)].into()).await.unwrap();
    for (topic, offset, _) in LAGS {
        let offsets = [(TopicPartition::new(topic, 0), OffsetAndMetadata::new(offset))].into();
        admin.alter_group_offsets(topic, &offsets).await.unwrap();
    }
    producer
}

fn json(node: &Node, command: &[&str]) -> Value {
    let address = node.server.address().to_string();
    let ran = ottla(command.iter().copied().chain(["-o", "json", "-b", &address]));
    assert_eq!(ran.code, Some(0), "{}", ran.stderr);
    serde_json::from_str(&ran.stdout).unwrap()
}

/// Lags by group as the commands show them.
fn check_commands(node: &Node) {
    let groups = LAGS.map(|(group, ..)| group);
    let described = json(node, &[&["group", "describe"][..], &groups].concat());
    let top = json(node, &["top", "-i", "1"]);
    for ((group, _, lag), described) in LAGS.into_iter().zip(described.as_array().unwrap()) {
        let partition = &described["partitions"][0];
        assert_eq!((&described["total_lag"], &partition["lag"]), (&lag.into(), &lag.into()), "{described}");
        assert_eq!(partition["lag_ms"] == 0, lag == 0, "{described}");
        let row = top["groups"].as_array().unwrap().iter().find(|row| row["group"] == group).unwrap();
        assert_eq!((&row["lag"], row["behind_seconds"] == 0.0), (&lag.into(), lag == 0), "{row}");
    }
    let explained = json(node, &["group", "explain", "open"]);
    assert!(explained["explanation"].to_string().contains("open transaction starting at offset 2:"), "{explained}");
}

/// Values of a metric by group.
async fn metric(http: SocketAddr, name: &str, label: &str) -> BTreeMap<String, f64> {
    let body = get(http, "/metrics").await.body;
    let lines = body.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix('{'));
    let value = |line: &str| {
        let (labels, value) = line.rsplit_once(' ')?;
        let (_, group) = labels.split_once(&format!("{label}=\""))?;
        Some((group.split('"').next()?.to_owned(), value.parse().ok()?))
    };
    lines.filter_map(value).collect()
}

#[test]
fn only_records_that_a_group_can_get_are_lag() {
    Runtime::new(2).unwrap().block_on(async {
        let node = Node::start(&[("ottla.http.listener", "127.0.0.1:0")]).await;
        let _open = prepare(&node).await;
        check_commands(&node);
        let http = address(&node).unwrap();
        let listed = get(http, "/api/groups").await.json();
        for (group, _, lag) in LAGS {
            let row = listed.as_array().unwrap().iter().find(|row| row["group"] == group).unwrap();
            assert_eq!(row["total_lag"], lag, "{row}");
            assert_eq!(get(http, &format!("/api/groups/{group}")).await.json()["total_lag"], lag, "{group}");
        }
        eventually("the lag is measured", async || {
            metric(http, "kafka_consumergroup_lag", "consumergroup").await.len() == LAGS.len()
        })
        .await;
        let records = metric(http, "kafka_consumergroup_lag", "consumergroup").await;
        let seconds = metric(http, "kafka_consumergroup_group_max_lag_seconds", "group").await;
        for (group, _, lag) in LAGS {
            assert_eq!(records.get(group), Some(&(lag as f64)), "{records:?}");
            assert_eq!(seconds.get(group).map(|age| *age == 0.0), Some(lag == 0), "{group}: {seconds:?}");
        }
    });
}

#[test]
#[ignore = "deep: starts a JVM"]
fn apache_kafka_tells_enough_for_the_same_lag() {
    let Some(home) = kafka::server("lag of groups against Kafka") else { return };
    Runtime::new(2).unwrap().block_on(async {
        let node = Node::start_program(Program::Kafka(home), kafka::ONE_NODE).await;
        let _open = prepare(&node).await;
        check_commands(&node);
    });
}

#[test]
fn a_streams_group_is_described_with_its_members_and_lag() {
    with_node(&[], |node| async move {
        node.create("in-app", &[]).await;
        node.fill("in-app", 3, 1).await;
        let admin = node.admin().await;
        admin.group_coordinator("app").await.unwrap();
        let (stop, stopped) = tokio::sync::watch::channel(false);
        let member = task::spawn("member", crate::kafka_groups_peer::stream(admin.clone(), "app", stopped));
        eventually("the member has both tasks", async || {
            let group = admin.describe_streams_group("app").await;
            group.is_ok_and(|group| group.members.iter().any(|member| member.assignment.active.len() == 2))
        })
        .await;
        let described = json(&node, &["group", "describe", "app"]);
        assert_eq!(described[0]["members"], 1, "{described}");
        for (index, topic) in ["app-r-repartition", "in-app"].into_iter().enumerate() {
            let partition = &described[0]["partitions"][index];
            assert!(partition["topic"] == topic && partition["member_id"] == "m", "{described}");
        }
        let explained = ottla_admin::explain::group::of(&admin, "app").await.unwrap();
        assert_eq!(explained.group_type.as_deref(), Some("streams"));
        assert!(explained.is_lag_partial && described[0]["is_lag_partial"] == true, "{described}");
        let listed = ottla_admin::report::groups(&admin, |group| group == "app").await.unwrap();
        assert_eq!(listed[0].total_lag, None, "nothing is committed");

        stop.send(true).unwrap();
        member.await.unwrap();
        let offsets = [(TopicPartition::new("in-app", 0), OffsetAndMetadata::new(1))].into();
        admin.alter_group_offsets("app", &offsets).await.unwrap();
        let described = json(&node, &["group", "describe", "app"]);
        assert!(described[0]["members"] == 0 && described[0]["total_lag"] == 2, "{described}");
        assert_eq!(described[0]["is_lag_partial"], false);
        let unknown = ottla_admin::report::group(&admin, "unknown").await.unwrap_err();
        assert_eq!(unknown.code(), Some(ottla_client::ErrorCode::GroupIdNotFound));
    });
}

#[test]
fn lists_and_descriptions_agree_about_partitions_without_a_commit() {
    crate::support::with_talkative_node(&[("ottla.http.listener", "127.0.0.1:0")], |node| async move {
        for (topic, records) in [("a", 3), ("b", 5), ("empty", 0)] {
            node.create(topic, &[]).await;
            node.fill(topic, records, 1).await;
        }
        let mut consumer = node.consumer("g", &[("enable.auto.commit", "false")]).await;
        consumer.subscribe(["a", "b", "empty"]).unwrap();
        eventually("the member has all partitions", async || {
            consumer.poll(Duration::from_millis(100)).await.unwrap();
            consumer.assignment().len() == 3
        })
        .await;
        for (topic, lag, is_partial) in [("a", 2, true), ("b", 6, false)] {
            consumer.commit_offsets([(TopicPartition::new(topic, 0), OffsetAndMetadata::new(1))].into()).await.unwrap();
            let listed = get(address(&node).unwrap(), "/api/groups").await.json();
            let (described, top) = (json(&node, &["group", "describe", "g"]), json(&node, &["top", "-i", "1"]));
            for (row, name) in [(&listed[0], "total_lag"), (&described[0], "total_lag"), (&top["groups"][0], "lag")] {
                assert!(row[name] == lag && row["is_lag_partial"] == is_partial, "{row}");
            }
            assert_eq!(json(&node, &["group", "explain", "g"])["members"][0]["is_lag_partial"], is_partial);
            eventually("the metric agrees", async || {
                let partial = metric(address(&node).unwrap(), "ottla_consumergroup_lag_partial", "consumergroup").await;
                partial.get("g") == Some(&f64::from(is_partial))
            })
            .await;
        }
    });
}
