//! [`Cache`]: schemas that a converter remembers, bounded in number and in memory.
//!
//! The records of a topic can name any schema of the registry, and one schema may take more than 100 MB.

use std::collections::HashMap;
use std::hash::Hash;

use ottla_env::share::Kept;
use parking_lot::Mutex;

/// Most bytes of a cache with several entries.
const MAX_BYTES: usize = 64 << 20;
/// Bytes of a cache that do not count in the share of its server. So large schemas leave room for small ones.
const OWN_BYTES: usize = 256 << 10;

/// A map of bounded size. It is emptied when it is full.
#[derive(Debug)]
pub(in crate::converters) struct Cache<K, V> {
    max: usize,
    content: Mutex<Content<K, V>>,
}

#[derive(Debug)]
struct Content<K, V> {
    entries: HashMap<K, V>,
    bytes: usize,
    kept: Kept,
}

impl<K, V> Content<K, V> {
    fn new() -> Self {
        Self { entries: HashMap::new(), bytes: 0, kept: Kept::default() }
    }

    /// Counts the bytes of a further entry, if the server has memory for it.
    fn admits(&mut self, bytes: usize) -> bool {
        let fits = self.kept.grow_to((self.bytes + bytes).saturating_sub(OWN_BYTES));
        self.bytes += if fits { bytes } else { 0 };
        fits
    }
}

impl<K: Hash + Eq, V: Clone> Cache<K, V> {
    pub(in crate::converters) fn new(max: i32) -> Self {
        Self { max: usize::try_from(max).unwrap_or_default().max(1), content: Mutex::new(Content::new()) }
    }

    pub(in crate::converters) fn get(&self, key: &K) -> Option<V> {
        self.content.lock().entries.get(key).cloned()
    }

    /// Keeps an entry of so many bytes, unless the server has no memory for it.
    pub(in crate::converters) fn put(&self, key: K, value: V, bytes: usize) {
        let mut content = self.content.lock();
        if content.entries.len() >= self.max || content.bytes + bytes > MAX_BYTES || !content.admits(bytes) {
            *content = Content::new();
            if !content.admits(bytes) {
                return;
            }
        }
        content.entries.insert(key, value);
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::share::{Limits, Share};
    use ottla_env::task::Runtime;

    use super::*;

    #[test]
    fn a_cache_is_emptied_when_its_bytes_are_too_many() {
        let cache = Cache::new(1_000);
        (0..10).for_each(|id| cache.put(id, (), MAX_BYTES / 4));
        assert_eq!((0..10).filter(|id| cache.get(id).is_some()).collect::<Vec<_>>(), [8, 9]);
        cache.put(10, (), 10 * MAX_BYTES);
        assert_eq!([9, 10].map(|id| cache.get(&id)), [None, Some(())], "a worker keeps the schema that it needs");
    }

    #[test]
    fn the_caches_of_a_server_in_a_node_have_a_limit_together() {
        let share = Share::new("a server", Limits { blocking: 1, connections: 1, threads: 1 });
        Runtime::with_share(1, share).unwrap().block_on(async {
            let filled = |bytes| {
                let cache = Cache::new(1_000);
                cache.put(1, (), bytes);
                cache.get(&1).map(|()| cache)
            };
            let mut caches: Vec<_> = (0..10).filter_map(|_| filled(MAX_BYTES + OWN_BYTES)).collect();
            assert_eq!(caches.len(), 2);
            assert!(filled(OWN_BYTES).is_some() && filled(2 * OWN_BYTES).is_none());
            caches.pop();
            assert!(filled(MAX_BYTES).is_some());
        });
    }
}
