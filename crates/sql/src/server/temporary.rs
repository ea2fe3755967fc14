//! [`TemporaryStore`]: sorted bytes that can be computed again. They are on disk if the server has a state directory.

use std::ops::Bound;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use ottla_env::memory::{Permit, Pool};
use ottla_env::{fs, task};
use ottla_streams::store::{ByteEntries, ByteStore, DiskStores, MemoryStore, StateBudget, StoreSupplier as _};
use ottla_streams::{BoxError, TaskId};

/// Creates the temporary stores of a server.
#[derive(Debug)]
pub(super) struct TemporaryStores {
    directory: Option<PathBuf>,
    budget: StateBudget,
    memory: Pool,
    next: AtomicU64,
}

pub(super) struct TemporaryStore {
    store: Box<dyn ByteStore>,
    directory: Option<PathBuf>,
    memory: Permit,
}

impl TemporaryStores {
    /// Deletes the stores of an earlier process.
    pub(super) fn new(directory: Option<PathBuf>, budget: StateBudget) -> Self {
        // Creating a store reports a directory that cannot be written.
        directory.iter().for_each(|directory| _ = fs::remove_dir_all(directory));
        let memory = Pool::new(usize::try_from(budget.memory().1).unwrap_or(usize::MAX));
        Self { directory, budget, memory, next: AtomicU64::new(0) }
    }

    /// Fails if the stores that only speed up queries should be deleted, to leave room for the others.
    pub(super) fn check_room(&self) -> Result<(), BoxError> {
        let (used, limit) = self.budget.disk();
        if self.directory.is_some() && used > limit / 4 * 3 {
            return Err("the state of the server exceeds three quarters of ottla.sql.state.max.bytes".into());
        }
        match self.memory.used() > self.memory.limit() / 4 {
            true => Err("indexes are limited to a quarter of ottla.sql.state.memory.max.bytes".into()),
            false => Ok(()),
        }
    }

    /// The caller may block.
    pub(super) fn create(&self) -> Result<TemporaryStore, BoxError> {
        let directory =
            self.directory.as_ref().map(|all| all.join(self.next.fetch_add(1, Ordering::Relaxed).to_string()));
        let memory = self.memory.permit(0);
        let mut new = TemporaryStore { store: Box::new(MemoryStore::default()), directory, memory };
        if let Some(directory) = &new.directory {
            let stores = DiskStores::open_within(directory, &self.budget)?;
            new.store = stores.open(TaskId { subtopology: 0, partition: 0 }, "rows")?.temporary();
        }
        Ok(new)
    }
}

impl TemporaryStore {
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, BoxError> {
        self.store.get(key)
    }

    pub(super) fn range(&self, from: Bound<&[u8]>, end: &[u8]) -> ByteEntries<'_> {
        self.store.range(from, Bound::Excluded(end))
    }

    /// Writes a value; `None` removes the key.
    pub(super) fn put(&mut self, key: Vec<u8>, value: Option<Vec<u8>>) -> Result<(), BoxError> {
        self.store.put(key.into(), value.map(Bytes::from))?;
        let bytes = self.store.memory_bytes();
        self.memory.shrink_to(bytes);
        match self.memory.try_add(bytes - self.memory.bytes()) {
            true => Ok(()),
            false => Err("it needs more memory than ottla.sql.state.memory.max.bytes".into()),
        }
    }
}

impl Drop for TemporaryStore {
    fn drop(&mut self) {
        let Some(directory) = &self.directory else { return };
        let store = std::mem::replace(&mut self.store, Box::new(MemoryStore::default()));
        // The next process deletes what remains.
        task::blocking_here(|| (drop(store), _ = fs::remove_dir_all(directory)));
    }
}
