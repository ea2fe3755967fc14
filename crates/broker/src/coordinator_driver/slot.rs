//! One partition of a coordinator's topic in one leader epoch: its shard and the waiting requests.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};

use ottla_coordinator::runtime::{Effect, Effects};
use ottla_coordinator::transaction::Producer;
use ottla_coordinator::{Coordinator, CoordinatorRecord, CoordinatorShard, Now};
use ottla_env::log_limit::LogLimit;
use ottla_env::sync::Mutex;
use ottla_env::time;
use ottla_protocol::compression::Compression;
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};
use ottla_protocol::{ErrorCode, Uuid};
use ottla_storage::AppendOrigin;
use tokio::sync::oneshot;

use super::actions::Actions;
use crate::purgatory::{Subscription, Waiter};
use crate::replica::partition::Partition;
use crate::replica::partition_errors;

/// The shard of one partition in one leader epoch, with the requests that wait for it.
#[derive(Debug)]
pub(crate) struct Slot<S: CoordinatorShard> {
    partition: Arc<Partition>,
    leader_epoch: i32,
    began_ms: i64,
    /// When the shard began to serve requests.
    loaded_ms: OnceLock<i64>,
    /// Codec of the records.
    compression: Compression,
    /// Wakes the driver's task when records of the shard are committed.
    waiter: Arc<Waiter>,
    /// Wakes the loading task when the slot ends.
    ended: Arc<Waiter>,
    actions: Arc<Actions<S::Action>>,
    state: Mutex<State<S>>,
}

static APPENDS_FAILED: LogLimit = LogLimit::new();

/// `Loading`, then `Serving`, at last `Ended`.
#[derive(Debug)]
enum State<S: CoordinatorShard> {
    Loading {
        config: S::Config,
        /// Topics that were deleted during the load. The shard hears of them after it.
        deleted: Vec<(Arc<str>, Uuid)>,
        /// The log could not be replayed. The load is repeated.
        has_failed: bool,
    },
    Serving(Box<Serving<S>>),
    Ended,
}

#[derive(Debug)]
pub(super) struct Serving<S: CoordinatorShard> {
    pub(super) shard: Coordinator<S>,
    waiting: BTreeMap<u64, oneshot::Sender<S::Response>>,
    /// Set while records wait to be committed.
    commits: Option<Subscription>,
}

/// Responses to send after the slot's lock is released.
type Replies<R> = Vec<(oneshot::Sender<R>, R)>;

impl<S: CoordinatorShard> Slot<S> {
    pub(super) fn new(
        partition: Arc<Partition>,
        leader_epoch: i32,
        config: S::Config,
        compression: Compression,
        actions: Arc<Actions<S::Action>>,
        waiter: Arc<Waiter>,
    ) -> Self {
        let state = Mutex::new(State::Loading { config, deleted: Vec::new(), has_failed: false });
        let began_ms = time::monotonic_ms();
        Self {
            partition,
            leader_epoch,
            began_ms,
            loaded_ms: OnceLock::new(),
            compression,
            waiter,
            ended: Waiter::new(),
            actions,
            state,
        }
    }

    pub(super) fn ended(&self) -> &Arc<Waiter> {
        &self.ended
    }

    /// The partition of the coordinator's topic.
    pub(crate) fn partition(&self) -> &Arc<Partition> {
        &self.partition
    }

    pub(crate) fn leader_epoch(&self) -> i32 {
        self.leader_epoch
    }

    /// Monotonic time at which this broker became the coordinator.
    pub(crate) fn began_ms(&self) -> i64 {
        self.began_ms
    }

    /// Monotonic time at which the load ended, and its duration in milliseconds.
    pub(crate) fn loaded(&self) -> Option<(i64, i64)> {
        self.loaded_ms.get().map(|at_ms| (*at_ms, at_ms - self.began_ms))
    }

    /// Settings of the shard to load. `None` if the slot has ended.
    pub(super) fn config(&self) -> Option<S::Config> {
        match &*self.state.lock() {
            State::Loading { config, .. } => Some(config.clone()),
            State::Serving(_) | State::Ended => None,
        }
    }

    /// Starts to serve requests with a loaded shard.
    pub(super) fn serve(&self, shard: Coordinator<S>, now: Now) {
        let mut state = self.state.lock();
        let State::Loading { deleted, .. } = &mut *state else { return };
        let deleted = std::mem::take(deleted);
        self.loaded_ms.get_or_init(|| now.monotonic_ms);
        let mut serving = Box::new(Serving { shard, waiting: BTreeMap::new(), commits: None });
        let mut effects = serving.shard.loaded(now);
        effects.extend(serving.topics_deleted(&deleted, now));
        let replies = serving.execute(self, effects, now);
        *state = State::Serving(serving);
        drop(state);
        send(replies);
    }

    /// Notes that the log could not be replayed. Clients look for another coordinator, as with Apache Kafka.
    pub(super) fn fail(&self) {
        if let State::Loading { has_failed, .. } = &mut *self.state.lock() {
            *has_failed = true;
        }
    }

    /// Ends the slot with its leadership. Waiting requests get `error`, and nothing more is appended.
    pub(super) fn end(&self, error: ErrorCode) {
        let before = std::mem::replace(&mut *self.state.lock(), State::Ended);
        self.ended.wake();
        if let State::Serving(serving) = before {
            let Serving { shard, mut waiting, .. } = *serving;
            for effect in shard.resign(error) {
                if let Effect::Reply { token, response } = effect
                    && let Some(sender) = waiting.remove(&token)
                {
                    send(vec![(sender, response)]);
                }
            }
        }
    }

    /// Passes a request to the shard. The receiver gets the response.
    pub(super) fn request(
        &self,
        token: u64,
        request: S::Request,
        now: Now,
    ) -> Result<oneshot::Receiver<S::Response>, ErrorCode> {
        let (sender, receiver) = oneshot::channel();
        self.act(now, |serving| {
            serving.waiting.insert(token, sender);
            serving.shard.request(token, request, now)
        })?;
        Ok(receiver)
    }

    /// Lets the shard decide, and executes the effects.
    pub(super) fn act(&self, now: Now, decide: impl FnOnce(&mut Serving<S>) -> Effects<S>) -> Result<(), ErrorCode> {
        let mut state = self.state.lock();
        let serving = serving(&mut state)?;
        serving.shard.limit_expiration(self.partition.log().dir().expiration_time(now.wall_ms));
        let effects = decide(serving);
        let replies = serving.execute(self, effects, now);
        drop(state);
        send(replies);
        Ok(())
    }

    /// Reads from the shard.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS or NOT_COORDINATOR.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&S) -> T) -> Result<T, ErrorCode> {
        serving(&mut self.state.lock()).map(|serving| read(&serving.shard))
    }

    /// Runs `append` while the slot serves requests. A coordinator that loads the log later reads what was appended.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS or NOT_COORDINATOR.
    pub(crate) fn while_serving<T>(&self, append: impl FnOnce(i32) -> T) -> Result<T, ErrorCode> {
        let mut state = self.state.lock();
        serving(&mut state).map(|_| append(self.leader_epoch))
    }

    /// Runs due timers and completes committed writes.
    pub(super) fn advance(&self, now: Now) {
        // Ignore the error: a slot that does not serve has no timers.
        let _ = self.act(now, |serving| match serving.shard.next_deadline_ms() {
            Some(at) if at <= now.monotonic_ms => serving.shard.tick(now),
            Some(_) | None => Vec::new(),
        });
    }

    /// Reports deleted topics to the shard.
    pub(super) fn topics_deleted(&self, topics: &[(Arc<str>, Uuid)], now: Now) {
        if let State::Loading { deleted, .. } = &mut *self.state.lock() {
            return deleted.extend_from_slice(topics);
        }
        // Ignore the error: after the end of the slot this is up to the next coordinator.
        let _ = self.act(now, |serving| serving.topics_deleted(topics, now));
    }

    /// Time of the next [`Self::advance`]; `i64::MAX` for none.
    pub(super) fn next_deadline_ms(&self) -> i64 {
        match &*self.state.lock() {
            State::Serving(serving) => serving.shard.next_deadline_ms().unwrap_or(i64::MAX),
            State::Loading { .. } | State::Ended => i64::MAX,
        }
    }

    /// Appends records as one batch. Returns the last offset.
    fn append(&self, producer: Option<Producer>, records: &[CoordinatorRecord], now: Now) -> Result<i64, ErrorCode> {
        ottla_env::probe("a coordinator appends");
        let epoch = self.partition.check_leader(-1).map_err(partition_errors::not_leader)?;
        if epoch != self.leader_epoch {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let mut options =
            BatchOptions { leader_epoch: epoch, compression: self.compression, ..BatchOptions::default() };
        if let Some(producer) = producer {
            (options.producer_id, options.producer_epoch) = (producer.id, producer.epoch);
            options.transactional = true;
        }
        let mut batch = BatchBuilder::new(options);
        for record in records {
            batch.append(now.wall_ms, Some(&record.key), record.value.as_deref(), &[]);
        }
        let mut bytes = batch.build();
        match self.partition.append(&mut bytes, true, AppendOrigin::Coordinator, now.wall_ms) {
            Ok(appended) => Ok(appended.info.last_offset),
            Err(cause) => {
                // On a full disk every commit fails.
                if let Some(suppressed) = APPENDS_FAILED.allow("append") {
                    tracing::warn!(partition = self.partition.index, %cause, suppressed,
                        "could not append coordinator records");
                }
                Err(partition_errors::append_refused(&cause))
            }
        }
    }
}

impl<S: CoordinatorShard> Serving<S> {
    /// Executes effects, and those that follow from them, in order.
    fn execute(&mut self, slot: &Slot<S>, effects: Effects<S>, now: Now) -> Replies<S::Response> {
        let mut replies = Vec::new();
        let mut queue = VecDeque::from(effects);
        loop {
            while let Some(effect) = queue.pop_front() {
                match effect {
                    Effect::Reply { token, response } => {
                        if let Some(sender) = self.waiting.remove(&token) {
                            replies.push((sender, response));
                        }
                    }
                    Effect::Write { write, producer, records } => {
                        let result = slot.append(producer, &records, now);
                        queue.extend(self.shard.written(write, result, now));
                    }
                    Effect::Act(action) => slot.actions.push(action),
                }
            }
            self.commits = None;
            let Some(offset) = self.shard.awaited_offset() else { return replies };
            // Subscribe before reading the high watermark, so that no commit is missed.
            self.commits = Some(slot.partition.committed().subscribe(offset + 1, &slot.waiter));
            // A slot without its leadership is about to end.
            let Ok(high_watermark) = slot.partition.high_watermark_in(slot.leader_epoch) else { return replies };
            if high_watermark <= offset {
                return replies;
            }
            queue.extend(self.shard.committed(high_watermark, now));
        }
    }

    fn topics_deleted(&mut self, topics: &[(Arc<str>, Uuid)], now: Now) -> Effects<S> {
        let topics: Vec<(&str, Uuid)> = topics.iter().map(|(name, id)| (&**name, *id)).collect();
        self.shard.topics_deleted(&topics, now)
    }
}

fn serving<S: CoordinatorShard>(state: &mut State<S>) -> Result<&mut Serving<S>, ErrorCode> {
    match state {
        State::Serving(serving) => Ok(serving),
        State::Loading { has_failed: false, .. } => Err(ErrorCode::CoordinatorLoadInProgress),
        State::Loading { .. } | State::Ended => Err(ErrorCode::NotCoordinator),
    }
}

fn send<R>(replies: Replies<R>) {
    for (sender, response) in replies {
        // Ignore the error: the client may have closed its connection.
        let _ = sender.send(response);
    }
}
