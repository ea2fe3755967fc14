//! Reads of a partition by consumers and followers.

use std::sync::Arc;

use ottla_protocol::record_batch::{BatchHeader, HEADER_BYTES};
use ottla_storage::{DiskSpace, EpochEnd, Log, LogReadResult, ReadError, StorageError};

use super::follower_state::FollowerState;
use super::partition::{NotLeader, Partition, check_leader};
use super::role::Role;

/// Who reads. This decides how far the reader sees (Kafka: `FetchIsolation`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reader {
    /// A consumer with `read_uncommitted`: up to the high watermark.
    Uncommitted,
    /// A consumer with `read_committed`: up to the last stable offset.
    Committed,
    /// A follower: up to the log end offset.
    Follower {
        /// Its broker id.
        id: i32,
        /// Its broker epoch; -1 if the request has none.
        broker_epoch: i64,
    },
    /// A tool that compares replicas: up to the log end offset, also of a follower.
    Debugger,
}

/// The part of a partition that ListOffsets may return.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Visible {
    /// The leader epoch.
    pub leader_epoch: i32,
    /// The end of the visible part.
    pub end: i64,
    /// Whether a consumer may have seen later records from an earlier leader: the high watermark is below the start of
    /// this leader epoch. The end of the log must not be returned then (KIP-207).
    pub end_may_go_back: bool,
}

/// One read.
#[derive(Debug, Clone, Copy)]
pub struct Read {
    /// First offset.
    pub offset: i64,
    /// The reader's leader epoch; -1 for any.
    pub current_leader_epoch: i32,
    /// Leader epoch of the reader's last record; -1 if unknown.
    pub last_fetched_epoch: i32,
    /// Maximum size.
    pub max_bytes: u32,
    /// Whether to return one batch that exceeds `max_bytes`.
    pub at_least_one_batch: bool,
    /// The reader.
    pub reader: Reader,
    /// Whether a follower may serve the read (KIP-392).
    pub from_any_replica: bool,
    /// Whether the read may block for the disk. Network threads must not block.
    pub may_wait: bool,
}

/// Result of a read.
#[derive(Debug)]
pub enum ReadOutcome {
    /// Records, or none yet. The log can verify them.
    Records(LogReadResult, Arc<Log>),
    /// The reader's log diverges from this one (KIP-595). The reader must truncate to `end_offset` or below.
    Diverging {
        /// The largest epoch of this log that is not above the reader's.
        epoch: i32,
        /// End offset of that epoch.
        end_offset: i64,
    },
    /// The read would block. Repeat it with `may_wait`.
    Cold,
}

/// Why a read was refused.
#[derive(Debug, thiserror::Error)]
pub enum ReadRefused {
    /// Not the leader.
    #[error(transparent)]
    NotLeader(#[from] NotLeader),
    /// The follower has no replica.
    #[error("broker {0} has no replica of the partition")]
    NoSuchReplica(i32),
    /// The log refused.
    #[error(transparent)]
    Log(#[from] ReadError),
}

impl Partition {
    /// The part of the partition that ListOffsets may return (Kafka: `Partition.fetchOffsetForTimestamp`).
    ///
    /// # Errors
    /// When this broker does not lead in the request's epoch. A [`Reader::Debugger`] needs the epoch only.
    pub fn visible(&self, reader: Reader, current_leader_epoch: i32) -> Result<Visible, NotLeader> {
        let role = self.role.read();
        let leader_epoch = check_reader(&role, reader, false, current_leader_epoch)?;
        let is_consumer = matches!(reader, Reader::Uncommitted | Reader::Committed);
        if is_consumer || self.may_lack_end() {
            self.check_not_suspended()?;
        }
        if is_consumer && self.awaits_log_start() {
            return Err(NotLeader::Stopping);
        }
        let end_may_go_back = match &*role {
            Role::Leader(leader) => is_consumer && self.log().high_watermark() < leader.start_offset,
            Role::Follower { .. } => false,
        };
        Ok(Visible { leader_epoch, end: end_for(&self.log(), reader), end_may_go_back })
    }

    /// The replica from which a consumer in `rack` should read, if it is not this one. Kafka class:
    /// `RackAwareReplicaSelector`.
    #[must_use]
    pub fn preferred_read_replica(&self, rack: &str, fetch_offset: i64) -> Option<i32> {
        if !self.context.is_rack_aware || rack.is_empty() {
            return None;
        }
        if let Some(leader) = self.leader_for_consumer(rack) {
            return Some(leader);
        }
        let role = self.role.read();
        let Role::Leader(leader) = &*role else { return None };
        let image = self.context.metadata.current();
        let is_in_rack = |id: i32| {
            let broker = image.cluster.broker(id).filter(|broker| broker.is_active());
            broker.is_some_and(|broker| broker.rack.as_deref() == Some(rack))
        };
        if is_in_rack(self.context.node_id) {
            return None;
        }
        let has_offset = |f: &FollowerState| (f.log_start_offset..=f.log_end_offset).contains(&fetch_offset);
        // A replica outside the ISR may stand still, and consumers would come back to the leader again and again.
        let is_candidate = |id: i32, f: &FollowerState| {
            leader.isr.contains(&id) && has_offset(f) && is_in_rack(id) && !self.is_follower_damaged(id)
        };
        let candidates = leader.followers.iter().filter(|(id, follower)| is_candidate(**id, follower));
        candidates.max_by_key(|(_, follower)| follower.log_end_offset).map(|(id, _)| *id)
    }

    /// Reads records. A follower's read does not acknowledge anything: see [`Self::record_fetch`].
    ///
    /// # Errors
    /// [`ReadRefused`].
    pub fn read(&self, read: &Read) -> Result<ReadOutcome, ReadRefused> {
        loop {
            let log = self.log();
            match self.read_from(&log, read) {
                // A future log has replaced the log during the read.
                Err(ReadRefused::Log(ReadError::Storage(StorageError::Deleted { .. }))) if self.was_replaced(&log) => {}
                Err(ReadRefused::Log(ReadError::Damaged { end_offset, .. }))
                    if matches!(read.reader, Reader::Uncommitted | Reader::Committed)
                        && read.offset <= log.highest_offset_in_remote_storage() =>
                {
                    return Err(ReadError::MovedToTieredStorage {
                        offset: read.offset,
                        local_log_start_offset: end_offset,
                    }
                    .into());
                }
                Ok(ReadOutcome::Records(info, _))
                    if !info.is_verified()
                        && let Some(moved) = remote_copy_of_unreadable(&log, read) =>
                {
                    return Err(moved.into());
                }
                Err(ReadRefused::Log(ReadError::Storage(_)))
                    if let Some(moved) = remote_copy_of_unreadable(&log, read) =>
                {
                    return Err(moved.into());
                }
                Ok(ReadOutcome::Records(info, log)) if is_one_empty_batch(&info, read) => {
                    return self.skip_empty_batches(info, log, read);
                }
                outcome => return outcome,
            }
        }
    }

    /// Continues a consumer's read after empty batches that end their segments, if other batches follow. After a
    /// response with only such a batch, kafka-go returns to the start of the log, and KafkaJS stops advancing.
    #[cold]
    fn skip_empty_batches(
        &self,
        mut info: LogReadResult,
        log: Arc<Log>,
        read: &Read,
    ) -> Result<ReadOutcome, ReadRefused> {
        if !read.may_wait {
            return Ok(ReadOutcome::Cold);
        }
        while is_one_empty_batch(&info, read) {
            log.verify(&mut info)?;
            let header = info.slice.as_ref().and_then(|slice| BatchHeader::read(&slice.read().ok()?).ok());
            let Some(header) = header.filter(|header| header.record_count == 0 && !header.has_producer_id()) else {
                break;
            };
            match self.read_from(&log, &Read { offset: header.next_offset(), last_fetched_epoch: -1, ..*read }) {
                Ok(ReadOutcome::Records(next, _)) if next.slice.is_some() => info = next,
                _ => break,
            }
        }
        Ok(ReadOutcome::Records(info, log))
    }

    fn read_from(&self, log: &Arc<Log>, read: &Read) -> Result<ReadOutcome, ReadRefused> {
        let role = self.role.read();
        check_reader(&role, read.reader, read.from_any_replica, read.current_leader_epoch)?;
        let Read { offset, max_bytes, mut at_least_one_batch, .. } = *read;
        if let (Role::Leader(leader), Reader::Follower { id, .. }) = (&*role, read.reader) {
            let Some(follower) = leader.followers.get(&id) else { return Err(ReadRefused::NoSuchReplica(id)) };
            // A follower that cannot append asks only for the offsets.
            at_least_one_batch &= max_bytes > 0 || follower.disk_space() == DiskSpace::Enough;
        }
        if let Err(suspended) = self.check_not_suspended()
            && (matches!(read.reader, Reader::Uncommitted | Reader::Committed) || self.may_lack_end())
        {
            return Err(suspended.into());
        }
        drop(role);
        match diverging_epoch(log, read) {
            // The log has no epoch to compare with.
            Some(EpochEnd { epoch: ..0, .. }) => {
                let (log_start_offset, log_end_offset) = (log.log_start_offset(), log.log_end_offset());
                let out_of_range =
                    ReadError::OffsetOutOfRange { offset: read.offset, log_start_offset, log_end_offset };
                return Err(out_of_range.into());
            }
            Some(EpochEnd { epoch, end_offset }) => return Ok(ReadOutcome::Diverging { epoch, end_offset }),
            None => {}
        }
        let end = end_for(log, read.reader);
        let found: Option<LogReadResult> = match (read.reader, read.may_wait) {
            (Reader::Committed, true) => Some(log.read_committed(offset, max_bytes, at_least_one_batch)?),
            (Reader::Committed, false) => log.read_committed_cached(offset, max_bytes, at_least_one_batch)?,
            (Reader::Uncommitted | Reader::Follower { .. } | Reader::Debugger, true) => {
                Some(log.read(offset, max_bytes, end, at_least_one_batch)?)
            }
            (Reader::Uncommitted | Reader::Follower { .. } | Reader::Debugger, false) => {
                log.read_cached(offset, max_bytes, end, at_least_one_batch)?
            }
        };
        Ok(found.map_or(ReadOutcome::Cold, |info| ReadOutcome::Records(info, Arc::clone(log))))
    }
}

/// The end of the epoch at which the reader's log diverges from `log`. None if the reader has a prefix of `log`.
pub(super) fn diverging_epoch(log: &Log, read: &Read) -> Option<EpochEnd> {
    if read.last_fetched_epoch < 0 {
        return None;
    }
    let end = log.end_offset_for_epoch(read.last_fetched_epoch);
    (end.epoch < read.last_fetched_epoch || end.end_offset < read.offset).then_some(end)
}

/// Sends a consumer to remote storage if that has records which are unreadable here.
#[cold]
fn remote_copy_of_unreadable(log: &Log, read: &Read) -> Option<ReadError> {
    let is_consumer = matches!(read.reader, Reader::Uncommitted | Reader::Committed);
    if !is_consumer || read.offset > log.highest_offset_in_remote_storage() {
        return None;
    }
    let unreadable = log.unreadable_offsets().into_iter().find(|range| range.contains(&read.offset))?;
    Some(ReadError::MovedToTieredStorage { offset: read.offset, local_log_start_offset: unreadable.end })
}

/// Whether a consumer would receive only the header of a batch.
fn is_one_empty_batch(info: &LogReadResult, read: &Read) -> bool {
    info.slice.as_ref().is_some_and(|slice| slice.len as usize == HEADER_BYTES)
        && matches!(read.reader, Reader::Uncommitted | Reader::Committed)
}

/// The end offset that a reader sees.
fn end_for(log: &Log, reader: Reader) -> i64 {
    match reader {
        Reader::Uncommitted => log.high_watermark(),
        Reader::Committed => log.last_stable_offset(),
        Reader::Follower { .. } | Reader::Debugger => log.log_end_offset(),
    }
}

/// The leader epoch, if a replica in this role may serve a read.
fn check_reader(
    role: &Role,
    reader: Reader,
    from_any_replica: bool,
    current_leader_epoch: i32,
) -> Result<i32, NotLeader> {
    match check_leader(role, current_leader_epoch) {
        Err(NotLeader::Follower { leader_epoch, .. }) if reader == Reader::Debugger => Ok(leader_epoch),
        // Without a leader the replica may have been deleted.
        Err(NotLeader::Follower { leader: 0.., leader_epoch }) if from_any_replica => Ok(leader_epoch),
        outcome => outcome,
    }
}
