//! Batches that a producer sends again: the response from the former leader came late or never, or was an error.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use ottla_metadata::records::PartitionChangeRecord;
use ottla_metadata::{CommittedBatch, MetadataRecord};
use ottla_protocol::messages::produce_response::ProduceResponse;
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};
use ottla_protocol::{ErrorCode, Uuid};

use crate::support::{Client, Rig, TOPIC, TOPIC_ID, decode, produce, topic, with_broker};

/// More than the five batches whose offsets the log remembers.
const BATCHES: i32 = 8;

/// Sends the batch with this sequence. Returns the error code and the base offset.
async fn send(client: &Client, acks: i16, sequence: i32) -> (Option<ErrorCode>, i64) {
    send_to(client, (9, TOPIC, TOPIC_ID), acks, sequence).await
}

/// The same with a version of Produce, and the name and id of a topic.
async fn send_to(client: &Client, to: (i16, &str, Uuid), acks: i16, sequence: i32) -> (Option<ErrorCode>, i64) {
    let options =
        BatchOptions { producer_id: 7, producer_epoch: 0, base_sequence: sequence, ..BatchOptions::default() };
    let mut batch = BatchBuilder::new(options);
    batch.append(ottla_env::time::wall_clock_ms(), None, Some(b"v"), &[]);
    let (batch, (version, name, topic_id)) = (batch.build(), to);
    let mut request = produce(acks, 100, &batch);
    (request.topic_data[0].name, request.topic_data[0].topic_id) = (name, topic_id);
    client.send(version, 1, &request).await;
    let (_, answer) = client.receive().await;
    let response: ProduceResponse<'_> = decode(&answer, version, true);
    let partition = &response.responses[0].partition_responses[0];
    (ErrorCode::from_code(partition.error_code), partition.base_offset)
}

/// Clients take DUPLICATE_SEQUENCE_NUMBER for success. After OUT_OF_ORDER_SEQUENCE_NUMBER they would repeat the batch
/// for `delivery.timeout.ms`.
#[test]
fn an_old_batch_is_a_duplicate_without_an_offset() {
    with_broker(&[1], &[], |rig| async move {
        let client = rig.connect().await;
        for sequence in 0..BATCHES {
            assert_eq!(send(&client, -1, sequence).await, (Some(ErrorCode::None), i64::from(sequence)));
        }
        assert_eq!(send(&client, -1, 0).await, (Some(ErrorCode::DuplicateSequenceNumber), -1));
        assert_eq!(send(&client, -1, 5).await, (Some(ErrorCode::None), 5));
        assert_eq!(send(&client, -1, BATCHES + 1).await.0, Some(ErrorCode::OutOfOrderSequenceNumber));
    });
}

#[test]
fn an_old_batch_waits_for_the_followers_like_a_new_one() {
    with_broker(&[1, 2], &[], |rig| async move {
        let client = rig.connect().await;
        for sequence in 0..BATCHES {
            assert_eq!(send(&client, 1, sequence).await, (Some(ErrorCode::None), i64::from(sequence)));
        }
        assert_eq!(send(&client, -1, 0).await, (Some(ErrorCode::RequestTimedOut), -1));
    });
}

fn load(rig: &Rig, last_offset: i64, records: impl IntoIterator<Item = MetadataRecord>) {
    let records = records.into_iter().collect();
    rig.loader.load_batches([CommittedBatch { last_offset, epoch: 1, records }]).unwrap();
}

fn elect(rig: &Rig, offset: i64, leader: i32) {
    let change = PartitionChangeRecord { topic_id: TOPIC_ID, partition_id: 0, leader, ..Default::default() };
    load(rig, offset, [change.into()]);
}

/// The second batch is refused until the first one is written.
async fn assert_in_order(client: &Client, to: (i16, &str, Uuid)) {
    assert_eq!(send_to(client, to, 1, 1).await, (Some(ErrorCode::NotEnoughReplicas), -1));
    for sequence in 0..2 {
        assert_eq!(send_to(client, to, 1, sequence).await, (Some(ErrorCode::None), i64::from(sequence)));
    }
}

/// Apache Kafka 4.4 writes the second batch (KAFKA-15591). librdkafka then reports the first one as written, too.
#[test]
fn no_batch_overtakes_one_that_came_before_its_topic() {
    const NEW: Uuid = Uuid([33; 16]);
    for (version, unknown) in [(9, ErrorCode::UnknownTopicOrPartition), (13, ErrorCode::UnknownTopicId)] {
        with_broker(&[1], &[], |rig| async move {
            let (client, to) = (rig.connect().await, (version, "new", NEW));
            assert_eq!(send_to(&client, to, 1, 0).await.0, Some(unknown));
            load(&rig, 12, topic("new", NEW));
            assert_in_order(&client, to).await;
        });
    }
}

#[test]
fn no_batch_overtakes_one_that_came_before_the_election() {
    with_broker(&[1, 2], &[], |rig| async move {
        let client = rig.connect().await;
        elect(&rig, 11, -1);
        assert_eq!(send(&client, 1, 0).await.0, Some(ErrorCode::NotLeaderOrFollower));
        elect(&rig, 12, 1);
        assert_in_order(&client, (9, TOPIC, TOPIC_ID)).await;
    });
}

/// After OUT_OF_ORDER_SEQUENCE_NUMBER for the third batch, librdkafka would write the first one again in a new epoch.
#[test]
fn a_gap_that_an_election_has_made_is_retriable() {
    with_broker(&[1, 2], &[], |rig| async move {
        let client = rig.connect().await;
        assert_eq!(send(&client, 1, 0).await, (Some(ErrorCode::None), 0));
        elect(&rig, 11, -1);
        for sequence in 0..2 {
            assert_eq!(send(&client, 1, sequence).await.0, Some(ErrorCode::NotLeaderOrFollower));
        }
        elect(&rig, 12, 1);
        assert_eq!(send(&client, 1, 2).await, (Some(ErrorCode::NotEnoughReplicas), -1));
        for sequence in 0..3 {
            assert_eq!(send(&client, 1, sequence).await, (Some(ErrorCode::None), i64::from(sequence)));
        }
        let own_gap = send(&client, 1, 4).await.0;
        assert_eq!(own_gap, Some(ErrorCode::OutOfOrderSequenceNumber), "the broker has not refused sequence 3");
    });
}

/// The state of a producer may have expired.
#[test]
fn without_a_refusal_a_producer_begins_with_any_sequence() {
    with_broker(&[1], &[], |rig| async move {
        assert_eq!(send(&rig.connect().await, 1, 500).await, (Some(ErrorCode::None), 0));
    });
}
