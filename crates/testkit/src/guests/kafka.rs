//! What clients do to the Kafka listener.

use std::future::pending;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::NewTopic;
use ottla_client::{Admin, Compression, Producer, ProducerConfig, ProducerRecord};
use ottla_env::net::TcpStream;
use ottla_env::time;
use ottla_protocol::messages::api_versions_request::ApiVersionsRequest;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use ottla_protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use ottla_protocol::messages::init_producer_id_request::InitProducerIdRequest;
use ottla_protocol::messages::join_group_request::{JoinGroupRequest, JoinGroupRequestProtocol};
use ottla_protocol::messages::list_transactions_request::ListTransactionsRequest;
use serde_json::json;

use super::TOPIC;
use super::call::{ask, crowd, exchange, frame, request};
use super::host::{EXPANDING, Guest, LARGE};
use crate::crash::PARTITIONS;

/// Name of the guests for brokers.
const CLIENT_ID: &str = "guest";
/// Requests that a connection sends before it reads their responses.
const PIPELINED: usize = 50;
/// Time for a new client to get a connection.
const ADMISSION: Duration = Duration::from_secs(8);
/// Bytes of a record that compresses to some thousand.
const EXPANDED: usize = 64 << 20;

/// A number that no other request of this run has.
pub(super) fn number() -> usize {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// Connections that send nothing.
pub(super) async fn silent_connections(guest: Guest, count: usize) -> Result<(), String> {
    let _held = crowd(guest.kafka, count, b"").await;
    pending().await
}

/// Connections that send one request and stay. A new client gets in all the same.
pub(super) async fn connections_with_one_request(guest: Guest, count: usize) -> Result<(), String> {
    let _held = crowd(guest.kafka, count, &frame(0, CLIENT_ID, &ApiVersionsRequest::default())).await;
    let client = guest.client();
    match time::timeout(ADMISSION, Admin::connect(&client)).await {
        Ok(Ok(_)) => pending().await,
        Ok(Err(error)) => Err(format!("a new client: {error}")),
        Err(_) => Err(format!("a new client waited for {} s", ADMISSION.as_secs())),
    }
}

/// Requests that announce 90 MB, and stop after the first 64 KiB.
pub(super) async fn half_sent_requests(guest: Guest, count: usize) -> Result<(), String> {
    let mut begin = 90_000_000_i32.to_be_bytes().to_vec();
    begin.resize(64 << 10, 0);
    let _held = crowd(guest.kafka, count, &begin).await;
    pending().await
}

fn fetch(topic: &'static str, partitions: i32, min_bytes: i32) -> FetchRequest<'static> {
    let partition =
        |partition| FetchPartition { partition, partition_max_bytes: 10 << 20, ..FetchPartition::default() };
    let topic = FetchTopic { topic, partitions: (0..partitions).map(partition).collect(), ..FetchTopic::default() };
    FetchRequest { max_wait_ms: 60_000, min_bytes, max_bytes: 50 << 20, topics: vec![topic], ..FetchRequest::default() }
}

/// Requests for megabytes, whose responses nobody reads.
pub(super) async fn unread_responses(guest: Guest, count: usize) -> Result<(), String> {
    let requests = frame(12, CLIENT_ID, &fetch(LARGE, 1, 1)).repeat(PIPELINED);
    let _held = crowd(guest.kafka, count, &requests).await;
    pending().await
}

/// Fetches that wait for more bytes than there are, while the load appends. Each connection has many.
pub(super) async fn parked_fetches(guest: Guest, count: usize) -> Result<(), String> {
    let requests = frame(12, CLIENT_ID, &fetch(TOPIC, PARTITIONS, 1 << 30)).repeat(PIPELINED);
    let _held = crowd(guest.kafka, count, &requests).await;
    pending().await
}

/// Sends many requests on one connection.
async fn send_all(guest: &Guest, frames: Vec<Vec<u8>>) -> Result<(), String> {
    let sent = async {
        let stream = TcpStream::connect(guest.kafka).await?;
        for portion in frames.chunks(PIPELINED) {
            exchange(&stream, portion).await?;
        }
        Ok::<_, std::io::Error>(())
    };
    sent.await.map_err(|error| format!("a client with many requests: {error}"))
}

/// A new `client.id` in each request: quotas and metrics are kept by it.
pub(super) async fn client_ids(guest: Guest, count: usize) -> Result<(), String> {
    let one = |_| frame(0, &format!("guest-{}", number()), &ApiVersionsRequest::default());
    send_all(&guest, (0..count).map(one).collect()).await
}

/// Patterns that need no right, and for which `regex` takes 25 s before it looks at its limit.
pub(super) async fn costly_patterns(guest: Guest, count: usize) -> Result<(), String> {
    let pattern = format!("(?i){}", r"[\s\S]".repeat(5_000));
    let request = ListTransactionsRequest { transactional_id_pattern: Some(&pattern), ..Default::default() };
    send_all(&guest, vec![frame(2, CLIENT_ID, &request); count]).await
}

/// Asks for a coordinator once, which creates its topic, and then sends a request for each new name.
async fn names(guest: &Guest, count: usize, key_type: i8, one: impl Fn(&str) -> Vec<u8>) -> Result<(), String> {
    let find = FindCoordinatorRequest { key: CLIENT_ID, key_type, ..FindCoordinatorRequest::default() };
    let requests = (0..count).map(|_| one(&format!("guest-{}", number())));
    send_all(guest, std::iter::once(frame(1, CLIENT_ID, &find)).chain(requests).collect()).await
}

/// Groups with one member each.
pub(super) async fn groups(guest: Guest, count: usize) -> Result<(), String> {
    let join = |group_id: &str| {
        let protocol =
            JoinGroupRequestProtocol { name: "range", metadata: b"m", ..JoinGroupRequestProtocol::default() };
        let request = JoinGroupRequest {
            group_id,
            session_timeout_ms: 6_000,
            rebalance_timeout_ms: 6_000,
            protocol_type: "consumer",
            protocols: vec![protocol],
            ..JoinGroupRequest::default()
        };
        frame(3, CLIENT_ID, &request)
    };
    names(&guest, count, 0, join).await
}

/// Transactional ids, each with a state that lasts for a week.
pub(super) async fn transactional_ids(guest: Guest, count: usize) -> Result<(), String> {
    let init = |id: &str| {
        let request = InitProducerIdRequest {
            transactional_id: Some(id),
            transaction_timeout_ms: 60_000,
            ..InitProducerIdRequest::default()
        };
        frame(1, CLIENT_ID, &request)
    };
    names(&guest, count, 1, init).await
}

/// Topics with four partitions each, created and deleted.
pub(super) async fn topics(guest: Guest, count: usize) -> Result<(), String> {
    let names: Vec<String> = (0..count).map(|_| format!("guest-{}", number())).collect();
    let new = |name: &String| NewTopic { name: name.clone(), partitions: Some(4), ..NewTopic::default() };
    let changed = async {
        let admin = Admin::connect(&guest.client()).await?;
        admin.create_topics(&names.iter().map(new).collect::<Vec<_>>(), false).await?;
        admin.delete_topics(&names).await
    };
    changed.await.map(drop).map_err(|error| format!("creating and deleting topics: {error}"))
}

/// A record that is small on disk and large in memory, for readers in the node.
pub(super) async fn expanding_batch(guest: Guest, count: usize) -> Result<(), String> {
    let config = ProducerConfig {
        client: guest.client(),
        compression: Compression::Zstd,
        buffer_memory: 2 * EXPANDED,
        max_request_size: 2 * EXPANDED,
        ..ProducerConfig::default()
    };
    let written = async {
        let producer = Producer::connect(config).await?;
        for _ in 0..count {
            producer.send(ProducerRecord::new(EXPANDING, &vec![b'a'; EXPANDED])).await?.wait().await?;
        }
        Ok::<_, ottla_client::Error>(())
    };
    // A broker may refuse it.
    let _ = written.await;
    let print = json!({ "sql": format!("PRINT {EXPANDING} FROM BEGINNING LIMIT 1;") }).to_string();
    let headers = [("Content-Type", "application/json")];
    join_all((0..6).map(|_| ask(guest.sql, "POST /query-stream", &headers, &print))).await;
    let records = request(guest.console, &format!("GET /api/topics/{EXPANDING}/records"), &[], "");
    drop(crowd(guest.console, 6, records.as_bytes()).await);
    Ok(())
}
