//! [`Tail`]: all records of a topic with one partition, and then the new ones.

use std::time::Duration;

use ottla_client::state_topic::{CatchUp, ReadError, Timeout};
use ottla_client::{Admin, Consumer, ConsumerRecord, ErrorCode, TopicPartition};
use ottla_connect_api::DataError;

use super::failure::classify;
use super::settings::{Settings, Side, failed};

/// How long it may take until the next records come.
const PATIENCE: Duration = Duration::from_secs(60);

/// All records of a topic with one partition, and then the new ones.
#[derive(Debug)]
pub(super) struct Tail {
    side: Side,
    admin: Admin,
    consumer: Consumer,
    partition: TopicPartition,
}

impl Tail {
    /// Begins to read a topic; `None` if it is missing.
    pub(super) async fn open(
        settings: &Settings,
        side: Side,
        admin: &Admin,
        topic: &str,
    ) -> Result<Option<Self>, DataError> {
        let found = admin.describe_topics(&[topic.to_owned()]).await.map_err(|e| classify(side, &e))?;
        if let Some(denied) = found.iter().find(|view| view.error == ErrorCode::TopicAuthorizationFailed) {
            return Err(failed(side, format!("topic {topic}: {}", denied.error)));
        }
        if found.iter().all(|topic| topic.partitions.is_empty()) {
            return Ok(None);
        }
        let config = settings.consumer(side, &format!("{topic}-consumer"))?;
        let mut consumer = Consumer::connect(config).await.map_err(|e| classify(side, &e))?;
        let partition = TopicPartition::new(topic, 0);
        consumer.assign([partition.clone()]);
        consumer.seek_to_beginning(&partition).map_err(|e| classify(side, &e))?;
        Ok(Some(Self { side, admin: admin.clone(), consumer, partition }))
    }

    /// Takes the records up to the present end of the topic. Those that were taken are not read again if the future is
    /// dropped.
    pub(super) async fn read_to_end(&mut self, mut take: impl FnMut(&ConsumerRecord)) -> Result<(), DataError> {
        let read = CatchUp::start(&self.admin, vec![self.partition.clone()], Timeout::Idle(PATIENCE)).await;
        let read = read.map_err(|e| classify(self.side, &e))?.skip_empty();
        let replay = |records: &[ConsumerRecord]| records.iter().for_each(&mut take);
        read.read(&mut self.consumer, Duration::from_millis(100), replay).await.map_err(|error| match error {
            ReadError::Client(error) => classify(self.side, &error),
            ReadError::TimedOut { .. } => {
                let cause = failed(self.side, format!("cannot read to the end of {}", self.partition));
                DataError::retriable(cause)
            }
        })
    }
}
