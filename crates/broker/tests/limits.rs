//! Configured limits for clients.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ottla_broker::security::authorizer::{Authorizer, Operation, Requester, Resource};
use ottla_env::polling::{TEST_TIMEOUT, eventually};
use ottla_env::time;
use ottla_metadata::records::{PartitionRecord, TopicRecord};
use ottla_metadata::{CommittedBatch, MetadataRecord};
use ottla_protocol::Uuid;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use ottla_protocol::messages::fetch_response::FetchResponse;
use ottla_protocol::messages::metadata_request::MetadataRequest;
use ottla_protocol::messages::produce_response::ProduceResponse;
use support::{BETWEEN, Client, NobodyHome, TOPIC, batch, decode, encode, produce, with_authorizer, with_broker};

fn fetch(session_epoch: i32) -> FetchRequest<'static> {
    let partition = FetchPartition { partition_max_bytes: 1 << 20, ..FetchPartition::default() };
    let topic = FetchTopic { topic: TOPIC, partitions: vec![partition], ..FetchTopic::default() };
    FetchRequest { replica_id: -1, max_bytes: 1 << 20, session_epoch, topics: vec![topic], ..FetchRequest::default() }
}

/// Bytes of records and the session id.
async fn fetched(client: &Client, session_epoch: i32) -> (usize, i32) {
    client.send(11, 1, &fetch(session_epoch)).await;
    let (_, answer) = client.receive().await;
    let response: FetchResponse<'_> = decode(&answer, 11, false);
    (response.responses[0].partitions[0].records.bytes().len(), response.session_id)
}

#[test]
fn fetch_max_bytes() {
    for (flag, batches) in [("fetch.max.bytes=1024", 1), ("fetch.max.bytes=57671680", 3)] {
        with_broker(&[1], &[flag], |rig| async move {
            let client = rig.connect().await;
            let record = batch(&"x".repeat(600));
            for _ in 0..3 {
                client.send(9, 1, &produce(1, 100, &record)).await;
                client.receive().await;
            }
            assert_eq!(fetched(&client, -1).await.0, batches * record.len(), "{flag}");
        });
    }
}

#[test]
fn fetch_session_slots() {
    with_broker(&[1], &["max.incremental.fetch.session.cache.slots=1"], |rig| async move {
        let (first, second) = (rig.connect().await, rig.connect().await);
        assert_ne!(fetched(&first, 0).await.1, 0, "there is one slot");
        assert_eq!(fetched(&second, 0).await.1, 0, "and it is taken");
    });
}

/// Two partial frames that exceed `queued.max.request.bytes` together complete one after the other, the older one
/// first.
#[test]
fn queue_bounds() {
    with_broker(&[1], &["socket.request.max.bytes=300000", "queued.max.request.bytes=300000"], |rig| async move {
        let (old, young) = (rig.connect().await, rig.connect().await);
        let record = batch(&"x".repeat(250_000));
        let request = encode(9, 1, &produce(1, 1000, &record));
        let (head, tail) = request.split_at(200_000);
        old.stream.write_all(head).await.unwrap();
        eventually("the first half is held", async || rig.broker.server.memory.used() >= 200_000).await;
        young.stream.write_all(&request).await.unwrap();
        let early = time::timeout(Duration::from_millis(100), young.receive()).await;
        assert!(early.is_err(), "no memory for the younger frame");
        assert!(rig.broker.server.memory.used() <= 300_000);
        old.stream.write_all(tail).await.unwrap();
        for client in [old, young] {
            let (_, answer) = time::timeout(TEST_TIMEOUT, client.receive()).await.expect("an answer");
            let produced: ProduceResponse<'_> = decode(&answer, 9, true);
            assert_eq!(produced.responses[0].partition_responses[0].error_code, 0);
        }
    });
}

/// Allows everything, and counts the responses to Metadata for all topics.
#[derive(Debug, Default)]
struct CountResponses(AtomicUsize);

impl Authorizer for CountResponses {
    fn allows(&self, _: Requester<'_>, _: Operation, resource: Resource<'_>) -> bool {
        if resource == Resource::Topic(TOPIC) {
            self.0.fetch_add(1, Ordering::SeqCst);
        }
        true
    }
}

/// The broker encoded the responses of 64 requests before it sent the first one.
#[test]
fn unsent_responses() {
    const REQUESTS: i32 = 64;
    let responses = Arc::new(CountResponses::default());
    with_authorizer(Arc::clone(&responses) as _, Arc::new(NobodyHome), &[1], &[], |rig| async move {
        let topic_id = Uuid([3; 16]);
        let mut records = vec![TopicRecord { name: "large".into(), topic_id }.into()];
        // Replicas of another broker, so that this one creates no logs.
        records.extend((0..20_000).map(|partition_id| {
            let partition = PartitionRecord {
                partition_id,
                topic_id,
                replicas: vec![2],
                isr: vec![2],
                leader: 2,
                ..PartitionRecord::default()
            };
            MetadataRecord::from(PartitionRecord { directories: vec![Uuid([9; 16])], ..partition })
        }));
        rig.loader.load_batches([CommittedBatch { last_offset: 12, epoch: 1, records }]).unwrap();
        let client = rig.connect().await;
        client.stream.set_buffer_sizes(None, Some(64 << 10)).unwrap();
        let all = MetadataRequest { topics: None, ..MetadataRequest::default() };
        let requests: Vec<u8> = (0..REQUESTS).flat_map(|id| encode(8, id, &all)).collect();
        client.stream.write_all(&requests).await.unwrap();
        let mut size = [0; 4];
        client.stream.read_exact(&mut size).await.unwrap();
        let size = usize::try_from(i32::from_be_bytes(size)).unwrap();
        assert!(size > 500_000, "{size}");
        // The sockets buffer some of the others.
        let encoded = responses.0.load(Ordering::SeqCst);
        assert!(encoded <= BETWEEN / size + 4, "{encoded} responses");
        client.stream.read_exact(&mut vec![0; size]).await.unwrap();
        for id in 1..REQUESTS {
            assert_eq!(client.receive().await.0, id);
        }
    });
}
