//! Copies a segment to the store: records in transformed chunks, indexes, and the manifest at last.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_env::fs::{self, File};
use ottla_env::task;
use ottla_env::time::{self, Instant};
use ottla_object_store::ObjectWriter;

use super::TieredStorage;
use super::chunk_index::ChunkIndex;
use super::config::Compression;
use super::custom_metadata::CustomFields;
use super::keys::{Suffix, main_path};
use super::manifest::Manifest;
use super::transform::{SegmentKey, Transform};
use crate::storage::read_local;
use crate::{CustomMetadata, IndexType, LogSegmentData, RemoteLogSegmentMetadata, RemoteStorageError};

/// Bytes of one read of records that are copied as they are.
const PIECE: u64 = 4 << 20;

fn too_short(file: &File) -> RemoteStorageError {
    RemoteStorageError::Invalid(format!("{} is shorter than its segment", file.path().display()))
}

/// Whether the first batch of a log is compressed. `None` for a file without a valid batch.
fn is_natively_compressed(file: &File) -> Option<bool> {
    let mut head = [0; 23];
    file.read_exact_at(&mut head, 0).ok()?;
    // Attributes follow the magic in the old formats, and the checksum in the format 2. Their lowest bits tell the
    // compression.
    let attributes = match head.get(16)? {
        0 | 1 => head.get(17)?,
        2 => head.get(22)?,
        _ => return None,
    };
    Some(attributes & 7 != 0)
}

async fn read(path: &Path) -> Result<Bytes, RemoteStorageError> {
    let path = path.to_owned();
    Ok(read_local(move || fs::read(path)).await?.into())
}

impl TieredStorage {
    pub(super) async fn copy(
        &self,
        metadata: &RemoteLogSegmentMetadata,
        data: &LogSegmentData,
    ) -> Result<Option<CustomMetadata>, RemoteStorageError> {
        let (path, compression) = (data.log.clone(), self.compression);
        let opened = read_local(move || {
            let file = File::open(path)?;
            let is_compressed = match compression {
                Compression::Never => false,
                Compression::Always => true,
                Compression::OfUncompressed => is_natively_compressed(&file) == Some(false),
            };
            Ok::<_, std::io::Error>((Arc::new(file), is_compressed))
        });
        let (file, is_compressed) = opened.await?;
        let key = if self.key_ring.is_some() { Some(Arc::new(SegmentKey::random()?)) } else { None };
        let transform = Transform { is_compressed, key };

        let (chunks, log_size) = self.copy_records(metadata, file, &transform).await?;
        let (indexes, indexes_size) = self.copy_indexes(metadata, data, &transform).await?;
        let manifest = Manifest { chunks, indexes, transform };
        let json = Bytes::from(manifest.to_json(self.key_ring.as_deref(), metadata)?);
        let manifest_size = json.len() as u64;
        let mut writer = self.writer(metadata, Suffix::Manifest)?;
        writer.write(json).await?;
        writer.finish().await?;

        let fields = CustomFields {
            remote_size: self.included.remote_size.then_some(log_size + indexes_size + manifest_size),
            object_prefix: self.included.object_prefix.then(|| self.object_keys.prefix().to_owned()),
            object_key: self.included.object_key.then(|| main_path(metadata)),
        };
        Ok(fields.encode())
    }

    fn writer(&self, metadata: &RemoteLogSegmentMetadata, suffix: Suffix) -> Result<ObjectWriter, RemoteStorageError> {
        Ok(ObjectWriter::new(Arc::clone(&self.store), &self.store_config, self.object_keys.key(metadata, suffix)?))
    }

    /// Writes bytes at the rate that is allowed.
    async fn write(&self, writer: &mut ObjectWriter, bytes: Bytes) -> Result<(), RemoteStorageError> {
        if let Some(limit) = &self.rate_limit {
            // A burst of one second passes without a delay.
            time::sleep_until(Instant::now() + limit.reserve(bytes.len() as u64) - Duration::from_secs(1)).await;
        }
        Ok(writer.write(bytes).await?)
    }

    /// Returns where the chunks are, and the size of the object.
    async fn copy_records(
        &self,
        metadata: &RemoteLogSegmentMetadata,
        file: Arc<File>,
        transform: &Transform,
    ) -> Result<(ChunkIndex, u64), RemoteStorageError> {
        let len = u64::try_from(metadata.segment_size_in_bytes).unwrap_or(0);
        let mut writer = self.writer(metadata, Suffix::Log)?;
        let copied = self.copy_chunks(&mut writer, len, file, transform).await;
        let sizes = match copied {
            Ok(sizes) => sizes,
            Err(error) => {
                writer.abort().await;
                return Err(error);
            }
        };
        let size = writer.finish().await?;
        let index = ChunkIndex::new(self.chunk_size, len, &sizes, !transform.is_compressed);
        let empty = || RemoteStorageError::Invalid(format!("the segment {} has no records", metadata.id.id));
        Ok((index.ok_or_else(empty)?, size))
    }

    /// Returns the sizes of the transformed chunks.
    async fn copy_chunks(
        &self,
        writer: &mut ObjectWriter,
        len: u64,
        file: Arc<File>,
        transform: &Transform,
    ) -> Result<Vec<u64>, RemoteStorageError> {
        // Chunks that stay as they are can be larger than memory allows.
        let step = if transform.is_none() { PIECE } else { self.chunk_size };
        let mut sizes = Vec::new();
        let mut at = 0;
        while at < len {
            let (file, transform, end) = (Arc::clone(&file), transform.clone(), (at + step).min(len));
            let read = move || {
                let mut chunk = vec![0; usize::try_from(end - at).unwrap_or(0)];
                if file.read_full_at(&mut chunk, at)? < chunk.len() {
                    return Err(too_short(&file));
                }
                transform.apply(chunk.into())
            };
            let chunk = read_local(read).await?;
            sizes.push(chunk.len() as u64);
            self.write(writer, chunk).await?;
            at = end;
        }
        if transform.is_none() {
            let chunk_starts = (0..len).step_by(usize::try_from(self.chunk_size).unwrap_or(usize::MAX));
            return Ok(chunk_starts.map(|start| self.chunk_size.min(len - start)).collect());
        }
        Ok(sizes)
    }

    /// Returns where the indexes are, and the size of their object. Each is encrypted as a whole; none is compressed.
    /// The index by key follows the others, and the manifest does not name it: it has a fixed list of indexes.
    async fn copy_indexes(
        &self,
        metadata: &RemoteLogSegmentMetadata,
        data: &LogSegmentData,
        transform: &Transform,
    ) -> Result<(BTreeMap<IndexType, std::ops::Range<u64>>, u64), RemoteStorageError> {
        let transform = Transform { is_compressed: false, ..transform.clone() };
        let mut indexes = vec![
            (IndexType::Offset, read(&data.offset_index).await?),
            (IndexType::Timestamp, read(&data.time_index).await?),
            (IndexType::ProducerSnapshot, read(&data.producer_snapshot).await?),
            (IndexType::LeaderEpoch, data.leader_epoch_index.clone()),
        ];
        if let Some(path) = &data.transaction_index {
            indexes.push((IndexType::Transaction, read(path).await?));
        }
        let mut writer = self.writer(metadata, Suffix::Indexes)?;
        let (mut ranges, mut end) = (BTreeMap::new(), 0);
        for (kind, index) in indexes {
            let start = end;
            if !index.is_empty() {
                let index = transform.apply(index)?;
                end += index.len() as u64;
                self.write(&mut writer, index).await?;
            }
            ranges.insert(kind, start..end);
        }
        if let Some(keys) = data.key_index.clone().filter(|keys| !keys.is_empty()) {
            let (of_keys, all) = (transform, keys);
            let keys = task::blocking("remote copy", move || of_keys.apply(all)).await?;
            self.write(&mut writer, keys).await?;
        }
        let size = writer.finish().await?;
        Ok((ranges, size))
    }
}
