//! [`KeptHistory`]: a topic in which a connector keeps texts for itself.

use std::time::Duration;

use ottla_client::admin::{NewTopic, OffsetSpec};
use ottla_client::state_topic::{self, CatchUp, Timeout};
use ottla_client::{
    Admin, Cluster, Consumer, ConsumerConfig, Error, ErrorCode, Producer, ProducerRecord, TopicPartition,
};
use ottla_connect_api::{DataError, History, HistoryTopic, Work};

use super::config::WorkerConfig;

/// How long it may take until the next records come.
const PATIENCE: Duration = Duration::from_secs(60);
/// One wait for records.
const STEP: Duration = Duration::from_millis(100);
/// The answers of a cluster to a client that may not use a topic.
const REFUSALS: [ErrorCode; 2] = [ErrorCode::TopicAuthorizationFailed, ErrorCode::ClusterAuthorizationFailed];
/// The topic keeps all records, as Debezium wants it.
const PROPERTIES: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("retention.ms", "9223372036854775807"), ("retention.bytes", "-1")];

/// A topic in which a connector keeps texts for itself.
#[derive(Debug)]
pub(super) struct KeptHistory {
    partition: TopicPartition,
    admin: Admin,
    consumer: ConsumerConfig,
    producer: Producer,
}

impl KeptHistory {
    /// Opens the topic of a connector. `None` if it can do without one, and may not use it.
    pub(super) async fn serve(
        config: &WorkerConfig,
        connector: &str,
        topic: HistoryTopic,
    ) -> Result<Option<Box<dyn History>>, DataError> {
        let (name, is_optional) = (topic.name.clone(), topic.is_optional);
        match Self::open(config, connector, topic).await {
            Ok(history) => Ok(Some(Box::new(history))),
            Err(error) if is_optional && error.code().is_some_and(|code| REFUSALS.contains(&code)) => {
                tracing::warn!(connector, topic = name, %error, "connector is running without a history topic");
                Ok(None)
            }
            Err(error) => Err(DataError::new(format!("topic {name}: {error}"))),
        }
    }

    /// Connects to the topic's cluster, and creates the topic if it is missing.
    async fn open(config: &WorkerConfig, connector: &str, topic: HistoryTopic) -> Result<Self, Error> {
        let (producer, consumer) = config.of_history(connector, &topic)?;
        let admin = Admin::with_cluster(Cluster::connect(&producer.client).await?);
        let new = NewTopic {
            name: topic.name.clone(),
            partitions: Some(1),
            configs: PROPERTIES.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            ..NewTopic::default()
        };
        admin.create_topic_if_missing(new, false).await?;
        let producer = Producer::with_cluster(producer, admin.cluster().clone())?;
        Ok(Self { partition: TopicPartition::new(topic.name, 0), admin, consumer, producer })
    }

    async fn read_all(&self, take: &mut (dyn FnMut(&[u8]) + Send)) -> Result<(), Error> {
        let partition = &self.partition;
        state_topic::await_confirmed_leaders(&self.admin, std::slice::from_ref(partition)).await?;
        let end = state_topic::offset(&self.admin, partition, OffsetSpec::Latest).await?;
        let mut consumer = Consumer::connect(self.consumer.clone()).await?;
        consumer.assign([partition.clone()]);
        consumer.seek_to_beginning(partition)?;
        let catch_up = CatchUp::new(vec![(partition.clone(), end)], Timeout::Idle(PATIENCE)).skip_empty();
        let read = catch_up.read(&mut consumer, STEP, |records| {
            records.iter().filter_map(|record| record.value.as_deref()).for_each(&mut *take);
        });
        read.await.map_err(|error| error.into_client_error(partition))
    }

    async fn write(&self, texts: Vec<String>) -> Result<(), Error> {
        let mut deliveries = Vec::with_capacity(texts.len());
        for text in &texts {
            let (topic, value) = (&*self.partition.topic, Some(text.as_bytes()));
            let record = ProducerRecord { topic, partition: Some(0), value, ..ProducerRecord::default() };
            deliveries.push(self.producer.send(record).await?);
        }
        for delivery in deliveries {
            delivery.wait().await?;
        }
        Ok(())
    }

    fn failed(&self, error: &Error) -> DataError {
        DataError::new(format!("topic {}: {error}", self.partition.topic))
    }
}

impl History for KeptHistory {
    fn read<'a>(&'a mut self, take: &'a mut (dyn FnMut(&[u8]) + Send)) -> Work<'a, Result<(), DataError>> {
        Box::pin(async { self.read_all(take).await.map_err(|error| self.failed(&error)) })
    }

    fn add(&mut self, texts: Vec<String>) -> Work<'_, Result<(), DataError>> {
        Box::pin(async { self.write(texts).await.map_err(|error| self.failed(&error)) })
    }
}
