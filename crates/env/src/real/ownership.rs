//! Lets a process that runs as root give new files the owner of their directory.

use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::fs::{AtFlags, CWD, Gid, Mode, OFlags, Uid, fchown, fstat, openat, statat};

static IS_ENABLED: AtomicBool = AtomicBool::new(false);

/// If this process runs as root and one of these directories belongs to another user, files and directories that it
/// creates from now on get the owner and group of their parent. Returns whether they do.
pub fn inherit_owners<'p>(directories: impl IntoIterator<Item = &'p Path>) -> bool {
    let is_foreign = |dir: &Path| {
        let nearest = dir.ancestors().find_map(|dir| std::fs::metadata(dir).ok());
        nearest.is_some_and(|metadata| metadata.uid() != 0)
    };
    let is_needed = rustix::process::geteuid().is_root() && directories.into_iter().any(is_foreign);
    IS_ENABLED.fetch_or(is_needed, Ordering::Relaxed) || is_needed
}

/// Sets the owner of a file that may just have been created.
pub(super) fn of_new_file(file: &std::fs::File, path: &Path) {
    let is_new = |metadata: std::fs::Metadata| metadata.uid() == 0 && metadata.len() == 0 && metadata.nlink() == 1;
    if IS_ENABLED.load(Ordering::Relaxed) && file.metadata().is_ok_and(is_new) {
        inherit(file, path);
    }
}

/// Creates a directory with this mode and its missing parents with the usual one, and sets their owners.
pub(super) fn create_dir_all(path: &Path, mode: u32) -> io::Result<()> {
    let is_missing = |dir: &&Path| !dir.as_os_str().is_empty() && !dir.exists();
    let missing: Vec<&Path> = match IS_ENABLED.load(Ordering::Relaxed) {
        true => path.ancestors().take_while(is_missing).collect(),
        false => Vec::new(),
    };
    // A later chmod would leave a moment without protection, and could clear an inherited set-group-ID bit.
    match std::fs::DirBuilder::new().mode(mode).create(path) {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
            std::fs::DirBuilder::new().mode(mode).recursive(true).create(path)?;
        }
        Err(_) if path.is_dir() => {}
        Err(error) => return Err(error),
    }
    for dir in missing.into_iter().rev() {
        if let Ok(opened) = std::fs::File::open(dir) {
            inherit(&opened, dir);
        }
    }
    Ok(())
}

/// A failure, as on NFS with `root_squash`, does not affect this process. `ottla migrate check` finds such files.
fn inherit(opened: &impl AsFd, path: &Path) {
    let attempt = || {
        let parent = openat(CWD, crate::fs::parent(path), OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;
        let entry = statat(&parent, path.file_name().unwrap_or_default(), AtFlags::SYMLINK_NOFOLLOW)?;
        let (owner, own) = (fstat(&parent)?, fstat(opened)?);
        // The directory's owner could otherwise obtain any file through a symbolic link.
        if owner.st_uid != 0 && (entry.st_dev, entry.st_ino) == (own.st_dev, own.st_ino) {
            fchown(opened, Some(Uid::from_raw(owner.st_uid)), Some(Gid::from_raw(owner.st_gid)))?;
        }
        rustix::io::Result::Ok(())
    };
    let _ = super::refusals::with_spare_descriptors(|| Ok(attempt()?));
}
