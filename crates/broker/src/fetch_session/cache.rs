//! The fetch session cache: a bounded number of sessions, ordered by how easily each is evicted.
//!
//! If the cache is full, a new session evicts, as in Kafka (`FetchSessionCache.tryEvict`):
//!
//! 1. a session that no fetch used for [`EVICTION_MS`], or
//! 2. the least valuable session that is older than [`EVICTION_MS`], if the new one is more valuable. Sessions of
//!    followers are worth more than those of consumers, larger ones more than smaller ones. A follower also evicts
//!    younger sessions of consumers.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_env::collections::HashMap;
use ottla_env::random;
use parking_lot::Mutex;

use super::Session;

/// Time after which an unused session can be evicted by any other.
pub(super) const EVICTION_MS: i64 = 120_000;
/// Most partitions that all sessions cache together. Clients above it get no session and send full fetches.
const MAX_PARTITIONS: usize = 1_000_000;
/// Accuracy of the last use of a session. Most fetches leave the eviction order as it is.
const LAST_USE_ACCURACY_MS: i64 = 1_000;

/// Value of a session: whether it belongs to a follower, its number of partitions, its id.
type Value = (bool, usize, i32);

#[derive(Debug)]
struct Entry {
    session: Arc<Mutex<Session>>,
    value: Value,
    created_ms: i64,
    last_used_ms: i64,
}

/// The sessions of a broker.
#[derive(Debug, Default)]
pub(super) struct SessionCache {
    entries: HashMap<i32, Entry>,
    /// Partitions of all sessions.
    pub(super) partitions: usize,
    /// Sessions that were evicted for new ones.
    pub(super) evictions: u64,
    order: EvictionOrder,
}

impl SessionCache {
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns a session whose recorded use is recent enough to need no update, so that fetches can share the lock.
    pub(super) fn get_recent(&self, id: i32, now_ms: i64) -> Option<Arc<Mutex<Session>>> {
        let entry = self.entries.get(&id)?;
        (now_ms - entry.last_used_ms < LAST_USE_ACCURACY_MS).then(|| Arc::clone(&entry.session))
    }

    /// Returns a session and records its use.
    pub(super) fn get(&mut self, id: i32, now_ms: i64) -> Option<Arc<Mutex<Session>>> {
        let entry = self.entries.get_mut(&id)?;
        self.order.remove(entry);
        entry.last_used_ms = now_ms;
        self.order.insert(entry);
        Some(Arc::clone(&entry.session))
    }

    /// Adds a session and returns its id. Evicts others if `slots` or [`MAX_PARTITIONS`] are in use; returns `None` if
    /// not enough can be evicted.
    pub(super) fn insert(
        &mut self,
        session: &Arc<Mutex<Session>>,
        (is_follower, size): (bool, usize),
        slots: usize,
        now_ms: i64,
    ) -> Option<i32> {
        if size > MAX_PARTITIONS {
            return None;
        }
        while self.entries.len() >= slots || self.partitions + size > MAX_PARTITIONS {
            let victim = self.order.victim(is_follower, size, now_ms)?;
            self.remove(victim);
            self.evictions += 1;
        }
        let id = loop {
            let id = i32::try_from(random::below(i32::MAX as u64 - 1)).unwrap_or(0) + 1;
            if !self.entries.contains_key(&id) {
                break id;
            }
        };
        let value = (is_follower, size, id);
        let entry = Entry { session: Arc::clone(session), value, created_ms: now_ms, last_used_ms: now_ms };
        self.order.insert(&entry);
        self.entries.insert(id, entry);
        self.partitions += size;
        Some(id)
    }

    /// Records the number of partitions of a session. Removes the session if it is empty or the cache exceeds its
    /// limit. Returns whether the session remains.
    pub(super) fn resize(&mut self, id: i32, size: usize) -> bool {
        let Some(entry) = self.entries.get_mut(&id) else { return false };
        self.order.remove(entry);
        self.partitions = self.partitions - entry.value.1 + size;
        entry.value.1 = size;
        self.order.insert(entry);
        let remains = size > 0 && self.partitions <= MAX_PARTITIONS;
        if !remains {
            self.remove(id);
        }
        remains
    }

    pub(super) fn remove(&mut self, id: i32) {
        if let Some(entry) = self.entries.remove(&id) {
            self.order.remove(&entry);
            self.partitions -= entry.value.1;
        }
    }
}

/// Sessions ordered by last use and by value.
#[derive(Debug, Default)]
struct EvictionOrder {
    by_last_use: BTreeSet<(i64, i32)>,
    /// Sessions that a consumer can evict.
    for_consumers: BTreeSet<Value>,
    /// Sessions that a follower can evict.
    for_followers: BTreeSet<Value>,
}

impl EvictionOrder {
    fn insert(&mut self, entry: &Entry) {
        let (is_follower, _, id) = entry.value;
        let is_old = entry.last_used_ms - entry.created_ms > EVICTION_MS;
        self.by_last_use.insert((entry.last_used_ms, id));
        if is_old {
            self.for_consumers.insert(entry.value);
        }
        if is_old || !is_follower {
            self.for_followers.insert(entry.value);
        }
    }

    fn remove(&mut self, entry: &Entry) {
        self.by_last_use.remove(&(entry.last_used_ms, entry.value.2));
        self.for_consumers.remove(&entry.value);
        self.for_followers.remove(&entry.value);
    }

    /// The session that a new one evicts.
    fn victim(&self, is_follower: bool, size: usize, now_ms: i64) -> Option<i32> {
        let (last_used_ms, id) = *self.by_last_use.first()?;
        if now_ms - last_used_ms > EVICTION_MS {
            return Some(id);
        }
        let evictable = if is_follower { &self.for_followers } else { &self.for_consumers };
        // Ids begin at 1, so a session of the same value stays.
        let least = evictable.first().filter(|least| **least < (is_follower, size, 0))?;
        Some(least.2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONSUMER: bool = false;
    const FOLLOWER: bool = true;

    fn insert(cache: &mut SessionCache, value: (bool, usize), now_ms: i64) -> Option<i32> {
        cache.insert(&Arc::default(), value, 1, now_ms)
    }

    #[test]
    fn a_consumer_evicts_an_unused_session_or_an_old_smaller_one() {
        let mut cache = SessionCache::default();
        let first = insert(&mut cache, (CONSUMER, 5), 0).expect("a free slot");
        assert_eq!(insert(&mut cache, (CONSUMER, 9), 1), None, "the session is too young");
        let now_ms = EVICTION_MS + 1;
        assert!(cache.get_recent(first, now_ms).is_none(), "the use must be recorded");
        assert!(cache.get(first, now_ms).is_some());
        assert!(cache.get_recent(first, now_ms + 1).is_some());
        assert_eq!(insert(&mut cache, (CONSUMER, 5), now_ms), None, "the new session is not larger");
        let second = insert(&mut cache, (CONSUMER, 6), now_ms).expect("a larger session evicts the old one");
        assert!(cache.get(first, now_ms).is_none());
        assert_eq!(insert(&mut cache, (CONSUMER, 1), now_ms + EVICTION_MS), None, "used within the time limit");
        assert!(insert(&mut cache, (CONSUMER, 1), now_ms + EVICTION_MS + 1).is_some());
        assert!(cache.get(second, now_ms).is_none());
        assert_eq!((cache.len(), cache.partitions, cache.evictions), (1, 1, 2));
    }

    #[test]
    fn a_follower_evicts_a_consumer_and_a_consumer_no_follower() {
        let mut cache = SessionCache::default();
        assert!(insert(&mut cache, (CONSUMER, 9), 0).is_some());
        let follower = insert(&mut cache, (FOLLOWER, 1), 1).expect("followers take precedence");
        let now_ms = EVICTION_MS + 2;
        assert!(cache.get(follower, now_ms).is_some());
        assert_eq!(insert(&mut cache, (CONSUMER, 9), now_ms), None);
    }

    #[test]
    fn abandoned_sessions_are_evicted_at_the_partition_limit() {
        let mut cache = SessionCache::default();
        let mut open = |size, now_ms| cache.insert(&Arc::default(), (CONSUMER, size), 1_000, now_ms).is_some();
        assert!((0..4).all(|_| open(MAX_PARTITIONS / 4, 0)));
        assert!(!open(1, EVICTION_MS));
        assert!(open(MAX_PARTITIONS / 2, EVICTION_MS + 1));
        assert_eq!((cache.len(), cache.partitions), (3, MAX_PARTITIONS));
    }

    #[test]
    fn the_number_of_cached_partitions_is_limited() {
        let mut cache = SessionCache::default();
        assert_eq!(insert(&mut cache, (CONSUMER, MAX_PARTITIONS + 1), 0), None);
        let id = insert(&mut cache, (CONSUMER, 1), 0).expect("a free slot");
        assert!(cache.resize(id, MAX_PARTITIONS));
        assert!(!cache.resize(id, MAX_PARTITIONS + 1), "the session is closed");
        assert_eq!((cache.len(), cache.partitions), (0, 0));
    }
}
