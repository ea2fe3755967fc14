//! Brokers that keep a small cluster in memory: one topic, one-record batches, groups of one member. A scenario changes
//! the state, and reads the requests that came.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::net::TcpListener;
use ottla_env::{task, time};
use ottla_protocol::api::ApiKey;
use ottla_protocol::compression::Compression;
use ottla_protocol::frame::{self, RequestHead};
use ottla_protocol::message::{Message, Records};
use ottla_protocol::messages as m;
use ottla_protocol::reader::Reader;
use ottla_protocol::record_batch::{BatchBuilder, BatchHeader, BatchOptions};
use ottla_protocol::{ErrorCode, Uuid};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::Peer;
use super::heartbeats::SeenHeartbeat;
use super::streams_heartbeats::StreamsCoordinator;
use super::versions::versions;

pub const TOPIC: &str = "t";
pub const TOPIC_ID: Uuid = Uuid([7; 16]);
/// No longer than the default of `request.timeout.ms`, after which a client would recover anyway.
const PATIENCE: Duration = Duration::from_secs(30);

/// The state of the cluster.
pub struct State {
    pub(super) addresses: Vec<SocketAddr>,
    /// Brokers that Metadata lists.
    pub listed: BTreeSet<i32>,
    pub controller: i32,
    /// Leader and epoch of each partition.
    pub leaders: Vec<(i32, i32)>,
    /// The replicas of every partition, which are all in sync.
    pub replicas: Vec<i32>,
    /// Values of the records of partition 0, with their leader epoch.
    pub log: Vec<(String, i32)>,
    /// Offsets after them that compaction emptied.
    pub emptied: i64,
    /// Most records of one fetch response.
    pub fetch_records: usize,
    /// Whether the records of a fetch response are one compressed batch.
    pub is_compressed: bool,
    /// The replica that leaders name to a consumer with a rack.
    pub preferred: Option<i32>,
    /// Errors of the next fetches, by broker.
    pub fetch_errors: BTreeMap<i32, ErrorCode>,
    /// Error of heartbeats; NONE if there is none.
    pub heartbeat: Option<ErrorCode>,
    /// Whether the coordinator is loading: it accepts every heartbeat, and answers SyncGroup with an error.
    pub is_loading: bool,
    /// Errors of the next JoinGroup requests.
    pub join_errors: Vec<ErrorCode>,
    /// Brokers that close the connection instead of answering Produce.
    pub closes_on_produce: BTreeSet<i32>,
    /// Brokers that do not answer an API.
    pub silent: BTreeSet<(i32, ApiKey)>,
    /// How long brokers delay each response.
    pub delays: BTreeMap<i32, Duration>,
    /// Whether broker 2 has replaced broker 1 as the coordinator without its knowledge.
    pub is_first_isolated: bool,
    /// Brokers that answer Metadata with REBOOTSTRAP_REQUIRED.
    pub rebootstrap: BTreeSet<i32>,
    /// Whether a static leader that comes back keeps the assignment of its group (KIP-814).
    pub skip_assignment: bool,
    /// The last assignment.
    assignment: Vec<u8>,
    /// Groups whose JoinGroup waits.
    pub delayed_joins: BTreeSet<String>,
    /// All requests but ApiVersions: broker and API.
    pub requests: Vec<(i32, ApiKey)>,
    /// Member id, generation and offset of each commit of partition 0.
    pub commits: Vec<(String, i32, i64)>,
    /// Offsets that fetches asked for.
    pub fetched: Vec<(i32, i64)>,
    /// Values of produced records by broker.
    pub produced: Vec<(i32, String)>,
    /// `transaction.version`.
    pub transaction_version: i16,
    /// Error of the next Produce or EndTxn.
    pub txn_errors: BTreeMap<ApiKey, ErrorCode>,
    /// The requests of transactional producers, with epochs.
    pub txn_events: Vec<String>,
    epoch: i16,
    /// Generation of all groups.
    generation: i32,
    /// Member epoch and partitions of the only member of a consumer group (KIP-848).
    pub assigned: (i32, Vec<i32>),
    /// The last assignment that the member got.
    pub(super) told: Option<Vec<i32>>,
    pub heartbeats: Vec<SeenHeartbeat>,
    pub streams: StreamsCoordinator,
    /// Errors of the next commits.
    pub commit_errors: Vec<ErrorCode>,
    /// Errors of the next requests to leave a group.
    pub leave_errors: Vec<ErrorCode>,
    /// How many of the next ListGroups requests raise the leader epoch of partition 0.
    pub elections_during_lists: usize,
    /// Results of the next single changes of SCRAM credentials. Further responses have no result.
    pub credential_results: Vec<ErrorCode>,
    /// The changes of each such request, such as `set 1` and `remove 2`, with the code of the mechanism.
    pub credential_changes: Vec<Vec<String>>,
}

impl State {
    pub fn count(&self, api: ApiKey) -> usize {
        self.requests.iter().filter(|(_, seen)| *seen == api).count()
    }

    pub fn append(&mut self, values: impl IntoIterator<Item = String>, epoch: i32) {
        self.log.extend(values.into_iter().map(|value| (value, epoch)));
    }

    fn records(&self, from: i64) -> Vec<u8> {
        if self.is_compressed && (from as usize) < self.log.len() {
            let mut batch = BatchBuilder::new(BatchOptions {
                base_offset: from,
                leader_epoch: 1,
                compression: Compression::Zstd,
                ..BatchOptions::default()
            });
            for (value, _) in self.log.iter().skip(from as usize).take(self.fetch_records) {
                batch.append(1000, None, Some(value.as_bytes()), &[]);
            }
            return batch.build();
        }
        let mut bytes = Vec::new();
        for (offset, (value, leader_epoch)) in (0..).zip(&self.log).skip(from as usize).take(self.fetch_records) {
            let mut batch = BatchBuilder::new(BatchOptions {
                base_offset: offset,
                leader_epoch: *leader_epoch,
                ..BatchOptions::default()
            });
            batch.append(1000, None, Some(value.as_bytes()), &[]);
            bytes.extend(batch.build());
        }
        bytes
    }

    /// End offset of the largest epoch up to `epoch`.
    fn end_of(&self, epoch: i32) -> (i32, i64) {
        let last = self.log.iter().rposition(|(_, e)| *e <= epoch);
        last.map_or((-1, -1), |at| (self.log[at].1, at as i64 + 1))
    }
}

/// The brokers, numbered from 1.
pub struct Mock {
    state: Arc<Mutex<State>>,
    /// Counts changes, so that scenarios wait for a condition.
    changes: watch::Sender<u64>,
}

impl Mock {
    pub async fn start(brokers: usize) -> Arc<Self> {
        let mut listeners = Vec::new();
        for _ in 0..brokers {
            listeners.push(TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.expect("a port is free"));
        }
        let state = State {
            addresses: listeners.iter().map(|l| l.local_addr().expect("bound")).collect(),
            listed: (1..=brokers as i32).collect(),
            controller: 1,
            leaders: vec![(1, 1)],
            replicas: Vec::new(),
            log: Vec::new(),
            emptied: 0,
            fetch_records: usize::MAX,
            is_compressed: false,
            preferred: None,
            fetch_errors: BTreeMap::new(),
            heartbeat: None,
            is_loading: false,
            join_errors: Vec::new(),
            closes_on_produce: BTreeSet::new(),
            silent: BTreeSet::new(),
            delays: BTreeMap::new(),
            is_first_isolated: false,
            rebootstrap: BTreeSet::new(),
            skip_assignment: false,
            assignment: Vec::new(),
            delayed_joins: BTreeSet::new(),
            requests: Vec::new(),
            commits: Vec::new(),
            fetched: Vec::new(),
            produced: Vec::new(),
            transaction_version: 0,
            txn_errors: BTreeMap::new(),
            txn_events: Vec::new(),
            epoch: -1,
            generation: 0,
            assigned: (1, vec![0]),
            told: None,
            heartbeats: Vec::new(),
            streams: StreamsCoordinator::default(),
            commit_errors: Vec::new(),
            leave_errors: Vec::new(),
            elections_during_lists: 0,
            credential_results: Vec::new(),
            credential_changes: Vec::new(),
        };
        let mock = Arc::new(Self { state: Arc::new(Mutex::new(state)), changes: watch::Sender::new(0) });
        for (id, listener) in (1..).zip(listeners) {
            let mock = Arc::clone(&mock);
            task::spawn("broker", async move {
                while let Ok((stream, _)) = listener.accept().await {
                    task::spawn("connection", Arc::clone(&mock).serve(id, Peer(stream)));
                }
            });
        }
        mock
    }

    pub fn bootstrap(&self) -> String {
        self.state.lock().addresses[0].to_string()
    }

    /// Reads or changes the state.
    pub fn with<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        let result = f(&mut self.state.lock());
        self.changes.send_modify(|n| *n += 1);
        result
    }

    /// Waits until the condition holds.
    pub async fn until(&self, what: &str, condition: impl Fn(&State) -> bool) {
        let mut changes = self.changes.subscribe();
        let wait = async {
            loop {
                changes.borrow_and_update();
                if condition(&self.state.lock()) {
                    return;
                }
                changes.changed().await.expect("the mock lives");
            }
        };
        assert!(time::timeout(PATIENCE, wait).await.is_ok(), "waited in vain: {what}");
    }

    async fn serve(self: Arc<Self>, broker: i32, peer: Peer) {
        while let Some(frame) = peer.next_request().await {
            let head = frame::read_request_head(&frame).expect("a header");
            let api = ApiKey::from_code(head.api_key).expect("a known API");
            let body = &frame[head.body_at..];
            if api != ApiKey::ApiVersions {
                self.with(|s| s.requests.push((broker, api)));
            }
            if self.with(|s| s.silent.contains(&(broker, api))) {
                continue;
            }
            if let Some(delay) = self.with(|s| s.delays.get(&broker).copied()) {
                time::sleep(delay).await;
            }
            match api {
                ApiKey::FindCoordinator => self.find_coordinator(broker, &peer, &head).await,
                ApiKey::TxnOffsetCommit => self.txn_offset_commit(broker, &peer, &head, body).await,
                ApiKey::ApiVersions => {
                    let transaction_version = self.with(|s| s.transaction_version);
                    versions(&peer, &head, transaction_version).await;
                }
                ApiKey::Metadata => self.metadata(broker, &peer, &head).await,
                ApiKey::Fetch => self.fetch(broker, &peer, &head, body).await,
                ApiKey::Produce => {
                    if !self.produce(broker, &peer, &head, body).await {
                        return;
                    }
                }
                ApiKey::JoinGroup => self.join(&peer, &head, body).await,
                ApiKey::ConsumerGroupHeartbeat => self.consumer_heartbeat(&peer, &head, body).await,
                ApiKey::StreamsGroupHeartbeat => self.streams_heartbeat(&peer, &head, body).await,
                ApiKey::InitProducerId | ApiKey::AddPartitionsToTxn | ApiKey::AddOffsetsToTxn | ApiKey::EndTxn => {
                    self.transaction(&peer, &head, api, body).await
                }
                ApiKey::ListGroups | ApiKey::CreateTopics => self.admin(broker, &peer, &head, api).await,
                ApiKey::AlterUserScramCredentials => self.alter_credentials(&peer, &head, body).await,
                _ => self.quick(&peer, &head, api, body).await,
            }
        }
    }

    async fn metadata(&self, broker: i32, peer: &Peer, head: &RequestHead<'_>) {
        if self.with(|s| s.rebootstrap.contains(&broker)) {
            let error_code = ErrorCode::RebootstrapRequired.code();
            let response = m::metadata_response::MetadataResponse { error_code, ..Default::default() };
            return peer.answer(head, head.api_version, &response).await;
        }
        let (addresses, listed, controller_id, leaders) =
            self.with(|s| (s.addresses.clone(), s.listed.clone(), s.controller, s.leaders.clone()));
        let hosts: Vec<String> = addresses.iter().map(|a| a.ip().to_string()).collect();
        let broker = |id: i32| m::metadata_response::MetadataResponseBroker {
            node_id: id,
            host: &hosts[id as usize - 1],
            port: i32::from(addresses[id as usize - 1].port()),
            ..Default::default()
        };
        let partition = |(index, (leader_id, leader_epoch)): (usize, &(i32, i32))| {
            m::metadata_response::MetadataResponsePartition {
                partition_index: index as i32,
                replica_nodes: self.with(|s| s.replicas.clone()),
                isr_nodes: self.with(|s| s.replicas.clone()),
                leader_id: *leader_id,
                leader_epoch: *leader_epoch,
                ..Default::default()
            }
        };
        let topic = m::metadata_response::MetadataResponseTopic {
            name: Some(TOPIC),
            topic_id: TOPIC_ID,
            partitions: leaders.iter().enumerate().map(partition).collect(),
            ..Default::default()
        };
        let response = m::metadata_response::MetadataResponse {
            brokers: listed.into_iter().map(broker).collect(),
            controller_id,
            topics: vec![topic],
            ..Default::default()
        };
        peer.answer(head, head.api_version, &response).await;
    }

    async fn fetch(&self, broker: i32, peer: &Peer, head: &RequestHead<'_>, body: &[u8]) {
        let request = m::fetch_request::FetchRequest::decode(&mut Reader::new(body), head.api_version).expect("Fetch");
        let has_rack = !request.rack_id.is_empty();
        let partitions = request.topics.first().map(|t| t.partitions.clone()).unwrap_or_default();
        let mut data = Vec::new();
        let mut records = Vec::new();
        self.with(|s| {
            for p in &partitions {
                s.fetched.push((broker, p.fetch_offset));
                let preferred = s.preferred.filter(|id| has_rack && *id != broker);
                let (epoch, end_offset) = match p.last_fetched_epoch {
                    -1 => (-1, -1),
                    last => s.end_of(last),
                };
                let diverges = epoch >= 0 && (epoch < p.last_fetched_epoch || end_offset < p.fetch_offset);
                let error = s.fetch_errors.remove(&broker);
                let found = error.is_none() && preferred.is_none() && !diverges;
                records.push(if found { s.records(p.fetch_offset) } else { Vec::new() });
                data.push(m::fetch_response::PartitionData {
                    partition_index: p.partition,
                    error_code: error.map_or(0, ErrorCode::code),
                    high_watermark: s.log.len() as i64 + s.emptied,
                    last_stable_offset: s.log.len() as i64 + s.emptied,
                    preferred_read_replica: preferred.unwrap_or(-1),
                    diverging_epoch: m::fetch_response::EpochEndOffset {
                        epoch: if diverges { epoch } else { -1 },
                        end_offset: if diverges { end_offset } else { -1 },
                        ..Default::default()
                    },
                    ..Default::default()
                });
            }
        });
        if records.iter().all(Vec::is_empty) && data.iter().all(|p| p.error_code == 0 && p.preferred_read_replica < 0) {
            time::sleep(Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0).min(20))).await;
        }
        for (p, bytes) in data.iter_mut().zip(&records) {
            p.records = Records::Bytes(bytes);
        }
        let topic = m::fetch_response::FetchableTopicResponse { topic: TOPIC, partitions: data, ..Default::default() };
        let response = m::fetch_response::FetchResponse { responses: vec![topic], ..Default::default() };
        peer.answer(head, head.api_version, &response).await;
    }

    /// Returns `false` to close the connection.
    async fn produce(&self, broker: i32, peer: &Peer, head: &RequestHead<'_>, body: &[u8]) -> bool {
        if self.with(|s| s.closes_on_produce.contains(&broker)) {
            return false;
        }
        let request = m::produce_request::ProduceRequest::decode(&mut Reader::new(body), head.api_version);
        let request = request.expect("Produce");
        let partition = &request.topic_data[0].partition_data[0];
        let mut scratch = Vec::new();
        let records = ottla_protocol::record_batch::records(partition.records.bytes(), &mut scratch, 1 << 20);
        let values = records
            .expect("a batch")
            .map(|r| String::from_utf8(r.expect("a record").value.expect("a value").to_vec()).expect("text"));
        let values: Vec<String> = values.collect();
        let header = BatchHeader::read(partition.records.bytes()).expect("a batch");
        let base_offset = self.with(|s| s.produced.len() as i64);
        let error = self.with(|s| {
            if header.is_transactional() {
                let (epoch, sequence) = (header.producer_epoch, header.base_sequence);
                s.txn_events.push(format!("{} at {epoch}:{sequence}", values.join(" ")));
            }
            s.produced.extend(values.into_iter().map(|value| (broker, value)));
            s.txn_errors.remove(&ApiKey::Produce)
        });
        if request.acks != 0 {
            let partition = m::produce_response::PartitionProduceResponse {
                index: partition.index,
                error_code: error.map_or(0, ErrorCode::code),
                base_offset,
                ..Default::default()
            };
            let topic = m::produce_response::TopicProduceResponse {
                name: TOPIC,
                partition_responses: vec![partition],
                ..Default::default()
            };
            let response = m::produce_response::ProduceResponse { responses: vec![topic], ..Default::default() };
            peer.answer(head, head.api_version, &response).await;
        }
        true
    }

    async fn join(&self, peer: &Peer, head: &RequestHead<'_>, body: &[u8]) {
        let request = m::join_group_request::JoinGroupRequest::decode(&mut Reader::new(body), head.api_version);
        let request = request.expect("JoinGroup");
        self.until("the join may go on", |s| !s.delayed_joins.contains(request.group_id)).await;
        if let Some(error) = self.with(|s| s.join_errors.pop()) {
            let response = m::join_group_response::JoinGroupResponse { error_code: error.code(), ..Default::default() };
            return peer.answer(head, head.api_version, &response).await;
        }
        let (generation_id, skip_assignment) = self.with(|s| {
            s.generation += 1;
            (s.generation, s.skip_assignment)
        });
        let member = m::join_group_response::JoinGroupResponseMember {
            member_id: "member",
            metadata: request.protocols[0].metadata,
            ..Default::default()
        };
        let response = m::join_group_response::JoinGroupResponse {
            generation_id,
            protocol_type: Some("consumer"),
            protocol_name: Some(request.protocols[0].name),
            leader: "member",
            skip_assignment,
            member_id: "member",
            members: vec![member],
            ..Default::default()
        };
        peer.answer(head, head.api_version, &response).await;
    }

    async fn quick(&self, peer: &Peer, head: &RequestHead<'_>, api: ApiKey, body: &[u8]) {
        let version = head.api_version;
        let mut r = Reader::new(body);
        match api {
            ApiKey::SyncGroup => {
                let request = m::sync_group_request::SyncGroupRequest::decode(&mut r, version).expect("SyncGroup");
                let assigned = request.assignments.first().map(|a| a.assignment.to_vec());
                let assignment = self.with(|s| {
                    s.assignment = assigned.unwrap_or_else(|| s.assignment.clone());
                    s.assignment.clone()
                });
                let error_code = if self.with(|s| s.is_loading) { ErrorCode::RebalanceInProgress.code() } else { 0 };
                let response = m::sync_group_response::SyncGroupResponse {
                    error_code,
                    assignment: &assignment,
                    ..Default::default()
                };
                peer.answer(head, version, &response).await;
            }
            ApiKey::Heartbeat => {
                let error_code = self.with(|s| s.heartbeat.map_or(0, ErrorCode::code));
                let response = m::heartbeat_response::HeartbeatResponse { error_code, ..Default::default() };
                peer.answer(head, version, &response).await;
            }
            ApiKey::LeaveGroup => {
                let error_code = self.with(|s| s.leave_errors.pop().map_or(0, ErrorCode::code));
                let response = m::leave_group_response::LeaveGroupResponse { error_code, ..Default::default() };
                peer.answer(head, version, &response).await;
            }
            ApiKey::OffsetCommit => {
                let request = m::offset_commit_request::OffsetCommitRequest::decode(&mut r, version);
                let request = request.expect("OffsetCommit");
                let offset = request.topics[0].partitions[0].committed_offset;
                let commit = (request.member_id.to_owned(), request.generation_id_or_member_epoch, offset);
                let error = self.with(|s| match s.commit_errors.pop() {
                    Some(error) => error.code(),
                    None => {
                        s.commits.push(commit);
                        0
                    }
                });
                let partition = m::offset_commit_response::OffsetCommitResponsePartition {
                    error_code: error,
                    ..Default::default()
                };
                let topic = m::offset_commit_response::OffsetCommitResponseTopic {
                    name: TOPIC,
                    partitions: vec![partition],
                    ..Default::default()
                };
                let response =
                    m::offset_commit_response::OffsetCommitResponse { topics: vec![topic], ..Default::default() };
                peer.answer(head, version, &response).await;
            }
            ApiKey::OffsetFetch => {
                peer.answer(head, version, &m::offset_fetch_response::OffsetFetchResponse::default()).await;
            }
            ApiKey::ListOffsets => {
                let request = m::list_offsets_request::ListOffsetsRequest::decode(&mut r, version);
                let end = self.with(|s| s.log.len() as i64 + s.emptied);
                let partition = |p: &m::list_offsets_request::ListOffsetsPartition<'_>| {
                    m::list_offsets_response::ListOffsetsPartitionResponse {
                        partition_index: p.partition_index,
                        offset: if p.timestamp == -1 { end } else { 0 },
                        leader_epoch: if p.timestamp == -1 { p.current_leader_epoch } else { -1 },
                        ..Default::default()
                    }
                };
                let partitions = request.expect("ListOffsets").topics[0].partitions.iter().map(partition).collect();
                let topic = m::list_offsets_response::ListOffsetsTopicResponse {
                    name: TOPIC,
                    partitions,
                    ..Default::default()
                };
                let response =
                    m::list_offsets_response::ListOffsetsResponse { topics: vec![topic], ..Default::default() };
                peer.answer(head, version, &response).await;
            }
            other => panic!("unexpected request {other:?}"),
        }
    }
}

impl Mock {
    /// The transaction coordinator.
    async fn transaction(&self, peer: &Peer, head: &RequestHead<'_>, api: ApiKey, body: &[u8]) {
        let version = head.api_version;
        let mut r = Reader::new(body);
        let note = |event: String| self.with(|s| s.txn_events.push(event));
        match api {
            ApiKey::InitProducerId => {
                let request = m::init_producer_id_request::InitProducerIdRequest::decode(&mut r, version);
                let known = request.expect("InitProducerId").producer_epoch;
                note(format!("init {known}"));
                let producer_epoch = self.with(|s| {
                    s.epoch += 1;
                    s.epoch
                });
                let response = m::init_producer_id_response::InitProducerIdResponse {
                    producer_id: 7,
                    producer_epoch,
                    ..Default::default()
                };
                peer.answer(head, version, &response).await;
            }
            ApiKey::AddPartitionsToTxn => {
                let request = m::add_partitions_to_txn_request::AddPartitionsToTxnRequest::decode(&mut r, version);
                let topic = &request.expect("AddPartitionsToTxn").v3_and_below_topics[0];
                note(format!("add {}-{}", topic.name, topic.partitions[0]));
                peer.answer(head, version, &m::add_partitions_to_txn_response::AddPartitionsToTxnResponse::default())
                    .await;
            }
            ApiKey::AddOffsetsToTxn => {
                note("add offsets".to_owned());
                peer.answer(head, version, &m::add_offsets_to_txn_response::AddOffsetsToTxnResponse::default()).await;
            }
            _ => {
                let request = m::end_txn_request::EndTxnRequest::decode(&mut r, version).expect("EndTxn");
                let (epoch, verb) = (request.producer_epoch, if request.committed { "commit" } else { "abort" });
                note(format!("{verb} {epoch}"));
                let error = self.with(|s| s.txn_errors.remove(&ApiKey::EndTxn));
                let has_next = version >= 5 && error.is_none();
                let response = m::end_txn_response::EndTxnResponse {
                    error_code: error.map_or(0, ErrorCode::code),
                    producer_id: if has_next { 7 } else { -1 },
                    producer_epoch: if has_next { epoch + 1 } else { -1 },
                    ..Default::default()
                };
                peer.answer(head, version, &response).await;
            }
        }
    }

    async fn admin(&self, broker: i32, peer: &Peer, head: &RequestHead<'_>, api: ApiKey) {
        if api == ApiKey::ListGroups {
            self.with(|s| {
                s.leaders[0].1 += i32::from(s.elections_during_lists > 0);
                s.elections_during_lists = s.elections_during_lists.saturating_sub(1);
            });
            let name = format!("group-of-{broker}");
            let group = m::list_groups_response::ListedGroup { group_id: &name, ..Default::default() };
            let response = m::list_groups_response::ListGroupsResponse { groups: vec![group], ..Default::default() };
            return peer.answer(head, head.api_version, &response).await;
        }
        let is_controller = self.with(|s| s.controller == broker);
        let error_code = if is_controller { 0 } else { ErrorCode::NotController.code() };
        let topic = m::create_topics_response::CreatableTopicResult { name: "new", error_code, ..Default::default() };
        let response = m::create_topics_response::CreateTopicsResponse { topics: vec![topic], ..Default::default() };
        peer.answer(head, head.api_version, &response).await;
    }
}
