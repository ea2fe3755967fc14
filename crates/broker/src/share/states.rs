//! The share coordinator of this broker: a [`CoordinatorDriver`] over `__share_group_state` (KIP-932).

use std::sync::Arc;

use ottla_coordinator::share::{ShareConfig, ShareShard};
use ottla_env::watch;
use ottla_metadata::MetadataView;
use ottla_metadata::config::BrokerConfig;
use ottla_protocol::compression::Compression;

use crate::coordinator_driver::CoordinatorDriver;
use crate::replica::manager::ReplicaManager;

/// The share partitions of this broker.
pub type ShareStates = CoordinatorDriver<ShareShard>;

/// The share coordinator, without partitions.
pub(crate) fn new(config: &BrokerConfig, replicas: Arc<ReplicaManager>, metadata: MetadataView) -> ShareStates {
    let compression = Compression::from_attributes(config.share_coordinator_compression_codec).unwrap_or_default();
    let config = ShareConfig {
        updates_per_snapshot: u32::try_from(config.share_coordinator_snapshot_updates).unwrap_or(0),
        write_timeout_ms: i64::from(config.share_coordinator_write_timeout_ms),
        prune_interval_ms: i64::from(config.share_coordinator_prune_interval_ms),
    };
    CoordinatorDriver::new(move |_epoch| config.clone(), compression, replicas, metadata)
}

/// Deletes obsolete records of `__share_group_state` until the broker stops.
pub(crate) async fn prune(states: Arc<ShareStates>, mut stopping: watch::Receiver<bool>) {
    loop {
        let action = tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => return,
            action = states.next_action() => action,
        };
        // Another broker may lead the partition by now. Its coordinator asks again.
        let Ok(slot) = states.slot_of(&action.partition.to_string()) else { continue };
        let partition = Arc::clone(slot.partition());
        let prune = move || partition.delete_records_before(action.before);
        match slot.partition().maintain("prune share state", prune).await {
            Ok(start) => tracing::debug!(start, "deleted obsolete records of share partitions"),
            Err(cause) => tracing::warn!(%cause, "could not delete obsolete records of share partitions"),
        }
    }
}
