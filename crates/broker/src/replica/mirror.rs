//! The leader of a mirror topic's partition: appends the owner's batches, and aborts the transactions that the source
//! has left open.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_coordinator::transaction::Producer;
use ottla_env::time;
use ottla_protocol::ErrorCode;
use ottla_protocol::mirror::{
    Action, AppendOffsets, Appended, Failure, OpenTransaction, PRODUCER_ID_SHIFT, PartitionState,
};
use ottla_protocol::record_batch::BatchHeader;
use ottla_storage::{ActiveProducer, AppendError, AppendOrigin, Log, MirrorBatches};

use super::mirror_rule::Owner;
use super::partition::{AppendRefused, NotLeader, Partition, check_leader};
use super::partition_errors;
use super::role::Role;
use crate::transactions::marker::Marker;

impl Partition {
    /// Applies the topic's `ottla.mirror.*` properties.
    pub(super) fn set_mirror_owner(&self, owner: Option<&Owner>) {
        self.mirror.set(owner, || drop(self.role.write()));
    }

    /// Why this leader rejects producers; `None` for an ordinary topic, and on a follower.
    pub(crate) fn read_only_reason(&self) -> Option<String> {
        if !self.mirror.is_on() || self.check_leader(-1).is_err() {
            return None;
        }
        let owner = self.mirror.lock().clone()?.name;
        Some(format!("topic {} is a read-only mirror topic until {owner} is promoted or completes", self.topic))
    }

    /// Whether a marker is acknowledged without being written. A local producer can add a mirror topic to its
    /// transaction, and the coordinator would retry a rejected marker forever.
    pub(crate) fn skips_marker(&self, producer_id: i64) -> bool {
        self.mirror.is_on()
            && producer_id < PRODUCER_ID_SHIFT
            && self.mirror.lock().is_some()
            && !has_local_transaction(&self.log(), producer_id)
    }

    /// Checks an ordinary append to a mirror topic. Only a transaction that began while the topic was writable can
    /// still get its marker.
    #[cold]
    pub(super) fn check_mirror_append(&self, batches: &[u8], origin: AppendOrigin) -> Result<(), AppendError> {
        let is_open = |header: BatchHeader| has_local_transaction(&self.log(), header.producer_id);
        if matches!(origin, AppendOrigin::TransactionMarker { .. }) && BatchHeader::read(batches).is_ok_and(is_open) {
            return Ok(());
        }
        let reason = format!("topic {} is a read-only mirror topic", self.topic);
        Err(AppendError::InvalidRecords { reason, errors: Vec::new() })
    }

    /// Performs an action for the owner of a mirror topic. Returns the leader epoch, and a result that is valid once
    /// [`Self::is_replicated`].
    pub(crate) fn act_as_mirror(
        self: &Arc<Self>,
        (action, owner): (Action, &str),
        offsets: AppendOffsets,
        batches: &mut [u8],
    ) -> Result<(i32, Appended), Failure> {
        // Validation is the expensive part, and needs no lock.
        let batches = MirrorBatches::new(batches, offsets, &self.log().config()).map_err(failure)?;
        let (current, role) = (self.mirror.lock(), self.role.read());
        let (leader_epoch, log) = (check_leader(&role, -1).map_err(failure)?, self.log());
        self.check_not_suspended().map_err(failure)?;
        check_owner(current.as_ref(), action, owner).map_err(|why| (ErrorCode::PolicyViolation, why))?;
        if matches!(action, Action::Append | Action::Adopt) && !log.open_transactions().iter().all(is_copied) {
            let why = "a producer of this cluster has an open transaction in the partition";
            return Err((ErrorCode::ConcurrentTransactions, why.to_owned()));
        }
        let is_conflict = action == Action::Append && offsets.expected_end != log.log_end_offset();
        let written = match action {
            Action::Append if !is_conflict => self
                .check_can_commit(&role)
                .and_then(|()| log.append_as_mirror(batches, leader_epoch).map_err(AppendRefused::from)),
            Action::Abort => self.check_can_commit(&role).and_then(|()| self.abort_copied(leader_epoch)),
            _ => Ok(()),
        };
        let state = state_of(&log, action);
        drop((role, current));
        self.publish_appended();
        written.map_err(failure)?;
        Ok((leader_epoch, if is_conflict { Appended::Conflict(state) } else { Appended::Done(state) }))
    }

    /// Whether all in-sync followers have reached these offsets in a leader epoch. The high watermark does not prove
    /// it, because it also advances with the log start offset.
    pub(crate) fn is_replicated(&self, leader_epoch: i32, log_start: i64, log_end: i64) -> Result<bool, Failure> {
        let role = self.role.read();
        check_leader(&role, leader_epoch).map_err(failure)?;
        self.check_can_commit(&role).map_err(failure)?;
        Ok(matches!(&*role, Role::Leader(leader) if leader.has_isr_reached(log_start, log_end)))
    }

    /// Aborts the copied open transactions of an ordinary topic, which no coordinator of this cluster would end. They
    /// remain if an administrator removes the properties of a mirror topic manually.
    pub(super) fn abort_orphaned_transactions(self: &Arc<Self>) {
        let log = self.log();
        if log.last_stable_offset() == log.high_watermark() || self.check_not_suspended().is_err() {
            return;
        }
        let (owner, role) = (self.mirror.lock(), self.role.read());
        let (None, Ok(leader_epoch)) = (&*owner, check_leader(&role, -1)) else { return };
        if let Err(cause) = self.abort_copied(leader_epoch) {
            tracing::warn!(topic = %self.topic, partition = self.index, %cause,
                "cannot abort a transaction that was copied from another cluster; retrying");
        }
        drop((role, owner));
        self.publish_appended();
    }

    /// Appends an abort marker for each copied open transaction. The caller holds the owner and the role.
    fn abort_copied(&self, leader_epoch: i32) -> Result<(), AppendRefused> {
        let (log, now_ms) = (self.log(), time::wall_clock_ms());
        for open in log.open_transactions().into_iter().filter(is_copied) {
            // Version 0 allows a marker with the epoch of the records.
            let (transaction_version, coordinator_epoch) = (0, open.coordinator_epoch.max(0));
            let producer = Producer { id: open.producer_id, epoch: open.epoch };
            let marker = Marker { producer, commit: false, coordinator_epoch, transaction_version };
            let origin = AppendOrigin::TransactionMarker { transaction_version };
            log.append_as_leader(&mut marker.batch(leader_epoch, now_ms), leader_epoch, origin, now_ms)?;
            tracing::warn!(event = "copied_transaction_aborted", topic = %self.topic, partition = self.index,
                producer_id = open.producer_id, first_offset = open.transaction_start,
                "aborted a transaction that was open when the copy from another cluster ended");
        }
        Ok(())
    }

    /// Applies the conditions of `acks=all` to a leader.
    fn check_can_commit(&self, role: &Role) -> Result<(), AppendRefused> {
        let Role::Leader(leader) = role else { return Ok(()) };
        let (isr, wanted) = (leader.isr.len(), leader.effective_min_isr(self.log().config().min_insync_replicas));
        if isr > 1 && self.context.hands_over.load(Ordering::Relaxed) {
            return Err(NotLeader::Stopping.into());
        }
        if isr < wanted { Err(AppendRefused::NotEnoughReplicas { isr, wanted }) } else { Ok(()) }
    }

    /// Starts the sync and the replication of appended batches.
    fn publish_appended(self: &Arc<Self>) {
        let log = self.log();
        if log.is_flush_due() {
            self.sync_soon();
        }
        self.advance_high_watermark();
        self.appended.reached(log.log_end_offset());
        // A new log start offset may have raised the high watermark.
        self.committed.reached(log.high_watermark());
        self.readable.reached(log.high_watermark());
    }
}

fn check_owner(current: Option<&Owner>, action: Action, expected: &str) -> Result<(), String> {
    match (current, action) {
        (None, Action::CheckWritable) => Ok(()),
        (None, _) => Err("the topic is not a mirror topic".to_owned()),
        (Some(owner), _) if action == Action::CheckWritable || *owner.name != *expected => {
            Err(format!("the topic is a mirror topic of {}", owner.name))
        }
        (Some(Owner { is_fenced: true, .. }), Action::Append | Action::Adopt) => {
            Err("the mirror topic is being promoted, and accepts no more batches".to_owned())
        }
        (Some(Owner { is_fenced: false, .. }), Action::Seal | Action::Abort) => {
            Err("the mirror topic is not fenced".to_owned())
        }
        (Some(_), _) => Ok(()),
    }
}

fn state_of(log: &Log, action: Action) -> PartitionState {
    let open = if action == Action::Append { Vec::new() } else { log.open_transactions() };
    let listed = open.into_iter().filter(is_copied).filter_map(|open| {
        let first_offset = open.transaction_start?;
        Some(OpenTransaction { producer_id: open.producer_id, producer_epoch: open.epoch, first_offset })
    });
    PartitionState {
        log_start: log.log_start_offset(),
        committed_end: log.high_watermark(),
        log_end: log.log_end_offset(),
        open_transactions: listed.collect(),
    }
}

fn is_copied(producer: &ActiveProducer) -> bool {
    producer.producer_id >= PRODUCER_ID_SHIFT
}

fn has_local_transaction(log: &Log, producer_id: i64) -> bool {
    log.open_transactions().iter().any(|open| open.producer_id == producer_id && !is_copied(open))
}

fn failure(cause: impl Into<AppendRefused>) -> Failure {
    let cause = cause.into();
    (partition_errors::append_refused(&cause), cause.to_string())
}
