//! Remote storage in memory, with the faults that a test wants. The simulation of whole nodes uses it too.
#![allow(dead_code, unreachable_pub, clippy::unwrap_used, reason = "each scenario uses a part of it")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_env::{fs, time};
use ottla_protocol::Uuid;
use ottla_remote_log::{
    CustomMetadata, IndexType, LogSegmentData, RemoteLogSegmentMetadata, RemoteStorageError, RemoteStorageManager,
};
use parking_lot::Mutex;

/// What a store does besides its work.
#[derive(Debug, Clone, Default)]
pub struct Faults {
    /// Copies that fail after the records were copied.
    pub failing_copies: usize,
    /// Deletions that fail.
    pub failing_deletions: usize,
    /// Duration of each copy.
    pub copy_pause: Duration,
    /// Duration of each read of records.
    pub read_pause: Duration,
    /// Whether reads of indexes fail.
    pub failing_indexes: bool,
    /// Duration of each read of an index.
    pub index_pause: Duration,
    /// Duration of each deletion.
    pub deletion_pause: Duration,
    /// Returned by each copy.
    pub custom_metadata: Option<CustomMetadata>,
}

/// Remote storage in memory, which fails when a test wants it to.
#[derive(Debug, Default)]
pub struct RemoteStore {
    segments: Mutex<BTreeMap<Uuid, Stored>>,
    pub faults: Mutex<Faults>,
    pub copies: Load,
    pub reads: Load,
    pub deletions: Load,
    pub index_reads: AtomicUsize,
}

#[derive(Debug, Default)]
struct Stored {
    records: Bytes,
    indexes: BTreeMap<IndexType, Bytes>,
}

/// Calls of one kind.
#[derive(Debug, Default)]
pub struct Load {
    now: AtomicUsize,
    /// Most at the same time.
    pub most: AtomicUsize,
    pub all: AtomicUsize,
    /// Calls wait until this many have run at the same time.
    pub wait_for: AtomicUsize,
}

impl Load {
    async fn last(&self, pause: Duration) {
        self.all.fetch_add(1, SeqCst);
        self.most.fetch_max(self.now.fetch_add(1, SeqCst) + 1, SeqCst);
        while self.most.load(SeqCst) < self.wait_for.load(SeqCst) {
            time::sleep(Duration::from_millis(1)).await;
        }
        if !pause.is_zero() {
            time::sleep(pause).await;
        }
        self.now.fetch_sub(1, SeqCst);
    }
}

impl RemoteStore {
    /// Number of segments.
    pub fn len(&self) -> usize {
        self.segments.lock().len()
    }

    /// Loses all objects.
    pub fn clear(&self) {
        self.segments.lock().clear();
    }

    /// Changes bytes of all records.
    pub fn damage(&self) {
        for stored in self.segments.lock().values_mut() {
            let mut records = stored.records.to_vec();
            *records.last_mut().unwrap() ^= 1;
            stored.records = records.into();
        }
    }

    fn copy(&self, id: Uuid, data: &LogSegmentData) -> Result<(), RemoteStorageError> {
        let read = |path| match fs::read(path) {
            Ok(content) => Ok(Bytes::from(content)),
            Err(error) => Err(RemoteStorageError::Unavailable(error.to_string())),
        };
        let mut indexes = BTreeMap::from([
            (IndexType::Offset, read(&data.offset_index)?),
            (IndexType::Timestamp, read(&data.time_index)?),
            (IndexType::ProducerSnapshot, read(&data.producer_snapshot)?),
            (IndexType::LeaderEpoch, data.leader_epoch_index.clone()),
        ]);
        if let Some(path) = &data.transaction_index {
            indexes.insert(IndexType::Transaction, read(path)?);
        }
        indexes.extend(data.key_index.clone().map(|keys| (IndexType::Keys, keys)));
        self.segments.lock().insert(id, Stored { records: read(&data.log)?, indexes });
        Ok(())
    }
}

fn not_found(id: Uuid) -> RemoteStorageError {
    RemoteStorageError::NotFound(id.to_string())
}

/// Whether one more call fails.
fn fails(left: &mut usize) -> bool {
    let fails = *left > 0;
    *left = left.saturating_sub(1);
    fails
}

impl RemoteStorageManager for RemoteStore {
    fn copy_log_segment_data<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        data: &'a LogSegmentData,
    ) -> BoxFuture<'a, Result<Option<CustomMetadata>, RemoteStorageError>> {
        Box::pin(async move {
            let faults = self.faults.lock().clone();
            self.copies.last(faults.copy_pause).await;
            self.copy(metadata.id.id, data)?;
            if fails(&mut self.faults.lock().failing_copies) {
                return Err(RemoteStorageError::Unavailable("as the test wants".into()));
            }
            Ok(faults.custom_metadata)
        })
    }

    fn fetch_log_segment<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        position: u64,
        max_bytes: usize,
    ) -> BoxFuture<'a, Result<Bytes, RemoteStorageError>> {
        Box::pin(async move {
            let pause = self.faults.lock().read_pause;
            self.reads.last(pause).await;
            let segments = self.segments.lock();
            let stored = segments.get(&metadata.id.id).ok_or_else(|| not_found(metadata.id.id))?;
            let begin = usize::try_from(position).unwrap().min(stored.records.len());
            Ok(stored.records.slice(begin..begin.saturating_add(max_bytes).min(stored.records.len())))
        })
    }

    fn fetch_index<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        index: IndexType,
    ) -> BoxFuture<'a, Result<Bytes, RemoteStorageError>> {
        Box::pin(async move {
            self.index_reads.fetch_add(1, SeqCst);
            let Faults { index_pause, failing_indexes, .. } = *self.faults.lock();
            if !index_pause.is_zero() {
                time::sleep(index_pause).await;
            }
            if failing_indexes {
                return Err(RemoteStorageError::Unavailable("as the test wants".into()));
            }
            let segments = self.segments.lock();
            let found = segments.get(&metadata.id.id).and_then(|stored| stored.indexes.get(&index));
            found.cloned().ok_or_else(|| not_found(metadata.id.id))
        })
    }

    fn delete_log_segment_data<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
    ) -> BoxFuture<'a, Result<(), RemoteStorageError>> {
        Box::pin(async move {
            let pause = self.faults.lock().deletion_pause;
            self.deletions.last(pause).await;
            if fails(&mut self.faults.lock().failing_deletions) {
                return Err(RemoteStorageError::Unavailable("as the test wants".into()));
            }
            self.segments.lock().remove(&metadata.id.id);
            Ok(())
        })
    }
}

/// The store, as a broker reaches it until its end.
#[derive(Debug)]
pub struct Connection {
    store: Arc<RemoteStore>,
    is_cut: AtomicBool,
}

impl Connection {
    pub fn new(store: &Arc<RemoteStore>) -> Self {
        Self { store: Arc::clone(store), is_cut: AtomicBool::new(false) }
    }

    pub fn cut(&self) {
        self.is_cut.store(true, SeqCst);
    }

    async fn open(&self) -> &RemoteStore {
        if self.is_cut.load(SeqCst) {
            std::future::pending::<()>().await;
        }
        &self.store
    }
}

impl RemoteStorageManager for Connection {
    fn copy_log_segment_data<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        data: &'a LogSegmentData,
    ) -> BoxFuture<'a, Result<Option<CustomMetadata>, RemoteStorageError>> {
        Box::pin(async move {
            let copied = self.open().await.copy_log_segment_data(metadata, data).await;
            self.open().await;
            copied
        })
    }

    fn fetch_log_segment<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        position: u64,
        max_bytes: usize,
    ) -> BoxFuture<'a, Result<Bytes, RemoteStorageError>> {
        Box::pin(async move { self.open().await.fetch_log_segment(metadata, position, max_bytes).await })
    }

    fn fetch_index<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        index: IndexType,
    ) -> BoxFuture<'a, Result<Bytes, RemoteStorageError>> {
        Box::pin(async move { self.open().await.fetch_index(metadata, index).await })
    }

    fn delete_log_segment_data<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
    ) -> BoxFuture<'a, Result<(), RemoteStorageError>> {
        Box::pin(async move { self.open().await.delete_log_segment_data(metadata).await })
    }
}
