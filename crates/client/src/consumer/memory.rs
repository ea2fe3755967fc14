//! [`FetchMemory`]: counts the fetch responses of many consumers in one pool.
//!
//! A fetch reserves its maximum size. That size follows recent responses, so an idle consumer reserves nothing.
//! A small fetch is always allowed, because a consumer that waited for memory could hold up the one that frees it.

use std::collections::BTreeMap;

use ottla_env::memory::{Permit, Pool};

/// Size of a fetch without a reservation. As always, a broker exceeds it to return the first batch.
const MIN_FETCH_BYTES: usize = 128 << 10;
/// How many times larger a fetch may be than recent responses.
const GROWTH: usize = 4;
/// The size outlasts this many smaller responses, because only an equal fetch gets the result of a slow remote read.
const MAX_AGE: u32 = 8;
/// One fetch reserves at most this fraction of the pool.
const FRACTION: usize = 8;

#[derive(Debug)]
pub(super) struct FetchMemory {
    pool: Pool,
    /// The size of the largest recent response of each broker, and the number of smaller ones since.
    recent: BTreeMap<i32, (usize, u32)>,
}

impl FetchMemory {
    pub(super) fn new(pool: Pool) -> Self {
        Self { pool, recent: BTreeMap::new() }
    }

    pub(super) fn is_full(&self) -> bool {
        self.pool.used() > self.pool.limit()
    }

    /// Whether a consumer that has `buffered` bytes may fetch more.
    pub(super) fn allows_fetch(&self, buffered: usize) -> bool {
        buffered == 0 || buffered < self.pool.limit() / FRACTION && !self.pool.is_scarce()
    }

    /// The maximum size of the next fetch from a broker, and its reservation.
    pub(super) fn reserve(&self, broker: i32) -> (usize, Permit) {
        let wanted = self.recent.get(&broker).map_or(0, |(bytes, _)| bytes * GROWTH).min(self.pool.limit() / FRACTION);
        match (wanted > MIN_FETCH_BYTES).then(|| self.pool.try_permit(wanted)).flatten() {
            Some(permit) => (wanted, permit),
            None => (MIN_FETCH_BYTES, self.pool.permit(0)),
        }
    }

    pub(super) fn record_response(&mut self, broker: i32, bytes: usize) {
        let (largest, age) = self.recent.entry(broker).or_default();
        (*largest, *age) = if bytes >= *largest || *age >= MAX_AGE { (bytes, 0) } else { (*largest, *age + 1) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_consumers_share_the_pool_and_idle_ones_reserve_nothing() {
        let pool = Pool::new(32 << 20);
        let mut memory = FetchMemory::new(pool.clone());
        memory.record_response(1, 100);
        let idle = memory.reserve(1);
        assert_eq!((idle.0, pool.used()), (MIN_FETCH_BYTES, 0));
        memory.record_response(1, 50 << 20);
        let busy = Vec::from_iter((0..100).map(|_| memory.reserve(1)));
        assert_eq!((busy[7].0, busy[8].0, pool.used()), (4 << 20, MIN_FETCH_BYTES, 32 << 20));
        assert!(memory.allows_fetch(0) && !memory.allows_fetch(1));
        drop(busy);
        for age in 0..=MAX_AGE {
            memory.record_response(1, 100);
            assert_eq!(memory.reserve(1).0 == MIN_FETCH_BYTES, age == MAX_AGE);
        }
    }
}
