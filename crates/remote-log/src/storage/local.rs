//! [`LocalTieredStorage`]: the files of segments as they are, in a directory. Apache Kafka's quick start for tiered
//! storage uses the class of this name.
//!
//! ```text
//!   <dir>/kafka-tiered-storage/<topic>-<partition>-<topic id>/<start offset>-<segment id>.log
//!                                                                                        .index .timeindex .txnindex .snapshot
//!                                                                                        .leader_epoch_checkpoint .keys
//! ```

use std::path::{Path as FilePath, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_env::fs::{self, File};
use ottla_object_store::path::Path;
use ottla_object_store::{Error, ObjectStore, ObjectStoreConfig, ObjectStoreExt, ObjectWriter, open};

use super::properties::Properties;
use super::{IndexType, LogSegmentData, RemoteStorageError, RemoteStorageManager, read_local};
use crate::{CustomMetadata, RemoteLogSegmentMetadata};

const ROOT: &str = "kafka-tiered-storage";
const LOG: &str = "log";
/// Bytes of one read of a local file.
const PIECE: u64 = 4 << 20;

/// The files of segments as they are, in a directory.
#[derive(Debug)]
pub(super) struct LocalTieredStorage {
    root: PathBuf,
    config: ObjectStoreConfig,
    store: Arc<dyn ObjectStore>,
    /// `delete.enable`.
    deletes: bool,
    /// `delete.on.close`.
    deletes_on_close: bool,
    downloaded: AtomicU64,
}

fn suffix(index: IndexType) -> &'static str {
    match index {
        IndexType::Offset => "index",
        IndexType::Timestamp => "timeindex",
        IndexType::ProducerSnapshot => "snapshot",
        IndexType::Transaction => "txnindex",
        IndexType::LeaderEpoch => "leader_epoch_checkpoint",
        IndexType::Keys => "keys",
    }
}

fn object(metadata: &RemoteLogSegmentMetadata, suffix: &str) -> Result<Path, RemoteStorageError> {
    let (of, offset) = (&metadata.id.partition, metadata.start_offset);
    let name = format!("{}-{}-{}/{offset:020}-{}.{suffix}", of.topic, of.partition, of.topic_id, metadata.id.id);
    Path::parse(name).map_err(|error| RemoteStorageError::Invalid(error.to_string()))
}

impl LocalTieredStorage {
    pub(super) fn open(properties: &Properties<'_>) -> Result<Self, String> {
        // Kafka makes a new temporary directory at each start otherwise, and forgets the segments in the old one.
        let root = FilePath::new(properties.required("dir")?).join(ROOT);
        fs::create_private_dir_durably(&root).map_err(|error| error.to_string())?;
        let config = ObjectStoreConfig::Directory(root.clone());
        let store = open(&config).map_err(|error| error.to_string())?;
        let [deletes, deletes_on_close] = ["delete.enable", "delete.on.close"].map(|name| properties.is_on(name));
        Ok(Self { root, config, store, deletes, deletes_on_close, downloaded: AtomicU64::new(0) })
    }

    async fn copy_file(&self, from: PathBuf, to: Path) -> Result<(), RemoteStorageError> {
        let opened = read_local(move || File::open(from).and_then(|file| Ok((file.len()?, file)))).await;
        let (len, file) = opened?;
        let file = Arc::new(file);
        let mut writer = ObjectWriter::new(Arc::clone(&self.store), &self.config, to);
        let mut at = 0;
        while at < len {
            let file = Arc::clone(&file);
            let piece = read_local(move || read(&file, at, len)).await?;
            at += piece.len() as u64;
            writer.write(piece).await?;
        }
        writer.finish().await?;
        Ok(())
    }

    async fn copy(&self, metadata: &RemoteLogSegmentMetadata, data: &LogSegmentData) -> Result<(), RemoteStorageError> {
        let indexes = [
            (IndexType::Offset, Some(&data.offset_index)),
            (IndexType::Timestamp, Some(&data.time_index)),
            (IndexType::Transaction, data.transaction_index.as_ref()),
            (IndexType::ProducerSnapshot, Some(&data.producer_snapshot)),
        ];
        self.copy_file(data.log.clone(), object(metadata, LOG)?).await?;
        for (index, file) in indexes {
            if let Some(file) = file {
                self.copy_file(file.clone(), object(metadata, suffix(index))?).await?;
            }
        }
        let epochs = data.leader_epoch_index.clone();
        self.store.put(&object(metadata, suffix(IndexType::LeaderEpoch))?, epochs.into()).await?;
        if let Some(keys) = &data.key_index {
            self.store.put(&object(metadata, suffix(IndexType::Keys))?, keys.clone().into()).await?;
        }
        Ok(())
    }

    async fn delete(&self, metadata: &RemoteLogSegmentMetadata) -> Result<(), RemoteStorageError> {
        let indexes = [
            IndexType::Offset,
            IndexType::Timestamp,
            IndexType::ProducerSnapshot,
            IndexType::Transaction,
            IndexType::LeaderEpoch,
            IndexType::Keys,
        ];
        for suffix in indexes.map(suffix).into_iter().chain([LOG]) {
            match self.store.delete(&object(metadata, suffix)?).await {
                Ok(()) | Err(Error::NotFound { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}

fn read(file: &File, at: u64, end: u64) -> std::io::Result<Bytes> {
    let mut piece = vec![0; usize::try_from((end - at).min(PIECE)).unwrap_or(0)];
    file.read_exact_at(&mut piece, at)?;
    Ok(piece.into())
}

impl RemoteStorageManager for LocalTieredStorage {
    fn place(&self) -> String {
        super::place(&self.config)
    }

    fn downloaded_bytes(&self) -> u64 {
        self.downloaded.load(Ordering::Relaxed)
    }

    fn copy_log_segment_data<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        data: &'a LogSegmentData,
    ) -> BoxFuture<'a, Result<Option<CustomMetadata>, RemoteStorageError>> {
        Box::pin(async { self.copy(metadata, data).await.map(|()| None) })
    }

    fn fetch_log_segment<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        position: u64,
        max_bytes: usize,
    ) -> BoxFuture<'a, Result<Bytes, RemoteStorageError>> {
        Box::pin(async move {
            let size = u64::try_from(metadata.segment_size_in_bytes).unwrap_or(0);
            let end = position.saturating_add(max_bytes as u64).min(size);
            if position >= end {
                return Ok(Bytes::new());
            }
            let bytes = self.store.get_range(&object(metadata, LOG)?, position..end).await?;
            self.downloaded.fetch_add(bytes.len() as u64, Ordering::Relaxed);
            Ok(bytes)
        })
    }

    fn fetch_index<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        index: IndexType,
    ) -> BoxFuture<'a, Result<Bytes, RemoteStorageError>> {
        Box::pin(async move { Ok(self.store.get(&object(metadata, suffix(index))?).await?.bytes().await?) })
    }

    fn delete_log_segment_data<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
    ) -> BoxFuture<'a, Result<(), RemoteStorageError>> {
        Box::pin(async { if self.deletes { self.delete(metadata).await } else { Ok(()) } })
    }
}

impl Drop for LocalTieredStorage {
    fn drop(&mut self) {
        if self.deletes_on_close
            && let Err(cause) = fs::remove_dir_all(&self.root)
        {
            tracing::error!(%cause, "cannot delete the remote storage as required by delete.on.close");
        }
    }
}
