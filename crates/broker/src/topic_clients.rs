//! [`TopicClients`]: the clients that have recently written or read each topic on this broker.
//!
//! The table is in memory and bounded. When it is full, the topic with the most clients loses entries first, and within
//! it the user and host with the most client IDs. A client that invents IDs therefore displaces only its own entries.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::hash::BuildHasher as _;
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use hashbrown::HashTable;
use ottla_env::collections::SeededState;
use ottla_protocol::Uuid;
use ottla_protocol::topic_clients::{self as field, Client};
use parking_lot::Mutex;

use crate::context::{ConnectionInfo, RequestContext};
use crate::recent::Recent;
use crate::security::Principal;

/// Parts of the table with their own locks. A topic belongs to one.
const SHARDS: usize = 8;
/// Most entries in a shard.
const MAX_ENTRIES: usize = 2_048;
/// Entries that are removed from a full shard at once, which spreads the cost of sorting.
const EVICTED: usize = MAX_ENTRIES / 8;
/// Slots of [`Shard::hints`].
const HINTS: usize = 2_048;
/// How long an entry is kept after its last use.
const PERIOD_MS: i64 = 7 * 24 * 3_600_000;
/// Longer client IDs are truncated.
pub(crate) const MAX_CLIENT_ID_BYTES: usize = 200;
/// Longer names and versions of client libraries are truncated.
pub(crate) const MAX_SOFTWARE_BYTES: usize = 50;

/// Whether a client writes or reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    Writer,
    Reader,
}

/// Who sent a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Identity<'a> {
    /// Truncated.
    client_id: &'a [u8],
    connection: &'a Arc<ConnectionInfo>,
}

impl<'a> Identity<'a> {
    #[inline]
    pub(crate) fn of(cx: &'a RequestContext) -> Self {
        Self::new(cx.client_id.clone().and_then(|range| cx.frame.get(range)).unwrap_or_default(), &cx.connection)
    }

    #[inline]
    fn new(client_id: &'a [u8], connection: &'a Arc<ConnectionInfo>) -> Self {
        Self { client_id: truncated(client_id, MAX_CLIENT_ID_BYTES), connection }
    }

    /// The name and version of the library, truncated.
    fn software(&self) -> [&'a [u8]; 2] {
        let (name, version) = self.connection.software();
        [name, version].map(|text| truncated(text.as_bytes(), MAX_SOFTWARE_BYTES))
    }
}

#[inline]
pub(crate) fn truncated(text: &[u8], max: usize) -> &[u8] {
    text.get(..max).unwrap_or(text)
}

/// One request of a client for one topic.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Use {
    pub(crate) topic: Uuid,
    pub(crate) role: Role,
    pub(crate) records: u64,
    pub(crate) bytes: u64,
}

#[derive(Debug)]
struct Entry {
    hash: u64,
    topic: Uuid,
    role: Role,
    client_id: Box<[u8]>,
    user: Principal,
    host: IpAddr,
    software: [Box<[u8]>; 2],
    /// The last connection. It has this user, host and software, and keeps another one from getting its address.
    connection: Weak<ConnectionInfo>,
    first_ms: i64,
    /// Records and bytes.
    recent: Recent<2>,
}

#[derive(Debug, Default)]
struct Shard {
    entries: Vec<Entry>,
    /// Positions in `entries`, by their hash.
    index: HashTable<usize>,
    /// The position that a connection and a topic last had, which saves most requests the hash. It may be wrong.
    hints: Vec<u16>,
    /// By topic, the last use by a client that was evicted.
    omitted_ms: BTreeMap<Uuid, i64>,
    /// Uses before this time may be missing without an entry in `omitted_ms`.
    complete_since_ms: i64,
}

/// The writers and readers of all topics. Times are monotonic.
pub(crate) struct TopicClients {
    shards: [Mutex<Shard>; SHARDS],
    topic_exists: Box<TopicExists>,
}

type TopicExists = dyn Fn(Uuid) -> bool + Send + Sync;

impl std::fmt::Debug for TopicClients {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TopicClients").finish_non_exhaustive()
    }
}

impl TopicClients {
    pub(crate) fn new(now_ms: i64, topic_exists: impl Fn(Uuid) -> bool + Send + Sync + 'static) -> Self {
        let shard = |_| Mutex::new(Shard { complete_since_ms: now_ms, ..Shard::default() });
        Self { shards: std::array::from_fn(shard), topic_exists: Box::new(topic_exists) }
    }

    #[inline]
    fn shard(&self, topic: Uuid) -> &Mutex<Shard> {
        &self.shards[usize::from(topic.0[15]) % SHARDS]
    }

    /// Counts a request.
    #[inline]
    pub(crate) fn count(&self, client: Identity<'_>, used: Use, now_ms: i64) {
        let connection = Arc::as_ptr(client.connection);
        let hint =
            (connection.addr() / 64 + usize::from(u16::from_ne_bytes([used.topic.0[0], used.topic.0[1]]))) % HINTS;
        let shard = &mut *self.shard(used.topic).lock();
        match shard.hints.get(hint).and_then(|position| shard.entries.get_mut(usize::from(*position))) {
            Some(entry) if entry.connection.as_ptr() == connection && entry.is_for(client, used) => {
                entry.recent.add([used.records, used.bytes], now_ms);
            }
            _ => shard.count(hint, client, used, now_ms, &*self.topic_exists),
        }
    }

    /// The clients of each of these topics.
    pub(crate) fn describe(&self, topics: &[Uuid], now_ms: i64) -> BTreeMap<Uuid, field::TopicClients> {
        let mut described = BTreeMap::new();
        for shard in &self.shards {
            let mut own = topics.iter().filter(|topic| std::ptr::eq(self.shard(**topic), shard)).peekable();
            if own.peek().is_none() {
                continue;
            }
            let own: Vec<Uuid> = own.copied().collect();
            let shard = shard.lock();
            let period_ms = PERIOD_MS.min(now_ms - shard.complete_since_ms);
            for topic in own {
                let omitted_age_ms = shard.omitted_ms.get(&topic).map(|ms| now_ms - ms).filter(|ms| *ms <= PERIOD_MS);
                described.insert(topic, field::TopicClients { period_ms, omitted_age_ms, clients: Vec::new() });
            }
            for entry in shard.entries.iter().filter(|entry| !entry.is_expired(now_ms)) {
                if let Some(topic) = described.get_mut(&entry.topic) {
                    topic.clients.push(entry.describe(now_ms));
                }
            }
        }
        described
    }
}

impl Shard {
    #[inline(never)]
    fn count(&mut self, hint: usize, client: Identity<'_>, used: Use, now_ms: i64, topic_exists: &TopicExists) {
        let (user, host, software) = (&client.connection.principal, client.connection.peer.ip(), client.software());
        let hash = SeededState::default().hash_one((used.topic, client.client_id, host, software, &user.name));
        let is_same = |entry: &Entry| {
            entry.is_for(client, used)
                && (&entry.user, entry.host) == (user, host)
                && entry.software.each_ref().map(|text| &**text) == software
        };
        let known = self.index.find(hash, |position| self.entries.get(*position).is_some_and(is_same)).copied();
        let position = known.unwrap_or_else(|| {
            if self.entries.len() >= MAX_ENTRIES {
                self.evict(now_ms, topic_exists);
            }
            self.insert(Entry {
                hash,
                topic: used.topic,
                role: used.role,
                client_id: client.client_id.into(),
                user: user.clone(),
                host,
                software: software.map(Box::from),
                connection: Weak::new(),
                first_ms: now_ms,
                recent: Recent::new(now_ms),
            })
        });
        self.hints.resize(HINTS, 0);
        if let (Some(entry), Some(hint)) = (self.entries.get_mut(position), self.hints.get_mut(hint)) {
            entry.recent.add([used.records, used.bytes], now_ms);
            entry.connection = Arc::downgrade(client.connection);
            *hint = u16::try_from(position).unwrap_or_default();
        }
    }

    /// Returns the position of the entry.
    fn insert(&mut self, entry: Entry) -> usize {
        let (position, hash) = (self.entries.len(), entry.hash);
        self.entries.push(entry);
        self.index.insert_unique(hash, position, |position| self.entries.get(*position).map_or(0, |entry| entry.hash));
        position
    }

    /// Removes expired entries, those of deleted topics, and as many others as it takes to make room for [`EVICTED`].
    fn evict(&mut self, now_ms: i64, topic_exists: &TopicExists) {
        let current = self.entries.drain(..).filter(|entry| !entry.is_expired(now_ms) && topic_exists(entry.topic));
        let mut ranked: Vec<_> = current.map(|entry| (0, entry)).collect();
        self.index.clear();
        // Each pass numbers the entries of a class from 0, in the order of their previous rank and their last use.
        rank(&mut ranked, |entry| (entry.topic, entry.role, entry.host, entry.user.name.clone()));
        rank(&mut ranked, |entry| (entry.topic, entry.role));
        ranked.sort_by_key(|(rank, entry)| (*rank, Reverse(entry.recent.last_ms())));
        for (position, (_, entry)) in ranked.into_iter().enumerate() {
            if position < MAX_ENTRIES - EVICTED {
                self.insert(entry);
            } else {
                let omitted_ms = self.omitted_ms.entry(entry.topic).or_insert(i64::MIN);
                *omitted_ms = entry.recent.last_ms().max(*omitted_ms);
            }
        }
        if self.omitted_ms.len() > MAX_ENTRIES {
            let newest_ms = std::mem::take(&mut self.omitted_ms).into_values().max().unwrap_or(now_ms);
            self.complete_since_ms = self.complete_since_ms.max(newest_ms);
        }
    }
}

fn rank<K: Ord>(entries: &mut [(usize, Entry)], class: impl Fn(&Entry) -> K) {
    entries.sort_by_key(|(rank, entry)| (*rank, Reverse(entry.recent.last_ms())));
    let mut counts: BTreeMap<K, usize> = BTreeMap::new();
    for (rank, entry) in entries {
        let count = counts.entry(class(entry)).or_default();
        *rank = *count;
        *count += 1;
    }
}

impl Entry {
    /// Compares all that can differ between the requests of one connection.
    #[inline]
    fn is_for(&self, client: Identity<'_>, used: Use) -> bool {
        self.topic == used.topic && self.role == used.role && *self.client_id == *client.client_id
    }

    fn is_expired(&self, now_ms: i64) -> bool {
        now_ms - self.recent.last_ms() > PERIOD_MS
    }

    fn describe(&self, now_ms: i64) -> Client {
        let [library, version] = self.software.each_ref().map(|text| String::from_utf8_lossy(text));
        let [recent_records, recent_bytes] = self.recent.totals(now_ms).map(u64::cast_signed);
        Client {
            is_writer: self.role == Role::Writer,
            client_id: String::from_utf8_lossy(&self.client_id).into_owned(),
            user: self.user.to_string(),
            host: self.host.to_canonical().to_string(),
            software: format!("{library} {version}").trim().to_owned(),
            first_age_ms: (now_ms - self.first_ms).max(0),
            last_age_ms: (now_ms - self.recent.last_ms()).max(0),
            recent_records,
            recent_bytes,
        }
    }
}
