//! Looks for followers that lag behind, and sends proposed ISRs to the controller.

use std::sync::Arc;
use std::time::Duration;

use ottla_env::{time, watch};

use super::ReplicaManager;
use crate::broker_context::BrokerContext;

impl ReplicaManager {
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
            () = self.watch_unopened(&context) => {}
        }
    }
}
