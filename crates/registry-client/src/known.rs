//! [`Known`]: schemas that a client remembers, bounded in bytes.

use std::collections::HashMap;
use std::hash::Hash;

use parking_lot::Mutex;

/// Schemas by what asks for them. All are forgotten when their bytes are too many.
#[derive(Debug)]
pub struct Known<K, V> {
    /// The entries, and the sum of their sizes.
    all: Mutex<(HashMap<K, V>, usize)>,
    most: usize,
}

impl<K: Eq + Hash, V: Clone> Known<K, V> {
    /// Has place for `most` bytes.
    #[must_use]
    pub fn new(most: usize) -> Self {
        Self { all: Mutex::new((HashMap::new(), 0)), most }
    }

    /// The entry of a key, unless it is forgotten.
    pub fn get(&self, key: &K) -> Option<V> {
        self.all.lock().0.get(key).cloned()
    }

    /// Remembers an entry of `size` bytes, unless it alone is too large.
    pub fn put(&self, key: K, value: V, size: usize) {
        let mut known = self.all.lock();
        let (schemas, bytes) = &mut *known;
        if *bytes + size > self.most {
            schemas.clear();
            *bytes = 0;
        }
        // A schema that takes the place of another counts again, until all are forgotten.
        if size <= self.most {
            schemas.insert(key, value);
            *bytes += size;
        }
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.all.lock().0.len()
    }

    /// Forgets the entries with some keys.
    pub(crate) fn forget(&self, is_old: impl Fn(&K) -> bool) {
        self.all.lock().0.retain(|key, _| !is_old(key));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remembered_schemas_have_a_limit_in_bytes() {
        let known = Known::new(400);
        (0..10).for_each(|n| known.put(n, (), 100));
        assert_eq!((0..10).filter(|n| known.get(n).is_some()).count(), 2);
        known.put(10, (), 401);
        assert_eq!(known.get(&10), None);
    }
}
