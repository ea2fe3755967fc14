//! Produce requests whose leader loses its leadership before their records are committed.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use std::sync::Arc;

use ottla_broker::replica::partition::Partition;
use ottla_env::polling::{TEST_TIMEOUT, eventually};
use ottla_env::time;
use ottla_metadata::CommittedBatch;
use ottla_metadata::records::PartitionChangeRecord;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::produce_response::ProduceResponse;
use support::{Client, Rig, TOPIC, TOPIC_ID, batch, decode, produce, with_broker};

/// Appends a record with acks=all, and elects the other broker.
async fn append_and_lose(rig: &Rig, client: &Client) -> Arc<Partition> {
    client.send(9, 1, &produce(-1, 600_000, &batch("one"))).await;
    let partition = rig.broker.replicas.find(TOPIC, 0).unwrap();
    eventually("the record is appended", async || partition.log().log_end_offset() >= 1).await;
    let elected =
        PartitionChangeRecord { partition_id: 0, topic_id: TOPIC_ID, leader: 2, ..PartitionChangeRecord::default() };
    rig.loader.load_batches([CommittedBatch { last_offset: 11, epoch: 1, records: vec![elected.into()] }]).unwrap();
    partition
}

async fn result(client: &Client) -> Option<ErrorCode> {
    let (_, answer) = time::timeout(TEST_TIMEOUT, client.receive()).await.expect("a response");
    let produced: ProduceResponse<'_> = decode(&answer, 9, true);
    ErrorCode::from_code(produced.responses[0].partition_responses[0].error_code)
}

/// After an unclean election the next leader lacks records that were committed.
#[test]
fn the_high_watermark_of_the_former_leader_acknowledges_nothing_after_an_election() {
    with_broker(&[1, 2], &[], |rig| async move {
        let client = rig.connect().await;
        let partition = append_and_lose(&rig, &client).await;
        partition.log().set_high_watermark(1);
        assert_eq!(result(&client).await, Some(ErrorCode::NotLeaderOrFollower));
    });
}
