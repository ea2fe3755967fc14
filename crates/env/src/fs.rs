//! Files and directories. All access is positional, and every error contains the path.
//!
//! Writes are not durable by themselves. Data is durable after [`File::sync_data`] or [`File::sync_all`]. A created,
//! renamed or removed name is durable after [`sync_dir`] of its directory. [`write_atomically`] and
//! [`create_dir_durably`] do all steps.
//!
//! All calls block. A network task may write to the page cache and read cached pages ([`File::is_cached`]). Syncs,
//! uncached reads, recovery and deletion belong on [`crate::task::blocking`] or a thread.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

pub use crate::platform::fs::{
    File, create_dir_all, create_private_dir, exists, file_id, file_len, make_private, modified_ms, mount_number,
    names_stamp, read, read_dir, remove_dir_all, remove_file, rename, rename_new, set_modified_ms, space, sync_dir,
    sync_file_system,
};
pub use crate::platform::lock::{FileLock, lock, lock_holder};
#[doc(hidden)]
pub use crate::real::ownership::inherit_owners;
#[doc(hidden)]
pub use crate::real::refusals::with_reserved_descriptors;

/// An entry of a directory, from [`read_dir`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct DirEntry {
    /// Name without the directory. [`read_dir`] skips names that are not UTF-8.
    pub name: String,
    /// Whether the entry is a directory, or a link to one.
    pub is_dir: bool,
    /// Length in bytes; 0 for a directory.
    pub len: u64,
}

/// Capacity of a file system.
#[derive(Copy, Clone, PartialEq, Eq, Debug)]
pub struct Space {
    /// Total bytes.
    pub total: u64,
    /// Bytes available to this process.
    pub available: u64,
}

/// Reads a whole UTF-8 file.
///
/// # Errors
/// Errors of [`read`], and `InvalidData` if the file is not UTF-8.
pub fn read_to_string(path: impl AsRef<Path>) -> io::Result<String> {
    let path = path.as_ref();
    let not_utf8 = |_| named("read", path, io::Error::new(io::ErrorKind::InvalidData, "the file is not UTF-8"));
    String::from_utf8(read(path)?).map_err(not_utf8)
}

/// Whether a file or directory exists. Unlike [`exists`], it does not take a failure of the disk for a missing file.
///
/// # Errors
/// Other errors of stat(2) than those for a missing name.
#[doc(hidden)]
pub fn try_exists(path: impl AsRef<Path>) -> io::Result<bool> {
    match file_id(path) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(false),
        found => found.map(|_| true),
    }
}

/// Replaces a file atomically: after a crash it has the old or the new content. Writes and syncs `<path>.tmp`, renames
/// it to `path`, and syncs the directory. The new content is durable when the function returns.
///
/// # Errors
/// Errors of the steps. The old content remains unless only the last step failed.
#[cfg_attr(debug_assertions, track_caller)]
pub fn write_atomically(path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> io::Result<()> {
    let path = path.as_ref();
    let temporary = temporary(path);
    let file = File::create_briefly(&temporary)?;
    file.set_len(0)?;
    file.write_all_at(content.as_ref(), 0)?;
    file.sync_all()?;
    drop(file);
    rename(&temporary, path)?;
    sync_dir(parent(path))
}

/// Writes a new file that only its owner can read, such as one with a private key, and syncs it.
///
/// # Errors
/// `AlreadyExists`; errors of the steps.
pub fn write_private(path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> io::Result<()> {
    let path = path.as_ref();
    let file = File::create_new(path)?;
    // Before the content: others could read it in between.
    make_private(path)?;
    file.write_all_at(content.as_ref(), 0)?;
    file.sync_all()?;
    sync_dir(parent(path))
}

/// Creates a directory and its missing parents, and makes their names durable.
///
/// # Errors
/// Errors of the steps.
#[cfg_attr(debug_assertions, track_caller)]
pub fn create_dir_durably(path: impl AsRef<Path>) -> io::Result<()> {
    durably(path.as_ref(), |path| create_dir_all(path))
}

/// As [`create_private_dir`], and makes the new names durable.
///
/// # Errors
/// Errors of the steps.
#[cfg_attr(debug_assertions, track_caller)]
pub fn create_private_dir_durably(path: impl AsRef<Path>) -> io::Result<()> {
    durably(path.as_ref(), |path| create_private_dir(path))
}

#[cfg_attr(debug_assertions, track_caller)]
fn durably(path: &Path, create: fn(&Path) -> io::Result<()>) -> io::Result<()> {
    let is_missing = |dir: &&Path| !dir.as_os_str().is_empty() && !exists(dir);
    let missing: Vec<&Path> = path.ancestors().take_while(is_missing).collect();
    create(path)?;
    // Sync parents first: the name of a child is useless without them.
    for made in missing.into_iter().rev() {
        sync_dir(parent(made))?;
    }
    Ok(())
}

/// Replaces a file like [`write_atomically`], but without a sync: a crash can leave the new name without its content
/// until the file system is synced.
///
/// # Errors
/// Errors of the steps.
pub fn replace_unsynced(path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> io::Result<()> {
    let path = path.as_ref();
    let temporary = temporary(path);
    let file = File::create_briefly(&temporary)?;
    file.set_len(0)?;
    file.write_all_at(content.as_ref(), 0)?;
    rename(&temporary, path)
}

fn temporary(path: &Path) -> PathBuf {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".tmp");
    PathBuf::from(temporary)
}

impl File {
    /// Reads until `buf` is full or the file ends. Returns the number of bytes.
    ///
    /// # Errors
    /// Errors of reading.
    pub fn read_full_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        fill(buf, offset, |buf, offset| self.read_at(buf, offset))
    }

    /// Fills `buf` with the bytes from `offset` on.
    ///
    /// # Errors
    /// Errors of reading, and `UnexpectedEof` if the file is too short.
    pub fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        fill_exactly(self.path(), buf, offset, |buf, offset| self.read_at(buf, offset))
    }
}

/// Reads by `read_at` until `buf` is full or the file ends. Returns the number of bytes.
pub(crate) fn fill(
    buf: &mut [u8],
    offset: u64,
    read_at: impl Fn(&mut [u8], u64) -> io::Result<usize>,
) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buf.len() {
        match read_at(&mut buf[filled..], offset + filled as u64)? {
            0 => break,
            n => filled += n,
        }
    }
    Ok(filled)
}

/// Reads by `read_at` until `buf` is full. Fails with `UnexpectedEof` if the file is too short.
pub(crate) fn fill_exactly(
    path: &Path,
    buf: &mut [u8],
    offset: u64,
    read_at: impl Fn(&mut [u8], u64) -> io::Result<usize>,
) -> io::Result<()> {
    let wanted = buf.len();
    let got = fill(buf, offset, read_at)?;
    if got < wanted {
        let what = format!("unexpected end of file, {} bytes before {}", wanted - got, offset + wanted as u64);
        return Err(named("read", path, io::Error::new(io::ErrorKind::UnexpectedEof, what)));
    }
    Ok(())
}

/// Reads a range by `read_at`, up to the end of the file, and keeps none of its bytes.
pub(crate) fn read_and_discard(
    offset: u64,
    len: u64,
    read_at: impl Fn(&mut [u8], u64) -> io::Result<usize>,
) -> io::Result<()> {
    /// Most bytes of one read.
    const CHUNK: u64 = 128 << 10;
    let mut scratch = vec![0; CHUNK.min(len) as usize];
    let (mut at, end) = (offset, offset.saturating_add(len));
    while at < end {
        match read_at(&mut scratch, at)? {
            0 => break,
            n => at += n as u64,
        }
    }
    Ok(())
}

/// Directory of a path; `.` for a bare name.
pub(crate) fn parent(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        Some(_) => Path::new("."),
        None => path,
    }
}

/// Adds the operation and the path to the message of an error. The kind stays the same.
pub(crate) fn named(operation: &str, path: &Path, error: io::Error) -> io::Error {
    with_text(format!("{operation} {}: {error}", path.display()), error)
}

/// As [`named`], for a failed sync: what it had to write may be lost, whatever the system says.
pub(crate) fn named_sync(operation: &str, path: &Path, error: io::Error) -> io::Error {
    let text = format!("{operation} {}: {error}", path.display());
    io::Error::new(error.kind(), Named { text, os_error: os_error(&error), is_sync: true, read: None })
}

/// Replaces the message of an error. The kind stays the same.
pub(crate) fn with_text(text: String, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), Named { text, os_error: os_error(&error), is_sync: false, read: None })
}

/// Adds the range of a failed read to an error from [`named`].
pub(crate) fn of_read(path: &Path, offset: u64, len: usize, mut error: io::Error) -> io::Error {
    if let Some(named) = error.get_mut().and_then(|inner| inner.downcast_mut::<Named>()) {
        named.read = Some((path.to_owned(), offset..offset.saturating_add(len as u64)));
    }
    error
}

/// The file and the positions of a read that the system has failed.
#[doc(hidden)]
#[must_use]
pub fn failed_read(error: &io::Error) -> Option<(&Path, Range<u64>)> {
    named_error(error)?.read.as_ref().map(|(path, positions)| (path.as_path(), positions.clone()))
}

/// Whether the device or the file system has reported that the data itself may be bad. A timeout, a lost connection to
/// the device, and a lack of space, descriptors or permissions are not device failures.
#[must_use]
pub fn is_device_failure(error: &io::Error) -> bool {
    use rustix::io::Errno;
    const OF_DATA: &[Errno] = &[
        // Any error without a code of its own, and any failed read through the page cache.
        Errno::IO,
        // A medium error, such as a bad sector.
        Errno::NODATA,
        // A mismatch of the protection information, or of a checksum of dm-integrity.
        Errno::ILSEQ,
        // A wrong checksum in the metadata of ext4 or XFS.
        Errno::BADMSG,
        // Other corruption of that metadata.
        #[cfg(target_os = "linux")]
        Errno::UCLEAN,
        // A hardware error of the target.
        #[cfg(target_os = "linux")]
        Errno::REMOTEIO,
    ];
    os_error(error).is_some_and(|error| OF_DATA.iter().any(|known| known.raw_os_error() == error))
}

/// Whether the process or the system has no free file descriptor.
#[must_use]
pub fn is_want_of_descriptors(error: &io::Error) -> bool {
    let wants = [rustix::io::Errno::MFILE, rustix::io::Errno::NFILE];
    os_error(error).is_some_and(|error| wants.iter().any(|want| want.raw_os_error() == error))
}

/// Whether the system refuses a call that it may allow a moment later: for want of file descriptors, threads, or memory
/// of its own. What was written before is intact. A failed sync is no refusal.
#[must_use]
pub fn is_refusal(error: &io::Error) -> bool {
    let wants = [rustix::io::Errno::NOMEM, rustix::io::Errno::AGAIN];
    let wants_memory = || os_error(error).is_some_and(|error| wants.iter().any(|want| want.raw_os_error() == error));
    named_error(error).is_none_or(|named| !named.is_sync) && (is_want_of_descriptors(error) || wants_memory())
}

fn named_error(error: &io::Error) -> Option<&Named> {
    error.get_ref()?.downcast_ref()
}

fn os_error(error: &io::Error) -> Option<i32> {
    named_error(error).map_or_else(|| error.raw_os_error(), |named| named.os_error)
}

/// A system error with the operation and the file name.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
struct Named {
    text: String,
    os_error: Option<i32>,
    is_sync: bool,
    read: Option<(PathBuf, Range<u64>)>,
}

#[cfg(test)]
mod tests;
