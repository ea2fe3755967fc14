//! [`Recent`]: the counts of a client in the last minute. Pure.

use ottla_protocol::topic_clients::RECENT_MS;

/// Complete intervals in the minute.
const INTERVALS: usize = 4;
const INTERVAL_MS: i64 = RECENT_MS / INTERVALS as i64;

/// `N` counts in intervals. The oldest one contributes the share of it that is still within the minute.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Recent<const N: usize> {
    /// The current interval first.
    counts: [[u64; N]; INTERVALS + 1],
    /// The end of the current interval.
    end_ms: i64,
    last_ms: i64,
}

impl<const N: usize> Recent<N> {
    pub(crate) fn new(now_ms: i64) -> Self {
        Self { counts: [[0; N]; INTERVALS + 1], end_ms: now_ms + INTERVAL_MS, last_ms: now_ms }
    }

    /// The time of the last use.
    pub(crate) fn last_ms(&self) -> i64 {
        self.last_ms
    }

    #[inline]
    pub(crate) fn add(&mut self, counts: [u64; N], now_ms: i64) {
        if now_ms >= self.end_ms {
            self.advance(now_ms);
        }
        self.counts[0].iter_mut().zip(counts).for_each(|(total, count)| *total += count);
        self.last_ms = now_ms;
    }

    #[cold]
    fn advance(&mut self, now_ms: i64) {
        let passed = (now_ms - self.end_ms) / INTERVAL_MS + 1;
        self.end_ms += passed * INTERVAL_MS;
        for _ in 0..passed.min(INTERVALS as i64 + 1) {
            self.counts.rotate_right(1);
            self.counts[0] = [0; N];
        }
    }

    pub(crate) fn totals(mut self, now_ms: i64) -> [u64; N] {
        if now_ms - self.last_ms >= RECENT_MS {
            return [0; N];
        }
        self.add([0; N], now_ms);
        let oldest_share = ((self.end_ms - now_ms) as f64 / INTERVAL_MS as f64).min(1.0);
        let [newer @ .., oldest] = &self.counts;
        let mut totals = oldest.map(|count| (count as f64 * oldest_share).round() as u64);
        for counts in newer {
            totals.iter_mut().zip(counts).for_each(|(total, count)| *total += count);
        }
        totals
    }
}
