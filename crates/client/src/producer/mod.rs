//! The producer: records in, batches out, order kept.
//!
//! ```text
//!   send ──partitioner──> accumulator ──> sender (one task) ──> leaders
//!     └── Delivery <──────── outcome of the batch <──────────────┘
//! ```
//!
//! With idempotence (the default) retries neither duplicate records nor change the order of a partition.

mod accumulator;
mod answer;
mod batch;
mod partitioner;
mod ready;
mod record;
mod request;
mod sender;
mod traced;
mod transactions;

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_env::{random, task, time};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

pub use partitioner::{murmur2, partition_of_key};
pub use ready::{Outgoing, Sent};
pub use record::{Delivery, ProducerRecord, RecordMetadata};
pub use transactions::TransactionRecovery;

use crate::cluster::{Cluster, PartitionView, TopicView};
use crate::config::{Partitioner, ProducerConfig};
use crate::error::Error;
use crate::metrics::ProducerMetrics;
use crate::trace::Propagator;
use accumulator::{Accumulator, Limits};
use batch::End;
use sender::{Lease, Shared};
use transactions::Transactions;

/// A handle of a producer. Cheap to clone; many tasks may use it. Dropping the last handle loses the records that are
/// not sent yet: call [`Producer::close`] first.
#[derive(Clone)]
pub struct Producer {
    inner: Arc<Inner>,
    /// See [`Self::with_tracing`].
    propagator: Option<Arc<dyn Propagator>>,
}

struct Inner {
    sender: task::AbortOnDrop,
    shared: Arc<Shared>,
    /// The free bytes of `buffer.memory`.
    memory: Arc<Semaphore>,
}

impl fmt::Debug for Producer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Producer").field("client_id", &self.inner.shared.config.client.client_id).finish()
    }
}

impl Producer {
    /// Connects to the cluster.
    ///
    /// # Errors
    /// When properties contradict each other or no bootstrap server can be reached.
    pub async fn connect(config: ProducerConfig) -> Result<Self, Error> {
        let config = config.resolved()?;
        let cluster = Cluster::connect(&config.client).await?;
        Ok(Self::over(config, cluster))
    }

    /// A producer that shares the metadata of an existing cluster handle. It has connections of its own.
    ///
    /// # Errors
    /// When properties contradict each other.
    pub fn with_cluster(config: ProducerConfig, cluster: Cluster) -> Result<Self, Error> {
        Ok(Self::over(config.resolved()?, cluster.with_own_connections()))
    }

    fn over(config: ProducerConfig, cluster: Cluster) -> Self {
        let limits = Limits {
            batch_size: config.batch_size,
            linger_ms: config.linger.as_millis() as i64,
            delivery_timeout: config.delivery_timeout,
            compression: config.compression,
            idempotent: config.enable_idempotence,
            in_order: config.max_in_flight == 1,
            transactional: config.transactional_id.is_some(),
        };
        let transactions = config
            .transactional_id
            .as_deref()
            .map(|id| Transactions::new(&cluster, id, config.transaction_timeout, config.max_block));
        let memory = Arc::new(Semaphore::new(config.buffer_memory.min(Semaphore::MAX_PERMITS)));
        let shared = Arc::new(Shared {
            config,
            cluster,
            accumulator: Mutex::new(Accumulator::new(limits)),
            wake: Notify::new(),
            transactions,
            lease: OnceLock::new(),
            metrics: Mutex::default(),
        });
        let sender = task::spawn("producer-sender", sender::run(Arc::clone(&shared))).abort_on_drop();
        Self { inner: Arc::new(Inner { shared, memory, sender }), propagator: None }
    }

    /// Makes every request, including a retry, depend on a lease. Only the first call has an effect.
    pub(crate) fn require_lease(&self, lease: Lease) {
        self.inner.shared.lease.get_or_init(|| lease);
    }

    /// Whether records are held back or rejected because of [`crate::streams_group::Member::guard`].
    #[doc(hidden)]
    #[must_use]
    pub fn lacks_lease(&self) -> bool {
        !self.inner.shared.check_lease().unwrap_or(false)
    }

    /// The cluster that it writes to.
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        &self.inner.shared.cluster
    }

    /// Returns a snapshot of the metrics, which all handles of the producer share.
    #[must_use]
    pub fn metrics(&self) -> ProducerMetrics {
        let shared = &self.inner.shared;
        let mut metrics = shared.metrics.lock().clone();
        metrics.record_error_total += shared.accumulator.lock().failed_records.get();
        metrics.buffer_total_bytes = shared.config.buffer_memory.min(Semaphore::MAX_PERMITS) as u64;
        metrics.buffer_available_bytes = self.inner.memory.available_permits() as u64;
        metrics.network = shared.cluster.traffic().snapshot();
        metrics
    }

    /// Adds a record to a batch. Waits only while the topic or partition is unknown or `buffer.memory` is used up, at
    /// most `max.block.ms`. Consecutive calls keep their order within a partition.
    ///
    /// # Errors
    /// When the record is too large, or topic, partition or memory are not there after `max.block.ms`.
    pub async fn send(&self, record: ProducerRecord<'_>) -> Result<Delivery, Error> {
        let appended = match &self.propagator {
            None => self.append(record).await,
            Some(propagator) => self.append_traced(&**propagator, record).await,
        };
        if appended.is_err() {
            self.inner.shared.metrics.lock().record_error_total += 1;
        }
        appended
    }

    async fn append(&self, record: ProducerRecord<'_>) -> Result<Delivery, Error> {
        let shared = &self.inner.shared;
        let size = self.check_size(&record)?;
        // Most records need no wait, and then no clock.
        let (topic, started) = match self.known_topic(&record)? {
            Some(topic) => (topic, None),
            None => {
                let started = time::Instant::now();
                let (topic, partition, max_block) = (record.topic, record.partition, shared.config.max_block);
                (shared.cluster.topic_with(topic, partition, true, max_block).await?, Some(started))
            }
        };
        let permits = u32::try_from(size).unwrap_or(u32::MAX);
        let memory = match Arc::clone(&self.inner.memory).try_acquire_many_owned(permits) {
            Ok(memory) => memory,
            Err(_) => self.wait_for_memory(permits, started.unwrap_or_else(time::Instant::now)).await?,
        };
        let timestamp_ms = record.timestamp_ms.unwrap_or_else(time::wall_clock_ms);
        let record = self.add_to_transaction(record, &topic, size).await?;
        let (delivery, news) = {
            let mut accumulator = shared.accumulator.lock();
            let name = accumulator.topic_name(record.topic);
            let partition = choose(shared.config.partitioner, &mut accumulator, &record, &topic, size);
            // `delivery.timeout.ms` begins now: the call may have waited for longer than that.
            let now_ms = time::monotonic_ms();
            let (index, outcome, news) = accumulator.append(&name, partition, &record, timestamp_ms, memory, now_ms)?;
            (Delivery { topic: name, partition, first: index, index, timestamp_ms, outcome, span: None }, news)
        };
        if news {
            shared.wake.notify_one();
        }
        Ok(delivery)
    }

    fn check_size(&self, record: &ProducerRecord<'_>) -> Result<usize, Error> {
        let config = &self.inner.shared.config;
        let bytes = record.size_at_most();
        let bounds = [("max.request.size", config.max_request_size), ("buffer.memory", config.buffer_memory)];
        match bounds.into_iter().find(|(_, limit)| bytes > *limit) {
            Some((property, limit)) => Err(Error::RecordTooLarge { bytes, limit, property }),
            None => Ok(bytes),
        }
    }

    /// The topic of a record; `None` without metadata that has the topic, and the partition if the record names one.
    fn known_topic(&self, record: &ProducerRecord<'_>) -> Result<Option<Arc<TopicView>>, Error> {
        if let Some(partition) = record.partition.filter(|p| *p < 0) {
            return Err(Error::IllegalState(format!("invalid partition {partition} for topic {}", record.topic)));
        }
        Ok(self.inner.shared.cluster.view().topic(record.topic).filter(|t| has_partition(t, record)).cloned())
    }

    /// Adds the partition of a record to the open transaction, if the producer has a `transactional.id`.
    async fn add_to_transaction<'r>(
        &self,
        record: ProducerRecord<'r>,
        topic: &TopicView,
        size: usize,
    ) -> Result<ProducerRecord<'r>, Error> {
        let shared = &self.inner.shared;
        let Some(transactions) = &shared.transactions else { return Ok(record) };
        let (name, partition) = {
            let mut accumulator = shared.accumulator.lock();
            (
                accumulator.topic_name(record.topic),
                choose(shared.config.partitioner, &mut accumulator, &record, topic, size),
            )
        };
        transactions.add_partition(&name, partition).await?;
        Ok(record.with_partition(partition))
    }

    async fn wait_for_memory(&self, permits: u32, started: time::Instant) -> Result<OwnedSemaphorePermit, Error> {
        // The batches that linger hold the memory.
        self.inner.shared.accumulator.lock().flushing += 1;
        let _flushing = Flushing(&self.inner.shared);
        self.inner.shared.wake.notify_one();
        let after = self.inner.shared.config.max_block.saturating_sub(started.elapsed());
        let acquired = time::timeout(after, Arc::clone(&self.inner.memory).acquire_many_owned(permits)).await;
        match acquired {
            Ok(permit) => permit.map_err(|_| Error::Closed),
            Err(_) => {
                self.inner.shared.metrics.lock().buffer_exhausted_total += 1;
                Err(self.timed_out("waiting for buffer.memory", self.inner.shared.config.max_block))
            }
        }
    }

    /// Sends all records so far without lingering, and waits until each is written or has failed.
    pub async fn flush(&self) {
        let mut outcomes = {
            let mut accumulator = self.inner.shared.accumulator.lock();
            accumulator.flushing += 1;
            accumulator.incomplete()
        };
        let flushing = Flushing(&self.inner.shared);
        self.inner.shared.wake.notify_one();
        while let Some(mut outcome) = outcomes.pop() {
            // Without a sender the batch has failed with its producer.
            if let Ok(end) = outcome.wait_for(Option::is_some).await
                && let Some(End::Split { parts, .. }) = &*end
            {
                outcomes.extend_from_slice(parts);
            }
        }
        drop(flushing);
    }

    /// Flushes for at most `timeout`, then closes the producer for all handles. Records without an outcome fail.
    ///
    /// # Errors
    /// When records have no outcome after `timeout`.
    pub async fn close(self, timeout: Duration) -> Result<(), Error> {
        self.inner.memory.close();
        let outcome = time::timeout(timeout, self.flush()).await;
        let outcome = outcome.map_err(|_| self.timed_out("flushing the producer", timeout));
        self.inner.sender.abort();
        self.inner.shared.accumulator.lock().close();
        outcome
    }

    /// Returns the failure that keeps the oldest record waiting. `None` if no record waits, or none has failed yet.
    #[must_use]
    pub fn last_failure(&self) -> Option<Error> {
        let view = self.inner.shared.cluster.view();
        let leader_of = |topic: &str, partition| view.leader(topic, partition).map(|(leader, _)| leader);
        self.inner.shared.accumulator.lock().last_failure(leader_of)
    }

    fn timed_out(&self, what: &str, after: Duration) -> Error {
        Error::Timeout { what: what.to_owned(), after, last: self.last_failure().map(Box::new) }
    }
}

/// Counts a flush, or a wait for memory, for as long as it lasts, also when its future is dropped.
struct Flushing<'a>(&'a Shared);

impl Drop for Flushing<'_> {
    fn drop(&mut self) {
        self.0.accumulator.lock().flushing -= 1;
    }
}

/// Whether a record can get its partition of this topic.
fn has_partition(topic: &TopicView, record: &ProducerRecord<'_>) -> bool {
    match record.partition {
        Some(partition) => topic.partition(partition).is_some(),
        None => !topic.partitions.is_empty(),
    }
}

/// The partition that the record names, that of its key, or the current one for records without a key.
fn choose(
    partitioner: Partitioner,
    accumulator: &mut Accumulator,
    record: &ProducerRecord<'_>,
    topic: &TopicView,
    size: usize,
) -> i32 {
    if let Some(partition) = record.partition {
        return partition;
    }
    if let Some(partition) = partitioner::required_partition(partitioner, record.key, topic.partitions.len() as i32) {
        return partition;
    }
    let has_leader = |p: &&PartitionView| p.leader >= 0;
    // Without any leader records wait in any partition.
    let is_available = |partition| {
        topic.partition(partition).is_some_and(|p| p.leader >= 0) || !topic.partitions.iter().any(|p| p.leader >= 0)
    };
    let pick = || {
        let random = random::next_u64() as usize;
        let with_leader = topic.partitions.iter().filter(has_leader).count();
        let chosen = match with_leader {
            0 => topic.partitions.get(random % topic.partitions.len().max(1)),
            count => topic.partitions.iter().filter(has_leader).nth(random % count),
        };
        chosen.map_or(0, |p| p.partition)
    };
    accumulator.sticky_partition(&topic.name, size, is_available, pick)
}
