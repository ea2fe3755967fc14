//! [`Cache`]: the schemas of one converter, within the memory limit of its server.

use std::hash::Hash;
use std::sync::Once;

/// A cache that logs a warning the first time that its server has no memory for an entry.
#[derive(Debug)]
pub(super) struct Cache<K, V> {
    entries: ottla_env::cache::Cache<K, V>,
    warning: Once,
}

impl<K: Eq + Hash, V: Clone> Cache<K, V> {
    pub(super) fn new(max_bytes: usize, max_entries: usize) -> Self {
        Self { entries: ottla_env::cache::Cache::new(max_bytes, max_entries), warning: Once::new() }
    }

    pub(super) fn get(&self, key: &K) -> Option<V> {
        self.entries.get(key)
    }

    pub(super) fn try_put(&self, key: K, value: V, bytes: usize) {
        if !self.entries.try_put(key, value, bytes) {
            self.warning.call_once(|| {
                tracing::warn!(
                    event = "schema_cache_full",
                    bytes,
                    "a schema is parsed for each record; terminate other queries, or run `ottla sql-server`"
                );
            });
        }
    }
}
