//! [`Entries`]: the rows of a view in the order of some of its columns.
//!
//! ```text
//!   BY_KEY,    key of the record                   ->  the indexed values; empty if the record cannot be read
//!   BY_VALUES, the indexed values, key of the record  ->  the row
//! ```

use std::ops::{Bound, ControlFlow};

use ottla_streams::BoxError;

use crate::relational::encoding::{Reader, after, digest, put_comparable, put_row};
use crate::server::temporary::TemporaryStore;
use crate::topology::Row;
use crate::value::Value;

const BY_KEY: u8 = 0;
const BY_VALUES: u8 = 1;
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
}

impl Entries {
    pub(super) fn new(store: TemporaryStore, build: u64) -> Self {
        Self { store, build, unreadable: 0 }
    }

    pub(super) fn apply(&mut self, key: &[u8], update: Update) -> Result<(), BoxError> {
        let by_key = [&[BY_KEY], key].concat();
        let (old, new) = (
            self.store.get(&by_key)?,
            match &update {
                Update::Row { values, .. } => Some(values.clone()),
                Update::Deleted => None,
                Update::Unreadable => Some(Vec::new()),
            },
        );
        if old.as_deref() != new.as_deref() {
            match old {
                Some(old) if old.is_empty() => self.unreadable -= 1,
                Some(old) => self.store.put([&old[..], key].concat(), None)?,
                None => {}
            }
            self.unreadable += usize::from(matches!(update, Update::Unreadable));
            self.store.put(by_key, new)?;
        }
        let Update::Row { mut values, row } = update else { return Ok(()) };
        values.extend_from_slice(key);
        self.store.put(values, Some(row))
    }

    /// Visits the rows with a [`prefix`], which have `width` columns, until `visit` breaks.
    pub(super) fn visit<T>(
        &self,
        prefix: &[u8],
        width: usize,
        mut visit: impl FnMut(Row) -> ControlFlow<T>,
    ) -> Result<ControlFlow<T>, BoxError> {
        for entry in self.store.range(Bound::Included(prefix), &after(prefix)) {
            if let ControlFlow::Break(cause) = visit(Reader(&entry?.1).row(width)?) {
                return Ok(ControlFlow::Break(cause));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}
