//! The average numbers of waiting requests and responses.
//!
//! Each connection has its own queues, so no shared length exists. By Little's law, the average length is the time that
//! all requests have waited, divided by the elapsed time.

use ottla_metrics::{Exposition, Kind};
use parking_lot::Mutex;

use crate::counters::Counters;
use crate::request_times::Stage;

const WINDOW_MS: i64 = 60_000;

const QUEUES: [(Stage, &str, &str); 2] = [
    (Stage::RequestQueue, "kafka_network_requestchannel_requestqueuesize", "Average number of waiting requests."),
    (Stage::ResponseQueue, "kafka_network_requestchannel_responsequeuesize", "Average number of waiting responses."),
];

/// The state of both averages.
#[derive(Debug, Default)]
pub(crate) struct QueueLengths(Mutex<[Average; 2]>);

/// An older and a newer reading of the total waiting time in microseconds, each with its time.
#[derive(Debug, Default)]
struct Average([(i64, u64); 2]);

impl Average {
    /// Covers the last one to two minutes, if it is called at least once a minute.
    fn length(&mut self, now_ms: i64, waited_us: u64) -> f64 {
        let [_, newer] = self.0;
        if now_ms - newer.0 >= WINDOW_MS {
            self.0 = [newer, (now_ms, waited_us)];
        }
        let [(since_ms, before_us), _] = self.0;
        waited_us.saturating_sub(before_us) as f64 / 1_000.0 / (now_ms - since_ms).max(1) as f64
    }
}

pub(super) fn write(counters: &Counters, now_ms: i64, out: &mut Exposition) {
    for ((stage, name, help), average) in QUEUES.into_iter().zip(&mut *counters.queue_lengths.0.lock()) {
        let times = counters.seen().filter_map(|(api, _)| counters.times.of(api, stage, now_ms));
        out.metric(name, Kind::Gauge, help).plain(average.length(now_ms, times.map(|times| times.all.sum()).sum()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_length_follows_the_recent_waiting_time() {
        let mut average = Average::default();
        // Two requests are always waiting during the first minute, and none afterward.
        let lengths = [30, 60, 120, 150].map(|s| average.length(s * 1_000, 2_000_000 * s.min(60).unsigned_abs()));
        assert_eq!(lengths, [2.0, 2.0, 0.0, 0.0]);
    }
}
