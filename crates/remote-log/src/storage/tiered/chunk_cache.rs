//! [`ChunkCache`]: `fetch.chunk.cache.class`. Chunks of segments in memory or on disk.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use ottla_env::{fs, random, task};

use super::cache::{Cache, Limits};
use crate::RemoteStorageError;
use crate::storage::properties::Properties;
use crate::storage::tables::DISK_CACHE;

const CLASS: &str = "fetch.chunk.cache.class";
const PREFIX: &str = "fetch.chunk.cache.";
/// Memory for chunks without a cache in the configuration. Consumers read a chunk in several fetches, which would load
/// it each time.
const DEFAULT_SIZE: i64 = 64 << 20;
/// Directory of cached chunks, which are of no use after a restart.
const DIRECTORY: &str = "cache";

/// The object of a segment's records, and a range of the segment.
pub(super) type ChunkKey = (Arc<str>, Range<u64>);

/// `fetch.chunk.cache.class`.
#[derive(Debug, Clone)]
pub(super) enum ChunkCache {
    Memory(Arc<Cache<ChunkKey, Bytes>>),
    Disk { directory: PathBuf, files: Arc<Cache<ChunkKey, OnDisk>> },
}

/// A chunk that was to be written to the disk.
#[derive(Debug, Clone)]
pub(super) enum OnDisk {
    File(Arc<CachedFile>),
    /// The disk did not take it. Its readers get it all the same, and the cache does not keep it.
    Refused(Bytes),
}

impl OnDisk {
    fn weight(&self) -> Option<u64> {
        match self {
            Self::File(file) => Some(file.len),
            Self::Refused(_) => None,
        }
    }
}

/// A chunk on disk. Dropping it removes the file.
#[derive(Debug)]
pub(super) struct CachedFile {
    path: PathBuf,
    len: u64,
}

impl Drop for CachedFile {
    fn drop(&mut self) {
        if let Err(cause) = fs::remove_file(&self.path) {
            tracing::warn!(%cause, "cannot remove a chunk from the chunk cache");
        }
    }
}

impl CachedFile {
    /// The whole file is written before anyone reads it, and nobody reads it after a crash. So it needs no sync.
    fn write(directory: &Path, chunk: &Bytes) -> std::io::Result<Self> {
        let path = directory.join(format!("{:016x}", random::next_u64()));
        let file = fs::File::create_new(&path)?;
        let cached = Self { path, len: chunk.len() as u64 };
        file.write_all_at(chunk, 0)?;
        Ok(cached)
    }
}

impl ChunkCache {
    /// Returns the cache, and the bytes that it prefetches.
    pub(super) fn open(properties: &Properties<'_>) -> Result<(Self, u64), String> {
        let class = properties.text(CLASS);
        let default_size = class.is_none().then_some(DEFAULT_SIZE);
        let limits = Limits::read(properties, PREFIX, default_size)?;
        let prefetch = properties.number(&format!("{PREFIX}prefetch.max.size")).unwrap_or_default();
        let cache = match class {
            Some(DISK_CACHE) => {
                let directory = Path::new(properties.required("fetch.chunk.cache.path")?).join(DIRECTORY);
                if fs::exists(&directory) {
                    fs::remove_dir_all(&directory).map_err(|error| error.to_string())?;
                }
                fs::create_private_dir(&directory).map_err(|error| error.to_string())?;
                Self::Disk { directory, files: Cache::new(limits, OnDisk::weight) }
            }
            _ => Self::Memory(Cache::new(limits, |chunk: &Bytes| Some(chunk.len() as u64))),
        };
        Ok((cache, prefetch))
    }

    /// Returns a chunk, which `load` reads from the store if the cache lacks it.
    pub(super) async fn get(
        &self,
        key: &ChunkKey,
        load: impl Future<Output = Result<Bytes, RemoteStorageError>> + Send + 'static,
    ) -> Result<Bytes, RemoteStorageError> {
        match self {
            Self::Memory(chunks) => chunks.get(key, load).await,
            Self::Disk { directory, files } => match files.get(key, on_disk(directory.clone(), load)).await? {
                OnDisk::File(file) => Ok(task::blocking("chunk cache", move || fs::read(&file.path)).await?.into()),
                OnDisk::Refused(chunk) => Ok(chunk),
            },
        }
    }

    /// Begins to load a chunk that is wanted soon.
    pub(super) fn prefetch(
        &self,
        key: &ChunkKey,
        load: impl Future<Output = Result<Bytes, RemoteStorageError>> + Send + 'static,
    ) {
        match self {
            Self::Memory(chunks) => chunks.prefetch(key, load),
            Self::Disk { directory, files } => files.prefetch(key, on_disk(directory.clone(), load)),
        }
    }
}

async fn on_disk(
    directory: PathBuf,
    load: impl Future<Output = Result<Bytes, RemoteStorageError>>,
) -> Result<OnDisk, RemoteStorageError> {
    let chunk = load.await?;
    let write = move || match CachedFile::write(&directory, &chunk) {
        Ok(file) => OnDisk::File(Arc::new(file)),
        Err(cause) => {
            tracing::warn!(%cause, "cannot store a chunk in the chunk cache");
            OnDisk::Refused(chunk)
        }
    };
    Ok(task::blocking("chunk cache", write).await)
}
