//! Properties of Confluent's connectors that are refused, or have no effect.

use ottla_connect_api::config::{Unserved, no_effect, refused};

const CREDENTIALS: &str = "remove it, and set connection.user and connection.password: Java classes cannot be loaded";
const DATES: &str = "remove it: dates have no time zone";
const DIALECT: &str = "connection.url determines the database type";
const CALENDAR: &str = "dates always use the Gregorian calendar";

/// The names of UTC in Java, in any case of letters.
pub(super) const UTC_NAMES: &[&str] = &[
    "UTC",
    "Etc/UTC",
    "GMT",
    "Etc/GMT",
    "UCT",
    "Etc/UCT",
    "UT",
    "Z",
    "Zulu",
    "Etc/Zulu",
    "Universal",
    "Etc/Universal",
    "Greenwich",
    "Etc/Greenwich",
    "GMT0",
    "Etc/GMT0",
    "GMT+0",
    "GMT-0",
    "Etc/GMT+0",
    "Etc/GMT-0",
    "UTC+0",
    "+00:00",
    "-00:00",
    "GMT+00:00",
    "UTC+00:00",
];

/// Those of `JdbcSourceConnector`.
pub(super) const SOURCE: &[Unserved] = &[
    refused("jdbc.credentials.provider.class", &[], CREDENTIALS),
    no_effect("date.calendar.system", CALENDAR),
    no_effect("dialect.name", DIALECT),
    no_effect("max.buffer.size", "batch.max.rows limits the number of rows in memory"),
    no_effect("poll.linger.ms", "rows are not held back for batching"),
    no_effect("query.retry.attempts", "queries are retried while the database is unreachable"),
    no_effect("table.monitoring.startup.polling.limit.ms", "the connector always waits for the initial table list"),
    no_effect("transaction.isolation.mode", "the database default applies"),
];

/// Those of `JdbcSinkConnector`.
pub(super) const SINK: &[Unserved] = &[
    refused("date.timezone", &["DB_TIMEZONE", "UTC"], DATES),
    refused("jdbc.credentials.provider.class", &[], CREDENTIALS),
    refused("timestamp.fields.list", &[], "remove it: Connect logical types determine which fields are times"),
    no_effect("date.calendar.system", CALENDAR),
    no_effect("dialect.name", DIALECT),
    no_effect("mssql.use.merge.holdlock", "SQL Server is not supported"),
    no_effect("table.types", "the connector writes to any table that the database allows it to"),
    no_effect("timestamp.precision.mode", "times have millisecond precision"),
    no_effect("trim.sensitive.log", "values are not logged"),
];
