//! The cluster changes while a command waits for the answer to its question.
#![cfg(target_os = "linux")]

use std::io::{Read as _, Write as _};
use std::process::{Command, Stdio};

use ottla_actions::catalog::OUTDATED;
use ottla_client::TopicPartition;
use ottla_client::admin::OffsetSpec;
use ottla_env::fs;
use ottla_testkit::fixture::with_runtime;
use serde_json::json;

use super::TIME;
use super::site::Site;
use crate::support::{NO_PROFILES, binary, commit, is_installed, ottla, with_node};

/// Types a command at a terminal, makes a change when the command asks, and answers yes. Returns all output.
async fn answered<T>(arguments: &str, change: impl Future<Output = T>) -> String {
    // `set -m` gives the shell the job control of an interactive one.
    let line = format!("set -m; {} {arguments}; exit $?", binary().display());
    let mut script = Command::new("script");
    script.args(["-qec", &line, "/dev/null"]).envs(NO_PROFILES).env("SHELL", "/bin/sh");
    let mut terminal = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (mut screen, mut shown) = (terminal.stdout.take().unwrap(), Vec::new());
    while !shown.ends_with(b"[y/N] ") {
        let mut byte = [0];
        assert!(screen.read_exact(&mut byte).is_ok(), "{arguments} did not ask: {}", String::from_utf8_lossy(&shown));
        shown.extend(byte);
    }
    Box::pin(change).await;
    terminal.stdin.as_mut().unwrap().write_all(b"y\n").unwrap();
    screen.read_to_end(&mut shown).unwrap();
    terminal.wait().unwrap();
    String::from_utf8(shown).unwrap()
}

/// The command refuses after the change, and succeeds if nothing changes.
async fn cross<T>(arguments: &str, change: impl Future<Output = T>) {
    let refused = answered(arguments, change).await;
    assert!(refused.contains(OUTDATED), "{arguments}: {refused}");
    let done = answered(arguments, async {}).await;
    assert!(!done.contains("error"), "{arguments}: {done}");
}

#[test]
fn a_command_does_what_it_asked() {
    if !is_installed("script") {
        return;
    }
    with_runtime(|| async {
        let site = Site::start(&[("ottla.sql.listener", "127.0.0.1:0")]).await;
        let (node, admin) = (&site.node, site.node.admin().await);
        let on = |command: &str| format!("{command} -b {}", node.server.address());
        node.create("t", &[]).await;
        node.fill("t", 3, 1).await;
        let shown = answered(&on("topic delete-records t"), node.fill("t", 5, 1)).await;
        assert!(shown.contains("up to 3 records"), "{shown}");
        assert_eq!(node.offset("t", OffsetSpec::Earliest).await, 3);

        let reset = on("group reset-offsets g -t t --to-latest --execute");
        answered(&reset, node.fill("t", 5, 1)).await;
        assert_eq!(admin.group_offsets("g").await.unwrap()[&TopicPartition::new("t", 0)].offset, 8);
        cross(&reset, commit(&admin, "g", "t", 4)).await;
        cross(&on("group delete g"), commit(&admin, "g", "t", 5)).await;

        node.create("target", &[]).await;
        let shown = answered(&on("redrive t --to target --execute"), node.fill("t", 5, 1)).await;
        assert!(shown.contains("10 dead letters") && shown.contains("10 records written"), "{shown}");

        cross(&on("topic alter t --set retention.ms=1h"), site.recreate("t")).await;
        let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
        let declared = "apiVersion: kafka.strimzi.io/v1\nkind: KafkaTopic\nmetadata: {name: t}\nspec: {config: {retention.ms: 60000}}\n";
        fs::write_atomically(file.path(), declared).unwrap();
        cross(&on(&format!("apply {} --execute --allow record-deletion", file.path().display())), site.recreate("t"))
            .await;
        cross(&on("topic delete t"), site.recreate("t")).await;
        cross(&on("topic delete t --if-exists"), node.create("t", &[])).await;

        let user = |mechanism: &str| {
            site.run("set_user_password", json!({ "user": "u", "password": "p", "mechanism": mechanism }))
        };
        user("SCRAM-SHA-256").await;
        cross(&on("user remove u"), user("SCRAM-SHA-512")).await;
        let quota = site.run("set_quotas", json!({ "client_id": "c", "quotas": { "producer_byte_rate": "1000" } }));
        cross(&on("quota remove producer_byte_rate --client-id c"), quota).await;

        let declare = |column: &str| {
            let with = "WITH (KAFKA_TOPIC='target', VALUE_FORMAT='JSON')";
            site.run(
                "run_sql",
                json!({ "statements": format!("DROP STREAM IF EXISTS s; CREATE STREAM s ({column} INT) {with};") }),
            )
        };
        declare("a").await;
        let url = site.get("/console").await["sql"].as_str().unwrap().to_owned();
        cross(&format!("sql {url} -e 'DROP STREAM s DELETE TOPIC;'"), declare("b")).await;
    });
}

#[test]
fn a_dry_run_prints_the_time_that_was_understood() {
    with_node(&[], |node| async move {
        node.create("t", &[]).await;
        for command in ["topic delete-records t --dry-run --time", "group reset-offsets g -t t --to-timestamp"] {
            let ran = ottla(format!("{command} {} -b {}", TIME.1, node.server.address()).split(' '));
            assert!(ran.code == Some(0) && ran.stderr.contains(TIME.0), "{command}: {}", ran.stderr);
        }
    });
}
