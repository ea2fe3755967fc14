//! The properties of the connectors for MySQL and MariaDB, beside those of all connectors.

use std::sync::LazyLock;

use ottla_connect_api::config::ConfigType::{Boolean, Int, Long, String as Text};
use ottla_connect_api::config::Importance::{High, Low, Medium};
use ottla_connect_api::config::Valid::{Any, AtLeast, Between, NotEmpty, OneOf};
use ottla_connect_api::config::{
    Config, ConfigKey, InvalidConfig, Unserved, key, no_effect, optional_boolean, refused,
};

pub(super) use super::super::properties::{HOST, INITIAL_STATEMENTS, PASSWORD};
use super::super::properties::{TIME_MODE, all};

pub(super) const PORT: ConfigKey =
    key("database.port", Int, Some("3306"), Between(1, 65_535), High, "The port of the database server.");
pub(super) const USER: ConfigKey = key(
    "database.user",
    Text,
    None,
    NotEmpty,
    High,
    "The database user. Requires the SELECT, RELOAD, REPLICATION SLAVE and REPLICATION CLIENT privileges.",
);
pub(super) const SERVER_ID: ConfigKey = key(
    "database.server.id",
    Long,
    Some("0"),
    Between(0, 4_294_967_295),
    High,
    "The server ID that the connector uses to read the log. It must be unique among replicas. 0 selects an ID automatically.",
);
pub(super) const DATABASE_INCLUDE: ConfigKey =
    key("database.include.list", Text, Some(""), Any, High, "Regular expressions for the databases to capture.");
pub(super) const DATABASE_EXCLUDE: ConfigKey =
    key("database.exclude.list", Text, Some(""), Any, Medium, "Regular expressions for the databases to exclude.");
pub(super) const SSL_MODE: ConfigKey = key(
    "database.ssl.mode",
    Text,
    Some("preferred"),
    OneOf(&[
        "disabled",
        "preferred",
        "required",
        "verify_ca",
        "verify_identity",
        "disable",
        "trust",
        "verify-ca",
        "verify-full",
    ]),
    Medium,
    "Whether the connection uses TLS, and how the server certificate is verified.",
);
pub(super) const TRUST_STORE: ConfigKey =
    key("database.ssl.truststore", Text, Some(""), Any, Medium, "The PEM file with the certificates to trust.");
pub(super) const KEY_STORE: ConfigKey = key(
    "database.ssl.keystore",
    Text,
    Some(""),
    Any,
    Medium,
    "The PEM file with the client's certificate and its private key.",
);
pub(super) const SNAPSHOT_MODE: ConfigKey = key(
    "snapshot.mode",
    Text,
    Some("initial"),
    OneOf(&[
        "always",
        "initial",
        "initial_only",
        "no_data",
        "recovery",
        "when_needed",
        "schema_only",
        "schema_only_recovery",
    ]),
    Medium,
    "When to take a snapshot before streaming changes: on every start, on the first start, or also after a gap in the log.",
);
pub(super) const SNAPSHOT_LOCKING: ConfigKey = key(
    "snapshot.locking.mode",
    Text,
    Some("minimal"),
    OneOf(&["minimal", "extended", "none"]),
    Low,
    "Whether a snapshot locks all tables while it determines its position, while it reads them, or never. MariaDB does not require a lock.",
);
pub(super) const UNSIGNED_MODE: ConfigKey = key(
    "bigint.unsigned.handling.mode",
    Text,
    Some(""),
    OneOf(&["long", "precise"]),
    Medium,
    "How BIGINT UNSIGNED is represented: as a signed 64-bit integer or as a decimal. If not set, it is an integer, and values of 2^63 and above stop the task; with long, they become negative.",
);
pub(super) const UNKNOWN_TYPES: ConfigKey = optional_boolean(
    "include.unknown.datatypes",
    Low,
    "Whether MariaDB's INET4 and INET6 columns are included, as strings. Such a column stops the task if this is not set, and is omitted with false.",
);
pub(super) const QUERY: ConfigKey = key(
    "include.query",
    Boolean,
    Some("false"),
    Any,
    Medium,
    "Whether records include the statement that made the change. MySQL logs it if binlog_rows_query_log_events is on.",
);
pub(super) const SCHEMA_CHANGES: ConfigKey = key(
    "include.schema.changes",
    Boolean,
    Some("true"),
    Any,
    Medium,
    "Whether statements that change the definition of a table or database are published to the topic named by topic.prefix.",
);
pub(super) const PROCESSING_FAILURE: ConfigKey = key(
    "event.processing.failure.handling.mode",
    Text,
    Some("fail"),
    OneOf(&["fail", "warn", "skip", "ignore"]),
    Medium,
    "How to handle a change that cannot be captured, such as one that was logged as a statement. All values except fail log a warning and continue. An unreadable event always fails the task.",
);
pub(super) const KEEP_ALIVE: ConfigKey = key(
    "connect.keep.alive.interval.ms",
    Long,
    Some("60000"),
    AtLeast(1_000),
    Low,
    "How long the server can be unresponsive before the connector reconnects.",
);

pub(super) const HISTORY_TOPIC: ConfigKey = key(
    "schema.history.internal.kafka.topic",
    Text,
    Some(""),
    Any,
    High,
    "The topic that stores table definitions, so that each change is decoded with the columns in effect at the time. Defaults to __schema-history. followed by topic.prefix.",
);
pub(super) const HISTORY_SERVERS: ConfigKey = key(
    "schema.history.internal.kafka.bootstrap.servers",
    Text,
    Some(""),
    Any,
    High,
    "The bootstrap servers for the schema history topic. Defaults to the worker's cluster. Client properties use the prefixes schema.history.internal.producer. and schema.history.internal.consumer.",
);
pub(super) const HISTORY_PRODUCER: &str = "schema.history.internal.producer.";
pub(super) const HISTORY_CONSUMER: &str = "schema.history.internal.consumer.";

/// The same as for other databases, with another default.
const TIME: ConfigKey = ConfigKey { default: Some(TIME_DEFAULT), ..TIME_MODE };
pub(super) const TIME_DEFAULT: &str = "adaptive_time_microseconds";

/// All properties.
pub(super) static ALL: LazyLock<Vec<ConfigKey>> = LazyLock::new(|| {
    let own = [
        HOST,
        PORT,
        USER,
        PASSWORD,
        SERVER_ID,
        DATABASE_INCLUDE,
        DATABASE_EXCLUDE,
        SSL_MODE,
        TRUST_STORE,
        KEY_STORE,
        INITIAL_STATEMENTS,
        SNAPSHOT_MODE,
        SNAPSHOT_LOCKING,
        UNSIGNED_MODE,
        UNKNOWN_TYPES,
        QUERY,
        SCHEMA_CHANGES,
        PROCESSING_FAILURE,
        KEEP_ALIVE,
        HISTORY_TOPIC,
        HISTORY_SERVERS,
    ];
    all(&own, TIME)
});

const PLACE: &str =
    "remove it: the connector reads the entire binary log and determines the start position automatically";

/// The beginnings of properties that have a name in them.
pub(super) static PREFIXES: LazyLock<Vec<&str>> = LazyLock::new(|| {
    let common = super::super::properties::PREFIXES.iter().copied();
    common.chain([HISTORY_PRODUCER, HISTORY_CONSUMER]).collect()
});

/// Properties of Debezium that are refused, or have no effect: those of all its connectors, and those of these.
pub(super) static UNSERVED: LazyLock<Vec<Unserved>> = LazyLock::new(|| {
    let own = [
        refused("gtid.source.excludes", &[], PLACE),
        refused("gtid.source.includes", &[], PLACE),
        refused("snapshot.mode.custom.name", &[], "remove it: Java classes cannot be loaded"),
        no_effect("binlog.buffer.size", "the connector always looks ahead for rollbacks"),
        no_effect("schema.history.internal", "the schema history is stored in a topic"),
        no_effect("schema.history.internal.", "the schema history includes all tables and needs no tuning"),
    ];
    own.into_iter().chain(super::super::properties::UNSERVED.iter().copied()).collect()
});

/// Refuses statements in records of MariaDB, which sends them only to replicas that ask in another way than the driver
/// does.
pub(super) fn check_query(config: &Config, connector: &str) -> Option<InvalidConfig> {
    let asks = connector == "mariadb" && config.boolean(&QUERY) == Ok(true);
    asks.then(|| config.invalid(&QUERY, "the property is not supported for MariaDB; remove it"))
}
