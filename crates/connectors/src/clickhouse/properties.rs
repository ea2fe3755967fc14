//! The properties of the connector, with the names and defaults of ClickHouse's own.

use ottla_connect_api::config::ConfigType::{Boolean, Int, List, Long, Password, String as Text};
use ottla_connect_api::config::Importance::{High, Low};
use ottla_connect_api::config::Valid::{Any, AtLeast, Between, NotEmpty};
use ottla_connect_api::config::{ConfigKey, Unserved, key, no_effect, refused};

pub(super) const HOST: ConfigKey = key("hostname", Text, None, NotEmpty, High, "The name or address of the server.");
pub(super) const PORT: ConfigKey =
    key("port", Int, Some("8443"), Between(1, 65_535), High, "The port of the HTTP interface.");
pub(super) const SSL: ConfigKey =
    key("ssl", Boolean, Some("false"), Any, High, "Whether the connection is encrypted. The port 8443 needs it.");
pub(super) const DATABASE: ConfigKey =
    key("database", Text, Some("default"), NotEmpty, High, "The database of the tables.");
pub(super) const USER: ConfigKey = key("username", Text, Some("default"), NotEmpty, High, "The user.");
pub(super) const PASSWORD: ConfigKey = key("password", Password, Some(""), Any, High, "The user's password.");
pub(super) const TIMEOUT: ConfigKey =
    key("timeoutSeconds", Int, Some("30"), AtLeast(1), High, "Seconds to wait for the answers to queries.");
pub(super) const INSERT_TIMEOUT: ConfigKey = key(
    "clickhouseClientInsertTimeoutMs",
    Long,
    Some("240000"),
    AtLeast(1),
    Low,
    "Milliseconds to wait for the answer to an insert.",
);
pub(super) const RETRIES: ConfigKey = key(
    "retryCount",
    Int,
    Some("3"),
    Between(0, 1_000),
    High,
    "How often a request is repeated while the server is busy or out of reach. Then the task fails.",
);
pub(super) const SETTINGS: ConfigKey =
    key("clickhouseSettings", List, Some(""), Any, Low, "Settings of ClickHouse for each insert, as NAME=VALUE.");
pub(super) const TABLES: ConfigKey =
    key("topic2TableMap", List, Some(""), Any, Low, "The tables of topics whose names differ, as TOPIC=TABLE.");
pub(super) const SPLITS_TOPIC: ConfigKey = key(
    "enableDbTopicSplit",
    Boolean,
    Some("false"),
    Any,
    Low,
    "Whether topics have the names of a database and a table, with dbTopicSplitChar between them.",
);
pub(super) const SPLIT_CHAR: ConfigKey =
    key("dbTopicSplitChar", Text, Some(""), Any, Low, "The text between database and table in the name of a topic.");
pub(super) const MISSING_TABLES: ConfigKey = key(
    "suppressTableExistenceException",
    Boolean,
    Some("false"),
    Any,
    Low,
    "Whether records of topics without a table are dropped. Otherwise the task fails.",
);
pub(super) const EXACTLY_ONCE: ConfigKey = key(
    "exactlyOnce",
    Boolean,
    Some("false"),
    Any,
    Low,
    "Whether each record becomes one row, also after failures. The server needs ClickHouse Keeper.",
);
pub(super) const TOLERATES_MISMATCH: ConfigKey = key(
    "tolerateStateMismatch",
    Boolean,
    Some("false"),
    Any,
    Low,
    "Whether exactlyOnce skips records up to the last stored insert even after an offset reset, or if the state may belong to another connector. Skipped records that are not in the table are lost. Otherwise the task fails.",
);
pub(super) const STATE_TABLE: ConfigKey =
    key("zkDatabase", Text, Some("connect_state"), NotEmpty, Low, "The table with the offsets for exactlyOnce.");
pub(super) const STATE_PATH: ConfigKey =
    key("zkPath", Text, Some("/kafka-connect"), NotEmpty, Low, "The path of that table in ClickHouse Keeper.");
pub(super) const CLUSTER: ConfigKey = key(
    "keeperOnCluster",
    Text,
    Some(""),
    Any,
    Low,
    "The cluster on which that table is created. Only a cluster of one's own needs it.",
);

/// All properties.
pub(super) const ALL: &[ConfigKey] = &[
    HOST,
    PORT,
    SSL,
    DATABASE,
    USER,
    PASSWORD,
    TIMEOUT,
    INSERT_TIMEOUT,
    RETRIES,
    SETTINGS,
    TABLES,
    SPLITS_TOPIC,
    SPLIT_CHAR,
    MISSING_TABLES,
    EXACTLY_ONCE,
    TOLERATES_MISMATCH,
    STATE_TABLE,
    STATE_PATH,
    CLUSTER,
];

/// The property with a server, and that with its port.
pub(super) const SERVERS: &[(&str, &str)] = &[("hostname", "port")];

const JSON: &str = "rows are sent as JSON, and the server checks them";
const LARGER: &str = "a task inserts what it gets at a time: consumer.override.max.poll.records makes that more";

/// Properties of the Java connector that are refused, or have no effect.
pub(super) const UNSERVED: &[Unserved] = &[
    no_effect("bypassFieldCleanup", JSON),
    no_effect("bypassRowBinary", JSON),
    no_effect("bypassSchemaValidation", JSON),
    no_effect("bufferCount", LARGER),
    no_effect("bufferFlushTime", LARGER),
    no_effect("clientVersion", "there is one client"),
    no_effect("clusterName", "the connector changes no tables"),
    no_effect("ignorePartitionsWhenBatching", "an insert has the records of one partition"),
    no_effect("reportInsertedOffsets", "offsets are committed after the insert in any case"),
    no_effect("tableRefreshInterval", "the columns of a table are read again after an error"),
    no_effect("auto.evolve.", "the connector changes no tables"),
    refused("auto.evolve", &["false"], "remove it, and add columns with ALTER TABLE: the connector changes no tables"),
    refused("customInsertFormat", &["false"], "remove it, and read JSON with JsonConverter"),
    refused("insertFormat", &["none", "json"], "remove it, and read JSON with JsonConverter"),
    refused("dateTimeFormats", &[], "remove it, and give dates their form with the transformation TimestampConverter"),
    refused(
        "debeziumCDCEnabled",
        &["false"],
        "remove it, and take rows out of changes with io.debezium.transforms.ExtractNewRecordState",
    ),
    refused(
        "jdbcConnectionProperties",
        &["?"],
        "remove it: clickhouseSettings has the settings of the server, and the system's certificates are trusted",
    ),
    refused("proxyType", &["none", "ignore", "direct"], "remove it: the connector connects without a proxy"),
    refused("ssl_socket_sni", &[], "remove it, and name the server itself"),
];
