//! Counters of the broker: requests per API, errors per API and code, bytes and records in and out, connections.
//!
//! Every counter exists from the start: counting is one relaxed atomic addition, without a lock.
//! [`metrics`](crate::metrics) has their names.

use std::sync::atomic::{AtomicU64, Ordering};

pub use ottla_metrics::Counter;
use ottla_protocol::ErrorCode;
use ottla_protocol::api::ApiKey;

use crate::metrics::queues::QueueLengths;
use crate::request_times::{API_SLOTS, RequestTimes, api_slot};

/// Error codes of Kafka 4.4 range from -1 to 133. The table for all APIs takes 160 KiB.
const ERROR_SLOTS: usize = 160;

/// All counters of one broker.
#[derive(Debug)]
pub struct Counters {
    requests: Box<[Counter]>,
    /// [`ERROR_SLOTS`] for each API. A [`Counter`] would take three times the memory.
    errors: Box<[AtomicU64]>,
    /// Times of requests.
    pub times: RequestTimes,
    pub(crate) queue_lengths: QueueLengths,
    /// Bytes of records that producers wrote.
    pub bytes_in: Counter,
    /// Bytes of records that consumers fetched.
    pub bytes_out: Counter,
    /// Bytes of records that followers fetched.
    pub replication_bytes_out: Counter,
    /// Records that producers wrote.
    pub messages_in: Counter,
    /// Produce requests with an error.
    pub failed_produce_requests: Counter,
    /// Fetch requests that were refused as a whole, and reads that found damaged records.
    pub failed_fetch_requests: Counter,
    /// Open connections, a gauge.
    pub connections: Counter,
    /// Connections closed after an invalid request.
    pub refused_requests: Counter,
    /// `kafka_server_socket_server_metrics_successful_authentication_total`.
    pub successful_authentications: Counter,
    /// `kafka_server_socket_server_metrics_failed_authentication_total`.
    pub failed_authentications: Counter,
}

impl Default for Counters {
    fn default() -> Self {
        Self {
            requests: (0..API_SLOTS).map(|_| Counter::default()).collect(),
            errors: (0..API_SLOTS * ERROR_SLOTS).map(|_| AtomicU64::new(0)).collect(),
            times: RequestTimes::default(),
            queue_lengths: QueueLengths::default(),
            bytes_in: Counter::default(),
            bytes_out: Counter::default(),
            replication_bytes_out: Counter::default(),
            messages_in: Counter::default(),
            failed_produce_requests: Counter::default(),
            failed_fetch_requests: Counter::default(),
            connections: Counter::default(),
            refused_requests: Counter::default(),
            successful_authentications: Counter::default(),
            failed_authentications: Counter::default(),
        }
    }
}

impl Counters {
    /// Counts a request.
    pub fn request(&self, api: ApiKey) {
        if let Some(slot) = api_slot(api).and_then(|i| self.requests.get(i)) {
            slot.add(1);
        }
    }

    /// Counts an error of a response.
    pub fn error(&self, api: ApiKey, code: ErrorCode) {
        if !code.is_none()
            && let Some(slot) = error_slot(api, code).and_then(|i| self.errors.get(i))
        {
            slot.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Number of requests of an API.
    #[must_use]
    pub fn requests(&self, api: ApiKey) -> u64 {
        api_slot(api).and_then(|i| self.requests.get(i)).map_or(0, Counter::get)
    }

    /// Number of responses of an API with an error code.
    #[must_use]
    pub fn errors(&self, api: ApiKey, code: ErrorCode) -> u64 {
        error_slot(api, code).and_then(|i| self.errors.get(i)).map_or(0, |slot| slot.load(Ordering::Relaxed))
    }

    /// APIs with at least one request.
    pub fn seen(&self) -> impl Iterator<Item = (ApiKey, u64)> {
        apis().map(|api| (api, self.requests(api))).filter(|(_, requests)| *requests > 0)
    }

    /// Errors with at least one response.
    pub fn errors_seen(&self) -> impl Iterator<Item = (ApiKey, ErrorCode, u64)> {
        let codes = || (0..ERROR_SLOTS).filter_map(|slot| ErrorCode::from_code(i16::try_from(slot).ok()? - 1));
        let all = apis().flat_map(move |api| codes().map(move |code| (api, code)));
        all.map(|(api, code)| (api, code, self.errors(api, code))).filter(|(_, _, responses)| *responses > 0)
    }
}

fn apis() -> impl Iterator<Item = ApiKey> {
    (0..API_SLOTS).filter_map(|slot| ApiKey::from_code(i16::try_from(slot).ok()?))
}

fn error_slot(api: ApiKey, code: ErrorCode) -> Option<usize> {
    let code = usize::try_from(code.code() + 1).ok().filter(|slot| *slot < ERROR_SLOTS)?;
    Some(api_slot(api)? * ERROR_SLOTS + code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_counted_is_listed() {
        let counters = Counters::default();
        counters.request(ApiKey::Produce);
        counters.request(ApiKey::Produce);
        counters.error(ApiKey::Produce, ErrorCode::NotLeaderOrFollower);
        counters.error(ApiKey::Produce, ErrorCode::None);
        counters.error(ApiKey::Fetch, ErrorCode::NotLeaderOrFollower);
        counters.error(ApiKey::Fetch, ErrorCode::NotLeaderOrFollower);
        counters.error(ApiKey::Fetch, ErrorCode::UnknownServerError);
        assert_eq!(counters.seen().collect::<Vec<_>>(), [(ApiKey::Produce, 2)]);
        assert_eq!(
            counters.errors_seen().collect::<Vec<_>>(),
            [
                (ApiKey::Produce, ErrorCode::NotLeaderOrFollower, 1),
                (ApiKey::Fetch, ErrorCode::UnknownServerError, 1),
                (ApiKey::Fetch, ErrorCode::NotLeaderOrFollower, 2),
            ]
        );
    }

    /// Every API and error code of the protocol has a counter that no other pair shares.
    #[test]
    fn every_api_and_code_has_a_slot_of_its_own() {
        let counters = Counters::default();
        let codes = || (-1..i16::MAX).filter_map(ErrorCode::from_code).filter(|code| !code.is_none());
        let apis = || (0..i16::MAX).filter_map(ApiKey::from_code);
        for (api, code) in apis().flat_map(|api| codes().map(move |code| (api, code))) {
            assert_eq!(counters.errors(api, code), 0, "{} {}", api.name(), code.name());
            counters.error(api, code);
            assert_eq!(counters.errors(api, code), 1, "{} {}", api.name(), code.name());
        }
    }
}
