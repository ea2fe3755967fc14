//! Sinks: keys and values to the bytes of a topic's records.

use std::sync::Arc;

use bytes::Bytes;

use super::source::{join_change, serde_of};
use crate::processor::AnyProcessor;
use crate::record::AnyRecord;
use crate::serde::SharedSerde;
use crate::state::TaskState;
use crate::{
    BoxError, OutputRecord, Produced, Record, RecordMetadata, StreamPartitioner, TargetPartition, TopologyError,
};

/// Chooses the topic of a record. It gets the record and where it came from.
pub type TopicNameExtractor<K, V> = Arc<dyn Fn(Record<'_, K, V>, Option<&RecordMetadata>) -> String + Send + Sync>;

/// The topic of a sink.
pub enum SinkTopic<K, V> {
    /// This one.
    Name(String),
    /// The one that a function chooses for each record. The topics have to exist.
    Extractor(TopicNameExtractor<K, V>),
}

impl<K, V> SinkTopic<K, V> {
    pub(crate) fn name(&self) -> Option<String> {
        match self {
            Self::Name(name) => Some(name.clone()),
            Self::Extractor(_) => None,
        }
    }
}

impl<K, V> std::fmt::Debug for SinkTopic<K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("SinkTopic").field(&self.name()).finish()
    }
}

impl<K, V> From<&str> for SinkTopic<K, V> {
    fn from(topic: &str) -> Self {
        Self::Name(topic.to_owned())
    }
}

impl<K, V> From<String> for SinkTopic<K, V> {
    fn from(topic: String) -> Self {
        Self::Name(topic)
    }
}

impl<K, V> From<&String> for SinkTopic<K, V> {
    fn from(topic: &String) -> Self {
        Self::Name(topic.clone())
    }
}

/// A sink whose types are erased.
pub(crate) trait AnySink: Send + Sync {
    /// The processor of a task. `topic` is the sink's topic as the cluster knows it.
    fn processor(self: Arc<Self>, topic: Option<Arc<str>>) -> Box<dyn AnyProcessor>;
}

/// The sink of a stream.
pub(crate) struct TypedSink<K, V> {
    topic: SinkTopic<K, V>,
    key: SharedSerde<K>,
    value: SharedSerde<V>,
    partitioner: Option<StreamPartitioner<K, V>>,
}

impl<K: 'static, V: 'static> TypedSink<K, V> {
    pub(crate) fn new(name: &str, topic: SinkTopic<K, V>, produced: Produced<K, V>) -> Result<Self, TopologyError> {
        let Produced { key, value, partitioner } = produced;
        Ok(Self { topic, key: serde_of(name, "keys", key)?, value: serde_of(name, "values", value)?, partitioner })
    }

    fn write(&self, topic: Option<&Arc<str>>, state: &mut TaskState, record: AnyRecord<'_>) -> Result<(), BoxError> {
        let record: Record<'_, K, V> = record.typed()?;
        let topic = match (topic, &self.topic) {
            (Some(topic), _) => topic.clone(),
            (None, SinkTopic::Extractor(extractor)) => extractor(record, state.metadata()).into(),
            (None, SinkTopic::Name(name)) => name.as_str().into(),
        };
        let mut headers = record.headers.to_vec();
        let key = record.key.map_or(Ok(None), |key| self.key.serialize(&topic, &mut headers, key))?;
        let value = record.value.map_or(Ok(None), |value| self.value.serialize(&topic, &mut headers, value))?;
        let partitions = match &self.partitioner {
            Some(partitioner) => partitioner(&topic, record.key, record.value, state.partitions_of(&topic)),
            None => None,
        };
        let timestamp_ms = Some(record.timestamp_ms);
        let Some(partitions) = partitions else {
            let partition = key_partition(&self.key, &topic, record.key)?;
            return state.send(OutputRecord { topic, partition, key, value, timestamp_ms, headers });
        };
        partitions.into_iter().try_for_each(|partition| {
            state.send(OutputRecord {
                topic: topic.clone(),
                partition: TargetPartition::Number(partition),
                key: key.clone(),
                value: value.clone(),
                timestamp_ms,
                headers: headers.clone(),
            })
        })
    }
}

fn key_partition<K>(serde: &SharedSerde<K>, topic: &str, key: Option<&K>) -> Result<TargetPartition, BoxError> {
    let other = key.map_or(Ok(None), |key| serde.partition_key(topic, key))?;
    Ok(other.map_or(TargetPartition::Key, TargetPartition::KeyBytes))
}

impl<K: 'static, V: 'static> AnySink for TypedSink<K, V> {
    fn processor(self: Arc<Self>, topic: Option<Arc<str>>) -> Box<dyn AnyProcessor> {
        Box::new(SinkProcessor(move |state: &mut TaskState, record: AnyRecord<'_>| {
            self.write(topic.as_ref(), state, record)
        }))
    }
}

/// The sink of a grouped table's repartition topic.
pub(crate) struct ChangeSink<K, V> {
    pub(crate) key: SharedSerde<K>,
    pub(crate) value: SharedSerde<V>,
}

impl<K: 'static, V: 'static> ChangeSink<K, V> {
    fn write(&self, topic: &Arc<str>, state: &mut TaskState, record: AnyRecord<'_>) -> Result<(), BoxError> {
        let mut headers = record.headers.to_vec();
        let key: Option<&K> = record.key()?;
        let partition = key_partition(&self.key, topic, key)?;
        let key = key.map_or(Ok(None), |key| self.key.serialize(topic, &mut headers, key))?;
        let mut bytes = |value: Option<&V>| -> Result<Option<Bytes>, BoxError> {
            value.map_or(Ok(None), |value| self.value.serialize(topic, &mut headers, value))
        };
        let (new, old) = (bytes(record.value()?)?, bytes(record.old()?)?);
        let value = join_change(new.as_deref(), old.as_deref()).ok_or("a change has neither a new nor an old value")?;
        let timestamp_ms = Some(record.timestamp_ms);
        state.send(OutputRecord { topic: topic.clone(), partition, key, value: Some(value), timestamp_ms, headers })
    }
}

impl<K: 'static, V: 'static> AnySink for ChangeSink<K, V> {
    fn processor(self: Arc<Self>, topic: Option<Arc<str>>) -> Box<dyn AnyProcessor> {
        let topic = topic.unwrap_or_default();
        Box::new(SinkProcessor(move |state: &mut TaskState, record: AnyRecord<'_>| self.write(&topic, state, record)))
    }
}

struct SinkProcessor<F>(F);

impl<F> AnyProcessor for SinkProcessor<F>
where
    F: FnMut(&mut TaskState, AnyRecord<'_>) -> Result<(), BoxError> + Send,
{
    fn process(&mut self, state: &mut TaskState, _: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        (self.0)(state, record)
    }
}
