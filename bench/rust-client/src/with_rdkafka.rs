//! `rdkafka` through its low-level interfaces, which allocate no future or channel per record.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::RDKafkaErrorCode;
use rdkafka::producer::{BaseRecord, DeliveryResult, Producer, ProducerContext, ThreadedProducer};
use rdkafka::{ClientConfig, ClientContext, Message, Offset, TopicPartitionList};

use crate::{Client, Feed, PARTITIONS, Properties};

const TIMEOUT: Duration = Duration::from_secs(60);

pub struct Rdkafka;

#[derive(Default)]
struct Acknowledged(AtomicU64);

impl ClientContext for Acknowledged {}

impl ProducerContext for Acknowledged {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        self.0.fetch_add(u64::from(result.is_ok()), Ordering::Relaxed);
    }
}

fn config(properties: &Properties) -> ClientConfig {
    properties.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
}

impl Client for Rdkafka {
    fn produce(&self, properties: &Properties, topic: &str, mut feed: Feed) -> Result<()> {
        let producer: ThreadedProducer<_> = config(properties).create_with_context(Acknowledged::default())?;
        // librdkafka would otherwise look the topic up only on a timer.
        producer.client().fetch_metadata(Some(topic), TIMEOUT)?;
        let mut sent = 0;
        while let Some((key, value)) = feed.next_record() {
            while let Err((error, _)) = producer.send(BaseRecord::to(topic).key(key).payload(value)) {
                ensure!(error.rdkafka_error_code() == Some(RDKafkaErrorCode::QueueFull), error);
                std::thread::sleep(Duration::from_millis(1));
            }
            sent += 1;
        }
        producer.flush(TIMEOUT)?;
        let acknowledged = producer.context().0.load(Ordering::Relaxed);
        ensure!(acknowledged == sent, "{acknowledged} of {sent} records were acknowledged");
        Ok(())
    }

    fn consume(&self, properties: &Properties, topic: &str, records: u64, each: &mut dyn FnMut(&[u8])) -> Result<()> {
        let consumer: BaseConsumer = config(properties).create()?;
        let mut partitions = TopicPartitionList::new();
        for partition in 0..PARTITIONS {
            partitions.add_partition_offset(topic, partition, Offset::Beginning)?;
        }
        consumer.assign(&partitions)?;
        for _ in 0..records {
            each(consumer.poll(TIMEOUT).context("no record within the timeout")??.payload().unwrap_or_default());
        }
        Ok(())
    }
}
