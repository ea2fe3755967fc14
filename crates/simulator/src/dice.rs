//! Random choices that depend only on the seed and a label, so that removing a part of a plan does not change the rest.

use std::hash::{DefaultHasher, Hash, Hasher};

/// A sequence of random choices.
#[derive(Debug, Clone)]
pub(crate) struct Dice(DefaultHasher);

impl Dice {
    pub(crate) fn new(seed: u64, label: impl Hash) -> Self {
        let mut hasher = DefaultHasher::new();
        (seed, label).hash(&mut hasher);
        Self(hasher)
    }

    pub(crate) fn below(&mut self, limit: u64) -> u64 {
        self.0.write_u8(0);
        self.0.finish() % limit
    }

    pub(crate) fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    pub(crate) fn pick<T: Clone>(&mut self, values: &[T]) -> T {
        values[self.below(values.len() as u64) as usize].clone()
    }

    /// Up to `count` different values, in random order.
    pub(crate) fn sample<T: Clone>(&mut self, values: &[T], count: usize) -> Vec<T> {
        let mut left = values.to_vec();
        (0..count.min(values.len())).map(|_| left.remove(self.below(left.len() as u64) as usize)).collect()
    }
}
