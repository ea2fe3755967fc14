//! A task of a source connector: writes records to topics, and stores the positions of those that the brokers have
//! acknowledged. With `exactly.once.source.support=enabled`, [`transactions`] have both.

mod transactions;

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesOrdered;
use ottla_client::{Cluster, Delivery, ErrorCode, Producer, ProducerRecord};
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Guard, Plugin, SourceKey, SourceTask, offset_tombstone};
use ottla_connect_api::data::Record;
use ottla_connect_api::position::{CompactRecord, SourcePosition};
use ottla_connect_api::{DataError, ErrorClass};
use ottla_env::time::{self, Instant};
use ottla_env::watch;
use tokio::task::coop::unconstrained;

use super::Wish;
use super::errors::{Errors, Failure, SKIPPED, Stage};
use super::pipeline::{Encoded, Pipeline};
use super::stall::Stalls;
use super::task_error::{TaskError, class_of};
use super::topics::{InFlight, Topics};
use crate::runtime::context::Context;
use crate::runtime::counters::TaskCounters;
use crate::runtime::definitions::TOLERANCE;
use crate::runtime::group::lease_duration;
use crate::runtime::offsets::{Positions, SourceOffsets};
use crate::runtime::state::{Target, Unit, UnitState};
use transactions::Transactions;

/// Polls whose records are not all acknowledged. The task polls no further ones.
const MAX_UNACKNOWLEDGED: usize = 64;
/// Parts of the time in which a task must end. It waits for brokers during one part to send, during another for
/// acknowledgments, and stores positions in the last.
const PARTS: u32 = 3;
const UNACKNOWLEDGED: &str = "the brokers are not acknowledging its records";
const KEY_REMEDY: &str = "The record has no key, which a compacted topic requires: set cleanup.policy=delete on the \
                          topic. Truncate events never have a key; the rows of a table get one with message.key.columns";

/// A record that was polled, with those before it that share its delivery.
struct Sent {
    position: SourcePosition,
    /// Its way into a topic, unless it was skipped.
    delivery: Option<Delivery>,
    records: u64,
    /// Whether it is a record without a key from a connector whose topics the worker compacts.
    lacks_key: bool,
}

/// A poll whose records are being sent.
struct Poll {
    in_flight: Arc<InFlight>,
    /// The topic of the previous record, which needs no further checks.
    prepared: Option<String>,
    /// The topic of the current record before the transformations.
    topic: String,
    /// Whether the current record is the change of a table's row.
    is_row_change: bool,
}

/// The records of a poll that the brokers have, with their offsets in their topics.
type Acknowledged = Result<Vec<(SourcePosition, Option<i64>)>, Failure>;

struct Source<'c> {
    context: &'c Context,
    unit: &'c Unit,
    stalls: &'c Stalls,
    pipeline: Pipeline,
    errors: Errors,
    producer: Producer,
    topics: &'c Topics,
    class: &'static str,
    /// See [`Plugin::row_changes`].
    row_changes: Option<fn(&Record) -> bool>,
    /// Polls in order, until the brokers have their records.
    sent: FuturesOrdered<BoxFuture<'static, Acknowledged>>,
    /// Positions to store.
    positions: Positions,
    offsets: Arc<SourceOffsets>,
    transactions: Option<Transactions>,
}

pub(super) async fn run(
    context: &Context,
    unit: &Unit,
    plugin: &'static dyn Plugin,
    (connector, config): (&Config, &Config),
    (guard, stalls): (Arc<dyn Guard>, &Stalls),
    generation: u64,
    mut wishes: watch::Receiver<Wish>,
) -> Result<(), TaskError> {
    let transactions = Transactions::new(context, plugin, connector)?;
    let producer = match &transactions {
        Some(transactions) => context.config.transactional_producer(connector, unit, transactions.interval()),
        None => context.config.producer(connector, &format!("connector-producer-{unit}")),
    };
    let producer = producer.map_err(TaskError::needs_operator)?;
    // The task waits for brokers that cannot be reached yet.
    let cluster = Cluster::lazy(&producer.client)?;
    let row_changes = plugin.row_changes(config);
    let of_tables = row_changes.map(|_| producer.client.clone());
    let producer = Producer::with_cluster(producer, cluster)?;
    if transactions.is_some() {
        let begin = Box::pin(transactions::begin(context, unit, connector, &producer, generation, &mut wishes));
        if !context.lease.hold(begin).await?? {
            return Ok(());
        }
    }
    let offsets = SourceOffsets::open(context, &unit.connector, connector).await;
    let offsets = Arc::new(offsets.map_err(|fault| DataError::new(fault.message))?);
    let stored = offsets.all().await.map_err(|fault| DataError::new(fault.message))?;
    plugin.check_offsets(config, &stored).map_err(TaskError::needs_operator)?;
    drop(stored);
    let topics = Topics::new(context, connector, of_tables, producer.cluster().clone());
    let topics = topics.map_err(TaskError::needs_operator)?;
    let pipeline = Pipeline::new(context, plugin, connector).map_err(TaskError::needs_operator)?;
    let mut source = Source {
        context,
        unit,
        stalls,
        row_changes,
        pipeline,
        errors: Errors::new(unit, connector)?.with_counters(context.counters.of(unit, true)),
        topics: &topics,
        producer,
        class: plugin.class(),
        sent: FuturesOrdered::new(),
        positions: Positions::new(),
        offsets: Arc::clone(&offsets),
        transactions,
    };
    let mut task = plugin.source_task(config.clone(), offsets).map_err(TaskError::needs_operator)?;
    task.guard(guard);
    stalls.retries.get_or_init(|| task.health());
    let writing = Box::pin(async {
        let outcome = tokio::select! {
            biased;
            never = Box::pin(topics.watch()) => match never {},
            outcome = source.follow(&mut *task, &mut wishes) => outcome,
        };
        // What is acknowledged is stored also when the task fails, unless it has a transaction.
        let stored = match &source.transactions {
            None => source.store(&mut *task).await,
            Some(_) => source.finish(&mut *task, outcome.is_ok()).await,
        };
        outcome.and(stored)
    });
    let outcome = context.lease.hold(writing).await;
    let patience = source.patience();
    // The producer is closed first, because its buffered records could follow those of the next owner.
    if let Err(error) = source.producer.close(Duration::ZERO).await {
        tracing::warn!(%unit, %error, "unacknowledged records will be polled again in the next run");
    }
    let _ = time::timeout(patience, task.stop()).await;
    outcome?
}

impl Source<'_> {
    async fn follow(&mut self, task: &mut dyn SourceTask, wishes: &mut watch::Receiver<Wish>) -> Result<(), TaskError> {
        let interval = self.transactions.as_ref().and_then(Transactions::interval);
        let interval = interval.unwrap_or(self.context.config.offset_flush_interval);
        let mut store_at = Instant::now() + interval;
        let Context { config, lease, .. } = self.context;
        let margin = lease_duration(config).saturating_sub(config.heartbeat_interval) / 2;
        loop {
            let wish = *wishes.borrow_and_update();
            match wish {
                Wish::Be(Target::Started) => self.context.report(self.unit, UnitState::Running, None).await,
                Wish::Be(Target::Paused) => {
                    self.save(task, wishes).await?;
                    self.context.report(self.unit, UnitState::Paused, None).await;
                    if wishes.changed().await.is_ok() {
                        continue;
                    }
                    return Ok(());
                }
                Wish::End | Wish::Be(Target::Stopped) => return Ok(()),
            }
            loop {
                if self.sent.is_empty() {
                    self.stalls.pending.working();
                } else {
                    self.stalls.pending.blocked(UNACKNOWLEDGED);
                }
                let is_full = self.sent.len() >= MAX_UNACKNOWLEDGED;
                // Storing drops a poll that may take longer than the interval.
                let is_open = self.transactions.as_ref().is_some_and(|transactions| transactions.is_open);
                let has_news = is_open || !self.sent.is_empty() || !self.positions.is_empty();
                tokio::select! {
                    biased;
                    changed = wishes.changed() => match changed {
                        Ok(()) => break,
                        Err(_) => return Ok(()),
                    },
                    // Offsets cannot be stored after the lease has expired, so further records would be repeated.
                    () = lease.expiring(margin), if has_news && self.transactions.is_none() => {
                        self.store(task).await?;
                        tokio::select! {
                            biased;
                            _ = wishes.changed() => break,
                            () = lease.renewed(margin) => {}
                        }
                    }
                    () = time::sleep_until(store_at), if has_news => {
                        self.save(task, wishes).await?;
                        store_at = Instant::now() + interval;
                    }
                    Some(acknowledged) = self.sent.next() => self.acknowledge(task, acknowledged)?,
                    polled = task.poll_compact(), if !is_full => {
                        let polled = polled.map_err(|cause| TaskError::new(cause, !task.needs_user()));
                        self.send_in_time(polled?, wishes).await?;
                        self.end_transaction(task, wishes).await?;
                        if task.wants_commit() {
                            self.save(task, wishes).await?;
                        }
                    }
                }
            }
        }
    }

    /// Stores positions, with the records if there are transactions.
    async fn save(&mut self, task: &mut dyn SourceTask, wishes: &watch::Receiver<Wish>) -> Result<(), TaskError> {
        match &self.transactions {
            None => self.store(task).await,
            Some(transactions) if transactions.may_end() => self.commit_in_time(task, wishes).await,
            Some(_) => Ok(()),
        }
    }

    /// How long the task waits for brokers when it shall end.
    fn patience(&self) -> Duration {
        self.context.config.shutdown_timeout / PARTS
    }

    /// Sends the records of a poll. A task that shall end gives up if the brokers do not take them: its next run polls
    /// them again.
    async fn send_in_time(
        &mut self,
        records: Vec<CompactRecord>,
        wishes: &watch::Receiver<Wish>,
    ) -> Result<(), TaskError> {
        self.stalls.pending.blocked(UNACKNOWLEDGED);
        let late = late(wishes.clone(), self.patience());
        tokio::select! {
            biased;
            sent = self.send(records) => return sent,
            () = late => {}
        }
        if let Some(transactions) = &mut self.transactions {
            transactions.is_broken = true;
        }
        Ok(())
    }

    /// Sends the records of a poll. If one fails the task, the positions of those before it are stored all the same.
    async fn send(&mut self, records: Vec<CompactRecord>) -> Result<(), TaskError> {
        let with_topic = records.iter().filter(|record| !record.record.topic.is_empty());
        self.errors.counters.read.add(with_topic.count() as u64);
        let (mut sent, mut outcome) = (Vec::new(), Ok(()));
        let mut poll =
            Poll { in_flight: Arc::new(InFlight), prepared: None, topic: String::new(), is_row_change: false };
        for CompactRecord { position, record } in records {
            let mut lacks_key = false;
            let delivery = if record.topic.is_empty() {
                Ok(None)
            } else {
                poll.topic.clone_from(&record.topic);
                poll.is_row_change = self.row_changes.is_some_and(|is_row_change| is_row_change(&record));
                match &mut self.pipeline.transform(record, None) {
                    Ok(None) => Ok(None),
                    Ok(Some(record)) => match &self.pipeline.encode(record).await {
                        Ok(encoded) => {
                            lacks_key = self.row_changes.is_some() && encoded.key.is_none();
                            self.produce(record, encoded, &mut poll).await
                        }
                        Err(failure) => self.errors.skip(failure, &poll.topic).map(|()| None),
                    },
                    Err(failure) => self.errors.skip(failure, &poll.topic).map(|()| None),
                }
            };
            match delivery {
                Ok(delivery) => {
                    let next = Sent { position, delivery, records: 1, lacks_key };
                    // Each refused record is skipped and counted by itself.
                    if self.errors.is_tolerant() { sent.push(next) } else { add(&mut sent, next) }
                }
                Err(error) => {
                    outcome = Err(error);
                    break;
                }
            }
        }
        if !sent.is_empty() {
            let counters = Arc::clone(&self.errors.counters);
            // A transaction is committed with all of its records.
            let is_tolerant = self.errors.is_tolerant() && self.transactions.is_none();
            if self.transactions.is_some() {
                newest(&sent)
                    .into_iter()
                    .for_each(|(partition, position)| put(&mut self.positions, partition, position));
            }
            // Tokio's budget would admit fewer deliveries between two polls than a poll has records.
            let acknowledged = unconstrained(acknowledged(sent, self.class, is_tolerant, counters, poll.in_flight));
            self.sent.push_back(Box::pin(acknowledged));
        }
        outcome
    }

    async fn produce(
        &mut self,
        record: &Record,
        encoded: &Encoded,
        poll: &mut Poll,
    ) -> Result<Option<Delivery>, TaskError> {
        let topic = &record.topic;
        if poll.prepared.as_ref() != Some(topic) {
            self.begin_transaction(topic)?;
            let is_compacted = poll.is_row_change && encoded.key.is_some();
            if self.topics.prepare(topic, is_compacted, &poll.in_flight).await? {
                self.context.uses(self.unit, topic).await;
            }
            poll.prepared.get_or_insert_default().clone_from(topic);
        }
        let headers = encoded.headers.as_deref().unwrap_or_default();
        let headers: Vec<_> = headers.iter().map(|(name, value)| (name.as_str(), value.as_deref())).collect();
        let record = ProducerRecord {
            topic,
            partition: record.partition,
            key: encoded.key.as_deref(),
            value: encoded.value.as_deref(),
            headers: &headers,
            timestamp_ms: record.timestamp_ms,
        };
        match self.producer.send(record).await {
            Ok(delivery) => Ok(Some(delivery)),
            Err(error) => {
                let mut failure = failure(self.class, &error);
                // A transformation can take the topic from a field of the record.
                if error.code() == Some(ErrorCode::InvalidTopicException) && *topic != poll.topic {
                    failure.error.class = ErrorClass::InvalidRecord;
                }
                self.errors.skip(&failure, topic).map(|()| None)
            }
        }
    }

    fn acknowledge(&mut self, task: &mut dyn SourceTask, acknowledged: Acknowledged) -> Result<(), TaskError> {
        let records = acknowledged.map_err(|failure| {
            // Later positions would cover the records that are lost.
            self.sent = FuturesOrdered::new();
            TaskError::from(failure.error)
        })?;
        self.stalls.pending.working();
        let mut records = records.into_iter().peekable();
        let mut reused: Option<(SourceKey, SourceKey)> = None;
        while let Some((position, offset)) = records.next() {
            let is_continued = records.peek().is_some_and(|(next, _)| position.shares_series(next));
            let (partition, position) = position.into_keys(reused.take());
            if let Some(offset) = offset {
                task.written(&partition, &position, offset);
            }
            if is_continued {
                reused = Some((partition, position));
                continue;
            }
            // Readers do not see the records of an open transaction, which has the positions of all that were sent.
            if !position.is_empty() && self.transactions.is_none() {
                task.settled(&partition, &position);
                put(&mut self.positions, partition, position);
            }
        }
        Ok(())
    }

    /// Waits a while until all records are acknowledged, and stores the positions of those that are.
    async fn store(&mut self, task: &mut dyn SourceTask) -> Result<(), TaskError> {
        let mut outcome = Ok(());
        let patience = self.patience();
        let acknowledging = async {
            self.producer.flush().await;
            while let Some(acknowledged) = self.sent.next().await {
                outcome = self.acknowledge(task, acknowledged);
            }
        };
        // Without brokers there is no end. What is left is acknowledged later.
        let is_late = time::timeout(patience, acknowledging).await.is_err();
        if let Some(error) = self.producer.last_failure().filter(|_| is_late) {
            tracing::warn!(unit = %self.unit, %error, "the brokers are not acknowledging the connector's records");
        }
        if !self.positions.is_empty() {
            if let Err(error) = self.offsets.store(&self.positions).await {
                tracing::warn!(unit = %self.unit, %error, "failed to store offsets; will retry");
                return outcome;
            }
            for (partition, position) in self.positions.drain(..) {
                if let Some(position) = position {
                    task.stored(&partition, &position);
                }
            }
            if outcome.is_ok() && self.sent.is_empty() {
                task.committed().await?;
            }
        }
        outcome
    }
}

/// Ends a while after the task shall end.
async fn late(mut wishes: watch::Receiver<Wish>, patience: Duration) {
    let _ = wishes.wait_for(|wish| matches!(wish, Wish::End | Wish::Be(Target::Stopped))).await;
    time::sleep(patience).await;
}

/// Notes the newest position of a partition. Records of a partition mostly follow each other.
fn put(positions: &mut Positions, partition: SourceKey, offset: SourceKey) {
    let offset = Some(offset).filter(|offset| offset != offset_tombstone());
    match positions.iter_mut().rev().find(|(known, _)| *known == partition) {
        Some((_, known)) => *known = offset,
        None => positions.push((partition, offset)),
    }
}

/// Adds a record. A record whose position is not needed shares the delivery of the next one in the same batch.
fn add(sent: &mut Vec<Sent>, mut next: Sent) {
    if let Some(last) = sent.last_mut()
        && last.position.is_superseded_by(&next.position)
        && let Some(delivery) = &mut last.delivery
        && let Some(later) = next.delivery.take()
    {
        match delivery.absorb(later) {
            Ok(()) => {
                last.position = next.position;
                last.records += next.records;
                last.lacks_key |= next.lacks_key;
                return;
            }
            Err(later) => next.delivery = Some(later),
        }
    }
    sent.push(next);
}

/// The last position of each partition.
fn newest(sent: &[Sent]) -> Vec<(SourceKey, SourceKey)> {
    let mut newest: Vec<(SourceKey, SourceKey)> = Vec::new();
    for Sent { position, .. } in sent.iter().rev().filter(|sent| sent.position.has_offset()) {
        if !newest.iter().any(|(known, _)| known == position.partition()) {
            newest.push(position.clone().into_keys(None));
        }
    }
    newest
}

fn failure(class: &str, error: &ottla_client::Error) -> Failure {
    let error = DataError::with_class(class_of(error), transactions::failed(error.clone()));
    Failure { stage: Stage::KafkaProduce, class: class.to_owned(), error }
}

/// Waits until the brokers have the records of a poll.
async fn acknowledged(
    sent: Vec<Sent>,
    class: &'static str,
    is_tolerant: bool,
    counters: Arc<TaskCounters>,
    _poll: Arc<InFlight>,
) -> Acknowledged {
    let mut acknowledged = Vec::with_capacity(sent.len());
    for Sent { position, delivery, records, lacks_key } in sent {
        let offset = match delivery {
            None => None,
            Some(delivery) => match delivery.wait().await {
                // The row is valid, and every other row of its table would be skipped too.
                Err(error) if lacks_key && error.code() == Some(ErrorCode::InvalidRecord) => {
                    let error = DataError::needs_operator(format!("{error}. {KEY_REMEDY}"));
                    return Err(Failure { stage: Stage::KafkaProduce, class: class.to_owned(), error });
                }
                Err(error) if is_tolerant && class_of(&error) == ErrorClass::InvalidRecord => {
                    tracing::warn!(%error, class, "skipped a record that the brokers rejected");
                    counters.errors.add(1);
                    counters.skipped.add(1);
                    SKIPPED.report(TOLERANCE.name);
                    None
                }
                outcome => {
                    let written = outcome.map_err(|error| failure(class, &error))?;
                    counters.written.add(records);
                    Some(written.offset)
                }
            },
        };
        acknowledged.push((position, offset));
    }
    Ok(acknowledged)
}

#[cfg(test)]
mod tests {
    use ottla_client::Error;

    use super::*;

    #[test]
    fn only_a_record_that_can_never_be_sent_is_skipped() {
        let tolerant = Config([("errors.tolerance".to_owned(), "all".to_owned())].into());
        let errors = Errors::new(&Unit::task("a", 0), &tolerant).unwrap();
        let late = Error::Timeout { what: "finding topic t".to_owned(), after: Duration::from_secs(1), last: None };
        let large = Error::RecordTooLarge { bytes: 2, limit: 1, property: "max.request.size" };
        let denied = Error::broker("topic t", ErrorCode::TopicAuthorizationFailed.code(), None);
        let misnamed = Error::broker("topic t?", ErrorCode::InvalidTopicException.code(), None);
        for error in [late, denied, misnamed] {
            assert!(errors.skip(&failure("Source", &error), "t").is_err());
        }
        let task = ottla_env::diagnostic::Diagnostics::default();
        assert!(task.sync_scope(|| errors.skip(&failure("Source", &large), "t")).is_ok());
        assert_eq!(task.count("record_skipped"), 1);
    }
}
