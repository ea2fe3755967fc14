//! Clients of the simulated cluster, and their common calls. Each constructor waits until a broker answers.

use std::time::Duration;

use ottla_client::admin::{ConfigChange, ConfigResource, NewTopic};
use ottla_client::state_topic::{CatchUp, Timeout};
use ottla_client::{Admin, ClientConfig, Consumer, ConsumerConfig, Error, Producer, ProducerConfig};
use ottla_client::{ConsumerRecord, OffsetAndMetadata, ProducerRecord, TopicPartition};
use ottla_env::time;

use crate::laws::Law;
use crate::world::{World, seconds};

/// The addresses that all clients begin with.
pub const BOOTSTRAP: &str = "node-1:9092,node-2:9092,node-3:9092";

pub(crate) fn config(properties: &[(&str, &str)]) -> ClientConfig {
    let mut config = ClientConfig::default();
    config.set("bootstrap.servers", BOOTSTRAP).expect("addresses");
    properties.iter().for_each(|(name, value)| config.set(name, value).expect("a property"));
    config
}

pub(crate) async fn admin(config: ClientConfig) -> Admin {
    retry(|| Admin::connect(&config)).await
}

pub(crate) async fn producer(client: ClientConfig, properties: &[(&str, &str)]) -> Producer {
    let mut config = ProducerConfig { client, ..ProducerConfig::default() };
    properties.iter().for_each(|(name, value)| config.set(name, value).expect("a property"));
    retry(|| Producer::connect(config.clone())).await
}

pub(crate) async fn consumer(client: ClientConfig, properties: &[(&str, &str)]) -> Consumer {
    let mut config = ConsumerConfig { client, ..ConsumerConfig::default() };
    let defaults = [("auto.offset.reset", "earliest"), ("enable.auto.commit", "false")];
    defaults.iter().chain(properties).for_each(|(name, value)| config.set(name, value).expect("a property"));
    retry(|| Consumer::connect(config.clone())).await
}

impl World {
    pub(crate) fn client_config(&self) -> ClientConfig {
        config(self.plan.deployment.client)
    }

    pub(crate) async fn admin(&self) -> Admin {
        admin(self.client_config()).await
    }

    pub(crate) async fn producer(&self, properties: &[(&str, &str)]) -> Producer {
        producer(self.client_config(), properties).await
    }

    /// A consumer that reads committed records from the beginning.
    pub(crate) async fn consumer(&self, properties: &[(&str, &str)]) -> Consumer {
        let wait_ms = if self.plan.is_busy { "500" } else { "2000" };
        let defaults = [("isolation.level", "read_committed"), ("fetch.max.wait.ms", wait_ms)];
        consumer(self.client_config(), &[&defaults, properties].concat()).await
    }

    /// Creates a topic in a healthy cluster.
    pub(crate) async fn create_topic(&self, name: &str, partitions: i32, configs: &[(&str, &str)]) {
        self.create(new_topic(name, partitions, configs)).await;
    }

    pub(crate) async fn create(&self, topic: NewTopic) {
        let admin = self.admin().await;
        let create = || async { Ok(admin.create_topic_if_missing(topic.clone(), false).await?) };
        Law::Progress.eventually("topic creation", create).await;
    }
}

pub(crate) fn new_topic(name: &str, partitions: i32, configs: &[(&str, &str)]) -> NewTopic {
    let configs = configs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    NewTopic { name: name.to_owned(), partitions: Some(partitions), configs, ..NewTopic::default() }
}

/// Changes properties. An empty value deletes the property.
pub async fn alter(admin: &Admin, resource: ConfigResource, values: &[(&str, &str)]) -> Result<(), Error> {
    let change = |value: &str| if value.is_empty() { ConfigChange::Delete } else { ConfigChange::Set(value.into()) };
    let changes: Vec<_> = values.iter().map(|&(name, value)| (name.to_owned(), change(value))).collect();
    admin.alter_configs(&resource, &changes, false).await
}

/// As [`alter`], for a topic.
pub async fn alter_topic(admin: &Admin, topic: &str, values: &[(&str, &str)]) -> Result<(), Error> {
    alter(admin, ConfigResource::Topic(topic.to_owned()), values).await
}

/// Commits a group's offset of a topic's first partition.
pub async fn commit_offset(admin: &Admin, group: &str, topic: &str, offset: i64) -> Result<(), Error> {
    admin.alter_group_offsets(group, &[(TopicPartition::new(topic, 0), OffsetAndMetadata::new(offset))].into()).await
}

/// Writes a record, and returns its offset.
pub async fn send(producer: &Producer, record: ProducerRecord<'_>) -> Result<i64, Error> {
    Ok(producer.send(record).await?.wait().await?.offset)
}

/// The records of a topic, up to its current end.
pub async fn read_topic(admin: Admin, mut consumer: Consumer, topic: &str) -> anyhow::Result<Vec<ConsumerRecord>> {
    let (described, mut records) = (admin.describe_topics(&[topic.to_owned()]).await?, Vec::new());
    let all = Vec::from_iter(described[0].partitions.iter().map(|one| TopicPartition::new(topic, one.partition)));
    anyhow::ensure!(!all.is_empty(), "{topic} has no partitions");
    consumer.assign(all.clone());
    let ends = CatchUp::start(&admin, all, Timeout::Total(seconds(30))).await?;
    let read = ends.read(&mut consumer, seconds(1), |polled| records.extend_from_slice(polled)).await;
    Ok(read.map(|()| records).map_err(|error| error.into_client_error(topic))?)
}

/// Begins to move a partition to other replicas.
pub async fn reassign(admin: &Admin, topic: &str, partition: i32, replicas: &[i32]) -> Result<(), Error> {
    let wanted = [(TopicPartition::new(topic, partition), Some(replicas.to_vec()))].into();
    admin.alter_partition_reassignments(&wanted).await?.into_values().collect()
}

/// Repeats an operation until it succeeds.
pub(crate) async fn retry<T, F: Future<Output = Result<T, Error>>>(attempt: impl Fn() -> F) -> T {
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(_) => time::sleep(Duration::from_millis(100)).await,
        }
    }
}
