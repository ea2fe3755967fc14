//! Metadata of remote segments, kept in the topic `__remote_log_metadata`. Kafka class:
//! `TopicBasedRemoteLogMetadataManager`.
//!
//! ```text
//!   add, update ──> producer ──> __remote_log_metadata ──> Reader ──> store ──> find, list
//!        └───────── returns when the store has the record ──────────────┘
//! ```
//!
//! The leader of a partition writes its segments, and every broker with a replica reads them. Apache Kafka's brokers
//! read and write the same records.

mod cache;
mod config;
mod error;
mod failure;
mod leader_epoch;
mod partition_delete;
mod partitioner;
mod reader;
mod records;
mod store;
mod topic;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::backoff::Backoff;
use ottla_client::error::ConnectionError;
use ottla_client::{Admin, ClientConfig, Cluster, Error, Producer, ProducerRecord};
use ottla_env::{random, time, watch};
use ottla_protocol::writer::EncodeError;
use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;

pub use config::RemoteLogMetadataConfig;
pub use error::RemoteLogMetadataError;
pub use partition_delete::{RemotePartitionDeleteMetadata, RemotePartitionDeleteState};

use crate::{RemoteLogSegmentMetadata, RemoteLogSegmentMetadataUpdate, RemoteLogSegmentState, TopicIdPartition};
use failure::Failure;
use reader::Reader;
use store::RemotePartitionMetadataStore;
use topic::{TOPIC, TopicError};

/// The longest pause before the topic is looked for again.
const MAX_PAUSE: Duration = Duration::from_secs(10);

/// How the manager reaches the cluster; `None` while the broker does not serve clients yet.
pub type Connect = Box<dyn Fn() -> Option<ClientConfig> + Send + Sync>;

/// Reads and writes the metadata of remote segments in the topic `__remote_log_metadata`.
pub struct RemoteLogMetadataManager {
    broker_id: i32,
    config: RemoteLogMetadataConfig,
    connect: Connect,
    store: RwLock<RemotePartitionMetadataStore>,
    /// `None` before the topic is there.
    producer: Mutex<Option<Producer>>,
    /// Wakes the reader when partitions were assigned or stopped.
    assigned: Notify,
    /// Changes with the store.
    replayed: watch::Sender<()>,
}

impl fmt::Debug for RemoteLogMetadataManager {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RemoteLogMetadataManager").field("broker_id", &self.broker_id).finish_non_exhaustive()
    }
}

impl RemoteLogMetadataManager {
    /// A manager without partitions. It reads and writes the topic while [`Self::run`] runs.
    #[must_use]
    pub fn new(broker_id: i32, config: RemoteLogMetadataConfig, connect: Connect) -> Arc<Self> {
        Arc::new(Self {
            broker_id,
            store: RwLock::new(RemotePartitionMetadataStore::new(config.partitions)),
            config,
            connect,
            producer: Mutex::default(),
            assigned: Notify::new(),
            replayed: watch::Sender::new(()),
        })
    }

    /// Creates the topic if it is missing, and replays the metadata of the assigned partitions. Never returns: drop the
    /// future to stop.
    pub async fn run(self: Arc<Self>) {
        let pause = self.config.retry_interval.max(Duration::from_millis(1));
        let (mut backoff, mut failure) = (Backoff::new(pause, MAX_PAUSE), Failure::default());
        loop {
            match self.initialize().await {
                Ok(Some(reader)) => return reader.run().await,
                Ok(None) => backoff.reset(),
                Err(error) => failure.log(error.to_string()),
            }
            time::sleep(backoff.next(random::next_u64())).await;
        }
    }

    /// Prepares the topic and the clients. `None` while the broker does not serve clients yet.
    async fn initialize(&self) -> Result<Option<Reader<'_>>, TopicError> {
        let Some(base) = (self.connect)() else { return Ok(None) };
        let admin = Cluster::lazy(&self.config.admin(base.clone(), self.broker_id)?)?;
        topic::prepare(&Admin::with_cluster(admin), &self.config).await?;
        let producer = self.config.producer(base.clone(), self.broker_id)?;
        let cluster = Cluster::lazy(&producer.client)?;
        let producer = Producer::with_cluster(producer, cluster)?;
        let reader = Reader::new(self, self.config.consumer(base, self.broker_id)?)?;
        *self.producer.lock() = Some(producer);
        Ok(Some(reader))
    }

    /// Creates the topic again if it was deleted while no topic used remote storage.
    async fn recreate_topic(&self) -> Result<(), Error> {
        let Some(base) = (self.connect)() else { return Ok(()) };
        let admin = Admin::with_cluster(Cluster::lazy(&self.config.admin(base, self.broker_id)?)?);
        if topic::partitions(&admin).await?.is_none() {
            topic::create(&admin, &self.config).await?;
        }
        Ok(())
    }

    /// Assigns partitions that this broker leads or follows. Their metadata is read from then on.
    pub fn on_partition_leadership_changes(&self, leaders: &[TopicIdPartition], followers: &[TopicIdPartition]) {
        let mut store = self.store.write();
        let new = leaders.iter().chain(followers).filter(|partition| store.assign(partition)).count();
        drop(store);
        if new > 0 {
            self.assigned.notify_one();
        }
    }

    /// Forgets partitions that left this broker.
    pub fn on_stop_partitions(&self, partitions: &[TopicIdPartition]) {
        let mut store = self.store.write();
        let unused = partitions.iter().filter(|partition| store.stop(partition)).count();
        drop(store);
        if unused > 0 {
            self.assigned.notify_one();
        }
        self.replayed.send_replace(());
    }

    /// Whether the metadata partition of `partition` was read to the end that it had at the assignment.
    #[must_use]
    pub fn is_ready(&self, partition: &TopicIdPartition) -> bool {
        self.store.read().is_ready(partition)
    }

    /// Waits until [`Self::is_ready`], also for a partition that is not assigned yet.
    pub async fn ready(&self, partition: &TopicIdPartition) {
        self.until(|store| store.is_ready(partition).then_some(())).await;
    }

    /// Waits until the store has an answer.
    async fn until<T>(&self, answer: impl Fn(&RemotePartitionMetadataStore) -> Option<T>) -> T {
        let mut changes = self.replayed.subscribe();
        loop {
            if let Some(answer) = answer(&self.store.read()) {
                return answer;
            }
            // The sender is in `self`.
            let _ = changes.changed().await;
        }
    }

    /// Adds a segment in state `CopySegmentStarted`. Returns when the record is written and replayed here.
    ///
    /// # Errors
    /// When the state is another one, or the record cannot be written or is not replayed in time.
    pub async fn add_remote_log_segment_metadata(
        &self,
        metadata: RemoteLogSegmentMetadata,
    ) -> Result<(), RemoteLogMetadataError> {
        if metadata.state != RemoteLogSegmentState::CopySegmentStarted {
            return Err(RemoteLogMetadataError::State(metadata.state));
        }
        self.write(&metadata.id.partition, records::encode_segment(&metadata)).await
    }

    /// Changes the state of a segment. Returns when the record is written and replayed here. A change that the
    /// segment's state does not allow has no effect, as in Apache Kafka.
    ///
    /// # Errors
    /// When the new state is `CopySegmentStarted`, or the record cannot be written or is not replayed in time.
    pub async fn update_remote_log_segment_metadata(
        &self,
        mut update: RemoteLogSegmentMetadataUpdate,
    ) -> Result<(), RemoteLogMetadataError> {
        if update.state == RemoteLogSegmentState::CopySegmentStarted {
            return Err(RemoteLogMetadataError::State(update.state));
        }
        if update.custom_metadata.is_none() {
            // Apache Kafka's brokers replace what the segment has.
            let store = self.store.read();
            let segment = store.cache(&update.id.partition).ok().and_then(|cache| cache.segment(update.id.id));
            update.custom_metadata = segment.and_then(|segment| segment.custom_metadata.clone());
        }
        self.write(&update.id.partition, records::encode_update(&update)).await
    }

    /// Records how far the deletion of a partition's remote log is. Returns when the record is written and replayed
    /// here.
    ///
    /// # Errors
    /// When the record cannot be written or is not replayed in time.
    pub async fn put_remote_partition_delete_metadata(
        &self,
        metadata: RemotePartitionDeleteMetadata,
    ) -> Result<(), RemoteLogMetadataError> {
        self.write(&metadata.partition, records::encode_partition_delete(&metadata)).await
    }

    /// Writes a record about an assigned partition, and waits until it is replayed.
    async fn write(
        &self,
        partition: &TopicIdPartition,
        value: Result<Vec<u8>, EncodeError>,
    ) -> Result<(), RemoteLogMetadataError> {
        let value = value.map_err(|error| Error::from(ConnectionError::from(error)))?;
        let not_ready = || RemoteLogMetadataError::NotReady(partition.clone());
        let (metadata_partition, is_assigned) = {
            let store = self.store.read();
            (store.metadata_partition(partition), store.is_replayed(partition, 0).is_some())
        };
        let producer = self.producer.lock().clone().filter(|_| is_assigned).ok_or_else(not_ready)?;
        let record = ProducerRecord::new(TOPIC, &value).with_partition(metadata_partition);
        let written = producer.send(record).await?.await?;
        let replayed = self.until(|store| match store.is_replayed(partition, written.offset) {
            Some(false) => None,
            Some(true) => Some(Ok(())),
            None => Some(Err(not_ready())),
        });
        let patience = self.config.consume_wait;
        time::timeout(patience, replayed).await.map_err(|_| RemoteLogMetadataError::Timeout(patience))?
    }

    /// The copied segment that has the record at `offset`, written in `leader_epoch`.
    ///
    /// # Errors
    /// `NotReady` before the partition is ready.
    pub fn remote_log_segment_metadata(
        &self,
        partition: &TopicIdPartition,
        leader_epoch: i32,
        offset: i64,
    ) -> Result<Option<Arc<RemoteLogSegmentMetadata>>, RemoteLogMetadataError> {
        Ok(self.store.read().cache(partition)?.find(leader_epoch, offset).cloned())
    }

    /// The first copied segment from `offset` on, in the same leader epoch, that has a transaction index.
    ///
    /// # Errors
    /// `NotReady` before the partition is ready.
    pub fn next_segment_with_txn_index(
        &self,
        partition: &TopicIdPartition,
        leader_epoch: i32,
        offset: i64,
    ) -> Result<Option<Arc<RemoteLogSegmentMetadata>>, RemoteLogMetadataError> {
        Ok(self.store.read().cache(partition)?.next_with_txn_index(leader_epoch, offset).cloned())
    }

    /// The highest offset of `leader_epoch` that was copied to remote storage.
    ///
    /// # Errors
    /// `NotReady` before the partition is ready.
    pub fn highest_offset_for_epoch(
        &self,
        partition: &TopicIdPartition,
        leader_epoch: i32,
    ) -> Result<Option<i64>, RemoteLogMetadataError> {
        Ok(self.store.read().cache(partition)?.highest_offset(leader_epoch))
    }

    /// The highest end offset of the finished segments that were deleted, by their last leader epoch.
    ///
    /// # Errors
    /// `NotReady` before the partition is ready.
    #[doc(hidden)]
    pub fn deleted_offsets(&self, partition: &TopicIdPartition) -> Result<BTreeMap<i32, i64>, RemoteLogMetadataError> {
        Ok(self.store.read().cache(partition)?.deleted.clone())
    }

    /// The segments in every state but `DeleteSegmentFinished`, by start offset.
    ///
    /// # Errors
    /// `NotReady` before the partition is ready.
    pub fn list_remote_log_segments(
        &self,
        partition: &TopicIdPartition,
    ) -> Result<Vec<Arc<RemoteLogSegmentMetadata>>, RemoteLogMetadataError> {
        Ok(self.store.read().cache(partition)?.list())
    }

    /// As [`Self::list_remote_log_segments`], of the segments that have records of `leader_epoch`.
    ///
    /// # Errors
    /// `NotReady` before the partition is ready.
    pub fn list_remote_log_segments_of_epoch(
        &self,
        partition: &TopicIdPartition,
        leader_epoch: i32,
    ) -> Result<Vec<Arc<RemoteLogSegmentMetadata>>, RemoteLogMetadataError> {
        Ok(self.store.read().cache(partition)?.list_epoch(leader_epoch))
    }

    /// Bytes of the segments that [`Self::list_remote_log_segments_of_epoch`] returns.
    ///
    /// # Errors
    /// `NotReady` before the partition is ready.
    pub fn remote_log_size(
        &self,
        partition: &TopicIdPartition,
        leader_epoch: i32,
    ) -> Result<u64, RemoteLogMetadataError> {
        Ok(self.store.read().cache(partition)?.size(leader_epoch))
    }
}

#[cfg(test)]
mod tests;
