//! [`FetchMemory`]: counts the fetch responses of many consumers in one pool.
//!
//! A fetch reserves its maximum size. That size follows the previous response, so an idle consumer reserves nothing.
//! A small fetch is always allowed, because a consumer that waited for memory could hold up the one that frees it.

use std::collections::BTreeMap;

use ottla_env::memory::{Permit, Pool};

/// Size of a fetch without a reservation. As always, a broker exceeds it to return the first batch.
const MIN_FETCH_BYTES: usize = 128 << 10;
/// How many times larger a fetch may be than the previous response.
const GROWTH: usize = 4;
/// One fetch reserves at most this fraction of the pool.
const FRACTION: usize = 8;

#[derive(Debug)]
pub(super) struct FetchMemory {
    pool: Pool,
    /// The size of the last response of each broker.
    last_bytes: BTreeMap<i32, usize>,
}

impl FetchMemory {
    pub(super) fn new(pool: Pool) -> Self {
        Self { pool, last_bytes: BTreeMap::new() }
    }

    /// Whether a consumer that has `buffered` bytes may fetch more.
    pub(super) fn allows_fetch(&self, buffered: usize) -> bool {
        buffered == 0 || buffered < self.pool.limit() / FRACTION && !self.pool.is_scarce()
    }

    /// The maximum size of the next fetch from a broker, and its reservation.
    pub(super) fn reserve(&self, broker: i32) -> (usize, Permit) {
        let wanted = self.last_bytes.get(&broker).map_or(0, |last| last * GROWTH).min(self.pool.limit() / FRACTION);
        match (wanted > MIN_FETCH_BYTES).then(|| self.pool.try_permit(wanted)).flatten() {
            Some(permit) => (wanted, permit),
            None => (MIN_FETCH_BYTES, self.pool.permit(0)),
        }
    }

    pub(super) fn record_response(&mut self, broker: i32, bytes: usize) {
        self.last_bytes.insert(broker, bytes);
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
    }
}
