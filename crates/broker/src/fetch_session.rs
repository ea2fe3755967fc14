//! Incremental fetch sessions (KIP-227): a client sends all its partitions once and then only changes, and a response
//! contains only partitions that changed.
//!
//! ```text
//!   (id 0, epoch 0)   full fetch, creates a session         (id n, epoch -1)  closes session n, full fetch
//!   (id 0, epoch -1)  full fetch without a session          (id n, epoch k)   incremental fetch number k
//! ```
//!
//! If the cache is full and evicts no session, the response has session id 0 and the client continues with full
//! fetches.
//!
//! A request reads only the active partitions of its session (`partitions.rs`).

mod cache;
pub(crate) mod partitions;

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use ottla_protocol::{ErrorCode, Uuid};
use parking_lot::{Mutex, RwLock};

use self::cache::SessionCache;
use self::partitions::{Key, RequestNumber, SessionPartitions, Superseded, View};
use crate::purgatory::{Changes, Watch, Watcher};
use crate::replica::idle_fetches::IdleFollower;

/// A partition of a fetch request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchPartition {
    /// Topic name. `None` if the request has an unknown topic id.
    pub topic: Option<Arc<str>>,
    /// Topic id. Zero if the request has a topic name.
    pub topic_id: Uuid,
    /// Partition index.
    pub index: i32,
    /// Fetch offset.
    pub fetch_offset: i64,
    /// The follower's log start offset; -1 from a consumer.
    pub log_start_offset: i64,
    /// Most bytes of records (`partition_max_bytes`).
    pub max_bytes: i32,
    /// Leader epoch that the client knows; -1 for any.
    pub current_leader_epoch: i32,
    /// Epoch of the last record that the client has; -1 if unknown.
    pub last_fetched_epoch: i32,
}

impl FetchPartition {
    fn key(&self) -> Key {
        let name = if self.topic_id.is_zero() { self.topic.clone() } else { None };
        (self.topic_id, name, self.index)
    }
}

/// Offsets of a partition that the last response contained.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SentOffsets {
    /// High watermark.
    pub high_watermark: i64,
    /// Last stable offset.
    pub last_stable_offset: i64,
    /// Log start offset.
    pub log_start_offset: i64,
}

#[derive(Debug, Clone)]
pub(crate) struct CachedPartition {
    pub(crate) partition: FetchPartition,
    pub(crate) sent: Option<SentOffsets>,
}

/// The registrations of an idle partition with its replica.
pub(crate) type Watches = (Watch, Option<IdleFollower>);

#[derive(Debug, Default)]
struct Session {
    next_epoch: i32,
    by_id: bool,
    /// A partition that returned records moves to the end of the fetch order, so that every partition gets its turn.
    cached: SessionPartitions<CachedPartition, Watches>,
    /// Time of the last request, which counts as a fetch of every idle partition.
    fetched_ms: Arc<AtomicI64>,
}

/// The session fields of a fetch request.
#[derive(Debug)]
pub struct SessionRequest {
    /// Session id; 0 for none.
    pub id: i32,
    /// Session epoch.
    pub epoch: i32,
    /// Whether the request has topic ids (version 13 and above).
    pub by_id: bool,
    /// Whether a follower fetches. Its session takes precedence over those of consumers.
    pub is_follower: bool,
    /// Partitions of the request.
    pub partitions: Vec<FetchPartition>,
    /// Partitions to remove from the session: topic name or id, and index.
    pub forgotten: Vec<(Option<Arc<str>>, Uuid, i32)>,
}

/// The partitions to read for a fetch request, and its session.
#[derive(Debug)]
pub struct FetchPlan {
    /// All partitions to read, in order.
    pub partitions: Vec<FetchPartition>,
    session: Option<(i32, Arc<Mutex<Session>>)>,
    incremental: bool,
    request: RequestNumber,
    /// Present if the session also has idle partitions.
    pub(crate) changes: Option<Arc<Changes>>,
}

/// All fetch sessions of a broker.
#[derive(Debug)]
pub struct FetchSessions {
    slots: usize,
    cache: RwLock<SessionCache>,
}

impl FetchSessions {
    /// Creates an empty cache of `slots` (`max.incremental.fetch.session.cache.slots`).
    #[must_use]
    pub fn new(slots: usize) -> Self {
        Self { slots, cache: RwLock::default() }
    }

    /// Number of sessions.
    #[must_use]
    pub fn len(&self) -> usize {
        self.cache.read().len()
    }

    /// Whether there are no sessions.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Number of partitions in all sessions, and number of sessions that were evicted.
    pub(crate) fn partitions_and_evictions(&self) -> (usize, u64) {
        let cache = self.cache.read();
        (cache.partitions, cache.evictions)
    }

    /// Looks up or creates the session of a request, and returns the partitions to read.
    ///
    /// # Errors
    /// FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH or FETCH_SESSION_TOPIC_ID_ERROR, for the whole response.
    pub fn plan(&self, request: SessionRequest, now_ms: i64) -> Result<FetchPlan, ErrorCode> {
        self.plan_active(request, None, now_ms)
    }

    /// As [`Self::plan`], without the partitions that are idle in this view.
    pub(crate) fn plan_active(
        &self,
        request: SessionRequest,
        view: Option<View>,
        now_ms: i64,
    ) -> Result<FetchPlan, ErrorCode> {
        if request.epoch > 0 {
            return self.incremental(request, view, now_ms);
        }
        if request.id != 0 {
            self.cache.write().remove(request.id);
        }
        let wants_session = request.epoch == 0 && !request.partitions.is_empty();
        let session = if wants_session { self.open(&request, now_ms) } else { None };
        Ok(FetchPlan {
            partitions: request.partitions,
            session,
            incremental: false,
            request: RequestNumber::default(),
            changes: None,
        })
    }

    /// Returns the session id of a response without partitions. A session that the request would create is closed.
    #[must_use]
    pub fn session_of_throttled(&self, plan: &FetchPlan) -> i32 {
        match &plan.session {
            Some((id, _)) if !plan.incremental => {
                self.cache.write().remove(*id);
                0
            }
            _ => plan.session_id(),
        }
    }

    fn incremental(&self, request: SessionRequest, view: Option<View>, now_ms: i64) -> Result<FetchPlan, ErrorCode> {
        let id = request.id;
        let recent = self.cache.read().get_recent(id, now_ms);
        let session = recent.or_else(|| self.cache.write().get(id, now_ms)).ok_or(ErrorCode::FetchSessionIdNotFound)?;
        let mut locked = session.lock();
        let old_size = locked.cached.len();
        locked.update(request)?;
        let request = locked.cached.begin(view, now_ms);
        // Only now: a follower is not caught up with the partitions that have just become active.
        locked.fetched_ms.store(now_ms, Ordering::Relaxed);
        let (partitions, changes, size) = (locked.active(), locked.cached.changes(), locked.cached.len());
        drop(locked);
        // An empty session is closed, as in Kafka: the response has session id 0.
        let remains = size == old_size || self.cache.write().resize(id, size);
        let session = remains.then_some((id, session));
        Ok(FetchPlan { partitions, session, incremental: true, request, changes: changes.filter(|_| remains) })
    }

    fn open(&self, request: &SessionRequest, now_ms: i64) -> Option<(i32, Arc<Mutex<Session>>)> {
        let mut session = Session { next_epoch: 1, by_id: request.by_id, ..Session::default() };
        request.partitions.iter().for_each(|partition| session.put(partition.clone()));
        let value = (request.is_follower, session.cached.len());
        let session = Arc::new(Mutex::new(session));
        let id = self.cache.write().insert(&session, value, self.slots, now_ms)?;
        Some((id, session))
    }
}

impl Session {
    /// Applies an incremental request.
    fn update(&mut self, request: SessionRequest) -> Result<(), ErrorCode> {
        if self.next_epoch != request.epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if self.by_id != request.by_id {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        self.next_epoch = if request.epoch == i32::MAX { 1 } else { request.epoch + 1 };
        for (topic, topic_id, index) in request.forgotten {
            let name = if topic_id.is_zero() { topic } else { None };
            self.cached.remove(&(topic_id, name, index));
        }
        request.partitions.into_iter().for_each(|partition| self.put(partition));
        Ok(())
    }

    fn put(&mut self, partition: FetchPartition) {
        let key = partition.key();
        match self.cached.activate(&key) {
            Some(cached) => cached.partition = partition,
            None => self.cached.add(key, CachedPartition { partition, sent: None }),
        }
    }

    fn active(&self) -> Vec<FetchPartition> {
        self.cached.active().map(|cached| cached.partition.clone()).collect()
    }
}

impl FetchPlan {
    /// Session id of the response; 0 for none.
    #[must_use]
    pub fn session_id(&self) -> i32 {
        self.session.as_ref().map_or(0, |(id, _)| *id)
    }

    /// Whether the session has partitions that this plan skips.
    pub(crate) fn has_idle(&self) -> bool {
        self.changes.is_some()
    }

    /// The partitions that this plan skips.
    pub(crate) fn idle(&self) -> Vec<CachedPartition> {
        let Some((_, session)) = &self.session else { return Vec::new() };
        let session = session.lock();
        session.cached.idle().cloned().collect()
    }

    /// A plan that includes the idle partitions that have changed since this one was made; `None` if none has.
    pub(crate) fn refreshed(&self) -> Result<Option<Self>, Superseded> {
        let Some((_, session)) = self.session.as_ref().filter(|_| self.has_idle()) else { return Ok(None) };
        let mut session = session.lock();
        if !session.cached.refresh(self.request)? {
            return Ok(None);
        }
        let (partitions, changes) = (session.active(), session.cached.changes());
        Ok(Some(Self { partitions, changes, session: self.session.clone(), ..*self }))
    }

    /// Makes a partition idle if `watch` succeeds. It gets the time of the session's last request, and runs without a
    /// lock.
    pub(crate) fn set_idle(
        &self,
        partition: &FetchPartition,
        watch: impl FnOnce(Watcher, Arc<AtomicI64>) -> Option<Watches>,
    ) {
        let Some((_, session)) = &self.session else { return };
        let locked = session.lock();
        let Some(watcher) = locked.cached.watcher(&partition.key()) else { return };
        let (position, fetched_ms) = (watcher.position, Arc::clone(&locked.fetched_ms));
        drop(locked);
        if let Some(watches) = watch(watcher, fetched_ms) {
            session.lock().cached.set_idle(self.request, position, watches);
        }
    }

    /// Selects the partitions that the response contains: all of a full fetch; in an incremental one those with
    /// records, an error or changed offsets. `results` has for each partition whether it must be included, whether it
    /// has records, and its offsets.
    #[must_use]
    pub fn listed(&self, results: &[(bool, bool, SentOffsets)]) -> Vec<bool> {
        let Some((_, session)) = &self.session else { return vec![true; results.len()] };
        let mut session = session.lock();
        let mut listed = Vec::with_capacity(results.len());
        for (partition, (must, has_records, offsets)) in self.partitions.iter().zip(results) {
            let key = partition.key();
            let sent = session.cached.get(&key).and_then(|cached| cached.sent);
            let list = !self.incremental || *must || *has_records || sent != Some(*offsets);
            if list && let Some(cached) = session.cached.activate(&key) {
                // After an error the next response contains the partition again.
                cached.sent = (!*must).then_some(*offsets);
            }
            if *has_records && self.incremental {
                session.cached.move_to_end(&key);
            }
            listed.push(list);
        }
        listed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(topic: &str, index: i32, fetch_offset: i64) -> FetchPartition {
        FetchPartition {
            topic: Some(topic.into()),
            topic_id: Uuid::ZERO,
            index,
            fetch_offset,
            log_start_offset: -1,
            max_bytes: 100,
            current_leader_epoch: -1,
            last_fetched_epoch: -1,
        }
    }

    fn request(id: i32, epoch: i32, partitions: Vec<FetchPartition>) -> SessionRequest {
        SessionRequest { id, epoch, by_id: false, is_follower: false, partitions, forgotten: Vec::new() }
    }

    const SENT: SentOffsets = SentOffsets { high_watermark: 7, last_stable_offset: 7, log_start_offset: 0 };

    #[test]
    fn an_incremental_response_lists_only_changed_partitions() {
        let sessions = FetchSessions::new(10);
        let full =
            sessions.plan(request(0, 0, vec![partition("a", 0, 0), partition("a", 1, 0)]), 0).expect("a full fetch");
        let id = full.session_id();
        assert!(id > 0);
        assert_eq!(full.listed(&[(false, false, SENT), (false, false, SENT)]), [true, true]);

        let second = sessions.plan(request(id, 1, vec![partition("a", 1, 5)]), 0).expect("epoch 1");
        assert_eq!(second.partitions, [partition("a", 0, 0), partition("a", 1, 5)]);
        assert_eq!(second.listed(&[(false, false, SENT), (false, false, SENT)]), [false, false]);

        let third = sessions.plan(request(id, 2, vec![]), 0).expect("epoch 2");
        let moved = SentOffsets { high_watermark: 8, ..SENT };
        assert_eq!(third.listed(&[(false, true, moved), (true, false, SENT)]), [true, true]);
        let fourth = sessions.plan(request(id, 3, vec![]), 0).expect("epoch 3");
        assert_eq!(fourth.partitions[0].index, 1, "the partition with records moved to the end");
        assert_eq!(
            fourth.listed(&[(false, false, SENT), (false, false, moved)]),
            [true, false],
            "sent again after an error"
        );
    }

    #[test]
    fn epochs_and_ids_are_checked_and_a_final_epoch_closes() {
        let sessions = FetchSessions::new(10);
        let id = sessions.plan(request(0, 0, vec![partition("a", 0, 0)]), 0).expect("a full fetch").session_id();
        assert_eq!(sessions.plan(request(id, 2, vec![]), 0).err(), Some(ErrorCode::InvalidFetchSessionEpoch));
        assert_eq!(sessions.plan(request(id ^ 1, 1, vec![]), 0).err(), Some(ErrorCode::FetchSessionIdNotFound));
        let by_id = SessionRequest { by_id: true, ..request(id, 1, vec![]) };
        assert_eq!(sessions.plan(by_id, 0).err(), Some(ErrorCode::FetchSessionTopicIdError));
        let forget = SessionRequest { forgotten: vec![(Some("a".into()), Uuid::ZERO, 0)], ..request(id, 1, vec![]) };
        let empty = sessions.plan(forget, 0).expect("epoch 1");
        assert!(empty.partitions.is_empty());
        assert_eq!((empty.session_id(), sessions.len()), (0, 0), "an empty session is closed");

        let id = sessions.plan(request(0, 0, vec![partition("a", 0, 0)]), 0).expect("a full fetch").session_id();
        assert!(sessions.plan(request(id, -1, vec![]), 0).is_ok());
        assert_eq!(sessions.plan(request(id, 1, vec![]), 0).err(), Some(ErrorCode::FetchSessionIdNotFound));
    }
}
