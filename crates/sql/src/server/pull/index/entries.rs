//! [`Entries`]: the rows of a view in the order of some of its columns.
//!
//! ```text
//!   BY_VALUES, the indexed values, ALONE                      ->  the row
//!   BY_VALUES, the indexed values, SHARED, key of the record  ->  the row
//!   BY_KEY, key of the record  ->  the same up to the key of the record; empty if the record cannot be read
//! ```
//! While no two rows have the same values, a lookup is a point read, for which the store has Bloom filters.

use std::ops::{Bound, ControlFlow};

use ottla_streams::BoxError;

use crate::relational::encoding::{Reader, after, digest, put_comparable, put_row};
use crate::server::temporary::TemporaryStore;
use crate::topology::Row;
use crate::value::Value;

const BY_KEY: u8 = 0;
const BY_VALUES: u8 = 1;
const ALONE: u8 = 0;
const SHARED: u8 = 1;
/// A longer value is indexed by its digest, after a byte with which no value begins.
const MAX_VALUE_BYTES: usize = 100;
const DIGEST: u8 = 0;

/// The first bytes of the entries whose first indexed columns have these values.
pub(super) fn prefix<'v>(values: impl IntoIterator<Item = &'v Value>) -> Vec<u8> {
    let mut bytes = vec![BY_VALUES];
    for value in values {
        let start = bytes.len();
        put_comparable(&mut bytes, value);
        if bytes.len() - start > MAX_VALUE_BYTES {
            let digest = digest(&bytes[start..]);
            bytes.splice(start.., [DIGEST].into_iter().chain(digest));
        }
    }
    bytes
}

/// What a record makes of the row of its key.
pub(super) enum Update {
    Row { values: Vec<u8>, row: Vec<u8> },
    Deleted,
    Unreadable,
}

impl Update {
    pub(super) fn bytes(&self) -> usize {
        size_of::<Self>() + if let Self::Row { values, row } = self { values.len() + row.len() } else { 0 }
    }

    /// `indexed` has the positions of the indexed columns.
    pub(super) fn of_row(row: &[&Value], indexed: &[usize]) -> Self {
        let mut bytes = Vec::new();
        put_row(&mut bytes, row.iter().copied());
        Self::Row { values: prefix(indexed.iter().map(|at| row[*at])), row: bytes }
    }
}

pub(super) struct Entries {
    store: TemporaryStore,
    /// Distinguishes them from those of an earlier build.
    pub(super) build: u64,
    /// The number of keys whose last record cannot be read.
    pub(super) unreadable: usize,
    /// The number of rows that are stored with the key of their record.
    shared: usize,
}

/// The key of a row in the store, given the value of its record's key.
fn row_key(start: &[u8], record_key: &[u8]) -> Vec<u8> {
    [start, if start.ends_with(&[SHARED]) { record_key } else { &[] }].concat()
}

impl Entries {
    pub(super) fn new(store: TemporaryStore, build: u64) -> Self {
        Self { store, build, unreadable: 0, shared: 0 }
    }

    pub(super) fn apply(&mut self, key: &[u8], update: Update) -> Result<(), BoxError> {
        let by_key = [&[BY_KEY], key].concat();
        let old = self.store.get(&by_key)?;
        if let (Some(old), Update::Row { values, .. }) = (&old, &update)
            && old.split_last().is_some_and(|(_, own)| own == values)
            && let Update::Row { row, .. } = update
        {
            return self.store.put(row_key(old, key), Some(row));
        }
        match &old {
            Some(old) if old.is_empty() => self.unreadable -= 1,
            Some(old) => {
                self.shared -= usize::from(old.ends_with(&[SHARED]));
                self.store.put(row_key(old, key), None)?;
            }
            None => {}
        }
        let new = match update {
            Update::Deleted if old.is_none() => return Ok(()),
            Update::Deleted => None,
            Update::Unreadable => {
                self.unreadable += 1;
                Some(Vec::new())
            }
            Update::Row { mut values, row } => {
                let is_shared = self.shared > 0 || self.store.get(&[&values[..], &[ALONE]].concat())?.is_some();
                self.shared += usize::from(is_shared);
                values.push(if is_shared { SHARED } else { ALONE });
                self.store.put(row_key(&values, key), Some(row))?;
                Some(values)
            }
        };
        self.store.put(by_key, new)
    }

    /// Visits the rows with a [`prefix`], which have `width` columns, until `visit` breaks. `is_whole`: the prefix has
    /// all indexed columns.
    pub(super) fn visit<T>(
        &self,
        (prefix, is_whole): (&[u8], bool),
        width: usize,
        mut visit: impl FnMut(Row) -> ControlFlow<T>,
    ) -> Result<ControlFlow<T>, BoxError> {
        if is_whole && self.shared == 0 {
            let row = self.store.get(&[prefix, &[ALONE]].concat())?.map(|row| Reader(&row).row(width)).transpose()?;
            return Ok(row.map_or(ControlFlow::Continue(()), visit));
        }
        for entry in self.store.range(Bound::Included(prefix), &after(prefix)) {
            if let ControlFlow::Break(cause) = visit(Reader(&entry?.1).row(width)?) {
                return Ok(ControlFlow::Break(cause));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use ottla_streams::store::StateBudget;

    use super::*;
    use crate::server::temporary::TemporaryStores;

    #[test]
    fn lookups_find_the_rows_whether_or_not_others_share_their_values() {
        let stores = TemporaryStores::new(None, StateBudget::default());
        let (mut entries, mut rows, mut state) = (Entries::new(stores.create().unwrap(), 0), BTreeMap::new(), 1_u64);
        let mut below = |bound: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            ((state >> 33) % bound) as i32
        };
        let mut point_reads = 0;
        for version in 0..2_000 {
            let (key, value) = (below(4), below(8));
            let row = [value, version].map(Value::Integer);
            let (update, row) = match below(4) {
                0 => (Update::Deleted, None),
                1 => (Update::Unreadable, None),
                _ => (Update::of_row(&[&row[0], &row[1]], &[0]), Some(row.to_vec())),
            };
            rows.insert(key, (row, matches!(update, Update::Unreadable)));
            entries.apply(&vec![SHARED; key as usize], update).unwrap();
            assert_eq!(entries.unreadable, rows.values().filter(|(_, is_unreadable)| *is_unreadable).count());
            point_reads += usize::from(entries.shared == 0);
            for value in (0..8).map(Value::Integer) {
                let mut found = Vec::new();
                let take = |row| {
                    found.push(row);
                    ControlFlow::<()>::Continue(())
                };
                _ = entries.visit((&prefix([&value]), true), 2, take).unwrap();
                let mut expected =
                    Vec::from_iter(rows.values().flat_map(|(row, _)| row.clone()).filter(|row| row[0] == value));
                found.sort();
                expected.sort();
                assert_eq!(found, expected);
            }
        }
        assert!((100..1_900).contains(&point_reads), "{point_reads}");
    }
}
