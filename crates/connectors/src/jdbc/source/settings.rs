//! [`Settings`]: the values of the source's properties.

use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig};

use super::super::dialect::Dialect;
use super::super::properties::{
    Access, BATCH_MAX_ROWS, INCREMENTING_COLUMN, INCREMENTING_MAPPING, MASKED_QUERY, MODE, NUMERIC_MAPPING,
    NUMERIC_PRECISION_MAPPING, POLL_INTERVAL, QUERY, QUERY_SUFFIX, TABLE_BLACKLIST, TABLE_EXCLUDE, TABLE_INCLUDE,
    TABLE_WHITELIST, TIMESTAMP_COLUMN, TIMESTAMP_DELAY, TIMESTAMP_GRANULARITY, TIMESTAMP_INITIAL, TIMESTAMP_MAPPING,
    TOPIC_PREFIX, VALIDATE_NON_NULL, duration,
};
use super::super::table::TableName;
use super::super::url::DatabaseUrl;
use super::choice::{Choice, Mapping};
use super::fields::{Formats, NumericMapping};
use super::granularity::Granularity;
use super::query::{Suffix, has_limit};

/// `mode`: the columns by which a query knows the rows that are new.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Mode {
    pub(super) has_number: bool,
    pub(super) has_timestamp: bool,
}

impl Mode {
    fn parse(text: &str) -> Self {
        let text = text.to_ascii_lowercase();
        Self { has_number: text.contains("incrementing"), has_timestamp: text.contains("timestamp") }
    }

    /// Whether each query reads all rows.
    pub(super) fn is_bulk(self) -> bool {
        !self.has_number && !self.has_timestamp
    }
}

/// The values of the source's properties.
#[derive(Debug)]
pub(super) struct Settings {
    pub(super) access: Access,
    pub(super) mode: Mode,
    /// The column with growing numbers; `None` for the one that the database numbers.
    number: Option<String>,
    numbers: Mapping,
    timestamps: Vec<String>,
    timestamps_of_tables: Mapping,
    /// `None` if the first query has no lower bound.
    pub(super) initial_ms: Option<i64>,
    pub(super) delay: Duration,
    pub(super) validates: bool,
    pub(super) query: Option<String>,
    pub(super) is_masked: bool,
    pub(super) suffix: String,
    pub(super) poll_interval: Duration,
    pub(super) max_rows: usize,
    pub(super) prefix: String,
    pub(super) formats: Formats,
}

impl Settings {
    pub(super) fn new(config: &Config) -> Result<Self, DataError> {
        if let Some(invalid) = check(config).into_iter().next() {
            return Err(invalid.into());
        }
        let text = |key: &ConfigKey| config.string(key).map(|text| Some(text).filter(|text| !text.is_empty()));
        let access = Access::new(config)?;
        let numeric = match config.string(&NUMERIC_MAPPING)?.to_ascii_lowercase().as_str() {
            "precision_only" => NumericMapping::PrecisionOnly,
            "best_fit" => NumericMapping::BestFit,
            "best_fit_eager_double" => NumericMapping::BestFitEagerDouble,
            _ if config.boolean(&NUMERIC_PRECISION_MAPPING)? => NumericMapping::PrecisionOnly,
            _ => NumericMapping::None,
        };
        let granularity = Granularity::parse(&config.string(&TIMESTAMP_GRANULARITY)?);
        Ok(Self {
            formats: Formats { numeric, granularity, clock: access.credentials.clock.clone() },
            access,
            mode: Mode::parse(&config.string(&MODE)?),
            number: text(&INCREMENTING_COLUMN)?,
            numbers: Mapping::new(config, &INCREMENTING_MAPPING)?,
            timestamps: config.list(&TIMESTAMP_COLUMN)?,
            timestamps_of_tables: Mapping::new(config, &TIMESTAMP_MAPPING)?,
            initial_ms: match config.0.get(TIMESTAMP_INITIAL.name) {
                Some(_) => Some(config.long(&TIMESTAMP_INITIAL)?),
                None => None,
            },
            delay: duration(config, &TIMESTAMP_DELAY)?,
            validates: config.boolean(&VALIDATE_NON_NULL)?,
            query: query(config)?,
            is_masked: text(&MASKED_QUERY)?.is_some(),
            suffix: config.string(&QUERY_SUFFIX)?,
            poll_interval: duration(config, &POLL_INTERVAL)?,
            max_rows: usize::try_from(config.int(&BATCH_MAX_ROWS)?).unwrap_or(1).max(1),
            prefix: config.string(&TOPIC_PREFIX)?,
        })
    }
}

impl Settings {
    /// The column with growing numbers of a table, or of the query. `None` if the mode needs none, or for the one that
    /// the database numbers.
    ///
    /// # Errors
    /// When the properties do not name one for this table.
    pub(super) fn number(&self, table: Option<&TableName>) -> Result<Option<String>, DataError> {
        if !self.mode.has_number {
            return Ok(None);
        }
        let mapped = table.map(|table| self.numbers.of(table)).transpose()?.and_then(<[String]>::first);
        Ok(mapped.or(self.number.as_ref()).cloned())
    }

    /// The columns with the time of the last change of a table, or of the query. The first that is not null counts.
    /// The list is empty if the mode uses no time.
    ///
    /// # Errors
    /// As [`Self::number`].
    pub(super) fn timestamps(&self, table: Option<&TableName>) -> Result<Vec<String>, DataError> {
        if !self.mode.has_timestamp {
            return Ok(Vec::new());
        }
        let mapped = table.map(|table| self.timestamps_of_tables.of(table)).transpose()?.unwrap_or_default();
        Ok(if mapped.is_empty() { self.timestamps.clone() } else { mapped.to_vec() })
    }
}

/// The query in the place of tables.
pub(super) fn query(config: &Config) -> Result<Option<String>, InvalidConfig> {
    let texts = [config.string(&QUERY)?, config.string(&MASKED_QUERY)?];
    Ok(texts.into_iter().find(|text| !text.is_empty()))
}

/// What is wrong with the properties together.
pub(in super::super) fn check(config: &Config) -> Vec<InvalidConfig> {
    let text = |key: &ConfigKey| config.string(key).unwrap_or_default();
    let list = |key: &ConfigKey| config.list(key).unwrap_or_default();
    let has = |key: &ConfigKey| !list(key).is_empty();
    let queries = [&QUERY, &MASKED_QUERY].map(|key| Some(key).filter(|key| !text(key).is_empty()));
    let (mode, query) = (Mode::parse(&text(&MODE)), queries[1].or(queries[0]));
    let has_query = query.is_some();
    let mut invalid: Vec<InvalidConfig> = [
        Choice::new(config).err(),
        Mapping::new(config, &INCREMENTING_MAPPING).err(),
        Mapping::new(config, &TIMESTAMP_MAPPING).err(),
    ]
    .into_iter()
    .flatten()
    .collect();
    let chooses = [&TABLE_WHITELIST, &TABLE_BLACKLIST, &TABLE_INCLUDE, &TABLE_EXCLUDE].into_iter().any(has);
    if let Some(query) = query.filter(|_| chooses || queries[0].is_some() && queries[1].is_some()) {
        invalid.push(config.invalid(query, "a connector can read either tables or one query"));
    }
    if has(&TABLE_WHITELIST) && has(&TABLE_BLACKLIST) {
        invalid.push(config.invalid(&TABLE_BLACKLIST, "table.whitelist already specifies the tables"));
    }
    if has(&TABLE_EXCLUDE) && !has(&TABLE_INCLUDE) {
        invalid.push(config.invalid(&TABLE_EXCLUDE, "it excludes tables from table.include.list, which is not set"));
    }
    if has(&TABLE_INCLUDE) && (has(&TABLE_WHITELIST) || has(&TABLE_BLACKLIST)) {
        invalid.push(
            config.invalid(&TABLE_INCLUDE, "remove table.whitelist and table.blacklist, which also select tables"),
        );
    }
    if has(&TIMESTAMP_MAPPING) && has(&TIMESTAMP_COLUMN) {
        invalid.push(config.invalid(&TIMESTAMP_MAPPING, "timestamp.column.name already specifies the columns"));
    }
    if has(&INCREMENTING_MAPPING) && !text(&INCREMENTING_COLUMN).is_empty() {
        invalid.push(config.invalid(&INCREMENTING_MAPPING, "incrementing.column.name already specifies the column"));
    }
    if mode.has_timestamp && !has(&TIMESTAMP_COLUMN) && (has_query || !has(&TIMESTAMP_MAPPING)) {
        invalid.push(config.invalid(&TIMESTAMP_COLUMN, "this mode requires a timestamp column"));
    }
    if mode.has_number && has_query && text(&INCREMENTING_COLUMN).is_empty() {
        invalid.push(config.invalid(&INCREMENTING_COLUMN, "this mode requires the incrementing column of the query"));
    }
    let dialect = match Access::new(config).map(|access| access.url) {
        Ok(DatabaseUrl::Mysql(_) | DatabaseUrl::MariaDb(_)) => Dialect::Mysql,
        Ok(DatabaseUrl::Sqlite(_)) => Dialect::Sqlite,
        _ => Dialect::Postgres,
    };
    if let (false, Err(cause)) = (mode.is_bulk(), Suffix::new(&text(&QUERY_SUFFIX), dialect)) {
        invalid.push(config.invalid(&QUERY_SUFFIX, cause));
    }
    if let Some(query) = query.filter(|query| !mode.is_bulk() && has_limit(&text(query), dialect)) {
        let cause = "LIMIT, OFFSET or FETCH would hide all other rows from every poll: move the limit to query.suffix, \
                     or use mode=bulk";
        // The query can be masked.
        invalid.push(InvalidConfig { value: None, ..config.invalid(query, cause) });
    }
    if has_query && text(&TOPIC_PREFIX).is_empty() {
        invalid.push(config.invalid(&TOPIC_PREFIX, "required as the topic name for a query"));
    }
    invalid
}
