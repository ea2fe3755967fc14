//! Requests, their errors and their times.

use ottla_metrics::{Exposition, Kind, Labels};

use crate::counters::Counters;
use crate::request_times::Stage;

/// Kafka reports each fetch twice: as `Fetch`, and under one of these names, by whether a follower sent it.
const FETCHES: [(&str, bool); 2] = [("FetchConsumer", false), ("FetchFollower", true)];
/// Borders of `ottla_request_duration_seconds`, in microseconds.
const BORDERS_US: [u64; 14] =
    [100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 5_000_000];

/// `repeats_fetches` adds [`FETCHES`], with which a sum over all requests counts each fetch twice.
pub(super) fn write(counters: &Counters, repeats_fetches: bool, now_ms: i64, out: &mut Exposition) {
    let fetches = || FETCHES.into_iter().filter(|_| repeats_fetches);
    let mut requests = out.metric("kafka_network_requestmetrics_requests_total", Kind::Counter, "Requests.");
    for (api, count) in counters.seen() {
        requests.with(&Labels::new(&[("request", &api.name())]), count);
    }
    for (name, is_follower) in fetches() {
        if let Some(times) = counters.times.of_fetches(is_follower, Stage::Total, now_ms) {
            requests.with(&Labels::new(&[("request", &name)]), times.all.count());
        }
    }
    let mut errors =
        out.metric("kafka_network_requestmetrics_errors_total", Kind::Counter, "Errors in responses, by error code.");
    for (api, code, count) in counters.errors_seen() {
        errors.with(&Labels::new(&[("request", &api.name()), ("error", &code.name())]), count);
    }
    for stage in Stage::ALL {
        let mut times = out.metric(
            stage.metric(),
            Kind::Summary,
            "Time in milliseconds; quantiles cover the last one to two minutes.",
        );
        let of_apis = counters.seen().map(|(api, _)| (api.name(), counters.times.of(api, stage, now_ms)));
        let of_fetches =
            fetches().map(|(name, is_follower)| (name, counters.times.of_fetches(is_follower, stage, now_ms)));
        for (name, time) in of_apis.chain(of_fetches) {
            let Some(time) = time else { continue };
            times.milliseconds(&Labels::new(&[("request", &name)]), &time.recent, &time.all);
        }
    }
    histogram(counters, now_ms, out);
}

/// The total times once more as a histogram: unlike quantiles, its buckets can be added up over brokers.
fn histogram(counters: &Counters, now_ms: i64, out: &mut Exposition) {
    let mut durations = out.metric("ottla_request_duration_seconds", Kind::Histogram, "Total time of requests.");
    for (api, _) in counters.seen() {
        let Some(total) = counters.times.of(api, Stage::Total, now_ms) else { continue };
        let labels = Labels::new(&[("request", &api.name())]);
        for border in BORDERS_US {
            durations.part("_bucket", &labels.and("le", &(border as f64 / 1e6)), total.all.up_to(border));
        }
        durations.part("_bucket", &labels.and("le", &"+Inf"), total.all.count());
        durations.part("_sum", &labels, total.all.sum() as f64 / 1e6).part("_count", &labels, total.all.count());
    }
}
