//! How the sinks that use HTTP classify a status, and wait before they send a request again.

use std::fmt::Display;
use std::time::Duration;

use ottla_connect_api::{DataError, Health};
use ottla_env::time;
use ottla_http::FullResponse;

use crate::database::server_error;

/// Classifies an error response by its status, which alone is no evidence about a record.
pub(crate) fn http_error(response: &FullResponse, cause: impl Display) -> DataError {
    // RFC 9110 defines status 413 as temporary if the response has Retry-After.
    let is_retriable = matches!((response.status, response.retry_after), (408 | 425 | 429 | 500.., _) | (413, Some(_)));
    server_error(is_retriable, cause).with_retry_after(response.retry_after)
}

/// Waits before the next attempt. `backoffs` has a delay for each remaining retry.
///
/// # Errors
/// If the error is not retriable, or no retry remains. The wait for `Retry-After` precedes the error too, because the
/// worker restarts a failed task.
pub(crate) async fn wait(
    health: &Health,
    error: DataError,
    backoffs: &mut impl Iterator<Item = Duration>,
) -> Result<(), DataError> {
    let Some(backoff) = error.is_retriable().then(|| backoffs.next()).flatten() else {
        return Err(obey_retry_after(health, error).await);
    };
    pause(health, &error, error.delay(backoff)).await;
    Ok(())
}

/// Waits for as long as the server has requested, and returns the error without that request.
pub(crate) async fn obey_retry_after(health: &Health, error: DataError) -> DataError {
    if let Some(delay) = error.retry_after.filter(|_| !error.is_invalid_record()) {
        pause(health, &error, delay).await;
    }
    error.with_retry_after(None)
}

async fn pause(health: &Health, error: &DataError, delay: Duration) {
    health.blocked(error);
    tracing::warn!(%error, delay_ms = delay.as_millis(), "retrying a request after a delay");
    time::sleep(delay).await;
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use ottla_env::task::Runtime;

    use super::*;

    #[test]
    fn retry_after_is_obeyed_and_reported_even_without_a_remaining_retry() {
        Runtime::new(1).unwrap().block_on(async {
            for (status, retries) in [(429, 1), (503, 0), (403, 1)] {
                let response = FullResponse { status, retry_after: Some(Duration::from_secs(3600)), body: Vec::new() };
                let (health, mut backoffs) = (Health::default(), std::iter::repeat_n(Duration::ZERO, retries));
                assert_eq!(wait(&health, http_error(&response, "busy"), &mut backoffs).now_or_never(), None);
                assert_eq!(health.outage().unwrap().1, "busy");
            }
        });
    }
}
