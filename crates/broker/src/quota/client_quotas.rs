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
use ottla_metadata::image::ClientQuotasImage;
use ottla_metadata::quota::{
    CLIENT_ID, CONSUMER_BYTE_RATE, IpLimits, Limit, PRODUCER_BYTE_RATE, QuotaLimits, REQUEST_PERCENTAGE, Scope, USER,
};
use ottla_metadata::{MetadataDelta, MetadataImage, MetadataPublisher};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};

use super::rate::Window;
use super::usage::{QuotaUsage, Usage};
use super::{NAME_BYTES_MAX, Quota, QuotaKind};
use crate::context::ConnectionInfo;

/// Most clients whose rates are known. Above it, clients without recent usage are forgotten, and then any.
const CLIENTS_MAX: usize = 100_000;
/// Most clients without a limit whose rates are known. Further ones are not measured.
const UNLIMITED_CLIENTS_MAX: usize = 4_096;
/// Number of locks of [`Rates`], so that different clients seldom wait for each other.
const SHARDS: usize = 64;

/// User and client id, of which one may be empty.
type Key = (String, String);

/// The limits of one kind, and the rates of the clients that have one.
#[derive(Debug, Default)]
struct Throttle {
    limits: ArcSwap<Limits>,
    rates: Rates<Key>,
    /// Only for metrics. They are separate, so that they cannot displace the rate of a client with a limit.
    unlimited: Rates<Key>,
}

#[derive(Debug, Default)]
struct Limits {
    of_clients: QuotaLimits,
    /// Which clients without a limit are measured together; `None` if there are no limits of this kind.
    unlimited_scope: Option<Scope>,
}

impl Limits {
    /// As in Kafka, clients without a limit are measured in the scope of all limits, or by client ID if those differ.
    fn of(quotas: &ClientQuotasImage, quota: &str) -> Self {
        let entities = quotas.iter().filter(|(_, values)| values.contains_key(quota)).map(|(entity, _)| entity);
        let scopes = entities.map(|entity| match (entity.contains_key(USER), entity.contains_key(CLIENT_ID)) {
            (true, true) => Scope::UserAndClient,
            (true, false) => Scope::User,
            (false, _) => Scope::Client,
        });
        let unlimited_scope = scopes.reduce(|a, b| if a == b { a } else { Scope::Client });
        Self { of_clients: QuotaLimits::of(quotas, quota), unlimited_scope }
    }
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
        let limits = throttle.limits.load();
        let Some(limit) = limits.of_clients.limit(user, client_id) else {
            if let Some(scope) = limits.unlimited_scope {
                let key = Limit { value: f64::INFINITY, scope }.key(user, client_id);
                throttle.unlimited.add_if_room(key, self.window, amount);
            }
            return 0.0;
        };
        let now_ms = time::monotonic_ms();
        let mut usage = throttle.rates.lock(limit.key(user, client_id), self.window, now_ms);
        usage.rate.add(self.window, amount, now_ms);
        let max_ms = match kind {
            QuotaKind::Request => self.window.sample_ms as f64,
            QuotaKind::Produce | QuotaKind::Fetch => f64::from(i32::MAX),
        };
        let throttle_ms = usage.rate.throttle_ms(self.window, limit.value, now_ms).min(max_ms);
        // An amount that is taken back belongs to a request that was counted already.
        if throttle_ms > 0.0 && amount.is_sign_positive() {
            usage.throttled(self.window, throttle_ms, now_ms);
        }
        throttle_ms
    }
}

/// The rates of clients.
#[derive(Debug)]
struct Rates<K> {
    /// Seeded, so that a client cannot choose ids that fill the shard of another one.
    hasher: SeededState,
    shards: [Mutex<HashMap<K, Usage>>; SHARDS],
}

impl<K> Default for Rates<K> {
    fn default() -> Self {
        Self { hasher: SeededState::default(), shards: std::array::from_fn(|_| Mutex::default()) }
    }
}

impl<K: Eq + Hash> Rates<K> {
    fn shard(&self, key: &K) -> MutexGuard<'_, HashMap<K, Usage>> {
        // The maps have the same hasher, and use the lowest and the highest bits.
        self.shards[(self.hasher.hash_one(key) >> 32) as usize % SHARDS].lock()
    }

    /// Locks the rate of a client. Forgets others if its shard has too many.
    fn lock(&self, key: K, window: Window, now_ms: i64) -> MappedMutexGuard<'_, Usage> {
        let mut rates = self.shard(&key);
        if rates.len() >= CLIENTS_MAX / SHARDS {
            rates.retain(|_, usage| !usage.rate.is_idle(window, now_ms));
        }
        if rates.len() >= CLIENTS_MAX / SHARDS {
            rates.clear();
        }
        MutexGuard::map(rates, |rates| rates.entry(key).or_default())
    }
}

impl Rates<Key> {
    /// Adds usage of a client without a limit, unless its shard is full of active clients.
    fn add_if_room(&self, key: Key, window: Window, amount: f64) {
        if key.0.len().max(key.1.len()) > NAME_BYTES_MAX {
            return;
        }
        let (now_ms, mut rates) = (time::monotonic_ms(), self.shard(&key));
        if let Some(usage) = rates.get_mut(&key) {
            return usage.rate.add(window, amount, now_ms);
        }
        if rates.len() >= UNLIMITED_CLIENTS_MAX / SHARDS {
            rates.retain(|_, usage| usage.rate.last_ms().is_some_and(|last_ms| now_ms - last_ms < window.length_ms()));
        }
        if rates.len() < UNLIMITED_CLIENTS_MAX / SHARDS {
            rates.entry(key).or_default().rate.add(window, amount, now_ms);
        }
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
        self.add(client, client_id, kind, amount_of(kind, amount)) as i32
    }

    fn take_back(&self, client: &ConnectionInfo, client_id: Option<&str>, kind: QuotaKind, amount: u64) {
        self.add(client, client_id, kind, -amount_of(kind, amount));
    }

    fn burst(&self, client: &ConnectionInfo, client_id: Option<&str>, kind: QuotaKind) -> Option<u64> {
        let limits = self.throttle(kind).limits.load();
        let limit = limits.of_clients.limit(&client.principal.name, client_id.unwrap_or_default())?;
        Some(self.window.burst(limit.value) as u64)
    }

    fn throttle_connection_ms(&self, address: IpAddr) -> i32 {
        let Some(limit) = self.ip_limits.load().limit(address) else { return 0 };
        let now_ms = time::monotonic_ms();
        let rate = &mut self.connections.lock(address.to_canonical(), self.window, now_ms).rate;
        rate.add(self.window, 1.0, now_ms);
        let throttle_ms = rate.throttle_ms(self.window, limit, now_ms);
        if throttle_ms > 0.0 {
            // The connection will be closed, so it does not count.
            rate.add(self.window, -1.0, now_ms);
        }
        throttle_ms.min(self.window.sample_ms as f64) as i32
    }

    fn usage(&self, kind: QuotaKind) -> Vec<QuotaUsage> {
        let (throttle, now_ms, mut all) = (self.throttle(kind), time::monotonic_ms(), Vec::new());
        for shard in throttle.rates.shards.iter().chain(&throttle.unlimited.shards) {
            all.extend(shard.lock().iter().filter_map(|(key, usage)| usage.report(key, self.window, now_ms)));
        }
        all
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
            let limits = Limits::of(quotas, quota);
            has_limits |= !limits.of_clients.is_empty();
            throttle.limits.store(Arc::new(limits));
        }
        self.has_limits.store(has_limits, Ordering::Relaxed);
        self.ip_limits.store(Arc::new(IpLimits::of(quotas)));
    }
}
