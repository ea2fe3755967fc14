//! Serves consumers from remote storage. Kafka classes: `RemoteLogReader`, `DelayedRemoteFetch`.
//!
//! ```text
//!   Fetch ──> leader epoch of the offset ──> remote segment ──> offset index ──> batches ──> aborted transactions
//!     └ waits for remote.fetch.max.wait.ms, then responds without these records
//!   next Fetch of the same offset ──> finds the read that is under way, or its result
//! ```
//! A read that takes longer than a fetch may wait is not repeated from the start: however slow remote storage is, a
//! consumer advances.

use std::sync::Arc;
use std::time::Duration;

use ottla_env::log_limit::LogLimit;
use ottla_env::memory::Pool;
use ottla_env::{task, time, watch};
use ottla_protocol::ErrorCode;
use ottla_protocol::record_batch::BatchHeader;
use ottla_remote_log::{IndexType, RemoteLogSegmentMetadata, TopicIdPartition};
use ottla_storage::{AbortedTransaction, Log, remote_indexes};

use super::lineage::Lineage;
use super::metadata::id_of;
use super::problems::{Problem, SLOW};
pub(crate) use super::reads::RemoteRecords;
use super::reads::{Key, Outcome, RemoteRead};
use super::segment::{Batches, Limits, READ_BYTES_MAX};
use super::slots::Slot;
use super::{RemoteLogError, RemoteLogManager};
use crate::broker_context::BrokerContext;
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;

/// How often a read looks whether its partition is still here, while the metadata of its segments are not known.
const RECHECK: Duration = Duration::from_secs(1);

/// Lines about failed reads.
static FAILED: LogLimit = LogLimit::new();

/// A read of a consumer that only remote storage can serve.
#[derive(Debug)]
pub(crate) struct RemoteFetch {
    pub(crate) partition: Arc<Partition>,
    pub(crate) offset: i64,
    pub(crate) max_bytes: u32,
    pub(crate) at_least_one_batch: bool,
    /// Whether the consumer reads only committed transactions, and needs the aborted ones.
    pub(crate) is_committed: bool,
}

/// Reads remote storage for consumers.
#[derive(Debug, Clone)]
pub(crate) struct RemoteLogReader {
    pub(crate) context: Arc<BrokerContext>,
    pub(crate) replicas: Arc<ReplicaManager>,
    pub(crate) manager: Arc<RemoteLogManager>,
    /// The budget that the records count into.
    pub(crate) memory: Pool,
}

impl RemoteLogReader {
    /// Reads records that only remote storage has. Begins a read or joins an equal one, and waits for its result: for
    /// ever while too many reads are queued, if the result must have a batch.
    pub(crate) async fn read(&self, fetch: &RemoteFetch) -> Outcome {
        let RemoteFetch { partition, offset, max_bytes, at_least_one_batch, is_committed, .. } = fetch;
        let key = Key {
            partition: partition.id(),
            offset: *offset,
            max_bytes: *max_bytes,
            at_least_one_batch: *at_least_one_batch,
            is_committed: *is_committed,
        };
        let Some(mut outcome) = self.begin_read(partition, key) else {
            // Another partition of the response has records, or waits for them.
            return if *at_least_one_batch { std::future::pending().await } else { Ok(RemoteRecords::default()) };
        };
        let found = outcome.wait_for(Option::is_some).await.ok().and_then(|outcome| outcome.clone());
        self.manager.reads.by_key.lock().remove(&key);
        found.unwrap_or(Err(ErrorCode::KafkaStorageError))
    }

    /// None if `remote.log.reader.max.pending.tasks` reads are queued already, or requests need the memory.
    fn begin_read(&self, partition: &Arc<Partition>, key: Key) -> Option<watch::Receiver<Option<Outcome>>> {
        self.manager.reads.expire();
        let mut reads = self.manager.reads.by_key.lock();
        if let Some(read) = reads.get(&key) {
            return Some(read.outcome.clone());
        }
        let threads = self.context.dynamic_config.load().remote_log_reader_threads;
        if reads.len() >= threads.saturating_add(self.context.config.remote_log_reader_max_pending_tasks) {
            return None;
        }
        let (done, outcome) = watch::channel(None);
        let (bytes, permit) = ((key.max_bytes as usize).min(READ_BYTES_MAX), Arc::new(self.memory.permit(0)));
        // Half of the budget is left to requests, however long the object store takes.
        if self.memory.is_scarce() || !self.memory.try_grow(&permit, bytes, None) {
            if reads.values().any(|read| read.done_ms.is_none()) {
                return None;
            }
            // A single read may exceed the budget. Otherwise consumers would not advance while requests use it up.
            permit.add(bytes);
        }
        reads.insert(key, RemoteRead { outcome: outcome.clone(), done_ms: None, permit: Arc::clone(&permit) });
        drop(reads);
        let (reader, partition) = (self.clone(), Arc::clone(partition));
        task::spawn("remote log reader", async move {
            let read = reader.read_when_ready(&partition, &key).await;
            let bytes = read.as_ref().map_or(0, |found| found.records.len());
            permit.shrink_to(bytes);
            permit.add(bytes.saturating_sub(permit.bytes()));
            if let Some(read) = reader.manager.reads.by_key.lock().get_mut(&key) {
                read.done_ms = Some(time::monotonic_ms());
            }
            // Nobody may wait any more.
            let _ = done.send(Some(read));
        });
        Some(outcome)
    }

    async fn read_when_ready(&self, partition: &Arc<Partition>, key: &Key) -> Outcome {
        let id = id_of(partition);
        // After a start, the metadata of remote segments are read first. Those of a partition that has left the broker
        // never are.
        while time::timeout(RECHECK, self.manager.knows_remote_log(partition)).await.is_err() {
            let is_here = self.replicas.find(&id.topic, id.partition).is_ok_and(|now| Arc::ptr_eq(&now, partition));
            if !is_here || !partition.log().is_remote() {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
        }
        let _slot = self.manager.reader(&self.context).await;
        self.manager.keep_to_quota(&self.context).await;
        let reading = self.manager.read_now(&self.context, partition, key);
        let read = self.manager.problems.watch(&id, Problem::Read, SLOW, reading).await;
        read.map_err(|cause| self.manager.failed(partition, key.offset, &cause))
    }
}

/// The limit of concurrent downloads ahead of consumers. A quota allows none, because it counts only served bytes.
fn max_downloads(context: &BrokerContext) -> usize {
    let config = context.dynamic_config.load();
    let has_quota = config.remote_log_manager_fetch_max_bytes_per_second < i64::MAX.unsigned_abs();
    if has_quota { 0 } else { config.remote_log_reader_threads }
}

impl RemoteLogManager {
    fn failed(&self, partition: &Partition, offset: i64, cause: &RemoteLogError) -> ErrorCode {
        // This error sends a consumer from a follower to the leader. From the leader, it makes the consumer skip
        // records.
        let leader_may_know = matches!(cause, RemoteLogError::NotFound(_)) && partition.check_leader(-1).is_err();
        // Retention may have deleted the segment since.
        if offset < partition.log().log_start_offset() || leader_may_know {
            return ErrorCode::OffsetOutOfRange;
        }
        self.counters.fetch_errors.add(1);
        let is_corrupt = matches!(
            cause,
            RemoteLogError::Corrupt { .. } | RemoteLogError::Read(ottla_storage::ReadError::Damaged { .. })
        );
        let problem = if is_corrupt { Problem::Corrupt } else { Problem::Read };
        self.problems.set(&id_of(partition), problem, Some(format!("at offset {offset}: {cause}")));
        if let Some(suppressed) = FAILED.allow("read") {
            tracing::warn!(topic = %partition.topic, partition = partition.index, offset, %cause, suppressed,
                "could not read from remote storage");
        }
        if is_corrupt { ErrorCode::CorruptMessage } else { ErrorCode::KafkaStorageError }
    }

    /// Waits for one of `remote.log.reader.threads`.
    pub(crate) async fn reader(&self, context: &BrokerContext) -> Slot<'_> {
        self.readers.take(|| context.dynamic_config.load().remote_log_reader_threads).await
    }

    async fn read_now(
        &self,
        context: &BrokerContext,
        partition: &Partition,
        key: &Key,
    ) -> Result<RemoteRecords, RemoteLogError> {
        self.counters.fetch_requests.add(1);
        let (log, id) = (partition.log(), id_of(partition));
        let limits = Limits { max_bytes: key.max_bytes as usize, at_least_one_batch: key.at_least_one_batch };
        let lineage = Lineage::of(&log);
        let (mut offset, mut sequence) = (key.offset, self.ahead.take((key.partition, key.offset)));
        let is_damaged =
            |offset| log.damaged_offsets().iter().chain(&log.unreadable_offsets()).any(|range| range.contains(&offset));
        // The end of a segment may have no batch, and then the next one has the record.
        while offset < log.local_log_start_offset() || is_damaged(offset) {
            let segment = self.segment_of(&log, &id, offset)?;
            let index = self.index(context, &segment, IndexType::Offset).await?;
            let indexed = || remote_indexes::position_of_offset(&index, segment.start_offset, offset).into();
            let position = self.positions.get(segment.id.id, offset).unwrap_or_else(indexed);
            let is_wanted = |header: &BatchHeader| header.last_offset() >= offset && lineage.has_batch(header);
            match self.read_batches(&mut sequence, (&segment, &index), position, limits, is_wanted).await? {
                Some(Batches { bytes, next_offset, end }) => {
                    let read = end - bytes.len() as u64..end;
                    let successor = |last: &_| self.successor(&log, &id, last);
                    self.ahead.advance(&mut sequence, &segment, read, max_downloads(context), successor);
                    self.ahead.keep((key.partition, next_offset), sequence);
                    self.counters.fetch_bytes.add(bytes.len() as u64);
                    self.fetch_throttle.lock().copied(bytes.len() as u64);
                    let aborted = if key.is_committed {
                        self.aborted(context, &log, &id, segment, offset, next_offset).await?
                    } else {
                        Vec::new()
                    };
                    return Ok(RemoteRecords { records: bytes, aborted_transactions: aborted });
                }
                None if !key.at_least_one_batch => {
                    self.ahead.keep((key.partition, key.offset), sequence);
                    return Ok(RemoteRecords::default());
                }
                None if is_damaged(offset) => break,
                None => offset = lineage.end_after(&segment, offset),
            }
        }
        read_local(&log, offset, key).await
    }

    /// The copied segment that has an offset of the log.
    pub(super) fn segment_of(
        &self,
        log: &Log,
        id: &TopicIdPartition,
        offset: i64,
    ) -> Result<Arc<RemoteLogSegmentMetadata>, RemoteLogError> {
        let leader_epoch = log.epoch_at(offset).ok_or(RemoteLogError::NotFound(offset))?;
        let found = self.metadata.remote_log_segment_metadata(id, leader_epoch, offset)?;
        found.ok_or(RemoteLogError::NotFound(offset))
    }

    /// The segment that a consumer reads from its beginning after another one, unless the local log has its records.
    fn successor(
        &self,
        log: &Log,
        id: &TopicIdPartition,
        segment: &RemoteLogSegmentMetadata,
    ) -> Option<Arc<RemoteLogSegmentMetadata>> {
        let offset = segment.end_offset.checked_add(1).filter(|offset| *offset < log.local_log_start_offset())?;
        self.segment_of(log, id, offset).ok().filter(|next| next.start_offset == offset)
    }

    /// Waits until `remote.log.manager.fetch.max.bytes.per.second` allows a read.
    async fn keep_to_quota(&self, context: &BrokerContext) {
        loop {
            let rate = context.dynamic_config.load().remote_log_manager_fetch_max_bytes_per_second;
            let pause = self.fetch_throttle.lock().pause(time::monotonic_ms(), Some(rate));
            if pause.is_zero() {
                return;
            }
            time::sleep(pause).await;
        }
    }

    /// Aborted transactions that overlap `from..to`. Their markers may be in later segments, remote or local.
    async fn aborted(
        &self,
        context: &BrokerContext,
        log: &Arc<Log>,
        id: &TopicIdPartition,
        segment: Arc<RemoteLogSegmentMetadata>,
        from: i64,
        to: i64,
    ) -> Result<Vec<AbortedTransaction>, RemoteLogError> {
        let (lineage, mut at) = (Lineage::of(log), from);
        let (mut found, mut next) = (Vec::new(), Some(segment));
        while let Some(segment) = next {
            let index = self.index(context, &segment, IndexType::Transaction).await?;
            at = lineage.end_after(&segment, at);
            if remote_indexes::aborted_within(&index, from, to, at, &mut found) {
                break;
            }
            next = self.next_with_aborted(&lineage, id, at)?;
            if next.is_none() {
                let local = Arc::clone(log);
                let read = move || local.aborted_transactions(from, to);
                found.extend(log.dir().reads.run("aborted transactions", read).await?);
                // A segment may have been copied and deleted locally while that read waited.
                next = self.next_with_aborted(&lineage, id, at)?;
            }
        }
        found.sort_by_key(|aborted| (aborted.first_offset, aborted.producer_id));
        // Segments of two leaders may overlap.
        found.dedup();
        Ok(found)
    }

    fn next_with_aborted(
        &self,
        lineage: &Lineage,
        id: &TopicIdPartition,
        offset: i64,
    ) -> Result<Option<Arc<RemoteLogSegmentMetadata>>, RemoteLogError> {
        for (leader_epoch, first) in lineage.from(offset) {
            // Segments of a leader that lost an unclean election go on after the end of its epoch in this log.
            if let Some(segment) = self.metadata.next_segment_with_txn_index(id, leader_epoch, first)?
                && lineage.has(leader_epoch, segment.start_offset.max(first))
            {
                return Ok(Some(segment));
            }
        }
        Ok(None)
    }
}

/// Reads the first local records: no remote segment has a batch between the offset and them.
async fn read_local(log: &Arc<Log>, offset: i64, key: &Key) -> Result<RemoteRecords, RemoteLogError> {
    let (dir, log, key) = (log.dir(), Arc::clone(log), *key);
    let read = move || {
        let mut found = log.read_committed(offset, key.max_bytes, key.at_least_one_batch)?;
        log.verify(&mut found)?;
        let records = found.slice.map(|slice| slice.read()).transpose().map_err(ottla_storage::StorageError::from)?;
        let aborted_transactions = if key.is_committed { found.aborted_transactions } else { Vec::new() };
        Ok(RemoteRecords { records: records.unwrap_or_default().into(), aborted_transactions })
    };
    dir.reads.run("read after remote records", read).await
}
