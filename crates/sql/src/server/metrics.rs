//! The metrics of the persistent queries.

use ottla_metrics::{Exposition, Kind, Labels};

use super::engine::Engine;
use super::status::SqlFigures;

/// Most queries with metrics of their own.
const MAX_QUERIES: usize = 1_000;

/// Writes what the queries do, and what their state takes.
pub(super) fn write(engine: &Engine, out: &mut Exposition) {
    write_figures(&SqlFigures::of(engine), out);
    let mut queries = engine.queries.totals();
    queries.truncate(MAX_QUERIES);
    let of_query = |id: &String| Labels::new(&[("query", id)]);
    let help = "1 for the current state of a persistent SQL query, as reported by SHOW QUERIES.";
    let mut states = out.metric("ottla_sql_query_state", Kind::Gauge, help);
    for (id, state, _) in &queries {
        states.with(&of_query(id).and("state", state), true);
    }
    let started = || queries.iter().filter_map(|(id, _, totals)| Some((id, (*totals)?)));
    let help = "Rows that a persistent SQL query has processed.";
    let mut rows = out.metric("ottla_sql_query_processed_rows_total", Kind::Counter, help);
    for (id, totals) in started() {
        rows.with(&of_query(id), totals.processed);
    }
    let help = "Threads of a persistent SQL query that have failed. A failed thread is replaced if possible.";
    let mut failed = out.metric("ottla_sql_query_failed_threads_total", Kind::Counter, help);
    for (id, totals) in started() {
        failed.with(&of_query(id), totals.failed_threads);
    }
    let help = "Changelog offsets that a persistent SQL query has yet to read to restore its state on this server.";
    let mut remaining = out.metric("ottla_sql_query_restore_remaining_records", Kind::Gauge, help);
    for (id, tasks) in engine.queries.of_each(|streams| Some(streams.restorations())).iter().take(MAX_QUERIES) {
        remaining.with(&of_query(id), tasks.values().map(|(read, total)| total - read).sum::<i64>());
    }
    let mut windowed = engine.queries.of_each(|streams| Some((streams.event_time()?, streams.record_counts())));
    windowed.truncate(MAX_QUERIES);
    let help = "Records that reached a persistent SQL query on this server after one of their windows had closed.";
    let mut late = out.metric("ottla_sql_query_late_records_total", Kind::Counter, help);
    for (id, (_, counts)) in &windowed {
        late.with(&of_query(id), counts.late);
    }
    let help =
        "Records that a persistent SQL query with windows has read on this server with a timestamp far in the future.";
    let mut future = out.metric("ottla_sql_query_future_records_total", Kind::Counter, help);
    for (id, (_, counts)) in &windowed {
        future.with(&of_query(id), counts.future);
    }
    let help = "The lowest committed watermark of a persistent SQL query, in seconds since the Unix epoch.";
    let mut watermark = out.metric("ottla_sql_query_watermark_timestamp_seconds", Kind::Gauge, help);
    for (id, time_ms) in windowed.iter().filter_map(|(id, (status, _))| Some((id, status.watermark_ms?))) {
        watermark.with(&of_query(id), time_ms / 1000);
    }
}

fn write_figures(figures: &SqlFigures, out: &mut Exposition) {
    let help = "Persistent SQL queries on this server, by the state reported by SHOW QUERIES.";
    let mut queries = out.metric("ottla_sql_queries", Kind::Gauge, help);
    for (state, count) in &figures.queries {
        queries.with(&Labels::new(&[("state", state)]), *count);
    }
    let places = [("disk", figures.disk), ("memory", figures.memory)];
    let mut used = out.metric("ottla_sql_state_bytes", Kind::Gauge, "Size of SQL query state, in bytes.");
    for (place, (bytes, _)) in &places {
        used.with(&Labels::new(&[("place", place)]), *bytes);
    }
    let help = "Maximum size of SQL query state, in bytes.";
    let mut limit = out.metric("ottla_sql_state_limit_bytes", Kind::Gauge, help);
    for (place, (_, most)) in places.iter().filter(|(_, (_, most))| *most < u64::MAX) {
        limit.with(&Labels::new(&[("place", place)]), *most);
    }
}
