//! Writing records: what both versions of the API share.

use ottla_client::{Delivery, Error, ProducerRecord, RecordMetadata};
use serde_json::value::RawValue;

use crate::fault::Fault;
use crate::format::Format;
use crate::proxy::Proxy;
use crate::schemas::Registered;
use crate::traffic::Traffic;

/// A record as the topic gets it.
#[derive(Debug, Default)]
pub(crate) struct Record {
    pub(crate) partition: Option<i32>,
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) headers: Vec<(String, Option<Vec<u8>>)>,
    pub(crate) timestamp_ms: Option<i64>,
}

/// The bytes of a key or value. A null without a schema is a null of Kafka.
pub(crate) fn bytes(
    proxy: &Proxy,
    format: Format,
    schema: Option<&Registered>,
    data: Option<&RawValue>,
    is_key: bool,
) -> Result<Option<Vec<u8>>, Fault> {
    let data = data.unwrap_or(RawValue::NULL);
    if format.schema_type().is_none() {
        return format.write(data);
    }
    match schema {
        _ if data.get() == "null" && (schema.is_none() || proxy.config.nulls_lack_schema) => Ok(None),
        Some(schema) => schema.write(data).map(Some),
        None => Err(Fault::no_schema(is_key)),
    }
}

/// Gives records to the producer, and returns an outcome for each. The topic has this number of partitions. A record
/// for a further one is refused, because the producer would wait until that partition is created.
pub(crate) async fn send(
    proxy: &Proxy,
    topic: &str,
    partitions: usize,
    records: Vec<Record>,
) -> Vec<Result<Delivery, Error>> {
    let headers =
        Vec::from_iter(records.iter().map(|record| {
            Vec::from_iter(record.headers.iter().map(|(name, value)| (name.as_str(), value.as_deref())))
        }));
    let records = Vec::from_iter(records.iter().zip(&headers).map(|(record, headers)| ProducerRecord {
        topic,
        partition: record.partition,
        key: record.key.as_deref(),
        value: record.value.as_deref(),
        headers,
        timestamp_ms: record.timestamp_ms,
    }));
    let is_missing = |partition: &i32| usize::try_from(*partition).is_ok_and(|partition| partition >= partitions);
    let mut sent = Vec::with_capacity(records.len());
    // Only the first record of a call of `send_some` can wait for its partition.
    while let Some(first) = records.get(sent.len()) {
        if let Some(partition) = first.partition.filter(is_missing)
            && proxy
                .topic(topic)
                .await
                .is_ok_and(|topic| topic.is_none_or(|topic| topic.partition(partition).is_none()))
        {
            sent.push(Err(Error::IllegalState(format!("topic {topic} has no partition {partition}"))));
            continue;
        }
        match proxy.producer.send_some(&records[sent.len()..]).await {
            Ok(deliveries) => sent.extend(deliveries.into_iter().map(Ok)),
            Err(error) => sent.push(Err(error)),
        }
    }
    sent
}

/// Waits until a record is written, and counts it.
pub(crate) async fn written(traffic: &Traffic, sent: Result<Delivery, Error>) -> Result<RecordMetadata, Error> {
    let written = sent?.wait().await?;
    traffic.produced.add(1);
    Ok(written)
}
