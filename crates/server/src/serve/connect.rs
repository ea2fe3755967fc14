//! The Connect worker of a development node: its properties, and the conditions under which it may run.
//!
//! Connectors run with the permissions of the node's process, and any client that can write to the configuration
//! topic can create one. The worker therefore runs only in a node that is local and has no security to bypass.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::pin::Pin;

use anyhow::{Context as _, bail, ensure};
use ottla_client::config::providers::{is_below, set_all};
use ottla_connect_worker::runtime::{EmbeddedWorker, WorkerConfig};
use ottla_http::{HttpConfig, OnDemand};
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::config::listeners::SecurityProtocol;
use ottla_node::{CONNECT_CONFIG_TOPIC, ConnectHost, EmbeddedConnect};

use super::configuration::{CONNECT_PREFIX as PREFIX, Configuration};

const DEFAULT_LISTENER: &str = "127.0.0.1:8083";

/// The converters of a worker without a properties file. `is_set` tells whether the user has set a property.
pub(crate) fn converters(is_set: impl Fn(&str) -> bool) -> Vec<(&'static str, &'static str)> {
    let mut converters = vec![
        ("key.converter", "org.apache.kafka.connect.storage.StringConverter"),
        ("value.converter", "org.apache.kafka.connect.json.JsonConverter"),
        ("value.converter.schemas.enable", "false"),
    ];
    // Without a schema, Base64 would lose the scale, and a number its last digits in a sink.
    // A format that the user chooses keeps Kafka's encoding.
    if !is_set("value.converter") && !is_set("value.converter.schemas.enable") {
        converters.push(("value.converter.decimal.format", "STRING"));
        converters.push(("value.converter.row.schema.header", "true"));
    }
    converters
}

/// The names differ from those in Kafka's `connect-distributed.properties`, so other workers form their own cluster.
const STORAGE: [(&str, &str); 9] = [
    ("group.id", "_ottla-connect"),
    ("config.storage.topic", CONNECT_CONFIG_TOPIC),
    ("offset.storage.topic", "_ottla-connect-offsets"),
    ("status.storage.topic", "_ottla-connect-status"),
    ("offset.storage.partitions", "1"),
    ("status.storage.partitions", "1"),
    ("config.storage.replication.factor", "-1"),
    ("offset.storage.replication.factor", "-1"),
    ("status.storage.replication.factor", "-1"),
];

/// Prefixes of further properties that the node determines.
const FIXED: [&str; 5] = ["bootstrap.servers", "listeners", "port", "rest.", "offset.storage.file."];

#[derive(Debug)]
struct Worker {
    config: WorkerConfig,
    address: SocketAddr,
    /// Whether the operator has set a property. The node then does not start without the worker.
    is_explicit: bool,
}

/// The worker of a node, if it has one.
pub(super) fn worker(node: &Configuration) -> anyhow::Result<Option<Box<dyn EmbeddedConnect>>> {
    let is_explicit = !node.connect.is_empty();
    let listener = node.connect.iter().rfind(|(name, _)| name == "listener").map(|(_, value)| value.as_str());
    let listener = listener.unwrap_or(DEFAULT_LISTENER);
    if listener.is_empty() || node.file.is_some() && !is_explicit {
        return Ok(None);
    }
    if let Some(reason) = obstacle(&node.broker) {
        ensure!(!is_explicit, "{PREFIX}* cannot be used because {reason}: run `ottla connect distributed` instead");
        tracing::info!(reason, "this node does not run connectors: use `ottla connect distributed`");
        return Ok(None);
    }
    let address = listener.replace("localhost", "127.0.0.1").parse::<SocketAddr>().ok();
    let address = address.filter(|address| address.ip().is_loopback());
    let address = address
        .with_context(|| format!("{PREFIX}listener: expected a loopback address, such as {DEFAULT_LISTENER}"))?;
    let config = properties(&node.connect)?;
    check_paths(&config.allowed_paths, &node.broker)?;
    Ok(Some(Box::new(Worker { config, address, is_explicit })))
}

/// Why a node must not run connectors.
fn obstacle(node: &BrokerConfig) -> Option<&'static str> {
    let http = [
        &node.ottla_http_listener,
        &node.ottla_schema_registry_listener,
        &node.ottla_rest_listener,
        &node.ottla_sql_listener,
        &node.ottla_sql_postgres_listener,
    ];
    let http = || http.into_iter().flatten();
    let has_logins = node.settings.iter().any(|(name, _)| name.ends_with(".listener.authentication.method"));
    let is_secured = has_logins
        || !node.authorizer_class_name.is_empty()
        || node.listeners.iter().any(|listener| listener.protocol != SecurityProtocol::Plaintext)
        || http().any(|listener| listener.is_secure);
    let is_local = node.ottla_console_hosts.is_empty()
        && node.listeners.iter().all(|listener| listener.bind.is_loopback())
        && http().all(|listener| listener.bind.is_loopback());
    let obstacles = [
        (!node.roles.broker || !node.roles.controller, "the node is not both broker and controller"),
        (is_secured, "the node uses TLS, authentication or an authorizer"),
        (!is_local, "the node is accessible from other hosts"),
        (node.remote_log_storage_system_enable, "connectors could overwrite the node's remote storage"),
    ];
    obstacles.into_iter().find_map(|(applies, reason)| applies.then_some(reason))
}

fn properties(given: &[(String, String)]) -> anyhow::Result<WorkerConfig> {
    let mut config = WorkerConfig::default();
    for (name, value) in converters(|name| given.iter().any(|(given, _)| given == name)).into_iter().chain(STORAGE) {
        config.set(name, value)?;
    }
    let given = given.iter().filter(|(name, _)| name != "listener");
    for (name, _) in given.clone() {
        let is_fixed = FIXED.iter().any(|prefix| name.starts_with(prefix))
            || STORAGE.iter().any(|(fixed, _)| fixed == name)
            || HttpConfig::ROWS.iter().any(|row| row.name == name);
        ensure!(
            !is_fixed,
            "{PREFIX}{name} cannot be set for an embedded worker: use {PREFIX}listener, or `ottla connect`"
        );
    }
    set_all(given.cloned(), |name, value| config.set(name, value)).with_context(|| format!("--set {PREFIX}*"))?;
    Ok(config)
}

/// Rejects an allowed directory that contains the node's data, or lies within it.
fn check_paths(allowed: &[String], node: &BrokerConfig) -> anyhow::Result<()> {
    let mut data = node.log_dirs.clone();
    data.extend([node.metadata_log_dir.clone(), node.audit_log().dir]);
    #[cfg(feature = "sql")]
    data.push(ottla_node::sql_state_dir(node));
    for dir in &data {
        let contains_one = allowed.iter().any(|path| is_below(path, std::slice::from_ref(dir)));
        if contains_one || is_below(dir, allowed) {
            bail!(
                "{PREFIX}connector.allowed.paths overlaps the node's data in {dir}: allow a separate directory, such \
                 as ./files"
            );
        }
    }
    Ok(())
}

impl Worker {
    async fn bind(&self, host: ConnectHost) -> anyhow::Result<Option<OnDemand>> {
        let ConnectHost { bootstrap_server, budget, audit, is_wanted } = host;
        let mut config = self.config.clone();
        config.set("bootstrap.servers", &bootstrap_server)?;
        config.set("listeners", &format!("http://{}", self.address))?;
        config.http.audit = audit;
        let sockets = config.http.at(vec![self.address])?.with_budget(budget);
        let mut wanted = is_wanted.subscribe();
        let wanted = async move {
            let _ = wanted.wait_for(|is_wanted| *is_wanted).await;
        };
        let config = move || Some((config.clone(), is_wanted.clone()));
        match OnDemand::listen::<EmbeddedWorker>(sockets, config, wanted).await {
            Err(error) if error.kind() == ErrorKind::AddrInUse && !self.is_explicit => {
                tracing::warn!(
                    address = %self.address,
                    "Connect disabled: the address is already in use; choose another \
                     port with --set ottla.connect.listener=127.0.0.1:PORT"
                );
                Ok(None)
            }
            bound => bound.map(Some).context("cannot start ottla.connect.listener"),
        }
    }
}

impl EmbeddedConnect for Worker {
    fn listen(&self, host: ConnectHost) -> Pin<Box<dyn Future<Output = anyhow::Result<Option<OnDemand>>> + Send + '_>> {
        Box::pin(self.bind(host))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serve::{ServerArgs, configuration};

    fn has_worker(flags: &[&str]) -> Result<bool, String> {
        let args = ServerArgs { set: flags.iter().map(|flag| (*flag).to_owned()).collect(), ..ServerArgs::default() };
        worker(&configuration::load(&args).unwrap())
            .map(|worker| worker.is_some())
            .map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn only_a_local_node_without_security_has_a_worker() {
        assert_eq!((has_worker(&[]), has_worker(&["ottla.connect.listener="])), (Ok(true), Ok(false)));
        for flag in [
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "listeners=PLAINTEXT://:9092,CONTROLLER://127.0.0.1:9093",
            "ottla.sql.listener=0.0.0.0:8088",
            "ottla.console.hosts=kafka.example.com",
        ] {
            assert_eq!(has_worker(&[flag]), Ok(false), "{flag}");
            let refused = has_worker(&[flag, "ottla.connect.listener=127.0.0.1:0"]).unwrap_err();
            assert!(refused.contains("cannot be used because"), "{refused}");
        }
    }

    #[test]
    fn only_the_default_format_has_decimals_as_strings() {
        let is_string =
            |set: &str| converters(|name| name == set).contains(&("value.converter.decimal.format", "STRING"));
        assert_eq!(
            ["key.converter", "value.converter", "value.converter.schemas.enable"].map(is_string),
            [true, false, false]
        );
    }

    #[test]
    fn unsafe_and_ineffective_properties_are_rejected() {
        assert_eq!(has_worker(&["ottla.connect.connector.allowed.paths=files"]), Ok(true));
        for (flag, expected) in [
            ("listener=0.0.0.0:8083", "loopback"),
            ("listeners=http://:1", "cannot be set"),
            ("authentication.method=BASIC", "cannot be set"),
            ("group.id=g", "cannot be set"),
            ("nonsense=1", "nonsense"),
            ("connector.allowed.paths=/", "overlaps"),
            ("connector.allowed.paths=files,.", "overlaps"),
            ("connector.allowed.paths=ottla-data/t-0", "overlaps"),
            #[cfg(feature = "sql")]
            ("connector.allowed.paths=ottla-data-sql", "overlaps"),
        ] {
            let refused = has_worker(&[&format!("{PREFIX}{flag}")]).unwrap_err();
            assert!(refused.contains(expected), "{flag}: {refused}");
        }
    }
}
