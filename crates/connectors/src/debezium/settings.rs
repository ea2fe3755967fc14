//! [`Common`]: the values of the properties that all connectors share.

use std::sync::Once;
use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, JavaPatterns};
use ottla_connect_api::data::{Data, Header, Schema, Type, Value};
use ottla_env::random;
use ottla_protocol::hex;

use super::binary::BinaryMode;
use super::decimal::DecimalMode;
use super::filter::{ColumnFilter, KeyColumns, patterns};
use super::inexact::lossy_column;
use super::mapping::Mappings;
use super::names::{Names, TableId};
use super::properties as p;
use super::shape::Operation;
use super::signals::SignalSettings;
use super::snapshot::reads;
use super::temporal::TimeMode;
use crate::warnings;

/// What happens to a value that has no form in a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnFailure {
    Fail,
    Warn,
    Skip,
}

impl OnFailure {
    /// Fails unless the configuration allows a substitute for a value. `logged` limits the warnings to one per column.
    pub(crate) fn allow(self, table: &TableId, column: &str, remedy: &str, logged: &Once) -> Result<(), DataError> {
        match self {
            Self::Fail => return Err(lossy_column(table, column, remedy)),
            Self::Warn => {
                logged.call_once(|| tracing::warn!(%table, column, remedy, "replacing values that cannot be converted"))
            }
            Self::Skip => {}
        }
        Ok(())
    }
}

/// `snapshot.mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SnapshotMode {
    /// At each start.
    Always,
    /// Before the first change.
    Initial,
    /// The same, and no changes after it.
    InitialOnly,
    Never,
    /// Before the first change, and after a gap in the changes.
    WhenNeeded,
}

impl SnapshotMode {
    /// Reads the property, for which each connector has some of these words.
    pub(crate) fn new(config: &Config, key: &ConfigKey) -> Result<Self, InvalidConfig> {
        Ok(match config.string(key)?.to_ascii_lowercase().as_str() {
            "always" => Self::Always,
            "initial_only" => Self::InitialOnly,
            "no_data" | "recovery" | "schema_only" | "schema_only_recovery" => Self::Never,
            "when_needed" => Self::WhenNeeded,
            _ => Self::Initial,
        })
    }

    /// Whether the work begins with a snapshot. `is_new`: there is no stored position.
    pub(crate) fn wants_snapshot(self, is_new: bool) -> bool {
        match self {
            Self::Always => true,
            Self::Never => false,
            Self::Initial | Self::InitialOnly | Self::WhenNeeded => is_new,
        }
    }
}

/// The values of the properties that all connectors share.
#[derive(Debug)]
pub(crate) struct Common {
    pub(crate) names: Names,
    pub(crate) decimal: DecimalMode,
    pub(crate) time: TimeMode,
    pub(crate) binary: BinaryMode,
    pub(crate) columns: ColumnFilter,
    pub(crate) keys: KeyColumns,
    pub(crate) mappings: Mappings,
    pub(crate) has_tombstones: bool,
    /// Codes of operations.
    skipped: Vec<String>,
    pub(crate) skips_unchanged: bool,
    pub(crate) has_transactions: bool,
    pub(crate) heartbeat: Option<Duration>,
    pub(crate) heartbeat_query: Option<String>,
    pub(crate) snapshot_tables: JavaPatterns,
    /// Queries by the names of their tables.
    pub(crate) snapshot_selects: Vec<(String, String)>,
    pub(crate) snapshot_delay: Duration,
    /// Never with an outbox, whose messages a snapshot would send again.
    snapshots_altered: bool,
    pub(crate) max_batch: usize,
    /// The headers of all records.
    pub(crate) headers: Vec<Header>,
    pub(crate) placeholder: Vec<u8>,
    pub(crate) on_failure: OnFailure,
    /// `None` has no end.
    pub(crate) max_retries: Option<u32>,
    pub(crate) retry_wait: Duration,
    pub(crate) signals: SignalSettings,
}

/// A property with milliseconds.
pub(crate) fn duration(config: &Config, key: &ConfigKey) -> Result<Duration, InvalidConfig> {
    Ok(Duration::from_millis(u64::try_from(config.long(key)?).unwrap_or_default()))
}

/// A text that may be missing.
pub(crate) fn text(config: &Config, key: &ConfigKey) -> Result<Option<String>, InvalidConfig> {
    Ok(Some(config.string(key)?).filter(|text| !text.is_empty()))
}

/// Whether the configuration lets a truncation become an event.
pub(crate) fn emits_truncates(config: &Config) -> bool {
    let skipped = config.list(&p::SKIPPED_OPERATIONS).unwrap_or_default();
    !skipped.is_empty() && !skipped.iter().any(|code| code.eq_ignore_ascii_case(Operation::Truncate.code()))
}

/// Whether the configuration turns rows into messages.
pub(crate) fn is_outbox(config: &Config) -> bool {
    let mut classes = config.0.iter().filter(|(name, _)| name.starts_with("transforms.") && name.ends_with(".type"));
    classes.any(|(_, class)| class.trim().ends_with("EventRouter"))
}

impl Common {
    /// Reads the properties. `connector` is the name of the connector in `source`.
    pub(crate) fn new(config: &Config, connector: &str) -> Result<Self, InvalidConfig> {
        let names = Names::new(config)?;
        let selects = config.list(&p::SNAPSHOT_SELECTS)?.into_iter().filter_map(|table| {
            let query = config.0.get(&format!("{}.{table}", p::SNAPSHOT_SELECTS.name))?;
            Some((table, query.clone()))
        });
        let heartbeat = duration(config, &p::HEARTBEAT_INTERVAL)?;
        let headers =
            if config.boolean(&p::EXTENDED_HEADERS)? { headers(&names.prefix, connector) } else { Vec::new() };
        Ok(Self {
            decimal: match config.string(&p::DECIMAL_MODE)?.to_ascii_lowercase().as_str() {
                "double" => DecimalMode::Double,
                "string" => DecimalMode::String,
                _ => DecimalMode::Precise,
            },
            time: match config.string(&p::TIME_MODE)?.to_ascii_lowercase().as_str() {
                "adaptive_time_microseconds" => TimeMode::AdaptiveTimeMicroseconds,
                "connect" => TimeMode::Connect,
                "isostring" => TimeMode::IsoString,
                "microseconds" => TimeMode::Microseconds,
                "nanoseconds" => TimeMode::Nanoseconds,
                _ => TimeMode::Adaptive,
            },
            binary: match config.string(&p::BINARY_MODE)?.to_ascii_lowercase().as_str() {
                "base64" => BinaryMode::Base64,
                "base64-url-safe" => BinaryMode::Base64UrlSafe,
                "hex" => BinaryMode::Hex,
                _ => BinaryMode::Bytes,
            },
            columns: ColumnFilter::new(config)?,
            keys: KeyColumns::new(config)?,
            mappings: Mappings::new(config)?,
            has_tombstones: config.boolean(&p::TOMBSTONES)?,
            skipped: config.list(&p::SKIPPED_OPERATIONS)?.iter().map(|code| code.to_ascii_lowercase()).collect(),
            skips_unchanged: config.boolean(&p::SKIP_UNCHANGED)?,
            has_transactions: config.boolean(&p::TRANSACTIONS)?,
            heartbeat: Some(heartbeat).filter(|interval| !interval.is_zero()),
            heartbeat_query: text(config, &p::HEARTBEAT_QUERY)?,
            snapshot_tables: patterns(config, &p::SNAPSHOT_TABLES)?,
            snapshot_selects: selects.collect(),
            snapshot_delay: duration(config, &p::SNAPSHOT_DELAY)?,
            snapshots_altered: config.boolean(&p::SNAPSHOT_ALTERED)? && !is_outbox(config),
            max_batch: usize::try_from(config.int(&p::MAX_BATCH)?).unwrap_or(1).max(1),
            headers,
            placeholder: placeholder(&config.string(&p::PLACEHOLDER)?).ok_or_else(|| {
                config.invalid(&p::PLACEHOLDER, "hex: must be followed by pairs of hexadecimal digits")
            })?,
            on_failure: match config.string(&p::CONVERTING_FAILURE)?.to_ascii_lowercase().as_str() {
                "warn" => OnFailure::Warn,
                "skip" => OnFailure::Skip,
                _ => OnFailure::Fail,
            },
            max_retries: u32::try_from(config.int(&p::MAX_RETRIES)?).ok(),
            retry_wait: duration(config, &p::RETRY_WAIT)?,
            signals: SignalSettings::new(config)?,
            names,
        })
    }

    /// Whether the initial snapshot reads all rows of a table.
    pub(crate) fn snapshots_all_rows(&self, id: &TableId) -> Result<bool, DataError> {
        Ok(reads(self, id)? && self.snapshot_selects.iter().all(|(table, _)| *table != id.to_string()))
    }

    /// Whether a table gets a new snapshot after DDL has changed its rows.
    fn snapshots_altered(&self, id: &TableId, mode: SnapshotMode) -> Result<bool, DataError> {
        let is_allowed = self.snapshots_altered && mode != SnapshotMode::Never && !self.signals.is_table(id);
        Ok(is_allowed && self.snapshots_all_rows(id)?)
    }

    /// The same for a table that has been altered. Warns if its copies stay outdated.
    pub(crate) fn repeats_snapshot(&self, id: &TableId, mode: SnapshotMode) -> Result<bool, DataError> {
        let repeats = self.snapshots_altered(id, mode)?;
        if repeats {
            tracing::info!(table = %id, "a DDL statement has changed the rows of a table; taking a new snapshot");
        } else if !self.signals.is_table(id) {
            warnings::TABLE_ALTERED.report_and_log(&id.to_string());
        }
        Ok(repeats)
    }

    /// Fails if a table whose key has been converted would get a snapshot, after which each row could have two keys.
    pub(crate) fn check_converted_key(&self, id: &TableId, mode: SnapshotMode) -> Result<(), DataError> {
        if !self.snapshots_altered(id, mode)? {
            return Ok(());
        }
        Err(DataError::new(format!(
            "ALTER TABLE has converted the key of table {id}, and a snapshot would not delete former keys. Set \
             snapshot.altered.tables=false until the task has continued. If the keys have new values or are serialized \
             differently, first delete the topic and empty the copies. If any keys or values have changed, take a \
             snapshot afterward"
        )))
    }

    /// Whether events of an operation are left out.
    pub(crate) fn skips(&self, operation: Operation) -> bool {
        self.ignores(operation) || (self.skipped.is_empty() && operation == Operation::Truncate)
    }

    /// Whether `skipped.operations` names an operation.
    pub(crate) fn ignores(&self, operation: Operation) -> bool {
        self.skipped.iter().any(|code| code == operation.code())
    }

    /// Whether the truncation of a captured table stops the task.
    pub(crate) fn stops_at_truncate(&self, table: &TableId) -> bool {
        self.skipped.is_empty() && !self.signals.is_table(table)
    }
}

/// Debezium's headers of the context. The task is always the first: a connector has one.
fn headers(prefix: &str, connector: &str) -> Vec<Header> {
    let run = uuid::Uuid::from_bytes(random::uuid_v4()).to_string();
    let values = [("connectorLogicalName", prefix), ("taskId", "0"), ("connectorName", connector), ("runId", &run)];
    let schema = std::sync::Arc::new(Schema::new(Type::String));
    let header = |(name, value): (&str, &str)| {
        let data = Data { schema: Some(schema.clone()), value: Value::String(value.to_owned()) };
        (format!("__debezium.context.{name}"), data)
    };
    values.map(header).into()
}

/// The bytes of `unavailable.value.placeholder`.
fn placeholder(text: &str) -> Option<Vec<u8>> {
    match text.strip_prefix("hex:") {
        Some(digits) => hex::decode(digits),
        None => Some(text.as_bytes().to_vec()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_placeholder_may_be_bytes() {
        assert_eq!(placeholder("hex:00ff"), Some(vec![0, 255]));
        assert_eq!(placeholder("hex:0"), None);
        assert_eq!(placeholder("none"), Some(b"none".to_vec()));
    }
}
