//! [`Decoder`]: reads the columns that a query uses from a record.

use std::sync::Arc;

use bytes::Bytes;
use ottla_connect_api::SchemaStore;
use ottla_env::diagnostic::Diagnostic;
use ottla_streams::Header;

use super::sample::{Inferred, VALUE};
use crate::ast::{Expression, SourceKind};
use crate::catalog::schema::ROWTIME;
use crate::catalog::{Source, StatementError, WindowType};
use crate::formats::{
    EventReader, FormatError, FormatName, JsonColumns, Layout, Part, ReadError, RowSerde, WindowedKey,
};
use crate::planner::column;
use crate::relational::Reading;
use crate::time::{Pattern, Zone};
use crate::topology::{Additions, NO_ROW_TIME, row_time, used_fields};
use crate::types::{Field, SqlType};
use crate::value::Value;

/// `ROWTIME`, `ROWPARTITION` and `ROWOFFSET`, which precede the key in a row.
const PSEUDO_COLUMNS: usize = 3;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Record<'a> {
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) timestamp_ms: i64,
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: Option<&'a [u8]>,
    pub(crate) headers: &'a [Header],
}

enum Codec {
    Unused,
    /// The bytes as `STRING` or `BYTES`, whichever the sample suggested.
    Raw(Field),
    Serde(Box<RowSerde>),
}

impl Codec {
    #[inline]
    fn read(&self, topic: &str, headers: &[Header], bytes: &[u8], columns: &mut [Value]) -> Result<(), ReadError> {
        match (self, columns) {
            (Self::Raw(Field { sql_type: SqlType::Bytes, .. }), [.., last]) => {
                *last = Value::Bytes(Bytes::copy_from_slice(bytes))
            }
            (Self::Raw(Field { name, .. }), [.., last]) => {
                let text = std::str::from_utf8(bytes).ok().filter(|_| name == VALUE || !bytes.contains(&0));
                let text = text.ok_or_else(|| ReadError::Mismatch(format!("`{name}` is binary data, not text")))?;
                *last = Value::string(text);
            }
            (Self::Serde(serde), columns) => {
                let values = serde.deserialize_with_headers(topic, headers, Some(bytes)).map_err(read_error)?;
                // A null must not leave the values of the previous record.
                let values = values.into_iter().flatten().chain(std::iter::repeat(Value::Null));
                columns.iter_mut().zip(values).for_each(|(column, value)| *column = value);
            }
            _ => {}
        }
        Ok(())
    }
}

fn read_error(error: FormatError) -> ReadError {
    let cause = error.to_string();
    if error.is_registry_failure() { ReadError::Registry(cause) } else { ReadError::Invalid(cause) }
}

pub(super) struct Decoder {
    topic: String,
    key: Codec,
    window: Option<WindowedKey>,
    value: Codec,
    json: Option<JsonColumns>,
    /// Reads the keys and values of a captured table, in place of the codecs.
    events: Option<Box<EventReader>>,
    /// The JSON columns that are read before the filter, and those that are read only if it matches.
    early: Vec<usize>,
    late: Vec<usize>,
    additions: Additions,
    /// The indexes of the first header column and of `ROWTIME`.
    headers_at: usize,
    time_at: usize,
    /// The index and format of the `TIMESTAMP` column.
    timestamp: Option<(usize, Option<Arc<Pattern>>, Zone)>,
    /// Whether a record without a valid event time is an error, and whether one with an unreadable time is.
    pub(super) requires_time: bool,
    uses_time: bool,
    /// All columns of a record, and the indexes of the [fields](Reading::fields) among them.
    pub(super) columns: Vec<Field>,
    pub(super) fields: Vec<usize>,
    pub(super) warnings: Vec<Diagnostic>,
}

impl Decoder {
    /// May block on the schema registry.
    pub(super) fn new(
        reading: &Reading,
        source: &Source,
        mut inferred: Option<Inferred>,
        schemas: Option<&Arc<dyn SchemaStore>>,
        zone: Option<&Zone>,
    ) -> Result<Self, StatementError> {
        let input = Vec::from_iter(source.schema.for_query(source.is_windowed()).value().cloned());
        let position = |name: &String| {
            let found = input.iter().position(|field| field.name == *name);
            found.ok_or_else(|| StatementError(format!("{} has no column {name}.", source.name)))
        };
        let fields = reading.fields.iter().map(position).collect::<Result<_, _>>()?;
        let indexes = |expressions: &[&Expression]| {
            let used = used_fields(&input, expressions);
            let mut used = used.iter().peekable();
            Vec::from_iter(
                (0..input.len()).filter(|index| used.next_if(|field| field.name == input[*index].name).is_some()),
            )
        };
        let uses_time = reading.checks_all || reading.fields.iter().any(|field| field == ROWTIME);
        let time = source.timestamp.as_ref().filter(|time| uses_time || reading.fields.contains(&time.name));
        let time = time.map(|time| column(&time.name));
        let all = Vec::from_iter(reading.uses.iter().chain(&time));
        let (used, filtered) = (indexes(&all), indexes(&Vec::from_iter(reading.filter.iter().chain(&time))));
        let (coding, columns) = (&source.topic.value, Vec::from_iter(source.schema.value().cloned()));
        let (headers_at, used_values) = (columns.len(), used_fields(&columns, &all));
        let time_at = headers_at + source.schema.headers().count();
        let serde = |layout: &Layout| {
            layout.serde(schemas.cloned()).map(|serde| Codec::Serde(Box::new(serde.with_standard_text())))
        };
        let is_topic = inferred.is_some();
        let captured = inferred.as_mut().and_then(|inferred| inferred.captured.take());
        let events = captured.map(|captured| EventReader::new(captured, source, &used_values, schemas)).transpose();
        let events = events.map_err(|error| StatementError::new(error.to_string()))?.map(Box::new);
        let raw = |layout: &Layout| {
            layout.columns.last().filter(|_| is_topic && layout.format.name() == FormatName::Kafka).cloned()
        };

        let mut layout = Layout::of_key(source.topic.key.format.clone(), source.schema.key().cloned().collect());
        if is_topic {
            // The key column of a topic can be a whole Protobuf message.
            layout.wrapping = source.topic.key.wrapping;
        }
        let uses_key = reading.checks_all && !is_topic
            || source.kind == SourceKind::Table
            || used.iter().any(|index| *index >= time_at + PSEUDO_COLUMNS);
        let mut key = match raw(&layout) {
            _ if !uses_key || events.is_some() => Codec::Unused,
            Some(field) => Codec::Raw(field),
            None => serde(&layout)?,
        };
        if let (Codec::Serde(serde), false) = (&mut key, reading.checks_all) {
            serde.add_key_defaults();
        }
        let window =
            source.topic.window.map(|window| match window.size.filter(|_| window.kind != WindowType::Session) {
                Some(size) => WindowedKey::Time { size_ms: i64::try_from(size.as_millis()).unwrap_or(i64::MAX) },
                None => WindowedKey::Session,
            });

        let layout = Layout { part: Part::Value, format: coding.format.clone(), wrapping: coding.wrapping, columns };
        let (mut json, mut json_columns, mut warnings) = (JsonColumns::declared(&layout), headers_at, Vec::new());
        let value = if events.is_some() {
            json = None;
            Codec::Unused
        } else if let Some(last) = raw(&layout) {
            let note = inferred.as_ref().and_then(|inferred| inferred.note);
            warnings.extend(note.map(|note| Diagnostic::warning("no_columns_inferred", &source.topic.name, note)));
            let object = inferred.and_then(|inferred| inferred.object);
            json_columns = object.as_ref().map_or(0, |object| object.fields().len());
            let uses_raw = json_columns < headers_at && used.contains(&json_columns);
            // A query that uses VALUE and no field also sees the records that are not JSON.
            if let Some(mut object) = object.filter(|_| !uses_raw || used_values.len() > 1) {
                object.restrict(&used_values, reading.has_wildcard);
                object.warnings(&mut warnings);
                json = Some(JsonColumns::inferred(object));
            }
            if uses_raw { Codec::Raw(last) } else { Codec::Unused }
        } else if json.is_some() {
            Codec::Unused
        } else if let Some(reader) = inferred.and_then(|inferred| inferred.reader) {
            let registry = schemas.cloned();
            Codec::Serde(Box::new(RowSerde::resolving(&layout, registry, &reader, &used_values, reading.has_wildcard)?))
        } else if used_values != layout.columns
            && let Some(partial) = RowSerde::partial(&layout, schemas.cloned(), &used_values)?
        {
            Codec::Serde(Box::new(partial))
        } else {
            serde(&layout)?
        };
        // Any JSON value is a valid STRING.
        let is_checked = |index: usize| reading.checks_all && !is_topic && input[index].sql_type != SqlType::String;
        let is_early = |index: &usize| filtered.contains(index) || is_checked(*index);
        let (early, late) =
            (0..json_columns).filter(|index| is_early(index) || used.contains(index)).partition(is_early);

        let pattern =
            source.timestamp.as_ref().and_then(|column| column.format.as_deref()).map(Pattern::of).transpose();
        let pattern = pattern.map_err(|error| StatementError::new(error.to_string()))?;
        let zone = zone.cloned().unwrap_or_else(Zone::utc);
        let timestamp = indexes(&Vec::from_iter(&time)).pop().map(|index| (index, pattern, zone));
        let (topic, additions) = (source.topic.name.clone(), Additions::new(source));
        Ok(Self {
            topic,
            key,
            window,
            value,
            json,
            events,
            early,
            late,
            additions,
            headers_at,
            time_at,
            timestamp,
            requires_time: reading.checks_all,
            uses_time,
            columns: input,
            fields,
            warnings,
        })
    }

    /// The index of the first key column. The key and its window end the row.
    pub(super) fn key_at(&self) -> usize {
        self.time_at + PSEUDO_COLUMNS
    }

    pub(super) fn read_key(&self, record: &Record<'_>, row: &mut [Value]) -> Result<(), ReadError> {
        if let Some(events) = &self.events {
            return events.read_key(record.key, record.headers, &mut row[self.key_at()..]);
        }
        if matches!(self.key, Codec::Unused) {
            return Ok(());
        }
        let columns = &mut row[self.key_at()..];
        match (record.key, self.window, columns) {
            (None, _, columns) => columns.fill(Value::Null),
            (Some(bytes), Some(window), [columns @ .., start, end]) => {
                let (bytes, start_ms, end_ms) = window.split(bytes).map_err(read_error)?;
                (*start, *end) = (Value::Bigint(start_ms), Value::Bigint(end_ms));
                self.key.read(&self.topic, record.headers, bytes, columns)?;
            }
            (Some(bytes), _, columns) => self.key.read(&self.topic, record.headers, bytes, columns)?,
        }
        Ok(())
    }

    /// The value of a record, unless it is null. So is the JSON text `null`, which some producers write for a delete.
    #[inline]
    pub(super) fn value_of<'r>(&self, record: &Record<'r>) -> Option<&'r [u8]> {
        record.value.filter(|bytes| self.json.is_none() || !JsonColumns::is_null(bytes))
    }

    /// The event time of a row that has been read, if it can advance a watermark.
    pub(super) fn event_time(&self, row: &[Value]) -> Option<i64> {
        if let Value::Bigint(time_ms @ 0..) = row[self.time_at] { Some(time_ms) } else { None }
    }

    /// `ROWTIME`, given the value of the `TIMESTAMP` column.
    fn row_time(&self, value: &Value, pattern: Option<&Pattern>, zone: &Zone) -> Result<Value, ReadError> {
        let time = match value {
            Value::Micros(micros) => Ok(micros.div_euclid(1_000)),
            other => row_time(Some(other), pattern, zone),
        };
        match time.and_then(
            |time| if time < 0 && self.requires_time { Err("it is before 1970".to_owned()) } else { Ok(time) },
        ) {
            Ok(time) => Ok(Value::Bigint(time)),
            Err(_) if !self.requires_time && (value.is_null() || !self.uses_time) => Ok(Value::Null),
            Err(cause) => Err(ReadError::RowTime(format!("{NO_ROW_TIME}: {cause}"))),
        }
    }

    /// Reads at least the columns of the filter. Returns the argument for [`Self::read_rest`], or `None` for a change
    /// event that deletes its row.
    pub(super) fn read_value<'r>(
        &mut self,
        record: &Record<'_>,
        bytes: &'r [u8],
        row: &mut [Value],
    ) -> Result<Option<&'r str>, ReadError> {
        let (mut text, key_at) = ("", self.key_at());
        if let Some(events) = &mut self.events {
            let (values, key) = row.split_at_mut(key_at);
            if !events.read_row((bytes, record.headers, record.timestamp_ms), key, values)? {
                return Ok(None);
            }
        }
        if let Some(json) = &mut self.json {
            text = json.open(bytes)?;
            json.read(text, &self.early, row)?;
        }
        self.value.read(&self.topic, record.headers, bytes, &mut row[..self.headers_at])?;
        if self.headers_at < self.time_at {
            let mut headers = Vec::new();
            self.additions.headers(&mut headers, record.headers);
            row[self.headers_at..self.time_at].swap_with_slice(&mut headers);
        }
        row[self.time_at] = match &self.timestamp {
            None => Value::Bigint(record.timestamp_ms),
            Some((index, pattern, zone)) => self.row_time(&row[*index], pattern.as_deref(), zone)?,
        };
        row[self.time_at + 1] = Value::Integer(record.partition);
        row[self.time_at + 2] = Value::Bigint(record.offset);
        Ok(Some(text))
    }

    pub(super) fn read_rest(&self, text: &str, row: &mut [Value]) -> Result<(), ReadError> {
        self.json.as_ref().map_or(Ok(()), |json| json.read(text, &self.late, row))
    }
}
