//! [`TieredStorage`]: copies segments in chunks, which can be compressed and encrypted. It reads and writes the same
//! objects, and has the same properties, as the class `io.aiven.kafka.tieredstorage.RemoteStorageManager` for Apache
//! Kafka.
//!
//! ```text
//!   copy   segment ──> chunks of chunk.size ──> zstd ──> AES-256-GCM ──> parts ──> <segment>.log
//!   fetch  position ──> manifest ──> chunk ──> the same backwards ──> chunk cache ──> records
//! ```

mod backend;
mod cache;
mod chunk_cache;
mod chunk_index;
mod config;
mod copy;
mod custom_metadata;
mod fetch;
mod key_ring;
mod keys;
mod manifest;
pub(super) mod rsa;
mod transform;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, StreamExt};
use ottla_env::throttle::RateLimit;
use ottla_object_store::path::Path;
use ottla_object_store::{ObjectStore, ObjectStoreConfig};

use super::{IndexType, LogSegmentData, RemoteStorageError, RemoteStorageManager};
use crate::{CustomMetadata, RemoteLogSegmentMetadata};
use cache::Cache;
use chunk_cache::ChunkCache;
use config::{Compression, IncludedFields};
use key_ring::KeyRing;
use keys::{ObjectKeys, Suffix};
use manifest::Manifest;

/// Copies segments in chunks, which can be compressed and encrypted.
pub(super) struct TieredStorage {
    store: Arc<dyn ObjectStore>,
    store_config: ObjectStoreConfig,
    object_keys: ObjectKeys,
    chunk_size: u64,
    compression: Compression,
    /// `None` without encryption.
    key_ring: Option<Arc<KeyRing>>,
    included: IncludedFields,
    rate_limit: Option<RateLimit>,
    chunks: ChunkCache,
    /// `fetch.chunk.cache.prefetch.max.size`.
    prefetch: u64,
    /// Whether reads of plain segments download only the requested bytes, because no chunk cache is configured.
    reads_ranges: bool,
    downloaded: Arc<AtomicU64>,
    manifests: Arc<Cache<Path, Arc<Manifest>>>,
    indexes: Arc<Cache<(Path, IndexType), Bytes>>,
}

/// Without the store, whose own form may show credentials.
impl fmt::Debug for TieredStorage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TieredStorage").field("store", &self.store_config).finish_non_exhaustive()
    }
}

impl TieredStorage {
    async fn delete(&self, metadata: &RemoteLogSegmentMetadata) -> Result<(), RemoteStorageError> {
        let mut objects = Vec::new();
        for suffix in Suffix::ALL {
            objects.push(Ok(self.object_keys.key(metadata, suffix)?));
        }
        let mut deleted = self.store.delete_stream(stream::iter(objects).boxed());
        let mut outcome = Ok(());
        while let Some(object) = deleted.next().await {
            match object.map_err(RemoteStorageError::from) {
                Ok(_) | Err(RemoteStorageError::NotFound(_)) => {}
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }
}

impl RemoteStorageManager for TieredStorage {
    fn place(&self) -> String {
        super::place(&self.store_config)
    }

    fn downloaded_bytes(&self) -> u64 {
        self.downloaded.load(Ordering::Relaxed)
    }

    fn copy_log_segment_data<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        data: &'a LogSegmentData,
    ) -> BoxFuture<'a, Result<Option<CustomMetadata>, RemoteStorageError>> {
        Box::pin(async {
            match self.copy(metadata, data).await {
                Ok(custom) => Ok(custom),
                Err(error) => {
                    // The caller deletes the segment, too, but may be stopped before.
                    let _ = self.delete(metadata).await;
                    Err(self.object_keys.mask(error))
                }
            }
        })
    }

    fn fetch_log_segment<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        position: u64,
        max_bytes: usize,
    ) -> BoxFuture<'a, Result<Bytes, RemoteStorageError>> {
        Box::pin(async move {
            self.fetch_records(metadata, position, max_bytes).await.map_err(|error| self.object_keys.mask(error))
        })
    }

    fn fetch_index<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        index: IndexType,
    ) -> BoxFuture<'a, Result<Bytes, RemoteStorageError>> {
        Box::pin(
            async move { self.fetch_one_index(metadata, index).await.map_err(|error| self.object_keys.mask(error)) },
        )
    }

    fn delete_log_segment_data<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
    ) -> BoxFuture<'a, Result<(), RemoteStorageError>> {
        Box::pin(async { self.delete(metadata).await.map_err(|error| self.object_keys.mask(error)) })
    }
}
