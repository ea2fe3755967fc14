//! Log directories of an earlier release, which ended transactions of Produce 12 and EndTxn 4 without their markers.
//! Readers of committed records stood still there.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::path::Path;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_coordinator::transaction::TransactionState;
use ottla_env::time;
use ottla_protocol::message::Message as _;
use ottla_protocol::messages::transaction_log_value::TransactionLogValue;
use ottla_protocol::reader::Reader;
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};
use ottla_protocol::writer::Writer;
use ottla_storage::{AppendOrigin, LogManager, LogManagerOptions};

use crate::by_hand::{ByHand, Step, TOPIC, Way};
use crate::support::http::{get, post};
use crate::support::{Node, Ran, eventually, ottla, with_node};

const STATES: &str = "__transaction_state";

/// Key and value of the last record of the coordinator.
async fn last_state(node: &Node) -> (Vec<u8>, Vec<u8>) {
    let mut consumer = node.consumer("", &[]).await;
    let tp = TopicPartition::new(STATES, 0);
    consumer.assign([tp.clone()]);
    consumer.seek(&tp, 0).unwrap();
    let mut last = None;
    eventually("the transaction is open", async || {
        for record in consumer.poll(Duration::from_millis(50)).await.unwrap() {
            last = record.key.as_deref().zip(record.value.as_deref()).map(|(k, v)| (k.to_vec(), v.to_vec()));
        }
        last.as_ref().is_some_and(|(_, value)| state(value).transaction_status == TransactionState::Ongoing as i8)
    })
    .await;
    last.unwrap()
}

fn state(value: &[u8]) -> TransactionLogValue<'_> {
    TransactionLogValue::decode(&mut Reader::new(&value[2..]), value[1].into()).unwrap()
}

/// Ends the open transaction in the log of a stopped node as that release did: epoch and version stay.
fn end_without_marker(data: &Path, (key, value): &(Vec<u8>, Vec<u8>), commit: bool, at_ms: i64) {
    let options = LogManagerOptions { dirs: vec![data.to_owned()], ..LogManagerOptions::default() };
    let manager = LogManager::open(options).unwrap();
    let log = manager.get(STATES, 0).unwrap();
    let (ending, ended) = match commit {
        true => (TransactionState::PrepareCommit, TransactionState::CompleteCommit),
        false => (TransactionState::PrepareAbort, TransactionState::CompleteAbort),
    };
    for status in [ending, ended] {
        let mut next = state(value);
        next.transaction_status = status as i8;
        next.transaction_last_update_timestamp_ms = at_ms;
        if status == ended {
            next.transaction_partitions = Some(Vec::new());
        }
        let mut bytes = Writer::new();
        bytes.i16(1);
        next.encode(&mut bytes, 1).unwrap();
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(at_ms, Some(key), Some(&bytes.into_bytes()), &[]);
        let epoch = log.latest_epoch().unwrap();
        log.append_as_leader(&mut batch.build(), epoch, AppendOrigin::Coordinator, at_ms).unwrap();
    }
    log.set_high_watermark(log.log_end_offset());
    drop(log);
    manager.stop(1).unwrap();
}

/// Writes records in a transaction that nobody has ended.
async fn open_transaction(node: &Node, records: usize) -> ByHand {
    node.create(TOPIC, &[]).await;
    let topic = node.admin().await.describe_topics(&[TOPIC.to_owned()]).await.unwrap().remove(0);
    let way = Way { produce: Some(12), end: 4, ..Way::default() };
    let mut hand = ByHand::new(way, 0, topic.id, node.server.address());
    hand.carry_out(&[Step::Init]).await;
    for number in 1..=records {
        hand.carry_out(&[Step::Write(i64::try_from(number).unwrap())]).await;
    }
    hand
}

async fn committed(node: &Node, wanted: &[&str]) {
    let mut consumer = node.consumer("", &[("isolation.level", "read_committed")]).await;
    let tp = TopicPartition::new(TOPIC, 0);
    consumer.assign([tp.clone()]);
    consumer.seek(&tp, 0).unwrap();
    let mut found = Vec::new();
    eventually(&format!("readers of committed records get {wanted:?}"), async || {
        let records = consumer.poll(Duration::from_millis(50)).await.unwrap();
        found.extend(records.iter().map(|r| String::from_utf8(r.value.clone().unwrap().to_vec()).unwrap()));
        found == wanted
    })
    .await;
}

const PROPERTIES: [(&str, &str); 2] =
    [("transaction.state.log.num.partitions", "1"), ("ottla.http.listener", "127.0.0.1:0")];

#[test]
fn the_coordinator_writes_a_marker_that_an_earlier_release_left_out() {
    for commit in [true, false] {
        with_node(&PROPERTIES, |mut node| async move {
            let mut hand = open_transaction(&node, 2).await;
            let state = last_state(&node).await;
            node.server.stop().await.unwrap();
            end_without_marker(&node.server.data(), &state, commit, time::wall_clock_ms());
            node.server.start().await.unwrap();
            // The program has lived on, and its next record may arrive before the marker.
            hand.carry_out(&[Step::Write(3), Step::Commit]).await;
            assert_eq!(hand.answers.last().unwrap(), "3: produce None commit None");
            committed(&node, if commit { &["1", "2", "3"] } else { &["3"] }).await;
        });
    }
}

/// The second record came after the commit, in a transaction that the coordinator of that release did not record.
#[test]
fn records_of_unknown_outcome_wait_for_the_operator() {
    with_node(&PROPERTIES, |mut node| async move {
        let mut hand = open_transaction(&node, 1).await;
        let decided_ms = time::wall_clock_ms();
        eventually("time passes", async || time::wall_clock_ms() > decided_ms).await;
        hand.carry_out(&[Step::Write(2)]).await;
        let state = last_state(&node).await;
        node.server.stop().await.unwrap();
        end_without_marker(&node.server.data(), &state, true, decided_ms);
        let restart = node.server.log().len();
        node.server.start().await.unwrap();

        let server = node.server.address().to_string();
        let txn = |args: &[&str]| -> Ran { ottla(["txn"].iter().chain(args).copied().chain(["-b", &server])) };
        let explained = txn(&["explain"]).stdout;
        assert!(explained.contains("was committed") && explained.contains("ottla txn finish t 0"), "{explained}");
        let address = || -> Option<std::net::SocketAddr> {
            let log = node.server.log();
            log[restart..].split_once("http://")?.1.split([',', ' ', '\n']).next()?.parse().ok()
        };
        eventually("the console listens", async || address().is_some()).await;
        let http = address().unwrap();
        let open = get(http, "/api/open-transactions").await.json();
        assert!(open[0]["topic"] == TOPIC && open[0]["is_hanging"] == true, "{open}");
        let doctor = get(http, "/api/doctor").await;
        assert!(doctor.body.contains("hanging-transaction"), "{doctor:?}");
        let refused = post(http, "/api/topics/t/abort-transactions", &serde_json::json!({ "partition": 0 })).await;
        assert!(refused.status == 400 && refused.body.contains("may have committed"), "{refused:?}");
        let refused = txn(&["abort", "t", "0", "--yes"]);
        assert_eq!(refused.code, Some(1), "{}", refused.stdout);
        assert!(refused.stderr.contains("was committed"), "{}", refused.stderr);
        let admin = node.admin().await;
        let stale = ottla_admin::transactions::hanging(&admin, &TopicPartition::new(TOPIC, 0)).await.unwrap();
        let finished = txn(&["finish", "t", "0", "--yes"]);
        assert_eq!(finished.code, Some(0), "{}", finished.stderr);
        assert!(stale[0].end(&admin, false).await.is_err(), "the transaction has already ended");
        committed(&node, &["1", "2"]).await;
        assert!(txn(&["explain"]).stdout.contains("no transaction is open"));
    });
}
