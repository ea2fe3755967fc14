//! Sources: rows of topics with their headers, timestamps, partitions, offsets and keys.

use std::sync::Arc;

use bytes::Bytes;
use ottla_streams::{
    AutoOffsetReset, BoxError, Consumed, Context, FixedKeyContext, FixedKeyProcessor, FixedKeyRecord, Header, KStream,
    KTable, Materialized, Processor, Record, Serde, Windowed,
};

use super::Build;
use super::log::{Logger, Outcome};
use super::row::{QueryKey, Row};
use super::serde::SourceSerde;
use super::usage::used_columns;
use super::view::{NO_TIME, ViewRow};
use crate::ast::SourceKind;
use crate::catalog::{Place, Source, StatementError};
use crate::formats::{Format, FormatName, Layout, Part, RowSerde};
use crate::planner::Step;
use crate::time::{Pattern, Zone};
use crate::value::Value;

/// The columns that a source adds to its rows.
#[derive(Debug, Clone)]
pub(crate) struct Additions {
    headers: Arc<[Place]>,
    keys: usize,
    is_windowed: bool,
}

/// What a record has beside key and value.
struct Metadata<'a> {
    headers: &'a [Header],
    timestamp_ms: i64,
    /// Partition and offset.
    origin: Option<(i32, i64)>,
}

fn header_value(value: Option<&Bytes>) -> Value {
    value.map_or(Value::Null, |value| Value::Bytes(value.clone()))
}

impl Additions {
    pub(crate) fn new(source: &Source) -> Self {
        let headers = source.schema.headers().map(|column| column.place.clone()).collect();
        Self { headers, keys: source.schema.key().count(), is_windowed: source.is_windowed() }
    }

    pub(crate) fn headers(&self, row: &mut Row, headers: &[Header]) {
        for place in &*self.headers {
            row.push(match place {
                Place::Header(name) => {
                    let last = headers.iter().rev().find(|(key, _)| **key == *name.as_bytes());
                    header_value(last.and_then(|(_, value)| value.as_ref()))
                }
                _ => {
                    let header = |(key, value): &Header| {
                        let key = Value::string(String::from_utf8_lossy(key));
                        Value::Struct(Arc::from([key, header_value(value.as_ref())]))
                    };
                    Value::Array(headers.iter().map(header).collect())
                }
            });
        }
    }

    fn key<K: QueryKey>(&self, row: &mut Row, key: Option<&K>) {
        match key {
            Some(key) => row.extend_from_slice(key.values()),
            None => row.extend(std::iter::repeat_n(Value::Null, self.keys)),
        }
        if self.is_windowed {
            let window = key.and_then(QueryKey::window);
            row.push(window.map_or(Value::Null, |window| Value::Bigint(window.start_ms)));
            row.push(window.map_or(Value::Null, |window| Value::Bigint(window.end_ms)));
        }
    }

    /// The row of a view with the added columns. The store has the headers already; partition and offset of the record
    /// are unknown.
    pub(crate) fn of_view(&self, found: &ViewRow) -> Row {
        let metadata = Metadata { headers: &[], timestamp_ms: found.timestamp_ms, origin: None };
        let row = found.row.clone();
        match found.window {
            None => self.record(row, Some(&found.key), &metadata),
            Some(window) => self.record(row, Some(&Windowed { key: found.key.clone(), window }), &metadata),
        }
    }

    fn all<K: QueryKey>(&self, row: &Row, key: Option<&K>, metadata: &Metadata<'_>) -> Row {
        // Timestamp, partition and offset, and the bounds of a window.
        let added = self.headers.len() + self.keys + 5;
        let mut all = Row::with_capacity(row.len() + added);
        all.extend_from_slice(row);
        self.headers(&mut all, metadata.headers);
        self.record(all, key, metadata)
    }

    fn record<K: QueryKey>(&self, mut row: Row, key: Option<&K>, metadata: &Metadata<'_>) -> Row {
        row.push(if metadata.timestamp_ms == NO_TIME { Value::Null } else { Value::Bigint(metadata.timestamp_ms) });
        row.push(metadata.origin.map_or(Value::Null, |(partition, _)| Value::Integer(partition)));
        row.push(metadata.origin.map_or(Value::Null, |(_, offset)| Value::Bigint(offset)));
        self.key(&mut row, key);
        row
    }
}

/// Adds the columns to the records of a stream.
struct AddToStream(Additions);

impl<K: QueryKey> FixedKeyProcessor<K, Row, Row> for AddToStream {
    fn process(
        &mut self,
        context: &mut FixedKeyContext<'_, K, Row>,
        record: FixedKeyRecord<'_, K, Row>,
    ) -> Result<(), BoxError> {
        let origin = context.context().metadata().map(|origin| (origin.partition, origin.offset));
        let metadata = Metadata { headers: record.headers(), timestamp_ms: record.timestamp_ms(), origin };
        let row = record.value().map(|row| self.0.all(row, record.key(), &metadata));
        context.forward(record.with_value(row.as_ref()))
    }
}

/// The message for a record that is skipped because of its `TIMESTAMP` column.
pub(crate) const NO_ROW_TIME: &str = "Cannot determine the row time";

/// Reads the value of a `TIMESTAMP` column.
pub(crate) fn row_time(value: Option<&Value>, pattern: Option<&Pattern>, zone: &Zone) -> Result<i64, String> {
    match (value, pattern) {
        (Some(Value::Bigint(time) | Value::Timestamp(time)), _) => Ok(*time),
        (Some(Value::Micros(time)), _) => Ok(time.div_euclid(1_000)),
        (Some(Value::String(text)), Some(pattern)) => pattern
            .parse_timestamp(text, zone)
            .map_err(|error| format!("'{text}' does not match TIMESTAMP_FORMAT: {error}")),
        (other, _) => Err(format!("{:?} is not a timestamp", other.unwrap_or(&Value::Null))),
    }
}

/// The timestamp in a column.
pub(super) struct Timestamps {
    /// The place of the column in the key or in the value.
    column: (Place, usize),
    pattern: Option<Arc<Pattern>>,
    zone: Zone,
    is_strict: bool,
    logger: Logger,
}

impl Timestamps {
    /// How the rows of a schema get their timestamps; none if they have those of their records.
    pub(super) fn new(
        build: &Build<'_>,
        timestamp: Option<&crate::catalog::TimestampColumn>,
        schema: &crate::catalog::Schema,
        logger: Logger,
    ) -> Result<Option<Self>, StatementError> {
        let Some(timestamp) = timestamp else { return Ok(None) };
        let column = schema
            .find(&timestamp.name)
            .ok_or_else(|| StatementError::new(format!("TIMESTAMP='{}' does not match any column", timestamp.name)))?;
        let is_own = |field: &&crate::types::Field| field.name == timestamp.name;
        let index = match column.place {
            Place::Key => schema.key().take_while(|field| !is_own(field)).count(),
            _ => schema.value().take_while(|field| !is_own(field)).count(),
        };
        let pattern = timestamp.format.as_deref().map(Pattern::of).transpose();
        let pattern = pattern.map_err(|error| StatementError::new(error.to_string()))?;
        let is_strict = build.settings.throws_on_invalid_timestamp();
        let zone = build.environment.functions.time_zone().cloned().unwrap_or_else(Zone::utc);
        Ok(Some(Self { column: (column.place.clone(), index), pattern, zone, is_strict, logger }))
    }

    fn read(&self, key: &[Value], row: &[Value]) -> Result<i64, String> {
        let (place, index) = &self.column;
        let value = if *place == Place::Key { key.get(*index) } else { row.get(*index) };
        row_time(value, self.pattern.as_deref(), &self.zone)
    }

    /// The `ROWTIME` of a row that is kept even if it has none.
    pub(super) fn nullable(&self, key: &[Value], row: &[Value]) -> Result<Value, BoxError> {
        match self.read(key, row) {
            Err(cause) if self.is_strict => Err(cause.into()),
            time => Ok(time.map_or(Value::Null, Value::Bigint)),
        }
    }

    pub(super) fn extract(&self, key: &[Value], row: &[Value]) -> Result<i64, BoxError> {
        match self.read(key, row) {
            Ok(time) => Ok(time),
            Err(cause) => {
                self.logger.record_as(Outcome::Skipped, row, NO_ROW_TIME, Some(cause.clone()));
                if self.is_strict { Err(cause.into()) } else { Ok(-1) }
            }
        }
    }
}

/// Gives records the timestamps in a column. Deleted rows get the highest timestamp so far.
struct WithTimestamps(Arc<Timestamps>);

impl<K: QueryKey> Processor<K, Row, K, Row> for WithTimestamps {
    fn process(&mut self, context: &mut Context<'_, K, Row>, record: Record<'_, K, Row>) -> Result<(), BoxError> {
        let timestamp = match record.value {
            None => context.stream_time_ms(),
            Some(row) => match self.0.extract(record.key.map(QueryKey::values).unwrap_or_default(), row) {
                Ok(timestamp) if timestamp >= 0 => timestamp,
                _ => return Ok(()),
            },
        };
        context.forward(record.with_timestamp(timestamp))
    }
}

pub(super) fn with_timestamps<K: QueryKey>(
    rows: &KStream<K, Row>,
    name: &str,
    timestamps: Timestamps,
) -> KStream<K, Row> {
    let timestamps = Arc::new(timestamps);
    rows.named(name).process(move || WithTimestamps(Arc::clone(&timestamps)), &[])
}

pub(super) fn value_serde(build: &Build<'_>, step: &Step, source: &Source) -> Result<SourceSerde, StatementError> {
    let (coding, columns) = (&source.topic.value, Vec::from_iter(source.schema.value().cloned()));
    let all = build.value_serde(step, coding, columns.clone())?;
    let used = used_columns(build.root, step, source);
    let layout = Layout { part: Part::Value, format: coding.format.clone(), wrapping: coding.wrapping, columns };
    let used = if used == layout.columns {
        None
    } else {
        RowSerde::partial(&layout, build.environment.schemas.clone(), &used)?
    };
    let is_stored = source.kind == SourceKind::Table;
    Ok(SourceSerde { all, used, is_stored, null_deletes: is_stored && coding.format.name() == FormatName::Json })
}

/// How a topic is read.
fn consumed<K: QueryKey>(
    build: &Build<'_>,
    step: &Step,
    source: &Source,
    key: impl Serde<K> + 'static,
    default: AutoOffsetReset,
) -> Result<Consumed<K, Row>, StatementError> {
    let value = value_serde(build, step, source)?;
    let consumed = Consumed::with(key, value).with_offset_reset_policy(build.offset_reset().unwrap_or(default));
    let timestamps = Timestamps::new(build, source.timestamp.as_ref(), &source.schema, build.logger(step))?;
    Ok(match timestamps {
        None => consumed,
        Some(timestamps) => consumed.with_timestamp_extractor(move |record: Record<'_, K, Row>, _, _| {
            let key = record.key.map(QueryKey::values).unwrap_or_default();
            timestamps.extract(key, record.value.map(Vec::as_slice).unwrap_or_default())
        }),
    })
}

pub(super) fn stream<K: QueryKey>(
    build: &Build<'_>,
    step: &Step,
    source: &Source,
    key: impl Serde<K> + 'static,
) -> Result<KStream<K, Row>, StatementError> {
    let additions = Additions::new(source);
    let consumed = consumed(build, step, source, key, AutoOffsetReset::Latest)?;
    let rows = build.streams.stream_with(source.topic.name.as_str(), consumed);
    Ok(rows.process_values(move || AddToStream(additions.clone()), &[]))
}

/// The store of a table that is read from its topic.
pub(super) fn table_store(step: &Step) -> String {
    step.name.first().map_or_else(String::new, |node| format!("{node}-Reduce"))
}

/// A table whose store has the added columns too: its topic cannot tell them when the store is restored.
pub(super) fn table<K: QueryKey>(
    build: &Build<'_>,
    step: &Step,
    source: &Source,
    key: impl Serde<K> + Clone + 'static,
) -> Result<KTable<K, Row>, StatementError> {
    let additions = Additions::new(source);
    let consumed = consumed(build, step, source, key.clone(), AutoOffsetReset::Earliest)?;
    let rows = build.streams.stream_with(source.topic.name.as_str(), consumed);
    let value = build.internal_serde(step, &Format::from(FormatName::Json), &step.schema)?;
    let store = Materialized::in_store(table_store(step)).with_serdes(key, value);
    Ok(rows.process_values(move || AddToStream(additions.clone()), &[]).to_table_with(store))
}
