//! Sources: the bytes of a topic's records to keys and values.

use std::any::Any;

use bytes::Bytes;
use ottla_protocol::varint;
use regex::Regex;

use super::matches_whole;
use crate::record::AnyRecord;
use crate::serde::{SharedSerde, default_serde, take_slice};
use crate::{BoxError, Consumed, InputRecord, RecordMetadata, TimestampExtractor, TopologyError};

/// The topics of a source.
#[derive(Debug, Clone)]
pub enum Topics {
    /// These.
    Names(Vec<String>),
    /// All whose name matches, also those that are made later.
    Pattern(Regex),
}

impl Topics {
    pub(crate) fn matches(&self, topic: &str) -> bool {
        match self {
            Self::Names(names) => names.iter().any(|name| name == topic),
            Self::Pattern(pattern) => matches_whole(pattern, topic),
        }
    }
}

impl From<&str> for Topics {
    fn from(topic: &str) -> Self {
        Self::Names(vec![topic.to_owned()])
    }
}

impl From<String> for Topics {
    fn from(topic: String) -> Self {
        Self::Names(vec![topic])
    }
}

impl From<&String> for Topics {
    fn from(topic: &String) -> Self {
        Self::Names(vec![topic.clone()])
    }
}

impl<const N: usize> From<[&str; N]> for Topics {
    fn from(topics: [&str; N]) -> Self {
        Self::Names(topics.map(str::to_owned).into())
    }
}

impl From<Vec<String>> for Topics {
    fn from(topics: Vec<String>) -> Self {
        Self::Names(topics)
    }
}

impl From<Regex> for Topics {
    fn from(pattern: Regex) -> Self {
        Self::Pattern(pattern)
    }
}

/// Why a source could not hand over a record.
pub(crate) enum ReadError {
    Deserialization(BoxError),
    Timestamp(BoxError),
    Processing(BoxError),
}

/// What becomes of a record once it is read.
pub(crate) type Then<'a> = &'a mut dyn FnMut(AnyRecord<'_>) -> Result<(), BoxError>;

/// A source whose types are erased.
pub(crate) trait AnySource: Send + Sync {
    /// Deserializes a record, chooses its timestamp and hands it to `then`.
    fn read(&self, record: &InputRecord, partition_time_ms: i64, then: Then<'_>) -> Result<(), ReadError>;

    /// Whether the record's own timestamp counts, so that nobody has to read the record to know it.
    fn keeps_timestamps(&self) -> bool;
}

/// The source of a stream or a table.
pub(crate) struct TypedSource<K, V> {
    key: SharedSerde<K>,
    value: SharedSerde<V>,
    extractor: Option<TimestampExtractor<K, V>>,
}

impl<K: 'static, V: 'static> TypedSource<K, V> {
    pub(crate) fn new(name: &str, consumed: Consumed<K, V>) -> Result<Self, TopologyError> {
        let Consumed { key, value, extractor, .. } = consumed;
        Ok(Self { key: serde_of(name, "keys", key)?, value: serde_of(name, "values", value)?, extractor })
    }
}

/// The serde that was given, or the one that Kafka has for the type.
pub(crate) fn serde_of<T: 'static>(
    node: &str,
    what: &str,
    given: Option<SharedSerde<T>>,
) -> Result<SharedSerde<T>, TopologyError> {
    given.or_else(default_serde).ok_or_else(|| {
        TopologyError::new(format!(
            "node {node} has no serde for its {what}, which are of type {}",
            std::any::type_name::<T>()
        ))
    })
}

fn deserialize<T>(serde: &SharedSerde<T>, record: &InputRecord, bytes: Option<&Bytes>) -> Result<Option<T>, ReadError> {
    let read = |bytes: &Bytes| serde.deserialize_source(&record.topic, &record.headers, bytes);
    bytes.map_or(Ok(None), read).map_err(ReadError::Deserialization)
}

impl<K: 'static, V: 'static> AnySource for TypedSource<K, V> {
    fn read(&self, record: &InputRecord, partition_time_ms: i64, then: Then<'_>) -> Result<(), ReadError> {
        let key = deserialize(&self.key, record, record.key.as_ref())?;
        let value = deserialize(&self.value, record, record.value.as_ref())?;
        let mut read = crate::Record {
            key: key.as_ref(),
            value: value.as_ref(),
            timestamp_ms: record.timestamp_ms,
            headers: &record.headers,
        };
        if let Some(extractor) = &self.extractor {
            let metadata =
                RecordMetadata { topic: record.topic.clone(), partition: record.partition, offset: record.offset };
            read.timestamp_ms = extractor(read, &metadata, partition_time_ms).map_err(ReadError::Timestamp)?;
        }
        then(read.into()).map_err(ReadError::Processing)
    }

    fn keeps_timestamps(&self) -> bool {
        self.extractor.is_none()
    }
}

/// The source of a grouped table's repartition topic. A value has the new and the old row.
///
/// ```text
/// old | 0 u8      new | 1 u8      new length varint | new | old | 2 u8      3, 4, 5: the same, with a flag before the last byte: is latest
/// ```
pub(crate) struct ChangeSource<K, V> {
    pub(crate) key: SharedSerde<K>,
    pub(crate) value: SharedSerde<V>,
}

impl<K: 'static, V: 'static> AnySource for ChangeSource<K, V> {
    fn read(&self, record: &InputRecord, _: i64, then: Then<'_>) -> Result<(), ReadError> {
        let key = deserialize(&self.key, record, record.key.as_ref())?;
        let bytes = record.value.as_ref().ok_or_else(|| ReadError::Deserialization("a change has no value".into()))?;
        let (new, old, is_latest) = split_change(bytes).map_err(ReadError::Deserialization)?;
        let new = deserialize(&self.value, record, new.as_ref())?;
        let old = deserialize(&self.value, record, old.as_ref())?;
        let read = AnyRecord {
            key: key.as_ref().map(|key| key as &dyn Any),
            value: new.as_ref().map(|new| new as &dyn Any),
            old: old.as_ref().map(|old| old as &dyn Any),
            is_latest,
            timestamp_ms: record.timestamp_ms,
            headers: &record.headers,
        };
        then(read).map_err(ReadError::Processing)
    }

    fn keeps_timestamps(&self) -> bool {
        true
    }
}

type SplitChange = (Option<Bytes>, Option<Bytes>, bool);

fn split_change(bytes: &Bytes) -> Result<SplitChange, BoxError> {
    let (mut encoding, mut rest) = bytes.split_last().ok_or("a change has no bytes")?;
    let mut is_latest = true;
    if (3..=5).contains(encoding) {
        let (flag, before) = rest.split_last().ok_or("a change has no flag")?;
        (is_latest, rest) = (*flag == 1, before);
        encoding = [&0, &1, &2][usize::from(*encoding - 3)];
    }
    match encoding {
        0 => Ok((None, Some(bytes.slice_ref(rest)), is_latest)),
        1 => Ok((Some(bytes.slice_ref(rest)), None, is_latest)),
        2 => {
            let length = varint::take_signed(&mut rest).and_then(|length| usize::try_from(length).ok());
            let length = length.ok_or("a change has no valid length")?;
            let new = take_slice(&mut rest, length)?;
            Ok((Some(bytes.slice_ref(new)), Some(bytes.slice_ref(rest)), is_latest))
        }
        other => Err(format!("a change has the unknown encoding {other}").into()),
    }
}

/// The bytes that [`ChangeSource`] reads.
pub(crate) fn join_change(new: Option<&[u8]>, old: Option<&[u8]>) -> Option<Bytes> {
    let bytes = match (new, old) {
        (None, None) => return None,
        (None, Some(old)) => [old, &[0]].concat(),
        (Some(new), None) => [new, &[1]].concat(),
        (Some(new), Some(old)) => {
            let mut bytes = Vec::with_capacity(new.len() + old.len() + 6);
            varint::write(&mut bytes, new.len() as i64);
            bytes.extend_from_slice(new);
            bytes.extend_from_slice(old);
            bytes.push(2);
            bytes
        }
    };
    Some(bytes.into())
}
