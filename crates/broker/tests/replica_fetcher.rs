//! What a follower sends to its leader, which is a script here.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::metrics::value;
use crate::support::{Rig, TOPIC, TOPIC_ID, batch, broker_here, simulate_broker, simulated, with_broker};

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use ottla_env::net::{TcpListener, TcpStream};
use ottla_env::polling::eventually;
use ottla_env::task;
use ottla_env::time::{self, Instant};
use ottla_metadata::records::{
    BrokerEndpoint, ConfigRecord, PartitionChangeRecord, PartitionRecord, RegisterBrokerRecord,
};
use ottla_metadata::{CommittedBatch, MetadataRecord};
use ottla_protocol::api::ApiKey;
use ottla_protocol::message::{Message, Records};
use ottla_protocol::messages::api_versions_response::{ApiVersion, ApiVersionsResponse};
use ottla_protocol::messages::fetch_request::FetchRequest;
use ottla_protocol::messages::fetch_response::{FetchResponse, FetchableTopicResponse, PartitionData};
use ottla_protocol::reader::Reader;
use ottla_protocol::writer::Writer;
use ottla_protocol::{ErrorCode, frame};
use ottla_storage::Log;
use tokio::sync::{mpsc, oneshot, watch};

/// Shorter than the default of `replica.socket.timeout.ms`, which would also cause another fetch.
const PATIENCE: Duration = Duration::from_secs(20);
const SESSION: i32 = 9;

/// A Fetch request as the leader gets it.
#[derive(Debug, PartialEq, Eq)]
struct Fetched {
    client_id: String,
    replica_id: i32,
    /// `max_bytes`, `partition_max_bytes`, `min_bytes`, `max_wait_ms`.
    limits: [i32; 4],
    partitions: Vec<i32>,
}

/// A Fetch request that waits for the test's response.
struct Pending {
    fetched: Fetched,
    /// Id and epoch.
    session: (i32, i32),
    /// Partition, log start offset and fetch offset.
    offsets: Vec<(i32, i64, i64)>,
    forgotten: Vec<i32>,
    response: oneshot::Sender<FetchResponse<'static>>,
}

impl Pending {
    fn respond(self, session_id: i32, partitions: Vec<PartitionData<'static>>) {
        let topic = FetchableTopicResponse { topic_id: TOPIC_ID, partitions, ..FetchableTopicResponse::default() };
        self.response.send(FetchResponse { session_id, responses: vec![topic], ..FetchResponse::default() }).unwrap();
    }
}

/// Broker 2, which leads every partition.
struct Leader {
    address: SocketAddr,
    fetches: mpsc::UnboundedReceiver<Pending>,
}

impl Leader {
    /// Answers every Fetch with an error, or leaves it to the test.
    async fn start(answer: Option<ErrorCode>) -> Self {
        let socket = TcpListener::bind(([127, 0, 0, 1], 0).into()).await.unwrap();
        let address = socket.local_addr().unwrap();
        #[expect(clippy::disallowed_methods, reason = "a test sends few requests")]
        let (sender, fetches) = mpsc::unbounded_channel();
        task::spawn("leader", async move {
            while let Ok((stream, _)) = socket.accept().await {
                task::spawn("connection", serve(stream, answer, sender.clone()));
            }
        });
        Self { address, fetches }
    }

    async fn next(&mut self) -> Fetched {
        self.pending().await.fetched
    }

    /// Answers requests with empty responses until one lists a partition or forgets one.
    async fn next_change(&mut self) -> Pending {
        let began = Instant::now();
        loop {
            let pending = self.pending().await;
            if !pending.offsets.is_empty() || !pending.forgotten.is_empty() {
                return pending;
            }
            assert!(began.elapsed() < PATIENCE, "the session did not change");
            pending.respond(SESSION, Vec::new());
        }
    }

    async fn pending(&mut self) -> Pending {
        time::timeout(PATIENCE, self.fetches.recv()).await.expect("a fetch").unwrap()
    }
}

async fn serve(stream: TcpStream, answer: Option<ErrorCode>, fetches: mpsc::UnboundedSender<Pending>) {
    loop {
        let mut size = [0; 4];
        if stream.read_exact(&mut size).await.is_err() {
            return;
        }
        let mut request = vec![0; usize::try_from(i32::from_be_bytes(size)).unwrap()];
        stream.read_exact(&mut request).await.unwrap();
        let head = frame::read_request_head(&request).unwrap();
        let (key, version) = (head.api_key, head.api_version);
        let mut w = Writer::new();
        frame::begin_response(&mut w, head.correlation_id, key, version);
        if key == ApiKey::ApiVersions as i16 {
            let fetch =
                ApiVersion { api_key: ApiKey::Fetch as i16, min_version: 4, max_version: 18, ..ApiVersion::default() };
            let versions = ApiVersionsResponse { api_keys: vec![fetch], ..ApiVersionsResponse::default() };
            versions.encode(&mut w, version).unwrap();
        } else {
            let fetch = FetchRequest::decode(&mut Reader::new(&request[head.body_at..]), version).unwrap();
            let partitions: Vec<_> = fetch.topics.iter().flat_map(|topic| &topic.partitions).collect();
            let partition_max_bytes = partitions.first().map_or(0, |p| p.partition_max_bytes);
            let fetched = Fetched {
                client_id: head.client_id.unwrap().to_owned(),
                replica_id: fetch.replica_state.replica_id,
                limits: [fetch.max_bytes, partition_max_bytes, fetch.min_bytes, fetch.max_wait_ms],
                partitions: partitions.iter().map(|p| p.partition).collect(),
            };
            let offsets = partitions.iter().map(|p| (p.partition, p.log_start_offset, p.fetch_offset)).collect();
            let forgotten = fetch.forgotten_topics_data.iter().flat_map(|topic| &topic.partitions).copied().collect();
            let session = (fetch.session_id, fetch.session_epoch);
            let (response, scripted) = oneshot::channel();
            if fetches.send(Pending { fetched, session, offsets, forgotten, response }).is_err() {
                return;
            }
            let response = match answer {
                Some(error) => Ok(FetchResponse { error_code: error.code(), ..FetchResponse::default() }),
                None => scripted.await,
            };
            let Ok(response) = response else { continue };
            response.encode(&mut w, version).unwrap();
        }
        frame::finish_response(&mut w);
        stream.write_all(&w.into_bytes()).await.unwrap();
    }
}

/// Makes the script the leader of the topic, which gets this many partitions.
fn elect(rig: &Rig, leader: &Leader, partitions: i32) {
    let endpoint = BrokerEndpoint {
        name: rig.broker.config.inter_broker_listener_name.clone(),
        host: leader.address.ip().to_string(),
        port: leader.address.port(),
        security_protocol: 0,
    };
    let registration = RegisterBrokerRecord {
        broker_id: 2,
        broker_epoch: 200,
        end_points: vec![endpoint],
        fenced: false,
        ..RegisterBrokerRecord::default()
    };
    let change =
        PartitionChangeRecord { partition_id: 0, topic_id: TOPIC_ID, leader: 2, ..PartitionChangeRecord::default() };
    let mut records: Vec<MetadataRecord> = vec![registration.into(), change.into()];
    records.extend((1..partitions).map(|partition_id| {
        let partition = PartitionRecord {
            partition_id,
            topic_id: TOPIC_ID,
            replicas: vec![1, 2],
            isr: vec![1, 2],
            leader: 2,
            directories: vec![ottla_protocol::Uuid([9; 16]); 2],
            ..PartitionRecord::default()
        };
        partition.into()
    }));
    rig.loader.load_batches([CommittedBatch { last_offset: 20, epoch: 1, records }]).unwrap();
}

#[test]
fn a_fetch_has_the_limits_of_the_properties() {
    let flags = [
        "replica.fetch.response.max.bytes=40000",
        "replica.fetch.max.bytes=30000",
        "replica.fetch.min.bytes=20",
        "replica.fetch.wait.max.ms=10",
    ];
    with_broker(&[1, 2], &flags, |rig| async move {
        let mut leader = Leader::start(None).await;
        elect(&rig, &leader, 1);
        let expected = Fetched {
            client_id: "broker-1-fetcher-0".to_owned(),
            replica_id: 1,
            limits: [40_000, 30_000, 20, 10],
            partitions: vec![0],
        };
        assert_eq!(leader.next().await, expected);
    });
}

#[test]
fn fetchers_share_the_partitions_of_a_leader() {
    with_broker(&[1, 2], &["num.replica.fetchers=2"], |rig| async move {
        let mut leader = Leader::start(None).await;
        elect(&rig, &leader, 4);
        let mut fetches = [leader.next().await, leader.next().await];
        fetches.sort_by(|a, b| a.client_id.cmp(&b.client_id));
        assert_eq!(fetches.each_ref().map(|f| &*f.client_id), ["broker-1-fetcher-0", "broker-1-fetcher-1"]);
        assert_eq!(fetches.each_ref().map(|f| f.partitions.len()), [2, 2], "each fetches all of its share at once");
    });
}

#[test]
fn a_silent_leader_is_asked_again_after_the_socket_timeout() {
    simulate_broker(&[1, 2], &["replica.socket.timeout.ms=50", "replica.fetch.wait.max.ms=10"], |rig| async move {
        let mut leader = Leader::start(None).await;
        elect(&rig, &leader, 1);
        assert_eq!(leader.next().await, leader.next().await);
    });
}

#[test]
fn the_pause_after_a_failed_fetch_has_a_limit() {
    simulated(async {
        let rig = broker_here(&[1, 2], &["replica.fetch.backoff.ms=20"]).await;
        let mut leader = Leader::start(Some(ErrorCode::KafkaStorageError)).await;
        elect(&rig, &leader, 1);
        let mut pauses = Vec::new();
        for _ in 0..20 {
            let began = Instant::now();
            leader.next().await;
            pauses.push(began.elapsed());
        }
        // With the default, the later ones last at least 0.8 s.
        let longest = pauses.iter().skip(10).max().unwrap();
        assert!(*longest < Duration::from_millis(500), "{pauses:?}");
        assert!(pauses.iter().sum::<Duration>() > Duration::from_millis(300), "{pauses:?}");
    });
}

/// The record at offset 0, from a leader that has one more.
fn first_record(partition_index: i32) -> PartitionData<'static> {
    let records = Records::Bytes(batch("v").leak());
    PartitionData { partition_index, records, high_watermark: 2, log_start_offset: 0, ..PartitionData::default() }
}

#[test]
fn the_lag_of_a_follower_is_reported_until_it_leads() {
    simulate_broker(&[1, 2], &[], |rig| async move {
        let mut leader = Leader::start(None).await;
        elect(&rig, &leader, 2);
        let behind = PartitionData { high_watermark: 182, ..first_record(0) };
        leader.pending().await.respond(SESSION, vec![behind, first_record(1)]);
        let _next = leader.pending().await;
        let lag = |partition| {
            let labels = format!(r#"clientId="ReplicaFetcherThread-0-2",topic="t",partition="{partition}""#);
            value(&rig, &format!("kafka_server_fetcherlagmetrics_consumerlag{{{labels}}}"))
        };
        let of_all = |name| value(&rig, &format!(r#"kafka_server_replicafetchermanager_{name}{{clientId="Replica"}}"#));
        assert_eq!((lag(0), lag(1), of_all("maxlag")), (Some(181.0), Some(1.0), Some(181.0)));
        assert_eq!(of_all("minfetchrate"), Some(1.0 / 30.0));
        let change = PartitionChangeRecord { partition_id: 0, topic_id: TOPIC_ID, leader: 1, ..Default::default() };
        load(&rig, 21, change.into());
        assert_eq!((lag(0), of_all("maxlag")), (None, Some(1.0)));
    });
}

fn log_of(rig: &Rig, index: i32) -> Arc<Log> {
    rig.broker.replicas.online().iter().find(|partition| partition.index == index).unwrap().log()
}

fn load(rig: &Rig, last_offset: i64, record: MetadataRecord) {
    rig.loader.load_batches([CommittedBatch { last_offset, epoch: 1, records: vec![record] }]).unwrap();
}

fn topic_config(name: &str, value: &str) -> MetadataRecord {
    ConfigRecord { resource_type: 2, resource_name: TOPIC.into(), name: name.into(), value: Some(value.into()) }.into()
}

fn broker_config(name: &str, value: &str) -> MetadataRecord {
    ConfigRecord { resource_type: 4, resource_name: "1".into(), name: name.into(), value: Some(value.into()) }.into()
}

#[test]
fn a_session_follows_appends_errors_retention_elections_and_eviction() {
    with_broker(&[1, 2], &[], |rig| async move {
        let mut leader = Leader::start(None).await;
        elect(&rig, &leader, 3);
        leader.pending().await.respond(SESSION, vec![first_record(1)]);
        let mut fetch = leader.pending().await;
        assert_eq!((fetch.session, &fetch.offsets), ((SESSION, 1), &vec![(1, 0, 1)]));

        // On a slow machine, the first backoffs can end before the next request.
        while fetch.forgotten != [2] {
            assert!(fetch.session.1 < 20, "a failed partition must pause");
            let error_code = ErrorCode::NotLeaderOrFollower.code();
            fetch.respond(SESSION, vec![PartitionData { partition_index: 2, error_code, ..PartitionData::default() }]);
            fetch = leader.pending().await;
        }
        fetch.respond(SESSION, Vec::new());
        let fetch = leader.next_change().await;
        assert_eq!(fetch.offsets, [(2, 0, 0)]);

        log_of(&rig, 1).advance_log_start_offset(1).unwrap();
        fetch.respond(SESSION, Vec::new());
        let fetch = leader.next_change().await;
        assert_eq!(fetch.offsets, [(1, 1, 1)]);

        let elected = PartitionChangeRecord {
            partition_id: 0,
            topic_id: TOPIC_ID,
            leader: 1,
            ..PartitionChangeRecord::default()
        };
        load(&rig, 30, elected.into());
        fetch.respond(SESSION, Vec::new());
        let fetch = leader.pending().await;
        assert_eq!(fetch.forgotten, [0], "the very next request must not renew the former leader's lease");

        let error_code = ErrorCode::FetchSessionIdNotFound.code();
        fetch.response.send(FetchResponse { error_code, ..FetchResponse::default() }).unwrap();
        for _ in 0..2 {
            let fetch = leader.pending().await;
            assert_eq!((fetch.session, &fetch.offsets), ((0, 0), &vec![(1, 1, 1), (2, 0, 0)]));
            fetch.respond(0, Vec::new());
        }
    });
}

#[test]
fn a_throttled_partition_returns_to_the_session_when_its_throttle_is_removed() {
    with_broker(&[1, 2], &[], |rig| async move {
        load(&rig, 11, broker_config("follower.replication.throttled.rate", "1"));
        load(&rig, 12, topic_config("follower.replication.throttled.replicas", "1:1"));
        let mut leader = Leader::start(None).await;
        elect(&rig, &leader, 2);
        leader.pending().await.respond(SESSION, vec![first_record(1)]);
        let fetch = leader.pending().await;
        assert_eq!(fetch.forgotten, [1]);
        load(&rig, 30, topic_config("follower.replication.throttled.replicas", ""));
        fetch.respond(SESSION, Vec::new());
        assert_eq!(leader.next_change().await.offsets, [(1, 0, 1)]);
    });
}

#[test]
fn with_flush_messages_a_separate_fetcher_reports_only_synced_offsets() {
    with_broker(&[1, 2], &[], |rig| async move {
        // A record that was appended but not synced, as after a restart of the process.
        log_of(&rig, 0).append_as_follower_unsynced(&batch("v")).unwrap();
        load(&rig, 11, topic_config("flush.messages", "1"));
        let mut leader = Leader::start(None).await;
        elect(&rig, &leader, 3);
        let fetch = leader.pending().await;
        assert_eq!(fetch.fetched.client_id, "broker-1-fetcher-1");
        assert_eq!((fetch.offsets[0], log_of(&rig, 0).flushed_offset()), ((0, 0, 1), 1));

        // Occupy the pool that syncs. Work that waits takes the place of an earlier sync that is still ending.
        let (release, released) = watch::channel(());
        for mut released in vec![released; 100] {
            let log = log_of(&rig, 0);
            let work = move || task::wait(released.changed()).is_ok();
            let mut queued = Box::pin(async move { log.dir().writes.run("test", work).await });
            assert!((&mut queued).now_or_never().is_none());
            task::spawn("test", queued);
        }
        fetch.respond(SESSION, vec![first_record(1), first_record(2)]);
        eventually("the second append, during the first sync", async || log_of(&rig, 2).log_end_offset() > 0).await;
        assert!(time::timeout(Duration::from_millis(50), leader.pending()).await.is_err(), "no fetch before the syncs");
        drop(release);
        assert_eq!(leader.pending().await.offsets, [(1, 0, 1), (2, 0, 1)]);
        assert_eq!([1, 2].map(|index| log_of(&rig, index).flushed_offset()), [1, 1]);
    });
}

#[test]
fn a_partition_moves_to_another_fetcher_only_after_the_fetch_in_flight() {
    with_broker(&[1, 2], &[], |rig| async move {
        let mut leader = Leader::start(None).await;
        elect(&rig, &leader, 2);
        let fetch = leader.pending().await;
        load(&rig, 30, broker_config("num.replica.fetchers", "2"));
        fetch.respond(SESSION, vec![first_record(0), first_record(1)]);
        let mut fetches = [leader.pending().await, leader.pending().await];
        fetches.sort_by(|a, b| a.fetched.client_id.cmp(&b.fetched.client_id));
        let changes = fetches.map(|fetch| (fetch.offsets, fetch.forgotten));
        assert_eq!(changes, [(vec![(0, 0, 1)], vec![1]), (vec![(1, 0, 1)], vec![])]);
    });
}

#[test]
fn a_response_for_another_log_end_offset_leaves_no_gap() {
    with_broker(&[1, 2], &[], |rig| async move {
        let mut leader = Leader::start(None).await;
        elect(&rig, &leader, 1);
        leader.pending().await.respond(SESSION, vec![first_record(0)]);
        let fetch = leader.pending().await;
        log_of(&rig, 0).truncate_to(0).unwrap();
        let mut second = batch("v");
        second[..8].copy_from_slice(&1_i64.to_be_bytes());
        fetch.respond(SESSION, vec![PartitionData { records: Records::Bytes(second.leak()), ..first_record(0) }]);
        assert_eq!(leader.pending().await.offsets, [(0, 0, 0)]);
    });
}
