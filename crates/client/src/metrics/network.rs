//! Counts the connections and requests of a client.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::Timing;

/// The connections and requests of a client. A connection counts from the end of its handshake, so the initial
/// ApiVersions and SASL requests are not included.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NetworkMetrics {
    /// The `client.id` in the requests.
    pub client_id: String,
    /// Open connections.
    pub connection_count: u64,
    /// Connections that were established.
    pub connection_creation_total: u64,
    /// Connections that were closed, by either side.
    pub connection_close_total: u64,
    /// Attempts to connect that have failed, including failed authentication. Not in Java.
    pub connection_error_total: u64,
    /// Requests that were queued on a connection.
    pub request_total: u64,
    /// Responses that were received.
    pub response_total: u64,
    /// Requests that wait for their response.
    pub requests_in_flight: u64,
    /// Bytes of requests, without the overhead of TLS.
    pub outgoing_byte_total: u64,
    /// Bytes of responses, without the overhead of TLS.
    pub incoming_byte_total: u64,
    /// The time from queueing a request to its response, by the name of the API. `"Produce"` is the Java producer's
    /// `request-latency`; `"Fetch"` and `"OffsetCommit"` are the Java consumer's `fetch-latency` and `commit-latency`.
    pub request_latency: BTreeMap<&'static str, Timing>,
    /// The brokers with an open connection, by `host:port`. An entry is removed when its last connection closes.
    pub brokers: BTreeMap<Arc<str>, BrokerMetrics>,
}

impl NetworkMetrics {
    pub(super) fn responses_to(&self, api: &str) -> u64 {
        self.request_latency.get(api).map_or(0, |latency| latency.count)
    }
}

/// The traffic with one broker, as in the Java client's `node-metrics`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BrokerMetrics {
    /// Open connections. Not in Java.
    pub connection_count: u64,
    /// Requests that were queued on a connection.
    pub request_total: u64,
    /// Bytes of requests.
    pub outgoing_byte_total: u64,
    /// Bytes of responses.
    pub incoming_byte_total: u64,
    /// The time from queueing a request to its response, including the time for which the broker delays a fetch.
    pub request_latency: Timing,
}

/// The counters that all connections of a client share.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Traffic(Mutex<NetworkMetrics>);

impl Traffic {
    pub(crate) fn new(client_id: &str) -> Self {
        Self(Mutex::new(NetworkMetrics { client_id: client_id.to_owned(), ..NetworkMetrics::default() }))
    }

    /// The current values.
    #[must_use]
    pub fn snapshot(&self) -> NetworkMetrics {
        self.0.lock().clone()
    }

    pub(crate) fn connection_failed(&self) {
        self.0.lock().connection_error_total += 1;
    }
}

/// Counts the traffic of one connection, which counts as open until this is dropped.
pub(crate) struct ConnectionMeter {
    traffic: Arc<Traffic>,
    address: Arc<str>,
    in_flight: u64,
}

impl ConnectionMeter {
    pub(crate) fn open(traffic: Arc<Traffic>, address: Arc<str>) -> Self {
        {
            let mut all = traffic.0.lock();
            all.connection_count += 1;
            all.connection_creation_total += 1;
            all.brokers.entry(Arc::clone(&address)).or_default().connection_count += 1;
        }
        Self { traffic, address, in_flight: 0 }
    }

    pub(crate) fn request(&mut self, bytes: usize, has_response: bool) {
        self.in_flight += u64::from(has_response);
        let mut all = self.traffic.0.lock();
        all.request_total += 1;
        all.requests_in_flight += u64::from(has_response);
        all.outgoing_byte_total += bytes as u64;
        if let Some(broker) = all.brokers.get_mut(&self.address) {
            broker.request_total += 1;
            broker.outgoing_byte_total += bytes as u64;
        }
    }

    pub(crate) fn response(&mut self, api: &'static str, bytes: usize, latency: Duration) {
        // A request may have been queued before this meter existed.
        let Some(in_flight) = self.in_flight.checked_sub(1) else { return };
        self.in_flight = in_flight;
        let mut all = self.traffic.0.lock();
        all.response_total += 1;
        all.requests_in_flight -= 1;
        all.incoming_byte_total += bytes as u64;
        all.request_latency.entry(api).or_default().record(latency);
        if let Some(broker) = all.brokers.get_mut(&self.address) {
            broker.incoming_byte_total += bytes as u64;
            broker.request_latency.record(latency);
        }
    }
}

impl Drop for ConnectionMeter {
    fn drop(&mut self) {
        let mut all = self.traffic.0.lock();
        all.connection_count -= 1;
        all.connection_close_total += 1;
        all.requests_in_flight -= self.in_flight;
        if let Some(broker) = all.brokers.get_mut(&self.address) {
            broker.connection_count -= 1;
            if broker.connection_count == 0 {
                all.brokers.remove(&self.address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(traffic: &Arc<Traffic>, address: &str) -> ConnectionMeter {
        ConnectionMeter::open(Arc::clone(traffic), address.into())
    }

    #[test]
    fn a_closed_connection_has_no_requests_in_flight() {
        let traffic = Arc::new(Traffic::new("c"));
        let (mut first, mut second) = (open(&traffic, "a:1"), open(&traffic, "a:1"));
        first.request(10, true);
        first.request(20, true);
        first.request(30, false);
        second.request(40, true);
        first.response("Fetch", 7, Duration::from_millis(3));
        assert_eq!(traffic.snapshot().requests_in_flight, 2);
        drop(first);
        let all = traffic.snapshot();
        assert_eq!((all.request_total, all.response_total, all.requests_in_flight), (4, 1, 1));
        assert_eq!((all.outgoing_byte_total, all.incoming_byte_total), (100, 7));
        assert_eq!(all.brokers["a:1"].connection_count, 1);
        assert_eq!(all.brokers["a:1"].request_latency, all.request_latency["Fetch"]);
    }

    #[test]
    fn only_brokers_with_a_connection_are_listed() {
        let traffic = Arc::new(Traffic::new("c"));
        for port in 0..1000 {
            let _meter = open(&traffic, &format!("a:{port}"));
            assert_eq!(traffic.snapshot().brokers.len(), 1);
        }
        let all = traffic.snapshot();
        assert!(all.brokers.is_empty());
        assert_eq!((all.connection_count, all.connection_creation_total, all.connection_close_total), (0, 1000, 1000));
    }
}
