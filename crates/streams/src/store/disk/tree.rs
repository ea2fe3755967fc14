//! [`Tree`]: sorted rows in a directory of `lsm-tree`. Each write adds tables atomically, so there is no journal.

use std::ops::{Bound, RangeBounds};
use std::path::Path;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use lsm_tree::config::{PartitioningPolicy, RestartIntervalPolicy};
use lsm_tree::{AbstractTree, AnyIngestion, AnyTree, Config, Guard as _, SeqNo, SequenceNumberCounter, Slice};
use ottla_env::memory::Permit;

use super::compaction::{Compaction, table_bytes};
use super::files::StoreFiles;
use super::index::{self, IndexKind};
use super::layout::{self, HEADER_KEY, Header, LONG_KEY, entry_key, sort_prefix};
use super::shared::ReadCaches;
use super::verify;
use crate::BoxError;
use crate::store::memory::is_empty;
use crate::store::{ByteEntries, StateFull};

/// A tree up to this size is read from a copy in memory, which is several times faster.
const SMALL_BYTES: u64 = if cfg!(test) { 4 << 10 } else { 4 << 20 };
/// The memory of a row in that copy, beside its key and value.
const COPIED_ROW_BYTES: usize = 128;
/// The disk space of an entry, beside its key and value.
const ENTRY_BYTES: usize = 8;
/// Limits the entry of long keys with a common prefix, which is read and written as a whole.
const MAX_GROUP_BYTES: usize = if cfg!(test) { 1 << 20 } else { 256 << 20 };
/// A tree has large keys if one of this many bytes stays in memory, which keys of about 250 bytes reach.
const LARGE_KEYS_FRACTION: u64 = 256;
/// Rewriting a tree must free one byte of memory for this many on disk. Otherwise later compactions free it.
const REWRITE_FRACTION: u64 = 32;

type Row = (Bytes, Bytes);

pub(super) struct Tree {
    tree: AnyTree,
    files: Arc<StoreFiles>,
    caches: Arc<ReadCaches>,
    compaction: Compaction,
    index: IndexKind,
    /// The pinned bytes, if the keys are large.
    pinned: Permit,
    /// All rows, from the first read until the next write, if the tree is small.
    copy: OnceLock<Option<(Vec<Row>, Permit)>>,
    /// No row has a higher [`sort_prefix`]. Most reads of a window store are for later times than all rows on disk.
    /// The library would search every table for them, because each table ends with a header.
    max_prefix: OnceLock<u128>,
}

impl Tree {
    /// Opens the tree with this suffix, if the store has one.
    pub(super) fn open(files: &Arc<StoreFiles>, suffix: &str) -> Result<Option<Self>, BoxError> {
        let path = files.path(suffix);
        verify::tree(&path).map_err(|error| files.failed(error))?.then(|| Self::load(files, &path)).transpose()
    }

    pub(super) fn create(files: &Arc<StoreFiles>, suffix: &str) -> Result<Self, BoxError> {
        files.remove(&[suffix]).map_err(|error| files.failed(error))?;
        let tree = Self::load(files, &files.path(suffix))?;
        files.sync_names().map(|()| tree)
    }

    fn load(files: &Arc<StoreFiles>, path: &Path) -> Result<Self, BoxError> {
        let (caches, compaction) = (files.budget.stores.read_caches(), Compaction::default());
        let (index, pinned) = (IndexKind::Partitioned, files.budget.stores.indexes.permit(0));
        let tree = open_tables(path, &caches, &compaction, index).map_err(|error| files.failed(error))?;
        files.measure();
        let (copy, max_prefix) = (OnceLock::new(), OnceLock::new());
        Ok(Self { tree, files: Arc::clone(files), caches, compaction, index, pinned, copy, max_prefix })
    }

    /// Changes the index of new tables. The library reads its configuration only when it opens a tree.
    fn set_index(&mut self, index: IndexKind) -> Result<(), BoxError> {
        if index != self.index {
            self.compaction.finish()?;
            let path = &self.tree.tree_config().path;
            verify::tree(path).map_err(|error| self.files.failed(error))?;
            self.close_descriptors();
            self.tree =
                open_tables(path, &self.caches, &self.compaction, index).map_err(|error| self.files.failed(error))?;
            self.index = index;
        }
        Ok(())
    }

    /// Chooses an index that also suits the rows of another tree, before they are written to this one.
    pub(super) fn prepare_for(&mut self, other: &Self) -> Result<(), BoxError> {
        self.set_index(self.index.max(other.index))
    }

    /// Changes to unpinned indexes once the large keys of all trees exceed their part of the memory.
    fn limit_index(&mut self) -> Result<(), BoxError> {
        let is_over_limit = self.count_index();
        if is_over_limit || index::has_unpinned(&self.tree) {
            self.set_index(IndexKind::unpinned(&self.tree))?;
        }
        if is_over_limit && index::pins_more_than(&self.tree, REWRITE_FRACTION) {
            self.compaction.finish()?;
            let rewritten = self.tree.major_compact(table_bytes(&self.tree), SeqNo::MAX);
            self.files.measure();
            rewritten.map_err(|error| self.files.failed(error))?;
            self.count_index();
        }
        Ok(())
    }

    /// Returns whether this tree has large keys in memory, and all trees together have too many.
    fn count_index(&self) -> bool {
        let (all, is_large) =
            (&self.files.budget.stores.indexes, index::pins_more_than(&self.tree, LARGE_KEYS_FRACTION));
        self.pinned.resize(if is_large { self.pinned_bytes() } else { 0 });
        is_large && all.used() > all.limit()
    }

    /// Cached descriptors would keep the disk space of deleted tables.
    fn close_descriptors(&self) {
        for table in self.tree.current_version().iter_tables() {
            self.caches.descriptors.remove_for_table(&(self.tree.id(), table.id()).into());
        }
    }

    fn entry(&self, key: &[u8]) -> Result<Option<Slice>, BoxError> {
        self.tree.get(key, SeqNo::MAX).map_err(|error| self.files.failed(error))
    }

    /// The header of the last write.
    pub(super) fn header(&self) -> Result<Option<Header>, BoxError> {
        self.entry(HEADER_KEY)?
            .map(|bytes| Header::decode(&bytes).map_err(|error| self.files.corrupt(error)))
            .transpose()
    }

    fn copy(&self) -> Option<&[Row]> {
        let load = || {
            let (mut rows, permit) = (Vec::new(), self.files.budget.stores.copies.permit(0));
            for row in self.scan(Bound::Unbounded, Bound::Unbounded) {
                // Without the copy, the read that needs this row returns the error.
                rows.push(row.ok().filter(|(key, value)| permit.try_add(COPIED_ROW_BYTES + key.len() + value.len()))?);
            }
            Some((rows, permit))
        };
        let copy = self.copy.get_or_init(|| (self.tree.disk_space() <= SMALL_BYTES).then(load).flatten());
        copy.as_ref().map(|(rows, _)| &**rows)
    }

    /// Whether a key is certainly higher than those of all rows.
    fn ends_before(&self, key: &[u8]) -> bool {
        let read = || match self.scan(Bound::Unbounded, Bound::Unbounded).next_back() {
            None => 0,
            Some(Ok((last, _))) => sort_prefix(&last),
            // The read that needs this row returns the error.
            Some(Err(_)) => u128::MAX,
        };
        sort_prefix(key) > *self.max_prefix.get_or_init(read)
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, BoxError> {
        if self.ends_before(key) {
            return Ok(None);
        }
        if let Some(rows) = self.copy() {
            let found = rows.binary_search_by(|(other, _)| (**other).cmp(key)).ok();
            return Ok(found.and_then(|at| rows.get(at)).map(|(_, value)| value.clone()));
        }
        Ok(self.entry(&entry_key(key))?.and_then(|entry| match layout::split(key) {
            (_, None) => Some(Bytes::copy_from_slice(&entry)),
            (_, Some(rest)) => layout::decode_group(&entry).remove(rest),
        }))
    }

    pub(super) fn range(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> ByteEntries<'_> {
        if matches!(from, Bound::Included(key) | Bound::Excluded(key) if self.ends_before(key)) {
            return Box::new(std::iter::empty());
        }
        let Some(rows) = self.copy() else { return self.scan(from, to) };
        let start = rows.partition_point(|(key, _)| is_empty(from, Bound::Included(key)));
        let end = rows.partition_point(|(key, _)| !is_empty(Bound::Included(key), to));
        Box::new(rows.get(start..end).unwrap_or_default().iter().cloned().map(Ok))
    }

    fn scan(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> ByteEntries<'_> {
        // The entry of an excluded long key may contain other keys of the range.
        let including = |bound, unbounded| match bound {
            Bound::Included(key) | Bound::Excluded(key) => Bound::Included(entry_key(key)),
            Bound::Unbounded => unbounded,
        };
        let entries = (including(from, Bound::Unbounded), including(to, Bound::Excluded(HEADER_KEY.to_vec())));
        let rows = self.tree.range(entries, SeqNo::MAX, None).flat_map(|entry| {
            let (row, group) = match entry.into_inner() {
                Ok((key, value)) => match layout::split(layout::row_key(&key)) {
                    (key, None) => {
                        (Some(Ok((Bytes::copy_from_slice(key), Bytes::copy_from_slice(&value)))), Vec::new())
                    }
                    (prefix, Some(_)) => {
                        let row = |(rest, value): Row| Ok(([prefix, &rest].concat().into(), value));
                        (None, layout::decode_group(&value).into_iter().map(row).collect())
                    }
                },
                Err(error) => (Some(Err(self.files.failed(error))), Vec::new()),
            };
            row.into_iter().chain(group)
        });
        let bounds = (from.map(Bytes::copy_from_slice), to.map(Bytes::copy_from_slice));
        Box::new(rows.filter(move |row: &Result<Row, _>| !row.as_ref().is_ok_and(|(key, _)| !bounds.contains(key))))
    }

    /// The number of rows from a key on. It is an estimate unless the tree is small.
    pub(super) fn len_from(&self, floor: &[u8]) -> usize {
        let estimate = || self.tree.approximate_len().saturating_sub(2 * self.tree.tombstone_count() as usize);
        self.copy().map_or_else(estimate, |rows| rows.len() - rows.partition_point(|(key, _)| **key < *floor))
    }

    /// The memory of the top-level indexes, which are not in the block cache.
    pub(super) fn pinned_bytes(&self) -> usize {
        self.tree.pinned_block_index_size()
    }

    /// Writes changes, in the order of their keys, and a header. A crash keeps all of that or nothing.
    pub(super) fn write<B: AsRef<[u8]>>(
        &mut self,
        changes: impl Iterator<Item = Result<(B, Option<B>), BoxError>>,
        header: &Header,
    ) -> Result<(), BoxError> {
        self.compaction.catch_up(&self.tree, &self.files)?;
        self.copy.take();
        let mut max_prefix = 0;
        let changes = changes.inspect(|change| {
            if let Ok((key, Some(_))) = change {
                max_prefix = sort_prefix(key.as_ref());
            }
        });
        let written = self.tree.ingestion().map_err(|error| self.files.failed(error)).and_then(|mut tables| {
            self.add_changes(&mut tables, changes)?;
            self.add(&mut tables, HEADER_KEY, Some(&header.encode()))?;
            tables.finish().map_err(|error| self.files.failed(error))
        });
        if let Some(known) = self.max_prefix.get_mut() {
            *known = max_prefix.max(*known);
        }
        self.files.measure();
        written.map(|()| self.expire_below(&header.floor))
    }

    fn add_changes<B: AsRef<[u8]>>(
        &self,
        tables: &mut AnyIngestion<'_>,
        changes: impl Iterator<Item = Result<(B, Option<B>), BoxError>>,
    ) -> Result<(), BoxError> {
        let (mut changes, is_first) = (changes.peekable(), self.tree.table_count() == 0);
        while let Some((key, value)) = changes.next().transpose()? {
            let entry = entry_key(key.as_ref());
            if key.as_ref().len() < LONG_KEY {
                if value.is_some() || !is_first {
                    self.add(tables, &entry, value.as_ref().map(B::as_ref))?;
                }
                continue;
            }
            let mut group = layout::decode_group(self.entry(&entry)?.as_deref().unwrap_or_default());
            let mut next = Some((key, value));
            while let Some((key, value)) = next {
                let rest = Bytes::copy_from_slice(layout::split(key.as_ref()).1.unwrap_or_default());
                match value {
                    Some(value) => group.insert(rest, Bytes::copy_from_slice(value.as_ref())),
                    None => group.remove(&rest),
                };
                let is_in_group = |(key, _): &(B, _)| key.as_ref().starts_with(layout::row_key(&entry));
                next = changes.next_if(|change| change.as_ref().is_ok_and(is_in_group)).transpose()?;
            }
            let encoded = layout::encode_group(&group)?;
            if group.len() > 1 && encoded.len() > MAX_GROUP_BYTES {
                let cause = format!("keys with the same first {LONG_KEY} bytes are limited to {MAX_GROUP_BYTES} bytes");
                return Err(StateFull::Disk(cause).into());
            }
            self.add(tables, &entry, (!group.is_empty()).then_some(&*encoded))?;
        }
        Ok(())
    }

    fn add(&self, tables: &mut AnyIngestion<'_>, key: &[u8], value: Option<&[u8]>) -> Result<(), BoxError> {
        self.files.reserve(ENTRY_BYTES + key.len() + value.map_or(0, <[u8]>::len))?;
        let added = match value {
            Some(value) => tables.write(key, value),
            None => tables.write_tombstone(key),
        };
        added.map_err(|error| self.files.failed(error))
    }

    /// Lets compaction remove the rows below the floor of the tree's header.
    pub(super) fn expire_below(&self, floor: &[u8]) {
        self.compaction.set_floor(if floor.is_empty() { Vec::new() } else { entry_key(floor) });
    }

    /// Stops the removal of expired rows.
    pub(super) fn keep_expired(&mut self) -> Result<(), BoxError> {
        self.compaction.finish()?;
        self.expire_below(&[]);
        self.copy.take();
        self.max_prefix.take();
        Ok(())
    }

    /// Limits the memory of the indexes, and starts a compaction if one is due.
    pub(super) fn maintain(&mut self) -> Result<(), BoxError> {
        self.caches.measure();
        self.limit_index()?;
        self.compaction.start(&self.tree, &self.files)
    }
}

impl Drop for Tree {
    fn drop(&mut self) {
        let path = &self.tree.tree_config().path;
        if self.compaction.close() && matches!(verify::tree(path), Ok(true)) {
            // Opening a tree deletes the files that it does not use.
            drop(Self::load(&self.files, path));
        }
        self.close_descriptors();
    }
}

fn open_tables(
    path: &Path,
    caches: &ReadCaches,
    compaction: &Compaction,
    index: IndexKind,
) -> lsm_tree::Result<AnyTree> {
    let sequence = SequenceNumberCounter::default();
    let config = Config::new(path, sequence.clone(), SequenceNumberCounter::default())
        .use_cache(Arc::clone(&caches.blocks))
        .use_descriptor_table(Some(Arc::clone(&caches.descriptors)))
        .data_block_restart_interval_policy(RestartIntervalPolicy::all(4))
        // Whole filters would either stay in memory, or be read again for a single lookup.
        .filter_block_partitioning_policy(PartitioningPolicy::all(true))
        .with_compaction_filter_factory(Some(compaction.filter()));
    let tree = index.configure(config).open()?;
    sequence.set(tree.get_highest_persisted_seqno().unwrap_or(0) + 1);
    Ok(tree)
}
