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
use crate::relational::encoding::{after, digest};
use crate::server::engine::Engine;
use crate::server::metastore::PersistentQuery;
use crate::server::temporary::TemporaryStore;

/// The first byte of the keys of the view's rows, whose values are digests, and of the keys of the staged rows.
const OLD: u8 = 0;
const NEW: u8 = 1;
/// The rows that are compared for one transaction, and the size at which it takes no more.
const TRANSACTION_ROWS: usize = 50_000;
const TRANSACTION_BYTES: usize = 8 << 20;
/// How long a read may make no progress. It exceeds the time after which an abandoned transaction is aborted.
const READ_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_TIMEOUT: Duration = Duration::from_millis(20);

/// A key, and its value or a tombstone.
type Record = (Bytes, Option<Bytes>);

/// The rows of one partition of both topics.
struct Comparison {
    store: TemporaryStore,
    /// The last key of the store that has been compared.
    position: Bytes,
}

impl Comparison {
    fn add(&mut self, side: u8, records: &[ConsumerRecord]) -> Result<(), BoxError> {
        records.iter().try_for_each(|record| {
            let Some(key) = &record.key else { return Ok(()) };
            let value =
                record.value.as_ref().map(|value| if side == OLD { digest(value).to_vec() } else { value.to_vec() });
            self.store.put([&[side], &key[..]].concat(), value)
        })
    }

    /// The next part of the difference, or `None` after the last one. Tombstones come first.
    fn next(&mut self) -> Result<Option<Vec<Record>>, BoxError> {
        let (mut records, mut bytes, from) = (Vec::new(), 0, self.position.clone());
        for entry in self.store.range(Bound::Excluded(&from), &after(&[NEW])).take(TRANSACTION_ROWS) {
            let (tagged, value) = entry?;
            let (is_old, key) = (tagged[0] == OLD, tagged.slice(1..));
            let other = self.store.get(&[&[if is_old { NEW } else { OLD }], &key[..]].concat())?;
            if if is_old { other.is_none() } else { other.is_none_or(|old| *old != digest(&value)) } {
                bytes += key.len() + value.len();
                records.push((key, (!is_old).then_some(value)));
            }
            self.position = tagged;
            if bytes >= TRANSACTION_BYTES {
                break;
            }
        }
        Ok((self.position != from).then_some(records))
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
            let store = task::blocking_here(|| self.queries.state.temporary.create())?;
            let (mut comparison, own) =
                (Comparison { store, position: Bytes::new() }, TopicPartition::new(topic, number));
            for (side, partition) in [(NEW, TopicPartition::new(query.staging_topic(), number)), (OLD, own.clone())] {
                comparison = Box::pin(self.read_into(comparison, side, partition)).await?;
            }
            loop {
                let records;
                (records, comparison) = task::blocking("view difference", || (comparison.next(), comparison)).await;
                match records? {
                    None => break,
                    Some(records) if records.is_empty() => {}
                    Some(records) => Box::pin(self.write(&producer, query, &own, &records)).await?,
                }
            }
            ends.push(state_topic::offset(&self.admin, &own, OffsetSpec::Latest).await?);
        }
        Ok(ends)
    }

    /// Reads a partition up to its high watermark, which waits for the transactions that are still open.
    async fn read_into(
        &self,
        mut comparison: Comparison,
        side: u8,
        partition: TopicPartition,
    ) -> Result<Comparison, BoxError> {
        state_topic::await_confirmed_leaders(&self.admin, std::slice::from_ref(&partition)).await?;
        let end = state_topic::offset(&self.admin, &partition, OffsetSpec::Latest).await?;
        let mut consumer = self.view_consumer()?;
        consumer.assign([partition.clone()]);
        consumer.seek_to_beginning(&partition)?;
        let begin = || CatchUp::new(vec![(partition.clone(), end)], Timeout::Total(READ_TIMEOUT)).skip_empty();
        let mut catch_up = begin();
        while !catch_up.is_complete(&consumer).map_err(|error| error.into_client_error(&partition))? {
            let records = consumer.poll(POLL_TIMEOUT).await?;
            if !records.is_empty() {
                let add = move || comparison.add(side, &records).map(|()| comparison);
                (comparison, catch_up) = (task::blocking("view difference", add).await?, begin());
            }
        }
        Ok(comparison)
    }

    /// Writes records in one transaction. They are outdated if another server has finished the switch meanwhile.
    async fn write(
        &self,
        producer: &Producer,
        query: &PersistentQuery,
        to: &TopicPartition,
        records: &[Record],
    ) -> Result<(), BoxError> {
        self.journal.refresh().await?;
        if !self.journal.state().queries.get(&query.plan.id).is_some_and(|current| current.is_switching()) {
            return Err("the switch has ended".into());
        }
        producer.begin_transaction()?;
        for (key, value) in records {
            let (partition, key, value) = (Some(to.partition), Some(&key[..]), value.as_deref());
            // A failed delivery fails the commit.
            drop(
                producer
                    .send(ProducerRecord { topic: &to.topic, partition, key, value, ..ProducerRecord::default() })
                    .await?,
            );
        }
        Ok(producer.commit_transaction().await?)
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
