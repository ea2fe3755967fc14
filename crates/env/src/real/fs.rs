//! Files of the operating system, by std and rustix.
//!
//! Files are synced through std, which uses `F_FULLFSYNC` on macOS. There, fsync(2) does not flush the drive's cache.

use std::fs::{FileTimes, OpenOptions};
use std::io::{self, IoSlice, Read as _};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use super::ownership;
use super::refusals::{patiently, with_spare_descriptors};
use super::watchdog::watched;
use crate::fs::{DirEntry, Space, named, named_sync, with_text};

/// An open file. Dropping it closes it without a sync.
#[derive(Debug)]
pub struct File {
    file: Descriptor,
    /// Path for error messages; a rename does not change it.
    path: Box<Path>,
    /// Whether the descriptor has `O_DIRECT`.
    pub(super) is_direct: bool,
}

/// Closing the last descriptor of a deleted file frees its blocks, which may wait for the disk.
#[derive(Debug)]
struct Descriptor(Option<std::fs::File>);

impl std::ops::Deref for Descriptor {
    type Target = std::fs::File;

    fn deref(&self) -> &Self::Target {
        self.0.as_ref().expect("the file is open until it is dropped")
    }
}

impl Drop for Descriptor {
    fn drop(&mut self) {
        watched(|| self.0 = None);
    }
}

impl File {
    /// Opens an existing file for reading.
    ///
    /// # Errors
    /// Errors of open(2).
    pub fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::open_with(path.as_ref(), OpenOptions::new().read(true))
    }

    /// Opens an existing file for reading and writing.
    ///
    /// # Errors
    /// Errors of open(2).
    pub fn open_rw(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::open_with(path.as_ref(), OpenOptions::new().read(true).write(true))
    }

    /// Opens a file for reading and writing. Creates it if it is missing; keeps its content. The new name is durable
    /// after [`sync_dir`].
    ///
    /// # Errors
    /// Errors of open(2).
    pub fn create(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::create_with(path.as_ref(), OpenOptions::new().read(true).write(true).create(true).truncate(false))
    }

    /// Creates a file like [`File::create`], for a caller that closes it soon. Waits for a moment while the system
    /// refuses it.
    ///
    /// # Errors
    /// Errors of open(2).
    pub fn create_briefly(path: impl AsRef<Path>) -> io::Result<Self> {
        with_spare_descriptors(|| Self::create(&path))
    }

    /// Creates a file like [`File::create`], but fails if it exists.
    ///
    /// # Errors
    /// Errors of open(2), such as `AlreadyExists`.
    pub fn create_new(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::create_with(path.as_ref(), OpenOptions::new().read(true).write(true).create_new(true))
    }

    fn create_with(path: &Path, options: &OpenOptions) -> io::Result<Self> {
        Self::open_with(path, options).inspect(|created| ownership::of_new_file(&created.file, path))
    }

    fn open_with(path: &Path, options: &OpenOptions) -> io::Result<Self> {
        let file = watched(|| options.open(path)).map_err(|error| named("open", path, error))?;
        Ok(Self { file: Descriptor(Some(file)), path: path.into(), is_direct: false })
    }

    /// The path that the file was opened with.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads once. Returns the number of bytes; 0 at the end of the file.
    ///
    /// # Errors
    /// Errors of pread(2).
    pub fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        if self.is_direct {
            return self.read_aligned_at(buf, offset);
        }
        retry(|| self.file.read_at(buf, offset)).map_err(|error| self.read_error(offset, buf.len(), error))
    }

    #[cold]
    pub(super) fn read_error(&self, offset: u64, len: usize, error: io::Error) -> io::Error {
        crate::fs::of_read(&self.path, offset, len, named("read", &self.path, error))
    }

    /// Writes all of `buf` at `offset` to the page cache. A gap before it is filled with zeros.
    ///
    /// # Errors
    /// Errors of pwrite(2). A part of the bytes may have been written.
    pub fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        watched(|| self.file.write_all_at(buf, offset)).map_err(|error| named("write", &self.path, error))
    }

    /// Writes all of `bufs` from `offset` on, in as few calls as possible. Consumes `bufs`.
    ///
    /// # Errors
    /// Errors of pwritev(2). A part of the bytes may have been written.
    pub fn write_all_vectored_at(&self, bufs: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        let (mut bufs, mut offset) = (bufs, offset);
        // Skip leading empty slices: writing zero bytes would look like a full disk.
        IoSlice::advance_slices(&mut bufs, 0);
        while !bufs.is_empty() {
            match retry(|| self.pwritev(bufs, offset)) {
                Ok(0) => return Err(named("write", &self.path, io::ErrorKind::WriteZero.into())),
                Ok(n) => {
                    IoSlice::advance_slices(&mut bufs, n);
                    offset += n as u64;
                }
                Err(error) => return Err(named("write", &self.path, error)),
            }
        }
        Ok(())
    }

    fn pwritev(&self, bufs: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
        /// Maximum number of slices per call (IOV_MAX): 1024 on Linux and the BSDs.
        const MAX_SLICES: usize = 1024;
        Ok(rustix::io::pwritev(self, &bufs[..bufs.len().min(MAX_SLICES)], offset)?)
    }

    /// Length in bytes.
    ///
    /// # Errors
    /// Errors of fstat(2).
    // Nobody needs `is_empty` for a file.
    #[allow(clippy::len_without_is_empty)]
    pub fn len(&self) -> io::Result<u64> {
        watched(|| self.file.metadata())
            .map(|metadata| metadata.len())
            .map_err(|error| named("stat", &self.path, error))
    }

    /// Bytes that the file occupies on the device, including blocks after its end.
    ///
    /// # Errors
    /// Errors of fstat(2).
    pub fn allocated(&self) -> io::Result<u64> {
        watched(|| self.file.metadata())
            .map(|metadata| metadata.blocks() * 512)
            .map_err(|error| named("stat", &self.path, error))
    }

    /// Truncates the file, or extends it with zeros. Durable after [`File::sync_all`].
    ///
    /// # Errors
    /// Errors of ftruncate(2).
    pub fn set_len(&self, len: u64) -> io::Result<()> {
        retry(|| self.file.set_len(len)).map_err(|error| named("truncate", &self.path, error))
    }

    /// Makes content and length durable. After an error, all writes since the last successful sync may be lost, and a
    /// second sync may succeed wrongly: do not use the file any longer.
    ///
    /// # Errors
    /// Errors of fdatasync(2).
    pub fn sync_data(&self) -> io::Result<()> {
        watched(|| self.file.sync_data()).map_err(|error| named_sync("sync", &self.path, error))
    }

    /// Makes content, length and all other attributes durable.
    ///
    /// # Errors
    /// Errors of fsync(2).
    pub fn sync_all(&self) -> io::Result<()> {
        watched(|| self.file.sync_all()).map_err(|error| named_sync("sync", &self.path, error))
    }

    /// Allocates disk blocks without changing the length. Later writes to the range are cheaper and cannot run out of
    /// space.
    ///
    /// # Errors
    /// Errors of fallocate(2); `Unsupported` if the system or the file system lacks it.
    pub fn reserve(&self, offset: u64, len: u64) -> io::Result<()> {
        #[cfg(target_os = "linux")]
        {
            let keep_size = rustix::fs::FallocateFlags::KEEP_SIZE;
            retry(|| Ok(rustix::fs::fallocate(self, keep_size, offset, len)?))
                .map_err(|error| named("reserve", &self.path, error))
        }
        #[cfg(not(target_os = "linux"))]
        {
            let _ = (offset, len);
            Err(named("reserve", &self.path, io::ErrorKind::Unsupported.into()))
        }
    }
}

impl AsFd for File {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }
}

pub(super) fn retry<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match watched(&mut call) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            other => return other,
        }
    }
}

/// Reads a whole file, also one that does not name its length: a pipe, a file of `/proc`, or one that grows meanwhile.
/// The content of a pipe can be read once.
///
/// # Errors
/// Errors of open(2) and read(2); `FileTooLarge` for a device that never ends; `OutOfMemory`.
pub fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let path = path.as_ref();
    let file = with_spare_descriptors(|| File::open(path))?;
    let failed = |error| named("read", &file.path, error);
    let named_len = file.len()?;
    let mut content = Vec::new();
    let reserved = usize::try_from(named_len).map_err(|_| failed(io::ErrorKind::FileTooLarge.into()))?;
    content.try_reserve_exact(reserved).map_err(|_| failed(io::ErrorKind::OutOfMemory.into()))?;
    let max = named_len.saturating_add(UNNAMED_MAX);
    let got = watched(|| (&*file.file).take(max).read_to_end(&mut content)).map_err(failed)?;
    if got as u64 == max { Err(failed(io::ErrorKind::FileTooLarge.into())) } else { Ok(content) }
}

/// Maximum number of bytes that [`read`] takes beyond the length that the system names.
const UNNAMED_MAX: u64 = 64 << 20;

/// Renames a file or directory. Replaces an existing file. Durable after [`sync_dir`] of both directories.
///
/// # Errors
/// Errors of rename(2), with both paths.
pub fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    let (from, to) = (from.as_ref(), to.as_ref());
    let both = |error| with_text(format!("rename {} to {}: {error}", from.display(), to.display()), error);
    patiently(|| std::fs::rename(from, to)).map_err(both)
}

/// Renames a file, unless the new name exists. Of two that try at the same time, one succeeds. Durable after
/// [`sync_dir`].
///
/// # Errors
/// `AlreadyExists`, and errors of link(2) and unlink(2), with both paths.
pub fn rename_new(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    let (from, to) = (from.as_ref(), to.as_ref());
    let both = |error| with_text(format!("rename {} to new {}: {error}", from.display(), to.display()), error);
    match patiently(|| std::fs::hard_link(from, to)) {
        Ok(()) => patiently(|| std::fs::remove_file(from)),
        Err(error) if is_unsupported(&error) => patiently(|| rename_without_link(from, to)),
        Err(error) => Err(error),
    }
    .map_err(both)
}

fn is_unsupported(error: &io::Error) -> bool {
    use rustix::io::Errno;
    let codes = [Errno::PERM, Errno::NOTSUP, Errno::OPNOTSUPP, Errno::NOSYS, Errno::INVAL];
    Errno::from_io_error(error).is_some_and(|code| codes.contains(&code))
}

/// For file systems without hard links, such as SMB and exFAT. NFS has only the links.
fn rename_without_link(from: &Path, to: &Path) -> io::Result<()> {
    use rustix::fs::{CWD, RenameFlags, renameat_with};
    // SMB checks the flag only on the client, but creates directories exclusively.
    let lock = to.with_added_extension("renaming");
    std::fs::create_dir(&lock).map_err(|error| {
        io::Error::other(format!(
            "cannot create {}; if it exists and no other writer runs, remove it: {error}",
            lock.display()
        ))
    })?;
    let renamed = renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE).map_err(io::Error::from);
    let _ = std::fs::remove_dir(&lock);
    match renamed {
        Err(error) if is_unsupported(&error) => {
            Err(with_text(format!("the file system must allow hard links or RENAME_NOREPLACE: {error}"), error))
        }
        renamed => renamed,
    }
}

/// Removes a file. Durable after [`sync_dir`]; open files remain usable.
///
/// # Errors
/// Errors of unlink(2).
pub fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    patiently(|| std::fs::remove_file(path)).map_err(|error| named("remove", path, error))
}

/// Removes a directory with its content. Not atomic; durable after [`sync_dir`] of the parent.
///
/// # Errors
/// Errors of the removals. A part of the content may have been removed.
pub fn remove_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    with_spare_descriptors(|| std::fs::remove_dir_all(path)).map_err(|error| named("remove", path, error))
}

/// Creates a directory and its missing parents. Durable after [`sync_dir`] of each parent.
///
/// # Errors
/// Errors of mkdir(2). An existing directory is not an error.
pub fn create_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    patiently(|| ownership::create_dir_all(path, 0o777)).map_err(|error| named("create", path, error))
}

/// As [`create_dir_all`], for records or secrets: only the owner can enter the directory. Its parents get the usual
/// mode, and an existing directory keeps its own.
///
/// # Errors
/// As [`create_dir_all`].
pub fn create_private_dir(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    patiently(|| ownership::create_dir_all(path, 0o700)).map_err(|error| named("create", path, error))
}

/// Lists a directory, sorted by name. Skips names that are removed meanwhile.
///
/// # Errors
/// Errors of reading the directory.
pub fn read_dir(path: impl AsRef<Path>) -> io::Result<Vec<DirEntry>> {
    let path = path.as_ref();
    let mut entries = Vec::new();
    for entry in with_spare_descriptors(|| std::fs::read_dir(path)).map_err(|error| named("list", path, error))? {
        let entry = entry.map_err(|error| named("list", path, error))?;
        let (is_dir, len) = match kind_and_len(&entry) {
            Ok(found) => found,
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(named("stat", &entry.path(), error)),
        };
        if let Ok(name) = entry.file_name().into_string() {
            entries.push(DirEntry { name, is_dir, len });
        }
    }
    entries.sort_unstable();
    Ok(entries)
}

/// Type and length of a directory entry. Uses the data of the listing where possible, and avoids a lookup of the whole
/// path, since a start lists thousands of directories.
fn kind_and_len(entry: &std::fs::DirEntry) -> io::Result<(bool, u64)> {
    let kind = entry.file_type()?;
    if kind.is_dir() {
        return Ok((true, 0));
    }
    let metadata = if kind.is_symlink() { std::fs::metadata(entry.path())? } else { entry.metadata()? };
    Ok((metadata.is_dir(), if metadata.is_dir() { 0 } else { metadata.len() }))
}

/// Makes the names in a directory durable: earlier creations, renames and removals.
///
/// # Errors
/// Errors of opening and syncing the directory. Names may be lost then, as after a failed [`File::sync_data`].
pub fn sync_dir(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    let dir = with_spare_descriptors(|| std::fs::File::open(path)).map_err(|error| named("open", path, error))?;
    watched(|| dir.sync_all()).map_err(|error| named_sync("sync", path, error))
}

/// Makes all files and names of a file system durable with one call. Use it instead of thousands of single syncs.
///
/// # Errors
/// Errors of syncfs(2); data may be lost then, as after a failed [`File::sync_data`]. `Unsupported` if the system lacks
/// it, or does not report its errors.
pub fn sync_file_system(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    let dir = with_spare_descriptors(|| std::fs::File::open(path)).map_err(|error| named("open", path, error))?;
    syncfs(&dir, path)
}

#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub(super) fn syncfs(file: impl AsFd, path: &Path) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if syncfs_reports_errors(&rustix::system::uname().release().to_string_lossy()) {
        return rustix::fs::syncfs(file).map_err(|errno| named_sync("sync file system of", path, errno.into()));
    }
    Err(named("sync file system of", path, io::ErrorKind::Unsupported.into()))
}

/// Whether syncfs(2) of a Linux release, such as `5.15.0-91-generic`, reports failed writes: since 5.8.
#[cfg(target_os = "linux")]
fn syncfs_reports_errors(release: &str) -> bool {
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map(|digits| digits.parse::<u32>().unwrap_or(0));
    (numbers.next(), numbers.next()) >= (Some(5), Some(8))
}

/// Takes all rights on a file from everybody but its owner.
///
/// # Errors
/// Errors of chmod(2).
pub fn make_private(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    let owner_only = std::os::unix::fs::PermissionsExt::from_mode(0o600);
    std::fs::set_permissions(path, owner_only).map_err(|error| named("chmod", path, error))
}

/// Whether a file or directory exists; false on errors.
#[must_use]
pub fn exists(path: impl AsRef<Path>) -> bool {
    watched(|| path.as_ref().exists())
}

/// Length of a file.
///
/// # Errors
/// Errors of stat(2).
pub fn file_len(path: impl AsRef<Path>) -> io::Result<u64> {
    let path = path.as_ref();
    watched(|| std::fs::metadata(path)).map(|metadata| metadata.len()).map_err(|error| named("stat", path, error))
}

/// Number of a file that a copy does not have. It is made of the inode number and the time of creation, because a new
/// file can get the inode number of a deleted one.
///
/// # Errors
/// Errors of stat(2).
pub fn file_id(path: impl AsRef<Path>) -> io::Result<u64> {
    let path = path.as_ref();
    let metadata = watched(|| std::fs::metadata(path)).map_err(|error| named("stat", path, error))?;
    let created = metadata.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    // A file system without that time has the inode number alone.
    let created_ns = u64::try_from(created.as_nanos()).unwrap_or_default();
    Ok(metadata.ino() ^ created_ns.rotate_left(32))
}

/// A number of the mounted file system that holds a file. No other mount has it during a boot, not even a later one of
/// the same device, whose content may be an older snapshot. `None` if the system does not tell: Linux tells for ext4,
/// XFS, F2FS and tmpfs.
///
/// # Errors
/// Errors of stat(2).
pub fn mount_number(path: impl AsRef<Path>) -> io::Result<Option<u64>> {
    let path = path.as_ref();
    let device = watched(|| std::fs::metadata(path)).map_err(|error| named("stat", path, error))?.dev();
    Ok(number_of_mount(path, device))
}

#[cfg(target_os = "linux")]
fn number_of_mount(path: &Path, device: u64) -> Option<u64> {
    const TMPFS_MAGIC: i128 = 0x0102_1994;
    if rustix::fs::statfs(path).is_ok_and(|found| i128::from(found.f_type) == TMPFS_MAGIC) {
        // Its files end with the mount.
        return Some(device);
    }
    let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
    let link = std::fs::read_link(format!("/sys/dev/block/{major}:{minor}")).ok()?;
    let name = link.file_name()?;
    // The kernel creates this directory at the mount, and never uses an inode number of sysfs again.
    let of_mount = |kind| std::fs::metadata(Path::new("/sys/fs").join(kind).join(name)).ok();
    ["ext4", "xfs", "f2fs"].into_iter().find_map(of_mount).map(|directory| directory.ino())
}

#[cfg(not(target_os = "linux"))]
fn number_of_mount(_path: &Path, _device: u64) -> Option<u64> {
    None
}

/// Time of the last change of a directory's names, in nanoseconds (ctime). It also changes if another directory
/// replaces this one, and programs cannot set it.
///
/// # Errors
/// Errors of stat(2).
pub fn names_stamp(path: impl AsRef<Path>) -> io::Result<i64> {
    let path = path.as_ref();
    let metadata = watched(|| std::fs::metadata(path)).map_err(|error| named("stat", path, error))?;
    Ok(metadata.ctime().wrapping_mul(1_000_000_000).wrapping_add(metadata.ctime_nsec()))
}

/// Time of the last change of a file's content, in milliseconds since the Unix epoch.
///
/// # Errors
/// Errors of stat(2).
pub fn modified_ms(path: impl AsRef<Path>) -> io::Result<i64> {
    let path = path.as_ref();
    let modified = watched(|| std::fs::metadata(path)).and_then(|metadata| metadata.modified());
    let since_epoch = modified.map_err(|error| named("stat", path, error))?.duration_since(UNIX_EPOCH);
    Ok(i64::try_from(since_epoch.unwrap_or_default().as_millis()).unwrap_or(i64::MAX))
}

/// Sets the modification time, for a file that replaces another one. A crash can lose it.
///
/// # Errors
/// Errors of open(2) and utimensat(2).
pub fn set_modified_ms(path: impl AsRef<Path>, ms: i64) -> io::Result<()> {
    let path = path.as_ref();
    let modified = UNIX_EPOCH + Duration::from_millis(u64::try_from(ms).unwrap_or(0));
    let file = OpenOptions::new().write(true).open(path).map_err(|error| named("open", path, error))?;
    file.set_times(FileTimes::new().set_modified(modified)).map_err(|error| named("touch", path, error))
}

/// Capacity of the file system of a path.
///
/// # Errors
/// Errors of statvfs(2).
pub fn space(path: impl AsRef<Path>) -> io::Result<Space> {
    let path = path.as_ref();
    let stat = watched(|| rustix::fs::statvfs(path)).map_err(|errno| named("stat", path, errno.into()))?;
    Ok(Space {
        total: stat.f_blocks.saturating_mul(stat.f_frsize),
        available: stat.f_bavail.saturating_mul(stat.f_frsize),
    })
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn syncfs_reports_errors_since_linux_5_8() {
        let reports = ["5.8.0", "5.15.0-91-generic", "6.1.0-13-amd64", "10.0"];
        assert!(reports.into_iter().all(syncfs_reports_errors));
        let does_not = ["5.7.19", "4.18.0-513.el8.x86_64", "3.10.0-1160.el7.x86_64", "4.4.0-19041-Microsoft", "5", ""];
        assert!(!does_not.into_iter().any(syncfs_reports_errors));
    }

    /// No file system has hard links to directories.
    #[test]
    fn a_rename_without_a_hard_link_replaces_nothing() {
        let root = tempfile::tempdir().unwrap();
        let [first, second, target] = ["a", "b", "c"].map(|name| root.path().join(name));
        [&first, &second].into_iter().for_each(|path| create_dir_all(path).unwrap());
        rename_new(&first, &target).unwrap();
        assert_eq!(rename_without_link(&second, &target).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
    }
}
