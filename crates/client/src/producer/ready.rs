//! [`Producer::send_ready`]: adds many records with one look at the metadata, one lock, and a delivery for each batch.

use std::sync::Arc;

use ottla_env::time;

use super::batch::OpenBatch;
use super::{Delivery, Producer, ProducerRecord, choose, has_partition, partition_of_key};
use crate::cluster::{ClusterView, TopicView};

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

/// The topics of a call, each once.
type Topics<'r, 'v> = Vec<(&'r str, &'v Arc<TopicView>)>;

impl Producer {
    /// Adds records to batches, until one of them would have to wait or cannot be written. Hand that one to
    /// [`Self::send`], which waits or returns the error. Both calls keep the order within a partition.
    ///
    /// Each record costs less than with [`Self::send`]. A handle [with tracing](Self::with_tracing) adds no record
    /// here, because each one needs its own span.
    pub fn send_ready<R: Outgoing>(&self, records: &[R]) -> Sent {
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
        let call = shared.accumulator.lock().begin_call();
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
        if record.partition.is_none()
            && let Some(key) = outgoing.partition_key().or(record.key)
        {
            record.partition = Some(partition_of_key(key, i32::try_from(topic.partitions.len()).ok()?));
        }
        Some(Ready { record, topic: place, size })
    }

    /// Adds records to batches, with one lock. Returns whether all of them are added.
    fn add(&self, call: u64, ready: &[Ready<'_>], topics: &Topics<'_, '_>, sent: &mut Sent) -> bool {
        let shared = &self.inner.shared;
        let bytes = ready.iter().map(|ready| ready.size).sum::<usize>();
        let memory =
            u32::try_from(bytes).ok().map(|bytes| Arc::clone(&self.inner.memory).try_acquire_many_owned(bytes));
        let Some(Ok(mut memory)) = memory else { return false };
        let (mut wakes, end) = (false, sent.records + ready.len());
        let mut accumulator = shared.accumulator.lock();
        for Ready { record, topic, size } in ready {
            let Some((own, (_, topic))) = memory.split(*size).zip(topics.get(*topic)) else { break };
            let partition = choose(shared.config.partitioner, &mut accumulator, record, topic, *size);
            let timestamp_ms = record.timestamp_ms.unwrap_or_else(time::wall_clock_ms);
            let deliver = |open: &mut OpenBatch, index| {
                let known = open.delivery.filter(|(of, _)| *of == call);
                match known.and_then(|(_, place)| sent.deliveries.get_mut(place)) {
                    Some((_, delivery)) => (delivery.index, delivery.timestamp_ms) = (index, timestamp_ms),
                    None => {
                        open.delivery = Some((call, sent.deliveries.len()));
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
