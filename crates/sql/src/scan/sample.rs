//! [`Sample`]: infers the columns of keys and values that have no schema.

use std::sync::Arc;

use bytes::Bytes;

use super::Record;
use crate::catalog::{Schema, Source};
use crate::formats::{Captured, Event, FormatName, InferredObject, MessageId, ReaderSchema};
use crate::types::{Field, SqlType};

/// The property with the number of sampled records at each end of a topic.
pub(crate) const SAMPLE_RECORDS: &str = "ottla.sql.query.sample.records";
/// The column with the key of a topic's record.
pub(crate) const KEY: &str = "KEY";
/// Its name if the value has a field `KEY`.
pub(crate) const ROWKEY: &str = "ROWKEY";
/// The column with a value that has no schema.
pub(crate) const VALUE: &str = "VALUE";

#[derive(Debug, Clone, Default)]
pub(crate) struct Sample {
    object: InferredObject,
    /// The message type of the last sampled value, if its schema is Protobuf.
    pub(crate) message: Option<MessageId>,
    /// The same for the last sampled key.
    pub(crate) key_message: Option<MessageId>,
    /// The newest record that may be a change event.
    pub(crate) event: Option<Arc<Event>>,
    objects: u64,
    values: u64,
    binary_values: u64,
    has_keys: bool,
    has_binary_keys: bool,
}

/// What a sample has found.
#[derive(Debug, Clone, Default)]
pub(crate) struct Inferred {
    /// The fields of the values, if these are JSON objects.
    pub(crate) object: Option<InferredObject>,
    /// The schema of the values, if they have one.
    pub(crate) reader: Option<Arc<ReaderSchema>>,
    /// Present if the values are the change events of a table.
    pub(crate) captured: Option<Captured>,
    /// Columns that `*` omits.
    pub(crate) hidden: Vec<&'static str>,
    /// Why the values have no fields, unless they are plain text.
    pub(crate) note: Option<&'static str>,
}

impl Sample {
    pub(crate) fn bytes(&self) -> usize {
        size_of::<Self>() + self.object.bytes() + self.event.as_deref().map_or(0, Event::bytes)
    }

    /// Notes a record if it may be a change event, and returns whether it may.
    pub(crate) fn add_event(&mut self, record: &Record<'_>) -> bool {
        let Some(value) = record.value.filter(|value| Event::may_be(value, record.headers)) else { return false };
        let Record { partition, offset, timestamp_ms, .. } = *record;
        let (key, value) = (record.key.map(Bytes::copy_from_slice), Bytes::copy_from_slice(value));
        let event = Event { partition, offset, timestamp_ms, key, value, headers: record.headers.to_vec() };
        if self.event.as_ref().is_none_or(|known| event.is_after(known)) {
            self.event = Some(Arc::new(event));
        }
        true
    }

    pub(crate) fn add(&mut self, key: Option<&[u8]>, value: Option<&[u8]>) {
        self.has_keys |= key.is_some();
        // Small binary integers and schema IDs are valid UTF-8.
        self.has_binary_keys |= key.is_some_and(|key| key.contains(&0) || std::str::from_utf8(key).is_err());
        let Some(value) = value.filter(|value| !value.is_empty()) else { return };
        self.values += 1;
        match std::str::from_utf8(value) {
            // A zero byte begins the schema ID of a serialized value.
            Ok(text) if !text.starts_with('\0') => self.objects += u64::from(self.object.observe(text)),
            _ => self.binary_values += 1,
        }
    }

    /// Replaces the columns of a source's key and value if their format is `KAFKA`, and types the times of a schema.
    pub(crate) fn apply(self, source: &mut Source, reader: Option<Arc<ReaderSchema>>) -> Inferred {
        let raw = |name: &str, is_binary: bool| Field {
            name: name.to_owned(),
            sql_type: if is_binary { SqlType::Bytes } else { SqlType::String },
        };
        let has = |fields: &[Field], name: &str| fields.iter().any(|field| field.name.eq_ignore_ascii_case(name));
        let (mut key, mut value) =
            (Vec::from_iter(source.schema.key().cloned()), Vec::from_iter(source.schema.value().cloned()));
        let mut inferred = Inferred { reader, ..Inferred::default() };
        if let Some(reader) = &inferred.reader {
            value = reader.with_times(&value);
        } else if source.topic.value.format.name() == FormatName::Kafka {
            value = self.object.fields();
            if value.is_empty() || self.objects * 2 < self.values {
                inferred.note = match (self.values, self.binary_values, self.objects) {
                    (0, _, _) => Some("The topic has no values to infer columns from"),
                    (_, 1.., _) => Some(
                        "The values are binary, and the topic has no value subject. Declare their format with CREATE STREAM",
                    ),
                    (_, _, 1..) => {
                        Some("Most sampled values are not JSON objects with fields, so they are read as text")
                    }
                    _ => None,
                };
                value = vec![raw(VALUE, self.binary_values > 0)];
            } else {
                inferred.object = Some(self.object);
                if !has(&value, VALUE) {
                    value.push(raw(VALUE, self.binary_values > 0));
                    inferred.hidden.push(VALUE);
                }
            }
        }
        let name = [KEY, ROWKEY].into_iter().find(|name| !has(&value, name));
        match name {
            None => key.clear(),
            Some(name) if source.topic.key.format.name() == FormatName::Kafka => {
                key = vec![raw(name, self.has_binary_keys)];
                inferred.hidden.extend((!self.has_keys).then_some(name));
            }
            Some(name) => {
                key.iter_mut().filter(|field| field.name == KEY).for_each(|field| name.clone_into(&mut field.name))
            }
        }
        source.schema = Schema::of(key, value);
        inferred
    }
}
