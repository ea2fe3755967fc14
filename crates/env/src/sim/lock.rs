//! Simulated locks between processes. A host runs one process, so a lock ends when its holder drops it or the host
//! dies.

use std::io;
use std::path::Path;

use super::context::Context;
use super::fs::{File, on_disk};

/// A held lock. Dropping it releases it; so does the death of the host.
#[derive(Debug)]
pub struct FileLock {
    context: Context,
    file: File,
}

/// Locks a file without waiting. Creates it if it is missing. Returns `None` if the lock is held.
///
/// # Errors
/// Errors of opening the file.
pub fn lock(path: impl AsRef<Path>) -> io::Result<Option<FileLock>> {
    let path = path.as_ref();
    let file = File::create(path)?;
    let free = on_disk("lock", path, |disk, _, _| Ok(disk.locks.insert(file.node())))?;
    Ok(free.then(|| FileLock { context: Context::current(), file }))
}

/// Id of the process that holds a lock: always 0, since simulated hosts have no process ids. `None` if the file is
/// missing or not locked.
///
/// # Errors
/// Errors of opening the file.
pub fn lock_holder(path: impl AsRef<Path>) -> io::Result<Option<u32>> {
    let path = path.as_ref();
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    on_disk("query the lock of", path, |disk, _, _| Ok(disk.locks.contains(&file.node()).then_some(0)))
}

impl FileLock {
    #[doc(hidden)]
    pub fn sync_file_system(&self) -> io::Result<()> {
        super::fs::sync_file_system(self.file.path())
    }
}

impl Drop for FileLock {
    fn drop(&mut self) {
        let node = self.file.node();
        let state = &mut *self.context.world.state.lock();
        let disk = &mut state.hosts[self.context.host].disk;
        // After a crash another process may hold the lock.
        if disk.generation == self.file.generation() {
            disk.locks.remove(&node);
        }
    }
}
