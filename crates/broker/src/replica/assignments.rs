//! Sends the directory of each replica to the controller (KIP-858), which must know the replicas of a failed directory.
//! Kafka class: `AssignmentsManager`.
//!
//! ```text
//!   metadata has X, the log is in Y ──> pending ──> AssignReplicasToDirs ──> metadata has Y ──> no longer pending
//! ```
//! The broker repeats a pending assignment until the controller accepts it. Before `metadata.version` 3.7-IV2 the
//! metadata log has no directories: assignments are pending until the upgrade.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::{time, watch};
use ottla_metadata::MetadataView;
use ottla_metadata::features::DIRECTORY_ASSIGNMENT_SINCE;
use ottla_protocol::api::ApiKey;
use ottla_protocol::messages::assign_replicas_to_dirs_request::{
    AssignReplicasToDirsRequest, DirectoryData, PartitionData, TopicData,
};
use ottla_protocol::messages::assign_replicas_to_dirs_response::AssignReplicasToDirsResponse;
use ottla_protocol::{ErrorCode, Uuid};
use parking_lot::Mutex;

use crate::broker_context::BrokerContext;
use crate::forward;
use crate::purgatory::Waiter;

const VERSION: i16 = 0;
/// Most assignments in one request (Kafka's limit).
const PER_REQUEST: usize = 2_250;
/// Pause before a retry.
const RETRY: Duration = Duration::from_millis(500);

/// Pause between two looks at a `metadata.version` without directories.
const UPGRADE_POLL: Duration = Duration::from_secs(1);

/// Topic id and partition.
type PartitionId = (Uuid, i32);

/// Tells the controller the log directory of each replica.
#[derive(Debug)]
pub struct DirectoryAssignments {
    metadata: MetadataView,
    pending: Mutex<BTreeMap<PartitionId, Uuid>>,
    waiter: Waiter,
}

impl DirectoryAssignments {
    /// Without pending assignments.
    #[must_use]
    pub fn new(metadata: MetadataView) -> Self {
        Self { metadata, pending: Mutex::default(), waiter: Waiter::default() }
    }

    /// Whether the metadata log has the directories of replicas.
    #[must_use]
    pub fn is_supported(&self) -> bool {
        self.metadata.current().features.metadata_version() >= DIRECTORY_ASSIGNMENT_SINCE
    }

    /// Compares the directory in the metadata with the `actual` one, and assigns the replica if they differ. A
    /// directory without an id cannot be assigned.
    pub fn reconcile(&self, partition: PartitionId, registered: Uuid, actual: Uuid) {
        if actual.is_zero() || registered == actual {
            self.pending.lock().remove(&partition);
        } else {
            self.assign(partition, actual);
        }
    }

    /// Whether an assignment of the replica is pending.
    #[must_use]
    pub fn is_pending(&self, partition: PartitionId) -> bool {
        self.pending.lock().contains_key(&partition)
    }

    /// Queues the assignment of a replica to a directory.
    pub fn assign(&self, partition: PartitionId, directory: Uuid) {
        if self.pending.lock().insert(partition, directory) != Some(directory) {
            self.waiter.wake();
        }
    }

    /// Sends pending assignments until `stopping`.
    pub(crate) async fn run(self: Arc<Self>, context: Arc<BrokerContext>, mut stopping: watch::Receiver<bool>) {
        loop {
            if !self.is_supported() {
                tokio::select! {
                    biased;
                    _ = stopping.wait_for(|stop| *stop) => return,
                    () = time::sleep(UPGRADE_POLL) => continue,
                }
            }
            let batch: Vec<_> = self.pending.lock().iter().take(PER_REQUEST).map(|(p, d)| (*p, *d)).collect();
            let pause = async { if batch.is_empty() { self.waiter.woken().await } else { time::sleep(RETRY).await } };
            if !batch.is_empty()
                && let Err(cause) = self.send(&context, &batch).await
            {
                tracing::warn!(%cause, "AssignReplicasToDirs failed; retrying");
            }
            if self.pending.lock().is_empty() || batch.is_empty() || self.still_pending(&batch) {
                tokio::select! {
                    biased;
                    _ = stopping.wait_for(|stop| *stop) => return,
                    () = pause => {}
                }
            }
        }
    }

    fn still_pending(&self, batch: &[(PartitionId, Uuid)]) -> bool {
        let pending = self.pending.lock();
        batch.iter().any(|(partition, directory)| pending.get(partition) == Some(directory))
    }

    /// Sends a batch. An assignment that the response lists is no longer pending, accepted or not.
    async fn send(&self, context: &BrokerContext, batch: &[(PartitionId, Uuid)]) -> Result<(), String> {
        let request = AssignReplicasToDirsRequest {
            broker_id: context.config.node_id,
            broker_epoch: context.epoch(),
            directories: directories(batch),
            ..AssignReplicasToDirsRequest::default()
        };
        let asked = context.ask_controller(context.request_origin(), ApiKey::AssignReplicasToDirs, VERSION, &request);
        let body = asked.await.map_err(|error| error.to_string())?;
        let response: AssignReplicasToDirsResponse<'_> =
            forward::decode(&body, VERSION).map_err(|error| error.to_string())?;
        if response.error_code != ErrorCode::None.code() {
            return Err(format!("error {}", response.error_code));
        }
        let mut pending = self.pending.lock();
        for directory in &response.directories {
            for topic in &directory.topics {
                for partition in &topic.partitions {
                    let id = (topic.topic_id, partition.partition_index);
                    if pending.get(&id) == Some(&directory.id) {
                        pending.remove(&id);
                    }
                }
            }
        }
        Ok(())
    }
}

fn directories(batch: &[(PartitionId, Uuid)]) -> Vec<DirectoryData<'static>> {
    let mut grouped: BTreeMap<Uuid, BTreeMap<Uuid, Vec<PartitionData<'static>>>> = BTreeMap::new();
    for ((topic_id, index), directory) in batch {
        let partition = PartitionData { partition_index: *index, ..PartitionData::default() };
        grouped.entry(*directory).or_default().entry(*topic_id).or_default().push(partition);
    }
    let topics = |topics: BTreeMap<Uuid, Vec<_>>| {
        let topic = |(topic_id, partitions)| TopicData { topic_id, partitions, ..TopicData::default() };
        topics.into_iter().map(topic).collect()
    };
    grouped.into_iter().map(|(id, t)| DirectoryData { id, topics: topics(t), ..DirectoryData::default() }).collect()
}
