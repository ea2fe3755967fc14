//! Looks for damaged and suspended replicas, and for rebuilds that lack disk space.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_env::{task, time};
use ottla_storage::{DiskSpace, Log};

use super::ReplicaManager;
use crate::replica::health::is_eligible;
use crate::replica::partition::Partition;

const INTERVAL: Duration = Duration::from_secs(1);

impl ReplicaManager {
    /// Never returns.
    pub(super) async fn watch_health(&self) {
        let (mut known_damage, mut has_unhealthy) = (0, false);
        loop {
            time::sleep(INTERVAL).await;
            let damage: u64 = self.logs.log_dirs().iter().map(|dir| dir.damage_found()).sum();
            let has_suspended = self.context.isr_updates.has_suspended.swap(false, Ordering::AcqRel);
            if has_unhealthy || has_suspended || damage != known_damage {
                let unhealthy = self.online_where(|p| p.check_not_suspended().is_err() || p.log.load().is_damaged());
                (known_damage, has_unhealthy) = (damage, !unhealthy.is_empty());
                for partition in unhealthy {
                    partition.review_health();
                    // The fetcher of a follower begins its rebuild.
                    partition.fetcher.role_changed(partition.id());
                }
            }
            for copy in self.logs.rebuilding().into_iter().filter(|copy| self.needs_space_of_old_log(copy)) {
                let logs = Arc::clone(&self.logs);
                task::blocking("delete an old log", move || logs.make_room_for_rebuild(&copy)).await;
            }
        }
    }

    /// Retires a replica that a reassignment has removed. Keeps its log if all remaining replicas have reported damage.
    pub(super) fn retire_removed(&self, partition: &Partition, remaining: &[i32]) {
        partition.retire();
        if !remaining.is_empty() && remaining.iter().all(|id| partition.is_follower_damaged(*id)) {
            let removed = partition.log();
            self.logs.rename_strays(|log| std::ptr::eq(log, &*removed));
            tracing::error!(event = "committed_records_set_aside", topic = %partition.topic, partition = partition.index,
                path = %removed.path().display(), "a reassignment has left only damaged replicas; keeping the removed log");
        }
    }

    /// Whether the disk is almost full, and the partition has a leader and does not rely on this replica.
    fn needs_space_of_old_log(&self, copy: &Log) -> bool {
        let image = self.context.metadata.current();
        let registration = image.topics.partition(copy.topic(), copy.partition());
        // A single other replica may be corrupt too, and only the old log could fill that gap.
        let copies = if self.logs.replaces_damaged_log(copy) { 2 } else { 1 };
        copy.dir().disk_space() != DiskSpace::Enough
            && registration
                .is_some_and(|r| r.leader >= 0 && r.isr.len() >= copies && !is_eligible(r, self.config.node_id))
    }
}
