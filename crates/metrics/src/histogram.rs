//! [`Histogram`]: counts values in buckets whose width grows with the value, so that every quantile is exact to 6 %.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::striped::Striped;

/// Buckets for each power of two, as a power of two.
const STEPS_LOG2: u32 = 3;
const STEPS: usize = 1 << STEPS_LOG2;
/// Values of this many bits and more share the last bucket: 2^36 µs are 19 hours.
const BITS: u32 = 36;
const BUCKETS: usize = STEPS * (BITS - STEPS_LOG2 + 1) as usize;

/// A histogram that every thread may add to.
#[derive(Debug, Default)]
pub struct Histogram {
    counts: Striped<Counts>,
}

#[derive(Debug)]
struct Counts {
    buckets: [AtomicU64; BUCKETS],
    sum: AtomicU64,
}

impl Default for Counts {
    fn default() -> Self {
        Self { buckets: [const { AtomicU64::new(0) }; BUCKETS], sum: AtomicU64::new(0) }
    }
}

impl Histogram {
    /// Counts a value.
    pub fn record(&self, value: u64) {
        let bucket = bucket_of(value);
        let own = self.counts.add(|counts| &counts.buckets[bucket], 1);
        if value > 0 {
            own.sum.fetch_add(value, Ordering::Relaxed);
        }
    }

    /// The values counted so far.
    #[must_use]
    pub fn distribution(&self) -> Distribution {
        let counts: Vec<u64> = (0..BUCKETS).map(|bucket| self.counts.sum(|counts| &counts.buckets[bucket])).collect();
        Distribution { count: counts.iter().sum(), sum: self.counts.sum(|counts| &counts.sum), counts }
    }
}

/// The values that a [`Histogram`] counted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Distribution {
    counts: Vec<u64>,
    count: u64,
    sum: u64,
}

impl Distribution {
    /// Number of values.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Sum of all values.
    #[must_use]
    pub fn sum(&self) -> u64 {
        self.sum
    }

    /// The values that were added after `earlier`, an older state of the same histogram.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let earlier_at = |i: usize| earlier.counts.get(i).copied().unwrap_or(0);
        let counts: Vec<u64> = self.counts.iter().enumerate().map(|(i, n)| n.saturating_sub(earlier_at(i))).collect();
        Self { count: counts.iter().sum(), sum: self.sum.saturating_sub(earlier.sum), counts }
    }

    /// The values of both distributions.
    #[doc(hidden)]
    #[must_use]
    pub fn plus(&self, other: &Self) -> Self {
        let at = |i: usize| [self, other].iter().filter_map(|of| of.counts.get(i)).sum();
        Self { counts: (0..BUCKETS).map(at).collect(), count: self.count + other.count, sum: self.sum + other.sum }
    }

    /// The value below which the share `quantile` of all values lies; 0 without values.
    #[must_use]
    pub fn quantile(&self, quantile: f64) -> f64 {
        let wanted = (quantile.clamp(0.0, 1.0) * self.count as f64).ceil().max(1.0) as u64;
        let mut seen = 0;
        for (i, n) in self.counts.iter().enumerate() {
            seen += n;
            if seen >= wanted && *n > 0 {
                let (low, high) = bounds_of(i);
                return if high - low <= 1 { low as f64 } else { (low + high) as f64 / 2.0 };
            }
        }
        0.0
    }

    /// Number of values up to `limit`, rounded to the borders of buckets.
    #[must_use]
    pub fn up_to(&self, limit: u64) -> u64 {
        let within = |(i, _): &(usize, &u64)| bounds_of(*i).1 <= limit + 1;
        self.counts.iter().enumerate().take_while(within).map(|(_, n)| n).sum()
    }
}

fn bucket_of(value: u64) -> usize {
    if value < STEPS as u64 {
        return value as usize;
    }
    let exponent = value.ilog2() - STEPS_LOG2;
    let step = (value >> exponent) as usize - STEPS;
    (STEPS * (exponent as usize + 1) + step).min(BUCKETS - 1)
}

/// First value of a bucket, and first value after it.
fn bounds_of(bucket: usize) -> (u64, u64) {
    if bucket < STEPS {
        return (bucket as u64, bucket as u64 + 1);
    }
    let (exponent, step) = (bucket / STEPS - 1, bucket % STEPS);
    let low = ((STEPS + step) as u64) << exponent;
    (low, low + (1 << exponent))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_follow_each_other_without_a_gap() {
        for bucket in 0..BUCKETS - 1 {
            let (low, high) = bounds_of(bucket);
            assert_eq!((bucket_of(low), bucket_of(high - 1), bucket_of(high)), (bucket, bucket, bucket + 1));
        }
        assert_eq!(bucket_of(u64::MAX), BUCKETS - 1);
    }

    #[test]
    fn quantiles_are_close_to_those_of_the_values() {
        let histogram = Histogram::default();
        (1..=10_000).for_each(|value| histogram.record(value));
        let all = histogram.distribution();
        assert_eq!((all.count(), all.sum()), (10_000, 50_005_000));
        for quantile in [0.5, 0.95, 0.99, 0.999] {
            let exact = quantile * 10_000.0;
            assert!((all.quantile(quantile) - exact).abs() / exact < 0.07, "{quantile}: {}", all.quantile(quantile));
        }
        assert_eq!(Distribution::default().quantile(0.99), 0.0);
        assert_eq!((all.up_to(7), all.up_to(0)), (7, 0));
    }

    #[test]
    fn a_difference_has_only_the_later_values() {
        let histogram = Histogram::default();
        histogram.record(5);
        let earlier = histogram.distribution();
        histogram.counts.split();
        histogram.record(7);
        let later = histogram.distribution().since(&earlier);
        assert_eq!((later.count(), later.sum(), later.quantile(0.0)), (1, 7, 7.0));
        assert_eq!(later.plus(&earlier).plus(&Distribution::default()), histogram.distribution());
    }
}
