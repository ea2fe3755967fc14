//! [`Pipeline`]: the converters and transformations of a connector.

use std::sync::Arc;

use ottla_client::ConsumerRecord;
use ottla_connect_api::capture::SCHEMA_HEADER;
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Plugin, SinkRecord};
use ottla_connect_api::converters::Role;
use ottla_connect_api::data::{Data, Header, Record, Value};
use ottla_connect_api::framing::{Headers, Side, schema_in};
use ottla_connect_api::transforms::Chain;
use ottla_connect_api::{DataError, ErrorClass};

use super::errors::{Failure, Stage};
use crate::runtime::context::Context;
use crate::runtime::converters::{self, Made};

/// Headers as a topic has them.
type EncodedHeaders = Arc<[(String, Option<Vec<u8>>)]>;

/// The last topic and headers, with the bytes of these headers.
#[derive(Debug, Default)]
struct LastHeaders(Option<(String, Vec<Header>, EncodedHeaders)>);

impl LastHeaders {
    /// The bytes of these headers, if the last record had the same.
    fn find(&self, topic: &str, headers: &[Header]) -> Option<EncodedHeaders> {
        let known = self.0.as_ref().filter(|(of_topic, known, _)| of_topic == topic && known == headers);
        known.map(|(_, _, encoded)| Arc::clone(encoded))
    }

    /// Keeps the bytes of headers for the next record, unless equal headers can have other bytes.
    fn keep(&mut self, topic: &str, headers: Vec<Header>, encoded: &EncodedHeaders) {
        let is_exact = !headers.iter().any(|(_, data)| has_float(&data.value));
        self.0 = is_exact.then(|| (topic.to_owned(), headers, Arc::clone(encoded)));
    }
}

/// Whether a value has a floating-point number: `0.0` and `-0.0` are equal, and have other bytes.
fn has_float(value: &Value) -> bool {
    match value {
        Value::Float32(_) | Value::Float64(_) => true,
        Value::Array(values) | Value::Struct(values) => values.iter().any(has_float),
        Value::Map(entries) => entries.iter().any(|(key, value)| has_float(key) || has_float(value)),
        _ => false,
    }
}

/// The key, value and headers of a record as a topic has them.
#[derive(Debug)]
pub(super) struct Encoded {
    pub(super) key: Option<Vec<u8>>,
    pub(super) value: Option<Vec<u8>>,
    pub(super) headers: Option<EncodedHeaders>,
}

/// A converter and its class.
#[derive(Debug)]
struct Named {
    made: Made,
    stage: Stage,
}

impl Named {
    fn new(context: &Context, connector: &Config, role: Role) -> Result<Self, DataError> {
        let stage = match role {
            Role::Key => Stage::KeyConverter,
            Role::Value => Stage::ValueConverter,
            Role::Header => Stage::HeaderConverter,
        };
        Ok(Self { made: converters::make(&context.config, connector, role)?, stage })
    }

    fn failure(&self, error: DataError) -> Failure {
        Failure {
            stage: self.stage,
            class: self.made.class.name.to_owned(),
            error: error.or_class(ErrorClass::InvalidRecord),
        }
    }

    async fn to_bytes(&self, topic: &str, data: &Data) -> Result<Option<Vec<u8>>, Failure> {
        let bytes = match self.made.converter.bytes_now(data) {
            Some(bytes) => bytes,
            None => self.made.converter.to_bytes(topic, data).await,
        };
        bytes.map_err(|cause| self.failure(cause))
    }

    async fn to_data(&self, topic: &str, headers: &Headers, bytes: Option<&[u8]>) -> Result<Data, Failure> {
        let converted = match self.made.converter.data_now(bytes) {
            Some(data) => data,
            None => self.made.converter.to_data_with_headers(topic, headers, bytes).await,
        };
        converted.map_err(|cause| self.failure(self.with_schema_hint(cause, headers, bytes.unwrap_or_default())))
    }

    /// Names the right converters if one without a schema registry has failed on data with a schema ID.
    fn with_schema_hint(&self, cause: DataError, headers: &Headers, bytes: &[u8]) -> DataError {
        let (side, name) = match self.stage {
            Stage::KeyConverter => (Side::Key, "key"),
            Stage::ValueConverter => (Side::Value, "value"),
            _ => return cause,
        };
        if self.made.class.uses_registry || schema_in(side, bytes, headers).is_none() {
            return cause;
        }
        DataError::with_class(
            cause.class,
            format!(
                "{cause}. The {name} appears to have a schema ID: set {name}.converter to \
             io.confluent.connect.avro.AvroConverter (or ProtobufConverter or JsonSchemaConverter), and set \
             {name}.converter.schema.registry.url"
            ),
        )
    }
}

/// The converters and transformations of a connector.
#[derive(Debug)]
pub(super) struct Pipeline {
    key: Named,
    value: Named,
    header: Named,
    last_headers: LastHeaders,
    transformations: Chain,
}

impl Pipeline {
    pub(super) fn new(context: &Context, plugin: &dyn Plugin, connector: &Config) -> Result<Self, DataError> {
        let connector = &converters::with_default_of(plugin, connector);
        Ok(Self {
            key: Named::new(context, connector, Role::Key)?,
            value: Named::new(context, connector, Role::Value)?,
            header: Named::new(context, connector, Role::Header)?,
            last_headers: LastHeaders::default(),
            transformations: Chain::new(connector).map_err(|errors| {
                let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
                DataError::new(errors.join("; "))
            })?,
        })
    }

    /// `None` if a transformation drops the record.
    #[inline]
    pub(super) fn transform(&mut self, record: Record, offset: Option<i64>) -> Result<Option<Record>, Failure> {
        let failure = |cause: DataError| Failure {
            stage: Stage::Transformation,
            class: "transforms".to_owned(),
            error: cause.or_class(ErrorClass::InvalidRecord),
        };
        self.transformations.apply(record, offset).map_err(failure)
    }

    /// Converts a record of a source connector, and takes its headers.
    pub(super) async fn encode(&mut self, record: &mut Record) -> Result<Encoded, Failure> {
        let key = self.key.to_bytes(&record.topic, &record.key).await?;
        let value = self.value.to_bytes(&record.topic, &record.value).await?;
        let schema = self.value.made.converter.schema_header(&record.value);
        if let Some(text) = schema.map_err(|cause| self.value.failure(cause))? {
            record.headers.push((SCHEMA_HEADER.to_owned(), Data { schema: None, value: Value::String(text) }));
        }
        let headers = match std::mem::take(&mut record.headers) {
            headers if headers.is_empty() => None,
            headers => Some(self.encode_headers(&record.topic, headers).await?),
        };
        Ok(Encoded { key, value, headers })
    }

    /// Converts headers. Those of the last record are not converted again: most records of a connector have the same.
    async fn encode_headers(&mut self, topic: &str, headers: Vec<Header>) -> Result<EncodedHeaders, Failure> {
        if let Some(encoded) = self.last_headers.find(topic, &headers) {
            return Ok(encoded);
        }
        let mut encoded = Vec::with_capacity(headers.len());
        for (name, data) in &headers {
            let bytes = match &data.value {
                // Its readers do not know the header converter.
                Value::String(text) if name == SCHEMA_HEADER => Some(text.clone().into_bytes()),
                _ => self.header.to_bytes(topic, data).await?,
            };
            encoded.push((name.clone(), bytes));
        }
        let encoded = EncodedHeaders::from(encoded);
        self.last_headers.keep(topic, headers, &encoded);
        Ok(encoded)
    }

    /// Converts a record of a topic, and transforms it. `None` if a transformation drops it.
    pub(super) async fn decode(&mut self, read: &ConsumerRecord) -> Result<Option<SinkRecord>, Failure> {
        let topic = &*read.topic;
        let mut headers = Vec::with_capacity(read.headers.len());
        let key = self.key.to_data(topic, &read.headers, read.key.as_deref()).await?;
        let value = self.value.to_data(topic, &read.headers, read.value.as_deref()).await?;
        for (name, value) in &read.headers {
            let data = self.header.to_data(topic, &[], value.as_deref()).await?;
            headers.push((String::from_utf8_lossy(name).into_owned(), data));
        }
        let record = Record {
            topic: topic.to_owned(),
            partition: Some(read.partition),
            key,
            value,
            timestamp_ms: Some(read.timestamp_ms).filter(|timestamp| *timestamp >= 0),
            headers,
        };
        let transformed = self.transform(record, Some(read.offset))?;
        Ok(transformed.map(|record| SinkRecord { record, partition: read.partition, offset: read.offset }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_equal_headers_of_the_same_topic_share_their_bytes() {
        let headers = |value: Value| vec![("h".to_owned(), Data { schema: None, value })];
        let encoded = EncodedHeaders::from([("h".to_owned(), Some(b"1".to_vec()))]);
        let mut last = LastHeaders::default();
        last.keep("t", headers(Value::Int32(1)), &encoded);
        assert_eq!(last.find("t", &headers(Value::Int32(1))), Some(Arc::clone(&encoded)));
        assert_eq!(last.find("u", &headers(Value::Int32(1))), None);
        assert_eq!(last.find("t", &headers(Value::Int32(2))), None);
        last.keep("t", headers(Value::Array(vec![Value::Float64(0.0)])), &encoded);
        assert_eq!(last.find("t", &headers(Value::Array(vec![Value::Float64(-0.0)]))), None);
    }
}
