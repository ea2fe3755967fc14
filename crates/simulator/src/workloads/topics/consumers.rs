//! Consumers that follow the topics: with assigned partitions, in a rack, and in each kind of group.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{ConfigChange, ConfigResource};
use ottla_client::{Consumer, ConsumerConfig, ConsumerRecord, Error, ShareConsumer, TopicPartition};
use ottla_env::time::Instant;
use ottla_env::{random, task, time};
use parking_lot::Mutex;

use super::{Kind, PARTITIONS, Topic};
use crate::clients::retry;
use crate::deployment::rack;
use crate::laws::Law;
use crate::laws::progress::Activity;
use crate::plan::Feature;
use crate::servers::Role;
use crate::world::{World, seconds};

/// A consumer without a group, or all members of a group.
struct Reader {
    world: &'static World,
    name: String,
    /// Each partition must deliver new records.
    topics: Vec<(Arc<Topic>, [Activity; PARTITIONS])>,
    /// The offsets whose commit was acknowledged.
    committed: Mutex<BTreeMap<TopicPartition, i64>>,
}

pub(super) async fn start(world: &'static World, topics: &[Arc<Topic>]) {
    let racks = if world.plan.has(Feature::FollowerFetching) { 0..3 } else { 0..1 };
    for rack in racks.map(rack) {
        task::spawn("consumer", Reader::new(world, &format!("consumer in {rack}"), topics, seconds(12)).follow(rack));
    }
    let groups =
        [(Feature::ClassicGroup, "classic"), (Feature::ConsumerGroup, "consumer"), (Feature::ShareGroup, "share")];
    for (feature, protocol) in groups.into_iter().filter(|(feature, _)| world.plan.has(*feature)) {
        // A member that cannot leave the group keeps its partitions until its session of 45 s expires, and a new
        // coordinator starts that time again.
        let reader = Reader::new(world, &format!("{protocol}-group"), topics, seconds(110));
        if feature == Feature::ShareGroup {
            let changes = [("share.auto.offset.reset", "earliest"), ("share.isolation.level", "read_committed")]
                .map(|(name, value)| (name.to_owned(), ConfigChange::Set(value.to_owned())));
            let (admin, group) = (world.admin().await, ConfigResource::Group(reader.name.clone()));
            retry(|| admin.alter_configs(&group, &changes, false)).await;
        }
        for _ in 0..2 {
            task::spawn("group member", Arc::clone(&reader).join_repeatedly(protocol));
        }
    }
}

impl Reader {
    fn new(world: &'static World, name: &str, topics: &[Arc<Topic>], limit: Duration) -> Arc<Self> {
        let with_activities = |topic: &Arc<Topic>| {
            let limit = if topic.kind == Kind::Delayed { limit + seconds(30) } else { limit };
            let subject = format!("{name} reads {}", topic.name);
            (
                Arc::clone(topic),
                [(); PARTITIONS].map(|()| Activity::new(world, Law::Progress, &subject, Role::Node, limit)),
            )
        };
        let topics = topics.iter().map(with_activities).collect();
        Arc::new(Self { world, name: name.to_owned(), topics, committed: Mutex::default() })
    }

    fn topic_names(&self) -> Vec<&str> {
        self.topics.iter().map(|(topic, _)| topic.name.as_str()).collect()
    }

    fn partitions(&self) -> Vec<TopicPartition> {
        let of = |topic| (0..PARTITIONS as i32).map(move |partition| TopicPartition::new(topic, partition));
        self.topic_names().into_iter().flat_map(of).collect()
    }

    /// Returns whether the record is new.
    fn consumed(&self, record: &ConsumerRecord) -> bool {
        let (topic, activities) =
            self.topics.iter().find(|(topic, _)| *topic.name == *record.topic).expect("subscribed");
        let is_new = topic.consumed(&self.name, record);
        if is_new {
            activities[record.partition as usize].succeeded();
        }
        is_new
    }

    async fn failed(&self, error: Error) {
        self.topics.iter().flat_map(|(_, activities)| activities).for_each(|activity| activity.failed(&error));
        time::sleep(Duration::from_millis(500)).await;
    }

    async fn follow(self: Arc<Self>, rack: String) {
        let mut consumer = self.world.consumer(&[("client.rack", &rack)]).await;
        consumer.assign(self.partitions());
        loop {
            match consumer.poll(seconds(5)).await {
                Ok(records) => {
                    if let Some(record) = records.iter().find(|record| !self.consumed(record)) {
                        let place = format!("{} at offset {}", record.topic_partition(), record.offset);
                        Law::Safety.violated("a consumer reads a record again", place);
                    }
                }
                Err(error) => self.failed(error).await,
            }
        }
    }

    async fn join_repeatedly(self: Arc<Self>, protocol: &str) {
        loop {
            let until = Instant::now() + seconds(20 + random::below(200));
            let outcome =
                if protocol == "share" { self.share(until).await } else { self.member(protocol, until).await };
            if let Err(error) = outcome {
                self.failed(error).await;
            }
        }
    }

    async fn member(&self, protocol: &str, until: Instant) -> Result<(), Error> {
        let mut consumer = self.world.consumer(&[("group.id", &self.name), ("group.protocol", protocol)]).await;
        consumer.subscribe(self.topic_names())?;
        while Instant::now() < until {
            let round = async {
                let records = consumer.poll(seconds(5)).await?;
                records.iter().for_each(|record| _ = self.consumed(record));
                if !records.is_empty() && random::below(4) == 0 {
                    self.check_committed(&mut consumer).await?;
                    consumer.commit().await?;
                    self.committed
                        .lock()
                        .extend(records.iter().map(|record| (record.topic_partition(), record.offset + 1)));
                }
                Ok(())
            };
            if let Err(error) = round.await {
                self.failed(error).await;
            }
        }
        consumer.close().await
    }

    async fn check_committed(&self, consumer: &mut Consumer) -> Result<(), Error> {
        let acknowledged = self.committed.lock().clone();
        let stored = consumer.committed(&self.partitions()).await?;
        // As in Apache Kafka, a coordinator that has not learned of its replacement returns outdated offsets.
        if !self.world.are_nodes_healthy() {
            return Ok(());
        }
        for (partition, offset) in acknowledged {
            let stored = stored.get(&partition).map(|stored| stored.offset);
            if stored < Some(offset) {
                Law::Safety
                    .violated("a committed offset is lost", format_args!("{partition}: {stored:?}, not {offset}"));
            }
        }
        Ok(())
    }

    async fn share(&self, until: Instant) -> Result<(), Error> {
        let mut config = ConsumerConfig { client: self.world.client_config(), ..ConsumerConfig::default() };
        config.set("group.id", &self.name).expect("a name");
        let mut consumer = ShareConsumer::connect(config, self.topic_names()).await?;
        while Instant::now() < until {
            match consumer.poll(seconds(5)).await {
                Ok(records) => records.iter().for_each(|shared| _ = self.consumed(&shared.record)),
                Err(error) => self.failed(error).await,
            }
        }
        consumer.close().await
    }
}
