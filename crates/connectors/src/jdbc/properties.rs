//! The properties of both connectors, with the names and defaults of Confluent's.

use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_connect_api::config::ConfigType::{Boolean, Int, List, Long, Password, String as Text};
use ottla_connect_api::config::Importance::{High, Low, Medium};
use ottla_connect_api::config::Valid::{Any, AtLeast, Between, OneOf};
use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, key};
use ottla_env::time;

use super::clock::Clock;
use super::database::{Credentials, Database, DatabaseError};
use super::parameters;
use super::url::DatabaseUrl;

pub(super) const URL: ConfigKey = key(
    "connection.url",
    Text,
    None,
    Any,
    High,
    "The database: jdbc:postgresql://host:port/database, jdbc:mysql://…, jdbc:mariadb://… or jdbc:sqlite:file.",
);
pub(super) const USER: ConfigKey = key("connection.user", Text, Some(""), Any, High, "The user of the database.");
pub(super) const PASSWORD: ConfigKey =
    key("connection.password", Password, Some(""), Any, High, "The user's password.");
pub(super) const TIME_ZONE: ConfigKey = key(
    "db.timezone",
    Text,
    Some("UTC"),
    Any,
    Medium,
    "The time zone of times in columns that have none, such as Europe/Berlin.",
);
pub(super) const ATTEMPTS: ConfigKey = key(
    "connection.attempts",
    Int,
    Some("3"),
    AtLeast(1),
    Low,
    "How often a connection is tried before the database counts as out of reach.",
);
pub(super) const BACKOFF: ConfigKey =
    key("connection.backoff.ms", Long, Some("10000"), AtLeast(0), Low, "The wait between two of these attempts.");
pub(super) const QUOTES: ConfigKey = key(
    "quote.sql.identifiers",
    Text,
    Some("always"),
    OneOf(&["always", "never"]),
    Medium,
    "Whether names of tables and columns stand in quotes, which keeps their case.",
);

pub(super) const INSERT_MODE: ConfigKey = key(
    "insert.mode",
    Text,
    Some("insert"),
    OneOf(&["insert", "upsert", "update"]),
    High,
    "Whether a record becomes a new row, changes the row with its keys or else becomes a new one, or only changes a row.",
);
pub(super) const BATCH_SIZE: ConfigKey =
    key("batch.size", Int, Some("3000"), AtLeast(0), Medium, "The most records of one transaction.");
pub(super) const DELETE_ENABLED: ConfigKey = key(
    "delete.enabled",
    Boolean,
    Some("false"),
    Any,
    Medium,
    "Whether a record without a value deletes the row with its key. Needs pk.mode=record_key.",
);
pub(super) const TABLE_NAME_FORMAT: ConfigKey = key(
    "table.name.format",
    Text,
    Some("${topic}"),
    Any,
    Medium,
    "The name of the table, in which ${topic} stands for the topic. A dot divides schema and table.",
);
pub(super) const PK_MODE: ConfigKey = key(
    "pk.mode",
    Text,
    Some("none"),
    OneOf(&["none", "kafka", "record_key", "record_value", "record_header"]),
    High,
    "Where the primary key comes from: nowhere, topic with partition and offset, the record's key, its value, or its headers.",
);
pub(super) const PK_FIELDS: ConfigKey = key(
    "pk.fields",
    List,
    Some(""),
    Any,
    Medium,
    "The columns of the primary key. By default all fields of a key or value, all headers, or __connect_topic, __connect_partition, __connect_offset.",
);
pub(super) const FIELDS_WHITELIST: ConfigKey = key(
    "fields.whitelist",
    List,
    Some(""),
    Any,
    Medium,
    "The fields of the value that are written; all if there are none.",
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
    "How often a transaction is repeated while the database is out of reach or busy.",
);
pub(super) const RETRY_BACKOFF: ConfigKey =
    key("retry.backoff.ms", Int, Some("3000"), AtLeast(0), Medium, "The wait before a transaction is repeated.");
pub(super) const REPLACE_NULL: ConfigKey = key(
    "replace.null.with.default",
    Boolean,
    Some("true"),
    Any,
    Medium,
    "Whether a field's default is written in the place of null.",
);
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
    VALUE_COLUMN,
];

pub(super) const MODE: ConfigKey = key(
    "mode",
    Text,
    None,
    OneOf(&["bulk", "incrementing", "timestamp", "timestamp+incrementing"]),
    High,
    "Which rows a query reads: all of them, those with a greater number, those changed later, or both.",
);
pub(super) const INCREMENTING_COLUMN: ConfigKey = key(
    "incrementing.column.name",
    Text,
    Some(""),
    Any,
    Medium,
    "The column whose numbers only grow. By default the one that the database numbers itself.",
);
pub(super) const TIMESTAMP_COLUMN: ConfigKey = key(
    "timestamp.column.name",
    List,
    Some(""),
    Any,
    Medium,
    "The columns with the time of the last change; the first that is not null counts.",
);
pub(super) const TIMESTAMP_INITIAL: ConfigKey = key(
    "timestamp.initial",
    Long,
    Some("0"),
    AtLeast(-1),
    Low,
    "The time after which the first query reads, in milliseconds since 1970; -1 for the present.",
);
pub(super) const TIMESTAMP_DELAY: ConfigKey = key(
    "timestamp.delay.interval.ms",
    Long,
    Some("0"),
    AtLeast(0),
    High,
    "The age that a change must have, so that transactions which began before it can end.",
);
pub(super) const VALIDATE_NON_NULL: ConfigKey = key(
    "validate.non.null",
    Boolean,
    Some("true"),
    Any,
    Low,
    "Whether the columns of the position must be declared NOT NULL. Rows with null there are never read.",
);
pub(super) const INCREMENTING_MAPPING: ConfigKey = key(
    "incrementing.column.mapping",
    List,
    Some(""),
    Any,
    Medium,
    "The column whose numbers only grow, for tables whose names match a regular expression, such as shop\\..*:id.",
);
pub(super) const TIMESTAMP_MAPPING: ConfigKey = key(
    "timestamp.columns.mapping",
    List,
    Some(""),
    Any,
    Medium,
    "The columns with the time of the last change, for tables whose names match a regular expression, such as shop\\..*:[changed|created].",
);
pub(super) const TABLE_INCLUDE: ConfigKey = key(
    "table.include.list",
    List,
    Some(""),
    Any,
    Medium,
    "The tables to read, as regular expressions for whole names, such as public\\.orders.",
);
pub(super) const TABLE_EXCLUDE: ConfigKey = key(
    "table.exclude.list",
    List,
    Some(""),
    Any,
    Medium,
    "The tables of table.include.list that are not read, as regular expressions for whole names.",
);
pub(super) const TABLE_WHITELIST: ConfigKey =
    key("table.whitelist", List, Some(""), Any, Medium, "The tables to read, with or without their schema.");
pub(super) const TABLE_BLACKLIST: ConfigKey =
    key("table.blacklist", List, Some(""), Any, Medium, "The tables not to read, with or without their schema.");
pub(super) const SCHEMA_PATTERN: ConfigKey =
    key("schema.pattern", Text, Some("%"), Any, High, "The schemas whose tables are read, as a pattern of LIKE.");
pub(super) const CATALOG_PATTERN: ConfigKey = key(
    "catalog.pattern",
    Text,
    Some(""),
    Any,
    Medium,
    "The databases of MySQL whose tables are read, as a pattern of LIKE. By default that of the URL.",
);
pub(super) const TABLE_TYPES: ConfigKey = key(
    "table.types",
    List,
    Some("TABLE"),
    OneOf(&["TABLE", "PARTITIONED TABLE", "VIEW"]),
    Low,
    "The kinds of tables to read.",
);
pub(super) const QUERY: ConfigKey = key(
    "query",
    Text,
    Some(""),
    Any,
    Medium,
    "A query in the place of tables. The connector adds a WHERE clause to it, unless the mode is bulk.",
);
pub(super) const MASKED_QUERY: ConfigKey = key(
    "query.masked",
    Password,
    Some(""),
    Any,
    Medium,
    "The same as query, for a text that logs and errors shall not show.",
);
pub(super) const QUERY_SUFFIX: ConfigKey =
    key("query.suffix", Text, Some(""), Any, Low, "Text at the end of each query, such as LIMIT 1000.");
pub(super) const POLL_INTERVAL: ConfigKey =
    key("poll.interval.ms", Int, Some("5000"), AtLeast(0), High, "The wait between two queries of a table.");
pub(super) const BATCH_MAX_ROWS: ConfigKey =
    key("batch.max.rows", Int, Some("1000"), Between(1, 100_000), Low, "The most rows that are read at a time.");
pub(super) const TABLE_POLL_INTERVAL: ConfigKey =
    key("table.poll.interval.ms", Long, Some("60000"), AtLeast(1), Low, "The wait between two looks for new tables.");
pub(super) const TOPIC_PREFIX: ConfigKey = key(
    "topic.prefix",
    Text,
    None,
    Any,
    High,
    "The text before the name of a table, which gives the topic; the whole topic of a query.",
);
pub(super) const NUMERIC_MAPPING: ConfigKey = key(
    "numeric.mapping",
    Text,
    Some("none"),
    OneOf(&["none", "precision_only", "best_fit", "best_fit_eager_double"]),
    Low,
    "Whether decimal numbers become whole or floating-point ones if their column has a fitting precision.",
);
pub(super) const NUMERIC_PRECISION_MAPPING: ConfigKey = key(
    "numeric.precision.mapping",
    Boolean,
    Some("false"),
    Any,
    Low,
    "The earlier name of numeric.mapping=precision_only.",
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
            quotes: config.string(&QUOTES)?.eq_ignore_ascii_case("always"),
            attempts: u32::try_from(config.int(&ATTEMPTS)?).unwrap_or(1),
            backoff: duration(config, &BACKOFF)?,
        })
    }

    /// Connects, with further attempts while the database is out of reach.
    pub(super) async fn connect(&self) -> Result<Database, DatabaseError> {
        let mut left = self.attempts;
        loop {
            left = left.saturating_sub(1);
            match Database::connect(&self.url, &self.credentials).await {
                Err(error) if error.is_passing && left > 0 => {
                    tracing::warn!(%error, left, "a connector tries to connect again");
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
    let clock = clock.ok_or_else(|| config.invalid(&TIME_ZONE, "it is no time zone, such as Europe/Berlin"))?;
    match url {
        DatabaseUrl::Sqlite(_) if !clock.is_utc() => {
            Err(config.invalid(&TIME_ZONE, "times of SQLite are in UTC; remove the property"))
        }
        _ => Ok(clock),
    }
}

/// A property with milliseconds.
pub(super) fn duration(config: &Config, key: &ConfigKey) -> Result<Duration, DataError> {
    Ok(Duration::from_millis(u64::try_from(config.long(key)?).unwrap_or_default()))
}
