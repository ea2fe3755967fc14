//! Topics whose properties combine the features of the run, each with a producer, consumers and a model.

mod consumers;
mod model;
mod producer;
mod replicas;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use anyhow::{Context, ensure};
use futures_util::future::{LocalBoxFuture, join_all};
use model::{Partition, Records};
use ottla_client::ConsumerRecord;
use ottla_delay::{Names, manage};
use ottla_env::task;
use parking_lot::Mutex;

use super::Workload;
use crate::laws::Law;
use crate::plan::Feature;
use crate::world::{World, event};

const PARTITIONS: usize = 3;
/// The header with the number of a record.
const NUMBER: &str = "number";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Plain,
    Compacted,
    Tiered,
    Delayed,
}

struct Topic {
    world: &'static World,
    name: String,
    kind: Kind,
    is_transactional: bool,
    has_large_records: bool,
    model: Mutex<[Partition; PARTITIONS]>,
    /// What each consumer or group has read.
    read: Mutex<BTreeMap<String, [Records; PARTITIONS]>>,
    is_written: AtomicBool,
}

pub(super) async fn start(world: &'static World) -> Box<dyn Workload> {
    let optional =
        [(Feature::Compaction, Kind::Compacted), (Feature::Tiered, Kind::Tiered), (Feature::Delayed, Kind::Delayed)];
    let kinds = optional.into_iter().filter(|(feature, _)| world.plan.has(*feature)).map(|(_, kind)| kind);
    let topics = join_all(kinds.chain([Kind::Plain]).map(|kind| Topic::create(world, kind))).await;
    for topic in &topics {
        task::spawn("producer", producer::run(Arc::clone(topic)));
    }
    consumers::start(world, &topics).await;
    Box::new(topics)
}

impl Workload for Vec<Arc<Topic>> {
    fn verify(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async { drop(join_all(self.iter().map(|topic| topic.verify())).await) })
    }
}

impl Topic {
    async fn create(world: &'static World, kind: Kind) -> Arc<Self> {
        let name = format!("{kind:?}").to_lowercase();
        let mut dice = world.dice(&name);
        let mut has = |feature| (dice.one_in(2) || kind == Kind::Plain) && world.plan.has(feature);
        let (is_transactional, is_synced) = (has(Feature::Transactions), has(Feature::Synced));
        let has_large_records = has(Feature::LargeRecords);
        let mut configs = match kind {
            Kind::Compacted => vec![
                ("cleanup.policy", "compact"),
                ("min.cleanable.dirty.ratio", "0.01"),
                ("delete.retention.ms", dice.pick(&["5000", "86400000"])),
                ("segment.ms", "8000"),
            ],
            Kind::Tiered => {
                vec![("remote.storage.enable", "true"), ("local.retention.ms", "5000"), ("segment.ms", "10000")]
            }
            Kind::Plain | Kind::Delayed => dice.pick(&[
                vec![],
                vec![("segment.ms", "20000")],
                // Only a wrong clock could make these records old enough.
                vec![("cleanup.policy", "compact"), ("min.compaction.lag.ms", "604800000"), ("segment.ms", "20000")],
            ]),
        };
        configs.extend(is_synced.then_some(("flush.messages", "1")));
        event!("topic {name}: {configs:?}, transactional: {is_transactional}");
        world.create_topic(&name, PARTITIONS as i32, &configs).await;
        if kind == Kind::Delayed {
            let (admin, names) = (world.admin().await, Names::of(&name).expect("a valid target"));
            let create = || async { Ok(manage::create(&admin, &names, &manage::Options::default()).await?) };
            Law::Progress.eventually("topic creation", create).await;
        }
        let (model, read, is_written) = Default::default();
        Arc::new(Self { world, name, kind, is_transactional, has_large_records, model, read, is_written })
    }

    fn value(&self, number: u64) -> Option<Vec<u8>> {
        let size = if self.has_large_records && number % 10 == 3 { 100_000 } else { 10 };
        (self.kind != Kind::Compacted || !model::is_tombstone(number)).then(|| vec![number as u8; size])
    }

    fn require(&self, partition: usize, by: &str, check: anyhow::Result<()>) {
        if let Err(error) = check {
            Law::Safety.violated(&format!("topic {}", self.name), format_args!("partition {partition}, {by}: {error}"));
        }
    }

    /// Compares a consumed record with the model. Returns whether it is new to this reader.
    fn consumed(&self, reader: &str, record: &ConsumerRecord) -> bool {
        let (partition, offset) = (record.partition as usize, record.offset);
        let header = record.headers.iter().find(|(name, _)| name == NUMBER).and_then(|(_, value)| value.as_deref());
        let number = self.observe(reader, (partition, offset), header, record.value.as_deref());
        self.read.lock().entry(reader.to_owned()).or_default()[partition].insert(offset, number).is_none()
    }

    /// Compares a record with the model, and returns its number.
    fn observe(&self, by: &str, (partition, offset): (usize, i64), header: Option<&[u8]>, value: Option<&[u8]>) -> u64 {
        let number = header.and_then(|bytes| bytes.try_into().ok()).map_or(u64::MAX, u64::from_be_bytes);
        self.require(partition, by, self.model.lock()[partition].observe(offset, number));
        let is_intact = (value == self.value(number).as_deref()).then_some(());
        self.require(partition, by, is_intact.with_context(|| format!("offset {offset} has a wrong value")));
        number
    }

    async fn verify(&self) {
        let has_stopped = || async { self.is_written.load(Relaxed).then_some(()).context("a write is pending") };
        Law::Progress.eventually(&format!("producer of {}", self.name), has_stopped).await;
        // A consumer of a compacted topic may miss records, and even tombstones if it lags.
        if self.kind != Kind::Compacted {
            Law::Safety.eventually(&format!("consumers of {}", self.name), || async { self.check_consumers() }).await;
        }
        for partition in 0..PARTITIONS {
            let copies = Law::Progress.eventually("reading all replicas", || replicas::read(self, partition)).await;
            let model = &self.model.lock()[partition];
            for (node, read) in copies {
                let check =
                    if self.kind == Kind::Compacted { Partition::check_latest } else { Partition::check_complete };
                self.require(partition, &format!("node-{node}"), check(model, &read));
            }
            if self.kind != Kind::Delayed {
                self.require(partition, "all clients", model.check_order());
            }
        }
    }

    fn check_consumers(&self) -> anyhow::Result<()> {
        let model = self.model.lock();
        for (reader, partitions) in self.read.lock().iter() {
            for (index, read) in partitions.iter().enumerate() {
                model[index].check_complete(read).with_context(|| format!("{reader}, partition {index}"))?;
            }
        }
        // Each transaction writes the same numbers to all partitions.
        for partition in model.iter().filter(|_| self.is_transactional) {
            let partial = &partition.committed() ^ &model[0].committed();
            ensure!(partial.is_empty(), "the transactions of the records {partial:?} are not atomic");
        }
        Ok(())
    }
}
