//! [`Producer::send_ready`] and [`Producer::send_some`]: add many records with one look at the metadata and one lock.

use std::sync::Arc;

use ottla_env::time;

use super::batch::OpenBatch;
use super::partitioner::required_partition;
use super::{Delivery, Producer, ProducerRecord, choose, has_partition, partition_of_key};
use crate::cluster::{ClusterView, TopicView};
use crate::error::Error;

/// Records that are added while the accumulator is locked. The sender waits for the lock.
const RECORDS_A_LOCK: usize = 256;

/// Data that an application hands to [`Producer::send_ready`].
pub trait Outgoing {
    /// The record. `None` ends the call before this one: the application has to hand it to [`Producer::send`].
    fn record(&self) -> Option<ProducerRecord<'_>>;

    /// The bytes that choose the partition in place of the key.
    fn partition_key(&self) -> Option<&[u8]> {
        None
    }
}

impl Outgoing for ProducerRecord<'_> {
    fn record(&self) -> Option<ProducerRecord<'_>> {
        Some(*self)
    }
}

/// The records that [`Producer::send_ready`] has added to batches.
#[derive(Debug, Default)]
pub struct Sent {
    /// Number of records, from the first one on.
    pub records: usize,
    /// A delivery for the records of each batch, which fails if the broker has not written one of them, and the place
    /// of the first of these records.
    pub deliveries: Vec<(usize, Delivery)>,
}

/// A record that needs no wait.
struct Ready<'r> {
    record: ProducerRecord<'r>,
    /// Its place among the topics of the call.
    topic: usize,
    size: usize,
}

/// The records that share a delivery.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Deliveries {
    PerBatch,
    PerRecord,
}

/// The topics of a call, each once.
type Topics<'r, 'v> = Vec<(&'r str, &'v Arc<TopicView>)>;

impl Producer {
    /// Adds records to batches, until one of them would have to wait or cannot be written. Hand that one to
    /// [`Self::send`], which waits or returns the error. Both calls keep the order within a partition.
    ///
    /// Each record costs less than with [`Self::send`]. A handle [with tracing](Self::with_tracing) adds no record
    /// here, because each one needs its own span.
    pub fn send_ready<R: Outgoing>(&self, records: &[R]) -> Sent {
        self.add_ready(records, Deliveries::PerBatch)
    }

    /// Adds the first record as [`Self::send`] does, and at a lower cost those after it that need no wait. Returns a
    /// delivery for each record that was added; call it again with the others. A dropped future has added none.
    ///
    /// # Errors
    /// Those of [`Self::send`] for the first record.
    pub async fn send_some(&self, records: &[ProducerRecord<'_>]) -> Result<Vec<Delivery>, Error> {
        let ready = self.add_ready(records, Deliveries::PerRecord).deliveries;
        match records.first() {
            Some(first) if ready.is_empty() => Ok(vec![self.send(*first).await?]),
            _ => Ok(ready.into_iter().map(|(_, delivery)| delivery).collect()),
        }
    }

    fn add_ready<R: Outgoing>(&self, records: &[R], deliveries: Deliveries) -> Sent {
        let mut sent = Sent::default();
        let Some(first) = records.first().and_then(Outgoing::record) else { return sent };
        let shared = &self.inner.shared;
        let adds_partitions = shared.transactions.as_ref().is_some_and(|t| !t.takes_all_partitions());
        if adds_partitions || self.propagator.is_some() {
            return sent;
        }
        let view = shared.cluster.view();
        let Some(topic) = view.topic(first.topic) else { return sent };
        let (mut topics, mut ready) = (vec![(first.topic, topic)], Vec::new());
        let call = (deliveries == Deliveries::PerBatch).then(|| shared.accumulator.lock().begin_call());
        loop {
            let rest = records.iter().skip(sent.records).take(RECORDS_A_LOCK);
            ready.clear();
            ready.extend(rest.map_while(|record| self.look_at(record, &view, &mut topics)));
            if ready.is_empty() || !self.add(call, &ready, &topics, &mut sent) {
                return sent;
            }
        }
    }

    /// Finds topic and partition of a record; `None` if it has to wait, or is too large.
    fn look_at<'r, 'v, R: Outgoing>(
        &self,
        outgoing: &'r R,
        view: &'v ClusterView,
        topics: &mut Topics<'r, 'v>,
    ) -> Option<Ready<'r>> {
        let mut record = outgoing.record()?;
        let size = self.check_size(&record).ok()?;
        // Most applications share the name of a topic among its records.
        let is_shared = |(name, _): &(&str, _)| std::ptr::eq(*name, record.topic);
        let known = topics.iter().position(is_shared);
        let known = known.or_else(|| topics.iter().position(|(name, _)| *name == record.topic));
        let place = match known {
            Some(place) => place,
            None => {
                topics.push((record.topic, view.topic(record.topic)?));
                topics.len() - 1
            }
        };
        let (_, topic) = topics.get(place)?;
        if !has_partition(topic, &record) {
            return None;
        }
        if record.partition.is_none() {
            let partitions = i32::try_from(topic.partitions.len()).ok()?;
            record.partition = match outgoing.partition_key() {
                Some(key) => Some(partition_of_key(key, partitions)),
                None => required_partition(self.inner.shared.config.partitioner, record.key, partitions),
            };
        }
        Some(Ready { record, topic: place, size })
    }

    /// Adds records to batches, with one lock. Returns whether all of them are added. With the number of a `call`, its
    /// records in one batch share a delivery.
    fn add(&self, call: Option<u64>, ready: &[Ready<'_>], topics: &Topics<'_, '_>, sent: &mut Sent) -> bool {
        let shared = &self.inner.shared;
        let sums = ready.iter().scan(0, |sum, ready| {
            *sum += ready.size;
            Some(*sum)
        });
        let free = self.inner.memory.available_permits();
        let bytes = sums.take_while(|sum| *sum <= free).last().unwrap_or(0);
        let memory =
            u32::try_from(bytes).ok().map(|bytes| Arc::clone(&self.inner.memory).try_acquire_many_owned(bytes));
        let Some(Ok(mut memory)) = memory else { return false };
        let (mut wakes, end, mut now_ms) = (false, sent.records + ready.len(), None);
        let mut accumulator = shared.accumulator.lock();
        for Ready { record, topic, size } in ready {
            let Some((own, (_, topic))) = memory.split(*size).zip(topics.get(*topic)) else { break };
            let partition = choose(shared.config.partitioner, &mut accumulator, record, topic, *size);
            let timestamp_ms = record.timestamp_ms.unwrap_or_else(|| *now_ms.get_or_insert_with(time::wall_clock_ms));
            let deliver = |open: &mut OpenBatch, index| {
                let known = open.delivery.filter(|(of, _)| Some(*of) == call);
                match known.and_then(|(_, place)| sent.deliveries.get_mut(place)) {
                    Some((_, delivery)) => (delivery.index, delivery.timestamp_ms) = (index, timestamp_ms),
                    None => {
                        open.delivery = call.map(|call| (call, sent.deliveries.len()));
                        let (topic, outcome) = (Arc::clone(&topic.name), open.completion().subscribe());
                        let delivery =
                            Delivery { topic, partition, first: index, index, timestamp_ms, outcome, span: None };
                        sent.deliveries.push((sent.records, delivery));
                    }
                }
            };
            let addition = (record, timestamp_ms, own);
            let added = accumulator.append_and(&topic.name, partition, addition, time::monotonic_ms, deliver);
            // `send` returns the error of a closed producer.
            let Ok(((), news)) = added else { break };
            wakes |= news;
            sent.records += 1;
        }
        drop(accumulator);
        if wakes {
            shared.wake.notify_one();
        }
        sent.records == end
    }
}
