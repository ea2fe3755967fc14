//! [`StoreFiles`]: the paths of a store, its disk usage, and the meaning of its errors.

use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use ottla_env::fs;
use parking_lot::Mutex;

use crate::BoxError;
use crate::store::{StateBudget, StateFull, Taken};

/// Suffixes of the store's name: the checkpointed rows, the changes that did not fit in memory, and the file of
/// earlier releases.
pub(super) const ROWS: &str = ".lsm";
pub(super) const OVERFLOW: &str = ".overflow";
pub(super) const LEGACY: &str = ".redb";
/// The overflow of the store's temporary store.
pub(super) const TEMPORARY: &str = ".temporary";

/// The files of a store cannot be used. No exception handler may skip a record because of this.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StoreFailure {
    #[error("the state store {} is corrupt: {cause}", path.display())]
    Corrupt { path: PathBuf, cause: String },
    #[error("cannot access the state store {}: {cause}", path.display())]
    Io { path: PathBuf, cause: io::Error },
}

#[derive(Debug)]
pub(super) struct StoreFiles {
    /// The directory of the task, joined with the name of the store.
    base: PathBuf,
    pub(super) budget: StateBudget,
    usage: Mutex<Taken>,
    corruption: OnceLock<String>,
}

impl StoreFiles {
    pub(super) fn new(base: PathBuf, budget: &StateBudget) -> Arc<Self> {
        let files = Self { base, budget: budget.clone(), usage: budget.on_disk(0).into(), corruption: OnceLock::new() };
        files.measure();
        Arc::new(files)
    }

    pub(super) fn path(&self, suffix: &str) -> PathBuf {
        let mut path = self.base.clone().into_os_string();
        path.push(suffix);
        path.into()
    }

    /// Sets the disk usage to the size of the files. A legacy file does not count, so that its conversion fits.
    pub(super) fn measure(&self) {
        self.usage.lock().set([ROWS, OVERFLOW, TEMPORARY].iter().map(|suffix| size(&self.path(suffix))).sum());
    }

    /// Adds bytes that are about to be written to the disk usage.
    pub(super) fn reserve(&self, bytes: usize) -> Result<(), StateFull> {
        let mut usage = self.usage.lock();
        let total = usage.amount() + bytes as u64;
        usage.resize(total)
    }

    pub(super) fn remove(&self, suffixes: &[&str]) -> io::Result<()> {
        for suffix in suffixes {
            match self.path(suffix) {
                path if !fs::try_exists(&path)? => {}
                path if *suffix == LEGACY => fs::remove_file(path)?,
                path => fs::remove_dir_all(path)?,
            }
        }
        self.measure();
        Ok(())
    }

    /// Makes the names of the store and of its task durable.
    pub(super) fn sync_names(&self) -> Result<(), BoxError> {
        self.base.ancestors().skip(1).take(2).try_for_each(fs::sync_dir).map_err(|error| self.failed(error))
    }

    pub(super) fn is_corrupt(&self) -> bool {
        self.corruption.get().is_some()
    }

    /// Fails once corruption was detected, in case the caller of that operation ignored its error.
    pub(super) fn check(&self) -> Result<(), BoxError> {
        self.corruption.get().map_or(Ok(()), |cause| Err(self.corrupt(cause)))
    }

    #[cold]
    pub(super) fn corrupt(&self, cause: impl Display) -> BoxError {
        let cause = self.corruption.get_or_init(|| cause.to_string()).clone();
        StoreFailure::Corrupt { path: self.base.clone(), cause }.into()
    }

    /// Distinguishes a full disk, corruption, and errors that say nothing about the content of the files.
    #[cold]
    pub(super) fn failed(&self, error: impl Into<lsm_tree::Error>) -> BoxError {
        let cause = match error.into() {
            lsm_tree::Error::Io(cause) => cause,
            lsm_tree::Error::ChecksumMismatch { .. } => return self.corrupt("checksum mismatch"),
            _ => return self.corrupt("a file is missing or invalid"),
        };
        match cause.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge => {
                StateFull::Disk(format!("{}: {cause}", self.base.display())).into()
            }
            // A seek before the start of a truncated file is invalid input.
            ErrorKind::NotFound | ErrorKind::UnexpectedEof | ErrorKind::InvalidData | ErrorKind::InvalidInput => {
                self.corrupt(cause)
            }
            _ if fs::is_device_failure(&cause) => self.corrupt(cause),
            _ => StoreFailure::Io { path: self.base.clone(), cause }.into(),
        }
    }
}

fn size(directory: &Path) -> u64 {
    let entries = fs::read_dir(directory).into_iter().flatten();
    entries.map(|entry| if entry.is_dir { size(&directory.join(entry.name)) } else { entry.len }).sum()
}
