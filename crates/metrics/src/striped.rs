//! [`Striped`]: atomic numbers that threads add to without sharing a cache line.
//!
//! There is one copy until two threads add to it at the same moment. From then on each thread adds to its own stripe,
//! and readers sum up all copies. Most metrics never get stripes, and need no memory for them.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// Number of stripes. Further threads share them.
const STRIPES: usize = 16;

static THREADS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static STRIPE: usize = THREADS.fetch_add(1, Ordering::Relaxed) % STRIPES;
}

#[derive(Debug, Default)]
#[repr(align(64))]
struct Stripe<T>(T);

/// The copies of a `T` that consists of atomic numbers.
#[derive(Debug, Default)]
pub(crate) struct Striped<T> {
    pub(crate) first: T,
    stripes: OnceLock<Box<[Stripe<T>; STRIPES]>>,
}

impl<T: Default> Striped<T> {
    /// Adds `n` to a number in this thread's copy, and returns that copy.
    #[inline]
    pub(crate) fn add(&self, number: impl Fn(&T) -> &AtomicU64, n: u64) -> &T {
        if let Some(stripes) = self.stripes.get() {
            let own = &stripes[STRIPE.with(|stripe| *stripe)].0;
            number(own).fetch_add(n, Ordering::Relaxed);
            return own;
        }
        let before = number(&self.first).load(Ordering::Relaxed);
        if number(&self.first).fetch_add(n, Ordering::Relaxed) != before {
            self.split();
        }
        &self.first
    }

    /// Creates the stripes.
    #[cold]
    #[inline(never)]
    pub(crate) fn split(&self) {
        self.stripes.get_or_init(Box::default);
    }

    /// The wrapping sum of a number over all copies. Reads the first copy first.
    pub(crate) fn sum(&self, number: impl Fn(&T) -> &AtomicU64) -> u64 {
        let first = number(&self.first).load(Ordering::Acquire);
        let stripes = self.stripes.get().into_iter().flat_map(|stripes| stripes.iter());
        stripes.map(|stripe| number(&stripe.0).load(Ordering::Relaxed)).fold(first, u64::wrapping_add)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_collision_creates_stripes_and_no_addition_is_lost() {
        let striped = Striped::<AtomicU64>::default();
        striped.add(|number| number, 100);
        assert!(striped.stripes.get().is_none());

        // Changes the number before each access, as another thread would.
        fn contended(number: &AtomicU64) -> &AtomicU64 {
            number.fetch_add(1, Ordering::Relaxed);
            number
        }
        striped.add(contended, 10);
        striped.add(|number| number, 1_000);
        assert_eq!((striped.first.load(Ordering::Relaxed), striped.sum(|number| number)), (112, 1_112));
    }
}
