//! Hosts a Connect worker. The binary supplies the worker, so this crate builds without the connectors.

use std::fmt::Debug;
use std::pin::Pin;
use std::sync::Arc;

use ottla_audit::AuditLog;
use ottla_env::watch;
use ottla_http::{Budget, OnDemand};
use ottla_metadata::{MetadataDelta, MetadataImage, MetadataLoader, MetadataPublisher};

/// The topic that stores the connectors of the worker.
pub const CONNECT_CONFIG_TOPIC: &str = "_ottla-connect-configs";

/// A Connect worker that a node starts after its broker, and stops before it.
pub trait EmbeddedConnect: Debug + Sync {
    /// Binds the listener; `None` if the node continues without the worker.
    fn listen(&self, host: ConnectHost) -> Pin<Box<dyn Future<Output = anyhow::Result<Option<OnDemand>>> + Send + '_>>;
}

/// What a node provides to its Connect worker.
#[derive(Debug)]
pub struct ConnectHost {
    /// The address of the node's broker.
    pub bootstrap_server: String,
    /// The worker's share of the process.
    pub budget: Arc<Budget>,
    /// The node's audit log.
    pub audit: AuditLog,
    /// Becomes true when the cluster has the configuration topic.
    pub is_wanted: watch::Sender<bool>,
}

/// Returns a flag that becomes true when the worker's configuration topic exists.
pub(crate) fn follow(loader: &MetadataLoader) -> watch::Sender<bool> {
    let exists = watch::Sender::new(false);
    loader.add_publisher(Arc::new(ConfigTopic { exists: exists.clone() }));
    exists
}

struct ConfigTopic {
    exists: watch::Sender<bool>,
}

impl MetadataPublisher for ConfigTopic {
    fn name(&self) -> &str {
        "connectors"
    }

    fn publish(&self, _: &MetadataDelta, image: &Arc<MetadataImage>) {
        if image.topics.by_name(CONNECT_CONFIG_TOPIC).is_some() {
            self.exists.send_replace(true);
        }
    }
}
