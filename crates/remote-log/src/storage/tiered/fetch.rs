//! Reads records and indexes from the store, through the caches.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::{Bytes, BytesMut};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use ottla_env::task;
use ottla_object_store::path::Path;
use ottla_object_store::{ObjectStoreExt, object_size};

use super::TieredStorage;
use super::chunk_cache::ChunkKey;
use super::chunk_index::Chunk;
use super::keys::Suffix;
use super::manifest::Manifest;
use crate::{IndexType, RemoteLogSegmentMetadata, RemoteStorageError};

/// Largest manifest. Its list of chunks has at most 10 MiB.
const MANIFEST_MAX: u64 = 16 << 20;
/// Chunks of one fetch that are loaded at a time.
const CHUNKS_AT_A_TIME: usize = 4;

/// An object with the records of a segment.
struct Records<'a> {
    object: Path,
    /// Name of the object in keys of the cache.
    name: Arc<str>,
    manifest: &'a Manifest,
}

impl TieredStorage {
    async fn manifest(&self, metadata: &RemoteLogSegmentMetadata) -> Result<Arc<Manifest>, RemoteStorageError> {
        let object = self.object_keys.key(metadata, Suffix::Manifest)?;
        let (store, keys, of) = (Arc::clone(&self.store), self.key_ring.clone(), object.clone());
        let load = async move {
            let found = store.get(&of).await?;
            if found.meta.size > MANIFEST_MAX {
                return Err(RemoteStorageError::Invalid(format!("the manifest {of} has {} bytes", found.meta.size)));
            }
            let json = found.bytes().await?;
            // To decrypt the key of the segment takes some milliseconds.
            task::blocking("remote manifest", move || Manifest::of_json(&json, keys.as_deref())).await.map(Arc::new)
        };
        self.manifests.get(&object, load).await
    }

    /// Returns the cache key of a part of an object, and a future that reads it and undoes its transformation.
    fn part(
        &self,
        records: &Records<'_>,
        chunk: Chunk,
    ) -> (ChunkKey, impl Future<Output = Result<Bytes, RemoteStorageError>> + use<>) {
        let (store, downloaded) = (Arc::clone(&self.store), Arc::clone(&self.downloaded));
        let (object, transform) = (records.object.clone(), records.manifest.transform.clone());
        let len = usize::try_from(chunk.original.end - chunk.original.start).unwrap_or(usize::MAX);
        let load = async move {
            let bytes = store.get_range(&object, chunk.transformed).await?;
            downloaded.fetch_add(bytes.len() as u64, Ordering::Relaxed);
            if transform.is_none() {
                return transform.undo(bytes, len);
            }
            task::blocking("remote chunk", move || transform.undo(bytes, len)).await
        };
        ((Arc::clone(&records.name), chunk.original), load)
    }

    /// Begins to load the chunks after a position, as many as `prefetch.max.size` allows.
    fn prefetch(&self, records: &Records<'_>, position: u64) {
        let chunks = &records.manifest.chunks;
        let end = position.saturating_add(self.prefetch).min(chunks.file_size());
        if position < end {
            for number in chunks.number_at(position)..=chunks.number_at(end - 1) {
                if let Some((key, load)) = chunks.chunk(number).map(|chunk| self.part(records, chunk)) {
                    self.chunks.prefetch(&key, load);
                }
            }
        }
    }

    pub(super) async fn fetch_records(
        &self,
        metadata: &RemoteLogSegmentMetadata,
        position: u64,
        max_bytes: usize,
    ) -> Result<Bytes, RemoteStorageError> {
        let manifest = self.manifest(metadata).await?;
        let chunks = &manifest.chunks;
        if i64::try_from(chunks.file_size()) != Ok(metadata.segment_size_in_bytes.into()) {
            let id = &metadata.id.id;
            return Err(RemoteStorageError::Invalid(format!(
                "the size in the manifest of segment {id} does not match its metadata"
            )));
        }
        let end = position.saturating_add(max_bytes as u64).min(chunks.file_size());
        if position >= end {
            return Ok(Bytes::new());
        }
        let object = self.object_keys.key(metadata, Suffix::Log)?;
        let records = Records { name: object.as_ref().into(), object, manifest: &manifest };
        if self.reads_ranges && manifest.transform.is_none() {
            let (key, load) = self.part(&records, Chunk { original: position..end, transformed: position..end });
            return self.chunks.get(&key, load).await;
        }
        let (first, last) = (chunks.number_at(position), chunks.number_at(end - 1));
        let wanted = |number: u64| {
            let damaged =
                || RemoteStorageError::Invalid(format!("the manifest of {} has no chunk {number}", records.name));
            let part = chunks.chunk(number).map(|chunk| self.part(&records, chunk)).ok_or_else(damaged);
            async move {
                let (key, load) = part?;
                let range = &key.1;
                let bytes = self.chunks.get(&key, load).await?;
                let [from, to] = [position.max(range.start), end.min(range.end)].map(|at| (at - range.start) as usize);
                Ok::<_, RemoteStorageError>(bytes.slice(from..to))
            }
        };
        let mut pieces = stream::iter((first..=last).map(wanted)).buffered(CHUNKS_AT_A_TIME);
        let Some(start) = pieces.try_next().await? else { return Ok(Bytes::new()) };
        self.prefetch(&records, chunks.chunk(last).map_or(end, |chunk| chunk.original.end));
        if first == last {
            return Ok(start);
        }
        let mut bytes = BytesMut::with_capacity((end - position) as usize);
        bytes.extend_from_slice(&start);
        while let Some(piece) = pieces.try_next().await? {
            bytes.extend_from_slice(&piece);
        }
        Ok(bytes.freeze())
    }

    pub(super) async fn fetch_one_index(
        &self,
        metadata: &RemoteLogSegmentMetadata,
        index: IndexType,
    ) -> Result<Bytes, RemoteStorageError> {
        let manifest = self.manifest(metadata).await?;
        let object = self.object_keys.key(metadata, Suffix::Indexes)?;
        let missing = || RemoteStorageError::NotFound(format!("the index {index:?} of {object}"));
        if index == IndexType::Keys {
            return self.fetch_keys(&manifest, &object).await?.ok_or_else(missing);
        }
        let range = manifest.indexes.get(&index).cloned().ok_or_else(missing)?;
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let (store, of, key) = (Arc::clone(&self.store), object.clone(), manifest.transform.key.clone());
        let load = async move {
            let bytes = store.get_range(&of, range.clone()).await?;
            if bytes.len() as u64 != range.end - range.start {
                return Err(RemoteStorageError::Invalid(format!("{of} is shorter than its manifest specifies")));
            }
            match key {
                Some(key) => key.decrypt(bytes),
                None => Ok(bytes),
            }
        };
        self.indexes.get(&(object, index), load).await
    }

    /// Reads the index by key, which follows the indexes of the manifest. `None` if nothing follows them.
    async fn fetch_keys(&self, manifest: &Manifest, object: &Path) -> Result<Option<Bytes>, RemoteStorageError> {
        let start = manifest.indexes.values().map(|range| range.end).max().unwrap_or(0);
        let end = object_size(&*self.store, object).await?;
        if end <= start {
            return Ok(None);
        }
        // It is read once, so the cache does not get it.
        let bytes = self.store.get_range(object, start..end).await?;
        let Some(key) = manifest.transform.key.clone() else { return Ok(Some(bytes)) };
        task::blocking("remote index", move || key.decrypt(bytes)).await.map(Some)
    }
}
