//! [`FullResponse`]: a complete response, with the delay that the server requests before a retry.

use std::time::{Duration, UNIX_EPOCH};

use hyper::HeaderMap;
use hyper::header::{DATE, RETRY_AFTER};
use ottla_env::time;

/// A longer `Retry-After` is shortened to this, so that one wrong header cannot stop a client for days.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(3600);

/// A complete response.
#[derive(Debug, Clone)]
pub struct FullResponse {
    pub status: u16,
    /// See [`retry_after`].
    pub retry_after: Option<Duration>,
    pub body: Vec<u8>,
}

/// The delay in a `Retry-After` header, which contains seconds or a date (RFC 9110, section 10.2.3).
#[must_use]
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = |name| Some(headers.get(name)?.to_str().ok()?.trim());
    let value = text(RETRY_AFTER).filter(|value| !value.is_empty())?;
    let delay = if value.bytes().all(|byte| byte.is_ascii_digit()) {
        Duration::from_secs(value.parse().unwrap_or(u64::MAX))
    } else {
        // The server's own date makes the result independent of the difference between the two clocks.
        let now = text(DATE).and_then(|date| httpdate::parse_http_date(date).ok());
        let now = now.unwrap_or_else(|| UNIX_EPOCH + Duration::from_millis(time::wall_clock_ms().max(0) as u64));
        httpdate::parse_http_date(value).ok()?.duration_since(now).unwrap_or_default()
    };
    Some(delay.min(MAX_RETRY_AFTER))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_and_dates_are_read_and_limited() {
        for (value, seconds) in [
            ("30", Some(30)),
            ("99999999999999999999999", Some(3600)),
            ("Mon, 04 Jan 2027 12:01:30 GMT", Some(90)),
            ("Mon, 04 Jan 2027 11:00:00 GMT", Some(0)),
            ("-1", None),
            ("", None),
        ] {
            let headers = [(RETRY_AFTER, value), (DATE, "Mon, 04 Jan 2027 12:00:00 GMT")];
            let headers = HeaderMap::from_iter(headers.map(|(name, value)| (name, value.parse().expect("a value"))));
            assert_eq!(retry_after(&headers), seconds.map(Duration::from_secs), "{value}");
        }
    }
}
