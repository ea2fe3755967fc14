//! Requests to one broker, whether it leads or not. `node` is an ID, unless it is called an index.

use ottla_protocol::message::Records;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use ottla_protocol::messages::offset_fetch_request::{OffsetFetchRequest, OffsetFetchRequestGroup};
use ottla_protocol::messages::produce_request::{PartitionProduceData, ProduceRequest, TopicProduceData};
use ottla_protocol::messages::produce_response::PartitionProduceResponse;
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};

use super::*;

/// A cut link answers nothing.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(3);

/// `None` if the broker does not answer.
pub(crate) async fn connect(node: usize) -> Option<Connection> {
    let options = ConnectionOptions { setup_timeout: TIMEOUT, request_timeout: TIMEOUT, ..Default::default() };
    Connection::connect(&Address { host: format!("node-{node}"), port: 9092 }, &options).await.ok()
}

pub(crate) struct Leadership {
    pub(crate) leader: i32,
    pub(crate) isr: Vec<i32>,
}

/// The active brokers, and the partitions of a topic.
pub(crate) async fn metadata(node: usize, topic: Option<&str>) -> Option<(BTreeSet<i32>, Vec<Leadership>)> {
    let topics = Some(Vec::from_iter(topic.map(|_| MetadataRequestTopic { name: topic, ..Default::default() })));
    let response = connect(node).await?.send(&MetadataRequest { topics, ..Default::default() }).await.ok()?;
    let answer = response.decode().expect("a response");
    let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
    let partitions = partitions.map(|p| Leadership { leader: p.leader_id, isr: p.isr_nodes.clone() }).collect();
    Some((answer.brokers.iter().map(|broker| broker.node_id).collect(), partitions))
}

/// The brokers that a broker knows as active; none if it does not answer.
pub(crate) async fn known_brokers(node: usize) -> BTreeSet<i32> {
    metadata(node, None).await.unwrap_or_default().0
}

/// Whether a broker knows this of every partition of [`NUMBERS`].
pub(crate) async fn knows(node: usize, is_known: impl Fn(&Leadership) -> bool) -> bool {
    let (_, partitions) = metadata(node, Some(NUMBERS)).await.unwrap_or_default();
    !partitions.is_empty() && partitions.iter().all(is_known)
}

/// Milliseconds until a broker knows a leader of each partition, and none of them is one of `failed`.
pub(crate) async fn until_moved(node: usize, failed: &[i32]) -> i64 {
    let (began_ms, has_moved) = (time::monotonic_ms(), |p: &Leadership| p.leader > 0 && !failed.contains(&p.leader));
    Polling::millis(40, 60_000).until("each partition has a leader", async || knows(node, has_moved).await).await;
    time::monotonic_ms() - began_ms
}

/// Makes the broker with an index the preferred leader of a partition of [`NUMBERS`], and elects it if it is in sync.
pub(crate) async fn elect(admin: &Admin, partition: i32, index: usize) {
    let (partition, mut replicas) = (TopicPartition::new(NUMBERS, partition), ALL.to_vec());
    replicas.rotate_left(index);
    let elect = async {
        let _ = admin.alter_partition_reassignments(&[(partition.clone(), Some(replicas))].into()).await;
        let _ = admin.elect_leaders(ElectionType::Preferred, &[partition]).await;
    };
    // No broker answers while the links to the controller are cut, and nodes that start give up after a minute.
    let _ = time::timeout(TIMEOUT, elect).await;
}

/// Makes the broker with an index lead all partitions of [`NUMBERS`].
pub(crate) async fn lead(admin: &Admin, index: usize) {
    let leads = async {
        while !knows(index + 1, |known| known.leader == ALL[index]).await {
            for partition in 0..PARTITIONS {
                elect(admin, partition, index).await;
            }
            sleep_ms(100).await;
        }
    };
    within("the preferred replica leads", leads).await;
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Produced {
    pub(crate) partition: i32,
    pub(crate) error: ErrorCode,
    pub(crate) offset: i64,
    /// Whether the response names another leader for later records.
    pub(crate) has_moved: bool,
}

/// Sends a record to each partition of [`NUMBERS`] in one request; `None` without a response. An idempotent request is
/// the first of a producer whose ID depends on the value.
pub(crate) async fn produce(
    to: &Connection,
    id: Uuid,
    value: u64,
    acks: i16,
    is_idempotent: bool,
) -> Option<Vec<Produced>> {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    if is_idempotent {
        batch.set_producer((value >> 1) as i64, 0, 0);
    }
    // The topic of the workloads may be compacted, which requires a key.
    batch.append(time::wall_clock_ms(), Some(&b"script"[..]), Some(value.to_string().as_bytes()), &[]);
    let batch = batch.build();
    let data = |index| PartitionProduceData { index, records: Records::Bytes(&batch), ..Default::default() };
    let partition_data = (0..PARTITIONS).map(data).collect();
    let topic_data = vec![TopicProduceData { name: NUMBERS, topic_id: id, partition_data, ..Default::default() }];
    let request = ProduceRequest { acks, timeout_ms: 10_000, topic_data, ..Default::default() };
    let response = to.request(&request, Duration::from_secs(10) + TIMEOUT).await.ok()?;
    let answer = response.decode().expect("a response");
    let result = |p: &PartitionProduceResponse<'_>| Produced {
        partition: p.index,
        error: ErrorCode::from_code(p.error_code).expect("a known code"),
        offset: p.base_offset,
        has_moved: p.current_leader.leader_id >= 0,
    };
    Some(answer.responses.iter().flat_map(|topic| &topic.partition_responses).map(result).collect())
}

/// Milliseconds until each partition has acknowledged a record at another broker than that with the index `lost`.
pub(crate) async fn until_acknowledged(lost: usize, topic: Uuid) -> i64 {
    let (began_ms, acknowledged) = (time::monotonic_ms(), Mutex::new(BTreeSet::new()));
    let probe = async |step: usize| {
        let connection = connect((lost + step) % NODES + 1).await.expect("the node runs");
        loop {
            let results = produce(&connection, topic, 0, -1, false).await.unwrap_or_default();
            acknowledged.lock().extend(results.iter().filter(|r| r.error == ErrorCode::None).map(|r| r.partition));
            if acknowledged.lock().len() == PARTITIONS as usize {
                return;
            }
            sleep_ms(5).await;
        }
    };
    let probes = futures_util::future::select(Box::pin(probe(1)), Box::pin(probe(2)));
    within("each partition has a leader", probes).await;
    time::monotonic_ms() - began_ms
}

/// The offsets of a timestamp in those of the first `count` partitions that the broker leads, if it responds.
pub(crate) async fn list_offsets(
    at: &Connection,
    (name, count): (&str, i32),
    timestamp: i64,
    timeout: Duration,
) -> Option<Vec<i64>> {
    let partition = |partition_index| ListOffsetsPartition { partition_index, timestamp, ..Default::default() };
    let partitions = (0..count).map(partition).collect();
    let topics = vec![ListOffsetsTopic { name, partitions, ..Default::default() }];
    let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
    let response = at.request(&request, timeout).await.ok()?;
    let answer = response.decode().expect("a response");
    Some(answer.topics[0].partitions.iter().filter(|p| p.error_code == 0).map(|p| p.offset).collect())
}

/// For each group, its first committed offset or -1, or else its error code; `None` without a response.
pub(crate) async fn group_offsets(
    at: &Connection,
    groups: &[&str],
    require_stable: bool,
    timeout: Duration,
) -> Option<Vec<Result<i64, i16>>> {
    let groups =
        groups.iter().map(|&group_id| OffsetFetchRequestGroup { group_id, topics: None, ..Default::default() });
    let request = OffsetFetchRequest { groups: groups.collect(), require_stable, ..Default::default() };
    let response = at.request(&request, timeout).await.ok()?;
    let offsets = response.decode().expect("a response").groups.into_iter().map(|group| match group.error_code {
        0 => Ok(group.topics.first().map_or(-1, |topic| topic.partitions[0].committed_offset)),
        code => Err(code),
    });
    Some(offsets.collect())
}

pub(crate) struct Fetched {
    pub(crate) error: ErrorCode,
    pub(crate) bytes: Vec<u8>,
    /// The producer ID and first offset of each aborted transaction.
    pub(crate) aborted: BTreeSet<(i64, i64)>,
}

/// Fetches from a topic's first partition as a consumer. Isolation level 1 is `read_committed`.
pub(crate) async fn fetch(from: &Connection, topic_id: Uuid, offset: i64, max_bytes: i32, isolation: i8) -> Fetched {
    let wanted = FetchPartition { fetch_offset: offset, partition_max_bytes: max_bytes, ..Default::default() };
    let topics = vec![FetchTopic { topic_id, partitions: vec![wanted], ..Default::default() }];
    let request = FetchRequest { isolation_level: isolation, topics, ..Default::default() };
    let Ok(response) = from.send(&request).await else {
        return Fetched { error: ErrorCode::NetworkException, bytes: Vec::new(), aborted: BTreeSet::new() };
    };
    let data = &response.decode().expect("a response").responses[0].partitions[0];
    Fetched {
        error: ErrorCode::from_code(data.error_code).expect("a known code"),
        bytes: data.records.bytes().to_vec(),
        aborted: data.aborted_transactions.iter().flatten().map(|t| (t.producer_id, t.first_offset)).collect(),
    }
}

/// The offset of the latest committed record of each key that is not deleted.
pub(crate) type Keys = BTreeMap<String, i64>;

/// Reads a replica of a topic's first partition with `read_committed`. Also returns the offset that it has reached.
pub(crate) async fn read_keys(node: usize, topic_id: Uuid, mut offset: i64) -> Result<(Keys, i64), ErrorCode> {
    let connection = connect(node).await.ok_or(ErrorCode::NetworkException)?;
    let (mut found, mut scratch) = (Keys::new(), Vec::new());
    loop {
        let Fetched { error, bytes, mut aborted } = fetch(&connection, topic_id, offset, 1 << 20, 1).await;
        if error != ErrorCode::None || bytes.is_empty() {
            return if error == ErrorCode::None { Ok((found, offset)) } else { Err(error) };
        }
        for (header, batch) in record_batch::batches(&bytes).map(|batch| batch.expect("a batch")) {
            assert!(record_batch::check_crc(batch), "node {node} sent a corrupt batch at offset {offset}");
            offset = header.next_offset();
            let begun = (header.producer_id, 0)..(header.producer_id, offset);
            if header.is_control() {
                aborted.retain(|transaction| !begun.contains(transaction));
            } else if aborted.range(begun).next().is_none() {
                for record in record_batch::records(batch, &mut scratch, 1 << 20).expect("records").flatten() {
                    let key = String::from_utf8_lossy(record.key.expect("a key")).into_owned();
                    match record.value {
                        Some(_) => found.insert(key, header.offset_of(&record)),
                        None => found.remove(&key),
                    };
                }
            }
        }
    }
}
