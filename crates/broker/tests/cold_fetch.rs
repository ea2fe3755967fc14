//! A fetch whose records are not in memory behaves like any other: it completes at once, or after `max_wait_ms`.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use ottla_env::polling::{TEST_TIMEOUT, eventually};
use ottla_env::time;
use support::{Rig, batch, fetch, fetched, produce, with_broker};

/// Writes `batches` and closes the log files, so that a read has to open them and may block.
async fn cold(rig: &Rig, batches: usize) {
    let producer = rig.connect().await;
    for n in 0..batches {
        producer.send(9, 1, &produce(1, 1000, &batch(&n.to_string()))).await;
        producer.receive().await;
    }
    let log = rig.broker.replicas.find("t", 0).unwrap();
    // A file with unsynced records stays open.
    log.log().flush().unwrap();
    // The first call finds them in use.
    log.log().close_idle_files();
    log.log().close_idle_files();
    assert!(log.log().read_cached(0, 1, i64::MAX, true).unwrap().is_none());
}

#[test]
fn records_on_disk_are_fetched() {
    with_broker(&[1], &[], |rig| async move {
        cold(&rig, 3).await;
        let client = rig.connect().await;
        let one = batch("0").len();
        assert_eq!(fetched(&client, &fetch(-1, -1, 1)).await, (0, 0, 3, 2 * one));
        assert_eq!(fetched(&client, &fetch(-1, -1, 1)).await, (0, 0, 3, 2 * one), "with open files");
    });
}

#[test]
fn a_cold_fetch_waits_for_min_bytes() {
    with_broker(&[1], &[], |rig| async move {
        cold(&rig, 1).await;
        let (client, producer) = (rig.connect().await, rig.connect().await);
        let one = batch("0").len();
        let mut waiting = fetch(-1, -1, 0);
        (waiting.max_wait_ms, waiting.min_bytes) = (600_000, i32::try_from(one).unwrap() + 1);
        let partition = rig.broker.replicas.find("t", 0).unwrap();
        let more = async {
            eventually("the fetch waits", async || !partition.readable().is_empty()).await;
            producer.send(9, 1, &produce(1, 1000, &batch("1"))).await;
            producer.receive().await;
        };
        let both = time::timeout(TEST_TIMEOUT, async { tokio::join!(fetched(&client, &waiting), more) }).await;
        assert_eq!(both.expect("woken by the append").0, (0, 0, 2, 2 * one));
    });
}
