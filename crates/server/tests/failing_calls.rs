//! System calls that fail, for real: `strace` makes them fail in a running node. Within a second of the first failure
//! its log directory is offline; nothing is acknowledged any more, and what was acknowledged before is there after a
//! restart. A failure to send costs its connection alone. Counts as not run where nobody may trace.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_client::{Producer, ProducerConfig, ProducerRecord, TopicPartition};
use ottla_env::time::{self, Instant};
use ottla_env::{fs, task};
use support::{Node, with_talkative_node};
use tempfile::NamedTempFile;

/// How long a node may take to notice, on a machine that does other things too.
const PATIENCE: Duration = Duration::from_secs(20);

/// From the failure of a call to the end of its log directory, told by the clock of the machine that both share.
const OFFLINE_WITHIN_MS: i64 = 1_000;

/// A strace that makes calls of a process fail, until it is dropped, and the file that it tells them in.
struct Failing(Child, NamedTempFile);

impl Failing {
    /// `calls` fail with EIO from now on; None if nobody may trace here.
    async fn calls(node: &Node, calls: &str) -> Option<Self> {
        Self::calls_with(node, calls, "EIO").await
    }

    /// As [`Self::calls`], with another error.
    async fn calls_with(node: &Node, calls: &str, error: &str) -> Option<Self> {
        let id = node.server.id().unwrap();
        let mut strace = Command::new("strace");
        let told = NamedTempFile::new().unwrap();
        strace.args(["-f", "-qq", "-ttt", "-o"]).arg(told.path()).args(["-e", &format!("trace={calls}")]);
        strace.args(["-e", &format!("inject={calls}:error={error}"), "-p", &id.to_string()]);
        let mut failing = Self(strace.stdin(Stdio::null()).stderr(Stdio::null()).spawn().ok()?, told);
        let began = Instant::now();
        loop {
            let status = fs_status(id);
            if status.lines().any(|line| line.starts_with("TracerPid:") && !line.ends_with("\t0")) {
                return Some(failing);
            }
            if failing.0.try_wait().unwrap().is_some() {
                return None;
            }
            assert!(began.elapsed() < PATIENCE, "strace does not attach");
            time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// When the first call failed, in ms of the clock. Its line is there a moment after it.
    async fn first_ms(&self) -> i64 {
        let mut first = None;
        let began = Instant::now();
        while first.is_none() {
            assert!(began.elapsed() < PATIENCE, "no call fails");
            time::sleep(Duration::from_millis(5)).await;
            let told = fs::read_to_string(self.1.path()).unwrap_or_default();
            let line = told.lines().find(|line| line.ends_with("(INJECTED)"));
            // The process, the time, the call.
            first = line.and_then(|line| line.split_whitespace().nth(1)?.parse::<f64>().ok());
        }
        first.map_or(0, |seconds| (seconds * 1000.0) as i64)
    }
}

/// The time of day of a line of the node, in ms: `2026-11-28T11:24:33.123Z`.
fn ms_of_day(line: &serde_json::Value) -> i64 {
    let text = line["timestamp"].as_str().unwrap();
    let number = |at: std::ops::Range<usize>| text[at].parse::<i64>().unwrap();
    ((number(11..13) * 60 + number(14..16)) * 60 + number(17..19)) * 1000 + number(20..23)
}

impl Drop for Failing {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// What the kernel says of a process. It says so in files whose length is 0.
#[allow(clippy::disallowed_methods, reason = "a file of the kernel, not of the node")]
fn fs_status(id: u32) -> String {
    std::fs::read_to_string(format!("/proc/{id}/status")).unwrap_or_default()
}

/// Whether a record is acknowledged soon. One that is not may be in the log all the same.
async fn is_acknowledged(node: &Node) -> bool {
    let attempt = async {
        let mut config = ProducerConfig { client: node.client(), ..ProducerConfig::default() };
        for (name, ms) in [("delivery.timeout.ms", "1500"), ("request.timeout.ms", "1000"), ("max.block.ms", "1000")] {
            config.set(name, ms).unwrap();
        }
        let Ok(producer) = Producer::connect(config).await else { return false };
        match producer.send(ProducerRecord::new("t", b"x")).await {
            Ok(sent) => sent.wait().await.is_ok(),
            Err(_) => false,
        }
    };
    // A node whose last directory failed ends, and then there is nobody to connect to.
    time::timeout(Duration::from_secs(4), attempt).await.unwrap_or(false)
}

/// A machine that does not let the node run for a second says nothing of the node: then it is tried again, on another
/// one.
fn nothing_is_acknowledged_after(calls: &str, properties: &[(&str, &str)]) {
    const ATTEMPTS: usize = 3;
    let mut attempts = (0..ATTEMPTS).map(|_| offline_after_ms(calls, properties));
    assert!(attempts.any(|took_ms| took_ms <= OFFLINE_WITHIN_MS), "{calls}: each of {ATTEMPTS} nodes took longer");
}

/// Makes calls fail in a new node and judges it. Gives how long it took to go offline.
fn offline_after_ms(calls: &str, properties: &[(&str, &str)]) -> i64 {
    const DAY_MS: i64 = 86_400_000;
    let took = Arc::new(AtomicI64::new(0));
    let note = Arc::clone(&took);
    with_talkative_node(properties, |mut node| async move {
        node.create("t", &[("flush.messages", "1")]).await;
        node.fill("t", 3, 10).await;
        let mut acknowledged = 3;
        let Some(failing) = Failing::calls(&node, calls).await else {
            println!("NOT RUN: failing {calls} needs strace, and to be allowed to trace");
            return;
        };
        // Calls that fail in the background may take a moment to come.
        let began = Instant::now();
        while is_acknowledged(&node).await {
            acknowledged += 1;
            assert!(began.elapsed() < PATIENCE, "{calls} fail, and it is acknowledged all the same");
        }
        let failed_ms = failing.first_ms().await % DAY_MS;
        drop(failing);
        for _ in 0..2 {
            assert!(!is_acknowledged(&node).await, "the calls succeed again, which proves nothing");
        }
        let offline = node.events("log_directory_offline");
        let told_ms = ms_of_day(offline.first().expect("it is told"));
        let took_ms = (told_ms - failed_ms).rem_euclid(DAY_MS);
        // The two clocks may differ by a tick.
        let took_ms = if took_ms > DAY_MS / 2 { 0 } else { took_ms };
        println!("{calls}: offline {took_ms} ms after the first failure");
        note.store(took_ms, Ordering::Relaxed);
        node.server.kill_and_restart().await;
        let end = node.offset("t", OffsetSpec::Latest).await;
        assert!(end >= acknowledged, "{acknowledged} were acknowledged, {end} are there");
        node.produce(ProducerRecord::new("t", b"x")).await.expect("a restart has looked at the directory again");
        assert!(fs::exists(node.server.data().join("t-0")));
    });
    took.load(Ordering::Relaxed)
}

#[test]
#[ignore = "deep: needs strace"]
fn syncs() {
    nothing_is_acknowledged_after("fdatasync,fsync", &[]);
}

#[test]
#[ignore = "deep: needs strace"]
fn writes() {
    nothing_is_acknowledged_after("pwrite64", &[]);
}

/// Kafka's way: an error while a response is sent closes its connection (`Selector.pollSelectionKeys`), whichever side
/// of sendfile it came from, and says nothing of the log. A look at the records, as any read of bytes that nobody has
/// checked yet, would find out about the device.
#[test]
#[ignore = "deep: needs strace"]
fn a_send_that_fails_costs_its_connection_alone() {
    with_talkative_node(&[], |node| async move {
        node.create("t", &[]).await;
        // Less would be copied, and sent without sendfile.
        node.fill("t", 3, 10_000).await;
        let mut consumer = node.consumer("g", &[("auto.offset.reset", "earliest")]).await;
        consumer.assign([TopicPartition::new("t", 0)]);
        let Some(failing) = Failing::calls(&node, "sendfile").await else {
            println!("NOT RUN: failing sendfile needs strace, and to be allowed to trace");
            return;
        };
        let received = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&received);
        let reading = task::spawn("reading", async move {
            while counted.load(Ordering::Relaxed) < 4 {
                if let Ok(records) = consumer.poll(Duration::from_millis(200)).await {
                    counted.fetch_add(records.len(), Ordering::Relaxed);
                }
            }
        });
        failing.first_ms().await;
        node.produce(ProducerRecord::new("t", b"x")).await.expect("others are served");
        assert_eq!(received.load(Ordering::Relaxed), 0, "nothing can be sent");
        drop(failing);
        time::timeout(PATIENCE, reading).await.expect("the consumer comes back and reads on").unwrap();
        assert!(!node.server.log().contains("log_directory_offline"), "{}", node.server.log_tail());
    });
}

/// syncfs also reports failed writes of other programs on the same file system. The logs' own syncs succeed, so the
/// shutdown is clean.
#[test]
#[ignore = "deep: needs strace"]
fn a_failed_sync_of_the_whole_file_system_does_not_condemn_the_log_directory() {
    const LOGS: i32 = 50;
    with_talkative_node(&[], |mut node| async move {
        node.try_create("t", Some(LOGS), &[]).await.unwrap();
        let producer = node.producer(&[]).await;
        for partition in 0..LOGS {
            let sent = producer.send(ProducerRecord::new("t", b"x").with_partition(partition)).await.unwrap();
            sent.wait().await.unwrap();
        }
        drop(producer);
        let Some(failing) = Failing::calls_with(&node, "syncfs", "ENOSPC").await else {
            println!("NOT RUN: failing syncfs needs strace, and to be allowed to trace");
            return;
        };
        let stopped = node.server.stop().await.unwrap();
        failing.first_ms().await;
        drop(failing);
        assert!(stopped.success(), "{}", node.server.log_tail());
        assert_eq!(node.events("log_directory_offline"), Vec::<serde_json::Value>::new());
        node.server.start().await.unwrap();
        assert_eq!(node.offset("t", OffsetSpec::Latest).await, 1);
    });
}

/// Threads, file descriptors and ports that the system refuses for a moment. A node that lost a task by that answered
/// nobody any more.
#[test]
#[ignore = "deep: needs strace"]
fn refused_calls_cost_their_moment_alone() {
    // The first calls of each thread fail.
    for (calls, error) in
        [("clone3,clone", "EAGAIN"), ("openat", "EMFILE:when=1..30"), ("connect", "EADDRNOTAVAIL:when=1..10")]
    {
        let intervals = [
            ("replica.high.watermark.checkpoint.interval.ms", "100"),
            ("log.flush.offset.checkpoint.interval.ms", "100"),
        ];
        with_talkative_node(&intervals, |node| async move {
            node.create("t", &[("segment.bytes", "1048576")]).await;
            let Some(failing) = Failing::calls_with(&node, calls, error).await else {
                println!("NOT RUN: failing {calls} needs strace, and to be allowed to trace");
                return;
            };
            let began = Instant::now();
            for round in 0.. {
                // Both need the controller, whose syncs run on threads of their own.
                let name = format!("t{round}");
                node.create(&name, &[]).await;
                node.admin().await.delete_topics(&[name]).await.unwrap();
                node.fill("t", 1, 500_000).await;
                if round >= 5 || began.elapsed() > PATIENCE {
                    break;
                }
            }
            drop(failing);
            node.produce(ProducerRecord::new("t", b"x")).await.expect("it goes on");
            let offline = node.events("log_directory_offline");
            assert_eq!(offline, Vec::<serde_json::Value>::new(), "{calls}: {}", node.server.log_tail());
            assert!(!node.server.log().contains("panicked"), "{calls}: {}", node.server.log_tail());
        });
    }
}

/// Linux has preadv2 since 4.6, and filters of system calls often forbid it.
#[test]
#[ignore = "deep: needs strace"]
fn reads_succeed_without_preadv2() {
    for error in ["ENOSYS", "EPERM"] {
        with_talkative_node(&[], |mut node| async move {
            node.create("t", &[]).await;
            node.fill("t", 3, 10).await;
            // Records of an earlier process are read through preadv2.
            node.server.restart().await;
            let Some(failing) = Failing::calls_with(&node, "preadv2", error).await else {
                println!("NOT RUN: failing preadv2 needs strace, and to be allowed to trace");
                return;
            };
            let mut consumer = node.consumer("g", &[("auto.offset.reset", "earliest")]).await;
            consumer.assign([TopicPartition::new("t", 0)]);
            let (mut received, began) = (0, Instant::now());
            while received < 3 {
                assert!(began.elapsed() < PATIENCE, "{error}: {received} of 3 records");
                received += consumer.poll(Duration::from_millis(200)).await.unwrap().len();
            }
            failing.first_ms().await;
            assert_eq!(node.events("log_directory_offline"), Vec::<serde_json::Value>::new());
        });
    }
}

/// Checkpoints are replaced by renaming.
#[test]
#[ignore = "deep: needs strace"]
fn renames() {
    nothing_is_acknowledged_after("rename", &[("replica.high.watermark.checkpoint.interval.ms", "100")]);
}
