//! The requests, bytes, errors and throttle time of each client in the last minute.
//!
//! ```text
//!   connection ── Meter: atomics ── every few seconds, and when it closes ──> ClientTraffic: bounded, by client
//! ```
//!
//! A request touches only the meter of its connection, so it takes no lock.

mod meter;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_protocol::ErrorCode;
use ottla_protocol::topic_clients::RECENT_MS;
use serde_json::json;

use crate::recent::Recent;
use meter::{BYTES_IN, BYTES_OUT, COUNTS, ERRORS, REQUEST_TYPES, THROTTLED_MS};
pub(crate) use meter::{Client, Meter};

/// Most entries of the table.
const MAX_ENTRIES: usize = 2_048;
/// Entries that remain when a full table is reduced, which spreads the cost of sorting.
const KEPT_ENTRIES: usize = MAX_ENTRIES / 4 * 3;

#[derive(Debug, Clone, Copy)]
struct Entry {
    recent: Recent<COUNTS>,
    last_error: Option<ErrorCode>,
}

/// The counts of all clients. When the table is full, the least active ones are summed by user and host, and then all
/// together. The totals therefore stay complete, and a client that invents IDs is still found.
#[derive(Debug)]
pub(crate) struct ClientTraffic {
    entries: BTreeMap<Arc<Client>, Entry>,
    started_ms: i64,
}

impl Default for ClientTraffic {
    fn default() -> Self {
        Self { entries: BTreeMap::new(), started_ms: ottla_env::time::monotonic_ms() }
    }
}

impl ClientTraffic {
    /// Moves the counts of a connection into the table.
    pub(crate) fn collect(&mut self, meter: &Meter, now_ms: i64) {
        let Some((client, counts, last_error)) = meter.take() else { return };
        self.add(client, counts, last_error, now_ms);
        if self.entries.len() > MAX_ENTRIES {
            self.expire(now_ms);
            self.sum_least_active(Client::without_id, now_ms);
            self.sum_least_active(|_| Client::default(), now_ms);
        }
    }

    fn add(&mut self, client: Arc<Client>, counts: [u64; COUNTS], last_error: Option<ErrorCode>, now_ms: i64) {
        let entry = self.entries.entry(client).or_insert(Entry { recent: Recent::new(now_ms), last_error });
        entry.recent.add(counts, now_ms);
        entry.last_error = last_error.or(entry.last_error);
    }

    /// Forgets the clients without traffic in the last minute.
    pub(crate) fn expire(&mut self, now_ms: i64) {
        self.entries.retain(|_, entry| now_ms - entry.recent.last_ms() < RECENT_MS);
    }

    /// If the table has more than [`KEPT_ENTRIES`], adds its less active half to the entries that `sum` names.
    fn sum_least_active(&mut self, sum: impl Fn(&Client) -> Client, now_ms: i64) {
        if self.entries.len() <= KEPT_ENTRIES {
            return;
        }
        let totals = self.entries.iter().map(|(client, entry)| (Arc::clone(client), entry.recent.totals(now_ms)));
        let mut totals = Vec::from_iter(totals);
        totals.sort_by_key(|(_, counts)| activity(counts));
        totals.truncate(totals.len() / 2);
        let removed = Vec::from_iter(totals.iter().filter_map(|(client, _)| self.entries.remove(client)));
        for ((client, counts), entry) in totals.into_iter().zip(removed) {
            self.add(Arc::new(sum(&client)), counts, entry.last_error, now_ms);
        }
    }

    /// A JSON object for each client. `open` are the meters of the open connections.
    pub(crate) fn describe(&mut self, open: &[Arc<Meter>], now_ms: i64) -> Vec<String> {
        open.iter().filter(|meter| meter.is_authenticated()).for_each(|meter| self.collect(meter, now_ms));
        self.expire(now_ms);
        let mut rows: BTreeMap<Arc<Client>, (Option<&Entry>, usize)> =
            self.entries.iter().map(|(client, entry)| (Arc::clone(client), (Some(entry), 0))).collect();
        // An idle client is listed for its connections, as far as there is room.
        for mut client in open.iter().filter_map(|meter| meter.client()) {
            if rows.len() >= MAX_ENTRIES && !rows.contains_key(&client) {
                client = Arc::new(Some(client.without_id()).filter(|sum| rows.contains_key(sum)).unwrap_or_default());
            }
            rows.entry(client).or_default().1 += 1;
        }
        let period_ms = RECENT_MS.min(now_ms - self.started_ms);
        let row = |(client, (entry, connections)): (Arc<Client>, (Option<&Entry>, usize))| {
            let counts = entry.map_or([0; COUNTS], |entry| entry.recent.totals(now_ms));
            let requests = BTreeMap::from_iter(REQUEST_TYPES.into_iter().zip(counts).filter(|(_, count)| *count > 0));
            let last_error = entry.and_then(|entry| entry.last_error).filter(|_| counts[ERRORS] > 0);
            let row = json!({
                "client_id": client.id,
                "user": client.user,
                "host": client.host,
                "software": client.software,
                "connections": connections,
                "period_ms": period_ms,
                "requests": requests,
                "bytes_in": counts[BYTES_IN],
                "bytes_out": counts[BYTES_OUT],
                "errors": counts[ERRORS],
                "last_error": last_error.map(ErrorCode::name),
                "throttled_ms": counts[THROTTLED_MS],
            });
            row.to_string()
        };
        rows.into_iter().map(row).collect()
    }
}

/// A kibibyte weighs as much as a request, an error, or a millisecond of throttling.
fn activity(counts: &[u64; COUNTS]) -> u64 {
    let bytes = counts[BYTES_IN] + counts[BYTES_OUT];
    counts.iter().sum::<u64>() - bytes + bytes / 1024
}
