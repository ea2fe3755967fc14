//! [`ChunkedMap`]: a sorted map with a cheap clone that shares unchanged entries.
//!
//! ```text
//!   chunks: Arc<Vec<Arc<Vec<(K, V)>>>>     at most CHUNK_MAX entries in a chunk, ascending within and across chunks
//! ```
//!
//! Each metadata change creates a new image, perhaps of ten thousand topics. A change of one entry copies one chunk and
//! the list of chunks (about 160 for ten thousand entries).

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

/// Maximum number of entries in a chunk; a larger one is split.
const CHUNK_MAX: usize = 128;

type Chunk<K, V> = Arc<Vec<(K, V)>>;

/// A sorted map with a cheap clone.
pub struct ChunkedMap<K, V> {
    /// Chunks; never empty ones.
    chunks: Arc<Vec<Chunk<K, V>>>,
    len: usize,
}

impl<K, V> Clone for ChunkedMap<K, V> {
    fn clone(&self) -> Self {
        Self { chunks: Arc::clone(&self.chunks), len: self.len }
    }
}

impl<K, V> Default for ChunkedMap<K, V> {
    fn default() -> Self {
        Self { chunks: Arc::default(), len: 0 }
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for ChunkedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.chunks.iter().flat_map(|c| c.iter()).map(|(k, v)| (k, v))).finish()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for ChunkedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        let (mine, theirs) = (self.chunks.iter().flat_map(|c| c.iter()), other.chunks.iter().flat_map(|c| c.iter()));
        Arc::ptr_eq(&self.chunks, &other.chunks) || self.len == other.len && mine.eq(theirs)
    }
}

/// Position of a key, present or not.
enum Place {
    Found {
        chunk: usize,
        at: usize,
    },
    Vacant {
        chunk: usize,
        at: usize,
    },
    /// The map has no chunks.
    Empty,
}

impl<K: Ord + Clone, V: Clone> ChunkedMap<K, V> {
    fn place<Q: Ord + ?Sized>(&self, key: &Q) -> Place
    where
        K: std::borrow::Borrow<Q>,
    {
        self.place_by(|k| k.borrow().cmp(key))
    }

    /// The place of a key. `order` compares a key of the map with it.
    fn place_by(&self, order: impl Fn(&K) -> Ordering) -> Place {
        if self.chunks.is_empty() {
            return Place::Empty;
        }
        let after = self.chunks.partition_point(|c| c.first().is_some_and(|(k, _)| order(k).is_le()));
        let chunk = after.saturating_sub(1);
        match self.chunks.get(chunk).map_or(Err(0), |c| c.binary_search_by(|(k, _)| order(k))) {
            Ok(at) => Place::Found { chunk, at },
            Err(at) => Place::Vacant { chunk, at },
        }
    }

    /// As [`Self::get`], for a key that exists only in parts: `order` compares a key of the map with it.
    #[must_use]
    pub fn get_by(&self, order: impl Fn(&K) -> Ordering) -> Option<&V> {
        match self.place_by(order) {
            Place::Found { chunk, at } => self.chunks.get(chunk)?.get(at).map(|(_, v)| v),
            Place::Vacant { .. } | Place::Empty => None,
        }
    }

    /// Returns the last entry whose key is not greater than another one. `order` compares a key of the map with that
    /// one.
    #[must_use]
    pub fn last_by(&self, order: impl Fn(&K) -> Ordering) -> Option<(&K, &V)> {
        let (chunk, at) = match self.place_by(order) {
            Place::Found { chunk, at } => (chunk, at),
            // Only a key that is less than all others belongs to the beginning of a chunk.
            Place::Vacant { chunk, at } => (chunk, at.checked_sub(1)?),
            Place::Empty => return None,
        };
        self.chunks.get(chunk)?.get(at).map(|(k, v)| (k, v))
    }

    /// Number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether the map is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the value of a key.
    #[must_use]
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: std::borrow::Borrow<Q>,
    {
        match self.place(key) {
            Place::Found { chunk, at } => self.chunks.get(chunk)?.get(at).map(|(_, v)| v),
            Place::Vacant { .. } | Place::Empty => None,
        }
    }

    /// Returns the value of a key for a change. Copies the chunk if another clone shares it.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: std::borrow::Borrow<Q>,
    {
        let Place::Found { chunk, at } = self.place(key) else { return None };
        let chunk = Arc::make_mut(&mut self.chunks).get_mut(chunk)?;
        Arc::make_mut(chunk).get_mut(at).map(|(_, v)| v)
    }

    /// Sets the value of a key. Returns the old value.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let place = self.place(&key);
        let chunks = Arc::make_mut(&mut self.chunks);
        let (chunk, at) = match place {
            Place::Found { chunk, at } => {
                return Some(std::mem::replace(&mut Arc::make_mut(&mut chunks[chunk])[at].1, value));
            }
            Place::Vacant { chunk, at } => (chunk, at),
            Place::Empty => {
                chunks.push(Arc::default());
                (0, 0)
            }
        };
        let entries = Arc::make_mut(&mut chunks[chunk]);
        entries.insert(at, (key, value));
        if entries.len() > CHUNK_MAX {
            let upper = entries.split_off(CHUNK_MAX / 2);
            entries.shrink_to_fit();
            chunks.insert(chunk + 1, Arc::new(upper));
        }
        self.len += 1;
        None
    }

    /// Removes a key. Returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: std::borrow::Borrow<Q>,
    {
        let Place::Found { chunk, at } = self.place(key) else { return None };
        let chunks = Arc::make_mut(&mut self.chunks);
        let entries = Arc::make_mut(&mut chunks[chunk]);
        let (_, value) = entries.remove(at);
        if entries.is_empty() {
            chunks.remove(chunk);
        }
        self.len -= 1;
        Some(value)
    }

    /// Iterates over the entries, ascending by key.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.chunks.iter().flat_map(|c| c.iter()).map(|(k, v)| (k, v))
    }

    /// Iterates over the entries from key `from` on, ascending.
    pub fn iter_from<Q: Ord + ?Sized>(&self, from: &Q) -> impl Iterator<Item = (&K, &V)>
    where
        K: std::borrow::Borrow<Q>,
    {
        let (chunk, at) = match self.place(from) {
            Place::Found { chunk, at } | Place::Vacant { chunk, at } => (chunk, at),
            Place::Empty => (0, 0),
        };
        self.chunks.iter().skip(chunk).flat_map(|c| c.iter()).skip(at).map(|(k, v)| (k, v))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        /// The map behaves like a `BTreeMap`, and an older clone does not change.
        #[test]
        fn behaves_as_a_sorted_map(steps in prop::collection::vec((any::<bool>(), 0u16..600, any::<u8>()), 0..1500)) {
            let (mut map, mut model) = (ChunkedMap::default(), BTreeMap::new());
            let mut older = Vec::new();
            for (at, (insert, key, value)) in steps.into_iter().enumerate() {
                if at % 300 == 0 {
                    older.push((map.clone(), model.clone()));
                }
                if insert || at % 3 != 0 {
                    prop_assert_eq!(map.insert(key, value), model.insert(key, value));
                } else {
                    prop_assert_eq!(map.remove(&key), model.remove(&key));
                }
                if let Some(v) = map.get_mut(&(key / 2)) {
                    *v = v.wrapping_add(1);
                    *model.get_mut(&(key / 2)).unwrap() = *v;
                }
            }
            older.push((map, model));
            for (map, model) in older {
                prop_assert_eq!(map.len(), model.len());
                prop_assert!(map.iter().eq(model.iter()));
                prop_assert!(map.iter_from(&250).eq(model.range(250..)));
                prop_assert!((0..600).all(|k| map.get(&k) == model.get(&k)));
                prop_assert!((0..600).all(|k| map.last_by(|key| key.cmp(&k)) == model.range(..=k).next_back()));
            }
        }
    }

    #[test]
    fn a_change_copies_one_chunk() {
        let mut map = ChunkedMap::default();
        for key in 0..10_000u32 {
            map.insert(key, Arc::new(key));
        }
        let before = map.clone();
        map.insert(5_000, Arc::new(1));
        let shared = map.chunks.iter().zip(before.chunks.iter()).filter(|(a, b)| Arc::ptr_eq(a, b)).count();
        assert_eq!(shared, before.chunks.len() - 1);
    }
}
