//! [`DynamicBrokerConfig`]: the broker properties that can change while the broker runs (KIP-226).
//!
//! ```text
//!   value of this broker  >  value of all brokers  >  file, environment, --set  >  Kafka's default
//! ```
//!
//! [`BrokerConfig`] has only properties that are read at startup. [`TopicConfig`](crate::config::TopicConfig) has the
//! defaults of topics, which are dynamic, too.

use crate::config::broker;
use crate::config::broker_config::BrokerConfig;
use crate::config::layers::Layers;
use crate::config::of_listener;
use crate::config::reader::Reader;
use crate::config::row::{ConfigType, Row, Scope};
use crate::config::settings::{Origin, Settings, has_reference};
use crate::config::stored::{is_malformed, refusal};
use crate::image::ConfigsImage;

/// The connection limits of single hosts.
pub(super) const OVERRIDES: &str = "max.connections.per.ip.overrides";

/// The properties that define the listeners.
pub(super) const LISTENER_LISTS: [&str; 2] = ["listeners", "listener.security.protocol.map"];

/// Properties that are dynamic in Kafka, but that Ottla reads at startup only.
pub(crate) const AT_THE_START: [(&str, &str); 5] = [
    (
        "config.providers",
        "providers read files and environment variables, so it can be set only in the properties file",
    ),
    ("listeners", "sockets are opened only at startup; set it in the properties file and restart the broker"),
    (
        "listener.security.protocol.map",
        "sockets are opened only at startup; set it in the properties file and restart the broker",
    ),
    (
        "num.network.threads",
        "threads are created only at startup; set it in the properties file and restart the broker",
    ),
    (
        "sasl.kerberos.kinit.cmd",
        "it specifies a program that the broker runs, so it can be set only in the properties file",
    ),
];

/// Why a property that is dynamic in Kafka cannot change here.
pub(crate) fn only_at_the_start(name: &str) -> Option<&'static str> {
    AT_THE_START.into_iter().find(|(key, _)| *key == name).map(|(_, why)| why)
}

/// Whether a change of the property takes effect while the broker runs.
pub(crate) fn is_dynamic(row: &Row) -> bool {
    row.scope != Scope::ReadOnly && only_at_the_start(row.name).is_none()
}

/// The dynamic configuration of this broker. Times are in milliseconds and sizes in bytes, as the names say.
#[derive(Debug, Clone, PartialEq)]
pub struct DynamicBrokerConfig {
    /// `cordoned.log.dirs`: log directories that get no new replicas.
    pub cordoned_log_dirs: Vec<String>,
    /// `errors.deadletterqueue.auto.create.topics.enable`.
    pub dead_letter_auto_create_topics: bool,
    /// `errors.deadletterqueue.topic.name.prefix`.
    pub dead_letter_topic_prefix: String,
    /// `max.connections`.
    pub max_connections: u32,
    /// `max.connections.per.ip`.
    pub max_connections_per_ip: u32,
    /// `max.connections.per.ip.overrides`: limits by host name or address.
    pub max_connections_per_ip_overrides: Vec<(String, u32)>,
    /// `max.connection.creation.rate`: new connections per second.
    pub max_connection_creation_rate: u32,
    /// `num.recovery.threads.per.data.dir`; applies at the next start.
    pub num_recovery_threads_per_data_dir: usize,
    /// `num.replica.fetchers`.
    pub num_replica_fetchers: usize,
    /// `replica.alter.log.dirs.io.max.bytes.per.second`, for all moves together; `None` for no limit.
    pub alter_log_dirs_max_bytes_per_second: Option<i64>,
    /// `leader.replication.throttled.rate`, of all throttled followers together; `None` for no limit.
    pub leader_replication_throttled_rate: Option<i64>,
    /// `follower.replication.throttled.rate`, of all throttled replicas together; `None` for no limit.
    pub follower_replication_throttled_rate: Option<i64>,
    /// `remote.fetch.max.wait.ms`.
    pub remote_fetch_max_wait_ms: u64,
    /// `remote.list.offsets.request.timeout.ms`.
    pub remote_list_offsets_request_timeout_ms: u64,
    /// `remote.log.index.file.cache.total.size.bytes`.
    pub remote_log_index_file_cache_total_size_bytes: u64,
    /// `remote.log.manager.copier.thread.pool.size`: segments that are copied at the same time.
    pub remote_log_manager_copier_thread_pool_size: usize,
    /// `remote.log.manager.expiration.thread.pool.size`: partitions whose remote segments are deleted at the same time.
    pub remote_log_manager_expiration_thread_pool_size: usize,
    /// `remote.log.manager.copy.max.bytes.per.second`.
    pub remote_log_manager_copy_max_bytes_per_second: u64,
    /// `remote.log.manager.fetch.max.bytes.per.second`.
    pub remote_log_manager_fetch_max_bytes_per_second: u64,
    /// `remote.log.reader.threads`: reads from remote storage at the same time.
    pub remote_log_reader_threads: usize,
    /// `follower.fetch.last.tiered.offset.enable` (KIP-1023).
    pub follower_fetch_last_tiered_offset_enable: bool,
    /// `producer.id.expiration.ms`.
    pub producer_id_expiration_ms: i64,
    /// `transaction.partition.verification.enable`.
    pub transaction_partition_verification_enable: bool,
    /// `log.cleaner.threads`.
    pub log_cleaner_threads: usize,
    /// `log.cleaner.backoff.ms`.
    pub log_cleaner_backoff_ms: i64,
    /// `log.cleaner.dedupe.buffer.size`.
    pub log_cleaner_dedupe_buffer_size: u64,
    /// `log.cleaner.io.buffer.size`.
    pub log_cleaner_io_buffer_size: usize,
    /// `log.cleaner.io.buffer.load.factor`.
    pub log_cleaner_io_buffer_load_factor: f64,
    /// `log.cleaner.io.max.bytes.per.second`.
    pub log_cleaner_io_max_bytes_per_second: f64,
}

impl DynamicBrokerConfig {
    /// Computes the configuration from the broker's settings and the stored configs. Ignores invalid stored values, and
    /// properties that are read at startup only.
    #[must_use]
    pub fn resolve(broker: &BrokerConfig, configs: &ConfigsImage) -> Self {
        let settings = in_effect(broker, &Layers::of_broker(broker, configs));
        Self::read(&Reader::quiet(&settings), broker)
    }

    pub(crate) fn read(reader: &Reader<'_>, broker: &BrokerConfig) -> Self {
        let overrides = reader.text(OVERRIDES).unwrap_or_default();
        Self {
            cordoned_log_dirs: cordoned(&broker.log_dirs, &reader.list("cordoned.log.dirs")),
            dead_letter_auto_create_topics: reader.boolean("errors.deadletterqueue.auto.create.topics.enable"),
            dead_letter_topic_prefix: reader.text("errors.deadletterqueue.topic.name.prefix").unwrap_or_default(),
            max_connections: reader.number("max.connections"),
            max_connections_per_ip: reader.number("max.connections.per.ip"),
            max_connections_per_ip_overrides: parse_overrides(&overrides).unwrap_or_default(),
            max_connection_creation_rate: reader.number("max.connection.creation.rate"),
            num_recovery_threads_per_data_dir: reader.number("num.recovery.threads.per.data.dir"),
            num_replica_fetchers: reader.number("num.replica.fetchers"),
            alter_log_dirs_max_bytes_per_second: reader
                .dynamic_number("replica.alter.log.dirs.io.max.bytes.per.second"),
            leader_replication_throttled_rate: reader.dynamic_number("leader.replication.throttled.rate"),
            follower_replication_throttled_rate: reader.dynamic_number("follower.replication.throttled.rate"),
            remote_fetch_max_wait_ms: reader.number("remote.fetch.max.wait.ms"),
            remote_list_offsets_request_timeout_ms: reader.number("remote.list.offsets.request.timeout.ms"),
            remote_log_index_file_cache_total_size_bytes: reader.number("remote.log.index.file.cache.total.size.bytes"),
            remote_log_manager_copier_thread_pool_size: reader.number("remote.log.manager.copier.thread.pool.size"),
            remote_log_manager_expiration_thread_pool_size: reader
                .number("remote.log.manager.expiration.thread.pool.size"),
            remote_log_manager_copy_max_bytes_per_second: reader.number("remote.log.manager.copy.max.bytes.per.second"),
            remote_log_manager_fetch_max_bytes_per_second: reader
                .number("remote.log.manager.fetch.max.bytes.per.second"),
            remote_log_reader_threads: reader.number("remote.log.reader.threads"),
            follower_fetch_last_tiered_offset_enable: reader.boolean("follower.fetch.last.tiered.offset.enable"),
            producer_id_expiration_ms: reader.number("producer.id.expiration.ms"),
            transaction_partition_verification_enable: reader.boolean("transaction.partition.verification.enable"),
            log_cleaner_threads: reader.number("log.cleaner.threads"),
            log_cleaner_backoff_ms: reader.number("log.cleaner.backoff.ms"),
            log_cleaner_dedupe_buffer_size: reader.number("log.cleaner.dedupe.buffer.size"),
            log_cleaner_io_buffer_size: reader.number("log.cleaner.io.buffer.size"),
            log_cleaner_io_buffer_load_factor: reader.double("log.cleaner.io.buffer.load.factor"),
            log_cleaner_io_max_bytes_per_second: reader.double("log.cleaner.io.max.bytes.per.second"),
        }
    }
}

/// Overlays the settings with the stored dynamic values; on a controller-only node, with those of TLS and SASL and the
/// connection limits.
#[must_use]
pub fn in_effect(broker: &BrokerConfig, layers: &Layers<'_>) -> Settings {
    let mut settings = Settings::clone(&broker.settings);
    for value in stored_values(broker, layers).filter(|value| value.ignored_because.is_none()) {
        settings.insert(value.name, value.text, Origin::Dynamic { broker: value.broker });
    }
    settings
}

/// A dynamic value that is meant for a node.
#[derive(Debug, Clone, Copy)]
pub(super) struct StoredValue<'a> {
    pub(super) name: &'a str,
    pub(super) text: &'a str,
    pub(super) row: &'static Row,
    /// `None` for a cluster-wide value.
    pub(super) broker: Option<i32>,
    pub(super) ignored_because: Option<&'static str>,
}

/// The dynamic values of a node, weakest first. As in Kafka, a cluster-wide value of TLS or SASL is meant for no node.
pub(super) fn stored_values<'a>(broker: &BrokerConfig, layers: &Layers<'a>) -> impl Iterator<Item = StoredValue<'a>> {
    let has_providers = broker.settings.get("config.providers").is_some()
        || layers.dynamic().any(|(_, values)| values.contains_key("config.providers"));
    let is_broker = broker.roles.broker;
    let all = layers.dynamic().flat_map(|(id, values)| values.iter().map(move |(name, text)| (id, name, text)));
    all.filter_map(move |(id, name, text)| {
        let row = broker::dynamic_row(name).or_else(|| of_listener::row(name))?;
        let is_secure = of_listener::is_secure(row.name);
        let is_for_node = match id {
            None if is_secure || LISTENER_LISTS.contains(&row.name) => false,
            _ => is_broker || is_secure || name.starts_with("max.connection"),
        };
        // Kafka may have stored a reference, whose text must not become a password.
        let ignored_because = if has_providers && has_reference(text) {
            Some("it refers to a config provider, which Ottla does not resolve in dynamic values")
        } else if row.kind == ConfigType::Class && (row.parse(text).is_err() || refusal(row, text).is_some()) {
            Some("Ottla cannot load a Java class")
        } else if row.parse(text).is_err() || is_malformed(row, text) {
            Some("the value is invalid")
        } else if is_secure && refusal(row, text).is_some() {
            refusal(row, text)
        } else {
            (!is_dynamic(row)).then_some("Ottla reads it only from the properties file")
        };
        is_for_node.then_some(StoredValue { name, text, row, broker: id, ignored_because })
    })
}

/// `ottla.log.scrub.interval.ms`; `None` if `ottla.log.scrub.enable` is false.
#[doc(hidden)]
#[must_use]
pub fn scrub_interval_ms(settings: &Settings) -> Option<i64> {
    let reader = Reader::quiet(settings);
    reader.boolean("ottla.log.scrub.enable").then(|| reader.number("ottla.log.scrub.interval.ms"))
}

/// First metadata.version with cordoned log directories (4.3-IV0).
#[doc(hidden)]
pub const CORDONED_SINCE: i16 = 30;

/// The log directories in `cordoned.log.dirs`; `*` means all of them (KIP-1066).
fn cordoned(log_dirs: &[String], named: &[String]) -> Vec<String> {
    let is_named = |path: &&String| named.iter().any(|name| name == "*" || names_log_dir(name, path));
    log_dirs.iter().filter(is_named).cloned().collect()
}

/// Whether a path names an entry of `log.dirs`. Clients know a relative entry only by its absolute path.
pub(crate) fn names_log_dir(path: &str, log_dir: &str) -> bool {
    let absolute = |path: &str| std::path::absolute(path).unwrap_or_else(|_| path.into());
    absolute(path) == absolute(log_dir)
}

/// Parses `max.connections.per.ip.overrides`. The limit follows the last colon, so IPv6 addresses need no brackets, as
/// in Kafka (`AbstractKafkaConfig.getMap`). A negative limit blocks the host, like 0.
pub(crate) fn parse_overrides(text: &str) -> Result<Vec<(String, u32)>, String> {
    let mut overrides = Vec::new();
    for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
        let parsed = item.rsplit_once(':').and_then(|(host, limit)| {
            let limit = limit.trim().parse::<i32>().ok()?.max(0).unsigned_abs();
            Some((host.trim().to_owned(), limit)).filter(|(host, _)| !host.is_empty())
        });
        overrides.push(parsed.ok_or_else(|| format!("`{item}` is not host:limit, such as 127.0.0.1:20"))?);
    }
    Ok(overrides)
}

#[cfg(test)]
#[path = "dynamic_tests.rs"]
mod tests;
