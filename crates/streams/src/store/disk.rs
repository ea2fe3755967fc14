//! [`DiskStores`]: a [`ByteStore`] on disk, in a database of `redb` for each store.
//!
//! ```text
//! put ──> pending, in memory ──checkpoint──> one transaction: rows and the offset of the changelog
//! get, range <── both
//! ```
//!
//! So a store on disk always is what a committed changelog says, also after a crash, and the restoration goes on from
//! its offset. Only a task that writes more between two checkpoints than the [`StateBudget`] lets it keep in memory
//! puts rows on disk early. Until the next checkpoint, a crash then costs a restoration from the beginning.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, btree_map};
use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use ottla_env::fs::{self, File, FileLock};
use parking_lot::Mutex;
use redb::{
    Database, DatabaseError, ReadOnlyTable, ReadableDatabase, ReadableTable, ReadableTableMetadata, StorageError,
    TableDefinition,
};

use super::extent::{Backend, Extent};
use super::memory::is_empty;
use super::{ByteEntries, ByteStore, Checkpoint, MemoryStore, StateBudget, StoreSupplier, Taken};
use crate::serde::take;
use crate::{BoxError, TaskId};

/// Bytes of a store's pages that are kept in memory while only its checkpoint is read.
const CACHE_OF_CHECKPOINT: usize = 1 << 20;
/// Rows that are removed in one go.
const REMOVED_AT_ONCE: usize = if cfg!(test) { 2 } else { 1000 };
/// Changes with the keys of any kind of store. A store with another number is restored from the beginning.
const FORMAT: u8 = 2;
/// The end of the name of a store's file.
const SUFFIX: &str = ".redb";

const ROWS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("rows");
const CHECKPOINT: TableDefinition<'_, (), &[u8]> = TableDefinition::new("checkpoint");

/// The stores of an application in one directory: `TASK/STORE.redb`. Only one process can have it open.
#[derive(Debug, Clone)]
pub struct DiskStores {
    pub(super) directory: Arc<Path>,
    budget: StateBudget,
    _lock: Arc<FileLock>,
    tasks: Arc<Mutex<BTreeMap<TaskId, StoresOfTask>>>,
}

/// The stores of a task that has a directory.
#[derive(Debug, Default)]
struct StoresOfTask {
    /// Stores that the task has open.
    open: BTreeSet<String>,
    /// The offset of each store's last checkpoint.
    offsets: BTreeMap<String, i64>,
    /// What the file of each store takes of the disk.
    extents: BTreeMap<String, Arc<Extent>>,
}

impl DiskStores {
    /// Opens or creates the directory.
    ///
    /// # Errors
    /// When it cannot be written, or another process has it open.
    pub fn open(directory: impl AsRef<Path>) -> io::Result<Self> {
        Self::open_within(directory, &StateBudget::default())
    }

    /// As [`Self::open`], with the budget that the files share with those of other applications.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_within(directory: impl AsRef<Path>, budget: &StateBudget) -> io::Result<Self> {
        let directory = directory.as_ref();
        fs::create_dir_all(directory)?;
        let Some(lock) = fs::lock(directory.join(".lock"))? else {
            let text = format!("another process has the state directory {} open", directory.display());
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, text));
        };
        let mut tasks = BTreeMap::new();
        for entry in fs::read_dir(directory)? {
            let Some(task) = task_of(&entry.name) else { continue };
            let directory = directory.join(&entry.name);
            let mut stores = StoresOfTask::default();
            for file in fs::read_dir(&directory)? {
                let Some(store) = file.name.strip_suffix(SUFFIX) else { continue };
                let path = path(&directory, store);
                let extent = Extent::of(&path, budget);
                stores.offsets.insert(store.to_owned(), offset_of(&path, &extent));
                stores.extents.insert(store.to_owned(), extent);
            }
            tasks.insert(task, stores);
        }
        let (directory, budget) = (directory.into(), budget.clone());
        Ok(Self { directory, budget, _lock: Arc::new(lock), tasks: Arc::new(Mutex::new(tasks)) })
    }

    /// Whether a task of this process has stores open.
    #[must_use]
    pub fn is_open(&self, task: TaskId) -> bool {
        self.tasks.lock().get(&task).is_some_and(|stores| !stores.open.is_empty())
    }

    /// The tasks that have stores, but do not run here, each with the sum of the offsets that its stores have reached.
    #[must_use]
    pub fn dormant(&self) -> BTreeMap<TaskId, i64> {
        let tasks = self.tasks.lock();
        let dormant = tasks.iter().filter(|(_, stores)| stores.open.is_empty());
        dormant.map(|(task, stores)| (*task, stores.offsets.values().sum())).collect()
    }

    /// Deletes the stores of a task, unless they are open. Returns whether it did.
    ///
    /// # Errors
    /// When the directory cannot be written.
    pub fn remove(&self, task: TaskId) -> io::Result<bool> {
        // A task that opens its stores waits for the lock.
        let mut tasks = self.tasks.lock();
        if tasks.get(&task).is_none_or(|stores| !stores.open.is_empty()) {
            return Ok(false);
        }
        fs::remove_dir_all(self.directory.join(task.to_string()))?;
        tasks.remove(&task);
        Ok(true)
    }

    /// Deletes one store of a task. Fails if it is open.
    pub(crate) fn remove_store(&self, task: TaskId, store: &str) -> io::Result<()> {
        let mut tasks = self.tasks.lock();
        let Some(stores) = tasks.get_mut(&task) else { return Ok(()) };
        if stores.open.contains(store) {
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, format!("another thread has {store} open")));
        }
        fs::remove_file(path(&self.directory.join(task.to_string()), store))?;
        stores.offsets.remove(store);
        stores.extents.remove(store);
        Ok(())
    }

    /// Deletes all stores that are not open.
    pub(crate) fn clear(&self) {
        for task in self.dormant().into_keys() {
            if let Err(error) = self.remove(task) {
                tracing::warn!(%task, %error, "cannot delete the stores of a task");
            }
        }
    }

    /// Takes note that a task opens a store. Returns what its file takes of the disk.
    fn begin(&self, task: TaskId, store: &str) -> Option<Arc<Extent>> {
        let mut tasks = self.tasks.lock();
        let stores = tasks.entry(task).or_default();
        let is_free = stores.open.insert(store.to_owned());
        let extent = stores.extents.entry(store.to_owned()).or_insert_with(|| Arc::new(Extent::new(&self.budget)));
        is_free.then(|| Arc::clone(extent))
    }
}

fn path(directory: &Path, store: &str) -> PathBuf {
    directory.join(format!("{store}{SUFFIX}"))
}

/// The offset of a store's last checkpoint; 0 if the store has none, or cannot be read.
fn offset_of(path: &Path, extent: &Arc<Extent>) -> i64 {
    let read = || -> Result<Option<i64>, BoxError> {
        let checkpoints = database(path, extent, CACHE_OF_CHECKPOINT)?.begin_read()?.open_table(CHECKPOINT)?;
        let checkpoint = checkpoints.get(())?.and_then(|row| Checkpoint::read(row.value()).ok());
        Ok(checkpoint.map(|checkpoint| checkpoint.offset))
    };
    read().ok().flatten().unwrap_or(0)
}

fn task_of(directory: &str) -> Option<TaskId> {
    let (subtopology, partition) = directory.split_once('_')?;
    Some(TaskId { subtopology: subtopology.parse().ok()?, partition: partition.parse().ok()? })
}

impl StoreSupplier for DiskStores {
    fn open(&self, task: TaskId, store: &str) -> Result<Box<dyn ByteStore>, BoxError> {
        let Some(file) = self.budget.file() else {
            tracing::debug!(%task, store, "keeping the store in memory because too many stores have open files");
            return Ok(Box::new(MemoryStore::default()));
        };
        let directory = self.directory.join(task.to_string());
        let path = path(&directory, store);
        let Some(extent) = self.begin(task, store) else {
            return Err(format!("another thread has {} open", path.display()).into());
        };
        let mut in_use = InUse { task, store: store.to_owned(), offset: 0, stores: self.clone(), _file: file };
        fs::create_dir_all(&directory)?;
        let (memory, cache) = self.budget.cache();
        let (database, rows, checkpoint) = open(&path, &extent, cache).map_err(|error| extent.cause_of(error))?;
        in_use.offset = checkpoint.map_or(0, |checkpoint| checkpoint.offset);
        let pending = Pending { rows: BTreeMap::new(), bytes: 0, most: cache, _memory: memory };
        Ok(Box::new(DiskStore { rows, database, checkpoint, pending, extent, in_use }))
    }
}

type Rows = ReadOnlyTable<&'static [u8], &'static [u8]>;

/// Opens or creates the file of a store. Rows without a checkpoint are worth nothing.
fn open(path: &Path, extent: &Arc<Extent>, cache: usize) -> Result<(Database, Rows, Option<Checkpoint>), BoxError> {
    let database = match database(path, extent, cache) {
        Err(DatabaseError::Storage(error)) if is_damage(&error) => {
            tracing::warn!(path = %path.display(), %error, "the store is corrupt and will be restored");
            fs::remove_file(path)?;
            extent.truncate(0);
            database(path, extent, cache)
        }
        opened => opened,
    }?;
    let transaction = database.begin_write()?;
    let checkpoint = transaction.open_table(CHECKPOINT)?.get(())?.and_then(|row| Checkpoint::read(row.value()).ok());
    if checkpoint.is_none() {
        transaction.delete_table(ROWS)?;
    }
    drop(transaction.open_table(ROWS)?);
    transaction.commit()?;
    let rows = database.begin_read()?.open_table(ROWS)?;
    Ok((database, rows, checkpoint))
}

/// Whether a file is no database. A crash can leave one without its first bytes.
fn is_damage(error: &StorageError) -> bool {
    match error {
        StorageError::Corrupted(_) => true,
        StorageError::Io(error) => matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof),
        _ => false,
    }
}

fn database(path: &Path, extent: &Arc<Extent>, cache: usize) -> Result<Database, DatabaseError> {
    let file = if fs::exists(path) { File::open_rw(path) } else { File::create_new(path) };
    let backend = Backend::new(file.map_err(StorageError::from)?, extent);
    Database::builder().set_cache_size(cache).create_with_backend(backend)
}

/// Gives the file free when the store is closed.
struct InUse {
    task: TaskId,
    store: String,
    /// The offset of the last checkpoint.
    offset: i64,
    stores: DiskStores,
    _file: Taken,
}

impl Drop for InUse {
    fn drop(&mut self) {
        if let Some(stores) = self.stores.tasks.lock().get_mut(&self.task) {
            stores.open.remove(&self.store);
            stores.offsets.insert(std::mem::take(&mut self.store), self.offset);
        }
    }
}

impl Checkpoint {
    fn write(self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(29);
        bytes.put_u8(FORMAT);
        bytes.put_i64(self.offset);
        bytes.put_i64(self.observed_ms);
        bytes.put_i32(self.sequence);
        bytes.put_i64(self.written_ms);
        bytes.freeze()
    }

    fn read(mut bytes: &[u8]) -> Result<Self, BoxError> {
        if take(&mut bytes)? != [FORMAT] {
            return Err("the store was written by a different version".into());
        }
        let (offset, observed_ms) = (i64::from_be_bytes(take(&mut bytes)?), i64::from_be_bytes(take(&mut bytes)?));
        let sequence = i32::from_be_bytes(take(&mut bytes)?);
        Ok(Self { offset, observed_ms, sequence, written_ms: i64::from_be_bytes(take(&mut bytes)?) })
    }
}

struct DiskStore {
    rows: Rows,
    database: Database,
    /// What the rows on disk are, if a restoration may go on from them.
    checkpoint: Option<Checkpoint>,
    pending: Pending,
    extent: Arc<Extent>,
    /// The last field, because the others need the file until they are dropped.
    in_use: InUse,
}

/// Changes since the last checkpoint, or since the last write without one.
struct Pending {
    rows: BTreeMap<Bytes, Option<Bytes>>,
    bytes: usize,
    /// Bytes that the store keeps before it writes them without a checkpoint.
    most: usize,
    _memory: Taken,
}

impl DiskStore {
    /// Writes what is pending, and that it is the state of a checkpoint or of none.
    fn write(&mut self, checkpoint: Option<Checkpoint>) -> Result<(), BoxError> {
        self.commit(checkpoint).map_err(|error| self.extent.cause_of(error))
    }

    fn commit(&mut self, checkpoint: Option<Checkpoint>) -> Result<(), BoxError> {
        let mut transaction = self.database.begin_write()?;
        // Without it, opening the store after a crash would read all of it.
        transaction.set_quick_repair(true);
        let mut rows = transaction.open_table(ROWS)?;
        for (key, value) in &self.pending.rows {
            match value {
                Some(value) => rows.insert(&**key, &**value)?,
                None => rows.remove(&**key)?,
            };
        }
        drop(rows);
        let mut row = transaction.open_table(CHECKPOINT)?;
        match checkpoint {
            Some(checkpoint) => row.insert((), &*checkpoint.write())?,
            None => row.remove(())?,
        };
        drop(row);
        transaction.commit()?;
        self.rows = self.database.begin_read()?.open_table(ROWS)?;
        self.pending.rows.clear();
        (self.pending.bytes, self.checkpoint) = (0, checkpoint);
        self.in_use.offset = checkpoint.map_or(0, |checkpoint| checkpoint.offset);
        Ok(())
    }
}

impl ByteStore for DiskStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, BoxError> {
        match self.pending.rows.get(key) {
            Some(value) => Ok(value.clone()),
            None => Ok(self.rows.get(key)?.map(|value| Bytes::copy_from_slice(value.value()))),
        }
    }

    fn put(&mut self, key: Bytes, value: Option<Bytes>) -> Result<(), BoxError> {
        let key_len = key.len();
        let size = |value: &Option<Bytes>| key_len + value.as_ref().map_or(0, Bytes::len);
        self.pending.bytes += size(&value);
        self.pending.bytes -= self.pending.rows.insert(key, value).as_ref().map_or(0, size);
        if self.pending.bytes > self.pending.most { self.write(None) } else { Ok(()) }
    }

    fn range<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> ByteEntries<'a> {
        if is_empty(from, to) {
            return Box::new(std::iter::empty());
        }
        let on_disk: ByteEntries<'a> = match self.rows.range((from, to)) {
            Ok(rows) => Box::new(rows.map(|row| {
                let (key, value) = row?;
                Ok((Bytes::copy_from_slice(key.value()), Bytes::copy_from_slice(value.value())))
            })),
            Err(error) => Box::new(std::iter::once(Err(error.into()))),
        };
        let pending = self.pending.rows.range::<[u8], _>((from, to));
        Box::new(Merged { pending: Ends::new(pending), on_disk: Ends::new(on_disk) })
    }

    fn remove_below(&mut self, key: &[u8]) -> Result<(), BoxError> {
        let mut from = Bound::Unbounded;
        loop {
            let some = self.range(super::as_slice(&from), Bound::Excluded(key)).take(REMOVED_AT_ONCE);
            let expired = some.map(|row| Ok(row?.0)).collect::<Result<Vec<Bytes>, BoxError>>()?;
            let Some(last) = expired.last() else { return Ok(()) };
            from = Bound::Excluded(last.to_vec());
            expired.into_iter().try_for_each(|key| self.put(key, None))?;
        }
    }

    fn len(&self) -> usize {
        let on_disk = self.rows.len().ok().and_then(|rows| usize::try_from(rows).ok());
        on_disk.unwrap_or(0) + self.pending.rows.values().flatten().count()
    }

    fn is_empty(&self) -> bool {
        self.range(Bound::Unbounded, Bound::Unbounded).next().is_none()
    }

    fn is_durable(&self) -> bool {
        true
    }

    fn checkpoint(&self) -> Option<Checkpoint> {
        self.checkpoint
    }

    fn write_checkpoint(&mut self, checkpoint: Checkpoint) -> Result<(), BoxError> {
        if self.pending.rows.is_empty() && self.checkpoint == Some(checkpoint) {
            return Ok(());
        }
        self.write(Some(checkpoint))
    }
}

/// An iterator whose next items are seen from both ends.
struct Ends<I: Iterator> {
    rest: std::iter::Fuse<I>,
    first: Option<I::Item>,
    last: Option<I::Item>,
}

impl<I: DoubleEndedIterator> Ends<I> {
    fn new(items: I) -> Self {
        Self { rest: items.fuse(), first: None, last: None }
    }

    fn next(&mut self, from_end: bool) -> &mut Option<I::Item> {
        if from_end {
            self.last = self.last.take().or_else(|| self.rest.next_back()).or_else(|| self.first.take());
            &mut self.last
        } else {
            self.first = self.first.take().or_else(|| self.rest.next()).or_else(|| self.last.take());
            &mut self.first
        }
    }
}

/// Rows on disk with what is pending over them.
struct Merged<'a> {
    pending: Ends<btree_map::Range<'a, Bytes, Option<Bytes>>>,
    on_disk: Ends<ByteEntries<'a>>,
}

impl Merged<'_> {
    fn step(&mut self, from_end: bool) -> Option<Result<(Bytes, Bytes), BoxError>> {
        loop {
            let (pending, on_disk) = (self.pending.next(from_end), self.on_disk.next(from_end));
            let order = match (&pending, &on_disk) {
                (Some((pending, _)), Some(Ok((on_disk, _)))) if from_end => on_disk.cmp(pending),
                (Some((pending, _)), Some(Ok((on_disk, _)))) => (*pending).cmp(on_disk),
                (Some(_), None) => Ordering::Less,
                (_, Some(_)) => Ordering::Greater,
                (None, None) => return None,
            };
            if order == Ordering::Greater {
                return on_disk.take();
            }
            if order == Ordering::Equal {
                *on_disk = None;
            }
            if let Some((key, Some(value))) = pending.take() {
                return Some(Ok((key.clone(), value.clone())));
            }
        }
    }
}

impl Iterator for Merged<'_> {
    type Item = Result<(Bytes, Bytes), BoxError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.step(false)
    }
}

impl DoubleEndedIterator for Merged<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.step(true)
    }
}

#[cfg(test)]
mod tests;
