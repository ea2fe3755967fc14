//! [`BufferMemory`]: one producer's share of the memory for unacknowledged records.
//!
//! A producer without memory waits only for its own records, so one with an offline partition cannot block the others.

use ottla_env::memory::{Permit, Pool};

/// What each producer may buffer even if the pool is full. A larger record is sent alone.
const GUARANTEED_BYTES: usize = 64 << 10;

pub(super) struct BufferMemory {
    pool: Pool,
    permit: Permit,
}

impl BufferMemory {
    pub(super) fn new(pool: Pool) -> Self {
        Self { permit: pool.permit(0), pool }
    }

    /// Reserves memory for the first of these record sizes, and returns how many fit and their sum.
    /// Returns `None` if the producer must release its memory first.
    pub(super) fn reserve(&self, mut sizes: impl Iterator<Item = usize> + Clone) -> Option<(usize, usize)> {
        let held = self.permit.bytes();
        // A producer leaves as much free as it holds, so busy producers converge on equal shares.
        let share = self.pool.limit().saturating_sub(self.pool.used() + held) / 2;
        let guaranteed = GUARANTEED_BYTES.saturating_sub(held);
        if share > guaranteed
            && let Some((count, bytes)) = prefix(sizes.clone(), share)
            && self.permit.try_add(bytes)
        {
            return Some((count, bytes));
        }
        let (count, bytes) =
            prefix(sizes.clone(), guaranteed).or_else(|| sizes.next().filter(|_| held == 0).map(|size| (1, size)))?;
        self.permit.add(bytes);
        Some((count, bytes))
    }

    /// Releases up to `bytes`.
    pub(super) fn release(&self, bytes: usize) {
        self.permit.shrink_to(self.permit.bytes().saturating_sub(bytes));
    }
}

/// The length and the sum of the longest nonempty prefix within `limit`.
fn prefix(sizes: impl Iterator<Item = usize>, limit: usize) -> Option<(usize, usize)> {
    let sums = sizes.scan(0, |sum, size| {
        *sum += size;
        (*sum <= limit).then_some(*sum)
    });
    (1..).zip(sums).last()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stalled_producers_stay_within_the_bound_and_block_no_other() {
        let pool = Pool::new(8 << 20);
        let stalled = Vec::from_iter((0..50).map(|_| BufferMemory::new(pool.clone())));
        for memory in &stalled {
            while memory.reserve([1024; 100].into_iter()).is_some() {}
        }
        assert_eq!([0, 1, 49].map(|index| stalled[index].permit.bytes()), [4 << 20, 2 << 20, GUARANTEED_BYTES]);
        assert!((pool.limit()..pool.limit() + stalled.len() * GUARANTEED_BYTES).contains(&pool.used()));
        let healthy = BufferMemory::new(pool.clone());
        assert_eq!(healthy.reserve([16 << 20, 1].into_iter()), Some((1, 16 << 20)));
        assert_eq!(healthy.reserve([1].into_iter()), None);
        healthy.release(usize::MAX);
        drop(stalled);
        assert_eq!(pool.used(), 0);
    }
}
