//! Members that process records concurrently join and leave a group while transactions are written.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use ottla_client::{Admin, CommitHandle, Completion, Consumer, ConsumerRecord, Error, Producer, ProducerRecord};
use ottla_env::polling::eventually;
use ottla_env::{task, time};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::support::{Node, with_node};

const PARTITIONS: i32 = 4;
/// The partition and offset of a record that only the last member can process.
const FAILING: (i32, i64) = (0, 1);

const NODE: &[(&str, &str)] = &[
    ("offsets.topic.replication.factor", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.consumer.heartbeat.interval.ms", "200"),
    ("group.consumer.min.heartbeat.interval.ms", "200"),
];
const CONSUMER: &[(&str, &str)] =
    &[("auto.offset.reset", "earliest"), ("isolation.level", "read_committed"), ("auto.commit.interval.ms", "20")];

/// The partition and offset of each processed record.
type Finished = Arc<Mutex<BTreeSet<(i32, i64)>>>;

#[derive(Clone)]
struct Worker {
    finished: Finished,
    commits: CommitHandle,
    has_worked: Arc<AtomicBool>,
    fails: bool,
}

impl Worker {
    async fn process(self, received: Result<(ConsumerRecord, Completion), Error>) {
        let (record, completion) = match received {
            Ok(received) => received,
            Err(e) => {
                assert!(self.fails && e.to_string().contains("offset 1 was dropped"), "{e}");
                return;
            }
        };
        if self.fails && (record.partition, record.offset) == FAILING {
            return;
        }
        // Later records overtake the slow ones, and several commits happen meanwhile.
        time::sleep(Duration::from_millis(if record.offset % 5 == 0 { 150 } else { 1 })).await;
        self.finished.lock().insert((record.partition, record.offset));
        completion.finish();
        self.has_worked.store(true, Ordering::Relaxed);
        if record.offset % 7 == 0 {
            let outcome = self.commits.commit().await.map_err(|error| error.code());
            assert!(matches!(outcome, Ok(()) | Err(Some(ottla_client::ErrorCode::RebalanceInProgress))), "{outcome:?}");
        }
    }

    async fn run(self, mut consumer: Consumer, stop: oneshot::Receiver<()>) {
        let process = move |received| self.clone().process(received);
        consumer.tracked_stream().take_until(stop).for_each_concurrent(16, process).await;
        consumer.close().await.unwrap();
    }
}

struct Member {
    stop: oneshot::Sender<()>,
    task: task::JoinHandle<()>,
}

/// A topic, its writer and its group, all with one name.
struct Scenario<'a> {
    node: &'a Node,
    name: &'a str,
    properties: Vec<(&'a str, &'a str)>,
    admin: Admin,
    producer: Producer,
    transactions: usize,
    /// The records of committed transactions.
    written: BTreeSet<(i32, i64)>,
    finished: Finished,
}

impl Scenario<'_> {
    /// Writes two records to each partition in one transaction.
    async fn write(&mut self, commits: bool) {
        self.transactions += 1;
        self.producer.begin_transaction().unwrap();
        let mut deliveries = Vec::new();
        for n in 0..2 * PARTITIONS {
            let record = ProducerRecord::new(self.name, b"v").with_partition(n % PARTITIONS);
            deliveries.push(self.producer.send(record).await.unwrap());
        }
        for delivery in deliveries {
            let written = delivery.wait().await.unwrap();
            self.written.extend(commits.then_some((written.partition, written.offset)));
        }
        match commits {
            true => self.producer.commit_transaction().await.unwrap(),
            false => self.producer.abort_transaction().await.unwrap(),
        }
    }

    /// Returns the committed offsets and leader epochs, after checking that all earlier records are finished.
    async fn committed(&self) -> BTreeMap<i32, (i64, i32)> {
        let offsets = self.admin.group_offsets(self.name).await.unwrap();
        let finished = self.finished.lock();
        for (tp, committed) in &offsets {
            let mut before = self.written.range((tp.partition, 0)..(tp.partition, committed.offset));
            assert_eq!(before.find(|record| !finished.contains(*record)), None, "{tp} at {}", committed.offset);
        }
        offsets.iter().map(|(tp, committed)| (tp.partition, (committed.offset, committed.leader_epoch))).collect()
    }

    /// Writes records and checks the committed offsets until the condition holds.
    async fn write_until(&mut self, what: &str, holds: impl Fn() -> bool) {
        eventually(what, async || {
            let commits = self.transactions % 3 != 2;
            self.write(commits).await;
            self.committed().await;
            holds()
        })
        .await;
    }

    async fn join(&mut self, fails: bool) -> Member {
        let mut consumer = self.node.consumer(self.name, &self.properties).await;
        consumer.subscribe([self.name]).unwrap();
        let (commits, has_worked) = (consumer.commit_handle().unwrap(), Arc::new(AtomicBool::new(false)));
        let worker = Worker { finished: self.finished.clone(), commits, has_worked: has_worked.clone(), fails };
        let (stop, stopped) = oneshot::channel();
        let task = task::spawn("member", worker.run(consumer, stopped));
        self.write_until("the new member works", || has_worked.load(Ordering::Relaxed)).await;
        Member { stop, task }
    }

    async fn leave(&mut self, member: Member) {
        drop(member.stop);
        let task = member.task;
        self.write_until("the member has left", || task.is_finished()).await;
        task.await.unwrap();
    }
}

fn members_join_and_leave(protocol: &[(&str, &str)]) {
    with_node(NODE, |node| async move {
        let name = "orders";
        node.try_create(name, Some(PARTITIONS), &[]).await.unwrap();
        let (admin, producer) = (node.admin().await, node.producer(&[("transactional.id", name)]).await);
        producer.init_transactions().await.unwrap();
        let mut scenario = Scenario {
            node: &node,
            name,
            properties: [CONSUMER, protocol].concat(),
            admin,
            producer,
            transactions: 0,
            written: BTreeSet::new(),
            finished: Finished::default(),
        };
        let first = scenario.join(true).await;
        let second = scenario.join(true).await;
        let third = scenario.join(true).await;
        scenario.leave(first).await;
        scenario.leave(second).await;
        eventually("all but one record are finished", async || {
            let committed = scenario.committed().await;
            let is_done = scenario.finished.lock().len() + 1 == scenario.written.len();
            is_done && committed.get(&FAILING.0).is_some_and(|(offset, _)| *offset == FAILING.1)
        })
        .await;
        scenario.leave(third).await;

        let last = scenario.join(false).await;
        scenario.write(true).await;
        // A transaction marker follows the last record of each partition.
        let ends: BTreeMap<i32, i64> = scenario.written.iter().map(|(p, offset)| (*p, offset + 2)).collect();
        eventually("everything is committed, with a leader epoch", async || {
            let committed = scenario.committed().await;
            ends.iter().all(|(p, end)| committed.get(p).is_some_and(|(offset, epoch)| offset == end && *epoch >= 0))
        })
        .await;
        assert_eq!(*scenario.finished.lock(), scenario.written);
        drop(last.stop);
        last.task.await.unwrap();
    });
}

#[test]
fn no_commit_passes_an_unfinished_record_in_eager_rebalances() {
    members_join_and_leave(&[("partition.assignment.strategy", "range"), ("heartbeat.interval.ms", "200")]);
}

#[test]
fn no_commit_passes_an_unfinished_record_in_cooperative_rebalances() {
    members_join_and_leave(&[
        ("partition.assignment.strategy", "cooperative-sticky"),
        ("heartbeat.interval.ms", "200"),
    ]);
}

#[test]
fn no_commit_passes_an_unfinished_record_with_the_consumer_protocol() {
    members_join_and_leave(&[("group.protocol", "consumer")]);
}
