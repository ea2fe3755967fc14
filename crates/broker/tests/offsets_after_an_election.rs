//! ListOffsets after a leader election: consumers get no latest offset until the high watermark reaches the start of
//! the leader epoch, because it could be lower than the one of the previous leader (KIP-207). Replicas get the log end
//! offset at once.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use std::sync::Arc;

use ottla_broker::security::authorizer::{Authorizer, Operation, Requester, Resource};
use ottla_metadata::CommittedBatch;
use ottla_metadata::records::PartitionChangeRecord;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use ottla_protocol::messages::list_offsets_response::ListOffsetsResponse;
use support::{
    Client, NobodyHome, Rig, TOPIC, TOPIC_ID, batch, decode, fetch, fetched, produce, with_authorizer, with_broker,
};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const CONSUMER: i32 = -1;
const DEBUGGER: i32 = -2;
/// The other broker of the cluster.
const FOLLOWER: i32 = 2;

/// Error code and offset.
pub(crate) async fn offset(client: &Client, version: i16, replica_id: i32, timestamp: i64) -> (ErrorCode, i64) {
    let partition = ListOffsetsPartition { timestamp, ..ListOffsetsPartition::default() };
    let topic = ListOffsetsTopic { name: TOPIC, partitions: vec![partition], ..ListOffsetsTopic::default() };
    let request = ListOffsetsRequest { replica_id, topics: vec![topic], ..ListOffsetsRequest::default() };
    client.send(version, 1, &request).await;
    let (_, answer) = client.receive().await;
    let response: ListOffsetsResponse<'_> = decode(&answer, version, version >= 6);
    let partition = &response.topics[0].partitions[0];
    (ErrorCode::from_code(partition.error_code).unwrap(), partition.offset)
}

/// Elects `leader`, with which a new epoch begins.
fn elect(rig: &Rig, last_offset: i64, leader: i32) {
    let elected =
        PartitionChangeRecord { partition_id: 0, topic_id: TOPIC_ID, leader, ..PartitionChangeRecord::default() };
    rig.loader.load_batches([CommittedBatch { last_offset, epoch: 1, records: vec![elected.into()] }]).unwrap();
}

#[test]
fn the_latest_offset_is_unavailable_until_the_high_watermark_reaches_the_leader_epoch() {
    with_broker(&[1, 2], &[], |rig| async move {
        let client = rig.connect().await;
        client.send(9, 1, &produce(1, 1000, &batch("one"))).await;
        client.receive().await;
        assert_eq!(offset(&client, 7, CONSUMER, LATEST).await, (ErrorCode::None, 0), "nothing is committed yet");

        elect(&rig, 11, 1);
        let unknown = (ErrorCode::OffsetNotAvailable, -1);
        for timestamp in [LATEST, MAX_TIMESTAMP, 0, i64::MAX] {
            assert_eq!(offset(&client, 7, CONSUMER, timestamp).await, unknown, "{timestamp}");
        }
        assert_eq!(offset(&client, 5, CONSUMER, LATEST).await, unknown);
        assert_eq!(offset(&client, 4, CONSUMER, LATEST).await, (ErrorCode::LeaderNotAvailable, -1), "an older client");
        assert_eq!(offset(&client, 7, CONSUMER, EARLIEST).await, (ErrorCode::None, 0), "the start is known");
        for replica in [FOLLOWER, DEBUGGER] {
            assert_eq!(offset(&client, 7, replica, LATEST).await, (ErrorCode::None, 1), "{replica}: the log end");
            assert_eq!(offset(&client, 7, replica, 0).await, (ErrorCode::None, 0), "{replica}");
        }

        assert_eq!(fetched(&client, &fetch(2, 102, 1)).await, (0, 0, 1, 0), "the follower has the record");
        assert_eq!(offset(&client, 7, CONSUMER, LATEST).await, (ErrorCode::None, 1));
        assert_eq!(offset(&client, 7, CONSUMER, 0).await, (ErrorCode::None, 0));
        assert_eq!(offset(&client, 7, CONSUMER, i64::MAX).await, (ErrorCode::None, -1), "there is no such record");
    });
}

/// Transaction markers and coordinator records wait for this high watermark.
#[test]
fn a_high_watermark_of_a_later_epoch_commits_nothing_of_an_earlier_one() {
    with_broker(&[1, 2], &[], |rig| async move {
        let partition = rig.broker.replicas.find(TOPIC, 0).unwrap();
        let client = rig.connect().await;
        client.send(9, 1, &produce(1, 1000, &batch("one"))).await;
        client.receive().await;
        assert_eq!(fetched(&client, &fetch(2, 102, 1)).await, (0, 0, 1, 0), "the follower has the record");
        let epoch = partition.check_leader(-1).unwrap();
        assert_eq!(partition.high_watermark_in(epoch), Ok(1));
        for leader in [2, 1] {
            elect(&rig, 10 + i64::from(3 - leader), leader);
            assert_eq!(partition.log().high_watermark(), 1);
            assert!(partition.high_watermark_in(epoch).is_err(), "broker {leader} leads the next epoch");
        }
    });
}

#[test]
fn a_follower_serves_only_debugging_consumers() {
    with_broker(&[1, 2], &[], |rig| async move {
        let client = rig.connect().await;
        client.send(9, 1, &produce(1, 1000, &batch("one"))).await;
        client.receive().await;
        elect(&rig, 11, 2);
        for (id, outcome) in [
            (CONSUMER, (ErrorCode::NotLeaderOrFollower, -1)),
            (FOLLOWER, (ErrorCode::NotLeaderOrFollower, -1)),
            (DEBUGGER, (ErrorCode::None, 1)),
        ] {
            assert_eq!(offset(&client, 7, id, LATEST).await, outcome, "{id}");
        }
        let (_, code, high_watermark, bytes) = fetched(&client, &fetch(DEBUGGER, -1, 0)).await;
        assert_eq!((code, high_watermark, bytes), (0, 0, batch("one").len()), "a fetch likewise");
    });
}

/// Allows every operation but ClusterAction.
#[derive(Debug)]
struct AnOrdinaryClient;

impl Authorizer for AnOrdinaryClient {
    fn allows(&self, _: Requester<'_>, operation: Operation, _: Resource<'_>) -> bool {
        operation != Operation::ClusterAction
    }
}

#[test]
fn a_replica_id_needs_a_registered_broker() {
    let refused = (ErrorCode::ClusterAuthorizationFailed, -1);
    with_broker(&[1, 2], &[], |rig| async move {
        let client = rig.connect().await;
        assert_eq!(offset(&client, 7, 1, LATEST).await, (ErrorCode::None, 0), "the leader itself");
        assert_eq!(offset(&client, 7, 3, LATEST).await, (ErrorCode::BrokerIdNotRegistered, -1));
    });
    with_authorizer(Arc::new(AnOrdinaryClient), Arc::new(NobodyHome), &[1, 2], &[], |rig| async move {
        let client = rig.connect().await;
        assert_eq!(offset(&client, 7, FOLLOWER, LATEST).await, refused);
        assert_eq!(offset(&client, 7, 1, LATEST).await, refused);
        assert_eq!(offset(&client, 7, CONSUMER, LATEST).await, (ErrorCode::None, 0));
    });
}
