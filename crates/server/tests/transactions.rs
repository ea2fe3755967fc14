//! Transactions of producers, from begin to markers.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_admin::transactions::{find, find_in, may_be_running};
use ottla_client::admin::NewTopic;
use ottla_client::cluster::Topics;
use ottla_client::{ConsumerGroupMetadata, OffsetAndMetadata, Producer, ProducerRecord, TopicPartition};
use ottla_protocol::ErrorCode;
use ottla_testkit::process::free_port_and_next;
use serde_json::json;

use crate::command_line::Running;
use crate::mcp::Client;
use crate::support::{Node, eventually, ottla, with_node};

pub(crate) async fn transactional(node: &Node, id: &str) -> Producer {
    let producer = node.producer(&[("transactional.id", id)]).await;
    producer.init_transactions().await.unwrap();
    producer
}

async fn write(producer: &Producer, value: &str) {
    producer.send(ProducerRecord::new("t", value.as_bytes())).await.unwrap().wait().await.unwrap();
}

/// Reads `t` from the beginning until `count` records have come.
async fn read(node: &Node, isolation: &str, count: usize) -> Vec<String> {
    let mut consumer = node.consumer("", &[("isolation.level", isolation)]).await;
    let partition = TopicPartition::new("t", 0);
    consumer.assign([partition.clone()]);
    consumer.seek(&partition, 0).unwrap();
    let mut values = Vec::new();
    eventually("all records", async || {
        let records = consumer.poll(Duration::from_millis(50)).await.unwrap();
        values.extend(records.iter().map(|r| String::from_utf8(r.value.clone().unwrap().to_vec()).unwrap()));
        values.len() >= count
    })
    .await;
    values
}

#[test]
fn read_committed_returns_the_records_of_committed_transactions() {
    with_node(&[], |mut node| async move {
        node.create("t", &[]).await;
        let producer = transactional(&node, "x").await;
        for (value, commits) in [("a", true), ("b", false), ("c", true)] {
            producer.begin_transaction().unwrap();
            write(&producer, value).await;
            let ended = if commits { producer.commit_transaction().await } else { producer.abort_transaction().await };
            ended.unwrap();
        }
        node.produce(ProducerRecord::new("t", b"d")).await.unwrap();
        assert_eq!(read(&node, "read_committed", 3).await, ["a", "c", "d"]);
        assert_eq!(read(&node, "read_uncommitted", 4).await, ["a", "b", "c", "d"]);
        node.server.restart().await;
        assert_eq!(read(&node, "read_committed", 3).await, ["a", "c", "d"]);
    });
}

#[test]
fn offsets_are_committed_with_the_transaction() {
    with_node(&[], |node| async move {
        node.create("t", &[]).await;
        let producer = transactional(&node, "x").await;
        let group = ConsumerGroupMetadata {
            group_id: "g".to_owned(),
            generation: -1,
            member_id: String::new(),
            instance_id: None,
        };
        for (offset, commits) in [(5, true), (9, false)] {
            producer.begin_transaction().unwrap();
            let offsets = BTreeMap::from([(TopicPartition::new("t", 0), OffsetAndMetadata::new(offset))]);
            producer.send_offsets_to_transaction(&offsets, &group).await.unwrap();
            let ended = if commits { producer.commit_transaction().await } else { producer.abort_transaction().await };
            ended.unwrap();
        }
        let committed = async || {
            let offsets = node.admin().await.group_offsets("g").await.unwrap();
            offsets.values().map(|offset| offset.offset).collect::<Vec<_>>() == [5]
        };
        eventually("the markers are written", committed).await;
    });
}

/// The second producer takes over from a first one that may still run.
#[test]
fn a_new_producer_fences_the_one_before_and_aborts_its_transaction() {
    with_node(&[], |node| async move {
        node.create("t", &[]).await;
        let first = transactional(&node, "x").await;
        first.begin_transaction().unwrap();
        write(&first, "lost").await;
        let second = transactional(&node, "x").await;
        let fenced = first.commit_transaction().await.unwrap_err().code();
        assert!(matches!(fenced, Some(ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch)), "{fenced:?}");
        second.begin_transaction().unwrap();
        write(&second, "kept").await;
        second.commit_transaction().await.unwrap();
        assert_eq!(read(&node, "read_committed", 1).await, ["kept"]);
    });
}

#[test]
fn a_transaction_ends_after_its_timeout() {
    with_node(&[], |node| async move {
        node.create("t", &[]).await;
        let producer = node.producer(&[("transactional.id", "x"), ("transaction.timeout.ms", "5000")]).await;
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        write(&producer, "late").await;
        node.produce(ProducerRecord::new("t", b"other")).await.unwrap();
        assert_eq!(read(&node, "read_committed", 1).await, ["other"]);
        assert!(producer.commit_transaction().await.is_err());
    });
}

/// The coordinator has decided when the broker dies. The next start writes the markers.
#[test]
fn a_committed_transaction_survives_a_crash() {
    with_node(&[], |mut node| async move {
        node.create("t", &[]).await;
        let producer = transactional(&node, "x").await;
        producer.begin_transaction().unwrap();
        write(&producer, "a").await;
        producer.commit_transaction().await.unwrap();
        node.server.kill_and_restart().await;
        assert_eq!(read(&node, "read_committed", 1).await, ["a"]);
    });
}

#[test]
fn an_open_transaction_is_explained_and_not_aborted_behind_its_coordinator() {
    with_node(&[], |node| async move {
        let server = node.server.address().to_string();
        let txn = |args: &[&str]| ottla(["txn"].iter().chain(args).copied().chain(["-b", &server]));
        assert!(txn(&["explain"]).stdout.contains("no topic is visible"));
        let producer = node.producer(&[("transactional.id", "billing")]).await;
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        node.create("orders", &[]).await;
        producer.send(ProducerRecord::new("orders", b"1")).await.unwrap().wait().await.unwrap();

        let listed = txn(&["list"]).stdout;
        assert!(listed.contains("billing") && listed.contains("Ongoing"), "{listed}");
        let explained = txn(&["explain", "orders"]).stdout;
        assert!(explained.contains("orders-0") && explained.contains("billing has been open for"), "{explained}");
        let doctor = ottla(["doctor", "-ojson", "-b", &server]).stdout;
        assert!(doctor.contains("findings") && !doctor.contains("hanging-transaction"), "{doctor}");
        let refused = txn(&["abort", "orders", "0", "--yes"]);
        assert_eq!(refused.code, Some(1));
        assert!(refused.stderr.contains("transaction billing is running"), "{}", refused.stderr);

        // What `ottla txn abort` sends for a producer that no coordinator knows.
        let admin = node.admin().await;
        let active = admin.describe_producers("orders").await.unwrap().remove(&0).unwrap();
        assert_eq!(active[0].transaction_start, Some(0));
        admin.abort_hanging_transaction(&TopicPartition::new("orders", 0), &active[0]).await.unwrap();
        assert!(txn(&["explain"]).stdout.contains("no transaction is open"));
    });
}

/// Creates `t`, and leaves a transaction open in it.
async fn open_transaction(node: &Node) -> Producer {
    node.create("t", &[]).await;
    let producer = node.producer(&[("transactional.id", "x"), ("transaction.timeout.ms", "600000")]).await;
    producer.init_transactions().await.unwrap();
    producer.begin_transaction().unwrap();
    write(&producer, "a").await;
    producer
}

/// Waits until the search of all topics finds transactions in exactly `open`, and cannot check exactly `not_checked`.
async fn expect_search(node: &Node, open: &[&str], not_checked: &[&str]) {
    eventually(&format!("open in {open:?}, not checked: {not_checked:?}"), async || {
        let Ok(search) = find(&node.admin().await, &[]).await else { return false };
        search.open.iter().map(|found| &*found.tp.topic).eq(open.iter().copied())
            && search.not_checked.keys().map(String::as_str).eq(not_checked.iter().copied())
    })
    .await;
}

#[test]
fn a_producer_may_be_running_for_15_minutes_after_its_last_write() {
    with_node(&[], |node| async move {
        let _producer = open_transaction(&node).await;
        let active = node.admin().await.describe_producers("t").await.unwrap().remove(&0).unwrap().remove(0);
        let running = [-1, 0, 900_000, 900_001].map(|ms| may_be_running(&active, active.last_timestamp_ms + ms));
        assert_eq!(running, [true, true, true, false]);
    });
}

#[test]
fn the_search_for_transactions_reports_topics_that_the_user_may_not_read() {
    let authorizer = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    with_node(&[authorizer, ("allow.everyone.if.no.acl.found", "true")], |node| async move {
        let _producer = open_transaction(&node).await;
        expect_search(&node, &["t"], &[]).await;
        let added = ottla(["acl", "add", "*", "describe", "t", "-b", &node.server.address().to_string()]);
        assert_eq!(added.code, Some(0), "{}", added.stderr);
        expect_search(&node, &[], &["t"]).await;
        let result = Client::start(&node.server.address().to_string(), &[]).call("list_open_transactions", json!({}));
        let data = &result["structuredContent"];
        assert!(data["entries"][0]["topic"] == "t" && data["notes"].to_string().contains("incomplete"), "{result}");
    });
}

#[test]
fn a_transaction_whose_id_the_user_may_not_describe_is_not_aborted() {
    let authorizer = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    for pattern in ["literal", "prefixed"] {
        with_node(&[authorizer, ("allow.everyone.if.no.acl.found", "true")], |node| async move {
            let _producer = open_transaction(&node).await;
            let server = node.server.address().to_string();
            let run = |command: &str| ottla(command.split(' ').chain(["--bootstrap-server", &server]));
            let acl = "--allow-principal User:other --operation Write --transactional-id x --resource-pattern-type";
            assert_eq!(run(&format!("kafka-acls --add {acl} {pattern}")).code, Some(0));
            expect_search(&node, &[], &["t"]).await;
            let is_refused = |lacking: &str| {
                let ran = run("txn abort t 0 --yes");
                ran.code == Some(1) && ran.stderr.contains(&format!("lacks Describe on {lacking}"))
            };
            assert!(is_refused("some transactional IDs"));
            assert_eq!(run("acl add other describe __transaction_state").code, Some(0));
            eventually("the coordinators are hidden", async || is_refused("__transaction_state")).await;
            assert_eq!(node.admin().await.describe_producers("t").await.unwrap()[&0][0].transaction_start, Some(0));
        });
    }
}

#[test]
fn the_search_for_transactions_reports_an_offline_topic_as_not_checked() {
    with_node(&[("broker.heartbeat.interval.ms", "200"), ("broker.session.timeout.ms", "3000")], |node| async move {
        let admin = node.admin().await;
        let (_data, second) = second_broker(&node).await;
        for (name, broker) in [("online", 1), ("offline", 2)] {
            let assignments = BTreeMap::from([(0, vec![broker])]);
            let topic = NewTopic { name: name.to_owned(), assignments, ..NewTopic::default() };
            ottla_admin::topics::create(&admin, topic, false).await.unwrap();
        }
        expect_search(&node, &[], &[]).await;
        drop(second);
        expect_search(&node, &[], &["offline"]).await;
        eventually("the partition has no leader", async || {
            admin.describe_topics(&["offline".to_owned()]).await.unwrap()[0].partitions[0].leader < 0
        })
        .await;
        let server = node.server.address().to_string();
        for (command, fails, stdout, stderr) in [
            ("txn explain", true, "no transaction is open", "not checked: offline"),
            ("txn explain online offline", true, "checked 1 visible topic:", "not checked: offline"),
            ("doctor", true, "not checked: hanging transactions in offline", ""),
            ("cluster elect-leaders offline", false, "1 partition without a leader", "offline-0"),
            ("cluster elect-leaders offline --execute", true, "1 partition without a leader", "offline-0"),
        ] {
            let ran = ottla(command.split(' ').chain(["-b", &server]));
            assert!(ran.stdout.contains(stdout) && ran.stderr.contains(stderr), "{}{}", ran.stdout, ran.stderr);
            assert_eq!(ran.code != Some(0), fails, "{command}");
        }
    });
}

#[test]
fn a_transaction_does_not_count_as_hanging_while_its_coordinator_is_offline() {
    with_node(&[("broker.heartbeat.interval.ms", "200"), ("broker.session.timeout.ms", "3000")], |node| async move {
        let admin = node.admin().await;
        let (_data, second) = second_broker(&node).await;
        for (name, replicas) in [("__transaction_state", vec![vec![2]]), ("t", vec![vec![1, 2]])] {
            let topic =
                NewTopic { name: name.to_owned(), assignments: (0..).zip(replicas).collect(), ..NewTopic::default() };
            admin.create_topics(&[topic], false).await.unwrap().remove(name).unwrap().unwrap();
        }
        let producer = node.producer(&[("transactional.id", "x"), ("transaction.timeout.ms", "600000")]).await;
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        let mut record = ProducerRecord::new("t", b"a");
        record.partition = Some(0);
        producer.send(record).await.unwrap().wait().await.unwrap();
        let on_follower = admin.describe_producers_in("t", &[0], Some(2)).await.unwrap();
        assert_eq!(on_follower[&0][0].transaction_start, Some(0));

        let server = node.server.address().to_string();
        let run = |command: &str| ottla(command.split(' ').chain(["--bootstrap-server", &server]));
        let find = "kafka-transactions --bootstrap-server SERVER find-hanging --max-transaction-timeout 0 --topic t";
        let find = |flags: &str| ottla(format!("{} {flags}", find.replace("SERVER", &server)).split(' '));
        let found = find("--broker-id 2");
        assert_eq!((found.code, found.stdout.lines().count()), (Some(0), 1), "{}", found.stderr);
        assert_eq!(find("--partition 99").code, Some(1));

        drop(second);
        eventually("the metadata omits the coordinator's broker", async || {
            !admin.cluster().refresh(Topics::Used, false).await.unwrap().brokers.contains_key(&2)
        })
        .await;
        for command in ["txn abort t 0 --yes", "txn finish t 0 --yes", "txn list"] {
            let ran = run(command);
            assert!(
                ran.code == Some(1) && ran.stderr.contains("the list of transactions may be incomplete"),
                "{}",
                ran.stderr
            );
        }
        let found = find("--partition 0");
        assert!(found.stdout.lines().count() == 2 && found.stderr.contains("may be running"), "{}", found.stderr);
    });
}

/// Starts broker 2, and returns it with its directory.
pub(crate) async fn second_broker(node: &Node) -> (tempfile::TempDir, Running) {
    let admin = node.admin().await;
    let cluster_id = admin.describe_cluster().await.unwrap().cluster_id;
    let (data, port) = (tempfile::tempdir().unwrap(), free_port_and_next().await.unwrap());
    let properties = format!(
        "process.roles=broker\nnode.id=2\nlisteners=PLAINTEXT://127.0.0.1:{port}\n\
         broker.heartbeat.interval.ms=200\n\
         controller.listener.names=CONTROLLER\ncontroller.quorum.voters=1@{}\nlog.dirs={}/data\n",
        node.server.controller_address(),
        data.path().display()
    );
    let file = data.path().join("server.properties");
    ottla_env::fs::write_atomically(&file, properties).unwrap();
    let file = file.to_str().unwrap();
    ottla(["storage", "format", "--config", file, &format!("--cluster-id={cluster_id}")]);
    let second = Running::start(&["server", "--config", file]);
    eventually("the broker has joined", async || {
        admin.describe_cluster().await.unwrap().brokers.iter().any(|b| b.id == 2 && !b.is_fenced)
    })
    .await;
    (data, second)
}

#[test]
fn the_search_for_transactions_skips_a_topic_that_was_deleted_meanwhile() {
    with_node(&[], |node| async move {
        let _producer = open_transaction(&node).await;
        let admin = node.admin().await;
        let mut listed = admin.describe_topics(&["t".to_owned()]).await.unwrap();
        let mut deleted = listed[0].clone();
        std::sync::Arc::make_mut(&mut deleted).name = "deleted".into();
        listed.push(deleted);
        let search = find_in(&admin, listed, false).await.unwrap();
        assert_eq!((search.open.len(), search.checked, search.not_checked.len()), (1, 1, 0));
    });
}

#[test]
fn event_and_balance_reports_name_a_broker_that_does_not_respond() {
    with_node(&[("broker.session.timeout.ms", "600000")], |node| async move {
        const MISSING: &str = "the request to broker 2 did not succeed";
        let (_data, second) = second_broker(&node).await;
        second.freeze();
        let server = node.server.address().to_string();
        let events = ottla(["cluster", "describe", "--events", "-ojson", "-b", &server]);
        assert!(events.stdout.contains(MISSING) && events.stderr.contains(MISSING), "{}", events.stderr);
        let balance = Client::start(&server, &[]).call("explain_balance", json!({}));
        assert!(balance.to_string().contains(MISSING), "{balance}");
    });
}
