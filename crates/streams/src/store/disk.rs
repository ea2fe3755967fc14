//! [`DiskStores`]: the state directory of an application.

mod compaction;
mod files;
mod index;
mod last_read;
mod layout;
mod legacy;
mod merged;
mod shared;
mod store;
mod tree;
mod verify;
mod write_buffer;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;

use ottla_env::fs::{self, FileLock};
use parking_lot::Mutex;

pub(crate) use files::StoreFailure;
pub(crate) use shared::SharedResources;

use super::{ByteStore, MemoryStore, StateBudget, StoreSupplier};
use crate::{BoxError, TaskId};
use files::{LEGACY, OVERFLOW, ROWS, StoreFiles, TEMPORARY};
use layout::Header;
use store::DiskStore;
use tree::Tree;

const SUFFIXES: [&str; 4] = [ROWS, OVERFLOW, TEMPORARY, LEGACY];

/// The stores of an application in one directory: `TASK/STORE.lsm`. Only one process can have it open.
#[derive(Debug, Clone)]
pub struct DiskStores {
    pub(super) directory: Arc<Path>,
    budget: StateBudget,
    /// Stores that cannot be restored from a topic.
    unlogged: Arc<BTreeSet<String>>,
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
    files: BTreeMap<String, Arc<StoreFiles>>,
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
        fs::create_private_dir(directory)?;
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
                let Some(store) = SUFFIXES.iter().find_map(|suffix| file.name.strip_suffix(suffix)) else { continue };
                let files = StoreFiles::new(directory.join(store), budget);
                stores.offsets.insert(store.to_owned(), offset_of(&files));
                stores.files.insert(store.to_owned(), files);
            }
            tasks.insert(task, stores);
        }
        let (directory, budget) = (directory.into(), budget.clone());
        Ok(Self {
            directory,
            budget,
            unlogged: Arc::default(),
            _lock: Arc::new(lock),
            tasks: Arc::new(Mutex::new(tasks)),
        })
    }

    /// Names the stores that must not be deleted when they are corrupt or the disk is full.
    pub(crate) fn with_unlogged(self, stores: BTreeSet<String>) -> Self {
        Self { unlogged: Arc::new(stores), ..self }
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
        stores.files.get(store).map_or(Ok(()), |files| files.remove(&SUFFIXES))?;
        stores.offsets.remove(store);
        stores.files.remove(store);
        Ok(())
    }

    /// Records the ID of the source topic from which a closed store is restored. Deletes the store if its offset
    /// belongs to another topic. Earlier releases stored the offset 0, so their stores stay.
    pub(crate) fn set_source(&self, task: TaskId, store: &str, topic_id: &str) -> io::Result<()> {
        let path = self.files(task, store, false).path(".source");
        if fs::try_exists(&path)? && fs::read(&path)? == topic_id.as_bytes() {
            return Ok(());
        }
        if self.tasks.lock().get(&task).and_then(|stores| stores.offsets.get(store)).is_some_and(|offset| *offset > 0) {
            self.remove_store(task, store)?;
        }
        fs::create_dir_all(self.directory.join(task.to_string()))?;
        fs::write_atomically(path, topic_id)
    }

    /// Frees disk space: deletes the closed stores that can be restored, and the incomplete files of the others.
    pub(crate) fn clear(&self) {
        for task in self.dormant().into_keys() {
            let stores = self.tasks.lock().get(&task).map(|stores| stores.files.clone()).unwrap_or_default();
            let clear = |(store, files): (&String, &Arc<StoreFiles>)| match self.unlogged.contains(store) {
                true => files.remove(&[OVERFLOW, TEMPORARY]).map(|()| drop(Tree::open(files, ROWS))),
                false => self.remove_store(task, store),
            };
            let cleared = match stores.keys().any(|store| self.unlogged.contains(store)) {
                true => stores.iter().try_for_each(clear),
                false => self.remove(task).map(drop),
            };
            if let Err(error) = cleared {
                tracing::warn!(%task, %error, "cannot delete the stores of a task");
            }
        }
    }

    /// The files of a store. With `renews`, earlier corruption is forgotten.
    fn files(&self, task: TaskId, store: &str, renews: bool) -> Arc<StoreFiles> {
        let mut tasks = self.tasks.lock();
        let files = &mut tasks.entry(task).or_default().files;
        if renews {
            files.remove(store);
        }
        let new = || StoreFiles::new(self.directory.join(task.to_string()).join(store), &self.budget);
        Arc::clone(files.entry(store.to_owned()).or_insert_with(new))
    }
}

/// The offset of a store's last checkpoint; 0 if the store has none, or cannot be read.
fn offset_of(files: &Arc<StoreFiles>) -> i64 {
    let header = if legacy::exists(files) { legacy::header(files) } else { load(files).map(|found| found.unzip().1) };
    header.ok().flatten().map_or(0, |header| header.checkpoint.offset)
}

/// Opens the rows of a store's last checkpoint.
fn load(files: &Arc<StoreFiles>) -> Result<Option<(Tree, Header)>, BoxError> {
    files.check()?;
    files.remove(&[OVERFLOW, TEMPORARY]).map_err(|error| files.failed(error))?;
    if legacy::exists(files) {
        legacy::convert(files)?;
    }
    let Some(tree) = Tree::open(files, ROWS)? else { return Ok(None) };
    Ok(tree.header()?.map(|header| (tree, header)))
}

fn task_of(directory: &str) -> Option<TaskId> {
    let (subtopology, partition) = directory.split_once('_')?;
    Some(TaskId { subtopology: subtopology.parse().ok()?, partition: partition.parse().ok()? })
}

impl StoreSupplier for DiskStores {
    fn open(&self, task: TaskId, store: &str) -> Result<Box<dyn ByteStore>, BoxError> {
        if self.budget.stores.max_files == 0 {
            return Ok(Box::new(MemoryStore::default()));
        }
        let directory = self.directory.join(task.to_string());
        if !self.tasks.lock().entry(task).or_default().open.insert(store.to_owned()) {
            return Err(format!("another thread has {} open", directory.join(store).display()).into());
        }
        let in_use = InUse { task, store: store.to_owned(), offset: 0, stores: self.clone() };
        let mut files = self.files(task, store, false);
        fs::create_dir_all(&directory).map_err(|error| files.failed(error))?;
        let found = match load(&files) {
            Err(error) if files.is_corrupt() && self.unlogged.contains(store) => {
                let path = files.path(if legacy::exists(&files) { LEGACY } else { ROWS });
                let remedy =
                    format!("restore {} from a backup, or delete it to start with an empty store", path.display());
                return Err(format!("{error}. It has no changelog: {remedy}").into());
            }
            Err(error) if files.is_corrupt() => {
                tracing::warn!(event = "state_store_corrupt", %task, store, %error, "the store is corrupt and will be restored");
                files.remove(&SUFFIXES)?;
                files = self.files(task, store, true);
                None
            }
            found => found?,
        };
        Ok(Box::new(DiskStore::new(files, found, Some(in_use))))
    }
}

/// Marks a store as open until this is dropped.
struct InUse {
    task: TaskId,
    store: String,
    /// The offset of the last checkpoint.
    offset: i64,
    stores: DiskStores,
}

impl Drop for InUse {
    fn drop(&mut self) {
        if let Some(stores) = self.stores.tasks.lock().get_mut(&self.task) {
            stores.open.remove(&self.store);
            stores.offsets.insert(std::mem::take(&mut self.store), self.offset);
        }
    }
}

#[cfg(test)]
mod tests;
