//! A transactional producer of librdkafka may wait for a group coordinator that has left the cluster, until one of its
//! connections changes. The transaction coordinator closes its own.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use std::time::Duration;

use ottla_env::time;
use ottla_metadata::CommittedBatch;
use ottla_metadata::records::{FenceBrokerRecord, PartitionChangeRecord, PartitionRecord, TopicRecord};
use ottla_protocol::Uuid;
use ottla_protocol::messages::add_offsets_to_txn_request::AddOffsetsToTxnRequest;
use ottla_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnRequest;
use ottla_protocol::messages::api_versions_request::ApiVersionsRequest;
use ottla_protocol::messages::end_txn_request::EndTxnRequest;
use support::{Client, Rig, simulate_broker};

/// Groups in the partitions 1 and 0 of the offsets topic.
const MOVED: &str = "a";
const UNMOVED: &str = "b";

/// A client with this library, after its AddOffsetsToTxn request.
async fn adds_offsets(rig: &Rig, client_software_name: &str, group_id: &str) -> Client {
    let client = rig.connect().await;
    let hello = ApiVersionsRequest { client_software_name, client_software_version: "2.16", ..Default::default() };
    client.send(3, 1, &hello).await;
    client.receive().await;
    let request = AddOffsetsToTxnRequest { transactional_id: "worker", group_id, ..Default::default() };
    client.send(3, 2, &request).await;
    client.receive().await;
    client
}

#[test]
fn the_connection_of_a_producer_that_sends_no_offsets_is_closed() {
    simulate_broker(&[1, 2], &[], |rig| async move {
        rig.loader.add_publisher(rig.broker.failover_publisher());
        let topic_id = Uuid([77; 16]);
        let partition = |partition_id, leader| {
            let (replicas, isr, directories) = (vec![1, 2], vec![1, 2], vec![Uuid::UNASSIGNED_DIRECTORY; 2]);
            PartitionRecord { partition_id, topic_id, replicas, isr, directories, leader, ..Default::default() }.into()
        };
        let records =
            vec![TopicRecord { name: "__consumer_offsets".into(), topic_id }.into(), partition(0, 1), partition(1, 2)];
        rig.loader.load_batches([CommittedBatch { last_offset: 13, epoch: 1, records }]).unwrap();
        let elected = PartitionChangeRecord { partition_id: 1, topic_id, leader: 1, ..Default::default() };
        let records = vec![elected.into(), FenceBrokerRecord { id: 2, epoch: 102 }.into()];
        rig.loader.load_batches([CommittedBatch { last_offset: 15, epoch: 1, records }]).unwrap();
        let java = adds_offsets(&rig, "apache-kafka-java", MOVED).await;
        let unaffected = adds_offsets(&rig, "librdkafka", UNMOVED).await;
        let goes_on = adds_offsets(&rig, "librdkafka", MOVED).await;
        let end = EndTxnRequest { transactional_id: "worker", ..Default::default() };
        goes_on.send(3, 3, &end).await;
        goes_on.receive().await;
        let waits = adds_offsets(&rig, "librdkafka", MOVED).await;
        // librdkafka adds the partitions of its records some milliseconds after the offsets.
        let produces = adds_offsets(&rig, "librdkafka", MOVED).await;
        let add = AddPartitionsToTxnRequest { v3_and_below_transactional_id: "worker", ..Default::default() };
        produces.send(3, 3, &add).await;
        produces.receive().await;

        for client in [waits, produces] {
            assert_eq!(time::timeout(Duration::from_secs(20), client.is_closed()).await, Ok(true));
        }
        for client in [java, unaffected, goes_on] {
            client.send(3, 4, &end).await;
            assert_eq!(client.receive().await.0, 4, "the connection has been idle as long");
        }
    });
}
