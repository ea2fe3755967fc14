//! Throttled clients: the response leaves at once with the throttle time, then the connection is muted for that time
//! (KIP-219).
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use std::sync::Arc;
use std::time::Duration;

use ottla_broker::context::ConnectionInfo;
use ottla_broker::quota::{Quota, QuotaKind};
use ottla_env::polling::{TEST_TIMEOUT, eventually};
use ottla_env::time::{self, Instant};
use ottla_protocol::frame::LENGTH_BYTES;
use ottla_protocol::messages::api_versions_request::ApiVersionsRequest;
use ottla_protocol::messages::api_versions_response::ApiVersionsResponse;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic, ReplicaState};
use ottla_protocol::messages::fetch_response::FetchResponse;
use ottla_protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use ottla_protocol::messages::find_coordinator_response::FindCoordinatorResponse;
use ottla_protocol::messages::metadata_request::MetadataRequest;
use ottla_protocol::messages::metadata_response::MetadataResponse;
use ottla_protocol::messages::produce_response::ProduceResponse;
use parking_lot::Mutex;
use support::{Client, TOPIC_ID, batch, decode, encode, produce, simulate_quota, with_quota};

/// A call of the quota: client id, kind and amount.
type Asked = (Option<String>, QuotaKind, u64);

/// Throttles by a fixed time, and records the calls.
#[derive(Debug, Default)]
struct Fixed {
    produce_ms: i32,
    fetch_ms: i32,
    request_ms: i32,
    asked: Mutex<Vec<Asked>>,
}

impl Quota for Fixed {
    fn throttle_ms(&self, _: &ConnectionInfo, client_id: Option<&str>, kind: QuotaKind, amount: u64) -> i32 {
        self.asked.lock().push((client_id.map(str::to_owned), kind, amount));
        match kind {
            QuotaKind::Produce => self.produce_ms,
            QuotaKind::Fetch => self.fetch_ms,
            QuotaKind::Request => self.request_ms,
        }
    }
}

impl Fixed {
    fn asked(&self) -> Vec<Asked> {
        std::mem::take(&mut self.asked.lock())
    }
}

/// Receives the next response. A throttle time of ten minutes must not delay it.
async fn receive(client: &Client) -> Vec<u8> {
    time::timeout(TEST_TIMEOUT, client.receive()).await.expect("a response").1
}

/// Throttle time that a test waits for. The mute begins after the request was sent, so the time since then is never
/// shorter.
const PAUSE: Duration = Duration::from_millis(400);
const PAUSE_MS: i32 = 400;

#[test]
fn a_response_is_not_delayed_by_its_throttle_time() {
    let quota = Arc::new(Fixed { request_ms: 600_000, ..Fixed::default() });
    with_quota(Arc::clone(&quota) as _, &[1], |rig| async move {
        let client = rig.connect().await;
        client.send(9, 1, &MetadataRequest::default()).await;
        let answer = receive(&client).await;
        assert_eq!(decode::<MetadataResponse<'_>>(&answer, 9, true).throttle_time_ms, 600_000);
        let asked = quota.asked();
        let [(client_id, QuotaKind::Request, thread_ns)] = asked.as_slice() else { panic!("{asked:?}") };
        assert_eq!(client_id.as_deref(), Some("test"));
        assert!((1..TEST_TIMEOUT.as_nanos()).contains(&u128::from(*thread_ns)), "{thread_ns} ns");
        // A second client is throttled for its own requests only.
        let other = rig.connect().await;
        other.send(3, 1, &FindCoordinatorRequest { key: "g", ..Default::default() }).await;
        let answer = receive(&other).await;
        assert_eq!(decode::<FindCoordinatorResponse<'_>>(&answer, 3, true).throttle_time_ms, 600_000);
    });
}

#[test]
fn a_throttled_connection_is_muted() {
    let quota = Arc::new(Fixed { request_ms: PAUSE_MS, ..Fixed::default() });
    simulate_quota(quota, &[1], |rig| async move {
        let client = rig.connect().await;
        let began = Instant::now();
        client.send(9, 1, &MetadataRequest::default()).await;
        receive(&client).await;
        let request =
            ApiVersionsRequest { client_software_name: "a", client_software_version: "1", ..Default::default() };
        client.send(3, 2, &request).await;
        let answer = receive(&client).await;
        assert!(began.elapsed() >= PAUSE, "{:?}", began.elapsed());
        // The response header has no tagged fields (KIP-511), and the throttle time follows the list of APIs.
        assert_eq!(decode::<ApiVersionsResponse<'_>>(&answer, 3, false).throttle_time_ms, PAUSE_MS);
    });
}

#[test]
fn versions_without_a_throttle_time_are_muted_too() {
    let quota = Arc::new(Fixed { request_ms: PAUSE_MS, ..Fixed::default() });
    simulate_quota(quota, &[1], |rig| async move {
        let client = rig.connect().await;
        let began = Instant::now();
        for id in [1, 2] {
            client.send(1, id, &MetadataRequest::default()).await;
            let answer = receive(&client).await;
            let brokers = decode::<MetadataResponse<'_>>(&answer, 1, false).brokers.len();
            assert_eq!(brokers, 2, "the throttle time overwrote no other field");
        }
        assert!(began.elapsed() >= PAUSE, "{:?}", began.elapsed());
    });
}

/// The longest throttle time of all quotas applies.
#[test]
fn the_longest_throttle_time_applies() {
    for (produce_ms, request_ms) in [(PAUSE_MS, 100), (100, PAUSE_MS)] {
        let quota = Arc::new(Fixed { produce_ms, request_ms, ..Fixed::default() });
        simulate_quota(Arc::clone(&quota) as _, &[1], |rig| async move {
            let client = rig.connect().await;
            let records = batch("x");
            let began = Instant::now();
            client.send(9, 1, &produce(1, 1000, &records)).await;
            let answer = receive(&client).await;
            assert_eq!(decode::<ProduceResponse<'_>>(&answer, 9, true).throttle_time_ms, PAUSE_MS);
            let asked = quota.asked();
            let bytes = encode(9, 1, &produce(1, 1000, &records)).len() - LENGTH_BYTES;
            assert_eq!(asked[0], (Some("test".into()), QuotaKind::Produce, bytes as u64), "the whole request");
            assert_eq!((asked.len(), asked[1].1), (2, QuotaKind::Request));
            client.send(9, 2, &produce(1, 1000, &records)).await;
            receive(&client).await;
            assert!(began.elapsed() >= PAUSE, "{:?}", began.elapsed());
        });
    }
}

#[test]
fn pipelined_requests_do_not_pass_a_throttled_one_that_waits_for_followers() {
    for (produce_ms, appended) in [(0, 3), (PAUSE_MS, 1)] {
        simulate_quota(Arc::new(Fixed { produce_ms, ..Fixed::default() }), &[1, 2], |rig| async move {
            let client = rig.connect().await;
            for correlation_id in 1..=3 {
                client.send(9, correlation_id, &produce(-1, 1000, &batch("x"))).await;
            }
            let answer = receive(&client).await;
            assert_eq!(decode::<ProduceResponse<'_>>(&answer, 9, true).throttle_time_ms, produce_ms);
            assert_eq!(rig.broker.replicas.online()[0].status().log_end_offset, appended);
        });
    }
}

/// acks=0 has no response with a throttle time, but the connection is muted.
#[test]
fn a_producer_with_acks_0_is_muted() {
    let quota = Arc::new(Fixed { produce_ms: PAUSE_MS, ..Fixed::default() });
    simulate_quota(Arc::clone(&quota) as _, &[1], |rig| async move {
        let client = rig.connect().await;
        let began = Instant::now();
        client.send(9, 1, &produce(0, 1000, &batch("x"))).await;
        eventually("the quota is called for bytes", async || !quota.asked.lock().is_empty()).await;
        client.send(9, 2, &MetadataRequest::default()).await;
        let answer = receive(&client).await;
        assert!(began.elapsed() >= PAUSE, "{:?}", began.elapsed());
        assert_eq!(decode::<MetadataResponse<'_>>(&answer, 9, true).throttle_time_ms, 0);
        let kinds: Vec<_> = quota.asked().into_iter().map(|(_, kind, _)| kind).collect();
        assert_eq!(kinds, [QuotaKind::Produce, QuotaKind::Request], "the thread time of Metadata, not of acks=0");
    });
}

/// A fetch of a consumer, or of a broker by its id and epoch.
fn fetch(replica_id: i32, replica_epoch: i64) -> FetchRequest<'static> {
    let partition = FetchPartition { partition_max_bytes: 1 << 20, ..FetchPartition::default() };
    let topic = FetchTopic { topic_id: TOPIC_ID, partitions: vec![partition], ..FetchTopic::default() };
    let replica_state = ReplicaState { replica_id, replica_epoch, ..ReplicaState::default() };
    let topics = vec![topic];
    FetchRequest { replica_state, max_bytes: 1 << 20, session_epoch: -1, topics, ..FetchRequest::default() }
}

#[test]
fn consumers_are_throttled_and_followers_are_not() {
    let quota = Arc::new(Fixed { fetch_ms: 300, request_ms: 200, ..Fixed::default() });
    with_quota(Arc::clone(&quota) as _, &[1, 2], |rig| async move {
        for (replica_id, replica_epoch, pause_ms) in [(-1, -1, 300), (2, 102, 0)] {
            let client = rig.connect().await;
            client.send(15, 1, &fetch(replica_id, replica_epoch)).await;
            let answer = receive(&client).await;
            let response: FetchResponse<'_> = decode(&answer, 15, true);
            assert_eq!((response.error_code, response.throttle_time_ms), (0, pause_ms), "replica {replica_id}");
            let kinds: Vec<_> = quota.asked().into_iter().map(|(_, kind, _)| kind).collect();
            let consumer = [QuotaKind::Fetch, QuotaKind::Request];
            assert_eq!(kinds, if replica_id < 0 { consumer.as_slice() } else { &[] });
        }
    });
}
