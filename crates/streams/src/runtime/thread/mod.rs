//! A stream thread: a member of the group with its consumers, its producer and its tasks.
//!
//! ```text
//!   group ──assignment──> tasks <──records── main consumer, restore consumer
//!                           │
//!                        outbox ──> collector ──> topics, changelogs
//!                           └──────── commit: records, changelogs, offsets
//! ```
//!
//! It is one async task, which is busy with one thing at a time. Functions of the application run where blocking is
//! allowed.

mod abandoned;
mod assign;
mod commit;
mod event_time;
mod hold;
mod purge;
mod recover;
mod stall;
mod start;
mod sync;

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::backoff::Backoff;
use ottla_client::streams_group::{Assignment, Member, StatusCode};
use ottla_client::{Consumer, ConsumerRecord, Error, Producer, TopicPartition};
use ottla_env::time::{self, Instant};
use ottla_env::{random, task, watch};
use tokio::sync::mpsc;

use super::application::{Application, Orders, TaskStatus, ThreadReport};
use super::changelogs::Changelogs;
use super::collector::Collector;
use super::error::{RuntimeError, ThreadError};
use super::failure::FailureSeries;
use super::group::group_task;
use super::retention_marker::RetentionMarker;
use super::sources::{Readiness, source_consumer};
use super::stale::SyncTimes;
use super::tasks::{MAX_OUTPUT, TaskPhase, Tasks, Work};
use crate::{OutputRecord, StreamsError};
pub(super) use event_time::WATERMARK_INTERVAL;
use stall::Stall;
use start::{Preparation, finished};
use sync::StandbyEnds;

/// Reads stores of the thread.
pub(crate) type Query = Box<dyn FnOnce(&Tasks) + Send>;
/// Queries that wait for a thread.
pub(crate) const MAX_QUERIES: usize = 1024;
/// How often a thread reports what it does.
const REPORT_INTERVAL: Duration = Duration::from_millis(200);
/// What a thread reports while it waits for its [`RetentionMarker`].
const MARKER_CAUSE: &str = "the brokers have not completed the transaction that protects old output from retention";

/// A member of the application's group, with its consumers, its producer and its tasks.
pub(crate) struct StreamThread {
    application: Arc<Application>,
    number: usize,
    member: Arc<Member>,
    consumer: Consumer,
    collector: Collector,
    marker: Option<RetentionMarker>,
    changelogs: Changelogs,
    tasks: Tasks,
    synced: SyncTimes,
    standby: StandbyEnds,
    /// The memory for what tasks put out in a slice of time.
    output: Vec<OutputRecord>,
    /// What the coordinator wants; `None` before the first assignment.
    assigned: Option<Assignment>,
    /// The first assignment, until the check after joining has passed.
    unchecked: Option<Assignment>,
    /// Whether the tasks are those of `assigned`.
    is_reconciled: bool,
    /// Whether the member has joined with fixed partition counts for its repartition topics.
    has_fixed_partitions: bool,
    /// Whether the thread ends, so that its successor joins with such counts.
    needs_fixed_partitions: bool,
    preparation: Option<Preparation>,
    queries: mpsc::Receiver<Query>,
    orders: watch::Receiver<Orders>,
    polled_at: Instant,
    committed_at: Instant,
    /// The last check for progress without records.
    progress_at: Instant,
    raised_at: Instant,
    /// The last check for added partitions.
    partitions_at: Instant,
    checkpointed_at: Instant,
    purged_at: Instant,
    /// Whether a commit has followed the last purge.
    has_unpurged: bool,
    reported_at: Instant,
    failures: FailureSeries,
    stall: Stall,
    /// Waits after failures.
    backoff: Backoff,
    /// Since when topics of the application are missing.
    incomplete_since: Option<Instant>,
}

impl StreamThread {
    /// Connects the clients of a thread.
    pub(crate) async fn connect(
        application: Arc<Application>,
        number: usize,
        member: Arc<Member>,
        queries: mpsc::Receiver<Query>,
        has_fixed_partitions: bool,
    ) -> Result<Self, RuntimeError> {
        let (config, cluster) = (&application.config, &application.cluster);
        let restore = Consumer::with_cluster(config.restore_consumer()?, cluster.clone());
        let (restore, began) = (restore.with_fetch_memory(config.state_budget.input()), Instant::now());
        let transaction_timeout =
            config.is_exactly_once().then_some(config.producer(Some(&config.application_id))?.transaction_timeout);
        Ok(Self {
            number,
            consumer: source_consumer(config, cluster)?,
            collector: connect_collector(&application, number, &member, || began.elapsed() < config.task_timeout)
                .await?,
            marker: config.retained_output.clone().map(|topic| {
                let id = format!("{}-{}-{number}-retention", config.application_id, application.process_id);
                RetentionMarker::new(cluster.clone(), topic, id, transaction_timeout)
            }),
            member,
            changelogs: Changelogs::new(restore, application.on_restore.clone()),
            tasks: Tasks::new(
                config.statestore_cache_max_bytes / config.num_stream_threads.max(1),
                &config.state_budget,
            ),
            synced: SyncTimes::default(),
            standby: StandbyEnds::default(),
            output: Vec::new(),
            assigned: None,
            unchecked: None,
            is_reconciled: true,
            has_fixed_partitions,
            needs_fixed_partitions: false,
            preparation: None,
            queries,
            orders: application.orders.subscribe(),
            polled_at: Instant::now(),
            committed_at: Instant::now(),
            progress_at: Instant::now(),
            raised_at: Instant::now(),
            partitions_at: Instant::now(),
            checkpointed_at: Instant::now(),
            purged_at: Instant::now(),
            has_unpurged: false,
            reported_at: Instant::now(),
            failures: FailureSeries::default(),
            stall: Stall::None,
            backoff: cluster.backoff(),
            incomplete_since: None,
            application,
        })
    }

    /// Runs until the application stops, an error ends the thread, or it must join with fixed partition counts.
    pub(crate) async fn run(mut self) -> Result<(), RuntimeError> {
        let outcome = self.work_until_stopped().await.inspect_err(|error| self.record_failure(error));
        if let Err(error) = &outcome {
            Box::pin(self.commit_other_tasks(error.clone())).await;
        }
        let closed = self.close(outcome.is_ok()).await;
        outcome.and(closed)
    }

    async fn work_until_stopped(&mut self) -> Result<(), RuntimeError> {
        while !self.application.orders().stops && !self.needs_fixed_partitions {
            if let Err(error) = self.turn().await {
                self.recover(error).await?;
            }
        }
        Ok(())
    }

    /// One round through everything that a thread has to do.
    async fn turn(&mut self) -> Result<(), ThreadError> {
        self.member.touch();
        self.tasks.check_stores()?;
        self.follow_group().await?;
        let mut is_busy = self.answer_queries();
        let has_started = self.start_tasks().await?;
        is_busy |= has_started;
        self.raise_watermarks(has_started);
        is_busy |= self.restore(Duration::ZERO).await?;
        let lacks_memory = self.count_input();
        if !self.application.orders().is_paused {
            self.hold_tasks();
            is_busy |= self.fetch(lacks_memory).await?;
            is_busy |= self.process(lacks_memory).await?;
        }
        self.commit_if_due().await?;
        self.checkpoint_if_due().await?;
        self.report(has_started);
        if !is_busy {
            self.wait().await?;
        }
        Ok(())
    }

    /// Waits for news from the group, the application or a topic, at most for `poll.ms`.
    async fn wait(&mut self) -> Result<(), ThreadError> {
        let config = &self.application.config;
        let mut longest = config.poll;
        if self.tasks.is_dirty {
            longest = longest.min(config.commit_interval().saturating_sub(self.committed_at.elapsed()));
        }
        let consumer = &self.consumer;
        if let Readiness::WaitingUntil(at_ms) = self.tasks.readiness(|tp| lag(consumer, tp)) {
            longest = longest.min(Duration::from_millis(u64::try_from(at_ms - time::monotonic_ms()).unwrap_or(0)));
        }
        let reads = !self.application.orders().is_paused && self.tasks.has(TaskPhase::Running);
        // The poll must not add to the queues of tasks that cannot work.
        let levels = self.tasks.in_phase(TaskPhase::Running).flat_map(|(_, live)| live.sources.fill_levels());
        for (tp, _) in levels.filter(|(_, level)| *level > config.buffered_records_per_partition) {
            self.consumer.pause(tp);
        }
        let restores = !self.changelogs.is_empty();
        let (mut restored, mut found) = (Vec::new(), None);
        tokio::select! {
            biased;
            () = self.member.changed() => {}
            _ = self.orders.changed() => {}
            query = self.queries.recv() => {
                if let Some(query) = query {
                    let tasks = &self.tasks;
                    task::blocking_here(|| query(tasks));
                }
            }
            offsets = finished(&mut self.preparation) => found = Some(offsets?),
            records = self.consumer.poll(longest), if reads => self.tasks.enqueue(records?, &self.consumer),
            records = self.changelogs.poll(longest), if restores => restored = records?,
            () = time::sleep(longest) => {}
        }
        if let Some(found) = found {
            self.prepared(found)?;
        }
        self.apply_restored(restored)
    }

    /// Returns whether the memory for input is used up. The thread then works on the records of one poll at a time.
    fn count_input(&self) -> bool {
        let mut sources = self.tasks.in_phase(TaskPhase::Running).flat_map(|(_, live)| live.sources.partitions());
        let is_behind = !self.application.orders().is_paused && sources.any(|tp| lag(&self.consumer, tp) > Some(0));
        self.tasks.count_input(is_behind || self.tasks.has(TaskPhase::Restoring))
    }

    /// Fetches records if a task has too few to go on.
    async fn fetch(&mut self, lacks_memory: bool) -> Result<bool, ThreadError> {
        if lacks_memory && self.tasks.readiness(|tp| lag(&self.consumer, tp)) == Readiness::Ready {
            return Ok(false);
        }
        let limit = if lacks_memory { 0 } else { self.application.config.buffered_records_per_partition };
        let lengths = self.tasks.in_phase(TaskPhase::Running).flat_map(|(_, live)| live.sources.fill_levels());
        let lengths: Vec<_> = lengths.map(|(tp, length)| (tp.clone(), length)).collect();
        if lengths.iter().all(|(_, length)| *length > 0) {
            return Ok(false);
        }
        // The broker holds a fetch of idle partitions for `fetch.max.wait.ms`, and the paused ones wait behind it.
        let has_paused = lengths.iter().any(|(_, length)| *length > limit);
        let is_due = |(tp, length): &(_, usize)| *length <= limit && lag(&self.consumer, tp) != Some(0);
        if has_paused && !lengths.iter().any(is_due) && self.polled_at.elapsed() < self.application.config.poll {
            return Ok(false);
        }
        self.polled_at = Instant::now();
        for (tp, length) in &lengths {
            if *length > limit { self.consumer.pause(tp) } else { self.consumer.resume(tp) }
        }
        // Partitions take turns in the polls.
        let mut read = BTreeSet::new();
        while read.len() < lengths.len() {
            let records = self.consumer.poll(Duration::ZERO).await?;
            let Some(first) = records.first().map(ConsumerRecord::topic_partition) else { break };
            self.tasks.enqueue(records, &self.consumer);
            if !read.insert(first) || lacks_memory {
                break;
            }
        }
        Ok(!read.is_empty())
    }

    /// Processes records for a slice of time, and writes what the tasks have put out.
    async fn process(&mut self, lacks_memory: bool) -> Result<bool, ThreadError> {
        // Blocking hands the worker to another thread, and each thread keeps memory of its own in the allocator.
        if !self.tasks.has_work(|tp| lag(&self.consumer, tp)) {
            return Ok(false);
        }
        let (consumer, tasks) = (&self.consumer, &mut self.tasks);
        let mut work = Work { output: std::mem::take(&mut self.output), ..Work::default() };
        let outcome = task::blocking_here(|| tasks.work(&mut work, |tp| lag(consumer, tp)));
        self.tasks.check_stores()?;
        let metrics = &self.application.metrics;
        metrics.processed.add(work.processed);
        metrics.written.add(work.output.len() as u64);
        let is_busy = work.processed > 0 || work.has_advanced || !work.output.is_empty();
        // Also after an error: the dead letter queue gets its record, unless the transaction is aborted.
        self.write(&mut work.output).await?;
        self.output = work.output;
        self.output.shrink_to(2 * MAX_OUTPUT);
        // A record that cannot be read has had no effect. Without a commit, each restart would repeat those before it.
        if let Err(RuntimeError::Task(error)) = &outcome
            && matches!(**error, StreamsError::Deserialization { .. } | StreamsError::Timestamp { .. })
            && !self.application.config.is_exactly_once()
        {
            Box::pin(self.commit()).await?;
        }
        outcome.map_err(ThreadError::Fatal)?;
        if lacks_memory {
            self.flush().await?;
        }
        Ok(is_busy)
    }

    async fn write(&mut self, records: &mut Vec<OutputRecord>) -> Result<(), Error> {
        self.count_output(records);
        if let Some(mut marker) = self.marker.take_if(|marker| marker.may_be_due(records)) {
            let precede = async {
                marker.precede(records).await;
                Ok(())
            };
            let waited = self.waiter().0.with_cause(MARKER_CAUSE).wait(pin!(precede)).await;
            self.marker = Some(marker);
            waited?;
        }
        let (mut waiter, collector) = self.waiter();
        waiter.wait(pin!(collector.write(records))).await
    }

    async fn flush(&mut self) -> Result<(), Error> {
        let (mut waiter, collector) = self.waiter();
        waiter.wait(pin!(collector.flush())).await
    }

    async fn abort(&mut self) -> Result<(), Error> {
        let (mut waiter, collector) = self.waiter();
        waiter.wait(pin!(collector.abort())).await
    }

    fn answer_queries(&mut self) -> bool {
        let mut any = false;
        while let Ok(query) = self.queries.try_recv() {
            let tasks = &self.tasks;
            task::blocking_here(|| query(tasks));
            any = true;
        }
        any
    }

    /// Tells the application and the coordinator how far the tasks are. `has_started`: a task has just started to run.
    fn report(&mut self, has_started: bool) {
        let is_running = self.has_its_tasks() && self.tasks.live.values().all(|live| live.is_settled());
        let was_running = self.application.threads.lock().get(&self.number).is_some_and(|thread| thread.is_running);
        if !has_started && is_running == was_running && self.reported_at.elapsed() < REPORT_INTERVAL {
            return;
        }
        self.reported_at = Instant::now();
        if self.stall == Stall::Reported {
            self.stall = Stall::None;
        }
        self.observe_progress(is_running);
        self.advance_sync_times();
        let status = |(id, live): (&_, &super::tasks::LiveTask)| {
            let lag = |(tp, queued): (&_, usize)| {
                let lag = lag(&self.consumer, tp).map(|lag| lag + i64::try_from(queued).unwrap_or(i64::MAX));
                (TopicPartition::clone(tp), lag)
            };
            TaskStatus { id: *id, phase: live.phase, lags: live.sources.lengths().map(lag).collect() }
        };
        let tasks = self.tasks.live.iter().map(status).collect();
        let may_have_deleted_rows =
            self.tasks.in_phase(TaskPhase::Running).any(|(id, _)| self.synced.may_have_deleted_rows(id));
        let owner = self.tasks.has(TaskPhase::Running).then(|| Arc::downgrade(&self.member));
        let (endpoints, restorations) = (self.member.endpoints(), self.changelogs.progress());
        let sources = || self.tasks.in_phase(TaskPhase::Running).map(|(_, live)| &live.sources);
        let unfinished = sources().flat_map(|sources| sources.unfinished(|tp| lag(&self.consumer, tp))).collect();
        let blocked = sources().find_map(|sources| Some(sources.blocked.clone()?.0)).or_else(|| self.missing_sources());
        self.application.report(
            self.number,
            ThreadReport {
                is_running,
                tasks,
                restorations,
                endpoints,
                owner,
                may_have_deleted_rows,
                unfinished,
                blocked,
            },
        );
        let mut offsets = self.application.dormant_offsets();
        for (id, (position, end)) in self.changelogs.offsets() {
            offsets.positions.insert(group_task(id), position);
            offsets.ends.insert(group_task(id), end);
        }
        self.member.report_offsets(offsets);
    }

    /// The coordinator's description of the source topics that do not exist.
    fn missing_sources(&self) -> Option<String> {
        let status = self.member.status();
        status.iter().find(|status| status.code == StatusCode::MissingSourceTopics).map(|status| status.detail.clone())
    }

    /// Whether the thread has the tasks that the coordinator wants it to have. There can be none, but not because they
    /// come later.
    fn has_its_tasks(&self) -> bool {
        let is_delayed = || self.member.status().iter().any(|status| status.code == StatusCode::AssignmentDelayed);
        let is_assigned = self.is_reconciled && self.assigned.is_some() && self.incomplete_since.is_none();
        is_assigned && !self.needs_fixed_partitions && (!self.tasks.live.is_empty() || !is_delayed())
    }

    /// Commits if the thread has no error, closes the tasks, and leaves the group.
    async fn close(mut self, is_clean: bool) -> Result<(), RuntimeError> {
        let all: BTreeSet<_> = self.tasks.live.keys().copied().collect();
        let mut outcome = Ok(());
        if is_clean && let Err(error) = self.commit_and_checkpoint(&all).await {
            outcome = match error {
                ThreadError::Retry(error) if self.stall == Stall::Abandoned => {
                    tracing::warn!(thread = self.number, %error, "stopping without a commit");
                    Ok(())
                }
                ThreadError::Retry(e) | ThreadError::Rejoin(e) => Err(e.into()),
                ThreadError::Fatal(e) => Err(e),
            };
        }
        task::blocking_here(|| self.tasks.close(&all));
        if let Err(error) = self.abort().await {
            tracing::warn!(%error, "failed to abort the last transaction; the coordinator will abort it after transaction.timeout.ms");
        }
        let timeout = match self.stall {
            Stall::Abandoned => Duration::ZERO,
            Stall::None | Stall::Reported => self.application.config.client.request_timeout,
        };
        if let Err(error) = self.collector.close(timeout).await {
            tracing::warn!(%error, "failed to close the producer");
        }
        outcome
    }
}

/// The producer of a thread. With `exactly_once_v2` it fences the one before, and aborts its transaction.
///
/// # Errors
/// When the coordinator refuses, or does not answer and `may_retry` returns false.
async fn connect_collector(
    application: &Arc<Application>,
    number: usize,
    member: &Member,
    mut may_retry: impl FnMut() -> bool,
) -> Result<Collector, RuntimeError> {
    let config = &application.config;
    let exactly_once = config.is_exactly_once();
    let id = format!("{}-{}-{number}", config.application_id, application.process_id);
    let properties = config.producer(exactly_once.then_some(id.as_str()))?;
    let producer = Producer::with_cluster(properties, application.cluster.clone())?;
    // Without a transaction, a late changelog record of a former owner would replace the newer state of its key.
    if !exactly_once {
        member.guard(&producer);
    }
    let mut backoff = application.cluster.backoff();
    while exactly_once && let Err(error) = producer.init_transactions().await {
        if !error.is_retriable() || application.orders().stops || !may_retry() {
            return Err(error.into());
        }
        tracing::warn!(thread = number, %error, "the producer is not ready yet; retrying");
        time::sleep(backoff.next(random::next_u64())).await;
    }
    Ok(Collector::new(producer, Arc::clone(application)))
}

/// Number of records that the broker has and the consumer has not returned.
pub(super) fn lag(consumer: &Consumer, tp: &TopicPartition) -> Option<i64> {
    Some((consumer.high_watermark(tp)? - consumer.position(tp)?).max(0))
}
