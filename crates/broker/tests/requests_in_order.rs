//! Responses of pipelined requests leave in request order. acks=0 has no response.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::time;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use ottla_protocol::messages::fetch_response::FetchResponse;
use ottla_protocol::messages::metadata_request::MetadataRequest;
use ottla_protocol::messages::produce_response::ProduceResponse;
use support::{TOPIC, batch, decode, produce, with_broker};

fn fetch(offset: i64, max_wait_ms: i32) -> FetchRequest<'static> {
    let partition = FetchPartition {
        partition: 0,
        fetch_offset: offset,
        partition_max_bytes: 1 << 20,
        ..FetchPartition::default()
    };
    let topic = FetchTopic { topic: TOPIC, partitions: vec![partition], ..FetchTopic::default() };
    FetchRequest {
        replica_id: -1,
        max_wait_ms,
        min_bytes: 1,
        max_bytes: 1 << 20,
        topics: vec![topic],
        ..FetchRequest::default()
    }
}

#[test]
fn a_delayed_fetch_does_not_block_the_append_that_completes_it() {
    with_broker(&[1], &[], |rig| async move {
        let client = rig.connect().await;
        let record = batch("one");
        // One write has both requests. The fetch waits for the record of the produce request after it.
        client.send(11, 1, &fetch(0, 600_000)).await;
        client.send(9, 2, &produce(1, 1000, &record)).await;
        client.send(8, 3, &MetadataRequest::default()).await;
        let (id, answer) = time::timeout(TEST_TIMEOUT, client.receive()).await.expect("woken by the append");
        assert_eq!(id, 1);
        let fetched: FetchResponse<'_> = decode(&answer, 11, false);
        let data = &fetched.responses[0].partitions[0];
        assert_eq!((data.error_code, data.high_watermark), (0, 1));
        assert_eq!(data.records.bytes().len(), record.len());
        let (id, answer) = client.receive().await;
        assert_eq!(id, 2);
        let produced: ProduceResponse<'_> = decode(&answer, 9, true);
        assert_eq!(produced.responses[0].partition_responses[0].base_offset, 0);
        assert_eq!(client.receive().await.0, 3);
    });
}

/// Each append woke thousands of fetches that few connections had sent.
#[test]
fn a_connection_has_four_waiting_fetches_at_most() {
    with_broker(&[1], &[], |rig| async move {
        let client = rig.connect().await;
        for id in 1..=4 {
            client.send(11, id, &fetch(0, 200)).await;
        }
        client.send(9, 5, &produce(1, 1000, &batch("one"))).await;
        for id in 1..=4 {
            let (answered, answer) = client.receive().await;
            assert_eq!(answered, id);
            let fetched: FetchResponse<'_> = decode(&answer, 11, false);
            let is_empty = fetched.responses[0].partitions[0].records.bytes().is_empty();
            assert!(id > 1 || is_empty, "the record is appended when a fetch has been answered");
        }
        assert_eq!(client.receive().await.0, 5);
    });
}

#[test]
fn acks_0_has_no_response() {
    with_broker(&[1], &[], |rig| async move {
        let client = rig.connect().await;
        client.send(9, 1, &produce(0, 1000, &batch("silent"))).await;
        client.send(11, 2, &fetch(0, 0)).await;
        let (id, answer) = client.receive().await;
        assert_eq!(id, 2, "the first answer is that of the fetch");
        let fetched: FetchResponse<'_> = decode(&answer, 11, false);
        assert_eq!(fetched.responses[0].partitions[0].high_watermark, 1, "it was appended all the same");
    });
}

/// librdkafka 2.15 reports null records as "invalid MessageSetSize -1".
#[test]
fn an_empty_fetch_returns_an_empty_record_set() {
    with_broker(&[1], &[], |rig| async move {
        let client = rig.connect().await;
        client.send(4, 1, &fetch(0, 0)).await;
        let (_, answer) = client.receive().await;
        assert_eq!(answer[answer.len() - 4..], [0, 0, 0, 0], "length 0, where null is -1");
    });
}
