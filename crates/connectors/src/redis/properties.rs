//! The properties of the connectors, with the names of Redis's own.

use ottla_connect_api::config::ConfigType::{Boolean, Int, Long, Password, String as Text};
use ottla_connect_api::config::Importance::{High, Low, Medium};
use ottla_connect_api::config::Valid::{Any, AtLeast, Between, NotEmpty, OneOf};
use ottla_connect_api::config::{ConfigKey, Unserved, key, no_effect, refused};

pub(super) const URI: ConfigKey = key(
    "redis.uri",
    Text,
    Some(""),
    Any,
    Medium,
    "The server URI, such as redis://redis-1:6379/0, rediss://redis-1:6379 for TLS, or \
     redis-sentinel://sentinel-1:26379,sentinel-2:26379/0#mymaster for Sentinel.",
);
pub(super) const HOST: ConfigKey =
    key("redis.host", Text, Some(""), Any, High, "The hostname or IP address of the server, if redis.uri is not set.");
pub(super) const PORT: ConfigKey =
    key("redis.port", Int, Some("6379"), Between(1, 65_535), High, "The port of the server in redis.host.");
/// The properties with the address of the server.
pub(super) const SERVERS: &[(&str, &str)] = &[(HOST.name, PORT.name)];
pub(super) const USER: ConfigKey =
    key("redis.username", Text, Some(""), Any, Medium, "The username, if not the default user.");
pub(super) const PASSWORD: ConfigKey =
    key("redis.password", Password, Some(""), Any, Medium, "The password, if the server requires one.");
pub(super) const TIMEOUT: ConfigKey =
    key("redis.timeout", Long, Some("60"), AtLeast(1), Medium, "The command timeout, in seconds.");
pub(super) const TLS: ConfigKey =
    key("redis.tls", Boolean, Some("false"), Any, Medium, "Whether the connection is encrypted.");
pub(super) const INSECURE: ConfigKey = key(
    "redis.insecure",
    Boolean,
    Some("false"),
    Any,
    Medium,
    "Whether to skip verification of the server certificate.",
);
pub(super) const CA: ConfigKey = key(
    "redis.cacert",
    Text,
    Some(""),
    Any,
    Medium,
    "A PEM file with the certificates to trust instead of the system's certificates.",
);
pub(super) const KEY: ConfigKey =
    key("redis.key.file", Text, Some(""), Any, Medium, "A PEM file with the connector's private key.");
pub(super) const KEY_CERT: ConfigKey =
    key("redis.key.cert", Text, Some(""), Any, Medium, "A PEM file with the certificate chain for that key.");
pub(super) const KEY_PASSWORD: ConfigKey =
    key("redis.key.password", Password, Some(""), Any, Medium, "The password of the private key.");

/// The properties of all connectors, after others.
macro_rules! with_access {
    ($($key:expr),* $(,)?) => {
        &[$($key,)* URI, HOST, PORT, USER, PASSWORD, TIMEOUT, TLS, INSECURE, CA, KEY, KEY_CERT, KEY_PASSWORD]
    };
}

pub(super) const CLUSTER: ConfigKey = key(
    "redis.cluster",
    Boolean,
    Some("false"),
    Any,
    Medium,
    "Whether the server is a Redis Cluster node. The connector discovers the other nodes.",
);

pub(super) const TYPE: ConfigKey = key(
    "redis.type",
    Text,
    Some("STREAM"),
    OneOf(&["HASH", "JSON", "TIMESERIES", "STRING", "STREAM", "LIST", "SET", "ZSET"]),
    High,
    "The Redis data type that records are written as.",
);
pub(super) const KEYSPACE: ConfigKey = key(
    "redis.keyspace",
    Text,
    Some("${topic}"),
    Any,
    Medium,
    "The key for collection types, or the key prefix for other types. ${topic} is replaced with the topic name.",
);
pub(super) const SEPARATOR: ConfigKey =
    key("redis.separator", Text, Some(":"), Any, Medium, "The separator between the key prefix and the record key.");
pub(super) const TRANSACTIONS: ConfigKey = key(
    "redis.multiexec",
    Boolean,
    Some("false"),
    Any,
    Medium,
    "Whether each batch is written atomically (MULTI, EXEC). Supported only for collection types.",
);
pub(super) const REPLICAS: ConfigKey = key(
    "redis.wait.replicas",
    Int,
    Some("0"),
    Between(0, 1_000),
    Medium,
    "The number of replicas that must acknowledge records before their offsets are committed.",
);
pub(super) const REPLICAS_TIMEOUT: ConfigKey = key(
    "redis.wait.timeout",
    Long,
    Some("1000"),
    Between(1, 3_600_000),
    Medium,
    "Milliseconds to wait for the replicas before the records are written again.",
);
pub(super) const TTL: ConfigKey = key(
    "redis.key.ttl",
    Long,
    Some("-1"),
    AtLeast(-1),
    Medium,
    "The number of seconds after its last write at which a key expires; -1 disables expiration. A header with the same name takes precedence.",
);

/// The properties of `RedisSinkConnector`.
pub(super) const SINK: &[ConfigKey] =
    with_access![CLUSTER, TYPE, KEYSPACE, SEPARATOR, TTL, TRANSACTIONS, REPLICAS, REPLICAS_TIMEOUT];

pub(super) const BATCH_SIZE: ConfigKey =
    key("batch.size", Int, Some("500"), Between(1, 100_000), Low, "The maximum number of entries to read at a time.");
pub(super) const TOPIC: ConfigKey = key(
    "topic",
    Text,
    Some("${stream}"),
    NotEmpty,
    Medium,
    "The topic for the entries. ${stream} is replaced with the stream name.",
);
pub(super) const STREAM: ConfigKey = key("redis.stream.name", Text, None, NotEmpty, High, "The stream to read.");
pub(super) const STREAM_OFFSET: ConfigKey = key(
    "redis.stream.offset",
    Text,
    Some("0-0"),
    NotEmpty,
    Medium,
    "The ID after which a new consumer group starts; $ for new entries only.",
);
pub(super) const DELIVERY: ConfigKey = key(
    "redis.stream.delivery",
    Text,
    Some("at-least-once"),
    OneOf(&["at-least-once", "at-most-once"]),
    Medium,
    "at-least-once acknowledges an entry after it is written to the topic; at-most-once does not wait for that.",
);
pub(super) const GROUP: ConfigKey = key(
    "redis.stream.consumer.group",
    Text,
    Some("connect-${connector}"),
    NotEmpty,
    Medium,
    "The consumer group that reads the stream. ${connector} is replaced with the connector name. Connectors that share a group each get only a part of the entries.",
);
pub(super) const CONSUMER: ConfigKey = key(
    "redis.stream.consumer.name",
    Text,
    Some("consumer-${task}"),
    NotEmpty,
    Medium,
    "The name of each consumer in the group. ${task} is replaced with the task number.",
);
pub(super) const BLOCK: ConfigKey = key(
    "redis.stream.block",
    Long,
    Some("100"),
    AtLeast(0),
    Low,
    "Milliseconds that a read waits for new entries, at most 500.",
);

/// The properties of `RedisStreamSourceConnector`.
pub(super) const STREAM_SOURCE: &[ConfigKey] =
    with_access![CLUSTER, STREAM, STREAM_OFFSET, TOPIC, GROUP, CONSUMER, DELIVERY, BATCH_SIZE, BLOCK];

pub(super) const KEYS_TOPIC: ConfigKey =
    key("topic", Text, Some("rediskeys"), NotEmpty, Medium, "The topic for the keys and their values.");
pub(super) const PATTERN: ConfigKey = key(
    "redis.keys.pattern",
    Text,
    Some("*"),
    NotEmpty,
    Medium,
    "The keys to read, as a Redis glob pattern such as orders:*.",
);
pub(super) const MODE: ConfigKey = key(
    "mode",
    Text,
    Some("LIVE"),
    OneOf(&["LIVE", "LIVEONLY"]),
    Medium,
    "Whether all keys are read first, or only those that change.",
);

/// The properties of `RedisKeysSourceConnector`.
pub(super) const KEYS_SOURCE: &[ConfigKey] = with_access![PATTERN, KEYS_TOPIC, MODE, BATCH_SIZE];

const ONE_CONNECTION: &str = "each task pipelines its commands over a single connection";

const WHOLE_DOCUMENT: &str = "remove it: a record replaces the whole document";

/// Properties of the Java connectors that are refused, or have no effect.
pub(super) const UNSERVED: &[Unserved] = &[
    no_effect("redis.keys.timeout", "the connector waits for changes"),
    no_effect("redis.pool", ONE_CONNECTION),
    refused(
        "redis.command",
        &["XADD"],
        "remove it, and specify the type in redis.type: HASH for HSET, JSON for JSONSET",
    ),
    refused("redis.key", &["${topic}"], "rename it to redis.keyspace"),
    refused("redis.json.path", &["$"], WHOLE_DOCUMENT),
    refused("redis.json.path.", &["$"], WHOLE_DOCUMENT),
    refused("redis.charset", &["UTF-8", "UTF8"], "remove it: strings are written in UTF-8"),
    refused(
        "redis.cluster",
        &["false"],
        "remove it: each Redis Cluster node reports only its own changes. Create one connector per node",
    ),
];
