//! Cache of the indexes of remote segments, on disk. Kafka class: `RemoteIndexCache`.
//!
//! ```text
//!   <log dir>/remote-log-index-cache/<start offset>_<segment id>.index | .timeindex | .txnindex
//! ```
//! The least recently used indexes go when the files exceed `remote.log.index.file.cache.total.size.bytes`, and any
//! that was not used for `remote.log.index.file.cache.ttl.ms`. The files are not synced, so a start removes those of
//! the last process.

use std::path::{Path, PathBuf};
use std::sync::Once;

use bytes::Bytes;
use ottla_env::collections::HashMap;
use ottla_env::{fs, task, time};
use ottla_protocol::Uuid;
use ottla_remote_log::{IndexType, RemoteLogSegmentMetadata, RemoteStorageError};
use parking_lot::Mutex;

use super::{RemoteLogError, RemoteLogManager};
use crate::broker_context::BrokerContext;

/// Kafka's name of the directory.
const DIRECTORY: &str = "remote-log-index-cache";

type Key = (Uuid, IndexType);

/// The indexes of remote segments that this broker has on disk.
#[derive(Debug)]
pub(super) struct IndexCache {
    dir: PathBuf,
    /// Negative for no limit.
    ttl_ms: i64,
    files: Mutex<Files>,
    /// Creates the directory, without the files of the last process.
    creation: Once,
}

#[derive(Debug, Default)]
struct Files {
    by_key: HashMap<Key, CachedFile>,
    total_bytes: u64,
}

#[derive(Debug)]
struct CachedFile {
    path: PathBuf,
    bytes: u64,
    /// `None` if the segment is deleted.
    used_ms: Option<i64>,
}

impl Files {
    /// Removes what is obsolete, too old or too much, and returns the paths.
    fn evict(&mut self, now_ms: i64, ttl_ms: i64, max_bytes: u64) -> Vec<PathBuf> {
        let mut by_use: Vec<(Option<i64>, Key)> = self.by_key.iter().map(|(key, file)| (file.used_ms, *key)).collect();
        by_use.sort_unstable();
        let mut evicted = Vec::new();
        for (used_ms, key) in by_use {
            let is_old = used_ms.is_none_or(|used_ms| ttl_ms >= 0 && now_ms.saturating_sub(used_ms) > ttl_ms);
            if !is_old && self.total_bytes <= max_bytes {
                break;
            }
            evicted.extend(self.remove(&key));
        }
        evicted
    }

    fn remove(&mut self, key: &Key) -> Option<PathBuf> {
        let file = self.by_key.remove(key)?;
        self.total_bytes -= file.bytes;
        Some(file.path)
    }
}

impl IndexCache {
    pub(super) fn new(log_dir: &Path, ttl_ms: i64) -> Self {
        Self { dir: log_dir.join(DIRECTORY), ttl_ms, files: Mutex::default(), creation: Once::new() }
    }

    /// The cached index, if its file can still be read.
    fn get(&self, key: &Key) -> Option<Bytes> {
        let path = {
            let mut files = self.files.lock();
            let file = files.by_key.get_mut(key)?;
            file.used_ms = Some(time::monotonic_ms());
            file.path.clone()
        };
        fs::read(path).ok().map(Bytes::from)
    }

    /// Writes an index. A file that cannot be written is not cached.
    fn put(&self, segment: &RemoteLogSegmentMetadata, index: IndexType, content: &[u8], max_bytes: u64) {
        self.creation.call_once(|| {
            let _older = fs::remove_dir_all(&self.dir);
            let _error = fs::create_dir_all(&self.dir);
        });
        let path = self.dir.join(format!("{}_{}{}", segment.start_offset, segment.id.id, suffix(index)));
        if fs::replace_unsynced(&path, content).is_err() {
            tracing::debug!(path = %path.display(), "could not cache the index of a remote segment");
            return;
        }
        let (key, now_ms) = ((segment.id.id, index), time::monotonic_ms());
        let bytes = content.len() as u64;
        let mut files = self.files.lock();
        files.remove(&key);
        files.by_key.insert(key, CachedFile { path, bytes, used_ms: Some(now_ms) });
        files.total_bytes += bytes;
        let evicted = files.evict(now_ms, self.ttl_ms, max_bytes);
        drop(files);
        remove(&evicted);
    }

    /// Removes the indexes of deleted segments, what was not used for too long, and what exceeds `max_bytes`.
    pub(super) fn expire(&self, max_bytes: u64) {
        let evicted = self.files.lock().evict(time::monotonic_ms(), self.ttl_ms, max_bytes);
        remove(&evicted);
    }

    /// Marks the indexes of a deleted segment for the next eviction. The deletion must not wait for the disk of the
    /// cache, because its partition may be in another log directory.
    pub(super) fn forget(&self, segment: Uuid) {
        let mut files = self.files.lock();
        for kind in [IndexType::Offset, IndexType::Timestamp, IndexType::Transaction] {
            if let Some(file) = files.by_key.get_mut(&(segment, kind)) {
                file.used_ms = None;
            }
        }
    }
}

fn remove(paths: &[PathBuf]) {
    // A file that cannot be removed is overwritten later, or removed by the next start.
    paths.iter().for_each(|path| drop(fs::remove_file(path)));
}

fn suffix(index: IndexType) -> &'static str {
    match index {
        IndexType::Offset => ".index",
        IndexType::Timestamp => ".timeindex",
        IndexType::Transaction => ".txnindex",
        IndexType::ProducerSnapshot => ".snapshot",
        IndexType::LeaderEpoch => ".leader-epoch-checkpoint",
        IndexType::Keys => ".keys",
    }
}

impl RemoteLogManager {
    /// An index of a segment, from the cache or from remote storage. A segment without aborted transactions has an
    /// empty transaction index.
    pub(super) async fn index(
        &self,
        context: &BrokerContext,
        segment: &RemoteLogSegmentMetadata,
        index: IndexType,
    ) -> Result<Bytes, RemoteLogError> {
        if index == IndexType::Transaction && segment.is_txn_index_empty {
            return Ok(Bytes::new());
        }
        if let Some(cached) = task::blocking_here(|| self.indexes.get(&(segment.id.id, index))) {
            return Ok(cached);
        }
        let content = match self.storage.fetch_index(segment, index).await {
            Err(RemoteStorageError::NotFound(_)) if index == IndexType::Transaction => Bytes::new(),
            content => content?,
        };
        let max_bytes = context.dynamic_config.load().remote_log_index_file_cache_total_size_bytes;
        task::blocking_here(|| self.indexes.put(segment, index, &content, max_bytes));
        Ok(content)
    }
}

#[cfg(test)]
mod tests {
    use super::super::lineage::tests::segment;
    use super::*;

    #[test]
    fn the_indexes_of_a_deleted_segment_stay_on_disk_until_the_next_eviction() {
        let dir = tempfile::tempdir().unwrap();
        let cache = IndexCache::new(dir.path(), -1);
        let keys = [1, 2].map(|id| {
            let mut segment = segment(0, 9, &[(1, 0)]);
            segment.id.id = Uuid([id; 16]);
            cache.put(&segment, IndexType::Offset, b"index", u64::MAX);
            (segment.id.id, IndexType::Offset)
        });
        let files = || fs::read_dir(&cache.dir).unwrap().len();
        cache.forget(keys[1].0);
        assert_eq!(files(), 2);
        cache.expire(u64::MAX);
        assert_eq!((files(), keys.map(|key| cache.get(&key).is_some())), (1, [true, false]));
    }
}
