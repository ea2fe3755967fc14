//! The share partitions of the partitions that this broker leads: their state machines, and its storage.
//!
//! A share partition belongs to one leader epoch. Its first fetch loads the state from the share coordinator, which
//! fences the leader before. Each change is stored there before it counts.

mod idle;
mod status;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_coordinator::share::api::{ShareOperation, SharePartition as Key, ShareRequest, ShareUpdate};
use ottla_env::{task, time, watch};
use ottla_metadata::config::TopicConfig;
use ottla_metadata::image::MetadataImage;
use ottla_metadata::{MetadataDelta, MetadataPublisher};
use ottla_protocol::ErrorCode;
use parking_lot::Mutex;

use super::dead_letters::DeadLetterTopics;
use super::partition::{AcknowledgementBatch, Acquire, Acquired, Cause, Limits, Refused, SharePartition, StateUpdate};
use super::persister::{Persister, StoredState, error_of_coordinator};
use super::session::{SessionKey, ShareSessions, TopicIdPartition};
use super::settings;
use super::{dead_letters, load};
use crate::auto_topics::AutoTopicCreationManager;
use crate::broker_context::BrokerContext;
use crate::internal_topics::SHARE_STATE_TOPIC;
use crate::purgatory::{Subscription, Waiter, WatchList};
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;
use crate::replica::partition_errors;

/// Interval at which the task looks for sessions of closed connections by itself. The end of a connection wakes it; a
/// request that goes on for a while keeps the session.
const CLOSED_SESSIONS_MS: i64 = 30_000;
/// Minimum time between two writes that store only skipped offsets.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// The share partitions of this broker. Kafka class: `SharePartitionManager`.
#[derive(Debug)]
pub struct ShareLeaders {
    pub(super) context: Arc<BrokerContext>,
    replicas: Arc<ReplicaManager>,
    persister: Arc<Persister>,
    pub(crate) dead_letter_topics: DeadLetterTopics,
    /// Share sessions.
    pub(crate) sessions: ShareSessions,
    by_key: Mutex<BTreeMap<Key, Arc<ShareLeader>>>,
    unloaded: Mutex<BTreeMap<Key, Arc<status::Unloaded>>>,
    /// Wakes the task for an earlier timeout of a lock.
    waiter: Arc<Waiter>,
    /// When the task wakes by itself, by the monotonic clock.
    sleeps_until_ms: AtomicI64,
}

/// A share partition that this broker leads.
#[derive(Debug)]
pub(crate) struct ShareLeader {
    key: Key,
    pub(crate) partition: Arc<Partition>,
    pub(crate) leader_epoch: i32,
    state: Mutex<State>,
    next_timeout_ms: AtomicI64,
    /// Fetches that wait for released records.
    changed: Arc<WatchList>,
    /// Records that have expired in this leader epoch.
    expired: AtomicI64,
    has_invalid_header: AtomicBool,
    /// Acquisitions that have only skipped offsets, and whose progress has not been stored yet.
    unstored_skips: AtomicI64,
}

/// `Loading`, then `Serving`, at last `Ended`.
#[derive(Debug)]
enum State {
    Loading,
    Serving { partition: SharePartition, state_epoch: i32 },
    Ended(ErrorCode),
}

impl ShareLeaders {
    pub(crate) fn new(
        context: &Arc<BrokerContext>,
        replicas: &Arc<ReplicaManager>,
        persister: &Arc<Persister>,
        topics: &Arc<AutoTopicCreationManager>,
    ) -> Arc<Self> {
        let max_sessions = usize::try_from(context.config.group_share_max_share_sessions).unwrap_or(0);
        Arc::new(Self {
            context: Arc::clone(context),
            replicas: Arc::clone(replicas),
            persister: Arc::clone(persister),
            dead_letter_topics: DeadLetterTopics::new(Arc::clone(context), Arc::clone(replicas), Arc::clone(topics)),
            sessions: ShareSessions::new(max_sessions),
            by_key: Mutex::default(),
            unloaded: Mutex::default(),
            waiter: Waiter::new(),
            sleeps_until_ms: AtomicI64::new(i64::MAX),
        })
    }

    /// Limits of deliveries to a group.
    pub(super) fn limits(&self, group: &str) -> Limits {
        settings::limits(&self.context.config, &self.context.image(), group)
    }

    /// Finds a share partition. The first call loads its state in the background.
    ///
    /// # Errors
    /// The code of the partition, if this broker does not lead it.
    pub(crate) fn get(
        self: &Arc<Self>,
        group: &Arc<str>,
        (topic_id, index): TopicIdPartition,
    ) -> Result<Arc<ShareLeader>, ErrorCode> {
        let topic = self.replicas.topic_name(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
        let partition = self.replicas.find(&topic, index).map_err(partition_errors::missing)?;
        let leader_epoch =
            partition.check_not_suspended().and(partition.check_leader(-1)).map_err(partition_errors::not_leader)?;
        let key = Key { group: Arc::clone(group), topic_id, partition: index };
        let mut by_key = self.by_key.lock();
        if let Some(leader) = by_key.get(&key).filter(|leader| leader.leader_epoch == leader_epoch) {
            return Ok(Arc::clone(leader));
        }
        let leader = Arc::new(ShareLeader {
            key: key.clone(),
            partition,
            leader_epoch,
            state: Mutex::new(State::Loading),
            next_timeout_ms: AtomicI64::new(i64::MAX),
            changed: Arc::default(),
            expired: AtomicI64::new(0),
            has_invalid_header: AtomicBool::new(false),
            unstored_skips: AtomicI64::new(0),
        });
        if let Some(before) = by_key.insert(key, Arc::clone(&leader)) {
            before.end(ErrorCode::NotLeaderOrFollower);
        }
        drop(by_key);
        task::spawn("load share partition", load(Arc::clone(self), Arc::clone(&leader)));
        Ok(leader)
    }

    /// Returns the share partition whose records a member has acquired. Fails after a change of the leader.
    ///
    /// # Errors
    /// The code of the partition.
    fn known(&self, group: &Arc<str>, (topic_id, index): TopicIdPartition) -> Result<Arc<ShareLeader>, ErrorCode> {
        let key = Key { group: Arc::clone(group), topic_id, partition: index };
        let known = self.by_key.lock().get(&key).cloned();
        if let Some(leader) = known {
            return Ok(leader);
        }
        let topic = self.replicas.topic_name(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
        let partition = self.replicas.find(&topic, index).map_err(partition_errors::missing)?;
        partition.check_leader(-1).map_err(partition_errors::not_leader)?;
        Err(ErrorCode::UnknownTopicOrPartition)
    }

    /// Forgets a share partition that has ended.
    pub(crate) fn forget(&self, leader: &Arc<ShareLeader>) {
        let mut by_key = self.by_key.lock();
        if by_key.get(&leader.key).is_some_and(|known| Arc::ptr_eq(known, leader)) {
            by_key.remove(&leader.key);
        }
    }

    /// Lets the task look for sessions of closed connections, and at times from then on.
    pub(crate) fn check_sessions(&self) {
        self.waiter.wake();
    }

    fn all(&self) -> Vec<Arc<ShareLeader>> {
        self.by_key.lock().values().cloned().collect()
    }

    fn of_group(&self, group: &str) -> Vec<Arc<ShareLeader>> {
        self.by_key.lock().values().filter(|leader| *leader.key.group == *group).cloned().collect()
    }
}

impl MetadataPublisher for ShareLeaders {
    fn name(&self) -> &str {
        "share partitions"
    }

    /// Ends the share partitions that this broker no longer leads.
    fn publish(&self, _: &MetadataDelta, image: &Arc<MetadataImage>) {
        self.prune_unloaded(image);
        for leader in self.all() {
            if leader.partition.check_leader(-1) != Ok(leader.leader_epoch) {
                leader.end(ErrorCode::NotLeaderOrFollower);
                self.forget(&leader);
            }
        }
    }
}

impl ShareLeader {
    /// Applies a function to the state, unless it is loading or has ended.
    fn serving<T>(&self, apply: impl FnOnce(&mut SharePartition) -> T) -> Option<T> {
        match &mut *self.state.lock() {
            State::Serving { partition, .. } => Some(apply(partition)),
            State::Loading | State::Ended(_) => None,
        }
    }

    /// Ends the share partition. Waiting fetches look again.
    fn end(&self, cause: ErrorCode) {
        *self.state.lock() = State::Ended(cause);
        self.next_timeout_ms.store(i64::MAX, Ordering::SeqCst);
        self.changed.wake_all();
    }

    /// Wakes `waiter` when records are released.
    pub(crate) fn subscribe(&self, waiter: &Arc<Waiter>) -> Subscription {
        self.changed.subscribe(0, waiter)
    }

    /// The first and the last offset at which a member can get records. `None` while the state is loaded, or if the
    /// group has too many records in flight.
    ///
    /// # Errors
    /// Why the share partition has ended.
    pub(crate) fn fetch_range(
        &self,
        leaders: &ShareLeaders,
        max_records: i32,
    ) -> Result<Option<(i64, i64)>, ErrorCode> {
        let limits = leaders.limits(&self.key.group);
        match &mut *self.state.lock() {
            State::Loading => Ok(None),
            State::Ended(cause) => Err(*cause),
            State::Serving { partition, .. } => {
                partition.log_starts_at(self.partition.log().log_start_offset());
                partition.resume(&limits);
                let range = || (partition.next_fetch_offset(), partition.fetch_horizon(max_records.into(), &limits));
                Ok(partition.can_acquire(&limits).then(range))
            }
        }
    }

    /// Whether the share coordinator has yet to provide the state.
    pub(crate) fn is_loading(&self) -> bool {
        matches!(*self.state.lock(), State::Loading)
    }

    /// Whether other brokers have the records too.
    pub(crate) fn has_other_replicas(&self, leaders: &ShareLeaders) -> bool {
        let image = leaders.context.image();
        let topic = image.topics.by_name(&self.partition.topic);
        let registration = topic.and_then(|topic| topic.partitions.get(&self.partition.index));
        registration.is_some_and(|registration| registration.replicas.len() > 1)
    }

    /// Acquires fetched records. `None` if another member was faster: the records must be fetched again.
    pub(crate) fn acquire(
        self: &Arc<Self>,
        leaders: &Arc<ShareLeaders>,
        request: &Acquire<'_>,
    ) -> Option<Vec<Acquired>> {
        let mut state = self.state.lock();
        let State::Serving { partition, .. } = &mut *state else { return Some(Vec::new()) };
        if partition.next_fetch_offset() != request.fetch_offset {
            return None;
        }
        let acquired = partition.acquire(request);
        self.watch(leaders, partition);
        let has_only_skipped = acquired.is_empty() && partition.next_fetch_offset() != request.fetch_offset;
        drop(state);
        if has_only_skipped && self.unstored_skips.fetch_add(1, Ordering::SeqCst) == 0 {
            task::spawn("share progress", Arc::clone(self).store_progress(Arc::clone(leaders)));
        }
        Some(acquired)
    }

    /// Skipped offsets are normally stored with the next acknowledgment. Without one, they would remain as lag.
    async fn store_progress(self: Arc<Self>, leaders: Arc<ShareLeaders>) {
        loop {
            let skips = self.unstored_skips.load(Ordering::SeqCst);
            // Ignore the error: the next leader skips the offsets again.
            let _ = self.change(&leaders, |partition| Ok(Some(partition.progress()))).await;
            time::sleep(PROGRESS_INTERVAL).await;
            if self.unstored_skips.fetch_sub(skips, Ordering::SeqCst) == skips {
                return;
            }
        }
    }

    /// Archives acquired records that have expired, after writing their dead letters.
    pub(super) fn expire(self: &Arc<Self>, leaders: &Arc<ShareLeaders>, member: &str, expired: &[Acquired]) {
        if !expired.is_empty()
            && let Some(count) = self.serving(|partition| partition.expire(member, expired))
        {
            self.expired.fetch_add(count, Ordering::Relaxed);
            send_dead_letters(leaders, self);
        }
    }

    /// Logs the first invalid `ottla-expires-at` header since the share partition was loaded.
    pub(super) fn warn_of_invalid_header(&self, offset: i64) {
        if !self.has_invalid_header.swap(true, Ordering::Relaxed) {
            tracing::warn!(group = %self.key.group, topic = %self.partition.topic, partition = self.partition.index, offset,
                "ignoring an invalid ottla-expires-at header: expected Unix time or an RFC 3339 time");
        }
    }

    /// Notes the next timeout of a lock or a backoff.
    fn watch(&self, leaders: &ShareLeaders, partition: &SharePartition) {
        let next_ms = partition.next_timeout_ms();
        self.next_timeout_ms.store(next_ms, Ordering::SeqCst);
        if next_ms < leaders.sleeps_until_ms.load(Ordering::SeqCst) {
            leaders.waiter.wake();
        }
    }

    /// Changes the state, and stores the change.
    async fn change(
        self: &Arc<Self>,
        leaders: &ShareLeaders,
        decide: impl FnOnce(&mut SharePartition) -> Result<Option<StateUpdate>, Refused>,
    ) -> Result<(), Refused> {
        let refused = |error| Refused { error, message: "" };
        let (update, state_epoch) = match &mut *self.state.lock() {
            State::Loading => return Err(refused(ErrorCode::InvalidRecordState)),
            State::Ended(cause) => return Err(refused(*cause)),
            State::Serving { partition, state_epoch } => {
                let update = decide(partition);
                self.watch(leaders, partition);
                (update?, *state_epoch)
            }
        };
        let Some(update) = update else { return Ok(()) };
        let operation = ShareOperation::Write(ShareUpdate {
            state_epoch,
            leader_epoch: self.leader_epoch,
            start_offset: update.start_offset,
            delivery_complete_count: update.delivery_complete_count,
            batches: update.batches,
        });
        let answer = leaders.persister.ask(&ShareRequest { partition: self.key.clone(), operation }).await;
        if let (State::Serving { partition, .. }, Some(change)) = (&mut *self.state.lock(), update.change) {
            partition.stored(change, answer.is_ok());
            self.watch(leaders, partition);
        }
        self.changed.wake_all();
        answer.map(drop).map_err(|code| {
            if is_fenced(code) {
                self.end(ErrorCode::NotLeaderOrFollower);
                leaders.forget(self);
            }
            refused(error_of_coordinator(code))
        })
    }
}

/// Whether the share coordinator fenced this leader.
/// Another broker leads the partition, or the state was deleted or initialized again.
fn is_fenced(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::FencedLeaderEpoch | ErrorCode::FencedStateEpoch | ErrorCode::InvalidRequest)
}

/// Loads the state of a share partition. Without success the next fetch tries again.
async fn load(leaders: Arc<ShareLeaders>, leader: Arc<ShareLeader>) {
    let ShareLeader { key, partition, leader_epoch, state, .. } = &*leader;
    let has_ended = || matches!(*state.lock(), State::Ended(_));
    let remote_log = leaders.dead_letter_topics.remote_log.get();
    let loaded =
        load::state(&leaders.context, &leaders.persister, remote_log, key, partition, *leader_epoch, has_ended).await;
    match loaded {
        Ok(StoredState { state_epoch, start_offset, batches, .. }) => {
            let mut partition = SharePartition::new(start_offset, &batches);
            let (config, image) = (&leaders.context.config, leaders.context.image());
            partition.limit_snapshot(TopicConfig::resolve(config, &image.configs, SHARE_STATE_TOPIC).max_message_bytes);
            leaders.restore(&leader, &mut partition);
            tracing::debug!(key = %leader.key, start_offset, "loaded a share partition");
            let mut state = leader.state.lock();
            if matches!(*state, State::Loading) {
                leader.watch(&leaders, &partition);
                *state = State::Serving { partition, state_epoch };
            }
            drop(state);
            leader.changed.wake_all();
            send_dead_letters(&leaders, &leader);
        }
        Err(code) => {
            tracing::debug!(key = %leader.key, %code, "could not load a share partition");
            // The next fetch returns the error, and forgets the share partition. Consumers know no error of
            // coordinators here.
            leader.end(if code == ErrorCode::CoordinatorNotAvailable { ErrorCode::UnknownServerError } else { code });
        }
    }
}

/// Acknowledges records of a member. The change goes on if the connection is closed meanwhile.
///
/// # Errors
/// The error of the partition.
pub(crate) async fn acknowledge(
    leaders: &Arc<ShareLeaders>,
    (group, member): &SessionKey,
    partition: TopicIdPartition,
    batches: Vec<AcknowledgementBatch>,
) -> Result<(), Refused> {
    let leader = leaders.known(group, partition).map_err(|error| Refused { error, message: "" })?;
    let (leaders, group, member) = (Arc::clone(leaders), Arc::clone(group), Arc::clone(member));
    let stored = task::spawn("acknowledge", async move {
        let limits = leaders.limits(&group);
        let now_ms = time::monotonic_ms();
        let stored =
            leader.change(&leaders, |partition| partition.acknowledge(&member, &batches, &limits, now_ms)).await;
        send_dead_letters(&leaders, &leader);
        stored
    });
    stored.await.unwrap_or(Err(Refused { error: ErrorCode::UnknownServerError, message: "" }))
}

/// Ends a session: releases the records of its member. Without any session of the group, its share partitions are
/// forgotten, so that an administrator can change the group's offsets. The release goes on if the connection is closed
/// meanwhile.
pub(crate) async fn end_session(leaders: &Arc<ShareLeaders>, key: &SessionKey) {
    leaders.sessions.remove(key);
    let (leaders, key) = (Arc::clone(leaders), key.clone());
    let released = task::spawn("release", async move {
        let (group, member) = &key;
        let of_group = leaders.of_group(group);
        // All are released at once, before the member can acquire records again.
        let releases: Vec<_> = of_group.iter().map(|leader| release(&leaders, leader, group, member)).collect();
        join_all(releases).await;
        forget_unused(&leaders, group);
    });
    if let Err(cause) = released.await {
        tracing::error!(%cause, "the records of a share session were not released");
    }
}

async fn release(leaders: &Arc<ShareLeaders>, leader: &Arc<ShareLeader>, group: &str, member: &str) {
    let limits = leaders.limits(group);
    let released = leader.change(leaders, |partition| Ok(partition.release(member, &limits))).await;
    if let Err(Refused { error, .. }) = released {
        tracing::debug!(key = %leader.key, %error, "could not store released records");
    }
    send_dead_letters(leaders, leader);
}

/// Forgets the share partitions of a group without sessions, except those whose dead letters are under way.
fn forget_unused(leaders: &ShareLeaders, group: &str) {
    if leaders.sessions.has_group(group) {
        return;
    }
    for leader in leaders.of_group(group) {
        let is_busy = matches!(&*leader.state.lock(), State::Serving { partition, .. } if partition.has_dead_letters());
        if !is_busy {
            leaders.remember(&leader);
            leaders.forget(&leader);
            leader.end(ErrorCode::NotLeaderOrFollower);
        }
    }
}

/// Writes records that the group has given up to its dead-letter topic, in the background.
fn send_dead_letters(leaders: &Arc<ShareLeaders>, leader: &Arc<ShareLeader>) {
    let group = &leader.key.group;
    let limits = leaders.limits(group);
    let taken = leader.serving(|partition| partition.dead_letters(&limits)).unwrap_or_default();
    if taken.is_empty() {
        return;
    }
    let (leaders, leader) = (Arc::clone(leaders), Arc::clone(leader));
    task::spawn("dead letters", async move {
        let has_topic = settings::dead_letter_topic(&leaders.context.image(), &leader.key.group).is_some();
        for letters in taken.chunk_by(dead_letters::share_batches) {
            // Expired records are archived here even if the group has no dead-letter topic.
            if has_topic || letters.iter().any(|range| range.cause != Cause::Expired) {
                dead_letters::write(
                    &leaders.dead_letter_topics,
                    &leader.key.group,
                    &leader.partition,
                    leader.leader_epoch,
                    letters,
                )
                .await;
            }
            // Ignore the error: the next leader writes them again.
            let _ = leader.change(&leaders, |partition| Ok(partition.buried(letters))).await;
        }
        forget_unused(&leaders, &leader.key.group);
    });
}

/// Releases records whose locks time out, and ends sessions of closed connections, until the broker stops.
pub(crate) async fn run(leaders: Arc<ShareLeaders>, mut stopping: watch::Receiver<bool>) {
    loop {
        // A timeout that is noted during this round may be in the past already, so it must start another round.
        leaders.sleeps_until_ms.store(i64::MAX, Ordering::SeqCst);
        let now_ms = time::monotonic_ms();
        for leader in leaders.all() {
            if leader.next_timeout_ms.load(Ordering::SeqCst) <= now_ms {
                let leaders = Arc::clone(&leaders);
                let time_out = async move {
                    let limits = leaders.limits(&leader.key.group);
                    // Ignore the error: the records are available here in any case.
                    let _ = leader.change(&leaders, |partition| Ok(partition.time_out(now_ms, &limits))).await;
                    // The end of a backoff stores nothing, so the change has not woken the fetches.
                    leader.changed.wake_all();
                    send_dead_letters(&leaders, &leader);
                };
                task::spawn("share locks", time_out);
            }
        }
        for key in leaders.sessions.remove_closed() {
            let leaders = Arc::clone(&leaders);
            task::spawn("end share session", async move { end_session(&leaders, &key).await });
        }
        let sessions_ms = if leaders.sessions.is_empty() { i64::MAX } else { now_ms + CLOSED_SESSIONS_MS };
        let timeouts = leaders.all().into_iter().map(|leader| leader.next_timeout_ms.load(Ordering::SeqCst));
        let next_ms = timeouts.filter(|at| *at > now_ms).min().unwrap_or(i64::MAX).min(sessions_ms);
        // From here on `watch` wakes this task for an earlier timeout. Check those noted before once more.
        leaders.sleeps_until_ms.store(next_ms, Ordering::SeqCst);
        let is_earlier =
            |leader: &Arc<ShareLeader>| (now_ms + 1..next_ms).contains(&leader.next_timeout_ms.load(Ordering::SeqCst));
        if leaders.all().iter().any(is_earlier) {
            continue;
        }
        let sleep_ms = u64::try_from(next_ms.saturating_sub(now_ms)).unwrap_or(0);
        let due = async {
            match next_ms {
                i64::MAX => std::future::pending().await,
                _ => time::sleep(Duration::from_millis(sleep_ms)).await,
            }
        };
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => return,
            () = leaders.waiter.woken() => {}
            () = due => {}
        }
    }
}
