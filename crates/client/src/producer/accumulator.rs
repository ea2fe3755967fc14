//! Records that wait to be sent, per partition, in order. Pure: time and leaders are arguments.
//!
//! ```text
//!   append ──> open batch ──seal──> waiting (by batch id) ──drain──> in flight ──┬── acknowledged
//!                                      ^                                         ├── failed
//!                                      └──────────────── retry ──────────────────┘
//! ```
//!
//! Each partition decides over the order and the sequences of its batches: see [`queue`].

mod failures;
mod queue;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_metrics::Counter;
use ottla_protocol::Uuid;
use ottla_protocol::compression::Compression;
use tokio::sync::OwnedSemaphorePermit;

use super::batch::{Batch, Completion, End, OpenBatch, OutcomeReceiver};
use super::partitioner::Sticky;
use super::record::ProducerRecord;
use crate::TopicPartition;
use crate::error::Error;
use failures::Failures;
use queue::Queue;

/// The part of the producer's configuration that the accumulator uses.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    pub(super) batch_size: usize,
    pub(super) linger_ms: i64,
    pub(super) delivery_timeout: Duration,
    pub(super) compression: Compression,
    pub(super) idempotent: bool,
    /// Keeps the order of a partition also without idempotence: one batch of it is in flight at a time.
    pub(super) in_order: bool,
    /// Whether records belong to transactions. A gap in the sequences then fails the transaction.
    pub(super) transactional: bool,
}

/// The producer's id and epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ProducerIdAndEpoch {
    pub(super) id: i64,
    pub(super) epoch: i16,
}

/// A batch to send.
pub(super) struct Drained {
    pub(super) topic: Arc<str>,
    /// The topic id in the request; zero until then, and with brokers that have no ids.
    pub(super) topic_id: Uuid,
    pub(super) partition: i32,
    pub(super) batch: Batch,
}

/// The work that is due.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Ready {
    /// Leaders with batches to send.
    pub(super) brokers: BTreeSet<i32>,
    /// Whether batches wait for a partition whose leader is unknown.
    pub(super) leaderless: bool,
    /// When to look again if nothing else happens.
    pub(super) next_ms: Option<i64>,
}

impl Ready {
    /// Sets the next look to the earlier of two times.
    pub(super) fn look_again_at(&mut self, at_ms: Option<i64>) {
        self.next_ms = self.next_ms.into_iter().chain(at_ms).min();
    }
}

pub(super) struct Accumulator {
    limits: Limits,
    topics: BTreeMap<Arc<str>, TopicQueues>,
    next_batch_id: u64,
    /// Counts the calls of [`super::Producer::send_ready`].
    next_call: u64,
    producer: Option<ProducerIdAndEpoch>,
    /// Callers of flush and close, and records that wait for memory. While there are any, batches do not linger.
    pub(super) flushing: usize,
    closed: bool,
    /// A partition of a transaction whose sequences have a gap.
    gap: Option<TopicPartition>,
    pub(super) failures: Failures,
    /// The records of all failed batches.
    pub(super) failed_records: Arc<Counter>,
}

#[derive(Default)]
struct TopicQueues {
    /// Whether a record was added since the last metadata refresh.
    used: bool,
    sticky: Sticky,
    partitions: BTreeMap<i32, Queue>,
}

/// Batches whose delivery took too long.
#[derive(Default)]
pub(super) struct Expired {
    /// They are not sent any more.
    pub(super) waiting: Vec<(Batch, Error)>,
    /// They stay in flight: the broker may still write them, and their response decides over the sequences.
    pub(super) in_flight: Vec<(Completion, Error)>,
}

/// Why a batch is sent again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Returned {
    /// The broker may have written it: there was no response, or an error that can follow an append.
    InDoubt,
    /// The broker returned OUT_OF_ORDER_SEQUENCE_NUMBER.
    OutOfLine,
}

impl Accumulator {
    pub(super) fn new(limits: Limits) -> Self {
        Self {
            limits,
            topics: BTreeMap::new(),
            next_batch_id: 0,
            next_call: 0,
            producer: None,
            flushing: 0,
            closed: false,
            gap: None,
            failures: Failures::default(),
            failed_records: Arc::default(),
        }
    }

    /// A number for a call that adds many records.
    pub(super) fn begin_call(&mut self) -> u64 {
        self.next_call += 1;
        self.next_call
    }

    /// The name of a topic, shared.
    pub(super) fn topic_name(&mut self, topic: &str) -> Arc<str> {
        if let Some((name, _)) = self.topics.get_key_value(topic) {
            return Arc::clone(name);
        }
        let name: Arc<str> = topic.into();
        self.topics.insert(Arc::clone(&name), TopicQueues::default());
        name
    }

    /// The partition for a record without a key. `pick` chooses a new one when the batch is full or the partition is
    /// not available.
    pub(super) fn sticky_partition(
        &mut self,
        topic: &str,
        bytes: usize,
        is_available: impl Fn(i32) -> bool,
        pick: impl Fn() -> i32,
    ) -> i32 {
        let Some(t) = self.topics.get_mut(topic) else { return pick() };
        let chosen = t.sticky.partition(bytes, self.limits.batch_size, &pick);
        if is_available(chosen) {
            return chosen;
        }
        t.sticky.leave();
        t.sticky.partition(bytes, self.limits.batch_size, &pick)
    }

    /// Returns the topics that got records since the last call, or whose records are not written yet.
    pub(super) fn take_used_topics(&mut self) -> Vec<Arc<str>> {
        let used = |(name, t): (&Arc<str>, &mut TopicQueues)| {
            let has_records = t.partitions.values().any(|queue| queue.oldest_ms().is_some());
            (std::mem::take(&mut t.used) || has_records).then(|| Arc::clone(name))
        };
        self.topics.iter_mut().filter_map(used).collect()
    }

    /// Adds a record. Returns its number within its batch, the receiver of its outcome, and whether to wake the sender.
    /// The sender is also woken when a record finds that `linger.ms` has passed, because timers fire up to 2 ms late.
    ///
    /// # Errors
    /// When the producer is closed.
    pub(super) fn append(
        &mut self,
        topic: &Arc<str>,
        partition: i32,
        record: &ProducerRecord<'_>,
        timestamp_ms: i64,
        memory: OwnedSemaphorePermit,
        now_ms: i64,
    ) -> Result<(i32, OutcomeReceiver, bool), Error> {
        let due_ms = now_ms.saturating_sub(self.limits.linger_ms);
        let subscribe =
            |open: &mut OpenBatch, index: i32| (index, open.completion().subscribe(), open.becomes_due(due_ms));
        let ((index, outcome, is_due), news) =
            self.append_and(topic, partition, (record, timestamp_ms, memory), || now_ms, subscribe)?;
        Ok((index, outcome, news || is_due))
    }

    /// As [`Self::append`], with what `then` makes of the batch and the number of the record in it. Only a new batch
    /// reads the clock.
    pub(super) fn append_and<T>(
        &mut self,
        topic: &Arc<str>,
        partition: i32,
        (record, timestamp_ms, memory): (&ProducerRecord<'_>, i64, OwnedSemaphorePermit),
        now_ms: impl FnOnce() -> i64,
        then: impl FnOnce(&mut OpenBatch, i32) -> T,
    ) -> Result<(T, bool), Error> {
        if self.closed {
            return Err(Error::Closed);
        }
        let Limits { batch_size, compression, transactional, .. } = self.limits;
        let queues = match self.topics.get_mut(topic) {
            Some(queues) => queues,
            None => self.topics.entry(Arc::clone(topic)).or_default(),
        };
        queues.used = true;
        let queue = queues.partitions.entry(partition).or_default();
        let full = queue.open.as_ref().is_some_and(|o| o.len_bytes() + record.size_at_most() > batch_size);
        if full {
            queue.seal();
        }
        let fresh = queue.open.is_none();
        let open = match &mut queue.open {
            Some(open) => {
                open.hold(memory);
                open
            }
            none => {
                self.next_batch_id += 1;
                let failed = Arc::clone(&self.failed_records);
                none.insert(OpenBatch::new(self.next_batch_id, compression, transactional, memory, now_ms(), failed))
            }
        };
        let index = open.append(record, timestamp_ms, batch_size);
        let made = then(open, index);
        let filled = open.len_bytes() >= batch_size;
        if filled {
            queue.seal();
        }
        Ok((made, full || fresh || filled))
    }

    /// Fails all records without an outcome, and accepts no more.
    pub(super) fn close(&mut self) {
        self.closed = true;
        for completion in self.completions() {
            completion.complete(End::Outcome(Err(Error::Closed)));
        }
        self.topics.clear();
    }

    /// Sets the producer id and epoch that the broker assigned.
    pub(super) fn set_producer(&mut self, producer: ProducerIdAndEpoch) {
        self.producer = Some(producer);
    }

    /// Begins a producer epoch. All batches so far have ended.
    pub(super) fn begin_epoch(&mut self, producer: ProducerIdAndEpoch) {
        self.producer = Some(producer);
        self.topics.values_mut().flat_map(|t| t.partitions.values_mut()).for_each(Queue::begin_epoch);
    }

    /// Fails the records that are not in flight. Returns whether there were any.
    pub(super) fn fail_waiting(&mut self, error: &Error) -> bool {
        let mut failed = false;
        for queue in self.topics.values_mut().flat_map(|t| t.partitions.values_mut()) {
            queue.seal();
            for batch in std::mem::take(&mut queue.waiting) {
                queue.lost(&batch);
                batch.complete(Err(error.clone()));
                failed = true;
            }
        }
        failed
    }

    /// Returns a partition whose sequences have a gap that only an abort can close.
    pub(super) fn take_gap(&mut self) -> Option<TopicPartition> {
        self.gap.take()
    }

    /// Whether the producer must get an id before it can send.
    pub(super) fn needs_producer_id(&self) -> bool {
        self.limits.idempotent && self.producer.is_none()
    }

    /// Returns the batches whose records have waited for `delivery.timeout.ms`. The error of each names the last
    /// failure of its partition.
    pub(super) fn expire(&mut self, now_ms: i64, leader_of: impl Fn(&str, i32) -> Option<i32>) -> Expired {
        let timeout = self.limits.delivery_timeout;
        let oldest_ms = now_ms - timeout.as_millis() as i64;
        let mut expired = Expired::default();
        for (topic, queues) in &mut self.topics {
            for (partition, queue) in &mut queues.partitions {
                let error = |records: &str, last: Option<Error>| {
                    let what = format!("writing {records} to {topic}-{partition}");
                    Error::Timeout { what, after: timeout, last: last.map(Box::new) }
                };
                let in_flight = queue.expired_in_flight(oldest_ms);
                let unanswered =
                    || queue.last_failure.clone().filter(|failure| matches!(failure, Error::Connection(_)));
                // The broker may have written them: an earlier refusal says nothing about the request without a
                // response.
                expired.in_flight.extend(in_flight.map(|batch| (batch.clone(), error("records", unanswered()))));
                if queue.open.as_ref().is_some_and(|o| o.created_ms() <= oldest_ms) {
                    queue.seal();
                }
                while queue.waiting.front().is_some_and(|b| b.created_ms <= oldest_ms) {
                    let Some(batch) = queue.waiting.pop_front() else { break };
                    queue.lost(&batch);
                    let obstacle = self.failures.of(topic, *partition, leader_of(topic, *partition));
                    let last = obstacle.or_else(|| queue.last_failure.clone());
                    let records = if batch.records == 1 { "1 record" } else { &*format!("{} records", batch.records) };
                    let error = error(records, last);
                    expired.waiting.push((batch, error));
                }
            }
        }
        expired
    }

    /// Returns the failure that keeps the oldest records waiting.
    pub(super) fn last_failure(&self, leader_of: impl Fn(&str, i32) -> Option<i32>) -> Option<Error> {
        let partitions =
            self.topics.iter().flat_map(|(topic, t)| t.partitions.iter().map(move |(p, q)| (topic, *p, q)));
        let failures = partitions.filter_map(|(topic, partition, queue)| {
            let oldest_ms = queue.oldest_ms()?;
            let obstacle = self.failures.of(topic, partition, leader_of(topic, partition));
            Some((oldest_ms, obstacle.or_else(|| queue.last_failure.clone())?))
        });
        failures.min_by_key(|(oldest_ms, _)| *oldest_ms).map(|(_, failure)| failure)
    }

    /// Looks for partitions that have something to send.
    pub(super) fn ready(&self, now_ms: i64, leader_of: impl Fn(&str, i32) -> Option<i32>) -> Ready {
        let mut ready = Ready::default();
        let timeout_ms = self.limits.delivery_timeout.as_millis() as i64;
        for (topic, queues) in &self.topics {
            for (partition, queue) in &queues.partitions {
                ready.look_again_at(queue.oldest_ms().map(|created_ms| created_ms + timeout_ms));
                let Some(at_ms) = queue.sendable_at_ms(&self.limits, self.flushing > 0) else { continue };
                if at_ms > now_ms {
                    ready.look_again_at(Some(at_ms));
                    continue;
                }
                match leader_of(topic, *partition) {
                    Some(leader) => {
                        ready.brokers.insert(leader);
                    }
                    None => ready.leaderless = true,
                }
            }
        }
        ready
    }

    /// Takes at most one batch of each partition that `wanted` leads, up to `max_bytes` but at least one batch.
    pub(super) fn drain(&mut self, now_ms: i64, max_bytes: usize, wanted: impl Fn(&str, i32) -> bool) -> Vec<Drained> {
        let mut drained = Vec::new();
        let mut bytes = 0;
        let flushing = self.flushing > 0;
        for (topic, queues) in &mut self.topics {
            for (partition, queue) in &mut queues.partitions {
                let due = queue.sendable_at_ms(&self.limits, flushing).is_some_and(|at| at <= now_ms);
                if !due || !wanted(topic, *partition) {
                    continue;
                }
                if queue.waiting.is_empty() {
                    queue.seal();
                }
                if self.limits.transactional && queue.needs_new_epoch() {
                    self.gap = Some(TopicPartition::new(Arc::clone(topic), *partition));
                    continue;
                }
                let size = queue.next_len();
                if bytes > 0 && bytes + size > max_bytes {
                    return drained;
                }
                if let Some(batch) = queue.take(self.limits.idempotent, &mut self.producer) {
                    bytes += size;
                    drained.push(Drained {
                        topic: Arc::clone(topic),
                        topic_id: Uuid::default(),
                        partition: *partition,
                        batch,
                    });
                }
            }
        }
        drained
    }

    /// Removes a written batch. Returns earlier batches that are thereby known to be written.
    pub(super) fn written(&mut self, topic: &str, partition: i32, batch: &Batch) -> Vec<Batch> {
        self.queue(topic, partition).map(|queue| queue.written(batch)).unwrap_or_default()
    }

    /// Removes a failed batch that is not sent again.
    pub(super) fn lost(&mut self, topic: &str, partition: i32, batch: &Batch) {
        if let Some(queue) = self.queue(topic, partition) {
            queue.in_flight.remove(&batch.id);
            queue.lost(batch);
        }
    }

    /// Splits a batch that the broker has rejected as a whole.
    ///
    /// # Errors
    /// The batch itself when it has only one record.
    pub(super) fn split(&mut self, topic: &str, partition: i32, batch: Batch) -> Result<(), Box<Batch>> {
        match self.queue(topic, partition) {
            Some(queue) => queue.split(batch),
            None => Err(Box::new(batch)),
        }
    }

    /// Puts a batch back after a failure, to be sent again at `not_before_ms` or later.
    pub(super) fn retry(&mut self, drained: Drained, why: Returned, failure: Error, not_before_ms: i64) {
        let Drained { topic, partition, batch, .. } = drained;
        if let Some(queue) = self.queue(&topic, partition) {
            queue.last_failure = Some(failure);
            queue.retry(batch, why, not_before_ms);
        }
    }

    /// The receivers of all outcomes that are due.
    pub(super) fn incomplete(&self) -> Vec<OutcomeReceiver> {
        self.completions().map(Completion::subscribe).collect()
    }

    fn completions(&self) -> impl Iterator<Item = &Completion> {
        self.topics.values().flat_map(|t| t.partitions.values()).flat_map(Queue::completions)
    }

    fn queue(&mut self, topic: &str, partition: i32) -> Option<&mut Queue> {
        self.topics.get_mut(topic)?.partitions.get_mut(&partition)
    }
}

#[cfg(test)]
mod tests;
