//! Reacts when this broker learns that the controller has fenced it, as after a pause or a cut.
//!
//! The broker sends a heartbeat at once, and soon leads again. It also closes the connections of its clients. TCP may
//! still deliver requests on them that their clients have long repeated elsewhere: a late OffsetCommit would set a
//! group back, and a late EndTxn would end the next transaction.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::{task, time};
use ottla_metadata::image::MetadataImage;
use ottla_metadata::{MetadataDelta, MetadataPublisher};

use crate::broker::Broker;
use crate::network::closing::close_idle;
use crate::network::reaper::{ConnectionState, Connections};
use crate::purgatory::Waiter;

/// Time in which the connections of a fenced broker may complete their requests. A connection that waits for the
/// offsets of a transaction ends by itself within it.
const DRAIN: Duration = Duration::from_secs(2);

/// Closes the connections of clients after this broker was fenced.
pub struct OwnFencing {
    node_id: i32,
    connections: Arc<Connections>,
    heartbeat_due: Arc<Waiter>,
}

impl fmt::Debug for OwnFencing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OwnFencing").field("node_id", &self.node_id).finish_non_exhaustive()
    }
}

impl OwnFencing {
    /// For the clients of a broker.
    #[must_use]
    pub fn new(broker: &Broker) -> Self {
        Self {
            node_id: broker.config.node_id,
            connections: Arc::clone(&broker.server.connections),
            heartbeat_due: Arc::clone(&broker.log_dirs.heartbeat_due),
        }
    }
}

impl MetadataPublisher for OwnFencing {
    fn name(&self) -> &str {
        "own fencing"
    }

    fn publish(&self, delta: &MetadataDelta, image: &Arc<MetadataImage>) {
        if !delta.brokers().contains(&self.node_id) {
            return;
        }
        let Some(before) = delta.base().cluster.broker(self.node_id).filter(|broker| !broker.fenced) else { return };
        let now = image.cluster.broker(self.node_id);
        let is_fenced = now.is_none_or(|now| now.fenced);
        if is_fenced {
            self.heartbeat_due.wake();
        }
        // One delta may fence the broker and unfence it again.
        if (is_fenced || now == Some(before)) && !before.in_controlled_shutdown {
            self.connections.lost_broker(time::monotonic_ms());
            task::spawn("clients from before an outage", close_all(self.connections.of_clients()));
        }
    }
}

/// Closes each of these connections, if possible after its responses.
async fn close_all(open: Vec<Arc<ConnectionState>>) {
    close_idle(open.clone(), DRAIN).await;
    open.iter().for_each(|connection| connection.close());
}
