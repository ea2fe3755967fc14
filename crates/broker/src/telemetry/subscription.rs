//! [`Subscription`]: what a client should push, from the configs of type CLIENT_METRICS. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ottla_metadata::config::client_metrics::patterns;
use ottla_metadata::image::{ConfigResourceType, ConfigsImage};
use ottla_protocol::Uuid;

/// Without a config that matches.
const DEFAULT_INTERVAL_MS: i32 = 300_000;
/// The metric name that stands for all.
const ALL: &str = "*";

/// What a pattern can match.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Labels<'a> {
    pub(crate) instance_id: Uuid,
    pub(crate) client_id: &'a str,
    pub(crate) software_name: &'a str,
    pub(crate) software_version: &'a str,
    pub(crate) address: IpAddr,
    pub(crate) port: u16,
}

/// The metrics that a client should push, and how often.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Subscription {
    /// Changes with the content.
    pub(crate) id: i32,
    /// Prefixes of metric names, or `*`.
    pub(crate) metrics: Vec<String>,
    pub(crate) interval_ms: i32,
}

impl Subscription {
    /// The union of all configs that match the client, at the shortest of their intervals.
    pub(crate) fn of(labels: &Labels<'_>, configs: &ConfigsImage) -> Self {
        let (mut metrics, mut interval_ms) = (BTreeSet::new(), DEFAULT_INTERVAL_MS);
        let configs = configs.iter().filter(|(resource, _)| resource.kind == ConfigResourceType::ClientMetrics);
        for (_, values) in configs.filter(|(_, values)| matches(labels, values)) {
            metrics.extend(list(values, "metrics"));
            let own = values.get("interval.ms").and_then(|text| text.trim().parse().ok());
            interval_ms = interval_ms.min(own.unwrap_or(DEFAULT_INTERVAL_MS));
        }
        if metrics.contains(ALL) {
            metrics = BTreeSet::from([ALL]);
        }
        let metrics: Vec<String> = metrics.into_iter().map(str::to_owned).collect();
        let content = format!("{metrics:?}{interval_ms}{}", labels.instance_id);
        // FNV-1a, folded to the 32 bits of the field.
        let hash = content
            .bytes()
            .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3));
        Self { id: (hash ^ (hash >> 32)) as i32, metrics, interval_ms }
    }
}

fn list<'v>(values: &'v BTreeMap<String, String>, name: &str) -> impl Iterator<Item = &'v str> {
    values.get(name).into_iter().flat_map(|text| text.split(',')).map(str::trim).filter(|item| !item.is_empty())
}

/// Whether all patterns of `match` match the client.
fn matches(labels: &Labels<'_>, values: &BTreeMap<String, String>) -> bool {
    let Ok(rules) = patterns(values.get("match").map_or("", String::as_str)) else { return false };
    rules.into_iter().all(|(name, text)| {
        let value = match name {
            "client_instance_id" => labels.instance_id.to_string(),
            "client_id" => labels.client_id.to_owned(),
            "client_software_name" => labels.software_name.to_owned(),
            "client_software_version" => labels.software_version.to_owned(),
            "client_source_address" => labels.address.to_string(),
            "client_source_port" => labels.port.to_string(),
            _ => return false,
        };
        ottla_pattern::whole(text).is_ok_and(|pattern| pattern.is_match(&value))
    })
}
