//! [`Identity`]: detects that an internal topic was deleted while the worker was running.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::cluster::ClusterView;
use ottla_client::{Cluster, ErrorCode};
use ottla_env::time::{self, Instant};

use crate::runtime::fault::Fault;

/// How long a difference must last, because a broker's metadata can be out of date.
const GRACE: Duration = Duration::from_secs(3);

/// The internal topics from which the worker has built its state.
#[derive(Debug)]
pub(super) struct Identity {
    original: Arc<ClusterView>,
    differs_since: Option<Instant>,
}

impl Identity {
    /// `cluster` must have the metadata of the internal topics, and of no others.
    pub(super) fn new(cluster: &Cluster) -> Self {
        Self { original: cluster.view(), differs_since: None }
    }

    /// Waits until [`Self::check`] fails.
    pub(super) async fn deleted(&mut self, cluster: &Cluster) -> Fault {
        loop {
            time::sleep(GRACE / 3).await;
            if let Err(fault) = self.check(&cluster.view()) {
                return fault;
            }
        }
    }

    /// Fails if a topic is missing or has a new ID. A copy of the cluster has other IDs for the same records.
    pub(super) fn check(&mut self, view: &ClusterView) -> Result<(), Fault> {
        let deleted = self.original.topics.values().filter(|original| {
            view.topic(&original.name).is_some_and(|topic| {
                let has_new_id = !original.id.is_zero() && !topic.id.is_zero() && topic.id != original.id;
                topic.error == ErrorCode::UnknownTopicOrPartition
                    || has_new_id && view.cluster_id == self.original.cluster_id
            })
        });
        let names = deleted.map(|topic| &*topic.name).collect::<Vec<_>>().join(", ");
        if names.is_empty() {
            self.differs_since = None;
        } else if self.differs_since.get_or_insert_with(Instant::now).elapsed() >= GRACE {
            let remedy = "Save the connector configurations, and restart all workers";
            return Err(Fault::new(500, format!("Internal Connect topics were deleted: {names}. {remedy}")));
        }
        Ok(())
    }
}
