//! The clients of connectors: the worker's properties, then those with the prefix `producer.`, `consumer.` or `admin.`,
//! then the connector's own with `producer.override.`, `consumer.override.` or `admin.override.`.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_client::config::{Acks, ConfigError, OffsetReset};
use ottla_client::{ClientConfig, ConsumerConfig, ProducerConfig};
use ottla_connect_api::HistoryTopic;
use ottla_connect_api::config::Config;

use super::WorkerConfig;
use crate::runtime::definitions::OFFSETS_TOPIC;
use crate::runtime::state::Unit;

/// The prefixes of a connector's own client properties.
pub(crate) const OVERRIDES: [&str; 3] = ["producer.override.", "consumer.override.", "admin.override."];

/// How long records wait for brokers unless a property says it: as long as Kafka's clients can.
const PATIENCE: Duration = Duration::from_millis(2_147_483_647);

/// The size of a batch unless a property says it. Requests of small batches cost connectors most of their time.
const BATCH_SIZE: usize = 256 << 10;

/// Most requests of `max.request.size` that the default of `buffer.memory` has room for. A task that is faster than its
/// brokers fills the whole buffer.
const BUFFERED_REQUESTS: usize = 8;

/// Brokers allow transactions of this length by default (`transaction.max.timeout.ms`).
const MAX_TRANSACTION_TIMEOUT: Duration = Duration::from_secs(900);

/// The largest consumer group of a connector has its name behind this.
const GROUP_PREFIX: &str = "connect-";

/// The consumer group of a sink connector.
pub(crate) fn group_of(name: &str, connector: &Config) -> String {
    let own = connector.0.get("consumer.override.group.id");
    own.cloned().unwrap_or_else(|| format!("{GROUP_PREFIX}{name}"))
}

impl WorkerConfig {
    /// The producer of a source task, or of a dead letter queue.
    pub(crate) fn producer(&self, connector: &Config, client_id: &str) -> Result<ProducerConfig, ConfigError> {
        let mut config = ProducerConfig {
            client: self.client.clone(),
            acks: Acks::All,
            batch_size: BATCH_SIZE,
            delivery_timeout: PATIENCE,
            max_block: PATIENCE,
            ..ProducerConfig::default()
        };
        config.set("client.id", client_id)?;
        for properties in [&self.producer, &connector.below("producer.override.")] {
            apply(properties, |name, value| config.set(name, value))?;
        }
        if !config.explicit.contains("buffer.memory") {
            config.buffer_memory = config.buffer_memory.min(config.max_request_size.saturating_mul(BUFFERED_REQUESTS));
        }
        Ok(config)
    }

    /// The producer of a source task whose records and offsets are written in transactions. `interval` is the time
    /// between two commits, if they depend on time.
    pub(crate) fn transactional_producer(
        &self,
        connector: &Config,
        unit: &Unit,
        interval: Option<Duration>,
    ) -> Result<ProducerConfig, ConfigError> {
        let mut config = self.producer(connector, &format!("connector-producer-{unit}"))?;
        config.set("enable.idempotence", "true")?;
        config.set("transactional.id", &self.transactional_id(unit))?;
        if let Some(interval) = interval.filter(|_| !config.explicit.contains("transaction.timeout.ms")) {
            let timeout = (interval + config.transaction_timeout).min(MAX_TRANSACTION_TIMEOUT);
            config.transaction_timeout = timeout.max(config.transaction_timeout);
        }
        Ok(config)
    }

    /// The `transactional.id` of a source task, as Kafka's workers name it.
    pub(crate) fn transactional_id(&self, unit: &Unit) -> String {
        format!("{}-{unit}", self.group_id)
    }

    /// The topic with the offsets of a source connector, if they are not in the worker's own topic. The topic is in the
    /// cluster of the connector's producers.
    pub(crate) fn own_offsets_topic(&self, connector: &Config) -> Result<Option<String>, ConfigError> {
        let named = connector.0.get(OFFSETS_TOPIC.name).map(|name| name.trim()).filter(|name| !name.is_empty());
        if self.offset_topic.name.is_empty() || (named.is_none() && !self.is_exactly_once) {
            return Ok(None);
        }
        let topic = named.unwrap_or(&self.offset_topic.name);
        let servers = |config: &ClientConfig| config.bootstrap_servers.iter().cloned().collect::<BTreeSet<_>>();
        let is_elsewhere = servers(&self.producer(connector, "")?.client) != servers(&self.client);
        Ok((is_elsewhere || topic != self.offset_topic.name).then(|| topic.to_owned()))
    }

    /// Whether the tasks of a sink are static members of their group (KIP-345).
    pub(crate) fn has_static_consumers(&self, connector: &Config) -> bool {
        [&self.consumer, &connector.below("consumer.override.")].iter().any(|of| of.0.contains_key("group.instance.id"))
    }

    /// The consumer of a sink task.
    pub(crate) fn consumer(
        &self,
        name: &str,
        connector: &Config,
        client_id: &str,
    ) -> Result<ConsumerConfig, ConfigError> {
        let mut config = ConsumerConfig {
            client: self.client.clone(),
            auto_offset_reset: OffsetReset::Earliest,
            // In the target system, an aborted record would look valid.
            isolation_level: ottla_client::config::IsolationLevel::ReadCommitted,
            ..ConsumerConfig::default()
        };
        config.set("client.id", client_id)?;
        if self.is_embedded {
            // After a crash of the node, a sink waits until the session of its previous consumer has expired.
            config.session_timeout = self.session_timeout;
        }
        for properties in [&self.consumer, &connector.below("consumer.override.")] {
            apply(properties, |name, value| config.set(name, value))?;
        }
        config.set("group.id", &group_of(name, connector))?;
        // The task commits what it has written.
        config.enable_auto_commit = false;
        Ok(config)
    }

    /// The clients of a topic that a connector keeps for itself. The worker's properties are for its own cluster alone.
    pub(crate) fn of_history(
        &self,
        connector: &str,
        topic: &HistoryTopic,
    ) -> Result<(ProducerConfig, ConsumerConfig), ConfigError> {
        let is_own = topic.producer.0.is_empty();
        let client = if is_own { self.client.clone() } else { ClientConfig::default() };
        let mut producer = ProducerConfig { client: client.clone(), acks: Acks::All, ..ProducerConfig::default() };
        let mut consumer =
            ConsumerConfig { client, auto_offset_reset: OffsetReset::Earliest, ..ConsumerConfig::default() };
        let client_id = format!("{connector}-history");
        producer.set("client.id", &client_id)?;
        producer.set("linger.ms", "0")?;
        consumer.set("client.id", &client_id)?;
        apply(if is_own { &self.producer } else { &topic.producer }, |name, value| producer.set(name, value))?;
        apply(if is_own { &self.consumer } else { &topic.consumer }, |name, value| consumer.set(name, value))?;
        (consumer.enable_auto_commit, consumer.group_id) = (false, None);
        Ok((producer, consumer))
    }

    /// The admin client of a connector.
    pub(crate) fn admin(&self, connector: &Config) -> Result<ClientConfig, ConfigError> {
        let mut config = self.client.clone();
        for properties in [&self.admin, &connector.below("admin.override.")] {
            apply(properties, |name, value| config.set(name, value))?;
        }
        Ok(config)
    }
}

/// Sets properties. Kafka's clients ignore unknown ones.
fn apply(properties: &Config, mut set: impl FnMut(&str, &str) -> Result<(), ConfigError>) -> Result<(), ConfigError> {
    for (name, value) in &properties.0 {
        match set(name, value) {
            Err(error @ ConfigError::Unknown { .. }) => tracing::warn!("ignored a connector property: {error}"),
            outcome => outcome?,
        }
    }
    Ok(())
}
