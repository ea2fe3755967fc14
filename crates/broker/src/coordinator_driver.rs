//! Runs coordinators: executes the effects of each [`Coordinator`], one for each partition of the coordinator's topic
//! that this broker leads. Groups and transactions have a driver each.
//!
//! ```text
//!   handlers ── request(key) ──> slot of the key's partition ──> shard ──> effects
//!                    ^                                             ├─ Write: append to the partition
//!                    └──────────── response ───────────────────────┤ Reply
//!                                      transaction markers <───────┘ Act
//!   metadata ── publish ──> a slot starts (loads the partition's log, then serves) or ends (requests get NOT_COORDINATOR)
//!   one task ── sleeps until the earliest deadline of all shards, or until a high watermark reaches a shard's records
//! ```
//!
//! A group or transactional id belongs to partition `hash(id) % partitions`, with Java's string hash. A slot belongs to
//! one leader epoch of its partition. It appends nothing after its end, and the next slot loads only after that.

mod actions;
mod load;
mod slot;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use ottla_coordinator::runtime::Effects;
use ottla_coordinator::{Coordinator, CoordinatorShard, Now};
use ottla_env::sync::{Mutex, RwLock};
use ottla_env::{task, time, watch};
use ottla_metadata::image::{MetadataImage, NO_LEADER, TopicImage};
use ottla_metadata::{MetadataDelta, MetadataPublisher, MetadataView};
use ottla_protocol::compression::Compression;
use ottla_protocol::{ErrorCode, Uuid};

use crate::purgatory::Waiter;
use crate::replica::manager::ReplicaManager;
use actions::Actions;
pub(crate) use slot::Slot;

/// Settings of a shard, by the leader epoch of its partition.
type ConfigOf<S> = Box<dyn Fn(i32) -> <S as CoordinatorShard>::Config + Send + Sync>;

/// Runs the coordinators of one topic: a slot for each of its partitions that this broker leads.
pub struct CoordinatorDriver<S: CoordinatorShard> {
    config_of: ConfigOf<S>,
    compression: Compression,
    replicas: Arc<ReplicaManager>,
    metadata: MetadataView,
    /// By partition of the topic.
    slots: RwLock<BTreeMap<i32, Arc<Slot<S>>>>,
    /// Serializes changes of `slots`: by the metadata, or by a partition that came online.
    updating: Mutex<()>,
    next_token: AtomicU64,
    /// Effects that only this kind of coordinator has.
    actions: Arc<Actions<S::Action>>,
    /// Wakes the task after an earlier deadline, a new high watermark or a loaded slot.
    waiter: Arc<Waiter>,
    /// When the task wakes by itself, by the monotonic clock.
    sleeps_until_ms: AtomicI64,
}

impl<S: CoordinatorShard> std::fmt::Debug for CoordinatorDriver<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CoordinatorDriver").field("topic", &S::TOPIC).finish_non_exhaustive()
    }
}

impl<S: CoordinatorShard> CoordinatorDriver<S> {
    /// A driver without partitions. Metadata publications add them. It compresses its records with `compression`.
    #[must_use]
    pub fn new(
        config_of: impl Fn(i32) -> S::Config + Send + Sync + 'static,
        compression: Compression,
        replicas: Arc<ReplicaManager>,
        metadata: MetadataView,
    ) -> Self {
        Self {
            config_of: Box::new(config_of),
            compression,
            replicas,
            metadata,
            slots: RwLock::default(),
            updating: Mutex::default(),
            next_token: AtomicU64::new(0),
            actions: Actions::new(),
            waiter: Waiter::new(),
            sleeps_until_ms: AtomicI64::new(i64::MAX),
        }
    }

    /// Resolves with the next [`Act`](ottla_coordinator::runtime::Effect) of a shard. One task takes them.
    pub(crate) async fn next_action(&self) -> S::Action {
        self.actions.next().await
    }

    /// Handles a request about a group or transactional id.
    ///
    /// # Errors
    /// NOT_COORDINATOR or COORDINATOR_LOAD_IN_PROGRESS.
    pub(crate) async fn ask(&self, key: &str, request: S::Request) -> Result<S::Response, ErrorCode> {
        let slot = self.slot_of(key)?;
        let token = self.next_token.fetch_add(1, Ordering::Relaxed);
        let reply = slot.request(token, request, now())?;
        self.watch(&slot);
        reply.await.map_err(|_| ErrorCode::NotCoordinator)
    }

    /// Lets a shard decide something that is no request.
    pub(crate) fn act(&self, slot: &Slot<S>, decide: impl FnOnce(&mut Coordinator<S>, Now) -> Effects<S>) {
        let now = now();
        // Ignore the error: after the end of the slot this is up to the next coordinator.
        let _ = slot.act(now, |serving| decide(&mut serving.shard, now));
        self.watch(slot);
    }

    /// The slot of a group or transactional id.
    ///
    /// # Errors
    /// NOT_COORDINATOR.
    pub(crate) fn slot_of(&self, key: &str) -> Result<Arc<Slot<S>>, ErrorCode> {
        let image = self.metadata.current();
        let partitions = image.topics.by_name(S::TOPIC).map_or(0, |topic| topic.partitions.len());
        self.slot_at(partition_of(key, partitions).ok_or(ErrorCode::NotCoordinator)?)
    }

    /// The slot of a partition of the coordinator's topic.
    ///
    /// # Errors
    /// NOT_COORDINATOR.
    pub(crate) fn slot_at(&self, partition: i32) -> Result<Arc<Slot<S>>, ErrorCode> {
        self.slots.read().get(&partition).cloned().ok_or(ErrorCode::NotCoordinator)
    }

    /// All slots of this broker.
    pub(crate) fn slots(&self) -> Vec<Arc<Slot<S>>> {
        self.slots.read().values().cloned().collect()
    }

    /// Wakes the task if the slot's deadline is earlier than the task's.
    fn watch(&self, slot: &Slot<S>) {
        if slot.next_deadline_ms() < self.sleeps_until_ms.load(Ordering::SeqCst) {
            self.waiter.wake();
        }
    }

    /// Runs timers and commits of all shards until `stopping`.
    pub async fn run(self: Arc<Self>, mut stopping: watch::Receiver<bool>) {
        loop {
            let now = now();
            let mut next_ms = i64::MAX;
            for slot in self.slots() {
                slot.advance(now);
                next_ms = next_ms.min(slot.next_deadline_ms());
            }
            // From here on `watch` wakes this task for an earlier deadline. Check the deadlines set before once more.
            self.sleeps_until_ms.store(next_ms, Ordering::SeqCst);
            if self.slots().iter().any(|slot| slot.next_deadline_ms() < next_ms) {
                continue;
            }
            let sleep_ms = u64::try_from(next_ms.saturating_sub(now.monotonic_ms)).unwrap_or(0);
            let due = async {
                match next_ms {
                    i64::MAX => std::future::pending().await,
                    _ => time::sleep(Duration::from_millis(sleep_ms)).await,
                }
            };
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stop| *stop) => return,
                () = self.waiter.woken() => {}
                () = due => {}
            }
        }
    }

    /// Ends all slots. Members then look for another coordinator.
    pub fn stop(&self) {
        let slots = std::mem::take(&mut *self.slots.write());
        for slot in slots.into_values() {
            slot.end(ErrorCode::NotCoordinator);
        }
    }

    /// Starts and ends the slots of all partitions as the metadata requires. Call it after partitions came online late.
    pub(crate) fn update_all(&self, image: &MetadataImage) {
        let Some(topic) = image.topics.by_name(S::TOPIC) else { return };
        topic.partitions.keys().for_each(|index| self.update(*index, Some(topic)));
    }

    /// Starts or ends the slot of one partition as the metadata requires.
    fn update(&self, index: i32, topic: Option<&TopicImage>) {
        let _one_at_a_time = self.updating.lock();
        let partition = self.replicas.find(S::TOPIC, index).ok().filter(|_| topic.is_some());
        let leading = partition.and_then(|p| p.check_leader(-1).ok().map(|epoch| (p, epoch)));
        let current = self.slots.read().get(&index).cloned();
        if let (Some(slot), Some((_, epoch))) = (&current, &leading)
            && slot.leader_epoch() == *epoch
        {
            return;
        }
        if let Some(slot) = current {
            self.slots.write().remove(&index);
            slot.end(ErrorCode::NotCoordinator);
        }
        if let Some((partition, epoch)) = leading {
            let config = (self.config_of)(epoch);
            let (actions, waiter) = (Arc::clone(&self.actions), Arc::clone(&self.waiter));
            let slot = Arc::new(Slot::new(partition, epoch, config, self.compression, actions, waiter));
            self.slots.write().insert(index, Arc::clone(&slot));
            task::spawn("load coordinator", load::run(slot, Arc::clone(&self.waiter)));
        }
    }
}

impl<S: CoordinatorShard> MetadataPublisher for CoordinatorDriver<S> {
    fn name(&self) -> &str {
        S::TOPIC
    }

    fn publish(&self, delta: &MetadataDelta, image: &Arc<MetadataImage>) {
        let topics = delta.topics();
        let topic = image.topics.by_name(S::TOPIC);
        for gone in topics.deleted.values().filter(|topic| *topic.name == *S::TOPIC) {
            for index in gone.partitions.keys() {
                self.update(*index, None);
            }
        }
        if let Some(topic) = topic {
            for index in topics.changed.get(&topic.id).into_iter().flatten() {
                self.update(*index, Some(topic));
            }
        }
        let deleted: Vec<(Arc<str>, Uuid)> =
            topics.deleted.values().map(|topic| (Arc::clone(&topic.name), topic.id)).collect();
        let slots = self.slots();
        if !deleted.is_empty() && !slots.is_empty() {
            let waiter = Arc::clone(&self.waiter);
            task::spawn("topics deleted", async move {
                for slot in slots {
                    slot.topics_deleted(&deleted, now());
                    task::yield_now().await;
                }
                waiter.wake();
            });
        }
    }
}

/// The time, for shards.
fn now() -> Now {
    Now { monotonic_ms: time::monotonic_ms(), wall_ms: time::wall_clock_ms() }
}

/// The partition of a group or transactional id: `abs(hash(id)) % partitions`, with Java's string hash. `abs` of the
/// smallest integer is 0, as in Kafka's `Utils.abs`.
pub(crate) fn partition_of(key: &str, partitions: usize) -> Option<i32> {
    let partitions = i32::try_from(partitions).ok().filter(|n| *n > 0)?;
    let hash = key.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    Some(hash.checked_abs().unwrap_or(0) % partitions)
}

/// The broker that leads the partition of a group or transactional id in the coordinator's topic.
pub(crate) fn coordinator_of(image: &MetadataImage, topic: &str, key: &str) -> Option<i32> {
    let partitions = image.topics.by_name(topic).map_or(0, |topic| topic.partitions.len());
    let leader = image.topics.partition(topic, partition_of(key, partitions)?)?.leader;
    (leader != NO_LEADER).then_some(leader)
}

#[cfg(test)]
mod tests {
    use super::partition_of;

    /// Expected values computed with Java.
    #[test]
    fn partition_of_an_id_as_in_java() {
        assert_eq!(partition_of("my-group", 50), Some(12));
        assert_eq!(partition_of("console-consumer-12345", 50), Some(6));
        assert_eq!(partition_of("grüße-\u{1F980}", 50), Some(30));
        assert_eq!(partition_of("polygenelubricants", 50), Some(0), "its hash is the smallest integer");
        assert_eq!((partition_of("", 50), partition_of("g", 0)), (Some(0), None));
    }
}
