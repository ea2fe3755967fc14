//! The properties of both connectors, with the names and defaults of Confluent's.

use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_connect_api::config::ConfigType::{Boolean, Int, List, Long, Password, String as Text};
use ottla_connect_api::config::Importance::{High, Low, Medium};
use ottla_connect_api::config::Valid::{Any, AtLeast, Between, OneOf};
use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, key, optional_boolean};
use ottla_env::time;

use super::clock::Clock;
use super::database::{Credentials, Database};
use super::parameters;
use super::url::DatabaseUrl;
use crate::database::conversions::{ALLOW_KEY_LOSS, ALLOW_LOSS, REPLACE_NULL};

pub(super) const URL: ConfigKey = key(
    "connection.url",
    Text,
    None,
    Any,
    High,
    "The database URL: jdbc:postgresql://host:port/database, jdbc:mysql://…, jdbc:mariadb://… or jdbc:sqlite:file.",
);
pub(super) const USER: ConfigKey = key("connection.user", Text, Some(""), Any, High, "The database user.");
pub(super) const PASSWORD: ConfigKey =
    key("connection.password", Password, Some(""), Any, High, "The user's password.");
pub(super) const TIME_ZONE: ConfigKey = key(
    "db.timezone",
    Text,
    Some("UTC"),
    Any,
    Medium,
    "The time zone for columns that do not store one, such as Europe/Berlin.",
);
pub(super) const ATTEMPTS: ConfigKey = key(
    "connection.attempts",
    Int,
    Some("3"),
    AtLeast(1),
    Low,
    "The number of connection attempts before the database is considered unreachable.",
);
pub(super) const BACKOFF: ConfigKey =
    key("connection.backoff.ms", Long, Some("10000"), AtLeast(0), Low, "The delay between connection attempts.");
pub(super) const QUOTES: ConfigKey = key(
    "quote.sql.identifiers",
    Text,
    Some(""),
    OneOf(&["", "always", "never"]),
    Medium,
    "Whether table and column names are quoted, which preserves their case. By default they are, but a sink uses lower case in PostgreSQL for the uppercase columns that SQL writes in Avro.",
);

pub(super) const INSERT_MODE: ConfigKey = key(
    "insert.mode",
    Text,
    Some("insert"),
    OneOf(&["insert", "upsert", "update"]),
    High,
    "Whether a record inserts a row, upserts the row with its key, or only updates a row.",
);
pub(super) const BATCH_SIZE: ConfigKey =
    key("batch.size", Int, Some("3000"), AtLeast(0), Medium, "The maximum number of records per transaction.");
pub(super) const DELETE_ENABLED: ConfigKey = optional_boolean(
    "delete.enabled",
    Medium,
    "Whether a tombstone deletes the row with its key. If not set, it does with pk.mode=record_key, which true requires. Other tombstones are rejected.",
);
pub(super) const TABLE_NAME_FORMAT: ConfigKey = key(
    "table.name.format",
    Text,
    Some("${topic}"),
    Any,
    Medium,
    "The table name. ${topic} is replaced with the topic name. A dot separates the schema and the table.",
);
pub(super) const PK_MODE: ConfigKey = key(
    "pk.mode",
    Text,
    Some("none"),
    OneOf(&["none", "kafka", "record_key", "record_value", "record_header"]),
    High,
    "The source of the primary key: none; the topic, partition and offset; or the record's key, value or headers.",
);
pub(super) const PK_FIELDS: ConfigKey = key(
    "pk.fields",
    List,
    Some(""),
    Any,
    Medium,
    "The primary key columns. Defaults to all fields of the key or value, all headers, or __connect_topic, __connect_partition, __connect_offset.",
);
pub(super) const FIELDS_WHITELIST: ConfigKey = key(
    "fields.whitelist",
    List,
    Some(""),
    Any,
    Medium,
    "The value fields to write. If empty, all fields are written.",
);
pub(super) const AUTO_CREATE: ConfigKey =
    key("auto.create", Boolean, Some("false"), Any, Medium, "Whether a missing table is created.");
pub(super) const AUTO_EVOLVE: ConfigKey =
    key("auto.evolve", Boolean, Some("false"), Any, Medium, "Whether missing columns are added to a table.");
pub(super) const MAX_RETRIES: ConfigKey = key(
    "max.retries",
    Int,
    Some("10"),
    AtLeast(0),
    Medium,
    "How many times a transaction is retried while the database is unreachable or busy.",
);
pub(super) const RETRY_BACKOFF: ConfigKey =
    key("retry.backoff.ms", Int, Some("3000"), AtLeast(0), Medium, "The delay before a transaction is retried.");
pub(super) const VALUE_COLUMN: ConfigKey = key(
    "string.output.value.column.name",
    Text,
    Some("record_value"),
    Any,
    Low,
    "The column for values that are strings instead of structs.",
);

/// The properties of the sink connector.
pub(super) const SINK: &[ConfigKey] = &[
    URL,
    USER,
    PASSWORD,
    TIME_ZONE,
    ATTEMPTS,
    BACKOFF,
    QUOTES,
    INSERT_MODE,
    BATCH_SIZE,
    DELETE_ENABLED,
    TABLE_NAME_FORMAT,
    PK_MODE,
    PK_FIELDS,
    FIELDS_WHITELIST,
    AUTO_CREATE,
    AUTO_EVOLVE,
    MAX_RETRIES,
    RETRY_BACKOFF,
    REPLACE_NULL,
    ALLOW_LOSS,
    ALLOW_KEY_LOSS,
    VALUE_COLUMN,
];

pub(super) const MODE: ConfigKey = key(
    "mode",
    Text,
    None,
    OneOf(&["bulk", "incrementing", "timestamp", "timestamp+incrementing"]),
    High,
    "Which rows a query reads: all rows, or new rows as detected by an incrementing column, a timestamp, or both.",
);
pub(super) const INCREMENTING_COLUMN: ConfigKey = key(
    "incrementing.column.name",
    Text,
    Some(""),
    Any,
    Medium,
    "The strictly increasing column. Defaults to the table's auto-increment column.",
);
pub(super) const TIMESTAMP_COLUMN: ConfigKey = key(
    "timestamp.column.name",
    List,
    Some(""),
    Any,
    Medium,
    "The columns that contain the modification time. The first non-null value is used.",
);
pub(super) const TIMESTAMP_INITIAL: ConfigKey = key(
    "timestamp.initial",
    Long,
    Some("0"),
    AtLeast(-1),
    Low,
    "The timestamp after which the first query starts, in milliseconds since the epoch; -1 for the current time. \
     If it is not set, rows from before 1970 are read too.",
);
pub(super) const TIMESTAMP_DELAY: ConfigKey = key(
    "timestamp.delay.interval.ms",
    Long,
    Some("0"),
    AtLeast(0),
    High,
    "How old a change must be before it is read. This allows for earlier transactions that the database does not show.",
);
pub(super) const TIMESTAMP_GRANULARITY: ConfigKey = key(
    "timestamp.granularity",
    Text,
    Some(""),
    OneOf(&[
        "",
        "connect_logical",
        "micros_long",
        "micros_string",
        "micros_iso_datetime_string",
        "nanos_long",
        "nanos_string",
        "nanos_iso_datetime_string",
    ]),
    Medium,
    "The format of timestamps and times of day. If empty, they have millisecond precision, and finer digits stop the \
     task; connect_logical drops those digits.",
);
pub(super) const VALIDATE_NON_NULL: ConfigKey = key(
    "validate.non.null",
    Boolean,
    Some("true"),
    Any,
    Low,
    "Whether the incrementing and timestamp columns must be declared NOT NULL. Rows in which they are null are never read.",
);
pub(super) const INCREMENTING_MAPPING: ConfigKey = key(
    "incrementing.column.mapping",
    List,
    Some(""),
    Any,
    Medium,
    "The strictly increasing column for tables whose names match a regular expression, such as shop\\..*:id.",
);
pub(super) const TIMESTAMP_MAPPING: ConfigKey = key(
    "timestamp.columns.mapping",
    List,
    Some(""),
    Any,
    Medium,
    "The modification time columns for tables whose names match a regular expression, such as shop\\..*:[changed|created].",
);
pub(super) const TABLE_INCLUDE: ConfigKey = key(
    "table.include.list",
    List,
    Some(""),
    Any,
    Medium,
    "The tables to read, as regular expressions that match the entire name, such as public\\.orders.",
);
pub(super) const TABLE_EXCLUDE: ConfigKey = key(
    "table.exclude.list",
    List,
    Some(""),
    Any,
    Medium,
    "The tables to exclude from table.include.list, as regular expressions that match the entire name.",
);
pub(super) const TABLE_WHITELIST: ConfigKey =
    key("table.whitelist", List, Some(""), Any, Medium, "The tables to read, with or without their schema.");
pub(super) const TABLE_BLACKLIST: ConfigKey =
    key("table.blacklist", List, Some(""), Any, Medium, "The tables to exclude, with or without their schema.");
pub(super) const SCHEMA_PATTERN: ConfigKey =
    key("schema.pattern", Text, Some("%"), Any, High, "The schemas whose tables are read, as a LIKE pattern.");
pub(super) const CATALOG_PATTERN: ConfigKey = key(
    "catalog.pattern",
    Text,
    Some(""),
    Any,
    Medium,
    "The MySQL databases whose tables are read, as a LIKE pattern. Defaults to the database in the URL.",
);
pub(super) const TABLE_TYPES: ConfigKey = key(
    "table.types",
    List,
    Some("TABLE"),
    OneOf(&["TABLE", "PARTITIONED TABLE", "VIEW"]),
    Low,
    "The table types to read.",
);
pub(super) const QUERY: ConfigKey = key(
    "query",
    Text,
    Some(""),
    Any,
    Medium,
    "A query to run instead of reading tables. Unless the mode is bulk, the connector adds a condition and an order for new rows.",
);
pub(super) const MASKED_QUERY: ConfigKey =
    key("query.masked", Password, Some(""), Any, Medium, "The same as query, but hidden in logs and error messages.");
pub(super) const QUERY_SUFFIX: ConfigKey = key(
    "query.suffix",
    Text,
    Some(""),
    Any,
    Low,
    "A suffix appended to each query, such as LIMIT 1000. Rows with the same position as the last one can exceed a limit.",
);
pub(super) const POLL_INTERVAL: ConfigKey =
    key("poll.interval.ms", Int, Some("5000"), AtLeast(0), High, "The polling interval for each table.");
pub(super) const BATCH_MAX_ROWS: ConfigKey =
    key("batch.max.rows", Int, Some("1000"), Between(1, 100_000), Low, "The maximum number of rows to read at a time.");
pub(super) const TABLE_POLL_INTERVAL: ConfigKey =
    key("table.poll.interval.ms", Long, Some("60000"), AtLeast(1), Low, "The interval between checks for new tables.");
pub(super) const TOPIC_PREFIX: ConfigKey = key(
    "topic.prefix",
    Text,
    None,
    Any,
    High,
    "The prefix added to a table name to form the topic name. With a query, this is the full topic name.",
);
pub(super) const NUMERIC_MAPPING: ConfigKey = key(
    "numeric.mapping",
    Text,
    Some("none"),
    OneOf(&["none", "precision_only", "best_fit", "best_fit_eager_double"]),
    Low,
    "Whether decimals are mapped to integer or floating-point types if the column's precision allows it. Only \
     best_fit_eager_double rounds values.",
);
pub(super) const NUMERIC_PRECISION_MAPPING: ConfigKey = key(
    "numeric.precision.mapping",
    Boolean,
    Some("false"),
    Any,
    Low,
    "The former name of numeric.mapping=precision_only.",
);

/// The properties of the source connector.
pub(super) const SOURCE: &[ConfigKey] = &[
    URL,
    USER,
    PASSWORD,
    TIME_ZONE,
    ATTEMPTS,
    BACKOFF,
    QUOTES,
    MODE,
    INCREMENTING_COLUMN,
    INCREMENTING_MAPPING,
    TIMESTAMP_COLUMN,
    TIMESTAMP_MAPPING,
    TIMESTAMP_INITIAL,
    TIMESTAMP_DELAY,
    TIMESTAMP_GRANULARITY,
    VALIDATE_NON_NULL,
    TABLE_INCLUDE,
    TABLE_EXCLUDE,
    TABLE_WHITELIST,
    TABLE_BLACKLIST,
    SCHEMA_PATTERN,
    CATALOG_PATTERN,
    TABLE_TYPES,
    QUERY,
    MASKED_QUERY,
    QUERY_SUFFIX,
    POLL_INTERVAL,
    BATCH_MAX_ROWS,
    TABLE_POLL_INTERVAL,
    TOPIC_PREFIX,
    NUMERIC_MAPPING,
    NUMERIC_PRECISION_MAPPING,
];

/// How both connectors reach their database.
#[derive(Debug, Clone)]
pub(super) struct Access {
    pub(super) url: DatabaseUrl,
    pub(super) credentials: Credentials,
    pub(super) quotes: bool,
    pub(super) attempts: u32,
    pub(super) backoff: Duration,
}

impl Access {
    pub(super) fn new(config: &Config) -> Result<Self, DataError> {
        let url = config.string(&URL)?.parse::<DatabaseUrl>();
        let mut url = url.map_err(|cause| DataError::new(format!("connection.url: {cause}")))?;
        parameters::add(config, &mut url)?;
        let text = |key: &ConfigKey| config.string(key).map(|text| Some(text).filter(|text| !text.is_empty()));
        let clock = clock(config, &url)?;
        Ok(Self {
            url,
            credentials: Credentials { user: text(&USER)?, password: text(&PASSWORD)?, clock },
            quotes: !config.string(&QUOTES)?.eq_ignore_ascii_case("never"),
            attempts: u32::try_from(config.int(&ATTEMPTS)?).unwrap_or(1),
            backoff: duration(config, &BACKOFF)?,
        })
    }

    /// Connects, with further attempts while the database is out of reach.
    pub(super) async fn connect(&self) -> Result<Database, DataError> {
        let mut left = self.attempts;
        loop {
            left = left.saturating_sub(1);
            match Database::connect(&self.url, &self.credentials).await {
                Err(error) if error.is_retriable() && left > 0 => {
                    tracing::warn!(%error, left, "retrying the database connection");
                    time::sleep(self.backoff).await;
                }
                outcome => return outcome,
            }
        }
    }
}

/// The time zone of columns.
pub(super) fn clock(config: &Config, url: &DatabaseUrl) -> Result<Clock, InvalidConfig> {
    let clock = Clock::parse(&config.string(&TIME_ZONE)?);
    let clock = clock.ok_or_else(|| config.invalid(&TIME_ZONE, "expected a time zone, such as Europe/Berlin"))?;
    match url {
        DatabaseUrl::Sqlite(_) if !clock.is_utc() => {
            Err(config.invalid(&TIME_ZONE, "SQLite times are always in UTC; remove the property"))
        }
        _ => Ok(clock),
    }
}

/// A property with milliseconds.
pub(super) fn duration(config: &Config, key: &ConfigKey) -> Result<Duration, DataError> {
    Ok(Duration::from_millis(u64::try_from(config.long(key)?).unwrap_or_default()))
}
