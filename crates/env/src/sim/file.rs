//! Files of a simulated disk.

use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;

use rustix::io::Errno;

use super::context::Context;
use super::disk::{Disk, FileNode, Node, NodeId};
use super::faults::DiskOperation;
use super::fs;
use super::rng::Rng;
use super::world::World;
use crate::fs::{fill_exactly, is_refusal, of_read, read_and_discard};

/// Minimum pause before a refused file is created again.
const REFUSAL_NS: u64 = 1_000_000;

/// An open file of a simulated host. All calls fail after a kill or power cut of the host.
#[derive(Debug)]
pub struct File {
    world: Arc<World>,
    host: usize,
    generation: u64,
    node: NodeId,
    writable: bool,
    is_direct: bool,
    path: Box<Path>,
}

#[derive(Copy, Clone, PartialEq, Eq)]
enum Mode {
    Read,
    Existing,
    Create,
    CreateNew,
}

impl File {
    /// Opens an existing file for reading.
    ///
    /// # Errors
    /// As open(2).
    pub fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::open_with(path.as_ref(), Mode::Read)
    }

    pub(crate) fn open_direct(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::open(path).map(|file| Self { is_direct: true, ..file })
    }

    /// Opens an existing file for reading and writing.
    ///
    /// # Errors
    /// As open(2).
    pub fn open_rw(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::open_with(path.as_ref(), Mode::Existing)
    }

    /// Opens a file for reading and writing. Creates it if it is missing; keeps its content.
    ///
    /// # Errors
    /// As open(2).
    pub fn create(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::open_with(path.as_ref(), Mode::Create)
    }

    /// Creates a file like [`File::create`], for a caller that closes it soon. Waits while the system refuses it.
    ///
    /// # Errors
    /// As open(2).
    pub fn create_briefly(path: impl AsRef<Path>) -> io::Result<Self> {
        loop {
            match Self::create(&path) {
                Err(error) if is_refusal(&error) => Context::current().world.state.lock().spend_ns(REFUSAL_NS),
                created => return created,
            }
        }
    }

    /// Creates a file like [`File::create`], but fails if it exists.
    ///
    /// # Errors
    /// As open(2), such as `AlreadyExists`.
    pub fn create_new(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::open_with(path.as_ref(), Mode::CreateNew)
    }

    fn open_with(path: &Path, mode: Mode) -> io::Result<Self> {
        let opened = fs::on_disk("open", path, |disk, rng, wall_ms| {
            disk.faults.descriptor()?;
            let (dir, name) = fs::place(disk, path)?;
            let existing = disk.dir(dir).and_then(|dir| dir.current.get(&name).copied());
            match existing.map(|id| (id, disk.node(id))) {
                Some(_) if mode == Mode::CreateNew => Err(Errno::EXIST),
                Some((_, Some(Node::Dir(_)))) => Err(Errno::ISDIR),
                Some((id, _)) => Ok((id, disk.generation)),
                None if matches!(mode, Mode::Create | Mode::CreateNew) => {
                    if disk.without_inodes.as_ref().is_some_and(|dir| path.starts_with(dir)) {
                        return Err(Errno::NOSPC);
                    }
                    fs::fail_sometimes(disk, DiskOperation::Name, rng)?;
                    Ok((disk.create(dir, &name, Node::File(FileNode::new(wall_ms))), disk.generation))
                }
                None => Err(Errno::NOENT),
            }
        });
        let (node, generation) = opened?;
        let Context { world, host, .. } = Context::current();
        Ok(Self { world, host, generation, node, writable: mode != Mode::Read, is_direct: false, path: path.into() })
    }

    /// The path that the file was opened with.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn generation(&self) -> u64 {
        self.generation
    }

    pub(super) fn node(&self) -> NodeId {
        self.node
    }

    /// Runs an operation, unless the host has died since the file was opened.
    fn act<T>(&self, operation: &str, act: impl FnOnce(&mut Disk, &mut Rng, i64) -> Result<T, Errno>) -> io::Result<T> {
        let state = &mut *self.world.state.lock();
        let result = if state.hosts[self.host].disk.generation == self.generation {
            state.call_disk((self.host, operation, &self.path), act)
        } else {
            Err(Errno::IO)
        };
        let outcome = result.as_ref().map(|_| ()).map_err(|errno| errno.raw_os_error());
        state.note(format_args!("{operation} {} {outcome:?}", self.path.display()));
        result.map_err(|errno| fs::error_of(operation, &self.path, errno))
    }

    fn file<'a>(&self, disk: &'a mut Disk) -> Result<&'a mut FileNode, Errno> {
        disk.file(self.node).ok_or(Errno::IO)
    }

    /// Maximum length of the file.
    fn room(&self, disk: &mut Disk) -> Result<u64, Errno> {
        let allocated = self.file(disk)?.allocated();
        Ok(disk.room(&self.path, allocated))
    }

    /// Reads once. Returns the number of bytes, which may be fewer than available; 0 at the end of the file.
    ///
    /// # Errors
    /// EIO, injected or after a crash.
    pub fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let read = self.act("read", |disk, rng, _| {
            fs::fail_sometimes(disk, DiskOperation::Read, rng)?;
            let rates = disk.faults.rates();
            let (short, rots) = (rng.per_million(rates.short_reads), rng.per_million(rates.bit_rot));
            let file = self.file(disk)?;
            let start = usize::try_from(offset).unwrap_or(usize::MAX).min(file.current.len());
            let mut len = buf.len().min(file.current.len() - start);
            let cached = file.cached_byte.filter(|_| !self.is_direct);
            let is_read =
                |at| (offset..offset + len as u64).contains(&at) && cached.is_none_or(|(other, _)| other != at);
            if file.bad_sector.is_some_and(is_read) {
                return Err(Errno::NODATA);
            }
            if rots {
                file.rot(start..start + len, rng);
            }
            if short && len > 1 {
                len = 1 + rng.index(len - 1);
            }
            file.current.read(start, &mut buf[..len]);
            if let Some((position, byte)) = cached.filter(|(at, _)| (offset..offset + len as u64).contains(at)) {
                buf[(position - offset) as usize] = byte;
            }
            Ok(len)
        });
        let len = read.map_err(|error| of_read(&self.path, offset, buf.len(), error))?;
        self.world.state.lock().hosts[self.host].usage.read_bytes += len as u64;
        Ok(len)
    }

    /// Writes all of `buf` at `offset`. A gap before it is filled with zeros.
    ///
    /// # Errors
    /// EIO or ENOSPC. A part of the bytes is written.
    pub fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.act("write", |disk, rng, wall_ms| {
            if !self.writable {
                return Err(Errno::BADF);
            }
            let mut at = usize::try_from(offset).map_err(|_| Errno::FBIG)?;
            let mut rest = buf;
            loop {
                let short = rest.len() > 1 && rng.per_million(disk.faults.rates().short_writes);
                let len = if short { 1 + rng.index(rest.len() - 1) } else { rest.len() };
                let piece = rest.split_off(..len).unwrap_or_default();
                self.write_piece(disk, rng, wall_ms, (at, piece), rest.len() + piece.len() < buf.len())?;
                at += piece.len();
                if rest.is_empty() {
                    return Ok(());
                }
            }
        })
    }

    /// Writes a part of a buffer as one effect. A failed one is partial.
    fn write_piece(
        &self,
        disk: &mut Disk,
        rng: &mut Rng,
        wall_ms: i64,
        (start, piece): (usize, &[u8]),
        goes_on: bool,
    ) -> Result<(), Errno> {
        let (mut len, mut failure) = (piece.len(), None);
        if disk.faults.effect().is_err() || disk.faults.fails(DiskOperation::Write, rng) {
            (len, failure) = (rng.index(piece.len() + 1), Some(Errno::IO));
        }
        let room = self.room(disk)?;
        if (start + len) as u64 > room {
            (len, failure) = (usize::try_from(room).unwrap_or(usize::MAX).saturating_sub(start), Some(Errno::NOSPC));
        }
        let file = self.file(disk)?;
        file.modified_ms = wall_ms;
        match (len, goes_on) {
            (0, _) => {}
            (_, false) => file.write(start, &piece[..len]),
            (_, true) => file.write_on(start, &piece[..len]),
        }
        failure.map_or(Ok(()), Err)
    }

    /// Writes all of `bufs` from `offset` on as one write. Consumes `bufs`.
    ///
    /// # Errors
    /// As [`File::write_all_at`].
    pub fn write_all_vectored_at(&self, bufs: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        let bytes: Vec<u8> = bufs.iter().flat_map(|buf| buf.iter().copied()).collect();
        self.write_all_at(&bytes, offset)
    }

    /// Length in bytes.
    ///
    /// # Errors
    /// EIO after a crash.
    #[allow(clippy::len_without_is_empty)]
    pub fn len(&self) -> io::Result<u64> {
        self.act("stat", |disk, _, _| Ok(self.file(disk)?.current.len() as u64))
    }

    /// The length, or the end of the reserved space if that is larger.
    ///
    /// # Errors
    /// EIO after a crash.
    pub fn allocated(&self) -> io::Result<u64> {
        self.act("stat", |disk, _, _| Ok(self.file(disk)?.allocated()))
    }

    /// Truncates the file, or extends it with zeros.
    ///
    /// # Errors
    /// EIO or ENOSPC.
    pub fn set_len(&self, len: u64) -> io::Result<()> {
        self.act("truncate", |disk, rng, wall_ms| {
            if !self.writable {
                return Err(Errno::INVAL);
            }
            fs::fail_sometimes(disk, DiskOperation::Write, rng)?;
            // Holes are stored as zeros, so limit them.
            if len > self.room(disk)? {
                return Err(Errno::NOSPC);
            }
            let file = self.file(disk)?;
            file.modified_ms = wall_ms;
            file.set_len(usize::try_from(len).map_err(|_| Errno::FBIG)?);
            Ok(())
        })
    }

    /// Makes content and length durable. After an error each pending change is durable or lost.
    ///
    /// # Errors
    /// EIO, injected or after a crash.
    pub fn sync_data(&self) -> io::Result<()> {
        self.world.pass_sync();
        let result = self.act("sync", |disk, rng, _| {
            disk.faults.effect()?;
            let failed = disk.faults.fails(DiskOperation::Sync, rng);
            let file = self.file(disk)?;
            // A failed sync of the whole file system is reported to the next sync of each file, too.
            if failed || std::mem::take(&mut file.has_failed) {
                file.fail_sync(rng);
                return Err(Errno::IO);
            }
            file.sync();
            Ok(())
        });
        let state = &mut *self.world.state.lock();
        if let (Some(shared), Some(file)) = (&mut state.shared_pages, state.hosts[self.host].disk.file(self.node)) {
            file.share(shared);
        }
        state.spend_ns(fs::SYNC_NS);
        result
    }

    /// As [`File::sync_data`].
    ///
    /// # Errors
    /// As [`File::sync_data`].
    pub fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }

    /// Reserves space up to the end of a range, until the next change of the length by [`Self::set_len`].
    ///
    /// # Errors
    /// ENOSPC or EIO.
    pub fn reserve(&self, offset: u64, len: u64) -> io::Result<()> {
        self.act("reserve", |disk, rng, _| {
            fs::fail_sometimes(disk, DiskOperation::Write, rng)?;
            let end = offset.saturating_add(len);
            if end > self.room(disk)? {
                return Err(Errno::NOSPC);
            }
            if !disk.ignores_preallocation {
                let file = self.file(disk)?;
                file.reserved = file.reserved.max(end);
            }
            Ok(())
        })
    }

    /// No effect: there is no cache to fill.
    pub fn will_need(&self, _offset: u64, _len: u64) {}

    /// Makes the writes that a failed sync has lost disappear from reads.
    ///
    /// # Errors
    /// EIO after a crash.
    #[doc(hidden)]
    pub fn evict(&self) -> io::Result<()> {
        self.act("evict", |disk, _, _| self.file(disk).map(FileNode::evict))
    }

    /// Reads a range, so that faults of the disk apply.
    ///
    /// # Errors
    /// Errors of reading.
    pub fn load(&self, offset: u64, len: u64) -> io::Result<()> {
        read_and_discard(offset, len, |buf, offset| self.read_at(buf, offset))
    }

    /// Fills `buf` if [`Self::is_cached`].
    ///
    /// # Errors
    /// `WouldBlock` if the range is not cached; errors of reading.
    pub fn read_cached_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        if self.is_cached(offset, buf.len() as u64) {
            fill_exactly(&self.path, buf, offset, |buf, offset| self.read_at(buf, offset))
        } else {
            Err(io::ErrorKind::WouldBlock.into())
        }
    }

    /// True in three of four cases, so that tests cover both paths.
    #[must_use]
    pub fn is_cached(&self, _offset: u64, _len: u64) -> bool {
        self.world.state.lock().rng.below(4) > 0
    }
}
