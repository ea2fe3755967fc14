//! Replicates partitions that other brokers lead. Kafka classes: `ReplicaFetcherManager`, `ReplicaFetcherThread`.
//!
//! ```text
//!   metadata ──> follow(partitions) ──> fetcher of (leader, number) ──> Fetch ──> append, or truncate where the logs diverge
//! ```
//! A fetcher has one connection to one leader, and `num.replica.fetchers` fetchers share the partitions of a leader. A
//! fetcher drops a partition by itself when the partition has another leader or belongs to another fetcher.

mod session;
mod worker;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_env::supervisor;
use ottla_storage::LogManager;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::partition::Partition;
use super::replication_throttles::ReplicationThrottles;
use crate::broker_context::BrokerContext;
use crate::purgatory::Waiter;
use crate::remote_log::RemoteLogManager;
use worker::{Parts, Worker};

/// Leader, and number of the fetcher.
type FetcherId = (i32, usize);

/// New partitions of one fetcher.
#[derive(Debug, Default)]
struct Inbox {
    partitions: Mutex<Vec<Arc<Partition>>>,
    waiter: Waiter,
}

/// The fetchers that copy partitions from their leaders.
#[derive(Debug, Default)]
pub struct ReplicaFetchers {
    /// `num.replica.fetchers`; 0 counts as 1.
    fetchers_per_leader: AtomicUsize,
    inboxes: Mutex<BTreeMap<FetcherId, Arc<Inbox>>>,
    /// Fetchers without a task yet.
    unstarted: Mutex<Vec<(FetcherId, Arc<Inbox>)>>,
    waiter: Waiter,
}

impl ReplicaFetchers {
    /// Sets the number of fetchers for each leader. Returns whether it changed: then [`Self::follow`] must be called
    /// for all partitions.
    pub fn resize(&self, fetchers_per_leader: usize) -> bool {
        self.fetchers_per_leader.swap(fetchers_per_leader, Ordering::SeqCst) != fetchers_per_leader
    }

    /// Starts to replicate those partitions that another broker leads. A fetcher gets all of its partitions before it
    /// wakes: one that comes later waits for the end of a fetch.
    pub fn follow(&self, partitions: &[Arc<Partition>]) {
        let mut added: BTreeMap<FetcherId, Vec<Arc<Partition>>> = BTreeMap::new();
        for partition in partitions {
            if let Some((leader, _)) = partition.leader_to_follow() {
                added.entry((leader, self.number_of(partition))).or_default().push(Arc::clone(partition));
            }
        }
        for (id, partitions) in added {
            let (inbox, is_new) = match self.inboxes.lock().entry(id) {
                Entry::Occupied(known) => (Arc::clone(known.get()), false),
                Entry::Vacant(new) => (Arc::clone(new.insert(Arc::default())), true),
            };
            inbox.partitions.lock().extend(partitions);
            inbox.waiter.wake();
            if is_new {
                self.unstarted.lock().push((id, inbox));
                self.waiter.wake();
            }
        }
    }

    /// The number of a partition's fetcher. Spreads the partitions of a topic over the fetchers.
    fn number_of(&self, partition: &Partition) -> usize {
        let hash = partition.topic.bytes().fold(0_usize, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
        hash.wrapping_add(usize::try_from(partition.index).unwrap_or(0))
            % self.fetchers_per_leader.load(Ordering::SeqCst).max(1)
    }

    /// Starts a task for each fetcher until `stopping`, which also ends them. Replicas can start after remote segments
    /// if the broker has a `remote_log`.
    pub(crate) async fn run(
        self: Arc<Self>,
        context: Arc<BrokerContext>,
        logs: Arc<LogManager>,
        throttles: Arc<ReplicationThrottles>,
        remote_log: Option<Arc<RemoteLogManager>>,
        mut stopping: watch::Receiver<bool>,
    ) {
        loop {
            for (id, inbox) in std::mem::take(&mut *self.unstarted.lock()) {
                let parts = Parts {
                    context: Arc::clone(&context),
                    fetchers: Arc::clone(&self),
                    logs: Arc::clone(&logs),
                    throttles: Arc::clone(&throttles),
                    remote_log: remote_log.clone(),
                };
                supervisor::spawn("replica fetcher", Worker::new(id, inbox, parts).run(stopping.clone()));
            }
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stop| *stop) => return,
                () = self.waiter.woken() => {}
            }
        }
    }
}
