//! Applies the dynamic TLS and SASL properties on nodes of every role, once they have loaded the metadata. A
//! controller-only node also gets its connection limits here.
//!
//! The earlier values of the metadata log are skipped: they may name certificates and users that have been retired.

use std::sync::{Arc, Weak};

use anyhow::bail;
use ottla_broker::ServerContext;
use ottla_metadata::config::dynamic::in_effect;
use ottla_metadata::config::listeners::Listener;
use ottla_metadata::config::{BrokerConfig, DynamicBrokerConfig, Layers, Settings, migration, stored};
use ottla_metadata::image::{ConfigResource, MetadataImage};
use ottla_metadata::{MetadataDelta, MetadataLoader, MetadataPublisher};
use ottla_security::ssl::ClientAuth;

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
            server.security.reload(&settings(config, image));
            if !config.roles.broker {
                server.limit_connections(&DynamicBrokerConfig::resolve(config, &image.configs), None);
            }
        }
    }
}

/// Applies the stored properties and their later changes.
///
/// # Errors
/// If the node must not start, because it could admit clients that the stored properties reject.
pub(crate) fn follow(server: &Arc<ServerContext>, loader: &MetadataLoader) -> anyhow::Result<()> {
    let (config, image) = (&server.config, loader.current());
    migration::check(config, &image)?;
    let settings = settings(config, &image);
    // A listener keeps the values of the file if it cannot use the stored ones.
    if migration::is_first_startup(config, &image)
        && let Err(cause) = server.security.check(&settings)
    {
        bail!(
            "node {} cannot use its dynamic TLS or SASL properties, and could admit other clients without them: \
             {cause}. Correct this, or set the values that should apply in the properties file and delete all dynamic \
             ones of that listener under Kafka with one `kafka-configs.sh --delete-config`",
            config.node_id
        );
    }
    server.security.reload(&settings);
    let lacks_client_auth = |listener: &&Listener| {
        let wanted = ClientAuth::of(settings.of_listener(&listener.name).get("ssl.client.auth").unwrap_or_default());
        wanted == ClientAuth::Required && server.security.requires_certificates(&listener.name) == Some(false)
    };
    if let Some(Listener { name, .. }) = config.listeners.iter().find(lacks_client_auth) {
        bail!(
            "listener {name} cannot use its dynamic TLS properties, and would lose ssl.client.auth=required. Correct \
             the cause that was logged as certificates_refused, or set ssl.client.auth=required and the current \
             keystore and truststore in the properties file, with the prefix `listener.name.{}.`. Do not omit the \
             truststore: the listener would trust the system's public certificate authorities",
            name.to_ascii_lowercase()
        );
    }
    if !config.roles.broker {
        // The limits so far are those of the last snapshot, which may have been deleted since.
        server.limit_connections(&DynamicBrokerConfig::resolve(config, &image.configs), None);
    }
    loader.add_publisher(Arc::new(Publisher(Arc::downgrade(server))));
    Ok(())
}

fn settings(config: &BrokerConfig, image: &MetadataImage) -> Settings {
    in_effect(config, &Layers::of_broker(config, &image.configs))
}
