//! What newcomers do in their first hour: a trial beside the real broker, files from a pipe, a port that is in use.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::io::Write;
use std::process::{Command, Stdio};

use ottla_client::admin::OffsetSpec;
use ottla_env::fs;
use ottla_env::net::TcpListener;
use ottla_env::task::Runtime;

use crate::command_line::Running;
use crate::support::{binary, ottla, with_node};

/// The file of the real broker advertises the real broker, as Kafka's own file does: a topic deleted in the trial was
/// gone there.
#[test]
fn a_trial_does_not_reach_the_real_broker() {
    with_node(&[], |node| async move {
        node.create("orders", &[]).await;
        let (real, file) = (node.server.address(), node.server.properties_file());
        let text = fs::read_to_string(&file).unwrap();
        let text: String =
            text.lines().filter(|line| !line.starts_with("advertised")).flat_map(|l| [l, "\n"]).collect();
        let tried = tempfile::NamedTempFile::new().unwrap();
        fs::write_atomically(tried.path(), format!("{text}advertised.listeners=PLAINTEXT://{real}\n")).unwrap();
        let tried = tried.path().display().to_string();
        let port = (real.port() + 100).to_string();
        let mut trial = Running::start(&["server", "--try", &tried, "--port", &port]);
        trial.says("ready: listening on").await;
        let said = trial.told();
        let (_, rest) = said.split_once("clients can connect to ").unwrap();
        let (address, rest) = rest.split_once(", and ").unwrap();
        let (dir, _) = rest.split_once(" is removed on exit").unwrap();
        assert!(fs::exists(dir), "{said}");
        assert_ne!(address, real.to_string());
        let deleted = ottla(["topic", "delete", "orders", "-y", "-b", address]);
        assert_eq!(deleted.code, Some(1), "the trial has no such topic: {}", deleted.stdout);
        assert_eq!(ottla(["topic", "create", "trial", "-b", address]).code, Some(0));
        let written = ottla(["produce", "trial", "only a try", "-b", address]);
        assert_eq!(written.code, Some(0), "{}", written.stderr);
        let there = ottla(["topic", "list", "-b", &real.to_string()]).stdout;
        assert!(there.contains("orders") && !there.contains("trial"), "{there}");
        trial.interrupt();
        assert_eq!(trial.code().await, Some(0));
        assert!(!fs::exists(dir));
        let refused = ottla(["server", "--try", &tried, "--set", "log.dirs=/data"]);
        assert!(refused.stderr.contains("--set log.dirs: --try sets this property itself"), "{}", refused.stderr);
    });
}

/// `--command-config <(cat client.properties)` counted as an empty file, and the command went to localhost:9092.
/// `bench` connects three times.
#[test]
fn a_properties_file_may_be_a_pipe() {
    with_node(&[], |node| async move {
        let address = node.server.address();
        for words in [&["topic", "list"][..], &["bench", "produce", "-n", "10"], &["kafka-topics", "--list"]] {
            let mut command = Command::new(binary());
            command.args(words).args(["--command-config", "/dev/stdin"]);
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
            let mut child = command.spawn().unwrap();
            child
                .stdin
                .take()
                .unwrap()
                .write_all(format!("bootstrap.servers={address}\nacks=all\n").as_bytes())
                .unwrap();
            let out = child.wait_with_output().unwrap();
            let said = String::from_utf8_lossy(&out.stderr);
            assert!(out.status.success(), "{words:?}: {said}");
            assert!(!said.contains("unknown property"), "{words:?}: {said}");
        }
    });
}

#[test]
fn records_of_the_command_line_are_written() {
    with_node(&[], |node| async move {
        node.create("t", &[]).await;
        let address = node.server.address().to_string();
        let written = ottla(["produce", "t", "to be", "or not", "-b", &address]);
        assert!(written.stderr.contains("2 records written to t"), "{}", written.stderr);
        assert_eq!(node.offset("t", OffsetSpec::Latest).await, 2);
        let read = ottla(["consume", "t", "--offset", "0", "-e", "-b", &address]);
        assert_eq!(read.stdout, "to be\nor not\n");
        let beyond = ottla(["consume", "t", "--offset", "99", "-e", "-b", &address]);
        assert!(beyond.code == Some(1) && beyond.stderr.contains("t-0 ends at 2"), "{}", beyond.stderr);
    });
}

/// "Writing 1 records did not succeed within 120s" was all, whatever the brokers said.
#[test]
fn produce_tells_why_it_gives_up() {
    with_node(&[], |mut node| async move {
        node.create("t", &[]).await;
        let address = node.server.address().to_string();
        let limits = ["delivery.timeout.ms=5500", "request.timeout.ms=5000", "linger.ms=0"];
        let limits = limits.iter().flat_map(|limit| ["-X", *limit]);
        let words: Vec<&str> = ["produce", "t", "-v", "-b", &address].into_iter().chain(limits).collect();
        let mut produce = Running::start(&words);
        produce.line("1");
        produce.says("t-0 offset 0").await;
        node.server.kill().unwrap();
        produce.line("2");
        produce.says("writing 1 record to t-0 did not succeed within 5.5s; the last error was: ").await;
        produce.says("onnection refused").await;
        assert_eq!(produce.code().await, Some(1));
    });
}

#[test]
fn a_local_cluster_ends_if_its_port_is_in_use() {
    Runtime::new(2).unwrap().block_on(async {
        let port = 20_000 + std::process::id() as u16 % 10_000;
        let port = (port..30_000).step_by(7);
        let mut used = None;
        for port in port {
            if let Ok(listener) = TcpListener::bind(([127, 0, 0, 1], port).into()).await {
                used = Some((port, listener));
                break;
            }
        }
        let (port, _listener) = used.unwrap();
        let ran = ottla(["dev", "--port", &port.to_string()]);
        assert_eq!(ran.code, Some(1));
        assert!(ran.stderr.contains("not all of them are free"), "{}", ran.stderr);
    });
}
