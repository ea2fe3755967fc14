//! Clients that talk to one node each, whether it leads or not: a leader that is cut off from the others still has its
//! clients.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::connection::Connection;
use ottla_client::{ErrorCode, Uuid};
use ottla_env::{random, task, time};
use ottla_protocol::message;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic, ReplicaState};
use ottla_protocol::messages::produce_request::{PartitionProduceData, ProduceRequest, TopicProduceData};
use ottla_protocol::messages::produce_response::PartitionProduceResponse;
use ottla_protocol::record_batch::{self, BatchBuilder, BatchOptions};

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::load::{NUMBERS, PARTITIONS, Records, number};
use crate::nodes;

/// Longest wait for a response.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Longest wait of a leader for its followers, in milliseconds.
const PATIENCE_MS: i32 = 15_000;

/// Values of `numbers` that a node acknowledged or returned. None may change.
#[derive(Debug, Default, Clone)]
pub(crate) struct Committed(Arc<Mutex<Records>>);

impl Committed {
    pub(crate) fn insert(&self, what: &str, place: (i32, i64), value: u64) {
        let earlier = self.0.lock().insert(place, value);
        assert!(earlier.is_none_or(|e| e == value), "{NUMBERS} {place:?} had {earlier:?}, and {what} {value}");
    }

    /// Number of records by partition.
    pub(crate) fn count(&self) -> [usize; PARTITIONS as usize] {
        let records = self.0.lock();
        std::array::from_fn(|partition| records.range((partition as i32, 0)..(partition as i32 + 1, 0)).count())
    }

    pub(crate) fn records(&self) -> Records {
        self.0.lock().clone()
    }
}

/// Produces to a node with acks=all, without waiting for the response of the request before.
pub(crate) async fn produce_to(node: usize, topic_id: Uuid, committed: Committed, stopped: watch::Receiver<bool>) {
    while !*stopped.borrow() {
        let Some(connection) = nodes::connect(node).await else {
            time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        while connection.is_open() && !*stopped.borrow() {
            let (connection, committed) = (connection.clone(), committed.clone());
            drop(task::spawn("produce", async move {
                let value = random::next_u64();
                for (partition, offset) in produce(&connection, topic_id, value).await {
                    committed.insert(&format!("node {node} acknowledged"), (partition, offset), value);
                }
            }));
            time::sleep(Duration::from_millis(random::below(100))).await;
        }
    }
}

/// Produces a record with acks=all to each partition, in one request. Returns the partitions that acknowledged it, with
/// its offsets.
pub(crate) async fn produce(connection: &Connection, topic_id: Uuid, value: u64) -> Vec<(i32, i64)> {
    // One partition may keep the request waiting for seconds after the other got another leader.
    let timeout_ms = random::below(PATIENCE_MS as u64) as i32;
    let results = results(connection, topic_id, value, false, timeout_ms).await.unwrap_or_default();
    results.into_iter().filter(|r| r.error == ErrorCode::None).map(|r| (r.partition, r.offset)).collect()
}

/// The result of a partition in the response to a produce request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Produced {
    pub(crate) partition: i32,
    pub(crate) error: ErrorCode,
    pub(crate) offset: i64,
    /// The leader for later records, if the response names one.
    pub(crate) next_leader: Option<i32>,
}

/// As [`produce`], with the results of all partitions; `None` without a response. An idempotent request is the first of
/// its own producer.
pub(crate) async fn results(
    connection: &Connection,
    topic_id: Uuid,
    value: u64,
    is_idempotent: bool,
    timeout_ms: i32,
) -> Option<Vec<Produced>> {
    results_with(connection, topic_id, value, is_idempotent, (-1, timeout_ms)).await
}

/// As [`results`], with any `acks`.
pub(crate) async fn results_with(
    connection: &Connection,
    topic_id: Uuid,
    value: u64,
    is_idempotent: bool,
    (acks, timeout_ms): (i16, i32),
) -> Option<Vec<Produced>> {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    if is_idempotent {
        batch.set_producer((value >> 1) as i64, 0, 0);
    }
    batch.append(time::wall_clock_ms(), None, Some(value.to_string().as_bytes()), &[]);
    let batch = batch.build();
    let data = |index| PartitionProduceData { index, records: message::Records::Bytes(&batch), ..Default::default() };
    let partition_data = (0..PARTITIONS).map(data).collect();
    let topic = TopicProduceData { name: NUMBERS, topic_id, partition_data, ..Default::default() };
    let request = ProduceRequest { acks, timeout_ms, topic_data: vec![topic], ..Default::default() };
    // The response may take a little longer than the wait.
    let timeout = Duration::from_millis(timeout_ms as u64) + TIMEOUT;
    let response = connection.request(&request, timeout).await.ok()?;
    let answer = response.decode().expect("a response");
    let partitions = answer.responses.iter().flat_map(|topic| &topic.partition_responses);
    let result = |p: &PartitionProduceResponse<'_>| Produced {
        partition: p.index,
        error: ErrorCode::from_code(p.error_code).unwrap_or(ErrorCode::UnknownServerError),
        offset: p.base_offset,
        next_leader: Some(p.current_leader.leader_id).filter(|leader| *leader >= 0),
    };
    Some(partitions.map(result).collect())
}

/// Reads from a node as a consumer, and begins again now and then.
pub(crate) async fn read_from(node: usize, topic_id: Uuid, committed: Committed, stopped: watch::Receiver<bool>) {
    let mut next = [0; PARTITIONS as usize];
    while !*stopped.borrow() {
        let Some(connection) = nodes::connect(node).await else {
            time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        while connection.is_open() && !*stopped.borrow() {
            let partition = random::below(PARTITIONS as u64) as i32;
            let offset = &mut next[partition as usize];
            match fetch(&connection, topic_id, partition, *offset).await {
                Ok(records) => {
                    for (found, value) in records {
                        committed.insert(&format!("node {node} returned"), (partition, found), value);
                        *offset = found + 1;
                    }
                }
                Err(_) => *offset = random::below(*offset as u64 + 1) as i64,
            }
            time::sleep(Duration::from_millis(random::below(100))).await;
        }
    }
}

/// Reads records as a consumer of committed and uncommitted transactions.
async fn fetch(
    connection: &Connection,
    topic_id: Uuid,
    partition: i32,
    offset: i64,
) -> Result<Vec<(i64, u64)>, ErrorCode> {
    let (error, records) = fetch_bytes(connection, topic_id, partition, offset).await;
    if error == ErrorCode::None { Ok(values(&records)) } else { Err(error) }
}

/// Fetches from a partition of `numbers`, as a consumer of committed and uncommitted transactions. Returns the error
/// code and the record batches.
pub(crate) async fn fetch_bytes(
    connection: &Connection,
    topic_id: Uuid,
    partition: i32,
    fetch_offset: i64,
) -> (ErrorCode, Vec<u8>) {
    let partition = FetchPartition {
        partition,
        current_leader_epoch: -1,
        fetch_offset,
        last_fetched_epoch: -1,
        log_start_offset: -1,
        partition_max_bytes: 1 << 20,
        ..FetchPartition::default()
    };
    let request = FetchRequest {
        replica_state: ReplicaState { replica_id: -1, replica_epoch: -1, ..ReplicaState::default() },
        max_bytes: 1 << 20,
        topics: vec![FetchTopic { topic: NUMBERS, topic_id, partitions: vec![partition], ..FetchTopic::default() }],
        ..FetchRequest::default()
    };
    let code = |code| ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError);
    let Ok(response) = connection.request(&request, TIMEOUT).await else {
        return (ErrorCode::NetworkException, Vec::new());
    };
    let answer = response.decode().expect("a response");
    match answer.responses.first().and_then(|topic| topic.partitions.first()) {
        Some(data) => (code(data.error_code), data.records.bytes().to_vec()),
        None => (code(answer.error_code), Vec::new()),
    }
}

/// Offsets and values of complete batches.
fn values(bytes: &[u8]) -> Vec<(i64, u64)> {
    let mut values = Vec::new();
    for (header, batch) in record_batch::batches(bytes).map_while(Result::ok) {
        let mut scratch = Vec::new();
        for record in record_batch::records(batch, &mut scratch, 1 << 20).expect("records") {
            let record = record.expect("a record");
            values.push((header.offset_of(&record), number(record.value)));
        }
    }
    values
}
