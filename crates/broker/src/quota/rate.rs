//! [`Rate`]: the rate of a client over the last samples, computed as Kafka does (`Rate`, `SampledStat`).
//!
//! ```text
//!   |─ 1 s ─|─ 1 s ─| ... |─ now     the sum of the samples, by the time since the oldest one began
//! ```
//!
//! Missing samples count as seconds without usage, so a client may burst at first.

use ottla_metadata::config::BrokerConfig;

/// Number and length of the samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Window {
    /// `quota.window.num`.
    pub(crate) samples: i64,
    /// `quota.window.size.seconds`, in milliseconds.
    pub(crate) sample_ms: i64,
}

impl Window {
    /// The window of client quotas.
    pub(crate) fn of(config: &BrokerConfig) -> Self {
        Self { samples: config.quota_window_num, sample_ms: config.quota_window_size_seconds.saturating_mul(1000) }
    }

    /// Time after which usage is forgotten.
    pub(crate) fn length_ms(self) -> i64 {
        self.samples.saturating_mul(self.sample_ms)
    }

    /// The largest amount that a client can use at once without being throttled.
    pub(crate) fn burst(self, limit: f64) -> f64 {
        limit * (self.samples - 1) as f64 * self.sample_ms as f64 / 1000.0
    }
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    began_ms: i64,
    last_ms: i64,
    amount: f64,
}

/// The rate of a client.
#[derive(Debug, Default)]
pub(crate) struct Rate {
    samples: Vec<Sample>,
    current: usize,
}

impl Rate {
    /// Adds usage. A negative amount takes back an earlier one.
    pub(crate) fn add(&mut self, window: Window, amount: f64, now_ms: i64) {
        let fresh = Sample { began_ms: now_ms, last_ms: now_ms, amount: 0.0 };
        let is_over = self.samples.get(self.current).is_none_or(|s| now_ms - s.began_ms >= window.sample_ms);
        if is_over && !self.samples.is_empty() {
            // One sample more than the window has: the oldest one may still overlap it.
            self.current = (self.current + 1) % (usize::try_from(window.samples).unwrap_or(1) + 1);
        }
        if is_over {
            match self.samples.get_mut(self.current) {
                Some(oldest) => *oldest = fresh,
                None => self.samples.push(fresh),
            }
        }
        if let Some(sample) = self.samples.get_mut(self.current) {
            sample.amount += amount;
            sample.last_ms = now_ms;
        }
    }

    /// The time until the rate is within the limit again, if the client uses nothing more; 0 if it is within the limit.
    pub(crate) fn throttle_ms(&mut self, window: Window, limit: f64, now_ms: i64) -> f64 {
        for sample in &mut self.samples {
            if now_ms - sample.last_ms >= window.length_ms() {
                *sample = Sample { began_ms: now_ms, last_ms: now_ms, amount: 0.0 };
            }
        }
        let (rate, elapsed_ms) = self.measure(window, now_ms);
        if rate > limit { ((rate - limit) / limit * elapsed_ms).round() } else { 0.0 }
    }

    /// The amount per second.
    pub(crate) fn per_second(&self, window: Window, now_ms: i64) -> f64 {
        self.measure(window, now_ms).0
    }

    /// The amount per second, and the milliseconds over which it is averaged.
    fn measure(&self, window: Window, now_ms: i64) -> (f64, f64) {
        let current = self.samples.iter().filter(|sample| now_ms - sample.last_ms < window.length_ms());
        let (began_ms, amount) = current.fold((now_ms, 0.0), |(ms, sum), s| (ms.min(s.began_ms), sum + s.amount));
        let elapsed_ms = now_ms - began_ms;
        let missing = (window.samples - 1 - elapsed_ms / window.sample_ms).max(0);
        let elapsed_ms = (elapsed_ms + missing * window.sample_ms).max(1) as f64;
        (amount * 1000.0 / elapsed_ms, elapsed_ms)
    }

    /// When usage was last added.
    pub(crate) fn last_ms(&self) -> Option<i64> {
        self.samples.get(self.current).map(|sample| sample.last_ms)
    }

    /// Whether the rate equals that of a new client.
    pub(crate) fn is_idle(&self, window: Window, now_ms: i64) -> bool {
        self.samples.iter().all(|sample| now_ms - sample.last_ms >= window.length_ms())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Window = Window { samples: 11, sample_ms: 1000 };

    #[test]
    fn a_client_waits_until_its_average_is_within_the_limit() {
        let mut rate = Rate::default();
        rate.add(WINDOW, 5_000.0, 0);
        assert_eq!(rate.throttle_ms(WINDOW, 500.0, 0), 0.0, "ten seconds' worth at once");
        rate.add(WINDOW, 1_000.0, 0);
        assert_eq!(rate.throttle_ms(WINDOW, 500.0, 0), 2_000.0, "6,000 in 10 s are 600 per second");
        assert_eq!(rate.throttle_ms(WINDOW, 500.0, 1_500), 1_500.0);
        rate.add(WINDOW, -1_000.0, 1_500);
        assert_eq!(rate.throttle_ms(WINDOW, 500.0, 1_500), 0.0, "taken back");
    }

    #[test]
    fn a_steady_client_below_its_limit_is_never_throttled() {
        let mut rate = Rate::default();
        for now_ms in (0..60_000).step_by(100) {
            rate.add(WINDOW, 49.0, now_ms);
            assert_eq!(rate.throttle_ms(WINDOW, 500.0, now_ms), 0.0, "{now_ms}");
        }
        rate.add(WINDOW, 600.0, 60_000);
        assert!(rate.throttle_ms(WINDOW, 500.0, 60_000) > 0.0);
    }

    #[test]
    fn usage_is_forgotten_after_the_window() {
        let mut rate = Rate::default();
        rate.add(WINDOW, 1e9, 0);
        assert!(!rate.is_idle(WINDOW, 10_999) && rate.throttle_ms(WINDOW, 500.0, 10_999) > 0.0);
        assert!(rate.is_idle(WINDOW, 11_000));
        assert_eq!(rate.throttle_ms(WINDOW, 500.0, 11_000), 0.0);
    }
}
