//! A partial frame after a delayed request: the frame has a deadline of its own, and is served if it arrives in time.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use std::time::Duration;

use ottla_broker::network::reaper::{STALL_MS, TimeLimits};
use ottla_env::polling::{TEST_TIMEOUT, eventually};
use ottla_env::time;
use ottla_protocol::messages::produce_response::ProduceResponse;
use support::{Client, Rig, batch, decode, encode, fetch, produce, with_broker};

/// Shorter than the deadline of a frame, which would also close the connection.
const PATIENCE: Duration = Duration::from_secs(20);
const VALUE: usize = 250_000;
/// Half of the frame, and the time that all of it may take at 16 bytes per millisecond.
const HALF: usize = 120_000;
const FRAME_MS: i64 = (VALUE as i64 + 1_000) / 16;

/// A client whose fetch waits, and of whose next frame the broker has the first half; gives the second.
async fn half_way(rig: &Rig) -> (Client, Vec<u8>) {
    let client = rig.connect().await;
    let mut waiting = fetch(-1, -1, 0);
    (waiting.max_wait_ms, waiting.min_bytes) = (600_000, 1);
    client.send(15, 1, &waiting).await;
    let partition = rig.broker.replicas.find("t", 0).unwrap();
    let record = batch(&"x".repeat(VALUE));
    let mut frame = encode(9, 2, &produce(1, 1000, &record));
    let rest = frame.split_off(HALF);
    client.stream.write_all(&frame).await.unwrap();
    eventually("the fetch waits, and half of the frame is read", async || {
        !partition.readable().is_empty() && rig.broker.server.memory.used() >= HALF
    })
    .await;
    (client, rest)
}

#[test]
fn the_other_half_in_time_is_served() {
    with_broker(&[1], &[], |rig| async move {
        let (client, rest) = half_way(&rig).await;
        rig.broker.server.connections.reap(time::monotonic_ms() + STALL_MS, TimeLimits::new(-1, false));
        client.stream.write_all(&rest).await.unwrap();
        let (id, _) = time::timeout(TEST_TIMEOUT, client.receive()).await.expect("the append ends the fetch's wait");
        assert_eq!(id, 1);
        let (_, answer) = client.receive().await;
        let produced: ProduceResponse<'_> = decode(&answer, 9, true);
        assert_eq!(produced.responses[0].partition_responses[0].error_code, 0);
    });
}

#[test]
fn a_frame_that_is_never_finished_is_cut() {
    with_broker(&[1], &[], |rig| async move {
        let (client, _rest) = half_way(&rig).await;
        rig.broker.server.connections.reap(time::monotonic_ms() + STALL_MS + FRAME_MS + 1, TimeLimits::new(-1, false));
        let closed = time::timeout(PATIENCE, client.is_closed()).await;
        assert!(closed.expect("at once, though the fetch would wait for ten minutes"));
        let partition = rig.broker.replicas.find("t", 0).unwrap();
        eventually("the fetch ends with its connection", async || {
            partition.readable().is_empty() && rig.broker.server.connections.is_empty()
        })
        .await;
        assert_eq!(rig.broker.server.memory.used(), 0, "and so has the memory");
        assert_eq!(partition.log().log_end_offset(), 0);
    });
}

/// This needs real sockets: the slow client sends less than their low-water mark, which the simulation lacks.
#[test]
fn a_silent_frame_gives_way_to_waiting_requests_but_a_slow_one_does_not() {
    with_broker(&[1], &[], |rig| async move {
        let (slow, rest) = half_way(&rig).await;
        let memory = &rig.broker.server.memory;
        let _exhausted = memory.permit(memory.limit());
        let waiting = rig.connect().await;
        waiting.send(9, 1, &produce(1, 1000, &batch("x"))).await;
        for piece in rest.chunks(10).take(25) {
            slow.stream.write_all(piece).await.unwrap();
            assert!(time::timeout(Duration::from_millis(100), slow.is_closed()).await.is_err(), "it is still sending");
        }
        assert!(time::timeout(PATIENCE, slow.is_closed()).await.expect("long before the deadline of the frame"));
    });
}
