//! Files of the operating system, or of a simulated disk.

use std::io::{self, IoSlice};
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;

use super::{is_simulated, on_value, real, sim};
use crate::fs::{DirEntry, Space};

#[derive(Debug)]
pub enum File {
    Real(real::fs::File),
    Simulated(sim::fs::File),
}

impl File {
    pub fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        if is_simulated() {
            sim::fs::File::open(path).map(Self::Simulated)
        } else {
            real::fs::File::open(path).map(Self::Real)
        }
    }

    #[doc(hidden)]
    pub fn open_direct(path: impl AsRef<Path>) -> io::Result<Self> {
        if is_simulated() {
            sim::fs::File::open_direct(path).map(Self::Simulated)
        } else {
            real::fs::File::open_direct(path).map(Self::Real)
        }
    }

    pub fn open_rw(path: impl AsRef<Path>) -> io::Result<Self> {
        if is_simulated() {
            sim::fs::File::open_rw(path).map(Self::Simulated)
        } else {
            real::fs::File::open_rw(path).map(Self::Real)
        }
    }

    pub fn create(path: impl AsRef<Path>) -> io::Result<Self> {
        if is_simulated() {
            sim::fs::File::create(path).map(Self::Simulated)
        } else {
            real::fs::File::create(path).map(Self::Real)
        }
    }

    pub fn create_briefly(path: impl AsRef<Path>) -> io::Result<Self> {
        if is_simulated() {
            sim::fs::File::create_briefly(path).map(Self::Simulated)
        } else {
            real::fs::File::create_briefly(path).map(Self::Real)
        }
    }

    pub fn create_new(path: impl AsRef<Path>) -> io::Result<Self> {
        if is_simulated() {
            sim::fs::File::create_new(path).map(Self::Simulated)
        } else {
            real::fs::File::create_new(path).map(Self::Real)
        }
    }
}

impl AsFd for File {
    /// # Panics
    /// For a simulated file.
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Self::Real(file) => file.as_fd(),
            Self::Simulated(file) => panic!("the simulated file {} has no descriptor", file.path().display()),
        }
    }
}

on_value! { File:
    #[must_use]
    fn path(&self) -> &Path;
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;
    fn read_cached_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()>;
    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()>;
    fn write_all_vectored_at(&self, bufs: &mut [IoSlice<'_>], offset: u64) -> io::Result<()>;
    #[allow(clippy::len_without_is_empty)]
    fn len(&self) -> io::Result<u64>;
    fn allocated(&self) -> io::Result<u64>;
    fn set_len(&self, len: u64) -> io::Result<()>;
    fn sync_data(&self) -> io::Result<()>;
    fn sync_all(&self) -> io::Result<()>;
    fn reserve(&self, offset: u64, len: u64) -> io::Result<()>;
    fn will_need(&self, offset: u64, len: u64);
    #[doc(hidden)]
    fn evict(&self) -> io::Result<()>;
    fn load(&self, offset: u64, len: u64) -> io::Result<()>;
    #[must_use]
    fn is_cached(&self, offset: u64, len: u64) -> bool;
}

/// Defines functions of a path.
macro_rules! of_a_path {
    ($($(#[$attribute:meta])* fn $name:ident(path $(, $argument:ident: $ty:ty)?) -> $output:ty;)*) => {$(
        $(#[$attribute])*
        pub fn $name(path: impl AsRef<Path> $(, $argument: $ty)?) -> $output {
            if is_simulated() { sim::fs::$name(path $(, $argument)?) } else { real::fs::$name(path $(, $argument)?) }
        }
    )*};
}

of_a_path! {
    fn rename(path, to: impl AsRef<Path>) -> io::Result<()>;
    fn rename_new(path, to: impl AsRef<Path>) -> io::Result<()>;
    fn remove_file(path) -> io::Result<()>;
    fn remove_dir_all(path) -> io::Result<()>;
    fn create_dir_all(path) -> io::Result<()>;
    fn create_private_dir(path) -> io::Result<()>;
    fn read(path) -> io::Result<Vec<u8>>;
    fn read_dir(path) -> io::Result<Vec<DirEntry>>;
    #[track_caller]
    fn sync_dir(path) -> io::Result<()>;
    fn sync_file_system(path) -> io::Result<()>;
    #[must_use]
    fn exists(path) -> bool;
    fn file_len(path) -> io::Result<u64>;
    fn file_id(path) -> io::Result<u64>;
    fn mount_number(path) -> io::Result<Option<u64>>;
    fn names_stamp(path) -> io::Result<i64>;
    fn modified_ms(path) -> io::Result<i64>;
    fn set_modified_ms(path, ms: i64) -> io::Result<()>;
    fn make_private(path) -> io::Result<()>;
    fn space(path) -> io::Result<Space>;
}
