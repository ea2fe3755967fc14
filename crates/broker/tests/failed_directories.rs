//! A log directory fails while the broker runs.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use std::time::Duration;

use ottla_broker::replica::manager::Missing;
use ottla_env::polling::{TEST_TIMEOUT, eventually};
use ottla_env::time;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::produce_response::ProduceResponse;
use support::{batch, decode, produce, simulate_broker, with_broker};

/// A producer that waits for a follower gets an error when the directory fails.
#[test]
fn a_failed_directory_completes_delayed_requests() {
    with_broker(&[1, 2], &[], |rig| async move {
        let client = rig.connect().await;
        client.send(9, 1, &produce(-1, 600_000, &batch("one"))).await;
        let held = rig.broker.replicas.find("t", 0).unwrap();
        eventually("the request waits", async || !held.committed().is_empty()).await;
        rig.broker.replicas.logs().log_dirs()[0].set_offline("pulled out");
        for _ in 0..2 {
            let (_, answer) = time::timeout(TEST_TIMEOUT, client.receive()).await.expect("it is answered");
            let produced: ProduceResponse<'_> = decode(&answer, 9, true);
            let code = produced.responses[0].partition_responses[0].error_code;
            assert_eq!(ErrorCode::from_code(code), Some(ErrorCode::KafkaStorageError));
            client.send(9, 2, &produce(1, 1_000, &batch("two"))).await;
        }
        assert_eq!(rig.broker.replicas.find("t", 0).err(), Some(Missing::Offline));
        assert!(rig.broker.replicas.logs().logs().is_empty(), "the broker closed its logs");
    });
}

/// The controller does not respond.
#[test]
fn a_broker_stops_if_it_cannot_report_a_failed_directory() {
    simulate_broker(&[1], &["log.dir.failure.timeout.ms=300"], |mut rig| async move {
        assert!(time::timeout(Duration::from_millis(500), rig.running.gave_up()).await.is_err(), "nothing has failed");
        rig.broker.replicas.logs().log_dirs()[0].set_offline("pulled out");
        let cause = time::timeout(Duration::from_secs(10), rig.running.gave_up()).await.expect("it gives up");
        assert!(cause.contains("log.dir.failure.timeout.ms (300 ms)"), "{cause}");
    });
}
