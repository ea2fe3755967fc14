//! Clients that close their side of the connection while their requests wait.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use ottla_env::polling::{TEST_TIMEOUT, eventually};
use ottla_env::time;
use ottla_protocol::messages::fetch_request::FetchRequest;
use ottla_protocol::messages::produce_response::ProduceResponse;
use support::{Client, Rig, TOPIC, batch, decode, fetch, produce, with_broker};

/// Fetches of a connection that wait at the same time.
const WAITING: usize = 4;

fn long_fetch() -> FetchRequest<'static> {
    FetchRequest { max_wait_ms: 600_000, min_bytes: 1, ..fetch(-1, -1, 0) }
}

/// Waits until `count` fetches wait for records of the partition.
async fn waiting(rig: &Rig, count: usize) {
    let partition = rig.broker.replicas.find(TOPIC, 0).unwrap();
    eventually("the number of waiting fetches", async || partition.readable().len() == count).await;
}

/// A client whose fetches wait for ten minutes. It has sent more than the broker handles at a time.
async fn client_with_fetches(rig: &Rig) -> Client {
    let client = rig.connect().await;
    for id in 1..=6 {
        client.send(15, id, &long_fetch()).await;
    }
    waiting(rig, WAITING).await;
    client
}

async fn receive(client: &Client) -> (i32, Vec<u8>) {
    time::timeout(TEST_TIMEOUT, client.receive()).await.expect("a response")
}

/// They cost each append of others, until their time was over.
#[test]
fn fetches_end_with_their_client() {
    with_broker(&[1], &[], |rig| async move {
        let client = client_with_fetches(&rig).await;
        drop(client);
        waiting(&rig, 0).await;
    });
}

#[test]
fn a_client_that_only_stops_sending_gets_all_responses() {
    with_broker(&[1], &[], |rig| async move {
        let client = client_with_fetches(&rig).await;
        client.send(9, 7, &produce(1, 1000, &batch("last"))).await;
        client.stream.shut_down_write().unwrap();
        for id in 1..=6 {
            assert_eq!(receive(&client).await.0, id);
        }
        let (id, answer) = receive(&client).await;
        let produced: ProduceResponse<'_> = decode(&answer, 9, true);
        assert_eq!((id, produced.responses[0].partition_responses[0].error_code), (7, 0));
        assert!(time::timeout(TEST_TIMEOUT, client.is_closed()).await.expect("closed after the last response"));
    });
}

/// The broker reads the end of the stream while the request waits for a follower.
#[test]
fn a_produce_request_is_answered_after_the_end_of_the_stream() {
    const REQUEST_TIMED_OUT: i16 = 7;
    with_broker(&[1, 2], &[], |rig| async move {
        let client = rig.connect().await;
        client.send(9, 1, &produce(-1, 300, &batch("one"))).await;
        client.stream.shut_down_write().unwrap();
        let (_, answer) = receive(&client).await;
        let produced: ProduceResponse<'_> = decode(&answer, 9, true);
        assert_eq!(produced.responses[0].partition_responses[0].error_code, REQUEST_TIMED_OUT);
        assert!(time::timeout(TEST_TIMEOUT, client.is_closed()).await.expect("closed after the last response"));
    });
}
