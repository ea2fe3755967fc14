//! Moves replicas between the log directories of this broker (KIP-113, KIP-858). Kafka classes:
//! `ReplicaAlterLogDirsManager`, `ReplicaAlterLogDirsThread`.
//!
//! ```text
//!   future log copies ──caught up──> AssignReplicasToDirs sent ──metadata has the new directory──> future log is promoted
//!        ^                               │ refused, or no answer: send again
//!        └────────── copying continues ──┘
//! ```
//! The controller learns the new directory before the future log is promoted. If that directory then fails, the
//! controller knows which replicas it held. The broker reads the assignment from the metadata, since the controller's
//! response may be lost. If a move ends without a promotion, the broker assigns the old directory again.
//!
//! Each worker copies one chunk of each of its moves in turn, on the blocking pool.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ottla_env::throttle::Throttle;
use ottla_env::{time, watch};
use ottla_protocol::Uuid;
use ottla_storage::{AppendError, Copied, CopyError, Log, LogManager, ReadError, StorageError};
use parking_lot::Mutex;

use super::assignments::DirectoryAssignments;
use super::manager::ReplicaManager;
use super::partition::Partition;
use crate::broker_context::BrokerContext;
use crate::purgatory::Waiter;

/// Bytes to copy in one step. A worker holds one chunk in memory, or one larger batch. Equals the default of
/// `replica.fetch.max.bytes`.
const CHUNK: u32 = 1 << 20;
/// Pause of a worker whose moves have caught up, or wait for space or for the controller.
const IDLE_PAUSE: Duration = Duration::from_millis(50);
/// How long to wait for the assignment to appear in the metadata before it is sent again.
const RESEND_MS: i64 = 1_000;

/// State of the directory assignment of a move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Promotion {
    /// Not sent.
    None,
    /// Sent or queued at this time.
    Queued { since_ms: i64 },
}

/// One replica that moves.
#[derive(Debug, Clone)]
struct Move {
    /// Number of the request for this move. The outcome of an earlier request for the same replica has another number.
    number: usize,
    partition: Arc<Partition>,
    promotion: Promotion,
    worker: usize,
}

impl Move {
    fn topic_partition(&self) -> TopicPartition {
        (Arc::clone(&self.partition.topic), self.partition.index)
    }
}

/// Topic and partition.
type TopicPartition = (Arc<str>, i32);

/// Outcome of one step.
#[derive(Debug)]
enum Step {
    Copied(u64),
    /// Nothing to do now.
    Idle,
    /// The future log was promoted.
    Promoted,
    /// The move is over; the replica keeps its directory.
    Abandoned,
}

/// Moves replicas between the log directories of this broker.
#[derive(Debug)]
pub struct ReplicaMoves {
    logs: Arc<LogManager>,
    assignments: Arc<DirectoryAssignments>,
    moves: Mutex<BTreeMap<TopicPartition, Move>>,
    /// One for each worker.
    waiters: Vec<Arc<Waiter>>,
    next_number: AtomicUsize,
    throttle: Mutex<Throttle>,
}

impl ReplicaMoves {
    /// Moves of these logs, with `threads` workers (`num.replica.alter.log.dirs.threads`); None for one per log
    /// directory.
    #[must_use]
    pub fn new(logs: Arc<LogManager>, assignments: Arc<DirectoryAssignments>, threads: Option<i64>) -> Self {
        let workers = threads.and_then(|n| usize::try_from(n).ok()).unwrap_or(logs.log_dirs().len()).max(1);
        Self {
            logs,
            assignments,
            moves: Mutex::default(),
            waiters: (0..workers).map(|_| Waiter::new()).collect(),
            next_number: AtomicUsize::new(0),
            throttle: Mutex::default(),
        }
    }

    /// Adds a move. The partition has a future log.
    pub fn add(&self, partition: &Arc<Partition>) {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let mut moves = self.moves.lock();
        let topic_partition = (Arc::clone(&partition.topic), partition.index);
        match moves.get_mut(&topic_partition).filter(|known| Arc::ptr_eq(&known.partition, partition)) {
            // Renumber: the worker may be about to remove the move as finished.
            Some(known) => known.number = number,
            None => {
                let (promotion, worker) = (Promotion::None, self.worker_of(partition));
                moves.insert(topic_partition, Move { number, partition: Arc::clone(partition), promotion, worker });
            }
        }
        drop(moves);
        self.waiters.iter().for_each(|waiter| waiter.wake());
    }

    /// The worker for all moves of a replica. A worker may still copy for a cancelled move, and another one must not
    /// write to the same future log.
    fn worker_of(&self, partition: &Partition) -> usize {
        let topic: usize = partition.topic.bytes().map(usize::from).sum();
        (topic + usize::try_from(partition.index).unwrap_or(0)) % self.waiters.len()
    }

    /// Cancels a move. The replica keeps its directory, and the controller learns so.
    pub fn cancel(&self, topic: &str, index: i32) {
        let Some(cancelled) = self.moves.lock().remove(&(Arc::from(topic), index)) else { return };
        self.restore_assignment(&cancelled);
    }

    /// Forgets the move of a replica that is being deleted.
    pub fn drop_move(&self, topic: &str, index: i32) {
        self.moves.lock().remove(&(Arc::from(topic), index));
    }

    /// Assigns the replica to its present directory if the controller may know the other one. If that directory has
    /// failed, the controller elects another leader.
    fn restore_assignment(&self, ended: &Move) {
        let log = ended.partition.log();
        // After the first rename of a promotion, only the future log has the records. An assignment to the online
        // directory of the old log would create an empty one there.
        let is_replaced = self.logs.get(log.topic(), log.partition()).is_none() && log.dir().check_online().is_ok();
        if ended.promotion != Promotion::None && !is_replaced {
            self.assignments.assign(ended.partition.id(), log.directory_id());
        }
    }

    /// Whether the controller may know the directory of the future log already.
    #[must_use]
    pub fn is_promoting(&self, topic: &Arc<str>, index: i32) -> bool {
        let moves = self.moves.lock();
        moves.get(&(Arc::clone(topic), index)).is_some_and(|known| known.promotion != Promotion::None)
    }

    /// The number of workers.
    #[must_use]
    pub fn workers(&self) -> usize {
        self.waiters.len()
    }

    /// Copies the moves of one worker until `stopping`.
    pub(crate) async fn run(
        self: Arc<Self>,
        worker: usize,
        context: Arc<BrokerContext>,
        replicas: Arc<ReplicaManager>,
        mut stopping: watch::Receiver<bool>,
    ) {
        let waiter = self.waiters.get(worker).map_or_else(Waiter::new, Arc::clone);
        while !*stopping.borrow() {
            let mine: Vec<Move> = self.moves.lock().values().filter(|m| m.worker == worker).cloned().collect();
            let mut is_idle = true;
            for moving in &mine {
                if *stopping.borrow() {
                    return;
                }
                is_idle &= !self.advance(moving, &context, &replicas, &mut stopping).await;
            }
            let pause = async { if mine.is_empty() { waiter.woken().await } else { time::sleep(IDLE_PAUSE).await } };
            if is_idle {
                tokio::select! {
                    biased;
                    _ = stopping.wait_for(|stop| *stop) => return,
                    () = pause => {}
                }
            }
        }
    }

    /// Copies one chunk of one move, as the throttle allows. Returns whether another chunk may follow at once.
    async fn advance(
        self: &Arc<Self>,
        moving: &Move,
        context: &BrokerContext,
        replicas: &Arc<ReplicaManager>,
        stopping: &mut watch::Receiver<bool>,
    ) -> bool {
        let Some(max_bytes) = self.throttled(context, stopping).await else { return false };
        let registered = registered_directory(context, &moving.partition);
        let (moves, moving_now) = (Arc::clone(self), moving.clone());
        let manager = Arc::clone(replicas);
        let step = replicas.across_dirs.run("move a replica", move || {
            let partition = &moving_now.partition;
            let step = moves.step(&moving_now, registered, max_bytes);
            if matches!(step, Step::Abandoned) && moves.logs.get(&partition.topic, partition.index).is_none() {
                manager.partition_failed(partition);
            }
            step
        });
        match step.await {
            Step::Copied(bytes) => self.throttle.lock().copied(bytes),
            Step::Idle => return false,
            Step::Promoted => drop(self.remove(moving)),
            Step::Abandoned => {
                if let Some(abandoned) = self.remove(moving) {
                    self.restore_assignment(&abandoned);
                }
            }
        }
        true
    }

    /// Waits for the throttle. Returns the number of bytes to copy, None when the broker stops.
    async fn throttled(&self, context: &BrokerContext, stopping: &mut watch::Receiver<bool>) -> Option<u32> {
        loop {
            let rate = context.dynamic_config.load().alter_log_dirs_max_bytes_per_second;
            let rate = rate.and_then(|rate| u64::try_from(rate).ok());
            let pause = self.throttle.lock().pause(time::monotonic_ms(), rate);
            if pause.is_zero() {
                // A low rate gets small chunks, so that bursts stay short.
                return Some(rate.map_or(CHUNK, |rate| CHUNK.min(u32::try_from(rate).unwrap_or(CHUNK))));
            }
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stop| *stop) => return None,
                () = time::sleep(pause) => {}
            }
        }
    }

    /// Removes a move, unless it was requested again.
    fn remove(&self, ended: &Move) -> Option<Move> {
        let mut moves = self.moves.lock();
        let is_same = moves.get(&ended.topic_partition()).is_some_and(|known| known.number == ended.number);
        if is_same { moves.remove(&ended.topic_partition()) } else { None }
    }

    /// Copies one chunk, or promotes the future log. Blocks for the disk. `registered` is the replica's directory in
    /// the metadata.
    fn step(&self, moving: &Move, registered: Option<Uuid>, max_bytes: u32) -> Step {
        let partition = &moving.partition;
        let Some(future) = self.logs.future(&partition.topic, partition.index) else { return Step::Abandoned };
        let log = partition.log();
        if !log.unreadable_offsets().is_empty() && !log.has_lasting_read_error() && log.dir().check_online().is_ok() {
            // The repair task retries the read, with a backoff.
            return Step::Idle;
        }
        let max_bytes = max_bytes.min(u32::try_from(log.config().segment_bytes).unwrap_or(CHUNK));
        match future.copy_from(&log, max_bytes) {
            Ok(Copied::Bytes(bytes)) => Step::Copied(bytes),
            Ok(Copied::CaughtUp) => self.promote(moving, &future, registered),
            Err(error) => self.failed(&log, &future, &error),
        }
    }

    fn promote(&self, moving: &Move, future: &Arc<Log>, registered: Option<Uuid>) -> Step {
        let partition = &moving.partition;
        let directory = future.directory_id();
        // A directory without an id cannot be assigned.
        if self.assignments.is_supported() && !directory.is_zero() && registered != Some(directory) {
            let now_ms = time::monotonic_ms();
            let is_due = match moving.promotion {
                Promotion::None => true,
                Promotion::Queued { since_ms } => {
                    now_ms - since_ms >= RESEND_MS && !self.assignments.is_pending(partition.id())
                }
            };
            if is_due && self.set_promotion(moving, Promotion::Queued { since_ms: now_ms }) {
                self.assignments.assign(partition.id(), directory);
            }
            return Step::Idle;
        }
        if moving.promotion == Promotion::None && !self.set_promotion(moving, Promotion::Queued { since_ms: 0 }) {
            return Step::Idle;
        }
        let Some(promotion) = self.logs.promotion(&partition.topic, partition.index) else {
            return Step::Abandoned;
        };
        match partition.replace_log(promotion) {
            Ok(true) => Step::Promoted,
            Ok(false) => Step::Copied(0),
            Err(error) => self.failed(&partition.log(), future, &CopyError::Storage(error)),
        }
    }

    /// Retries later or abandons the move, depending on the error.
    fn failed(&self, log: &Log, future: &Arc<Log>, error: &CopyError) -> Step {
        let (topic, partition, to) = (log.topic(), log.partition(), future.dir().path().display());
        // Retention is suspended during a move, so that must not wait for a bad sector forever.
        let may_pass = error.may_pass() && !log.has_lasting_read_error();
        if may_pass && log.dir().check_online().and(future.dir().check_online()).is_ok() {
            tracing::warn!(%topic, partition, %to, %error,
                "could not copy to the future log; retrying");
            return Step::Idle;
        }
        match error {
            // The move was cancelled, or the topic was deleted.
            CopyError::Read(ReadError::Storage(StorageError::Deleted { .. }))
            | CopyError::Append(AppendError::Storage(StorageError::Deleted { .. }))
            | CopyError::Storage(StorageError::Deleted { .. }) => {}
            _ => {
                tracing::error!(%topic, partition, %to, %error,
                    "abandoned the move to another log directory; request it again with AlterReplicaLogDirs");
                if let Err(error) = self.logs.abandon_future(future) {
                    tracing::error!(%topic, partition, %to, %error,
                        "could not delete the abandoned future log; the next startup deletes it");
                }
            }
        }
        Step::Abandoned
    }

    /// Returns false if the move was cancelled or requested again.
    fn set_promotion(&self, moving: &Move, promotion: Promotion) -> bool {
        let mut moves = self.moves.lock();
        let known = moves.get_mut(&moving.topic_partition()).filter(|known| known.number == moving.number);
        known.map(|known| known.promotion = promotion).is_some()
    }
}

/// The directory of this broker's replica in the metadata.
fn registered_directory(context: &BrokerContext, partition: &Partition) -> Option<Uuid> {
    let image = context.image();
    let topic = image.topics.by_id(partition.topic_id)?;
    topic.partitions.get(&partition.index)?.directory_of(context.config.node_id)
}
