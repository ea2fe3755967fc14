//! [`KeySet`]: numbers distinct rows, in order of appearance.
//!
//! With many keys, cache misses dominate the time of a lookup. The table and the keys are therefore kept small.

use std::hash::BuildHasher;

use hashbrown::{DefaultHashBuilder, HashTable};

use super::blocks::Blocks;
use super::packed_key::PackedKey;
use crate::scan::weight;
use crate::value::Value;

/// The size of a key's slot in the table, with the unused slots and those of the old table during a resize.
const SLOT_BYTES: usize = 32;

enum Key {
    Packed(PackedKey),
    Values(Box<[Value]>),
}

#[derive(Default)]
pub(super) struct KeySet {
    keys: Blocks<Key>,
    /// The hash and number of each key.
    table: HashTable<(u32, u32)>,
    hasher: DefaultHashBuilder,
    /// The memory of the keys.
    pub(super) bytes: usize,
}

/// The table chooses a slot by the low bits of a hash, and compares its high bits first.
fn table_hash(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

impl KeySet {
    /// Returns the number of a key, and whether it is new.
    pub(super) fn insert(&mut self, key: &[Value]) -> Result<(usize, bool), String> {
        let packed = PackedKey::new(key);
        let hash = match &packed {
            Some(packed) => self.hasher.hash_one(packed),
            None => self.hasher.hash_one(key),
        } as u32;
        let is_equal = |number: u32| match self.key(number as usize) {
            Key::Packed(other) => packed.as_ref() == Some(other),
            Key::Values(other) => **other == *key,
        };
        if let Some((_, number)) = self.table.find(table_hash(hash), |(other, at)| *other == hash && is_equal(*at)) {
            return Ok((*number as usize, false));
        }
        let number = u32::try_from(self.table.len()).map_err(|_| "The query has too many groups")?;
        let bytes = if packed.is_some() { size_of::<Key>() + SLOT_BYTES } else { weight(key) };
        self.bytes += bytes;
        self.keys.push([packed.map_or_else(|| Key::Values(key.into()), Key::Packed)].into_iter());
        self.table.insert_unique(table_hash(hash), (hash, number), |(hash, _)| table_hash(*hash));
        Ok((number as usize, true))
    }

    fn key(&self, number: usize) -> &Key {
        &self.keys.get(number)[0]
    }

    pub(super) fn get(&self, number: usize) -> Vec<Value> {
        match self.key(number) {
            Key::Packed(packed) => packed.values(),
            Key::Values(values) => values.to_vec(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn keys_have_one_number_exactly_if_their_values_are_equal() {
        let mut values = vec![Value::Null, Value::Boolean(false), Value::Boolean(true), Value::Bytes("a".into())];
        values.extend([0.0, -0.0, f64::NAN].map(Value::Double));
        values.extend(["1.0", "1.00"].map(|text| Value::Decimal(text.parse().unwrap())));
        for number in [0, 1, -1] {
            values.extend([Value::Integer(number), Value::Time(number), Value::Date(number)]);
            values.extend([Value::Bigint(number.into()), Value::Micros(number.into())]);
        }
        values.extend(["\0", "\u{1}", "\u{6}\0", "é"].map(Value::string));
        values.extend((0..=32).chain([256, 257]).map(|length| Value::string("a".repeat(length))));

        let (mut set, mut expected) = (KeySet::default(), BTreeMap::new());
        for first in values.iter().chain(&values) {
            for second in &values {
                let (key, count) = (vec![first.clone(), second.clone()], expected.len());
                let number = *expected.entry(key.clone()).or_insert(count);
                assert_eq!(set.insert(&key), Ok((number, number == count)), "{key:?}");
                assert_eq!(set.get(number), key);
            }
        }
        assert_eq!((set.table.len(), size_of::<Key>()), (expected.len(), 32));
    }
}
