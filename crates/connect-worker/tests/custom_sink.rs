//! A sink that uses only the public API, with each outcome.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use ottla_connect_api::connector::{Errant, SinkRecord};
use ottla_connect_api::data::java_text;
use ottla_connect_api::sink::{Progress, Sink, SinkBatch, SinkContext, SinkError, SinkPlugin, SinkResult};
use ottla_connect_api::{DataError, Work};
use ottla_connect_worker::runtime::{Mode, Plugins, Worker};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::support::{Node, eventually, get, send, with_node};

const BUFFERING: SinkPlugin = SinkPlugin::new("Buffering", &[], |_| Ok(Box::new(Buffering::default())));

/// The topics and offsets of the written records.
static WRITTEN: Mutex<BTreeSet<(String, i64)>> = Mutex::new(BTreeSet::new());
/// The values that a task has received.
static RECEIVED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Buffers records until a flush, which rejects the value `bad`. The other values in `add` disturb it.
#[derive(Debug, Default)]
struct Buffering {
    buffer: Vec<(SinkRecord, String)>,
    has_guard: bool,
    has_panicked: bool,
}

impl Buffering {
    fn add(&mut self, batch: SinkBatch) -> SinkResult {
        assert!(self.has_guard, "the worker has opened the task");
        assert_eq!(batch.origins.iter().map(|origin| origin.records).sum::<usize>(), batch.records.len());
        for record in batch.records {
            let value = java_text(None, &record.record.value.value);
            let is_first = RECEIVED.lock().insert(value.clone());
            self.buffer.push((record, value.clone()));
            match value.as_str() {
                "retriable" if is_first => return Err(SinkError::Retriable(DataError::new("the target is down"))),
                "permanent" if is_first => return Err(SinkError::Permanent(DataError::new("the target is full"))),
                "panic" if is_first => {
                    self.has_panicked = true;
                    panic!("a bug in the sink");
                }
                "misplaced" => {
                    let rejected = Errant { place: 999, cause: DataError::new("it is bad") };
                    return Ok(Progress::default().with_rejected(vec![rejected]));
                }
                "rewind" if is_first => {
                    let (first, _) = std::mem::take(&mut self.buffer).remove(0);
                    let rewind = [((first.record.topic, first.partition), first.offset)];
                    return Ok(Progress::default().with_rewind(rewind.into()));
                }
                _ => {}
            }
        }
        Ok(Progress::default().with_pending(self.buffer.len()))
    }
}

impl Sink for Buffering {
    fn open(&mut self, context: &mut SinkContext) {
        self.has_guard = context.guard.is_some();
    }

    fn put(&mut self, batch: SinkBatch) -> Work<'_, SinkResult> {
        Box::pin(async move { self.add(batch) })
    }

    fn flush(&mut self) -> Work<'_, SinkResult> {
        if self.buffer.iter().any(|(_, value)| value == "discarded") && RECEIVED.lock().insert("a flush".to_owned()) {
            let (first, _) = std::mem::take(&mut self.buffer).remove(0);
            let rewind = [((first.record.topic, first.partition), first.offset)];
            return Box::pin(async move { Ok(Progress::default().with_rewind(rewind.into())) });
        }
        let mut rejected = Vec::new();
        for (place, (record, value)) in self.buffer.drain(..).enumerate() {
            if value == "bad" {
                rejected.push(Errant { place, cause: DataError::new("it is bad") });
            } else {
                WRITTEN.lock().insert((record.record.topic, record.offset));
            }
        }
        Box::pin(async move { Ok(Progress::default().with_rejected(rejected)) })
    }

    fn close<'a>(&'a mut self, _: &'a [(String, i32)]) -> Work<'a, ()> {
        assert!(!self.has_panicked, "a second bug in the sink");
        Box::pin(async {})
    }
}

fn written(topic: &str) -> Vec<i64> {
    WRITTEN.lock().iter().filter(|(known, _)| known == topic).map(|(_, offset)| *offset).collect()
}

fn connector(topic: &str) -> Value {
    json!({
        "connector.class": "Buffering",
        "topics": topic,
        "errors.tolerance": "all",
        "errors.deadletterqueue.topic.name": "letters",
        "ottla.task.restart.delay.ms": "100",
        "consumer.override.partition.assignment.strategy": "org.apache.kafka.clients.consumer.RangeAssignor",
        // A consumer that does not leave the group blocks the next task for longer than a test waits.
        "consumer.override.session.timeout.ms": "1800000",
    })
}

/// Starts a worker whose connector `sink` reads a topic with these values.
async fn run(node: &Node, topic: &str, values: &[&str], flush_interval_ms: &str) -> Worker {
    node.produce(topic, values).await;
    let offsets = node.path("connect.offsets");
    let properties =
        [("offset.storage.file.filename", offsets.as_str()), ("offset.flush.interval.ms", flush_interval_ms)];
    let worker = node.worker_with(Plugins(&[&BUFFERING]), Mode::Standalone(Vec::new()), &properties).await;
    assert_eq!(send(worker.address(), "PUT /connectors/sink/config", &connector(topic)).await.status, 201);
    worker
}

async fn status(rest: SocketAddr) -> Value {
    get(rest, "/connectors/sink/tasks/0/status").await.body
}

#[test]
fn stopping_the_worker_flushes_and_commits() {
    with_node(|node| async move {
        let worker = run(&node, "stopped", &["first", "last"], "3600000").await;
        eventually("the task has the records", async || RECEIVED.lock().contains("last")).await;
        assert!(written("stopped").is_empty());
        worker.stop().await;
        assert_eq!(written("stopped"), [0, 1]);
        let committed = node.admin().await.group_offsets("connect-sink").await.unwrap();
        assert_eq!(Vec::from_iter(committed.values().map(|at| at.offset)), [2]);
    });
}

#[test]
fn pending_records_are_committed_before_their_partitions_move_but_not_when_the_task_is_idle() {
    with_node(|node| async move {
        node.create("moved", 2).await;
        for partition in [0, 1] {
            node.produce_to("moved", Some(partition), &["a", "b", &format!("end of {partition}")]).await;
        }
        let offsets = node.path("connect.offsets");
        let properties = [("offset.storage.file.filename", offsets.as_str()), ("offset.flush.interval.ms", "600000")];
        let plugins = Plugins(&[&BUFFERING, &ottla_connectors::file::FileStreamSink]);
        let worker = node.worker_with(plugins, Mode::Standalone(Vec::new()), &properties).await;
        let config = json!({ "connector.class": "Buffering", "topics": "moved" });
        assert_eq!(send(worker.address(), "PUT /connectors/sink/config", &config).await.status, 201);
        let has_all = async || ["end of 0", "end of 1"].iter().all(|value| RECEIVED.lock().contains(*value));
        eventually("the task has the records", has_all).await;
        let admin = node.admin().await;
        let committed =
            async |group| Vec::from_iter(admin.group_offsets(group).await.unwrap().values().map(|at| at.offset));
        let config = json!({ "connector.class": "FileStreamSink", "topics": "moved", "file": node.path("out") });
        assert_eq!(send(worker.address(), "PUT /connectors/later/config", &config).await.status, 201);
        eventually("a later sink has become idle", async || committed("connect-later").await == [3, 3]).await;
        assert!(committed("connect-sink").await.is_empty() && written("moved").is_empty());

        let mut other = node.consumer("connect-sink", &[("auto.offset.reset", "earliest")]).await;
        other.subscribe(["moved"]).unwrap();
        eventually("another member has a partition", async || {
            let again = other.poll(Duration::from_millis(50)).await.unwrap();
            assert!(again.is_empty(), "records were written before");
            other.assignment().len() == 1
        })
        .await;
        assert_eq!((committed("connect-sink").await, written("moved")), (vec![3, 3], vec![0, 1, 2]));
        other.close().await.unwrap();
        worker.stop().await;
    });
}

#[test]
fn a_pending_record_that_is_rejected_becomes_a_dead_letter() {
    with_node(|node| async move {
        let worker = run(&node, "rejected", &["a", "bad", "c"], "200").await;
        eventually("the other records are written", async || written("rejected") == [0, 2]).await;
        eventually("the record is a dead letter", async || node.values("letters").await == ["bad"]).await;
        worker.stop().await;
    });
}

#[test]
fn discarded_records_are_read_again() {
    with_node(|node| async move {
        let worker = run(&node, "rewound", &["a", "rewind", "c"], "200").await;
        eventually("all records are written", async || written("rewound") == [0, 1, 2]).await;
        assert_eq!(status(worker.address()).await["failures"], Value::Null);
        worker.stop().await;
    });
}

#[test]
fn records_that_are_discarded_during_a_rebalance_are_read_again() {
    with_node(|node| async move {
        let worker = run(&node, "revoked", &["a", "discarded"], "3600000").await;
        eventually("the task has the records", async || RECEIVED.lock().contains("discarded")).await;
        // The task of another connector joins the group, which revokes the partition.
        let mut other = connector("other");
        other["consumer.override.group.id"] = json!("connect-sink");
        node.produce("other", &["x"]).await;
        assert_eq!(send(worker.address(), "PUT /connectors/other/config", &other).await.status, 201);
        eventually("the task has flushed", async || RECEIVED.lock().contains("a flush")).await;
        node.produce("revoked", &["after the rebalance"]).await;
        eventually("the task continues", async || RECEIVED.lock().contains("after the rebalance")).await;
        worker.stop().await;
        assert_eq!(written("revoked"), [0, 1, 2]);
    });
}

#[test]
fn a_retriable_error_restarts_the_task_and_skips_nothing() {
    with_node(|node| async move {
        let worker = run(&node, "retried", &["a", "retriable", "c"], "200").await;
        eventually("all records are written", async || written("retried") == [0, 1, 2]).await;
        assert_eq!(status(worker.address()).await["failures"]["reason"], "the target is down");
        worker.stop().await;
    });
}

#[test]
fn a_task_that_panics_leaves_its_group() {
    with_node(|node| async move {
        let worker = run(&node, "panicked", &["a", "panic", "c"], "200").await;
        eventually("all records are written", async || written("panicked") == [0, 1, 2]).await;
        assert_eq!(status(worker.address()).await["failures"]["reason"], "the connector panicked: a bug in the sink");
        worker.stop().await;
    });
}

#[test]
fn the_rejection_of_an_unknown_record_fails_the_task_unless_no_dead_letter_is_required() {
    with_node(|node| async move {
        let worker = run(&node, "misplaced", &["misplaced"], "200").await;
        let rest = worker.address();
        eventually("the task has failed", async || status(rest).await["state"] == "FAILED").await;
        let reason = "Buffering rejected the record at index 999, but the number of pending records is 1: it is bad";
        assert_eq!(status(rest).await["failures"]["reason"], reason);
        let admin = node.admin().await;
        let committed = async || admin.group_offsets("connect-sink").await.unwrap();
        assert!(committed().await.is_empty());
        let mut discarding = connector("misplaced");
        discarding["errors.deadletterqueue.topic.name"] = json!("");
        assert_eq!(send(rest, "PUT /connectors/sink/config", &discarding).await.status, 200);
        eventually("the record is skipped", async || committed().await.values().any(|at| at.offset == 1)).await;
        worker.stop().await;
    });
}

#[test]
fn a_permanent_error_waits_for_an_operator() {
    with_node(|node| async move {
        let worker = run(&node, "failed", &["a", "permanent", "c"], "200").await;
        let rest = worker.address();
        eventually("the task has failed", async || status(rest).await["state"] == "FAILED").await;
        let failures = status(rest).await["failures"].clone();
        assert_eq!((&failures["reason"], &failures["next_restart"]), (&json!("the target is full"), &Value::Null));
        assert!(!written("failed").contains(&1));
        assert_eq!(send(rest, "PUT /connectors/sink/config", &connector("failed")).await.status, 200);
        eventually("all records are written", async || written("failed") == [0, 1, 2]).await;
        worker.stop().await;
    });
}
