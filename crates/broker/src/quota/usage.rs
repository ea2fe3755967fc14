//! [`Usage`]: the rate of a client and its recent throttle times, for metrics.

use super::rate::{Rate, Window};

/// Time after its last request for which a client is still reported, as in Kafka.
const REPORTED_MS: i64 = 3_600_000;

/// What the clients that share a quota have used of it.
#[derive(Debug, Default)]
pub(super) struct Usage {
    pub(super) rate: Rate,
    /// The sum and the number of throttle times. Most clients are never throttled.
    throttles: Option<Box<(Rate, Rate)>>,
}

/// The current values of a [`Usage`].
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub struct QuotaUsage {
    /// Empty if all users share the quota.
    pub(crate) user: String,
    /// Empty if all client IDs share the quota.
    pub(crate) client_id: String,
    /// Bytes per second, or percent of a thread.
    pub(crate) rate: f64,
    /// Average throttle time of the throttled requests; NaN if no request was throttled.
    pub(crate) throttle_ms: f64,
}

impl Usage {
    pub(super) fn throttled(&mut self, window: Window, throttle_ms: f64, now_ms: i64) {
        let (sum, count) = &mut **self.throttles.get_or_insert_default();
        sum.add(window, throttle_ms, now_ms);
        count.add(window, 1.0, now_ms);
    }

    /// Returns `None` if the client has been idle for too long.
    pub(super) fn report(
        &self,
        (user, client_id): &(String, String),
        window: Window,
        now_ms: i64,
    ) -> Option<QuotaUsage> {
        self.rate.last_ms().filter(|last_ms| now_ms - last_ms < REPORTED_MS)?;
        let average = |(sum, count): &(Rate, Rate)| sum.per_second(window, now_ms) / count.per_second(window, now_ms);
        Some(QuotaUsage {
            user: user.clone(),
            client_id: client_id.clone(),
            rate: self.rate.per_second(window, now_ms).max(0.0),
            throttle_ms: self.throttles.as_deref().map_or(f64::NAN, average),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_reported_for_an_hour_with_its_average_throttle_time() {
        let (window, key) = (Window { samples: 11, sample_ms: 1_000 }, ("alice".to_owned(), String::new()));
        let mut usage = Usage::default();
        usage.rate.add(window, 5_000.0, 0);
        usage.throttled(window, 100.0, 0);
        usage.throttled(window, 300.0, 2_000);
        let values = |now_ms| usage.report(&key, window, now_ms).map(|usage| (usage.rate, usage.throttle_ms));
        assert_eq!(values(2_000), Some((500.0, 200.0)));
        assert_eq!(values(REPORTED_MS - 1).map(|(rate, _)| rate), Some(0.0));
        assert_eq!(values(REPORTED_MS), None);
    }
}
