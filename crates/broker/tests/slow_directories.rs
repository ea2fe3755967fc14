//! A slow log directory does not delay the tiered partitions of another.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use ottla_broker::replica::partition::Partition;
use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::share::{Limits, Share};
use ottla_env::task::{self, Runtime, StopSignal};
use ottla_env::{fs, sim, time};
use ottla_protocol::record_batch::BatchOptions;

use crate::support::node::until;
use crate::support::simulated;
use crate::support::tiered::{Cluster, append_to, two_directories};

const ONE_COPIER: &str = "remote.log.manager.copier.thread.pool.size=1";
/// Longer than [`until`] waits.
const HANG: Duration = Duration::from_secs(100);

/// Lets the tasks of all partitions run a few times, in simulated time.
async fn settle() {
    time::sleep(Duration::from_millis(100)).await;
}

/// A broker with one partition in each of two directories.
async fn started(flags: &[&str]) -> (Cluster, [Arc<Partition>; 2]) {
    let mut cluster = two_directories(flags).await;
    let partitions = [cluster.host(1).partition(), cluster.lead_in(1, 1, 0)];
    assert_ne!(partitions[0].log().dir().path(), partitions[1].log().dir().path());
    (cluster, partitions)
}

fn append(partition: &Arc<Partition>, count: i64) {
    (0..count).for_each(|number| append_to(partition, number, BatchOptions::default(), time::wall_clock_ms()));
}

fn hang(partition: &Partition) {
    sim::host("main").hang_disk(partition.log().dir().path(), HANG);
}

async fn all_copied(partition: &Partition) {
    let log = partition.log();
    until("all closed segments are copied", || log.copy_lag().1 == 0 && log.highest_offset_in_remote_storage() >= 0)
        .await;
}

#[test]
fn copies_and_retention_continue_beside_a_hung_directory() {
    simulated(async {
        let (mut cluster, [slow, other]) =
            started(&[ONE_COPIER, "remote.log.manager.expiration.thread.pool.size=1"]).await;
        settle().await;
        append(&slow, 10);
        hang(&slow);
        let counters = &cluster.host(1).broker.remote_log.get().unwrap().counters;
        until("a copy begins", || counters.copy_requests.get() == 1).await;

        append(&other, 10);
        all_copied(&other).await;
        cluster.host(1).delete_local_segments();
        let local_start = other.log().local_log_start_offset();
        assert!(local_start > 0);
        cluster.configure("retention.ms", "1");
        until("the remote segments expire", || cluster.store.len() == 0).await;
        assert!(other.log().log_start_offset() >= local_start);
        assert_eq!(slow.log().highest_offset_in_remote_storage(), -1, "the first copy still waits");
    });
}

#[test]
fn leader_epochs_are_checkpointed_beside_a_hung_directory() {
    simulated(async {
        let (mut cluster, [slow, other]) = started(&[ONE_COPIER]).await;
        append(&slow, 1);
        append(&other, 1);
        settle().await;
        hang(&slow);
        cluster.lead_in(0, 0, 1);
        settle().await;
        cluster.lead_in(1, 1, 1);
        let file = other.log().path().join("leader-epoch-checkpoint");
        until("the epoch is checkpointed", || fs::read_to_string(&file).is_ok_and(|text| text.contains("\n1 1\n")))
            .await;
    });
}

#[test]
fn slow_copies_take_only_the_share_of_their_directory() {
    simulated(async {
        let (mut cluster, [slow, other]) = started(&["remote.log.manager.copier.thread.pool.size=2"]).await;
        cluster.store.faults.lock().copy_pause = HANG;
        append(&slow, 10);
        append(&cluster.add_partition(2), 10);
        settle().await;
        assert_eq!(cluster.store.copies.all.load(SeqCst), 1);
        cluster.store.faults.lock().copy_pause = Duration::ZERO;
        append(&other, 10);
        all_copied(&other).await;
        assert_eq!(cluster.store.copies.most.load(SeqCst), 2);
    });
}

#[test]
fn copies_keep_to_a_limit_below_the_number_of_directories() {
    simulated(async {
        let (cluster, partitions) = started(&[ONE_COPIER]).await;
        cluster.store.faults.lock().copy_pause = Duration::from_millis(50);
        partitions.iter().for_each(|partition| append(partition, 10));
        for partition in &partitions {
            all_copied(partition).await;
        }
        assert_eq!(cluster.store.copies.most.load(SeqCst), 1);
    });
}

/// Simulated pools have no limit, so this test uses threads. Its share keeps it from delaying other tests.
#[test]
fn the_broker_prepares_copies_while_the_common_pool_is_full() {
    let share = Share::new("a broker", Limits { blocking: 1, connections: 64, threads: 64 });
    Runtime::with_share(2, share).unwrap().block_on(async {
        let (_cluster, [_, other]) = started(&[]).await;
        let (end, (began, has_begun)) = (StopSignal::new(), tokio::sync::oneshot::channel());
        let held = end.clone();
        let hold = move || began.send(()).is_ok() && held.wait_timeout(TEST_TIMEOUT);
        let holding = task::spawn("hold", task::blocking("hold", hold));
        has_begun.await.unwrap();
        append(&other, 10);
        all_copied(&other).await;
        end.stop();
        assert_eq!(holding.await, Ok(true));
    });
}
