//! [`Counter`]: a number that every thread may change.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::striped::Striped;

/// A counter or a gauge.
#[derive(Debug, Default)]
pub struct Counter(Striped<AtomicU64>);

impl Counter {
    /// Adds `n`.
    #[inline]
    pub fn add(&self, n: u64) {
        self.0.add(|number| number, n);
    }

    /// Subtracts `n` from a gauge.
    pub fn sub(&self, n: u64) {
        // Readers begin with the first copy. If they see this subtraction, they also see the additions before it, so a
        // gauge never appears negative.
        self.0.first.fetch_sub(n, Ordering::Release);
    }

    /// Returns the value.
    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.sum(|number| number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gauge_subtracts_what_was_added_to_a_stripe() {
        let gauge = Counter::default();
        gauge.add(1);
        gauge.0.split();
        gauge.add(9);
        gauge.sub(7);
        assert_eq!(gauge.get(), 3);
    }
}
