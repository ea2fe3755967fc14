//! [`RetriedBatches`]: batches of idempotent producers that this broker has just refused, and that come again.
//!
//! ```text
//!   sequence 0 ──> no leader here yet: refused, and noted
//!   sequence 1 ──> the leader now, whose log knows no sequence of the producer ──> refused until sequence 0 is written
//! ```
//! A log takes any sequence from a producer that it does not know. librdkafka takes the acknowledgement of a later
//! batch for that of all earlier ones, so it would report the refused batch as written.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicI64, Ordering};

use ottla_env::sync::Mutex;
use ottla_protocol::Uuid;
use ottla_protocol::record_batch::BatchHeader;
use parking_lot::MutexGuard;

/// A refusal counts for so long. The batches that were in flight with it have arrived by then.
const KEPT_MS: i64 = 30_000;

/// Most refusals at a time. Further ones are not noted.
const REFUSALS_MAX: usize = 65_536;

/// Time for a producer to fill a gap in its sequences that it has left after an election.
const GAP_MS: i64 = 5_000;

/// Number of locks, so that appends on different threads seldom wait for each other.
const SHARDS: usize = 32;

/// Shortest time between two searches for expired refusals.
const SWEEP_MS: i64 = 1_000;

/// The connection and the partition of a batch, as its request names it.
#[derive(Debug, Clone, Copy, Hash)]
pub(crate) struct Route<'a> {
    /// Address of the client: no connection has a say about another one's batches.
    pub(crate) peer: SocketAddr,
    /// Empty in a request with topic ids.
    pub(crate) topic: &'a str,
    pub(crate) topic_id: Uuid,
    pub(crate) partition: i32,
}

/// The lowest refused sequence for each route and producer.
#[derive(Debug, Default)]
pub(crate) struct RetriedBatches {
    /// All refusals have expired at this time, so that appends need no lock.
    until_ms: AtomicI64,
    shards: [Mutex<Refusals>; SHARDS],
}

#[derive(Debug, Default)]
struct Refusals {
    /// By a digest of route and producer, which has one size for any name of a topic.
    by_digest: BTreeMap<u64, Refusal>,
    /// When each route and producer first had a gap in its sequences, by leader epoch.
    gaps: BTreeMap<(u64, i32), i64>,
    swept_ms: i64,
}

impl Refusals {
    /// Removes expired entries, at most once in [`SWEEP_MS`].
    fn sweep(&mut self, now_ms: i64) {
        if (now_ms - self.swept_ms).abs() >= SWEEP_MS {
            self.by_digest.retain(|_, refusal| now_ms < refusal.until_ms);
            self.gaps.retain(|_, first_ms| now_ms < *first_ms + KEPT_MS);
            self.swept_ms = now_ms;
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct Refusal {
    sequence: i32,
    until_ms: i64,
}

impl RetriedBatches {
    /// Notes a batch that got a retriable error.
    pub(crate) fn refuse(&self, route: Route<'_>, header: &BatchHeader, now_ms: i64) {
        let (sequence, until_ms) = (header.base_sequence, now_ms + KEPT_MS);
        let (digest, mut refusals) = self.shard(route, header);
        refusals.sweep(now_ms);
        let is_noted = match refusals.by_digest.get(&digest) {
            Some(earlier) => sequence <= earlier.sequence || earlier.until_ms <= now_ms,
            None => refusals.by_digest.len() < REFUSALS_MAX / SHARDS,
        };
        if is_noted {
            refusals.by_digest.insert(digest, Refusal { sequence, until_ms });
            self.until_ms.store(until_ms, Ordering::Relaxed);
        }
    }

    /// Notes a gap before a batch in a leader epoch. Returns whether the missing batches may still come.
    pub(crate) fn is_recent_gap(&self, route: Route<'_>, header: &BatchHeader, leader_epoch: i32, now_ms: i64) -> bool {
        let (digest, mut refusals) = self.shard(route, header);
        refusals.sweep(now_ms);
        refusals.gaps.len() < REFUSALS_MAX / SHARDS
            && now_ms < *refusals.gaps.entry((digest, leader_epoch)).or_insert(now_ms) + GAP_MS
    }

    /// Whether any refusal may still count.
    pub(crate) fn has_any(&self, now_ms: i64) -> bool {
        now_ms < self.until_ms.load(Ordering::Relaxed)
    }

    /// The sequence of a refused batch that belongs before this one. Forgets a refusal whose batch has come again.
    pub(crate) fn before(&self, route: Route<'_>, header: &BatchHeader, now_ms: i64) -> Option<i32> {
        let (digest, mut refusals) = self.shard(route, header);
        let refusal = *refusals.by_digest.get(&digest)?;
        if refusal.sequence < header.base_sequence && now_ms < refusal.until_ms {
            return Some(refusal.sequence);
        }
        refusals.by_digest.remove(&digest);
        None
    }

    /// The digest of a route and a producer, and the locked shard that has it.
    fn shard(&self, route: Route<'_>, header: &BatchHeader) -> (u64, MutexGuard<'_, Refusals>) {
        let mut hasher = DefaultHasher::new();
        (route, header.producer_id, header.producer_epoch).hash(&mut hasher);
        let digest = hasher.finish();
        (digest, self.shards[digest as usize % SHARDS].lock())
    }
}

#[cfg(test)]
mod tests {
    use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};

    use super::*;

    const NOW: i64 = 1_000_000;

    fn route(partition: i32) -> Route<'static> {
        Route { peer: ([127, 0, 0, 1], 4000).into(), topic: "t", topic_id: Uuid::ZERO, partition }
    }

    fn batch(producer_epoch: i16, base_sequence: i32) -> BatchHeader {
        let mut batch =
            BatchBuilder::new(BatchOptions { producer_id: 7, producer_epoch, base_sequence, ..Default::default() });
        batch.append(NOW, None, None, &[]);
        BatchHeader::read(&batch.build()).expect("a header")
    }

    #[test]
    fn the_lowest_refused_sequence_counts_until_it_comes_again_or_expires() {
        let retried = RetriedBatches::default();
        assert!(!retried.has_any(NOW));
        [3, 4].into_iter().for_each(|sequence| retried.refuse(route(0), &batch(0, sequence), NOW));
        assert_eq!(retried.before(route(0), &batch(0, 5), NOW), Some(3));
        let other_peer = Route { peer: ([127, 0, 0, 1], 4001).into(), ..route(0) };
        for (route, header) in [(route(1), batch(0, 5)), (route(0), batch(1, 5)), (other_peer, batch(0, 5))] {
            assert_eq!(retried.before(route, &header, NOW), None, "{route:?}");
        }
        assert_eq!([3, 4].map(|sequence| retried.before(route(0), &batch(0, sequence), NOW)), [None, None]);
        retried.refuse(route(0), &batch(0, 3), NOW);
        assert_eq!([KEPT_MS - 1, KEPT_MS].map(|later| retried.has_any(NOW + later)), [true, false]);
        assert_eq!(retried.before(route(0), &batch(0, 4), NOW + KEPT_MS), None);
    }

    #[test]
    fn a_gap_is_tolerated_for_a_limited_time_in_each_leader_epoch() {
        let retried = RetriedBatches::default();
        let is_recent = |(epoch, later)| retried.is_recent_gap(route(0), &batch(0, 5), epoch, NOW + later);
        assert_eq!([(1, 0), (1, GAP_MS - 1), (1, GAP_MS), (2, GAP_MS)].map(is_recent), [true, true, false, true]);
    }

    #[test]
    fn refusals_are_bounded_and_make_room() {
        let (retried, header) = (RetriedBatches::default(), batch(0, 0));
        (0..2 * REFUSALS_MAX as i32).for_each(|partition| retried.refuse(route(partition), &header, NOW));
        assert_eq!(retried.shards.iter().map(|shard| shard.lock().by_digest.len()).sum::<usize>(), REFUSALS_MAX);
        retried.refuse(route(-1), &header, NOW + KEPT_MS);
        assert_eq!(retried.shard(route(-1), &header).1.by_digest.len(), 1);
    }
}
