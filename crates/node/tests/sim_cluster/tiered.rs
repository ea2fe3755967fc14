//! A topic in remote storage, which the hosts share, while leaders follow one another (KIP-405). A record that a leader
//! acknowledged, or returned to a consumer, stays, whether it is on a local disk or only in remote storage.
//!
//! ```text
//!   all in sync ─> kills, a power cut, cut links, elections, failed copies ─> all in sync ─> … ─> read from the beginning
//! ```

use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_client::{Admin, TopicPartition};
use ottla_env::sim::note;
use ottla_env::{random, time};

use crate::cluster::{Cluster, NODES, Voters};
use crate::load::{NUMBERS, PARTITIONS};
use crate::remote_store::{Faults, RemoteStore};
use crate::succession::{self, elect, in_sync};
use crate::{metadata, within};

/// Times at which all replicas are in sync.
const TRUCES: usize = 4;

/// Faults between two of these times.
const FAULTS: usize = 4;

pub(crate) const PROPERTIES: &str = "replica.lag.time.max.ms=1500\nremote.log.manager.task.interval.ms=500\n\
                          log.retention.check.interval.ms=1000\n\
                          rlmm.config.remote.log.metadata.topic.num.partitions=2\n";

/// Segments of some ten records.
pub(crate) const TOPIC: [(&str, &str); 3] =
    [("remote.storage.enable", "true"), ("internal.segment.bytes", "1000"), ("local.retention.ms", "1000")];

pub(crate) async fn run() {
    let store = Arc::new(RemoteStore::default());
    let cluster = Cluster::start_with_storage(Voters::Apart, PROPERTIES, Arc::clone(&store) as _);
    succession::commit_during(cluster, &TOPIC, async |cluster, admin, _| {
        for _ in 0..TRUCES {
            // Acknowledged records are in memory of two nodes at least, so one may lose its own.
            let weak = random::below(NODES as u64) as usize;
            for _ in 0..FAULTS {
                *store.faults.lock() = Faults {
                    failing_copies: random::below(3) as usize,
                    failing_deletions: random::below(2) as usize,
                    copy_pause: Duration::from_millis(random::below(3) * random::below(1000)),
                    ..Faults::default()
                };
                fault(cluster, admin, weak).await;
                time::sleep(Duration::from_millis(random::below(5000))).await;
            }
            metadata::heal(cluster);
            within("all replicas are in sync", in_sync(admin)).await;
        }
        within("the first records are only in remote storage", only_remote(admin)).await;
    })
    .await;
    note(&format!("{} segments are in remote storage", store.len()));
}

pub(crate) async fn fault(cluster: &mut Cluster, admin: &Admin, weak: usize) {
    let node = random::below(NODES as u64) as usize;
    match random::below(6) {
        _ if !cluster.is_up(node) => cluster.run(node),
        0 => cluster.kill(node),
        1 => cluster.cut_power(weak),
        2 => cluster.stop(node).await,
        3 => cluster.separate(node, (node + 1) % NODES),
        4 => cluster.slow_down(node),
        _ => elect(admin, random::below(PARTITIONS as u64) as i32, node).await,
    }
}

/// Waits until no leader has the first records on its disk.
async fn only_remote(admin: &Admin) {
    let wanted = (0..PARTITIONS).map(|p| (TopicPartition::new(NUMBERS, p), OffsetSpec::EarliestLocal)).collect();
    loop {
        let found = admin.list_offsets(&wanted).await.unwrap_or_default();
        if !found.is_empty() && found.values().all(|found| found.as_ref().is_ok_and(|found| found.offset > 0)) {
            return;
        }
        time::sleep(Duration::from_millis(500)).await;
    }
}
