//! Remote segments are deleted only for a recorded reason, whatever else is lost, and `doctor` reports what fails.

use std::ops::Range;

use ottla_simulator::remote_store::{Faults, RemoteStore};

use super::*;

pub(crate) const PROPERTIES: &str = "replica.lag.time.max.ms=1500\nremote.log.manager.task.interval.ms=500\n\
    log.retention.check.interval.ms=1000\nrlmm.config.remote.log.metadata.topic.num.partitions=2\n";
/// The first local segment after [`Tiered::start`].
const SEGMENT: &str = "/data/numbers-0/00000000000000000050.log";

/// Waits long enough for another broker to take over a deletion.
pub(crate) async fn eventually(what: &str, holds: impl AsyncFnMut() -> bool) {
    Polling::millis(500, 300_000).until(what, holds).await;
}

fn partition() -> TopicPartition {
    TopicPartition::new(NUMBERS, 0)
}

/// Produces numbers, each of which must get itself as its offset.
pub(crate) async fn produce(numbers: Range<i64>) {
    let producer = producer(&[]).await;
    for number in numbers {
        let value = number.to_string();
        assert_eq!(send(&producer, ProducerRecord::new(NUMBERS, value.as_bytes())).await.expect("written"), number);
    }
}

/// Checks that a consumer gets these numbers from the beginning.
pub(crate) async fn consume(numbers: Range<i64>) {
    let expected = BTreeMap::from_iter(numbers.map(|number| ((0, number), number as u64)));
    assert_eq!(read_numbers(NUMBERS).await, expected);
}

/// A cluster with one tiered partition, which node 1 leads.
pub(crate) struct Tiered {
    pub(crate) cluster: Cluster,
    pub(crate) store: Arc<RemoteStore>,
    pub(crate) admin: Admin,
}

impl Tiered {
    /// Only remote storage has the numbers below 50.
    pub(crate) async fn start(replicas: &[i32]) -> Self {
        let tiered = Self::without_topic(PROPERTIES).await;
        tiered.create(replicas).await;
        tiered.fill(0..50).await;
        tiered
    }

    pub(crate) async fn without_topic(properties: &str) -> Self {
        let (cluster, store) = Cluster::start_tiered(Voters::Apart.with(properties));
        let tiered = Self { cluster, store, admin: admin().await };
        let topics = async || tiered.admin.list_topics().await.unwrap_or_default();
        let exists = async || topics().await.iter().any(|topic| &*topic.name == REMOTE_LOG_METADATA);
        eventually("the metadata topic exists", exists).await;
        tiered
    }

    pub(crate) async fn create(&self, replicas: &[i32]) {
        // Segments have about ten records.
        let remote =
            [("remote.storage.enable", "true"), ("internal.segment.bytes", "1000"), ("local.retention.ms", "1000")];
        let configs = [&remote[..], &[("retention.ms", "-1"), ("min.insync.replicas", "1")]].concat();
        all_active(&self.admin).await;
        create_topic(&self.admin, new_topic(NUMBERS, &[replicas], &configs)).await;
    }

    pub(crate) async fn fill(&self, numbers: Range<i64>) {
        produce(numbers.clone()).await;
        let is_remote = async || self.offset(OffsetSpec::EarliestLocal).await == Some(numbers.end);
        eventually("the records are only remote", is_remote).await;
    }

    pub(crate) async fn offset(&self, spec: OffsetSpec) -> Option<i64> {
        let found = self.admin.list_offsets(&[(partition(), spec)].into()).await.ok()?;
        Some(found.into_values().next()?.ok()?.offset)
    }

    async fn delete(&self, topic: &str) -> Option<ErrorCode> {
        self.admin.delete_topics(&[topic.to_owned()]).await.expect("a response")[topic].as_ref().err()?.code()
    }

    pub(crate) async fn configure(&self, configs: &[(&str, &str)]) {
        alter_topic(&self.admin, NUMBERS, configs).await.expect("set");
    }

    pub(crate) async fn fetch(&self) -> ErrorCode {
        self.fetch_at(0).await.0
    }

    pub(crate) async fn fetch_at(&self, offset: i64) -> (ErrorCode, Vec<u8>) {
        let topic_id = id_of(&self.admin, NUMBERS).await;
        let fetched = nodes::fetch(&nodes::connect(1).await.expect("connected"), topic_id, offset, 1 << 20, 0).await;
        (fetched.error, fetched.bytes)
    }

    /// Waits until `doctor` has exactly these findings about remote storage, each with this text.
    pub(crate) async fn reports(&self, expected: &[&str], text: &str) {
        eventually(&format!("doctor reports {expected:?}: {text}"), async || {
            let Ok(collected) = Box::pin(collect::cluster(&self.admin)).await else { return false };
            let mut findings = checks::run(&collected.facts);
            findings.retain(|finding| finding.check.starts_with("remote-"));
            findings.iter().map(|f| &f.check).eq(expected) && findings.iter().all(|f| f.seen.contains(text))
        })
        .await;
    }
}

/// Runs a scenario on the result of [`Tiered::start`].
pub(crate) fn with_tiered(replicas: &[i32], scenario: impl AsyncFn(Tiered)) {
    simulate(1, || async { scenario(Tiered::start(replicas).await).await });
}

#[test]
fn a_partition_without_a_local_copy_continues_after_its_remote_segments() {
    with_tiered(&[1], async |tiered| {
        tiered.cluster.replace_disks(0);
        tiered.store.faults.lock().failing_indexes = true;
        tiered.cluster.run(0);
        let outage = async {
            tiered.reports(&["remote-election"], "as the test wants").await;
            assert_eq!(tiered.fetch().await, ErrorCode::NotLeaderOrFollower, "consumers keep their positions");
            tiered.cluster.restart(0).await;
            *tiered.store.faults.lock() = Faults::default();
        };
        tokio::join!(outage, produce(50..60));
        tiered.fill(60..80).await;
        tiered.cluster.cut_power(0);
        tiered.cluster.run(0);
        consume(0..80).await;
        tiered.reports(&[], "").await;
    });
}

#[test]
fn a_short_log_continues_after_the_remote_segments_and_keeps_deleted_records_deleted() {
    with_tiered(&[1, 2], async |tiered| {
        tiered.cluster.stop(1).await;
        tiered.fill(50..100).await;
        let segments = tiered.store.len();
        tiered.fill(100..101).await;
        assert_eq!(tiered.store.len(), segments + 1);
        delete_records(&tiered.admin, [(partition(), 100)]).await;
        eventually("the segments are deleted", async || tiered.store.len() == 1).await;
        tiered.cluster.replace_disks(0);
        tiered.cluster.run(1);
        let leads = async || elect(&tiered.admin, NUMBERS, ElectionType::Unclean).await.is_some_and(|now| now.0 == 2);
        eventually("node 2 leads", leads).await;
        tiered.cluster.run(0);
        tiered.fill(101..120).await;
        consume(100..120).await;
        tiered.reports(&[], "").await;
    });
}

#[test]
fn offsets_of_expired_segments_are_not_used_again() {
    with_tiered(&[1], async |tiered| {
        tiered.configure(&[("retention.ms", "1000")]).await;
        eventually("the segments expire", async || tiered.store.len() == 0).await;
        tiered.cluster.replace_disks(0);
        tiered.cluster.run(0);
        produce(50..51).await;
    });
}

#[test]
fn offsets_without_segment_metadata_stay_in_the_log() {
    with_tiered(&[1], async |tiered| {
        delete_records(&tiered.admin, [0, 1].map(|index| (TopicPartition::new(REMOTE_LOG_METADATA, index), -1))).await;
        tiered.cluster.restart(0).await;
        tiered.fill(50..70).await;
        assert_eq!(tiered.offset(OffsetSpec::Earliest).await, Some(0));
        tiered.reports(&["remote-segments-missing"], "offsets 0 to 49").await;
        assert_eq!(tiered.fetch().await, ErrorCode::KafkaStorageError, "consumers do not skip them");
        delete_records(&tiered.admin, [(partition(), 50)]).await;
        consume(50..70).await;
        tiered.reports(&[], "").await;
    });
}

#[test]
fn the_metadata_topic_is_protected_and_never_created_with_defaults() {
    with_tiered(&[1], async |tiered| {
        assert_eq!(tiered.delete(REMOTE_LOG_METADATA).await, Some(ErrorCode::PolicyViolation));
        let added = ottla_admin::topics::add_partitions(&tiered.admin, REMOTE_LOG_METADATA, 3).await;
        assert_eq!(added.expect_err("refused").code(), Some(ErrorCode::PolicyViolation));
        assert_eq!(tiered.delete(NUMBERS).await, None);
        eventually("the segments are deleted", async || tiered.store.len() == 0).await;
        assert!(ottla_admin::topics::delete(&tiered.admin, REMOTE_LOG_METADATA).await.is_err(), "it is internal");
        assert_eq!(tiered.delete(REMOTE_LOG_METADATA).await, None);
        let topics = Some(vec![MetadataRequestTopic { name: Some(REMOTE_LOG_METADATA), ..Default::default() }]);
        let request = MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() };
        let connection = nodes::connect(1).await.expect("connected");
        eventually("a client does not create the topic", async || {
            let response = connection.send(&request).await.expect("a response");
            response.decode().expect("valid").topics[0].error_code == ErrorCode::UnknownTopicOrPartition.code()
        })
        .await;
        tiered.create(&[1]).await;
        tiered.fill(0..30).await;
        consume(0..30).await;
    });
}

#[test]
fn the_deletion_of_a_topic_resumes_after_a_restart() {
    with_tiered(&[1], async |tiered| {
        tiered.store.faults.lock().failing_deletions = usize::MAX;
        assert_eq!(tiered.delete(NUMBERS).await, None);
        tiered.reports(&["remote-delete"], "as the test wants").await;
        (0..NODES).for_each(|node| tiered.cluster.cut_power(node));
        *tiered.store.faults.lock() = Faults::default();
        (0..NODES).for_each(|node| tiered.cluster.run(node));
        within("the last leader resumes", eventually("the store is empty", async || tiered.store.len() == 0)).await;
    });
}

#[test]
fn another_broker_deletes_the_segments_if_the_last_leader_is_gone() {
    with_tiered(&[1], async |mut tiered| {
        tiered.cluster.kill(0);
        tiered.admin = admin().await;
        assert_eq!(tiered.delete(NUMBERS).await, None);
        eventually("the store is empty", async || tiered.store.len() == 0).await;
    });
}

#[test]
fn doctor_reports_a_store_that_fails_or_hangs_or_lacks_an_object() {
    with_tiered(&[1], async |tiered| {
        *tiered.store.faults.lock() = Faults { failing_copies: usize::MAX, failing_indexes: true, ..Faults::default() };
        produce(50..51).await;
        tiered.fetch().await;
        tiered.reports(&["remote-copy", "remote-read"], "as the test wants").await;
        let pause = Duration::from_secs(40);
        *tiered.store.faults.lock() = Faults { copy_pause: pause, read_pause: pause, ..Faults::default() };
        tiered.fetch().await;
        tiered.reports(&["remote-copy", "remote-read"], "no response").await;
        *tiered.store.faults.lock() = Faults::default();
        tiered.store.clear();
        tiered.reports(&["remote-read"], "does not exist").await;
    });
}

#[test]
fn a_damaged_segment_is_not_copied_while_an_intact_replica_is_down() {
    with_tiered(&[1, 2], async |tiered| {
        tiered.store.faults.lock().failing_copies = usize::MAX;
        produce(50..100).await;
        tiered.cluster.stop(1).await;
        tiered.cluster.stop(0).await;
        tiered.cluster.hosts[0].enter(|| fs::remove_file(SEGMENT)).expect("removed");
        tiered.store.faults.lock().failing_copies = 0;
        tiered.cluster.run(0);
        eventually("the leader stops waiting", async || tiered.offset(OffsetSpec::Latest).await == Some(100)).await;
        tiered.cluster.run(1);
        tiered.fill(100..110).await;
        consume(0..110).await;
    });
}

#[test]
fn a_lost_local_segment_is_read_from_remote_storage() {
    with_tiered(&[1], async |tiered| {
        tiered.configure(&[("local.retention.ms", "")]).await;
        produce(50..100).await;
        eventually("a segment is copied", async || tiered.offset(OffsetSpec::LatestTiered).await >= Some(50)).await;
        tiered.cluster.stop(0).await;
        tiered.cluster.hosts[0].enter(|| fs::remove_file(SEGMENT)).expect("removed");
        tiered.cluster.run(0);
        consume(0..100).await;
    });
}

#[test]
fn a_segment_that_decays_before_its_copy_is_copied_by_another_replica() {
    with_tiered(&[1, 2], async |tiered| {
        tiered.store.faults.lock().failing_copies = usize::MAX;
        produce(50..100).await;
        tiered.cluster.hosts[0].rot_file(SEGMENT, 65, &[0x55]).expect("a segment");
        tiered.store.faults.lock().failing_copies = 0;
        tiered.fill(100..110).await;
        consume(0..110).await;
    });
}

#[test]
fn copies_continue_once_all_replicas_have_confirmed_a_loss() {
    simulate(2, || async {
        let tiered = Tiered::start(&[1, 2]).await;
        tiered.store.faults.lock().failing_copies = usize::MAX;
        tiered.configure(&[("local.retention.ms", "3600000")]).await;
        produce(50..100).await;
        tiered.cluster.stop(1).await;
        let bytes = tiered.cluster.hosts[0].enter(|| fs::read(SEGMENT)).expect("a segment");
        let size = record_batch::batches(&bytes).flatten().next().expect("a batch").1.len() as u64;
        // Both lack offset 51, and each lacks one that the other has.
        for (node, batch) in [(0, 1), (1, 1), (0, 3), (1, 5)] {
            tiered.cluster.hosts[node].rot_file(SEGMENT, batch * size + 65, &[0x55]).expect("a segment");
        }
        tiered.reports(&["remote-copy"], "51").await;
        tiered.store.faults.lock().failing_copies = 0;
        // Long enough for several attempts.
        time::sleep(Duration::from_secs(40)).await;
        assert_eq!(tiered.offset(OffsetSpec::LatestTiered).await, Some(49), "the other replica may be intact");
        tiered.cluster.run(1);
        eventually("copies continue", async || tiered.offset(OffsetSpec::LatestTiered).await > Some(55)).await;
        tiered.configure(&[("local.retention.ms", "1000")]).await;
        tiered.fill(100..101).await;
        let is_deleted = async || tiered.cluster.hosts.iter().all(|host| !host.enter(|| fs::exists(SEGMENT)));
        eventually("both replicas delete the segment", is_deleted).await;
        eventually("node 1 leads", async || {
            let _ = tiered.admin.elect_leaders(ElectionType::Preferred, &[partition()]).await;
            tiered.fetch().await == ErrorCode::None
        })
        .await;
        for offset in 49..101 {
            let (code, bytes) = tiered.fetch_at(offset).await;
            let first = record_batch::batches(&bytes).flatten().next().map(|(header, _)| header.base_offset);
            let expected =
                if offset == 51 { (ErrorCode::CorruptMessage, None) } else { (ErrorCode::None, Some(offset)) };
            assert_eq!((code, first), expected);
        }
        tiered.reports(&["remote-corrupt"], "are lost or corrupt").await;
    });
}

#[test]
fn a_damaged_segment_expires_if_the_intact_replica_never_returns() {
    for limit in [("retention.ms", "60000"), ("retention.bytes", "2000")] {
        with_tiered(&[1, 2], async |tiered| {
            tiered.store.faults.lock().failing_copies = usize::MAX;
            produce(50..100).await;
            tiered.cluster.stop(1).await;
            tiered.cluster.hosts[0].rot_file(SEGMENT, 65, &[0x55]).expect("a segment");
            tiered.reports(&["remote-copy"], "50").await;
            tiered.store.faults.lock().failing_copies = 0;
            assert_eq!(tiered.offset(OffsetSpec::EarliestLocal).await, Some(50));
            tiered.configure(&[limit]).await;
            tiered.fill(100..101).await;
            assert!(tiered.offset(OffsetSpec::Earliest).await > Some(50));
            eventually("the file is deleted", async || !tiered.cluster.hosts[0].enter(|| fs::exists(SEGMENT))).await;
        });
    }
}

#[test]
fn lost_offsets_of_the_only_replica_fail_in_remote_storage_too() {
    simulate(1, run_lost_offsets);
}

pub(crate) async fn run_lost_offsets() {
    let tiered = Tiered::start(&[1]).await;
    tiered.store.faults.lock().failing_copies = usize::MAX;
    tiered.configure(&[("local.retention.ms", "3600000"), ("internal.segment.bytes", "5000")]).await;
    produce(50..60).await;
    // The first segment has two leader epochs.
    tiered.cluster.restart(0).await;
    produce(60..400).await;
    tiered.cluster.stop(0).await;
    let lost = tiered.cluster.hosts[0].enter(|| {
        let (mut base, mut lost) = (50, Vec::new());
        for fault in ["deleted", "cut", "length", "checksum"] {
            let path = format!("{DATA}/{NUMBERS}-0/{base:020}.log");
            let mut bytes = fs::read(&path).expect("a segment");
            let sizes = Vec::from_iter(record_batch::batches(&bytes).flatten().map(|(_, batch)| batch.len()));
            let next = base + sizes.len() as i64;
            match fault {
                "cut" => bytes.truncate(sizes[0]),
                "length" => bytes[sizes[0]..sizes[0] + sizes[1]].fill(0xff),
                _ => bytes[sizes[0] + 65] ^= 1,
            }
            if fault == "deleted" {
                lost.extend(base..next);
                fs::remove_file(path).expect("removed");
            } else {
                lost.extend(base + 1..if fault == "cut" { next } else { base + 2 });
                fs::write_atomically(path, bytes).expect("written");
            }
            base = next;
        }
        lost
    });
    tiered.store.faults.lock().failing_copies = 0;
    tiered.cluster.run(0);
    tiered.configure(&[("local.retention.ms", "1000")]).await;
    tiered.fill(400..401).await;
    tiered.cluster.replace_disks(0);
    tiered.cluster.run(0);
    tiered.fill(401..402).await;
    let mut readable_end = 49;
    for offset in 49..402 {
        let (code, bytes) = tiered.fetch_at(offset).await;
        let read = Vec::from_iter(record_batch::batches(&bytes).flatten().map(|(header, _)| header.base_offset));
        if lost.contains(&offset) {
            assert_eq!((code, read), (ErrorCode::CorruptMessage, vec![]), "offset {offset}");
        } else {
            assert_eq!(read, Vec::from_iter((offset..).take(read.len().max(1))), "{code:?}");
            assert!(!read.iter().any(|offset| lost.contains(offset)), "{read:?}");
            if lost.contains(&(offset - 1)) || lost.contains(&(offset - 2)) {
                let (first, _) = record_batch::batches(&bytes).flatten().next().expect("a batch");
                assert_eq!(tiered.offset(OffsetSpec::Timestamp(first.max_timestamp)).await, Some(readable_end));
            }
            readable_end = offset + 1;
        }
    }
    tiered.reports(&["remote-corrupt"], "are lost or corrupt").await;
}

impl Tiered {
    /// A cluster whose topic has two replicas, and is not in the directory of the cluster metadata.
    pub(crate) async fn with_separate_metadata() -> Self {
        let tiered = Self::without_topic(&format!("{PROPERTIES}log.dirs=/more\n")).await;
        tiered.create(&[1, 2]).await;
        tiered
    }

    /// Runs `changes`, and then returns all nodes to the cluster metadata from before them.
    pub(crate) async fn lose_metadata_of(&mut self, changes: impl AsyncFnOnce(&Self)) {
        let copies = [1, 2, 3, 4].map(|id| (id, host_of(id).enter(|| copy_of(DATA))));
        changes(&*self).await;
        for (id, files) in copies {
            self.cluster.kill(index(id));
            host_of(id).enter(|| restore(DATA, &files));
        }
        self.cluster.recover();
        self.admin = admin().await;
    }

    /// As [`Self::start`], and returns all nodes to cluster metadata in which the topic has a short retention time and
    /// no remote storage.
    async fn start_with_older_metadata() -> Self {
        let mut tiered = Self::with_separate_metadata().await;
        tiered.configure(&[("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")]).await;
        tiered.configure(&[("remote.log.delete.on.disable", "false"), ("retention.ms", "1000")]).await;
        let enable = async |tiered: &Self| {
            tiered.configure(&[("remote.storage.enable", "true"), ("retention.ms", "-1")]).await;
            tiered.fill(0..50).await;
        };
        tiered.lose_metadata_of(enable).await;
        produce(50..80).await;
        assert_eq!(tiered.offset(OffsetSpec::Earliest).await, Some(0));
        tiered.reports(&["remote-not-enabled"], "offsets 0 to ").await;
        tiered
    }
}

#[test]
fn metadata_from_before_a_topic_was_tiered_deletes_nothing() {
    simulate(1, run_older_metadata);
}

pub(crate) async fn run_older_metadata() {
    let tiered = Tiered::start_with_older_metadata().await;
    // Retention would delete all records in this time.
    time::sleep(Duration::from_mins(1)).await;
    tiered.cluster.restart(0).await;
    consume(0..80).await;
    tiered.configure(&[("remote.storage.enable", "true"), ("retention.ms", "-1")]).await;
    tiered.fill(80..90).await;
    consume(0..90).await;
    tiered.reports(&[], "").await;
}

#[test]
fn an_operator_can_delete_the_remote_segments_of_a_topic_that_is_not_tiered() {
    simulate(1, || async {
        let tiered = Tiered::start_with_older_metadata().await;
        tiered.configure(&[("remote.log.delete.on.disable", "true")]).await;
        eventually("the store is empty", async || tiered.store.len() == 0).await;
        eventually("retention resumes", async || tiered.offset(OffsetSpec::Earliest).await == Some(80)).await;
        tiered.reports(&[], "").await;
    });
}
