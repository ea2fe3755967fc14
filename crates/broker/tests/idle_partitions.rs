//! Fetch sessions skip their idle partitions, and still respond as if they had read all of them.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use ottla_broker::replica::partition::Partition;
use ottla_broker::replica::role::Role;
use ottla_broker::security::authorizer::{Authorizer, Operation, Requester, Resource};
use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::time::{self, Instant};
use ottla_metadata::records::{PartitionChangeRecord, PartitionRecord, RemoveTopicRecord};
use ottla_metadata::{CommittedBatch, MetadataRecord};
use ottla_protocol::control_record::ControlRecordType;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchRequest};
use ottla_protocol::messages::fetch_response::{FetchResponse, PartitionData};
use ottla_protocol::record_batch::{self, BatchBuilder, BatchOptions};
use ottla_protocol::{ErrorCode, Uuid};
use ottla_storage::AppendOrigin;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::support::node::until;
use crate::support::{Client, NobodyHome, Rig, TOPIC, TOPIC_ID, batch, decode, fetch, with_authorizer};

/// Replica id, broker epoch and isolation level.
type Kind = (i32, i64, i8);
const FOLLOWER: Kind = (2, 102, 0);
const KINDS: [Kind; 4] = [FOLLOWER, (-1, -1, 0), (-1, -1, 1), (-2, -1, 0)];

/// Counts its decisions about topics, and denies them while its version is odd.
#[derive(Debug, Default)]
pub(crate) struct Switch {
    pub(crate) version: AtomicU64,
    pub(crate) decisions: AtomicU64,
}

impl Authorizer for Switch {
    fn allows(&self, _: Requester<'_>, _: Operation, resource: Resource<'_>) -> bool {
        let Resource::Topic(_) = resource else { return true };
        self.decisions.fetch_add(1, SeqCst);
        self.version.load(SeqCst).is_multiple_of(2)
    }

    fn rules_version(&self) -> Option<u64> {
        Some(self.version.load(SeqCst))
    }
}

/// Broker 1, which leads all partitions of the topic. The test acts as broker 2.
struct Leader {
    rig: Rig,
    switch: Arc<Switch>,
    partitions: i32,
    last_offset: i64,
}

fn with_leader<F: Future<Output = ()>>(partitions: i32, flags: &[&str], scenario: impl FnOnce(Leader) -> F) {
    let switch = Arc::new(Switch::default());
    with_authorizer(switch.clone(), Arc::new(NobodyHome), &[1, 2], flags, |rig| {
        let partition = |partition_id| PartitionRecord {
            partition_id,
            topic_id: TOPIC_ID,
            replicas: vec![1, 2],
            isr: vec![1, 2],
            leader: 1,
            leader_epoch: 5,
            partition_epoch: 1,
            directories: vec![Uuid([9; 16]); 2],
            ..PartitionRecord::default()
        };
        let mut leader = Leader { rig, switch, partitions, last_offset: 10 };
        leader.load((1..partitions).map(|index| partition(index).into()).collect());
        scenario(leader)
    });
}

fn change(partition_id: i32) -> PartitionChangeRecord {
    PartitionChangeRecord { partition_id, topic_id: TOPIC_ID, ..PartitionChangeRecord::default() }
}

impl Leader {
    fn load(&mut self, records: Vec<MetadataRecord>) {
        self.last_offset += 1_000;
        self.rig.loader.load_batches([CommittedBatch { last_offset: self.last_offset, epoch: 1, records }]).unwrap();
    }

    fn partition(&self, index: i32) -> Arc<Partition> {
        self.rig.broker.replicas.find(TOPIC, index).unwrap()
    }

    fn set_isr(&mut self, index: i32, isr: &[i32]) {
        self.load(vec![PartitionChangeRecord { isr: Some(isr.to_vec()), ..change(index) }.into()]);
    }

    fn proposed_isr(&self, index: i32) -> Option<Vec<i32>> {
        let Role::Leader(leader) = self.partition(index).role() else { return None };
        leader.proposed_isr
    }

    fn append(&self, index: i32) {
        self.partition(index).append(&mut batch("v"), false, AppendOrigin::Client, time::wall_clock_ms()).unwrap();
    }

    /// Commits the open transaction of a partition, or begins one.
    fn toggle_transaction(&self, index: i32) {
        let (partition, now_ms) = (self.partition(index), time::wall_clock_ms());
        let control = !partition.log().open_transactions().is_empty();
        let mut builder = BatchBuilder::new(BatchOptions {
            producer_id: 1,
            producer_epoch: 0,
            transactional: true,
            control,
            ..BatchOptions::default()
        });
        builder.append(now_ms, Some(&ControlRecordType::Commit.key()), Some(&[0; 6]), &[]);
        partition.append(&mut builder.build(), false, AppendOrigin::Coordinator, now_ms).unwrap();
    }

    /// Opens a session, and fetches until its partitions are idle.
    async fn session(&self, (replica_id, broker_epoch, isolation_level): Kind) -> Session {
        let mut request = FetchRequest { isolation_level, session_epoch: 0, ..fetch(replica_id, broker_epoch, 0) };
        let first = request.topics[0].partitions[0].clone();
        let partition = |partition| FetchPartition { partition, log_start_offset: 0, ..first.clone() };
        let all: Vec<_> = (0..self.partitions).map(partition).collect();
        request.topics[0].partitions.clone_from(&all);
        let mut session = Session { client: self.rig.connect().await, request, sent: vec![None; all.len()], all };
        assert_eq!(session.fetch().await.len(), self.partitions as usize);
        assert_eq!(session.fetch().await, []);
        session
    }
}

/// A partition of a response.
#[derive(Debug, PartialEq, Eq)]
struct Listed {
    index: i32,
    error: i16,
    /// Log start offset, last stable offset and high watermark.
    offsets: [i64; 3],
    /// The offset after the records, if there are any.
    next_offset: Option<i64>,
}

/// The client's side of a session.
struct Session {
    client: Client,
    /// The next request.
    request: FetchRequest<'static>,
    /// All partitions in fetch order.
    all: Vec<FetchPartition<'static>>,
    sent: Vec<Option<[i64; 3]>>,
}

impl Session {
    async fn receive(&self) -> (i32, Vec<Listed>) {
        let (_, answer) = time::timeout(TEST_TIMEOUT, self.client.receive()).await.expect("a response");
        let response: FetchResponse<'_> = decode(&answer, 15, true);
        assert_eq!(response.error_code, 0);
        let listed = |p: &PartitionData<'_>| Listed {
            index: p.partition_index,
            error: p.error_code,
            offsets: [p.log_start_offset, p.last_stable_offset, p.high_watermark],
            next_offset: record_batch::batches(p.records.bytes())
                .flatten()
                .map(|(header, _)| header.next_offset())
                .max(),
        };
        (response.session_id, response.responses.iter().flat_map(|topic| &topic.partitions).map(listed).collect())
    }

    /// Fetches without waiting, and compares the response with that of a fetch without a session.
    async fn fetch(&mut self) -> Vec<Listed> {
        self.client.send(15, 1, &self.request).await;
        let (id, listed) = self.receive().await;
        let mut full = FetchRequest { session_id: 0, session_epoch: -1, ..self.request.clone() };
        full.topics[0].partitions.clone_from(&self.all);
        self.client.send(15, 1, &full).await;
        let (_, mut expected) = self.receive().await;
        expected.retain(|p| p.error != 0 || p.next_offset.is_some() || self.sent[p.index as usize] != Some(p.offsets));
        assert_eq!(listed, expected, "{:?}", self.request);
        self.apply(id, &listed);
        listed
    }

    async fn send(&self, max_wait_ms: i32) {
        self.client.send(15, 1, &FetchRequest { max_wait_ms, min_bytes: 1, ..self.request.clone() }).await;
    }

    async fn complete(&mut self) -> Vec<Listed> {
        let (id, listed) = self.receive().await;
        self.apply(id, &listed);
        listed
    }

    fn apply(&mut self, id: i32, listed: &[Listed]) {
        self.request.session_id = id;
        self.request.session_epoch += 1;
        self.request.topics[0].partitions.clear();
        for p in listed {
            self.sent[p.index as usize] = (p.error == 0).then_some(p.offsets);
            let at = self.all.iter().position(|known| known.partition == p.index).unwrap();
            let known = &mut self.all[at];
            let is_out_of_range = p.error == ErrorCode::OffsetOutOfRange.code();
            let fetch_offset = p.next_offset.unwrap_or(known.fetch_offset + i64::from(is_out_of_range));
            let offsets = (fetch_offset, known.log_start_offset.max(p.offsets[0]));
            if offsets != (known.fetch_offset, known.log_start_offset) {
                (known.fetch_offset, known.log_start_offset) = offsets;
                self.request.topics[0].partitions.push(known.clone());
            }
            if p.next_offset.is_some() {
                self.all[at..].rotate_left(1);
            }
        }
    }
}

/// Each step has an action, a partition, and a bit for each session that fetches afterward.
async fn compare_with_full_fetches(mut leader: Leader, steps: Vec<(u8, i32, u8)>) {
    let mut sessions = Vec::new();
    for kind in KINDS {
        sessions.push(leader.session(kind).await);
    }
    for (action, index, fetching) in steps {
        let partition = leader.partition(index);
        let is_denied = !leader.switch.version.load(SeqCst).is_multiple_of(2);
        leader.switch.version.fetch_add(u64::from(is_denied || action == 0), SeqCst);
        let leads = partition.check_leader(-1).is_ok();
        match action {
            _ if !leads => leader.load(vec![PartitionChangeRecord { leader: 1, ..change(index) }.into()]),
            1 => leader.load(vec![PartitionChangeRecord { leader: -1, ..change(index) }.into()]),
            2 => leader.set_isr(index, &[1]),
            3..=5 => leader.set_isr(index, &[1, 2]),
            // Retention, too, changes the log without the partition.
            6 | 7 => partition.log().advance_log_start_offset(partition.log().high_watermark()).unwrap(),
            8..=10 => leader.toggle_transaction(index),
            11 => (0..leader.partitions)
                .filter(|i| leader.partition(*i).check_leader(-1).is_ok())
                .for_each(|i| leader.append(i)),
            12..=15 => leader.append(index),
            16 => sessions[1].request.isolation_level ^= 1,
            _ => {}
        }
        for (_, session) in sessions.iter_mut().enumerate().filter(|(bit, _)| (fetching >> bit) & 1 == 1) {
            session.request.max_bytes = if fetching < 128 { 1 } else { 1 << 20 };
            session.fetch().await;
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(7), failure_persistence: None, max_shrink_iters: 0, ..ProptestConfig::with_cases(4)
    })]

    #[test]
    fn a_session_responds_like_a_full_fetch(steps in prop::collection::vec((0..24_u8, 0..5_i32, any::<u8>()), 250)) {
        with_leader(5, &[], |leader| compare_with_full_fetches(leader, steps));
    }
}

#[test]
fn a_fetch_neither_authorizes_nor_subscribes_to_idle_partitions() {
    for kind in KINDS {
        with_leader(40, &[], |mut leader| async move {
            if kind != FOLLOWER {
                leader.set_isr(7, &[1]);
            }
            let mut session = leader.session(kind).await;
            let waiting = |p: Arc<Partition>| p.appended().len() + p.readable().len();
            // A partition of the request is active, and shows when the fetch waits.
            session.request.topics[0].partitions.push(session.all[0].clone());
            leader.switch.decisions.store(0, SeqCst);
            session.send(600_000).await;
            until("the fetch waits", || waiting(leader.partition(0)) == 1).await;
            assert_eq!((1..40).map(|index| waiting(leader.partition(index))).sum::<usize>(), 0, "{kind:?}");
            leader.append(7);
            let listed: Vec<_> = session.complete().await.iter().map(|p| (p.index, p.next_offset)).collect();
            assert_eq!(listed, [(7, Some(1))], "{kind:?}");
            let decisions = leader.switch.decisions.load(SeqCst);
            assert!(decisions < 10, "{decisions} decisions for two partitions of {kind:?}");

            assert!(session.fetch().await.len() <= 1);
            session.send(600_000).await;
            leader.load(vec![RemoveTopicRecord { topic_id: TOPIC_ID }.into()]);
            // The error of a read that overlaps the deletion depends on how far it has come.
            assert_ne!(session.complete().await[0].error, 0);
            let errors: Vec<i16> = session.fetch().await.iter().map(|p| p.error).collect();
            assert_eq!(errors, [ErrorCode::UnknownTopicId.code(); 40]);
        });
    }
}

#[test]
fn a_follower_rejoins_the_isr_of_an_idle_partition() {
    with_leader(2, &[], |mut leader| async move {
        let mut session = leader.session(FOLLOWER).await;
        leader.set_isr(1, &[1]);
        session.send(0).await;
        session.complete().await;
        assert_eq!(leader.proposed_isr(1), Some(vec![1, 2]));
    });
}

#[test]
fn the_lag_of_a_follower_begins_at_the_last_request_that_skipped_the_partition() {
    with_leader(2, &["replica.lag.time.max.ms=400"], |mut leader| async move {
        let mut session = leader.session(FOLLOWER).await;
        // This cancels a proposal, in case the first fetch was late.
        leader.set_isr(1, &[1, 2]);
        let mut last_request = Instant::now();
        for max_wait_ms in [0, 450, 0] {
            last_request = Instant::now();
            session.send(max_wait_ms).await;
            assert_eq!(session.complete().await, []);
            assert!(last_request.elapsed().as_millis() + 1 >= max_wait_ms as u128, "an idle session waits");
        }
        leader.append(1);
        until("the leader removes the follower", || leader.proposed_isr(1) == Some(vec![1])).await;
        assert!(last_request.elapsed() >= Duration::from_millis(400));
    });
}
