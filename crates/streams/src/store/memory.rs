//! [`MemoryStore`]: a [`ByteStore`] in memory.
//!
//! Most accesses are to the row of one key, so a hash table has the rows. Most stores never read a range, so the store
//! sorts its keys for the first range, and keeps their order from then on.

use std::borrow::Borrow;
use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};
use std::ops::Bound;
use std::sync::OnceLock;

use bytes::Bytes;
use ottla_env::collections::HashSet;

use super::{ByteEntries, ByteStore, StoreSupplier};
use crate::{BoxError, TaskId};

/// The memory of a row in the hash table, beside its key and value, and that of a key in the sorted set.
const ENTRY: usize = 100;

/// A key and its value in one allocation, so that a look-up misses the processor's cache once.
#[derive(Debug)]
struct Row {
    bytes: Box<[u8]>,
    key_len: usize,
}

impl Row {
    fn new(key: &[u8], value: &[u8]) -> Self {
        Self { bytes: [key, value].concat().into(), key_len: key.len() }
    }

    fn key(&self) -> &[u8] {
        self.bytes.get(..self.key_len).unwrap_or_default()
    }

    fn value(&self) -> &[u8] {
        self.bytes.get(self.key_len..).unwrap_or_default()
    }
}

impl Borrow<[u8]> for Row {
    fn borrow(&self) -> &[u8] {
        self.key()
    }
}

impl Hash for Row {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.key().hash(state);
    }
}

impl PartialEq for Row {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for Row {}

/// Sizes of the rows of a store.
#[derive(Debug, Default)]
struct Sizes {
    rows: usize,
    keys: usize,
}

impl Sizes {
    fn add(&mut self, row: &Row) {
        self.rows += ENTRY + row.bytes.len();
        self.keys += ENTRY + row.key_len;
    }

    fn subtract(&mut self, row: &Row) {
        self.rows -= ENTRY + row.bytes.len();
        self.keys -= ENTRY + row.key_len;
    }
}

/// A [`ByteStore`] in memory.
#[derive(Debug, Default)]
pub struct MemoryStore {
    rows: HashSet<Row>,
    /// Copies of the keys, from the first range on.
    order: OnceLock<BTreeSet<Bytes>>,
    sizes: Sizes,
}

impl MemoryStore {
    fn remove(&mut self, key: &[u8]) {
        if let Some(row) = self.rows.take(key) {
            self.sizes.subtract(&row);
        }
    }
}

impl ByteStore for MemoryStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, BoxError> {
        Ok(self.rows.get(key).map(|row| Bytes::copy_from_slice(row.value())))
    }

    fn look_at(&self, key: &[u8], read: &mut dyn FnMut(&[u8]) -> Result<(), BoxError>) -> Result<(), BoxError> {
        self.rows.get(key).map_or(Ok(()), |row| read(row.value()))
    }

    fn put(&mut self, key: Bytes, value: Option<Bytes>) -> Result<(), BoxError> {
        let Some(value) = value else {
            self.remove(&key);
            if let Some(order) = self.order.get_mut() {
                order.remove(&key);
            }
            return Ok(());
        };
        let row = Row::new(&key, &value);
        self.sizes.add(&row);
        match (self.rows.replace(row), self.order.get_mut()) {
            (Some(before), _) => self.sizes.subtract(&before),
            (None, Some(order)) => _ = order.insert(key),
            (None, None) => {}
        }
        Ok(())
    }

    fn range<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> ByteEntries<'a> {
        if is_empty(from, to) {
            return Box::new(std::iter::empty());
        }
        let order = self.order.get_or_init(|| self.rows.iter().map(|row| Bytes::copy_from_slice(row.key())).collect());
        let entry = |key: &Bytes| Some(Ok((key.clone(), Bytes::copy_from_slice(self.rows.get(&**key)?.value()))));
        Box::new(order.range::<[u8], _>((from, to)).filter_map(entry))
    }

    fn remove_below(&mut self, key: &[u8]) -> Result<(), BoxError> {
        match self.order.get_mut() {
            Some(order) => {
                let rest = order.split_off(key);
                std::mem::replace(order, rest).iter().for_each(|expired| self.remove(expired));
            }
            None => self.rows.extract_if(|row| row.key() < key).for_each(|row| self.sizes.subtract(&row)),
        }
        Ok(())
    }

    fn len(&self) -> usize {
        self.rows.len()
    }

    fn memory_bytes(&self) -> usize {
        self.sizes.rows + self.order.get().map_or(0, |_| self.sizes.keys)
    }
}

/// Whether no key lies between the bounds. A `BTreeSet` panics on some such ranges.
pub(super) fn is_empty(from: Bound<&[u8]>, to: Bound<&[u8]>) -> bool {
    match (from, to) {
        (Bound::Included(from), Bound::Included(to)) => from > to,
        (Bound::Included(from) | Bound::Excluded(from), Bound::Included(to) | Bound::Excluded(to)) => from >= to,
        _ => false,
    }
}

/// Opens every store in memory.
#[derive(Debug, Clone, Copy, Default)]
pub struct InMemory;

impl StoreSupplier for InMemory {
    fn open(&self, _: TaskId, _: &str) -> Result<Box<dyn ByteStore>, BoxError> {
        Ok(Box::new(MemoryStore::default()))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_store_answers_like_a_sorted_map_before_and_after_its_first_range() {
        for first_range in [0, 1_500, 2_999] {
            let (mut store, mut map, mut random) = (MemoryStore::default(), BTreeMap::new(), 1_u32);
            let bytes = |number: u32| Bytes::copy_from_slice(&number.to_be_bytes());
            for step in 0..3_000 {
                random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                let (key, value) = (bytes((random >> 8) % 500), (random & 3 != 0).then(|| bytes(step)));
                store.put(key.clone(), value.clone()).unwrap();
                match value {
                    Some(value) => map.insert(key.clone(), value),
                    None => map.remove(&key),
                };
                if step % 400 == 0 {
                    store.remove_below(&bytes(step / 10)).unwrap();
                    map = map.split_off(&bytes(step / 10));
                }
                assert_eq!(store.get(&key).unwrap().as_ref(), map.get(&key));
                let is_sorted = step >= first_range;
                if is_sorted && (step == first_range || step % 100 == 0) {
                    let rows: Vec<_> = store.range(Bound::Unbounded, Bound::Unbounded).map(Result::unwrap).collect();
                    assert_eq!(rows, map.clone().into_iter().collect::<Vec<_>>());
                }
                assert_eq!(store.memory_bytes(), map.len() * (ENTRY + if is_sorted { ENTRY + 12 } else { 8 }));
            }
        }
    }
}
