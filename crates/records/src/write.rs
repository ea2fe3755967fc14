//! Writes records: text, bytes, or data of a schema.

use std::time::Duration;

use ottla_client::{Error as ClientError, Producer, ProducerConfig, ProducerRecord, RecordMetadata};
use ottla_env::time;

use crate::Records;
use crate::error::Error;
use crate::format::{Encoded, Misfit};
use crate::framing::{self, SchemaId, Side};
use crate::schemas::{Latest, Schemas};
use crate::topic::view;
use crate::tree::Tree;

/// Time for a written record to be acknowledged.
const WRITE_PATIENCE: Duration = Duration::from_secs(10);
/// Number of newest records that are checked for schemas.
const NEWEST: usize = 5;

/// A record to write.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NewRecord {
    /// Key.
    pub key: Option<Vec<u8>>,
    /// Value. Without one the record is a tombstone.
    pub value: Option<Vec<u8>>,
    /// Headers in order.
    pub headers: Vec<(String, Option<Vec<u8>>)>,
    /// Partition; without one the key decides.
    pub partition: Option<i32>,
}

/// The encoding of a key or a value in a text.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Text {
    /// As it is.
    #[default]
    Plain,
    /// Hexadecimal digits.
    Hex,
    /// JSON of the latest schema of a subject.
    Subject(String),
    /// JSON of the schema with an id.
    Schema(i32),
}

/// Makes the bytes of keys or values.
#[derive(Debug, Clone)]
pub enum Encoder {
    /// Those of the text.
    Plain,
    /// Those that hexadecimal digits stand for.
    Hex,
    /// Those of a schema.
    Schema(Latest),
}

impl Encoder {
    /// Finds the schema for a text.
    ///
    /// # Errors
    /// When the schema does not exist or has a rule that changes data, or no registry is set.
    pub async fn new(text: &Text, schemas: Option<&Schemas>) -> Result<Self, Error> {
        let registry = || schemas.ok_or_else(|| Error::invalid("no schema registry is configured"));
        let latest = match text {
            Text::Plain => return Ok(Self::Plain),
            Text::Hex => return Ok(Self::Hex),
            Text::Subject(subject) => {
                let found = registry()?.version(subject, None).await.map_err(Error::Invalid)?;
                found.ok_or_else(|| Error::invalid(format!("the schema registry has no subject {subject}")))?
            }
            Text::Schema(id) => {
                let format = registry()?.format(SchemaId::Id(*id)).await.map_err(Error::Invalid)?;
                Latest { subject: String::new(), version: 0, id: *id, format }
            }
        };
        let subject = Some(latest.subject.clone()).filter(|subject| !subject.is_empty());
        registry()?
            .check_rules(&crate::framing::SchemaKey { id: SchemaId::Id(latest.id), subject })
            .await
            .map_err(Error::Invalid)?;
        Ok(Self::Schema(latest))
    }

    /// The bytes of a text.
    ///
    /// # Errors
    /// When the text does not fit, with the field that does not.
    pub fn encode(&self, text: &str) -> Result<Vec<u8>, Misfit> {
        self.encode_as(text, None).map(|encoded| encoded.bytes)
    }

    /// As [`Self::encode`], with a Protobuf message. The default is the message that the subject is named after, or
    /// else the first.
    #[doc(hidden)]
    pub fn encode_as(&self, text: &str, message: Option<&str>) -> Result<Encoded, Misfit> {
        match self {
            Self::Plain => Ok(Encoded::exact(text.as_bytes().to_vec())),
            Self::Hex => crate::filter::from_hex(text)
                .map(Encoded::exact)
                .ok_or_else(|| Misfit::new("the text is not hexadecimal")),
            Self::Schema(latest @ Latest { id, format, .. }) => {
                let value = Tree::parse(text).map_err(|error| Misfit::new(format!("the text is not JSON: {error}")))?;
                let of_subject = latest.message_of_subject();
                let encoded = format.encode_as(&value, message.or(of_subject.as_deref()))?;
                Ok(Encoded { bytes: framing::join(*id, &encoded.bytes), ..encoded })
            }
        }
    }
}

impl Latest {
    /// The Protobuf message that the subject is named after.
    pub(crate) fn message_of_subject(&self) -> Option<String> {
        self.subject.rsplit(['-', ':']).next().and_then(|name| self.format.message_named(name))
    }
}

impl Records {
    /// The bytes of a key or a value.
    ///
    /// # Errors
    /// When there is no such schema, or the text does not fit it.
    pub async fn encode(&self, side: Side, text: &str, kind: &Text) -> Result<Vec<u8>, Error> {
        let encoder = Encoder::new(kind, self.decoder().schemas()).await?;
        encoder.encode(text).map_err(|misfit| Error::Misfit { side, misfit })
    }

    /// The schema of the newest keys or values of a topic. Plain text in such a topic stops consumers that expect a
    /// schema.
    ///
    /// # Errors
    /// When the topic cannot be read.
    pub async fn newest_schema(&self, topic: &str, side: Side) -> Result<Option<SchemaId>, Error> {
        for record in &self.newest(topic, NEWEST).await?.records {
            let part = self.decoder().part(record, side).await;
            // Other data may begin with the same byte, so the registry has to know the id.
            let is_certain = part.problem.is_none() || self.decoder().schemas().is_none();
            if let Some(schema) = part.schema.filter(|_| is_certain) {
                return Ok(Some(schema));
            }
        }
        Ok(None)
    }

    /// Writes records in order, and returns their places. It stops at the first failure. The records before it were
    /// written.
    ///
    /// # Errors
    /// When the topic does not exist; then nothing was written.
    pub async fn write(
        &self,
        topic: &str,
        records: &[NewRecord],
    ) -> Result<(Vec<RecordMetadata>, Option<Error>), Error> {
        self.write_at(topic, records, &[]).await
    }

    /// As [`Self::write`], with the timestamps of the records. A record without one gets the current time.
    #[doc(hidden)]
    pub async fn write_at(
        &self,
        topic: &str,
        records: &[NewRecord],
        timestamps: &[Option<i64>],
    ) -> Result<(Vec<RecordMetadata>, Option<Error>), Error> {
        let producer = self.producer(topic).await?;
        let (mut places, mut failure) = (Vec::with_capacity(records.len()), None);
        for (i, record) in records.iter().enumerate() {
            match write_one(&producer, topic, record, timestamps.get(i).copied().flatten()).await {
                Ok(place) => places.push(place),
                Err(error) => {
                    failure = Some(error.into());
                    break;
                }
            }
        }
        // All records have an outcome now.
        let _ = producer.close(Duration::ZERO).await;
        Ok((places, failure))
    }

    /// A producer for a topic that exists.
    pub(crate) async fn producer(&self, topic: &str) -> Result<Producer, Error> {
        // A misspelt name must not create a topic.
        view(self.admin(), topic).await?;
        let mut config = ProducerConfig::default();
        config.client.clone_from(self.admin().cluster().config());
        for (name, value) in [("linger.ms", "0"), ("max.block.ms", "8000")] {
            config.set(name, value).map_err(ClientError::from)?;
        }
        Ok(Producer::with_cluster(config, self.admin().cluster().clone())?)
    }
}

async fn write_one(
    producer: &Producer,
    topic: &str,
    record: &NewRecord,
    timestamp_ms: Option<i64>,
) -> Result<RecordMetadata, ClientError> {
    let headers: Vec<(&str, Option<&[u8]>)> =
        record.headers.iter().map(|(name, value)| (name.as_str(), value.as_deref())).collect();
    let (key, value) = (record.key.as_deref(), record.value.as_deref());
    let sent = ProducerRecord { topic, partition: record.partition, key, value, headers: &headers, timestamp_ms };
    let delivery = async { producer.send(sent).await?.wait().await };
    time::timeout(WRITE_PATIENCE, delivery).await.unwrap_or_else(|_| {
        let cause = "the record was not acknowledged in time; it may be written later";
        Err(ClientError::IllegalState(cause.to_owned()))
    })
}
