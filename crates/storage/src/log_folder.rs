//! The directory of one partition's log, and when its name becomes durable.
//!
//! ```text
//!   created ───────────> first flush, or first roll ──────────────> durable
//!    └ nothing synced      └ syncs partition.metadata, the directory, and its name in the log directory
//! ```
//! Creating ten thousand partitions must not wait for thirty thousand syncs. An empty log needs none: after a power
//! failure the metadata creates it again. A flush or a roll syncs the names first.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_env::fs;
use ottla_env::sync::RwLock;
use ottla_protocol::Uuid;

use crate::error::StorageError;
use crate::file_names::{DirKind, parse_partition_dir};
use crate::log_dir::LogDir;
use crate::partition_metadata;

/// The directory of one partition's log. Its path changes when the partition is deleted or moved.
#[derive(Debug)]
pub(crate) struct LogFolder {
    pub(crate) dir: Arc<LogDir>,
    path: RwLock<PathBuf>,
    /// Whether the directory, its name or its `partition.metadata` may not be durable yet.
    names_unsynced: AtomicBool,
    /// Whether this process wrote `partition.metadata`, and has not synced it yet.
    metadata_unsynced: AtomicBool,
    /// A file was found missing or too short. A concurrent deletion or truncation has the same effect.
    needs_check: AtomicBool,
}

impl LogFolder {
    pub(crate) fn new(dir: Arc<LogDir>, path: PathBuf) -> Arc<Self> {
        Arc::new(Self {
            dir,
            path: RwLock::new(path),
            names_unsynced: AtomicBool::new(false),
            metadata_unsynced: AtomicBool::new(false),
            needs_check: AtomicBool::new(false),
        })
    }

    /// Opens an existing partition directory, and reads the topic id in it. None if it has no topic id.
    pub(crate) fn find(
        dir: &Arc<LogDir>,
        name: &str,
        expected: Option<Uuid>,
    ) -> Result<Option<(Arc<Self>, Uuid)>, StorageError> {
        let path = dir.path().join(name);
        Ok(partition_metadata::read_or_restore(&path, expected)?
            .map(|topic_id| (Self::new(Arc::clone(dir), path), topic_id)))
    }

    /// Whether the directory belongs to a future log.
    pub(crate) fn is_future(&self) -> bool {
        let path = self.path.read();
        let name = path.file_name().and_then(|name| name.to_str());
        name.is_some_and(|name| matches!(parse_partition_dir(name), DirKind::Future { .. }))
    }

    /// Opens a partition's directory, or creates it with the topic id. Returns the topic id too. A zero `topic_id`
    /// accepts the one in the directory.
    ///
    /// `name` is the directory's name: `topic-partition`, or that of a future log.
    ///
    /// A directory without a topic id and without records was being created when the power failed. If it has records,
    /// it is unknown which topic they belong to.
    pub(crate) fn open(
        dir: &Arc<LogDir>,
        name: &str,
        topic: &str,
        partition: i32,
        topic_id: Uuid,
    ) -> Result<(Arc<Self>, Uuid), StorageError> {
        let path = dir.path().join(name);
        let is_new = !fs::try_exists(&path)?;
        let found = if is_new { None } else { partition_metadata::read(&path)? };
        if found.is_none() && !topic_id.is_zero() {
            // The checkpoints of an earlier partition with this name do not apply to the new one.
            for notes in dir.checkpoints() {
                notes.lower(topic, partition, 0)?;
            }
        }
        if is_new {
            dir.writes.measure(|| fs::create_dir_all(&path))?;
        }
        let folder = Self::new(Arc::clone(dir), path);
        match found {
            Some(found) if topic_id.is_zero() || found == topic_id => Ok((folder, found)),
            Some(found) => Err(StorageError::TopicIdMismatch { path: folder.path(), found, wanted: topic_id }),
            None if topic_id.is_zero() => Ok((folder, topic_id)),
            None => {
                partition_metadata::write_unsynced(&folder.path(), topic_id)?;
                folder.metadata_unsynced.store(true, Ordering::Release);
                folder.mark_names_unsynced();
                Ok((folder, topic_id))
            }
        }
    }

    /// Marks the names as not durable: the directory is new or empty, or the last process was killed.
    pub(crate) fn mark_names_unsynced(&self) {
        self.dir.mark_names_dirty();
        self.names_unsynced.store(true, Ordering::Release);
    }

    /// Makes the directory and its name durable if they may not be. Returns whether it synced the directory.
    pub(crate) fn sync_new_names(&self) -> Result<bool, StorageError> {
        if !self.names_unsynced.load(Ordering::Acquire) {
            return Ok(false);
        }
        let path = self.path();
        partition_metadata::sync(&path)?;
        if self.metadata_unsynced.load(Ordering::Acquire) {
            // The descriptor that wrote the file is closed, and the kernel may have forgotten a failed write. So read
            // it.
            if partition_metadata::read(&path)?.is_none() {
                let lost = format!("{} was not written to disk", path.join(partition_metadata::FILE_NAME).display());
                return Err(io::Error::other(lost).into());
            }
            self.metadata_unsynced.store(false, Ordering::Release);
        }
        fs::sync_dir(&path)?;
        self.dir.sync_names()?;
        self.names_unsynced.store(false, Ordering::Release);
        Ok(true)
    }

    /// Asks the flusher to look for missing files.
    pub(crate) fn request_check(&self) {
        self.needs_check.store(true, Ordering::Release);
        self.dir.request_flush();
    }

    /// Whether a check was requested since the last call.
    pub(crate) fn take_check_request(&self) -> bool {
        self.needs_check.swap(false, Ordering::AcqRel)
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.path.read().clone()
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.path.read().join(name)
    }

    /// Renames the directory. The next [`LogDir::sync_names`] makes the new name durable.
    pub(crate) fn rename(&self, name: &str) -> Result<PathBuf, StorageError> {
        let mut path = self.path.write();
        let to = path.with_file_name(name);
        self.dir.writes.measure(|| fs::rename(&*path, &to))?;
        path.clone_from(&to);
        drop(path);
        self.dir.mark_names_dirty();
        Ok(to)
    }
}

/// Whether the path certainly does not exist. Any other error is no evidence of that.
pub(crate) fn is_missing(path: &Path) -> bool {
    matches!(fs::try_exists(path), Ok(false))
}
