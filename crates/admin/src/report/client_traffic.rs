//! The clients of the whole cluster, with their traffic in the last minute. Each of Ottla's brokers reports its own.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::{Admin, Error};
use serde::{Deserialize, Serialize};

use super::incomplete::names;
use super::polling::{ask_each, brokers};

/// The clients of a cluster.
#[derive(Debug, Clone, Default, Serialize)]
#[doc(hidden)]
pub struct ClientTraffic {
    /// Those with the most requests first.
    pub clients: Vec<ClientRow>,
    /// Why clients may be missing.
    pub unknown: Vec<String>,
}

/// A client, or without a client ID the sum of those that a broker had no room for.
#[derive(Debug, Clone, Default, Serialize)]
#[doc(hidden)]
pub struct ClientRow {
    pub client_id: Option<String>,
    pub user: Option<String>,
    pub host: Option<String>,
    pub software: Option<String>,
    pub connections: u64,
    pub brokers: BTreeSet<i32>,
    pub requests_per_s: f64,
    /// Requests in the last minute, by type.
    pub requests: BTreeMap<String, u64>,
    pub bytes_in_per_s: f64,
    pub bytes_out_per_s: f64,
    /// Error codes in the responses of the last minute.
    pub errors: u64,
    pub last_error: Option<String>,
    /// For how long quotas muted its connections in the last minute, summed over them.
    pub throttled_ms: u64,
}

/// A client on one broker.
#[derive(Debug, Deserialize)]
struct Reported {
    client_id: Option<String>,
    user: Option<String>,
    host: Option<String>,
    software: Option<String>,
    connections: u64,
    /// Less than a minute if the broker has just started.
    period_ms: u64,
    requests: BTreeMap<String, u64>,
    bytes_in: u64,
    bytes_out: u64,
    errors: u64,
    last_error: Option<String>,
    throttled_ms: u64,
}

impl ClientRow {
    /// The type of request that it sends most often.
    #[must_use]
    pub fn main_request(&self) -> Option<&str> {
        self.requests.iter().max_by_key(|(_, count)| **count).map(|(name, _)| name.as_str())
    }

    fn add(&mut self, broker: i32, reported: Reported) {
        let per_s = |count: u64| count as f64 * 1_000.0 / reported.period_ms.max(1_000) as f64;
        self.brokers.insert(broker);
        self.connections += reported.connections;
        self.requests_per_s += per_s(reported.requests.values().sum());
        self.bytes_in_per_s += per_s(reported.bytes_in);
        self.bytes_out_per_s += per_s(reported.bytes_out);
        self.errors += reported.errors;
        self.throttled_ms += reported.throttled_ms;
        self.last_error = reported.last_error.or(self.last_error.take());
        reported.requests.into_iter().for_each(|(name, count)| *self.requests.entry(name).or_default() += count);
    }
}

/// Asks every broker.
///
/// # Errors
/// If the user lacks DescribeConfigs on the cluster.
#[doc(hidden)]
pub async fn client_traffic(admin: &Admin) -> Result<ClientTraffic, Error> {
    let active = brokers(admin).await?;
    let ask = |broker| async move {
        match admin.client_traffic(broker).await {
            Err(error) if error.is_retriable() => Err(error),
            outcome => Ok(outcome),
        }
    };
    let (responses, silent) = ask_each(admin, &active, ask).await;
    let (mut rows, mut unsupported) = (BTreeMap::new(), BTreeSet::new());
    for (broker, response) in responses {
        let response = response?;
        unsupported.extend(response.is_none().then_some(broker));
        for text in response.unwrap_or_default() {
            let reported: Reported = serde_json::from_str(&text).map_err(|_| Error::omitted("a part of a client"))?;
            let key = [&reported.client_id, &reported.user, &reported.host, &reported.software].map(Clone::clone);
            let new = |[client_id, user, host, software]: [Option<String>; 4]| ClientRow {
                client_id,
                user,
                host,
                software,
                ..ClientRow::default()
            };
            rows.entry(key).or_insert_with_key(|key| new(key.clone())).add(broker, reported);
        }
    }
    let mut clients: Vec<ClientRow> = rows.into_values().collect();
    clients.sort_by(|a, b| b.requests_per_s.total_cmp(&a.requests_per_s));
    let unknown = [
        names(&silent).map(|names| format!("no response from {names}")),
        names(&unsupported).map(|names| format!("{names} cannot list clients; this is a feature of Ottla")),
    ];
    Ok(ClientTraffic { clients, unknown: unknown.into_iter().flatten().collect() })
}
