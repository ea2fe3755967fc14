//! Writes the difference between the staging topic of a replacement and the topic of its view.
//!
//! Repeating this is harmless, because the difference is computed from what the topics have. All servers use the same
//! transactional ID, so only the last one that has begun can write.

use std::ops::Bound;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::admin::OffsetSpec;
use ottla_client::config::IsolationLevel;
use ottla_client::state_topic::{self, CatchUp, Timeout};
use ottla_client::{
    Consumer, ConsumerConfig, ConsumerRecord, Producer, ProducerConfig, ProducerRecord, TopicPartition,
};
use ottla_env::task;
use ottla_streams::BoxError;

use crate::relational::MAX_RECORD_BYTES;
use crate::relational::encoding::digest;
use crate::server::engine::Engine;
use crate::server::metastore::PersistentQuery;
use crate::server::temporary::TemporaryStore;

/// The first byte of the keys of the view's rows, whose values are digests, and of the keys of the staged rows, whose
/// values are offsets.
const OLD: u8 = 0;
const NEW: u8 = 1;
/// The number of records and the size at which a transaction is written.
const TRANSACTION_RECORDS: usize = 50_000;
const TRANSACTION_BYTES: usize = 8 << 20;
/// How long a read may make no progress. It exceeds the time after which an abandoned transaction is aborted.
const READ_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_TIMEOUT: Duration = Duration::from_millis(20);

/// A key, and its value or a tombstone.
type Record = (Bytes, Option<Bytes>);
type Pass = fn(&mut Comparison, &Bytes, &ConsumerRecord) -> Result<(), BoxError>;

/// The rows of one partition of both topics.
struct Comparison {
    store: TemporaryStore,
    /// The part of the difference that has not been written, and its size.
    found: Vec<Record>,
    bytes: usize,
    /// The last key of the store for which a tombstone has been considered.
    position: Bytes,
}

fn tagged(side: u8, key: &[u8]) -> Vec<u8> {
    [&[side], key].concat()
}

impl Comparison {
    fn add_old(&mut self, key: &Bytes, record: &ConsumerRecord) -> Result<(), BoxError> {
        self.store.put(tagged(OLD, key), record.value.as_ref().map(|value| digest(value).to_vec()))
    }

    fn add_new(&mut self, key: &Bytes, record: &ConsumerRecord) -> Result<(), BoxError> {
        self.store.put(tagged(NEW, key), record.value.as_ref().map(|_| record.offset.to_be_bytes().to_vec()))
    }

    /// Keeps a staged record if it is the last one of its key, and the view's topic has another row.
    fn find_change(&mut self, key: &Bytes, record: &ConsumerRecord) -> Result<(), BoxError> {
        if let Some(value) = &record.value
            && self.store.get(&tagged(NEW, key))?.is_some_and(|last| *last == record.offset.to_be_bytes())
            && self.store.get(&tagged(OLD, key))?.is_none_or(|old| *old != digest(value))
        {
            self.bytes += key.len() + value.len();
            // A slice would keep the whole response.
            self.found.push((Bytes::copy_from_slice(key), Some(Bytes::copy_from_slice(value))));
        }
        Ok(())
    }

    /// Looks for some of the rows that only the view's topic has. Returns false after the last ones.
    fn find_deletions(&mut self) -> Result<bool, BoxError> {
        let from = self.position.clone();
        for entry in self.store.range(Bound::Excluded(&from), &[NEW]).take(TRANSACTION_RECORDS) {
            self.position = entry?.0;
            if self.store.get(&tagged(NEW, &self.position[1..]))?.is_none() {
                self.bytes += self.position.len();
                self.found.push((self.position.slice(1..), None));
            }
            if self.is_full() {
                break;
            }
        }
        Ok(self.position != from)
    }

    fn is_full(&self) -> bool {
        self.found.len() >= TRANSACTION_RECORDS || self.bytes >= TRANSACTION_BYTES
    }
}

/// Writes the difference of one partition.
struct Writer<'w> {
    engine: &'w Engine,
    query: &'w PersistentQuery,
    producer: &'w Producer,
    partition: TopicPartition,
}

impl Writer<'_> {
    /// New rows precede the tombstones, so that consumers never see a partition without either result.
    async fn run(&self) -> Result<(), BoxError> {
        let store = task::blocking_here(|| self.engine.queries.state.temporary.create())?;
        let mut comparison = Comparison { store, found: Vec::new(), bytes: 0, position: Bytes::new() };
        let staged = TopicPartition::new(self.query.staging_topic(), self.partition.partition);
        let passes: [(_, Pass); 3] = [
            (&self.partition, Comparison::add_old),
            (&staged, Comparison::add_new),
            (&staged, Comparison::find_change),
        ];
        for (partition, pass) in passes {
            comparison = Box::pin(self.read(comparison, partition, pass)).await?;
        }
        loop {
            let has_more;
            (has_more, comparison) =
                task::blocking("view difference", || (comparison.find_deletions(), comparison)).await;
            if !has_more? {
                return self.write(&mut comparison).await;
            }
            if comparison.is_full() {
                self.write(&mut comparison).await?;
            }
        }
    }

    /// Reads a partition up to its high watermark, which waits for the transactions that are still open.
    async fn read(
        &self,
        mut comparison: Comparison,
        partition: &TopicPartition,
        pass: Pass,
    ) -> Result<Comparison, BoxError> {
        state_topic::await_confirmed_leaders(&self.engine.admin, std::slice::from_ref(partition)).await?;
        let end = state_topic::offset(&self.engine.admin, partition, OffsetSpec::Latest).await?;
        let mut consumer = self.engine.view_consumer()?;
        consumer.assign([partition.clone()]);
        consumer.seek_to_beginning(partition)?;
        let begin = || CatchUp::new(vec![(partition.clone(), end)], Timeout::Total(READ_TIMEOUT)).skip_empty();
        let mut catch_up = begin();
        while !catch_up.is_complete(&consumer).map_err(|error| error.into_client_error(partition))? {
            let records = consumer.poll(POLL_TIMEOUT).await?;
            if records.is_empty() {
                continue;
            }
            let add = move || {
                let mut keyed = records.iter().filter_map(|record| Some((record.key.as_ref()?, record)));
                keyed.try_for_each(|(key, record)| pass(&mut comparison, key, record)).map(|()| comparison)
            };
            comparison = task::blocking("view difference", add).await?;
            if comparison.is_full() {
                self.write(&mut comparison).await?;
            }
            catch_up = begin();
        }
        Ok(comparison)
    }

    /// Writes the found records in one transaction. They are outdated if another server has finished the switch.
    async fn write(&self, comparison: &mut Comparison) -> Result<(), BoxError> {
        if comparison.found.is_empty() {
            return Ok(());
        }
        self.engine.journal.refresh().await?;
        if !self.engine.journal.state().queries.get(&self.query.plan.id).is_some_and(|now| now.is_switching()) {
            return Err("the switch has ended".into());
        }
        self.producer.begin_transaction()?;
        for (key, value) in comparison.found.drain(..) {
            let (topic, partition) = (&*self.partition.topic, Some(self.partition.partition));
            let record = ProducerRecord {
                topic,
                partition,
                key: Some(&key),
                value: value.as_deref(),
                ..ProducerRecord::default()
            };
            // A failed delivery fails the commit.
            drop(self.producer.send(record).await?);
        }
        comparison.bytes = 0;
        Ok(self.producer.commit_transaction().await?)
    }
}

impl Engine {
    /// Returns the end offsets of the view's topic afterward. Neither query may be running.
    pub(super) async fn write_difference(&self, query: &PersistentQuery) -> Result<Vec<i64>, BoxError> {
        let view = query.plan.materialized_view()?.ok_or("the query has no view")?;
        let (topic, count) = (view.topic.name.as_str(), view.definition.partitions);
        let (_place, mut config) = (self.readers.enter()?, ProducerConfig::default());
        config.set("transactional.id", &format!("{}-switch", query.application()))?;
        config.set("max.request.size", &(2 * MAX_RECORD_BYTES.parse::<usize>()?).to_string())?;
        let producer = Producer::with_cluster(config, self.admin.cluster().with_own_connections())?;
        producer.init_transactions().await?;
        let mut ends = Vec::new();
        for number in 0..count {
            let writer =
                Writer { engine: self, query, producer: &producer, partition: TopicPartition::new(topic, number) };
            Box::pin(writer.run()).await?;
            ends.push(state_topic::offset(&self.admin, &writer.partition, OffsetSpec::Latest).await?);
        }
        Ok(ends)
    }

    /// A consumer of committed rows that fails instead of skipping any.
    pub(in crate::server) fn view_consumer(&self) -> Result<Consumer, BoxError> {
        let (client, isolation_level) = (self.config.client.clone(), IsolationLevel::ReadCommitted);
        let mut config =
            ConsumerConfig { client, isolation_level, max_poll_records: 5_000, ..ConsumerConfig::default() };
        config.set("auto.offset.reset", "none")?;
        config.set("allow.auto.create.topics", "false")?;
        let consumer = Consumer::with_cluster(config, self.admin.cluster().clone());
        Ok(consumer.with_fetch_memory(self.queries.state.budget.input()))
    }
}
