//! Locks between processes. They are POSIX record locks like those of Java's `FileChannel.tryLock`, so that Ottla and
//! Apache Kafka exclude each other.
//!
//! POSIX record locks have two pitfalls. They belong to the process, so a second request of the same process would
//! succeed; a table of held paths refuses it. And closing *any* descriptor of the file in the process releases the
//! lock, so no other code may open a lock file.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use rustix::fs::FlockOperation;
use rustix::io::Errno;
use rustix::process::{Flock, FlockOffsetType, FlockType};

use super::fs::File;
use crate::fs::named;

static HELD: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// A held lock. Dropping it releases it; so does the end of the process.
#[derive(Debug)]
pub struct FileLock {
    /// Closing the file releases the lock.
    file: Option<File>,
    canonical: PathBuf,
}

/// Locks a file without waiting. Creates it if it is missing. Returns `None` if this or another process holds the lock.
///
/// # Errors
/// Errors of opening and locking the file.
pub fn lock(path: impl AsRef<Path>) -> io::Result<Option<FileLock>> {
    let path = path.as_ref();
    let directory = std::fs::canonicalize(crate::fs::parent(path)).map_err(|error| named("lock", path, error))?;
    let name = path.file_name().ok_or_else(|| named("lock", path, io::ErrorKind::InvalidInput.into()))?;
    let canonical = directory.join(name);

    // Check the table before opening the file: closing a second descriptor would release the lock.
    let mut held = HELD.lock();
    if held.contains(&canonical) {
        return Ok(None);
    }
    let file = File::create(path)?;
    match rustix::fs::fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => {
            held.insert(canonical.clone());
            Ok(Some(FileLock { file: Some(file), canonical }))
        }
        Err(Errno::AGAIN | Errno::ACCESS) => Ok(None),
        Err(errno) => Err(named("lock", path, errno.into())),
    }
}

/// Id of the process that holds a lock; `None` if the file is missing or not locked. Does not change the lock.
///
/// # Errors
/// Errors of opening the file and querying the lock.
pub fn lock_holder(path: impl AsRef<Path>) -> io::Result<Option<u32>> {
    let path = path.as_ref();
    let directory =
        std::fs::canonicalize(crate::fs::parent(path)).map_err(|error| named("query the lock of", path, error))?;
    let name = path.file_name().ok_or_else(|| named("query the lock of", path, io::ErrorKind::InvalidInput.into()))?;
    // As in `lock`: closing the descriptor would release a lock of this process.
    let held = HELD.lock();
    if held.contains(&directory.join(name)) {
        return Ok(Some(std::process::id()));
    }
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let wanted = Flock { start: 0, length: 0, pid: None, typ: FlockType::WriteLock, offset_type: FlockOffsetType::Set };
    let found = rustix::process::fcntl_getlk(&file, &wanted).map_err(|e| named("query the lock of", path, e.into()))?;
    // A process in another container has no id here.
    Ok(found.map(|lock| lock.pid.and_then(|pid| u32::try_from(pid.as_raw_nonzero().get()).ok()).unwrap_or(0)))
}

impl FileLock {
    /// As [`crate::fs::sync_file_system`], but reports every write that failed since the lock was taken, or since the
    /// last call. A new descriptor misses a failure that another process has already seen.
    #[doc(hidden)]
    pub fn sync_file_system(&self) -> io::Result<()> {
        self.file.iter().try_for_each(|file| super::fs::syncfs(file, &self.canonical))
    }
}

impl Drop for FileLock {
    fn drop(&mut self) {
        // Close the file under the mutex. Closing it later could release a lock that was granted meanwhile.
        let mut held = HELD.lock();
        self.file = None;
        held.remove(&self.canonical);
    }
}
