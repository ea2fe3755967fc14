//! The SQL server of a node, if `ottla.sql.listener` names its address. It starts with the first connection, or when
//! the cluster has statements.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_env::{process, supervisor};
use ottla_http::{HttpConfig, OnDemand};
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::{MetadataDelta, MetadataImage, MetadataLoader, MetadataPublisher};
use ottla_sql::server::{POSTGRES_LISTENER, SqlConfig, SqlServer, StateMax};
use tokio::sync::Notify;

use crate::budgets::Budgets;
use crate::http_config::is_default;
use crate::on_demand::{self, Place};
use crate::rights::rights;
use crate::schema_registry;
use crate::users::ClusterUsers;

const KEY: &str = "ottla.sql.listener";
/// Replicas of the command topic. A smaller cluster has fewer.
const REPLICAS: i16 = 3;
/// The part of the file system that the state of queries may take.
const PART_OF_DISK: u64 = 10;
/// The part of the process's file descriptors for that state, and the most of them.
const PART_OF_FILES: (u64, u64) = (32, 4096);

/// Binds the address. `schemas` is the URL of the node's schema registry, and `connect` that of its Connect worker.
pub(crate) async fn start(
    broker: &Arc<Broker>,
    budgets: &Budgets,
    users: &Arc<ClusterUsers>,
    statements: Arc<Statements>,
    schemas: Option<String>,
    connect: Option<String>,
) -> anyhow::Result<Option<OnDemand>> {
    let listener = broker.config.ottla_sql_listener.as_ref();
    if listener.is_none() {
        supervisor::spawn("statements", async move {
            statements.found.notified().await;
            tracing::info!(
                "this node does not run the cluster's SQL queries: use `ottla sql-server`, or a node with ottla.sql.listener"
            );
        });
        return Ok(None);
    }
    let serves_console = broker.config.ottla_http_listener.is_some();
    // An operator who has placed the SQL server does not expect another port.
    let is_wanted = !is_default(&broker.config, POSTGRES_LISTENER) || is_default(&broker.config, KEY);
    let other = broker.config.ottla_sql_postgres_listener.as_ref().filter(|_| is_wanted);
    let other = other.map(|other| (POSTGRES_LISTENER, other));
    let place = Place { key: KEY, listener, needs_tokens: false, serves_console, other };
    let config =
        move |broker: &Arc<Broker>, http: &HttpConfig| config(broker, http, schemas.as_deref(), connect.as_deref());
    on_demand::start::<SqlServer>(
        broker,
        budgets,
        users,
        place,
        config,
        async move { statements.found.notified().await },
    )
    .await
}

/// Whether a Kafka listener of a node has this host.
fn is_node(broker: &Broker, host: &str) -> bool {
    let image = broker.image();
    let mut listeners = image.cluster.brokers.values().flat_map(|broker| &broker.listeners);
    listeners.any(|listener| listener.host.eq_ignore_ascii_case(host))
}

/// The properties of the server; `None` while the node is not in the metadata.
fn config(broker: &Arc<Broker>, http: &HttpConfig, schemas: Option<&str>, connect: Option<&str>) -> Option<SqlConfig> {
    let client = schema_registry::client(broker, "sql")?;
    let mut config = SqlConfig {
        client,
        listener: http.clone(),
        rights: rights(&broker.server, "SQL server"),
        ..SqlConfig::default()
    };
    let nodes = Arc::clone(broker);
    config.members.are_nodes(move |host| is_node(&nodes, host));
    // Servers ask each other for the rows of their tables.
    let image = broker.image();
    let own = image.cluster.broker(broker.config.node_id)?.listener(&broker.config.inter_broker_listener_name)?;
    if http.is_everywhere() {
        config.listener.host = own.host.to_string();
    }
    // Setting the property would make the factor explicit, and the server would undo a deliberate reduction.
    config.internal_replicas = REPLICAS;
    config.set("ottla.sql.state.dir", &state_dir(&broker.config)).ok()?;
    let bytes = broker.config.ottla_sql_state_max_bytes.and_then(|bytes| u64::try_from(bytes).ok());
    config.state_max = bytes.map_or(StateMax::PartOfDisk(PART_OF_DISK), StateMax::Bytes);
    config.state_memory_max_bytes = broker.config.ottla_sql_state_memory_max_bytes;
    config.state_max_files = (process::descriptor_limit() / PART_OF_FILES.0).min(PART_OF_FILES.1);
    if let Some(url) = schemas {
        config.set("ksql.schema.registry.url", url).ok()?;
        config.set("ksql.schema.registry.ignored.rules", crate::schema_subjects::ignored_rules(&broker.config)).ok()?;
    }
    if let Some(url) = connect {
        config.set("ksql.connect.url", url).ok()?;
    }
    Some(config)
}

/// The directory with the state of queries: beside the first log directory, because a log directory has logs alone.
pub fn state_dir(config: &BrokerConfig) -> String {
    let chosen = config.ottla_sql_state_dir.clone().filter(|dir| !dir.trim().is_empty());
    let beside = |dir: &String| format!("{}-sql", dir.trim_end_matches('/'));
    chosen.or_else(|| config.log_dirs.first().map(beside)).unwrap_or_default()
}

/// The topic in which the node's SQL server stores its statements.
pub(crate) fn command_topic() -> String {
    SqlConfig::default().command_topic()
}

/// Tells when the cluster has the topic with the statements.
pub(crate) struct Statements {
    topic: String,
    found: Notify,
}

impl Statements {
    /// Follows the metadata from its first image on.
    pub(crate) fn follow(loader: &MetadataLoader) -> Arc<Self> {
        let statements = Arc::new(Self { topic: command_topic(), found: Notify::new() });
        loader.add_publisher(Arc::clone(&statements) as _);
        statements
    }
}

impl MetadataPublisher for Statements {
    fn name(&self) -> &str {
        "statements"
    }

    fn publish(&self, _: &MetadataDelta, image: &Arc<MetadataImage>) {
        if image.topics.by_name(&self.topic).is_some() {
            self.found.notify_one();
        }
    }
}
