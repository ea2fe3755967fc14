//! [`State`]: the ordered entries of a task, which are a [`Store`] with the writes since the last flush on top of it.

use std::collections::{BTreeMap, btree_map};
use std::iter::Peekable;
use std::ops::Bound;

use bytes::Bytes;
use ottla_streams::store::ByteEntries;

use super::Result;

/// The memory of a cached write, beside its key and value.
const ENTRY_OVERHEAD: usize = 112;

/// A key with its value.
pub(crate) type Entry = (Bytes, Bytes);

/// The entries that have been flushed.
pub(crate) trait Store {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>>;

    /// The entries from a key up to, but without, a greater one.
    fn range(&self, from: &[u8], to: &[u8]) -> ByteEntries<'_>;
}

/// The store of a pull query, which never flushes, and of a task without state.
pub(crate) struct NoStore;

impl Store for NoStore {
    fn get(&self, _: &[u8]) -> Result<Option<Bytes>> {
        Ok(None)
    }

    fn range(&self, _: &[u8], _: &[u8]) -> ByteEntries<'_> {
        Box::new(std::iter::empty())
    }
}

/// A write that has not been flushed.
struct Write {
    value: Option<Bytes>,
    /// Whether the store may have the key. If not, a deletion leaves no trace.
    may_be_stored: bool,
}

#[derive(Default)]
pub(super) struct Writes {
    entries: BTreeMap<Bytes, Write>,
    pub(super) bytes: usize,
    /// Whether they are never flushed, so that the store has no keys.
    pub(super) is_permanent: bool,
}

impl Writes {
    pub(super) fn take(&mut self) -> impl Iterator<Item = (Bytes, Option<Bytes>)> + use<> {
        self.bytes = 0;
        std::mem::take(&mut self.entries).into_iter().map(|(key, write)| (key, write.value))
    }
}

pub(super) struct State<'s> {
    pub(super) writes: &'s mut Writes,
    pub(super) store: &'s dyn Store,
}

impl State<'_> {
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        self.writes.entries.get(key).map_or_else(|| self.store.get(key), |write| Ok(write.value.clone()))
    }

    /// Writes a value, or deletes the key. `may_exist` can be false only if the key has no value now.
    pub(super) fn put(&mut self, key: &[u8], value: Option<&[u8]>, may_exist: bool) {
        let Writes { entries, bytes, is_permanent } = self.writes;
        let (value, may_be_stored) = (value.map(Bytes::copy_from_slice), may_exist && !*is_permanent);
        let length = |value: &Option<Bytes>| value.as_ref().map_or(0, Bytes::len);
        *bytes += length(&value);
        // Most keys are new, and copying one costs less than a second search.
        match entries.entry(Bytes::copy_from_slice(key)) {
            btree_map::Entry::Occupied(mut entry) => {
                *bytes -= length(&std::mem::replace(&mut entry.get_mut().value, value));
                if entry.get().value.is_none() && !entry.get().may_be_stored {
                    entry.remove();
                    *bytes -= key.len() + ENTRY_OVERHEAD;
                }
            }
            btree_map::Entry::Vacant(entry) if value.is_some() || may_be_stored => {
                *bytes += key.len() + ENTRY_OVERHEAD;
                entry.insert(Write { value, may_be_stored });
            }
            btree_map::Entry::Vacant(_) => {}
        }
    }

    pub(super) fn delete(&mut self, key: &[u8]) {
        self.put(key, None, true);
    }

    /// The entries from a key up to, but without, another one.
    pub(super) fn scan<'a>(&'a self, from: &[u8], to: &[u8]) -> impl Iterator<Item = Result<Entry>> + use<'a> {
        let (written, stored) = self.ranges(from, to);
        merge(written.peekable(), stored.peekable(), |written, stored| written <= stored)
    }

    /// As [`Self::scan`], from the last entry to the first.
    pub(super) fn scan_back<'a>(&'a self, from: &[u8], to: &[u8]) -> impl Iterator<Item = Result<Entry>> + use<'a> {
        let (written, stored) = self.ranges(from, to);
        merge(written.rev().peekable(), stored.rev().peekable(), |written, stored| written >= stored)
    }

    fn ranges<'a>(&'a self, from: &[u8], to: &[u8]) -> (btree_map::Range<'a, Bytes, Write>, ByteEntries<'a>) {
        let written = self.writes.entries.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to.max(from))));
        (written, if from < to { self.store.range(from, to) } else { NoStore.range(from, to) })
    }
}

/// A write hides the stored entry with its key.
fn merge<'a>(
    mut written: Peekable<impl Iterator<Item = (&'a Bytes, &'a Write)>>,
    mut stored: Peekable<impl Iterator<Item = Result<Entry>>>,
    is_write_first: impl Fn(&Bytes, &Bytes) -> bool,
) -> impl Iterator<Item = Result<Entry>> {
    std::iter::from_fn(move || {
        loop {
            let is_next = |(key, _): &(&Bytes, _)| match stored.peek() {
                Some(next) => next.as_ref().is_ok_and(|(other, _)| is_write_first(key, other)),
                None => true,
            };
            let Some((key, write)) = written.next_if(is_next) else { return stored.next() };
            stored.next_if(|next| next.as_ref().is_ok_and(|(other, _)| other == key));
            if let Some(value) = &write.value {
                return Some(Ok((key.clone(), value.clone())));
            }
        }
    })
}
