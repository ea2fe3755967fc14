//! A full disk, tested on a small tmpfs: producers get an error, consumers still read, and producing continues once
//! there is space again. Needs root; without it the test reports NOT RUN.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use ottla_broker::replica::manager::Missing;
use ottla_env::fs::{self, File};
use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::time::{self, Instant};
use ottla_metadata::records::RemoveTopicRecord;
use ottla_metadata::{CommittedBatch, MetadataRecord};
use ottla_protocol::key_search::{self, KeySearch};
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use ottla_protocol::messages::list_offsets_response::ListOffsetsResponse;
use ottla_protocol::messages::produce_response::ProduceResponse;
use ottla_protocol::{ErrorCode, Uuid};
use ottla_storage::{AppendOrigin, Log, LogConfig, LogDir, OpenOptions, Reserve};
use support::{Client, Rig, TOPIC, batch, decode, produce, topic, with_written_logs};

const SIZE: u64 = 8 << 20;
const RESERVE: u64 = 1 << 20;

/// A tmpfs that is unmounted on drop.
struct Mounted(PathBuf);

impl Mounted {
    fn at(path: &Path) -> Option<Self> {
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", &format!("size={SIZE}"), "none"]).arg(path);
        let done = mount.output().is_ok_and(|out| out.status.success());
        done.then(|| Self(path.to_owned()))
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        // Files may still be open in the broker.
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

/// Runs a broker with its log directory on a tmpfs.
fn on_a_small_device<F: Future<Output = ()> + Send + 'static>(scenario: impl FnOnce(Rig, Arc<Log>) -> F) {
    let mut mounted = None;
    with_written_logs(
        |dir| mounted = Mounted::at(dir),
        |rig| async move {
            let log = rig.broker.replicas.find(TOPIC, 0).unwrap().log().clone();
            if fs::space(log.dir().path()).unwrap().total > SIZE {
                println!("NOT RUN: a full device needs root, to mount a tmpfs");
                return;
            }
            scenario(rig, log).await;
        },
    );
    drop(mounted);
}

/// Error code and base offset of a produced batch.
async fn produced(client: &Client, value: &str) -> (Option<ErrorCode>, i64) {
    client.send(9, 1, &produce(-1, 20_000, &batch(value))).await;
    let (_, answer) = client.receive().await;
    let response: ProduceResponse<'_> = decode(&answer, 9, true);
    let partition = &response.responses[0].partition_responses[0];
    (ErrorCode::from_code(partition.error_code), partition.base_offset)
}

/// Fills the disk.
fn fill(path: &Path) -> PathBuf {
    let filler = path.join("filler");
    let file = File::create(&filler).unwrap();
    let (mut at, mut step) = (0, 1 << 20);
    while step > 0 {
        match file.write_all_at(&vec![1; step], at) {
            Ok(()) => at += step as u64,
            Err(_) => step /= 2,
        }
    }
    filler
}

/// A log with reserved space, as the metadata log has.
fn reserved(dir: &Arc<LogDir>) -> Arc<Log> {
    let config = LogConfig { reserve: Reserve::Always(RESERVE), ..LogConfig::default() };
    let options = OpenOptions { clean_shutdown: true, ..OpenOptions::default() };
    let log = Log::open(dir, "reserved", 0, Uuid([8; 16]), Arc::new(config), options).unwrap();
    note(&log).unwrap();
    log
}

fn note(log: &Log) -> Result<(), ottla_storage::AppendError> {
    note_in(log, 0)
}

fn note_in(log: &Log, leader_epoch: i32) -> Result<(), ottla_storage::AppendError> {
    log.append_as_leader(&mut batch(&"x".repeat(1000)), leader_epoch, AppendOrigin::RaftLeader, 0).map(|_| ())
}

#[test]
#[ignore = "deep: needs root"]
fn producing_continues_after_a_full_disk() {
    on_a_small_device(|rig, log| async move {
        let dir = Arc::clone(log.dir());
        let client = rig.connect().await;
        assert_eq!(produced(&client, "before").await, (Some(ErrorCode::None), 0));
        let reserved = reserved(&dir);
        let filler = fill(dir.path());

        let large = "y".repeat(100_000);
        assert_eq!(produced(&client, &large).await.0, Some(ErrorCode::KafkaStorageError));
        assert!(dir.check_online().is_ok(), "a full disk does not take the directory offline");
        assert_eq!(log.read(0, 1 << 20, 1, true).unwrap().slice.unwrap().read().unwrap().len(), batch("before").len());
        for _ in 0..100 {
            note(&reserved).expect("it has its reserve");
        }
        for leader_epoch in 1..10 {
            note_in(&reserved, leader_epoch).expect("it has its reserve");
            reserved.flush().expect("the file of leader epochs uses the reserve, too");
        }
        let file = reserved.path().join("00000000000000000000.log");
        assert_eq!(
            fs::file_len(&file).unwrap(),
            reserved.size_bytes(),
            "the reserve does not count into the file size"
        );

        fs::remove_file(filler).unwrap();
        assert_eq!(produced(&client, &large).await, (Some(ErrorCode::None), 1), "at once, and without a gap");
        let before = fs::space(dir.path()).unwrap().available;
        reserved.close().unwrap();
        let after = fs::space(dir.path()).unwrap().available;
        assert!(after >= before + RESERVE / 4, "the reserve is given back: {before} and {after}");
    });
}

/// Partitions that were created on a full disk stayed offline until the next start.
#[test]
#[ignore = "deep: needs root"]
fn partitions_created_on_a_full_disk_come_online_once_there_is_space() {
    on_a_small_device(|rig, log| async move {
        // Fills all of it: a partly filled disk would stop the broker.
        let rig = &rig;
        let dir = Arc::clone(log.dir());
        let load = |last_offset, records: Vec<MetadataRecord>| {
            rig.loader.load_batches([CommittedBatch { last_offset, epoch: 1, records }]).unwrap();
        };
        let found = |name: &str| rig.broker.replicas.find(name, 0).map(|partition| partition.check_leader(-1).is_ok());
        let filler = fill(dir.path());
        let (kept, gone) = (Uuid([10; 16]), Uuid([11; 16]));
        load(14, [topic("kept", kept), topic("gone", gone)].concat());
        assert_eq!((found("kept"), found("gone")), (Err(Missing::Offline), Err(Missing::Offline)));
        assert!(dir.check_online().is_ok());
        load(15, vec![RemoveTopicRecord { topic_id: gone }.into()]);

        fs::remove_file(filler).unwrap();
        let began = Instant::now();
        while found("kept") != Ok(true) {
            assert!(began.elapsed() < TEST_TIMEOUT, "the broker retries: {:?}", found("kept"));
            time::sleep(Duration::from_millis(10)).await;
        }
        assert_eq!(found("gone"), Err(Missing::UnknownTopic));
    });
}

/// Producers waited until the next append, because the flush that they waited for found nothing left to flush.
#[test]
#[ignore = "deep: needs root"]
fn a_flush_by_another_thread_completes_waiting_producers() {
    on_a_small_device(|rig, log| async move {
        let dir = Arc::clone(log.dir());
        let client = rig.connect().await;
        assert_eq!(produced(&client, "before").await, (Some(ErrorCode::None), 0));
        log.set_config(Arc::new(LogConfig { flush_messages: 1, ..LogConfig::default() }));
        let filler = fill(dir.path());
        // There is room for it in the last block, but none for the leader epochs, which a flush writes, too.
        client.send(9, 1, &produce(-1, 600_000, &batch("waits"))).await;
        while log.log_end_offset() < 2 {
            time::sleep(Duration::from_millis(1)).await;
        }
        assert!(log.flush().unwrap_err().may_pass());
        // Theirs has failed by now, and rests before it is tried again.
        time::sleep(Duration::from_millis(20)).await;
        fs::remove_file(filler).unwrap();
        log.flush().unwrap();
        let (_, answer) = time::timeout(TEST_TIMEOUT, client.receive()).await.expect("an answer");
        let response: ProduceResponse<'_> = decode(&answer, 9, true);
        let partition = &response.responses[0].partition_responses[0];
        assert_eq!((partition.error_code, partition.base_offset), (0, 1));
    });
}

/// A look-up waited until its timeout for an index that the broker could not write.
#[test]
#[ignore = "deep: needs root"]
fn a_look_up_by_key_says_that_the_disk_is_full() {
    on_a_small_device(|rig, log| async move {
        let dir = Arc::clone(log.dir());
        let client = rig.connect().await;
        assert_eq!(produced(&client, "before").await, (Some(ErrorCode::None), 0));
        let search = KeySearch { key: b"k", below: i64::MAX, most: 1, has_records: true };
        let field = key_search::write_searches(&[search]);
        let ask = async || {
            let mut partition = ListOffsetsPartition { timestamp: -1, ..ListOffsetsPartition::default() };
            assert!(partition.unknown_tagged_fields.push(key_search::TAG, &field));
            let topic = ListOffsetsTopic { name: TOPIC, partitions: vec![partition], ..ListOffsetsTopic::default() };
            let request = ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..ListOffsetsRequest::default() };
            client.send(9, 2, &request).await;
            let (_, answer) = client.receive().await;
            let response: ListOffsetsResponse<'_> = decode(&answer, 9, true);
            let found = response.topics[0].partitions[0].unknown_tagged_fields.get(key_search::TAG).unwrap();
            let found = &key_search::read_found(found).unwrap()[0];
            (found.records.len() > 60, format!("{:?}", found.rest))
        };
        let filler = fill(dir.path());
        assert_eq!(ask().await, (false, "Unindexed(\"no storage space\")".to_owned()));
        fs::remove_file(filler).unwrap();
        assert_eq!(ask().await, (true, "Below".to_owned()), "at once");
    });
}
