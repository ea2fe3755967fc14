//! [`RestConfig`]: the properties of a proxy, by the names in Confluent's `kafka-rest.properties`.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::{ClientConfig, ConsumerConfig, ProducerConfig};
use ottla_config::effect::{NO_GUARD, name_in_use, no_effect, refused};
use ottla_config::typed::millis;
use ottla_config::{ConfigError, Row, Unserved, properties, rows};
use ottla_env::memory::scaled;
use ottla_http::{HttpConfig, Listener};

use crate::proxies::UserClients;

/// Port of Confluent's REST proxy.
const PORT: u16 = 8082;
/// Consumers have this beside Kafka's defaults: an instance holds one response of each broker in memory.
const CONSUMER_DEFAULTS: [(&str, &str); 1] = [("fetch.max.bytes", "2097152")];
/// Most bytes that an instance waits for, as in Confluent's proxy.
const MIN_BYTES_MAX: i64 = 10_000_000;

const QUOTAS: &str = "set quotas on the brokers for the proxy's client.id";
const OLDER_API: &str = "it applies only to an older API";
const ENDPOINTS: &str = "all endpoints are enabled, and ignoring this property would leave them unprotected. Remove \
                         the property, and set authentication.method or restrict access to trusted networks";

/// Properties of Confluent's proxy, beside those of all its servers.
const UNSERVED: &[Unserved] = &[
    refused("kafka.rest.resource.extension.class", &[], NO_GUARD),
    refused("api.endpoints.allowlist", &[], ENDPOINTS),
    refused("api.endpoints.blocklist", &[], ENDPOINTS),
    no_effect("api.v3.produce.rate.limit.", QUOTAS),
    no_effect("api.v3.produce.response.thread.pool.size", "responses do not use dedicated threads"),
    no_effect("client.init.timeout.ms", OLDER_API),
    no_effect("client.timeout.ms", OLDER_API),
    no_effect("client.zk.session.timeout.ms", OLDER_API),
    no_effect("confluent.telemetry.", "Ottla sends no telemetry"),
    no_effect("consumer.iterator.", "consumers wake up when there are records"),
    no_effect("consumer.threads", "consumers do not use dedicated threads"),
    no_effect("host.name", "advertised.listeners specifies the host"),
    no_effect("kafka.rest.extension.classes", "Confluent's proxy ignores it, too"),
    no_effect("max.poll.records", "consumer.max.poll.records specifies the number"),
    no_effect("producer.threads", "the producer does not use dedicated threads"),
    no_effect("rate.limit.", QUOTAS),
    no_effect("simpleconsumer.", "simple consumers are not supported"),
    no_effect(
        "streaming.connection.max.duration.grace.period.ms",
        "a request completes only after all its records have been reported",
    ),
    no_effect("use.custom.request.logging", "requests are not logged"),
    no_effect("zookeeper.connect", "brokers are discovered through bootstrap.servers"),
    no_effect("zookeeper.set.acl", "brokers are discovered through bootstrap.servers"),
];

/// The properties of the schema registry's client.
const REGISTRY: &[Row] = rows! {
    "schema.registry.url": List = "http://localhost:8081", High, "Schema registry URLs. The default applies only with the brokers at localhost:9092.";
    "schema.registry.basic.auth.credentials.source": String = "URL" where OneOf(&["URL", "USER_INFO", ""]), Low, "Source of the schema registry credentials: the registry URL, or `schema.registry.basic.auth.user.info`.";
    "schema.registry.basic.auth.user.info": Password = none, Low, "Schema registry credentials, as `user:password`.";
    "schema.registry.ignored.rules": List = "", Low, "Names of schema rules that writers skip. Otherwise, a rule that checks, encrypts or changes data makes writes fail.";
    "schema.registry.bearer.auth.token": Password = none, Low, "Token for the schema registry.";
};

/// Properties by name. Its debug output has no values, because some are passwords.
#[derive(Clone, Default)]
pub struct Properties(BTreeMap<String, String>);

impl Properties {
    fn of(all: &[(&str, &str)]) -> Self {
        Self(all.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect())
    }
}

impl Deref for Properties {
    type Target = BTreeMap<String, String>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for Properties {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

impl fmt::Debug for Properties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

properties! {
    /// The properties of a proxy, by the names in Confluent's `kafka-rest.properties`.
    pub struct RestConfig {
        /// `listeners`, `ssl.*` and `authentication.*`.
        pub http: HttpConfig = HttpConfig::new(PORT),
        /// The connection to the cluster.
        pub client: ClientConfig = ClientConfig::default(),
        /// How users reach the cluster with their own permissions; `None` if all have those of `client`.
        pub users: Option<Arc<dyn UserClients>> = None,
        /// `producer.*`, without the prefix.
        pub producer: Properties = Properties::default(),
        /// `consumer.*`, without the prefix.
        pub consumer: Properties = Properties::of(&CONSUMER_DEFAULTS),
        /// `schema.registry.*`.
        pub registry: Properties = Properties::of(&[("schema.registry.url", "http://localhost:8081")]),
    }
    "id": String = "", High => id: String,
        "Included in consumer instance names. Must be unique for each proxy in a cluster.";
    "advertised.listeners": List = "", Medium => advertised: Vec<Listener> as listeners,
        "Base URLs used in responses, as `https://HOST:PORT`. By default, they are derived from the request.";
    "access.control.allow.origin": String = "", Low => allowed_origin: String,
        "Origin that is allowed to send cross-origin requests, or `*` for all.";
    "api.v2.enable": Boolean = "true", Low => has_v2: bool,
        "Whether version 2 of the API is enabled.";
    "api.v3.enable": Boolean = "true", Low => has_v3: bool,
        "Whether version 3 of the API is enabled.";
    "api.v3.produce.batch.maximum.entries": Int = "10" where Between(1, 50), Low => batch_max: usize,
        "Maximum number of records in a `records:batch` request.";
    "api.v3.produce.request.size.limit.max.bytes": Long = "0" where AtLeast(0), Low => request_max_bytes: usize,
        "Maximum size of a produce request in bytes; 0 for the proxy's built-in limit.";
    "streaming.connection.max.duration.ms": Long = "86400000" where AtLeast(0), Low => stream_max: Duration as millis,
        "Maximum duration of a streaming produce request.";
    "null.request.body.always.publishes.empty.record": Boolean = "false", Low => nulls_lack_schema: bool,
        "Whether a null is written as an empty record, regardless of its schema.";
    "confluent.rest.auth.propagate.method": String = "", Low => propagates_logins: bool as is_sasl,
        "`SASL`: the proxy connects to the cluster with the credentials of each request.";
    "confluent.resource.name.authority": String = "", Low => resource_authority: String,
        "Authority in resource names, such as `crn://AUTHORITY/kafka=…`.";
    "consumer.instance.timeout.ms": Int = "300000" where AtLeast(0), Low => instance_timeout: Duration as millis,
        "Idle time after which a consumer instance is deleted.";
    "consumer.request.timeout.ms": Int = "1000" where AtLeast(0), Medium => request_timeout: Duration as millis,
        "Maximum time to wait for records.";
    "consumer.request.max.bytes": Long = "67108864" where AtLeast(0), Medium => response_max_bytes: usize,
        "Maximum bytes of records in a response.";
    "fetch.min.bytes": Int = "-1" where Between(-1, MIN_BYTES_MAX), Low => response_min_bytes: Option<usize> as least,
        "Minimum bytes of records that a response waits for; -1 waits for the full `consumer.request.timeout.ms`.";
}

/// Reads `fetch.min.bytes`, where -1 stands for no limit.
pub(crate) fn min_bytes(value: i64) -> Option<Option<usize>> {
    match value {
        -1 => Some(None),
        0..=MIN_BYTES_MAX => usize::try_from(value).ok().map(Some),
        _ => None,
    }
}

fn is_sasl(text: &str) -> Result<bool, &'static str> {
    match text.to_ascii_uppercase().as_str() {
        "SASL" => Ok(true),
        "" => Ok(false),
        _ => Err("expected SASL: client certificates cannot be propagated"),
    }
}

fn least(value: &str) -> Result<Option<usize>, &'static str> {
    value.parse().ok().and_then(min_bytes).ok_or("expected -1, or a number up to 10000000")
}

impl RestConfig {
    /// Properties that have no effect, or are refused.
    pub const UNSERVED: &'static [Unserved] = UNSERVED;
    /// The properties of the schema registry's client.
    pub const REGISTRY_ROWS: &'static [Row] = REGISTRY;

    /// Sets a property.
    ///
    /// # Errors
    /// When the property is unknown or refused, or its value is invalid.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
        let value = value.trim();
        let Some(name) = name_in_use(&[UNSERVED, HttpConfig::UNSERVED], name, value)? else { return Ok(()) };
        let invalid = |expected: &str| ConfigError::Conflict(format!("`{name}={value}`: expected {expected}"));
        if self.set_field(name, value)?.is_some() || self.http.set(name, value).map_err(invalid)? {
            return Ok(());
        }
        let outcome = self.set_registry(name, value).unwrap_or_else(|| self.set_client(name, value));
        outcome.map_err(|error| error.of_program(name, &[Self::ROWS, HttpConfig::ROWS, REGISTRY]))
    }

    /// Sets a property of the schema registry's client. `None` if there is none of this name.
    fn set_registry(&mut self, name: &str, value: &str) -> Option<Result<(), ConfigError>> {
        let row = REGISTRY.iter().find(|row| row.name == name);
        let value = match row {
            Some(row) => row.canonical(value),
            None if name.starts_with("schema.registry.ssl.") => Ok(value.to_owned()),
            None => return None,
        };
        // The client sees where the login is.
        let is_kept = !name.ends_with(".credentials.source");
        Some(value.map_err(ConfigError::from).map(|value| {
            if is_kept {
                self.registry.insert(name.to_owned(), value);
            }
        }))
    }

    /// Sets a property of the clients that the proxy has of the cluster.
    fn set_client(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
        if name == "bootstrap.servers" {
            return self.client.set_servers(value);
        }
        if let Some(bare) = name.strip_prefix("producer.") {
            ProducerConfig::default().set(bare, value)?;
            self.producer.insert(bare.to_owned(), value.to_owned());
            return Ok(());
        }
        if let Some(bare) = name.strip_prefix("consumer.") {
            ConsumerConfig::default().set(bare, value)?;
            self.consumer.insert(bare.to_owned(), value.to_owned());
            return Ok(());
        }
        match name.strip_prefix("client.").or_else(|| name.strip_prefix("admin.")) {
            // These have the prefix in their own names.
            Some("id" | "rack") => self.client.set(name, value),
            Some(bare) => self.client.set(bare, value),
            None => Err(ConfigError::Unknown { name: name.to_owned(), nearest: None }),
        }
    }

    /// The properties of the producer.
    ///
    /// # Errors
    /// When they contradict each other.
    pub(crate) fn producer(&self) -> Result<ProducerConfig, ConfigError> {
        let mut config = ProducerConfig { client: self.client.clone(), ..ProducerConfig::default() };
        let full_buffer = config.buffer_memory;
        config.buffer_memory = scaled(full_buffer);
        self.producer.iter().try_for_each(|(name, value)| config.set(name, value))?;
        // A reduced default buffer must still hold the largest record.
        if config.buffer_memory == scaled(full_buffer) {
            config.buffer_memory = config.buffer_memory.max(config.max_request_size.min(full_buffer));
        }
        config.validate()?;
        Ok(config)
    }

    /// The properties that all instances share.
    ///
    /// # Errors
    /// When a value is invalid.
    pub(crate) fn consumer(&self) -> Result<ConsumerConfig, ConfigError> {
        // A response does not show whether a record was aborted.
        let (client, isolation_level) = (self.client.clone(), ottla_client::config::IsolationLevel::ReadCommitted);
        let mut config = ConsumerConfig { client, isolation_level, ..ConsumerConfig::default() };
        self.consumer.iter().try_for_each(|(name, value)| config.set(name, value))?;
        Ok(config)
    }
}

fn listeners(value: &str) -> Result<Vec<Listener>, &'static str> {
    if value.is_empty() {
        return Ok(Vec::new());
    }
    let mut config = HttpConfig::new(PORT);
    config.set("listeners", value)?;
    Ok(config.listeners().cloned().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_properties_file_of_confluents_proxy_is_read() {
        let mut config = RestConfig::default();
        for (name, value) in [
            ("id", "proxy-1"),
            ("listeners", "http://0.0.0.0:18082"),
            ("advertised.listeners", "https://proxy.example:443"),
            ("bootstrap.servers", "SASL_PLAINTEXT://a:9092,SASL_PLAINTEXT://b:9092"),
            ("client.sasl.mechanism", "PLAIN"),
            ("client.id", "rest"),
            ("schema.registry.url", "http://registry:8081"),
            ("schema.registry.basic.auth.user.info", "u:p"),
            ("producer.compression.type", "zstd"),
            ("consumer.max.poll.interval.ms", "60000"),
            ("consumer.instance.timeout.ms", "1000"),
            ("consumer.request.timeout.ms", "500"),
            ("consumer.threads", "50"),
            ("fetch.min.bytes", "1"),
            ("rate.limit.enable", "false"),
            ("kafka.rest.extension.classes", "io.confluent.kafkarest.KafkaRestResourceExtension"),
        ] {
            config.set(name, value).unwrap_or_else(|error| panic!("{name}: {error}"));
        }
        assert_eq!((config.http.port, config.advertised[0].port), (18082, 443));
        assert_eq!(config.client.bootstrap_servers, ["a:9092", "b:9092"]);
        assert_eq!((config.client.client_id.as_str(), config.response_min_bytes), ("rest", Some(1)));
        assert_eq!(config.consumer().unwrap().fetch_max_bytes, 2 << 20);
        assert_eq!(config.consumer().unwrap().max_poll_interval, Duration::from_secs(60));
        assert_eq!((config.instance_timeout, config.request_timeout.as_millis()), (Duration::from_secs(1), 500));
        assert!(config.producer().is_ok());
        let shown = format!("{config:?}");
        assert!(shown.contains("schema.registry.basic.auth.user.info") && !shown.contains("u:p"), "{shown}");
    }

    #[test]
    fn what_cannot_be_served_is_refused() {
        let mut config = RestConfig::default();
        for (name, value, cause) in [
            ("kafka.rest.resource.extension.class", "com.example.Guard", "trusted networks"),
            ("api.endpoints.blocklist", "api.v3.acls.*", "trusted networks"),
            ("fetch.min.bytes", "-10", "must be at least -1"),
            ("schema.registry.basic.auth.credentials.source", "SASL_INHERIT", "URL, USER_INFO"),
            ("producer.linger", "5", "unknown property"),
            ("bootstrap.server", "a:9092", "unknown property"),
            ("consumer.request.max.byte", "1", "did you mean `consumer.request.max.bytes`?"),
            ("api.v3.produce.batch.maximum.entries", "51", "no more than 50"),
        ] {
            let error = config.set(name, value).unwrap_err().to_string();
            assert!(error.contains(cause), "{name}: {error}");
        }
        config.set("api.endpoints.blocklist", "").unwrap();
    }
}
