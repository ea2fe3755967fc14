//! Transactions whose requests have any versions that the broker advertises, over restarts of client, coordinator and
//! partition leader: what was committed is visible, and what was aborted is not. Apache Kafka gives the same answers.
//!
//! ```text
//!   each way (versions of the requests), with a key and a group of its own:
//!     1 committed   2 aborted   3 committed   4 open when a new instance begins   5 committed        restarts between write and end
//! ```
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::str::FromStr;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::TopicPartition;
use ottla_client::admin::OffsetSpec;
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_env::task::Runtime;
use ottla_env::time;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::update_features_request::{FeatureUpdateKey, UpdateFeaturesRequest};
use ottla_testkit::process::Program;

use crate::by_hand::{ByHand, PARTITIONS, Step, TOPIC, Way, Written};
use crate::kafka;
use crate::support::{Node, PATIENCE, binary, eventually, with_node};

/// Producers at work at the same time.
const AT_A_TIME: usize = 16;
/// What has an end takes no longer: the coordinator writes markers in milliseconds.
const MARKERS_WITHIN: Duration = Duration::from_secs(10);

/// The steps of each producer. The node may be restarted between two rounds: stopped at first, then killed.
const ROUNDS: [&[Step]; 3] = [
    &[Step::Init, Step::Write(1)],
    &[Step::Commit, Step::Write(2)],
    // The next instance aborts what the one before has left.
    &[Step::Abort, Step::Write(3), Step::Commit, Step::Write(4), Step::Init, Step::Write(5), Step::Commit],
];

/// What a way leads to.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Outcome {
    /// The error codes, with a line for each transaction.
    answers: Vec<String>,
    /// What the answers say that readers get.
    committed: Written,
    /// What readers of committed records, and the group, get.
    read: Written,
    /// Partitions where a transaction is open after its end.
    open: Vec<String>,
}

impl Outcome {
    /// Whether readers get what was committed, and nothing else.
    fn is_right(&self) -> bool {
        self.open.is_empty() && self.read == self.committed
    }
}

/// How the partition leaders of Apache Kafka ask the coordinator about a transaction, for Produce and TxnOffsetCommit.
/// One request asks for all producers that wait, and the answers are translated for the first of them, so producers at
/// work together have to ask alike.
fn questions(way: &Way) -> [Option<usize>; 2] {
    let kind = |version: i16, changed_in: [i16; 2]| changed_in.into_iter().filter(|first| version >= *first).count();
    [way.produce.map(|version| kind(version, [11, 12])), way.commit_offsets.map(|version| kind(version, [4, 5]))]
}

/// What is committed if each request succeeds that can. Produce 12 and TxnOffsetCommit 5 add their partition to the
/// transaction, and older versions need a request before them.
fn wanted(way: &Way) -> Written {
    let [produce, commit] = questions(way);
    let succeeds = |kind: Option<usize>, added: Option<i16>| kind == Some(2) || (kind.is_some() && added.is_some());
    let records = if succeeds(produce, way.add_partitions) { vec![1, 3, 5] } else { vec![] };
    Written { records, offset: succeeds(commit, way.add_offsets).then_some(5) }
}

/// Runs the rounds in each way.
async fn outcomes(node: &mut Node, ways: &[Way], restarts: bool) -> BTreeMap<Way, Outcome> {
    node.try_create(TOPIC, Some(PARTITIONS), &[]).await.unwrap();
    let topic = node.admin().await.describe_topics(&[TOPIC.to_owned()]).await.unwrap().remove(0);
    let by_hand = |(way, index)| ByHand::new(way, index, topic.id, node.server.address());
    let mut ways = ways.to_vec();
    ways.sort_by_key(questions);
    let mut hands: Vec<ByHand> = ways.into_iter().zip(0..).map(by_hand).collect();
    for (round, steps) in ROUNDS.iter().enumerate() {
        if restarts && round > 0 {
            match round {
                1 => assert!(node.server.stop().await.is_ok()),
                _ => node.server.kill().unwrap(),
            }
            node.server.start().await.unwrap();
        }
        for alike in hands.chunk_by_mut(|a, b| questions(&a.way) == questions(&b.way)) {
            let at_a_time = match questions(&alike[0].way) {
                [Some(one), Some(other)] if one != other => 1,
                _ => AT_A_TIME,
            };
            for some in alike.chunks_mut(at_a_time) {
                join_all(some.iter_mut().map(|hand| hand.carry_out(steps))).await;
            }
        }
    }
    let open = open_transactions(node).await;
    let mut records = read(node, &open).await;
    let mut outcomes = BTreeMap::new();
    for hand in hands {
        let offsets = node.admin().await.group_offsets(&hand.id()).await.unwrap();
        let read = Written {
            records: records.remove(&hand.index).unwrap_or_default(),
            offset: offsets.values().next().map(|offset| offset.offset),
        };
        let outcome = Outcome {
            read,
            open: open.iter().filter(|(id, _)| *id == hand.producer_id()).map(|(_, tp)| tp.to_string()).collect(),
            committed: hand.committed,
            answers: hand.answers,
        };
        outcomes.insert(hand.way, outcome);
    }
    outcomes
}

/// Transactions that are open although all have ended, by producer id.
async fn open_transactions(node: &Node) -> Vec<(i64, TopicPartition)> {
    let admin = node.admin().await;
    let mut open = Vec::new();
    let none_is_open = async {
        loop {
            open.clear();
            for topic in [TOPIC, "__consumer_offsets"] {
                for (partition, producers) in admin.describe_producers(topic).await.unwrap_or_default() {
                    let ids = producers.iter().filter(|p| p.transaction_start.is_some()).map(|p| p.producer_id);
                    open.extend(ids.map(|id| (id, TopicPartition::new(topic, partition))));
                }
            }
            if open.is_empty() {
                return;
            }
            time::sleep(Duration::from_millis(50)).await;
        }
    };
    // What is open after this time stays so, and is compared.
    let _in_time = time::timeout(MARKERS_WITHIN, none_is_open).await;
    open
}

/// What a reader of committed records gets, by key. It does not read a partition where a transaction is open.
async fn read(node: &Node, open: &[(i64, TopicPartition)]) -> BTreeMap<i32, Vec<i64>> {
    let all = (0..PARTITIONS).map(|partition| TopicPartition::new(TOPIC, partition));
    let all: Vec<TopicPartition> = all.filter(|tp| open.iter().all(|(_, other)| other != tp)).collect();
    let latest = all.iter().map(|tp| (tp.clone(), OffsetSpec::Latest)).collect();
    let ends = node.admin().await.list_offsets(&latest).await.unwrap();
    let mut consumer = node.consumer("", &[("isolation.level", "read_committed")]).await;
    consumer.assign(all.clone());
    all.iter().for_each(|tp| consumer.seek(tp, 0).unwrap());
    let mut found: BTreeMap<i32, Vec<i64>> = BTreeMap::new();
    eventually("all committed records are read", async || {
        for record in consumer.poll(Duration::from_millis(50)).await.unwrap() {
            found.entry(number(record.key.as_deref())).or_default().push(number(record.value.as_deref()));
        }
        ends.iter().all(|(tp, end)| consumer.position(tp).is_some_and(|at| at >= end.as_ref().unwrap().offset))
    })
    .await;
    found
}

fn number<N: FromStr<Err: Debug>>(text: Option<&[u8]>) -> N {
    std::str::from_utf8(text.unwrap()).unwrap().parse().unwrap()
}

const fn records(add_partitions: Option<i16>, produce: i16, end: i16) -> Way {
    Way { add_partitions, produce: Some(produce), add_offsets: None, commit_offsets: None, end }
}

const fn offsets(add_offsets: Option<i16>, commit_offsets: i16, end: i16) -> Way {
    Way { add_partitions: None, produce: None, add_offsets, commit_offsets: Some(commit_offsets), end }
}

/// The versions before and after those that changed who adds a partition, and when the epoch rises.
fn border_versions() -> Vec<Way> {
    let mut ways = Vec::new();
    for end in [0, 4, 5] {
        ways.extend([(Some(3), 11), (Some(3), 12), (None, 12), (None, 13)].map(|(add, by)| records(add, by, end)));
        ways.extend([(Some(4), 4), (Some(4), 5), (None, 5), (None, 6)].map(|(add, by)| offsets(add, by, end)));
        ways.push(records(Some(5), 13, end));
        ways.push(Way { produce: Some(12), ..offsets(Some(4), 4, end) });
        ways.push(Way { commit_offsets: Some(5), ..records(Some(3), 11, end) });
    }
    ways
}

fn check_border_versions(restarts: bool) {
    with_node(&[("offsets.topic.num.partitions", "3")], |mut node| async move {
        for (way, outcome) in outcomes(&mut node, &border_versions(), restarts).await {
            assert_eq!(outcome.committed, wanted(&way), "{way}: {outcome:#?}");
            assert!(outcome.is_right(), "{way}: {outcome:#?}");
        }
    });
}

/// Records that Produce 12 had sent stayed hidden after a commit by EndTxn 4.
#[test]
fn committed_transactions_are_visible_whatever_versions_their_requests_have() {
    check_border_versions(false);
}

#[test]
fn committed_transactions_are_visible_after_restarts_within_them() {
    check_border_versions(true);
}

/// Every combination that the broker advertises.
fn all_versions() -> Vec<Way> {
    let maybe = |versions: std::ops::RangeInclusive<i16>| [None].into_iter().chain(versions.map(Some));
    let mut ways = Vec::new();
    for end in 0..=5 {
        for add in maybe(0..=5) {
            ways.extend((3..=13).map(|produce| records(add, produce, end)));
        }
        for add in maybe(0..=4) {
            ways.extend((0..=6).map(|commit| offsets(add, commit, end)));
        }
        for (produce, commit) in [(11, 4), (11, 5), (12, 4), (12, 5)] {
            let both = |add_partitions, add_offsets| Way {
                add_partitions,
                add_offsets,
                ..Way { commit_offsets: Some(commit), ..records(None, produce, end) }
            };
            ways.extend([both(None, None), both(None, Some(4)), both(Some(3), None), both(Some(3), Some(4))]);
        }
    }
    ways
}

async fn set_transaction_version(node: &Node, max_version_level: i16) {
    let address = Address::parse(&node.server.address().to_string()).unwrap();
    let connection = Connection::connect(&address, &ConnectionOptions::default()).await.unwrap();
    // 2: down, if nothing is lost.
    let upgrade_type = if max_version_level == 2 { 1 } else { 2 };
    let feature = "transaction.version";
    let update = FeatureUpdateKey { feature, max_version_level, upgrade_type, ..Default::default() };
    let request = UpdateFeaturesRequest { feature_updates: vec![update], ..Default::default() };
    let response = connection.request(&request, PATIENCE).await.unwrap();
    let response = response.decode().unwrap();
    assert_eq!(ErrorCode::from_code(response.error_code), Some(ErrorCode::None), "{:?}", response.error_message);
}

async fn all_outcomes(program: Program, version: i16, restarts: bool) -> BTreeMap<Way, Outcome> {
    let mut ways = all_versions();
    // Clients send Produce 12, TxnOffsetCommit 5 and EndTxn 5 with transaction.version 2 alone, and AddPartitionsToTxn
    // 4 never. Where the version is 0, Apache Kafka may answer CONCURRENT_TRANSACTIONS to all that follows them.
    if version == 0 && matches!(program, Program::Kafka(_)) {
        ways.retain(|way| !joins(way) && way.end <= 4 && way.add_partitions.is_none_or(|version| version <= 3));
    }
    let internal = [("offsets.topic.num.partitions", "5"), ("transaction.state.log.num.partitions", "5")];
    let mut node = Node::start_program(program, &[kafka::ONE_NODE, &internal].concat()).await;
    if version < 2 {
        set_transaction_version(&node, version).await;
    }
    let outcomes = outcomes(&mut node, &ways, restarts).await;
    node.server.stop().await.unwrap();
    outcomes
}

/// Whether a request adds its partition to the transaction.
fn joins(way: &Way) -> bool {
    questions(way).into_iter().flatten().any(|kind| kind == 2)
}

/// Whether Apache Kafka's outcome depends on chance: it answers EndTxn 4 and older before the partitions have the
/// marker, and Produce 12 and TxnOffsetCommit 5 write into the transaction that is still open there. They get its
/// outcome, or an error if the marker comes meanwhile.
fn can_join_ended(way: &Way) -> bool {
    way.end <= 4 && joins(way)
}

/// Each way in which Ottla's readers get something else than was committed, or in which Ottla differs from Apache
/// Kafka. Where that depends on chance, or has no outcome, each request that can has to succeed.
fn differences(kafkas: &BTreeMap<Way, Outcome>, ours: &BTreeMap<Way, Outcome>) -> Vec<String> {
    let differs = |(way, ours): (&Way, &Outcome)| {
        let kafkas = kafkas.get(way);
        let is_wanted = (kafkas.is_none() || can_join_ended(way)) && ours.committed == wanted(way);
        let is_expected = ours.is_right() && (is_wanted || kafkas == Some(ours));
        (!is_expected).then(|| format!("{way}\n  Kafka {kafkas:?}\n  Ottla {ours:?}"))
    };
    ours.iter().filter_map(differs).collect()
}

/// Compares the outcomes of all ways with those of Apache Kafka.
fn compare_with_kafka(version: i16, restarts: bool) {
    let Some(home) = kafka::server("versions of transactions beside Apache Kafka") else { return };
    Runtime::new(2).unwrap().block_on(async {
        let kafkas = all_outcomes(Program::Kafka(home), version, restarts).await;
        let ours = all_outcomes(Program::Ottla(binary()), version, restarts).await;
        let differences = differences(&kafkas, &ours);
        let wrong = kafkas.values().filter(|outcome| !outcome.is_right()).count();
        println!("{} differences in {} ways, {wrong} are wrong with Apache Kafka", differences.len(), ours.len());
        assert!(differences.is_empty(), "{}", differences.join("\n"));
    });
}

#[test]
#[ignore = "deep: starts a JVM"]
fn all_versions_work_together_as_with_apache_kafka() {
    compare_with_kafka(2, false);
}

#[test]
#[ignore = "deep: starts a JVM"]
fn all_versions_work_together_over_restarts() {
    compare_with_kafka(2, true);
}

#[test]
#[ignore = "deep: starts a JVM"]
fn all_versions_work_together_with_transaction_version_1() {
    compare_with_kafka(1, true);
}

#[test]
#[ignore = "deep: starts a JVM"]
fn all_versions_work_together_with_transaction_version_0() {
    compare_with_kafka(0, true);
}
