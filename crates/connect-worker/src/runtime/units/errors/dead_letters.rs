//! [`DeadLetters`]: the topic that gets the records that a sink connector skips.

use ottla_client::admin::NewTopic;
use ottla_client::{Admin, ConsumerRecord, Error, ErrorCode, Producer, ProducerRecord};
use ottla_config::secrets::Secrets;
use ottla_connect_api::DataError;
use ottla_connect_api::config::Config;
use ottla_connect_api::warnings::Warning;

use super::Failure;
use crate::runtime::config::group_of;
use crate::runtime::context::Context;
use crate::runtime::definitions::{DEAD_LETTERS, DEAD_LETTERS_HEADERS, DEAD_LETTERS_REPLICAS};
use crate::runtime::state::Unit;
use crate::runtime::topics::await_brokers;

/// The beginning of the headers that say what went wrong.
const PREFIX: &str = "__connect.errors.";
/// Kafka's name for data that cannot be used.
const EXCEPTION: &str = "org.apache.kafka.connect.errors.DataException";

const REJECTED: Warning = Warning {
    code: "dead_letter_rejected",
    message: "skipped an invalid record that is too large for the dead letter queue; the worker's log has its offset",
    remedy: "raise producer.override.max.request.size and the queue's max.message.bytes",
};

/// The topic that gets the records that a sink connector skips.
#[derive(Debug)]
pub(super) struct DeadLetters {
    topic: String,
    producer: Producer,
    secrets: Secrets,
    /// The task that skips the records, if headers say so.
    unit: Option<Unit>,
}

fn failed(error: impl std::fmt::Display) -> DataError {
    DataError::new(format!("cannot write to the dead letter queue: {error}"))
}

impl DeadLetters {
    /// Connects, and creates the topic if it is missing. `None` if the connector has no dead letter queue.
    pub(super) async fn open(context: &Context, unit: &Unit, connector: &Config) -> Result<Option<Self>, DataError> {
        let topic = connector.string(&DEAD_LETTERS)?;
        if topic.is_empty() {
            return Ok(None);
        }
        let client_id = format!("connector-dlq-producer-{unit}");
        let config = context.config.producer(connector, &client_id).map_err(failed)?;
        let producer = Producer::connect(config).await.map_err(failed)?;
        let replicas = i16::try_from(connector.int(&DEAD_LETTERS_REPLICAS)?).unwrap_or(-1);
        let new = NewTopic {
            name: topic.clone(),
            partitions: Some(1),
            replication_factor: Some(replicas).filter(|replicas| *replicas > 0),
            ..NewTopic::default()
        };
        let admin = Admin::connect(&context.config.admin(connector).map_err(failed)?).await.map_err(failed)?;
        await_brokers(&admin, &new, &group_of(&unit.connector, connector)).await.map_err(failed)?;
        admin.create_topic_if_missing(new, true).await.map_err(|error| match error.code() {
            Some(ErrorCode::PolicyViolation) => {
                failed(format!("create the topic {topic} first, with settings that the topic policy allows: {error}"))
            }
            _ => failed(error),
        })?;
        let names_cause = connector.boolean(&DEAD_LETTERS_HEADERS)?;
        let secrets = crate::runtime::secrets::of(context.plugins, connector, connector);
        Ok(Some(Self { topic, producer, secrets, unit: names_cause.then(|| unit.clone()) }))
    }

    /// Returns when the topic has the record, or has rejected it as too large.
    pub(super) async fn send(&self, failure: &Failure, record: &ConsumerRecord) -> Result<(), DataError> {
        let own = self.unit.as_ref().map(|unit| context(unit, failure, record, &self.secrets)).unwrap_or_default();
        let names: Vec<_> = record.headers.iter().map(|(name, _)| String::from_utf8_lossy(name)).collect();
        let read = names.iter().zip(&record.headers).map(|(name, (_, value))| (&**name, value.as_deref()));
        let added = own.iter().map(|(name, value)| (name.as_str(), Some(value.as_bytes())));
        let headers: Vec<(&str, Option<&[u8]>)> = read.chain(added).collect();
        let letter = ProducerRecord {
            topic: &self.topic,
            partition: None,
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &headers,
            timestamp_ms: Some(record.timestamp_ms).filter(|timestamp| *timestamp >= 0),
        };
        let Err(error) = async { self.producer.send(letter).await?.wait().await }.await else { return Ok(()) };
        // Other rejections, such as that of a null key by a compacted topic, can apply to every dead letter.
        let too_large = [ErrorCode::MessageTooLarge, ErrorCode::RecordListTooLarge];
        if !matches!(error, Error::RecordTooLarge { .. }) && error.code().is_none_or(|code| !too_large.contains(&code))
        {
            return Err(failed(error));
        }
        let (partition, offset) = (record.topic_partition(), record.offset);
        tracing::warn!(%partition, offset, %error, "skipped a record that the dead letter queue has rejected");
        REJECTED.report(&partition.to_string());
        Ok(())
    }
}

/// The headers that say what went wrong.
fn context(unit: &Unit, failure: &Failure, record: &ConsumerRecord, secrets: &Secrets) -> Vec<(String, String)> {
    let cause = secrets.redact(&failure.error.to_string());
    [
        ("topic", record.topic.to_string()),
        ("partition", record.partition.to_string()),
        ("offset", record.offset.to_string()),
        ("connector.name", unit.connector.to_string()),
        ("task.id", unit.task.unwrap_or_default().to_string()),
        ("stage", failure.stage.name().to_owned()),
        ("class.name", failure.class.clone()),
        ("exception.class.name", EXCEPTION.to_owned()),
        ("exception.message", cause.clone()),
        ("exception.stacktrace", format!("{EXCEPTION}: {cause}")),
    ]
    .map(|(name, value)| (format!("{PREFIX}{name}"), value))
    .into()
}
