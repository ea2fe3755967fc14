//! Replicates partitions that other brokers lead. Kafka classes: `ReplicaFetcherManager`, `ReplicaFetcherThread`.
//!
//! ```text
//!   metadata ──> follow(partitions) ──> fetcher of (leader, number) ──> Fetch ──> append, or truncate where the logs diverge
//! ```
//! A fetcher has one connection to one leader, and `num.replica.fetchers` fetchers share the partitions of a leader.
//! Topics with `flush.messages` have as many fetchers of their own, so that other topics do not wait for their syncs.
//! Only one fetcher writes to a partition: within a leader epoch, that fetcher hands it over between two fetches.

mod blocked;
mod followed;
mod partitions;
mod session;
mod worker;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_env::{supervisor, watch};
use ottla_metrics::Recent;
use ottla_storage::LogManager;
use parking_lot::Mutex;

use super::fetcher_link::{ChangedPartitions, FetcherId};
use super::partition::Partition;
use super::replication_throttles::ReplicationThrottles;
use super::role::Role;
use crate::broker_context::BrokerContext;
use crate::purgatory::Waiter;
use crate::remote_log::RemoteLogManager;
use session::PartitionId;
use worker::Worker;

/// The parts of the broker that fetchers use.
struct Parts {
    context: Arc<BrokerContext>,
    fetchers: Arc<ReplicaFetchers>,
    logs: Arc<LogManager>,
    throttles: Arc<ReplicationThrottles>,
    remote_log: Option<Arc<RemoteLogManager>>,
}

/// New and changed partitions of one fetcher.
#[derive(Debug, Default)]
struct Inbox {
    partitions: Mutex<Vec<Arc<Partition>>>,
    changed: ChangedPartitions,
    /// Replicas without a log, which the fetcher only reports.
    unopened: Mutex<BTreeSet<PartitionId>>,
    /// Fetches that the leader answered.
    fetches: Mutex<Recent>,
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
        self.assign(partitions, None);
    }

    /// As [`Self::follow`]. A partition stays with a fetcher of its leader unless that fetcher has `released` it.
    fn assign(&self, partitions: &[Arc<Partition>], released: Option<FetcherId>) {
        let mut added: BTreeMap<FetcherId, Vec<Arc<Partition>>> = BTreeMap::new();
        let mut unstarted = Vec::new();
        for partition in partitions {
            let number = self.number_of(partition);
            // Lock order: the role, so that its next change reaches the new fetcher; the inboxes, so that concurrent
            // calls agree; the link.
            let role = partition.role.read();
            let Role::Follower { leader: leader @ 0.., .. } = *role else { continue };
            let mut inboxes = self.inboxes.lock();
            let current = partition.fetcher.id().filter(|id| id.0 == leader && Some(*id) != released);
            let id = current.unwrap_or((leader, number));
            let inbox = inboxes.entry(id).or_insert_with(|| {
                let inbox = Arc::new(Inbox::default());
                unstarted.push((id, Arc::clone(&inbox)));
                inbox
            });
            partition.fetcher.set(id, &inbox.changed);
            added.entry(id).or_default().push(Arc::clone(partition));
        }
        for (id, partitions) in added {
            let Some(inbox) = self.inboxes.lock().get(&id).cloned() else { continue };
            inbox.partitions.lock().extend(partitions);
            inbox.waiter.wake();
        }
        if !unstarted.is_empty() {
            self.unstarted.lock().extend(unstarted);
            self.waiter.wake();
        }
    }

    /// Replaces the replicas without a log that the first fetcher of each leader reports.
    pub(super) fn report_unopened(&self, mut by_leader: BTreeMap<i32, BTreeSet<PartitionId>>) {
        let mut inboxes = self.inboxes.lock();
        let ids = by_leader.keys().map(|leader| (*leader, 0));
        let new: Vec<_> = ids.filter(|id| !inboxes.contains_key(id)).map(|id| (id, Arc::default())).collect();
        inboxes.extend(new.iter().cloned());
        let all = inboxes.clone();
        drop(inboxes);
        for ((leader, _), inbox) in all {
            *inbox.unopened.lock() = by_leader.remove(&leader).unwrap_or_default();
            if !inbox.unopened.lock().is_empty() {
                inbox.waiter.wake();
            }
        }
        if !new.is_empty() {
            self.unstarted.lock().extend(new);
            self.waiter.wake();
        }
    }

    /// The fetches per second of a fetcher.
    pub(crate) fn fetch_rate(&self, id: FetcherId, now_ms: i64) -> f64 {
        self.inboxes.lock().get(&id).map_or(0.0, |inbox| inbox.fetches.lock().rate(now_ms))
    }

    /// The number of a partition's fetcher. Spreads the partitions of a topic over the fetchers.
    fn number_of(&self, partition: &Partition) -> usize {
        let hash = partition.topic.bytes().fold(0_usize, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
        let count = self.fetchers_per_leader.load(Ordering::SeqCst).max(1);
        let first = if partition.log.load().config().flush_messages == i64::MAX { 0 } else { count };
        first + hash.wrapping_add(usize::try_from(partition.index).unwrap_or(0)) % count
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
