//! [`WorkerConfig`]: the properties of a worker, by the names in Kafka's `connect-standalone.properties` and
//! `connect-distributed.properties`.

mod clients;

use std::time::Duration;

use ottla_client::config::SecurityConfig;
use ottla_client::{ClientConfig, ConsumerConfig, ProducerConfig};
use ottla_config::effect::{name_in_use, no_effect};
use ottla_config::typed::{list, millis, optional};
use ottla_config::{ConfigError, Row, Unserved, properties, rows};
use ottla_connect_api::config::Config;
use ottla_http::{AllowedUrls, HttpConfig};

pub(crate) use clients::{OVERRIDES, group_of};

use super::urls;

/// Properties with these beginnings choose the converters of connectors that name none.
const CONVERTERS: [&str; 3] = ["key.converter", "value.converter", "header.converter"];

const BUILT_IN: &str = "connectors are built in";

/// Properties of Kafka's worker that have no effect, or are refused.
const UNSERVED: &[Unserved] = &[
    no_effect("admin.listeners", "the main listener serves all endpoints"),
    no_effect("inter.worker.", "workers do not exchange signed requests"),
    no_effect("metric.reporters", "Java classes cannot be loaded"),
    no_effect("metrics.", "the worker has no JMX metrics"),
    no_effect("offset.flush.timeout.ms", "offsets of records that are acknowledged late are stored by a later commit"),
    no_effect("ottla.task.", "these are connector properties; set them in the configuration of each connector"),
    no_effect("plugin.discovery", BUILT_IN),
    no_effect("plugin.path", BUILT_IN),
    no_effect("scheduled.rebalance.max.delay.ms", "connectors are reassigned immediately"),
    no_effect("worker.", "workers read their internal topics continuously"),
];

/// The section of the login configuration with the users of the REST interface.
const LOGIN_REALM: &str = "KafkaConnect";

/// A topic in which a cluster of workers keeps something.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StorageTopic {
    /// Name; empty until it is set.
    pub name: String,
    /// Partitions when a worker creates it.
    pub partitions: i32,
    /// Replicas when a worker creates it, at most one on each broker; -1 for the brokers' default.
    pub replication_factor: i16,
}

/// Which properties of clients a connector may override (`connector.client.config.override.policy`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OverridePolicy {
    /// All.
    All,
    /// Those that say who the client is.
    Principal,
    /// None.
    None,
}

impl StorageTopic {
    fn new(partitions: i32) -> Self {
        Self { name: String::new(), partitions, replication_factor: 3 }
    }
}

properties! {
    /// The properties of a worker, by the names in Kafka's `connect-standalone.properties` and
    /// `connect-distributed.properties`.
    pub struct WorkerConfig {
        /// `listeners`, `listeners.https.ssl.*`, and who may use the REST interface.
        pub http: HttpConfig = HttpConfig::new(8083),
        /// The connection to the cluster.
        pub client: ClientConfig = ClientConfig::default(),
        /// The converters of connectors that name none, with their properties.
        pub converters: Config = Config::default(),
        /// `connector.allowed.urls`: addresses that connectors may use which the REST interface creates. `None` for all
        /// but some: see `runtime/urls.rs`. (A property of Ottla.)
        pub allowed_urls: Option<AllowedUrls> = None,
        /// The addresses in the worker's own properties.
        pub(crate) own_urls: AllowedUrls = AllowedUrls::default(),
        /// Whether clients of the worker log in with an AWS or Azure identity of its machine.
        pub(crate) has_cloud_identity: bool = false,
        /// Whether the worker runs in the process of a broker.
        pub(crate) is_embedded: bool = false,
        /// The values of `sasl.kerberos.kinit.cmd` in the worker's own properties.
        pub(crate) own_programs: Vec<String> = Vec::new(),
        /// `config.storage.topic`. It has one partition.
        pub config_topic: StorageTopic = StorageTopic::new(1),
        /// `offset.storage.topic`.
        pub offset_topic: StorageTopic = StorageTopic::new(25),
        /// `status.storage.topic`.
        pub status_topic: StorageTopic = StorageTopic::new(5),
        /// `config.providers` with their properties.
        pub(crate) providers: Config = Config::default(),
        producer: Config = Config::default(),
        consumer: Config = Config::default(),
        admin: Config = Config::default(),
    }
    "rest.advertised.host.name": String = none, Low => advertised_host: Option<String> as optional,
        "The hostname advertised to other workers.";
    "rest.advertised.port": Int = none, Low => advertised_port: Option<u16> as optional,
        "The port advertised to other workers.";
    "rest.advertised.listener": String = none where OneOf(&["http", "https"]), Low => advertises_https: Option<bool> as is_https,
        "The protocol advertised to other workers. Defaults to the protocol of the first listener.";
    "access.control.allow.origin": String = "", Low => allowed_origin: String,
        "The origin allowed to make cross-origin requests to the REST API, or `*` for any origin.";
    "offset.flush.interval.ms": Long = "60000" where AtLeast(0), Low => offset_flush_interval: Duration as millis,
        "Interval between offset commits for source tasks.";
    "task.shutdown.graceful.timeout.ms": Long = "5000" where AtLeast(0), Low => shutdown_timeout: Duration as millis,
        "How long to wait for tasks to shut down gracefully.";
    "topic.creation.enable": Boolean = "true", Low => creates_topics: bool,
        "Whether the worker creates the topics of source connectors that have `topic.creation.*` properties.";
    "connector.client.config.override.policy": String = "All", Low => override_policy: OverridePolicy as policy,
        "Which client properties a connector may override: `All`, `Principal` (authentication properties only), or `None`.";
    "connector.cloud.identity.enable": Boolean = "false", Medium => lends_cloud_identity: bool,
        "Whether connectors created through the REST API may configure Kafka clients with the AWS credentials or the Azure managed identity of the worker's host. (Specific to Ottla.)";
    "connector.allowed.paths": List = "", Medium => allowed_paths: Vec<String> as list,
        "Directories that connectors created through the REST API may access. (Specific to Ottla.)";
    "offset.storage.file.filename": String = "", High => offsets_file: String,
        "File in which a standalone worker stores offsets.";
    "group.id": String = "", High => group_id: String,
        "Name of the Connect cluster.";
    "session.timeout.ms": Int = "10000" where AtLeast(0), High => session_timeout: Duration as millis,
        "A worker that sends no heartbeat for this long is removed from the cluster.";
    "heartbeat.interval.ms": Int = "3000" where AtLeast(0), High => heartbeat_interval: Duration as millis,
        "Interval between heartbeats.";
    "connect.protocol": String = "sessioned" where OneOf(&["compatible", "eager", "sessioned"]), Low => shares_group: bool as is_eager,
        "With `eager`, this worker can share a cluster with Apache Kafka workers. Otherwise it remains on standby while any of them is running.";
    "exactly.once.source.support": String = "disabled" where OneOf(&["disabled", "enabled", "preparing"]), High => is_exactly_once: bool as is_enabled,
        "If `enabled` on all workers of a cluster, source tasks write records and their offsets in transactions, and earlier tasks are fenced. `preparing` is equivalent to `disabled`: Ottla workers always write connector changes in transactions. Ignored by standalone workers.";
    "rebalance.timeout.ms": Int = "60000" where AtLeast(0), High => rebalance_timeout: Duration as millis,
        "Time allowed for workers to release their connectors and tasks in a rebalance.";
}

/// Properties that are a part of something.
const PARTS: &[Row] = rows! {
    "config.storage.topic": String = none, High, "Topic that stores the connector configurations of a Connect cluster. It has one partition.";
    "config.storage.replication.factor": Short = "3" where AtLeast(-1), Low, "Replication factor of that topic, limited to the number of brokers; -1 for the broker default.";
    "offset.storage.topic": String = none, High, "Topic that stores source connector offsets.";
    "offset.storage.partitions": Int = "25" where AtLeast(-1), Low, "Number of partitions of that topic; -1 for the broker default.";
    "offset.storage.replication.factor": Short = "3" where AtLeast(-1), Low, "Replication factor of that topic, limited to the number of brokers; -1 for the broker default.";
    "status.storage.topic": String = none, High, "Topic that stores the status of connectors and tasks.";
    "status.storage.partitions": Int = "5" where AtLeast(-1), Low, "Number of partitions of that topic; -1 for the broker default.";
    "status.storage.replication.factor": Short = "3" where AtLeast(-1), Low, "Replication factor of that topic, limited to the number of brokers; -1 for the broker default.";
    "connector.allowed.urls": List = none, Medium, "URLs that connectors created through the REST API may access. (Specific to Ottla.)";
    "rest.extension.classes": List = "", Low, "`BasicAuthSecurityRestExtension` requires authentication for the REST API. Other classes are rejected.";
};

impl WorkerConfig {
    /// Sets the audit log, which `start` creates from the worker's client properties.
    #[doc(hidden)]
    pub fn start_audit_log(&mut self, start: impl FnOnce(&ClientConfig) -> ottla_audit::AuditLog) {
        self.http.audit = start(&self.client);
    }

    /// Properties that have no effect, or are refused.
    pub const UNSERVED: &'static [Unserved] = UNSERVED;
    /// Properties that are a part of something, beside [`Self::ROWS`].
    pub const PARTS: &'static [Row] = PARTS;

    /// Sets a property.
    ///
    /// # Errors
    /// When the property is unknown, which Kafka's worker ignores, when it is refused, or its value is invalid.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
        let value = value.trim();
        let Some(name) = name_in_use(&[UNSERVED, HttpConfig::UNSERVED], name, value)? else { return Ok(()) };
        self.has_cloud_identity |= SecurityConfig::gives_cloud_identity(name, value);
        self.own_programs.extend(SecurityConfig::program(name, value).map(str::to_owned));
        urls::add_own(&mut self.own_urls, name, value);
        if CONVERTERS.iter().any(|converter| name.starts_with(converter)) {
            self.converters.0.insert(name.to_owned(), value.to_owned());
            return Ok(());
        }
        if self.set_field(name, value)?.is_some() || self.set_http(name, value)? {
            return Ok(());
        }
        match PARTS.iter().find(|row| row.name == name) {
            Some(row) => self.set_part(row, value),
            None => {
                self.set_client(name, value).map_err(|e| e.of_program(name, &[Self::ROWS, PARTS, HttpConfig::ROWS]))
            }
        }
    }

    fn set_part(&mut self, row: &Row, value: &str) -> Result<(), ConfigError> {
        let value = row.canonical(value)?;
        let refused = |expected: &str| ConfigError::from(row.invalid(&value, format!("expected {expected}")));
        let (topic, part) = match row.name.split_once(".storage.") {
            Some(("config", part)) => (&mut self.config_topic, part),
            Some(("offset", part)) => (&mut self.offset_topic, part),
            Some((_, part)) => (&mut self.status_topic, part),
            None if row.name == urls::ALLOWED => {
                self.allowed_urls = Some(AllowedUrls::parse(&value).map_err(refused)?);
                return Ok(());
            }
            None => return self.set_extensions(&value),
        };
        match part {
            "topic" => topic.name = value,
            "partitions" => topic.partitions = value.parse().map_err(|_| refused("a number"))?,
            _ => topic.replication_factor = value.parse().map_err(|_| refused("a number"))?,
        }
        Ok(())
    }

    /// Sets a property of the REST interface. Returns false if another part of the worker's configuration needs the
    /// property too.
    fn set_http(&mut self, name: &str, value: &str) -> Result<bool, ConfigError> {
        let expected = |expected| invalid(name, value, expected);
        if let Some(own) = name.strip_prefix("listeners.https.") {
            return self.http.set(own, value).map_err(expected);
        }
        if !name.starts_with("ssl.") {
            return self.http.set(name, value).map_err(expected);
        }
        let is_known = self.http.share(name, value).map_err(expected)?;
        Ok(is_known && !SecurityConfig::names().contains(&name))
    }

    /// Kafka's one extension lets only known users in. Others are Java classes.
    fn set_extensions(&mut self, classes: &str) -> Result<(), ConfigError> {
        for class in classes.split(',').map(str::trim).filter(|class| !class.is_empty()) {
            if class.rsplit('.').next() != Some("BasicAuthSecurityRestExtension") {
                let expected = "BasicAuthSecurityRestExtension: other Java classes cannot be loaded";
                return Err(invalid("rest.extension.classes", classes, expected));
            }
            self.http.authentication.is_basic = true;
            LOGIN_REALM.clone_into(&mut self.http.authentication.realm);
        }
        Ok(())
    }

    fn set_client(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
        if name.starts_with("config.providers") {
            self.providers.0.insert(name.to_owned(), value.to_owned());
        } else if let Some(own) = name.strip_prefix("producer.") {
            ProducerConfig::default().set(own, value)?;
            self.producer.0.insert(own.to_owned(), value.to_owned());
        } else if let Some(own) = name.strip_prefix("consumer.") {
            ConsumerConfig::default().set(own, value)?;
            self.consumer.0.insert(own.to_owned(), value.to_owned());
        } else if let Some(own) = name.strip_prefix("admin.") {
            ClientConfig::default().set(own, value)?;
            self.admin.0.insert(own.to_owned(), value.to_owned());
        } else {
            self.client.set(name, value)?;
        }
        Ok(())
    }
}

fn invalid(name: &str, value: &str, expected: &'static str) -> ConfigError {
    ConfigError::Value { name: name.to_owned(), value: value.to_owned(), expected }
}

fn is_https(text: &str) -> Result<Option<bool>, &'static str> {
    Ok((!text.is_empty()).then_some(text == "https"))
}

fn is_eager(text: &str) -> Result<bool, &'static str> {
    Ok(text.eq_ignore_ascii_case("eager"))
}

fn is_enabled(text: &str) -> Result<bool, &'static str> {
    Ok(text.eq_ignore_ascii_case("enabled"))
}

/// Reads the name of a policy, or that of Kafka's class.
fn policy(text: &str) -> Result<OverridePolicy, &'static str> {
    let name = text.rsplit('.').next().unwrap_or_default().trim_end_matches("ConnectorClientConfigOverridePolicy");
    match name {
        "All" => Ok(OverridePolicy::All),
        "Principal" => Ok(OverridePolicy::Principal),
        "None" => Ok(OverridePolicy::None),
        _ => Err("expected All, Principal or None"),
    }
}

impl OverridePolicy {
    /// Properties that say who a client is.
    const PRINCIPAL: [&'static str; 3] = ["security.protocol", "sasl.jaas.config", "sasl.mechanism"];

    /// Whether a connector may override a property of its clients.
    #[must_use]
    pub fn allows(self, property: &str) -> bool {
        match self {
            Self::All => true,
            Self::Principal => Self::PRINCIPAL.contains(&property),
            Self::None => false,
        }
    }
}

#[cfg(test)]
mod tests;
