//! [`RemoteStorageManager`]: copies segments to an object store, reads and deletes them.
//!
//! ```text
//!   class.rs  remote.log.storage.manager.class.name ──> one of
//!     tiered.rs  io.aiven.kafka.tieredstorage.RemoteStorageManager: chunks, compressed and encrypted, in any object store
//!     local.rs   LocalTieredStorage of Apache Kafka: the files as they are, in a directory
//! ```

mod class;
mod local;
mod properties;
pub mod tables;
#[cfg(test)]
mod tests;
mod tiered;

use std::fmt::Debug;
use std::path::PathBuf;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_env::task::BlockingPool;
use ottla_object_store::{Error, ObjectStoreConfig, proves_absence};

use crate::{CustomMetadata, RemoteLogSegmentMetadata};

pub use class::remote_storage_manager;

/// Local files of a closed segment.
#[derive(Debug, Clone)]
pub struct LogSegmentData {
    /// The records.
    pub log: PathBuf,
    /// Offset index.
    pub offset_index: PathBuf,
    /// Time index.
    pub time_index: PathBuf,
    /// Index of aborted transactions, if the segment has one.
    pub transaction_index: Option<PathBuf>,
    /// Producer snapshot at the end of the segment.
    pub producer_snapshot: PathBuf,
    /// Leader epochs up to the end of the segment, in the form of a `leader-epoch-checkpoint`.
    pub leader_epoch_index: Bytes,
    /// Ottla's index by key, if the log has one.
    pub key_index: Option<Bytes>,
}

/// The files beside the records of a remote segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum IndexType {
    /// Offset index.
    Offset,
    /// Time index.
    Timestamp,
    /// Producer snapshot.
    ProducerSnapshot,
    /// Index of aborted transactions.
    Transaction,
    /// Leader epochs.
    LeaderEpoch,
    /// Ottla's index by key. Apache Kafka's brokers copy segments without it, and ignore it.
    Keys,
}

/// Why the remote storage could not do it.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum RemoteStorageError {
    /// The segment, or this index of it, does not exist.
    #[error("{0} does not exist in remote storage")]
    NotFound(String),
    /// A failure that may pass: the store is out of reach or busy.
    #[error("remote storage is not available: {0}")]
    Unavailable(String),
    /// What lies in the store cannot be used: a damaged manifest, an unknown key.
    #[error("remote storage: {0}")]
    Invalid(String),
}

impl From<Error> for RemoteStorageError {
    fn from(error: Error) -> Self {
        match error {
            Error::NotFound { path, source } if proves_absence(&*source) => Self::NotFound(path),
            Error::NotFound { source, .. } => Self::Unavailable(source.to_string()),
            other => Self::Unavailable(other.to_string()),
        }
    }
}

impl From<std::io::Error> for RemoteStorageError {
    fn from(error: std::io::Error) -> Self {
        Self::Unavailable(error.to_string())
    }
}

/// Copies segments to remote storage, reads and deletes them. Kafka interface: `RemoteStorageManager`.
pub trait RemoteStorageManager: Debug + Send + Sync {
    /// Where the segments are, for people: without credentials.
    fn place(&self) -> String {
        "remote storage".to_owned()
    }

    /// The bytes of segments that were read from the store, without indexes.
    #[doc(hidden)]
    fn downloaded_bytes(&self) -> u64 {
        0
    }

    /// Copies the files of a segment. What it returns is stored with the segment's metadata.
    ///
    /// # Errors
    /// When not all of them were copied. The caller deletes the segment then.
    fn copy_log_segment_data<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        data: &'a LogSegmentData,
    ) -> BoxFuture<'a, Result<Option<CustomMetadata>, RemoteStorageError>>;

    /// Reads records from `position` on: `max_bytes`, or less at the end of the segment, but never nothing before it.
    ///
    /// # Errors
    /// When the segment is not there, or cannot be read now.
    fn fetch_log_segment<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        position: u64,
        max_bytes: usize,
    ) -> BoxFuture<'a, Result<Bytes, RemoteStorageError>>;

    /// Reads a whole index.
    ///
    /// # Errors
    /// `NotFound` for a segment without this index.
    fn fetch_index<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        index: IndexType,
    ) -> BoxFuture<'a, Result<Bytes, RemoteStorageError>>;

    /// Deletes all files of a segment. Nothing is wrong if some or all of them are gone already.
    ///
    /// # Errors
    /// When some may be left.
    fn delete_log_segment_data<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
    ) -> BoxFuture<'a, Result<(), RemoteStorageError>>;
}

/// Reads local files for a copy, outside the common blocking pool, which a slow log directory must not fill. A copy has
/// one such read at a time, and the broker limits the copies.
async fn read_local<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let own_pool = BlockingPool::default();
    own_pool.run("remote copy", work).await
}

/// Names the bucket, container or directory of a store, without credentials.
fn place(config: &ObjectStoreConfig) -> String {
    match config {
        ObjectStoreConfig::S3(config) => format!("s3://{}", config.bucket),
        ObjectStoreConfig::Gcs(config) => format!("gs://{}", config.bucket),
        ObjectStoreConfig::Azure(config) => format!("container {} of Azure", config.container),
        ObjectStoreConfig::Directory(path) => path.display().to_string(),
    }
}
