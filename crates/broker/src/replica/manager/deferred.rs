//! Defers the election of a tiered replica whose log may end before its remote segments do. Such a leader would assign
//! their offsets again. The replica acts as if the partition had no leader until `remote_log::election` has compared
//! the two.

use std::sync::Arc;

use ottla_metadata::image::{NO_LEADER, PartitionRegistration};
use ottla_protocol::Uuid;
use ottla_storage::{Log, StorageError};

use super::ReplicaManager;
use crate::replica::partition::Partition;

impl Partition {
    /// The leader epoch of the deferred election.
    pub(crate) fn deferred_epoch(&self) -> Option<i32> {
        self.deferred.lock().registration.as_ref().map(|registration| registration.leader_epoch)
    }

    /// The end of the log, for the comparison with remote storage. It excludes lost records at the end if no other
    /// replica can restore them, so that they do not hide their remote copies.
    pub(crate) fn end_for_election(&self) -> i64 {
        let is_only = self.deferred.lock().registration.as_ref().is_some_and(|elected| elected.replicas.len() == 1);
        let (log, end) = (self.log(), self.log().log_end_offset());
        if is_only { log.readable_end(end).max(log.local_log_start_offset()) } else { end }
    }

    /// Whether there is evidence, apart from the segment metadata, that no remote segment ends after the log of this
    /// elected replica.
    pub(crate) fn has_copied_offsets(&self) -> bool {
        let log = self.log();
        let (may_be_shorter, reached_epoch) = (log.may_be_shorter(), log.reached_epoch());
        !log.may_lack_synced_end() && self.deferred.lock().has_copied_offsets(may_be_shorter, reached_epoch)
    }
}

impl ReplicaManager {
    /// The registration that applies meanwhile, if the election must be deferred. A new partition has no remote
    /// segments, and a leader with in-sync followers has all committed records.
    fn deferral(
        &self,
        log: &Log,
        registration: &PartitionRegistration,
        may_be_outdated: bool,
    ) -> Option<PartitionRegistration> {
        let is_deferred = self.config.remote_log_storage_system_enable
            && registration.leader == self.config.node_id
            && registration.leader_epoch > 0
            && registration.isr.len() == 1
            && log.is_remote()
            && (registration.leader_recovery_state != 0
                || may_be_outdated
                || log.may_be_shorter()
                || log.log_start_offset() == log.log_end_offset());
        is_deferred.then(|| PartitionRegistration {
            leader: NO_LEADER,
            leader_epoch: registration.leader_epoch - 1,
            ..registration.clone()
        })
    }

    /// As [`Partition::new`], but may defer an election.
    pub(super) fn new_partition(
        &self,
        topic: Arc<str>,
        (topic_id, index): (Uuid, i32),
        log: Arc<Log>,
        registration: &PartitionRegistration,
    ) -> Result<Partition, StorageError> {
        let deferral = self.deferral(&log, registration, false);
        let first = deferral.as_ref().unwrap_or(registration);
        let partition = Partition::new(topic, topic_id, index, Arc::clone(&self.context), log, first)?;
        partition.deferred.lock().update(registration, self.config.node_id, deferral.is_some());
        Ok(partition)
    }

    /// As [`Partition::assign`], but may defer an election.
    pub(super) fn assign_or_defer(
        &self,
        partition: &Partition,
        registration: &PartitionRegistration,
    ) -> Result<(), StorageError> {
        let still_leads = || partition.check_leader(-1).is_ok_and(|epoch| epoch >= registration.leader_epoch - 1);
        let may_be_outdated = partition.deferred.lock().is_restarted_leader();
        let deferral = self.deferral(&partition.log(), registration, may_be_outdated).filter(|_| !still_leads());
        partition.assign(deferral.as_ref().unwrap_or(registration))?;
        partition.deferred.lock().update(registration, self.config.node_id, deferral.is_some());
        Ok(())
    }

    /// Starts the epoch of a deferred election in the log, unless the election is obsolete. The next election takes
    /// that as evidence that the log has all copied offsets. Blocks for the disk.
    pub(crate) fn start_deferred_epoch(&self, partition: &Partition, leader_epoch: i32) -> Result<(), StorageError> {
        let _one_at_a_time = self.changing.lock();
        if partition.deferred_epoch() != Some(leader_epoch) {
            return Ok(());
        }
        let _no_promotion = partition.role.read();
        partition.log().start_leader_epoch(leader_epoch)
    }

    /// Calls `prepare` and makes the replica the leader, unless the election is obsolete. Blocks for the disk.
    pub(crate) fn complete_election(
        &self,
        partition: &Arc<Partition>,
        leader_epoch: i32,
        prepare: impl FnOnce(&Log) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let _one_at_a_time = self.changing.lock();
        let is_online = self.find(&partition.topic, partition.index).is_ok_and(|now| Arc::ptr_eq(&now, partition));
        let deferred = partition.deferred.lock().registration.clone();
        let Some(registration) = deferred.filter(|r| is_online && r.leader_epoch == leader_epoch) else {
            return Ok(());
        };
        let no_promotion = partition.role.read();
        prepare(&partition.log())?;
        drop(no_promotion);
        partition.assign(&registration)?;
        partition.deferred.lock().update(&registration, self.config.node_id, false);
        Ok(())
    }
}
