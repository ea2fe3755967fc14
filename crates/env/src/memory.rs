//! [`Pool`]: accounts for the memory that clients can make a process use.
//!
//! ```text
//!   process ─┬─ requests ─────────── large administrative requests
//!            ├─ each HTTP server ─── request bodies, results, schema caches, large SQL rows
//!            ├─ decompressed batches
//!            └─ stream state
//! ```
//!
//! A [`Permit`] counts in its pool and in all pools above it, and each of them has a limit. The process itself has
//! none, so that an HTTP server cannot take the memory of the broker. A pool only counts; it allocates nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::Notify;

/// The pools directly below the process.
static OF_PROCESS: Mutex<Vec<(&str, Weak<Shared>)>> = Mutex::new(Vec::new());

/// Bytes in use in the pools of the process, by name.
#[must_use]
pub fn usage() -> BTreeMap<&'static str, usize> {
    let mut usage = BTreeMap::new();
    for (name, pool) in OF_PROCESS.lock().iter().filter_map(|(name, pool)| Some((*name, Pool(pool.upgrade()?)))) {
        *usage.entry(name).or_default() += pool.used();
    }
    usage
}

/// The percentage of their size that budgets without a configuration property get.
static BUDGET_PERCENT: AtomicUsize = AtomicUsize::new(100);

/// Reduces the results of [`scaled`], in a process with little memory.
pub fn set_budget_percent(percent: usize) {
    BUDGET_PERCENT.store(percent, Ordering::Relaxed);
}

/// A fixed budget, adapted to the memory of the process.
#[must_use]
pub fn scaled(budget: usize) -> usize {
    (budget * BUDGET_PERCENT.load(Ordering::Relaxed)).div_ceil(100)
}

/// A number of bytes that may be in use at the same time. Clones are the same pool.
#[derive(Debug, Clone)]
pub struct Pool(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    limit: usize,
    used: AtomicUsize,
    parent: Option<Pool>,
    /// Shared with the parent, because a waiter may need memory from any pool of the tree.
    waiters: Arc<Waiters>,
    /// The numbers of the existing tickets.
    queue: Mutex<BTreeSet<u64>>,
}

// No code of a caller runs while a lock is held.
impl std::panic::RefUnwindSafe for Shared {}

#[derive(Debug, Default)]
struct Waiters {
    count: AtomicUsize,
    freed: Notify,
}

/// Bytes of a pool that are in use until this is dropped.
#[derive(Debug)]
pub struct Permit {
    pool: Pool,
    bytes: AtomicUsize,
}

/// A position in the queue of a pool.
#[derive(Debug)]
pub struct Ticket {
    pool: Pool,
    number: u64,
}

impl Pool {
    /// A pool that [`usage`] does not report.
    #[must_use]
    pub fn new(limit: usize) -> Self {
        Self::below(None, limit)
    }

    /// A pool directly below the process.
    #[must_use]
    pub fn of_process(name: &'static str, limit: usize) -> Self {
        let pool = Self::new(limit);
        let mut all = OF_PROCESS.lock();
        all.retain(|(_, pool)| pool.strong_count() > 0);
        all.push((name, Arc::downgrade(&pool.0)));
        pool
    }

    /// A pool whose bytes also count in this one.
    #[must_use]
    pub fn child(&self, limit: usize) -> Self {
        Self::below(Some(self.clone()), limit)
    }

    fn below(parent: Option<Self>, limit: usize) -> Self {
        let waiters = parent.as_ref().map_or_else(Arc::default, |parent| Arc::clone(&parent.0.waiters));
        Self(Arc::new(Shared { limit, used: AtomicUsize::new(0), parent, waiters, queue: Mutex::default() }))
    }

    /// The limit in bytes.
    #[must_use]
    pub fn limit(&self) -> usize {
        self.0.limit
    }

    /// Bytes in use.
    #[inline]
    #[must_use]
    pub fn used(&self) -> usize {
        self.0.used.load(Ordering::SeqCst)
    }

    /// Whether more than half of the limit is in use.
    #[inline]
    #[must_use]
    pub fn is_scarce(&self) -> bool {
        self.used() > self.0.limit / 2
    }

    /// Counts `bytes` that are allocated already, even above the limit.
    #[inline]
    #[must_use]
    pub fn permit(&self, bytes: usize) -> Permit {
        self.count(bytes);
        Permit { pool: self.clone(), bytes: AtomicUsize::new(bytes) }
    }

    /// Counts `bytes` if they fit.
    #[must_use]
    pub fn try_permit(&self, bytes: usize) -> Option<Permit> {
        Some(self.permit(0)).filter(|permit| permit.try_add(bytes))
    }

    /// Joins the queue.
    #[must_use]
    pub fn ticket(&self) -> Ticket {
        let mut queue = self.0.queue.lock();
        let number = queue.last().map_or(0, |last| last + 1);
        queue.insert(number);
        Ticket { pool: self.clone(), number }
    }

    /// The former name of [`Self::ticket`].
    #[deprecated = "use `ticket`"]
    #[must_use]
    pub fn half_read_frame(&self) -> Ticket {
        self.ticket()
    }

    /// Waits for `bytes`, at most the limit, in the order of arrival. The caller must hold no permit of this pool.
    /// An empty pool admits one caller even if its parent is full.
    pub async fn acquire(&self, bytes: usize) -> Permit {
        let (bytes, ticket) = (bytes.min(self.limit()), self.ticket());
        let admit = || if self.used() == 0 { Some(self.permit(bytes)) } else { self.try_permit(bytes) };
        self.wait_for(|| ticket.is_first().then(admit).flatten()).await
    }

    /// Waits until [`Self::try_grow`] succeeds.
    pub async fn grow(&self, permit: &Permit, bytes: usize, ticket: Option<&Ticket>) {
        self.wait_for(|| self.try_grow(permit, bytes, ticket).then_some(())).await;
    }

    /// As [`Self::grow`], with a ticket for the time of the wait.
    pub async fn reserve(&self, permit: &Permit, bytes: usize) {
        if !permit.try_add(bytes) {
            self.grow(permit, bytes, Some(&self.ticket())).await;
        }
    }

    /// Adds `bytes` to a permit if they fit. The oldest ticket may exceed the limit: otherwise incomplete work, such as
    /// partial frames, could fill the pool, and none of it would ever complete.
    pub fn try_grow(&self, permit: &Permit, bytes: usize, ticket: Option<&Ticket>) -> bool {
        if !permit.try_add(bytes) {
            if !ticket.is_some_and(Ticket::is_first) {
                return false;
            }
            permit.add(bytes);
        }
        true
    }

    async fn wait_for<T>(&self, attempt: impl Fn() -> Option<T>) -> T {
        struct Waiting<'w>(&'w Waiters);
        impl Drop for Waiting<'_> {
            fn drop(&mut self) {
                self.0.count.fetch_sub(1, Ordering::SeqCst);
            }
        }
        let waiting = Waiting(&self.0.waiters);
        waiting.0.count.fetch_add(1, Ordering::SeqCst);
        loop {
            // Subscribe before the attempt, so that no release in between is missed.
            let mut freed = pin!(waiting.0.freed.notified());
            freed.as_mut().enable();
            if let Some(outcome) = attempt() {
                return outcome;
            }
            freed.await;
        }
    }

    /// This pool and those above it.
    #[inline]
    fn path(&self) -> impl Iterator<Item = &Shared> {
        std::iter::successors(Some(&*self.0), |pool| pool.parent.as_ref().map(|parent| &*parent.0))
    }

    #[inline]
    fn count(&self, bytes: usize) {
        if bytes > 0 {
            for pool in self.path() {
                pool.used.fetch_add(bytes, Ordering::SeqCst);
            }
        }
    }

    fn try_count(&self, bytes: usize, limit: usize) -> bool {
        let add = |used: usize| used.checked_add(bytes).filter(|sum| *sum <= limit);
        let count = || self.0.used.try_update(Ordering::SeqCst, Ordering::SeqCst, add).is_ok();
        let Some(parent) = &self.0.parent else { return count() };
        if add(self.used()).is_none() || !parent.try_count(bytes, parent.limit()) {
            return false;
        }
        // Another thread may have filled this pool since the check.
        let fits = count();
        if !fits {
            parent.release(bytes);
        }
        fits
    }

    #[inline]
    fn release(&self, bytes: usize) {
        if bytes > 0 {
            for pool in self.path() {
                pool.used.fetch_sub(bytes, Ordering::SeqCst);
            }
            self.wake();
        }
    }

    #[inline]
    fn wake(&self) {
        if self.0.waiters.count.load(Ordering::SeqCst) > 0 {
            self.0.waiters.freed.notify_waiters();
        }
    }
}

impl Permit {
    /// A permit of the same pool with 0 bytes.
    #[must_use]
    pub fn empty(&self) -> Self {
        self.pool.permit(0)
    }

    /// Bytes that the permit holds.
    #[inline]
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Counts more bytes, even above the limit.
    #[inline]
    pub fn add(&self, bytes: usize) {
        if bytes > 0 {
            self.pool.count(bytes);
            self.bytes.fetch_add(bytes, Ordering::Relaxed);
        }
    }

    /// Counts more bytes if they fit.
    #[must_use]
    pub fn try_add(&self, bytes: usize) -> bool {
        self.try_add_within(bytes, self.pool.limit())
    }

    /// As [`Self::try_add`] with a lower limit, for memory that must leave room for more important uses.
    #[must_use]
    pub fn try_add_within(&self, bytes: usize, limit: usize) -> bool {
        let fits = self.pool.try_count(bytes, limit);
        if fits {
            self.bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        fits
    }

    /// Sets the bytes, even above the limit.
    pub fn resize(&self, bytes: usize) {
        self.shrink_to(bytes);
        self.add(bytes - self.bytes());
    }

    /// Releases all but `bytes`.
    #[inline]
    pub fn shrink_to(&self, bytes: usize) {
        if self.bytes() > bytes {
            self.pool.release(self.bytes.fetch_min(bytes, Ordering::Relaxed).saturating_sub(bytes));
        }
    }
}

impl Drop for Permit {
    #[inline]
    fn drop(&mut self) {
        self.pool.release(*self.bytes.get_mut());
    }
}

impl Ticket {
    fn is_first(&self) -> bool {
        self.pool.0.queue.lock().first() == Some(&self.number)
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.pool.0.queue.lock().remove(&self.number);
        self.pool.wake();
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use super::*;

    fn poll<F: Future>(f: std::pin::Pin<&mut F>) -> Poll<F::Output> {
        f.poll(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn only_the_oldest_ticket_exceeds_the_budget() {
        let memory = Pool::new(100);
        let (old, young) = (memory.ticket(), memory.ticket());
        let (a, b) = (memory.permit(60), memory.permit(40));
        let mut young_grows = pin!(memory.grow(&b, 10, Some(&young)));
        assert!(poll(young_grows.as_mut()).is_pending());
        assert!(poll(pin!(memory.grow(&a, 30, Some(&old)))).is_ready(), "the oldest exceeds the budget");
        assert_eq!(memory.used(), 130);
        drop((a, old));
        assert!(poll(young_grows.as_mut()).is_ready());
        assert_eq!((memory.used(), b.bytes()), (50, 50));
    }

    #[test]
    fn the_next_oldest_ticket_follows() {
        let memory = Pool::new(10);
        let (old, young) = (memory.ticket(), memory.ticket());
        let held = memory.permit(10);
        let b = memory.permit(0);
        let mut grows = pin!(memory.grow(&b, 5, Some(&young)));
        assert!(poll(grows.as_mut()).is_pending());
        drop(old);
        assert!(poll(grows.as_mut()).is_ready());
        drop(held);
        assert_eq!(memory.used(), 5);
    }

    #[test]
    fn a_child_counts_in_its_parent_and_both_limits_hold() {
        let parent = Pool::new(100);
        let (child, other) = (parent.child(60), parent.permit(0));
        let permit = child.permit(0);
        assert!(permit.try_add(30) && !permit.try_add(31));
        assert!(other.try_add(70) && !permit.try_add(1), "the parent is full");
        assert_eq!((child.used(), parent.used()), (30, 100));
        let mut grows = pin!(child.grow(&permit, 5, None));
        assert!(poll(grows.as_mut()).is_pending());
        drop(other);
        assert!(poll(grows.as_mut()).is_ready());
        assert_eq!((child.used(), parent.used()), (35, 35));
    }

    #[test]
    fn acquisitions_are_served_in_order_and_one_always_proceeds() {
        let parent = Pool::new(100);
        let (pool, _full) = (parent.child(10), parent.permit(100));
        let Poll::Ready(first) = poll(pin!(pool.acquire(1_000))) else { panic!("the pool is empty") };
        assert_eq!(first.bytes(), 10);
        let [mut cancelled, mut second, mut third] = [10, 8, 1].map(|bytes| Box::pin(pool.acquire(bytes)));
        assert!([&mut cancelled, &mut second, &mut third].into_iter().all(|one| poll(one.as_mut()).is_pending()));
        drop((first, cancelled));
        assert!(poll(third.as_mut()).is_pending(), "it does not overtake");
        assert!(poll(second.as_mut()).is_ready() && poll(third.as_mut()).is_ready());
    }

    #[test]
    fn the_process_reports_its_pools_by_name() {
        let permits = [3, 4].map(|bytes| Pool::of_process("a test", 10).child(5).permit(bytes));
        assert_eq!(usage().get("a test"), Some(&7));
        drop(permits);
        assert_eq!(usage().get("a test"), None);
    }
}
