//! [`RetryPolicy`]: which requests to an object store are retried, and for how long.
//!
//! The transient errors and the backoff are those of the standard retry mode of the AWS SDKs. The default limit is a
//! time instead of three attempts, because a store that throttles requests needs time to scale.

use std::time::Duration;

use object_store::RetryConfig;
use ottla_env::{backoff, random};

use crate::HttpOptions;

const TIMEOUT: Duration = Duration::from_mins(3);
const FIRST_BACKOFF_MS: i64 = 100;
const MAX_BACKOFF_MS: i64 = 20_000;
/// These take a few seconds, so that a wrong endpoint is reported soon.
const MAX_CONNECTION_RETRIES: u32 = 10;
/// Transient errors that have status 400 or 409.
const TRANSIENT_CODES: [&str; 7] = [
    "ConditionalRequestConflict",
    "OperationAborted",
    "PriorRequestNotComplete",
    "RequestLimitExceeded",
    "RequestTimeout",
    "SlowDown",
    "Throttl",
];

#[derive(Debug, Clone, Copy)]
pub(crate) struct RetryPolicy {
    pub(crate) timeout: Duration,
    pub(crate) max_attempts: u32,
}

impl RetryPolicy {
    pub(crate) fn new(options: &HttpOptions) -> Self {
        Self { timeout: options.retry_timeout.unwrap_or(TIMEOUT), max_attempts: u32::MAX }
    }

    /// The crate `object_store` retries after connection errors, because it knows which requests are idempotent.
    pub(crate) fn for_connections(self) -> RetryConfig {
        let max_retries = (self.max_attempts - 1).min(MAX_CONNECTION_RETRIES) as usize;
        RetryConfig { max_retries, retry_timeout: self.timeout, ..RetryConfig::default() }
    }

    /// The delay after so many failed attempts, with full jitter. It is at least the one that the store has
    /// `requested` with `Retry-After`. `None` if no attempt is left in time.
    pub(crate) fn backoff(self, attempts: u32, elapsed: Duration, requested: Duration) -> Option<Duration> {
        let left =
            self.timeout.checked_sub(elapsed).filter(|left| requested < *left && attempts < self.max_attempts)?;
        let longest_ms = backoff::doubled_ms(FIRST_BACKOFF_MS, attempts.saturating_sub(1), MAX_BACKOFF_MS);
        Some(Duration::from_millis(1 + random::below(longest_ms.unsigned_abs())).clamp(requested, left))
    }
}

/// Whether the same request may succeed after this error response.
pub(crate) fn is_transient(status: u16, body: &str) -> bool {
    let code = body.split_once("<Code>").and_then(|(_, rest)| rest.split('<').next()).unwrap_or_default();
    matches!(status, 408 | 429 | 500 | 502..=504 | 509) || TRANSIENT_CODES.iter().any(|known| code.contains(known))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_time_limits_retries_by_default() {
        let policy = RetryPolicy::new(&HttpOptions::default());
        assert!(policy.backoff(1_000, Duration::ZERO, Duration::ZERO).unwrap() <= Duration::from_secs(20));
        assert!(policy.backoff(1_000, Duration::from_secs(179), Duration::ZERO).unwrap() <= Duration::from_secs(1));
        assert_eq!(policy.backoff(1, Duration::from_secs(180), Duration::ZERO), None);
    }

    #[test]
    fn no_request_precedes_the_end_of_retry_after() {
        let (policy, requested) = (RetryPolicy::new(&HttpOptions::default()), Duration::from_secs(30));
        assert_eq!(policy.backoff(1, Duration::ZERO, requested), Some(requested));
        assert_eq!(policy.backoff(1, Duration::from_secs(160), requested), None);
    }
}
