//! Holds an idle connection to every other broker, to learn of a crash as early as clients do.
//!
//! A closed connection is only a hint. It delays some responses briefly, and never changes a leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_env::supervisor;
use ottla_env::task::JoinHandle;
use ottla_env::time::{self, Instant};
use ottla_metadata::config::failover::FailoverTiming;
use ottla_metadata::image::MetadataImage;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::broker_context::BrokerContext;

/// The connections to the other unfenced brokers.
#[derive(Debug)]
pub(crate) struct Disconnects {
    context: Arc<BrokerContext>,
    timing: FailoverTiming,
    changed: Arc<Notify>,
    /// The task of each connection; `None` after a shutdown, or with the timing of Apache Kafka.
    tasks: Mutex<Option<BTreeMap<i32, JoinHandle<()>>>>,
    /// When each broker closed its connection, unless it has accepted another one since.
    closed_at: Mutex<BTreeMap<i32, Instant>>,
}

impl Disconnects {
    pub(super) fn new(context: &Arc<BrokerContext>, timing: FailoverTiming, changed: &Arc<Notify>) -> Arc<Self> {
        let (context, changed) = (Arc::clone(context), Arc::clone(changed));
        let tasks = Mutex::new(timing.is_enabled.then(BTreeMap::new));
        Arc::new(Self { context, timing, changed, tasks, closed_at: Mutex::default() })
    }

    /// The brokers that have disconnected so recently that an election may be in progress.
    pub(crate) fn recent(&self) -> BTreeSet<i32> {
        let mut closed_at = self.closed_at.lock();
        closed_at.retain(|_, at| at.elapsed() < self.timing.election_wait());
        closed_at.keys().copied().collect()
    }

    /// Connects to brokers that were unfenced, and disconnects from fenced ones.
    pub(super) fn update(self: &Arc<Self>, image: &MetadataImage) {
        let Some(tasks) = &mut *self.tasks.lock() else { return };
        let mut before = std::mem::take(tasks);
        for broker in image.cluster.brokers.values().filter(|b| !b.fenced && b.id != self.context.config.node_id) {
            let connect = || supervisor::spawn("broker connection", Arc::clone(self).hold(broker.id));
            tasks.insert(broker.id, before.remove(&broker.id).unwrap_or_else(connect));
        }
        before.values().for_each(JoinHandle::abort);
    }

    /// Closes all connections.
    pub(crate) fn stop(&self) {
        self.tasks.lock().take().unwrap_or_default().values().for_each(JoinHandle::abort);
    }

    async fn hold(self: Arc<Self>, broker: i32) {
        loop {
            let (began, client_id) = (Instant::now(), format!("broker-{}", self.context.config.node_id));
            if let Ok(connection) = self.context.peers.connect(broker, client_id, self.timing.stall_timeout).await {
                self.closed_at.lock().remove(&broker);
                self.changed.notify_waiters();
                connection.lost().await;
                self.closed_at.lock().insert(broker, Instant::now());
            }
            time::sleep_until(began + self.timing.election_wait()).await;
        }
    }
}
