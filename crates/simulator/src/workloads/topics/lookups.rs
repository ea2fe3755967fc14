//! Clients that seek, look up keys, and delete records.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::ensure;
use ottla_client::{Admin, KeyPartitions, KeyQuery, KeyReader};
use ottla_env::{random, time};

use super::model::{self, Records};
use super::{Kind, Topic};
use crate::plan::Feature;

pub(super) fn start(topic: &Arc<Topic>) {
    let plan = &topic.world.plan;
    if topic.has_lookups() {
        topic.spawn_writer(look_up_keys(Arc::clone(topic)));
    }
    if plan.has(Feature::Lookups) && topic.kind == Kind::Numbers {
        topic.spawn_writer(seek(Arc::clone(topic)));
    }
    if plan.has(Feature::Retention) && matches!(topic.kind, Kind::Trimmed | Kind::Tiered) {
        topic.spawn_writer(delete_records(Arc::clone(topic)));
    }
}

impl Topic {
    pub(super) fn has_lookups(&self) -> bool {
        self.world.plan.has(Feature::Lookups) && matches!(self.kind, Kind::Numbers | Kind::Compacted)
    }

    /// The offset of the newest committed record of a key, unless that is a tombstone.
    async fn look_up(&self, reader: &KeyReader, partition: usize, key: u64) -> anyhow::Result<Option<i64>> {
        let query = KeyQuery { partitions: KeyPartitions::One(partition as i32), ..KeyQuery::default() };
        let Some(record) = reader.find(&self.name, &key.to_be_bytes(), &query).await?.pop() else { return Ok(None) };
        let found = self.observe_consumed("lookup", &record).map(model::key);
        self.require(partition, "lookup", |_| {
            ensure!(found == Some(key), "offset {} does not have the key {key}", record.offset);
            Ok(())
        });
        Ok(record.value.map(|_| record.offset))
    }
}

/// A client never gets an older record of a key than it has got before.
async fn look_up_keys(topic: Arc<Topic>) {
    let (world, mut told) = (topic.world, BTreeMap::new());
    let reader = KeyReader::new(world.admin().await.cluster());
    while world.next_input(world.pause(400, 5_000)).await {
        let sent = topic.model.lock().sent.len() as u64;
        let (partition, key) = (topic.any_partition(), model::key(random::below(sent + 1) as usize));
        let Ok(found) = topic.look_up(&reader, partition, key).await else { continue };
        let earlier = told.insert((partition, key), found).flatten();
        topic.require(partition, "lookup", |_| {
            let is_deleted = topic.kind == Kind::Compacted && found.is_none();
            ensure!(found >= earlier || is_deleted, "key {key} was at {earlier:?}, and is at {found:?}");
            Ok(())
        });
    }
}

/// Succeeds if lookups agree with the committed records of a partition.
pub(super) async fn check_keys(topic: &Topic, partition: usize, log: &Records) -> anyhow::Result<()> {
    let reader = KeyReader::new(topic.world.admin().await.cluster());
    let latest: BTreeMap<_, _> = log.iter().map(|(offset, number)| (model::key(*number), (*offset, *number))).collect();
    for (key, (offset, number)) in latest {
        let expected = (topic.kind != Kind::Compacted || !model::is_tombstone(number)).then_some(offset);
        let found = topic.look_up(&reader, partition, key).await?;
        ensure!(found == expected, "{}: key {key} is at {found:?}, not {expected:?}", topic.partition(partition));
    }
    Ok(())
}

/// Jumps to random offsets, also into a batch or a transaction, while responses for the last position are in flight.
async fn seek(topic: Arc<Topic>) {
    let (world, index) = (topic.world, topic.any_partition());
    let mut consumer = world.consumer(&[("max.partition.fetch.bytes", "1000"), ("auto.offset.reset", "none")]).await;
    consumer.assign([topic.partition(index)]);
    while world.next_input(world.pause(600, 5_000)).await {
        let mut next = random::below(topic.model.lock().partitions[index].end as u64 + 1) as i64;
        consumer.seek(&topic.partition(index), next).expect("it is assigned");
        for _ in 0..2 {
            for record in consumer.poll(world.pause(5, 5)).await.unwrap_or_default() {
                topic.observe_consumed("seeker", &record);
                topic.require(index, "seeker", |model| {
                    let has_skipped = model.committed(index, next..record.offset).next().is_some();
                    ensure!(record.offset >= next && !has_skipped, "offset {} follows {next}", record.offset);
                    Ok(())
                });
                next = record.offset + 1;
            }
        }
    }
}

async fn delete_records(topic: Arc<Topic>) {
    let (world, admin) = (topic.world, topic.world.admin().await);
    while world.next_input(world.pause(4_000, 30_000)).await {
        let index = topic.any_partition();
        let offset = {
            let partition = &mut topic.model.lock().partitions[index];
            partition.deletable =
                partition.deletable.max(partition.end - random::below(3) as i64 * random::below(40) as i64);
            partition.deletions.push((partition.deletable, partition.end));
            partition.deletable
        };
        // A broker that is down does not delay the response, and can later be elected from the ELR.
        let (began, was_in_sync) = (time::Instant::now(), is_in_sync(&admin, &topic, index).await);
        let deleted = admin.delete_records(&[(topic.partition(index), offset)].into()).await;
        let is_acknowledged = deleted.is_ok_and(|results| results.values().all(Result::is_ok));
        let has_reached_all = is_acknowledged && was_in_sync && is_in_sync(&admin, &topic, index).await;
        if has_reached_all && began.elapsed().as_millis() < 1_000 {
            topic.model.lock().partitions[index].deleted.push((began, offset));
        }
    }
}

async fn is_in_sync(admin: &Admin, topic: &Topic, index: usize) -> bool {
    let views = admin.describe_topics(std::slice::from_ref(&topic.name)).await.unwrap_or_default();
    views
        .first()
        .and_then(|view| view.partition(index as i32))
        .is_some_and(|state| state.isr.len() == state.replicas.len())
}
