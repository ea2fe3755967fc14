//! [`Table`]: finds the row of each key among the records of a table.
//!
//! A key's row is the last record in its partition. If it has records in several partitions, it is the one of these
//! with the greatest timestamp. A table that does not fit in memory is read in several *passes*, each for a range of
//! key hashes.

use std::hash::BuildHasher as _;
use std::ops::Range;

use hashbrown::HashTable;
use hashbrown::hash_table::Entry as Found;
use ottla_env::collections::SeededState;

use super::decoder::Record;
use super::entries::{Entries, Entry, Place};
use crate::relational::encoding::{Reader, put_row};
use crate::topology::Row;
use crate::value::Value;

/// The number of equal ranges into which the hashes are divided, which is also the greatest number of passes.
const RANGES: u32 = 256;
/// The memory of a key in a hash table, with the unused slots.
const SLOT_BYTES: usize = 2 * size_of::<Slot>();
/// Fewer bytes of replaced entries are freed only if the query lacks memory.
const MIN_COMPACTED_BYTES: usize = 256 << 10;
/// The first byte of an entry's contents. A tombstone, or a row that the filter rejects, has none.
const ROW: u8 = 0;
const ERROR: u8 = 1;

/// Has a part of the key's hash, so that a hash table grows without reading the entries.
#[derive(Clone, Copy)]
struct Slot {
    hash: u32,
    place: Place,
}

/// What the last record of a key means.
pub(super) enum Contents<R> {
    Absent,
    Row(R),
    /// It matters only if no later record replaces this one.
    Error(String),
}

#[derive(Default)]
pub(super) struct Table {
    hasher: SeededState,
    /// The ranges of this pass.
    ranges: Range<u32>,
    /// In the order of their records.
    entries: Entries,
    /// The keys of the current partition, and those of the earlier ones.
    current: HashTable<Slot>,
    earlier: HashTable<Slot>,
    /// The key of the current record, its hash, and its contents.
    key: Vec<u8>,
    hash: u64,
    contents: Vec<u8>,
}

impl Slot {
    /// A hash table chooses a slot by the low bits of a hash, and compares its high bits first.
    fn table_hash(&self) -> u64 {
        u64::from(self.hash) << 32 | u64::from(self.hash)
    }

    /// Adds it to a table. Returns the slot that has the same key instead, if there is one.
    fn add_to<'t>(self, table: &'t mut HashTable<Self>, entries: &Entries) -> Option<&'t mut Self> {
        let is_same = |old: &Self| old.hash == self.hash && entries.get(old.place).key == entries.get(self.place).key;
        match table.entry(self.table_hash(), is_same, Self::table_hash) {
            Found::Occupied(old) => Some(old.into_mut()),
            Found::Vacant(free) => {
                free.insert(self);
                None
            }
        }
    }
}

/// It uses other bits than a [`Slot`].
fn range_of(hash: u64) -> u32 {
    (hash >> 40) as u32 % RANGES
}

impl Table {
    pub(super) fn new() -> Self {
        Self { ranges: 0..RANGES, ..Self::default() }
    }

    pub(super) fn is_first_pass(&self) -> bool {
        self.ranges.start == 0
    }

    pub(super) fn is_last_pass(&self) -> bool {
        self.ranges.end == RANGES
    }

    pub(super) fn bytes(&self) -> usize {
        self.entries.bytes() + (self.current.len() + self.earlier.len()) * SLOT_BYTES
    }

    /// Sets the key of the next record. Returns whether it belongs to this pass.
    pub(super) fn select(&mut self, key: &[Value]) -> bool {
        self.key.clear();
        put_row(&mut self.key, key);
        self.hash = self.hasher.hash_one(&self.key[..]);
        self.ranges.contains(&range_of(self.hash))
    }

    /// Replaces the contents of the selected key.
    pub(super) fn put<'v>(&mut self, record: &Record<'_>, contents: Contents<impl Iterator<Item = &'v Value>>) {
        self.contents.clear();
        match contents {
            Contents::Absent => {}
            Contents::Row(values) => {
                self.contents.push(ROW);
                put_row(&mut self.contents, values);
            }
            Contents::Error(message) => self.contents.extend(std::iter::once(ERROR).chain(message.bytes())),
        }
        let Record { partition, offset, timestamp_ms, .. } = *record;
        let entry = Entry { key: &self.key, contents: &self.contents, partition, offset, timestamp_ms };
        let new = Slot { hash: self.hash as u32, place: self.entries.push(&entry) };
        if let Some(old) = new.add_to(&mut self.current, &self.entries) {
            self.entries.remove(std::mem::replace(old, new).place);
            self.limit_removed();
        }
    }

    /// The number of keys in the current partition.
    pub(super) fn keys(&self) -> usize {
        self.current.len()
    }

    /// Removes keys of the current partition, which have this many columns.
    pub(super) fn remove_keys(&mut self, width: usize, is_removed: impl Fn(&[Value]) -> bool) {
        let entries = &mut self.entries;
        self.current.retain(|slot| {
            let is_removed = Reader(entries.get(slot.place).key).row(width).is_ok_and(|key| is_removed(&key));
            is_removed.then(|| entries.remove(slot.place)).is_none()
        });
        self.limit_removed();
    }

    fn limit_removed(&mut self) {
        if self.entries.removed_bytes() > (self.entries.bytes() / 2).max(MIN_COMPACTED_BYTES) {
            self.compact();
        }
    }

    /// Frees the replaced entries, or else leaves a quarter of its keys to later passes. Returns false if there would
    /// be too many of these.
    pub(super) fn shrink(&mut self) -> bool {
        if self.entries.removed_bytes() <= self.entries.bytes() / 8 {
            if self.ranges.len() == 1 {
                return false;
            }
            self.ranges.end -= (self.ranges.len() as u32).div_ceil(4);
        }
        self.compact();
        true
    }

    /// Keeps only the entries of this pass that have not been removed.
    fn compact(&mut self) {
        let partition = self.current.iter().next().map(|slot| self.entries.get(slot.place).partition);
        (self.current, self.earlier) = Default::default();
        let mut old = std::mem::take(&mut self.entries);
        while let Some(entry) = old.pop() {
            let hash = self.hasher.hash_one(entry.key);
            if self.ranges.contains(&range_of(hash)) {
                let table = if Some(entry.partition) == partition { &mut self.current } else { &mut self.earlier };
                let slot = Slot { hash: hash as u32, place: self.entries.push(&entry) };
                table.insert_unique(slot.table_hash(), slot, Slot::table_hash);
            }
        }
    }

    pub(super) fn end_partition(&mut self) {
        if self.earlier.is_empty() {
            return std::mem::swap(&mut self.current, &mut self.earlier);
        }
        for mut new in std::mem::take(&mut self.current) {
            let Some(old) = new.add_to(&mut self.earlier, &self.entries) else { continue };
            let [new_version, old_version] =
                [new, *old].map(|slot| self.entries.get(slot.place)).map(|own| (own.timestamp_ms, own.partition));
            if new_version > old_version {
                std::mem::swap(old, &mut new);
            }
            self.entries.remove(new.place);
        }
    }

    /// Removes the next row of this pass after its last partition, with its partition and offset.
    pub(super) fn next_row(&mut self, width: usize) -> Option<((i32, i64), Contents<Row>)> {
        self.earlier = HashTable::new();
        let entry = self.entries.pop()?;
        let contents = match entry.contents {
            [] => Contents::Absent,
            [ROW, row @ ..] => {
                Reader(row).row(width).map_or_else(|error| Contents::Error(error.to_string()), Contents::Row)
            }
            [_, message @ ..] => Contents::Error(String::from_utf8_lossy(message).into_owned()),
        };
        Some(((entry.partition, entry.offset), contents))
    }

    /// Returns false after the last pass.
    pub(super) fn next_pass(&mut self) -> bool {
        self.ranges = self.ranges.end..RANGES.min(self.ranges.end + self.ranges.len() as u32);
        self.entries = Entries::default();
        !self.ranges.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn the_passes_return_the_latest_row_of_each_key_once() {
        let mut state = 1_u64;
        let mut below = |bound: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) % bound
        };
        for (keys, room) in [(3, usize::MAX), (2_000, usize::MAX), (300, 20_000), (2_000, 200_000)] {
            let (mut partitions, mut last) = (vec![Vec::new(); 3], BTreeMap::new());
            for offset in 0..6_000 {
                let (key, partition, time) = (below(keys) as i64, below(3) as usize, below(5) as i64);
                let length = if room == usize::MAX && below(500) == 0 { 100_000 } else { below(300) };
                let text = (below(4) > 0).then(|| Value::string("x".repeat(length as usize)));
                last.insert((key, partition), (time, offset, text.clone()));
                partitions[partition].push((key, time, offset, text));
            }
            let mut latest =
                Vec::from_iter(last.into_iter().map(|((key, at), (time, offset, text))| (key, time, at, offset, text)));
            latest.sort_by_key(|(key, time, partition, ..)| std::cmp::Reverse((*key, *time, *partition)));
            latest.dedup_by_key(|(key, ..)| *key);
            let mut expected = Vec::from_iter(
                latest.into_iter().filter_map(|(.., at, offset, text)| Some(((at as i32, offset), vec![text?]))),
            );

            let (mut table, mut found, mut passes) = (Table::new(), Vec::new(), 0);
            while passes == 0 || table.next_pass() {
                passes += 1;
                for (partition, records) in (0..).zip(&partitions) {
                    for &(key, timestamp_ms, offset, ref text) in records {
                        let record = Record { partition, offset, timestamp_ms, key: None, value: None, headers: &[] };
                        if table.select(&[Value::Bigint(key)]) {
                            table.put(
                                &record,
                                if text.is_some() { Contents::Row(text.iter()) } else { Contents::Absent },
                            );
                        }
                        while table.bytes() > room && table.shrink() {}
                    }
                    table.end_partition();
                }
                while let Some((position, contents)) = table.next_row(1) {
                    found.extend(if let Contents::Row(row) = contents { Some((position, row)) } else { None });
                }
                assert_eq!(table.bytes(), 0);
            }
            assert_eq!(passes == 1, room == usize::MAX);
            assert!(passes > 1 || found.is_sorted());
            found.sort();
            expected.sort();
            assert!(found == expected, "{keys} keys");
        }
    }
}
