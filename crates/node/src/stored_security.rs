//! Keeps TLS and SASL in step with the stored properties, on nodes of every role. A controller-only node also gets its
//! connection limits here.
//!
//! ```text
//!   before any listener opens     the end of the local metadata log
//!   once the node has caught up   the current metadata; earlier values may name retired certificates and users
//!   while it runs                 each change
//! ```

use std::sync::{Arc, Weak};

use ottla_broker::ServerContext;
use ottla_broker::security::node_security::NodeSecurity;
use ottla_controller::recovery::LocalMetadata;
use ottla_metadata::config::effective::{EffectiveConfig, IGNORING};
use ottla_metadata::config::listeners::SecurityProtocol;
use ottla_metadata::config::{BrokerConfig, DynamicBrokerConfig, Layers, migration, stored};
use ottla_metadata::image::{ConfigResource, MetadataImage};
use ottla_metadata::{MetadataDelta, MetadataLoader, MetadataPublisher};

/// The reference is weak, because the server owns the controller, which owns the loader and its publishers.
#[derive(Debug)]
struct Publisher(Weak<ServerContext>);

impl MetadataPublisher for Publisher {
    fn name(&self) -> &str {
        "security of listeners"
    }

    fn publish(&self, delta: &MetadataDelta, image: &Arc<MetadataImage>) {
        stored::warn_about_invalid(&image.configs, delta.configs());
        let Some(server) = self.0.upgrade() else { return };
        let config = &server.config;
        let own = [None, Some(config.node_id)].map(ConfigResource::broker);
        if own.iter().any(|resource| delta.configs().contains(resource)) {
            server.security.follow(effective(config, image));
            if !config.roles.broker {
                server.limit_connections(&DynamicBrokerConfig::resolve(config, &image.configs), None);
            }
        }
    }
}

/// Builds TLS and SASL from the file and the local metadata. This reads files.
pub(crate) fn load(config: &BrokerConfig) -> anyhow::Result<Arc<NodeSecurity>> {
    let security = NodeSecurity::new(config)?;
    let of_file = EffectiveConfig::of_file(config);
    for listener in config.listeners.iter().filter(|listener| of_file.ignores_stored(&listener.name)) {
        tracing::warn!(listener = listener.name, "the listener ignores its dynamic properties, because of {IGNORING}");
    }
    // Before the node has caught up, only the controllers' connections and the console depend on the stored values.
    let early =
        config.listeners.iter().filter(|listener| listener.is_controller || config.ottla_http_listener.is_some());
    let mut early = early.map(|listener| listener.protocol).chain([config.controller_protocol]);
    if early.any(|protocol| protocol != SecurityProtocol::Plaintext) {
        start(config, &security, &LocalMetadata::read(config)?.image)?;
    }
    Ok(security)
}

/// Applies the current stored properties and their later changes.
pub(crate) fn follow(server: &Arc<ServerContext>, loader: &MetadataLoader) -> anyhow::Result<()> {
    let (config, image) = (&server.config, loader.current());
    start(config, &server.security, &image)?;
    if !config.roles.broker {
        // The limits so far are those of the last snapshot, which may have been deleted since.
        server.limit_connections(&DynamicBrokerConfig::resolve(config, &image.configs), None);
    }
    loader.add_publisher(Arc::new(Publisher(Arc::downgrade(server))));
    Ok(())
}

fn start(config: &BrokerConfig, security: &NodeSecurity, image: &MetadataImage) -> anyhow::Result<()> {
    migration::check(config, image)?;
    security.start_with(effective(config, image));
    Ok(())
}

pub(crate) fn effective(config: &BrokerConfig, image: &MetadataImage) -> EffectiveConfig {
    EffectiveConfig::new(config, &Layers::of_broker(config, &image.configs))
}
