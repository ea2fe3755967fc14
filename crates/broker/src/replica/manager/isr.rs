//! Looks for followers that lag behind, and sends proposed ISRs to the controller.

use std::sync::Arc;
use std::time::Duration;

use ottla_env::time;
use ottla_storage::DiskSpace;
use tokio::sync::watch;

use super::ReplicaManager;
use crate::broker_context::BrokerContext;

/// How often leaders check whether their disk is full.
const FULL_DISK_INTERVAL: Duration = Duration::from_secs(1);

impl ReplicaManager {
    /// Transfers the leaderships on full disks. Never returns.
    async fn resign_on_full_disks(&self) {
        loop {
            time::sleep(FULL_DISK_INTERVAL).await;
            let is_full = self.logs.log_dirs().iter().any(|dir| dir.disk_space() == DiskSpace::Full);
            if is_full && self.context.isr_updates.may_resign() {
                self.online().iter().for_each(|partition| partition.resign_if_full());
            }
        }
    }

    /// Maintains the ISR of all led partitions until `stopping`, and aborts transactions without a coordinator.
    pub(crate) async fn maintain_isr(
        self: Arc<Self>,
        context: Arc<BrokerContext>,
        mut stopping: watch::Receiver<bool>,
    ) {
        let interval = Duration::from_millis(u64::try_from(self.context.lag_time_max_ms / 2).unwrap_or(0).max(1));
        let shrink = async {
            loop {
                time::sleep(interval).await;
                for partition in self.online() {
                    partition.shrink_isr();
                    partition.abort_orphaned_transactions();
                }
            }
        };
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => {}
            () = self.context.isr_updates.send_all(&context) => {}
            () = self.syncs.start_all() => {}
            () = shrink => {}
            () = self.watch_health() => {}
            () = self.resign_on_full_disks() => {}
        }
    }
}
