//! Rates and throttle times of clients, for each type of quota that the cluster has. Strimzi's rules export none, so
//! the names are those of Confluent's rules.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use ottla_metrics::{Exposition, Kind, Labels};

use super::Omitted;
use crate::quota::{NAME_BYTES_MAX, Quota, QuotaKind, QuotaUsage};

/// Most clients with series of their own, for each type of quota.
const MAX_CLIENTS: usize = 1_000;

/// Each type of quota with the name and the help of its rate, and the name of its throttle time.
const KINDS: [(QuotaKind, &str, &str, &str); 3] = [
    (
        QuotaKind::Produce,
        "kafka_server_produce_byte_rate",
        "Bytes of produce requests per second.",
        "kafka_server_produce_throttle_time",
    ),
    (QuotaKind::Fetch, "kafka_server_fetch_byte_rate", "Bytes fetched per second.", "kafka_server_fetch_throttle_time"),
    (
        QuotaKind::Request,
        "kafka_server_request_request_time",
        "Time of requests, in percent of one thread.",
        "kafka_server_request_throttle_time",
    ),
];

pub(super) fn write(quota: &dyn Quota, omitted: &mut Omitted, out: &mut Exposition) {
    for (kind, rate_name, help, throttle_name) in KINDS {
        let mut all = quota.usage(kind);
        let is_throttled = |usage: &QuotaUsage| usage.throttle_ms > 0.0;
        all.sort_by(|a, b| is_throttled(b).cmp(&is_throttled(a)).then(b.rate.total_cmp(&a.rate)));
        // A client whose quota was just added or removed is listed with and without a limit.
        let mut seen = BTreeSet::new();
        let distinct = all.iter().filter(|usage| seen.insert((&usage.user, &usage.client_id)));
        let fitting = distinct.filter(|usage| usage.user.len().max(usage.client_id.len()) <= NAME_BYTES_MAX);
        let mut shown: Vec<&QuotaUsage> = fitting.collect();
        shown.truncate(MAX_CLIENTS);
        omitted.clients += seen.len() - shown.len();
        let shown: Vec<_> = shown.into_iter().map(|usage| (labels(usage), usage)).collect();
        let mut rates = out.metric(rate_name, Kind::Gauge, help);
        for (labels, usage) in &shown {
            rates.with(labels, usage.rate);
        }
        let mut throttles = out.metric(throttle_name, Kind::Gauge, "Average throttle time in milliseconds.");
        for (labels, usage) in &shown {
            throttles.with(labels, usage.throttle_ms);
        }
    }
}

fn labels(usage: &QuotaUsage) -> Labels {
    let all = [("user", &percent_encoded(&usage.user)), ("client_id", &usage.client_id)];
    let present = all.into_iter().filter(|(_, value)| !value.is_empty());
    present.fold(Labels::default(), |labels, (name, value)| labels.and(name, value))
}

/// A user name as Kafka writes it in metrics.
fn percent_encoded(user: &str) -> String {
    let mut text = String::with_capacity(user.len());
    for byte in user.bytes() {
        if byte.is_ascii_alphanumeric() || b".-_".contains(&byte) {
            text.push(char::from(byte));
        } else {
            // Writing to a string cannot fail.
            let _ = write!(text, "%{byte:02X}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_distinguished_name_is_encoded_as_by_kafka() {
        assert_eq!(percent_encoded("CN=a b,O=*.é-_"), "CN%3Da%20b%2CO%3D%2A.%C3%A9-_");
    }
}
