//! Applies the leader's log to a follower: appends, truncation, high watermark.
//!
//! Every call names the leader epoch of the fetch. It fails if the partition has another leader now, so a late response
//! changes nothing.

use std::sync::Arc;

use ottla_env::task;
use ottla_protocol::record_batch;
use ottla_storage::removal::Reason;
use ottla_storage::{AppendError, EpochEnd, Log, RemoteState, StorageError, UncommittedTransactions};
use parking_lot::RwLockReadGuard;

use super::fetcher_link::FetcherId;
use super::health::is_eligible;
use super::partition::Partition;
use super::role::Role;

/// One partition of a Fetch response.
#[derive(Debug, Clone, Copy)]
pub struct FetchedRecords<'a> {
    /// Record batches. The last one may be incomplete.
    pub records: &'a [u8],
    /// The leader's high watermark.
    pub high_watermark: i64,
    /// The leader's log start offset.
    pub log_start_offset: i64,
}

/// Why a follower did not apply a response.
#[derive(Debug, thiserror::Error)]
pub enum FollowError {
    /// The partition has another leader epoch now, or this broker leads.
    #[error("the response is from an old leader epoch, {0}")]
    OldEpoch(i32),
    /// The log refused the records.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// The log could not be truncated.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl Partition {
    /// The leader to fetch from, and its epoch. None if this broker leads, or if there is no leader.
    #[must_use]
    pub fn leader_to_follow(&self) -> Option<(i32, i32)> {
        match &*self.role.read() {
            Role::Follower { leader: leader @ 0.., leader_epoch } => Some((*leader, *leader_epoch)),
            Role::Follower { .. } | Role::Leader(_) => None,
        }
    }

    /// The leader epoch, if this fetcher is the one that replicates the partition.
    pub(super) fn epoch_for_fetcher(&self, fetcher: FetcherId) -> Option<i32> {
        let role = self.role.read();
        let Role::Follower { leader, leader_epoch } = *role else { return None };
        // Lock order: the role, then the link.
        (leader == fetcher.0 && self.fetcher.id() == Some(fetcher)).then_some(leader_epoch)
    }

    /// Syncs the log on the blocking pool of its directory.
    pub(super) async fn sync_as_follower(&self) -> Result<(), StorageError> {
        let log = self.log();
        let flushing = Arc::clone(&log);
        log.dir().writes.run("flush", move || flushing.flush()).await?;
        // This broker may have been elected meanwhile.
        self.advance_high_watermark();
        Ok(())
    }

    /// Holds the role of a follower in this leader epoch.
    pub(super) fn following(&self, epoch: i32) -> Result<RwLockReadGuard<'_, Role>, FollowError> {
        let role = self.role.read();
        match &*role {
            Role::Follower { leader: 0.., leader_epoch } if *leader_epoch == epoch => Ok(role),
            Role::Follower { .. } | Role::Leader(_) => Err(FollowError::OldEpoch(epoch)),
        }
    }

    /// Prepares the log for the first fetch from a leader: a power failure may have removed the last records of a
    /// segment, and kept the empty segment after it. Also drops a leader epoch without records, which would make the
    /// log look more recent than it is.
    ///
    /// # Errors
    /// [`FollowError`].
    pub(crate) fn begin_to_follow(&self, leader_epoch: i32) -> Result<(), FollowError> {
        let log = self.log();
        // No leader could find where a log diverges whose last epoch has not begun yet.
        if let Some(start) = log.unconfirmed_epoch_start().filter(|start| log.epoch_at(*start) > Some(leader_epoch)) {
            task::blocking_here(|| self.yield_from(leader_epoch, start, None))?;
        }
        let _role = self.following(leader_epoch)?;
        let log = self.log();
        let own_end = log.log_end_offset();
        let has_empty_epoch = log.epoch_at(own_end - 1).is_some_and(|last| Some(last) != log.latest_epoch());
        let end = log.take_end_before_hole().or(has_empty_epoch.then_some(own_end));
        end.map_or(Ok(()), |end| task::blocking_here(|| self.truncate(&log, end, Reason::after_last_record(&log))))
    }

    /// Lets a log whose segments are all missing begin again at its log start offset. Its fetch offset then shows any
    /// leader that it has no records. A replica that can be elected keeps its offsets, which must not be used twice.
    pub(super) fn restart_if_emptied(&self, leader_epoch: i32) -> Result<(), FollowError> {
        let (log, image) = (self.log(), self.context.metadata.current());
        let registration = image.topics.partition(&self.topic, self.index);
        if !log.is_emptied() || registration.is_none_or(|found| is_eligible(found, self.context.node_id)) {
            return Ok(());
        }
        let _role = self.following(leader_epoch)?;
        tracing::warn!(event = "replica_emptied", topic = %self.topic, partition = self.index,
            log_end_offset = log.log_end_offset(), "all segments of this replica are missing; copying the partition again");
        Ok(task::blocking_here(|| log.restart_for_reason(log.log_start_offset(), Reason::after_last_record(&log)))?)
    }

    /// Appends fetched records as they are, and takes over the leader's high watermark and log start offset. Does not
    /// sync: the caller must not fetch from the new log end offset while [`Log::is_flush_due`].
    ///
    /// # Errors
    /// [`FollowError`]; nothing was appended then.
    pub fn append_as_follower(&self, leader_epoch: i32, fetched: &FetchedRecords<'_>) -> Result<(), FollowError> {
        let role = self.following(leader_epoch)?;
        let log = self.log();
        let records = complete_batches(fetched.records);
        if !records.is_empty() {
            let _waiting = self.append_wait.begin();
            drop_part_of_first_batch(&log, records)?;
            if let Err(error) = log.append_as_follower_unsynced(records) {
                // On a full disk, only the deletion of older records makes room for these.
                follow_log_start(&log, fetched)?;
                return Err(error.into());
            }
            self.context.counters.replication_bytes_in.add(records.len() as u64);
        }
        let is_advanced = log.set_high_watermark(fetched.high_watermark);
        let followed = follow_log_start(&log, fetched);
        drop(role);
        self.appended.reached(log.log_end_offset());
        if is_advanced {
            self.readable.reached(log.high_watermark());
        }
        Ok(followed?)
    }

    /// Truncates the log where it diverges from the leader's (KIP-595). `diverging` is the leader's largest epoch that
    /// is not above this log's latest one. The next fetch may find another divergence. Committed records
    /// are saved in a `-stray` directory first.
    ///
    /// # Errors
    /// [`FollowError`].
    pub fn truncate_to_leader(&self, leader_epoch: i32, diverging: EpochEnd) -> Result<(), FollowError> {
        let offset = self.divergence(diverging);
        self.yield_from(leader_epoch, offset, self.reason_to_truncate(offset, false))
    }

    /// The offset from which this log differs from the leader's.
    pub(super) fn divergence(&self, diverging: EpochEnd) -> i64 {
        ottla_env::probe("a follower diverges");
        let own = self.log().end_offset_for_epoch(diverging.epoch);
        ottla_env::probe_if(own.epoch != diverging.epoch, "a follower lacks the leader's epoch");
        match own.epoch {
            // This log has no epochs to compare.
            ..0 => diverging.end_offset,
            epoch if epoch == diverging.epoch => own.end_offset.min(diverging.end_offset),
            // Drop the epochs that the leader does not have. The next fetch compares the one before.
            _ => own.end_offset,
        }
    }

    /// Why the records from `offset` on may be truncated; `None` if they must be kept.
    pub(super) fn reason_to_truncate(&self, offset: i64, is_unclean: bool) -> Option<Reason> {
        Reason::uncommitted(&self.log(), offset).or(Reason::unclean_election(is_unclean, offset))
    }

    /// Truncates the log at `offset`. Without a reason, saves the records first.
    pub(super) fn yield_from(&self, leader_epoch: i32, offset: i64, reason: Option<Reason>) -> Result<(), FollowError> {
        drop(self.following(leader_epoch)?);
        // The copy must not hold the role, which would block metadata changes.
        let reason = reason.map_or_else(|| self.set_aside_from(offset), Ok)?;
        let _role = self.following(leader_epoch)?;
        let log = self.log();
        match log.gap_before_end().filter(|gap| (*gap..log.log_end_offset()).contains(&offset)) {
            // The last batch is removed either way. The leader may have records in the gap before it.
            Some(gap) => self.truncate(&log, gap, Reason::after_unsynced_gap(&log)),
            None => self.truncate(&log, offset, reason),
        }
    }

    fn set_aside_from(&self, offset: i64) -> Result<Reason, StorageError> {
        let (reason, path) = Reason::set_aside(&self.log(), offset)?;
        tracing::error!(event = "committed_records_set_aside", topic = %self.topic, partition = self.index,
            offset, high_watermark = self.log().high_watermark(), path = %path.display(),
            "the leader lacks committed records; saved them before truncating the log");
        Ok(reason)
    }

    /// Continues after offsets that the leader cannot supply. A later [repair](super::repair) can still fill them.
    pub(super) fn skip_damage(
        &self,
        leader_epoch: i32,
        end: EpochEnd,
        of_leader: &UncommittedTransactions,
    ) -> Result<(), FollowError> {
        let _role = self.following(leader_epoch)?;
        Ok(self.log().append_damage(end, of_leader)?)
    }

    /// Applies the range of the leader's log after an OFFSET_OUT_OF_RANGE error.
    ///
    /// # Errors
    /// [`FollowError`].
    pub fn reset_to_leader(&self, leader_epoch: i32, leader_start: i64, leader_end: i64) -> Result<(), FollowError> {
        if leader_end < self.log().log_end_offset() {
            return self.yield_from(leader_epoch, leader_end, self.reason_to_truncate(leader_end, false));
        }
        let _role = self.following(leader_epoch)?;
        let log = self.log();
        if leader_start > log.log_end_offset() {
            ottla_env::probe("a follower restarts at the leader's log start");
            tracing::info!(topic = %self.topic, partition = self.index, log_end_offset = log.log_end_offset(), leader_start,
                "the leader's log starts after this replica's end; truncating fully");
            // The truncation needs disk space. If it fails, retention frees the segments below the log start offset.
            log.advance_log_start_offset(log.log_end_offset())?;
            log.restart_for_reason(leader_start, Reason::below_log_start(leader_start))?;
        }
        Ok(())
    }

    /// Replaces the log by an empty one that continues after a remote segment of the leader.
    ///
    /// # Errors
    /// [`FollowError`].
    pub(crate) fn start_after_remote_segment(
        &self,
        leader_epoch: i32,
        state: &RemoteState<'_>,
    ) -> Result<(), FollowError> {
        ottla_env::probe("a follower restarts after a remote segment");
        let _role = self.following(leader_epoch)?;
        Ok(self.log().follow_after_remote_segment(state)?)
    }

    fn truncate(&self, log: &Log, offset: i64, reason: Reason) -> Result<(), FollowError> {
        let (log_end_offset, high_watermark) = (log.log_end_offset(), log.high_watermark());
        let (topic, partition) = (&self.topic, self.index);
        if offset < high_watermark {
            tracing::warn!(%topic, partition, offset, log_end_offset, high_watermark, "truncating below the high watermark");
            ottla_env::probe("a follower truncates below its high watermark");
        } else if offset < log_end_offset {
            tracing::info!(%topic, partition, offset, log_end_offset, "truncating to the leader's log");
            ottla_env::probe("a follower truncates");
        }
        log.truncate_for_reason(offset.min(log_end_offset), reason)?;
        let (high_watermark, end) = (log.high_watermark(), log.log_end_offset());
        assert!(
            high_watermark <= end,
            "the high watermark {high_watermark} must not cover truncated offsets from {end}"
        );
        Ok(())
    }
}

/// Raises the log start offset to that of the leader.
fn follow_log_start(log: &Log, fetched: &FetchedRecords<'_>) -> Result<(), StorageError> {
    let log_start_offset = fetched.log_start_offset.min(log.log_end_offset());
    if log_start_offset > log.log_start_offset() { log.advance_log_start_offset(log_start_offset) } else { Ok(()) }
}

/// `records` without an incomplete batch at the end.
fn complete_batches(records: &[u8]) -> &[u8] {
    let mut batches = ottla_storage::any_batches(records);
    if batches.by_ref().any(|batch| batch.is_err()) {
        // The log rejects it, with a reason.
        return records;
    }
    records.get(..records.len() - batches.partial_tail()).unwrap_or_default()
}

/// Truncates to the start of the first batch if the log ends within it: an earlier truncation, or the leader's log
/// start offset, was in the middle of the batch. The leader sends it as a whole.
fn drop_part_of_first_batch(log: &Log, records: &[u8]) -> Result<(), StorageError> {
    let Some(Ok((first, _))) = record_batch::batches(records).next() else { return Ok(()) };
    let end = log.log_end_offset();
    if first.base_offset < end && end < first.next_offset() {
        log.truncate_for_reason(first.base_offset, Reason::fetched_again(records))?;
    }
    Ok(())
}
