//! A partition leader whose transaction coordinator is another broker, which hangs up or answers late.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_env::net::{TcpListener, TcpStream};
use ottla_env::polling::eventually;
use ottla_env::{task, time};
use ottla_metadata::CommittedBatch;
use ottla_metadata::records::{BrokerEndpoint, PartitionChangeRecord, RegisterBrokerRecord};
use ottla_protocol::api::ApiKey;
use ottla_protocol::frame;
use ottla_protocol::message::Message;
use ottla_protocol::messages::add_partitions_to_txn_response::AddPartitionsToTxnResponse;
use ottla_protocol::messages::api_versions_response::{ApiVersion, ApiVersionsResponse};
use ottla_protocol::messages::produce_request::ProduceRequest;
use ottla_protocol::messages::produce_response::ProduceResponse;
use ottla_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use ottla_protocol::messages::txn_offset_commit_response::TxnOffsetCommitResponse;
use ottla_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use ottla_protocol::messages::write_txn_markers_response::WriteTxnMarkersResponse;
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};
use ottla_protocol::writer::Writer;
use ottla_protocol::{ErrorCode, Uuid};
use parking_lot::Mutex;
use support::{Client, Rig, TOPIC, decode, produce, topic, with_broker};
use tokio::sync::oneshot;

const STATES: &str = "__transaction_state";
const OFFSETS: &str = "__consumer_offsets";

/// What the coordinator does with a question. It agrees to all others.
enum Act {
    HangUp,
    /// Tells that it was asked, and answers when it is told to.
    Wait(oneshot::Sender<()>, oneshot::Receiver<()>),
}

type Script = Arc<Mutex<VecDeque<Act>>>;

/// Makes broker 2 the coordinator of all transactions.
async fn coordinator(rig: &Rig, script: impl IntoIterator<Item = Act>) {
    let socket = TcpListener::bind(([127, 0, 0, 1], 0).into()).await.unwrap();
    let port = socket.local_addr().unwrap().port();
    let end_points = vec![BrokerEndpoint {
        name: rig.broker.config.inter_broker_listener_name.clone(),
        host: "127.0.0.1".to_owned(),
        port,
        security_protocol: 0,
    }];
    let broker = RegisterBrokerRecord { broker_id: 2, broker_epoch: 200, end_points, ..Default::default() };
    let states = Uuid([6; 16]);
    let away = PartitionChangeRecord {
        partition_id: 0,
        topic_id: states,
        leader: 2,
        replicas: Some(vec![2]),
        isr: Some(vec![2]),
        ..Default::default()
    };
    let mut records = vec![RegisterBrokerRecord { fenced: false, ..broker }.into()];
    records.extend(topic(STATES, states));
    records.push(away.into());
    records.extend(topic(OFFSETS, Uuid([8; 16])));
    rig.loader.load_batches([CommittedBatch { last_offset: 30, epoch: 1, records }]).unwrap();
    let script: Script = Arc::new(Mutex::new(script.into_iter().collect()));
    task::spawn("coordinator", async move {
        while let Ok((stream, _)) = socket.accept().await {
            task::spawn("connection", serve(stream, Arc::clone(&script)));
        }
    });
}

async fn serve(stream: TcpStream, script: Script) {
    let mut size = [0; 4];
    while stream.read_exact(&mut size).await.is_ok() {
        let mut request = vec![0; usize::try_from(i32::from_be_bytes(size)).unwrap()];
        stream.read_exact(&mut request).await.unwrap();
        let head = frame::read_request_head(&request).unwrap();
        let (key, version, id) = (head.api_key, head.api_version, head.correlation_id);
        let answer = if key == ApiKey::ApiVersions.code() {
            let known = [(ApiKey::ApiVersions, 4), (ApiKey::AddPartitionsToTxn, 5)];
            let range = |(api, max_version): (ApiKey, i16)| ApiVersion {
                api_key: api.code(),
                max_version,
                ..Default::default()
            };
            response(
                key,
                version,
                id,
                &ApiVersionsResponse { api_keys: known.map(range).to_vec(), ..Default::default() },
            )
        } else {
            let act = script.lock().pop_front();
            match act {
                Some(Act::HangUp) => return,
                Some(Act::Wait(asked, told)) => {
                    asked.send(()).unwrap();
                    told.await.unwrap();
                }
                None => {}
            }
            response(key, version, id, &AddPartitionsToTxnResponse::default())
        };
        stream.write_all(&answer).await.unwrap();
    }
}

fn response<'a, M: Message<'a>>(key: i16, version: i16, correlation_id: i32, body: &M) -> Vec<u8> {
    let mut w = Writer::new();
    frame::begin_response(&mut w, correlation_id, key, version);
    body.encode(&mut w, version).unwrap();
    frame::finish_response(&mut w);
    w.into_bytes()
}

fn records(base_sequence: i32) -> Vec<u8> {
    let options = BatchOptions {
        producer_id: 7,
        producer_epoch: 0,
        base_sequence,
        transactional: true,
        ..BatchOptions::default()
    };
    let mut batch = BatchBuilder::new(options);
    (0..10).for_each(|_| batch.append(time::wall_clock_ms(), None, Some(b"v"), &[]));
    batch.build()
}

/// Sends both batches before it reads a response.
async fn produce_both(client: &Client, version: i16, batches: [&[u8]; 2]) -> [ErrorCode; 2] {
    for batch in batches {
        let request = ProduceRequest { transactional_id: Some("x"), ..produce(-1, 10_000, batch) };
        client.send(version, 1, &request).await;
    }
    let mut codes = [ErrorCode::None; 2];
    for code in &mut codes {
        let answer = client.receive().await.1;
        let response: ProduceResponse<'_> = decode(&answer, version, true);
        *code = ErrorCode::from_code(response.responses[0].partition_responses[0].error_code).unwrap();
    }
    codes
}

/// The second batch was written, and the first one was out of order from then on.
#[test]
fn a_batch_does_not_overtake_one_that_was_refused() {
    for version in [11, 12] {
        with_broker(&[1], &[], |rig| async move {
            coordinator(&rig, [Act::HangUp]).await;
            let client = rig.connect().await;
            let (first, second) = (records(0), records(10));
            let codes = produce_both(&client, version, [&first, &second]).await;
            assert_eq!(codes, [ErrorCode::NotEnoughReplicas; 2]);
            assert_eq!(produce_both(&client, version, [&first, &second]).await, [ErrorCode::None; 2]);
        });
    }
}

async fn commit_offset(client: &Client, version: i16) -> ErrorCode {
    let partition = TxnOffsetCommitRequestPartition { committed_offset: 5, ..Default::default() };
    let topic = TxnOffsetCommitRequestTopic { name: TOPIC, partitions: vec![partition], ..Default::default() };
    let request = TxnOffsetCommitRequest {
        transactional_id: "x",
        group_id: "g",
        producer_id: 7,
        producer_epoch: 0,
        topics: vec![topic],
        ..Default::default()
    };
    client.send(version, 1, &request).await;
    let answer = client.receive().await.1;
    let response: TxnOffsetCommitResponse<'_> = decode(&answer, version, true);
    ErrorCode::from_code(response.topics[0].partitions[0].error_code).unwrap()
}

async fn write_marker(client: &Client) -> ErrorCode {
    let topic = WritableTxnMarkerTopic { name: OFFSETS, partition_indexes: vec![0], ..Default::default() };
    let marker =
        WritableTxnMarker { producer_id: 7, transaction_result: true, topics: vec![topic], ..Default::default() };
    client.send(1, 1, &WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() }).await;
    let answer = client.receive().await.1;
    let response: WriteTxnMarkersResponse<'_> = decode(&answer, 1, true);
    ErrorCode::from_code(response.markers[0].topics[0].partitions[0].error_code).unwrap()
}

/// The offsets came after the marker, and opened a transaction that nobody ended.
#[test]
fn offsets_do_not_follow_the_marker_of_their_transaction() {
    for version in [4, 5] {
        with_broker(&[1], &[], |rig| async move {
            let ((asked, is_asked), (answer, may_answer)) = (oneshot::channel(), oneshot::channel());
            coordinator(&rig, [Act::Wait(asked, may_answer)]).await;
            let (client, other) = (rig.connect().await, rig.connect().await);
            eventually("the group coordinator has loaded", async || write_marker(&other).await == ErrorCode::None)
                .await;
            let ending = async {
                is_asked.await.unwrap();
                assert_eq!(write_marker(&other).await, ErrorCode::None);
                answer.send(()).unwrap();
            };
            let (code, ()) = tokio::join!(commit_offset(&client, version), ending);
            assert_eq!(code, ErrorCode::InvalidTxnState);
            let log = rig.broker.replicas.find(OFFSETS, 0).unwrap().log();
            assert!(log.active_producers().iter().all(|producer| producer.transaction_start.is_none()));
            // The next transaction has the same epoch.
            assert_eq!(commit_offset(&client, version).await, ErrorCode::None);
        });
    }
}
