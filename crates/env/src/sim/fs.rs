//! The functions of `crate::fs` on the simulated disk of the current host. `file.rs` has the file methods.

use std::io;
use std::panic::Location;
use std::path::{Component, Path};

use rustix::io::Errno;

use super::calls::Call;
use super::context::Context;
use super::disk::{DirNode, Disk, FileNode, Node, NodeId, ROOT};
use super::faults::DiskOperation;
pub use super::file::File;
use super::rng::Rng;
use super::trace::{HASH_OF_NOTHING, hash};
use super::world::State;
use crate::fs::{DirEntry, Space, fill, named, named_sync};

/// Minimum duration of a sync.
pub(super) const SYNC_NS: u64 = 100_000;

/// Fails at random or by schedule; called before an operation and before each of its effects.
pub(super) fn fail_sometimes(disk: &mut Disk, operation: DiskOperation, rng: &mut Rng) -> Result<(), Errno> {
    if operation != DiskOperation::Read {
        disk.faults.effect()?;
    }
    if disk.faults.fails(operation, rng) { Err(Errno::IO) } else { Ok(()) }
}

/// Runs an operation on the current host's disk, unless the caller belongs to an old incarnation of the host.
pub(super) fn on_disk<T>(
    operation: &str,
    path: &Path,
    act: impl FnOnce(&mut Disk, &mut Rng, i64) -> Result<T, Errno>,
) -> io::Result<T> {
    let context = Context::current();
    let state = &mut *context.world.state.lock();
    let result = if state.hosts[context.host].life == context.life {
        state.call_disk((context.host, operation, path), act)
    } else {
        Err(Errno::IO)
    };
    let outcome = result.as_ref().map(|_| ()).map_err(|errno| errno.raw_os_error());
    state.note(format_args!("{operation} {} {outcome:?}", path.display()));
    result.map_err(|errno| error_of(operation, path, errno))
}

/// The error as the real platform returns it.
pub(super) fn error_of(operation: &str, path: &Path, errno: Errno) -> io::Error {
    let name = if operation == "sync" { named_sync } else { named };
    name(operation, path, errno.into())
}

/// Splits a path into names. Relative paths start at the root, too.
fn names(path: &Path) -> Result<Vec<String>, Errno> {
    let mut names = Vec::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => names.push(name.to_str().ok_or(Errno::ILSEQ)?.to_owned()),
            Component::ParentDir => drop(names.pop()),
            Component::RootDir | Component::CurDir | Component::Prefix(_) => {}
        }
    }
    Ok(names)
}

fn walk(disk: &Disk, names: &[String]) -> Result<NodeId, Errno> {
    names
        .iter()
        .try_fold(ROOT, |dir, name| disk.dir(dir).ok_or(Errno::NOTDIR)?.current.get(name).copied().ok_or(Errno::NOENT))
}

/// Finds the node of a path.
fn find(disk: &Disk, path: &Path) -> Result<NodeId, Errno> {
    walk(disk, &names(path)?)
}

/// Finds the existing directory of a path. Returns it with the last name.
pub(super) fn place(disk: &Disk, path: &Path) -> Result<(NodeId, String), Errno> {
    let mut names = names(path)?;
    let name = names.pop().ok_or(Errno::INVAL)?;
    let dir = walk(disk, &names)?;
    if disk.dir(dir).is_none() {
        return Err(Errno::NOTDIR);
    }
    Ok((dir, name))
}

/// Reads a whole file.
///
/// # Errors
/// Errors of opening and reading the file.
pub fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let mut content = vec![0; file.len()? as usize];
    let got = fill(&mut content, 0, |buf, offset| file.read_at(buf, offset))?;
    content.truncate(got);
    Ok(content)
}

/// Renames a file or directory. Replaces an existing file, or an empty directory by a directory.
///
/// # Errors
/// As rename(2).
pub fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    let (from, to) = (from.as_ref(), to.as_ref());
    on_disk("rename", from, |disk, rng, _| {
        let (source, target) = (place(disk, from)?, place(disk, to)?);
        let node = find(disk, from)?;
        let moves_dir = disk.dir(node).is_some();
        if moves_dir && names(to)?.starts_with(&names(from)?) && source != target {
            return Err(Errno::INVAL);
        }
        if let Ok(replaced) = find(disk, to) {
            match (moves_dir, disk.dir(replaced)) {
                (true, None) => return Err(Errno::NOTDIR),
                (false, Some(_)) => return Err(Errno::ISDIR),
                (true, Some(dir)) if !dir.current.is_empty() && replaced != node => return Err(Errno::NOTEMPTY),
                _ => {}
            }
        }
        fail_sometimes(disk, DiskOperation::Name, rng)?;
        if source != target {
            disk.rename(source, target, node);
        }
        Ok(())
    })
}

/// Renames a file, unless the new name exists.
///
/// # Errors
/// `AlreadyExists`, and those of [`rename`].
pub fn rename_new(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    let (from, to) = (from.as_ref(), to.as_ref());
    // Nothing else runs between the two steps.
    if exists(to) {
        return Err(io::ErrorKind::AlreadyExists.into());
    }
    rename(from, to)
}

/// Removes a file.
///
/// # Errors
/// As unlink(2).
pub fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    on_disk("remove", path, |disk, rng, _| {
        let (dir, name) = place(disk, path)?;
        if disk.dir(find(disk, path)?).is_some() {
            return Err(Errno::ISDIR);
        }
        fail_sometimes(disk, DiskOperation::Name, rng)?;
        disk.unlink(dir, &name);
        Ok(())
    })
}

/// Removes a directory with its content, one name after the other.
///
/// # Errors
/// As the removals. A part of the content may have been removed.
pub fn remove_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    on_disk("remove", path, |disk, rng, _| {
        let (dir, name) = place(disk, path)?;
        let node = find(disk, path)?;
        remove_below(disk, rng, node)?;
        fail_sometimes(disk, DiskOperation::Name, rng)?;
        disk.unlink(dir, &name);
        Ok(())
    })
}

fn remove_below(disk: &mut Disk, rng: &mut Rng, dir: NodeId) -> Result<(), Errno> {
    let entries = disk.dir(dir).ok_or(Errno::NOTDIR)?.current.clone();
    for (name, node) in entries {
        if disk.dir(node).is_some() {
            remove_below(disk, rng, node)?;
        }
        fail_sometimes(disk, DiskOperation::Name, rng)?;
        disk.unlink(dir, &name);
    }
    Ok(())
}

/// Creates a directory and its missing parents.
///
/// # Errors
/// As mkdir(2).
pub fn create_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    on_disk("create", path, |disk, rng, _| {
        let mut dir = ROOT;
        let names = names(path)?;
        for (position, name) in names.iter().enumerate() {
            let existing = disk.dir(dir).ok_or(Errno::NOTDIR)?.current.get(name).copied();
            dir = match existing {
                Some(id) if disk.dir(id).is_some() => id,
                Some(_) if position + 1 == names.len() => return Err(Errno::EXIST),
                Some(_) => return Err(Errno::NOTDIR),
                None => {
                    fail_sometimes(disk, DiskOperation::Name, rng)?;
                    disk.create(dir, name, Node::Dir(DirNode::default()))
                }
            };
        }
        Ok(())
    })
}

/// Lists a directory, sorted by name.
///
/// # Errors
/// As opening the directory.
pub fn read_dir(path: impl AsRef<Path>) -> io::Result<Vec<DirEntry>> {
    let path = path.as_ref();
    on_disk("list", path, |disk, rng, _| {
        fail_sometimes(disk, DiskOperation::Read, rng)?;
        let dir = disk.dir(find(disk, path)?).ok_or(Errno::NOTDIR)?;
        let entry = |(name, node): (&String, &NodeId)| {
            let len = match disk.node(*node) {
                Some(Node::File(file)) => Some(file.current.len() as u64),
                _ => None,
            };
            DirEntry { name: name.clone(), is_dir: len.is_none(), len: len.unwrap_or(0) }
        };
        Ok(dir.current.iter().map(entry).collect())
    })
}

/// Makes the names in a directory durable, unless the scenario ignores this call ([`super::Sim::without_dir_sync`]).
///
/// # Errors
/// EIO, injected. Names are then durable or not.
#[track_caller]
pub fn sync_dir(path: impl AsRef<Path>) -> io::Result<()> {
    let (path, caller) = (path.as_ref(), Location::caller());
    let world = Context::current().world;
    let is_left_out = world.note_dir_sync(caller);
    let result = on_disk("sync", path, |disk, rng, _| {
        let dir = find(disk, path)?;
        disk.faults.pass_dir_sync();
        fail_sometimes(disk, DiskOperation::Sync, rng)?;
        if is_left_out {
            disk.leave_out_sync(dir)
        } else {
            disk.sync_dir(dir)
        }
        Ok(())
    });
    world.state.lock().spend_ns(SYNC_NS);
    result
}

/// Makes all data on the disk durable.
///
/// # Errors
/// EIO, injected. Each change is then durable or not.
pub fn sync_file_system(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    let result = on_disk("sync", path, |disk, rng, _| {
        find(disk, path)?;
        let failed = fail_sometimes(disk, DiskOperation::Sync, rng);
        disk.sync_everything(failed.is_err().then_some(rng));
        failed
    });
    Context::current().world.state.lock().spend_ns(SYNC_NS);
    result
}

/// As [`create_dir_all`]: simulated directories have no owner.
///
/// # Errors
/// As mkdir(2).
pub fn create_private_dir(path: impl AsRef<Path>) -> io::Result<()> {
    create_dir_all(path)
}

/// No effect: simulated files have no owner.
///
/// # Errors
/// None.
pub fn make_private(_path: impl AsRef<Path>) -> io::Result<()> {
    Ok(())
}

/// Whether a file or directory exists.
#[must_use]
pub fn exists(path: impl AsRef<Path>) -> bool {
    let path = path.as_ref();
    on_disk("stat", path, |disk, _, _| find(disk, path)).is_ok()
}

fn with_file<T>(path: &Path, look: impl FnOnce(&FileNode) -> T) -> io::Result<T> {
    on_disk("stat", path, |disk, _, _| {
        let node = find(disk, path)?;
        disk.file(node).map(|file| look(file)).ok_or(Errno::ISDIR)
    })
}

/// Length of a file.
///
/// # Errors
/// As stat(2).
pub fn file_len(path: impl AsRef<Path>) -> io::Result<u64> {
    with_file(path.as_ref(), |file| file.current.len() as u64)
}

/// Number of a file that a copy does not have.
///
/// # Errors
/// As stat(2).
pub fn file_id(path: impl AsRef<Path>) -> io::Result<u64> {
    on_disk("stat", path.as_ref(), |disk, _, _| find(disk, path.as_ref()))
}

/// Number of mounts of the disk so far: it is mounted again after a power cut or [`super::restore_snapshot`].
///
/// # Errors
/// As stat(2).
pub fn mount_number(path: impl AsRef<Path>) -> io::Result<Option<u64>> {
    on_disk("stat", path.as_ref(), |disk, _, _| find(disk, path.as_ref()).map(|_| Some(disk.mounts())))
}

/// A number that changes with the names in a directory.
///
/// # Errors
/// As stat(2).
pub fn names_stamp(path: impl AsRef<Path>) -> io::Result<i64> {
    on_disk("stat", path.as_ref(), |disk, _, _| {
        let dir = disk.dir(find(disk, path.as_ref())?).ok_or(Errno::NOTDIR)?;
        let bytes = dir.current.keys().flat_map(|name| name.bytes().chain([0]));
        Ok(hash(HASH_OF_NOTHING, bytes).cast_signed())
    })
}

/// Time of the last change of a file's content, in milliseconds since the Unix epoch.
///
/// # Errors
/// As stat(2).
pub fn modified_ms(path: impl AsRef<Path>) -> io::Result<i64> {
    with_file(path.as_ref(), |file| file.modified_ms)
}

/// Sets the modification time of a file.
///
/// # Errors
/// As utimensat(2).
pub fn set_modified_ms(path: impl AsRef<Path>, ms: i64) -> io::Result<()> {
    let path = path.as_ref();
    on_disk("touch", path, |disk, _, _| {
        let node = find(disk, path)?;
        disk.file(node).ok_or(Errno::ISDIR)?.modified_ms = ms;
        Ok(())
    })
}

/// Replaces bytes of a file from `offset` on, as bit rot does.
pub(super) fn rot(path: &Path, offset: u64, bytes: &[u8]) -> io::Result<()> {
    on_disk("rot", path, |disk, _, _| {
        let node = find(disk, path)?;
        let at = usize::try_from(offset).map_err(|_| Errno::FBIG)?;
        disk.file(node).ok_or(Errno::ISDIR)?.rot_to(at, bytes);
        Ok(())
    })
}

pub(super) fn set_cached_byte(path: &Path, position: u64, byte: u8) -> io::Result<()> {
    on_disk("rot", path, |disk, _, _| {
        let node = find(disk, path)?;
        disk.file(node).ok_or(Errno::ISDIR)?.cached_byte = Some((position, byte));
        Ok(())
    })
}

pub(super) fn set_bad_sector(path: &Path, position: Option<u64>) -> io::Result<()> {
    on_disk("rot", path, |disk, _, _| {
        let node = find(disk, path)?;
        disk.file(node).ok_or(Errno::ISDIR)?.bad_sector = position;
        Ok(())
    })
}

/// Capacity of the disk.
///
/// # Errors
/// As statvfs(2).
pub fn space(path: impl AsRef<Path>) -> io::Result<Space> {
    let path = path.as_ref();
    on_disk("stat", path, |disk, _, _| {
        find(disk, path)?;
        Ok(Space { total: disk.capacity, available: disk.free(path) })
    })
}

/// Whether a call of the current host to a simulated service must fail.
#[doc(hidden)]
#[must_use]
pub fn intercepted(operation: &str, path: &Path) -> Option<Errno> {
    let context = Context::current();
    context.world.state.lock().intercept(context.host, operation, path)
}

impl State {
    /// Ignores what a scenario does with the disk of another host.
    fn intercept(&mut self, host: usize, operation: &str, path: &Path) -> Option<Errno> {
        let (task, _) = self.running.filter(|(_, running_on)| *running_on == host)?;
        let call = Call { task, operation, path, at_ms: self.now_ns / 1_000_000 };
        self.hosts[host].interceptor.as_mut().and_then(|interceptor| interceptor.0(call))
    }

    /// Runs an operation on the disk of a host. A failed write can be partial, and a failed sync can lose data. Other
    /// failed operations have no effect.
    pub(super) fn call_disk<T>(
        &mut self,
        (host, operation, path): (usize, &str, &Path),
        act: impl FnOnce(&mut Disk, &mut Rng, i64) -> Result<T, Errno>,
    ) -> Result<T, Errno> {
        let (wall_ms, error) = (self.wall_clock_ms(), self.intercept(host, operation, path));
        let disk = &mut self.hosts[host].disk;
        disk.faults.begin(path)?;
        let Some(error) = error else { return act(disk, &mut self.rng, wall_ms) };
        if matches!(operation, "write" | "sync") {
            disk.faults.is_failing = true;
            let _ = act(disk, &mut self.rng, wall_ms);
            disk.faults.is_failing = false;
        }
        Err(error)
    }
}
