//! The metrics of HTTP servers, as text for Prometheus.

use ottla_metrics::{Exposition, Kind, Labels};

use crate::budget::Budget;

/// Borders of `ottla_http_request_duration_seconds`, in microseconds.
const BORDERS_US: [u64; 11] =
    [1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 5_000_000];

/// Writes the metrics of servers, each with its name, and then those of their handlers.
pub fn write_metrics(servers: &[(&str, &Budget)], out: &mut Exposition) {
    resources(servers, out);
    requests(servers, out);
    ottla_security::ssl::expiry::write_metric(out);
    for (_, budget) in servers {
        budget.measure_handler(out);
    }
}

fn of_server(name: &str) -> Labels {
    Labels::new(&[("server", &name)])
}

fn resources(servers: &[(&str, &Budget)], out: &mut Exposition) {
    let rows = || servers.iter().flat_map(|(name, budget)| budget.in_use().into_iter().map(move |row| (*name, row)));
    let mut used = out.metric("ottla_http_server_in_use", Kind::Gauge, "Current resource usage of an HTTP server.");
    for (name, row) in rows() {
        used.with(&of_server(name).and("resource", &row.resource), row.used);
    }
    let mut limit = out.metric("ottla_http_server_limit", Kind::Gauge, "Resource limits of an HTTP server.");
    for (name, row) in rows().filter(|(_, row)| row.limit < usize::MAX) {
        limit.with(&of_server(name).and("resource", &row.resource), row.limit);
    }
    let help = "Requests to an HTTP server with an invalid username or password.";
    let mut logins = out.metric("ottla_http_server_failed_logins_total", Kind::Counter, help);
    for (name, budget) in servers {
        logins.with(&of_server(name), budget.failed_logins());
    }
}

fn requests(servers: &[(&str, &Budget)], out: &mut Exposition) {
    let help = "Requests to an HTTP server, by method and status class.";
    let mut requests = out.metric("ottla_http_requests_total", Kind::Counter, help);
    for (name, budget) in servers {
        for (method, status, count) in budget.requests.counts() {
            requests.with(&of_server(name).and("method", &method).and("status", &status), count);
        }
    }
    let help = "Time until an HTTP server starts sending its response.";
    let mut durations = out.metric("ottla_http_request_duration_seconds", Kind::Histogram, help);
    for (name, budget) in servers {
        for (method, times) in budget.requests.times() {
            let labels = of_server(name).and("method", &method);
            for border in BORDERS_US {
                durations.part("_bucket", &labels.and("le", &(border as f64 / 1e6)), times.up_to(border));
            }
            durations.part("_bucket", &labels.and("le", &"+Inf"), times.count());
            durations.part("_sum", &labels, times.sum() as f64 / 1e6).part("_count", &labels, times.count());
        }
    }
}
