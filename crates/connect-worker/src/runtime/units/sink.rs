//! A task of a sink connector: reads topics as a member of the connector's group, and commits the offsets of what is
//! written.

mod batches;
mod commits;
mod grace;
mod recovery;
mod topic_ids;
mod writes;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::consumer::Rebalance;
use ottla_client::{Cluster, Consumer, ConsumerRecord, OffsetAndMetadata, TopicPartition};
use ottla_connect_api::DataError;
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Errant, Guard, Offsets as TaskOffsets, Plugin};
use ottla_connect_api::sink::{Progress, Sink as Task, SinkBatch, SinkContext};
use ottla_env::time::{self, Instant};
use ottla_env::watch;
use ottla_pattern::Budget;
use ottla_pattern::java::Pattern;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use super::Wish;
use super::errors::{Errors, Failure, Stage};
use super::pipeline::Pipeline;
use super::stall::Stalls;
use super::task_error::{TaskError, catch_panic};
use crate::runtime::context::Context;
use crate::runtime::definitions::{TOPICS, TOPICS_REGEX};
use crate::runtime::lease::Expired;
use crate::runtime::state::{Target, Unit, UnitState};
use batches::Batches;
use grace::Grace;
use recovery::Recovery;
use topic_ids::TopicIds;
use writes::Writes;

/// One wait for records.
const POLL: Duration = Duration::from_secs(1);
/// A task that receives no records for this long commits, so that its group's lag does not include written records.
const IDLE: Duration = Duration::from_secs(1);
/// Time to close a task after its lease has expired, possibly because the target does not respond.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

type Offsets = BTreeMap<TopicPartition, OffsetAndMetadata>;

/// Partitions that go to another member: the offsets that this one has put, and what it has written of them.
type Revocation = (Offsets, oneshot::Sender<Offsets>);

struct Sink<'c> {
    context: &'c Context,
    unit: &'c Unit,
    writes: Writes<'c>,
    batches: Batches,
    recovery: Recovery<'c>,
    pipeline: Pipeline,
    errors: Errors,
    consumer: Consumer,
    /// A client of its own. Refreshing the consumer's metadata would keep it from noticing new topics and partitions.
    metadata: Cluster,
    task: Box<dyn Task>,
    class: &'static str,
    /// Whether records were put since the last commit.
    is_dirty: bool,
    /// When the task becomes idle. `None` if it has been idle since its last records.
    idle_at: Option<Instant>,
    /// Whether the task had its own offsets at the last batch. After a canceled call, it cannot be asked.
    keeps_offsets: bool,
    topics: BTreeSet<Arc<str>>,
    topic_ids: TopicIds,
    /// The records that the task may still refuse.
    unjudged: VecDeque<ConsumerRecord>,
    /// What the group has of the task's own offsets.
    committed: Offsets,
    gone: Arc<Mutex<Gone>>,
    /// The error of the first record that could not be skipped. It fails the task after the next commit, which ends
    /// before this record.
    failure: Option<TaskError>,
}

/// Partitions that the task must close.
#[derive(Debug, Default)]
struct Gone {
    /// The group has removed this member: others read these already.
    lost: BTreeSet<TopicPartition>,
    /// Others read these after the commit of their offsets.
    revoked: BTreeSet<TopicPartition>,
    /// The offsets from which the task has discarded the records of revoked partitions.
    rewound: Offsets,
}

fn failed(error: impl std::fmt::Display) -> DataError {
    DataError::new(error.to_string())
}

pub(super) async fn run(
    context: &Context,
    unit: &Unit,
    plugin: &'static dyn Plugin,
    (connector, config): (&Config, &Config),
    (guard, stalls): (Arc<dyn Guard>, &Stalls),
    mut wishes: watch::Receiver<Wish>,
) -> Result<(), TaskError> {
    let consumer = context.config.consumer(&unit.connector, connector, &format!("connector-consumer-{unit}"));
    let mut consumer = consumer.map_err(failed)?;
    let configured_interval = consumer.max_poll_interval;
    let max_poll_interval = context.failures.poll_interval(unit, configured_interval);
    consumer.max_poll_interval = max_poll_interval;
    // The task waits for brokers that cannot be reached yet.
    let cluster = Cluster::lazy(&consumer.client).map_err(failed)?;
    let metadata = Cluster::lazy(&consumer.client).map_err(failed)?;
    let mut consumer = Consumer::with_cluster(consumer, cluster);
    let (revoked, mut revocations) = mpsc::channel(1);
    consumer.on_revoke(move |positions| {
        let revoked = revoked.clone();
        async move {
            let (written, answer) = oneshot::channel();
            // A task that has ended commits nothing more.
            let _ = revoked.send((positions, written)).await;
            answer.await.unwrap_or_default()
        }
    });
    let gone = Arc::new(Mutex::new(Gone::default()));
    let (changes, assigned) = (Arc::clone(&gone), Arc::clone(&stalls.assigned));
    consumer.on_rebalance(move |change| match change {
        Rebalance::Lost(partitions) => {
            assigned.lock().retain(|partition| !partitions.contains(partition));
            changes.lock().lost.extend(partitions);
        }
        Rebalance::Revoked(partitions) => {
            assigned.lock().retain(|partition| !partitions.contains(partition));
            changes.lock().revoked.extend(partitions);
        }
        Rebalance::Assigned(partitions) => assigned.lock().extend(partitions),
    });
    subscribe(&mut consumer, connector)?;
    consumer.stay_after_drop();
    if context.journal.state().connector(&unit.connector).is_some_and(|(own, _)| own.tasks.len() == 1) {
        // No other task could take over, so leaving the group would only cancel a slow write and repeat it.
        consumer.stay_while_stable();
    }
    let errors = Errors::new(unit, connector)?.with_counters(context.counters.of(unit, false));
    let errors = errors.with_dead_letters(context, connector).await?;
    let mut sink = Sink {
        context,
        unit,
        writes: Writes { stalls, expiry: Box::new(consumer.lease_expiry()), has_records: false },
        batches: Batches::new(max_poll_interval, context.failures.is_write_canceled(unit)),
        recovery: Recovery::new(context, unit, stalls),
        pipeline: Pipeline::new(context, plugin, connector).map_err(TaskError::needs_operator)?,
        errors,
        consumer,
        metadata,
        task: plugin.sink(config.clone()).map_err(TaskError::needs_operator)?,
        class: plugin.class(),
        is_dirty: false,
        idle_at: None,
        keeps_offsets: false,
        topics: BTreeSet::new(),
        topic_ids: TopicIds::default(),
        unjudged: VecDeque::new(),
        committed: Offsets::new(),
        gone,
        failure: None,
    };
    let mut task_context = SinkContext::default();
    (task_context.guard, task_context.max_poll_interval) = (Some(guard), max_poll_interval);
    sink.task.open(&mut task_context);
    stalls.retries.get_or_init(|| task_context.health.clone());
    let probe = stalls.probe(sink.metadata.clone());
    // After a panic, the consumer must still leave the group, or the next task would wait for its session timeout.
    let outcome = tokio::select! {
        biased;
        outcome = catch_panic(sink.follow(&mut wishes, &mut revocations)) => outcome,
        never = probe => match never {},
    };
    let outcome = if outcome.is_ok() { catch_panic(sink.commit()).await } else { outcome };
    let outcome = outcome.and(sink.failure.take().map_or(Ok(()), Err));
    if outcome.as_ref().is_err_and(TaskError::is_lease_expiry) {
        if sink.keeps_offsets {
            sink.recovery.expired(configured_interval);
        } else if !sink.batches.is_empty() {
            context.failures.set_write_canceled(unit, true);
        }
    }
    let has_expired = outcome.as_ref().is_err_and(TaskError::is_lease_expiry);
    let closed = catch_panic(async {
        if !has_expired {
            sink.close_all().await;
        } else if time::timeout(CLOSE_TIMEOUT, sink.close_all()).await.is_err() {
            tracing::warn!(%unit, "timed out while discarding the task's incomplete writes");
        }
        Ok(())
    });
    let outcome = outcome.and(closed.await);
    // Cancels the writes that the task runs in the background.
    let dropped = catch_panic(async {
        drop(sink.task);
        Ok(())
    });
    let outcome = outcome.and(dropped.await);
    // The consumer asks for the offsets of its partitions once more: they are committed.
    drop(revocations);
    if let Err(error) = sink.consumer.close().await {
        tracing::debug!(%unit, %error, "failed to close the consumer gracefully");
    }
    outcome
}

fn task_offsets(offsets: &Offsets) -> TaskOffsets {
    offsets.iter().map(|(tp, at)| ((tp.topic.to_string(), tp.partition), at.offset)).collect()
}

fn subscribe(consumer: &mut Consumer, connector: &Config) -> Result<(), DataError> {
    let topics = connector.list(&TOPICS)?;
    if !topics.is_empty() {
        return consumer.subscribe(topics.iter().map(String::as_str)).map_err(failed);
    }
    let regex =
        Pattern::whole(&connector.string(&TOPICS_REGEX)?, &mut Budget::of_property()).map_err(DataError::new)?;
    consumer.subscribe_try_matching(move |topic| Ok(regex.is_match(topic)?)).map_err(failed)
}

impl Sink<'_> {
    async fn follow(
        &mut self,
        wishes: &mut watch::Receiver<Wish>,
        revocations: &mut mpsc::Receiver<Revocation>,
    ) -> Result<(), TaskError> {
        let interval = self.context.config.offset_flush_interval;
        let mut commit_at = Instant::now() + interval;
        let mut grace = Grace::new(self.context.config.session_timeout);
        loop {
            let wish = *wishes.borrow_and_update();
            let is_paused = wish == Wish::Be(Target::Paused);
            match wish {
                Wish::Be(Target::Started) => self.recovery.start().await,
                Wish::Be(Target::Paused) => {
                    self.commit().await?;
                    self.context.report(self.unit, UnitState::Paused, None).await;
                }
                Wish::End | Wish::Be(Target::Stopped) => return Ok(()),
            }
            self.pause(is_paused);
            loop {
                if self.failure.is_some() {
                    return Ok(());
                }
                if grace.has_ended(self.context.lease.is_valid(), (self.writes.expiry)()) {
                    self.commit().await?;
                    return Err(Expired.into());
                }
                if !is_paused {
                    let lacks_lease = (self.writes.expiry)().is_none_or(|expiry| expiry <= Instant::now());
                    self.recovery.update(lacks_lease || !self.batches.is_empty()).await;
                }
                self.writes.stalls.denied.lock().clone_from(self.consumer.denied_topics());
                // A poll that is interrupted by each commit never reaches the check in `put`.
                self.rewind_recreated().await?;
                self.commit_if_wanted().await?;
                let timeout = self.task.idle_timeout().map_or(POLL, |timeout| timeout.min(POLL));
                tokio::select! {
                    biased;
                    changed = wishes.changed() => match changed {
                        Ok(()) => break,
                        Err(_) => return Ok(()),
                    },
                    Some((mut positions, written)) = revocations.recv() => {
                        self.flush().await?;
                        let deleted = self.finish_deleted(positions.keys()).await?;
                        let revoked = std::mem::take(&mut self.gone.lock().revoked);
                        positions.append(&mut self.gone.lock().rewound);
                        if let Some(mut offsets) = self.offsets() {
                            offsets.retain(|partition, _| revoked.contains(partition));
                            positions = offsets;
                        }
                        positions.retain(|partition, _| !deleted.contains(&partition.topic));
                        // The consumer commits them before it gives the partitions up.
                        let _ = written.send(positions);
                        self.close(revoked).await;
                    }
                    () = time::sleep_until(commit_at) => {
                        self.commit().await?;
                        commit_at = Instant::now() + interval;
                    }
                    polled = self.consumer.poll_at_most(self.batches.room(), timeout) => match polled.map_err(failed)? {
                        records if is_paused => {
                            self.give_back(&records)?;
                            self.put(Vec::new()).await?;
                        }
                        records => self.put_batch(records).await?,
                    }
                }
            }
        }
    }

    /// Puts records. Commits if they complete a limited batch, or if the task has become idle without pending records.
    async fn put_batch(&mut self, records: Vec<ConsumerRecord>) -> Result<(), TaskError> {
        let (began, has_records) = (Instant::now(), !records.is_empty());
        self.batches.add(records.len());
        self.put(records).await?;
        self.batches.spend(began.elapsed());
        if has_records {
            self.idle_at = Some(Instant::now() + IDLE);
        }
        let is_idle = self.idle_at.take_if(|at| *at <= began && self.unjudged.is_empty()).is_some();
        if is_idle || self.batches.room() == 0 { self.commit().await } else { Ok(()) }
    }

    fn pause(&mut self, is_paused: bool) {
        for partition in self.consumer.assignment() {
            if is_paused { self.consumer.pause(&partition) } else { self.consumer.resume(&partition) }
        }
    }

    /// Reads records of a paused task again later: their partition is new to it.
    fn give_back(&mut self, records: &[ConsumerRecord]) -> Result<(), TaskError> {
        for record in records.iter().rev() {
            self.consumer.seek(&record.topic_partition(), record.offset).map_err(failed)?;
        }
        self.pause(true);
        Ok(())
    }

    /// Discards the positions in recreated topics, which would skip their first records. Returns these topics.
    async fn rewind_recreated(&mut self) -> Result<Vec<Arc<str>>, TaskError> {
        let recreated = self.topic_ids.update(self.consumer.cluster().view(), |topic| self.topics.contains(topic));
        for topic in &recreated {
            self.flush().await?;
            self.writes.run(self.task.finish_topic(topic)).await??;
            let partitions: Vec<_> = self.consumer.assignment().into_iter().filter(|tp| tp.topic == *topic).collect();
            if partitions.is_empty() {
                continue;
            }
            tracing::warn!(unit = %self.unit, %topic, "the topic ID has changed; resetting the task's positions");
            self.close(partitions.clone()).await;
            // After a failover to a copy of the cluster, the group has offsets in the new topic.
            let committed = self.consumer.committed(&partitions).await.map_err(failed)?;
            for partition in &partitions {
                self.consumer.seek_to_beginning(partition).map_err(failed)?;
                if let Some(committed) = committed.get(partition) {
                    self.consumer.seek(partition, committed.offset).map_err(failed)?;
                }
            }
        }
        Ok(recreated)
    }

    async fn put(&mut self, mut records: Vec<ConsumerRecord>) -> Result<(), TaskError> {
        self.recovery.polled_at = Instant::now();
        self.close_lost().await?;
        let recreated = self.rewind_recreated().await?;
        records.retain(|record| !recreated.contains(&record.topic));
        self.is_dirty |= !records.is_empty();
        self.writes.has_records |= !records.is_empty();
        self.errors.counters.read.add(records.len() as u64);
        let keeps_offsets = self.task.offsets().is_some();
        self.keeps_offsets = keeps_offsets;
        let group_offsets = if keeps_offsets { self.fetch_group_offsets(&records).await? } else { TaskOffsets::new() };
        let awaits_commit = keeps_offsets && self.context.failures.is_write_canceled(self.unit);
        let mut converted = Vec::with_capacity(records.len());
        for record in records {
            if self.failure.is_some() {
                self.rewind(record.topic_partition(), record.offset)?;
                continue;
            }
            self.topic_ids.unread.remove(&record.topic);
            if !self.topics.contains(&record.topic) {
                self.topics.insert(Arc::clone(&record.topic));
                self.context.uses(self.unit, &record.topic).await;
            }
            match self.pipeline.decode(&record).await {
                Ok(None) => {}
                Ok(Some(found)) if keeps_offsets && found.record.topic != *record.topic => {
                    let cause = "commits offsets by topic, so transformations must not change the topic of a record";
                    return Err(TaskError::needs_operator(format!("{} {cause}", self.class)));
                }
                Ok(Some(found)) => {
                    if awaits_commit {
                        self.recovery.received(record.topic_partition(), record.offset);
                    }
                    converted.push(found);
                    self.unjudged.push_back(record);
                }
                Err(failure) => {
                    if let Err(error) = self.errors.divert(&failure, &record).await {
                        self.failure = Some(error);
                        self.rewind(record.topic_partition(), record.offset)?;
                    }
                }
            }
        }
        if converted.is_empty() && self.task.idle_timeout().is_none() {
            return Ok(());
        }
        if awaits_commit && !converted.is_empty() {
            self.recovery.update(true).await;
        }
        let count = converted.len();
        let origins = self.topic_ids.origins(self.unjudged.range(self.unjudged.len() - converted.len()..));
        let mut batch = SinkBatch::new(converted);
        (batch.origins, batch.group_offsets) = (origins, group_offsets);
        let progress = match self.writes.run(self.task.put(batch)).await? {
            Ok(progress) => progress,
            Err(error) => return Err(self.commit_before_error(count, error.into()).await),
        };
        self.errors.counters.written.add(count as u64);
        self.apply(progress).await
    }

    /// Fetches the committed offsets that the task needs with these records.
    async fn fetch_group_offsets(&mut self, records: &[ConsumerRecord]) -> Result<TaskOffsets, TaskError> {
        let runs = records.chunk_by(|a, b| a.partition == b.partition && a.topic == b.topic);
        let mut needed: Vec<_> = runs.filter_map(|run| run.first().map(ConsumerRecord::topic_partition)).collect();
        needed.retain(|partition| self.task.needs_group_offset(&partition.topic, partition.partition));
        if needed.is_empty() {
            return Ok(TaskOffsets::new());
        }
        let committed = self.consumer.committed(&needed).await.map_err(failed)?;
        Ok(task_offsets(&committed))
    }

    /// Skips the records that the task refuses, and reads those again that it has dropped.
    async fn apply(&mut self, progress: Progress) -> Result<(), TaskError> {
        let judged = self.unjudged.len().saturating_sub(progress.pending);
        let mut failed_at = None;
        for Errant { place, cause } in progress.rejected {
            let failure = Failure {
                stage: Stage::TaskPut,
                class: self.class.to_owned(),
                error: DataError::invalid_record(cause),
            };
            let Some(record) = self.unjudged.get(place) else {
                if self.errors.discards() {
                    self.errors.skip_unknown(&failure)?;
                    continue;
                }
                let (class, known, cause) = (self.class, self.unjudged.len(), failure.error);
                let why = format!(
                    "{class} rejected the record at index {place}, but the number of pending records is {known}: {cause}"
                );
                return Err(TaskError::needs_operator(why));
            };
            if self.keeps_offsets {
                // The task's own offsets are already past this record, so they must not be committed.
                self.errors.divert(&failure, record).await?;
            } else if self.failure.is_none() {
                self.failure = self.errors.divert(&failure, record).await.err();
            }
            if self.failure.is_some() {
                failed_at = Some(place.min(failed_at.unwrap_or(judged)));
            }
        }
        if let Some(place) = failed_at {
            // A task that expects to fail may have written neither the later records nor those that are pending.
            self.rewind_from(place)?;
        }
        self.unjudged.drain(..judged);
        for ((topic, partition), offset) in progress.rewind {
            self.rewind(TopicPartition::new(topic.as_str(), partition), offset)?;
        }
        Ok(())
    }

    /// Rewinds to the records that the task may still refuse, from an index on.
    fn rewind_from(&mut self, place: usize) -> Result<(), TaskError> {
        let records = self.unjudged.iter().skip(place).map(|record| (record.topic_partition(), record.offset));
        Vec::from_iter(records).into_iter().try_for_each(|(partition, offset)| self.rewind(partition, offset))
    }

    /// Reads a partition again from an offset. A task that is about to fail keeps the earliest offset, to commit it.
    fn rewind(&mut self, partition: TopicPartition, offset: i64) -> Result<(), TaskError> {
        if self.consumer.assignment().contains(&partition) {
            let earlier = self.consumer.position(&partition).filter(|at| self.failure.is_some() && *at < offset);
            return Ok(self.consumer.seek(&partition, earlier.unwrap_or(offset)).map_err(failed)?);
        }
        let mut gone = self.gone.lock();
        if gone.revoked.contains(&partition) {
            let earliest = gone.rewound.get(&partition).map_or(offset, |earlier| earlier.offset.min(offset));
            gone.rewound.insert(partition, OffsetAndMetadata::new(earliest));
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), TaskError> {
        self.close_lost().await?;
        if self.is_dirty {
            let began = Instant::now();
            let progress = self.writes.run(self.task.flush()).await??;
            self.apply(progress).await?;
            self.batches.spend(began.elapsed());
            if self.task.offsets().is_none() {
                self.context.failures.set_write_canceled(self.unit, false);
            }
        }
        self.batches.finish();
        Ok(())
    }

    /// Lets the task forget partitions.
    async fn close(&mut self, partitions: impl IntoIterator<Item = TopicPartition>) {
        let mut closed = Vec::new();
        for partition in partitions {
            self.committed.remove(&partition);
            self.recovery.closed(&partition);
            closed.push((partition.topic.to_string(), partition.partition));
        }
        if !closed.is_empty() {
            self.task.close(&closed).await;
            self.writes.has_records &= !self.consumer.assignment().is_empty();
        }
    }

    /// Closes the assigned partitions, and those that were lost or revoked and are still open.
    async fn close_all(&mut self) {
        let Gone { lost: mut open, revoked, .. } = std::mem::take(&mut *self.gone.lock());
        open.extend(revoked.into_iter().chain(self.consumer.assignment()));
        self.close(open).await;
    }

    /// Fails if the task may have buffered records of lost partitions, which its next flush would write.
    async fn close_lost(&mut self) -> Result<(), Expired> {
        let lost = std::mem::take(&mut self.gone.lock().lost);
        if !lost.is_empty() && self.is_dirty {
            self.gone.lock().lost.extend(lost);
            return Err(Expired);
        }
        self.close(lost).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests;
