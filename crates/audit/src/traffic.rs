//! [`Traffic`]: counts reads and writes of topics. Counting a known client and topic does not allocate.

use std::hash::BuildHasher as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use hashbrown::HashTable;
use ottla_env::collections::SeededState;
use ottla_env::time;
use parking_lot::Mutex;

use crate::event::{Action, Event, Kind, OTHERS, Outcome};

const SHARDS: usize = 16;
/// Above this number of entries, a shard counts new topics as [`OTHERS`]; above twice the number, also new clients.
pub(crate) const MAX_ENTRIES: usize = if cfg!(test) { 3 } else { 1024 };
/// The maximum length of a valid topic name.
const MAX_TOPIC: usize = 249;

#[derive(Debug)]
struct Entry {
    hash: u64,
    user: Box<str>,
    address: IpAddr,
    is_write: bool,
    topic: Box<str>,
    /// Occurrences after the first.
    repeats: u64,
    first_ms: i64,
}

impl Entry {
    fn event(&self, count: u64) -> Event {
        let action = Action::new(if self.is_write { "Write" } else { "Read" }, "Topic", &self.topic);
        let event = Event::new(Kind::Access, "broker", format!("User:{}", self.user), self.address, action);
        Event { count, ..event.with(Outcome::Success, None) }
    }
}

#[derive(Debug, Default)]
#[repr(align(128))]
struct Shard(Mutex<HashTable<Entry>>);

/// Counts reads and writes of topics.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    shards: [Shard; SHARDS],
    hasher: SeededState,
}

impl Traffic {
    /// Counts one access. Returns an event if it is the first since [`Self::drain`].
    #[inline]
    pub(crate) fn add(&self, user: &str, peer: SocketAddr, is_write: bool, topic: &str) -> Option<Box<Event>> {
        // Linux assigns even ports to outgoing connections.
        let mut shard = self.shards[usize::from(peer.port() / 2) % SHARDS].0.lock();
        let (mut user, mut address, mut topic) = (user, peer.ip(), topic);
        loop {
            let bits = match address {
                IpAddr::V4(address) => u128::from(address.to_bits()),
                IpAddr::V6(address) => address.to_bits(),
            };
            let hash = self.hasher.hash_one((topic, bits));
            let is_same = |entry: &Entry| {
                entry.is_write == is_write && entry.address == address && *entry.topic == *topic && *entry.user == *user
            };
            if let Some(entry) = shard.find_mut(hash, is_same) {
                entry.repeats += 1;
                return None;
            }
            if topic != OTHERS && (shard.len() >= MAX_ENTRIES || topic.len() > MAX_TOPIC) {
                topic = OTHERS;
            } else if shard.len() >= 2 * MAX_ENTRIES && (user, bits) != (OTHERS, 0) {
                (user, address) = (OTHERS, Ipv4Addr::UNSPECIFIED.into());
            } else {
                let entry = Entry {
                    hash,
                    user: user.into(),
                    address,
                    is_write,
                    topic: topic.into(),
                    repeats: 0,
                    first_ms: time::wall_clock_ms(),
                };
                return Some(Box::new(shard.insert_unique(hash, entry, |entry| entry.hash).get().event(1)));
            }
        }
    }

    /// Removes all entries, and returns an event for each that was repeated. Only the time of the first access is
    /// known.
    pub(crate) fn drain(&self) -> impl Iterator<Item = Event> {
        let entries = self.shards.iter().flat_map(|shard| std::mem::take(&mut *shard.0.lock()));
        entries
            .filter(|entry| entry.repeats > 0)
            .map(|entry| Event { first_time_ms: Some(entry.first_ms), ..entry.event(entry.repeats) })
    }
}
