//! [`ClientQuotas`]: throttles clients by the quotas in the metadata. Kafka classes: `ClientQuotaManager`,
//! `ClientRequestQuotaManager`.
//!
//! Without quotas of a kind, its requests cost the check of a flag.

use std::hash::{BuildHasher, Hash};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use ottla_env::collections::{HashMap, SeededState};
use ottla_env::time;
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::quota::{CONSUMER_BYTE_RATE, IpLimits, PRODUCER_BYTE_RATE, QuotaLimits, REQUEST_PERCENTAGE};
use ottla_metadata::{MetadataDelta, MetadataImage, MetadataPublisher};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};

use super::rate::{Rate, Window};
use super::{Quota, QuotaKind};
use crate::context::ConnectionInfo;

/// Most clients whose rates are known. Above it, clients without recent usage are forgotten, and then any.
const CLIENTS_MAX: usize = 100_000;
/// Number of locks of [`Rates`], so that different clients seldom wait for each other.
const SHARDS: usize = 64;

/// User and client id, of which one may be empty.
type Key = (String, String);

/// The limits of one kind, and the rates of the clients that have one.
#[derive(Debug, Default)]
struct Throttle {
    limits: ArcSwap<QuotaLimits>,
    rates: Rates<Key>,
}

/// Throttles clients that exceed their quotas.
#[derive(Debug)]
pub struct ClientQuotas {
    window: Window,
    has_limits: AtomicBool,
    produce: Throttle,
    fetch: Throttle,
    request: Throttle,
    ip_limits: ArcSwap<IpLimits>,
    connections: Rates<IpAddr>,
}

impl ClientQuotas {
    /// Creates the quotas of a node. They follow the metadata as a publisher.
    #[must_use]
    pub fn new(config: &BrokerConfig) -> Self {
        Self {
            window: Window::of(config),
            has_limits: AtomicBool::new(false),
            produce: Throttle::default(),
            fetch: Throttle::default(),
            request: Throttle::default(),
            ip_limits: ArcSwap::default(),
            connections: Rates::default(),
        }
    }

    fn throttle(&self, kind: QuotaKind) -> &Throttle {
        match kind {
            QuotaKind::Produce => &self.produce,
            QuotaKind::Fetch => &self.fetch,
            QuotaKind::Request => &self.request,
        }
    }

    /// Adds usage of a client and returns its throttle time, if it has a limit.
    fn add(&self, client: &ConnectionInfo, client_id: Option<&str>, kind: QuotaKind, amount: f64) -> f64 {
        let throttle = self.throttle(kind);
        let (user, client_id) = (&*client.principal.name, client_id.unwrap_or_default());
        let Some(limit) = throttle.limits.load().limit(user, client_id) else { return 0.0 };
        let now_ms = time::monotonic_ms();
        let mut rate = throttle.rates.lock(limit.key(user, client_id), self.window, now_ms);
        rate.add(self.window, amount, now_ms);
        rate.throttle_ms(self.window, limit.value, now_ms)
    }
}

/// The rates of clients.
#[derive(Debug)]
struct Rates<K> {
    /// Seeded, so that a client cannot choose ids that fill the shard of another one.
    hasher: SeededState,
    shards: [Mutex<HashMap<K, Rate>>; SHARDS],
}

impl<K> Default for Rates<K> {
    fn default() -> Self {
        Self { hasher: SeededState::default(), shards: std::array::from_fn(|_| Mutex::default()) }
    }
}

impl<K: Eq + Hash> Rates<K> {
    /// Locks the rate of a client. Forgets others if its shard has too many.
    fn lock(&self, key: K, window: Window, now_ms: i64) -> MappedMutexGuard<'_, Rate> {
        // The maps have the same hasher, and use the lowest and the highest bits.
        let mut rates = self.shards[(self.hasher.hash_one(&key) >> 32) as usize % SHARDS].lock();
        if rates.len() >= CLIENTS_MAX / SHARDS {
            rates.retain(|_, rate| !rate.is_idle(window, now_ms));
        }
        if rates.len() >= CLIENTS_MAX / SHARDS {
            rates.clear();
        }
        MutexGuard::map(rates, |rates| rates.entry(key).or_default())
    }
}

/// The unit of a quota: bytes, or percent of a second of thread time.
fn amount_of(kind: QuotaKind, amount: u64) -> f64 {
    match kind {
        QuotaKind::Produce | QuotaKind::Fetch => amount as f64,
        QuotaKind::Request => amount as f64 * 100.0 / 1e9,
    }
}

impl Quota for ClientQuotas {
    fn throttle_ms(&self, client: &ConnectionInfo, client_id: Option<&str>, kind: QuotaKind, amount: u64) -> i32 {
        let throttle_ms = self.add(client, client_id, kind, amount_of(kind, amount));
        let max_ms = match kind {
            QuotaKind::Request => self.window.sample_ms as f64,
            QuotaKind::Produce | QuotaKind::Fetch => f64::from(i32::MAX),
        };
        throttle_ms.min(max_ms) as i32
    }

    fn take_back(&self, client: &ConnectionInfo, client_id: Option<&str>, kind: QuotaKind, amount: u64) {
        self.add(client, client_id, kind, -amount_of(kind, amount));
    }

    fn burst(&self, client: &ConnectionInfo, client_id: Option<&str>, kind: QuotaKind) -> Option<u64> {
        let limits = self.throttle(kind).limits.load();
        let limit = limits.limit(&client.principal.name, client_id.unwrap_or_default())?;
        Some(self.window.burst(limit.value) as u64)
    }

    fn throttle_connection_ms(&self, address: IpAddr) -> i32 {
        let Some(limit) = self.ip_limits.load().limit(address) else { return 0 };
        let now_ms = time::monotonic_ms();
        let mut rate = self.connections.lock(address.to_canonical(), self.window, now_ms);
        rate.add(self.window, 1.0, now_ms);
        let throttle_ms = rate.throttle_ms(self.window, limit, now_ms);
        if throttle_ms > 0.0 {
            // The connection will be closed, so it does not count.
            rate.add(self.window, -1.0, now_ms);
        }
        throttle_ms.min(self.window.sample_ms as f64) as i32
    }

    fn is_unlimited(&self) -> bool {
        !self.has_limits.load(Ordering::Relaxed)
    }
}

impl MetadataPublisher for ClientQuotas {
    fn name(&self) -> &str {
        "client quotas"
    }

    fn publish(&self, delta: &MetadataDelta, image: &Arc<MetadataImage>) {
        let quotas = &image.client_quotas;
        if quotas.is_clone_of(&delta.base().client_quotas) {
            return;
        }
        let kinds = [
            (&self.produce, PRODUCER_BYTE_RATE),
            (&self.fetch, CONSUMER_BYTE_RATE),
            (&self.request, REQUEST_PERCENTAGE),
        ];
        let mut has_limits = false;
        for (throttle, quota) in kinds {
            let limits = QuotaLimits::of(quotas, quota);
            has_limits |= !limits.is_empty();
            throttle.limits.store(Arc::new(limits));
        }
        self.has_limits.store(has_limits, Ordering::Relaxed);
        self.ip_limits.store(Arc::new(IpLimits::of(quotas)));
    }
}
