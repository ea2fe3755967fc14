//! The schema registry of a node, if `ottla.schema.registry.listener` names its address. It is a client of the node's
//! own broker.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_client::ClientConfig;
use ottla_http::HttpServer;
use ottla_schema_registry::{Level, Options};

use crate::admission::guarded;
use crate::budgets::Budgets;
use crate::http_config::{http_config, served, sockets};
use crate::rights::rights;
use crate::users::ClusterUsers;

const KEY: &str = "ottla.schema.registry.listener";
/// The topic of the schemas, which other registries know by the same name.
const TOPIC: &str = "_schemas";
/// Replicas of the topic, as in Confluent's registry. A smaller cluster has fewer.
const REPLICAS: i16 = 3;
/// Time for an operation with all its retries. A client of the registry waits for it.
const PATIENCE_MS: &str = "10000";

/// Binds the address and serves it.
pub(crate) async fn start(
    broker: &Arc<Broker>,
    budgets: &Budgets,
    users: &Arc<ClusterUsers>,
) -> anyhow::Result<Option<HttpServer>> {
    let Some(listener) = &broker.config.ottla_schema_registry_listener else { return Ok(None) };
    let listen = sockets(&http_config(&broker.config, KEY, listener)?, KEY, listener, users).await?;
    let listen = guarded(listen, &users.status.reach, KEY, listener, false).with_budget(budgets.of(KEY));
    let client = {
        let broker = Arc::clone(broker);
        Box::new(move || client(&broker, "schema-registry"))
    };
    let options = Options {
        // The node's broker, SQL server, REST proxy and console read schemas, too.
        listen: listen.with_own_clients(),
        topic: TOPIC.to_owned(),
        replication_factor: REPLICAS,
        compatibility_level: Level::default(),
        client,
    };
    let outcome = ottla_schema_registry::start_with_rights(options, rights(&broker.server, "schema registry")).await;
    served(outcome, &broker.config, KEY, listener, "schema registry")
}

/// How this node's brokers reach each other.
pub(crate) fn client(broker: &Broker, client_id: &str) -> Option<ClientConfig> {
    let image = broker.image();
    let own = image.cluster.broker(broker.config.node_id)?;
    let listener = own.listener(&broker.config.inter_broker_listener_name)?;
    let mut config = ClientConfig::default();
    let address = format!("{}:{}", listener.host, listener.port);
    let properties =
        [("bootstrap.servers", address.as_str()), ("client.id", client_id), ("default.api.timeout.ms", PATIENCE_MS)];
    for (name, value) in properties {
        config.set(name, value).ok()?;
    }
    config.security.set_security(broker.server.security.inter_broker.clone());
    Some(config)
}
