//! [`With`]: the properties of a `WITH` clause that are no formats.

use std::time::Duration;

use crate::ast::Properties;
use crate::catalog::{Schema, StatementError, TimestampColumn, WindowInfo, WindowType};
use crate::types::SqlType;
use crate::value::Value;

/// Properties of every `CREATE` statement.
const COMMON: &[&str] = &[
    "CLEANUP_POLICY",
    "FORMAT",
    "KAFKA_TOPIC",
    "KEY_DELIMITER",
    "KEY_FORMAT",
    "KEY_PROTOBUF_NULLABLE_REPRESENTATION",
    "KEY_SCHEMA_FULL_NAME",
    "KEY_SCHEMA_ID",
    "PARTITIONS",
    "REPLICAS",
    "RETENTION_MS",
    "TIMESTAMP",
    "TIMESTAMP_FORMAT",
    "VALUE_AVRO_SCHEMA_FULL_NAME",
    "VALUE_DELIMITER",
    "VALUE_FORMAT",
    "VALUE_PROTOBUF_NULLABLE_REPRESENTATION",
    "VALUE_SCHEMA_FULL_NAME",
    "VALUE_SCHEMA_ID",
    "WRAP_SINGLE_VALUE",
];
/// Properties of statements with columns.
const OF_SOURCES: &[&str] = &["SOURCED_BY_CONNECTOR", "SOURCE_CONNECTOR", "WINDOW_SIZE", "WINDOW_TYPE"];

/// The properties of a `WITH` clause that are no formats.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct With {
    pub(super) topic: Option<String>,
    pub(super) partitions: Option<i32>,
    pub(super) replicas: Option<i16>,
    pub(super) retention_ms: Option<i64>,
    pub(super) timestamp: Option<TimestampColumn>,
    pub(super) window: Option<WindowInfo>,
    pub(super) wraps_single_value: Option<bool>,
}

fn refuse<T>(cause: impl Into<String>) -> Result<T, StatementError> {
    Err(StatementError::new(cause))
}

/// The text of a property, whatever its literal.
pub(super) fn text(properties: &Properties, name: &str) -> Option<String> {
    match properties.get(name)? {
        Value::String(text) => Some(text.to_string()),
        Value::Integer(number) => Some(number.to_string()),
        Value::Bigint(number) => Some(number.to_string()),
        Value::Boolean(value) => Some(value.to_string()),
        _ => None,
    }
}

fn number<T: TryFrom<i64>>(properties: &Properties, name: &str, java: &str) -> Result<Option<T>, StatementError> {
    let Some(text) = text(properties, name) else { return Ok(None) };
    match text.trim().parse::<i64>().ok().and_then(|number| T::try_from(number).ok()) {
        Some(number) => Ok(Some(number)),
        None => refuse(format!("{name}={text}: expected a number of type {java}.")),
    }
}

impl With {
    /// Reads the clause. `has_columns` tells `CREATE` with columns from `CREATE … AS SELECT`.
    pub(super) fn read(properties: &Properties, has_columns: bool) -> Result<Self, StatementError> {
        let is_known = |name: &str| COMMON.contains(&name) || has_columns && OF_SOURCES.contains(&name);
        let unknown: Vec<&str> = properties.keys().map(String::as_str).filter(|name| !is_known(name)).collect();
        if !unknown.is_empty() {
            return refuse(format!("These WITH properties are not supported here: {}.", unknown.join(",")));
        }
        let topic = text(properties, "KAFKA_TOPIC");
        match &topic {
            None if has_columns => {
                return refuse("WITH requires KAFKA_TOPIC, the topic that contains the rows.");
            }
            Some(name) if name.trim().is_empty() => {
                return refuse("KAFKA_TOPIC must specify a topic name.");
            }
            _ => {}
        }
        let wraps_single_value = match text(properties, "WRAP_SINGLE_VALUE").map(|text| text.to_lowercase()).as_deref()
        {
            None => None,
            Some("true") => Some(true),
            Some("false") => Some(false),
            Some(other) => {
                return refuse(format!("WRAP_SINGLE_VALUE={other}: expected true or false."));
            }
        };
        let timestamp = text(properties, "TIMESTAMP")
            .map(|name| TimestampColumn { name: column_name(&name), format: text(properties, "TIMESTAMP_FORMAT") });
        Ok(Self {
            topic,
            partitions: number(properties, "PARTITIONS", "INT")?,
            replicas: number(properties, "REPLICAS", "SHORT")?,
            retention_ms: number(properties, "RETENTION_MS", "LONG")?,
            timestamp,
            window: window(properties)?,
            wraps_single_value,
        })
    }
}

/// The name of a column in a property: upper case, unless it is quoted.
fn column_name(text: &str) -> String {
    let text = text.trim();
    let quoted = |quote: char| text.strip_prefix(quote).and_then(|text| text.strip_suffix(quote));
    match quoted('`').or_else(|| quoted('"')) {
        Some(name) => name.to_owned(),
        None => text.to_uppercase(),
    }
}

fn window(properties: &Properties) -> Result<Option<WindowInfo>, StatementError> {
    let size = text(properties, "WINDOW_SIZE").map(|text| duration("WINDOW_SIZE", &text)).transpose()?;
    let kind = match text(properties, "WINDOW_TYPE").map(|text| text.to_uppercase()).as_deref() {
        None => None,
        Some("SESSION") => Some(WindowType::Session),
        Some("HOPPING") => Some(WindowType::Hopping),
        Some("TUMBLING") => Some(WindowType::Tumbling),
        Some(other) => {
            return refuse(format!("WINDOW_TYPE={other}: expected SESSION, HOPPING or TUMBLING."));
        }
    };
    match (kind, size) {
        (None | Some(WindowType::Session), Some(_)) => {
            refuse("WINDOW_SIZE applies only to HOPPING and TUMBLING windows.")
        }
        (Some(kind @ (WindowType::Hopping | WindowType::Tumbling)), None) => {
            refuse(format!("{kind} windows require a size in the WITH clause, such as WINDOW_SIZE='10 SECONDS'."))
        }
        (kind, size) => Ok(kind.map(|kind| WindowInfo { kind, size, is_final: false })),
    }
}

/// "10 SECONDS".
pub(super) fn duration(property: &str, text: &str) -> Result<Duration, StatementError> {
    let refused = |cause: String| {
        StatementError::new(format!("{property}='{text}' is not a duration, such as '10 SECONDS'. {cause}"))
    };
    let parts: Vec<&str> = text.split_whitespace().collect();
    let [size, unit] = parts.as_slice() else {
        return Err(refused(format!("Expected two words, but found {}.", parts.len())));
    };
    let size: u64 = size.parse().map_err(|_| refused(format!("'{size}' must be an integer.")))?;
    let unit = unit.to_uppercase();
    let millis = match unit.trim_end_matches('S') {
        "MILLISECOND" => 1,
        "SECOND" => 1000,
        "MINUTE" => 60_000,
        "HOUR" => 3_600_000,
        "DAY" => 86_400_000,
        _ => {
            return Err(refused(format!(
                "'{unit}' must be a unit from NANOSECONDS to DAYS, such as SECONDS or HOURS."
            )));
        }
    };
    Ok(Duration::from_millis(size.saturating_mul(millis)))
}

/// Refuses a `TIMESTAMP` column that has no timestamp.
pub(super) fn check_timestamp(timestamp: Option<&TimestampColumn>, schema: &Schema) -> Result<(), StatementError> {
    let Some(TimestampColumn { name, format }) = timestamp else { return Ok(()) };
    let Some(column) = schema.find(name) else {
        return refuse(format!("The TIMESTAMP column '{name}' in the WITH clause does not exist."));
    };
    match (&column.field.sql_type, format) {
        (SqlType::String, Some(_))
        | (SqlType::Bigint | SqlType::Timestamp | SqlType::TimestampMicros | SqlType::TimestampTz, None) => Ok(()),
        (SqlType::String, None) => refuse("A TIMESTAMP column of type STRING requires a pattern in TIMESTAMP_FORMAT."),
        (_, Some(_)) => refuse("TIMESTAMP_FORMAT applies only to TIMESTAMP columns of type STRING."),
        (_, None) => refuse(format!(
            "The TIMESTAMP column `{name}` must have type BIGINT, TIMESTAMP, or STRING with a TIMESTAMP_FORMAT."
        )),
    }
}
