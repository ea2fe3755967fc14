//! [`Settings`]: the values of the sink's properties.

use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig};

use super::super::properties::{
    AUTO_CREATE, AUTO_EVOLVE, Access, BATCH_SIZE, DELETE_ENABLED, FIELDS_WHITELIST, INSERT_MODE, MAX_RETRIES,
    PK_FIELDS, PK_MODE, QUOTES, RETRY_BACKOFF, TABLE_NAME_FORMAT, VALUE_COLUMN, duration,
};
use crate::database::conversions::{Conversions, removed_values};

/// What the worker does with records that the database refuses. The property is that of the worker.
const TOLERANCE: &str = "errors.tolerance";
/// The names of the coordinates of a record.
const COORDINATES: [&str; 3] = ["__connect_topic", "__connect_partition", "__connect_offset"];

/// `insert.mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum InsertMode {
    Insert,
    Upsert,
    Update,
}

/// `pk.mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyMode {
    None,
    Kafka,
    RecordKey,
    RecordValue,
    RecordHeader,
}

/// The values of the sink's properties.
#[derive(Debug)]
pub(super) struct Settings {
    pub(super) access: Access,
    pub(super) insert_mode: InsertMode,
    pub(super) key_mode: KeyMode,
    pub(super) key_fields: Vec<String>,
    pub(super) whitelist: Vec<String>,
    pub(super) table_format: String,
    pub(super) value_column: String,
    /// Whether the unquoted names of Ottla's SQL are in lower case in PostgreSQL.
    pub(super) folds_names: bool,
    pub(super) deletes: bool,
    pub(super) creates: bool,
    pub(super) evolves: bool,
    pub(super) conversions: Conversions,
    pub(super) batch_size: usize,
    pub(super) max_retries: i32,
    pub(super) backoff: Duration,
    /// Whether the other records of a batch are written when the database refuses one.
    pub(super) is_tolerant: bool,
}

impl Settings {
    pub(super) fn new(config: &Config) -> Result<Self, DataError> {
        let key_mode = key_mode(&config.string(&PK_MODE)?);
        let mut key_fields = config.list(&PK_FIELDS)?;
        if key_mode == KeyMode::Kafka && key_fields.is_empty() {
            key_fields = COORDINATES.map(str::to_owned).into();
        }
        if let Some(invalid) = check(config).into_iter().next() {
            return Err(invalid.into());
        }
        Ok(Self {
            access: Access::new(config)?,
            insert_mode: insert_mode(&config.string(&INSERT_MODE)?),
            key_mode,
            key_fields,
            whitelist: config.list(&FIELDS_WHITELIST)?,
            table_format: config.string(&TABLE_NAME_FORMAT)?,
            value_column: config.string(&VALUE_COLUMN)?,
            folds_names: !config.is_set(&QUOTES),
            deletes: config.optional_boolean(&DELETE_ENABLED)? != Some(false) && key_mode == KeyMode::RecordKey,
            creates: config.boolean(&AUTO_CREATE)?,
            evolves: config.boolean(&AUTO_EVOLVE)?,
            conversions: Conversions::new(config)?,
            batch_size: usize::try_from(config.int(&BATCH_SIZE)?).unwrap_or(1).max(1),
            max_retries: config.int(&MAX_RETRIES)?,
            backoff: duration(config, &RETRY_BACKOFF)?,
            is_tolerant: config.0.get(TOLERANCE).is_some_and(|tolerance| tolerance.trim().eq_ignore_ascii_case("all")),
        })
    }
}

fn insert_mode(text: &str) -> InsertMode {
    match text.to_ascii_lowercase().as_str() {
        "upsert" => InsertMode::Upsert,
        "update" => InsertMode::Update,
        _ => InsertMode::Insert,
    }
}

fn key_mode(text: &str) -> KeyMode {
    match text.to_ascii_lowercase().as_str() {
        "kafka" => KeyMode::Kafka,
        "record_key" => KeyMode::RecordKey,
        "record_value" => KeyMode::RecordValue,
        "record_header" => KeyMode::RecordHeader,
        _ => KeyMode::None,
    }
}

/// What is wrong with the properties together.
pub(in super::super) fn check(config: &Config) -> Vec<InvalidConfig> {
    let text = |key: &ConfigKey| config.string(key).unwrap_or_default();
    let (insert_mode, key_mode) = (insert_mode(&text(&INSERT_MODE)), key_mode(&text(&PK_MODE)));
    let mut invalid = removed_values(config);
    if config.optional_boolean(&DELETE_ENABLED) == Ok(Some(true)) && key_mode != KeyMode::RecordKey {
        invalid.push(config.invalid(&DELETE_ENABLED, "rows are deleted by the record's key: set pk.mode=record_key"));
    }
    if insert_mode != InsertMode::Insert && key_mode == KeyMode::None {
        invalid.push(config.invalid(&INSERT_MODE, "updating rows requires a primary key: set pk.mode"));
    }
    let fields = config.list(&PK_FIELDS).unwrap_or_default().len();
    if key_mode == KeyMode::Kafka && ![0, COORDINATES.len()].contains(&fields) {
        invalid.push(config.invalid(&PK_FIELDS, "pk.mode=kafka requires three columns: topic, partition and offset"));
    }
    invalid
}
