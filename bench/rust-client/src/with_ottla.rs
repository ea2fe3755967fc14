//! `ottla-client` as an application under `#[tokio::main]` uses it.

use std::collections::VecDeque;

use anyhow::Result;
use ottla_client::{Consumer, ConsumerConfig, Delivery, Producer, ProducerConfig, ProducerRecord, TopicPartition};
use tokio::runtime::Runtime;

use crate::{Client, Feed, PARTITIONS, Properties};

pub struct Ottla(Runtime);

impl Ottla {
    pub fn new() -> Result<Self> {
        Ok(Self(Runtime::new()?))
    }
}

impl Client for Ottla {
    fn produce(&self, properties: &Properties, topic: &str, mut feed: Feed) -> Result<()> {
        let mut config = ProducerConfig::default();
        properties.iter().try_for_each(|(name, value)| config.set(name, value))?;
        self.0.block_on(async {
            let producer = Producer::connect(config).await?;
            let mut pending: VecDeque<Delivery> = VecDeque::new();
            while let Some((key, value)) = feed.next_record() {
                pending.push_back(producer.send(ProducerRecord::new(topic, value).with_key(key)).await?);
                while let Some(delivery) = pending.pop_front_if(|delivery| delivery.is_known()) {
                    delivery.await?;
                }
            }
            for delivery in pending {
                delivery.await?;
            }
            Ok(())
        })
    }

    fn consume(&self, properties: &Properties, topic: &str, records: u64, each: &mut dyn FnMut(&[u8])) -> Result<()> {
        let mut config = ConsumerConfig::default();
        properties.iter().try_for_each(|(name, value)| config.set(name, value))?;
        self.0.block_on(async {
            let mut consumer = Consumer::connect(config).await?;
            consumer.assign((0..PARTITIONS).map(|partition| TopicPartition::new(topic, partition)));
            for _ in 0..records {
                each(consumer.recv().await?.value.as_deref().unwrap_or_default());
            }
            Ok(())
        })
    }
}
