//! Client properties with Kafka's names and defaults, typed. One row per property defines the field, its default and
//! its parser. Times and sizes are long, also where Kafka's are int: earlier versions take larger values, too.
//!
//! ```
//! use ottla_client::ProducerConfig;
//! let mut config = ProducerConfig::default();
//! config.set("bootstrap.servers", "localhost:9092").unwrap();
//! config.set("compression.type", "zstd").unwrap();
//! assert!(config.set("linger", "5").is_err());
//! ```

mod librdkafka;
mod property;
#[doc(hidden)]
pub mod providers;
mod security;
mod servers;
mod unserved;

use std::collections::BTreeSet;
use std::str::FromStr;
use std::time::Duration;

pub use ottla_config::ConfigError;
use ottla_config::typed::{list, millis, optional};
use ottla_config::{Rule, Valid, Value, properties};
use ottla_protocol::compression::Compression;

use crate::consumer::Assignor;
use property::settable;
pub use security::{SecurityConfig, TlsConfig};

/// When the producer considers a record as written (`acks`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acks {
    /// At once. The broker sends no response, so offsets are unknown (-1) and errors are not reported.
    None,
    /// When the leader has appended it.
    Leader,
    /// When all in-sync replicas have it.
    All,
}

impl Acks {
    /// The value in requests.
    #[must_use]
    pub fn code(self) -> i16 {
        match self {
            Self::None => 0,
            Self::Leader => 1,
            Self::All => -1,
        }
    }
}

/// Where a consumer begins in a partition without a valid committed offset (`auto.offset.reset`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetReset {
    /// At the log start offset.
    Earliest,
    /// At the end: it reads only later records.
    Latest,
    /// Poll returns an error.
    None,
}

/// How the members of a group agree on partitions (`group.protocol`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupProtocol {
    /// A member assigns the partitions. All members stop for it, unless the assignor is cooperative.
    Classic,
    /// The group coordinator assigns the partitions, and each member moves on its own (KIP-848). Needs Kafka 4.0 or
    /// Ottla.
    Consumer,
}

/// Which transactional records a consumer returns (`isolation.level`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IsolationLevel {
    /// All records up to the high watermark.
    ReadUncommitted,
    /// Records up to the last stable offset, without those of aborted transactions.
    ReadCommitted,
}

impl IsolationLevel {
    /// The value in requests.
    #[must_use]
    pub fn code(self) -> i8 {
        match self {
            Self::ReadUncommitted => 0,
            Self::ReadCommitted => 1,
        }
    }
}

/// How a producer chooses the partition of a record. The names are librdkafka's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Partitioner {
    /// Ignores the key.
    Random,
    /// CRC32 of the key. A null key counts as an empty one.
    Consistent,
    /// CRC32 of the key, and any partition for a null or empty key. This is the default of librdkafka.
    ConsistentRandom,
    /// Murmur2 of the key. A null key counts as an empty one.
    Murmur2,
    /// Murmur2 of the key, and any partition for a null key. This is the default, as in the Java client.
    Murmur2Random,
    /// FNV-1a of the key. A null key counts as an empty one.
    Fnv1a,
    /// FNV-1a of the key, and any partition for a null key.
    Fnv1aRandom,
}

macro_rules! words {
    ($Type:ty: $($text:literal => $value:ident),*) => {
        impl FromStr for $Type {
            type Err = &'static str;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                match text { $($text => Ok(Self::$value),)* _ => Err("unknown value") }
            }
        }
    };
}
words!(Acks: "0" => None, "1" => Leader, "all" => All, "-1" => All);
words!(OffsetReset: "earliest" => Earliest, "latest" => Latest, "none" => None);
words!(Partitioner: "random" => Random, "consistent" => Consistent, "consistent_random" => ConsistentRandom,
    "murmur2" => Murmur2, "murmur2_random" => Murmur2Random, "fnv1a" => Fnv1a, "fnv1a_random" => Fnv1aRandom);
words!(GroupProtocol: "classic" => Classic, "consumer" => Consumer);
words!(IsolationLevel: "read_uncommitted" => ReadUncommitted, "read_committed" => ReadCommitted);

/// A list of servers. Elements without text do not count, such as one behind a comma at the end.
const SERVERS: Valid = Valid::Rule(&Rule {
    words: "not empty",
    check: |_, value| match value {
        Value::List(servers) if servers.iter().all(String::is_empty) => Some("List must be non-empty".to_owned()),
        _ => None,
    },
});

fn codec(text: &str) -> Result<Compression, &'static str> {
    Compression::from_name(text).ok_or("unknown codec")
}

fn assignors(text: &str) -> Result<Vec<Assignor>, &'static str> {
    let all: Option<Vec<Assignor>> = text.split(',').map(|name| Assignor::from_name(name.trim())).collect();
    all.ok_or("expected range, roundrobin, cooperative-sticky, or the corresponding Kafka class names")
}

properties! {
    /// Properties of all clients.
    pub struct ClientConfig {
        /// The properties that [`Self::set`] passes on.
        pub security: SecurityConfig = SecurityConfig::default(),
        /// Names of the properties that [`Self::set`] has set. Other properties may adapt to them.
        #[doc(hidden)]
        pub explicit: BTreeSet<&'static str> = BTreeSet::new(),
    }
    "bootstrap.servers": List = "localhost:9092" where SERVERS, High => bootstrap_servers: Vec<String> as list,
        "Brokers for the initial connection, as `host:port`. The client discovers the other brokers from them.";
    "client.id": String = "ottla-client", Medium => client_id: String,
        "Identifies this client in broker logs, metrics and quotas.";
    "request.timeout.ms": Long = "30000" where AtLeast(0), Medium => request_timeout: Duration as millis,
        "Timeout for a single request.";
    "default.api.timeout.ms": Long = "60000" where AtLeast(0), Medium => default_api_timeout: Duration as millis,
        "Timeout for an operation, including all retries.";
    "socket.connection.setup.timeout.ms": Long = "10000" where AtLeast(0), Medium => connection_setup_timeout: Duration as millis,
        "Timeout for connecting to a broker, across all addresses that its host name resolves to.";
    "connections.max.idle.ms": Long = "540000" where AtLeast(0), Medium => connections_max_idle: Duration as millis,
        "Time after which the client closes an idle connection. 0 keeps it open.";
    "metadata.max.age.ms": Long = "300000" where AtLeast(0), Low => metadata_max_age: Duration as millis,
        "The client refreshes metadata after this time.";
    "metadata.cluster.check.enable": Boolean = "true", Low => metadata_cluster_check: bool,
        "Whether the client verifies that each connection leads to the expected broker (KIP-1242). As with the Java client, the cluster at `bootstrap.servers` is accepted if no known broker remains; Ottla logs `cluster_changed`. Disable it for a proxy that changes node or cluster IDs.";
    "retry.backoff.ms": Long = "100" where AtLeast(0), Low => retry_backoff: Duration as millis,
        "Initial backoff before a retry.";
    "retry.backoff.max.ms": Long = "1000" where AtLeast(0), Low => retry_backoff_max: Duration as millis,
        "Maximum backoff before a retry.";
    "receive.message.max.bytes": Long = "100000000" where AtLeast(0), Medium => receive_message_max_bytes: usize,
        "Maximum response size. The connection is closed if a response exceeds it. (A librdkafka property; the Java client has no limit.)";
    "client.rack": String = "", Low => client_rack: String,
        "The rack of this client. It fetches from a replica in the same rack if the brokers allow it (KIP-392).";
}
settable!(ClientConfig with security: SecurityConfig);

properties! {
    /// Properties of a [`crate::Producer`].
    pub struct ProducerConfig {
        /// How keys map to partitions.
        pub partitioner: Partitioner = Partitioner::Murmur2Random,
        /// The properties that [`Self::set`] passes on.
        pub client: ClientConfig = ClientConfig::default(),
        /// Names of the properties that [`Self::set`] has set. Other properties may adapt to them.
        #[doc(hidden)]
        pub explicit: BTreeSet<&'static str> = BTreeSet::new(),
    }
    "acks": String = "all" where ExactlyOneOf(&["all", "-1", "0", "1"]), Low => acks: Acks,
        "Acknowledgments required before a record is considered written.";
    "enable.idempotence": Boolean = "true", Low => enable_idempotence: bool,
        "Whether the producer prevents retries from duplicating or reordering records. Disabled by default if `acks`, `retries` or `max.in.flight.requests.per.connection` has a conflicting value.";
    "linger.ms": Long = "5" where AtLeast(0), Medium => linger: Duration as millis,
        "How long a batch that is not full waits for more records.";
    "batch.size": Long = "16384" where AtLeast(0), Medium => batch_size: usize,
        "A batch is sent when it reaches this size in bytes, before compression.";
    "buffer.memory": Long = "33554432" where AtLeast(0), High => buffer_memory: usize,
        "Memory for records awaiting delivery, in bytes. `send` waits when it is exhausted.";
    "max.request.size": Long = "1048576" where AtLeast(0), Medium => max_request_size: usize,
        "Maximum size of a request or a record.";
    "max.in.flight.requests.per.connection": Long = "5" where AtLeast(1), Low => max_in_flight: usize,
        "Maximum number of unacknowledged produce requests per broker.";
    "retries": Long = "2147483647" where AtLeast(0), High => retries: u32,
        "Maximum number of retries per batch. Prefer `delivery.timeout.ms` to limit retries.";
    "delivery.timeout.ms": Long = "120000" where AtLeast(0), Medium => delivery_timeout: Duration as millis,
        "Maximum time from `send` until success or failure is reported. Must be at least `linger.ms` + `request.timeout.ms`; the default is raised to that sum if necessary.";
    "max.block.ms": Long = "60000" where AtLeast(0), Medium => max_block: Duration as millis,
        "How long `send` waits for metadata and for buffer memory.";
    "transactional.id": String = none, Low => transactional_id: Option<String> as optional,
        "Transactional ID of this producer. A new producer with the same ID fences the previous one.";
    "transaction.timeout.ms": Long = "60000" where AtLeast(0), Low => transaction_timeout: Duration as millis,
        "The coordinator aborts a transaction after this time.";
    "compression.type": String = "none" where ExactlyOneOf(&["none", "gzip", "snappy", "lz4", "zstd"]), High => compression: Compression as codec,
        "Compression codec for batches.";
}
settable!(ProducerConfig with client: ClientConfig);

properties! {
    /// Properties of a [`crate::Consumer`].
    pub struct ConsumerConfig {
        /// The properties that [`Self::set`] passes on.
        pub client: ClientConfig = ClientConfig::default(),
        /// Names of the properties that [`Self::set`] has set. Other properties may adapt to them.
        #[doc(hidden)]
        pub explicit: BTreeSet<&'static str> = BTreeSet::new(),
    }
    "group.id": String = none, High => group_id: Option<String> as optional,
        "The consumer group. Optional if partitions are assigned manually.";
    "group.protocol": String = "classic" where OneOf(&["classic", "consumer"]), High => group_protocol: GroupProtocol,
        "The group protocol. With `consumer`, timeouts and assignors are configured on the coordinator.";
    "group.remote.assignor": String = none, Medium => group_remote_assignor: Option<String> as optional,
        "Server-side assignor for `group.protocol=consumer`: `uniform`, `range` or another that the brokers support. By default, the coordinator chooses.";
    "group.instance.id": String = none, Medium => group_instance_id: Option<String> as optional,
        "An ID that persists across restarts and makes the consumer a static member (KIP-345).";
    "session.timeout.ms": Long = "45000" where AtLeast(0), High => session_timeout: Duration as millis,
        "The coordinator removes a member that sends no heartbeat for this long.";
    "heartbeat.interval.ms": Long = "3000" where AtLeast(0), High => heartbeat_interval: Duration as millis,
        "Time between heartbeats.";
    "max.poll.interval.ms": Long = "300000" where AtLeast(1), Medium => max_poll_interval: Duration as millis,
        "Maximum time between polls before the consumer leaves its group.";
    "max.poll.records": Long = "500" where AtLeast(1), Medium => max_poll_records: usize,
        "Maximum number of records returned by one poll.";
    "partition.assignment.strategy": List = "range,cooperative-sticky" where NotEmpty, Medium => assignors: Vec<Assignor> as assignors,
        "Assignors in order of preference: `range`, `roundrobin`, `cooperative-sticky`, or the corresponding Kafka class names.";
    "fetch.min.bytes": Int = "1" where AtLeast(0), High => fetch_min_bytes: i32,
        "Minimum number of bytes that a fetch waits for.";
    "fetch.max.wait.ms": Long = "500" where AtLeast(0), Low => fetch_max_wait: Duration as millis,
        "How long the broker waits for `fetch.min.bytes`.";
    "fetch.max.bytes": Int = "52428800" where AtLeast(0), Medium => fetch_max_bytes: i32,
        "Maximum bytes per fetch. At least one complete batch is always returned.";
    "max.partition.fetch.bytes": Int = "1048576" where AtLeast(0), High => max_partition_fetch_bytes: i32,
        "Maximum bytes per partition in a fetch. A fetch always returns at least one complete batch.";
    "auto.offset.reset": String = "latest" where ExactlyOneOf(&["earliest", "latest", "none"]), Medium => auto_offset_reset: OffsetReset,
        "Where to start if there is no valid committed offset.";
    "enable.auto.commit": Boolean = "true", Medium => enable_auto_commit: bool,
        "Whether positions are committed while polling and when closing.";
    "auto.commit.interval.ms": Long = "5000" where AtLeast(0), Low => auto_commit_interval: Duration as millis,
        "Time between automatic commits.";
    "isolation.level": String = "read_uncommitted" where ExactlyOneOf(&["read_committed", "read_uncommitted"]), Medium => isolation_level: IsolationLevel,
        "Which transactional records are returned.";
    "check.crcs": Boolean = "true", Low => check_crcs: bool,
        "Whether to verify the checksums of record batches.";
    "allow.auto.create.topics": Boolean = "true", Medium => allow_auto_create_topics: bool,
        "Whether the broker may create a missing topic that this consumer subscribes to.";
    "max.decompressed.batch.bytes": Long = "268435456" where AtLeast(0), Low => max_decompressed_batch_bytes: usize,
        "Maximum size of a decompressed batch. A larger batch is treated as corrupt. (Specific to Ottla.)";
}
settable!(ConsumerConfig with client: ClientConfig);

impl ConsumerConfig {
    /// Checks that no property was set that has no effect with the `group.protocol`, as Kafka's consumer does.
    ///
    /// # Errors
    /// Names the first such property.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let (protocol, others): (_, &[&str]) = match self.group_protocol {
            GroupProtocol::Classic => ("classic", &["group.remote.assignor"]),
            GroupProtocol::Consumer => {
                ("consumer", &["partition.assignment.strategy", "heartbeat.interval.ms", "session.timeout.ms"])
            }
        };
        match others.iter().find(|name| self.explicit.contains(*name)) {
            Some(name) => Err(ConfigError::Conflict(format!("{name} cannot be set with group.protocol={protocol}"))),
            None => Ok(()),
        }
    }
}

impl ProducerConfig {
    /// Checks properties that depend on each other.
    ///
    /// # Errors
    /// When properties that were set contradict each other, or a bound is zero.
    pub fn validate(&self) -> Result<(), ConfigError> {
        self.resolved().map(drop)
    }

    /// Adapts properties with default values to those that were set, as Kafka's producer does.
    ///
    /// # Errors
    /// As [`Self::validate`].
    pub(crate) fn resolved(&self) -> Result<Self, ConfigError> {
        let conflict = |text: &str| Err(ConfigError::Conflict(text.to_owned()));
        let mut config = self.clone();
        if self.max_in_flight == 0 || self.buffer_memory == 0 || self.max_request_size == 0 {
            return conflict(
                "max.in.flight.requests.per.connection, buffer.memory and max.request.size must be greater than 0",
            );
        }
        if !self.compression.is_available() {
            return conflict("compression.type=zstd requires the feature `zstd` or `zstd-rust` of `ottla-client`");
        }
        if let Some(obstacle) = self.obstacle_to_idempotence().filter(|_| self.enable_idempotence) {
            if self.explicit.contains("enable.idempotence") || self.transactional_id.is_some() {
                return conflict(obstacle);
            }
            config.enable_idempotence = false;
        }
        if self.transactional_id.is_some() && !self.enable_idempotence {
            return conflict("transactional.id requires enable.idempotence=true");
        }
        if self.explicit.contains(librdkafka::MESSAGE_TIMEOUT) {
            // librdkafka allows a message timeout below the request timeout.
            let left = self.delivery_timeout.saturating_sub(self.linger).max(Duration::from_millis(1));
            config.client.request_timeout = self.client.request_timeout.min(left);
        }
        let least = self.linger + config.client.request_timeout;
        if self.delivery_timeout < least {
            if self.delivery_timeout != Self::default().delivery_timeout
                || self.explicit.contains("delivery.timeout.ms")
            {
                return conflict("delivery.timeout.ms must be at least linger.ms + request.timeout.ms");
            }
            config.delivery_timeout = least;
        }
        Ok(config)
    }

    /// The error if idempotence is required.
    fn obstacle_to_idempotence(&self) -> Option<&'static str> {
        if self.acks != Acks::All {
            return Some("enable.idempotence=true requires acks=all; set acks=all or enable.idempotence=false");
        }
        if self.max_in_flight > 5 {
            return Some(
                "enable.idempotence=true allows at most 5 max.in.flight.requests.per.connection: brokers remember five batches",
            );
        }
        (self.retries == 0).then_some("enable.idempotence=true requires retries greater than 0")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn properties_have_kafkas_names_and_defaults() {
        let mut producer = ProducerConfig::default();
        assert_eq!(
            (producer.acks, producer.linger, producer.batch_size),
            (Acks::All, Duration::from_millis(5), 16_384)
        );
        producer.set("linger.ms", "20").expect("a number");
        producer.set("client.id", "me").expect("a property of every client");
        producer.set("bootstrap.servers", "a:1, b:2").expect("a list");
        assert_eq!(producer.linger, Duration::from_millis(20));
        assert_eq!(producer.client.bootstrap_servers, ["a:1", "b:2"]);
        let mut consumer = ConsumerConfig::default();
        consumer.set("partition.assignment.strategy", "cooperative-sticky").expect("an assignor");
        assert_eq!(consumer.assignors, [Assignor::CooperativeSticky]);
    }

    #[test]
    fn a_wrong_name_is_refused_with_the_nearest_one_and_a_wrong_value_with_what_is_expected() {
        let mut config = ProducerConfig::default();
        let unknown = config.set("compression.typ", "gzip").expect_err("no such property");
        assert_eq!(unknown.to_string(), "unknown property `compression.typ`; did you mean `compression.type`?");
        assert!(matches!(config.set("zzzzzzzz", "1"), Err(ConfigError::Unknown { nearest: None, .. })));
        let value = config.set("acks", "2").expect_err("no such acks");
        assert_eq!(value.to_string(), "Invalid value 2 for configuration acks: String must be one of: all, -1, 0, 1");
        assert!(config.set("linger.ms", "-1").is_err());
    }

    #[test]
    fn values_that_earlier_versions_take_are_valid() {
        let mut config = ConsumerConfig::default();
        config.set("bootstrap.servers", "a:1,, b:2,").expect("two servers");
        assert_eq!(config.client.bootstrap_servers, ["a:1", "b:2"]);
        assert!(config.set("bootstrap.servers", " , ").is_err());
        config.set("max.poll.interval.ms", "86400000000").expect("a thousand days");
        config.set("max.decompressed.batch.bytes", "4294967296").expect("a size");
        assert_eq!(config.max_poll_interval, Duration::from_secs(86_400_000));
    }

    #[test]
    fn properties_of_the_other_group_protocol_are_refused() {
        let mut config = ConsumerConfig::default();
        assert_eq!(config.group_protocol, GroupProtocol::Classic);
        config.set("session.timeout.ms", "6000").expect("a number");
        config.validate().expect("the classic protocol has it");
        config.set("group.protocol", "consumer").expect("a protocol");
        let refused = config.validate().expect_err("the coordinator has the timeout");
        assert_eq!(refused.to_string(), "session.timeout.ms cannot be set with group.protocol=consumer");
        let mut config = ConsumerConfig::default();
        config.set("group.remote.assignor", "range").expect("a name");
        assert!(config.validate().is_err());
    }

    #[test]
    fn idempotence_is_off_with_acks_1_unless_it_was_set() {
        let mut config = ProducerConfig::default();
        assert!(config.resolved().expect("Kafka's defaults fit each other").enable_idempotence);
        for (name, value) in [("acks", "1"), ("retries", "0"), ("max.in.flight.requests.per.connection", "6")] {
            let mut config = ProducerConfig::default();
            config.set(name, value).expect("a value");
            assert!(!config.resolved().expect("as in Kafka").enable_idempotence, "{name}");
            config.set("enable.idempotence", "true").expect("a value");
            assert!(config.validate().is_err(), "{name}");
        }
        config.acks = Acks::Leader;
        assert!(!config.resolved().expect("as in Kafka").enable_idempotence);
    }

    #[test]
    fn the_delivery_timeout_rises_with_the_request_timeout_unless_it_was_set() {
        let mut config = ProducerConfig::default();
        config.set("request.timeout.ms", "200000").expect("a value");
        assert_eq!(config.resolved().expect("as in Kafka").delivery_timeout, Duration::from_millis(200_005));
        config.set("delivery.timeout.ms", "120000").expect("a value");
        assert!(config.validate().is_err());
        let config = ProducerConfig { delivery_timeout: Duration::from_secs(1), ..ProducerConfig::default() };
        assert!(config.validate().is_err());
    }
}
