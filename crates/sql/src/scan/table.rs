//! [`Table`]: finds the row of each key among the records of a table.
//!
//! A key's row is the last record in its partition. If it has records in several partitions, it is the one of these
//! with the greatest timestamp. A table that does not fit in memory is read in several *passes*, each for a range of
//! key hashes.

use std::hash::BuildHasher as _;
use std::ops::Range;

use hashbrown::HashTable;
use hashbrown::hash_table::Entry as Slot;
use ottla_env::collections::SeededState;

use super::decoder::Record;
use crate::relational::encoding::{Reader, put_row};
use crate::topology::Row;
use crate::value::Value;

/// The number of equal ranges into which the hashes are divided, which is also the greatest number of passes.
const RANGES: u32 = 256;
/// The memory of an entry beside its bytes: its slot, the unused ones, and its allocation.
const ENTRY_OVERHEAD: usize = 2 * size_of::<Entry>() + 8;
/// The first byte of an entry's contents. A tombstone, or a row that the filter rejects, has none.
const ROW: u8 = 0;
const ERROR: u8 = 1;

struct Entry {
    /// The key, and then the contents.
    bytes: Box<[u8]>,
    key_length: u32,
    partition: i32,
    offset: i64,
    timestamp_ms: i64,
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
    /// The keys of the current partition, and those of the earlier ones.
    current: HashTable<Entry>,
    earlier: HashTable<Entry>,
    /// After the last partition, the rows from the last one to the first.
    rows: Vec<Entry>,
    pub(super) bytes: usize,
    /// The key of the current record.
    key: Vec<u8>,
}

impl Entry {
    fn key(&self) -> &[u8] {
        &self.bytes[..self.key_length as usize]
    }

    fn weight(&self) -> usize {
        self.bytes.len() + ENTRY_OVERHEAD
    }
}

/// A hash table uses the lowest and the highest bits of a hash.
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

    /// Sets the key of the next record. Returns whether it belongs to this pass.
    pub(super) fn select(&mut self, key: &[Value]) -> bool {
        self.key.clear();
        put_row(&mut self.key, key);
        self.ranges.contains(&range_of(self.hasher.hash_one(&self.key[..])))
    }

    /// Replaces the contents of the selected key.
    pub(super) fn put<'v>(&mut self, record: &Record<'_>, contents: Contents<impl Iterator<Item = &'v Value>>) {
        let (key_length, hash) = (self.key.len(), self.hasher.hash_one(&self.key[..]));
        match contents {
            Contents::Absent => {}
            Contents::Row(values) => {
                self.key.push(ROW);
                put_row(&mut self.key, values);
            }
            Contents::Error(message) => self.key.extend(std::iter::once(ERROR).chain(message.bytes())),
        }
        let Record { partition, offset, timestamp_ms, .. } = *record;
        let new = Entry { bytes: self.key[..].into(), key_length: key_length as u32, partition, offset, timestamp_ms };
        self.bytes += new.weight();
        match self.current.entry(hash, |old| old.key() == new.key(), |other| self.hasher.hash_one(other.key())) {
            Slot::Occupied(mut old) => self.bytes -= std::mem::replace(old.get_mut(), new).weight(),
            Slot::Vacant(slot) => _ = slot.insert(new),
        }
    }

    /// The number of keys in the current partition.
    pub(super) fn keys(&self) -> usize {
        self.current.len()
    }

    /// Removes keys of the current partition, which have this many columns.
    pub(super) fn remove_keys(&mut self, width: usize, is_removed: impl Fn(&[Value]) -> bool) {
        let removed = self.current.extract_if(|entry| Reader(entry.key()).row(width).is_ok_and(|key| is_removed(&key)));
        self.bytes -= removed.map(|entry| entry.weight()).sum::<usize>();
    }

    /// Leaves a quarter of its keys to later passes. Returns false if there would be too many of these.
    pub(super) fn shrink(&mut self) -> bool {
        if self.ranges.len() == 1 {
            return false;
        }
        self.ranges.end -= (self.ranges.len() as u32).div_ceil(4);
        for entries in [&mut self.current, &mut self.earlier] {
            let removed =
                entries.extract_if(|entry| !self.ranges.contains(&range_of(self.hasher.hash_one(entry.key()))));
            self.bytes -= removed.map(|entry| entry.weight()).sum::<usize>();
        }
        true
    }

    pub(super) fn end_partition(&mut self) {
        if self.earlier.is_empty() {
            return std::mem::swap(&mut self.current, &mut self.earlier);
        }
        for mut new in std::mem::take(&mut self.current) {
            let hash = self.hasher.hash_one(new.key());
            match self.earlier.entry(hash, |old| old.key() == new.key(), |other| self.hasher.hash_one(other.key())) {
                Slot::Vacant(slot) => _ = slot.insert(new),
                Slot::Occupied(mut old) => {
                    if (new.timestamp_ms, new.partition) > (old.get().timestamp_ms, old.get().partition) {
                        std::mem::swap(old.get_mut(), &mut new);
                    }
                    self.bytes -= new.weight();
                }
            }
        }
    }

    /// Removes the next row of this pass after its last partition, with its partition and offset.
    pub(super) fn next_row(&mut self, width: usize) -> Option<((i32, i64), Contents<Row>)> {
        if !self.earlier.is_empty() {
            self.rows = std::mem::take(&mut self.earlier).into_iter().collect();
            self.rows.sort_unstable_by_key(|entry| std::cmp::Reverse((entry.partition, entry.offset)));
        }
        let entry = self.rows.pop()?;
        self.bytes -= entry.weight();
        let contents = match &entry.bytes[entry.key_length as usize..] {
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
        self.rows = Vec::new();
        !self.ranges.is_empty()
    }
}
