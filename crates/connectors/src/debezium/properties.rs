//! The properties that all of Debezium's connectors share.

use ottla_connect_api::config::ConfigType::{Boolean, Int, List, Long, Password, String as Text};
use ottla_connect_api::config::Importance::{High, Low, Medium};
use ottla_connect_api::config::Valid::{Any, AtLeast, NotEmpty, OneOf};
use ottla_connect_api::config::{ConfigKey, Unserved, key, no_effect, refused};

use super::signals::properties as signals;

pub(crate) const HOST: ConfigKey =
    key("database.hostname", Text, None, NotEmpty, High, "The hostname or IP address of the database server.");
/// The properties with the address of the database server.
pub(crate) const SERVERS: &[(&str, &str)] = &[(HOST.name, "database.port")];
pub(crate) const PASSWORD: ConfigKey = key("database.password", Password, Some(""), Any, High, "The user's password.");
pub(crate) const INITIAL_STATEMENTS: ConfigKey = key(
    "database.initial.statements",
    Text,
    Some(""),
    Any,
    Low,
    "Statements to run on each new connection that reads tables.",
);
pub(crate) const TOPIC_PREFIX: ConfigKey = key(
    "topic.prefix",
    Text,
    None,
    NotEmpty,
    High,
    "The prefix for all topic names. It identifies the database server.",
);
pub(crate) const TOPIC_DELIMITER: ConfigKey =
    key("topic.delimiter", Text, Some("."), Any, Low, "The delimiter between the parts of a topic name.");
pub(crate) const TOPIC_HEARTBEAT_PREFIX: ConfigKey = key(
    "topic.heartbeat.prefix",
    Text,
    Some("__debezium-heartbeat"),
    Any,
    Low,
    "The prefix that precedes topic.prefix in the name of the heartbeat topic.",
);
pub(crate) const TOPIC_HEARTBEAT_NAME: ConfigKey =
    key("topic.heartbeat.name", Text, Some(""), Any, Low, "The full name of the heartbeat topic.");
pub(crate) const TOPIC_TRANSACTION: ConfigKey = key(
    "topic.transaction",
    Text,
    Some("transaction"),
    Any,
    Low,
    "The suffix that follows topic.prefix in the name of the transaction topic.",
);
pub(crate) const TABLE_INCLUDE: ConfigKey = key(
    "table.include.list",
    Text,
    Some(""),
    Any,
    High,
    "Regular expressions for the tables to capture. Each must match the entire name, including the schema or database.",
);
pub(crate) const TABLE_EXCLUDE: ConfigKey =
    key("table.exclude.list", Text, Some(""), Any, Medium, "Regular expressions for the tables to exclude.");
pub(crate) const SCHEMA_INCLUDE: ConfigKey =
    key("schema.include.list", Text, Some(""), Any, High, "Regular expressions for the schemas to capture.");
pub(crate) const SCHEMA_EXCLUDE: ConfigKey =
    key("schema.exclude.list", Text, Some(""), Any, Medium, "Regular expressions for the schemas to exclude.");
pub(crate) const COLUMN_INCLUDE: ConfigKey = key(
    "column.include.list",
    Text,
    Some(""),
    Any,
    Medium,
    "Regular expressions for the columns to include in records. Each must match the entire name, including the table.",
);
pub(crate) const COLUMN_EXCLUDE: ConfigKey = key(
    "column.exclude.list",
    Text,
    Some(""),
    Any,
    Medium,
    "Regular expressions for the columns to exclude from records.",
);
pub(crate) const KEY_COLUMNS: ConfigKey = key(
    "message.key.columns",
    Text,
    Some(""),
    Any,
    Medium,
    "The columns to use as the record key instead of the primary key, as table:column,column;table:column.",
);
pub(crate) const DECIMAL_MODE: ConfigKey = key(
    "decimal.handling.mode",
    Text,
    Some("precise"),
    OneOf(&["precise", "double", "string"]),
    Medium,
    "How decimal values are represented.",
);
pub(crate) const TIME_MODE: ConfigKey = key(
    "time.precision.mode",
    Text,
    Some("adaptive"),
    OneOf(&["adaptive", "adaptive_time_microseconds", "connect", "isostring", "microseconds", "nanoseconds"]),
    Medium,
    "The representation and precision of dates, times and timestamps.",
);
pub(crate) const BINARY_MODE: ConfigKey = key(
    "binary.handling.mode",
    Text,
    Some("bytes"),
    OneOf(&["bytes", "base64", "base64-url-safe", "hex"]),
    Low,
    "How binary values are represented.",
);
pub(crate) const SCHEMA_NAME_ADJUSTMENT: ConfigKey = key(
    "schema.name.adjustment.mode",
    Text,
    Some("none"),
    OneOf(&["none", "avro", "avro_unicode"]),
    Low,
    "Whether schema names are adjusted to be valid in Avro.",
);
pub(crate) const FIELD_NAME_ADJUSTMENT: ConfigKey = ConfigKey {
    name: "field.name.adjustment.mode",
    doc: "Whether field names are adjusted to be valid in Avro.",
    ..SCHEMA_NAME_ADJUSTMENT
};
pub(crate) const TOMBSTONES: ConfigKey = key(
    "tombstones.on.delete",
    Boolean,
    Some("true"),
    Any,
    Medium,
    "Whether each delete event is followed by a tombstone, so that log compaction can remove the row.",
);
pub(crate) const SKIPPED_OPERATIONS: ConfigKey = key(
    "skipped.operations",
    List,
    Some(""),
    OneOf(&["c", "u", "d", "t", "none"]),
    Medium,
    "The operations to skip: c (create), u (update), d (delete), t (truncate), or none. If this is not set, a TRUNCATE of a captured table stops the task.",
);
pub(crate) const SKIP_UNCHANGED: ConfigKey = key(
    "skip.messages.without.change",
    Boolean,
    Some("false"),
    Any,
    Medium,
    "Whether to skip updates that do not change any included column. The database must log the old rows.",
);
pub(crate) const TRANSACTIONS: ConfigKey = key(
    "provide.transaction.metadata",
    Boolean,
    Some("false"),
    Any,
    Low,
    "Whether events identify their transaction, and transaction boundaries are published to a topic.",
);
pub(crate) const HEARTBEAT_INTERVAL: ConfigKey = key(
    "heartbeat.interval.ms",
    Int,
    Some("0"),
    AtLeast(0),
    Medium,
    "The interval between heartbeats, which advance the stored offset while no captured table changes. 0 disables heartbeats.",
);
pub(crate) const HEARTBEAT_QUERY: ConfigKey = key(
    "heartbeat.action.query",
    Text,
    Some(""),
    Any,
    Low,
    "A statement that runs in the database with each heartbeat.",
);
pub(crate) const SNAPSHOT_TABLES: ConfigKey = key(
    "snapshot.include.collection.list",
    Text,
    Some(""),
    Any,
    Medium,
    "Regular expressions for the captured tables to include in a snapshot. Defaults to all.",
);
pub(crate) const SNAPSHOT_SELECTS: ConfigKey = key(
    "snapshot.select.statement.overrides",
    List,
    Some(""),
    Any,
    Medium,
    "The tables that a snapshot reads with a custom query. Specify each query in a property of this name followed by .SCHEMA.TABLE.",
);
pub(crate) const SNAPSHOT_DELAY: ConfigKey =
    key("snapshot.delay.ms", Long, Some("0"), AtLeast(0), Low, "The delay before a snapshot starts.");
pub(crate) const SNAPSHOT_ALTERED: ConfigKey = key(
    "snapshot.altered.tables",
    Boolean,
    Some("true"),
    Any,
    Medium,
    "Whether the connector takes a new snapshot of a table after a DDL statement has changed its existing rows.",
);
pub(crate) const MAX_BATCH: ConfigKey = key(
    "max.batch.size",
    Int,
    Some("2048"),
    AtLeast(1),
    Medium,
    "The maximum number of records passed to the worker in one batch.",
);
pub(crate) const EXTENDED_HEADERS: ConfigKey = key(
    "extended.headers.enabled",
    Boolean,
    Some("true"),
    Any,
    Low,
    "Whether record headers identify the connector and its task.",
);
pub(crate) const PLACEHOLDER: ConfigKey = key(
    "unavailable.value.placeholder",
    Text,
    Some("__debezium_unavailable_value"),
    Any,
    Medium,
    "The placeholder for an unchanged column value that is neither in the log nor readable from the table. Sinks recognize only the default. Use the prefix hex: to specify bytes.",
);
pub(crate) const CONVERTING_FAILURE: ConfigKey = key(
    "event.converting.failure.handling.mode",
    Text,
    Some("fail"),
    OneOf(&["fail", "warn", "skip"]),
    Medium,
    "How to handle a value that cannot be converted: stop the task, or use null with or without a warning in the log.",
);
pub(crate) const MAX_RETRIES: ConfigKey = key(
    "errors.max.retries",
    Int,
    Some("-1"),
    AtLeast(-1),
    Low,
    "The maximum number of consecutive reconnection attempts after a connection failure; -1 for no limit.",
);
pub(crate) const RETRY_WAIT: ConfigKey = key(
    "retriable.restart.connector.wait.ms",
    Long,
    Some("10000"),
    AtLeast(1),
    Low,
    "The delay before the task reconnects.",
);

/// The properties that all connectors have with the same conditions.
const COMMON: [ConfigKey; 41] = [
    TOPIC_PREFIX,
    TOPIC_DELIMITER,
    TOPIC_HEARTBEAT_PREFIX,
    TOPIC_HEARTBEAT_NAME,
    TOPIC_TRANSACTION,
    TABLE_INCLUDE,
    TABLE_EXCLUDE,
    COLUMN_INCLUDE,
    COLUMN_EXCLUDE,
    KEY_COLUMNS,
    DECIMAL_MODE,
    TIME_MODE,
    BINARY_MODE,
    SCHEMA_NAME_ADJUSTMENT,
    FIELD_NAME_ADJUSTMENT,
    TOMBSTONES,
    SKIPPED_OPERATIONS,
    SKIP_UNCHANGED,
    TRANSACTIONS,
    HEARTBEAT_INTERVAL,
    HEARTBEAT_QUERY,
    SNAPSHOT_TABLES,
    SNAPSHOT_SELECTS,
    SNAPSHOT_DELAY,
    SNAPSHOT_ALTERED,
    MAX_BATCH,
    EXTENDED_HEADERS,
    PLACEHOLDER,
    CONVERTING_FAILURE,
    MAX_RETRIES,
    RETRY_WAIT,
    signals::TABLE,
    signals::CHANNELS,
    signals::POLL_INTERVAL,
    signals::FILE,
    signals::TOPIC,
    signals::SERVERS,
    signals::GROUP,
    signals::CHUNK_SIZE,
    signals::WATERMARKS,
    signals::READ_ONLY,
];

/// The properties of a connector: its own, and those of all. `time` is its form of [`TIME_MODE`].
pub(crate) fn all(own: &[ConfigKey], time: ConfigKey) -> Vec<ConfigKey> {
    let common = COMMON.iter().map(|key| if key.name == time.name { &time } else { key });
    own.iter().chain(common).copied().collect()
}

const CHANGES_RECORDS: &str = "remove it: it would change records and is not supported";
const TUNING: &str = "the connector sizes its queues and queries automatically";

/// Properties of Debezium that are refused, or have no effect.
pub(crate) const UNSERVED: &[Unserved] = &[
    refused("column.mask.hash.", &[], CHANGES_RECORDS),
    refused("converters", &[], CHANGES_RECORDS),
    refused("include.schema.comments", &["false"], CHANGES_RECORDS),
    refused("notification.enabled.channels", &[], "remove it: the connector does not send notifications"),
    refused("post.processors", &[], CHANGES_RECORDS),
    refused("sourceinfo.struct.maker", &[], CHANGES_RECORDS),
    refused("topic.naming.strategy", &["io.debezium.schema.SchemaTopicNamingStrategy"], CHANGES_RECORDS),
    refused("transaction.metadata.factory", &[], CHANGES_RECORDS),
    refused("xmin.fetch.interval.ms", &["0"], CHANGES_RECORDS),
    no_effect("connection.validation.timeout.ms", TUNING),
    no_effect("database.query.timeout.ms", TUNING),
    no_effect("incremental.snapshot.allow.schema.changes", "schema changes are always allowed"),
    no_effect("internal.", "it is internal to Debezium"),
    no_effect("max.queue.size", TUNING),
    no_effect("max.queue.size.in.bytes", TUNING),
    no_effect("poll.interval.ms", TUNING),
    no_effect("query.fetch.size", TUNING),
    no_effect("signal.emit.failure.backoff.ms", "the connector reconnects and retries the chunk"),
    no_effect("signal.emit.failure.max.retries", "the connector reconnects and retries the chunk"),
    no_effect("signal.kafka.poll.timeout.ms", TUNING),
    no_effect("snapshot.fetch.size", TUNING),
    no_effect("snapshot.lock.timeout.ms", TUNING),
    no_effect("snapshot.max.threads", TUNING),
    no_effect("snapshot.tables.order.by.row.count", TUNING),
    no_effect("streaming.delay.ms", TUNING),
];

/// The beginnings of properties that have a number or a table in them.
pub(crate) const PREFIXES: &[&str] = &[
    "column.mask.with.",
    "column.propagate.source.type",
    "column.truncate.to.",
    "datatype.propagate.source.type",
    signals::CONSUMER,
    "snapshot.select.statement.overrides.",
];

#[cfg(test)]
mod tests {
    use ottla_connect_api::config::Config;
    use ottla_connect_api::connector::Plugin as _;

    use crate::debezium::postgres::PostgresSource;

    #[test]
    fn a_property_that_would_change_records_is_refused() {
        let refused = |name: &str, value: &str| {
            PostgresSource.refused(&Config([(name.to_owned(), value.to_owned())].into())).len()
        };
        assert_eq!(refused("converters", "isbn"), 1);
        assert_eq!(refused("column.mask.hash.SHA-256.with.salt.x", "a.b.c"), 1);
        assert_eq!(refused("topic.naming.strategy", "io.debezium.schema.SchemaTopicNamingStrategy"), 0);
        assert_eq!(refused("include.schema.comments", "false") + refused("max.queue.size", "9"), 0);
        assert!(PostgresSource.has("topic.prefix") && PostgresSource.has("column.mask.with.3.chars"));
        assert!(!PostgresSource.has("table.whitelist"));
    }
}
