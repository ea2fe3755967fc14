//! What the parts of a broker share: its configuration, the metadata, and the ways to the controller and to other
//! brokers.
//!
//! ```text
//!   handlers ──> Broker ──> groups, transactions, share partitions, remote log, replicas ──> BrokerContext
//! ```
//! The parts take this instead of the whole broker, and next to it the parts that they use.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use arc_swap::ArcSwap;
use ottla_metadata::config::{BrokerConfig, DynamicBrokerConfig};
use ottla_metadata::controller_channel::{ControllerChannel, RequestOrigin};
use ottla_metadata::image::{ConfigResource, MetadataImage};
use ottla_metadata::{MetadataDelta, MetadataView};
use ottla_protocol::api::ApiKey;
use ottla_protocol::message::Message;
use ottla_security::ClientSecurity;

use crate::forward::{self, ForwardError};
use crate::peers::Peers;

/// Configuration, metadata, and connections of a broker.
pub struct BrokerContext {
    /// Settings from the start.
    pub config: Arc<BrokerConfig>,
    /// Current values of settings that can change while the broker runs.
    pub dynamic_config: ArcSwap<DynamicBrokerConfig>,
    /// Connections to other brokers.
    pub(crate) peers: Peers,
    metadata: MetadataView,
    pub(crate) controller: Arc<dyn ControllerChannel>,
    /// Epoch of this broker's registration; -1 before it.
    epoch: AtomicI64,
}

impl std::fmt::Debug for BrokerContext {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BrokerContext").field("node_id", &self.config.node_id).finish_non_exhaustive()
    }
}

impl BrokerContext {
    /// The context of a broker that is not registered yet. `security` is for connections to other brokers.
    #[must_use]
    pub fn new(
        config: &Arc<BrokerConfig>,
        metadata: &MetadataView,
        controller: &Arc<dyn ControllerChannel>,
        security: Option<Arc<ClientSecurity>>,
    ) -> Arc<Self> {
        let dynamic_config = DynamicBrokerConfig::resolve(config, &metadata.current().configs);
        Arc::new(Self {
            config: Arc::clone(config),
            dynamic_config: ArcSwap::from_pointee(dynamic_config),
            peers: Peers::new(Arc::clone(config), metadata.clone(), security),
            metadata: metadata.clone(),
            controller: Arc::clone(controller),
            epoch: AtomicI64::new(-1),
        })
    }

    /// The current metadata image.
    #[must_use]
    pub fn image(&self) -> Arc<MetadataImage> {
        self.metadata.current()
    }

    /// The epoch of this broker's registration; -1 before it is registered.
    #[must_use]
    pub fn epoch(&self) -> i64 {
        self.epoch.load(Ordering::Acquire)
    }

    pub(crate) fn set_epoch(&self, epoch: i64) {
        self.epoch.store(epoch, Ordering::Release);
    }

    /// The origin of requests that this broker sends itself.
    #[must_use]
    pub fn request_origin(&self) -> RequestOrigin {
        RequestOrigin::of_this_node(&self.config.inter_broker_listener_name)
    }

    /// Sends a request to the controller and returns the response body.
    ///
    /// # Errors
    /// [`ForwardError`].
    pub async fn ask_controller<'m, M: Message<'m>>(
        &self,
        origin: RequestOrigin,
        api: ApiKey,
        version: i16,
        request: &M,
    ) -> Result<Vec<u8>, ForwardError> {
        forward::send(&*self.controller, origin, api, version, request).await
    }
}

/// Whether a delta changes properties of this broker or cluster-wide ones.
pub(crate) fn changes_broker(delta: &MetadataDelta, node_id: i32) -> bool {
    let of_it = [ConfigResource::broker(None), ConfigResource::broker(Some(node_id))];
    of_it.iter().any(|resource| delta.configs().contains(resource))
}
