//! Brokers with a topic in remote storage: real logs and sockets; remote storage in memory, and metadata from the test.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ottla_broker::dynamic_config::DynamicConfigPublisher;
use ottla_broker::lifecycle::{self, BoundListener, Running};
use ottla_broker::quota::Unlimited;
use ottla_broker::remote_log::RemoteLogManager;
use ottla_broker::replica::partition::Partition;
use ottla_broker::security::authorizer::AllowAll;
use ottla_broker::server_context::Parts;
use ottla_broker::topic_log_config::log_config;
use ottla_broker::{Broker, ServerContext};
use ottla_env::net::{TcpListener, TcpStream};
use ottla_env::task::Runtime;
use ottla_env::{fs, time};
use ottla_metadata::config::{BrokerConfig, Settings};
use ottla_metadata::records::{BrokerEndpoint, ConfigRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord};
use ottla_metadata::{CommittedBatch, MetadataLoader, MetadataRecord};
use ottla_protocol::Uuid;
use ottla_protocol::control_record::ControlRecordType;
use ottla_protocol::messages::fetch_response::FetchResponse;
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions, batches, records};
use ottla_storage::meta_properties::MetaProperties;
use ottla_storage::{AppendOrigin, LogManager, LogManagerOptions};

use super::node::until;
use super::remote_metadata::RemoteSegments;
use super::remote_store::{Connection, RemoteStore};
use super::{Client, NobodyHome, TOPIC, TOPIC_ID, decode, fetch, simulated, temp_dir};

/// Resource type of topics in a ConfigRecord.
const TOPIC_RESOURCE: i8 = 2;
/// The IDs of a broker's log directories. Only [`two_directories`] has the second.
const DIRECTORIES: [Uuid; 2] = [Uuid([9; 16]), Uuid([10; 16])];
const FLAGS: [&str; 8] = [
    "remote.log.storage.system.enable=true",
    "remote.log.storage.manager.class.name=of.the.Test",
    "remote.log.manager.task.interval.ms=20",
    "remote.log.manager.task.retry.backoff.ms=10",
    "remote.log.manager.task.retry.backoff.max.ms=20",
    "controlled.shutdown.enable=false",
    "replica.fetch.wait.max.ms=50",
    "replica.fetch.backoff.ms=20",
];
/// Each record has about 150 bytes, so three of them fill a segment.
const TOPIC_CONFIG: [(&str, &str); 3] =
    [("remote.storage.enable", "true"), ("internal.segment.bytes", "500"), ("local.retention.ms", "1")];

/// The brokers, and what they share.
pub struct Cluster {
    pub hosts: BTreeMap<i32, Host>,
    pub store: Arc<RemoteStore>,
    pub segments: Arc<RemoteSegments>,
    flags: Vec<String>,
    /// All metadata until now.
    records: Vec<MetadataRecord>,
    second_dir: Option<tempfile::TempDir>,
}

/// A broker.
pub struct Host {
    pub broker: Arc<Broker>,
    pub logs: Arc<LogManager>,
    loader: MetadataLoader,
    running: Running,
    port: u16,
    storage: Arc<Connection>,
    pub dir: tempfile::TempDir,
}

/// Runs a scenario on broker 1, which leads the topic in epoch 0.
pub fn with_tiered<F: Future<Output = ()>>(
    flags: &[&str],
    topic_config: &[(&str, &str)],
    scenario: impl FnOnce(Cluster) -> F,
) {
    Runtime::new(2).unwrap().block_on(async { scenario(cluster(flags, topic_config, None).await).await });
}

/// As [`with_tiered`], in simulated time. Brokers cannot be restarted.
pub fn simulate_tiered<F: Future<Output = ()>>(
    flags: &[&str],
    topic_config: &[(&str, &str)],
    scenario: impl FnOnce(Cluster) -> F,
) {
    simulated(async { scenario(cluster(flags, topic_config, None).await).await });
}

/// Starts broker 1 with two log directories, and partition 0 in the first. No other broker can be started.
#[cfg(debug_assertions)]
pub async fn two_directories(flags: &[&str]) -> Cluster {
    cluster(flags, &[], Some(formatted(1, DIRECTORIES[1]))).await
}

fn formatted(node_id: i32, directory_id: Uuid) -> tempfile::TempDir {
    let (dir, directory_id) = (temp_dir(), Some(directory_id));
    let properties = MetaProperties { version: 1, cluster_id: "a-cluster".into(), node_id, directory_id };
    properties.write(dir.path()).unwrap();
    dir
}

async fn cluster(flags: &[&str], topic_config: &[(&str, &str)], second_dir: Option<tempfile::TempDir>) -> Cluster {
    let mut cluster = Cluster {
        hosts: BTreeMap::new(),
        store: Arc::default(),
        segments: Arc::default(),
        flags: FLAGS.iter().chain(flags).map(|flag| (*flag).to_owned()).collect(),
        records: vec![TopicRecord { name: TOPIC.to_owned(), topic_id: TOPIC_ID }.into()],
        second_dir,
    };
    for (name, value) in TOPIC_CONFIG.iter().chain(topic_config) {
        cluster.records.push(config_record(name, Some(value)));
    }
    cluster.records.push(partition_record(0, 1, 0, &[1], 0));
    cluster.start(1).await;
    cluster
}

fn config_record(name: &str, value: Option<&str>) -> MetadataRecord {
    let (name, value) = (name.to_owned(), value.map(str::to_owned));
    ConfigRecord { resource_type: TOPIC_RESOURCE, resource_name: TOPIC.to_owned(), name, value }.into()
}

fn partition_record(partition_id: i32, leader: i32, leader_epoch: i32, replicas: &[i32], dir: usize) -> MetadataRecord {
    let partition = PartitionRecord {
        partition_id,
        topic_id: TOPIC_ID,
        replicas: replicas.to_vec(),
        isr: replicas.to_vec(),
        leader,
        leader_epoch,
        partition_epoch: leader_epoch,
        directories: vec![DIRECTORIES[dir]; replicas.len()],
        ..PartitionRecord::default()
    };
    partition.into()
}

impl Cluster {
    /// Loads further metadata on all brokers.
    pub fn load(&mut self, records: Vec<MetadataRecord>) {
        self.records.extend(records.iter().cloned());
        let last_offset = self.records.len() as i64;
        for host in self.hosts.values() {
            let batch = CommittedBatch { last_offset, epoch: 1, records: records.clone() };
            host.loader.load_batches([batch]).unwrap();
        }
    }

    /// Changes the topic's configuration.
    pub fn configure(&mut self, name: &str, value: &str) {
        self.load(vec![config_record(name, Some(value))]);
    }

    /// Elects a leader. All replicas are in sync.
    pub fn elect(&mut self, leader: i32, leader_epoch: i32, replicas: &[i32]) {
        self.load(vec![partition_record(0, leader, leader_epoch, replicas, 0)]);
    }

    /// Gives a partition to these replicas.
    pub fn assign(&mut self, index: i32, leader: i32, leader_epoch: i32, replicas: &[i32]) {
        self.load(vec![partition_record(index, leader, leader_epoch, replicas, 0)]);
    }

    /// Adds a partition that broker 1 leads.
    pub fn add_partition(&mut self, index: i32) -> Arc<Partition> {
        self.lead_in(0, index, 0)
    }

    /// Lets broker 1 lead a partition in one of its log directories.
    pub fn lead_in(&mut self, dir: usize, index: i32, leader_epoch: i32) -> Arc<Partition> {
        self.load(vec![partition_record(index, 1, leader_epoch, &[1], dir)]);
        self.host(1).broker.replicas.find(TOPIC, index).unwrap()
    }

    /// Starts a broker without logs.
    pub async fn start(&mut self, id: i32) {
        self.start_on(id, formatted(id, DIRECTORIES[0])).await;
    }

    /// Ends a broker, and starts it again on its files. `kill -9` leaves them as they are at that moment.
    pub async fn restart(&mut self, id: i32, is_killed: bool) {
        let host = self.hosts.remove(&id).unwrap();
        let files = tempfile::tempdir().unwrap();
        if is_killed {
            host.storage.cut();
            copy_files(host.dir.path(), files.path());
        }
        host.running.stop(Duration::ZERO).await;
        host.logs.stop(-1).unwrap();
        if !is_killed {
            copy_files(host.dir.path(), files.path());
        }
        host.storage.cut();
        self.start_on(id, files).await;
    }

    async fn start_on(&mut self, id: i32, dir: tempfile::TempDir) {
        let dirs: Vec<_> = [&dir].into_iter().chain(&self.second_dir).map(|dir| dir.path().to_owned()).collect();
        let config = config(id, &dirs, &self.flags);
        let socket = TcpListener::bind(([127, 0, 0, 1], 0).into()).await.unwrap();
        let port = socket.local_addr().unwrap().port();
        let listener = config.broker_listeners().next().unwrap().clone();
        self.load(vec![registration(id, &listener.name, port)]);
        let loader = MetadataLoader::new();
        let last_offset = self.records.len() as i64;
        loader.load_batches([CommittedBatch { last_offset, epoch: 1, records: self.records.clone() }]).unwrap();
        let (view, topic_config) = (loader.view(), Arc::clone(&config));
        let logs = LogManager::open(LogManagerOptions {
            dirs,
            config_of: Box::new(move |topic| Arc::new(log_config(&topic_config, &view.current(), topic))),
            ..LogManagerOptions::default()
        });
        let logs = logs.unwrap();
        let server = ServerContext::new(Parts {
            config: Arc::clone(&config),
            cluster_id: "a-cluster".into(),
            features: Vec::new(),
            metadata: loader.view(),
            controller: Arc::new(NobodyHome),
            security: Arc::default(),
            authorizer: Arc::new(AllowAll),
            quota: Arc::new(Unlimited),
        });
        let broker = Broker::new(server, Arc::clone(&logs));
        let storage = Arc::new(Connection::new(&self.store));
        let remote_log = RemoteLogManager::new(&config, Arc::clone(&storage) as _, Arc::clone(&self.segments) as _);
        broker.remote_log.set(Arc::clone(&remote_log)).unwrap();
        loader.add_publisher(Arc::new(DynamicConfigPublisher::new(Arc::clone(&broker))));
        loader.add_publisher(Arc::clone(&broker.replicas) as _);
        loader.add_publisher(Arc::clone(&broker.groups) as _);
        loader.add_publisher(Arc::clone(&broker.share_states) as _);
        loader.add_publisher(Arc::clone(&broker.share_leaders) as _);
        loader.add_publisher(remote_log);
        let running = lifecycle::start(&broker, vec![BoundListener { listener: Arc::new(listener), socket, port }]);
        self.hosts.insert(id, Host { broker, logs, loader, running, port, storage, dir });
    }

    pub fn host(&self, id: i32) -> &Host {
        &self.hosts[&id]
    }

    /// Waits until the leader has copied all closed segments. Returns their start and end offsets.
    pub async fn all_copied(&self, leader: i32) -> Vec<(i64, i64)> {
        let log = self.host(leader).partition().log();
        until("all closed segments are copied", || {
            log.copy_lag().1 == 0 && log.highest_offset_in_remote_storage() >= 0
        })
        .await;
        self.segments.copied()
    }

    /// Lets broker 1 append these numbers, copy the closed segments, and delete them locally.
    pub async fn remote_only(&self, numbers: std::ops::Range<i64>) -> &Host {
        let host = self.host(1);
        host.append(numbers);
        self.all_copied(1).await;
        host.delete_local_segments();
        host
    }
}

fn config(id: i32, dirs: &[PathBuf], flags: &[String]) -> Arc<BrokerConfig> {
    let dirs: Vec<_> = dirs.iter().map(|dir| dir.display().to_string()).collect();
    let mut settings = Settings::first_run();
    let own = [
        format!("log.dirs={}", dirs.join(",")),
        format!("node.id={id}"),
        format!("controller.quorum.voters={id}@localhost:9093"),
    ];
    own.iter().chain(flags).for_each(|flag| settings.add_flag(flag).unwrap());
    Arc::new(BrokerConfig::from_settings(&settings).unwrap().0)
}

fn registration(broker_id: i32, listener: &str, port: u16) -> MetadataRecord {
    let end_point =
        BrokerEndpoint { name: listener.to_owned(), host: "127.0.0.1".to_owned(), port, security_protocol: 0 };
    let registration = RegisterBrokerRecord {
        broker_id,
        // Brokers that never asked a controller have epoch -1.
        broker_epoch: -1,
        end_points: vec![end_point],
        fenced: false,
        ..RegisterBrokerRecord::default()
    };
    registration.into()
}

fn copy_files(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).unwrap() {
        let (from, to) = (from.join(&entry.name), to.join(&entry.name));
        if entry.is_dir {
            fs::create_dir_all(&to).unwrap();
            copy_files(&from, &to);
        // Files may be deleted meanwhile.
        } else if let Err(error) = std::fs::copy(from, to) {
            assert_eq!(error.kind(), std::io::ErrorKind::NotFound);
        }
    }
}

/// What a consumer gets.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Fetched {
    pub error: i16,
    pub log_start_offset: i64,
    /// Offsets and values. Without those of aborted transactions if the fetch is for committed records.
    pub records: Vec<(i64, String)>,
    /// The offset to go on with.
    pub next_offset: Option<i64>,
}

impl Host {
    pub fn partition(&self) -> Arc<Partition> {
        self.broker.replicas.find(TOPIC, 0).unwrap()
    }

    /// Appends records whose values are these numbers.
    pub fn append(&self, numbers: std::ops::Range<i64>) {
        numbers.for_each(|number| self.append_with(number, BatchOptions::default(), time::wall_clock_ms()));
    }

    /// Appends a record with a timestamp.
    pub fn append_with(&self, number: i64, options: BatchOptions, timestamp_ms: i64) {
        append_to(&self.partition(), number, options, timestamp_ms);
    }

    /// Ends a transaction.
    pub fn end_transaction(&self, producer_id: i64, commits: bool) {
        let options =
            BatchOptions { producer_id, producer_epoch: 0, transactional: true, control: true, ..Default::default() };
        let (mut builder, now_ms) = (BatchBuilder::new(options), time::wall_clock_ms());
        let kind = if commits { ControlRecordType::Commit } else { ControlRecordType::Abort };
        builder.append(now_ms, Some(&kind.key()), Some(&[0; 6]), &[]);
        let origin = AppendOrigin::TransactionMarker { transaction_version: 0 };
        self.partition().append(&mut builder.build(), false, origin, now_ms).unwrap();
    }

    /// Deletes local segments that the local retention does not keep.
    pub fn delete_local_segments(&self) {
        self.logs.delete_old_segments(time::wall_clock_ms() + 10);
    }

    pub async fn connect(&self) -> Client {
        Client { stream: TcpStream::connect(([127, 0, 0, 1], self.port).into()).await.unwrap() }
    }

    /// Fetches from an offset, as a consumer of committed records.
    pub async fn fetch(&self, client: &Client, offset: i64, max_bytes: i32) -> Fetched {
        let mut request = fetch(-1, -1, offset);
        request.isolation_level = 1;
        request.topics[0].partitions[0].partition_max_bytes = max_bytes;
        client.send(15, 1, &request).await;
        let (_, answer) = client.receive().await;
        let response: FetchResponse<'_> = decode(&answer, 15, true);
        let data = &response.responses[0].partitions[0];
        let mut aborted: Vec<_> =
            data.aborted_transactions.iter().flatten().map(|t| (t.first_offset, t.producer_id)).collect();
        let mut found =
            Fetched { error: data.error_code, log_start_offset: data.log_start_offset, ..Fetched::default() };
        let (mut aborting, mut scratch) = (BTreeSet::new(), Vec::new());
        for batch in batches(data.records.bytes()) {
            let (header, batch) = batch.unwrap();
            found.next_offset = Some(header.next_offset());
            aborted.retain(|(first_offset, producer_id)| {
                let begins = *first_offset <= header.last_offset();
                if begins {
                    aborting.insert(*producer_id);
                }
                !begins
            });
            let is_skipped = header.is_transactional() && aborting.contains(&header.producer_id);
            if header.is_control() {
                aborting.remove(&header.producer_id);
                continue;
            }
            for record in records(batch, &mut scratch, usize::MAX).unwrap().filter(|_| !is_skipped) {
                let record = record.unwrap();
                let value = String::from_utf8(record.value.unwrap().to_vec()).unwrap();
                let offset = header.offset_of(&record);
                if offset >= request.topics[0].partitions[0].fetch_offset {
                    found.records.push((offset, value.trim_start_matches('0').to_owned()));
                }
            }
        }
        found
    }

    /// Reads all records from an offset on.
    pub async fn read_from(&self, mut offset: i64, max_bytes: i32) -> Vec<(i64, String)> {
        let (client, mut all) = (self.connect().await, Vec::new());
        let end = self.partition().log().last_stable_offset();
        while offset < end {
            let found = self.fetch(&client, offset, max_bytes).await;
            assert_eq!(found.error, 0, "at {offset}");
            all.extend(found.records);
            offset = found.next_offset.unwrap_or(offset);
        }
        all
    }
}

/// Appends a record whose value is a number, in a batch of its own.
pub fn append_to(partition: &Arc<Partition>, number: i64, options: BatchOptions, timestamp_ms: i64) {
    let mut builder = BatchBuilder::new(options);
    builder.append(timestamp_ms, None, Some(format!("{number:0>80}").as_bytes()), &[]);
    partition.append(&mut builder.build(), false, AppendOrigin::Client, time::wall_clock_ms()).unwrap();
}

/// What a reader gets whose records have these numbers and the same offsets.
pub fn numbers(range: std::ops::Range<i64>) -> Vec<(i64, String)> {
    range.map(|number| (number, number.to_string().trim_start_matches('0').to_owned())).collect()
}
